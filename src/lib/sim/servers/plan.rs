//! Everything that is drawn from the seed before a run starts.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::client::{ClientConfig, GroupProtocol};
use crate::config::Settings;
use crate::host::simulated::{Machine, with_random};
use crate::types::BrokerId;

use super::faults::{Fault, Injection};
use super::operator::Operation;
use super::workloads::Workload;

/// More than any fault phase has time for.
const INJECTIONS_COUNT: usize = 100;

pub const OFFSETS_PARTITIONS_COUNT: i32 = 2;
pub const CLIENT_PORT: u16 = 9092;
pub const INTERNAL_PORT: u16 = 9093;

pub struct Plan {
    pub nodes_count: u8,
    /// The first nodes are the initial voters.
    pub voters_count: u8,
    pub partitions_count: i32,
    pub timeouts: Timeouts,
    /// The faults in order. The fault phase ends before the last ones.
    pub injections: Vec<Injection>,
    pub faults_at_once: usize,
    /// A fault that lasts for the whole fault phase, beside the others.
    pub lasting: Option<Injection>,
    pub operations: Vec<Operation>,
    pub workloads: Vec<Workload>,
    pub fault_phase: Duration,
    pub group_protocol: GroupProtocol,
    /// The most unread bytes on a connection.
    pub window_bytes: usize,
    /// The size of the metadata log that triggers a snapshot.
    pub snapshot_bytes: u64,
    /// Whether `log.write.caching` is set, so that only the replicas protect against a power loss.
    pub caches_writes: bool,
    /// Broker settings that override all others.
    pub settings: Settings,
}

#[derive(Debug)]
pub struct Timeouts {
    pub election: Duration,
    pub broker_session: Duration,
    pub replica_lag: Duration,
    pub replica_socket: Duration,
    pub group_session: Duration,
    pub request: Duration,
}

impl Plan {
    pub fn draw() -> Plan {
        let nodes_count = choose(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5]);
        let mut faults = subset(Fault::GENERAL, choose(&[5, 15, 30, 60]));
        faults.push(choose(Fault::GENERAL));
        let injections =
            (0..INJECTIONS_COUNT).map(|_| Injection::draw(choose(&faults), nodes_count)).collect();
        let lasting = Injection::draw_lasting(choose(Fault::LASTING), nodes_count);
        let mut workloads = subset(Workload::OPTIONAL, 40);
        workloads.push(Workload::Records);

        let mut plan = Plan {
            nodes_count,
            voters_count: choose(&[nodes_count, nodes_count.min(3), nodes_count.min(3), 1]),
            partitions_count: choose(&[1, 2, 3, 4]),
            timeouts: Timeouts {
                election: millis(200..=600),
                broker_session: millis(2_500..=8_000),
                replica_lag: millis(800..=choose(&[1_500, 4_000])),
                replica_socket: millis(1_500..=6_000),
                group_session: millis(2_000..=5_000),
                request: millis(1_000..=4_000),
            },
            injections,
            faults_at_once: choose(&[1, 2, 2, 4]),
            lasting: chance(35).then_some(lasting),
            operations: subset(Operation::ALL, 50),
            workloads,
            fault_phase: millis(5_000..=25_000),
            group_protocol: choose(&[GroupProtocol::Classic, GroupProtocol::Consumer]),
            window_bytes: choose(&[4 << 10, 64 << 10, 4 << 20]),
            snapshot_bytes: choose(&[2 << 10, 20 << 20]),
            caches_writes: chance(20),
            settings: Settings::new(),
        };

        // One fault alone must not spread, and that can be checked only while no other follows.
        if chance(12) {
            let fault = choose(&[Fault::HungDisk, Fault::HungDisk, Fault::SlowDisk]);
            plan.injections.clear();
            plan.lasting = Some(Injection::draw_lasting(fault, nodes_count));
        }
        if chance(4) {
            plan.overload_controllers();
            return plan;
        }

