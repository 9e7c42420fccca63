//! `klog cluster`: runs local clusters, injects faults and inspects any cluster.

mod add;
mod balance;
mod compose;
mod corrupt;
mod decommission;
mod definition;
mod down;
mod elect;
mod fault;
mod faults;
mod health;
mod info;
mod issuer;
mod list;
mod logs;
mod nodes;
mod quorum;
mod reset;
mod restart;
mod rm;
mod run;
pub mod secrets;
mod services;
mod snapshot;
pub mod status;
mod trace;
mod unregister;
mod up;

use std::net::TcpStream;
use std::path::PathBuf;
use std::pin::{Pin, pin};

use anyhow::Context as _;
use klog::cluster::{ClusterError, ClusterState, Home, NodeState, PortChoice, names};
use klog::internal::client::with_port;
use klog::internal::cluster::{ShutdownSignals, named_by_environment, temporary_clusters};
use klog::types::BrokerId;
use tokio::runtime::{Builder, Runtime};

use crate::args::items;
use crate::command::{Names, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals;
use crate::session::{client_file, default_brokers};

#[derive(clap::Args)]
struct ClusterArgs {
    /// Local cluster name
    ///
    /// Defaults to KLOG_CLUSTER, then to the only existing cluster, then to 'dev'.
    #[arg(long)]
    name: Option<String>,
}

/// Like [`ClusterArgs`], for subcommands that also accept the name as a positional argument.
#[derive(clap::Args)]
struct NamedClusterArgs {
    /// Local cluster name
    ///
    /// Defaults to KLOG_CLUSTER, then to the only existing cluster, then to 'dev'.
    #[arg(value_name = "NAME")]
    cluster: Option<String>,
    /// Local cluster name
    ///
    /// Defaults to KLOG_CLUSTER, then to the only existing cluster, then to 'dev'.
    #[arg(long)]
    name: Option<String>,
}

pub fn command() -> Subcommand {
    Subcommand::group("cluster", "Run local clusters, inject faults, and inspect any cluster")
        .examples(&[
            ("klog cluster up -d", "Start three nodes in the background"),
            ("klog cluster run -- ./my-tests.sh", "Run tests against a temporary cluster"),
            ("klog cluster kill 2", "Simulate a crash of node 2"),
        ])
        .section(
            "Local clusters",
            [
                up::command(),
                run::command(),
                status::command(),
                list::command(),
                logs::command(),
                trace::command(),
                issuer::command(),
                down::command(),
                rm::command(),
            ],
        )
        .section(
            "Nodes and data",
            [
                nodes::stop_command(),
                nodes::start_command(),
                restart::command(),
                add::command(),
                decommission::command(),
                snapshot::command(),
                reset::command(),
            ],
        )
        .section(
            "Faults",
            [
                nodes::kill_command(),
                nodes::pause_command(),
                nodes::resume_command(),
                faults::isolate_command(),
                faults::partition_command(),
                faults::delay_command(),
                corrupt::command(),
                fault::command(),
                faults::heal_command(),
            ],
        )
        .section(
            "Any Kafka cluster",
            [
                health::command(),
                info::command(),
                balance::command(),
                elect::command(),
                quorum::command(),
                unregister::command(),
            ],
        )
        .complete("name", Names::Clusters)
        .complete("cluster", Names::Clusters)
        .complete("api", Names::Apis)
        .complete("error", Names::Errors)
        .complete("unset", Names::Configs(klog::internal::config::Scope::Broker))
        .complete("sasl", Names::Fixed(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]))
        .complete("with", Names::Fixed(&["registry", "console", "rest"]))
        .complete(
            "without",
            Names::Fixed(&[
                "tls",
                "sasl",
                "expose",
                "registry",
                "registry-authorize",
                "console",
                "rest",
            ]),
        )
}

impl ClusterArgs {
    fn home(&self, ctx: &Context) -> Result<Home, Failure> {
        resolve_home(self.name.as_deref(), ctx)
    }
}

impl NamedClusterArgs {
    fn name(&self) -> Result<Option<&str>, Failure> {
        merge_names(self.cluster.as_deref(), self.name.as_deref())
    }

