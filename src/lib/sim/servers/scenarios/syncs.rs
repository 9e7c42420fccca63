//! What waits for a sync, shown with a disk that hangs or fails.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use tokio::time::sleep;

use crate::broker::log::LogConfig;
use crate::host::simulated::Machine;
use crate::host::simulated::probes::PlantedBug;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchBuilder, BatchOptions};
use crate::sim::report::Invariant;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::Plan;
use crate::sim::servers::run::{simulate, start};
use crate::sim::servers::world::World;

use super::requests::{ACKS_ALL, ACKS_LEADER, NO_TIMEOUT_MS, RawClient, now_ms, produce_request};
use super::steps::{
    MARGIN, WAIT_TIMEOUT, create_known_topic, heal, isolate, leader_known_to, node, replica,
    short_session, until, wait_until_replicated,
};
use super::{check, controller_and_others, create_topic};

const SHORT_TIMEOUT_MS: i32 = 500;

/// Creates the topic with one committed record, and returns a client of its leader.
async fn client_with_a_record(world: &Arc<World>, replicas: &[Machine]) -> RawClient {
    create_known_topic(world, replicas).await;
    let client = RawClient::connect(replicas[0]).await;
    assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "a").await, ErrorCode::None);
    client
}

fn set_hung(machine: Machine, is_hung: bool) {
    machine.change(|state| state.is_disk_hung = is_hung);
}

/// Checks that `script` passes, and that it loses or corrupts a record with each bug under one of
/// a few seeds.
fn check_finds<F: Future<Output = ()> + Send + 'static>(
    bugs: &[PlantedBug],
    plan: fn() -> Plan,
    script: fn(Arc<World>) -> F,
) {
    check(plan, script);
    for bug in bugs {
        let violations =
            (0..8).filter_map(|seed| simulate(seed, Some(*bug), plan, script).violation);
        let found = violations.map(|violation| violation.invariant).next();
        assert_eq!(found, Some(Invariant::Durability), "{bug:?}");
    }
}

/// Produces a record that a hung disk cannot have synced.
async fn produce_unsynced(world: &World, leader: &RawClient, value: &str) {
    if leader.produce(ACKS_ALL, SHORT_TIMEOUT_MS, value).await != ErrorCode::RequestTimedOut {
        world.violate(Invariant::Durability, "an unsynced record was acknowledged".to_owned());
    }
}

#[test]
fn record_is_committed_only_once_every_in_sync_replica_has_synced_it() {
    check_finds(&[PlantedBug::FetchedReportedAsSynced], short_session, |world| async move {
        start(&world).await;
        let (_, others) = controller_and_others(&world);
        let client = client_with_a_record(&world, &others).await;
        for (committed, hung) in (1..).zip(&others) {
            set_hung(*hung, true);
            produce_unsynced(&world, &client, "b").await;
            assert_eq!(client.consume().await.1, committed);
            set_hung(*hung, false);
            let leader = replica(&world, others[0]).expect("the leader has a replica");
            let is_committed = || leader.high_watermark().get() == committed + 1;
            until("the record is committed", MARGIN, is_committed).await;
        }
    });
}

/// The general workload rarely shows this bug, because any other replica keeps the record.
#[test]
fn record_whose_sync_fails_is_not_acknowledged() {
    let plan = || Plan::without_faults(1);
    check_finds(&[PlantedBug::FailedSyncIgnored], plan, produce_while_syncs_fail);
}

async fn produce_while_syncs_fail(world: Arc<World>) {
    start(&world).await;
    let node = Machine(1);
    let client = client_with_a_record(&world, &[node]).await;
    node.change(|state| state.fails_syncs = true);
    let produced = client.produce(ACKS_ALL, SHORT_TIMEOUT_MS, "b").await;
    node.change(|state| state.fails_syncs = false);
    if produced == ErrorCode::None {
        world.violate(Invariant::Durability, "an unsynced record was acknowledged".to_owned());
    }
}

/// No flush retires the journal, and leaders stay where they are.
fn plan_of_truncation() -> Plan {
    short_session()
        .with("auto.leader.rebalance.enable", false)
        .with("log.flush.offset.checkpoint.interval.ms", 3_600_000)
}

/// Has a leader sync three records that no other node gets, and then truncate them. Returns it.
async fn truncate_a_replica(world: &Arc<World>) -> Machine {
    start(world).await;
    let (controller, others) = controller_and_others(world);
    let replaced = others[0];
    let client = client_with_a_record(world, &[replaced, controller, others[1]]).await;
    isolate(world, replaced);
    for value in ["x", "y", "z"] {
        assert_eq!(client.produce(ACKS_LEADER, NO_TIMEOUT_MS, value).await, ErrorCode::None);
    }
    let has_moved = || leader_known_to(world, controller).is_some_and(|leader| leader != replaced);
    until("another node leads", WAIT_TIMEOUT, has_moved).await;
    heal(world, replaced);
    assert_eq!(wait_until_replicated(world).await, 1);
    replaced
}

