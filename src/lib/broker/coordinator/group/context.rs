//! The context that a group's handlers use during one step to send replies, append records and arm
//! timers.

use super::appends::{Appends, Completion};
use super::cluster::ClusterView;
use super::event::{
    AppendId, Effect, EndTransaction, Expulsion, GroupCoordinatorConfig, Now, Reply, Ticket,
};
use super::history::History;
use super::ids::MemberId;
use super::record::Record;
use super::streams::StreamsRecord;
use super::timers::Timers;
use crate::types::{GroupId, limits};

/// The time, config, metadata and outputs that are available to a group during one step.
pub(super) struct StepContext<'a> {
    pub(super) now: Now,
    pub(super) config: &'a GroupCoordinatorConfig,
    pub(super) cluster: &'a ClusterView,
    pub(super) timers: &'a mut Timers,
    pub(super) appends: &'a mut Appends,
    pub(super) history: &'a mut History,
    pub(super) out: &'a mut Vec<Effect>,
}

impl StepContext<'_> {
    /// Responds to a request.
    pub(super) fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.out.push(Effect::Reply(ticket, reply));
    }

    /// Reports that a member is being removed without having asked to leave.
    pub(super) fn report_expulsion(&mut self, group: &GroupId, member: &MemberId, why: Expulsion) {
        let how = match why {
            Expulsion::Silent => "was removed: it sent no heartbeat within its session timeout",
            Expulsion::Late => "was removed: it did not respond within max.poll.interval.ms",
        };
        self.history.on_leave(group, member.as_str(), how, self.now.wall);
        self.out.push(Effect::Expelled(group.clone(), member.clone(), why));
    }

    /// Notes a member that joins as the cause of the next rebalance.
    pub(super) fn note_join(&mut self, group: &GroupId, member: &MemberId, how: &str) {
        self.history.on_join(group, member.as_str(), how, self.now.wall);
    }

    /// Notes a member that leaves as the cause of the next rebalance. `reason` is the client's.
    pub(super) fn note_leave(&mut self, group: &GroupId, member: &MemberId, reason: Option<&str>) {
        let how = match reason {
            None | Some("") => "left".to_owned(),
            Some(reason) => format!("left: {reason}"),
        };
        self.history.on_leave(group, member.as_str(), &how, self.now.wall);
    }

    /// Appends records atomically. `completion` runs when they commit or fail.
    pub(super) fn append(&mut self, records: Vec<Record>, completion: Completion) {
        self.append_with_id(records, completion);
    }

    /// Appends records that need not be atomic, in as many batches as needed. `records` may be
    /// empty.
    pub(super) fn append_in_chunks(&mut self, records: &[Record]) {
        for part in records.chunks(limits::TOMBSTONES_PER_APPEND_MAX) {
            self.append(part.to_vec(), Completion::Nothing);
        }
    }

    /// Like [`StepContext::append`], but returns the id of the append.
    pub(super) fn append_with_id(
        &mut self,
        records: Vec<Record>,
        completion: Completion,
    ) -> AppendId {
        assert!(!records.is_empty(), "an append holds something");
        self.note_epochs(&records);
        let id = self.appends.push(records.clone(), completion, None);
        self.out.push(Effect::Append(id, records));
        id
    }

    fn note_epochs(&mut self, records: &[Record]) {
        for record in records {
            let epoch = match record {
                Record::Group(_, state) => state.as_ref().map(|state| state.generation.get()),
                Record::Consumers(_, state) => state.as_ref().map(|state| state.epoch.get()),
                Record::Streams(_, StreamsRecord::Group(state)) => {
                    state.as_ref().map(|state| state.epoch.get())
                }
                Record::Offset(..)
                | Record::Streams(..)
                | Record::Targets(..)
                | Record::Consumer(..)
                | Record::Target(..)
                | Record::Current(..) => continue,
            };
            self.history.on_epoch(record.group(), epoch, self.now.wall);
        }
    }

    /// Appends records that take effect when the producer's transaction commits.
    pub(super) fn append_in_transaction(
        &mut self,
        records: Vec<Record>,
        completion: Completion,
        producer_id: i64,
    ) -> AppendId {
        assert!(!records.is_empty(), "an append holds something");
        let id = self.appends.push(records.clone(), completion, Some(producer_id));
        self.out.push(Effect::AppendInTransaction(id, records));
        id
    }

    /// Appends a transaction marker, and replies once it is committed.
    pub(super) fn append_marker(&mut self, ticket: Ticket, end: EndTransaction) {
        let id = self.appends.push(Vec::new(), Completion::End(end), None);
        self.reply_after(Some(id), ticket, Reply::EndTransaction(Ok(())));
        self.out.push(Effect::AppendMarker(id));
    }

    /// Replies once `append` commits or fails, so that clients never see state that could be lost.
    /// Replies now if it is not in flight.
    pub(super) fn reply_after(&mut self, append: Option<AppendId>, ticket: Ticket, reply: Reply) {
        match append.and_then(|id| self.appends.get_mut(id)) {
            Some(append) => append.after.push((ticket, reply)),
            None => self.reply(ticket, reply),
        }
    }
}
