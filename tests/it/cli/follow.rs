//! Long-running `klog consume`: broker outages, deleted, recreated and expanded topics, and the
//! offsets committed meanwhile.

use std::io::{self, BufRead as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use klog::internal::protocol::api::ApiKey;
use nix::sys::signal::Signal;

use crate::support::cli::{check, klog, lines, ok, recreate_topic};
use crate::support::consume_process::{ConsumeProcess, wait_for_stderr};
use crate::support::proxy::ProxiedNode;
use crate::support::{Node, TEST_TIMEOUT, until};

/// A TCP proxy that can simulate an outage by closing all current and new connections.
struct TcpProxy {
    address: String,
    open: Arc<Mutex<ProxyState>>,
}

#[derive(Default)]
struct ProxyState {
    /// The node's address, or `None` during an outage.
    to: Option<String>,
    streams: Vec<TcpStream>,
}

impl TcpProxy {
    fn new() -> TcpProxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let open = Arc::new(Mutex::new(ProxyState::default()));
        let shared = Arc::clone(&open);
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut open = shared.lock().unwrap();
                let (Ok(near), Some(to)) = (stream, &open.to) else { continue };
                let Ok(far) = TcpStream::connect(to) else { continue };
                for (from, into) in [(&near, &far), (&far, &near)] {
                    let mut from = from.try_clone().unwrap();
                    let mut into = into.try_clone().unwrap();
                    thread::spawn(move || {
                        let _ = io::copy(&mut from, &mut into);
                        let _ = into.shutdown(Shutdown::Both);
                    });
                }
                open.streams.extend([near, far]);
            }
        });
        TcpProxy { address, open }
    }

    fn forward_to(&self, node: &Node) {
        self.open.lock().unwrap().to = Some(node.address().to_owned());
    }

    fn disconnect(&self) {
        let mut open = self.open.lock().unwrap();
        open.to = None;
        open.streams.drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }
}

/// Expects `first`, runs `meanwhile`, then expects `rest`. Records are written one at a time, so
/// all but the first two are delivered, and committed, after `meanwhile`.
#[track_caller]
fn expect_around(consumer: &mut ConsumeProcess, first: &str, meanwhile: impl FnOnce(), rest: &str) {
    consumer.expect(first);
    meanwhile();
    consumer.expect(rest);
}

#[test]
fn group_member_survives_a_broker_outage() {
    for protocol in ["classic", "consumer"] {
        let proxy = TcpProxy::new();
        let node = Node::start_with(&["--advertise", &proxy.address]);
        proxy.forward_to(&node);
        ok(&node, &["produce", "t"], b"1\n2\n3\n");
        // The commit timeout is short, so create `__consumer_offsets` beforehand.
        ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
        let short_timeout = ["-X", "default.api.timeout.ms=3000"];
        let mut member = ConsumeProcess::start(
            &node,
            &[&["t", "-g", "g", "-v", "--protocol", protocol][..], &short_timeout].concat(),
        );
        expect_around(&mut member, "1\n", || proxy.disconnect(), "2\n3\n");
        wait_for_stderr(&mut member, "offset commit failed");
        proxy.forward_to(&node);
        ok(&node, &["produce", "t"], b"4\n");
        member.expect("4\n");
        until("it commits again", TEST_TIMEOUT, || {
            (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,4\n").then_some(())
        });
        member.signal(Signal::SIGINT);
        assert_eq!(
            until("it ended", TEST_TIMEOUT, || member.child.try_wait().unwrap()).code(),
            Some(0)
        );
    }
}

#[test]
fn member_keeps_consuming_other_topics_after_one_is_deleted() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n2\n3\n");
    ok(&node, &["topic", "create", "b"], b"");
    let mut member = ConsumeProcess::start(&node, &["a", "b", "-g", "g", "-v"]);
    expect_around(
        &mut member,
        "1\n",
        || drop(ok(&node, &["topic", "delete", "a", "-y"], b"")),
        "2\n3\n",
    );
    wait_for_stderr(&mut member, "offset commit failed");
    ok(&node, &["produce", "b"], b"4\n");
    member.expect("4\n");
}

