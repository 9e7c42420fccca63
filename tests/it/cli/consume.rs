//! `klog consume`: `--tail`, ordering by time, control records, internal topics, signals and
//! timeouts.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k01_fetch::FetchRequest;
use klog::internal::protocol::records::{
    BatchBuilder, BatchOptions, ControlType, ProducerStamp, control_batch, split_batches,
};
use nix::sys::signal::Signal;

use crate::support::cli::{check, klog, lines, ok, run_words};
use crate::support::consume_process::ConsumeProcess;
use crate::support::produce::Produce;
use crate::support::produce_process::{open_transaction, wait_for_exit};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, shutdown_signals, until};

/// Produces one record per entry of `times` to a partition of `t`, with that number as value and
/// timestamp.
fn produce_at_times(node: &Node, partition: &str, times: &[u32]) {
    for time in times {
        let input = format!("{time}\n");
        ok(
            node,
            &["produce", "t", "-p", partition, "--allow-expired", "--timestamp", &time.to_string()],
            input.as_bytes(),
        );
    }
}

#[test]
fn tail_returns_the_latest_records_across_partitions() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "3"], b"");
    check(&node, &["consume", "t", "--tail", "5", "-e"], "");
    produce_at_times(&node, "0", &[10, 40, 50]);
    produce_at_times(&node, "1", &[20, 30, 60]);
    check(&node, &["consume", "t", "--tail", "4", "-e"], "30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--tail", "1", "-e", "-f", "%p:%o:%i\n"], "1:2:1\n");
    check(&node, &["consume", "t", "--tail", "100", "-e"], "10\n20\n30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--tail", "0", "-e"], "");
    check(&node, &["consume", "t", "--tail", "2", "-e", "-p", "0"], "40\n50\n");
    // Filters apply first: the search window grows until enough records match.
    check(&node, &["consume", "t", "--tail", "2", "-e", "--grep", "v:^[123]0"], "20\n30\n");
    check(&node, &["consume", "t", "--tail", "3", "-c", "2"], "40\n50\n");
    // Without `-e` it then follows the topic, and prints no record twice.
    let mut consumer = ConsumeProcess::start(&node, &["t", "--tail", "2"]);
    consumer.expect("50\n60\n");
    produce_at_times(&node, "2", &[70]);
    consumer.expect("70\n");
    consumer.signal(Signal::SIGINT);
    let (code, rest, stderr) = consumer.wait();
    assert_eq!((code, rest.as_str(), stderr.as_str()), (Some(0), "", ""));

    for (arguments, message) in [
        (&["--tail", "2", "-o", "end"][..], "--tail with -o"),
        (&["--tail", "2", "-g", "g"], "--tail with -g"),
        (&["--tail", "x"], "invalid --tail 'x'"),
        (&["--tail", "9999999"], "is limited to"),
        (&["--order", "offset"], "--order"),
    ] {
        let output = klog(&node, &[&["consume", "t"], arguments].concat(), b"");
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(message),
            "{arguments:?}: {output:?}"
        );
    }
}

/// Node.js connects a child's stdout to a socket instead of a pipe.
#[test]
fn records_unread_in_a_stdout_socket_are_not_committed() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    let (reader, stdout) = UnixStream::pair().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command
        .args(["-b", node.address(), "consume", "t", "-g", "g"])
        .stdout(OwnedFd::from(stdout))
        .stderr(Stdio::piped());
    let reader = BufReader::with_capacity(1, ChildStdout::from(OwnedFd::from(reader)));
    let mut consumer = ConsumeProcess { child: command.spawn().unwrap(), stdout: reader };
    consumer.expect("1\n2\n");
    // The third record is written only after the consumer has seen that the second was read.
    consumer.stdout.fill_buf().unwrap();
    consumer.close_stdout();
    // No more records arrive, so the consumer must detect the closed socket without writing.
    assert_eq!(consumer.wait(), (Some(0), String::new(), String::new()));
    check(&node, &["group", "export", "g"], "t,0,2\n");
}

