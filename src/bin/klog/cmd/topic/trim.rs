//! `klog topic trim`.

use std::collections::BTreeMap;

use klog::client::{ClientError, ErrorCode};
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::state_topics;
use klog::internal::tools::admin::topic_config::policy_of;
use klog::internal::tools::offsets::Watermarks;
use klog::types::{Offset, TopicName, TopicPartition};
use serde::Serialize;

use crate::args::{self, ConfirmArgs, Partitions};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::keys::PartitionKey;
use crate::output::report::{Report, Row, count_of};
use crate::session::Session;

#[derive(clap::Args)]
struct TrimArgs {
    /// Topic name
    topic: String,
    /// First offset to keep: N, +N, -N, end or @TIME
    #[arg(short, long, value_name = "POSITION", value_parser = parse_first_offset)]
    offset: OffsetExpr,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct TrimRow {
    #[serde(flatten)]
    tp: PartitionKey,
    start: i64,
    deleted: i64,
}

impl TrimRow {
    fn new(tp: &TopicPartition, start: Offset, deleted: i64) -> Self {
        TrimRow { tp: PartitionKey::of(tp), start: start.get(), deleted }
    }
}

impl Row for TrimRow {
    const HEADERS: &'static [&'static str] = &["topic", "partition", "start", "deleted"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.tp.topic.clone(),
            self.tp.partition.to_string(),
            self.start.to_string(),
            self.deleted.to_string(),
        ]
    }
}

/// The new start offset of each partition.
type Targets = Vec<(TopicPartition, Offset)>;

pub fn command() -> Subcommand {
    Subcommand::new("trim", "Delete the records before an offset or time", run)
        .details(
            "+N is relative to the start of the partition and -N to the end. Both count offsets, \
             including those of transaction markers, aborted records and records removed by \
             compaction, so -N may leave fewer than N records.\n\n\
             A time without a UTC offset is local time (TZ). A time more than a day in the future \
             is rejected; use 'end' to delete all records.",
        )
        .examples(&[("klog topic trim orders -o @-7d", "Delete records older than seven days")])
        .acls(&[(Resource::Topic, "delete")])
}

fn parse_first_offset(text: &str) -> Result<OffsetExpr, Failure> {
    Ok(super::parse_position(text)?.reject_far_future(now_ms())?)
}

fn run(args: TrimArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let topic = args.topic.as_str();
    let session = Session::open(ctx)?;
    let tps = session.partitions(topic, args.partitions.as_ref())?;
    reject_internal(&tps, topic)?;
    let policy = cleanup_policy(&session, topic);
    let name = TopicName::new(topic).map_err(ClientError::from)?;
    reject_compacted(&policy, &name)?;
    let dependents = super::describe_dependents(&session, [&name], args.confirm);

    let mut watermarks = session.watermarks(&tps)?;
    let mut report = Report::new(out, "partitions");
    let targets = resolve_targets(&session, args.offset, &watermarks, &policy, &mut report)?;
    for (tp, error) in std::mem::take(&mut watermarks.failed) {
        report.fail(PartitionKey::of(&tp), error);
    }

    let deleted = |tp: &TopicPartition, to: Offset| {
        watermarks.of(tp).map_or(0, |(start, _)| (to - start).get().max(0))
    };
    let total: i64 = targets.iter().map(|(tp, to)| deleted(tp, *to)).sum();
    if args.confirm.dry_run {
        for (tp, to) in &targets {
            report.add(TrimRow::new(tp, *to, deleted(tp, *to)));
        }
        return report.finish();
    }
    if targets.is_empty() {
        return report.finish();
    }

    let records = count_of(total.unsigned_abs(), "record");
    let partitions = count_of(targets.len() as u64, "partition");
    session.confirm_for_topics(
        &format!("{dependents}Delete {records} from {partitions}?"),
        args.confirm.yes || total == 0,
        &[topic].into(),
    )?;

    let request: Vec<(TopicPartition, Option<Offset>)> =
        targets.into_iter().map(|(tp, to)| (tp, Some(to))).collect();
    for (tp, outcome) in session.block_on(session.client.admin().delete_records(&request))? {
        match outcome {
            Ok(start) => report.add(TrimRow::new(&tp, start, deleted(&tp, start))),
            Err(error) => report.fail(PartitionKey::of(&tp), error),
        }
    }
    report.finish()
}

