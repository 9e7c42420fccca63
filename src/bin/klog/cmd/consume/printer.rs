//! Runs records through the pipeline, and formats the selected ones.

use std::collections::BTreeSet;

use klog::client::{ConsumerRecord, Fetched};
use klog::internal::records::csv_output::CsvWriter;
use klog::internal::records::jq::JqResult;
use klog::internal::records::jsonl;
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::records::terminal::Rendering;
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::pipeline::{
    OnError, PipelineError, ProblemKind, Selected, Worker,
};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::TopicPartition;

use super::options::{Layout, Options};
use crate::error::{Code, Failure};

pub struct Printer<'a> {
    options: &'a Options,
    /// Whether a record's contents decide if it is printed.
    has_filter: bool,
    /// Whether records are neither filtered nor decoded.
    is_direct: bool,
    worker: Box<Worker>,
    pub csv: CsvWriter,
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

    /// Returns whether formatting is expensive, and does not depend on earlier records.
    pub fn can_format_in_parallel(&self) -> bool {
        let Options { jq, pipeline, .. } = self.options;
        let decodings = &pipeline.decodings;
        let has_deserializer =
            decodings.registry.is_some() || decodings.key.is_some() || decodings.value.is_some();
        let is_expensive = jq.is_some()
            || pipeline.map.is_some()
            || !pipeline.selection.conditions.is_empty()
            || (has_deserializer && pipeline.decodes());
        let is_independent = match &self.options.layout {
            Layout::Plain { .. } | Layout::Json => true,
            Layout::Format(format) => !format.shows_index(),
            Layout::Csv => false,
        };
        is_expensive && is_independent
    }

    /// Returns a printer for [`Printer::print_uncounted`], if [`Printer::can_format_in_parallel`].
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
            has_result |= run_jq(options, &mut selected)?.is_none_or(|results| !results.is_empty());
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
        let Printer { options, worker, csv, keeps_edits, edited, .. } = self;
        *edited = None;
        let start = buffer.len();
        let view = RecordView { index: self.printed, ..*view };
        // `--map` can give several records for one.
        let mut written = Ok(false);
        let processed = worker.process(&view, |mut selected| {
            let Ok(is_printed) = written else { return Ok(()) };
            if *keeps_edits && !is_printed {
                *edited = Some(OwnedRecord::of(&RecordView { value: None, ..selected.view }));
            }
            let outcome = match run_jq(options, &mut selected)? {
                Some(results) => write_results(buffer, options, csv, &selected.view, &results),
                None => write_record(buffer, options, csv, &selected).map(|()| true),
            };
            written = outcome.map(|has_output| has_output || is_printed);
            Ok(())
        });
        if !matches!(processed, Ok(Some(()))) || written.is_err() {
            buffer.truncate(start);
        }
        match processed.map(|output| output.map(|()| written)) {
            Ok(None | Some(Ok(false))) => return false,
            Ok(Some(Ok(true))) => self.printed += 1,
            Ok(Some(Err(failure))) => {
                if options.pipeline.on_error == OnError::Skip {
                    worker.skip(failure.message);
                    return false;
                }
                self.error = Some(failure);
            }
            Err(error) => self.error = Some(error.into()),
        }
        true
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

/// Returns the results of `--jq`, if it is given.
fn run_jq(
    options: &Options,
    selected: &mut Selected<'_>,
) -> Result<Option<Vec<JqResult>>, PipelineError> {
    let Some(jq) = &options.jq else { return Ok(None) };
    let input = selected.input();
    jq.evaluate(&selected.view, selected.problems, |filter| filter.run(&input)).map(Some)
}

fn write_record(
    buffer: &mut Vec<u8>,
    options: &Options,
    csv: &mut CsvWriter,
    selected: &Selected<'_>,
) -> Result<(), Failure> {
    let view = &selected.view;
    let rendering = options.rendering;
    match (&options.layout, selected.internal) {
        (Layout::Plain { end, null, .. }, Some(internal)) => {
            write_plain(buffer, rendering, None, Some(internal.line().as_bytes()), None, end, null);
        }
        (Layout::Plain { key, end, null }, None) => {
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
        (Layout::Csv, _) => csv.write_record(buffer, view),
    }
    Ok(())
}

/// Returns false if there are no results.
fn write_results(
    buffer: &mut Vec<u8>,
    options: &Options,
    csv: &mut CsvWriter,
    view: &RecordView<'_>,
    results: &[JqResult],
) -> Result<bool, Failure> {
    for result in results {
        match &options.layout {
            Layout::Csv => csv.write_json(buffer, result.json()).map_err(|reason| {
                let RecordView { topic, partition, offset, .. } = view;
                let message =
                    format!("--jq failed at {topic}-{partition}, offset {offset}: {reason}");
                Failure::failed(Code::JqFailed, message)
                    .hint("name the columns, as in --jq '.value | {id, total}'")
            })?,
            Layout::Plain { end, .. } => {
                options.rendering.write(buffer, &result.text());
                buffer.extend_from_slice(end);
            }
            Layout::Json | Layout::Format(_) => {
                options.rendering.write(buffer, result.json());
                buffer.push(b'\n');
            }
        }
    }
    Ok(!results.is_empty())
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
