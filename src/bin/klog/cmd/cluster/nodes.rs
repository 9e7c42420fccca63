//! `klog cluster kill`, `pause`, `resume`, `stop` and `start`: control the processes of a local
//! cluster.

use klog::cluster::{Cluster, ClusterError, ClusterState, Home, Readiness, State, Status};
use klog::internal::cluster::{spread_leaders, stranded};
use klog::types::BrokerId;
use serde::Serialize;

use super::services::{self, NodeOrService, ProcessRow, parse_target};
use super::{
    ClusterArgs, current_exe, interruptible, parse_node_id, runtime, unique_ids, with_unset_hint,
};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::Output;
use crate::output::report::{Report, count_of};

#[derive(clap::Args)]
struct TargetArgs {
    /// Node IDs, or the services registry, console, rest and issuer
    #[arg(value_name = "N", required = true, value_parser = parse_target)]
    node: Vec<NodeOrService>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Args)]
struct NodeArgs {
    /// Node IDs
    #[arg(value_name = "N", required = true, value_parser = parse_node_id)]
    node: Vec<BrokerId>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Args)]
struct PauseArgs {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Leave client connections open
    #[arg(long)]
    hang: bool,
}

/// Identifies a node on which a command failed.
#[derive(Serialize)]
struct NodeKey {
    id: i32,
}

pub fn kill_command() -> Subcommand {
    Subcommand::new("kill", "Kill nodes to simulate a crash (SIGKILL)", kill)
        .examples(&[("klog cluster kill 2", "Simulate a crash of node 2")])
        .scope(Scope::LocalCluster)
}

pub fn pause_command() -> Subcommand {
    Subcommand::new("pause", "Pause nodes to simulate a hang (SIGSTOP)", pause)
        .details(
            "Another node takes over leadership within a second, but the paused node's \
             connections stay open. Its clients would wait for their own timeout: 60 s in \
             librdkafka (socket.timeout.ms) or 30 s in Java (request.timeout.ms). This command \
             therefore closes the node's client connections once the node is fenced, so that \
             clients fail over immediately. Use --hang to see how your clients behave when a \
             broker really hangs.",
        )
        .examples(&[
            ("klog cluster pause 2", "Pause node 2 and disconnect its clients"),
            ("klog cluster pause 2 --hang", "Test how long clients wait for a hung broker"),
        ])
        .scope(Scope::LocalCluster)
}

pub fn resume_command() -> Subcommand {
    Subcommand::new("resume", "Resume paused nodes", resume)
        .examples(&[("klog cluster resume 2", "Resume node 2")])
        .scope(Scope::LocalCluster)
}

pub fn stop_command() -> Subcommand {
    Subcommand::new("stop", "Stop nodes gracefully, transferring leadership first", stop)
        .examples(&[("klog cluster stop 2", "Perform a controlled shutdown of node 2")])
        .scope(Scope::LocalCluster)
}

pub fn start_command() -> Subcommand {
    Subcommand::new("start", "Start stopped nodes on their previous ports", start)
        .details(
            "Waits until the nodes accept records. If all nodes were down, leadership returns to \
             the preferred replicas.",
        )
        .examples(&[("klog cluster start 2", "Start node 2 and let it catch up")])
        .scope(Scope::LocalCluster)
}

fn kill(args: TargetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let (ids, services) = services::split(&args.node, &home)?;
    let (cluster, mut report) =
        for_each_node(&home, ids.clone(), out, "killed", async |cluster, id| cluster.kill(id))?;
    cluster.kill_services(&services);
    drop(cluster);
    services::report(&mut report, &home, &services);
    report.finish()?;
    note_offline_topics(&home, &ids, out)
}

