//! Transactions from the command line: `klog produce --txn`, what readers see of it, `klog txn`, and copies that come exactly once.

use std::io::{Read, Write};
use std::process::{Child, ChildStdin, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use klog::wire::api::ApiKey;
use klog::wire::api::k00_produce::{ProduceRequest, RequestPartitionData, RequestTopicData};
use klog::wire::api::k22_init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use klog::wire::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
use klog::wire::api::k65_describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTransactionState};
use klog::wire::codec::Records;
use klog::wire::error::ErrorCode;
use klog::wire::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::between::Watched;
use crate::cli_records::{check, klog, lines, ok};
use crate::raw::Raw;
use crate::support::{LONG, Node, until};
use crate::terminal::Terminal;

const BROKEN: &[u8] = b"{\"value\":\"x\"}\n{\"value\":\"y\"}\nno json\n";

/// A writer whose transaction is open until its input ends.
pub fn writer(node: &Node, topic: &str, id: &str) -> (Child, ChildStdin) {
    let ((child, mut stdin), written) = (writer_of(node, &[topic, "--txn", id]), all(node, topic) + "a\nb\n");
    stdin.write_all(b"a\nb\n").unwrap();
    until("what was written is in the log", LONG, || (all(node, topic) == written).then_some(()));
    (child, stdin)
}

/// `klog produce` with these arguments, and its input.
pub fn writer_of(node: &Node, arguments: &[&str]) -> (Child, ChildStdin) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "produce"]).args(arguments);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let stdin = child.stdin.take().unwrap();
    (child, stdin)
}

/// Exit code and stderr.
pub fn ended(mut child: Child) -> (Option<i32>, String) {
    let status = until("the writer ended", LONG, || child.try_wait().unwrap());
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    (status.code(), stderr)
}

fn text(node: &Node, arguments: &[&str]) -> String {
    String::from_utf8(ok(node, arguments, b"")).unwrap()
}

/// Also what is not committed.
fn all(node: &Node, topic: &str) -> String {
    text(node, &["consume", topic, "-e", "--isolation", "uncommitted"])
}

/// The end of a transaction is written a moment after it was decided.
fn until_committed(node: &Node, topic: &str, expected: &str) {
    until(&format!("{topic} holds {expected:?}"), LONG, || (text(node, &["consume", topic, "-e"]) == expected).then_some(()));
}

fn json(node: &Node, arguments: &[&str], list: &str) -> Vec<Value> {
    let shown: Value = serde_json::from_slice(&ok(node, arguments, b"")).unwrap();
    shown[list].as_array().unwrap().clone()
}

#[track_caller]
fn fails(output: &Output, status: i32, said: &[&str]) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{stderr}");
    for said in said {
        assert!(stderr.contains(said), "{said:?} is not in {stderr}");
    }
}

#[test]
fn an_input_is_seen_whole_or_not_at_all() {
    let node = Node::start();
    ok(&node, &["topic", "create", "whole"], b"");
    assert_eq!(ok(&node, &["produce", "whole", "--txn", "w", "--report", "%i@%o\\n"], lines(1..=3).as_bytes()), b"1@0\n2@1\n3@2\n");
    let output = klog(&node, &["produce", "whole", "--txn", "w", "-J", "--report", "%i@%o\\n"], BROKEN);
    fails(&output, 1, &["record 3: ", "transaction 'w' was aborted: read_committed consumers see none of its records"]);
    assert_eq!(output.stdout, b"", "where records are that nobody sees");
    ok(&node, &["produce", "whole", "--txn", "w"], b"4\n");
    until_committed(&node, "whole", &lines(1..=4));
    for (arguments, said) in [
        (&["--txn-every", "3"][..], "set one with --txn ID"),
        (&["--txn", "w", "--txn-every", "0"], "--txn-every must be at least 1"),
        (&["--txn", "w", "--failed", "f"], "all of its records or none"),
        (&["--txn", "w", "--acks", "1"], "--acks all"),
    ] {
        fails(&klog(&node, &[&["produce", "whole"], arguments].concat(), b""), 2, &[said]);
    }
}

