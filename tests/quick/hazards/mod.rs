//! Every hazard against every route by which a tool reads or writes a topic.
//!
//! A route has a script for each role that it can play, and each hazard runs all routes that have
//! its role. So a new route gets one row here, and meets every guard. `tidy` keeps tools from
//! reading or writing around `Source`, `Target` and `Job`.

mod expressions;

use std::path::Path;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use tempfile::TempDir;

use crate::support::http::get;
use crate::support::mirror_process::MirrorProcess;
use crate::support::produce_process::open_transaction;
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::CommandOutput;
use crate::support::system::output_within;
use crate::support::{TEST_TIMEOUT, until};

/// Scripts run in bash. klog connects to `$A`, whose topic `t` is the source. `$B` is another
/// cluster. Their schema registries are `$RA` and `$RB`.
#[derive(Clone, Copy, Default)]
struct Route {
    /// Prints or copies `t` from offset 1, which it names, to the end.
    from_offset: Option<&'static str>,
    /// Prints or copies the records of `t` that its last run has not.
    resumes: Option<&'static str>,
    /// Keeps reading `t`.
    follows_source: Option<&'static str>,
    /// Keeps writing to `t` in `$B` what is added to `t` in `$A` and to the file `log`.
    follows_into_target: Option<&'static str>,
    /// Adds the records of `t`, with their keys and timestamps, to the existing `t` in `$B`.
    restores: Option<&'static str>,
    /// Adds the lines `KEY:VALUE` of the file `log` to the existing `t` in `$A`.
    writes_lines: Option<&'static str>,
    /// Runs `$COMMAND` for the records of `t` that the group `$GROUP` has not processed.
    runs_command: Option<&'static str>,
}

fn routes() -> Vec<Route> {
    let none = Route::default();
    vec![
        Route {
            from_offset: Some("klog consume t -o 1 -e"),
            follows_source: Some("klog consume t"),
            ..none
        },
        Route { from_offset: Some("klog consume t -o 1:end --order time"), ..none },
        Route { from_offset: Some("klog consume t -o 1 --last-per-key"), ..none },
        Route {
            from_offset: Some("klog consume t -g new -o 1 -e"),
            resumes: Some("klog consume t -g g -e"),
            follows_source: Some("klog consume t -g g"),
            ..none
        },
        Route {
            resumes: Some("klog consume t -g g -e --exec cat"),
            follows_source: Some("klog consume t -g g --exec cat"),
            ..none
        },
        Route {
            resumes: Some("[ -e ran ] || klog consume t -g g -e > ran; klog consume --backlog g"),
            ..none
        },
        Route {
            from_offset: Some("klog consume t --share s -o 1 -e"),
            resumes: Some("klog consume t --share s -o start -e"),
            follows_source: Some("klog consume t --share s -o start --exec cat --discard-failed"),
            ..none
        },
        Route { from_offset: Some("klog topic count t -o 1 --by .value"), ..none },
        Route {
            from_offset: Some("klog topic copy t --to $B -o 1"),
            follows_source: Some("klog topic copy t --to $B --follow"),
            follows_into_target: Some("klog topic copy t --to $B --follow"),
            restores: Some("klog topic copy t --to $B --append"),
            ..none
        },
        Route {
            from_offset: Some("klog topic copy t --to $B -o 1 --txn x"),
            resumes: Some("klog topic copy t --to $B --txn x"),
            follows_source: Some("klog topic copy t --to $B --txn x --follow"),
            follows_into_target: Some("klog topic copy t --to $B --txn x --follow"),
            restores: Some("klog topic copy t --to $B --txn x --append"),
            ..none
        },
        Route {
            resumes: Some("klog mirror $A $B -t t"),
            follows_source: Some("klog mirror $A $B -t t --follow"),
            follows_into_target: Some("klog mirror $A $B -t t --follow"),
            ..none
        },
        Route {
            restores: Some("klog consume t -e -J > dump; klog produce t -J -b $B < dump"),
            writes_lines: Some("klog produce t -K: < log"),
            ..none
        },
        Route {
            restores: Some("klog consume t -e -J > dump; klog produce t -J -b $B --txn x < dump"),
            writes_lines: Some("klog produce t -K: --txn x < log"),
            ..none
        },
        Route { follows_into_target: Some("klog produce t -b $B --follow log"), ..none },
        Route {
            runs_command: Some(r#"klog consume t -g $GROUP -e --retries 0 --exec "$COMMAND""#),
            ..none
        },
        Route {
            runs_command: Some(
                r#"klog consume t --share $GROUP -o start -e --retry-delay 0s --exec "$COMMAND""#,
            ),
            ..none
        },
    ]
}

/// Two clusters, and a working directory.
struct Scene {
    a: ProxiedNode,
    b: ProxiedNode,
    directory: TempDir,
}

impl Scene {
    fn command(&self, script: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_klog")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-ec", script]).current_dir(self.directory.path()).env("PATH", path);
        command.env("KLOG_BROKERS", &self.a.address);
        for (name, cluster) in [("A", &self.a), ("B", &self.b)] {
            let (_, registry) = cluster.node.ready_line().rsplit_once("registry ").unwrap();
            command.env(format!("R{name}"), registry.trim_end().trim_end_matches(')'));
            command.env(name, &cluster.address);
        }
        for name in ["XDG_DATA_HOME", "XDG_CONFIG_HOME"] {
            command.env(name, self.directory.path());
        }
        command
    }

    fn run(&self, script: &str) -> CommandOutput {
        CommandOutput::from_output(&output_within(&mut self.command(script), TEST_TIMEOUT))
    }

    #[track_caller]
    fn ok(&self, script: &str) -> String {
        self.run(script).assert_success().stdout
    }

    /// Adds a record with this key and value to `t`, and a line to `log`.
    fn add(&self, word: &str) {
        self.ok(&format!("echo {word}:{word} | tee -a log | klog produce t -K:"));
    }
}

