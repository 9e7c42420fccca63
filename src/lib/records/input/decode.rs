//! Decompresses and transcodes an input stream, as indicated by its first bytes.

use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

use crate::schema::ContainerReader;
use crate::types::text::{TextReader, bom_len};

type Reader<'a> = Box<dyn Read + 'a>;

#[derive(Clone, Copy)]
enum Encoding {
    Gzip,
    Zstd,
    AvroContainer,
    Utf8,
    Utf16,
    Unsupported(&'static str),
}

/// Magic numbers and byte order marks, where `?` is any byte. The first match wins.
const SIGNATURES: &[(&[u8], Encoding)] = &[
    (b"\x1f\x8b\x08", Encoding::Gzip),
    (b"\x28\xb5\x2f\xfd", Encoding::Zstd),
    // A skippable frame, which pzstd writes first.
    (b"\x50\x2a\x4d\x18", Encoding::Zstd),
    (b"\xef\xbb\xbf", Encoding::Utf8),
    (b"\xff\xfe\0\0", Encoding::Unsupported("UTF-32; convert it with 'iconv -f UTF-32 -t UTF-8'")),
    (b"\xff\xfe", Encoding::Utf16),
    (b"\xfe\xff", Encoding::Utf16),
    (b"\xfd7zXZ\0", Encoding::Unsupported("compressed with xz; pipe it through 'xz -dc'")),
    (b"BZh?1AY&SY", Encoding::Unsupported("compressed with bzip2; pipe it through 'bzip2 -dc'")),
    (b"\x04\x22\x4d\x18", Encoding::Unsupported("compressed with lz4; pipe it through 'lz4 -dc'")),
    (
        b"PK\x03\x04",
        Encoding::Unsupported("a ZIP archive or a spreadsheet; extract it, or save it as CSV"),
    ),
    (b"Obj\x01", Encoding::AvroContainer),
    // The first page header follows the magic number, or the footer if there are no rows. Both
    // start with this Thrift field.
    (b"PAR1\x15", Encoding::Unsupported(PARQUET)),
    (b"ARROW1\0\0", Encoding::Unsupported("an Arrow file; convert it to JSON lines or CSV")),
    (
        b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
        Encoding::Unsupported("an Office document; save it as CSV"),
    ),
];

const PARQUET: &str = "a Parquet file; convert it to JSON lines or CSV, for example with DuckDB, \
     or send it as one record with --whole";
const MALFORMED_UTF16: &str =
    "it starts with a UTF-16 byte order mark but is not valid UTF-16; -D '\\n' reads binary lines";

/// The size of the first read from each layer.
const PREFIX_BYTES: usize = 1 << 20;
const TAR_MAGIC_AT: usize = 257;

/// Allows for two layers of compression and a text encoding.
const LAYERS_MAX: usize = 3;

/// Removes gzip or zstd compression and a byte order mark, and converts UTF-16 to UTF-8 and an Avro
/// container file to JSON lines. Other input passes through unchanged.
///
/// The inner reader may fail with [`ErrorKind::WouldBlock`] at any point. The read can then be
/// retried.
pub struct InputDecoder<'a> {
    reader: Reader<'a>,
    /// The bytes read so far from a layer whose encoding is still unknown.
    prefix: Vec<u8>,
    layers_left: usize,
    is_transforming: bool,
    is_avro: bool,
    /// The encoding of text without a byte order mark, until the decoder for it is in place.
    text_encoding: Option<&'static encoding_rs::Encoding>,
}

impl<'a> InputDecoder<'a> {
    /// Wraps a reader. Without `detect`, all input passes through.
    pub fn new(reader: Box<dyn Read + 'a>, detect: bool) -> InputDecoder<'a> {
        InputDecoder {
            reader,
            prefix: Vec::new(),
            layers_left: if detect { LAYERS_MAX } else { 0 },
            is_transforming: false,
            is_avro: false,
            text_encoding: None,
        }
    }

    /// Returns whether input that starts like this passes through, apart from a byte order mark.
    pub(crate) fn is_plain(start: &[u8]) -> bool {
        let mut decoder = InputDecoder::new(Box::new(start), true);
        decoder.detect_layer().is_ok() && !decoder.is_transforming
    }

    /// Converts text from `encoding` to UTF-8, unless a byte order mark names another one. Call it
    /// before the first read.
    pub fn set_text_encoding(&mut self, encoding: &'static encoding_rs::Encoding) {
        self.text_encoding = Some(encoding);
    }

    /// Returns whether the input is decompressed or transcoded. If so, the decoder reads ahead.
    pub fn is_transforming(&self) -> bool {
        self.is_transforming
    }

    /// Returns whether the input is an Avro container file. This is known after the first read.
    pub fn is_avro(&self) -> bool {
        self.is_avro
    }

    fn detect_layer(&mut self) -> io::Result<()> {
        let mut scratch = vec![0; PREFIX_BYTES];
        let agrees = |magic: &[u8], prefix: &[u8]| {
            magic.iter().zip(prefix).all(|(expected, byte)| expected == byte || *expected == b'?')
        };
        while SIGNATURES
            .iter()
            .any(|(magic, _)| magic.len() > self.prefix.len() && agrees(magic, &self.prefix))
        {
            match self.reader.read(&mut scratch)? {
                0 => break,
                count => self.prefix.extend_from_slice(&scratch[..count]),
            }
        }

        let (magic, encoding) = SIGNATURES
            .iter()
            .copied()
            .find(|(magic, _)| magic.len() <= self.prefix.len() && agrees(magic, &self.prefix))
            .unwrap_or((b"", Encoding::Utf8));
        // tar writes whole blocks, so its header arrives in one read.
        if matches!(
            self.prefix.get(TAR_MAGIC_AT..TAR_MAGIC_AT + 8),
            Some(b"ustar\x0000" | b"ustar  \0")
        ) {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "it is a tar archive; extract it with 'tar -xOf FILE'",
            ));
        }

