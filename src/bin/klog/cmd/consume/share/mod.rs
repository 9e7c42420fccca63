//! `klog consume --share`: takes records from a share group and prints them, or passes them to a
//! command.

mod config;
mod exec;
mod format;
mod options;
mod print;
mod queue;
mod reset;
mod start;

use klog::client::ShareConsumer;
use klog::internal::records::jq::interrupt_long_evaluations;
use klog::internal::tools::Reporter as _;
use klog::internal::tools::read::survey;

use super::exec::runner::Runner;
use super::options::{AUTO_COMMIT, Options};
use super::printer::Printer;
use super::selection;
use crate::cmd::pipeline::check_names;
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit, is_broken_pipe};
use crate::process::signals;
use crate::session::{self, CommandProperties, Session};
use config::GroupConfig;
pub use options::ShareOptions;
use queue::{Group, Queue};
pub use reset::move_back;

/// Consumes until `-e`, `-c`, `--timeout`, a signal or an error ends the run.
pub fn run(
    share: &ShareOptions,
    runner: Option<&Runner<'_>>,
    options: &mut Options,
    ctx: &Context,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let properties = CommandProperties { defaults: &[(AUTO_COMMIT, "true")], required: &[] };
    let config = session::config_with(ctx, properties)?;
    if !config.client.consumer.auto_commit {
        let message =
            format!("cannot use {AUTO_COMMIT}=false with --share: every record is acknowledged");
        let hint = format!(
            "to read records without removing them from the queue, omit --share; to remove them, \
             pass -X {AUTO_COMMIT}=true"
        );
        return Err(Failure::usage(message).hint(hint).into());
    }
    let session = Session::open_parallel(config)?;
    if session.client.config().consumer.group_id.is_some() {
        return Err(Failure::usage(
            "cannot use the group.id property with --share: both name the group",
        )
        .into());
    }

    let topics = selection::topics(&session, options, Some(selection::GroupType::Share))?;
    let options = &*options;
    check_names(&options.pipeline, &session, &topics, || {
        session.block_on(survey::share_progress(&session.client, &share.group, &topics))
    })?;
    let gaps = session.block_on(start::gaps(
        &session.client,
        &share.group,
        &topics,
        options.range.from,
    ))?;
    session.block_on(start::initialize(
        &session.client,
        share,
        &topics,
        options.range.from,
        out,
    ))?;
    if options.count == Some(0) {
        return Ok(());
    }

    for gap in &gaps {
        out.count_gap();
        out.error(&gap.into());
    }
    let entries = session.block_on(config::fetch_entries(&session.client.admin(), &share.group))?;
    let group =
        Group { name: &share.group, config: GroupConfig::new(&entries, share.discards_failed) };
    let consumer = session.block_on(ShareConsumer::join(&session.client, &share.group, &topics))?;
    let shutdown = signals::install_with(out, interrupt_long_evaluations)?;
    let mut queue = Queue::new(&session.client, consumer, group, topics, options, shutdown, out);
    let result = session.block_on(async {
        let result = match runner {
            Some(runner) => exec::run(&mut queue, Printer::for_exec(options), runner).await,
            None => print::run(&mut queue, Printer::new(options, out.headers)).await,
        };
        queue.close(result).await
    });
    // A broken pipe is not a failure, but it must not hide one.
    let has_failed = result.as_ref().is_err_and(|error| !is_broken_pipe(error));
    if gaps.is_empty() || has_failed { result } else { Err(SilentExit(FAILED).into()) }
}