#[test]
fn every_so_many_records_are_a_transaction() {
    let node = Node::start();
    ok(&node, &["topic", "create", "every"], b"");
    let told = ok(&node, &["produce", "every", "--txn", "e", "--txn-every", "3", "--json"], lines(1..=7).as_bytes());
    let told: Value = serde_json::from_slice(&told).unwrap();
    assert_eq!((&told["records"], &told["transactions"]), (&7.into(), &3.into()), "{told}");
    let output = klog(&node, &["produce", "every", "--txn", "e", "--txn-every", "1", "-J"], BROKEN);
    fails(&output, 1, &["was not open", "committed earlier: 2 records, 2 transactions"]);
    let stored = format!("{}x\ny\n", lines(1..=7));
    until_committed(&node, "every", &stored);
    // A full one does not wait for the record behind it, which may never come; a signal takes back nothing then.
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
    let (code, stderr) = ended(child);
    assert!(code == Some(0) && stderr.contains("2 records") && stderr.contains("committed"), "{code:?} {stderr}");
}

#[test]
fn latency_is_measured_beside_a_transaction_that_is_open() {
    let node = Node::start();
    ok(&node, &["topic", "create", "busy"], b"");
    let (child, stdin) = writer(&node, "busy", "b");
    assert!(text(&node, &["bench", "latency", "-t", "busy", "-c", "5"]).starts_with("5 records delivered"));
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
}

/// A file is read in a moment, or as far as the buffer goes, and who waits for its records to be stored may think better of it.
#[test]
fn a_signal_aborts_while_records_wait_to_be_stored() {
    for buffer in ["buffer.memory=1000000", "buffer.memory=2000"] {
        let node = Node::start();
        ok(&node, &["topic", "create", "t"], b"");
        ok(&node, &["quota", "set", "--client-defaults", "producer_byte_rate=100"], b"");
        let (child, mut stdin) = writer_of(&node, &["t", "--txn", "s", "-X", "batch.size=100", "-X", buffer]);
        stdin.write_all(lines(1..=4000).as_bytes()).unwrap();
        drop(stdin);
        until("some of it is in the log", LONG, || (!all(&node, "t").is_empty()).then_some(()));
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
        let (code, stderr) = ended(child);
        assert!(code == Some(1) && stderr.contains("transaction 's' was aborted"), "{stderr}");
    }
}

#[test]
fn a_transaction_that_has_failed_does_not_wait_for_more_input() {
    let node = Node::start();
    ok(&node, &["topic", "create", "keyed", "-c", "cleanup.policy=compact"], b"");
    let (child, mut stdin) = writer_of(&node, &["keyed", "--txn", "k"]);
    stdin.write_all(b"no key\n").unwrap();
    let (code, stderr) = ended(child);
    assert!(code == Some(1) && stderr.contains("transaction 'k' was aborted"), "{stderr}");
}

#[test]
fn the_next_topic_of_its_name_gets_the_next_transaction_and_not_the_rest_of_one() {
    for (every, code, said) in [("2", 1, "recreated"), ("1", 0, "committed in 2 transactions")] {
        let node = Node::start();
        ok(&node, &["topic", "create", "t"], b"");
        let (child, mut stdin) = writer_of(&node, &["t", "--txn", "r", "--txn-every", every, "-J"]);
        stdin.write_all(b"{\"partition\":0,\"value\":\"a\"}\n").unwrap();
        until("it is in the log", LONG, || (all(&node, "t") == "a\n").then_some(()));
        ok(&node, &["topic", "delete", "t", "-y"], b"");
        ok(&node, &["topic", "create", "t", "-p", "2"], b"");
        stdin.write_all(b"{\"partition\":1,\"value\":\"b\"}\n").unwrap();
        drop(stdin);
        let (ended_with, stderr) = ended(child);
        assert!(ended_with == Some(code) && stderr.contains(said), "{stderr}");
    }
}

#[test]
fn a_transaction_that_brokers_have_ended_says_why_that_may_be() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, mut stdin) = writer(&node, "t", "x");
    ok(&node, &["txn", "abort", "x", "-y"], b"");
    stdin.write_all(b"c\n").unwrap();
    drop(stdin);
    let (code, stderr) = ended(child);
    assert!(code == Some(1) && stderr.contains("-X transaction.timeout.ms"), "{stderr}");
}

