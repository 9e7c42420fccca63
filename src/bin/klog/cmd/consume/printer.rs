//! Runs records through the pipeline, and formats the selected ones.

use std::collections::BTreeSet;
use std::ops::Range;

use klog::client::{ConsumerRecord, Fetched};
use klog::internal::records::csv_output::CsvWriter;
use klog::internal::records::csv_rows::CsvRows;
use klog::internal::records::jq::JqResult;
use klog::internal::records::jsonl;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::records::terminal::Rendering;
use klog::internal::registry::serdes::RecordPart;
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::pipeline::{
    Expression, OnError, PipelineError, Problem, ProblemKind, Selected, Worker,
};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::TopicPartition;

use super::options::{Layout, Options};
use super::schema_hint::SAMPLE_RECORDS;
use crate::error::{Code, Failure};

pub struct Printer<'a> {
    options: &'a Options,
    /// Whether a record's contents decide if it is printed.
    has_filter: bool,
    /// Whether records are neither filtered nor decoded.
    is_direct: bool,
    worker: Box<Worker>,
    pub csv: CsvWriter,
    /// The CSV rows that are formatted, but not yet written.
    pub rows: CsvRows,
    first_offset: u64,
    times: TimeFilter,
    /// The partitions that resume from a committed offset, to which the start of the range does not
    /// apply.
    resumed: BTreeSet<TopicPartition>,
    /// The number of records printed.
    pub printed: u64,
    /// Why the last record could not be formatted. No record may be printed after it.
    pub error: Option<Failure>,
    keeps_edits: bool,
    /// For `--exec`: the first result of `--map` for the last record, without its value.
    pub edited: Option<OwnedRecord>,
}

