//! The checks that a stored batch must pass, shared by reads, the scrubber and `klog log verify`.
//!
//! A batch's CRC covers neither its base offset nor its leader epoch, so both are checked against
//! the manifest.

use std::ops::Range;

use crate::broker::log::Log;
use crate::broker::log::epochs::Epochs;
use crate::broker::log::segment::FileKind;
use crate::protocol::records::{BatchHeader, BatchView, RecordError};
use crate::types::Offset;

/// A defect of a segment.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(in crate::broker::log) enum Flaw {
    #[error("the file is missing")]
    Missing,
    #[error("the file has {found} bytes, expected {expected}")]
    Length { found: u64, expected: u64 },
    #[error("the disk cannot read byte {position}")]
    Unreadable { position: u64 },
    #[error("at byte {position}: {source}")]
    Batch { position: u64, source: RecordError },
    #[error("at byte {position}: unexpected offset {offset}")]
    Offset { position: u64, offset: i64 },
    #[error("at byte {position}: unexpected leader epoch")]
    Epoch { position: u64 },
    #[error("the records between this segment and the next are missing")]
    EndsEarly,
    #[error("the batches do not match the manifest")]
    Contents,
    #[error("the index does not match the records")]
    Index(FileKind),
}

impl Flaw {
    /// Which of the segment's files has the flaw.
    pub(in crate::broker::log) fn file(&self) -> FileKind {
        if let Flaw::Index(kind) = self { *kind } else { FileKind::Log }
    }
}

/// The expected offsets and epochs of one segment's batches.
#[derive(Clone, Debug)]
pub(in crate::broker::log) struct BatchChecker {
    pub(in crate::broker::log) offsets: Range<Offset>,
    /// From here on the log has no offset gaps.
    pub(in crate::broker::log) dense_from: Option<Offset>,
    /// Whether the last batch must end where the next segment begins, even if there are gaps before
    /// it.
    pub(in crate::broker::log) reaches_end: bool,
    pub(in crate::broker::log) epochs: Epochs,
    /// From here on `epochs` is authoritative.
    pub(in crate::broker::log) epochs_from: Offset,
}

impl BatchChecker {
    /// Checks a batch's CRC and offsets, and returns its offsets. `previous_end` is the end of the
    /// adjacent batch before it.
    pub(in crate::broker::log) fn check(
        &self,
        batch: &BatchView<'_>,
        position: u64,
        previous_end: Option<Offset>,
    ) -> Result<Range<Offset>, Flaw> {
        batch.check_crc().map_err(|source| Flaw::Batch { position, source })?;
        let fits = |offsets: &Range<Offset>| {
            let follows = previous_end.is_none_or(|end| {
                offsets.start == end || (offsets.start > end && !self.is_dense_at(end))
            });
            follows && offsets.start >= self.offsets.start && offsets.end <= self.offsets.end
        };
        offsets_of(batch.header())
            .filter(fits)
            .ok_or(Flaw::Offset { position, offset: batch.header().base_offset })
    }

    /// Returns the epoch that the batch was stored with, if it has a different one now.
    pub(in crate::broker::log) fn corrected_epoch(&self, header: &BatchHeader) -> Option<i32> {
        let base = Offset::new(header.base_offset).filter(|base| *base >= self.epochs_from)?;
        self.epochs.at(base).map(|epoch| epoch.get()).filter(|epoch| *epoch != header.leader_epoch)
    }

    /// Whether records are missing if the segment's last batch ends at `end`.
    pub(in crate::broker::log) fn ends_early(&self, end: Offset) -> bool {
        end < self.offsets.end && (self.reaches_end || self.is_dense_at(end))
    }

    fn is_dense_at(&self, offset: Offset) -> bool {
        self.dense_from.is_some_and(|from| offset >= from)
    }
}

/// The offsets of a batch, unless its header has impossible ones.
pub(in crate::broker::log) fn offsets_of(header: &BatchHeader) -> Option<Range<Offset>> {
    Some(Offset::new(header.base_offset)?..Offset::new(header.last_offset().checked_add(1)?)?)
        .filter(|offsets| !offsets.is_empty())
}

/// A batch's term in the digest of its segment. The digest detects a batch that was replaced, or
/// moved within an offset gap.
pub(in crate::broker::log) fn digest_of(header: &BatchHeader) -> u64 {
    checksum_term(header.base_offset.cast_unsigned(), header.crc)
}

/// A term of an additive checksum. Both factors are odd, so changing either argument changes the
/// product.
pub(in crate::broker::log) fn checksum_term(position: u64, crc: u32) -> u64 {
    (position << 1 | 1).wrapping_mul(u64::from(crc) << 1 | 1)
}

impl Log {
    /// The checker for the `i`th segment.
    pub(in crate::broker::log) fn checker(&self, i: usize) -> BatchChecker {
        let base = self.segments[i].base;
        BatchChecker {
            offsets: base..self.segment_end(i),
            dense_from: self.integrity.dense_from,
            reaches_end: i + 1 < self.segments.len()
                && self.gapless_from.is_some_and(|from| base >= from),
            epochs: self.epochs.clone(),
            epochs_from: self.integrity.epochs_from.max(self.start),
        }
    }
}
