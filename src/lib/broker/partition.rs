//! One partition on this node: its log and its rules under one lock, and everybody who waits for it.
//! Executes what the core asks for; must never decide who may write or how far records are committed.
//!
//! Whoever appends drives the partition in place, on its own task: nothing is queued. What takes long (syncing, readying the next window)
//! is a job that runs on a blocking thread and takes the lock again to report.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};

use crate::log::{
    AppendError, Appended, Log, LogConfig, LogError, ReadBounds, ReadError, ReadFrom, TxnProof, ValidBatch, ValidateRules,
    VerificationGuard,
};
use crate::replica::{Acks, Assignment, Effect, Event, IsrAnswer, Outcome, Refusal, Replica, ReplicaRules, Ticket};
use crate::types::{BrokerId, LeaderEpoch, Offset, Tick, TopicId, TopicPartition, WallMs};
use crate::wire::records::{BatchHeader, ProducerStamp};

use super::faults::Faults;
use super::notices::Work;
use super::replication::{IsrProposal, IsrProposals};
use super::watch::{Watch, Watches};

mod ask;
mod follow;
mod throttled;
mod upkeep;

pub use ask::{Copying, Isolation, Look, ReadAsk, ReadGot, Reader};
pub use follow::{Copied, CopyError, Heard};
use upkeep::Chores;

/// One partition on this node.
#[derive(Debug)]
pub struct Partition {
    tp: TopicPartition,
    topic_id: TopicId,
    state: Mutex<State>,
    /// What a producer's batch must be like; beside the lock, so that batches are checked without it.
    rules: RwLock<Arc<ValidateRules>>,
    /// Wakes who syncs the closed segments of all partitions.
    rolled: Arc<Notify>,
    /// See [`Partition::flush_turn`].
    flushing: tokio::sync::Mutex<()>,
    faults: Arc<Faults>,
}

#[derive(Debug)]
struct State {
    /// `None` once it is closed or deleted.
    log: Option<Log>,
    replica: Replica,
    /// Whether the log may be from before the partition was taken away; that is settled once it has a leader ([`Partition::assigned_as_newcomer`]).
    may_be_outdated: bool,
    /// Consumers' fetches that wait for committed records.
    fetches: Watches,
    /// Replicas' fetches that wait for any.
    copies: Watches,
    /// Producers that wait for replicas.
    producers: BTreeMap<Ticket, oneshot::Sender<Outcome>>,
    tickets: u64,
    effects: Vec<Effect>,
    /// Who is to be woken when what was gathered is written.
    due: Due,
    /// Where proposals to the controller go.
    proposals: Arc<IsrProposals>,
}

#[derive(Debug, Default)]
struct Due {
    fetches: bool,
    copies: bool,
}

/// Why the partition did not take a batch.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// This node may not, or not now.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The log does not take it.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The partition is being closed or deleted.
    #[error("the partition is gone")]
    Gone,
}

/// Why nothing was read.
#[derive(Debug, thiserror::Error)]
pub enum PartitionReadError {
    /// This node may not, or not now.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The log has nothing there.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The reader's last epoch is none that this log knows.
    #[error("leader epoch {epoch} is not known")]
    EpochUnknown {
        /// As asked.
        epoch: LeaderEpoch,
    },
    /// The partition is being closed or deleted.
    #[error("the partition is gone")]
    Gone,
}

/// A batch that was taken.
#[derive(Debug)]
pub struct Written {
    /// Where it stands.
    pub appended: Appended,
    /// Where the log begins.
    pub log_start: Offset,
    /// Under which leadership.
    pub epoch: LeaderEpoch,
    /// Whether every replica in sync has it already.
    pub committed: bool,
    /// Whether `flush.messages` asks for a sync before the answer.
    pub needs_flush: bool,
}

impl Written {
    /// Whether its answer has to wait, for the disk or for other replicas.
    pub fn must_wait(&self, acks: Acks) -> bool {
        self.needs_flush || (acks == Acks::All && !self.committed)
    }

    /// The offset after its last record.
    pub fn end(&self) -> Offset {
        self.appended.last.next()
    }
}

