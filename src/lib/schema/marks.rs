//! Carries bytes that are not UTF-8 through JSON, so that an edit of one field keeps them in others.
//!
//! Each such byte becomes a mark: one of the last 128 code points, which are for private use. A
//! string that has one of those already gets a mark for each of its bytes, so nothing is ambiguous.

use std::borrow::Cow;

/// The mark of a byte is this code point plus the byte, which is at least 0x80.
const BASE: u32 = 0x10_ff00;
/// The first byte of every mark in UTF-8.
const LEAD: u8 = 0xf4;

/// Returns the text with marks.
pub(super) fn mark(bytes: &[u8]) -> Cow<'_, str> {
    if !may_have_marks(bytes)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return text.into();
    }
    let mark_of = |byte: &u8| char::from_u32(BASE + u32::from(*byte));
    let mut marked = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if byte_of(character).is_some() {
                marked.extend(character.to_string().as_bytes().iter().filter_map(mark_of));
            } else {
                marked.push(character);
            }
        }
        marked.extend(chunk.invalid().iter().filter_map(mark_of));
    }
    marked.into()
}

/// Returns the bytes that marked text stands for.
pub fn unmark(marked: &[u8]) -> Cow<'_, [u8]> {
    if !may_have_marks(marked) {
        return marked.into();
    }
    let mut bytes = Vec::with_capacity(marked.len());
    for chunk in marked.utf8_chunks() {
        for character in chunk.valid().chars() {
            match byte_of(character) {
                Some(byte) => bytes.push(byte),
                None => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        bytes.extend_from_slice(chunk.invalid());
    }
    bytes.into()
}

/// Returns false if the text certainly has no mark.
pub fn may_have_marks(text: &[u8]) -> bool {
    text.contains(&LEAD)
}

fn byte_of(character: char) -> Option<u8> {
    u8::try_from(u32::from(character).checked_sub(BASE)?).ok().filter(|byte| !byte.is_ascii())
}
