//! `klog cluster reset`, and the restart that it shares with `klog cluster snapshot restore`.

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use klog::cluster::Cluster;
use klog::internal::cluster::{KeepTopicsOutcome, OpenClients, ShutdownSignals, StagedData};
use klog::internal::tools::admin::retention;
use serde::Serialize;
use serde_json::json;

use super::{NamedClusterArgs, current_exe, interruptible_by, runtime, secrets};
use crate::args::{self, ConfirmArgs};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::process::signals;

/// Longer than the 5 s for which some clients let a fetch wait.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the default heartbeat intervals, which are 3 s and 5 s.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(6);
const LISTED_MAX: usize = 20;

#[derive(clap::Args)]
struct ResetArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    /// Only delete records, so that clients can stay open
    #[arg(long)]
    keep_topics: bool,
    /// How long to wait for consumers
    ///
    /// The default is 10s with --keep-topics, and otherwise 6s.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// How to restart a cluster on new data.
pub struct Restart<'a> {
    pub program: &'a Path,
    /// The snapshot that the data is from.
    pub snapshot: Option<&'a str>,
    /// How long to wait for group members to rejoin.
    pub timeout: Option<Duration>,
}

/// The result of a reset or a restore for `--json`.
#[derive(Serialize)]
struct RestartedCluster<'a> {
    name: &'a str,
    brokers: String,
    /// The snapshot that was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot: Option<&'a str>,
    /// The client ids that were connected.
    clients: Vec<&'a String>,
    /// The groups that had connected members.
    groups: Vec<&'a String>,
    /// Those of `groups` whose members are not all back.
    not_rejoined: &'a [String],
}

/// The result of `--keep-topics` for `--json`.
#[derive(Serialize)]
struct EmptiedCluster<'a> {
    name: &'a str,
    brokers: String,
    /// The transactional ids whose producers were fenced.
    aborted: Vec<String>,
    /// Describes the consumers that may have been left below a log start offset.
    unconfirmed: Vec<String>,
    /// The topics that were written during the reset.
    not_empty: Vec<String>,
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
             users, ACLs, quotas, group configs, schemas and seed records. If that fails, nothing \
             has changed.\n\n\
             All nodes and services restart on their addresses, and all faults are cleared. \
             Snapshots are kept. It waits for the members of groups to rejoin, and warns if \
             they do not. Open clients may still skip or repeat records.\n\n\
             --keep-topics is for applications that stay open. It clears the faults, aborts open \
             transactions, and waits until running consumers have fetched to the end. It then \
             deletes all records, moves the offsets of all groups to the end, and loads the seed \
             records. If a consumer stays behind, it fails and deletes nothing. Topics, configs, \
             schemas, users and group members stay, and no running node restarts. It cannot clear \
             an application's own state, such as state stores or records that it has fetched.",
        )
        .examples(&[
            ("klog cluster reset -y", "Start the next test from the seed data"),
            ("klog cluster reset --keep-topics -y", "The same, while an application stays open"),
        ])
        .scope(Scope::LocalCluster)
}

fn run(args: ResetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let name = Cluster::peek(&home)?.name;
    let (file, topics, mut environment) = home.definition()?;
    if file.is_some() && !args.keep_topics {
        secrets::resolve(&mut environment)?;
    }

    let action = if args.keep_topics {
        let loading = file.map(|file| format!(" and load the seeds of {}", file.display()));
        format!("delete all records of cluster '{name}'{}", loading.unwrap_or_default())
    } else {
        let loading = file.map(|file| format!(" and load {}", file.display()));
        format!("delete all data of cluster '{name}'{}", loading.unwrap_or_default())
    };
    let is_confirmed = confirm(out, &action, args.confirm)?;
    if !is_confirmed {
        return Ok(());
    }

    let program = current_exe()?;
    runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        if args.keep_topics {
            let timeout = args.timeout.unwrap_or(CATCH_UP_TIMEOUT);
            let (cluster, outcome) =
                interruptible_by(&mut signals, out, "emptying the topics", async {
                    let mut cluster = Cluster::open(&home).await?;
                    let outcome = cluster
                        .reset_keeping_topics(&topics, &environment, &program, timeout)
                        .await?;
                    Ok((cluster, outcome))
                })
                .await?;
            return report_emptied(&cluster, outcome, timeout, out);
        }

        let (cluster, staged) =
            interruptible_by(&mut signals, out, "loading the cluster file", async {
                let cluster = Cluster::open(&home).await?;
                let staged = cluster.stage_reset(&topics, &environment, &program).await?;
                Ok((cluster, staged))
            })
            .await?;
        let restart = Restart { program: &program, snapshot: None, timeout: args.timeout };
        restart_on(cluster, staged, restart, &mut signals, out).await
    })?;
    out.info(format!("cluster '{name}' was reset"));
    Ok(())
}

