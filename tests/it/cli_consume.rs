//! What `klog consume` shows: the last records, partitions merged by time, markers, and the topics that brokers keep for themselves.
//! Through the real binary against a real node.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use klog::wire::api::k01_fetch::FetchRequest;
use klog::wire::records::{BatchBuilder, BatchOptions, ControlType, ProducerStamp, control_batch, split_batches};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::between::Watched;
use crate::cli_records::{check, klog, lines, ok};
use crate::support::{LONG, Node, ending_signals, until};

/// `klog consume` that is still running, and what it wrote so far.
pub struct Following {
    pub child: Child,
    pub stdout: BufReader<std::process::ChildStdout>,
}

impl Following {
    pub fn start(node: &Node, arguments: &[&str]) -> Following {
        let mut child = Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", node.address(), "consume"])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        Following { child, stdout }
    }

    #[track_caller]
    pub fn expect(&mut self, expected: &str) {
        for line in expected.lines() {
            let mut got = String::new();
            self.stdout.read_line(&mut got).unwrap();
            assert_eq!(got.trim_end_matches('\n'), line);
        }
    }

    /// Reads no more of what it writes.
    pub fn leave(&mut self) {
        let (nothing, _) = std::io::pipe().unwrap();
        self.stdout = BufReader::new(std::process::ChildStdout::from(OwnedFd::from(nothing)));
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits for its end; gives the exit code, the rest of stdout, and stderr.
    pub fn ended(mut self) -> (Option<i32>, String, String) {
        let status = until("the consumer ended", LONG, || self.child.try_wait().unwrap());
        let (mut rest, mut stderr) = (String::new(), String::new());
        self.stdout.read_to_string(&mut rest).unwrap();
        self.child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        // Whether that is said depends on how busy the machine is.
        (status.code(), rest, stderr.split_inclusive('\n').filter(|line| !line.contains("a second signal")).collect())
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A record of `t` with value and timestamp `time`, in a partition.
fn timed(node: &Node, partition: &str, times: &[u32]) {
    for time in times {
        let input = format!("{time}\n");
        ok(node, &["produce", "t", "-p", partition, "--timestamp", &time.to_string()], input.as_bytes());
    }
}

#[test]
fn the_last_records_are_those_of_all_partitions_by_time() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "3"], b"");
    check(&node, &["consume", "t", "--tail", "5", "-e"], "");
    timed(&node, "0", &[10, 40, 50]);
    timed(&node, "1", &[20, 30, 60]);
    check(&node, &["consume", "t", "--tail", "4", "-e"], "30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--tail", "1", "-e", "-f", "%p:%o:%i\n"], "1:2:1\n");
    check(&node, &["consume", "t", "--tail", "100", "-e"], "10\n20\n30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--tail", "0", "-e"], "");
    check(&node, &["consume", "t", "--tail", "2", "-e", "-p", "0"], "40\n50\n");
    // Conditions come first: the windows grow until there are enough.
    check(&node, &["consume", "t", "--tail", "2", "-e", "--grep", "v:^[123]0"], "20\n30\n");
    check(&node, &["consume", "t", "--tail", "3", "-c", "2"], "40\n50\n");
    // Then it follows, and every record comes once.
    let mut following = Following::start(&node, &["t", "--tail", "2"]);
    following.expect("50\n60\n");
    timed(&node, "2", &[70]);
    following.expect("70\n");
    following.signal(Signal::SIGINT);
    let (code, rest, stderr) = following.ended();
    assert_eq!((code, rest.as_str(), stderr.as_str()), (Some(0), "", ""));

    for (arguments, told) in [
        (&["--tail", "2", "-o", "end"][..], "--tail with -o"),
        (&["--tail", "2", "-g", "g"], "--tail with -g"),
        (&["--tail", "x"], "invalid --tail 'x'"),
        (&["--tail", "9999999"], "is limited to"),
        (&["--order", "offset"], "--order"),
    ] {
        let output = klog(&node, &[&["consume", "t"], arguments].concat(), b"");
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(told), "{arguments:?}: {output:?}");
    }
}

