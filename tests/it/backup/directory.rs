//! What a backup leaves in its directory, and what it makes of damage.

use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Scene;
use crate::support::mirror_process::MirrorProcess;
use crate::support::proxy::ProxiedNode;

const FIRST: &str = "dir/data/0000000001.0.log";

#[test]
fn a_run_adds_private_files_and_changes_only_the_manifest() {
    let scene = Scene::new();
    let checksums = "find dir -type f ! -name manifest.json | sort | xargs cksum";
    scene.ok("seq 3 | a produce t -z zstd; a backup dir");
    let first = scene.ok(checksums);
    assert_eq!(scene.run("a backup dir --json").assert_success().json()["records"], 0);
    assert_eq!(scene.ok(checksums), first, "an idle run adds no file");

    scene.ok("seq 4 5 | a produce t");
    assert_eq!(scene.run("a backup dir --json").assert_success().json()["records"], 2);
    let second = scene.ok(checksums);
    assert!(first.lines().all(|line| second.contains(line)), "{second}");
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1 2 3 4 5");
    assert_eq!(scene.ok("find dir -perm /077"), "");
}

#[test]
fn damage_is_found_before_a_write_and_a_cut_upload_ends_earlier() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; a backup dir");
    let first_run = scene.last_run();
    scene.ok("seq 4 5 | a produce t; a backup dir");
    let files = scene.ok("find dir -type f ! -name .lock");
    assert_eq!(files.lines().count(), 5);
    for file in files.lines() {
        let intact = fs::read(scene.path(file)).unwrap();
        let flipped = |at: usize| {
            let mut bytes = intact.clone();
            bytes[at] ^= 1;
            Some(bytes)
        };
        // Byte 7 is in a batch's offset, which its own checksum leaves out.
        let cut = Some(intact[..intact.len() / 2].to_vec());
        for bytes in [flipped(7), flipped(intact.len() - 3), cut, None] {
            match bytes {
                Some(bytes) => fs::write(scene.path(file), bytes).unwrap(),
                None => fs::remove_file(scene.path(file)).unwrap(),
            }
            let name = file.rsplit('/').next().unwrap();
            let is_cut = !fs::read(scene.path(file)).is_ok_and(|it| it.len() == intact.len());
            if is_cut && name.starts_with("0000000002") {
                let plan = scene.run("klog restore dir --dry-run --json").assert_success();
                assert_eq!(plan.json()["topics"][0]["records"], 3);
                assert!(plan.stderr.contains(&first_run), "{}", plan.stderr);
                continue;
            }
            scene.run("klog restore dir --dry-run -b 127.0.0.1:1").assert_failure(1, &[name]);
            scene.run("b restore dir").assert_failure(1, &[name]);
        }
        fs::write(scene.path(file), intact).unwrap();
    }
    assert_eq!(scene.run("b topic list --json").json()["topics"], serde_json::json!([]));
    let plan = scene.run("klog restore dir --dry-run --json -b 127.0.0.1:1").assert_success();
    assert_eq!(plan.json()["topics"][0]["records"], 5);

    scene.run(&format!("rm {FIRST}; a backup dir")).assert_failure(1, &["is missing"]);
    assert_eq!(scene.words("a backup dir; b restore dir; b consume t -e"), "1 2 3 4 5");
}

