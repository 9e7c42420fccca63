//! Backslash escapes in delimiters and formats.

use crate::records::ToolError;

/// Decodes the escapes `\n \t \r \0 \\ \xNN`. Any other escape is an error.
pub fn unescape(text: &str) -> Result<Vec<u8>, ToolError> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        bytes.extend_from_slice(&rest.as_bytes()[..at]);
        let (byte, after) = escape(&rest[at + 1..])
            .map_err(|what| ToolError::invalid(format!("{what} in '{text}'")).hint(KNOWN))?;
        bytes.push(byte);
        rest = after;
    }
    bytes.extend_from_slice(rest.as_bytes());
    Ok(bytes)
}

const KNOWN: &str = r"the supported escapes are \n \t \r \0 \\ and \xNN";

/// Decodes one escape from `text`, which starts after the backslash. Returns the byte and the
/// remaining text.
pub(super) fn escape(text: &str) -> Result<(u8, &str), String> {
    let mut chars = text.chars();
    let byte = match chars.next() {
        None => return Err("trailing backslash".to_owned()),
        Some('n') => b'\n',
        Some('t') => b'\t',
        Some('r') => b'\r',
        // printf and kcat would read this as octal.
        Some('0') if chars.as_str().starts_with(|next: char| next.is_digit(8)) => {
            return Err(r"unsupported octal escape (use \xNN)".to_owned());
        }
        Some('0') => 0,
        Some('\\') => b'\\',
        Some('x') => {
            let mut byte = [0];
            hex::decode_to_slice(text.get(1..3).unwrap_or_default(), &mut byte)
                .map_err(|_| r"\x without two hex digits".to_owned())?;
            return Ok((byte[0], &text[3..]));
        }
        Some(other) => return Err(format!(r"unknown escape \{other}")),
    };
    Ok((byte, chars.as_str()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn escapes() {
        for (text, bytes) in [
            ("", &b""[..]),
            (":", b":"),
            (r"\t", b"\t"),
            (r"a\nb\\\0\r", b"a\nb\\\0\r"),
            (r"\x00\xfF!", b"\x00\xff!"),
            ("é\\n", "é\n".as_bytes()),
        ] {
            assert_eq!(unescape(text).ok().as_deref(), Some(bytes), "{text}");
        }
        for text in ["\\", r"\q", r"\x", r"\x1", r"\x1é", r"\xg0", r"\012"] {
            assert!(unescape(text).is_err(), "{text}");
        }
    }
}