#[test]
fn tail_stops_at_the_log_start_offset() {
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
    produce_at_times(&node, "0", &[10, 40, 50]);
    produce_at_times(&node, "1", &[20, 30, 60]);
    check(&node, &["consume", "t", "--order", "time", "-e"], "10\n20\n30\n40\n50\n60\n");
    check(&node, &["consume", "t", "--order", "time", "-c", "3"], "10\n20\n30\n");
    check(&node, &["consume", "t", "--order", "time", "-o", "@20:@50"], "20\n30\n40\n");
    // When following, an idle partition does not block the merge.
    let mut consumer = ConsumeProcess::start(&node, &["t", "--order", "time"]);
    consumer.expect("10\n20\n30\n40\n50\n60\n");
    produce_at_times(&node, "2", &[55]);
    consumer.expect("55\n");
    drop(consumer);
    // A group commits only the printed records.
    check(&node, &["consume", "t", "--order", "time", "-g", "g", "-c", "2"], "10\n20\n");
    check(&node, &["consume", "t", "--order", "time", "-g", "g", "-e"], "30\n40\n50\n55\n60\n");
    check(&node, &["consume", "t", "-g", "g", "-e"], "");
}

/// Modifies the log of `t` in a stopped node's directory and restarts the node with a full
/// recovery.
fn restart_with_modified_log(data: &Path, change: impl FnOnce(&mut Vec<u8>)) -> Node {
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
fn control_flag_shows_transaction_markers() {
    // Append the marker to the segment file, so that no transactional producer is needed.
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    node.stop();
    let node = restart_with_modified_log(&data, |bytes| {
        let mut marker = control_batch(
            ControlType::Commit,
            7,
            ProducerStamp { id: 5, epoch: 0, base_sequence: -1 },
            1000,
        );
        marker[..8].copy_from_slice(&1i64.to_be_bytes());
        bytes.extend(marker);
    });
    check(&node, &["consume", "t", "-e"], "a\n");
    let marker = r#"{"key":{"marker":"commit","type":"marker"},"value":{"coordinator_epoch":7}}"#;
    check(&node, &["consume", "t", "-e", "--control"], &format!("a\n{marker}\n"));
    check(
        &node,
        &["consume", "t", "-e", "--control", "--raw", "-f", "%a{control} %k{hex}\n"],
        "false \ntrue 00000001\n",
    );
    check(&node, &["consume", "t", "-e", "--control", "--grep", "k:commit", "-f", "%o\n"], "1\n");
    check(&node, &["consume", "t", "-e", "--control", "--tail", "1", "-f", "%o\n"], "1\n");
}

#[test]
fn consumer_offsets_records_are_decoded() {
    let node = Node::start_with(&["--set", "offsets.topic.num.partitions=1"]);
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\nb\n");
    ok(&node, &["consume", "t", "-g", "readers", "-e"], b"");
    let shown = ok(
        &node,
        &["consume", "__consumer_offsets", "-e", "--grep", "k:offset", "-f", "%k %v\n"],
        b"",
    );
    let shown = String::from_utf8(shown).unwrap();
    assert!(
        shown.starts_with(r#"{"group":"readers","partition":0,"topic":"t","type":"offset"} {"#),
        "{shown}"
    );
    assert!(shown.lines().last().unwrap().contains(r#""offset":2"#), "{shown}");
    let lines = ok(&node, &["consume", "__consumer_offsets", "-e", "-J"], b"");
    let lines: Vec<serde_json::Value> = lines
        .split(|byte| *byte == b'\n')
        .filter_map(|line| serde_json::from_slice(line).ok())
        .collect();
    let group = lines.iter().find(|line| {
        line["key"]["type"] == "group" && line["value"]["members"][0]["assigned"][0] == "t-0"
    });
    assert!(group.is_some_and(|group| group["value"]["protocol_type"] == "consumer"), "{lines:?}");
    let raw = ok(&node, &["consume", "__consumer_offsets", "-e", "--raw", "-f", "%k{hex}\n"], b"");
    assert!(String::from_utf8(raw).unwrap().contains(&format!("0001{:04x}", "readers".len())));
}

#[test]
fn end_is_reached_when_all_records_were_deleted() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\nb\nc\n");
    ok(&node, &["consume", "t", "-g", "g", "-c", "1"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    run_words(&node, "consume t -g g -e", "").assert_failure(1, &["offset 1 was deleted"]);
    // The group has moved past the gap.
    check(&node, &["consume", "t", "-g", "g", "-e"], "");
    check(&node, &["consume", "t", "-g", "new", "-e"], "");
    check(&node, &["consume", "t", "-e"], "");
    check(&node, &["consume", "t", "-e", "--order", "time", "-g", "other"], "");
}

#[test]
fn end_is_reached_when_compaction_emptied_the_last_batch() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t"], b"");
    for value in [b"a\n", b"b\n", b"c\n"] {
        ok(&node, &["produce", "t"], value);
    }
    node.stop();
    // Replace the last batch with an empty one that keeps its offsets, as the log cleaner does.
    let node = restart_with_modified_log(&data, |bytes| {
        let last = split_batches(bytes).last().unwrap().unwrap();
        let header = *last.header();
        let batch_len = last.bytes().len();
        bytes.truncate(bytes.len() - batch_len);
        bytes.extend(BatchBuilder::new(BatchOptions::default()).finish_like(&header));
    });
    check(&node, &["consume", "t", "-c", "1", "-f", "%]\n"], "3\n");
    for how in [&["-o", "start"][..], &["-g", "g"], &["--order", "time"], &["--tail", "9"]] {
        check(&node, &[&["consume", "t", "-e"], how].concat(), "a\nb\n");
    }
}

/// A following consumer waits indefinitely, but reports why.
#[test]
fn following_consumer_warns_when_no_broker_is_reachable() {
    let mut node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    let mut consumer = ConsumeProcess::start(&node, &["t"]);
    consumer.expect("a\n");
    node.kill();
    let mut line = String::new();
    BufReader::new(consumer.child.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(
        line.contains("no broker can be reached") && line.contains("waiting for a broker"),
        "{line}"
    );
    consumer.signal(Signal::SIGINT);
    assert_eq!(consumer.wait().0, Some(0));
}

/// End offsets are captured before the first record is fetched.
#[test]
fn exit_at_end_ignores_records_produced_after_startup() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let line = "x".repeat(1000) + "\n";
    ok(&node, &["produce", "t"], line.repeat(1000).as_bytes());
    for group in [&[][..], &["-g", "g"]] {
        // The topic exceeds the consumer's buffer and the pipe, so the consumer is still fetching
        // after the first line.
        let mut consumer = ConsumeProcess::start(
            &node,
            &[&["t", "-e", "-X", "max.partition.fetch.bytes=1000"], group].concat(),
        );
        consumer.expect(&line);
        ok(&node, &["produce", "t"], b"later\n");
        let mut rest = String::new();
        consumer.stdout.read_to_string(&mut rest).unwrap();
        assert_eq!(consumer.wait().0, Some(0));
        let later = rest.lines().filter(|line| *line == "later").count();
        // The second consumer starts after the first `later` was produced.
        assert_eq!(
            (rest.lines().count(), later),
            if group.is_empty() { (999, 0) } else { (1000, 1) },
            "{group:?}"
        );
    }
}

#[test]
fn first_signal_commits_printed_records_and_exits() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    for (signal, numbers) in shutdown_signals().into_iter().zip([1..=3, 4..=6, 4..=6]) {
        let mut consumer = ConsumeProcess::start(&node, &["t", "-g", "g"]);
        consumer.expect(&lines(numbers));
        consumer.signal(signal);
        assert_eq!(consumer.wait(), (Some(0), String::new(), String::new()));
        ok(&node, &["produce", "t"], lines(4..=6).as_bytes());
    }
    // The member left the group, so the next one does not wait for a session timeout.
    check(&node, &["consume", "t", "-g", "g", "-e"], &lines(4..=6));
}

/// `klog consume t -e > backup && …` must not continue with a partial backup.
#[test]
fn signal_before_the_end_is_a_failure() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    for words in [&["-c", "4"][..], &["-o", "0:4"], &["-g", "g", "-c", "4"]] {
        let mut consumer = ConsumeProcess::start(&node, &[&["t"], words].concat());
        consumer.expect(&lines(1..=3));
        consumer.signal(Signal::SIGTERM);
        let (code, _, stderr) = consumer.wait();
        assert!(
            code == Some(1) && stderr.contains("interrupted before the end, after 3 records"),
            "{words:?}: {code:?} {stderr}"
        );
    }
    check(&node, &["group", "export", "g"], "t,0,3\n");
}

/// Each of the two batches exceeds the quota, so the second arrives minutes after the first.
#[test]
fn timeout_before_the_end_is_a_failure() {
    let node = Node::start();
    for _ in 0..2 {
        ok(&node, &["produce", "t", "-z", "none"], &[b'x'; 300_000]);
    }
    let cases = [
        ("end", &["-e"][..], 1, "0\n", "timed out before the end (--timeout), after 1 record"),
        ("range", &["-o", "0:2"], 1, "0\n", "timed out before the end (--timeout), after 1 record"),
        ("tail", &["--tail", "2"], 1, "", "timed out fetching the last records (--timeout)"),
        ("follow", &[], 1, "0\n", "t-0 has more records, but fetching them timed out"),
    ];
    let started = cases.map(|(client, words, ..)| {
        ok(&node, &["quota", "set", "--client-id", client, "consumer_byte_rate=10"], b"");
        let client = format!("client.id={client}");
        ConsumeProcess::start(
            &node,
            &[&["t", "-f", "%o\n", "--timeout", "4s", "-X", &client], words].concat(),
        )
    });
    for (consumer, (client, _, code, stdout, stderr)) in started.into_iter().zip(cases) {
        let ended = consumer.wait();
        assert!(
            ended.0 == Some(code) && ended.1 == stdout && ended.2.contains(stderr),
            "{client}: {ended:?}"
        );
    }
}

/// As in `klog consume t | head -1`, where no further write may ever hit the broken pipe.
#[test]
fn consumer_exits_on_an_idle_topic_when_stdout_is_closed() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], b"a\n");
    for group in [&[][..], &["-g", "g"]] {
        let mut consumer = ConsumeProcess::start(&node, &[&["t"], group].concat());
        consumer.expect("a\n");
        consumer.close_stdout();
        assert_eq!(consumer.wait().0, Some(0));
    }
}

