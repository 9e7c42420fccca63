//! Runs the transaction coordinator on a simulated broker and sends its markers, in place of
//! `broker/drivers/txn/`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::bug::Bug;
use super::node::{Message, NodeContext, Process};
use crate::broker::coordinator::txn::layout::{decode, encode};
use crate::broker::coordinator::txn::{
    AppendFailure, AppendId, Effect, Event, Now, Record, Reply, Ticket, Transactions,
    TxnCoordinatorConfig, TxnMarkers, TxnRequest, TxnResult,
};
use crate::broker::log::Log;
use crate::broker::replica::{Acks, Outcome};
use crate::protocol::records::{
    BatchBuilder, BatchOptions, ControlType, ProducerStamp, control_batch, split_batches,
};
use crate::types::{
    LeaderEpoch, Offset, PartitionIndex, Tick, TopicName, TopicPartition, TransactionalId, WallMs,
};

/// The partition that stands in for `__transaction_state`.
pub const TXN_PARTITION: i32 = 3;
/// The delay before an unacknowledged marker is sent again.
const MARKER_RETRY_MS: u64 = 100;
/// The interval of the check for timed-out transactions.
const TIMEOUT_CHECK_MS: u64 = 200;

/// The transaction coordinator for one leader epoch of its partition.
pub struct Coordinator {
    epoch: LeaderEpoch,
    /// The log end offset at the election. The log is replayed once the high watermark reaches it.
    load_offset: Offset,
    transactions: Option<Transactions>,
    /// The client and call number of each request that waits for its reply.
    waiting: BTreeMap<Ticket, (i32, u64)>,
    last_ticket: Ticket,
    /// The in-flight appends, by call number.
    appends: BTreeMap<u64, AppendId>,
    /// The appends whose wait for replication has failed. Each is committed once the high watermark
    /// reaches its offset here.
    late: BTreeMap<AppendId, Offset>,
    pending_markers: Vec<PendingMarkers>,
    timeout_check_at: Tick,
}

/// The markers of one transaction that are not all acknowledged yet.
struct PendingMarkers {
    markers: TxnMarkers,
    /// The partitions that have not acknowledged their marker.
    remaining: BTreeSet<i32>,
    /// The partition of each marker request, by call number.
    calls: BTreeMap<u64, i32>,
    retry_at: Tick,
}

/// Returns a partition of the simulation's only topic.
pub fn partition(index: i32) -> TopicPartition {
    TopicPartition {
        topic: TopicName::new("t").expect("a name"),
        partition: PartitionIndex::new(index).expect("positive"),
    }
}

/// Creates or drops the coordinator according to the partition's leadership, and loads it once its
/// log is committed.
fn update_leadership(process: &mut Process, tick: Tick, cx: &mut NodeContext<'_>) {
    let Some(part) = process.parts.get(&TXN_PARTITION).filter(|part| part.replica().is_leader())
    else {
        process.transactions = None;
        return;
    };
    let epoch = part.replica().assignment().leader_epoch;
    let coordinator = match process.transactions.take() {
        Some(coordinator) if coordinator.epoch == epoch => coordinator,
        _ => Coordinator {
            epoch,
            load_offset: part.log().end(),
            transactions: None,
            waiting: BTreeMap::new(),
            last_ticket: 0,
            appends: BTreeMap::new(),
            late: BTreeMap::new(),
            pending_markers: Vec::new(),
            timeout_check_at: tick,
        },
    };
    let coordinator = process.transactions.insert(coordinator);
    if coordinator.transactions.is_none()
        && coordinator.load_offset <= part.replica().high_watermark()
        && part.is_readable()
    {
        let mut transactions = Transactions::new(Arc::new(TxnCoordinatorConfig::default()));
        replay(part.log(), &mut transactions);
        let mut effects = Vec::new();
        transactions.replayed(&mut effects);
        coordinator.transactions = Some(transactions);
        if cx.bug != Some(Bug::MarkersNotResent) {
            coordinator.pending_markers.extend(effects.into_iter().map(|effect| match effect {
                Effect::WriteMarkers(markers) => pending_markers(markers, tick),
                Effect::Append(..) | Effect::Reply(..) | Effect::TimedOut(..) => {
                    unreachable!("loading only requests markers")
                }
            }));
        }
    }
}