/// Node.js gives its children sockets where others give them pipes.
#[test]
fn what_a_reader_left_in_a_socket_is_not_committed() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    let (reader, stdout) = UnixStream::pair().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "consume", "t", "-g", "g"]).stdout(OwnedFd::from(stdout)).stderr(Stdio::piped());
    let reader = BufReader::with_capacity(1, ChildStdout::from(OwnedFd::from(reader)));
    let mut following = Following { child: command.spawn().unwrap(), stdout: reader };
    following.expect("1\n2\n");
    // The third is on its way when it is known that the second was taken.
    following.stdout.fill_buf().unwrap();
    following.leave();
    // Nothing more comes, so it finds out without writing.
    assert_eq!(following.ended(), (Some(0), String::new(), String::new()));
    check(&node, &["group", "export", "g"], "t,0,2\n");
}

#[test]
fn the_last_records_are_found_where_most_are_gone() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=500).as_bytes());
    ok(&node, &["topic", "trim", "t", "-o", "498", "-y"], b"");
    check(&node, &["consume", "t", "--tail", "10", "-e"], "499\n500\n");
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    check(&node, &["consume", "t", "--tail", "10", "-e"], "");
}

#[test]
fn partitions_are_merged_by_time() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "3"], b"");
    timed(&node, "0", &[10, 40, 50]);
    timed(&node, "1", &[20, 30, 60]);
    check(&node, &["consume", "t", "--order", "time", "-e"], "10\n20\n30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--order", "time", "-c", "3"], "10\n20\n30\n");
    check(&node, &["consume", "t", "--order", "time", "-o", "@20:@50"], "20\n30\n40\n");
    // Following, a partition without news holds nobody up.
    let mut following = Following::start(&node, &["t", "--order", "time"]);
    following.expect("10\n20\n30\n40\n50\n60\n");
    timed(&node, "2", &[55]);
    following.expect("55\n");
    drop(following);
    // In a group, what is committed is what was printed.
    check(&node, &["consume", "t", "--order", "time", "-g", "g", "-c", "2"], "10\n20\n");
    check(&node, &["consume", "t", "--order", "time", "-g", "g", "-e"], "30\n40\n50\n55\n60\n");
    check(&node, &["consume", "t", "-g", "g", "-e"], "");
}

/// A node on the folder of one that was stopped, after something was done to the log of `t`. Like after a crash, it looks through all of it.
fn served_anew(data: &Path, change: impl FnOnce(&mut Vec<u8>)) -> Node {
    let log = data.join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&log).unwrap();
    change(&mut bytes);
    fs::write(&log, bytes).unwrap();
    for file in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint", "t-0/klog-manifest"] {
        fs::remove_file(data.join(file)).unwrap();
    }
    Node::open(data, &[])
}

#[test]
fn markers_show_when_asked_for() {
    // No client of a transaction is needed: a marker in a data folder is what recovery finds there.
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    node.stop();
    let node = served_anew(&data, |bytes| {
        let mut marker = control_batch(ControlType::Commit, 7, ProducerStamp { id: 5, epoch: 0, base_sequence: -1 }, 1000);
        marker[..8].copy_from_slice(&1i64.to_be_bytes());
        bytes.extend(marker);
    });
    check(&node, &["consume", "t", "-e"], "a\n");
    let marker = r#"{"key":{"marker":"commit","type":"marker"},"value":{"coordinator_epoch":7}}"#;
    check(&node, &["consume", "t", "-e", "--control"], &format!("a\n{marker}\n"));
    check(&node, &["consume", "t", "-e", "--control", "--raw", "-f", "%a{control} %k{hex}\n"], "false \ntrue 00000001\n");
    check(&node, &["consume", "t", "-e", "--control", "--grep", "k:commit", "-f", "%o\n"], "1\n");
    check(&node, &["consume", "t", "-e", "--control", "--tail", "1", "-f", "%o\n"], "1\n");
}

