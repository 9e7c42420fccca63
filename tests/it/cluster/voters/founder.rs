//! The node that founded a cluster as its only voter, and is restored or emptied after the cluster
//! has grown.

use std::fs;

use nix::sys::signal::Signal;

use super::numbers;
use crate::support::files::copy;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{TEST_TIMEOUT, until};

/// Node 1 has a backup of its time alone, with the topic `early`. The topic `later` has a replica
/// on every voter.
fn grown_cluster(voters_count: i32) -> ServeCluster {
    let mut cluster = ServeCluster::new(&[1], &[]);
    cluster.start(&[1]);
    cluster.produce("early", "before\n");
    cluster.back_up(1);
    for node in 2..=voters_count {
        cluster.start(&[node]);
        // The controller may have promoted the node already.
        cluster.klog(&format!("cluster quorum add {node}"));
    }
    until("all nodes are voters", TEST_TIMEOUT, || {
        cluster.members("observers").is_empty().then_some(())
    });
    assert_eq!(cluster.members("voters").len(), voters_count as usize);
    cluster.klog(&format!("topic create later -r {voters_count}")).assert_success();
    cluster.produce("later", &numbers(100));
    cluster
}

/// Waits until node 1 serves the cluster's metadata and is in sync, and checks that no other node
/// has stopped.
fn assert_one_cluster(cluster: &mut ServeCluster, voters_count: i32) {
    let only_node_1 = format!("topic list -b {}", cluster.ports[&1][0].address());
    until("node 1 knows the cluster's topics", TEST_TIMEOUT, || {
        cluster.sandbox.run(&only_node_1).stdout.contains("later").then_some(())
    });
    cluster.await_in_sync("later", voters_count as usize);
    assert_eq!(cluster.consume("later"), numbers(100));
    for (node, process) in &mut cluster.running {
        assert!(process.try_wait().unwrap().is_none(), "node {node} exited");
    }
}

/// Returns the records of the one stray directory of a topic on node 1.
fn stray_records(cluster: &ServeCluster, topic: &str) -> String {
    let [stray] = &cluster.directories(1, &format!("{topic}-0."))[..] else {
        panic!("one stray directory of {topic}")
    };
    assert!(stray.ends_with("-stray"), "{stray}");
    cluster
        .sandbox
        .run(&format!("log dump -f %s\\n {}", cluster.data(1).join(stray).display()))
        .assert_success()
        .stdout
}

#[tokio::test]
async fn a_restored_founder_that_lists_the_voters_catches_up_without_leading() {
    let mut cluster = grown_cluster(3);
    cluster.stop(&[1]);
    cluster.restore(1);
    cluster.peers = vec![1, 2, 3];
    cluster.start(&[1]);
    assert_one_cluster(&mut cluster, 3);
    assert_eq!(cluster.consume("early"), "before\n");
    assert!(!cluster.log(1).contains("rejoin"));
}

#[tokio::test]
async fn a_restored_founder_that_ran_alone_rejoins_and_keeps_its_records_as_strays() {
    let mut cluster = grown_cluster(3);
    cluster.stop(&[1, 2, 3]);
    cluster.restore(1);
    // Each start raises its term, which must not decide anything.
    for _ in 0..6 {
        cluster.start(&[1]);
        cluster.stop(&[1]);
    }
    cluster.start(&[1]);
    cluster.produce("alone", "accepted alone\n");
    cluster.start(&[2, 3]);
    assert_one_cluster(&mut cluster, 3);
    assert_eq!(cluster.consume("early"), "before\n");
    assert_eq!(stray_records(&cluster, "alone"), "accepted alone\n");
}

#[tokio::test]
async fn an_emptied_founder_rejoins_the_running_cluster() {
    for voters_count in [2, 5] {
        let mut cluster = grown_cluster(voters_count);
        cluster.end(&[1], Signal::SIGKILL);
        fs::remove_dir_all(cluster.data(1)).unwrap();
        cluster.start(&[1]);
        assert_one_cluster(&mut cluster, voters_count);
        cluster.stop(&[1]);
        cluster.start(&[1]);
        assert_one_cluster(&mut cluster, voters_count);
        assert!(!cluster.log(1).contains("rejoin"));
    }
}

#[tokio::test]
async fn an_emptied_founder_gives_up_its_second_cluster_when_the_first_returns() {
    let mut cluster = grown_cluster(3);
    cluster.end(&[1, 2, 3], Signal::SIGKILL);
    fs::remove_dir_all(cluster.data(1)).unwrap();
    cluster.start(&[1]);
    cluster.produce("later", "accepted alone\n");
    cluster.start(&[2, 3]);
    cluster.await_log(1, "rejoining");
    assert_one_cluster(&mut cluster, 3);
    assert_eq!(stray_records(&cluster, "later"), "accepted alone\n");
}

#[tokio::test]
async fn an_emptied_only_voter_refuses_at_every_start_until_it_has_the_metadata_of_its_observer() {
    let mut cluster = ServeCluster::new(&[1], &[]);
    cluster.start(&[1]);
    cluster.start(&[2]);
    cluster.klog("topic create later --assign 2:1").assert_success();
    cluster.produce("later", &numbers(100));
    cluster.end(&[1], Signal::SIGKILL);
    fs::remove_dir_all(cluster.data(1)).unwrap();
    for _ in 0..2 {
        cluster.spawn(1);
        assert_eq!(cluster.exit_code(1), Some(1));
        assert!(cluster.log(1).contains("copy klog-quorum from the data directory of node 2"));
    }

    cluster.stop(&[2]);
    fs::remove_dir_all(cluster.data(1)).unwrap();
    fs::create_dir(cluster.data(1)).unwrap();
    copy(&cluster.data(2).join("klog-quorum"), &cluster.data(1));
    // Node 2 has the only records, and must stay eligible although it is found dead.
    cluster.start(&[1]);
    cluster.await_log(1, "fenced broker 2");
    cluster.start(&[2]);
    assert_one_cluster(&mut cluster, 2);
}

#[tokio::test]
async fn an_old_founder_that_returns_beside_its_replacement_does_not_serve() {
    let mut cluster = grown_cluster(3);
    let mut old_machine = ServeCluster::new(
        &[1, 2, 3],
        &["broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=100"],
    );
    old_machine.remote_peers =
        [2, 3].map(|node| (node, cluster.ports[&node][1].address().to_string())).into();
    copy(&cluster.data(1).with_extension("backup"), &old_machine.data(1));
    old_machine.spawn(1);
    old_machine.await_log(1, "another process is registered as node 1");
    assert!(!old_machine.log(1).contains(" ready on "));
    assert_one_cluster(&mut cluster, 3);
}

#[tokio::test]
async fn a_restored_founder_that_lists_the_voters_and_starts_first_waits_for_one() {
    let mut cluster = grown_cluster(3);
    cluster.stop(&[1, 2, 3]);
    cluster.restore(1);
    cluster.peers = vec![1, 2, 3];
    cluster.spawn(1);
    cluster.await_log(1, "may be an old backup: start another node of --peers");
    assert!(!cluster.log(1).contains(" ready on "));
    cluster.start(&[2, 3]);
    assert_one_cluster(&mut cluster, 3);
    assert!(!cluster.log(1).contains("rejoin"));
}
