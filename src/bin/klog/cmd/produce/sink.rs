//! Passes each record to the delivery, and paces the input.

use std::time::{Duration, Instant};

use klog::client::Header;
use klog::internal::records::input::{Framing, ParseStep, RecordParser, TableSchema};
use klog::internal::records::record::InputRecord;
use klog::internal::schema::Schema;
use klog::internal::tools::read::pipeline::Progress;
use klog::internal::tools::write::target::{EncodeBuffers, KnownSubjects, Origin};
use klog::internal::tools::{CancellationToken, Ready, ToolError, ToolErrorKind};
use klog::types::PartitionIndex;

use super::delivery::Delivery;
use super::encoding::RecordEncoder;
use super::map::RecordMapper;
use super::options::Options;
use super::prepared::{Ahead, AheadPreparer};
use super::preparer::{Outcome, Preparer};
use super::stdout::BackgroundStdout;
use crate::error::Failure;
use crate::output::Output;

/// With `--rate`, a delay up to this long is scheduler jitter. A longer one is a pause in the
/// input.
const WAKEUP_DELAY_MAX: Duration = Duration::from_millis(10);
/// How much of a dump its target sees before the first record is written.
const LOOKAHEAD_BYTES_MAX: usize = 256 << 10;

/// Takes the parsed records of a run.
pub struct Sink<'a> {
    pub delivery: Delivery<'a>,
    options: &'a Options,
    preparer: Preparer<'a>,
    sender: Sender,
    /// The schema of values, if CSV cells or `--map` depend on it.
    value_schema: Option<Schema>,
    /// The start of a dump, until the target of its first record has seen it.
    lookahead: Option<Vec<u8>>,
    stdout: Option<BackgroundStdout>,
}

/// The state that sending a record changes.
struct Sender {
    buffers: EncodeBuffers,
    /// The pending output of `-T`.
    tee_buffer: Vec<u8>,
    rate_limiter: Option<RateLimiter>,
    /// The number of records since the last commit of `--txn-every`.
    uncommitted_records: u64,
}

/// Implements `--rate`.
struct RateLimiter {
    period: Duration,
    /// When the next record may be sent.
    due: Instant,
}

impl RateLimiter {
    /// Schedules the next record. A late wakeup is compensated for, but a pause in the input is
    /// not.
    fn on_send(&mut self, now: Instant) {
        if now > self.due + WAKEUP_DELAY_MAX {
            self.due = now;
        }
        self.due += self.period;
    }
}

