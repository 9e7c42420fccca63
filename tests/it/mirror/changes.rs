//! `klog mirror` while topics and configs change in the source or the target.

use std::process::Command;
use std::sync::mpsc;
use std::time::Instant;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k00_produce::{
    ProduceRequest, ProduceResponse, ResponsePartitionResponse, ResponseTopic,
};
use klog::internal::protocol::api::k03_metadata::{MetadataRequest, MetadataResponse};
use nix::sys::signal::Signal;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::mirror_process::MirrorProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Waits until a topic contains exactly the expected records.
#[track_caller]
fn wait_for_records(node: &Node, topic: &str, expected: &str) {
    until("it is mirrored", TEST_TIMEOUT, || {
        (klog(node, &["consume", topic, "-e"], b"").stdout == expected.as_bytes()).then_some(())
    });
}

#[test]
fn topic_deleted_during_setup_does_not_block_other_topics() {
    // Delete it before the mirror reads its configs, its partitions or its end offsets.
    for api in [ApiKey::DescribeConfigs, ApiKey::OffsetCommit, ApiKey::ListOffsets] {
        let from = ProxiedNode::start();
        let to = Node::start();
        for topic in ["a", "b"] {
            ok(&from.node, &["produce", topic], b"x\n");
        }
        from.before(api, |_, node| node(&["topic", "delete", "a", "-y"]));
        let output = klog(&to, &["mirror", &from.address, to.address()], b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(1)
                && stderr.contains("topic 'a' was deleted in the source"),
            "{api:?}: {stderr}"
        );
        check(&to, &["consume", "b", "-e"], "x\n");
    }
}

#[test]
fn following_mirror_survives_deletion_of_a_topic_being_added() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "b"], b"1\n");
    let mut mirror = MirrorProcess::start(&from.address, &to);
    let mirrored = |expected: &str| wait_for_records(&to, "b", expected);
    mirrored("1\n");
    from.before(ApiKey::ListOffsets, |_, node| node(&["topic", "delete", "a", "-y"]));
    ok(&from.node, &["topic", "create", "a"], b"");
    mirror.expect_stderr("deleted in the source: a");
    ok(&from.node, &["produce", "b"], b"2\n");
    mirrored("1\n2\n");
}

