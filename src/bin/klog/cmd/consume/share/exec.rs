//! `--exec`: runs a command for each record, and acknowledges the record according to the exit
//! status.
//!
//! Without a dead-letter topic, the broker drops a record that is released after its last delivery.
//! The run therefore stops before that delivery. If a later run gets it and fails too, it keeps the
//! record locked and retries, or stops and moves the group back if it has to end.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{AcknowledgeType, ConsumerRecord, ShareDelivery, ShareRecords};
use klog::internal::records::record::{HeaderView, RecordView};
use klog::types::{Offset, TopicPartition};
use tokio::task::JoinSet;

use super::format::{Formatted, format_record};
use super::queue::{POLL_TIMEOUT, Queue};
use crate::cmd::consume::exec::invocation::Invocation;
use crate::cmd::consume::exec::process_tree::ProcessTree;
use crate::cmd::consume::exec::runner::{Outcome, Runner, Running};
use crate::cmd::consume::printer::Printer;
use crate::error::{Code, Failure};
use crate::output::is_peer_closed;
use crate::output::report::count_of;
use crate::process::signals;

/// Runs up to `-j` commands at a time. Always waits for the running ones before it returns.
pub async fn run(
    queue: &mut Queue<'_>,
    printer: Printer<'_>,
    runner: &Runner<'_>,
) -> anyhow::Result<()> {
    let mut workers = Workers {
        runner,
        printer,
        running: JoinSet::new(),
        jobs: Vec::new(),
        interrupted: Vec::new(),
        delayed: Vec::new(),
        consecutive_failures: 0,
        failed: BTreeSet::new(),
        error: None,
    };
    // A lost lock does not count for `-c`, so the queue can reopen while the last commands run.
    while queue.is_open() && workers.error.is_none() {
        take_records(&mut workers, queue).await?;
        finish_running(&mut workers, queue).await?;
    }

    match (workers.error, workers.failed.len()) {
        (Some(error), _) => Err(error),
        (None, 0) => Ok(()),
        (None, count) => {
            let message = format!("the command failed for {}", count_of(count as u64, "record"));
            Err(Failure::failed(Code::ExecFailed, message).into())
        }
    }
}

async fn take_records(workers: &mut Workers<'_>, queue: &mut Queue<'_>) -> anyhow::Result<()> {
    while queue.is_open() && workers.error.is_none() {
        // The commands inherit stdout, so they would all fail.
        if is_peer_closed(&io::stdout()) {
            workers.record_error(Err(io::Error::from(io::ErrorKind::BrokenPipe).into()));
            break;
        }
        workers.supervise_commands(queue);
        let result = workers.retry_due(queue);
        workers.record_error(result);
        let jobs = workers.runner.options.jobs;
        let busy = workers.running.len() + workers.delayed.len();
        let result = tokio::select! {
            biased;
            Some(job) = workers.running.join_next() => workers.finish(queue, job?),
            records = queue.poll(jobs.saturating_sub(busy)) => match records {
                Ok(Some(records)) => workers.start(queue, &records),
                Ok(None) if busy == 0 => queue.check_end().await,
                Ok(None) => Ok(()),
                Err(error) => Err(error.into()),
            },
        };
        workers.record_error(result);
    }
    Ok(())
}

async fn finish_running(workers: &mut Workers<'_>, queue: &mut Queue<'_>) -> anyhow::Result<()> {
    let mut can_poll = true;
    let mut is_interrupted = false;
    while !workers.running.is_empty() {
        workers.supervise_commands(queue);
        if !is_interrupted && signals::has_ctrl_c() {
            is_interrupted = true;
            workers.interrupted = workers.runner.children.interrupt();
        }
        for delayed in workers.delayed.drain(..) {
            queue.acknowledge(&[delayed.job.delivery], AcknowledgeType::Release);
        }
        tokio::select! {
            Some(job) = workers.running.join_next() => {
                let result = workers.finish(queue, job?);
                workers.record_error(result);
            }
            result = queue.release_arrivals(), if can_poll => can_poll = result.is_ok(),
            () = tokio::time::sleep(POLL_TIMEOUT), if !can_poll => {}
        }
    }
    Ok(())
}

