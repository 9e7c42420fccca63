//! `--exec`: runs a command for each record, and acknowledges the record according to the exit
//! status.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{AcknowledgeType, ConsumerRecord, ShareDelivery, ShareRecords};
use klog::toolkit::format::record::{HeaderView, RecordView};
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
        for job in workers.delayed.extract_if(.., |job| job.since.elapsed() >= job.delay) {
            queue.consumer.acknowledge(&[job.delivery], AcknowledgeType::Release);
            queue.record_activity();
        }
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
    options: &'a ExecOptions,
    printer: Printer<'a>,
    running: JoinSet<FinishedJob>,
    delayed: Vec<DelayedRelease>,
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

    fn start(&mut self, queue: &Queue<'_>, records: &ShareRecords) -> anyhow::Result<()> {
        let _ = records.for_each(|record, delivery| {
            let result = self.spawn(queue, records, record, delivery);
            self.record_error(result);
            ControlFlow::<()>::Continue(())
        })?;
        Ok(())
    }

    fn spawn(
        &mut self,
        queue: &Queue<'_>,
        records: &ShareRecords,
        record: &ConsumerRecord<'_>,
        delivery: ShareDelivery,
    ) -> anyhow::Result<()> {
        let fetched = records.fetched();
        let mut input = Vec::new();
        let formatted = format_record(&mut self.printer, &mut input, fetched, record)?;
        if formatted == Formatted::Skipped {
            queue.consumer.acknowledge(&[delivery], AcknowledgeType::Reject);
            return Ok(());
        }
        let headers = HeaderView::all(record);
        let view = RecordView::of(fetched, record, &headers);
        let delivery_count = delivery.count().unsigned_abs().into();
        let child = Invocation::for_record(&self.options.command, &view, delivery_count).spawn()?;
        let tp = fetched.tp().clone();
        self.running.spawn(async move {
            FinishedJob { tp, delivery, status: runner::feed(child, input).await }
        });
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
        // Closing the consumer releases the record.
        runner::check_runnable(status, || format!("released {tp}, offset {offset}"))?;

        if status.success() {
            queue.consumer.acknowledge(&[delivery], AcknowledgeType::Accept);
            self.consecutive_failures = 0;
            self.failed.remove(&(tp, offset));
        } else {
            self.consecutive_failures = self.consecutive_failures.saturating_add(1);
            let failures = self.consecutive_failures.max(delivery.count().unsigned_abs().into());
            let delay = self.options.retry_delay(failures);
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
