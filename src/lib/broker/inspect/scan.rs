//! Scans a segment file into valid batches, damage and preallocated space.
//!
//! It reads in chunks instead of mapping the file, so a concurrent truncation is only an error.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::broker::log::{gaps_end, is_too_far};
use crate::protocol::records::{
    BatchEndFinder, BatchHeader, BatchView, Compression, HEADER_LEN, MAGIC_AT, PREFIX_LEN, Record,
    RecordError, ends_inside_field, is_old_message,
};
use crate::types::{Offset, limits};

/// The size of one read.
const CHUNK_BYTES: usize = 1 << 20;
const MAGIC: u8 = 2;

/// A part of a segment file.
#[derive(Debug)]
pub enum Piece<'a> {
    /// A complete batch with a valid CRC.
    Batch(FoundBatch<'a>),
    /// Bytes that are not a valid batch.
    Damage {
        /// The position of the first byte.
        position: u64,
        /// The number of bytes.
        bytes_len: u64,
        /// Why they are invalid.
        why: String,
        /// Whether no valid batch follows.
        at_end: bool,
    },
    /// Zeros up to the end of the file, which is space preallocated for appends.
    Preallocated {
        /// The position of the first byte.
        position: u64,
        /// The number of bytes.
        bytes_len: u64,
    },
}

/// A valid batch in a segment file.
#[derive(Debug)]
pub struct FoundBatch<'a> {
    /// The position in the file.
    pub position: u64,
    pub(super) view: BatchView<'a>,
}

impl FoundBatch<'_> {
    /// Returns its header.
    pub fn header(&self) -> &BatchHeader {
        self.view.header()
    }

    /// Calls `visit` with the offset, timestamp and contents of each record, until it breaks.
    pub fn records(
        &self,
        mut visit: impl FnMut(i64, i64, &Record<'_>) -> ControlFlow<()>,
    ) -> Result<(), RecordError> {
        let unpacked = self.view.decompress(limits::UNCOMPRESSED_BYTES_MAX)?;
        for record in unpacked.records() {
            let record = record?;
            if visit(unpacked.offset_of(&record), unpacked.timestamp_of(&record), &record)
                .is_break()
            {
                break;
            }
        }
        Ok(())
    }
}

