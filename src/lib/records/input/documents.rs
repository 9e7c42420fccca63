//! Splits a stream into JSON documents: one per line, concatenated, indented, or the elements of
//! top-level arrays.

use memchr::{memchr, memchr_iter, memrchr};

use super::InputError;
use crate::records::json::{Scanner, SyntaxError, is_valid, is_whitespace};
use crate::types::text::bom_len;

/// How far to look for a second line after an array.
const LOOKAHEAD_BYTES: usize = 1 << 20;

/// What the input starts with. Each length is a number of bytes consumed.
pub(super) enum Frame<'a> {
    Document { json: &'a [u8], is_compact: bool, consumed: usize },
    BlankLine(usize),
    Padding(usize),
    More,
}

/// The position in the stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DocumentSplitter {
    /// At the start, or after a top-level array. An array here is split into its elements.
    #[default]
    Start,
    /// After a top-level document. An array here is a document.
    Sequence,
    BeforeElement,
    AfterElement,
}

impl DocumentSplitter {
    /// Returns the next frame. `line` is the line on which `input` starts.
    pub fn step<'a>(
        &mut self,
        input: &'a [u8],
        at_end: bool,
        line: u64,
    ) -> Result<Frame<'a>, InputError> {
        if matches!(self, Self::BeforeElement | Self::AfterElement) {
            return self.step_array(input, at_end, line);
        }
        // In concatenated files, any document may start with a byte order mark.
        if let len @ 1.. = bom_len(input) {
            return Ok(Frame::Padding(len));
        }

        let indent = blanks_len(input);
        match input.get(indent) {
            None => Ok(Frame::More),
            Some(b'\n') => Ok(Frame::BlankLine(indent + 1)),
            Some(b'[') if *self == Self::Start => {
                let Some(is_line) = is_one_of_several_lines(&input[indent..], at_end) else {
                    return Ok(Frame::More);
                };
                *self = if is_line { Self::Sequence } else { Self::BeforeElement };
                if is_line { document(input, at_end, line) } else { Ok(Frame::Padding(indent + 1)) }
            }
            Some(_) => {
                let frame = document(input, at_end, line)?;
                if !matches!(frame, Frame::More) {
                    *self = Self::Sequence;
                }
                Ok(frame)
            }
        }
    }

    fn step_array<'a>(
        &mut self,
        input: &'a [u8],
        at_end: bool,
        line: u64,
    ) -> Result<Frame<'a>, InputError> {
        let mut scanner = Scanner::new(input);
        let padding = |from: usize| {
            Frame::Padding(
                from + input[from..].iter().take_while(|byte| is_whitespace(**byte)).count(),
            )
        };
        let next = match (*self, input.first()) {
            (_, None) => Err(SyntaxError::Incomplete),
            (_, Some(byte)) if is_whitespace(*byte) => Ok((*self, padding(0))),
            (_, Some(b']')) => Ok((Self::Start, Frame::Padding(1))),
            (Self::AfterElement, Some(b',')) => Ok((Self::BeforeElement, padding(1))),
            (Self::AfterElement, _) => Err(SyntaxError::Expected("a comma or a closing bracket")),
            _ => scanner.value().and_then(|json| match (json.last(), input.get(scanner.at)) {
                (Some(b'0'..=b'9'), None) => Err(SyntaxError::Incomplete),
                (Some(b'0'..=b'9'), Some(next)) if !b",] \t\r\n".contains(next) => {
                    Err(SyntaxError::Expected("the end of the number"))
                }
                _ => Ok((
                    Self::AfterElement,
                    Frame::Document {
                        json,
                        is_compact: !scanner.has_whitespace,
                        consumed: scanner.at,
                    },
                )),
            }),
        };
        match next {
            Ok((state, frame)) => {
                *self = state;
                Ok(frame)
            }
            Err(SyntaxError::Incomplete) if !at_end => Ok(Frame::More),
            Err(error) => Err(InputError::fatal(format!(
                "invalid JSON array: {error}{}",
                later_position(&input[..scanner.at], line)
            ))),
        }
    }
}

/// Returns whether an array starts JSON lines such as `[1,"a"]`, or `None` if more input is needed.
/// An array of objects never does.
fn is_one_of_several_lines(input: &[u8], at_end: bool) -> Option<bool> {
    let start = &input[..input.len().min(LOOKAHEAD_BYTES)];
    match memchr(b'\n', start).map(|at| start.split_at(at)) {
        _ if matches!(start[1..].trim_ascii_start().first(), Some(b'{' | b']')) => Some(false),
        Some((line, rest)) if !rest.trim_ascii_start().is_empty() => Some(is_valid(line)),
        _ => (at_end || start.len() == LOOKAHEAD_BYTES).then_some(false),
    }
}

/// Reads a top-level document. It must be followed by the end of the line or by another object.
fn document(input: &[u8], at_end: bool, line: u64) -> Result<Frame<'_>, InputError> {
    let mut scanner = Scanner::new(input);
    let error = match scanner.value() {
        Ok(json) => {
            scanner.at += blanks_len(&input[scanner.at..]);
            let frame = |consumed| {
                Ok(Frame::Document { json, is_compact: !scanner.has_whitespace, consumed })
            };
            match input.get(scanner.at) {
                Some(b'\n') => return frame(scanner.at + 1),
                Some(b'{') if json.ends_with(b"}") => return frame(scanner.at),
                None if at_end => return frame(scanner.at),
                None => return Ok(Frame::More),
                Some(_) => SyntaxError::Expected("the end of the line"),
            }
        }
        Err(SyntaxError::Incomplete) if !at_end => return Ok(Frame::More),
        Err(error) => error,
    };

    let Some(consumed) = malformed_len(input, scanner.at).or(at_end.then_some(input.len())) else {
        return Ok(Frame::More);
    };
    let reason = match later_position(&input[..scanner.at], line) {
        _ if scanner.at >= consumed => "invalid JSON: the document is incomplete".to_owned(),
        position if position.is_empty() => {
            format!("invalid JSON: {error} at column {}", scanner.at + 1)
        }
        position => format!("invalid JSON: {error}{position}"),
    };
    Err(InputError { reason, consumed: Some(consumed) })
}

/// Finds where to resume after a syntax error. If the document spans lines, that is the next object
/// that is not indented further.
fn malformed_len(input: &[u8], error_at: usize) -> Option<usize> {
    let line_len = memchr(b'\n', input)? + 1;
    if error_at < line_len
        && !matches!(input[..line_len].trim_ascii_end().last(), Some(b'[' | b'{' | b','))
    {
        return Some(line_len);
    }
    let indent_max = blanks_len(input);
    memchr_iter(b'\n', input).map(|at| at + 1).find(|start| {
        let indent = blanks_len(&input[*start..]);
        indent <= indent_max && input.get(start + indent) == Some(&b'{')
    })
}

/// Describes the position after `before`, unless it is on the first line.
fn later_position(before: &[u8], first_line: u64) -> String {
    let line = first_line + memchr_iter(b'\n', before).count() as u64;
    memrchr(b'\n', before)
        .map(|at| format!(" at line {line} column {}", before.len() - at))
        .unwrap_or_default()
}

fn blanks_len(input: &[u8]) -> usize {
    input.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r')).count()
}