impl<'a> Sink<'a> {
    pub fn new(
        mut delivery: Delivery<'a>,
        encoder: RecordEncoder,
        stdout: Option<BackgroundStdout>,
        out: Output,
    ) -> anyhow::Result<Sink<'a>> {
        let options = delivery.options;
        let mut value_schema = encoder.value_schema().cloned();
        if (options.has_cells() || options.pipeline.is_some())
            && let (None, Some(target)) = (&value_schema, delivery.fixed_target())
        {
            value_schema = target.value_schema()?.cloned();
        }
        if !options.follows() {
            delivery.job.begin()?;
        }
        let mapper = RecordMapper::new(options, value_schema.as_ref(), out);
        let sender = Sender {
            buffers: EncodeBuffers::default(),
            tee_buffer: Vec::new(),
            rate_limiter: options.rate.map(|rate| RateLimiter {
                period: Duration::from_secs_f64(1.0 / rate),
                due: Instant::now(),
            }),
            uncommitted_records: 0,
        };
        let preparer = Preparer { options, mapper, encoder };
        Ok(Sink { delivery, options, preparer, sender, value_schema, lookahead: None, stdout })
    }

    pub fn options(&self) -> &'a Options {
        self.options
    }

    /// Returns whether a flag or the topic's subject gives values a schema.
    pub fn has_value_schema(&mut self) -> bool {
        let target = self.delivery.fixed_target();
        self.value_schema.is_some()
            || target.is_some_and(|target| !matches!(target.value_schema(), Ok(None)))
    }

    /// Returns what a CSV reader needs to know to convert cells for that schema.
    pub fn table_schema(&self) -> TableSchema {
        TableSchema {
            columns: self.value_schema.as_ref().map(Schema::columns).unwrap_or_default(),
            names: self.options.columns.clone(),
            skipped_lines: self.options.skipped_lines,
            locale: self.options.locale.clone(),
            allows_ambiguous: self.options.allows_ambiguous,
        }
    }

    /// Takes the first bytes of the input, for the names in expressions or for the partitions and
    /// schema ids of its records.
    pub fn look_ahead(&mut self, bytes: &[u8]) {
        let first = &bytes[..bytes.len().min(LOOKAHEAD_BYTES_MAX)];
        let is_dump = matches!(self.options.framing, Framing::JsonLines | Framing::Format(_));
        match &mut self.preparer.mapper {
            Some(mapper) => mapper.look_ahead(first),
            None if is_dump => self.lookahead = Some(first.to_vec()),
            None => {}
        }
    }

    /// Notes that earlier runs have stored positions, so that no likely mistake stops this one.
    pub fn resume(&mut self, has_lines: bool) {
        if let Some(mapper) = &mut self.preparer.mapper {
            mapper.progress = if has_lines { Progress::Advanced } else { Progress::AtStart };
        }
    }

    /// Returns whether records are mapped or encoded, and not paced. Other threads can then help.
    pub fn can_prepare_ahead(&mut self) -> bool {
        let is_paced = self.has_rate() || self.options.traffic.speed.is_some();
        !is_paced && (self.preparer.has_work() || !self.known_subjects().is_empty())
    }

    /// Returns what another thread needs to prepare the next records, if it can.
    pub fn ahead_preparer(&mut self) -> Option<AheadPreparer<'a>> {
        if !self.can_prepare_ahead() {
            return None;
        }
        Some(AheadPreparer::new(self.preparer.fork()?, self.known_subjects()))
    }

    fn known_subjects(&mut self) -> KnownSubjects {
        self.delivery.fixed_target().map(|target| target.known_subjects()).unwrap_or_default()
    }

    /// Sends a record. `number` counts from 1, `input` is the text that the record was parsed from,
    /// and the `extra` headers follow all others.
    ///
    /// A record that completes a transaction commits it at once, because the next record may take
    /// long to arrive.
    #[inline]
    pub fn push(
        &mut self,
        parsed: &InputRecord<'_>,
        extra: &[Header<'_>],
        input: &[u8],
        number: u64,
        ahead: Ahead<'_>,
    ) -> anyhow::Result<()> {
        self.delivery.job.begin()?;
        if self.lookahead.is_some() {
            self.show_lookahead(parsed)?;
        }
        let origin = origin_of(parsed, input, number);
        let topic = parsed.topic.as_deref();
        let Sink { delivery, preparer, sender, .. } = self;
        let mut send = |outcome: Outcome<'_>| sender.send(delivery, outcome, topic, origin);
        match ahead.outcomes_of(parsed) {
            Some(outcomes) => outcomes.replay(&mut send)?,
            None => preparer.prepare(parsed, extra, ahead.read_at_ms, &mut send)?,
        }

        let every = self.options.txn.as_ref().and_then(|txn| txn.every);
        if every.is_some_and(|every| self.sender.uncommitted_records >= every) {
            self.sender.uncommitted_records = 0;
            self.delivery.commit()?;
        }
        Ok(())
    }

    /// Lets the target of the `first` record judge those that follow it, before any is written.
    #[cold]
    fn show_lookahead(&mut self, first: &InputRecord<'_>) -> Result<(), ToolError> {
        let options = self.options;
        let lookahead = self.lookahead.take().unwrap_or_default();
        let Some(target) = self.delivery.find_target(first.topic.as_deref()) else { return Ok(()) };
        let mut parser = RecordParser::new(&options.framing);
        let mut rest = &lookahead[..];
        let mut number = 0;
        while options.traffic.count != Some(number) {
            let (parsed, consumed) = match parser.step(rest, false) {
                Ok(ParseStep::Record(parsed, consumed)) => (Some(parsed), consumed),
                Ok(ParseStep::Skip(consumed)) => (None, consumed),
                Ok(ParseStep::Padding(consumed)) => {
                    rest = &rest[consumed..];
                    continue;
                }
                Ok(ParseStep::More) | Err(_) => break,
            };
            let input = &rest[..consumed];
            rest = &rest[consumed..];
            number += 1;
            let has_target =
                |it: &InputRecord<'_>| options.topic.is_some() || it.topic == first.topic;
            let Some(parsed) = parsed.filter(has_target) else { continue };

            let origin = origin_of(&parsed, input, number);
            let buffers = &mut self.sender.buffers;
            self.preparer.prepare(&parsed, &[], None, &mut |outcome: Outcome<'_>| {
                let Outcome::Record(record, _) = outcome else { return Ok(()) };
                let mut record = *record;
                match target.encode(&mut record, buffers) {
                    Err(error) if matches!(error.kind, ToolErrorKind::RecordRejected) => Ok(()),
                    Err(error) => Err(error),
                    Ok(()) => target.expect(&record, origin),
                }
            })?;
        }
        Ok(())
    }

    pub fn record_bytes_max(&self) -> usize {
        self.delivery.session.client.config().producer.request_bytes_max
    }

    /// Flushes the output of `-T` and `--failed`.
    fn flush_outputs(&mut self) {
        self.delivery.tracker.flush();
        if let Some(stdout) = &self.stdout {
            stdout.write(&self.sender.tee_buffer);
            self.sender.tee_buffer.clear();
        }
    }

    /// Flushes the outputs, and blocks while the reader of stdout is far behind.
    pub fn wait_for_reader(&mut self, shutdown: &CancellationToken) {
        self.flush_outputs();
        if let Some(stdout) = &self.stdout {
            stdout.wait_for_reader(shutdown, || self.delivery.job.producer().send_now());
        }
    }

    /// Returns whether `-T` or `--report` is set.
    pub fn writes_stdout(&self) -> bool {
        self.stdout.is_some()
    }

    /// Returns whether `--rate` is set.
    pub fn has_rate(&self) -> bool {
        self.sender.rate_limiter.is_some()
    }

    /// Returns when `--rate` allows the next record.
    pub fn next_due(&self) -> Option<Instant> {
        self.sender.rate_limiter.as_ref().map(|rate_limiter| rate_limiter.due)
    }

    /// Returns whether to check for a signal before the next record. With `--rate` or after a
    /// commit, one buffer of input can take long to send.
    pub fn is_paced(&self) -> bool {
        self.has_rate() || (self.options.txn.is_some() && !self.delivery.job.is_open())
    }

    /// Waits until the next record may be sent. Returns whether a shutdown was requested.
    pub fn pace(&mut self, shutdown: &CancellationToken) -> anyhow::Result<bool> {
        self.flush_outputs();
        match self.next_due() {
            Some(due) => self.wait_until(due, shutdown),
            None => Ok(shutdown.is_cancelled()),
        }
    }

    /// Sends the buffered records and waits until `due`. Returns whether a shutdown was requested.
    pub fn wait_until(&self, due: Instant, shutdown: &CancellationToken) -> anyhow::Result<bool> {
        while let Some(remaining) = due
            .checked_duration_since(Instant::now())
            .filter(|remaining| *remaining >= Duration::from_millis(1))
        {
            self.delivery.send_now();
            let wait_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX).min(1000);
            if shutdown.wait_for(None, Some(wait_ms))? == Ready::Cancelled {
                return Ok(true);
            }
        }
        Ok(shutdown.is_cancelled())
    }

    /// Waits for all delivery results.
    pub fn close(mut self) -> anyhow::Result<()> {
        self.flush_outputs();
        Ok(self.delivery.close()?)
    }
}

