//! A backup says what it leaves out, and no job repeats its work after a restore.

use super::Scene;
use crate::support::http::get;
use crate::support::mirror_process::MirrorProcess;
use crate::support::{TEST_TIMEOUT, until};

const AS_READER: &str = "-X sasl.username=bk -X sasl.password=pw";

/// The user `bk` may read the topic `t`, and has these other ACLs.
fn with_reader(acls: &str) -> Scene {
    let own = "{user: bk, allow: [read, describe-configs], topic: t}";
    let scene = Scene::with(&format!("sasl: SCRAM-SHA-512\nacls: [{own}{acls}]"));
    scene.ok("echo 1 | a produce t; echo pw | a user create bk --password-stdin");
    scene
}

/// Waits until `/health` has a status and a text, and `/metrics` has some lines.
fn expect(address: &str, (status, text): (u16, &str), metrics: &[&str]) {
    until(&format!("{status} {text} {metrics:?}"), TEST_TIMEOUT, || {
        let health = get(address, "/health");
        let page = get(address, "/metrics").1;
        let has_metrics = metrics.iter().all(|line| page.contains(&format!("klog_job_{line}\n")));
        (health.0 == status && health.1.contains(text) && has_metrics).then_some(())
    });
}

#[test]
fn following_is_unhealthy_while_it_cannot_save() {
    let scene = with_reader("");
    let script = format!(
        "exec_a backup dir -t t --follow --interval 100ms --timeout 200ms \
         --http 127.0.0.1:0 -X default.api.timeout.ms=3000 {AS_READER}"
    );
    let mut job = MirrorProcess::spawn(&mut scene.command(&script));
    let started = job.stderr_lines.find(|line| line.contains("started ")).unwrap();
    let address = started.split_once("http://").unwrap().1.trim_end_matches("/metrics");
    let last_commit = || {
        let page = get(address, "/metrics").1;
        page.lines().find(|line| line.starts_with("klog_job_last_commit")).unwrap().to_owned()
    };
    expect(address, (200, ""), &["records_out_total 1", "lag_records 0"]);

    // An ACL can reach the broker after the records.
    scene.ok("a acl add read --deny --user bk --topic t");
    scene.wait_for(&format!("! a consume t -e {AS_READER}"));
    scene.ok("seq 2 3 | a produce t");
    expect(address, (503, "cannot save t-0"), &["lag_records 2"]);
    let committed = last_commit();
    scene.ok("a topic trim t -o 2 -y");
    expect(address, (503, "cannot save t-0"), &["lag_records 1", "losses_total 1"]);
    assert_eq!(last_commit(), committed);
    scene.ok("a acl remove read --deny --user bk --topic t -y");
    expect(address, (200, ""), &["lag_records 0"]);
    assert_ne!(last_commit(), committed);

    let mut producer = scene.command("exec_a produce t --txn x");
    let mut producer = MirrorProcess::spawn(producer.stdin(std::process::Stdio::piped()));
    std::io::Write::write_all(producer.child.stdin.as_mut().unwrap(), b"4\n").unwrap();
    expect(address, (503, "open transaction"), &["lag_records 1"]);
    drop(producer.child.stdin.take());
    expect(address, (200, ""), &["records_out_total 3", "lag_records 0"]);

    scene.ok("a cluster fault add --api ListOffsets -t t --error LEADER_NOT_AVAILABLE");
    expect(address, (503, ""), &["healthy 0"]);
}

#[test]
fn following_notices_a_silent_leader_between_runs() {
    let scene = Scene::new();
    scene.ok("echo 1 | a produce t");
    let script = "exec_a backup dir --follow --interval 1h --http 127.0.0.1:0";
    let mut job = MirrorProcess::spawn(&mut scene.command(script));
    let started = job.stderr_lines.find(|line| line.contains("started ")).unwrap();
    let address = started.split_once("http://").unwrap().1.trim_end_matches("/metrics");
    expect(address, (200, ""), &["records_out_total 1", "lag_records 0"]);
    scene.ok("a cluster fault add --api ListOffsets --delay 30s");
    expect(address, (503, "does not report its end offset"), &[]);
}

