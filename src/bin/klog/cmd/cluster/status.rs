//! `klog cluster status`.

use std::io;
use std::path::Path;
use std::time::Duration;

use klog::cluster::{Cluster, ClusterState, Home, Partitions, State, Status};
use klog::internal::broker::inspect::awaiting_repair;
use klog::internal::cluster::{NodeStatus, Role, ServiceStatus, TrafficStatus};
use serde::Serialize;
use serde_json::json;

use super::definition::DefinedClusterArgs;
use super::runtime;
use super::services::{self, ConnectionDetails, TrafficRow};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::hints::Hint;
use crate::error::{FAILED, SilentExit};
use crate::output::report::{Row, count_of, format_size, list_of, or_dash};
use crate::output::{Output, clear_screen, is_peer_closed};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
struct StatusArgs {
    #[command(flatten)]
    cluster: DefinedClusterArgs,
    /// Refresh every second
    #[arg(long)]
    watch: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct StatusJson<'a> {
    name: &'a str,
    brokers: &'a str,
    nodes: Vec<NodeRow<'a>>,
    partitions: Option<usize>,
    under_replicated: Option<usize>,
    offline: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    traffic: Vec<TrafficRow>,
    #[serde(flatten)]
    details: Option<ConnectionDetails>,
}

#[derive(Serialize)]
struct NodeRow<'a> {
    id: i32,
    pid: Option<i32>,
    address: String,
    internal_address: String,
    state: String,
    /// The table shows the network faults next to the state.
    #[serde(skip)]
    state_with_faults: String,
    answers: Option<bool>,
    role: Option<String>,
    leader_of: Option<usize>,
    in_sync: Option<usize>,
    replicas: Option<usize>,
    memory: Option<u64>,
    disk: u64,
    #[serde(serialize_with = "crate::output::lossy_path")]
    data: &'a Path,
    #[serde(serialize_with = "crate::output::lossy_path")]
    log: &'a Path,
    cut_from: Vec<i32>,
    hidden: bool,
    delay_ms: Option<u32>,
    /// The partitions that await repair.
    damaged: Vec<String>,
}

impl NodeRow<'_> {
    /// Also searches the node's data directory for damaged partitions.
    fn read(node: &NodeStatus) -> NodeRow<'_> {
        let damaged = awaiting_repair(&node.node.data);
        let (in_sync, replicas) = node.in_sync.unzip();
        NodeRow {
            id: node.node.id().get(),
            pid: node.pid,
            address: node.node.address(),
            internal_address: node.node.internal_address(),
            state: node.state.to_string(),
            state_with_faults: state_of(node),
            answers: node.has_responded,
            role: node.role.map(|role| role.to_string()),
            leader_of: node.leader_of,
            in_sync,
            replicas,
            memory: node.memory,
            disk: node.disk,
            data: &node.node.data,
            log: &node.node.log,
            cut_from: node.cut_from.iter().map(|id| id.get()).collect(),
            hidden: node.hidden,
            delay_ms: node.delay_ms,
            damaged,
        }
    }
}

impl Row for NodeRow<'_> {
    const HEADERS: &'static [&'static str] = &[
        "node",
        "pid",
        "address",
        "state",
        "role",
        "leader of",
        "in sync",
        "memory",
        "disk",
        "data",
    ];

    fn cells(&self) -> Vec<String> {
        let in_sync = self.in_sync.zip(self.replicas);
        vec![
            self.id.to_string(),
            or_dash(self.pid),
            self.address.clone(),
            self.state_with_faults.clone(),
            or_dash(self.role.as_ref()),
            or_dash(self.leader_of),
            or_dash(in_sync.map(|(synced, hosted)| format!("{synced}/{hosted}"))),
            or_dash(self.memory.map(format_size)),
            format_size(self.disk),
            self.data.display().to_string(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("status", "Show the state of each node in a local cluster", run)
        .details(
            "A node's state is running, paused, stopped, killed (by 'klog cluster kill') or died \
             (exited unexpectedly). The command fails if a node, a service or traffic died. Use \
             -v to show the data directories.",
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
    let is_cleared = clear_screen(out)?;
    if is_cleared {
        show(home, state, &status, out)?;
    }
    Ok(())
}

fn show(home: &Home, state: &ClusterState, status: &Status, out: Output) -> anyhow::Result<()> {
    let mut nodes = Vec::new();
    for node in &status.nodes {
        nodes.push(NodeRow::read(node));
    }
    if out.json {
        let cluster = StatusJson {
            name: &status.name,
            brokers: &status.brokers,
            nodes,
            partitions: status.partitions.map(|counts| counts.all_count),
            under_replicated: status.partitions.map(|counts| counts.short_count),
            offline: status.partitions.map(|counts| counts.offline_count),
            traffic: home.traffic().into_iter().map(TrafficRow::new).collect(),
            details: ConnectionDetails::of(home, state),
        };
        out.print_json(&json!(cluster))?;
        return Ok(());
    }

    print_table(&nodes, home, out)?;
    services::note_access(state, out);
    for listener in state.nodes.iter().flat_map(|node| state.published_listeners(node)) {
        out.info(format!(
            "node {} publishes listener {} at {}",
            listener.node,
            listener.name,
            listener.address()
        ));
    }
    for NodeRow { id, damaged, .. } in &nodes {
        if !damaged.is_empty() {
            out.warn(format!(
                "node {id} has damaged records in {}; see 'klog cluster logs {id}'",
                list_of(damaged)
            ));
        }
    }
    services::warn_dead_traffic(home, out);
    print_health(status, out);
    Ok(())
}

/// Prints a row for each node, service and entry of `traffic`.
fn print_table(nodes: &[NodeRow<'_>], home: &Home, out: Output) -> io::Result<()> {
    // The data directory makes lines long, so it needs -v.
    let columns = if out.verbose { NodeRow::HEADERS.len() } else { NodeRow::HEADERS.len() - 1 };
    let rows = nodes.iter().map(NodeRow::cells).chain(home.services().into_iter().map(service_row));
    let rows = rows.chain(home.traffic().into_iter().map(traffic_row));
    let rows = rows.map(|row| row.into_iter().take(columns).collect()).collect::<Vec<_>>();
    out.table(&NodeRow::HEADERS[..columns], &rows)
}

/// Prints the partition counts, and warns if there is no controller or no node responds.
fn print_health(status: &Status, out: Output) {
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
    if node.has_responded == Some(false) {
        faults.push("no answer".to_owned());
    }
    if !faults.is_empty() {
        text.push_str(&format!(" ({})", faults.join(", ")));
    }
    text
}

fn service_row(status: ServiceStatus) -> Vec<String> {
    let mut row = vec![
        status.service.to_string(),
        or_dash(status.pid),
        or_dash(status.url),
        status.state.to_string(),
    ];
    row.resize(NodeRow::HEADERS.len(), "-".to_owned());
    row
}

fn traffic_row(status: TrafficStatus) -> Vec<String> {
    let state = services::traffic_state(&status);
    let mut row = vec!["traffic".to_owned(), or_dash(status.pid), status.topic, state];
    row.resize(NodeRow::HEADERS.len(), "-".to_owned());
    row
}

/// Fails if a node, a service or traffic died, so that scripts can detect it.
fn check_alive(home: &Home, status: &Status) -> anyhow::Result<()> {
    let has_died = status.nodes.iter().any(|node| node.state == State::Died)
        || home.services().iter().any(|service| service.state == State::Died)
        || home.traffic().iter().any(|traffic| traffic.state == State::Died);
    if has_died { Err(SilentExit(FAILED).into()) } else { Ok(()) }
}
