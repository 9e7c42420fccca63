//! `klog consume --share`, and share groups in `klog group` and `klog top`.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Instant;

use klog::internal::protocol::api::k78_share_fetch::{ShareFetchRequest, ShareFetchResponse};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::cli::ok_words;
use crate::support::proxy::ProxiedNode;
use crate::support::system::{KillOnDrop, output_within};
use crate::support::{Node, TEST_TIMEOUT, until};

/// In scripts, `take` consumes topic `t` in share group `g`.
const PRELUDE: &str =
    r#"set -eo pipefail; klog() { "$BINARY" "$@"; }; take() { klog consume t --share g "$@"; }"#;

/// A broker and a working directory for shell scripts.
struct Shell {
    node: Node,
    directory: TempDir,
}

impl Shell {
    /// Creates `t` with one partition and the values 1 to `count`.
    fn with_records(count: u32) -> Shell {
        let node = Node::start_with(&["--set", "group.share.min.record.lock.duration.ms=1000"]);
        let shell = Shell { node, directory: tempfile::tempdir().unwrap() };
        shell.check(&format!("klog topic create t >&2; seq {count} | klog produce t"), "");
        shell
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.arg("-c").arg(format!("{PRELUDE}\n{script}")).current_dir(self.directory.path());
        command.env("BINARY", env!("CARGO_BIN_EXE_klog")).env("KLOG_BROKERS", self.node.address());
        command
    }

