//! `topic redrive`, `consume --last-per-key`, `consume --backlog` and lag totals. The `spring` client lane kills redrives midway.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Child, Command, Stdio};

use crate::cli_records::{check, lines, ok};
use crate::cli_scripts::check_against;
use crate::support::{Node, TEST_TIMEOUT, until};
use crate::terminal::Terminal;

const KEYS: usize = 300;

#[test]
fn redrive_and_copy_filters() {
    check_against("redrive", &Node::start(), &[]);
}

#[test]
fn current_state_backlog_and_lag() {
    check_against("state", &Node::start(), &[]);
}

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

/// Returns a node whose compacted topic `t` has an old value for each key, in far more data than a consumer prefetches.
fn node_with_old_values() -> Node {
    let node = Node::start_with(&["--set", "log.cleaner.backoff.ms=20"]);
    run(&node, "topic create t -p 1 -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0", "");
    let records: String = (0..KEYS).map(|key| format!("{key}:old{}\n", " ".repeat(20_000))).collect();
    run(&node, "produce t -K: -X batch.size=20000", &records);
    node
}

fn start_last_per_key(node: &Node) -> Child {
    let mut command =
        command(node, "consume t --last-per-key -K: -X client.id=reader -X max.partition.fetch.bytes=1000 -X queued.max.messages.kbytes=1");
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Deletes the last key and overwrites the others, and waits until compaction has removed all old values.
fn overwrite_and_compact(node: &Node) {
    let records: String = (0..KEYS).map(|key| format!("{key}:{}\n", if key + 1 < KEYS { "new" } else { "" })).collect();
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
    let mut keys: Vec<usize> = output.lines().map(|line| line.split_once(':').unwrap().0.parse().unwrap()).collect();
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
    let (mut stdout, mut output) = (BufReader::new(reader.stdout.take().unwrap()), String::new());
    stdout.read_line(&mut output).unwrap();
    overwrite_and_compact(&node);
    stdout.read_to_string(&mut output).unwrap();
    check_live_keys(reader, &output);
}
