//! `klog cluster health`: checks the controller, brokers, partitions, disks and transactions of any
//! cluster.

mod checks;
mod observe;
mod transactions;

use std::time::Duration;

use klog::client::ErrorCode;
use klog::internal::tools::admin::health::BrokerHealth;
use serde::Serialize;

pub use self::checks::name_partitions;
use self::checks::{Check, Status, name_some};
use self::observe::Observation;
pub use self::observe::check_all_topics_visible;
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, SilentExit};
use crate::output::keys::PartitionKey;

/// How long one broker may take to respond.
const BROKER_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(clap::Args)]
struct HealthArgs {
    /// Exit with 0 if nothing is known to be unhealthy
    ///
    /// Use it for a user who may describe only some topics, or may not describe the cluster.
    #[arg(long)]
    allow_unknown: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct HealthJson<'a> {
    status: Status,
    checks: &'a [Check],
    brokers: Vec<&'a BrokerHealth>,
    /// The number of partitions that were checked.
    partitions: usize,
    offline: Vec<PartitionKey>,
    under_replicated: Vec<PartitionKey>,
    /// The partitions that have several replicas in one rack, and none in another.
    same_rack: Vec<PartitionKey>,
    /// The topics with a forgotten replication throttle.
    throttled: &'a [String],
}

pub fn command() -> Subcommand {
    Subcommand::new("health", "Check any cluster for missing brokers and replicas", run)
        .details(
            "Exits with 1 if there is no controller, a broker is missing or unreachable, a \
             partition is offline or under-replicated, a disk is full or has failed, or a \
             transaction is hanging. A broker is missing if the metadata does \
             not list it, but it has replicas or is still registered. Kafka before 4.0 cannot \
             list a stopped broker that has no replicas. A replica that a reassignment is adding \
             does not make its partition under-replicated. A warning names the partitions that \
             could be in more racks.\n\n\
             It also exits with 1 if the health is unknown. To see everything, the user needs the \
             right to describe the cluster and all topics. While a transaction is open, it also \
             needs to read its topics and to describe all transactional ids.",
        )
        .examples(&[
            ("klog cluster health -b kafka.example:9092", "Check a remote Apache Kafka cluster"),
            ("klog cluster health --json", "List every affected broker and partition"),
        ])
        .acls(&[(Resource::Topic, "describe"), (Resource::Cluster, "describe")])
        .scope(Scope::Brokers)
}

fn run(args: HealthArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let observed = Observation::fetch(ctx)?;
    let checks = checks::all(&observed);
    let status = checks.iter().map(|check| check.status).max().unwrap_or(Status::Unknown);

    if out.json {
        out.print_json(&HealthJson {
            status,
            checks: &checks,
            brokers: observed.brokers.all.values().collect(),
            partitions: observed.partitions_count,
            offline: observed.offline.iter().map(PartitionKey::of).collect(),
            under_replicated: observed.under_replicated.iter().map(PartitionKey::of).collect(),
            same_rack: observed.same_rack.iter().map(PartitionKey::of).collect(),
            throttled: &observed.throttled,
        })?;
    } else {
        out.print_rows(&checks)?;
    }

    if !observed.same_rack.is_empty() {
        out.warn(format!(
            "the replicas of {} share a rack, although another one has none; 'klog cluster \
             balance' spreads them",
            name_partitions(&observed.same_rack)
        ));
    }
    if !observed.throttled.is_empty() {
        out.warn(format!(
            "no reassignment needs the replication throttle of {}, which slows the recovery of \
             followers; 'klog cluster balance' removes it",
            name_some(&observed.throttled)
        ));
    }
    match status {
        Status::Healthy => out.info("the cluster is healthy"),
        Status::Unknown if args.allow_unknown => out.info("no problem was found"),
        Status::Unknown => {
            out.warn("the cluster's health is unknown; --allow-unknown accepts that");
            return Err(SilentExit(FAILED).into());
        }
        Status::Unhealthy => {
            out.warn("the cluster is unhealthy");
            return Err(SilentExit(FAILED).into());
        }
    }
    Ok(())
}

fn is_deleted(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
}