/// A producer may use a raised limit before the mirror has copied the config.
#[test]
fn following_mirror_survives_records_that_precede_their_config_change() {
    let from = Node::start();
    let to = Node::start();
    ok(
        &from,
        &["topic", "create", "t", "-c", "max.message.bytes=2000", "-c", "cleanup.policy=compact"],
        b"",
    );
    ok(&from, &["produce", "t", "-k", "key"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    let mut all = "1\n".to_owned();
    wait_for_records(&to, "t", &all);
    let large = "x".repeat(3000) + "\n";
    for (change, key, line) in [
        ("set t max.message.bytes=9000", &["-k", "other"][..], &large[..]),
        ("unset t cleanup.policy -y", &[], "2\n"),
    ] {
        mirror.while_stopped(|| {
            ok(
                &from,
                &["topic", "config"].into_iter().chain(change.split(' ')).collect::<Vec<_>>(),
                b"",
            );
            ok(&from, &[&["produce", "t"], key].concat(), line.as_bytes());
        });
        all += line;
        wait_for_records(&to, "t", &all);
    }
    // A rejection caused by the target's own config is fatal.
    ok(&to, &["topic", "config", "set", "t", "message.timestamp.before.max.ms=1000"], b"");
    ok(&from, &["produce", "t", "--timestamp", "-1h"], b"3\n");
    mirror.expect_stderr("offset 3 was not written");
    assert_eq!(until("it ends", TEST_TIMEOUT, || mirror.child.try_wait().unwrap()).code(), Some(1));
    check(&to, &["consume", "t", "-e"], &all);
}

/// Simulates a script that raises the limits of several topics in turn.
#[test]
fn repeated_rejections_keep_the_mirror_and_its_offset_map_alive() {
    let from = Node::start();
    let to = Node::start();
    let topics = ["a", "b", "c", "d"];
    ok(&from, &[&["topic", "create", "-c", "max.message.bytes=2000"][..], &topics].concat(), b"");
    // Each transaction marker shifts the offset mapping, giving more entries than a commit can
    // store.
    ok(&from, &["produce", "t", "--txn", "p", "--txn-every", "1"], lines(1..=600).as_bytes());
    let _mirror = MirrorProcess::start(from.address(), &to);
    wait_for_records(&to, "t", &lines(1..=600));
    let large = "x".repeat(3000) + "\n";
    for topic in topics {
        ok(&from, &["topic", "config", "set", topic, "max.message.bytes=9000"], b"");
        ok(&from, &["produce", topic], large.as_bytes());
        wait_for_records(&to, topic, &large);
    }
    check(&from, &["consume", "t", "-g", "g", "-c", "2"], "1\n2\n");
    until("the group's offset is translated", TEST_TIMEOUT, || {
        (klog(&to, &["group", "export", "g"], b"").stdout == b"t,0,2\n").then_some(())
    });
}

#[test]
fn rejected_record_causes_no_gap_or_duplicates() {
    let large = format!("k:{}\n", "x".repeat(3000));
    for (setting, rejected) in
        [("max.message.bytes=2000", large.as_str()), ("cleanup.policy=compact", "keyless\n")]
    {
        let from = Node::start();
        let to = Node::start();
        ok(&to, &["topic", "create", "t", "-c", setting], b"");
        let keyed = |numbers| lines(numbers).replace('\n', ":v\n");
        for input in [&keyed(1..=300), rejected, &keyed(301..=600)] {
            ok(
                &from,
                &[&["produce", "t"][..], if input.contains(':') { &["-K:"] } else { &[] }].concat(),
                input.as_bytes(),
            );
        }
        let mirror = ["mirror", from.address(), to.address(), "--allow-loss"];
        for _ in 0..2 {
            let output = klog(&to, &mirror, b"");
            assert!(
                String::from_utf8_lossy(&output.stderr).contains("offset 300 was not written"),
                "{output:?}"
            );
            check(&to, &["consume", "t", "-e", "-f", "%k\\n"], &lines(1..=300));
        }
        ok(
            &to,
            &[
                "topic",
                "config",
                "set",
                "t",
                "max.message.bytes=9000",
                "cleanup.policy=delete",
                "-y",
            ],
            b"",
        );
        ok(&to, &mirror, b"");
        assert_eq!(ok(&to, &["consume", "t", "-e"], b""), ok(&from, &["consume", "t", "-e"], b""));
    }
}

/// The group's members would start at an arbitrary offset in the target.
#[test]
fn untranslatable_group_offset_is_a_failure() {
    let from = Node::start();
    let to = Node::start();
    // Each transaction marker shifts the offset mapping, giving more entries than the mirror can
    // store.
    ok(&from, &["produce", "t", "--txn", "p", "--txn-every", "1"], lines(1..=600).as_bytes());
    check(&from, &["consume", "t", "-g", "g", "-c", "1"], "1\n");
    ok(&to, &["mirror", from.address(), to.address()], b"");
    let output = klog(&to, &["mirror", from.address(), to.address(), "--groups", "g"], b"");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("cannot sync group 'g' in t-0"),
        "{output:?}"
    );
}

#[test]
fn unknown_group_name_is_reported() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"1\n");
    check(&from, &["consume", "t", "-g", "billing", "-c", "1"], "1\n");
    let output = klog(
        &to,
        &["mirror", from.address(), to.address(), "--groups", "billing", "--groups", "biling"],
        b"",
    );
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1)
            && message.matches("no group").count() == 1
            && message.contains("matches 'biling'"),
        "{message}"
    );
}

#[test]
fn saved_progress_does_not_apply_to_a_recreated_source() {
    // In the first case the run fails. In the second it has read all of the old topic.
    for api in [ApiKey::Fetch, ApiKey::OffsetCommit] {
        let from = ProxiedNode::start();
        let to = Node::start();
        let mirror = ["mirror", &from.address, to.address()];
        ok(&from.node, &["produce", "t"], b"1\n2\n");
        ok(&to, &mirror, b"");
        ok(&from.node, &["produce", "t"], b"3\n");
        from.before(api, |_, node| {
            node(&["topic", "delete", "t", "-y"]);
            node(&["topic", "create", "t"]);
        });
        klog(&to, &mirror, b"");
        ok(&from.node, &["produce", "t"], lines(11..=15).as_bytes());
        ok(&to, &mirror, b"");
        let mirrored = String::from_utf8(ok(&to, &["consume", "t", "-e"], b"")).unwrap();
        assert!(from.all_hooks_ran() && mirrored.ends_with(&lines(11..=15)), "{api:?}: {mirrored}");
    }
}

