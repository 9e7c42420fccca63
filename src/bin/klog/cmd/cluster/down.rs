//! `klog cluster down`: stops all nodes of a local cluster.

use klog::cluster::Cluster;
use serde::Serialize;
use serde_json::json;

use super::definition::DefinedClusterArgs;
use super::{interruptible, runtime};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::report::format_nodes;

/// The result for `--json`.
#[derive(Serialize)]
struct StoppedCluster<'a> {
    name: &'a str,
    stopped: &'a [i32],
}

pub fn command() -> Subcommand {
    Subcommand::new("down", "Stop a local cluster and keep its data", run)
        .examples(&[
            ("klog cluster down", "Stop the cluster; 'klog cluster up' starts it again"),
            ("klog cluster down -f docker-compose.yml", "Stop the cluster of a Compose project"),
        ])
        .scope(Scope::LocalCluster)
}

fn run(args: DefinedClusterArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.home(ctx)?;
    let (name, stopped) = runtime()?.block_on(interruptible(out, "stopping the nodes", async {
        let mut cluster = Cluster::open(&home).await?;
        let name = cluster.state().name.clone();
        let stopped = cluster.down().await?;
        Ok((name, stopped))
    }))?;

    for stopped in stopped.iter().filter(|stopped| stopped.killed) {
        out.warn(format!("node {} did not stop and was killed", stopped.id));
    }
    let ids: Vec<i32> = stopped.iter().map(|stopped| stopped.id.get()).collect();
    if out.json {
        out.print_json(&json!(StoppedCluster { name: &name, stopped: &ids }))?;
    }
    if ids.is_empty() {
        out.info(format!("cluster '{name}' is not running"));
    } else {
        out.info(format!(
            "cluster '{name}': {} stopped; data is kept until you run 'klog cluster rm'",
            format_nodes(ids)
        ));
    }
    Ok(())
}
