//! SCRAM users, SASL authentication and client quotas, through the protocol and through `klog user`
//! and `klog quota`.

use std::path::Path;
use std::time::{Duration, Instant};

use klog::broker::{FirstUser, Server};
use klog::client::{Client, ClientConfig};
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::{
    FetchRequest, RequestPartition, RequestTopic as FetchedTopic,
};
use klog::internal::protocol::api::k03_metadata as k03;
use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use klog::internal::protocol::api::k36_sasl_authenticate::SaslAuthenticateRequest;
use klog::internal::protocol::api::k50_describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, RequestUser,
};
use klog::internal::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, RequestDeletion,
};
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};
use klog::internal::security::Password;

use crate::support::cli::{check, klog, ok};
use crate::support::in_process::InProcessCluster;
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{Node, TEST_TIMEOUT, until};

#[track_caller]
fn check_rejected(node: &Node, arguments: &[&str], input: &[u8], status: i32, message: &str) {
    let output = klog(node, arguments, input);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.code() == Some(status) && stderr.contains(message),
        "{arguments:?}: {stderr}"
    );
    assert!(!stderr.contains("s3cret"), "the password must not be printed: {stderr}");
}

#[test]
fn users_are_created_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(&dir.path().join("data"), &[]);
    ok(&node, &["user", "create", "alice", "--password-stdin"], b"s3cret\n");
    ok(
        &node,
        &[
            "user",
            "create",
            "bob",
            "--mechanism",
            "SCRAM-SHA-512",
            "--iterations",
            "8192",
            "--password-stdin",
        ],
        b"s3cret\n",
    );
    let all = "USER\tMECHANISM\tITERATIONS\nalice\tSCRAM-SHA-256\t4096\n\
         alice\tSCRAM-SHA-512\t4096\nbob\tSCRAM-SHA-512\t8192\n";
    check(&node, &["user", "list"], all);
    node.kill();
    let node = Node::open(&dir.path().join("data"), &[]);
    check(&node, &["user", "list"], all);
    check_rejected(
        &node,
        &["user", "create", "alice", "--password-stdin"],
        b"s3cret\n",
        1,
        "user 'alice' already exists",
    );
    check_rejected(
        &node,
        &["user", "password", "carol", "--password-stdin"],
        b"s3cret\n",
        1,
        "user 'carol' does not exist",
    );
    check_rejected(&node, &["user", "create", "carol", "--password-stdin"], b"\n", 1, "is empty");
    check_rejected(&node, &["user", "create", "carol"], b"s3cret\n", 1, "KLOG_NEW_PASSWORD");
    check_rejected(
        &node,
        &["user", "create", "carol", "--iterations", "7", "--password-stdin"],
        b"s3cret\n",
        2,
        "4096 to 16384",
    );
    check_rejected(
        &node,
        &["user", "delete", "carol", "-y"],
        b"",
        1,
        "user 'carol' does not exist",
    );
    check_rejected(&node, &["user", "delete", "alice"], b"", 1, "without a terminal");
    check_rejected(&node, &["user", "list", "carol"], b"", 1, "does not exist: carol");
    ok(&node, &["user", "delete", "alice", "--mechanism", "SCRAM-SHA-256", "-y"], b"");
    ok(
        &node,
        &["user", "password", "alice", "--iterations", "5000", "--password-stdin"],
        b"s3cret2\n",
    );
    check(&node, &["user", "list", "alice", "--no-headers"], "alice\tSCRAM-SHA-512\t5000\n");
    ok(&node, &["user", "delete", "alice", "bob", "-y"], b"");
    check(&node, &["user", "list", "--no-headers"], "");
}