fn report_emptied(
    cluster: &Cluster,
    outcome: KeepTopicsOutcome,
    timeout: Duration,
    out: Output,
) -> anyhow::Result<()> {
    if !outcome.aborted.is_empty() {
        out.warn(format!(
            "aborted the open transactions of {}; their producers are fenced and must be recreated",
            quoted(&outcome.aborted)
        ));
    }
    let emptied = outcome.emptied.map_err(|lagging| {
        let message = format!(
            "no record was deleted, because consumers did not fetch to the end within {} s: {}",
            timeout.as_secs_f64(),
            listed(lagging, "; ")
        );
        Failure::failed(Code::Timeout, message)
            .hint("they could miss the next records; let them poll, close them, or raise --timeout")
    })?;

    if !emptied.unconfirmed.is_empty() {
        out.warn(format!(
            "with auto.offset.reset=latest, these consumers may miss the next records: {}",
            listed(&emptied.unconfirmed, "; ")
        ));
    }
    if !emptied.not_empty.is_empty() {
        out.warn(format!(
            "records that were written during the reset remain in {}; stop the producers first",
            quoted(&emptied.not_empty)
        ));
    }
    if out.json {
        out.print_json(&json!(EmptiedCluster {
            name: &cluster.state().name,
            brokers: cluster.state().brokers(),
            aborted: outcome.aborted.into_iter().collect(),
            unconfirmed: emptied.unconfirmed.iter().map(ToString::to_string).collect(),
            not_empty: emptied.not_empty.iter().map(ToString::to_string).collect(),
        }))?;
    }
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

/// Restarts the cluster on the staged data, and waits for its groups. Signals are ignored until the
/// nodes run, so that the cluster is not left down.
pub async fn restart_on(
    mut cluster: Cluster,
    staged: StagedData,
    Restart { program, snapshot, timeout }: Restart<'_>,
    signals: &mut ShutdownSignals,
    out: Output,
) -> anyhow::Result<()> {
    let before = cluster.state().brokers();
    let open = cluster.open_clients().await;
    out.with_spinner("restarting the nodes", cluster.replace_data(staged, program)).await?;
    let brokers = cluster.state().brokers();
    if brokers != before {
        out.warn(format!("a port was no longer free, so the brokers are now {brokers}"));
    }
    warn_open_clients(&open, out);
    if snapshot.is_some() {
        // This precedes the nodes' first retention check.
        let client = cluster.state().connect_launcher(&brokers).await?;
        let kept = retention::keep_expired(&client).await?;
        if !kept.is_empty() {
            out.info(format!("set retention.ms=-1 on {} to keep old records", quoted(kept)));
        }
    }

    let rejoin = cluster.wait_for_rejoin(&open, timeout.unwrap_or(REJOIN_TIMEOUT));
    let not_rejoined =
        interruptible_by(signals, out, "waiting for groups to rejoin", rejoin).await?;
    if !not_rejoined.is_empty() {
        out.warn(format!(
            "not all members of {} have rejoined and fetched; a consumer does so only while it \
             polls, and may then skip or repeat records",
            quoted(&not_rejoined)
        ));
    }

    if out.json {
        out.print_json(&json!(RestartedCluster {
            name: &cluster.state().name,
            brokers,
            snapshot,
            clients: open.client_ids.iter().collect(),
            groups: open.groups.keys().collect(),
            not_rejoined: &not_rejoined,
        }))?;
    }
    Ok(())
}

fn warn_open_clients(open: &OpenClients, out: Output) {
    if open.client_ids.is_empty() {
        return;
    }
    let mut names = format!("client ids: {}", quoted(&open.client_ids));
    if !open.groups.is_empty() {
        names += &format!("; groups: {}", quoted(open.groups.keys()));
    }
    out.warn(format!(
        "clients were connected ({names}), and may remember offsets and topics that are gone; \
         'klog cluster reset --keep-topics' keeps them valid"
    ));
}

fn quoted(names: impl IntoIterator<Item = impl Display>) -> String {
    listed(names.into_iter().map(|name| format!("'{name}'")), ", ")
}

fn listed(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.len() > LISTED_MAX {
        let more = items.split_off(LISTED_MAX).len();
        items.push(format!("and {more} more"));
    }
    items.join(separator)
}