    /// Checks the exit status and a part of stderr, and returns stdout.
    #[track_caller]
    fn run(&self, script: &str, status: i32, message: &str) -> String {
        let output = output_within(&mut self.command(script), TEST_TIMEOUT);
        assert!(
            output.status.code() == Some(status)
                && String::from_utf8_lossy(&output.stderr).contains(message),
            "{script}: {output:?}"
        );
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn check(&self, script: &str, expected: &str) {
        assert_eq!(self.run(script, 0, ""), expected, "{script}");
    }

    fn group(&self, subcommand: &str) -> Value {
        serde_json::from_str::<Value>(&self.run(&format!("klog {subcommand} --json"), 0, ""))
            .unwrap()["groups"][0]
            .take()
    }

    /// Starts a worker and waits until it has a record. Its command runs until [`Self::finish`]
    /// closes a pipe.
    fn hold(&self) -> KillOnDrop {
        let mut command = self
            .command(r#"exec "$BINARY" consume t --share g --exec 'echo started; cat <&3' 3<&0"#);
        let mut worker =
            KillOnDrop(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        assert_eq!(
            BufReader::new(worker.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap(),
            "started"
        );
        worker
    }

    fn finish(&self, mut worker: KillOnDrop) {
        worker.signal(Signal::SIGTERM);
        drop(worker.0.stdin.take());
        assert!(until("the worker exits", TEST_TIMEOUT, || worker.0.try_wait().unwrap()).success());
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn only_records_that_were_read_from_stdout_are_accepted() {
    let shell = Shell::with_records(3000);
    shell.check("take -c 2", "1\n2\n");
    shell.check("take -c 1 --exec 'echo $(cat) $KLOG_RECORD_DELIVERY_COUNT'", "3 1\n");
    shell.check("take | head -2", "4\n5\n");
    shell.run("take > /dev/full", 1, "No space left");
    shell.check("take -e | cmp - <(seq 6 3000); take -e; take --timeout 1ms", "");
    shell.run("take -c 1 --timeout 1ms", 1, "timed out");
}

#[test]
fn no_fetch_waits_before_a_proven_end() {
    let proxy = ProxiedNode::start();
    ok_words(&proxy.node, "topic create t -p 1", "");
    let waits = proxy.record(|it: ShareFetchRequest| it.max_wait_ms);
    for (input, flags) in [("1\n", "-e"), ("", "-e"), ("2\n3\n", "-e --exec cat"), ("4\n", "-c 1")]
    {
        ok_words(&proxy.node, "produce t", input);
        assert_eq!(ok_words(&proxy.node, &format!("consume t --share g {flags}"), ""), input);
        let waits = Vec::from_iter(waits.try_iter());
        assert!(!waits.is_empty() && waits.iter().all(|ms| *ms == 0), "{input:?}: {waits:?}");
    }
}

/// Apache Kafka responds like this while it loads the group's state.
#[test]
fn an_empty_fetch_is_not_the_end() {
    let proxy = ProxiedNode::start();
    ok_words(&proxy.node, "produce t", "1\n");
    proxy.mock_next::<ShareFetchRequest>(3, ShareFetchResponse::default());
    assert_eq!(ok_words(&proxy.node, "consume t --share g -e", ""), "1\n");
}

#[test]
fn a_record_that_cannot_be_printed_stays_in_the_queue() {
    let shell = Shell::with_records(0);
    for (flags, message) in [
        ("--jq 'error(1)'", "--jq failed"),
        ("--jq empty", "no result"),
        ("-s int64", "cannot decode"),
    ] {
        shell.check("echo job | klog produce t", "");
        assert_eq!(shell.run(&format!("take -e {flags}"), 1, message), "");
        assert_eq!(shell.run(&format!("take -e {flags} --exec 'echo ran'"), 1, message), "");
        shell.check("take -e", "job\n");
    }
}

#[test]
fn the_offset_applies_only_to_a_new_group() {
    let shell = Shell::with_records(5);
    shell.check("take -o -3 -c 1", "3\n");
    assert_eq!(shell.run("take -o 99 -e", 0, "resuming share group 'g'"), "4\n5\n");
    shell.check(
        "klog consume t --share late -o end -c 0; echo 6 | klog produce t; klog consume t --share \
         late -e",
        "6\n",
    );
    shell.check(
        "klog group config set set share.auto.offset.reset=latest >&2; klog consume t --share set \
         -e",
        "",
    );
}

#[test]
fn new_partitions_and_transaction_markers_are_drained() {
    let shell = Shell::with_records(1);
    shell.check("take -o end -e", "");
    shell.check(
        "klog topic grow t 2 >&2; seq 2 4 | klog produce t -p 1 --txn x --txn-every 1; take -e",
        "2\n3\n4\n",
    );
    assert_eq!(shell.group("group list")["lag"], 0);
    shell.check(
        "klog group config unset g share.auto.offset.reset >&2; klog topic grow t 3 >&2; echo 5 | \
         klog produce t -p 2; take -e",
        "5\n",
    );
}

#[test]
fn a_command_gets_the_record_as_data() {
    let shell = Shell::with_records(0);
    shell.check(
        "printf '$(touch v)' | klog produce t -k '$(touch k)' -H trace-id=old -H 'trace-id=`touch \
         h`' --timestamp 7 --keep-expired",
        "",
    );
    shell.check(
        "KLOG_RECORD_HEADER_STALE=1 take -c 1 --exec 'env | sed -n s/^KLOG_RECORD_//p | sort; \
         cat; ls'",
        "DELIVERY_COUNT=1\nHEADER_TRACE_ID=`touch h`\n\
         KEY=$(touch k)\nOFFSET=0\nPARTITION=0\n\
         TIMESTAMP=7\nTOPIC=t\n$(touch v)\n",
    );
    shell.check(
        r"printf 'a\0b:x\0y\n%0200000d:%0300000d\nk:%0300000d\n' 0 0 0 | klog produce t -K :",
        "",
    );
    shell.check(
        "take -c 2 -D '' --exec 'echo ${KLOG_RECORD_KEY-unset} $(wc -c)'",
        "unset 3\nunset 300000\n",
    );
    shell.check("take -e --exec 'echo unread'", "unread\n");
}

#[test]
fn failed_commands_are_retried_up_to_the_delivery_limit() {
    let shell = Shell::with_records(1);
    shell.run("take --exec ./missing", 1, "cannot be run");
    shell.check(
        "take -e --exec 'echo $KLOG_RECORD_DELIVERY_COUNT; [ $KLOG_RECORD_DELIVERY_COUNT = 3 ] || \
         kill $$'",
        "2\n3\n",
    );
    shell.check(
        "klog group config set g share.delivery.count.limit=3 >&2; echo x | klog produce t",
        "",
    );
    let failing = "take -e --discard-failed --exec 'cat; false'";
    assert_eq!(shell.run(failing, 1, "failed for 1 record"), "x\nx\nx\n");
    shell.check("take -e", "");
    shell.check("klog group config unset g share.delivery.count.limit >&2", "");
    shell.check("klog group config get g share.delivery.count.limit --no-headers | cut -f2", "5\n");
}

#[test]
fn a_command_that_exceeds_its_time_limit_fails() {
    let shell = Shell::with_records(1);
    let hanging = "take -c 1 --exec-timeout 100ms --exec 'sleep 1000; :'";
    shell.run(hanging, 1, "failed (timed out after 100ms) on delivery 1 of t-0, offset 0");
    shell.check("take -e", "1\n");
}

#[test]
fn an_outage_of_the_command_drops_no_record() {
    let shell = Shell::with_records(3);
    let failing = "take --retry-delay 0s --exec 'echo $(cat) $KLOG_RECORD_DELIVERY_COUNT; false'";
    assert_eq!(shell.run(failing, 1, "does not drop t-0, offset 0"), "1 1\n1 2\n1 3\n1 4\n");
    assert_eq!(shell.run(&format!("{failing} -e"), 1, "next run starts at t-0 offset 0"), "1 5\n");

    // Without an end, a run keeps the last delivery until the outage is over.
    shell.run(failing, 1, "does not drop");
    let recovering = "cat >> seen; [ $(wc -l < seen) -ge 3 ] && kill $PPID";
    shell.check(&format!("take --retry-delay 0s --exec '{recovering}'; cat seen"), "1\n1\n1\n");
    for _ in 0..6 {
        shell.run("take -c 1 --jq 'error(1)'", 1, "--jq failed");
    }
    shell.check("take -e", "2\n3\n");
}

#[test]
fn a_new_group_reads_only_committed_records() {
    let shell = Shell::with_records(0);
    let input =
        r#"echo '{"value":"x"}'; klog consume t -c 1 --isolation uncommitted >&2; echo bad"#;
    shell.run(&format!("{{ {input}; }} | klog produce t -J --txn x"), 1, "");
    shell.check("echo job | klog produce t; take -e", "job\n");
    shell.check(
        "klog group config set all share.isolation.level=read_uncommitted >&2; klog consume t \
         --share all -e",
        "x\njob\n",
    );
}

#[test]
fn an_exhausted_record_waits_until_its_dead_letter_is_written() {
    let shell = Shell::with_records(0);
    let set = |topic| {
        format!(
            "klog group config set g share.delivery.count.limit=2 \
             errors.deadletterqueue.topic.name={topic}"
        )
    };
    shell.run(&set("__consumer_offsets"), 1, "must not start with '__'");
    shell.run(&set("dlq/t"), 1, "errors.deadletterqueue.topic.name");
    shell.run(&set("t"), 0, "must start with 'dlq.'");
    shell.run(
        &set("dlq.t"),
        0,
        "run: klog topic create dlq.t -c errors.deadletterqueue.group.enable=true",
    );
    shell.check(
        "klog topic create dlq.t >&2; klog group config set g \
         errors.deadletterqueue.copy.record.enable=true >&2",
        "",
    );
    shell.run(
        &set("dlq.t"),
        0,
        "run: klog topic config set dlq.t errors.deadletterqueue.group.enable=true",
    );
    shell.run(
        "echo k:v | klog produce t -K : -H h=1 -z zstd; take -c 2 --retry-delay 0s --exec false",
        1,
        "failed for 1 record",
    );
    assert_eq!(shell.group("group describe g")["lag"], 1);
    shell.check(
        "klog topic config set dlq.t errors.deadletterqueue.group.enable=true >&2; take -e",
        "",
    );
    let letter: Value =
        serde_json::from_str(&shell.run("klog consume dlq.t -e -J", 0, "")).unwrap();
    let message = "Offset delivery count exceeded the threshold.";
    let headers = [
        ("topic", "t"),
        ("partition", "0"),
        ("offset", "0"),
        ("group", "g"),
        ("delivery.count", "2"),
        ("message", message),
    ];
    let headers = headers
        .map(|(name, value)| json!({ "name": format!("__dlq.errors.{name}"), "value": value }));
    assert_eq!(
        [&letter["key"], &letter["value"], &letter["headers"]],
        [&json!("k"), &json!("v"), &json!(headers)]
    );

    // Without a dead-letter topic, a waiting record is archived.
    shell.run(
        "klog topic delete dlq.t -y; echo x | klog produce t; take -c 2 --retry-delay 0s --exec \
         false",
        1,
        "failed for 1 record",
    );
    assert_eq!(shell.group("group describe g")["lag"], 1);
    shell.check("klog group config unset g errors.deadletterqueue.topic.name >&2; take -e", "");
}

#[test]
fn lag_reaches_zero_behind_offsets_without_records() {
    let shell = Shell::with_records(0);
    let lag = |script: &str| {
        shell.run(script, 0, "");
        shell.group("group describe g")["lag"].as_i64().unwrap()
    };
    // A marker can arrive after the producer has exited. These reads wait for it.
    let commit = "seq 3 | klog produce t --txn x; klog consume t -c 3";
    assert_eq!(lag(&format!("{commit}; take -c 2")), 2);
    assert_eq!(lag("take -c 1"), 0);
    let input = r#"echo '{"value":"x"}'; klog consume t -o 4 -c 1 --isolation uncommitted >&2; echo invalid"#;
    let abort =
        format!("{{ {input}; }} | klog produce t -J --txn x || klog consume t -o 5 -c 1 --control");
    assert_eq!(lag(&abort), 0);
    assert_eq!(lag("klog group config unset g share.isolation.level"), 2);
    assert_eq!(lag("klog group config set g share.isolation.level=read_committed"), 0);
    assert_eq!(lag("seq 2 | klog produce t"), 2);
    assert_eq!(lag("klog topic trim t -o end -y"), 0);
}

#[test]
fn the_retry_delay_doubles_but_does_not_delay_the_exit() {
    let shell = Shell::with_records(2);
    let started = Instant::now();
    assert_eq!(
        shell.run("take -c 3 --retry-delay 500ms --exec 'cat; false'", 1, "failed for 1 record"),
        "1\n1\n1\n"
    );
    assert!(started.elapsed().as_millis() >= 1500);
    shell.run("take -c 1 --retry-delay 1h --exec false", 1, "failed for 1 record");
    shell.check("take -e", "1\n2\n");
}

#[test]
fn jobs_run_concurrently() {
    let script = "mkfifo pipe; take -e -j 2 --exec 'dd $([ $KLOG_RECORD_OFFSET = 0 ] && echo if \
         || echo of)=pipe'";
    Shell::with_records(2).check(script, "2\n");
}

#[test]
fn a_running_command_keeps_its_lock() {
    let shell = Shell::with_records(2);
    shell.check("klog group config set g share.record.lock.duration.ms=3000 >&2", "");
    let running = shell.hold();
    let stopped = shell.hold();
    // The second lock is newer, so its expiry proves that the first was renewed.
    stopped.signal(Signal::SIGSTOP);
    shell.check("take -c 1", "2\n");
    shell.finish(running);
    shell.check("take -e", "");
}

#[test]
fn group_subcommands_cover_share_groups() {
    let shell = Shell::with_records(5);
    let worker = shell.hold();
    shell.check("take -c 2", "2\n3\n");
    let group = shell.group("group describe g");
    assert_eq!(
        json!([group["type"], group["lag"], group["partitions"][0]["committed"]]),
        json!(["share", 3, 0])
    );
    assert_eq!(group["members"][0]["assigned"], json!([{ "topic": "t", "partition": 0 }]));
    for subcommand in [
        "group list",
        "top --interval=50ms -Xrequest.timeout.ms=30000 -Xdefault.api.timeout.ms=30000",
    ] {
        let group = shell.group(subcommand);
        assert_eq!(json!([group["members"], group["lag"]]), json!([1, 3]), "{subcommand}");
    }
    shell.run("klog group reset g --to 0 -y", 1, "1 active member");
    shell.run("klog group kick g --all -y", 1, "is a share group");
    for arguments in ["delete g -y", "delete g --dry-run", "forget g t -y", "forget g t --dry-run"]
    {
        shell.run(&format!("klog group {arguments}"), 1, "NON_EMPTY_GROUP");
    }
    shell.run("klog topic create u; klog consume u --share g -o end -e", 1, "has active members");
    shell.finish(worker);
    shell.check("take -e", "4\n5\n");
    shell.check(
        "klog group reset g --to 1 -y >&2; klog group reset g --to +2 -y >&2; klog group export g",
        "t,0,3\n",
    );
    shell.check("klog group reset copy --to group:g -y >&2; klog group export copy", "t,0,3\n");
    shell.check("klog group reset g --to earliest --dry-run >&2; take -c 1", "4\n");
    shell.check("klog group forget g t -y >&2; take -c 1", "1\n");
    shell.check("klog group delete g -y >&2; klog group list --names --no-headers", "copy\n");
    shell.run("klog consume t --share copy -e", 1, "not a share group");
}

#[test]
fn invalid_flags_fail_before_the_group_is_created() {
    let shell = Shell::with_records(1);
    for (flags, message) in [
        ("-g h", "--group with --share"),
        ("--grep v:1", "would be lost"),
        ("-p 0", "assigns the partitions"),
        ("-o 0:5", "where a new group starts"),
        ("-o stored", "where a new group starts"),
        ("--isolation committed", "share.isolation.level"),
        ("-X enable.auto.commit=false", "omit --share"),
        ("-F <(echo enable.auto.commit=false)", "omit --share"),
        ("-j 2", "requires --exec"),
        ("--exec-timeout 1s", "requires --exec"),
        ("--exec cat -j 0", "between 1 and"),
        ("--exec ' '", "is empty"),
        ("--exec 'cat |'", "invalid command"),
    ] {
        shell.run(&format!("take -e {flags}"), 2, message);
    }
    shell.run("klog consume t -e --exec cat", 2, "requires --share");
    shell.run("klog consume missing --share g -e", 1, "does not exist");
    shell.run("klog consume missing absent --share g -o end", 1, "does not exist");
    shell.check("klog group list --names --no-headers", "");
}
