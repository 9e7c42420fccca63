//! Searches eight bytes at a time in an integer (SWAR). For the short fields of JSON and CSV, this
//! is faster than a call to `memchr`.

/// Returns a word whose bytes are all `byte`.
#[inline(always)]
pub(crate) fn splat(byte: u8) -> u64 {
    u64::from_le_bytes([byte; 8])
}

/// Sets the top bit of each byte below `limit`, which is at most 128. A borrow can add false
/// matches, but only after a true one.
#[inline(always)]
pub(crate) fn bytes_below(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(splat(limit)) & !word & splat(0x80)
}

/// Returns the number of bytes before the first one whose top bit `matches` sets.
#[inline(always)]
pub(crate) fn len_before(bytes: &[u8], matches: impl Fn(u64) -> u64) -> usize {
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let found = matches(u64::from_le_bytes(*word));
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    words.len() * 8 + rest.iter().take_while(|byte| matches(u64::from(**byte)) & 0x80 == 0).count()
}

/// Returns the number of bytes before the first quote, backslash or control character.
#[inline(always)]
pub(crate) fn unescaped_len(bytes: &[u8]) -> usize {
    len_before(bytes, special_bytes)
}

/// Flipping one bit turns the quote into the space, right above the control characters.
#[inline(always)]
pub(crate) fn special_bytes(word: u64) -> u64 {
    bytes_below(word ^ splat(b'"' ^ b' '), b' ' + 1) | bytes_below(word ^ splat(b'\\'), 1)
}
