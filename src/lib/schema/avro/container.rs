//! Converts an Avro object container file to JSON lines, one block at a time.
//!
//! The format is described under "Object Container Files" in the Avro specification.

use std::io::{self, Cursor, ErrorKind, Read};

use super::AvroSchema;
use super::decode::decode_first;
use super::input::InvalidUtf8;
use crate::schema::Fields;
use crate::schema::Origin;
use crate::schema::error::excerpt;

const MAGIC: &[u8] = b"Obj\x01";
/// The limit for the JSON of a container that is a record's key or value.
const VALUE_JSON_BYTES_MAX: usize = 64 << 20;
const SYNC_BYTES: usize = 16;
/// The limit for the header, and for a block before and after decompression.
const BLOCK_BYTES_MAX: usize = 256 << 20;
/// Records can be empty, so the size of a block does not limit their number.
const BLOCK_RECORDS_MAX: usize = 1 << 28;
const READ_BYTES: usize = 64 << 10;

/// Reads a container file, after its four magic bytes, as one line of JSON for each record.
///
/// The inner reader may fail with [`ErrorKind::WouldBlock`] at any point. The read can then be
/// retried.
pub struct ContainerReader<R> {
    reader: R,
    /// The bytes that were read but do not yet form a complete header or block.
    unparsed: Vec<u8>,
    header: Option<Header>,
    block: Block,
    records_count: u64,
    invalid_utf8: InvalidUtf8,
    lines: Cursor<Vec<u8>>,
}

struct Header {
    schema: AvroSchema,
    codec: Codec,
    sync_marker: Vec<u8>,
}

#[derive(Clone, Copy)]
enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

/// A decompressed block.
#[derive(Default)]
struct Block {
    data: Vec<u8>,
    position: usize,
    records_left: usize,
}

enum ParseError {
    Incomplete,
    Invalid(String),
}

impl<R: Read> ContainerReader<R> {
    /// Wraps a reader that is positioned after the magic bytes.
    pub fn new(reader: R) -> ContainerReader<R> {
        ContainerReader {
            reader,
            unparsed: Vec::new(),
            header: None,
            block: Block::default(),
            records_count: 0,
            invalid_utf8: InvalidUtf8::Reject,
            lines: Cursor::default(),
        }
    }

    /// Decodes the next record into `lines`, or parses the next header or block.
    fn advance(&mut self) -> Result<(), ParseError> {
        let mut input = Input(&self.unparsed);
        match &self.header {
            Some(header) if self.block.records_left > 0 => {
                let mut line = std::mem::take(&mut self.lines).into_inner();
                line.clear();
                let decoded = decode_first(
                    &header.schema,
                    &Fields::All,
                    &self.block.data[self.block.position..],
                    self.invalid_utf8,
                    &mut line,
                );
                self.block.position +=
                    decoded.map_err(|error| invalid(format!("a record is corrupt: {error}")))?;
                self.block.records_left -= 1;
                self.records_count += 1;
                line.push(b'\n');
                self.lines = Cursor::new(line);
                return Ok(());
            }
            Some(_) if self.block.position < self.block.data.len() => {
                return Err(invalid("a block has data after its last record"));
            }
            Some(header) => self.block = input.block(header)?,
            None => self.header = Some(input.header()?),
        }

        let consumed = self.unparsed.len() - input.0.len();
        self.unparsed.drain(..consumed);
        Ok(())
    }

    /// Returns false at the end of the input.
    fn fill(&mut self) -> io::Result<bool> {
        let mut chunk = vec![0; READ_BYTES];
        let count = self.reader.read(&mut chunk)?;
        self.unparsed.extend_from_slice(&chunk[..count]);
        Ok(count > 0)
    }

    fn error(&self, reason: &str) -> io::Error {
        let position = if self.records_count == 0 {
            String::new()
        } else {
            format!(" after record {}", self.records_count)
        };
        io::Error::new(ErrorKind::InvalidData, format!("Avro container file{position}: {reason}"))
    }
}

impl<R: Read> Read for ContainerReader<R> {
    /// Returns the records of at most one block, so that an error in the next one cannot lose them.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        loop {
            count += self.lines.read(&mut buffer[count..])?;
            if count == buffer.len() || (count > 0 && self.block.records_left == 0) {
                return Ok(count);
            }
            match self.advance() {
                Ok(()) => {}
                // The next call meets the same error.
                Err(_) if count > 0 => return Ok(count),
                Err(ParseError::Invalid(reason)) => return Err(self.error(&reason)),
                Err(ParseError::Incomplete) if self.unparsed.len() > BLOCK_BYTES_MAX => {
                    return Err(self.error(&too_large()));
                }
                Err(ParseError::Incomplete) => {
                    let has_more = self.fill()?;
                    if !has_more {
                        let is_complete = self.header.is_some() && self.unparsed.is_empty();
                        return if is_complete {
                            Ok(0)
                        } else {
                            Err(self.error("the file is truncated"))
                        };
                    }
                }
            }
        }
    }
}