/// A closed stdout is success, but a failed final commit is not.
#[test]
fn closed_stdout_does_not_hide_a_failed_commit() {
    let mut node = Node::start();
    ok(&node, &["produce", "t"], b"a\n");
    ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    let never = ["-X", "auto.commit.interval.ms=600000", "-X", "default.api.timeout.ms=3000"];
    let mut consumer = ConsumeProcess::start(&node, &[&["t", "-g", "g"][..], &never].concat());
    consumer.expect("a\n");
    node.kill();
    consumer.close_stdout();
    let (code, _, stderr) = consumer.wait();
    assert!(
        code == Some(1) && stderr.contains("was not confirmed, so records may be redelivered"),
        "{code:?} {stderr}"
    );
}

/// Apache Kafka delays a group's first rebalance by three seconds.
#[test]
fn initial_rebalance_does_not_count_against_timeout() {
    let node = Node::start_with(&["--set", "group.initial.rebalance.delay.ms=3000"]);
    ok(&node, &["produce", "t"], b"a\n");
    check(&node, &["consume", "t", "-g", "g", "--timeout", "2s"], "a\n");
}

#[test]
fn second_signal_exits_immediately() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    let mut consumer = ConsumeProcess::start(&node, &["t", "-g", "g"]);
    consumer.expect(&lines(1..=3));
    // Pause the node so that the final commit hangs.
    node.pause();
    until("a later signal ended it", TEST_TIMEOUT, || {
        consumer.signal(Signal::SIGINT);
        consumer.child.try_wait().unwrap()
    });
    let (code, rest, _) = consumer.wait();
    node.signal(Signal::SIGCONT);
    assert_eq!((code, rest.as_str()), (Some(130), ""));
}

