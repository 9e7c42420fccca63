//! Makes record contents safe to show on a terminal, and colours JSON.

use super::json;
use crate::types::visible;

/// How record contents are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rendering {
    /// Byte for byte.
    Raw,
    /// With escapes for invalid UTF-8, and for control characters other than tab and newline.
    Escaped,
    /// Escaped, with JSON objects and arrays in colour.
    Coloured,
}

impl Rendering {
    /// Appends a key, a value or a line of JSON.
    #[inline]
    pub fn write(self, out: &mut Vec<u8>, bytes: &[u8]) {
        match self {
            Rendering::Raw => out.extend_from_slice(bytes),
            Rendering::Coloured
                if matches!(bytes.first(), Some(b'{' | b'[')) && json::is_valid(bytes) =>
            {
                write_coloured(out, bytes)
            }
            Rendering::Escaped | Rendering::Coloured => write_escaped(out, bytes),
        }
    }

    /// Renders `out[start..]` in place.
    pub fn rewrite(self, out: &mut Vec<u8>, start: usize) {
        if self != Rendering::Raw {
            let raw = out.split_off(start);
            self.write(out, &raw);
        }
    }
}

fn write_escaped(out: &mut Vec<u8>, bytes: &[u8]) {
    if bytes.iter().all(|byte| matches!(byte, b' '..=b'~')) {
        out.extend_from_slice(bytes);
        return;
    }
    for chunk in bytes.utf8_chunks() {
        for part in chunk.valid().split_inclusive(['\n', '\t']) {
            let text = part.trim_end_matches(['\n', '\t']);
            out.extend_from_slice(visible(text).as_bytes());
            out.extend_from_slice(&part.as_bytes()[text.len()..]);
        }
        out.extend(chunk.invalid().escape_ascii());
    }
}

fn write_coloured(out: &mut Vec<u8>, text: &[u8]) {
    const BLUE: &[u8] = b"\x1b[34m";
    const GREEN: &[u8] = b"\x1b[32m";
    const YELLOW: &[u8] = b"\x1b[33m";
    const RESET: &[u8] = b"\x1b[0m";
    let mut rest = text;
    for token in json::tokens(text) {
        rest = &rest[token.len()..];
        let (before, after): (&[u8], &[u8]) = match token.first() {
            Some(b'"') if rest.trim_ascii_start().starts_with(b":") => (BLUE, RESET),
            Some(b'"') => (GREEN, RESET),
            Some(b'-' | b'0'..=b'9' | b'a'..=b'z') => (YELLOW, RESET),
            _ => (b"", b""),
        };
        out.extend_from_slice(before);
        write_escaped(out, token);
        out.extend_from_slice(after);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renderings() {
        for (rendering, input, expected) in [
            (Rendering::Raw, &b"\x1b[2J\r"[..], "\x1b[2J\r"),
            (
                Rendering::Escaped,
                b"\x1b[2J\r\n\t\xff\xc2\x9b\xc3\xa9",
                "\\x1b[2J\\r\n\t\\xff\\u009bé",
            ),
            (Rendering::Escaped, b"[1]", "[1]"),
            (Rendering::Coloured, b"[\x07", "[\\x07"),
            (
                Rendering::Coloured,
                b"{\"a\" :[1,\"\xc2\x9b\"]}",
                "{\x1b[34m\"a\"\x1b[0m :[\x1b[33m1\x1b[0m,\x1b[32m\"\\u009b\"\x1b[0m]}",
            ),
        ] {
            let mut out = Vec::new();
            rendering.write(&mut out, input);
            assert_eq!(str::from_utf8(&out), Ok(expected));
        }
    }
}
