//! Finds the deletions whose tombstones compaction has removed before a run saved them.
//!
//! A run sees `delete.retention.ms` only as it is then, so the configs cannot rule that out. The
//! records can: compaction keeps a record of every key that has a value. The comparison reads the
//! whole partition, but only after the cleaner has done the same.

use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher as _;

use super::Saver;
use crate::client::Isolation;
use crate::tools::backup::format::{Piece, offset};
use crate::tools::backup::segment::{DataFiles, SeriesKey};
use crate::tools::read::blocking::{for_each_before, read_records};
use crate::tools::read::source::Ranges;
use crate::tools::{CancellationToken, Silent, ToolError, ToolErrorKind};
use crate::types::TopicPartition;

impl Saver<'_, '_> {
    /// Decides which of the partitions that have an unchecked gap lack a tombstone.
    pub(super) fn check_gaps(&mut self, tps: &[TopicPartition]) -> Result<(), ToolError> {
        let mut unchecked: BTreeMap<SeriesKey, (&TopicPartition, Vec<Piece>)> = BTreeMap::new();
        for tp in tps {
            let saved = self.partition(tp);
            if saved.has_unchecked_gap && !saved.may_lack_tombstones {
                unchecked.insert(self.series_key(tp), (tp, Vec::new()));
            }
        }
        if unchecked.is_empty() {
            return Ok(());
        }

        let directory = &self.backup.writer.directory;
        let mut files = DataFiles { root: directory.path.clone(), list: Vec::new() };
        directory.for_each_run(&mut |mut run| {
            for (key, saved) in files.add(&mut run) {
                if let Some((_, pieces)) = unchecked.get_mut(&key) {
                    pieces.extend(saved.pieces);
                }
            }
        })?;

        for (key, (tp, pieces)) in unchecked {
            let log_start = self.partition(tp).log_start;
            let mut keys = HashSet::new();
            let mut read = Ok(());
            for piece in pieces.iter().filter(|piece| piece.end > log_start) {
                self.check_cancellation()?;
                read = add_keys(&mut keys, (&files, piece), tp, log_start);
                if read.is_err() {
                    break;
                }
            }
            if let Err(error) = read {
                let end = self.partition(tp).end;
                self.backup.missing.insert(key, (end, error.message));
                continue;
            }
            if let Err(error) = self.remove_existing(&mut keys, tp) {
                self.check_cancellation()?;
                self.summary.errors.push(error.context(format!("cannot check the keys of {tp}")));
                continue;
            }
            let saved = self.partition(tp);
            saved.has_unchecked_gap = false;
            saved.may_lack_tombstones = !keys.is_empty();
        }
        Ok(())
    }

    /// Removes the keys of which the cluster has a record among the saved offsets.
    fn remove_existing(
        &mut self,
        keys: &mut HashSet<u64>,
        tp: &TopicPartition,
    ) -> Result<(), ToolError> {
        if keys.is_empty() {
            return Ok(());
        }
        let saved = self.partition(tp);
        let ranges = Ranges::from([(tp.clone(), offset(saved.log_start)..offset(saved.end))]);
        let isolation = Isolation::ReadCommitted;
        read_records(self.backup.from, ranges, isolation, &Silent, &mut |_, record| {
            if let Some(key) = record.key {
                let hash = keys.hasher().hash_one(key);
                keys.remove(&hash);
            }
            self.check_cancellation()
        })
    }

    pub(super) fn check_cancellation(&self) -> Result<(), ToolError> {
        if self.cancellation.is_some_and(CancellationToken::is_cancelled) {
            return Err(ToolError::new(ToolErrorKind::Cancelled, "interrupted"));
        }
        Ok(())
    }
}

/// Applies a piece to the hashes of the keys that have a value.
fn add_keys(
    keys: &mut HashSet<u64>,
    (files, piece): (&DataFiles, &Piece),
    tp: &TopicPartition,
    log_start: i64,
) -> Result<(), ToolError> {
    let mut reader = files.read(tp, piece, offset(log_start));
    while let Some(fetched) = reader.next()? {
        for_each_before::<ToolError>(&fetched, fetched.next_offset(), |record| {
            let Some(key) = record.key else { return Ok(()) };
            let hash = keys.hasher().hash_one(key);
            match record.value {
                Some(_) => keys.insert(hash),
                None => keys.remove(&hash),
            };
            Ok(())
        })?;
    }
    Ok(())
}
