//! `klog cluster up`: starts a persistent local cluster, in the foreground or the background.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use klog::cluster::{
    Cluster, ClusterState, Environment, Home, Plan, PortChoice, Readiness, StartOutcome, Status,
    Up, Watch,
};
use klog::internal::cluster::containers::compose::Summary;
use klog::internal::cluster::{
    self, Change, DEFAULT_NAME, Description, NODES_DEFAULT, ShutdownSignals, numbered,
};
use klog::internal::config::{self, ConfigError};
use klog::internal::tools::admin::topic_config::lower_defaults;
use klog::internal::tools::apply::raise_retention;
use serde::Serialize;
use serde_json::json;

use super::compose::{self, ServiceRow};
use super::definition::{DefinitionArgs, fit_replicas, parse_node_count, warn_ignored_configs};
use super::run::{exit_status_suffix, log_tail_suffix};
use super::services::ConnectionDetails;
use super::{
    current_exe, interruptible_by, merge_names, nodes, parse_port, runtime, services, status,
    with_unset_hint,
};
use crate::command::{Names, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Failure, SilentExit};
use crate::output::report::{format_nodes, list_of};
use crate::output::{Output, is_in_background};
use crate::process::signals;
use crate::session::{self, default_brokers};

/// The refresh interval of the status table in the foreground.
const REDRAW_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for comparing topics with the file.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of recent events that are shown below the status table.
const MAX_RECENT_EVENTS: usize = 5;

#[derive(clap::Args)]
struct UpArgs {
    /// Cluster name [default: KLOG_CLUSTER, or dev]
    #[arg(value_name = "NAME")]
    cluster: Option<String>,
    /// Number of nodes [default: 3 for a new cluster]
    ///
    /// An existing cluster keeps its nodes by default.
    #[arg(short, long, value_name = "N", value_parser = parse_node_count)]
    nodes: Option<usize>,
    /// Same as the NAME argument
    #[arg(long)]
    name: Option<String>,
    /// Parent of the nodes' data directories
    ///
    /// Defaults to $XDG_DATA_HOME/klog/clusters/NAME.
    #[arg(long, value_name = "DIR", value_parser = crate::args::path)]
    data: Option<PathBuf>,
    /// Port of the first node [default: 9092]
    ///
    /// The other nodes use the following ports. 'auto' picks free ports.
    #[arg(long, value_name = "PORT|auto", value_parser = parse_port)]
    port: Option<PortChoice>,
    /// Run the cluster in the background
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    definition: DefinitionArgs,
    /// Remove a saved broker config (repeatable)
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Do not ask if the configs may shorten retention
    #[arg(short, long)]
    yes: bool,
    /// Only show what a Compose file would start
    #[arg(long)]
    dry_run: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct StartedCluster<'a> {
    name: &'a str,
    brokers: String,
    /// The nodes that were not running before.
    started: Vec<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compose: Option<Vec<ServiceRow<'a>>>,
    #[serde(flatten)]
    details: Option<ConnectionDetails>,
}

/// The result of `--dry-run` for `--json`.
#[derive(Serialize)]
struct PlannedCluster<'a> {
    name: String,
    compose: Vec<ServiceRow<'a>>,
    nodes: Vec<PlannedNode>,
    topics: &'a [cluster::Topic],
}

#[derive(Serialize)]
struct PlannedNode {
    id: i32,
    configs: BTreeMap<String, String>,
}