        plan.workloads.extend(subset(&[Workload::Commits, Workload::Trims], 35));
        if plan.caches_writes || plan.injections.is_empty() {
            return plan;
        }
        match number(1..=100) {
            11..=65 => plan.add_power_faults(),
            66..=75 => plan.fail_over_coordinators(),
            _ => (),
        }
        plan
    }

    /// Replaces some or most of the faults with power losses and failed syncs.
    fn add_power_faults(&mut self) {
        let percent = choose(&[25, 75]);
        for injection in &mut self.injections {
            if chance(percent) {
                *injection = Injection::draw(choose(Fault::POWER), self.nodes_count);
            }
        }
        // The default is longer than a run.
        let interval_ms = choose(&[1_000, 5_000, 60_000]).to_string();
        self.settings.insert("log.flush.offset.checkpoint.interval.ms".to_owned(), interval_ms);
    }

    /// Replaces the faults with failovers of coordinators whose last records are not committed.
    /// Mixed faults rarely cause those.
    fn fail_over_coordinators(&mut self) {
        self.nodes_count = 3;
        self.voters_count = 3;
        let duration = Duration::from_secs(2);
        let draw = |_| Injection::draw_long(Fault::CoordinatorFailover, 3, duration);
        self.injections = (0..INJECTIONS_COUNT).map(draw).collect();
        self.faults_at_once = 1;
        self.lasting = None;
        self.operations = vec![Operation::PreferredElection];
        // The follower must stay in the ISR until the new coordinator is asked.
        self.timeouts.replica_lag = self.timeouts.replica_lag.max(duration);
        if !self.workloads.contains(&Workload::Commits) {
            self.workloads.push(Workload::Commits);
        }
    }

    /// Replaces the faults with elections, during which one controller is slow to decide. It can
    /// then lose its role and regain it within one decision, which mixed faults rarely cause.
    fn overload_controllers(&mut self) {
        self.nodes_count = 3;
        self.voters_count = 3;
        let election = self.timeouts.election;
        let churn = Injection::draw_long(Fault::ControllerChurn, self.nodes_count, 16 * election);
        self.injections = vec![churn; INJECTIONS_COUNT];
        self.faults_at_once = 1;
        self.lasting = None;
        self.operations = vec![Operation::CreateOrDeleteTopic];
        self.workloads = vec![Workload::Records];
    }

    /// A plan for a script, in which all nodes vote.
    pub fn without_faults(nodes_count: u8) -> Plan {
        Plan {
            nodes_count,
            voters_count: nodes_count,
            partitions_count: 1,
            timeouts: Timeouts {
                election: Duration::from_millis(500),
                broker_session: Duration::from_secs(6),
                replica_lag: Duration::from_secs(3),
                replica_socket: Duration::from_secs(5),
                group_session: Duration::from_secs(4),
                request: Duration::from_secs(3),
            },
            injections: Vec::new(),
            faults_at_once: 0,
            lasting: None,
            operations: Vec::new(),
            workloads: Vec::new(),
            fault_phase: Duration::ZERO,
            group_protocol: GroupProtocol::Classic,
            window_bytes: 4 << 20,
            snapshot_bytes: 20 << 20,
            caches_writes: false,
            settings: Settings::new(),
        }
    }

    pub fn log(&self) {
        let Plan {
            nodes_count, voters_count, partitions_count, window_bytes, snapshot_bytes, ..
        } = self;
        let Plan { timeouts, operations, workloads, group_protocol, caches_writes, .. } = self;
        tracing::info!(nodes_count, voters_count, partitions_count, window_bytes, snapshot_bytes);
        tracing::info!(?operations, ?workloads, ?group_protocol, caches_writes);
        tracing::info!("{timeouts:?}");
    }

    pub fn nodes(&self) -> Vec<Machine> {
        (1..=self.nodes_count).map(Machine).collect()
    }

    pub fn replication_factor(&self) -> u8 {
        self.nodes_count.min(3)
    }

    pub fn min_in_sync(&self) -> u8 {
        if self.nodes_count >= 3 { 2 } else { 1 }
    }

    pub fn broker_settings(&self) -> Settings {
        let timeouts = &self.timeouts;
        let ms = |duration: Duration| duration.as_millis() as u64;
        let numbers = [
            ("controller.quorum.election.timeout.ms", ms(timeouts.election)),
            ("broker.session.timeout.ms", ms(timeouts.broker_session)),
            ("broker.heartbeat.interval.ms", ms(timeouts.broker_session / 8)),
            ("replica.lag.time.max.ms", ms(timeouts.replica_lag)),
            ("replica.socket.timeout.ms", ms(timeouts.replica_socket)),
            ("replica.fetch.wait.max.ms", 300),
            ("replica.fetch.backoff.ms", 100),
            ("replica.high.watermark.checkpoint.interval.ms", 2_000),
            ("metadata.log.max.record.bytes.between.snapshots", self.snapshot_bytes),
            ("leader.imbalance.check.interval.seconds", 7),
            ("default.replication.factor", self.replication_factor().into()),
            ("min.insync.replicas", self.min_in_sync().into()),
            ("offsets.topic.num.partitions", OFFSETS_PARTITIONS_COUNT as u64),
            ("offsets.topic.replication.factor", self.replication_factor().into()),
            ("transaction.state.log.num.partitions", 2),
            ("transaction.state.log.replication.factor", self.replication_factor().into()),
            ("transaction.state.log.min.isr", self.min_in_sync().into()),
            ("transaction.abort.timed.out.transaction.cleanup.interval.ms", 1_000),
            ("log.cleaner.backoff.ms", 1_500),
            ("log.cleaner.dedupe.buffer.size", 1 << 20),
            ("log.retention.check.interval.ms", 3_000),
            ("log.segment.delete.delay.ms", 1_000),
            ("log.segment.bytes", 1 << 20),
            ("offsets.topic.segment.bytes", 1 << 20),
            ("transaction.state.log.segment.bytes", 1 << 20),
            ("group.initial.rebalance.delay.ms", 100),
            ("group.min.session.timeout.ms", 1_000),
            ("group.consumer.assignment.interval.ms", 100),
            ("group.consumer.min.heartbeat.interval.ms", 100),
            ("group.consumer.heartbeat.interval.ms", 400),
            ("group.consumer.min.session.timeout.ms", 1_000),
            ("group.consumer.session.timeout.ms", ms(timeouts.group_session)),
            ("group.share.min.heartbeat.interval.ms", 100),
            ("group.share.heartbeat.interval.ms", 400),
            ("group.share.min.session.timeout.ms", 1_000),
            ("group.share.session.timeout.ms", ms(timeouts.group_session)),
            ("group.share.min.record.lock.duration.ms", 1_000),
            ("group.share.record.lock.duration.ms", 3_000),
            ("group.share.max.delivery.count.limit", 25),
            ("group.share.delivery.count.limit", 25),
        ];

        let mut settings = Settings::new();
        for (key, value) in numbers {
            settings.insert(key.to_owned(), value.to_string());
        }
        settings.insert("auto.create.topics.enable".to_owned(), "false".to_owned());
        if self.caches_writes {
            settings.insert("log.write.caching".to_owned(), "true".to_owned());
        }
        // Compaction would remove the first record of a commit that was retried. A year is more than
        // any clock skew.
        if self.workloads.contains(&Workload::Commits) {
            let year_ms = 365 * 24 * 3_600_000_u64;
            settings.insert("log.cleaner.min.compaction.lag.ms".to_owned(), year_ms.to_string());
        }
        settings.extend(self.settings.clone());
        settings
    }

    pub fn client_config(&self) -> ClientConfig {
        let servers = self.nodes().into_iter().map(|node| format!("{}:{CLIENT_PORT}", node.ip()));
        let mut config = ClientConfig::new(&servers.collect::<Vec<_>>().join(","));
        config.request_timeout = self.timeouts.request;
        config.connect_timeout = self.timeouts.request;
        config.api_timeout = 3 * self.timeouts.request;
        config.metadata_age_max = Duration::from_secs(10);
        config.producer.delivery_timeout = 3 * self.timeouts.request;
        config.producer.transaction_timeout = 2 * self.timeouts.request;
        config.consumer.group_protocol = self.group_protocol;
        config.consumer.session_timeout = self.timeouts.group_session;
        config.consumer.heartbeat_interval = self.timeouts.group_session / 6;
        config.consumer.poll_interval_max = 2 * self.timeouts.group_session;
        config.consumer.auto_commit = false;
        config
    }
}

/// A node's id is the number of its machine.
pub fn id_of(node: Machine) -> BrokerId {
    BrokerId::new(node.0.into()).expect("not negative")
}

pub fn machine_of(id: BrokerId) -> Machine {
    Machine(u8::try_from(id.get()).expect("there are few nodes"))
}

pub fn choose<T: Clone>(items: &[T]) -> T {
    items[with_random(|random| random.usize(..items.len()))].clone()
}

pub fn chance(percent: u32) -> bool {
    with_random(|random| random.u32(..100)) < percent
}

pub fn number(range: RangeInclusive<u64>) -> u64 {
    with_random(|random| random.u64(range))
}

pub fn millis(range: RangeInclusive<u64>) -> Duration {
    Duration::from_millis(number(range))
}

pub fn shuffled<T>(mut items: Vec<T>) -> Vec<T> {
    with_random(|random| random.shuffle(&mut items));
    items
}

/// Takes each item with a chance of `percent`.
pub fn subset<T: Copy>(items: &[T], percent: u32) -> Vec<T> {
    let mut taken = Vec::new();
    for item in items {
        if chance(percent) {
            taken.push(*item);
        }
    }
    taken
}
