//! The format of the four offset checkpoints in a data directory.
//!
//! It is Kafka's: a line `0` (the version), the number of entries, then `TOPIC PARTITION OFFSET`
//! for each. The last entry is `klog:crc32c 0 CHECKSUM`, over all bytes before it. No topic can
//! have that name, so other readers ignore the entry.

use std::fmt::Write as _;
use std::path::Path;
use std::{fs, io};

use crc_fast::crc32_iscsi as crc32c;

use super::io_at;
use crate::broker::log::error::check_version;
use crate::broker::log::{Checkpoint, DataDirError, Offsets};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

const CHECKSUM_ENTRY: &str = "klog:crc32c 0 ";

/// Reads a checkpoint. A missing or empty file has no entries.
pub(in crate::broker::log) fn read(
    data: &Path,
    which: Checkpoint,
) -> Result<Offsets, DataDirError> {
    let path = data.join(which.name());
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Offsets::new()),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(DataDirError::Malformed { path, what: "checkpoint" });
        }
        Err(error) => return Err(io_at(&path)(error)),
    };
    check_version(text.lines().next(), 0).map_err(io_at(&path))?;
    if text.is_empty() {
        Ok(Offsets::new())
    } else {
        parse(&text).ok_or(DataDirError::Malformed { path, what: "checkpoint" })
    }
}

fn parse(text: &str) -> Option<Offsets> {
    if text.split_once(CHECKSUM_ENTRY).is_some_and(|(covered, checksum)| {
        checksum.trim_end().parse() != Ok(crc32c(covered.as_bytes()))
    }) {
        return None;
    }
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let version = lines.next()?;
    let count = lines.next()?.parse::<usize>().ok()?;
    (version == "0" && lines.clone().count() == count)
        .then(|| lines.filter_map(parse_entry).collect())
}

fn parse_entry(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut words = line.split(' ');
    let topic = TopicName::new(words.next()?).ok()?;
    let partition = PartitionIndex::new(words.next()?.parse().ok()?)?;
    Some((TopicPartition { topic, partition }, Offset::new(words.next()?.parse().ok()?)?))
}

pub(in crate::broker::log) fn to_text(which: Checkpoint, offsets: &Offsets) -> String {
    // A log without an entry starts at 0. A shorter file is more likely to fit on a full disk.
    let entries = offsets
        .iter()
        .filter(|(_, offset)| which != Checkpoint::LogStart || **offset > Offset::ZERO);
    let mut text = format!("0\n{}\n", entries.clone().count() + 1);
    for (tp, offset) in entries {
        let _ = writeln!(text, "{} {} {offset}", tp.topic, tp.partition);
    }
    let checksum = crc32c(text.as_bytes());
    text + &format!("{CHECKSUM_ENTRY}{checksum}\n")
}

/// Whether the checkpoints were last written by a broker that knows neither checksums nor
/// manifests. Two files must agree, so that damage to one cannot void the manifests.
pub(in crate::broker::log) fn lack_checksums(data: &Path) -> bool {
    let lacks = |which: Checkpoint| {
        fs::read_to_string(data.join(which.name()))
            .is_ok_and(|text| !text.contains(CHECKSUM_ENTRY) && parse(&text).is_some())
    };
    lacks(Checkpoint::LogStart) && lacks(Checkpoint::HighWatermark)
}
