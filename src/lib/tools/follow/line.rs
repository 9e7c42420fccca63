//! Finds the end of one line, and has the limits that end a record.

use std::time::Duration;

use memchr::memchr;

/// A last line is taken without its newline, or its last part, after this long without input.
pub(super) const LAST_LINE_IDLE: Duration = Duration::from_secs(5);
/// A group of lines ends when no input has arrived for this long.
pub(super) const MULTILINE_IDLE: Duration = Duration::from_millis(500);
/// A group of lines ends before it would exceed this, which is half of the default
/// `max.message.bytes`.
pub(super) const MULTILINE_BYTES_MAX: usize = 512 << 10;

/// What to do with the end of the input, where a record may still continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flush {
    /// Wait for more input.
    Nothing,
    /// End the record after its last complete line.
    Lines,
    /// Also end a line of a container whose last part is missing.
    Parts,
    /// End the record, and also a line without its newline.
    All,
}

#[inline]
pub(super) fn line_len(input: &[u8], flush: Flush) -> Option<usize> {
    match memchr(b'\n', input) {
        Some(at) => Some(at + 1),
        None => (flush == Flush::All && !input.is_empty()).then_some(input.len()),
    }
}

#[inline]
pub(super) fn without_newline(line: &[u8]) -> &[u8] {
    match line {
        [text @ .., b'\r', b'\n'] | [text @ .., b'\n'] => text,
        text => text,
    }
}
