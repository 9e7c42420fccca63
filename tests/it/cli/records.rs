//! Round trips through `klog produce` and `klog consume`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Instant;

use klog::internal::protocol::records::{BatchBuilder, BatchOptions};

use crate::support::cli::{check, klog, lines, ok, run_with_closed_stdout};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT};

#[test]
fn lines_round_trip() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"first\n\n\nlast without newline");
    check(&node, &["consume", "t", "-e"], "first\n\n\nlast without newline\n");
    check(&node, &["consume", "t", "-o", "1:3", "-f", "%o=%s;"], "1=;2=;");
    check(&node, &["consume", "t", "-o", "-1", "-e"], "last without newline\n");
    ok(
        &node,
        &["produce", "keyed", "-K", ":", "-Z", "-H", "a=1", "-H", "a", "-H", "a="],
        b"k:v\nnone\nnull:\n",
    );
    check(
        &node,
        &["consume", "keyed", "-e", "-Z", "-f", "%k=%s %h\\n"],
        "k=v a=1,a=NULL,a=\nNULL=none a=1,a=NULL,a=\nnull=NULL a=1,a=NULL,a=\n",
    );
    check(&node, &["consume", "keyed", "-e", "--grep", "k:^k$"], "v\n");
}

#[test]
fn whole_flag_produces_one_record_per_input() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    ok(&node, &["produce", "t", "--whole"], b"a\n\nb\n");
    ok(
        &node,
        &["produce", "t", "--whole", &file("one", "1\n"), &file("empty", ""), &file("two", "2")],
        b"",
    );
    check(&node, &["consume", "t", "-e", "-f", "[%s]"], "[a\n\nb\n][1\n][][2]");
}

#[test]
fn json_lines_keep_their_partition() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "b", "-p", "3"], b"");
    ok(&node, &["topic", "create", "small"], b"");
    // murmur2 would send all of these to one partition.
    for partition in ["0", "1", "2"] {
        ok(
            &node,
            &["produce", "a", "-k", "same", "-p", partition],
            format!("to {partition}\n").as_bytes(),
        );
    }
    let all = ok(&node, &["consume", "a", "-e", "-J"], b"");
    let placed = |topic: &str| {
        let shown =
            String::from_utf8(ok(&node, &["consume", topic, "-e", "-f", "%p %k %v\\n"], b""))
                .unwrap();
        let mut shown: Vec<String> = shown.lines().map(str::to_owned).collect();
        shown.sort();
        shown
    };
    ok(&node, &["produce", "b", "-J"], &all);
    assert_eq!(placed("b"), ["0 same to 0", "1 same to 1", "2 same to 2"]);
    // Records for missing partitions are reported and saved. An explicit partitioner overrides
    // their partition.
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed").to_str().unwrap().to_owned();
    let output = klog(&node, &["produce", "small", "-J", "--failed", &failed], &all);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_eq!(placed("small"), ["0 same to 0"]);
    ok(&node, &["produce", "small", "-J", "--partitioner", "murmur2", "-l", &failed], b"");
    assert_eq!(placed("small"), ["0 same to 0", "0 same to 1", "0 same to 2"]);
    ok(&node, &["produce", "b", "-J", "-p", "2"], br#"{"partition":0,"value":"moved"}"#);
    assert!(placed("b").contains(&"2  moved".to_owned()), "{:?}", placed("b"));
}

