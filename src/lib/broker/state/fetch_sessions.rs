//! The fetch session cache (KIP-227). A session remembers what a client requested and what it was
//! sent, so that requests and responses carry only changes. The cache has no I/O and takes the time
//! as a parameter.
//!
//! A partition that had no data for its reader is marked idle. Requests skip it until its watch
//! sees a change or the client names it, so the cost of a fetch depends on the number of changed
//! partitions only. A metadata change makes a consumer's session read its idle partitions again,
//! because ACLs and preferred read replicas wake no watch.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::broker::storage::watch::{Waiter, Watch};
use crate::protocol::api::k01_fetch::{FetchRequest, RequestPartition, ResponsePartition};
use crate::types::limits::{FETCH_SESSION_PARTITIONS_MAX, TOPIC_NAME_LEN_MAX};
use crate::types::{Tick, TopicId};

/// How a request identifies a topic: by name, or by id from version 13. A session cannot switch
/// between the two.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicRef {
    /// An unvalidated name. It can be very long, so all partitions of the topic share it.
    Name(Arc<str>),
    /// A topic id.
    Id(TopicId),
}

/// The partitions that one Fetch request reads: those that it names, and those of its session that
/// are not idle.
#[derive(Debug)]
pub struct FetchContext {
    /// The kind of request.
    pub kind: FetchKind,
    /// The partitions, in read order.
    pub wanted: Vec<(TopicRef, RequestPartition)>,
    /// The session state, for an incremental request.
    pub round: Option<IncrementalFetch>,
}

impl FetchContext {
    /// Creates the context of a request that names all its partitions.
    pub fn full(kind: FetchKind, wanted: Vec<(TopicRef, RequestPartition)>) -> FetchContext {
        FetchContext { kind, wanted, round: None }
    }
}

/// The session state of one incremental request, from its arrival to its response.
#[derive(Debug)]
pub struct IncrementalFetch {
    id: i32,
    /// The epoch that the session expects next.
    epoch: i32,
    /// Woken by every partition of the session.
    pub waiter: Arc<Waiter>,
    /// One watch for each entry of [`FetchContext::wanted`]. Each must be registered before its
    /// partition is first read.
    pub watches: Vec<Arc<Watch>>,
    /// Whether the session has idle partitions, which the request skips.
    pub has_idle: bool,
}

/// How a Fetch request relates to a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchKind {
    /// The request and the response list all partitions, and no session is created.
    Sessionless,
    /// The request and the response list all partitions, and a session is created if the cache has
    /// space.
    Full,
    /// The request and the response list only changes.
    Incremental {
        /// The session id.
        id: i32,
    },
}

/// Why a session cannot continue. The client then sends a full request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The session was closed or evicted, or never existed.
    #[error("fetch session {id} does not exist")]
    NotFound {
        /// The session id.
        id: i32,
    },
    /// The request does not have the next epoch.
    #[error("fetch session {id} expects epoch {expected}, not {epoch}")]
    WrongEpoch {
        /// The session id.
        id: i32,
        /// The epoch in the request.
        epoch: i32,
        /// The expected epoch.
        expected: i32,
    },
    /// The request switches between topic names and topic ids.
    #[error("fetch session {id} cannot switch between topic names and topic ids")]
    TopicForm {
        /// The session id.
        id: i32,
    },
}

/// Epoch of a request without a session, or of the last one of a session.
const FINAL_EPOCH: i32 = -1;
/// Epoch of the request that starts a session.
const INITIAL_EPOCH: i32 = 0;
/// A session that is unused for this long can be evicted by any other (Kafka's
/// `MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
const IDLE_MS: u64 = 120_000;
/// A consumer's session reads its idle partitions at most this often while the metadata keeps
/// changing.
const REREAD_INTERVAL_MS: u64 = 250;

/// The fetch sessions of one node.
#[derive(Debug)]
pub struct FetchSessions {
    slots_max: usize,
    /// The limit for all sessions together.
    partitions_max: usize,
    next_id: u64,
    metadata_index: u64,
    sessions: BTreeMap<i32, Session>,
}

#[derive(Debug)]
struct Session {
    epoch: i32,
    by_id: bool,
    by_replica: bool,
    last_used: Tick,
    next_position: u64,
    /// The position of each partition in the read order.
    positions: BTreeMap<(TopicRef, i32), u64>,
    /// The partitions that requests read, by position.
    partitions: BTreeMap<u64, CachedPartition>,
    /// The idle partitions, by position. The position is also the number of the watch.
    idle: BTreeMap<u64, (CachedPartition, Arc<Watch>)>,
    /// When the idle partitions were last read, and the index of the metadata at that time.
    last_reread: (Tick, u64),
    waiter: Arc<Waiter>,
}

