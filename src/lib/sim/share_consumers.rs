//! The members of the simulated share group, and the checkers of what they receive.

use std::collections::{BTreeMap, BTreeSet};

use super::checks::{Checks, records};
use super::clients::Outgoing;
use super::groups::GROUP_PARTITION;
use super::node::Message;
use super::partition::is_compacted;
use super::report::Invariant;
use super::share::{LOCK_MS, ShareMessage};
use crate::broker::log::Log;
use crate::protocol::api::k78_share_fetch::{AcknowledgementBatch, AcquiredRecords};
use crate::protocol::records::split_batches;
use crate::types::Tick;

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const RENEW: i8 = 4;

/// A member of the share group. It accepts most records, releases some, and renews some and then
/// lets their locks expire.
pub struct ShareConsumer {
    pub id: i32,
    pub partition: i32,
    unsent: Vec<Vec<AcknowledgementBatch>>,
}

impl ShareConsumer {
    pub fn new(id: i32, partition: i32) -> ShareConsumer {
        ShareConsumer { id, partition, unsent: Vec::new() }
    }

    pub fn poll(&mut self, random: &mut fastrand::Rng) -> Option<Outgoing> {
        let partition = self.partition;
        match random.u32(0..10) {
            0 => Some((GROUP_PARTITION, Message::Share(ShareMessage::Heartbeat))),
            1..5 => Some((
                partition,
                Message::Share(ShareMessage::Fetch {
                    partition,
                    acknowledgements: self.unsent.pop().unwrap_or_default(),
                }),
            )),
            _ => None,
        }
    }

    pub fn receive(
        &mut self,
        batches: &[u8],
        acquired: &[AcquiredRecords],
        random: &mut fastrand::Rng,
        checks: &mut Checks,
    ) {
        let headers: Vec<_> = split_batches(batches)
            .map(|batch| *batch.expect("batches are complete").header())
            .collect();
        let mut acknowledgements = Vec::new();
        for &AcquiredRecords { first_offset, last_offset, .. } in acquired {
            let mut acknowledge_types = Vec::new();
            for offset in first_offset..=last_offset {
                let has_batch = headers
                    .iter()
                    .any(|header| (header.base_offset..=header.last_offset()).contains(&offset));
                let kind = match random.u32(0..50) {
                    _ if !has_batch => GAP,
                    0 => RENEW,
                    1..8 => RELEASE,
                    _ => ACCEPT,
                };
                if kind == ACCEPT {
                    checks.share.processed.insert(offset);
                }
                acknowledge_types.push(kind);
            }
            acknowledgements.push(AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types,
            });
        }
        self.unsent.push(acknowledgements);
    }
}

/// The history of deliveries and accepts.
///
/// Each load of a share-partition by a leader gets a higher *state epoch* (see `broker/coordinator/share/README.md`).
/// A fenced leader may serve stale state until it notices, so the checkers record the state epoch
/// in which each event happened.
#[derive(Debug, Default)]
pub struct ShareHistory {
    /// The offsets that some member has decided to accept.
    processed: BTreeSet<i64>,
    /// The holder and expiry of each lock, by state epoch and offset.
    locks: BTreeMap<(i64, i64), (i32, Tick)>,
    /// For each offset, the latest state epoch that delivered it.
    delivered: BTreeMap<i64, i64>,
    /// For each offset, the state epoch in which a member first got a successful response to its
    /// accept.
    pub confirmed: BTreeMap<i64, i64>,
}

impl Checks {
    pub fn share_acquired(
        &mut self,
        epoch: i64,
        member: i32,
        now: Tick,
        acquired: &[AcquiredRecords],
    ) {
        for offset in acquired.iter().flat_map(|range| range.first_offset..=range.last_offset) {
            let before =
                self.share.locks.insert((epoch, offset), (member, now.plus_ms(LOCK_MS.into())));
            if let Some((holder, _)) = before.filter(|(_, until)| now < *until) {
                self.fail(Invariant::ShareExclusion, || {
                    format!("member {member} acquired offset {offset}, which member {holder} holds")
                });
            }
            if self.share.confirmed.get(&offset).is_some_and(|accepted| *accepted <= epoch) {
                self.fail(Invariant::ShareAcceptance, || {
                    format!("offset {offset} was delivered after a confirmed accept")
                });
            }
            self.share
                .delivered
                .entry(offset)
                .and_modify(|latest| *latest = epoch.max(*latest))
                .or_insert(epoch);
        }
    }

    pub fn share_acknowledged(
        &mut self,
        epoch: i64,
        member: i32,
        now: Tick,
        batches: &[AcknowledgementBatch],
    ) {
        for (offset, kind) in each_offset(batches) {
            let lock = self.share.locks.remove(&(epoch, offset));
            match lock.filter(|(_, until)| now < *until) {
                Some((holder, _)) if holder != member => {
                    self.fail(Invariant::ShareExclusion, || {
                        format!("member {member} acknowledged offset {offset} of member {holder}")
                    });
                }
                Some(_) if kind == RENEW => {
                    self.share.locks.insert((epoch, offset), (member, now.plus_ms(LOCK_MS.into())));
                }
                Some(_) | None => (),
            }
        }
    }

    pub fn share_confirmed(&mut self, epoch: i64, batches: &[AcknowledgementBatch]) {
        for (offset, _) in each_offset(batches).filter(|(_, kind)| *kind == ACCEPT) {
            self.share.confirmed.entry(offset).or_insert(epoch);
            if self.share.delivered.get(&offset).is_some_and(|latest| *latest > epoch) {
                self.fail(Invariant::ShareAcceptance, || {
                    format!(
                        "the accept of offset {offset} was confirmed, but a later leader \
                         delivered it"
                    )
                });
            }
        }
    }

    /// Checks that the group, which has reached the end of `log`, has accepted every record. It may
    /// have missed only what DeleteRecords or compaction removed on some replica.
    pub fn check_final_share(&mut self, partition: i32, log: &Log) {
        let mut due = records(log, log.start(), log.end());
        if is_compacted(partition) {
            let latest: BTreeMap<_, _> =
                due.iter().map(|(offset, logged)| (logged.key.clone(), *offset)).collect();
            due.retain(|(offset, logged)| {
                latest[&logged.key] == *offset && !logged.value.is_empty()
            });
        }
        due.retain(|(offset, _)| *offset >= self.trimmed.get(&partition).copied().unwrap_or(0));
        if let Some((offset, _)) =
            due.iter().find(|(offset, _)| !self.share.processed.contains(offset))
        {
            self.fail(Invariant::ShareDelivery, || format!("no member accepted offset {offset}"));
        }
    }
}

fn each_offset(batches: &[AcknowledgementBatch]) -> impl Iterator<Item = (i64, i8)> {
    batches
        .iter()
        .flat_map(|batch| (batch.first_offset..).zip(batch.acknowledge_types.iter().copied()))
}
