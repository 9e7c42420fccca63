//! `klog mirror` and `klog topic copy` do not overwrite the schemas of the target's registry.

use std::process::Output;

use crate::support::cli::{check, klog, ok};
use crate::support::{Node, TEST_TIMEOUT};

fn start_node() -> Node {
    let offsets = "offsets.topic.num.partitions=1";
    let transactions = "transaction.state.log.num.partitions=1";
    Node::start_with(&["--registry-listen", "127.0.0.1:0", "--set", offsets, "--set", transactions])
}

fn url(node: &Node) -> &str {
    node.ready_line().rsplit_once("registry ").unwrap().1.trim_end().trim_end_matches(')')
}

fn register(node: &Node, subject: &str, primitive: &str) {
    ok(
        node,
        &["schema", "register", subject, "-", "--type", "avro", "--registry", url(node)],
        format!("\"{primitive}\"").as_bytes(),
    );
}

#[track_caller]
fn assert_schema(node: &Node, subject: &str, primitive: &str) {
    check(
        node,
        &["schema", "get", subject, "--registry", url(node)],
        &format!("\"{primitive}\"\n"),
    );
}

fn mirror(from: &Node, to: &Node, flags: &[&str]) -> Output {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command
        .args(["mirror", from.address(), to.address()])
        .args(flags)
        .timeout(TEST_TIMEOUT)
        .output()
        .unwrap()
}

#[track_caller]
fn assert_exit(output: Output, status: i32, expected: &str) {
    let text = format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        output.status.code() == Some(status) && text.contains(expected),
        "{}: {text}",
        output.status
    );
}

#[test]
fn conflicting_schemas_are_skipped_and_other_topics_are_mirrored() {
    let a = start_node();
    let b = start_node();
    register(&a, "s", "int");
    register(&b, "s", "string");
    ok(&a, &["produce", "plain"], b"1\n");
    ok(&b, &["produce", "own", "--value-schema", "s", "--registry", url(&b)], b"\"text\"\n");

    let conflict = "would overwrite version 1 of subject 's'";
    assert_exit(mirror(&a, &b, &["--dry-run"]), 1, conflict);
    assert_exit(mirror(&a, &b, &[]), 1, conflict);
    check(&b, &["consume", "plain", "-e"], "1\n");
    assert_exit(mirror(&a, &b, &["--json"]), 1, "schema_conflict");
    assert_exit(mirror(&a, &b, &["--follow", "-t", "_schemas"]), 1, conflict);
    assert_exit(mirror(&a, &b, &["-r", "-t", "[^_].*", "--json"]), 0, "records");

    ok(&b, &["produce", "backup", "-J"], &ok(&a, &["consume", "_schemas", "-e", "-J"], b""));
    assert_exit(klog(&b, &["topic", "copy", "backup", "_schemas", "--append"], b""), 1, conflict);
    check(&b, &["consume", "own", "-e", "-s", "auto", "--registry", url(&b)], "text\n");
}

#[test]
fn an_empty_registry_is_filled_and_updated_until_it_diverges() {
    let a = start_node();
    let b = start_node();
    ok(&b, &["produce", "_schemas", "-K", "|"], br#"{"keytype":"NOOP","magic":0}|"#);
    register(&a, "s", "int");
    assert_exit(mirror(&a, &b, &["--json"]), 0, "records");
    assert_schema(&b, "s:1", "int");

    ok(&a, &["schema", "delete", "s", "--permanent", "-y", "--registry", url(&a)], b"");
    register(&a, "s", "long");
    assert_exit(mirror(&a, &b, &["--json"]), 0, "records");
    assert_schema(&b, "s:1", "long");

    register(&a, "theirs", "float");
    register(&b, "ours", "string");
    assert_exit(mirror(&a, &b, &[]), 1, "would overwrite schema id 3");
    check(&b, &["consume", "_schemas", "-e", "--grep", "k:theirs"], "");
}

#[test]
fn topic_whose_schema_id_means_another_schema_in_the_target_is_not_mirrored() {
    let a = start_node();
    let b = start_node();
    for (node, second) in [(&a, "int"), (&b, "long")] {
        register(node, "same", "string");
        register(node, "other", second);
    }
    let produce = |topic, subject, value: &str| {
        ok(
            &a,
            &["produce", topic, "--value-schema", subject, "--registry", url(&a)],
            value.as_bytes(),
        );
    };
    produce("mixed", "same", "\"1\"\n");
    produce("mixed", "other", "2\n");
    produce("mixed", "same", "\"3\"\n");
    produce("safe", "same", "\"1\"\n");
    let decoded = |topic, registry: &Node, expected| {
        check(&b, &["consume", topic, "-e", "-s", "auto", "--registry", url(registry)], expected);
    };

    for _ in 0..2 {
        let output = mirror(&a, &b, &["-t", "mixed", "-t", "safe"]);
        assert_exit(output, 1, "cannot copy mixed-0 from offset 1: schema id 2");
        decoded("mixed", &b, "1\n");
        decoded("safe", &b, "1\n");
    }
    assert_exit(mirror(&a, &b, &["-t", "mixed", "--keep-schema-ids"]), 0, "2 records");
    decoded("mixed", &a, "1\n2\n3\n");
}
