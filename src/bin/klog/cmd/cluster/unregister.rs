//! `klog cluster unregister`: removes a broker that has no replicas from the cluster's metadata.

use klog::client::Topics;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::parse_node_id;
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::session::Session;

#[derive(clap::Args)]
struct UnregisterArgs {
    /// Node ID
    #[arg(value_name = "ID", value_parser = parse_node_id)]
    node: BrokerId,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct UnregisteredBroker {
    id: i32,
}

pub fn command() -> Subcommand {
    Subcommand::new("unregister", "Remove a retired broker from any cluster's metadata", run)
        .details(
            "Fails if the broker still has replicas. For a local cluster, use 'klog cluster \
             decommission'.",
        )
        .examples(&[(
            "klog cluster unregister 3 -b k1.example:9092",
            "Forget broker 3 after its machine was replaced",
        )])
        .acls(&[(Resource::Topic, "describe"), (Resource::Cluster, "alter")])
        .scope(Scope::Brokers)
}

fn run(args: UnregisterArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let id = args.node;
    let session = Session::open_current(ctx)?;
    require_no_replicas(&session, id)?;
    session.confirm(&format!("Unregister broker {id}?"), args.yes)?;
    if !args.yes {
        // The controller lets a stopped broker go with its replicas, and it may have got some
        // during the prompt.
        require_no_replicas(&session, id)?;
    }
    session.block_on(session.client.admin().unregister_broker(id))?;
    if out.json {
        out.print_json(&json!(UnregisteredBroker { id: id.get() }))?;
    }
    out.info(format!("unregistered broker {id}"));
    Ok(())
}

fn require_no_replicas(session: &Session, id: BrokerId) -> anyhow::Result<()> {
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let hosted: Vec<&str> = (cluster.topics.values())
        .filter(|topic| topic.partitions.iter().any(|partition| partition.replicas.contains(&id)))
        .map(|topic| topic.name.as_str())
        .collect();
    if let Some(example) = hosted.first() {
        let message = format!(
            "broker {id} still has replicas of {}, such as {example}",
            count_of(hosted.len() as u64, "topic")
        );
        return Err(Failure::failed(Code::InUse, message)
            .hint("reassign them first; see 'klog topic replicas --help'")
            .into());
    }
    Ok(())
}