#[test]
fn a_signal_takes_back_what_was_written() {
    let node = Node::start();
    ok(&node, &["produce", "signal"], b"before\n");
    let (child, stdin) = writer(&node, "signal", "s");
    // A reader of committed records comes to its end where one may still be taken back.
    ok(&node, &["produce", "signal"], b"behind\n");
    check(&node, &["consume", "signal", "-e"], "before\n");
    let open = json(&node, &["txn", "list", "--state", "Ongoing", "--json"], "transactions");
    assert!(open.iter().any(|transaction| transaction["transactional_id"] == "s"), "{open:?}");
    let described = json(&node, &["txn", "describe", "s", "--json"], "transactions").remove(0);
    assert_eq!(described["state"], "Ongoing");
    assert_eq!(described["partitions"], serde_json::json!([{ "topic": "signal", "partition": 0 }]));
    let producers = json(&node, &["txn", "producers", "signal", "--json"], "producers");
    assert!(producers.iter().any(|producer| producer["open_from"] == 1), "{producers:?}");
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).unwrap();
    let (code, stderr) = ended(child);
    drop(stdin);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(stderr.contains("interrupted before the end of the input; transaction 's' was aborted"), "{stderr}");
    until_committed(&node, "signal", "before\nbehind\n");
    let shown = text(&node, &["consume", "signal", "-e", "--control", "-f", "%k=%s|"]);
    assert!(shown.starts_with("=before|=behind|") && shown.contains(r#""marker":"abort""#), "{shown}");
}

/// ^C is for all of a pipeline: the input ends in the same moment, and is not whole.
#[test]
fn an_end_of_the_input_that_comes_with_a_signal_commits_nothing() {
    let node = Node::start();
    for round in 0..20 {
        let topic = format!("t{round}");
        ok(&node, &["topic", "create", &topic], b"");
        let (child, stdin) = writer(&node, &topic, "s");
        let pid = Pid::from_raw(child.id().cast_signed());
        kill(pid, Signal::SIGSTOP).unwrap();
        kill(pid, Signal::SIGINT).unwrap();
        drop(stdin);
        kill(pid, Signal::SIGCONT).unwrap();
        let (code, stderr) = ended(child);
        assert!(code == Some(1) && stderr.contains("was aborted"), "{round}: {stderr}");
    }
}

#[test]
fn who_takes_the_id_ends_what_was_left_open() {
    let node = Node::start();
    ok(&node, &["topic", "create", "left"], b"");
    let (mut killed, _stdin) = writer(&node, "left", "l");
    killed.kill().unwrap();
    killed.wait().unwrap();
    ok(&node, &["produce", "left", "--txn", "l"], b"c\n");
    until_committed(&node, "left", "c\n");
    // The other one still lives, and finds out.
    let (fenced, stdin) = writer(&node, "left", "l");
    ok(&node, &["produce", "left", "--txn", "l"], b"d\n");
    drop(stdin);
    let (code, stderr) = ended(fenced);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(stderr.contains("'l' is fenced") && stderr.contains("read_committed consumers see none of its records"), "{stderr}");
    until_committed(&node, "left", "c\nd\n");
}

#[test]
fn open_transactions_are_aborted_by_their_ids() {
    let node = Node::start();
    ok(&node, &["topic", "create", "open"], b"");
    let (child, stdin) = writer(&node, "open", "o");
    fails(&klog(&node, &["txn", "abort", "o"], b""), 1, &["confirmation is required"]);
    assert!(text(&node, &["txn", "abort", "o", "--dry-run"]).contains("would be aborted"));
    let output = klog(&node, &["txn", "abort", "o", "nobody", "-y"], b"");
    fails(&output, 1, &["transactional id 'nobody'", "klog txn list"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("o\taborted"), "{output:?}");
    drop(stdin);
    assert_eq!(ended(child).0, Some(1));
    ok(&node, &["produce", "open"], b"after\n");
    until_committed(&node, "open", "after\n");
    assert!(text(&node, &["txn", "abort", "o", "-y"]).contains("nothing was open"));
    fails(&klog(&node, &["txn", "abort", "-t", "open", "-p", "0", "-o", "0", "-y"], b""), 1, &["no open transaction begins at offset 0"]);
    fails(&klog(&node, &["txn", "abort"], b""), 2, &["klog txn hanging"]);
    fails(&klog(&node, &["txn", "list", "nobody"], b""), 1, &["no transactional id matches 'nobody'"]);
}

#[test]
fn what_is_committed_during_the_question_is_not_called_aborted() {
    let node = Node::start();
    ok(&node, &["topic", "create", "open"], b"");
    let (child, stdin) = writer(&node, "open", "o");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "txn", "abort", "o"]);
    let mut asking = Terminal::start(command);
    asking.shows("[y/N]");
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
    asking.press("y\n");
    asking.shows("already ended");
    assert_eq!(asking.ended(), Some(1));
}

