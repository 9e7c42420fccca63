//! `klog cluster restart`: restarts nodes together or one at a time.

use std::path::Path;
use std::time::Duration;

use klog::cluster::{Cluster, ClusterError, ClusterState, Readiness, State};
use klog::internal::cluster::ShutdownSignals;
use klog::types::BrokerId;

use super::nodes::{check_leaders, existing_nodes, warn_if_not_ready};
use super::services::{self, NodeOrService, ProcessRow, parse_target};
use super::{ClusterArgs, current_exe, interruptible_by, runtime, with_unset_hint};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::output::report::{Report, format_nodes};
use crate::process::signals;

/// How long a rolling restart waits for all replicas to rejoin the ISR.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(clap::Args)]
struct RestartArgs {
    /// Node IDs, or the services registry, console, rest and issuer
    #[arg(value_name = "N", value_parser = parse_target)]
    node: Vec<NodeOrService>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Restart one node at a time
    ///
    /// Waits between nodes until no partition is under-replicated, so all other nodes must be
    /// running.
    #[arg(long)]
    rolling: bool,
}

pub fn command() -> Subcommand {
    Subcommand::new("restart", "Restart nodes gracefully", run)
        .details(
            "Restarts all nodes and services if none is given. Nodes that are not running are \
             started first. After a restart of all nodes, leadership returns to the preferred \
             replicas that are in the ISR, unless auto.leader.rebalance.enable is false.",
        )
        .examples(&[(
            "klog cluster restart --rolling",
            "Restart every node while the cluster stays available",
        )])
        .scope(Scope::LocalCluster)
}

fn run(args: RestartArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let program = current_exe()?;
    let rolling = args.rolling;
    let (mut ids, mut services) = services::split(&args.node, &home)?;
    let mut report = Report::new(out, "nodes");

    runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        let opening = async {
            let mut cluster = Cluster::open(&home).await?;
            cluster.settle().await?;
            Ok(cluster)
        };
        let mut cluster =
            interruptible_by(&mut signals, out, "waiting for another command", opening).await?;

        if ids.is_empty() && services.is_empty() {
            ids = cluster.state().ids();
            services = services::all(&home);
        }
        let ids = existing_nodes(&cluster, &ids, &mut report);

        let mut all_ready = true;
        let batches =
            if rolling { rolling_batches(cluster.state(), &ids)? } else { vec![ids.clone()] };
        for ids in batches {
            let restarted = restart_batch(&mut cluster, &ids, &program, &mut signals, out).await;
            let readiness = restarted.map_err(|error| with_unset_hint(error, &home, "up -d"))?;
            all_ready &= readiness == Readiness::TakesRecords;
            for id in ids {
                report.add(ProcessRow::node(id, "running"));
            }
            if rolling {
                wait_until_replicated(&mut cluster, &mut signals, out).await?;
            }
        }

        if all_ready {
            let checking = async {
                check_leaders(cluster.state(), &ids, out).await;
                Ok(())
            };
            interruptible_by(&mut signals, out, "checking partition leaders", checking).await?;
        }

        let restarting = async {
            cluster.stop_services(&services).await;
            cluster.start_services(&services, &program).await
        };
        interruptible_by(&mut signals, out, "restarting the services", restarting).await?;
        services::report(&mut report, &home, &services);
        anyhow::Ok(())
    })?;
    report.finish()
}

/// Restarts some nodes together. If that fails, starts those that were running again.
async fn restart_batch(
    cluster: &mut Cluster,
    ids: &[BrokerId],
    program: &Path,
    signals: &mut ShutdownSignals,
    out: Output,
) -> anyhow::Result<Readiness> {
    let label = format!("restarting {}", format_nodes(ids));
    let is_alive =
        |id: &BrokerId| cluster.state().node(*id).is_ok_and(|node| node.alive().is_some());
    let were_alive: Vec<BrokerId> = ids.iter().copied().filter(is_alive).collect();
    let restarting = cluster.restart(ids, program);
    let restarted = interruptible_by(signals, out, &label, restarting).await;
    let (stopped, readiness) = match restarted {
        Ok(restarted) => restarted,
        Err(error) => {
            // Try to bring the stopped nodes back. The original error is reported, so a second
            // failure is ignored.
            let back = cluster.start_stopped(&were_alive, program);
            interruptible_by(signals, out, "starting the stopped nodes again", back)
                .await
                .unwrap_or_default();
            return Err(error);
        }
    };

    for stopped in stopped.iter().filter(|stopped| stopped.killed) {
        out.warn(format!("node {} did not stop and was killed", stopped.id));
    }
    warn_if_not_ready(readiness, out);
    Ok(readiness)
}

/// Returns the batches of a rolling restart: first all nodes that are not running, then each
/// running node alone. Fails if any other node is down.
fn rolling_batches(state: &ClusterState, ids: &[BrokerId]) -> Result<Vec<Vec<BrokerId>>, Failure> {
    if let Some(down) =
        state.nodes.iter().find(|node| !ids.contains(&node.id()) && node.state() != State::Running)
    {
        return Err(Failure::from(ClusterError::WrongState { id: down.id(), is: down.state() }));
    }
    // Waiting for an isolated node would hold the lock and keep the other nodes from restarting.
    let is_needed =
        |id: &BrokerId| ids.contains(id) || state.node(*id).is_ok_and(|node| node.voter);
    if ids.len() > 1
        && let Some(id) = state.isolated_ids().into_iter().find(is_needed)
    {
        return Err(Failure::from(ClusterError::Isolated { id }));
    }

    let is_running =
        |id: &BrokerId| state.node(*id).is_ok_and(|node| node.state() == State::Running);
    let (running, idle): (Vec<BrokerId>, Vec<BrokerId>) = ids.iter().copied().partition(is_running);
    let idle = Some(idle).filter(|idle| !idle.is_empty());
    Ok(idle.into_iter().chain(running.into_iter().map(|id| vec![id])).collect())
}

/// Waits until every partition has all its replicas in sync.
async fn wait_until_replicated(
    cluster: &mut Cluster,
    signals: &mut ShutdownSignals,
    out: Output,
) -> anyhow::Result<()> {
    let replicated = async { Ok(cluster.until_replicated(REPLICATION_TIMEOUT).await) };
    let label = "waiting for all replicas to rejoin the ISR";
    let outcome = interruptible_by(signals, out, label, replicated).await?;
    let Err(last) = outcome else {
        return Ok(());
    };

    let problem = last.map_or_else(
        || "no node is responding".to_owned(),
        |counts| format!("{} partitions are still under-replicated", counts.short_count),
    );
    let failure = Failure::failed(
        Code::UnderReplicated,
        format!(
            "{problem} {} s after a restart; the remaining nodes were not restarted",
            REPLICATION_TIMEOUT.as_secs()
        ),
    );
    Err(failure.hint("see 'klog topic describe --health under-replicated'").into())
}
