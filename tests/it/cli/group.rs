//! `klog group`, and the committed offsets that `klog mirror` translates to another cluster.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::internal::protocol::api::k14_sync_group::SyncGroupRequest;
use klog::internal::protocol::api::k16_list_groups::{
    ListGroupsRequest, ListGroupsResponse, ResponseGroup,
};

use crate::support::cli::{check, klog, lines, ok, run_words};
use crate::support::member::Member;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Creates topic `t` with ten records at timestamps 10 to 100, of which group `g` consumes three.
fn read_three(node: &Node) {
    ok(node, &["topic", "create", "t"], b"");
    for number in 1..=10 {
        ok(
            node,
            &["produce", "t", "--allow-expired", "--timestamp", &(number * 10).to_string()],
            lines(number..=number).as_bytes(),
        );
    }
    ok(node, &["consume", "t", "-g", "g", "-c", "3"], b"");
}

fn committed(node: &Node, group: &str) -> String {
    String::from_utf8(ok(node, &["group", "export", group], b"")).unwrap()
}

#[test]
fn reset_supports_every_strategy() {
    let node = Node::start();
    read_three(&node);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("positions.csv");
    std::fs::File::create(&file).unwrap().write_all(b"t,0,6\n").unwrap();
    let from_file = format!("file:{}", file.display());
    ok(&node, &["group", "reset", "other", "--to", "9", "-t", "t", "-y"], b"");
    for (to, at) in [
        ("latest", 10),
        ("earliest", 0),
        ("7", 7),
        ("+2", 9),
        ("+100", 10),
        ("-4", 6),
        ("-100", 0),
        ("@45", 4),
        ("@1000000", 10),
        ("current", 10),
        ("99", 10),
        (&from_file, 6),
        ("group:other", 9),
        ("10", 10),
    ] {
        let shown = ok(&node, &["group", "reset", "g", "--to", to, "-y", "--json"], b"");
        let shown: serde_json::Value = serde_json::from_slice(&shown).unwrap();
        assert_eq!(shown["partitions"][0]["to"], at, "{to}: {shown}");
        assert_eq!(committed(&node, "g"), format!("t,0,{at}\n"), "{to}");
    }
    // A dry run, and a reset of explicit partitions.
    ok(&node, &["group", "reset", "g", "--to", "earliest", "--dry-run"], b"");
    assert_eq!(committed(&node, "g"), "t,0,10\n");
    ok(&node, &["group", "reset", "g", "--to", "2", "-t", "t:0", "-y"], b"");
    check(&node, &["consume", "t", "-g", "g", "-c", "1"], "3\n");
    for (arguments, status, message) in [
        (&["reset", "g", "--to", "sideways", "-y"][..], 2, "invalid offset 'sideways'"),
        (&["reset", "g", "--to", "file:/nowhere", "-y"], 1, "/nowhere"),
        (&["reset", "g", "--to", "99", "-y"], 1, "would skip all records in: t-0"),
        (&["reset", "g", "--to", "1"], 1, "without a terminal"),
        (&["reset", "nobody", "--to", "1", "-y"], 1, "no committed offsets"),
        (&["reset", "g", "--to", "1", "-t", "t:5", "-y"], 1, "there is no partition"),
        (&["export", "nobody"], 1, "no committed offsets"),
        (&["describe", "nobody"], 1, "group 'nobody' does not exist"),
    ] {
        let output = klog(&node, &[&["group"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start(node: &Node, arguments: &[&str]) -> (Running, BufReader<std::process::ChildStdout>) {
    let mut child = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", node.address()])
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let stdout = BufReader::new(child.stdout.take().unwrap());
    (Running(child), stdout)
}

#[test]
fn active_members_block_changes_until_they_are_removed() {
    let node = Node::start();
    read_three(&node);
    let (mut member, mut stdout) =
        start(&node, &["consume", "t", "-g", "g", "-X", "client.id=reader"]);
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "4\n");
    for arguments in [
        &["reset", "g", "--to", "earliest", "-y"][..],
        &["delete", "g", "-y"],
        &["forget", "g", "t", "-y"],
    ] {
        let output = klog(&node, &[&["group"], arguments].concat(), b"");
        assert_eq!(output.status.code(), Some(1), "{arguments:?}");
    }
    let described = ok(&node, &["group", "describe", "g", "--json"], b"");
    let described: serde_json::Value = serde_json::from_slice(&described).unwrap();
    assert_eq!(described["groups"][0]["members"][0]["client_id"], "reader", "{described}");
    let output = klog(&node, &["group", "kick", "g", "nobody", "-y"], b"");
    assert!(String::from_utf8_lossy(&output.stderr).contains("no member 'nobody'"), "{output:?}");
    ok(&node, &["group", "kick", "g", "reader", "-y"], b"");
    // A kicked member rejoins, so kill it before deleting the group.
    member.0.kill().unwrap();
    member.0.wait().unwrap();
    until("the group is empty", TEST_TIMEOUT, || {
        let _ = klog(&node, &["group", "kick", "g", "--all", "-y"], b"");
        klog(&node, &["group", "delete", "g", "-y"], b"").status.success().then_some(())
    });
    check(&node, &["group", "list", "--no-headers"], "");
}

#[test]
fn records_without_a_committed_offset_are_reported_with_the_lag() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["group", "reset", "g", "-t", "t:0", "--to", "earliest", "-y"], b"");
    let (_member, mut stdout) =
        start(&node, &["consume", "t", "-g", "g", "-X", "enable.auto.commit=false"]);
    ok(&node, &["produce", "t", "-p", "1"], b"a\nb\n");
    stdout.read_line(&mut String::new()).unwrap();
    for subcommand in ["list", "describe"] {
        let output = klog(&node, &["group", subcommand, "g"], b"");
        assert!(
            String::from_utf8_lossy(&output.stderr)
                .contains("excludes 2 records in partitions without a committed offset"),
            "{output:?}"
        );
    }
}

#[test]
fn describe_watch_prints_updates() {
    let node = Node::start();
    read_three(&node);
    let (_running, mut stdout) = start(&node, &["group", "describe", "g", "--watch", "--json"]);
    let mut lag = || {
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        serde_json::from_str::<serde_json::Value>(&line).unwrap()["groups"][0]["lag"]
            .as_i64()
            .unwrap()
    };
    assert_eq!(lag(), 7);
    ok(&node, &["consume", "t", "-g", "g", "-c", "2"], b"");
    until("the next update shows the new lag", TEST_TIMEOUT, || (lag() == 5).then_some(()));
}

#[test]
fn mirror_copies_topics_records_and_committed_offsets() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "other", "-p", "2", "-c", "retention.ms=600000000000"], b"");
    read_three(&from);
    // Delete two source records so that source and target offsets differ.
    ok(&from, &["topic", "trim", "t", "-o", "2", "-y"], b"");
    let mirror = |more: &[&str]| {
        let arguments = [&["mirror", from.address(), to.address(), "--json"], more].concat();
        let output = klog(&from, &arguments, b"");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    mirror(&["--dry-run"]);
    check(&to, &["topic", "list", "--no-headers"], "");
    let done = mirror(&["--groups", "g"]);
    assert_eq!((&done["records"], &done["groups"]), (&8.into(), &1.into()));
    check(
        &to,
        &["topic", "config", "get", "other", "retention.ms", "--no-headers"],
        "retention.ms\t600000000000\ttopic\n",
    );
    check(
        &to,
        &["consume", "t", "-e", "-f", "%o:%T=%s "],
        "0:30=3 1:40=4 2:50=5 3:60=6 4:70=7 5:80=8 6:90=9 7:100=10 ",
    );
    assert_eq!(committed(&to, "g"), "t,0,1\n");
    // A second run copies no duplicates, and translates an offset within the range that the first
    // run copied.
    ok(&from, &["consume", "t", "-g", "g", "-c", "2"], b"");
    ok(&from, &["produce", "t"], b"11\n");
    let done = mirror(&["--groups", "g"]);
    assert_eq!(done["records"], 1);
    assert_eq!(committed(&to, "g"), "t,0,3\n");
    check(&to, &["consume", "t", "-g", "g", "-e"], &lines(6..=11));
    for (arguments, status, message) in [
        (&[from.address(), from.address()][..], 2, "source and target are the same cluster"),
        (&[from.address(), "127.0.0.1:1"], 1, "target cluster"),
        (
            &[from.address(), to.address(), "-t", "nothing"],
            1,
            "topic 'nothing' does not exist in the source",
        ),
        (&[from.address(), to.address(), "-r", "-t", "("], 2, "invalid regular expression"),
    ] {
        let output = klog(&from, &[&["mirror"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

/// The consumers have moved to the target while the mirror still runs. A rewind would redeliver
/// their records.
#[test]
fn mirror_never_rewinds_a_group_in_the_target() {
    let from = Node::start();
    let to = Node::start();
    read_three(&from);
    let mirror = || ok(&from, &["mirror", from.address(), to.address(), "--groups", "g"], b"");
    mirror();
    assert_eq!(committed(&to, "g"), "t,0,3\n");
    ok(&to, &["consume", "t", "-g", "g", "-c", "4"], b"");
    mirror();
    assert_eq!(committed(&to, "g"), "t,0,7\n");
    // Now the source's offset is ahead again.
    ok(&from, &["consume", "t", "-g", "g", "-c", "5"], b"");
    mirror();
    assert_eq!(committed(&to, "g"), "t,0,8\n");
}

/// Progress recorded for one target does not apply to another target, or to a recreated topic.
#[test]
fn mirror_restarts_from_the_beginning_for_an_empty_target() {
    let from = Node::start();
    let to = Node::start();
    let other = Node::start();
    ok(&from, &["produce", "t"], lines(1..=3).as_bytes());
    let mirror = |target: &Node| {
        let done = ok(
            &from,
            &["mirror", from.address(), target.address(), "--groups", ".*", "--json"],
            b"",
        );
        let done: serde_json::Value = serde_json::from_slice(&done).unwrap();
        (done["records"].as_u64().unwrap(), done["groups"].as_u64().unwrap())
    };
    assert_eq!(mirror(&to), (3, 0));
    assert_eq!(mirror(&other), (3, 0));
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    assert_eq!(mirror(&to), (3, 0));
    assert_eq!(mirror(&to), (0, 0));
    // The topic is recreated by another client or by auto-creation.
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    ok(&to, &["topic", "create", "t"], b"");
    assert_eq!(mirror(&to), (3, 0));
    for target in [&to, &other] {
        check(target, &["consume", "t", "-e"], &lines(1..=3));
    }
    // The recreated topic has a record, but not the mirrored ones.
    ok(&to, &["topic", "delete", "t", "-y"], b"");
    ok(&to, &["produce", "t"], b"own\n");
    let output = klog(&from, &["mirror", from.address(), to.address()], b"");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success()
            && stderr.contains("appending all source records")
            && stderr.contains("are not empty: t\n"),
        "{stderr}"
    );
    check(&to, &["consume", "t", "-e"], &format!("own\n{}", lines(1..=3)));
}

/// By default an empty group's offsets expire after a week, after which the mirror would copy
/// everything again.
#[test]
fn mirror_progress_is_retained_for_years() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], lines(1..=3).as_bytes());
    ok(&from, &["mirror", from.address(), to.address()], b"");
    let commits = ok(
        &from,
        &["consume", "__consumer_offsets", "-e", "--grep", "k:klog-mirror", "-f", "%v\n"],
        b"",
    );
    let commits: Vec<serde_json::Value> = commits
        .split_inclusive(|byte| *byte == b'\n')
        .map(|line| serde_json::from_slice(line).unwrap())
        .collect();
    let commit = commits.last().unwrap();
    let kept_ms =
        commit["expire_timestamp"].as_i64().unwrap() - commit["commit_timestamp"].as_i64().unwrap();
    assert!(kept_ms > 10 * 365 * 24 * 3_600_000, "{commit}");
}

/// The warning appears once, although the mirror polls every few seconds.
#[test]
fn mirror_skips_a_group_with_active_members_in_the_target() {
    let from = Node::start();
    let to = Node::start();
    read_three(&from);
    ok(&from, &["mirror", from.address(), to.address()], b"");
    let (_member, mut stdout) =
        start(&to, &["consume", "t", "-g", "g", "-X", "enable.auto.commit=false"]);
    stdout.read_line(&mut String::new()).unwrap();
    let mut mirror = Command::new(env!("CARGO_BIN_EXE_klog"));
    mirror.args(["mirror", from.address(), to.address(), "--groups", "g", "--follow", "--json"]);
    let mut mirror = Running(mirror.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
    let mut message = BufReader::new(mirror.0.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(message.next().unwrap().starts_with("klog: started mirroring "));
    assert_eq!(
        message.next().unwrap(),
        "klog: skipping group 'g': it has active members in the target"
    );
    // Each of these messages marks the end of another poll.
    for topic in ["u", "v"] {
        ok(&from, &["topic", "create", topic], b"");
        assert_eq!(message.next().unwrap(), format!("klog: new in the source: {topic}"));
    }
    nix::sys::signal::kill(
        nix::unistd::Pid::from_raw(mirror.0.id().cast_signed()),
        nix::sys::signal::Signal::SIGTERM,
    )
    .unwrap();
    let done: serde_json::Value = serde_json::from_reader(mirror.0.stdout.take().unwrap()).unwrap();
    assert_eq!((&done["records"], &done["groups"]), (&0.into(), &0.into()), "{done}");
}

/// An unauthorized topic looks like a deleted one, but its recorded progress is valid again once
/// access returns.
#[test]
fn mirror_writes_no_duplicates_after_temporary_authorization_failure() {
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let to =
        Node::start_with(&["--set", authorizer, "--set", "allow.everyone.if.no.acl.found=true"]);
    let from = Node::start();
    ok(&from, &["produce", "t"], lines(1..=3).as_bytes());
    let mirror = ["mirror", from.address(), to.address()];
    ok(&from, &mirror, b"");
    ok(&to, &["acl", "add", "all", "--user", "*", "--topic", "t", "--deny"], b"");
    let output = klog(&from, &mirror, b"");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.code() == Some(1) && stderr.contains("topic 't' in the target"),
        "{stderr}"
    );
    ok(&to, &["acl", "remove", "--topic", "t", "-y"], b"");
    ok(&from, &mirror, b"");
    check(&to, &["consume", "t", "-e"], &lines(1..=3));
}

/// Each of the two batches exceeds the quota, so the second arrives minutes after the first.
#[test]
fn interrupted_mirror_and_copy_report_an_incomplete_run() {
    let from = Node::start();
    let to = Node::start();
    for _ in 0..2 {
        ok(&from, &["produce", "t", "-z", "none"], &[b'x'; 300_000]);
    }
    for (client, words, target, topic) in [
        ("one", &["mirror", from.address(), to.address()][..], &to, "t"),
        ("two", &["topic", "copy", "t", "u"], &from, "u"),
    ] {
        ok(&from, &["quota", "set", "--client-id", client, "consumer_byte_rate=10"], b"");
        let child = Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["--json", "-b", from.address(), "-X", &format!("client.id={client}")])
            .args(words)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        until("the first is there", TEST_TIMEOUT, || {
            (klog(target, &["consume", topic, "-e", "-f", "%o"], b"").stdout == b"0").then_some(())
        });
        nix::sys::signal::kill(
            nix::unistd::Pid::from_raw(child.id().cast_signed()),
            nix::sys::signal::Signal::SIGTERM,
        )
        .unwrap();
        let ended = child.wait_with_output().unwrap();
        let message: serde_json::Value = serde_json::from_slice(&ended.stdout).unwrap();
        assert_eq!(
            (ended.status.code(), &message["records"], &message["errors"][0]["code"]),
            (Some(1), &1.into(), &"interrupted".into()),
            "{message}"
        );
    }
}

/// Only the target requires SASL, and its profile holds the credentials.
#[test]
fn mirror_accepts_a_profile_for_each_cluster() {
    let from = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let sasl = ["--set", "sasl.enabled.mechanisms=SCRAM-SHA-512", "--first-user", "admin"];
    let to = Node::open_with_env(&dir.path().join("data"), &sasl, ("KLOG_NEW_PASSWORD", "secret"));
    ok(&from, &["produce", "t"], b"a\n");
    let klog = |words: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(words)
            .env("XDG_CONFIG_HOME", dir.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let login = [
        "security.protocol=SASL_PLAINTEXT",
        "sasl.mechanism=SCRAM-SHA-512",
        "sasl.username=admin",
        "sasl.password=secret",
    ];
    let properties: Vec<&str> = login.iter().flat_map(|property| ["-X", property]).collect();
    klog(&[&["profile", "set", "secured", "-b", to.address()], &properties[..]].concat());
    // A password in the environment is meant for the other cluster.
    let mut mirror = Command::new(env!("CARGO_BIN_EXE_klog"));
    mirror
        .args(["mirror", from.address(), "secured"])
        .env("XDG_CONFIG_HOME", dir.path())
        .env("KLOG_SASL_PASSWORD", "another");
    assert!(mirror.status().unwrap().success());
    klog(&[
        "profile",
        "set",
        "secured",
        "-X",
        "sasl.jaas.config=module required username=admin password=secret;",
    ]);
    assert!(mirror.status().unwrap().success());
    assert_eq!(klog(&["--profile", "secured", "consume", "t", "-e"]), "a\n");
    // The current profile's credentials are used only for that profile's brokers.
    klog(&["profile", "use", "secured"]);
    assert_eq!(klog(&["-b", from.address(), "consume", "t", "-e"]), "a\n");
    assert_eq!(klog(&["-b", to.address(), "consume", "t", "-e"]), "a\n");
    assert_eq!(
        klog(&["-b", &format!("SASL_PLAINTEXT://{}", to.address()), "consume", "t", "-e"]),
        "a\n"
    );
    // A different host name counts as a different broker. The error suggests `--profile`.
    let other_name = format!("localhost:{}", to.port());
    let output = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", &other_name, "topic", "list"])
        .env("XDG_CONFIG_HOME", dir.path())
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.code() == Some(1) && stderr.contains("--profile secured with -b"),
        "{stderr}"
    );
    assert_eq!(
        klog(&[
            "-b",
            &other_name,
            "--profile",
            "secured",
            "topic",
            "list",
            "--names",
            "--no-headers"
        ]),
        "t\n"
    );
}

/// `b.1` and `b_1` collide in metric names, so the target rejects the second.
#[test]
fn mirror_continues_after_the_target_rejects_a_topic() {
    let from = Node::start();
    let to = Node::start();
    for topic in ["a", "b.1", "c"] {
        ok(&from, &["produce", topic], b"x\n");
    }
    ok(&to, &["topic", "create", "b_1"], b"");
    let output = klog(&from, &["mirror", from.address(), to.address()], b"");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.code() == Some(1) && stderr.contains("topic 'b.1' in the target"),
        "{stderr}"
    );
    check(&to, &["consume", "a", "c", "-e"], "x\nx\n");
}

