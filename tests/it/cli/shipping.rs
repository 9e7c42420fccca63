//! `klog produce --follow` and `--multiline`.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, symlink};
use std::process::Stdio;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use nix::sys::signal::Signal;

use crate::support::cli::{ok, ok_words, run_words};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::shipper::Shipper;
use crate::support::system::KillOnDrop;
use crate::support::{Node, TEST_TIMEOUT, http, until};

fn shipper(node: &Node, flags: &str) -> Shipper {
    Shipper::new(node.address(), "t", flags)
}

/// Waits until as many records as `expected` has are committed, and compares them. `|` ends each.
#[track_caller]
fn expect(shipper: &Shipper, expected: &str) {
    let count = expected.matches('|').count();
    let records = until(expected, TEST_TIMEOUT, || {
        Some(shipper.records("%s|")).filter(|records| records.matches('|').count() >= count)
    });
    assert_eq!(records, expected);
}

fn assert_no_loss(shipper: &Shipper) {
    assert!(!shipper.stderr().contains("lost"));
}

#[test]
fn lines_wait_for_their_newline_and_name_their_file() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow *.log -K: -H a=b -z lz4");
    let _writer = shipper.writer("app.log");
    shipper.append("app.log", "\u{feff}k:one\r\n\ntw");
    shipper.append("other.txt", "no\n");
    shipper.start();
    expect(&shipper, "one||");
    shipper.start();
    shipper.append("app.log", "o\n");
    expect(&shipper, "one||two|");
    shipper.append("new.log", "x\n");
    expect(&shipper, "one||two|x|");
    let path = shipper.path("").canonicalize().unwrap().join("app.log");
    let first = format!("k|a=b,file={}\n", path.display());
    assert!(shipper.records("%k|%h\\n").starts_with(&first));
    assert_eq!(shipper.terminate(), Some(0));
}

#[test]
fn file_with_only_cr_between_its_lines_is_reported() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow *.log --follow [{]a,b}");
    shipper.append("mac.log", "1\r2\r");
    let _writer = shipper.writer("half.log");
    shipper.append("half.log", "3\r");
    shipper.start();
    shipper.wait_for_stderr("mac.log: its lines end in CR");
    shipper.append("{a,b}", "4\n");
    expect(&shipper, "4|");
    assert_eq!(shipper.stderr().matches("end in CR").count(), 1);
}

#[test]
fn rotations_while_stopped_are_read_in_order() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    shipper.append("app.log.9", "from before the first run\n");
    shipper.append("app.log", "1\n");
    shipper.start();
    expect(&shipper, "1|");
    shipper.kill();

    shipper.append("app.log", "2\n");
    shipper.copy_truncate("app.log", "app.log.3");
    shipper.compress("app.log.3");
    shipper.append("app.log", "3\n");
    shipper.rename("app.log", "app.log.2");
    shipper.compress("app.log.2");
    shipper.append("app.log", "4\n");
    shipper.copy_truncate("app.log", "app.log.1");
    shipper.append("app.log", "5\n");
    shipper.append("app-2.log", "another program\n");
    shipper.start();
    expect(&shipper, "1|2|3|4|5|");

    shipper.kill();
    shipper.append("app.log", "6\n");
    shipper.rename("app.log", "unrelated");
    shipper.append("app.log", "7\n");
    shipper.start();
    expect(&shipper, "1|2|3|4|5|6|7|");
    assert_no_loss(&shipper);
}

#[test]
fn writer_is_followed_after_its_file_is_renamed_or_deleted() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    let mut writer = File::create(shipper.path("app.log")).unwrap();
    writer.write_all(b"1\n").unwrap();
    shipper.start();
    expect(&shipper, "1|");
    shipper.rename("app.log", "app.log.1");
    shipper.append("app.log", "2\n");
    expect(&shipper, "1|2|");
    writer.write_all(b"3\n").unwrap();
    expect(&shipper, "1|2|3|");
    fs::remove_file(shipper.path("app.log.1")).unwrap();
    writer.write_all(b"4\nno newline").unwrap();
    drop(writer);
    expect(&shipper, "1|2|3|4|no newline|");
    assert_no_loss(&shipper);
}