impl<'a> Printer<'a> {
    pub fn new(options: &'a Options, with_header: bool) -> Printer<'a> {
        let decodes = options.pipeline.decodes();
        let has_filter =
            options.is_search() || (decodes && options.pipeline.on_error == OnError::Skip);
        Printer {
            options,
            has_filter,
            is_direct: !has_filter && !decodes,
            worker: Box::new(options.pipeline.worker()),
            csv: CsvWriter::new(with_header, options.csv_cells, options.rendering),
            rows: CsvRows::new(options.csv_cells),
            first_offset: options.first_offset,
            times: options.times,
            resumed: BTreeSet::new(),
            printed: 0,
            error: None,
            keeps_edits: false,
            edited: None,
        }
    }

    /// Returns a printer that sets [`Printer::edited`].
    pub fn for_exec(options: &'a Options) -> Printer<'a> {
        Printer { keeps_edits: options.pipeline.map.is_some(), ..Printer::new(options, false) }
    }

    /// Returns whether [`Printer::format`] is expensive, and does not depend on earlier records.
    pub fn can_format_in_parallel(&self) -> bool {
        let Options { jq, pipeline, .. } = self.options;
        let decodings = &pipeline.decodings;
        let has_deserializer =
            decodings.registry.is_some() || decodings.key.is_some() || decodings.value.is_some();
        let is_expensive = jq.is_some()
            || pipeline.map.is_some()
            || !pipeline.selection.conditions.is_empty()
            || (has_deserializer && pipeline.decodes());
        match &self.options.layout {
            Layout::Plain { .. } | Layout::Json => is_expensive,
            Layout::Format(format) => is_expensive && !format.shows_index(),
            Layout::Csv => true,
        }
    }

    /// Returns a printer for [`Printer::format`], if [`Printer::can_format_in_parallel`].
    pub fn for_another_thread(&self) -> Printer<'a> {
        Printer::new(self.options, false)
    }

    /// Notes that a partition resumes from the group's committed offset.
    pub fn resume(&mut self, tp: &TopicPartition) {
        self.resumed.insert(tp.clone());
    }

    #[inline]
    pub fn is_in_range(&self, fetched: &Fetched, record: &ConsumerRecord<'_>) -> bool {
        let ms = record.timestamp.map_or(-1, |time| time.0);
        record.offset.get().unsigned_abs() >= self.first_offset
            && (self.times.contains(ms)
                || (!self.times.has_ended(ms) && self.resumed.contains(fetched.tp())))
    }

    /// Appends the record unless a filter drops it. Returns true if it was appended, or if
    /// formatting failed and set [`Printer::error`].
    #[inline]
    pub fn print(
        &mut self,
        buffer: &mut Vec<u8>,
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
    ) -> bool {
        match &self.options.layout {
            _ if !self.is_in_range(fetched, record) => false,
            Layout::Plain { key, end, null }
                if self.is_direct && !self.decodes_internal(fetched.tp(), record.batch.control) =>
            {
                if self.printed < SAMPLE_RECORDS {
                    let names = record.headers.map(|header| header.key);
                    self.options.schema_hint.check(record.value.unwrap_or_default(), names);
                }
                write_plain(
                    buffer,
                    self.options.rendering,
                    record.key,
                    record.value,
                    key.as_deref(),
                    end,
                    null,
                );
                self.printed += 1;
                true
            }
            Layout::Plain { .. } | Layout::Format(_) | Layout::Json | Layout::Csv => {
                self.with_view(fetched, record, |printer, view| printer.print_view(buffer, view))
            }
        }
    }

    /// Returns whether the record passes all filters.
    pub fn matches(&mut self, fetched: &Fetched, record: &ConsumerRecord<'_>) -> bool {
        self.is_in_range(fetched, record)
            && (!self.has_filter || self.with_view(fetched, record, Printer::view_matches))
    }

    fn view_matches(&mut self, view: &RecordView<'_>) -> bool {
        let options = self.options;
        let mut has_result = false;
        let result = self.worker.process(view, |mut selected| {
            has_result |= match &options.jq {
                Some(jq) => !run_jq(jq, &mut selected)?.is_empty(),
                None => true,
            };
            Ok(has_result)
        });
        // A record on which decoding or an expression fails is kept, so that printing it reports
        // the error. Printing also counts the problems of a record that is kept.
        let is_kept = !matches!(result, Ok(None | Some(false)));
        if !is_kept {
            self.count_problems();
        }
        is_kept
    }

    /// Like [`Printer::print`], for a record that is known to be in range.
    pub fn print_view(&mut self, buffer: &mut Vec<u8>, view: &RecordView<'_>) -> bool {
        let is_printed = self.print_uncounted(buffer, view);
        self.count_problems();
        is_printed
    }

    /// Like [`Printer::print_view`], but does not count the record's problems. Use it for a record
    /// that the run may never reach.
    pub fn print_uncounted(&mut self, buffer: &mut Vec<u8>, view: &RecordView<'_>) -> bool {
        match self.format(buffer, view) {
            Ok(true) => {}
            Ok(false) => return false,
            Err(failure) => {
                self.error = Some(failure);
                return true;
            }
        }
        let written = write_rows(buffer, &mut self.csv, &self.rows, 0..self.rows.count(), view);
        self.rows.truncate(0);
        match written {
            Ok(()) => self.printed += 1,
            Err(failure) if self.options.pipeline.on_error == OnError::Skip => {
                self.worker.skip(failure.message);
                return false;
            }
            Err(failure) => self.error = Some(failure),
        }
        true
    }

    /// Like [`Printer::print_view`], for the `text` or the rows that another printer has formatted
    /// without a problem.
    #[inline]
    pub fn print_formatted(
        &mut self,
        buffer: &mut Vec<u8>,
        view: &RecordView<'_>,
        text: &[u8],
        rows: &CsvRows,
        row_indexes: Range<usize>,
    ) -> bool {
        buffer.extend_from_slice(text);
        match write_rows(buffer, &mut self.csv, rows, row_indexes, view) {
            Ok(()) => self.printed += 1,
            Err(failure) if self.options.pipeline.on_error == OnError::Skip => {
                let problem = Problem { kind: ProblemKind::Skipped, message: failure.message };
                self.options.problem_counts.add(&[problem]);
                return false;
            }
            Err(failure) => self.error = Some(failure),
        }
        true
    }

    /// Appends the record to `buffer`, or as CSV to [`Printer::rows`]. Returns false if it is dropped
    /// or skipped. Like a failure, that appends nothing.
    pub fn format(&mut self, buffer: &mut Vec<u8>, view: &RecordView<'_>) -> Result<bool, Failure> {
        let Printer { options, worker, rows, keeps_edits, edited, .. } = self;
        *edited = None;
        let start = buffer.len();
        let rows_count = rows.count();
        let view = RecordView { index: self.printed, ..*view };
        // `--map` can give several records for one.
        let mut written = Ok(false);
        let processed = worker.process(&view, |mut selected| {
            let Ok(is_printed) = written else { return Ok(()) };
            if *keeps_edits && !is_printed {
                *edited = Some(OwnedRecord::of(&RecordView { value: None, ..selected.view }));
            }
            let outcome = match &options.jq {
                Some(jq) => Ok(write_results(buffer, rows, options, jq, &mut selected)?),
                None => write_record(buffer, rows, options, &selected).map(|()| true),
            };
            written = outcome.map(|has_output| has_output || is_printed);
            Ok(())
        });
        if !matches!(processed, Ok(Some(()))) || written.is_err() {
            buffer.truncate(start);
            rows.truncate(rows_count);
        }
        match processed?.map(|()| written) {
            None => Ok(false),
            Some(Err(failure)) if options.pipeline.on_error == OnError::Skip => {
                worker.skip(failure.message);
                Ok(false)
            }
            Some(written) => written,
        }
    }

    /// Returns whether the last record had a problem that is counted.
    pub fn has_problems(&self) -> bool {
        !self.worker.problems().is_empty()
    }

    /// Returns whether `--on-error` skipped the last record.
    pub fn has_skipped(&self) -> bool {
        self.worker.problems().iter().any(|problem| problem.kind == ProblemKind::Skipped)
    }

    #[inline]
    fn count_problems(&self) {
        self.options.problem_counts.add(self.worker.problems());
    }

    fn decodes_internal(&self, tp: &TopicPartition, control: bool) -> bool {
        self.options.pipeline.decodings.is_internal(tp.topic.as_str(), control)
    }

    fn with_view<T>(
        &mut self,
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
        f: impl FnOnce(&mut Self, &RecordView<'_>) -> T,
    ) -> T {
        f(self, &RecordView::of(fetched, record, &HeaderView::all(record)))
    }
}

fn run_jq(jq: &Expression, selected: &mut Selected<'_>) -> Result<Vec<JqResult>, PipelineError> {
    let input = selected.input();
    jq.evaluate(&selected.view, selected.problems, |filter| filter.run(&input))
}

fn write_record(
    buffer: &mut Vec<u8>,
    rows: &mut CsvRows,
    options: &Options,
    selected: &Selected<'_>,
) -> Result<(), Failure> {
    let view = &selected.view;
    let rendering = options.rendering;
    match (&options.layout, selected.internal) {
        (Layout::Plain { end, null, .. }, Some(internal)) => {
            write_plain(buffer, rendering, None, Some(internal.line().as_bytes()), None, end, null);
        }
        (Layout::Plain { key, end, null }, None) => {
            if view.index < SAMPLE_RECORDS && selected.decoded[RecordPart::Value as usize].is_none()
            {
                let names = view.headers.iter().map(|header| header.name);
                options.schema_hint.check(view.value.unwrap_or_default(), names);
            }
            write_plain(buffer, rendering, view.key, view.value, key.as_deref(), end, null);
        }
        (Layout::Format(format), _) => {
            format.check_sizes(view)?;
            format.write(buffer, view);
        }
        (Layout::Json, _) => {
            let start = buffer.len();
            jsonl::write(buffer, view, selected.embed);
            options.fingerprints.append(buffer, view);
            rendering.rewrite(buffer, start);
        }
        (Layout::Csv, _) => rows.push_record(view),
    }
    Ok(())
}

/// Returns false if there are no results.
fn write_results(
    buffer: &mut Vec<u8>,
    rows: &mut CsvRows,
    options: &Options,
    jq: &Expression,
    selected: &mut Selected<'_>,
) -> Result<bool, PipelineError> {
    let plain_end = match &options.layout {
        Layout::Csv => {
            let input = selected.input();
            let Selected { view, problems, .. } = selected;
            return jq.evaluate(view, problems, |filter| filter.add_rows(&input, rows));
        }
        Layout::Plain { end, .. } => Some(end),
        Layout::Json | Layout::Format(_) => None,
    };
    let results = run_jq(jq, selected)?;
    for result in &results {
        if let Some(end) = plain_end {
            options.rendering.write(buffer, &result.text());
            buffer.extend_from_slice(end);
        } else {
            options.rendering.write(buffer, result.json());
            buffer.push(b'\n');
        }
    }
    Ok(!results.is_empty())
}

/// Appends the CSV rows of a record. A failure appends nothing.
#[inline]
fn write_rows(
    buffer: &mut Vec<u8>,
    csv: &mut CsvWriter,
    rows: &CsvRows,
    indexes: Range<usize>,
    view: &RecordView<'_>,
) -> Result<(), Failure> {
    let start = buffer.len();
    let Err(reason) = csv.write_rows(buffer, rows, indexes) else { return Ok(()) };
    buffer.truncate(start);
    let RecordView { topic, partition, offset, .. } = view;
    let message = format!("--jq failed at {topic}-{partition}, offset {offset}: {reason}");
    Err(Failure::failed(Code::JqFailed, message)
        .hint("name the columns, as in --jq '.value | {id, total}'"))
}

#[inline]
fn write_plain(
    buffer: &mut Vec<u8>,
    rendering: Rendering,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    delimiter: Option<&[u8]>,
    end: &[u8],
    null: &[u8],
) {
    if let Some(delimiter) = delimiter {
        rendering.write(buffer, key.unwrap_or(null));
        buffer.extend_from_slice(delimiter);
    }
    rendering.write(buffer, value.unwrap_or(null));
    match end {
        // The usual newline: a push is cheaper than a copy of unknown length.
        [byte] => buffer.push(*byte),
        longer => buffer.extend_from_slice(longer),
    }
}
