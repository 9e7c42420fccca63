//! `klog consume` that goes on for long: brokers go away and come back, topics are deleted, grow and are made, and what a member of a
//! group commits meanwhile. Through the real binary against a real node.

use std::io::{self, BufRead, BufReader};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use klog::wire::api::ApiKey;
use nix::sys::signal::Signal;

use crate::between::Watched;
use crate::cli_consume::Following;
use crate::cli_records::{check, klog, lines, ok};
use crate::support::{LONG, Node, until};

/// The way to a node, which can be cut: connections end, and new ones end at once.
struct Way {
    address: String,
    open: Arc<Mutex<Open>>,
}

#[derive(Default)]
struct Open {
    /// Where it leads, while it is not cut.
    to: Option<String>,
    streams: Vec<TcpStream>,
}

impl Way {
    fn new() -> Way {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let open = Arc::new(Mutex::new(Open::default()));
        let shared = Arc::clone(&open);
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut open = shared.lock().unwrap();
                let (Ok(near), Some(to)) = (stream, &open.to) else { continue };
                let Ok(far) = TcpStream::connect(to) else { continue };
                for (from, into) in [(&near, &far), (&far, &near)] {
                    let (mut from, mut into) = (from.try_clone().unwrap(), into.try_clone().unwrap());
                    thread::spawn(move || {
                        let _ = io::copy(&mut from, &mut into);
                        let _ = into.shutdown(Shutdown::Both);
                    });
                }
                open.streams.extend([near, far]);
            }
        });
        Way { address, open }
    }

    fn lead_to(&self, node: &Node) {
        self.open.lock().unwrap().to = Some(node.address().to_owned());
    }

    fn cut(&self) {
        let mut open = self.open.lock().unwrap();
        open.to = None;
        open.streams.drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }
}

/// Waits until it says this on stderr.
#[track_caller]
pub fn hears(following: &mut Following, words: &str) {
    let mut said = String::new();
    // What else it says must not fill the pipe, so all of it is read on.
    let mut stderr = BufReader::new(following.child.stderr.take().unwrap());
    while !said.contains(words) {
        said.clear();
        assert!(0 < stderr.read_line(&mut said).unwrap(), "it never says {words:?}");
    }
    thread::spawn(move || io::copy(&mut stderr, &mut io::sink()));
}

/// The records come one by one, so all but the first two are handed over when `meanwhile` is done, and cannot be committed before.
#[track_caller]
fn prints(following: &mut Following, first: &str, meanwhile: impl FnOnce(), rest: &str) {
    following.expect(first);
    meanwhile();
    following.expect(rest);
}

#[test]
fn a_member_outlives_brokers_that_are_away() {
    for protocol in ["classic", "consumer"] {
        let way = Way::new();
        let node = Node::start_with(&["--advertise", &way.address]);
        way.lead_to(&node);
        ok(&node, &["produce", "t"], b"1\n2\n3\n");
        // A commit is given up soon, so the topic for it is made before.
        ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
        let impatient = ["-X", "default.api.timeout.ms=3000"];
        let mut member = Following::start(&node, &[&["t", "-g", "g", "-v", "--protocol", protocol][..], &impatient].concat());
        prints(&mut member, "1\n", || way.cut(), "2\n3\n");
        hears(&mut member, "offset commit failed");
        way.lead_to(&node);
        ok(&node, &["produce", "t"], b"4\n");
        member.expect("4\n");
        until("it commits again", LONG, || (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,4\n").then_some(()));
        member.signal(Signal::SIGINT);
        assert_eq!(until("it ended", LONG, || member.child.try_wait().unwrap()).code(), Some(0));
    }
}

#[test]
fn a_deleted_topic_ends_no_member_that_has_others() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n2\n3\n");
    ok(&node, &["topic", "create", "b"], b"");
    let mut member = Following::start(&node, &["a", "b", "-g", "g", "-v"]);
    prints(&mut member, "1\n", || drop(ok(&node, &["topic", "delete", "a", "-y"], b"")), "2\n3\n");
    hears(&mut member, "offset commit failed");
    ok(&node, &["produce", "b"], b"4\n");
    member.expect("4\n");
}

#[test]
fn a_member_that_follows_hears_that_its_topic_was_deleted() {
    let node = Node::start_with(&["--set=group.consumer.min.heartbeat.interval.ms=50", "--set=group.consumer.heartbeat.interval.ms=50"]);
    for protocol in ["classic", "consumer"] {
        ok(&node, &["produce", "a"], b"1\n");
        let soon = ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "60s"];
        let mut member = Following::start(&node, &[&["a", "-g", protocol, "--protocol", protocol][..], &soon].concat());
        member.expect("1\n");
        ok(&node, &["topic", "delete", "a", "-y"], b"");
        hears(&mut member, "topic 'a' was deleted; reading will resume if it is recreated");
    }
}

