//! Prints the result of `klog topic count` as a table with bars, TSV, CSV or JSON.

use std::io::{self, BufWriter, IsTerminal as _, Write};

use klog::internal::records::csv_output::CsvWriter;
use klog::internal::records::csv_rows::CsvCells;
use klog::internal::records::jq::JqValue;
use klog::internal::records::periods::Periods;
use klog::internal::records::terminal::Rendering;
use klog::internal::records::time::format_time;
use klog::internal::tools::read::count::{Counted, Function, Group, Rank, Totals};
use klog::internal::types::visible;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use super::{AggregateFlag, CountArgs};
use crate::args;
use crate::error::Failure;
use crate::output::report::{count_of, format_size};
use crate::output::{Output, ignore_broken_pipe};

/// The significant digits of a mean for a program, and for a person.
const MEAN_DIGITS: u32 = 17;
const SHOWN_MEAN_DIGITS: u32 = 6;
const BAR_WIDTH: usize = 20;
/// The ends of a bar, in eighths of a column.
const BAR_ENDS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
/// A terminal keeps no more lines than this.
const TERMINAL_ROWS_MAX: usize = 10_000;
const TOTALS_HEADERS: [&str; 5] = ["records", "bytes", "tombstones", "oldest", "newest"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Csv,
    Json,
}

pub(super) struct Printer<'a> {
    topic: &'a str,
    by: Vec<&'a str>,
    aggregates: &'a [AggregateFlag<'a>],
    periods: Option<Periods>,
    format: Format,
    csv_cells: CsvCells,
    out: Output,
}

/// A cell of any format.
enum Cell {
    Null,
    Text(String),
    /// It is written as it is, so a number keeps all of its digits.
    Json(String),
}

/// Cells by the expression that gave them.
struct ByExpression<'a>(Vec<(&'a str, Cell)>);

#[derive(Serialize)]
struct CountJson<'a> {
    topic: &'a str,
    #[serde(flatten)]
    totals: TotalsJson<'a>,
    /// Includes the groups that `--top` leaves out, but no empty periods.
    groups_count: usize,
    groups: GroupsJson<'a>,
}

/// Serializes one group at a time.
struct GroupsJson<'a>(&'a Printer<'a>, &'a [&'a Group]);

#[derive(Serialize)]
struct GroupJson<'a> {
    period: Option<String>,
    by: ByExpression<'a>,
    #[serde(flatten)]
    totals: TotalsJson<'a>,
}

#[derive(Serialize)]
struct TotalsJson<'a> {
    records: u64,
    bytes: u64,
    tombstones: u64,
    oldest_timestamp: Option<i64>,
    newest_timestamp: Option<i64>,
    #[serde(skip_serializing_if = "ByExpression::is_empty")]
    sum: ByExpression<'a>,
    #[serde(skip_serializing_if = "ByExpression::is_empty")]
    min: ByExpression<'a>,
    #[serde(skip_serializing_if = "ByExpression::is_empty")]
    max: ByExpression<'a>,
    #[serde(skip_serializing_if = "ByExpression::is_empty")]
    avg: ByExpression<'a>,
}

