//! What a response means when brokers fail.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::Rest;
use crate::support::cli::ok_words;
use crate::support::local_cluster::LocalCluster;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

const SENDERS: usize = 8;
/// The number of acknowledgements before the kill, and after it.
const PHASE_RECORDS: usize = 200;

#[test]
fn each_acknowledged_record_is_stored_once_after_the_leader_is_killed() {
    let cluster = LocalCluster::start(&["broker.session.timeout.ms=3000"]);
    cluster.create("t", &[1, 2, 3], &[]);
    let rest = Rest::start(&cluster.sandbox, "");
    let acknowledged = AtomicUsize::new(0);
    // It bounds the run if the kill fails.
    let goal = AtomicUsize::new(100_000);
    let send = |sender: usize| {
        let mut offsets = Vec::new();
        while acknowledged.load(Ordering::Relaxed) < goal.load(Ordering::Relaxed) {
            let value = format!("{sender}-{}", offsets.len());
            let reply = rest.post("/topics/t", "text/plain", &value).ok();
            offsets.push((reply["offsets"][0]["offset"].as_u64().unwrap(), value));
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        offsets
    };
    let sent: BTreeSet<(u64, String)> = thread::scope(|scope| {
        let senders = Vec::from_iter((0..SENDERS).map(|sender| scope.spawn(move || send(sender))));
        until("records are acknowledged", TEST_TIMEOUT, || {
            (acknowledged.load(Ordering::Relaxed) >= PHASE_RECORDS).then_some(())
        });
        cluster.sandbox.cluster("kill 1").assert_success();
        goal.store(acknowledged.load(Ordering::Relaxed) + PHASE_RECORDS, Ordering::Relaxed);
        senders.into_iter().flat_map(|sender| sender.join().unwrap()).collect()
    });

    let stored = cluster.sandbox.run("consume t -e").assert_success().stdout;
    assert_eq!(BTreeSet::from_iter((0..).zip(stored.lines().map(str::to_owned))), sent);
}

#[test]
fn a_record_without_a_response_is_reported_as_unknown() {
    let node = Node::start();
    ok_words(&node, "topic create t", "");
    let timeouts = "-X request.timeout.ms=1000 -X delivery.timeout.ms=1500";
    let rest = Rest::start(&Sandbox::new(), &format!("-b {} {timeouts}", node.address()));
    rest.post("/topics/t", "text/plain", "first").ok();
    node.pause();
    let reply = rest.post("/topics/t", "text/plain", "second");
    reply.assert_error(50003, "the outcome is unknown");
    assert_eq!(reply.json()["offsets"][0]["may_be_stored"], true);
}
