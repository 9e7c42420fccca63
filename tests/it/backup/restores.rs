//! What a restore does to its target.

use super::Scene;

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
