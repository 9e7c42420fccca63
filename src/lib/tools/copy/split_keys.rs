//! Detects keys that are in several partitions of a source whose records are partitioned again.
//!
//! Offsets order a key's records only within one partition. The copy would merge them in the order
//! of its fetches, and compaction of the target could then keep an old value.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{PartitionIndex, TopicPartition};

/// The source partition of each key, by the key's hash.
#[derive(Debug, Default)]
pub(super) struct SplitKeyCheck(HashMap<u64, PartitionIndex>);

impl SplitKeyCheck {
    /// Fails if another partition than `tp` has had this key.
    pub(super) fn check(&mut self, tp: &TopicPartition, key: &[u8]) -> Result<(), ToolError> {
        let hash = self.0.hasher().hash_one(key);
        let first = *self.0.entry(hash).or_insert(tp.partition);
        if first == tp.partition {
            return Ok(());
        }
        let message = format!(
            "topic '{}' has a key in partitions {first} and {}, so the compacted target could keep \
             its older value",
            tp.topic, tp.partition
        );
        Err(ToolError::new(ToolErrorKind::LossyTarget, message).hint(
            "keep the source's keys and partition count, give the target cleanup.policy=delete, \
             or copy anyway with --allow-loss",
        ))
    }
}
