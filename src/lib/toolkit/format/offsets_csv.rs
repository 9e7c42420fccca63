//! Parses committed offsets from CSV written by `klog group export`, `kafka-consumer-groups.sh` or a spreadsheet.

use std::collections::BTreeMap;

use crate::toolkit::ToolError;
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// The committed offset of each partition.
pub type GroupOffsets = BTreeMap<TopicPartition, Offset>;

const COLUMNS: [&str; 3] = ["topic", "partition", "offset"];

/// Parses lines of `[group,]topic,partition,offset`, skipping those of other groups. Errors include the line number.
pub fn parse(text: &str, group: &str) -> Result<GroupOffsets, ToolError> {
    let mut positions = GroupOffsets::new();
    let mut has_groups = None;
    for (number, line) in (1..).zip(text.lines()) {
        let wrong = |what: &str| ToolError::invalid(format!("line {number}: '{line}' {what}"));
        let unreadable = || wrong("is not in the format topic,partition,offset");
        // Spreadsheets write trailing empty cells.
        let cells = line.trim_end_matches([',', ';', ' ', '\t']);
        if cells.is_empty() {
            continue;
        }
        let (named, fields) = fields(cells).ok_or_else(unreadable)?;
        if fields.iter().zip(COLUMNS).all(|(field, column)| field.eq_ignore_ascii_case(column)) {
            continue;
        }
        if fields[1..].iter().any(|number| number.parse::<i64>().is_err()) {
            return Err(unreadable());
        }
        // `t,0,1,000` would otherwise be read as a line of group t.
        if *has_groups.get_or_insert(named.is_some()) != named.is_some() {
            return Err(wrong("has a different number of fields than the previous lines"));
        }
        if named.is_some_and(|named| named != group) {
            continue;
        }
        let (tp, offset) = position(fields).ok_or_else(unreadable)?;
        if let Some(before) = positions.insert(tp.clone(), offset).filter(|before| *before != offset) {
            return Err(wrong(&format!("conflicts with an earlier line that sets {tp} to offset {before}")));
        }
    }
    Ok(positions)
}

/// Splits a line into the optional group and the [`COLUMNS`]. Splits from the right, because a group name may contain the separator.
fn fields(line: &str) -> Option<(Option<String>, [String; 3])> {
    let separator = line.chars().rfind(|sign| [',', ';'].contains(sign)).unwrap_or('\t');
    let mut fields = line.rsplitn(4, separator).map(unquoted);
    let (offset, partition, topic) = (fields.next()?, fields.next()?, fields.next()?);
    Some((fields.next(), [topic, partition, offset]))
}

/// RFC 4180, section 2.
fn unquoted(field: &str) -> String {
    let field = field.trim();
    field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).map_or_else(|| field.to_owned(), |inner| inner.replace("\"\"", "\""))
}

fn position([topic, partition, offset]: [String; 3]) -> Option<(TopicPartition, Offset)> {
    let tp = TopicPartition { topic: TopicName::new(&topic).ok()?, partition: PartitionIndex::new(partition.parse().ok()?)? };
    Some((tp, Offset::new(offset.parse().ok()?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, group: &str) -> String {
        match parse(text, group) {
            Ok(positions) => positions.iter().map(|(tp, offset)| format!("{tp}@{offset} ")).collect(),
            Err(failure) => failure.message,
        }
    }

    #[test]
    fn files_of_klog_of_kafka_and_of_spreadsheets() {
        for text in [
            "t,3,7\n",
            "\"g\",\"t\",3,7",
            "\nt, 3, 7",
            "\"g\",\"t\",3,7\n\"other\",\"t\",3,9\n\"other\",\"u\",3,9",
            "Topic;Partition;Offset\r\nt;3;7\r\n;;\r\n",
            "GROUP\tTOPIC\tPARTITION\tOFFSET\ng\tt\t3\t7",
            "t,3,7,\n,,,\n\"t\",\"3\",\"7\",",
        ] {
            assert_eq!(check(text, "g"), "t-3@7 ", "{text}");
        }
        assert_eq!(check("other,t,3,-1", "g"), "");
        assert_eq!(check("\"a,\"\"b\"\"\",t,3,7\na,t,3,9", "a,\"b\""), "t-3@7 ");
    }

    #[test]
    fn no_line_is_passed_over_that_may_be_meant() {
        for (text, message) in [
            ("t,3,7\nt,x,1", "line 2: 't,x,1' is not"),
            ("t,3,7\nt,4", "line 2: 't,4' is not"),
            ("t,3,7\nt,4,8,checked", "line 2: 't,4,8,checked' is not"),
            ("t,3,7\nt,4,\"1,000\"", "line 2: 't,4,\"1,000\"' is not"),
            ("t,3,7\nt,4,1,000", "line 2: 't,4,1,000' has a different number of fields"),
            ("t;3;1,2E+11", "line 1: 't;3;1,2E+11' is not"),
            ("topic,offset,partition\nt,7,3", "line 1: 'topic,offset,partition' is not"),
            ("t,3,7\nt,3,8", "line 2: 't,3,8' conflicts with an earlier line that sets t-3 to offset 7"),
        ] {
            assert!(check(text, "g").starts_with(message), "{text}: {}", check(text, "g"));
        }
    }
}
