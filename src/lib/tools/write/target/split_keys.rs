//! Detects keys that are in several partitions of a source whose records are partitioned again.
//!
//! Offsets order a key's records only within one partition. The target would get them in the order
//! in which they were read, and its compaction could then keep an old value.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use super::TargetRules;
use super::topic::Topic;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::PartitionIndex;

/// The records whose keys are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SplitKeys {
    /// None, because no two source partitions can meet in one of the target.
    #[default]
    Ignore,
    /// Those that are partitioned again.
    Moved,
    /// Also those that keep their partition, because an edited key may equal theirs.
    All,
}

pub(super) struct SplitKeyCheck {
    tracked: SplitKeys,
    /// By the hash of each key, as it is in the target.
    sources: HashMap<u64, KeySources>,
}

/// Where the records of a key have come from.
struct KeySources {
    first: PartitionIndex,
    /// Another source partition that has the key.
    other: Option<PartitionIndex>,
    /// Whether one of the records was partitioned again.
    has_moved: bool,
}

impl SplitKeyCheck {
    pub fn new(rules: &TargetRules<'_>) -> SplitKeyCheck {
        let tracked = if rules.allows_loss { SplitKeys::Ignore } else { rules.split_keys };
        SplitKeyCheck { tracked, sources: HashMap::new() }
    }

    /// Returns whether the keys of records that keep their partition matter.
    pub fn checks_kept_keys(&self) -> bool {
        self.tracked == SplitKeys::All
    }

    /// Fails if two source partitions have had this key, unless all its records keep their
    /// partition. `moves` is whether this record is partitioned again.
    #[inline]
    pub fn check(
        &mut self,
        topic: &mut Topic<'_>,
        rules: &TargetRules<'_>,
        (key, from): (&[u8], PartitionIndex),
        moves: bool,
    ) -> Result<(), ToolError> {
        match self.tracked {
            SplitKeys::Ignore => return Ok(()),
            SplitKeys::Moved if !moves => return Ok(()),
            SplitKeys::Moved | SplitKeys::All => {}
        }
        if self.sources.is_empty() && !topic.may_be_compacted()? {
            self.tracked = SplitKeys::Ignore;
            return Ok(());
        }

        let hash = self.sources.hasher().hash_one(key);
        let new = KeySources { first: from, other: None, has_moved: false };
        let sources = self.sources.entry(hash).or_insert(new);
        sources.has_moved |= moves;
        if sources.first != from {
            sources.other = Some(from);
        }
        match sources {
            KeySources { first, other: Some(other), has_moved: true } => {
                Err(split_key(rules, [*first, *other]))
            }
            KeySources { .. } => Ok(()),
        }
    }
}

fn split_key(rules: &TargetRules<'_>, [first, other]: [PartitionIndex; 2]) -> ToolError {
    let (source, verb) = match &rules.source {
        Some((_, source)) => (format!("topic '{source}'"), "copy"),
        None => ("the input".to_owned(), "produce"),
    };
    let message = format!(
        "{source} has a key in partitions {first} and {other}, so the compacted target could keep \
         its older value"
    );
    ToolError::new(ToolErrorKind::LossyTarget, message).hint(format!(
        "keep the source's keys and partition count, give the target cleanup.policy=delete, or \
         {verb} anyway with --allow-loss"
    ))
}
