//! Prints a share group's records, and accepts each once it has been read from stdout.
//!
//! An accept can be undone only while the group has no other member. So if klog will learn whether
//! the reader fails, it keeps the records of the last read locked while more records follow.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::{AcknowledgeType, ShareDelivery, ShareRecords};
use klog::internal::tools::read::source::POLL_TIMEOUT;
use klog::types::{Offset, TopicPartition};

use super::format::{Formatted, format_record};
use super::queue::Queue;
use crate::cmd::consume::printer::Printer;
use crate::cmd::consume::processed::{Processed, RunEnd, report_before_closing, wait_for_reader};
use crate::cmd::consume::read_offsets::keep_lowest;
use crate::cmd::consume::stdout::{FlushProgress, FlushUntil, TrackedStdout, UNMEASURABLE};
use crate::error::{Code, Failure};
use crate::output::STATUS;

/// The most records that are acquired at a time. It is the Java consumer's default.
const WINDOW_MAX: usize = 500;
/// The window holds as many records as the reader takes in this time, which leaves the rest to
/// other members.
const WINDOW_TIME: Duration = Duration::from_millis(200);

/// Prints records until the queue closes or one cannot be printed, and waits for the reader.
pub async fn run(queue: &mut Queue<'_>, printer: Printer<'_>) -> anyhow::Result<()> {
    let mut writer = RecordWriter {
        stdout: TrackedStdout::open(true)?,
        printer,
        unaccepted: VecDeque::new(),
        first_accepted: BTreeMap::new(),
    };
    // Records that are never accepted would use up their delivery attempts.
    anyhow::ensure!(writer.stdout.is_measurable(), "cannot acknowledge records: {UNMEASURABLE}");
    let result = writer.print_all(queue).await;
    queue.stop_fetching().await;

    let end = RunEnd::new(queue.has_goal(), result.is_ok() && queue.is_complete());
    let result = report_before_closing(result, queue.out);
    let processed = wait_for_reader(&mut writer.stdout, end, &queue.shutdown, &|| ()).await;
    let (processed_len, watcher) = match processed {
        Processed::AllRead(watcher) => (writer.stdout.read().all, watcher),
        Processed::BeforeLastRead => (writer.stdout.read().before_last_read, None),
        Processed::Nothing(reason) => {
            queue.unprocessed = writer.first_accepted;
            let hint = "to accept each record once it is processed, use --exec COMMAND";
            return Err(Failure::failed(Code::ReaderFailed, reason).hint(hint).into());
        }
    };
    let accepted = writer.accept(queue, processed_len);
    if let Some(watcher) = watcher {
        watcher.hand_over(&writer.first_accepted);
    }
    result.and(accepted.map_err(Into::into))
}

struct RecordWriter<'a> {
    stdout: TrackedStdout,
    printer: Printer<'a>,
    /// The records that were formatted but not yet accepted, in the order of the output.
    unaccepted: VecDeque<Unaccepted>,
    /// The lowest accepted offset of each partition.
    first_accepted: BTreeMap<TopicPartition, Offset>,
}

struct Unaccepted {
    /// Where the record ends in the output.
    end: u64,
    tp: TopicPartition,
    delivery: ShareDelivery,
}

impl RecordWriter<'_> {
    async fn print_all(&mut self, queue: &mut Queue<'_>) -> anyhow::Result<()> {
        let mut window = 1;
        // Whether a poll has timed out since the last records.
        let mut has_waited = false;
        while queue.is_open() {
            if self.stdout.is_reader_closed() {
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }
            let Some(records) = queue.poll(window).await? else {
                if self.stdout.is_reader_closed() {
                    continue;
                }
                if queue.is_caught_up() {
                    // At the end, all that was read counts as processed. So a reader like `head`
                    // first gets the time of a poll to exit with records in its buffer.
                    if has_waited || !self.stdout.may_buffer_records() {
                        let printed = self.unaccepted.iter().map(|it| (&it.tp, it.delivery));
                        queue.check_drained(&Vec::from_iter(printed)).await?;
                    }
                    continue;
                }
                has_waited = true;
                // A locked record would count as lag, and keep `-e` from ending in every member.
                let read_len = self.stdout.read().all;
                self.accept(queue, read_len)?;
                queue.check_end().await?;
                continue;
            };
            has_waited = false;
            let started = Instant::now();
            self.write(queue, &records)?;
            self.accept_read(queue)?;
            queue.record_activity();
            // Records left over after `| head` lose a delivery attempt, so the window also stays
            // well below the number printed.
            let by_speed =
                records.deliveries().len() as f64 * WINDOW_TIME.div_duration_f64(started.elapsed());
            window =
                (by_speed as usize).min(self.printer.printed as usize / 4).clamp(1, WINDOW_MAX);
        }
        Ok(())
    }

    fn write(&mut self, queue: &mut Queue<'_>, records: &ShareRecords) -> anyhow::Result<()> {
        let fetched = records.fetched();
        let tp = records.fetched().tp();
        let mut failure = None;
        let flow = records.for_each(|record, delivery| {
            // Continue after a bad record, or each rerun would also use up a delivery attempt of
            // the records behind it.
            match format_record(&mut self.printer, self.stdout.buffer(), fetched, record) {
                Ok(Formatted::Appended) => {}
                Ok(Formatted::Skipped) => {
                    queue.acknowledge(&[delivery], AcknowledgeType::Reject);
                    return ControlFlow::Continue(());
                }
                Err(error) => {
                    failure.get_or_insert(error);
                    return ControlFlow::Continue(());
                }
            }
            let end = self.stdout.total_len();
            self.unaccepted.push_back(Unaccepted { end, tp: tp.clone(), delivery });
            let is_due = self.stdout.end_record();
            let result = if is_due { self.flush(queue) } else { Ok(()) };
            if result.is_err() || queue.shutdown.is_cancelled() {
                ControlFlow::Break(result)
            } else {
                ControlFlow::Continue(())
            }
        })?;

        let written = match flow {
            ControlFlow::Break(Err(error)) => Err(error),
            ControlFlow::Break(Ok(())) | ControlFlow::Continue(()) => self.flush(queue),
        };
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        Ok(written?)
    }

    /// Blocks until the reader has read all output, or until a signal. The consumer's tasks renew
    /// the locks meanwhile.
    fn flush(&mut self, queue: &mut Queue<'_>) -> io::Result<()> {
        let started = Instant::now();
        let bytes_len = self.stdout.buffered_len();
        while self.stdout.flush(FlushUntil::Read, POLL_TIMEOUT)? != FlushProgress::Complete {
            self.accept_read(queue)?;
            if queue.shutdown.is_cancelled() {
                return self.stdout.close();
            }
        }
        self.stdout.adjust_step(bytes_len, started.elapsed());
        Ok(())
    }

    fn accept_read(&mut self, queue: &mut Queue<'_>) -> io::Result<()> {
        let read = self.stdout.read();
        let len = if self.stdout.knows_reader() { read.before_last_read } else { read.all };
        self.accept(queue, len)
    }

    /// Accepts the records within the first `len` bytes of the output.
    fn accept(&mut self, queue: &mut Queue<'_>, len: u64) -> io::Result<()> {
        self.stdout.sync()?;
        let mut deliveries = Vec::new();
        while let Some(record) = self.unaccepted.pop_front_if(|record| record.end <= len) {
            keep_lowest(&mut self.first_accepted, record.tp, record.delivery.offset());
            deliveries.push(record.delivery);
        }
        queue.acknowledge(&deliveries, AcknowledgeType::Accept);
        STATUS.bytes_out.set(len);
        Ok(())
    }
}
