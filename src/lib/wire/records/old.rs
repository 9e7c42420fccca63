//! Messages of magic 0 and 1, as Kafka wrote them before 0.11. Owns whether one is whole, so that nobody takes it for damage; must never know
//! what is in it.

use std::io;

use crc_fast::{CrcAlgorithm, Digest};

use crate::types::limits;

/// Offset, length, CRC-32, and the magic, with which what the checksum is over begins.
const HEAD_LEN: usize = 17;
/// So much of a message is read at a time: its length may be garbage.
const PIECE_BYTES: usize = 64 << 10;
/// So many in a row may be damaged before a whole one.
const DAMAGED_MAX: usize = 8;

/// Whether such a message with a right checksum begins at `position` of a file, or behind a few there that have a wrong one. `read_at` fills a
/// buffer from a position on, as far as the file goes, and says how far that was; its errors are the only ones.
pub fn is_old_message(mut position: u64, read_at: impl Fn(u64, &mut [u8]) -> io::Result<usize>) -> io::Result<bool> {
    for _ in 0..=DAMAGED_MAX {
        let mut head = [0; HEAD_LEN];
        read_at(position, &mut head)?;
        let [.., l0, l1, l2, l3, c0, c1, c2, c3, 0 | 1] = head else { break };
        let (length, crc) = (u32::from_be_bytes([l0, l1, l2, l3]) as usize, u32::from_be_bytes([c0, c1, c2, c3]));
        let Some(mut left) = length.checked_sub(size_of_val(&crc)).filter(|len| (1..=limits::UNCOMPRESSED_BYTES_MAX).contains(len)) else {
            break;
        };
        position += HEAD_LEN as u64 - 1;
        let (mut digest, mut piece) = (Digest::new(CrcAlgorithm::Crc32IsoHdlc), vec![0; left.min(PIECE_BYTES)]);
        while 0 < left {
            piece.truncate(left);
            if read_at(position, &mut piece)? < piece.len() {
                return Ok(false);
            }
            digest.update(&piece);
            (position, left) = (position + piece.len() as u64, left - piece.len());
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
    fn a_length_is_not_taken_at_its_word() {
        let mut file = [0; 116];
        file[8] = 0x3f;
        let read_at = |at: u64, into: &mut [u8]| {
            assert!(into.len() <= 1 << 20, "so much memory for so short a file");
            io::Read::read(&mut file.get(at as usize..).unwrap_or_default(), into)
        };
        assert!(!is_old_message(0, read_at).expect("reads"));
    }
}
