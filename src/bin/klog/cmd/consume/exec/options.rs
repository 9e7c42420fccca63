//! Validates `--exec` and the flags that depend on it.

use std::time::Duration;

use klog::client::ClientError;
use klog::internal::records::terminal::Rendering;
use klog::internal::types::backoff::Backoff;
use klog::types::TopicName;

use crate::cmd::consume::args::ConsumeArgs;
use crate::cmd::consume::options::{Layout, Options, first_given};
use crate::error::Failure;

/// A running command needs up to three file descriptors, and the usual limit is 1024.
const JOBS_MAX: usize = 256;
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The retry delay does not grow beyond this.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
const RETRIES: u32 = 3;
const DEAD_LETTERS_MAX: u64 = 10;
const BATCH_WAIT: Duration = Duration::from_millis(200);

/// The validated flags. Those after `retry_delay` apply only to `-g`.
pub struct ExecOptions {
    pub command: String,
    pub jobs: usize,
    pub timeout: Option<Duration>,
    retry_delay: Duration,
    pub retries: u32,
    pub dead_letter: Option<TopicName>,
    /// The number of consecutive dead letters that ends the run.
    pub dead_letters_max: Option<u64>,
    pub batch: Option<usize>,
    pub batch_wait: Duration,
}

impl ExecOptions {
    /// Returns `None` without `--exec`.
    pub fn new(args: &ConsumeArgs) -> Result<Option<ExecOptions>, Failure> {
        check_combinations(args)?;
        let Some(command) = &args.exec else { return Ok(None) };
        if command.trim().is_empty() {
            return Err(Failure::usage(
                "the command of --exec is empty, so it would accept every record",
            ));
        }
        let jobs = args.jobs.unwrap_or(1);
        if !(1..=JOBS_MAX).contains(&jobs) {
            return Err(Failure::usage(format!("-j must be between 1 and {JOBS_MAX}")));
        }
        if args.batch == Some(0) {
            return Err(Failure::usage("--batch must be at least 1"));
        }
        let dead_letter = args.dead_letter.as_deref().map(TopicName::new).transpose();
        let dead_letter = dead_letter.map_err(|error| {
            Failure::usage(format!("--dead-letter: {}", ClientError::from(error)))
        })?;
        let dead_letters_max = args.max_dead_letters.unwrap_or(DEAD_LETTERS_MAX);
        Ok(Some(ExecOptions {
            command: command.clone(),
            jobs,
            timeout: args.exec_timeout.filter(|timeout| !timeout.is_zero()),
            retry_delay: args.retry_delay.unwrap_or(RETRY_DELAY),
            retries: args.retries.unwrap_or(RETRIES),
            dead_letter,
            dead_letters_max: Some(dead_letters_max).filter(|max| *max > 0),
            batch: args.batch,
            batch_wait: args.batch_wait.unwrap_or(BATCH_WAIT),
        }))
    }

    /// Returns the delay after this many consecutive failures.
    pub fn retry_delay(&self, failures: u32) -> Duration {
        let first = self.retry_delay;
        Backoff { first, max: RETRY_DELAY_MAX.max(first) }.delay(failures.saturating_sub(1))
    }

    /// Adapts the printer's options, so that a command gets the exact bytes whatever klog's stdout
    /// is.
    pub fn adapt(&self, options: &mut Options) {
        options.rendering = Rendering::Raw;
        options.layout = match std::mem::replace(&mut options.layout, Layout::Json) {
            Layout::Format(format) => {
                Layout::Format(Box::new(format.with_rendering(Rendering::Raw)))
            }
            layout @ (Layout::Plain { .. } | Layout::Json | Layout::Csv) => layout,
        };
    }
}

fn check_combinations(args: &ConsumeArgs) -> Result<(), Failure> {
    let group_flag = first_given(&[
        ("--retries", args.retries.is_some()),
        ("--dead-letter", args.dead_letter.is_some()),
        ("--batch", args.batch.is_some()),
    ]);
    let exec_flag = first_given(&[
        ("--jobs", args.jobs.is_some()),
        ("--exec-timeout", args.exec_timeout.is_some()),
        ("--retry-delay", args.retry_delay.is_some()),
    ]);
    if let (Some(flag), None) = (exec_flag.or(group_flag), &args.exec) {
        return Err(
            Failure::usage(format!("{flag} requires --exec")).hint("use -g GROUP --exec COMMAND")
        );
    }
    if args.exec.is_some() && args.group.is_none() && args.share.is_none() {
        return Err(Failure::usage("--exec requires --share or -g").hint(
            "use -g GROUP to process each partition in order, or --share GROUP for a queue",
        ));
    }
    if let (Some(flag), Some(_)) = (group_flag, &args.share) {
        return Err(Failure::usage(format!("cannot use {flag} with --share: it requires -g"))
            .hint(
                "a share group has the configs share.delivery.count.limit and \
             errors.deadletterqueue.topic.name",
            ));
    }
    if args.max_dead_letters.is_some() && args.dead_letter.is_none() {
        return Err(Failure::usage("--max-dead-letters requires --dead-letter"));
    }
    if args.batch_wait.is_some() && args.batch.is_none() {
        return Err(Failure::usage("--batch-wait requires --batch"));
    }
    let reorders = first_given(&[("--order", args.order.is_some()), ("--control", args.control)]);
    match reorders {
        Some(flag) if args.exec.is_some() && args.group.is_some() => Err(Failure::usage(format!(
            "cannot use {flag} with --exec: commands get each partition's records in offset order"
        ))),
        Some(_) | None => Ok(()),
    }
}
