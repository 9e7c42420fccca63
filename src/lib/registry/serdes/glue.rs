//! The bytes that AWS's serializers for Glue Schema Registry put before a payload.
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 | 3 |
//! | 1 | 0, or 5 if all that follows the UUID is compressed with zlib |
//! | 16 | The UUID of the schema version |
//! | 1 or more | Protobuf only: the message's position among the file's sorted names, as a varint |

use std::borrow::Cow;
use std::cell::RefCell;
use std::io::Write as _;

use flate2::write::ZlibEncoder;
use flate2::{Compression, Decompress, FlushDecompress, Status};
use prost_reflect::prost::{decode_length_delimiter, encode_length_delimiter};

use super::RecordPart;
use super::payload::PayloadCodec;
use crate::registry::{Guid, RegistryClient};
use crate::schema::DataError;

pub(super) const MAGIC: u8 = 3;
pub(super) const PLAIN: u8 = 0;
pub(super) const ZLIB: u8 = 5;
/// The first byte of a zlib stream with the default window (RFC 1950).
const DEFLATE: u8 = 0x78;
const HEADER_LEN: usize = 18;
/// zlib expands up to a thousand times.
const INFLATED_BYTES_MAX: usize = 64 << 20;

thread_local! {
    /// Creating the state takes longer than inflating a small record.
    static INFLATER: RefCell<Decompress> = RefCell::new(Decompress::new(true));
}

impl RecordPart {
    /// Like [`RecordPart::subject`]. AWS's serializers name the schema of values after the topic.
    pub fn subject_in(self, registry: &RegistryClient, topic: &str) -> String {
        if registry.is_glue() && self == RecordPart::Value {
            topic.to_owned()
        } else {
            self.subject(topic)
        }
    }
}

/// Returns whether a key or a value starts as Glue's do. Other binary data can start with the same
/// two bytes, so the UUID must have a version and the variant of RFC 9562.
#[inline]
pub fn has_glue_header(bytes: &[u8]) -> bool {
    let [MAGIC, PLAIN | ZLIB, rest @ ..] = bytes else { return false };
    rest.first_chunk::<16>().is_some_and(|uuid| matches!(uuid[6] >> 4, 1..=8) && uuid[8] >> 6 == 2)
}

/// Returns whether a key or a value has Glue's header, and then the start of a zlib stream.
#[inline]
pub fn has_glue_zlib(bytes: &[u8]) -> bool {
    is_compressed(bytes, None) && has_glue_header(bytes) && bytes.get(HEADER_LEN) == Some(&DEFLATE)
}

/// Returns the prefix of an uncompressed payload of the codec's message.
pub(super) fn write(id: Guid, codec: &PayloadCodec) -> Vec<u8> {
    let mut prefix = vec![MAGIC, PLAIN];
    prefix.extend(id.0);
    if let Some(selected) = codec.schema.message_indexes() {
        let position = codec.messages_by_name.iter().position(|indexes| indexes == selected);
        let position = position.expect("the selected message is in its file");
        encode_length_delimiter(position, &mut prefix).expect("a Vec grows as needed");
    }
    prefix
}

/// Consumes the position of a Protobuf message, and returns its indexes as Confluent counts them.
pub(super) fn take_indexes(
    input: &mut &[u8],
    codec: &PayloadCodec,
) -> Result<Vec<usize>, DataError> {
    let position = decode_length_delimiter(input).ok();
    let indexes = position.and_then(|position| codec.messages_by_name.get(position));
    indexes
        .cloned()
        .ok_or_else(|| DataError::new("the index of a message of the schema", "other bytes"))
}

#[inline]
pub(super) fn is_compressed(bytes: &[u8], header: Option<&[u8]>) -> bool {
    bytes.starts_with(&[MAGIC, ZLIB]) && bytes.len() >= HEADER_LEN && header.is_none()
}

