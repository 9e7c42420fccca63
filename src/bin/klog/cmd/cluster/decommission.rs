//! `klog cluster decommission`: moves the replicas off a node, then removes it from a local
//! cluster.

use klog::cluster::{Cluster, DrainProgress, Home};
use klog::internal::cluster::PlannedReassignment;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::rm::note_if_kept;
use super::{ClusterArgs, interruptible_by, parse_node_id, runtime};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::Output;
use crate::output::report::{Row, count_of, list_of};
use crate::process::signals;

#[derive(clap::Args)]
struct DecommissionArgs {
    /// Node ID
    #[arg(value_name = "N", value_parser = parse_node_id)]
    node: BrokerId,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show the reassignments without making them
    #[arg(long)]
    dry_run: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct Decommission<'a> {
    id: i32,
    moves: Vec<ReassignmentRow<'a>>,
    removed: bool,
}

/// A partition's replicas without the node.
#[derive(Serialize)]
struct ReassignmentRow<'a> {
    topic: &'a str,
    partition: i32,
    replicas: Vec<i32>,
}

impl ReassignmentRow<'_> {
    fn new((tp, to): &PlannedReassignment) -> ReassignmentRow<'_> {
        let replicas = to.iter().map(|id| id.get()).collect();
        ReassignmentRow { topic: tp.topic.as_str(), partition: tp.partition.get(), replicas }
    }
}

impl Row for ReassignmentRow<'_> {
    const HEADERS: &'static [&'static str] = &["topic", "partition", "replicas"];

    fn cells(&self) -> Vec<String> {
        vec![self.topic.to_owned(), self.partition.to_string(), list_of(&self.replicas)]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("decommission", "Reassign a node's partitions, then remove it permanently", run)
        .details(
            "Deletes the node's data at the end. Fails if the remaining nodes are too few for a \
             partition's replication factor, or could not elect a controller. If the command \
             stops early, its unfinished reassignments are cancelled; reassignments started by \
             others continue.",
        )
        .examples(&[(
            "klog cluster decommission 3 --dry-run",
            "Show the reassignment plan for removing node 3",
        )])
        .scope(Scope::LocalCluster)
}

fn run(args: DecommissionArgs, ctx: &Context) -> anyhow::Result<()> {
    let DecommissionArgs { node: id, cluster, yes, dry_run } = args;
    let out = ctx.out;
    let home = cluster.home(ctx)?;
    let runtime = runtime()?;
    // Do not take the lock yet, so that other commands need not wait for the prompt.
    let state = Cluster::peek(&home)?;

    // There is nothing to roll back yet, so signals keep their default action here and at the
    // prompt.
    let mut moves =
        runtime.block_on(out.with_spinner("planning reassignments", state.moves_off(id)))?;
    if dry_run || !yes {
        show_moves(&moves, out)?;
    }

    if !dry_run {
        let data = &state.node(id)?.data;
        let question = format!(
            "Cluster '{}': reassign {} and remove node {id} with its data in {}?",
            state.name,
            count_of(moves.len() as u64, "partition"),
            data.display()
        );
        out.confirm(&question, yes)?;
        moves = runtime.block_on(remove_node(&home, id, out))?;
        // With -y, print the plan only afterwards, so that a blocked stdout cannot prevent the
        // work.
        if yes {
            show_moves(&moves, out)?;
        }
        out.info(format!("removed node {id} from cluster '{}'", state.name));
        note_if_kept(data, out);
    }

    if out.json {
        let moves = moves.iter().map(ReassignmentRow::new).collect();
        out.print_json(&json!(Decommission { id: id.get(), moves, removed: !dry_run }))?;
    }
    Ok(())
}

fn show_moves(moves: &[PlannedReassignment], out: Output) -> anyhow::Result<()> {
    if out.json {
        return Ok(());
    }
    let rows: Vec<_> = moves.iter().map(|planned| ReassignmentRow::new(planned).cells()).collect();
    out.table(ReassignmentRow::HEADERS, &rows)?;
    Ok(())
}

/// Plans the reassignments again, because the cluster may have changed during the prompt.
async fn remove_node(
    home: &Home,
    id: BrokerId,
    out: Output,
) -> anyhow::Result<Vec<PlannedReassignment>> {
    let mut ends = signals::listen()?;
    let mut cluster =
        interruptible_by(&mut ends, out, "waiting for another command", Cluster::open(home))
            .await?;

    let mut progress = DrainProgress::default();
    let removal = async {
        cluster.drain(id, &mut progress).await?;
        cluster.decommission(id, &mut progress).await
    };
    let label = "reassigning partitions and removing the node";
    let removed = interruptible_by(&mut ends, out, label, removal).await;
    if let Err(error) = removed {
        let cancelling = cluster.cancel_reassignments(id, &progress);
        let cancelled =
            interruptible_by(&mut ends, out, "cancelling reassignments", cancelling).await;
        if cancelled.is_err() {
            out.warn(format!(
                "reassignments from node {id} may still be in progress; list them with 'klog \
                 topic replicas'"
            ));
        }
        if progress.is_leaving && cluster.state().node(id).is_ok() {
            let options = format!(
                "run 'klog cluster decommission {id}' to finish, or 'klog cluster restart {id}' \
                 to rejoin"
            );
            out.warn(format!("node {id} may already be unregistered; {options}"));
        }
        return Err(error);
    }
    Ok(progress.moves)
}
