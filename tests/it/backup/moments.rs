//! Which records and groups a restore selects.

use super::Scene;

#[test]
fn until_restores_records_groups_and_configs_of_that_moment() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; a consume t -g g -o start -c 1; a backup dir");
    scene.ok("seq 4 5 | a produce t; a consume t -g g -c 1; a consume t -g new -o start -c 1");
    let moment = scene.now();
    scene.ok("echo bad | a produce t; echo bad | a produce later; a consume t -g g -e");
    scene.ok("a topic config set t retention.ms=9d; a backup dir");
    // The run before proves that this record is later than its timestamp says.
    scene.ok("echo replayed | a produce t --timestamp=-1h; a backup dir");

    scene.ok(&format!("b restore dir --until {moment}"));
    assert_eq!(scene.words("b consume t -e"), "1 2 3 4 5");
    assert_eq!(scene.words("b consume t -g g -o end -e"), "2 3 4 5");
    assert_eq!(scene.words("b consume t -g new -o end -e"), "1 2 3 4 5");
    assert!(!scene.ok("b export").contains("later") && !scene.ok("b export").contains("retention"));
    scene.run("b restore dir").assert_failure(1, &[&format!("--until {}", &moment[..19])]);
    scene.run("b restore dir --until 2001-01-01").assert_failure(1, &["no matching topic"]);
}

#[test]
fn a_topic_that_a_run_left_out_is_cut_by_its_timestamps() {
    let scene = Scene::new();
    scene.ok("echo 1 | a produce t; echo 1 | a produce u");
    let moment = scene.now();
    scene.ok("echo 2 | a produce u; a backup dir -t t; a backup dir -t u");
    let late = format!("b restore dir --until {}", scene.now());
    scene.run(&late).assert_failure(1, &["the backup ends at", &scene.last_run()]);
    assert_eq!(scene.words(&format!("b restore dir --until {moment}; b consume u -e")), "1");
}

#[test]
fn a_deleted_or_recreated_topic_keeps_its_records() {
    let scene = Scene::new();
    scene.ok(
        "for t in gone again; do seq 3 | a produce $t; done; a consume gone -g g -o start -c 1",
    );
    scene.ok("a backup dir");
    let moment = scene.last_run();
    scene.ok("echo unsaved | a produce again");
    let later = format!("b restore dir --until {} --prefix later.", scene.now());
    scene.ok("a topic delete gone again -y; echo new | a produce again; a backup dir");
    scene.run(&later).assert_failure(1, &["again,gone", &format!("--until {moment}")]);
    assert_eq!(scene.words(&format!("{later} --allow-loss; b consume later.again -e")), "1 2 3");

    let warnings = scene.run("b restore dir").assert_success().stderr;
    assert!(warnings.contains("deleted by") && warnings.contains("was recreated"), "{warnings}");
    assert_eq!(scene.words("b consume again -e"), "new");
    assert_eq!(scene.words("b restore dir -t gone; b consume gone -g g -e"), "2 3");
    scene.ok(&format!("b restore dir -t again --until {moment} --prefix old."));
    assert_eq!(scene.words("b consume old.again -e"), "1 2 3");
}

#[test]
fn a_trim_is_a_gap_only_if_it_takes_unsaved_records() {
    let scene = Scene::new();
    scene.ok("seq 4 | a produce t; a topic trim t -o 1 -y; a backup dir");
    scene.ok("a topic trim t -o 2 -y; a backup dir");
    assert_eq!(scene.words("b restore dir --prefix 1.; b consume 1.t -e"), "3 4");

    let exact = scene.last_run();
    scene.ok("seq 5 7 | a produce t");
    let moment = scene.now();
    scene.ok("a topic trim t -o 6 -y");
    scene.run("a backup dir").assert_failure(1, &["t-0: offsets 4 to 5 were deleted"]);
    scene.run(&format!("b restore dir --until {moment}")).assert_failure(1, &[&exact]);
    scene.ok("a backup dir");
    let warnings = scene.run("b restore dir").assert_success().stderr;
    assert!(warnings.contains("leaving out 3 records"), "{warnings}");
    assert_eq!(scene.words("b consume t -e"), "7");
    scene.ok("b restore dir --include-deleted --prefix all.");
    assert_eq!(scene.words("b consume all.t -e"), "2 3 4 7");
}