pub fn command() -> Subcommand {
    Subcommand::new("up", "Start a local cluster, or restart its stopped nodes", run)
        .details(
            "Waits until every node has acknowledged a fully replicated record, then prints the \
             broker addresses to stdout. A failed start is rolled back.\n\n\
             Without -d, the command stays in the foreground and shows cluster events. Ctrl-C \
             stops the cluster gracefully, and a second Ctrl-C stops it immediately. The data is \
             kept for the next 'klog cluster up'.\n\n\
             If the cluster is already running, its ports stay the same, missing topics are \
             created, and nodes whose configs have changed are restarted. If it was down, \
             leadership returns to the preferred replicas.\n\n\
             With a Docker Compose file (-f), klog starts its brokers, schema registry and UI on \
             their published ports, and creates its topics. It needs no Docker and runs nothing \
             from the file. A table shows what happens to each service.\n\n\
             Keys of a cluster.yaml (-f):\nname      cluster name\n\
             nodes     a count, or a list of {id, port, settings}\n\
             port      port of the first node\n\
             data      data directory\nsettings  broker configs for every node\n\
             topics    {NAME: {partitions, replicas, configs}}\n\
             users     a list of {name, password}\n\
             acls      a list of {user, allow or deny, topic, group, …}\n\
             quotas    a list of {user, client-id or ip, limits}\n\
             schemas   a list of {subject, file, …}\n\
             seeds     a list of {topic, file, …}, loaded once\n\
             traffic   like seeds, but produced while the cluster is up\n\
             faults    a list of {api, error, delay, …}\n\
             group-configs, as {GROUP: {KEY: VALUE}}\n\
             tls, sasl, expose, with and registry-authorize, like the flags\n\n\
             The options --tls, --sasl, --expose, --with and --registry-authorize are saved until \
             --without turns them off. klog writes client properties for Java and librdkafka to \
             the cluster's directory. Its own commands need no flags to connect.\n\n\
             Flags override the file. Broker configs are saved for later starts. With -f, the \
             file's configs replace all saved ones.",
        )
        .examples(&[
            ("klog cluster up -d", "Start three nodes on 127.0.0.1:9092, 9093 and 9094"),
            (
                "klog cluster up -n 5 --name big --port auto -d",
                "Start a second cluster with five nodes on free ports",
            ),
            (
                "klog cluster up -d --tls --sasl SCRAM-SHA-512 --with registry",
                "Start a secured cluster with a schema registry",
            ),
            (
                "klog cluster up -f cluster.yaml",
                "Start the cluster defined in a file, in the foreground",
            ),
            (
                "klog cluster up -d -f docker-compose.yml",
                "Start the Kafka services of a Compose project, without Docker",
            ),
        ])
        .scope(Scope::LocalCluster)
        .complete("name", Names::None)
        .complete("cluster", Names::None)
}

fn run(args: UpArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let saved_expose = |project: &str| {
        let home = Home::named(args.cluster.as_deref().or(args.name.as_deref()).unwrap_or(project))
            .ok()?;
        home.read().ok()??.options().expose.clone()
    };
    let (description, environment, mut summary) =
        args.definition.load_with_ports(args.port, &saved_expose, out)?;
    let plan = plan(&args, description, summary.as_ref(), out)?;
    match &summary {
        Some(summary) if args.dry_run => return Ok(print_plan(&plan, summary, out)?),
        Some(summary) => compose::check_ports(summary, &plan.home)?,
        None if args.dry_run => {
            return Err(Failure::usage(
                "--dry-run needs a Docker Compose file: add -f docker-compose.yml",
            )
            .into());
        }
        None => {}
    }

    warn_ignored_configs(&plan, out);
    let saved_state = plan.home.read().ok().flatten();
    confirm_config_loss(saved_state.as_ref(), &plan, args.yes, out)?;
    let detach = args.detach;
    let has_lost_state = plan.home.exists() && plan.home.read().is_ok_and(|state| state.is_none());
    runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        let start_time = Instant::now();
        let retry_command = if detach { "up -d" } else { "up" };
        let up = start_nodes(&plan, &environment, retry_command, &mut signals, out).await?;

        if let Some(summary) = &mut summary {
            summary.set_addresses(&plan.home, up.cluster.state());
        }
        match print_started(&up, &plan.home, summary.as_ref(), start_time.elapsed(), out) {
            // Do not exit here, because a foreground cluster would then keep running.
            Err(error) if !detach => {
                out.warn(format!("cannot print the broker addresses: {error}"))
            }
            result => result?,
        }

        if has_lost_state && matches!(up.outcome, StartOutcome::Started { .. }) {
            out.warn(format!(
                "the cluster had no state file: {}",
                crate::error::cluster::CONFIGS_LOST
            ));
        }
        let state = up.cluster.state().clone();
        if let Some(saved_state) = &saved_state {
            warn_dropped_configs(saved_state, &plan, out);
        }

        check_started(&up.outcome, &state, &plan, out).await;

        // Release the cluster's lock, so that `klog cluster kill` and others can change it.
        drop(up);
        if detach {
            Ok(())
        } else {
            run_in_foreground(&plan.home, &state, summary.as_ref(), signals, out).await
        }
    })
}