/// Calls `visit` for each part of a segment, in order, until it breaks.
///
/// The CRC does not cover the base offset, so a batch whose offsets conflict with its neighbours
/// counts as damage. Messages in an old format are an error instead, so that a repair does not
/// remove them.
pub fn scan(path: &Path, mut visit: impl FnMut(&Piece<'_>) -> ControlFlow<()>) -> io::Result<()> {
    let mut bytes = BufferedFile::open(path)?;
    // `None` if the file was renamed.
    let segment_base = super::base_of(path);
    let mut position = 0;
    let mut last_offset = -1;
    while position < bytes.file_len {
        match plausible_batch_at(&mut bytes, position, last_offset, segment_base)? {
            Ok(view) => {
                let len = view.header().total_len() as u64;
                last_offset = view.header().last_offset();
                if visit(&Piece::Batch(FoundBatch { position, view })).is_break() {
                    return Ok(());
                }
                position += len;
            }
            Err(why) => {
                if is_old_message(position, |at, into| bytes.file.read_at(into, at))? {
                    let name = path.file_name().unwrap_or_default().to_string_lossy();
                    let text = format!(
                        "{name} has records at byte {position} in the message format used before \
                         Kafka 0.11, which is not supported"
                    );
                    return Err(io::Error::new(io::ErrorKind::Unsupported, text));
                }

                let end = next_batch(&mut bytes, position, last_offset)?;
                let bytes_len = end.unwrap_or(bytes.file_len) - position;
                let is_room = end.is_none() && bytes.is_zero(position)?;
                let piece = if is_room {
                    Piece::Preallocated { position, bytes_len }
                } else {
                    Piece::Damage { position, bytes_len, why, at_end: end.is_none() }
                };
                if visit(&piece).is_break() {
                    return Ok(());
                }
                position += bytes_len;
            }
        }
    }
    Ok(())
}

/// Like [`scan`], given the next segment's base offset if there is one. Trailing zeros count as
/// damage if offsets are missing there, and so does a batch that skips ahead into the next segment.
pub fn scan_before(
    path: &Path,
    next: Option<i64>,
    mut visit: impl FnMut(&Piece<'_>),
) -> io::Result<()> {
    let mut end = super::base_of(path);
    scan(path, |piece| {
        match *piece {
            Piece::Preallocated { position, bytes_len } if next.is_some() && next != end => {
                visit(&Piece::Damage {
                    position,
                    bytes_len,
                    why: "zeros in place of records".to_owned(),
                    at_end: true,
                });
            }
            Piece::Batch(ref batch)
                if end != Some(batch.header().base_offset)
                    && next
                        .is_some_and(|next| overlaps_next_segment(path, batch.header(), next)) =>
            {
                let why =
                    format!("offset {} belongs in a later segment", batch.header().last_offset());
                visit(&Piece::Damage {
                    position: batch.position,
                    bytes_len: batch.header().total_len() as u64,
                    why,
                    at_end: true,
                });
                return ControlFlow::Continue(());
            }
            _ => visit(piece),
        }
        if let Piece::Batch(batch) = piece {
            end = batch.header().last_offset().checked_add(1);
        }
        ControlFlow::Continue(())
    })
}

/// Returns whether a batch reaches into the segment at `next` in a way that the broker's recovery
/// would reject.
fn overlaps_next_segment(path: &Path, batch: &BatchHeader, next: i64) -> bool {
    let segment = path.parent().zip(super::base_of(path).and_then(Offset::new));
    batch.last_offset() >= next
        && segment.is_some_and(|(dir, base)| {
            gaps_end(dir, base).is_some_and(|end| batch.last_offset() >= end.get())
        })
}

/// Returns the batch at `position` if its offsets are plausible.
///
/// An offset gap alone may come from compaction. If the batch also overlaps the next valid one, it
/// is this batch that is rejected. Otherwise all following batches would count as damage.
fn plausible_batch_at(
    bytes: &mut BufferedFile,
    position: u64,
    last_offset: i64,
    segment_base: Option<i64>,
) -> io::Result<Result<BatchView<'_>, String>> {
    let header = match batch_at(bytes, position, last_offset)? {
        Ok(view) => *view.header(),
        Err(why) => return Ok(Err(why)),
    };
    let base = header.base_offset;
    let last = header.last_offset();
    let len = header.total_len() as u64;
    if let Some(first) = segment_base.filter(|first| base < *first) {
        return Ok(Err(format!("offset {base} is below the segment's base offset {first}")));
    }
    if segment_base.is_some_and(|first| is_too_far(&header, position, first)) {
        return Ok(Err(format!("offset {last} is too far above the segment's base offset")));
    }

    let leaves_gap = base != last_offset.saturating_add(1) && segment_base != Some(base);
    if leaves_gap
        && position + len < bytes.file_len
        && let Some(next) = next_base(bytes, position + len, last_offset)?
        && next <= last
    {
        return Ok(Err(format!(
            "offsets {base} to {last} are out of order: the next batch starts at {next}"
        )));
    }
    batch_at(bytes, position, last_offset)
}

/// Returns the base offset of the first valid batch at or after `position`. The batch at `position`
/// may be damaged too.
fn next_base(bytes: &mut BufferedFile, position: u64, last_offset: i64) -> io::Result<Option<i64>> {
    if let Ok(next) = batch_at(bytes, position, last_offset)? {
        return Ok(Some(next.header().base_offset));
    }
    let Some(after) = next_batch(bytes, position, last_offset)? else { return Ok(None) };
    Ok(batch_at(bytes, after, last_offset)?.ok().map(|next| next.header().base_offset))
}

/// Returns the valid batch at `position`, or the reason why there is none.
fn batch_at(
    bytes: &mut BufferedFile,
    position: u64,
    last_offset: i64,
) -> io::Result<Result<BatchView<'_>, String>> {
    let left = bytes.file_len - position;
    let header = match BatchHeader::read(bytes.at(position, HEADER_LEN)?) {
        Ok(header) => header,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let len = header.total_len();
    if left < len as u64 {
        return Ok(Err(format!("the batch of {len} bytes is truncated after {left} bytes")));
    }
    if header.base_offset <= last_offset {
        return Ok(Err(format!("offset {} follows offset {last_offset}", header.base_offset)));
    }
    let whole = bytes.at(position, len)?;
    let checked = BatchView::first(whole).and_then(|view| view.check_crc().map(|()| view));
    Ok(checked.map_err(|error| error.to_string()))
}

/// Finds the position at which the log continues after the damage at `position`.
///
/// The next valid-looking batch may be only the value of a record inside the damaged batch. The
/// damaged batch's length cannot settle that alone, because the CRC does not cover it. Such a batch
/// is skipped only with more evidence: the damaged batch's CRC matches up to a later end, its
/// length leads to the header of a later batch, or its records lead to the inner batch.
fn next_batch(
    bytes: &mut BufferedFile,
    position: u64,
    last_offset: i64,
) -> io::Result<Option<u64>> {
    let Some(first) = first_batch_from(bytes, position + 1, last_offset)? else { return Ok(None) };
    if let Some(end) = proven_end(bytes, position, first)? {
        return first_batch_from(bytes, end, last_offset);
    }
    let Ok(damaged) = BatchHeader::read(bytes.at(position, HEADER_LEN)?) else {
        return Ok(Some(first));
    };

    let stated_end = position + damaged.total_len() as u64;
    let follows =
        |next: &BatchHeader| damaged.last_offset().checked_add(1) == Some(next.base_offset);
    if first < stated_end
        && stated_end < bytes.file_len
        && batch_at(bytes, stated_end, last_offset)?.is_ok_and(|next| follows(next.header()))
    {
        return Ok(Some(stated_end));
    }
    if first < stated_end
        && conflicts_with_header_at(bytes, first, stated_end, &damaged)?
        && !batches_reach(bytes, first, stated_end, last_offset)?
    {
        return first_batch_from(bytes, stated_end, last_offset);
    }

    if stated_end <= first || damaged.attributes.compression() != Ok(Compression::None) {
        return Ok(Some(first));
    }
    let before =
        bytes.at(position, usize::try_from(first - position).map_err(io::Error::other)?)?;
    if !ends_inside_field(before.get(HEADER_LEN..).unwrap_or_default(), damaged.records_count) {
        return Ok(Some(first));
    }

    let mut found = Some(first);
    while let Some(candidate) = found.filter(|candidate| *candidate < stated_end) {
        let next = BatchHeader::read(bytes.at(candidate, HEADER_LEN)?).map_err(io::Error::other)?;
        if follows(&next) {
            break;
        }
        found = first_batch_from(bytes, candidate + next.total_len() as u64, last_offset)?;
    }
    Ok(found)
}

/// Returns the end of the batch at `position` if its CRC matches for an end after `inner`. The
/// damage is then in its base offset, its magic byte or one bit of its length.
fn proven_end(bytes: &mut BufferedFile, position: u64, inner: u64) -> io::Result<Option<u64>> {
    let header = bytes.at(position, HEADER_LEN)?;
    let Some(mut suspect) = BatchEndFinder::new(header) else { return Ok(None) };
    let damaged = BatchHeader::read(header);
    let end_by = |length: u32| position + PREFIX_LEN as u64 + u64::from(length);
    // Usually the damage is in the records, and the next batch starts at the stated end.
    let stated_end = end_by(suspect.declared_len);
    if stated_end <= inner
        && let (Ok(damaged), Ok(next)) =
            (damaged, BatchHeader::read(bytes.at(stated_end, HEADER_LEN)?))
        && damaged.last_offset() < next.base_offset
    {
        return Ok(None);
    }

    let ends: BTreeSet<u64> = (0..u32::BITS)
        .map(|bit| end_by(suspect.declared_len ^ (1 << bit)))
        .chain([stated_end])
        .collect();
    let mut read_to = position + HEADER_LEN as u64;
    for end in ends {
        if end <= inner + HEADER_LEN as u64 || end > bytes.file_len {
            continue;
        }
        // Most candidate ends are in the middle of records. Rule those out without reading all the
        // way there.
        let after = bytes.at(end, HEADER_LEN)?;
        if after.len() == HEADER_LEN
            && BatchHeader::read(after).is_err()
            && after.iter().any(|byte| *byte != 0)
        {
            continue;
        }
        while read_to < end {
            let piece = bytes.at(
                read_to,
                CHUNK_BYTES.min(usize::try_from(end - read_to).unwrap_or(usize::MAX)),
            )?;
            suspect.read(piece);
            read_to += piece.len() as u64;
        }
        if suspect.is_whole() {
            return Ok(Some(end));
        }
    }
    Ok(None)
}

/// Returns whether the header at `end` can follow the `damaged` batch but not the batch at `first`,
/// so that only one of the two belongs to the log. Zeros or the end of the file at `end` prove
/// nothing, because many wrong lengths lead there.
fn conflicts_with_header_at(
    bytes: &mut BufferedFile,
    first: u64,
    end: u64,
    damaged: &BatchHeader,
) -> io::Result<bool> {
    if end >= bytes.file_len {
        return Ok(false);
    }
    let Ok(inner) = BatchHeader::read(bytes.at(first, HEADER_LEN)?) else { return Ok(false) };
    let after = BatchHeader::read(bytes.at(end, HEADER_LEN)?);
    Ok(after.is_ok_and(|after| {
        damaged.last_offset() < after.base_offset && after.base_offset <= inner.last_offset()
    }))
}

/// Returns whether consecutive batches from `first` on reach `end`. Batches inside a record's value
/// cannot, because the record's header count follows them.
fn batches_reach(
    bytes: &mut BufferedFile,
    first: u64,
    end: u64,
    last_offset: i64,
) -> io::Result<bool> {
    let mut found = Some(first);
    while let Some(candidate) = found.filter(|candidate| *candidate < end) {
        let mut after = candidate;
        // Include damaged batches whose headers can be parsed.
        while after < end
            && let Ok(header) = BatchHeader::read(bytes.at(after, HEADER_LEN)?)
        {
            after += header.total_len() as u64;
        }
        if after >= end {
            return Ok(true);
        }
        found = first_batch_from(bytes, after + 1, last_offset)?;
    }
    Ok(false)
}

/// Returns the position of the first valid batch at or after `from`.
fn first_batch_from(
    bytes: &mut BufferedFile,
    mut from: u64,
    last_offset: i64,
) -> io::Result<Option<u64>> {
    while from + (HEADER_LEN as u64) <= bytes.file_len {
        let window = bytes.at(from, CHUNK_BYTES)?;
        let candidates: Vec<u64> =
            memchr::memchr_iter(MAGIC, window.get(MAGIC_AT..).unwrap_or_default())
                .map(|at| from + at as u64)
                .collect();
        let step = window.len().saturating_sub(MAGIC_AT).max(1) as u64;
        for candidate in candidates {
            if batch_at(bytes, candidate, last_offset)?.is_ok() {
                return Ok(Some(candidate));
            }
        }
        from += step;
    }
    Ok(None)
}

/// A file with a read buffer.
struct BufferedFile {
    file: File,
    file_len: u64,
    buffer: Vec<u8>,
    /// The file position of the buffer.
    start: u64,
}

impl BufferedFile {
    fn open(path: &Path) -> io::Result<BufferedFile> {
        let file = File::open(path)?;
        let file_len = file.metadata()?.len();
        Ok(BufferedFile { file, file_len, buffer: Vec::new(), start: 0 })
    }

    /// Returns `count` bytes from `position`, or fewer at the end of the file.
    fn at(&mut self, position: u64, count: usize) -> io::Result<&[u8]> {
        let count = count.min(usize::try_from(self.file_len - position).unwrap_or(usize::MAX));
        let has = |bytes: &BufferedFile| {
            let from = usize::try_from(position.checked_sub(bytes.start)?).ok()?;
            bytes.buffer.get(from..from + count).map(|_| from)
        };
        let from = match has(self) {
            Some(from) => from,
            None => {
                let wanted = count
                    .max(CHUNK_BYTES)
                    .min(usize::try_from(self.file_len - position).unwrap_or(usize::MAX));
                // `resize` would write the zeros one by one in a debug build.
                if self.buffer.len() < wanted {
                    self.buffer = vec![0; wanted];
                }
                self.buffer.truncate(wanted);
                self.file.read_exact_at(&mut self.buffer, position)?;
                self.start = position;
                0
            }
        };
        Ok(&self.buffer[from..from + count])
    }

    /// Returns whether the file has only zeros from `position` on.
    fn is_zero(&mut self, mut position: u64) -> io::Result<bool> {
        while position < self.file_len {
            let window = self.at(position, CHUNK_BYTES)?;
            if window.iter().any(|byte| *byte != 0) {
                return Ok(false);
            }
            position += window.len() as u64;
        }
        Ok(true)
    }
}

/// Reads a file of fixed-size entries, ignoring preallocated zeros at its end. A missing file has
/// no entries.
pub(super) fn entries<const N: usize>(path: &Path) -> io::Result<Vec<[u8; N]>> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    // Kafka preallocates 10 MiB for an active segment's index, so skip the zeros a page at a time.
    let mut used = bytes.len();
    while let Some(piece) = bytes[..used].last_chunk::<4096>().filter(|piece| **piece == [0; 4096])
    {
        used -= piece.len();
    }
    // The last entry may itself end in zeros.
    let used = used.next_multiple_of(N).min(bytes.len());
    let (whole, _) = bytes[..used].as_chunks::<N>();
    let end = whole.iter().rposition(|entry| *entry != [0; N]).map_or(0, |last| last + 1);
    Ok(whole[..end].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::{BatchBuilder, BatchMut, BatchOptions};

    fn batch(at: i64, value: impl AsRef<[u8]>) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1000, None, Some(value.as_ref()), &[]).expect("fits");
        let mut bytes = builder.finish();
        BatchMut::new(&mut bytes).expect("a batch").set_base_offset(at);
        bytes
    }

    #[track_caller]
    fn check(parts: &[&[u8]], expected: &[&str]) {
        assert_eq!(pieces(parts), expected);
    }

    fn pieces(parts: &[&[u8]]) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), parts.concat()).expect("writes");
        let mut seen = Vec::new();
        let scanned = scan(file.path(), |piece| {
            seen.push(match piece {
                Piece::Batch(batch) => format!("batch {}", batch.header().base_offset),
                Piece::Damage { bytes_len, at_end, .. } => {
                    format!("damage {bytes_len}{}", if *at_end { " at end" } else { "" })
                }
                Piece::Preallocated { bytes_len, .. } => format!("room {bytes_len}"),
            });
            ControlFlow::Continue(())
        });
        scanned.expect("readable");
        seen
    }

    #[test]
    fn valid_batches_after_damage_are_found() {
        let a = batch(0, "a");
        let b = batch(1, "b");
        let c = batch(2, "c");
        let mut bad = b.clone();
        bad[HEADER_LEN] ^= 1;
        let bad_len = format!("damage {}", bad.len());
        check(&[], &[]);
        check(&[&a, &b, &c], &["batch 0", "batch 1", "batch 2"]);
        check(&[&a, &bad, &c], &["batch 0", &bad_len, "batch 2"]);
        check(&[&a, b"xyz", &c], &["batch 0", "damage 3", "batch 2"]);
        check(&[&bad, &c], &[&bad_len, "batch 2"]);
        check(&[&a, &b[..20]], &["batch 0", "damage 20 at end"]);
        check(&[&a, &b, &a], &["batch 0", "batch 1", &format!("damage {} at end", a.len())]);
        check(&[&a, &[0; 500]], &["batch 0", "room 500"]);
        // The CRC does not cover the base offset, so an otherwise valid batch can have wrong
        // offsets.
        let far = batch(300, "b");
        let far_len = format!("damage {}", far.len());
        check(&[&a, &far, &c], &["batch 0", &far_len, "batch 2"]);
        check(&[&far, &c], &[&far_len, "batch 2"]);
        check(&[&a, &far, &batch(301, "c")], &["batch 0", "batch 300", "batch 301"]);
        // That is detected even if the next batch is damaged.
        let two_len = format!("damage {}", far.len() + bad.len());
        check(&[&a, &far, &bad, &c, &batch(3, "d")], &["batch 0", &two_len, "batch 2", "batch 3"]);
        check(
            &[&a, &far, &bad, &batch(301, "d")],
            &["batch 0", "batch 300", &bad_len, "batch 301"],
        );
        // Damage that is longer than one chunk.
        let much = vec![2; 3 * CHUNK_BYTES];
        check(&[&a, &much, &c], &["batch 0", &format!("damage {}", much.len()), "batch 2"]);
    }

    #[test]
    fn batch_inside_a_record_value_is_not_part_of_the_log() {
        let a = batch(0, "a");
        let c = batch(2, "c");
        let outer =
            batch(1, [&batch(5000, "inner")[..], &batch(5001, "inner"), &[b'.'; 100]].concat());
        let torn = &outer[..outer.len() - 50];
        check(&[&a, torn], &["batch 0", &format!("damage {} at end", torn.len())]);
        check(&[&a, torn, &[0; 500]], &["batch 0", &format!("damage {} at end", torn.len() + 500)]);
        check(
            &[&a, torn, &[0; 50], &c],
            &["batch 0", &format!("damage {}", outer.len()), "batch 2"],
        );
        // The records are unparsable or appear compressed, but the length leads to a later batch.
        for at in [HEADER_LEN, 22] {
            let mut damaged = outer.clone();
            damaged[at] ^= 1;
            check(&[&a, &damaged, &c], &["batch 0", &format!("damage {}", outer.len()), "batch 2"]);
            check(
                &[&a, &damaged, &batch(3, "d")],
                &["batch 0", &format!("damage {}", outer.len()), "batch 3"],
            );
            let mut next = c.clone();
            next[HEADER_LEN] ^= 1;
            check(
                &[&a, &damaged, &next, &batch(3, "d")],
                &["batch 0", &format!("damage {}", outer.len() + c.len()), "batch 3"],
            );
        }
    }

    #[test]
    fn inner_batch_is_skipped_whichever_length_or_magic_bit_is_flipped() {
        let a = batch(0, "a");
        let c = batch(2, "c");
        let outer = batch(1, [batch(5000, "inner"), batch(5001, "inner")].concat());
        for (at, bit) in
            (8..PREFIX_LEN).chain([MAGIC_AT]).flat_map(|at| (0..8).map(move |bit| (at, bit)))
        {
            let mut damaged = outer.clone();
            damaged[at] ^= 1 << bit;
            check(&[&a, &damaged, &c], &["batch 0", &format!("damage {}", outer.len()), "batch 2"]);
            check(&[&a, &damaged], &["batch 0", &format!("damage {} at end", outer.len())]);
            check(
                &[&a, &damaged, &c[..30]],
                &["batch 0", &format!("damage {} at end", outer.len() + 30)],
            );
            check(
                &[&a, &damaged, &[0; 500]],
                &["batch 0", &format!("damage {} at end", outer.len() + 500)],
            );
        }
    }

    #[test]
    fn length_that_is_too_large_hides_no_batch() {
        let a = batch(0, "a");
        let mut long = batch(1, "b");
        long[9] ^= 1;
        let long_len = format!("damage {}", long.len());
        check(
            &[&a, &long, &batch(7, "c"), &batch(8, "d")],
            &["batch 0", &long_len, "batch 7", "batch 8"],
        );
        long[HEADER_LEN] ^= 1;
        check(&[&a, &long, &batch(2, "c")], &["batch 0", &long_len, "batch 2"]);
    }

    #[test]
    fn wrong_length_that_ends_at_a_later_batch_boundary_hides_no_batch() {
        let a = batch(0, "a");
        let c = batch(7, "c");
        let d = batch(8, "d");
        for after in [&d[..], &[], &[0; 500]] {
            let mut long = batch(1, "b");
            let stated_len = u32::try_from(long.len() + c.len() - 12).expect("small");
            long[8..12].copy_from_slice(&stated_len.to_be_bytes());
            assert_eq!(pieces(&[&a, &long, &c, after])[2], "batch 7");
            long[HEADER_LEN] ^= 1;
            assert_eq!(pieces(&[&a, &long, &c, after])[2], "batch 7");
            long[10] ^= 1;
            assert_eq!(pieces(&[&a, &long, &c, after])[2], "batch 7");
        }
    }

    #[test]
    fn wrong_length_that_ends_after_another_damaged_batch_hides_no_batch() {
        let a = batch(0, "a");
        let c = batch(7, "c");
        let mut d = batch(8, "d");
        d[MAGIC_AT] ^= 1;
        let mut long = batch(1, "b");
        let stated_len = u32::try_from(long.len() + c.len() + d.len() - 12).expect("small");
        long[8..12].copy_from_slice(&stated_len.to_be_bytes());
        for after in [&batch(9, "e")[..], &[]] {
            assert_eq!(
                pieces(&[&a, &long, &c, &d, after]).get(2).map(String::as_str),
                Some("batch 7")
            );
        }
    }

    #[test]
    fn wrong_length_with_any_second_bit_flip_hides_no_batch() {
        let whole = [batch(0, "a"), batch(1, "b"), batch(2, "c"), batch(3, "d")].concat();
        let len = whole.len() / 4;
        // Skip the base offsets. The CRC does not cover them, so such a batch would still be valid.
        for (at, bit) in (len..3 * len)
            .filter(|at| at % len >= 8)
            .flat_map(|at| (0..8).map(move |bit| (at, bit)))
        {
            let mut bytes = whole.clone();
            bytes[len + 9] ^= 1;
            bytes[at] ^= 1 << bit;
            assert_eq!(
                pieces(&[&bytes]).last().map(String::as_str),
                Some("batch 3"),
                "bit {bit} of byte {at}"
            );
        }
    }
}
