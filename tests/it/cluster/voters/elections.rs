//! Leader elections after outages and restores, and the availability of the internal topics while
//! the cluster grows.

use std::net::TcpListener;

use nix::sys::signal::Signal;
use serde_json::json;

use super::numbers;
use crate::support::files::copy;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{TEST_TIMEOUT, until};

impl ServeCluster {
    fn await_leader(&self, topic: &str, leader: Option<i64>) {
        let leader_now = || self.partitions(topic)[0]["leader"].as_i64().filter(|id| *id >= 0);
        until("the leader is as expected", TEST_TIMEOUT, || (leader_now() == leader).then_some(()));
    }

    /// Returns the values in the only stray directory of a topic's first partition.
    fn stray_values(&self, node: i32, topic: &str) -> String {
        let strays = self.directories(node, &format!("{topic}-0."));
        let [stray] = &strays[..] else { panic!("not one directory: {strays:?}") };
        assert!(stray.ends_with("-stray"), "{stray}");
        self.sandbox
            .run(&format!("log dump -f %s\\n {}", self.data(node).join(stray).display()))
            .assert_success()
            .stdout
    }
}

#[tokio::test]
async fn newest_backup_of_a_partition_leads_after_an_unclean_election() {
    let topics = ["manual", "automatic"];
    let mut cluster = ServeCluster::of_three(&[]);
    for topic in topics {
        cluster.klog(&format!("topic create {topic} --assign 1:2")).assert_success();
    }
    for node in 1..=3 {
        for topic in topics {
            cluster.await_in_sync(topic, 2);
            cluster.produce(topic, &format!("before backup {node}\n"));
        }
        cluster.stop(&[node]);
        copy(&cluster.data(node), &cluster.data(node).with_extension("backup"));
        cluster.start(&[node]);
    }
    cluster.end(&[1, 2, 3], Signal::SIGKILL);
    for node in 1..=3 {
        cluster.restore(node);
    }
    // The metadata alone favours the node that registers last.
    cluster.start(&[3, 2]);
    cluster.start(&[1]);
    cluster.klog("cluster elect manual --unclean -y").assert_success();
    cluster.klog("topic config set automatic unclean.leader.election.enable=true").assert_success();
    for topic in topics {
        cluster.await_in_sync(topic, 2);
        assert_eq!(cluster.consume(topic), "before backup 1\nbefore backup 2\n", "{topic}");
    }
}

#[tokio::test]
async fn records_that_an_unclean_election_discards_are_kept_as_strays() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.klog("topic create truncated --assign 1:2").assert_success();
    cluster.klog("topic create moved --assign 1").assert_success();
    cluster.produce("truncated", "replicated\n");
    cluster.stop(&[2]);
    cluster.produce("truncated", &numbers(100));
    cluster.produce("moved", &numbers(100));
    cluster.end(&[1], Signal::SIGKILL);
    // As after any crash, the checkpoint may not show that the last records were committed.
    std::fs::write(
        cluster.data(1).join("replication-offset-checkpoint"),
        "0\n2\nmoved 0 0\ntruncated 0 0\n",
    )
    .unwrap();
    cluster.start(&[2]);
    let reason = "no leader for truncated-0: broker 1 is offline and may have committed records \
         that the live replicas lack";
    until("the controller says why", TEST_TIMEOUT, || {
        [2, 3].iter().any(|node| cluster.log(*node).contains(reason)).then_some(())
    });

    cluster.await_leader("moved", None);
    cluster.klog("topic replicas moved --assign 3 -y --no-wait").assert_success();
    cluster.klog("cluster elect --unclean -y").assert_success();
    cluster.await_leader("moved", Some(3));
    assert_eq!(
        cluster.partitions("moved")[0]["replicas"],
        json!([3]),
        "the reassignment has ended"
    );

    cluster.start(&[1]);
    cluster.await_in_sync("truncated", 2);
    assert_eq!(cluster.consume("truncated"), "replicated\n");
    for topic in ["truncated", "moved"] {
        assert_eq!(cluster.stray_values(1, topic), numbers(100), "{topic}");
    }
    assert!(cluster.log(1).contains("truncated-0: kept a copy of the records from offset 1"));
}

#[tokio::test]
async fn partitions_return_after_an_outage_although_one_node_stays_silent() {
    let mut cluster = ServeCluster::of_three(&["min.insync.replicas=1"]);
    let topics = [("a", "1:2:3"), ("b", "3:1:2"), ("c", "2:3"), ("d", "3:1")];
    for (topic, replicas) in topics {
        cluster.klog(&format!("topic create {topic} --assign {replicas}")).assert_success();
        cluster.produce(topic, "kept\n");
    }
    // No node may outlive another for long enough to fence it.
    for child in cluster.running.values() {
        nix::sys::signal::kill(
            nix::unistd::Pid::from_raw(child.id().cast_signed()),
            Signal::SIGSTOP,
        )
        .unwrap();
    }
    cluster.end(&[1, 2, 3], Signal::SIGKILL);
    let _silent = TcpListener::bind(cluster.ports[&3][1].address()).unwrap();
    cluster.configs.push("broker.session.timeout.ms=3000");
    cluster.start(&[1, 2]);
    for (topic, _) in topics {
        let is_led = || matches!(cluster.partitions(topic)[0]["leader"].as_i64(), Some(1 | 2));
        until("a live node leads", TEST_TIMEOUT, || is_led().then_some(()));
        cluster.produce(topic, "new\n");
        assert_eq!(cluster.consume(topic), "kept\nnew\n");
    }
}

#[tokio::test]
async fn groups_commit_while_the_second_broker_of_a_growing_cluster_is_stopped() {
    let mut cluster = ServeCluster::new(&[1], &["min.insync.replicas=2"]);
    let min_isr = |cluster: &ServeCluster| {
        cluster
            .klog("topic config get __consumer_offsets min.insync.replicas --no-headers")
            .assert_success()
            .stdout
    };
    cluster.start(&[1]);
    cluster.produce("t", "a\n");
    cluster.klog("consume t -g g -e").assert_success();
    let configured = min_isr(&cluster);
    cluster.start(&[2]);
    cluster.await_in_sync("__consumer_offsets", 2);
    cluster.stop(&[2]);
    cluster.produce("t", "b\n");
    assert_eq!(cluster.klog("consume t -g g -e").assert_success().stdout, "b\n");
    assert_eq!(cluster.klog("consume t -g g -e").assert_success().stdout, "");
    cluster.start(&[3]);
    cluster.start(&[2]);
    cluster.await_in_sync("__consumer_offsets", 3);
    until("the brokers' minimum applies again", TEST_TIMEOUT, || {
        (min_isr(&cluster) == configured).then_some(())
    });
}