/// Asks before a start whose broker configs may delete existing records.
fn confirm_config_loss(
    saved_state: Option<&ClusterState>,
    plan: &Plan,
    yes: bool,
    out: Output,
) -> Result<(), Failure> {
    if let Some(saved_state) = saved_state {
        confirm_lower_retention(saved_state, plan, yes, out)?;
    } else if plan.reverts_to_default_configs() {
        let question = "The cluster has lost its state file with its configs, and the default \
             retention may delete its records. Continue?";
        out.confirm(question, yes).map_err(|failure| {
            failure.hint("pass the configs again with --set or -f, or use -y to confirm")
        })?;
    }
    Ok(())
}

/// Starts the stopped nodes, and restarts those whose configs have changed. `retry_command` is the
/// subcommand to suggest after a failure.
async fn start_nodes(
    plan: &Plan,
    environment: &Environment,
    retry_command: &str,
    signals: &mut ShutdownSignals,
    out: Output,
) -> anyhow::Result<Up> {
    let started =
        interruptible_by(signals, out, "starting the nodes", plan.up_with(environment)).await;
    let mut up = match started {
        Ok(up) => up,
        // A file replaces the saved configs.
        Err(error) if plan.replaces_configs => return Err(error),
        Err(error) => return Err(with_unset_hint(error, &plan.home, retry_command)),
    };

    if !up.outdated.is_empty() {
        let label = format!("restarting {}", format_nodes(&up.outdated));
        let restart = up.cluster.restart(&up.outdated, &plan.program);
        interruptible_by(signals, out, &label, restart)
            .await
            .map_err(|error| with_unset_hint(error, &plan.home, retry_command))?;
    }
    Ok(up)
}

/// Checks the leaders and the nodes of a cluster that is up, and compares its topics with the plan.
async fn check_started(outcome: &StartOutcome, state: &ClusterState, plan: &Plan, out: Output) {
    if let StartOutcome::Started { ids, readiness: Readiness::TakesRecords } = outcome {
        nodes::check_leaders(state, ids, out).await;
    }
    let all_run = state.nodes.iter().all(|node| node.state() == cluster::State::Running);
    if all_run && matches!(outcome, StartOutcome::Already { .. }) {
        warn_unresponsive(state, out).await;
    }
    let is_full = matches!(outcome, StartOutcome::Started { readiness: Readiness::DiskFull, .. });
    if all_run && !is_full && !plan.topics.is_empty() {
        compare_topics(state, &plan.topics, out).await;
    }
}

fn plan(
    args: &UpArgs,
    mut description: Description,
    compose: Option<&Summary>,
    out: Output,
) -> anyhow::Result<Plan> {
    let name = cluster_name(args, description.name.take())?;
    let home = Home::named(&name).map_err(|error| match compose {
        Some(_) if matches!(error, cluster::ClusterError::Name { .. }) => {
            Failure::from(error).hint("choose one with --name")
        }
        Some(_) | None => error.into(),
    })?;
    if let Some(summary) = compose {
        compose::check_owner(&home, &summary.directory)?;
        if args.nodes.is_some() {
            return Err(Failure::usage(
                "-n conflicts with a Compose file, which defines the brokers",
            )
            .into());
        }
    }

    out.hints.set_local_cluster(&home, Some(&name), default_brokers);
    let unset = validate_unset(&args.unset, &home)?;
    let saved = home.read().ok().flatten();
    if compose.is_none()
        && let Some(saved) = &saved
    {
        keep_authorizer(saved, &mut description.settings);
    }
    // `--unset` overrides the file.
    for node in description.nodes.iter_mut().flatten() {
        node.settings.retain(|key, _| !unset.contains(key));
    }
    description.settings.retain(|key, _| !unset.contains(key));

    let nodes = args.nodes.map(numbered).or(description.nodes);
    let nodes_count = nodes.as_ref().map(Vec::len).or(saved.map(|saved| saved.nodes.len()));
    fit_replicas(&mut description.topics, nodes_count.unwrap_or(NODES_DEFAULT), out);

    Ok(Plan {
        home,
        program: current_exe()?,
        nodes,
        port: args.port.or(description.port),
        port_default: PortChoice::From(9092),
        data: args.data.clone().or(description.data),
        settings: args.definition.broker_configs(description.settings)?,
        replaces_configs: args.definition.has_file(),
        unset,
        topics: description.topics,
        owner: None,
    })
}