/// Returns a compressed record as it would be without compression, and any other as it is.
#[inline]
pub(super) fn inflate<'a>(
    bytes: &'a [u8],
    header: Option<&[u8]>,
) -> Result<Cow<'a, [u8]>, DataError> {
    if !is_compressed(bytes, header) {
        return Ok(Cow::Borrowed(bytes));
    }
    INFLATER.with_borrow_mut(|inflater| inflate_with(inflater, bytes)).map(Cow::Owned)
}

/// Appends the compressed form of an uncompressed record.
pub(super) fn deflate(record: &[u8], out: &mut Vec<u8>) {
    out.extend([MAGIC, ZLIB]);
    out.extend_from_slice(&record[2..HEADER_LEN]);
    let mut encoder = ZlibEncoder::new(out, Compression::default());
    encoder.write_all(&record[HEADER_LEN..]).expect("a Vec grows as needed");
    encoder.finish().expect("a Vec grows as needed");
}

fn inflate_with(inflater: &mut Decompress, bytes: &[u8]) -> Result<Vec<u8>, DataError> {
    let invalid = |found: &str| DataError::new("a payload that is compressed with zlib", found);
    let (prefix, stream) = bytes.split_at(HEADER_LEN);
    let mut record = prefix.to_vec();
    record[1] = PLAIN;
    inflater.reset(true);
    loop {
        let inflated_len = record.len() - HEADER_LEN;
        // One byte more than the limit shows that it is exceeded.
        let free_len = (inflated_len + 2 * bytes.len()).min(INFLATED_BYTES_MAX + 1 - inflated_len);
        record.reserve_exact(free_len);
        let rest = &stream[inflater.total_in() as usize..];
        let status = inflater.decompress_vec(rest, &mut record, FlushDecompress::None);
        let status = status.map_err(|_| invalid("other bytes"))?;
        if record.len() - HEADER_LEN > INFLATED_BYTES_MAX {
            let expected = format!("at most {} MiB after decompression", INFLATED_BYTES_MAX >> 20);
            return Err(DataError::new(expected, "more"));
        }
        match status {
            Status::StreamEnd if inflater.total_in() == stream.len() as u64 => return Ok(record),
            Status::StreamEnd => return Err(invalid("further bytes after it")),
            Status::Ok | Status::BufError if record.len() < record.capacity() => {
                return Err(invalid("only a part of one"));
            }
            Status::Ok | Status::BufError => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compressed(payload: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let record = [&[MAGIC, PLAIN][..], &[7; 16], payload].concat();
        let mut out = Vec::new();
        deflate(&record, &mut out);
        (record, out)
    }

    fn error_of(bytes: &[u8]) -> String {
        inflate(bytes, None).expect_err("is invalid").to_string()
    }

    #[test]
    fn inflating_stops_at_the_limit() {
        for len in [0, 1, 1000, INFLATED_BYTES_MAX] {
            let (record, bytes) = compressed(&vec![0; len]);
            assert!(inflate(&bytes, None).is_ok_and(|inflated| *inflated == *record), "{len}");
        }
        let (_, bytes) = compressed(&vec![0; INFLATED_BYTES_MAX + 1]);
        assert!(error_of(&bytes).contains("at most 64 MiB"));
    }

    #[test]
    fn damaged_stream_is_an_error() {
        let (_, mut bytes) = compressed(b"some payload");
        for len in HEADER_LEN..bytes.len() {
            assert!(error_of(&bytes[..len]).contains("only a part"), "{len}");
        }
        assert!(error_of(&[&bytes[..], b"x"].concat()).contains("further bytes"));
        *bytes.last_mut().expect("has a checksum") ^= 1;
        assert!(error_of(&bytes).contains("other bytes"));
    }

    #[test]
    fn little_endian_number_is_no_header() {
        assert!(!has_glue_header(&[&3_u64.to_le_bytes()[..], &[0; 24]].concat()));
    }
}