/// The member that shares partitions out misses a topic that is gone, and sees it come back.
#[test]
fn a_topic_that_is_made_again_is_read_again() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "create", "b"], b"");
    let soon = ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "60s"];
    let mut member = Following::start(&node, &[&["a", "b", "-g", "g", "-v"][..], &soon].concat());
    member.expect("1\n");
    ok(&node, &["topic", "delete", "a", "-y"], b"");
    hears(&mut member, "assigned b-0");
    ok(&node, &["produce", "a"], b"2\n");
    member.expect("2\n");
}

/// Both are of the topic that was there at the start.
#[test]
fn where_a_member_begins_says_nothing_of_the_next_topic_of_that_name() {
    for position in ["end", "-1"] {
        let node = Node::start();
        ok(&node, &["produce", "a"], b"1\n2\n");
        ok(&node, &["topic", "create", "b"], b"");
        let soon = ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "20s"];
        let mut member = Following::start(&node, &[&["a", "b", "-g", "g", "-v", "-o", position, "--grep", "v:[xy]"][..], &soon].concat());
        until("it has begun", LONG, || klog(&node, &["group", "export", "g"], b"").stdout.starts_with(b"a,0,2\n").then_some(()));
        ok(&node, &["topic", "delete", "a", "-y"], b"");
        hears(&mut member, "assigned b-0");
        member.signal(Signal::SIGSTOP);
        ok(&node, &["produce", "a"], b"x\ny\n");
        member.signal(Signal::SIGCONT);
        member.expect("x\ny\n");
    }
}

/// It neither read the topic nor shared it out, so it had no reason to look at it.
#[test]
fn who_stood_by_while_a_topic_was_made_again_goes_on_where_the_group_is() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let member = |id: &str| {
        let flags = ["-X", "partition.assignment.strategy=range", "-X", "heartbeat.interval.ms=50", "-X", "auto.commit.interval.ms=50"];
        Following::start(&node, &[&["t", "-g", "g", "-v", "-X", &format!("client.id={id}")][..], &flags].concat())
    };
    let has = |offset: u32| {
        let expected = format!("t,0,{offset}\n");
        until("it commits", LONG, || (klog(&node, &["group", "export", "g"], b"").stdout == expected.as_bytes()).then_some(()));
    };
    // The first to come shares out, the first by name reads.
    let mut leader = member("z");
    leader.expect("1\n");
    has(1);
    let (mut first, mut second) = (member("a"), member("b"));
    hears(&mut first, "assigned t-0");
    hears(&mut second, "assigned");
    first.signal(Signal::SIGSTOP);
    remake(&node, "t", "a\nb\n");
    first.signal(Signal::SIGCONT);
    first.expect("a\nb\n");
    has(2);
    first.signal(Signal::SIGINT);
    until("it has left", LONG, || first.child.try_wait().unwrap());
    ok(&node, &["produce", "t"], b"c\n");
    second.expect("c\n");
}

/// To the coordinator the new partition is nobody's, and the member with the first name gets it. The other one hears of that with its next heartbeat.
#[test]
fn who_had_a_partition_does_not_read_that_of_the_next_topic_unasked() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let flags = ["-g", "g", "--protocol", "consumer", "-X", "group.remote.assignor=range", "-X", "metadata.max.age.ms=50"];
    let member = |id| Following::start(&node, &[&["t", "--instance-id", id][..], &flags].concat());
    let mut old = member("z");
    old.expect("1\n");
    old.signal(Signal::SIGSTOP);
    remake(&node, "t", "a\n");
    let mut new = member("a");
    new.expect("a\n");
    old.signal(Signal::SIGCONT);
    let state = || String::from_utf8(ok(&node, &["group", "list"], b"")).unwrap();
    until("it has heard", LONG, || state().contains("Stable").then_some(()));
    old.signal(Signal::SIGINT);
    assert_eq!(old.ended().1, "");
}

