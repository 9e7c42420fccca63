//! A file of a group's positions, as `klog group export` and Kafka's own tool write it, and as a spreadsheet saves it again.

use std::collections::BTreeMap;

use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

use crate::exit::Failure;

/// Where a group stands in each partition.
pub type Positions = BTreeMap<TopicPartition, Offset>;

const COLUMNS: [&str; 3] = ["topic", "partition", "offset"];

/// `topic,partition,offset` a line, or all of them with a group's name before, as Kafka's tool writes several groups into one file: the
/// lines of others than `group` are passed over. What is wrong is told with its line.
pub fn parse(text: &str, group: &str) -> Result<Positions, Failure> {
    let mut positions = Positions::new();
    let mut has_groups = None;
    for (number, line) in (1..).zip(text.lines()) {
        let wrong = |what: &str| Failure::usage(format!("line {number}: '{line}' {what}"));
        let unreadable = || wrong("is not in the format topic,partition,offset");
        // A spreadsheet writes the cells that were emptied, too.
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
        // `t,0,1,000` would pass for a line of group t.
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

/// The group, if any, and the three [`COLUMNS`]. Only a group's name can have a separator in it, so they are taken from the end.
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
        for (text, told) in [
            ("t,3,7\nt,x,1", "line 2: 't,x,1' is not"),
            ("t,3,7\nt,4", "line 2: 't,4' is not"),
            ("t,3,7\nt,4,8,checked", "line 2: 't,4,8,checked' is not"),
            ("t,3,7\nt,4,\"1,000\"", "line 2: 't,4,\"1,000\"' is not"),
            ("t,3,7\nt,4,1,000", "line 2: 't,4,1,000' has a different number of fields"),
            ("t;3;1,2E+11", "line 1: 't;3;1,2E+11' is not"),
            ("topic,offset,partition\nt,7,3", "line 1: 'topic,offset,partition' is not"),
            ("t,3,7\nt,3,8", "line 2: 't,3,8' conflicts with an earlier line that sets t-3 to offset 7"),
        ] {
            assert!(check(text, "g").starts_with(told), "{text}: {}", check(text, "g"));
        }
    }
}