#[test]
fn what_groups_committed_is_readable() {
    let node = Node::start_with(&["--set", "offsets.topic.num.partitions=1"]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\nb\n");
    ok(&node, &["consume", "t", "-g", "readers", "-e"], b"");
    let shown = ok(&node, &["consume", "__consumer_offsets", "-e", "--grep", "k:offset", "-f", "%k %v\n"], b"");
    let shown = String::from_utf8(shown).unwrap();
    assert!(shown.starts_with(r#"{"group":"readers","partition":0,"topic":"t","type":"offset"} {"#), "{shown}");
    assert!(shown.lines().last().unwrap().contains(r#""offset":2"#), "{shown}");
    let lines = ok(&node, &["consume", "__consumer_offsets", "-e", "-J"], b"");
    let lines: Vec<serde_json::Value> = lines.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect();
    let group = lines.iter().find(|line| line["key"]["type"] == "group" && line["value"]["members"][0]["assigned"][0] == "t-0");
    assert!(group.is_some_and(|group| group["value"]["protocol_type"] == "consumer"), "{lines:?}");
    let raw = ok(&node, &["consume", "__consumer_offsets", "-e", "--raw", "-f", "%k{hex}\n"], b"");
    assert!(String::from_utf8(raw).unwrap().contains(&format!("0001{:04x}", "readers".len())));
}

#[test]
fn ends_are_reached_though_records_before_them_are_gone() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\nb\nc\n");
    ok(&node, &["consume", "t", "-g", "g", "-c", "1"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    check(&node, &["consume", "t", "-g", "g", "-e"], "");
    check(&node, &["consume", "t", "-g", "new", "-e"], "");
    check(&node, &["consume", "t", "-e"], "");
    check(&node, &["consume", "t", "-e", "--order", "time", "-g", "other"], "");
}

#[test]
fn a_tail_that_compaction_emptied_is_an_end() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t"], b"");
    for value in [b"a\n", b"b\n", b"c\n"] {
        ok(&node, &["produce", "t"], value);
    }
    node.stop();
    // The last batch keeps its place and has no record any more, as the log cleaner leaves it.
    let node = served_anew(&data, |bytes| {
        let last = split_batches(bytes).last().unwrap().unwrap();
        let (header, batch_len) = (*last.header(), last.bytes().len());
        bytes.truncate(bytes.len() - batch_len);
        bytes.extend(BatchBuilder::new(BatchOptions::default()).finish_like(&header));
    });
    check(&node, &["consume", "t", "-c", "1", "-f", "%]\n"], "3\n");
    for how in [&["-o", "start"][..], &["-g", "g"], &["--order", "time"], &["--tail", "9"]] {
        check(&node, &[&["consume", "t", "-e"], how].concat(), "a\nb\n");
    }
}

/// Whoever follows waits for as long as it takes, and knows for what.
#[test]
fn a_reader_that_follows_says_that_nobody_is_there() {
    let mut node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    let mut following = Following::start(&node, &["t"]);
    following.expect("a\n");
    node.kill();
    let mut line = String::new();
    BufReader::new(following.child.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("no broker can be reached") && line.contains("waiting for a broker"), "{line}");
    following.signal(Signal::SIGINT);
    assert_eq!(following.ended().0, Some(0));
}

/// Ends are offsets that were pinned before the first record came.
#[test]
fn a_reader_up_to_the_end_reads_nothing_that_came_later() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let line = "x".repeat(1000) + "\n";
    ok(&node, &["produce", "t"], line.repeat(1000).as_bytes());
    for group in [&[][..], &["-g", "g"]] {
        // More than its buffer and the pipe hold, so it is not at the end when the first line came.
        let mut following = Following::start(&node, &[&["t", "-e", "-X", "max.partition.fetch.bytes=1000"], group].concat());
        following.expect(&line);
        ok(&node, &["produce", "t"], b"later\n");
        let mut rest = String::new();
        following.stdout.read_to_string(&mut rest).unwrap();
        assert_eq!(following.ended().0, Some(0));
        let later = rest.lines().filter(|line| *line == "later").count();
        // The second reader began when there was one already.
        assert_eq!((rest.lines().count(), later), if group.is_empty() { (999, 0) } else { (1000, 1) }, "{group:?}");
    }
}

#[test]
fn one_signal_ends_a_reader_with_what_it_printed_committed() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    for (signal, numbers) in ending_signals().into_iter().zip([1..=3, 4..=6, 4..=6]) {
        let mut following = Following::start(&node, &["t", "-g", "g"]);
        following.expect(&lines(numbers));
        following.signal(signal);
        assert_eq!(following.ended(), (Some(0), String::new(), String::new()));
        ok(&node, &["produce", "t"], lines(4..=6).as_bytes());
    }
    // It has left the group: the next one need not wait until the session of a dead member ends.
    check(&node, &["consume", "t", "-g", "g", "-e"], &lines(4..=6));
}

/// `klog consume t -e > backup && …` must not go on with a part of it.
#[test]
fn a_signal_before_the_end_is_a_failure() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    for words in [&["-c", "4"][..], &["-o", "0:4"], &["-g", "g", "-c", "4"]] {
        let mut following = Following::start(&node, &[&["t"], words].concat());
        following.expect(&lines(1..=3));
        following.signal(Signal::SIGTERM);
        let (code, _, stderr) = following.ended();
        assert!(code == Some(1) && stderr.contains("interrupted before the end, after 3 records"), "{words:?}: {code:?} {stderr}");
    }
    check(&node, &["group", "export", "g"], "t,0,3\n");
}

/// Each of two batches is more than the quota allows: the second comes minutes after the first.
#[test]
fn a_silence_before_the_end_is_a_failure() {
    let node = Node::start();
    for _ in 0..2 {
        ok(&node, &["produce", "t", "-z", "none"], &[b'x'; 300_000]);
    }
    let cases = [
        ("end", &["-e"][..], 1, "0\n", "timed out before the end (--timeout), after 1 record"),
        ("range", &["-o", "0:2"], 1, "0\n", "timed out before the end (--timeout), after 1 record"),
        ("tail", &["--tail", "2"], 1, "", "timed out fetching the last records (--timeout)"),
        ("follow", &[], 0, "0\n", ""),
    ];
    let started = cases.map(|(client, words, ..)| {
        ok(&node, &["quota", "set", "--client-id", client, "consumer_byte_rate=10"], b"");
        let client = format!("client.id={client}");
        Following::start(&node, &[&["t", "-f", "%o\n", "--timeout", "4s", "-X", &client], words].concat())
    });
    for (following, (client, _, code, stdout, stderr)) in started.into_iter().zip(cases) {
        let ended = following.ended();
        assert!(ended.0 == Some(code) && ended.1 == stdout && ended.2.contains(stderr), "{client}: {ended:?}");
    }
}

/// `klog consume t | head -1`: nothing more may come that could be written in vain.
#[test]
fn a_reader_whose_reader_has_enough_ends_on_a_quiet_topic() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    for group in [&[][..], &["-g", "g"]] {
        let mut following = Following::start(&node, &[&["t"], group].concat());
        following.expect("a\n");
        following.leave();
        assert_eq!(following.ended().0, Some(0));
    }
}

/// A reader that has enough is a success. That its group does not know how far it came is none.
#[test]
fn a_reader_that_goes_away_hides_no_failed_commit() {
    let mut node = Node::start();
    ok(&node, &["produce", "t"], b"a\n");
    ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    let never = ["-X", "auto.commit.interval.ms=600000", "-X", "default.api.timeout.ms=3000"];
    let mut following = Following::start(&node, &[&["t", "-g", "g"][..], &never].concat());
    following.expect("a\n");
    node.kill();
    following.leave();
    let (code, _, stderr) = following.ended();
    assert!(code == Some(1) && stderr.contains("was not confirmed, so records may be redelivered"), "{code:?} {stderr}");
}

/// Apache Kafka holds the first members of a group back for three seconds.
#[test]
fn the_time_in_which_a_group_forms_is_no_silence() {
    let node = Node::start_with(&["--set", "group.initial.rebalance.delay.ms=3000"]);
    ok(&node, &["produce", "t"], b"a\n");
    check(&node, &["consume", "t", "-g", "g", "--timeout", "2s"], "a\n");
}

#[test]
fn a_second_signal_ends_a_reader_at_once() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    let mut following = Following::start(&node, &["t", "-g", "g"]);
    following.expect(&lines(1..=3));
    // A node that does not answer: the last commit would wait for it.
    node.pause();
    until("a later signal ended it", LONG, || {
        following.signal(Signal::SIGINT);
        following.child.try_wait().unwrap()
    });
    let (code, rest, _) = following.ended();
    node.signal(Signal::SIGCONT);
    assert_eq!((code, rest.as_str()), (Some(130), ""));
}

