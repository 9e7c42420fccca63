//! `klog topic copy`.

mod args;
mod clusters;
mod deletions;
mod fields;
mod preview;
mod target;
mod transform;

use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{ClientError, ErrorCode, TopicInfo};
use klog::internal::tools::copy::resume::{CopyParams, CopyPlan, ResumeError};
use klog::internal::tools::copy::{Copier, CopyOutcome, Transform};
use klog::internal::tools::read::pipeline::{Map, OnError};
use klog::internal::tools::{ToolError, ToolErrorKind};
use klog::types::TopicName;
use serde_json::json;

use self::args::CopyArgs;
pub use self::args::{SafetyArgs, SourceWaitArgs};
pub use self::clusters::{Clusters, UNLIMITED_DELIVERY, client_config, connect};
use self::deletions::Deletions;
use self::target::{APPEND_HINT, NewTarget};
use self::transform::{RecordTransform, Registries};
use super::filter::Filter;
use crate::cmd::pipeline;
use crate::cmd::serializer::RAW;
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{count_of, format_size};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session;
use klog::internal::tools::write::job::Totals;

pub fn command() -> Subcommand {
    Subcommand::new("copy", "Copy or transform a topic, also to another cluster", run)
        .details(
            "Keys, values, headers and timestamps are preserved, unless --map edits them. Records \
             keep their partition if both topics have the same partition count, and their \
             compression codec unless -X compression.type is set. A new target gets the source's \
             configs, except those that would replace or reject timestamps.\n\n\
             With --txn, each record is copied exactly once, even if the copy is stopped, killed \
             or repeated. The source offsets are committed in the same transactions as the \
             records, to a topic of the target cluster, and never expire. Its name starts with \
             __klog-progress-, unless --progress-topic gives another. \
             Within one cluster, the group ID gets them too. Use a different ID for each target. \
             A later run must repeat the same filters and --map.\n\n\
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
                "klog topic copy orders paid --where .value.paid --txn paid --follow",
                "Keep copying the records that match, exactly once",
            ),
            (
                "klog topic copy users --to dev --map 'del(.value.email)'",
                "Copy to the cluster 'dev', without a field",
            ),
        ])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "read"), (Resource::Txn, "write")])
        .topic_acl_note(
            " (on the source, and 'describe-configs' to copy its configs); the target needs 'create \
             write', and with --txn its progress topic needs 'create read write'",
        )
        .complete("from", Names::Topics)
}

fn run(mut args: CopyArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let unspecified_schemas = [args.key_schema.is_none(), args.value_schema.is_none()];
    args.key_schema.take_if(|schema| schema == RAW);
    args.value_schema.take_if(|schema| schema == RAW);
    args.to = args.to_topic.take().unwrap_or_else(|| args.from.clone());
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let from = name(&args.from)?;
    let to = name(&args.to)?;
    let progress_topic = args.progress_topic.as_deref().map(name).transpose()?;
    let dead_letter = args.dead_letter.as_deref().map(name).transpose()?;
    if from == to && args.to_cluster.is_none() {
        return Err(Failure::usage("cannot copy a topic to itself").into());
    }

    let target_ctx = match &args.to_cluster {
        Some(cluster) => Some(session::target::context(ctx, cluster)?),
        None => None,
    };
    // The first call decides. A hint that deletes or changes a topic means the target, whose name
    // the source may have too.
    target_ctx.as_ref().unwrap_or(ctx).repeat_broker_flags_in_hints();
    if dead_letter.is_some() {
        // The transform turns each skipped record into a dead letter.
        args.filter.pipeline.on_error = Some(OnError::Skip);
    }
    let mut filter = transform::parse_filter(&args, ctx)?;
    check_range(&args, &filter)?;
    let registries = Registries::find(&args, ctx, target_ctx.as_ref())?;

    let clusters = Clusters::connect(&args, ctx, target_ctx.as_ref())?;
    let mut params = CopyParams {
        from: &from,
        to: &to,
        txn: args.txn.as_deref(),
        progress_topic: progress_topic.as_ref(),
        dead_letter: dead_letter.as_ref(),
        range: filter.range,
        filter_hash: filter.hash,
        released_filter_hashes: filter.released_hashes,
        edits_keys: filter.pipeline.map.is_some() || registries.are_different(),
        merges_keys: filter.pipeline.map.as_ref().is_some_and(Map::names_key),
        is_dry_run: args.dry_run,
        copies_records: !args.no_records,
        appends: args.append,
        follows: args.follow,
        allows_loss: args.safety.allow_loss,
        names_partitioner: ctx.connection.property("partitioner").is_some(),
        unspecified_schemas,
        schema_ids: registries.schema_ids,
        timeout: args.safety.wait.timeout(),
    };
    let find = || clusters.source.block_on(clusters.source.client.refresh_topic(&from, false));
    let source = match find() {
        Err(ClientError::UnknownTopic { .. }) if args.follow && !out.dry_run => {
            // A mistake in the other topics must not stay hidden during the wait.
            let name = from.clone();
            let awaited = TopicInfo { name, id: None, internal: false, partitions: Vec::new() };
            plan_copy(awaited, params, &clusters, &args)?;
            args.service.serve_early(out)?;
            // All records of the new topic are newer than the start.
            filter.range.from.take_if(|start| start.counts_from_end());
            params.range = filter.range;
            clusters.source.await_topic(Duration::MAX, |_| Ok(find()?))
        }
        found => found.map_err(anyhow::Error::from),
    };
    let source = source.map_err(|error| clusters.source_error(error))?;
    pipeline::narrow(&mut filter.pipeline, &clusters.source, from.as_str())?;
    let mut plan = plan_copy(source, params, &clusters, &args)?;
    if let Some(existing) = &plan.existing_target {
        target::check_contents(&clusters, &args, &plan, existing)?;
    }
    plan.wait_for_source().map_err(|error| clusters.source_error(error.into()))?;

    fields::check(&plan, &filter, &clusters.source)?;
    transform::set_schemas(&mut filter, &args, target_ctx.as_ref().unwrap_or(ctx))?;
    if args.dry_run {
        return preview::print(&plan, &mut filter, clusters.source.endpoint(), &args, ctx);
    }
    let translates = !plan.shares_cluster || args.to_registry.is_some();
    let mut transform =
        RecordTransform::new(&filter, translates.then_some(&registries), &args, out);

    let new_target = match &plan.existing_target {
        Some(_) => None,
        None => Some(NewTarget::like(&plan.source, &to, &clusters, &args)?),
    };
    if args.no_records {
        if let Some(new_target) = new_target {
            new_target.create(&clusters, &args)?;
        }
        return print_summary(&from, &to, Totals::default(), 0.0, None, out);
    }

    args.service.run(args.follow, &format!("copying {from} to {to}"), out, || {
        let (copier, total) =
            start(&mut plan, new_target, transform.as_mut(), &filter, &clusters, &args)?;
        copy_records(&mut plan, copier, transform, (params, total), out)
    })
}

