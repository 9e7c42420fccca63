//! What a restore does to its target.

use std::process::Stdio;
use std::sync::{Arc, Mutex, mpsc};

use klog::client::ApiKey;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Scene;
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::CommandOutput;
use crate::support::{TEST_TIMEOUT, until};

#[test]
fn a_topic_with_other_records_is_never_written() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; seq 3 | a produce u; a backup dir; echo mine | b produce u");
    scene.run("b restore dir").assert_failure(1, &["other records: u"]);
    scene.run("b topic describe t").assert_failure(1, &[]);

    scene.ok("b restore dir -t t; echo mine | b produce t; b restore dir -t t");
    scene.ok("seq 4 5 | a produce t; a backup dir");
    scene.run("b restore dir -t t").assert_failure(1, &["other records: t"]);
    assert_eq!(scene.words("b consume t -e; b consume u -e"), "1 2 3 mine mine");

    assert_eq!(
        scene.words("b topic delete t -y >&2; b restore dir -t t; b consume t -e"),
        "1 2 3 4 5"
    );
}

#[test]
fn an_empty_topic_gets_the_partitions_and_configs() {
    let scene = Scene::new();
    scene.ok("a topic create t -p 3 -c segment.ms=2d; seq 3 | a produce t -p 2; a backup dir");
    scene.ok(
        "b topic create t -p 1 -c retention.ms=1h; echo x | b produce t; b topic trim t -o end -y",
    );
    assert_eq!(scene.words("b restore dir; b consume t -e -p 2"), "1 2 3");
    assert_eq!(scene.ok("b export"), scene.ok("a export"));
}

#[test]
fn records_that_exceed_the_saved_limits_stay() {
    let scene = Scene::new();
    scene.ok(
        "a cluster down; a cluster up -d -n 1 --port auto --name slow; export KLOG_CLUSTER=slow
         a topic create old -c retention.ms=-1; echo 1 | a produce old --timestamp 2001-01-01
         a topic config set old retention.ms=1h -y
         a topic create large -c max.message.bytes=3000000
         head -c 2000000 /dev/zero | tr '\\0' x | a produce large -z none
         a topic config set large max.message.bytes=1000 retention.bytes=1000 -y
         a topic create stamped -c message.timestamp.type=LogAppendTime; echo 1 | a produce stamped
         a backup dir; a consume stamped -e -f %T > time",
    );
    scene.ok("b restore dir; test $(b consume stamped -e -f %T) = $(cat time)");
    assert_eq!(scene.words("b consume old -e; b consume large -e | wc -c"), "1 2000001");
    let configs = scene.ok("b export");
    assert!(
        configs.contains("retention.ms: -1") && configs.contains("retention.bytes: -1"),
        "{configs}"
    );
}

#[test]
fn a_later_restore_never_moves_a_group_back() {
    let scene = Scene::new();
    scene.ok("seq 5 | a produce t; for g in g h; do a consume t -g $g -o start -c 1; done");
    scene.ok(
        "a consume t --share s -o start -c 2; a backup dir; b restore dir; b consume t -g g -c 3",
    );
    scene.ok("for g in g h; do a consume t -g $g -c 1; done; a backup dir; b restore dir");
    assert_eq!(scene.words("b consume t -g g -e"), "5");
    assert_eq!(scene.words("b consume t -g h -e"), "3 4 5");
    assert_eq!(scene.words("b consume t --share s -e"), "3 4 5");
}