/// The marks of a partition at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marks {
    /// Where the log begins.
    pub log_start: Offset,
    /// How far records are committed.
    pub high_watermark: Offset,
    /// How far transactions have ended.
    pub last_stable: Offset,
    /// Where the next record goes.
    pub log_end: Offset,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The newest epoch that wrote here.
    pub latest_epoch: Option<LeaderEpoch>,
}

impl Partition {
    /// A partition over an open log. `rolled` is told when it has closed segments that are not on the disk, `faults` why it cannot be written.
    pub(super) fn new(log: Log, replica: Replica, proposals: Arc<IsrProposals>, rolled: Arc<Notify>, faults: Arc<Faults>) -> Partition {
        let rules = log.config().rules(true);
        let (tp, topic_id) = (log.tp().clone(), log.topic_id());
        let (fetches, copies, effects) = (Watches::default(), Watches::default(), Vec::new());
        let state = State {
            may_be_outdated: true,
            log: Some(log),
            replica,
            fetches,
            copies,
            producers: BTreeMap::new(),
            tickets: 0,
            effects,
            due: Due::default(),
            proposals,
        };
        Partition {
            tp,
            topic_id,
            state: Mutex::new(state),
            rules: RwLock::new(Arc::new(rules)),
            rolled,
            flushing: tokio::sync::Mutex::default(),
            faults,
        }
    }

