//! Records from one cluster, or topic, to another as they are: keys, values, headers and timestamps.
//!
//! `Consumer (one cluster) → TopicWriter (another) → Ledger (what was stored where)`. The first record that cannot be stored ends it:
//! what came before is stored, and nothing after it was skipped.

mod group;
pub mod note;
mod stall;
pub mod trail;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use klog::client::{
    Acks, ClientError, Cluster, CommittedOffset, Consumer, ConsumerRecord, Deliveries, ErrorCode, Event, Fetched, GroupMetadata, Header,
    NO_TIME, NewRecord, Position, Producer, PushError, TopicWriter, Topics,
};
use klog::types::{Offset, TopicId, TopicName, TopicPartition};

use super::place;
use super::retention::Retention;
use crate::exit::Failure;
use crate::output::Talk;
use crate::session::{LEADERLESS_MAX, Own, Session};
use crate::signals::Stop;
pub use group::refuse_group_of_others;
use note::CopyNote;
use stall::Stall;
use trail::Trail;

/// How long one wait for records lasts.
const POLL: Duration = Duration::from_millis(200);
/// How long a transaction is open: readers of the target wait for its end.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// So many bytes are handed over before it is first waited until they are stored, and never fewer. The buffer would take in a moment what
/// a slow target needs minutes for: longer than a transaction may last, and with no position noted meanwhile.
const BURST_BYTES_MIN: u64 = 1 << 20;
/// Where they are stored within that time, twice as many come next; otherwise half as many.
const BURST_STORED_WITHIN: Duration = Duration::from_secs(2);
/// Each record comes once and in order, none that was aborted, and all that are left where some were deleted before they were read.
pub const PROPERTIES: Own<'static> = Own {
    defaults: &[],
    needs: &[
        ("acks", "all"),
        ("enable.idempotence", "true"),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
        ("fetch.min.bytes", "1"),
    ],
};
/// The code of a failure for a target that was deleted.
pub const TARGET_LOST: &str = "topic_remade";
/// The code of a failure for a target that has lost some of its records.
pub const TARGET_CUT: &str = "target_cut";

/// Where a topic's records go.
#[derive(Clone, Debug)]
pub struct Route {
    pub to: TopicName,
    /// Each record goes to the partition of the same number; otherwise its key says where.
    pub keeps_partitions: bool,
}

/// Why it stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pumped {
    /// Everything up to the ends was handed over.
    Done,
    /// The time was over, or a source was made again: its target may need other settings first.
    Time,
    /// A signal.
    Stopped,
}

/// What the producer's background task tells.
#[derive(Debug, Default)]
struct Ledger {
    /// Of each target that has one source.
    sources: BTreeMap<TopicPartition, TopicPartition>,
    trails: BTreeMap<TopicPartition, Trail>,
    stored: u64,
    /// The first of each target that has one.
    failures: BTreeMap<TopicName, Failure>,
    /// The first record that was not stored: where it was to go, and its offset in the source.
    unstored: Option<(TopicPartition, u64)>,
    /// Sources whose target has lost records that it had stored.
    cut: BTreeSet<TopicPartition>,
}

/// See the file's head.
pub struct Relay<'a> {
    from: &'a Session,
    to: &'a Session,
    consumer: Consumer,
    producer: Producer,
    writers: BTreeMap<TopicName, (TopicWriter, Route)>,
    /// The target of each source, and which topic of that name it was when the source was taken in, where brokers say it.
    targets: BTreeMap<TopicName, (TopicName, Option<TopicId>)>,
    /// Sources of whose target a broker has said that there is none.
    without_target: BTreeSet<TopicName>,
    ledger: Arc<Mutex<Ledger>>,
    /// What is read, and where that ends, where it does.
    ends: BTreeMap<TopicPartition, Option<Offset>>,
    /// Those that did not come to their end.
    open: BTreeSet<TopicPartition>,
    /// Something is read without an end: where nothing is open, more may still come.
    follows: bool,
    /// Topics that were deleted while they were followed.
    gone: BTreeSet<TopicName>,
    /// Those that were made again meanwhile.
    pub remade: BTreeSet<TopicName>,
    /// Bytes of keys and values that were handed over.
    pub bytes: u64,
    /// Bytes, of headers too, that were handed over since the target was last waited for.
    burst_bytes: u64,
    /// At how many it is waited for again.
    burst_bytes_max: u64,
    /// With transactions: the group in which each of them keeps how far it came.
    positions: Option<GroupMetadata>,
    committed_at: Instant,
    stall: Stall<'a>,
    retention: Retention,
    talk: Talk,
}

