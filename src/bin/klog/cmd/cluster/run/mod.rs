//! `klog cluster run`: runs a command against a temporary cluster, and exits with its status.

mod hold;

use std::ffi::OsString;

use klog::cluster::{
    DescribedNode, Died, Environment, Home, Plan, PortChoice, State, TemporaryCluster, Topic,
};
use klog::internal::cluster::{self, CommandOutcome, NODES_DEFAULT, ShutdownSignal, numbered};
use klog::types::{BrokerId, TopicName};

use super::definition::{DefinitionArgs, fit_replicas, parse_node_count, warn_ignored_configs};
use super::{current_exe, interruptible_by, parse_port, runtime, services};
use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals;

#[derive(clap::Args)]
struct RunArgs {
    /// Number of nodes [default: 3, or 1 with --hold]
    #[arg(short, long, value_name = "N", value_parser = parse_node_count)]
    nodes: Option<usize>,
    /// Port of the first node [default: auto]
    ///
    /// The other nodes use the following ports. Runs with the same port cannot be parallel.
    #[arg(long, value_name = "PORT|auto", value_parser = parse_port)]
    port: Option<PortChoice>,
    /// ID of the first node [default: 1]
    ///
    /// The other nodes get the following IDs. This also replaces the IDs in a file.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    first_node_id: Option<i32>,
    #[command(flatten)]
    definition: DefinitionArgs,
    /// Create a topic (repeatable)
    ///
    /// NAME:6 sets the number of partitions, and NAME:6:3 also the replication factor.
    #[arg(long, value_name = "NAME", value_parser = parse_topic)]
    topic: Vec<Topic>,
    /// Run no command: print JSON and wait for stdin to end
    ///
    /// For test fixtures. Prints the addresses, client properties and environment variables on one
    /// line. The cluster is removed when stdin has input or is closed, or when the parent process
    /// exits.
    #[arg(long, conflicts_with = "command")]
    hold: bool,
    /// Command to run, with its arguments
    #[arg(value_name = "CMD", trailing_var_arg = true)]
    command: Vec<OsString>,
}

pub fn command() -> Subcommand {
    Subcommand::new("run", "Run a command against a temporary cluster", run)
        .details(
            "Starts a cluster on free ports, waits until every node has acknowledged a record, \
             runs the command, and removes the cluster. Nothing is left behind unless klog itself \
             is killed while no node is running.\n\n\
             The command gets the broker addresses in KLOG_BROKERS and BOOTSTRAP_SERVERS, and \
             this klog first in its PATH. KLOG_CLUSTER is set, so 'klog cluster kill' and similar \
             subcommands act on this cluster.\n\n\
             Depending on the options, it also gets SCHEMA_REGISTRY_URL, KLOG_CONSOLE_URL, \
             KLOG_REST_URL, KLOG_TOKEN_URL, KLOG_EXPOSED_BROKERS, and the paths \
             KLOG_JAVA_PROPERTIES and KLOG_LIBRDKAFKA_PROPERTIES. With -f, the file's name, data \
             and node ports are ignored.\n\n\
             Exits with the command's exit code, or with 1 if the command succeeded \
             but a node crashed unexpectedly. Ctrl-C goes to the command. If a signal terminates \
             the command, its child processes are terminated too, except daemons (setsid) and \
             processes that ignore SIGHUP.",
        )
        .examples(&[
            (
                "klog cluster run -- ./my-tests.sh",
                "Run tests against a temporary three-node cluster",
            ),
            (
                "klog cluster run -n 1 --set num.partitions=6 -- sh",
                "Open a shell with a temporary broker",
            ),
            (
                "klog cluster run --hold --topic orders:6",
                "Print the details of a temporary broker, and keep it until you press Enter",
            ),
        ])
}

fn run(args: RunArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let argv = &args.command;
    if argv.is_empty() && !args.hold {
        return Err(Failure::usage("no command was given")
            .hint("use 'klog cluster run -- COMMAND…'")
            .into());
    }

    if args.hold {
        out.record_warnings();
    }

    let (mut description, environment) = args.definition.load(out)?;
    let nodes = plan_nodes(&args, description.nodes)?;
    fit_replicas(&mut description.topics, nodes.len(), out);
    let topics = merge_topics(description.topics, args.topic);

    let temporary = TemporaryCluster::new()?;
    let plan = temporary.plan(
        current_exe()?,
        nodes.len(),
        args.definition.broker_configs(description.settings)?,
    );
    let plan = Plan { nodes: Some(nodes), port: args.port, topics, ..plan };
    warn_ignored_configs(&plan, out);
    let ended = runtime()?.block_on(run_command(&plan, &environment, argv, out))?;

    let has_dead_service = warn_dead_services(&plan.home, out);
    drop(temporary);

    if ended.code != ShutdownSignal::Interrupt.code() {
        // The command handled any Ctrl-C itself.
        signals::take_ctrl_c();
    }
    match ended.code {
        // Fail even though the command succeeded, because it ran against a degraded cluster.
        0 if !ended.died.is_empty() || has_dead_service => Err(SilentExit(FAILED).into()),
        0 => Ok(()),
        code => Err(SilentExit(code).into()),
    }
}