#[test]
fn json_lines_keep_every_byte() {
    let node = Node::start();
    let input = concat!(
        r#"{"key":null,"value":"","headers":[],"timestamp":1}"#,
        "\n",
        r#"{"key":"","value":null,"headers":[{"name":"h","value":null},{"name":"h","value":""},{"name":"h","value":"x"}],"timestamp":2}"#,
        "\n",
        r#"{"key_b64":"/wA=","value":"null","headers":[{"name_b64":"/g==","value_b64":"/Q=="}],"timestamp":3}"#,
        "\n",
        r#"{"key":"é\n\u0001","value":"\"\\","timestamp":4}"#,
        "\n",
    );
    ok(&node, &["produce", "a", "-J"], input.as_bytes());
    let first = ok(&node, &["consume", "a", "-e", "-J"], b"");
    ok(&node, &["produce", "b", "-J"], &first);
    let second = ok(&node, &["consume", "b", "-e", "-J"], b"");
    let renamed = String::from_utf8(second).unwrap().replace(r#""topic":"b""#, r#""topic":"a""#);
    assert_eq!(String::from_utf8(first).unwrap(), renamed);
    assert!(
        renamed.contains(
            r#""key_b64":"/wA=","value":"null","headers":[{"name_b64":"/g==","value_b64":"/Q=="}]"#
        ),
        "{renamed}"
    );
}

#[test]
fn group_resumes_where_its_consumer_stopped() {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=9).as_bytes());
    for numbers in [1..=3, 4..=6, 7..=9] {
        check(&node, &["consume", "t", "-g", "three", "-c", "3"], &lines(numbers));
    }
    check(&node, &["consume", "t", "-g", "three", "-e"], "");
    // If the pipe's reader takes two lines and exits, exactly two records are committed.
    for numbers in [1..=2, 3..=4] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", node.address(), "consume", "t", "-g", "head"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut reader = BufReader::with_capacity(1, child.stdout.take().unwrap());
        let mut taken = String::new();
        for _ in 0..2 {
            reader.read_line(&mut taken).unwrap();
        }
        drop(reader);
        assert_eq!(taken, lines(numbers));
        assert!(child.wait().unwrap().success(), "a broken pipe is success");
    }
}

#[test]
fn errors_are_actionable() {
    let node = Node::start_with(&["--set", "auto.create.topics.enable=false"]);
    ok(&node, &["topic", "create", "there"], b"");
    let long = "x".repeat(40_000);
    for (arguments, status, message) in [
        (&["consume", "nothing", "-e"][..], 1, "topic 'nothing' does not exist"),
        (&["group", "describe", &long], 1, "32767 bytes"),
        (&["topic", "list", "-X", &format!("client.id={long}")], 2, "32767 bytes"),
        (&["consume", "t", "-X", "max.poll.interval.ms=0"], 2, "1 to 4294967295"),
        (
            &["consume", "t", "--timeout", "9999999999d"],
            2,
            "invalid --timeout '9999999999d': not a duration, or out of range",
        ),
        (&["topic", "copy", "there", "u", "--txn", ""], 2, "must not be empty"),
        (
            &["consume", "there", "-g", "g", "-X", "session.timeout.ms=1"],
            1,
            "group.min.session.timeout.ms",
        ),
        (&["produce", "nothing"], 1, "use --create"),
        (&["consume", "t", "-p", "0-200000"], 2, "at most 100000 can be listed"),
        (&["consume", "t", "-f", "%h{%h{%k}}"], 2, "nested %h"),
        (&["produce", "t", "-f", "%k{18446744073709551615}%v"], 2, "more than 4294967295 bytes"),
        (
            &["bench", "produce", "--size", "18446744073709551615"],
            2,
            "maximum request size is 104857600 bytes",
        ),
        (&["consume", "t", "-o", "foo"], 2, "invalid offset 'foo'"),
        (&["consume", "t", "-o", "@12:30"], 2, "invalid offset '@12:30'"),
        (&["consume", "t", "-f", "%q"], 2, "unknown placeholder %q"),
        (&["consume", "t", "-X", "no.such=1"], 2, "unknown property 'no.such'"),
        (&["topic", "delete", "t"], 1, "does not exist"),
        (&["produce", "t", "--nonsense"], 2, "--nonsense"),
    ] {
        let output = klog(&node, arguments, b"x\n");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        let typed = arguments.join(" ");
        assert_eq!(output.status.code(), Some(status), "{typed:.100}: {stderr:.1000}");
        assert!(stderr.contains(message), "{typed:.100}: {stderr:.1000}");
        assert!(output.stdout.is_empty(), "{typed:.100}");
    }
    let output = klog(&node, &["consume", "nothing", "-e", "--json"], b"");
    let error: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(error["error"]["code"], "unknown_topic");
}

/// `klog topic delete a b -y | grep -q deleted` must fail if one topic was not deleted.
#[test]
fn closed_stdout_does_not_hide_a_failure() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"a\n");
    ok(&node, &["consume", "t", "-e", "-g", "g"], b"");
    for (arguments, status) in [
        (&["topic", "create", "new", "t"][..], 1),
        (&["topic", "delete", "new", "missing", "-y", "--json"], 1),
        (&["produce", "t", "-J", "--json"], 1),
        (&["group", "describe", "g", "missing"], 1),
        (&["group", "describe", "g"], 0),
        // Closing stdout is the normal way to end `--watch`.
        (&["group", "describe", "g", "missing", "--watch"], 0),
    ] {
        assert_eq!(
            run_with_closed_stdout(&[&["-b", node.address()], arguments].concat(), b"no json\n"),
            Some(status),
            "{arguments:?}"
        );
    }
}