#[test]
fn what_is_committed_while_another_is_aborted_is_not_called_aborted() {
    let watched = Watched::start();
    ok(&watched.node, &["topic", "create", "open"], b"");
    let ((first, first_stdin), (second, stdin)) = (writer(&watched.node, "open", "a"), writer(&watched.node, "open", "b"));
    watched.before(ApiKey::InitProducerId, move |_, _| {
        drop(stdin);
        assert_eq!(ended(second).0, Some(0));
    });
    let said = text(&watched.node, &["txn", "abort", "a", "b", "-y", "--no-headers"]);
    // Its markers are written a moment after the writer has its answer.
    assert!(["nothing was open", "is being committed"].iter().any(|b| said == format!("a\taborted\nb\t{b}\n")), "{said}");
    drop(first_stdin);
    ended(first);
}

#[test]
fn an_abort_that_does_not_come_to_its_end_says_what_it_needs() {
    let watched = Watched::start();
    ok(&watched.node, &["topic", "create", "t"], b"");
    let (child, stdin) = writer(&watched.node, "t", "x");
    let busy = InitProducerIdResponse { error_code: ErrorCode::ConcurrentTransactions.code(), ..Default::default() };
    watched.answers::<InitProducerIdRequest>(busy);
    let output = klog(&watched.node, &["txn", "abort", "x", "-y", "-X", "default.api.timeout.ms=5000"], b"");
    drop(stdin);
    ended(child);
    fails(&output, 1, &["CONCURRENT_TRANSACTIONS", "needs all its partitions"]);
}

/// As while one of its partitions lacks replicas: readers still wait, and its records may yet appear.
#[test]
fn one_whose_end_is_not_written_yet_is_not_said_to_be_over() {
    for (state, result) in [("PrepareCommit", "is being committed"), ("PrepareAbort", "is being aborted")] {
        let watched = Watched::start();
        let (transactional_id, transaction_state) = ("x".to_owned(), state.to_owned());
        let transaction_states = vec![ResponseTransactionState { transactional_id, transaction_state, ..Default::default() }];
        watched.answers::<DescribeTransactionsRequest>(DescribeTransactionsResponse { transaction_states, ..Default::default() });
        check(&watched.node, &["txn", "abort", "x", "-y", "--no-headers"], &format!("x\t{result}\n"));
        assert!(json(&watched.node, &["txn", "describe", "x", "--json"], "transactions")[0]["open_ms"].is_u64());
    }
}

#[test]
fn what_ends_while_coordinators_are_asked_does_not_hang() {
    let watched = Watched::start();
    ok(&watched.node, &["topic", "create", "open"], b"");
    for (verb, status, said) in
        [("hanging open --longer-than 0s", 0, "no hanging transactions"), ("abort -t open -p 0 -o 3 -y", 1, "has already ended")]
    {
        let (child, stdin) = writer(&watched.node, "open", "o");
        let committed = all(&watched.node, "open");
        watched.before(ApiKey::ListTransactions, move |_, klog| {
            drop(stdin);
            assert_eq!(ended(child).0, Some(0));
            klog(&["consume", "open", "-c", &committed.lines().count().to_string()]);
        });
        let output = klog(&watched.node, &["txn"].into_iter().chain(verb.split(' ')).collect::<Vec<_>>(), b"");
        fails(&output, status, &[said]);
    }
}

