//! Runs the group coordinator on a simulated broker, in place of `broker/drivers/groups/`. There is
//! one classic group, and one consumer group or streams group.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::bug::Bug;
use super::node::{Message, NodeContext, Process};
use super::partition::SimPartition;
use crate::broker::coordinator::group::{
    AppendFailure, AppendId, ClusterView, CommitOffsets, Committed, ConsumerGroupConfig,
    ConsumerHeartbeat, ConsumerHeartbeatReply, Effect, Event, Generation, GroupCoordinatorConfig,
    GroupError, Groups, Join, LeavingMember, MemberId, MemberRef, Now, OffsetToCommit, Protocol,
    Record, Reply, StreamsGroupConfig, StreamsHeartbeat, StreamsHeartbeatReply, Sync, Ticket,
};
use crate::broker::log::Log;
use crate::broker::replica::Outcome;
use crate::protocol::records::{BatchBuilder, BatchOptions, split_batches};
use crate::protocol::share_records::ShareRecord;
use crate::types::{
    GroupId, LeaderEpoch, Offset, PartitionIndex, Tick, TopicId, TopicName, TopicPartition, WallMs,
};

/// The partition that stands in for `__consumer_offsets`.
pub const GROUP_PARTITION: i32 = 2;
/// The client id with which coordinators append.
pub const COORDINATOR: i32 = -1;
/// The number of partitions that each group's members divide. They have only committed offsets, and
/// no records.
pub const SHARED_PARTITIONS: i32 = 4;
/// The topic of those partitions.
pub const SHARED_TOPIC: &str = "shared";
/// The changelog topic of the streams group, which makes its tasks stateful.
pub const CHANGELOG_TOPIC: &str = "changelog";
/// The classic group.
pub const CLASSIC_GROUP: &str = "g";
/// The consumer group (KIP-848), or the streams group (KIP-1071) that runs in its place.
pub const CONSUMER_GROUP: &str = "n";
/// The session timeout, and the rebalance timeout of the classic group.
pub const SESSION_MS: u64 = 500;

/// A member's request to the coordinator.
#[derive(Clone, Debug)]
pub enum GroupRequest {
    Join {
        member: Option<MemberId>,
        id_suffix: u64,
    },
    Sync {
        member: MemberId,
        generation: Generation,
        assignments: Vec<(MemberId, Bytes)>,
    },
    Heartbeat {
        member: MemberId,
        generation: Generation,
    },
    Commit {
        member: MemberId,
        generation: Generation,
        offsets: Vec<(i32, i64)>,
    },
    Leave {
        member: MemberId,
    },
    /// ConsumerGroupHeartbeat.
    ConsumerHeartbeat {
        heartbeat: Box<ConsumerHeartbeat>,
        sent_at: u64,
    },
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat {
        heartbeat: Box<StreamsHeartbeat>,
        sent_at: u64,
    },
    /// OffsetCommit from a member of the consumer group.
    ConsumerCommit {
        member: MemberId,
        epoch: i32,
        offsets: Vec<(i32, i64)>,
    },
    /// OffsetFetch.
    FetchOffsets {
        group: &'static str,
        partitions: Vec<i32>,
    },
}

/// The coordinator's response. A node that is not the coordinator sends `None` instead.
#[derive(Clone, Debug)]
pub enum GroupResponse {
    Reply(Reply),
    /// The result of a consumer heartbeat, and whether this coordinator was still the current one.
    ConsumerHeartbeat(Result<ConsumerHeartbeatReply, GroupError>, bool),
    /// The same for a streams heartbeat.
    StreamsHeartbeat(Result<Box<StreamsHeartbeatReply>, GroupError>, bool),
    Offsets(Vec<(i32, i64)>),
}

/// A request that waits for its reply, with the details that the checkers need.
struct PendingRequest {
    client: i32,
    call: u64,
    generation: Option<Generation>,
    offsets: Vec<(i32, i64)>,
    /// Whether the offsets belong to the consumer group.
    is_consumer_group: bool,
}

