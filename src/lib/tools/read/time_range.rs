//! Selects records by their own timestamps, which need not increase with their offsets.
//!
//! ListOffsets finds the first offset at or after a time. No record of a range precedes that offset
//! for its start, but many can follow that offset for its end: it may belong to a transaction
//! marker, which has the time of the commit, or to a record that came early. No index finds
//! the last record before a time, so a reader has to search up to the end of the log.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use super::source::{Ranges, Source, SourceEvent};
use crate::client::consumer::StoredBatch;
use crate::client::{Client, ClientError, Consumer, Fetched};
use crate::records::offset_expr::{OffsetExpr, OffsetRange};
use crate::tools::Reporter;
use crate::tools::offsets::{self, Watermarks};
use crate::types::{Offset, TopicPartition};

/// The timestamps that a range selects. Records without a timestamp count as older than all others.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeFilter {
    start_ms: Option<i64>,
    end_ms: Option<i64>,
}

impl TimeFilter {
    /// Takes the bounds that are times. A start without an end is only a position, and selects
    /// every record.
    pub fn of(range: OffsetRange) -> TimeFilter {
        let time = |bound| if let Some(OffsetExpr::Time(ms)) = bound { Some(ms) } else { None };
        TimeFilter { start_ms: time(range.to.and(range.from)), end_ms: time(range.to) }
    }

    /// Like [`TimeFilter::of`], for a reader that always stops at the end of the log.
    pub fn bounded(range: OffsetRange) -> TimeFilter {
        TimeFilter::of(OffsetRange { to: range.to.or(Some(OffsetExpr::End)), ..range })
    }

    /// Returns whether a timestamp lies in the range.
    #[inline]
    pub fn contains(self, timestamp_ms: i64) -> bool {
        self.start_ms.is_none_or(|start| timestamp_ms >= start) && !self.has_ended(timestamp_ms)
    }

    /// Returns false if the header of a batch shows that none of its records lies in the range.
    pub fn may_contain(self, batch: &StoredBatch<'_>) -> bool {
        let (min_ms, max_ms) = batch.timestamp_bounds().into_inner();
        self.start_ms.is_none_or(|start| max_ms >= start) && !self.has_ended(min_ms)
    }

    /// Returns whether a timestamp is at or after the end of the range.
    #[inline]
    pub fn has_ended(self, timestamp_ms: i64) -> bool {
        self.end_ms.is_some_and(|end| timestamp_ms >= end)
    }
}

/// Where a time range ends in one partition. The offsets are equal if the timestamps are in order.
#[derive(Clone, Copy, Debug)]
pub struct RangeEnd {
    /// The first record at or after the end time, or the end of the log.
    pub first_newer: Offset,
    /// The offset from which the log has only such records.
    pub end: Offset,
}

/// Resolves a range within the watermarks of every partition. The reader must still apply
/// [`TimeFilter::bounded`].
pub async fn resolve(
    client: &Client,
    range: OffsetRange,
    watermarks: &Watermarks,
    reporter: &dyn Reporter,
) -> Result<Ranges, ClientError> {
    let admin = client.admin();
    let starts =
        offsets::resolve(&admin, range.from.unwrap_or(OffsetExpr::Start), watermarks).await?;
    let ends: Vec<Offset> = match range.to.unwrap_or(OffsetExpr::End) {
        OffsetExpr::Time(ms) => find_ends(client, ms, watermarks, reporter)
            .await?
            .into_values()
            .map(|found| found.end)
            .collect(),
        to => offsets::resolve(&admin, to, watermarks)
            .await?
            .into_iter()
            .map(|(_, end)| end)
            .collect(),
    };
    Ok(starts.into_iter().zip(ends).map(|((tp, start), end)| (tp, start.min(end)..end)).collect())
}

/// Finds where a range that ends at `end_ms` ends in each partition, by reading all records that
/// follow the offset for that time.
pub async fn find_ends(
    client: &Client,
    end_ms: i64,
    watermarks: &Watermarks,
    reporter: &dyn Reporter,
) -> Result<BTreeMap<TopicPartition, RangeEnd>, ClientError> {
    let listed = offsets::resolve(&client.admin(), OffsetExpr::Time(end_ms), watermarks).await?;
    let mut searches: BTreeMap<_, _> = listed
        .into_iter()
        .zip(watermarks.end_offsets())
        .map(|((tp, start), (_, end))| (tp, Search::new(start..end)))
        .collect();
    let ranges: BTreeMap<_, _> =
        searches.iter().map(|(tp, search)| (tp.clone(), search.offsets.clone())).collect();
    let mut source = Source::new(Consumer::new(client), reporter);
    source.read(ranges).await?;
    while let Some(event) = source.next_event().await? {
        match event {
            SourceEvent::Records { fetched, .. } => {
                let Some(search) = searches.get_mut(fetched.tp()) else { continue };
                search.examine(&fetched, end_ms)?;
            }
            SourceEvent::Truncated { tp, end } => {
                if let Some(search) = searches.get_mut(&tp) {
                    search.offsets.end = end;
                }
            }
            SourceEvent::Failed { error, was_finished, .. }
                if !was_finished || matches!(error, ClientError::TopicRecreated { .. }) =>
            {
                return Err(error);
            }
            _ => {}
        }
    }
    Ok(searches.into_iter().map(|(tp, search)| (tp, search.result())).collect())
}

/// The search for late records in one partition.
struct Search {
    offsets: Range<Offset>,
    first_newer: Option<Offset>,
    /// The first of the newer records since the last older one.
    run_start: Option<Offset>,
}

impl Search {
    fn new(offsets: Range<Offset>) -> Search {
        Search { offsets, first_newer: None, run_start: None }
    }

    /// Decompresses only the batches that may have both older and newer records.
    fn examine(&mut self, fetched: &Fetched, end_ms: i64) -> Result<(), ClientError> {
        for batch in fetched.stored_batches() {
            let batch = batch?;
            let (min_ms, max_ms) = batch.timestamp_bounds().into_inner();
            if min_ms >= end_ms || max_ms < end_ms {
                self.observe(batch.offsets().start, min_ms >= end_ms);
                continue;
            }
            let batch = batch.decompress()?;
            let _ = batch.for_each(&mut |record| {
                self.observe(record.offset, record.timestamp.is_some_and(|time| time.0 >= end_ms));
                ControlFlow::<()>::Continue(())
            })?;
        }
        Ok(())
    }

    fn observe(&mut self, offset: Offset, is_newer: bool) {
        if offset >= self.offsets.end {
            return;
        }
        if is_newer {
            self.first_newer.get_or_insert(offset);
            self.run_start.get_or_insert(offset);
        } else {
            self.run_start = None;
        }
    }

    fn result(self) -> RangeEnd {
        RangeEnd {
            first_newer: self.first_newer.unwrap_or(self.offsets.end),
            end: self.run_start.unwrap_or(self.offsets.end),
        }
    }
}