/// A bounded read must terminate, with the records it got and the reason for stopping.
#[test]
fn bounded_read_fails_when_the_cluster_is_unreachable() {
    let mut node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let line = "x".repeat(1000) + "\n";
    // One or two large batches would be fetched whole before the node dies.
    ok(&node, &["produce", "t", "-X", "batch.size=4096"], line.repeat(1000).as_bytes());
    // With little prefetching, the pipe fills long before the end. The timeout only keeps a
    // regression from hanging the test.
    let little = [
        "-X",
        "queued.max.messages.kbytes=1",
        "-X",
        "max.partition.fetch.bytes=1000",
        "--timeout",
        "20s",
    ];
    let mut consumer = ConsumeProcess::start(&node, &[&["t", "-e"][..], &little].concat());
    consumer.expect(&line);
    node.kill();
    let mut rest = String::new();
    consumer.stdout.read_to_string(&mut rest).unwrap();
    let (code, _, stderr) = consumer.wait();
    assert!(
        code == Some(1) && rest.len() < 999 * line.len(),
        "{code:?} after {} bytes: {stderr}",
        rest.len()
    );
    assert!(
        stderr.contains("no broker can be reached") && stderr.contains(node.address()),
        "{stderr}"
    );
}

/// Merges timestamps 10 and 20 of one partition with 30 of another. A large `fetch.min.bytes`
/// delays the fetch of 20 by `wait_ms`, like a slow link.
fn merge_with_slow_fetch(wait_ms: i32, flags: &str) -> std::process::Output {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    ok(node, &["topic", "create", "t", "-p", "3"], b"");
    produce_at_times(node, "0", &[10, 20]);
    produce_at_times(node, "1", &[30]);
    // A consumer that has just reached the end of the other partition would otherwise send a fetch
    // without a wait.
    (0..2).for_each(|_| {
        proxy.modify_next(move |fetch: &mut FetchRequest| fetch.max_wait_ms = wait_ms)
    });
    let slow = format!(
        "-X max.partition.fetch.bytes=100 -X fetch.min.bytes=10000 -X fetch.max.wait.ms={wait_ms}"
    );
    klog(
        node,
        &format!("consume t --order time {flags} {slow}").split(' ').collect::<Vec<_>>(),
        b"",
    )
}