/// The group coordinator for one leader epoch of its partition.
pub struct Coordinator {
    epoch: LeaderEpoch,
    /// The log end offset at the election. The log is replayed once the high watermark reaches it.
    load_offset: Offset,
    groups: Option<Groups>,
    /// Whether the groups have received the cluster metadata.
    knows_cluster: bool,
    waiting: BTreeMap<Ticket, PendingRequest>,
    last_ticket: Ticket,
    appends: BTreeMap<u64, AppendId>,
}

fn group_id() -> GroupId {
    CLASSIC_GROUP.into()
}

/// Returns the id of [`SHARED_TOPIC`].
pub fn shared_id() -> TopicId {
    TopicId::from_bytes([7; 16])
}

fn cluster() -> ClusterView {
    let rules = ConsumerGroupConfig {
        session_timeout_ms: SESSION_MS,
        heartbeat_interval_ms: 50,
        assignment_interval_ms: 100,
    };
    let mut cluster = ClusterView::default();
    cluster.rules = rules;
    cluster.streams_rules = StreamsGroupConfig {
        session_timeout_ms: rules.session_timeout_ms,
        assignment_interval_ms: rules.assignment_interval_ms,
        initial_rebalance_delay_ms: 50,
        standby_replicas: 1,
        ..StreamsGroupConfig::default()
    };
    let changelog = TopicName::new(CHANGELOG_TOPIC).expect("a name");
    cluster.add_topic(changelog, TopicId::from_bytes([8; 16]), SHARED_PARTITIONS);
    cluster.add_topic(
        TopicName::new(SHARED_TOPIC).expect("a name"),
        shared_id(),
        SHARED_PARTITIONS,
    );
    cluster
}

fn shared(partition: i32) -> TopicPartition {
    TopicPartition {
        topic: TopicName::new(SHARED_TOPIC).expect("a name"),
        partition: PartitionIndex::new(partition).expect("positive"),
    }
}

/// Creates or drops the coordinator according to the partition's leadership, and loads it once its
/// log is committed.
pub fn update_leadership(process: &mut Process, now: Now, bug: Option<Bug>) {
    let Some(part) = process.parts.get(&GROUP_PARTITION).filter(|part| part.replica().is_leader())
    else {
        process.coordinator = None;
        return;
    };
    let epoch = part.replica().assignment().leader_epoch;
    let coordinator = match process.coordinator.take() {
        Some(coordinator) if coordinator.epoch == epoch => coordinator,
        _ => Coordinator {
            epoch,
            load_offset: part.log().end(),
            groups: None,
            knows_cluster: false,
            waiting: BTreeMap::new(),
            last_ticket: 0,
            appends: BTreeMap::new(),
        },
    };
    let coordinator = process.coordinator.insert(coordinator);
    if coordinator.groups.is_none()
        && coordinator.load_offset <= part.replica().high_watermark()
        && part.is_readable()
    {
        let rules = GroupCoordinatorConfig {
            session_timeout_ms_min: SESSION_MS,
            new_member_join_timeout_ms: 1_000,
            ..GroupCoordinatorConfig::default()
        };
        let mut groups = Groups::new(Arc::new(rules));
        if bug != Some(Bug::GroupLogNotReplayed) {
            replay(part.log(), &mut groups);
        }
        let mut effects = Vec::new();
        groups.replayed(now, Arc::new(cluster()), &mut effects);
        assert!(effects.is_empty(), "loading has no effects");
        coordinator.groups = Some(groups);
    }
}