#[test]
fn allow_loss_restores_all_but_the_damage() {
    let scene = Scene::new();
    scene.ok("for n in 1 2 3; do echo v$n | a produce t -z none; done; a backup dir
         for n in 4 5; do echo v$n | a produce t; a backup dir; done");
    let intact = fs::read(scene.path(FIRST)).unwrap();
    let mut flipped = intact.clone();
    flipped[intact.len() / 3 * 2 - 2] ^= 1;
    fs::write(scene.path(FIRST), flipped).unwrap();
    scene.run("b restore dir").assert_failure(1, &[FIRST, "--allow-loss"]);
    let restore = "b restore dir --allow-loss";
    assert_eq!(scene.words(&format!("{restore}; {restore}; b consume t -e")), "v1 v3 v4 v5");

    fs::write(scene.path(FIRST), intact).unwrap();
    scene.ok("rm dir/runs/*2.json");
    scene.run("b restore dir --prefix 2.").assert_failure(1, &["2.json is missing", "--until"]);
    assert_eq!(scene.words(&format!("{restore} --prefix 2.; b consume 2.t -e")), "v1 v2 v3 v5");
}

#[test]
fn a_run_that_ends_before_its_manifest_is_repeated() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; a backup dir; cp dir/manifest.json first.json");
    scene
        .ok("seq 4 5 | a produce t; echo x | a produce gone; a backup dir; a topic delete gone -y");
    scene.ok("cp first.json dir/manifest.json");
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1 2 3");

    scene.ok("echo 6 | a produce t; a backup dir");
    assert_eq!(scene.words("b restore dir; b consume t -e; ls dir/data | wc -l"), "1 2 3 4 5 6 2");
    scene.ok("echo 7 | a produce t; a backup dir; cp first.json dir/manifest.json");
    scene.run("a backup dir").assert_failure(1, &["is older than the runs beside it"]);
    let notes = scene.run("klog restore dir --dry-run").assert_success().stderr;
    assert!(notes.contains("the manifest is older"), "{notes}");

    scene.run("rm dir/manifest.json; b restore dir").assert_failure(1, &["--allow-loss"]);
    let restore = "b restore dir --allow-loss --prefix 2.; b consume 2.t -e";
    assert_eq!(scene.words(restore), "1 2 3 4 5 6 7");
}

#[test]
fn a_failed_write_leaves_the_last_run() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; a backup dir; seq 4 50000 | a produce t -z none");
    let failed = scene.run("trap '' XFSZ; ulimit -f 64; a backup dir");
    failed.assert_failure(1, &["cannot write"]);
    assert_eq!(scene.words("b restore dir; b consume t -e"), "1 2 3");
    assert_eq!(scene.words("a backup dir; b restore dir; b consume t -e | wc -l"), "50000");
}

#[test]
fn a_directory_of_something_else_is_refused() {
    let scene = Scene::new();
    scene.run("mkdir home; touch home/notes; a backup home").assert_failure(2, &["notes"]);
    assert_eq!(scene.words("ls -A home"), "notes");
    scene.run("a backup dir; b backup dir").assert_failure(1, &["is a backup of the cluster"]);
    scene.run("a backup dir -t typo").assert_failure(1, &["'typo' does not exist"]);
}

#[test]
fn following_locks_the_directory_and_ends_with_a_last_run() {
    let scene = Scene::new();
    scene.ok("echo 1 | a produce t");
    let mut job =
        MirrorProcess::spawn(&mut scene.command("exec_a backup dir --follow --interval 1h"));
    job.expect_stderr("started backing up");
    scene.wait_for("klog restore dir --dry-run");
    scene.run("a backup dir").assert_failure(1, &["another backup is writing"]);

    scene.ok("echo 2 | a produce later");
    kill(Pid::from_raw(job.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert!(job.child.wait().unwrap().success());
    assert_eq!(scene.words("b restore dir; b consume t -e; b consume later -e"), "1 2");
}

#[test]
fn following_reports_an_outage_and_goes_on() {
    let scene = Scene::new();
    let source = ProxiedNode::start();
    let klog = format!("klog -b {}", source.address);
    let script =
        format!("exec {klog} backup dir --follow --interval 50ms -X default.api.timeout.ms=2000");
    let mut job = MirrorProcess::spawn(&mut scene.command(&script));
    scene.wait_for(&format!("echo 1 | {klog} produce t; klog restore dir --dry-run"));

    source.set_disconnected(true);
    job.expect_stderr("cannot read: ");
    source.set_disconnected(false);
    job.expect_stderr("reading again");
    scene.ok(&format!("echo 2 | {klog} produce later"));
    scene.wait_for("klog restore dir --dry-run -t later --json | grep '\"records\":1'");
    job.child.kill().unwrap();
    job.child.wait().unwrap();
}
