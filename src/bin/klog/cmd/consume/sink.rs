//! The output of a run without `--share`: formats records, writes them to stdout, and ends the run.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::{ClientError, Consumer, Fetched};
use klog::internal::records::jq::interrupt_long_evaluations;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::tools::CancellationToken;
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::source::POLL_TIMEOUT;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::{Offset, TopicPartition};

use super::membership::Membership;
use super::mode::Mode;
use super::options::{Layout, Options};
use super::printer::Printer;
use super::processed::{RunEnd, report_before_closing};
use super::search_progress::SearchProgress;
use super::stdout::{FlushProgress, FlushUntil, TrackedStdout, UNMEASURABLE};
use crate::error::{self, Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::output::report::count_of;
use crate::process::signals;
use crate::session::Session;

/// Where a mode sends its records. A slow reader can block it, so it also commits and watches for
/// signals.
pub struct Sink<'a> {
    pub options: &'a Options,
    pub printer: Printer<'a>,
    /// A printer for each thread that formats records. They are kept for the schemas that they have
    /// fetched.
    pub formatters: Vec<Printer<'a>>,
    pub stdout: TrackedStdout,
    pub search: SearchProgress,
    /// Set with `-g`.
    pub membership: Option<Membership>,
    pub shutdown: CancellationToken,
    pub out: Output,
    /// False with `--exec`, whose command gets the records.
    pub prints: bool,
    /// Whether a part of the result is missing. The errors are already printed.
    is_incomplete: bool,
}

/// A signal ended the run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub struct Interrupted;

/// Why the remaining records of a fetch are not printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    RangeEnd,
    CountReached,
    /// The partition is being revoked, and the rebalance is waiting for this member.
    Revoked,
}

