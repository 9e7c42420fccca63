//! Topic and config administration, and its durability across restarts.

use std::fs::OpenOptions;
use std::io::Write as _;

use klog::internal::protocol::api::k03_metadata::{MetadataRequest, MetadataResponse};
use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestConfig, RequestTopic,
};
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, RequestResource,
};
use klog::internal::protocol::api::k37_create_partitions::{
    CreatePartitionsRequest, RequestTopic as Growing,
};
use klog::internal::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, RequestConfig as Altering, RequestResource as AlteringResource,
};
use klog::types::Uuid;
use tempfile::TempDir;

use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

struct Fixture {
    node: Node,
    raw: RawConnection,
}

impl Fixture {
    fn open(dir: &TempDir) -> Fixture {
        let node = Node::open(&dir.path().join("data"), &["--set", "log.retention.hours=2"]);
        let raw = RawConnection::connect(node.address()).unwrap();
        Fixture { node, raw }
    }

    fn metadata(&mut self) -> MetadataResponse {
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        self.raw.call(12, &request)
    }

    /// Returns the name, id and partition count of every topic.
    fn topics(&mut self) -> Vec<(String, Uuid, usize)> {
        let topics = self.metadata().topics.into_iter();
        topics.map(|topic| (topic.name.unwrap(), topic.topic_id, topic.partitions.len())).collect()
    }

    fn create(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) -> i16 {
        let configs = configs.iter().map(|(name, value)| RequestConfig {
            name: (*name).into(),
            value: Some((*value).into()),
        });
        let topic = RequestTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: -1,
            configs: configs.collect(),
            ..RequestTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        self.raw.call(7, &request).topics[0].error_code
    }

    fn alter(&mut self, resource_type: i8, resource_name: &str, name: &str, value: &str) -> i16 {
        let config = Altering { name: name.into(), config_operation: 0, value: Some(value.into()) };
        let resource = AlteringResource {
            resource_type,
            resource_name: resource_name.into(),
            configs: vec![config],
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        self.raw.call(1, &request).responses[0].error_code
    }

    /// Returns the value and source of a topic config.
    fn config(&mut self, topic: &str, name: &str) -> (String, i8) {
        let configuration_keys = Some(vec![name.to_owned()]);
        let resource = RequestResource {
            resource_type: TOPIC,
            resource_name: topic.into(),
            configuration_keys,
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..DescribeConfigsRequest::default()
        };
        let config = self.raw.call(4, &request).results.remove(0).configs.remove(0);
        (config.value.unwrap(), config.config_source)
    }
}

#[test]
fn topics_and_configs_survive_kill_and_clean_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = Fixture::open(&dir);
    assert_eq!(fixture.create("kept", 2, &[("segment.ms", "60000")]), 0);
    assert_eq!(fixture.create("gone", 1, &[]), 0);
    let grow = Growing { name: "kept".into(), count: 3, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![grow], ..CreatePartitionsRequest::default() };
    assert_eq!(fixture.raw.call(3, &grow).results[0].error_code, 0);
    let delete =
        DeleteTopicsRequest { topic_names: vec!["gone".into()], ..DeleteTopicsRequest::default() };
    assert_eq!(fixture.raw.call(5, &delete).responses[0].error_code, 0);
    assert_eq!(fixture.alter(TOPIC, "kept", "max.message.bytes", "5000"), 0);
    assert_eq!(fixture.alter(BROKER, "", "log.segment.bytes", "2000000"), 0);
    let topics = fixture.topics();
    let cluster_id = fixture.metadata().cluster_id;
    assert_eq!(
        topics.iter().map(|(name, _, partitions)| (name.as_str(), *partitions)).collect::<Vec<_>>(),
        [("kept", 3)]
    );

