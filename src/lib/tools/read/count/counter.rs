//! Counts records on one thread.

use std::ops::{ControlFlow, Range};

use super::group::{NO_PERIOD, write_part};
use super::{Count, CountParams, GroupTable, Totals};
use crate::client::consumer::StoredBatch;
use crate::client::{ConsumerRecord, Fetched};
use crate::records::jq::{JqError, JqErrorKind, JqFilter, JqValue};
use crate::records::record::{HeaderView, RecordView};
use crate::records::text::excerpt;
use crate::schema::{DIGITS_MAX, Decimal};
use crate::tools::ToolError;
use crate::tools::read::pipeline::{PipelineError, Problem, Selected, Worker};
use crate::types::Offset;

/// A counter empties its table of groups once that is this large.
const TABLE_BYTES_MAX: usize = 4 << 20;
/// The most groups that one record may belong to.
const RECORD_GROUPS_MAX: usize = 100_000;

/// One thread's part of a [`Count`].
pub struct Counter<'a> {
    count: &'a Count<'a>,
    /// `None` if no filter or expression looks at the records.
    worker: Option<Worker>,
    totals: Totals,
    groups: GroupTable,
    results: Results,
    /// The period of the last record.
    period: Range<i64>,
    key: Vec<u8>,
}

/// What the current record adds. It is complete before any of it counts, so a bad record leaves no
/// trace.
struct Results {
    totals: Totals,
    /// The encoded results of all of [`CountParams::by`].
    parts: Vec<u8>,
    /// For each of those expressions, where its distinct results are in `parts`.
    choices: Vec<Vec<Range<usize>>>,
    groups_count: usize,
}

impl<'a> Counter<'a> {
    /// Creates the state for one thread.
    pub fn new(count: &'a Count<'a>) -> Counter<'a> {
        let params = count.params;
        let is_plain = params.pipeline.selection.is_empty()
            && params.by.is_empty()
            && params.aggregates.is_empty();
        Counter {
            count,
            worker: (!is_plain).then(|| params.pipeline.worker()),
            totals: Totals::new(params),
            groups: GroupTable::default(),
            results: Results {
                totals: Totals::new(params),
                parts: Vec::new(),
                choices: vec![Vec::new(); params.by.len()],
                groups_count: 1,
            },
            period: 0..0,
            key: Vec::new(),
        }
    }

    /// Counts the records of a batch that precede `end`. `report` receives the problems of each
    /// record, and `wrap` converts the error of a bad one.
    pub fn add_batch(
        &mut self,
        (fetched, end): (&Fetched, Offset),
        batch: StoredBatch<'_>,
        report: &dyn Fn(&[Problem]),
        wrap: &dyn Fn(PipelineError) -> ToolError,
    ) -> Result<(), ToolError> {
        let params = self.count.params;
        if batch.offsets().start >= end || !params.times.may_contain(&batch) {
            return Ok(());
        }
        let has_groups = params.has_groups();
        let batch = batch.decompress()?;
        let flow = batch.for_each(&mut |record| {
            if record.offset >= end {
                return ControlFlow::Break(Ok(()));
            }
            if !params.times.contains(record.timestamp.map_or(-1, |time| time.0)) {
                return ControlFlow::Continue(());
            }
            if self.worker.is_none() && !has_groups {
                self.totals.add(record);
                return ControlFlow::Continue(());
            }
            let added = match self.evaluate(fetched, record, report) {
                Ok(true) => self.add_results(record),
                Ok(false) => Ok(()),
                Err(error) => Err(wrap(error)),
            };
            if added.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(added) }
        })?;
        flow.break_value().unwrap_or(Ok(()))
    }

    pub(super) fn finish(mut self) -> Result<Totals, ToolError> {
        self.count.absorb(&mut self.groups)?;
        Ok(self.totals)
    }

    /// Fills `self.results`, and returns whether the record is selected.
    fn evaluate(
        &mut self,
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
        report: &dyn Fn(&[Problem]),
    ) -> Result<bool, PipelineError> {
        let Counter { count, worker, results, .. } = self;
        results.totals.clear();
        results.totals.add(record);
        let Some(worker) = worker else { return Ok(true) };
        let headers = HeaderView::all(record);
        let view = RecordView::of(fetched, record, &headers);
        let selected = worker.process(&view, |selected| results.evaluate(count.params, selected));
        if !worker.problems().is_empty() {
            report(worker.problems());
        }
        Ok(selected?.is_some())
    }

    fn add_results(&mut self, record: &ConsumerRecord<'_>) -> Result<(), ToolError> {
        self.totals.merge(&self.results.totals);
        if !self.count.params.has_groups() {
            return Ok(());
        }
        let period_ms = self.period_of(record).unwrap_or(NO_PERIOD);
        let Results { totals, parts, choices, groups_count } = &self.results;
        for mut combination in 0..*groups_count {
            self.key.clear();
            self.key.extend_from_slice(&period_ms.to_be_bytes());
            for ranges in choices {
                let mut index = 0;
                if ranges.len() > 1 {
                    index = combination % ranges.len();
                    combination /= ranges.len();
                }
                self.key.extend_from_slice(&parts[ranges[index].clone()]);
            }
            self.groups.add(&self.key, totals);
            if self.groups.memory_bytes() > TABLE_BYTES_MAX {
                self.count.absorb(&mut self.groups)?;
            }
        }
        Ok(())
    }

    fn period_of(&mut self, record: &ConsumerRecord<'_>) -> Option<i64> {
        let periods = self.count.params.periods.as_ref()?;
        let time_ms = record.timestamp?.0;
        if !self.period.contains(&time_ms) {
            self.period = periods.around(time_ms)?;
        }
        Some(self.period.start)
    }
}

