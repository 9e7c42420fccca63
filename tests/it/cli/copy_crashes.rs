//! Kills a transforming copy between two clusters, and leaders on both sides, at random records.
//!
//! To run it with Apache Kafka as the source and then as the target, start three brokers with
//! `benches/compare/kafka up 3`, and set `KLOG_TEST_PEER` to their addresses. Set `KLOG_TEST_SEED`
//! for another schedule.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;

use nix::sys::signal::Signal;

use crate::support::brokers::Brokers;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::serve_cluster::ServeCluster;
use crate::support::system::KillOnDrop;
use crate::support::{TEST_TIMEOUT, until};

const PARTITIONS: usize = 3;
const KEYS: usize = 7;
/// Drops every fifth record, and gives the others a second result with another key.
const MAP: &str = r#"select(.value.n % 5 != 0) | .value.n *= 10 | ., (.key += "-twin")"#;

#[derive(Clone, Copy, Debug)]
enum Victim {
    Copy,
    SourceLeader,
    TargetLeader,
}

struct Side {
    addresses: String,
    brokers: Brokers,
}

impl Side {
    fn of_klog() -> Side {
        let cluster = ServeCluster::of_three(&["broker.session.timeout.ms=4000"]);
        Side { addresses: cluster.brokers(), brokers: Brokers::Klog(cluster) }
    }
}

/// A topic in each cluster and a transactional id, which have the same name.
struct Scenario<'a> {
    name: String,
    source: &'a mut Side,
    target: &'a mut Side,
    sandbox: Sandbox,
    produced_count: usize,
}

impl Scenario<'_> {
    fn klog(&self, side: &Side, words: &str) -> CommandOutput {
        self.sandbox.run(&format!("{words} -b {}", side.addresses))
    }

    fn start_copy(&self) -> KillOnDrop {
        let name = &self.name;
        let mut command = self.sandbox.command(&["topic", "copy", name, name, "--txn", name]);
        command.args(["--follow", "--map", MAP]);
        command.args(["-b", &self.source.addresses, "--to", &self.target.addresses]);
        let stderr = File::options().create(true).append(true).open(self.sandbox.path("stderr"));
        KillOnDrop(command.stderr(stderr.unwrap()).spawn().unwrap())
    }

    /// Produces some records, of which the last has results.
    fn produce(&mut self, rng: &mut fastrand::Rng) {
        let numbers = self.produced_count..self.produced_count + 5 * rng.usize(1..40);
        self.produced_count = numbers.end;
        let lines: String = numbers.map(|n| format!("k{}={{\"n\":{n}}}\n", n % KEYS)).collect();
        self.sandbox.produce(&format!("{} -K = -b {}", self.name, self.source.addresses), &lines);
    }

    /// Waits until the target has the last result, and returns the values of each key.
    fn wait_for_results(&self, copy: &mut KillOnDrop, isolation: &str) -> Results {
        let last = self.produced_count - 1;
        let expected = results(0..self.produced_count);
        let read =
            format!("consume {} -e -K = --timeout 2s -X isolation.level={isolation}", self.name);
        until(&format!("record {last} is in the target, {isolation}"), TEST_TIMEOUT * 2, || {
            assert_eq!(copy.0.try_wait().unwrap(), None, "the copy has exited");
            let mut found = Results::new();
            for line in self.klog(self.target, &read).stdout.lines() {
                let (key, value) = line.split_once('=').unwrap();
                found.entry(key.to_owned()).or_default().push(value.to_owned());
            }
            let has_last = |(key, values): (&String, &Vec<String>)| {
                found.get(key).is_some_and(|found| found.contains(values.last().unwrap()))
            };
            expected.iter().all(has_last).then_some(found)
        })
    }

    fn assert_exactly_once(&self, copy: &mut KillOnDrop) {
        assert_eq!(self.wait_for_results(copy, "read_committed"), results(0..self.produced_count));
    }

    /// Waits until all replicas are in sync, and returns the leader of a partition.
    fn leader(&self, side: &Side, partition: usize) -> i32 {
        until("the replicas are in sync", TEST_TIMEOUT, || {
            let described = self.klog(side, &format!("topic describe {} --json", self.name));
            let described = (described.code == 0).then(|| described.json())?;
            let partitions = described["topics"][0]["partitions"].as_array()?;
            let is_in_sync = partitions.iter().all(|it| it["isr"].as_array().unwrap().len() == 3);
            let leader = partitions[partition]["leader"].as_i64().filter(|_| is_in_sync)?;
            i32::try_from(leader).ok()
        })
    }

    fn run(&mut self, rng: &mut fastrand::Rng) {
        // A broker may still be starting.
        for (side, topic) in [(&*self.source, ""), (&*self.target, "-probe")] {
            let create = format!("topic create {}{topic} -p {PARTITIONS} -r 3", self.name);
            until("three brokers", TEST_TIMEOUT, || {
                (self.klog(side, &create).code == 0).then_some(())
            });
        }
        let mut copy = self.start_copy();
        let mut victims = [Victim::Copy, Victim::Copy, Victim::SourceLeader, Victim::TargetLeader];
        rng.shuffle(&mut victims);

        for victim in victims {
            self.produce(rng);
            self.assert_exactly_once(&mut copy);
            let source_leader = self.leader(self.source, rng.usize(..PARTITIONS));
            let target_leader = self.leader(self.target, rng.usize(..PARTITIONS));

            // An idle copy commits its first records at once, and those after them a second later.
            for _ in 0..rng.usize(2..4) {
                self.produce(rng);
            }
            self.wait_for_results(&mut copy, "read_uncommitted");
            match victim {
                Victim::Copy => {
                    copy.signal(Signal::SIGKILL);
                    copy = self.start_copy();
                }
                Victim::SourceLeader => self.source.brokers.kill(source_leader),
                Victim::TargetLeader => self.target.brokers.kill(target_leader),
            }

            self.produce(rng);
            self.assert_exactly_once(&mut copy);
            match victim {
                Victim::Copy => {}
                Victim::SourceLeader => self.source.brokers.start(source_leader),
                Victim::TargetLeader => self.target.brokers.start(target_leader),
            }
        }
        copy.signal(Signal::SIGTERM);
        assert!(until("the copy exits", TEST_TIMEOUT, || copy.0.try_wait().unwrap()).success());
    }
}