/// Otherwise the target would compact a topic that the source does not.
#[test]
fn configs_of_a_deleted_topic_do_not_carry_over_to_the_recreated_one() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "t", "-c", "cleanup.policy=compact"], b"");
    ok(&from, &["produce", "t", "-k", "key"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    wait_for_records(&to, "t", "1\n");
    ok(&to, &["topic", "config", "set", "t", "max.message.bytes=5000"], b"");
    ok(&from, &["topic", "delete", "t", "-y"], b"");
    mirror.expect_stderr("deleted in the source: t");
    ok(&from, &["produce", "t", "-k", "key"], b"2\n");
    wait_for_records(&to, "t", "1\n2\n");
    let get =
        ["topic", "config", "get", "t", "cleanup.policy", "max.message.bytes", "--no-headers"];
    check(&to, &get, "cleanup.policy\tdelete\tdefault\nmax.message.bytes\t5000\ttopic\n");
    drop(mirror);
    // A new run cannot know who set the config.
    ok(&to, &["topic", "config", "set", "t", "cleanup.policy=compact", "-y"], b"");
    MirrorProcess::start(from.address(), &to)
        .expect_stderr("the target has cleanup.policy=compact and would delete records");
}

#[test]
fn source_recreated_between_polls_is_reported_and_its_configs_are_copied() {
    let from = Node::start();
    let to = Node::start();
    // The old configs would reject the next record, which has no key.
    ok(&from, &["topic", "create", "t", "-c", "cleanup.policy=compact"], b"");
    ok(&from, &["produce", "t", "-k", "key"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    wait_for_records(&to, "t", "1\n");
    mirror.while_stopped(|| {
        ok(&from, &["topic", "delete", "t", "-y"], b"");
        ok(&from, &["produce", "t"], b"2\n");
    });
    // A failed commit may be what detects the recreation.
    assert!(
        mirror
            .stderr_lines
            .any(|line| line.contains("'t' was deleted and recreated in the source")
                || line.contains("deleted in the source: t"))
    );
    wait_for_records(&to, "t", "1\n2\n");
}

/// The mirror drops the topic because of the missing partition, then adds it again from the start.
#[test]
fn source_recreated_with_fewer_partitions_is_mirrored_once() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "t", "-p", "2"], b"");
    ok(&from, &["produce", "t", "-p", "0"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    wait_for_records(&to, "t", "1\n");
    mirror.while_stopped(|| {
        ok(&from, &["topic", "delete", "t", "-y"], b"");
        ok(&from, &["produce", "t"], b"2\n");
    });
    mirror.expect_stderr("new in the source: t");
    ok(&from, &["produce", "t"], b"3\n");
    wait_for_records(&to, "t", "1\n2\n3\n");
}

/// The consumer drops the missing partition while the mirror is blocked on the target.
#[test]
fn mirror_survives_a_shrunken_source_while_the_target_is_stalled() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&from.node, &["produce", "t", "-p", "0"], b"1\n");
    let arguments =
        ["mirror", &from.address, to.address(), "--follow", "-X", "metadata.max.age.ms=100"];
    let mut mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args(arguments));
    wait_for_records(&to, "t", "1\n");
    to.signal(Signal::SIGSTOP);
    // The mirror blocks until the target acknowledges this record.
    ok(&from.node, &["produce", "t", "-p", "0"], b"2\n");
    let asks = |api| {
        from.before(api, |_, _| ());
        until("the mirror sends the request to the source", TEST_TIMEOUT, || {
            from.all_hooks_ran().then_some(())
        });
    };
    [ApiKey::Fetch; 2].into_iter().for_each(asks);
    ok(&from.node, &["topic", "delete", "t", "-y"], b"");
    ok(&from.node, &["produce", "t"], b"3\n");
    // A partition is dropped after it has been missing for five seconds.
    let started = Instant::now();
    while started.elapsed().as_secs() < 7 {
        asks(ApiKey::Metadata);
    }
    to.signal(Signal::SIGCONT);
    mirror.expect_stderr("new in the source: t");
    let mirrored = until("it is mirrored", TEST_TIMEOUT, || {
        Some(klog(&to, &["consume", "t", "-e"], b"").stdout).filter(|all| all.contains(&b'3'))
    });
    // Record 2 may have been deleted with its topic before it was fetched.
    assert!(matches!(&mirrored[..], b"1\n2\n3\n" | b"1\n3\n"), "{mirrored:?}");
}

