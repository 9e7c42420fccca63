//! The partition driver: keeps one replica's [`Log`] and its [`Replica`] state machine consistent
//! with each other.
//!
//! The driver is synchronous and has no lock, clock or task. The broker runs it behind a mutex and
//! the simulator calls it directly, so each of these safety rules exists once:
//!
//! | rule | file |
//! |---|---|
//! | a fetch from a diverged log gets no records and does not count as progress | `read.rs` |
//! | consumers read only below the high watermark or the last stable offset | `read.rs` |
//! | a follower truncates exactly what its leader does not have | `follower.rs` |
//! | no replica keeps a record whose tombstone or marker it can no longer fetch | `compaction/` |
//! | a record is committed only once it is on the leader's disk | `sync.rs` |
//! | only the leader applies retention | `maintenance.rs` |
//! | a leader deletes the records of a trim that it missed | `trim.rs` |
//! | a replica acts on the leader and ISR that the controller committed | `metadata.rs` |

mod append;
mod compaction;
mod follower;
mod idle;
mod maintenance;
mod metadata;
#[cfg(test)]
pub(crate) mod planted;
mod read;
mod repair;
mod sync;
mod trim;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use crate::broker::controller::Trim;
use crate::broker::log::{Log, LogConfig};
use crate::broker::replica::{
    Assignment, Effect, Event, IsrResponse, Outcome, Replica, ReplicaConfig, Ticket,
};
use crate::types::{BrokerId, LeaderEpoch, Offset, Tick, TopicPartition};

pub(crate) use append::{AppendJobs, AppendParams};
pub use append::{WriteError, Written};
pub(crate) use compaction::{CompactionReport, CompactionTrigger, Holdback, LeaderCompaction};
pub use follower::{FetcherAction, LeaderFetchResult, ReplicaFetchError};
pub use maintenance::DeleteRecordsError;
pub use metadata::IsrProposal;
pub(crate) use metadata::{active_brokers, assignment_of, isr_response_of};
pub(crate) use read::SpanParams;
pub use read::{
    FetchResult, FetchingFollower, Isolation, PartitionOffsets, PartitionReadError, ReadParams,
    ReadPhase, Reader,
};

