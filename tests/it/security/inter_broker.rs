//! Security between nodes: TLS, and authorization of forwarded requests.

use std::fs;
use std::process::{Command, Stdio};

use klog::internal::protocol::api::k43_elect_leaders::ElectLeadersRequest;
use klog::internal::protocol::api::k45_alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use klog::internal::protocol::api::k46_list_partition_reassignments::ListPartitionReassignmentsRequest;
use klog::internal::protocol::api::k55_describe_quorum::DescribeQuorumRequest;
use klog::internal::protocol::api::k64_unregister_broker::UnregisterBrokerRequest;
use klog::internal::protocol::api::{
    k19_create_topics as create, k20_delete_topics as delete, k33_alter_configs as alter,
    k37_create_partitions as grow, k44_incremental_alter_configs as incremental,
    k49_alter_client_quotas as quotas, k51_alter_user_scram_credentials as users,
};
use klog::internal::protocol::codec::Wire as _;
use klog::internal::protocol::error::ErrorCode;
use tempfile::TempDir;

use crate::support::cli::{check, lines, ok};
use crate::support::port::Port;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const TLS_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls");
const SECRET: (&str, &str) = ("KLOG_CLUSTER_SECRET", "a secret for these tests");

/// Node 1 is the only voter, so it is always the controller.
struct Pair {
    dir: TempDir,
    ports: [Port; 2],
}

impl Pair {
    fn new() -> Pair {
        Pair { dir: tempfile::tempdir().unwrap(), ports: [Port::free(), Port::free()] }
    }

    fn arguments(&self, id: usize, configs: &str) -> Vec<String> {
        let own = self.ports[id - 1].address();
        let voter = self.ports[0].address();
        let flags = [
            format!("--node-id={id}"),
            format!("--internal-listen={own}"),
            format!("--peers=1@{voter}"),
        ];
        flags.into_iter().chain(configs.lines().map(|config| format!("--set={config}"))).collect()
    }

    /// `configs` has one per line.
    fn start(&self, id: usize, configs: &str) -> Node {
        let arguments = self.arguments(id, configs);
        Node::open_with_env(
            &self.dir.path().join(id.to_string()),
            &Vec::from_iter(arguments.iter().map(String::as_str)),
            SECRET,
        )
    }

    /// Starts node 2 and returns its warning about TLS.
    fn fail_to_join(&self, configs: &str) -> String {
        let log = self.dir.path().join("log");
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["serve", "--listen=127.0.0.1:0", "--data"]).arg(self.dir.path().join("2"));
        command
            .args(self.arguments(2, configs))
            .envs([SECRET])
            .stdout(Stdio::piped())
            .stderr(fs::File::create(&log).unwrap());
        let mut child = crate::support::system::KillOnDrop(command.spawn().unwrap());
        let find = || {
            fs::read_to_string(&log)
                .unwrap()
                .lines()
                .find(|line| line.contains("peer_tls_failed"))
                .map(str::to_owned)
        };
        let warning = until("the handshake fails", TEST_TIMEOUT, find);
        child.signal(nix::sys::signal::SIGTERM);
        until("the node exits", TEST_TIMEOUT, || child.0.try_wait().unwrap());
        assert_eq!(
            std::io::read_to_string(child.0.stdout.take().unwrap()).unwrap(),
            "",
            "it never became ready"
        );
        warning
    }

    fn stores(&self, own: &str, trusted: &str) -> String {
        let path = self.dir.path().join(own);
        fs::write(
            &path,
            ["-key", ""]
                .map(|part| fs::read(format!("{TLS_FILES}/{own}{part}.pem")).unwrap())
                .concat(),
        )
        .unwrap();
        let prefix = "listener.name.controller.ssl";
        format!(
            "{prefix}.keystore.location={}\n\
             {prefix}.truststore.location={TLS_FILES}/{trusted}.pem\n",
            path.display()
        )
    }
}