#[test]
fn recreated_target_is_mirrored_from_the_beginning() {
    let from = Node::start();
    let to = Node::start();
    let recreate = || {
        ok(&to, &["topic", "delete", "t", "-y"], b"");
        ok(&to, &["topic", "create", "t"], b"");
    };
    let ends_with = |expected: &str| {
        until(expected, TEST_TIMEOUT, || {
            klog(&to, &["consume", "t", "-e"], b"")
                .stdout
                .ends_with(expected.as_bytes())
                .then_some(())
        });
    };
    ok(&from, &["produce", "t"], b"1\n2\n");
    ok(&to, &["mirror", from.address(), to.address()], b"");
    // The new topic has the same end offset as the old one.
    recreate();
    ok(&to, &["produce", "t"], b"a\nb\n");
    let _mirror = MirrorProcess::start(from.address(), &to);
    ends_with("a\nb\n1\n2\n");
    // The new record must not arrive before the older ones.
    recreate();
    ok(&from, &["produce", "t"], b"3\n");
    ends_with("1\n2\n3\n");
    check(&to, &["consume", "t", "-e"], "1\n2\n3\n");
}

#[test]
fn deleted_target_is_mirrored_again_whether_busy_or_idle() {
    let from = Node::start();
    let to = ProxiedNode::start();
    for topic in ["busy", "idle"] {
        ok(&from, &["produce", topic], b"1\n");
    }
    let mut mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
        "mirror",
        from.address(),
        &to.address,
        "--follow",
    ]));
    ["busy", "idle"].into_iter().for_each(|topic| wait_for_records(&to.node, topic, "1\n"));
    to.before(ApiKey::Produce, |_, node| node(&["topic", "delete", "busy", "idle", "-y"]));
    ok(&from, &["produce", "busy"], b"2\n");
    mirror.expect_stderr("in the target, mirroring again from the beginning");
    wait_for_records(&to.node, "busy", "1\n2\n");
    wait_for_records(&to.node, "idle", "1\n");
}

#[test]
fn target_that_lost_records_is_mirrored_again() {
    let from = Node::start();
    let to = Sandbox::new();
    to.cluster("up -d -n 3 --port auto").assert_success();
    to.run("topic create t --assign 2:3 -c unclean.leader.election.enable=true").assert_success();
    ok(&from, &["produce", "t"], b"1\n");
    let brokers = to.status()["brokers"].as_str().unwrap().to_owned();
    let mut mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
        "mirror",
        from.address(),
        &brokers,
        "--follow",
        "--name",
        "m",
    ]));
    let has = |expected: &str| {
        until(expected, TEST_TIMEOUT, || (to.run("consume t -e").stdout == expected).then_some(()))
    };
    has("1\n");
    to.cluster("stop 3").assert_success();
    ok(&from, &["produce", "t"], b"2\n");
    has("1\n2\n");
    // A committed offset proves that the mirror has seen the acknowledgement.
    until("the offset is committed", TEST_TIMEOUT, || {
        (klog(&from, &["group", "export", "m"], b"").stdout == b"t,0,2\n").then_some(())
    });
    to.cluster("kill 2").assert_success();
    to.cluster("start 3").assert_success();
    ok(&from, &["produce", "t"], b"3\n");
    mirror.expect_stderr("t-0 has lost records in the target: its end offset was 2");
    assert_eq!(mirror.child.wait().unwrap().code(), Some(1));
    to.klog(&["mirror", from.address(), &brokers, "--name", "m"]).assert_success();
    has("1\n3\n1\n2\n3\n");
}

#[test]
fn authorization_failure_in_the_target_does_not_block_the_rest() {
    let settings = [
        "--set",
        "authorizer.class.name=StandardAuthorizer",
        "--set",
        "allow.everyone.if.no.acl.found=true",
    ];
    let from = Node::start();
    let to = Node::start_with(&settings);
    let fails = |words: &[&str], code, message: &str| {
        let output = klog(&to, words, b"");
        assert!(
            output.status.code() == Some(code)
                && String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
    };
    ok(&from, &["produce", "t"], b"1\n2\n");
    for group in ["a", "b"] {
        check(&from, &["consume", "t", "-g", group, "-c", "1"], "1\n");
    }
    let mirror = ["mirror", from.address(), to.address(), "--groups", "a|b"];
    // Without acknowledged offsets, groups would be translated to the end.
    fails(&[&mirror[..], &["-X", "acks=0"]].concat(), 2, "cannot copy with acks=0");
    ok(&to, &["acl", "add", "all", "--user", "*", "--group", "a", "--deny"], b"");
    fails(&mirror, 1, "1 group in");
    check(&to, &["group", "export", "b"], "t,0,1\n");
    // A leftover target topic would make the same command fail later.
    ok(&to, &["acl", "add", "all", "--user", "*", "--txn-id", "x", "--deny"], b"");
    fails(&["topic", "copy", "t", "c", "--txn", "x"], 1, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED");
    check(&to, &["topic", "list", "--names", "--no-headers"], "t\n");
}

#[test]
fn group_sync_fails_if_the_target_end_offset_is_unavailable() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["produce", "t"], b"1\n2\n");
    check(&from, &["consume", "t", "-g", "g", "-c", "1"], "1\n");
    to.before(ApiKey::Produce, |_, _| ());
    (0..1000).for_each(|_| to.before(ApiKey::ListOffsets, |request, _| request.clear()));
    let output = klog(&from, &["mirror", from.address(), &to.address, "--groups", "g"], b"");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr)
                .contains("cannot sync offsets in t-0 for group 'g'"),
        "{output:?}"
    );
}

