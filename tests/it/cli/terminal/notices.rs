//! Messages that explain a wait or a number: outages, locks and lag behind transaction markers.

use std::fs::File;
use std::process::Command;

use crate::support::cli::{self, ok};
use crate::support::produce_process::{open_transaction, wait_for_exit};
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::Sandbox;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

fn shell(proxy: &ProxiedNode, words: &str) -> Terminal {
    let mut command = Command::new("sh");
    let line = format!("exec {} -b {} {words}", env!("CARGO_BIN_EXE_klog"), proxy.address);
    command.args(["-c", &line]);
    Terminal::start(command)
}

#[track_caller]
fn wait_for_count(terminal: &Terminal, words: &str, count: usize) {
    until(words, TEST_TIMEOUT, || {
        (terminal.history().matches(words).count() >= count).then_some(())
    });
}

#[test]
fn each_outage_and_reconnection_is_reported_once() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"first\n");
    ok(&proxy.node, &["consume", "t", "-g", "g", "-c", "1"], b"");
    let mut producer = shell(&proxy, "produce t");
    producer.press("second\n");
    let consumer = shell(&proxy, "consume t -o start");
    let worker = shell(&proxy, "consume t --share s -o start");
    consumer.wait_for_history("second");
    worker.wait_for_history("second");

    let terminals = [(&consumer, "for a broker"), (&worker, "; retrying")];
    for round in 1..=2 {
        proxy.set_disconnected(true);
        producer.press("more\n");
        for (terminal, outage) in [(&producer, "delivery.timeout.ms")].into_iter().chain(terminals)
        {
            wait_for_count(terminal, outage, round);
        }
        proxy.set_disconnected(false);
        for (terminal, outage) in [(&producer, "delivery.timeout.ms")].into_iter().chain(terminals)
        {
            wait_for_count(terminal, "klog: reconnected", round);
            let history = terminal.history();
            let counts = [outage, "klog: reconnected"].map(|words| history.matches(words).count());
            assert_eq!(counts, [round, round], "{history}");
        }
    }
}

#[test]
fn command_that_waits_for_a_lock_says_so() {
    let sandbox = Sandbox::with_nodes(1);
    for (path, words, message) in [
        ("klog/clusters/dev/lock", &["cluster", "down"][..], "s for the lock of cluster 'dev'"),
        ("klog", &["profile", "set", "p", "-b", "localhost"], "waiting for the lock of /"),
    ] {
        let lock = File::open(sandbox.path(path)).unwrap();
        lock.lock().unwrap();
        let waiting = Terminal::start(sandbox.command(words));
        waiting.wait_for_history(message);
        lock.unlock().unwrap();
        waiting.wait_for_success();
    }
}

#[test]
fn lag_of_only_markers_is_explained() {
    let node = Node::start();
    let screen_of = |words: &str| {
        let terminal = klog_then_echo(&node, words);
        terminal.wait_for_text("exit 0");
        terminal.history()
    };
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    for partition in ["0", "1"] {
        ok(&node, &["produce", "t", "-p", partition, "--txn", "x"], b"a\n");
    }
    until("the markers are written", TEST_TIMEOUT, || {
        ok(&node, &["group", "reset", "g", "-t", "t", "--to", "1", "-y"], b"");
        cli::text(&node, &["group", "list", "--json"]).contains("\"lag\":2,").then_some(())
    });
    for words in ["group describe g", "group list"] {
        let screen = screen_of(words);
        assert!(screen.contains("no record is unread by group 'g': the lag of 2 "), "{screen}");
    }
    assert_eq!(cli::klog(&node, &["group", "describe", "g"], b"").stderr, b"");

    ok(&node, &["produce", "t", "-p", "0"], b"b\n");
    let screen = screen_of("group describe g");
    assert!(screen.contains("no record is unread by group 'g' in t-1: the lag of 1 "), "{screen}");
    ok(&node, &["produce", "t", "-p", "1"], b"b\n");
    let screen = screen_of("group describe g");
    assert!(!screen.contains("unread"), "{screen}");
}

#[test]
fn marker_before_an_open_transaction_does_not_mean_caught_up() {
    let node = Node::start();
    ok(&node, &["produce", "t", "--txn", "x"], b"a\n");
    until("the marker is written", TEST_TIMEOUT, || {
        ok(&node, &["group", "reset", "g", "-t", "t", "--to", "1", "-y"], b"");
        cli::text(&node, &["group", "list", "--json"]).contains("\"lag\":1,").then_some(())
    });
    let (producer, stdin) = open_transaction(&node, "t", "open");

    let terminal = klog_then_echo(&node, "group describe g");
    terminal.wait_for_text("exit 0");
    let screen = terminal.history();
    assert!(screen.contains("excludes 2 records") && !screen.contains("unread"), "{screen}");
    drop(stdin);
    assert_eq!(wait_for_exit(producer).0, Some(0));
}

/// The last line shows that all earlier output has reached the screen.
fn klog_then_echo(node: &Node, words: &str) -> Terminal {
    let mut command = Command::new("sh");
    let line =
        format!("{} -b {} {words}; echo exit $?", env!("CARGO_BIN_EXE_klog"), node.address());
    command.args(["-c", &line]);
    Terminal::start(command)
}
