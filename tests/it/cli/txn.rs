//! Transactions in the CLI: `klog produce --txn`, `klog txn`, and exactly-once `klog topic copy`.

use std::io::Write;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k22_init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use klog::internal::protocol::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
use klog::internal::protocol::api::k65_describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTransactionState,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::cli::{check, klog, lines, ok, read_uncommitted, text};
use crate::support::produce::Produce;
use crate::support::produce_process::{open_transaction, spawn_producer, wait_for_exit};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

const BROKEN: &[u8] = b"{\"value\":\"x\"}\n{\"value\":\"y\"}\nno json\n";

/// Transaction markers are written shortly after EndTxn returns.
fn until_committed(node: &Node, topic: &str, expected: &str) {
    until(&format!("{topic} holds {expected:?}"), TEST_TIMEOUT, || {
        (text(node, &["consume", topic, "-e"]) == expected).then_some(())
    });
}

/// Checks the records that precede an open transaction.
#[track_caller]
fn check_held_back(node: &Node, topic: &str, expected: &str) {
    let output = klog(node, &["consume", topic, "-e", "--timeout", "2s"], b"");
    assert_exit(&output, 1, &["because of an open transaction"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

fn json(node: &Node, arguments: &[&str], list: &str) -> Vec<Value> {
    let shown: Value = serde_json::from_slice(&ok(node, arguments, b"")).unwrap();
    shown[list].as_array().unwrap().clone()
}

#[track_caller]
fn assert_exit(output: &Output, status: i32, expected: &[&str]) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{stderr}");
    for expected in expected {
        assert!(stderr.contains(expected), "{expected:?} is not in {stderr}");
    }
}

#[test]
fn transactional_input_is_atomic() {
    let node = Node::start();
    ok(&node, &["topic", "create", "whole"], b"");
    assert_eq!(
        ok(
            &node,
            &["produce", "whole", "--txn", "w", "--report", "%i@%o\\n"],
            lines(1..=3).as_bytes()
        ),
        b"1@0\n2@1\n3@2\n"
    );
    let output =
        klog(&node, &["produce", "whole", "--txn", "w", "-J", "--report", "%i@%o\\n"], BROKEN);
    assert_exit(
        &output,
        1,
        &[
            "record 3: ",
            "transaction 'w' was aborted: read_committed consumers see none of its records",
        ],
    );
    assert_eq!(output.stdout, b"", "aborted records are not reported");
    ok(&node, &["produce", "whole", "--txn", "w"], b"4\n");
    until_committed(&node, "whole", &lines(1..=4));
    for (arguments, message) in [
        (&["--txn-every", "3"][..], "set one with --txn ID"),
        (&["--txn", "w", "--txn-every", "0"], "--txn-every must be at least 1"),
        (&["--txn", "w", "--failed", "f"], "all of its records or none"),
        (&["--txn", "w", "--acks", "1"], "--acks all"),
    ] {
        assert_exit(&klog(&node, &[&["produce", "whole"], arguments].concat(), b""), 2, &[message]);
    }
}

#[test]
fn txn_every_commits_in_chunks() {
    let node = Node::start();
    ok(&node, &["topic", "create", "every"], b"");
    let message = ok(
        &node,
        &["produce", "every", "--txn", "e", "--txn-every", "3", "--json"],
        lines(1..=7).as_bytes(),
    );
    let message: Value = serde_json::from_slice(&message).unwrap();
    assert_eq!(
        (&message["records"], &message["transactions"]),
        (&7.into(), &3.into()),
        "{message}"
    );
    let output = klog(&node, &["produce", "every", "--txn", "e", "--txn-every", "1", "-J"], BROKEN);
    assert_exit(&output, 1, &["was not open", "committed earlier: 2 records, 2 transactions"]);
    let stored = format!("{}x\ny\n", lines(1..=7));
    until_committed(&node, "every", &stored);
    // A full chunk is committed without waiting for the next record, so a later signal aborts
    // nothing.
    let mut child = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", node.address(), "produce", "every", "--txn", "e", "--txn-every", "2"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"a\nb\n").unwrap();
    until_committed(&node, "every", &format!("{stored}a\nb\n"));
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
    let (code, stderr) = wait_for_exit(child);
    assert!(
        code == Some(0) && stderr.contains("2 records") && stderr.contains("committed"),
        "{code:?} {stderr}"
    );
}

#[test]
fn bench_latency_works_behind_an_open_transaction() {
    let node = Node::start();
    ok(&node, &["topic", "create", "busy"], b"");
    let (child, stdin) = open_transaction(&node, "busy", "b");
    assert!(
        text(&node, &["bench", "latency", "-t", "busy", "-c", "5"])
            .starts_with("5 records delivered")
    );
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

/// The input is read almost at once, so a signal usually arrives while the producer is waiting for
/// acknowledgements.
#[test]
fn signal_aborts_while_records_await_acknowledgement() {
    for buffer in ["buffer.memory=1000000", "buffer.memory=2000"] {
        let node = Node::start();
        ok(&node, &["topic", "create", "t"], b"");
        ok(&node, &["quota", "set", "--client-defaults", "producer_byte_rate=100"], b"");
        let (child, mut stdin) =
            spawn_producer(&node, &["t", "--txn", "s", "-X", "batch.size=100", "-X", buffer]);
        stdin.write_all(lines(1..=4000).as_bytes()).unwrap();
        drop(stdin);
        until("some of it is in the log", TEST_TIMEOUT, || {
            (!read_uncommitted(&node, "t").is_empty()).then_some(())
        });
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
        let (code, stderr) = wait_for_exit(child);
        assert!(code == Some(1) && stderr.contains("transaction 's' was aborted"), "{stderr}");
    }
}

#[test]
fn failed_transaction_does_not_wait_for_more_input() {
    let node = Node::start();
    ok(&node, &["topic", "create", "keyed", "-c", "cleanup.policy=compact"], b"");
    let (child, mut stdin) = spawn_producer(&node, &["keyed", "--txn", "k"]);
    stdin.write_all(b"no key\n").unwrap();
    let (code, stderr) = wait_for_exit(child);
    assert!(code == Some(1) && stderr.contains("transaction 'k' was aborted"), "{stderr}");
}

#[test]
fn transaction_does_not_span_a_topic_recreation() {
    for (every, code, message) in [("2", 1, "recreated"), ("1", 0, "committed in 2 transactions")] {
        let node = Node::start();
        ok(&node, &["topic", "create", "t"], b"");
        let (child, mut stdin) =
            spawn_producer(&node, &["t", "--txn", "r", "--txn-every", every, "-J"]);
        stdin.write_all(b"{\"partition\":0,\"value\":\"a\"}\n").unwrap();
        until("it is in the log", TEST_TIMEOUT, || {
            (read_uncommitted(&node, "t") == "a\n").then_some(())
        });
        ok(&node, &["topic", "delete", "t", "-y"], b"");
        ok(&node, &["topic", "create", "t", "-p", "2"], b"");
        stdin.write_all(b"{\"partition\":1,\"value\":\"b\"}\n").unwrap();
        drop(stdin);
        let (ended_with, stderr) = wait_for_exit(child);
        assert!(ended_with == Some(code) && stderr.contains(message), "{stderr}");
    }
}

#[test]
fn transaction_aborted_by_the_broker_hints_at_the_timeout() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, mut stdin) = open_transaction(&node, "t", "x");
    ok(&node, &["txn", "abort", "x", "-y"], b"");
    stdin.write_all(b"c\n").unwrap();
    drop(stdin);
    let (code, stderr) = wait_for_exit(child);
    assert!(code == Some(1) && stderr.contains("-X transaction.timeout.ms"), "{stderr}");
}

#[test]
fn signal_aborts_the_open_transaction() {
    let node = Node::start();
    ok(&node, &["produce", "signal"], b"before\n");
    let (child, stdin) = open_transaction(&node, "signal", "s");
    ok(&node, &["produce", "signal"], b"behind\n");
    check_held_back(&node, "signal", "before\n");
    let open = json(&node, &["txn", "list", "--state", "Ongoing", "--json"], "transactions");
    assert!(open.iter().any(|transaction| transaction["transactional_id"] == "s"), "{open:?}");
    let described = json(&node, &["txn", "describe", "s", "--json"], "transactions").remove(0);
    assert_eq!(described["state"], "Ongoing");
    assert_eq!(described["partitions"], serde_json::json!([{ "topic": "signal", "partition": 0 }]));
    let producers = json(&node, &["txn", "producers", "signal", "--json"], "producers");
    assert!(producers.iter().any(|producer| producer["open_from"] == 1), "{producers:?}");
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).unwrap();
    let (code, stderr) = wait_for_exit(child);
    drop(stdin);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(
        stderr.contains("interrupted before the end of the input; transaction 's' was aborted"),
        "{stderr}"
    );
    until_committed(&node, "signal", "before\nbehind\n");
    let shown = text(&node, &["consume", "signal", "-e", "--control", "-f", "%k=%s|"]);
    assert!(
        shown.starts_with("=before|=behind|") && shown.contains(r#""marker":"abort""#),
        "{shown}"
    );
}

/// Ctrl-C hits the whole pipeline, so the input ends at the same moment and is incomplete.
#[test]
fn end_of_input_together_with_a_signal_commits_nothing() {
    let node = Node::start();
    for round in 0..20 {
        let topic = format!("t{round}");
        ok(&node, &["topic", "create", &topic], b"");
        let (child, stdin) = open_transaction(&node, &topic, "s");
        let pid = Pid::from_raw(child.id().cast_signed());
        kill(pid, Signal::SIGSTOP).unwrap();
        kill(pid, Signal::SIGINT).unwrap();
        drop(stdin);
        kill(pid, Signal::SIGCONT).unwrap();
        let (code, stderr) = wait_for_exit(child);
        assert!(code == Some(1) && stderr.contains("was aborted"), "{round}: {stderr}");
    }
}

#[test]
fn new_producer_aborts_the_open_transaction_of_its_id() {
    let node = Node::start();
    ok(&node, &["topic", "create", "left"], b"");
    let (mut killed, _stdin) = open_transaction(&node, "left", "l");
    killed.kill().unwrap();
    killed.wait().unwrap();
    ok(&node, &["produce", "left", "--txn", "l"], b"c\n");
    until_committed(&node, "left", "c\n");
    // This time the old producer is still running, and learns that it is fenced.
    let (fenced, stdin) = open_transaction(&node, "left", "l");
    ok(&node, &["produce", "left", "--txn", "l"], b"d\n");
    drop(stdin);
    let (code, stderr) = wait_for_exit(fenced);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(
        stderr.contains("'l' is fenced")
            && stderr.contains("read_committed consumers see none of its records"),
        "{stderr}"
    );
    until_committed(&node, "left", "c\nd\n");
}

#[test]
fn open_transactions_are_aborted_by_id() {
    let node = Node::start();
    ok(&node, &["topic", "create", "open"], b"");
    let (child, stdin) = open_transaction(&node, "open", "o");
    assert_exit(&klog(&node, &["txn", "abort", "o"], b""), 1, &["confirmation is required"]);
    assert!(text(&node, &["txn", "abort", "o", "--dry-run"]).contains("would be aborted"));
    let output = klog(&node, &["txn", "abort", "o", "nobody", "-y"], b"");
    assert_exit(&output, 1, &["transactional id 'nobody'", "klog txn list"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("o\taborted"), "{output:?}");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(1));
    ok(&node, &["produce", "open"], b"after\n");
    until_committed(&node, "open", "after\n");
    assert!(text(&node, &["txn", "abort", "o", "-y"]).contains("nothing was open"));
    assert_exit(
        &klog(&node, &["txn", "abort", "-t", "open", "-p", "0", "-o", "0", "-y"], b""),
        1,
        &["no open transaction begins at offset 0"],
    );
    assert_exit(&klog(&node, &["txn", "abort"], b""), 2, &["klog txn hanging"]);
    assert_exit(
        &klog(&node, &["txn", "list", "nobody"], b""),
        1,
        &["no transactional id matches 'nobody'"],
    );
}

#[test]
fn transaction_committed_during_the_prompt_is_not_reported_aborted() {
    let node = Node::start();
    ok(&node, &["topic", "create", "open"], b"");
    let (child, stdin) = open_transaction(&node, "open", "o");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "txn", "abort", "o"]);
    let mut prompt = Terminal::start(command);
    prompt.wait_for_text("[y/N]");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
    prompt.press("y\n");
    prompt.wait_for_text("already ended");
    assert_eq!(prompt.wait(), Some(1));
}

