//! `klog topic copy`.

use std::time::{Duration, Instant};

use klog::client::{ClientError, ErrorCode, NewTopic, Partitioner, TopicInfo};
use klog::internal::config::Scope as ConfigScope;
use klog::internal::tools::admin::retention::LossCheck;
use klog::internal::tools::admin::topic_config::{effective, overrides};
use klog::internal::tools::copy::resume::{CopyParams, CopyPlan, ResumeError};
use klog::internal::tools::copy::{
    CLIENT_PROPERTIES, Copier, CopyOutcome, check_schema_conflicts, require_acks, target,
    target_deleted,
};
use klog::internal::tools::{ToolError, ToolErrorKind, offsets};
use klog::types::TopicName;
use serde_json::json;

use super::filter::{Filter, FilterArgs};
use super::reassignments::Reassignments;
use crate::args::{self, KeyValue};
use crate::cmd::config_entry::note_ineffective_topic_configs;
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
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
    #[command(flatten)]
    safety: SafetyArgs,
}

/// The flags that `klog mirror` has too.
#[derive(clap::Args)]
pub struct SafetyArgs {
    /// Copy even if the target would lose records
    ///
    /// Without it, the copy fails if the target's configs would delete records that the source
    /// retains, or replace their timestamps. It also exits with 1 if the source has deleted records
    /// before they were copied.
    #[arg(long)]
    pub allow_loss: bool,
    #[command(flatten)]
    pub wait: SourceWaitArgs,
}

/// The flag of the subcommands that first wait until their source can be read to its end.
#[derive(clap::Args)]
pub struct SourceWaitArgs {
    /// Wait for open transactions [default: 30s]
    ///
    /// A transaction that is open at the start hides all later records of its partition. The
    /// command fails if it is still open after this time.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
}

impl SourceWaitArgs {
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }
}

