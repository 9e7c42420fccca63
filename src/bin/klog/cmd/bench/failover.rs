//! `klog bench failover`: kills partition leaders in a local cluster while a producer writes
//! continuously.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{Consumer, NewRecord, NewTopic, PartitionInfo, Position, Producer, TopicWriter};
use klog::cluster::{Cluster, ClusterError, Home, TemporaryCluster};
use klog::internal::cluster::named_by_environment;
use klog::internal::tools::CancellationToken;
use klog::types::{BrokerId, TopicName};
use serde::Serialize;

use super::{create_topic, delete_topic, for_each_value, lock, value_size};
use crate::cmd::cluster::{current_exe, interruptible, runtime, select_home};
use crate::command::{Names, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals;
use crate::session::{self, Session};

const REPLICAS: usize = 3;
/// Retention and compaction are off, because records that they delete would count as lost.
const TOPIC_CONFIGS: [(&str, &str); 4] = [
    ("min.insync.replicas", "2"),
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
];
/// The timeout of each wait for the cluster, such as for an election.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Writes must succeed for this long before and after each failover.
const STEADY_TIME: Duration = Duration::from_secs(1);
/// Each value starts with the record's sequence number.
const NUMBER_BYTES: usize = 8;

/// The delivery results.
#[derive(Debug, Default)]
struct Acknowledgements {
    acknowledged: BTreeSet<u64>,
    /// When each batch was acknowledged.
    times: Vec<Instant>,
    failed: u64,
    reason: Option<String>,
}

/// The result of killing one leader.
#[derive(Debug)]
struct Round {
    leader: BrokerId,
    stall: Duration,
    in_sync_after: Duration,
}

/// The result with `--json`.
#[derive(Serialize)]
struct FailoverResult<'a> {
    rounds: Vec<RoundResult>,
    paused_ms_median: u64,
    paused_ms_max: u64,
    acknowledged: usize,
    refused: u64,
    /// The first produce error.
    reason: Option<&'a str>,
    lost: usize,
    doubled: usize,
    in_order: bool,
}

#[derive(Serialize)]
struct RoundResult {
    leader: i32,
    paused_ms: u64,
    in_sync_after_ms: u64,
}

/// A local cluster with the topic to measure.
struct FailoverBench {
    home: Home,
    session: Session,
    topic: TopicName,
    shutdown: CancellationToken,
    /// Set for a temporary cluster. It is the last field, so that it is dropped after the session.
    temporary: Option<TemporaryCluster>,
}

#[derive(clap::Args)]
struct FailoverArgs {
    /// Number of leaders to kill [default: 5]
    #[arg(long, value_name = "N", default_value = "5")]
    rounds: u32,
    /// Records per second [default: 500]
    #[arg(long, value_name = "N", default_value = "500")]
    rate: u32,
    /// Value size in bytes [default: 100]
    #[arg(long, value_name = "BYTES", default_value = "100", value_parser = value_size)]
    size: usize,
    /// Local cluster whose nodes are killed
    ///
    /// Defaults to the cluster of the enclosing 'klog cluster run', or else a temporary cluster.
    #[arg(long)]
    name: Option<String>,
}

pub fn command() -> Subcommand {
    Subcommand::new(
        "failover",
        "Measure how long writes stall when a partition leader is killed",
        run,
    )
    .details(
        "Produces continuously with acks=all to a partition with three replicas. Each round kills \
         the leader (SIGKILL), reports the longest gap between acknowledgements, restarts the \
         node, and waits until all replicas are in the ISR. The gap includes the normal interval \
         between records (1/rate). Finally, the command verifies that every acknowledged record \
         is in the log exactly once and in order.",
    )
    .examples(&[(
        "klog bench failover --rounds 10",
        "Run ten failovers on a temporary three-node cluster",
    )])
    .complete("name", Names::Clusters)
}

fn run(args: FailoverArgs, ctx: &Context) -> anyhow::Result<()> {
    if args.rounds == 0 || args.rate == 0 {
        return Err(Failure::usage("--rounds and --rate must be at least 1").into());
    }
    let connection = &ctx.connection;
    let flag = connection
        .explicit_brokers()
        .map(|(_, flag)| flag)
        .or(connection.file.as_ref().map(|_| "-F"));
    if let Some(flag) = flag.or(connection.profile.as_ref().map(|_| "--profile")) {
        return Err(Failure::usage(format!(
            "cannot use {flag}: only nodes of a local cluster can be killed"
        ))
        .hint("select a local cluster with --name NAME")
        .into());
    }

    let mut bench = FailoverBench::open(args.name.as_deref(), ctx)?;
    let result = bench.measure(args.rounds, args.rate, args.size.max(NUMBER_BYTES), ctx.out);
    if bench.temporary.is_none() {
        delete_topic(&bench.session, &bench.topic);
    }
    result
}

