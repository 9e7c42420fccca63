//! `klog log` on intact and corrupt log directories written by klog and by Apache Kafka.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Output;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

use crate::support::Node;
use crate::support::cli::{check, lines, ok, run_with_closed_stdout};
use crate::support::golden::OLD_MESSAGE;

fn log(arguments: &[&str]) -> Output {
    assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
        .arg("log")
        .args(arguments)
        .output()
        .unwrap()
}

#[track_caller]
fn shown(arguments: &[&str]) -> String {
    let output = log(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn golden() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/kafka-data")
}

/// Extracts the value of `name` from a line of `kafka-dump-log` output.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    line.split(&format!("{name}: ")).nth(1).unwrap().split_whitespace().next().unwrap()
}

#[test]
fn dump_of_a_kafka_log_dir_matches_kafka_dump_log() {
    let golden = golden();
    let dump = fs::read_to_string(golden.with_extension("dump.txt")).unwrap();
    for partition in ["mixed-0", "__consumer_offsets-0", "__transaction_state-0"] {
        let sections = dump.split("Dumping ").filter(|section| {
            section.starts_with(&format!("{partition}/")) && section.contains(".log\n")
        });
        let theirs: Vec<String> = sections
            .flat_map(str::lines)
            .filter(|line| line.starts_with("baseOffset: "))
            .map(|line| {
                ["baseOffset", "lastOffset", "count", "position", "size", "crc", "producerId"]
                    .map(|name| field(line, name))
                    .join(" ")
            })
            .collect();
        let ours = shown(&["dump", golden.join(partition).to_str().unwrap(), "--json"]);
        let ours: Vec<String> = ours
            .lines()
            .map(|line| {
                let batch: serde_json::Value = serde_json::from_str(line).unwrap();
                let producer = batch["producer"]["id"].as_i64().unwrap_or(-1);
                format!(
                    "{} {} {} {} {} {} {producer}",
                    batch["first"],
                    batch["last"],
                    batch["records"],
                    batch["position"],
                    batch["bytes"],
                    batch["crc"]
                )
            })
            .collect();
        assert_eq!(ours, theirs, "{partition}");
    }
    let verified = shown(&["verify", golden.to_str().unwrap(), "--no-headers"]);
    assert!(verified.contains("mixed-0\t2\t14\t66\t0\t65\t"), "{verified}");
    let records = shown(&["dump", golden.join("mixed-0").to_str().unwrap(), "-f", "%o %v{json}\n"]);
    assert_eq!((records.lines().count(), records.lines().next()), (66, Some("0 \"plain 0\"")));
    let transactions =
        shown(&["dump", golden.join("__transaction_state-0").to_str().unwrap(), "-J"]);
    assert!(
        transactions.lines().last().unwrap().contains(r#""state":"CompleteCommit""#),
        "{transactions}"
    );
}

#[test]
fn repair_removes_corruption_and_the_broker_serves_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &["--set", "log.index.interval.bytes=0"]);
    ok(&node, &["topic", "create", "t"], b"");
    for number in 1..=5 {
        ok(&node, &["produce", "t"], lines(number..=number).as_bytes());
    }
    let path = data.to_str().unwrap();
    // While a broker uses the directory, it can be verified but not repaired.
    shown(&["verify", path]);
    let output = log(&["repair", path, "-y"]);
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("a broker is using"),
        "{output:?}"
    );
    node.stop();

    let segment = data.join("t-0/00000000000000000000.log");
    let whole = fs::read(&segment).unwrap();
    let batch_len = whole.len() / 5;
    let mut bytes = whole.clone();
    bytes[batch_len + 65] ^= 1;
    fs::write(&segment, [&bytes[..], b"torn"].concat()).unwrap();
    let output = log(&["verify", path, "--no-headers"]);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    for message in [
        format!("byte {batch_len}: {batch_len} bytes before the next batch are not a valid batch"),
        "4 bytes up to the end".to_owned(),
    ] {
        assert!(stderr.contains(&message), "{message}: {stderr}");
    }
    assert_eq!(
        run_with_closed_stdout(&["log", "verify", path], b""),
        Some(1),
        "whether or not somebody reads the table"
    );
    let output = log(&["dump", segment.to_str().unwrap(), "-f", "%o=%s "]);
    assert_eq!(
        (output.status.code(), String::from_utf8_lossy(&output.stdout).as_ref()),
        (Some(1), "0=1 2=3 3=4 4=5 ")
    );

    let planned = shown(&["repair", path, "--dry-run", "--json"]);
    let planned: serde_json::Value = serde_json::from_str(&planned).unwrap();
    assert_eq!(
        planned["repairs"].as_array().unwrap().len(),
        4,
        "two pieces and two indexes: {planned}"
    );
    assert_eq!(fs::read(&segment).unwrap().len(), whole.len() + 4, "a dry run changes nothing");
    let output = log(&["repair", path]);
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("without a terminal"),
        "{output:?}"
    );
    shown(&["repair", path, "-y"]);
    assert_eq!(
        fs::read(&segment).unwrap(),
        [&whole[..batch_len], &whole[2 * batch_len..]].concat()
    );
    assert_eq!(
        fs::read(segment.with_extension(format!("log.damaged-{batch_len}"))).unwrap(),
        bytes[batch_len..2 * batch_len]
    );
    shown(&["verify", path]);

    let node = Node::open(&data, &[]);
    check(&node, &["consume", "t", "-e", "-f", "%o=%s "], "0=1 2=3 3=4 4=5 ");
    ok(&node, &["produce", "t"], b"6\n");
    check(&node, &["consume", "t", "-o", "-1", "-e", "-f", "%o=%s "], "5=6 ");
}

