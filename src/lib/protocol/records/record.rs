//! Decodes the records of a batch without copying keys or values, and encodes varints.
//!
//! | Field | Encoding |
//! |---|---|
//! | length | Varint: the number of bytes after it |
//! | attributes | 1 byte, unused |
//! | timestamp delta | 64-bit varint |
//! | offset delta | Varint |
//! | key | Varint length (-1 is null), then the bytes |
//! | value | Like the key |
//! | headers | Varint count, then a key and a nullable value for each |
//!
//! Varints use zigzag encoding: 0, -1, 1, -2 become 0, 1, 2, 3.

use super::RecordError;

/// One record, borrowed from its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The timestamp relative to the batch's base timestamp.
    pub timestamp_delta: i64,
    /// The offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// The key. `None` is null, which differs from empty.
    pub key: Option<&'a [u8]>,
    /// The value. In a compacted topic, `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers in order, including repeated keys.
    pub headers: Headers<'a>,
}

/// One header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The key, which need not be unique. Kafka defines it as a string, but it is not validated as
    /// UTF-8.
    pub key: &'a [u8],
    /// The value; `None` is null.
    pub value: Option<&'a [u8]>,
}

/// An iterator over the headers of a record, which have already been validated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Headers<'a> {
    remaining: i32,
    bytes: &'a [u8],
}

impl Headers<'_> {
    /// Returns the number of remaining headers.
    pub fn count(&self) -> usize {
        usize::try_from(self.remaining).unwrap_or(0)
    }

    /// Returns whether no headers remain.
    pub fn is_empty(&self) -> bool {
        self.remaining <= 0
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = Header<'a>;

    fn next(&mut self) -> Option<Header<'a>> {
        if self.is_empty() {
            return None;
        }
        self.remaining -= 1;
        let mut cursor = Cursor { bytes: self.bytes };
        let header = cursor.header();
        self.bytes = cursor.bytes;
        header
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (Headers::count(self), Some(Headers::count(self)))
    }
}

/// An iterator that validates and decodes uncompressed records without allocating.
#[derive(Clone, Debug)]
pub struct RecordIter<'a> {
    cursor: Cursor<'a>,
    index: i32,
    records_count: i32,
    ended: bool,
}

impl<'a> RecordIter<'a> {
    pub(super) fn new(bytes: &'a [u8], records_count: i32) -> RecordIter<'a> {
        RecordIter { cursor: Cursor { bytes }, index: 0, records_count, ended: false }
    }
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = Result<Record<'a>, RecordError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        if self.index >= self.records_count {
            self.ended = true;
            let is_complete = self.cursor.bytes.is_empty() && self.records_count >= 0;
            return if is_complete {
                None
            } else {
                Some(Err(RecordError::BadCount { records_count: self.records_count }))
            };
        }
        let index = self.index;
        self.index += 1;
        let record = self.cursor.record();
        self.ended = record.is_none();
        Some(record.ok_or(RecordError::BadRecord { index }))
    }
}

/// Returns whether `bytes`, a prefix of a batch's uncompressed records, ends inside a key, value or
/// header.
pub fn ends_inside_field(bytes: &[u8], records_count: i32) -> bool {
    let mut cursor = Cursor { bytes };
    for _ in 0..records_count {
        let before = cursor.clone();
        if cursor.record().is_none() {
            return before.ends_inside_field() == Some(true);
        }
    }
    false
}

/// The unread part of a buffer. Its methods return `None` if the input is malformed.
///
/// The methods on the path of a record are always inlined. A call would force the cursor into
/// memory, and each field would then wait for the previous field's store.
#[derive(Clone, Debug)]
struct Cursor<'a> {
    bytes: &'a [u8],
}