fn pending_markers(markers: TxnMarkers, tick: Tick) -> PendingMarkers {
    let remaining = markers.partitions.iter().map(|at| at.partition.get()).collect();
    PendingMarkers { markers, remaining, calls: BTreeMap::new(), retry_at: tick }
}

fn replay(log: &Log, transactions: &mut Transactions) {
    let mut at = log.start();
    while let Some(slice) =
        log.read(at, 1 << 16, log.end(), true).expect("a log can be read below its end")
    {
        for batch in split_batches(&slice.to_vec().expect("reads")) {
            let batch = batch.expect("batches are complete");
            for record in batch.decompress(1 << 20).expect("decompresses").records() {
                let record = record.expect("valid");
                let key = Bytes::copy_from_slice(record.key.expect("a key"));
                let value = record.value.map(Bytes::copy_from_slice);
                transactions.replay(
                    decode(&key, value.as_ref()).expect("valid").expect("of a kind that is known"),
                );
            }
            at = Offset::new(batch.header().last_offset()).expect("stamped").next();
        }
    }
}

/// Handles a client's request.
pub fn handle_request(
    process: &mut Process,
    (client, call): (i32, u64),
    id: TransactionalId,
    request: TxnRequest,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) {
    update_leadership(process, tick, cx);
    let Some(coordinator) =
        process.transactions.as_mut().filter(|coordinator| coordinator.transactions.is_some())
    else {
        cx.sends.push((client, Message::TxnResponse { call, reply: None }));
        return;
    };
    coordinator.last_ticket += 1;
    let ticket = coordinator.last_ticket;
    coordinator.waiting.insert(ticket, (client, call));
    step(process, Event::Request(ticket, id, request), tick, cx);
}

/// Reports the `late` appends that have committed by now, fires the timers and sends the markers
/// that are due.
pub fn poll(process: &mut Process, tick: Tick, cx: &mut NodeContext<'_>) {
    update_leadership(process, tick, cx);
    if let Some((coordinator, part)) =
        process.transactions.as_mut().zip(process.parts.get(&TXN_PARTITION))
    {
        let high_watermark = part.replica().high_watermark();
        let newest = coordinator.late.extract_if(.., |_, end| *end <= high_watermark).last();
        if let Some((id, _)) = newest {
            step(process, Event::Committed(id), tick, cx);
        }
    }
    let Some(coordinator) = process.transactions.as_mut() else { return };
    let Some(transactions) = coordinator.transactions.as_ref() else { return };
    let is_timer_due = transactions.next_deadline().is_some_and(|at| at <= tick);
    let is_check_due = coordinator.timeout_check_at <= tick;
    if is_timer_due {
        step(process, Event::TimePassed, tick, cx);
    }
    if is_check_due {
        step(process, Event::AbortOverdue, tick, cx);
        if let Some(coordinator) = &mut process.transactions {
            coordinator.timeout_check_at = tick.plus_ms(TIMEOUT_CHECK_MS);
        }
    }
    send_markers(process, tick, cx);
}

/// Sends each marker that is due to its partition's leader, according to this node's metadata.
fn send_markers(process: &mut Process, tick: Tick, cx: &mut NodeContext<'_>) {
    let Process { transactions, image, next_call, .. } = process;
    let (Some(coordinator), Some(topic)) = (transactions.as_mut(), image.topic("t")) else {
        return;
    };
    for pending_markers in coordinator
        .pending_markers
        .iter_mut()
        .filter(|pending_markers| pending_markers.retry_at <= tick)
    {
        pending_markers.retry_at = tick.plus_ms(MARKER_RETRY_MS);
        let TxnMarkers { producer, ending, .. } = &pending_markers.markers;
        let control =
            if *ending == TxnResult::Commit { ControlType::Commit } else { ControlType::Abort };
        let stamp =
            ProducerStamp { id: producer.id.get(), epoch: producer.epoch.get(), base_sequence: -1 };
        let bytes = Bytes::from(control_batch(control, coordinator.epoch.get(), stamp, 1));
        for partition in pending_markers.remaining.iter().copied() {
            let leader = usize::try_from(partition)
                .ok()
                .and_then(|index| topic.partitions.get(index)?.leader);
            let Some(leader) = leader else { continue };
            let call = *next_call;
            *next_call += 1;
            pending_markers.calls.insert(call, partition);
            cx.sends.push((
                leader.get(),
                Message::Produce { call, partition, bytes: bytes.clone(), acks: Acks::All },
            ));
        }
    }
}