/// Up to an end means that it ends: with what there was, and with the reason why there was no more.
#[test]
fn a_reader_up_to_an_end_outlives_no_cluster() {
    let mut node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let line = "x".repeat(1000) + "\n";
    // One or two large batches would be fetched whole before the node dies.
    ok(&node, &["produce", "t", "-X", "batch.size=4096"], line.repeat(1000).as_bytes());
    // It reads little ahead, and its pipe is full long before the end. Without its own reason to end, it would end well after 20 s.
    let little = ["-X", "queued.max.messages.kbytes=1", "-X", "max.partition.fetch.bytes=1000", "--timeout", "20s"];
    let mut following = Following::start(&node, &[&["t", "-e"][..], &little].concat());
    following.expect(&line);
    node.kill();
    let mut rest = String::new();
    following.stdout.read_to_string(&mut rest).unwrap();
    let (code, _, stderr) = following.ended();
    assert!(code == Some(1) && rest.len() < 999 * line.len(), "{code:?} after {} bytes: {stderr}", rest.len());
    assert!(stderr.contains("no broker can be reached") && stderr.contains(node.address()), "{stderr}");
}

/// Merges 10 and 20 of one partition with 30 of another. The fetch of 20 takes `wait_ms`, as over a slow link: the node waits for more bytes than
/// there are.
fn merged_slowly(wait_ms: i32, flags: &str) -> std::process::Output {
    let watched = Watched::start();
    let node = &watched.node;
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    timed(node, "0", &[10, 20]);
    timed(node, "1", &[30]);
    // A reader that has just come to the end of the other partition would ask for an answer at once.
    (0..2).for_each(|_| watched.changes(move |fetch: &mut FetchRequest| fetch.max_wait_ms = wait_ms));
    let slow = format!("-X max.partition.fetch.bytes=100 -X fetch.min.bytes=10000 -X fetch.max.wait.ms={wait_ms}");
    klog(node, &format!("consume t --order time {flags} {slow}").split(' ').collect::<Vec<_>>(), b"")
}