impl FailoverBench {
    /// Selects the cluster or starts a temporary one, and creates the topic.
    fn open(name: Option<&str>, ctx: &Context) -> anyhow::Result<FailoverBench> {
        let out = ctx.out;
        let (home, temporary) = if name.is_some() || named_by_environment().is_some() {
            (select_home(name, out)?, None)
        } else {
            let temporary = TemporaryCluster::new()?;
            (temporary.home().clone(), Some(temporary))
        };
        if let Some(temporary) = &temporary {
            let plan = temporary.plan(current_exe()?, REPLICAS, BTreeMap::new());
            runtime()?.block_on(interruptible(out, "starting the nodes", plan.up()))?;
        }

        let state = Cluster::peek(&home)?;
        if state.live_ids().len() < REPLICAS {
            let message = format!(
                "cluster '{}' has {} running nodes, but {REPLICAS} are needed",
                state.name,
                state.live_ids().len()
            );
            return Err(Failure::failed(Code::TooFewBrokers, message)
                .hint(
                    "start a stopped node with 'klog cluster start NODE', or add one with 'klog \
                     cluster add'",
                )
                .into());
        }

        let session = Session::open_parallel(session::config_for_brokers(
            ctx,
            &state.brokers(),
            "the cluster",
        )?)?;
        let shutdown = signals::install(out)?;
        let topic = NewTopic {
            name: format!("klog-failover-{}", std::process::id()),
            partitions: Some(1),
            replicas: i16::try_from(REPLICAS).ok(),
            configs: TOPIC_CONFIGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..NewTopic::default()
        };
        let topic = create_topic(&session, topic)?;
        Ok(FailoverBench { home, topic, session, shutdown, temporary })
    }

    fn measure(&mut self, rounds: u32, rate: u32, size: usize, out: Output) -> anyhow::Result<()> {
        let acks = Arc::new(Mutex::new(Acknowledgements::default()));
        let shared = Arc::clone(&acks);
        let producer = self.session.enter(|| {
            Producer::new(&self.session.client, move |deliveries| {
                let mut acks = lock(&shared);
                match deliveries.outcome() {
                    Ok(_) => {
                        acks.times.push(Instant::now());
                        acks.acknowledged.extend(deliveries.tags());
                    }
                    Err(error) => {
                        acks.failed += deliveries.records_count();
                        acks.reason.get_or_insert_with(|| error.to_string());
                    }
                }
            })
        });
        let writer = self.session.block_on(producer.topic(&self.topic))?;

        let (stop_sender, stop_receiver) = mpsc::channel();
        let results = std::thread::scope(|scope| {
            let producer_thread = std::thread::Builder::new()
                .spawn_scoped(scope, move || produce_numbers(writer, rate, size, &stop_receiver));
            let producer_thread = producer_thread.context("cannot start the producer thread")?;
            let mut results = Vec::new();
            let mut run_rounds = || -> anyhow::Result<()> {
                for number in 1..=rounds {
                    let round = self.round(&acks)?;
                    if !out.json {
                        out.line(format!(
                            "round {number}: leader {} killed, writes stalled for {} ms; all \
                             replicas in sync {} ms after its restart",
                            round.leader,
                            round.stall.as_millis(),
                            round.in_sync_after.as_millis()
                        ))?;
                    }
                    results.push(round);
                }
                Ok(())
            };
            let outcome = run_rounds();
            drop(stop_sender);
            let pushed = producer_thread.join().unwrap_or_else(|_| {
                Err(Failure::failed(Code::Failed, "the producer thread panicked").into())
            });
            outcome.and(pushed).map(|()| results)
        });

        self.session.block_on(producer.close())?;
        let results = results?;
        let stored = self.read_back()?;
        let acks = lock(&acks);
        print_results(&results, &acks, &stored, out)
    }