#[test]
fn a_commit_that_stays_undecided_tells_what_was_committed_before() {
    let watched = Watched::start();
    // The coordinator is there before time is short.
    ok(&watched.node, &["produce", "t", "--txn", "x"], b"w\n");
    let is_first = AtomicBool::new(true);
    watched.answers_some(move |_: EndTxnRequest| {
        let absent = EndTxnResponse { error_code: ErrorCode::CoordinatorNotAvailable.code(), ..EndTxnResponse::default() };
        (!is_first.swap(false, Ordering::Relaxed)).then_some(absent)
    });
    let arguments = ["produce", "t", "--txn", "x", "--txn-every", "2", "-X", "default.api.timeout.ms=3000"];
    fails(&klog(&watched.node, &arguments, b"a\nb\nc\n"), 1, &["committed earlier: 2 records, 1 transaction"]);
}

/// Writes a transaction's record to partition 0 that the coordinator never hears of, as clients did that sent too late.
fn leave_hanging(node: &Node, topic: &str, id: &str) {
    let mut raw = Raw::connect(node.address()).unwrap();
    let request =
        InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms: 60_000, ..InitProducerIdRequest::default() };
    // The transaction before may still be about to end.
    let identity = until("the id is ours", LONG, || Some(raw.call(4, &request)).filter(|answer| answer.error_code == 0));
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.set_attributes(Attributes::default().transactional());
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
    batch.append(i64::try_from(now).unwrap(), None, Some(b"lost"), &[]).unwrap();
    batch.set_producer(ProducerStamp { id: identity.producer_id, epoch: identity.producer_epoch, base_sequence: 0 });
    let records = Records::Here(Bytes::from(batch.finish()));
    let request = ProduceRequest {
        transactional_id: Some(id.into()),
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![RequestTopicData {
            name: topic.into(),
            partition_data: vec![RequestPartitionData { index: 0, records }],
            ..RequestTopicData::default()
        }],
    };
    let answer = raw.call(9, &request);
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn hanging_transactions_are_found_and_ended() {
    let node = Node::start_with(&["--set", "transaction.partition.verification.enable=false"]);
    ok(&node, &["topic", "create", "hangs"], b"");
    ok(&node, &["produce", "hangs", "--txn", "h"], b"first\n");
    leave_hanging(&node, "hangs", "h");
    ok(&node, &["produce", "hangs"], b"last\n");
    check(&node, &["consume", "hangs", "-e"], "first\n");
    assert_eq!(json(&node, &["txn", "hanging", "hangs", "--json"], "hanging"), Vec::<Value>::new(), "it may still be ended");
    let hanging = json(&node, &["txn", "hanging", "hangs", "--longer-than", "0s", "--json"], "hanging");
    assert_eq!((hanging.len(), &hanging[0]["open_from"]), (1, &2.into()), "{hanging:?}");
    ok(&node, &["txn", "abort", "-t", "hangs", "-p", "0", "-o", "2", "-y"], b"");
    until_committed(&node, "hangs", "first\nlast\n");
    assert_eq!(json(&node, &["txn", "hanging", "hangs", "--longer-than", "0s", "--json"], "hanging"), Vec::<Value>::new());
}

#[test]
fn a_copy_says_what_an_open_transaction_holds_back() {
    let node = Node::start();
    ok(&node, &["produce", "open"], b"first\n");
    let (child, stdin) = writer(&node, "open", "o");
    fails(&klog(&node, &["topic", "copy", "open", "copy"], b""), 0, &["open-0 is copied only up to offset 1 of 3"]);
    fails(&klog(&node, &["mirror", node.address(), Node::start().address(), "-t", "open"], b""), 0, &["up to offset 1 of 3"]);
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
}

#[test]
fn a_copy_in_transactions_goes_on_where_it_was() {
    let node = Node::start();
    ok(&node, &["produce", "source"], lines(1..=10).as_bytes());
    let copy = |arguments: &[&str]| -> Value {
        serde_json::from_slice(&ok(&node, &[&["topic", "copy", "source", "target", "--json"], arguments].concat(), b"")).unwrap()
    };
    assert_eq!(copy(&["--txn", "copier"])["records"], 10);
    ok(&node, &["produce", "source"], lines(11..=15).as_bytes());
    assert_eq!(copy(&["--txn", "copier"])["records"], 5);
    assert_eq!(copy(&["--txn", "copier"])["records"], 0);
    until_committed(&node, "target", &lines(1..=15));
    check(&node, &["group", "export", "copier"], "source,0,15\n");
    // Another id has copied nothing yet, nor has this one to another target; and a target that was made anew has nothing of before.
    ok(&node, &["topic", "create", "another"], b"");
    fails(&klog(&node, &["topic", "copy", "source", "another", "--txn", "copier"], b""), 1, &["existing topic 'another'"]);
    let output = klog(&node, &["topic", "copy", "source", "target", "--txn", "other"], b"");
    fails(&output, 1, &["'target' already exists", "its offsets expired (offsets.retention.minutes)"]);
    fails(&klog(&node, &["topic", "copy", "source", "another", "--txn", "other", "--append"], b""), 0, &["copying all of source"]);
    ok(&node, &["topic", "delete", "target", "-y"], b"");
    assert_eq!(copy(&["--txn", "copier"])["records"], 15);
}