#[test]
fn access_is_restored_only_on_request() {
    let scene = Scene::with("sasl: SCRAM-SHA-512\nacls: []");
    scene.ok("echo 1 | a produce t; echo pw | a user create alice --password-stdin
         a acl add read --user alice --topic t; a quota set --user alice producer_byte_rate=1GiB
         a backup dir");
    let notes = scene.run("b restore dir").assert_success().stderr;
    assert!(notes.contains("'klog user create': alice"), "{notes}");
    assert!(!scene.ok("b export").contains("alice"));
    scene.ok("b restore dir --with acls,quotas");
    assert_eq!(scene.ok("b export --without users"), scene.ok("a export --without users"));
}

#[test]
fn a_delayed_request_of_an_earlier_run_is_fenced() {
    let scene = Scene::new();
    let target = ProxiedNode::start();
    let restore = format!("klog -b {} restore dir", target.address);
    scene.ok("echo delayed | a produce t -z none; a backup dir");

    // The first records of the backup wait in the network until a second run has ended.
    let (arrived, has_arrived) = mpsc::channel();
    let (release, is_released) = mpsc::channel();
    let channels = Arc::new(Mutex::new(Some((arrived, is_released))));
    // The progress takes a few requests before them.
    for _ in 0..20 {
        let channels = Arc::clone(&channels);
        target.before(ApiKey::Produce, move |request, _| {
            let has_record = request.windows(7).any(|bytes| bytes == b"delayed");
            let taken = channels.lock().unwrap().take_if(|_| has_record);
            if let Some((arrived, is_released)) = taken {
                arrived.send(()).unwrap();
                is_released.recv_timeout(TEST_TIMEOUT).unwrap();
            }
        });
    }
    let mut first = scene.command(&restore).stderr(Stdio::piped()).spawn().unwrap();
    has_arrived.recv_timeout(TEST_TIMEOUT).unwrap();
    scene.ok(&restore);
    release.send(()).unwrap();
    until("the first run ends", TEST_TIMEOUT, || first.try_wait().unwrap());
    CommandOutput::from_output(&first.wait_with_output().unwrap())
        .assert_failure(1, &["has taken over"]);
    let records =
        scene.words(&format!("klog -b {} consume t -e --isolation uncommitted", target.address));
    assert_eq!(records, "delayed");
}

#[test]
fn records_from_before_a_stricter_config_are_restored() {
    let scene = Scene::new();
    scene.ok("a topic create t -c message.timestamp.after.max.ms=9223372036854775807
         echo future | a produce t --timestamp 2100-01-01; echo k:v | a produce t -K:
         a topic config set t message.timestamp.after.max.ms=1h cleanup.policy=compact -y
         a backup dir");
    assert_eq!(scene.words("b restore dir; b consume t -e"), "future v");
}

#[test]
fn a_later_restore_applies_changed_configs() {
    let scene = Scene::new();
    scene.ok("a topic create t -c segment.ms=2d; echo k:v | a produce t -K:; a backup dir; b restore dir");
    scene.ok("a topic config unset t segment.ms -y; a topic config set t retention.ms=30d");
    scene.ok("a backup dir; b restore dir");
    assert_eq!(scene.ok("b export"), scene.ok("a export"));
    assert!(scene.ok("b restore dir -c retention.ms=-1; b export").contains("retention.ms: -1"));
}

#[test]
fn a_topic_that_an_acl_hides_fails_the_backup() {
    let scene = Scene::with("sasl: SCRAM-SHA-512\nacls: [{user: bk, allow: all, topic: '*'}]");
    scene.ok("echo 1 | a produce t; echo pw | a user create bk --password-stdin");
    let backup = "a backup dir -X sasl.username=bk -X sasl.password=pw --without users,acls,quotas,group-configs";
    scene.ok(&format!("{backup}; a acl add all --deny --user bk --topic t"));
    scene.run(backup).assert_failure(1, &["cannot save topic 't'"]);
    scene.ok(&format!("{backup} --exclude t"));
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1");
}

#[test]
fn a_standby_gets_each_record_once_from_the_new_files() {
    let scene = Scene::new();
    let feed = "a backup dir; b restore dir";
    scene.ok(&format!("seq 3 | a produce t; echo 1 | a produce u; {feed}"));
    scene.ok(&format!("b topic trim t -o end -y; {feed}"));
    assert_eq!(scene.ok("b consume t -e"), "");

    // A feed that read the first file would find it damaged.
    scene.ok(
        "LC_ALL=C tr 123 456 < dir/data/0000000001.0.log > changed; cp changed dir/data/*1.0.log",
    );
    scene.ok("seq 4 5 | a produce t; a consume t -g g -o start -c 4");
    scene.ok("a topic delete u -y; echo new | a produce u");
    scene.run(feed).assert_failure(1, &["topic 'u': its source was recreated"]);
    assert_eq!(scene.words("b consume t -e; b consume t -g g -e; b consume u -e"), "4 5 5 1");
    scene.ok("b topic delete u -y; b restore dir");
    assert_eq!(scene.words("b consume u -e"), "new");
}

#[test]
fn a_stopped_restore_keeps_its_relative_moment() {
    let scene = Scene::new();
    scene.ok("echo 1 | a produce t --timestamp=-3h; a consume t -g g -o start -e; a backup dir");
    // A group with a member keeps the restore from ending.
    scene.ok("b topic create t");
    let mut member = scene.command("exec_b consume t -g g").stdout(Stdio::null()).spawn().unwrap();
    scene.wait_for("b group describe g | grep -i stable");
    let restore = "b restore dir --until -2h";
    scene.run(restore).assert_failure(1, &["active members"]);
    kill(Pid::from_raw(member.id().cast_signed()), Signal::SIGTERM).unwrap();
    member.wait().unwrap();

    let notes = scene.run(restore).assert_success().stderr;
    assert!(notes.contains("resuming the restore of"), "{notes}");
    assert_eq!(scene.words("b consume t -e"), "1");
    scene.run(restore).assert_failure(1, &["has the records of a restore with --until"]);
}
