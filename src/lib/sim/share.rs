//! A simulated broker's part in one share group: request handling around the coordinator and the
//! share-partition.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;

use super::bug::Bug;
use super::checks::records;
use super::groups::GROUP_PARTITION;
use super::node::{Message, NodeContext, Process};
use super::partition::SimPartition;
use crate::broker::coordinator::share::{
    AcquireParams, Environment, Heartbeat, ShareError, ShareGroups, SharePartition, truncate,
};
use crate::broker::log::ReadFrom;
use crate::broker::partition::SpanParams;
use crate::config::share::ShareConfig;
use crate::protocol::api::k76_share_group_heartbeat::ShareGroupHeartbeatRequest;
use crate::protocol::api::k78_share_fetch::{AcknowledgementBatch, AcquiredRecords};
use crate::protocol::api::k30004_share_state::{PartitionState, StateOperation};
use crate::protocol::records::{BatchBuilder, BatchOptions};
use crate::protocol::share_records::ShareRecord;
use crate::types::{LeaderEpoch, Offset, Tick, TopicId};

pub const LOCK_MS: u32 = 300;
const GROUP: &str = "s";
const RETRY_MS: u64 = 200;
/// No record reaches the delivery limit, so each must be accepted in the end.
static CONFIG: LazyLock<ShareConfig> = LazyLock::new(|| ShareConfig {
    lock_ms: LOCK_MS,
    locks_max: 200,
    deliveries_max: 1_000,
    session_timeout_ms: 500,
    ..ShareConfig::default()
});

#[derive(Clone, Debug)]
pub enum ShareMessage {
    Heartbeat,
    Fetch { partition: i32, acknowledgements: Vec<AcknowledgementBatch> },
    State { call: u64, operation: StateOperation },
    StateResult { call: u64, result: Result<Option<PartitionState>, ShareError> },
}

/// The share group state of one process.
#[derive(Default)]
pub struct ShareNode {
    coordinator: Option<Coordinator>,
    leader: Option<Leader>,
}

struct Coordinator {
    epoch: LeaderEpoch,
    groups: ShareGroups,
    /// Responses that wait for the high watermark to reach an offset.
    responses: Vec<(Offset, i32, ShareMessage)>,
}

#[derive(Default)]
struct Leader {
    index: i32,
    epoch: LeaderEpoch,
    partition: Option<SharePartition>,
    state_epoch: i64,
    stored_sequence: i64,
    /// The call number and sequence of the latest operation, and when to retry it.
    in_flight: Option<(u64, i64, u64)>,
    unconfirmed: Vec<(i64, Vec<AcknowledgementBatch>)>,
    /// For [`Bug::AcquiredStoredAsComplete`].
    acquired_end: i64,
}

impl ShareNode {
    pub fn start_offset(&self) -> Option<i64> {
        Some(self.leader.as_ref()?.partition.as_ref()?.snapshot().start_offset)
    }
}

pub fn receive(
    process: &mut Process,
    from: i32,
    message: ShareMessage,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) -> Option<()> {
    match message {
        ShareMessage::Heartbeat => coordinate(process, tick, cx, |coordinator, env| {
            let group_id = GROUP.to_owned();
            let member_id = from.to_string();
            let subscribed_topic_names = Some(vec!["t".to_owned()]);
            let request = ShareGroupHeartbeatRequest {
                group_id,
                member_id,
                subscribed_topic_names,
                ..Default::default()
            };
            coordinator.groups.expire_members(env);
            let _ = coordinator
                .groups
                .heartbeat(env, Heartbeat { request, client_id: "", client_host: "" });
        }),
        ShareMessage::State { call, operation } => {
            coordinate(process, tick, cx, |coordinator, env| {
                let result = coordinator.groups.execute(env, operation);
                coordinator.responses.push((
                    env.part.log().end(),
                    from,
                    ShareMessage::StateResult { call, result },
                ));
            })
        }
        ShareMessage::StateResult { call, mut result } => {
            let leader = process.share.leader.as_mut()?;
            let driver = process.parts.get_mut(&leader.index)?.driver();
            if let Ok(Some(state)) = &mut result {
                let log_end = driver.leader_offsets(Some(leader.epoch)).ok()?.log_end;
                let epoch_end = driver
                    .end_of_epoch(LeaderEpoch::new(state.log_epoch).unwrap_or(leader.epoch))
                    .ok()?;
                truncate(state, epoch_end.map_or(log_end, |(_, end)| end).get());
            }
            leader.handle_result(call, result, cx)
        }
        ShareMessage::Fetch { partition: index, acknowledgements } => {
            let part = process.parts.get_mut(&index)?;
            let epoch = part.driver().leader_offsets(None).ok()?.leader_epoch;
            process.share.leader.take_if(|leader| leader.epoch != epoch);
            let leader = process.share.leader.get_or_insert_with(|| Leader {
                index,
                epoch,
                ..Leader::default()
            });
            let (batches, acquired) = leader.fetch(part, from, acknowledgements, tick, cx)?;
            cx.sends.push((from, Message::ShareRecords { batches, acquired }));
            Some(())
        }
    }
}

