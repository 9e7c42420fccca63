//! A random history is saved and restored by runs that are killed at random. Another has
//! accidents between its runs, interrupted uploads and expiry.
//!
//! `KLOG_TEST_SOURCE` or `KLOG_TEST_TARGET` can name the properties file of an empty external
//! cluster, and `KLOG_TEST_SEED` another seed.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::Scene;
use crate::support::poll;

const ROUNDS: usize = 4;
const GROUPS: [&str; 2] = ["g", "h"];

fn seeded() -> Rng {
    Rng::with_seed(std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap()))
}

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
    let rng = &mut seeded();
    let mut scene = Scene::new();
    let flags =
        |variable| std::env::var(variable).map(|file| format!("-F {file}")).unwrap_or_default();
    scene.flags = ["KLOG_TEST_SOURCE", "KLOG_TEST_TARGET"].map(flags);
    scene.ok("a topic create log -p 3; a topic create table -p 2 $COMPACTED");

    for round in 0..ROUNDS {
        change(&scene, rng, round);
        kill_early(&scene, "exec_a backup dir", rng, None);
        scene.ok("a backup dir");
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

/// The contents of the source at one time.
#[derive(Clone, Default)]
struct Model {
    log: Vec<u32>,
    trimmed_count: usize,
    recreated: Vec<u32>,
    table: BTreeMap<u32, u32>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Accident {
    None,
    Trim,
    Recreation,
    Compaction,
}

impl Model {
    /// Writes the next numbers to each topic.
    fn write(&mut self, scene: &Scene, rng: &mut Rng) {
        let first = self.log.last().map_or(0, |last| last + 1);
        let last = first + rng.u32(1..20);
        let numbers = format!("seq {first} {last}");
        let txn = if rng.bool() { "--txn x" } else { "" };
        scene.ok(&format!(
            "{numbers} | a produce log {txn}; {numbers} | a produce recreated
             {numbers} | awk '{{ print $1 % 7 \":\" $1 }}' | a produce table -K:"
        ));
        // The marker of a transaction is written after its producer has ended.
        scene.wait_for(&format!("test $(a consume log -e | tail -1) = {last}"));
        self.log.extend(first..=last);
        self.recreated.extend(first..=last);
        self.table.extend((first..=last).map(|number| (number % 7, number)));
    }

    fn suffer(&mut self, scene: &Scene, accident: Accident) {
        match accident {
            Accident::None => {}
            Accident::Trim => {
                scene.ok("a topic trim log -o end -y");
                self.trimmed_count = self.log.len();
            }
            Accident::Recreation => {
                scene.ok("a topic delete recreated -y; a topic create recreated");
                self.recreated.clear();
            }
            Accident::Compaction => {
                let (key, _) = self.table.pop_first().unwrap();
                scene.ok(&format!("echo {key}: | a produce table -K: -Z"));
                self.table.insert(9, 0);
                scene.wait_for(&format!(
                    "echo 9:0 | a produce table -K:; ! a consume table -e -f '%k\\n' | grep -x {key}"
                ));
            }
        }
    }

    fn words(&self, topic: &str) -> String {
        let mut words = match topic {
            "log" => Vec::from_iter(self.log[self.trimmed_count..].iter().map(u32::to_string)),
            "recreated" => Vec::from_iter(self.recreated.iter().map(u32::to_string)),
            _ => Vec::from_iter(self.table.iter().map(|(key, value)| format!("{key}:{value}"))),
        };
        words.insert(0, topic.to_owned());
        words.join(" ")
    }

    fn all_words(&self, topics: &[&str]) -> Vec<String> {
        topics.iter().map(|topic| self.words(topic)).collect()
    }
}

/// Returns the restored contents, or the message of a restore that has failed before it wrote.
fn restore(
    scene: &Scene,
    rng: &mut Rng,
    flags: &str,
    topics: &[&str],
) -> Result<Vec<String>, String> {
    let prefix = format!("p{}.", rng.u64(..));
    let output =
        scene.run(&format!("b restore {flags} --prefix {prefix} -t {}", topics.join(" -t ")));
    if output.code != 0 {
        assert!(!scene.ok("b topic list").contains(&prefix), "{}", output.stderr);
        return Err(output.stderr);
    }
    let words = |topic: &&str| {
        let how = if *topic == "table" { "--last-per-key -f '%k:%s\\n' | sort" } else { "-e" };
        scene.words(&format!("echo {topic}; b consume {prefix}{topic} {how}"))
    };
    Ok(topics.iter().map(words).collect())
}

#[test]
fn a_restore_has_the_state_of_its_moment_or_fails_first() {
    const TOPICS: &[&str] = &["log", "recreated", "table"];
    let rng = &mut seeded();
    let scene = Scene::new();
    scene.ok("a topic create log recreated; a topic create table $COMPACTED");
    let mut model = Model::default();
    model.write(&scene, rng);
    let mut started = Instant::now();
    scene.ok("a backup dir; cp -a dir remote");
    let mut runs = vec![(scene.last_run(), model.clone())];
    let mut accidents =
        [Accident::None, Accident::Trim, Accident::Recreation, Accident::Compaction];
    rng.shuffle(&mut accidents);

    for accident in accidents {
        model.write(&scene, rng);
        let moment = (scene.now(), model.clone());
        model.write(&scene, rng);
        model.suffer(&scene, accident);
        // The period starts at about the run before, so that the runs before that expire.
        let backup = format!("a backup dir --keep {}ms", started.elapsed().as_millis());
        started = Instant::now();
        kill_early(&scene, &format!("exec_{backup}"), rng, None);
        let output = scene.run(&backup);
        assert!(output.code == 0 || accident == Accident::Trim, "{}", output.stderr);
        let previous = runs[runs.len() - 1].1.clone();
        runs.push((scene.last_run(), model.clone()));

        for (topics, is_spared) in [
            (&TOPICS[..2], matches!(accident, Accident::None | Accident::Compaction)),
            (&TOPICS[2..], false),
        ] {
            match restore(&scene, rng, &format!("dir --until {}", moment.0), topics) {
                Ok(words) => assert_eq!(words, moment.1.all_words(topics), "{accident:?}"),
                Err(error) if error.contains("has expired") => {}
                Err(error) => assert!(!is_spared && error.contains("latest exact"), "{error}"),
            }
        }

        let changed = "cd dir; for file in manifest.json runs/* data/*; do
            cmp -s $file ../remote/$file || echo $file; done";
        let mut files = Vec::from_iter(scene.ok(changed).lines().map(str::to_owned));
        rng.shuffle(&mut files);
        files.truncate(rng.usize(..files.len()));
        scene.ok(&format!("for file in {}; do cp dir/$file remote/$file; done", files.join(" ")));
        match restore(&scene, rng, "remote", TOPICS) {
            Ok(words) => assert!(
                [&previous, &model].iter().any(|model| words == model.all_words(TOPICS)),
                "{words:?} after {files:?}"
            ),
            Err(error) => assert!(error.contains("is missing"), "{error}"),
        }
        scene.ok("rm -r remote; cp -a dir remote");
    }

    for (time, model) in [&runs[0], &runs[runs.len() - 2]] {
        match restore(&scene, rng, &format!("dir --until {time}"), TOPICS) {
            Ok(words) => assert_eq!(words, model.all_words(TOPICS), "{time}"),
            Err(error) => assert!(error.contains("has expired"), "{error}"),
        }
    }
    scene.ok("a backup dir --keep 1ms; ls dir/runs/*.base.json");
    assert_eq!(restore(&scene, rng, "dir", TOPICS), Ok(model.all_words(TOPICS)));
}
