//! Tracks the coordinator's in-flight appends, and the replies and state changes that wait for
//! them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::event::{AppendId, EndTransaction, Reply, Ticket};
use super::ids::{Generation, MemberId};
use super::join::StaticRejoin;
use super::record::{Committed, Record};
use crate::types::{GroupId, TopicPartition};

/// The action to take when an append commits or fails.
#[derive(Debug)]
pub(super) enum Completion {
    /// Only apply the records.
    Nothing,
    /// Send this reply, or a failed reply of the same kind.
    Reply(Ticket, Reply),
    /// Apply a transaction marker.
    End(EndTransaction),
    /// Activate the leader's assignment.
    Assign { group: GroupId, generation: Generation, assignments: BTreeMap<MemberId, Bytes> },
    /// Complete the rejoins of these static members.
    StaticRejoin { group: GroupId, rejoins: Vec<StaticRejoin> },
}

/// An append that has been requested, but has neither committed nor failed yet.
#[derive(Debug)]
pub(super) struct InFlightAppend {
    pub(super) id: AppendId,
    pub(super) records: Vec<Record>,
    pub(super) completion: Completion,
    /// The producer, if the records are part of a transaction.
    pub(super) producer_id: Option<i64>,
    /// Further replies that depend on this append.
    pub(super) after: Vec<(Ticket, Reply)>,
}

impl InFlightAppend {
    /// Moves the waiting replies and the completion into a new append without records. A marker's
    /// completion stays.
    pub(super) fn take_waiters(&mut self) -> InFlightAppend {
        let completion = if matches!(self.completion, Completion::End(_)) {
            Completion::Nothing
        } else {
            std::mem::replace(&mut self.completion, Completion::Nothing)
        };
        InFlightAppend {
            records: Vec::new(),
            completion,
            after: std::mem::take(&mut self.after),
            ..*self
        }
    }
}

/// The in-flight appends, oldest first.
#[derive(Debug, Default)]
pub(super) struct Appends {
    in_flight: VecDeque<InFlightAppend>,
    last: u64,
}

impl Appends {
    pub(super) fn push(
        &mut self,
        records: Vec<Record>,
        completion: Completion,
        producer_id: Option<i64>,
    ) -> AppendId {
        let id = self.allocate_id();
        self.in_flight.push_back(InFlightAppend {
            id,
            records,
            completion,
            producer_id,
            after: Vec::new(),
        });
        id
    }

    /// Allocates the id for a new append or a replayed record. Ids increase in log order.
    pub(super) fn allocate_id(&mut self) -> AppendId {
        self.last += 1;
        AppendId(self.last)
    }

    /// Returns the id of the newest in-flight append.
    pub(super) fn newest(&self) -> Option<AppendId> {
        self.in_flight.back().map(|append| append.id)
    }

    /// Removes and returns the oldest append if its id is at most `committed`.
    pub(super) fn pop_committed(&mut self, committed: AppendId) -> Option<InFlightAppend> {
        let covered = self.in_flight.front().is_some_and(|append| append.id <= committed);
        if covered { self.in_flight.pop_front() } else { None }
    }

    pub(super) fn get_mut(&mut self, id: AppendId) -> Option<&mut InFlightAppend> {
        self.in_flight.iter_mut().find(|append| append.id == id)
    }

    /// Removes and returns a failed append.
    pub(super) fn take(&mut self, id: AppendId) -> Option<InFlightAppend> {
        let at = self.in_flight.iter().position(|append| append.id == id)?;
        self.in_flight.remove(at)
    }

    /// Returns the latest in-flight value of each offset. `None` is a tombstone.
    pub(super) fn offsets(&self) -> BTreeMap<(&GroupId, &TopicPartition), Option<&Committed>> {
        let mut offsets = BTreeMap::new();
        for record in self.records() {
            if let Record::Offset(group, at, committed) = record {
                offsets.insert((group, at), committed.as_ref());
            }
        }
        offsets
    }

    /// Returns the partitions for which the group has in-flight offsets.
    pub(super) fn partitions(&self, group: &GroupId) -> impl Iterator<Item = &TopicPartition> {
        self.records().filter_map(move |record| match record {
            Record::Offset(id, at, Some(_)) if id == group => Some(at),
            _ => None,
        })
    }

    /// Returns the groups that have in-flight records.
    pub(super) fn groups(&self) -> BTreeSet<&GroupId> {
        self.records().map(Record::group).collect()
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.in_flight.iter().flat_map(|append| &append.records)
    }
}