#[test]
fn a_copy_does_not_go_on_in_a_target_that_was_made_again() {
    let node = Node::start();
    ok(&node, &["produce", "a"], lines(1..=3).as_bytes());
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"");
    ok(&node, &["topic", "delete", "b", "-y"], b"");
    ok(&node, &["topic", "create", "b"], b"");
    fails(&klog(&node, &["topic", "copy", "a", "b", "--txn", "id"], b""), 1, &["already exists", "--append"]);
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id", "--append"], b"");
    until_committed(&node, "b", &lines(1..=3));
}

#[test]
fn one_id_does_not_copy_to_two_targets_by_turns() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"");
    fails(&klog(&node, &["topic", "copy", "a", "c", "--txn", "id"], b""), 0, &["tracked the copy of a to b"]);
    fails(
        &klog(&node, &["topic", "copy", "a", "b", "--txn", "id", "--append"], b""),
        1,
        &["tracks the copy of a to c", "its own transactional id"],
    );
    until_committed(&node, "b", "1\n");
}

#[test]
fn a_copy_says_where_keys_part_because_its_source_has_grown() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "-p", "2"], b"");
    ok(&node, &["produce", "a", "-p", "0", "-k", "key"], b"1\n");
    let warns = || {
        String::from_utf8(klog(&node, &["topic", "copy", "a", "b", "--txn", "id"], b"").stderr).unwrap().contains("a has gained partitions")
    };
    assert_eq!([warns(), warns()], [false, false]);
    ok(&node, &["topic", "grow", "a", "+1"], b"");
    assert!(warns());
}

#[test]
fn an_offset_behind_an_open_transaction_is_where_reading_begins() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, stdin) = writer(&node, "t", "open");
    ok(&node, &["produce", "t"], b"c\nd\n");
    check(&node, &["consume", "t", "-g", "g", "-o", "3", "-e"], "");
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
    until_committed(&node, "t", "a\nb\nc\nd\n");
    check(&node, &["consume", "t", "-g", "g", "-e"], "d\n");
}

/// Brokers delete positions with their topic, but not one that comes after that.
#[test]
fn a_position_that_is_committed_late_is_none_in_the_next_source_of_its_name() {
    let watched = Watched::start();
    let (node, copy) = (&watched.node, ["topic", "copy", "a", "b", "--txn", "id"]);
    ok(node, &["produce", "a"], b"x\ny\n");
    ok(node, &copy, b"");
    // The first only proves who the coordinator is.
    watched.before(ApiKey::TxnOffsetCommit, |_, _| ());
    watched.before(ApiKey::TxnOffsetCommit, |_, node| {
        node(&["topic", "delete", "a", "-y"]);
        node(&["topic", "create", "a"]);
    });
    // It may notice, or be at its end before.
    klog(node, &copy, b"");
    ok(node, &["produce", "a"], b"1\n2\n3\n");
    fails(&klog(node, &copy, b""), 1, &["already exists", "--append"]);
    ok(node, &[&copy[..], &["--append"]].concat(), b"");
    check(node, &["consume", "b", "-e"], "x\ny\n1\n2\n3\n");
}

/// Whoever pastes the hint has not chosen that name.
#[test]
fn an_id_is_one_word_of_the_command_that_a_hint_suggests() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, input) = writer(&node, "t", "a $(b)");
    fails(&klog(&node, &["txn", "abort", "-t", "t", "-p", "0", "-o", "0", "-y"], b""), 1, &[" 'a $(b)'\n"]);
    drop(input);
    assert_eq!(ended(child).0, Some(0));
}

