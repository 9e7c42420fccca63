//! The index of aborted transactions, held against the markers in the log. Readers of committed records go by the index alone.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;

use super::Segment;
use super::scan::FoundBatch;
use super::verify::entries;
use crate::wire::records::{BatchHeader, ControlType};

/// A transaction that was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    producer_id: i64,
    /// The offset of its first record.
    pub first: i64,
    /// The offset of its marker.
    pub marker: i64,
}

impl Aborted {
    /// What the index of a segment says. An entry has 34 bytes: a version of 2, then producer, first offset, marker and last stable offset.
    pub fn listed(segment: &Segment) -> io::Result<Vec<Aborted>> {
        let read = |entry: [u8; 34]| {
            let (numbers, _) = entry[2..].as_chunks::<8>();
            let [producer_id, first, marker] = [0, 1, 2].map(|at| numbers.get(at).copied().map_or(-1, i64::from_be_bytes));
            Aborted { producer_id, first, marker }
        };
        Ok(entries(&segment.path.with_extension("txnindex"))?.into_iter().map(read).collect())
    }

    /// The bytes of that index without these.
    pub fn index_without(segment: &Segment, gone: &[Aborted]) -> io::Result<Vec<u8>> {
        let listed = entries::<34>(&segment.path.with_extension("txnindex"))?.into_iter().zip(Aborted::listed(segment)?);
        Ok(listed.filter(|(_, listed)| !gone.contains(listed)).flat_map(|(entry, _)| entry).collect())
    }

    /// Whether a batch is one of its own.
    pub fn has(&self, batch: &BatchHeader) -> bool {
        batch.attributes.is_transactional()
            && batch.producer_id == self.producer_id
            && (self.first..self.marker).contains(&batch.base_offset)
    }
}

/// The transactions of a log, as its batches show them one after the other.
#[derive(Default)]
pub struct Transactions {
    /// Producer → the offset of the last batch of the one that it has open. Where that began is not sure: the records may be deleted, and the
    /// marker of the one before taken out for its damage.
    open: BTreeMap<i64, i64>,
    /// Those with records that were aborted in this segment, each from its last batch on.
    aborted: Vec<Aborted>,
    /// Producer and offset of all abort markers in it.
    markers: BTreeSet<(i64, i64)>,
}

impl Transactions {
    /// Takes the next batch.
    pub fn see(&mut self, batch: &FoundBatch<'_>) {
        let BatchHeader { attributes, producer_id, base_offset, records_count, .. } = *batch.header();
        if !attributes.is_control() {
            // What compaction has emptied needs no entry.
            if attributes.is_transactional() && 0 < records_count {
                self.open.insert(producer_id, base_offset);
            }
            return;
        }
        let (first, mut control) = (self.open.remove(&producer_id), None);
        // Records that cannot be read are told by whoever reads the batch.
        let _ = batch.records(|_, _, record| {
            control = record.key.and_then(ControlType::from_key);
            ControlFlow::Break(())
        });
        if control == Some(ControlType::Abort) {
            self.markers.insert((producer_id, base_offset));
            self.aborted.extend(first.map(|first| Aborted { producer_id, first, marker: base_offset }));
        }
    }

    /// After the last batch of a segment: the first thing that is wrong with what its index lists, which may have to be whole.
    pub fn check(&mut self, listed: &[Aborted], must_be_whole: bool) -> Option<String> {
        let (aborted, markers) = (std::mem::take(&mut self.aborted), std::mem::take(&mut self.markers));
        if let Some(stray) = listed.iter().find(|listed| !markers.contains(&(listed.producer_id, listed.marker))) {
            return Some(format!("no transaction of producer {} was aborted at offset {}", stray.producer_id, stray.marker));
        }
        let firsts: BTreeMap<i64, i64> = listed.iter().map(|listed| (listed.marker, listed.first)).collect();
        let missing =
            aborted.iter().find(|aborted| must_be_whole && firsts.get(&aborted.marker).is_none_or(|first| aborted.first < *first))?;
        Some(format!("missing entry for the transaction at offset {}, aborted at offset {}", missing.first, missing.marker))
    }
}
