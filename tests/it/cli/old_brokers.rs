//! Commands against old and hosted brokers, simulated by a proxy that advertises old API versions
//! or removed configs.

use std::sync::mpsc;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, ResponseConfig, ResponseResult,
};
use nix::sys::signal::Signal;

use crate::support::cli::{check, ok, recreate_topic};
use crate::support::consume_process::ConsumeProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT};

/// Starts a node with topic `t` that advertises `api` only up to `version_max`, or not at all.
fn node_advertising(api: ApiKey, version_max: Option<i16>) -> ProxiedNode {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let mut offer = RawConnection::connect(proxy.node.address()).unwrap().call(
        3,
        &ApiVersionsRequest {
            client_software_name: "a".to_owned(),
            client_software_version: "1".to_owned(),
            ..Default::default()
        },
    );
    offer.api_keys.retain_mut(|key| {
        key.api_key != api.number() || version_max.inspect(|max| key.max_version = *max).is_some()
    });
    proxy.mock::<ApiVersionsRequest>(offer);
    proxy
}

/// Runs `klog` with one line on stdin. Returns the exit code and stderr.
fn run(words: &str) -> (Option<i32>, String) {
    let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    let output =
        klog.args(words.split(' ')).write_stdin("2\n").timeout(TEST_TIMEOUT / 2).output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn option_unsupported_by_the_api_version_is_an_error() {
    let mut wrong = Vec::new();
    for (api, version_max, words, message) in [
        (
            ApiKey::ElectLeaders,
            0,
            "cluster elect --unclean t:0 -y",
            "does not support unclean elections",
        ),
        (
            ApiKey::JoinGroup,
            4,
            "consume t -g g --instance-id i -c 1",
            "does not support static members",
        ),
        (ApiKey::CreateTopics, 3, "topic create u", "--replicas"),
        (ApiKey::Metadata, 3, "topic describe typo", "without auto-creation"),
        (
            ApiKey::ListTransactions,
            0,
            "txn list --longer-than 1s",
            "does not support listing transactions by duration",
        ),
        (
            ApiKey::ConsumerGroupHeartbeat,
            0,
            "consume -r t.* -g g --protocol consumer -c 1",
            "does not support regular expressions",
        ),
        (ApiKey::Produce, 6, "produce t -z zstd", "does not support zstd"),
        (ApiKey::Produce, 2, "produce t", "Produce versions 3 to"),
        (ApiKey::DescribeConfigs, 0, "topic config get t", "DescribeConfigs versions 1 to"),
    ] {
        let proxy = node_advertising(api, Some(version_max));
        let (code, output) = run(&format!("-b {} {words}", proxy.address));
        if code != Some(1) || !output.contains(message) || output.contains("have been stored") {
            wrong.push((words, code, output));
        }
    }
    assert_eq!(wrong, []);
    let proxy = node_advertising(ApiKey::CreateTopics, Some(3));
    assert_eq!(run(&format!("-b {} topic create u -p 1 --replicas 1", proxy.address)).0, Some(0));
}

#[test]
fn no_command_needs_an_old_api_version() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "t"], b"1\n");
    let request = ApiVersionsRequest {
        client_software_name: "a".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let mut offer = RawConnection::connect(from.node.address()).unwrap().call(3, &request);
    for key in &mut offer.api_keys {
        if key.api_key == ApiKey::OffsetCommit.number() {
            key.min_version = 6;
            key.max_version = 8;
        } else if key.api_key == ApiKey::ApiVersions.number() {
            key.min_version = 3;
        }
    }
    from.mock::<ApiVersionsRequest>(offer);
    let mirror = || {
        let (code, message) = run(&format!("mirror {} {}", from.address, to.address()));
        assert_eq!(code, Some(0), "{message}");
        message
    };
    assert_eq!(mirror().matches("offsets.retention.minutes").count(), 1);
    let (code, message) = run(&format!("-b {} produce t -X acks=0", from.address));
    assert_eq!(code, Some(0), "{message}");
    mirror();
    let mut consume = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    consume.args(["consume", "t", "-e", "-b", to.address()]).assert().success().stdout("1\n2\n");
}

