//! Key 78, ShareFetch: applies acknowledgements, then acquires records from the session's
//! partitions, waiting if there are none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::late_faults::LateFaults;
use crate::broker::api::reply::{Close, Reply, Responder, WithRecords};
use crate::broker::coordinator::share::{
    AcquireParams, OPEN_EPOCH, PartitionId, SessionUpdate, ShareError, SharePartition,
};
use crate::broker::drivers::share::{QueuedFetch, ShareLeader};
use crate::broker::fault::InjectedErrors;
use crate::broker::log::{ReadError, ReadFrom};
use crate::broker::partition::SpanParams;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::storage::partition::{PartitionReadError, Reader};
use crate::broker::storage::watch::Waiter;
use crate::broker::to_wire;
use crate::os::{DESCRIPTORS, FileSlice, Uncached};
use crate::protocol::api::k78_share_fetch::{
    AcquiredRecords, ResponsePartition, ResponseTopic, ShareFetchRequest, ShareFetchResponse,
};
use crate::protocol::error::ErrorCode;
use crate::types::Tick;

use super::k01_fetch::response::response_records;
use super::share::{Failure, Redirects, SessionRequest, is_leadership_error};

const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;
/// How long a fetch waits for share-partition state to load, even if `max_wait_ms` is less.
const LOAD_WAIT_MS: u64 = 500;
/// How many reads in a row may find only aborted or compacted records before the share-partition is
/// unlocked.
const READS_MAX: usize = 8;

pub fn begin(
    cx: &Arc<Context>,
    responder: Responder,
    request: ShareFetchRequest,
    _: &mut ResponseBuffer,
    connection: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    let injected = std::mem::take(&mut connection.injected);
    let late_faults = connection.late_faults.take();
    let cx = cx.clone();
    let sessions = connection.share_sessions.get_or_insert_with(|| cx.node.share_service.connect());
    let connection = sessions.id;
    let failed = |failure: Failure| {
        ShareFetchResponse {
            error_code: failure.code(),
            error_message: failure.message(),
            ..Default::default()
        }
        .into()
    };
    Ok(Reply::Pending(Box::pin(async move {
        let response = handle(&cx, connection, request, injected, late_faults.as_deref()).await;
        let responder = responder.with_late_faults(late_faults.as_deref());
        Ok(responder.encode(&cx, response.unwrap_or_else(failed)))
    })))
}

async fn handle(
    cx: &Context,
    connection: u64,
    request: ShareFetchRequest,
    injected: InjectedErrors,
    late_faults: Option<&LateFaults>,
) -> Result<WithRecords<ShareFetchResponse>, Failure> {
    let mut session = SessionRequest::begin(
        cx,
        request.group_id.as_deref(),
        request.member_id.as_deref(),
        session_update(&request, connection)?,
    )?;
    session.injected = injected;
    let settings = cx.node.settings();
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).min(settings.fetch_bytes_max);
    let bytes_max =
        cx.node.quotas.fetch_bytes_max(cx).map_or(bytes_max, |quota| bytes_max.min(quota.max(1)));
    let mut fetch = Fetch {
        session: &session,
        records_left: request.max_records.into(),
        is_exact: request.share_acquire_mode == RECORD_LIMIT,
        bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
        bytes_left: bytes_max,
        loads_count: 0,
        is_urgent: false,
        results: BTreeMap::new(),
        slices: Vec::new(),
    };
    for (id, failure) in session.acknowledge(request.topics, request.is_renew_ack).await {
        let result = fetch.results.entry(id).or_default();
        result.acknowledge_error_code = failure.code();
        result.acknowledge_error_message = failure.message();
    }

    // A client must not receive records long after its authentication has expired.
    let session_ms = settings.connections_reauth_ms_max.unwrap_or(u64::MAX);
    let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0).min(session_ms);
    fetch.run(wait_ms, late_faults).await;
    Ok(fetch.into_response())
}