/// Wakes a delayed request, which would otherwise miss changes to the idle partitions.
impl Drop for Session {
    fn drop(&mut self) {
        self.waiter.wake();
    }
}

/// One partition of a session.
#[derive(Debug)]
struct CachedPartition {
    topic: TopicRef,
    params: RequestPartition,
    /// The high watermark and log start offset last sent. `None` forces the partition into the next
    /// response.
    last_sent: Option<(i64, i64)>,
}

impl CachedPartition {
    fn to_request(&self) -> (TopicRef, RequestPartition) {
        (self.topic.clone(), self.params.clone())
    }
}

impl FetchSessions {
    /// Creates an empty cache for up to `slots_max` sessions
    /// (`max.incremental.fetch.session.cache.slots`). `seed` initializes the generator of session
    /// ids.
    pub fn new(slots_max: usize, seed: u64) -> FetchSessions {
        FetchSessions {
            slots_max,
            partitions_max: FETCH_SESSION_PARTITIONS_MAX,
            next_id: seed,
            metadata_index: 0,
            sessions: BTreeMap::new(),
        }
    }

    /// Records how far this node has applied the metadata log. Call before [`FetchSessions::open`].
    pub(crate) fn set_metadata_index(&mut self, index: u64) {
        self.metadata_index = self.metadata_index.max(index);
    }

    /// Returns whether a request neither uses nor closes a session, so that it does not need the
    /// cache's lock.
    pub fn is_sessionless(request: &FetchRequest) -> bool {
        request.session_id == 0 && request.session_epoch == FINAL_EPOCH
    }

