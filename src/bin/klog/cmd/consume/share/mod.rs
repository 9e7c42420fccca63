//! `klog consume --share`: takes records from a share group and prints them, or passes them to a
//! command.

mod exec;
mod format;
mod options;
mod print;
mod queue;
mod start;

use klog::client::ShareConsumer;

use super::exec::options::ExecOptions;
use super::options::Options;
use super::printer::Printer;
use super::selection;
use crate::context::Context;
use crate::error::Failure;
use crate::process::signals::Shutdown;
use crate::session::Session;
pub use options::ShareOptions;
use queue::Queue;

/// Consumes until `-e`, `-c`, `--timeout`, a signal or an error ends the run.
pub fn run(
    share: &ShareOptions,
    exec_options: Option<&ExecOptions>,
    options: &Options,
    ctx: &Context,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let session = Session::open_parallel(crate::session::config(ctx)?)?;
    if session.client.config().consumer.group_id.is_some() {
        return Err(Failure::usage(
            "cannot use the group.id property with --share: both name the group",
        )
        .into());
    }

    let topics = selection::topics(&session, options)?;
    session.block_on(start::initialize(
        &session.client,
        &share.group,
        &topics,
        options.range.from,
        out,
    ))?;
    if options.count == Some(0) {
        return Ok(());
    }

    let consumer = session.block_on(ShareConsumer::join(&session.client, &share.group, &topics))?;
    let shutdown = Shutdown::install(out)?;
    let mut queue =
        Queue::new(&session.client, consumer, &share.group, topics, options, shutdown, out);
    session.block_on(async {
        let result = match exec_options {
            Some(exec_options) => {
                exec::run(&mut queue, Printer::new(options, false), exec_options).await
            }
            None => print::run(&mut queue, Printer::new(options, out.headers)).await,
        };
        queue.close(result).await
    })
}
