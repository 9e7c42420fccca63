//! Splits text into lines, or into groups of lines such as stack traces.

use std::borrow::Cow;
use std::time::Duration;

use memchr::{memmem, memrchr};
use regex::bytes::Regex;

use super::container::ContainerFormat;
use super::line::{
    Flush, LAST_LINE_IDLE, MULTILINE_BYTES_MAX, MULTILINE_IDLE, line_len, without_newline,
};
use crate::types::text::bom_len;

/// Finds the ends of records. The default makes each line a record.
#[derive(Clone, Debug, Default)]
pub struct LineSplitter {
    /// Matches the first line of a record.
    pub first_line: Option<Regex>,
    /// The format that wraps each line.
    pub container: Option<ContainerFormat>,
}

impl LineSplitter {
    /// Returns whether a record can have several lines.
    pub fn joins_lines(&self) -> bool {
        self.first_line.is_some() || self.container.is_some()
    }

    /// Returns the length of the first record with its newline, or `None` if it is incomplete. For
    /// a container's log, it is that of the first line: only [`ContainerFormat::join`] knows more.
    #[inline]
    pub fn record_len(&self, input: &[u8], flush: Flush) -> Option<usize> {
        let mut len = line_len(input, flush)?;
        if self.first_line.is_none() || self.container.is_some() {
            return Some(len);
        }
        while let Some(next_len) = line_len(&input[len..], flush) {
            if len + next_len > MULTILINE_BYTES_MAX || self.starts_record(&input[len..]) {
                return Some(len);
            }
            len += next_len;
        }
        (flush != Flush::Nothing || input.len() > MULTILINE_BYTES_MAX).then_some(len)
    }

    /// Returns what to do with `input` that has not grown for `idle`, and the idle time at which
    /// that may change. A record waits for half a line that may belong to it, because a buffered
    /// writer pauses anywhere.
    pub fn flush_when_idle(&self, input: &[u8], idle: Duration) -> (Flush, Option<Duration>) {
        if idle < MULTILINE_IDLE {
            return (Flush::Nothing, Some(MULTILINE_IDLE));
        }
        if self.container.is_some() && idle >= LAST_LINE_IDLE {
            return (Flush::Parts, None);
        }
        let rest = memrchr(b'\n', input).map(|at| &input[at + 1..]);
        let has_ended = rest.is_some_and(|rest| rest.is_empty() || self.starts_record(rest));
        let flush = if has_ended { Flush::Lines } else { Flush::Nothing };
        (flush, self.container.map(|_| LAST_LINE_IDLE))
    }

    /// Returns whether the first line of `input` starts a record.
    fn starts_record(&self, input: &[u8]) -> bool {
        let Some(first_line) = &self.first_line else { return true };
        let line = without_newline(&input[..line_len(input, Flush::All).unwrap_or(0)]);
        self.container.is_none() && first_line.is_match(line)
    }

    /// Returns a record without its byte order mark, its last newline and the CR of each CRLF.
    #[inline]
    pub fn text<'a>(&self, record: &'a [u8]) -> Cow<'a, [u8]> {
        let text = without_newline(&record[bom_len(record)..]);
        if self.first_line.is_none() || memmem::find(text, b"\r\n").is_none() {
            return Cow::Borrowed(text);
        }
        let lines: Vec<&[u8]> =
            text.split_inclusive(|byte| *byte == b'\n').map(without_newline).collect();
        let mut joined = lines.join(&b'\n');
        if text.ends_with(b"\n") {
            joined.push(b'\n');
        }
        Cow::Owned(joined)
    }
}
