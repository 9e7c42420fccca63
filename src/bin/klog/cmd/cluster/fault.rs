//! `klog cluster fault`: adds, lists and removes request faults.

use klog::internal::cluster::{
    FaultSpec, add_request_fault, remove_request_faults, request_faults,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{ClusterArgs, runtime};
use crate::args::non_empty;
use crate::command::{Scope, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{Report, Row, list_of};

/// The flags that select requests, for faults and traces.
#[derive(clap::Args)]
pub struct FilterArgs {
    /// Match this API, e.g. Produce
    #[arg(long, value_name = "NAME")]
    api: Option<String>,
    /// Match this topic
    #[arg(short, long, value_parser = non_empty)]
    topic: Option<String>,
    /// Match this partition
    #[arg(short, long, value_name = "N")]
    partition: Option<u32>,
    /// Match this group
    #[arg(short, long, value_parser = non_empty)]
    group: Option<String>,
    /// Match this transactional id
    #[arg(long, value_name = "ID", value_parser = non_empty)]
    txn_id: Option<String>,
    /// Match this client.id
    #[arg(long, value_name = "ID", value_parser = non_empty)]
    client_id: Option<String>,
    /// Match requests to this node
    #[arg(long, value_name = "N")]
    node: Option<u32>,
}

impl From<FilterArgs> for FaultSpec {
    fn from(
        FilterArgs { api, topic, partition, group, txn_id, client_id, node }: FilterArgs,
    ) -> FaultSpec {
        FaultSpec { api, topic, partition, group, txn_id, client_id, node, ..FaultSpec::default() }
    }
}

#[derive(clap::Args)]
struct AddArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Respond with this error, e.g. NOT_COORDINATOR
    ///
    /// The matching partitions, topics or groups are not applied, and the others succeed.
    #[arg(long, value_name = "NAME")]
    error: Option<String>,
    /// Store the records before returning --error
    ///
    /// Needs --api Produce and an error that producers retry, such as REQUEST_TIMED_OUT.
    #[arg(long)]
    after_write: bool,
    /// Wait before handling the request, e.g. 2s
    #[arg(long, value_name = "DURATION")]
    delay: Option<String>,
    /// Respond with this throttle time
    ///
    /// The node also reads nothing from the connection for that long.
    #[arg(long, value_name = "DURATION")]
    throttle: Option<String>,
    /// Close the connection before handling the request
    #[arg(long)]
    disconnect: bool,
    /// Handle the request, then close the connection
    #[arg(long)]
    drop_response: bool,
    /// Stop after N hits in the whole cluster
    #[arg(long, value_name = "N")]
    times: Option<u64>,
    /// Hit only every Nth matching request
    #[arg(long, value_name = "N")]
    every: Option<u64>,
    /// Let the first N matching requests pass
    #[arg(long, value_name = "N")]
    skip: Option<u64>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Args)]
struct RemoveArgs {
    /// Fault IDs
    #[arg(value_name = "ID", required = true)]
    id: Vec<u64>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// A request fault. `StoredFault::to_json` defines its fields.
#[derive(Serialize)]
#[serde(transparent)]
struct FaultRow(Value);

impl Row for FaultRow {
    const HEADERS: &'static [&'static str] = &["id", "match", "action", "hits", "times"];

    fn cells(&self) -> Vec<String> {
        ["id", "match", "effect", "hits", "times"].map(|key| text(&self.0[key])).to_vec()
    }
}

/// The result of `remove` and `clear` for `--json`.
#[derive(Serialize)]
struct RemovedFaults<'a> {
    removed: &'a [u64],
}

pub fn command() -> Subcommand {
    let add = Subcommand::new("add", "Inject a fault into matching client requests", add)
        .details(
            "A fault needs exactly one of --error, --delay, --throttle, --disconnect and \
             --drop-response. It is active on every running node when this command returns. \
             Replication and the launcher's own requests never match.",
        )
        .examples(&[
            ("klog cluster fault add --api Produce --delay 2s", "Slow down all writes"),
            (
                "klog cluster fault add --api Produce -t orders --error NOT_ENOUGH_REPLICAS \
                 --times 3",
                "Fail three writes",
            ),
            (
                "klog cluster fault add --api Produce -t orders --drop-response --times 1",
                "Store a batch without acknowledging it",
            ),
            (
                "klog cluster fault add --api Produce --error REQUEST_TIMED_OUT --after-write \
                 --skip 2 --times 1",
                "Store the third write, and report a timeout",
            ),
            (
                "klog cluster fault add --api Fetch --client-id billing --delay 2s --every 10",
                "Slow down one consumer",
            ),
        ]);
    let list = Subcommand::new("list", "List the request faults and their hit counts", list)
        .examples(&[("klog cluster fault list", "Check how often each fault has been hit")]);
    let remove = Subcommand::new("remove", "Remove request faults", |args: RemoveArgs, ctx| {
        remove(&args.id, &args.cluster, ctx)
    })
    .examples(&[("klog cluster fault remove 2", "Remove fault 2")]);
    let clear = Subcommand::new("clear", "Remove all request faults", |args: ClusterArgs, ctx| {
        self::remove(&[], &args, ctx)
    })
    .examples(&[(
        "klog cluster fault clear",
        "Remove the request faults and keep the network faults",
    )]);
    Subcommand::group("fault", "Inject errors, delays and disconnects into client requests")
        .details(
            "Request faults survive restarts of nodes. 'klog cluster heal' and 'klog cluster \
             down' also remove them.",
        )
        .examples(&[
            ("klog cluster fault add --api Fetch --disconnect --times 1", "Disconnect a consumer"),
            (
                "klog cluster fault add --api OffsetCommit --error REBALANCE_IN_PROGRESS --times 1",
                "Fail the next commit",
            ),
        ])
        .scope(Scope::LocalCluster)
        .subcommands([add, list, remove, clear])
}

fn add(args: AddArgs, ctx: &Context) -> anyhow::Result<()> {
    let AddArgs {
        filter,
        error,
        delay,
        throttle,
        disconnect,
        drop_response,
        times,
        every,
        skip,
        after_write,
        cluster,
    } = args;
    let spec = FaultSpec {
        error,
        delay,
        throttle,
        disconnect,
        drop_response,
        times,
        every,
        skip,
        after_write,
        ..filter.into()
    };
    spec.parse().map_err(Failure::usage)?;
    spec.check_topic().map_err(Failure::usage)?;

    let home = cluster.home(ctx)?;
    let fault = runtime()?.block_on(add_request_fault(&home, &spec))?.to_json();
    if ctx.out.json {
        ctx.out.print_json(&fault)?;
    }
    ctx.out.info(format!(
        "added fault {}: {} for {}",
        fault["id"],
        text(&fault["effect"]),
        text(&fault["match"])
    ));
    Ok(())
}

fn list(args: ClusterArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report = Report::new(ctx.out, "faults");
    let home = args.home(ctx)?;
    for fault in request_faults(&home)? {
        report.add(FaultRow(fault.to_json()));
    }
    report.finish()
}

fn remove(ids: &[u64], cluster: &ClusterArgs, ctx: &Context) -> anyhow::Result<()> {
    let home = cluster.home(ctx)?;
    let removed = runtime()?.block_on(remove_request_faults(&home, ids))?;
    if ctx.out.json {
        ctx.out.print_json(&json!(RemovedFaults { removed: &removed }))?;
    }
    match removed.as_slice() {
        [] => ctx.out.info("there are no request faults"),
        [id] => ctx.out.info(format!("removed fault {id}")),
        ids => ctx.out.info(format!("removed faults {}", list_of(ids))),
    }
    Ok(())
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