        if matches!(encoding, Encoding::Gzip | Encoding::Zstd) {
            self.layers_left -= 1;
        } else {
            self.layers_left = 0;
        }
        if self.layers_left == 0 && !magic.is_empty() {
            self.text_encoding = None;
        }
        let skipped_len = match encoding {
            Encoding::AvroContainer => magic.len(),
            // UTF-8 bypasses the text decoder, because records may hold any bytes.
            Encoding::Utf8 => bom_len(&self.prefix),
            Encoding::Gzip | Encoding::Zstd | Encoding::Utf16 | Encoding::Unsupported(_) => 0,
        };
        self.prefix.drain(..skipped_len);
        self.is_transforming |= !matches!(encoding, Encoding::Utf8);
        self.is_avro = matches!(encoding, Encoding::AvroContainer);
        let rest = std::mem::replace(&mut self.reader, Box::new(io::empty()));
        let reader: Reader<'a> =
            Box::new(Cursor::new(std::mem::take(&mut self.prefix)).chain(rest));
        self.reader = match encoding {
            Encoding::Gzip => Box::new(MultiGzDecoder::new(reader)),
            Encoding::Zstd => Box::new(zstd::Decoder::new(reader)?),
            Encoding::AvroContainer => Box::new(ContainerReader::new(reader)),
            Encoding::Utf8 => reader,
            Encoding::Utf16 => Box::new(TextReader::new(reader, MALFORMED_UTF16)),
            Encoding::Unsupported(what) => {
                return Err(io::Error::new(ErrorKind::InvalidData, format!("it is {what}")));
            }
        };
        Ok(())
    }
}

impl Read for InputDecoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut read = || {
            while self.layers_left > 0 {
                self.detect_layer()?;
            }
            if let Some(encoding) = self.text_encoding.take() {
                let bytes = std::mem::replace(&mut self.reader, Box::new(io::empty()));
                let message = format!("it is not valid {}; check --encoding", encoding.name());
                self.reader = Box::new(TextReader::with_encoding(bytes, encoding, &message));
                self.is_transforming = true;
            }
            self.reader.read(buffer)
        };
        read().map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => {
                io::Error::new(ErrorKind::UnexpectedEof, "the compressed data is truncated")
            }
            _ => error,
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Alternates between one byte and `WouldBlock`.
    struct SlowPipe<'a>(&'a [u8], bool);

    impl Read for SlowPipe<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.1 = !self.1;
            if self.1 { Err(ErrorKind::WouldBlock.into()) } else { self.0.read(&mut buffer[..1]) }
        }
    }

    fn decode(input: &[u8]) -> Result<Vec<u8>, String> {
        let readers: [Reader<'_>; 2] = [Box::new(input), Box::new(SlowPipe(input, false))];
        let [fast, slow] = readers.map(|reader| {
            let mut decoder = InputDecoder::new(reader, true);
            let mut out = Vec::new();
            loop {
                match decoder.read_to_end(&mut out) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    result => return result.map(|_| out).map_err(|error| error.to_string()),
                }
            }
        });
        assert_eq!(fast, slow);
        fast
    }

    fn compressed(bytes: &[u8]) -> [Vec<u8>; 2] {
        let mut gzip = Vec::new();
        flate2::read::GzEncoder::new(bytes, flate2::Compression::fast())
            .read_to_end(&mut gzip)
            .unwrap();
        [gzip, zstd::encode_all(bytes, 1).unwrap()]
    }

    #[test]
    fn every_encoding_in_every_compression() {
        let text = "a:ä\n🪵\n";
        let marked = format!("\u{feff}{text}");
        let utf16 =
            |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for encoded in
            [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            for input in compressed(&encoded).into_iter().chain([encoded]) {
                assert_eq!(decode(&input), Ok(text.into()));
            }
        }
    }

    #[test]
    fn archives_are_rejected() {
        assert!(decode(b"BZh11AY&SY").unwrap_err().contains("bzip2"));
        for input in compressed(&[&[0; TAR_MAGIC_AT][..], b"ustar  \0"].concat()) {
            assert!(
                io::read_to_string(InputDecoder::new(Box::new(&input[..]), true))
                    .unwrap_err()
                    .to_string()
                    .contains("tar archive")
            );
        }
    }

    #[test]
    fn partial_signatures_pass_through() {
        for input in [&b""[..], b"P", b"PK\n", b"(", b"\x1f\x8b", b"\xef\xbb\n", b"\xff"] {
            assert_eq!(decode(input), Ok(input.into()));
        }
    }

    #[test]
    fn concatenated_and_damaged_streams() {
        for input in compressed(b"a\n") {
            assert_eq!(decode(&input.repeat(2)), Ok("a\na\n".into()));
            for len in 4..input.len() {
                assert!(decode(&input[..len]).unwrap_err().contains("truncated"), "{len}");
            }
        }
        for input in [&b"\xff\xfea\0b"[..], b"\xff\xfe\0\xd8a\0b\0"] {
            assert!(decode(input).unwrap_err().contains("not valid UTF-16"));
        }
    }
}
