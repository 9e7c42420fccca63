//! Key 0, Produce: each partition's batch is checked whole, appended, and answered as far as `acks` asks.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::AclOperation;
use crate::log::{AppendError, InvalidBatch, ValidBatch, validate};
use crate::replica::Acks;
use crate::types::{BrokerId, Offset, Tick, TopicId, TopicName};
use crate::wire::api::k00_produce::{
    ProduceRequest, ProduceResponse, RequestPartitionData, ResponseCurrentLeader, ResponseNodeEndpoint, ResponsePartitionResponse,
    ResponseRecordError, ResponseTopic,
};
use crate::wire::error::ErrorCode;
use crate::wire::records::{BatchView, ProducerStamp};

use super::super::context::Context;
use super::super::dispatch::{Answer, Close, Outcome, Step};
use super::super::partition::{Partition, WriteError, Written};
use super::super::partitions::Topic;
use super::super::rights::On;
use super::super::to_wire;
use super::super::turn::Turn;
use super::super::txn::InTxn;
use super::{elsewhere, leader_endpoints};

/// First version that may carry zstd (KIP-110).
const ZSTD_VERSION: i16 = 7;
/// First version that names topics by id.
const TOPIC_ID_VERSION: i16 = 13;
/// First version whose clients take TRANSACTION_ABORTABLE (KIP-890).
const ABORTABLE_VERSION: i16 = 11;
/// First version whose clients leave it to the broker to add partitions to a transaction (KIP-890).
const ADDING_VERSION: i16 = 12;

/// Where the answer for a partition stands in the response.
#[derive(Clone, Copy)]
struct Place {
    topic: usize,
    partition: usize,
}

/// The first batch that a transaction brings to a partition: its coordinator has to be asked.
struct Opening {
    place: Place,
    on: Arc<Partition>,
    batch: ValidBatch,
}

/// A batch that is written, and whose answer must wait: for the disk, for other replicas, or for both.
struct Waiting {
    place: Place,
    on: Arc<Partition>,
    written: Written,
}

/// Writes what can be written; the answer comes at once unless it has to wait.
pub fn begin(cx: &Arc<Context>, version: i16, request: ProduceRequest, turn: &mut Turn) -> Step<ProduceResponse> {
    let acks = Acks::try_from(request.acks);
    let now = cx.node.clock().tick();
    let mut response = ProduceResponse::default();
    let (mut waiting, mut openings) = (Vec::new(), Vec::new());
    let mut failed = false;
    let transactional = request.transactional_id.is_some();
    let txn_denied = request.transactional_id.as_deref().and_then(|id| cx.may(AclOperation::Write, On::Transaction(id)).err());
    for (name, topic_id, partitions) in by_topic(request.topic_data, version) {
        let table = cx.node.partitions.table();
        let topic = if TOPIC_ID_VERSION <= version { table.topic_by_id(topic_id) } else { table.topic(&name) };
        // An id that is unknown belongs to nothing that one could have rights on.
        let named = topic.map(|topic| topic.name.as_str()).or((version < TOPIC_ID_VERSION).then_some(&name));
        let denied = txn_denied.or_else(|| named.and_then(|named| cx.may(AclOperation::Write, On::Topic(named)).err()));
        let mut answers = Vec::with_capacity(partitions.len());
        for data in partitions {
            let index = data.index;
            let place = Place { topic: response.responses.len(), partition: answers.len() };
            let answer = match (&acks, denied) {
                (_, Some(code)) => refused(code),
                (Err(_), None) => refused(ErrorCode::InvalidRequiredAcks),
                (Ok(acks), None) => match write(cx, version, (&name, topic), data, *acks, transactional, turn.more) {
                    Ok((on, written)) => {
                        if turn.more {
                            turn.gathered(&on);
                        }
                        let answer = answer_of(&written);
                        if written.must_wait(*acks) {
                            waiting.push(Waiting { place, on, written });
                        }
                        answer
                    }
                    Err(NotWritten::Refused(answer)) => *answer,
                    Err(NotWritten::Opens(on, batch)) => {
                        openings.push(Opening { place, on, batch: *batch });
                        ResponsePartitionResponse::default()
                    }
                },
            };
            failed |= answer.error_code != ErrorCode::None.code();
            answers.push(ResponsePartitionResponse { index, ..answer });
        }
        response.responses.push(ResponseTopic { name, topic_id, partition_responses: answers });
    }
    let deadline = now.plus_ms(u64::try_from(request.timeout_ms).unwrap_or(0));
    if let (Ok(acks), false, Some(id)) = (&acks, openings.is_empty(), request.transactional_id) {
        let opened = open(Arc::clone(cx), version, id, openings, (response, waiting), *acks, deadline);
        return Step::Held(Box::pin(opened));
    }
    match acks {
        // Nobody reads an answer; a closed connection makes the client look for what is wrong.
        Ok(Acks::None) if failed => Step::Close,
        Ok(Acks::None) => Step::Silent,
        _ if waiting.is_empty() => {
            if failed {
                response.node_endpoints = endpoints(cx, &response);
            }
            Step::Done(Answer::from(response))
        }
        Ok(acks) => Step::Later(Box::pin(finish(Arc::clone(cx), response, waiting, acks, deadline))),
        Err(_) => Step::Done(Answer::from(response)),
    }
}