#[test]
fn following_member_reports_a_deleted_topic() {
    let node = Node::start_with(&[
        "--set=group.consumer.min.heartbeat.interval.ms=50",
        "--set=group.consumer.heartbeat.interval.ms=50",
    ]);
    for protocol in ["classic", "consumer"] {
        ok(&node, &["produce", "a"], b"1\n");
        let fast_refresh =
            ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "60s"];
        let mut member = ConsumeProcess::start(
            &node,
            &[&["a", "-g", protocol, "--protocol", protocol][..], &fast_refresh].concat(),
        );
        member.expect("1\n");
        ok(&node, &["topic", "delete", "a", "-y"], b"");
        wait_for_stderr(
            &mut member,
            "topic 'a' was deleted; reading will resume if it is recreated",
        );
    }
}

/// The group leader notices both the deletion and the recreation.
#[test]
fn group_consumes_a_recreated_topic() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "create", "b"], b"");
    let fast_refresh =
        ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "60s"];
    let mut member =
        ConsumeProcess::start(&node, &[&["a", "b", "-g", "g", "-v"][..], &fast_refresh].concat());
    member.expect("1\n");
    ok(&node, &["topic", "delete", "a", "-y"], b"");
    wait_for_stderr(&mut member, "assigned b-0");
    ok(&node, &["produce", "a"], b"2\n");
    member.expect("2\n");
}

/// Both start offsets refer to the topic that existed at startup.
#[test]
fn start_offset_does_not_apply_to_a_recreated_topic() {
    for position in ["end", "-1"] {
        let node = Node::start();
        ok(&node, &["produce", "a"], b"1\n2\n");
        ok(&node, &["topic", "create", "b"], b"");
        let fast_refresh =
            ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "20s"];
        let mut member = ConsumeProcess::start(
            &node,
            &[&["a", "b", "-g", "g", "-v", "-o", position, "--grep", "v:[xy]"][..], &fast_refresh]
                .concat(),
        );
        until("the member has committed its start offset", TEST_TIMEOUT, || {
            klog(&node, &["group", "export", "g"], b"").stdout.starts_with(b"a,0,2\n").then_some(())
        });
        ok(&node, &["topic", "delete", "a", "-y"], b"");
        wait_for_stderr(&mut member, "assigned b-0");
        member.signal(Signal::SIGSTOP);
        ok(&node, &["produce", "a"], b"x\ny\n");
        member.signal(Signal::SIGCONT);
        member.expect("x\ny\n");
    }
}

/// The standby member neither consumed nor assigned the topic, so it had no reason to refresh its
/// metadata.
#[test]
fn standby_member_resumes_from_the_committed_offset_of_a_recreated_topic() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let member = |id: &str| {
        let flags = [
            "-X",
            "partition.assignment.strategy=range",
            "-X",
            "heartbeat.interval.ms=50",
            "-X",
            "auto.commit.interval.ms=50",
        ];
        ConsumeProcess::start(
            &node,
            &[&["t", "-g", "g", "-v", "-X", &format!("client.id={id}")][..], &flags].concat(),
        )
    };
    let wait_for_commit = |offset: u32| {
        let expected = format!("t,0,{offset}\n");
        until("it commits", TEST_TIMEOUT, || {
            (klog(&node, &["group", "export", "g"], b"").stdout == expected.as_bytes())
                .then_some(())
        });
    };
    // The first member to join leads the group. The first by client id gets the partition.
    let mut leader = member("z");
    leader.expect("1\n");
    wait_for_commit(1);
    let mut first = member("a");
    let mut second = member("b");
    wait_for_stderr(&mut first, "assigned t-0");
    wait_for_stderr(&mut second, "assigned");
    first.signal(Signal::SIGSTOP);
    recreate_topic(&node, "t", "a\nb\n");
    first.signal(Signal::SIGCONT);
    first.expect("a\nb\n");
    wait_for_commit(2);
    first.signal(Signal::SIGINT);
    until("it has left", TEST_TIMEOUT, || first.child.try_wait().unwrap());
    ok(&node, &["produce", "t"], b"c\n");
    second.expect("c\n");
}

