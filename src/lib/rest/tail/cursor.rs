//! The id of a server-sent event, which holds all that a new request needs to continue the stream.
//!
//! It has the form `TOPIC_ID:NOW_MS:SENT:OFFSETS`. The offsets are separated by dots, in the order
//! of the partitions, and a partition that is not read has none. The proxy keeps no state, so a
//! stream also continues after a restart, or on another proxy.

use std::fmt;

use crate::types::Offset;

/// With more, the id might not fit into the head of a request.
pub const PARTITIONS_MAX: usize = 4096;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// Empty if the brokers have no topic ids.
    pub topic_id: String,
    /// The time of the first request, from which relative times count.
    pub now_ms: i64,
    /// The number of records so far.
    pub sent: u64,
    /// The next offset of each partition, after its index, in ascending order of those.
    offsets: Vec<(usize, Offset)>,
}

impl Cursor {
    pub fn new(now_ms: i64) -> Cursor {
        Cursor { now_ms, ..Cursor::default() }
    }

    pub fn parse(text: &str) -> Option<Cursor> {
        let [topic_id, now_ms, sent, list] = Vec::from_iter(text.split(':')).try_into().ok()?;
        let mut offsets = Vec::new();
        for (partition, offset) in
            list.split('.').enumerate().filter(|(_, offset)| !offset.is_empty())
        {
            offsets.push((partition, Offset::new(offset.parse().ok()?)?));
        }
        let now_ms = now_ms.parse().ok().filter(|ms| *ms >= 0)?;
        Some(Cursor { topic_id: topic_id.to_owned(), now_ms, sent: sent.parse().ok()?, offsets })
    }

    pub fn get(&self, partition: i32) -> Option<Offset> {
        let at = self.find(partition).ok()?;
        Some(self.offsets[at].1)
    }

    pub fn set(&mut self, partition: i32, offset: Offset) {
        match self.find(partition) {
            Ok(at) => self.offsets[at].1 = offset,
            Err(at) => self.offsets.insert(at, (partition.unsigned_abs() as usize, offset)),
        }
    }

    pub fn clear_offsets(&mut self) {
        self.offsets.clear();
    }

    fn find(&self, partition: i32) -> Result<usize, usize> {
        self.offsets.binary_search_by_key(&(partition.unsigned_abs() as usize), |(index, _)| *index)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:", self.topic_id, self.now_ms, self.sent)?;
        let mut previous = 0;
        for (partition, offset) in &self.offsets {
            for _ in previous..*partition {
                f.write_str(".")?;
            }
            write!(f, "{offset}")?;
            previous = *partition;
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn id_keeps_the_offsets_of_selected_partitions() {
        let mut cursor = Cursor::new(5);
        for (partition, offset) in [(4, 7), (1, 0), (4, 80)] {
            cursor.set(partition, Offset::new(offset).unwrap());
        }
        assert_eq!(cursor.to_string(), ":5:0:.0...80");
        assert_eq!(Cursor::parse(":5:0:.0...80"), Some(cursor));
        for malformed in ["", "7", "a:5:0", "a:5:0:1.x", "a:5:0:-1", "a:5:0:1:2"] {
            assert_eq!(Cursor::parse(malformed), None, "{malformed}");
        }
    }
}
