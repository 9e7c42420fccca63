//! Reads a partition's segments together with its batches in the journal.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;

use super::Partition;
use super::scan::{FoundBatch, Piece, scan};
use crate::protocol::records::BatchView;

impl Partition {
    /// Calls `visit` for each part of the segments, in order, until it breaks. It also gets the file,
    /// and the error that ends the reading of one.
    ///
    /// After a power loss, the journal supplies the batches that the segments lack, in place of the
    /// damage. They have the position at which they are missing.
    pub fn scan(&self, mut visit: impl FnMut(&Path, io::Result<&Piece<'_>>) -> ControlFlow<()>) {
        let _ = self.scan_with_sources(|path, piece, _| visit(path, piece));
    }

    /// Returns whether the journal has batches that the segments lack.
    pub(super) fn needs_replay(&self) -> bool {
        let find = |_: &Path, _: io::Result<&Piece<'_>>, is_journaled| {
            if is_journaled { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        self.journaled.batches().next().is_some() && self.scan_with_sources(find).is_break()
    }

    /// Like [`Partition::scan`]. `visit` also learns whether a batch is from the journal.
    pub(super) fn scan_with_sources(
        &self,
        mut visit: impl FnMut(&Path, io::Result<&Piece<'_>>, bool) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let mut journaled = self.journaled.batches().peekable();
        // Retention has deleted the batches before the first segment.
        let mut end = self.segments.first().map_or(0, |first| first.base);
        let mut last_place = (self.dir.as_path(), 0);
        for (i, segment) in self.segments.iter().enumerate() {
            let path = segment.path.as_path();
            let is_active = i + 1 == self.segments.len();
            last_place = (path, 0);
            let mut flow = ControlFlow::Continue(());
            let mut merge = |piece: &Piece<'_>| {
                while journaled.next_if(|batch| batch.header().last_offset() < end).is_some() {}
                let (Piece::Batch(FoundBatch { position, .. })
                | Piece::Damage { position, .. }
                | Piece::Preallocated { position, .. }) = *piece;
                let Piece::Batch(batch) = piece else {
                    let mut is_replaced = false;
                    let next_base = self.segments.get(i + 1).map_or(i64::MAX, |next| next.base);
                    while let Some(view) =
                        journaled.next_if(|it| it.header().base_offset <= end && end < next_base)
                    {
                        end = view.header().last_offset().saturating_add(1);
                        is_replaced = true;
                        visit(path, Ok(&Piece::Batch(FoundBatch { position, view })), true)?;
                    }
                    if is_replaced {
                        return ControlFlow::Continue(());
                    }
                    return visit(path, Ok(piece), false);
                };
                let header = batch.header();
                // The checksum of a batch does not cover its offset.
                let is_original = |it: &BatchView<'_>| {
                    it.header().base_offset == segment.base && it.header().crc == header.crc
                };
                if position == 0
                    && header.base_offset != segment.base
                    && let Some(view) = journaled.next_if(is_original)
                {
                    end = view.header().last_offset().saturating_add(1);
                    last_place.1 = header.total_len() as u64;
                    return visit(path, Ok(&Piece::Batch(FoundBatch { position, view })), true);
                }
                // Compaction removes batches from closed segments, and they must not return.
                let is_lacking = |offset| offset < header.base_offset;
                while let Some(view) = journaled.next_if(|it| is_lacking(it.header().last_offset()))
                {
                    if is_active && view.header().base_offset >= segment.base {
                        visit(path, Ok(&Piece::Batch(FoundBatch { position, view })), true)?;
                    }
                }
                last_place.1 = position + header.total_len() as u64;
                // The journal has supplied it already.
                if header.last_offset() < end && self.journaled.batches().next().is_some() {
                    return ControlFlow::Continue(());
                }
                end = header.last_offset().saturating_add(1);
                visit(path, Ok(piece), false)
            };
            let scanned = scan(path, |piece| {
                flow = merge(piece);
                flow
            });
            flow?;
            if let Err(error) = scanned {
                visit(path, Err(error), false)?;
            }
        }

        let (path, position) = last_place;
        for view in journaled.filter(|batch| batch.header().last_offset() >= end) {
            visit(path, Ok(&Piece::Batch(FoundBatch { position, view })), true)?;
        }
        ControlFlow::Continue(())
    }
}
