//! Writes and replays the records of a membership.
//!
//! A response, and every later one for the group, waits until the records of its step are
//! committed. Records that fail are rewritten from the then current state by the next step.

use std::collections::BTreeMap;

use super::super::appends::Completion;
use super::super::consumer::Consumers;
use super::super::context::StepContext;
use super::super::event::{GroupType, Reply, Ticket};
use super::super::ids::MemberId;
use super::super::record::Record;
use super::super::state::{Group, Phase};
use super::super::streams::{Streams, StreamsRecord};
use super::super::timers::Timer;
use super::{Current, Entry, GroupProtocol, Member, Membership, TargetsRecord};
use crate::types::{GroupId, WallMs};

/// The delay before failed records are written again.
const REWRITE_DELAY_MS: u64 = 1_000;

/// Identifies records that must be rewritten. They get tombstones unless the group still has this
/// type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct RecordKey {
    pub(in super::super) group_type: GroupType,
    pub(in super::super) part: Part,
}

/// The records that are rewritten together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) enum Part {
    Group,
    Targets,
    /// The three records of a member.
    Member(MemberId),
}

impl RecordKey {
    /// The only record of a classic group.
    pub(in super::super) const CLASSIC: RecordKey =
        RecordKey { group_type: GroupType::Classic, part: Part::Group };

    /// Returns the keys of a group without members.
    pub(in super::super) fn of_empty(group_type: GroupType) -> [RecordKey; 2] {
        [Part::Group, Part::Targets].map(|part| RecordKey { group_type, part })
    }

    /// Returns the key of a record, or `None` for an offset.
    fn of(record: &Record) -> Option<RecordKey> {
        let (group_type, part) = match record {
            Record::Offset(..) => return None,
            Record::Group(..) => return Some(RecordKey::CLASSIC),
            Record::Consumers(..) => (GroupType::Consumer, Part::Group),
            Record::Targets(..) => (GroupType::Consumer, Part::Targets),
            Record::Consumer(_, id, _) | Record::Target(_, id, _) | Record::Current(_, id, _) => {
                (GroupType::Consumer, Part::Member(id.clone()))
            }
            Record::Streams(_, record) => {
                let part = match record {
                    StreamsRecord::Group(_) | StreamsRecord::Topology(_) => Part::Group,
                    StreamsRecord::Entry(Entry::Targets(_)) => Part::Targets,
                    StreamsRecord::Entry(
                        Entry::Member(id, _) | Entry::Target(id, _) | Entry::Current(id, _),
                    ) => Part::Member(id.clone()),
                };
                (GroupType::Streams, part)
            }
        };
        Some(RecordKey { group_type, part })
    }

    pub(super) fn tombstones(&self, group: &GroupId) -> Vec<Record> {
        match self.group_type {
            GroupType::Classic => vec![Record::Group(group.clone(), None)],
            GroupType::Consumer => self.part.tombstones::<Consumers>(group),
            GroupType::Streams => self.part.tombstones::<Streams>(group),
        }
    }
}

impl Part {
    fn tombstones<P: GroupProtocol>(&self, group: &GroupId) -> Vec<Record> {
        match self {
            Part::Group => P::group_tombstones(group),
            Part::Targets => vec![P::record(group, Entry::Targets(None))],
            Part::Member(id) => member_tombstones::<P>(group, id).into(),
        }
    }
}

pub(in super::super) fn member_tombstones<P: GroupProtocol>(
    group: &GroupId,
    id: &MemberId,
) -> [Record; 3] {
    [
        P::record(group, Entry::Current(id.clone(), None)),
        P::record(group, Entry::Target(id.clone(), None)),
        P::record(group, Entry::Member(id.clone(), None)),
    ]
}

impl<P: GroupProtocol> Member<P> {
    pub(super) fn records(&self, group: &GroupId) -> [Record; 3] {
        [self.metadata_record(group), self.target_record(group), self.current_record(group)]
    }

    pub(super) fn metadata_record(&self, group: &GroupId) -> Record {
        P::record(group, Entry::Member(self.id.clone(), Some(Box::new(self.metadata.clone()))))
    }

    pub(super) fn target_record(&self, group: &GroupId) -> Record {
        P::record(group, Entry::Target(self.id.clone(), Some(self.target.clone())))
    }

    pub(super) fn current_record(&self, group: &GroupId) -> Record {
        P::record(group, Entry::Current(self.id.clone(), Some(self.current.clone())))
    }
}

