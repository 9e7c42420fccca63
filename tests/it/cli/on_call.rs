//! `topic redrive`, `consume --last-per-key`, `consume --backlog` and lag totals. The `spring`
//! client lane kills redrives midway.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};

use crate::support::cli::{check, klog, lines, ok, run_words};
use crate::support::produce_process::{spawn_producer, wait_for_exit};
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

const KEYS: usize = 300;

fn command(node: &Node, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address()]).args(words.split(' '));
    command
}

fn run(node: &Node, words: &str, input: &str) -> String {
    String::from_utf8(ok(node, &words.split(' ').collect::<Vec<_>>(), input.as_bytes())).unwrap()
}

#[test]
fn redrive_sends_only_what_is_left_of_its_preview() {
    let node = Node::start();
    run(&node, "topic create orders dlt -p 1", "");
    run(&node, "produce dlt -H __connect.errors.topic=orders", &lines(1..=4));
    let mut prompt = Terminal::start(command(&node, "topic redrive dlt"));
    prompt.wait_for_text("[y/N]");
    run(&node, "produce dlt -H __connect.errors.topic=orders", "5\n");
    run(&node, "topic redrive dlt -y --grep v:2", "");
    prompt.press("y\n");
    prompt.wait_for_text("another run has sent 1 record since the preview");
    prompt.wait_for_success();
    check(&node, &["consume", "orders", "-e"], "2\n1\n3\n4\n");
}

/// Writes a record in a transaction, which stays open until the input is closed.
fn open_transaction(node: &Node, topic: &str, line: &str) -> (Child, ChildStdin) {
    let (child, mut stdin) = spawn_producer(node, &[topic, "-K=", "--txn", "open"]);
    stdin.write_all(line.as_bytes()).unwrap();
    let read = format!("consume {topic} -e -K= --isolation uncommitted");
    until("the record is written", TEST_TIMEOUT, || {
        run(node, &read, "").contains(line).then_some(())
    });
    (child, stdin)
}

fn write_aborted(node: &Node, topic: &str, line: &str) {
    let (child, stdin) = open_transaction(node, topic, line);
    // This fences the first producer.
    run(node, &format!("produce {topic} --txn open"), "");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(1));
}

#[test]
fn client_properties_do_not_apply_to_the_ledger() {
    let node = Node::start();
    run(&node, "topic create orders dlt -p 1", "");
    run(&node, "topic create __klog-redrive-dlt -p 1 -c cleanup.policy=compact", "");
    run(&node, "produce dlt -H __connect.errors.topic=orders", &lines(1..=4));
    write_aborted(&node, "__klog-redrive-dlt", "-:0:0=0:3\n");
    run(&node, "topic redrive dlt -y -o :2 -X isolation.level=read_uncommitted", "");
    run(&node, "topic redrive dlt -y -o :3 -X acks=0", "");
    run(&node, "topic redrive dlt -y -X enable.idempotence=false", "");
    check(&node, &["consume", "orders", "-e"], &lines(1..=4));
}

#[test]
fn redrive_refuses_a_ledger_that_would_expire() {
    let node = Node::start();
    run(&node, "topic create orders dlt __klog-redrive-dlt -p 1", "");
    run(&node, "produce dlt -H __connect.errors.topic=orders", &lines(1..=2));
    run_words(&node, "topic redrive dlt -y", "")
        .assert_failure(1, &["would expire", "cleanup.policy=compact"]);
    run(&node, "topic config set __klog-redrive-dlt cleanup.policy=compact -y", "");
    run(&node, "topic redrive dlt -y", "");
    check(&node, &["consume", "orders", "-e"], &lines(1..=2));
}

#[test]
fn an_aborted_schema_is_no_conflict_at_any_isolation_level() {
    let node = Node::start();
    let schema = |text: &str| {
        format!(
            "{}={{\"id\":1,\"schema\":\"{text}\"}}\n",
            r#"{"keytype":"SCHEMA","subject":"s","version":1}"#
        )
    };
    run(&node, "topic create backup _schemas -p 1", "");
    run(&node, "produce backup -K=", &schema("int"));
    write_aborted(&node, "_schemas", &schema("long"));
    run(&node, "topic copy backup _schemas --append -X isolation.level=read_uncommitted", "");
    check(&node, &["consume", "_schemas", "-e", "-K="], &schema("int"));
}

