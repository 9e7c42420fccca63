//! Passes lines, groups of lines, or the rows of a followed table to the [`Sink`].

use std::borrow::Cow;
use std::io;
use std::ops::ControlFlow;
use std::time::Instant;

use klog::client::Header;
use klog::internal::records::input::{InputError, ParseStep, RecordParser};
use klog::internal::records::record::InputRecord;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::follow::{
    ContainerFormat, Flush, Joined, LINE_BYTES_MAX, LineSplitter, Malformed, Message, SentLines,
};
use memchr::memchr_iter;

use super::failed_file::without_leading_line_breaks;
use super::origins::LineRun;
use super::prepared::Ahead;
use super::sink::Sink;
use super::source::{FillResult, InputFile};
use super::stage::{ParseStage, Piece, SplitStage};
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
    /// The lines of the next text that were already sent.
    pub sent: SentLines,
    /// Whether a shipper has never read a line in its container format, which may then be wrong.
    pub doubts_format: bool,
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
            sent: SentLines::default(),
            doubts_format: false,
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
        self.is_delayed = false;
        if let Some(format) = self.splitter.container {
            return self.feed_streams(sink, (format, input), flush, headers, deadline);
        }
        let mut fed_len = 0;
        if let Some(stage) = SplitStage::new(sink, input.len()) {
            fed_len = self.feed_in_parallel(sink, stage, input, flush, headers)?;
        }
        while let Some(len) = self.splitter.record_len(&input[fed_len..], flush) {
            if self.delays(sink, deadline)? {
                break;
            }
            self.push_lines(sink, &input[fed_len..fed_len + len], headers, Ahead::default())?;
            fed_len += len;
        }
        self.publish(fed_len, self.parser.warnings().to_vec());
        Ok(fed_len)
    }

    /// Sends the complete records in `input` without pacing them, and returns their length.
    fn feed_in_parallel(
        &mut self,
        sink: &mut Sink<'_>,
        stage: SplitStage<'_>,
        input: &[u8],
        flush: Flush,
        headers: &[Header<'_>],
    ) -> anyhow::Result<usize> {
        let splitter = self.splitter;
        let mut records = Vec::new();
        let mut fed_len = 0;
        while let Some(len) = splitter.record_len(&input[fed_len..], flush) {
            records.push(&input[fed_len..fed_len + len]);
            fed_len += len;
        }
        let parser = self.parser.clone();
        stage.run::<&[u8]>(
            &records,
            &|preparer, piece, prepared| {
                let mut parser = parser.clone();
                for lines in piece {
                    let text = splitter.text(lines);
                    let parsed = match parser.step_in_text(&text, 1) {
                        Ok(ParseStep::Record(parsed, len)) if len == text.len() => Some(parsed),
                        Ok(_) | Err(_) => None,
                    };
                    preparer.add(parsed.as_ref(), headers, prepared);
                }
            },
            |lines, ahead| self.push_lines(sink, lines, headers, ahead),
        )?;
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
        let stage = ParseStage::new(table, sink, input.len());
        let flow = stage.run(input, headers, &mut |piece| {
            let rows = (&mut *table, input, &mut fed_len);
            let stop = self.feed_piece(sink, rows, piece, flush, headers, deadline).transpose();
            stop.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        });
        if let Some(Err(reason)) = flow.break_value().transpose()? {
            return Ok(Err(reason));
        }
        self.publish(fed_len, table.warnings().to_vec());
        Ok(Ok(fed_len))
    }

    /// Sends the rows that start in `piece`, and advances `fed_len`. If no later piece is to follow,
    /// returns whether the rest of the file is readable.
    fn feed_piece(
        &mut self,
        sink: &mut Sink<'_>,
        (table, input, fed_len): (&mut RecordParser<'_>, &[u8], &mut usize),
        mut piece: Piece,
        flush: Flush,
        headers: &[Header<'_>],
        deadline: Option<Instant>,
    ) -> anyhow::Result<Option<Result<(), String>>> {
        while *fed_len < piece.end {
            if *fed_len == input.len() || self.delays(sink, deadline)? {
                return Ok(Some(Ok(())));
            }
            let rest = &input[*fed_len..];
            self.line = table.line(rest).unwrap_or(self.line);
            // A file that has paused gives no more evidence about its header.
            let at_end = flush == Flush::All || (flush >= Flush::Lines && !table.has_header());
            let (step, ahead) = piece.step(table, (input, *fed_len), at_end);
            *fed_len += match step {
                Ok(ParseStep::Record(parsed, consumed)) => {
                    sink.push(&parsed, headers, &rest[..consumed], self.count_record(), ahead)?;
                    consumed
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => consumed,
                Ok(ParseStep::More) => return Ok(Some(Ok(()))),
                Err(InputError { reason, consumed: Some(consumed) }) => {
                    let row =
                        without_leading_line_breaks(&sink.options().framing, &rest[..consumed]);
                    self.reject(row, &reason);
                    consumed
                }
                Err(InputError { reason, consumed: None }) => return Ok(Some(Err(reason))),
            };
        }
        Ok(None)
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

    /// Like [`TextFeeder::feed`], for a container's log. The result ends before the first record
    /// that is left, and [`TextFeeder::sent`] has the lines that were sent after that.
    fn feed_streams(
        &mut self,
        sink: &mut Sink<'_>,
        (format, input): (ContainerFormat, &[u8]),
        flush: Flush,
        headers: &[Header<'_>],
        deadline: Option<Instant>,
    ) -> anyhow::Result<usize> {
        let first = self.line;
        let first_line = self.splitter.first_line.as_ref();
        let (records, read_len) = format.join(input, flush, (first, self.sent), first_line);
        let mut fed_len = read_len;
        let stage = SplitStage::new(sink, read_len);
        let mut take = |record: &Joined<'_>, ahead: Ahead<'_>| {
            if !record.is_complete || self.is_delayed || self.delays(sink, deadline)? {
                fed_len = fed_len.min(record.start);
                return Ok(());
            }
            self.push_joined(sink, record, headers, ahead)
        };
        match stage {
            Some(stage) => stage.run::<Joined<'_>>(
                &records,
                &|preparer, piece, prepared| {
                    for record in piece {
                        let message = record.message.as_ref().ok().filter(|_| record.is_complete);
                        preparer.add(message.map(record_of).as_ref(), headers, prepared);
                    }
                },
                take,
            )?,
            None => {
                for record in &records {
                    take(record, Ahead::default())?;
                }
            }
        }
        self.line = first + memchr_iter(b'\n', &input[..fed_len]).count() as u64;
        // A last line without its newline keeps its number if it grows, and must then be read.
        if fed_len == input.len() && !input.ends_with(b"\n") {
            self.sent = SentLines::default();
        }
        self.publish(fed_len, Vec::new());
        Ok(fed_len)
    }

    fn push_joined(
        &mut self,
        sink: &mut Sink<'_>,
        record: &Joined<'_>,
        headers: &[Header<'_>],
        ahead: Ahead<'_>,
    ) -> anyhow::Result<()> {
        self.line = record.line;
        self.sent.add(record);
        let number = self.count_record();
        match &record.message {
            Ok(message) => {
                self.doubts_format = false;
                sink.push(&record_of(message), headers, &message.text, number, ahead)?;
            }
            Err(Malformed { line, reason, is_other_format }) => {
                // Damage stays in the file, so it would stop a shipper at every start.
                if sink.options().follows() && !(*is_other_format && self.doubts_format) {
                    self.tracker.skip_input(number, line, reason);
                } else {
                    self.tracker.reject_input(number, line, reason);
                }
            }
        }
        Ok(())
    }

    /// Sends a record that the splitter has found, and counts its lines.
    #[inline]
    fn push_lines(
        &mut self,
        sink: &mut Sink<'_>,
        lines: &[u8],
        headers: &[Header<'_>],
        ahead: Ahead<'_>,
    ) -> anyhow::Result<()> {
        self.push(sink, &self.splitter.text(lines), headers, ahead)?;
        let has_several = self.splitter.joins_lines();
        self.line += if has_several { memchr_iter(b'\n', lines).count() as u64 } else { 1 };
        Ok(())
    }

    /// Sends the record in `text`, or each of its JSON documents.
    #[inline]
    fn push(
        &mut self,
        sink: &mut Sink<'_>,
        mut text: &[u8],
        headers: &[Header<'_>],
        ahead: Ahead<'_>,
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
                    sink.push(&parsed, headers, &text[..consumed], number, ahead)?;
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
        let mut grown_at = Instant::now();
        // When to feed the rest again although it has not grown.
        let mut idle_at = None;
        loop {
            if sink.can_prepare_ahead() {
                source.read_whole_chunks();
            }
            sink.wait_for_reader(self.shutdown);
            let held_len = source.bytes().len();
            if held_len >= LINE_BYTES_MAX {
                let reason = format!("line {} is longer than {} MiB", self.line, held_len >> 20);
                return Ok(Err(io::Error::other(reason)));
            }
            let idle_ms = idle_at.filter(|_| held_len > 0).map(millis_until);
            let wait_ms = idle_ms.into_iter().chain(sink.delivery.check_after_ms()).min();
            let filled = source.fill(LINE_BYTES_MAX, wait_ms, || sink.delivery.send_now());
            sink.delivery.check()?;

            if source.bytes().len() > held_len {
                grown_at = Instant::now();
            }
            let (when_idle, next) =
                self.splitter.flush_when_idle(source.bytes(), grown_at.elapsed());
            idle_at = next.map(|idle| grown_at + idle);
            let flush = match filled {
                Ok(FillResult::End) => Flush::All,
                Ok(FillResult::More) => when_idle,
                Ok(FillResult::Interrupted) | Err(_) => Flush::Parts,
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

fn record_of<'m>(message: &'m Message<'_>) -> InputRecord<'m> {
    InputRecord {
        timestamp: Some(message.timestamp),
        value: Some(Cow::Borrowed(&message.text[..])),
        headers: vec![(STREAM_HEADER.into(), Some(message.stream.as_bytes().into()))],
        ..InputRecord::default()
    }
}

/// Returns the time until `at`, rounded up.
pub fn millis_until(at: Instant) -> u64 {
    let left = at.saturating_duration_since(Instant::now());
    u64::try_from(left.as_micros().div_ceil(1000)).unwrap_or(u64::MAX)
}
