//! Key 0, Produce: validates and appends one batch per partition, and responds as `acks` requires.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::reply::{Close, Reply, Responder, Resume};
use crate::broker::drivers::txn::{InTxn, producer_error_code};
use crate::broker::log::{
    AppendError, InvalidBatch, Log, ValidBatch, ValidationConfig, validate_within,
};
use crate::broker::replica::Acks;
use crate::broker::runtime::pool::BlockingPool;
use crate::broker::storage::partition::{Partition, WriteError, Written};
use crate::broker::storage::partitions::Topic;
use crate::broker::to_wire;
use crate::host::Instant;
use crate::protocol::api::k00_produce::{
    ProduceRequest, ProduceResponse, RequestTopicData, ResponseCurrentLeader, ResponseNodeEndpoint,
    ResponsePartitionResponse, ResponseRecordError, ResponseTopic, ZSTD_VERSION,
};
use crate::protocol::codec::Wire as _;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchView, ProducerStamp};
use crate::security::AclOperation;
use crate::types::{BrokerId, Offset, Tick, TopicId, TopicName, WallMs};

use super::leader_endpoints;

/// First version that names topics by id.
const TOPIC_ID_VERSION: i16 = 13;
/// First version whose clients understand TRANSACTION_ABORTABLE (KIP-890).
const ABORTABLE_VERSION: i16 = 11;
/// First version in which the broker adds partitions to the transaction for the client (KIP-890).
const ADDING_VERSION: i16 = 12;
/// The most that one batch may decompress to on the connection's task: four times the default batch
/// limit of clients, and about 10 ms of work.
const INLINE_BYTES_MAX: usize = 4 << 20;
/// After a request has run for this long, no further batch is decompressed inline.
const INLINE_DECOMPRESS_MS_MAX: u64 = 10;
/// After this long, all remaining batches are offloaded. A partition's first batch in an epoch
/// creates files, and a request may have thousands of those.
const INLINE_MS_MAX: u64 = 100;

/// The position of a partition's result in the response.
#[derive(Clone, Copy)]
struct ResultPosition {
    topic: usize,
    partition: usize,
}

/// A batch that is validated on a thread pool, because it is expensive or because its request has
/// used its time budget.
struct OffloadedBatch {
    position: ResultPosition,
    partition: Arc<Partition>,
    records: Bytes,
    /// Whether the batch is known to exceed [`INLINE_BYTES_MAX`].
    is_large: bool,
}

/// A transaction's first batch in a partition, which the coordinator must verify.
struct UnverifiedBatch {
    position: ResultPosition,
    partition: Arc<Partition>,
    batch: ValidBatch,
}

/// An appended batch that awaits a flush, replication or both.
struct UncommittedBatch {
    position: ResultPosition,
    partition: Arc<Partition>,
    written: Written,
}

/// The state of a request. Each batch passes through those of the three queues that it needs, in
/// field order.
#[derive(Default)]
struct Progress {
    transactional_id: Option<String>,
    response: ProduceResponse,
    offloaded: VecDeque<OffloadedBatch>,
    unverified: Vec<UnverifiedBatch>,
    uncommitted: Vec<UncommittedBatch>,
    /// The errors that request faults return for batches that are stored.
    injected_after_write: Vec<(ResultPosition, ErrorCode)>,
}

/// The parameters that apply to all batches of a request.
#[derive(Clone, Copy)]
struct ProduceParams {
    version: i16,
    acks: Acks,
    is_transactional: bool,
    began: Tick,
    deadline: Tick,
}

impl ProduceParams {
    /// Fails if `acks` is invalid.
    fn new(
        cx: &Context,
        version: i16,
        request: &ProduceRequest,
    ) -> Result<ProduceParams, ErrorCode> {
        let began = cx.node.clock().tick();
        Ok(ProduceParams {
            version,
            acks: Acks::try_from(request.acks).map_err(|_| ErrorCode::InvalidRequiredAcks)?,
            is_transactional: request.transactional_id.is_some(),
            began,
            deadline: began.plus_ms(u64::try_from(request.timeout_ms).unwrap_or(0)),
        })
    }
}