impl Drop for Scenario<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let stderr = fs::read_to_string(self.sandbox.path("stderr")).unwrap_or_default();
            eprintln!("--- copies of {}:\n{stderr}", self.name);
        }
    }
}

/// The values of each key, in order.
type Results = BTreeMap<String, Vec<String>>;

/// Returns what [`MAP`] makes of these records.
fn results(numbers: Range<usize>) -> Results {
    let mut results = Results::new();
    for n in numbers.filter(|n| n % 5 != 0) {
        for suffix in ["", "-twin"] {
            let values = results.entry(format!("k{}{suffix}", n % KEYS)).or_default();
            values.push(format!("{{\"n\":{}}}", n * 10));
        }
    }
    results
}

fn copy_with_crashes(name: String, source: &mut Side, target: &mut Side, rng: &mut fastrand::Rng) {
    Scenario { name, source, target, sandbox: Sandbox::new(), produced_count: 0 }.run(rng);
}

#[tokio::test]
async fn every_result_is_written_exactly_once_despite_crashes() {
    let seed = std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut klog = Side::of_klog();
    let mut peer = match std::env::var("KLOG_TEST_PEER") {
        Ok(addresses) => Side { addresses, brokers: Brokers::Kafka },
        Err(_) => Side::of_klog(),
    };
    copy_with_crashes(format!("from-peer{seed}"), &mut peer, &mut klog, &mut rng);
    if matches!(peer.brokers, Brokers::Kafka) {
        copy_with_crashes(format!("to-peer{seed}"), &mut klog, &mut peer, &mut rng);
    }
}
