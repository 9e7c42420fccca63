//! The in-flight window of a share-partition: the delivery state of consecutive offsets, run-length
//! encoded.

use std::ops::Range;
use std::sync::Arc;

use crate::types::Tick;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Available,
    Acquired {
        member: Arc<str>,
        until: Tick,
    },
    /// Waits to be written to the dead-letter topic.
    Archiving(Cause),
    /// Acknowledged or archived. The two differ in nothing that a client can observe.
    Complete,
}

/// Why a record goes to the dead-letter topic. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Rejected = 1,
    DeliveryLimit = 2,
}

/// The state of one offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    pub status: Status,
    /// The number of acquisitions, including the current one.
    pub count: i16,
    /// The number of offsets that were first acquired together with this one.
    pub batch_len: i64,
}

impl Delivery {
    pub const COMPLETE: Delivery = Delivery { status: Status::Complete, count: 0, batch_len: 0 };
}

#[derive(Clone, Debug)]
pub struct Run {
    pub offsets: Range<i64>,
    pub delivery: Delivery,
}

/// Offsets below the start are complete. Those from the end on were never acquired.
pub struct Window {
    start: i64,
    /// Contiguous from `start`, and none is empty.
    runs: Vec<Run>,
}

impl Window {
    pub fn new(start: i64) -> Window {
        Window { start, runs: Vec::new() }
    }

    pub fn start(&self) -> i64 {
        self.start
    }

    pub fn end(&self) -> i64 {
        self.runs.last().map_or(self.start, |run| run.offsets.end)
    }

    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    pub fn overlapping(&self, offsets: Range<i64>) -> impl Iterator<Item = &Run> {
        self.runs[self.index_of(offsets.start)..]
            .iter()
            .take_while(move |run| run.offsets.start < offsets.end)
    }

    /// Calls `change` for each run within `offsets`, after growing the window and splitting runs as
    /// needed.
    pub fn update(
        &mut self,
        offsets: Range<i64>,
        mut change: impl FnMut(&Range<i64>, &mut Delivery),
    ) {
        let offsets = offsets.start.max(self.start)..offsets.end;
        if offsets.is_empty() {
            return;
        }
        if self.end() < offsets.end {
            self.runs.push(Run { offsets: self.end()..offsets.end, delivery: Delivery::default() });
        }
        let first = self.split_at(offsets.start);
        let end = self.split_at(offsets.end);
        for run in &mut self.runs[first..end] {
            change(&run.offsets, &mut run.delivery);
        }
    }

    /// Merges equal neighbours and advances the start past complete offsets. Call it after a series
    /// of updates.
    pub fn compact(&mut self) {
        self.runs.dedup_by(|next, run| {
            let is_equal = next.delivery == run.delivery;
            if is_equal {
                run.offsets.end = next.offsets.end;
            }
            is_equal
        });
        if self.runs.first().is_some_and(|run| run.delivery.status == Status::Complete) {
            self.start = self.runs.remove(0).offsets.end;
        }
    }

    fn index_of(&self, offset: i64) -> usize {
        self.runs.partition_point(|run| run.offsets.end <= offset)
    }

    /// Makes `offset` a run boundary, and returns the number of runs before it.
    fn split_at(&mut self, offset: i64) -> usize {
        let index = self.index_of(offset);
        let Some(run) = self.runs.get_mut(index).filter(|run| run.offsets.start < offset) else {
            return index;
        };
        let rest = Run { offsets: offset..run.offsets.end, delivery: run.delivery.clone() };
        run.offsets.end = offset;
        self.runs.insert(index + 1, rest);
        index + 1
    }
}