#[test]
fn a_topic_that_a_pattern_has_found_is_told_to_be_new_once() {
    let node = Node::start();
    ok(&node, &["produce", "t0"], b"0\n");
    let mut member = Following::start(&node, &["-r", "t.*", "-g", "g", "--protocol", "consumer"]);
    member.expect("0\n");
    ok(&node, &["produce", "t1"], b"1\n");
    member.expect("1\n");
    member.signal(Signal::SIGSTOP);
    remake(&node, "t1", "a\n");
    member.signal(Signal::SIGCONT);
    member.expect("a\n");
    member.signal(Signal::SIGINT);
    let said = member.ended().2;
    assert_eq!(said.matches("topic 't1' was deleted and recreated").count(), 1, "{said}");
}

/// Partition 1 needs no second window, so it is not being read when the topic is made again.
#[test]
fn the_ends_of_a_tail_are_none_in_the_next_topic_of_that_name() {
    let watched = Watched::start();
    let node = &watched.node;
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    ok(node, &["produce", "t", "-p", "1", "--timestamp", "1"], b"old\n");
    ok(node, &["produce", "t", "-p", "0"], lines(1..=30_000).as_bytes());
    let mut following = Following::start(node, &["t", "--tail", "30000", "-X", "metadata.max.age.ms=50", "--timeout", "20s"]);
    following.expect("1\n");
    ok(node, &["topic", "delete", "t", "-y"], b"");
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    ok(node, &["produce", "t", "-p", "1"], b"a\nb\n");
    // It has the answer to the first when it asks again.
    for _ in 0..2 {
        watched.before(ApiKey::Metadata, |_, _| ());
        until("it looks at the topic", LONG, || watched.is_over().then_some(()));
    }
    following.expect(&lines(2..=30_000));
    following.expect("a\nb\n");
}

/// It was away for so long that its reader had given it up.
#[test]
fn who_follows_reads_a_topic_that_is_made_again() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["topic", "create", "b"], b"");
    let mut following = Following::start(&node, &["a", "b", "-X", "metadata.max.age.ms=50", "--timeout", "30s"]);
    following.expect("1\n");
    ok(&node, &["topic", "delete", "a", "-y"], b"");
    hears(&mut following, "'a' does not exist");
    ok(&node, &["produce", "a"], b"2\n");
    following.expect("2\n");
}

#[test]
fn who_follows_misses_a_partition_and_not_the_topic_that_was_made_again_with_fewer() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"1\n");
    let mut following = Following::start(&node, &["t", "-X", "metadata.max.age.ms=50", "--timeout", "30s"]);
    following.expect("1\n");
    // It must not see the time between the two topics, however long that is.
    following.signal(Signal::SIGSTOP);
    remake(&node, "t", "2\n");
    following.signal(Signal::SIGCONT);
    following.expect("2\n");
    hears(&mut following, "there is no partition 1");
    ok(&node, &["topic", "grow", "t", "+1"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"3\n");
    following.expect("3\n");
}

/// As under a pager.
#[test]
fn a_member_whose_reader_pauses_says_that_records_may_come_again() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n");
    let mut member = Following::start(&node, &["t", "-g", "g", "-X", "max.poll.interval.ms=2000", "-X", "heartbeat.interval.ms=50"]);
    member.expect("1\n");
    let state = || String::from_utf8(ok(&node, &["group", "list"], b"")).unwrap();
    until("it has left", LONG, || state().contains("Empty").then_some(()));
    member.expect("2\n");
    hears(&mut member, "may be redelivered");
}

#[test]
fn a_member_that_was_put_out_before_its_last_commit_says_so() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    let mut member = Following::start(&node, &["t", "-g", "g", "-c", "3"]);
    prints(&mut member, "1\n", || drop(ok(&node, &["group", "kick", "g", "--all", "-y"], b"")), "2\n3\n");
    let (_, _, stderr) = member.ended();
    assert!(stderr.contains("may be redelivered"), "{stderr}");
}

