//! `klog cluster list`.

use klog::cluster::{Cluster, ClusterState, Home, names};
use serde::Serialize;

use crate::command::{NoArgs, Subcommand};
use crate::context::Context;
use crate::output::report::{Report, Row};

#[derive(Serialize)]
struct ClusterRow {
    name: String,
    state: String,
    nodes: usize,
    brokers: String,
}

impl ClusterRow {
    fn new(name: String, state: &ClusterState) -> ClusterRow {
        ClusterRow {
            name,
            state: summarize(state),
            nodes: state.nodes.len(),
            brokers: state.brokers(),
        }
    }
}

impl Row for ClusterRow {
    const HEADERS: &'static [&'static str] = &["name", "state", "nodes", "brokers"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.clone(), self.state.clone(), self.nodes.to_string(), self.brokers.clone()]
    }
}

/// Identifies a cluster whose state cannot be read.
#[derive(Serialize)]
struct ClusterKey {
    name: String,
}

pub fn command() -> Subcommand {
    Subcommand::new("list", "List local clusters", run)
        .examples(&[("klog cluster list --json", "Print names, states and addresses as JSON")])
}

fn run(_: NoArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report = Report::new(ctx.out, "clusters");
    for name in names()? {
        let state = Home::named(&name).and_then(|home| Cluster::peek(&home));
        match state {
            Ok(state) => report.add(ClusterRow::new(name, &state)),
            Err(error) => report.fail(ClusterKey { name }, error),
        }
    }
    report.finish()
}

fn summarize(state: &ClusterState) -> String {
    let all = state.nodes.len();
    let living = state.live_ids().len();
    match living {
        0 => "stopped".to_owned(),
        _ if living == all => "running".to_owned(),
        _ => format!("{living} of {all} nodes run"),
    }
}
