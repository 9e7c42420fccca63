//! `klog topic diff`.

mod print;

use std::cell::RefCell;
use std::collections::BTreeSet;

use klog::client::ClientError;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange, parse_offsets};
use klog::internal::records::time::now_ms;
use klog::internal::registry::RegistryClient;
use klog::internal::tools::read::diff::{self, DiffError, DiffMode, DiffParams, DiffTopic};
use klog::internal::tools::read::snapshot;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::{TopicId, TopicName};

use super::copy::{Clusters, SourceWaitArgs};
use super::count::MemoryArgs;
use crate::args;
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::Unit;
use crate::output::report::count_of;
use crate::session::{self, Session, registry};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ignored {
    Timestamps,
    Headers,
}

const IGNORED: &[(&str, Ignored)] =
    &[("timestamps", Ignored::Timestamps), ("headers", Ignored::Headers)];

#[derive(clap::Args)]
struct DiffArgs {
    /// First topic
    a: String,
    /// Second topic [default with --to: the same name]
    b: Option<String>,
    /// Read B from this profile, local cluster or brokers
    ///
    /// It uses only its own credentials and schema registry, as the target of 'klog topic copy'
    /// does.
    #[arg(long = "to", value_name = "CLUSTER", value_parser = args::non_empty)]
    to_cluster: Option<String>,
    /// Compare the current value of each key
    ///
    /// Partitions, earlier values, headers and timestamps do not count. A key whose last record is
    /// a tombstone counts as absent.
    #[arg(long)]
    by_key: bool,
    /// Leave out timestamps or headers (repeatable)
    #[arg(long, value_name = "FIELD", value_delimiter = ',', value_parser = args::choice(IGNORED))]
    ignore: Vec<Ignored>,
    /// Only records from @TIME, or in @TIME:@TIME
    #[arg(short, long, value_name = "POSITION")]
    offset: Vec<String>,
    /// Show this many differences [default: 10]
    #[arg(long, value_name = "N", default_value = "10")]
    show: usize,
    /// Compare stored bytes, without decoding schemas
    #[arg(long, conflicts_with_all = ["registry", "to_registry"])]
    raw: bool,
    /// Schema registry
    ///
    /// The default is the same as for 'klog consume'.
    #[arg(long, value_name = "URL", value_parser = args::non_empty, hide_short_help = true)]
    registry: Option<String>,
    /// Schema registry of B's cluster
    ///
    /// Defaults to that of its profile or local cluster. If only one cluster has a registry, it
    /// serves both topics.
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    #[arg(requires = "to_cluster", hide_short_help = true)]
    to_registry: Option<String>,
    #[command(flatten)]
    memory: MemoryArgs,
    #[command(flatten)]
    wait: SourceWaitArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("diff", "Compare the records of two topics", run)
        .details(
            "Compares the keys, values, headers and timestamps of each partition's committed \
             records, in order. Offsets do not count. Records with a schema are compared by their \
             content, so their schema ids may differ.\n\n\
             Prints the first differences and the totals. The exit code is 0 only if both topics \
             were read completely and are equal.",
        )
        .examples(&[
            ("klog topic diff orders --to new", "Check the topic's copy in the cluster 'new'"),
            (
                "klog topic diff users users-wide --by-key",
                "Compare two topics with different partition counts",
            ),
        ])
        .acls(&[(Resource::Topic, "read")])
        .complete("a", Names::Topics)
        .complete("b", Names::Topics)
}