#[test]
fn quotas_are_set_and_removed() {
    let node = Node::start();
    ok(
        &node,
        &["quota", "set", "--user", "alice", "producer_byte_rate=1e6", "request_percentage=12.5"],
        b"",
    );
    ok(
        &node,
        &["quota", "set", "--user-defaults", "--client-id", "c", "consumer_byte_rate=7"],
        b"",
    );
    ok(&node, &["quota", "set", "--ip", "10.0.0.1", "connection_creation_rate=3"], b"");
    ok(&node, &["quota", "set", "--user", "alice", "producer_byte_rate=5", "--dry-run"], b"");
    let alice = "alice\t-\t-\tproducer_byte_rate\t1000000\nalice\t-\t-\trequest_percentage\t12.5\n";
    check(&node, &["quota", "list", "--user", "alice", "--no-headers"], alice);
    let others = "(default)\tc\t-\tconsumer_byte_rate\t7\n";
    check(&node, &["quota", "list", "--client-id", "c", "--no-headers"], others);
    let address = "-\t-\t10.0.0.1\tconnection_creation_rate\t3\n";
    check(&node, &["quota", "list", "--no-headers"], &format!("{others}{address}{alice}"));
    check_rejected(&node, &["quota", "set", "producer_byte_rate=1"], b"", 2, "--user");
    check_rejected(
        &node,
        &["quota", "set", "--user", "a", "--user-defaults", "producer_byte_rate=1"],
        b"",
        2,
        "mutually exclusive",
    );
    check_rejected(
        &node,
        &["quota", "set", "--user", "a", "producer_byte_rate=fast"],
        b"",
        2,
        "'fast' is not a number",
    );
    check_rejected(
        &node,
        &["quota", "set", "--user", "a", "producer_byte_rate=0"],
        b"",
        1,
        "greater than 0",
    );
    check_rejected(
        &node,
        &["quota", "set", "--user", "a", "speed=1"],
        b"",
        1,
        "Invalid configuration key speed",
    );
    check_rejected(&node, &["quota", "remove", "--user", "a"], b"", 1, "user 'a' has no quota");
    check_rejected(
        &node,
        &["quota", "remove", "--user", "alice", "consumer_byte_rate"],
        b"",
        1,
        "has no consumer_byte_rate",
    );
    ok(&node, &["quota", "remove", "--user", "alice", "request_percentage"], b"");
    ok(&node, &["quota", "remove", "--user", "alice"], b"");
    ok(&node, &["quota", "remove", "--ip", "::FFFF:10.0.0.1"], b"");
    check(&node, &["quota", "list", "--no-headers"], others);
}

/// librdkafka aborts if a requested user is missing from the response.
#[test]
fn describe_scram_credentials_has_a_result_for_each_requested_user() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let users = ["a", "b", "a"].map(|name| RequestUser { name: name.into() });
    let response =
        raw.call(0, &DescribeUserScramCredentialsRequest { users: Some(users.to_vec()) });
    let results: Vec<_> = response
        .results
        .iter()
        .map(|result| (result.user.as_str(), ErrorCode::from(result.error_code)))
        .collect();
    assert_eq!(results, [("a", ErrorCode::DuplicateResource), ("b", ErrorCode::ResourceNotFound)]);
    let login = SaslAuthenticateRequest { auth_bytes: b"\0user\0secret".as_slice().into() };
    assert_eq!(ErrorCode::from(raw.call(2, &login).error_code), ErrorCode::IllegalSaslState);
}

fn create(raw: &mut RawConnection, name: &str, partitions: i32) -> (ErrorCode, i32) {
    let topic = RequestTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: -1,
        ..RequestTopic::default()
    };
    let response =
        raw.call(7, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() });
    (ErrorCode::from(response.topics[0].error_code), response.throttle_time_ms)
}

/// Builds a Produce request for topic `t` with one record of `len` bytes.
fn produce(len: usize, acks: i16) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append_at(0, 1_700_000_000_000, None, Some(&vec![7; len]), &[]).unwrap();
    Produce::to("t").acks(acks).timeout_ms(5000).batch(0, batch.finish()).build()
}