fn replay(log: &Log, groups: &mut Groups) {
    let mut at = log.start();
    while let Some(slice) =
        log.read(at, 1 << 16, log.end(), true).expect("a log can be read below its end")
    {
        let bytes = slice.to_vec().expect("reads");
        for batch in split_batches(&bytes) {
            let batch = batch.expect("batches are complete");
            for record in batch.decompress(1 << 20).expect("decompresses").records() {
                let record = record.expect("valid");
                let key = Bytes::copy_from_slice(record.key.expect("a key"));
                let value = record.value.map(Bytes::copy_from_slice);
                match Record::decode(&key, value.as_ref()).expect("valid") {
                    Some(record) => groups.replay(record, WallMs(batch.header().max_timestamp)),
                    None => assert!(
                        matches!(ShareRecord::decode(&key, value.as_ref()), Ok(Some(_))),
                        "unknown record type"
                    ),
                }
            }
            at = Offset::new(batch.header().last_offset()).expect("stamped").next();
        }
    }
}

/// Handles a member's request.
pub fn handle_request(
    process: &mut Process,
    from: (i32, u64),
    request: GroupRequest,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) {
    let (client, call) = from;
    update_leadership(process, now(tick), cx.bug);
    let Some(coordinator) =
        process.coordinator.as_mut().filter(|coordinator| coordinator.groups.is_some())
    else {
        cx.sends.push((client, Message::GroupResponse { call, response: None }));
        return;
    };
    if let GroupRequest::FetchOffsets { group, partitions } = request {
        let response = coordinator.fetch_offsets(group, partitions, cx);
        cx.sends.push((client, Message::GroupResponse { call, response: Some(response) }));
        return;
    }
    if !coordinator.knows_cluster {
        coordinator.knows_cluster = true;
        step(process, Event::Cluster(Arc::new(cluster())), tick, cx);
    }
    let Some(coordinator) = process.coordinator.as_mut() else { return };
    coordinator.last_ticket += 1;
    let ticket = coordinator.last_ticket;
    let mut generation = None;
    let mut offsets = Vec::new();
    let is_consumer_group = matches!(request, GroupRequest::ConsumerCommit { .. });
    match &request {
        GroupRequest::Sync { generation: of, .. } => generation = Some(*of),
        GroupRequest::Commit { generation: of, offsets: these, .. } => {
            generation = Some(*of);
            offsets = these.clone();
        }
        GroupRequest::ConsumerCommit { offsets: these, .. } => offsets = these.clone(),
        GroupRequest::Join { .. }
        | GroupRequest::Heartbeat { .. }
        | GroupRequest::Leave { .. }
        | GroupRequest::ConsumerHeartbeat { .. }
        | GroupRequest::StreamsHeartbeat { .. }
        | GroupRequest::FetchOffsets { .. } => (),
    }
    coordinator
        .waiting
        .insert(ticket, PendingRequest { client, call, generation, offsets, is_consumer_group });
    let mut event = event(ticket, request);
    if let (Event::ConsumerHeartbeat(_, heartbeat), Some(Bug::RevocationAssumed)) =
        (&mut event, cx.bug)
    {
        heartbeat.holds = Some(BTreeSet::new());
    }
    if let (Event::StreamsHeartbeat(_, heartbeat), Some(Bug::ActiveTasksForgotten)) =
        (&mut event, cx.bug)
        && let Some(tasks) = &mut heartbeat.request.active_tasks
    {
        tasks.clear();
    }
    step(process, event, tick, cx);
}