/// Validates and appends the batches that can be handled inline. Responds immediately unless some
/// batch has to wait.
pub fn begin(
    cx: &Arc<Context>,
    responder: Responder,
    request: ProduceRequest,
    out: &mut ResponseBuffer,
    coalescer: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    let version = responder.version;
    let params = ProduceParams::new(cx, version, &request);
    coalescer.expects_no_response = params.is_ok_and(|params| params.acks == Acks::None);
    let txn_authorized = match &request.transactional_id {
        Some(id) => cx.may(AclOperation::Write, AclResource::Transaction(id)),
        None => Ok(()),
    };

    let mut progress =
        Progress { transactional_id: request.transactional_id, ..Progress::default() };
    for requested in by_topic(request.topic_data, version) {
        let table = cx.node.partitions.table();
        let topic = if version >= TOPIC_ID_VERSION {
            table.topic_by_id(requested.topic_id)
        } else {
            table.topic(&requested.name)
        };
        let authorized = match txn_authorized {
            Ok(()) => authorize_topic(cx, version, topic, &requested.name),
            Err(code) => Err(code),
        };
        progress.write_topic(cx, authorized.and(params), topic, requested, coalescer);
    }

    match params {
        Ok(params) => next_step(cx, responder, params, progress, out),
        Err(_) => Ok(responder.send(cx, progress.response.into(), out)),
    }
}

/// Authorizes writes to a topic, which need not exist.
fn authorize_topic(
    cx: &Context,
    version: i16,
    topic: Option<&Arc<Topic>>,
    requested_name: &str,
) -> Result<(), ErrorCode> {
    let name = match topic {
        Some(topic) => topic.name.as_str(),
        None if version < TOPIC_ID_VERSION => requested_name,
        // An unknown topic id has no name to authorize.
        None => return Ok(()),
    };
    cx.may(AclOperation::Write, AclResource::Topic(name))
}

/// Starts the next stage that any batch needs, or completes the request.
fn next_step(
    cx: &Arc<Context>,
    responder: Responder,
    params: ProduceParams,
    mut progress: Progress,
    out: &mut ResponseBuffer,
) -> Result<Reply, Close> {
    // One batch at a time, so that other clients share the pool.
    if let Some(offloaded) = progress.offloaded.pop_front() {
        return Ok(Reply::Suspended(Box::pin(validate_offloaded(
            Arc::clone(cx),
            responder,
            params,
            offloaded,
            progress,
        ))));
    }

    if !progress.unverified.is_empty() {
        return Ok(Reply::Suspended(Box::pin(verify_transaction(
            Arc::clone(cx),
            responder,
            params,
            progress,
        ))));
    }

    if params.acks == Acks::None {
        progress.fail_stored_batches();
    }

    match params.acks {
        // With acks=0, closing the connection is the only way to make the client refresh its
        // metadata.
        Acks::None if progress.has_failed() => {
            progress.count_failures(cx);
            responder.record(cx, || progress.response.first_error_code());
            Err(Close)
        }
        Acks::None => Ok(responder.send_nothing(cx, out)),
        Acks::Leader | Acks::All if progress.uncommitted.is_empty() => {
            Ok(responder.send(cx, progress.into_response(cx).into(), out))
        }
        Acks::Leader | Acks::All => {
            Ok(Reply::Pipelined(Box::pin(finish(Arc::clone(cx), responder, params, progress))))
        }
    }
}

impl Progress {
    /// Appends or queues the batches of one topic, and adds the topic to the response. If `params`
    /// is an error, it rejects every batch.
    fn write_topic(
        &mut self,
        cx: &Context,
        params: Result<ProduceParams, ErrorCode>,
        topic: Option<&Arc<Topic>>,
        requested: RequestTopicData,
        coalescer: &mut WriteCoalescer,
    ) {
        let RequestTopicData { name, topic_id, partition_data: partitions } = requested;
        let mut results = Vec::with_capacity(partitions.len());
        for data in partitions {
            let index = data.index;
            let partition_ref = (name.as_str(), topic_id, index);
            let no_records = Bytes::new();
            let records = data.records.bytes().unwrap_or(&no_records);
            let position =
                ResultPosition { topic: self.response.responses.len(), partition: results.len() };

            let injected = coalescer.injected.of_partition(&name, topic_id, index);
            let result = match (injected, params) {
                (Some(code), _) | (None, Err(code)) => rejected(code),
                (None, Ok(params)) => {
                    let outcome = write(cx, params, partition_ref, topic, records, coalescer);
                    self.route(position, outcome, params.acks)
                }
            };

            // Clients differ in the errors that they retry, and librdkafka takes the success of a
            // later batch as proof that this one was stored.
            if is_retriable(result.error_code) || injected.is_some() {
                coalescer.gaps.record_rejected(partition_ref, records);
            }
            if let Some(code) = coalescer.injected_after_write.of_partition(&name, topic_id, index)
            {
                self.injected_after_write.push((position, code));
            }
            results.push(ResponsePartitionResponse { index, ..result });
        }

        self.response.responses.push(ResponseTopic {
            name,
            topic_id,
            partition_responses: results,
        });
    }