/// Returns the nodes to start, from the flags or else from the file.
fn plan_nodes(
    args: &RunArgs,
    from_file: Option<Vec<DescribedNode>>,
) -> Result<Vec<DescribedNode>, Failure> {
    let default_count = if args.hold { 1 } else { NODES_DEFAULT };
    let mut nodes =
        args.nodes.map(numbered).or(from_file).unwrap_or_else(|| numbered(default_count));
    // Concurrent runs may share the file.
    for node in &mut nodes {
        node.port = None;
    }
    if let Some(first_id) = args.first_node_id {
        renumber(&mut nodes, first_id)?;
    }
    Ok(nodes)
}

/// Adds the topics of `--topic` to those of the file. The numbers in a flag override the file's.
fn merge_topics(mut topics: Vec<Topic>, from_flags: Vec<Topic>) -> Vec<Topic> {
    for topic in from_flags {
        match topics.iter_mut().find(|known| known.name == topic.name) {
            Some(known) => {
                known.partitions = topic.partitions.or(known.partitions);
                known.replicas = topic.replicas.or(known.replicas);
            }
            None => topics.push(topic),
        }
    }
    topics
}

/// Warns about each service that died, and returns whether any did.
fn warn_dead_services(home: &Home, out: Output) -> bool {
    let mut has_died = services::warn_dead_traffic(home, out);
    for status in home.services() {
        if status.state == State::Died {
            has_died = true;
            let message = format!(
                "the {} died while the command was running\n{}",
                status.service.noun(),
                status.log_tail()
            );
            out.warn(message.trim_end());
        }
    }
    has_died
}

/// Starts the cluster and runs `argv`. Without a command, holds the cluster for the parent process.
async fn run_command(
    plan: &Plan,
    environment: &Environment,
    argv: &[OsString],
    out: Output,
) -> anyhow::Result<CommandOutcome> {
    let mut signals = signals::listen()?;
    let up = interruptible_by(&mut signals, out, "starting the nodes", plan.up_with(environment))
        .await?;
    let state = up.cluster.state().clone();
    // Release the cluster's lock, so that the command can change it.
    drop(up);
    services::warn_if_open(&state, out);
    out.debug(format!("{} in {}", state.brokers(), plan.home.dir().display()));

    let died = |died: &Died| {
        out.warn(format!(
            "node {} died while the command was running{}{}",
            died.id,
            exit_status_suffix(died),
            log_tail_suffix(died)
        ))
    };
    if argv.is_empty() {
        return hold::hold(&plan.home, &state, &mut signals, out, &died).await;
    }
    let ended = cluster::run(&plan.home, &state, &plan.program, argv, &mut signals, died).await;
    ended.map_err(|error| {
        let name = argv.first().map(|word| word.to_string_lossy()).unwrap_or_default();
        Failure::failed(Code::ExecFailed, format!("cannot run {name}: {error}")).into()
    })
}

/// Gives the nodes consecutive ids.
fn renumber(nodes: &mut [DescribedNode], first_id: i32) -> Result<(), Failure> {
    for (index, node) in (0..).zip(nodes) {
        node.id = first_id.checked_add(index).and_then(BrokerId::new).ok_or_else(|| {
            Failure::usage(format!("--first-node-id {first_id} leaves too few ids for the nodes"))
                .hint("use a lower id")
        })?;
    }
    Ok(())
}

/// Parses `NAME[:PARTITIONS[:REPLICAS]]`.
fn parse_topic(text: &str) -> Result<Topic, Failure> {
    let invalid =
        |reason: String| Failure::usage(format!("invalid value {text:?} for --topic: {reason}"));
    let malformed =
        || invalid("expected NAME[:PARTITIONS[:REPLICAS]] with positive numbers".to_owned());
    let mut parts = text.splitn(3, ':');
    let name = TopicName::new(parts.next().unwrap_or_default())
        .map_err(|error| invalid(error.to_string()))?;
    let mut count = || {
        parts
            .next()
            .map(|part| part.parse::<i32>().ok().filter(|count| *count > 0).ok_or_else(malformed))
            .transpose()
    };
    let partitions = count()?;
    let replicas = count()?;
    let replicas = replicas
        .map(i16::try_from)
        .transpose()
        .map_err(|_| invalid("the replication factor is too large".to_owned()))?;
    Ok(Topic { name: name.to_string(), partitions, replicas, configs: Default::default() })
}

/// Formats a node's exit status as a suffix for a message.
pub fn exit_status_suffix(died: &Died) -> String {
    died.exit_status.as_ref().map(|exit_status| format!(" ({exit_status})")).unwrap_or_default()
}

/// Formats a node's last log lines as a suffix for a message.
pub fn log_tail_suffix(died: &Died) -> String {
    if died.log_tail.is_empty() {
        String::new()
    } else {
        format!("; last log lines:\n{}", died.log_tail)
    }
}