#[test]
fn transaction_committed_while_another_is_aborted_is_not_reported_aborted() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "open"], b"");
    let ((first, first_stdin), (second, stdin)) =
        (open_transaction(&proxy.node, "open", "a"), open_transaction(&proxy.node, "open", "b"));
    proxy.before(ApiKey::InitProducerId, move |_, _| {
        drop(stdin);
        assert_eq!(wait_for_exit(second).0, Some(0));
    });
    let message = text(&proxy.node, &["txn", "abort", "a", "b", "-y", "--no-headers"]);
    // The markers are written shortly after the producer gets its EndTxn response.
    assert!(
        ["nothing was open", "is being committed"]
            .iter()
            .any(|b| message == format!("a\taborted\nb\t{b}\n")),
        "{message}"
    );
    drop(first_stdin);
    wait_for_exit(first);
}

#[test]
fn stuck_abort_reports_what_it_is_waiting_for() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    let (child, stdin) = open_transaction(&proxy.node, "t", "x");
    let busy = InitProducerIdResponse {
        error_code: ErrorCode::ConcurrentTransactions.code(),
        ..Default::default()
    };
    proxy.mock::<InitProducerIdRequest>(busy);
    let output =
        klog(&proxy.node, &["txn", "abort", "x", "-y", "-X", "default.api.timeout.ms=5000"], b"");
    drop(stdin);
    wait_for_exit(child);
    assert_exit(&output, 1, &["CONCURRENT_TRANSACTIONS", "needs all its partitions"]);
}