    /// Queues a batch for its next stage, and returns its provisional result.
    fn route(
        &mut self,
        position: ResultPosition,
        outcome: AppendResult,
        acks: Acks,
    ) -> ResponsePartitionResponse {
        match outcome {
            Ok((partition, written)) => {
                let result = success_result(&written);
                if written.must_wait(acks) {
                    self.uncommitted.push(UncommittedBatch { position, partition, written });
                }
                return result;
            }
            Err(NotWritten::Rejected(result)) => return *result,
            Err(NotWritten::Offloaded { partition, records, is_large }) => {
                self.offloaded.push_back(OffloadedBatch { position, partition, records, is_large })
            }
            Err(NotWritten::NeedsVerification(partition, batch)) => {
                self.unverified.push(UnverifiedBatch { position, partition, batch: *batch })
            }
        }
        ResponsePartitionResponse::default()
    }

    /// Returns the topic name and id at a position, as the request gave them.
    fn topic_at(&self, position: ResultPosition) -> (String, TopicId) {
        self.response
            .responses
            .get(position.topic)
            .map(|topic| (topic.name.clone(), topic.topic_id))
            .unwrap_or_default()
    }

    /// Replaces the result at a position.
    fn set_result(&mut self, position: ResultPosition, result: ResponsePartitionResponse) {
        let topic = self.response.responses.get_mut(position.topic);
        if let Some(known) =
            topic.and_then(|topic| topic.partition_responses.get_mut(position.partition))
        {
            *known = ResponsePartitionResponse { index: known.index, ..result };
        }
    }

    /// Replaces successes with the errors of request faults. A real error stays, because the
    /// injected one may tell the producer that the batch is stored.
    fn fail_stored_batches(&mut self) {
        for (position, code) in std::mem::take(&mut self.injected_after_write) {
            let topic = self.response.responses.get(position.topic);
            let result = topic.and_then(|topic| topic.partition_responses.get(position.partition));
            if result.is_some_and(|result| result.error_code == ErrorCode::None.code()) {
                self.set_result(position, rejected(code));
            }
        }
    }

    fn results(&self) -> impl Iterator<Item = &ResponsePartitionResponse> {
        self.response.responses.iter().flat_map(|topic| &topic.partition_responses)
    }

    fn has_failed(&self) -> bool {
        self.results().any(|result| result.error_code != ErrorCode::None.code())
    }

    fn count_failures(&self, cx: &Context) {
        let Some(metrics) = &cx.node.request_metrics else { return };
        for result in self.results() {
            metrics.produced(result.error_code.into());
        }
    }

    /// Returns the response, with the endpoints of the leaders that it names (KIP-951).
    fn into_response(mut self, cx: &Context) -> ProduceResponse {
        self.fail_stored_batches();
        if self.has_failed() {
            self.count_failures(cx);
            let leaders = self
                .results()
                .filter_map(|result| BrokerId::new(result.current_leader.leader_id))
                .collect();
            let endpoint =
                |node_id, host, port, rack| ResponseNodeEndpoint { node_id, host, port, rack };
            self.response.node_endpoints = leader_endpoints(cx, &leaders, endpoint);
        }
        self.response
    }
}

/// Merges repeated topics and keeps the request order. As in Kafka, the last batch for a partition
/// replaces earlier ones.
fn by_topic(topics: Vec<RequestTopicData>, version: i16) -> Vec<RequestTopicData> {
    let is_sorted = |topic: &RequestTopicData| {
        topic.partition_data.is_sorted_by(|one, next| one.index < next.index)
    };
    if matches!(&topics[..], [only] if is_sorted(only)) {
        return topics;
    }

    let mut merged: Vec<RequestTopicData> = Vec::new();
    let mut positions = BTreeMap::new();
    let mut seen: BTreeMap<(usize, i32), usize> = BTreeMap::new();
    for RequestTopicData { name, topic_id, partition_data } in topics {
        let key = if version >= TOPIC_ID_VERSION {
            (String::new(), topic_id)
        } else {
            (name.clone(), TopicId::ZERO)
        };
        let position = *positions.entry(key).or_insert(merged.len());
        if position == merged.len() {
            merged.push(RequestTopicData { name, topic_id, partition_data: Vec::new() });
        }

        let Some(RequestTopicData { partition_data: partitions, .. }) = merged.get_mut(position)
        else {
            continue;
        };
        for data in partition_data {
            match seen.get(&(position, data.index)).and_then(|at| partitions.get_mut(*at)) {
                Some(earlier) => *earlier = data,
                None => {
                    seen.insert((position, data.index), partitions.len());
                    partitions.push(data);
                }
            }
        }
    }
    merged
}

