//! Key 1, Fetch: locates batches in the logs, and delays the response until there is enough data.
//!
//! The response refers to file regions, which the connection sends with `sendfile`. Only small
//! amounts of records are copied here.

mod history;
mod repair;
pub(super) mod response;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::late_faults::LateFaults;
use crate::broker::api::reply::{Close, Reply, Responder, WithRecords};
use crate::broker::fault::InjectedErrors;
use crate::broker::log::{ReadError, ReadFrom};
use crate::broker::partition::{CompactionReport, LeaderCompaction};
use crate::broker::replica::ReplicaError;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::state::fetch_sessions::{FetchContext, FetchKind, FetchSessions, TopicRef};
use crate::broker::storage::partition::{
    FetchResult, FetchingFollower, Isolation, Partition, PartitionReadError, ReadBarrier,
    ReadParams, ReadPhase, Reader,
};
use crate::broker::storage::partitions::Table;
use crate::broker::storage::replication::ParkedFetch;
use crate::broker::storage::watch::{Waiter, Watch};
use crate::broker::to_wire;
use crate::host;
use crate::os::{DESCRIPTORS, Uncached};
use crate::protocol::api::k01_fetch::{
    FetchRequest, FetchResponse, REPAIR_REPLICA_ID, RequestPartition, ResponseNodeEndpoint,
    ResponsePartition, ResponseTopic,
};
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::limits::LOADED_PARTITIONS_MAX;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick, TopicId};

use super::leader_endpoints;
use response::{RecordsCollector, partition_response};

/// First version that names topics by id.
const TOPIC_ID_VERSION: i16 = 13;
/// First version in which a follower may serve consumers (KIP-392).
const ANY_REPLICA_VERSION: i16 = 11;
/// A follower's maximum wait is never lowered below this, because it fetches again immediately.
const REPLICA_WAIT_MS_MIN: i32 = 100;
/// First version that reports the current leader (KIP-951).
const CURRENT_LEADER_VERSION: i16 = 16;
/// The most that is copied into one response, however many partitions have small amounts. Copies
/// stay in memory until the client reads them.
const COPIED_BYTES_MAX: usize = 1 << 20;
/// While file descriptors are very scarce, a response has records from at most this many
/// partitions, because each keeps a file open.
const FILES_WHILE_SHORT_MAX: usize = 4;
/// A follower's delayed fetch that reads more partitions than this returns at its first wakeup.
/// Only a response lets its session mark partitions as idle, and until then each wakeup would read
/// them all again.
const REREAD_PARTITIONS_MAX: usize = 256;
/// The encoded size of an aborted transaction.
const ABORTED_BYTES: usize = 16;

/// One Fetch request, which may be attempted several times.
struct Fetch {
    cx: Arc<Context>,
    version: i16,
    context: FetchContext,
    bytes_min: usize,
    bytes_max: usize,
    /// Whether the client is over its quota, and gets only a throttle time and no records.
    is_over_quota: bool,
    isolation: Isolation,
    reader: Reader,
    /// The consumer's rack, if it may be redirected to a replica there.
    rack: Option<String>,
    /// How many times index or log pages have been loaded from disk for this request.
    loads_count: u32,
    /// The partitions that request faults fail.
    injected: InjectedErrors,
    /// Whether the controller has confirmed this node's metadata, once that was tried.
    is_confirmed: Option<bool>,
}

/// Identifies the reader. A fetch counts as a follower's progress only if it comes from that
/// authenticated node, because any client can claim a replica id.
fn reader_of(cx: &Context, request: &FetchRequest, at: Tick) -> Reader {
    match (BrokerId::new(request.replica_id.max(request.replica_state.replica_id)), cx.peer) {
        (None, _) => Reader::Consumer,
        (Some(id), Some(peer)) if id == peer => Reader::Replica(FetchingFollower {
            id,
            broker_epoch: BrokerEpoch::new(request.replica_state.replica_epoch),
            log_start: None,
            synced_end: None,
            phase: match request.max_bytes {
                0 => ReadPhase::Report { at },
                _ => ReadPhase::First { at },
            },
        }),
        (Some(id), _) => Reader::Claims(id),
    }
}

