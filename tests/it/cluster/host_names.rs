//! Nodes that are configured with host names instead of IP addresses.

use std::fs;
use std::path::Path;

use crate::support::cli::ok;
use crate::support::port::Port;
use crate::support::{Node, in_mount_namespace};

/// Starts a node that resolves names only through the file `hosts` in `dir`. Node 1 is the only
/// voter.
fn node(dir: &Path, id: u8, first: &Port) -> Option<Node> {
    let mut command = in_mount_namespace()?;
    let script =
        r#"mount --bind hosts /etc/hosts && mount --bind nsswitch /etc/nsswitch.conf && exec "$@""#;
    command
        .args(["sh", "-c", script, "sh", env!("CARGO_BIN_EXE_klog")])
        .current_dir(dir)
        .env("KLOG_CLUSTER_SECRET", "s");
    let internal = if id == 1 { first.address().to_string() } else { "127.0.0.1:0".to_owned() };
    let words = format!(
        "--node-id {id} --internal-listen {internal} --peers 1@first:{}",
        first.address().port()
    );
    Some(Node::open_with_command(
        command,
        &dir.join(id.to_string()),
        &words.split(' ').collect::<Vec<_>>(),
    ))
}

#[test]
fn connected_nodes_keep_working_without_name_resolution() {
    let dir = tempfile::tempdir().unwrap();
    let port = Port::free();
    fs::write(dir.path().join("hosts"), "127.0.0.1 first\n").unwrap();
    fs::write(dir.path().join("nsswitch"), "hosts: files\n").unwrap();
    let Some(first) = node(dir.path(), 1, &port) else { return };
    let _second = node(dir.path(), 2, &port).unwrap();
    fs::write(dir.path().join("hosts"), "").unwrap();
    // Node 2 has not replicated anything yet, so it must open a new connection.
    ok(&first, &["topic", "create", "t", "--assign", "1:2", "-c", "min.insync.replicas=2"], b"");
    ok(
        &first,
        &["produce", "t", "-X", "delivery.timeout.ms=20000", "-X", "request.timeout.ms=10000"],
        b"x\n",
    );
}

#[test]
fn advertised_port_0_becomes_the_bound_port() {
    let node = Node::start_with(&["--advertise", "localhost:0"]);
    let message = String::from_utf8(ok(&node, &["cluster", "info"], b"")).unwrap();
    assert!(message.contains(&format!("localhost:{}", node.port())), "{message}");
}
