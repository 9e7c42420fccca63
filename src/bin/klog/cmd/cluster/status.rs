//! `klog cluster status`.

use std::io;
use std::time::Duration;

use clap::ArgMatches;
use klog::cluster::{Cluster, ClusterState, Home, NodeStatus, Partitions, Role, ServiceStatus, State, Status};
use klog::inspect::awaiting_repair;
use serde_json::{Value, json};

use super::{failure, home, runtime, services};
use crate::exit::cluster::way_to_controller;
use crate::exit::{FAILED, Silent};
use crate::output::report::{count_of, list_of, or_dash, size_of};
use crate::output::{Talk, is_abandoned, next_picture};

const WATCH_EVERY: Duration = Duration::from_secs(1);
const HEADERS: &[&str] = &["node", "pid", "address", "state", "role", "leader of", "in sync", "memory", "disk", "data"];

/// Shows the nodes, once or again and again.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let home = home(matches)?;
    runtime()?.block_on(async {
        loop {
            // Not in anybody's turn: a look must not wait for a start that hangs.
            let state = Cluster::peek(&home).map_err(failure)?;
            if !matches.get_flag("watch") {
                let status = Status::of(&state).await;
                show(&home, &state, &status, talk)?;
                return verdict(&home, &status);
            }
            draw(&home, &state, talk).await?;
            if is_abandoned(&io::stdout()) {
                return Ok(());
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    })
}

/// One picture after the other.
pub async fn draw(home: &Home, state: &ClusterState, talk: Talk) -> anyhow::Result<()> {
    let status = Status::of(state).await;
    if next_picture(talk)? { show(home, state, &status, talk) } else { Ok(()) }
}

fn show(home: &Home, state: &ClusterState, status: &Status, talk: Talk) -> anyhow::Result<()> {
    if talk.json {
        talk.object(&services::with_details(object(status), home, state))?;
        return Ok(());
    }
    // Where the data are makes lines long, and is seldom asked.
    let shown = if talk.verbose { HEADERS.len() } else { HEADERS.len() - 1 };
    let rows = status.nodes.iter().map(row).chain(home.services().into_iter().map(service_row));
    let rows = rows.map(|row| row.into_iter().take(shown).collect()).collect::<Vec<_>>();
    talk.table(&HEADERS[..shown], &rows)?;
    services::note_access(state, talk);
    for node in &status.nodes {
        let (id, damaged) = (node.node.id(), awaiting_repair(&node.node.data));
        if !damaged.is_empty() {
            talk.warn(format!("node {id} has damaged records in {}; see 'klog cluster logs {id}'", list_of(&damaged)));
        }
    }
    if let Some(Partitions { all_count, short_count, offline_count, .. }) = status.partitions {
        let offline = if offline_count == 0 { String::new() } else { format!(", {offline_count} offline") };
        let (name, brokers, all) = (&status.name, &status.brokers, count_of(all_count as u64, "partition"));
        talk.note(format!("cluster '{name}' at {brokers}: {all}, {short_count} under-replicated{offline}"));
        let leads = |node: &NodeStatus| node.role == Some(Role::Controller) && node.pid.is_some();
        if !status.nodes.iter().any(leads) {
            talk.warn(format!("there is no controller, so metadata cannot be changed: {}", way_to_controller()));
        }
    } else if status.nodes.iter().any(|node| node.pid.is_some()) {
        talk.warn("no node is responding: the nodes may be paused, isolated or without a quorum; see 'klog cluster logs'");
    }
    Ok(())
}

/// What `state` shows: the process, and what is done to its network.
pub fn state_of(node: &NodeStatus) -> String {
    let mut text = node.state.to_string();
    let mut more = Vec::new();
    if !node.cut_from.is_empty() {
        more.push(format!("cut off from {}", list_of(&node.cut_from)));
    }
    if node.hidden {
        more.push("hidden from clients".to_owned());
    }
    if let Some(ms) = node.delay_ms {
        more.push(format!("{ms} ms away"));
    }
    if node.answers == Some(false) {
        more.push("no answer".to_owned());
    }
    if !more.is_empty() {
        text.push_str(&format!(" ({})", more.join(", ")));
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
        or_dash(node.in_sync.map(|(synced, held)| format!("{synced}/{held}"))),
        or_dash(node.memory.map(size_of)),
        size_of(node.disk),
        node.node.data.display().to_string(),
    ]
}

fn service_row(status: ServiceStatus) -> Vec<String> {
    let mut row = vec![status.service.to_string(), or_dash(status.pid), or_dash(status.url), status.state.to_string()];
    row.resize(HEADERS.len(), "-".to_owned());
    row
}

fn object(status: &Status) -> Value {
    let nodes: Vec<Value> = status.nodes.iter().map(node_object).collect();
    json!({
        "name": status.name, "brokers": status.brokers, "nodes": nodes,
        "partitions": status.partitions.map(|of| of.all_count), "under_replicated": status.partitions.map(|of| of.short_count),
        "offline": status.partitions.map(|of| of.offline_count),
    })
}

fn node_object(node: &NodeStatus) -> Value {
    json!({
        "id": node.node.id().get(), "pid": node.pid, "address": node.node.address(), "internal_address": node.node.internal_address(),
        "state": node.state.to_string(), "answers": node.answers, "role": node.role.map(|role| role.to_string()),
        "leader_of": node.leader_of, "in_sync": node.in_sync.map(|(synced, _)| synced), "replicas": node.in_sync.map(|(_, held)| held),
        "memory": node.memory, "disk": node.disk, "data": node.node.data, "log": node.node.log,
        "cut_from": node.cut_from.iter().map(|id| id.get()).collect::<Vec<_>>(), "hidden": node.hidden, "delay_ms": node.delay_ms,
        "damaged": awaiting_repair(&node.node.data),
    })
}

/// A node that ended by itself is a failure, for whoever asks in a script.
fn verdict(home: &Home, status: &Status) -> anyhow::Result<()> {
    match status.nodes.iter().any(|node| node.state == State::Died) || home.services().iter().any(|service| service.state == State::Died) {
        true => Err(Silent(FAILED).into()),
        false => Ok(()),
    }
}

/// One word for a whole cluster.
pub fn word_of(state: &ClusterState) -> String {
    let (all, living) = (state.nodes.len(), state.living().len());
    match living {
        0 => "stopped".to_owned(),
        _ if living == all => "running".to_owned(),
        _ => format!("{living} of {all} nodes run"),
    }
}
