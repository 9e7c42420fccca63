//! `klog topic copy`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use klog::client::{
    ClientError, CommittedOffset, ErrorCode, Isolation, Partitioner, Position, TopicInfo, Topics,
};
use klog::config::Scope as ConfigScope;
use klog::toolkit::ToolErrorKind;
use klog::toolkit::copy::checkpoint::{CheckpointOwner, CopyCheckpoint};
use klog::toolkit::copy::offset_map::OffsetMap;
use klog::toolkit::copy::{
    CLIENT_PROPERTIES, Copier, CopyOutcome, Route, check_checkpoint_group, check_schema_conflicts,
    require_acks, source_truncated, target_deleted, target_truncated,
};
use klog::toolkit::format::offset_expr::{OffsetExpr, OffsetRange};
use klog::toolkit::offsets::{self, Watermarks};
use klog::toolkit::time_range;
use klog::toolkit::topic_config::{
    lower_limits, new_topic_like, policy_of, try_describe, value_in,
};
use klog::types::{CollectMap as _, Offset, TopicName, TopicPartition};
use serde_json::json;

use super::filter::{Filter, FilterArgs};
use super::reassignments::Reassignments;
use crate::args::{self, KeyValue};
use crate::cmd::config_entry::note_ineffective_topic_configs;
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::shell_quote;
use crate::error::{self, FAILED, Failure, SilentExit};
use crate::output::report::{count_of, format_size};
use crate::output::{Output, Unit};
use crate::process::signals::Shutdown;
use crate::session::{self, CommandProperties, Session, SessionConfig};

/// The hint for an existing target.
const APPEND_HINT: &str = "--append adds all records to the existing topic, and so duplicates any \
     that an earlier run copied";
/// The hint for an existing target without a checkpoint.
const NO_CHECKPOINT_HINT: &str = "no earlier run copied into it with this transactional id, or \
     its offsets expired (offsets.retention.minutes)";

/// The ACLs that copying needs, here and in `klog mirror`.
pub const COPY_ACLS: &[(Resource, &str)] = &[
    (Resource::Topic, "read describe-configs"),
    (Resource::Group, "read"),
    (Resource::Txn, "write"),
];
pub const COPY_ACL_NOTE: &str = " (on the source); the target needs 'create write', and for a \
     mirror also 'read alter alter-configs'";

/// The committed source offsets of earlier runs.
type Checkpoints = BTreeMap<TopicPartition, CommittedOffset>;

#[derive(clap::Args)]
struct CopyArgs {
    /// Source topic
    from: String,
    /// Target topic
    to: String,
    /// Number of partitions [default: same as the source]
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// Replication factor [default: same as the source]
    #[arg(short, long, value_name = "N")]
    replicas: Option<i16>,
    /// Override a config on the target (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = args::key_value)]
    config: Vec<KeyValue>,
    /// Create the target without copying records
    #[arg(long)]
    no_records: bool,
    /// Append to an existing target topic
    ///
    /// Records that an earlier run copied are copied again, unless both runs have the same --txn.
    #[arg(long)]
    append: bool,
    /// Copy exactly once with this transactional ID
    ///
    /// A later run with the same ID resumes where this one stopped.
    #[arg(long, value_name = "ID", value_parser = args::transactional_id)]
    txn: Option<String>,
    #[command(flatten)]
    filter: FilterArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("copy", "Copy a topic's configs and records to another topic", run)
        .details(
            "Keys, values, headers and timestamps are preserved. Records keep their partition if \
             both topics have the same partition count, and their compression codec unless -X \
             compression.type is set. A target with message.timestamp.type=LogAppendTime, which \
             it can inherit from the source, overwrites timestamps; use -c \
             message.timestamp.type=CreateTime to keep them.\n\n\
             With --txn, each record is copied exactly once, even if the copy is stopped, killed \
             or repeated. The source offsets are committed to a group named ID in the same \
             transactions as the records. By default they expire a week after the last run \
             (offsets.retention.minutes). Use a different ID for each target. A later run must \
             repeat the same -o, --grep, --jq and -s.\n\n\
             The copy fails if the source lost records in an unclean leader election, even if the \
             source has since grown past the committed offset. It cannot detect a second unclean \
             election that restores an older, longer log.",
        )
        .examples(&[
            (
                "klog topic copy orders orders-test -p 12",
                "Copy the records to a new topic with 12 partitions",
            ),
            (
                "klog topic copy orders archive --txn archiver",
                "Copy exactly once; a later run copies only new records",
            ),
            (
                "klog topic copy orders large --jq '.value.total > 100'",
                "Copy only the records that match",
            ),
        ])
        .acls(COPY_ACLS)
        .topic_acl_note(COPY_ACL_NOTE)
        .complete("from", Names::Topics)
}

