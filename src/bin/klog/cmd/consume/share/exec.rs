//! `--exec`: runs a command for each record, and acknowledges the record according to the exit
//! status.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{AcknowledgeType, ConsumerRecord, ShareDelivery, ShareRecords};
use klog::types::{CollectMap as _, Offset, TopicPartition};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use super::format::format_record;
use super::options::ShareOptions;
use super::queue::Queue;
use crate::cmd::consume::printer::Printer;
use crate::error::Failure;
use crate::output::is_peer_closed;
use crate::output::report::count_of;

const SHELL: &str = "/bin/sh";
const NO_SHELL: &str = "cannot start /bin/sh for --exec";
/// Records choose the names of header variables, so the prefix keeps them away from `PATH` and the
/// like.
const PREFIX: &str = "KLOG_RECORD_";
/// The space for key and headers. Linux guarantees 128 KiB for all arguments and variables.
const VARIABLE_BYTES_MAX: usize = 64 << 10;
/// The retry delay does not grow beyond this.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Has the shell parse the command without running it. A syntax error would otherwise fail every
/// record until it is archived.
pub fn check_syntax(command: &str) -> anyhow::Result<()> {
    let output = std::process::Command::new(SHELL)
        .args(["-n", "-c", "--", command])
        .output()
        .context(NO_SHELL)?;
    if !output.status.success() {
        return Err(Failure::usage(format!(
            "invalid command for --exec: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))
        .into());
    }
    Ok(())
}

/// Runs up to `-j` commands at a time. Always waits for the running ones before it returns.
pub async fn run(
    queue: &mut Queue<'_>,
    printer: Printer<'_>,
    command: &str,
    options: &ShareOptions,
) -> anyhow::Result<()> {
    let mut workers = Workers {
        command,
        printer,
        running: JoinSet::new(),
        delayed: Vec::new(),
        retry_delay: options.retry_delay,
        consecutive_failures: 0,
        failed: BTreeSet::new(),
        error: None,
    };
    while queue.is_open() && workers.error.is_none() {
        // The commands inherit stdout, so they would all fail.
        if is_peer_closed(&io::stdout()) {
            workers.record_error(Err(io::Error::from(io::ErrorKind::BrokenPipe).into()));
            break;
        }
        for job in workers.delayed.extract_if(.., |job| job.since.elapsed() >= job.delay) {
            queue.consumer.acknowledge(&[job.delivery], AcknowledgeType::Release);
            queue.record_activity();
        }
        let busy = workers.running.len() + workers.delayed.len();
        let result = tokio::select! {
            biased;
            Some(job) = workers.running.join_next() => workers.finish(queue, job?),
            records = queue.poll(options.jobs.saturating_sub(busy)) => match records {
                Ok(Some(records)) => workers.start(&records),
                Ok(None) if busy == 0 => queue.check_end().await,
                Ok(None) => Ok(()),
                Err(error) => Err(error.into()),
            },
        };
        workers.record_error(result);
    }

    let mut can_poll = true;
    while !workers.running.is_empty() {
        let delayed: Vec<_> = workers.delayed.drain(..).map(|job| job.delivery).collect();
        queue.consumer.acknowledge(&delayed, AcknowledgeType::Release);
        tokio::select! {
            Some(job) = workers.running.join_next() => {
                let result = workers.finish(queue, job?);
                workers.record_error(result);
            }
            result = queue.release_arrivals(), if can_poll => can_poll = result.is_ok(),
        }
    }

    match (workers.error, workers.failed.len()) {
        (Some(error), _) => Err(error),
        (None, 0) => Ok(()),
        (None, count) => Err(Failure::failed(
            "exec_failed",
            format!("the command failed for {}", count_of(count as u64, "record")),
        )
        .hint(
            "a record that reached the delivery limit is not delivered again; 'klog group reset' \
             replays it",
        )
        .into()),
    }
}

struct Workers<'a> {
    command: &'a str,
    printer: Printer<'a>,
    running: JoinSet<FinishedJob>,
    delayed: Vec<DelayedRelease>,
    retry_delay: Duration,
    consecutive_failures: u32,
    /// The records whose last attempt in this process failed. Kept only if the run is bounded.
    failed: BTreeSet<(TopicPartition, Offset)>,
    /// The first error that ends the run.
    error: Option<anyhow::Error>,
}

struct FinishedJob {
    tp: TopicPartition,
    delivery: ShareDelivery,
    status: io::Result<ExitStatus>,
}

/// A failed record keeps its lock and its slot for a while. Otherwise a short outage would use up
/// the attempts of the whole backlog.
struct DelayedRelease {
    delivery: ShareDelivery,
    since: Instant,
    delay: Duration,
}

impl Workers<'_> {
    fn record_error(&mut self, result: anyhow::Result<()>) {
        self.error = self.error.take().or(result.err());
    }

    fn start(&mut self, records: &ShareRecords) -> anyhow::Result<()> {
        let _ = records.for_each(|record, delivery| {
            let result = self.spawn(records, record, delivery);
            self.record_error(result);
            ControlFlow::<()>::Continue(())
        })?;
        Ok(())
    }

    /// Must run on the main thread: the runtime's threads block signals, and a child would inherit
    /// that mask.
    fn spawn(
        &mut self,
        records: &ShareRecords,
        record: &ConsumerRecord<'_>,
        delivery: ShareDelivery,
    ) -> anyhow::Result<()> {
        let tp = records.fetched().tp().clone();
        let mut input = Vec::new();
        format_record(&mut self.printer, &mut input, records.fetched(), record)?;
        let mut command = Command::new(SHELL);
        command.args(["-c", "--", self.command]).stdin(Stdio::piped());
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.as_bytes().starts_with(PREFIX.as_bytes()))
        {
            command.env_remove(name);
        }
        set_variables(&mut command, &tp, record, delivery);
        let child = command.spawn().context(NO_SHELL)?;
        self.running
            .spawn(async move { FinishedJob { tp, delivery, status: feed(child, input).await } });
        Ok(())
    }

    fn finish(
        &mut self,
        queue: &mut Queue<'_>,
        FinishedJob { tp, delivery, status }: FinishedJob,
    ) -> anyhow::Result<()> {
        let status = status.context("cannot run the command of --exec")?;
        let offset = delivery.offset();
        queue.record_activity();
        // These are the shell's statuses for "not executable" and "not found". Retrying would
        // archive the whole queue. Closing the consumer releases the record.
        if matches!(status.code(), Some(126 | 127)) {
            let message = format!(
                "the command of --exec cannot be run ({status}); released {tp}, offset {offset}"
            );
            return Err(Failure::failed("exec_failed", message)
                .hint("check the program's path and permissions")
                .into());
        }

        if status.success() {
            queue.consumer.acknowledge(&[delivery], AcknowledgeType::Accept);
            self.consecutive_failures = 0;
            self.failed.remove(&(tp, offset));
        } else {
            self.consecutive_failures = self.consecutive_failures.saturating_add(1);
            let failures = self.consecutive_failures.max(delivery.count().unsigned_abs().into());
            let delay = self
                .retry_delay
                .saturating_mul(2_u32.saturating_pow(failures - 1))
                .min(RETRY_DELAY_MAX.max(self.retry_delay));
            self.delayed.push(DelayedRelease { delivery, since: Instant::now(), delay });
            queue.out.warn(format!(
                "the command failed ({status}) on delivery {} of {tp}, offset {offset}",
                delivery.count()
            ));
            if queue.is_bounded() {
                self.failed.insert((tp, offset));
            }
        }
        Ok(())
    }
}

