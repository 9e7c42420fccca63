//! `klog topic list`.

use std::collections::{BTreeMap, BTreeSet};

use klog::client::{Isolation, OffsetSpec, TopicInfo};
use klog::internal::types::CollectMap as _;
use klog::types::{BrokerId, TopicName, TopicPartition};
use serde::Serialize;

use super::reassignments::Reassignments;
use super::{DETAILS_TIMEOUT, TopicSelector};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::Output;
use crate::output::keys::NameKey;
use crate::output::report::{Report, Row, format_size, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct ListArgs {
    /// Topic names
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Include internal topics
    #[arg(short, long)]
    internal: bool,
    /// Print only the names (faster)
    #[arg(long)]
    names: bool,
}

#[derive(Serialize)]
struct TopicRow<'a> {
    name: &'a str,
    id: Option<String>,
    internal: bool,
    partitions: usize,
    replicas: usize,
    records: Option<u64>,
    bytes: Option<u64>,
}

impl Row for TopicRow<'_> {
    const HEADERS: &'static [&'static str] =
        &["topic", "partitions", "replicas", "records", "size"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.to_owned(),
            self.partitions.to_string(),
            self.replicas.to_string(),
            or_dash(self.records),
            or_dash(self.bytes.map(format_size)),
        ]
    }
}

/// A row of `--names`.
#[derive(Serialize)]
struct NameRow<'a> {
    name: &'a str,
}

impl Row for NameRow<'_> {
    const HEADERS: &'static [&'static str] = &["topic"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.to_owned()]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("list", "List topics with record counts and sizes", run)
        .details(
            "Record counts are computed from offsets, so they include transaction markers, \
             aborted records and records removed by compaction. Sizes include all replicas.",
        )
        .examples(&[
            ("klog topic list -r 'order.*'", "List the topics whose names start with 'order'"),
            ("klog topic list --names --no-headers", "Print one name per line"),
        ])
        .acls(&[
            (Resource::Topic, "describe"),
            (Resource::Group, "describe"),
            (Resource::Cluster, "describe"),
        ])
}

fn run(args: ListArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    let session = Session::open(ctx)?;
    let (topics, missing) = selector.find(&session, args.internal)?;
    if args.names {
        let mut report = Report::new(out, "topics");
        for topic in &topics {
            report.add(NameRow { name: topic.name.as_str() });
        }
        for missing in missing {
            report.fail(NameKey { name: &missing.name }, missing.failure);
        }
        return report.finish();
    }

    let reassignments = Reassignments::fetch(&session, &topics, DETAILS_TIMEOUT);
    let counts = record_counts(&session, &topics, out);
    let sizes = sizes(&session, &topics, out);
    let mut report = Report::new(out, "topics");
    for topic in &topics {
        report.add(TopicRow {
            name: topic.name.as_str(),
            id: topic.id.map(|id| id.to_string()),
            internal: topic.internal,
            partitions: topic.partitions.len(),
            replicas: reassignments.replication_factor(topic),
            records: counts.get(&topic.name).copied(),
            bytes: sizes.get(&topic.name).copied(),
        });
    }
    for missing in missing {
        report.fail(NameKey { name: &missing.name }, missing.failure);
    }
    report.finish()
}

/// Returns the number of offsets in each topic whose partitions all responded.
fn record_counts(session: &Session, topics: &[TopicInfo], out: Output) -> BTreeMap<TopicName, u64> {
    // Skip topics with a leaderless partition, whose request would only time out.
    let has_leaders =
        |topic: &&TopicInfo| topic.partitions.iter().all(|partition| partition.leader.is_some());
    let all: Vec<TopicPartition> =
        topics.iter().filter(has_leaders).flat_map(partitions_of).collect();
    let request = |spec| all.iter().map(|tp| (tp.clone(), spec)).collect::<Vec<_>>();
    let admin = session.client.admin().within(DETAILS_TIMEOUT);
    let starts = request(OffsetSpec::Earliest);
    let ends = request(OffsetSpec::Latest);
    let responses = session.block_on(async {
        tokio::join!(
            admin.list_offsets(&starts, Isolation::ReadUncommitted),
            admin.list_offsets(&ends, Isolation::ReadUncommitted)
        )
    });
    let (Ok(starts), Ok(ends)) = responses else {
        out.debug("cannot get record counts");
        return BTreeMap::new();
    };

    let mut counts: BTreeMap<TopicName, Option<u64>> = BTreeMap::new();
    for ((tp, start), (_, end)) in starts.iter().zip(&ends) {
        let count = match (start, end) {
            (Ok(start), Ok(end)) => {
                start.offset.zip(end.offset).map(|(start, end)| (end - start).get().max(0) as u64)
            }
            (Ok(_) | Err(_), Ok(_) | Err(_)) => None,
        };
        let sum = counts.entry(tp.topic.clone()).or_insert(Some(0));
        *sum = sum.zip(count).map(|(sum, count)| sum + count);
    }
    counts.into_iter().filter_map(|(topic, count)| Some((topic, count?))).collect_map()
}

fn partitions_of(topic: &TopicInfo) -> impl Iterator<Item = TopicPartition> + '_ {
    topic.partitions.iter().map(|partition| topic.tp(partition))
}

/// Returns the size of all replicas of each topic whose brokers all responded.
fn sizes(session: &Session, topics: &[TopicInfo], out: Output) -> BTreeMap<TopicName, u64> {
    let described =
        session.block_on(session.client.admin().within(DETAILS_TIMEOUT).describe_log_dirs());
    let (dirs, failed) = match described {
        Ok(described) => described,
        Err(error) => {
            out.debug(format!("cannot get topic sizes: {error}"));
            return BTreeMap::new();
        }
    };
    for (broker, error) in &failed {
        out.debug(format!("cannot get topic sizes from broker {broker}: {error}"));
    }

    let responded: BTreeSet<BrokerId> =
        dirs.iter().map(|dir| dir.broker).filter(|broker| !failed.contains_key(broker)).collect();
    // Some hosted services list no replicas.
    let all_responded = |replicas: &[BrokerId]| {
        !replicas.is_empty() && replicas.iter().all(|id| responded.contains(id))
    };
    let is_complete = |topic: &&TopicInfo| {
        topic.partitions.iter().all(|partition| all_responded(&partition.replicas))
    };
    let mut sizes: BTreeMap<TopicName, u64> =
        topics.iter().filter(is_complete).map(|topic| (topic.name.clone(), 0)).collect_map();
    for partition in dirs.iter().flat_map(|dir| &dir.partitions) {
        if let Some(size) = sizes.get_mut(&partition.tp.topic) {
            *size += u64::try_from(partition.bytes).unwrap_or(0);
        }
    }
    sizes
}
