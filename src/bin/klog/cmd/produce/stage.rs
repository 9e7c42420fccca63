//! The parallel stage: several threads parse, map and encode the pieces of a large buffer.
//!
//! It only works ahead. The sending thread still visits each record in order, reports its errors,
//! and does the work that no other thread has done. So a small buffer starts no thread, and nothing
//! waits for more input.

use std::ops::{ControlFlow, Range};

use klog::client::Header;
use klog::internal::records::input::{InputError, Lookahead, ParseStep, ParsedAhead, RecordParser};
use klog::internal::records::time::now_ms;

use super::prepared::{Ahead, AheadPreparer, PreparedRecords};
use super::sink::Sink;
use crate::process::parallel::{in_order, threads_count};

/// The number of input bytes that one thread handles at a time.
const PIECE_BYTES: usize = 32 << 10;
/// Only this much of the buffer is parsed on several threads. A larger buffer holds a long record,
/// which cannot be split.
const PARALLEL_BYTES_MAX: usize = 1 << 20;
const PIECES_AHEAD: usize = PARALLEL_BYTES_MAX / PIECE_BYTES;

/// The stage for input that only its parser can split into records.
pub struct ParseStage<'f, 's> {
    threads: Vec<(Lookahead<'f>, Option<AheadPreparer<'s>>)>,
}

/// What is known about the records that start before `end`.
pub struct Piece {
    pub end: usize,
    parsed: ParsedAhead,
    prepared: PreparedRecords,
}

/// The stage for input that is already split into lines, or groups of them.
pub struct SplitStage<'s> {
    threads: Vec<AheadPreparer<'s>>,
    pieces_count: usize,
}

/// Adds each item of a piece with [`AheadPreparer::add`].
type PrepareItems<'c, 's, T> =
    dyn Fn(&mut AheadPreparer<'s>, &[T], &mut PreparedRecords) + Sync + 'c;

impl<'f, 's> ParseStage<'f, 's> {
    /// `bytes_len` is the size of the buffer that `parser` is about to read.
    pub fn new(parser: &RecordParser<'f>, sink: &mut Sink<'s>, bytes_len: usize) -> Self {
        let mut threads = Vec::new();
        // With `--rate`, the parser may take only a few records of the buffer.
        let count = if sink.has_rate() { 0 } else { useful_threads(bytes_len) };
        for _ in 0..count {
            let preparer = sink.ahead_preparer();
            if preparer.is_none() && !sink.options().framing.is_slow_to_parse() {
                break;
            }
            let Some(lookahead) = parser.lookahead() else { break };
            threads.push((lookahead, preparer));
        }
        ParseStage { threads }
    }

    /// Calls `take` with the pieces of `bytes` in order. The last one has no end. The `extra`
    /// headers are those for [`Sink::push`].
    pub fn run<B>(
        mut self,
        bytes: &[u8],
        extra: &[Header<'_>],
        take: &mut dyn FnMut(Piece) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        if !self.threads.is_empty() {
            let bytes = &bytes[..bytes.len().min(PARALLEL_BYTES_MAX)];
            let starts = (0..bytes.len()).step_by(PIECE_BYTES);
            let ranges = starts.map(|start| start..bytes.len().min(start + PIECE_BYTES)).collect();
            let read_at_ms = now_ms();
            let work = |(lookahead, preparer): &mut (Lookahead<'f>, Option<AheadPreparer<'s>>),
                        range: Range<usize>| {
                let end = range.end;
                let parsed = lookahead.parse(bytes, range);
                let mut prepared = PreparedRecords::default();
                if let Some(preparer) = preparer {
                    let records = parsed.records();
                    prepared = PreparedRecords::new(read_at_ms, records.len(), PIECE_BYTES);
                    for record in records {
                        preparer.add(Some(&record), extra, &mut prepared);
                    }
                }
                Piece { end, parsed, prepared }
            };
            in_order(&mut self.threads, ranges, PIECES_AHEAD, &work, take)?;
        }
        let parsed = ParsedAhead::default();
        take(Piece { end: usize::MAX, parsed, prepared: PreparedRecords::default() })
    }
}

impl Piece {
    /// Like [`RecordParser::step`] for `input[position..]`, with the work that is already done.
    #[inline(always)]
    pub fn step<'a>(
        &'a mut self,
        parser: &'a mut RecordParser<'_>,
        (input, position): (&'a [u8], usize),
        at_end: bool,
    ) -> (Result<ParseStep<'a>, InputError>, Ahead<'a>) {
        match parser.take_ahead(position, &mut self.parsed) {
            Some((index, step)) => (Ok(step), self.prepared.ahead(Some(index))),
            None => (parser.step(&input[position..], at_end), self.prepared.ahead(None)),
        }
    }
}

impl<'s> SplitStage<'s> {
    /// Returns `None` if other threads cannot help with a buffer of this size.
    pub fn new(sink: &mut Sink<'s>, bytes_len: usize) -> Option<SplitStage<'s>> {
        let mut threads = Vec::new();
        for _ in 0..useful_threads(bytes_len) {
            threads.push(sink.ahead_preparer()?);
        }
        if threads.is_empty() {
            return None;
        }
        Some(SplitStage { threads, pieces_count: bytes_len / PIECE_BYTES })
    }

    /// Calls `take` with each of the `items` of the buffer in order.
    pub fn run<T: Sync>(
        mut self,
        items: &[T],
        prepare: &PrepareItems<'_, 's, T>,
        mut take: impl FnMut(&T, Ahead<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let piece_len = items.len().div_ceil(self.pieces_count).max(1);
        let starts = (0..items.len()).step_by(piece_len);
        let ranges = starts.map(|start| start..items.len().min(start + piece_len)).collect();
        let read_at_ms = now_ms();
        let work = |preparer: &mut AheadPreparer<'s>, range: Range<usize>| {
            let mut prepared = PreparedRecords::new(read_at_ms, range.len(), PIECE_BYTES);
            prepare(preparer, &items[range.clone()], &mut prepared);
            (range, prepared)
        };
        let mut take_piece = |(range, prepared): (Range<usize>, PreparedRecords)| {
            for (index, item) in items[range].iter().enumerate() {
                if let Err(error) = take(item, prepared.ahead(Some(index))) {
                    return ControlFlow::Break(error);
                }
            }
            ControlFlow::Continue(())
        };
        let flow = in_order(&mut self.threads, ranges, PIECES_AHEAD, &work, &mut take_piece);
        flow.break_value().map_or(Ok(()), Err)
    }
}

/// Returns how many threads to use for a buffer, or 0 if the sending thread is enough.
fn useful_threads(bytes_len: usize) -> usize {
    let count = threads_count().min(bytes_len / PIECE_BYTES);
    if count > 1 { count } else { 0 }
}