/// The second one has waited in vain for its share, and has ended; the first one would end, too, with nothing left of its own.
#[test]
fn what_a_cooperative_member_gives_up_for_nobody_is_read_to_its_end() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    // Amid a batch it does not hear of the group.
    for batch in [lines(1..=3), lines(4..=5)] {
        ok(&node, &["produce", "t", "-p", "1"], batch.as_bytes());
    }
    let cooperative = ["-X", "partition.assignment.strategy=cooperative-sticky", "-X", "heartbeat.interval.ms=50"];
    let arguments = [&["t", "-g", "g", "-e", "-X", "max.partition.fetch.bytes=1"][..], &cooperative].concat();
    let mut first = Following::start(&node, &arguments);
    prints(&mut first, "1\n", || check(&node, &[&["consume"][..], &arguments].concat(), ""), &lines(2..=5));
    assert_eq!(first.ended().0, Some(0));
}

pub fn remake(node: &Node, topic: &str, records: &str) {
    ok(node, &["topic", "delete", topic, "-y"], b"");
    ok(node, &["produce", topic], records.as_bytes());
}

/// The group would never get the first records of the new one.
#[test]
fn a_position_in_a_deleted_topic_is_not_committed_to_the_next_of_its_name() {
    for protocol in ["classic", "consumer"] {
        let node = Node::start();
        ok(&node, &["produce", "t"], b"1\n2\n3\n");
        let mut member = Following::start(&node, &["t", "-g", "g", "-c", "3", "--protocol", protocol]);
        prints(&mut member, "1\n", || remake(&node, "t", "a\nb\nc\nd\n"), "2\n3\n");
        assert_eq!(member.ended().0, Some(0));
        check(&node, &["consume", "t", "-g", "g", "-e"], "a\nb\nc\nd\n");
    }
}

/// It would wait for an end that the new one may never have, or pass off records of both for one topic's.
#[test]
fn an_end_in_a_deleted_topic_is_none_in_the_next_of_its_name() {
    for group in [&[][..], &["-g", "g"]] {
        let node = Node::start();
        ok(&node, &["produce", "t"], b"1\n");
        let mut reading = Following::start(&node, &[&["t", "-o", "0:3", "--timeout", "30s"], group].concat());
        reading.expect("1\n");
        // However slow the machine is, it does not find the topic gone for good.
        reading.signal(Signal::SIGSTOP);
        remake(&node, "t", "a\nb\nc\n");
        reading.signal(Signal::SIGCONT);
        let (code, rest, stderr) = reading.ended();
        assert_eq!((code, rest.as_str()), (Some(1), ""), "{stderr}");
        assert!(stderr.contains("t-0 was not read to its end: the topic was deleted and recreated"), "{stderr}");
        check(&node, &["consume", "t", "-g", "g", "-e"], "a\nb\nc\n");
    }
}

#[test]
fn a_member_that_follows_commits_in_the_topic_that_was_made_again() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    let mut member = Following::start(&node, &["t", "-g", "g"]);
    member.expect("1\n");
    let is_committed = || (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,1\n").then_some(());
    until("it commits", LONG, is_committed);
    member.signal(Signal::SIGSTOP);
    remake(&node, "t", "a\n");
    until("the group has forgotten the old one", LONG, || is_committed().xor(Some(())));
    member.signal(Signal::SIGCONT);
    member.expect("a\n");
    until("it commits the same number again", LONG, is_committed);
}

/// Ends were pinned before: the member that has the new partition would wait for an end that there is not.
#[test]
fn a_member_that_reads_up_to_an_end_needs_none_of_what_was_added() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n");
    let soon = ["-X", "metadata.max.age.ms=50", "-X", "heartbeat.interval.ms=50", "--timeout", "30s"];
    let mut member = Following::start(&node, &[&["t", "-g", "g", "-o", "0:3", "-v"][..], &soon].concat());
    member.expect("1\n2\n");
    ok(&node, &["topic", "grow", "t", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"later\n");
    hears(&mut member, "t-1");
    ok(&node, &["produce", "t", "-p", "0"], b"3\n");
    member.expect("3\n");
    assert_eq!(until("it ended", LONG, || member.child.try_wait().unwrap()).code(), Some(0));
    // Nothing of it is lost for who comes next.
    check(&node, &["consume", "t", "-g", "g", "-e"], "later\n");
}

/// One partition is done while the other is still read, and more of the first one was fetched ahead.
#[test]
fn a_member_commits_nothing_behind_its_end() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "0", "-X", "batch.size=1"], lines(1..=200).as_bytes());
    ok(&node, &["produce", "t", "-p", "1", "-X", "batch.size=1"], format!("{:0500}\n", 0).repeat(20).as_bytes());
    for order in [&[][..], &["--order", "time"]] {
        let group = order.len().to_string();
        let arguments = ["consume", "t", "-g", &group, "-o", "0:20", "-X", "max.partition.fetch.bytes=1000"];
        ok(&node, &[&arguments, order].concat(), b"");
        check(&node, &["group", "export", &group], "t,0,20\nt,1,20\n");
    }
}

