//! `klog topic trim`.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::toolkit::format::offset_expr::{OffsetExpr, parse_offset};
use klog::toolkit::format::time::now_ms;
use klog::toolkit::topic_config::policy_of;
use klog::types::{Offset, TopicPartition};
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::flags::{self, text};
use crate::output::Talk;
use crate::output::report::{Report, count_of};
use crate::session::Session;

/// Deletes the records before a position in each partition, after showing what that means and asking.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let edge = parse_offset(text(matches, "offset").unwrap_or_default(), now_ms())?.reject_far_future(now_ms())?;
    if edge == OffsetExpr::Stored {
        return Err(Failure::usage("invalid offset 'stored': only groups have committed offsets").into());
    }
    let session = Session::open(matches, talk)?;
    let topic = text(matches, "topic").unwrap_or_default();
    let tps = session.partitions(topic, flags::partitions(matches, "partitions")?.as_ref())?;
    if tps.iter().any(|tp| tp.topic.is_internal()) {
        let failure = Failure::failed("INVALID_TOPIC_EXCEPTION", format!("cannot trim internal topic '{topic}'"));
        return Err(failure.hint("brokers compact it; remove a group's committed offsets with 'klog group delete'").into());
    }
    let policy = cleanup_policy(&session, topic);
    refuse_compacted(&policy, topic)?;
    let mut ends = session.watermarks(&tps)?;
    let mut targets = session.resolve_offsets(edge, &ends)?;
    let mut report = Report::new(talk, "partitions", &["topic", "partition", "start", "deleted"]);
    if let OffsetExpr::At(offset) = edge {
        // Who names an offset that is not there yet has mistaken something, and what is deleted does not come back.
        targets.retain(|(tp, _)| {
            let is_beyond = |(start, end): &(Offset, Offset)| start < end && end.get().unsigned_abs() < offset;
            let Some((_, end)) = ends.of(tp).filter(is_beyond) else { return true };
            let failure = Failure::failed("OFFSET_OUT_OF_RANGE", format!("offset {offset} is past the end of {tp} (end offset {end})"));
            let hint = "use -o end to delete all records, or select partitions with -p";
            report.fail(which(tp), failure.hint(hint));
            false
        });
    }
    if matches!(edge, OffsetExpr::Time(_)) && targets.iter().any(|(tp, to)| ends.of(tp).is_some_and(|(start, _)| start < *to)) {
        // No record reaches the time either where none has a time at all, and those may be of today.
        let first_timed = BTreeMap::from_iter(session.resolve_offsets(OffsetExpr::Time(0), &ends)?);
        targets.retain_mut(|(tp, to)| {
            let Some((start, end)) = ends.of(tp).filter(|(start, _)| start < to && first_timed.get(tp) == Some(to)) else { return true };
            // What has a time there may be their transaction's marker.
            if *to < end {
                // There may be none at all before it.
                if !policy.contains("compact") {
                    talk.warn(format!("not trimming {tp}: no record before offset {to} has a timestamp"));
                }
                *to = start;
                return true;
            }
            let failure = Failure::failed("no_timestamps", format!("cannot trim {tp} by time: its records have no timestamps"));
            report.fail(which(tp), failure.hint("pass an offset to -o instead"));
            false
        });
    }
    for (tp, error) in std::mem::take(&mut ends.failed) {
        report.fail(which(&tp), error);
    }
    let dry = talk.dry;
    let deleted = |tp: &TopicPartition, to: Offset| ends.of(tp).map_or(0, |(start, _)| (to - start).get().max(0));
    let total: i64 = targets.iter().map(|(tp, to)| deleted(tp, *to)).sum();
    if dry {
        for (tp, to) in &targets {
            add(&mut report, tp, *to, deleted(tp, *to));
        }
        return report.finish();
    }
    if targets.is_empty() {
        return report.finish();
    }
    let of = (count_of(total.unsigned_abs(), "record"), count_of(targets.len() as u64, "partition"));
    session.confirm_about(talk, &format!("Delete {} from {}?", of.0, of.1), matches.get_flag("yes") || total == 0, &[topic].into())?;
    let asked: Vec<(TopicPartition, Option<Offset>)> = targets.into_iter().map(|(tp, to)| (tp, Some(to))).collect();
    for (tp, outcome) in session.wait(session.client.admin().delete_records(&asked))? {
        match outcome {
            Ok(start) => add(&mut report, &tp, start, deleted(&tp, start)),
            Err(error) => report.fail(which(&tp), error),
        }
    }
    report.finish()
}

/// Nothing where the settings cannot be read.
fn cleanup_policy(session: &Session, topic: &str) -> String {
    policy_of(&session.topic_settings(topic).unwrap_or_default()).to_owned()
}

/// Brokers refuse that too, but do not say why, nor in a dry run.
fn refuse_compacted(policy: &str, topic: &str) -> Result<(), Failure> {
    if policy != "compact" {
        return Ok(());
    }
    let failure = Failure::failed("POLICY_VIOLATION", format!("cannot trim compacted topic '{topic}' (cleanup.policy=compact)"));
    Err(failure.hint(format!("run 'klog topic config set {topic} cleanup.policy=compact,delete' first; this also enables retention")))
}

fn which(tp: &TopicPartition) -> Value {
    json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get() })
}

fn add(report: &mut Report, tp: &TopicPartition, start: Offset, deleted: i64) {
    let row = vec![tp.topic.to_string(), tp.partition.to_string(), start.to_string(), deleted.to_string()];
    report.add(row, json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get(), "start": start.get(), "deleted": deleted }));
}