/// Converts a container that is a record's key or value to one line of JSON: its only record, or
/// else an array of its records. Returns `None` if `bytes` do not start like a container.
pub(crate) fn decode_container(bytes: &[u8]) -> Option<io::Result<Vec<u8>>> {
    bytes.strip_prefix(MAGIC).map(read_to_json)
}

fn read_to_json(after_magic: &[u8]) -> io::Result<Vec<u8>> {
    let mut reader =
        ContainerReader { invalid_utf8: InvalidUtf8::Replace, ..ContainerReader::new(after_magic) };
    let mut json = Vec::new();
    reader.by_ref().take(VALUE_JSON_BYTES_MAX as u64 + 1).read_to_end(&mut json)?;
    if json.len() > VALUE_JSON_BYTES_MAX {
        let limit_mib = VALUE_JSON_BYTES_MAX >> 20;
        return Err(reader.error(&format!("its records expand to more than {limit_mib} MiB")));
    }
    json.pop();
    if reader.records_count == 1 {
        return Ok(json);
    }
    let items: Vec<&[u8]> = json.split(|byte| *byte == b'\n').collect();
    Ok([&b"["[..], &items.join(&b','), b"]"].concat())
}

/// The unparsed part of a header or a block.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn header(&mut self) -> Result<Header, ParseError> {
        let mut schema = &b""[..];
        let mut codec = &b"null"[..];
        loop {
            let count = self.long()?;
            if count == 0 {
                break;
            }
            if count < 0 {
                let _block_bytes = self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                let key = self.bytes()?;
                let value = self.bytes()?;
                match key {
                    b"avro.schema" => schema = value,
                    b"avro.codec" => codec = value,
                    _ => {}
                }
            }
        }

        let sync_marker = self.take(SYNC_BYTES)?.to_vec();
        let codec = match codec {
            b"null" => Codec::Null,
            b"deflate" => Codec::Deflate,
            b"snappy" => Codec::Snappy,
            b"zstandard" => Codec::Zstandard,
            other => {
                let name = excerpt(&String::from_utf8_lossy(other));
                return Err(invalid(format!(
                    "the codec '{name}' is not supported; rewrite the file with deflate, snappy \
                     or zstandard"
                )));
            }
        };

        let schema = AvroSchema::parse(&String::from_utf8_lossy(schema), &[], Origin::Registered);
        Ok(Header {
            schema: schema.map_err(|error| invalid(format!("the schema is invalid: {error}")))?,
            codec,
            sync_marker,
        })
    }

    fn block(&mut self, header: &Header) -> Result<Block, ParseError> {
        let count = usize::try_from(self.long()?).ok().filter(|count| *count <= BLOCK_RECORDS_MAX);
        let records_left = count.ok_or_else(|| invalid("a block has an invalid record count"))?;
        let compressed = self.bytes()?;
        if self.take(SYNC_BYTES)? != header.sync_marker {
            return Err(invalid("a block does not end in the sync marker"));
        }
        let data = header
            .codec
            .decompress(compressed)
            .map_err(|error| invalid(format!("cannot decompress a block: {error}")))?;
        Ok(Block { data, position: 0, records_left })
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], ParseError> {
        self.0.split_off(..len).ok_or(ParseError::Incomplete)
    }

    fn long(&mut self) -> Result<i64, ParseError> {
        let mut zigzag = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.take(1)?[0];
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err(invalid("a number has more than 64 bits"))
    }

    fn bytes(&mut self) -> Result<&'a [u8], ParseError> {
        match usize::try_from(self.long()?) {
            Ok(len) if len <= BLOCK_BYTES_MAX => self.take(len),
            Ok(_) => Err(invalid(too_large())),
            Err(_) => Err(invalid("a length is negative")),
        }
    }
}

impl Codec {
    fn decompress(self, block: &[u8]) -> io::Result<Vec<u8>> {
        let read = |decoder: &mut dyn Read| {
            let mut data = Vec::new();
            let len = decoder.take(BLOCK_BYTES_MAX as u64 + 1).read_to_end(&mut data)?;
            if len > BLOCK_BYTES_MAX { Err(io::Error::other(too_large())) } else { Ok(data) }
        };
        match self {
            Codec::Null => Ok(block.to_vec()),
            Codec::Deflate => read(&mut flate2::read::DeflateDecoder::new(block)),
            Codec::Zstandard => read(&mut zstd::Decoder::new(block)?),
            Codec::Snappy => {
                let (compressed, checksum) = block
                    .split_last_chunk()
                    .ok_or_else(|| io::Error::other("the checksum is missing"))?;
                if snap::raw::decompress_len(compressed)? > BLOCK_BYTES_MAX {
                    return Err(io::Error::other(too_large()));
                }
                let data = snap::raw::Decoder::new().decompress_vec(compressed)?;
                let mut crc = flate2::Crc::new();
                crc.update(&data);
                if crc.sum() == u32::from_be_bytes(*checksum) {
                    Ok(data)
                } else {
                    Err(io::Error::other("the checksum does not match"))
                }
            }
        }
    }
}

fn invalid(reason: impl Into<String>) -> ParseError {
    ParseError::Invalid(reason.into())
}

fn too_large() -> String {
    format!("a block is larger than the limit of {} MiB", BLOCK_BYTES_MAX >> 20)
}
