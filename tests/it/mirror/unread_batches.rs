//! A zstd batch is copied without its records being read, unless a guard needs them.
//!
//! The first batch of a topic is always read, so each hazard is in a later one.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;

use super::transform::Side;
use crate::support::Node;
use crate::support::cli::{ok_words, run_words};
use crate::support::sandbox::{CommandOutput, Sandbox};

const FRESH: [u64; 3] = [0, 0, 0];

/// Writes one batch to partition 0 that is large enough to be reused. Each record has an age in
/// hours, and a value that starts with `prefix`.
fn put(node: &Node, topic: &str, prefix: &str, ages: [u64; 3]) {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let value = format!("{prefix}{}", "x".repeat(30_000));
    let mut input = String::new();
    for (index, age) in ages.into_iter().enumerate() {
        let timestamp = (now_s - age * 3600) * 1000;
        let key = format!("k{index}");
        let record = json!({ "key": key, "value": value, "partition": 0, "timestamp": timestamp });
        input += &format!("{record}\n");
    }
    ok_words(node, &format!("produce {topic} -J -z zstd -X linger.ms=60000"), &input);
}

fn count(node: &Node, topic: &str) -> usize {
    ok_words(node, &format!("consume {topic} -e"), "").lines().count()
}

fn mirror(from: &Node, to: &Node, topic: &str) -> CommandOutput {
    run_words(from, &format!("mirror {} {} -t {topic}", from.address(), to.address()), "")
}

#[test]
fn a_batch_is_read_if_retention_could_delete_it() {
    let from = Node::start();
    let to = Node::start();
    // The second batch lasts as long as its fresh records. It passes only if it is not read.
    for ages in [FRESH, [0, 2, 0], [2, 2, 2]] {
        put(&from, "t", "", ages);
    }
    ok_words(&to, "topic create t -c retention.ms=1h", "");
    mirror(&from, &to, "t").assert_failure(1, &["from offset 6", "would soon delete a record"]);
    assert_eq!(count(&to, "t"), 6);

    let sandbox = Sandbox::new();
    let directory = sandbox.path("backup").display().to_string();
    ok_words(&from, &format!("backup {directory}"), "");
    ok_words(&to, &format!("restore {directory} --prefix r."), "");
    assert!(ok_words(&to, "consume r.t -e", "") == ok_words(&from, "consume t -e", ""));
}

#[test]
fn a_batch_is_read_if_the_target_has_a_registry() {
    let from = Side::start();
    let to = Side::start();
    from.run("schema register s - --type avro", r#""int""#).assert_success();
    to.run("schema register s - --type avro", r#""string""#).assert_success();
    put(&from.node, "t", "", FRESH);
    put(&from.node, "t", "\0\0\0\0\u{1}", FRESH);
    mirror(&from.node, &to.node, "t").assert_failure(1, &["from offset 3", "another schema"]);
    assert_eq!(count(&to.node, "t"), 3);

    let without_registry = Node::start();
    mirror(&from.node, &without_registry, "t").assert_success();
    assert_eq!(count(&without_registry, "t"), 6);
}

#[test]
fn a_batch_is_read_if_its_keys_must_fit_their_partition() {
    let node = Node::start();
    for topic in ["t", "table"] {
        ok_words(&node, &format!("topic create {topic} -p 2 -c cleanup.policy=compact"), "");
    }
    ok_words(&node, "produce table -K:", &String::from_iter((0..20).map(|n| format!("k{n}:a\n"))));
    // murmur2 puts k3 in partition 0, and k0 in partition 1.
    ok_words(&node, "produce t -K: -p 0", "k3:a\n");
    put(&node, "t", "", FRESH);
    run_words(&node, "topic copy t table --append", "")
        .assert_failure(1, &["from offset 1", "its key maps to table-1"]);
}

#[test]
fn a_range_or_a_size_limit_can_cut_a_batch() {
    let node = Node::start();
    for _ in 0..3 {
        put(&node, "t", "", FRESH);
    }
    for (target, flags, expected) in [
        ("all", "--txn id", 9),
        ("head", "-o :8", 8),
        ("tail", "-o 4", 5),
        ("split", "-c compression.type=uncompressed -c max.message.bytes=40000", 9),
    ] {
        ok_words(&node, &format!("topic copy t {target} {flags}"), "");
        ok_words(&node, &format!("topic wait {target} --records {expected}"), "");
        assert_eq!(count(&node, target), expected, "{target}");
    }
}