/// As while a partition lacks replicas: consumers are still blocked, and the records may yet become
/// visible.
#[test]
fn transaction_with_pending_markers_is_not_reported_complete() {
    for (state, result) in
        [("PrepareCommit", "is being committed"), ("PrepareAbort", "is being aborted")]
    {
        let proxy = ProxiedNode::start();
        let transactional_id = "x".to_owned();
        let transaction_state = state.to_owned();
        let transaction_states = vec![ResponseTransactionState {
            transactional_id,
            transaction_state,
            ..Default::default()
        }];
        proxy.mock::<DescribeTransactionsRequest>(DescribeTransactionsResponse {
            transaction_states,
            ..Default::default()
        });
        check(&proxy.node, &["txn", "abort", "x", "-y", "--no-headers"], &format!("x\t{result}\n"));
        assert!(
            json(&proxy.node, &["txn", "describe", "x", "--json"], "transactions")[0]["open_ms"]
                .is_u64()
        );
    }
}

#[test]
fn transaction_that_ends_during_the_check_is_not_hanging() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "open"], b"");
    for (subcommand, status, message) in [
        ("hanging open --longer-than 0s", 0, "no hanging transactions"),
        ("abort -t open -p 0 -o 3 -y", 1, "has already ended"),
    ] {
        let (child, stdin) = open_transaction(&proxy.node, "open", "o");
        let committed = read_uncommitted(&proxy.node, "open");
        proxy.before(ApiKey::ListTransactions, move |_, klog| {
            drop(stdin);
            assert_eq!(wait_for_exit(child).0, Some(0));
            klog(&["consume", "open", "-c", &committed.lines().count().to_string()]);
        });
        let output = klog(
            &proxy.node,
            &["txn"].into_iter().chain(subcommand.split(' ')).collect::<Vec<_>>(),
            b"",
        );
        assert_exit(&output, status, &[message]);
    }
}