impl<P: GroupProtocol> Membership<P> {
    /// Returns the records of one part from the current state.
    pub(super) fn records_of(&self, group: &GroupId, part: &Part, now: WallMs) -> Vec<Record> {
        match part {
            Part::Group => self.protocol.group_records(group, self.epoch),
            Part::Targets => {
                let value = TargetsRecord { epoch: self.assigned_epoch, at: now };
                vec![P::record(group, Entry::Targets(Some(value)))]
            }
            Part::Member(id) => match self.members.get(id) {
                Some(member) => member.records(group).into(),
                None => part.tombstones::<P>(group),
            },
        }
    }

    /// Replays one record.
    pub(in super::super) fn replay(&mut self, entry: Entry<P::Unit, P::Metadata>) {
        match entry {
            Entry::Targets(value) => self.assigned_epoch = value.unwrap_or_default().epoch,
            Entry::Member(id, Some(metadata)) => self.replayed_member(id).metadata = *metadata,
            Entry::Target(id, Some(target)) => self.replayed_member(id).target = target,
            Entry::Current(id, Some(current)) => self.replayed_member(id).current = current,
            // This is the last of a member's tombstones.
            Entry::Member(id, None) => _ = self.members.remove(&id),
            Entry::Target(id, None) => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.target.clear();
                }
            }
            Entry::Current(id, None) => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.current = Current::default();
                }
            }
        }
    }

    /// Returns a member, or adds it. After a compaction, its records can come in any order.
    fn replayed_member(&mut self, id: MemberId) -> &mut Member<P> {
        self.members.entry(id.clone()).or_insert_with(|| Member::new(id, P::Metadata::default()))
    }
}

impl Group {
    /// Appends `records` along with any that failed earlier. Sends the reply once they and the
    /// group's earlier records are committed.
    pub(in super::super) fn write(
        &mut self,
        cx: &mut StepContext<'_>,
        records: Vec<Record>,
        response: Option<(Ticket, Reply)>,
    ) {
        let Some(membership) = self.membership() else {
            assert!(records.is_empty(), "a downgrade in this step has already written all records");
            if let Some((ticket, reply)) = response {
                cx.reply_after(cx.appends.newest(), ticket, reply);
            }
            return;
        };

        let mut all = membership.records_for(&self.id, &self.unwritten, cx.now.wall);
        all.extend(records);
        self.unwritten.clear();
        self.is_written |= !all.is_empty();
        let last_append = self.membership_mut().expect("checked above").last_append();
        if all.is_empty() {
            if let Some((ticket, reply)) = response {
                cx.reply_after(*last_append, ticket, reply);
            }
            return;
        }

        let completion = response
            .map_or(Completion::Nothing, |(ticket, reply)| Completion::Reply(ticket, reply));
        *last_append = Some(cx.append_with_id(all, completion));
    }

    /// Marks the key of a failed record for rewriting by the next append.
    pub(in super::super) fn mark_unwritten(&mut self, record: &Record) {
        self.unwritten.extend(RecordKey::of(record));
    }

    /// Schedules a rewrite, in case no further step happens. Otherwise a last member that left
    /// would reappear after a failover.
    pub(in super::super) fn schedule_rewrite(&mut self, cx: &mut StepContext<'_>) {
        if self.is_written && self.rewrite_timer.is_none() && !self.unwritten.is_empty() {
            let at = cx.now.tick.plus_ms(REWRITE_DELAY_MS);
            cx.timers.arm(&self.id, Timer::Rewrite, &mut self.rewrite_timer, at);
        }
    }

    /// Writes the failed records that no step has rewritten in the meantime.
    pub(in super::super) fn on_rewrite_timeout(&mut self, cx: &mut StepContext<'_>) {
        self.rewrite_timer = None;
        match self.phase {
            // A record after the group's tombstones would resurrect it.
            Phase::Dead => (),
            _ if self.membership().is_some() => self.write(cx, Vec::new(), None),
            // A group that only stores offsets has no group record.
            Phase::Empty if self.protocol_type.is_some() && !self.unwritten.is_empty() => {
                let records = self.take_records_to_write(&BTreeMap::new());
                cx.append(records, Completion::Nothing);
            }
            // A classic group with members writes its record at the end of a rebalance.
            Phase::Empty | Phase::Preparing { .. } | Phase::Completing | Phase::Stable => (),
        }
    }

    /// Takes the pending tombstones of a group that was downgraded or deleted. Without them, the
    /// next coordinator would restore its former members from the log.
    pub(in super::super) fn take_tombstones(&mut self) -> Vec<Record> {
        self.unwritten.remove(&RecordKey::CLASSIC);
        let keys = std::mem::take(&mut self.unwritten);
        // The tombstone of the group itself goes last.
        keys.iter().rev().flat_map(|key| key.tombstones(&self.id)).collect()
    }
}