/// A topic's share of a request: its name, its id, and what is for its partitions.
type Share = (String, TopicId, Vec<RequestPartitionData>);

/// The request by topic, in its order. Like in Kafka, the last batch for a partition takes the place of earlier ones.
fn by_topic(topics: Vec<crate::wire::api::k00_produce::RequestTopicData>, version: i16) -> Vec<Share> {
    if let [topic] = &topics[..]
        && topic.partition_data.len() <= 1
    {
        return topics.into_iter().map(|topic| (topic.name, topic.topic_id, topic.partition_data)).collect();
    }
    let mut shares: Vec<Share> = Vec::new();
    let mut places = BTreeMap::new();
    let mut seen: BTreeMap<(usize, i32), usize> = BTreeMap::new();
    for topic in topics {
        let key = if TOPIC_ID_VERSION <= version { (String::new(), topic.topic_id) } else { (topic.name.clone(), TopicId::ZERO) };
        let place = *places.entry(key).or_insert_with(|| {
            shares.push((topic.name.clone(), topic.topic_id, Vec::new()));
            shares.len() - 1
        });
        let Some((_, _, partitions)) = shares.get_mut(place) else { continue };
        for data in topic.partition_data {
            match seen.get(&(place, data.index)).and_then(|at| partitions.get_mut(*at)) {
                Some(earlier) => *earlier = data,
                None => {
                    seen.insert((place, data.index), partitions.len());
                    partitions.push(data);
                }
            }
        }
    }
    shares
}

/// Writes the first batches of a transaction, those that its coordinator confirms, and waits for whatever the request has to wait for.
async fn open(
    cx: Arc<Context>,
    version: i16,
    transactional_id: String,
    openings: Vec<Opening>,
    (mut response, mut waiting): (ProduceResponse, Vec<Waiting>),
    acks: Acks,
    deadline: Tick,
) -> Outcome<ProduceResponse> {
    let asked = if version < ADDING_VERSION { InTxn::Verify } else { InTxn::Add };
    // A producer has one id and one epoch at a time; whoever sends others is asked about each.
    let mut by_producer: BTreeMap<(i64, i16), Vec<Opening>> = BTreeMap::new();
    for opening in openings {
        by_producer.entry((opening.batch.header.producer_id, opening.batch.header.producer_epoch)).or_default().push(opening);
    }
    for ((id, epoch), openings) in by_producer {
        let partitions: Vec<_> = openings.iter().map(|opening| (Arc::clone(&opening.on), opening.batch.header.base_sequence)).collect();
        let by = ProducerStamp { id, epoch, base_sequence: 0 };
        let proofs = cx.node.prove_transaction(asked, &transactional_id, by, &partitions).await;
        for (Opening { place, on, batch }, proof) in openings.into_iter().zip(proofs) {
            let (tick, now) = (cx.node.clock().tick(), cx.node.clock().wall());
            let written = match proof {
                Ok(proof) => on.append(&ValidBatch { proof, ..batch }, acks, tick, now).map_err(|error| not_written(&error)),
                Err(code) => Err(unconfirmed(code, asked, version)),
            };
            let answer = match written {
                Ok(written) => {
                    let answer = answer_of(&written);
                    if written.must_wait(acks) {
                        waiting.push(Waiting { place, on, written });
                    }
                    answer
                }
                Err(refused) => refused,
            };
            if let Some(known) = at(&mut response, place) {
                *known = ResponsePartitionResponse { index: known.index, ..answer };
            }
        }
    }
    if acks == Acks::None {
        let failed = response.responses.iter().flat_map(|topic| &topic.partition_responses).any(|answer| answer.error_code != 0);
        return if failed { Err(Close) } else { Ok(None) };
    }
    Ok(Some(finish(cx, response, waiting, acks, deadline).await))
}