/// Runs `hazard` in a new scene for each route that has the role.
fn for_each_route(role: fn(Route) -> Option<&'static str>, hazard: fn(&Scene, &str)) {
    let scripts = Vec::from_iter(routes().into_iter().filter_map(role));
    assert!(scripts.len() > 1);
    for script in scripts {
        eprintln!("route: {script}");
        let directory = tempfile::tempdir().unwrap();
        let start = || ProxiedNode::with_arguments(&["--registry-listen", "127.0.0.1:0"]);
        hazard(&Scene { a: start(), b: start(), directory }, script);
    }
}

/// Checks that a run fails because offset 1 is gone, but has delivered the record "kept".
fn expect_gap(scene: &Scene, script: &str) {
    scene.ok("klog topic trim t -o 2 --yes");
    let output = scene.run(script).assert_failure(1, &["offset 1 was deleted before it was read"]);
    let delivered = output.stdout + &scene.run("klog consume t -e -b $B").stdout;
    assert!(delivered.contains("kept") && !delivered.contains("lost"), "{delivered}");
}

#[test]
fn a_trimmed_start_offset_fails_after_the_remaining_records() {
    for_each_route(
        |route| route.from_offset,
        |scene, script| {
            ["first", "lost", "kept"].iter().for_each(|word| scene.add(word));
            expect_gap(scene, script);
        },
    );
}

#[test]
fn offset_zero_is_the_oldest_record_unless_the_range_has_an_end() {
    for_each_route(
        |route| route.from_offset,
        |scene, script| {
            scene.ok("printf 'lost:lost\\nkept:kept\\n' | klog produce t -K:");
            scene.ok("klog topic trim t -o 1 --yes");
            let output = scene.run(&script.replace("-o 1", "-o 0"));
            assert_eq!(
                output.stderr.contains("was deleted"),
                script.contains(":end"),
                "{output:?}"
            );
            if !script.contains(":end") {
                let delivered = output.assert_success().stdout;
                assert!(
                    (delivered + &scene.run("klog consume t -e -b $B").stdout).contains("kept")
                );
            }
        },
    );
}

#[test]
fn a_missing_topic_is_awaited_only_without_an_end() {
    for_each_route(
        |route| route.follows_source,
        |scene, script| {
            let ending = match script.strip_suffix(" --follow") {
                Some(ending) => ending.to_owned(),
                None => format!("{script} -e"),
            };
            scene.run(&ending).assert_failure(1, &["topic 't' does not exist"]);

            // The new topic's first record is newer than the start, so it is not skipped.
            let start = if script.contains("mirror") { "" } else { "-o end" };
            let script = script.replace("-o start", "");
            let script = format!("exec {script} {start} --http 127.0.0.1:0 > out");
            let mut stopped = MirrorProcess::spawn(&mut scene.command(&script));
            stopped.expect_stderr("; waiting for it");
            kill(Pid::from_raw(stopped.child.id().cast_signed()), Signal::SIGTERM).unwrap();
            stopped.expect_stderr("klog: stopped ");
            assert!(stopped.child.wait().unwrap().success());

            let mut job = MirrorProcess::spawn(&mut scene.command(&script));
            let mut awaited = vec!["; waiting for it", "metrics at http://"];
            while !awaited.is_empty() {
                let line = job.stderr_lines.next().unwrap();
                awaited.retain(|words| !line.contains(words));
            }
            scene.add("first");
            until("the record arrives", TEST_TIMEOUT, || {
                scene.run("cat out; klog consume t -e -b $B").stdout.contains("first").then_some(())
            });
        },
    );
}

