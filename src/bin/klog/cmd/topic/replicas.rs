//! `klog topic replicas`: starts, lists and cancels partition reassignments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use klog::client::{ClientError, PartitionInfo, Reassignment, TopicInfo, Topics};
use klog::internal::tools::CancellationToken;
use klog::internal::tools::admin::reassignment::{Disks, Planner, ReplicaChange};
use klog::types::{BrokerId, TopicPartition};
use serde::Serialize;

use super::{DETAILS_TIMEOUT, TopicSelector};
use crate::args::{self, Assignment, ConfirmArgs, InvalidValue, Partitions};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::keys::{PartitionKey, TopicKey};
use crate::output::report::{Report, Row, count_of, list_of};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::Session;

/// How long a finished reassignment may take to appear in the metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// The hint for a reassignment that the command stopped waiting for.
const STILL_RUNNING_HINT: &str =
    "the reassignment continues; check it with 'klog topic replicas' or revert it with --cancel";

#[derive(clap::Args)]
struct ReplicasArgs {
    /// Topic names
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name. Internal topics can match too.
    #[arg(long)]
    regex: bool,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
    /// New replication factor
    #[arg(short, long, value_name = "N", value_parser = parse_replication_factor)]
    replicas: Option<usize>,
    /// Spread the replicas over these brokers, e.g. 1,2,3
    #[arg(long, value_name = "IDS", value_parser = parse_brokers)]
    on: Option<BrokerIds>,
    /// Manual replica assignment, e.g. 1:2,2:3
    ///
    /// Commas separate partitions, and colons separate the broker IDs of one partition.
    #[arg(long, value_name = "IDS,…", value_parser = args::assignment)]
    assign: Option<Assignment>,
    /// Cancel reassignments in progress
    #[arg(long)]
    cancel: bool,
    /// Do not wait for the reassignments to finish
    #[arg(long)]
    no_wait: bool,
    /// Maximum time to wait [default: 5m]
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = args::duration)]
    timeout: Duration,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

type BrokerIds = Vec<BrokerId>;

enum Action {
    Show,
    Cancel,
    Assign(Assignment),
    /// Lets klog choose `count` replicas, from the brokers in `on` unless that is empty.
    Spread {
        count: Option<usize>,
        on: BrokerIds,
    },
}

#[derive(Serialize)]
pub struct ChangeKey {
    #[serde(flatten)]
    tp: PartitionKey,
    from: Vec<i32>,
    to: Vec<i32>,
}

impl ChangeKey {
    pub fn of(change: &ReplicaChange) -> Self {
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.get()).collect();
        ChangeKey { tp: PartitionKey::of(&change.tp), from: ids(&change.from), to: ids(&change.to) }
    }
}

#[derive(Serialize)]
struct ChangeRow {
    #[serde(flatten)]
    change: ChangeKey,
    result: &'static str,
}

impl ChangeRow {
    fn new(change: &ReplicaChange, result: &'static str) -> Self {
        ChangeRow { change: ChangeKey::of(change), result }
    }
}

impl Row for ChangeRow {
    const HEADERS: &'static [&'static str] = &["topic", "partition", "from", "to", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.change.tp.topic.clone(),
            self.change.tp.partition.to_string(),
            list_of(&self.change.from),
            list_of(&self.change.to),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("replicas", "Change the replication factor or reassign partitions", run)
        .details(
            "Without -r, --on, --assign or --cancel, lists the reassignments in progress.\n\n\
             Existing replicas stay in place if possible, and new ones go to the brokers with the \
             fewest replicas. --on also moves replicas until the brokers have equal shares, as \
             'klog cluster balance' does for all topics. The command waits for the reassignments to finish. After --timeout \
             it reports which brokers it is waiting for, and the reassignments continue in the \
             background.",
        )
        .examples(&[
            ("klog topic replicas orders -r 3", "Change the replication factor to 3"),
            (
                "klog topic replicas orders --on 2,3 --dry-run",
                "Show the plan for reassigning the topic to brokers 2 and 3",
            ),
        ])
        .acls(&[(Resource::Topic, "describe"), (Resource::Cluster, "alter")])
}