#[test]
fn schema_ids_without_their_schemas_fail_both_commands() {
    let scene = Scene::new();
    scene
        .ok(r"echo plain | a produce t; echo 50496002:1799510879343 | a produce numbers -K: --key-schema int64 --value-schema int64
        a backup dir; printf '\0\0\0\0\1\2' | a produce t");
    for _ in 0..2 {
        scene.run("a backup dir").assert_failure(1, &["of t have schema ids", "--registry"]);
    }
    scene.ok("a backup dir --without schemas; b restore dir -t numbers");
    for restore in ["b restore dir", "b restore dir --dry-run"] {
        scene.run(restore).assert_failure(1, &["of t have schema ids", "--keep-schema-ids"]);
    }
    scene.ok("b restore dir --dry-run --keep-schema-ids");
    scene.run("b topic describe t").assert_failure(1, &[]);
    assert_eq!(scene.words("b restore dir --keep-schema-ids; b consume t -e -f '%o '"), "0 1");
}

#[test]
fn a_later_run_with_the_registry_supplies_the_schemas() {
    let scene = Scene::with("with: registry");
    scene.ok(r#"a schema register t-value - --type avro <<< '"int"'; a produce t <<< 7
        a backup dir --without schemas"#);
    scene.run("b restore dir").assert_failure(1, &["lacks their schemas"]);
    assert_eq!(scene.words("a backup dir; b restore dir; b consume t -e -s avro"), "7");
}

#[test]
fn hidden_topics_fail_a_backup_and_an_export() {
    let scene = with_reader(", {user: bk, allow: [describe, describe-configs], cluster: true}");
    scene.ok("echo 1 | a produce secret");
    let backup = format!("a backup dir --without schemas {AS_READER}");
    scene.run(&backup).assert_failure(1, &["cannot save topic 'secret'"]);
    scene.ok(&format!("{backup} --exclude secret"));

    let export = format!("a export {AS_READER}");
    scene.run(&format!("{export} > file")).assert_failure(1, &["may not describe: secret"]);
    scene.ok(&format!("grep ' t:' file; {export} t; {export} --without topics"));
}

#[test]
fn named_topics_need_no_permission_on_the_cluster() {
    let scene = with_reader(", {user: bk, allow: describe, group: '*'}");
    scene.ok("a consume t -g g -e; a consume t --share s -o start -e");
    let backup = format!("a backup dir -t t {AS_READER}");
    scene.run(&backup).assert_failure(1, &["configs of group 's'"]);
    scene.ok("a acl add describe-configs --user bk --group s");
    scene.wait_for(&backup);
    scene.run("b restore dir --with acls").assert_failure(2, &["has not saved the acls"]);
    assert!(scene.ok("b restore dir; b export").contains("read_committed"));
}

#[test]
fn jobs_do_not_repeat_their_work_in_a_restored_topic() {
    let scene = Scene::new();
    let ship = "produce logs --follow app.log -e -q";
    let fail = "consume t -g g -e --retries 0 --dead-letter dlq --exec false";
    scene.ok(&format!(
        "seq 2 > app.log; a {ship}; echo job | a produce t; a topic create dlq -p 1; a {fail}
         a topic redrive dlq -y; a backup dir; b restore dir; a topic delete logs -y
         a restore dir -t logs"
    ));

    // One cluster has no positions, and the other has those of the deleted topic.
    for cluster in ["a", "b"] {
        scene.run(&format!("{cluster} {ship}")).assert_failure(1, &["was restored", "-o end"]);
        scene.ok(&format!("{cluster} {ship} -o end"));
    }
    scene.ok(&format!("echo 3 >> app.log; a {ship}; b {ship}; b produce new --follow app.log -e"));
    assert_eq!(scene.words("a consume logs -e; b consume logs -e"), "1 2 3 1 2 3");

    scene.run("b topic redrive dlq -y").assert_failure(1, &["was restored", "-p 0 -o 1"]);
    scene.ok(&format!("b {fail}; b topic redrive dlq -y -p 0 -o 1"));
    assert_eq!(scene.words("b consume t -e"), "job job job");
    scene.ok("b topic redrive dlq -y -o :1 --again; b topic redrive dlq -y");
    assert_eq!(scene.words("b consume t -e"), "job job job job");
}

#[test]
fn jobs_learn_of_a_restore_from_a_progress_topic_that_the_user_has_named() {
    let scene = Scene::new();
    let ship = "produce logs --follow app.log -e -q";
    scene.ok(&format!(
        "seq 2 > app.log; a {ship}; echo job | a produce t; a topic create dlq -p 1
         a consume t -g g -e --retries 0 --dead-letter dlq --exec false
         a topic redrive dlq -y; a backup dir; b restore dir --progress-topic team.progress"
    ));
    scene.run(&format!("b {ship}")).assert_failure(1, &["was restored", "-o end"]);
    scene.run("b topic redrive dlq -y").assert_failure(1, &["was restored", "-p 0 -o 1"]);
    scene.ok(&format!("b {ship} -o end; b produce new --follow app.log -e"));
    assert_eq!(
        scene.words("b consume logs -e; b consume new -e; b consume t -e"),
        "1 2 1 2 job job"
    );
}

#[test]
fn a_share_group_keeps_its_configs_and_no_dead_letter_names_another_job() {
    let scene = Scene::new();
    let work = "--share s -e --retry-delay 0s --exec 'grep -qv bad' || true";
    scene.ok(&format!(
        r"printf 'old\nbad\nother\n' | a produce jobs
          a topic create dlq.jobs -p 1 -c errors.deadletterqueue.group.enable=true
          a group config set s errors.deadletterqueue.topic.name=dlq.jobs share.isolation.level=read_committed
          a consume jobs -o start {work}"
    ));
    scene.wait_for("test -n \"$(a consume dlq.jobs -e -f %o)\"");
    scene.ok("a topic trim jobs -o 1 -y; a backup dir; a topic redrive dlq.jobs --dry-run");

    scene.ok(&format!("klog mirror {} {}", scene.a.brokers(), scene.b.brokers()));
    scene.run("b topic redrive dlq.jobs -y").assert_failure(1, &["the dead letter is a copy"]);
    scene.ok("a topic delete jobs -y; a restore dir -t jobs");
    scene.run("a topic redrive dlq.jobs -y").assert_failure(1, &["has been restored since"]);
    scene.ok("b topic delete jobs dlq.jobs -y; b restore dir");
    scene.run("b topic redrive dlq.jobs -y --again").assert_failure(1, &["restored since"]);

    // The restored group has its dead-letter topic, and its new letters are valid.
    assert_eq!(scene.ok("b export s"), scene.ok("a export s"));
    scene.ok(&format!("echo bad2 | b produce jobs; b consume jobs {work}"));
    scene.wait_for("test -n \"$(b consume dlq.jobs -o 1 -e -f %o)\"");
    scene.ok("b topic redrive dlq.jobs -y -o 1");
    assert_eq!(scene.words("b consume jobs -e"), "bad other bad2 bad2");
}