#[test]
fn who_follows_by_time_waits_for_older_records_that_are_on_their_way() {
    let output = merged_slowly(3_500, "--timeout 3s");
    assert!(output.status.success() && output.stdout == b"10\n20\n30\n", "{output:?}");
}

#[test]
fn a_count_is_not_filled_with_what_is_younger_than_records_that_did_not_come_in_time() {
    let output = merged_slowly(30_000, "-e -c 2 --timeout 1s");
    assert!(output.status.code() == Some(1) && b"10\n".starts_with(&output.stdout), "{output:?}");
}

#[test]
fn an_empty_partition_holds_nothing_back_when_the_time_is_over() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "3", "-c", "max.message.bytes=6000000"], b"");
    // So much that it is paused at its end.
    ok(&node, &["produce", "t", "-p", "0", "-X", "max.request.size=6000000"], "x".repeat(5_000_000).as_bytes());
    ok(&node, &["produce", "t", "-p", "1"], b"last\n");
    check(&node, &["consume", "t", "--order", "time", "-o", "0:9", "-c", "2", "-f", "%p ", "--timeout", "3s"], "0 1 ");
}

#[test]
fn a_segment_that_was_cut_short_is_told_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), &["--set", "log.roll.ms=1"]);
    timed(&node, "0", &[10, 20, 30]);
    node.stop();
    fs::File::options().write(true).open(folder.path().join(format!("t-0/{:020}.log", 1))).unwrap().set_len(65).unwrap();
    let read = klog(&Node::open(folder.path(), &["--set", "log.retention.ms=-1"]), &["consume", "t", "-e"], b"");
    let stderr = String::from_utf8_lossy(&read.stderr);
    assert_eq!((read.status.code(), &read.stdout[..]), (Some(1), &b"10\n"[..]), "{stderr}");
    assert!(stderr.contains("offset 1") && stderr.contains("damaged"), "{stderr}");
}

#[test]
fn the_time_that_a_reader_takes_is_no_silence() {
    let node = Node::start();
    // More than a pipe holds, and less than is gathered for one write.
    let line = "a".repeat(100_000) + "\n";
    ok(&node, &["produce", "t"], line.as_bytes());
    let mut reading = Following::start(&node, &["t", "-c", "2", "--timeout", "8s"]);
    reading.stdout.fill_buf().unwrap();
    // This one takes as long, and has nothing to read.
    check(&node, &["consume", "t", "-o", "end", "--timeout", "8s"], "");
    reading.expect(&line);
    ok(&node, &["produce", "t"], b"last\n");
    reading.expect("last\n");
}

/// Each window ended in a fetch that waited at the log's end, and the next one behind it.
#[test]
fn looking_back_for_the_last_records_waits_for_no_new_ones() {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=100).as_bytes());
    let waits = ["-X", "fetch.max.wait.ms=25000", "--timeout", "20s"];
    check(&node, &[&["consume", "t", "--tail", "1", "-e", "--grep", "v:^1$"][..], &waits].concat(), "1\n");
}