#[test]
fn files_with_the_same_first_lines_are_different_files() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow *.log");
    let banner = "b".repeat(5000);
    shipper.append("a.log", format!("{banner}\n"));
    shipper.start();
    expect(&shipper, &format!("{banner}|"));
    shipper.append("b.log", format!("{banner}\n"));
    let mut expected = format!("{banner}|{banner}|");
    expect(&shipper, &expected);
    shipper.append("b.log", "1\n");
    expected += "1|";
    expect(&shipper, &expected);

    // The file grows past the old position before the shipper sees that it was truncated.
    let process = shipper.process.as_ref().unwrap();
    process.signal(Signal::SIGSTOP);
    shipper.truncate("b.log");
    shipper.append("b.log", format!("{banner}\n2\n3\n"));
    process.signal(Signal::SIGCONT);
    expect(&shipper, &format!("{expected}{banner}|2|3|"));
    shipper.wait_for_stderr("b.log was truncated, and no copy was found: any lines after line 2");
}

#[test]
fn replaced_file_of_a_few_bytes_is_read_from_its_start() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    shipper.append("app.log", "x\n");
    shipper.start();
    expect(&shipper, "x|");
    shipper.kill();
    // ext4 reuses the inode.
    fs::remove_file(shipper.path("app.log")).unwrap();
    shipper.append("app.log", "x\ny\n");
    shipper.start();
    expect(&shipper, "x|x|y|");
    shipper.wait_for_stderr("app.log was deleted or moved away, and no copy was found");
}

#[test]
fn copies_that_the_pattern_matches_are_not_repeated() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app*");
    shipper.append("app.log.5", "0\n");
    shipper.compress("app.log.5");
    shipper.append("app.log.6.xz", b"\xfd7zXZ\0\n");
    shipper.append("app.log", "1\n2\n");
    shipper.start();
    expect(&shipper, "0|1|2|");
    shipper.wait_for_stderr("app.log.6.xz: only UTF-8 text");

    // A line is shipped between the copy and the truncation.
    fs::copy(shipper.path("app.log"), shipper.path("app.log.1")).unwrap();
    shipper.append("app.log", "3\n");
    expect(&shipper, "0|1|2|3|");
    shipper.truncate("app.log");
    shipper.append("app.log", "4\n5\n");
    expect(&shipper, "0|1|2|3|4|5|");
    shipper.compress("app.log.1");

    // The same, but the shipper never sees the copy next to its original.
    shipper.kill();
    shipper.append("app.log.2", "4\n");
    let modified = shipper.path("app.log").metadata().unwrap().modified().unwrap();
    File::open(shipper.path("app.log.2")).unwrap().set_modified(modified).unwrap();
    shipper.truncate("app.log");
    shipper.append("app.log", "6\n");
    shipper.start();
    expect(&shipper, "0|1|2|3|4|5|6|");
    assert_no_loss(&shipper);
}

#[test]
fn hole_after_a_truncation_is_skipped() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    let writer = File::create(shipper.path("app.log")).unwrap();
    writer.write_all_at(b"1\n", 1 << 20).unwrap();
    shipper.start();
    expect(&shipper, "1|");
    shipper.copy_truncate("app.log", "app.log.1");
    writer.write_all_at(b"2\n", (1 << 20) + 2).unwrap();
    expect(&shipper, "1|2|");
}

