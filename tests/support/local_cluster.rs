//! A cluster of three nodes that `klog cluster up` runs in a [`Sandbox`].

use std::path::PathBuf;

use klog::internal::protocol::api::k01_fetch::{self as k01, FetchRequest};
use klog::internal::protocol::api::k03_metadata::{
    MetadataRequest, RequestTopic as AskedTopic, ResponsePartition,
};
use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestAssignment, RequestConfig, RequestTopic,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, split_batches};
use serde_json::Value;

use super::configs::LONG_SESSION;
use super::produce::Produce;
use super::raw::RawConnection;
use super::sandbox::Sandbox;
use super::wait::{TEST_TIMEOUT, until};

/// Three running nodes that `klog cluster up` started.
pub struct LocalCluster {
    pub sandbox: Sandbox,
    /// The nodes' client addresses, which stay the same across restarts.
    addresses: Vec<String>,
}

impl LocalCluster {
    /// Starts three nodes with a long broker session timeout and these `KEY=VALUE` configs.
    pub fn start(settings: &[&str]) -> LocalCluster {
        let flags: Vec<_> = settings.iter().map(|setting| format!("--set {setting}")).collect();
        LocalCluster::up(&flags.join(" "))
    }

    /// Like [`LocalCluster::start`], with space-separated flags for `klog cluster up`.
    pub fn up(flags: &str) -> LocalCluster {
        let sandbox = Sandbox::new();
        sandbox
            .cluster(&format!("up -d -n 3 --port auto --set {LONG_SESSION} {flags}"))
            .assert_success();
        LocalCluster::from_sandbox(sandbox)
    }

    pub fn from_sandbox(sandbox: Sandbox) -> LocalCluster {
        let status = sandbox.status();
        let addresses = status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .map(|node| node["address"].as_str().unwrap().to_owned())
            .collect();
        LocalCluster { sandbox, addresses }
    }

    /// The data directory of a node, unless the cluster was started with `--data`.
    pub fn data(&self, id: i32) -> PathBuf {
        self.sandbox.clusters().join(format!("dev/node-{id}"))
    }

    pub fn node_status(&self, id: i32, what: &str) -> Value {
        self.sandbox.status()["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|node| node["id"] == id)
            .map(|node| node[what].clone())
            .unwrap()
    }

    pub fn controller(&self) -> i32 {
        until("there is a controller", TEST_TIMEOUT, || {
            [1, 2, 3].into_iter().find(|id| self.node_status(*id, "role") == "controller")
        })
    }

    pub fn address(&self, id: i32) -> &str {
        &self.addresses[usize::try_from(id).unwrap() - 1]
    }

    pub fn raw(&self, id: i32) -> RawConnection {
        RawConnection::connect(self.address(id)).unwrap()
    }

    /// Creates a topic with one partition on `replicas`. The first replica is the leader.
    pub fn create(&self, name: &str, replicas: &[i32], configs: &[(&str, &str)]) {
        let assignment = RequestAssignment { partition_index: 0, broker_ids: replicas.to_vec() };
        let configs = configs.iter().map(|(name, value)| RequestConfig {
            name: (*name).into(),
            value: Some((*value).into()),
        });
        let topic = RequestTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![assignment],
            configs: configs.collect(),
        };
        let response = self.raw(replicas[0]).call(
            5,
            &CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() },
        );
        assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
        self.wait_for_partition(replicas[0], name, "it has its leader", |partition| {
            partition.leader_id == replicas[0]
        });
    }

    pub fn partition(&self, through: &mut RawConnection, name: &str) -> Option<ResponsePartition> {
        let topic = AskedTopic { name: Some(name.into()), ..AskedTopic::default() };
        let response = through
            .call(9, &MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() });
        response.topics.into_iter().next()?.partitions.into_iter().next()
    }

    /// Waits until the metadata of node `through` satisfies `condition` for the topic's partition.
    pub fn wait_for_partition(
        &self,
        through: i32,
        name: &str,
        what: &str,
        condition: impl Fn(&ResponsePartition) -> bool,
    ) -> ResponsePartition {
        let mut raw = self.raw(through);
        until(&format!("{name}: {what}"), TEST_TIMEOUT, || {
            self.partition(&mut raw, name).filter(|partition| condition(partition))
        })
    }

    pub fn produce(&self, to: i32, name: &str, acks: i16, value: &[u8]) -> ErrorCode {
        produce(&mut self.raw(to), name, acks, value)
    }

    /// Fetches all committed values. It loops because a fetch response ends at a segment boundary.
    pub fn values(&self, from: i32, name: &str) -> Vec<String> {
        let mut values = Vec::new();
        let mut fetch_offset = 0;
        loop {
            let partition = k01::RequestPartition {
                fetch_offset,
                partition_max_bytes: 1 << 20,
                ..k01::RequestPartition::default()
            };
            let topic = k01::RequestTopic {
                topic: name.into(),
                partitions: vec![partition],
                ..k01::RequestTopic::default()
            };
            let response = self.raw(from).call(
                11,
                &FetchRequest { max_wait_ms: 0, topics: vec![topic], ..FetchRequest::default() },
            );
            let response = &response.responses[0].partitions[0];
            let blob = response.records.bytes().cloned().unwrap_or_default();
            for batch in split_batches(&blob).map(Result::unwrap) {
                fetch_offset = batch.header().last_offset() + 1;
                let decompressed = batch.decompress(1 << 20).unwrap();
                values.extend(decompressed.records().map(|record| {
                    String::from_utf8_lossy(record.unwrap().value.unwrap()).into_owned()
                }));
            }
            if blob.is_empty() || response.high_watermark <= fetch_offset {
                return values;
            }
        }
    }
}

pub fn produce(to: &mut RawConnection, name: &str, acks: i16, value: &[u8]) -> ErrorCode {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(value), &[]).unwrap();
    let request =
        Produce::to(name).acks(acks).timeout_ms(10_000).batch(0, builder.finish()).build();
    ErrorCode::from(to.call(9, &request).responses[0].partition_responses[0].error_code)
}

pub fn isr_is(members: &[i32]) -> impl Fn(&ResponsePartition) -> bool {
    let mut members = members.to_vec();
    members.sort_unstable();
    move |partition| {
        let mut isr = partition.isr_nodes.clone();
        isr.sort_unstable();
        isr == members
    }
}