#[test]
fn following_mirror_survives_topic_deletion() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["produce", "t"], b"a\n");
    ok(&from, &["produce", "u"], b"a\n");
    let mut mirror = Command::new(env!("CARGO_BIN_EXE_klog"));
    mirror
        .args(["mirror", from.address(), to.address(), "-t", "t", "-t", "u", "--follow"])
        .stderr(Stdio::piped());
    let mut mirror = Running(mirror.spawn().unwrap());
    let mut message = BufReader::new(mirror.0.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mirrored = |topic: &str, expected: &str| {
        until("it is mirrored", TEST_TIMEOUT, || {
            (klog(&to, &["consume", topic, "-e"], b"").stdout == expected.as_bytes()).then_some(())
        });
    };
    let mut delete = |topic: &str| {
        ok(&from, &["topic", "delete", topic, "-y"], b"");
        assert!(
            message.any(|line| line.contains(&format!("deleted in the source: {topic}"))),
            "{topic}"
        );
    };
    mirrored("u", "a\n");
    delete("u");
    ok(&from, &["produce", "t"], b"b\n");
    mirrored("t", "a\nb\n");
    // With all its topics deleted, the mirror waits for them to be recreated.
    delete("t");
    for topic in ["t", "u"] {
        ok(&from, &["produce", topic], b"c\n");
    }
    mirrored("t", "a\nb\nc\n");
    mirrored("u", "a\nc\n");
    nix::sys::signal::kill(
        nix::unistd::Pid::from_raw(mirror.0.id().cast_signed()),
        nix::sys::signal::Signal::SIGTERM,
    )
    .unwrap();
    assert!(mirror.0.wait().unwrap().success());
}

