//! Finds the last record in an offset range of each of several partitions.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::client::{ClientError, ErrorCode, Isolation};
use crate::tools::offsets::Watermarks;
use crate::tools::read::source::{Ranges, Source, SourceEvent};
use crate::types::{RecordCount, TopicPartition};

use super::obligation::LastRecord;

/// The number of offsets that the first read covers. Each later one covers [`GROWTH`] times more.
const FIRST_WINDOW_LEN: i64 = 16;
const GROWTH: i64 = 16;

/// The result for each partition. `None` means that its range has no record.
pub(in crate::tools) type LastRecords = BTreeMap<TopicPartition, Option<LastRecord>>;

/// Searches non-empty ranges backwards. Leaves out a partition whose range was deleted or truncated
/// during the search.
pub(in crate::tools) async fn find(
    source: &mut Source<'_>,
    ranges: &Ranges,
) -> Result<LastRecords, ClientError> {
    let mut found = LastRecords::new();
    let mut unread = ranges.clone();
    let mut window_len = FIRST_WINDOW_LEN;
    while !unread.is_empty() {
        let mut windows = Ranges::new();
        for (tp, range) in &mut unread {
            let len = window_len.min((range.end - range.start).get());
            let start = range.end + RecordCount::new(-len);
            windows.insert(tp.clone(), start..range.end);
            range.end = start;
        }
        read(source, &windows, &mut found).await?;
        unread.retain(|tp, range| !range.is_empty() && !found.contains_key(tp));
        window_len = window_len.saturating_mul(GROWTH);
    }

    let empty: Vec<_> = ranges.keys().filter(|tp| !found.contains_key(tp)).cloned().collect();
    if empty.is_empty() {
        return Ok(found);
    }
    let admin = source.client().admin();
    let now = Watermarks::fetch(&admin, &empty, Isolation::ReadCommitted).await?.require_all()?;
    for tp in empty {
        let range = &ranges[&tp];
        if now.of(&tp).is_some_and(|(start, end)| start <= range.start && end >= range.end) {
            found.insert(tp, None);
        }
    }
    Ok(found)
}

/// Adds the last record of each window that has one to `found`.
async fn read(
    source: &mut Source<'_>,
    windows: &Ranges,
    found: &mut LastRecords,
) -> Result<(), ClientError> {
    source.read(windows.clone()).await?;
    while !source.is_done() {
        match source.next_event().await {
            Ok(Some(SourceEvent::Records { fetched, end })) => {
                let mut last = None;
                let _ = fetched.for_each(|record| {
                    if record.offset >= end {
                        return ControlFlow::Break(());
                    }
                    last = Some(LastRecord {
                        offset: record.offset,
                        epoch: record.batch.leader_epoch,
                    });
                    ControlFlow::Continue(())
                })?;
                if last.is_some() {
                    found.insert(fetched.tp().clone(), last);
                }
            }
            // Without the right to read, every offset may be a record.
            Ok(Some(SourceEvent::Failed { error, .. })) | Err(error)
                if error.code() == Some(ErrorCode::TopicAuthorizationFailed) =>
            {
                for (tp, window) in windows {
                    let offset = window.end + RecordCount::new(-1);
                    found.insert(tp.clone(), Some(LastRecord { offset, epoch: None }));
                }
                break;
            }
            Ok(Some(SourceEvent::Failed { error, .. })) | Err(error) => return Err(error),
            Ok(_) => (),
        }
    }
    Ok(())
}