#[test]
fn a_running_cluster_moves_to_tls_one_node_at_a_time() {
    let pair = Pair::new();
    let mut nodes = [1, 2].map(|id| pair.start(id, ""));
    let stores = pair.stores("localhost", "ca");
    ok(
        &nodes[1],
        &["topic", "create", "t", "-p", "1", "-r", "2", "-c", "min.insync.replicas=2"],
        b"",
    );
    let records = format!("{}\n", "x".repeat(300_000)) + &lines(1..=10);
    for mode in [
        "inter.broker.tls.mode=accept",
        "inter.broker.tls.mode=connect",
        "security.inter.broker.protocol=SSL",
    ] {
        for id in [1, 2] {
            nodes[id - 1].stop();
            nodes[id - 1] = pair.start(id, &format!("{stores}{mode}"));
            nodes[id - 1]
                .wait_for_log(&format!("protocol_version=5 tls={}", !mode.ends_with("accept")));
            ok(&nodes[id - 1], &["produce", "t"], records.as_bytes());
        }
    }
    check(&nodes[1], &["consume", "t", "-e"], &records.repeat(6));
    let request = delete::DeleteTopicsRequest { topic_names: vec!["t".into()], ..<_>::default() };
    assert_eq!(
        RawConnection::connect(nodes[1].address()).unwrap().call(5, &request).responses[0]
            .error_code,
        0
    );
}

#[test]
fn plaintext_untrusted_and_misnamed_nodes_cannot_connect() {
    let pair = Pair::new();
    let tls = |own, trusted| pair.stores(own, trusted) + "security.inter.broker.protocol=SSL\n";
    let mut controller = pair.start(1, &tls("broker", "ca"));
    for (configs, expected) in [
        (String::new(), "accepts only TLS"),
        (tls("localhost", "self-signed"), "unknown issuer"),
        (tls("localhost", "ca"), "not valid for name"),
    ] {
        let warning = pair.fail_to_join(&configs);
        assert!(warning.contains(expected), "{warning}");
    }
    let any_name = "ssl.endpoint.identification.algorithm=\n";
    pair.start(2, &(tls("localhost", "ca") + any_name)).stop();
    controller.stop();
    let mutual = tls("self-signed", "self-signed") + any_name + "ssl.client.auth=required";
    let _controller = pair.start(1, &mutual);
    pair.fail_to_join(&(tls("localhost", "self-signed") + any_name));
    pair.start(2, &mutual);
}

#[test]
fn a_node_does_not_start_with_incomplete_tls_configs() {
    let pair = Pair::new();
    let trusts_anyone = pair.stores("localhost", "ca").lines().next().unwrap().to_owned()
        + "\nssl.endpoint.identification.algorithm=\n";
    for (configs, expected) in [
        (String::new(), "needs ssl.keystore.location"),
        (trusts_anyone, "ssl.truststore.location: required"),
    ] {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(["serve", "--listen=127.0.0.1:0"])
            .args(pair.arguments(1, &(configs + "security.inter.broker.protocol=SSL")));
        let output =
            command.current_dir(&pair.dir).envs([SECRET]).timeout(TEST_TIMEOUT).output().unwrap();
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(expected),
            "{output:?}"
        );
    }
}

