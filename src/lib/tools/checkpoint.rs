//! The metadata that a mirror or a transactional copy stores with each committed offset.

use std::fmt;
use std::time::Duration;

use super::offset_map::OffsetMap;
use crate::types::{Offset, TopicId, TopicName};

/// Starts the metadata in which a consumer group lists its masks.
pub(crate) const MASKS_PREFIX: &str = "klog-masks-";

/// Stays below the default `offset.metadata.max.bytes` of 4096.
pub(crate) const METADATA_BYTES_MAX: usize = 4000;
/// The retention time of mirror checkpoints. By default, offsets of an empty group expire after a
/// week (`offsets.retention.minutes`), and the next run would copy everything again.
pub const CHECKPOINT_RETENTION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The tool that committed an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointOwner {
    /// A mirror. The metadata is an `OffsetMap`.
    Mirror,
    /// A transactional copy. The metadata is a `CopyCheckpoint`.
    Copy,
}

impl CheckpointOwner {
    /// Identifies the owner from commit metadata. A bare topic name gives `None`, because any
    /// consumer could have written it.
    pub fn of(metadata: &str) -> Option<CheckpointOwner> {
        if OffsetMap::decode(metadata) != OffsetMap::partial() {
            return Some(CheckpointOwner::Mirror);
        }
        let is_copy = metadata.contains(' ') && CopyCheckpoint::decode(metadata).is_some();
        is_copy.then_some(CheckpointOwner::Copy)
    }
}

/// Identifies the topics for which a copy's offset is valid. Encoded as
/// `TARGET [ID] [from ID] [to OFFSET] [filter HASH]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyCheckpoint {
    /// The target topic.
    pub to: TopicName,
    /// The target's topic id, if the brokers report one.
    pub target: Option<TopicId>,
    /// The source's topic id, if the brokers report one.
    pub source: Option<TopicId>,
    /// A lower bound for the end offset of the target partition, if records keep their partitions.
    pub end_min: Option<Offset>,
    /// Identifies the filter, if the copy has one.
    pub filter_hash: Option<u64>,
}

impl CopyCheckpoint {
    /// Parses commit metadata. Returns `None` if it is not a copy checkpoint.
    pub fn decode(text: &str) -> Option<CopyCheckpoint> {
        let mut words = text.split(' ').peekable();
        let to = TopicName::new(words.next()?).ok()?;
        let target = words.next_if(|word| TopicId::parse(word).is_some()).and_then(TopicId::parse);
        let mut after = |word| words.next_if_eq(&word).and_then(|_| words.next());
        let source = after("from").and_then(TopicId::parse);
        let end_min = after("to").and_then(|end| Offset::new(end.parse().ok()?));
        let filter_hash = after("filter").and_then(|hash| u64::from_str_radix(hash, 16).ok());
        Some(CopyCheckpoint { to, target, source, end_min, filter_hash })
            .filter(|metadata| metadata.to_string() == text)
    }
}

impl fmt::Display for CopyCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.to)?;
        if let Some(id) = &self.target {
            write!(f, " {id}")?;
        }
        if let Some(id) = &self.source {
            write!(f, " from {id}")?;
        }
        if let Some(end) = self.end_min {
            write!(f, " to {end}")?;
        }
        if let Some(hash) = self.filter_hash {
            write!(f, " filter {hash:x}")?;
        }
        Ok(())
    }
}

/// Returns the metadata to commit when a checkpoint's offset is reset manually, so that its owner
/// still recognizes it. Returns `None` if the metadata is neither a checkpoint nor a list of masks.
pub fn metadata_after_reset(metadata: &str) -> Option<String> {
    if metadata.starts_with(MASKS_PREFIX) && !metadata.contains(' ') {
        return Some(metadata.to_owned());
    }
    match CheckpointOwner::of(metadata)? {
        // Keep all offset syncs, because the reset may be undone.
        CheckpointOwner::Mirror => {
            let mut offset_map = OffsetMap::decode(metadata);
            offset_map.epoch = None;
            Some(offset_map.encode(METADATA_BYTES_MAX))
        }
        // A manual reset overrides the check for lost records in the target.
        CheckpointOwner::Copy => {
            Some(CopyCheckpoint { end_min: None, ..CopyCheckpoint::decode(metadata)? }.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "BwcHBwcHBwcHBwcHBwcHBw";

    #[test]
    fn metadata_identifies_its_owner_and_survives_a_reset() {
        for (metadata, owner, left) in [
            ("", None, None),
            ("a reader's words", None, None),
            ("c ID from me", None, None),
            ("host-17", None, None),
            ("from to 9", Some(CheckpointOwner::Copy), Some("from")),
            ("to ID from ID", Some(CheckpointOwner::Copy), Some("to ID from ID")),
            ("c ID from ID to 9", Some(CheckpointOwner::Copy), Some("c ID from ID")),
            (
                "c ID from ID to 9 filter 1f",
                Some(CheckpointOwner::Copy),
                Some("c ID from ID filter 1f"),
            ),
            ("^", Some(CheckpointOwner::Mirror), Some("^")),
            ("ID>ID@3 ^0:0,9:9", Some(CheckpointOwner::Mirror), Some("ID>ID ^0:0,9:9")),
        ] {
            let metadata = metadata.replace("ID", ID);
            assert_eq!(
                (CheckpointOwner::of(&metadata), metadata_after_reset(&metadata)),
                (owner, left.map(|left| left.replace("ID", ID))),
                "{metadata}"
            );
        }
    }
}
