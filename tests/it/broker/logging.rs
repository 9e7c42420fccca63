//! The log of `klog serve`: levels, formats, the request log, and a stderr that nobody reads.

use std::io::{BufRead as _, BufReader};
use std::process::Command;

use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use nix::sys::stat::Mode;
use serde_json::{Value, json};

use crate::support::cli::ok;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{Sandbox, wait_for_log};
use crate::support::{Node, TEST_TIMEOUT};

/// Sends ApiVersions v0 with this client id and waits for the response.
fn request_as(client: &mut RawConnection, client_id: &str) {
    let length = u16::try_from(client_id.len()).unwrap().to_be_bytes();
    client
        .send_frame(&[&[0, 18, 0, 0, 0, 0, 0, 7][..], &length, client_id.as_bytes()].concat())
        .unwrap();
    client.read_frame().unwrap().unwrap();
}

#[test]
fn the_request_log_has_client_api_version_error_and_latency() {
    let mut node = Node::start_with(&["--log-level", "debug", "--log-format", "json"]);
    let mut client = RawConnection::connect(node.address()).unwrap();
    request_as(&mut client, "app\n\"1\"");
    client.call(4, &MetadataRequest::default());
    client.call(
        3,
        &DeleteTopicsRequest { topic_names: vec!["absent".to_owned()], ..Default::default() },
    );
    ok(&node, &["produce", "t"], b"a\n");
    ok(&node, &["consume", "t", "-e"], b"");
    node.stop();
    let events: Vec<Value> =
        node.stderr().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(
        events.iter().all(|event| event["timestamp"]
            .as_str()
            .unwrap()
            .parse::<jiff::Timestamp>()
            .is_ok())
    );
    assert!(events.iter().all(|event| event["api"].is_string() == event["latency_us"].is_u64()));
    let count = |fields: Value| {
        events
            .iter()
            .filter(|event| {
                fields.as_object().unwrap().iter().all(|(key, value)| event[key] == *value)
            })
            .count()
    };
    assert_eq!(
        count(
            json!({ "level": "DEBUG", "client_id": "app\n\"1\"", "api": "ApiVersions", "version": 0, "correlation_id": 7 })
        ),
        1
    );
    assert_eq!(
        count(json!({ "api": "Metadata", "version": 4, "error": "NONE", "host": "127.0.0.1" })),
        1
    );
    assert_eq!(count(json!({ "api": "DeleteTopics", "error": "UNKNOWN_TOPIC_OR_PARTITION" })), 1);
    assert_eq!(count(json!({ "api": "Produce", "error": "NONE" })), 1);
    assert_ne!(count(json!({ "api": "Fetch" })), 0);
    assert!(events.iter().any(|event| event["target"] == "klog::raft"
        && event["message"].as_str().unwrap().contains("became leader")));
}

#[test]
fn client_text_cannot_forge_a_line() {
    let forged = "x\" error=FORGED\n2027-01-01T00:00:00Z ERROR klog::broker: \r\u{1b}[2J\u{2028}";
    let mut node = Node::start_with(&["--log-level", "off,klog::request=debug"]);
    request_as(&mut RawConnection::connect(node.address()).unwrap(), forged);
    node.stop();
    let log = node.stderr();
    assert!(log.contains(r#"client_id="x\" error=FORGED\n2027"#), "{log}");
    assert!(log.trim_end().chars().all(|c| c == ' ' || c.is_ascii_graphic()), "{log}");
}

#[test]
fn the_flag_overrides_the_variable() {
    for (arguments, variable, expected) in [
        (&[][..], "", [true, false]),
        (&[], "warn", [false, false]),
        (&["--log-level", "debug"], "warn", [true, true]),
        (&["-v"], "", [true, true]),
        (&["-v"], "info", [true, false]),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut node =
            Node::open_with_env(&dir.path().join("data"), arguments, ("KLOG_LOG", variable));
        node.stop();
        assert_eq!(
            [" INFO ", " DEBUG "].map(|level| node.stderr().contains(level)),
            expected,
            "{arguments:?} {variable}"
        );
    }
}

#[test]
fn an_invalid_filter_is_a_usage_error() {
    let sandbox = Sandbox::new();
    for (filter, message) in [
        ("loud", "invalid level 'loud'"),
        ("klog=", "invalid level ''"),
        ("raft=info", "invalid target 'raft'"),
    ] {
        sandbox
            .klog(&[
                "serve",
                "--listen",
                "127.0.0.1:0",
                "--data",
                sandbox.path("data").to_str().unwrap(),
                "--log-level",
                filter,
            ])
            .assert_failure(2, &[message]);
    }
}

#[test]
fn info_shows_elections_isr_changes_rebalances_and_recovery() {
    let sandbox = Sandbox::with_nodes(3);
    wait_for_log(&sandbox, &[1], "controller elected node=1");
    sandbox.run("topic create t --assign 3:1").assert_success();
    sandbox.produce("t", "a");
    for protocol in ["classic", "consumer"] {
        sandbox.run(&format!("consume t -e -g {protocol} --protocol {protocol}")).assert_success();
        wait_for_log(
            &sandbox,
            &[1, 2, 3],
            &format!("group=\"{protocol}\" protocol=\"{protocol}\""),
        );
    }
    sandbox.cluster("kill 3").assert_success();
    wait_for_log(&sandbox, &[1], "partition leader changed node=1");
    sandbox.cluster("start 3").assert_success();
    wait_for_log(&sandbox, &[3], "recovering logs after an unclean shutdown");
    wait_for_log(&sandbox, &[1], "ISR changed node=1");
}

#[test]
fn a_blocked_stderr_drops_lines_instead_of_blocking_requests() {
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("fifo");
    nix::unistd::mkfifo(&fifo, Mode::S_IRWXU).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$@\" 2<>\"$0\""]).arg(&fifo).arg(env!("CARGO_BIN_EXE_klog"));
    let node =
        Node::open_with_command(command, &dir.path().join("data"), &["--log-level", "debug"]);
    // About 4 MB of log lines: more than the pipe and the buffers hold.
    let mut client = RawConnection::connect(node.address()).unwrap();
    let client_id = "\u{1}".repeat(255);
    (0..3000).for_each(|_| request_as(&mut client, &client_id));
    let (found, reported) = std::sync::mpsc::channel();
    let mut lines = BufReader::new(std::fs::File::open(fifo).unwrap()).lines();
    std::thread::spawn(move || {
        found.send(lines.any(|line| line.unwrap().contains("dropped log lines")))
    });
    assert_eq!(reported.recv_timeout(TEST_TIMEOUT), Ok(true));
}
