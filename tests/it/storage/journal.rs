//! The journal of a running node. A power loss is played by emptying the segments of a killed node,
//! which needs no root.

use std::fs;
use std::path::Path;

use crate::support::cli::{check, ok};
use crate::support::{Node, TEST_TIMEOUT, until};

const SEGMENT: &str = "t-0/00000000000000000000.log";

/// Kills the node, and loses the segment and the identity of the boot.
fn lose_page_cache(node: Node, data: &Path) {
    drop(node);
    fs::write(data.join(SEGMENT), "").unwrap();
    fs::remove_file(data.join("klog-boot")).unwrap();
}

fn has_journal(data: &Path) -> bool {
    ["klog-journal.0", "klog-journal.1"].iter().any(|name| data.join(name).exists())
}

#[test]
fn acknowledged_records_return_from_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::open(&data, &["--set", "log.flush.offset.checkpoint.interval.ms=3600000"]);
    ok(&node, &["produce", "t"], b"a\nb\nc\n");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    lose_page_cache(node, &data);

    for subcommand in ["dump", "verify", "repair"] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["log", subcommand])
            .arg(&data)
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success() && printed.contains("only in the journal"), "{printed}");
    }

    let mut node = Node::open(&data, &[]);
    ok(&node, &["produce", "t"], b"d\n");
    check(&node, &["consume", "t", "-e", "-f", "%o:%s "], "1:b 2:c 3:d ");
    node.stop();
    assert!(!has_journal(&data) && !data.join("t-0/klog-journaled").exists());
}

#[test]
fn recreated_topic_gets_no_records_of_the_deleted_one() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::open(&data, &[]);
    ok(&node, &["produce", "t"], b"old\n");
    ok(&node, &["topic", "delete", "t", "-y"], b"");
    ok(&node, &["topic", "create", "t"], b"");
    fs::write(data.join("t-0/partition.metadata"), "").unwrap();
    lose_page_cache(node, &data);
    check(&Node::open(&data, &[]), &["consume", "t", "-e"], "");
}

#[test]
fn checkpoint_removes_the_journal_of_an_idle_node() {
    let node = Node::start_with(&["--set", "log.flush.offset.checkpoint.interval.ms=200"]);
    ok(&node, &["produce", "t"], b"a\n");
    until("the journal is removed", TEST_TIMEOUT, || (!has_journal(node.data())).then_some(()));
    check(&node, &["consume", "t", "-e"], "a\n");
}

#[test]
fn write_caching_uses_no_journal_until_it_is_turned_off() {
    let node = Node::start_with(&["--set", "log.write.caching=true"]);
    ok(&node, &["produce", "t"], b"a\n");
    assert!(!has_journal(node.data()));
    ok(&node, &["topic", "config", "set", "t", "write.caching=false"], b"");
    ok(&node, &["produce", "t"], b"b\n");
    assert!(has_journal(node.data()));
}