#[test]
fn following_mirror_survives_a_source_outage() {
    let from = ProxiedNode::start();
    let to = Node::start();
    let mirrored = |expected: &str| wait_for_records(&to, "t", expected);
    ok(&from.node, &["produce", "t"], b"1\n");
    let words = ["mirror", &from.address, to.address(), "--follow", "-v"];
    let mut mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args(words));
    mirrored("1\n");
    from.set_disconnected(true);
    mirror.expect_stderr("; retrying the checkpoint");
    from.set_disconnected(false);
    ok(&from.node, &["produce", "t"], b"2\n");
    mirrored("1\n2\n");
}

#[test]
fn source_expansion_does_not_hide_a_deleted_target() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    let mirrored = |expected: &str| {
        until(expected, TEST_TIMEOUT / 2, || {
            (klog(&to, &["consume", "t", "-e"], b"").stdout == expected.as_bytes()).then_some(())
        });
    };
    mirrored("1\n");
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    ok(&from, &["topic", "grow", "t", "+1"], b"");
    mirror.expect_stderr("new in the source: t");
    ok(&from, &["produce", "t", "-p", "0"], b"2\n");
    mirrored("1\n2\n");
}

/// The mirror continues with partition 0 at once. When it misses partition 1, it drops the topic
/// and adds it again.
#[test]
fn readded_topic_keeps_its_progress_and_offset_map() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t", "--create=2", "-p", "0"], lines(1..=2).as_bytes());
    let mut mirror = MirrorProcess::start(from.address(), &to);
    let mirrored = |expected: String| {
        until("it is mirrored", TEST_TIMEOUT, || {
            klog(&to, &["consume", "t", "-e"], b"")
                .stdout
                .ends_with(expected.as_bytes())
                .then_some(())
        });
    };
    mirrored(lines(1..=2));
    ok(&from, &["topic", "delete", "t", "-y"], b"");
    ok(&from, &["produce", "t", "--create=1"], lines(3..=6).as_bytes());
    mirror.expect_stderr("deleted in the source: t");
    // A fetch is still in flight.
    ok(&from, &["produce", "t"], b"7\n");
    mirror.expect_stderr("new in the source: t");
    ok(&from, &["produce", "t"], b"8\n");
    mirrored(lines(8..=8));
    check(&to, &["consume", "t", "-e"], &lines(1..=8));
    check(&from, &["consume", "t", "-g", "g", "-c", "1"], "3\n");
    let moved = until("the group's offset is translated", TEST_TIMEOUT, || {
        Some(klog(&to, &["group", "export", "g"], b"").stdout).filter(|out| !out.is_empty())
    });
    assert_eq!(String::from_utf8_lossy(&moved), "t,0,3\n");
}

#[test]
fn topic_deletions_do_not_delay_adding_new_topics() {
    let from = ProxiedNode::start();
    let to = Node::start();
    for topic in ["a", "b"] {
        ok(&from.node, &["produce", topic], b"1\n");
    }
    let mut mirror = MirrorProcess::start(&from.address, &to);
    wait_for_records(&to, "b", "1\n");
    from.before(ApiKey::OffsetCommit, |_, node| {
        node(&["topic", "create", "new"]);
        node(&["topic", "delete", "a", "-y"]);
    });
    mirror.expect_stderr("deleted in the source: a");
    ok(&from.node, &["topic", "delete", "b", "-y"], b"");
    assert_eq!(mirror.stderr_lines.next().unwrap(), "klog: new in the source: new");
}

