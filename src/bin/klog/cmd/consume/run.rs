//! Connects, plans the offsets and starts the loop that the flags select.

use std::collections::{BTreeMap, BTreeSet};

use klog::client::Consumer;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::types::{TopicName, TopicPartition};

use super::args::ConsumeArgs;
use super::backlog::Backlog;
use super::committer::Committer;
use super::exec::dead_letter::DeadLetters;
use super::exec::options::ExecOptions;
use super::exec::processor::Processor;
use super::exec::{member, runner};
use super::merge::Merge;
use super::options::{AUTO_COMMIT, Options};
use super::plan::Plan;
use super::printer::Printer;
use super::reader::{Interrupted, Outcome, Reader, report_partition_error};
use super::search_progress::SearchProgress;
use super::stdout::{TrackedStdout, UNMEASURABLE};
use super::tail::TailSearch;
use super::watch::{PartitionWatcher, StallDetector};
use super::{selection, share};
use crate::context::Context;
use crate::error::{self, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals::Shutdown;
use crate::session::{self, CommandProperties, Session};

/// Default client properties: commit every second, and find new partitions quickly.
const DEFAULTS: &[(&str, &str)] =
    &[(AUTO_COMMIT, "true"), ("auto.commit.interval.ms", "1000"), ("metadata.max.age.ms", "5000")];
/// Fetch records as soon as there are any.
const FETCH_MIN_BYTES: (&str, &str) = ("fetch.min.bytes", "1");

pub fn run(args: ConsumeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let exec = ExecOptions::new(&args)?;
    let share = share::ShareOptions::new(&args, &ctx.connection)?;
    let mut options = Options::new(&args, ctx)?;
    if let Some(exec) = &exec {
        runner::check_syntax(&exec.command)?;
        exec.adapt(&mut options);
    }
    if let Some(share) = share {
        share::ShareOptions::adapt(&mut options);
        return share::run(&share, exec.as_ref(), &options, ctx);
    }

    let dead_letter = exec.as_ref().and_then(|exec| exec.dead_letter.as_ref());
    if let Some(topic) = dead_letter {
        DeadLetters::check_topic(topic, &options.subscription)?;
    }
    let session = connect(&options, dead_letter.is_some(), ctx)?;
    let dead_letters = match dead_letter.zip(options.group.as_deref()) {
        Some((topic, group)) => Some(DeadLetters::open(&session, topic, group)?),
        None => None,
    };
    let backlog = match &options.backlog {
        Some(group) => Some(Backlog::fetch(&session, group)?),
        None => None,
    };
    let topics = match &backlog {
        Some(backlog) if options.topics.is_empty() => backlog.topics(&session)?,
        Some(_) | None => selection::topics(&session, &options)?,
    };
    let mut plan = match options.tail {
        Some(_) => Plan::default(),
        None => Plan::new(&session, &options, &topics, backlog.as_ref(), out)?,
    };
    let failed = !plan.errors.is_empty();
    for error in &plan.errors {
        report_partition_error(error, out);
    }

    if options.count == Some(0) || options.tail.is_none() && plan.is_done() {
        return if failed { Err(SilentExit(FAILED).into()) } else { Ok(()) };
    }
    let search = match options.tail {
        Some(count) => Some(TailSearch::new(&session, &options, &topics, count)?),
        None => None,
    };
    let leaderless = if plan.has_end() {
        BTreeSet::new()
    } else {
        warn_leaderless(&session, &topics, &options, out)
    };

    // Nothing was consumed before this point, so a signal could terminate the process at once.
    let mut reader = open_reader(&session, &options, &plan, exec.is_some(), leaderless)?;
    reader.failed = failed;

    let outcome = session.block_on(async {
        if let Some(exec) = &exec {
            let processor = Processor::new(exec, dead_letters, options.count, out);
            return member::run(&mut reader, &options, &topics, &mut plan, processor).await;
        }
        if options.last_per_key {
            return reader.last_per_key(&plan, &options).await;
        }
        if let Some(search) = search {
            let Some(after) = reader.tail(search, &options).await? else {
                return Ok(reader.outcome());
            };
            plan = after;
        }
        // In a group, new partitions arrive through the assignment.
        if options.group.is_none() && !plan.has_end() {
            reader.watcher = Some(PartitionWatcher::new(
                &session.client,
                options.subscription.clone(),
                options.partitions.clone(),
            ));
        }
        reader.consume(&options, &topics, &mut plan).await
    });

    let is_bounded = options.exit || plan.has_end() || options.count.is_some();
    // Race: Ctrl-C also ends the reader of a pipeline, so a write may fail before the signal is
    // checked. That is not a success.
    let is_interrupted = |error: &anyhow::Error| {
        error.is::<Interrupted>()
            || (error::is_broken_pipe(error) && reader.shutdown.is_requested())
    };
    let outcome = match outcome {
        Err(error) if is_interrupted(&error) => reader.interrupted(is_bounded),
        outcome => outcome,
    };
    match session.block_on(reader.close(outcome, is_bounded))? {
        Outcome::PartlyFailed => Err(SilentExit(FAILED).into()),
        Outcome::Done => Ok(()),
    }
}

fn connect(options: &Options, writes_dead_letters: bool, ctx: &Context) -> anyhow::Result<Session> {
    // With an explicit start, or with an end and no group, a missing or deleted offset must not
    // reset to the log end.
    let resets_to_earliest = options.range.from.is_some_and(|from| from != OffsetExpr::Stored)
        || options.group.is_none()
            && (options.exit || options.range.to.is_some() || options.tail.is_some());
    let required: Vec<_> = [FETCH_MIN_BYTES]
        .into_iter()
        .chain(resets_to_earliest.then_some(("auto.offset.reset", "earliest")))
        .collect();
    let mut config =
        session::config_with(ctx, CommandProperties { defaults: DEFAULTS, required: &required })?;
    for (key, value) in &options.properties {
        config.client.set(key, value)?;
    }
    if writes_dead_letters {
        DeadLetters::require_acks(&mut config.client, ctx.out);
    }
    if options.group.is_none() && config.client.consumer.group_id.is_some() {
        return Err(Failure::usage("cannot join a group through the group.id property")
            .hint("use -g GROUP")
            .into());
    }
    let is_stored = ctx.connection.property(AUTO_COMMIT).is_none();
    if options.group.is_some() && !config.client.consumer.auto_commit && is_stored {
        ctx.out.info(format!(
            "{AUTO_COMMIT} is false in the -F file or the profile, so no offsets are committed; \
             override it with -X {AUTO_COMMIT}=true"
        ));
    }
    Session::open_parallel(config)
}

/// Creates the consumer and installs the signal handlers. `leaderless` already had a warning.
fn open_reader<'a>(
    session: &Session,
    options: &'a Options,
    plan: &Plan,
    runs_commands: bool,
    leaderless: BTreeSet<TopicPartition>,
) -> anyhow::Result<Reader<'a>> {
    let out = session.out;
    let has_explicit_start = options.range.from.is_some_and(|expr| expr != OffsetExpr::Stored);
    let mut reader = Reader {
        printer: Printer::new(options, out.headers && !runs_commands),
        formatters: Vec::new(),
        merge: options.merges_by_time.then(Merge::default),
        stdout: TrackedStdout::open(options.group.is_some())?,
        shutdown: Shutdown::install(out)?,
        consumer: session.enter(|| Consumer::new(&session.client)),
        in_group: options.group.is_some(),
        owned: BTreeSet::new(),
        first_ends: BTreeMap::new(),
        resume_notice: if has_explicit_start { options.group.clone() } else { None },
        committer: Committer::new(&session.client.config().consumer, out),
        reported_topic_ids: BTreeMap::new(),
        watcher: None,
        stalls: StallDetector::new(leaderless),
        search: SearchProgress::new(plan.total(), out),
        finished_count: runs_commands.then_some(0),
        failed: false,
        out,
    };
    if runs_commands || !options.is_search() {
        reader.search.clear();
    }
    if reader.in_group && !runs_commands && !reader.stdout.is_measurable() {
        out.warn(format!("the last 1 MiB of output will not be committed: {UNMEASURABLE}"));
    }
    reader.consumer.show_control(options.control);
    Ok(reader)
}

/// Warns about partitions without a leader, which follow mode waits for. Returns those partitions.
fn warn_leaderless(
    session: &Session,
    topics: &[TopicName],
    options: &Options,
    out: Output,
) -> BTreeSet<TopicPartition> {
    let cluster = session.client.cluster();
    let mut reported = BTreeSet::new();
    let is_selected = |index: i32| {
        options.partitions.as_ref().is_none_or(|partitions| partitions.contains(&index))
    };
    for topic in topics.iter().filter_map(|name| cluster.topics.get(name)) {
        for partition in topic
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_none() && is_selected(partition.index.get()))
        {
            let tp = topic.tp(partition);
            out.warn(format!("{tp} has no leader; waiting for one"));
            reported.insert(tp);
        }
    }
    reported
}