fn session_update(
    request: &ShareFetchRequest,
    connection: u64,
) -> Result<SessionUpdate, ShareError> {
    if ![BATCH_OPTIMIZED, RECORD_LIMIT].contains(&request.share_acquire_mode) {
        return Err(ShareError::Invalid("unknown share acquire mode"));
    }

    if request.is_renew_ack
        && [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms]
            != [0; 4]
    {
        return Err(ShareError::Invalid(
            "a request that renews locks must set MaxBytes, MinBytes, MaxRecords and MaxWaitMs to \
             0",
        ));
    }

    let mut update = SessionUpdate {
        epoch: request.share_session_epoch,
        connection,
        ..SessionUpdate::default()
    };
    for topic in &request.topics {
        if update.epoch == OPEN_EPOCH
            && topic
                .partitions
                .iter()
                .any(|partition| !partition.acknowledgement_batches.is_empty())
        {
            return Err(ShareError::Invalid(
                "a request that opens a share session cannot acknowledge records",
            ));
        }
        update.added.extend(
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index)),
        );
    }

    for topic in &request.forgotten_topics_data {
        update.forgotten.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
    }
    Ok(update)
}

/// The remaining limits of a fetch, and its results so far.
struct Fetch<'a> {
    session: &'a SessionRequest<'a>,
    records_left: i64,
    is_exact: bool,
    bytes_min: usize,
    bytes_left: usize,
    loads_count: u32,
    /// Whether a partition has a new leader, which the client should learn at once.
    is_urgent: bool,
    /// Partitions that are new in the session, or have an error, acknowledgements or records.
    results: BTreeMap<PartitionId, ResponsePartition>,
    slices: Vec<(PartitionId, FileSlice)>,
}

/// The reasons to wait that one pass over the partitions found.
#[derive(Default)]
struct Attempt {
    is_loading: bool,
    next_lock_expiry: Option<Tick>,
    uncached: Option<Uncached>,
}

/// The partitions in which one pass may acquire records.
#[derive(Clone, Copy)]
enum AcquireFrom {
    /// The logs have less than `min_bytes`.
    Nowhere,
    /// Those in whose queue this fetch is first. Waiting fetches are served in order of arrival, so
    /// that a slow stream of records is spread over the members.
    FirstInQueue,
    /// The fetch has waited for `max_wait_ms`.
    All,
}