/// Each remembered topic would cost memory, and time on every fetch.
#[test]
fn regex_followers_forget_deleted_topics() {
    let to = Node::start();
    for words in [
        &["mirror", "FROM", to.address(), "--follow"][..],
        &["consume", "-b", "FROM", "-r", "gone|stays|more"],
    ] {
        let from = ProxiedNode::start();
        for topic in ["gone", "stays", "more"] {
            ok(&from.node, &["topic", "create", topic], b"");
        }
        let (tell, requested) = mpsc::channel();
        from.mock_with(move |request: MetadataRequest| {
            drop(
                tell.send(
                    request
                        .topics
                        .into_iter()
                        .flatten()
                        .filter_map(|topic| topic.name)
                        .collect::<Vec<_>>()
                        .join(" "),
                ),
            );
            None
        });
        let wait_for_metadata_request = |names: &str| {
            let started = Instant::now();
            while requested.recv_timeout(TEST_TIMEOUT).unwrap() != names {
                assert!(started.elapsed() < TEST_TIMEOUT / 2, "{words:?} never asks for {names}");
            }
        };
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(words.iter().map(|word| word.replace("FROM", &from.address)))
            .args(["-X", "metadata.max.age.ms=50"]);
        let _running = MirrorProcess::spawn(&mut command);
        wait_for_metadata_request("gone more stays");
        ok(&from.node, &["topic", "delete", "gone", "-y"], b"");
        wait_for_metadata_request("more stays");
    }
}

/// The old topic's saved progress would skip the first records.
#[test]
fn topic_recreated_during_list_offsets_is_read_from_the_start() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "t"], b"a\nb\n");
    ok(&to, &["mirror", &from.address, to.address()], b"");
    let address = from.node.address().to_owned();
    from.before(ApiKey::ListOffsets, move |request, node| {
        // Close the connection, so that the mirror refreshes its metadata before it retries.
        request.clear();
        node(&["topic", "delete", "t", "-y"]);
        let script = r#"seq 1 5 | "$0" -b "$1" produce -q t"#;
        assert!(
            Command::new("sh")
                .args(["-c", script, env!("CARGO_BIN_EXE_klog"), &address])
                .status()
                .unwrap()
                .success()
        );
    });
    let _mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
        "mirror",
        &from.address,
        to.address(),
        "--follow",
    ]));
    until("it is mirrored", TEST_TIMEOUT, || {
        klog(&to, &["consume", "t", "-e"], b"").stdout.ends_with(b"5\n").then_some(())
    });
    check(&to, &["consume", "t", "-e"], "a\nb\n1\n2\n3\n4\n5\n");
}

#[test]
fn following_mirror_survives_a_topic_that_shrinks_while_being_added() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "b"], b"1\n");
    let mut mirror = MirrorProcess::start(&from.address, &to);
    wait_for_records(&to, "b", "1\n");
    from.before(ApiKey::ListOffsets, |_, node| {
        node(&["topic", "delete", "a", "-y"]);
        node(&["topic", "create", "a", "-p", "1"]);
    });
    ok(&from.node, &["topic", "create", "a", "-p", "2"], b"");
    mirror.expect_stderr("new in the source: a");
    ok(&from.node, &["produce", "a"], b"2\n");
    wait_for_records(&to, "a", "2\n");
}

#[test]
fn copy_and_mirror_ignore_auto_offset_reset_after_a_trim() {
    for subcommand in ["topic copy t c -b FROM", "mirror FROM TO"] {
        let from = ProxiedNode::start();
        let to = Node::start();
        ok(&from.node, &["produce", "t"], b"1\n2\n3\n");
        from.before(ApiKey::Fetch, |_, node| node(&["topic", "trim", "t", "-o", "1", "-y"]));
        let words =
            subcommand.replace("FROM", &from.address).replace("TO", to.address()) + " --profile p";
        let sandbox = Sandbox::new();
        sandbox.run("profile set p -b h:1 -X auto.offset.reset=latest").assert_success();
        sandbox.run(&format!("{words} --allow-loss")).assert_success();
        let (node, topic) =
            if subcommand.starts_with("mirror") { (&to, "t") } else { (&from.node, "c") };
        check(node, &["consume", topic, "-e"], "2\n3\n");
    }
}