#[test]
fn following_mirror_picks_up_new_partitions_and_stops_on_sigterm() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "t"], b"");
    ok(&from, &["produce", "t"], lines(1..=10).as_bytes());
    let mirror = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["mirror", from.address(), to.address(), "--follow", "--json"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mirrored = |count: u32| {
        let count = count.to_string();
        until("the topic is mirrored", TEST_TIMEOUT, || {
            let output = klog(&to, &["consume", "t", "-c", &count, "--timeout", "20s"], b"");
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        })
    };
    assert_eq!(mirrored(10), lines(1..=10));
    ok(&from, &["produce", "t"], lines(11..=20).as_bytes());
    assert_eq!(mirrored(20), lines(1..=20));
    // New topics and new partitions are mirrored too.
    ok(&from, &["topic", "create", "u"], b"");
    ok(&from, &["produce", "u"], lines(1..=3).as_bytes());
    ok(&from, &["topic", "grow", "t", "2"], b"");
    ok(&from, &["produce", "t", "-p", "1"], b"added\n");
    for (topic, partition, expected) in [("u", "0", lines(1..=3)), ("t", "1", "added\n".to_owned())]
    {
        let count = expected.lines().count().to_string();
        until("what came later is mirrored", TEST_TIMEOUT, || {
            let output = klog(
                &to,
                &["consume", topic, "-p", partition, "-c", &count, "--timeout", "1s"],
                b"",
            );
            output
                .status
                .success()
                .then(|| assert_eq!(String::from_utf8(output.stdout).unwrap(), expected))
        });
    }
    let pid = nix::unistd::Pid::from_raw(mirror.id().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    let ended = mirror.wait_with_output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
    let done: serde_json::Value = serde_json::from_slice(&ended.stdout).unwrap();
    assert_eq!(done["records"], 24);
    // Progress was saved on shutdown, so the next run copies nothing.
    let again = ok(&from, &["mirror", from.address(), to.address(), "--json"], b"");
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&again).unwrap()["records"], 0);
    check(&to, &["consume", "t", "-p", "0", "-e"], &lines(1..=20));
}

