//! `--order time` and `--tail` need little memory, however large the topic is.

use std::process::Command;

use crate::support::Node;
use crate::support::cli::ok_words;

const PARTITIONS: usize = 8;
const RECORDS: usize = 2_000;

/// Returns a node whose topic `t` has 200 MB in a few small batches. Each record's key is its
/// timestamp, and the partitions take turns.
fn node_with_compressed_records() -> Node {
    let node = Node::start();
    ok_words(&node, &format!("topic create t -p {PARTITIONS} -c retention.ms=-1"), "");
    let value = "x".repeat(100_000);
    let line = |time| {
        let partition = time % PARTITIONS;
        format!(
            r#"{{"partition":{partition},"timestamp":{time},"key":"{time}","value":"{value}"}}"#
        )
    };
    let input = Vec::from_iter((1..=RECORDS).map(line)).join("\n");
    ok_words(&node, "produce t -J -z zstd --allow-expired", &input);
    node
}

/// Checks that `klog consume` prints the records from time `first` on, within 96 MiB.
#[track_caller]
fn check(node: &Node, flags: &str, first: usize) {
    let script = format!(r#"ulimit -d 98304; exec "$0" -b "$1" consume t -e -f '%k %V\n' {flags}"#);
    let output = Command::new("sh")
        .args(["-c", &script, env!("CARGO_BIN_EXE_klog"), node.address()])
        .output()
        .unwrap();
    let expected: String = (first..=RECORDS).map(|time| format!("{time} 100000\n")).collect();
    assert!(output.stdout == expected.as_bytes(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn merge_and_tail_do_not_hold_all_that_they_read() {
    let node = node_with_compressed_records();
    check(&node, "--order time", 1);
    check(&node, "--order time -g g", 1);
    assert_eq!(ok_words(&node, "consume t -e -g g", ""), "");
    check(&node, "--tail 300", RECORDS - 299);
}
