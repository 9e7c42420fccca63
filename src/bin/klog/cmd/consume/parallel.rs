//! Decompresses and formats the records of a large fetch on all cores, and prints them in order.

use std::ops::ControlFlow;

use klog::client::{ClientError, ConsumerRecord, Fetched, FetchedBatch};
use klog::internal::client::StoredBatch;
use klog::internal::records::csv_rows::CsvRows;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::types::Offset;

use super::commits::Commits;
use super::printer::Printer;
use super::sink::{Sink, StopReason};
use crate::error::Failure;
use crate::process::parallel::{in_order, threads_count};

/// A smaller fetch is not worth starting threads for.
const FETCH_BYTES_MIN: usize = 64 << 10;
/// Decompressed batches are collected until they have this many bytes, and are then formatted
/// together.
const GROUP_BYTES: usize = 2 << 20;
/// The maximum number of records that are formatted together.
const GROUP_RECORDS: usize = 16 << 10;
/// The number of records that a thread formats at a time.
const PIECE_RECORDS: usize = 256;
/// A thread leaves the rest of its piece to the printer once its output is this large.
const PIECE_BYTES_MAX: usize = 1 << 20;
/// How many decompressed batches and formatted pieces per thread may wait for a slow reader.
const BATCHES_AHEAD: usize = 2;
const PIECES_AHEAD: usize = 8;

/// `Break` has the reason to stop printing a fetch.
pub(super) type Flow = ControlFlow<anyhow::Result<StopReason>>;

/// A fetch on its way to the sink.
pub(super) struct Printing<'p, 'a> {
    pub sink: &'p mut Sink<'a>,
    pub commits: Commits<'p>,
    pub fetched: &'p Fetched,
    /// The partition's index in `commits`.
    pub index: usize,
    /// The end of the partition's range.
    pub end: Option<Offset>,
}

/// The output for the first records of a piece.
struct Formatted<'p, 'r> {
    records: &'p [ConsumerRecord<'r>],
    text: Vec<u8>,
    /// CSV has rows instead of text, because its columns depend on earlier records.
    rows: CsvRows,
    /// The end of each record's output, or `None` if a filter dropped it.
    ends: Vec<Option<Position>>,
    /// The failure of the record after those of `ends`.
    error: Option<Failure>,
}

/// A position in the output of a piece.
#[derive(Clone, Copy, Default)]
struct Position {
    byte: usize,
    row: usize,
}

impl Printing<'_, '_> {
    /// Prints the records of the fetch.
    pub(super) fn print_batches(&mut self) -> Flow {
        let fetched = self.fetched;
        // With a small `-c`, most of the work would be wasted.
        let needs_few = self.sink.options.count.is_some_and(|count| {
            count.saturating_sub(self.sink.printer.printed) < GROUP_RECORDS as u64
        });
        let threads_count =
            if needs_few || fetched.bytes_len() < FETCH_BYTES_MIN { 1 } else { threads_count() };
        let formats_in_parallel = threads_count > 1 && self.sink.printer.can_format_in_parallel();
        let times = self.sink.batch_filter();
        let mut group = Vec::new();
        let mut group_bytes = 0;
        let mut take = |batch| match batch {
            Ok(batch) if formats_in_parallel => {
                group_bytes += FetchedBatch::bytes_len(&batch);
                group.push(batch);
                if group_bytes < GROUP_BYTES {
                    return ControlFlow::Continue(());
                }
                group_bytes = 0;
                self.print_group(&std::mem::take(&mut group))
            }
            Ok(batch) => {
                batch.for_each(&mut |record| self.print_record(record)).unwrap_or_else(fail)
            }
            Err(error) => {
                self.print_group(&group)?;
                fail(error)
            }
        };

        let batches = || {
            let stored = fetched.stored_batches();
            stored.filter(move |batch| !batch.as_ref().is_ok_and(|batch| !times.may_contain(batch)))
        };
        let decompresses_in_parallel = threads_count > 1
            && batches()
                .next()
                .is_some_and(|batch| batch.is_ok_and(|batch| batch.is_worth_a_thread()));
        if decompresses_in_parallel {
            let decompress =
                |(): &mut (), batch: Result<_, _>| batch.and_then(StoredBatch::decompress);
            in_order(
                &mut vec![(); threads_count],
                batches().collect(),
                BATCHES_AHEAD,
                &decompress,
                &mut take,
            )?;
        } else {
            for batch in batches() {
                take(batch.and_then(StoredBatch::decompress))?;
            }
        }
        self.print_group(&group)
    }