/// Validates a batch on a thread pool, and returns the continuation that appends it.
async fn validate_offloaded(
    cx: Arc<Context>,
    responder: Responder,
    params: ProduceParams,
    offloaded: OffloadedBatch,
    mut progress: Progress,
) -> Resume {
    // Small batches have their own pool. In a shared queue, each of a request's hundreds could wait
    // for another client's large batch.
    let pools = &cx.node.pools;
    let mut valid = if offloaded.is_large {
        None
    } else {
        validate_on(&pools.overflow, &cx, params.version, &offloaded, INLINE_BYTES_MAX).await
    };
    if valid.is_none() {
        valid = validate_on(&pools.cpu, &cx, params.version, &offloaded, usize::MAX).await;
    }

    // The job may have finished before it was awaited, in which case this task has not yielded yet.
    tokio::task::yield_now().await;
    let OffloadedBatch { position, partition, records, .. } = offloaded;
    Box::new(move |out, coalescer| {
        let (name, topic_id) = progress.topic_at(position);
        let partition_ref = (name.as_str(), topic_id, partition.tp().partition.get());
        let outcome = match valid {
            Some(Ok(batch)) => store(
                &partition,
                partition_ref,
                batch,
                params.acks,
                (cx.node.clock().tick(), cx.node.clock().wall()),
                coalescer,
            ),
            Some(Err(error)) => Err(invalid(&error, &partition)),
            None => Err(ErrorCode::UnknownServerError.into()),
        };
        let result = progress.route(position, outcome, params.acks);
        if is_retriable(result.error_code) {
            coalescer.gaps.record_rejected(partition_ref, &records);
        }
        progress.set_result(position, result);
        next_step(&cx, responder, params, progress, out)
    })
}

/// Validates a batch on `pool`, and charges the time to the client's quota. Returns `None` if that
/// needs more work than `work_bytes_max`, or if the job does not complete.
async fn validate_on(
    pool: &BlockingPool,
    cx: &Arc<Context>,
    version: i16,
    batch: &OffloadedBatch,
    work_bytes_max: usize,
) -> Option<Result<ValidBatch, InvalidBatch>> {
    let cx = Arc::clone(cx);
    let records = batch.records.clone();
    let rules = batch.partition.rules();
    let job = move || {
        let began = Instant::now();
        let config = validation_config(version, &rules);
        let valid = validate_within(&records, &config, cx.node.clock().wall(), work_bytes_max);
        if cx.node.quotas.in_force() {
            cx.node.quotas.record_time(&cx, began.elapsed());
        }
        valid.transpose()
    };
    pool.run(job).await.flatten()
}