#[test]
fn following_mirror_starts_despite_an_offline_partition() {
    let from = Sandbox::with_nodes(3);
    let to = Node::start();
    from.run("topic create t --assign 1,3,3").assert_success();
    let write = |partition: u32, line: &str| {
        std::fs::write(from.path("line"), line).unwrap();
        from.run(&format!("produce t -p {partition} -l {}", from.path("line").display()))
            .assert_success();
    };
    let brokers = from.status()["brokers"].as_str().unwrap().to_owned();
    write(1, "before");
    from.klog(&["mirror", &brokers, to.address()]).assert_success();
    (0..3).for_each(|partition| write(partition, "since"));
    from.cluster("stop 3").assert_success();
    let has = |partition: &str, expected: &[u8]| {
        until("it is mirrored", TEST_TIMEOUT, || {
            (klog(&to, &["consume", "t", "-e", "-p", partition], b"").stdout == expected)
                .then_some(())
        });
    };
    let mut mirror = MirrorProcess::start(&brokers, &to);
    mirror.expect_stderr("starts when its leader is available");
    has("0", b"since\n");
    from.cluster("start 3").assert_success();
    has("1", b"before\nsince\n");
    has("2", b"since\n");
}

#[test]
fn target_data_loss_is_recorded_despite_a_source_outage() {
    let from = ProxiedNode::start();
    let to = ProxiedNode::start();
    ok(&from.node, &["produce", "t"], b"1\n2\n");
    let words = ["mirror", &from.address, &to.address];
    ok(&to.node, &words, b"");
    let mut mirror =
        MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args(words).arg("--follow"));
    let (tell, requested) = mpsc::channel();
    let (go_on, may_go_on) = mpsc::channel::<()>();
    to.mock_with(move |request: ProduceRequest| {
        tell.send(()).ok().and_then(|()| may_go_on.recv().ok())?;
        let partition_responses =
            vec![ResponsePartitionResponse { base_offset: 1, ..Default::default() }];
        let topic = ResponseTopic {
            topic_id: request.topic_data[0].topic_id,
            partition_responses,
            ..Default::default()
        };
        Some(ProduceResponse { responses: vec![topic], ..Default::default() })
    });
    ok(&from.node, &["produce", "t"], b"3\n");
    requested.recv_timeout(TEST_TIMEOUT).unwrap();
    from.set_disconnected(true);
    go_on.send(()).unwrap();
    drop(requested);
    mirror.expect_stderr("waiting for the source cluster");
    from.set_disconnected(false);
    assert_eq!(mirror.child.wait().unwrap().code(), Some(1));
    ok(&to.node, &words, b"");
    check(&to.node, &["consume", "t", "-e"], "1\n2\n1\n2\n3\n");
}

#[test]
fn temporarily_unauthorized_target_is_not_treated_as_deleted() {
    let settings = [
        "--set",
        "authorizer.class.name=StandardAuthorizer",
        "--set",
        "allow.everyone.if.no.acl.found=true",
    ];
    let from = Node::start();
    let to = Node::start_with(&settings);
    ok(&from, &["produce", "t"], b"1\n");
    let mut mirror = MirrorProcess::start(from.address(), &to);
    wait_for_records(&to, "t", "1\n");
    ok(&to, &["acl", "add", "all", "--user", "*", "-t", "t", "--deny"], b"");
    mirror
        .stderr_lines
        .next()
        .filter(|line| line.contains("mirror loops may go undetected"))
        .expect("it cannot commit the lineage");
    // The checkpoint that adds a new topic has already checked the unauthorized one.
    for topic in ["a", "b"] {
        ok(&from, &["topic", "create", topic], b"");
        assert_eq!(
            mirror.stderr_lines.next().unwrap(),
            format!("klog: new in the source: {topic}")
        );
    }
}

#[test]
fn following_mirror_survives_a_topic_that_grows_while_being_added() {
    let from = ProxiedNode::start();
    let to = Node::start();
    ok(&from.node, &["produce", "t"], b"1\n");
    from.before(ApiKey::OffsetCommit, |_, node| node(&["topic", "grow", "t", "+1"]));
    let _mirror = MirrorProcess::start(&from.address, &to);
    wait_for_records(&to, "t", "1\n");
    ok(&from.node, &["produce", "t", "-p", "1"], b"2\n");
    until("it is mirrored", TEST_TIMEOUT, || {
        (klog(&to, &["consume", "t", "-e", "-p", "1"], b"").stdout == b"2\n").then_some(())
    });
}