/// Sends the coordinator's committed responses, and the leader's next load or store.
pub fn poll(process: &mut Process, cx: &mut NodeContext<'_>) -> Option<()> {
    let leading = |index, epoch| {
        process.parts.get(&index).filter(|part| part.replica().assignment().leader_epoch == epoch)
    };
    if let Some(coordinator) = &mut process.share.coordinator
        && let Some(part) = leading(GROUP_PARTITION, coordinator.epoch)
    {
        let committed = coordinator
            .responses
            .extract_if(.., |(end, ..)| *end <= part.replica().high_watermark());
        for (_, to, response) in committed {
            cx.sends.push((to, Message::Share(response)));
        }
    }
    let leader = process
        .share
        .leader
        .as_mut()
        .filter(|leader| leader.in_flight.is_none_or(|(.., retry_at)| retry_at <= cx.now))?;
    // A deposed leader keeps retrying its store, so that the runs exercise fencing.
    if leader.partition.is_none() {
        leading(leader.index, leader.epoch)?;
    }
    let mut state = leader.partition.as_ref().map(SharePartition::snapshot);
    match &mut state {
        Some(state) if state.sequence == leader.stored_sequence => return None,
        Some(state) if cx.bug == Some(Bug::AcquiredStoredAsComplete) => {
            state.start_offset = leader.acquired_end
        }
        Some(_) | None => (),
    }
    let coordinator = process.image.topic("t")?.partitions[GROUP_PARTITION as usize].leader?;
    let call = process.next_call;
    process.next_call += 1;
    leader.in_flight =
        Some((call, state.as_ref().map_or(0, |state| state.sequence), cx.now + RETRY_MS));
    let operation = StateOperation {
        group_id: GROUP.to_owned(),
        leader_epoch: leader.epoch.get(),
        state,
        ..Default::default()
    };
    cx.sends.push((coordinator.get(), Message::Share(ShareMessage::State { call, operation })));
    Some(())
}

impl Leader {
    fn handle_result(
        &mut self,
        call: u64,
        result: Result<Option<PartitionState>, ShareError>,
        cx: &mut NodeContext<'_>,
    ) -> Option<()> {
        let (_, sequence, _) = self.in_flight.take_if(|(expected, ..)| *expected == call)?;
        match result {
            Ok(Some(state)) => {
                self.state_epoch = state.state_epoch;
                self.partition = Some(SharePartition::new(&PartitionState {
                    start_offset: state.start_offset.max(0),
                    ..state
                }));
            }
            Ok(None) => {
                self.stored_sequence = sequence;
                for (_, batches) in
                    self.unconfirmed.extract_if(.., |(needed, _)| *needed <= sequence)
                {
                    cx.checks.share_confirmed(self.state_epoch, &batches);
                }
            }
            Err(ShareError::FencedState) => {
                *self = Leader { index: self.index, epoch: self.epoch, ..Leader::default() }
            }
            Err(_) => (),
        }
        Some(())
    }

