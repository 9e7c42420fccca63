//! Parses committed offsets from CSV written by `klog group export`, `kafka-consumer-groups.sh` or
//! a spreadsheet.

use std::collections::BTreeMap;

use super::input::rows::{RowReader, filled_width};
use crate::records::ToolError;
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// The committed offset of each partition.
pub type GroupOffsets = BTreeMap<TopicPartition, Offset>;

/// The accepted names of the topic, partition, offset and group columns, in lower case and without
/// punctuation.
const COLUMNS: [&[&str]; 4] = [
    &["topic", "topicname"],
    &["partition", "partitionid"],
    &["offset", "newoffset", "currentoffset", "committedoffset", "committed"],
    &["group", "groupid", "groupname", "consumergroup", "consumergroupid"],
];

/// The optional group, and the topic, partition and offset.
type Fields = (Option<String>, [String; 3]);

/// Parses a table with a header, or lines of `[group,]topic,partition,offset`. Skips other groups.
/// Errors include the line number.
pub fn parse(text: &str, group: &str) -> Result<GroupOffsets, ToolError> {
    // If so, the first column holds groups, whatever its name.
    let starts_with_group =
        text.lines().filter_map(fields).any(|(first, _)| first.as_deref() == Some(group));
    let mut table = Table { group, header: None, has_groups: None, offsets: GroupOffsets::new() };
    let mut lines = (1..).zip(text.lines()).skip(title_lines_count(text));
    while let Some((number, line)) = lines.next() {
        let is_comment = line.trim_start().starts_with('#') && !line.starts_with(group)
            || number == 1 && line.starts_with("sep=");
        if is_comment || line.trim_matches([',', ';', ' ', '\t', '"']).is_empty() {
            continue;
        }
        if let Some(mut header) = Header::parse(line) {
            if header.group.is_none() && starts_with_group && header.columns == [1, 2, 3] {
                header.group = Some(0);
            }
            table.header = Some(header);
            continue;
        }
        if let Err(reason) = table.add_row(line, lines.by_ref().map(|(_, line)| line)) {
            return Err(ToolError::invalid(format!("line {number}: '{line}' {reason}")));
        }
    }
    Ok(table.offsets)
}

/// Returns the number of lines above the header, or 0 if no header precedes the data.
fn title_lines_count(text: &str) -> usize {
    let mut before_data = text.lines().take_while(|line| !is_data(line));
    before_data.position(|line| Header::parse(line).is_some()).unwrap_or(0)
}

fn is_data(line: &str) -> bool {
    fields(line).is_some_and(|(_, [_, partition, _])| integer(&partition).is_some())
}

/// The rows that have been read so far.
struct Table<'a> {
    /// The group whose offsets are collected.
    group: &'a str,
    header: Option<Header>,
    /// Whether the rows name a group. The first row decides.
    has_groups: Option<bool>,
    offsets: GroupOffsets,
}

impl Table<'_> {
    /// Adds the row that starts with `line`, and may continue on the `next` lines. An error
    /// completes a sentence whose subject is the line.
    fn add_row<'l>(
        &mut self,
        line: &str,
        next: impl Iterator<Item = &'l str>,
    ) -> Result<(), String> {
        let (row, unreadable) = match &self.header {
            Some(header) => (
                header.fields(line, next),
                "does not have a topic, a partition number and a whole offset in the columns of \
                 the header",
            ),
            None => (fields(line), "is not in the format topic,partition,offset"),
        };
        let (group, [topic, partition, offset]) = row.ok_or(unreadable)?;
        let (partition, offset) = integer(&partition).zip(integer(&offset)).ok_or(unreadable)?;

        // `t,0,1,000` would otherwise be read as a line of group t.
        let expects_group = *self.has_groups.get_or_insert(group.is_some());
        if expects_group != group.is_some() {
            return Err("has a different number of fields than the previous lines".to_owned());
        }
        match group.as_deref() {
            Some("") => return Err("has an empty group".to_owned()),
            Some(other) if other != self.group => return Ok(()),
            _ => {}
        }

        let (tp, offset) = committed_offset(&topic, partition, offset).ok_or(unreadable)?;
        let replaced = self.offsets.insert(tp.clone(), offset);
        if let Some(before) = replaced
            && before != offset
        {
            return Err(format!(
                "conflicts with an earlier line that sets {tp} to offset {before}"
            ));
        }
        Ok(())
    }
}