fn run(args: CopyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let txn = args.txn.as_deref();
    let partitions = args.partitions;
    let replicas = args.replicas;
    let overrides = || args.config.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let from = name(&args.from)?;
    let to = name(&args.to)?;
    if from == to {
        return Err(Failure::usage("cannot copy a topic to itself").into());
    }

    let filter = Filter::new(&args.filter, ctx)?;
    if txn.is_some() && filter.has_relative_time {
        let failure = Failure::usage(
            "cannot use a relative time with --txn: a later run would select different records",
        );
        return Err(failure.hint("write the time as a date, such as -o @2026-01-31T12:00").into());
    }

    let session = connect(client_config(ctx)?)?;
    let source = session.block_on(session.client.refresh_topic(&from, false))?;
    let tps = session.partitions(from.as_str(), None)?;
    let as_of = session.client.cluster();
    // Fetch these before creating the target, so that an unresponsive source leaves nothing behind.
    let written = if args.no_records {
        Watermarks::default()
    } else {
        session.watermarks(&tps)?.require_all()?
    };
    let names = [to.clone()];
    let existing =
        session.block_on(session.client.metadata(Topics::Named(&names)))?.topics.get(&to).cloned();

    let is_own = |checkpoint: &str| {
        checkpoint == to.as_str() || CheckpointOwner::of(checkpoint) == Some(CheckpointOwner::Copy)
    };
    txn.map_or(Ok(()), |id| {
        check_checkpoint_group(session.endpoint(), ("--txn", id), |topic| *topic == from, is_own)
    })?;
    // Checkpoints of earlier runs matter only if the target still exists.
    let earlier = txn.filter(|_| existing.is_some());
    let checkpoints = fetch_checkpoints(&session, earlier)?;
    let matching = matching_checkpoints(&checkpoints, &session, &to);
    check_filter(&matching, &from, filter.hash)?;
    let resumes = matching.keys().any(|tp| tp.topic == from);
    if let (Some(id), Some(other), false) =
        (earlier, other_target(&checkpoints, &from, &to), resumes)
    {
        let message = format!(
            "cannot resume copying into existing topic '{to}': transactional id '{id}' tracks the \
             copy of {from} to {other}"
        );
        let hint =
            format!("each target needs its own transactional id; with a new id, {APPEND_HINT}");
        return Err(Failure::failed("topic_exists", message).hint(hint).into());
    }
    // Defer signals from creating the target until the first checkpoint. Without a checkpoint, no
    // later run could resume.
    let early_shutdown =
        txn.filter(|_| existing.is_none() && !args.no_records).map(|_| Shutdown::install(out));
    // Initialize the transactional id first, so that no target is created if it is rejected.
    let early_copier = early_shutdown
        .as_ref()
        .map(|_| Copier::new(session.endpoint(), session.endpoint(), txn, &out))
        .transpose()?;
    let target_partitions = match existing {
        Some(_) if !args.append && !resumes => {
            let failure = Failure::failed("topic_exists", format!("topic '{to}' already exists"));
            let hint = match txn {
                Some(_) => format!("{NO_CHECKPOINT_HINT}; {APPEND_HINT}"),
                None => format!(
                    "{APPEND_HINT}; to start over, choose another target or delete this one"
                ),
            };
            return Err(failure.hint(hint).into());
        }
        Some(existing) => {
            let has_topic_flags =
                partitions.is_some() || replicas.is_some() || !args.config.is_empty();
            // A resumed run repeats the flags of the run that created the topic.
            if has_topic_flags && !resumes {
                let failure = Failure::usage(format!(
                    "topic '{to}' already exists: -p, -r and -c apply only to a new topic"
                ));
                return Err(failure.hint(format!("omit them; {APPEND_HINT}")).into());
            }
            if !args.no_records {
                let hint =
                    "add the schemas with 'klog schema register' instead, which assigns unused ids";
                check_schema_conflicts(
                    session.endpoint(),
                    &source,
                    session.endpoint(),
                    &existing,
                    hint,
                )?;
            }
            if txn.is_some() && !resumes {
                out.info(format!(
                    "copying all of {from}: found no earlier run with this transactional id"
                ));
            }
            existing.partitions.len()
        }
        None => {
            if let Some(other) = other_target(
                &fetch_checkpoints(&session, txn.filter(|_| early_shutdown.is_some()))
                    .unwrap_or_default(),
                &from,
                &to,
            ) {
                out.warn(format!(
                    "this transactional id tracked the copy of {from} to {other}, which can no \
                     longer be resumed; use one id per target"
                ));
            }
            let count = partitions.unwrap_or(i32::try_from(source.partitions.len())?);
            let mut new = session.block_on(new_topic_like(&session.client, &source, &out))?;
            new.name = to.to_string();
            new.partitions = Some(count);
            let reassignments =
                || Reassignments::fetch(&session, [&source], session.client.config().api_timeout);
            new.replicas = replicas
                .or_else(|| i16::try_from(reassignments().replication_factor(&source)).ok());
            new.configs.extend(args.config.iter().cloned());
            for (_, outcome) in
                session.block_on(session.client.admin().create_topics(&[new], false))?
            {
                match outcome {
                    Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                        return Err(Failure::failed("topic_exists", error.to_string())
                            .hint(APPEND_HINT)
                            .into());
                    }
                    outcome => {
                        _ = outcome.map_err(|error| {
                            error::from_config_request(error, Some(ConfigScope::Topic), overrides())
                        })?
                    }
                }
            }
            let created = session.block_on(session.client.wait_for_topic(&to, 1))?;
            note_ineffective_topic_configs(&session, to.as_str(), overrides());
            created.partitions.len()
        }
    };
    if args.no_records {
        return print_summary(&from, &to, [0, 0], 0.0, None, out);
    }
    let keeps_partitions = target_partitions == source.partitions.len();
    let routes = BTreeMap::from([(from.clone(), Route { to: to.clone(), keeps_partitions })]);
    let mut shutdown = early_shutdown.unwrap_or_else(|| Shutdown::install(out))?;
    let mut copier = early_copier
        .map_or_else(|| Copier::new(session.endpoint(), session.endpoint(), txn, &out), Ok)?;
    copier.add_routes(&routes)?;
    if let Some(tp) = tps.first().filter(|_| earlier.is_some()) {
        copier.verify_coordinator(tp)?;
    }
    // Read the checkpoints again now that earlier producers are fenced. The last transaction of a
    // previous run may just have committed.
    let before = matching_checkpoints(&fetch_checkpoints(&session, earlier)?, &session, &to);
    // Every run commits an offset for each source partition.
    let earlier_count = before.keys().filter(|tp| tp.topic == from).count();
    if earlier_count > 0 && keeps_partitions != (earlier_count == target_partitions) {
        out.warn(format!(
            "{from} has gained partitions since the last run: a key may now map to a different \
             partition of {to}"
        ));
    }
    check_filter(&before, &from, filter.hash)?;
    copier.filter_hash = filter.hash;
    let isolation: Isolation = session.client.config().consumer.isolation;
    let ends = session.watermarks_at(&tps, isolation)?.require_all()?;
    ends.warn_open_transactions(written.end_offsets(), "copied", &out);
    for (tp, committed) in &before {
        let Some((start, end)) = ends.of(tp) else { continue };
        // A recreated source cannot cause this, because its old checkpoints were filtered out.
        if end < committed.offset {
            return Err(source_truncated(tp, committed.offset).into());
        }
        offsets::warn_skipped(&out, tp, committed.offset..start, None);
    }
    let offset_maps =
        txn.map_or(Ok(BTreeMap::new()), |id| offset_maps_of(&session, id, &before, &to))?;
    // A start that is relative to the log applies only to the first run. Later it would skip
    // records.
    let start = filter.range.from.filter(|start| {
        earlier_count == 0 || matches!(start, OffsetExpr::At(_) | OffsetExpr::Time(_))
    });
    let ranges = session.block_on(time_range::resolve(
        &session.client,
        OffsetRange { from: start, ..filter.range },
        &ends,
        &out,
    ))?;
    let begin = |tp: &TopicPartition, start: Offset| {
        before.get(tp).map_or(start, |committed| committed.offset.max(start))
    };
    let range = |tp: &TopicPartition| {
        ranges.get(tp).map(|range| (begin(tp, range.start), begin(tp, range.end)))
    };
    let total: i64 = tps.iter().filter_map(range).map(|(start, end)| (end - start).get()).sum();
    let epoch = |tp: &TopicPartition, at: Offset| {
        before.get(tp).filter(|committed| committed.offset == at)?.epoch
    };
    let assignment = |tp: &TopicPartition| {
        range(tp).map(|(at, end)| (tp.clone(), Position::resumed(at, epoch(tp, at)), Some(end)))
    };
    // Partitions with nothing to copy are needed only for their checkpoints.
    let is_wanted = |(_, start, end): &(TopicPartition, Position, Option<Offset>)| {
        txn.is_some() || *end != start.offset()
    };
    let positions: Vec<_> = tps.iter().filter_map(assignment).filter(is_wanted).collect();
    copier.assign(&positions, &offset_maps, &as_of)?;
    if txn.is_some() {
        // The first checkpoint tells later runs that this copy owns the target.
        copier.next_transaction()?;
    }
    if !resumes {
        let explicit: Vec<&str> = overrides().map(|(name, _)| name).collect();
        warn_lower_retention(&session, &source, (&to, target_partitions), &explicit, out);
    }
    let start_time = Instant::now();
    let mut predicate = filter.predicate();
    let mut progress = out.progress(
        "copied",
        u64::try_from(total).ok().filter(|_| predicate.is_none()),
        Unit::Records,
    );
    let outcome = copier.run_until(&mut shutdown.token, None, predicate.as_deref_mut(), |stored| {
        progress.set(stored)
    });
    let outcome = match outcome.and_then(|outcome| copier.checkpoint().map(|_| outcome)) {
        Ok(outcome) => outcome,
        Err(error) => {
            let is_gone = matches!(error.kind, ToolErrorKind::TargetDeleted);
            let left = (!is_gone).then(|| describe_leftovers(&to, txn, copier.stored()));
            copier.abort();
            let Some(ClientError::Remade { .. }) = error.client_error() else {
                left.into_iter().for_each(|left| out.warn(left));
                return Err(error.into());
            };
            let hint = format!(
                "to copy the recreated topic, first run 'klog topic delete {to}'; {APPEND_HINT}"
            );
            return Err(error.hint(hint).into());
        }
    };
    progress.clear();
    copier.refresh_targets(offsets::BEST_EFFORT_TIMEOUT);
    if !copier.topics_with_deleted_target().is_empty() {
        return Err(target_deleted(&to).into());
    }
    let interrupted = (outcome != CopyOutcome::Done).then(|| {
        let failure = Failure::interrupted(format!(
            "interrupted before the end of {from}: the copy is incomplete"
        ));
        match txn {
            Some(_) => failure.hint("run the same command again to resume"),
            None => failure.hint(format!(
                "{}; only a copy with --txn can resume",
                describe_leftovers(&to, None, copier.stored())
            )),
        }
    });
    print_summary(
        &from,
        &to,
        [copier.stored(), copier.bytes],
        start_time.elapsed().as_secs_f64(),
        interrupted,
        out,
    )
}

