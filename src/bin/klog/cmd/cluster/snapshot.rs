//! `klog cluster snapshot`: saves and restores the data of a local cluster.

use std::time::Duration;

use klog::cluster::{Cluster, Home};
use klog::internal::cluster::{Snapshot, check_snapshot_name};
use klog::internal::records::time::format_time;
use serde::Serialize;
use serde_json::json;

use super::reset::{Restart, confirm, restart_on};
use super::{ClusterArgs, current_exe, interruptible_by, runtime};
use crate::args::{self, ConfirmArgs};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::{Report, Row, format_size, list_of};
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

#[derive(clap::Args)]
struct RestoreArgs {
    #[command(flatten)]
    common: SnapshotArgs,
    /// How long to wait for consumers [default: 6s]
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
}

#[derive(Serialize)]
struct SnapshotRow {
    snapshot: String,
    /// In milliseconds since the Unix epoch.
    created: i64,
    bytes: u64,
    nodes: Vec<i32>,
}

impl SnapshotRow {
    fn new(snapshot: &Snapshot) -> SnapshotRow {
        SnapshotRow {
            snapshot: snapshot.name.clone(),
            created: snapshot.created.0,
            bytes: snapshot.bytes(),
            nodes: snapshot.nodes.iter().map(|id| id.get()).collect(),
        }
    }
}

impl Row for SnapshotRow {
    const HEADERS: &'static [&'static str] = &["snapshot", "created", "size", "nodes"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.snapshot.clone(),
            format_time(self.created),
            format_size(self.bytes),
            list_of(&self.nodes),
        ]
    }
}

/// The result of `delete` for `--json`.
#[derive(Serialize)]
struct DeletedSnapshot<'a> {
    snapshot: &'a str,
    deleted: bool,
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
                     new data.\n\nIt waits for the members of groups to rejoin, and warns if they \
                     do not. Open clients may still skip or repeat records, which 'klog cluster \
                     reset --keep-topics' avoids.",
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
    let flags = ConfirmArgs { yes: args.confirm.yes || !exists, ..args.confirm };
    let is_confirmed = confirm(out, &action, flags)?;
    if !is_confirmed {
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
        out.print_json(&json!(SnapshotRow::new(&snapshot)))?;
    }
    out.info(format!("saved snapshot '{name}' ({})", format_size(snapshot.bytes())));
    Ok(())
}

fn restore(args: RestoreArgs, ctx: &Context) -> anyhow::Result<()> {
    let RestoreArgs { common: args, timeout } = args;
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = &args.snapshot;
    find(&home, name)?;
    let action = format!("replace all data of cluster '{}' with snapshot '{name}'", home.name());
    let is_confirmed = confirm(out, &action, args.confirm)?;
    if !is_confirmed {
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
        let restart = Restart { program: &program, snapshot: Some(name), timeout };
        restart_on(cluster, staged, restart, &mut signals, out).await
    })?;
    out.info(format!("cluster '{}' was restored from snapshot '{name}'", home.name()));
    Ok(())
}

fn list(args: ClusterArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report = Report::new(ctx.out, "snapshots");
    for snapshot in args.home(ctx)?.snapshots() {
        report.add(SnapshotRow::new(&snapshot));
    }
    report.finish()
}

fn delete(args: SnapshotArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = &args.snapshot;
    find(&home, name)?;
    let action = format!("delete snapshot '{name}' of cluster '{}'", home.name());
    let is_confirmed = confirm(out, &action, args.confirm)?;
    if !is_confirmed {
        return Ok(());
    }

    let runtime = runtime()?;
    let cluster = runtime.block_on(Cluster::open(&home))?;
    let snapshot = find(&home, name)?;
    cluster.delete_snapshot(&snapshot)?;
    drop(cluster);
    if out.json {
        out.print_json(&json!(DeletedSnapshot { snapshot: name, deleted: true }))?;
    }
    out.info(format!("deleted snapshot '{name}'"));
    Ok(())
}

fn find(home: &Home, name: &str) -> Result<Snapshot, Failure> {
    home.snapshot(name).ok_or_else(|| {
        let message = format!("cluster '{}' has no snapshot '{name}'", home.name());
        Failure::failed(Code::UnknownSnapshot, message)
            .hint("list the snapshots with 'klog cluster snapshot list'")
    })
}