impl<'a> Sink<'a> {
    /// Opens stdout and installs the signal handlers. `total` is the number of offsets to read.
    pub fn open(
        session: &Session,
        options: &'a Options,
        mode: &Mode,
        total: Option<u64>,
        is_incomplete: bool,
    ) -> anyhow::Result<Sink<'a>> {
        let out = session.out;
        let prints = mode.exec().is_none();
        let mut sink = Sink {
            options,
            prints,
            printer: Printer::new(options, out.headers && prints),
            formatters: Vec::new(),
            stdout: TrackedStdout::open(mode.group().is_some())?,
            search: SearchProgress::new(total, out),
            membership: Membership::new(session, options, mode),
            shutdown: signals::install_with(out, interrupt_long_evaluations)?,
            out,
            is_incomplete,
        };
        if !prints || !sink.is_search() {
            sink.search.clear();
        }
        if sink.membership.is_none() {
            sink.printer.csv.hold_rows();
        } else if prints && !sink.stdout.is_measurable() {
            out.warn(format!("the last 1 MiB of output will not be committed: {UNMEASURABLE}"));
        }
        Ok(sink)
    }

    /// Returns whether the run may read for long without printing, as for late records.
    pub fn is_search(&self) -> bool {
        self.options.is_search() || self.batch_filter().has_ended(i64::MAX)
    }

    /// Returns the timestamps outside which no record is printed. The start of a range does not
    /// apply to a group that resumes.
    pub fn batch_filter(&self) -> TimeFilter {
        if self.membership.is_some() { TimeFilter::default() } else { self.options.times }
    }

    /// Completes a record in the buffer and flushes if that is due. Returns the reason to stop
    /// after it, if any.
    #[inline(always)] // a call costs 10 % more CPU for plain output
    pub fn finish_record(
        &mut self,
        consumer: &Consumer,
        tp: &TopicPartition,
        index: usize,
        next: Offset,
    ) -> anyhow::Result<Option<StopReason>> {
        if let Some(failure) = self.printer.error.take() {
            return Err(failure.into());
        }
        if self.printer.csv.is_full() {
            self.release_rows();
        }
        let is_due = self.stdout.end_record();
        self.skip_to(index, next);
        if self.options.count.is_some_and(|count| self.printer.printed >= count) {
            return Ok(Some(StopReason::CountReached));
        }
        if is_due {
            self.flush(consumer, FlushUntil::Written)?;
        }
        Ok((is_due && consumer.is_revocation_pending(tp)).then_some(StopReason::Revoked))
    }

    /// Returns the index that identifies `tp` in [`Sink::finish_record`] and [`Sink::skip_to`].
    pub fn index(&mut self, tp: &TopicPartition) -> usize {
        self.membership.as_mut().map_or(0, |membership| membership.offsets.index(tp))
    }

    /// Lets a group commit `next` once all output so far is read.
    #[inline]
    pub fn skip_to(&mut self, index: usize, next: Offset) {
        if let Some(membership) = &mut self.membership {
            membership.offsets.add(index, next, self.stdout.total_len());
        }
    }

    /// Keeps a group from committing an offset past `end`, where the log was truncated.
    pub fn rewind(&mut self, tp: &TopicPartition, end: Offset) {
        if let Some(membership) = &mut self.membership {
            membership.offsets.rewind(tp, end);
        }
    }

    /// Prints a record that was buffered, and completes it like [`Sink::finish_record`].
    pub fn print_owned(
        &mut self,
        consumer: &Consumer,
        tp: &TopicPartition,
        index: usize,
        record: &OwnedRecord,
    ) -> anyhow::Result<Option<StopReason>> {
        record.with_view(|view| self.printer.print_view(self.stdout.buffer(), view));
        self.finish_record(consumer, tp, index, record.offset.next())
    }

    /// Writes the CSV rows that were held back to find the columns.
    pub fn release_rows(&mut self) {
        self.printer.csv.release(self.stdout.buffer());
    }

    /// Finds a group's CSV columns in a fetch, before the first row is printed. A group cannot hold
    /// back rows instead, because its commits follow the output of each record.
    pub fn sample_columns(&mut self, fetched: &Fetched) {
        let has_named_columns =
            matches!(self.options.layout, Layout::Csv) && self.options.jq.is_some();
        if self.membership.is_none() || !has_named_columns || self.printer.printed > 0 {
            return;
        }
        self.formatters.resize_with(1, || self.printer.for_another_thread());
        let sampler = &mut self.formatters[0];
        sampler.csv.hold_rows();
        // Printing reports any error.
        let _ = fetched.for_each(|record| {
            if self.printer.is_in_range(fetched, record) {
                let headers = HeaderView::all(record);
                sampler
                    .print_uncounted(&mut Vec::new(), &RecordView::of(fetched, record, &headers));
            }
            if sampler.csv.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        self.printer.csv.take_columns(&mut sampler.csv);
    }

    /// Flushes stdout, and keeps committing while a slow reader catches up. A signal ends the wait
    /// with [`Interrupted`].
    pub fn flush(&mut self, consumer: &Consumer, until: FlushUntil) -> anyhow::Result<()> {
        let started = Instant::now();
        let bytes_len = self.stdout.buffered_len();
        self.search.make_way_for(self.stdout.buffer());
        loop {
            let progress = self.stdout.flush(until, POLL_TIMEOUT)?;
            if progress != FlushProgress::Stalled {
                consumer.keep_alive();
            }
            self.commit_if_due(consumer)?;
            if self.shutdown.is_cancelled() {
                return Err(Interrupted.into());
            }
            if progress == FlushProgress::Complete {
                self.stdout.adjust_step(bytes_len, started.elapsed());
                return Ok(());
            }
        }
    }

    pub fn commit_if_due(&mut self, consumer: &Consumer) -> anyhow::Result<()> {
        let Some(membership) = &mut self.membership else { return Ok(()) };
        membership.commit_if_due(consumer, &mut self.stdout)
    }

    /// Waits for the next part of a search, until a signal or `--timeout`. `timed_out` is the
    /// message for that.
    pub async fn wait<T>(
        &self,
        next: impl Future<Output = T>,
        timed_out: &str,
    ) -> anyhow::Result<T> {
        let timeout = self.options.timeout.map_or(Duration::MAX, |it| it.max(POLL_TIMEOUT * 2));
        let waited = self.shutdown.run_until_cancelled(tokio::time::timeout(timeout, next)).await;
        let failure = |_| Failure::failed(Code::Timeout, format!("{timed_out} (--timeout)")).into();
        waited.ok_or(Interrupted)?.map_err(failure)
    }

    /// Returns the number of records that were printed, or that `--exec` has finished.
    pub fn records_count(&self) -> u64 {
        let finished = self.membership.as_ref().and_then(|membership| membership.finished_count);
        finished.unwrap_or(self.printer.printed)
    }

    /// Prints why a part of the result is missing. The run continues, and exits with 1.
    pub fn report_incomplete(&mut self, consumer: &Consumer, failure: &Failure) {
        self.is_incomplete = true;
        // Print the earlier records before the error. If this write fails, the next one reports it.
        let _ = self.flush(consumer, FlushUntil::Written);
        self.out.error(failure);
    }

    /// Reports that one partition cannot be consumed. Returns the error instead if no broker is
    /// reachable, or if the group has no offset and `auto.offset.reset` is `none`.
    pub fn fail(&mut self, consumer: &Consumer, error: ClientError) -> Result<(), ClientError> {
        if matches!(error, ClientError::NoBroker { .. } | ClientError::NoOffset { .. }) {
            return Err(error);
        }
        self.report_incomplete(consumer, &error::from_client(&error, error.to_string()));
        Ok(())
    }

    /// Flushes stdout, commits what was processed and leaves the group, whatever the result.
    pub async fn close(
        mut self,
        consumer: Consumer,
        result: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let is_bounded = self.options.range.to.is_some() || self.options.count.is_some();
        let records_count = self.records_count();
        let records = count_of(records_count, "record");
        // Race: Ctrl-C also ends the reader of a pipeline, so a write may fail before the signal is
        // checked. That is not a success.
        let is_interrupted = result.as_ref().is_err_and(|error| {
            error.is::<Interrupted>()
                || error::is_broken_pipe(error) && self.shutdown.is_cancelled()
        });
        let result = match (is_interrupted, is_bounded) {
            // Partial output must not be mistaken for complete.
            (true, true) => {
                Err(Failure::interrupted(format!("interrupted before the end, after {records}"))
                    .into())
            }
            (true, false) => Ok(()),
            (false, _) => result,
        };

        self.search.clear();
        self.release_rows();
        let drained = match self.flush(&consumer, FlushUntil::Read) {
            Err(error) if error.is::<Interrupted>() => Ok(()),
            drained => drained,
        };
        let closed = self.stdout.close().map_err(anyhow::Error::from);
        let has_failed = result.is_err();
        let result = report_before_closing(result.and(drained).and(closed), self.out);
        let end = RunEnd::new(is_bounded, result.is_ok());
        let committed = match &mut self.membership {
            Some(membership) => {
                let stdout = &mut self.stdout;
                membership.finish(&consumer, stdout, &self.shutdown, end, records_count).await
            }
            None => Ok(()),
        };
        self.out.debug(records);
        let left = consumer.close().await;

        // After an earlier failure, a second message about the coordinator adds nothing.
        if let Err(error) = left
            && !has_failed
            && committed.is_ok()
        {
            self.out.warn(format!(
                "cannot leave the group, which may wait for this member until session.timeout.ms \
                 expires: {error}"
            ));
        }

        match result {
            Err(error) if !error::is_broken_pipe(&error) => {
                // The user must still learn where the group is.
                if let Err(second) = committed
                    && let Some(failure) = second.downcast_ref::<Failure>()
                    && [Code::ReaderFailed, Code::NotMovedBack].contains(&failure.code)
                {
                    self.out.error(failure);
                }
                Err(error)
            }
            // A broken pipe is not a failure, but it must not hide one.
            _ if self.is_incomplete => committed.and(Err(SilentExit(FAILED).into())),
            result => committed.and(result),
        }
    }
}
