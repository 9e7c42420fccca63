//! Reads offset ranges for `--tail` and `--last-per-key`, until a signal or `--timeout`.

use std::time::Instant;

use klog::client::Consumer;
use klog::internal::tools::read::range_reader::{RangeEvent, RangeReader};

use super::sink::{Interrupted, Sink};
use crate::error::{Code, Failure};

/// Returns the next event, or `None` once all ranges have ended. Only the wait in this call counts
/// towards `--timeout`, and `timed_out` is the message for it.
pub async fn next_event(
    reader: &mut RangeReader,
    consumer: &mut Consumer,
    sink: &mut Sink<'_>,
    timed_out: &str,
) -> anyhow::Result<Option<RangeEvent>> {
    let started = Instant::now();
    while !reader.is_done() {
        let event = tokio::select! {
            event = reader.next(consumer, &sink.out) => event?,
            () = sink.shutdown.cancelled() => return Err(Interrupted.into()),
        };
        if event.is_some() {
            return Ok(event);
        }
        let is_overdue = sink.options.timeout.is_some_and(|timeout| started.elapsed() >= timeout);
        if is_overdue && !reader.is_done() {
            return Err(Failure::failed(Code::Timeout, format!("{timed_out} (--timeout)")).into());
        }
    }
    Ok(None)
}
