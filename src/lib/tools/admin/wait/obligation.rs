//! What a group has to commit in one partition. It has no I/O.
//!
//! Only a commit meets an obligation. Neither a higher log start offset, a lower log end offset nor
//! a new topic of the same name does.

use std::ops::Range;

use crate::types::{LeaderEpoch, Offset, TopicId};

/// The records of a partition that a group has to commit.
#[derive(Debug)]
pub(super) struct Obligation {
    topic_id: Option<TopicId>,
    /// The offsets before it are committed, or were deleted before the wait saw them.
    from: Offset,
    /// The log end offset when the wait first saw the partition.
    target: Offset,
    /// A consumer commits the offset after this record, which may be far from the target. It is
    /// looked up only once, because compaction may remove it.
    last_record: Option<LastRecord>,
    /// A committed offset that was past the log end. It stays invalid when the log grows.
    invalid_commit: Option<Offset>,
    is_met: bool,
}

/// The last record of a range that a `read_committed` consumer gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tools) struct LastRecord {
    pub(in crate::tools) offset: Offset,
    pub(super) epoch: Option<LeaderEpoch>,
}

/// The state of a partition in one check.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionState {
    pub(super) topic_id: Option<TopicId>,
    /// The group's offset. It was read before the offsets of the log.
    pub(super) committed: Option<Offset>,
    /// The broker moves a share group's offset to the log start offset by itself.
    pub(super) is_share_group: bool,
    pub(super) start: Offset,
    pub(super) stable_end: Offset,
    /// The high watermark.
    pub(super) end: Offset,
    /// A record is acknowledged with `acks=1` before the high watermark passes it.
    pub(super) log_end: Offset,
}

/// The result of [`Obligation::update`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The group has committed the records.
    Met,
    /// The group may still commit them.
    Missing(String),
    /// They are gone.
    Lost(String),
    /// The log starts after this offset. The records are lost, unless the group has committed them
    /// since its offset was read.
    DeletedFrom(Offset),
    /// The caller must search this range and call [`Obligation::set_last_record`].
    NeedsLastRecord(Range<Offset>),
}

impl Obligation {
    /// Creates the obligation to commit the existing records before `target`.
    pub(super) fn new(state: &PartitionState, target: Offset) -> Obligation {
        Obligation {
            topic_id: state.topic_id,
            from: state.start,
            target,
            last_record: None,
            invalid_commit: None,
            is_met: false,
        }
    }

    pub(super) fn is_met(&self) -> bool {
        self.is_met
    }

    /// Returns the last record that the group has yet to commit, if it is known.
    pub(super) fn awaited_record(&self, state: &PartitionState) -> Option<LastRecord> {
        if self.is_met || self.is_recreated(state) {
            return None;
        }
        self.last_record
    }

    fn is_recreated(&self, state: &PartitionState) -> bool {
        self.topic_id.zip(state.topic_id).is_some_and(|(old, new)| old != new)
    }

    /// Sets the result of the search. `None` means only markers, aborted records and gaps.
    pub(super) fn set_last_record(&mut self, record: Option<LastRecord>) {
        self.last_record = record;
        self.is_met = record.is_none();
    }

    /// Applies the partition's current state. A second call with the same state changes nothing.
    pub(super) fn update(&mut self, state: &PartitionState) -> Progress {
        let PartitionState { committed, start, stable_end, end, log_end, .. } = *state;
        let target = self.target;
        if self.is_met {
            return Progress::Met;
        }
        if self.is_recreated(state) {
            return Progress::Lost("the topic was deleted and created again".to_owned());
        }
        if self.last_record.is_none() && log_end < target {
            return Progress::Lost(format!(
                "the log was truncated from offset {target} to {log_end}"
            ));
        }

        if let Some(committed) = committed {
            if committed > end {
                self.invalid_commit = Some(committed);
                return Progress::Missing(format!(
                    "the lag is unknown, because offset {committed} is past the end at {end}"
                ));
            }
            if self.invalid_commit == Some(committed) {
                return Progress::Missing(format!(
                    "the lag is unknown, because offset {committed} was past the end of the log"
                ));
            }
            if !state.is_share_group || committed > start {
                self.from = self.from.max(committed);
            }
        }

        self.is_met = self.from >= self.last_record.map_or(target, |last| last.offset.next());
        if self.is_met {
            Progress::Met
        } else if start > self.from {
            Progress::DeletedFrom(self.from)
        } else if self.last_record.is_some() {
            Progress::Missing(match committed {
                Some(committed) => format!("committed offset {committed} of {target}"),
                None => format!("no committed offset, end offset {target}"),
            })
        } else if end < target {
            Progress::Missing(format!("the records from offset {end} are not replicated yet"))
        } else if stable_end < target {
            Progress::Missing(format!("a transaction is open at offset {stable_end}"))
        } else {
            Progress::NeedsLastRecord(self.from..target)
        }
    }
}
