//! `klog mirror` saves its progress even if every run ends before its first full checkpoint.

use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::cli::{klog, lines, ok};
use crate::support::mirror_process::MirrorProcess;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Shorter than the five seconds between full checkpoints.
const LIFETIME: Duration = Duration::from_secs(3);

#[test]
fn a_mirror_that_is_killed_every_few_seconds_makes_progress() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], lines(1..=100).as_bytes());
    let arguments = ["mirror", from.address(), to.address(), "--name", "m"];
    let is_saved = || {
        String::from_utf8(klog(&from, &["group", "describe", "m", "--json"], b"").stdout)
            .unwrap()
            .contains(r#""lag":0"#)
    };
    until("a run saves its progress before it is killed", TEST_TIMEOUT, || {
        let started = Instant::now();
        let mirror = MirrorProcess::spawn(
            Command::new(env!("CARGO_BIN_EXE_klog")).args(arguments).arg("--follow"),
        );
        until("the run ends", TEST_TIMEOUT, || {
            (started.elapsed() >= LIFETIME || is_saved()).then_some(())
        });
        drop(mirror);
        is_saved().then_some(())
    });
    let copied = ok(&to, &["consume", "t", "-e"], b"");
    assert!(copied.ends_with(lines(1..=100).as_bytes()));
    assert!(
        Command::new(env!("CARGO_BIN_EXE_klog")).args(arguments).output().unwrap().status.success()
    );
    assert_eq!(ok(&to, &["consume", "t", "-e"], b""), copied, "the next run copies nothing again");
}
