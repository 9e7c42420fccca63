//! Finds the line endings of text, and keeps binary data from being changed like text.

use memchr::{memchr, memchr_iter};

use super::InputError;

/// How much of the start of the input decides its line ending, and whether it is binary.
const DETECTION_BYTES: usize = 64 << 10;
const BINARY_WITH_CRLF: &str = "lines end in CRLF, but the input is not text; keep every \
     byte with -D '\\n', split at CRLF with -D '\\r\\n', or name its --encoding";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineEnding {
    Lf,
    CrLf,
    Cr,
}

/// What the start of the input says about its lines.
#[derive(Clone, Copy)]
pub(super) struct LineRules {
    pub ending: LineEnding,
    /// False if no byte of a line is removed.
    pub is_text: bool,
}

impl LineEnding {
    /// Returns the ending of the first line, or `None` if more input is needed.
    pub fn detect(input: &[u8], at_end: bool) -> Option<LineEnding> {
        let start = &input[..input.len().min(DETECTION_BYTES)];
        // Other control characters indicate binary data.
        let has_only_cr = start.contains(&b'\r')
            && start.iter().all(|byte| matches!(byte, b'\r' | b'\t' | b' '..));
        match memchr(b'\n', input) {
            Some(at) if input[..at].ends_with(b"\r") => Some(LineEnding::CrLf),
            _ if has_only_cr && (at_end || input.len() > start.len()) => Some(LineEnding::Cr),
            Some(_) => Some(LineEnding::Lf),
            None => at_end.then_some(LineEnding::Lf),
        }
    }

    #[inline]
    pub fn last_byte(self) -> u8 {
        if self == LineEnding::Cr { b'\r' } else { b'\n' }
    }

    pub fn count(self, text: &[u8]) -> u64 {
        match text {
            [] => 0,
            [byte] => u64::from(*byte == self.last_byte()),
            // For short text, searching is faster than the iterator's `count`.
            _ => memchr_iter(self.last_byte(), text).fold(0, |count, _| count + 1),
        }
    }
}

impl LineRules {
    /// Returns `Ok(None)` if more input is needed. Fails if a CR may be data or a line ending.
    pub fn detect(input: &[u8], at_end: bool) -> Result<Option<LineRules>, InputError> {
        let Some(ending) = LineEnding::detect(input, at_end) else { return Ok(None) };
        let is_text = is_text(&input[..input.len().min(DETECTION_BYTES)], ending);
        if ending == LineEnding::CrLf && !is_text {
            return Err(InputError::fatal(BINARY_WITH_CRLF.to_owned()));
        }
        Ok(Some(LineRules { ending, is_text }))
    }

    /// Returns whether `line`, which took `consumed` bytes, ends in a CR that is not data.
    #[inline]
    pub fn ends_in_cr(self, line: &[u8], consumed: usize) -> Result<bool, InputError> {
        if line.last() != Some(&b'\r') || !self.is_text {
            return Ok(false);
        }
        match (is_text(line, self.ending), self.ending) {
            (false, LineEnding::CrLf) => {
                Err(InputError { reason: BINARY_WITH_CRLF.to_owned(), consumed: Some(consumed) })
            }
            (is_text, _) => Ok(is_text),
        }
    }
}

/// Returns whether the only control characters of `bytes` are whitespace and the escapes of a
/// terminal. They must be UTF-8, possibly cut short, unless CRLF points to a Windows code page.
fn is_text(bytes: &[u8], ending: LineEnding) -> bool {
    // A fold is vectorized, unlike a search.
    let is_plain =
        bytes.iter().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~' | b'\r'));
    is_plain
        || bytes.iter().all(|byte| matches!(byte, b'\t'..=b'\r' | 0x1b | b' '..))
            && (ending == LineEnding::CrLf
                || str::from_utf8(bytes).err().is_none_or(|error| error.error_len().is_none()))
}