#[test]
fn a_key_stays_deleted_after_compaction_has_taken_its_tombstone() {
    let scene = Scene::new();
    scene.ok("a topic create t $COMPACTED; printf 'dead:1\\nlive:1\\n' | a produce t -K:");
    scene.ok("a backup dir");
    let has_only = |pattern: &str| {
        format!(
            "echo filler:$RANDOM | a produce t -K:; test $(a consume t -e -f '%k\\n' | grep -c {pattern}"
        )
    };
    scene.ok("echo live:2 | a produce t -K:; echo live:3 | a produce t -K:");
    scene.wait_for(&format!("{}) = 1", has_only("live")));
    scene.ok("a backup dir; b restore dir");

    let exact = scene.last_run();
    let earlier = format!("b restore dir --until {} --prefix old.", scene.now());
    scene.ok("echo dead: | a produce t -K: -Z");
    scene.wait_for(&format!("{} || true) = 0", has_only("dead")));
    scene.ok("a consume t -g g -o start -e");
    let notes = scene.run("a backup dir").assert_success().stderr;
    assert!(notes.contains("saving t-0 afresh"), "{notes}");
    scene.run(&earlier).assert_failure(1, &[&exact]);
    scene.ok(&format!("{earlier} --allow-loss"));
    assert!(scene.ok("b consume old.t --last-per-key -f '%k:%s\\n'").contains("dead:1"));
    scene.ok("a backup dir; b restore dir");
    let state = "consume t --last-per-key -f '%k:%s\\n' | sort";
    assert_eq!(scene.ok(&format!("b {state}")), scene.ok(&format!("a {state}")));
    assert_eq!(scene.ok("b consume t -g g -e"), "");
    // The standby has got a tombstone, and no record twice. A new target needs none.
    scene.ok(
        "echo live:4 | a produce t -K:; a backup dir; b restore dir; b restore dir --prefix 2.",
    );
    assert_eq!(scene.words("b consume t -g g -e"), "4");
    let source = scene.ok(&format!("a {state}"));
    assert_eq!(scene.ok(&format!("b {state}")), source);
    assert_eq!(scene.ok(&format!("b {}", state.replace(" t ", " 2.t "))), source);
}

#[test]
fn an_open_transaction_fails_the_run_and_its_records_follow() {
    let scene = Scene::new();
    let script =
        "echo 1 | a produce t; mkfifo in; a produce t --txn x < in & exec 3> in; echo 2 >&3
        until a consume t -e --isolation uncommitted | grep 2; do :; done
        a backup dir --timeout 1s 2> err && exit 9
        exec 3>&-; wait; grep 'open transaction' err";
    scene.ok(script);
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1");
    assert_eq!(scene.words("a backup dir; b restore dir; b consume t -e"), "1 2");
}

#[test]
fn a_topic_that_has_lost_saved_records_is_saved_again() {
    let scene = Scene::new();
    let restart = |meanwhile| {
        format!("a cluster down; {meanwhile}; a cluster up -d -n 1 --port auto --data data")
    };
    scene.ok(&format!("{}; seq 2 | a produce t", restart("a cluster rm -y")));
    scene.ok(&format!("{}; seq 3 5 | a produce t; a backup dir", restart("cp -a data old")));
    let moment = scene.last_run();
    scene.ok(&format!("{}; echo new | a produce t", restart("rm -r data; mv old data")));
    scene.run("a backup dir").assert_failure(1, &["t-0 was saved up to offset 5"]);
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1 2 new");
    scene.ok(&format!("b restore dir --until {moment} --prefix old."));
    assert_eq!(scene.words("b consume old.t -e"), "1 2 3 4 5");
}

#[test]
fn compaction_within_the_retention_of_tombstones_costs_only_the_new_records() {
    let scene = Scene::new();
    scene.ok("a topic create t $COMPACTED; a topic config set t delete.retention.ms=1d -y
         echo old:1 | a produce t -K:; a backup dir; for n in 1 2; do echo k:$n | a produce t -K:; done");
    scene.wait_for("echo filler:1 | a produce t -K:; ! a consume t -e -K: | grep k:1");
    scene.ok("a backup dir; ! grep series dir/runs/*");
}

#[test]
fn a_key_stays_deleted_after_tombstones_were_purged_between_two_runs() {
    let scene = Scene::new();
    let keep = |time: &str| format!("a topic config set t delete.retention.ms={time} -y");
    scene.ok(&format!("a topic create t $COMPACTED; {}", keep("1d")));
    scene.ok("printf 'dead:1\\nlive:1\\n' | a produce t -K:; a backup dir; b restore dir");
    scene.ok(&format!("{}; echo dead: | a produce t -K: -Z", keep("0")));
    scene.wait_for("echo filler:1 | a produce t -K:; a consume t -e -K: > all; ! grep dead all");
    scene.ok(&format!("{}; a backup dir; b restore dir; b restore dir --prefix new.", keep("1d")));
    for topic in ["t", "new.t"] {
        let keys = format!("b consume {topic} --last-per-key -f '%k\\n' | sort");
        assert_eq!(scene.words(&keys), "filler live", "{topic}");
    }
}

#[test]
fn a_moment_within_a_transaction_has_none_of_its_records() {
    let scene = Scene::new();
    // Both transactions are open at the first moment, and only the first ends before the second.
    let script = r#"now() { date -u +%Y-%m-%dT%H:%M:%S.%3NZ; }
        has() { until a consume t -e --isolation uncommitted | grep $1 > /dev/null; do :; done; }
        echo start | a produce t; a backup dir; mkfifo x y
        a produce t --txn x < x & exec 3> x; echo debit >&3; has debit; first=$!
        (exec 3>&-; a produce t --txn y < y) & exec 4> y; echo other >&4; has other
        echo plain | a produce t; one=$(now)
        echo credit >&3; exec 3>&-; wait $first; a consume t -o start -c 2; two=$(now)
        exec 4>&-; wait; a backup dir
        b restore dir --until $one --prefix 1.; b restore dir --until $two --prefix 2."#;
    scene.ok(script);
    assert_eq!(scene.words("b consume 1.t -e"), "start plain");
    assert_eq!(scene.words("b consume 2.t -e"), "start debit plain credit");
}
