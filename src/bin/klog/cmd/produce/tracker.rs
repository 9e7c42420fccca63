//! Counts delivery results, reports failures, and saves the records that were not stored.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context as _;
use klog::client::{DeliveryReport, ErrorCode, NewRecord};
use klog::internal::records::jsonl;
use klog::internal::records::output::OutputFormat;
use klog::internal::records::record::{BatchMetadata, InputRecord, LogOffsets, RecordView};
use klog::internal::records::time::now_ms;
use klog::types::{PartitionIndex, TopicPartition, WallMs};
use serde_json::Value;

use super::failed_file::{FailedFile, InputProgress};
use super::options::Options;
use super::origins::{LineRun, Origins};
use super::recovery::{Recovery, RejectedRecords};
use super::stdout::BackgroundStdout;
use crate::error::{self, Code, Failure};
use crate::output::{Output, STATUS};

/// The number of errors that are printed individually.
const SHOWN_ERRORS_MAX: u64 = 20;
const SKIP_HINT: &str = "to save such lines and continue, add --failed FILE";

/// Shared by the thread that reads the input and the producer's delivery callback.
#[derive(Clone)]
pub struct DeliveryTracker {
    state: Arc<Mutex<State>>,
    /// The number of records passed to the producer.
    sent: Arc<AtomicU64>,
    out: Output,
}

struct State {
    /// The number of records with a delivery result.
    settled: u64,
    stored: u64,
    failed: u64,
    /// The failed records that a broker may have stored anyway.
    unconfirmed: u64,
    errors_count: u64,
    file: Option<FailedFile>,
    origins: Origins,
    /// The format and destination of `--report`.
    report: Option<(OutputFormat, BackgroundStdout)>,
    /// With `--json`, the first errors, for the summary.
    errors: Vec<Value>,
    /// The timestamps of pending records by record number, if `--report` prints them.
    timestamps: BTreeMap<u64, WallMs>,
    line: Vec<u8>,
    /// Set with `--txn`, where results are reported only when the transaction ends.
    transaction: Option<PendingTransaction>,
    follows: bool,
    /// The values of `stored` and `failed` after the latest commit.
    committed: (u64, u64),
    transactions: u64,
}

/// The output that waits for the end of a transaction.
#[derive(Default)]
struct PendingTransaction {
    report: Vec<u8>,
    /// The first failure. Later ones are its consequences.
    failure: Option<Failure>,
    /// How `--follow` can get past that failure.
    recovery: Recovery,
    /// The lines for the `--failed` file, which would be written twice after an abort.
    failed_lines: Vec<u8>,
    /// The first reasons for those lines, and how many there are.
    skipped: Vec<Failure>,
    skipped_count: u64,
}

/// A tag bit for a record with an explicit partition. The `--failed` file keeps that partition for
/// the retry.
const NAMED_PARTITION: u64 = 1 << 63;

/// Returns the tag that identifies a record in its delivery result: the record number and the
/// [`NAMED_PARTITION`] bit.
pub fn tag(number: u64, partition: Option<PartitionIndex>) -> u64 {
    if partition.is_some() { number | NAMED_PARTITION } else { number }
}

fn number_of(tag: u64) -> u64 {
    tag & !NAMED_PARTITION
}