impl CopyArgs {
    /// Returns the values of `-c`.
    fn overrides(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.config.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("copy", "Copy a topic's configs and records to another topic", run)
        .details(
            "Keys, values, headers and timestamps are preserved. Records keep their partition if \
             both topics have the same partition count, and their compression codec unless -X \
             compression.type is set. A new target gets the source's configs, except those that \
             would replace or reject timestamps.\n\n\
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
                "klog topic copy orders large --where '.value.total > 100'",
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
    let name = |text: &str| TopicName::new(text).map_err(ClientError::from);
    let from = name(&args.from)?;
    let to = name(&args.to)?;
    if from == to {
        return Err(Failure::usage("cannot copy a topic to itself").into());
    }

    let mut filter = Filter::new(&args.filter, ctx)?;
    if txn.is_some() && filter.has_relative_time {
        let failure = Failure::usage(
            "cannot use a relative time with --txn: a later run would select different records",
        );
        return Err(failure.hint("write the time as a date, such as -o @2026-01-31T12:00").into());
    }

    let session = connect(client_config(ctx)?)?;
    crate::cmd::pipeline::narrow(&mut filter.pipeline, &session, from.as_str())?;
    let endpoint = session.endpoint();
    let params = CopyParams {
        from: &from,
        to: &to,
        txn,
        range: filter.range,
        filter_hash: filter.hash,
        copies_records: !args.no_records,
        timeout: args.safety.wait.timeout(),
    };
    let plan = CopyPlan::new(endpoint, params, &out).map_err(explain)?;
    if let Some(existing) = &plan.existing_target {
        check_existing_target(&session, &args, &plan, existing)?;
    }
    plan.wait_for_source()?;

    let mut early = None;
    if txn.is_some() && plan.existing_target.is_none() && !args.no_records {
        // Defer signals from creating the target until the first checkpoint. Without a checkpoint,
        // no later run could resume.
        let shutdown = Shutdown::install(out);
        // Initialize the transactional id first, so that no target is created if it is rejected.
        let copier = Copier::new(endpoint, endpoint, txn, &out)?;
        plan.warn_other_target();
        early = Some((shutdown, copier));
    }

    let target_partitions = match &plan.existing_target {
        Some(existing) => existing.partitions.len(),
        None => create_target(&session, &args, &plan.source, &to)?.partitions.len(),
    };
    if args.no_records {
        return print_summary(&from, &to, [0, 0], 0.0, None, out);
    }

    let (mut shutdown, mut copier) = match early {
        Some((shutdown, copier)) => (shutdown?, copier),
        None => {
            let shutdown = Shutdown::install(out)?;
            (shutdown, Copier::new(endpoint, endpoint, txn, &out)?)
        }
    };
    if args.safety.allow_loss {
        copier.allow_loss();
    }
    let total = plan.start(&mut copier, target_partitions).map_err(explain)?;
    copy_records(copier, &mut shutdown, params, &filter, total, out)
}

/// Adds the code and the hint to an error of the resume logic.
fn explain(error: ResumeError) -> anyhow::Error {
    match error {
        ResumeError::OtherTarget { .. } => {
            let hint =
                format!("each target needs its own transactional id; with a new id, {APPEND_HINT}");
            Failure::failed("topic_exists", error.to_string()).hint(hint).into()
        }
        ResumeError::FilterChanged(_) => {
            let hint =
                "repeat their -o, --grep, --jq and -s, or start a new copy with another --txn";
            Failure::failed("filter_changed", error.to_string()).hint(hint).into()
        }
        ResumeError::Client(error) => error.into(),
        ResumeError::Tool(error) => error.into(),
    }
}

/// Fails unless the run may add records to a target that already exists.
fn check_existing_target(
    session: &Session,
    args: &CopyArgs,
    plan: &CopyPlan<'_>,
    existing: &TopicInfo,
) -> anyhow::Result<()> {
    let from = &plan.source.name;
    let to = &existing.name;
    if !args.append && !plan.resumes {
        let failure = Failure::failed("topic_exists", format!("topic '{to}' already exists"));
        let hint = match args.txn {
            Some(_) => format!("{NO_CHECKPOINT_HINT}; {APPEND_HINT}"),
            None => {
                format!("{APPEND_HINT}; to start over, choose another target or delete this one")
            }
        };
        return Err(failure.hint(hint).into());
    }

    let has_topic_flags =
        args.partitions.is_some() || args.replicas.is_some() || !args.config.is_empty();
    // A resumed run repeats the flags of the run that created the topic.
    if has_topic_flags && !plan.resumes {
        let failure = Failure::usage(format!(
            "topic '{to}' already exists: -p, -r and -c apply only to a new topic"
        ));
        return Err(failure.hint(format!("omit them; {APPEND_HINT}")).into());
    }

    if !args.no_records {
        let hint = "add the schemas with 'klog schema register' instead, which assigns unused ids";
        let endpoint = session.endpoint();
        check_schema_conflicts(endpoint, &plan.source, endpoint, existing, hint)?;
    }
    if !args.no_records && !args.safety.allow_loss {
        check_lossless(session, args, &plan.source, existing)?;
    }
    if args.txn.is_some() && !plan.resumes {
        session.out.info(format!(
            "copying all of {from}: found no earlier run with this transactional id"
        ));
    }
    Ok(())
}

/// Fails if the configs of an existing target would lose records or timestamps. Those of `-c` are
/// the user's choice.
fn check_lossless(
    session: &Session,
    args: &CopyArgs,
    source: &TopicInfo,
    existing: &TopicInfo,
) -> anyhow::Result<()> {
    let describe = |topic: &TopicInfo| match session.topic_configs(topic.name.as_str()) {
        Err(error) if !error.is_retriable() => Ok(Vec::new()),
        entries => entries,
    };
    let sources = describe(source)?;
    let mut targets = effective(&describe(existing)?);
    targets.retain(|name, _| args.overrides().all(|(chosen, _)| chosen != name));

    let loss = LossCheck::new(&session.client);
    let count = existing.partitions.len();
    let checked =
        session.block_on(target::check_lossless(&loss, (source, &sources), targets, count));
    Ok(checked.map_err(|error| error.context(format!("cannot copy into '{}'", existing.name)))?)
}

/// Creates the target like the source, except for `-p`, `-r` and `-c`.
fn create_target(
    session: &Session,
    args: &CopyArgs,
    source: &TopicInfo,
    to: &TopicName,
) -> anyhow::Result<TopicInfo> {
    let count = args.partitions.unwrap_or(i32::try_from(source.partitions.len())?);
    let sources = session.block_on(target::source_configs(&session.client, &source.name))?;
    let mut configs = if args.no_records && !sources.is_empty() {
        overrides(&sources)
    } else {
        // Both topics inherit the same defaults.
        target::new_target_configs(&source.name, &sources, &sources, &session.out)
    };
    let target_count = usize::try_from(count).unwrap_or(0);
    target::keep_capacity(&sources, &mut configs, source.partitions.len(), target_count);
    let mut new = NewTopic {
        name: to.to_string(),
        partitions: Some(count),
        replicas: args.replicas,
        configs,
        ..NewTopic::default()
    };
    if new.replicas.is_none() {
        let reassignments =
            Reassignments::fetch(session, [source], session.client.config().api_timeout);
        new.replicas = i16::try_from(reassignments.replication_factor(source)).ok();
    }
    new.configs.extend(args.config.iter().cloned());

    let outcomes = session.block_on(session.client.admin().create_topics(&[new], false))?;
    for (_, outcome) in outcomes {
        let Err(error) = outcome else { continue };
        if error.code() == Some(ErrorCode::TopicAlreadyExists) {
            return Err(Failure::failed("topic_exists", error.to_string())
                .hint(APPEND_HINT)
                .into());
        }
        return Err(
            error::from_config_request(error, Some(ConfigScope::Topic), args.overrides()).into()
        );
    }

    let created = session.block_on(session.client.wait_for_topic(to, 1))?;
    note_ineffective_topic_configs(session, to.as_str(), args.overrides());
    Ok(created)
}

/// Copies the `total` offsets that are assigned to `copier`, and prints the summary.
fn copy_records(
    mut copier: Copier<'_>,
    shutdown: &mut Shutdown,
    params: CopyParams<'_>,
    filter: &Filter,
    total: i64,
    out: Output,
) -> anyhow::Result<()> {
    let CopyParams { from, to, txn, .. } = params;
    let start_time = Instant::now();
    let mut predicate = filter.predicate();
    let expected = if predicate.is_none() { u64::try_from(total).ok() } else { None };
    let mut progress = out.progress("copied", expected, Unit::Records);

    let copied = copier.run_until(&mut shutdown.token, None, predicate.as_deref_mut(), |stored| {
        progress.set(stored)
    });
    let outcome = match copied {
        Ok(outcome) => outcome,
        Err(error) => return Err(abort(copier, error, params, out).into()),
    };
    if let Err(error) = copier.checkpoint() {
        return Err(abort(copier, error, params, out).into());
    }
    progress.clear();

    copier.refresh_targets(offsets::BEST_EFFORT_TIMEOUT);
    if !copier.topics_with_deleted_target().is_empty() {
        return Err(target_deleted(to).into());
    }

    let interrupted = (outcome != CopyOutcome::Done).then(|| {
        let failure = Failure::interrupted(format!(
            "interrupted before the end of {from}: the copy is incomplete"
        ));
        match txn {
            Some(_) => failure.hint("run the same command again to resume"),
            None => failure.hint(format!(
                "{}; only a copy with --txn can resume",
                describe_leftovers(to, None, copier.stored())
            )),
        }
    });
    let seconds = start_time.elapsed().as_secs_f64();
    let gap = copier.take_incomplete().into_values().next().map(Failure::from);
    print_summary(from, to, [copier.stored(), copier.bytes], seconds, interrupted.or(gap), out)
}

/// Aborts a failed copy and says what it has left in the target. Returns the error to report.
fn abort(copier: Copier<'_>, error: ToolError, params: CopyParams<'_>, out: Output) -> ToolError {
    let CopyParams { to, txn, .. } = params;
    let stored_count = copier.stored();
    copier.abort();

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

/// Prints the summary. `interrupted` is set if a signal stopped the copy.
fn print_summary(
    from: &TopicName,
    to: &TopicName,
    [records, bytes]: [u64; 2],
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
        if let Some(incomplete) = &incomplete {
            object["errors"] = json!([out.error_json(incomplete)]);
        }
        out.print_json(&object)?;
    } else {
        if let Some(failure) = &incomplete {
            out.error(failure);
        }
        out.info(format!(
            "{}, {} from {from} to {to} in {seconds:.2} s",
            count_of(records, "record"),
            format_size(bytes)
        ));
    }
    if incomplete.is_none() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
