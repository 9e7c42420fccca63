//! A node whose two peers are dead.

use std::sync::Arc;
use std::time::Duration;

use crate::host::simulated::Machine;
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::{id_of, shuffled};
use crate::sim::servers::run::start;
use crate::sim::servers::world::World;

use super::check;
use super::requests::{ACKS_ALL, ACKS_LEADER, NO_TIMEOUT_MS, RawClient};
use super::steps::{
    Attempts, MARGIN, SESSION, WAIT_TIMEOUT, create_known_topic, node, others, short_session,
    until, wait_until_replicated,
};

/// Without a quorum the ISR cannot change, so the leader must detect by itself that too few
/// replicas are in sync. It is not isolated, because no other node can lead, so it keeps serving
/// reads.
#[test]
fn leader_without_a_majority_rejects_acks_all_but_serves_reads() {
    check(short_session, |world| lose_and_regain_followers(world, 0));
    check(short_session, |world| lose_and_regain_followers(world, 1));
}

/// `first_back` is the index of the follower that starts again first.
async fn lose_and_regain_followers(world: Arc<World>, first_back: usize) {
    start(&world).await;
    let replicas = shuffled(world.plan.nodes());
    let leader = replicas[0];
    create_known_topic(&world, &replicas).await;
    let client = RawClient::connect(leader).await;
    let committed = ["a", "b", "c"].map(String::from);
    for value in &committed {
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, value).await, ErrorCode::None);
    }
    assert_eq!(wait_until_replicated(&world).await, 3);

    let mut outages = Vec::new();
    for follower in others(&world, leader) {
        outages.push(world.nodes.take_down(follower, Shutdown::Killed).await);
    }
    produce_until(&client, "refused", ErrorCode::NotEnoughReplicas).await;
    assert_eq!(client.produce(ACKS_LEADER, NO_TIMEOUT_MS, "one").await, ErrorCode::None);
    let fetched = client.fetch(3, SESSION + Duration::from_secs(1)).await;
    assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::None);
    assert_eq!(client.consume().await, (committed.to_vec(), 3));
    assert_eq!(client.latest_offset().await, Ok(3));
    assert_eq!(client.produce(ACKS_ALL, 200, "refused").await, ErrorCode::NotEnoughReplicas);

    drop(outages.remove(first_back));
    produce_until(&client, "d", ErrorCode::None).await;
    drop(outages);
    let end = wait_until_replicated(&world).await;
    let (values, high_watermark) = client.consume().await;
    assert_eq!(values[..3], committed);
    assert_eq!(values.last().map(String::as_str), Some("d"));
    assert_eq!(high_watermark, end);
}

#[test]
fn node_whose_peers_are_dead_is_not_up_to_date() {
    check(short_session, |world| async move {
        start(&world).await;
        let survivor = node(&world, Machine(1));
        assert!(survivor.controller_client.is_up_to_date());

        let peers = others(&world, Machine(1));
        let mut outages = Vec::new();
        for peer in &peers {
            outages.push(world.nodes.take_down(*peer, Shutdown::Killed).await);
        }
        let are_dead = || peers.iter().all(|peer| survivor.peers.is_dead(id_of(*peer)));
        until("the node knows that its peers are dead", MARGIN, are_dead).await;
        let is_stale = || !survivor.controller_client.is_up_to_date();
        until("the node is no longer up to date", SESSION + MARGIN, is_stale).await;
    });
}

/// Produces with `acks=all` until the result is `expected`. Only retriable errors may precede it.
async fn produce_until(client: &RawClient, value: &str, expected: ErrorCode) {
    const RETRIABLE: [ErrorCode; 3] = [
        ErrorCode::RequestTimedOut,
        ErrorCode::NotEnoughReplicas,
        ErrorCode::NotEnoughReplicasAfterAppend,
    ];
    let mut attempts = Attempts::new("the expected result of a write", WAIT_TIMEOUT);
    loop {
        let code = client.produce(ACKS_ALL, 5_000, value).await;
        if code == expected {
            return;
        }
        assert!(RETRIABLE.contains(&code), "{code:?} instead of {expected:?}");
        attempts.pause().await;
    }
}
