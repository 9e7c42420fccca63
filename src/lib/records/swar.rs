//! Searches eight bytes at a time in an integer (SWAR). For the short fields of JSON and CSV, this
//! is faster than a call to `memchr`.

/// Returns a word whose bytes are all `byte`.
#[inline(always)]
pub(super) fn splat(byte: u8) -> u64 {
    u64::from_le_bytes([byte; 8])
}

/// Sets the top bit of each byte below `limit`, which is at most 128. A borrow can add false
/// matches, but only after a true one.
#[inline(always)]
pub(super) fn bytes_below(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(splat(limit)) & !word & splat(0x80)
}

/// Returns the number of bytes before the first one whose top bit `matches` sets.
#[inline(always)]
pub(super) fn len_before(bytes: &[u8], matches: impl Fn(u64) -> u64) -> usize {
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let found = matches(u64::from_le_bytes(*word));
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    words.len() * 8 + rest.iter().take_while(|byte| matches(u64::from(**byte)) & 0x80 == 0).count()
}
