//! Compresses and decompresses the records of a batch, with a limit on the memory that
//! decompression takes.
//!
//! Producers send Snappy either raw or in the framing of the Java library (xerial). klog reads both
//! and writes the latter: the magic `82 53 4e 41 50 50 59 00`, the version and the lowest
//! compatible version (both i32, 1), then blocks of an i32 length and raw Snappy data.

use std::io::{self, Read, Write};

use super::{Compression, RecordError, lz4, zstandard};
use crate::types::limits;

const XERIAL_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const XERIAL_HEADER_LEN: usize = 16;
/// Block size of the Java library.
const XERIAL_BLOCK_LEN: usize = 32 << 10;

/// Compresses `bytes` and appends the result to `out`. `level` is clamped to the codec's range, and
/// `None` selects its default.
pub fn compress(compression: Compression, level: Option<i32>, bytes: &[u8], out: &mut Vec<u8>) {
    match compression {
        Compression::None => out.extend_from_slice(bytes),
        Compression::Gzip => {
            let level =
                level.and_then(|level| u32::try_from(level).ok()).map_or(6, |level| level.min(9));
            let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::new(level));
            encoder.write_all(bytes).expect("writing to memory does not fail");
            encoder.try_finish().expect("writing to memory does not fail");
        }
        Compression::Snappy => compress_snappy(bytes, out),
        Compression::Lz4 => {
            use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
            let info =
                FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(info, out);
            encoder.write_all(bytes).expect("writing to memory does not fail");
            // Otherwise a single block gets a content size, which the usual header lacks.
            encoder.flush().expect("writing to memory does not fail");
            encoder.finish().expect("writing to memory does not fail");
        }
        Compression::Zstd => zstandard::compress(level, bytes, out),
    }
}

fn compress_snappy(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&XERIAL_MAGIC);
    out.extend_from_slice(&1i32.to_be_bytes());
    out.extend_from_slice(&1i32.to_be_bytes());
    let mut encoder = snap::raw::Encoder::new();
    for block in bytes.chunks(XERIAL_BLOCK_LEN) {
        let start = out.len() + 4;
        out.resize(start + snap::raw::max_compress_len(block.len()), 0);
        let output = out.get_mut(start..).unwrap_or_default();
        let written =
            encoder.compress(block, output).expect("the buffer is as large as snappy can need");
        out.truncate(start + written);
        let length = u32::try_from(written).expect("a block is small").to_be_bytes();
        out.get_mut(start - 4..start).unwrap_or_default().copy_from_slice(&length);
    }
}

/// Decompresses `bytes`. The output is limited to `bytes_max`, and to
/// `limits::UNCOMPRESSED_BYTES_MAX`.
///
/// A size that a header declares is trusted only up to a small multiple of the input. Further
/// memory is allocated as output is produced.
///
/// If memory runs out, the error is [`RecordError::TooLarge`] with a `bytes_max` below the
/// requested one.
pub fn decompress(
    compression: Compression,
    bytes: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, RecordError> {
    let bytes_max = bytes_max.min(limits::UNCOMPRESSED_BYTES_MAX);
    let malformed = RecordError::BadCompression { codec: compression };
    match compression {
        Compression::None if bytes.len() > bytes_max => Err(RecordError::TooLarge { bytes_max }),
        Compression::None => Ok(bytes.to_vec()),
        Compression::Gzip => {
            read_all(flate2::bufread::MultiGzDecoder::new(bytes), bytes.len(), bytes_max, malformed)
        }
        Compression::Snappy => decompress_snappy(bytes, bytes_max, malformed),
        Compression::Lz4 => {
            if let Some(out) = lz4::decompress_usual(bytes, bytes_max) {
                return Ok(out);
            }
            let decoder = lz4_flex::frame::FrameDecoder::new(bytes);
            read_all(decoder, bytes.len(), bytes_max, malformed)
        }
        Compression::Zstd => zstandard::decompress(bytes, bytes_max),
    }
}

fn read_all(
    reader: impl Read,
    compressed_len: usize,
    bytes_max: usize,
    malformed: RecordError,
) -> Result<Vec<u8>, RecordError> {
    // Reserve space for a typical compression ratio.
    let mut out = Vec::new();
    // If this estimate does not fit, the actual size still may.
    let _ = out.try_reserve_exact(compressed_len.saturating_mul(4).min(bytes_max));
    let limit = u64::try_from(bytes_max).unwrap_or(u64::MAX).saturating_add(1);
    if let Err(error) = reader.take(limit).read_to_end(&mut out) {
        return Err(if error.kind() == io::ErrorKind::OutOfMemory {
            RecordError::TooLarge { bytes_max: out.len().min(bytes_max) }
        } else {
            malformed
        });
    }
    if out.len() > bytes_max {
        return Err(RecordError::TooLarge { bytes_max });
    }
    Ok(out)
}

fn decompress_snappy(
    bytes: &[u8],
    bytes_max: usize,
    malformed: RecordError,
) -> Result<Vec<u8>, RecordError> {
    let mut out = Vec::new();
    if !bytes.starts_with(&XERIAL_MAGIC) {
        decompress_snappy_block(bytes, &mut out, bytes_max, malformed)?;
        return Ok(out);
    }
    let mut rest = bytes.get(XERIAL_HEADER_LEN..).ok_or(malformed)?;
    while !rest.is_empty() {
        // Streams may be concatenated. The magic cannot be mistaken for a block length, which never
        // starts with 0x82.
        if rest.starts_with(&XERIAL_MAGIC) {
            rest = rest.get(XERIAL_HEADER_LEN..).ok_or(malformed)?;
            continue;
        }
        let (length, tail) = rest.split_first_chunk::<4>().ok_or(malformed)?;
        let length = usize::try_from(i32::from_be_bytes(*length)).map_err(|_| malformed)?;
        let (block, tail) = tail.split_at_checked(length).ok_or(malformed)?;
        decompress_snappy_block(block, &mut out, bytes_max, malformed)?;
        rest = tail;
    }
    Ok(out)
}

/// Snappy's highest compression ratio: a copy of 64 bytes is encoded in three.
const SNAPPY_RATIO_MAX: usize = 22;

fn decompress_snappy_block(
    block: &[u8],
    out: &mut Vec<u8>,
    bytes_max: usize,
    malformed: RecordError,
) -> Result<(), RecordError> {
    let length = snap::raw::decompress_len(block).map_err(|_| malformed)?;
    if length > block.len().saturating_mul(SNAPPY_RATIO_MAX) {
        return Err(malformed);
    }
    let start = out.len();
    if length > bytes_max - start {
        return Err(RecordError::TooLarge { bytes_max });
    }
    out.try_reserve(length).map_err(|_| RecordError::TooLarge { bytes_max: start })?;
    out.resize(start + length, 0);
    let output = out.get_mut(start..).unwrap_or_default();
    snap::raw::Decoder::new().decompress(block, output).map_err(|_| malformed)?;
    Ok(())
}