/// Verifies a transaction's first batches with its coordinator, and returns the continuation that
/// appends the verified ones.
async fn verify_transaction(
    cx: Arc<Context>,
    responder: Responder,
    params: ProduceParams,
    mut progress: Progress,
) -> Resume {
    let ProduceParams { version, acks, .. } = params;
    let mode = if version < ADDING_VERSION { InTxn::Verify } else { InTxn::Add };
    // A producer has one id and epoch at a time. Kafka also rejects a request that has several.
    let producer_of = |opening: &UnverifiedBatch| {
        (opening.batch.header.producer_id, opening.batch.header.producer_epoch)
    };
    let (id, epoch) = progress.unverified.first().map(producer_of).unwrap_or_default();
    let unverified: Vec<_> =
        progress.unverified.extract_if(.., |opening| producer_of(opening) == (id, epoch)).collect();
    for other in std::mem::take(&mut progress.unverified) {
        progress.set_result(other.position, rejected(ErrorCode::InvalidProducerIdMapping));
    }

    let partitions: Vec<_> = unverified
        .iter()
        .map(|opening| (Arc::clone(&opening.partition), opening.batch.header.base_sequence))
        .collect();
    let transactional_id = progress.transactional_id.as_deref().unwrap_or_default();
    let by = ProducerStamp { id, epoch, base_sequence: 0 };
    super::restored::ensure_transactions_topic(&cx.node).await;
    let proofs =
        cx.node.txn_service.verify_transaction(mode, transactional_id, by, &partitions).await;
    Box::new(move |out, coalescer| {
        for (UnverifiedBatch { position, partition, batch }, proof) in
            unverified.into_iter().zip(proofs)
        {
            let tick = cx.node.clock().tick();
            let now = cx.node.clock().wall();
            let header = batch.header;
            let (name, topic_id) = progress.topic_at(position);
            let index = partition.tp().partition.get();
            let written = match proof {
                Ok(proof) => partition
                    .append(&ValidBatch { proof, ..batch }, acks, tick, now)
                    .map_err(|error| not_written(&error)),
                Err(code) => Err(unconfirmed(code, mode, version)),
            };
            let result = progress.route(
                position,
                written.map(|written| (partition, written)).map_err(NotWritten::from),
                acks,
            );
            if is_retriable(result.error_code) {
                coalescer.gaps.record_rejected_batch((name.as_str(), topic_id, index), &header);
            }
            progress.set_result(position, result);
        }
        next_step(&cx, responder, params, progress, out)
    })
}

fn unconfirmed(code: ErrorCode, mode: InTxn, version: i16) -> ResponsePartitionResponse {
    // As in Kafka, NOT_ENOUGH_REPLICAS makes every client retry without looking for another leader.
    let code =
        producer_error_code(code, mode, version >= ABORTABLE_VERSION, ErrorCode::NotEnoughReplicas);
    let error_message = Some(format!(
        "the transaction coordinator did not confirm that this partition is in the transaction: \
         {code}"
    ));
    ResponsePartitionResponse { error_message, ..rejected(code) }
}

/// The partition and result of an append, or why the batch was not appended.
type AppendResult = Result<(Arc<Partition>, Written), NotWritten>;

/// Why a batch was not appended.
enum NotWritten {
    /// It was rejected with this result.
    Rejected(Box<ResponsePartitionResponse>),
    /// It needs validation on a thread pool.
    Offloaded { partition: Arc<Partition>, records: Bytes, is_large: bool },
    /// It starts a transaction in this partition and needs verification.
    NeedsVerification(Arc<Partition>, Box<ValidBatch>),
}

impl From<ResponsePartitionResponse> for NotWritten {
    fn from(result: ResponsePartitionResponse) -> NotWritten {
        NotWritten::Rejected(Box::new(result))
    }
}

impl From<ErrorCode> for NotWritten {
    fn from(code: ErrorCode) -> NotWritten {
        rejected(code).into()
    }
}

fn rejected(code: ErrorCode) -> ResponsePartitionResponse {
    ResponsePartitionResponse {
        error_code: code.code(),
        base_offset: -1,
        ..ResponsePartitionResponse::default()
    }
}

/// Returns whether clients retry a batch unchanged after this error.
fn is_retriable(code: i16) -> bool {
    use ErrorCode::{
        ConcurrentTransactions, KafkaStorageError, NotEnoughReplicas, NotLeaderOrFollower,
        UnknownTopicId, UnknownTopicOrPartition,
    };
    matches!(
        ErrorCode::from(code),
        NotLeaderOrFollower
            | NotEnoughReplicas
            | UnknownTopicOrPartition
            | UnknownTopicId
            | KafkaStorageError
            | ConcurrentTransactions
    )
}

/// A partition as the request identifies it: the topic name or id, and the index.
type PartitionRef<'a> = (&'a str, TopicId, i32);

