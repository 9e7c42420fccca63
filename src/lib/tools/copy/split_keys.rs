//! Detects keys that are in several partitions of a source whose records are partitioned again.
//!
//! Offsets order a key's records only within one partition. The copy would merge them in the order
//! of its fetches, and compaction of the target could then keep an old value.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{PartitionIndex, TopicPartition};

#[derive(Debug)]
pub(super) struct SplitKeyCheck {
    /// By the hash of each key, as it is in the target.
    origins: HashMap<u64, Origin>,
    /// Whether a key that keeps its partition counts too, because an edited key may equal it.
    tracks_kept: bool,
}

/// Where the records of a key have come from.
#[derive(Debug)]
struct Origin {
    first: PartitionIndex,
    /// Another source partition that has the key.
    other: Option<PartitionIndex>,
    /// Whether one of the records was partitioned again.
    has_moved: bool,
}

impl SplitKeyCheck {
    pub(super) fn new(tracks_kept: bool) -> SplitKeyCheck {
        SplitKeyCheck { origins: HashMap::new(), tracks_kept }
    }

    /// Fails if two source partitions have had this key, unless all its records keep their
    /// partition. `moves` is whether this record is partitioned again.
    pub(super) fn check(
        &mut self,
        tp: &TopicPartition,
        key: &[u8],
        moves: bool,
    ) -> Result<(), ToolError> {
        if !moves && !self.tracks_kept {
            return Ok(());
        }
        let hash = self.origins.hasher().hash_one(key);
        let new = Origin { first: tp.partition, other: None, has_moved: false };
        let origin = self.origins.entry(hash).or_insert(new);
        origin.has_moved |= moves;
        if origin.first != tp.partition {
            origin.other = Some(tp.partition);
        }
        let Origin { first, other: Some(other), has_moved: true } = origin else { return Ok(()) };
        let message = format!(
            "topic '{}' has a key in partitions {first} and {other}, so the compacted target could \
             keep its older value",
            tp.topic
        );
        Err(ToolError::new(ToolErrorKind::LossyTarget, message).hint(
            "keep the source's keys and partition count, give the target cleanup.policy=delete, \
             or copy anyway with --allow-loss",
        ))
    }
}