/// The result of reading all partitions once.
#[derive(Default)]
struct ReadAttempt {
    /// One entry per requested partition, in order.
    results: Vec<PartitionResult>,
    bytes_len: usize,
    /// How many results have records, and so keep a file open.
    files_count: usize,
    /// Whether there is a result that must be sent without delay.
    is_urgent: bool,
    /// Whether any partition could still receive records.
    may_get_records: bool,
    /// The bytes that count against the leader's replication throttle.
    throttled_len: usize,
    /// Data that must be loaded into the page cache first. If there is any, the attempt must be
    /// repeated.
    on_disk: Vec<Uncached>,
    /// How many bytes the partitions in `on_disk` may add to the response.
    on_disk_len: usize,
    /// Whether the metadata must be confirmed first, and the attempt repeated.
    needs_confirmation: bool,
}

impl ReadAttempt {
    /// Returns the positions of the unknown partitions.
    fn unknown(&self) -> BTreeSet<usize> {
        (0..)
            .zip(&self.results)
            .filter(|(_, result)| matches!(result, PartitionResult::Unknown(_)))
            .map(|(i, _)| i)
            .collect()
    }

    /// Returns whether file descriptors are too scarce to read from another partition.
    fn is_at_file_limit(&self) -> bool {
        self.files_count + self.on_disk.len() >= FILES_WHILE_SHORT_MAX
            && DESCRIPTORS.are_very_short()
    }
}

/// The state of the leader's replication throttle for one follower's fetch.
struct ThrottleState {
    follower: BrokerId,
    /// Whether the throttle's rate is exceeded.
    is_exceeded: bool,
}

/// The result for one partition.
enum PartitionResult {
    /// The topic or partition does not exist, the client may not read it, or a request fault fails
    /// it.
    Unknown(ErrorCode),
    /// The read failed.
    Failed(PartitionReadError),
    /// The records and offsets, and for a follower the leader's compaction state.
    Read(Box<FetchResult>, Option<LeaderCompaction>),
    /// The consumer should read from another replica. The offsets are this replica's.
    Redirected(Box<FetchResult>, BrokerId),
}

impl PartitionResult {
    /// Returns whether the reader has all the data that is available to it.
    fn is_drained(&self) -> bool {
        let PartitionResult::Read(fetched, _) = self else { return false };
        let has_records = fetched.slice.is_some() || fetched.has_more || fetched.hides_acknowledged;
        !has_records && fetched.diverging.is_none()
    }
}

/// Reads the partitions once, and either responds or returns a delayed fetch.
pub fn begin(
    cx: &Arc<Context>,
    responder: Responder,
    mut request: FetchRequest,
    out: &mut ResponseBuffer,
    connection: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    if cx.is_internal && request.replica_id == REPAIR_REPLICA_ID {
        let cx = Arc::clone(cx);
        return Ok(Reply::Pending(Box::pin(async move {
            let response = repair::handle(&cx, request).await;
            Ok(responder.encode(&cx, WithRecords::from(response)))
        })));
    }

    let version = responder.version;
    let by_id = version >= TOPIC_ID_VERSION;
    let now = cx.node.clock().tick();
    let reader = reader_of(cx, &request, now);
    if let Reader::Replica(FetchingFollower { id, .. }) = reader {
        cx.node.partitions.activity().record_replica_fetch(id, now);
        request.max_wait_ms = request.max_wait_ms.min(replica_wait_ms_max(cx));
    }
    let max_wait_ms = request.max_wait_ms;

    let recorder = match &cx.node.fetch_history {
        Some(history) if reader == Reader::Consumer && !cx.is_internal => {
            Some(history::Recorder::new(history, &request, by_id))
        }
        Some(_) | None => None,
    };
    let context = match open_context(cx, now, &mut request, by_id) {
        Ok(context) => context,
        Err(code) => return Ok(responder.send(cx, failed(code, 0), out)),
    };
    let isolation = match isolation_of(request.isolation_level) {
        Some(isolation) if !has_negative_limit(&request, &context) => isolation,
        Some(_) | None => return Ok(responder.send(cx, failed_partitions(context), out)),
    };

    let mut fetch = Fetch::new(cx, version, request, context, isolation, reader);
    fetch.injected = std::mem::take(&mut connection.injected);
    if let Reader::Replica(FetchingFollower { id, .. }) = fetch.reader
        && max_wait_ms == 0
    {
        cx.node.partitions.replication().parked.release(id);
    }

    let table = cx.node.partitions.table();
    fetch.watch_each(&table);
    fetch.check_quota();
    let attempt = fetch.attempt(&table);
    if let Some(recorder) = recorder {
        recorder.record(&fetch, &attempt, connection);
    }

    let waits = max_wait_ms > 0 && fetch.should_wait(&attempt);
    let barrier = fetch.barrier(&table, &attempt);
    if !waits && attempt.on_disk.is_empty() && barrier.is_none() && !attempt.needs_confirmation {
        return Ok(responder.send(cx, fetch.into_response(attempt), out));
    }

    let deadline = now.plus_ms(wait_ms(cx, max_wait_ms));
    let cx = Arc::clone(cx);
    let unknown = attempt.unknown();
    let late_faults = connection.late_faults.take();
    Ok(Reply::Pending(Box::pin(async move {
        // If the disk hangs, the consumer gets the records that are committed.
        barrier.unwrap_or_default().pass().await;
        let response = fetch.wait(deadline, unknown, late_faults.as_deref()).await;
        let responder = responder.with_late_faults(late_faults.as_deref());
        Ok(responder.encode(&cx, response))
    })))
}

