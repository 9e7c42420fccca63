//! Applies the flags to each record and passes it to the producer.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klog::client::{
    Acks, ClientError, DeliveryReport, ErrorCode, Header, NewRecord, Producer, PushError,
    RetryStatus, TopicWriter,
};
use klog::internal::records::input::TableSchema;
use klog::internal::records::output::OutputFormat;
use klog::internal::records::record::InputRecord;
use klog::internal::schema::Schema;
use klog::internal::tools::{CancellationToken, Ready};
use klog::types::{PartitionIndex, TopicName, WallMs};

use super::encoding::RecordEncoder;
use super::failed_file::without_leading_line_breaks;
use super::map::RecordMapper;
use super::options::Options;
use super::recovery::RejectedRecords;
use super::stdout::BackgroundStdout;
use super::tracker::{self, DeliveryTracker};
use super::writers::TopicWriters;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::output::report::count_of;
use crate::session::Session;

/// With `--rate`, a delay up to this long is scheduler jitter. A longer one is a pause in the
/// input.
const WAKEUP_DELAY_MAX: Duration = Duration::from_millis(10);
/// See [`Sink::check_after_ms`].
const CHECK_AFTER_MS: u64 = 100;

/// The hint for errors that mean that the transaction no longer exists.
const TRANSACTION_ENDED_HINT: &str = "the transaction was ended by another client, or timed out; \
     increase the timeout with -X transaction.timeout.ms=MS";

/// The hint for input from a topic with more partitions.
const MISSING_PARTITION_HINT: &str = "the input specifies partitions: repartition with \
     --partitioner murmur2, add partitions with 'klog topic grow', or create a new topic with \
     --create=N";

/// A producer with its topics and transaction state.
pub struct Sink<'a> {
    session: &'a Session,
    options: &'a Options,
    mapper: Option<RecordMapper<'a>>,
    encoder: Option<RecordEncoder>,
    producer: Producer,
    /// The writer for the topic on the command line, if there is one.
    fixed_writer: Option<TopicWriter>,
    writers: TopicWriters<'a>,
    tracker: DeliveryTracker,
    stdout: Option<BackgroundStdout>,
    /// The pending output of `-T`.
    tee_buffer: Vec<u8>,
    has_shown_partition_hint: bool,
    reports_timestamps: bool,
    rate_limiter: Option<RateLimiter>,
    /// Whether a transaction is open.
    is_open: bool,
    /// The number of records in the open transaction.
    open_records: u64,
    pub committed: Committed,
    /// The records that a broker has rejected in an earlier attempt of the transaction.
    pub rejected: RejectedRecords,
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

/// The totals of the transactions that were committed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Committed {
    pub transactions: u64,
    pub records: u64,
}

impl Committed {
    /// Formats the totals as a suffix for an error message. It is empty if nothing was committed.
    fn message_suffix(self) -> String {
        if self.transactions == 0 {
            return String::new();
        }
        let records = count_of(self.records, "record");
        let transactions = count_of(self.transactions, "transaction");
        format!("; committed earlier: {records}, {transactions}")
    }
}

impl<'a> Sink<'a> {
    /// Opens the topic, so that a missing one fails before any input is read.
    pub fn new(
        session: &'a Session,
        options: &'a Options,
        encoder: Option<RecordEncoder>,
        tracker: DeliveryTracker,
        stdout: Option<BackgroundStdout>,
        out: Output,
    ) -> anyhow::Result<Sink<'a>> {
        let producer = new_producer(session, options, &tracker)?;
        let mut sink = Sink {
            session,
            options,
            mapper: RecordMapper::new(
                options,
                encoder.as_ref().and_then(RecordEncoder::value_schema),
            ),
            encoder,
            producer,
            fixed_writer: None,
            writers: TopicWriters::new(session, options, out),
            tracker,
            stdout,
            tee_buffer: Vec::new(),
            has_shown_partition_hint: false,
            reports_timestamps: options.report.as_ref().is_some_and(OutputFormat::shows_time),
            rate_limiter: options.rate.map(|rate| RateLimiter {
                period: Duration::from_secs_f64(1.0 / rate),
                due: Instant::now(),
            }),
            is_open: false,
            open_records: 0,
            committed: Committed::default(),
            rejected: RejectedRecords::default(),
        };