#[test]
fn client_over_its_quota_is_throttled() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(create(&mut raw, "t", 1), (ErrorCode::None, 0));
    // The quota allows a burst of ten seconds, or 100,000 bytes. Each further 1,000 bytes cost 100
    // ms.
    ok(
        &node,
        &[
            "quota",
            "set",
            "--client-id",
            "by hand",
            "producer_byte_rate=10000",
            "consumer_byte_rate=10000",
        ],
        b"",
    );
    assert_eq!(raw.call(12, &produce(90_000, 1)).throttle_time_ms, 0);
    let started = Instant::now();
    let message = raw.call(12, &produce(13_000, 1)).throttle_time_ms;
    assert!((300..400).contains(&message), "{message}");
    raw.call(
        4,
        &ApiVersionsRequest {
            client_software_name: "a".into(),
            client_software_version: "1".into(),
            ..Default::default()
        },
    );
    let pause = Duration::from_millis(message.unsigned_abs().into());
    assert!(pause <= started.elapsed(), "the connection is muted while throttled");
    // A producer with acks=0 is throttled too, while other clients are unaffected.
    let started = Instant::now();
    raw.send(12, &produce(1_000, 0)).unwrap();
    ok(&node, &["topic", "list"], b"");
    raw.call(
        4,
        &ApiVersionsRequest {
            client_software_name: "a".into(),
            client_software_version: "1".into(),
            ..Default::default()
        },
    );
    assert!(started.elapsed() >= Duration::from_millis(50));
    // A fetch returns at most ten seconds of quota, apart from the first batch.
    let partition =
        RequestPartition { partition_max_bytes: 8 << 20, ..RequestPartition::default() };
    let topic =
        FetchedTopic { topic: "t".into(), partitions: vec![partition], ..FetchedTopic::default() };
    let fetch =
        FetchRequest { max_bytes: 64 << 20, topics: vec![topic], ..FetchRequest::default() };
    let fetched = raw.call(12, &fetch);
    let records = fetched.responses[0].partitions[0].records.bytes().unwrap();
    assert!((90_000..100_001).contains(&records.len()), "{}", records.len());
}

/// The broker drops a pending request a few seconds after its client disconnects. That must not
/// apply to acks=0.
#[test]
fn throttled_acks_0_records_are_appended_after_the_client_disconnects() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(create(&mut raw, "t", 1), (ErrorCode::None, 0));
    // The burst allowance is ten seconds, and the first record exceeds it by eight.
    ok(&node, &["quota", "set", "--client-id", "by hand", "producer_byte_rate=100"], b"");
    raw.send(12, &produce(1_700, 0)).unwrap();
    raw.send(12, &produce(3, 0)).unwrap();
    drop(raw);
    check(&node, &["consume", "t", "-c", "2", "--timeout", "40s", "-f", "%V\\n"], "1700\n3\n");
}

/// Small fetches are copied into the response, while larger ones are sent from the file.
#[test]
fn small_fetches_count_against_quotas() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(create(&mut raw, "t", 1), (ErrorCode::None, 0));
    ok(&node, &["produce", "t"], &[b'7'; 3000]);
    // The burst allowance is ten seconds, or 1,000 bytes.
    ok(&node, &["quota", "set", "--client-id", "by hand", "consumer_byte_rate=100"], b"");
    let partition =
        RequestPartition { partition_max_bytes: 8 << 20, ..RequestPartition::default() };
    let topic =
        FetchedTopic { topic: "t".into(), partitions: vec![partition], ..FetchedTopic::default() };
    let fetch =
        FetchRequest { max_bytes: 64 << 20, topics: vec![topic], ..FetchRequest::default() };
    let fetched = raw.call(12, &fetch);
    assert!(fetched.responses[0].partitions[0].records.bytes().unwrap().len() > 3000);
    assert!((10_000..=21_000).contains(&fetched.throttle_time_ms), "{}", fetched.throttle_time_ms);
    // Reconnecting does not bypass the throttle.
    let again = RawConnection::connect(node.address())
        .unwrap()
        .call(12, &FetchRequest { min_bytes: 1, max_wait_ms: i32::MAX, ..fetch });
    assert_eq!(again.responses[0].partitions[0].records, Records::EMPTY);
    assert!(again.throttle_time_ms > 0);
}

/// The first batch of a transaction waits for the coordinator, so it is charged on a separate path.
#[test]
fn transactional_produce_counts_against_quotas() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(create(&mut raw, "t", 1), (ErrorCode::None, 0));
    let find = FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec!["x".into()],
        ..FindCoordinatorRequest::default()
    };
    until("there is a coordinator", TEST_TIMEOUT, || {
        (raw.call(4, &find).coordinators[0].error_code == 0).then_some(())
    });
    let init = InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdRequest::default()
    };
    let producer = until("there is a producer id", TEST_TIMEOUT, || {
        Some(raw.call(4, &init)).filter(|response| response.error_code == 0)
    });
    ok(&node, &["quota", "set", "--client-id", "by hand", "producer_byte_rate=10000"], b"");
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.set_producer(ProducerStamp {
        id: producer.producer_id,
        epoch: producer.producer_epoch,
        base_sequence: 0,
    });
    batch.set_attributes(Attributes::default().transactional());
    batch.append_at(0, 1_700_000_000_000, None, Some(&[7; 103_000]), &[]).unwrap();
    let request =
        Produce::to("t").transactional_id("x").timeout_ms(5000).batch(0, batch.finish()).build();
    let response = raw.call(12, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    let message = response.throttle_time_ms;
    assert!((300..400).contains(&message), "{message}");
}