/// Handles a partition leader's response to a marker.
pub fn handle_marker_response(
    process: &mut Process,
    call: u64,
    is_written: bool,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) {
    if !is_written {
        return;
    }
    let Some(coordinator) = process.transactions.as_mut() else { return };
    let Some(at) = coordinator
        .pending_markers
        .iter()
        .position(|pending_markers| pending_markers.calls.contains_key(&call))
    else {
        return;
    };
    let pending_markers = &mut coordinator.pending_markers[at];
    if let Some(partition) = pending_markers.calls.remove(&call) {
        pending_markers.remaining.remove(&partition);
    }
    if pending_markers.remaining.is_empty() || cx.bug == Some(Bug::OneMarkerEnough) {
        let TxnMarkers { id, producer, .. } = coordinator.pending_markers.remove(at).markers;
        step(process, Event::MarkersWritten(id, producer), tick, cx);
    }
}

/// Handles the outcome of a coordinator's append.
pub fn handle_append_outcome(
    process: &mut Process,
    call: u64,
    outcome: Outcome,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) {
    let Some(coordinator) = &mut process.transactions else { return };
    let Some(id) = coordinator.appends.remove(&call) else { return };
    let event = match outcome {
        Outcome::Committed => Event::Committed(id),
        Outcome::TooFewInSync | Outcome::TimedOut => Event::Late(id, AppendFailure::NotReplicated),
        Outcome::LeaderChanged => Event::Late(id, AppendFailure::NotLeader),
    };
    if let Some((coordinator, part)) =
        process.transactions.as_mut().zip(process.parts.get(&TXN_PARTITION))
        && outcome != Outcome::Committed
    {
        coordinator.late.insert(id, part.log().end());
    }
    step(process, event, tick, cx);
}

/// Handles an event and all events that follow from it immediately.
fn step(process: &mut Process, event: Event, tick: Tick, cx: &mut NodeContext<'_>) {
    let now = Now { tick, wall: WallMs(i64::try_from(tick.as_ms()).expect("small")) };
    let mut events = VecDeque::from([event]);
    while let Some(event) = events.pop_front() {
        let mut effects = Vec::new();
        let transactions =
            process.transactions.as_mut().and_then(|coordinator| coordinator.transactions.as_mut());
        let Some(transactions) = transactions else { return };
        transactions.step(now, event, &mut effects);
        for effect in effects {
            let Some(coordinator) = process.transactions.as_mut() else { return };
            match effect {
                Effect::Reply(ticket, reply) => coordinator.reply(ticket, reply, cx),
                Effect::WriteMarkers(markers) => {
                    coordinator.pending_markers.push(pending_markers(markers, tick))
                }
                Effect::TimedOut(..) => (),
                Effect::Append(id, records) => {
                    let call = process.next_call;
                    process.next_call += 1;
                    coordinator.appends.insert(call, id);
                    let is_accepted = append(process, &records, call, tick, cx);
                    if !is_accepted {
                        events.push_back(Event::Rejected(id, AppendFailure::NotLeader));
                    }
                }
            }
        }
    }
}

/// Appends records, and returns whether the append was accepted. It is rejected if the
/// coordinator's leader epoch has ended.
fn append(
    process: &mut Process,
    records: &[Record],
    call: u64,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) -> bool {
    let epoch = process.transactions.as_ref().map(|coordinator| coordinator.epoch);
    let Some((part, epoch)) = process.parts.get_mut(&TXN_PARTITION).zip(epoch) else {
        return false;
    };
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for record in records {
        let (key, value) = encode(record);
        builder.append(1, Some(&key), value.as_deref(), &[]).expect("it fits");
    }
    part.produce_as_coordinator(tick, builder.finish().into(), epoch, call, cx)
}

impl Coordinator {
    fn reply(&mut self, ticket: Ticket, reply: Reply, cx: &mut NodeContext<'_>) {
        if let Some((client, call)) = self.waiting.remove(&ticket) {
            cx.sends.push((client, Message::TxnResponse { call, reply: Some(reply) }));
        }
    }

    /// Whether no transaction is open or completing.
    pub fn is_idle(&self) -> bool {
        use crate::broker::coordinator::txn::TxnState::{Complete, Empty};
        let all_idle = |transactions: &Transactions| {
            transactions.list().all(|(_, txn)| matches!(txn.state, Empty | Complete(_)))
        };
        self.pending_markers.is_empty() && self.transactions.as_ref().is_some_and(all_idle)
    }
}