impl Fetch<'_> {
    /// Passes over the partitions until it has acquired records, or has no reason to wait longer.
    async fn run(&mut self, wait_ms: u64, late_faults: Option<&LateFaults>) {
        let cx = self.session.cx;
        let waiter = Arc::<Waiter>::default();
        let mut partitions = self.enqueue(&waiter);
        let began = cx.node.clock().tick();
        let mut watch = None;
        loop {
            let now = cx.node.clock().tick();
            if self.is_full() || cx.node.quotas.has_read_too_much(cx, now) {
                return;
            }

            let acquire_from = if now >= began.plus_ms(wait_ms) {
                AcquireFrom::All
            } else if self.has_min_bytes(&partitions, now) {
                AcquireFrom::FirstInQueue
            } else {
                AcquireFrom::Nowhere
            };
            let injected = match late_faults {
                Some(late_faults) => late_faults.take_errors(&waiter),
                None => InjectedErrors::default(),
            };
            let attempt = self.attempt_all(&mut partitions, acquire_from, &injected);
            if self.is_urgent || !self.slices.is_empty() || partitions.is_empty() {
                return;
            }

            if let Some(uncached) = attempt.uncached {
                // If loading keeps failing, the last attempt reads the disk itself and reports the
                // error.
                spawn_blocking_isolated("a disk read", move || {
                    let _ = uncached.load();
                })
                .await;
                self.loads_count += 1;
                continue;
            }

            let deadline =
                began.plus_ms(if attempt.is_loading { wait_ms.max(LOAD_WAIT_MS) } else { wait_ms });
            if now >= deadline {
                return;
            }

            if watch.is_none() {
                // One more attempt follows, so that an append just before this is not missed.
                let watch = &*watch.insert(waiter.watch(0));
                for (_, queued) in &partitions {
                    queued.leader.partition.watch(Reader::Consumer, watch);
                }
                continue;
            }

            let wake_at = attempt.next_lock_expiry.map_or(deadline, |expiry| expiry.min(deadline));
            let timeout = Duration::from_millis(wake_at.ms_since(now));
            let _ = tokio::time::timeout(timeout, waiter.woken()).await;
            // Skipping a long aborted transaction wakes this fetch again and again.
            tokio::task::consume_budget().await;
        }
    }

    /// Tries each partition once, and removes those that fail.
    fn attempt_all(
        &mut self,
        partitions: &mut Vec<(PartitionId, QueuedFetch)>,
        acquire_from: AcquireFrom,
        injected: &InjectedErrors,
    ) -> Attempt {
        let mut attempt = Attempt::default();
        let mut position = 0;
        while let Some((id, queued)) = partitions.get(position) {
            let may_acquire = match acquire_from {
                AcquireFrom::Nowhere => false,
                AcquireFrom::FirstInQueue => queued.is_first(),
                AcquireFrom::All => true,
            };
            let outcome = match injected.of_partition("", id.0, id.1) {
                Some(code) => Err(code.into()),
                None => self.attempt(*id, &queued.leader, may_acquire, &mut attempt),
            };
            match outcome {
                Ok(()) => position += 1,
                Err(failure) => {
                    self.fail(*id, failure);
                    partitions.remove(position);
                }
            }
        }
        attempt
    }

    fn enqueue(&mut self, waiter: &Arc<Waiter>) -> Vec<(PartitionId, QueuedFetch)> {
        let ids = self.session.cx.node.share_service.sessions().fetch_order(&self.session.key);
        let mut partitions = Vec::new();
        for id in ids {
            let leader = match self.session.leader(id) {
                Ok(leader) => leader,
                Err(failure) => {
                    self.fail(id, failure);
                    continue;
                }
            };
            if self.session.added.contains(&id) {
                self.results.entry(id).or_default();
                leader.revalidate();
            }
            partitions.push((id, QueuedFetch::new(leader, waiter)));
        }
        partitions
    }

    fn is_full(&self) -> bool {
        self.records_left <= 0
            || self.bytes_left == 0
            || (!self.slices.is_empty() && DESCRIPTORS.are_very_short())
    }

    /// Whether the logs have `min_bytes` from their first available offsets on. Errors count as
    /// enough, so that they are reported.
    fn has_min_bytes(&self, partitions: &[(PartitionId, QueuedFetch)], now: Tick) -> bool {
        let available = |leader: &ShareLeader| {
            let from = leader
                .fetch(now, &self.session.config, |share| share.plan(&self.acquire_params()))
                .ok()???
                .offsets
                .start;
            let params = SpanParams {
                bytes_max: self.bytes_min,
                ..self.span_params(leader, from..i64::MAX)
            };
            let Ok(span) = leader.partition.read_span(&params) else { return Some(self.bytes_min) };
            span.map(|span| if span.has_more { self.bytes_min } else { span.slice.bytes_len })
        };
        if self.bytes_min <= 1 {
            return true;
        }
        let mut bytes_len = 0;
        for (_, queued) in partitions {
            bytes_len += available(&queued.leader).unwrap_or(0);
        }
        bytes_len >= self.bytes_min
    }

    fn attempt(
        &mut self,
        id: PartitionId,
        leader: &ShareLeader,
        may_acquire: bool,
        attempt: &mut Attempt,
    ) -> Result<(), Failure> {
        if self.is_full() || attempt.uncached.is_some() {
            return Ok(());
        }

        let node = &self.session.cx.node;
        let now = node.clock().tick();
        let offsets =
            leader.partition.offsets(Some(leader.epoch)).map_err(|error| to_wire::read(&error))?;
        let outcome = leader.fetch(now, &self.session.config, |share| {
            share.archive(0..offsets.log_start.get());
            attempt.next_lock_expiry =
                attempt.next_lock_expiry.into_iter().chain(share.next_deadline()).min();
            if may_acquire { self.acquire(leader, share, now) } else { Ok(None) }
        })?;
        match outcome {
            None => attempt.is_loading = true,
            Some(Ok(None)) => (),
            Some(Ok(Some((slice, acquired)))) => {
                self.records_left -= acquired
                    .iter()
                    .map(|range| range.last_offset - range.first_offset + 1)
                    .sum::<i64>();
                self.bytes_left = self.bytes_left.saturating_sub(slice.bytes_len);
                self.results.entry(id).or_default().acquired_records = acquired;
                self.slices.push((id, slice));
            }
            Some(Err(PartitionReadError::Read(ReadError::OnDisk(uncached)))) => {
                attempt.uncached = Some(uncached)
            }
            Some(Err(error)) => {
                if let PartitionReadError::Read(ReadError::Io(error)) = &error {
                    node.partitions.report_read_error(&leader.partition, error);
                }
                return Err(to_wire::read(&error).into());
            }
        }
        Ok(())
    }

    fn acquire(
        &self,
        leader: &ShareLeader,
        share: &mut SharePartition,
        now: Tick,
    ) -> Result<Option<(FileSlice, Vec<AcquiredRecords>)>, PartitionReadError> {
        let params = self.acquire_params();
        for _ in 0..READS_MAX {
            let Some(plan) = share.plan(&params) else { break };
            let Some(span) =
                leader.partition.read_span(&self.span_params(leader, plan.offsets.clone()))?
            else {
                break;
            };
            let acquired = share.acquire(now, &params, &plan, span.offsets, &span.skipped);
            if !acquired.is_empty() {
                return Ok(Some((span.slice, acquired)));
            }
        }
        Ok(None)
    }

    fn acquire_params(&self) -> AcquireParams<'_> {
        AcquireParams {
            member: &self.session.key.member,
            records_max: self.records_left,
            is_exact: self.is_exact,
            config: &self.session.config,
        }
    }

    fn span_params(&self, leader: &ShareLeader, offsets: std::ops::Range<i64>) -> SpanParams {
        SpanParams {
            epoch: leader.epoch,
            offsets,
            bytes_max: self.bytes_left,
            first_batch_always: self.slices.is_empty(),
            is_read_committed: self.session.config.is_read_committed,
            source: ReadFrom::after_loads(self.loads_count),
        }
    }

    fn fail(&mut self, id: PartitionId, failure: Failure) {
        self.is_urgent |= is_leadership_error(failure.0);
        let result = self.results.entry(id).or_default();
        result.error_code = failure.code();
        result.error_message = failure.message();
        result.acquired_records.clear();
    }

    fn into_response(mut self) -> WithRecords<ShareFetchResponse> {
        let cx = self.session.cx;
        let mut slices = Vec::new();
        let mut copied_len = 0;
        let mut redirects = Redirects::default();
        for (id, slice) in std::mem::take(&mut self.slices) {
            match response_records(&slice, &mut slices, &mut copied_len) {
                Ok(records) => self.results.entry(id).or_default().records = records,
                Err(error) => {
                    cx.node.partitions.faults().send_failed(&slice, error);
                    self.fail(id, ErrorCode::KafkaStorageError.into());
                }
            }
        }

        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for (id, result) in self.results {
            let current_leader =
                redirects.add(cx, id, &[result.error_code, result.acknowledge_error_code]);
            let result = ResponsePartition { partition_index: id.1, current_leader, ..result };
            topics.entry(id.0).or_default().push(result);
        }

        let response = ShareFetchResponse {
            acquisition_lock_timeout_ms: self.session.config.lock_ms.cast_signed(),
            responses: topics
                .into_iter()
                .map(|(topic_id, partitions)| ResponseTopic { topic_id, partitions })
                .collect(),
            node_endpoints: redirects.endpoints(cx),
            ..Default::default()
        };
        WithRecords { response, slices, copied_len }
    }
}