#[test]
fn dump_continues_after_a_batch_with_undecodable_records() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), &[]);
    (1..=3)
        .for_each(|number| drop(ok(&node, &["produce", "t"], lines(number..=number).as_bytes())));
    node.stop();
    let segment = dir.path().join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    let batch_len = bytes.len() / 3;
    let second = &mut bytes[batch_len..2 * batch_len];
    // Set the gzip attribute on uncompressed records, and fix the checksum.
    second[22] |= 1;
    let crc = crc_fast::crc32_iscsi(&second[21..]);
    second[17..21].copy_from_slice(&crc.to_be_bytes());
    fs::write(&segment, bytes).unwrap();
    let output = log(&["dump", segment.to_str().unwrap(), "-f", "%s "]);
    assert_eq!(
        (output.status.code(), String::from_utf8_lossy(&output.stdout).as_ref()),
        (Some(1), "1 3 ")
    );
    assert!(
        String::from_utf8_lossy(&output.stderr).contains(&format!("byte {batch_len}")),
        "{output:?}"
    );
    // Add a problem that can be repaired.
    fs::write(segment.with_file_name("leader-epoch-checkpoint"), b"0\n1\n\xff\n").unwrap();
    let repaired = log(&["repair", dir.path().to_str().unwrap(), "-y"]);
    assert_eq!(repaired.status.code(), Some(1), "{repaired:?}");
    assert!(
        String::from_utf8_lossy(&repaired.stderr).contains("1 problem cannot be repaired"),
        "{repaired:?}"
    );
    assert!(!segment.with_file_name("leader-epoch-checkpoint").exists());
    let again = log(&["repair", dir.path().to_str().unwrap(), "-y"]);
    assert!(
        again.status.code() == Some(1)
            && !String::from_utf8_lossy(&again.stderr).contains("nothing to repair"),
        "{again:?}"
    );
}

#[test]
fn dump_stops_at_a_length_that_overflows_its_format() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), &[]);
    ["a".to_owned(), "x".repeat(300), "b".to_owned()]
        .iter()
        .for_each(|value| drop(ok(&node, &["produce", "t"], value.as_bytes())));
    node.stop();
    let output = log(&["dump", dir.path().join("t-0").to_str().unwrap(), "-f", "%V{big8}%v"]);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"\x01a"[..]));
    assert!(String::from_utf8_lossy(&output.stderr).contains("{big32}"), "{output:?}");
}

