//! Recognizes lag that contains no record.
//!
//! A transaction marker takes an offset, but a consumer commits only the offset after its last
//! record. A group that has caught up therefore keeps a lag of 1 behind each commit marker.

use std::ops::Range;
use std::time::Duration;

use super::groups::{GroupState, PartitionLag, describe_held_back};
use super::lag::LagSnapshot;
use super::wait::last_record;
use crate::client::{Client, Consumer, Isolation};
use crate::records::text::count_of;
use crate::tools::Reporter;
use crate::tools::read::source::{Ranges, Source};
use crate::types::{Offset, TopicPartition};

/// A larger lag is not read, because it almost certainly contains records.
const LAG_MAX: i64 = 100;
/// The explanation is optional, so it must not delay the command for long.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The most partitions that a message names.
const NAMED_MAX: usize = 3;

/// Reads the offsets of each small lag, and reports the groups and partitions in which they hold no
/// record. Reports nothing about partitions that cannot be read.
pub async fn explain(
    client: &Client,
    groups: &[&GroupState],
    lags: &LagSnapshot,
    reporter: &dyn Reporter,
) {
    let mut ranges = Ranges::new();
    for row in groups.iter().flat_map(|group| group.rows(lags)) {
        let Some(unread) = small_lag(&row, lags) else { continue };
        let range = ranges.entry(row.tp).or_insert(unread.clone());
        range.start = range.start.min(unread.start);
    }
    if ranges.is_empty() {
        return;
    }

    let mut source =
        Source::new(Consumer::with_isolation(client, Isolation::ReadCommitted), reporter);
    let search = Box::pin(last_record::find(&mut source, &ranges));
    let Ok(Ok(last_records)) = tokio::time::timeout(READ_TIMEOUT, search).await else { return };

    let has_no_record = |row: &PartitionLag<'_>| {
        let found = small_lag(row, lags).zip(last_records.get(&row.tp));
        found.is_some_and(|(unread, last)| last.is_none_or(|last| last.offset < unread.start))
    };
    for group in groups {
        let rows: Vec<_> = group.rows(lags).into_iter().filter(has_no_record).collect();
        if rows.is_empty() {
            continue;
        }
        // Such a group is blocked, and has not caught up.
        let held_back = group.held_back(lags);
        if held_back > 0 {
            let excluded = describe_held_back(held_back);
            reporter.warn(&format!("the lag of group '{}' excludes {excluded}", group.info.group));
            continue;
        }

        let lag: i64 = rows.iter().filter_map(|row| row.lag).sum();
        let total = group.total_lag(lags);
        let scope = if total.counted == Some(lag) && !total.is_partial {
            String::new()
        } else {
            format!(" in {}", name_partitions(&Vec::from_iter(rows.iter().map(|row| &row.tp))))
        };
        reporter.info(&format!(
            "no record is unread by group '{}'{scope}: the lag of {lag} is only transaction \
             markers, or aborted or compacted records",
            group.info.group
        ));
    }
}

/// Returns the offsets that make up a lag of at most [`LAG_MAX`], if they are all stable.
fn small_lag(row: &PartitionLag<'_>, lags: &LagSnapshot) -> Option<Range<Offset>> {
    let start = row.committed?.offset;
    let end = lags.end(&row.tp, None)?;
    let is_small = row.lag? > 0 && (1..=LAG_MAX).contains(&(end - start).get());
    is_small.then_some(start..end)
}

fn name_partitions(tps: &[&TopicPartition]) -> String {
    let named: Vec<String> = tps.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match tps.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {}", named.join(", "), count_of(more as u64, "other partition")),
    }
}