#[test]
fn trimmed_unread_records_fail_after_the_remaining_ones() {
    for_each_route(
        |route| route.resumes,
        |scene, script| {
            scene.add("first");
            scene.ok(script);
            ["lost", "kept"].iter().for_each(|word| scene.add(word));
            expect_gap(scene, script);
        },
    );
}

#[test]
fn an_open_transaction_is_not_mistaken_for_the_end() {
    for_each_route(
        |route| route.from_offset,
        |scene, script| {
            ["first", "second"].iter().for_each(|word| scene.add(word));
            let (mut producer, _stdin) = open_transaction(&scene.a.node, "t", "open");
            scene.run(&format!("{script} --timeout 1s")).assert_failure(1, &["open transaction"]);
            producer.kill().unwrap();
            producer.wait().unwrap();
        },
    );
}

/// Starts a route that keeps running. Returns it with the address of its metrics.
fn start_service(scene: &Scene, script: &str) -> (MirrorProcess, String) {
    let command = &mut scene.command(&format!("exec {script} --http 127.0.0.1:0 > /dev/null"));
    let mut job = MirrorProcess::spawn(command);
    let started = job.stderr_lines.find(|line| line.starts_with("klog: started ")).unwrap();
    let address = started.rsplit_once("http://").unwrap().1.strip_suffix("/metrics").unwrap();
    (job, address.to_owned())
}