impl<'a> Printer<'a> {
    pub fn new(
        args: &'a CountArgs,
        aggregates: &'a [AggregateFlag<'a>],
        periods: Option<Periods>,
        out: Output,
    ) -> Result<Printer<'a>, Failure> {
        let format = args.output.unwrap_or(if out.json { Format::Json } else { Format::Text });
        if out.json && format != Format::Json {
            return Err(Failure::usage("--json conflicts with --output"));
        }
        if args.exact_cells && format != Format::Csv {
            return Err(Failure::usage("--exact-cells needs --output csv"));
        }
        Ok(Printer {
            topic: &args.topic,
            by: args::unique(&args.by),
            aggregates,
            periods,
            format,
            csv_cells: if args.exact_cells { CsvCells::Exact } else { CsvCells::Spreadsheet },
            out,
        })
    }

    /// `groups` is `None` if the records were not grouped.
    pub fn print(
        &self,
        counted: &Counted,
        groups: Option<&[&Group]>,
        rank: Rank,
    ) -> io::Result<()> {
        if self.format == Format::Text && io::stdout().is_terminal() {
            return self.print_tables(counted, groups, rank);
        }
        let mut stdout = BufWriter::new(io::stdout().lock());
        let written = if self.format == Format::Json {
            self.write_json(&mut stdout, counted, groups.unwrap_or_default())
        } else {
            self.write_rows(&mut stdout, counted, groups)
        };
        ignore_broken_pipe(written.and_then(|()| stdout.flush()))
    }

    fn write_json(
        &self,
        to: &mut dyn Write,
        counted: &Counted,
        groups: &[&Group],
    ) -> io::Result<()> {
        let object = CountJson {
            topic: self.topic,
            totals: self.totals_json(&counted.totals),
            groups_count: counted.groups.len(),
            groups: GroupsJson(self, groups),
        };
        serde_json::to_writer(&mut *to, &object)?;
        writeln!(to)
    }

    /// Writes TSV or CSV.
    fn write_rows(
        &self,
        to: &mut dyn Write,
        counted: &Counted,
        groups: Option<&[&Group]>,
    ) -> io::Result<()> {
        let rendering =
            if io::stdout().is_terminal() { Rendering::Escaped } else { Rendering::Raw };
        let mut csv = CsvWriter::new(false, self.csv_cells, rendering);
        let mut write_row = |cells: Vec<Cell>| {
            if self.format == Format::Text {
                let texts = Vec::from_iter(cells.iter().map(|cell| visible(cell.text())));
                return writeln!(to, "{}", texts.join("\t"));
            }
            let mut line = Vec::new();
            csv.write_json(&mut line, &serde_json::to_vec(&cells)?).map_err(io::Error::other)?;
            to.write_all(&line)
        };

        if self.out.headers {
            let mut headers = [self.group_headers(), self.totals_headers()].concat();
            if self.format == Format::Text {
                headers = headers.iter().map(|header| header.to_uppercase()).collect();
            }
            write_row(headers.into_iter().map(Cell::Text).collect())?;
        }
        let Some(groups) = groups else {
            return write_row(self.totals_cells(&counted.totals, MEAN_DIGITS));
        };
        for group in groups {
            let mut cells = self.group_cells(group);
            cells.extend(self.totals_cells(&group.totals, MEAN_DIGITS));
            write_row(cells)?;
        }
        Ok(())
    }

    /// Prints the groups with bars, and then the totals.
    fn print_tables(
        &self,
        counted: &Counted,
        groups: Option<&[&Group]>,
        rank: Rank,
    ) -> io::Result<()> {
        if let Some(groups) = groups {
            self.print_groups(&groups[..groups.len().min(TERMINAL_ROWS_MAX)], counted, rank)?;
            self.out.line("")?;
        }
        self.print_table(&self.totals_headers(), &[self.shown_totals(&counted.totals)])?;

        let groups = groups.unwrap_or_default();
        if groups.len() > TERMINAL_ROWS_MAX {
            self.out.warn(format!(
                "showing the first {TERMINAL_ROWS_MAX} of {} rows; a pipe or a file gets all",
                groups.len()
            ));
        } else if groups.len() < counted.groups.len() {
            let all = count_of(counted.groups.len() as u64, "group");
            self.out.info(format!("showing {} of {all}", groups.len()));
        }
        Ok(())
    }

    /// Leaves out the times, and tombstones if there are none, so that the bars fit.
    fn print_groups(&self, groups: &[&Group], counted: &Counted, rank: Rank) -> io::Result<()> {
        let hidden = if counted.totals.tombstones == 0 { 2 } else { 3 }..TOTALS_HEADERS.len();
        let row = |mut cells: Vec<String>, mut totals: Vec<String>, bar: String| {
            totals.drain(hidden.clone());
            cells.extend(totals);
            cells.push(bar);
            cells
        };
        let size = |group: &Group| rank.of(&group.totals).map_or(0.0, |size| size.to_f64());
        let largest = groups.iter().map(|group| size(group)).fold(0.0, f64::max);
        let rows = groups.iter().map(|group| {
            let bar = bar(size(group) / largest);
            row(texts(&self.group_cells(group)), self.shown_totals(&group.totals), bar)
        });
        let headers = row(self.group_headers(), self.totals_headers(), String::new());
        self.print_table(&headers, &Vec::from_iter(rows))
    }

    fn print_table(&self, headers: &[String], rows: &[Vec<String>]) -> io::Result<()> {
        let headers = Vec::from_iter(headers.iter().map(|header| visible(header)));
        self.out.table(&Vec::from_iter(headers.iter().map(String::as_str)), rows)
    }

    fn group_headers(&self) -> Vec<String> {
        let period = self.periods.map(|_| "period");
        period.into_iter().chain(self.by.iter().copied()).map(str::to_owned).collect()
    }

    fn totals_headers(&self) -> Vec<String> {
        let aggregates = self.aggregates.iter().map(|it| format!("{}({})", it.name(), it.code));
        TOTALS_HEADERS.map(str::to_owned).into_iter().chain(aggregates).collect()
    }

    fn period_of(&self, group: &Group) -> Option<String> {
        Some(self.periods?.format(group.period_ms()?))
    }

    fn group_cells(&self, group: &Group) -> Vec<Cell> {
        let period = self.periods.map(|_| self.period_of(group).map_or(Cell::Null, Cell::Text));
        period.into_iter().chain(group.values().map(Cell::of)).collect()
    }

    fn totals_cells(&self, totals: &Totals, mean_digits: u32) -> Vec<Cell> {
        let counts = [totals.records, totals.bytes, totals.tombstones];
        let counts = counts.map(|count| Cell::Json(count.to_string()));
        let times = [totals.oldest_ms(), totals.newest_ms()];
        let times = times.map(|time| time.map_or(Cell::Null, |ms| Cell::Text(format_time(ms))));
        let indexes = 0..self.aggregates.len();
        let aggregates = indexes.map(|index| self.aggregate(totals, index, mean_digits));
        counts.into_iter().chain(times).chain(aggregates).collect()
    }

    fn shown_totals(&self, totals: &Totals) -> Vec<String> {
        let mut cells = texts(&self.totals_cells(totals, SHOWN_MEAN_DIGITS));
        cells[1] = format_size(totals.bytes);
        cells
    }

    fn aggregate(&self, totals: &Totals, index: usize, mean_digits: u32) -> Cell {
        let Some(number) = totals.aggregate(index, mean_digits) else { return Cell::Null };
        Cell::Json(match self.aggregates[index].function {
            Function::Sum => number.to_string(),
            Function::Min | Function::Max | Function::Avg => number.to_shortest(),
        })
    }

    fn totals_json(&self, totals: &Totals) -> TotalsJson<'a> {
        let results = |function: Function| {
            let chosen =
                self.aggregates.iter().enumerate().filter(|(_, it)| it.function == function);
            let cells = chosen.map(|(at, it)| (it.code, self.aggregate(totals, at, MEAN_DIGITS)));
            ByExpression(cells.collect())
        };
        TotalsJson {
            records: totals.records,
            bytes: totals.bytes,
            tombstones: totals.tombstones,
            oldest_timestamp: totals.oldest_ms(),
            newest_timestamp: totals.newest_ms(),
            sum: results(Function::Sum),
            min: results(Function::Min),
            max: results(Function::Max),
            avg: results(Function::Avg),
        }
    }
}