/// The coordinator assigns the new topic's partition to the first member by name. The previous
/// owner learns that with its next heartbeat.
#[test]
fn previous_owner_does_not_consume_a_recreated_partition_without_assignment() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let flags = [
        "-g",
        "g",
        "--protocol",
        "consumer",
        "-X",
        "group.remote.assignor=range",
        "-X",
        "metadata.max.age.ms=50",
    ];
    let member =
        |id| ConsumeProcess::start(&node, &[&["t", "--instance-id", id][..], &flags].concat());
    let mut old = member("z");
    old.expect("1\n");
    old.signal(Signal::SIGSTOP);
    recreate_topic(&node, "t", "a\n");
    let mut new = member("a");
    new.expect("a\n");
    old.signal(Signal::SIGCONT);
    let state = || String::from_utf8(ok(&node, &["group", "list"], b"")).unwrap();
    until("the group is stable", TEST_TIMEOUT, || state().contains("Stable").then_some(()));
    old.signal(Signal::SIGINT);
    assert_eq!(old.wait().1, "");
}

#[test]
fn recreation_of_a_regex_matched_topic_is_reported_once() {
    let node = Node::start();
    ok(&node, &["produce", "t0"], b"0\n");
    let mut member =
        ConsumeProcess::start(&node, &["-r", "t.*", "-g", "g", "--protocol", "consumer"]);
    member.expect("0\n");
    ok(&node, &["produce", "t1"], b"1\n");
    member.expect("1\n");
    member.signal(Signal::SIGSTOP);
    recreate_topic(&node, "t1", "a\n");
    member.signal(Signal::SIGCONT);
    member.expect("a\n");
    member.signal(Signal::SIGINT);
    let message = member.wait().2;
    assert_eq!(message.matches("topic 't1' was deleted and recreated").count(), 1, "{message}");
}

/// Partition 1 needs no second search window, so it is not being fetched when the topic is
/// recreated.
#[test]
fn tail_end_offsets_do_not_apply_to_a_recreated_topic() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    ok(node, &["produce", "t", "-p", "1", "--allow-expired", "--timestamp", "1"], b"old\n");
    ok(node, &["produce", "t", "-p", "0"], lines(1..=30_000).as_bytes());
    let mut consumer = ConsumeProcess::start(
        node,
        &["t", "--tail", "30000", "-X", "metadata.max.age.ms=50", "--timeout", "20s"],
    );
    consumer.expect("1\n");
    ok(node, &["topic", "delete", "t", "-y"], b"");
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    ok(node, &["produce", "t", "-p", "1"], b"a\nb\n");
    // A second Metadata request proves that the consumer has processed the first response.
    for _ in 0..2 {
        proxy.before(ApiKey::Metadata, |_, _| ());
        until("the consumer refreshes its metadata", TEST_TIMEOUT, || {
            proxy.all_hooks_ran().then_some(())
        });
    }
    consumer.expect(&lines(2..=30_000));
    consumer.expect("a\nb\n");
}

#[test]
fn following_consumer_reads_topics_from_their_start_as_they_appear() {
    for flags in ["a b", "a b -g g", "a b -g g --protocol consumer", "-r [ab]"] {
        let node = Node::start();
        let words = format!("{flags} -o end -X metadata.max.age.ms=50");
        let mut consumer = ConsumeProcess::start(&node, &Vec::from_iter(words.split(' ')));
        wait_for_stderr(&mut consumer, "waiting for it");
        for topic in ["b", "a"] {
            ok(&node, &["produce", topic], b"1\n");
            consumer.expect("1\n");
        }
    }
}

/// The topic is missing for long enough that the consumer drops it.
#[test]
fn following_consumer_reads_a_recreated_topic() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "create", "b"], b"");
    let mut consumer = ConsumeProcess::start(
        &node,
        &["a", "b", "-X", "metadata.max.age.ms=50", "--timeout", "30s"],
    );
    consumer.expect("1\n");
    ok(&node, &["topic", "delete", "a", "-y"], b"");
    wait_for_stderr(&mut consumer, "'a' does not exist");
    ok(&node, &["produce", "a"], b"2\n");
    consumer.expect("2\n");
}