#[test]
fn a_record_that_is_rejected_after_the_preview_aborts_the_transaction() {
    let node = Node::start();
    run(&node, "topic create orders dlt -p 1", "");
    let input = format!("1\n{:2000}\n", 2);
    run(&node, "produce dlt -H __connect.errors.topic=orders", &input);
    let mut prompt = Terminal::start(command(&node, "topic redrive dlt"));
    prompt.wait_for_text("[y/N]");
    run(&node, "topic config set orders max.message.bytes=1000", "");
    prompt.press("y\n");
    prompt.wait_for_text("stopped after sending 0 records");
    assert_eq!(prompt.wait(), Some(1));
    run(&node, "topic config set orders max.message.bytes=10000", "");
    run(&node, "topic redrive dlt -y -X isolation.level=read_uncommitted", "");
    check(&node, &["consume", "orders", "-e"], &input);
}

#[test]
fn redrive_keeps_state_that_is_written_after_its_preview_or_behind_an_open_transaction() {
    let node = Node::start();
    run(&node, "topic create users -p 1 -c cleanup.policy=compact", "");
    run(&node, "produce dlt -K= -H __connect.errors.topic=users", "a=old\nb=old\nc=old\n");
    let mut prompt = Terminal::start(command(&node, "topic redrive dlt"));
    prompt.wait_for_text("Send 3 records");
    run(&node, "produce users -K=", "a=new\n");
    let (producer, stdin) = open_transaction(&node, "users", "c=new\n");
    prompt.press("y\n");
    prompt.wait_for_text("held back 2 records");
    assert_eq!(prompt.wait(), Some(1));
    drop(stdin);
    assert_eq!(wait_for_exit(producer).0, Some(0));
    run(&node, "topic wait users --records 3", "");
    check(&node, &["consume", "users", "-e", "-K="], "a=new\nc=new\nb=old\n");
}

#[test]
fn last_per_key_fails_behind_an_open_transaction() {
    let node = Node::start();
    run(&node, "produce t -K=", "a=old\n");
    let (producer, stdin) = open_transaction(&node, "t", "b=open\n");
    run(&node, "produce t -K=", "a=new\n");
    let output = klog(&node, &["consume", "t", "--last-per-key", "--timeout", "100ms"], b"");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    assert!(
        stderr.contains("t-0 is readable only up to offset 1 of 3 because of an open transaction"),
        "{stderr}"
    );
    drop(stdin);
    assert_eq!(wait_for_exit(producer).0, Some(0));
}