#[test]
fn dry_run_reports_what_would_fail() {
    let node = Node::start();
    read_three(&node);
    ok(&node, &["topic", "create", "other"], b"");
    let check = |words: &str, code: i32, message: &str| {
        let output =
            klog(&node, &format!("group {words} --dry-run").split(' ').collect::<Vec<_>>(), b"");
        assert!(
            output.status.code() == Some(code)
                && String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
    };
    check("reset g --to +2 -t t -t other", 0, "no offset to reset to: other-0");
    check("reset g --to +2 -t other", 1, "--to earliest");
    check("delete nobody", 1, "group 'nobody' does not exist");
    let (_member, mut stdout) = start(&node, &["consume", "t", "-g", "g"]);
    stdout.read_line(&mut String::new()).unwrap();
    check("delete g", 1, "NON_EMPTY_GROUP");
    check("forget g t", 1, "GROUP_SUBSCRIBED_TO_TOPIC");
}

/// Apache Kafka lists share and streams groups even if the APIs that describe them are disabled.
/// The classic and consumer group APIs describe them as nonexistent.
#[test]
fn share_and_streams_groups_are_not_reported_as_dead() {
    let proxy = ProxiedNode::start();
    let group = |name: &str, kind: &str, state: &str| ResponseGroup {
        group_id: name.to_owned(),
        protocol_type: kind.to_lowercase(),
        group_state: state.to_owned(),
        group_type: kind.to_owned(),
    };
    let groups = vec![
        group("app", "Streams", "Stable"),
        group("over", "Streams", "Empty"),
        group("queue", "Share", "Empty"),
    ];
    proxy.mock::<ListGroupsRequest>(ListGroupsResponse { groups, ..ListGroupsResponse::default() });
    ok(&proxy.node, &["topic", "create", "t"], b"");
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let json = |words: &[&str]| {
        serde_json::from_slice::<serde_json::Value>(&ok(
            &proxy.node,
            &[words, &["--json"]].concat(),
            b"",
        ))
        .unwrap()
    };
    for (subcommand, name, want) in [
        ("list", "app", r#""Stable" "streams" null"#),
        ("list", "over", r#""Empty" "streams" 0"#),
        ("describe", "app", r#""Stable" "streams" null"#),
    ] {
        let shown = &json(&["group", subcommand, name])["groups"][0];
        assert_eq!(format!("{} {} {}", shown["state"], shown["type"], shown["members"]), want);
    }
    for (words, message) in [
        (&["kick", "app", "--all", "-y"][..], "is a streams group"),
        (
            &["reset", "app", "--to", "0", "-t", "t", "--dry-run"],
            "is Stable and has active members",
        ),
        (&["delete", "app", "--dry-run"], "NON_EMPTY_GROUP"),
        (&["export", "queue"], "has no committed offsets"),
        (&["forget", "queue", "t", "--dry-run"], "has no committed offsets"),
        (&["reset", "other", "--to", "group:queue", "--dry-run"], "has no committed offsets"),
        (&["describe", "none"], "group 'none' does not exist"),
    ] {
        let output = klog(&proxy.node, &[&["group"], words].concat(), b"");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains(message), "{words:?}: {said}");
    }
    let target = Node::start();
    let mirrored =
        klog(&proxy.node, &["mirror", &proxy.address, target.address(), "--groups", "queue"], b"");
    assert!(
        !mirrored.status.success()
            && String::from_utf8_lossy(&mirrored.stderr).contains("is a share group"),
        "{mirrored:?}"
    );
    ok(&proxy.node, &["group", "reset", "over", "--to", "0", "-t", "t", "--dry-run"], b"");
}

#[test]
fn connect_workers_are_not_shown_as_consumers_without_partitions() {
    let node = Node::start_with(&["--set", "group.initial.rebalance.delay.ms=0"]);
    ok(&node, &["topic", "create", "t"], b"");
    let join = JoinGroupRequest {
        group_id: "workers".to_owned(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "connect".to_owned(),
        protocols: vec![RequestProtocol {
            name: "sessioned".to_owned(),
            ..RequestProtocol::default()
        }],
        ..JoinGroupRequest::default()
    };
    // This makes the node create the coordinator's topic.
    klog(&node, &["group", "describe", "workers"], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let joined = until("it has joined", TEST_TIMEOUT, || {
        Some(raw.call(3, &join)).filter(|joined| joined.error_code == 0)
    });
    let generation_id = joined.generation_id;
    let member_id = joined.member_id;
    raw.call(
        2,
        &SyncGroupRequest {
            group_id: join.group_id,
            generation_id,
            member_id,
            ..SyncGroupRequest::default()
        },
    );
    let shown =
        |subcommand| String::from_utf8(ok(&node, &["group", subcommand, "workers"], b"")).unwrap();
    assert!(shown("list").contains("\tconnect/sessioned\t"), "{}", shown("list"));
    assert!(shown("describe").ends_with("\t-\n"), "{}", shown("describe"));
    run_words(&node, "consume t -g workers -e", "")
        .assert_failure(1, &["not consumers, but of the type 'connect'", "choose another with -g"]);
}

#[test]
fn refused_consumer_learns_the_assignor_of_the_group() {
    let node = Node::start_with(&["--set", "group.initial.rebalance.delay.ms=0"]);
    ok(&node, &["produce", "t"], b"1\n");
    ok(&node, &["group", "reset", "g", "--to", "0", "-t", "t", "-y"], b"");
    let mut member = Member::join(RawConnection::connect(node.address()).unwrap(), "g", &["t"]);
    member.sync(&[("t", 0)]);

    let words = "consume t -g g -e -X partition.assignment.strategy=roundrobin";
    let refused = run_words(&node, words, "")
        .assert_failure(1, &["use the assignor 'range'", "partition.assignment.strategy=range"]);
    assert!(!refused.stderr.contains("Streams"), "{}", refused.stderr);
}

/// librdkafka commits no offset for a partition from which it has consumed nothing.
#[test]
fn partition_without_a_committed_offset_is_reported() {
    let node = Node::start();
    let message = |words: &[&str]| String::from_utf8(klog(&node, words, b"").stderr).unwrap();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    for group in ["g", "saved"] {
        ok(&node, &["group", "reset", group, "-t", "t:0", "--to", "0", "-y"], b"");
    }
    ok(&node, &["produce", "t", "-p", "1"], b"1\n2\n3\n");
    let words = "excludes 3 records in partitions without a committed offset";
    until(words, TEST_TIMEOUT, || {
        message(&["group", "describe", "g"]).contains(words).then_some(())
    });
    ok(&node, &["group", "reset", "g", "--to", "latest", "-y"], b"");
    check(&node, &["group", "export", "g"], "t,0,0\nt,1,3\n");
    assert!(
        message(&["group", "reset", "g", "--to", "group:saved", "-y"])
            .contains("no offset to reset to: t-1")
    );
}

#[test]
fn resetting_one_offset_of_a_copy_recommits_all_of_them() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["topic", "copy", "t", "u", "--txn", "c"], b"");
    until("they are committed", TEST_TIMEOUT, || {
        (klog(&node, &["group", "export", "c"], b"").stdout == b"t,0,0\nt,1,0\n").then_some(())
    });
    let commits_count = || {
        ok(
            &node,
            &["consume", "__consumer_offsets", "-e", "--isolation", "uncommitted", "-f", "."],
            b"",
        )
        .len()
    };
    let before = commits_count();
    ok(&node, &["group", "reset", "c", "-t", "t:0", "--to", "current", "-y"], b"");
    assert_eq!(commits_count(), before + 2);
    // The copy would ignore an offset that it did not commit itself.
    ok(&node, &["topic", "grow", "t", "3"], b"");
    ok(&node, &["group", "reset", "c", "--to", "latest", "-y"], b"");
    check(&node, &["group", "export", "c"], "t,0,0\nt,1,0\n");
}