#[test]
fn links_and_new_directories_are_followed() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow **/*.log");
    shipper.append("../real", "1\n");
    symlink("../real", shipper.path("link.log")).unwrap();
    shipper.start();
    expect(&shipper, "1|");
    fs::create_dir_all(shipper.path("a/b")).unwrap();
    shipper.append("a/b/deep.log", "2\n");
    expect(&shipper, "1|2|");
    shipper.kill();
    shipper.append("../real", "3\n");
    shipper.copy_truncate("../real", "../real.20270101-120000");
    shipper.append("../real", "4\n");
    shipper.start();
    expect(&shipper, "1|2|3|4|");
}

#[test]
fn directory_that_returns_is_not_read_again() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow mount/*.log");
    fs::create_dir(shipper.path("mount")).unwrap();
    shipper.append("mount/app.log", "1\n");
    shipper.start();
    expect(&shipper, "1|");
    shipper.kill();
    shipper.rename("mount", "away");
    shipper.start();
    shipper.wait_for_stderr("no matching file");
    shipper.rename("away", "mount");
    shipper.append("mount/app.log", "2\n");
    expect(&shipper, "1|2|");
}

#[test]
fn multiline_joins_the_lines_of_a_file() {
    let node = Node::start();
    let mut shipper = shipper(&node, r"--follow *.log --multiline ^\d");
    let _writer = shipper.writer("app.log");
    shipper.append("app.log", " stray\n1 error\r\n at a\r\n\n at b\n2 ok\n3 error\n at c\n at");
    shipper.start();
    let start = " stray|1 error\n at a\n\n at b|2 ok|";
    expect(&shipper, start);

    // The other file's record ends after the idle time, which has then passed for both.
    shipper.append("other.log", "4\n");
    expect(&shipper, &format!("{start}4|"));
    shipper.append("app.log", " d\n5 half");
    expect(&shipper, &format!("{start}4|3 error\n at c\n at d|"));
}

#[test]
fn last_line_without_a_newline_precedes_the_next_file() {
    let node = Node::start();
    let mut shipper = shipper(&node, r"--follow app.log --multiline ^\d");
    shipper.append("app.log", "1\n2\n a\n b");
    shipper.start();
    expect(&shipper, "1|");
    shipper.rename("app.log", "app.log.1");
    shipper.append("app.log", "3\n");
    expect(&shipper, "1|2\n a\n b|3|");
}

#[test]
fn rotation_to_a_matched_directory_repeats_nothing() {
    for pattern in ["**/*.log*", "**/*.log"] {
        let node = Node::start();
        let mut shipper = shipper(&node, &format!("--follow {pattern}"));
        fs::create_dir(shipper.path("old")).unwrap();
        shipper.append("app.log", "1\n");
        shipper.start();
        expect(&shipper, "1|");
        shipper.copy_truncate("app.log", "old/app.log.1");
        shipper.append("app.log", "2\n");
        expect(&shipper, "1|2|");

        shipper.kill();
        shipper.append("app.log", "3\n");
        shipper.rename("old/app.log.1", "old/app.log.2");
        shipper.compress("old/app.log.2");
        shipper.rename("app.log", "old/app.log.1");
        shipper.compress("old/app.log.1");
        shipper.append("app.log", "4\n");
        shipper.start();
        expect(&shipper, "1|2|3|4|");
        assert_no_loss(&shipper);
    }
}

#[test]
fn rotated_file_without_its_log_is_recognised_after_compression() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log*");
    shipper.append("app.log.1", "1\n");
    shipper.start();
    expect(&shipper, "1|");
    shipper.kill();
    shipper.rename("app.log.1", "app.log.2");
    shipper.compress("app.log.2");
    shipper.append("app.log", "2\n");
    shipper.start();
    expect(&shipper, "1|2|");
    assert_no_loss(&shipper);
}

#[test]
fn truncated_file_that_repeats_its_header_follows_its_copy() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    shipper.append("app.log", "header\n");
    shipper.start();
    expect(&shipper, "header|");
    shipper.kill();
    shipper.append("app.log", "1\n");
    shipper.copy_truncate("app.log", "app.log.1");
    shipper.append("app.log", "header\n2\n");
    shipper.start();
    expect(&shipper, "header|1|header|2|");
    assert_no_loss(&shipper);
}

#[test]
fn small_file_that_a_longer_copy_replaces_is_continued() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    shipper.append("app.log", "1\n");
    shipper.append(".next", "1\n2\n");
    shipper.start();
    expect(&shipper, "1|");
    shipper.rename(".next", "app.log");
    expect(&shipper, "1|2|");

    // As `rsync -a` does.
    shipper.kill();
    let modified = shipper.path("app.log").metadata().unwrap().modified().unwrap();
    shipper.append(".next", "1\n2\n3\n");
    File::open(shipper.path(".next")).unwrap().set_modified(modified).unwrap();
    shipper.rename(".next", "app.log");
    shipper.start();
    expect(&shipper, "1|2|3|");
    assert_no_loss(&shipper);
}

#[test]
fn preallocated_file_is_read_once() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    let writer = File::create(shipper.path("app.log")).unwrap();
    writer.set_len(1 << 16).unwrap();
    writer.write_all_at(b"1\n", 0).unwrap();
    shipper.start();
    expect(&shipper, "1|");
    writer.write_all_at(b"2\n", 2).unwrap();
    expect(&shipper, "1|2|");
    assert_no_loss(&shipper);
}

#[test]
fn multiline_joins_the_lines_of_stdin() {
    let node = Node::start();
    let shipper = shipper(&node, "");
    let mut command = shipper.sandbox.command(&["produce", "t", "--multiline", r"^\d"]);
    let command = command.args(["-q", "-b", node.address()]).stdin(Stdio::piped());
    let mut producer = KillOnDrop(command.spawn().unwrap());
    let mut stdin = producer.0.stdin.take().unwrap();
    stdin.write_all(b"1\n a\n2\n b\n").unwrap();
    expect(&shipper, "1\n a|2\n b|");
    stdin.write_all(b"3\n c").unwrap();
    drop(stdin);
    assert!(producer.0.wait().unwrap().success());
    expect(&shipper, "1\n a|2\n b|3\n c|");

    let endless = format!("{}\n", "x".repeat(1023)).repeat(600);
    ok(&node, &["produce", "big", "--multiline", r"^\d"], endless.as_bytes());
    assert_eq!(ok_words(&node, "consume big -e -f %V,", ""), "524287,90111,");
}

#[test]
fn rejected_line_stops_the_run_unless_it_is_saved() {
    let node = Node::start();
    ok_words(&node, "topic create t -c max.message.bytes=2000", "");
    let flags = "--follow * --input json --key-field id --txn id";
    let mut strict = shipper(&node, flags);
    let large = format!("{{\"id\":3,\"text\":\"{}\"}}", "x".repeat(3000));
    strict.append("app.log", format!("{{\"id\": 1}}\nno JSON\n{large}\n\n{{\"id\":4}}\n"));
    strict.start();
    assert_eq!(strict.exit_code(), Some(1));
    strict.wait_for_stderr("app.log: line 2, record 2: invalid JSON");
    strict.wait_for_stderr("--failed FILE");
    assert_eq!(strict.records("%s|"), "");

    let mut lenient = shipper(&node, &format!("{flags} --failed failed"));
    fs::rename(strict.path("app.log"), lenient.path("app.log")).unwrap();
    lenient.start();
    expect(&lenient, r#"{"id":1}|{"id":4}|"#);
    lenient.start();
    lenient.append("app.log", "{}\n{\"id\":5}\n");
    expect(&lenient, r#"{"id":1}|{"id":4}|{"id":5}|"#);
    assert_eq!(lenient.records("%k"), "145");
    let failed = fs::read_to_string(lenient.path("failed")).unwrap();
    let line =
        |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap()["line"].clone();
    assert_eq!(failed.lines().map(line).collect::<Vec<_>>(), [2, 3, 6], "{failed}");
}

#[test]
fn second_shipper_fences_the_first() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log");
    shipper.append("app.log", "1\n");
    shipper.start();
    expect(&shipper, "1|");
    let _second = shipper.spawn();
    shipper.wait_for_stderr("resuming with transactional id");
    shipper.append("app.log", "2\n");
    assert_eq!(shipper.exit_code(), Some(1));
    shipper.wait_for_stderr("has taken over");
    shipper.append("app.log", "3\n");
    expect(&shipper, "1|2|3|");
}

#[test]
fn shipper_resumes_after_a_failed_transaction() {
    let broker = ProxiedNode::start();
    let timeouts = "-Xdelivery.timeout.ms=1000 -Xrequest.timeout.ms=1000";
    let mut shipper = Shipper::new(&broker.address, "t", &format!("--follow *.log {timeouts}"));
    shipper.append("app.log", "1\n");
    shipper.start();
    expect(&shipper, "1|");
    broker.set_disconnected(true);
    shipper.append("app.log", "2\n");
    shipper.wait_for_stderr("resuming from the last commit");
    fs::remove_file(shipper.path("app.log")).unwrap();
    shipper.append("app.log", "3\n");
    broker.set_disconnected(false);
    expect(&shipper, "1|2|3|");
}

#[test]
fn cluster_without_transactions_is_an_error() {
    let broker = ProxiedNode::start();
    let request = ApiVersionsRequest {
        client_software_name: "a".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let mut versions = RawConnection::connect(broker.node.address()).unwrap().call(3, &request);
    versions.api_keys.retain(|api| api.api_key != ApiKey::InitProducerId.number());
    broker.mock::<ApiVersionsRequest>(versions);
    let mut shipper = Shipper::new(&broker.address, "t", "--follow app.log");
    shipper.start();
    assert_eq!(shipper.exit_code(), Some(1));
    shipper.wait_for_stderr("cannot use transactions, which --follow needs");
}

/// The record is as the first release with `--follow` wrote it. Never change it.
#[test]
fn positions_of_format_1_open() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log --txn id");
    shipper.append("app.log", format!("1\n{}\n2\n", "x".repeat(5000)));
    let path = shipper.path("app.log").canonicalize().unwrap();
    let position = r#"{"version":1,"name":"PATH","origin":"PATH","path":"PATH",
        "id":{"inode":1,"born_ns":1,"device":null},"stamp":{"bytes":5003,"modified_ns":1},
        "size":5003,"lines":2,"state":"followed","fingerprint":{"offset":5003,
        "window_crc":885626597,"head_bytes":4096,"head_crc":1626102649,"line_crcs":[3379549470]}}"#;
    let position = position.replace('\n', "").replace("PATH", path.to_str().unwrap());
    ok_words(&node, "topic create __klog-progress-id -c cleanup.policy=compact", "");
    let store = |text: &str| ok_words(&node, "produce __klog-progress-id -K=", text);
    store(&format!("follow={{\"version\":1,\"started_ns\":1}}\nfile:0={position}\n"));
    shipper.start();
    expect(&shipper, "2|");

    shipper.kill();
    store("file:0={\"version\":2}\n");
    shipper.start();
    assert_eq!(shipper.exit_code(), Some(1));
    shipper.wait_for_stderr("'file:0' has the unknown format 2");
}

#[test]
fn unsupported_flags_are_usage_errors() {
    let node = Node::start();
    for (words, message) in [
        ("t --follow a -D ;", "--follow reads only lines"),
        ("t --follow a --encoding utf-16le", "cannot find the ends of lines in UTF-16LE"),
        ("t --follow a -o latest", "--offset"),
        ("t -o end", "--follow"),
        ("t --input cri --key-field id", "use --map"),
        ("t --multiline a -D ;", "--multiline reads only lines"),
        ("t --follow a --acks 1", "--follow needs --acks all"),
        ("t --follow a -l b", "--follow"),
        ("t --follow a b", "'b'"),
        ("t --follow /", "names a directory"),
        ("t --follow a[", "pattern 'a['"),
        ("t --follow {a,b}/*.log", "braces are not expanded"),
        ("t --follow a.{1..3}", "repeat --follow"),
        ("-J --follow a", "--follow needs a topic"),
    ] {
        run_words(&node, &format!("produce {words}"), "").assert_failure(2, &[message]);
    }
}

#[test]
fn positions_are_stored_in_the_named_progress_topic() {
    let node = Node::start();
    let mut shipper = shipper(&node, "--follow app.log --progress-topic team.progress");
    for (line, expected) in [("1\n", "1|"), ("2\n", "1|2|")] {
        shipper.append("app.log", line);
        shipper.start();
        expect(&shipper, expected);
        assert_eq!(shipper.terminate(), Some(0));
    }
    assert!(ok_words(&node, "consume team.progress -e", "").contains("app.log"));
    assert!(!ok_words(&node, "topic list --internal", "").contains("__klog-progress"));
}

#[test]
fn shipper_serves_its_counts_and_its_lag() {
    let node = Node::start();
    let flags = "--follow app.log --input json --failed bad --rate 20 --http 127.0.0.1:0";
    let mut shipper = shipper(&node, flags);
    shipper.append("app.log", "{}\nx\n{}\n");
    shipper.start();
    shipper.wait_for_stderr("/metrics");
    let stderr = shipper.stderr();
    let address = stderr.split_once("http://").unwrap().1.split_once('/').unwrap().0;
    let wait_for = |name: &str, is_expected: &dyn Fn(f64) -> bool| {
        until(name, TEST_TIMEOUT, || {
            let (_, page) = http::get(address, "/metrics");
            let value = page.lines().find_map(|line| line.strip_prefix(name))?;
            is_expected(value.trim().parse().unwrap()).then_some(())
        });
    };
    wait_for("klog_job_records_out_total", &|count| count == 2.0);
    wait_for("klog_job_records_in_total", &|count| count == 3.0);
    wait_for("klog_job_bad_records_total", &|count| count == 1.0);
    wait_for("klog_job_lag_records", &|count| count == 0.0);
    assert_eq!(http::get(address, "/health").0, 200);

    shipper.append("app.log", "{}\n".repeat(100_000));
    wait_for("klog_job_lag_records", &|count| count > 50_000.0);
    // The bad line makes the exit code 1.
    assert_eq!(shipper.terminate(), Some(1));
    shipper.wait_for_stderr("stopped producing to t");
}
