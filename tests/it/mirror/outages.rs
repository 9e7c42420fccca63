//! Copies and mirrors that follow report an unavailable cluster, and outlast it.

use std::process::Command;

use klog::internal::protocol::api::ApiKey;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::cli::{ok_words, run_words};
use crate::support::http::get;
use crate::support::mirror_process::MirrorProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Each writes the topic `t` of `FROM` to the topic `t` of `TO`.
const ROUTES: [&str; 3] =
    ["topic copy t t -b FROM --to TO", "topic copy t t -b FROM --to TO --txn id", "mirror FROM TO"];

/// Starts a route, and waits until it has copied the record `1`.
fn follow(route: &str, from: &ProxiedNode, to: &ProxiedNode) -> MirrorProcess {
    ok_words(&from.node, "produce t", "1\n");
    let words = route.replace("FROM", &from.address).replace("TO", &to.address);
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    let process = MirrorProcess::spawn(command.args(words.split(' ')).arg("--follow"));
    wait_for(&to.node, "1\n");
    process
}

fn wait_for(node: &Node, expected: &str) {
    until("the records are copied", TEST_TIMEOUT, || {
        (run_words(node, "consume t -e", "").stdout == expected).then_some(())
    });
}

fn stop(process: &mut MirrorProcess) -> Option<i32> {
    kill(Pid::from_raw(process.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    until("the process exits", TEST_TIMEOUT, || process.child.try_wait().unwrap()).code()
}

#[test]
fn idle_route_reports_a_target_outage_and_continues_after_it() {
    for route in ROUTES {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        let mut process = follow(route, &from, &to);
        to.set_disconnected(true);
        process.expect_stderr("cannot write: ");
        ok_words(&from.node, "produce t", "2\n");
        to.set_disconnected(false);
        process.expect_stderr("writing again");
        wait_for(&to.node, "1\n2\n");
        assert_eq!(stop(&mut process), Some(0), "{route}");
    }
}

#[test]
fn route_that_is_stopped_with_undelivered_records_fails() {
    for route in ROUTES {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        let mut process = follow(route, &from, &to);
        let rejected = to.reject_produce();
        ok_words(&from.node, "produce t", "2\n");
        rejected.recv_timeout(TEST_TIMEOUT).unwrap();
        process.expect_stderr("cannot write: ");
        assert_eq!(stop(&mut process), Some(1), "{route}");
        process.expect_stderr("interrupted while waiting for the target");
    }
}

#[test]
fn route_that_is_stopped_during_a_source_outage_fails() {
    for route in ROUTES {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        let mut process = follow(route, &from, &to);
        from.set_disconnected(true);
        process.expect_stderr("cannot read: ");
        assert_eq!(stop(&mut process), Some(1), "{route}");
    }
}

/// Starts a consumer of a missing topic, and returns it with the address of its metrics.
fn serving_consumer(brokers: &str) -> (MirrorProcess, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["consume", "t", "--http", "127.0.0.1:0", "-b", brokers]);
    command.args(["-X", "socket.connection.setup.timeout.ms=600000"]);
    let mut process = MirrorProcess::spawn(&mut command);
    let started = process.stderr_lines.find(|line| line.contains("started ")).unwrap();
    let (_, url) = started.split_once("http://").unwrap();
    (process, url.trim_end_matches("/metrics").to_owned())
}

#[test]
fn consumer_is_healthy_only_while_a_broker_answers() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (_process, address) = serving_consumer(&silent.local_addr().unwrap().to_string());
    assert_eq!(get(&address, "/health").0, 503);

    let node = ProxiedNode::start();
    let (mut process, address) = serving_consumer(&node.address);
    process.expect_stderr("waiting for it");
    assert_eq!(get(&address, "/health").0, 200);
    let (release, released) = std::sync::mpsc::channel::<()>();
    node.before(ApiKey::Metadata, move |_, _| _ = released.recv());
    process.expect_stderr("(no response)");
    assert_eq!(get(&address, "/health").0, 503);
    drop(release);
    process.expect_stderr("reading again");

    let (_release, released) = std::sync::mpsc::channel::<()>();
    node.before(ApiKey::Metadata, move |_, _| _ = released.recv());
    process.expect_stderr("(no response)");
    assert_eq!(stop(&mut process), Some(0));
    process.expect_stderr("stopped waiting");
}

#[test]
fn route_serves_its_metrics_and_health() {
    for route in ROUTES {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        let mut process = follow(&format!("{route} --http 127.0.0.1:0"), &from, &to);
        let started = process.stderr_lines.find(|line| line.contains("started ")).unwrap();
        let (_, url) = started.split_once("http://").unwrap();
        let address = url.trim_end_matches("/metrics");
        until("the record is counted", TEST_TIMEOUT, || {
            get(address, "/metrics").1.contains("records_out_total 1\n").then_some(())
        });
        assert_eq!(get(address, "/health").0, 200, "{route}");

        to.set_disconnected(true);
        process.expect_stderr("cannot write: ");
        assert_eq!(get(address, "/health").0, 503, "{route}");
    }
}
