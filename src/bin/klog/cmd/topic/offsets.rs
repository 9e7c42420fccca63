//! `klog topic offsets`.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::client::{ClientError, Isolation, ListedOffset, OffsetSpec, together};
use klog::toolkit::format::offset_expr::{OffsetExpr, parse_offset};
use klog::toolkit::format::time::{format_time, now_ms};
use klog::toolkit::offsets::{self, Watermarks};
use klog::types::{LeaderEpoch, TopicPartition};
use serde_json::json;

use crate::exit::Failure;
use crate::flags::{self, names, number, text, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// Shows where partitions start and end, their newest timestamp, and each position that was asked for.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let mut edges = Vec::new();
    for given in texts(matches, "offset") {
        match parse_offset(given, now_ms())? {
            OffsetExpr::Stored => return Err(Failure::usage("invalid offset 'stored': only groups have committed offsets").into()),
            edge => edges.push((given, edge)),
        }
    }
    let epoch: Option<i32> = number(matches, "epoch")?;
    let epoch =
        epoch.map(|epoch| LeaderEpoch::new(epoch).ok_or_else(|| Failure::usage("invalid --epoch: expected 0 or greater"))).transpose()?;
    let isolation = match text(matches, "isolation") {
        Some("committed") => Isolation::ReadCommitted,
        Some(_) | None => Isolation::ReadUncommitted,
    };
    let partitions = flags::partitions(matches, "partitions")?;

    let session = Session::open(matches, talk)?;
    let mut report =
        Report::new(talk, "partitions", &["topic", "partition", "start", "end", "records", "newest", "newest time", "asked", "at"]);
    let topics = names(matches, "topic");
    let found = session.wait(together(topics.iter().map(|topic| offsets::list_partitions(&session.client, topic, partitions.as_ref()))));
    let all: Vec<TopicPartition> = found.iter().flatten().flatten().cloned().collect();
    let mut ends = session.watermarks_at(&all, isolation)?;
    // Who did not say where it ends was waited for already.
    let newest = newest(&session, &mut ends)?;
    let mut asked: Vec<(String, BTreeMap<TopicPartition, Option<i64>>)> = Vec::new();
    for (given, edge) in &edges {
        let found = session.resolve_offsets(*edge, &ends)?;
        asked.push(((*given).to_owned(), found.into_iter().map(|(tp, offset)| (tp, Some(offset.get()))).collect()));
    }
    if let Some(epoch) = epoch {
        let of_epoch: Vec<(TopicPartition, LeaderEpoch)> = ends.partitions().map(|tp| (tp.clone(), epoch)).collect();
        let mut found = BTreeMap::new();
        for (tp, end) in session.wait(session.client.admin().ends_of_epochs(&of_epoch))? {
            match end {
                Ok(end) => drop(found.insert(tp, end.map(|(_, end)| end.get()))),
                Err(error) => ends.failed.push((tp, error)),
            }
        }
        asked.push((format!("end of epoch {epoch}"), found));
    }
    for (topic, tps) in topics.iter().zip(found) {
        match tps {
            Ok(tps) => tps.iter().for_each(|tp| add(&mut report, tp, &ends, newest.get(tp), &asked)),
            Err(error) => report.fail(json!({ "topic": topic }), error),
        }
    }
    for (tp, error) in ends.failed.drain(..) {
        report.fail(json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() }), error);
    }
    report.finish()
}

fn add(
    report: &mut Report,
    tp: &TopicPartition,
    ends: &Watermarks,
    newest: Option<&ListedOffset>,
    asked: &[(String, BTreeMap<TopicPartition, Option<i64>>)],
) {
    let Some((start, end)) = ends.of(tp) else { return };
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
        list(asked.iter().map(|(given, _)| given.clone()).collect()),
        list(asked.iter().map(|(_, found)| or_dash(at(found))).collect()),
    ];
    let positions: serde_json::Map<String, serde_json::Value> =
        asked.iter().map(|(given, found)| (given.clone(), json!(at(found)))).collect();
    let object = json!({
        "topic": tp.topic.as_str(), "partition": tp.partition.get(), "start": start.get(), "end": end.get(),
        "newest": newest_offset, "newest_timestamp": newest_time, "asked": positions,
    });
    report.add(row, object);
}

/// The records with the largest timestamps, of brokers that are new enough to know the question.
fn newest(session: &Session, ends: &mut Watermarks) -> anyhow::Result<BTreeMap<TopicPartition, ListedOffset>> {
    let asked: Vec<(TopicPartition, OffsetSpec)> = ends.partitions().map(|tp| (tp.clone(), OffsetSpec::MaxTimestamp)).collect();
    let mut found = BTreeMap::new();
    for (tp, listed) in session.wait(session.client.admin().list_offsets(&asked, Isolation::ReadUncommitted))? {
        match listed {
            Ok(listed) => drop(found.insert(tp, listed)),
            Err(ClientError::Unsupported { .. }) => {}
            Err(error) => ends.failed.push((tp, error)),
        }
    }
    Ok(found)
}