#[test]
fn a_range_that_is_not_there_yet_has_nothing_from_before_it() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "0"], lines(0..=2).as_bytes());
    ok(&node, &["produce", "t", "-p", "1"], lines(0..=7).as_bytes());
    let mut reader = Following::start(&node, &["t", "-o", "7:8"]);
    reader.expect("7");
    ok(&node, &["produce", "t", "-p", "0"], lines(3..=9).as_bytes());
    assert_eq!(reader.ended().1, "7\n");
}

/// Each gets a multiple of the CPU that it takes, and a part of what a look at all partitions for each one would.
#[test]
fn thousands_of_partitions_cost_no_more_than_their_records() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "4000"], b"");
    let input: String = (0..20_000).map(|number| format!("{number}:{number}\n")).collect();
    ok(&node, &["produce", "wide", "-K", ":"], input.as_bytes());
    for (words, lines_count) in [("-e", 20_000), ("-e --order time", 20_000), ("-e --order time -g readers", 20_000), ("-e --tail 9", 9)] {
        let script = format!(r#"ulimit -t 8; exec "$0" -b {} consume wide {words}"#, node.address());
        let output = Command::new("bash").args(["-c", &script, env!("CARGO_BIN_EXE_klog")]).output().unwrap();
        assert!(output.status.success(), "{words}: {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.stdout.lines().count(), lines_count, "{words}");
    }
}

/// The first partition is paused again and again, for it has more than its share, while a fetch of the others would wait for a minute.
#[test]
fn a_partition_that_is_merged_again_does_not_wait_behind_quiet_ones() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "600"], b"");
    let line = format!("{}\n", "x".repeat(10_000));
    ok(&node, &["produce", "wide", "-p", "0", "-X", "batch.size=16384"], line.repeat(3_000).as_bytes());
    let mut consume = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    consume.args(["-b", node.address(), "consume", "wide", "--order", "time", "-c", "3000", "-X", "fetch.max.wait.ms=60000"]);
    assert_eq!(consume.timeout(LONG / 2).assert().success().get_output().stdout.len(), line.len() * 3_000);
}

/// Each is paused with all that it has, and the next one waits until its leader has said so.
#[test]
fn partitions_that_were_filled_in_turn_are_followed_without_a_rest_after_each() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "300"], b"");
    let value = "x".repeat(300_000);
    let record = |number| format!("{{\"partition\":{number},\"timestamp\":{},\"value\":\"{value}\"}}\n", 1_000 + number);
    ok(&node, &["produce", "wide", "-J"], (0..300).map(record).collect::<String>().as_bytes());
    let mut consume = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    consume.args(["-b", node.address(), "consume", "wide", "--order", "time", "-c", "300", "-f", "%p\n"]);
    consume.timeout(LONG / 3).assert().success().stdout(lines(0..=299));
}

#[test]
fn a_position_that_is_gone_is_replaced_as_auto_offset_reset_says() {
    let node = Node::start();
    ok(&node, &["produce", "t", "-J"], b"{\"value\":\"gone\"}\n\n{\"value\":\"old\",\"timestamp\":5}\n{\"value\":\"new\"}\n");
    ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    let refused = klog(&node, &["consume", "t", "-g", "g", "-e", "-X", "auto.offset.reset=none"], b"");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("offset 0 is out of range") && refused.status.code() == Some(1));
    check(&node, &["consume", "t", "-g", "g", "-e", "-X", "auto.offset.reset=by_duration:PT1H"], "new\n");
}

#[test]
fn a_quota_that_outlasts_the_timeout_is_not_taken_for_the_end() {
    let node = Node::start();
    ok(&node, &["quota", "set", "--client-defaults", "consumer_byte_rate=100"], b"");
    // 1000 bytes are free, and each 100 beyond them cost a second: many short pauses, or one long one. Each run of `produce` makes one batch.
    for (topic, first_bytes) in [("short", 1000), ("long", 3000)] {
        for value in ["x".repeat(first_bytes), "y".repeat(1000)] {
            ok(&node, &["produce", topic, "-z", "none"], value.as_bytes());
        }
        let output = klog(&node, &["consume", topic, "--timeout", "6s", "-X", &format!("client.id={topic}")], b"");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains(&format!("{topic}-0 has more records")), "{output:?}");
        assert!(said.contains("throttled by a broker quota"), "{output:?}");
    }
}
