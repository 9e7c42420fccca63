//! Downloads all matches of a record list, in offset order.

use std::time::Duration;

use axum::response::Response;
use serde_json::json;

use super::with_acl_hint;
use crate::console::Console;
use crate::console::error::{PageError, Result, Warnings};
use crate::console::render;
use crate::console::request::PageRequest;
use crate::console::scan::query::{Cursor, RecordQuery, Resolved, describe_deleted};
use crate::console::scan::{self, Output, Purpose};
use crate::records::csv_output::CsvWriter;
use crate::records::csv_rows::CsvCells;
use crate::records::jsonl::{self, Embed};
use crate::records::offset_expr::OffsetExpr;
use crate::records::record::RecordView;
use crate::records::terminal::Rendering;
use crate::records::text::count_of;
use crate::tools::read::scan::{ScanError, Scanner, Search};
use crate::tools::read::source::Ranges;
use crate::tools::read::time_range;
use crate::tools::write::target::SchemaFingerprints;

const TIME_MAX: Duration = Duration::from_secs(600);
const CHUNK_BYTES: usize = 64 << 10;

struct Export {
    query: RecordQuery,
    /// `None` for JSON lines.
    cells: Option<CsvCells>,
    /// The number of matches that the list has found, which may not be all.
    listed_count: u64,
    /// Whether the response ends with its outcome. Otherwise it can only be aborted.
    has_trailer: bool,
}

/// Sends the file. A failure or a missing record aborts the download, so that a partial file cannot
/// pass for a complete one. With `trailer`, the page learns of both from the end of the response.
pub async fn download(request: &PageRequest) -> Result<Response> {
    let export = Export::parse(request)?;
    let file_name = format!("{}.{}", export.query.topic, request.text("format"));
    let owned = request.clone();
    let write = move |output: &Output| {
        let outcome = export.write(&owned.console, output);
        if !export.has_trailer {
            return outcome.map(drop);
        }
        output.send(trailer(outcome.map_err(|error| with_acl_hint(error, &owned.path, false))))
    };
    let body = scan::spawn(&request.console, TIME_MAX, write).await?;
    Ok(render::download(&file_name, body))
}

impl Export {
    fn parse(request: &PageRequest) -> Result<Export> {
        let cells = match request.text("format") {
            "jsonl" => None,
            "csv" => Some(CsvCells::Spreadsheet),
            "exact.csv" => Some(CsvCells::Exact),
            other => {
                return Err(PageError::invalid(format!(
                    "unknown export format '{other}': use jsonl, csv or exact.csv"
                )));
            }
        };
        Ok(Export {
            query: RecordQuery::parse(request)?,
            cells,
            listed_count: request.number("listed")?.unwrap_or(0),
            has_trailer: request.has("trailer"),
        })
    }

    /// Writes the file, and returns a description of what it lacks.
    fn write(&self, console: &Console, output: &Output) -> Result<Option<String>> {
        let mut scanner = scan::start(console, &self.query, output, Purpose::Export)?;
        let ranges = self.ranges(&scanner, output)?;
        let cluster = scanner.client.config().clone();
        let fingerprints = SchemaFingerprints::new(console.config.registry.clone(), cluster);
        let mut file = FileWriter::new(self.cells, fingerprints);
        let mut count = 0;
        scanner.read(ranges, &mut |view, embed, results| {
            count += 1;
            file.add(view, embed, results).map_err(ScanError::Invalid)?;
            if file.chunk.len() < CHUNK_BYTES {
                return Ok(());
            }
            let sent = output.send(std::mem::take(&mut file.chunk));
            sent.map_err(|error| ScanError::Internal(error.message))
        })?;

        let missing = self.missing(&scanner, output, count)?;
        if let Some(missing) = &missing
            && !self.has_trailer
        {
            return Err(
                PageError::conflict(missing).with_line("Search again, and export that list.")
            );
        }
        if let Some(csv) = &mut file.csv {
            csv.release(&mut file.chunk);
            // Only the results of a jq expression show which columns they have.
            if !matches!(self.query.search, Search::Jq(_)) {
                csv.write_record_header(&mut file.chunk);
            }
        }
        output.send(file.chunk)?;
        Ok(missing)
    }