fn pause(PauseArgs { nodes, hang }: PauseArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = nodes.cluster.home(ctx)?;
    let ids = unique_ids(nodes.node);
    let mut report = Report::new(out, "nodes");
    runtime()?.block_on(interruptible(out, "waiting for failover", async {
        let mut cluster = Cluster::open(&home).await?;
        let mut paused = Vec::new();
        for &id in &ids {
            match cluster.pause(id) {
                Ok(()) => paused.push(id),
                Err(error) => report.fail(NodeKey { id: id.get() }, error),
            }
        }

        for id in paused {
            report.add(ProcessRow::node(id, "paused"));
            if hang {
                continue;
            }
            match cluster.disconnect_clients(id).await {
                Ok(true) => (),
                Ok(false) => out.info(format!(
                    "no other node took over from node {id}: its clients stay connected and wait"
                )),
                Err(error) => out.warn(format!(
                    "cannot disconnect the clients of node {id}, so they keep waiting: {error}"
                )),
            }
        }
        Ok(())
    }))?;
    report.finish()?;
    note_offline_topics(&home, &ids, out)
}

/// Points out topics that are offline without `ids`, for users who expect a failover.
fn note_offline_topics(home: &Home, ids: &[BrokerId], out: Output) -> anyhow::Result<()> {
    if out.quiet {
        return Ok(());
    }
    let Ok(Some(state)) = home.read() else { return Ok(()) };
    if !state.has_majority() && !state.live_ids().is_empty() {
        let voters = || state.nodes.iter().filter(|node| node.voter);
        let down = voters().filter(|node| node.state() != State::Running);
        out.info(format!(
            "{} of {} voters are down, so there is no controller: no leader is elected and no ISR \
             changes until a majority runs again",
            down.count(),
            voters().count()
        ));
    }
    let topics = runtime()?.block_on(stranded(&state, ids));
    let Some(first) = topics.first() else { return Ok(()) };

    let more = if topics.len() == 1 {
        String::new()
    } else {
        format!(" and {}", count_of(topics.len() as u64 - 1, "other topic"))
    };
    out.info(format!(
        "partitions of '{first}'{more} have no replica on a running node and are offline until \
         one returns ('klog topic replicas' adds replicas)"
    ));
    Ok(())
}

fn resume(args: NodeArgs, ctx: &Context) -> anyhow::Result<()> {
    let (_, report) = for_each_node(
        &args.cluster.home(ctx)?,
        unique_ids(args.node),
        ctx.out,
        "running",
        async |cluster, id| cluster.resume(id).await,
    )?;
    report.finish()
}

fn for_each_node(
    home: &Home,
    ids: Vec<BrokerId>,
    out: Output,
    state: &str,
    action: impl AsyncFn(&mut Cluster, BrokerId) -> Result<(), ClusterError>,
) -> anyhow::Result<(Cluster, Report<ProcessRow>)> {
    let mut report = Report::new(out, "nodes");
    runtime()?.block_on(async {
        let mut cluster = Cluster::open(home).await?;
        for id in ids {
            match action(&mut cluster, id).await {
                Ok(()) => report.add(ProcessRow::node(id, state)),
                Err(error) => report.fail(NodeKey { id: id.get() }, error),
            }
        }
        Ok((cluster, report))
    })
}

/// Returns the nodes in `ids` that exist, and reports the others.
pub fn existing_nodes(
    cluster: &Cluster,
    ids: &[BrokerId],
    report: &mut Report<ProcessRow>,
) -> Vec<BrokerId> {
    let (known, unknown): (Vec<BrokerId>, Vec<BrokerId>) =
        ids.iter().partition(|id| cluster.state().node(**id).is_ok());
    for id in unknown {
        if let Err(error) = cluster.state().node(id) {
            report.fail(NodeKey { id: id.get() }, error);
        }
    }
    known
}

fn stop(args: TargetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let (ids, services) = services::split(&args.node, &home)?;
    let mut report = Report::new(out, "nodes");
    runtime()?.block_on(interruptible(out, "stopping", async {
        let mut cluster = Cluster::open(&home).await?;
        let ids = existing_nodes(&cluster, &ids, &mut report);
        cluster.stop_services(&services).await;
        services::report(&mut report, &home, &services);
        stop_all(&mut cluster, &ids, &mut report, out).await
    }))?;
    report.finish()?;
    note_offline_topics(&home, &ids, out)
}

