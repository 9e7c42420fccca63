//! The replication state machine of one partition: leadership, ISR, high watermark and
//! pending acknowledgements.
//!
//! It has no I/O or clock. [`Replica::step`] takes the time and an [`Event`], and produces
//! [`Effect`]s for the caller to perform.
//!
//! The high watermark is the lowest log end offset in the ISR, where each replica counts only the
//! records that it has synced. It never decreases within a leader epoch (invariant I3 in
//! ARCHITECTURE.md), and it stalls while the ISR is smaller than `min.insync.replicas` (KIP-966).
//! `leader.rs` tracks the followers, `isr.rs` changes the ISR, and `follower.rs` handles fetch
//! responses.

mod follower;
mod isr;
mod leader;
mod pending_acks;

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick, default_min_isr};

pub use follower::{FollowerAction, FollowerFetch, FollowerLog, LeaderResponse};
pub use isr::IsrResponse;
use isr::Proposal;
use leader::{FollowerOffsets, FollowerState};
use pending_acks::PendingAcks;
pub use pending_acks::Ticket;

/// The state of a partition according to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The leader, or `None` if the partition is offline.
    pub leader: Option<BrokerId>,
    /// Increases with each leader change.
    pub leader_epoch: LeaderEpoch,
    /// Increases with each change of these fields, except `eligible`.
    pub partition_epoch: i32,
    /// The in-sync replicas.
    pub isr: BTreeSet<BrokerId>,
    /// All replicas, including those that a reassignment is adding.
    pub replicas: BTreeSet<BrokerId>,
    /// The replicas that a reassignment removes once all others are in sync.
    pub removing: BTreeSet<BrokerId>,
    /// The number of replicas. During a reassignment, it is the lower of the old and the new.
    pub replication_factor: usize,
    /// The replicas that may join the ISR, with their broker epochs. They are neither fenced nor
    /// shutting down (KIP-841, KIP-903). These are not the eligible leader replicas of KIP-966.
    pub eligible: BTreeMap<BrokerId, BrokerEpoch>,
}

/// The configs that affect replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaConfig {
    /// `min.insync.replicas` of the topic, or `None` for the default of its replication factor.
    pub min_in_sync: Option<u32>,
    /// `replica.lag.time.max.ms`: how long a follower may take to catch up before it leaves the
    /// ISR.
    pub lag_ms_max: u64,
    /// `unclean.leader.election.enable` of the topic: whether an out-of-sync replica can become the
    /// leader.
    pub elects_uncleanly: bool,
}

/// The offsets of a replica's log when it is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOffsets {
    /// The log start offset.
    pub start: Offset,
    /// The last known high watermark.
    pub high_watermark: Offset,
    /// The log end offset.
    pub end: Offset,
    /// See [`Event::Synced`].
    pub synced_end: Option<Offset>,
}

/// A producer's `acks`: what an append waits for before the broker responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `acks=0`: there is no response.
    None,
    /// `acks=1`: the leader has appended the records.
    Leader,
    /// `acks=all`: every in-sync replica has the records, and the ISR meets `min.insync.replicas`.
    All,
}

/// An `acks` value other than 0, 1 and −1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid acks {0}: expected 0, 1 or -1 (all)")]
pub struct UnknownAcks(pub i16);

impl TryFrom<i16> for Acks {
    type Error = UnknownAcks;
    fn try_from(number: i16) -> Result<Acks, UnknownAcks> {
        match number {
            0 => Ok(Acks::None),
            1 => Ok(Acks::Leader),
            -1 => Ok(Acks::All),
            other => Err(UnknownAcks(other)),
        }
    }
}

