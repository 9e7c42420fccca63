//! `klog topic wait`, and the parts that `klog group wait` shares with it.

use std::time::Duration;

use klog::client::{ClientError, Isolation};
use klog::toolkit::wait::{Missing, TopicWait};
use klog::types::TopicName;
use serde::Serialize;

use crate::args;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::count_of;
use crate::session::{self, Session};

/// The most missing items that an error lists.
const LISTED_MAX: usize = 20;

#[derive(clap::Args)]
struct WaitArgs {
    /// Topic name
    topic: String,
    /// Wait for at least N records
    #[arg(short = 'n', long, value_name = "N", value_parser = args::integer::<u64>)]
    records: u64,
    #[command(flatten)]
    timeout: TimeoutArgs,
}

#[derive(clap::Args)]
pub struct TimeoutArgs {
    /// Fail after this long [default: 30s]
    ///
    /// A timeout of 0s checks once.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
}

impl TimeoutArgs {
    pub fn get(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }

    /// Fails with the list of what `subject` is missing, unless it is empty.
    pub fn check(&self, subject: &str, mut missing: Missing) -> Result<(), Failure> {
        if missing.len() > LISTED_MAX {
            let more = missing.split_off(LISTED_MAX).len();
            missing.push(format!("and {more} more"));
        }
        let message = format!(
            "timed out after {} s waiting for {subject}: {}",
            self.get().as_secs_f64(),
            missing.join("; ")
        );
        if missing.is_empty() { Ok(()) } else { Err(Failure::failed("timeout", message)) }
    }
}

#[derive(Serialize)]
struct WaitResult<'a> {
    topic: &'a str,
    records: u64,
}

pub fn command() -> Subcommand {
    Subcommand::new("wait", "Wait until a topic has a number of records", run)
        .details(
            "Counts the records that a read_committed consumer would get from the beginning of \
             all partitions, so transaction markers and aborted records do not count. A topic \
             that does not exist yet keeps it waiting.\n\n\
             After the timeout, it prints what is missing and exits with 1.",
        )
        .examples(&[(
            "klog topic wait invoices --records 3",
            "Wait until an application has written three records",
        )])
        .acls(&[(Resource::Topic, "read")])
}

fn run(args: WaitArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut wait =
        TopicWait::new(TopicName::new(&args.topic).map_err(ClientError::from)?, args.records);
    let session = open_session(ctx)?;
    let missing = session.block_on(wait.run(&session.client, args.timeout.get(), &ctx.out))?;
    args.timeout.check(&format!("topic '{}'", args.topic), missing)?;
    if ctx.out.json {
        ctx.out.print_json(&WaitResult { topic: &args.topic, records: wait.count })?;
    }
    ctx.out.info(format!("topic '{}' has at least {}", args.topic, count_of(wait.count, "record")));
    Ok(())
}

/// Connects with `read_committed`, whatever the profile says.
pub fn open_session(ctx: &Context) -> anyhow::Result<Session> {
    let mut config = session::config(ctx)?;
    config.client.consumer.isolation = Isolation::ReadCommitted;
    Session::open_parallel(config)
}