/// Makes the plan, and the checks that need only the name of the source.
fn plan_copy<'a>(
    source: TopicInfo,
    params: CopyParams<'a>,
    clusters: &'a Clusters,
    args: &CopyArgs,
) -> anyhow::Result<CopyPlan<'a>> {
    let source = (clusters.source.endpoint(), source);
    let plan = CopyPlan::new(source, clusters.target().endpoint(), params, &clusters.source.out);
    let plan = plan.map_err(explain)?;
    if let Some(existing) = &plan.existing_target {
        target::check_existing(clusters, args, &plan, existing)?;
    }
    plan.dead_letter_target().map_err(|error| clusters.source_error(error.into()))?;
    Ok(plan)
}

/// Fences earlier runs, and creates the target. Returns the copier and its number of offsets.
fn start<'a>(
    plan: &mut CopyPlan<'a>,
    new_target: Option<NewTarget<'_>>,
    transform: Option<&mut RecordTransform<'_>>,
    filter: &Filter,
    clusters: &Clusters,
    args: &CopyArgs,
) -> anyhow::Result<(Copier<'a>, i64)> {
    let shutdown = signals::install(clusters.source.out)?;
    let replicas = match &plan.existing_target {
        Some(existing) if args.txn.is_some() => {
            target::replication_factor(clusters.target(), existing)
        }
        Some(_) | None => new_target.as_ref().and_then(|new| new.topic.replicas),
    };
    let mut copier = plan.copier(replicas, &shutdown)?;
    let mut has_deletions = false;
    if let Some(transform) = transform {
        transform.deletions = Deletions::new(filter, (&mut *plan, &mut copier), clusters, args)?;
        has_deletions = transform.deletions.is_some();
    }
    let target = match new_target {
        Some(new_target) => new_target.create(clusters, args)?,
        None => target::reuse(clusters, args, plan)?,
    };
    if has_deletions && args.txn.is_some() && !plan.resumes && !args.append {
        let context =
            format!("cannot read '{}', whose keys a later run needs for its tombstones", args.to);
        plan.check_readable(&target).context(context)?;
    }
    let total = plan.start(&mut copier, &target).map_err(explain)?;
    Ok((copier, total))
}

fn check_range(args: &CopyArgs, filter: &Filter) -> Result<(), Failure> {
    if args.txn.is_some() && filter.has_relative_time {
        let failure = Failure::usage(
            "cannot use a relative time with --txn: a later run would select different records",
        );
        return Err(failure.hint("write the time as a date, such as -o @2026-01-31T12:00"));
    }
    if args.follow && filter.range.to.is_some() {
        let failure = Failure::usage("cannot use --follow with a range that has an end");
        return Err(failure.hint("give -o only a start"));
    }
    Ok(())
}

