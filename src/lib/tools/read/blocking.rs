//! Reads offset ranges on the calling thread, for tools that need every record of them.

use std::ops::ControlFlow;

use super::range_reader::{RangeEvent, RangeReader, Ranges};
use crate::client::{Consumer, ConsumerRecord, Fetched, Isolation};
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind, offsets};
use crate::types::{Offset, TopicPartition};

type RecordVisitor<'a> = dyn FnMut(&Fetched, &ConsumerRecord<'_>) -> Result<(), ToolError> + 'a;
/// Receives a fetch and the end of its range.
type FetchVisitor<'a> = dyn FnMut(&Fetched, Offset) -> Result<(), ToolError> + 'a;

/// Visits the records of the ranges until `visit` fails.
pub fn read_records(
    endpoint: Endpoint<'_>,
    ranges: Ranges,
    isolation: Isolation,
    reporter: &dyn Reporter,
    visit: &mut RecordVisitor<'_>,
) -> Result<(), ToolError> {
    let mut consumer = endpoint.enter(|| Consumer::with_isolation(endpoint.client, isolation));
    read_fetches(endpoint, &mut consumer, ranges, reporter, &mut |fetched, end| {
        offsets::warn_discontinuity(reporter, fetched, Some(end));
        let flow = fetched.for_each(|record| {
            if record.offset >= end {
                return ControlFlow::Break(Ok(()));
            }
            match visit(fetched, record) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => ControlFlow::Break(Err(error)),
            }
        })?;
        flow.break_value().unwrap_or(Ok(()))
    })
}

/// Fails after a truncation, because offsets then no longer identify the same records.
pub(crate) fn read_fetches(
    endpoint: Endpoint<'_>,
    consumer: &mut Consumer,
    ranges: Ranges,
    reporter: &dyn Reporter,
    visit: &mut FetchVisitor<'_>,
) -> Result<(), ToolError> {
    let mut reader = endpoint.wait(RangeReader::start(consumer, ranges))?;
    while let Some((fetched, end)) = next_fetch(endpoint, consumer, &mut reader, reporter)? {
        visit(&fetched, end)?;
    }
    Ok(())
}

/// Reads ranges one fetch at a time, at the client's isolation level.
pub struct FetchReader<'a> {
    endpoint: Endpoint<'a>,
    reporter: &'a dyn Reporter,
    consumer: Consumer,
    reader: Option<RangeReader>,
}

impl<'a> FetchReader<'a> {
    /// Creates a reader without ranges.
    pub fn new(endpoint: Endpoint<'a>, reporter: &'a dyn Reporter) -> FetchReader<'a> {
        let consumer = endpoint.enter(|| Consumer::new(endpoint.client));
        FetchReader { endpoint, reporter, consumer, reader: None }
    }

    /// Replaces the ranges, and starts to fetch them in the background.
    pub fn start(&mut self, ranges: Ranges) -> Result<(), ToolError> {
        self.reader = Some(self.endpoint.wait(RangeReader::start(&mut self.consumer, ranges))?);
        Ok(())
    }

    /// Returns a fetch and the end of its range, or `None` once all ranges have ended. Fails after
    /// a truncation.
    pub fn next_fetch(&mut self) -> Result<Option<(Fetched, Offset)>, ToolError> {
        let Some(reader) = &mut self.reader else { return Ok(None) };
        next_fetch(self.endpoint, &mut self.consumer, reader, self.reporter)
    }
}

fn next_fetch(
    endpoint: Endpoint<'_>,
    consumer: &mut Consumer,
    reader: &mut RangeReader,
    reporter: &dyn Reporter,
) -> Result<Option<(Fetched, Offset)>, ToolError> {
    let truncated = |tp: &TopicPartition| {
        ToolError::new(
            ToolErrorKind::SourceTruncated,
            format!("{tp} was truncated while it was read"),
        )
        .hint("run the command again")
    };
    while !reader.is_done() {
        match endpoint.wait(reader.next(consumer, reporter))? {
            Some(RangeEvent::Records { fetched, .. }) if fetched.rewound().is_some() => {
                return Err(truncated(fetched.tp()));
            }
            Some(RangeEvent::Records { fetched, end }) => return Ok(Some((fetched, end))),
            Some(RangeEvent::Truncated { tp, .. }) => return Err(truncated(&tp)),
            Some(RangeEvent::Failed { error, was_finished: false, .. }) => return Err(error.into()),
            Some(RangeEvent::Failed { was_finished: true, .. }) | None => {}
        }
    }
    Ok(None)
}