/// Returns the longest wait for a follower, which must not drop out of the ISR while it waits for
/// `min_bytes`.
fn replica_wait_ms_max(cx: &Context) -> i32 {
    let half_lag_ms = i32::try_from(cx.node.settings().replica_lag_ms_max / 2).unwrap_or(i32::MAX);
    half_lag_ms.max(REPLICA_WAIT_MS_MIN)
}

/// Returns how long a fetch may be delayed. A client must not receive records long after its SASL
/// session has expired.
fn wait_ms(cx: &Context, max_wait_ms: i32) -> u64 {
    let session_ms =
        if cx.is_internal { None } else { cx.node.settings().connections_reauth_ms_max };
    u64::try_from(max_wait_ms).unwrap_or(0).min(session_ms.unwrap_or(u64::MAX))
}

/// Takes the partitions out of `request`, and applies them to its session if it has one (KIP-227).
fn open_context(
    cx: &Context,
    now: Tick,
    request: &mut FetchRequest,
    by_id: bool,
) -> Result<FetchContext, ErrorCode> {
    if FetchSessions::is_sessionless(request) {
        let partitions = FetchSessions::wanted(request, by_id);
        return Ok(FetchContext::full(FetchKind::Sessionless, partitions));
    }

    let metadata_index = cx.node.metadata.applied();
    let opened = cx.node.with_fetch_sessions(|sessions| {
        sessions.set_metadata_index(metadata_index);
        sessions.open(now, request, by_id)
    });
    opened.map_err(to_wire::session)
}

fn has_negative_limit(request: &FetchRequest, context: &FetchContext) -> bool {
    request.max_bytes < 0
        || context.wanted.iter().any(|(_, partition)| partition.partition_max_bytes < 0)
}

/// Whether a reader's offset or leader epoch is beyond this replica's log.
fn is_past_the_end(error: &PartitionReadError) -> bool {
    match error {
        PartitionReadError::Read(ReadError::OutOfRange { from, end, .. }) => from > end,
        PartitionReadError::EpochUnknown { .. } => true,
        PartitionReadError::Read(_)
        | PartitionReadError::Rejected(_)
        | PartitionReadError::Gone => false,
    }
}

fn isolation_of(level: i8) -> Option<Isolation> {
    match level {
        0 => Some(Isolation::Uncommitted),
        1 => Some(Isolation::Committed),
        _ => None,
    }
}

/// Builds a response with a top-level error and no partitions.
fn failed(code: ErrorCode, session_id: i32) -> WithRecords<FetchResponse> {
    WithRecords::from(FetchResponse {
        error_code: code.code(),
        session_id,
        ..FetchResponse::default()
    })
}

fn failed_partitions(context: FetchContext) -> WithRecords<FetchResponse> {
    let mut results = Vec::new();
    for (topic, partition) in context.wanted {
        push_partition(
            &mut results,
            topic,
            error_partition(partition.partition, ErrorCode::InvalidRequest),
        );
    }
    WithRecords::from(FetchResponse { responses: results, ..FetchResponse::default() })
}

fn error_partition(index: i32, code: ErrorCode) -> ResponsePartition {
    ResponsePartition {
        partition_index: index,
        error_code: code.code(),
        high_watermark: -1,
        records: Records::EMPTY,
        ..ResponsePartition::default()
    }
}