#[test]
fn an_unreachable_broker_fails_within_seconds() {
    let started = std::time::Instant::now();
    let output = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", "127.0.0.1:1", "consume", "t"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(stderr.contains("127.0.0.1:1") && stderr.contains("klog serve"), "{stderr}");
    assert!(started.elapsed() < std::time::Duration::from_secs(30));
}

#[test]
fn failed_records_are_saved_for_replay() {
    let node = Node::start();
    ok(&node, &["topic", "create", "small", "-c", "max.message.bytes=1000"], b"");
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed");
    let input = format!("{}\n", "x".repeat(5000));
    let output =
        klog(&node, &["produce", "small", "--failed", failed.to_str().unwrap()], input.as_bytes());
    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(stderr.contains("record 1") && stderr.contains("max.message.bytes"), "{stderr}");
    ok(&node, &["topic", "config", "set", "small", "max.message.bytes=100000"], b"");
    ok(&node, &["produce", "-J"], &std::fs::read(&failed).unwrap());
    check(&node, &["consume", "small", "-e"], &input);

    // An unparsable line is saved verbatim, and replaying it does not turn it into a record.
    let output = klog(
        &node,
        &["produce", "small", "-J", "--failed", failed.to_str().unwrap()],
        b"{\"value\":\"a\"}\n{bad \xff\n",
    );
    assert_eq!(output.status.code(), Some(1));
    let kept = std::fs::read(&failed).unwrap();
    let line: serde_json::Value = serde_json::from_slice(&kept).unwrap();
    assert_eq!((&line["line"], &line["input_b64"]), (&2.into(), &"e2JhZCD/".into()), "{line}");
    let output = klog(&node, &["produce", "small", "-J"], &kept);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("unparsable input: correct"),
        "{output:?}"
    );
    check(&node, &["consume", "small", "-e"], &format!("{input}a\n"));
}

/// The format's delimiter ends a record, so a malformed record affects no other and no field runs
/// into the next record.
#[test]
fn record_that_does_not_match_the_format_is_saved_and_skipped() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed");
    for (topic, format, input, stored, message) in [
        ("a", r"%p %v\n", "0 a\nx b\n0 c\n", "a\nc\n", "record 2: \"x\" is not a number"),
        ("b", r"%k %v\n", "a 1\nb\nc 3\n", "1\n3\n", "record 2: unexpected end of record"),
        (
            "c",
            r"[%v]\r\n",
            "[1]\r\n2]\r\n[3]\r\n",
            "1\n3\n",
            "record 2: expected \"[\", found \"2\"",
        ),
        // With a length prefix, the next record cannot be found after a malformed one.
        (
            "d",
            r"%p %V %v\n",
            "0 3 a\nb\nx 1 c\n0 1 d\n",
            "a\nb\n",
            "record 2: \"x\" is not a number; stopped reading",
        ),
    ] {
        let output = klog(
            &node,
            &["produce", topic, "-f", format, "--failed", failed.to_str().unwrap()],
            input.as_bytes(),
        );
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.code() == Some(1) && stderr.contains(message), "{format}: {stderr}");
        check(&node, &["consume", topic, "-e"], stored);
        let kept = std::fs::read_to_string(&failed).unwrap();
        assert_eq!(
            kept.matches("\"line\":2").count(),
            usize::from(topic != "d"),
            "{format}: {kept}"
        );
    }
}

