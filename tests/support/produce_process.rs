//! Runs `klog produce` in the background.

use std::io::{Read, Write};
use std::process::{Child, ChildStdin, Command, Stdio};

use super::cli::read_uncommitted;
use super::node::Node;
use super::wait::{TEST_TIMEOUT, until};

/// Starts a producer that has written two records in a transaction, which stays open until its
/// stdin is closed.
pub fn open_transaction(node: &Node, topic: &str, id: &str) -> (Child, ChildStdin) {
    // A topic's partitions are printed in any order, so only the number of records is certain.
    let records_count = || read_uncommitted(node, topic).lines().count();
    let expected = records_count() + 2;
    let (child, mut stdin) = spawn_producer(node, &[topic, "--txn", id]);
    stdin.write_all(b"a\nb\n").unwrap();
    until("what was written is in the log", TEST_TIMEOUT, || {
        (records_count() == expected).then_some(())
    });
    (child, stdin)
}

/// Starts `klog produce` and returns the process and its stdin.
pub fn spawn_producer(node: &Node, arguments: &[&str]) -> (Child, ChildStdin) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "produce"]).args(arguments);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let stdin = child.stdin.take().unwrap();
    (child, stdin)
}

/// Waits for the process to exit. Returns the exit code and stderr.
pub fn wait_for_exit(mut child: Child) -> (Option<i32>, String) {
    let status = until("the writer ended", TEST_TIMEOUT, || child.try_wait().unwrap());
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    (status.code(), stderr)
}
