//! `klog cluster reset`, and the restart that it shares with `klog cluster snapshot restore`.

use std::path::Path;

use klog::cluster::{Cluster, StagedData};
use serde::Serialize;
use serde_json::json;

use super::{NamedClusterArgs, current_exe, interruptible_by, runtime, secrets};
use crate::args::ConfirmArgs;
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::Output;
use crate::process::signals;

#[derive(clap::Args)]
struct ResetArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// The result of a reset or a restore for `--json`.
#[derive(Serialize)]
struct RestartedCluster<'a> {
    name: &'a str,
    brokers: String,
    /// The snapshot that was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot: Option<&'a str>,
}

/// The result of `--dry-run` for `--json`.
#[derive(Serialize)]
struct PlannedAction<'a> {
    would: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::new("reset", "Empty a local cluster and load its cluster file again", run)
        .details(
            "Deletes all topics, groups, schemas, users, ACLs, quotas and dynamic configs. It \
             then reads the file of the last 'klog cluster up -f' again, and creates its topics, \
             users, ACLs, schemas and seed records. If that fails, nothing has changed.\n\n\
             All nodes and services restart on their addresses, and all faults are cleared. \
             Snapshots are kept. Clients may stay open: consumers rejoin their groups, idempotent \
             producers continue, and transactional producers get an error.",
        )
        .examples(&[("klog cluster reset -y", "Start the next test from the seed data")])
        .scope(Scope::LocalCluster)
}

fn run(args: ResetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = Cluster::peek(&home)?.name;
    let (file, topics, mut environment) = home.definition()?;
    if file.is_some() {
        secrets::resolve(&mut environment, out)?;
    }

    let loading = file.map(|file| format!(" and load {}", file.display())).unwrap_or_default();
    let action = format!("delete all data of cluster '{name}'{loading}");
    let is_confirmed = confirm(out, &action, args.confirm)?;
    if !is_confirmed {
        return Ok(());
    }

    let program = current_exe()?;
    runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        let (cluster, staged) =
            interruptible_by(&mut signals, out, "loading the cluster file", async {
                let cluster = Cluster::open(&home).await?;
                let staged = cluster.stage_reset(&topics, &environment, &program).await?;
                Ok((cluster, staged))
            })
            .await?;
        restart_on(cluster, staged, &program, None, out).await
    })?;
    out.info(format!("cluster '{name}' was reset"));
    Ok(())
}

/// Asks whether to perform `action`. Returns `false` after describing it, for `--dry-run`.
pub fn confirm(out: Output, action: &str, args: ConfirmArgs) -> anyhow::Result<bool> {
    if !args.dry_run {
        out.confirm(&format!("This will {action}. Continue?"), args.yes)?;
    } else if out.json {
        out.print_json(&json!(PlannedAction { would: action }))?;
    } else {
        out.info(format!("this would {action}"));
    }
    Ok(!args.dry_run)
}

/// Restarts the cluster on the staged data. Signals must already be handled, and are ignored so
/// that the cluster is not left down.
pub async fn restart_on(
    mut cluster: Cluster,
    staged: StagedData,
    program: &Path,
    snapshot: Option<&str>,
    out: Output,
) -> anyhow::Result<()> {
    let before = cluster.state().brokers();
    out.with_spinner("restarting the nodes", cluster.replace_data(staged, program)).await?;
    let brokers = cluster.state().brokers();
    if brokers != before {
        out.warn(format!("a port was no longer free, so the brokers are now {brokers}"));
    }
    if out.json {
        let name = &cluster.state().name;
        out.print_json(&json!(RestartedCluster { name, brokers, snapshot }))?;
    }
    Ok(())
}