    for round in ["killed", "stopped"] {
        match round {
            "killed" => fixture.node.kill(),
            _ => assert!(fixture.node.stop().0.success()),
        }
        fixture = Fixture::open(&dir);
        assert_eq!(fixture.topics(), topics, "{round}");
        assert_eq!(fixture.metadata().cluster_id, cluster_id, "{round}");
        assert_eq!(fixture.config("kept", "segment.ms"), ("60000".into(), 1), "{round}");
        assert_eq!(fixture.config("kept", "max.message.bytes"), ("5000".into(), 1), "{round}");
        assert_eq!(fixture.config("kept", "segment.bytes"), ("2000000".into(), 3), "{round}");
        assert_eq!(fixture.config("kept", "retention.ms"), ("7200000".into(), 4), "{round}");
    }
    // A recreated topic gets a new id.
    assert_eq!(fixture.create("gone", 1, &[]), 0);
    let again = fixture.topics();
    assert_eq!(fixture.create("gone", 1, &[]), 36);
    assert_eq!(fixture.topics(), again);
}

#[test]
fn torn_metadata_log_is_truncated_and_corrupt_one_prevents_startup() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = Fixture::open(&dir);
    for name in ["a", "b", "c"] {
        assert_eq!(fixture.create(name, 1, &[]), 0);
    }
    let topics = fixture.topics();
    fixture.node.kill();
    let path = dir.path().join("data/klog-quorum/raft.log");
    OpenOptions::new()
        .append(true)
        .open(&path)
        .unwrap()
        .write_all(&[0, 0, 0, 90, 1, 2, 3, 4, 5])
        .unwrap();
    let mut fixture = Fixture::open(&dir);
    assert_eq!(fixture.topics(), topics);
    assert_eq!(fixture.create("d", 1, &[]), 0);
    let topics = fixture.topics();
    fixture.node.kill();
    let mut fixture = Fixture::open(&dir);
    assert_eq!(fixture.topics(), topics);
    fixture.node.kill();

    let mut bytes = std::fs::read(&path).unwrap();
    bytes[40] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let output = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["serve", "--listen", "127.0.0.1:0", "--data"])
        .arg(dir.path().join("data"))
        .timeout(TEST_TIMEOUT)
        .output()
        .unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(
        !output.status.success()
            && message.contains(
                "klog-quorum, raft.log is damaged at byte 16: restore that directory from a backup"
            ),
        "{message}"
    );
}

#[test]
fn auto_created_topic_uses_broker_defaults() {
    let node = Node::start_with(&["--set", "num.partitions=4"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let requested = |allow| MetadataRequest {
        topics: Some(vec![klog::internal::protocol::api::k03_metadata::RequestTopic {
            name: Some("wanted".into()),
            topic_id: Uuid::ZERO,
        }]),
        allow_auto_topic_creation: allow,
        ..MetadataRequest::default()
    };
    assert_eq!(raw.call(12, &requested(false)).topics[0].error_code, 3);
    assert_eq!(raw.call(12, &requested(true)).topics[0].error_code, 3);
    let partitions = until("the topic is there", TEST_TIMEOUT, || {
        let topic = raw.call(12, &requested(false)).topics.remove(0);
        (topic.error_code == 0).then_some(topic.partitions.len())
    });
    assert_eq!(partitions, 4);
    let node = Node::start_with(&["--set", "auto.create.topics.enable=false"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.call(12, &requested(true));
    assert_eq!(raw.call(12, &requested(true)).topics[0].error_code, 3);
}

/// The count exceeds both the limit per request and the number of topics that a retry can
/// deduplicate.
#[test]
fn oversized_create_topics_request_is_rejected_per_topic() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = Fixture::open(&dir);
    let topic = |number| RequestTopic {
        name: format!("{number}"),
        num_partitions: 1,
        replication_factor: 1,
        ..RequestTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: (0..66_000).map(topic).collect(),
        ..CreateTopicsRequest::default()
    };
    let response = fixture.raw.call(7, &request);
    assert!(
        response.topics.len() == 66_000
            && response.topics.iter().all(|topic| topic.error_code != 0)
    );
    assert_eq!(fixture.create("one", 1, &[]), 0);
}
