//! `klog cluster add`: adds a node to a local cluster.

use klog::cluster::{Cluster, PortChoice};
use klog::internal::client::TRANSACTIONS_TOPIC;
use klog::internal::cluster::ShutdownSignals;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::{ClusterArgs, current_exe, interruptible_by, parse_port, runtime, with_unset_hint};
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::output::Output;
use crate::process::signals;

#[derive(clap::Args)]
struct AddArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Port of the new node [default: auto]
    #[arg(long, value_name = "PORT|auto", default_value = "auto", value_parser = parse_port)]
    port: PortChoice,
}

/// The result for `--json`.
#[derive(Serialize)]
struct AddedNode {
    id: i32,
    address: String,
}

pub fn command() -> Subcommand {
    Subcommand::new("add", "Add a node to a running cluster", run)
        .details(
            "The node joins the controller quorum as an observer, or as a voter if a voter was \
             removed earlier. When a cluster reaches three nodes, all three become voters, so the \
             metadata survives the loss of any one. The internal topics grow to their configured \
             replication factor. 'klog cluster balance' gives the node its share of the other \
             partitions.",
        )
        .examples(&[("klog cluster add", "Add a node on a free port")])
        .scope(Scope::LocalCluster)
}

fn run(args: AddArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let program = current_exe()?;
    let port = match args.port {
        PortChoice::Auto => None,
        PortChoice::From(port) => Some(port),
    };

    let added = runtime()?.block_on(async {
        let mut signals = signals::listen()?;
        let opening = Cluster::open(&home);
        let mut cluster =
            interruptible_by(&mut signals, out, "waiting for another command", opening).await?;
        let id = cluster.next_id()?;
        let voters_before = voters_count(&cluster);

        let adding = cluster.add(id, port, &program);
        let added = interruptible_by(&mut signals, out, "starting the node", adding).await;
        if let Err(error) = added {
            undo_add(&mut cluster, id, voters_before, &mut signals, out).await;
            return Err(error);
        }

        // The node is now a member, even if a signal interrupts the remaining checks.
        let address = cluster.state().node(id)?.address();
        if out.json {
            out.print_json(&json!(AddedNode { id: id.get(), address }))?;
        } else {
            out.line(format!("{id}\t{address}"))?;
        }

        out.info(format!("give node {id} its share of the partitions with 'klog cluster balance'"));
        check_internal_topics(&cluster, &mut signals, out).await
    });
    added.map_err(|error| with_unset_hint(error, &home, "up -d"))
}

/// Unregisters a node that did not start, and warns about what remains of the attempt.
async fn undo_add(
    cluster: &mut Cluster,
    id: BrokerId,
    voters_before: usize,
    signals: &mut ShutdownSignals,
    out: Output,
) {
    let forgotten =
        interruptible_by(signals, out, "unregistering the node", cluster.forget(id)).await;
    if forgotten.is_err() {
        out.warn(format!(
            "node {id} may still be registered; run 'klog cluster add' to start it again"
        ));
    } else if (voters_before, voters_count(cluster)) == (1, 2) {
        out.warn(
            "both nodes are now voters, so the cluster cannot survive the loss of either; \
             add a third with 'klog cluster add'",
        );
    }
}

/// Warns about internal topics whose replication factor is too low for the larger cluster.
async fn check_internal_topics(
    cluster: &Cluster,
    signals: &mut ShutdownSignals,
    out: Output,
) -> anyhow::Result<()> {
    let under_replicated = async { Ok(cluster.state().narrow_topics().await) };
    let topics =
        interruptible_by(signals, out, "checking internal topics", under_replicated).await?;
    for topic in topics {
        out.warn(format!(
            "{topic} has too few replicas to survive a node failure; run 'klog topic replicas \
             {topic} -r 3'"
        ));
        // The topic was created with a min.insync.replicas that suited fewer nodes.
        if topic.as_str() == TRANSACTIONS_TOPIC {
            out.warn(format!(
                "then run 'klog topic config set {topic} min.insync.replicas=2' to store each \
                 commit on two nodes"
            ));
        }
    }
    Ok(())
}

fn voters_count(cluster: &Cluster) -> usize {
    cluster.state().nodes.iter().filter(|node| node.voter).count()
}