#[test]
fn time_order_waits_for_older_records_still_being_fetched() {
    let output = merge_with_slow_fetch(3_500, "--timeout 3s");
    assert!(output.status.success() && output.stdout == b"10\n20\n30\n", "{output:?}");
}

#[test]
fn time_order_does_not_fill_count_with_newer_records_on_timeout() {
    let output = merge_with_slow_fetch(30_000, "-e -c 2 --timeout 1s");
    assert!(output.status.code() == Some(1) && b"10\n".starts_with(&output.stdout), "{output:?}");
}

#[test]
fn time_order_is_not_blocked_by_an_empty_partition_on_timeout() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "3", "-c", "max.message.bytes=6000000"], b"");
    // The record is large enough that the partition gets paused at its end.
    ok(
        &node,
        &["produce", "t", "-p", "0", "-X", "max.request.size=6000000"],
        "x".repeat(5_000_000).as_bytes(),
    );
    ok(&node, &["produce", "t", "-p", "1"], b"last\n");
    check(
        &node,
        &[
            "consume",
            "t",
            "--order",
            "time",
            "-o",
            "0:9",
            "-c",
            "2",
            "-f",
            "%p ",
            "--timeout",
            "3s",
        ],
        "0 1 ",
    );
}

#[test]
fn truncated_segment_is_reported_immediately() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), &["--set", "log.roll.ms=1"]);
    produce_at_times(&node, "0", &[10, 20, 30]);
    node.stop();
    fs::File::options()
        .write(true)
        .open(dir.path().join(format!("t-0/{:020}.log", 1)))
        .unwrap()
        .set_len(65)
        .unwrap();
    let read = klog(
        &Node::open(dir.path(), &["--set", "log.retention.ms=-1"]),
        &["consume", "t", "-e"],
        b"",
    );
    let stderr = String::from_utf8_lossy(&read.stderr);
    assert_eq!((read.status.code(), &read.stdout[..]), (Some(1), &b"10\n"[..]), "{stderr}");
    assert!(stderr.contains("offset 1") && stderr.contains("damaged"), "{stderr}");
}