fn run(args: DiffArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let names = [name(&args.a)?, name(args.b.as_ref().unwrap_or(&args.a))?];
    if names[0] == names[1] && args.to_cluster.is_none() {
        return Err(same_topic().into());
    }
    let range = parse_time_range(&args.offset)?;
    let params = DiffParams {
        mode: mode(&args),
        times: TimeFilter::bounded(range),
        is_raw: args.raw,
        shown_max: args.show,
    };

    let target_ctx = match &args.to_cluster {
        Some(cluster) => Some(session::target::context(ctx, cluster)?),
        None => None,
    };
    target_ctx.as_ref().unwrap_or(ctx).repeat_broker_flags_in_hints();
    let registries = find_registries(&args, ctx, target_ctx.as_ref())?;
    let clusters = Clusters::open(ctx, target_ctx.as_ref(), &[])?;
    let sessions = [&clusters.source, clusters.target()];
    let explain = |DiffError { side, error }: DiffError| match side {
        0 => clusters.source_error(error.into()),
        _ if clusters.are_two() => anyhow::Error::from(error).context("target cluster"),
        _ => error.into(),
    };

    let open = |side: usize| {
        let session = sessions[side];
        let failed = |error| explain(DiffError { side, error });
        let tps = session.partitions(names[side].as_str(), None);
        let tps = tps.map_err(|error| failed(error.into()))?;
        let endpoint = session.endpoint();
        let ranges = snapshot::ranges(endpoint, &tps, range, args.wait.timeout(), &out);
        let registry = registries[side].clone();
        let name = names[side].clone();
        anyhow::Ok(DiffTopic { endpoint, name, ranges: ranges.map_err(failed)?, registry })
    };
    let topics = [open(0)?, open(1)?];
    if names[0] == names[1] && identity(sessions[0], &names[0]) == identity(sessions[1], &names[1])
    {
        return Err(same_topic().into());
    }
    if !args.by_key {
        require_same_partitions(&topics)?;
    }

    let total: u64 = topics.iter().map(|topic| snapshot::offsets_count(&topic.ranges)).sum();
    let progress = RefCell::new(out.progress("read", Some(total), Unit::Records));
    let compared = diff::compare(topics, params, &out, &|count| progress.borrow_mut().set(count));
    progress.borrow_mut().clear();
    let compared = compared.map_err(explain)?;
    print::print(&compared, &names, if args.by_key { "key" } else { "record" }, out)?;
    if compared.differences_count() == 0 { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

fn mode(args: &DiffArgs) -> DiffMode {
    if args.by_key {
        return DiffMode::ByKey { memory_bytes_max: args.memory.bytes_max() };
    }
    DiffMode::InOrder {
        compares_headers: !args.ignore.contains(&Ignored::Headers),
        compares_timestamps: !args.ignore.contains(&Ignored::Timestamps),
    }
}

fn parse_time_range(texts: &[String]) -> Result<OffsetRange, Failure> {
    let range = parse_offsets(texts, now_ms())?;
    let is_by_time = matches!(range.from, None | Some(OffsetExpr::Start | OffsetExpr::Time(_)))
        && matches!(range.to, None | Some(OffsetExpr::End | OffsetExpr::Time(_)));
    if !is_by_time {
        let failure = Failure::usage("-o takes only times here: two topics have different offsets");
        return Err(failure.hint("use a time such as -o @-1d, or a range such as -o @-2h:@-1h"));
    }
    Ok(range)
}

fn find_registries(
    args: &DiffArgs,
    ctx: &Context,
    target_ctx: Option<&Context>,
) -> anyhow::Result<[Option<RegistryClient>; 2]> {
    if args.raw {
        return Ok([None, None]);
    }
    let first = registry::find(ctx, args.registry.as_deref())?;
    let second = match target_ctx {
        Some(target_ctx) => registry::find(target_ctx, args.to_registry.as_deref())?,
        None => None,
    };
    // A mirror keeps the schema ids, so one registry can decode both topics.
    Ok([first.clone().or_else(|| second.clone()), second.or(first)])
}

fn require_same_partitions([a, b]: &[DiffTopic<'_>; 2]) -> Result<(), Failure> {
    if a.ranges.len() == b.ranges.len() {
        return Ok(());
    }
    let message = format!(
        "cannot compare in partition order: {} has {}, but {} has {}",
        a.name,
        count_of(a.ranges.len() as u64, "partition"),
        b.name,
        b.ranges.len()
    );
    Err(Failure::failed(Code::PartitionCountsDiffer, message)
        .hint("use --by-key to compare the current value of each key"))
}

fn same_topic() -> Failure {
    Failure::usage("cannot compare a topic with itself")
        .hint("name a second topic, or another cluster with --to")
}

/// A restored backup has the same ids, and clusters behind two proxies can have the same addresses.
fn identity(
    session: &Session,
    topic: &TopicName,
) -> (Option<String>, Option<TopicId>, BTreeSet<String>) {
    let cluster = session.client.cluster();
    let topic_id = cluster.topics.get(topic).and_then(|info| info.id);
    let addresses = cluster.brokers.values().map(|broker| broker.address.clone()).collect();
    (cluster.id.clone(), topic_id, addresses)
}