/// Takes the name from the first of: the arguments, the file, `KLOG_CLUSTER`, the default.
fn cluster_name(args: &UpArgs, from_file: Option<String>) -> Result<String, Failure> {
    let named = merge_names(args.cluster.as_deref(), args.name.as_deref())?;
    if let Some(name) = named.map(str::to_owned).or(from_file) {
        return Ok(name);
    }
    match cluster::named_by_environment() {
        // All other subcommands would still select that cluster instead of the new one.
        Some(dir) if dir.contains('/') => {
            let failure = Failure::usage(format!(
                "{} points to the cluster in {dir}, as it does inside 'klog cluster run'",
                cluster::VARIABLE
            ));
            Err(failure.hint(
                "start one of its nodes with 'klog cluster start N', or create another cluster \
                 with 'klog cluster up NAME'",
            ))
        }
        Some(name) => Ok(name),
        None => Ok(DEFAULT_NAME.to_owned()),
    }
}

/// Adds the saved authorizer to `configs`. ACLs in a file imply the authorizer, but removing them
/// from the file must not allow everything.
fn keep_authorizer(saved: &ClusterState, configs: &mut BTreeMap<String, String>) {
    let Some((key, class)) = saved.settings.get_key_value("authorizer.class.name") else { return };
    configs.entry(key.clone()).or_insert_with(|| class.clone());
    // Without SASL, these are the only way in.
    if saved.options().sasl.is_none()
        && let Some((key, users)) = saved.settings.get_key_value("super.users")
    {
        configs.entry(key.clone()).or_insert_with(|| users.clone());
    }
}

/// Lists the saved configs that the file removes. A file that was written for `klog topic apply`
/// would silently remove all of them.
fn warn_dropped_configs(saved_state: &ClusterState, plan: &Plan, out: Output) {
    let is_dropped = |key: &&String| !plan.settings.contains_key(*key) && !plan.unset.contains(key);
    let mut dropped: Vec<String> =
        saved_state.settings.keys().filter(is_dropped).cloned().collect();
    for node in &saved_state.nodes {
        let is_planned = |key: &String| {
            plan.nodes
                .iter()
                .flatten()
                .any(|planned| planned.id == node.id() && planned.settings.contains_key(key))
        };
        dropped.extend(
            node.settings
                .keys()
                .filter(|key| !is_planned(key) && !plan.unset.contains(key))
                .map(|key| format!("{key} of node {}", node.id())),
        );
    }
    if plan.replaces_configs && !dropped.is_empty() {
        out.warn(format!("removed saved configs that are not in the file: {}", dropped.join(", ")));
    }
}

/// Asks before a change of the broker configs that may delete existing records.
fn confirm_lower_retention(
    saved_state: &ClusterState,
    plan: &Plan,
    yes: bool,
    out: Output,
) -> Result<(), Failure> {
    let mut state = saved_state.clone();
    plan.apply_configs(&mut state);
    let mut lowered = BTreeSet::new();
    for (before, after) in saved_state.nodes.iter().zip(&state.nodes) {
        let configs = lower_defaults(&saved_state.settings_of(before), &state.settings_of(after));
        if !configs.is_empty() && cluster::has_records(&before.data) {
            lowered.extend(configs);
        }
    }
    if lowered.is_empty() {
        return Ok(());
    }

    let question = format!(
        "Topics that use the broker default may lose records with {}. Continue?",
        Vec::from_iter(lowered).join(", ")
    );
    let confirmed = out.confirm(&question, yes);
    confirmed.map_err(|failure| failure.hint("use -y to confirm, or keep the config with --set"))
}

/// Rejects an unknown key as a typo, unless another klog version saved it in this cluster.
fn validate_unset(keys: &[String], home: &Home) -> Result<Vec<String>, Failure> {
    let saved_state = home.read().ok().flatten();
    let is_saved = |key: &str| {
        saved_state.iter().any(|state| {
            state.settings.contains_key(key)
                || state.nodes.iter().any(|node| node.settings.contains_key(key))
        })
    };

    if let Some(unknown) =
        keys.iter().find(|key| config::start_key(key).is_none() && !is_saved(key))
    {
        let error = ConfigError::Unknown { scope: config::Scope::Broker, name: unknown.clone() };
        return Err(Failure::usage(error.to_string()));
    }
    Ok(keys.to_vec())
}