fn run(args: ReplicasArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let action = parse_action(&args)?;
    let partitions = &args.partitions;
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    if selector.is_empty() && !matches!(action, Action::Show) {
        return Err(Failure::usage("no topic specified")
            .hint("use 'klog topic replicas TOPIC -r N'")
            .into());
    }

    let session = Session::open_current(ctx)?;
    let (topics, missing) = selector.find(&session, true)?;
    let wanted = |partition: &PartitionInfo| {
        partitions.as_ref().is_none_or(|wanted| wanted.contains(&partition.index.get()))
    };
    let mut report = Report::new(out, "partitions");
    for missing in
        missing.into_iter().chain(selector.missing_partitions(&topics, partitions.as_ref()))
    {
        report.fail(TopicKey { topic: &missing.name }, missing.failure);
    }

    let tps: Vec<TopicPartition> = topics
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().filter(|p| wanted(p)).map(|partition| topic.tp(partition))
        })
        .collect();
    match action {
        Action::Show => show(&session, &tps, &mut report)?,
        Action::Cancel => cancel(&session, &tps, args.confirm, &mut report)?,
        Action::Assign(_) | Action::Spread { .. } => {
            let changes = plan_topics(&session, &topics, &action, &wanted, &mut report)?;
            execute(&session, &changes, &args, &mut report)?;
        }
    }
    report.finish()
}

fn parse_action(args: &ReplicasArgs) -> Result<Action, Failure> {
    match (args.cancel, &args.assign, args.replicas.is_some() || args.on.is_some()) {
        (false, None, false) => Ok(Action::Show),
        (true, None, false) => Ok(Action::Cancel),
        (false, Some(assignment), false) => Ok(Action::Assign(assignment.clone())),
        (false, None, true) => {
            Ok(Action::Spread { count: args.replicas, on: args.on.clone().unwrap_or_default() })
        }
        _ => Err(Failure::usage("--cancel, --assign and -r/--on are mutually exclusive")),
    }
}

fn parse_replication_factor(text: &str) -> Result<usize, Box<dyn std::error::Error + Send + Sync>> {
    match args::integer(text)? {
        0 => Err(Failure::usage("invalid replication factor '0': expected at least 1").into()),
        count => Ok(count),
    }
}

pub fn parse_brokers(list: &str) -> Result<BrokerIds, InvalidValue> {
    let ids: Option<BrokerIds> =
        list.split(',').map(|id| id.trim().parse().ok().and_then(BrokerId::new)).collect();
    ids.ok_or_else(|| InvalidValue::new("expected broker ids").hint("use a list such as 1,2,3"))
}