impl<'a> Relay<'a> {
    /// Makes both sides ready. With `txn`, a transactional id, records go over in transactions that also hold the positions, as those of the
    /// group of that name, so that each record comes once however often a run ends early; both sides are one cluster then.
    pub fn new(from: &'a Session, to: &'a Session, txn: Option<&str>, talk: Talk) -> anyhow::Result<Relay<'a>> {
        let ledger = Arc::new(Mutex::new(Ledger::default()));
        let shared = Arc::clone(&ledger);
        let take = move |deliveries: &Deliveries| lock(&shared).take(deliveries);
        let producer = match txn {
            Some(id) => to.wait(Producer::transactional(&to.client, id, take))?,
            None => to.enter(|| Producer::gapless(&to.client, take)),
        };
        let consumer = from.enter(|| Consumer::new(&from.client));
        if txn.is_some() {
            to.wait(producer.begin())?;
        }
        Ok(Relay {
            from,
            to,
            consumer,
            stall: Stall::new(to, producer.setback(), talk),
            producer,
            writers: BTreeMap::new(),
            targets: BTreeMap::new(),
            without_target: BTreeSet::new(),
            ledger,
            ends: BTreeMap::new(),
            open: BTreeSet::new(),
            follows: false,
            gone: BTreeSet::new(),
            remade: BTreeSet::new(),
            bytes: 0,
            burst_bytes: 0,
            burst_bytes_max: BURST_BYTES_MIN,
            positions: txn.map(GroupMetadata::of_group),
            committed_at: Instant::now(),
            retention: Retention::default(),
            talk,
        })
    }

    /// Its counts begin with those of one whose place it takes.
    pub fn counting_on(mut self, earlier: &Relay<'_>) -> Relay<'a> {
        self.bytes += earlier.bytes;
        lock(&self.ledger).stored += earlier.stored();
        self
    }

    /// Takes topics in.
    pub fn lead(&mut self, routes: &BTreeMap<TopicName, Route>) -> anyhow::Result<()> {
        for (topic, route) in routes {
            let mut writer = self.to.wait(self.producer.topic(&route.to))?;
            // One that has grown is read already, and its positions are true of the target that it had.
            if self.ends.keys().all(|tp| tp.topic != *topic) {
                self.targets.insert(topic.clone(), (route.to.clone(), self.to.client.cluster().topic_id(&route.to)));
            }
            writer.pin(self.target(topic));
            self.writers.insert(topic.clone(), (writer, route.clone()));
        }
        self.retention.learn(self.to, routes.iter().map(|(source, route)| (source, &route.to)));
        Ok(())
    }

    /// Says what to read, beside what is read already: from where, and up to where. `noted`: where earlier records of these partitions
    /// went. Both are true of the topics that have their names in `as_of`.
    pub fn read(
        &mut self,
        positions: &[(TopicPartition, Position, Option<Offset>)],
        noted: &BTreeMap<TopicPartition, (Offset, Trail)>,
        as_of: &Cluster,
    ) -> Result<(), ClientError> {
        let assigned: Vec<(TopicPartition, Position)> = positions.iter().map(|(tp, position, _)| (tp.clone(), *position)).collect();
        self.from.wait(self.consumer.assign_more(&assigned, as_of))?;
        for (tp, _, end) in positions {
            self.open.insert(tp.clone());
            self.ends.insert(tp.clone(), *end);
            self.follows |= end.is_none();
            match noted.get(tp) {
                Some((_, trail)) => lock(&self.ledger).trails.insert(tp.clone(), trail.clone()),
                None => lock(&self.ledger).trails.remove(tp),
            };
            if let Some((_, route)) = self.writers.get(&tp.topic).filter(|(_, route)| route.keeps_partitions) {
                let target = TopicPartition { topic: route.to.clone(), partition: tp.partition };
                lock(&self.ledger).sources.insert(target, tp.clone());
            }
        }
        // Whoever follows waits for as long as it takes.
        self.consumer.give_up_after((!self.follows).then_some(LEADERLESS_MAX));
        Ok(())
    }

    /// Reads and writes until there is a reason to stop.
    pub fn pump(&mut self, stop: &mut Stop, until: Option<Instant>, mut seen: impl FnMut(u64)) -> anyhow::Result<Pumped> {
        let mut idle = false;
        self.stall.stop = self.positions.as_ref().map(|_| stop.clone());
        loop {
            if self.open.is_empty() && !self.follows {
                return Ok(Pumped::Done);
            }
            if until.is_some_and(|until| until <= Instant::now()) {
                return Ok(Pumped::Time);
            }
            self.check()?;
            if self.positions.is_some() && COMMIT_EVERY <= self.committed_at.elapsed() {
                self.turn()?;
            }
            seen(self.stored());
            let wait = if idle { POLL } else { Duration::ZERO };
            let Relay { from, consumer, .. } = self;
            let event = from.wait(async {
                tokio::select! {
                    event = consumer.poll(wait) => Some(event),
                    () = stop.wait() => None,
                }
            });
            let Some(event) = event else { return Ok(Pumped::Stopped) };
            match event? {
                None => {
                    // No more comes soon: what waits for company goes now.
                    self.producer.nudge();
                    if std::mem::replace(&mut idle, true) {
                        let ends = self.open.iter().filter_map(|tp| Some((tp, self.end(tp)?)));
                        let cut = self.from.wait(place::cut_ends(self.talk, &self.consumer, ends));
                        self.ends.extend(cut.into_iter().map(|(tp, end)| (tp, Some(end))));
                    }
                    let ending = self.ends.iter().filter(|(_, end)| end.is_some());
                    let places: Vec<_> = ending.filter_map(|(tp, _)| Some((tp.clone(), self.consumer.position(tp)?))).collect();
                    places.into_iter().for_each(|(tp, at)| self.reached(&tp, at));
                }
                Some(Event::Records(fetched)) => {
                    idle = false;
                    self.write(&fetched)?;
                    self.reached(fetched.tp(), fetched.next_offset());
                    self.keep_pace()?;
                }
                Some(Event::Failed { tp, error: ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. } })
                    if self.end(&tp).is_none() =>
                {
                    // One that was left already may still be told.
                    if self.ends.contains_key(&tp) {
                        self.gone.insert(tp.topic);
                    }
                }
                Some(Event::Failed { error, .. }) => return Err(error.into()),
                Some(Event::Remade(tps)) => {
                    // Where its earlier records went, the last of which may be under way, says nothing of these.
                    self.flush()?;
                    lock(&self.ledger).trails.retain(|tp, _| !tps.contains(tp));
                    // One that was left meanwhile will be taken in from its start.
                    for tp in &tps - &self.partitions() {
                        self.write_no_more(&tp.topic);
                    }
                    if let Some(tp) = tps.iter().find(|tp| self.end(tp).is_some()) {
                        return Err(ClientError::Remade { tp: tp.clone() }.into());
                    }
                    for topic in BTreeSet::from_iter(tps.into_iter().map(|tp| tp.topic)) {
                        self.talk.note(format!("topic '{topic}' was deleted and recreated in the source; its unread records are lost"));
                        self.remade.insert(topic);
                    }
                    return Ok(Pumped::Time);
                }
                // Only groups have them.
                Some(Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_)) => {}
            }
        }
    }

    /// Runs no further ahead of the target than by twice what it has last taken in time.
    fn keep_pace(&mut self) -> anyhow::Result<()> {
        if self.burst_bytes_max <= self.burst_bytes {
            let (began, last) = (Instant::now(), self.burst_bytes_max);
            self.flush()?;
            let next = if began.elapsed() < BURST_STORED_WITHIN { last.saturating_mul(2) } else { last / 2 };
            (self.burst_bytes, self.burst_bytes_max) = (0, next.max(BURST_BYTES_MIN));
        }
        Ok(())
    }

    /// A partition was read up to there: no further, if that is its end.
    fn reached(&mut self, tp: &TopicPartition, at: Offset) {
        if self.end(tp).is_some_and(|end| end <= at) && self.open.remove(tp) {
            self.consumer.pause(tp);
        }
    }

    fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.ends.get(tp).copied().flatten()
    }

    fn write(&mut self, fetched: &Fetched) -> anyhow::Result<()> {
        let tp = fetched.tp();
        let end = self.end(tp);
        if let Some(rewound) = fetched.rewound().filter(|_| self.writers.contains_key(&tp.topic)) {
            if self.positions.is_some() {
                return Err(source_cut(tp, rewound.end).into());
            }
            // The last records from before the cut may be under way.
            self.flush()?;
            lock(&self.ledger).trails.entry(tp.clone()).and_modify(|trail| trail.rewind(rewound.start));
        }
        let Some((writer, route)) = self.writers.get_mut(&tp.topic) else { return Ok(()) };
        place::tell_jump(self.talk, fetched, end);
        let (mut bytes, mut oldest) = (0, None);
        let flow = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(Ok(()));
            }
            bytes += (record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)) as u64;
            oldest = oldest.into_iter().chain(record.timestamp).min();
            self.burst_bytes += record.headers.map(|header| (header.key.len() + header.value.map_or(0, <[u8]>::len)) as u64).sum::<u64>();
            match push(writer, (&self.producer, &self.stall), route, tp, record) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => ControlFlow::Break(Err(error)),
            }
        })?;
        self.bytes += bytes;
        self.burst_bytes += bytes;
        if let Some(text) = oldest.and_then(|oldest| self.retention.check(Some((self.from, &tp.topic)), (self.to, &route.to), oldest)) {
            self.talk.warn(format!("target topic {text}"));
        }
        if let ControlFlow::Break(Err(failure)) = flow {
            lock(&self.ledger).failures.entry(route.to.clone()).or_insert(failure);
        }
        self.check().map_err(Into::into)
    }

    /// What is read.
    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.ends.keys().cloned().collect()
    }

    /// Topics that were deleted while they were followed, each told once.
    pub fn take_gone(&mut self) -> BTreeSet<TopicName> {
        std::mem::take(&mut self.gone)
    }

    /// Asks whether the targets are still there: nothing else would tell it of one that gets no records. Where no broker says it `within`
    /// that time, what is known stays.
    pub fn look_at_targets(&mut self, within: Duration) {
        let names: Vec<TopicName> = self.targets.values().map(|(name, _)| name.clone()).collect();
        let asked = async { tokio::time::timeout(within, self.to.client.metadata(Topics::Named(&names))).await };
        let Ok(Ok(now)) = self.to.wait(asked) else { return };
        // One that we may not see for a while is missing, too, and has all that it had.
        let is_deleted = |name: &TopicName| now.failed.get(name.as_str()) == Some(&ErrorCode::UnknownTopicOrPartition);
        let deleted = self.targets.iter().filter(|(_, (name, id))| id.is_some() && is_deleted(name));
        self.without_target.extend(deleted.map(|(source, _)| source.clone()));
    }

    /// Topics that are read, and whose target is known to be deleted: one that is made again lacks what the one before has got.
    pub fn with_lost_target(&self) -> BTreeSet<TopicName> {
        let read: BTreeSet<&TopicName> = self.ends.keys().map(|tp| &tp.topic).collect();
        // A broker may not have heard yet of one that was just made. Who follows loses nothing by believing it.
        let is_lost = |source: &&TopicName| self.has_remade_target(source) || self.follows && self.without_target.contains(*source);
        read.into_iter().filter(is_lost).cloned().collect()
    }

    fn has_remade_target(&self, source: &TopicName) -> bool {
        self.targets.get(source).is_some_and(|(name, id)| self.to.client.cluster().is_remade(name, *id))
    }

    fn target(&self, source: &TopicName) -> Option<TopicId> {
        self.targets.get(source).and_then(|(_, id)| *id)
    }

    /// Reads these topics no more. Until [`Relay::forget_left`] what was read ahead of them is still stored, but in no target that
    /// lacks what came before.
    pub fn leave(&mut self, topics: &BTreeSet<TopicName>) {
        for topic in self.with_lost_target().intersection(topics) {
            self.write_no_more(topic);
        }
        let is_left = |tp: &TopicPartition| topics.contains(&tp.topic);
        self.ends.keys().filter(|tp| is_left(tp)).for_each(|tp| self.consumer.pause(tp));
        self.open.retain(|tp| !is_left(tp));
        self.ends.retain(|tp, _| !is_left(tp));
    }

    /// Drops all that is known of the topics that were left: from here on they can be taken in as new ones. Everything has to be settled.
    pub fn forget_left(&mut self) {
        let left = &self.consumer.assignment() - &self.partitions();
        self.consumer.unassign(&left);
        let mut ledger = lock(&self.ledger);
        for tp in &left {
            self.writers.remove(&tp.topic);
            if let Some((target, _)) = self.targets.remove(&tp.topic) {
                ledger.failures.remove(&target);
            }
            self.without_target.remove(&tp.topic);
            self.retention.forget(&tp.topic);
        }
        ledger.cut.retain(|source| !left.contains(source));
        ledger.sources.retain(|_, source| !left.contains(source));
        ledger.trails.retain(|source, _| !left.contains(source));
    }

    /// What was read ahead of this topic is not stored, until it is taken in again: it will be read again then.
    fn write_no_more(&mut self, topic: &TopicName) {
        self.writers.remove(topic);
    }

    /// The same for the topics that `source` shows, as far as it is those that were read and not earlier ones of their names.
    pub fn write_no_more_of(&mut self, source: &Cluster) {
        for tp in self.consumer.assignment() {
            if source.topic_id(&tp.topic).is_some_and(|id| self.consumer.topic_id(&tp) == Some(id)) {
                self.write_no_more(&tp.topic);
            }
        }
    }

    /// The first record that was not stored: where it was to go, and its offset in the source.
    pub fn unstored(&self) -> Option<(TopicPartition, u64)> {
        lock(&self.ledger).unstored.clone()
    }

    /// How many records were stored.
    pub fn stored(&self) -> u64 {
        lock(&self.ledger).stored
    }

    /// Fails where a record was not stored. Who follows goes on where the target is gone: all of its records will come again.
    fn check(&mut self) -> Result<(), Failure> {
        if lock(&self.ledger).failures.keys().any(|target| !self.is_lost(target)) {
            self.look_at_targets(LEADERLESS_MAX);
        }
        let mut ledger = lock(&self.ledger);
        match ledger.failures.extract_if(.., |target, _| !(self.follows && self.is_lost(target))).next() {
            Some((target, _)) if self.is_lost(&target) => Err(target_lost(&target)),
            Some((_, failure)) => Err(failure),
            None => Ok(()),
        }
    }

    fn is_lost(&self, target: &TopicName) -> bool {
        let mut sources = self.targets.iter().filter(|(_, (name, _))| name == target).map(|(source, _)| source);
        sources.any(|source| self.without_target.contains(source) || self.has_remade_target(source))
    }

    /// Waits for all that is under way.
    fn flush(&self) -> anyhow::Result<()> {
        Ok(self.stall.wait_for_all(self.producer.flush())??)
    }

    /// Waits until everything that was handed over is stored, and commits the transaction that it is part of. Gives where each partition
    /// is then, and the way there.
    pub fn settle(&mut self) -> anyhow::Result<BTreeMap<TopicPartition, (Offset, Trail)>> {
        self.flush()?;
        self.check()?;
        let ledger = lock(&self.ledger);
        let has_failed = |source| self.targets.get(source).is_some_and(|(target, _)| ledger.failures.contains_key(target));
        let settled = self.ends.iter().filter(|(tp, _)| !has_failed(&tp.topic)).filter_map(|(tp, end)| {
            let position = self.consumer.position(tp)?;
            // A fetch may reach beyond the end.
            let at = end.map_or(position, |end| position.min(end));
            Some((tp.clone(), self.settled(&ledger, tp, at)))
        });
        let settled: BTreeMap<TopicPartition, (Offset, Trail)> = settled.collect();
        drop(ledger);
        if let Some(group) = &self.positions {
            // Each position says for which target it holds, and of which source: that may be made again before it is committed.
            let committed = |tp: &TopicPartition, offset, trail: &Trail| {
                let end_min = Some(trail.end_min()).filter(|end| Offset::ZERO < *end);
                let note = |(_, route): &(_, Route)| CopyNote { to: route.to.clone(), target: trail.target, source: trail.topic, end_min };
                let metadata = self.writers.get(&tp.topic).map(|writer| note(writer).to_string()).unwrap_or_default();
                CommittedOffset { offset, epoch: trail.epoch, metadata }
            };
            let offsets: Vec<_> = settled.iter().map(|(tp, (at, trail))| (tp.clone(), committed(tp, *at, trail))).collect();
            self.to.wait(async {
                if !offsets.is_empty() {
                    self.producer.send_offsets(group, &offsets).await?;
                }
                self.producer.commit().await
            })?;
            self.committed_at = Instant::now();
        }
        Ok(settled)
    }

    /// After a failure: waits for what is under way, and gives how far partitions are stored, as [`Relay::settle`] does; not without
    /// idempotence, for then records behind a refused one may be stored. Those whose target has lost records are at their start.
    pub fn salvage(&mut self) -> BTreeMap<TopicPartition, (Offset, Trail)> {
        let is_gapless = self.to.client.config().producer.is_idempotent() && self.flush().is_ok();
        let ledger = lock(&self.ledger);
        let came_to = |tp: &TopicPartition| Some((tp.clone(), self.settled(&ledger, tp, ledger.trails.get(tp)?.source_end()?)));
        let anew = ledger.cut.iter().map(|tp| (tp.clone(), (Offset::ZERO, Trail::default())));
        self.ends.keys().filter(|_| is_gapless).filter_map(came_to).chain(anew).collect()
    }

    /// A position and the way there. That names both sides: what is committed goes by name, and that may be another topic's by then.
    fn settled(&self, ledger: &Ledger, tp: &TopicPartition, at: Offset) -> (Offset, Trail) {
        let mut trail = ledger.trails.get(tp).cloned().unwrap_or_default();
        (trail.topic, trail.target) = (self.consumer.topic_id(tp), self.target(&tp.topic));
        trail.epoch = self.consumer.epoch_before(tp, at);
        (at, trail)
    }

    /// Has the group of the positions store one, and takes it back; to be called before anything is handed over. A former coordinator that stood
    /// still tells old positions, and can store none: the one that the client knows after this has all that were committed.
    pub fn prove_coordinator(&self, tp: &TopicPartition) -> Result<(), ClientError> {
        let Some(group) = &self.positions else { return Ok(()) };
        self.to.wait(async {
            self.producer.send_offsets(group, &[(tp.clone(), CommittedOffset::at(Offset::ZERO))]).await?;
            self.producer.abort().await?;
            self.producer.begin().await
        })
    }

    /// Settles, and begins the next transaction.
    pub fn turn(&mut self) -> anyhow::Result<()> {
        self.settle()?;
        Ok(self.to.wait(self.producer.begin())?)
    }

    /// Takes back what was not settled, where there are transactions; where they cannot be ended, the brokers do it in time.
    pub fn abandon(self) {
        let _ = self.to.wait(self.producer.close());
    }
}