impl Cell {
    fn of(value: JqValue<'_>) -> Cell {
        match value {
            JqValue::Null => Cell::Null,
            JqValue::Bool(flag) => Cell::Json(flag.to_string()),
            JqValue::Number(json) | JqValue::Json(json) => Cell::Json(json.to_owned()),
            JqValue::Text(text) => Cell::Text(text.to_owned()),
        }
    }

    fn text(&self) -> &str {
        match self {
            Cell::Null => "-",
            Cell::Text(text) | Cell::Json(text) => text,
        }
    }
}

impl Serialize for Cell {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Cell::Null => serializer.serialize_none(),
            Cell::Text(text) => serializer.serialize_str(text),
            Cell::Json(json) => {
                let raw = serde_json::from_str::<&RawValue>(json);
                raw.map_err(<S::Error as serde::ser::Error>::custom)?.serialize(serializer)
            }
        }
    }
}

impl ByExpression<'_> {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for ByExpression<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(code, cell)| (code, cell)))
    }
}

impl Serialize for GroupsJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let GroupsJson(printer, groups) = self;
        serializer.collect_seq(groups.iter().map(|group| GroupJson {
            period: printer.period_of(group),
            by: ByExpression(
                printer.by.iter().copied().zip(group.values().map(Cell::of)).collect(),
            ),
            totals: printer.totals_json(&group.totals),
        }))
    }
}

fn texts(cells: &[Cell]) -> Vec<String> {
    cells.iter().map(|cell| cell.text().to_owned()).collect()
}

/// Draws a share of the full width. Any share above zero is visible.
fn bar(share: f64) -> String {
    let eighths = (share.clamp(0.0, 1.0) * (BAR_WIDTH * 8) as f64).ceil() as usize;
    "█".repeat(eighths / 8) + BAR_ENDS[eighths % 8]
}