    /// Applies a request to its session and returns the partitions to read. Moves the partitions
    /// out of `request`. `by_id` is whether the request's version uses topic ids.
    pub fn open(
        &mut self,
        now: Tick,
        request: &mut FetchRequest,
        by_id: bool,
    ) -> Result<FetchContext, SessionError> {
        match request.session_epoch {
            FINAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(FetchContext::full(
                    FetchKind::Sessionless,
                    FetchSessions::wanted(request, by_id),
                ))
            }
            INITIAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(FetchContext::full(FetchKind::Full, FetchSessions::wanted(request, by_id)))
            }
            _ => self.open_incremental(now, request, by_id),
        }
    }

    /// Moves the partitions out of a request, in request order.
    pub fn wanted(request: &mut FetchRequest, by_id: bool) -> Vec<(TopicRef, RequestPartition)> {
        let mut wanted =
            Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
        for topic in std::mem::take(&mut request.topics) {
            let name = if by_id {
                TopicRef::Id(topic.topic_id)
            } else {
                TopicRef::Name(topic.topic.into())
            };
            wanted.extend(topic.partitions.into_iter().map(|partition| (name.clone(), partition)));
        }
        wanted
    }

    fn open_incremental(
        &mut self,
        now: Tick,
        request: &mut FetchRequest,
        by_id: bool,
    ) -> Result<FetchContext, SessionError> {
        let id = request.session_id;
        let session = self.sessions.get_mut(&id).ok_or(SessionError::NotFound { id })?;
        if session.epoch != request.session_epoch {
            return Err(SessionError::WrongEpoch {
                id,
                epoch: request.session_epoch,
                expected: session.epoch,
            });
        }

        if session.positions.is_empty() {
            session.by_id = by_id;
        } else if session.by_id != by_id {
            return Err(SessionError::TopicForm { id });
        }

        let added = FetchSessions::wanted(request, by_id);
        let count_before = session.positions.len();
        let is_sound = has_valid_names(&added);
        for (topic, partition) in added {
            session.upsert(topic, partition);
        }

        for topic in std::mem::take(&mut request.forgotten_topics_data) {
            let name = if by_id {
                TopicRef::Id(topic.topic_id)
            } else {
                TopicRef::Name(topic.topic.into())
            };
            for partition in topic.partitions {
                session.forget(&name, partition);
            }
        }

        if session.positions.is_empty() {
            self.sessions.remove(&id);
            return Ok(FetchContext::full(FetchKind::Sessionless, Vec::new()));
        }

        session.last_used = now;
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        let context = session.begin_request(now, id, self.metadata_index);
        let grows = session.positions.len() > count_before;
        // If the session is removed here, this request is still served, and the next one gets an
        // error.
        if !is_sound {
            self.sessions.remove(&id);
        } else if grows {
            self.evict_excess(now);
        }
        Ok(context)
    }

    /// Returns all partitions of a session, and makes its waiting or next request read the idle
    /// ones too, because a request fault may fail them.
    pub(crate) fn activate_all(&mut self, id: i32) -> Vec<(TopicRef, i32)> {
        let Some(session) = self.sessions.get(&id) else { return Vec::new() };
        for (_, watch) in session.idle.values() {
            watch.mark();
        }
        session.positions.keys().cloned().collect()
    }

    /// Returns the topic, index and fetch offset of each partition of a session.
    pub(crate) fn offsets(&self, id: i32) -> Vec<(TopicRef, i32, i64)> {
        let Some(session) = self.sessions.get(&id) else { return Vec::new() };
        let idle = session.idle.values().map(|(partition, _)| partition);
        let all = session.partitions.values().chain(idle);
        all.map(|it| (it.topic.clone(), it.params.partition, it.params.fetch_offset)).collect()
    }

    /// Returns the request's session, unless it has ended or a later request has taken it over.
    fn session_of(&mut self, round: &IncrementalFetch) -> Option<&mut Session> {
        self.sessions.get_mut(&round.id).filter(|session| session.epoch == round.epoch)
    }

    /// Adds the idle partitions that have changed to a delayed request. Returns whether the session
    /// still belongs to that request.
    pub fn add_changed(
        &mut self,
        round: &mut IncrementalFetch,
        wanted: &mut Vec<(TopicRef, RequestPartition)>,
    ) -> bool {
        let Some(session) = self.session_of(round) else {
            // This request may have consumed a wakeup that was meant for its successor.
            round.waiter.wake();
            return false;
        };
        for position in session.waiter.take_changed() {
            if let Some((partition, watch)) = session.activate(position) {
                wanted.push(partition.to_request());
                round.watches.push(watch);
            }
        }
        round.has_idle = !session.idle.is_empty();
        true
    }

    /// Marks the partitions of a finished request as idle if they are drained and have not changed
    /// since the request arrived. `are_drained` has one entry per partition.
    pub fn set_aside(
        &mut self,
        round: IncrementalFetch,
        are_drained: impl IntoIterator<Item = bool>,
    ) {
        let Some(session) = self.session_of(&round) else { return };
        for (watch, is_drained) in round.watches.into_iter().zip(are_drained) {
            if is_drained
                && !watch.has_changed()
                && let Some(partition) = session.partitions.remove(&watch.number())
            {
                session.idle.insert(watch.number(), (partition, watch));
            }
        }
    }

    /// Completes a request: creates or updates its session, and removes unchanged partitions from
    /// `responses`. Returns the session id, or 0 if there is no session.
    ///
    /// `requested` and `responses` are in the same order. A follower's session (`by_replica`) can
    /// evict a consumer's, but not the reverse.
    pub fn finish(
        &mut self,
        now: Tick,
        kind: FetchKind,
        by_replica: bool,
        requested: Vec<(TopicRef, RequestPartition)>,
        responses: &mut Vec<(TopicRef, ResponsePartition)>,
    ) -> i32 {
        match kind {
            FetchKind::Sessionless => 0,
            FetchKind::Full => self.start(now, by_replica, requested, responses),
            FetchKind::Incremental { id } => {
                if let Some(session) = self.sessions.get_mut(&id) {
                    let mut sent_count = 0;
                    for index in 0..responses.len() {
                        let (topic, response) = &responses[index];
                        let must_send = session.record_response(topic, response);
                        if must_send {
                            responses.swap(sent_count, index);
                            sent_count += 1;
                        }
                    }
                    responses.truncate(sent_count);
                }
                id
            }
        }
    }

    fn start(
        &mut self,
        now: Tick,
        by_replica: bool,
        requested: Vec<(TopicRef, RequestPartition)>,
        responses: &[(TopicRef, ResponsePartition)],
    ) -> i32 {
        if (by_replica && requested.is_empty())
            || !has_valid_names(&requested)
            || requested.len() > self.partitions_max
        {
            return 0;
        }

        let has_slot = self.free_slot(now, (by_replica, requested.len()));
        if !has_slot {
            return 0;
        }

        let by_id = requested.iter().any(|(topic, _)| matches!(topic, TopicRef::Id(_)));
        let mut session = Session {
            epoch: INITIAL_EPOCH + 1,
            by_id,
            by_replica,
            last_used: now,
            next_position: 0,
            positions: BTreeMap::new(),
            partitions: BTreeMap::new(),
            idle: BTreeMap::new(),
            last_reread: (now, self.metadata_index),
            waiter: Arc::default(),
        };
        for (topic, partition) in requested {
            session.upsert(topic, partition);
        }
        for (topic, response) in responses {
            session.record_response(topic, response);
        }

        let id = self.generate_id();
        self.sessions.insert(id, session);
        self.evict_excess(now);
        if self.sessions.contains_key(&id) { id } else { 0 }
    }

    /// Returns the least recently used session, if it has been unused for [`IDLE_MS`].
    fn stale(&self, now: Tick) -> Option<i32> {
        let oldest = self.sessions.iter().min_by_key(|(_, session)| session.last_used);
        oldest.filter(|(_, session)| now.ms_since(session.last_used) >= IDLE_MS).map(|(id, _)| *id)
    }

    /// Makes space for a session of this priority, if necessary by evicting a stale session or one
    /// of lower priority. Returns whether there is space.
    fn free_slot(&mut self, now: Tick, priority: (bool, usize)) -> bool {
        if self.sessions.len() < self.slots_max {
            return true;
        }
        let least = self.sessions.iter().min_by_key(|(_, session)| session.priority());
        let less = least.filter(|(_, session)| session.priority() < priority).map(|(id, _)| *id);
        let Some(id) = self.stale(now).or(less) else { return false };
        self.sessions.remove(&id);
        true
    }

    /// Evicts sessions while their total partition count exceeds the limit: stale ones first, then
    /// consumers' before followers', and the largest and newest first. A few huge sessions
    /// therefore cannot crowd out the rest.
    fn evict_excess(&mut self, now: Tick) {
        while self.sessions.values().map(|session| session.positions.len()).sum::<usize>()
            > self.partitions_max
        {
            let largest = self.sessions.iter().max_by_key(|(_, session)| {
                (!session.by_replica, session.positions.len(), session.last_used)
            });
            let Some(id) = self.stale(now).or(largest.map(|(id, _)| *id)) else { return };
            self.sessions.remove(&id);
        }
    }

    /// Returns an unused, positive session id from a SplitMix64 generator, so that ids are not
    /// sequential.
    fn generate_id(&mut self) -> i32 {
        loop {
            self.next_id = self.next_id.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mut mixed = self.next_id;
            mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            let id = ((mixed ^ (mixed >> 31)) & 0x7fff_ffff) as i32;
            if id > 0 && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }
}