/// Receives a driver's output. The broker's implementation runs under the partition lock, so no
/// method may block.
pub(crate) trait Observer {
    /// Delayed consumer fetches should read again.
    fn wake_consumers(&mut self);
    /// Delayed follower fetches should read again.
    fn wake_followers(&mut self);
    /// The next follower fetch must not skip this partition, but a delayed fetch need not return
    /// early.
    fn mark_changed_for_followers(&mut self);
    /// Returns when the follower last sent a fetch, if that may have left out this partition
    /// because it was idle.
    fn last_fetch_of(&self, _follower: BrokerId) -> Option<Tick> {
        None
    }
    /// A wait started by [`Driver::wait_for_commit`] has ended.
    fn complete(&mut self, ticket: Ticket, outcome: Outcome);
    /// The proposal must be sent to the controller, and the result passed to
    /// [`Driver::handle_isr_response`].
    fn propose_isr(&mut self, proposal: IsrProposal);
    /// Something happened to the log that an operator should know about.
    fn report(&mut self, tp: &TopicPartition, event: StorageEvent<'_>);
    /// Whether a majority of the nodes agrees on the time, so that data may expire by it.
    fn is_clock_trusted(&self) -> bool;
    /// See [`Log::set_file_lag_ms`].
    fn file_lag_ms(&self) -> i64 {
        0
    }
}

/// A failure or a removal of records that clients are not told about in detail.
#[derive(Debug)]
pub(crate) enum StorageEvent<'a> {
    /// The leader could not write to its log.
    AppendFailed(&'a io::Error),
    /// A follower could not write to or truncate its log.
    ReplicationFailed(&'a io::Error),
    /// A follower rejected the leader's batch at this offset.
    CorruptBatchFetched(Offset),
    /// A follower removed records. `high_watermark` is the value before the truncation.
    Truncated { removed: Range<Offset>, high_watermark: Offset },
    /// A follower is about to remove the records from this offset on, which may have been
    /// committed. `copy` is their new directory.
    TailCopied { from: Offset, copy: io::Result<PathBuf> },
    /// A follower's log predates the removal offset and was emptied. Its files are kept in `copy`.
    Stale { copy: PathBuf },
}

/// One replica of one partition.
///
/// After a buffered append, call [`Driver::write_buffered`] before anything other than another
/// append.
#[derive(Debug)]
pub(crate) struct Driver<O> {
    /// `None` once the partition is offline: closed, deleted or failed.
    log: Option<Log>,
    replica: Replica,
    compaction: compaction::CompactionState,
    /// The partition epoch in which the controller rejected a proposal. In that epoch, a leader
    /// that has lost its followers shrinks the ISR instead of resigning.
    rejected_in: Option<i32>,
    /// The leader epoch that the partition's last unclean election began.
    unclean_epoch: Option<LeaderEpoch>,
    /// The partition's last trim that not every replica had confirmed.
    trim: Option<Trim>,
    /// The leader epoch and first offset of the last copy of truncated records. A truncation that
    /// fails is retried without another copy.
    copied_tail: Option<(LeaderEpoch, Offset)>,
    /// The end of the last batch that was appended with `acks=0` or `acks=1`.
    acknowledged_end: Offset,
    /// Scratch space of [`Driver::step`], kept to avoid an allocation per event.
    effects: Vec<Effect>,
    deferred: DeferredWakeups,
    pub observer: O,
}

/// The delayed fetches to wake once the buffered appends are written.
#[derive(Debug, Default)]
struct DeferredWakeups {
    consumers: bool,
    followers: bool,
}

impl<O: Observer> Driver<O> {
    /// Creates a driver. `replica` must have been created with the offsets of `log`.
    pub fn new(log: Log, replica: Replica, observer: O) -> Self {
        let mut driver = Driver {
            log: Some(log),
            replica,
            compaction: compaction::CompactionState::default(),
            rejected_in: None,
            unclean_epoch: None,
            trim: None,
            copied_tail: None,
            acknowledged_end: Offset::ZERO,
            effects: Vec::new(),
            deferred: DeferredWakeups::default(),
            observer,
        };
        driver.reset_compaction();
        driver
    }

    /// Returns the log, or `None` if the partition is offline.
    pub fn log(&self) -> Option<&Log> {
        self.log.as_ref()
    }

    /// Returns the replication state.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Applies the leader, ISR and replica set from the cluster metadata.
    pub fn assign(&mut self, tick: Tick, assignment: Assignment) {
        if *self.replica.assignment() != assignment {
            let leader_epoch = self.replica.assignment().leader_epoch;
            self.step(tick, Event::Assigned(assignment));
            if self.replica.assignment().leader_epoch != leader_epoch {
                self.reset_compaction();
            }
            self.wake_all();
        }
        self.repeat_trim(tick);
    }

    /// Records the leader epoch that an unclean election began. Call it before assigning that
    /// epoch.
    pub fn set_unclean_epoch(&mut self, epoch: LeaderEpoch) {
        self.unclean_epoch = Some(epoch);
    }

    /// Applies a topic config and returns whether it differs from the previous one.
    pub fn configure(&mut self, tick: Tick, config: &Arc<LogConfig>) -> bool {
        let Some(log) = self.log.as_mut().filter(|log| log.config() != config) else {
            return false;
        };
        log.set_config(Arc::clone(config));
        let min_in_sync = config.topic.min_insync_replicas;
        let elects_uncleanly = config.topic.elects_uncleanly;
        self.step(
            tick,
            Event::Rules(ReplicaConfig { min_in_sync, elects_uncleanly, ..self.replica.rules() }),
        );
        // `write.caching` may have changed.
        self.finish_sync(tick, None);
        true
    }

    /// Applies the result of the ISR proposal that was made in these epochs.
    pub fn handle_isr_response(
        &mut self,
        tick: Tick,
        leader_epoch: LeaderEpoch,
        partition_epoch: i32,
        response: IsrResponse,
    ) {
        if response == IsrResponse::Rejected {
            self.rejected_in = Some(partition_epoch);
        }
        self.step(tick, Event::IsrResponse { leader_epoch, partition_epoch, response });
        // A follower that caught up in the meantime is proposed when its next fetch reads this
        // partition.
        self.observer.mark_changed_for_followers();
    }

    /// Records that another broker's process has exited, so that it leaves the ISR even if the
    /// partition is idle.
    pub fn handle_broker_exit(&mut self, tick: Tick, id: BrokerId) {
        self.step(tick, Event::Died(id));
        if self.replica.assignment().isr.contains(&id) {
            // If the broker is alive after all, its next fetch must read this partition to show it.
            self.observer.mark_changed_for_followers();
        }
    }

    /// Sets whether this broker has lost contact with the controller for so long that another
    /// leader may have been elected.
    pub fn set_isolated(&mut self, tick: Tick, is_isolated: bool) {
        #[cfg(test)]
        let is_isolated = is_isolated && !planted::DriverBug::IsolationIgnored.is_planted();
        self.step(tick, Event::Isolated(is_isolated));
        // Delayed fetches fail now, so their clients look for the new leader.
        self.wake_all();
    }

    /// Fires the timers that are due and returns the next deadline.
    pub fn handle_timeout(&mut self, tick: Tick) -> Option<Tick> {
        self.log.as_ref()?;
        if self.replica.next_deadline().is_some_and(|at| tick >= at) {
            self.step(tick, Event::Timer);
        }
        self.replica.next_deadline()
    }

    /// Takes the partition offline and returns its log. Pending waits never complete, so the caller
    /// must fail them.
    ///
    /// Runs no log or replica code, which makes it safe to call after a panic in either.
    pub fn take_log(&mut self) -> Option<Log> {
        self.wake_all();
        self.log.take()
    }

    /// Passes an event to the replica and executes its effects. An offline partition ignores all
    /// events.
    ///
    /// Raising the log start offset may write the epoch checkpoint.
    fn step(&mut self, tick: Tick, event: Event) {
        let Some(log) = &mut self.log else { return };
        self.replica.step(tick, event, &mut self.effects);
        for effect in self.effects.drain(..) {
            match effect {
                Effect::HighWatermarkMoved(to) => {
                    log.settle_txns(to);
                    self.observer.mark_changed_for_followers();
                    if log.has_buffered() {
                        self.deferred.consumers = true;
                    } else {
                        self.observer.wake_consumers();
                    }
                }
                Effect::Complete { ticket, outcome } => self.observer.complete(ticket, outcome),
                Effect::ProposeIsr { leader_epoch, partition_epoch, isr } => {
                    let topic = log.topic_id();
                    let index = log.tp().partition;
                    // If this leader has lost all its followers, they may still reach each other,
                    // so it resigns instead of shrinking the ISR to itself. An empty ISR is a
                    // resignation.
                    let shrinks = isr.len() < self.replica.assignment().isr.len();
                    let resigns = shrinks
                        && self.rejected_in != Some(partition_epoch)
                        && self.replica.has_lost_all_followers(tick);
                    let isr = if resigns { BTreeMap::new() } else { isr };
                    self.observer.propose_isr(IsrProposal {
                        topic,
                        index,
                        leader_epoch,
                        partition_epoch,
                        isr,
                    });
                }
                Effect::RaiseStart(to) => {
                    log.advance_start(to);
                }
                // DeleteRecords requests wait in the consumers' list.
                Effect::LowWatermarkMoved => self.observer.wake_consumers(),
            }
        }
    }

    fn wake_all(&mut self) {
        self.observer.wake_consumers();
        self.observer.wake_followers();
    }
}
