//! Converts bytes to text, with `encoding_rs`. Text is UTF-8 unless a byte order mark says that it
//! is UTF-16, as Windows PowerShell writes it.

use std::borrow::Cow;
use std::io::{self, Cursor, ErrorKind, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// Bytes that are not valid in their encoding.
#[derive(Debug)]
pub struct MalformedText {
    /// The text before the first invalid byte.
    pub before: String,
}

/// Decodes `bytes` without their byte order mark.
pub fn decode(bytes: &[u8]) -> Result<String, MalformedText> {
    let mut text = String::new();
    match decode_into(&mut UTF_8.new_decoder(), bytes, true, &mut text) {
        DecoderState::Malformed => Err(MalformedText { before: text }),
        DecoderState::Open | DecoderState::Ended => Ok(text),
    }
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    let (text, _, _) = UTF_8.decode(bytes);
    text
}

/// Decodes a properties file.
///
/// Java specifies ISO 8859-1, but kcat's files are UTF-8 and have the same syntax, so `chardetng`
/// tells them apart. Its choice among the legacy encodings is not used: the specification names
/// one, and a wrong guess would change a password.
#[cfg(feature = "console")]
pub fn decode_properties(bytes: &[u8]) -> Result<String, MalformedText> {
    use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};

    // The detector does not know UTF-16.
    if Encoding::for_bom(bytes).is_some_and(|(encoding, _)| encoding != UTF_8) {
        return decode(bytes);
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    if detector.guess(None, Utf8Detection::Allow) == UTF_8 {
        decode(bytes)
    } else {
        Ok(encoding_rs::mem::decode_latin1(bytes).into_owned())
    }
}

/// Returns the length of the UTF-8 byte order mark that `bytes` start with, or 0.
#[inline]
pub fn bom_len(bytes: &[u8]) -> usize {
    match Encoding::for_bom(bytes) {
        Some((encoding, len)) if encoding == UTF_8 => len,
        _ => 0,
    }
}

/// Removes all leading byte order marks. Concatenation leaves several if a file was empty.
pub fn trim_boms(mut text: &str) -> &str {
    while let len @ 1.. = bom_len(text.as_bytes()) {
        text = &text[len..];
    }
    text
}

/// Does to a stream what `decode` does to a slice, and yields UTF-8.
///
/// A read that the inner reader fails, as with [`ErrorKind::WouldBlock`], can be retried.
// `encoding_rs_io` would replace malformed input with U+FFFD, which silently changes records.
pub struct TextReader<R> {
    reader: R,
    decoder: Decoder,
    state: DecoderState,
    decoded: Cursor<String>,
    malformed_message: String,
}

#[derive(Clone, Copy)]
enum DecoderState {
    Open,
    Ended,
    Malformed,
}

impl<R: Read> TextReader<R> {
    /// Wraps a reader. Malformed input fails with [`ErrorKind::InvalidData`] and
    /// `malformed_message`, once the text before it has been read.
    pub fn new(reader: R, malformed_message: &str) -> TextReader<R> {
        TextReader::with_encoding(reader, UTF_8, malformed_message)
    }

    /// Like [`TextReader::new`], for text that is in `encoding` unless it has a byte order mark.
    pub fn with_encoding(
        reader: R,
        encoding: &'static Encoding,
        malformed_message: &str,
    ) -> TextReader<R> {
        TextReader {
            reader,
            decoder: encoding.new_decoder(),
            state: DecoderState::Open,
            decoded: Cursor::default(),
            malformed_message: malformed_message.to_owned(),
        }
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.decoded.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            match self.state {
                DecoderState::Open => {}
                DecoderState::Ended => return Ok(0),
                DecoderState::Malformed => {
                    return Err(io::Error::new(ErrorKind::InvalidData, &*self.malformed_message));
                }
            }
            let count = self.reader.read(buffer)?;
            let mut text = String::new();
            self.state = decode_into(&mut self.decoder, &buffer[..count], count == 0, &mut text);
            self.decoded = Cursor::new(text);
        }
    }
}

/// Appends the text of `bytes`, up to the first invalid one.
fn decode_into(
    decoder: &mut Decoder,
    mut bytes: &[u8],
    is_last: bool,
    text: &mut String,
) -> DecoderState {
    /// Enough for a character that began in an earlier call.
    const SPARE_BYTES: usize = 16;
    loop {
        // The decoder never grows `text`.
        text.reserve(bytes.len() + SPARE_BYTES);
        let (result, count) = decoder.decode_to_string_without_replacement(bytes, text, is_last);
        match result {
            DecoderResult::OutputFull => bytes = &bytes[count..],
            DecoderResult::InputEmpty if is_last => return DecoderState::Ended,
            DecoderResult::InputEmpty => return DecoderState::Open,
            DecoderResult::Malformed(..) => return DecoderState::Malformed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn text_may_be_longer_than_its_bytes() {
        let text = "語🪵語語".repeat(1000);
        assert_eq!(decode(&utf_16(&text)).expect("text"), text);
    }

    #[test]
    fn only_utf_8_marks_are_removed_from_bytes() {
        assert_eq!(bom_len(b"\xef\xbb\xbfa"), 3);
        assert_eq!(bom_len(b"\xff\xfea"), 0);
        assert_eq!(trim_boms("\u{feff}\u{feff}a\u{feff}"), "a\u{feff}");
    }

    #[test]
    fn reader_yields_the_text_before_malformed_input() {
        let bytes = [&utf_16("a")[..], b"\0\xd8b\0"].concat();
        let mut text = Vec::new();
        let result = TextReader::new(&bytes[..], "malformed").read_to_end(&mut text);
        assert_eq!(result.expect_err("a lone surrogate").to_string(), "malformed");
        assert_eq!(text, b"a");
    }

    #[cfg(feature = "console")]
    #[test]
    fn properties_are_unicode_or_iso_8859_1() {
        for (bytes, text) in [
            (&b""[..], ""),
            (b"a=\x1b$B", "a=\x1b$B"),
            ("a=ä".as_bytes(), "a=ä"),
            ("\u{feff}a=ä".as_bytes(), "a=ä"),
            (&utf_16("a=ä")[..], "a=ä"),
            (b"a=\xe4", "a=ä"),
            // Neither windows-1252 nor windows-1251, which these bytes suggest.
            (b"a=\x80", "a=\u{80}"),
            (b"a=\xef\xe0\xf0\xee\xeb\xfc", "a=ïàðîëü"),
        ] {
            assert_eq!(decode_properties(bytes).expect("text"), text);
        }
    }
}