/// A 1 MB request must be handled in linear time.
#[test]
fn scram_requests_for_many_users_complete() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let names = || (0..150_000).map(|number| format!("{number:06}"));
    let users = names().map(|name| RequestUser { name }).collect();
    let described = raw.call(0, &DescribeUserScramCredentialsRequest { users: Some(users) });
    assert_eq!(described.results.len(), 150_000);
    let deletions = names().map(|name| RequestDeletion { name, mechanism: 1 }).collect();
    let altered = raw.call(
        0,
        &AlterUserScramCredentialsRequest {
            deletions,
            ..AlterUserScramCredentialsRequest::default()
        },
    );
    assert_eq!(altered.results.len(), 150_000);
}

#[test]
fn controller_mutation_quota_limits_partition_creation() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    // The token bucket starts almost empty and needs 1,000 seconds per partition.
    ok(&node, &["quota", "set", "--user", "ANONYMOUS", "controller_mutation_rate=0.001"], b"");
    assert_eq!(
        create(&mut raw, "no name", 5),
        (ErrorCode::InvalidTopicException, 0),
        "a rejected topic costs no quota"
    );
    assert_eq!(create(&mut raw, "a", 1_000_000), (ErrorCode::PolicyViolation, 0));
    let (code, throttle_ms) = create(&mut raw, "a", 2);
    assert!(code == ErrorCode::None && throttle_ms > 1_000_000, "{code} {throttle_ms}");
    // That connection is now muted. Another connection of the same client is served, but its
    // mutations are rejected.
    let mut other = RawConnection::connect(node.address()).unwrap();
    assert_eq!(create(&mut other, "a", 1), (ErrorCode::TopicAlreadyExists, 0));
    let topics = Some(vec![k03::RequestTopic {
        name: Some("by-the-way".into()),
        ..k03::RequestTopic::default()
    }]);
    other.call(
        4,
        &k03::MetadataRequest {
            topics,
            allow_auto_topic_creation: true,
            ..k03::MetadataRequest::default()
        },
    );
    assert_eq!(
        other
            .call(4, &k03::MetadataRequest { topics: None, ..k03::MetadataRequest::default() })
            .topics
            .len(),
        1
    );
    assert_eq!(create(&mut other, "b", 1).0, ErrorCode::ThrottlingQuotaExceeded);
}

#[test]
fn errors_name_the_credentials_to_change() {
    let dir = tempfile::tempdir().unwrap();
    let authorizer = "authorizer.class.name=StandardAuthorizer";
    let arguments =
        ["--set", "sasl.enabled.mechanisms=PLAIN", "--set", authorizer, "--first-user", "admin"];
    let node =
        Node::open_with_env(&dir.path().join("data"), &arguments, ("KLOG_NEW_PASSWORD", "s3cret"));
    let brokers = format!("SASL_PLAINTEXT://{}", node.address());
    // KLOG_SASL_PASSWORD, arguments, exit code, part of stderr.
    for (password, line, code, expected) in [
        ("s3cret", "user create alice -X sasl.mechanism=PLAIN -X sasl.username=admin", 0, ""),
        (
            "",
            "profile set alice -X sasl.mechanism=PLAIN -X sasl.username=alice -X \
             sasl.password=saved",
            0,
            "",
        ),
        ("", "topic create t --profile alice", 1, "--profile ADMIN create describe --user NAME"),
        ("wrong", "topic list --profile alice", 1, "KLOG_SASL_PASSWORD overrode"),
        ("saved", "topic list --profile alice -X sasl.password=wrong", 1, "set the credentials"),
        (
            "",
            "topic list -X sasl.mechanism=PLAIN -X sasl.username=alice",
            1,
            "sasl.password is not set",
        ),
        ("", "topic list -X security.protocol=SASL_PLAINTEXT", 2, "sasl.mechanism=GSSAPI\n"),
        ("", "topic list -X sasl.mechanism=PLAIN", 2, "set sasl.username and sasl.password\n"),
        ("saved", "topic list -X sasl.username=alice", 2, "set sasl.mechanism\n"),
    ] {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .env("XDG_CONFIG_HOME", dir.path())
            .env("KLOG_NEW_PASSWORD", "saved")
            .env("KLOG_SASL_PASSWORD", password);
        let output = command.args(line.split(' ')).args(["-b", brokers.as_str()]).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(code) && stderr.contains(expected),
            "{line}: {output:?}"
        );
    }
}

