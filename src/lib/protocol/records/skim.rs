//! A fast validation pass for typical producer batches.
//!
//! A leader validates every record, which for small records costs more than copying them. This pass
//! creates no slices and does not check each field against the record's length. It checks only that
//! the last field ends where the record does.
//!
//! It never rejects a batch. For anything unusual it returns `None`, and
//! [`RecordIter`](super::RecordIter) decides.

/// A summary of records that are all valid and have the offset deltas 0, 1, 2, …
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skimmed {
    /// The smallest timestamp delta, in milliseconds.
    pub timestamp_delta_min: i64,
    /// The largest timestamp delta, in milliseconds.
    pub timestamp_delta_max: i64,
    /// Whether any key is null.
    pub has_null_key: bool,
}

/// The sign bit of a zigzag varint.
const NEGATIVE: usize = 1;

/// See [`DecompressedBatch::skim`](super::DecompressedBatch::skim).
pub(super) fn skim(bytes: &[u8], records_count: i32) -> Option<Skimmed> {
    let records_count = usize::try_from(records_count).ok().filter(|count| *count > 0)?;
    let mut timestamp_delta_min = i64::MAX;
    let mut timestamp_delta_max = i64::MIN;
    // `counts` is the OR of all numbers that must not be negative, and `keys` of all key lengths.
    // Their sign bits are tested at the end.
    let mut counts = 0;
    let mut keys = 0;
    let mut end = 0;
    for index in 0..records_count {
        let mut fields = Fields { bytes, position: end };
        let length = fields.zigzag()?;
        end = fields.position + length / 2;
        // Skip the attributes.
        fields.position += 1;
        let delta = super::record::unzigzag(fields.zigzag()? as u64);
        timestamp_delta_min = timestamp_delta_min.min(delta);
        timestamp_delta_max = timestamp_delta_max.max(delta);
        if fields.zigzag()? != 2 * index {
            return None;
        }
        keys |= fields.skip_bytes()?;
        fields.skip_bytes()?;
        let headers = fields.zigzag()?;
        counts |= length | headers;
        for _ in 0..headers / 2 {
            counts |= fields.skip_bytes()?;
            fields.skip_bytes()?;
        }
        if fields.position != end {
            return None;
        }
    }
    let is_valid = counts & NEGATIVE == 0 && end == bytes.len();
    is_valid.then_some(Skimmed {
        timestamp_delta_min,
        timestamp_delta_max,
        has_null_key: keys & NEGATIVE != 0,
    })
}

/// A read position. It may be past the end of `bytes`, and the next read then fails.
struct Fields<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl Fields<'_> {
    /// Reads a varint of at most three bytes, without undoing the zigzag encoding.
    #[inline(always)]
    fn zigzag(&mut self) -> Option<usize> {
        let low = self.byte()?;
        if low < 0x80 {
            return Some(low);
        }
        let middle = self.byte()?;
        let two = low - 0x80 + (middle << 7);
        if middle < 0x80 {
            return Some(two);
        }
        let high = self.byte()?;
        (high < 0x80).then_some(two - 0x4000 + (high << 14))
    }

    /// Skips length-prefixed bytes, and returns the length in zigzag form.
    #[inline(always)]
    fn skip_bytes(&mut self) -> Option<usize> {
        let length = self.zigzag()?;
        if length & NEGATIVE == 0 {
            self.position += length / 2;
        }
        Some(length)
    }

    #[inline(always)]
    fn byte(&mut self) -> Option<usize> {
        let byte = *self.bytes.get(self.position)?;
        self.position += 1;
        Some(byte.into())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{BatchBuilder, BatchOptions, HEADER_LEN, Header, Record, RecordIter};
    use super::*;

    /// Encodes one record per timestamp and value length. All but the last have a key, and every
    /// second one has headers.
    fn records(specs: &[(i64, usize)]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        let headers = [Header { key: b"", value: None }, Header { key: b"h", value: Some(b"v") }];
        for (index, (time, value_len)) in specs.iter().enumerate() {
            let key = (index + 1 < specs.len()).then_some(&b"k"[..]);
            builder
                .append(
                    (1 << 40) + time,
                    key,
                    Some(&vec![0; *value_len]),
                    &headers[..index % 2 * 2],
                )
                .expect("room");
        }
        builder.finish().split_off(HEADER_LEN)
    }

    fn read(bytes: &[u8], records_count: i32) -> Option<Skimmed> {
        let records: Vec<Record<'_>> =
            RecordIter::new(bytes, records_count).collect::<Result<_, _>>().ok()?;
        let deltas = records.iter().map(|record| record.timestamp_delta);
        records.iter().map(|record| record.offset_delta).eq(0..records_count).then_some(Skimmed {
            timestamp_delta_min: deltas.clone().min()?,
            timestamp_delta_max: deltas.max()?,
            has_null_key: records.iter().any(|record| record.key.is_none()),
        })
    }

    #[test]
    fn typical_records_take_the_fast_path() {
        let lengths =
            [(0, 0), (63, 63), (64, 64), (-8192, 8191), (8192, 8192), (-1_000_000, 1_000_000)];
        for specs in [&lengths[..], &vec![(0, 1); 9000]] {
            let bytes = records(specs);
            let count = i32::try_from(specs.len()).expect("few");
            assert_eq!(skim(&bytes, count), Some(read(&bytes, count).expect("sound")));
        }
    }

    #[test]
    fn never_disagrees_with_the_record_iterator() {
        let check = |bytes: &[u8]| {
            for count in -1..=5 {
                assert!(
                    skim(bytes, count).is_none_or(|skimmed| Some(skimmed) == read(bytes, count)),
                    "{count} in {bytes:?}"
                );
            }
        };
        check(&records(&[(0, 1), (1 << 20, 1)]));
        let good = records(&[(0, 0), (-70, 70), (9000, 1), (3, 2)]);
        for at in 0..good.len() {
            let (before, rest) = good.split_at(at);
            check(before);
            for byte in 0..=u8::MAX {
                check(&[before, &[byte], &rest[1..]].concat());
                check(&[before, &[byte], rest].concat());
            }
        }
    }
}