#[test]
fn topic_recreated_with_fewer_partitions_reports_only_the_missing_partition() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"1\n");
    let mut consumer =
        ConsumeProcess::start(&node, &["t", "-X", "metadata.max.age.ms=50", "--timeout", "30s"]);
    consumer.expect("1\n");
    // Stop the consumer so that it never sees the topic missing.
    consumer.signal(Signal::SIGSTOP);
    recreate_topic(&node, "t", "2\n");
    consumer.signal(Signal::SIGCONT);
    consumer.expect("2\n");
    wait_for_stderr(&mut consumer, "there is no partition 1");
    ok(&node, &["topic", "grow", "t", "+1"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"3\n");
    consumer.expect("3\n");
}

/// As when the output goes to a pager.
#[test]
fn member_with_blocked_stdout_warns_about_redelivery() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n");
    let mut member = ConsumeProcess::start(
        &node,
        &["t", "-g", "g", "-X", "max.poll.interval.ms=2000", "-X", "heartbeat.interval.ms=50"],
    );
    member.expect("1\n");
    let state = || String::from_utf8(ok(&node, &["group", "list"], b"")).unwrap();
    until("it has left", TEST_TIMEOUT, || state().contains("Empty").then_some(()));
    member.expect("2\n");
    wait_for_stderr(&mut member, "may be redelivered");
}

#[test]
fn member_removed_before_its_final_commit_warns_about_redelivery() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    let mut member = ConsumeProcess::start(&node, &["t", "-g", "g", "-c", "3"]);
    expect_around(
        &mut member,
        "1\n",
        || drop(ok(&node, &["group", "kick", "g", "--all", "-y"], b"")),
        "2\n3\n",
    );
    let (_, _, stderr) = member.wait();
    assert!(stderr.contains("may be redelivered"), "{stderr}");
}

/// The second member exits before it gets an assignment. The first must not exit too just because
/// its partitions were revoked.
#[test]
fn partition_revoked_for_a_departed_cooperative_member_is_read_to_its_end() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    // The consumer handles rebalances only between batches.
    for batch in [lines(1..=3), lines(4..=5)] {
        ok(&node, &["produce", "t", "-p", "1"], batch.as_bytes());
    }
    let cooperative = [
        "-X",
        "partition.assignment.strategy=cooperative-sticky",
        "-X",
        "heartbeat.interval.ms=50",
    ];
    let arguments =
        [&["t", "-g", "g", "-e", "-X", "max.partition.fetch.bytes=1"][..], &cooperative].concat();
    let mut first = ConsumeProcess::start(&node, &arguments);
    expect_around(
        &mut first,
        "1\n",
        || check(&node, &[&["consume"][..], &arguments].concat(), ""),
        &lines(2..=5),
    );
    assert_eq!(first.wait().0, Some(0));
}

/// The group would skip the first records of the new topic.
#[test]
fn offset_in_a_deleted_topic_is_not_committed_to_the_recreated_one() {
    for protocol in ["classic", "consumer"] {
        let node = Node::start();
        ok(&node, &["produce", "t"], b"1\n2\n3\n");
        let mut member =
            ConsumeProcess::start(&node, &["t", "-g", "g", "-c", "3", "--protocol", protocol]);
        expect_around(&mut member, "1\n", || recreate_topic(&node, "t", "a\nb\nc\nd\n"), "2\n3\n");
        assert_eq!(member.wait().0, Some(0));
        check(&node, &["consume", "t", "-g", "g", "-e"], "a\nb\nc\nd\n");
    }
}