#[test]
fn clients_authenticate_with_each_sasl_mechanism() {
    let dir = tempfile::tempdir().unwrap();
    let all = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
    let arguments = ["--set", all, "--first-user", "admin"];
    let node =
        Node::open_with_env(&dir.path().join("data"), &arguments, ("KLOG_NEW_PASSWORD", "s3cret"));
    let as_admin = |mechanism: &str, password: &str, arguments: &[&str]| {
        let mechanism = format!("sasl.mechanism={mechanism}");
        let credentials = [
            "-X",
            "security.protocol=SASL_PLAINTEXT",
            "-X",
            "sasl.username=admin",
            "-X",
            &mechanism,
        ];
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .env("KLOG_SASL_PASSWORD", password)
            .args(["-b", node.address()])
            .args(credentials)
            .args(arguments)
            .write_stdin("one\n")
            .output()
            .unwrap()
    };
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let output = as_admin(mechanism, "s3cret", &["produce", "t"]);
        assert!(
            output.status.success(),
            "{mechanism}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let output = as_admin(mechanism, "wr0ng", &["topic", "list"]);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            stderr.contains("cannot authenticate") && stderr.contains("invalid credentials"),
            "{stderr}"
        );
        assert!(!stderr.contains("wr0ng"), "{stderr}");
    }
    let output = as_admin("SCRAM-SHA-512", "s3cret", &["consume", "t", "-e"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "one\none\none\n");
    // PLAIN checks the most recently set password, whichever SCRAM mechanism it was set for.
    for mechanism in ["SCRAM-SHA-512", "SCRAM-SHA-256"] {
        let change = ["user", "password", "admin", "--mechanism", mechanism, "--password-stdin"];
        assert!(as_admin("SCRAM-SHA-256", "s3cret", &change).status.success());
        assert!(!as_admin("PLAIN", "s3cret", &["topic", "list"]).status.success());
        assert!(as_admin("PLAIN", "one", &["topic", "list"]).status.success());
    }
    check_rejected(&node, &["topic", "list"], b"", 1, "may require SASL");
    // Before authentication, only ApiVersions and SASL requests are allowed.
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.call(
        4,
        &ApiVersionsRequest {
            client_software_name: "a".into(),
            client_software_version: "1".into(),
            ..Default::default()
        },
    );
    raw.send(7, &CreateTopicsRequest::default()).unwrap();
    assert!(raw.read_frame().unwrap().is_none());
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let offered = raw.call(1, &SaslHandshakeRequest { mechanism: "GSSAPI".into() });
    assert_eq!(ErrorCode::from(offered.error_code), ErrorCode::UnsupportedSaslMechanism);
    assert_eq!(offered.mechanisms, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    // After SaslHandshake v0, the client sends SASL tokens without request headers.
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.call(0, &SaslHandshakeRequest { mechanism: "PLAIN".into() });
    raw.send_frame(b"\0admin\0one").unwrap();
    assert_eq!(raw.read_frame().unwrap().unwrap().len(), 0);
    assert_eq!(create(&mut raw, "u", 1).0, ErrorCode::None);
}

/// Starts a node with topic `quiet`, users `admin` and `alice`, and SASL sessions of `lifetime_ms`.
fn start_with_session_lifetime(lifetime_ms: u32, data: &Path) -> Node {
    let mut node = Node::open(data, &[]);
    for user in ["admin", "alice"] {
        ok(&node, &["user", "create", user, "--password-stdin"], b"s3cret\n");
    }
    ok(&node, &["topic", "create", "quiet"], b"");
    node.stop();
    Node::open(
        data,
        &[
            "--set",
            "sasl.enabled.mechanisms=PLAIN",
            "--set",
            &format!("connections.max.reauth.ms={lifetime_ms}"),
        ],
    )
}

/// Authenticates with PLAIN. Returns the error code and the session lifetime in milliseconds.
fn authenticate(raw: &mut RawConnection, user: &str) -> (ErrorCode, i64) {
    assert_eq!(raw.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).error_code, 0);
    let response =
        raw.call(1, &SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0s3cret").into() });
    (response.error_code.into(), response.session_lifetime_ms)
}

#[test]
fn reauthentication_requires_the_same_user_and_does_not_outlast_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_session_lifetime(600_000, &dir.path().join("data"));
    let [mut admin, mut alice, mut other] =
        [(); 3].map(|()| RawConnection::connect(node.address()).unwrap());
    for topic in ["t", "u"] {
        assert_eq!(authenticate(&mut alice, "alice"), (ErrorCode::None, 600_000));
        assert_eq!(create(&mut alice, topic, 1).0, ErrorCode::None);
    }
    assert_eq!(authenticate(&mut other, "alice").0, ErrorCode::None);
    assert_eq!(authenticate(&mut other, "admin").0, ErrorCode::SaslAuthenticationFailed);
    authenticate(&mut admin, "admin");
    let deletions =
        [1, 2].map(|mechanism| RequestDeletion { name: "alice".into(), mechanism }).to_vec();
    admin.call(
        0,
        &AlterUserScramCredentialsRequest {
            deletions,
            ..AlterUserScramCredentialsRequest::default()
        },
    );
    assert!(alice.read_frame().unwrap().is_none() && other.read_frame().unwrap().is_none());
}

