//! The probe that decides when started nodes are ready.

use klog::cluster::{Cluster, Home};
use klog::internal::cluster::{NodeAddress, probe_topic_name, produce_probe_record};

use crate::support::sandbox::Sandbox;
use crate::support::{TEST_TIMEOUT, until};

/// On a busy machine, a node can stall between the creation of the probe topic and its record.
#[test]
fn a_node_that_was_fenced_during_the_probe_becomes_ready() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster("up -d -n 2 --port auto --set auto.leader.rebalance.enable=false")
        .assert_success();
    let home = Home::at(&sandbox.clusters().join("dev"));
    let secret = home.secret().unwrap();
    let topic = probe_topic_name(&secret);
    let leader = || {
        let described = sandbox.run(&format!("topic describe {topic} --json")).json();
        described["topics"][0]["partitions"][0]["leader"].clone()
    };
    sandbox.run(&format!("topic create {topic} --assign 2:1")).assert_success();
    sandbox.cluster("pause 2").assert_success();
    sandbox.cluster("resume 2").assert_success();
    until("node 1 leads", TEST_TIMEOUT, || (leader() == 1).then_some(()));

    let state = Cluster::peek(&home).unwrap();
    let node = NodeAddress::of(&state, &state.nodes[1]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    until("node 2 acknowledges the record", TEST_TIMEOUT, || {
        runtime.block_on(produce_probe_record(&node, &secret, 0)).ok()
    });
}