fn print_plan(plan: &Plan, summary: &Summary, out: Output) -> io::Result<()> {
    if !out.json {
        return compose::print_services(summary, out);
    }
    let node = |node: &cluster::DescribedNode| {
        let mut configs = plan.settings.clone();
        configs.extend(node.settings.clone());
        PlannedNode { id: node.id.get(), configs }
    };
    let nodes: Vec<_> = plan.nodes.iter().flatten().map(node).collect();
    let planned = PlannedCluster {
        name: plan.home.name(),
        compose: compose::service_rows(summary),
        nodes,
        topics: &plan.topics,
    };
    out.print_json(&json!(planned))
}

fn print_started(
    up: &Up,
    home: &Home,
    summary: Option<&Summary>,
    elapsed: Duration,
    out: Output,
) -> anyhow::Result<()> {
    let state = up.cluster.state();
    if !out.json
        && let Some(summary) = summary
    {
        compose::print_services(summary, out)?;
    }

    describe_outcome(up, elapsed, out);

    services::note_addresses(home, state, out);
    services::note_access(state, out);
    services::warn_if_open(state, out);
    session::warn_if_not_default(state, out);
    for status in home.services() {
        out.info(format!(
            "{}: {}",
            status.service,
            status.url.unwrap_or_else(|| status.state.to_string())
        ));
    }

    for status in home.traffic() {
        out.info(format!("traffic to '{}': {}", status.topic, services::traffic_state(&status)));
    }
    services::warn_dead_traffic(home, out);

    let started = match &up.outcome {
        StartOutcome::Started { ids, .. } => ids.iter().map(|id| id.get()).collect(),
        StartOutcome::Already { .. } => Vec::new(),
    };
    if out.json {
        let cluster = StartedCluster {
            name: &state.name,
            brokers: state.application_brokers(),
            started,
            compose: summary.map(compose::service_rows),
            details: ConnectionDetails::of(home, state),
        };
        out.print_json(&json!(cluster))?;
    } else {
        out.line(state.application_brokers())?;
        io::stdout().flush()?;
    }
    Ok(())
}

/// Says which nodes were started, or restarted, and warns about those that are paused.
fn describe_outcome(up: &Up, elapsed: Duration, out: Output) {
    let Up { cluster, outcome, outdated } = up;
    let state = cluster.state();
    let name = &state.name;
    match outcome {
        StartOutcome::Started { ids, readiness } => {
            let acknowledged = match readiness {
                Readiness::TakesRecords => {
                    format!(", accepting records after {} ms", elapsed.as_millis())
                }
                Readiness::Hindered | Readiness::NotAwaited | Readiness::DiskFull => String::new(),
            };
            out.info(format!("cluster '{name}': {} started{acknowledged}", format_nodes(ids)));
            nodes::warn_if_not_ready(*readiness, out);
        }
        StartOutcome::Already { found, paused } => {
            if *found {
                out.warn(format!(
                    "the state file of cluster '{name}' was missing and has been rebuilt from the \
                     running nodes"
                ));
            }
            out.info(format!(
                "cluster '{name}' is already running ({})",
                format_nodes(state.ids())
            ));
            if !paused.is_empty() {
                let are = if paused.len() == 1 { "is" } else { "are" };
                out.warn(format!(
                    "{} {are} paused; run 'klog cluster resume {}'",
                    format_nodes(paused),
                    list_of(paused).replace(',', " ")
                ));
            }
        }
    }

    if !outdated.is_empty() {
        out.info(format!("restarted {} with the new configs", format_nodes(outdated)));
    }
}

/// Warns about nodes whose process is running but does not respond.
async fn warn_unresponsive(state: &ClusterState, out: Output) {
    let status = Status::of(state).await;
    for id in status
        .nodes
        .iter()
        .filter(|node| node.has_responded == Some(false))
        .map(|node| node.node.id())
    {
        out.warn(format!("node {id} is running but not responding; see 'klog cluster logs {id}'"));
    }
}

