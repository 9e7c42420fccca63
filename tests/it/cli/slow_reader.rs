//! `klog consume` with a slow process on its stdout: commits, group membership and signals.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::process::ChildStdout;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k12_heartbeat::{HeartbeatRequest, HeartbeatResponse};
use klog::internal::protocol::error::ErrorCode;
use nix::sys::signal::Signal;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::consume_process::ConsumeProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Starts a member of group `g` whose stdout is read one byte at a time, like a shell's `read`.
fn member(node: &Node, arguments: &[&str]) -> ConsumeProcess {
    let mut member = ConsumeProcess::start(
        node,
        &[&["t", "-g", "g", "-X", "heartbeat.interval.ms=50"], arguments].concat(),
    );
    let nothing = BufReader::new(ChildStdout::from(OwnedFd::from(std::io::pipe().unwrap().0)));
    member.stdout =
        BufReader::with_capacity(1, std::mem::replace(&mut member.stdout, nothing).into_inner());
    member
}

fn node_with(records_count: u32) -> Node {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=records_count).as_bytes());
    node
}

#[track_caller]
fn until_committed(node: &Node, offset: u32) {
    let exported = || klog(node, &["group", "export", "g"], b"").stdout;
    until(&format!("offset {offset} is committed"), TEST_TIMEOUT, || {
        (exported() == format!("t,0,{offset}\n").as_bytes()).then_some(())
    });
}

/// A worker that finishes its current job outlives `klog consume`, but takes no further record.
#[test]
fn signal_does_not_commit_records_unread_in_the_pipe() {
    let node = node_with(5000);
    let mut member = member(&node, &[]);
    member.expect("1\n2\n");
    // The third record is in the pipe but has not been read completely.
    assert_eq!(member.stdout.fill_buf().unwrap(), b"3");
    member.signal(Signal::SIGTERM);
    let (code, rest, stderr) = member.wait();
    assert!(
        code == Some(0) && rest == "3\n" && stderr.contains("will be redelivered"),
        "{code:?}, {} bytes, {stderr}",
        rest.len()
    );
    check(&node, &["group", "export", "g"], "t,0,2\n");
}

#[test]
fn bounded_member_waits_until_stdout_is_drained() {
    let node = node_with(3000);
    let mut member = member(&node, &["-e", "-X", "auto.commit.interval.ms=50"]);
    member.expect(&lines(1..=2999));
    until_committed(&node, 2999);
    assert_eq!(member.child.try_wait().unwrap(), None);
    member.expect("3000\n");
    assert_eq!(member.wait().0, Some(0));
    check(&node, &["group", "export", "g"], "t,0,3000\n");
}

/// All records arrive in one fetch, and processing them takes longer than `max.poll.interval.ms`.
#[test]
fn each_record_read_from_stdout_counts_as_a_poll_and_is_committed() {
    let node = node_with(30);
    let mut member = member(
        &node,
        &["-e", "-X", "max.poll.interval.ms=5000", "-X", "auto.commit.interval.ms=250"],
    );
    for number in 1..=30 {
        member.expect(&lines(number..=number));
        until_committed(&node, number);
    }
    assert_eq!(member.wait(), (Some(0), String::new(), String::new()));
}

#[test]
fn rebalance_does_not_wait_for_the_rest_of_a_fetch() {
    let node = node_with(900);
    let mut first = member(&node, &[]);
    first.expect("1\n");
    let _second = member(&node, &["-X", "client.id=last"]);
    let is_shared = || {
        let described: serde_json::Value =
            serde_json::from_slice(&ok(&node, &["group", "describe", "g", "--json"], b"")).unwrap();
        described["groups"][0]["state"] == "Stable"
            && described["groups"][0]["members"].as_array().unwrap().len() == 2
    };
    // By client id order, the first member gets the partition again and resumes where it was.
    let taken_count = (2..800)
        .take_while(|_| !is_shared())
        .map(|number| first.expect(&lines(number..=number)))
        .count();
    assert!(is_shared(), "not after {taken_count} records");
    first.expect(&lines(u32::try_from(taken_count).unwrap() + 2..=900));
}

/// As under `timeout`.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn signal_stops_a_blocked_consumer_at_a_record_boundary() {
    let node = node_with(200_000);
    let mut consumer = ConsumeProcess::start(&node, &["t"]);
    consumer.expect("1\n");
    consumer.signal(Signal::SIGTERM);
    let (code, rest, stderr) = consumer.wait();
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
    assert!(
        rest == lines(2..=u32::try_from(rest.lines().count()).unwrap() + 1),
        "it ends with {:?}",
        rest.lines().last()
    );
}

/// Reads line by line, describing the group in between, until the member exits. Returns its exit
/// code and stderr.
fn take_slowly(node: &Node, mut member: ConsumeProcess) -> (Option<i32>, String) {
    while member.stdout.read_line(&mut String::new()).unwrap() > 0 {
        klog(node, &["group", "describe", "g"], b"");
    }
    let (code, _, message) = member.wait();
    (code, message)
}

fn node_with_quick_heartbeats() -> Node {
    let node = Node::start_with(&[
        "--set=group.consumer.min.heartbeat.interval.ms=100",
        "--set=group.consumer.heartbeat.interval.ms=100",
    ]);
    ok(&node, &["produce", "t"], lines(1..=900).as_bytes());
    node
}

