//! Reads user-edited text files, normalizing their byte order marks and line endings.

use std::io;
use std::path::Path;

use crate::types::text::{self, MalformedText};

/// Reads a file and [`decode`]s it.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    decode(&bytes)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
///
/// CRLF and CR become LF. Byte order marks are removed from the start of every line, because
/// concatenated files have several.
///
/// # Errors
///
/// Returns [`io::ErrorKind::InvalidData`], with the line number, for any other encoding.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    validate(text::decode(bytes))
}

/// Like [`decode`], for a properties file, which may also be in ISO 8859-1.
#[cfg(feature = "console")]
pub(crate) fn decode_properties(bytes: &[u8]) -> io::Result<String> {
    validate(text::decode_properties(bytes))
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD and keeps NULs.
pub fn decode_lossy(bytes: &[u8]) -> String {
    normalize_lines(&text::decode_lossy(bytes))
}

fn validate(decoded: Result<String, MalformedText>) -> io::Result<String> {
    let text = decoded.map_err(|malformed| invalid_text(&malformed.before))?;
    // UTF-16 without a byte order mark can be valid UTF-8, with NULs between the characters.
    if let Some((before, _)) = text.split_once('\0') {
        return Err(invalid_text(before));
    }
    Ok(normalize_lines(&text))
}

fn normalize_lines(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    text.split_inclusive('\n').map(text::trim_boms).collect()
}

fn invalid_text(before: &str) -> io::Error {
    let line = before.matches('\n').count() + 1;
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("line {line} is not valid UTF-8 text; save the file as UTF-8"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_supported_encodings_decode_alike() {
        let marked = "\u{feff}a: ä\r\nb: 🪵";
        let wide =
            |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [
            marked.into(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
            "a: ä\r\u{feff}b: 🪵".into(),
        ] {
            assert_eq!(decode(&bytes).expect("text"), "a: ä\nb: 🪵");
        }
    }

    #[test]
    fn invalid_encoding_error_names_the_line() {
        for (bytes, line) in [
            (&b"a\n\n\xe4"[..], 3),
            (b"a\0\n\0", 1),
            (b"\xff\xfe\n\0a", 2),
            (b"\xff\xfe\n\0\0\xd8", 2),
        ] {
            let message = decode(bytes).expect_err("no text").to_string();
            assert!(message.starts_with(&format!("line {line} is not")), "{bytes:?}: {message}");
        }
    }
}