impl Session {
    /// The eviction priority, like Kafka's `EvictableKey`: followers rank above consumers, then
    /// larger sessions above smaller ones.
    fn priority(&self) -> (bool, usize) {
        (self.by_replica, self.positions.len())
    }

    /// Builds the context of an incremental request that has just arrived.
    fn begin_request(&mut self, now: Tick, id: i32, metadata_index: u64) -> FetchContext {
        let mut positions = self.waiter.take_changed();
        let (reread_at, reread_index) = self.last_reread;
        if !self.by_replica
            && metadata_index != reread_index
            && now.ms_since(reread_at) >= REREAD_INTERVAL_MS
        {
            self.last_reread = (now, metadata_index);
            positions.extend(self.idle.keys());
        }
        for position in positions {
            self.activate(position);
        }
        let watches = self.partitions.keys().map(|position| self.waiter.watch(*position)).collect();
        let round = IncrementalFetch {
            id,
            epoch: self.epoch,
            waiter: Arc::clone(&self.waiter),
            watches,
            has_idle: !self.idle.is_empty(),
        };
        let wanted = self.partitions.values().map(CachedPartition::to_request).collect();
        FetchContext { kind: FetchKind::Incremental { id }, wanted, round: Some(round) }
    }

    /// Moves an idle partition back to the partitions that requests read.
    fn activate(&mut self, position: u64) -> Option<(&CachedPartition, Arc<Watch>)> {
        let (partition, watch) = self.idle.remove(&position)?;
        Some((self.partitions.entry(position).or_insert(partition), watch))
    }

