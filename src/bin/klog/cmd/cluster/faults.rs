//! `klog cluster isolate`, `partition`, `delay` and `heal`: inject and clear network faults.

use std::collections::{BTreeMap, BTreeSet};

use klog::cluster::{Cluster, ClusterError, ClusterState};
use klog::internal::cluster::DELAY_MS_MAX;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::{ClusterArgs, parse_node_id, runtime, unique_ids};
use crate::args::duration_or_ms;
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;
use crate::output::report::list_of;

#[derive(clap::Args)]
struct IsolateArgs {
    /// Node IDs
    #[arg(value_name = "N", required = true, value_parser = parse_node_id)]
    node: Vec<BrokerId>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Also block client traffic
    #[arg(long)]
    clients: bool,
}

#[derive(clap::Args)]
struct PartitionArgs {
    /// Node IDs on one side, e.g. 1 or 1,2
    #[arg(value_name = "A", value_parser = parse_node_list)]
    one: NodeList,
    /// Node IDs on the other side
    #[arg(value_name = "B", value_parser = parse_node_list)]
    other: NodeList,
    #[command(flatten)]
    cluster: ClusterArgs,
}

type NodeList = Vec<BrokerId>;

#[derive(clap::Args)]
struct DelayArgs {
    /// Node ID
    #[arg(value_name = "N", value_parser = parse_node_id)]
    node: BrokerId,
    /// Delay, e.g. 50ms or 2s; a bare number is milliseconds
    #[arg(value_parser = parse_delay)]
    ms: u32,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Args)]
struct HealArgs {
    /// Node IDs
    #[arg(value_name = "N", value_parser = parse_node_id)]
    node: Vec<BrokerId>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// The active network faults, for `--json`.
#[derive(Serialize)]
struct NetworkFaults<'a> {
    name: &'a str,
    cuts: &'a BTreeSet<(i32, i32)>,
    hidden: &'a BTreeSet<i32>,
    delays_ms: &'a BTreeMap<i32, u32>,
}

pub fn isolate_command() -> Subcommand {
    Subcommand::new("isolate", "Isolate nodes from the rest of the cluster", isolate)
        .details(
            "Blocks traffic silently in both directions; connections are not refused. Undo it \
             with 'klog cluster heal'.",
        )
        .examples(&[(
            "klog cluster isolate 1",
            "Test whether the cluster works while node 1 is unreachable",
        )])
        .scope(Scope::LocalCluster)
}

pub fn partition_command() -> Subcommand {
    Subcommand::new("partition", "Create a network partition between two sets of nodes", partition)
        .examples(&[("klog cluster partition 1 2,3", "Separate node 1 from nodes 2 and 3")])
        .scope(Scope::LocalCluster)
}

pub fn delay_command() -> Subcommand {
    Subcommand::new("delay", "Delay the messages that a node sends to other nodes", delay)
        .details(
            "A delay of 0 removes the fault. If the delay is at least half of \
             broker.session.timeout.ms (1000 in a local cluster), the node repeatedly considers \
             itself isolated.",
        )
        .examples(&[("klog cluster delay 2 50ms", "Add 50 ms of latency to node 2")])
        .scope(Scope::LocalCluster)
}

pub fn heal_command() -> Subcommand {
    Subcommand::new("heal", "Remove network faults and request faults", heal)
        .details(
            "With node IDs, undoes isolate, partition and delay for those nodes. Without, heals \
             all nodes and removes all request faults. 'klog cluster up' also removes the network \
             faults if no node is running; 'start' and 'restart' keep them.",
        )
        .examples(&[("klog cluster heal", "Remove all faults")])
        .scope(Scope::LocalCluster)
}

fn isolate(args: IsolateArgs, ctx: &Context) -> anyhow::Result<()> {
    let ids = unique_ids(args.node);
    let clients = args.clients;
    change(&args.cluster, ctx, async |cluster| {
        let others = |id: BrokerId, all: Vec<BrokerId>| {
            all.into_iter().filter(move |other| *other != id).collect::<Vec<_>>()
        };
        for id in &ids {
            let others = others(*id, cluster.state().ids());
            cluster.cut(&[*id], &others)?;
        }
        if clients {
            cluster.hide(&ids)?;
        }
        Ok(())
    })
}

fn partition(args: PartitionArgs, ctx: &Context) -> anyhow::Result<()> {
    let one = args.one;
    let other = args.other;
    if let Some(both) = one.iter().find(|id| other.contains(id)) {
        return Err(Failure::usage(format!("node {both} is on both sides")).into());
    }
    change(&args.cluster, ctx, async |cluster| cluster.cut(&one, &other))
}

fn parse_node_list(text: &str) -> Result<NodeList, Failure> {
    text.split(',').map(str::trim).map(parse_node_id).collect()
}

fn delay(args: DelayArgs, ctx: &Context) -> anyhow::Result<()> {
    change(&args.cluster, ctx, async |cluster| cluster.delay(args.node, args.ms))
}

fn parse_delay(text: &str) -> Result<u32, Failure> {
    let delay = duration_or_ms(text).filter(|delay| delay.subsec_nanos().is_multiple_of(1_000_000));
    let ms = delay.and_then(|delay| u32::try_from(delay.as_millis()).ok());
    ms.filter(|ms| *ms <= DELAY_MS_MAX).ok_or_else(|| {
        Failure::usage(format!(
            "invalid delay: expected at most {DELAY_MS_MAX} milliseconds, as in 50, 50ms or 2s"
        ))
    })
}

/// Clears network faults, even while another command waits for replicas.
fn heal(args: HealArgs, ctx: &Context) -> anyhow::Result<()> {
    let ids = unique_ids(args.node);
    let home = args.cluster.home(ctx)?;
    let state = runtime()?.block_on(klog::internal::cluster::heal(&home, &ids))?;
    show(&state, ctx.out)
}

/// Updates the faults, sends them to the nodes and prints all active faults.
fn change(
    args: &ClusterArgs,
    ctx: &Context,
    change: impl AsyncFnOnce(&mut Cluster) -> Result<(), ClusterError>,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.home(ctx)?;
    runtime()?.block_on(async {
        let mut cluster = Cluster::open(&home).await?;
        change(&mut cluster).await?;
        cluster.tell_faults().await?;
        show(cluster.state(), out)
    })
}

fn show(state: &ClusterState, out: Output) -> anyhow::Result<()> {
    if out.json {
        let faults = NetworkFaults {
            name: &state.name,
            cuts: &state.cuts,
            hidden: &state.hidden,
            delays_ms: &state.delays,
        };
        out.print_json(&json!(faults))?;
        return Ok(());
    }

    let cuts = state
        .cuts
        .iter()
        .map(|(one, other)| format!("nodes {one} and {other} cannot reach each other"));
    let hidden = state.hidden.iter().map(|id| format!("clients cannot reach node {id}"));
    let delays =
        state.delays.iter().map(|(id, ms)| format!("traffic from node {id} is delayed by {ms} ms"));
    let all: Vec<String> = cuts.chain(hidden).chain(delays).collect();
    out.info(if all.is_empty() {
        "no network faults are active".to_owned()
    } else {
        list_of(all).replace(',', "; ")
    });
    Ok(())
}
