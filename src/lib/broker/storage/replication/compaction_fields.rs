//! How followers and leaders exchange their compaction state in Fetch.
//!
//! It travels in two tagged fields that Kafka uses only for its metadata quorum. The request's
//! `replica_directory_id` has the two offsets of a [`CompactionReport`]. The response's
//! `snapshot_id` has the removal offset in `end_offset` and flags in `epoch`.

use crate::broker::partition::{CompactionReport, LeaderCompaction};
use crate::protocol::api::k01_fetch::ResponseSnapshotId;
use crate::types::{Offset, Uuid};

const IS_CLEAN: i32 = 1;
const MUST_COMPACT: i32 = 2;

impl CompactionReport {
    pub(crate) fn encode(self) -> Uuid {
        let bits = u128::from(self.cleaned_to.get().cast_unsigned()) << 64
            | u128::from(self.blocked_to.get().cast_unsigned());
        Uuid::from_bytes(bits.to_be_bytes())
    }

    /// A follower that sends nothing has compacted nothing.
    pub(crate) fn decode(field: Uuid) -> CompactionReport {
        let bits = u128::from_be_bytes(field.to_bytes());
        let offset = |bits: u128| Offset::new((bits as u64).cast_signed()).unwrap_or_default();
        CompactionReport { cleaned_to: offset(bits >> 64), blocked_to: offset(bits) }
    }
}

impl LeaderCompaction {
    pub(crate) fn encode(self) -> ResponseSnapshotId {
        let flags = if self.is_clean { IS_CLEAN } else { 0 }
            | if self.must_compact { MUST_COMPACT } else { 0 };
        ResponseSnapshotId { end_offset: self.removal_offset.get(), epoch: flags }
    }

    pub(crate) fn decode(field: &ResponseSnapshotId) -> Option<LeaderCompaction> {
        let removal_offset = Offset::new(field.end_offset)?;
        let flags = field.epoch;
        Some(LeaderCompaction {
            removal_offset,
            is_clean: flags & IS_CLEAN != 0,
            must_compact: flags & MUST_COMPACT != 0,
        })
    }
}