#[test]
fn a_deleted_user_or_a_new_password_closes_connections_on_every_node() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto --sasl PLAIN").assert_success();
    let with_password = |password: &str, words: &str| {
        let mut command = sandbox.command(&Vec::from_iter(words.split(' ')));
        CommandOutput::from_output(&command.env("KLOG_NEW_PASSWORD", password).output().unwrap())
            .assert_success()
    };
    let brokers = sandbox.brokers();
    let connect = |user: &str| -> Vec<RawConnection> {
        with_password("s3cret", &format!("user create {user}"));
        let to = |address: &str| {
            until("the node knows the user", TEST_TIMEOUT, || {
                let mut raw = RawConnection::connect(address).unwrap();
                (authenticate(&mut raw, user).0 == ErrorCode::None).then_some(raw)
            })
        };
        brokers.split(',').map(to).collect()
    };
    let [alice, bob, carol, dave, erin] = ["alice", "bob", "carol", "dave", "erin"].map(connect);

    sandbox.run("user delete alice -y").assert_success();
    with_password("other", "user password bob");
    // Users get the responses to their own changes.
    with_password("other", "user password carol -X sasl.username=carol -X sasl.password=s3cret");
    sandbox
        .run("user delete dave -y -X sasl.username=dave -X sasl.password=s3cret")
        .assert_success();
    for mut raw in [alice, bob, carol, dave].into_iter().flatten() {
        assert!(raw.read_frame().unwrap().is_none());
    }
    for mut raw in erin {
        assert_eq!(raw.call(4, &k03::MetadataRequest::default()).brokers.len(), 2);
    }
}

#[test]
fn a_deleted_user_gets_no_records_and_its_queued_requests_do_not_run() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_session_lifetime(0, &dir.path().join("data"));
    let [mut admin, mut alice] = [(); 2].map(|()| RawConnection::connect(node.address()).unwrap());
    authenticate(&mut admin, "admin");
    authenticate(&mut alice, "alice");
    let topics = vec![FetchedTopic {
        topic: "quiet".into(),
        partitions: vec![RequestPartition::default()],
        ..FetchedTopic::default()
    }];
    let fetch =
        FetchRequest { topics, min_bytes: 1, max_wait_ms: i32::MAX, ..FetchRequest::default() };
    let topic = RequestTopic {
        name: "late".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..RequestTopic::default()
    };
    let late = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let frames = [alice.frames(12, &[fetch]).0, alice.frames(7, &[late]).0].concat();
    alice.send_bytes(&frames).unwrap();

    let deletions =
        [1, 2].map(|mechanism| RequestDeletion { name: "alice".into(), mechanism }).to_vec();
    admin.call(0, &AlterUserScramCredentialsRequest { deletions, upsertions: Vec::new() });
    assert!(alice.read_frame().unwrap().is_none());
    let login = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X \
         sasl.username=admin -X sasl.password=s3cret";
    ok(&node, &Vec::from_iter(format!("produce quiet -p 0 {login}").split(' ')), b"secret\n");
    assert_eq!(create(&mut admin, "late", 1).0, ErrorCode::None);
}