/// Returns the config with the client properties for copying records.
pub(super) fn client_config(ctx: &Context) -> anyhow::Result<SessionConfig> {
    let mut config = session::config_with(
        ctx,
        CommandProperties { defaults: &[], required: CLIENT_PROPERTIES },
    )?;
    // Partition by key, so that the records of a key stay in order. A profile may still choose the
    // hash function.
    let is_explicit = ctx.connection.property("partitioner").is_some();
    if !is_explicit
        && matches!(config.client.producer.partitioner, Partitioner::Random | Partitioner::Sticky)
    {
        config.client.producer.partitioner = Partitioner::Murmur2;
    }
    Ok(config)
}

pub(super) fn connect(config: SessionConfig) -> anyhow::Result<Session> {
    let session = Session::open_parallel(config)?;
    require_acks(session.endpoint())?;
    session.prefer_current();
    Ok(session)
}

/// Fails if earlier runs used another filter. The checkpoints are already past the records that it
/// left out.
fn check_filter(
    checkpoints: &Checkpoints,
    from: &TopicName,
    hash: Option<u64>,
) -> Result<(), Failure> {
    let mut own = checkpoints
        .iter()
        .filter(|(tp, _)| tp.topic == *from)
        .filter_map(|(_, at)| CopyCheckpoint::decode(&at.metadata));
    if own.all(|checkpoint| checkpoint.filter_hash == hash) {
        return Ok(());
    }
    let message = format!(
        "cannot resume the copy of {from}: earlier runs with this transactional id used a \
         different filter"
    );
    Err(Failure::failed("filter_changed", message)
        .hint("repeat their -o, --grep, --jq and -s, or start a new copy with another --txn"))
}

