//! Nodes of one cluster that were started with different settings, as amid a rolling change. It knows the real binary from outside only.

use crate::incidents::tells;
use crate::place::Place;
use crate::support::{LONG, LONG_SESSION, ONE_CONTROLLER, until};

/// Three nodes, of which the first is the controller, and one has settings of its own.
fn with_own(node: i32, settings: &str) -> Place {
    let place = Place::new();
    let one = |id| if id == node { format!("{{id: {id}, settings: {{{settings}}}}}") } else { format!("{{id: {id}}}") };
    std::fs::write(place.path("file"), format!("nodes: [{}]", [1, 2, 3].map(one).join(", "))).unwrap();
    place.cluster(&format!("up -d --port auto -f {} --set {ONE_CONTROLLER}", place.path("file").display())).good();
    place
}

#[test]
fn what_a_leader_has_committed_alone_outlasts_a_controller_that_asks_for_two() {
    let place = with_own(1, "min.insync.replicas: 2, broker.session.timeout.ms: 20000");
    place.words("topic create t --assign 2:3").good();
    place.produce("t", "a");
    place.cluster("stop 3").good();
    place.produce("t", "a");
    for verb in ["kill 2", "start 3", "start 2"] {
        place.cluster(verb).good();
    }
    let read = until("it has a leader", LONG, || Some(place.words("consume t -e")).filter(|read| read.code == 0));
    assert_eq!(read.stdout, "a\na\n");
}

#[test]
fn a_node_goes_by_the_shorter_session_of_its_controller() {
    let place = with_own(2, "broker.session.timeout.ms: 900000, broker.heartbeat.interval.ms: 300000");
    place.cluster("isolate 2").good();
    tells(&place, &[2], "this node is isolated");
    place.cluster("heal").good();
    tells(&place, &[2], "is no longer isolated");
}

#[test]
fn a_follower_that_would_wait_for_more_records_stays_in_sync() {
    let place = Place::new();
    let settings = ["replica.fetch.wait.max.ms=600000", "replica.fetch.min.bytes=100000", "replica.lag.time.max.ms=3000", LONG_SESSION];
    place.cluster(&format!("up -d --port auto --set {}", settings.join(" --set "))).good();
    place.words("topic create t --assign 1:2 -c min.insync.replicas=2").good();
    (0..2).for_each(|_| place.produce("t -X delivery.timeout.ms=20000 -X request.timeout.ms=15000", "a"));
}
