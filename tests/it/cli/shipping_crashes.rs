//! Writes, rotates and truncates logs while it kills `produce --follow` and brokers.
//!
//! To run it against Apache Kafka, start three brokers with `benches/compare/kafka up 3`, and set
//! `KLOG_TEST_PEER` to their addresses. Set `KLOG_TEST_SEED` for another schedule.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::time::SystemTime;

use crate::support::brokers::Brokers;
use crate::support::serve_cluster::ServeCluster;
use crate::support::shipper::Shipper;
use crate::support::{TEST_TIMEOUT, until};

const ROUNDS: usize = 16;
const STEPS: usize = 30;
/// Every generation of every log starts with this line.
const BANNER: &str = "started";

/// Who names the rotated files.
#[derive(Clone, Copy, PartialEq)]
enum Scheme {
    /// With `compress` and `delaycompress`.
    Logrotate,
    Log4j,
    Winston,
    Kubelet,
    /// The log's name is a link to each new file.
    Link,
}

/// A log, and what was written to it.
struct Log {
    name: &'static str,
    scheme: Scheme,
    /// The lines, with each banner joined to the next line.
    lines: Vec<String>,
    /// The index of the first line of the current generation.
    generation_start: usize,
    /// The lines that a truncation without a copy has destroyed.
    destroyed: BTreeSet<String>,
    rotations: usize,
}