#[test]
fn undecided_commit_reports_earlier_commits() {
    let proxy = ProxiedNode::start();
    // Create the coordinator's topic before running with a short timeout.
    ok(&proxy.node, &["produce", "t", "--txn", "x"], b"w\n");
    let is_first = AtomicBool::new(true);
    proxy.mock_with(move |_: EndTxnRequest| {
        let absent = EndTxnResponse {
            error_code: ErrorCode::CoordinatorNotAvailable.code(),
            ..EndTxnResponse::default()
        };
        (!is_first.swap(false, Ordering::Relaxed)).then_some(absent)
    });
    let arguments =
        ["produce", "t", "--txn", "x", "--txn-every", "2", "-X", "default.api.timeout.ms=3000"];
    assert_exit(
        &klog(&proxy.node, &arguments, b"a\nb\nc\n"),
        1,
        &["committed earlier: 2 records, 1 transaction"],
    );
}

/// Writes a transactional record to partition 0 without telling the coordinator, as a late Produce
/// request could.
fn leave_hanging(node: &Node, topic: &str, id: &str) {
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let request = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        ..InitProducerIdRequest::default()
    };
    // The previous transaction may still be completing.
    let identity = until("the id is ours", TEST_TIMEOUT, || {
        Some(raw.call(4, &request)).filter(|response| response.error_code == 0)
    });
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.set_attributes(Attributes::default().transactional());
    let now =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
    batch.append(i64::try_from(now).unwrap(), None, Some(b"lost"), &[]).unwrap();
    batch.set_producer(ProducerStamp {
        id: identity.producer_id,
        epoch: identity.producer_epoch,
        base_sequence: 0,
    });
    let request =
        Produce::to(topic).transactional_id(id).timeout_ms(10_000).batch(0, batch.finish()).build();
    let response = raw.call(9, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn hanging_transactions_are_found_and_aborted() {
    let node = Node::start_with(&["--set", "transaction.partition.verification.enable=false"]);
    ok(&node, &["topic", "create", "hangs"], b"");
    ok(&node, &["produce", "hangs", "--txn", "h"], b"first\n");
    leave_hanging(&node, "hangs", "h");
    ok(&node, &["produce", "hangs"], b"last\n");
    check_held_back(&node, "hangs", "first\n");
    assert_eq!(
        json(&node, &["txn", "hanging", "hangs", "--json"], "hanging"),
        Vec::<Value>::new(),
        "it may still be ended"
    );
    let hanging =
        json(&node, &["txn", "hanging", "hangs", "--longer-than", "0s", "--json"], "hanging");
    assert_eq!((hanging.len(), &hanging[0]["open_from"]), (1, &2.into()), "{hanging:?}");
    let health = klog(&node, &["cluster", "health"], b"");
    assert_exit(&health, 1, &["is unhealthy"]);
    let table = String::from_utf8_lossy(&health.stdout);
    assert!(table.contains("transactions\tunhealthy\t1 hanging: hangs-0 at offset 2;"), "{table}");

    ok(&node, &["txn", "abort", "-t", "hangs", "-p", "0", "-o", "2", "-y"], b"");
    until_committed(&node, "hangs", "first\nlast\n");
    ok(&node, &["topic", "create", "busy"], b"");
    let (child, stdin) = open_transaction(&node, "busy", "tracked");
    ok(&node, &["cluster", "health"], b"");
    drop(stdin);
    wait_for_exit(child);
    assert_eq!(
        json(&node, &["txn", "hanging", "hangs", "--longer-than", "0s", "--json"], "hanging"),
        Vec::<Value>::new()
    );
}

#[test]
fn copy_fails_if_records_stay_behind_an_open_transaction() {
    let node = Node::start();
    ok(&node, &["produce", "open"], b"first\n");
    let (child, stdin) = open_transaction(&node, "open", "o");
    assert_exit(
        &klog(&node, &["topic", "copy", "open", "copy", "--timeout", "100ms"], b""),
        1,
        &["open-0 is readable only up to offset 1 of 3"],
    );
    assert_exit(
        &klog(
            &node,
            &[
                "mirror",
                node.address(),
                Node::start().address(),
                "-t",
                "open",
                "--timeout",
                "100ms",
            ],
            b"",
        ),
        1,
        &["up to offset 1 of 3"],
    );
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn transactional_copy_resumes() {
    let node = Node::start();
    ok(&node, &["produce", "source"], lines(1..=10).as_bytes());
    let copy = |arguments: &[&str]| -> Value {
        serde_json::from_slice(&ok(
            &node,
            &[&["topic", "copy", "source", "target", "--json"], arguments].concat(),
            b"",
        ))
        .unwrap()
    };
    assert_eq!(copy(&["--txn", "copier"])["records"], 10);
    ok(&node, &["produce", "source"], lines(11..=15).as_bytes());
    assert_eq!(copy(&["--txn", "copier"])["records"], 5);
    assert_eq!(copy(&["--txn", "copier"])["records"], 0);
    until_committed(&node, "target", &lines(1..=15));
    check(&node, &["group", "export", "copier"], "source,0,15\n");
    // Progress applies only to the same id and the same target. A recreated target starts over.
    ok(&node, &["produce", "another"], b"own\n");
    assert_exit(
        &klog(&node, &["topic", "copy", "source", "another", "--txn", "copier"], b""),
        1,
        &["existing topic 'another'"],
    );
    let output = klog(&node, &["topic", "copy", "source", "target", "--txn", "other"], b"");
    assert_exit(&output, 1, &["'target' already exists", "no earlier run copied into it"]);
    assert_exit(
        &klog(&node, &["topic", "copy", "source", "another", "--txn", "other", "--append"], b""),
        0,
        &["starting a new copy of source"],
    );
    ok(&node, &["topic", "delete", "target", "-y"], b"");
    assert_eq!(copy(&["--txn", "copier"])["records"], 15);
}

#[test]
fn copy_does_not_resume_into_a_recreated_target() {
    let node = Node::start();
    ok(&node, &["produce", "a"], lines(1..=3).as_bytes());
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"");
    ok(&node, &["topic", "delete", "b", "-y"], b"");
    ok(&node, &["topic", "create", "b"], b"");
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"");
    until_committed(&node, "b", &lines(1..=3));

    ok(&node, &["topic", "delete", "b", "-y"], b"");
    ok(&node, &["produce", "b"], b"0\n");
    assert_exit(
        &klog(&node, &["topic", "copy", "a", "b", "--txn", "id"], b""),
        1,
        &["already exists", "--append"],
    );
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id", "--append"], b"");
    until_committed(&node, "b", &lines(0..=3));
}