#[test]
fn mirror_skips_configs_unknown_to_the_target() {
    let from = ProxiedNode::start();
    let to = Node::start();
    let own = |(name, value): (&str, &str)| ResponseConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        config_source: 1,
        ..ResponseConfig::default()
    };
    let configs = [
        ("message.format.version", "2.8"),
        ("message.timestamp.difference.max.ms", "1"),
        ("retention.ms", "-1"),
    ]
    .map(own)
    .into();
    let results = vec![ResponseResult { configs, ..ResponseResult::default() }];
    from.mock::<DescribeConfigsRequest>(DescribeConfigsResponse {
        results,
        ..DescribeConfigsResponse::default()
    });
    // The first run creates the topic, and the second finds it.
    for line in ["1\n", "2\n"] {
        ok(&from.node, &["produce", "t"], line.as_bytes());
        let (code, message) = run(&format!("mirror {} {}", from.address, to.address()));
        assert!(
            code == Some(0) && message.matches("without message.format.version").count() == 1,
            "{message}"
        );
    }
    check(&to, &["consume", "t", "-e"], "1\n2\n");
    assert!(
        String::from_utf8(ok(&to, &["topic", "config", "get", "t", "retention.ms"], b""))
            .unwrap()
            .contains("-1")
    );
}

#[test]
fn mirror_does_not_alter_matching_configs() {
    let from = Node::start();
    let to = node_advertising(ApiKey::IncrementalAlterConfigs, None);
    ok(&from, &["topic", "create", "u", "-c", "retention.ms=-1"], b"");
    for _ in 0..2 {
        let (code, message) = run(&format!("mirror {} {}", from.address(), to.address));
        assert_eq!(code, Some(0), "{message}");
    }
}

#[test]
fn missing_broker_features_do_not_block_other_work() {
    let proxy = node_advertising(ApiKey::ListOffsets, Some(6));
    assert_eq!(run(&format!("-b {} topic offsets t", proxy.address)), (Some(0), String::new()));
    let proxy = node_advertising(ApiKey::InitProducerId, None);
    let (code, message) = run(&format!("-b {} produce t", proxy.address));
    assert!(code == Some(1) && message.contains("-X enable.idempotence=false"), "{message}");
    assert_eq!(
        run(&format!("-b {} produce t -X enable.idempotence=false", proxy.address)).0,
        Some(0)
    );
}

/// Azure Event Hubs closes the connection if either is exceeded.
#[test]
fn api_versions_version_and_request_size_stay_within_librdkafka_limits() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t", "-p", "6"], b"");
    let ((tell_version, version), (tell_size, sizes)) = (mpsc::channel(), mpsc::channel());
    proxy.before(ApiKey::ApiVersions, move |request, _| tell_version.send(request[3]).unwrap());
    proxy.mock_with(move |request: ProduceRequest| {
        let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
        let batches = partitions.filter_map(|partition| partition.records.bytes());
        tell_size.send(batches.map(|batch| batch.len()).sum::<usize>()).unwrap();
        None
    });
    // No batch fills up, so all six are sent together at the end.
    let lines: String = (0..1800).map(|key| format!("{key}:{}\n", "x".repeat(1000))).collect();
    let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    klog.args(["-b", &proxy.address, "produce", "t", "-K:", "-X", "linger.ms=30000"])
        .write_stdin(lines)
        .timeout(TEST_TIMEOUT)
        .assert()
        .success();
    assert_eq!(version.recv().unwrap(), 3);
    assert!(sizes.try_iter().max().is_some_and(|most| most <= 1_000_000));
}

#[test]
fn partitions_without_replica_lists_are_not_reported_empty_or_unhealthy() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let mut all = RawConnection::connect(proxy.node.address())
        .unwrap()
        .call(12, &MetadataRequest { topics: None, ..<_>::default() });
    for partition in all.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.replica_nodes = Vec::new();
        partition.isr_nodes = Vec::new();
    }
    proxy.mock::<MetadataRequest>(all);
    let shown = |words: &str| {
        let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        String::from_utf8(
            klog.args(["-b", &proxy.address, "--no-headers"])
                .args(words.split(' '))
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    };
    assert_eq!(shown("topic describe t --health under-min-isr"), "");
    let listed = shown("topic list");
    assert!(listed.trim_end().ends_with('-'), "{listed}");
}

/// Kafka 4.0 supports the consumer protocol, but its commits identify topics by name.
#[test]
fn offset_in_a_deleted_topic_is_not_committed_by_name_to_the_recreated_one() {
    let proxy = node_advertising(ApiKey::OffsetCommit, Some(9));
    let mut member = ConsumeProcess::start(
        &proxy.node,
        &["t", "-g", "g", "--protocol", "consumer", "-X", "auto.commit.interval.ms=600000"],
    );
    member.expect("1\n");
    member.signal(Signal::SIGSTOP);
    recreate_topic(&proxy.node, "t", "a\nb\n");
    member.signal(Signal::SIGCONT);
    member.expect("a\nb\n");
}