    /// Appends a partition to the read order, or updates its fetch parameters if it is already
    /// there.
    fn upsert(&mut self, topic: TopicRef, requested: RequestPartition) {
        let key = (topic, requested.partition);
        let position = self.positions.get(&key).copied();
        if let Some(position) = position {
            self.activate(position);
        }
        match position.and_then(|position| self.partitions.get_mut(&position)) {
            Some(partition) => partition.params = requested,
            None => {
                let topic = key.0.clone();
                self.positions.insert(key, self.next_position);
                self.partitions.insert(
                    self.next_position,
                    CachedPartition { topic, params: requested, last_sent: None },
                );
                self.next_position += 1;
            }
        }
    }

    fn forget(&mut self, topic: &TopicRef, partition: i32) {
        if let Some(position) = self.positions.remove(&(topic.clone(), partition)) {
            self.partitions.remove(&position);
            self.idle.remove(&position);
        }
    }

    /// Caches a partition's response and returns whether it must be sent. A partition with records
    /// moves to the end of the read order, so that it cannot keep using up the byte limit before
    /// the others.
    fn record_response(&mut self, topic: &TopicRef, response: &ResponsePartition) -> bool {
        let Some(position) = self.positions.get_mut(&(topic.clone(), response.partition_index))
        else {
            return true;
        };
        let Some(partition) = self.partitions.get_mut(position) else { return true };
        let now = (response.high_watermark, response.log_start_offset);
        let records = has_records(response);
        let error = response.error_code != 0;
        let has_extra_fields =
            response.preferred_read_replica >= 0 || response.diverging_epoch.epoch >= 0;
        // The state of compaction is not cached: a replica's session reads a partition only if it
        // has changed.
        let has_extra_fields = has_extra_fields || response.snapshot_id.end_offset >= 0;
        let must_send = records || error || has_extra_fields || partition.last_sent != Some(now);
        // An error is repeated in every response, and the first success after it is sent too.
        partition.last_sent = (!error).then_some(now);
        if records && let Some(partition) = self.partitions.remove(position) {
            *position = self.next_position;
            self.next_position += 1;
            self.partitions.insert(*position, partition);
        }
        must_send
    }
}

/// Returns whether all topic names are within the length limit. A longer name can be as large as a
/// frame, and must not be cached.
fn has_valid_names(requested: &[(TopicRef, RequestPartition)]) -> bool {
    requested.iter().all(|(topic, _)| match topic {
        TopicRef::Name(name) => name.len() <= TOPIC_NAME_LEN_MAX,
        TopicRef::Id(_) => true,
    })
}

