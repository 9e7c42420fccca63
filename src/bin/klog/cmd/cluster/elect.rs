//! `klog cluster elect`: runs preferred or unclean leader elections.

use std::collections::BTreeSet;

use klog::client::{ClientError, ErrorCode, Topics};
use klog::internal::client::TRANSACTIONS_TOPIC;
use klog::internal::tools::admin::reset::TopicSelection;
use klog::types::{BrokerId, TopicPartition};
use serde::Serialize;

use crate::args;
use crate::command::{Names, Resource, Scope, Subcommand};
use crate::context::Context;
use crate::output::report::{Report, Row, list_of};
use crate::session::Session;

#[derive(clap::Args)]
struct ElectArgs {
    /// Topics, optionally with partitions [default: all]
    #[arg(value_name = "TOPIC[:N,…]", value_parser = args::topic_partitions)]
    topic: Vec<TopicSelection>,
    /// Allow a leader from outside the ISR (can lose data)
    ///
    /// Applies if no in-sync replica is alive. A klog cluster elects the live replica with the most
    /// complete log. Acknowledged records may be lost.
    #[arg(long)]
    unclean: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the candidates without electing them
    #[arg(long)]
    dry_run: bool,
}

/// The result of a partition's election. It also identifies a failed one.
#[derive(Serialize)]
struct ElectionRow {
    topic: String,
    partition: i32,
    result: String,
}

impl ElectionRow {
    fn new(tp: &TopicPartition, result: &str) -> ElectionRow {
        ElectionRow {
            topic: tp.topic.to_string(),
            partition: tp.partition.get(),
            result: result.to_owned(),
        }
    }

    /// One of `candidates` would become the leader.
    fn predicted(tp: &TopicPartition, candidates: &[&BrokerId]) -> ElectionRow {
        let one_of = if candidates.len() > 1 { "one of " } else { "" };
        ElectionRow::new(tp, &format!("{one_of}{} would lead", list_of(candidates)))
    }
}

impl Row for ElectionRow {
    const HEADERS: &'static [&'static str] = &["topic", "partition", "result"];

    fn cells(&self) -> Vec<String> {
        vec![self.topic.clone(), self.partition.to_string(), self.result.clone()]
    }
}

/// Identifies a topic whose partitions could not be listed.
#[derive(Serialize)]
struct TopicKey<'a> {
    topic: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::new("elect", "Run a preferred or unclean leader election", run)
        .details(
            "Moves leadership back to the preferred replicas. Applies to all partitions if no \
             topic is given.",
        )
        .examples(&[(
            "klog cluster elect orders:0,1",
            "Elect the preferred leaders of partitions 0 and 1",
        )])
        .acls(&[(Resource::Topic, "describe"), (Resource::Cluster, "alter")])
        .scope(Scope::Brokers)
        .complete("topic", Names::Topics)
}

fn run(args: ElectArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let unclean = args.unclean;
    let session = Session::open_current(ctx)?;
    let mut report = Report::new(out, "partitions");
    let selected = select_partitions(&args.topic, &session, &mut report);
    if args.dry_run {
        if unclean {
            out.info("an unclean leader election may lose acknowledged records");
        }
        predict(&session, selected.as_deref(), unclean, &mut report)?;
        return report.finish();
    }

    if unclean {
        let what =
            selected.as_ref().map_or_else(|| "all partitions without a leader".to_owned(), list_of);
        let question =
            format!("Run an unclean leader election for {what}? Acknowledged records may be lost.");
        session.confirm(&question, args.yes)?;
    }
    if selected.as_ref().is_some_and(Vec::is_empty) {
        return report.finish();
    }

    let elected =
        session.block_on(session.client.admin().elect_leaders(selected.as_deref(), unclean))?;
    if unclean
        && elected
            .iter()
            .any(|(tp, outcome)| outcome.is_ok() && tp.topic.as_str() == TRANSACTIONS_TOPIC)
    {
        out.warn(
            "a transaction that its coordinator lost would be committed with the next one of the \
             same transactional id; check with 'klog txn hanging --longer-than 0s' before \
             producers reconnect",
        );
    }

    for (tp, outcome) in elected {
        match outcome {
            Ok(()) => report.add(ElectionRow::new(&tp, "elected")),
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => {
                report.add(ElectionRow::new(&tp, "leads already"));
            }
            Err(error) => report.fail(ElectionRow::new(&tp, "failed"), error),
        }
    }
    report.finish()
}

/// Predicts the result for each partition that needs an election.
fn predict(
    session: &Session,
    selected: Option<&[TopicPartition]>,
    unclean: bool,
    report: &mut Report<ElectionRow>,
) -> anyhow::Result<()> {
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    for topic in cluster.topics.values() {
        for partition in &topic.partitions {
            let tp = topic.tp(partition);
            let is_needed = if unclean {
                partition.leader.is_none()
            } else {
                partition.leader != partition.replicas.first().copied()
            };
            if !is_needed || selected.is_some_and(|selected| !selected.contains(&tp)) {
                continue;
            }

            // Only the controller knows which out-of-sync replica an unclean election would choose.
            let is_eligible = |id: &&BrokerId| {
                unclean
                    || (partition.replicas.first() == Some(id) && partition.in_sync.contains(id))
            };
            let candidates: Vec<_> = partition
                .replicas
                .iter()
                .filter(|id| !partition.offline.contains(id))
                .filter(is_eligible)
                .collect();

            if candidates.is_empty() {
                let code = if unclean {
                    ErrorCode::EligibleLeadersNotAvailable
                } else {
                    ErrorCode::PreferredLeaderNotAvailable
                };
                report.fail(
                    ElectionRow::new(&tp, "would fail"),
                    ClientError::broker(tp.to_string(), code, None),
                );
            } else {
                report.add(ElectionRow::predicted(&tp, &candidates));
            }
        }
    }
    Ok(())
}

/// Resolves the partitions on the command line. Returns `None` to select all.
fn select_partitions(
    topics: &[TopicSelection],
    session: &Session,
    report: &mut Report<ElectionRow>,
) -> Option<Vec<TopicPartition>> {
    if topics.is_empty() {
        return None;
    }
    let mut tps = BTreeSet::new();
    for (topic, wanted) in topics {
        match session.partitions(topic, wanted.as_ref()) {
            Ok(found) => tps.extend(found),
            Err(error) => report.fail(TopicKey { topic }, error),
        }
    }
    Some(tps.into_iter().collect())
}
