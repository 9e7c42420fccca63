//! Connects, plans the offsets and starts the loop of the mode.

use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::read::pipeline::{GroupMasks, Progress};
use klog::internal::tools::read::source::{Plan, PlanParams};
use klog::internal::tools::read::survey;
use klog::types::TopicName;

use super::args::ConsumeArgs;
use super::backlog::Backlog;
use super::exec::dead_letter::DeadLetters;
use super::exec::feed::Feed;
use super::exec::member;
use super::exec::processor::Processor;
use super::exec::runner::Runner;
use super::mode::Mode;
use super::options::{AUTO_COMMIT, Options};
use super::reading::Reading;
use super::sink::Sink;
use super::tail::TailSearch;
use super::{last_per_key, poll, processed, selection, share, watcher_process};
use crate::cmd::pipeline::{check_names, narrow};
use crate::context::Context;
use crate::error::{self, FAILED, Failure, SilentExit};
use crate::session::{self, CommandProperties, Session};

/// Default client properties: commit every second, and find new partitions quickly.
const DEFAULTS: &[(&str, &str)] =
    &[(AUTO_COMMIT, "true"), ("auto.commit.interval.ms", "1000"), ("metadata.max.age.ms", "5000")];
/// Fetch records as soon as there are any.
const FETCH_MIN_BYTES: (&str, &str) = ("fetch.min.bytes", "1");

pub fn run(args: ConsumeArgs, ctx: &Context) -> anyhow::Result<()> {
    let mode = Mode::new(&args, &ctx.connection)?;
    if let Some(pipe) = watcher_process::watched_pipe() {
        return watcher_process::run(pipe, &mode, ctx);
    }
    if mode.group().is_some() || matches!(mode, Mode::Share(..)) {
        processed::require_stdout()?;
    }
    let runner = mode.exec().map(|exec| Runner::start(exec, ctx.out)).transpose()?;
    let mut options = Options::new(&args, ctx)?;
    if let Some(exec) = mode.exec() {
        exec.adapt(&mut options);
    }
    // Someone who tails a topic needs no log.
    let is_worker = runner.is_some() && options.range.to.is_none() && options.count.is_none();
    let activity = format!("consuming {}", options.topics.join(", "));
    args.service.run(is_worker, &activity, ctx.out, || consume(&mode, runner, options, ctx))
}

fn consume(
    mode: &Mode,
    runner: Option<Runner<'_>>,
    mut options: Options,
    ctx: &Context,
) -> anyhow::Result<()> {
    if let Mode::Share(share, _) = mode {
        share::ShareOptions::adapt(&mut options);
        return share::run(share, runner.as_ref(), &mut options, ctx);
    }

    let dead_letter = mode.exec().and_then(|exec| exec.dead_letter.as_ref());
    if let Some(topic) = dead_letter {
        DeadLetters::check_topic(topic, &options.subscription)?;
    }
    let session = connect(&options, mode, dead_letter.is_some(), ctx)?;
    let dead_letters = match dead_letter.zip(mode.group()) {
        Some((topic, group)) => Some(DeadLetters::open(&session, topic, group)?),
        None => None,
    };
    let backlog = match &options.backlog {
        Some(group) => Some(Backlog::fetch(&session, group)?),
        None => None,
    };
    let group = mode.group().map(|_| selection::GroupType::Consumer);
    let topics = match &backlog {
        Some(backlog) if options.topics.is_empty() => backlog.topics(&session)?,
        Some(_) | None => selection::topics(&session, &mut options, group)?,
    };
    if let [topic] = &options.topics[..]
        && let Some(partition) = narrow(&mut options.pipeline, &session, topic)?
    {
        options.partitions = Some([partition].into());
    }
    if let Some(group) = mode.group() {
        let masks = GroupMasks::of(&options.pipeline);
        session.block_on(survey::restore_masks(&session.client, group, &masks));
    }
    check_names(&options.pipeline, &session, &topics, || match mode.group() {
        Some(group) => session.block_on(survey::group_progress(&session.client, group, &topics)),
        None => Progress::None,
    })?;
    if let Mode::Tail(count) = *mode {
        return tail(&session, &options, &topics, count);
    }

    let plan = plan(&session, &options, mode, &topics, backlog.as_ref())?;
    let is_incomplete = !plan.errors.is_empty();
    for error in &plan.errors {
        ctx.out.error(&error::from_client(error, error.to_string()));
    }
    // `--last-per-key` must still report the ranges that are gone.
    if options.count == Some(0) || plan.is_empty() && !matches!(mode, Mode::LastPerKey) {
        return if is_incomplete { Err(SilentExit(FAILED).into()) } else { Ok(()) };
    }
    let mut reading = Reading::open(&session, &options, mode)?;
    reading.is_incomplete = is_incomplete;
    if let Some(runner) = &runner {
        let mut feed = Feed::open(&options)?;
        // The processor ends with the loop, so no command is left at the final commit.
        let result = session.block_on(async {
            let processor = Processor::new(runner, dead_letters, options.count, ctx.out);
            member::run(&mut reading, &mut feed, plan, processor).await
        });
        return session.block_on(reading.close(&mut feed, result));
    }

    let mut sink = Sink::open(&reading, plan.total)?;
    let result = if matches!(mode, Mode::LastPerKey) {
        session.block_on(last_per_key::run(&mut reading, &mut sink, &plan))
    } else {
        session.block_on(poll::run(&mut reading, &mut sink, plan))
    };
    session.block_on(reading.close(&mut sink, result))
}