/// Appends a partition's result, and starts a new topic entry unless the last one is for the same
/// topic.
fn push_partition(results: &mut Vec<ResponseTopic>, topic: TopicRef, result: ResponsePartition) {
    if let Some(last) = results.last_mut()
        && match &topic {
            TopicRef::Name(name) => *last.topic == **name,
            TopicRef::Id(id) => last.topic_id == *id,
        }
    {
        last.partitions.push(result);
        return;
    }
    let (name, topic_id) = match topic {
        TopicRef::Name(name) => (name.to_string(), TopicId::ZERO),
        TopicRef::Id(id) => (String::new(), id),
    };
    results.push(ResponseTopic { topic: name, topic_id, partitions: vec![result] });
}

impl Fetch {
    /// Creates a fetch whose size limit is the lowest of the request's, the broker's and the
    /// quota's.
    fn new(
        cx: &Arc<Context>,
        version: i16,
        request: FetchRequest,
        context: FetchContext,
        isolation: Isolation,
        reader: Reader,
    ) -> Fetch {
        let mut bytes_max =
            usize::try_from(request.max_bytes).unwrap_or(0).min(cx.node.settings().fetch_bytes_max);
        if let Some(quota_bytes) = cx.node.quotas.fetch_bytes_max(cx) {
            bytes_max = bytes_max.min(quota_bytes);
        }
        let may_redirect = version >= ANY_REPLICA_VERSION
            && !request.rack_id.is_empty()
            && cx.node.settings().rack_aware;
        Fetch {
            cx: Arc::clone(cx),
            version,
            context,
            bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
            bytes_max,
            is_over_quota: false,
            isolation,
            reader,
            rack: may_redirect.then_some(request.rack_id),
            loads_count: 0,
            injected: InjectedErrors::default(),
            is_confirmed: None,
        }
    }

