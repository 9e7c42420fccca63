//! `klog topic offsets`.

use std::collections::BTreeMap;

use klog::client::{ClientError, Isolation, ListedOffset, OffsetSpec};
use klog::internal::client::concurrently;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::records::time::format_time;
use klog::internal::tools::offsets::{self, Watermarks};
use klog::types::{LeaderEpoch, TopicPartition};
use serde::{Serialize, Serializer};

use crate::args::{self, Partitions};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::keys::{PartitionKey, TopicKey};
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct OffsetsArgs {
    /// Topic names
    #[arg(required = true)]
    topic: Vec<String>,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
    /// Also look up N, +N, -N, start, end or @TIME
    ///
    /// Can be repeated.
    #[arg(short, long, value_name = "POSITION", value_parser = parse_labelled_position)]
    offset: Vec<(String, OffsetExpr)>,
    /// Also show the end offset of this leader epoch
    #[arg(long, value_name = "N", value_parser = parse_epoch)]
    epoch: Option<LeaderEpoch>,
    /// Isolation level [default: uncommitted]
    ///
    /// The end offset is the high watermark for 'uncommitted', and the last stable offset for
    /// 'committed'.
    #[arg(long, value_name = "LEVEL", default_value = "uncommitted")]
    #[arg(value_parser = args::choice(args::ISOLATION_LEVELS))]
    isolation: Isolation,
}

/// The label of `-o` or `--epoch`, and the offset that it found in each partition.
type Lookup = (String, BTreeMap<TopicPartition, Option<i64>>);

#[derive(Serialize)]
struct OffsetsRow<'a> {
    #[serde(flatten)]
    tp: PartitionKey,
    start: i64,
    end: i64,
    newest: Option<i64>,
    newest_timestamp: Option<i64>,
    /// The result of each lookup, in the order of the flags.
    #[serde(serialize_with = "serialize_as_map")]
    asked: Vec<(&'a str, Option<i64>)>,
}

impl<'a> OffsetsRow<'a> {
    /// Returns `None` if the partition's offsets are unknown.
    fn new(
        tp: &TopicPartition,
        watermarks: &Watermarks,
        newest: Option<&ListedOffset>,
        lookups: &'a [Lookup],
    ) -> Option<Self> {
        let (start, end) = watermarks.of(tp)?;
        Some(OffsetsRow {
            tp: PartitionKey::of(tp),
            start: start.get(),
            end: end.get(),
            newest: newest.and_then(|newest| newest.offset).map(|offset| offset.get()),
            newest_timestamp: newest.and_then(|newest| newest.timestamp).map(|time| time.0),
            asked: lookups
                .iter()
                .map(|(label, found)| (label.as_str(), found.get(tp).copied().flatten()))
                .collect(),
        })
    }
}

impl Row for OffsetsRow<'_> {
    const HEADERS: &'static [&'static str] =
        &["topic", "partition", "start", "end", "records", "newest", "newest time", "asked", "at"];

    fn cells(&self) -> Vec<String> {
        let list =
            |items: Vec<String>| if items.is_empty() { "-".to_owned() } else { items.join(" ") };
        vec![
            self.tp.topic.clone(),
            self.tp.partition.to_string(),
            self.start.to_string(),
            self.end.to_string(),
            (self.end - self.start).to_string(),
            or_dash(self.newest),
            or_dash(self.newest_timestamp.map(format_time)),
            list(self.asked.iter().map(|(label, _)| label.to_string()).collect()),
            list(self.asked.iter().map(|(_, offset)| or_dash(*offset)).collect()),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("offsets", "Show start and end offsets, or look up offsets by time", run)
        .examples(&[(
            "klog topic offsets orders -o @-1h",
            "Also show the first offset of the last hour",
        )])
        .acls(&[
            (Resource::Topic, "describe"),
            (Resource::Group, "describe"),
            (Resource::Cluster, "describe"),
        ])
}

fn run(args: OffsetsArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let OffsetsArgs { topic: names, partitions, offset: positions, epoch, isolation } = args;

    let session = Session::open(ctx)?;
    let mut report = Report::new(out, "partitions");
    let topics = args::unique(&names);
    let found = session.block_on(concurrently(
        topics
            .iter()
            .map(|topic| offsets::list_partitions(&session.client, topic, partitions.as_ref())),
    ));
    let all: Vec<TopicPartition> = found.iter().flatten().flatten().cloned().collect();
    let mut watermarks = session.watermarks_at(&all, isolation)?;
    // Partitions whose end offset request failed are skipped, so that they do not time out again.
    let newest = newest(&session, &mut watermarks)?;

    let mut lookups: Vec<Lookup> = Vec::new();
    for (label, position) in &positions {
        let found = session.resolve_offsets(*position, &watermarks)?;
        lookups.push((
            label.clone(),
            found.into_iter().map(|(tp, offset)| (tp, Some(offset.get()))).collect(),
        ));
    }
    if let Some(epoch) = epoch {
        let request: Vec<(TopicPartition, LeaderEpoch)> =
            watermarks.partitions().map(|tp| (tp.clone(), epoch)).collect();
        let mut found = BTreeMap::new();
        for (tp, end) in session.block_on(session.client.admin().ends_of_epochs(&request))? {
            match end {
                Ok(end) => {
                    found.insert(tp, end.map(|(_, end)| end.get()));
                }
                Err(error) => watermarks.failed.push((tp, error)),
            }
        }
        lookups.push((format!("end of epoch {epoch}"), found));
    }

    for (topic, tps) in topics.iter().zip(found) {
        match tps {
            Ok(tps) => {
                for tp in &tps {
                    if let Some(row) = OffsetsRow::new(tp, &watermarks, newest.get(tp), &lookups) {
                        report.add(row);
                    }
                }
            }
            Err(error) => report.fail(TopicKey { topic }, error),
        }
    }
    for (tp, error) in watermarks.failed.drain(..) {
        report.fail(PartitionKey::of(&tp), error);
    }
    report.finish()
}

fn serialize_as_map<S: Serializer>(
    pairs: &[(&str, Option<i64>)],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(pairs.iter().copied())
}

/// Fetches the record with the largest timestamp of each partition. Skips brokers that do not
/// support this lookup.
fn newest(
    session: &Session,
    watermarks: &mut Watermarks,
) -> anyhow::Result<BTreeMap<TopicPartition, ListedOffset>> {
    let request: Vec<(TopicPartition, OffsetSpec)> =
        watermarks.partitions().map(|tp| (tp.clone(), OffsetSpec::MaxTimestamp)).collect();
    let mut found = BTreeMap::new();
    let admin = session.client.admin();
    let results = session.block_on(admin.list_offsets(&request, Isolation::ReadUncommitted))?;
    for (tp, listed) in results {
        match listed {
            Ok(listed) => {
                found.insert(tp, listed);
            }
            Err(ClientError::Unsupported { .. }) => {}
            Err(error) => watermarks.failed.push((tp, error)),
        }
    }
    Ok(found)
}

/// Keeps the text, which labels the result.
fn parse_labelled_position(text: &str) -> Result<(String, OffsetExpr), Failure> {
    Ok((text.to_owned(), super::parse_position(text)?))
}

fn parse_epoch(text: &str) -> Result<LeaderEpoch, Box<dyn std::error::Error + Send + Sync>> {
    Ok(LeaderEpoch::new(args::integer(text)?)
        .ok_or_else(|| Failure::usage("invalid --epoch: expected 0 or greater"))?)
}