/// Resolves `position` in each partition, and reports those that must not be trimmed to it.
fn resolve_targets(
    session: &Session,
    position: OffsetExpr,
    watermarks: &Watermarks,
    policy: &str,
    report: &mut Report<TrimRow>,
) -> anyhow::Result<Targets> {
    let mut targets = session.resolve_offsets(position, watermarks)?;
    if let OffsetExpr::At(offset) = position {
        targets = reject_past_end(targets, offset, watermarks, report);
    }
    if matches!(position, OffsetExpr::Time(_))
        && targets.iter().any(|(tp, to)| watermarks.of(tp).is_some_and(|(start, _)| start < *to))
    {
        targets = keep_untimed_records(session, targets, watermarks, policy, report)?;
    }
    Ok(targets)
}

/// Reports and removes the partitions that end before `offset`. Such an offset is probably a typo,
/// and deletion is irreversible.
fn reject_past_end(
    targets: Targets,
    offset: u64,
    watermarks: &Watermarks,
    report: &mut Report<TrimRow>,
) -> Targets {
    let mut valid = Vec::new();
    for (tp, to) in targets {
        match watermarks.of(&tp) {
            Some((start, end)) if start < end && end.get().unsigned_abs() < offset => {
                let message = format!("offset {offset} is past the end of {tp} (end offset {end})");
                let hint = "use -o end to delete all records, or select partitions with -p";
                let failure = Failure::failed(Code::OffsetOutOfRange, message).hint(hint);
                report.fail(PartitionKey::of(&tp), failure);
            }
            Some(_) | None => valid.push((tp, to)),
        }
    }
    valid
}

/// Adjusts the targets of a trim by time that would delete only records without a timestamp. The
/// lookup skips those records, but they may be recent.
fn keep_untimed_records(
    session: &Session,
    targets: Targets,
    watermarks: &Watermarks,
    policy: &str,
    report: &mut Report<TrimRow>,
) -> anyhow::Result<Targets> {
    let first_timed =
        BTreeMap::from_iter(session.resolve_offsets(OffsetExpr::Time(0), watermarks)?);
    let mut adjusted = Vec::new();
    for (tp, to) in targets {
        let deletes_only_untimed =
            |(start, _): &(Offset, Offset)| *start < to && first_timed.get(&tp) == Some(&to);
        let Some((start, end)) = watermarks.of(&tp).filter(deletes_only_untimed) else {
            adjusted.push((tp, to));
            continue;
        };

        // The first record with a timestamp may be the transaction marker of those records.
        if to < end {
            // In a compacted topic, there may be no records before that offset.
            if !policy.contains("compact") {
                let message =
                    format!("not trimming {tp}: no record before offset {to} has a timestamp");
                session.out.warn(message);
            }
            adjusted.push((tp, start));
        } else {
            let message = format!("cannot trim {tp} by time: its records have no timestamps");
            let failure = Failure::failed(Code::NoTimestamps, message);
            report.fail(PartitionKey::of(&tp), failure.hint("pass an offset to -o instead"));
        }
    }
    Ok(adjusted)
}

/// Returns an empty string if the configs cannot be read.
fn cleanup_policy(session: &Session, topic: &str) -> String {
    let configs = session.topic_configs(topic).unwrap_or_default();
    policy_of(&configs).to_owned()
}

fn reject_internal(tps: &[TopicPartition], topic: &str) -> Result<(), Failure> {
    if !tps.iter().any(|tp| tp.topic.is_internal()) {
        return Ok(());
    }
    let message = format!("cannot trim internal topic '{topic}'");
    let hint = "brokers compact it; remove a group's committed offsets with 'klog group delete'";
    Err(Failure::failed(Code::Kafka(ErrorCode::InvalidTopicException), message).hint(hint))
}

/// The broker also rejects this, but without a reason, and not in a dry run.
fn reject_compacted(policy: &str, topic: &TopicName) -> Result<(), Failure> {
    if policy != "compact" {
        return Ok(());
    }
    let failure = Failure::failed(
        Code::Kafka(ErrorCode::PolicyViolation),
        format!("cannot trim compacted topic '{topic}' (cleanup.policy=compact)"),
    );
    if let Some(dependents) = state_topics::dependents(topic) {
        return Err(failure.hint(dependents));
    }
    Err(failure.hint(format!(
        "run 'klog topic config set {topic} cleanup.policy=compact,delete' first; this also \
         enables retention"
    )))
}
