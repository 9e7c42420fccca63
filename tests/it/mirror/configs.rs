//! The topic configs that `klog mirror` copies, and those that it withholds to protect records in
//! the target.

use crate::support::cli::{check, klog, ok};
use crate::support::mirror_process::MirrorProcess;
use crate::support::{Node, TEST_TIMEOUT, until};

#[test]
fn following_mirror_propagates_set_and_unset_configs() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "t"], b"");
    ok(&to, &["topic", "create", "t", "-c", "max.message.bytes=5000"], b"");
    let _mirror = MirrorProcess::start(from.address(), &to);
    let shown = |expected: &str| {
        let get =
            ["topic", "config", "get", "t", "retention.ms", "max.message.bytes", "--no-headers"];
        until(expected, TEST_TIMEOUT, || {
            (klog(&to, &get, b"").stdout == expected.as_bytes()).then_some(())
        });
    };
    ok(&from, &["produce", "t"], b"x\n");
    until("it follows", TEST_TIMEOUT, || {
        (klog(&to, &["consume", "t", "-e"], b"").stdout == b"x\n").then_some(())
    });
    ok(&from, &["topic", "config", "set", "t", "retention.ms=7", "-y"], b"");
    shown("max.message.bytes\t5000\ttopic\nretention.ms\t7\ttopic\n");
    ok(&from, &["topic", "config", "unset", "t", "retention.ms", "-y"], b"");
    // A config that was set only in the target is kept.
    shown("max.message.bytes\t5000\ttopic\nretention.ms\t604800000\tdefault\n");
}

/// The target may be an archive, or source and target may have been swapped by mistake.
#[test]
fn mirror_never_shortens_the_retention_of_a_non_empty_target() {
    let from = Node::start();
    let to = Node::start();
    ok(
        &from,
        &[
            "topic",
            "create",
            "archive",
            "empty",
            "-c",
            "retention.ms=3600000",
            "-c",
            "cleanup.policy=compact",
        ],
        b"",
    );
    ok(&to, &["topic", "create", "archive", "empty", "-c", "retention.ms=-1"], b"");
    ok(&to, &["produce", "archive"], b"old\n");
    ok(&from, &["topic", "create", "later", "unset", "-c", "retention.ms=-1"], b"");
    ok(&from, &["topic", "create", "week", "-c", "retention.ms=3600000"], b"");
    ok(&to, &["topic", "create", "later", "unset", "-c", "retention.ms=-1"], b"");
    ["later", "unset", "week"]
        .into_iter()
        .for_each(|topic| drop(ok(&to, &["produce", topic], b"old\n")));
    let mut mirror = MirrorProcess::start(from.address(), &to);
    assert!(
        mirror
            .stderr_lines
            .any(|line| line.contains("keeping retention.ms=-1 for topic 'archive'"))
    );
    let shown = |topic: &str, expected: &str| {
        let get = [
            "topic",
            "config",
            "get",
            topic,
            "cleanup.policy",
            "retention.ms",
            "segment.ms",
            "--no-headers",
        ];
        let values = || {
            String::from_utf8(ok(&to, &get, b""))
                .unwrap()
                .lines()
                .map(|line| line.split('\t').nth(1).unwrap())
                .collect::<Vec<_>>()
                .join(" ")
        };
        until(expected, TEST_TIMEOUT, || (values() == expected).then_some(()));
    };
    shown("empty", "compact 3600000 604800000");
    ok(
        &from,
        &["topic", "config", "set", "archive", "retention.ms=7200000", "segment.ms=7000"],
        b"",
    );
    shown("archive", "delete -1 7000");
    // The same holds for later changes in the source. Longer retention is copied.
    ok(&from, &["topic", "config", "set", "later", "retention.ms=7200000", "segment.ms=7000"], b"");
    shown("later", "delete -1 7000");
    ok(&from, &["topic", "config", "unset", "unset", "retention.ms"], b"");
    assert!(
        mirror.stderr_lines.any(|line| line.contains("keeping retention.ms=-1 for topic 'unset'")
            && line.contains(to.address()))
    );
    ok(&from, &["topic", "config", "set", "week", "retention.ms=-1"], b"");
    shown("week", "delete -1 604800000");
}

/// Compaction would delete records now. Without it, retention will delete records that the source
/// keeps forever, so the mirror warns.
#[test]
fn mirror_never_tightens_compaction_of_a_non_empty_target() {
    let from = Node::start();
    let to = Node::start();
    ok(
        &from,
        &[
            "topic",
            "create",
            "t",
            "lag",
            "-c",
            "cleanup.policy=compact",
            "-c",
            "min.compaction.lag.ms=0",
        ],
        b"",
    );
    ok(&from, &["topic", "config", "set", "lag", "max.compaction.lag.ms=1000"], b"");
    ok(
        &to,
        &[
            "topic",
            "create",
            "lag",
            "-c",
            "cleanup.policy=compact",
            "-c",
            "min.compaction.lag.ms=9000000",
        ],
        b"",
    );
    ["t", "lag"]
        .into_iter()
        .for_each(|topic| drop(ok(&to, &["produce", topic, "-K:"], b"k:old\n")));
    let message =
        String::from_utf8(klog(&from, &["mirror", from.address(), to.address()], b"").stderr)
            .unwrap();
    assert!(
        message.contains("deletes records by age or size that the source retains"),
        "{message}"
    );
    assert!(
        message.contains("keeping max.compaction.lag.ms") && !message.contains("INVALID_CONFIG"),
        "{message}"
    );
    check(
        &to,
        &["topic", "config", "get", "t", "cleanup.policy", "--no-headers"],
        "cleanup.policy\tdelete\tdefault\n",
    );
    check(
        &to,
        &["topic", "config", "get", "lag", "min.compaction.lag.ms", "--no-headers"],
        "min.compaction.lag.ms\t9000000\ttopic\n",
    );
}