/// Fails where the target would be written to without acks.
pub fn refuse_without_acks(to: &Session) -> Result<(), Failure> {
    if to.client.config().producer.acks != Acks::None {
        return Ok(());
    }
    Err(Failure::usage("cannot copy with acks=0: the target would not confirm writes or report their offsets").hint("remove -X acks=0"))
}

/// What a run fails with that has lost its target.
pub fn target_lost(topic: &TopicName) -> Failure {
    Failure::failed(TARGET_LOST, format!("target topic '{topic}' was deleted during the run, along with the records copied so far"))
}

/// What a run fails with whose target ends before what it had stored.
pub fn target_cut(tp: &TopicPartition, end_min: Offset) -> Failure {
    Failure::failed(TARGET_CUT, format!("{tp} has lost records in the target: its end offset was {end_min}"))
}

/// What a run in transactions fails with that would have to read again what is copied.
pub fn source_cut(tp: &TopicPartition, copied_to: Offset) -> Failure {
    let message = format!("{tp} was copied up to offset {copied_to}, but the source no longer has all of those records");
    let hint = "if the source was truncated, copy into a new topic: new records reuse the lost offsets";
    Failure::failed("source_cut", message).hint(hint)
}

fn push(
    writer: &mut TopicWriter,
    (producer, stall): (&Producer, &Stall<'_>),
    route: &Route,
    tp: &TopicPartition,
    record: &ConsumerRecord<'_>,
) -> Result<(), Failure> {
    let headers: Vec<Header<'_>> = record.headers.collect();
    let new = NewRecord {
        key: record.key,
        value: record.value,
        headers: &headers,
        timestamp: Some(record.timestamp.unwrap_or(NO_TIME)),
        partition: route.keeps_partitions.then_some(tp.partition),
    };
    // Unpacked, the copy would take several times the room, and a record that was packed may be too large for the same limit.
    writer.pack_as(record.batch.compression);
    let tag = record.offset.get().unsigned_abs();
    let pushed = loop {
        match writer.push(&new, tag) {
            Err(PushError::Full { bytes_len }) => stall.wait_for_some(producer.room(bytes_len))?,
            pushed => break pushed,
        }
    };
    pushed.map(drop).map_err(|error| Failure::failed("not_stored", format!("{tp} offset {}: {error}", record.offset)))
}

impl Ledger {
    fn take(&mut self, deliveries: &Deliveries) {
        let failed = match deliveries.outcome() {
            Ok(_) => self.take_stored(deliveries).err(),
            Err(error) => {
                let offset = deliveries.tags().next().unwrap_or_default();
                self.unstored.get_or_insert_with(|| (deliveries.tp().clone(), offset));
                Some(failure(deliveries, offset, error))
            }
        };
        if let Some(failure) = failed {
            self.failures.entry(deliveries.tp().topic.clone()).or_insert(failure);
        }
    }

    /// Fails where they have got the offsets of earlier ones, as after an unclean election. Soon nothing else will show that those are lost.
    fn take_stored(&mut self, deliveries: &Deliveries) -> Result<(), Failure> {
        self.stored += deliveries.records_count();
        let Some(tp) = self.sources.get(deliveries.tp()) else { return Ok(()) };
        let trail = self.trails.entry(tp.clone()).or_default();
        for (tag, target) in deliveries.offsets() {
            // The tag is the source's offset.
            let source = i64::try_from(tag).ok().and_then(Offset::new).unwrap_or_default();
            // A batch that was sent again may be answered after those behind it.
            if target < trail.end_min() && trail.source_end() <= Some(source) {
                self.cut.insert(tp.clone());
                return Err(target_cut(deliveries.tp(), trail.end_min()));
            }
            trail.note(source, target);
        }
        Ok(())
    }
}

fn failure(deliveries: &Deliveries, offset: u64, error: &ClientError) -> Failure {
    let fate = if deliveries.may_be_stored() { "may not have been written" } else { "was not written" };
    crate::exit::of_client(error, format!("{}: the record at source offset {offset} {fate}: {error}", deliveries.tp()))
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().unwrap_or_else(PoisonError::into_inner)
}