impl Results {
    fn evaluate(
        &mut self,
        params: &CountParams,
        selected: Selected<'_>,
    ) -> Result<(), PipelineError> {
        let input = selected.input();
        let Selected { view, problems, .. } = selected;
        // A tombstone has no fields to compute with, so it has no result where that fails.
        let run = |filter: &JqFilter, each: &mut dyn FnMut(JqValue<'_>)| match filter
            .values(&input, each)
        {
            Err(JqError { kind: JqErrorKind::Failed | JqErrorKind::Fatal, .. })
                if view.value.is_none() =>
            {
                Ok(())
            }
            result => result,
        };

        let Results { totals, parts, choices, groups_count } = self;
        parts.clear();
        *groups_count = 1;
        for (expression, ranges) in params.by.iter().zip(choices) {
            expression.evaluate(&view, problems, |filter| {
                ranges.clear();
                run(filter, &mut |value| ranges.push(add_part(parts, value)))?;
                if ranges.is_empty() {
                    ranges.push(add_part(parts, JqValue::Null));
                }
                if ranges.len() > 1 {
                    ranges.sort_unstable_by(|a, b| parts[a.clone()].cmp(&parts[b.clone()]));
                    ranges.dedup_by(|a, b| parts[a.clone()] == parts[b.clone()]);
                }
                *groups_count = groups_count.saturating_mul(ranges.len());
                if *groups_count > RECORD_GROUPS_MAX {
                    return Err(failed(format!("it gives more than {RECORD_GROUPS_MAX} groups")));
                }
                Ok(())
            })?;
        }

        for ((_, expression), aggregate) in params.aggregates.iter().zip(&mut totals.aggregates) {
            expression.evaluate(&view, problems, |filter| {
                aggregate.clear();
                let mut outcome = Ok(());
                run(filter, &mut |value| match number_of(value) {
                    Ok(Some(number)) => aggregate.add(&number, 1),
                    Ok(None) => {}
                    Err(error) => outcome = Err(error),
                })?;
                outcome
            })?;
        }
        Ok(())
    }
}

#[inline]
fn add_part(parts: &mut Vec<u8>, value: JqValue<'_>) -> Range<usize> {
    let start = parts.len();
    write_part(parts, value);
    start..parts.len()
}

/// Also accepts a number in a string, which is how many producers keep a decimal exact.
#[inline]
fn number_of(value: JqValue<'_>) -> Result<Option<Decimal>, JqError> {
    let not_a_number =
        |text: &str| failed(format!("'{}' is not a number", excerpt(text.as_bytes())));
    let number = match value {
        JqValue::Null => return Ok(None),
        // An empty cell of a CSV file.
        JqValue::Text(text) if text.trim().is_empty() => return Ok(None),
        JqValue::Number(text) => Decimal::parse_plain(text)
            .ok_or_else(|| failed(format!("a number has more than {DIGITS_MAX} digits"))),
        JqValue::Text(text) => Decimal::parse_plain(text.trim()).ok_or_else(|| not_a_number(text)),
        JqValue::Bool(flag) => Err(not_a_number(&flag.to_string())),
        JqValue::Json(json) => Err(not_a_number(json)),
    };
    number.map(Some)
}

/// The error is outside the expression, so `try` cannot catch it.
fn failed(message: String) -> JqError {
    JqError { kind: JqErrorKind::Fatal, message }
}