/// An input to `Replica::step`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The controller changed the partition's state.
    Assigned(Assignment),
    /// The config changed.
    Rules(ReplicaConfig),
    /// Records from a producer or from the leader were appended to the local log.
    Appended {
        /// The new log end offset.
        end: Offset,
    },
    /// The local records below this offset are on disk. `None` if the topic uses write caching, so
    /// that the high watermark does not wait for the disk.
    Synced(Option<Offset>),
    /// A follower sent a valid fetch, which shows that it has all records before the fetch offset.
    Fetched {
        /// The follower.
        by: BrokerId,
        /// The follower's broker epoch, if the request has one.
        broker_epoch: Option<BrokerEpoch>,
        /// The follower's log start offset, if the request has one.
        start: Option<Offset>,
        /// The fetch offset, which is its log end offset.
        end: Offset,
        /// The end of its synced records, if it has later ones. Only those before count as progress.
        synced_end: Option<Offset>,
    },
    /// The request that `Effect::ProposeIsr` started has completed.
    IsrResponse {
        /// The leader epoch of the proposal.
        leader_epoch: LeaderEpoch,
        /// The partition epoch of the proposal.
        partition_epoch: i32,
        /// The result.
        response: IsrResponse,
    },
    /// A replica's process is dead: connections to it are refused.
    Died(BrokerId),
    /// The follower's log was truncated or emptied because it differed from the leader's.
    Truncated {
        /// The new log start offset.
        start: Offset,
        /// The new log end offset.
        end: Offset,
    },
    /// The leader's offsets from a fetch response whose records were already appended.
    LeaderOffsets {
        /// The leader's high watermark.
        high_watermark: Offset,
        /// The leader's log start offset.
        start: Offset,
    },
    /// An earlier leader has deleted the records below this offset, so they were committed.
    Trimmed(Offset),
    /// Sets whether this broker is isolated: it has been out of contact with the controller for so
    /// long that another broker may be the leader.
    Isolated(bool),
    /// A producer starts waiting until all records below `upto` are committed.
    Await {
        /// Identifies the request in `Effect::Complete`.
        ticket: Ticket,
        /// The offset after the producer's last record.
        upto: Offset,
        /// The leader epoch in which the records were appended or found. After a leader change,
        /// their offsets may hold other records.
        epoch: LeaderEpoch,
        /// When the request times out.
        deadline: Tick,
    },
    /// The time from `Replica::next_deadline` has come.
    Timer,
}

/// The result of waiting for records to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Every in-sync replica has the records.
    Committed,
    /// The records were appended, but the ISR is below `min.insync.replicas`.
    TooFewInSync,
    /// The deadline passed. The records may still be committed later.
    TimedOut,
    /// Leadership moved. The new leader may or may not have the records.
    LeaderChanged,
}

/// An action that the caller of [`Replica::step`] must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The high watermark advanced, so consumers can read more.
    HighWatermarkMoved(Offset),
    /// Respond to a waiting producer.
    Complete {
        /// The ticket from [`Event::Await`].
        ticket: Ticket,
        /// The result of the wait.
        outcome: Outcome,
    },
    /// Send an ISR change to the controller, and report the result as [`Event::IsrResponse`]. At
    /// most one is in flight.
    ProposeIsr {
        /// The current leader epoch.
        leader_epoch: LeaderEpoch,
        /// The partition epoch that the change is based on.
        partition_epoch: i32,
        /// The proposed members, each with its broker epoch if that is known.
        isr: BTreeMap<BrokerId, Option<BrokerEpoch>>,
    },
    /// Raise the log start offset to match that of the leader, or of an earlier one.
    RaiseStart(Offset),
    /// A follower reported a new log start offset. See [`Replica::low_watermark`].
    LowWatermarkMoved,
}