impl Sender {
    /// Sends a record, or reports why it is none. `Err` means that no more records can be sent.
    fn send(
        &mut self,
        delivery: &mut Delivery<'_>,
        outcome: Outcome<'_>,
        topic: Option<&str>,
        origin: Origin<'_>,
    ) -> anyhow::Result<()> {
        let (record, plain_value) = match outcome {
            Outcome::Record(record, plain_value) => (record, plain_value),
            Outcome::Mismatch(reason) => {
                self.uncommitted_records += 1;
                delivery.reject_input(origin, reason);
                return Ok(());
            }
            Outcome::Unmapped(error) if error.kind.is_bad_record() => {
                delivery.reject_input(origin, &error.message);
                return Ok(());
            }
            Outcome::Unmapped(error) => return Err(Failure::from(error.clone()).into()),
        };
        self.uncommitted_records += 1;
        let Some(index) = delivery.route(topic, record, origin.number) else { return Ok(()) };
        if !delivery.send(index, *record, &mut self.buffers, origin)? {
            return Ok(());
        }
        if let Some(rate_limiter) = &mut self.rate_limiter {
            rate_limiter.on_send(Instant::now());
        }
        if let Some(end) = &delivery.options.tee {
            self.tee_buffer.extend_from_slice(plain_value.unwrap_or_default());
            self.tee_buffer.extend_from_slice(end);
        }
        Ok(())
    }
}

#[inline]
fn origin_of<'r>(parsed: &InputRecord<'_>, input: &'r [u8], number: u64) -> Origin<'r> {
    Origin { partition: parsed.partition.and_then(PartitionIndex::new), number, input }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limiter_does_not_catch_up_after_a_pause() {
        let start = Instant::now();
        let ms = Duration::from_millis;
        let mut rate_limiter = RateLimiter { period: ms(100), due: start };
        // Each pair is a send time and the time when the next record is due.
        for (on_send, next) in
            [(0, 100), (105, 200), (200, 300), (3_600_000, 3_600_100), (3_600_100, 3_600_200)]
        {
            rate_limiter.on_send(start + ms(on_send));
            assert_eq!(rate_limiter.due, start + ms(next), "after {on_send} ms");
        }
    }
}
