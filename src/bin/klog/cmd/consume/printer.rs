//! Filters, decodes and formats records.

use std::collections::BTreeSet;

use klog::client::{ConsumerRecord, Fetched, GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use klog::toolkit::format::csv_output::CsvWriter;
use klog::toolkit::format::internal::DecodedRecord;
use klog::toolkit::format::jq::JqFilter;
use klog::toolkit::format::jsonl::{self, Embed};
use klog::toolkit::format::offset_expr::OffsetExpr;
use klog::toolkit::format::record::{HeaderView, RecordView};
use klog::toolkit::format::terminal::Rendering;
use klog::toolkit::time_range::TimeFilter;
use klog::types::TopicPartition;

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
    csv: CsvWriter,
    /// The start of an offset range. The fetch starts earlier if the log has not reached that
    /// offset yet.
    first_offset: u64,
    times: TimeFilter,
    /// The partitions that resume from a committed offset, to which the start of the range does not
    /// apply.
    resumed: BTreeSet<TopicPartition>,
    /// The number of records printed.
    pub printed: u64,
    /// Why the last record could not be formatted. No record may be printed after it.
    pub error: Option<Failure>,
}

impl<'a> Printer<'a> {
    pub fn new(options: &'a Options, with_header: bool) -> Printer<'a> {
        let first_offset = match (options.range.from, options.range.to, &options.group) {
            (Some(OffsetExpr::At(first_offset)), Some(_), None) => first_offset,
            _ => 0,
        };
        let has_filter = !options.grep.is_empty() || options.jq.is_some();
        let decoder =
            options.decoding.as_ref().map(|decoding| Box::new(RecordDecoder::new(decoding)));
        let is_direct = !has_filter && decoder.is_none();
        Printer {
            options,
            has_filter,
            is_direct,
            decoder,
            csv: CsvWriter::new(with_header),
            first_offset,
            times: options.times,
            resumed: BTreeSet::new(),
            printed: 0,
            error: None,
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
        let may_warn = self.options.decoding.as_ref().is_some_and(DecodingOptions::is_implicit);
        is_expensive && is_independent && !may_warn
    }

    /// Returns a printer for [`Printer::print_view`], if [`Printer::can_format_in_parallel`].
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
        // A record on which decoding or the expression fails is kept, so that printing it reports
        // the error.
        let passes = |printer: &mut Printer<'_>, view: &RecordView<'_>| {
            let passes = printer.with_decoded(view, |printer, view, embed, _| {
                let is_dropped =
                    |jq: &JqFilter| jq.run(view, embed).is_ok_and(|results| results.is_empty());
                printer.passes_grep(view) && !printer.options.jq.as_ref().is_some_and(is_dropped)
            });
            passes.unwrap_or(true)
        };
        self.is_in_range(fetched, record)
            && (!self.has_filter || self.with_view(fetched, record, passes))
    }

    /// Like [`Printer::print`], for a record that is known to be in range.
    pub fn print_view(&mut self, buffer: &mut Vec<u8>, view: &RecordView<'_>) -> bool {
        let written = self.with_decoded(view, |printer, view, embed, decoded| {
            if !printer.passes_grep(view) {
                return Ok(false);
            }
            printer.write(buffer, view, embed, decoded)
        });
        match written {
            Ok(Ok(false)) => return false,
            Ok(Ok(true)) => self.printed += 1,
            Ok(Err(failure)) | Err(failure) => self.error = Some(failure),
        }
        true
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
        let failed = |reason| {
            Failure::failed(
                "jq_failed",
                format!(
                    "--jq failed at {}-{}, offset {}: {reason}",
                    view.topic, view.partition, view.offset
                ),
            )
        };
        let results = jq
            .run(view, embed)
            .map_err(|reason| failed(reason).hint("to skip such records, use --jq 'try (EXPR)'"))?;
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
    /// deserializer does.
    fn with_decoded<T>(
        &mut self,
        view: &RecordView<'_>,
        f: impl FnOnce(&mut Self, &RecordView<'_>, Embed, Option<&DecodedRecord>) -> T,
    ) -> Result<T, Failure> {
        let view = RecordView { index: self.printed, ..*view };
        let internal = !self.options.raw && (view.batch.control || is_internal(view.topic));
        match if internal { DecodedRecord::of(&view) } else { None } {
            Some(decoded) => {
                let value = decoded.value.as_ref().map(String::as_bytes);
                Ok(f(
                    self,
                    &RecordView { key: Some(decoded.key.as_bytes()), value, ..view },
                    Embed::Both,
                    Some(&decoded),
                ))
            }
            None => {
                let embed = self.options.embed;
                let decoder =
                    if internal || view.batch.control { None } else { self.decoder.take() };
                let Some(mut decoder) = decoder else {
                    return Ok(f(self, &view, embed, None));
                };
                let result = decoder.decode(&view, embed, |view, embed| f(self, view, embed, None));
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
