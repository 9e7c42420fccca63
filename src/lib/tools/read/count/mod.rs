//! Counts records exactly, in groups and periods, and aggregates numbers in them.
//!
//! Each thread has a [`Counter`] with a small table of groups, which it empties into the shared
//! table of the [`Count`]. So the memory does not grow with the number of threads.

mod counter;
mod group;
mod table;
mod totals;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

pub use counter::Counter;
pub use group::{Group, Rank};
use table::GroupTable;
pub use totals::{Function, Totals};

use super::pipeline::{Expression, Pipeline};
use super::time_range::TimeFilter;
use crate::records::periods::Periods;
use crate::tools::{ToolError, ToolErrorKind};

/// The most empty periods that a result may have.
const EMPTY_PERIODS_MAX: usize = 1_000_000;

/// What to count.
#[derive(Debug)]
pub struct CountParams {
    /// Selects the records, and decodes what the expressions need.
    pub pipeline: Pipeline,
    /// Selects the records by time.
    pub times: TimeFilter,
    /// The periods that records are grouped by.
    pub periods: Option<Periods>,
    /// The expressions that records are grouped by.
    pub by: Vec<Expression>,
    /// The numbers to aggregate.
    pub aggregates: Vec<(Function, Expression)>,
    /// The limit on the memory of all groups.
    pub memory_bytes_max: usize,
}

impl CountParams {
    /// Returns whether the result has groups.
    pub fn has_groups(&self) -> bool {
        self.periods.is_some() || !self.by.is_empty()
    }
}

/// A count in progress.
pub struct Count<'a> {
    params: &'a CountParams,
    groups: Mutex<GroupTable>,
}

/// The result of a count.
pub struct Counted {
    /// The totals of all selected records.
    pub totals: Totals,
    /// The groups that have records, in no order.
    pub groups: Vec<Group>,
}

impl<'a> Count<'a> {
    /// Starts a count.
    pub fn new(params: &'a CountParams) -> Count<'a> {
        Count { params, groups: Mutex::default() }
    }

    /// Combines the work of all counters.
    pub fn finish(&self, counters: Vec<Counter<'_>>) -> Result<Counted, ToolError> {
        let mut totals = Totals::new(self.params);
        for counter in counters {
            totals.merge(&counter.finish()?);
        }
        let mut table = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(Counted { totals, groups: std::mem::take(&mut *table).into_groups() })
    }

    /// Moves a counter's groups to the shared table.
    fn absorb(&self, table: &mut GroupTable) -> Result<(), ToolError> {
        let mut shared = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        for (key, totals) in table.iter() {
            shared.add(key, totals);
            if shared.memory_bytes() > self.params.memory_bytes_max {
                let message = format!(
                    "too many groups: the first {} need more than {} MiB",
                    shared.groups_count(),
                    self.params.memory_bytes_max >> 20
                );
                return Err(ToolError::new(ToolErrorKind::LimitExceeded, message)
                    .hint("raise --max-memory, or count fewer records with -o or --where"));
            }
        }
        table.clear();
        Ok(())
    }
}

impl Counted {
    /// Returns a group without records for each period that has none, from the first period with a
    /// record to the last. `start_ms` and `end_ms` widen that range.
    pub fn empty_periods(
        &self,
        params: &CountParams,
        start_ms: Option<i64>,
        end_ms: Option<i64>,
    ) -> Result<Vec<Group>, ToolError> {
        let mut empty = Vec::new();
        let Some(periods) = params.periods else { return Ok(empty) };
        let used: BTreeSet<i64> = self.groups.iter().filter_map(Group::period_ms).collect();
        let first_ms = used.first().copied().into_iter().chain(start_ms).min();
        let end_ms = used.last().copied().max(end_ms);
        let (Some(mut time_ms), Some(end_ms)) = (first_ms, end_ms) else { return Ok(empty) };
        let first = periods.format(time_ms);
        while time_ms < end_ms {
            let Some(Range { start, end }) = periods.around(time_ms) else { break };
            if !used.contains(&start) {
                empty.push(Group::empty(start, params));
            }
            if empty.len() > EMPTY_PERIODS_MAX {
                let message = format!(
                    "more than {EMPTY_PERIODS_MAX} periods from {first} to {} are empty",
                    periods.format(end_ms)
                );
                return Err(ToolError::new(ToolErrorKind::LimitExceeded, message)
                    .hint("use a longer --every, or limit the time as in -o @-1d:@now"));
            }
            time_ms = end;
        }
        Ok(empty)
    }
}