        if let Some(topic) = &options.topic {
            sink.fixed_writer = Some(sink.writers.open(&sink.producer, topic)?);
        }
        if !options.follows() {
            sink.begin()?;
        }
        Ok(sink)
    }

    /// Replaces the producer after a failed transaction, which fences the old one.
    pub fn replace_producer(&mut self) -> anyhow::Result<()> {
        self.producer = new_producer(self.session, self.options, &self.tracker)?;
        if let Some(topic) = &self.options.topic {
            self.fixed_writer = Some(self.writers.open(&self.producer, topic)?);
        }
        Ok(())
    }

    /// Aborts a transaction whose records will be sent again.
    pub fn discard_transaction(&mut self) {
        self.abort();
        self.is_open = false;
        self.open_records = 0;
        self.tracker.on_abort();
    }

    pub fn producer(&self) -> &Producer {
        &self.producer
    }

    pub fn options(&self) -> &'a Options {
        self.options
    }

    /// Returns the schema of values, if they are encoded with one.
    pub fn value_schema(&self) -> Option<&Schema> {
        self.encoder.as_ref()?.value_schema()
    }

    /// Returns what a CSV reader needs to know to convert cells for that schema.
    pub fn table_schema(&self) -> TableSchema {
        TableSchema {
            columns: self.value_schema().map(Schema::columns).unwrap_or_default(),
            names: self.options.columns.clone(),
            locale: self.options.locale.clone(),
            allows_ambiguous: self.options.allows_ambiguous,
        }
    }

    /// Returns the producer's last retriable errors.
    pub fn setback(&self) -> Arc<RetryStatus> {
        self.producer.retry_status()
    }

    /// Sends a record. `number` counts from 1, and `input` is the text that the record was parsed
    /// from.
    ///
    /// A record that completes a transaction commits it at once, because the next record may take
    /// long to arrive.
    #[inline]
    pub fn push(
        &mut self,
        parsed: &InputRecord<'_>,
        input: &[u8],
        number: u64,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        self.push_with(parsed, &[], input, number, shutdown)
    }

    /// Like [`Sink::push`], with headers that follow all others.
    pub fn push_with(
        &mut self,
        parsed: &InputRecord<'_>,
        extra: &[Header<'_>],
        input: &[u8],
        number: u64,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        self.begin()?;
        if let Some(mapper) = &mut self.mapper {
            let records = match mapper.apply(parsed) {
                Ok(records) => records,
                Err(error) if error.kind.is_bad_record() => {
                    let input = without_leading_line_breaks(&self.options.framing, input);
                    self.tracker.reject_input(number, input, &error.message);
                    Vec::new()
                }
                Err(error) => return Err(Failure::from(error).into()),
            };
            for record in &records {
                self.send(record, extra, input, number, shutdown)?;
                self.open_records += 1;
            }
        } else {
            self.send(parsed, extra, input, number, shutdown)?;
            self.open_records += 1;
        }
        match self.options.txn.as_ref().and_then(|txn| txn.every) {
            Some(every) if self.open_records >= every => self.commit(shutdown),
            Some(_) | None => Ok(()),
        }
    }

    /// Begins a transaction if `--txn` is set and none is open.
    pub fn begin(&mut self) -> anyhow::Result<()> {
        if self.options.txn.is_some() && !self.is_open {
            self.session.block_on(self.producer.begin())?;
            self.is_open = true;
        }
        Ok(())
    }

    /// Returns whether a transaction is open.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Encodes a record and passes it to the producer. A record that is rejected is reported to the
    /// tracker, and `Err` means that no more records can be sent.
    fn send(
        &mut self,
        parsed: &InputRecord<'_>,
        extra: &[Header<'_>],
        input: &[u8],
        number: u64,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        let mut headers = headers_of(self.options, parsed, extra);
        if let Some(encoder) = &self.encoder {
            headers.to_mut().retain(|header| !encoder.replaces(header));
        }
        let mut record = record_of(self.options, parsed, &headers);
        // `-T` prints the value as it was before encoding.
        let NewRecord { value, timestamp, partition, .. } = record;

        if let Some(encoder) = &mut self.encoder
            && let Err(reason) = encoder.encode(&mut record)
        {
            let input = without_leading_line_breaks(&self.options.framing, input);
            self.tracker.reject_input(number, input, &reason);
            return Ok(());
        }
        if self.reports_timestamps {
            record.timestamp = Some(self.tracker.record_timestamp(number, timestamp));
        }
        if partition.is_none() && record.key.is_some() {
            self.writers.record_key_partitioning();
        }

        let topic = self.options.topic.as_ref().map(TopicName::as_str).or(parsed.topic.as_deref());
        let writer = match (&mut self.fixed_writer, topic) {
            (Some(writer), _) => Ok((writer, &mut self.writers.guard)),
            (None, Some(topic)) => self.writers.get_or_open(&self.producer, topic),
            (None, None) => {
                Err(Failure::failed(Code::NoTopic, "no topic in the record or on the command line"))
            }
        };
        let (writer, guard) = match writer {
            Ok(opened) => opened,
            Err(failure) => {
                self.tracker.reject(number, topic, &record, failure);
                return Ok(());
            }
        };

        guard.check(writer, &record, number)?;
        if let Some(failure) = self.rejected.find(&record) {
            self.tracker.reject(number, topic, &record, failure);
            return Ok(());
        }

        let tag = tracker::tag(number, partition);
        let pushed = loop {
            match writer.push(&record, tag) {
                Err(PushError::Full { bytes_len }) if self.options.txn.is_some() => {
                    let capacity = self.producer.wait_for_capacity(bytes_len);
                    let waited = self.session.block_on(shutdown.run_until_cancelled(capacity));
                    waited.ok_or_else(interrupted_in_flight)?;
                }
                // Outside a transaction, a record that was read is delivered even after a signal.
                Err(PushError::Full { .. }) => break writer.push_blocking(&record, tag),
                pushed => break pushed,
            }
        };

        match pushed {
            Ok(_) => self.tracker.count_sent(),
            // The flags name the topic and the partition, so every other record would fail too.
            Err(PushError::NoPartition { tp, partitions_count })
                if self.options.partition.is_some() && self.options.topic.is_some() =>
            {
                return Err(ClientError::UnknownPartition { tp, partitions_count }.into());
            }
            Err(PushError::Closed) => return Err(writer.close_reason().into()),
            Err(ref error @ PushError::NoPartition { ref tp, .. }) => {
                if self.writers.ensure_partition(&self.producer, tp) {
                    // The topic has the partition now, so retry.
                    return self.send(parsed, extra, input, number, shutdown);
                }
                let mut failure = Failure::failed(Code::UnknownPartition, error.to_string());
                if self.options.partition.is_none() && !self.has_shown_partition_hint {
                    self.has_shown_partition_hint = true;
                    failure = failure.hint(MISSING_PARTITION_HINT);
                }
                self.tracker.reject(number, topic, &record, failure);
            }
            Err(error @ PushError::TooLarge { .. }) => {
                let failure =
                    Failure::failed(Code::Kafka(ErrorCode::MessageTooLarge), error.to_string());
                self.tracker.reject(number, topic, &record, failure);
            }
            Err(error @ PushError::Full { .. }) => {
                let failure = Failure::failed(Code::NotStored, error.to_string());
                self.tracker.reject(number, topic, &record, failure);
            }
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

    pub fn record_bytes_max(&self) -> usize {
        self.session.client.config().producer.request_bytes_max
    }

    /// Fails if the transaction can no longer be committed, so that reading stops early.
    pub fn check(&self) -> anyhow::Result<()> {
        if self.options.txn.is_some() && self.tracker.has_failed_transaction() {
            return Err(Failure::failed(Code::NotStored, "a record was not stored").into());
        }
        Ok(())
    }

    /// Returns how long to wait for input before the next [`Sink::check`]. A failed transaction
    /// must be aborted promptly, because it blocks `read_committed` consumers while it is open.
    pub fn check_after_ms(&self) -> Option<u64> {
        // Race: check for pending records first. A record that fails between the two checks is then
        // seen by one of them.
        (self.options.txn.is_some()
            && (self.tracker.settled_if_pending().is_some()
                || self.tracker.has_failed_transaction()))
        .then_some(CHECK_AFTER_MS)
    }

    fn commit(&mut self, shutdown: &CancellationToken) -> anyhow::Result<()> {
        self.check()?;
        // Reading a file is quick, so this is the wait that a user is likely to interrupt.
        let flushed = self.session.block_on(shutdown.run_until_cancelled(self.producer.flush()));
        flushed.ok_or_else(interrupted_in_flight)??;
        self.commit_flushed()
    }

    /// Commits a transaction whose records have their delivery results.
    pub fn commit_flushed(&mut self) -> anyhow::Result<()> {
        self.session.block_on(self.producer.commit())?;
        self.is_open = false;
        self.tracker.on_commit();
        self.committed.transactions += 1;
        self.committed.records += std::mem::take(&mut self.open_records);
        Ok(())
    }

    /// Commits the open transaction if all input was sent, and aborts it otherwise. The error then
    /// states what happened to the transaction. Without `--txn`, returns `input_result`.
    pub fn finish_transaction(
        &mut self,
        input_result: anyhow::Result<()>,
        is_interrupted: bool,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        let Some(txn) = &self.options.txn else { return input_result };
        let result = if input_result.is_err() {
            input_result
        } else if is_interrupted {
            Err(Failure::interrupted("interrupted before the end of the input").into())
        } else if self.is_open {
            self.commit(shutdown)
        } else {
            // Records may have been rejected since the last commit, outside any transaction.
            self.check()
        };
        let Err(error) = result else { return Ok(()) };

        if self.options.follows() && !self.is_open {
            return Err(error);
        }
        let earlier = self.committed.message_suffix();
        // The commit may have succeeded, so the transaction must not be reported as aborted.
        if let Some(ClientError::Undecided { .. }) = error.downcast_ref() {
            let failure = error::classify(&error);
            return Err(Failure { message: failure.message + &earlier, ..failure }.into());
        }

        let mut failure =
            self.tracker.take_transaction_failure().unwrap_or_else(|| error::classify(&error));
        if [ErrorCode::InvalidProducerEpoch, ErrorCode::InvalidTxnState]
            .map(Code::from)
            .contains(&failure.code)
        {
            failure = failure.hint(TRANSACTION_ENDED_HINT);
        }

        let state = self.abort();
        let message = format!("{}; transaction '{}' {state}{earlier}", failure.message, txn.id);
        Err(Failure { message, ..failure }.into())
    }

    /// Aborts the transaction if it is open. Returns what happened to it, for an error message.
    fn abort(&mut self) -> String {
        if !self.is_open {
            return "was not open".to_owned();
        }
        match self.session.block_on(self.producer.abort()) {
            // The producer that fenced this one has aborted the transaction.
            Ok(()) | Err(ClientError::Fenced { .. }) => {
                "was aborted: read_committed consumers see none of its records".to_owned()
            }
            Err(error) => {
                let seconds = self.session.client.config().producer.transaction_timeout.as_secs();
                format!(
                    "was not committed and will time out after {seconds} s, because the abort \
                     failed: {error}"
                )
            }
        }
    }

    /// Sends the buffered records because the input has paused, unless `linger.ms` is set.
    pub fn send_now(&self) {
        if self.session.client.config().producer.linger.is_none() {
            self.producer.send_now();
        }
    }

    /// Flushes the output of `-T` and `--failed`.
    fn flush_outputs(&mut self) {
        self.tracker.flush();
        if let Some(stdout) = &self.stdout {
            stdout.write(&self.tee_buffer);
            self.tee_buffer.clear();
        }
    }

    /// Flushes the outputs, and blocks while the reader of stdout is far behind.
    pub fn wait_for_reader(&mut self, shutdown: &CancellationToken) {
        self.flush_outputs();
        if let Some(stdout) = &self.stdout {
            stdout.wait_for_reader(shutdown, || self.producer.send_now());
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
        self.rate_limiter.is_some() || (self.options.txn.is_some() && !self.is_open)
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
            self.send_now();
            let wait_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX).min(1000);
            if shutdown.wait_for(None, Some(wait_ms))? == Ready::Cancelled {
                return Ok(true);
            }
        }
        Ok(shutdown.is_cancelled())
    }

    /// Waits for all delivery results.
    pub fn close(mut self) -> anyhow::Result<()> {
        self.writers.report_added_partitions();
        self.flush_outputs();
        if self.session.client.config().producer.acks == Acks::None {
            self.session.block_on(self.producer.flush())?;
            for broker in self.session.block_on(self.producer.disconnected_brokers()) {
                let message =
                    format!("broker {broker} closed the connection, so records may have been lost");
                let failure = Failure::failed(Code::NotStored, message);
                self.tracker.report_input_error(failure.hint("use --acks 1 or all to see errors"));
            }
        }
        Ok(self.session.block_on(self.producer.close())?)
    }
}

fn new_producer(
    session: &Session,
    options: &Options,
    tracker: &DeliveryTracker,
) -> anyhow::Result<Producer> {
    let tracker = tracker.clone();
    // The producer of `--follow` also writes the positions, to another topic.
    let only_topic = if options.follows() { options.topic.clone() } else { None };
    let on_delivery = move |delivery: &DeliveryReport| {
        if only_topic.as_ref().is_none_or(|topic| *topic == delivery.tp().topic) {
            tracker.on_delivery(delivery);
        }
    };
    let Some(txn) = &options.txn else {
        return Ok(session.block_on(async { Producer::new(&session.client, on_delivery) }));
    };
    match session.block_on(Producer::transactional(&session.client, &txn.id, on_delivery)) {
        Err(error) if options.follows() => {
            Err(anyhow::Error::from(error).context("cannot use transactions, which --follow needs"))
        }
        producer => Ok(producer?),
    }
}

fn interrupted_in_flight() -> Failure {
    Failure::interrupted("interrupted before the end, with records still in flight")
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

/// Returns the record's own headers, followed by those of `-H` and the `extra` ones.
fn headers_of<'r>(
    options: &'r Options,
    parsed: &'r InputRecord<'_>,
    extra: &'r [Header<'r>],
) -> Cow<'r, [Header<'r>]> {
    if parsed.headers.is_empty() && options.headers.is_empty() {
        return Cow::Borrowed(extra);
    }
    let own =
        parsed.headers.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    let common =
        options.headers.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    Cow::Owned(own.chain(common).chain(extra.iter().copied()).collect())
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