    /// Kills the leader, waits for the failover, restarts the node and waits until it is in sync.
    fn round(&mut self, acks: &Mutex<Acknowledgements>) -> anyhow::Result<Round> {
        self.wait_for_partition("all replicas to be in sync", |partition| {
            partition.in_sync.len() >= REPLICAS && partition.leader.is_some()
        })?;
        self.wait_for_steady_writes(acks)?;

        let before = lock(acks).times.len();
        let leader = self.partition().and_then(|partition| partition.leader);
        let leader =
            leader.ok_or_else(|| Failure::failed(Code::NoLeader, "the partition has no leader"))?;
        self.with_cluster(async |cluster| cluster.kill(leader))?;
        // Restart the node even if the failover times out.
        let failover = self
            .wait_for_partition("a new leader", |partition| {
                partition.leader.is_some_and(|now| now != leader)
            })
            .and_then(|()| self.wait_for_steady_writes(acks));
        let started = Instant::now();
        let program = current_exe()?;
        self.with_cluster(async |cluster| cluster.start(&[leader], &program).await.map(drop))?;
        failover?;

        let times: Vec<Instant> =
            lock(acks).times.iter().skip(before.saturating_sub(1)).copied().collect();
        let stall = times
            .windows(2)
            .filter_map(|pair| Some(pair.get(1)?.duration_since(*pair.first()?)))
            .max()
            .unwrap_or_default();
        self.wait_for_partition("all replicas to be in sync", |partition| {
            partition.in_sync.len() >= REPLICAS
        })?;
        Ok(Round { leader, stall, in_sync_after: started.elapsed() })
    }

    fn with_cluster(
        &self,
        action: impl AsyncFnOnce(&mut Cluster) -> Result<(), ClusterError>,
    ) -> anyhow::Result<()> {
        self.session.block_on(async {
            let mut cluster = Cluster::open(&self.home).await?;
            Ok(action(&mut cluster).await?)
        })
    }

    /// Fetches the partition's current metadata. Returns `None` if the request fails.
    fn partition(&self) -> Option<PartitionInfo> {
        let found = self.session.block_on(self.session.client.refresh_topic(&self.topic, false));
        found.ok()?.partitions.into_iter().next()
    }

    fn wait_for_partition(
        &mut self,
        what: &str,
        condition: impl Fn(&PartitionInfo) -> bool,
    ) -> anyhow::Result<()> {
        self.wait_for(what, |bench| {
            Ok(bench.partition().is_some_and(|partition| condition(&partition)))
        })
    }

    /// Waits until writes have been acknowledged for [`STEADY_TIME`].
    fn wait_for_steady_writes(&mut self, acks: &Mutex<Acknowledgements>) -> anyhow::Result<()> {
        let since = Instant::now();
        self.wait_for("acknowledged writes", |_| {
            let acks = lock(acks);
            match (acks.times.last(), &acks.reason) {
                (None, Some(reason)) => Err(Failure::failed(
                    Code::Failed,
                    format!("no record was acknowledged: {reason}"),
                )
                .into()),
                (last, _) => Ok(last.is_some_and(|last| last.duration_since(since) >= STEADY_TIME)),
            }
        })
    }

    fn wait_for(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&FailoverBench) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        while !condition(self)? {
            if started.elapsed() >= WAIT_TIMEOUT {
                let message =
                    format!("timed out after {} s waiting for {what}", WAIT_TIMEOUT.as_secs());
                return Err(Failure::failed(Code::Timeout, message).into());
            }
            self.session.block_on(
                self.shutdown
                    .clone()
                    .run_until_cancelled(async { tokio::time::sleep(POLL_INTERVAL).await }),
            );
            if self.shutdown.is_cancelled() {
                return Err(Failure::interrupted(super::INTERRUPTED).into());
            }
        }
        Ok(())
    }

    /// Returns the sequence numbers of all records in the log, in offset order.
    fn read_back(&mut self) -> anyhow::Result<Vec<u64>> {
        let tps = self.session.partitions(self.topic.as_str(), None)?;
        let ends = self.session.watermarks(&tps)?;
        let mut consumer = self.session.enter(|| Consumer::new(&self.session.client));
        let positions: Vec<_> = tps.iter().map(|tp| (tp.clone(), Position::Earliest)).collect();
        self.session.block_on(consumer.assign(&positions))?;

        let mut stored = Vec::new();
        let started = Instant::now();
        while !ends.are_reached(&consumer) {
            if started.elapsed() >= WAIT_TIMEOUT {
                return Err(Failure::failed(
                    Code::Timeout,
                    "timed out reading back the produced records",
                )
                .into());
            }
            if let Some(event) = self.session.block_on(consumer.poll(POLL_INTERVAL))? {
                for_each_value(event, |value| {
                    stored.push(
                        value
                            .first_chunk::<NUMBER_BYTES>()
                            .map_or(u64::MAX, |number| u64::from_be_bytes(*number)),
                    );
                    ControlFlow::Continue(())
                })?;
            }
        }
        Ok(stored)
    }
}

