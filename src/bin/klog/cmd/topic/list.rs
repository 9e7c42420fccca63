//! `klog topic list`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use klog::client::{Isolation, OffsetSpec, TopicInfo};
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::lag_age::format_age;
use klog::internal::tools::admin::owned_topics::SparedTopics;
use klog::internal::tools::admin::{groups, replicas};
use klog::types::{BrokerId, TopicName, TopicPartition, WallMs};
use serde::Serialize;

use super::reassignments::Reassignments;
use super::{DETAILS_TIMEOUT, TopicSelector, leave_out_spared};
use crate::args;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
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
    /// Sort by a column, the largest or newest first
    #[arg(long, value_name = "COLUMN")]
    sort: Option<Column>,
    /// Only topics that were not written or read for this long
    ///
    /// A topic is idle if none of its remaining records has a timestamp that recent, and no group
    /// has a member or a committed offset in it. Consumers without a group cannot be seen. The
    /// topics of other tools, such as _schemas and changelogs, are listed only by their exact name.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    idle: Option<Duration>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Column {
    Name,
    Partitions,
    Records,
    Size,
    LastWrite,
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
    /// The greatest timestamp of its records.
    last_write_ms: Option<i64>,
}

impl Row for TopicRow<'_> {
    const HEADERS: &'static [&'static str] =
        &["topic", "partitions", "replicas", "records", "size", "last write"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.to_owned(),
            self.partitions.to_string(),
            self.replicas.to_string(),
            or_dash(self.records),
            or_dash(self.bytes.map(format_size)),
            or_dash(
                self.last_write_ms
                    .map(|at| format_age(now_ms().saturating_sub(at).max(0).unsigned_abs())),
            ),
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
             aborted records and records removed by compaction. Sizes include all replicas.\n\n\
             LAST WRITE is the age of the newest record, by its timestamp. It is shown on a \
             terminal, and with --sort, --idle or --json.",
        )
        .examples(&[
            ("klog topic list -r 'order.*'", "List the topics whose names start with 'order'"),
            ("klog topic list --idle 30d --sort size", "List the unused topics, largest first"),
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
    let (mut topics, missing) = selector.find(&session, args.internal)?;
    if let Some(idle) = args.idle {
        let mut spared = SparedTopics::except(args.topic.iter().map(String::as_str));
        leave_out_spared(&mut spared, &mut topics, &session, &session.client.cluster())?;
        keep_idle(&session, &mut topics, idle)?;
    }
    // Scripts that split the columns expect the size last.
    let shows_last_write =
        out.json || args.sort.is_some() || args.idle.is_some() || io::stdout().is_terminal();
    let mut rows = Vec::new();
    if !args.names || args.sort.is_some() {
        rows = describe(&session, &topics, shows_last_write);
    }
    if matches!(args.sort, Some(Column::Size)) && rows.iter().any(|row| row.bytes.is_none()) {
        out.warn("topics whose size is unknown, as while a broker is down, are listed last");
    }
    if let Some(column) = args.sort {
        rows.sort_by_key(|row| {
            Reverse(match column {
                Column::Name => None,
                Column::Partitions => Some(row.partitions as u64),
                Column::Records => row.records,
                Column::Size => row.bytes,
                Column::LastWrite => row.last_write_ms.map(i64::unsigned_abs),
            })
        });
    }

    if args.names {
        let mut report = Report::new(out, "topics");
        let unsorted = topics.iter().skip(rows.len()).map(|topic| topic.name.as_str());
        for name in rows.iter().map(|row| row.name).chain(unsorted) {
            report.add(NameRow { name });
        }
        for missing in missing {
            report.fail(NameKey { name: &missing.name }, missing.failure);
        }
        return report.finish();
    }

    let width = TopicRow::HEADERS.len() - usize::from(!shows_last_write);
    let table = Vec::from_iter(rows.iter().map(|row| row.cells()[..width].to_vec()));
    let mut report = Report::new(out, "topics");
    for row in rows {
        report.add(row);
    }
    for missing in missing {
        report.fail(NameKey { name: &missing.name }, missing.failure);
    }
    report.finish_with(&TopicRow::HEADERS[..width], &table)
}

fn describe<'a>(session: &Session, topics: &'a [TopicInfo], has_times: bool) -> Vec<TopicRow<'a>> {
    let reassignments = Reassignments::fetch(session, topics, DETAILS_TIMEOUT);
    let counts = record_counts(session, topics, session.out);
    let sizes = sizes(session, topics, session.out);
    // A topic without a count would only time out again.
    let counted = topics.iter().filter(|topic| has_times && counts.get(&topic.name) > Some(&0));
    let last_writes = last_writes(session, counted);
    let row = |topic: &'a TopicInfo| TopicRow {
        name: topic.name.as_str(),
        id: topic.id.map(|id| id.to_string()),
        internal: topic.internal,
        partitions: topic.partitions.len(),
        replicas: reassignments.replication_factor(topic),
        records: counts.get(&topic.name).copied(),
        bytes: sizes.get(&topic.name).copied(),
        last_write_ms: last_writes.get(&topic.name).copied().flatten(),
    };
    topics.iter().map(row).collect()
}