/// The layout that a header row describes.
struct Header {
    delimiter: u8,
    width: usize,
    group: Option<usize>,
    columns: [usize; 3],
}

impl Header {
    fn parse(line: &str) -> Option<Header> {
        b",;\t|".iter().copied().find_map(|delimiter| {
            let normalize =
                |name: &str| name.to_ascii_lowercase().replace([' ', '"', '-', '_', '.'], "");
            let names: Vec<String> = line.split(char::from(delimiter)).map(normalize).collect();
            let [topic, partition, offset, group] = COLUMNS.map(|known| {
                known.iter().find_map(|known| names.iter().position(|name| name == known))
            });
            Some(Header {
                delimiter,
                width: names.len(),
                group,
                columns: [topic?, partition?, offset?],
            })
        })
    }

    /// Reads the row that starts with `line`. A quoted cell may continue on the `next` lines.
    fn fields<'a>(&self, line: &str, mut next: impl Iterator<Item = &'a str>) -> Option<Fields> {
        let mut text = line.to_owned();
        let mut row = csv::ByteRecord::new();
        while RowReader::new(text.as_bytes(), true, self.delimiter).read(&mut row).is_none() {
            text = text + "\n" + next.next()?;
        }
        // An extra cell may be half of `1,000`. Empty ones are safe if the offset is the last
        // column.
        let width = if self.columns[2] + 1 == self.width { filled_width(&row) } else { row.len() };
        let cell = |index| unquoted(&String::from_utf8_lossy(row.get(index).unwrap_or_default()));
        (width <= self.width).then(|| (self.group.map(cell), self.columns.map(cell)))
    }
}

/// Splits a line of a file without a header. Splits from the right, because a group name may
/// contain the separator.
fn fields(line: &str) -> Option<Fields> {
    // Spreadsheets write trailing empty cells.
    let line = line.trim_end_matches([',', ';', ' ', '\t']);
    let separator = line.chars().rfind(|sign| [',', ';'].contains(sign)).unwrap_or('\t');
    let mut fields = line.rsplitn(4, separator).map(unquoted);
    let offset = fields.next()?;
    let partition = fields.next()?;
    let topic = fields.next()?;
    Some((fields.next(), [topic, partition, offset]))
}

/// RFC 4180, section 2.
fn unquoted(field: &str) -> String {
    let field = field.trim();
    field
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .map_or_else(|| field.to_owned(), |inner| inner.replace("\"\"", "\""))
}

/// Accepts `1200.0` and `1200.00`, but not `1.000`, where the point may separate thousands.
fn integer(text: &str) -> Option<i64> {
    text.strip_suffix(".0").or_else(|| text.strip_suffix(".00")).unwrap_or(text).parse().ok()
}

fn committed_offset(topic: &str, partition: i64, offset: i64) -> Option<(TopicPartition, Offset)> {
    let tp = TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex::new(partition.try_into().ok()?)?,
    };
    Some((tp, Offset::new(offset)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, group: &str) -> String {
        match parse(text, group) {
            Ok(positions) => {
                positions.iter().map(|(tp, offset)| format!("{tp}@{offset} ")).collect()
            }
            Err(failure) => failure.message,
        }
    }

    #[test]
    fn files_of_klog_of_kafka_and_of_spreadsheets() {
        for text in [
            "t,3,7\n",
            "app,topic,partition,offset\ng,t,3,7\nother,t,4,9",
            "topic,offset,partition\nt,7,3",
            "sep=,\n# saved on Monday\nt,3.0,7.00",
            "Offsets, March\n\nNote;CURRENT-OFFSET;Group;Topic;Partition\n\
             \"a;\nb\";7;g;t;3\n;9;other;t;3",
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
            ("t;3;1.000", "line 1: 't;3;1.000' is not"),
            ("topic,partition,offset,note\nt,3,1,000,", "line 2: 't,3,1,000,' does not"),
            (
                "group,topic,partition,offset\ng,t,3,7\n,t,4,7",
                "line 3: ',t,4,7' has an empty group",
            ),
            (
                "t,3,7\nt,3,8",
                "line 2: 't,3,8' conflicts with an earlier line that sets t-3 to offset 7",
            ),
        ] {
            assert!(check(text, "g").starts_with(message), "{text}: {}", check(text, "g"));
        }
    }
}