/// Writes the command's input and waits for its exit. The command does not have to read the input.
async fn feed(mut child: Child, input: Vec<u8>) -> io::Result<ExitStatus> {
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let written = tokio::select! {
        written = stdin.write_all(&input) => written,
        status = child.wait() => return status,
    };
    drop(stdin);
    let status = child.wait().await;
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        Ok(()) | Err(_) => status,
    }
}

/// Omits a key or header that is null, contains NUL or does not fit. Of repeated headers, the last
/// one counts.
fn set_variables(
    command: &mut Command,
    tp: &TopicPartition,
    record: &ConsumerRecord<'_>,
    delivery: ShareDelivery,
) {
    let metadata = [
        ("TOPIC", tp.topic.to_string()),
        ("PARTITION", tp.partition.to_string()),
        ("OFFSET", record.offset.to_string()),
        ("TIMESTAMP", record.timestamp.map_or(-1, |time| time.0).to_string()),
        ("DELIVERY_COUNT", delivery.count().to_string()),
    ];
    command.envs(metadata.map(|(name, value)| (format!("{PREFIX}{name}"), value)));
    let letter = |byte: &u8| {
        if byte.is_ascii_alphanumeric() { char::from(byte.to_ascii_uppercase()) } else { '_' }
    };
    let headers: BTreeMap<String, Option<&[u8]>> = record
        .headers
        .map(|header| {
            (
                format!("{PREFIX}HEADER_{}", String::from_iter(header.key.iter().map(letter))),
                header.value,
            )
        })
        .collect_map();

    let mut free = VARIABLE_BYTES_MAX;
    for (name, value) in [(format!("{PREFIX}KEY"), record.key)].into_iter().chain(headers) {
        if let Some(value) =
            value.filter(|value| name.len() + value.len() <= free && !value.contains(&0))
        {
            free -= name.len() + value.len();
            command.env(name, OsStr::from_bytes(value));
        }
    }
}