    fn home(&self, ctx: &Context) -> Result<Home, Failure> {
        resolve_home(self.name()?, ctx)
    }
}

/// Creates the single-threaded runtime that the launcher uses.
pub fn runtime() -> anyhow::Result<CommandRuntime> {
    signals::runtime(&mut Builder::new_current_thread()).map(CommandRuntime)
}

/// A runtime whose scheduler loop is compiled once, instead of once for each future type.
pub struct CommandRuntime(Runtime);

impl CommandRuntime {
    /// Runs `future` to completion.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        let mut output = None;
        self.0.block_on::<Pin<&mut dyn Future<Output = ()>>>(pin!(async {
            output = Some(future.await)
        }));
        output.expect("the future has completed")
    }
}

/// Returns the path of this binary, which also runs the nodes.
pub fn current_exe() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("cannot find the path of the running executable")
}

/// Selects a local cluster. Without `name`, fails if a global option or `KLOG_BROKERS` points to
/// another cluster.
fn resolve_home(name: Option<&str>, ctx: &Context) -> Result<Home, Failure> {
    let selected = select_home(name, ctx.out);
    let in_file = client_file::brokers(ctx);
    let explicit =
        ctx.connection.explicit_brokers().or(in_file.as_deref().map(|brokers| (brokers, "-F")));
    let by_profile = ctx.connection.profile.as_ref().map(|_| "--profile");
    let are_selected =
        |brokers: &str| selected.as_ref().is_ok_and(|home| are_nodes_of(home, brokers));
    // In all other subcommands these flags select the cluster, even if KLOG_CLUSTER is set.
    let other =
        explicit.map_or(by_profile, |(brokers, flag)| (!are_selected(brokers)).then_some(flag));
    if name.is_none()
        && let Some(flag) = other
    {
        let failure = Failure::usage(format!(
            "this subcommand manages a local cluster, which {flag} cannot select"
        ));
        return Err(failure.hint("select a cluster with --name; see 'klog cluster list'"));
    }

    let home = selected?;
    check_exported_brokers(name, ctx, &home, |other| !other.live_ids().is_empty())?;
    Ok(home)
}

/// Fails if the `selected` cluster is only the default, and `KLOG_BROKERS` points to a temporary
/// cluster or to another local cluster for which `is_relevant` is true. Remote brokers do not
/// matter to these subcommands.
fn check_exported_brokers(
    name: Option<&str>,
    ctx: &Context,
    selected: &Home,
    is_relevant: impl Fn(&ClusterState) -> bool,
) -> Result<(), Failure> {
    let is_explicit = name.is_some()
        || ctx.connection.explicit_brokers().is_some()
        || client_file::brokers(ctx).is_some();
    let is_named = is_explicit || named_by_environment().is_some();
    if is_named {
        return Ok(());
    }
    let Ok(brokers) = std::env::var("KLOG_BROKERS") else { return Ok(()) };

    let is_other = |other: &Home| {
        other.name() != selected.name()
            && are_nodes_of(other, &brokers)
            && other.read().ok().flatten().is_some_and(|state| is_relevant(&state))
    };
    let (other, hint) = if let Some(other) =
        names().into_iter().flatten().filter_map(|name| Home::named(&name).ok()).find(is_other)
    {
        (
            format!("cluster '{}'", other.name()),
            "select a cluster with --name; see 'klog cluster list'".to_owned(),
        )
    } else if let Some(other) =
        temporary_clusters().into_iter().find(|other| are_nodes_of(other, &brokers))
    {
        (
            "a temporary cluster".to_owned(),
            format!(
                "select one with --name {} or --name {}",
                other.dir().display(),
                selected.name()
            ),
        )
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!(
        "KLOG_BROKERS points to {other}, but this subcommand would act on '{}'",
        selected.name()
    ))
    .hint(hint))
}

