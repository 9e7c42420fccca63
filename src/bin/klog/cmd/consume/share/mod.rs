//! `klog consume --share`: takes records from a share group and prints them, or passes them to a command.

mod exec;
mod options;
mod print;
mod queue;
mod start;

use clap::ArgMatches;
use klog::client::{ConsumerRecord, Fetched, ShareConsumer};

use super::options::Options;
use super::printer::Printer;
use crate::exit::Failure;
use crate::output::Talk;
use crate::process::signals::Stop;
use crate::session::Session;
pub use options::ShareOptions;
use queue::Queue;

/// Consumes until `-e`, `-c`, `--timeout`, a signal or an error ends the run.
pub fn run(matches: &ArgMatches, share: &ShareOptions, mut options: Options, talk: Talk) -> anyhow::Result<()> {
    share.adapt(matches, &mut options);
    share.command.as_deref().map_or(Ok(()), exec::check_syntax)?;
    let session = Session::open_parallel(crate::session::config(matches, talk)?)?;
    if session.client.config().consumer.group_id.is_some() {
        return Err(Failure::usage("cannot use the group.id property with --share: both name the group").into());
    }
    let topics = super::topics(&session, &options, &super::wanted(&options)?, talk)?;
    session.wait(start::initialize(&session.client, &share.group, &topics, options.range.from, talk))?;
    if options.count == Some(0) {
        return Ok(());
    }
    let consumer = session.wait(ShareConsumer::join(&session.client, &share.group, &topics))?;
    let mut queue = Queue::new(&session.client, consumer, &share.group, topics, &options, Stop::install(talk)?, talk);
    session.wait(async {
        let result = match &share.command {
            Some(command) => exec::run(&mut queue, Printer::new(&options, false), command, share).await,
            None => print::run(&mut queue, Printer::new(&options, talk.headers)).await,
        };
        queue.close(result).await
    })
}

/// Appends a record to `out`. After an error, `out` is unchanged and the record must not be accepted.
fn format(printer: &mut Printer<'_>, out: &mut Vec<u8>, fetched: &Fetched, record: &ConsumerRecord<'_>) -> Result<(), Failure> {
    let len = out.len();
    let is_printed = printer.print(out, fetched, record);
    let failure = match printer.refused.take() {
        None if is_printed => return Ok(()),
        None => Failure::failed("jq_failed", format!("--jq has no result for {}, offset {}", fetched.tp(), record.offset))
            .hint("--share accepts only records that it has written; to discard records, filter the output"),
        Some(failure) => failure,
    };
    out.truncate(len);
    Err(failure)
}
