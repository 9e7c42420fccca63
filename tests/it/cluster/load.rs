//! Node restarts and failures under load from an idempotent producer. Clients may see a pause, but
//! no errors or lost records.
//!
//! The lanes `librdkafka` and `failover` do the same to other clients.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use klog::client::{
    Client, ClientConfig, Consumer, Event, NewRecord, Position, Producer, TopicWriter,
};
use klog::types::{PartitionIndex, TopicName, TopicPartition};
use tokio::runtime::Runtime;

use crate::support::sandbox::Sandbox;
use crate::support::{TEST_TIMEOUT, until};

/// The delivery reports so far.
#[derive(Default)]
struct Outcome {
    acked: u64,
    /// The partitions that have acknowledged a record since this was last cleared.
    acked_partitions: BTreeSet<PartitionIndex>,
    failed: Vec<String>,
}

/// A producer of consecutive numbers, round-robin over the partitions of topic `t`.
struct Numbers {
    next: usize,
    partitions: usize,
    outcome: Arc<Mutex<Outcome>>,
    writer: TopicWriter,
    producer: Producer,
    runtime: Runtime,
}

impl Numbers {
    fn connect(brokers: &str, partitions: usize) -> Numbers {
        let (runtime, client) = connect(brokers);
        let outcome = Arc::new(Mutex::new(Outcome::default()));
        let reported = Arc::clone(&outcome);
        let producer = runtime.block_on(async {
            Producer::new(&client, move |report| {
                let mut outcome = reported.lock().unwrap();
                match report.outcome() {
                    Ok(_) => {
                        outcome.acked += report.records_count();
                        outcome.acked_partitions.insert(report.tp().partition);
                    }
                    Err(error) => outcome.failed.push(error.to_string()),
                }
            })
        });
        let writer = runtime.block_on(producer.topic(&topic())).unwrap();
        Numbers { next: 0, partitions, outcome, writer, producer, runtime }
    }

    fn push(&mut self) {
        let value = self.next.to_string();
        let partition = Some(index(self.next % self.partitions));
        self.writer
            .push(
                &NewRecord { value: Some(value.as_bytes()), partition, ..NewRecord::default() },
                0,
            )
            .unwrap();
        self.next += 1;
    }

    /// Asserts that all records are acknowledged, and returns their number.
    fn flush(&self) -> usize {
        self.runtime
            .block_on(async { tokio::time::timeout(TEST_TIMEOUT, self.producer.flush()).await })
            .unwrap()
            .unwrap();
        let outcome = self.outcome.lock().unwrap();
        assert_eq!(outcome.failed, [""; 0]);
        assert_eq!(outcome.acked, self.next as u64);
        self.next
    }
}

/// Produces one number per millisecond until it is dropped.
struct Writer {
    partitions: usize,
    outcome: Arc<Mutex<Outcome>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<usize>>,
}

impl Writer {
    fn start(brokers: &str, partitions: usize) -> Writer {
        let mut numbers = Numbers::connect(brokers, partitions);
        let stop = Arc::new(AtomicBool::new(false));
        let outcome = Arc::clone(&numbers.outcome);
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            let mut pace =
                numbers.runtime.block_on(async { tokio::time::interval(Duration::from_millis(1)) });
            while !stopped.load(Ordering::Relaxed) {
                numbers.push();
                numbers.runtime.block_on(pace.tick());
            }
            numbers.flush()
        });
        Writer { partitions, outcome, stop, thread: Some(thread) }
    }

    /// Waits for `count` more acknowledgements, then for one from each partition, so that a stalled
    /// partition is noticed.
    fn wait_for_progress(&self, count: u64) {
        let outcome = || self.outcome.lock().unwrap();
        let before = outcome().acked;
        until("writes go on", TEST_TIMEOUT, || (before + count < outcome().acked).then_some(()));
        outcome().acked_partitions.clear();
        until("each partition takes writes", TEST_TIMEOUT, || {
            (outcome().acked_partitions.len() == self.partitions).then_some(())
        });
    }

    /// Stops the producer, asserts that all records were acknowledged, and returns their number.
    fn end(mut self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Reads `count` records from the start of the topic, and asserts that they are the producer's
/// numbers, in order and without duplicates.
fn read(brokers: &str, partitions: usize, count: usize) {
    read_until(brokers, partitions, &AtomicUsize::new(count));
}

/// Like [`read`], for a `count` that is set later.
fn read_until(brokers: &str, partitions: usize, count: &AtomicUsize) {
    let (runtime, client) = connect(brokers);
    let _context = runtime.enter();
    let mut consumer = Consumer::new(&client);
    let all: Vec<_> = (0..partitions)
        .map(|at| (TopicPartition { topic: topic(), partition: index(at) }, Position::Earliest))
        .collect();
    runtime.block_on(consumer.assign(&all)).unwrap();
    let mut next: Vec<usize> = (0..partitions).collect();
    let mut seen = 0;
    let mut deadline = Instant::now() + TEST_TIMEOUT;
    while seen < count.load(Ordering::Relaxed) {
        assert!(Instant::now() < deadline, "{seen} of {count:?} were read");
        let Some(Event::Records(fetched)) =
            runtime.block_on(consumer.poll(Duration::from_millis(200))).unwrap()
        else {
            continue;
        };
        let next = &mut next[usize::try_from(fetched.tp().partition.get()).unwrap()];
        let read = fetched.for_each(|record| {
            assert_eq!(std::str::from_utf8(record.value.unwrap()).unwrap(), next.to_string());
            *next += partitions;
            (seen, deadline) = (seen + 1, Instant::now() + TEST_TIMEOUT);
            ControlFlow::<()>::Continue(())
        });
        assert!(read.unwrap().is_continue());
    }
}

fn connect(brokers: &str) -> (Runtime, Client) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let mut config = ClientConfig::new(brokers);
    config.set("linger.ms", "5").unwrap();
    let client = runtime.block_on(Client::connect(config)).unwrap();
    (runtime, client)
}

