//! Nodes whose disk or whole machine is replaced.

use std::fs;

use nix::sys::signal::Signal;

use super::numbers;
use crate::support::port::Port;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{TEST_TIMEOUT, until};

#[tokio::test]
async fn one_of_four_voters_rejoins_with_an_empty_disk() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.start(&[4]);
    cluster.klog("cluster quorum add 4").assert_success();
    cluster.klog("topic create t -r 4").assert_success();
    cluster.produce("t", &numbers(100));
    cluster.peers = vec![1, 2, 3, 4];
    for node in [4, 1] {
        cluster.end(&[node], Signal::SIGKILL);
        fs::remove_dir_all(cluster.data(node)).unwrap();
        cluster.start(&[node]);
        cluster.await_in_sync("t", 4);
    }
    assert_eq!(cluster.consume("t"), numbers(100));
}

/// Replaces node 3 with a machine at another address, which the `--peers` of the others do not
/// name. Returns the cluster, and the stopped old machine with its files.
fn replace_node_3() -> (ServeCluster, ServeCluster) {
    let configs = ["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=200"];
    let mut cluster = ServeCluster::of_three(&configs);
    cluster.klog("topic create t --assign 1:2:3").assert_success();
    cluster.produce("t", &numbers(100));
    cluster.stop(&[3]);

    let mut old = ServeCluster::new(&[1, 2, 3], &configs);
    old.remote_peers =
        [1, 2].map(|node| (node, cluster.ports[&node][1].address().to_string())).into();
    let old_ports = cluster.ports.insert(3, [Port::free(), Port::free()]).unwrap();
    old.ports.insert(3, old_ports);
    fs::rename(cluster.data(3), old.data(3)).unwrap();
    cluster.start(&[3]);
    cluster.await_in_sync("t", 3);
    (cluster, old)
}

#[tokio::test]
async fn a_replacement_keeps_serving_while_the_old_machine_runs() {
    let (cluster, mut old) = replace_node_3();
    old.spawn(3);
    old.await_log(3, "event=waiting_for_quorum");
    assert!(!old.log(3).contains(" ready on "));
    cluster.produce("t", "more\n");
    cluster.await_in_sync("t", 3);
    assert!(!cluster.log(3).contains("event=unregistered"));
}

#[tokio::test]
async fn a_replacement_registers_again_after_the_old_machine_has_taken_its_id() {
    let (mut cluster, mut old) = replace_node_3();
    // Nodes that start know only the old address, and the paused replacement does not call them.
    cluster.signal(3, Signal::SIGSTOP);
    cluster.stop(&[1, 2]);
    old.spawn(3);
    cluster.start(&[1, 2]);
    old.await_log(3, " ready on ");
    cluster.signal(3, Signal::SIGCONT);
    old.end(&[3], Signal::SIGKILL);

    cluster.await_log(3, "event=unregistered");
    cluster.produce("t", "more\n");
    let only_node_3 = format!("cluster health -b {}", cluster.ports[&3][0].address());
    until("the replacement serves", TEST_TIMEOUT, || {
        (cluster.sandbox.run(&only_node_3).code == 0).then_some(())
    });
}
