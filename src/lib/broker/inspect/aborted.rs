//! Checks a segment's transaction index against the abort markers in the log. `read_committed`
//! consumers rely on that index alone.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;

use super::Segment;
use super::scan::{FoundBatch, entries};
use crate::protocol::records::{BatchHeader, ControlType};

/// An aborted transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    producer_id: i64,
    /// The offset of its first record.
    pub first: i64,
    /// The offset of its marker.
    pub marker: i64,
}

impl Aborted {
    /// Reads a segment's transaction index. An entry has 34 bytes: a 2-byte version, the producer
    /// id, and the first, marker and last stable offsets.
    pub fn listed(segment: &Segment) -> io::Result<Vec<Aborted>> {
        let read = |entry: [u8; 34]| {
            let (numbers, _) = entry[2..].as_chunks::<8>();
            let [producer_id, first, marker] =
                [0, 1, 2].map(|at| numbers.get(at).copied().map_or(-1, i64::from_be_bytes));
            Aborted { producer_id, first, marker }
        };
        Ok(entries(&segment.path.with_extension("txnindex"))?.into_iter().map(read).collect())
    }

    /// Returns the contents of a segment's transaction index without the entries in `removed`.
    pub fn index_without(segment: &Segment, removed: &[Aborted]) -> io::Result<Vec<u8>> {
        let listed = entries::<34>(&segment.path.with_extension("txnindex"))?
            .into_iter()
            .zip(Aborted::listed(segment)?);
        Ok(listed
            .filter(|(_, listed)| !removed.contains(listed))
            .flat_map(|(entry, _)| entry)
            .collect())
    }

    /// Returns whether a batch belongs to this transaction.
    pub fn contains(&self, batch: &BatchHeader) -> bool {
        batch.attributes.is_transactional()
            && batch.producer_id == self.producer_id
            && (self.first..self.marker).contains(&batch.base_offset)
    }
}

/// Tracks the transactions of a log while its batches are scanned in order.
#[derive(Default)]
pub struct Transactions {
    /// Maps a producer id to the offset of the last batch of its open transaction. The first offset
    /// is uncertain: records may be deleted, or the previous marker may have been removed as
    /// damaged.
    open: BTreeMap<i64, i64>,
    /// The non-empty transactions that were aborted in this segment. Here `first` is the offset of
    /// each one's last batch, as in `open`, so a correct index entry starts at or before it.
    aborted: Vec<Aborted>,
    /// The producer id and offset of each abort marker in this segment.
    markers: BTreeSet<(i64, i64)>,
}

impl Transactions {
    /// Processes the next batch.
    pub fn observe(&mut self, batch: &FoundBatch<'_>) {
        let BatchHeader { attributes, producer_id, base_offset, records_count, .. } =
            *batch.header();
        if !attributes.is_control() {
            // A transaction that compaction has emptied needs no index entry.
            if attributes.is_transactional() && records_count > 0 {
                self.open.insert(producer_id, base_offset);
            }
            return;
        }

        let first = self.open.remove(&producer_id);
        let mut control = None;
        // The caller reports unreadable records.
        let _ = batch.records(|_, _, record| {
            control = record.key.and_then(ControlType::from_key);
            ControlFlow::Break(())
        });
        if control == Some(ControlType::Abort) {
            self.markers.insert((producer_id, base_offset));
            if let Some(first) = first {
                self.aborted.push(Aborted { producer_id, first, marker: base_offset });
            }
        }
    }

    /// Compares the scanned segment with the entries of its index, and describes the first
    /// mismatch. A missing entry counts only with `must_be_complete`. Call it after each segment's
    /// last batch.
    pub fn check(&mut self, listed: &[Aborted], must_be_complete: bool) -> Option<String> {
        let aborted = std::mem::take(&mut self.aborted);
        let markers = std::mem::take(&mut self.markers);
        if let Some(stray) =
            listed.iter().find(|listed| !markers.contains(&(listed.producer_id, listed.marker)))
        {
            return Some(format!(
                "no transaction of producer {} was aborted at offset {}",
                stray.producer_id, stray.marker
            ));
        }

        if !must_be_complete {
            return None;
        }
        let firsts: BTreeMap<i64, i64> =
            listed.iter().map(|listed| (listed.marker, listed.first)).collect();
        let missing = aborted.iter().find(|aborted| {
            firsts.get(&aborted.marker).is_none_or(|first| aborted.first < *first)
        })?;
        Some(format!(
            "missing entry for the transaction at offset {}, aborted at offset {}",
            missing.first, missing.marker
        ))
    }
}
