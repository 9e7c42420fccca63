//! Recognizes messages in the formats before Kafka 0.11 (magic 0 and 1), so that they are not
//! mistaken for corruption.

use std::io;

use crc_fast::{CrcAlgorithm, Digest};

use crate::types::limits;

/// The offset, length, CRC-32 and magic. The checksum covers the magic and everything after it.
const HEAD_LEN: usize = 17;
/// A message is read in chunks of this size, because its length field may be corrupt.
const CHUNK_BYTES: usize = 64 << 10;
/// How many consecutive corrupt messages may precede a valid one.
const DAMAGED_MAX: usize = 8;

/// Returns whether an old-format message with a valid checksum starts at `position` in a file, or
/// follows a few corrupt ones there.
///
/// `read_at` fills a buffer from a position and returns the number of bytes read, which is short
/// only at the end of the file. Only its errors are returned.
pub fn is_old_message(
    mut position: u64,
    read_at: impl Fn(u64, &mut [u8]) -> io::Result<usize>,
) -> io::Result<bool> {
    for _ in 0..=DAMAGED_MAX {
        let mut head = [0; HEAD_LEN];
        read_at(position, &mut head)?;
        let [.., l0, l1, l2, l3, c0, c1, c2, c3, 0 | 1] = head else { break };
        let length = u32::from_be_bytes([l0, l1, l2, l3]) as usize;
        let crc = u32::from_be_bytes([c0, c1, c2, c3]);
        let Some(mut left) = length
            .checked_sub(size_of_val(&crc))
            .filter(|len| (1..=limits::UNCOMPRESSED_BYTES_MAX).contains(len))
        else {
            break;
        };

        position += HEAD_LEN as u64 - 1;
        let mut digest = Digest::new(CrcAlgorithm::Crc32IsoHdlc);
        let mut chunk = vec![0; left.min(CHUNK_BYTES)];
        while left > 0 {
            chunk.truncate(left);
            let read_len = read_at(position, &mut chunk)?;
            if read_len < chunk.len() {
                return Ok(false);
            }
            digest.update(&chunk);
            position += chunk.len() as u64;
            left -= chunk.len();
        }
        if digest.finalize() == u64::from(crc) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_length_causes_no_large_allocation() {
        let mut file = [0; 116];
        file[8] = 0x3f;
        let read_at = |at: u64, into: &mut [u8]| {
            assert!(into.len() <= 1 << 20, "the buffer is too large for this file");
            io::Read::read(&mut file.get(at as usize..).unwrap_or_default(), into)
        };
        assert!(!is_old_message(0, read_at).expect("reads"));
    }
}