#[test]
fn one_transactional_id_cannot_alternate_between_targets() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"");
    assert_exit(
        &klog(&node, &["topic", "copy", "a", "c", "--txn", "id"], b""),
        0,
        &["tracked the copy of a to b"],
    );
    assert_exit(
        &klog(&node, &["topic", "copy", "a", "b", "--txn", "id", "--append"], b""),
        1,
        &["tracks the copy of a to c", "its own transactional id"],
    );
    until_committed(&node, "b", "1\n");
}

#[test]
fn copy_into_a_compacted_topic_fails_once_keys_would_move() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "-p", "2", "-c", "cleanup.policy=compact"], b"");
    let copy = ["topic", "copy", "a", "b", "--txn", "id"];
    ok(&node, &copy, b"");
    ok(&node, &["topic", "grow", "a", "+1"], b"");
    assert_exit(&klog(&node, &copy, b""), 1, &["a has gained partitions", "--allow-loss"]);
}

#[test]
fn copy_warns_that_source_expansion_splits_keys() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "-p", "2"], b"");
    ok(&node, &["produce", "a", "-p", "0", "-k", "key"], b"1\n");
    let warns = || {
        String::from_utf8(klog(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"").stderr)
            .unwrap()
            .contains("a has gained partitions")
    };
    assert_eq!([warns(), warns()], [false, false]);
    ok(&node, &["topic", "grow", "a", "+1"], b"");
    assert!(warns());
}

