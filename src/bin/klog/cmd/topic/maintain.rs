//! `klog topic compact` and `klog topic expire`: run a topic's background work now, on a local
//! cluster.

use klog::client::ClientError;
use klog::cluster::ClusterError;
use klog::internal::cluster::{LogAction, MaintainedReplica, maintain_logs};
use klog::internal::tools::admin::topic_config::policy_of;
use klog::types::TopicName;
use serde::Serialize;

use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::shell_quote;
use crate::error::{self, Code, Failure};
use crate::output::keys::PartitionKey;
use crate::output::report::{Report, Row, format_size};
use crate::session::{self, Session};

#[derive(clap::Args)]
struct MaintainArgs {
    /// Topic name
    topic: String,
}

#[derive(Serialize)]
struct ReplicaRow {
    #[serde(flatten)]
    tp: PartitionKey,
    node: i32,
    start_offset: i64,
    bytes_before: u64,
    bytes_after: u64,
}

impl ReplicaRow {
    fn of(replica: &MaintainedReplica) -> Self {
        ReplicaRow {
            tp: PartitionKey::of(&replica.tp),
            node: replica.node.get(),
            start_offset: replica.start_offset,
            bytes_before: replica.bytes_before,
            bytes_after: replica.bytes_after,
        }
    }
}

impl Row for ReplicaRow {
    const HEADERS: &'static [&'static str] =
        &["topic", "partition", "node", "start", "before", "after"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.tp.topic.clone(),
            self.tp.partition.to_string(),
            self.node.to_string(),
            self.start_offset.to_string(),
            format_size(self.bytes_before),
            format_size(self.bytes_after),
        ]
    }
}

pub fn compact_command() -> Subcommand {
    Subcommand::new(
        "compact",
        "Compact a topic now, on a local cluster",
        |args: MaintainArgs, ctx| run(&args, LogAction::Compact, ctx),
    )
    .details(
        "Rolls the active segments, compacts every replica regardless of \
         min.cleanable.dirty.ratio, and returns when that is done. Fails if a replica is down.\n\n\
         The other configs apply. Tombstones stay for delete.retention.ms. A segment is not \
         compacted while it has a record younger than min.compaction.lag.ms or a record of an \
         open transaction.",
    )
    .examples(&[("klog topic compact prices", "Keep only the latest record of each key")])
    .acls(&[(Resource::Topic, "describe-configs")])
}

pub fn expire_command() -> Subcommand {
    Subcommand::new(
        "expire",
        "Apply retention now, on a local cluster",
        |args: MaintainArgs, ctx| run(&args, LogAction::Expire, ctx),
    )
    .details(
        "Rolls the active segments, deletes the segments that are past retention.ms or \
         retention.bytes on every replica, and returns when that is done. Fails if a replica is \
         down.\n\nAs in Kafka, a segment expires only when its newest record does.",
    )
    .examples(&[(
        "klog topic expire events",
        "Delete the expired segments without waiting for the next check",
    )])
    .acls(&[(Resource::Topic, "describe-configs")])
}

fn run(args: &MaintainArgs, action: LogAction, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let name = TopicName::new(&args.topic).map_err(ClientError::from)?;
    let (verb, needed_policy) =
        if action == LogAction::Compact { ("compact", "compact") } else { ("expire", "delete") };

    let config = session::config(ctx)?;
    // The request goes to each node over a connection between brokers, not through the client.
    if config.client.read_only {
        return Err(ClientError::ReadOnly { api: "MaintainLogs" }.into());
    }
    let Some(home) = config.local_cluster() else {
        let brokers = config.client.bootstrap_servers;
        let message = format!(
            "'klog topic {verb}' works only on a running local cluster, and {} is not one",
            brokers.join(",")
        );
        return Err(Failure::failed(Code::NotLocal, message)
            .hint("start one with 'klog cluster up', or see 'klog cluster list'")
            .into());
    };
    out.hints.set_local_cluster(&home, None, session::default_brokers);

    let session = Session::open(ctx)?;
    let topic = session.block_on(session.client.refresh_topic(&name, false))?;
    let configs = session.topic_configs(&args.topic)?;
    if !policy_of(&configs).contains(needed_policy) {
        let message = format!(
            "cannot {verb} topic '{name}': its cleanup.policy is '{}'",
            policy_of(&configs)
        );
        let hint = format!(
            "add '{needed_policy}' to it; see 'klog topic config {}'",
            shell_quote(&args.topic)
        );
        return Err(Failure::failed(Code::CleanupPolicy, message).hint(hint).into());
    }

    let replicas = session.block_on(maintain_logs(&home, &topic, action)).map_err(|error| {
        let is_down =
            matches!(error, ClusterError::WrongState { .. } | ClusterError::Isolated { .. });
        let context = format!(
            "cannot {verb} topic '{name}'{}",
            if is_down { " while a replica is down" } else { "" }
        );
        error::classify(&anyhow::Error::from(error).context(context))
    })?;

    let mut report = Report::new(out, "replicas");
    for replica in &replicas {
        report.add(ReplicaRow::of(replica));
    }
    let uncompacted =
        replicas.iter().find_map(|replica| Some((&replica.tp, replica.uncompacted_from?)));
    if action == LogAction::Compact
        && let Some((tp, offset)) = uncompacted
    {
        out.warn(format!(
            "{tp} is compacted only below offset {offset}, because of min.compaction.lag.ms or an \
             open transaction"
        ));
    }
    report.finish()
}