impl Log {
    fn new((name, scheme): (&'static str, Scheme)) -> Log {
        let destroyed = BTreeSet::new();
        Log { name, scheme, lines: Vec::new(), generation_start: 0, destroyed, rotations: 0 }
    }

    fn write(&mut self, shipper: &Shipper, rng: &mut fastrand::Rng) {
        let mut text = String::new();
        for _ in 0..[1, 3, 200][rng.usize(..3)] {
            let mut line =
                format!("{}:{}:{}", self.name, self.lines.len(), "x".repeat(rng.usize(..60)));
            if self.lines.len() == self.generation_start {
                line = format!("{BANNER} {line}");
            }
            text += &(line.replace(' ', "\n") + "\n");
            self.lines.push(line);
        }
        // The shipper may see half a line.
        let (start, end) = text.split_at(text.len() - rng.usize(1..4));
        let _writer = shipper.writer(self.name);
        shipper.append(self.name, start);
        shipper.append(self.name, end);
    }

    fn rotate(&mut self, shipper: &Shipper, rng: &mut fastrand::Rng) {
        if self.generation_start == self.lines.len() {
            return;
        }
        let (name, stem, count) = (self.name, &self.name[..1], self.rotations);
        match self.scheme {
            Scheme::Logrotate => self.logrotate(shipper, rng),
            Scheme::Log4j => shipper.rename(name, &format!("{stem}-{}.log", count + 1)),
            Scheme::Winston => {
                for number in (1..=count).rev() {
                    shipper.rename(
                        &format!("{stem}{number}.log"),
                        &format!("{stem}{}.log", number + 1),
                    );
                }
                shipper.rename(name, &format!("{stem}1.log"));
            }
            Scheme::Kubelet => {
                let dated = |number: usize| format!("{name}.20270101-{number:06}");
                if count > 0 {
                    shipper.compress(&dated(count - 1));
                    let compressed = shipper.writer(&format!("{}.gz", dated(count - 1)));
                    compressed.set_modified(SystemTime::now()).unwrap();
                }
                shipper.rename(name, &dated(count));
            }
            Scheme::Link => self.link_to(shipper, count + 1),
        }
        self.rotations += 1;
        self.generation_start = self.lines.len();
    }

    fn link_to(&self, shipper: &Shipper, number: usize) {
        symlink(format!("target-{number}.txt"), shipper.path("next")).unwrap();
        shipper.rename("next", self.name);
    }

    fn logrotate(&self, shipper: &Shipper, rng: &mut fastrand::Rng) {
        let name = self.name;
        for number in (2..=self.rotations).rev() {
            shipper.rename(&format!("{name}.{number}.gz"), &format!("{name}.{}.gz", number + 1));
        }
        if self.rotations > 0 {
            shipper.rename(&format!("{name}.1"), &format!("{name}.2"));
            shipper.compress(&format!("{name}.2"));
        }
        if rng.bool() {
            shipper.rename(name, &format!("{name}.1"));
        } else {
            shipper.copy_truncate(name, &format!("{name}.1"));
        }
    }

    fn truncate(&mut self, shipper: &Shipper) {
        shipper.truncate(self.name);
        self.destroyed.extend(self.lines[self.generation_start..].iter().cloned());
        self.generation_start = self.lines.len();
    }

    /// Returns the committed lines whose header names this log.
    fn shipped(&self, records: &str) -> Vec<String> {
        let header = format!("/{}|", self.name);
        let lines = records.lines().filter_map(|record| Some(record.split_once(&header)?.1));
        let text: String = lines.flat_map(|line| [line, "\n"]).collect();
        let joined = text.replace(&format!("{BANNER}\n"), &format!("{BANNER} "));
        joined.lines().map(str::to_owned).collect()
    }

    fn check(&self, records: &str) {
        let shipped = self.shipped(records);
        let mut rest = shipped.iter().peekable();
        for line in &self.lines {
            let is_shipped = rest.next_if(|next| *next == line).is_some();
            assert!(is_shipped || self.destroyed.contains(line), "{line}, but {:?}", rest.peek());
        }
        assert_eq!(rest.next(), None, "repeated or out of order");
    }
}

/// Writes a line to each log, and checks everything once those have arrived.
fn settle(shipper: &Shipper, logs: &mut [Log], rng: &mut fastrand::Rng) {
    for log in logs.iter_mut() {
        log.write(shipper, rng);
    }
    let records = until("the last lines arrive", TEST_TIMEOUT * 2, || {
        let records = shipper.records("%h|%s\\n");
        let has_last = |log: &Log| log.shipped(&records).contains(log.lines.last().unwrap());
        logs.iter().all(has_last).then_some(records)
    });
    for log in logs.iter() {
        log.check(&records);
    }
}

#[test]
fn every_surviving_line_arrives_once_and_in_order() {
    let seed = std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = fastrand::Rng::with_seed(seed);
    let (addresses, mut brokers) = match std::env::var("KLOG_TEST_PEER") {
        Ok(addresses) => (addresses, Brokers::Kafka),
        Err(_) => {
            let cluster = ServeCluster::of_three(&["broker.session.timeout.ms=4000"]);
            (cluster.brokers(), Brokers::Klog(cluster))
        }
    };
    let topic = format!("logs{seed}");
    // Only the second pattern matches the rotated files too.
    let patterns = "--follow a.log --follow b.log* --follow [c-f].log";
    let mut shipper = Shipper::new(&addresses, &topic, patterns);
    until("three brokers", TEST_TIMEOUT, || {
        (shipper.klog(&format!("topic create {topic} -p 1 -r 3")).code == 0).then_some(())
    });
    let mut logs = [
        ("a.log", Scheme::Logrotate),
        ("b.log", Scheme::Logrotate),
        ("c.log", Scheme::Log4j),
        ("d.log", Scheme::Winston),
        ("e.log", Scheme::Kubelet),
        ("f.log", Scheme::Link),
    ]
    .map(Log::new);
    logs[5].link_to(&shipper, 0);
    shipper.start();
    settle(&shipper, &mut logs, &mut rng);

    for round in 0..ROUNDS {
        let mut killed_broker = None;
        let crash_at = rng.usize(..STEPS);
        for step in 0..STEPS {
            let log = &mut logs[rng.usize(..6)];
            match rng.usize(..12) {
                0 if log.scheme == Scheme::Logrotate => log.truncate(&shipper),
                1..=4 => log.rotate(&shipper, &mut rng),
                _ => log.write(&shipper, &mut rng),
            }
            // This takes long enough for the shipper to see some steps one by one.
            if rng.bool() {
                shipper.klog("--version");
            }
            if step != crash_at {
                continue;
            }
            if round % 8 == 3 {
                let id = rng.i32(1..=3);
                brokers.kill(id);
                killed_broker = Some(id);
                continue;
            }
            match rng.usize(..3) {
                0 => shipper.kill(),
                1 => shipper.start(),
                _ => {}
            }
        }
        if shipper.process.is_none() {
            shipper.start();
        }
        settle(&shipper, &mut logs, &mut rng);
        if let Some(id) = killed_broker {
            brokers.start(id);
            until("the broker is in sync", TEST_TIMEOUT * 2, || {
                let lagging = shipper.klog("topic describe --health under-replicated --no-headers");
                (lagging.code == 0 && lagging.stdout.is_empty()).then_some(())
            });
        }
    }
    // A process that has seen a truncation exits with 1.
    assert_eq!(shipper.run_once(""), Some(0));
    let records = shipper.records("%h|%s\\n");
    for log in &logs {
        log.check(&records);
    }
}