/// Progress is saved under the old cluster's id, so the next run would copy everything again.
#[test]
fn following_mirror_detects_a_replaced_target_cluster() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["produce", "t"], b"1\n");
    let mut mirror = MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args([
        "mirror",
        from.address(),
        &to.address,
        "--follow",
    ]));
    wait_for_records(&to.node, "t", "1\n");
    to.mock::<MetadataRequest>(MetadataResponse {
        cluster_id: Some("another".to_owned()),
        ..Default::default()
    });
    ok(&from, &["topic", "create", "new"], b"");
    mirror.expect_stderr("was replaced by a different cluster");
}

#[test]
fn stalled_target_is_reported() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["produce", "t"], b"x\n");
    let _held = to.hold_next(ApiKey::Produce);
    MirrorProcess::start(from.address(), &to.node).expect_stderr("records are not acknowledged");
}

#[test]
fn rejecting_target_is_reported_even_with_a_full_buffer() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["produce", "t"], lines(1..=100_000).as_bytes());
    to.reject_produce();
    let words = ["mirror", from.address(), &to.address, "-X", "buffer.memory=100000"];
    MirrorProcess::spawn(Command::new(env!("CARGO_BIN_EXE_klog")).args(words))
        .expect_stderr("cannot write: t-0: ");
}

#[test]
fn dry_run_shows_the_plan() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"a\nb\n");
    ok(&from, &["mirror", from.address(), to.address()], b"");
    ok(&from, &["produce", "t"], b"c\n");
    ok(&from, &["consume", "t", "-e", "-g", "g"], b"");
    ok(&from, &["topic", "grow", "t", "2"], b"");
    ok(&from, &["topic", "config", "set", "t", "segment.ms=7000"], b"");
    ok(&from, &["topic", "create", "new"], b"");
    let dry = ["mirror", from.address(), to.address(), "--dry-run", "--no-headers"];
    for _ in 0..2 {
        let shown = klog(&from, &[&dry[..], &["--groups", ".*"]].concat(), b"");
        assert_eq!(
            String::from_utf8_lossy(&shown.stdout),
            "new\t1\t0\twould be made\t-\nt\t2\t1\twould grow from 1\tsegment.ms=7000\n"
        );
        assert!(
            String::from_utf8_lossy(&shown.stderr).contains("already ahead in the target: g\n"),
            "{shown:?}"
        );
    }
    assert_eq!(klog(&from, &[&dry[..], &["--replicas", "3"]].concat(), b"").status.code(), Some(1));
    for side in [&from, &to] {
        ok(side, &["produce", "new"], b"a\n");
    }
    let message = String::from_utf8(
        klog(&from, &[&dry[..], &["-t", "new", "--groups", ".*"]].concat(), b"").stderr,
    )
    .unwrap();
    assert!(
        message.contains("target topics that are not empty")
            && !message.contains("groups whose offsets"),
        "{message}"
    );
}

#[test]
fn dry_run_reports_authorization_failures_and_shows_the_rest() {
    let open = [
        "--set",
        "authorizer.class.name=StandardAuthorizer",
        "--set",
        "allow.everyone.if.no.acl.found=true",
    ];
    let from = Node::start_with(&open);
    let to = Node::start_with(&open);
    ok(&from, &["topic", "create", "a", "b", "-p", "2"], b"");
    ok(&to, &["topic", "create", "a", "b"], b"");
    ok(&from, &["acl", "add", "read", "--user", "other", "--group", "*"], b"");
    ok(&to, &["acl", "add", "describe", "--user", "ANONYMOUS", "--topic", "a"], b"");
    let shown =
        klog(&from, &["mirror", from.address(), to.address(), "--dry-run", "--no-headers"], b"");
    let message = String::from_utf8_lossy(&shown.stderr);
    assert!(
        message.contains("topic 'a' in the target") && message.contains("progress of earlier runs"),
        "{message}"
    );
    assert_eq!(
        (shown.status.code(), &shown.stdout[..]),
        (Some(1), &b"b\t2\t0\twould grow from 1\t-\n"[..])
    );
}

#[test]
fn only_mirror_groups_are_skipped_and_other_groups_are_not_overwritten() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"a\n");
    ok(&from, &["consume", "t", "-e", "-g", "klog-mirrored"], b"");
    let output =
        klog(&from, &["mirror", from.address(), to.address(), "--name", "klog-mirrored"], b"");
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("would overwrite the committed offsets of the consumer group"),
        "{output:?}"
    );
    ok(&from, &["mirror", from.address(), to.address(), "--groups", ".*"], b"");
    check(&to, &["group", "export", "klog-mirrored"], "t,0,1\n");
}