fn has_records(response: &ResponsePartition) -> bool {
    use crate::protocol::codec::Records;
    match &response.records {
        Records::Null => false,
        Records::Here(bytes) => !bytes.is_empty(),
        Records::Elsewhere { bytes_len, .. } => *bytes_len > 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::storage::watch::Watches;
    use crate::protocol::api::k01_fetch::{RequestForgottenTopicsData, RequestTopic};
    use crate::protocol::codec::Records;

    const T0: Tick = Tick::from_ms(1000);
    const T1: Tick = Tick::from_ms(1001);

    fn request(id: i32, epoch: i32, partitions: &[(i32, i64)]) -> FetchRequest {
        let partitions = partitions.iter().map(|(partition, offset)| RequestPartition {
            partition: *partition,
            fetch_offset: *offset,
            ..RequestPartition::default()
        });
        let topic = RequestTopic {
            topic: "t".into(),
            partitions: partitions.collect(),
            ..RequestTopic::default()
        };
        let topics = if topic.partitions.is_empty() { Vec::new() } else { vec![topic] };
        FetchRequest { session_id: id, session_epoch: epoch, topics, ..FetchRequest::default() }
    }

    fn forgetting(id: i32, epoch: i32, partition: i32) -> FetchRequest {
        let gone = RequestForgottenTopicsData {
            topic: "t".into(),
            partitions: vec![partition],
            ..RequestForgottenTopicsData::default()
        };
        FetchRequest { forgotten_topics_data: vec![gone], ..request(id, epoch, &[]) }
    }

    /// Runs one request. `ends` has each partition's high watermark, or a negative value for an
    /// error. Those in `full` have records.
    fn fetch(
        sessions: &mut FetchSessions,
        mut requested: FetchRequest,
        ends: &[i64],
        full: &[i32],
    ) -> Result<(i32, Vec<i32>), SessionError> {
        let context = sessions.open(T0, &mut requested, false)?;
        let mut responses: Vec<_> = context
            .wanted
            .iter()
            .map(|(topic, partition)| {
                let end = ends[partition.partition as usize];
                let response = ResponsePartition {
                    partition_index: partition.partition,
                    high_watermark: end,
                    error_code: if end < 0 { 3 } else { 0 },
                    records: if full.contains(&partition.partition) {
                        Records::Here(vec![1].into())
                    } else {
                        Records::EMPTY
                    },
                    ..ResponsePartition::default()
                };
                (topic.clone(), response)
            })
            .collect();
        let id = sessions.finish(T0, context.kind, false, context.wanted, &mut responses);
        Ok((id, responses.iter().map(|(_, response)| response.partition_index).collect()))
    }

    /// Returns the session id that a full request gets.
    fn start(
        sessions: &mut FetchSessions,
        now: Tick,
        by_replica: bool,
        mut requested: FetchRequest,
    ) -> i32 {
        let context = sessions.open(now, &mut requested, false).expect("opens");
        sessions.finish(now, context.kind, by_replica, context.wanted, &mut Vec::new())
    }

    #[test]
    fn incremental_response_lists_only_changes() {
        let mut sessions = FetchSessions::new(10, 1);
        let (id, sent) =
            fetch(&mut sessions, request(0, 0, &[(0, 0), (1, 0), (2, 0)]), &[0, 5, 0], &[1])
                .expect("starts");
        assert_eq!((id > 0, sent), (true, vec![0, 1, 2]));
        assert_eq!(
            fetch(&mut sessions, request(id, 1, &[]), &[0, 5, 0], &[1]),
            Ok((id, vec![1])),
            "records still wait"
        );
        assert_eq!(
            fetch(&mut sessions, request(id, 2, &[(1, 5)]), &[0, 5, 0], &[]),
            Ok((id, vec![]))
        );
        assert_eq!(
            fetch(&mut sessions, request(id, 3, &[]), &[0, 5, 9], &[]),
            Ok((id, vec![2])),
            "a high watermark moved"
        );
        assert_eq!(fetch(&mut sessions, forgetting(id, 4, 2), &[0, 5, 10], &[]), Ok((id, vec![])));
    }

    #[test]
    fn error_is_repeated_and_recovery_is_sent_once() {
        let mut sessions = FetchSessions::new(10, 1);
        let (id, _) = fetch(&mut sessions, request(0, 0, &[(0, 0)]), &[-1], &[]).expect("starts");
        assert_eq!(fetch(&mut sessions, request(id, 1, &[]), &[-1], &[]), Ok((id, vec![0])));
        assert_eq!(fetch(&mut sessions, request(id, 2, &[]), &[0], &[]), Ok((id, vec![0])));
        assert_eq!(fetch(&mut sessions, request(id, 3, &[]), &[0], &[]), Ok((id, vec![])));
    }

    #[test]
    fn partition_with_records_moves_to_the_end() {
        let mut sessions = FetchSessions::new(10, 1);
        let (id, _) =
            fetch(&mut sessions, request(0, 0, &[(0, 0), (1, 0), (2, 0)]), &[1, 1, 1], &[0])
                .expect("starts");
        let context = sessions.open(T0, &mut request(id, 1, &[]), false).expect("continues");
        let order: Vec<i32> =
            context.wanted.iter().map(|(_, partition)| partition.partition).collect();
        assert_eq!(order, [1, 2, 0]);
    }

    /// A session of three partitions that never have records.
    struct Drained {
        sessions: FetchSessions,
        id: i32,
        epoch: i32,
        partitions: Vec<Watches>,
    }

    impl Drained {
        fn new() -> Drained {
            let count = 3;
            let mut sessions = FetchSessions::new(10, 1);
            let all = Vec::from_iter((0..count).map(|partition| (partition, 0)));
            let (id, _) = fetch(&mut sessions, request(0, 0, &all), &vec![0; all.len()], &[])
                .expect("starts");
            let mut drained = Drained {
                sessions,
                id,
                epoch: 0,
                partitions: all.iter().map(|_| Watches::default()).collect(),
            };
            assert_eq!(drained.read(T0, &[]), Vec::from_iter(0..count));
            drained
        }

        fn open(
            &mut self,
            now: Tick,
            named: &[(i32, i64)],
        ) -> (IncrementalFetch, Vec<(TopicRef, RequestPartition)>) {
            self.epoch += 1;
            let context = self
                .sessions
                .open(now, &mut request(self.id, self.epoch, named), false)
                .expect("continues");
            let round = context.round.expect("is incremental");
            for ((_, requested), watch) in context.wanted.iter().zip(&round.watches) {
                self.partitions[requested.partition as usize].add(watch);
            }
            (round, context.wanted)
        }

        /// Returns the partitions that one request reads.
        fn read(&mut self, now: Tick, named: &[(i32, i64)]) -> Vec<i32> {
            let (round, wanted) = self.open(now, named);
            self.sessions.set_aside(round, std::iter::repeat(true));
            wanted.iter().map(|(_, requested)| requested.partition).collect()
        }
    }

    #[test]
    fn idle_partitions_are_read_only_when_they_change_or_are_named() {
        let mut session = Drained::new();
        assert!(session.read(T0, &[]).is_empty());
        session.partitions[2].mark();
        assert_eq!(session.read(T0, &[(0, 7)]), [0, 2]);
        assert!(session.read(T0.plus_ms(IDLE_MS), &[]).is_empty());
    }

    #[test]
    fn a_metadata_change_makes_only_a_consumer_reread_idle_partitions() {
        for (by_replica, reread) in [(false, vec![0, 1, 2]), (true, vec![])] {
            let mut session = Drained::new();
            session.sessions.sessions.get_mut(&session.id).expect("is there").by_replica =
                by_replica;
            session.sessions.set_metadata_index(1);
            assert!(session.read(T0.plus_ms(REREAD_INTERVAL_MS - 1), &[]).is_empty());
            assert_eq!(session.read(T0.plus_ms(REREAD_INTERVAL_MS), &[]), reread);
            assert!(session.read(T0.plus_ms(IDLE_MS), &[]).is_empty());
        }
    }

    #[test]
    fn change_during_a_delayed_fetch_is_read_by_it_and_by_the_next() {
        let mut session = Drained::new();
        let (mut round, mut wanted) = session.open(T0, &[(0, 0)]);
        session.partitions[..2].iter_mut().for_each(Watches::wake);
        assert!(session.sessions.add_changed(&mut round, &mut wanted));
        assert_eq!(wanted.iter().map(|(_, asked)| asked.partition).collect::<Vec<_>>(), [0, 1]);
        session.sessions.set_aside(round, [true; 2]);
        assert_eq!(session.read(T0, &[]), [0, 1]);
        // All partitions change, as when their topic is deleted, so none stays idle.
        let (mut round, mut wanted) = session.open(T0, &[]);
        session.partitions.iter_mut().for_each(Watches::wake);
        assert!(round.has_idle && session.sessions.add_changed(&mut round, &mut wanted));
        assert!(!round.has_idle);
    }

    #[test]
    fn superseded_request_marks_nothing_idle() {
        let mut session = Drained::new();
        let (mut early, mut wanted) = session.open(T0, &[(0, 9)]);
        session.open(T0, &[(0, 0)]);
        assert!(!session.sessions.add_changed(&mut early, &mut wanted));
        session.sessions.set_aside(early, [true]);
        assert_eq!(session.read(T0, &[]), [0]);
    }

    #[test]
    fn invalid_requests_get_session_errors() {
        let mut sessions = FetchSessions::new(10, 1);
        let (id, _) = fetch(&mut sessions, request(0, 0, &[(0, 0)]), &[0], &[]).expect("starts");
        let wrong = |epoch| Err(SessionError::WrongEpoch { id, epoch, expected: 1 });
        assert_eq!(fetch(&mut sessions, request(id, 2, &[]), &[0], &[]), wrong(2));
        assert_eq!(fetch(&mut sessions, request(id, -2, &[]), &[0], &[]), wrong(-2));
        assert_eq!(
            fetch(&mut sessions, request(0, 5, &[]), &[0], &[]),
            Err(SessionError::NotFound { id: 0 })
        );
        assert_eq!(
            sessions.open(T0, &mut request(id, 1, &[]), true).err(),
            Some(SessionError::TopicForm { id })
        );
        assert_eq!(
            fetch(&mut sessions, request(id, -1, &[]), &[0], &[]),
            Ok((0, vec![])),
            "closed"
        );
        assert_eq!(
            fetch(&mut sessions, request(id, 1, &[]), &[0], &[]),
            Err(SessionError::NotFound { id })
        );
    }

    #[test]
    fn forgetting_everything_ends_the_session() {
        let mut sessions = FetchSessions::new(10, 1);
        let (id, _) = fetch(&mut sessions, request(0, 0, &[(0, 0)]), &[0], &[]).expect("starts");
        assert_eq!(fetch(&mut sessions, forgetting(id, 1, 0), &[0], &[]), Ok((0, vec![])));
        assert_eq!(
            fetch(&mut sessions, request(id, 2, &[]), &[0], &[]),
            Err(SessionError::NotFound { id })
        );
    }

    #[test]
    fn full_cache_evicts_smaller_and_stale_sessions() {
        let mut sessions = FetchSessions::new(1, 1);
        let (small, _) =
            fetch(&mut sessions, request(0, 0, &[(0, 0)]), &[0, 0], &[]).expect("starts");
        assert_eq!(
            fetch(&mut sessions, request(0, 0, &[(0, 0)]), &[0, 0], &[]),
            Ok((0, vec![0])),
            "no larger than the other"
        );
        let (large, _) =
            fetch(&mut sessions, request(0, 0, &[(0, 0), (1, 0)]), &[0, 0], &[]).expect("starts");
        assert!(large > 0 && large != small);
        assert_eq!(
            fetch(&mut sessions, request(small, 1, &[]), &[0, 0], &[]),
            Err(SessionError::NotFound { id: small })
        );
        assert!(start(&mut sessions, T0.plus_ms(IDLE_MS), false, request(0, 0, &[(0, 0)])) > 0);
        assert_eq!(sessions.sessions.len(), 1);
    }

    const SMALL_LIMIT: usize = 500;

    fn with_small_limit() -> FetchSessions {
        FetchSessions { partitions_max: SMALL_LIMIT, ..FetchSessions::new(10, 1) }
    }

    #[test]
    fn session_size_is_bounded() {
        let mut sessions = with_small_limit();
        let many: Vec<(i32, i64)> = (0..300).map(|partition| (partition, 0)).collect();
        let first = start(&mut sessions, T0, false, request(0, 0, &many));
        let second = start(&mut sessions, T1, false, request(0, 0, &many));
        assert!(first > 0 && second == 0, "the second has no room");
        let small = start(&mut sessions, T0, false, request(0, 0, &[(0, 0)]));
        assert!(sessions.open(T1, &mut request(small, 1, &many), false).is_ok());
        assert_eq!(
            sessions.open(T1, &mut request(small, 2, &[]), false).err(),
            Some(SessionError::NotFound { id: small })
        );
        let mut long = request(0, 0, &[(0, 0)]);
        long.topics[0].topic = "x".repeat(TOPIC_NAME_LEN_MAX + 1);
        assert_eq!(start(&mut sessions, T0, false, long), 0, "no topic has such a name");
    }

    #[test]
    fn huge_session_does_not_block_others() {
        let all: Vec<(i32, i64)> =
            (0..).map(|partition| (partition, 0)).take(SMALL_LIMIT).collect();
        let few = &all[..2];
        let most = &all[1..];
        // The time of the second request, whether it comes from a follower, and its partitions.
        for (now, by_replica, wanted) in
            [(T1, false, few), (T1, true, &all), (T0.plus_ms(IDLE_MS), false, &all)]
        {
            let mut sessions = with_small_limit();
            assert_ne!(start(&mut sessions, T0, false, request(0, 0, most)), 0);
            assert_ne!(start(&mut sessions, now, by_replica, request(0, 0, wanted)), 0);
            assert_eq!(sessions.sessions.len(), 1);
        }
        let mut sessions = with_small_limit();
        let replica = start(&mut sessions, T0, true, request(0, 0, &[(0, 0)]));
        assert_ne!(start(&mut sessions, T0, false, request(0, 0, most)), 0);
        assert!(sessions.open(T1, &mut request(replica, 1, few), false).is_ok());
        assert_eq!(
            sessions.sessions.keys().collect::<Vec<_>>(),
            [&replica],
            "it has grown, at the cost of the client"
        );
    }

    #[test]
    fn follower_session_evicts_a_consumer_session() {
        let mut sessions = FetchSessions::new(1, 1);
        let (client, _) =
            fetch(&mut sessions, request(0, 0, &[(0, 0), (1, 0)]), &[0, 0], &[]).expect("starts");
        let replica = start(&mut sessions, T0, true, request(0, 0, &[(0, 0)]));
        assert!(replica > 0 && replica != client);
        assert_eq!(
            fetch(&mut sessions, request(0, 0, &[(0, 0), (1, 0)]), &[0, 0], &[]),
            Ok((0, vec![0, 1])),
            "no room for a client"
        );
        assert!(sessions.open(T0, &mut request(replica, 1, &[]), false).is_ok());
    }
}
