//! One step's surroundings, and the appends that are under way. Owns what waits for which append; must never know a group's rules.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::cluster::ClusterView;
use super::event::{AppendId, Effect, EndTransaction, Expulsion, Generation, GroupRules, MemberId, Now, Reply, Ticket};
use super::join::Return;
use super::offsets::Committed;
use super::record::Record;
use super::timers::Timers;
use crate::types::{GroupId, TopicPartition, limits};

/// What the rules of a group see of the world during one step.
pub(super) struct Turn<'a> {
    pub(super) now: Now,
    pub(super) rules: &'a GroupRules,
    pub(super) cluster: &'a ClusterView,
    pub(super) timers: &'a mut Timers,
    pub(super) appends: &'a mut Appends,
    pub(super) out: &'a mut Vec<Effect>,
}

impl Turn<'_> {
    /// Answers a request.
    pub(super) fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.out.push(Effect::Reply(ticket, reply));
    }

    /// Has it told that a member is about to be removed against its will.
    pub(super) fn expels(&mut self, group: &GroupId, member: &MemberId, why: Expulsion) {
        self.out.push(Effect::Expelled(group.clone(), member.clone(), why));
    }

    /// Has records written; `then` happens when they are committed, or were refused.
    pub(super) fn append(&mut self, records: Vec<Record>, then: Then) {
        self.append_known(records, then);
    }

    /// Has records written that need not count all at once, and may be none.
    pub(super) fn append_in_parts(&mut self, records: &[Record]) {
        for part in records.chunks(limits::TOMBSTONES_PER_APPEND_MAX) {
            self.append(part.to_vec(), Then::Nothing);
        }
    }

    /// As [`Turn::append`], for those who have to know when it is settled.
    pub(super) fn append_known(&mut self, records: Vec<Record>, then: Then) -> AppendId {
        assert!(!records.is_empty(), "an append holds something");
        let id = self.appends.push(records.clone(), then, None);
        self.out.push(Effect::Append(id, records));
        id
    }

    /// The same for records that count when the producer's transaction is committed.
    pub(super) fn append_in_transaction(&mut self, records: Vec<Record>, then: Then, producer_id: i64) -> AppendId {
        assert!(!records.is_empty(), "an append holds something");
        let id = self.appends.push(records.clone(), then, Some(producer_id));
        self.out.push(Effect::AppendInTransaction(id, records));
        id
    }

    /// Has the marker written that ends a transaction.
    pub(super) fn append_marker(&mut self, ticket: Ticket, end: EndTransaction) {
        let id = self.appends.push(Vec::new(), Then::End(end), None);
        self.reply_after(Some(id), ticket, Reply::EndTransaction(Ok(())));
        self.out.push(Effect::AppendMarker(id));
    }

    /// Answers a request when that append is settled: nobody is to be told what may yet be lost.
    pub(super) fn reply_after(&mut self, append: Option<AppendId>, ticket: Ticket, reply: Reply) {
        match append.and_then(|id| self.appends.get_mut(id)) {
            Some(append) => append.after.push((ticket, reply)),
            None => self.reply(ticket, reply),
        }
    }
}

/// What an append decides when it is committed or refused.
#[derive(Debug)]
pub(super) enum Then {
    /// Nothing but what its records say.
    Nothing,
    /// This reply, or the same kind of reply with the failure in it.
    Reply(Ticket, Reply),
    /// The transaction has ended.
    End(EndTransaction),
    /// The leader's assignment holds.
    Assign { group: GroupId, generation: Generation, assignments: BTreeMap<MemberId, Bytes> },
    /// These static members are back under new ids.
    Return { group: GroupId, returns: Vec<Return> },
}

/// One append under way.
#[derive(Debug)]
pub(super) struct UnderWay {
    pub(super) id: AppendId,
    pub(super) records: Vec<Record>,
    pub(super) then: Then,
    /// In whose transaction the records count.
    pub(super) producer_id: Option<i64>,
    /// Replies that speak of what it changes.
    pub(super) after: Vec<(Ticket, Reply)>,
}

impl UnderWay {
    /// Takes all that waits for it away, as an append without records.
    pub(super) fn take_waiting(&mut self) -> UnderWay {
        let then = if matches!(self.then, Then::End(_)) { Then::Nothing } else { std::mem::replace(&mut self.then, Then::Nothing) };
        UnderWay { records: Vec::new(), then, after: std::mem::take(&mut self.after), ..*self }
    }
}

/// The appends under way, oldest first.
#[derive(Debug, Default)]
pub(super) struct Appends {
    under_way: VecDeque<UnderWay>,
    last: u64,
}

impl Appends {
    fn push(&mut self, records: Vec<Record>, then: Then, producer_id: Option<i64>) -> AppendId {
        let id = self.next();
        self.under_way.push_back(UnderWay { id, records, then, producer_id, after: Vec::new() });
        id
    }

    /// The number of one more append, or of one that an earlier coordinator made: they rise as the log does.
    pub(super) fn next(&mut self) -> AppendId {
        self.last += 1;
        AppendId(self.last)
    }

    /// The last one that is under way.
    pub(super) fn newest(&self) -> Option<AppendId> {
        self.under_way.back().map(|append| append.id)
    }

    /// Takes the oldest append out if `committed` covers it.
    pub(super) fn pop_committed(&mut self, committed: AppendId) -> Option<UnderWay> {
        let covered = self.under_way.front().is_some_and(|append| append.id <= committed);
        if covered { self.under_way.pop_front() } else { None }
    }

    /// One that is under way.
    pub(super) fn get_mut(&mut self, id: AppendId) -> Option<&mut UnderWay> {
        self.under_way.iter_mut().find(|append| append.id == id)
    }

    /// Takes one append out that did not happen.
    pub(super) fn take(&mut self, id: AppendId) -> Option<UnderWay> {
        let at = self.under_way.iter().position(|append| append.id == id)?;
        self.under_way.remove(at)
    }

    /// The last word of each offset that is under way; `None` forgets it.
    pub(super) fn offsets(&self) -> BTreeMap<(&GroupId, &TopicPartition), Option<&Committed>> {
        let mut offsets = BTreeMap::new();
        for record in self.records() {
            if let Record::Offset(group, at, committed) = record {
                offsets.insert((group, at), committed.as_ref());
            }
        }
        offsets
    }

    /// The partitions for which offsets of the group are under way.
    pub(super) fn partitions(&self, group: &GroupId) -> impl Iterator<Item = &TopicPartition> {
        self.records().filter_map(move |record| match record {
            Record::Offset(id, at, Some(_)) if id == group => Some(at),
            _ => None,
        })
    }

    /// The groups of which records are under way.
    pub(super) fn groups(&self) -> BTreeSet<&GroupId> {
        self.records().map(Record::group).collect()
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.under_way.iter().flat_map(|append| &append.records)
    }
}
