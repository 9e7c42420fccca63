//! A system that lacks a call, or refuses one: a node does without, or tells its operator what failed. `refused_calls.c` does the refusing.

use std::fs;
use std::process::Command;

use nix::errno::Errno;

use crate::cli_records::{check, ok};
use crate::support::{LONG, Node, until};

/// A data folder, and the files that say which calls fail.
struct System(tempfile::TempDir);

impl System {
    fn new() -> System {
        let folder = tempfile::tempdir().unwrap();
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", &format!("-DFOLDER={:?}", folder.path()), "-o"]).arg(folder.path().join("refuse.so"));
        assert!(cc.args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/refused_calls.c"), "-ldl"]).status().unwrap().success());
        System(folder)
    }

    fn start(&self) -> Node {
        let preloaded = self.0.path().join("refuse.so");
        Node::open_with(&self.0.path().join("data"), &["--set", "log.segment.bytes=1048576"], ("LD_PRELOAD", preloaded.to_str().unwrap()))
    }

    fn refuse(&self, call: &str, errno: Errno) {
        fs::write(self.0.path().join(call), vec![0; errno as usize]).unwrap();
    }
}

/// Fills more than one segment of topic `t`.
fn fill(node: &Node) {
    for key in ["1", "2", "3", "4"] {
        ok(node, &["produce", "t", "-k", key, "-X", "delivery.timeout.ms=10000", "-X", "request.timeout.ms=5000"], &[b'x'; 400_000]);
    }
}

#[test]
fn a_node_does_without_the_calls_that_a_file_system_lacks() {
    let system = System::new();
    ["sendfile64", "posix_fallocate", "fsync"].into_iter().for_each(|call| system.refuse(call, Errno::EINVAL));
    system.refuse("syncfs", Errno::ENOSYS);
    let mut node = system.start();
    fill(&node);
    check(&node, &["consume", "t", "-e", "-f", "%k:%S "], "1:400000 2:400000 3:400000 4:400000 ");
    node.stop();
    assert_eq!(node.stderr(), "");
    assert!(system.0.path().join("data/.kafka_cleanshutdown").exists());
}

#[test]
fn records_that_cannot_be_sent_are_told() {
    let system = System::new();
    let node = system.start();
    fill(&node);
    system.refuse("sendfile64", Errno::EIO);
    let mut reader = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    reader.args(["consume", "t", "-b", node.address(), "-f", "%k", "-e"]).timeout(LONG / 4);
    let read = std::thread::spawn(move || reader.output().unwrap());
    node.has_said("t-0/00000000000000000000.log: Input/output error");
    fs::remove_file(system.0.path().join("sendfile64")).unwrap();
    assert_eq!(read.join().unwrap().stdout, b"1234");
}

#[test]
fn a_sync_that_fails_is_told_with_its_partition_and_its_cause() {
    let system = System::new();
    let node = system.start();
    ok(&node, &["produce", "t"], b"first\n");
    system.refuse("fdatasync", Errno::EIO);
    // The third closes a segment, which is synced then.
    (0..3).for_each(|_| drop(ok(&node, &["produce", "t", "-X", "enable.idempotence=false"], &[b'x'; 400_000])));
    node.has_said("t-0 takes no records until the node starts again: ");
    node.has_said("Input/output error");
}

#[test]
fn files_that_cannot_be_deleted_are_told() {
    let system = System::new();
    let node = system.start();
    fill(&node);
    system.refuse("unlink", Errno::EPERM);
    ok(&node, &["topic", "trim", "t", "-o", "3", "-y"], b"");
    node.has_said("what is to be deleted stays on the disk for now: ");
}

#[test]
fn a_partition_that_cannot_be_opened_is_told_and_tried_again() {
    let node = Node::start();
    let in_the_way = node.data().join("t-0");
    fs::write(&in_the_way, "").unwrap();
    ok(&node, &["topic", "create", "t"], b"");
    node.has_said("t-0: File exists");
    fs::remove_file(&in_the_way).unwrap();
    until("it is opened", LONG, || in_the_way.is_dir().then_some(()));
    ok(&node, &["produce", "t"], b"a\n");
}

#[test]
fn a_verb_that_gets_no_threads_says_so() {
    let folder = tempfile::tempdir().unwrap();
    for words in ["serve --listen 127.0.0.1:0", "produce t -b 127.0.0.1:1", "consume t -b 127.0.0.1:1"] {
        let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        // No address space has room for such a stack.
        klog.args(words.split(' ')).current_dir(folder.path()).env("RUST_MIN_STACK", (1u64 << 60).to_string());
        let output = klog.timeout(LONG / 4).output().unwrap();
        assert!(output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains("ulimit -u"), "{words}: {output:?}");
    }
}
