//! Kills `--exec` members and a broker at random records, and checks what the commands have seen.
//!
//! To run it against Apache Kafka, start three brokers with `benches/compare/kafka up 3`, and set
//! `KLOG_TEST_PEER` to their addresses. Set `KLOG_TEST_SEED` for another schedule.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::Command;

use nix::sys::signal::Signal;

use crate::support::brokers::Brokers;
use crate::support::sandbox::Sandbox;
use crate::support::serve_cluster::ServeCluster;
use crate::support::system::KillOnDrop;
use crate::support::{TEST_TIMEOUT, until};

const PARTITIONS: usize = 4;
/// The records of each partition in each round.
const RECORDS: usize = 25;

/// Logs the start and the end of each attempt. Every seventh record fails once. The command for a
/// record with a file `hold-VALUE` names its member in `held`, and then waits on a named pipe.
const SCRIPT: &str = r#"
    value=$(cat)
    echo "start $KLOG_RECORD_PARTITION $KLOG_RECORD_OFFSET" >> log
    if [ -e "hold-$value" ]; then rm "hold-$value"; echo $MEMBER > held; cat pipe; fi
    [ $((KLOG_RECORD_OFFSET % 7)) != 3 ] || [ $KLOG_RECORD_DELIVERY_COUNT != 1 ] || exit 1
    [ "$value" = "$KLOG_RECORD_PARTITION-$KLOG_RECORD_OFFSET" ] || exit 127
    echo "end $KLOG_RECORD_PARTITION $KLOG_RECORD_OFFSET" >> log
"#;

#[derive(Clone, Copy, Debug)]
enum Victim {
    Member,
    Broker,
}

/// A topic and a group, which have the same name.
struct Scenario {
    name: String,
    protocol: &'static str,
    addresses: String,
    sandbox: Sandbox,
}

impl Scenario {
    fn klog(&self, words: &str) -> String {
        self.sandbox.run(&format!("{words} -b {}", self.addresses)).stdout
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.sandbox.path(file)).unwrap_or_default()
    }

    fn start_member(&self, index: usize) -> KillOnDrop {
        let name = &self.name;
        let mut command = self.sandbox.command(&["consume", name, "-g", name, "--exec", SCRIPT]);
        command.args(["-b", &self.addresses, "-j2", "--retry-delay=1ms"]);
        command.args(["--protocol", self.protocol]);
        command.args(["-Xsession.timeout.ms=6000", "-Xheartbeat.interval.ms=500"]);
        // Frequent commits leave little to be repeated, so they would expose one that is too early.
        command.arg("-Xauto.commit.interval.ms=1");
        command.env("MEMBER", index.to_string()).current_dir(self.sandbox.dir.path());
        let stderr = File::options().create(true).append(true).open(self.sandbox.path("stderr"));
        KillOnDrop(command.stderr(stderr.unwrap()).spawn().unwrap())
    }

    fn produce(&self, round: usize) {
        for partition in 0..PARTITIONS {
            let offsets = round * RECORDS..(round + 1) * RECORDS;
            let values: String = offsets.map(|offset| format!("{partition}-{offset}\n")).collect();
            let flags = format!("{} -p {partition} -b {}", self.name, self.addresses);
            self.sandbox.produce(&flags, &values);
        }
    }

    fn wait_for_commits(&self, end: usize) {
        let name = &self.name;
        let expected: String = (0..PARTITIONS).map(|at| format!("{name},{at},{end}\n")).collect();
        until("all records are committed", TEST_TIMEOUT * 2, || {
            (self.klog(&format!("group export {name}")) == expected).then_some(())
        });
    }

    /// Runs one round for each victim, which is killed while a command is in progress.
    fn run(&self, brokers: &mut Brokers, rng: &mut fastrand::Rng) {
        // A broker of the previous scenario may still be starting.
        let create =
            format!("topic create {} -p {PARTITIONS} -r 3 -b {}", self.name, self.addresses);
        until("three brokers", TEST_TIMEOUT, || {
            (self.sandbox.run(&create).code == 0).then_some(())
        });
        let pipe = self.sandbox.path("pipe");
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let mut members = [self.start_member(0), self.start_member(1)];
        let mut victims = [Victim::Member, Victim::Member, Victim::Broker];
        rng.shuffle(&mut victims);

        for (round, victim) in victims.into_iter().enumerate() {
            let offset = round * RECORDS + rng.usize(..RECORDS);
            let hold = format!("hold-{}-{offset}", rng.usize(..PARTITIONS));
            fs::write(self.sandbox.path(&hold), "").unwrap();
            fs::write(self.sandbox.path("held"), "").unwrap();
            self.produce(round);
            let holder: usize =
                until(&hold, TEST_TIMEOUT, || self.read("held").trim().parse().ok());
            match victim {
                Victim::Member => {
                    members[holder].signal(Signal::SIGKILL);
                    members[holder] = self.start_member(holder);
                    self.wait_for_commits((round + 1) * RECORDS);
                }
                Victim::Broker => {
                    let id = rng.i32(1..=3);
                    brokers.kill(id);
                    // Opening a pipe for both directions does not wait for the command, which is
                    // killed if its member's coordinator stays away for too long.
                    until("the command goes on", TEST_TIMEOUT, || {
                        drop(File::options().read(true).write(true).open(&pipe).unwrap());
                        let ended = hold.replace("hold-", "end ").replace('-', " ") + "\n";
                        self.read("log").contains(&ended).then_some(())
                    });
                    self.wait_for_commits((round + 1) * RECORDS);
                    brokers.start(id);
                }
            }
        }

        for member in &mut members {
            assert_eq!(member.0.try_wait().unwrap(), None, "a member has exited");
        }
        self.check_log(victims.len() * RECORDS);
    }

    /// Checks that every record has ended, and that none started before its predecessor had.
    fn check_log(&self, end: usize) {
        let log = self.read("log");
        let mut next_offsets = BTreeMap::new();
        for line in log.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let next = next_offsets.entry(words[1]).or_insert(0);
            let offset: usize = words[2].parse().unwrap();
            assert!(offset <= *next, "'{line}' precedes the end of offset {next}:\n{log}");
            if words[0] == "end" && offset == *next {
                *next += 1;
            }
        }
        assert_eq!(Vec::from_iter(next_offsets.into_values()), [end; PARTITIONS], "{log}");
    }
}

impl Drop for Scenario {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- members of {}:\n{}", self.name, self.read("stderr"));
        }
    }
}

#[tokio::test]
async fn every_record_is_processed_in_order_despite_crashes() {
    let seed = std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = fastrand::Rng::with_seed(seed);
    let (addresses, mut brokers) = match std::env::var("KLOG_TEST_PEER") {
        Ok(addresses) => (addresses, Brokers::Kafka),
        Err(_) => {
            let cluster = ServeCluster::of_three(&[
                "broker.session.timeout.ms=4000",
                "group.consumer.min.session.timeout.ms=6000",
                "group.consumer.session.timeout.ms=6000",
                "group.consumer.min.heartbeat.interval.ms=500",
                "group.consumer.heartbeat.interval.ms=500",
            ]);
            (cluster.brokers(), Brokers::Klog(cluster))
        }
    };
    for protocol in ["classic", "consumer"] {
        let name = format!("{protocol}{seed}");
        let addresses = addresses.clone();
        let scenario = Scenario { name, protocol, addresses, sandbox: Sandbox::new() };
        scenario.run(&mut brokers, &mut rng);
    }
}