/// Warns about configs with which the target retains less than the source, unless the user set
/// them. `count` is the target's partition count. Time-based retention is checked as the records
/// are copied.
fn warn_lower_retention(
    session: &Session,
    source: &TopicInfo,
    (to, count): (&TopicName, usize),
    explicit: &[&str],
    out: Output,
) {
    const BYTES: &str = "retention.bytes";
    let from = &source.name;
    let [sources, targets] = [from, to]
        .map(|topic| try_describe(session.endpoint(), [topic]).pop().flatten().unwrap_or_default());
    // The limit applies per partition.
    let capacity = |entries, count: usize| {
        Some(u128::from(value_in(entries, BYTES)?.parse::<u64>().ok()?) * count as u128)
    };
    let source_capacity = capacity(&sources, source.partitions.len()).unwrap_or(u128::MAX);
    let target_capacity = capacity(&targets, count).unwrap_or(u128::MAX);
    let is_smaller = target_capacity < source_capacity
        && !sources.is_empty()
        && policy_of(&targets).contains("delete");
    let lower = lower_limits(&targets, &sources)
        .map(|(entry, ..)| entry.name.as_str())
        .filter(|name| !name.starts_with("retention."));
    for name in lower.chain(is_smaller.then_some(BYTES)).filter(|name| !explicit.contains(name)) {
        let value = value_in(&targets, name).unwrap_or_default();
        let partitions = count_of(count as u64, "partition");
        out.warn(format!(
            "target topic '{to}' has {name}={value} with {partitions} and may delete records that \
             {from} retains"
        ));
    }
}