/// Produces numbered records until the sender of `stop_receiver` is dropped.
fn produce_numbers(
    mut writer: TopicWriter,
    rate: u32,
    size: usize,
    stop_receiver: &mpsc::Receiver<()>,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut value = vec![b'.'; size];
    for number in 0.. {
        let due = started + Duration::from_secs_f64(number as f64 / f64::from(rate));
        match stop_receiver.recv_timeout(due.saturating_duration_since(Instant::now())) {
            Err(RecvTimeoutError::Timeout) => (),
            Ok(()) | Err(RecvTimeoutError::Disconnected) => break,
        }
        if let Some(start) = value.first_chunk_mut::<NUMBER_BYTES>() {
            *start = u64::to_be_bytes(number);
        }
        writer.push_blocking(&NewRecord { value: Some(&value), ..NewRecord::default() }, number)?;
        writer.send_now();
    }
    Ok(())
}

fn print_results(
    rounds: &[Round],
    acks: &Acknowledgements,
    stored: &[u64],
    out: Output,
) -> anyhow::Result<()> {
    let distinct: BTreeSet<u64> = stored.iter().copied().collect();
    let lost = acks.acknowledged.difference(&distinct).count();
    let duplicated = stored.len() - distinct.len();
    let in_order = stored.is_sorted();
    let mut stalls: Vec<u64> = rounds
        .iter()
        .map(|round| u64::try_from(round.stall.as_millis()).unwrap_or(u64::MAX))
        .collect();
    stalls.sort_unstable();
    let stall_at = |at: usize| stalls.get(at).copied().unwrap_or(0);
    let last = stalls.len().saturating_sub(1);
    let median = stall_at(last / 2).midpoint(stall_at(last.div_ceil(2)));
    let longest = stall_at(last);

    if out.json {
        let round = |round: &Round| RoundResult {
            leader: round.leader.get(),
            paused_ms: round.stall.as_millis() as u64,
            in_sync_after_ms: round.in_sync_after.as_millis() as u64,
        };
        out.print_json(&FailoverResult {
            rounds: rounds.iter().map(round).collect(),
            paused_ms_median: median,
            paused_ms_max: longest,
            acknowledged: acks.acknowledged.len(),
            refused: acks.failed,
            reason: acks.reason.as_deref(),
            lost,
            doubled: duplicated,
            in_order,
        })?;
    } else {
        let order = if in_order { "in order" } else { "NOT in order" };
        out.line(format!(
            "writes stalled for {median} ms (median), {longest} ms (max); {} acknowledged, {} \
             failed, {lost} lost, {duplicated} duplicated, {order}",
            acks.acknowledged.len(),
            acks.failed
        ))?;
        if let Some(reason) = &acks.reason {
            out.warn(format!("first produce error: {reason}"));
        }
    }
    let is_ok = lost == 0 && duplicated == 0 && in_order && acks.failed == 0;
    if is_ok { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn passes(acknowledged: &[u64], stored: &[u64], failed: u64) -> bool {
        let acks = Acknowledgements {
            acknowledged: acknowledged.iter().copied().collect(),
            failed,
            ..Acknowledgements::default()
        };
        print_results(&[], &acks, stored, Output::default()).is_ok()
    }

    #[test]
    fn lost_duplicated_and_reordered_records_fail() {
        assert!(passes(&[0, 1, 2], &[0, 1, 2], 0));
        // A record may be stored without an acknowledgement.
        assert!(passes(&[0, 2], &[0, 1, 2], 0));
        assert!(!passes(&[0, 1, 2], &[0, 2], 0));
        assert!(!passes(&[0, 1, 2], &[0, 1, 1, 2], 0));
        assert!(!passes(&[0, 1, 2], &[0, 2, 1], 0));
        assert!(!passes(&[0], &[0], 1));
    }
}