struct Workers<'a> {
    runner: &'a Runner<'a>,
    printer: Printer<'a>,
    running: JoinSet<FinishedCommand>,
    /// The jobs in `running` whose commands were not killed.
    jobs: Vec<(ProcessTree, QueuedCommand)>,
    /// The commands that got Ctrl-C. Their status does not show that they have processed the
    /// record, because many programs handle SIGINT by exiting with 0.
    interrupted: Vec<ProcessTree>,
    delayed: Vec<DelayedRetry>,
    consecutive_failures: u32,
    /// The records whose last attempt in this process failed. Kept only if the run is bounded.
    failed: BTreeSet<(TopicPartition, Offset)>,
    /// The first error that ends the run.
    error: Option<anyhow::Error>,
}

struct QueuedCommand {
    tp: TopicPartition,
    delivery: ShareDelivery,
    invocation: Invocation,
}

struct FinishedCommand {
    tree: ProcessTree,
    outcome: io::Result<Outcome>,
}

/// A failed record keeps its lock and its slot for a while. Otherwise a short outage would use up
/// the attempts of the whole backlog.
struct DelayedRetry {
    job: QueuedCommand,
    since: Instant,
    delay: Duration,
}

impl QueuedCommand {
    fn describe(&self) -> String {
        format!("{}, offset {}", self.tp, self.delivery.offset())
    }

    /// Leaves a record whose lock is lost to its next delivery.
    fn abandon(self, queue: &mut Queue<'_>, action: &str) {
        queue.out.warn(format!(
            "{action} the command for {}: the record's lock was lost, so it is delivered again",
            self.describe()
        ));
        queue.abandon(self.delivery);
    }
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
        let delivery_count = delivery.count().unsigned_abs().into();
        let invoke = |view: &RecordView<'_>| Invocation::for_record(view, delivery_count, input);
        let invocation = match self.printer.edited.take() {
            Some(edited) => edited.with_view(invoke),
            None => invoke(&RecordView::of(fetched, record, &HeaderView::all(record))),
        };
        let job = QueuedCommand { tp: fetched.tp().clone(), delivery, invocation };
        if queue.is_lost(delivery) {
            job.abandon(queue, "did not start");
            return Ok(());
        }
        self.spawn(job)
    }

    fn spawn(&mut self, job: QueuedCommand) -> anyhow::Result<()> {
        let Running { tree, outcome } = self.runner.spawn(&job.invocation, job.describe())?;
        self.running.spawn(async move { FinishedCommand { tree, outcome: outcome.await } });
        self.jobs.push((tree, job));
        Ok(())
    }

    /// Kills the commands whose locks are lost, and continues the others if Ctrl-Z has stopped them.
    fn supervise_commands(&mut self, queue: &mut Queue<'_>) {
        let children = &self.runner.children;
        let suspension = children.suspension();
        for (tree, job) in std::mem::take(&mut self.jobs) {
            let is_lost = queue.is_lost(job.delivery);
            let was_killed = is_lost && children.kill(tree);
            if was_killed {
                job.abandon(queue, "killed");
            } else {
                self.jobs.push((tree, job));
            }
        }
        if let Some(suspension) = suspension {
            children.resume(suspension);
        }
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
        FinishedCommand { tree, outcome }: FinishedCommand,
    ) -> anyhow::Result<()> {
        let Some(index) = self.jobs.iter().position(|(it, _)| *it == tree) else { return Ok(()) };
        let (_, job) = self.jobs.swap_remove(index);
        let ending = outcome.context("cannot run the command of --exec")?.ending;
        let tp = job.tp.clone();
        let delivery = job.delivery;
        let offset = delivery.offset();
        queue.record_activity();
        // Closing the consumer releases the record.
        ending.check_runnable(|| format!("released {tp}, offset {offset}"))?;
        let is_interrupted = self.interrupted.contains(&tree);
        if ending.is_success() && !is_interrupted {
            queue.acknowledge(&[delivery], AcknowledgeType::Accept);
            self.consecutive_failures = 0;
            self.failed.remove(&(tp, offset));
            return Ok(());
        }

        let result = if is_interrupted { "was interrupted" } else { "failed" };
        queue.out.warn(format!(
            "the command {result} ({ending}) on delivery {} of {tp}, offset {offset}",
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
            return Err(Failure::failed(Code::ExecFailed, message).hint(hint).into());
        }
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        let failures = self.consecutive_failures.max(delivery.count().unsigned_abs().into());
        let delay = self.runner.options.retry_delay(failures);
        self.delayed.push(DelayedRetry { job, since: Instant::now(), delay });
        Ok(())
    }
}