fn unconfirmed(code: ErrorCode, asked: InTxn, version: i16) -> ResponsePartitionResponse {
    // NOT_ENOUGH_REPLICAS has every client send the batch again without looking for another leader, as in Kafka.
    let code = to_wire::unverified(code, asked, ABORTABLE_VERSION <= version, ErrorCode::NotEnoughReplicas);
    let error_message = Some(format!("the transaction's coordinator did not confirm that this partition is part of it: {code}"));
    ResponsePartitionResponse { error_message, ..refused(code) }
}

fn at(response: &mut ProduceResponse, place: Place) -> Option<&mut ResponsePartitionResponse> {
    response.responses.get_mut(place.topic).and_then(|topic| topic.partition_responses.get_mut(place.partition))
}

/// Why a batch was not written.
enum NotWritten {
    /// This is the answer.
    Refused(Box<ResponsePartitionResponse>),
    /// It begins a transaction in this partition.
    Opens(Arc<Partition>, Box<ValidBatch>),
}

impl From<ResponsePartitionResponse> for NotWritten {
    fn from(answer: ResponsePartitionResponse) -> NotWritten {
        NotWritten::Refused(Box::new(answer))
    }
}

impl From<ErrorCode> for NotWritten {
    fn from(code: ErrorCode) -> NotWritten {
        refused(code).into()
    }
}

fn refused(code: ErrorCode) -> ResponsePartitionResponse {
    ResponsePartitionResponse { error_code: code.code(), base_offset: -1, ..ResponsePartitionResponse::default() }
}