/// Looks up the partition, validates the batch if that is cheap, and appends it.
fn write(
    cx: &Context,
    params: ProduceParams,
    partition_ref: PartitionRef<'_>,
    topic: Option<&Arc<Topic>>,
    records: &Bytes,
    coalescer: &mut WriteCoalescer,
) -> AppendResult {
    let ProduceParams { version, acks, .. } = params;
    let (name, _, index) = partition_ref;
    let unknown = if version >= TOPIC_ID_VERSION {
        ErrorCode::UnknownTopicId
    } else {
        ErrorCode::UnknownTopicOrPartition
    };

    let internal = |name: &str| TopicName::new(name).is_ok_and(|name| name.is_internal());
    let Some(topic) = topic else {
        return Err(if internal(name) { ErrorCode::InvalidTopicException } else { unknown }.into());
    };
    if topic.name.is_internal() {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    let Some(partition) = topic.partition(index) else {
        return Err(missing_replica(cx, topic, index));
    };
    if !params.is_transactional && is_transactional_batch(records) {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed.into());
    }

    let tick = cx.node.clock().tick();
    let now = cx.node.clock().wall();
    let offloaded = |is_large| NotWritten::Offloaded {
        partition: Arc::clone(partition),
        records: records.clone(),
        is_large,
    };
    if tick.ms_since(params.began) >= INLINE_MS_MAX {
        return Err(offloaded(false));
    }

    let work_bytes_max =
        if tick.ms_since(params.began) < INLINE_DECOMPRESS_MS_MAX { INLINE_BYTES_MAX } else { 0 };
    let valid = validate_within(
        records,
        &validation_config(version, &partition.rules()),
        now,
        work_bytes_max,
    );
    let batch = valid
        .map_err(|error| invalid(&error, partition))?
        .ok_or_else(|| offloaded(work_bytes_max > 0))?;
    store(partition, partition_ref, batch, acks, (tick, now), coalescer)
}

/// Builds the result for a partition that has no open replica on this node.
fn missing_replica(cx: &Context, topic: &Topic, index: i32) -> NotWritten {
    let Some(not_leader) = cx.node.metadata.not_leader_error(topic, index) else {
        return ErrorCode::UnknownTopicOrPartition.into();
    };
    let leads = matches!(
        not_leader,
        crate::broker::replica::ReplicaError::NotLeader { leader, .. } if leader == Some(cx.node.id())
    );
    if leads && cx.node.partitions.lacks_some() {
        let message = "the leader cannot open this partition, possibly because its disk is full; \
             see the broker log";
        let result = rejected(ErrorCode::KafkaStorageError);
        return ResponsePartitionResponse { error_message: Some(message.to_owned()), ..result }
            .into();
    }
    not_written(&not_leader.into()).into()
}

/// Returns a topic's validation config, adjusted for the request version.
fn validation_config(version: i16, rules: &ValidationConfig) -> Cow<'_, ValidationConfig> {
    if version >= ZSTD_VERSION {
        Cow::Borrowed(rules)
    } else {
        Cow::Owned(ValidationConfig { zstd_allowed: false, ..rules.clone() })
    }
}

/// Appends a validated batch, unless it would overtake a rejected one.
fn store(
    partition: &Arc<Partition>,
    partition_ref: PartitionRef<'_>,
    batch: ValidBatch,
    acks: Acks,
    (tick, now): (Tick, WallMs),
    coalescer: &mut WriteCoalescer,
) -> AppendResult {
    let is_missed = || partition.lacks_earlier_batch(&batch.header);
    let is_held_back = coalescer.gaps.holds_back(partition_ref, &batch.header, is_missed);
    if is_held_back {
        // NOT_ENOUGH_REPLICAS makes every client retry without looking for another leader.
        let error_message = Some(
            "an earlier batch from this producer was rejected and must be retried first".to_owned(),
        );
        return Err(ResponsePartitionResponse {
            error_message,
            ..rejected(ErrorCode::NotEnoughReplicas)
        }
        .into());
    }

    let producer_id = batch.header.producer_id;
    if producer_id >= 0
        && Log::is_producer_state_full()
        && partition.offsets(None).is_ok()
        && partition.with_log(|log| log.admits_producer(producer_id)) == Some(false)
    {
        return Err(out_of_memory("to track another idempotent producer"));
    }

    let written = if coalescer.has_next {
        let buffered = partition.append_buffered(&batch, acks, tick, now);
        if buffered.is_ok() {
            coalescer.track(partition);
        }
        buffered
    } else {
        partition.append(&batch, acks, tick, now)
    };

    match written {
        Ok(written) => {
            partition.produced_bytes.fetch_add(batch.bytes.len() as u64, Ordering::Relaxed);
            Ok((Arc::clone(partition), written))
        }
        Err(WriteError::Append(AppendError::NoTransaction { .. })) => {
            Err(NotWritten::NeedsVerification(Arc::clone(partition), Box::new(batch)))
        }
        Err(error) => Err(not_written(&error).into()),
    }
}

