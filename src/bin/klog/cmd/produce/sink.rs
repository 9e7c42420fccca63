//! Applies the flags to each record, and paces the input.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use klog::client::{Header, NewRecord};
use klog::internal::records::input::{Framing, ParseStep, RecordParser, TableSchema};
use klog::internal::records::record::InputRecord;
use klog::internal::schema::Schema;
use klog::internal::tools::read::pipeline::Progress;
use klog::internal::tools::write::target::{EncodeBuffers, Origin};
use klog::internal::tools::{CancellationToken, Ready, ToolError, ToolErrorKind};
use klog::types::{PartitionIndex, WallMs};

use super::delivery::Delivery;
use super::encoding::RecordEncoder;
use super::map::RecordMapper;
use super::options::Options;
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
    mapper: Option<RecordMapper<'a>>,
    encoder: RecordEncoder,
    buffers: EncodeBuffers,
    /// The schema of values, if CSV cells or `--map` depend on it.
    value_schema: Option<Schema>,
    /// The start of a dump, until the target of its first record has seen it.
    lookahead: Option<Vec<u8>>,
    stdout: Option<BackgroundStdout>,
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
        Ok(Sink {
            delivery,
            options,
            mapper: RecordMapper::new(options, value_schema.as_ref(), out),
            encoder,
            buffers: EncodeBuffers::default(),
            value_schema,
            lookahead: None,
            stdout,
            tee_buffer: Vec::new(),
            rate_limiter: options.rate.map(|rate| RateLimiter {
                period: Duration::from_secs_f64(1.0 / rate),
                due: Instant::now(),
            }),
            uncommitted_records: 0,
        })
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
        match &mut self.mapper {
            Some(mapper) => mapper.look_ahead(first),
            None if is_dump => self.lookahead = Some(first.to_vec()),
            None => {}
        }
    }

    /// Notes that earlier runs have stored positions, so that no likely mistake stops this one.
    pub fn resume(&mut self, has_lines: bool) {
        if let Some(mapper) = &mut self.mapper {
            mapper.progress = if has_lines { Progress::Advanced } else { Progress::AtStart };
        }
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
    ) -> anyhow::Result<()> {
        self.delivery.job.begin()?;
        let origin = origin_of(parsed, input, number);
        match self.mapper.as_mut().map(|mapper| mapper.apply(parsed, extra)) {
            None => self.send(parsed, extra, origin)?,
            Some(Ok(records)) => {
                for record in &records {
                    self.send(record, &[], origin)?;
                }
            }
            Some(Err(error)) if error.kind.is_bad_record() => {
                self.delivery.reject_input(origin, &error.message);
            }
            Some(Err(error)) => return Err(Failure::from(error).into()),
        }

        let every = self.options.txn.as_ref().and_then(|txn| txn.every);
        if every.is_some_and(|every| self.uncommitted_records >= every) {
            self.uncommitted_records = 0;
            self.delivery.commit()?;
        }
        Ok(())
    }

    /// Encodes and sends a record. `Err` means that no more records can be sent.
    fn send(
        &mut self,
        parsed: &InputRecord<'_>,
        extra: &[Header<'_>],
        origin: Origin<'_>,
    ) -> Result<(), ToolError> {
        if self.lookahead.is_some() {
            self.show_lookahead(parsed)?;
        }
        self.uncommitted_records += 1;
        let headers = headers_of(self.options, &self.encoder, parsed, extra);
        let mut record = record_of(self.options, parsed, &headers);
        // `-T` prints the value as it was before encoding.
        let value = record.value;
        if let Err(reason) = self.encoder.encode(&mut record) {
            self.delivery.reject_input(origin, &reason);
            return Ok(());
        }

        let topic = parsed.topic.as_deref();
        let Some(index) = self.delivery.route(topic, &record, origin.number) else { return Ok(()) };
        if !self.delivery.send(index, record, &mut self.buffers, origin)? {
            return Ok(());
        }
        if let Some(rate_limiter) = &mut self.rate_limiter {
            rate_limiter.on_send(Instant::now());
        }
        if let Some(end) = &self.options.tee {
            self.tee_buffer.extend_from_slice(value.unwrap_or_default());
            self.tee_buffer.extend_from_slice(end);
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

            let headers = headers_of(options, &self.encoder, &parsed, &[]);
            let mut record = record_of(options, &parsed, &headers);
            if self.encoder.encode(&mut record).is_err() {
                continue;
            }
            match target.encode(&mut record, &mut self.buffers) {
                Err(error) if matches!(error.kind, ToolErrorKind::RecordRejected) => continue,
                encoded => encoded?,
            };
            target.expect(&record, origin_of(&parsed, input, number))?;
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
            stdout.write(&self.tee_buffer);
            self.tee_buffer.clear();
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
        self.rate_limiter.is_some()
    }

    /// Returns when `--rate` allows the next record.
    pub fn next_due(&self) -> Option<Instant> {
        self.rate_limiter.as_ref().map(|rate_limiter| rate_limiter.due)
    }

    /// Returns whether to check for a signal before the next record. With `--rate` or after a
    /// commit, one buffer of input can take long to send.
    pub fn is_paced(&self) -> bool {
        self.rate_limiter.is_some() || (self.options.txn.is_some() && !self.delivery.job.is_open())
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

/// Applies the flags to a parsed record.
#[inline]
fn record_of<'r>(
    options: &'r Options,
    parsed: &'r InputRecord<'_>,
    headers: &'r [Header<'r>],
) -> NewRecord<'r> {
    let input_partition =
        if options.has_partitioner { None } else { parsed.partition.and_then(PartitionIndex::new) };
    let input_timestamp = if options.traffic.retimes { None } else { parsed.timestamp };
    NewRecord {
        key: parsed.key.as_deref().or(options.key.as_deref()),
        value: parsed.value.as_deref().filter(|value| !(options.empty_is_null && value.is_empty())),
        headers,
        timestamp: options.timestamp.or(input_timestamp.map(WallMs)),
        partition: options.partition.or(input_partition),
    }
}

#[inline]
fn origin_of<'r>(parsed: &InputRecord<'_>, input: &'r [u8], number: u64) -> Origin<'r> {
    Origin { partition: parsed.partition.and_then(PartitionIndex::new), number, input }
}

/// Returns the record's own headers, followed by those of `-H` and the `extra` ones.
#[inline]
fn headers_of<'r>(
    options: &'r Options,
    encoder: &RecordEncoder,
    parsed: &'r InputRecord<'_>,
    extra: &'r [Header<'r>],
) -> Cow<'r, [Header<'r>]> {
    // The mapper has added them.
    let common = if options.pipeline.is_some() { &[][..] } else { &options.headers };
    if parsed.headers.is_empty() && common.is_empty() {
        return Cow::Borrowed(extra);
    }
    let own =
        parsed.headers.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    let common = common.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    let all = own.chain(common).chain(extra.iter().copied());
    Cow::Owned(all.filter(|header| !encoder.replaces(header)).collect())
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