/// Brokers measure the age of those that have ended, too.
#[test]
fn only_open_transactions_are_listed_by_their_age() {
    let node = Node::start();
    ok(&node, &["produce", "t", "--txn", "ended"], b"a\n");
    let (child, stdin) = writer(&node, "t", "open");
    until("the open one alone", LONG, || {
        let listed = text(&node, &["txn", "list", "--longer-than", "1ms", "--no-headers"]);
        (listed.starts_with("open\tOngoing") && listed.lines().count() == 1).then_some(())
    });
    assert_eq!(text(&node, &["txn", "list", "--longer-than", "1h", "--no-headers"]), "");
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
}

#[test]
fn places_behind_an_open_transaction_are_where_they_are() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-c", "message.timestamp.after.max.ms=9000000000000000"], b"");
    let (child, stdin) = writer(&node, "t", "open");
    ok(&node, &["produce", "t", "--timestamp", "2100-01-01"], b"2\n3\n");
    ok(&node, &["produce", "t", "--timestamp", "2200-01-01"], b"4\n5\n");
    let places = ["4", "+4", "@2150-01-01"];
    for from in places {
        check(&node, &["consume", "t", "-g", from, "-o", from, "-e"], "");
    }
    for range in ["+2:+4", "@2050-01-01:@2150-01-01"] {
        fails(
            &klog(&node, &["consume", "t", "-o", range, "-e"], b""),
            0,
            &["t-0 is read only up to offset 0 of 4 because of an open transaction"],
        );
    }
    drop(stdin);
    assert_eq!(ended(child).0, Some(0));
    until_committed(&node, "t", "a\nb\n2\n3\n4\n5\n");
    for from in places {
        check(&node, &["consume", "t", "-g", from, "-o", from, "-e"], "4\n5\n");
    }
}

#[test]
fn a_copy_goes_on_where_its_position_was_moved_to() {
    let node = Node::start();
    let copy = ["topic", "copy", "a", "b", "--txn", "nightly"];
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &copy, b"");
    ok(&node, &["produce", "a"], b"2\n3\n");
    until("it has a position", LONG, || {
        klog(&node, &["group", "reset", "nightly", "--to", "+1", "-y"], b"").status.success().then_some(())
    });
    ok(&node, &copy, b"");
    until_committed(&node, "b", "1\n3\n");
}

fn copying(node: &Node, more: &[&str]) -> Child {
    let mut copy = Command::new(env!("CARGO_BIN_EXE_klog"));
    copy.args(["-b", node.address(), "topic", "copy", "t", "u", "--txn", "c"]).args(more).stderr(Stdio::piped()).spawn().unwrap()
}

/// All of it would fit into the buffer, and take longer than a transaction may.
#[test]
fn a_copy_into_a_slow_target_commits_as_it_goes() {
    let node = Node::start_with(&["--set", "quota.window.num=2"]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["bench", "produce", "-t", "t", "-c", "400", "--size", "100000"], b"");
    fails(&klog(&node, &["topic", "copy", "t", "u", "-X", "acks=0"], b""), 2, &["cannot copy with acks=0"]);
    ok(&node, &["quota", "set", "--client-defaults", "producer_byte_rate=400000"], b"");
    let mut copy = copying(&node, &[]);
    until("some of it is committed", LONG, || (!klog(&node, &["consume", "u", "-e", "-c", "1"], b"").stdout.is_empty()).then_some(()));
    copy.kill().unwrap();
    copy.wait().unwrap();
}

#[test]
fn a_signal_aborts_a_copy_whose_target_takes_nothing() {
    for buffer in ["buffer.memory=1000000", "buffer.memory=2000"] {
        let watched = Watched::start();
        ok(&watched.node, &["produce", "t"], lines(1..=5000).as_bytes());
        let refused = watched.refuses_records();
        let copy = copying(&watched.node, &["-X", "batch.size=1000", "-X", buffer]);
        refused.recv_timeout(LONG).unwrap();
        kill(Pid::from_raw(copy.id().cast_signed()), Signal::SIGTERM).unwrap();
        let (code, stderr) = ended(copy);
        assert!(code == Some(1) && stderr.contains("interrupted while waiting for the target"), "{stderr}");
    }
}
