//! How a directory grows, and what `--keep` deletes from it.

use super::Scene;

/// The second run is later than the first by more than the period, so only the last moment stays.
const EXPIRE: &str = "a backup dir; a backup dir --keep 1ms";

#[test]
fn keep_deletes_only_what_no_kept_moment_needs() {
    let scene = Scene::new();
    scene.ok("a topic create wide -p 20; seq 100 | sed 's/.*/&:&/' | a produce wide -K:
         echo trimmed | a produce t -z none; echo deleted | a produce gone -z none; a backup dir");
    let first_run = scene.last_run();
    assert_eq!(scene.words("ls dir/data | wc -l"), "1", "small pieces share a file");
    scene.ok("b restore dir -t t; echo kept | a produce t; a topic trim t -o 1 -y");
    scene.ok("a topic delete gone -y; a backup dir --keep 1d");
    scene.ok(&format!("klog restore dir --dry-run --until {first_run}; cp -a dir before"));

    scene.ok(EXPIRE);
    assert_eq!(scene.ok("grep -rlE 'trimmed|deleted' dir/data || true"), "");
    assert_eq!(scene.words("ls dir/runs; ls dir/data | wc -l"), "0000000002.base.json 2");
    scene.run(&format!("b restore dir --until {first_run}")).assert_failure(1, &["has expired"]);
    scene.ok("b restore dir; a consume t -g g -o start -e; echo new | a produce t");
    assert_eq!(scene.words("b consume wide -e | wc -l"), "100");

    // A kill after the commit of the base leaves the old files, and so does a copy that never deletes.
    scene.ok("cp before/runs/* dir/runs; cp before/data/* dir/data");
    scene.ok(&format!("klog restore dir --dry-run --until {first_run} -t gone"));
    scene.ok(&format!("echo again | a produce gone; {EXPIRE}; b restore dir"));
    assert_eq!(scene.ok("ls dir/data dir/runs | grep '^0' | grep -v base || true"), "");
    assert_eq!(scene.words("b consume t -e; b consume t -g g -e"), "trimmed kept new new");
    assert_eq!(scene.words("b consume gone -e"), "again");
}

#[test]
fn a_file_that_the_last_moment_does_not_need_may_be_missing() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; a backup dir; echo 4 | a produce t; a topic trim t -o 3 -y");
    scene.ok("a backup dir; rm dir/data/*1.0.log; echo 5 | a produce t; a backup dir");
    scene.ok("klog restore dir --dry-run");
    assert_eq!(scene.words("b restore dir; b consume t -e"), "4 5");
}

#[test]
fn a_standby_is_told_of_records_that_it_never_gets() {
    let scene = Scene::new();
    scene.ok(
        "seq 3 | a produce t; a backup dir; b restore dir; seq 4 6 | a produce t; a backup dir",
    );
    scene.ok(&format!("a topic trim t -o 6 -y; echo 7 | a produce t; {EXPIRE}"));
    scene.run("b restore dir").assert_failure(1, &["t-0 between its offsets 3 and 5"]);
    scene.ok("seq 8 9 | a produce t; a topic trim t -o 8 -y; ! a backup dir");
    scene.run("b restore dir").assert_failure(1, &["t-0 between its offsets 7 and 7"]);
    let notes = scene.run("b restore dir").assert_success().stderr;
    assert!(notes.contains("an earlier run has restored 5 records"), "{notes}");
    assert_eq!(scene.words("b consume t -e"), "1 2 3 7 9");
}

#[test]
fn damage_that_an_expiry_finds_is_repaired() {
    let scene = Scene::new();
    scene.ok("echo abc | a produce t -z none; a backup dir
         LC_ALL=C tr b B < dir/data/0000000001.0.log > changed; cp changed dir/data/*1.0.log");
    scene.run(EXPIRE).assert_failure(1, &["is damaged"]);
    scene.run("a backup dir").assert_failure(1, &["t-0 is saved afresh"]);
    assert_eq!(scene.words("a backup dir; b restore dir; b consume t -e"), "abc");
}
