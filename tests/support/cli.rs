//! Runs a `klog` command against a [`Node`] until it exits.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use super::node::Node;
use super::sandbox::CommandOutput;
use super::wait::{TEST_TIMEOUT, until};

pub fn klog(node: &Node, arguments: &[&str], input: &[u8]) -> Output {
    assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", node.address()])
        .args(arguments)
        .write_stdin(input)
        .output()
        .unwrap()
}

/// Runs `klog` with the space-separated arguments in `words`.
pub fn run_words(node: &Node, words: &str, input: &str) -> CommandOutput {
    CommandOutput::from_output(&klog(node, &Vec::from_iter(words.split(' ')), input.as_bytes()))
}

/// Like [`run_words`], and returns the stdout of a success.
#[track_caller]
pub fn ok_words(node: &Node, words: &str, input: &str) -> String {
    run_words(node, words, input).assert_success().stdout
}

/// Returns the effective value of a topic config.
#[track_caller]
pub fn topic_config(node: &Node, topic: &str, name: &str) -> String {
    let row = ok_words(node, &format!("topic config get {topic} {name} --no-headers"), "");
    row.split('\t').nth(1).unwrap().to_owned()
}

#[track_caller]
pub fn ok(node: &Node, arguments: &[&str], input: &[u8]) -> Vec<u8> {
    let output = klog(node, arguments, input);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

#[track_caller]
pub fn check(node: &Node, arguments: &[&str], expected: &str) {
    assert_eq!(String::from_utf8_lossy(&ok(node, arguments, b"")), expected, "{arguments:?}");
}

pub fn lines(numbers: std::ops::RangeInclusive<u32>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

/// Runs `klog` with its stdout already closed, and returns the exit code.
#[track_caller]
pub fn run_with_closed_stdout(arguments: &[&str], input: &[u8]) -> Option<i32> {
    let (_, stdout) = std::io::pipe().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    let mut child = command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(stdout)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // A command that reads no input may already have exited.
    let _ = child.stdin.take().unwrap().write_all(input);
    until("it ends", TEST_TIMEOUT, || child.try_wait().unwrap()).code()
}

pub fn recreate_topic(node: &Node, topic: &str, records: &str) {
    ok(node, &["topic", "delete", topic, "-y"], b"");
    ok(node, &["produce", topic], records.as_bytes());
}

pub fn text(node: &Node, arguments: &[&str]) -> String {
    String::from_utf8(ok(node, arguments, b"")).unwrap()
}

/// Reads a topic with `read_uncommitted`.
pub fn read_uncommitted(node: &Node, topic: &str) -> String {
    text(node, &["consume", topic, "-e", "--isolation", "uncommitted"])
}

/// Cuts each line before its tenth column. That is the age in `group describe`, which grows between
/// two runs.
pub fn without_age(output: &str) -> String {
    let mut kept = String::new();
    for line in output.split_inclusive('\n') {
        match line.match_indices('\t').nth(8) {
            Some((at, _)) => kept.extend([&line[..at], "\n"]),
            None => kept.push_str(line),
        }
    }
    kept
}
