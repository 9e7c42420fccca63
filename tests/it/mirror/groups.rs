//! The offsets that `klog mirror` saves and translates, while other clients produce and commit too.

use std::process::Command;

use klog::internal::protocol::api::k08_offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, ResponsePartition, ResponseTopic,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::cli::{check, klog, lines, ok, topic_config};
use crate::support::mirror_process::MirrorProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::{Node, TEST_TIMEOUT, until};

#[test]
fn group_is_not_moved_past_its_unread_records_in_the_target() {
    let from = Node::start();
    let to = Node::start();
    ok(&to, &["produce", "t"], b"a\nb\n");
    check(&to, &["consume", "t", "-g", "g", "-c", "1"], "a\n");
    ok(&from, &["produce", "t"], b"1\n2\n");
    check(&from, &["consume", "t", "-g", "g", "-c", "1"], "1\n");
    let mirror = ["mirror", from.address(), to.address(), "--groups", "g"];
    assert_eq!(klog(&from, &mirror, b"").status.code(), Some(1));
    check(&to, &["consume", "t", "-g", "g", "-c", "1"], "b\n");
    ok(&from, &mirror, b"");
    check(&to, &["consume", "t", "-g", "g", "-e"], "2\n");
}

/// Producers switch to the target first, and a final run translates the groups.
#[test]
fn translated_offset_does_not_skip_records_produced_to_the_target() {
    let from = Node::start();
    let to = Node::start();
    let mirror = ["mirror", from.address(), to.address(), "--groups", "g"];
    ok(&from, &["topic", "create", "empty"], b"");
    // This topic ends in a transaction marker.
    ok(&from, &["produce", "marked", "--txn", "p"], b"old\n");
    until("it is committed", TEST_TIMEOUT, || {
        (ok(&from, &["consume", "marked", "-e"], b"") == b"old\n").then_some(())
    });
    check(&from, &["consume", "empty", "marked", "-g", "g", "-e"], "old\n");
    ok(&from, &mirror, b"");
    for topic in ["empty", "marked"] {
        ok(&to, &["produce", topic], b"1\n2\n");
    }
    ok(&from, &mirror, b"");
    for topic in ["empty", "marked"] {
        check(&to, &["consume", topic, "-g", "g", "-e"], "1\n2\n");
    }
}

#[test]
fn group_older_than_the_offset_map_is_reported() {
    let from = Node::start();
    let to = Node::start();
    // The offset map gets more entries than a commit can store.
    ok(&from, &["produce", "t", "--txn", "p", "--txn-every", "1"], lines(1..=700).as_bytes());
    let mirrored_at = |position| {
        ok(&from, &["group", "reset", "g", "-t", "t", "--to", position, "-y"], b"");
        String::from_utf8(
            klog(&from, &["mirror", from.address(), to.address(), "--groups", "g"], b"").stderr,
        )
        .unwrap()
    };
    assert!(!mirrored_at("20").contains("too long ago"));
    let message = mirrored_at("40");
    assert!(message.contains("the group stays at offset 10 there"), "{message}");
}

#[test]
fn mirror_and_copy_cannot_share_a_progress_group() {
    let from = Node::start();
    let to = Node::start();
    let mirror = |name| vec!["mirror", from.address(), to.address(), "-t", "t", "--name", name];
    let copy = |id| vec!["topic", "copy", "t", id, "--txn", id];
    ok(&from, &["produce", "t"], b"1\n");
    for (first, second, name) in [(mirror("a"), copy("a"), "a"), (copy("b"), mirror("b"), "b")] {
        ok(&from, &first, b"");
        until("an offset is committed", TEST_TIMEOUT, || {
            klog(&from, &["group", "export", name], b"").stdout.contains(&b',').then_some(())
        });
        let output = klog(&from, &second, b"");
        assert!(
            String::from_utf8_lossy(&output.stderr)
                .contains("offsets of the copy or mirror with that name"),
            "{output:?}"
        );
    }
}

/// As when `__consumer_offsets` lacks in-sync replicas.
#[test]
fn mirroring_continues_while_the_source_rejects_commits() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "t"], b"1\n");
    let mut follower = MirrorProcess::start(from.node.address(), &to);
    let has = |records: &str| {
        until(records, TEST_TIMEOUT, || {
            (klog(&to, &["consume", "t", "-e"], b"").stdout == records.as_bytes()).then_some(())
        })
    };
    has("1\n");
    from.mock_with(|request: OffsetCommitRequest| {
        let partitions = vec![ResponsePartition {
            partition_index: 0,
            error_code: ErrorCode::CoordinatorNotAvailable.code(),
        }];
        let topic = ResponseTopic {
            name: "t".into(),
            topic_id: request.topics.first()?.topic_id,
            partitions,
        };
        Some(OffsetCommitResponse { topics: vec![topic], ..<_>::default() })
    });
    follower.expect_stderr("cannot commit the mirror's offsets in the source");
    ok(&from.node, &["produce", "t"], b"2\n");
    has("1\n2\n");
}

/// Consumers with manual assignment commit such offsets.
#[test]
fn offsets_of_a_memberless_group_are_not_overwritten() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"1\n2\n");
    ok(&from, &["group", "reset", "app", "-t", "t", "--to", "1", "-y"], b"");
    for words in [
        &["mirror", from.address(), to.address(), "--name", "app"][..],
        &["topic", "copy", "t", "c", "--txn", "app"],
    ] {
        let output = klog(&from, words, b"");
        assert!(
            String::from_utf8_lossy(&output.stderr)
                .contains("would overwrite the committed offsets of the consumer group"),
            "{output:?}"
        );
    }
}