#[test]
fn start_offset_past_an_open_transaction_is_honoured() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, stdin) = open_transaction(&node, "t", "open");
    ok(&node, &["produce", "t"], b"c\nd\n");
    let waiting = ["consume", "t", "-g", "g", "-o", "3", "-e", "--timeout", "2s"];
    assert_exit(&klog(&node, &waiting, b""), 1, &["because of an open transaction"]);
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
    until_committed(&node, "t", "a\nb\nc\nd\n");
    check(&node, &["consume", "t", "-g", "g", "-e"], "d\n");
}

/// Brokers delete a topic's committed offsets with it, but not a commit that arrives afterwards.
#[test]
fn late_commit_does_not_apply_to_a_recreated_source() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    let copy = ["topic", "copy", "a", "b", "--txn", "id"];
    ok(node, &["produce", "a"], b"x\ny\n");
    ok(node, &copy, b"");
    // The first commit only verifies the coordinator.
    proxy.before(ApiKey::TxnOffsetCommit, |_, _| ());
    proxy.before(ApiKey::TxnOffsetCommit, |_, node| {
        node(&["topic", "delete", "a", "-y"]);
        node(&["topic", "create", "a"]);
    });
    // The copy either notices the recreation or finishes first.
    klog(node, &copy, b"");
    ok(node, &["produce", "a"], b"1\n2\n3\n");
    assert_exit(&klog(node, &copy, b""), 1, &["already exists", "--append"]);
    ok(node, &[&copy[..], &["--append"]].concat(), b"");
    check(node, &["consume", "b", "-e"], "x\ny\n1\n2\n3\n");
}

/// The user who pastes the hint did not choose the transactional id.
#[test]
fn hint_quotes_the_transactional_id() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, input) = open_transaction(&node, "t", "a $(b)");
    assert_exit(
        &klog(&node, &["txn", "abort", "-t", "t", "-p", "0", "-o", "0", "-y"], b""),
        1,
        &[" 'a $(b)'\n"],
    );
    drop(input);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