#[test]
fn blocked_stdout_does_not_count_against_timeout() {
    let node = Node::start();
    // Larger than a pipe's capacity, but smaller than the output buffer.
    let line = "a".repeat(100_000) + "\n";
    ok(&node, &["produce", "t"], line.as_bytes());
    let mut reading = ConsumeProcess::start(&node, &["t", "-c", "2", "--timeout", "8s"]);
    reading.stdout.fill_buf().unwrap();
    // This consumer has nothing to read. It serves as a timer of the same length.
    check(&node, &["consume", "t", "-o", "end", "--timeout", "8s"], "");
    reading.expect(&line);
    ok(&node, &["produce", "t"], b"last\n");
    reading.expect("last\n");
}

/// Regression test: each search window ended in a fetch that waited at the log end and blocked the
/// next window.
#[test]
fn tail_search_does_not_wait_for_new_records() {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=100).as_bytes());
    let waits = ["-X", "fetch.max.wait.ms=25000", "--timeout", "20s"];
    check(
        &node,
        &[&["consume", "t", "--tail", "1", "-e", "--grep", "v:^1$"][..], &waits].concat(),
        "1\n",
    );
}

#[test]
fn range_past_the_log_end_yields_no_earlier_records() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "0"], lines(0..=2).as_bytes());
    ok(&node, &["produce", "t", "-p", "1"], lines(0..=7).as_bytes());
    let mut reader = ConsumeProcess::start(&node, &["t", "-o", "7:8"]);
    reader.expect("7");
    ok(&node, &["produce", "t", "-p", "0"], lines(3..=9).as_bytes());
    assert_eq!(reader.wait().1, "7\n");
}

/// The CPU limit is several times the expected cost, but far below that of scanning all partitions
/// for each record.
#[test]
fn cpu_time_does_not_grow_quadratically_with_partitions() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "4000"], b"");
    let input: String = (0..20_000).map(|number| format!("{number}:{number}\n")).collect();
    ok(&node, &["produce", "wide", "-K", ":"], input.as_bytes());
    for (words, lines_count) in [
        ("-e", 20_000),
        ("-e --order time", 20_000),
        ("-e --order time -g readers", 20_000),
        ("-e --tail 9", 9),
    ] {
        let script =
            format!(r#"ulimit -t 8; exec "$0" -b {} consume wide {words}"#, node.address());
        let output = Command::new("bash")
            .args(["-c", &script, env!("CARGO_BIN_EXE_klog")])
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{words}: {}: {}",
            output.status,
            String::from_utf8_lossy(&output.stderr)
        );
        assert_eq!(output.stdout.lines().count(), lines_count, "{words}");
    }
}

