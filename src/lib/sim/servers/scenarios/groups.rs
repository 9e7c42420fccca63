//! Classic groups whose member falls silent, or whose coordinator is isolated or waits for a disk.

use std::time::Duration;

use tokio::time::Instant;

use crate::host;
use crate::host::simulated::Machine;
use crate::protocol::api::k09_offset_fetch::OffsetFetchRequest;
use crate::protocol::api::k12_heartbeat::HeartbeatRequest;
use crate::protocol::api::k15_describe_groups::DescribeGroupsRequest;
use crate::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use crate::protocol::api::{
    k08_offset_commit as k08, k11_join_group as k11, k14_sync_group as k14,
};
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::Plan;
use crate::sim::servers::run::start;
use crate::sim::servers::world::World;

use super::requests::{GROUP_KEY, NO_TIMEOUT_MS, RawClient};
use super::steps::{
    Attempts, MARGIN, SESSION, TOPIC, WAIT_TIMEOUT, assert_within, create_known_topic, heal,
    isolate, leader_known_to, short_session, until,
};
use super::{check, controller_and_others};

const GROUP: &str = "readers";

#[test]
fn member_is_removed_when_its_session_expires() {
    const SESSION_MS: u16 = 3_000;
    let plan = || Plan::without_faults(1);
    check(plan, |world| async move {
        start(&world).await;
        let coordinator = loaded_coordinator().await;
        let silent = RawClient::connect(coordinator).await;
        let join = k11::JoinGroupRequest {
            session_timeout_ms: SESSION_MS.into(),
            group_instance_id: Some("static".into()),
            ..join_request()
        };
        let joined = silent.call(7, &join).await;
        assert_eq!(ErrorCode::from(joined.error_code), ErrorCode::None);
        assert_eq!(joined.generation_id, 1);
        let member_id = joined.member_id;
        let assignment =
            k14::RequestAssignment { member_id: member_id.clone(), assignment: "all".into() };
        let sync = k14::SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: 1,
            member_id: member_id.clone(),
            assignments: vec![assignment],
            ..Default::default()
        };
        let last_sent_at = Instant::now();
        assert_eq!(ErrorCode::from(silent.call(3, &sync).await.error_code), ErrorCode::None);

        let other = RawClient::connect(coordinator).await;
        let first = other.call(7, &join_request()).await;
        assert_eq!(ErrorCode::from(first.error_code), ErrorCode::MemberIdRequired);
        let join = k11::JoinGroupRequest { member_id: first.member_id, ..join_request() };
        let joined = other.call(7, &join).await;
        let session = Duration::from_millis(SESSION_MS.into());
        assert!(last_sent_at.elapsed() >= session, "{:?}", last_sent_at.elapsed());
        assert_within(last_sent_at, session);
        assert_eq!(ErrorCode::from(joined.error_code), ErrorCode::None);
        assert_eq!(joined.members.len(), 1);
        assert_eq!(joined.leader, joined.member_id);

        let heartbeat = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: 1,
            member_id,
            ..Default::default()
        };
        let response = silent.call(3, &heartbeat).await;
        assert_eq!(ErrorCode::from(response.error_code), ErrorCode::UnknownMemberId);
    });
}

#[test]
fn pending_join_fails_when_the_coordinator_is_isolated() {
    let plan = || one_coordinator().with("group.initial.rebalance.delay.ms", NO_TIMEOUT_MS);
    check(plan, |world| async move {
        start(&world).await;
        let coordinator = loaded_coordinator().await;
        let member = RawClient::connect(coordinator).await;
        let joining = host::spawn(async move { member.call(3, &join_request()).await });
        let observer = RawClient::connect(coordinator).await;
        let mut attempts = Attempts::new("the member waits", MARGIN);
        while observer.call(4, &describe_request()).await.groups[0].members.len() != 1 {
            attempts.pause().await;
        }

        isolate(&world, coordinator);
        let isolated_at = Instant::now();
        let joined = joining.await.expect("the member gets a response");
        assert_eq!(ErrorCode::from(joined.error_code), ErrorCode::NotCoordinator);
        assert_within(isolated_at, SESSION);
    });
}