    fn fetch(
        &mut self,
        part: &mut SimPartition,
        from: i32,
        batches: Vec<AcknowledgementBatch>,
        tick: Tick,
        cx: &mut NodeContext<'_>,
    ) -> Option<(Bytes, Vec<AcquiredRecords>)> {
        let share = self.partition.as_mut()?;
        let member = Arc::from(from.to_string());
        share.expire_locks(
            tick.plus_ms(if cx.bug == Some(Bug::LockExpiredEarly) { 50 } else { 0 }),
            &CONFIG,
        );
        if !batches.is_empty()
            && let Ok(sequence) = share.acknowledge(tick, &member, &batches, &CONFIG)
        {
            cx.checks.share_acknowledged(self.state_epoch, from, tick, &batches);
            if cx.bug == Some(Bug::AcceptConfirmedEarly) {
                cx.checks.share_confirmed(self.state_epoch, &batches);
            }
            self.unconfirmed.push((sequence, batches));
        }
        share.archive(0..part.log().start().get());
        let params = AcquireParams {
            member: &member,
            records_max: cx.random.i64(1..20),
            is_exact: cx.random.bool(),
            config: &CONFIG,
        };
        let plan = share.plan(&params)?;
        let read = SpanParams {
            epoch: self.epoch,
            offsets: plan.offsets.clone(),
            bytes_max: cx.random.usize(1..4096),
            first_batch_always: true,
            is_read_committed: false,
            source: ReadFrom::Disk,
        };
        let span = part.driver().read_span(&read).ok()??;
        let acquired = share.acquire(tick, &params, &plan, span.offsets, &span.skipped);
        self.acquired_end = self.acquired_end.max(acquired.last()?.last_offset + 1);
        cx.checks.share_acquired(self.state_epoch, from, tick, &acquired);
        Some((span.slice.to_vec().expect("no storage fault is injected").into(), acquired))
    }
}

/// Runs a step if this node is the group coordinator and has loaded.
fn coordinate(
    process: &mut Process,
    now: Tick,
    cx: &mut NodeContext<'_>,
    step: impl FnOnce(&mut Coordinator, &mut SimEnvironment<'_, '_>),
) -> Option<()> {
    let epoch = process.coordinator.as_ref()?.loaded_epoch()?;
    let part = process.parts.get_mut(&GROUP_PARTITION)?;
    part.replica().check_leader(Some(epoch)).ok()?;
    process.share.coordinator.take_if(|coordinator| coordinator.epoch != epoch);
    let coordinator = process.share.coordinator.get_or_insert_with(|| {
        let mut groups = ShareGroups::new(part.log().end().get());
        for (_, logged) in records(part.log(), part.log().start(), part.log().end()) {
            let value = Some(Bytes::from(logged.value)).filter(|value| !value.is_empty());
            let decoded = ShareRecord::decode(&logged.key.into(), value.as_ref());
            if let Some(record) = decoded.expect("it is valid") {
                groups.apply(record);
            }
        }
        groups.replayed(now);
        Coordinator { epoch, groups, responses: Vec::new() }
    });
    step(coordinator, &mut SimEnvironment { now, epoch, part, cx });
    Some(())
}

struct SimEnvironment<'a, 'b> {
    now: Tick,
    epoch: LeaderEpoch,
    part: &'a mut SimPartition,
    cx: &'a mut NodeContext<'b>,
}

impl Environment for SimEnvironment<'_, '_> {
    fn now(&self) -> Tick {
        self.now
    }

    fn config(&self, _: &str) -> ShareConfig {
        *CONFIG
    }

    fn topic(&self, _: &str) -> Option<(TopicId, usize)> {
        Some((TopicId::ZERO, 1))
    }

    fn is_consumer_group(&self, _: &str) -> bool {
        false
    }

    fn append(&mut self, records: &[ShareRecord]) -> Result<(), ShareError> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for (key, value) in records.iter().map(ShareRecord::encode) {
            builder.append(1, Some(&key), value.as_deref(), &[]).expect("it fits");
        }
        // No other append has call number 0, so its completion is ignored.
        let is_appended = self.part.produce_as_coordinator(
            self.now,
            builder.finish().into(),
            self.epoch,
            0,
            self.cx,
        );
        if is_appended { Ok(()) } else { Err(ShareError::Unavailable) }
    }
}