fn topic() -> TopicName {
    TopicName::new("t").unwrap()
}

fn index(partition: usize) -> PartitionIndex {
    PartitionIndex::new(partition.try_into().unwrap()).unwrap()
}

#[test]
fn rolling_restart_only_pauses_clients() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let brokers = sandbox.brokers();
    sandbox
        .klog(&["topic", "create", "-q", "t", "-p", "6", "-r", "3", "-c", "min.insync.replicas=2"])
        .assert_success();
    let writer = Writer::start(&brokers, 6);
    writer.wait_for_progress(300);
    let count = Arc::new(AtomicUsize::new(usize::MAX));
    let reading = {
        let brokers = brokers.clone();
        let count = Arc::clone(&count);
        thread::spawn(move || read_until(&brokers, 6, &count))
    };
    sandbox.cluster("restart --rolling").assert_success();
    writer.wait_for_progress(1000);
    let written = writer.end();
    count.store(written, Ordering::Relaxed);
    reading.join().unwrap();
    read(&brokers, 6, written);
    until("no partition lacks a replica", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    sandbox.cluster("down").assert_success();
}

/// The node closes its connections, so that clients do not have to wait for their request timeout.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn clients_of_a_paused_leader_fail_over() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let brokers = sandbox.brokers();
    sandbox
        .klog(&["topic", "create", "-q", "t", "-p", "3", "-r", "3", "-c", "min.insync.replicas=2"])
        .assert_success();
    let connected = |id: usize| {
        let address = sandbox.status()["nodes"][id - 1]["address"].as_str().unwrap().to_owned();
        let client = until("it takes clients", TEST_TIMEOUT, || TcpStream::connect(&address).ok());
        client.set_nonblocking(true).unwrap();
        client
    };
    let idle = connected(2);
    let writer = Writer::start(&brokers, 3);
    writer.wait_for_progress(300);
    sandbox.cluster("pause 2").assert_success();
    until("node 2 has closed its client connections", TEST_TIMEOUT, || {
        match (&idle).read(&mut [0]) {
            Ok(0) => Some(()),
            // The node had not accepted this connection yet.
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Some(()),
            Ok(_) | Err(_) => None,
        }
    });
    writer.wait_for_progress(1000);
    sandbox.cluster("resume 2").assert_success();
    until("no partition lacks a replica", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    let written = writer.end();
    read(&brokers, 3, written);

    let idle = connected(2);
    sandbox.cluster("pause 2 --hang").assert_success();
    assert_eq!((&idle).read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    let alone = sandbox.cluster("pause 1").assert_success();
    assert!(alone.stderr.contains("no other node took over from node 1"), "{alone:?}");
    sandbox.cluster("down").assert_success();
}

/// The time limit guards against failover time growing with the partition count. The test prints
/// the durations.
#[test]
fn many_partitions_fail_over_from_a_dead_node() {
    const PARTITIONS: usize = 600;
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let brokers = sandbox.brokers();
    let started = Instant::now();
    let count = PARTITIONS.to_string();
    let settings = "min.insync.replicas=2";
    sandbox
        .klog(&["topic", "create", "-q", "t", "-p", &count, "-r", "3", "-c", settings])
        .assert_success();
    until("all replicas are in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    println!("{PARTITIONS} partitions made and in sync after {:?}", started.elapsed());

    let mut numbers = Numbers::connect(&brokers, PARTITIONS);
    let mut one_to_each = || {
        let started = Instant::now();
        (0..PARTITIONS).for_each(|_| numbers.push());
        numbers.flush();
        started.elapsed()
    };
    let steady = one_to_each();
    sandbox.cluster("kill 3").assert_success();
    let killed = one_to_each();
    println!("a record to each acknowledged {killed:?} after a node was killed, {steady:?} before");
    // Scale the limit with the machine's speed before the failure.
    assert!(
        killed < Duration::from_secs(15) + 20 * steady,
        "a third of {PARTITIONS} partitions took {killed:?}, and {steady:?} before"
    );
    sandbox.cluster("start 3").assert_success();
    until("all replicas are in sync again", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    sandbox.cluster("down").assert_success();
}
