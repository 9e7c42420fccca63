//! Reads offset ranges on the calling thread.

use std::ops::ControlFlow;

use super::source::{Ranges, Source};
use crate::client::{ClientError, Consumer, ConsumerRecord, Fetched, Isolation};
use crate::tools::{Endpoint, Reporter, ToolError};
use crate::types::Offset;

type RecordVisitor<'a> = dyn FnMut(&Fetched, &ConsumerRecord<'_>) -> Result<(), ToolError> + 'a;

/// Visits those records of the ranges that still exist, until `visit` fails.
pub fn read_records(
    endpoint: Endpoint<'_>,
    ranges: Ranges,
    isolation: Isolation,
    reporter: &dyn Reporter,
    visit: &mut RecordVisitor<'_>,
) -> Result<(), ToolError> {
    read_fetches(endpoint, ranges, isolation, reporter, &mut |fetched, end| {
        for_each_before(fetched, end, |record| visit(fetched, record))
    })
}

/// Like [`read_records`], but visits each fetch and the end of its range, even if it has no records.
pub fn read_fetches(
    endpoint: Endpoint<'_>,
    ranges: Ranges,
    isolation: Isolation,
    reporter: &dyn Reporter,
    visit: &mut dyn FnMut(&Fetched, Offset) -> Result<(), ToolError>,
) -> Result<(), ToolError> {
    let consumer = endpoint.enter(|| Consumer::with_isolation(endpoint.client, isolation));
    let mut source = Source::new(consumer, reporter);
    endpoint.wait(source.read(ranges))?;
    while let Some((fetched, end)) = endpoint.wait(source.next_existing())? {
        visit(&fetched, end)?;
    }
    Ok(())
}

/// Visits the records of a fetch that precede `end`, until `visit` fails.
pub fn for_each_before<E: From<ClientError>>(
    fetched: &Fetched,
    end: Offset,
    mut visit: impl FnMut(&ConsumerRecord<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let flow = fetched.for_each(|record| {
        if record.offset >= end {
            return ControlFlow::Break(Ok(()));
        }
        match visit(record) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(Err(error)),
        }
    })?;
    flow.break_value().unwrap_or(Ok(()))
}
