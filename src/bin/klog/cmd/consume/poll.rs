//! The loop that prints records as they arrive, until an end, `-c`, `--timeout` or a signal.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use klog::client::Fetched;
use klog::internal::tools::read::source::{POLL_TIMEOUT, Plan, SourceEvent};
use klog::types::TopicPartition;

use super::merge::Merge;
use super::reading::{Interrupted, Reading};
use super::sink::Sink;
use super::stdout::FlushUntil;
use crate::output::{self, STATUS, Unit};

/// The state of the loop. `emit.rs` prints its records.
pub struct Poller<'p, 'a> {
    pub reading: &'p mut Reading<'a>,
    pub sink: &'p mut Sink<'a>,
    /// Set with `--order time`.
    pub merge: Option<Merge>,
}

/// Prints until the plan is done, or until `-c`, `--timeout` or a signal ends the run.
pub async fn run<'a>(
    reading: &mut Reading<'a>,
    sink: &mut Sink<'a>,
    plan: Plan,
) -> anyhow::Result<()> {
    let mut progress = reading.out.progress("consumed", plan.total, Unit::Records);
    if !plan.has_end() || !output::is_stdout_redirected() || sink.is_search() {
        progress.clear();
    }
    reading.source.publish(false);
    let merge = sink.options.merges_by_time.then(Merge::default);
    reading.start(plan).await?;
    let mut poller = Poller { reading, sink, merge };
    let result = poller.run(&mut |printed| progress.set(printed)).await;
    progress.clear();
    result
}

impl Poller<'_, '_> {
    async fn run(&mut self, on_progress: &mut dyn FnMut(u64)) -> anyhow::Result<()> {
        // Output is flushed when no more records are ready. That adds no delay, and a busy topic
        // still gets large writes.
        let mut is_idle = false;
        while !self.reading.source.is_done() {
            let Reading { source, shutdown, .. } = &mut *self.reading;
            let wait = if is_idle { POLL_TIMEOUT } else { Duration::ZERO };
            let poll_started = Instant::now();
            if shutdown.is_cancelled() {
                return Err(Interrupted.into());
            }
            let polled = shutdown.run_until_cancelled(source.next(wait)).await;
            let event = polled.ok_or(Interrupted)??;
            if let Some(merge) = &mut self.merge {
                merge.add_wait_time(poll_started.elapsed());
            }

            let before = self.sink.printer.printed;
            let has_waited = std::mem::replace(&mut is_idle, event.is_none());
            let count_reached = match event {
                None => self.on_empty_poll(has_waited)?,
                Some(event) => self.on_event(event).await?,
            };
            let reading = &mut *self.reading;
            if self.sink.printer.printed > before {
                reading.last_record = Instant::now();
                on_progress(self.sink.printer.printed);
                STATUS.records_out.set(self.sink.printer.printed);
                STATUS.bytes_out.set(self.sink.stdout.total_len());
            } else if self.sink.stdout.is_reader_closed() {
                // Do not wait for a write to fail, because there may be no more records.
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }
            if count_reached {
                return Ok(());
            }

            reading.check_assignment_wait()?;
            let has_timed_out = reading.has_timed_out();
            if is_idle {
                reading.check_transaction_wait()?;
            }
            // In follow mode, timing out with records still in the merge would look like a complete
            // result.
            let has_buffered =
                || !reading.source.has_end() && self.merge.as_ref().is_some_and(Merge::has_records);
            if has_timed_out && !reading.source.is_done() && !has_buffered() {
                let count_reached = self.emit_merged(true)?;
                return if count_reached { Ok(()) } else { self.reading.timed_out(self.sink) };
            }
            reading.commits().commit_if_due(&mut self.sink.stdout)?;
        }
        self.emit_merged(true)?;
        self.reading.finish(self.sink).await
    }

    /// Flushes the output. Returns whether `-c` is reached.
    fn on_empty_poll(&mut self, has_waited: bool) -> anyhow::Result<bool> {
        let started = Instant::now();
        if has_waited && self.merge.is_none() {
            self.reading.commit_idle_positions(&BTreeSet::new(), &mut self.sink.stdout);
        }
        let count_reached = self.emit_merged(false)?;
        let Poller { reading, sink, .. } = self;
        let source = &reading.source;
        let is_behind = |tp| source.may_have_more(tp);
        if !source.has_end() && (has_waited || !source.open().iter().any(is_behind)) {
            sink.release_rows();
        }
        sink.flush(&mut reading.commits(), FlushUntil::Written)?;
        // Time spent on a slow reader does not count towards `--timeout`.
        reading.last_record += started.elapsed();
        Ok(count_reached)
    }

    /// Returns whether `-c` is reached.
    async fn on_event(&mut self, event: SourceEvent) -> anyhow::Result<bool> {
        match &event {
            SourceEvent::Records { fetched, .. } => return self.on_records(fetched),
            SourceEvent::Revoked(partitions) => {
                // After a signal, the final commit covers these partitions. They stay assigned,
                // because there is no further poll.
                self.commit_before_rebalance().await?;
                self.drop_merged(partitions);
            }
            SourceEvent::Lost(partitions) | SourceEvent::Recreated(partitions) => {
                self.drop_merged(partitions)
            }
            SourceEvent::Gap { .. }
            | SourceEvent::Truncated { .. }
            | SourceEvent::Failed { .. }
            | SourceEvent::Added(_)
            | SourceEvent::Assigned(_) => {}
        }
        self.reading.on_event(event, self.sink).await?;
        Ok(false)
    }

    /// Returns whether `-c` is reached.
    fn on_records(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let started = Instant::now();
        self.reading.on_fetch(fetched);
        self.sink.sample_columns(fetched);
        let count_reached = self.emit(fetched)?;
        if self.sink.search.is_enabled() && !count_reached {
            self.show_search_progress(fetched)?;
        }
        self.reading.exclude_catching_up(fetched, started);
        Ok(count_reached)
    }

    /// Prints the matches so far, and updates the progress bar. Follow mode has one only until it
    /// has caught up.
    fn show_search_progress(&mut self, fetched: &Fetched) -> anyhow::Result<()> {
        let is_shown = self.reading.source.has_end() || self.reading.is_before_first_ends();
        let Poller { reading, sink, .. } = self;
        sink.flush(&mut reading.commits(), FlushUntil::Written)?;
        sink.search.add(fetched, reading.source.end(fetched.tp()));
        if is_shown {
            sink.search.show();
        } else {
            sink.search.hide();
        }
        Ok(())
    }

    /// Commits what was read from stdout.
    async fn commit_before_rebalance(&mut self) -> anyhow::Result<()> {
        let Poller { reading, sink, .. } = self;
        sink.flush(&mut reading.commits(), FlushUntil::Read)?;
        let Reading { membership: Some(membership), source, shutdown, .. } = &mut **reading else {
            return Ok(());
        };
        let positions = membership.positions(source, &mut sink.stdout)?;
        let commit = membership.committer.commit_and_wait(source, positions);
        let retriable_error = shutdown.run_until_cancelled(commit).await.ok_or(Interrupted)??;
        membership.report_rebalance_commit(retriable_error, sink.printer.printed);
        Ok(())
    }

    fn drop_merged(&mut self, partitions: &BTreeSet<TopicPartition>) {
        let Some(merge) = &mut self.merge else { return };
        for tp in partitions {
            let had_records = merge.forget(tp);
            if had_records {
                self.reading.source.reopen(tp);
            }
        }
    }
}
