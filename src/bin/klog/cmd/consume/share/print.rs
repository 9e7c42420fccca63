//! Prints a share group's records, and accepts each once it has been read from stdout.

use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::{AcknowledgeType, ShareDelivery, ShareRecords};
use klog::types::TopicPartition;

use super::format::{Formatted, format_record};
use super::queue::Queue;
use crate::cmd::consume::printer::Printer;
use crate::cmd::consume::stdout::{FlushProgress, FlushUntil, TrackedStdout, UNMEASURABLE};
use crate::cmd::consume::timeouts::POLL_TIMEOUT;

/// The most records that are acquired at a time. It is the Java consumer's default.
const WINDOW_MAX: usize = 500;
/// The window holds as many records as the reader takes in this time, which leaves the rest to
/// other members.
const WINDOW_TIME: Duration = Duration::from_millis(200);

/// Prints records until the queue closes or one cannot be printed.
pub async fn run(queue: &mut Queue<'_>, printer: Printer<'_>) -> anyhow::Result<()> {
    let mut writer =
        RecordWriter { stdout: TrackedStdout::open(true)?, printer, unread: Vec::new() };
    // Records that are never accepted would use up their delivery attempts.
    anyhow::ensure!(writer.stdout.is_measurable(), "cannot acknowledge records: {UNMEASURABLE}");
    let mut window = 1;
    while queue.is_open() {
        if writer.stdout.is_reader_closed() {
            return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
        }
        let Some(records) = queue.poll(window).await? else {
            queue.check_end().await?;
            continue;
        };
        let started = Instant::now();
        let result = writer.write(queue, &records);
        writer.accept_read(queue, records.fetched().tp());
        result?;
        queue.record_activity();
        // Records left over after `| head` lose a delivery attempt, so the window also stays well
        // below the number printed.
        let by_speed =
            records.deliveries().len() as f64 * WINDOW_TIME.div_duration_f64(started.elapsed());
        window = (by_speed as usize).min(writer.printer.printed as usize / 4).clamp(1, WINDOW_MAX);
    }
    Ok(())
}

struct RecordWriter<'a> {
    stdout: TrackedStdout,
    printer: Printer<'a>,
    /// The records that were formatted but not yet accepted, in offset order.
    unread: Vec<ShareDelivery>,
}

impl RecordWriter<'_> {
    fn write(&mut self, queue: &Queue<'_>, records: &ShareRecords) -> anyhow::Result<()> {
        let fetched = records.fetched();
        let tp = records.fetched().tp();
        // Redelivered records can precede the previous position.
        self.stdout.forget(tp);
        self.unread.clear();
        let index = self.stdout.index(tp);
        let mut failure = None;
        let flow = records.for_each(|record, delivery| {
            // Continue after a bad record, or each rerun would also use up a delivery attempt of
            // the records behind it.
            match format_record(&mut self.printer, self.stdout.buffer(), fetched, record) {
                Ok(Formatted::Appended) => {}
                Ok(Formatted::Skipped) => {
                    queue.consumer.acknowledge(&[delivery], AcknowledgeType::Reject);
                    return ControlFlow::Continue(());
                }
                Err(error) => {
                    failure.get_or_insert(error);
                    return ControlFlow::Continue(());
                }
            }
            self.unread.push(delivery);
            let is_due = self.stdout.end_record(index, record.offset.next());
            let result = if is_due { self.flush(queue, tp) } else { Ok(()) };
            if result.is_err() || queue.shutdown.is_requested() {
                ControlFlow::Break(result)
            } else {
                ControlFlow::Continue(())
            }
        })?;

        let written = match flow {
            ControlFlow::Break(Err(error)) => Err(error),
            ControlFlow::Break(Ok(())) | ControlFlow::Continue(()) => self.flush(queue, tp),
        };
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        Ok(written?)
    }

    /// Blocks until the reader has read all output, or until a signal. The consumer's tasks renew
    /// the locks meanwhile.
    fn flush(&mut self, queue: &Queue<'_>, tp: &TopicPartition) -> io::Result<()> {
        let started = Instant::now();
        let bytes_len = self.stdout.buffered_len();
        while self.stdout.flush(FlushUntil::Read, POLL_TIMEOUT)? != FlushProgress::Complete {
            self.accept_read(queue, tp);
            if queue.shutdown.is_requested() {
                return self.stdout.close();
            }
        }
        self.stdout.adjust_step(bytes_len, started.elapsed());
        Ok(())
    }

    fn accept_read(&mut self, queue: &Queue<'_>, tp: &TopicPartition) {
        let position = self.stdout.positions().remove(tp);
        let count = self.unread.partition_point(|delivery| Some(delivery.offset()) < position);
        queue.consumer.acknowledge(self.unread.drain(..count).as_slice(), AcknowledgeType::Accept);
    }
}
