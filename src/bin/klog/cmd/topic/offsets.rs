//! `klog topic offsets`.

use std::collections::BTreeMap;

use klog::client::{ClientError, Isolation, ListedOffset, OffsetSpec, concurrently};
use klog::toolkit::format::offset_expr::OffsetExpr;
use klog::toolkit::format::time::format_time;
use klog::toolkit::offsets::{self, Watermarks};
use klog::types::{CollectMap as _, LeaderEpoch, TopicPartition};
use serde_json::json;

use crate::args::{self, Partitions};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{OldReport, or_dash};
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
    #[arg(long, value_name = "LEVEL", default_value = "uncommitted", value_parser = args::choice(args::ISOLATION_LEVELS))]
    isolation: Isolation,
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
    let (out, OffsetsArgs { topic: names, partitions, offset: positions, epoch, isolation }) =
        (ctx.out, args);

    let session = Session::open(ctx)?;
    let mut report = OldReport::new(
        out,
        "partitions",
        &["topic", "partition", "start", "end", "records", "newest", "newest time", "asked", "at"],
    );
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
    let mut lookups: Vec<(String, BTreeMap<TopicPartition, Option<i64>>)> = Vec::new();
    for (label, position) in &positions {
        let found = session.resolve_offsets(*position, &watermarks)?;
        lookups.push((
            label.clone(),
            found.into_iter().map(|(tp, offset)| (tp, Some(offset.get()))).collect_map(),
        ));
    }
    if let Some(epoch) = epoch {
        let request: Vec<(TopicPartition, LeaderEpoch)> =
            watermarks.partitions().map(|tp| (tp.clone(), epoch)).collect();
        let mut found = BTreeMap::new();
        for (tp, end) in session.block_on(session.client.admin().ends_of_epochs(&request))? {
            match end {
                Ok(end) => drop(found.insert(tp, end.map(|(_, end)| end.get()))),
                Err(error) => watermarks.failed.push((tp, error)),
            }
        }
        lookups.push((format!("end of epoch {epoch}"), found));
    }
    for (topic, tps) in topics.iter().zip(found) {
        match tps {
            Ok(tps) => tps
                .iter()
                .for_each(|tp| add_row(&mut report, tp, &watermarks, newest.get(tp), &lookups)),
            Err(error) => report.fail(json!({ "topic": topic }), error),
        }
    }
    for (tp, error) in watermarks.failed.drain(..) {
        report.fail(json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() }), error);
    }
    report.finish()
}

fn add_row(
    report: &mut OldReport,
    tp: &TopicPartition,
    watermarks: &Watermarks,
    newest: Option<&ListedOffset>,
    lookups: &[(String, BTreeMap<TopicPartition, Option<i64>>)],
) {
    let Some((start, end)) = watermarks.of(tp) else { return };
    let newest_offset = newest.and_then(|newest| newest.offset).map(|offset| offset.get());
    let newest_time = newest.and_then(|newest| newest.timestamp).map(|time| time.0);
    let at = |found: &BTreeMap<TopicPartition, Option<i64>>| found.get(tp).copied().flatten();
    let list = |items: Vec<String>| if items.is_empty() { "-".to_owned() } else { items.join(" ") };
    let row = vec![
        tp.topic.to_string(),
        tp.partition.to_string(),
        start.to_string(),
        end.to_string(),
        (end - start).get().to_string(),
        or_dash(newest_offset),
        or_dash(newest_time.map(format_time)),
        list(lookups.iter().map(|(label, _)| label.clone()).collect()),
        list(lookups.iter().map(|(_, found)| or_dash(at(found))).collect()),
    ];
    let by_label: serde_json::Map<String, serde_json::Value> =
        lookups.iter().map(|(label, found)| (label.clone(), json!(at(found)))).collect();
    let object = json!({
        "topic": tp.topic.as_str(), "partition": tp.partition.get(), "start": start.get(), "end": end.get(),
        "newest": newest_offset, "newest_timestamp": newest_time, "asked": by_label,
    });
    report.add(row, object);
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
    for (tp, listed) in session
        .block_on(session.client.admin().list_offsets(&request, Isolation::ReadUncommitted))?
    {
        match listed {
            Ok(listed) => drop(found.insert(tp, listed)),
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