/// Replaying the `--failed` file sends each record to its original destination.
#[test]
fn failed_file_names_topic_and_partition() {
    let node = Node::start_with(&["--set", "auto.create.topics.enable=false"]);
    ok(&node, &["topic", "create", "small", "-p", "2", "-c", "max.message.bytes=200"], b"");
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed");
    // The producer waits for a missing topic to be auto-created. Waiting once per record would
    // exceed the test's timeout.
    let mut input: String = (1..=20)
        .map(|number| format!("{{\"topic\":\"missing\",\"key\":\"k\",\"value\":\"{number}\"}}\n"))
        .collect();
    let large = "x".repeat(2000);
    input += &format!("{{\"topic\":\"small\",\"partition\":1,\"value\":\"{large}\"}}\n");
    input += &format!("{{\"topic\":\"small\",\"value\":\"{large}\"}}\n");
    input += "{\"topic\":\"small\",\"partition\":2,\"value\":\"v\"}\n{\"value\":\"nowhere\"}\n";
    let started = Instant::now();
    let output =
        klog(&node, &["produce", "-J", "--failed", failed.to_str().unwrap()], input.as_bytes());
    assert!(
        output.status.code() == Some(1) && started.elapsed() < TEST_TIMEOUT,
        "{:?}: {output:?}",
        started.elapsed()
    );
    let kept = std::fs::read(&failed).unwrap();
    let mut destinations: Vec<(u64, String)> = kept
        .split_inclusive(|byte| *byte == b'\n')
        .map(|line| serde_json::from_slice::<serde_json::Value>(line).unwrap())
        .map(|line| {
            (line["line"].as_u64().unwrap(), format!("{} {}", line["topic"], line["partition"]))
        })
        .collect();
    destinations.sort();
    let mut expected = vec!["\"missing\" null"; 20];
    expected.extend(["\"small\" 1", "\"small\" null", "\"small\" 2", "null null"]);
    assert_eq!(destinations.into_iter().map(|(_, place)| place).collect::<Vec<_>>(), expected);

    ok(&node, &["topic", "config", "set", "small", "max.message.bytes=100000"], b"");
    let output = klog(&node, &["produce", "-J", "--create"], &kept);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        stderr.contains("created topic 'missing'")
            && stderr.contains("22 records")
            && stderr.contains("2 not stored"),
        "{stderr}"
    );
    check(&node, &["consume", "missing", "-e", "--grep", "k:^k$"], &lines(1..=20));
    check(&node, &["consume", "small", "-p", "1", "-e", "-c", "1"], &format!("{large}\n"));
}

/// The file may be the input, through a pipe whose writer has not opened it yet.
#[test]
fn previous_failed_file_is_kept_until_the_input_is_read() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("failed");
    std::fs::write(&file, "before\n").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command
        .args(["-b", node.address(), "produce", "t", "-q", "--report", "%o\n", "--failed"])
        .arg(&file);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(b"a\n").unwrap();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "before\n");
    assert!(child.wait().unwrap().success());
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "");
}

#[test]
fn length_that_overflows_the_format_stops_before_the_record() {
    let node = Node::start();
    let long = "x".repeat(255);
    ok(&node, &["produce", "t"], format!("a\n{long}\nb\n").as_bytes());
    for how in [&["-g", "g"][..], &["--tail", "3"], &["--order", "time"]] {
        let read = klog(&node, &[&["consume", "t", "-e", "-f", "%V{big8}%v"], how].concat(), b"");
        let message = String::from_utf8_lossy(&read.stderr);
        assert!(
            message.contains("t-0, offset 1: size 255 exceeds the format's maximum of 254"),
            "{how:?}: {message}"
        );
        assert_eq!((read.status.code(), &read.stdout[..]), (Some(1), &b"\x01a"[..]), "{how:?}");
    }
    check(&node, &["consume", "t", "-e", "-g", "g"], &format!("{long}\nb\n"));
}

#[test]
fn negative_timestamp_is_printed_and_copied() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(-5000, None, Some(b"old"), &[]).unwrap();
    let request = Produce::to("t").timeout_ms(10_000).batch(0, batch.finish()).build();
    RawConnection::connect(node.address()).unwrap().call(9, &request);
    ok(&node, &["topic", "copy", "t", "u"], b"");
    check(&node, &["consume", "u", "-e", "-f", "%T %v"], "-5000 old");
}

#[test]
fn missing_timestamp_is_preserved_in_the_failed_file() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed");
    ok(&node, &["topic", "create", "compacted", "-c", "cleanup.policy=compact"], b"");
    klog(
        &node,
        &["produce", "compacted", "-f", "%T %v\\n", "--failed", failed.to_str().unwrap()],
        b"-1 keyless\n",
    );
    let line = std::fs::read_to_string(failed).unwrap();
    assert!(line.contains(r#""timestamp":-1"#), "{line}");
}