#[test]
fn truncated_records_stay_gone_after_a_power_loss() {
    check_finds(&[PlantedBug::TruncationNotJournaled], plan_of_truncation, |world| async move {
        truncate_a_replica(&world).await;
        let [first, second, third] =
            [1, 2, 3].map(|id| world.nodes.take_down(Machine(id), Shutdown::PowerLoss));
        drop(join3(first, second, third).await);
        let end = wait_until_replicated(&world).await;
        if end != 1 {
            world.violate(Invariant::Durability, format!("the log ends at {end}"));
        }
    });
}

#[test]
fn records_that_replace_truncated_ones_wait_for_their_own_sync() {
    check_finds(
        &[PlantedBug::TruncatedRecordsStaySynced],
        plan_of_truncation,
        |world| async move {
            let replaced = truncate_a_replica(&world).await;
            let leader = leader_known_to(&world, replaced).expect("the cluster is healthy");
            let client = RawClient::connect(leader).await;
            // The first record after the truncation starts a leader epoch, which needs the disk.
            assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "b").await, ErrorCode::None);
            set_hung(replaced, true);
            produce_unsynced(&world, &client, "c").await;
            set_hung(replaced, false);
            wait_until_replicated(&world).await;

            drop(world.nodes.take_down(replaced, Shutdown::PowerLoss).await);
            wait_until_replicated(&world).await;
            let (values, _) = RawClient::connect(replaced).await.consume().await;
            if values != ["a", "b", "c"] {
                world.violate(Invariant::Durability, format!("the replica has {values:?}"));
            }
        },
    );
}

#[test]
fn write_caching_commits_without_a_sync() {
    let plan = || short_session().with("log.write.caching", true);
    check(plan, |world| async move {
        start(&world).await;
        let (_, others) = controller_and_others(&world);
        let client = client_with_a_record(&world, &others).await;
        for machine in &others {
            set_hung(*machine, true);
        }
        assert_eq!(client.produce(ACKS_ALL, SHORT_TIMEOUT_MS, "b").await, ErrorCode::None);
        for machine in &others {
            set_hung(*machine, false);
        }
    });
}

#[test]
fn reader_of_a_sole_replica_sees_a_record_that_acks_1_has_acknowledged() {
    check(
        || Plan::without_faults(1),
        |world| async move {
            start(&world).await;
            let node = Machine(1);
            let client = client_with_a_record(&world, &[node]).await;
            let lister = RawClient::connect(node).await;
            set_hung(node, true);
            assert_eq!(client.produce(ACKS_LEADER, NO_TIMEOUT_MS, "b").await, ErrorCode::None);
            let recover = async {
                sleep(Duration::from_secs(1)).await;
                set_hung(node, false);
            };
            let fetch = client.fetch(0, Duration::ZERO);
            let (fetched, latest, ()) = join3(fetch, lister.latest_offset(), recover).await;
            assert_eq!((fetched.high_watermark, latest), (2, Ok(2)));
        },
    );
}

#[test]
fn follower_keeps_fetching_other_partitions_during_a_slow_sync() {
    check(short_session, |world| async move {
        start(&world).await;
        let (_, others) = controller_and_others(&world);
        let client = client_with_a_record(&world, &others).await;
        create_topic(&world, "cached", &[&others]).await;
        let produce_cached = async |timeout_ms| {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(now_ms(), None, Some(b"v"), &[]).expect("the record is small");
            let mut request = produce_request(batch);
            request.topic_data[0].name = "cached".into();
            request.timeout_ms = timeout_ms;
            let response = client.call(9, &request).await;
            ErrorCode::from(response.responses[0].partition_responses[0].error_code)
        };
        sleep(MARGIN).await;
        for machine in &others {
            let node = node(&world, *machine);
            let table = node.partitions.table();
            let partition = table.topic("cached").and_then(|topic| topic.partition(0));
            let partition = partition.expect("the node has a replica");
            let config = partition.with_log(|log| LogConfig::clone(log.config()));
            let mut config = config.expect("the log is open");
            config.topic.write_caching = true;
            partition.configure(node.clock().tick(), &Arc::new(config));
        }
        assert_eq!(produce_cached(NO_TIMEOUT_MS).await, ErrorCode::None);

        set_hung(others[1], true);
        let produced = client.produce(ACKS_ALL, SHORT_TIMEOUT_MS, "b").await;
        assert_eq!(produced, ErrorCode::RequestTimedOut);
        assert_eq!(produce_cached(SHORT_TIMEOUT_MS).await, ErrorCode::None);
        set_hung(others[1], false);
        assert_eq!(client.produce(ACKS_ALL, SHORT_TIMEOUT_MS, "c").await, ErrorCode::None);
    });
}