/// Adds the code and the hint to an error of the resume logic.
fn explain(error: ResumeError) -> anyhow::Error {
    match error {
        ResumeError::OtherTarget { .. } => {
            let hint =
                format!("each target needs its own transactional id; with a new id, {APPEND_HINT}");
            Failure::failed(Code::Kafka(ErrorCode::TopicAlreadyExists), error.to_string())
                .hint(hint)
                .into()
        }
        ResumeError::FilterChanged(_) => {
            let hint = "repeat their filters, --map and the variables that it reads, or start a new copy \
                 with another --txn";
            Failure::failed(Code::FilterChanged, error.to_string()).hint(hint).into()
        }
        ResumeError::Client(error) => error.into(),
        ResumeError::Tool(error) => error.into(),
    }
}

/// Copies the `total` offsets that are assigned to `copier`, and prints the summary.
fn copy_records<'a>(
    plan: &mut CopyPlan<'a>,
    mut copier: Copier<'a>,
    mut transform: Option<RecordTransform<'_>>,
    (params, total): (CopyParams<'_>, i64),
    out: Output,
) -> anyhow::Result<()> {
    let CopyParams { from, to, txn, follows, filter_hash, .. } = params;
    let start_time = Instant::now();
    let expected = if filter_hash.is_none() && !follows { u64::try_from(total).ok() } else { None };
    let mut progress = out.progress("copied", expected, Unit::Records);

    let stage = transform.as_mut().map(|transform| transform as &mut dyn Transform);
    let copied = plan.run(&mut copier, stage, &mut |stored| progress.set(stored));
    progress.clear();
    let totals = copier.totals();
    copier.close();
    let (outcome, gap) = match copied {
        Ok(copied) => copied,
        Err(error) => return Err(explain_failure(error, totals.records, params, out).into()),
    };

    // A signal is the normal end of --follow.
    let interrupted = (outcome != CopyOutcome::Done && !follows).then(|| {
        let failure = Failure::interrupted(format!(
            "interrupted before the end of {from}: the copy is incomplete"
        ));
        match txn {
            Some(_) => failure.hint("run the same command again to resume"),
            None => failure.hint(format!(
                "{}; only a copy with --txn can resume",
                describe_leftovers(to, None, totals.records)
            )),
        }
    });
    let seconds = start_time.elapsed().as_secs_f64();
    let incomplete = interrupted.or(gap.map(Failure::from));
    print_summary(from, to, totals, seconds, incomplete, out)
}

/// Says what a failed copy has left in the target. Returns the error to report.
fn explain_failure(
    error: ToolError,
    stored_count: u64,
    params: CopyParams<'_>,
    out: Output,
) -> ToolError {
    let CopyParams { to, txn, .. } = params;
    if let Some(ClientError::TopicRecreated { .. }) = error.client_error() {
        return error.hint(format!(
            "to copy the recreated topic, first run 'klog topic delete {to}'; {APPEND_HINT}"
        ));
    }
    if !matches!(error.kind, ToolErrorKind::TargetDeleted) {
        out.warn(describe_leftovers(to, txn, stored_count));
    }
    error
}

/// Describes the state of the target after a failed run.
fn describe_leftovers(to: &TopicName, txn: Option<&str>, stored_count: u64) -> String {
    match (txn, stored_count) {
        (Some(_), _) => format!(
            "{to} keeps the committed records; run the same command again to end any open \
             transaction and resume"
        ),
        (None, 0) => format!(
            "{to} was kept; the copy can run again, unless {to} has a record that was not acknowledged"
        ),
        (None, _) => {
            format!(
                "{to} was kept with at least {} from this run, which --append would duplicate",
                count_of(stored_count, "record")
            )
        }
    }
}

/// Prints the summary. `interrupted` is set if a signal stopped the copy.
fn print_summary(
    from: &TopicName,
    to: &TopicName,
    Totals { records, bytes, dead_letters }: Totals,
    seconds: f64,
    incomplete: Option<Failure>,
    out: Output,
) -> anyhow::Result<()> {
    if out.json {
        let mut object = json!({
            "from": from.as_str(),
            "to": to.as_str(),
            "records": records,
            "bytes": bytes,
            "seconds": seconds,
        });
        if dead_letters > 0 {
            object["dead_letters"] = json!(dead_letters);
        }
        if let Some(incomplete) = &incomplete {
            object["errors"] = json!([out.error_json(incomplete)]);
        }
        out.print_json(&object)?;
    } else {
        if let Some(failure) = &incomplete {
            out.error(failure);
        }
        let letters = match dead_letters {
            0 => String::new(),
            count => format!(", {}", count_of(count, "dead letter")),
        };
        out.info(format!(
            "{}, {} from {from} to {to} in {seconds:.2} s{letters}",
            count_of(records, "record"),
            format_size(bytes)
        ));
    }
    if incomplete.is_none() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
