//! `klog cluster rm`: deletes a stopped local cluster and its data.

use std::path::Path;

use klog::cluster::{Cluster, ClusterState};
use klog::internal::cluster::{cluster_id, has_quorum};
use serde::Serialize;
use serde_json::json;

use super::{NamedClusterArgs, runtime};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::Output;

#[derive(clap::Args)]
struct RmArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show what would be deleted
    #[arg(long)]
    dry_run: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct Removal<'a> {
    name: &'a str,
    /// The directories that a dry run would delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<&'a [String]>,
    removed: bool,
}

pub fn command() -> Subcommand {
    Subcommand::new("rm", "Delete a local cluster and all its data", run)
        .details("Fails if any node is running. Run 'klog cluster down' first.")
        .examples(&[("klog cluster down && klog cluster rm -y", "Stop the cluster and delete it")])
        .scope(Scope::LocalCluster)
}

fn run(args: RmArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    // Also consider stopped clusters with the same ports, because removal is irreversible.
    super::check_exported_brokers(args.cluster.name()?, ctx, &home, |_| true)?;
    // Do not take the lock yet, so that other commands need not wait for the prompt.
    let state = Cluster::peek(&home)?;
    let name = state.name.clone();
    // Fail before prompting if the cluster is running.
    state.is_down()?;

    let data_dirs = |state: &ClusterState| {
        state.nodes.iter().map(|node| node.data.display().to_string()).collect::<Vec<_>>()
    };
    let data = data_dirs(&state);
    if args.dry_run {
        if out.json {
            out.print_json(&json!(Removal { name: &name, data: Some(&data), removed: false }))?;
        }
        out.info(format!(
            "cluster '{name}' would be removed with all records in {}",
            data.join(", ")
        ));
        return Ok(());
    }

    let ids = || data.iter().map(|data| cluster_id(Path::new(data))).collect::<Vec<_>>();
    let confirmed_ids = ids();
    out.confirm(
        &format!("Remove cluster '{name}' with all records in {}?", data.join(", ")),
        args.yes,
    )?;
    let cluster = runtime()?.block_on(Cluster::open(&home))?;
    if data_dirs(cluster.state()) != data || ids() != confirmed_ids {
        let message =
            format!("cluster '{name}' changed while waiting for confirmation; nothing was removed");
        return Err(Failure::failed(Code::Outdated, message)
            .hint("run 'klog cluster rm' again")
            .into());
    }

    cluster.remove()?;
    if out.json {
        out.print_json(&json!(Removal { name: &name, data: None, removed: true }))?;
    }
    out.info(format!("removed cluster '{name}' and its data"));
    for data in data.iter().map(Path::new) {
        if has_quorum(data) {
            out.info(format!("kept {}: another cluster also uses it", data.display()));
        } else {
            note_if_kept(data, out);
        }
    }
    note_if_kept(home.dir(), out);
    Ok(())
}

/// Prints a note if a directory still exists after klog removed its own files from it.
pub fn note_if_kept(dir: &Path, out: Output) {
    if dir.exists() {
        out.info(format!("kept {}: it contains other files", dir.display()));
    }
}