impl<'a> Cursor<'a> {
    #[inline(always)]
    fn record(&mut self) -> Option<Record<'a>> {
        let length = usize::try_from(self.varint()?).ok()?;
        let mut body = Cursor { bytes: self.take(length)? };
        body.take(1)?;
        let timestamp_delta = body.varlong()?;
        let offset_delta = body.varint()?;
        let key = body.nullable()?;
        let value = body.nullable()?;
        let remaining = body.varint()?;
        if remaining < 0 {
            return None;
        }
        let headers = Headers { remaining, bytes: body.bytes };
        for _ in 0..remaining {
            body.header()?;
        }
        // Kafka rejects a record that is longer than its fields (`DefaultRecord.readFrom`).
        body.bytes.is_empty().then_some(Record {
            timestamp_delta,
            offset_delta,
            key,
            value,
            headers,
        })
    }

    /// For an incomplete record, returns whether a field extends past the end of the input but
    /// stays within the record's length.
    fn ends_inside_field(mut self) -> Option<bool> {
        let length = usize::try_from(self.varint()?).ok()?;
        let missing_len = length.checked_sub(self.bytes.len())?;
        self.take(1)?;
        self.varlong()?;
        self.varint()?;
        let mut field = 0;
        let mut fields_count = 2;
        while field < fields_count {
            let field_len = usize::try_from(self.varint()?).unwrap_or(0);
            if self.take(field_len).is_none() {
                return Some(field_len - self.bytes.len() <= missing_len);
            }
            field += 1;
            if field == 2 {
                fields_count += 2 * i64::from(self.varint()?);
            }
        }
        None
    }

    #[inline(always)]
    fn header(&mut self) -> Option<Header<'a>> {
        let key_len = usize::try_from(self.varint()?).ok()?;
        Some(Header { key: self.take(key_len)?, value: self.nullable()? })
    }

    #[inline(always)]
    fn take(&mut self, n: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.bytes.split_at_checked(n)?;
        self.bytes = rest;
        Some(taken)
    }

    /// Reads length-prefixed bytes. As in Kafka, any negative length is null.
    #[inline(always)]
    fn nullable(&mut self) -> Option<Option<&'a [u8]>> {
        match usize::try_from(self.varint()?) {
            Ok(n) => self.take(n).map(Some),
            Err(_) => Some(None),
        }
    }

    #[inline(always)]
    fn varint(&mut self) -> Option<i32> {
        let raw = u32::try_from(self.raw(5)?).ok()?;
        Some((raw >> 1) as i32 ^ -((raw & 1) as i32))
    }

    #[inline(always)]
    fn varlong(&mut self) -> Option<i64> {
        Some(unzigzag(self.raw(10)?))
    }

    /// An unsigned varint of at most `len_max` bytes that fits 64 bits.
    #[inline(always)]
    fn raw(&mut self, len_max: u32) -> Option<u64> {
        let (value, rest) = match self.bytes {
            [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
            [low, high @ ..0x80, rest @ ..] => {
                (u64::from(low & 0x7f) | u64::from(*high) << 7, rest)
            }
            bytes => raw_long(bytes, len_max)?,
        };
        self.bytes = rest;
        Some(value)
    }
}

/// The slow path of [`Cursor::raw`]. Returns the value and the remaining bytes.
#[inline(never)]
fn raw_long(mut bytes: &[u8], len_max: u32) -> Option<(u64, &[u8])> {
    let mut value = 0u64;
    for index in 0..len_max {
        let byte = *bytes.split_off_first()?;
        let bits = u64::from(byte & 0x7f);
        // Only one bit of the tenth byte fits in 64 bits.
        if index == 9 && bits > 1 {
            return None;
        }
        value |= bits << (7 * index);
        if byte < 0x80 {
            return Some((value, bytes));
        }
    }
    None
}

/// Returns the length of `n` as a zigzag varint.
#[inline]
pub(super) fn varint_len(n: i64) -> usize {
    let raw = zigzag(n);
    // The number of significant bits (at least one), divided by 7 and rounded up.
    ((70 - (raw | 1).leading_zeros()) / 7) as usize
}

/// Appends the zig-zag varint of `n`.
#[inline(always)]
pub(super) fn write_varint(n: i64, out: &mut Vec<u8>) {
    let mut raw = zigzag(n);
    while raw >= 0x80 {
        out.push(raw as u8 | 0x80);
        raw >>= 7;
    }
    out.push(raw as u8);
}

#[inline]
fn zigzag(n: i64) -> u64 {
    ((n << 1) ^ (n >> 63)) as u64
}

#[inline(always)]
pub(super) fn unzigzag(raw: u64) -> i64 {
    (raw >> 1) as i64 ^ -((raw & 1) as i64)
}
