//! A random history is saved and restored by runs that are killed at random.
//!
//! `KLOG_TEST_SOURCE` or `KLOG_TEST_TARGET` can name the properties file of an empty external
//! cluster, and `KLOG_TEST_SEED` another seed.

use std::process::Stdio;
use std::time::Duration;

use fastrand::Rng;

use super::Scene;
use crate::support::poll;

const ROUNDS: usize = 4;
const GROUPS: [&str; 2] = ["g", "h"];

/// Starts a script, and kills it after a random time, or else once `trigger` succeeds.
fn kill_early(scene: &Scene, script: &str, rng: &mut Rng, trigger: Option<&str>) {
    let mut child = scene.command(script).stderr(Stdio::null()).spawn().unwrap();
    let wait = if trigger.is_some() { 20_000 } else { rng.u64(..400) };
    poll(Duration::from_millis(wait), || {
        let is_due = trigger.is_some_and(|trigger| scene.run(trigger).code == 0);
        (is_due || child.try_wait().unwrap().is_some()).then_some(())
    });
    child.kill().unwrap();
    child.wait().unwrap();
}

fn change(scene: &Scene, rng: &mut Rng, round: usize) {
    let codec = ["none", "gzip", "lz4", "zstd"][round % 4];
    let mut lines = |keys: usize, count: usize| {
        let first = rng.usize(..1_000_000);
        let count = rng.usize(count / 2..count);
        format!("seq {first} {} | awk '{{ print $1 % {keys} \":\" $1 }}'", first + count)
    };
    scene.ok(&format!(
        "{} | a produce log -K: -z {codec} -H round={round} -H empty
         {} | a produce log -K: --txn x
         ({} | sed 's/.*/{{\"value\":\"aborted\"}}/'; echo broken) | a produce log -J --txn x || true
         {} | a produce table -K: --txn x
         {} | sed 's/:.*/:/' | a produce table -K: -Z",
        lines(997, 40_000),
        lines(997, 50),
        lines(1, 5000),
        lines(50, 200),
        lines(50, 10),
    ));
    for group in GROUPS {
        scene.ok(&format!("a consume log -g {group} -o start -e -c {}", rng.u32(1..9000)));
    }
    scene.ok("a consume table -g reader -o start -e");
}

#[test]
fn a_restored_cluster_has_the_same_records_and_backlogs() {
    let seed = std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let rng = &mut Rng::with_seed(seed);
    let mut scene = Scene::new();
    let flags =
        |variable| std::env::var(variable).map(|file| format!("-F {file}")).unwrap_or_default();
    scene.flags = ["KLOG_TEST_SOURCE", "KLOG_TEST_TARGET"].map(flags);
    scene.ok("a topic create log -p 3; a topic create table -p 2 $COMPACTED");

    for round in 0..ROUNDS {
        change(&scene, rng, round);
        kill_early(&scene, "exec_a backup dir", rng, None);
        let output = scene.run("a backup dir");
        let mut errors =
            output.stderr.lines().filter(|line| line.contains("-0: ") || line.contains("-1: "));
        assert!(
            output.code == 0 || errors.all(|line| line.contains("tombstones")),
            "{}",
            output.stderr
        );
        scene.ok(&format!("a topic trim log -p {} -o {} -y", rng.u8(..3), rng.u32(1..3000)));
    }
    scene.run("a backup dir");

    for _ in 0..3 {
        kill_early(&scene, "exec_b restore dir", rng, None);
        let end = "b topic offsets log --json || true";
        let has_grown =
            format!("test \"$({end})\" != '{}' && b consume log -c 1 -e", scene.ok(end).trim());
        kill_early(&scene, "exec_b restore dir", rng, Some(&has_grown));
    }
    scene.ok("b restore dir");

    // A consumer without transactions must not see what the killed runs have left.
    let dump = "-f '%p %k %s %T %h\\n' | sort -s -k1,1 | cksum";
    let log = scene.ok(&format!("b consume log -e --isolation uncommitted {dump}"));
    assert_eq!(log, scene.ok(&format!("a consume log -e {dump}")));
    let state = "consume table --last-per-key -f '%p %k %s\\n' | sort";
    assert_eq!(scene.ok(&format!("b {state}")), scene.ok(&format!("a {state}")));
    if scene.flags[1].is_empty() {
        let to = format!("--to {}", scene.b.brokers());
        scene.ok(&format!("a topic diff log {to}; a topic diff table {to} --by-key"));
    }
    for group in GROUPS {
        // A group that a trim has overtaken exits with 1, after the remaining records.
        let backlog = format!("consume log -g {group} -o start -e {dump} || true");
        assert_eq!(scene.ok(&format!("b {backlog}")), scene.ok(&format!("a {backlog}")));
    }
    assert_eq!(scene.ok("b consume table -g reader -o start -e"), "");
}
