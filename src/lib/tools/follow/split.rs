//! Splits text into lines, or into groups of lines such as stack traces.

use std::borrow::Cow;
use std::time::Duration;

use memchr::{memmem, memrchr};
use regex::bytes::Regex;

use super::container::{ContainerFormat, Malformed, Message};
use super::line::{Flush, line_len, without_newline};
use crate::types::text::bom_len;

/// A group of lines ends when no input has arrived for this long.
pub const MULTILINE_IDLE: Duration = Duration::from_millis(500);
/// A group of lines ends before it would exceed this, which is half of the default
/// `max.message.bytes`.
const MULTILINE_BYTES_MAX: usize = 512 << 10;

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

    /// Returns the length of the first record with its newline, or `None` if it is incomplete.
    #[inline]
    pub fn record_len(&self, input: &[u8], flush: Flush) -> Option<usize> {
        let whole_line_len = |input| match self.container {
            Some(format) => format.joined_len(input, flush),
            None => line_len(input, flush),
        };
        let mut len = whole_line_len(input)?;
        if self.first_line.is_none() {
            return Some(len);
        }
        while let Some(next_len) = whole_line_len(&input[len..]) {
            if len + next_len > MULTILINE_BYTES_MAX || self.starts_record(&input[len..]) {
                return Some(len);
            }
            len += next_len;
        }
        (flush != Flush::Nothing || input.len() > MULTILINE_BYTES_MAX).then_some(len)
    }

    /// Returns what to do when `input` has stopped growing. A record waits for half a line that may
    /// belong to it, because a buffered writer pauses anywhere.
    pub fn flush_when_idle(&self, input: &[u8]) -> Flush {
        let Some(at) = memrchr(b'\n', input) else { return Flush::Nothing };
        let rest = &input[at + 1..];
        if rest.is_empty() || self.starts_record(rest) { Flush::Lines } else { Flush::Nothing }
    }

    /// Returns whether the first line of `input` starts a record.
    fn starts_record(&self, input: &[u8]) -> bool {
        let Some(first_line) = &self.first_line else { return true };
        let line = without_newline(&input[..line_len(input, Flush::All).unwrap_or(0)]);
        match self.container {
            Some(format) => {
                format.entry(line).is_some_and(|entry| first_line.is_match(&entry.text))
            }
            None => first_line.is_match(line),
        }
    }

    /// Returns what a container has written in a record's lines, or `None` for other input.
    #[inline]
    pub fn messages<'a>(
        &self,
        record: &'a [u8],
    ) -> Option<Vec<Result<Message<'a>, Malformed<'a>>>> {
        let continues = |text: &[u8]| self.first_line.as_ref().is_some_and(|it| !it.is_match(text));
        Some(self.container?.messages(&record[bom_len(record)..], continues))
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
