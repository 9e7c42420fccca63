//! The recipient of a reading that prints: formats records, and writes them to stdout.

use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::Fetched;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::tools::CancellationToken;
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::source::POLL_TIMEOUT;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::{Offset, TopicPartition};

use super::commits::Commits;
use super::options::{Layout, Options};
use super::printer::Printer;
use super::reading::{Interrupted, Reading};
use super::recipient::Recipient;
use super::search_progress::SearchProgress;
use super::stdout::{FlushProgress, FlushUntil, TrackedStdout, UNMEASURABLE};
use crate::error::{Code, Failure};

/// Prints records. A slow reader can block it, so it commits and watches for signals meanwhile.
pub struct Sink<'a> {
    pub options: &'a Options,
    pub printer: Printer<'a>,
    /// A printer for each thread that formats records. They are kept for the schemas that they have
    /// fetched.
    pub formatters: Vec<Printer<'a>>,
    pub stdout: TrackedStdout,
    pub search: SearchProgress,
    /// Whether commits follow the output.
    in_group: bool,
    shutdown: CancellationToken,
}

/// Why the remaining records of a fetch are not printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    RangeEnd,
    CountReached,
    /// The partition is being revoked, and the rebalance is waiting for this member.
    Revoked,
}

impl<'a> Sink<'a> {
    /// Opens stdout. `total` is the number of offsets to read.
    pub fn open(reading: &Reading<'a>, total: Option<u64>) -> io::Result<Sink<'a>> {
        let Reading { options, out, .. } = *reading;
        let in_group = reading.membership.is_some();
        let mut sink = Sink {
            options,
            printer: Printer::new(options, out.headers),
            formatters: Vec::new(),
            stdout: TrackedStdout::open(in_group)?,
            search: SearchProgress::new(total, out),
            in_group,
            shutdown: reading.shutdown.clone(),
        };
        if !sink.is_search() {
            sink.search.clear();
        }
        if !in_group {
            sink.printer.csv.hold_rows();
        } else if !sink.stdout.is_measurable() {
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
        if self.in_group { TimeFilter::default() } else { self.options.times }
    }

    /// Completes a record in the buffer and flushes if that is due. Returns the reason to stop
    /// after it, if any.
    #[inline(always)] // a call costs 10 % more CPU for plain output
    pub fn finish_record(
        &mut self,
        commits: &mut Commits<'_>,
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
        commits.skip_to(index, next, &self.stdout);
        if self.options.count.is_some_and(|count| self.printer.printed >= count) {
            return Ok(Some(StopReason::CountReached));
        }
        if is_due {
            self.flush(commits, FlushUntil::Written)?;
        }
        Ok((is_due && commits.source.is_revocation_pending(tp)).then_some(StopReason::Revoked))
    }

    /// Prints a record that was buffered, and completes it like [`Sink::finish_record`].
    pub fn print_owned(
        &mut self,
        commits: &mut Commits<'_>,
        tp: &TopicPartition,
        index: usize,
        record: &OwnedRecord,
    ) -> anyhow::Result<Option<StopReason>> {
        record.with_view(|view| self.printer.print_view(self.stdout.buffer(), view));
        self.finish_record(commits, tp, index, record.offset.next())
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
        if !self.in_group || !has_named_columns || self.printer.printed > 0 {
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
    pub fn flush(&mut self, commits: &mut Commits<'_>, until: FlushUntil) -> anyhow::Result<()> {
        let started = Instant::now();
        let bytes_len = self.stdout.buffered_len();
        self.search.make_way_for(self.stdout.buffer());
        loop {
            let progress = self.stdout.flush(until, POLL_TIMEOUT)?;
            // A slow reader keeps its partitions. One that reads nothing must lose them after
            // `max.poll.interval.ms`, so that another member can take over.
            if progress != FlushProgress::Stalled {
                commits.source.keep_alive();
            }
            commits.commit_if_due(&mut self.stdout)?;
            if self.shutdown.is_cancelled() {
                return Err(Interrupted.into());
            }
            if progress == FlushProgress::Complete {
                self.stdout.adjust_step(bytes_len, started.elapsed());
                return Ok(());
            }
        }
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
}

impl Recipient for Sink<'_> {
    fn records_count(&self) -> u64 {
        self.printer.printed
    }

    fn stdout(&mut self) -> &mut TrackedStdout {
        &mut self.stdout
    }

    fn resume(&mut self, tp: &TopicPartition) {
        self.printer.resume(tp);
    }

    fn write_pending(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()> {
        self.flush(commits, FlushUntil::Written)
    }

    fn drain(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()> {
        self.search.clear();
        self.release_rows();
        let drained = match self.flush(commits, FlushUntil::Read) {
            Err(error) if error.is::<Interrupted>() => Ok(()),
            drained => drained,
        };
        let closed = self.stdout.close().map_err(anyhow::Error::from);
        drained.and(closed)
    }
}
