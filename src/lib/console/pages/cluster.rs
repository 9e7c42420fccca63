//! The cluster overview, and fault injection into a local cluster.

use std::collections::BTreeSet;
use std::process::Stdio;

use axum::response::{Html, IntoResponse, Response};
use serde_json::{Value, json};

use crate::client::Topics;
use crate::cluster::{Home, State, VARIABLE};
use crate::console::error::{PageError, Result};
use crate::console::history::Series;
use crate::console::request::PageRequest;
use crate::console::topology::{self, Topology};
use crate::console::{Console, TOKEN_VARIABLE, chart, login, outage, render, table};
use crate::records::command_line::CommandLine;
use crate::tools::admin::health::{BrokerState, Controller};
use crate::types::BrokerId;

const CHART_WIDTH: u32 = 540;
/// The subcommands of `klog cluster` that have a button, and their past tense.
const ACTIONS: [(&str, &str); 6] = [
    ("kill", "Killed"),
    ("start", "Started"),
    ("pause", "Paused"),
    ("resume", "Resumed"),
    ("isolate", "Isolated"),
    ("heal", "Healed"),
];

pub async fn show(request: &PageRequest) -> Result<Response> {
    let console = &request.console;
    let (topology, unreachable) = match topology::fetch(console, Topics::All).await {
        Ok(topology) => (topology, false),
        Err(error) => {
            let last_known = topology::unreachable(console);
            let is_outage = error.is_temporary() && !last_known.brokers.all.is_empty();
            // The buttons that start the nodes of a local cluster must stay available.
            if !is_outage && console.config.local.is_none() {
                return Err(error);
            }
            (last_known, true)
        }
    };
    let cluster = &topology.cluster;
    let period = console.history.period();
    let throughput = |series: &Series, label: fn(f64) -> String| -> Result<Value> {
        let latest = if topology.brokers.has_unreachable() { None } else { series.latest(period) };
        Ok(json!({ "latest": latest, "svg": chart::area(&series.points(), CHART_WIDTH, label)? }))
    };
    let records = throughput(&console.history.samples().records, render::compact)?;
    let bytes = throughput(&console.history.samples().bytes, render::size)?;
    let controller = match &topology.controller {
        Controller::Active(id) => json!({ "id": id.get() }),
        Controller::Absent => json!({ "is_absent": true }),
        Controller::Unknown(error) => json!({ "error": error }),
    };
    let context = json!({
        "command": request.command("top"),
        "id": cluster.id,
        "unreachable": unreachable,
        "controller": controller,
        "live_count": cluster.brokers.len(),
        "topics_count": cluster.topics.values().filter(|topic| !topic.internal).count(),
        "health": topology.health(cluster.topics.values()),
        "nodes": table::sorted(request, nodes(console, &topology)),
        "records": records,
        "bytes": bytes,
    });
    render::page(request, "cluster", context)
}

/// Returns the layout's current notice, which is empty without an outage.
pub async fn outage(request: &PageRequest) -> Result<Response> {
    outage::refresh(&request.console).await;
    let context = json!({ "outage": outage::known(&request.console) });
    Ok(Html(render::fragment("outage", &context)?).into_response())
}

