//! `klog mirror --follow` refuses to close a cycle of mirrors.

use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::cli::{klog, lines, ok};
use crate::support::{Node, TEST_TIMEOUT, until};

/// Killed when dropped, so that an undetected loop ends with its test.
struct Mirror(Child);

impl Mirror {
    fn start(from: &Node, to: &Node, topic: &str) -> Mirror {
        let arguments = ["mirror", from.address(), to.address(), "--follow", "-t", topic];
        Mirror(
            Command::new(env!("CARGO_BIN_EXE_klog"))
                .args(arguments)
                .stderr(Stdio::piped())
                .spawn()
                .unwrap(),
        )
    }

    fn stop(mut self) {
        kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGTERM).unwrap();
        until("the mirror stops", TEST_TIMEOUT / 4, || self.0.try_wait().unwrap());
    }

    fn has_found_loop(&mut self) -> Option<()> {
        assert_eq!(self.0.try_wait().unwrap()?.code(), Some(1));
        let stderr = std::io::read_to_string(self.0.stderr.take().unwrap()).unwrap();
        assert!(stderr.contains("mirror loop: topic 't'"), "{stderr}");
        Some(())
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start_node() -> Node {
    Node::start_with(&["--set", "offsets.topic.num.partitions=1"])
}

fn wait_for(node: &Node, topic: &str, expected: &str) {
    until("it is mirrored", TEST_TIMEOUT, || {
        (klog(node, &["consume", topic, "-e", "-f", "%s%h\n"], b"").stdout == expected.as_bytes())
            .then_some(())
    });
}

#[test]
fn the_mirror_that_closes_a_loop_copies_nothing_and_failback_works() {
    let ([a, b, c], records) = ([(); 3].map(|()| start_node()), lines(1..=10));
    ok(&a, &["produce", "t"], records.as_bytes());
    let first = Mirror::start(&a, &b, "t");
    wait_for(&b, "t", &records);
    let _second = Mirror::start(&b, &c, "t");
    wait_for(&c, "t", &records);
    for from in [&b, &c] {
        let mut closing = Mirror::start(from, &a, "t");
        until("the loop is found", TEST_TIMEOUT / 4, || {
            assert_eq!(
                ok(&a, &["consume", "t", "-e", "-c", "11"], b""),
                records.as_bytes(),
                "records came back"
            );
            closing.has_found_loop()
        });
    }
    wait_for(&a, "t", &records);

    ok(&b, &["produce", "other"], b"1\n");
    let _opposite = Mirror::start(&b, &a, "other");
    wait_for(&a, "other", "1\n");

    first.stop();
    let _failback = Mirror::start(&b, &a, "t");
    wait_for(&a, "t", &records.repeat(2));
}

#[test]
fn a_ring_of_mirrors_that_start_together_is_detected() {
    let nodes = [(); 3].map(|()| start_node());
    nodes.iter().for_each(|node| drop(ok(node, &["topic", "create", "t"], b"")));
    let mut mirrors =
        [2, 1, 0].map(|from| Mirror::start(&nodes[from], &nodes[(from + 1) % 3], "t"));
    until("the loop is found", TEST_TIMEOUT / 2, || {
        mirrors.iter_mut().find_map(Mirror::has_found_loop)
    });
}