    /// Authorizes and looks up a partition. Returns its error result if this node has no replica or
    /// access is denied.
    fn find<'a>(
        &self,
        table: &'a Table,
        topic: &TopicRef,
        partition: i32,
    ) -> Result<&'a Arc<Partition>, PartitionResult> {
        let injected = match topic {
            TopicRef::Name(name) => self.injected.of_partition(name, TopicId::ZERO, partition),
            TopicRef::Id(id) => self.injected.of_partition("", *id, partition),
        };
        if let Some(code) = injected {
            return Err(PartitionResult::Unknown(code));
        }

        let found = match topic {
            TopicRef::Name(name) => {
                self.may_read(name).map_err(PartitionResult::Unknown)?;
                table
                    .topic(name)
                    .ok_or(PartitionResult::Unknown(ErrorCode::UnknownTopicOrPartition))?
            }
            TopicRef::Id(id) => {
                let found = table
                    .topic_by_id(*id)
                    .ok_or(PartitionResult::Unknown(ErrorCode::UnknownTopicId))?;
                self.may_read(found.name.as_str()).map_err(PartitionResult::Unknown)?;
                found
            }
        };
        found.partition(partition).ok_or_else(|| {
            match self.cx.node.metadata.not_leader_error(found, partition) {
                Some(rejection) => PartitionResult::Failed(rejection.into()),
                None => PartitionResult::Unknown(ErrorCode::UnknownTopicOrPartition),
            }
        })
    }

    fn may_read(&self, topic: &str) -> Result<(), ErrorCode> {
        match self.reader {
            Reader::Consumer => self.cx.may(AclOperation::Read, AclResource::Topic(topic)),
            Reader::Replica(_) | Reader::Claims(_) => self
                .cx
                .may(AclOperation::ClusterAction, AclResource::Cluster)
                .map_err(|_| ErrorCode::TopicAuthorizationFailed),
        }
    }

    /// If the client is over its quota, makes the fetch return immediately without records. Other
    /// fetches of the same client can use up the quota while this one waits.
    fn check_quota(&mut self) {
        if self.cx.node.quotas.has_read_too_much(&self.cx, self.cx.node.clock().tick()) {
            self.is_over_quota = true;
            self.bytes_min = 0;
            self.bytes_max = 0;
        }
    }

    /// Reads each partition once, in order, within the byte limits.
    fn attempt(&self, table: &Table) -> ReadAttempt {
        let partitions = &self.context.wanted;
        let mut attempt = ReadAttempt {
            results: Vec::with_capacity(partitions.len()),
            may_get_records: self.context.round.as_ref().is_some_and(|round| round.has_idle),
            ..ReadAttempt::default()
        };

        let leader_throttle = self.throttle();
        for (topic, requested) in partitions {
            let partition = match self.find(table, topic, requested.partition) {
                Ok(partition) => partition,
                Err(result) => {
                    // Let a follower retry soon. The topic is probably new, and this node is about
                    // to learn of it.
                    attempt.is_urgent |=
                        matches!(self.reader, Reader::Replica(_)) || !self.injected.0.is_empty();
                    self.add_result(&mut attempt, requested, result, false);
                    continue;
                }
            };
            attempt.may_get_records = true;

            let mut params = self.read_params(requested, attempt.bytes_len);
            let mut is_throttled = false;
            let mut is_held_back = false;
            if let Some(throttle) = &leader_throttle {
                is_throttled = partition.is_throttled(self.cx.node.id(), throttle.follower);
                is_held_back = is_throttled && throttle.is_exceeded;
            }
            if is_held_back || attempt.is_at_file_limit() {
                // The read returns only the partition's offsets.
                params.bytes_max = 0;
                params.first_batch_always = false;
            }

            let report = CompactionReport::decode(requested.replica_directory_id);
            let result = match self.attempt_read(partition, params, report, &mut attempt) {
                Ok((fetched, compaction)) => {
                    self.result_of(partition, requested, fetched, compaction)
                }
                Err(error) => PartitionResult::Failed(error),
            };
            self.add_result(&mut attempt, requested, result, is_throttled);
        }
        attempt
    }

    /// Adds a partition's result to `attempt`, and counts it against the limits.
    fn add_result(
        &self,
        attempt: &mut ReadAttempt,
        requested: &RequestPartition,
        result: PartitionResult,
        is_throttled: bool,
    ) {
        match &result {
            PartitionResult::Unknown(_) => (),
            PartitionResult::Failed(_) | PartitionResult::Redirected(..) => {
                attempt.is_urgent = true
            }
            PartitionResult::Read(fetched, _) => {
                attempt.is_urgent |=
                    fetched.diverging.is_some() || self.is_behind_start(requested, fetched);
                // Waiting would not make the response larger.
                attempt.is_urgent |= fetched.has_more && !is_throttled;
                if let Some(slice) = &fetched.slice {
                    attempt.files_count += 1;
                    attempt.bytes_len += slice.bytes_len;
                    if is_throttled {
                        attempt.throttled_len += slice.bytes_len;
                    }
                }
                // Count aborted transactions too. One small batch may overlap a thousand of them,
                // and a request may name it many times.
                if let Some(aborted) = &fetched.aborted {
                    attempt.bytes_len += aborted.len() * ABORTED_BYTES;
                }
            }
        }
        attempt.results.push(result);
    }

    /// Returns whether the attempt has too little data, and waiting could add more.
    fn should_wait(&self, attempt: &ReadAttempt) -> bool {
        attempt.may_get_records && !attempt.is_urgent && attempt.bytes_len < self.bytes_min
    }

    /// Returns the syncs to wait for, so that a consumer does not take a partition to end before
    /// a record that was acknowledged.
    fn barrier(&self, table: &Table, attempt: &ReadAttempt) -> Option<ReadBarrier> {
        let mut barrier: Option<ReadBarrier> = None;
        for ((topic, requested), result) in self.context.wanted.iter().zip(&attempt.results) {
            if let PartitionResult::Read(fetched, _) = result
                && fetched.hides_acknowledged
                && !fetched.has_more
                && self.reader == Reader::Consumer
                && let Ok(partition) = self.find(table, topic, requested.partition)
            {
                // The sync may have ended since the attempt, which is then outdated all the same.
                barrier.get_or_insert_default().add(partition);
            }
        }
        barrier
    }

    /// Returns the result of a successful read, or a redirect to the preferred read replica.
    fn result_of(
        &self,
        partition: &Partition,
        requested: &RequestPartition,
        fetched: FetchResult,
        compaction: Option<LeaderCompaction>,
    ) -> PartitionResult {
        let Some(replica) = self.preferred_replica(partition, requested.fetch_offset) else {
            return PartitionResult::Read(Box::new(fetched), compaction);
        };
        // This result counts against no limit, so it must not hold records or aborted transactions.
        let aborted = fetched.aborted.map(|_| Vec::new());
        PartitionResult::Redirected(
            Box::new(FetchResult { slice: None, aborted, ..fetched }),
            replica,
        )
    }

    /// Reads one partition, and records any data that must be loaded first. Once the response is
    /// half full, an uncached partition returns no records instead. Few of a thousand partitions
    /// fit in a response, and the others come first in a later fetch.
    fn attempt_read(
        &self,
        partition: &Partition,
        params: ReadParams,
        report: CompactionReport,
        attempt: &mut ReadAttempt,
    ) -> Result<(FetchResult, Option<LeaderCompaction>), PartitionReadError> {
        let read = partition.read_with_report(&params, report);
        if let Err(PartitionReadError::Read(ReadError::Io(error))) = &read {
            self.cx.node.partitions.report_read_error(partition, error);
        }
        // A leader whose metadata is behind may have been replaced by one with a longer log. The
        // consumer must retry, and not reset its position.
        if self.reader == Reader::Consumer
            && read.as_ref().is_err_and(is_past_the_end)
            && !self.knows_the_end(partition, attempt)
        {
            let epoch = params.epoch.unwrap_or(LeaderEpoch::ZERO);
            return Err(ReplicaError::NotLeader { leader: None, epoch }.into());
        }
        if let Err(PartitionReadError::Read(ReadError::OnDisk(missing))) = &read {
            if attempt.bytes_len + attempt.on_disk_len > self.bytes_max / 2
                || attempt.on_disk.len() >= LOADED_PARTITIONS_MAX
            {
                return partition.read_with_report(
                    &ReadParams { bytes_max: 0, first_batch_always: false, ..params },
                    report,
                );
            }
            attempt.on_disk.push(missing.clone());
            attempt.on_disk_len += params.bytes_max;
        }
        read
    }

    /// Returns whether no other leader of the partition can have a longer log.
    fn knows_the_end(&self, partition: &Partition, attempt: &mut ReadAttempt) -> bool {
        if !self.cx.node.controller_client.is_up_to_date() {
            return false;
        }
        if !partition.has_other_replicas() {
            return true;
        }
        attempt.needs_confirmation = self.is_confirmed.is_none();
        self.is_confirmed == Some(true)
    }

    /// Returns the preferred read replica (KIP-392), if this node is the leader and is not in the
    /// consumer's rack. The replica must be in sync, be in that rack and have the offset, or it
    /// would send the consumer back.
    fn preferred_replica(&self, partition: &Partition, at: i64) -> Option<BrokerId> {
        if self.reader != Reader::Consumer {
            return None;
        }
        let rack = self.rack.as_ref()?;
        let me = self.cx.node.id();
        let image = self.cx.node.image();
        let known = image.topic_by_id(partition.topic_id())?.partition(partition.tp().partition)?;
        let is_near = |id: &BrokerId| {
            image
                .broker(*id)
                .is_some_and(|broker| broker.is_active() && broker.rack.as_ref() == Some(rack))
        };
        if known.leader != Some(me) || is_near(&me) {
            return None;
        }
        let at = Offset::new(at)?;
        known.isr.iter().copied().find(|id| {
            is_near(id) && partition.has(*id, at) && self.cx.address_of(*id, &image).is_some()
        })
    }

    /// Returns the throttle state, if the reader is a follower and this node has a leader throttle
    /// rate.
    fn throttle(&self) -> Option<ThrottleState> {
        let Reader::Replica(FetchingFollower { id: follower, .. }) = self.reader else {
            return None;
        };
        let rate = self.cx.node.settings().leader_throttle_rate?;
        let throttle = &self.cx.node.partitions.replication().given;
        Some(ThrottleState {
            follower,
            is_exceeded: throttle.pause(self.cx.node.clock().tick(), rate).is_some(),
        })
    }

    /// Returns whether a delayed follower must learn of a higher log start offset. The first
    /// attempt does not count, because a follower that cannot advance its start would then fetch in
    /// a busy loop.
    fn is_behind_start(&self, requested: &RequestPartition, fetched: &FetchResult) -> bool {
        let waits = matches!(
            self.reader,
            Reader::Replica(FetchingFollower { phase: ReadPhase::Again, .. })
        );
        waits
            && requested.log_start_offset >= 0
            && requested.log_start_offset < fetched.log_start.get()
    }

    fn read_params(&self, requested: &RequestPartition, bytes_before: usize) -> ReadParams {
        let left = self.bytes_max.saturating_sub(bytes_before);
        let is_report = matches!(
            self.reader,
            Reader::Replica(FetchingFollower { phase: ReadPhase::Report { .. }, .. })
        );
        ReadParams {
            from: requested.fetch_offset,
            bytes_max: left.min(usize::try_from(requested.partition_max_bytes).unwrap_or(0)),
            first_batch_always: bytes_before == 0 && !self.is_over_quota && !is_report,
            isolation: self.isolation,
            by: match self.reader {
                Reader::Replica(follower) => Reader::Replica(FetchingFollower {
                    log_start: Offset::new(requested.log_start_offset),
                    synced_end: requested.synced_end(),
                    ..follower
                }),
                other @ (Reader::Consumer | Reader::Claims(_)) => other,
            },
            // Any negative epoch means none: the protocol specifies -1, and Kafka also accepts -2.
            epoch: LeaderEpoch::new(requested.current_leader_epoch),
            last_epoch: LeaderEpoch::new(requested.last_fetched_epoch),
            any_replica: self.version >= ANY_REPLICA_VERSION,
            source: ReadFrom::after_loads(self.loads_count),
        }
    }

    /// Registers the watches of a session's partitions.
    fn watch_each(&self, table: &Table) {
        let Some(round) = &self.context.round else { return };
        for ((topic, requested), watch) in self.context.wanted.iter().zip(&round.watches) {
            match self.find(table, topic, requested.partition) {
                Ok(partition) => partition.watch(self.reader, watch),
                // The partition may appear later. Marking the watch keeps it from becoming idle
                // without being watched.
                Err(_) => watch.mark(),
            }
        }
    }

    /// For a request without a session, registers one watch on all partitions. It lasts until it is
    /// dropped.
    fn watch_all(&self, waiter: &Arc<Waiter>) -> Arc<Watch> {
        let table = self.cx.node.partitions.table();
        let watch = waiter.watch(0);
        let watched =
            deduplicate(self.context.wanted.iter().filter_map(|(topic, requested)| {
                self.find(&table, topic, requested.partition).ok()
            }));
        for partition in watched {
            partition.watch(self.reader, &watch);
        }
        watch
    }

    /// Retries whenever a partition changes, and responds with what is available at the deadline.
    /// `unknown` comes from the first attempt.
    async fn wait(
        mut self,
        deadline: Tick,
        mut unknown: BTreeSet<usize>,
        late_faults: Option<&LateFaults>,
    ) -> WithRecords<FetchResponse> {
        let waiter = match &self.context.round {
            Some(round) => Arc::clone(&round.waiter),
            None => Arc::default(),
        };
        let cx = Arc::clone(&self.cx);
        let mut parked = None;
        if let Reader::Replica(follower) = &mut self.reader {
            follower.phase = ReadPhase::Again;
            parked = Some(cx.node.partitions.replication().parked.park(follower.id, &waiter));
        }

        let _watch =
            if self.context.round.is_none() { Some(self.watch_all(&waiter)) } else { None };
        let remaining = Duration::from_millis(deadline.ms_since(cx.node.clock().tick()));
        let mut timer = std::pin::pin!(tokio::time::sleep(remaining));
        let mut was_woken = false;
        loop {
            if let Some(late_faults) = late_faults {
                self.injected.0.extend(late_faults.take_errors(&waiter).0);
            }

            let may_wait = self.add_changed_partitions();
            self.check_quota();
            // The watches were registered before this attempt, so no later change is missed.
            let attempt = self.attempt(&self.cx.node.partitions.table());
            if !attempt.on_disk.is_empty() {
                // If loading keeps failing, the last attempt reads the disk itself and reports the
                // error.
                load_into_page_cache(attempt.on_disk).await;
                self.loads_count += 1;
                continue;
            }

            if attempt.needs_confirmation {
                drop(attempt);
                self.is_confirmed = Some(cx.node.controller_client.confirm_metadata().await);
                continue;
            }

            let is_released = !may_wait || parked.as_ref().is_some_and(ParkedFetch::is_released);
            // Respond at once if a partition has become unknown. A consumer that misses a deletion
            // would continue at the same offset in a new topic of that name.
            let unknown_before = std::mem::replace(&mut unknown, attempt.unknown());
            let has_lost_partition = !unknown.is_subset(&unknown_before);
            let is_reread_expensive =
                was_woken && parked.is_some() && attempt.results.len() > REREAD_PARTITIONS_MAX;
            if !self.should_wait(&attempt)
                || has_lost_partition
                || is_reread_expensive
                || timer.is_elapsed()
                || is_released
            {
                drop(parked);
                return self.into_response(attempt);
            }

            // Release its open files during the wait.
            drop(attempt);
            host::select! {
                () = waiter.woken() => was_woken = true,
                () = &mut timer => (),
            }
        }
    }

    /// Adds the session's idle partitions that have changed. Returns whether the fetch may keep
    /// waiting.
    fn add_changed_partitions(&mut self) -> bool {
        let FetchContext { round, wanted: partitions, .. } = &mut self.context;
        let Some(round) = round else { return true };
        self.cx.node.with_fetch_sessions(|sessions| sessions.add_changed(round, partitions))
    }

    /// Counts the throttled bytes of a response against the leader's replication throttle.
    fn charge_throttle(&self, throttled_len: usize) {
        let node = &self.cx.node;
        if throttled_len > 0
            && let Some(rate) = node.settings().leader_throttle_rate
        {
            node.partitions.replication().given.take(node.clock().tick(), rate, throttled_len);
        }
    }

    /// Builds the response from the last attempt, and updates the session.
    fn count_consumed(&self, attempt: &ReadAttempt) {
        if self.cx.node.request_metrics.is_none() || matches!(self.reader, Reader::Replica(_)) {
            return;
        }
        let table = self.cx.node.partitions.table();
        for ((topic, requested), result) in self.context.wanted.iter().zip(&attempt.results) {
            if let PartitionResult::Read(fetched, _) = result
                && let Some(slice) = &fetched.slice
                && let Ok(partition) = self.find(&table, topic, requested.partition)
            {
                partition.consumed_bytes.fetch_add(slice.bytes_len as u64, Ordering::Relaxed);
            }
        }
    }

    fn into_response(self, attempt: ReadAttempt) -> WithRecords<FetchResponse> {
        self.charge_throttle(attempt.throttled_len);
        self.count_consumed(&attempt);

        let FetchContext { kind, wanted: partitions, round } = self.context;
        let round = round.map(|round| {
            (round, attempt.results.iter().map(PartitionResult::is_drained).collect::<Vec<_>>())
        });
        let mut records = RecordsCollector { cx: &self.cx, slices: Vec::new(), copied_len: 0 };
        let mut results = Vec::with_capacity(partitions.len());
        let mut leaders = BTreeSet::new();
        for ((topic, requested), result) in partitions.iter().zip(attempt.results) {
            let response =
                partition_response(self.version, requested.partition, result, &mut records);
            if let Some(leader) = BrokerId::new(response.current_leader.leader_id) {
                leaders.insert(leader);
            }
            results.push((topic.clone(), response));
        }

        let session_id = match kind {
            FetchKind::Sessionless => 0,
            FetchKind::Full | FetchKind::Incremental { .. } => {
                let now = self.cx.node.clock().tick();
                let by_replica = matches!(self.reader, Reader::Replica(_));
                self.cx.node.with_fetch_sessions(|sessions| {
                    let id = sessions.finish(now, kind, by_replica, partitions, &mut results);
                    if let Some((round, are_drained)) = round {
                        sessions.set_aside(round, are_drained);
                    }
                    id
                })
            }
        };

        let mut responses = Vec::new();
        for (topic, response) in results {
            push_partition(&mut responses, topic, response);
        }

        let node_endpoints = leader_endpoints(&self.cx, &leaders, |node_id, host, port, rack| {
            ResponseNodeEndpoint { node_id, host, port, rack }
        });
        let response =
            FetchResponse { session_id, responses, node_endpoints, ..FetchResponse::default() };
        WithRecords { response, slices: records.slices, copied_len: records.copied_len }
    }
}

/// Reads the data on a blocking thread, and ignores errors.
async fn load_into_page_cache(on_disk: Vec<Uncached>) {
    spawn_blocking_isolated("a disk read", move || {
        for missing in &on_disk {
            let _ = missing.load();
        }
    })
    .await;
}

/// Removes duplicates, so that a partition that a request names many times wakes it only once.
fn deduplicate<'a, T>(partitions: impl Iterator<Item = &'a Arc<T>>) -> Vec<&'a Arc<T>> {
    let mut partitions: Vec<_> = partitions.collect();
    partitions.sort_unstable_by_key(|partition| Arc::as_ptr(partition));
    partitions.dedup_by(|a, b| Arc::ptr_eq(a, b));
    partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_partition_is_watched_once() {
        let a = Arc::new(0);
        let b = Arc::new(0);
        assert_eq!(deduplicate([&a, &b, &a, &a, &b].into_iter()).len(), 2);
    }
}