/// Updates the coordinator's leadership, and fires the timers that are due.
pub fn poll(process: &mut Process, tick: Tick, cx: &mut NodeContext<'_>) {
    update_leadership(process, now(tick), cx.bug);
    let groups = process.coordinator.as_ref().and_then(|coordinator| coordinator.groups.as_ref());
    if groups.and_then(Groups::next_deadline).is_some_and(|at| at <= tick) {
        step(process, Event::TimePassed, tick, cx);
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
    let Some(coordinator) = &mut process.coordinator else { return };
    let Some(id) = coordinator.appends.remove(&call) else { return };
    let event = match outcome {
        Outcome::Committed => Event::Committed(id),
        // The next committed append also commits this one.
        Outcome::TooFewInSync | Outcome::TimedOut => Event::Late(id, AppendFailure::NotReplicated),
        Outcome::LeaderChanged => Event::Late(id, AppendFailure::NotLeader),
    };
    step(process, event, tick, cx);
}

fn now(tick: Tick) -> Now {
    Now { tick, wall: WallMs(1) }
}

/// Handles an event and all events that follow from it immediately.
fn step(process: &mut Process, event: Event, tick: Tick, cx: &mut NodeContext<'_>) {
    let mut events = VecDeque::from([event]);
    while let Some(event) = events.pop_front() {
        let Some(coordinator) = process.coordinator.as_mut() else { return };
        let Some(groups) = coordinator.groups.as_mut() else { return };
        let mut effects = Vec::new();
        groups.step(now(tick), event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Reply(ticket, reply) => coordinator.reply(ticket, reply, cx),
                Effect::Expelled(..) => (),
                Effect::AppendInTransaction(..) | Effect::AppendMarker(..) => {
                    unreachable!("groups commit outside of transactions here")
                }
                Effect::Append(id, records) => {
                    let call = process.next_call;
                    process.next_call += 1;
                    let Some(part) = process.parts.get_mut(&GROUP_PARTITION) else { return };
                    let is_accepted = append(part, coordinator.epoch, &records, call, tick, cx);
                    if is_accepted {
                        coordinator.appends.insert(call, id);
                    } else {
                        events.push_back(Event::Rejected(id, AppendFailure::NotLeader));
                    }
                }
            }
        }
    }
}

/// Appends records, and returns whether the append was accepted. It is rejected if leader epoch
/// `epoch` has ended.
fn append(
    part: &mut SimPartition,
    epoch: LeaderEpoch,
    records: &[Record],
    call: u64,
    tick: Tick,
    cx: &mut NodeContext<'_>,
) -> bool {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for record in records {
        let (key, value) = record.encode();
        builder.append(1, Some(&key), value.as_deref(), &[]).expect("it fits");
    }
    part.produce_as_coordinator(tick, builder.finish().into(), epoch, call, cx)
}

impl Coordinator {
    pub fn loaded_epoch(&self) -> Option<LeaderEpoch> {
        self.groups.as_ref().map(|_| self.epoch)
    }

    fn reply(&mut self, ticket: Ticket, reply: Reply, cx: &mut NodeContext<'_>) {
        let Some(pending) = self.waiting.remove(&ticket) else { return };
        let is_current = self.is_current(cx);
        match (&reply, pending.generation) {
            (Reply::Sync(Ok(_)), Some(generation)) => cx.checks.record_generation(generation.get()),
            (Reply::Commit(Ok(results)), Some(generation)) => {
                let accepted =
                    results.iter().zip(&pending.offsets).filter(|(result, _)| result.is_ok());
                for (_, (partition, offset)) in accepted {
                    cx.checks.check_offset_commit(
                        *partition,
                        *offset,
                        generation.get(),
                        is_current,
                    );
                }
            }
            (Reply::Commit(Ok(results)), None) if pending.is_consumer_group => {
                let accepted =
                    results.iter().zip(&pending.offsets).filter(|(result, _)| result.is_ok());
                for (_, (partition, offset)) in accepted {
                    cx.checks.check_offset_commit(
                        *partition + SHARED_PARTITIONS,
                        *offset,
                        i32::MAX,
                        is_current,
                    );
                }
            }
            _ => (),
        }
        let response = match reply {
            Reply::ConsumerHeartbeat(result) => {
                GroupResponse::ConsumerHeartbeat(result, is_current)
            }
            Reply::StreamsHeartbeat(result) => GroupResponse::StreamsHeartbeat(result, is_current),
            reply => GroupResponse::Reply(reply),
        };
        cx.sends.push((
            pending.client,
            Message::GroupResponse { call: pending.call, response: Some(response) },
        ));
    }