/// Returns the reassignments to start. Reports the partitions that need none, and warns about
/// unavailable brokers.
fn plan_topics(
    session: &Session,
    topics: &[TopicInfo],
    action: &Action,
    wanted: &impl Fn(&PartitionInfo) -> bool,
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<Vec<ReplicaChange>> {
    let admin = session.client.admin();
    let (cluster, moving) = session.block_on(admin.after_reassignments())?;
    let mut cordoned = BTreeSet::new();
    let mut disks = Disks::default();
    if matches!(action, Action::Spread { .. }) {
        cordoned = session.block_on(admin.cordoned_brokers(cluster.brokers.keys().copied()));
        let (dirs, _) = session.block_on(admin.within(DETAILS_TIMEOUT).describe_log_dirs())?;
        disks = Disks::new(&dirs);
    }

    let mut planner = Planner::new(&cluster, &cordoned).with_disks(disks);
    let mut planned = Vec::new();
    for topic in topics {
        let topic = cluster.topics.get(&topic.name).unwrap_or(topic);
        planned.extend(plan(&mut planner, topic, action, wanted)?);
    }
    if let Action::Spread { on, .. } = action {
        planner.even_out(&mut planned, on);
    }

    let moving = by_partition(&moving);
    let mut changes = Vec::new();
    for change in planned {
        match moving.get(&change.tp) {
            Some(moving) => changes.push(ReplicaChange { from: moving.origin(), ..change }),
            None if change.from == change.to => report.add(ChangeRow::new(&change, "as it is")),
            None => changes.push(change),
        }
    }

    let added = changes.iter().flat_map(ReplicaChange::added);
    let unavailable: BTreeSet<_> = added.filter(|id| !cluster.brokers.contains_key(id)).collect();
    for id in unavailable {
        session.out.warn(format!(
            "broker {id} is not available: the reassignment waits if it is down, and is rejected \
             if it does not exist"
        ));
    }
    Ok(changes)
}

fn plan(
    planner: &mut Planner<'_>,
    topic: &TopicInfo,
    action: &Action,
    wanted: &impl Fn(&PartitionInfo) -> bool,
) -> Result<Vec<ReplicaChange>, Failure> {
    let partitions: Vec<&PartitionInfo> =
        topic.partitions.iter().filter(|partition| wanted(partition)).collect();
    let mut changes = Vec::new();
    match action {
        Action::Show | Action::Cancel => {}
        Action::Assign(lists) => {
            if lists.len() != partitions.len() {
                let text = format!(
                    "--assign has {} lists for {} partitions of topic '{}'",
                    lists.len(),
                    partitions.len(),
                    topic.name
                );
                return Err(Failure::usage(text)
                    .hint("give one replica list per partition, or select partitions with -p"));
            }
            for (partition, to) in partitions.iter().zip(lists) {
                changes.push(ReplicaChange {
                    tp: topic.tp(partition),
                    from: partition.replicas.clone(),
                    to: to.clone(),
                });
            }
        }
        Action::Spread { count, on } => {
            changes = planner.plan(topic, &partitions, *count, on)?;
        }
    }
    Ok(changes)
}

fn show(
    session: &Session,
    tps: &[TopicPartition],
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<()> {
    for moving in session.block_on(session.client.admin().list_reassignments(Some(tps)))? {
        let change =
            ReplicaChange { tp: moving.tp.clone(), from: moving.origin(), to: moving.target() };
        report.add(ChangeRow::new(&change, "moving"));
    }
    Ok(())
}

fn cancel(
    session: &Session,
    tps: &[TopicPartition],
    flags: ConfirmArgs,
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<()> {
    let admin = session.client.admin();
    let moving = session.block_on(admin.list_reassignments(Some(tps)))?;
    let revert = |moving: &Reassignment| ReplicaChange {
        tp: moving.tp.clone(),
        from: moving.replicas.clone(),
        to: moving.origin(),
    };
    let changes: Vec<ReplicaChange> = moving.iter().map(revert).collect();
    if changes.is_empty() {
        session.out.info("no reassignments in progress");
        return Ok(());
    }
    if flags.dry_run {
        for change in &changes {
            report.add(ChangeRow::new(change, "would be taken back"));
        }
        return Ok(());
    }

    confirm(
        session,
        &format!("Cancel {}?", count_of(changes.len() as u64, "reassignment")),
        &changes,
        flags.yes,
    )?;
    let request: Vec<_> = changes.iter().map(|change| (change.tp.clone(), None)).collect();
    let outcomes = session.block_on(admin.reassign(&request))?;
    for (change, (_, outcome)) in changes.iter().zip(outcomes) {
        match outcome {
            Ok(()) => report.add(ChangeRow::new(change, "taken back")),
            Err(error) => report.fail(ChangeKey::of(change), error),
        }
    }
    Ok(())
}

fn confirm(
    session: &Session,
    question: &str,
    changes: &[ReplicaChange],
    yes: bool,
) -> Result<(), Failure> {
    let before = session.client.cluster();
    session.confirm_for_topics(
        question,
        yes,
        &changes.iter().map(|change| change.tp.topic.as_str()).collect(),
    )?;
    let now = session.client.cluster();
    let has_moved = |change: &&ReplicaChange| {
        before
            .partition(&change.tp)
            .zip(now.partition(&change.tp))
            .is_some_and(|(old, new)| old.replicas != new.replicas)
    };
    if !yes && let Some(change) = changes.iter().find(has_moved) {
        return Err(Failure::outdated(&format!("the replicas of {} changed", change.tp)));
    }
    Ok(())
}

fn execute(
    session: &Session,
    changes: &[ReplicaChange],
    args: &ReplicasArgs,
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<()> {
    let out = session.out;
    if args.confirm.dry_run {
        for change in changes {
            report.add(ChangeRow::new(change, "would move"));
        }
        return Ok(());
    }
    if changes.is_empty() {
        return Ok(());
    }

    confirm(
        session,
        &format!("Reassign {}?", count_of(changes.len() as u64, "partition")),
        changes,
        args.confirm.yes,
    )?;

    // Handle signals from here on, to tell the user that the reassignments continue.
    let shutdown = signals::install(out)?;
    let started = start(session, changes, report)?;
    if args.no_wait {
        for change in &started {
            report.add(ChangeRow::new(change, "moving"));
        }
        return Ok(());
    }

    let pending = wait_for(session, &started, out, args.timeout, &shutdown)?;
    report_outcomes(session, &started, &pending, args, report)
}

/// Reports whether each reassignment has finished, is still `pending`, or was replaced.
fn report_outcomes(
    session: &Session,
    started: &[ReplicaChange],
    pending: &[Reassignment],
    args: &ReplicasArgs,
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<()> {
    let pending = by_partition(pending);
    let pending_for = |change: &ReplicaChange| pending.get(&change.tp);
    let diverted = find_diverted(
        session,
        started.iter().filter(|change| pending_for(change).is_none()).collect(),
    )?;
    let diverted = BTreeSet::from_iter(diverted.iter().map(|change| &change.tp));
    for change in started {
        match pending_for(change) {
            Some(moving) => {
                report.fail(ChangeKey::of(change), timeout_failure(session, moving, args.timeout))
            }
            None if diverted.contains(&change.tp) => {
                let text = format!(
                    "{} was not reassigned to {}: the reassignment was cancelled or replaced, or \
                     the topic was deleted",
                    change.tp,
                    list_of(&change.to)
                );
                report.fail(
                    ChangeKey::of(change),
                    Failure::failed(Code::NotMoved, text)
                        .hint("show its replicas with 'klog topic describe'"),
                );
            }
            None => report.add(ChangeRow::new(change, "moved")),
        }
    }
    Ok(())
}

/// Returns the finished reassignments whose partitions do not have the requested replicas.
fn find_diverted<'a>(
    session: &Session,
    mut finished: Vec<&'a ReplicaChange>,
) -> Result<Vec<&'a ReplicaChange>, ClientError> {
    let start_time = Instant::now();
    loop {
        let cluster = session.block_on(session.client.metadata(Topics::All))?;
        let now = |tp: &TopicPartition| cluster.topics.get(&tp.topic)?.partition(tp.partition);
        finished.retain(|change| now(&change.tp).is_none_or(|now| now.replicas != change.to));
        if finished.is_empty() || start_time.elapsed() >= METADATA_TIMEOUT {
            return Ok(finished);
        }
        pause(session, start_time);
    }
}

/// Starts reassignments, and reports those that are rejected. Returns those that started.
fn start(
    session: &Session,
    changes: &[ReplicaChange],
    report: &mut Report<ChangeRow>,
) -> anyhow::Result<Vec<ReplicaChange>> {
    let request: Vec<_> =
        changes.iter().map(|change| (change.tp.clone(), Some(change.to.clone()))).collect();
    let outcomes = session.block_on(session.client.admin().reassign(&request))?;
    let mut started = Vec::new();
    for (change, (_, outcome)) in changes.iter().zip(outcomes) {
        match outcome {
            Ok(()) => started.push(change.clone()),
            Err(error) => report.fail(ChangeKey::of(change), error),
        }
    }
    Ok(started)
}

/// Waits for the reassignments, and returns those still in progress after the timeout. A signal is
/// an error.
fn wait_for(
    session: &Session,
    changes: &[ReplicaChange],
    out: Output,
    timeout: Duration,
    shutdown: &CancellationToken,
) -> anyhow::Result<Vec<Reassignment>> {
    let tps: Vec<TopicPartition> = changes.iter().map(|change| change.tp.clone()).collect();
    let mut progress = out.progress("reassigned", Some(tps.len() as u64), Unit::Partitions);
    let start_time = Instant::now();
    loop {
        let request = async { session.client.admin().list_reassignments(Some(&tps)).await };
        let listed = session.block_on(shutdown.run_until_cancelled(request));
        let Some(pending) = listed else {
            progress.clear();
            return Err(Failure::interrupted("interrupted before the reassignment completed")
                .hint(STILL_RUNNING_HINT)
                .into());
        };
        let pending = pending?;
        progress.set((tps.len() - pending.len().min(tps.len())) as u64);
        if pending.is_empty() || start_time.elapsed() >= timeout {
            progress.clear();
            return Ok(pending);
        }
        pause(session, start_time);
    }
}

/// Waits for the next poll. Small replicas are copied within milliseconds, so the interval starts
/// short.
fn pause(session: &Session, start_time: Instant) {
    let interval = (start_time.elapsed() / 10).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
    session.block_on(async { tokio::time::sleep(interval).await });
}

fn timeout_failure(session: &Session, moving: &Reassignment, timeout: Duration) -> Failure {
    if session.client.cluster().partition(&moving.tp).is_some_and(PartitionInfo::is_leaderless) {
        let text = format!("{} has no leader to replicate from", moving.tp);
        return Failure::failed(Code::NotDone, text)
            .hint(format!("restart a broker that has its records; {STILL_RUNNING_HINT}"));
    }
    let awaited: Vec<&BrokerId> =
        moving.adding.iter().filter(|id| !moving.removing.contains(id)).collect();
    let text = if awaited.is_empty() {
        format!("{}: reassignment still in progress after {} s", moving.tp, timeout.as_secs())
    } else {
        format!(
            "{}: broker {} has not joined the ISR after {} s",
            moving.tp,
            list_of(awaited),
            timeout.as_secs()
        )
    };
    Failure::failed(Code::NotDone, text)
        .hint(format!("{STILL_RUNNING_HINT}; use --timeout to wait longer"))
}

fn by_partition(reassignments: &[Reassignment]) -> BTreeMap<&TopicPartition, &Reassignment> {
    reassignments.iter().map(|moving| (&moving.tp, moving)).collect()
}
