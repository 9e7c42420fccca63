//! The records that consumer groups and streams groups have in common.

use std::collections::BTreeSet;

use super::super::ids::{Generation, MemberId};
use super::Current;
use crate::protocol::consumer_group_records::ConsumerGroupTargetAssignmentMetadataValue;
use crate::types::WallMs;

/// A record that consumer groups and streams groups both have, for units `U` and member metadata
/// `M`. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Entry<U, M> {
    /// The epoch of the target assignment.
    Targets(Option<TargetsRecord>),
    /// A member's metadata.
    Member(MemberId, Option<Box<M>>),
    /// A member's target assignment.
    Target(MemberId, Option<BTreeSet<U>>),
    /// A member's current assignment.
    Current(MemberId, Option<Current<U>>),
}

/// The metadata of a target assignment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TargetsRecord {
    /// The group epoch for which it was computed.
    pub epoch: Generation,
    /// When it was computed.
    pub at: WallMs,
}

impl TargetsRecord {
    pub(in super::super) fn to_value(self) -> ConsumerGroupTargetAssignmentMetadataValue {
        ConsumerGroupTargetAssignmentMetadataValue {
            assignment_epoch: self.epoch.get(),
            assignment_timestamp: self.at.0,
        }
    }

    pub(in super::super) fn from_value(
        value: ConsumerGroupTargetAssignmentMetadataValue,
    ) -> TargetsRecord {
        TargetsRecord {
            epoch: Generation::new(value.assignment_epoch).unwrap_or_default(),
            at: WallMs(value.assignment_timestamp),
        }
    }
}