/// Why a replica rejects a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaError {
    /// This broker is not the partition's leader.
    #[error("not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<BrokerId>,
        /// The current leader epoch.
        epoch: LeaderEpoch,
    },
    /// The request's leader epoch is older than the current one.
    #[error("stale leader epoch: the current epoch is {current}")]
    Fenced {
        /// The current leader, if any.
        leader: Option<BrokerId>,
        /// The current leader epoch.
        current: LeaderEpoch,
    },
    /// The request's leader epoch is newer than this broker's.
    #[error("unknown leader epoch: the latest epoch on this broker is {current}")]
    UnknownEpoch {
        /// This broker's leader epoch.
        current: LeaderEpoch,
    },
    /// The ISR is too small for `acks=all`. Nothing was appended.
    #[error("{in_sync} replicas in sync, {required} required")]
    TooFewInSync {
        /// The size of the ISR.
        in_sync: u32,
        /// The required size.
        required: u32,
    },
    /// The follower's broker epoch is stale, because the broker has registered again (KIP-903).
    #[error("stale broker epoch: the replica's current epoch is {current}")]
    StaleReplica {
        /// The follower's current broker epoch.
        current: BrokerEpoch,
    },
    /// A new leader's high watermark may still be lower than one that the previous leader reported
    /// (KIP-207).
    #[error(
        "offsets are not available yet: the new leader's high watermark {high_watermark} has not \
         reached {upto}"
    )]
    HighWatermarkBehind {
        /// The current high watermark.
        high_watermark: Offset,
        /// The start offset of the leader's epoch.
        upto: Offset,
    },
}

/// The offset below which records are committed. It moves back only if a follower truncates its
/// log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HighWatermark(Offset);

impl HighWatermark {
    /// Returns the offset.
    pub fn get(self) -> Offset {
        self.0
    }

    /// Advances to `candidate` if that is higher, and returns whether it was. Panics if it is past
    /// `log_end` (I3).
    fn advance_to(&mut self, candidate: Offset, log_end: Offset) -> bool {
        assert!(candidate <= log_end, "I3: the watermark stays within the log");
        let moved = candidate > self.0;
        self.0 = self.0.max(candidate);
        moved
    }

    /// Clamps the high watermark to the log's offset range.
    fn clamp_to(&mut self, start: Offset, end: Offset) {
        assert!(start <= end, "a log begins before it ends");
        self.0 = self.0.clamp(start, end);
    }
}

/// The replication state of one partition on one broker.
#[derive(Debug)]
pub struct Replica {
    me: BrokerId,
    assignment: Assignment,
    rules: ReplicaConfig,
    log_end: Offset,
    /// See [`Event::Synced`].
    synced_end: Option<Offset>,
    high_watermark: HighWatermark,
    /// The log end offset at the start of the current leader epoch.
    epoch_start: Offset,
    /// The epoch in which this broker last became the leader. Completing a reassignment raises the
    /// epoch without changing the leader.
    leads_since: LeaderEpoch,
    /// The progress of the other replicas. Empty on a follower. Boxed, because a B-tree node has
    /// space for eleven.
    followers: BTreeMap<BrokerId, Box<FollowerState>>,
    /// The ISR change in flight.
    proposal: Option<Proposal>,
    /// No ISR change is proposed before this time.
    propose_from: Tick,
    /// ISR members that fell behind while a proposal that keeps them is in flight. The controller
    /// may be unreachable for a long time.
    overdue: BTreeSet<BrokerId>,
    /// Replicas that a proposal with an unknown outcome may have added to the ISR. Cleared when the
    /// partition epoch advances.
    maybe_in_isr: BTreeSet<BrokerId>,
    /// On a follower: the leader's last known log start offset.
    leader_start: Offset,
    pending_acks: PendingAcks,
    /// The log end offset when the high watermark last stalled because the ISR was too small.
    stalled_at_log_end: Offset,
    /// An injected bug for the simulator: followers may join the ISR before they reach the start of
    /// the epoch.
    #[cfg(test)]
    pub(crate) joins_early: bool,
    is_isolated: bool,
}

