//! Fixes which records of a topic a tool reads, so that it finishes while producers continue.

use std::time::Duration;

use super::source::Ranges;
use super::time_range;
use crate::records::offset_expr::{OffsetExpr, OffsetRange};
use crate::tools::offsets::named_start;
use crate::tools::{Endpoint, Reporter, ToolError, log_end};
use crate::types::TopicPartition;

/// Returns the offsets that hold the records of `range`, once all that were acknowledged until now
/// are readable. Fails if one is still behind an open transaction after `timeout`.
///
/// The reader must apply [`time_range::TimeFilter::bounded`].
pub fn ranges(
    endpoint: Endpoint<'_>,
    tps: &[TopicPartition],
    mut range: OffsetRange,
    timeout: Duration,
    reporter: &dyn Reporter,
) -> Result<Ranges, ToolError> {
    let client = endpoint.client;
    endpoint.wait(log_end::require_readable(client, tps, range.to, timeout, reporter))?;
    // The search for the end of a time range would read the same records once more.
    range.to.take_if(|to| matches!(to, OffsetExpr::Time(_)));
    let isolation = client.config().consumer.isolation;
    let watermarks = endpoint.watermarks_at(tps, isolation)?.require_all()?;
    let mut ranges = endpoint.wait(time_range::resolve(client, range, &watermarks, reporter))?;
    for offsets in ranges.values_mut() {
        offsets.start = named_start(range.from.unwrap_or(OffsetExpr::Start), offsets.start);
    }
    Ok(ranges)
}

/// Returns the number of offsets in the ranges.
pub fn offsets_count(ranges: &Ranges) -> u64 {
    ranges.values().map(|range| (range.end - range.start).get().unsigned_abs()).sum()
}