/// Raises the retention of existing topics to the file's, and warns about their other differences.
async fn compare_topics(state: &ClusterState, description: &[cluster::Topic], out: Output) {
    let compare = async {
        let client = state.connect_launcher(&state.brokers()).await?;
        raise_retention(&client, description, &out).await
    };
    // The cluster is up, so a failed comparison is not an error.
    if let Ok(Ok(differences)) = tokio::time::timeout(COMPARE_TIMEOUT, compare).await {
        for difference in differences {
            out.warn(format!(
                "{difference} was not changed: 'up' only creates missing topics; \
                 run 'klog apply' with the same file"
            ));
        }
    }
}

/// Shows the cluster's status and events until a signal arrives, then stops the cluster.
async fn run_in_foreground(
    home: &Home,
    state: &ClusterState,
    summary: Option<&Summary>,
    mut signals: ShutdownSignals,
    out: Output,
) -> anyhow::Result<()> {
    let draws = io::stdout().is_terminal() && !out.json && !out.quiet;
    const STOP_HINT: &str = "press Ctrl-C to stop the cluster";
    out.info(STOP_HINT);

    // Each redraw clears the screen, so recent events are printed again below the table.
    let mut recent = VecDeque::new();
    let mut watch = Watch::new(home, state);
    let mut next = tokio::time::interval(REDRAW_INTERVAL);
    loop {
        tokio::select! {
            _ = signals.next() => return down(home, signals, out).await,
            changes = watch.changes() => {
                for change in &changes {
                    print_change(change, out);
                }
                if draws {
                    recent.extend(changes.iter().map(describe_change));
                }
                recent.drain(..recent.len().saturating_sub(MAX_RECENT_EVENTS));
                tokio::select! {
                    _ = signals.next() => return down(home, signals, out).await,
                    is_down = is_down(home) => if is_down {
                        out.info(format!("cluster '{}' was stopped", home.name()));
                        return Ok(());
                    }
                }
            }
            _ = next.tick() => match home.read() {
                Ok(Some(state)) if draws && !is_in_background() => {
                    // Writing to a closed terminal fails before SIGHUP arrives. Ignore that,
                    // because the nodes must still be stopped.
                    let _ = status::draw(home, &state, out).await;
                    if let Some(summary) = summary {
                        let _ = compose::print_services(summary, out);
                    }
                    for line in &recent {
                        out.info(line);
                    }
                    out.info(STOP_HINT);
                }
                // Another command removed the cluster.
                Ok(None) if !home.exists() => return Ok(()),
                Ok(_) | Err(_) => {}
            },
        }
    }
}

/// Returns whether another command stopped all nodes. A restart also does that briefly, but holds
/// the lock until they run again.
async fn is_down(home: &Home) -> bool {
    let all_stopped = |state: &ClusterState| {
        state.nodes.iter().all(|node| node.state() == cluster::State::Stopped)
    };
    if !home.read().ok().flatten().is_some_and(|state| all_stopped(&state)) {
        return false;
    }
    // If the lock times out, check again after the next event.
    let Ok(cluster) = Cluster::open(home).await else { return false };
    if !all_stopped(cluster.state()) {
        return false;
    }
    // The foreground command is about to exit, and must leave nothing running.
    home.stop_traffic();
    cluster.stop_services(&services::all(home)).await;
    true
}

fn print_change(change: &Change, out: Output) {
    match change {
        Change::Started(_) | Change::Is(..) => out.info(describe_change(change)),
        Change::Died(_) => out.warn(describe_change(change)),
    }
}

fn describe_change(change: &Change) -> String {
    match change {
        Change::Started(id) => format!("node {id} was started"),
        Change::Is(id, state) => format!("node {id} is {state}"),
        Change::Died(died) => {
            format!("node {} died{}{}", died.id, exit_status_suffix(died), log_tail_suffix(died))
        }
    }
}

/// Stops all nodes gracefully. A second signal kills them.
async fn down(home: &Home, mut signals: ShutdownSignals, out: Output) -> anyhow::Result<()> {
    out.info("stopping the nodes; press Ctrl-C again to kill them");
    let stop = async { Cluster::open(home).await?.down().await };
    tokio::select! {
        stopped = stop => {
            for stopped in stopped?.iter().filter(|stopped| stopped.killed) {
                out.warn(format!("node {} did not stop and was killed", stopped.id));
            }
            Ok(())
        }
        _ = signals.next() => {
            cluster::kill_all(home)?;
            Err(SilentExit(130).into())
        }
    }
}
