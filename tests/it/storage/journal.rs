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
    ["klog-journal.0", "klog-journal.1"]
        .iter()
        .any(|name| fs::read(data.join(name)).is_ok_and(|it| !it.is_empty()))
}

/// Returns whether `klog log` succeeds, and its output without spaces after colons.
fn log(args: &[&str], data: &Path) -> (bool, String) {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_klog"));
    let output = command.arg("log").args(args).arg(data).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), printed.replace("\": ", "\":"))
}

/// Kills a node that has journaled three frames. Returns its segment.
fn killed_after_three_writes(data: &Path) -> Vec<u8> {
    let node = Node::open(data, &["--set", "log.flush.offset.checkpoint.interval.ms=3600000"]);
    for value in ["first", "second", "third"] {
        ok(&node, &["produce", "t"], value.as_bytes());
    }
    drop(node);
    fs::read(data.join(SEGMENT)).unwrap()
}

#[test]
fn hole_in_a_segment_is_filled_without_a_reboot() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut segment = killed_after_three_writes(&data);
    segment[90..110].fill(0xff);
    fs::write(data.join(SEGMENT), segment).unwrap();
    assert_eq!(log(&["dump", "-f", "%s "], &data), (true, "first second third ".to_owned()));
    check(&Node::open(&data, &[]), &["consume", "t", "-e"], "first\nsecond\nthird\n");
}

#[test]
fn offset_of_the_first_batch_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut segment = killed_after_three_writes(&data);
    segment[5] = 0xff;
    fs::write(data.join(SEGMENT), segment).unwrap();
    let expected = "0first 1second 2third ";
    assert_eq!(log(&["dump", "-f", "%o%s "], &data), (true, expected.to_owned()));
    check(&Node::open(&data, &[]), &["consume", "t", "-e", "-f", "%o%s "], expected);
}

#[test]
fn journal_is_found_from_any_path_of_a_partition() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    killed_after_three_writes(&data);
    fs::write(data.join(SEGMENT), "").unwrap();
    std::os::unix::fs::symlink(data.join("t-0"), dir.path().join("link")).unwrap();
    for path in [".", "00000000000000000000.log", "../../link"] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_klog"));
        let output =
            command.args(["log", "dump", "-f", "%s ", path]).current_dir(data.join("t-0")).output();
        assert_eq!(output.unwrap().stdout, b"first second third ", "{path}");
    }
}

#[test]
fn verify_reports_a_gap_before_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["produce", "t"], b"flushed");
    node.stop();
    killed_after_three_writes(&data);
    fs::write(data.join(SEGMENT), "").unwrap();
    let (is_ok, printed) = log(&["verify"], &data);
    assert!(!is_ok && printed.contains("from offset 0 are missing"), "{printed}");
}

#[test]
fn dump_reads_an_interrupted_recovery() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let segment = killed_after_three_writes(&data);
    fs::write(data.join("t-0/klog-journaled"), [&[0; 8], &segment[..]].concat()).unwrap();
    for name in [SEGMENT, "klog-boot", "klog-unflushed", "klog-journal.0", "klog-journal.1"] {
        fs::remove_file(data.join(name)).unwrap();
    }
    assert_eq!(log(&["dump", "-f", "%s "], &data), (true, "first second third ".to_owned()));
}

#[test]
fn damaged_journal_is_reported_and_kept() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    killed_after_three_writes(&data);
    let mut journal = fs::read(data.join("klog-journal.0")).unwrap();
    let at = journal.windows(6).position(|it| it == b"second").unwrap();
    journal[at] ^= 1;
    fs::write(data.join("klog-journal.0"), journal).unwrap();
    fs::write(data.join(SEGMENT), "").unwrap();

    let (is_ok, printed) = log(&["dump", "-f", "%s "], &data);
    assert!(!is_ok && printed.starts_with("first third ") && printed.contains("is not valid"));
    let mut node = Node::open(&data, &[]);
    check(&node, &["consume", "t", "-e"], "first\n");
    node.stop();
    let logged = node.stderr();
    assert!(logged.contains("klog-journal.0 is damaged") && !logged.contains("lagged"), "{logged}");
    assert_eq!(fs::read_dir(data.join("quarantine")).unwrap().count(), 1);
}

#[test]
fn acknowledged_records_return_from_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::open(&data, &["--set", "log.flush.offset.checkpoint.interval.ms=3600000"]);
    ok(&node, &["produce", "t"], b"a\nb\nc\n");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    lose_page_cache(node, &data);

    assert_eq!(log(&["dump", "-f", "%s "], &data), (true, "a b c ".to_owned()));
    let (is_ok, printed) = log(&["verify", "--json"], &data);
    assert!(is_ok && printed.contains(r#""records":3"#), "{printed}");
    let (is_ok, printed) = log(&["repair"], &data);
    assert!(!is_ok && printed.contains("only in the journal"), "{printed}");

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
fn checkpoint_empties_the_journal_of_an_idle_node() {
    let node = Node::start_with(&["--set", "log.flush.offset.checkpoint.interval.ms=200"]);
    ok(&node, &["produce", "t"], b"a\n");
    until("the journal is emptied", TEST_TIMEOUT, || (!has_journal(node.data())).then_some(()));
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
