//! Passes lines, groups of lines, or the rows of a followed table to the [`Sink`].

use std::io;
use std::time::Instant;

use klog::client::Header;
use klog::internal::records::input::{InputError, ParseStep, RecordParser};
use klog::internal::records::record::InputRecord;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::follow::{
    Flush, LINE_BYTES_MAX, LineSplitter, MULTILINE_IDLE, Malformed, Message,
};
use memchr::memchr_iter;

use super::failed_file::without_leading_line_breaks;
use super::origins::LineRun;
use super::sink::Sink;
use super::source::{FillResult, InputFile};
use super::tracker::DeliveryTracker;
use crate::output::{Output, STATUS};

const STREAM_HEADER: &[u8] = b"stream";

/// Parses the records that a [`LineSplitter`] finds, and numbers them.
pub struct TextFeeder<'a> {
    splitter: &'a LineSplitter,
    parser: RecordParser<'a>,
    tracker: &'a DeliveryTracker,
    shutdown: &'a CancellationToken,
    out: Output,
    run: LineRun,
    /// The number of the next line.
    line: u64,
    /// The number of the latest record.
    pub records: u64,
    pub bytes: u64,
    /// Whether a signal or `--rate` has stopped the latest feed.
    pub is_delayed: bool,
}

impl<'a> TextFeeder<'a> {
    pub fn new<'s: 'a>(
        sink: &Sink<'s>,
        tracker: &'a DeliveryTracker,
        shutdown: &'a CancellationToken,
        records: u64,
        out: Output,
    ) -> TextFeeder<'a> {
        let options = sink.options();
        TextFeeder {
            splitter: &options.splitter,
            parser: RecordParser::new(&options.framing).with_schema(sink.table_schema()),
            tracker,
            shutdown,
            out,
            run: LineRun::starting_at(records + 1),
            line: 1,
            records,
            bytes: 0,
            is_delayed: false,
        }
    }

    /// Declares that the next text starts on this line.
    pub fn start_at(&mut self, line: u64) {
        self.line = line;
        self.run = LineRun::at(self.records + 1, line);
        self.tracker.start_run(self.run);
    }

    /// Sends the complete records in `input`, and returns their length. Stops at a signal, or if
    /// `--rate` would delay a record past `deadline`.
    pub fn feed(
        &mut self,
        sink: &mut Sink<'_>,
        input: &[u8],
        flush: Flush,
        headers: &[Header<'_>],
        deadline: Option<Instant>,
    ) -> anyhow::Result<usize> {
        let mut fed_len = 0;
        self.is_delayed = false;
        while let Some(len) = self.splitter.record_len(&input[fed_len..], flush) {
            if self.delays(sink, deadline)? {
                break;
            }
            let lines = &input[fed_len..fed_len + len];
            match self.splitter.messages(lines) {
                Some(messages) => self.push_messages(sink, messages, lines, headers)?,
                None => self.push(sink, &self.splitter.text(lines), headers)?,
            }
            let has_several = self.splitter.joins_lines();
            self.line += if has_several { memchr_iter(b'\n', lines).count() as u64 } else { 1 };
            fed_len += len;
        }
        self.publish(fed_len, self.parser.warnings().to_vec());
        Ok(fed_len)
    }

    /// Like [`TextFeeder::feed`], for the rows of the file that `table` parses. The inner error
    /// means that its rest is unreadable.
    pub fn feed_rows(
        &mut self,
        sink: &mut Sink<'_>,
        (table, input): (&mut RecordParser<'_>, &[u8]),
        flush: Flush,
        headers: &[Header<'_>],
        deadline: Option<Instant>,
    ) -> anyhow::Result<Result<usize, String>> {
        let mut fed_len = 0;
        self.is_delayed = false;
        table.set_line(self.line);
        while fed_len < input.len() && !self.delays(sink, deadline)? {
            let rest = &input[fed_len..];
            self.line = table.line(rest).unwrap_or(self.line);
            // A file that has paused gives no more evidence about its header.
            let at_end = flush == Flush::All || (flush == Flush::Lines && !table.has_header());
            fed_len += match table.step(rest, at_end) {
                Ok(ParseStep::Record(parsed, consumed)) => {
                    sink.push(&parsed, headers, &rest[..consumed], self.count_record())?;
                    consumed
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => consumed,
                Ok(ParseStep::More) => break,
                Err(InputError { reason, consumed: Some(consumed) }) => {
                    let row =
                        without_leading_line_breaks(&sink.options().framing, &rest[..consumed]);
                    self.reject(row, &reason);
                    consumed
                }
                Err(InputError { reason, consumed: None }) => return Ok(Err(reason)),
            };
        }
        self.publish(fed_len, table.warnings().to_vec());
        Ok(Ok(fed_len))
    }

    /// Reports input on the current line that is no record.
    pub fn reject(&mut self, input: &[u8], reason: &str) {
        let number = self.count_record();
        self.tracker.reject_input(number, input, reason);
    }

    /// Returns the number of a record that starts on the current line.
    #[inline]
    fn count_record(&mut self) -> u64 {
        self.records += 1;
        if let Some(run) = self.run.break_at(self.records, self.line) {
            self.run = run;
            self.tracker.start_run(run);
        }
        self.records
    }

    /// Waits for `--rate`. Returns whether the next record must be left to a later feed.
    #[inline]
    fn delays(&mut self, sink: &mut Sink<'_>, deadline: Option<Instant>) -> anyhow::Result<bool> {
        if let Some(due) = sink.next_due() {
            let is_late = deadline.is_some_and(|deadline| due > deadline);
            self.is_delayed = is_late || sink.pace(self.shutdown)?;
        }
        Ok(self.is_delayed)
    }

    fn publish(&mut self, fed_len: usize, warnings: Vec<String>) {
        self.bytes += fed_len as u64;
        STATUS.records_in.set(self.records);
        STATUS.bytes_in.add(fed_len as u64);
        for warning in warnings {
            self.out.info_once(warning);
        }
    }

    /// Sends what a container has written in `lines`.
    fn push_messages(
        &mut self,
        sink: &mut Sink<'_>,
        messages: Vec<Result<Message<'_>, Malformed<'_>>>,
        lines: &[u8],
        headers: &[Header<'_>],
    ) -> anyhow::Result<()> {
        for message in messages {
            match message {
                Ok(Message { timestamp, stream, text }) => {
                    let record = InputRecord {
                        timestamp: Some(timestamp),
                        value: Some(text),
                        headers: vec![(STREAM_HEADER.into(), Some(stream.as_bytes().into()))],
                        ..InputRecord::default()
                    };
                    sink.push(&record, headers, lines, self.count_record())?;
                }
                Err(Malformed { line, reason }) => self.reject(line, reason),
            }
        }
        Ok(())
    }

    /// Sends the record in `text`, or each of its JSON documents.
    #[inline]
    fn push(
        &mut self,
        sink: &mut Sink<'_>,
        mut text: &[u8],
        headers: &[Header<'_>],
    ) -> anyhow::Result<()> {
        loop {
            let number = self.records + 1;
            if let Some(run) = self.run.break_at(number, self.line) {
                self.run = run;
                self.tracker.start_run(run);
            }
            let consumed = match self.parser.step_in_text(text, self.line) {
                Ok(ParseStep::Record(parsed, consumed)) => {
                    self.records = number;
                    sink.push(&parsed, headers, &text[..consumed], number)?;
                    consumed
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => consumed,
                Ok(ParseStep::More) => text.len(),
                Err(InputError { reason, consumed }) => {
                    let consumed = consumed.unwrap_or(text.len());
                    self.records = number;
                    self.tracker.reject_input(number, &text[..consumed], &reason);
                    consumed
                }
            };
            text = &text[consumed..];
            if text.is_empty() {
                return Ok(());
            }
        }
    }

    /// Reads a source until its end, a signal, or the inner error.
    pub fn read_source(
        &mut self,
        sink: &mut Sink<'_>,
        source: &mut InputFile<'_>,
    ) -> anyhow::Result<io::Result<FillResult>> {
        self.start_at(1);
        let mut idle_at = Instant::now();
        loop {
            sink.wait_for_reader(self.shutdown);
            let held_len = source.bytes().len();
            if held_len >= LINE_BYTES_MAX {
                let reason = format!("line {} is longer than {} MiB", self.line, held_len >> 20);
                return Ok(Err(io::Error::other(reason)));
            }
            let when_idle = self.splitter.flush_when_idle(source.bytes());
            let can_flush = self.splitter.record_len(source.bytes(), when_idle).is_some();
            let idle_ms = can_flush.then(|| millis_until(idle_at));
            let wait_ms = idle_ms.into_iter().chain(sink.delivery.check_after_ms()).min();
            let filled = source.fill(LINE_BYTES_MAX, wait_ms, || sink.delivery.send_now());
            sink.delivery.check()?;

            if source.bytes().len() > held_len {
                idle_at = Instant::now() + MULTILINE_IDLE;
            }
            let flush = match filled {
                Ok(FillResult::End) => Flush::All,
                Ok(FillResult::More) if Instant::now() < idle_at => Flush::Nothing,
                Ok(FillResult::More) => self.splitter.flush_when_idle(source.bytes()),
                Ok(FillResult::Interrupted) | Err(_) => Flush::Lines,
            };
            let fed_len = self.feed(sink, source.bytes(), flush, &[], None)?;
            source.consume(fed_len);
            match filled {
                Ok(FillResult::More) => {}
                Ok(FillResult::End) if !source.bytes().is_empty() => {
                    return Ok(Ok(FillResult::Interrupted));
                }
                ended => return Ok(ended),
            }
        }
    }
}

/// Returns the time until `at`, rounded up.
pub fn millis_until(at: Instant) -> u64 {
    let left = at.saturating_duration_since(Instant::now());
    u64::try_from(left.as_micros().div_ceil(1000)).unwrap_or(u64::MAX)
}
