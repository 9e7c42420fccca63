//! klog's own topics on a cluster whose policy restricts topic configs.

use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, RequestTopic, ResponseTopic,
};
use klog::internal::protocol::error::ErrorCode;

use super::{ONE_COORDINATOR, Registry, record_with};
use crate::support::cli::{ok_words, topic_config};
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::Sandbox;

const UNCLEAN: &str = "unclean.leader.election.enable";

/// Starts a broker that rejects with `error` each new topic that sets one of `forbidden`.
fn forbidding(forbidden: &'static [&'static str], error: ErrorCode) -> ProxiedNode {
    let unclean = format!("{UNCLEAN}=true");
    let proxy = ProxiedNode::with_arguments(&["--set", ONE_COORDINATOR, "--set", &unclean]);
    proxy.mock_with(move |request: CreateTopicsRequest| {
        let is_forbidden = |topic: &&RequestTopic| {
            topic.configs.iter().any(|config| forbidden.contains(&config.name.as_str()))
        };
        let rejected = ResponseTopic {
            name: request.topics.iter().find(is_forbidden)?.name.clone(),
            error_code: error.code(),
            error_message: Some("forbidden here".to_owned()),
            ..ResponseTopic::default()
        };
        Some(CreateTopicsResponse { topics: vec![rejected], ..CreateTopicsResponse::default() })
    });
    proxy
}

#[test]
fn registry_omits_only_the_forbidden_configs() {
    let never = i64::MAX.to_string();
    for (forbidden, error, flush, unclean) in [
        (&["flush.messages"][..], ErrorCode::PolicyViolation, never.as_str(), "false"),
        (&[UNCLEAN], ErrorCode::InvalidConfig, "1", "true"),
        (&[UNCLEAN, "flush.messages"], ErrorCode::PolicyViolation, never.as_str(), "true"),
    ] {
        let proxy = forbidding(forbidden, error);
        let registry = Registry::start(&proxy.address);
        assert_eq!(registry.register("s", &record_with("a"))["id"], 1);
        let configs = ["cleanup.policy", "flush.messages", UNCLEAN]
            .map(|name| topic_config(&proxy.node, "_schemas", name));
        assert_eq!(configs, ["compact", flush, unclean]);
    }
}

#[test]
fn registry_never_gives_up_compaction() {
    let proxy = forbidding(&["cleanup.policy"], ErrorCode::PolicyViolation);
    Sandbox::new()
        .run(&format!("schema serve --listen 127.0.0.1:0 -b {}", proxy.address))
        .assert_failure(1, &["forbidden here"]);
}

#[test]
fn copy_stores_its_progress_without_a_segment_size() {
    let proxy = forbidding(&["segment.bytes"], ErrorCode::PolicyViolation);
    ok_words(&proxy.node, "topic create from", "");
    ok_words(&proxy.node, "produce from", "a\n");
    let copy = format!("topic copy from to --txn once -b {}", proxy.address);
    Sandbox::new().run(&copy).assert_success();
    Sandbox::new().run(&copy).assert_success();
    assert_eq!(ok_words(&proxy.node, "consume to -e", ""), "a\n");
}