/// Describes every node that is registered, holds a replica or belongs to the local cluster.
pub fn nodes(console: &Console, topology: &Topology) -> Vec<Value> {
    let cluster = &topology.cluster;
    let local = topology::local_state(console);
    let partitions = || cluster.topics.values().flat_map(|topic| &topic.partitions);
    let mut ids: BTreeSet<BrokerId> = topology.brokers.all.keys().copied().collect();
    ids.extend(local.iter().flat_map(|state| state.ids()));
    let isolated = local.as_ref().map(|state| state.isolated_ids()).unwrap_or_default();
    let describe = |id: BrokerId| {
        let broker = cluster.brokers.get(&id);
        let health = topology.brokers.all.get(&id);
        let is_unreachable = health.is_some_and(|it| it.state == BrokerState::Unreachable);
        let node = local.as_ref().and_then(|state| state.node(id).ok());
        let process = node.map(|node| node.state());
        let state = match process {
            Some(state) if state != State::Running => state.to_string(),
            _ if isolated.contains(&id) => "isolated".to_owned(),
            _ if broker.is_some() => "running".to_owned(),
            _ if is_unreachable => "unreachable".to_owned(),
            _ => "offline".to_owned(),
        };
        let has_fault = local.as_ref().is_some_and(|state| {
            let has_partial_cut = isolated.is_empty()
                && state.cuts.iter().any(|(one, other)| [*one, *other].contains(&id.get()));
            isolated.contains(&id)
                || has_partial_cut
                || state.hidden.contains(&id.get())
                || state.delays.contains_key(&id.get())
        });
        let controllable = if console.controls_nodes() { process } else { None };
        let actions = controllable.map(|state| {
            [
                (if state.is_alive() { "kill" } else { "start" }, true),
                (if state == State::Paused { "resume" } else { "pause" }, state.is_alive()),
                (if has_fault { "heal" } else { "isolate" }, has_fault || state.is_alive()),
            ]
        });
        let address =
            health.and_then(|health| health.address.clone()).or(node.map(|node| node.address()));
        let size = console.history.samples().broker_sizes.get(&id).copied();
        json!({
            "id": id.get(),
            "state": state,
            "address": address,
            "rack": broker.and_then(|broker| broker.rack.as_ref()),
            "leaders": partitions().filter(|partition| partition.leader == Some(id)).count(),
            "in_sync": partitions().filter(|partition| partition.in_sync.contains(&id)).count(),
            "replicas": partitions().filter(|partition| partition.replicas.contains(&id)).count(),
            "size": broker.and(size),
            "actions": actions,
        })
    };
    ids.into_iter().map(describe).collect()
}

pub async fn act(request: &PageRequest) -> Result<Response> {
    let known = ACTIONS.into_iter().find(|(action, _)| *action == request.text("action"));
    let (action, past) = known.ok_or_else(|| PageError::not_found("unknown node action"))?;
    let node = request.required_number::<i32>("node")?.to_string();
    let command = run(request, &[action, &node], &format!("{action} node {node}")).await?;
    render::message(format!("{past} node {node}\n{command}"))
}

pub async fn remove_fault(request: &PageRequest) -> Result<Response> {
    let id = request.required_number::<u64>("id")?.to_string();
    let command = run(request, &["fault", "remove", &id], &format!("remove fault {id}")).await?;
    render::message(format!("Removed fault {id}\n{command}"))
}

/// Runs `klog cluster ARGS` and returns that command. A process completes even if the tab closes,
/// and the nodes that it starts are not the console's children.
async fn run(request: &PageRequest, args: &[&str], purpose: &str) -> Result<CommandLine> {
    let config = &request.console.config;
    let home = config
        .local
        .as_ref()
        .ok_or_else(|| PageError::invalid("only a local cluster can be controlled"))?;
    login::authorize_node_control(&request.console).await?;
    let mut process = tokio::process::Command::new(&config.program);
    process
        .arg0("klog")
        .arg("cluster")
        .args(args)
        .arg("--quiet")
        .env(VARIABLE, home.dir())
        .env_remove(TOKEN_VARIABLE);

    let output = process.stdin(Stdio::null()).output().await.map_err(PageError::internal)?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let reason =
            Vec::from_iter(stderr.lines().filter(|line| !line.trim_start().starts_with("hint: ")))
                .join("\n");
        return Err(PageError::conflict(format!(
            "cannot {purpose}: {}",
            reason.trim_start_matches("klog: ")
        )));
    }

    let has_name = Home::named(&home.name()).is_ok_and(|named| named.dir() == home.dir());
    let name = if has_name { home.name() } else { home.dir().display().to_string() };
    Ok(args
        .iter()
        .fold(CommandLine::new("cluster", String::new()), CommandLine::arg)
        .flag("--name", &name))
}