/// Partition 0 is repeatedly paused for exceeding its share of the buffer, while a fetch of the
/// idle partitions would wait for a minute.
#[test]
fn resumed_partition_does_not_wait_behind_a_fetch_of_idle_ones() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "600"], b"");
    let line = format!("{}\n", "x".repeat(10_000));
    ok(
        &node,
        &["produce", "wide", "-p", "0", "-X", "batch.size=16384"],
        line.repeat(3_000).as_bytes(),
    );
    let mut consume = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    consume.args([
        "-b",
        node.address(),
        "consume",
        "wide",
        "--order",
        "time",
        "-c",
        "3000",
        "-X",
        "fetch.max.wait.ms=60000",
    ]);
    assert_eq!(
        consume.timeout(TEST_TIMEOUT / 2).assert().success().get_output().stdout.len(),
        line.len() * 3_000
    );
}

/// Each partition is paused once it is fully buffered, and the merge cannot continue until a fetch
/// confirms that it has no more.
#[test]
fn time_order_does_not_stall_after_each_sequentially_filled_partition() {
    let node = Node::start();
    ok(&node, &["topic", "create", "wide", "-p", "300"], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let value = vec![0; 300_000];
    for index in 0..300 {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1_000 + i64::from(index), None, Some(&value), &[]).unwrap();
        let request = Produce::to("wide").acks(1).batch(index, batch.finish()).build();
        until("the partition has a leader", TEST_TIMEOUT, || {
            (raw.call(9, &request).responses[0].partition_responses[0].error_code == 0)
                .then_some(())
        });
    }
    // Waiting for an empty fetch after only 40 of the partitions would exceed the timeout.
    let mut consume = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    consume.args([
        "-b",
        node.address(),
        "consume",
        "wide",
        "--order",
        "time",
        "-c",
        "300",
        "-f",
        "%p\n",
        "-X",
        "fetch.max.wait.ms=1500",
    ]);
    consume.timeout(TEST_TIMEOUT).assert().success().stdout(lines(0..=299));
}

#[test]
fn out_of_range_committed_offset_follows_auto_offset_reset() {
    let node = Node::start();
    ok(
        &node,
        &["produce", "t", "-J"],
        b"{\"value\":\"gone\"}\n\n{\"value\":\"old\",\"timestamp\":5}\n{\"value\":\"new\"}\n",
    );
    ok(&node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    let rejected =
        klog(&node, &["consume", "t", "-g", "g", "-e", "-X", "auto.offset.reset=none"], b"");
    assert!(
        String::from_utf8_lossy(&rejected.stderr).contains("offset 0 is out of range")
            && rejected.status.code() == Some(1)
    );
    let reset = run_words(&node, "consume t -g g -e -X auto.offset.reset=by_duration:PT1H", "");
    assert_eq!(reset.assert_failure(1, &["skipping to offset 2"]).stdout, "new\n");
}

#[test]
fn throttling_past_the_timeout_is_a_failure() {
    let node = Node::start();
    ok(&node, &["quota", "set", "--client-defaults", "consumer_byte_rate=100"], b"");
    // The burst allowance is 1,000 bytes and each further 100 cost a second, giving many short
    // throttles or one long one. Each `produce` writes one batch.
    for (topic, first_bytes) in [("short", 1000), ("long", 3000)] {
        for value in ["x".repeat(first_bytes), "y".repeat(1000)] {
            ok(&node, &["produce", topic, "-z", "none"], value.as_bytes());
        }
        let output = klog(
            &node,
            &["consume", topic, "--timeout", "6s", "-X", &format!("client.id={topic}")],
            b"",
        );
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1)
                && message.contains(&format!("{topic}-0 has more records")),
            "{output:?}"
        );
        assert!(message.contains("throttled by a broker quota"), "{output:?}");
    }
}