/// Brokers apply the duration filter to completed transactions too.
#[test]
fn longer_than_lists_only_open_transactions() {
    let node = Node::start();
    ok(&node, &["produce", "t", "--txn", "ended"], b"a\n");
    let (child, stdin) = open_transaction(&node, "t", "open");
    until("the open one alone", TEST_TIMEOUT, || {
        let listed = text(&node, &["txn", "list", "--longer-than", "1ms", "--no-headers"]);
        (listed.starts_with("open\tOngoing") && listed.lines().count() == 1).then_some(())
    });
    assert_eq!(text(&node, &["txn", "list", "--longer-than", "1h", "--no-headers"]), "");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn offsets_past_an_open_transaction_resolve_correctly() {
    let node = Node::start();
    ok(
        &node,
        &["topic", "create", "t", "-c", "message.timestamp.after.max.ms=9000000000000000"],
        b"",
    );
    let (child, stdin) = open_transaction(&node, "t", "open");
    ok(&node, &["produce", "t", "--timestamp", "2100-01-01"], b"2\n3\n");
    ok(&node, &["produce", "t", "--timestamp", "2200-01-01"], b"4\n5\n");
    let offsets = ["4", "+4", "@2150-01-01"];
    for from in offsets {
        let waiting = ["consume", "t", "-g", from, "-o", from, "-e", "--timeout", "2s"];
        assert_exit(&klog(&node, &waiting, b""), 1, &["because of an open transaction"]);
    }
    // A time range is searched to the end of the log.
    for (range, end) in [("+2:+4", 4), ("@2050-01-01:@2150-01-01", 6)] {
        assert_exit(
            &klog(&node, &["consume", "t", "-o", range, "-e", "--timeout", "100ms"], b""),
            1,
            &[&format!(
                "t-0 is readable only up to offset 0 of {end} because of an open transaction"
            )],
        );
    }
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
    until_committed(&node, "t", "a\nb\n2\n3\n4\n5\n");
    for from in offsets {
        check(&node, &["consume", "t", "-g", from, "-o", from, "-e"], "4\n5\n");
    }
}

#[test]
fn copy_resumes_from_a_manually_reset_offset() {
    let node = Node::start();
    let copy = ["topic", "copy", "a", "b", "--txn", "nightly"];
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &copy, b"");
    ok(&node, &["produce", "a"], b"2\n3\n");
    until("an offset is committed", TEST_TIMEOUT, || {
        klog(&node, &["group", "reset", "nightly", "--to", "+1", "-y"], b"")
            .status
            .success()
            .then_some(())
    });
    ok(&node, &copy, b"");
    until_committed(&node, "b", "1\n3\n");
}

fn spawn_copy(node: &Node, more: &[&str]) -> Child {
    let mut copy = Command::new(env!("CARGO_BIN_EXE_klog"));
    copy.args(["-b", node.address(), "topic", "copy", "t", "u", "--txn", "c"])
        .args(more)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// The whole topic fits in the buffer, but sending it takes longer than the transaction timeout.
#[test]
fn copy_to_a_slow_target_commits_incrementally() {
    let node = Node::start_with(&["--set", "quota.window.num=2"]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["bench", "produce", "-t", "t", "-c", "400", "--size", "100000"], b"");
    assert_exit(
        &klog(&node, &["topic", "copy", "t", "u", "-X", "acks=0"], b""),
        2,
        &["cannot copy with acks=0"],
    );
    ok(&node, &["quota", "set", "--client-defaults", "producer_byte_rate=400000"], b"");
    let mut copy = spawn_copy(&node, &[]);
    until("some of it is committed", TEST_TIMEOUT, || {
        (!klog(&node, &["consume", "u", "-e", "-c", "1"], b"").stdout.is_empty()).then_some(())
    });
    copy.kill().unwrap();
    copy.wait().unwrap();
}

#[test]
fn signal_aborts_a_copy_whose_target_rejects_records() {
    for buffer in ["buffer.memory=1000000", "buffer.memory=2000"] {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["produce", "t"], lines(1..=5000).as_bytes());
        let rejected = proxy.reject_produce();
        let copy = spawn_copy(&proxy.node, &["-X", "batch.size=1000", "-X", buffer]);
        rejected.recv_timeout(TEST_TIMEOUT).unwrap();
        kill(Pid::from_raw(copy.id().cast_signed()), Signal::SIGTERM).unwrap();
        let (code, stderr) = wait_for_exit(copy);
        assert!(
            code == Some(1) && stderr.contains("interrupted while waiting for the target"),
            "{stderr}"
        );
    }
}
