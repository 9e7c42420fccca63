//! Formats a share group's record, which must not be accepted without output.

use klog::client::{ConsumerRecord, Fetched};

use crate::cmd::consume::printer::Printer;
use crate::error::{Code, Failure};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Formatted {
    Appended,
    /// `--on-error` skips the record. The caller rejects it, so that a dead-letter topic gets it.
    Skipped,
}

/// Appends a record to `buffer`. After an error, `buffer` is unchanged and the record must not be
/// accepted.
pub fn format_record(
    printer: &mut Printer<'_>,
    buffer: &mut Vec<u8>,
    fetched: &Fetched,
    record: &ConsumerRecord<'_>,
) -> Result<Formatted, Failure> {
    let len = buffer.len();
    let is_printed = printer.print(buffer, fetched, record);
    let failure = match printer.error.take() {
        None if is_printed => return Ok(Formatted::Appended),
        None if printer.has_skipped() => return Ok(Formatted::Skipped),
        None => Failure::failed(
            Code::JqFailed,
            format!("--jq or --map has no result for {}, offset {}", fetched.tp(), record.offset),
        )
        .hint(
            "--share accepts only records that it has written; to discard records, filter the \
             output",
        ),
        Some(failure) => failure,
    };
    buffer.truncate(len);
    Err(failure)
}