/// The consumer would wait for an offset that the new topic may never reach, or mix records of both
/// topics.
#[test]
fn bounded_read_fails_when_the_topic_is_recreated() {
    for group in [&[][..], &["-g", "g"]] {
        let node = Node::start();
        ok(&node, &["produce", "t"], b"1\n");
        let mut reading = ConsumeProcess::start(
            &node,
            &[&["t", "-o", "0:3", "--timeout", "30s"], group].concat(),
        );
        reading.expect("1\n");
        // Stop the consumer so that it never sees the topic missing.
        reading.signal(Signal::SIGSTOP);
        recreate_topic(&node, "t", "a\nb\nc\n");
        reading.signal(Signal::SIGCONT);
        let (code, rest, stderr) = reading.wait();
        assert_eq!((code, rest.as_str()), (Some(1), ""), "{stderr}");
        assert!(
            stderr.contains("t-0 was not read to its end: the topic was deleted and recreated"),
            "{stderr}"
        );
        check(&node, &["consume", "t", "-g", "g", "-e"], "a\nb\nc\n");
    }
}

#[test]
fn following_member_commits_to_a_recreated_topic() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let mut member = ConsumeProcess::start(&node, &["t", "-g", "g"]);
    member.expect("1\n");
    let is_committed =
        || (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,1\n").then_some(());
    until("it commits", TEST_TIMEOUT, is_committed);
    member.signal(Signal::SIGSTOP);
    recreate_topic(&node, "t", "a\n");
    until("the group has forgotten the old one", TEST_TIMEOUT, || is_committed().xor(Some(())));
    member.signal(Signal::SIGCONT);
    member.expect("a\n");
    until("it commits the same number again", TEST_TIMEOUT, is_committed);
}

/// End offsets were captured at startup, so the new partition has none.
#[test]
fn bounded_member_ignores_added_partitions() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n");
    let fast_refresh =
        ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "30s"];
    let mut member = ConsumeProcess::start(
        &node,
        &[&["t", "-g", "g", "-o", "0:3", "-v"][..], &fast_refresh].concat(),
    );
    member.expect("1\n2\n");
    ok(&node, &["topic", "grow", "t", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"later\n");
    wait_for_stderr(&mut member, "t-1");
    ok(&node, &["produce", "t", "-p", "0"], b"3\n");
    member.expect("3\n");
    assert_eq!(
        until("it ended", TEST_TIMEOUT, || member.child.try_wait().unwrap()).code(),
        Some(0)
    );
    // The next member still gets the new partition's records.
    check(&node, &["consume", "t", "-g", "g", "-e"], "later\n");
}

/// One partition finishes while the other is still being read, with records past its end already
/// prefetched.
#[test]
fn bounded_member_does_not_commit_past_its_end_offset() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "0", "-X", "batch.size=1"], lines(1..=200).as_bytes());
    ok(
        &node,
        &["produce", "t", "-p", "1", "-X", "batch.size=1"],
        format!("{:0500}\n", 0).repeat(20).as_bytes(),
    );
    for order in [&[][..], &["--order", "time"]] {
        let group = order.len().to_string();
        let arguments =
            ["consume", "t", "-g", &group, "-o", "0:20", "-X", "max.partition.fetch.bytes=1000"];
        ok(&node, &[&arguments, order].concat(), b"");
        check(&node, &["group", "export", &group], "t,0,20\nt,1,20\n");
    }
}

#[test]
fn member_commits_its_start_offsets_and_each_offset_once() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    let committed = |expected: &str| {
        until("it is committed", TEST_TIMEOUT, || {
            let output = klog(&node, &["group", "export", "g"], b"");
            (String::from_utf8(output.stdout).unwrap() == expected).then_some(())
        });
    };
    let end = ["t", "-g", "g", "-o", "end", "-X", "auto.commit.interval.ms=1"];
    let mut member = ConsumeProcess::start(&node, &end);
    committed("t,0,0\nt,1,0\n");
    for number in 1..=5 {
        let line = format!("{number}\n");
        ok(&node, &["produce", "t", "-p", "0"], line.as_bytes());
        member.expect(&line);
        committed(&format!("t,0,{number}\nt,1,0\n"));
    }
    let commits = ok(
        &node,
        &["consume", "__consumer_offsets", "-e", "--grep", "k:\"offset\"", "-f", "%k\\n"],
        b"",
    );
    let commits = String::from_utf8(commits).unwrap();
    assert_eq!(
        commits.lines().filter(|key| key.contains("\"partition\":1")).count(),
        1,
        "{commits}"
    );
    member.signal(Signal::SIGINT);
    assert_eq!(member.wait(), (Some(0), String::new(), String::new()));
    // Records produced to the idle partition while no member ran are not skipped.
    ok(&node, &["produce", "t", "-p", "1"], b"6\n");
    check(&node, &["consume", "t", "-g", "g", "-o", "end", "-e"], "6\n");
}