#[test]
fn topic_deleted_before_its_end_is_a_failure() {
    for (protocol, is_recreated) in [("classic", false), ("consumer", false), ("consumer", true)] {
        let node = node_with_quick_heartbeats();
        let mut member =
            member(&node, &["-e", "--protocol", protocol, "-X", "metadata.max.age.ms=100"]);
        member.expect("1\n");
        ok(&node, &["topic", "delete", "t", "-y"], b"");
        if is_recreated {
            let state = || {
                String::from_utf8(klog(&node, &["group", "describe", "g", "--json"], b"").stdout)
                    .unwrap()
            };
            until("the group notices the deletion", TEST_TIMEOUT, || {
                (!state().contains("Stable")).then_some(())
            });
            ok(&node, &["produce", "t"], b"new\n");
        }
        let (code, message) = take_slowly(&node, member);
        assert!(
            code == Some(1)
                && ["recreated", "topic 't' does not exist"]
                    .iter()
                    .any(|words| message.contains(words)),
            "{protocol}: {code:?} {message}"
        );
    }
}

/// All of `young` has been fetched, but waits behind the older records of `t`.
#[test]
fn topic_deleted_while_buffered_for_time_order_is_a_failure() {
    let node = node_with_quick_heartbeats();
    ok(&node, &["produce", "t"], lines(901..=200_000).as_bytes());
    ok(&node, &["produce", "young"], b"young\n");
    let mut member = member(
        &node,
        &[
            "young",
            "-e",
            "--order",
            "time",
            "--protocol",
            "consumer",
            "-X",
            "max.partition.fetch.bytes=1",
        ],
    );
    member.expect("1\n");
    ok(&node, &["topic", "delete", "young", "-y"], b"");
    let state = || {
        String::from_utf8(klog(&node, &["group", "describe", "g", "--json"], b"").stdout).unwrap()
    };
    until("the group notices the deletion", TEST_TIMEOUT, || {
        (!state().contains("Stable")).then_some(())
    });
    let mut rest = String::new();
    member.stdout.read_to_string(&mut rest).unwrap();
    let (code, _, message) = member.wait();
    // The consumer may finish before it notices the deletion.
    assert!(
        rest.ends_with("young\n")
            || code == Some(1) && message.contains("topic 'young' does not exist"),
        "{code:?} {message}"
    );
}

#[test]
fn bounded_member_exits_when_all_its_partitions_are_reassigned() {
    let node = node_with_quick_heartbeats();
    let by_name = ["--protocol", "consumer", "-X", "group.remote.assignor=range", "--instance-id"];
    let mut first = member(&node, &[&by_name[..], &["z", "-e"]].concat());
    first.expect("1\n");
    let _second = member(&node, &[&by_name[..], &["a"]].concat());
    assert_eq!(take_slowly(&node, first).0, Some(0));
}

#[test]
fn end_offset_does_not_apply_to_a_recreated_topic() {
    let node = node_with_quick_heartbeats();
    ok(&node, &["produce", "u"], b"old\n");
    let by_name =
        ["-g", "g", "--protocol", "consumer", "-X", "group.remote.assignor=range", "--instance-id"];
    let mut other = ConsumeProcess::start(&node, &[&["u"], &by_name[..], &["a"]].concat());
    other.expect("old\n");
    // This member waits for one more record of `t`, and is never assigned the original `u`.
    let mut reader = ConsumeProcess::start(
        &node,
        &[&["t", "u", "-o", ":901", "--timeout", "30s"], &by_name[..], &["z"]].concat(),
    );
    reader.expect(&lines(1..=900));
    other.signal(Signal::SIGKILL);
    ok(&node, &["topic", "delete", "u", "-y"], b"");
    ok(&node, &["produce", "u"], lines(1..=901).as_bytes());
    ok(&node, &["group", "kick", "g", "a", "-y"], b"");
    let message =
        BufReader::new(reader.child.stderr.as_mut().unwrap()).lines().next().unwrap().unwrap();
    assert!(message.contains("recreated"), "{message}");
    ok(&node, &["produce", "t"], b"901\n");
    reader.expect("901\n");
    let (code, rest, _) = reader.wait();
    assert_eq!((code, rest.as_str()), (Some(1), ""));
}

/// The new coordinator would otherwise remove the member for missing heartbeats.
#[test]
fn member_with_blocked_stdout_rediscovers_its_coordinator() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], lines(1..=200_000).as_bytes());
    let is_on = Arc::new(AtomicBool::new(false));
    let response_count = AtomicUsize::new(0);
    let is_rebalancing = Arc::clone(&is_on);
    proxy.mock_with(move |_: HeartbeatRequest| {
        let codes = [ErrorCode::RebalanceInProgress, ErrorCode::NotCoordinator];
        let code = is_rebalancing
            .load(Ordering::SeqCst)
            .then(|| codes[response_count.fetch_add(1, Ordering::SeqCst).min(1)])?;
        Some(HeartbeatResponse { error_code: code.code(), ..HeartbeatResponse::default() })
    });
    let mut member = member(&proxy.node, &["-X", "enable.auto.commit=false"]);
    member.expect("1\n");
    proxy.before(ApiKey::FindCoordinator, |_, _| ());
    is_on.store(true, Ordering::SeqCst);
    until("the member sends FindCoordinator", TEST_TIMEOUT, || proxy.all_hooks_ran().then_some(()));
}

#[test]
fn heartbeat_times_out_before_the_session_expires() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let settings =
        ["session.timeout.ms=6000", "enable.auto.commit=false", "metadata.max.age.ms=600000"];
    let mut member = member(&proxy.node, &settings.map(|setting| ["-X", setting]).concat());
    member.expect("1\n");
    // `request.timeout.ms` alone would allow five session timeouts.
    assert!(proxy.hold_next(ApiKey::Heartbeat).recv_timeout(Duration::from_secs(20)).is_ok());
}