async fn stop_all(
    cluster: &mut Cluster,
    ids: &[BrokerId],
    report: &mut Report<ProcessRow>,
    out: Output,
) -> Result<(), ClusterError> {
    let is_alive =
        |id: &BrokerId| cluster.state().node(*id).is_ok_and(|node| node.state().is_alive());
    let idle: Vec<BrokerId> = ids.iter().copied().filter(|id| !is_alive(id)).collect();
    let stopped_nodes = cluster.stop(ids).await?;
    for stopped in stopped_nodes {
        if stopped.killed {
            out.warn(format!("node {} did not stop and was killed", stopped.id));
        }
        report.add(ProcessRow::node(stopped.id, if stopped.killed { "killed" } else { "stopped" }));
    }
    // Stopping a stopped node succeeds.
    for id in idle {
        report.add(ProcessRow::node(id, "stopped"));
    }
    Ok(())
}

fn start(args: TargetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let program = current_exe()?;
    let (ids, services) = services::split(&args.node, &home)?;
    let mut report = Report::new(out, "nodes");
    let started = runtime()?.block_on(interruptible(out, "starting", async {
        let mut cluster = Cluster::open(&home).await?;
        cluster.settle().await?;
        let ids = existing_nodes(&cluster, &ids, &mut report);
        let (running, idle): (Vec<_>, Vec<_>) = ids
            .into_iter()
            .partition(|id| cluster.state().node(*id).is_ok_and(|node| node.alive().is_some()));
        for id in running {
            report.add(ProcessRow::node(id, &cluster.state().node(id)?.state().to_string()));
        }

        if !idle.is_empty() {
            let readiness = cluster.start(&idle, &program).await?;
            warn_if_not_ready(readiness, out);
            if readiness == Readiness::TakesRecords {
                check_leaders(cluster.state(), &idle, out).await;
            }
            for id in idle {
                report.add(ProcessRow::node(id, "running"));
            }
        }

        cluster.start_services(&services, &program).await?;
        services::report(&mut report, &home, &services);
        Ok(())
    }));
    started.map_err(|error| with_unset_hint(error, &home, "up -d"))?;
    report.finish()
}

/// Warns if the started nodes cannot accept or replicate records.
pub fn warn_if_not_ready(readiness: Readiness, out: Output) {
    match readiness {
        Readiness::TakesRecords => (),
        Readiness::Hindered => out.warn(
            "some nodes cannot reach each other: replicas stay out of sync until you run 'klog \
             cluster heal'",
        ),
        Readiness::DiskFull => out.warn(
            "the disk is full: records can be read, but not written; delete or trim a topic, then \
             run 'klog cluster up' again for anything that it has skipped",
        ),
        Readiness::NotAwaited => {
            out.warn(
                "too few nodes are running or reachable: the started nodes accept no records \
                 until you start more or run 'klog cluster heal'",
            );
        }
    }
}

/// Runs after nodes have started. Warns about partitions without an eligible leader, and elects the
/// preferred leaders if the whole cluster was restarted.
pub async fn check_leaders(state: &ClusterState, started: &[BrokerId], out: Output) {
    // A request to a paused node would hang.
    if state.nodes.iter().any(|node| node.state() != State::Running) {
        return;
    }
    let Some(partitions) = Status::of(state).await.partitions else { return };
    if partitions.no_eligible_leader_count > 0 {
        out.warn(format!(
            "no replica is known to have all records of {} (see 'klog topic describe --health \
             offline'); run 'klog cluster elect --unclean' to continue with the remaining records",
            count_of(partitions.no_eligible_leader_count as u64, "partition")
        ));
    } else if partitions.all_count > 0
        && state.nodes.iter().all(|node| started.contains(&node.id()))
    {
        spread_leaders(state).await;
    }
}