#[test]
fn following_consumer_discovers_new_partitions_and_topics() {
    let node = Node::start();
    ok(&node, &["produce", "t-1"], b"1\n");
    let fast_refresh = ["-X", "metadata.max.age.ms=50", "--timeout", "60s"];
    let mut named = ConsumeProcess::start(&node, &[&["t-1"][..], &fast_refresh].concat());
    let mut by_regex =
        ConsumeProcess::start(&node, &[&["-r", "t-.*", "-o", "end"][..], &fast_refresh].concat());
    named.expect("1\n");
    // A partition that exists before the consumer has started would be read from its end.
    let mut probes_count = 0;
    until("the consumer has started", TEST_TIMEOUT, || {
        probes_count += 1;
        ok(&node, &["produce", "t-0"], format!("probe {probes_count}\n").as_bytes());
        (rustix::io::ioctl_fionread(by_regex.stdout.get_ref()).unwrap() > 0).then_some(())
    });
    let last_probe = format!("probe {probes_count}");
    assert!((&mut by_regex.stdout).lines().any(|line| line.unwrap() == last_probe));

    ok(&node, &["topic", "grow", "t-1", "2"], b"");
    ok(&node, &["produce", "t-1", "-p", "1"], b"2\n");
    named.expect("2\n");
    by_regex.expect("2\n");
    ok(&node, &["produce", "t-2"], b"3\n");
    by_regex.expect("3\n");
}

/// The committed offset is out of range, so the member resets to the end. The next member must
/// resume there too.
#[test]
fn member_commits_after_an_offset_reset() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    ok(&node, &["group", "reset", "g", "--to", "1", "-t", "t", "-y"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    let _member = ConsumeProcess::start(&node, &["t", "-g", "g", "-X", "auto.offset.reset=latest"]);
    until("it is committed", TEST_TIMEOUT, || {
        (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,3\n").then_some(())
    });
}

/// With cooperative rebalancing (KIP-429), a new member's first assignment is empty.
#[test]
fn new_cooperative_member_reads_its_assignment_to_the_end() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    for partition in ["0", "1"] {
        ok(&node, &["produce", "t", "-p", partition], b"a\n");
    }
    let strategy = "partition.assignment.strategy=cooperative-sticky";
    let mut member = ConsumeProcess::start(
        &node,
        &[
            "t",
            "-g",
            "g",
            "-X",
            strategy,
            "-X",
            "heartbeat.interval.ms=50",
            "-X",
            "enable.auto.commit=false",
        ],
    );
    member.expect("a\na\n");
    check(&node, &["consume", "t", "-g", "g", "-e", "-X", "heartbeat.interval.ms=1000"], "a\n");
}

#[test]
fn partition_filter_applies_to_topics_created_later() {
    let node = Node::start();
    ok(&node, &["produce", "t-1"], b"1\n");
    let mut consumer = ConsumeProcess::start(
        &node,
        &["-r", "t-.*", "-p", "0", "-X", "metadata.max.age.ms=50", "--timeout", "20s"],
    );
    consumer.expect("1\n");
    ok(&node, &["topic", "create", "t-2", "-p", "2"], b"");
    ok(&node, &["produce", "t-2", "-p", "1"], b"other\n");
    for line in ["2\n", "3\n"] {
        ok(&node, &["produce", "t-2", "-p", "0"], line.as_bytes());
        consumer.expect(line);
    }
}
