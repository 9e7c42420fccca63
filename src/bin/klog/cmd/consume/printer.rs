//! Filters, decodes and formats records.

use std::collections::BTreeSet;

use klog::client::{ConsumerRecord, Fetched};
use klog::internal::client::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use klog::internal::records::csv_output::CsvWriter;
use klog::internal::records::internal::DecodedRecord;
use klog::internal::records::jq::JqFilter;
use klog::internal::records::jsonl::{self, Embed};
use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::records::terminal::Rendering;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::TopicPartition;

use super::bad_records::{OnError, Problem, ProblemKind, check_readable, jq_failure};
use super::decoding::{DecodingOptions, RecordDecoder};
use super::options::{Layout, Options};
use crate::error::Failure;

pub struct Printer<'a> {
    options: &'a Options,
    /// Whether a record's contents decide if it is printed.
    has_filter: bool,
    /// Whether records are neither filtered nor decoded.
    is_direct: bool,
    decoder: Option<Box<RecordDecoder<'a>>>,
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
    /// The problems of the last record that was decoded or filtered.
    problems: Vec<Problem>,
}

impl<'a> Printer<'a> {
    pub fn new(options: &'a Options, with_header: bool) -> Printer<'a> {
        let may_skip = options.on_error == OnError::Skip && options.decoding.is_some();
        let has_filter = options.is_search() || may_skip;
        let decoder =
            options.decoding.as_ref().map(|decoding| Box::new(RecordDecoder::new(decoding)));
        let is_direct = !has_filter && decoder.is_none();
        Printer {
            options,
            has_filter,
            is_direct,
            decoder,
            csv: CsvWriter::new(with_header, options.csv_cells, options.rendering),
            first_offset: options.first_offset,
            times: options.times,
            resumed: BTreeSet::new(),
            printed: 0,
            error: None,
            problems: Vec::new(),
        }
    }

    /// Returns whether formatting is expensive, and does not depend on earlier records.
    pub fn can_format_in_parallel(&self) -> bool {
        let is_expensive = self.options.jq.is_some() || self.decoder.is_some();
        let is_independent = match &self.options.layout {
            Layout::Plain { .. } | Layout::Json => true,
            Layout::Format(format) => !format.shows_index(),
            Layout::Csv => false,
        };
        let may_warn = self.options.decoding.as_ref().is_some_and(DecodingOptions::may_warn);
        is_expensive && is_independent && !may_warn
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
        let result = self.filter_decoded(view, |printer, view, embed, _| {
            let Some(jq) = &printer.options.jq else { return Ok(true) };
            let results = jq.run(view, embed).map_err(|reason| jq_failure(view, reason))?;
            Ok(!results.is_empty())
        });
        // A record on which decoding or the expression fails is kept, so that printing it reports
        // the error. Printing also counts the problems of a record that is kept.
        let is_kept = result.unwrap_or(true);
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
        let written = self.filter_decoded(view, |printer, view, embed, decoded| {
            printer.write(buffer, view, embed, decoded)
        });
        match written {
            Ok(false) => return false,
            Ok(true) => self.printed += 1,
            Err(failure) => self.error = Some(failure),
        }
        true
    }

    /// Returns whether the last record had a problem that is counted.
    pub fn has_problems(&self) -> bool {
        !self.problems.is_empty()
    }

    /// Returns whether `--on-error` skipped the last record.
    pub fn has_skipped(&self) -> bool {
        self.problems.iter().any(|problem| problem.kind == ProblemKind::Skipped)
    }

    #[inline]
    fn count_problems(&self) {
        if self.has_problems() {
            self.options.problem_counts.add(&self.problems);
        }
    }

    /// Calls `f` like [`Printer::with_decoded`], if the record passes `--grep`. Returns false if it
    /// does not, or if `--on-error` skips it.
    fn filter_decoded(
        &mut self,
        view: &RecordView<'_>,
        f: impl FnOnce(
            &mut Self,
            &RecordView<'_>,
            Embed,
            Option<&DecodedRecord>,
        ) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        self.problems.clear();
        let options = self.options;
        let prints_stored = options.decoding.as_ref().is_some_and(DecodingOptions::only_selects);
        let stored = view;
        let result = self.with_decoded(stored, |printer, view, embed, decoded| {
            if !printer.passes_grep(view) {
                return Ok(false);
            }
            if let Some(jq) = &options.jq {
                check_readable(jq, view, options.on_error, &mut printer.problems)?;
            }
            if prints_stored && decoded.is_none() {
                let stored = RecordView { index: view.index, ..*stored };
                return f(printer, &stored, options.embed, None);
            }
            f(printer, view, embed, decoded)
        })?;
        match result {
            Some(Err(failure)) if self.options.on_error == OnError::Skip => {
                self.problems
                    .push(Problem { kind: ProblemKind::Skipped, message: failure.message });
                Ok(false)
            }
            Some(result) => result,
            None => Ok(false),
        }
    }

    fn passes_grep(&self, view: &RecordView<'_>) -> bool {
        self.options.grep.iter().all(|grep| grep.matches(view))
    }

    /// Returns false if `--jq` has no result for the record.
    fn write(
        &mut self,
        buffer: &mut Vec<u8>,
        view: &RecordView<'_>,
        embed: Embed,
        decoded: Option<&DecodedRecord>,
    ) -> Result<bool, Failure> {
        let start = buffer.len();
        let rendering = self.options.rendering;
        if let Some(jq) = &self.options.jq {
            let written = self.write_results(buffer, view, jq, embed);
            if written.is_err() {
                buffer.truncate(start);
            }
            return written;
        }

        match (&self.options.layout, decoded) {
            (Layout::Plain { end, null, .. }, Some(decoded)) => write_plain(
                buffer,
                rendering,
                None,
                Some(decoded.line().as_bytes()),
                None,
                end,
                null,
            ),
            (Layout::Plain { key, end, null }, None) => {
                write_plain(buffer, rendering, view.key, view.value, key.as_deref(), end, null)
            }
            (Layout::Format(format), _) => {
                format.check_sizes(view)?;
                format.write(buffer, view);
            }
            (Layout::Json, _) => {
                jsonl::write(buffer, view, embed);
                rendering.rewrite(buffer, start);
            }
            (Layout::Csv, _) => self.csv.write_record(buffer, view),
        }
        Ok(true)
    }

    fn write_results(
        &mut self,
        buffer: &mut Vec<u8>,
        view: &RecordView<'_>,
        jq: &JqFilter,
        embed: Embed,
    ) -> Result<bool, Failure> {
        let failed = |reason| jq_failure(view, reason);
        let results = jq.run(view, embed).map_err(failed)?;
        for result in &results {
            match &self.options.layout {
                Layout::Csv => {
                    let hint = "name the columns, as in --jq '.value | {id, total}'";
                    self.csv
                        .write_json(buffer, result.json())
                        .map_err(|reason| failed(reason).hint(hint))?;
                }
                Layout::Plain { end, .. } => {
                    self.options.rendering.write(buffer, &result.text());
                    buffer.extend_from_slice(end);
                }
                Layout::Json | Layout::Format(_) => {
                    self.options.rendering.write(buffer, result.json());
                    buffer.push(b'\n');
                }
            }
        }
        Ok(!results.is_empty())
    }

    /// Calls `f` with the decoded record and the parts of it that are nested as JSON. Fails if a
    /// deserializer does, and returns `None` if `--on-error` skips the record instead.
    fn with_decoded<T>(
        &mut self,
        view: &RecordView<'_>,
        f: impl FnOnce(&mut Self, &RecordView<'_>, Embed, Option<&DecodedRecord>) -> T,
    ) -> Result<Option<T>, Failure> {
        let view = RecordView { index: self.printed, ..*view };
        let internal = !self.options.raw && (view.batch.control || is_internal(view.topic));
        match if internal { DecodedRecord::of(&view) } else { None } {
            Some(decoded) => {
                let value = decoded.value.as_ref().map(String::as_bytes);
                Ok(Some(f(
                    self,
                    &RecordView { key: Some(decoded.key.as_bytes()), value, ..view },
                    Embed::Both,
                    Some(&decoded),
                )))
            }
            None => {
                let embed = self.options.embed;
                let decoder =
                    if internal || view.batch.control { None } else { self.decoder.take() };
                let Some(mut decoder) = decoder else {
                    return Ok(Some(f(self, &view, embed, None)));
                };
                let result = decoder.decode(&view, embed, |view, embed| f(self, view, embed, None));
                // A failure to decode comes first, because it is the cause of any other problem.
                self.problems.splice(..0, decoder.problems.drain(..));
                self.decoder = Some(decoder);
                result
            }
        }
    }

    fn decodes_internal(&self, tp: &TopicPartition, control: bool) -> bool {
        !self.options.raw && (control || is_internal(tp.topic.as_str()))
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

fn is_internal(topic: &str) -> bool {
    topic == GROUPS_TOPIC || topic == TRANSACTIONS_TOPIC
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