#[test]
fn resetting_a_mirror_skips_nothing_in_an_unread_partition() {
    let from = Node::start();
    let to = Node::start();
    let mirror = ["mirror", from.address(), to.address(), "--name", "m"];
    ok(&from, &["produce", "t"], b"1\n");
    ok(&from, &mirror, b"");
    ok(&from, &["topic", "grow", "t", "2"], b"");
    ok(&from, &["produce", "t", "-p", "1"], b"2\n");
    ok(&from, &["group", "reset", "m", "--to", "latest", "-y"], b"");
    ok(&from, &mirror, b"");
    check(&to, &["consume", "t", "-p", "1", "-e"], "2\n");
}

#[test]
fn manually_reset_progress_applies_only_to_the_same_target() {
    let from = Node::start();
    let to = Node::start();
    let mirror = ["mirror", from.address(), to.address(), "--name", "m"];
    ok(&from, &["produce", "t"], lines(1..=3).as_bytes());
    ok(&from, &mirror, b"");
    let back = || ok(&from, &["group", "reset", "m", "--to", "-1", "-y"], b"");
    // A reset that is undone keeps the offset map.
    for (group, offset) in [("m", "earliest"), ("m", "3"), ("g", "1")] {
        ok(&from, &["group", "reset", group, "-t", "t", "--to", offset, "-y"], b"");
    }
    ok(&from, &[&mirror[..], &["--groups", "g"]].concat(), b"");
    check(&to, &["group", "export", "g"], "t,0,1\n");
    let message = klog(&from, &["group", "reset", "m", "--to", "current", "-y"], b"").stderr;
    assert!(
        String::from_utf8_lossy(&message)
            .contains("a running one is not a group member and will overwrite this reset")
    );
    back();
    ok(&from, &mirror, b"");
    check(&to, &["consume", "t", "-e"], "1\n2\n3\n3\n");
    back();
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    ok(&to, &["topic", "create", "t"], b"");
    ok(&from, &mirror, b"");
    check(&to, &["consume", "t", "-e"], &lines(1..=3));
}

#[test]
fn following_mirror_with_json_reports_rejections_immediately() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "x.y", "t"], b"");
    ok(&to, &["topic", "create", "x_y"], b"");
    MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
        "mirror",
        from.address(),
        to.address(),
        "--follow",
        "--json",
    ]))
    .expect_stderr("x_y");
}

/// Without a committed offset, the group's consumers would start at the end after they migrate.
#[test]
fn group_is_translated_in_an_empty_precreated_partition() {
    let from = Node::start();
    let to = Node::start();
    let mirror = ["mirror", from.address(), to.address(), "--groups", "g"];
    ok(&to, &["topic", "create", "t"], b"");
    ok(&from, &["produce", "t"], b"1\n2\n");
    ok(&from, &["group", "reset", "g", "-t", "t", "--to", "latest", "-y"], b"");
    ok(&from, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    ok(&from, &mirror, b"");
    check(&to, &["group", "export", "g"], "t,0,0\n");
    ok(&from, &["produce", "t"], b"3\n");
    ok(&from, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    let message = String::from_utf8(klog(&from, &mirror, b"").stderr).unwrap();
    assert!(message.contains("offset 2 was deleted before it was read"), "{message}");
}

/// Clusters started from the same container image often share an id.
#[test]
fn clusters_with_the_same_id_are_distinguished() {
    let from = Node::start();
    let data = tempfile::tempdir().unwrap();
    std::fs::copy(from.data().join("meta.properties"), data.path().join("meta.properties"))
        .unwrap();
    let to = Node::open(data.path(), &[]);
    let id = |node| {
        serde_json::from_slice::<serde_json::Value>(&ok(node, &["cluster", "info", "--json"], b""))
            .unwrap()["id"]
            .take()
    };
    assert!(id(&from).is_string() && id(&from) == id(&to));
    for (record, all) in [("1\n", "1\n"), ("2\n", "1\n2\n")] {
        ok(&from, &["produce", "t"], record.as_bytes());
        ok(&from, &["mirror", from.address(), to.address()], b"");
        check(&to, &["consume", "t", "-e"], all);
    }
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    ok(&to, &["produce", "t"], b"1\n");
    let message = klog(&from, &["mirror", from.address(), to.address()], b"").stderr;
    assert!(String::from_utf8_lossy(&message).contains("needs its own --name"));
}

#[test]
fn group_placed_before_foreign_records_is_reported() {
    let from = Node::start();
    let to = Node::start();
    let message = || {
        String::from_utf8(
            klog(&from, &["mirror", from.address(), to.address(), "--groups", "g"], b"").stderr,
        )
        .unwrap()
    };
    ok(&to, &["produce", "t"], b"1\n");
    ok(&from, &["topic", "create", "t"], b"");
    ok(&from, &["group", "reset", "g", "-t", "t", "--to", "latest", "-y"], b"");
    assert!(message().contains("group 'g' will consume all existing records of t-0"));
    ok(&from, &["produce", "t"], b"2\n");
    assert!(message().contains("target topics that are not empty"));
}

#[test]
fn shorter_default_retention_in_the_target_is_overridden() {
    let from = Node::start_with(&["--set=log.retention.ms=-1"]);
    let to = Node::start_with(&["--set=log.cleanup.policy=compact,delete"]);
    ok(&from, &["topic", "create", "a", "b"], b"");
    ok(&to, &["topic", "create", "b"], b"");
    ok(&from, &["mirror", from.address(), to.address()], b"");
    for topic in ["a", "b"] {
        assert_eq!(topic_config(&to, topic, "retention.ms"), "-1");
        assert_eq!(topic_config(&to, topic, "cleanup.policy"), "delete");
    }
}