#[test]
fn a_member_commits_where_it_began_and_each_position_once() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    let committed = |expected: &str| {
        until("it is committed", LONG, || {
            let output = klog(&node, &["group", "export", "g"], b"");
            (String::from_utf8(output.stdout).unwrap() == expected).then_some(())
        });
    };
    let end = ["t", "-g", "g", "-o", "end", "-X", "auto.commit.interval.ms=1"];
    let mut member = Following::start(&node, &end);
    committed("t,0,0\nt,1,0\n");
    for number in 1..=5 {
        let line = format!("{number}\n");
        ok(&node, &["produce", "t", "-p", "0"], line.as_bytes());
        member.expect(&line);
        committed(&format!("t,0,{number}\nt,1,0\n"));
    }
    member.signal(Signal::SIGINT);
    assert_eq!(member.ended(), (Some(0), String::new(), String::new()));
    let commits = ok(&node, &["consume", "__consumer_offsets", "-e", "--grep", "k:\"offset\"", "-f", "%k\\n"], b"");
    let commits = String::from_utf8(commits).unwrap();
    assert_eq!(commits.lines().filter(|key| key.contains("\"partition\":1")).count(), 1, "{commits}");
    // What came to the quiet partition while nobody read is not lost.
    ok(&node, &["produce", "t", "-p", "1"], b"6\n");
    check(&node, &["consume", "t", "-g", "g", "-o", "end", "-e"], "6\n");
}

#[test]
fn who_follows_sees_partitions_and_topics_that_come_later() {
    let node = Node::start();
    ok(&node, &["produce", "t-1"], b"1\n");
    let soon = ["-X", "metadata.max.age.ms=50", "--timeout", "60s"];
    let mut named = Following::start(&node, &[&["t-1"][..], &soon].concat());
    let mut fitting = Following::start(&node, &[&["-r", "t-.*", "-o", "end"][..], &soon].concat());
    named.expect("1\n");
    ok(&node, &["topic", "grow", "t-1", "2"], b"");
    ok(&node, &["produce", "t-1", "-p", "1"], b"2\n");
    named.expect("2\n");
    fitting.expect("2\n");
    ok(&node, &["produce", "t-2"], b"3\n");
    fitting.expect("3\n");
}

/// What it was to read next was deleted, and it goes on at the end: so does whoever comes after it.
#[test]
fn a_member_commits_where_it_was_moved_to() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    ok(&node, &["group", "reset", "g", "--to", "1", "-t", "t", "-y"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    let _member = Following::start(&node, &["t", "-g", "g", "-X", "auto.offset.reset=latest"]);
    until("it is committed", LONG, || (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,3\n").then_some(()));
}

/// Members that keep reading while partitions move give a new one nothing at first (KIP-429).
#[test]
fn who_joins_cooperative_members_reads_its_share_to_the_end() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    for partition in ["0", "1"] {
        ok(&node, &["produce", "t", "-p", partition], b"a\n");
    }
    let strategy = "partition.assignment.strategy=cooperative-sticky";
    let mut member =
        Following::start(&node, &["t", "-g", "g", "-X", strategy, "-X", "heartbeat.interval.ms=50", "-X", "enable.auto.commit=false"]);
    member.expect("a\na\n");
    check(&node, &["consume", "t", "-g", "g", "-e", "-X", "heartbeat.interval.ms=1000"], "a\n");
}

#[test]
fn who_follows_some_partitions_sees_those_of_topics_that_come_later() {
    let node = Node::start();
    ok(&node, &["produce", "t-1"], b"1\n");
    let mut following = Following::start(&node, &["-r", "t-.*", "-p", "0", "-X", "metadata.max.age.ms=50", "--timeout", "20s"]);
    following.expect("1\n");
    ok(&node, &["topic", "create", "t-2", "-p", "2"], b"");
    ok(&node, &["produce", "t-2", "-p", "1"], b"other\n");
    for line in ["2\n", "3\n"] {
        ok(&node, &["produce", "t-2", "-p", "0"], line.as_bytes());
        following.expect(line);
    }
}
