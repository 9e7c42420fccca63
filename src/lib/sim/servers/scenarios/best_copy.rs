//! Failovers after which the new leader's log must say what the old one's did.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::host::simulated::Machine;
use crate::protocol::api::k21_delete_records as k21;
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::{Shutdown, data_dir};
use crate::sim::servers::plan::{Plan, id_of};
use crate::sim::servers::run::{start, wait_until_healthy};
use crate::sim::servers::world::World;
use crate::types::{PartitionIndex, TopicName, TopicPartition};

use super::requests::{ACKS_ALL, NO_TIMEOUT_MS, RawClient};
use super::steps::{
    MARGIN, SESSION, TOPIC, WAIT_TIMEOUT, create_known_topic, leader_known_to, node, replica,
    short_session, until,
};
use super::{check, controller_and_others};

async fn produce(leader: Machine, values: &[&str]) {
    let client = RawClient::connect(leader).await;
    for value in values {
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, value).await, ErrorCode::None);
    }
}

async fn wait_for_leader(world: &World, observer: Machine, leader: Machine) {
    let leads = || {
        world.nodes.serving(observer).is_some() && leader_known_to(world, observer) == Some(leader)
    };
    until("the replica leads", WAIT_TIMEOUT, leads).await;
}

/// The followers form a majority, and find the leader dead, before they have admitted their loss.
#[test]
fn intact_leader_that_starts_last_leads_again() {
    check(
        || short_session().with("min.insync.replicas", 1),
        |world| async move {
            start(&world).await;
            let [leader, followers @ ..] = [1, 2, 3].map(Machine);
            create_known_topic(&world, &world.plan.nodes()).await;
            produce(leader, &["a", "b"]).await;
            let stopping = followers.map(|it| world.nodes.take_down(it, Shutdown::PowerLoss));
            let outages = futures_util::future::join_all(stopping).await;
            let leader_outage = world.nodes.take_down(leader, Shutdown::Killed).await;

            drop(outages);
            // Longer than a recovery would wait for it.
            sleep(8 * SESSION).await;
            assert_eq!(leader_known_to(&world, followers[0]), None);
            drop(leader_outage);
            wait_for_leader(&world, leader, leader).await;
        },
    );
}

/// The followers leave the ISR first, so the empty replica is its last member.
#[test]
fn follower_leads_after_a_blackout_in_which_the_leader_loses_its_disk() {
    check(
        || short_session().with("min.insync.replicas", 2),
        |world| async move {
            start(&world).await;
            let [leader, followers @ ..] = [1, 2, 3].map(Machine);
            create_known_topic(&world, &world.plan.nodes()).await;
            produce(leader, &["a", "b"]).await;
            let stopping =
                [1, 2, 3].map(|id| world.nodes.take_down(Machine(id), Shutdown::PowerLoss));
            let mut outages = futures_util::future::join_all(stopping).await;
            let leader_outage = outages.remove(0);
            world.nodes.record_replaced_files(leader);
            leader_outage.empty_directory();

            drop(outages);
            let are_serving = || followers.iter().all(|it| world.nodes.serving(*it).is_some());
            until("the followers serve", WAIT_TIMEOUT, are_serving).await;
            drop(leader_outage);
            wait_until_healthy(&world).await;
            let leader = leader_known_to(&world, leader).expect("the cluster is healthy");
            assert_eq!(RawClient::connect(leader).await.consume().await.0, ["a", "b"]);
        },
    );
}

/// Whichever replica leaves the ISR last, only one still has the records.
#[test]
fn longest_log_leads_after_all_replicas_lose_power() {
    check(short_session, |world| lose_all_logs_but(world, Machine(1)));
    check(short_session, |world| lose_all_logs_but(world, Machine(2)));
    check(short_session, |world| lose_all_logs_but(world, Machine(3)));
}

async fn lose_all_logs_but(world: Arc<World>, keeper: Machine) {
    start(&world).await;
    let nodes = world.plan.nodes();
    create_known_topic(&world, &nodes).await;
    produce(nodes[0], &["a", "b"]).await;
    let stopping = nodes.iter().map(|it| world.nodes.take_down(*it, Shutdown::PowerLoss));
    let outages = futures_util::future::join_all(stopping).await;
    for machine in nodes.iter().filter(|machine| **machine != keeper) {
        let data = data_dir(&world, *machine);
        crate::os::remove_tree(&data.join(format!("{TOPIC}-0"))).expect("removes a directory");
        for name in ["replication-offset-checkpoint", "recovery-point-offset-checkpoint"] {
            std::fs::write(data.join(name), "0\n0\n").expect("writes a file");
        }
    }

    drop(outages);
    wait_until_healthy(&world).await;
    let leader = leader_known_to(&world, keeper).expect("the cluster is healthy");
    assert_eq!(RawClient::connect(leader).await.consume().await.0, ["a", "b"]);
}

#[test]
fn trimmed_records_stay_deleted_if_a_replica_that_was_down_leads() {
    let plan = || Plan::without_faults(5).with("min.insync.replicas", 2);
    check(plan, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let leader = others[2];
        let follower = others[3];
        create_known_topic(&world, &[leader, follower]).await;
        produce(leader, &["a", "b", "c"]).await;
        // It stays eligible, because nothing is committed without it.
        let outage = world.nodes.take_down(follower, Shutdown::Killed).await;

        let partitions = vec![k21::RequestPartition { partition_index: 0, offset: 2 }];
        let topics = vec![k21::RequestTopic { name: TOPIC.into(), partitions }];
        let request = k21::DeleteRecordsRequest { topics, timeout_ms: 20_000 };
        let trimmed = RawClient::connect(leader).await.call(2, &request).await;
        assert_eq!(trimmed.topics[0].partitions[0].low_watermark, 2);

        let _leader_outage = world.nodes.take_down(leader, Shutdown::Killed).await;
        drop(outage);
        wait_for_leader(&world, controller, follower).await;
        wait_for_leader(&world, follower, follower).await;
        let fetched = RawClient::connect(follower).await.fetch(1, Duration::ZERO).await;
        assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::OffsetOutOfRange);
        let log_start = replica(&world, follower).and_then(|it| it.with_log(|log| log.start()));
        assert_eq!(log_start.map(|start| start.get()), Some(2));
    });
}

/// The leader's last heartbeat was acknowledged before it was replaced.
#[test]
fn leader_that_was_just_replaced_reports_no_offset_as_past_the_end() {
    let plan = || short_session().with("broker.heartbeat.interval.ms", 1_000);
    check(plan, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let leader = others[0];
        create_known_topic(&world, &[leader, controller, others[1]]).await;
        let client = RawClient::connect(leader).await;
        let admin = world.connect().await.admin();
        let topic = TopicName::new(TOPIC).expect("a valid name");
        let tp = TopicPartition { topic, partition: PartitionIndex::new(0).expect("an index") };
        sleep(MARGIN).await;

        leader.change(|state| state.is_disk_hung = true);
        let replicas = vec![id_of(controller), id_of(others[1])];
        let _moving =
            crate::host::spawn(async move { admin.reassign(&[(tp, Some(replicas))]).await });
        wait_for_leader(&world, controller, controller).await;
        assert!(
            node(&world, leader).controller_client.is_up_to_date(),
            "the node has not noticed anything"
        );
        let fetched = client.fetch(5, Duration::ZERO).await;
        assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::NotLeaderOrFollower);
    });
}