#[test]
fn bounded_read_waits_for_the_transactions_that_were_open_at_its_start() {
    let node = Node::start();
    ok(&node, &["produce", "t", "-k", "k"], b"first\n");
    let (producer, stdin) = open_transaction(&node, "t", "open");
    ok(&node, &["produce", "t", "-k", "k"], b"last\n");
    check(&node, &["consume", "t", "-e", "-c", "1"], "first\n");
    let all = "first\na\nb\nlast\n";
    let modes: [(&[&str], &str); 8] = [
        (&["-e"], all),
        (&["-e", "--order", "time", "-o", "1"], "a\nb\nlast\n"),
        (&["-e", "-g", "g"], all),
        (&["-e", "-g", "exec", "--exec", "cat"], all),
        (&["-e", "--share", "share"], all),
        (&["-e", "-o", "1:4"], "a\nb\nlast\n"),
        (&["-e", "--tail", "1"], "last\n"),
        (&["--last-per-key"], "last\n"),
    ];
    let mut consumers = modes.map(|(flags, _)| {
        ConsumeProcess::start(&node, &[&["t", "--timeout", "10m"], flags].concat())
    });
    for (consumer, (_, expected)) in consumers.iter_mut().zip(modes) {
        // A group waits for its reader before it waits for anything else.
        if expected.starts_with("first") {
            consumer.expect("first\n");
        }
        let mut notice = String::new();
        BufReader::new(consumer.child.stderr.as_mut().unwrap()).read_line(&mut notice).unwrap();
        assert!(
            notice.contains("1 of 4 because of an open transaction; waiting up to"),
            "{notice}"
        );
    }

    let output = klog(&node, &["consume", "t", "-e", "--timeout", "2s"], b"");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"first\n"[..]));
    assert!(stderr.contains("up to offset 1 of 4 because of an open transaction"), "{stderr}");
    drop(stdin);
    assert_eq!(wait_for_exit(producer).0, Some(0));
    for (mut consumer, (flags, expected)) in consumers.into_iter().zip(modes) {
        consumer.expect(expected.trim_start_matches("first\n"));
        let (code, rest, _) = consumer.wait();
        assert_eq!((code, rest.as_str()), (Some(0), ""), "{flags:?}");
    }
}

#[test]
fn last_commit_repairs_an_earlier_one_that_arrived_late() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    let until_committed = |expected: &str| {
        let exported = || klog(node, &["group", "export", "g"], b"").stdout;
        until(expected, TEST_TIMEOUT, || (exported() == expected.as_bytes()).then_some(()));
    };
    ok(node, &["produce", "t"], b"1\n");
    let mut member = ConsumeProcess::start(node, &["t", "-g", "g"]);
    member.expect("1\n");
    until_committed("t,0,1\n");
    let (sender, copies) = std::sync::mpsc::channel();
    proxy.before(ApiKey::OffsetCommit, move |request, _| sender.send(request.clone()).unwrap());
    for number in [2, 3] {
        ok(node, &["produce", "t"], format!("{number}\n").as_bytes());
        member.expect(&format!("{number}\n"));
        until_committed(&format!("t,0,{number}\n"));
    }

    let late = copies.recv().unwrap();
    let mut connection = std::net::TcpStream::connect(node.address()).unwrap();
    let len = u32::try_from(late.len()).unwrap();
    std::io::Write::write_all(&mut connection, &[&len.to_be_bytes()[..], &late].concat()).unwrap();
    until_committed("t,0,2\n");
    member.signal(Signal::SIGINT);
    assert_eq!(member.wait().0, Some(0));
    check(node, &["group", "export", "g"], "t,0,3\n");
}

#[test]
fn earlier_state_that_was_trimmed_entirely_is_reported() {
    let node = Node::start();
    ok(&node, &["produce", "t", "-K:"], b"a:1\nb:1\nc:1\nd:1\n");
    ok(&node, &["topic", "trim", "t", "-o", "3", "-y"], b"");
    run_words(&node, "consume t --last-per-key -o :2", "").assert_failure(1, &["may be missing"]);
}

#[test]
fn timeout_during_an_outage_is_a_failure() {
    let mut node = Node::start();
    ok(&node, &["produce", "t"], b"a\n");
    let mut consumer = ConsumeProcess::start(&node, &["t", "--timeout", "8s"]);
    consumer.expect("a\n");
    node.kill();
    let (code, _, stderr) = consumer.wait();
    assert!(code == Some(1) && stderr.contains("timed out during an outage"), "{stderr}");
}
