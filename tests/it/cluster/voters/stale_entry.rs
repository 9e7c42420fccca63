//! A metadata log in which a controller of an earlier release has committed an entry that it
//! decided on a stale image.

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes};
use klog::internal::broker::controller::{ClusterImage, Partition, Record};
use klog::internal::broker::quorum::{Output, Quorum, QuorumConfig};
use klog::internal::os::DirDisk;
use klog::types::{BrokerId, PartitionIndex, ProducerId, TopicId, TopicName};

use super::numbers;
use crate::support::serve_cluster::ServeCluster;

/// Opens the stopped only voter's log, and appends the entry that `decide` returns for its image.
fn append_entry(cluster: &ServeCluster, decide: impl FnOnce(&ClusterImage) -> Vec<Record>) {
    let me = BrokerId::new(1).unwrap();
    let config = QuorumConfig {
        me,
        voters: BTreeSet::from([me]),
        election_ticks: 10,
        heartbeat_ticks: 1,
        seed: 1,
    };
    let mut quorum =
        Quorum::open(DirDisk::open(&cluster.data(1).join("klog-quorum")).unwrap(), config).unwrap();
    let mut outputs = Vec::new();
    quorum.drain(&mut outputs).unwrap();
    let mut image = ClusterImage::default();
    for output in outputs.drain(..) {
        if let Output::Restore { state: entry, .. } | Output::Commit { entry, .. } = output {
            apply_entry(&mut image, entry);
        }
    }

    let mut entry = vec![0];
    for record in decide(&image) {
        let bytes = record.encode();
        entry.extend((bytes.len() as u32).to_be_bytes());
        entry.extend(bytes);
    }
    quorum.propose(entry).unwrap();
    quorum.drain(&mut outputs).unwrap();
}

fn apply_entry(image: &mut ClusterImage, entry: Bytes) {
    let mut records = entry.slice(entry.len().min(1)..);
    while records.has_remaining() {
        let len = records.get_u32() as usize;
        image.apply(&Record::decode(records.split_to(len)).unwrap());
    }
}

fn creation(name: &str, number: u8, partition: &Partition) -> [Record; 2] {
    let id = TopicId::from_random([number; 16]);
    let index = PartitionIndex::new(0).unwrap();
    [
        Record::Topic { name: TopicName::new(name).unwrap(), id },
        Record::Partition { topic: id, index, partition: partition.clone() },
    ]
}

#[tokio::test]
async fn a_cluster_whose_log_creates_a_topic_twice_starts_with_all_its_data() {
    let mut cluster = ServeCluster::new(&[1], &[]);
    cluster.start(&[1]);
    cluster.start(&[2]);
    cluster.klog("topic create t --assign 1:2").assert_success();
    cluster.produce("t", &numbers(100));
    let partition = cluster.partitions("t").remove(0);
    cluster.end(&[1, 2], nix::sys::signal::Signal::SIGKILL);
    append_entry(&cluster, |image| {
        let state = &image.topic("t").unwrap().partitions[0];
        let reused_ids = Record::ProducerIds {
            next: ProducerId::new(image.producer_id_next().get() - 1000).unwrap(),
        };
        [&creation("t", 1, state)[..], &creation("other", 2, state), &[reused_ids]].concat()
    });

    // Node 1 has the entry in its own log, and node 2 gets it from the leader.
    cluster.start(&[1, 2]);
    assert!(cluster.log(1).contains("metadata_repaired"));
    assert_eq!(cluster.partitions("t")[0]["replicas"], partition["replicas"]);
    cluster.produce("other", "new\n");
    cluster.produce("t", "more\n");
    cluster.await_in_sync("t", 2);
    cluster.stop(&[1, 2]);
    cluster.start(&[1, 2]);
    assert_eq!(cluster.consume("t"), numbers(100) + "more\n");
    assert_eq!(cluster.consume("other"), "new\n");
    for node in [1, 2] {
        assert_eq!(cluster.directories(node, "t-0"), ["t-0"]);
        assert!(!cluster.log(node).contains("metadata_repaired"));
    }
}