    fn resolve(&self, scanner: &Scanner, output: &Output) -> Result<Resolved> {
        output.wait(Box::pin(self.query.resolve(&scanner.client, &Cursor::new())))?
    }

    fn ranges(&self, scanner: &Scanner, output: &Output) -> Result<Ranges> {
        let Resolved { mut ranges, logs, unavailable, .. } = self.resolve(scanner, output)?;
        if let Some(error) = unavailable {
            return Err(error.into());
        }
        // Batch headers rule out most records after a time range, without decompressing them.
        let range = self.query.range();
        if matches!(range.to, Some(OffsetExpr::Time(_))) {
            let warnings = Warnings::default();
            let resolve = time_range::resolve(&scanner.client, range, &logs, &warnings);
            let by_time = output.wait(Box::pin(resolve))??;
            for (tp, range) in &mut ranges {
                let end = by_time.get(tp).map_or(range.start, |by_time| by_time.end);
                range.end = range.end.min(end).max(range.start);
            }
        }
        Ok(ranges)
    }

    /// Compares the file with its list. This follows the scan, which skips deleted records.
    fn missing(&self, scanner: &Scanner, output: &Output, count: u64) -> Result<Option<String>> {
        let mut deleted = None;
        if self.query.has_window() {
            deleted = describe_deleted(self.resolve(scanner, output)?.deleted_count);
        }
        let records = count_of(count, "record");
        if count < self.listed_count {
            let cause = deleted.as_deref().unwrap_or("The others have been deleted or compacted.");
            let listed = self.listed_count;
            return Ok(Some(format!(
                "The export has {records}, but the list had {listed}. {cause}"
            )));
        }
        Ok(deleted.map(|deleted| format!("The export has {records}, and may lack some. {deleted}")))
    }
}

/// Formats the matches.
struct FileWriter {
    csv: Option<CsvWriter>,
    fingerprints: SchemaFingerprints,
    /// The bytes that have not been sent.
    chunk: Vec<u8>,
}

impl FileWriter {
    fn new(cells: Option<CsvCells>, fingerprints: SchemaFingerprints) -> FileWriter {
        let mut csv = cells.map(|cells| CsvWriter::new(true, cells, Rendering::Raw));
        if let Some(csv) = &mut csv {
            csv.hold_rows();
        }
        // Without a byte order mark, Excel does not read CSV as UTF-8.
        let chunk =
            if cells == Some(CsvCells::Spreadsheet) { "\u{feff}".into() } else { Vec::new() };
        FileWriter { csv, fingerprints, chunk }
    }

    /// Appends a record, or else the `results` of a jq expression.
    fn add(
        &mut self,
        view: &RecordView<'_>,
        embed: Embed,
        results: Option<&str>,
    ) -> std::result::Result<(), String> {
        let FileWriter { csv, fingerprints, chunk } = self;
        match (csv, results) {
            (None, None) => {
                jsonl::write(chunk, view, embed);
                fingerprints.append(chunk, view);
            }
            (None, Some(lines)) => chunk.extend(lines.bytes().chain(*b"\n")),
            (Some(csv), None) => csv.write_record(chunk, view),
            (Some(csv), Some(lines)) => {
                for line in lines.lines() {
                    csv.write_json(chunk, line.as_bytes())?;
                }
                if csv.is_full() {
                    csv.release(chunk);
                }
            }
        }
        Ok(())
    }
}

/// Returns the outcome as JSON, and then its length as eight digits.
fn trailer(outcome: Result<Option<String>>) -> Vec<u8> {
    let outcome = match outcome {
        Ok(missing) => json!({ "missing": missing }),
        Err(error) => json!({ "error": error.message }),
    };
    let text = outcome.to_string();
    format!("{text}{:08}", text.len()).into_bytes()
}