    /// Which one it is.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// Which life of its topic it belongs to.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// What a batch must be like.
    pub fn rules(&self) -> Arc<ValidateRules> {
        Arc::clone(&self.rules.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// A panic while the lock was held is a broken invariant of ours; the process aborts on it where that matters, and a lock that
    /// survived one is as good as any other.
    ///
    /// Whoever takes the lock finds everything written that has an offset.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock_to_append();
        // A log that fails here takes nothing more, and `publish` tells those whose batches they were.
        if let Err(error) = state.publish() {
            self.faults.failed(&self.tp, Work::Write, &error);
        }
        state
    }

    /// Tells the operator where it was the system that refused: a producer gets a code that does not say why, and of a follower nobody hears.
    fn note_failure(&self, what: Work, error: &AppendError) {
        if let AppendError::Io(error) = error {
            self.faults.failed(&self.tp, what, error);
        }
    }

    fn lock_to_append(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a checked batch.
    pub fn append(self: &Arc<Self>, batch: &ValidBatch, acks: Acks, tick: Tick, now: WallMs) -> Result<Written, WriteError> {
        self.append_under(None, batch, acks, tick, now)
    }

    /// Appends a checked batch behind which others are known to come at once: it may be written together with them. The caller has to
    /// [`Partition::publish`] before it answers.
    pub fn gather(self: &Arc<Self>, batch: &ValidBatch, acks: Acks, tick: Tick, now: WallMs) -> Result<Written, WriteError> {
        self.write(None, batch, acks, (tick, now), true)
    }

    /// Writes what was gathered, by whomever.
    pub fn publish(&self) -> Result<(), AppendError> {
        match &self.lock().log {
            Some(log) if log.is_poisoned() => Err(AppendError::Poisoned),
            Some(_) | None => Ok(()),
        }
    }

    /// Appends a checked batch, where this node leads under that epoch: for whoever knows only what was written in it.
    pub fn append_under(
        self: &Arc<Self>,
        epoch: Option<LeaderEpoch>,
        batch: &ValidBatch,
        acks: Acks,
        tick: Tick,
        now: WallMs,
    ) -> Result<Written, WriteError> {
        self.write(epoch, batch, acks, (tick, now), false)
    }

    fn write(
        self: &Arc<Self>,
        epoch: Option<LeaderEpoch>,
        batch: &ValidBatch,
        acks: Acks,
        (tick, now): (Tick, WallMs),
        more: bool,
    ) -> Result<Written, WriteError> {
        let mut guard = self.lock_to_append();
        let state = &mut *guard;
        state.replica.lead(epoch)?;
        let epoch = state.replica.admit(acks)?;
        let log = state.log.as_mut().ok_or(WriteError::Gone)?;
        let segments_count = log.segments_count();
        // The last one is written with those that were gathered before it.
        let together = more || log.has_gathered();
        let appended = if together { log.gather_as_leader(batch, epoch, now) } else { log.append_as_leader(batch, epoch, now) };
        let appended = appended.inspect_err(|error| self.note_failure(Work::Write, error))?;
        let needs_flush = log.flush_due(now);
        // A batch that is sent again stands in the log, and no sync can vouch for it any more.
        if needs_flush && log.is_poisoned() {
            return Err(AppendError::Poisoned.into());
        }
        if !appended.duplicate {
            let end = log.end();
            state.due.copies = true;
            state.step(tick, Event::Appended { end });
        }
        if !more {
            state.publish().map_err(AppendError::from).inspect_err(|error| self.note_failure(Work::Write, error))?;
        }
        let log = state.log.as_mut().ok_or(WriteError::Gone)?;
        let log_start = log.start();
        let chores = Chores::after_append(log, segments_count, now);
        let committed = state.replica.is_committed(appended.last.next());
        drop(guard);
        self.begin(chores);
        Ok(Written { appended, log_start, epoch, committed, needs_flush })
    }

    /// Whether this node leads, and its log does not have what a producer has sent before that batch.
    pub fn misses_before(&self, batch: &BatchHeader) -> bool {
        let state = self.lock();
        state.replica.lead(None).is_ok() && state.log.as_ref().is_some_and(|log| !log.has_all_before(batch))
    }

    /// What a producer has to show before it writes here in a transaction: see [`Log::begin_verification`].
    pub fn begin_verification(&self, by: ProducerStamp, begins_at_zero: bool, now: WallMs) -> Result<TxnProof, WriteError> {
        let mut state = self.lock();
        state.replica.lead(None)?;
        let log = state.log.as_mut().ok_or(WriteError::Gone)?;
        Ok(log.begin_verification(by, begins_at_zero, now)?)
    }

    /// The transaction's coordinator said no.
    pub fn end_verification(&self, by: ProducerStamp, guard: VerificationGuard) {
        if let Some(log) = &mut self.lock().log {
            log.end_verification(by, guard);
        }
    }

    /// What became of the ISR that this leader proposed.
    pub fn isr_answered(&self, tick: Tick, leader_epoch: LeaderEpoch, partition_epoch: i32, answer: IsrAnswer) {
        let mut state = self.lock();
        state.step(tick, Event::IsrAnswered { leader_epoch, partition_epoch, answer });
        // Who caught up meanwhile is proposed when its next fetch reads this partition.
        state.copies.mark();
    }

    /// The process of another node is dead.
    pub fn died(&self, tick: Tick, id: BrokerId) {
        self.lock().step(tick, Event::Died(id));
    }

    /// Whether this node is cut off from the rest of the cluster.
    pub fn cut_off(&self, tick: Tick, cut_off: bool) {
        let mut state = self.lock();
        state.step(tick, Event::CutOff(cut_off));
        // Readers ask elsewhere as well.
        state.wake();
    }

    /// Lets time pass, where that is due. Returns when it is due next.
    pub fn ring(&self, tick: Tick) -> Option<Tick> {
        let mut state = self.lock();
        if state.replica.next_deadline().is_some_and(|at| at <= tick) {
            state.step(tick, Event::Timer);
        }
        state.replica.next_deadline()
    }

    /// Waits until everything below `upto` is committed under the leadership in which it was seen in the log, no longer than until `deadline`.
    /// The wait begins with this call: what comes of it is kept for whenever it is looked at.
    pub fn committed(&self, upto: Offset, epoch: LeaderEpoch, tick: Tick, deadline: Tick) -> impl Future<Output = Outcome> {
        let (sender, mut receiver) = oneshot::channel();
        let mut state = self.lock();
        state.tickets += 1;
        let ticket = Ticket(state.tickets);
        state.producers.insert(ticket, sender);
        state.step(tick, Event::Await { ticket, upto, epoch, deadline });
        if state.log.is_none() {
            // It has left this node, and nothing more will be committed here, nor heard of its leader.
            state.producers.remove(&ticket);
        }
        let until = tokio::time::Instant::now() + std::time::Duration::from_millis(deadline.ms_since(tick));
        async move {
            if let Ok(outcome) = tokio::time::timeout_at(until, &mut receiver).await {
                return outcome.unwrap_or(Outcome::LeaderChanged);
            }
            self.lock().step(deadline, Event::Timer);
            receiver.await.unwrap_or(Outcome::LeaderChanged)
        }
    }

    /// Where a reader finds what it asks for.
    pub fn read(&self, ask: &ReadAsk) -> Result<ReadGot, PartitionReadError> {
        let mut state = self.lock();
        let got = Partition::read_under(&mut state, ask);
        state.has_read(Offset::new(ask.from).unwrap_or(Offset::ZERO));
        got
    }

    fn read_under(state: &mut State, ask: &ReadAsk) -> Result<ReadGot, PartitionReadError> {
        match ask.by {
            Reader::Consumer => state.replica.serve(None, ask.any_replica, ask.epoch)?,
            Reader::Claims(id) => state.replica.serve(Some(id), ask.any_replica, ask.epoch)?,
            Reader::Replica(by) => state.replica.follower(by.id, by.broker_epoch).and_then(|()| state.replica.lead(ask.epoch))?,
        };
        let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
        let (start, end) = (log.start(), log.end());
        let from = Offset::new(ask.from).ok_or(ReadError::OutOfRange { from: Offset::ZERO, start, end })?;
        if let Some(asked) = ask.last_epoch {
            let known = state.end_of_epoch(log, asked).ok_or(PartitionReadError::EpochUnknown { epoch: asked })?;
            if known.0 < asked || known.1 < from {
                return Ok(state.got(log, Some(known)));
            }
        }
        if let Reader::Replica(Copying { id: by, broker_epoch, log_start, look: Look::First { at } }) = ask.by
            && start <= from
        {
            // Before the read, so that the answer has the mark which this very fetch may have moved.
            state.step(at, Event::Fetched { by, broker_epoch, start: log_start, end: from });
        }
        let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
        let mut got = state.got(log, None);
        let upper = match (ask.by, ask.isolation) {
            (Reader::Replica(_), _) => end,
            (Reader::Consumer | Reader::Claims(_), Isolation::Uncommitted) => got.high_watermark,
            (Reader::Consumer | Reader::Claims(_), Isolation::Committed) => got.last_stable,
        };
        let ReadAsk { bytes_max, first_batch_always, source, .. } = *ask;
        let is_for_consumer = !matches!(ask.by, Reader::Replica(_));
        let batches = log.read_within(ReadBounds { from, upper, bytes_max, first_batch_always, is_for_consumer, source })?;
        (got.slice, got.has_more) = (batches.slice, batches.has_more);
        if ask.isolation == Isolation::Committed {
            got.aborted = Some(match &got.slice {
                Some(slice) => log.aborted_in(slice, batches.from, upper)?,
                None => Vec::new(),
            });
        }
        Ok(got)
    }

    /// Tells `watch` whenever that reader may get another answer than before, for as long as somebody holds it.
    pub(super) fn watch(&self, by: Reader, watch: &Arc<Watch>) {
        let mut state = self.lock();
        match by {
            Reader::Consumer | Reader::Claims(_) => state.fetches.add(watch),
            Reader::Replica(_) => state.copies.add(watch),
        }
    }

    /// Who leads, and since which epoch.
    pub fn leader(&self) -> Option<(BrokerId, LeaderEpoch)> {
        let state = self.lock();
        let assignment = state.replica.assignment();
        Some((assignment.leader?, assignment.leader_epoch))
    }

    /// Whether the end of what is committed may be told, by a leader: see [`Replica::mark_is_settled`].
    pub fn mark_is_settled(&self) -> Result<(), Refusal> {
        self.lock().replica.mark_is_settled()
    }

    /// The marks, for a caller that knows this leader epoch, where it says one.
    pub fn marks(&self, epoch: Option<LeaderEpoch>) -> Result<Marks, PartitionReadError> {
        let state = self.lock();
        state.replica.lead(epoch)?;
        let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
        Ok(state.marks(log))
    }

    /// The marks as this replica knows them, whoever leads.
    pub fn marks_of_any(&self, epoch: Option<LeaderEpoch>) -> Result<Marks, PartitionReadError> {
        let state = self.lock();
        state.replica.known(epoch)?;
        let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
        Ok(state.marks(log))
    }

    /// How far records are committed, as far as this node knows.
    pub fn high_watermark(&self) -> Offset {
        self.lock().replica.high_watermark()
    }

    /// See [`Replica::is_below_min`].
    pub fn is_below_min(&self) -> bool {
        self.lock().replica.is_below_min()
    }

    /// See [`Replica::has`].
    pub fn has(&self, follower: BrokerId, at: Offset) -> bool {
        self.lock().replica.has(follower, at)
    }

    /// Asks the log something, whoever leads.
    pub fn with_log<R>(&self, ask: impl FnOnce(&Log) -> R) -> Option<R> {
        self.lock().log.as_ref().map(ask)
    }

    /// The same for what may lie on the disk. Blocks while that is loaded, without the lock.
    pub fn look_up<R>(&self, ask: impl Fn(&Log, ReadFrom) -> Result<R, ReadError>) -> Result<R, PartitionReadError> {
        let mut loads_count = 0;
        loop {
            match self.with_log(|log| ask(log, ReadFrom::after_loads(loads_count))).ok_or(PartitionReadError::Gone)? {
                // What cannot be loaded is found out by the last try.
                Err(ReadError::OnDisk(missing)) => drop(missing.load()),
                found => {
                    self.lock().has_read(Offset::ZERO);
                    return Ok(found?);
                }
            }
            loads_count += 1;
        }
    }

    /// The largest epoch not above `epoch` and its end, as the leader knows it (KIP-101).
    pub fn end_of_epoch(
        &self,
        known: Option<LeaderEpoch>,
        epoch: LeaderEpoch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, PartitionReadError> {
        let state = self.lock();
        state.replica.lead(known)?;
        let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
        Ok(state.end_of_epoch(log, epoch))
    }

    /// Raises the log's start; `None` is up to the high watermark. Returns where it begins now.
    pub fn delete_records(&self, before: Option<Offset>) -> Result<Offset, DeleteRecordsError> {
        let mut guard = self.lock();
        let state = &mut *guard;
        state.replica.lead(None)?;
        let high_watermark = state.replica.high_watermark();
        let log = state.log.as_mut().ok_or(DeleteRecordsError::Gone)?;
        let before = before.unwrap_or(high_watermark);
        if high_watermark < before || before < log.start() {
            return Err(DeleteRecordsError::OutOfRange { before, start: log.start(), high_watermark });
        }
        log.advance_start(before);
        let start = log.start();
        // Replicas that wait for records hear of it now.
        state.wake();
        Ok(start)
    }

    /// Where the log begins on every replica that is there; `None` while that is not known.
    pub fn low_watermark(&self) -> Result<Option<Offset>, DeleteRecordsError> {
        let state = self.lock();
        state.replica.lead(None)?;
        let log = state.log.as_ref().ok_or(DeleteRecordsError::Gone)?;
        Ok(state.replica.low_watermark(log.start()))
    }

    /// A copy of committed batches from `from` on, one at least where there is one; `None` at the high watermark.
    pub fn read_copy(&self, from: Offset, bytes_max: usize) -> Result<Option<Bytes>, PartitionReadError> {
        let slice = {
            let mut state = self.lock();
            let log = state.log.as_ref().ok_or(PartitionReadError::Gone)?;
            let slice = log.read(from.max(log.start()), bytes_max, state.replica.high_watermark(), true)?;
            state.has_read(from);
            slice
        };
        let bytes = slice.map(|slice| slice.to_vec()).transpose().map_err(ReadError::from)?;
        Ok(bytes.map(Bytes::from))
    }

    /// The controller decided anew.
    pub fn assigned(&self, tick: Tick, assignment: Assignment) {
        self.lock().assigned(tick, assignment);
    }

    /// The topic's settings changed.
    pub fn configure(&self, tick: Tick, config: &Arc<LogConfig>) {
        let mut state = self.lock();
        if state.log.as_ref().is_none_or(|log| log.config() == config) {
            return;
        }
        *self.rules.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config.rules(true));
        let rules = ReplicaRules {
            min_in_sync: config.topic.min_insync_replicas,
            elects_uncleanly: config.topic.elects_uncleanly,
            ..state.replica.rules()
        };
        if let Some(log) = &mut state.log {
            log.set_config(Arc::clone(config));
        }
        state.step(tick, Event::Rules(rules));
    }

    /// Takes the log out, to be closed or deleted; whoever waits is told.
    pub fn take_log(&self) -> Option<Log> {
        let mut state = self.lock();
        state.producers.clear();
        state.wake();
        state.log.take()
    }
}

/// Why records were not deleted.
#[derive(Debug, thiserror::Error)]
pub enum DeleteRecordsError {
    /// This node may not.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Only what is committed and still there can be deleted.
    #[error("offset {before} lies outside of {start} to {high_watermark}")]
    OutOfRange {
        /// As asked.
        before: Offset,
        /// The log's start.
        start: Offset,
        /// How far records are committed.
        high_watermark: Offset,
    },
    /// The file system said no.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The partition is being closed or deleted.
    #[error("the partition is gone")]
    Gone,
}

impl State {
    fn assigned(&mut self, tick: Tick, assignment: Assignment) {
        self.may_be_outdated &= assignment.leader.is_none();
        if *self.replica.assignment() != assignment {
            self.step(tick, Event::Assigned(assignment));
            self.wake();
        }
    }

    /// Lets the core take an event, and does what it asks for.
    fn step(&mut self, tick: Tick, event: Event) {
        let mut effects = std::mem::take(&mut self.effects);
        self.replica.step(tick, event, &mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::HighWatermarkMoved(to) => {
                    if let Some(log) = &mut self.log {
                        log.settle_txns(to);
                    }
                    self.copies.mark();
                    match self.has_gathered() {
                        true => self.due.fetches = true,
                        false => self.fetches.wake(),
                    }
                }
                Effect::Complete { ticket, outcome } => {
                    // Who stopped waiting has nothing to be told.
                    let _ = self.producers.remove(&ticket).map(|sender| sender.send(outcome));
                }
                Effect::ProposeIsr { leader_epoch, partition_epoch, isr } => {
                    if let Some(log) = &self.log {
                        let (topic, index) = (log.topic_id(), log.tp().partition);
                        self.proposals.push(IsrProposal { topic, index, leader_epoch, partition_epoch, isr });
                    }
                }
                Effect::RaiseStart(to) => {
                    if let Some(log) = &mut self.log {
                        log.advance_start(to);
                    }
                }
                Effect::LowWatermarkMoved => self.fetches.wake(),
            }
        }
        self.effects = effects;
    }

    fn has_read(&mut self, from: Offset) {
        if let Some(log) = &mut self.log {
            log.give_back_if_short(from);
        }
    }

    fn has_gathered(&self) -> bool {
        self.log.as_ref().is_some_and(Log::has_gathered)
    }

    /// Writes what was gathered, and wakes those who wait for it.
    fn publish(&mut self) -> std::io::Result<()> {
        if let Some(log) = &mut self.log {
            log.publish()?;
        }
        let Due { fetches, copies } = std::mem::take(&mut self.due);
        if fetches {
            self.fetches.wake();
        }
        if copies {
            self.copies.wake();
        }
        Ok(())
    }

    fn wake(&mut self) {
        self.fetches.wake();
        self.copies.wake();
    }

    /// An answer without records.
    fn got(&self, log: &Log, diverging: Option<(LeaderEpoch, Offset)>) -> ReadGot {
        let Marks { high_watermark, last_stable, log_start, .. } = self.marks(log);
        ReadGot { high_watermark, last_stable, log_start, slice: None, has_more: false, aborted: None, diverging }
    }

    fn marks(&self, log: &Log) -> Marks {
        let high_watermark = self.replica.high_watermark();
        Marks {
            log_start: log.start(),
            high_watermark,
            last_stable: log.first_unstable(high_watermark).map_or(high_watermark, |first| first.min(high_watermark)),
            log_end: log.end(),
            leader_epoch: self.replica.assignment().leader_epoch,
            latest_epoch: log.latest_epoch(),
        }
    }

    fn end_of_epoch(&self, log: &Log, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.replica.end_of_epoch(epoch, log.latest_epoch(), log.end_of_epoch(epoch))
    }
}