#[test]
fn sasl_session_expires_without_reauthentication() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_session_lifetime(50, &dir.path().join("data"));
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(authenticate(&mut raw, "alice"), (ErrorCode::None, 50));
    until("the broker closes the connection", TEST_TIMEOUT, || {
        raw.send(4, &k03::MetadataRequest::default()).unwrap();
        raw.read_frame().unwrap().is_none().then_some(())
    });
    node.wait_for_log("its SASL session expired");
}

#[test]
fn fetch_does_not_wait_past_sasl_session_expiry() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_session_lifetime(500, &dir.path().join("data"));
    let mut raw = RawConnection::connect(node.address()).unwrap();
    authenticate(&mut raw, "alice");
    let topics = vec![FetchedTopic {
        topic: "quiet".into(),
        partitions: vec![RequestPartition::default()],
        ..FetchedTopic::default()
    }];
    raw.send(
        12,
        &FetchRequest { topics, min_bytes: 1, max_wait_ms: i32::MAX, ..FetchRequest::default() },
    )
    .unwrap();
    // On a busy machine the session may already have expired, and the connection is closed instead.
    raw.read_frame().expect("it ends in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn non_controller_node_creates_the_first_user() {
    let nodes = InProcessCluster::start(1, &[]).await;
    let mut config = nodes.config(2, "127.0.0.1:0".to_owned(), "127.0.0.1:0".to_owned());
    config.first_user =
        Some(FirstUser { name: "admin".to_owned(), password: Password::new("s3cret".to_owned()) });
    config
        .settings
        .insert("sasl.enabled.mechanisms".to_owned(), "SCRAM-SHA-256,SCRAM-SHA-512".to_owned());
    let joined = Server::start(config).await.unwrap();
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let mut client = ClientConfig::new(&joined.address().to_string());
        let login = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.username", "admin"),
            ("sasl.password", "s3cret"),
        ];
        login
            .into_iter()
            .chain([("sasl.mechanism", mechanism)])
            .for_each(|(key, value)| client.set(key, value).unwrap());
        Client::connect(client).await.unwrap();
    }
}

#[test]
fn deleted_first_user_is_not_recreated() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        Node::open_with_env(
            &dir.path().join("data"),
            &["--first-user", "admin"],
            ("KLOG_NEW_PASSWORD", "s3cret"),
        )
    };
    let mut node = open();
    ok(
        &node,
        &["user", "create", "alice", "--mechanism", "SCRAM-SHA-256", "--password-stdin"],
        b"hers\n",
    );
    ok(&node, &["user", "delete", "admin", "-y"], b"");
    node.stop();
    let node = open();
    check(&node, &["user", "list", "--no-headers"], "alice\tSCRAM-SHA-256\t4096\n");
    node.wait_for_log("user 'admin' was not created");
}

#[test]
fn broker_rejects_sasl_config_that_locks_out_all_clients() {
    let dir = tempfile::tempdir().unwrap();
    for (setting, message) in
        [("PLAIN", "--first-user"), ("GSSAPI", "unsupported mechanism GSSAPI")]
    {
        let setting = format!("sasl.enabled.mechanisms={setting}");
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(["serve", "--listen", "127.0.0.1:0", "--set", &setting, "--data"])
            .arg(dir.path().join("data"));
        let output = command.timeout(TEST_TIMEOUT).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.code() == Some(1) && stderr.contains(message), "{stderr}");
    }
}

#[test]
fn unauthenticated_requests_are_limited_and_not_charged_to_a_quota() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(&dir.path().join("data"), &[]);
    ok(&node, &["user", "create", "admin", "--password-stdin"], b"s3cret\n");
    ok(&node, &["quota", "set", "request_percentage=0.000001", "--client-defaults"], b"");
    node.stop();
    let node = Node::open(&dir.path().join("data"), &["--set", "sasl.enabled.mechanisms=PLAIN"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let request = ApiVersionsRequest {
        client_software_name: "a".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    for _ in 0..klog::internal::types::limits::LOGIN_MESSAGES_MAX {
        assert_eq!(raw.call(4, &request).throttle_time_ms, 0);
    }
    assert!(raw.read_frame().unwrap().is_none());
}