/// Checks the log, the health and the metrics of a route while `down` is away and comes back.
fn expect_outage(scene: &Scene, script: &str, down: &ProxiedNode, verbs: [&str; 2]) {
    scene.add("first");
    let (mut job, address) = start_service(scene, script);
    let address = address.as_str();
    let wait_for_metrics = |count: u32| {
        let lines = [format!("_records_out_total {count}\n"), "_lag_records 0\n".to_owned()];
        until("the records are counted", TEST_TIMEOUT, || {
            let (_, page) = get(address, "/metrics");
            lines.iter().all(|line| page.contains(line)).then_some(())
        });
    };
    wait_for_metrics(1);
    // A record counts before its acknowledgement is sent. If that is lost, it counts twice.
    if script.contains("--share s") {
        scene.ok("klog group wait s");
    }
    assert_eq!(get(address, "/health").0, 200, "an idle job is healthy");

    down.set_disconnected(true);
    job.expect_stderr(&format!("klog: cannot {}: ", verbs[0]));
    assert_eq!(get(address, "/health").0, 503);
    let (_, page) = get(address, "/metrics");
    assert!(!page.contains("klog_job_lag_") && page.contains("_losses_total 0\n"), "{page}");
    down.set_disconnected(false);
    job.expect_stderr(&format!(": {} again", verbs[1]));
    scene.add("second");
    wait_for_metrics(2);
    until("the job is healthy", TEST_TIMEOUT, || (get(address, "/health").0 == 200).then_some(()));

    kill(Pid::from_raw(job.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    job.expect_stderr("klog: stopped ");
    assert!(job.child.wait().unwrap().success());
}

#[test]
fn a_gap_counts_as_a_loss() {
    for_each_route(
        |route| route.follows_source,
        |scene, script| {
            // A mirror has no -o, so its gap is one between two runs.
            let is_mirror = script.contains("mirror");
            scene.add("first");
            if is_mirror {
                scene.ok("klog mirror $A $B -t t");
            }
            scene.ok("printf 'lost\\nkept\\n' | klog produce t; klog topic trim t -o 2 --yes");
            let script = script.replace(" -o start", "") + if is_mirror { "" } else { " -o 1" };
            let (_job, address) = start_service(scene, &script);
            until("the gap is counted", TEST_TIMEOUT, || {
                let (_, page) = get(&address, "/metrics");
                let lines = ["_records_out_total 1\n", "_losses_total 1\n"];
                lines.iter().all(|line| page.contains(line)).then_some(())
            });
        },
    );
}

#[test]
fn an_outage_of_the_source_is_reported_and_survived() {
    for_each_route(
        |route| route.follows_source,
        |scene, script| expect_outage(scene, script, &scene.a, ["read", "reading"]),
    );
}

#[test]
fn an_outage_of_the_target_is_reported_and_survived() {
    for_each_route(
        |route| route.follows_into_target,
        |scene, script| expect_outage(scene, script, &scene.b, ["write", "writing"]),
    );
}

#[test]
fn a_record_past_the_retention_is_refused() {
    for_each_route(
        |route| route.restores,
        |scene, script| {
            scene.ok("klog topic create t -c retention.ms=-1; klog topic create t -b $B");
            scene.ok("echo old | klog produce t --timestamp 2001-01-01");
            scene.run(script).assert_failure(1, &["retention"]);
            assert_eq!(scene.ok("klog consume t -e -b $B"), "");
        },
    );
}

#[test]
fn a_shipper_passes_old_lines_and_damage_and_keeps_the_retention() {
    let directory = tempfile::tempdir().unwrap();
    let start = || ProxiedNode::with_arguments(&["--registry-listen", "127.0.0.1:0"]);
    let scene = Scene { a: start(), b: start(), directory };
    let ship = "klog produce t --follow log --input cri -e";
    let line = "2001-01-01T00:00:00Z stdout F";
    let retention = "klog topic config get t retention.ms";

    // The topic is new at first, and then exists.
    for word in ["new", "existing"] {
        let output = scene.run(&format!("echo {line} {word} >> log; {ship} --create"));
        assert!(output.assert_success().stderr.contains("pass --keep-expired"));
    }
    assert!(!scene.ok(retention).contains("-1"));
    scene.ok(&format!("echo {line} asked >> log; {ship} --keep-expired"));
    assert!(scene.ok(retention).contains("-1"));

    scene.ok(&format!(r"printf '\x00\x00{line} after\n \n{line} last\n' >> log"));
    scene.run(ship).assert_failure(1, &["line 4", "line 5", "2 not stored"]);
    scene.ok(ship);
    assert!(scene.ok("klog consume t -e").ends_with("asked\nafter\nlast\n"));

    // The wrong format stops a first run, and leaves no position.
    let other = "klog produce u --follow log -e --input";
    scene.run(&format!("{other} docker")).assert_failure(1, &["use --input cri"]);
    assert!(scene.run(&format!("{other} cri")).stderr.contains("5 records"));
}

/// Creates a compacted `t` whose keys are where librdkafka puts them.
fn fill_like_librdkafka(scene: &Scene, cluster: &str) {
    scene.ok(&format!(
        "klog topic create t -b {cluster} -p 6 -c cleanup.policy=compact
         seq 12 | sed 's/.*/key&:old/' | klog produce t -b {cluster} -K: --partitioner consistent"
    ));
}

/// Checks that the 12 keys have only their new value.
fn expect_replaced(scene: &Scene, cluster: &str) {
    let current = scene.ok(&format!("klog consume t -b {cluster} --last-per-key"));
    assert_eq!(current, "new\n".repeat(12));
}

#[test]
fn a_new_value_goes_where_the_earlier_records_of_its_key_are() {
    for_each_route(
        |route| route.writes_lines,
        |scene, script| {
            fill_like_librdkafka(scene, "$A");
            scene.ok(&format!("seq 12 | sed 's/.*/key&:new/' > log; {script}"));
            expect_replaced(scene, "$A");
        },
    );
}

#[test]
fn a_restore_does_not_put_a_key_into_a_second_partition() {
    for_each_route(
        |route| route.restores,
        |scene, script| {
            fill_like_librdkafka(scene, "$B");
            scene
                .ok("klog topic create t -p 6 -c cleanup.policy=compact; seq 12 | sed 's/.*/key&:new/' | klog produce t -K:");
            scene.run(script).assert_failure(1, &["judging by the stored records"]);
            assert_eq!(scene.ok("klog consume t -e -b $B"), "old\n".repeat(12));
        },
    );
}

#[test]
fn a_few_stored_keys_do_not_choose_the_partitioner() {
    const FILL: &str = "klog topic create t -b $C -p 6 -c cleanup.policy=compact
        klog produce t -b $C -K: --partitioner fnv1a <<< $'a:old\\nb:old'
        seq 12 | sed 's/.*/key&:new/' > log";
    fn expect_default(scene: &Scene, cluster: &str) {
        scene.ok("klog topic create java -p 6; klog produce java -K: < log");
        let placed = |topic: &str| {
            scene.ok(&format!(r"klog consume {topic} -e --grep k:key -f '%k %p\n' | sort"))
        };
        assert_eq!(placed(&format!("t -b {cluster}")), placed("java"));
    }
    for_each_route(
        |route| route.writes_lines,
        |scene, script| {
            scene.ok(&format!("C=$A; {FILL}; echo a:new >> log; echo b:new >> log; {script}"));
            expect_default(scene, "$A");
            assert_eq!(scene.ok("klog consume t --last-per-key"), "new\n".repeat(14));
        },
    );
    for_each_route(
        |route| route.restores,
        |scene, script| {
            scene.ok(&format!("C=$B; {FILL}; klog topic create t -p 6 -c cleanup.policy=compact"));
            scene.ok(&format!("klog produce t -K: < log; {script}"));
            expect_default(scene, "$B");
        },
    );
}

/// Registers a record with one field as the first schema of a registry.
fn register(scene: &Scene, registry: &str, subject: &str, field: &str) {
    let schema =
        json!({ "type": "record", "name": "R", "fields": [{ "name": field, "type": "int" }] });
    scene.ok(&format!(
        "klog schema register {subject} - --type avro --registry {registry} <<< '{schema}'"
    ));
}

#[test]
fn a_schema_id_that_means_another_schema_is_not_written() {
    for_each_route(
        |route| route.restores,
        |scene, script| {
            register(scene, "$RA", "t-value", "debit");
            register(scene, "$RB", "other-value", "credit");
            scene.ok(
                r#"klog topic create t -b $B; klog produce t --registry $RA <<< '{"debit":1}'"#,
            );
            scene.run(script).assert_failure(1, &["schema id 1 is another schema"]);
            assert_eq!(scene.ok("klog consume t -e -b $B -f ."), "");
        },
    );
}

#[test]
fn a_failed_stage_fails_the_record_only_in_the_last_pipeline() {
    for_each_route(
        |route| route.runs_command,
        |scene, script| {
            scene.add("first");
            let command = "if yes | grep -q y; then echo alert; fi; false | cat; yes | head -1";
            assert_eq!(scene.ok(&format!("GROUP=a COMMAND='{command}'; {script}")), "alert\ny\n");
            let failed = scene.run(&format!("GROUP=b COMMAND='(exit 3) | cat'; {script}"));
            failed.assert_failure(1, &["exit status: 3"]);
        },
    );
}

#[test]
fn stored_records_keep_their_bytes_or_are_refused() {
    for_each_route(
        |route| route.restores,
        |scene, script| {
            register(scene, "$RB", "t-value", "debit");
            scene.ok(r#"klog topic create t -b $B; klog produce t <<< '{"debit":1}'"#);
            scene.ok(&format!("export KLOG_SCHEMA_REGISTRY_URL=$RB; {script}"));
            assert_eq!(scene.ok("klog consume t -e -b $B"), "{\"debit\":1}\n");

            scene.ok(r#"klog produce t <<< '{"debit":2}'
                klog consume t -e | klog produce t -b $B --registry $RB --value-schema t-value"#);
            scene.run(script).assert_failure(1, &["have schema ids", "--value-schema raw"]);
            assert_eq!(scene.ok("klog consume t -e -b $B -f ."), "...");
            scene.ok(&format!("{script} --value-schema raw"));
        },
    );
}

#[test]
fn the_last_records_decide_whether_plain_json_needs_a_schema() {
    for_each_route(
        |route| route.writes_lines,
        |scene, script| {
            register(scene, "$RA", "t-value", "debit");
            scene
                .ok(&format!(r#"echo 'k:{{"debit":1}}' > log; {script}; {script} --registry $RA"#));
            assert_eq!(scene.ok("klog consume t -e"), "{\"debit\":1}\n".repeat(2));

            scene.ok("cat log log log | klog produce t -K: --registry $RA --value-schema t-value");
            scene.run(script).assert_failure(1, &["have schema ids", "--value-schema raw"]);
            assert_eq!(scene.ok("klog consume t -e -f ."), ".....");
            scene.ok(&format!("{script} --value-schema raw"));
        },
    );
}

#[test]
fn plain_json_is_encoded_with_the_subject_of_its_topic() {
    for_each_route(
        |route| route.writes_lines,
        |scene, script| {
            register(scene, "$RA", "t-value", "debit");
            scene.ok(r#"klog topic create t; echo 'k:{"debit":1}' > log"#);
            scene.ok(&format!("export KLOG_SCHEMA_REGISTRY_URL=$RA; {script}"));
            assert_eq!(scene.ok("klog consume t -e -f '%s{hex}'"), "000000000102");
        },
    );
}
