//! `klog cluster list`.

use klog::cluster::{Cluster, ClusterState, Home, names};
use serde_json::json;

use crate::command::{NoArgs, Subcommand};
use crate::context::Context;
use crate::output::report::OldReport;

pub fn command() -> Subcommand {
    Subcommand::new("list", "List local clusters", run)
        .examples(&[("klog cluster list --json", "Print names, states and addresses as JSON")])
}

fn run(_: NoArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report = OldReport::new(ctx.out, "clusters", &["name", "state", "nodes", "brokers"]);
    for name in names()? {
        match Home::named(&name).and_then(|home| Cluster::peek(&home)) {
            Ok(state) => {
                let summary = summarize(&state);
                let count = state.nodes.len();
                let object = json!({ "name": name, "state": summary, "nodes": count, "brokers": state.brokers() });
                report.add(vec![name, summary, count.to_string(), state.brokers()], object);
            }

            Err(error) => report.fail(json!({ "name": name }), error),
        }
    }
    report.finish()
}

fn summarize(state: &ClusterState) -> String {
    let all = state.nodes.len();
    let living = state.living().len();
    match living {
        0 => "stopped".to_owned(),
        _ if living == all => "running".to_owned(),
        _ => format!("{living} of {all} nodes run"),
    }
}
