//! Decodes user-edited text files, normalizing their encoding, byte order marks and line endings.

use std::io;
use std::path::Path;

/// The byte order mark, which Windows tools write at the start of a file (Unicode 16, section
/// 23.8).
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Reads a file and [`decode`]s it.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    decode(&bytes)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.
///
/// CRLF and CR become LF. Byte order marks are removed from the start of every line, because
/// concatenated files have several.
///
/// # Errors
///
/// Returns [`io::ErrorKind::InvalidData`], with the line number, for any other encoding.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match bytes {
        [0xff, 0xfe, ..] => utf_16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => utf_16(bytes, u16::from_be_bytes)?,
        _ => str::from_utf8(bytes)
            .map_err(|error| invalid_text(&String::from_utf8_lossy(&bytes[..error.valid_up_to()])))?
            .to_owned(),
    };
    // UTF-16 without a byte order mark can be valid UTF-8, with NULs between the characters.
    if let Some((before, _)) = text.split_once('\0') {
        return Err(invalid_text(before));
    }
    Ok(text
        .replace("\r\n", "\n")
        .replace('\r', "\n")
        .split_inclusive('\n')
        .map(|line| line.trim_start_matches(BYTE_ORDER_MARK))
        .collect())
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let mut text = String::new();
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| invalid_text(&text))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(invalid_text(&text)) }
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