fn write(
    cx: &Context,
    version: i16,
    (name, topic): (&str, Option<&Arc<Topic>>),
    data: RequestPartitionData,
    acks: Acks,
    transactional: bool,
    more: bool,
) -> Result<(Arc<Partition>, Written), NotWritten> {
    let unknown = if TOPIC_ID_VERSION <= version { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
    let internal = |name: &str| TopicName::new(name).is_ok_and(|name| name.is_internal());
    let Some(topic) = topic else {
        return Err(if internal(name) { ErrorCode::InvalidTopicException } else { unknown }.into());
    };
    if topic.name.is_internal() {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    let Some(partition) = topic.partition(data.index) else {
        let elsewhere = elsewhere(cx, topic, data.index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        return Err(not_written(&elsewhere.into()).into());
    };
    let rules = partition.rules();
    let now = cx.node.clock().wall();
    let none = bytes::Bytes::new();
    let records = data.records.bytes().unwrap_or(&none);
    if !transactional && says_transactional(records) {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed.into());
    }
    let valid = if ZSTD_VERSION <= version {
        validate(records, &rules, now)
    } else {
        validate(records, &crate::log::ValidateRules { zstd_allowed: false, ..(*rules).clone() }, now)
    };
    let batch = valid.map_err(|error| invalid(&error, partition))?;
    let tick = cx.node.clock().tick();
    let written = if more { partition.gather(&batch, acks, tick, now) } else { partition.append(&batch, acks, tick, now) };
    match written {
        Ok(written) => Ok((Arc::clone(partition), written)),
        Err(WriteError::Append(AppendError::NoTransaction { .. })) => Err(NotWritten::Opens(Arc::clone(partition), Box::new(batch))),
        Err(error) => Err(not_written(&error).into()),
    }
}

fn not_written(error: &WriteError) -> ResponsePartitionResponse {
    let mut answer = refused(to_wire::write(error));
    if let WriteError::Refused(crate::replica::Refusal::NotLeader { leader, epoch }) = error {
        answer.current_leader = ResponseCurrentLeader { leader_id: leader.map_or(-1, BrokerId::get), leader_epoch: epoch.get() };
    }
    answer.error_message = Some(error.to_string());
    answer
}

/// Whether the first batch claims to be part of a transaction: Kafka asks that before it looks at anything else of it.
fn says_transactional(records: &[u8]) -> bool {
    BatchView::first(records).is_ok_and(|batch| batch.header().attributes.is_transactional())
}

/// The answer to an unsound batch: it names the records that are to blame, where single ones are (KIP-467).
fn invalid(error: &InvalidBatch, partition: &Partition) -> NotWritten {
    let indexes: &[i32] = match error {
        InvalidBatch::NullKeys { indexes } | InvalidBatch::Timestamps { indexes } => indexes,
        _ => &[],
    };
    let log_start = if indexes.is_empty() { None } else { partition.with_log(|log| log.start()) };
    let record_errors =
        indexes.iter().map(|index| ResponseRecordError { batch_index: *index, batch_index_error_message: Some(error.to_string()) });
    NotWritten::from(ResponsePartitionResponse {
        record_errors: record_errors.collect(),
        log_start_offset: log_start.map_or(-1, Offset::get),
        error_message: Some(error.to_string()),
        ..refused(to_wire::invalid_batch(error))
    })
}

fn answer_of(written: &Written) -> ResponsePartitionResponse {
    ResponsePartitionResponse {
        base_offset: written.appended.first.get(),
        log_append_time_ms: written.appended.append_time.map_or(-1, |time| time.0),
        log_start_offset: written.log_start.get(),
        ..ResponsePartitionResponse::default()
    }
}

/// Where the leaders are that an answer names (KIP-951).
fn endpoints(cx: &Context, response: &ProduceResponse) -> Vec<ResponseNodeEndpoint> {
    let answers = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let leaders = answers.filter_map(|answer| BrokerId::new(answer.current_leader.leader_id)).collect();
    leader_endpoints(cx, &leaders, |node_id, host, port, rack| ResponseNodeEndpoint { node_id, host, port, rack })
}

/// Waits for the disk and for the other replicas.
async fn finish(
    cx: Arc<Context>,
    mut response: ProduceResponse,
    waiting: Vec<Waiting>,
    acks: Acks,
    deadline: Tick,
) -> Answer<ProduceResponse> {
    let flush = |Waiting { on, written, .. }: &Waiting| {
        written.needs_flush.then(|| cx.node.flushes.begin(on, written.end(), cx.node.clock().wall()))
    };
    let flushes: Vec<_> = waiting.iter().map(flush).collect();
    for (Waiting { place, on, written }, flush) in waiting.into_iter().zip(flushes) {
        let mut code = ErrorCode::None;
        let (end, epoch) = (written.end(), written.epoch);
        if let Some(flush) = flush
            && !flush.succeeds().await
        {
            code = ErrorCode::KafkaStorageError;
        }
        if acks == Acks::All && code == ErrorCode::None {
            code = to_wire::outcome(on.committed(end, epoch, cx.node.clock().tick(), deadline).await);
        }
        let leader = if code == ErrorCode::NotLeaderOrFollower { on.leader() } else { None };
        if let Some(answer) = at(&mut response, place).filter(|_| code.is_error()) {
            *answer = ResponsePartitionResponse { index: answer.index, ..refused(code) };
            if let Some((leader, epoch)) = leader {
                answer.current_leader = ResponseCurrentLeader { leader_id: leader.get(), leader_epoch: epoch.get() };
            }
        }
    }
    response.node_endpoints = endpoints(&cx, &response);
    Answer::from(response)
}