impl DeliveryTracker {
    /// Opens the `--failed` file.
    pub fn new(
        options: &Options,
        stdout: Option<BackgroundStdout>,
        out: Output,
    ) -> anyhow::Result<DeliveryTracker> {
        let open = |path| {
            let file = if options.follows() {
                FailedFile::open_to_append(path)
            } else {
                FailedFile::open(path, &options.input)
            };
            file.with_context(|| path.display().to_string())
        };
        let state = State {
            settled: 0,
            stored: 0,
            failed: 0,
            unconfirmed: 0,
            errors_count: 0,
            origins: Origins::default(),
            file: options.failed.as_deref().map(open).transpose()?,
            report: options.report.clone().zip(stdout),
            errors: Vec::new(),
            timestamps: BTreeMap::new(),
            line: Vec::new(),
            transaction: options.txn.as_ref().map(|_| PendingTransaction::default()),
            follows: options.follows(),
            committed: (0, 0),
            transactions: 0,
        };
        Ok(DeliveryTracker { state: Arc::new(Mutex::new(state)), sent: Arc::default(), out })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers the file that records come from, starting with this record number.
    pub fn start_file(&self, number: u64, name: String) {
        self.state().origins.add_file(number, name);
    }

    /// Registers the lines of the next records.
    pub fn start_run(&self, run: LineRun) {
        self.state().origins.add_run(run);
    }

    /// Handles the delivery result of a batch of records.
    pub fn on_delivery(&self, delivery: &DeliveryReport) {
        let mut state = self.state();
        state.settled += delivery.records_count();
        match delivery.outcome() {
            Ok(_) => {
                state.stored += delivery.records_count();
                if state.report.is_some() {
                    state.print_report(delivery);
                }
            }
            Err(error) => {
                // Records of a failed transaction are aborted, even if a broker stored them.
                let is_unconfirmed = delivery.may_be_stored() && state.transaction.is_none();
                if is_unconfirmed {
                    state.unconfirmed += delivery.records_count();
                }
                let mut failure = error::from_client(
                    error,
                    format!(
                        "{error}{}",
                        if is_unconfirmed { "; it may still have been stored" } else { "" }
                    ),
                );

                let has_file = state.file.is_some();
                if let Some(pending) = &mut state.transaction
                    && pending.failure.is_none()
                {
                    pending.recovery = Recovery::after(delivery, error, has_file);
                }

                let mut first = None;
                let mut lacks_key = false;
                let TopicPartition { topic, partition } = delivery.tp();
                delivery.failed(|tag, record| {
                    let number = number_of(tag);
                    first.get_or_insert(number);
                    lacks_key |= record.key.is_none();
                    let partition = (tag != number).then_some(*partition);
                    state.save_record(
                        number,
                        Some(topic.as_str()),
                        &NewRecord { partition, ..*record },
                        &failure.message,
                    );
                });
                // A compacted topic rejects records without a key with this code.
                if lacks_key && error.code() == Some(ErrorCode::InvalidRecord) {
                    failure = failure.hint("set keys with -K, -k or --key-field");
                } else if state.follows && RejectedRecords::is_verdict(error) {
                    failure = failure.hint(SKIP_HINT);
                }

                let count = delivery.records_count();
                let first =
                    first.or_else(|| delivery.tags().next().map(number_of)).unwrap_or_default();
                let others =
                    if count < 2 { String::new() } else { format!(" and {} more", count - 1) };
                let message =
                    format!("{}{others}: {}", state.origins.describe(first), failure.message);
                state.flush_file();
                state.report_failure(self.out, Failure { message, ..failure }, count);
            }
        }
    }

    /// Saves a record's timestamp for `--report` and returns it. The default is the current time.
    pub fn record_timestamp(&self, number: u64, timestamp: Option<WallMs>) -> WallMs {
        let time = timestamp.unwrap_or_else(|| WallMs(now_ms()));
        self.state().timestamps.insert(number, time);
        time
    }

    /// Reports a failure that concerns no single record, such as unreadable input.
    pub fn report_input_error(&self, failure: Failure) {
        self.state().report_failure(self.out, failure, 0);
    }

    /// Reports a record that was not passed to the producer.
    pub fn reject(
        &self,
        number: u64,
        topic: Option<&str>,
        record: &NewRecord<'_>,
        failure: Failure,
    ) {
        let mut state = self.state();
        state.save_record(number, topic, record, &failure.message);
        let message = format!("{}: {}", state.origins.describe(number), failure.message);
        state.report_rejection(
            self.out,
            Failure { hint: failure.hint, ..Failure::failed(Code::NotStored, message) },
        );
    }

    /// Counts a record that the producer has accepted.
    #[inline]
    pub fn count_sent(&self) {
        // Only the reading thread writes this counter, so it needs no locked instruction.
        self.sent.store(self.sent.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Returns whether a record has no delivery result yet.
    pub fn has_pending(&self) -> bool {
        self.state().settled < self.sent.load(Ordering::Relaxed)
    }

    /// Returns the failed record that prevents the transaction's commit, if any.
    pub fn take_transaction_failure(&self) -> Option<Failure> {
        self.state().transaction.as_mut()?.failure.take()
    }

    /// Returns whether a failed record prevents the transaction's commit.
    pub fn has_failed_transaction(&self) -> bool {
        self.state().transaction.as_ref().is_some_and(|pending| pending.failure.is_some())
    }

    /// Returns how `--follow` can get past that record, if there is one.
    pub fn take_recovery(&self) -> Option<Recovery> {
        let mut state = self.state();
        let pending = state.transaction.as_mut()?;
        pending.failure.is_some().then(|| std::mem::take(&mut pending.recovery))
    }

    /// Saves the transaction's rejected records, before its commit moves past them.
    pub fn save_rejected(&self) -> Result<(), Failure> {
        let state = &mut *self.state();
        let (Some(pending), Some(file)) = (&state.transaction, &mut state.file) else {
            return Ok(());
        };
        if pending.failed_lines.is_empty() {
            return Ok(());
        }
        file.append_durably(&pending.failed_lines).map_err(unwritable)
    }

    /// Prints the `--report` lines and the rejections of a transaction that was committed.
    pub fn on_commit(&self) {
        let mut state = self.state();
        let Some(pending) = state.transaction.take() else { return };
        if let Some((_, stdout)) = &state.report {
            stdout.write(&pending.report);
        }
        for failure in pending.skipped {
            state.report_failure(self.out, failure, 0);
        }
        state.failed += pending.skipped_count;
        state.transaction = Some(PendingTransaction::default());
        state.committed = (state.stored, state.failed);
        state.transactions += 1;
        STATUS.bad_records.add(pending.skipped_count);
        if state.follows {
            state.origins = Origins::default();
        }
    }

    /// Forgets a transaction whose records will be sent again.
    pub fn on_abort(&self) {
        let mut state = self.state();
        state.transaction = Some(PendingTransaction::default());
        (state.stored, state.failed) = state.committed;
        state.settled = self.sent.load(Ordering::Relaxed);
        state.origins = Origins::default();
        state.timestamps.clear();
    }

    /// Reports input that is not a valid record, and saves it unchanged.
    pub fn reject_input(&self, number: u64, input: &[u8], reason: &str) {
        let mut state = self.state();
        let failure = state.save_input(number, input, reason);
        state.report_rejection(self.out, failure);
    }

    /// Like [`DeliveryTracker::reject_input`], but the transaction survives it without `--failed`.
    pub fn skip_input(&self, number: u64, input: &[u8], reason: &str) {
        let mut state = self.state();
        let failure = state.save_input(number, input, reason);
        match &mut state.transaction {
            Some(pending) => pending.skip(failure),
            None => state.report_rejection(self.out, failure),
        }
    }

    /// Returns the number of committed transactions.
    pub fn transactions(&self) -> u64 {
        self.state().transactions
    }

    pub fn stored(&self) -> u64 {
        self.state().stored
    }

    pub fn failed(&self) -> u64 {
        self.state().failed
    }

    /// Returns how many of the failed records may have been stored.
    pub fn unconfirmed(&self) -> u64 {
        self.state().unconfirmed
    }

    /// Returns whether no error was reported.
    pub fn is_clean(&self) -> bool {
        self.state().errors_count == 0
    }

    /// Takes the errors for the `--json` summary.
    pub fn take_errors(&self) -> Vec<Value> {
        std::mem::take(&mut self.state().errors)
    }

    /// Flushes the `--failed` file.
    pub fn flush(&self) {
        self.state().flush_file();
    }

    /// Closes the `--failed` file. Any write error fails, including a broken pipe, because records
    /// are then missing from it.
    pub fn finish(&self, progress: InputProgress) -> Result<(), Failure> {
        let Some(file) = self.state().file.take() else { return Ok(()) };
        let backup = file.finish(progress).map_err(unwritable)?;
        if let Some(backup) = backup {
            self.out.info(format!(
                "kept the previous --failed file as {}: it may have been this run's input",
                backup.display()
            ));
        }
        Ok(())
    }
}

impl State {
    fn print_report(&mut self, delivery: &DeliveryReport) {
        let Some((format, stdout)) = &self.report else { return };
        let append_time = delivery.outcome().ok().and_then(|stored| stored.append_time);
        self.line.clear();
        for (number, offset) in delivery.offsets().map(|(tag, offset)| (number_of(tag), offset)) {
            let timestamp = self.timestamps.remove(&number);
            let view = RecordView {
                topic: delivery.tp().topic.as_str(),
                partition: delivery.tp().partition.get(),
                offset: offset.get(),
                timestamp: append_time.or(timestamp).map_or(-1, |time| time.0),
                batch: BatchMetadata::default(),
                key: None,
                value: None,
                headers: &[],
                offsets: LogOffsets::default(),
                index: number.saturating_sub(1),
            };
            format.write(&mut self.line, &view);
        }
        match &mut self.transaction {
            Some(pending) => pending.report.extend_from_slice(&self.line),
            None => stdout.write(&self.line),
        }
    }

    fn save_record(
        &mut self,
        number: u64,
        topic: Option<&str>,
        record: &NewRecord<'_>,
        reason: &str,
    ) {
        self.timestamps.remove(&number);
        if self.file.is_none() {
            return;
        }
        let bytes = |bytes: &'_ [u8]| Cow::Owned::<[u8]>(bytes.to_vec());
        let parsed = InputRecord {
            topic: topic.map(Cow::Borrowed),
            partition: record.partition.map(PartitionIndex::get),
            timestamp: record.timestamp.map(|time| time.0),
            key: record.key.map(bytes),
            value: record.value.map(bytes),
            headers: record
                .headers
                .iter()
                .map(|header| (bytes(header.key), header.value.map(bytes)))
                .collect(),
        };
        self.line.clear();
        jsonl::write_failed(
            &mut self.line,
            &parsed,
            self.origins.file(number),
            self.origins.line(number).unwrap_or(number),
            reason,
        );
        self.save_line();
    }

    /// Saves input that is no record, and returns its error.
    fn save_input(&mut self, number: u64, input: &[u8], reason: &str) -> Failure {
        let file = self.origins.file(number);
        let line = self.origins.line(number).unwrap_or(number);
        let input = input.strip_suffix(b"\n").unwrap_or(input);
        self.line.clear();
        jsonl::write_unparsed(&mut self.line, input, file, line, reason);
        self.save_line();
        Failure::failed(Code::BadInput, format!("{}: {reason}", self.origins.describe(number)))
    }

    fn flush_file(&mut self) {
        if let Some(file) = &mut self.file {
            file.flush();
        }
    }

    fn save_line(&mut self) {
        match (&mut self.file, &mut self.transaction) {
            (Some(_), Some(pending)) => pending.failed_lines.extend_from_slice(&self.line),
            (Some(file), None) => file.append(&self.line),
            (None, _) => {}
        }
    }

    /// Reports a record that was not sent. A transaction survives that only with `--failed`.
    fn report_rejection(&mut self, out: Output, mut failure: Failure) {
        if let Some(pending) = &mut self.transaction
            && self.file.is_some()
        {
            return pending.skip(failure);
        }
        if self.follows && failure.hint.is_none() {
            failure = failure.hint(SKIP_HINT);
        }
        self.report_failure(out, failure, 1);
    }

    fn report_failure(&mut self, out: Output, failure: Failure, count: u64) {
        self.failed += count;
        if let Some(pending) = &mut self.transaction {
            pending.failure.get_or_insert(failure);
            return;
        }
        self.errors_count += 1;
        STATUS.bad_records.add(count);
        if out.json {
            if self.errors_count <= SHOWN_ERRORS_MAX {
                self.errors.push(out.error_json(&failure));
            }
            return;
        }

        let hint = out.hint(&failure).map(|hint| format!(" ({hint})")).unwrap_or_default();
        let text = failure.message + &hint;
        match self.errors_count {
            ..SHOWN_ERRORS_MAX => out.warn(text),
            SHOWN_ERRORS_MAX => {
                out.warn(text);
                out.warn(
                    "further errors are counted but not shown; use --failed FILE to save the \
                     records",
                );
            }
            _ => {}
        }
    }
}

impl PendingTransaction {
    fn skip(&mut self, failure: Failure) {
        self.skipped_count += 1;
        if self.skipped_count <= SHOWN_ERRORS_MAX {
            self.skipped.push(failure);
        }
    }
}

fn unwritable(error: std::io::Error) -> Failure {
    Failure::failed(Code::Io, format!("cannot write the --failed file: {error}"))
}