/// Describes the state of the target after a failed run.
fn describe_leftovers(to: &TopicName, txn: Option<&str>, stored_count: u64) -> String {
    match (txn, stored_count) {
        (Some(_), _) => format!(
            "{to} keeps the committed records; run the same command again to end any open \
             transaction and resume"
        ),
        (None, 0) => format!(
            "{to} was kept and may contain records from this run; --append would duplicate them"
        ),
        (None, _) => {
            format!(
                "{to} was kept with at least {} from this run, which --append would duplicate",
                count_of(stored_count, "record")
            )
        }
    }
}

/// Fetches the offsets that earlier runs with this transactional id committed.
fn fetch_checkpoints(session: &Session, id: Option<&str>) -> Result<Checkpoints, ClientError> {
    id.map_or(Ok(Checkpoints::new()), |id| {
        session.block_on(session.client.admin().group_offsets(id, None))
    })
}

/// Returns another target to which earlier runs copied this source. An id has one offset per
/// partition, so runs that alternate between two targets would each copy everything again.
fn other_target(checkpoints: &Checkpoints, from: &TopicName, to: &TopicName) -> Option<TopicName> {
    let decoded = checkpoints
        .iter()
        .filter(|(tp, _)| tp.topic == *from)
        .filter_map(|(_, committed)| CopyCheckpoint::decode(&committed.metadata));
    decoded.map(|checkpoint| checkpoint.to).find(|target| target != to)
}