/// Resolves the flags to the range of each partition.
fn plan(
    session: &Session,
    options: &Options,
    mode: &Mode,
    topics: &[TopicName],
    backlog: Option<&Backlog>,
) -> anyhow::Result<Plan> {
    let in_group = mode.group().is_some();
    let reset = session.client.config().consumer.offset_reset;
    let params = PlanParams {
        partitions: &selection::partitions(session, options, topics)?,
        from: match backlog {
            Some(_) => OffsetExpr::Start,
            None => selection::start_offset(options.range, reset, in_group),
        },
        starts: &backlog.map(Backlog::starts).unwrap_or_default(),
        to: match options.range.to {
            // Nothing is read, so no transaction is waited for.
            _ if options.count == Some(0) => None,
            // A late record of a time range can be anywhere up to the log end.
            Some(OffsetExpr::Time(_)) if !in_group => Some(OffsetExpr::End),
            to => to,
        },
        in_group,
        awaits_ends: !options.exit,
        streams: !matches!(mode, Mode::LastPerKey),
        timeout: options.transaction_timeout(),
    };
    let plan = session.block_on(Plan::new(&session.client, &params, &session.out))?;
    if let Some(backlog) = backlog {
        backlog.check(session, &plan.watermarks)?;
    }
    Ok(plan)
}

fn tail(
    session: &Session,
    options: &Options,
    topics: &[TopicName],
    count: usize,
) -> anyhow::Result<()> {
    if options.count == Some(0) {
        return Ok(());
    }
    let search = TailSearch::new(session, options, topics, count)?;
    let mut reading = Reading::open(session, options, &Mode::Tail(count))?;
    let mut sink = Sink::open(&reading, None)?;
    let result = session.block_on(async {
        let Some(plan) = search.run(&mut reading, &mut sink).await? else { return Ok(()) };
        poll::run(&mut reading, &mut sink, plan).await
    });
    session.block_on(reading.close(&mut sink, result))
}

fn connect(
    options: &Options,
    mode: &Mode,
    writes_dead_letters: bool,
    ctx: &Context,
) -> anyhow::Result<Session> {
    let in_group = mode.group().is_some();
    // With an explicit start, or with an end and no group, a missing or deleted offset must not
    // reset to the log end.
    let resets_to_earliest = options.range.from.is_some_and(|from| from != OffsetExpr::Stored)
        || !in_group && options.range.to.is_some()
        || matches!(mode, Mode::Tail(_));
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
    if !in_group && config.client.consumer.group_id.is_some() {
        return Err(Failure::usage("cannot join a group through the group.id property")
            .hint("use -g GROUP")
            .into());
    }
    let is_stored = ctx.connection.property(AUTO_COMMIT).is_none();
    if in_group && !config.client.consumer.auto_commit && is_stored {
        ctx.out.info(format!(
            "{AUTO_COMMIT} is false in the -F file or the profile, so no offsets are committed; \
             override it with -X {AUTO_COMMIT}=true"
        ));
    }
    Session::open_parallel(config)
}
