//! Subcommands at a broker that lacks APIs, as managed services do. A proxy removes them from a
//! node's ApiVersions response.

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;

use crate::support::cli::{check, ok};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{Node, TEST_TIMEOUT};

/// The APIs for producing, consuming in a group, and creating and deleting topics.
const BASIC_APIS: [i16; 16] = [0, 1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 17, 18, 19, 20, 22];

/// Starts a broker with the topic `t` and the group `g`, whose lag is 1. It advertises only the API
/// keys that `is_offered` accepts.
fn broker(is_offered: impl Fn(i16) -> bool) -> ProxiedNode {
    let broker = ProxiedNode::start();
    ok(&broker.node, &["produce", "t"], b"1\n");
    ok(&broker.node, &["group", "reset", "g", "-t", "t", "--to", "earliest", "-y"], b"");
    let request = ApiVersionsRequest {
        client_software_name: "a".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let mut versions = RawConnection::connect(broker.node.address()).unwrap().call(3, &request);
    versions.api_keys.retain(|api| is_offered(api.api_key));
    broker.mock::<ApiVersionsRequest>(versions);
    broker
}

fn run(broker: &ProxiedNode, words: &str) -> CommandOutput {
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&words.split(' ').collect::<Vec<_>>());
    if !words.starts_with("mirror") {
        command.args(["-b", &broker.address, "--no-headers"]);
    }
    CommandOutput::from_output(
        &assert_cmd::Command::from_std(command)
            .write_stdin("1\n")
            .timeout(TEST_TIMEOUT / 2)
            .output()
            .unwrap(),
    )
}

#[test]
fn subcommands_work_with_only_the_apis_that_they_need() {
    let target = Node::start();
    let mirror = format!("mirror SOURCE {} -t t", target.address());
    let mut failed = Vec::new();
    type Commands<'a> = &'a [(&'a str, &'a str)];
    let cases: [(&[ApiKey], Commands<'_>); 3] = [
        (
            &[],
            &[
                ("produce new", ""),
                ("consume t -e", "1"),
                ("consume t -e -g other", "1"),
                ("topic list", "new"),
                ("topic describe t", "cannot describe configs"),
                ("topic describe --health under-replicated", ""),
                ("topic offsets t", "t\t0"),
                ("topic replicas t -r 1 --dry-run", ""),
                ("topic copy t copy", "the configs of topic 't' are not copied"),
                ("consume copy -e", "1"),
                ("topic delete copy -y", "deleted"),
                ("cluster info", ""),
                ("top --once", ""),
                ("bench produce -c 10", ""),
                (&format!("{mirror} --dry-run"), "the configs of topic 't' are not copied"),
                (&mirror, "the configs of topic 't' are not copied"),
            ],
        ),
        (
            &[ApiKey::ListGroups],
            &[
                ("group list", "g\tEmpty"),
                ("group describe g --json", r#""lag":1"#),
                ("group reset g -t t --to latest -y", ""),
                ("group describe g --json", r#""lag":0"#),
                ("top --once", ""),
            ],
        ),
        (
            &[ApiKey::IncrementalAlterConfigs],
            &[("topic config set t retention.ms=123456789", "the config was changed")],
        ),
    ];
    for (more_apis, commands) in cases {
        let broker = broker(|key| {
            BASIC_APIS.contains(&key) || more_apis.iter().any(|api| api.number() == key)
        });
        for (words, expected) in commands {
            let output = run(&broker, &words.replace("SOURCE", &broker.address));
            if output.code != 0
                || !(output.stdout.contains(expected) || output.stderr.contains(expected))
            {
                failed.push(format!("{words}: {output:?}"));
            }
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
    check(&target, &["consume", "t", "-e"], "1\n");
}

#[test]
fn a_missing_api_that_is_required_is_named() {
    for (api, words) in [
        (ApiKey::Fetch, "consume t -e"),
        (ApiKey::InitProducerId, "topic copy t copy"),
        (ApiKey::DescribeConfigs, "topic config get t"),
        (ApiKey::DescribeConfigs, "topic describe t --health under-min-isr"),
    ] {
        run(&broker(|key| key != api.number()), words)
            .assert_failure(1, &[&format!("does not support {}", api.name())]);
    }
}

#[test]
fn members_that_cannot_be_described_are_not_reported_as_none() {
    let broker = broker(|key| key != ApiKey::DescribeGroups.number());
    let mut member =
        crate::support::consume_process::ConsumeProcess::start(&broker.node, &["t", "-g", "g"]);
    member.expect("1\n");
    let described = run(&broker, "group describe g --json").assert_success().json();
    assert!(
        described["groups"][0]["state"] == "Unknown" && described["groups"][0]["members"].is_null(),
        "{described}"
    );
    run(&broker, "group reset g -t t --to earliest -y").assert_failure(1, &["active members"]);
    run(&broker, "group describe typo").assert_failure(1, &["typo"]);
}
