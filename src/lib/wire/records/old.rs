//! Messages of magic 0 and 1, as Kafka wrote them before 0.11. Owns whether one is whole, so that nobody takes it for damage; must never know
//! what is in it.

use std::io;

use crate::types::limits;

/// Offset, length, CRC-32, and the magic, with which what the checksum is over begins.
const HEAD_LEN: usize = 17;

/// Whether such a message with a right checksum begins at `position` of a file. `read_at` fills a buffer from a position on, as far as the
/// file goes, and says how far that was; its errors are the only ones.
pub fn is_old_message(position: u64, read_at: impl Fn(u64, &mut [u8]) -> io::Result<usize>) -> io::Result<bool> {
    let mut head = [0; HEAD_LEN];
    read_at(position, &mut head)?;
    let [.., l0, l1, l2, l3, c0, c1, c2, c3, 0 | 1] = head else { return Ok(false) };
    let (length, crc) = (u32::from_be_bytes([l0, l1, l2, l3]) as usize, u32::from_be_bytes([c0, c1, c2, c3]));
    let Some(checked_len) = length.checked_sub(size_of_val(&crc)).filter(|len| (1..=limits::UNCOMPRESSED_BYTES_MAX).contains(len)) else {
        return Ok(false);
    };
    let mut checked = vec![0; checked_len];
    Ok(read_at(position + HEAD_LEN as u64 - 1, &mut checked)? == checked_len && crc_fast::crc32_iso_hdlc(&checked) == crc)
}