    #[inline(always)]
    fn print_record(&mut self, record: &ConsumerRecord<'_>) -> Flow {
        if self.end.is_some_and(|end| record.offset >= end) {
            return ControlFlow::Break(Ok(StopReason::RangeEnd));
        }
        let is_printed = self.sink.printer.print(self.sink.stdout.buffer(), self.fetched, record);
        if !is_printed {
            return ControlFlow::Continue(());
        }
        self.after_record(record)
    }

    #[inline(always)]
    fn after_record(&mut self, record: &ConsumerRecord<'_>) -> Flow {
        let stop = self.sink.finish_record(
            &mut self.commits,
            self.fetched.tp(),
            self.index,
            record.offset.next(),
        );
        stop.transpose().map_or(ControlFlow::Continue(()), ControlFlow::Break)
    }

    fn print_group(&mut self, batches: &[FetchedBatch<'_>]) -> Flow {
        let mut records = Vec::new();
        let mut collect = || {
            for batch in batches {
                for record in batch.records() {
                    let record = match record {
                        Ok(record) => record,
                        Err(error) => return fail(error),
                    };
                    if self.end.is_some_and(|end| record.offset >= end) {
                        return ControlFlow::Break(Ok(StopReason::RangeEnd));
                    }
                    if self.sink.printer.is_in_range(self.fetched, &record) {
                        records.push(record);
                    }
                    if records.len() == GROUP_RECORDS {
                        self.print_records(&std::mem::take(&mut records))?;
                    }
                }
            }
            ControlFlow::Continue(())
        };

        let flow = collect();
        // The records before an error or the end of the range.
        self.print_records(&records)?;
        flow
    }

    fn print_records(&mut self, records: &[ConsumerRecord<'_>]) -> Flow {
        if records.is_empty() {
            return ControlFlow::Continue(());
        }
        let mut formatters = std::mem::take(&mut self.sink.formatters);
        formatters.resize_with(threads_count(), || self.sink.printer.for_another_thread());
        let fetched = self.fetched;
        let format = |printer: &mut Printer<'_>, piece| Formatted::new(printer, fetched, piece);
        let pieces = records.chunks(PIECE_RECORDS).collect();
        let flow = in_order(&mut formatters, pieces, PIECES_AHEAD, &format, &mut |formatted| {
            self.print_formatted(formatted)
        });
        self.sink.formatters = formatters;
        flow
    }

    fn print_formatted(
        &mut self,
        Formatted { records, text, rows, ends, error }: Formatted<'_, '_>,
    ) -> Flow {
        let mut start = Position::default();
        for (record, end) in
            records.iter().zip(&ends).filter_map(|(record, end)| Some((record, (*end)?)))
        {
            let is_printed = self.sink.printer.print_formatted(
                self.sink.stdout.buffer(),
                &RecordView::of(self.fetched, record, &[]),
                &text[start.byte..end.byte],
                &rows,
                start.row..end.row,
            );
            start = end;
            if is_printed {
                self.after_record(record)?;
            }
        }
        if let Some(failure) = error {
            return ControlFlow::Break(Err(failure.into()));
        }
        for record in &records[ends.len()..] {
            self.print_record(record)?;
        }
        ControlFlow::Continue(())
    }
}

impl<'p, 'r> Formatted<'p, 'r> {
    fn new(
        printer: &mut Printer<'_>,
        fetched: &Fetched,
        records: &'p [ConsumerRecord<'r>],
    ) -> Formatted<'p, 'r> {
        let mut text = Vec::new();
        let mut ends = Vec::with_capacity(records.len());
        let mut error = None;
        for record in records {
            let headers = HeaderView::all(record);
            let formatted = printer.format(&mut text, &RecordView::of(fetched, record, &headers));
            // The main printer takes over, and counts the record only if the run reaches it.
            if printer.has_problems() {
                break;
            }
            let end = Position { byte: text.len(), row: printer.rows.count() };
            match formatted {
                Ok(is_printed) => ends.push(is_printed.then_some(end)),
                Err(failure) => {
                    error = Some(failure);
                    break;
                }
            }
            if text.len() + printer.rows.bytes_len() >= PIECE_BYTES_MAX {
                break;
            }
        }
        Formatted { records, text, rows: printer.rows.take(), ends, error }
    }
}

fn fail(error: ClientError) -> Flow {
    ControlFlow::Break(Err(error.into()))
}