/// If all nodes are isolated, no other coordinator is elected, and the old one's appends are
/// eventually committed.
#[test]
fn coordinator_state_matches_its_log_after_isolation() {
    check(one_coordinator, |world| async move {
        start(&world).await;
        create_known_topic(&world, &world.plan.nodes()).await;
        loaded_coordinator().await;
        let (coordinator, _) = settled_offset(&world).await;
        let client = RawClient::connect(coordinator).await;

        for machine in world.plan.nodes() {
            isolate(&world, machine);
        }
        assert!(!try_commit(&client, GROUP, 900).await);
        for machine in world.plan.nodes() {
            heal(&world, machine);
        }

        let (coordinator, in_memory) = settled_offset(&world).await;
        let _outage = world.nodes.take_down(coordinator, Shutdown::Killed).await;
        let (_, replayed) = settled_offset(&world).await;
        assert_eq!(replayed, in_memory);
    });
}

/// The tombstones of the offsets are committed only once every in-sync replica has synced them.
#[test]
fn offsets_of_a_deleted_topic_are_not_listed_while_their_tombstones_wait() {
    check(one_coordinator, |world| async move {
        start(&world).await;
        create_known_topic(&world, &world.plan.nodes()).await;
        let coordinator = loaded_coordinator().await;
        let client = RawClient::connect(coordinator).await;
        assert!(try_commit(&client, GROUP, 5).await);
        let fetch =
            OffsetFetchRequest { group_id: GROUP.into(), topics: None, ..Default::default() };
        assert_eq!(client.call_until_ok(7, &fetch).await.topics.len(), 1);

        let (controller, others) = controller_and_others(&world);
        let follower = others.into_iter().find(|node| *node != coordinator).expect("one of two");
        follower.change(|state| state.is_disk_hung = true);
        let delete = DeleteTopicsRequest {
            topic_names: vec![TOPIC.into()],
            timeout_ms: 500,
            ..Default::default()
        };
        RawClient::connect(controller).await.call(3, &delete).await;
        let is_deleted = || leader_known_to(&world, coordinator).is_none();
        until("the coordinator knows of the deletion", MARGIN, is_deleted).await;
        assert_eq!(client.call_until_ok(7, &fetch).await.topics.len(), 0);
        follower.change(|state| state.is_disk_hung = false);
    });
}

/// A plan in which all groups have the same coordinator.
fn one_coordinator() -> Plan {
    short_session().with("offsets.topic.num.partitions", 1)
}

/// Returns the coordinator of [`GROUP`], once it has loaded its log.
async fn loaded_coordinator() -> Machine {
    let bootstrap = RawClient::connect(Machine(1)).await;
    let coordinator = bootstrap.find_coordinator(GROUP_KEY, GROUP).await;
    RawClient::connect(coordinator).await.call_until_ok(4, &describe_request()).await;
    coordinator
}

/// Returns the coordinator, and the committed offset of [`GROUP`]. A successful commit for another
/// group proves that all earlier appends are settled.
async fn settled_offset(world: &World) -> (Machine, Option<i64>) {
    let fetch = OffsetFetchRequest { group_id: GROUP.into(), topics: None, ..Default::default() };
    let mut attempts = Attempts::new("a coordinator stores a commit", WAIT_TIMEOUT);
    loop {
        for machine in world.plan.nodes() {
            let Ok(client) = RawClient::try_connect(machine).await else { continue };
            let is_stored = try_commit(&client, "other", 1).await;
            if !is_stored {
                continue;
            }
            let Ok(fetched) = client.try_call(7, &fetch).await else { continue };
            if fetched.error_code == 0 {
                let topic = fetched.topics.first();
                return (machine, topic.map(|topic| topic.partitions[0].committed_offset));
            }
        }
        attempts.pause().await;
    }
}

/// Commits an offset, and returns whether the node has confirmed that.
async fn try_commit(client: &RawClient, group: &str, committed_offset: i64) -> bool {
    let partitions = vec![k08::RequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![k08::RequestTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = k08::OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    let response = client.try_call(8, &request).await;
    response.is_ok_and(|response| response.topics[0].partitions[0].error_code == 0)
}

fn join_request() -> k11::JoinGroupRequest {
    k11::JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: NO_TIMEOUT_MS,
        rebalance_timeout_ms: NO_TIMEOUT_MS,
        protocol_type: "consumer".into(),
        protocols: vec![k11::RequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    }
}

fn describe_request() -> DescribeGroupsRequest {
    DescribeGroupsRequest { groups: vec![GROUP.into()], ..Default::default() }
}