/// Apache Kafka locks its log directory with a POSIX record lock, as Java does.
#[test]
fn log_dir_locked_by_kafka_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    fs::create_dir_all(data.join("t-0")).unwrap();
    File::create(data.join("t-0/00000000000000000000.log")).unwrap();
    let lock = File::create(data.join(".lock")).unwrap();
    let whole = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as i16,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    fcntl(&lock, FcntlArg::F_SETLK(&whole)).unwrap();
    let output = log(&["repair", data.to_str().unwrap(), "-y"]);
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("a broker is using"),
        "{output:?}"
    );
    // A node rejects a partition without metadata regardless of the lock, so remove it.
    fs::remove_dir_all(data.join("t-0")).unwrap();
    let serve = &["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()];
    let output = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog")).args(serve).output().unwrap();
    assert_ne!(output.status.code(), Some(0), "{output:?}");
    drop(lock);
    // Kafka can see klog's lock too.
    let node = Node::open(&data, &[]);
    let mut seen = whole;
    fcntl(File::open(data.join(".lock")).unwrap(), FcntlArg::F_GETLK(&mut seen)).unwrap();
    assert_eq!(seen.l_pid, node.pid().cast_signed());
}

#[test]
fn invalid_paths_and_formats_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    fs::create_dir(dir.path().join("backup-2024")).unwrap();
    for (arguments, status, message) in [
        (&["verify", path][..], 1, "no partition directories found"),
        (&["verify", "/nowhere/at/all"], 1, "/nowhere/at/all"),
        (&["dump", "/etc/passwd"], 1, "not the .log file"),
        (&["dump", path, "-f", "%q"], 2, "unknown placeholder %q"),
        (&["dump", path, "-J", "-f", "%o"], 2, "-f and -J"),
    ] {
        let output = log(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

#[test]
fn valid_legacy_messages_are_not_treated_as_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let partition = dir.path().join("old-0");
    fs::create_dir(&partition).unwrap();
    let segment = partition.join("00000000000000000000.log");
    fs::write(&segment, OLD_MESSAGE).unwrap();
    for words in [&["verify"][..], &["repair", "-y"]] {
        let output = log(&[words, &[partition.to_str().unwrap()]].concat());
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success()
                && message.contains("before Kafka 0.11")
                && !message.contains("klog log repair"),
            "{words:?}: {message}"
        );
    }
    assert_eq!(fs::read(&segment).unwrap(), OLD_MESSAGE);
    let damaged = [&OLD_MESSAGE[..OLD_MESSAGE.len() - 1], b"x"].concat();
    fs::write(&segment, [&damaged, OLD_MESSAGE].concat()).unwrap();
    assert!(
        !log(&["repair", "-y", partition.to_str().unwrap()]).status.success(),
        "a valid legacy message follows"
    );
    // Later partitions are still checked.
    let later = dir.path().join("young-0");
    fs::create_dir(&later).unwrap();
    fs::write(later.join("00000000000000000000.log"), b"no batch").unwrap();
    for subcommand in ["verify", "dump"] {
        let message =
            String::from_utf8(log(&[subcommand, dir.path().to_str().unwrap()]).stderr).unwrap();
        assert!(
            message.contains("before Kafka 0.11") && message.contains("young-0"),
            "{subcommand}: {message}"
        );
    }
    // A legacy message with a bad checksum is corruption.
    fs::write(&segment, damaged).unwrap();
    shown(&["repair", "-y", partition.to_str().unwrap()]);
}

/// A partition that was moved to another disk still belongs to its node.
#[test]
fn symlinked_partition_is_not_repaired_while_its_node_runs() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let moved = dir.path().join("t-0");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    node.stop();
    symlink(data.join("t-1"), dir.path().join("current")).unwrap();
    fs::rename(data.join("t-0"), &moved).unwrap();
    symlink(moved, data.join("t-0")).unwrap();
    let node = Node::open(&data, &[]);
    for partition in ["0", "1"] {
        ok(&node, &["produce", "t", "-p", partition], b"a\n");
    }
    for named in ["t-0", "t-0/", "t-0/00000000000000000000.log", "../current/"] {
        let output = log(&["repair", data.join(named).to_str().unwrap(), "-y"]);
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("a broker is using"),
            "{named}: {output:?}"
        );
    }
}

#[test]
fn repair_ignores_unrelated_log_files() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("web-1/20261231.log");
    fs::create_dir(dir.path().join("web-1")).unwrap();
    fs::write(&file, "GET /").unwrap();
    for named in [dir.path(), &file] {
        log(&["repair", named.to_str().unwrap(), "-y"]);
    }
    assert_eq!(fs::read_to_string(file).unwrap(), "GET /");
}
