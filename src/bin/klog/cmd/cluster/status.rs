//! `klog cluster status`.

use std::io;
use std::time::Duration;

use klog::cluster::{
    Cluster, ClusterState, Home, NodeStatus, Partitions, Role, ServiceStatus, State, Status,
};
use klog::inspect::awaiting_repair;
use serde_json::{Value, json};

use super::definition::DefinedClusterArgs;
use super::{runtime, services};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::hints::Hint;
use crate::error::{FAILED, SilentExit};
use crate::output::report::{count_of, format_size, list_of, or_dash};
use crate::output::{Output, clear_screen, is_peer_closed};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const HEADERS: &[&str] =
    &["node", "pid", "address", "state", "role", "leader of", "in sync", "memory", "disk", "data"];

#[derive(clap::Args)]
struct StatusArgs {
    #[command(flatten)]
    cluster: DefinedClusterArgs,
    /// Refresh every second
    #[arg(long)]
    watch: bool,
}

pub fn command() -> Subcommand {
    Subcommand::new("status", "Show the state of each node in a local cluster", run)
        .details(
            "A node's state is running, paused, stopped, killed (by 'klog cluster kill') or died \
             (exited unexpectedly). The command fails if a node or service died. Use -v to show \
             the data directories.",
        )
        .examples(&[("klog cluster status --watch", "Watch the node states")])
        .scope(Scope::LocalCluster)
}

fn run(args: StatusArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    runtime()?.block_on(async {
        loop {
            // Do not take the lock, so that the status is available while a start hangs.
            let state = Cluster::peek(&home)?;
            if !args.watch {
                let status = Status::of(&state).await;
                show(&home, &state, &status, out)?;
                return check_alive(&home, &status);
            }
            draw(&home, &state, out).await?;
            if is_peer_closed(&io::stdout()) {
                return Ok(());
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    })
}

/// Clears the terminal and prints the current status.
pub async fn draw(home: &Home, state: &ClusterState, out: Output) -> anyhow::Result<()> {
    let status = Status::of(state).await;
    if clear_screen(out)? { show(home, state, &status, out) } else { Ok(()) }
}

fn show(home: &Home, state: &ClusterState, status: &Status, out: Output) -> anyhow::Result<()> {
    if out.json {
        out.print_json(&services::with_details(object(status), home, state))?;
        return Ok(());
    }
    // The data directory makes lines long, so it needs -v.
    let columns = if out.verbose { HEADERS.len() } else { HEADERS.len() - 1 };
    let rows = status.nodes.iter().map(row).chain(home.services().into_iter().map(service_row));
    let rows = rows.map(|row| row.into_iter().take(columns).collect()).collect::<Vec<_>>();
    out.table(&HEADERS[..columns], &rows)?;
    services::note_access(state, out);
    for listener in state.nodes.iter().flat_map(|node| state.published_listeners(node)) {
        out.info(format!(
            "node {} publishes listener {} at {}",
            listener.node,
            listener.name,
            listener.address()
        ));
    }
    for node in &status.nodes {
        let id = node.node.id();
        let damaged = awaiting_repair(&node.node.data);
        if !damaged.is_empty() {
            out.warn(format!(
                "node {id} has damaged records in {}; see 'klog cluster logs {id}'",
                list_of(&damaged)
            ));
        }
    }
    if let Some(Partitions { all_count, short_count, offline_count, .. }) = status.partitions {
        let offline =
            if offline_count == 0 { String::new() } else { format!(", {offline_count} offline") };
        let name = &status.name;
        let brokers = &status.brokers;
        let all = count_of(all_count as u64, "partition");
        out.info(format!(
            "cluster '{name}' at {brokers}: {all}, {short_count} under-replicated{offline}"
        ));
        let leads = |node: &NodeStatus| node.role == Some(Role::Controller) && node.pid.is_some();
        if !status.nodes.iter().any(leads) {
            out.warn(format!(
                "there is no controller, so metadata cannot be changed: {}",
                out.hints.render(&Hint::NoController)
            ));
        }
    } else if status.nodes.iter().any(|node| node.pid.is_some()) {
        out.warn(
            "no node is responding: the nodes may be paused, isolated or without a quorum; see \
             'klog cluster logs'",
        );
    }
    Ok(())
}

/// Formats the state column: the process state and any network faults.
pub fn state_of(node: &NodeStatus) -> String {
    let mut text = node.state.to_string();
    let mut faults = Vec::new();
    if !node.cut_from.is_empty() {
        faults.push(format!("cut off from {}", list_of(&node.cut_from)));
    }
    if node.hidden {
        faults.push("hidden from clients".to_owned());
    }
    if let Some(ms) = node.delay_ms {
        faults.push(format!("{ms} ms away"));
    }
    if node.answers == Some(false) {
        faults.push("no answer".to_owned());
    }
    if !faults.is_empty() {
        text.push_str(&format!(" ({})", faults.join(", ")));
    }
    text
}

fn row(node: &NodeStatus) -> Vec<String> {
    vec![
        node.node.id().to_string(),
        or_dash(node.pid),
        node.node.address(),
        state_of(node),
        or_dash(node.role),
        or_dash(node.leader_of),
        or_dash(node.in_sync.map(|(synced, hosted)| format!("{synced}/{hosted}"))),
        or_dash(node.memory.map(format_size)),
        format_size(node.disk),
        node.node.data.display().to_string(),
    ]
}

fn service_row(status: ServiceStatus) -> Vec<String> {
    let mut row = vec![
        status.service.to_string(),
        or_dash(status.pid),
        or_dash(status.url),
        status.state.to_string(),
    ];
    row.resize(HEADERS.len(), "-".to_owned());
    row
}

fn object(status: &Status) -> Value {
    let nodes: Vec<Value> = status.nodes.iter().map(node_object).collect();
    json!({
        "name": status.name, "brokers": status.brokers, "nodes": nodes,
        "partitions": status.partitions.map(|counts| counts.all_count),
        "under_replicated": status.partitions.map(|counts| counts.short_count),
        "offline": status.partitions.map(|counts| counts.offline_count),
    })
}

fn node_object(node: &NodeStatus) -> Value {
    json!({
        "id": node.node.id().get(), "pid": node.pid, "address": node.node.address(), "internal_address": node.node.internal_address(),
        "state": node.state.to_string(), "answers": node.answers, "role": node.role.map(|role| role.to_string()),
        "leader_of": node.leader_of, "in_sync": node.in_sync.map(|(synced, _)| synced), "replicas": node.in_sync.map(|(_, hosted)| hosted),
        "memory": node.memory, "disk": node.disk, "data": node.node.data, "log": node.node.log,
        "cut_from": node.cut_from.iter().map(|id| id.get()).collect::<Vec<_>>(), "hidden": node.hidden, "delay_ms": node.delay_ms,
        "damaged": awaiting_repair(&node.node.data),
    })
}

/// Fails if a node or service died, so that scripts can detect it.
fn check_alive(home: &Home, status: &Status) -> anyhow::Result<()> {
    match status.nodes.iter().any(|node| node.state == State::Died)
        || home.services().iter().any(|service| service.state == State::Died)
    {
        true => Err(SilentExit(FAILED).into()),
        false => Ok(()),
    }
}