/// Returns the greatest timestamp in each topic, or `None` if a partition did not respond.
fn last_writes<'a>(
    session: &Session,
    topics: impl Iterator<Item = &'a TopicInfo>,
) -> BTreeMap<TopicName, Option<i64>> {
    let request =
        Vec::from_iter(topics.flat_map(partitions_of).map(|tp| (tp, OffsetSpec::MaxTimestamp)));
    let admin = session.client.admin().within(DETAILS_TIMEOUT);
    let listed = session.block_on(admin.list_offsets(&request, Isolation::ReadUncommitted));
    let mut newest = BTreeMap::new();
    let mut failed = Vec::new();
    for (tp, listed) in listed.unwrap_or_default() {
        match listed {
            Ok(listed) => {
                let at = listed.timestamp.map(|at| at.0).filter(|at| *at >= 0);
                let newest = newest.entry(tp.topic).or_default();
                *newest = at.max(*newest);
            }
            Err(_) => failed.push((tp.topic, None)),
        }
    }
    newest.extend(failed);
    newest
}

/// Keeps the topics that are known to be idle. Users delete what this lists, so any doubt is an
/// error.
fn keep_idle(session: &Session, topics: &mut Vec<TopicInfo>, idle: Duration) -> anyhow::Result<()> {
    let idle_ms = i64::try_from(idle.as_millis()).unwrap_or(i64::MAX);
    let since = OffsetSpec::AtTime(WallMs(now_ms().saturating_sub(idle_ms).max(0)));
    let request = Vec::from_iter(topics.iter().flat_map(partitions_of).map(|tp| (tp, since)));
    let admin = session.client.admin();
    let mut used = BTreeSet::new();
    for (tp, listed) in
        session.block_on(admin.list_offsets(&request, Isolation::ReadUncommitted))?
    {
        if listed?.offset.is_some() {
            used.insert(tp.topic);
        }
    }
    topics.retain(|topic| !used.contains(&topic.name));

    // A search by time stops at the high watermark. A record above it is new, or not yet replicated.
    let partitions =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    let brokers = Vec::from_iter(session.client.cluster().brokers.keys().copied());
    let admin = admin.within(DETAILS_TIMEOUT);
    for (tp, states) in
        session.block_on(replicas::describe(&admin, &Vec::from_iter(partitions), &brokers))
    {
        if states.iter().any(|state| state.log_end > state.high_watermark) {
            used.insert(tp.topic);
        }
    }
    topics.retain(|topic| !used.contains(&topic.name));

    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.clone()));
    let (readers, is_complete) =
        session.block_on(groups::readers(&session.client, &names, &session.out))?;
    if !is_complete {
        let text = "cannot tell which topics are idle without describing all groups";
        return Err(Failure::failed(Code::Failed, text).into());
    }
    let read = BTreeSet::from_iter(readers.iter().map(|reader| &reader.topic));
    topics.retain(|topic| !read.contains(&topic.name));
    Ok(())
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
    counts.into_iter().filter_map(|(topic, count)| Some((topic, count?))).collect()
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
        topics.iter().filter(is_complete).map(|topic| (topic.name.clone(), 0)).collect();
    for partition in dirs.iter().flat_map(|dir| &dir.partitions) {
        if let Some(size) = sizes.get_mut(&partition.tp.topic) {
            *size += u64::try_from(partition.bytes).unwrap_or(0);
        }
    }
    sizes
}