impl Replica {
    /// Creates the replica of broker `me`, for a log with the given offsets.
    pub fn new(
        me: BrokerId,
        now: Tick,
        assignment: Assignment,
        rules: ReplicaConfig,
        offsets: LogOffsets,
    ) -> Replica {
        let mut high_watermark = HighWatermark(offsets.high_watermark);
        high_watermark.clamp_to(offsets.start, offsets.end);
        let mut replica = Replica {
            me,
            leads_since: assignment.leader_epoch,
            assignment,
            rules,
            log_end: offsets.end,
            synced_end: offsets.synced_end,
            high_watermark,
            epoch_start: offsets.end,
            followers: BTreeMap::new(),
            proposal: None,
            propose_from: now,
            overdue: BTreeSet::new(),
            maybe_in_isr: BTreeSet::new(),
            leader_start: offsets.start,
            pending_acks: PendingAcks::default(),
            stalled_at_log_end: Offset::ZERO,
            #[cfg(test)]
            joins_early: false,
            is_isolated: false,
        };
        replica.update_followers(now, true);
        // No request can be waiting yet, so the effects can be dropped.
        replica.advance_high_watermark(now, &mut Vec::new());
        replica
    }

    /// Returns the high watermark. Consumers read only below it.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark.get()
    }

    /// Returns the value of the last [`Event::Synced`].
    pub fn synced_end(&self) -> Option<Offset> {
        self.synced_end
    }

    /// Returns whether this broker is the leader.
    pub fn is_leader(&self) -> bool {
        self.assignment.leader == Some(self.me)
    }

    /// Returns whether this broker is in the ISR.
    pub fn is_in_sync(&self) -> bool {
        self.assignment.isr.contains(&self.me)
    }

    /// Returns the latest state from the controller.
    pub fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// Returns the replication config.
    pub fn rules(&self) -> ReplicaConfig {
        self.rules
    }

    /// Returns when [`Event::Timer`] is due.
    pub fn next_deadline(&self) -> Option<Tick> {
        [self.pending_acks.next_deadline(), self.isr_deadline()].into_iter().flatten().min()
    }

    /// Checks that this broker may act as the leader, and returns its epoch. `claimed` is the
    /// request's leader epoch, if it has one.
    pub fn check_leader(&self, claimed: Option<LeaderEpoch>) -> Result<LeaderEpoch, ReplicaError> {
        let current = self.check_leader_epoch(claimed)?;
        if !self.is_leader() {
            return Err(ReplicaError::NotLeader { leader: self.assignment.leader, epoch: current });
        }
        if self.may_be_replaced() {
            return Err(ReplicaError::NotLeader { leader: None, epoch: current });
        }
        Ok(current)
    }

    /// Returns whether another replica may have been elected without this broker's knowledge. That
    /// needs another ISR member.
    fn may_be_replaced(&self) -> bool {
        self.is_isolated && self.assignment.isr.iter().any(|id| *id != self.me)
    }

    /// Checks that a client may read from this replica, and returns the leader epoch.
    ///
    /// `as_node` is the unverified replica id in the request. `any_replica` allows reading from a
    /// follower (KIP-392). An isolated or out-of-sync follower rejects consumers, because they
    /// would mistake its lack of new records for an idle topic.
    pub fn check_readable(
        &self,
        as_node: Option<BrokerId>,
        any_replica: bool,
        claimed: Option<LeaderEpoch>,
    ) -> Result<LeaderEpoch, ReplicaError> {
        if let Some(id) = as_node {
            self.check_follower(id, None)?;
        }
        // A leader that may have been replaced rejects reads, so that clients look for the new one.
        if !any_replica || self.is_leader() {
            return self.check_leader(claimed);
        }
        let epoch = self.check_leader_epoch(claimed)?;
        if as_node.is_some() {
            return Ok(epoch);
        }
        if self.is_isolated {
            return Err(ReplicaError::NotLeader { leader: None, epoch });
        }
        if !self.is_in_sync() {
            return Err(ReplicaError::NotLeader { leader: self.assignment.leader, epoch });
        }
        Ok(epoch)
    }

    /// Checks the request's leader epoch against the current one, regardless of which broker is the
    /// leader.
    pub fn check_leader_epoch(
        &self,
        claimed: Option<LeaderEpoch>,
    ) -> Result<LeaderEpoch, ReplicaError> {
        let current = self.assignment.leader_epoch;
        match claimed {
            Some(claimed) if claimed < current => {
                Err(ReplicaError::Fenced { leader: self.assignment.leader, current })
            }
            Some(claimed) if claimed > current => Err(ReplicaError::UnknownEpoch { current }),
            Some(_) | None => Ok(current),
        }
    }

    /// Checks that a producer's batch may be appended (I7), and returns the leader epoch to stamp
    /// it with.
    pub fn admit(&self, acks: Acks) -> Result<LeaderEpoch, ReplicaError> {
        let epoch = self.check_leader(None)?;
        let in_sync = self.effective_isr_size();
        match acks {
            Acks::All if in_sync < self.min_isr_size() => {
                Err(ReplicaError::TooFewInSync { in_sync, required: self.min_isr_size() })
            }
            Acks::All | Acks::Leader | Acks::None => Ok(epoch),
        }
    }

    /// Checks that the high watermark may be reported. A new leader's may be lower than its
    /// predecessor's (KIP-207).
    pub fn check_high_watermark(&self) -> Result<(), ReplicaError> {
        let high_watermark = self.high_watermark.get();
        if self.is_leader() && high_watermark < self.epoch_start {
            return Err(ReplicaError::HighWatermarkBehind {
                high_watermark,
                upto: self.epoch_start,
            });
        }
        Ok(())
    }

    /// Returns whether all records below `upto` are committed.
    pub fn is_committed(&self, upto: Offset) -> bool {
        upto <= self.high_watermark.get()
    }

    /// Handles one event, and appends the resulting effects to `out`.
    pub fn step(&mut self, now: Tick, event: Event, out: &mut Vec<Effect>) {
        match event {
            Event::Assigned(assignment) => self.apply_assignment(now, assignment, out),
            Event::Rules(rules) => {
                self.rules = rules;
                self.isr_changed(now, out);
            }
            Event::Appended { end } => {
                assert!(end >= self.log_end, "a log that is appended to does not shrink");
                self.log_end = end;
                self.advance_high_watermark(now, out);
            }
            Event::Synced(end) => {
                self.synced_end = end;
                self.advance_high_watermark(now, out);
            }
            Event::Fetched { by, broker_epoch, start, end, synced_end } => {
                let offsets = FollowerOffsets { start, end, synced_end };
                self.handle_follower_fetch(now, by, broker_epoch, offsets, out)
            }
            Event::IsrResponse { leader_epoch, partition_epoch, response } => {
                if (leader_epoch, partition_epoch)
                    == (self.assignment.leader_epoch, self.assignment.partition_epoch)
                {
                    self.handle_isr_response(now, response, out);
                }
            }
            Event::Trimmed(start) => {
                let has_moved = self.high_watermark.advance_to(start, self.log_end);
                if has_moved {
                    out.push(Effect::HighWatermarkMoved(start));
                }
                out.push(Effect::RaiseStart(start));
            }
            Event::Died(id) => self.mark_dead(now, id),
            Event::Isolated(is_isolated) => {
                if self.is_isolated && !is_isolated {
                    self.restart_lag_timers(now);
                }
                self.is_isolated = is_isolated;
                if self.may_be_replaced() {
                    self.pending_acks.complete_all(Outcome::LeaderChanged, out);
                }
            }
            Event::Truncated { start, end } => {
                assert!(!self.is_leader(), "a leader's log is never truncated");
                self.log_end = end;
                self.synced_end = self.synced_end.map(|synced| synced.min(end));
                self.high_watermark.clamp_to(start, end);
            }
            Event::LeaderOffsets { high_watermark, start } => {
                self.adopt_leader_offsets(high_watermark, start, out)
            }
            Event::Await { ticket, upto, epoch, deadline } => {
                self.wait_for_commit(now, ticket, (upto, epoch), deadline, out)
            }
            Event::Timer => {
                self.pending_acks.expire(now, out);
                self.handle_isr_timeout(now, out);
            }
        }
    }

    fn apply_assignment(&mut self, now: Tick, assignment: Assignment, out: &mut Vec<Effect>) {
        let old = &self.assignment;
        let new = &assignment;
        if (new.leader_epoch, new.partition_epoch) < (old.leader_epoch, old.partition_epoch) {
            // This metadata is older than an accepted proposal. Eligibility comes only from
            // metadata, so it is still the latest.
            self.assignment.eligible = assignment.eligible;
            return;
        }

        let was_leader = self.is_leader();
        let new_epoch = (old.leader, old.leader_epoch) != (new.leader, new.leader_epoch);
        if new_epoch || old.partition_epoch != new.partition_epoch {
            // The proposal is decided: either it caused this change, or it will be rejected for its
            // stale epoch.
            self.proposal = None;
            self.overdue.clear();
            self.maybe_in_isr.clear();
        }

        self.assignment = assignment;
        if new_epoch {
            self.epoch_start = self.log_end;
            self.leader_start = Offset::ZERO;
        }
        self.update_followers(now, new_epoch);
        if !was_leader {
            self.leads_since = self.assignment.leader_epoch;
        } else if !self.is_leader() {
            self.pending_acks.complete_all(Outcome::LeaderChanged, out);
        }
        self.isr_changed(now, out);
    }

    /// Reacts to a change of the ISR or of `min.insync.replicas`.
    fn isr_changed(&mut self, now: Tick, out: &mut Vec<Effect>) {
        if self.is_leader() && self.isr_size() < self.min_isr_size() {
            // The high watermark stalls indefinitely, so fail the waiting producers now.
            self.pending_acks.complete_all(Outcome::TooFewInSync, out);
        }
        self.advance_high_watermark(now, out);
    }

    fn wait_for_commit(
        &mut self,
        now: Tick,
        ticket: Ticket,
        (upto, epoch): (Offset, LeaderEpoch),
        deadline: Tick,
        out: &mut Vec<Effect>,
    ) {
        let outcome = if !self.is_leader() || epoch < self.leads_since || self.may_be_replaced() {
            Outcome::LeaderChanged
        } else if self.is_below_min() {
            Outcome::TooFewInSync
        } else if self.is_committed(upto) {
            Outcome::Committed
        } else if now >= deadline {
            Outcome::TimedOut
        } else {
            self.pending_acks.add(ticket, upto, deadline);
            return;
        };
        out.push(Effect::Complete { ticket, outcome });
    }

    fn isr_size(&self) -> u32 {
        count(self.assignment.isr.len())
    }

    /// Returns `min.insync.replicas`, capped at the replication factor.
    fn min_isr_size(&self) -> u32 {
        let default = default_min_isr(self.assignment.replication_factor);
        self.rules.min_in_sync.unwrap_or(default).min(count(self.assignment.replicas.len()))
    }

    /// Returns whether the ISR is too small for `acks=all`.
    pub fn is_below_min(&self) -> bool {
        self.isr_size() < self.min_isr_size()
    }

    /// Advances the high watermark if this broker is the leader and the ISR is large enough, and
    /// completes the producers below it.
    fn advance_high_watermark(&mut self, now: Tick, out: &mut Vec<Effect>) {
        if !self.is_leader() {
            self.stalled_at_log_end = Offset::ZERO;
            return;
        }
        if self.is_below_min() {
            self.stalled_at_log_end = self.log_end;
            return;
        }
        let Some(lowest_end) = self.lowest_log_end(now) else { return };
        if self.high_watermark.advance_to(lowest_end, self.log_end) {
            out.push(Effect::HighWatermarkMoved(lowest_end));
            self.pending_acks.release(lowest_end, Outcome::Committed, out);
        }
    }
}

fn count(replicas: usize) -> u32 {
    u32::try_from(replicas).expect("the replication factor is far smaller")
}

#[cfg(test)]
mod property;
#[cfg(test)]
mod script;
#[cfg(test)]
mod tests;
