//! Prints a share group's records, and accepts each once it has been read from stdout.

use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::{AcknowledgeType, ShareDelivery, ShareRecords};
use klog::types::TopicPartition;

use super::queue::Queue;
use crate::cmd::consume::POLL;
use crate::cmd::consume::handed::{Handed, Passed, Until};
use crate::cmd::consume::printer::Printer;

/// The most records that are acquired at a time. It is the Java consumer's default.
const WINDOW_MAX: usize = 500;
/// The window holds as many records as the reader takes in this time, which leaves the rest to other members.
const WINDOW_TIME: Duration = Duration::from_millis(200);

/// Prints records until the queue closes or one cannot be printed.
pub async fn run(queue: &mut Queue<'_>, printer: Printer<'_>) -> anyhow::Result<()> {
    let mut output = Output { stdout: Handed::stdout(true)?, printer, unread: Vec::new() };
    let mut window = 1;
    while queue.is_open() {
        if output.stdout.reader_is_gone() {
            return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
        }
        let Some(records) = queue.poll(window).await? else {
            queue.check_end().await?;
            continue;
        };
        let started = Instant::now();
        let result = output.write(queue, &records);
        output.accept_read(queue, records.fetched().tp());
        result?;
        queue.record_activity();
        // Records left over after `| head` lose a delivery attempt, so the window also stays well below the number printed.
        let by_speed = records.deliveries().len() as f64 * WINDOW_TIME.div_duration_f64(started.elapsed());
        window = (by_speed as usize).min(output.printer.printed as usize / 4).clamp(1, WINDOW_MAX);
    }
    Ok(())
}

struct Output<'a> {
    stdout: Handed,
    printer: Printer<'a>,
    /// The records that were formatted but not yet accepted, in offset order.
    unread: Vec<ShareDelivery>,
}

impl Output<'_> {
    fn write(&mut self, queue: &Queue<'_>, records: &ShareRecords) -> anyhow::Result<()> {
        let (fetched, tp) = (records.fetched(), records.fetched().tp());
        // Redelivered records can precede the previous position.
        self.stdout.forget(tp);
        self.unread.clear();
        let (index, mut failure) = (self.stdout.index(tp), None);
        let flow = records.for_each(|record, delivery| {
            // Continue after a bad record, or each rerun would also use up a delivery attempt of the records behind it.
            if let Err(error) = super::format(&mut self.printer, self.stdout.buffer(), fetched, record) {
                failure.get_or_insert(error);
                return ControlFlow::Continue(());
            }
            self.unread.push(delivery);
            let result = if self.stdout.ended(index, record.offset.next()) { self.flush(queue, tp) } else { Ok(()) };
            if result.is_err() || queue.stop.asked() { ControlFlow::Break(result) } else { ControlFlow::Continue(()) }
        })?;
        let written = flow.break_value().unwrap_or(Ok(())).and_then(|()| self.flush(queue, tp));
        failure.map_or(written.map_err(Into::into), |failure| Err(failure.into()))
    }

    /// Blocks until the reader has taken all output, or until a signal. The consumer's tasks renew the locks meanwhile.
    fn flush(&mut self, queue: &Queue<'_>, tp: &TopicPartition) -> io::Result<()> {
        let (started, bytes_len) = (Instant::now(), self.stdout.waiting_len());
        while self.stdout.pass_on(Until::Taken, POLL)? != Passed::All {
            self.accept_read(queue, tp);
            if queue.stop.asked() {
                return self.stdout.close();
            }
        }
        self.stdout.pace(bytes_len, started.elapsed());
        Ok(())
    }

    fn accept_read(&mut self, queue: &Queue<'_>, tp: &TopicPartition) {
        let position = self.stdout.positions().remove(tp);
        let count = self.unread.partition_point(|delivery| Some(delivery.offset()) < position);
        queue.consumer.acknowledge(self.unread.drain(..count).as_slice(), AcknowledgeType::Accept);
    }
}