#[test]
fn a_running_produce_creates_its_deleted_topic_again() {
    let node = Node::start();
    for (arguments, partitions) in [(&["t", "--create=3"][..], 3), (&["t"], 1)] {
        let (producer, mut stdin) = spawn_producer(&node, arguments);
        for line in ["before\n", "after\n"] {
            stdin.write_all(line.as_bytes()).unwrap();
            until(line, TEST_TIMEOUT, || {
                (klog(&node, &["consume", "t", "-e"], b"").stdout == line.as_bytes()).then_some(())
            });
            assert_eq!(run(&node, "topic offsets t --no-headers", "").lines().count(), partitions);
            run(&node, "topic delete t -y", "");
        }
        drop(stdin);
        let (code, stderr) = wait_for_exit(producer);
        assert!(
            code == Some(0)
                && stderr.contains(
                    "topic 't' was deleted during the run, with its records; created it again"
                ),
            "{stderr}"
        );
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_long_tail_takes_memory_near_its_data() {
    let node = Node::start();
    run(&node, "topic create t -p 1", "");
    run(&node, "produce t", &lines(1..=400_000));
    let script = r#"ulimit -d 98304; exec "$0" -b "$1" consume t -e --tail 399999"#;
    let output = Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_klog"), node.address()])
        .output()
        .unwrap();
    assert!(
        output.stdout == lines(2..=400_000).as_bytes(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn a_terminal_shows_lag_totals() {
    let node = Node::start();
    for (topic, count) in [("a", 3), ("b", 4)] {
        run(&node, &format!("produce {topic}"), &lines(1..=count));
        run(&node, &format!("group reset g -t {topic} --to 1 -y"), "");
    }
    let terminal = Terminal::start(command(&node, "group describe g"));
    for row in ["g      a        2", "g      b        3", "g      (total)  5"] {
        terminal.wait_for_text(row);
    }
    terminal.wait_for_success();
}

/// Returns a node whose compacted topic `t` has an old value for each key, in far more data than a
/// consumer prefetches.
fn node_with_old_values() -> Node {
    let node = Node::start_with(&["--set", "log.cleaner.backoff.ms=20"]);
    run(
        &node,
        "topic create t -p 1 -c cleanup.policy=compact -c segment.ms=1 -c \
         min.cleanable.dirty.ratio=0",
        "",
    );
    let records: String =
        (0..KEYS).map(|key| format!("{key}:old{}\n", " ".repeat(20_000))).collect();
    run(&node, "produce t -K: -X batch.size=20000", &records);
    node
}

fn start_last_per_key(node: &Node) -> Child {
    let mut command = command(
        node,
        "consume t --last-per-key -K: -X client.id=reader -X max.partition.fetch.bytes=1000 -X \
         queued.max.messages.kbytes=1",
    );
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Deletes the last key and overwrites the others, and waits until compaction has removed all old
/// values.
fn overwrite_and_compact(node: &Node) {
    let records: String = (0..KEYS)
        .map(|key| format!("{key}:{}\n", if key + 1 < KEYS { "new" } else { "" }))
        .collect();
    run(node, "produce t -K: -Z", &records);
    until("compaction", TEST_TIMEOUT, || {
        // This rolls the active segment, which is never compacted.
        run(node, "produce t -K: -Z", "roll:\n");
        run(node, "consume t -e -c 1 --grep v:^old -f %o", "").is_empty().then_some(())
    });
}

#[track_caller]
fn check_live_keys(mut reader: Child, output: &str) {
    assert!(reader.wait().unwrap().success());
    let mut keys: Vec<usize> =
        output.lines().map(|line| line.split_once(':').unwrap().0.parse().unwrap()).collect();
    keys.sort_unstable();
    assert_eq!(keys, Vec::from_iter(0..KEYS - 1));
    assert!(output.contains(":new"), "compaction did not overtake the reader");
}

#[test]
fn last_per_key_survives_compaction_during_its_first_pass() {
    let node = node_with_old_values();
    run(&node, "quota set --client-id reader consumer_byte_rate=20000", "");
    let mut reader = start_last_per_key(&node);
    let mut notice = String::new();
    let mut stderr = BufReader::new(reader.stderr.take().unwrap());
    stderr.read_line(&mut notice).unwrap();
    assert!(notice.contains("throttled"), "{notice}");
    overwrite_and_compact(&node);
    run(&node, "quota set --client-id reader consumer_byte_rate=1000000000", "");
    let output = std::io::read_to_string(reader.stdout.take().unwrap()).unwrap();
    check_live_keys(reader, &output);
}

#[test]
fn last_per_key_survives_compaction_during_its_second_pass() {
    let node = node_with_old_values();
    let mut reader = start_last_per_key(&node);
    // The full pipe then blocks the reader.
    let mut stdout = BufReader::new(reader.stdout.take().unwrap());
    let mut output = String::new();
    stdout.read_line(&mut output).unwrap();
    overwrite_and_compact(&node);
    stdout.read_to_string(&mut output).unwrap();
    check_live_keys(reader, &output);
}

#[test]
fn last_per_key_reports_an_earlier_state_that_compaction_has_removed() {
    let node = node_with_old_values();
    let keys =
        |end: &str| klog(&node, &["consume", "t", "--last-per-key", "-f%k\n", "-o", end], b"");
    let newest: i64 = run(&node, "consume t -e -o -1 -f %T", "").parse().unwrap();
    let ends = [format!(":@{}", newest + 1), format!(":{KEYS}")];
    for end in &ends {
        let output = keys(end);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(output.stdout.lines().count(), KEYS);
    }

    overwrite_and_compact(&node);
    for end in &ends {
        let output = keys(end);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("keys may be missing"), "{stderr}");
        assert_eq!(output.status.code(), Some(1));
    }
    // A time after all records selects the current state.
    let output = keys(":@2100-01-01");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(output.stdout.lines().count(), KEYS - 1);
}

#[test]
fn last_per_key_does_not_take_transaction_markers_for_compaction() {
    let node = Node::start();
    run(&node, "produce t -K= --txn import --txn-every 1", "a=1\nb=1\na=2\n");
    check(&node, &["consume", "t", "--last-per-key", "-K=", "-o", ":4"], "a=1\nb=1\n");
}