    fn fetch_offsets(
        &self,
        group: &str,
        partitions: Vec<i32>,
        cx: &mut NodeContext<'_>,
    ) -> GroupResponse {
        let groups = self.groups.as_ref().expect("it has loaded");
        let of = |partition: i32| {
            let at = shared(partition);
            groups
                .committed(group, &at.topic, None, at.partition)
                .map_or(-1, |committed| committed.offset)
        };
        let positions: Vec<(i32, i64)> =
            partitions.into_iter().map(|partition| (partition, of(partition))).collect();
        if self.is_current(cx) {
            let first = if group == CONSUMER_GROUP { SHARED_PARTITIONS } else { 0 };
            for (partition, offset) in &positions {
                cx.checks.check_offset_fetch(*partition + first, *offset);
            }
        }
        GroupResponse::Offsets(positions)
    }

    /// Whether this coordinator's leader epoch is the current one. A deposed coordinator may
    /// legitimately serve stale state.
    fn is_current(&self, cx: &NodeContext<'_>) -> bool {
        let partition = cx
            .metadata
            .image
            .topic("t")
            .and_then(|topic| topic.partitions.get(usize::try_from(GROUP_PARTITION).ok()?));
        partition.is_some_and(|partition| partition.leader_epoch == self.epoch)
    }
}

fn event(ticket: Ticket, request: GroupRequest) -> Event {
    let member_ref = |member, generation| MemberRef {
        group: group_id(),
        member: Some(member),
        instance: None,
        generation: Some(generation),
    };
    match request {
        GroupRequest::Join { member, id_suffix } => Event::Join(
            ticket,
            Join {
                group: group_id(),
                member,
                instance: None,
                client_id: "m".into(),
                client_host: "/here".into(),
                session_timeout_ms: i32::try_from(SESSION_MS).expect("small"),
                rebalance_timeout_ms: Some(SESSION_MS),
                protocol_type: "consumer".into(),
                protocols: vec![Protocol { name: "any".into(), metadata: Bytes::new() }],
                id_first: true,
                may_skip_assignment: false,
                fresh: id_suffix.to_string().into(),
            },
        ),
        GroupRequest::Sync { member, generation, assignments } => {
            let member_ref = member_ref(member, generation);
            Event::Sync(
                ticket,
                Sync {
                    sender: member_ref,
                    protocol_type: None,
                    protocol: None,
                    must_name_protocol: false,
                    assignments,
                },
            )
        }
        GroupRequest::Heartbeat { member, generation } => {
            Event::Heartbeat(ticket, member_ref(member, generation))
        }
        GroupRequest::ConsumerHeartbeat { heartbeat, sent_at: _ } => {
            Event::ConsumerHeartbeat(ticket, heartbeat)
        }
        GroupRequest::StreamsHeartbeat { heartbeat, sent_at: _ } => {
            Event::StreamsHeartbeat(ticket, heartbeat)
        }
        GroupRequest::Commit { member, generation, offsets } => {
            Event::Commit(ticket, commit(member_ref(member, generation), offsets))
        }
        GroupRequest::ConsumerCommit { member, epoch, offsets } => {
            let member_ref = MemberRef {
                group: CONSUMER_GROUP.into(),
                member: Some(member),
                instance: None,
                generation: Generation::new(epoch),
            };
            Event::Commit(ticket, commit(member_ref, offsets))
        }
        GroupRequest::Leave { member } => Event::Leave(
            ticket,
            group_id(),
            vec![LeavingMember { reason: None, member: Some(member), instance: None }],
        ),
        GroupRequest::FetchOffsets { .. } => {
            unreachable!("offset fetches do not go through `step`")
        }
    }
}

fn commit(member_ref: MemberRef, offsets: Vec<(i32, i64)>) -> CommitOffsets {
    let committed = |offset| Committed {
        offset,
        leader_epoch: None,
        metadata: "".into(),
        committed_at: WallMs(1),
        expires_at: None,
        topic_id: Some(shared_id()),
    };
    let offsets = offsets
        .into_iter()
        .map(|(at, offset)| OffsetToCommit { partition: shared(at), committed: committed(offset) })
        .collect();
    CommitOffsets {
        sender: member_ref,
        knows_missing_groups: true,
        retention_ms: None,
        producer_id: None,
        offsets,
    }
}