#[test]
fn the_receiving_node_authorizes_even_if_the_controller_does_not() {
    const AUTHORIZER: &str = "authorizer.class.name=StandardAuthorizer";
    let pair = Pair::new();
    let mut controller = pair.start(1, &format!("{AUTHORIZER}\nsuper.users=User:ANONYMOUS"));
    ok(&controller, &["topic", "create", "mine", "theirs", "-p", "1"], b"");
    ok(&controller, &["acl", "add", "all", "--user", "ANONYMOUS", "--topic", "mine"], b"");
    ok(
        &controller,
        &["acl", "add", "create", "delete", "--user", "ANONYMOUS", "--topic", "new"],
        b"",
    );
    controller.stop();
    let controller = pair.start(1, "");
    let strict = pair.start(2, AUTHORIZER);
    let mut client = RawConnection::connect(strict.address()).unwrap();
    let names = || ["theirs", "mine"].map(String::from);
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    let expected = [("mine".to_owned(), 0), ("theirs".to_owned(), denied)];

    let topics =
        names().map(|name| grow::RequestTopic { name, count: 2, assignments: None }).into();
    let results =
        client.call(3, &grow::CreatePartitionsRequest { topics, ..<_>::default() }).results;
    assert_eq!(Vec::from_iter(results.into_iter().map(|r| (r.name, r.error_code))), expected);
    let resources = names()
        .map(|resource_name| alter::RequestResource {
            resource_type: 2,
            resource_name,
            configs: vec![],
        })
        .into();
    let results =
        client.call(2, &alter::AlterConfigsRequest { resources, validate_only: false }).responses;
    assert_eq!(
        Vec::from_iter(results.into_iter().map(|r| (r.resource_name, r.error_code))),
        expected
    );
    let resources = names()
        .map(|resource_name| incremental::RequestResource {
            resource_type: 2,
            resource_name,
            configs: vec![],
        })
        .into();
    let results = client
        .call(1, &incremental::IncrementalAlterConfigsRequest { resources, validate_only: false })
        .responses;
    assert_eq!(
        Vec::from_iter(results.into_iter().map(|r| (r.resource_name, r.error_code))),
        expected
    );
    let results = client
        .call(5, &delete::DeleteTopicsRequest { topic_names: names().into(), ..<_>::default() })
        .responses;
    assert_eq!(
        Vec::from_iter(results.into_iter().map(|r| (r.name.unwrap(), r.error_code))),
        expected
    );

    let topic = |name: &str| create::RequestTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..<_>::default()
    };
    let request = create::CreateTopicsRequest {
        topics: ["new", "other"].map(topic).into(),
        ..<_>::default()
    };
    let created = client.call(7, &request).topics;
    assert_eq!(
        (created[0].error_code, created[0].topic_config_error_code, created[1].error_code),
        (0, denied, denied)
    );
    let unchecked = RawConnection::connect(controller.address()).unwrap().call(7, &request).topics;
    let other = unchecked.iter().find(|topic| topic.error_code == 0).unwrap();
    for (topic_id, is_allowed) in [(created[0].topic_id, true), (other.topic_id, false)] {
        let request = delete::DeleteTopicsRequest {
            topics: vec![delete::RequestTopic { name: None, topic_id }],
            ..<_>::default()
        };
        assert_eq!(client.call(6, &request).responses[0].error_code == 0, is_allowed);
    }

    let codes = [
        client.call(2, &ElectLeadersRequest::default()).first_error_code(),
        client.call(0, &AlterPartitionReassignmentsRequest::default()).first_error_code(),
        client.call(0, &ListPartitionReassignmentsRequest::default()).first_error_code(),
        client.call(0, &DescribeQuorumRequest::default()).first_error_code(),
        client.call(0, &UnregisterBrokerRequest::default()).first_error_code(),
        client
            .call(
                1,
                &quotas::AlterClientQuotasRequest {
                    entries: vec![<_>::default()],
                    validate_only: false,
                },
            )
            .first_error_code(),
        client
            .call(
                0,
                &users::AlterUserScramCredentialsRequest {
                    deletions: vec![<_>::default()],
                    upsertions: vec![],
                },
            )
            .first_error_code(),
    ];
    assert_eq!(codes, [Some(ErrorCode::ClusterAuthorizationFailed.code()); 7]);
    ok(&controller, &["topic", "describe", "theirs", "other"], b"");
    strict.wait_for_log("the authorizer of node 1 (none) differs");
    controller.wait_for_log("the authorizer of node 2");
}
