//! `klog consume --share`: takes records from a share group and prints them, or passes them to a
//! command.

mod exec;
mod options;
mod print;
mod queue;
mod start;

use klog::client::{ConsumerRecord, Fetched, ShareConsumer};

use super::options::Options;
use super::printer::Printer;
use crate::context::Context;
use crate::error::Failure;
use crate::process::signals::Shutdown;
use crate::session::Session;
pub use options::ShareOptions;
use queue::Queue;

/// Consumes until `-e`, `-c`, `--timeout`, a signal or an error ends the run.
pub fn run(share: &ShareOptions, options: &Options, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    share.command.as_deref().map_or(Ok(()), exec::check_syntax)?;
    let session = Session::open_parallel(crate::session::config(ctx)?)?;
    if session.client.config().consumer.group_id.is_some() {
        return Err(Failure::usage(
            "cannot use the group.id property with --share: both name the group",
        )
        .into());
    }
    let topics = super::topics(&session, options)?;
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
    let mut queue = Queue::new(
        &session.client,
        consumer,
        &share.group,
        topics,
        options,
        Shutdown::install(out)?,
        out,
    );
    session.block_on(async {
        let result = match &share.command {
            Some(command) => {
                exec::run(&mut queue, Printer::new(options, false), command, share).await
            }
            None => print::run(&mut queue, Printer::new(options, out.headers)).await,
        };
        queue.close(result).await
    })
}

/// Appends a record to `buffer`. After an error, `buffer` is unchanged and the record must not be
/// accepted.
fn format(
    printer: &mut Printer<'_>,
    buffer: &mut Vec<u8>,
    fetched: &Fetched,
    record: &ConsumerRecord<'_>,
) -> Result<(), Failure> {
    let len = buffer.len();
    let is_printed = printer.print(buffer, fetched, record);
    let failure = match printer.error.take() {
        None if is_printed => return Ok(()),
        None => Failure::failed(
            "jq_failed",
            format!("--jq has no result for {}, offset {}", fetched.tp(), record.offset),
        )
        .hint(
            "--share accepts only records that it has written; to discard records, filter the \
             output",
        ),
        Some(failure) => failure,
    };
    buffer.truncate(len);
    Err(failure)
}
