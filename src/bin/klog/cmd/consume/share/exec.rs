//! `--exec`: runs a command for each record, and acknowledges the record according to the exit
//! status.
//!
//! Without a dead-letter topic, the broker drops a record that is released after its last delivery.
//! The run therefore stops before that delivery. If a later run gets it and fails too, it keeps the
//! record locked and retries, or stops and moves the group back if it has to end.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{AcknowledgeType, ConsumerRecord, ShareDelivery, ShareRecords};
use klog::internal::records::record::{HeaderView, RecordView};
use klog::types::{Offset, TopicPartition};
use tokio::task::JoinSet;

use super::format::{Formatted, format_record};
use super::queue::Queue;
use crate::cmd::consume::exec::options::ExecOptions;
use crate::cmd::consume::exec::runner::{self, Invocation};
use crate::cmd::consume::printer::Printer;
use crate::error::Failure;
use crate::output::is_peer_closed;
use crate::output::report::count_of;

/// Runs up to `-j` commands at a time. Always waits for the running ones before it returns.
pub async fn run(
    queue: &mut Queue<'_>,
    printer: Printer<'_>,
    options: &ExecOptions,
) -> anyhow::Result<()> {
    let mut workers = Workers {
        options,
        printer,
        running: JoinSet::new(),
        delayed: Vec::new(),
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
        let result = workers.retry_due(queue);
        workers.record_error(result);
        let busy = workers.running.len() + workers.delayed.len();
        let result = tokio::select! {
            biased;
            Some(job) = workers.running.join_next() => workers.finish(queue, job?),
            records = queue.poll(options.jobs.saturating_sub(busy)) => match records {
                Ok(Some(records)) => workers.start(queue, &records),
                Ok(None) if busy == 0 => queue.check_end().await,
                Ok(None) => Ok(()),
                Err(error) => Err(error.into()),
            },
        };
        workers.record_error(result);
    }

    let mut can_poll = true;
    while !workers.running.is_empty() {
        for delayed in workers.delayed.drain(..) {
            queue.acknowledge(&[delayed.job.delivery], AcknowledgeType::Release);
        }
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
        (None, count) => {
            let message = format!("the command failed for {}", count_of(count as u64, "record"));
            Err(Failure::failed("exec_failed", message).into())
        }
    }
}

struct Workers<'a> {
    options: &'a ExecOptions,
    printer: Printer<'a>,
    running: JoinSet<FinishedJob>,
    delayed: Vec<DelayedRetry>,
    consecutive_failures: u32,
    /// The records whose last attempt in this process failed. Kept only if the run is bounded.
    failed: BTreeSet<(TopicPartition, Offset)>,
    /// The first error that ends the run.
    error: Option<anyhow::Error>,
}

struct Job {
    tp: TopicPartition,
    delivery: ShareDelivery,
    invocation: Invocation,
    input: Vec<u8>,
}

struct FinishedJob {
    job: Job,
    status: io::Result<ExitStatus>,
}

/// A failed record keeps its lock and its slot for a while. Otherwise a short outage would use up
/// the attempts of the whole backlog.
struct DelayedRetry {
    job: Job,
    since: Instant,
    delay: Duration,
}

impl Workers<'_> {
    fn record_error(&mut self, result: anyhow::Result<()>) {
        self.error = self.error.take().or(result.err());
    }

    fn start(&mut self, queue: &mut Queue<'_>, records: &ShareRecords) -> anyhow::Result<()> {
        let _ = records.for_each(|record, delivery| {
            let result = self.start_record(queue, records, record, delivery);
            self.record_error(result);
            ControlFlow::<()>::Continue(())
        })?;
        Ok(())
    }

    fn start_record(
        &mut self,
        queue: &mut Queue<'_>,
        records: &ShareRecords,
        record: &ConsumerRecord<'_>,
        delivery: ShareDelivery,
    ) -> anyhow::Result<()> {
        let fetched = records.fetched();
        let mut input = Vec::new();
        let formatted = format_record(&mut self.printer, &mut input, fetched, record)?;
        if formatted == Formatted::Skipped {
            queue.acknowledge(&[delivery], AcknowledgeType::Reject);
            return Ok(());
        }
        let headers = HeaderView::all(record);
        let view = RecordView::of(fetched, record, &headers);
        let delivery_count = delivery.count().unsigned_abs().into();
        let invocation = Invocation::for_record(&self.options.command, &view, delivery_count);
        self.spawn(Job { tp: fetched.tp().clone(), delivery, invocation, input })
    }

    fn spawn(&mut self, mut job: Job) -> anyhow::Result<()> {
        let child = job.invocation.spawn()?;
        self.running.spawn(async move {
            let status = runner::feed(child, &job.input).await;
            FinishedJob { job, status }
        });
        Ok(())
    }

    /// Releases the failed records whose delay is over, or runs their command again.
    fn retry_due(&mut self, queue: &mut Queue<'_>) -> anyhow::Result<()> {
        let is_due = |delayed: &mut DelayedRetry| delayed.since.elapsed() >= delayed.delay;
        let due: Vec<_> = self.delayed.extract_if(.., is_due).collect();
        for DelayedRetry { job, .. } in due {
            queue.record_activity();
            if queue.deliveries_left(job.delivery) == Some(0) {
                self.spawn(job)?;
            } else {
                queue.acknowledge(&[job.delivery], AcknowledgeType::Release);
            }
        }
        Ok(())
    }

    fn finish(
        &mut self,
        queue: &mut Queue<'_>,
        FinishedJob { job, status }: FinishedJob,
    ) -> anyhow::Result<()> {
        let status = status.context("cannot run the command of --exec")?;
        let tp = job.tp.clone();
        let delivery = job.delivery;
        let offset = delivery.offset();
        queue.record_activity();
        // Closing the consumer releases the record.
        runner::check_runnable(status, || format!("released {tp}, offset {offset}"))?;
        if status.success() {
            queue.acknowledge(&[delivery], AcknowledgeType::Accept);
            self.consecutive_failures = 0;
            self.failed.remove(&(tp, offset));
            return Ok(());
        }

        queue.out.warn(format!(
            "the command failed ({status}) on delivery {} of {tp}, offset {offset}",
            delivery.count()
        ));
        if queue.is_bounded() {
            self.failed.insert((tp.clone(), offset));
        }
        let deliveries_left = queue.deliveries_left(delivery);
        if deliveries_left == Some(1) || deliveries_left == Some(0) && queue.is_bounded() {
            // The record stays locked until the close, so that this member cannot acquire it again.
            let message = format!(
                "the command failed for {}; stopped so that the broker does not drop {tp}, offset \
                 {offset} at the delivery limit",
                count_of(self.failed.len().max(1) as u64, "record")
            );
            let hint = "to continue past such records, set the group's \
                 errors.deadletterqueue.topic.name, or drop them with --discard-failed";
            return Err(Failure::failed("exec_failed", message).hint(hint).into());
        }
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        let failures = self.consecutive_failures.max(delivery.count().unsigned_abs().into());
        let delay = self.options.retry_delay(failures);
        self.delayed.push(DelayedRetry { job, since: Instant::now(), delay });
        Ok(())
    }
}
