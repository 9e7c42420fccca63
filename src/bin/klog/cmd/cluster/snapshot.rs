//! `klog cluster snapshot`: saves and restores the data of a local cluster.

use klog::cluster::{Cluster, Home, Snapshot, check_snapshot_name};
use klog::toolkit::format::time::format_time;
use serde_json::{Value, json};

use super::reset::{confirm, restart_on};
use super::{ClusterArgs, current_exe, interruptible_by, runtime};
use crate::args::ConfirmArgs;
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{OldReport, format_size, list_of};
use crate::process::signals;

#[derive(clap::Args)]
struct SnapshotArgs {
    /// Snapshot name
    #[arg(value_parser = check_snapshot_name)]
    snapshot: String,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub fn command() -> Subcommand {
    Subcommand::group("snapshot", "Save and restore the data of a local cluster")
        .examples(&[
            ("klog cluster snapshot save seeded", "Save the current state"),
            ("klog cluster snapshot restore seeded -y", "Go back to it before the next test"),
        ])
        .scope(Scope::LocalCluster)
        .subcommands([
            Subcommand::new("save", "Save records, offsets, schemas, users and configs", save)
                .details(
                    "Running nodes are paused while their data directories are copied into the \
                     cluster's directory, so clients keep their connections. Replacing a snapshot \
                     needs confirmation.",
                )
                .examples(&[("klog cluster snapshot save seeded", "Save the current state")]),
            Subcommand::new("restore", "Replace all data with a snapshot", restore)
                .details(
                    "All nodes and services restart on their addresses, and all faults are \
                     cleared. Transactions that were open in the snapshot are aborted, and its \
                     groups have no members. An interrupted restore leaves the old data or the \
                     new data.\n\nClients may stay open: consumers rejoin their groups, \
                     idempotent producers continue, and transactional producers get an error.",
                )
                .examples(&[(
                    "klog cluster snapshot restore seeded -y",
                    "Go back to a snapshot without being asked",
                )]),
            Subcommand::new("list", "List the snapshots", list)
                .examples(&[("klog cluster snapshot list", "Show names, times and sizes")]),
            Subcommand::new("delete", "Delete a snapshot", delete)
                .examples(&[("klog cluster snapshot delete seeded", "Free its disk space")]),
        ])
}

fn save(args: SnapshotArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = &args.snapshot;
    let exists = home.snapshot(name).is_some();
    let action = format!(
        "{} snapshot '{name}' of cluster '{}'",
        if exists { "replace" } else { "save" },
        home.name()
    );
    if !confirm(out, &action, ConfirmArgs { yes: args.confirm.yes || !exists, ..args.confirm })? {
        return Ok(());
    }
    let snapshot = runtime()?.block_on(async {
        // With a handler, Ctrl-C cannot end the process while the nodes are paused.
        let mut signals = signals::listen()?;
        interruptible_by(&mut signals, out, "saving the snapshot", async {
            Cluster::open(&home).await?.save_snapshot(name).await
        })
        .await
    })?;
    if out.json {
        out.print_json(&to_json(&snapshot))?;
    }
    out.info(format!("saved snapshot '{name}' ({})", format_size(snapshot.bytes())));
    Ok(())
}

fn restore(args: SnapshotArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = &args.snapshot;
    find(&home, name)?;
    if !confirm(
        out,
        &format!("replace all data of cluster '{}' with snapshot '{name}'", home.name()),
        args.confirm,
    )? {
        return Ok(());
    }
    let program = current_exe()?;
    runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        let cluster = interruptible_by(
            &mut signals,
            out,
            "waiting for another command",
            Cluster::open(&home),
        )
        .await?;
        let staged = cluster.stage_snapshot(&find(&home, name)?)?;
        restart_on(cluster, staged, &program, json!({ "snapshot": name }), out).await
    })?;
    out.info(format!("cluster '{}' was restored from snapshot '{name}'", home.name()));
    Ok(())
}

fn list(args: ClusterArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report =
        OldReport::new(ctx.out, "snapshots", &["snapshot", "created", "size", "nodes"]);
    for snapshot in args.home(ctx)?.snapshots() {
        let row = vec![
            snapshot.name.clone(),
            format_time(snapshot.created.0),
            format_size(snapshot.bytes()),
            list_of(&snapshot.nodes),
        ];
        report.add(row, to_json(&snapshot));
    }
    report.finish()
}

fn delete(args: SnapshotArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = &args.snapshot;
    find(&home, name)?;
    if !confirm(
        out,
        &format!("delete snapshot '{name}' of cluster '{}'", home.name()),
        args.confirm,
    )? {
        return Ok(());
    }
    runtime()?.block_on(Cluster::open(&home))?.delete_snapshot(&find(&home, name)?)?;
    if out.json {
        out.print_json(&json!({ "snapshot": name, "deleted": true }))?;
    }
    out.info(format!("deleted snapshot '{name}'"));
    Ok(())
}

fn find(home: &Home, name: &str) -> Result<Snapshot, Failure> {
    home.snapshot(name).ok_or_else(|| {
        let message = format!("cluster '{}' has no snapshot '{name}'", home.name());
        Failure::failed("unknown_snapshot", message)
            .hint("list the snapshots with 'klog cluster snapshot list'")
    })
}

fn to_json(snapshot: &Snapshot) -> Value {
    let nodes: Vec<i32> = snapshot.nodes.iter().map(|id| id.get()).collect();
    json!({ "snapshot": snapshot.name, "created": snapshot.created.0, "bytes": snapshot.bytes(), "nodes": nodes })
}