/// Kafka has no error code for this. All clients retry after a storage error.
fn out_of_memory(purpose: &str) -> NotWritten {
    let error_message = Some(format!("the broker does not have enough memory {purpose}"));
    ResponsePartitionResponse { error_message, ..rejected(ErrorCode::KafkaStorageError) }.into()
}

fn not_written(error: &WriteError) -> ResponsePartitionResponse {
    let mut result = rejected(to_wire::write(error));
    if let WriteError::Rejected(crate::broker::replica::ReplicaError::NotLeader { leader, epoch }) =
        error
    {
        result.current_leader = ResponseCurrentLeader {
            leader_id: leader.map_or(-1, BrokerId::get),
            leader_epoch: epoch.get(),
        };
    }
    result.error_message = Some(error.to_string());
    result
}

/// Returns whether the first batch has the transactional flag. Kafka checks this before it
/// validates the batch.
fn is_transactional_batch(records: &[u8]) -> bool {
    BatchView::first(records).is_ok_and(|batch| batch.header().attributes.is_transactional())
}

/// Builds the result for an invalid batch. It lists the offending records, if they are known
/// (KIP-467).
fn invalid(error: &InvalidBatch, partition: &Partition) -> NotWritten {
    if error.is_out_of_memory() {
        return out_of_memory("to decompress or convert this batch");
    }
    let indexes: &[i32] = match error {
        InvalidBatch::NullKeys { indexes } | InvalidBatch::Timestamps { indexes } => indexes,
        _ => &[],
    };
    let log_start = if indexes.is_empty() { None } else { partition.with_log(|log| log.start()) };
    let record_errors = indexes.iter().map(|index| ResponseRecordError {
        batch_index: *index,
        batch_index_error_message: Some(error.to_string()),
    });
    NotWritten::from(ResponsePartitionResponse {
        record_errors: record_errors.collect(),
        log_start_offset: log_start.map_or(-1, Offset::get),
        error_message: Some(error.to_string()),
        ..rejected(to_wire::invalid_batch(error))
    })
}

fn success_result(written: &Written) -> ResponsePartitionResponse {
    ResponsePartitionResponse {
        base_offset: written.appended.first.get(),
        log_append_time_ms: written.appended.append_time.map_or(-1, |time| time.0),
        log_start_offset: written.log_start.get(),
        ..ResponsePartitionResponse::default()
    }
}

/// Waits for flushes and replication, and encodes the response.
async fn finish(
    cx: Arc<Context>,
    responder: Responder,
    ProduceParams { acks, deadline, .. }: ProduceParams,
    mut progress: Progress,
) -> Result<ResponseBuffer, Close> {
    let uncommitted = std::mem::take(&mut progress.uncommitted);
    // Start all waits now. A batch that is committed must count as a success even if its leader
    // changes while another partition is awaited.
    let mut started = Vec::with_capacity(uncommitted.len());
    for UncommittedBatch { partition, written, .. } in &uncommitted {
        let mut flush = None;
        if written.needs_flush {
            flush = Some(cx.node.flushes.begin(partition, written.end(), cx.node.clock().wall()));
        }
        let mut committed = None;
        if acks == Acks::All {
            let tick = cx.node.clock().tick();
            committed = Some(partition.committed(written.end(), written.epoch, tick, deadline));
        }
        started.push((flush, committed));
    }

    for (UncommittedBatch { position, partition, .. }, (flush, committed)) in
        uncommitted.iter().zip(started)
    {
        let mut code = ErrorCode::None;
        if let Some(flush) = flush
            && !flush.succeeds().await
        {
            code = ErrorCode::KafkaStorageError;
        }
        if let Some(committed) = committed
            && code == ErrorCode::None
        {
            code = to_wire::outcome(committed.await);
        }
        // A failed sync ends the wait as a leader change does.
        if code.is_error() && partition.with_log(Log::is_poisoned) == Some(true) {
            code = ErrorCode::KafkaStorageError;
        }
        if code.is_error() {
            let mut result = rejected(code);
            if code == ErrorCode::NotLeaderOrFollower
                && let Some((leader, epoch)) = partition.leader()
            {
                result.current_leader =
                    ResponseCurrentLeader { leader_id: leader.get(), leader_epoch: epoch.get() };
            }
            progress.set_result(*position, result);
        }
    }
    Ok(responder.encode(&cx, progress.into_response(&cx).into()))
}