/// Returns whether all of `brokers` are nodes of the cluster.
fn are_nodes_of(home: &Home, brokers: &str) -> bool {
    let is_node =
        |state: &ClusterState, broker| state.nodes.iter().any(|node| is_address_of(node, broker));
    let Ok(Some(state)) = home.read() else { return false };
    items(brokers).next().is_some() && items(brokers).all(|broker| is_node(&state, broker))
}

/// Returns whether `broker` is the node's address and no other process listens there. Clusters can
/// reuse each other's ports.
fn is_address_of(node: &NodeState, broker: &str) -> bool {
    if with_port(broker).replace("localhost:", "127.0.0.1:") != node.address() {
        return false;
    }
    match node.alive() {
        Some(process) => process.shares_network(),
        None => TcpStream::connect(node.address()).is_err(),
    }
}

/// Selects the named or default local cluster, and makes hints refer to it.
pub fn select_home(name: Option<&str>, out: Output) -> Result<Home, Failure> {
    let home = Home::pick(name)?;
    out.hints.set_local_cluster(&home, name, default_brokers);
    Ok(home)
}

/// Returns the cluster name from the positional argument or from `--name`.
fn merge_names<'a>(
    positional: Option<&'a str>,
    flag: Option<&'a str>,
) -> Result<Option<&'a str>, Failure> {
    match (positional, flag) {
        (Some(one), Some(other)) if one != other => Err(Failure::usage(format!(
            "conflicting cluster names '{one}' and '{other}': specify only one"
        ))),
        _ => Ok(positional.or(flag)),
    }
}

/// Removes repeated ids and keeps the order.
fn unique_ids(ids: impl IntoIterator<Item = BrokerId>) -> Vec<BrokerId> {
    let mut seen = std::collections::BTreeSet::new();
    let mut unique = Vec::new();
    for id in ids {
        let is_new = seen.insert(id);
        if is_new {
            unique.push(id);
        }
    }
    unique
}

fn parse_port(text: &str) -> Result<PortChoice, Failure> {
    PortChoice::parse(text).map_err(|error| Failure::usage(format!("--port: {error}")))
}

fn parse_node_id(text: &str) -> Result<BrokerId, Failure> {
    let id = text.parse().ok().and_then(BrokerId::new);
    id.ok_or_else(|| {
        Failure::usage(format!("invalid node id '{text}': expected a non-negative number"))
            .hint("list the nodes with 'klog cluster status'")
    })
}

/// Awaits `work` with a spinner. A signal drops it, which rolls it back.
pub async fn interruptible<T>(
    out: Output,
    label: &str,
    work: impl Future<Output = Result<T, ClusterError>>,
) -> anyhow::Result<T> {
    interruptible_by(&mut signals::listen()?, out, label, work).await
}

/// Like [`interruptible`], for a command that waits several times. Once a handler is installed, a
/// signal no longer kills the process. So all waits must share `signals`, and a signal between two
/// waits interrupts the next.
pub async fn interruptible_by<T>(
    signals: &mut ShutdownSignals,
    out: Output,
    label: &str,
    work: impl Future<Output = Result<T, ClusterError>>,
) -> anyhow::Result<T> {
    tokio::select! {
        // Completed work is reported even if a signal is also pending.
        biased;
        done = out.with_spinner(label, work) => done.map_err(|error| out.cluster_failure(error).into()),
        signal = signals.next() => Err(SilentExit(signal.code()).into()),
    }
}

/// If a node did not start and the cluster has saved configs, adds a hint on how to remove one. An
/// invalid saved config would fail every start. `up` is the subcommand to suggest.
fn with_unset_hint(error: anyhow::Error, home: &Home, up: &str) -> anyhow::Error {
    let has_configs = |state: ClusterState| {
        !state.settings.is_empty() || state.nodes.iter().any(|node| !node.settings.is_empty())
    };
    match error.downcast::<Failure>() {
        Ok(failure)
            if failure.code == Code::NodeNotStarted
                && home.read().ok().flatten().is_some_and(has_configs) =>
        {
            let hint = format!(
                "if the node rejected a saved config, remove it with 'klog cluster {up} --unset \
                 KEY'"
            );
            failure.hint(hint).into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    }
}
