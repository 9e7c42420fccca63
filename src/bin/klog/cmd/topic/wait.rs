//! `klog topic wait`, and the parts that `klog group wait` shares with it.

use std::time::Duration;

use klog::client::{ClientError, Isolation};
use klog::internal::cluster::LAUNCHER_CLIENT_ID;
use klog::internal::tools::admin::wait::{Shortfall, TopicWait};
use klog::types::TopicName;
use serde::Serialize;

use crate::args;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::session::{self, CommandProperties, Session, SessionConfig, startup};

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
    /// A timeout of 0s checks once. With this option, the command also waits for brokers that
    /// cannot be reached yet.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    timeout: Option<Duration>,
}

impl TimeoutArgs {
    fn get(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }

    /// Waits for the brokers to start, and returns what is left of the timeout. It does not wait
    /// without `--timeout`, so that a wrong address fails at once.
    pub fn wait_for_brokers(&self, ctx: &Context) -> anyhow::Result<Duration> {
        let waited = match self.timeout {
            None | Some(Duration::ZERO) => Duration::ZERO,
            Some(timeout) => startup::wait_for_brokers(ctx, session_config, timeout)?,
        };
        Ok(self.get().saturating_sub(waited))
    }

    /// Fails with the list of what `subject` has lost or is missing, unless it is empty.
    pub fn check(&self, subject: &str, shortfall: Shortfall) -> Result<(), Failure> {
        if !shortfall.lost.is_empty() {
            let message = format!(
                "records are gone that {subject} has not committed: {}",
                list(shortfall.lost)
            );
            return Err(Failure::failed(Code::RecordsLost, message)
                .hint("check the topic's retention, and what else deletes its records"));
        }
        if !shortfall.missing.is_empty() {
            let message = format!(
                "timed out after {} s waiting for {subject}: {}",
                self.get().as_secs_f64(),
                list(shortfall.missing)
            );
            return Err(Failure::failed(Code::Timeout, message));
        }
        Ok(())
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
             all partitions, so transaction markers and aborted records do not count. Nor do \
             records that are deleted during the wait. A topic that does not exist yet keeps it \
             waiting.\n\n\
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
    let timeout = args.timeout.wait_for_brokers(ctx)?;
    let session = Session::open_parallel(session_config(ctx)?)?;
    let shortfall = session.block_on(wait.run(&session.client, timeout, &ctx.out))?;
    args.timeout.check(&format!("topic '{}'", args.topic), shortfall)?;
    if ctx.out.json {
        ctx.out.print_json(&WaitResult { topic: &args.topic, records: wait.count })?;
    }
    ctx.out.info(format!("topic '{}' has at least {}", args.topic, count_of(wait.count, "record")));
    Ok(())
}

/// Returns a config with `read_committed`, whatever the profile says, and with the client id that
/// matches no fault or trace.
pub fn session_config(ctx: &Context) -> anyhow::Result<SessionConfig> {
    // A local cluster is not recognized from a container, or through a proxy.
    let defaults = &[("client.id", LAUNCHER_CLIENT_ID)];
    let mut config = session::config_with(ctx, CommandProperties { defaults, required: &[] })?;
    if config.local_cluster().is_some() {
        config.client.client_id = LAUNCHER_CLIENT_ID.to_owned();
    }
    config.client.consumer.isolation = Isolation::ReadCommitted;
    Ok(config)
}

fn list(mut items: Vec<String>) -> String {
    if items.len() > LISTED_MAX {
        let more = items.split_off(LISTED_MAX).len();
        items.push(format!("and {more} more"));
    }
    items.join("; ")
}
