//! Finds the end of one line.

use memchr::memchr;

/// What to do with the end of the input, where a record may still continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flush {
    /// Wait for more input.
    Nothing,
    /// End the record after its last complete line.
    Lines,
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