/// Returns the checkpoints that belong to this source and target.
fn matching_checkpoints(
    checkpoints: &Checkpoints,
    session: &Session,
    to: &TopicName,
) -> Checkpoints {
    let mut positions = checkpoints.clone();
    let cluster = session.client.cluster();
    positions.retain(|tp, committed| {
        // Older klog versions stored no topic ids, or only the target's.
        CopyCheckpoint::decode(&committed.metadata).is_some_and(|checkpoint| {
            checkpoint.to == *to
                && !cluster.is_recreated(to, checkpoint.target)
                && !cluster.is_recreated(&tp.topic, checkpoint.source)
        })
    });
    positions
}

/// Returns where the copied records end in the target. Fails if the target has lost some, for
/// example in an unclean election, because resuming would leave a gap.
fn offset_maps_of(
    session: &Session,
    id: &str,
    before: &Checkpoints,
    to: &TopicName,
) -> anyhow::Result<BTreeMap<TopicPartition, (Offset, OffsetMap)>> {
    let ending = |at: &CommittedOffset| {
        Some((
            at.offset,
            OffsetMap::ending_at(at.offset, CopyCheckpoint::decode(&at.metadata)?.end_min?),
        ))
    };
    let offset_maps =
        before.iter().filter_map(|(tp, at)| Some((tp.clone(), ending(at)?))).collect_map();
    let targets: Vec<_> = offset_maps
        .keys()
        .map(|tp| TopicPartition { topic: to.clone(), partition: tp.partition })
        .collect();
    // Several source partitions may map to one target partition.
    let ends = session.watermarks(&Vec::from_iter(BTreeSet::from_iter(targets.clone())))?;
    for (target, (source, (_, offset_map))) in targets.iter().zip(&offset_maps) {
        if ends.of(target).is_some_and(|(_, end)| end < offset_map.end_min()) {
            let reset = format!(
                "klog group reset {} -t {}:{} --to OFFSET",
                shell_quote(id),
                source.topic,
                source.partition
            );
            let hint = format!(
                "to start over, run 'klog topic delete {to}'; to choose where to resume, run: \
                 {reset}"
            );
            return Err(target_truncated(target, offset_map.end_min()).hint(hint).into());
        }
    }
    Ok(offset_maps)
}

/// Prints the summary. `interrupted` is set if a signal stopped the copy.
fn print_summary(
    from: &TopicName,
    to: &TopicName,
    [records, bytes]: [u64; 2],
    seconds: f64,
    interrupted: Option<Failure>,
    out: Output,
) -> anyhow::Result<()> {
    if out.json {
        let mut object = json!({ "from": from.as_str(), "to": to.as_str(), "records": records, "bytes": bytes, "seconds": seconds });
        if let Some(interrupted) = &interrupted {
            object["errors"] = json!([out.error_json(interrupted)]);
        }
        out.print_json(&object)?;
    } else {
        interrupted.iter().for_each(|failure| out.error(failure));
        out.info(format!(
            "{}, {} from {from} to {to} in {seconds:.2} s",
            count_of(records, "record"),
            format_size(bytes)
        ));
    }
    if interrupted.is_none() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
