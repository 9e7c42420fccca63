//! Opens and recovers a log that klog or Apache Kafka wrote.
//!
//! | Last run | Trusted | Scanned |
//! |---|---|---|
//! | [`Shutdown::Clean`] | Everything | The batches after the last index entry |
//! | [`Shutdown::ProcessDied`] | All completed writes | The batches after the last index entry, because the last append may be torn |
//! | [`Shutdown::PowerLost`] | Records below the recovery point | Every batch of the later segments |
//!
//! A segment that contradicts the manifest stays in the log and is marked as damaged
//! (`reconcile.rs`). For all other segments:
//!
//! - The log is truncated at the first invalid batch, unless that would lose the only copy of valid
//!   later batches ([`RecoveryParams::irreplaceable_to`]).
//! - A power loss can leave a segment short while a later one is complete. A log that is
//!   replicated or journaled is truncated there if the gap cannot come from compaction
//!   ([`FileKind::Gapless`]). Any other keeps the later segments, because nothing fills the gap.
//! - A segment without indexes is always scanned in full. Missing indexes are also the only sign of
//!   an interrupted compaction or an incomplete transaction index, so a marker file
//!   ([`FileKind::Reindexing`]) preserves that fact until the rebuild is done.
//!
//! The producer state comes from the newest snapshot and the batches after it.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::listing::{Listing, allow_gaps, files_of, first_header, prepare_listing};
use crate::broker::log::append::{AppendBuffer, marker_of};
use crate::broker::log::compaction::removal_offset::RemovalState;
use crate::broker::log::epochs::Epochs;
use crate::broker::log::error::{check_version, io_at};
use crate::broker::log::file_op::FileOp;
use crate::broker::log::integrity::health::Integrity;
use crate::broker::log::integrity::manifest::{MANIFEST, Manifest, StoredManifest};
use crate::broker::log::journal::SyncState;
use crate::broker::log::maintenance::flush::sync_segment;
use crate::broker::log::maintenance::removal::remove_segment;
use crate::broker::log::maintenance::truncate::TruncationState;
use crate::broker::log::producers::Producers;
use crate::broker::log::producers::replay::{Replayed, replay_segment};
use crate::broker::log::producers::snapshot;
use crate::broker::log::producers::verification::Verifications;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::segment::spare::Spare;
use crate::broker::log::segment::{FileKind, MaxTimestamp, Segment};
use crate::broker::log::{Log, LogConfig, LogError, Shutdown};
use crate::os::{LogFile, even_if_full, is_disk_full, read_optional, write_file};
use crate::protocol::records::{BatchHeader, BatchView, ControlType, RecordError, is_old_message};
use crate::types::files::{LEADER_EPOCHS, PARTITION_METADATA};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicPartition, WallMs};

/// Higher offsets count as corrupt. No real log reaches this, and it leaves headroom against
/// overflow.
const OFFSET_MAX: i64 = 1 << 62;

/// The inputs to recovery: how a log's last run ended, and its checkpoints.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryParams {
    /// How the last run ended.
    pub shutdown: Shutdown,
    /// The checkpointed offset below which all segments are flushed.
    pub recovery_point: Offset,
    /// The checkpointed log start offset, or 0 if there is none.
    pub log_start: Offset,
    /// Records below this offset were intact when the last run ended, and no other replica has
    /// them. A crash cannot explain damage there. If valid batches follow it, opening fails with
    /// `LogError::Damaged` instead of truncating.
    pub irreplaceable_to: Offset,
    /// Whether the partition has other replicas.
    pub is_replicated: bool,
    /// The high watermark, if it is known and there was no power loss. A log that reaches it has
    /// lost nothing, so a `log_start` past its end is wrong and is ignored.
    pub committed: Option<Offset>,
}

impl RecoveryParams {
    /// Returns the parameters for a log without checkpoints.
    pub const fn after(shutdown: Shutdown) -> RecoveryParams {
        RecoveryParams {
            shutdown,
            recovery_point: Offset::ZERO,
            log_start: Offset::ZERO,
            irreplaceable_to: Offset::ZERO,
            is_replicated: false,
            committed: None,
        }
    }
}

/// The starting point of a segment's scan.
#[derive(Clone, Copy, PartialEq)]
enum ScanFrom {
    Start,
    LastEntry,
}

/// The result of scanning a segment.
#[derive(Default)]
struct ScanResult {
    /// The position of the first invalid batch, if any.
    torn_at: Option<u64>,
    /// Whether an abort marker is missing from the transaction index.
    has_unlisted_abort: bool,
}

/// The inputs and the progress of the recovery of a log's segments.
struct SegmentRecovery<'a> {
    params: RecoveryParams,
    listing: &'a Listing,
    manifest: Option<&'a Manifest>,
    now: WallMs,
    /// The offsets of the [`FileKind::Reindexing`] markers, which are removed at the end.
    reindexing: BTreeSet<Offset>,
    /// The first and the last segment with an abort marker that its transaction index lacks.
    unlisted: Option<(usize, usize)>,
}

impl Log {
    /// Opens and recovers the log in `dir`, creating the directory if needed.
    pub fn open(
        dir: PathBuf,
        tp: TopicPartition,
        topic_id: TopicId,
        config: Arc<LogConfig>,
        params: RecoveryParams,
        now: WallMs,
    ) -> Result<Log, LogError> {
        let stored = StoredManifest::read(&dir).map_err(io_at(dir.join(MANIFEST)))?;
        let is_complete = params.shutdown != Shutdown::PowerLost;
        let had_manifest = !matches!(stored, StoredManifest::Absent);
        let is_corrupt = matches!(stored, StoredManifest::Corrupt);
        let mut restored = Vec::new();
        if is_corrupt && is_complete {
            restored = vec![dir.join(MANIFEST)];
        }
        let manifest = binding_manifest(stored, topic_id, params);
        let manifest = manifest.as_ref();
        let params = RecoveryParams {
            log_start: manifest
                .map_or(params.log_start, |manifest| manifest.start.max(params.log_start)),
            ..params
        };

        let listing = prepare_listing(&dir, manifest, params.shutdown)?;
        check_offset_range(&dir, &listing, params.log_start)?;

        write_partition_metadata(&dir, topic_id)?;
        let epochs = read_epochs(&dir)?;
        let removal = read_removal_state(&dir, &listing, &config)?;
        let segments = listed_segments(&listing, params.log_start, now);

        let mut log = Log {
            dir: dir.into(),
            tp,
            topic_id,
            config,
            segments,
            appender: None,
            // Removing the spare can be slow, so leave that to housekeeping.
            spare: if listing.has_spare { Spare::Stale } else { Spare::Absent },
            start: params.log_start,
            end: params.log_start,
            recovery_point: params.recovery_point,
            sealed_end: Offset::ZERO,
            epochs: epochs.clone().unwrap_or_default(),
            producers: Producers::default(),
            expiry_checked_at: WallMs::default(),
            verifications: Verifications::default(),
            snapshot_at: None,
            cleaned_to: Offset::ZERO,
            removal,
            is_clock_trusted: true,
            file_lag_ms: 0,
            gapless_from: listing.gapless_from,
            truncations_count: 0,
            truncation: TruncationState::Idle,
            poison: None,
            buffer: AppendBuffer::default(),
            has_new_appends: false,
            last_flush: now,
            synced_state: None,
            sync: SyncState::default(),
            has_journaled_file: listing.has_journaled,
            bytes_since_snapshot: 0,
            integrity: Integrity {
                dense_from: manifest.and_then(|manifest| manifest.dense_from),
                restored,
                ..Integrity::default()
            },
        };
        log.recover(params, listing, manifest, epochs, had_manifest, now)?;
        if log.has_journaled_file {
            log.replay_journaled(now)?;
        }
        log.begin_syncs();
        Ok(log)
    }

    /// Recovers the segments, offsets, epochs and producer state of a log that was just listed.
    /// `had_manifest` is also true if the manifest was not usable.
    fn recover(
        &mut self,
        params: RecoveryParams,
        listing: Listing,
        manifest: Option<&Manifest>,
        epochs: Option<Epochs>,
        had_manifest: bool,
        now: WallMs,
    ) -> Result<(), LogError> {
        self.reconcile_lengths(manifest, params.shutdown).map_err(io_at(&*self.dir))?;
        self.recover_segments(params, &listing, manifest, now)?;
        if let Some(manifest) = manifest {
            self.reconcile_entries(manifest, now);
        }

        self.integrity.dense_from =
            Some(self.integrity.dense_from.map_or(self.end, |from| from.min(self.end)));
        self.start = params.log_start.max(self.first_base());
        if self.end < self.start && params.committed.is_some_and(|committed| committed <= self.end)
        {
            self.start = self.first_base();
        } else if self.end < self.start {
            self.reset_to(params.log_start, now)?;
            return Ok(());
        }
        self.recovery_point = params.recovery_point.min(self.end);
        self.sealed_end = self
            .segments
            .get(self.segment_of(self.recovery_point))
            .map_or(Offset::ZERO, |segment| segment.base);
        if params.shutdown == Shutdown::Clean && !self.has_closed_unsynced() {
            // A clean shutdown has also synced the active segment.
            self.recovery_point = self.end;
        }

        self.recover_epoch_cache(epochs, manifest, params.shutdown)?;
        self.recover_producers(listing.snapshots, now)?;
        if self.snapshot_at.unwrap_or(self.first_base()) < self.active_base()
            && !self.producers.entries.is_empty()
        {
            // A roll was interrupted before its snapshot, so deleting the previous segment would
            // lose the producer state. On a full disk, the next roll writes one.
            let _ = self.take_snapshot();
        }

        if had_manifest {
            // Rewrite the manifest, so that the next recovery does not trust the entries that were
            // ignored after a power loss.
            self.withdraw(|_| ())?;
        }
        self.integrity.is_manifest_stale = !had_manifest && self.end > Offset::ZERO;
        self.release_files_if_scarce(Offset::ZERO);
        Ok(())
    }

    /// Completes the epoch cache, and rewrites its checkpoint if that differs.
    fn recover_epoch_cache(
        &mut self,
        checkpointed: Option<Epochs>,
        manifest: Option<&Manifest>,
        shutdown: Shutdown,
    ) -> Result<(), LogError> {
        let start = self.start;
        let end = self.end;
        if checkpointed.is_none() && start < end {
            self.rebuild_epochs();
        }
        if let Some(manifest) = manifest {
            let trusted =
                if shutdown == Shutdown::PowerLost { None } else { checkpointed.as_ref() };
            self.reconcile_epochs(manifest, trusted);
        }
        self.integrity.epochs_from = manifest.map_or(end, |manifest| manifest.epochs_from.min(end));
        self.epochs.advance(start);
        self.epochs.truncate(end);

        let mut checkpointed = checkpointed.unwrap_or_default();
        checkpointed.advance(start);
        if self.epochs == checkpointed {
            return Ok(());
        }
        let path = self.dir.join(LEADER_EPOCHS);
        checkpointed.truncate(end);
        if shutdown == Shutdown::Clean && manifest.is_some() && self.epochs != checkpointed {
            self.integrity.restored.push(path.clone());
        }
        even_if_full(write_file, &path, self.epochs.to_text().as_bytes()).map_err(io_at(path))
    }

    /// Rebuilds the epoch cache from all batch headers. A power loss can leave its checkpoint
    /// empty, and trusted segments are not scanned. With wrong epochs, a follower would truncate
    /// too much or too little.
    fn rebuild_epochs(&mut self) {
        let mut epochs = Epochs::default();
        for segment in &self.segments {
            // Damage is ignored here, and is detected when the batch is read.
            for entry in segment.headers(0, &self.dir).into_iter().flatten().map_while(Result::ok) {
                if let (Some(epoch), Some(base)) = (
                    LeaderEpoch::new(entry.header.leader_epoch),
                    Offset::new(entry.header.base_offset),
                ) {
                    epochs.assign(epoch, base);
                }
            }
        }
        self.epochs = epochs;
    }

    /// Scans and repairs each segment as far as the last shutdown requires, and sets the log end
    /// offset.
    fn recover_segments(
        &mut self,
        params: RecoveryParams,
        listing: &Listing,
        manifest: Option<&Manifest>,
        now: WallMs,
    ) -> Result<(), LogError> {
        let reindexing = listing.reindexing.clone();
        let mut recovery =
            SegmentRecovery { params, listing, manifest, now, reindexing, unlisted: None };
        // Recovering a segment may remove later ones.
        let mut i = 0;
        while i < self.segments.len() {
            self.recover_segment(i, &mut recovery)?;
            i += 1;
        }

        if let Some((first, last)) = recovery.unlisted {
            self.rebuild_txn_indexes(first..=last).map_err(io_at(&*self.dir))?;
        }
        for base in recovery.reindexing {
            FileOp::Remove(FileKind::Reindexing.path(&self.dir, base)).apply()?;
        }
        Ok(())
    }

    /// Scans segment `i` if it cannot be trusted, and repairs what the scan finds.
    fn recover_segment(
        &mut self,
        i: usize,
        recovery: &mut SegmentRecovery<'_>,
    ) -> Result<(), LogError> {
        let SegmentRecovery { params, listing, manifest, now, .. } = *recovery;
        let base = self.segments[i].base;
        if let Some(entry) = manifest.and_then(|manifest| manifest.segments.get(&base))
            && self.segments[i].health.damage.is_some()
        {
            self.end = entry.end;
            return Ok(());
        }

        let file_len = self.segments[i].bytes_len;
        let next = self.segments.get(i + 1).map(|next| next.base);
        let indexed = listing.is_indexed(&self.dir, base);
        if !indexed || (next.is_none() && self.lacks_offset_index(base, listing)) {
            self.mark_reindexing(base, &mut recovery.reindexing);
        }

        let synced = next.is_some_and(|next| next <= params.recovery_point);
        let from = self.scan_start(i, indexed, synced, params.shutdown, listing);
        if params.shutdown == Shutdown::PowerLost && !synced {
            // The power loss may have undone a truncation while later epochs reached the
            // checkpoint. The leader could not detect that.
            self.epochs.truncate(base);
        }
        let Some(from) = from else { return Ok(()) };

        let gaps_end = listing.gaps_end(&self.dir, base);
        let ScanResult { torn_at, has_unlisted_abort } =
            self.scan_segment(i, from, gaps_end).map_err(io_at(&*self.dir))?;
        if let Some(manifest) = manifest {
            let is_damaged = self
                .reconcile_scan(i, file_len, manifest, params.shutdown)
                .map_err(io_at(&*self.dir))?;
            if is_damaged {
                return Ok(());
            }
        }

        if let Some(position) = torn_at {
            self.reject_old_format(i, position)?;
            if self.end < params.irreplaceable_to {
                self.reject_damage(i, position, listing)?;
            }
            let intact_to = params.committed.unwrap_or(params.recovery_point);
            if next != Some(self.end) && self.end < intact_to {
                self.quarantine_from(i, now);
            }
        }
        if has_unlisted_abort {
            let first = recovery.unlisted.map_or(i, |(first, _)| first);
            recovery.unlisted = Some((first, i));
        }

        self.handle_hole_after(i, torn_at.is_some(), params, listing)?;
        self.finish_scan(i, from, torn_at).map_err(io_at(&*self.dir))?;
        if synced {
            // The next recovery will trust the rebuilt indexes.
            sync_segment(&self.dir, base).map_err(io_at(&*self.dir))?;
        }
        self.drop_covered_segments(i)
    }

    /// Returns where the scan of segment `i` starts, or `None` if it needs none. A segment is
    /// `synced` if it ends at or below the recovery point.
    fn scan_start(
        &self,
        i: usize,
        indexed: bool,
        synced: bool,
        shutdown: Shutdown,
        listing: &Listing,
    ) -> Option<ScanFrom> {
        if !indexed {
            return Some(ScanFrom::Start);
        }
        let next = self.segments.get(i + 1);
        let from = match shutdown {
            Shutdown::Clean => next.is_none().then_some(ScanFrom::LastEntry),
            // Include the second-to-last segment: the process may have died between creating the
            // next file and closing this one.
            Shutdown::ProcessDied => {
                (!synced && self.segments.len() <= i + 2).then_some(ScanFrom::LastEntry)
            }
            Shutdown::PowerLost => (!synced).then_some(ScanFrom::Start),
        };
        // An empty next segment may be left from a failed roll, after which appends continued in
        // this one.
        let before_empty = next
            .and_then(|next| listing.segments.get(&next.base))
            .is_some_and(|lens| lens.log == 0);
        from.or(before_empty.then_some(ScanFrom::LastEntry))
    }

    /// If records are missing between segment `i`, which was just scanned, and the next one,
    /// removes the later segments or allows the gap.
    fn handle_hole_after(
        &mut self,
        i: usize,
        is_torn: bool,
        params: RecoveryParams,
        listing: &Listing,
    ) -> Result<(), LogError> {
        let Some(next) = self.segments.get(i + 1).map(|next| next.base) else { return Ok(()) };
        let lacks_records = self.lost_records_before(next, params, listing);
        if is_torn || (lacks_records && (params.is_replicated || listing.has_journaled)) {
            // Segments after a hole do not continue the log. Remove them before truncating this
            // one, or the next recovery could take the hole for a compaction gap.
            self.drop_segments_after(i)?;
        } else if lacks_records {
            // The partition may get more replicas later, and the gap must not cause a truncation
            // then.
            allow_gaps(&self.dir)?;
            self.gapless_from = None;
        }
        Ok(())
    }

    /// Returns whether a power loss has dropped the end of the segment just scanned. `next` is the
    /// following segment's base offset.
    fn lost_records_before(&self, next: Offset, params: RecoveryParams, listing: &Listing) -> bool {
        let explained_to = self
            .end
            .max(params.recovery_point)
            .max(params.log_start)
            .max(listing.gapless_from.unwrap_or(next));
        params.shutdown == Shutdown::PowerLost && explained_to < next
    }

    /// Returns whether the active segment's offset index is missing although the segment is long
    /// enough to have entries.
    fn lacks_offset_index(&self, base: Offset, listing: &Listing) -> bool {
        listing.segments.get(&base).is_some_and(|lens| {
            !lens.has_index && lens.log > u64::from(self.config.topic.index_interval_bytes)
        })
    }

    /// Creates a marker so that, if this recovery is interrupted, the next one distrusts the
    /// indexes from this segment on.
    fn mark_reindexing(&self, base: Offset, markers: &mut BTreeSet<Offset>) {
        if markers.first().is_none_or(|from| base < *from) {
            // If this file cannot be created, no index can be either.
            let _ = std::fs::File::create(FileKind::Reindexing.path(&self.dir, base));
            markers.insert(base);
        }
    }

    /// Fails if the invalid bytes at `position` of segment `i` are a message in an old format.
    /// Kafka can read those, so they must not be truncated.
    fn reject_old_format(&self, i: usize, position: u64) -> Result<(), LogError> {
        let Some(segment) = self.segments.get(i) else { return Ok(()) };
        let path = FileKind::Log.path(&self.dir, segment.base);
        let is_old =
            is_old_message(position, |at, into| segment.file(&self.dir)?.read_some_at(at, into))
                .map_err(io_at(&path))?;
        if is_old {
            return Err(LogError::Malformed {
                path,
                what: "the segment has records in the message format used before Kafka 0.11, which \
                     is not supported",
            });
        }
        Ok(())
    }

    /// Fails if truncating segment `i` at `position` would drop valid batches.
    fn reject_damage(&self, i: usize, position: u64, listing: &Listing) -> Result<(), LogError> {
        let Some((segment, later)) = self.segments.get(i..).and_then(<[Segment]>::split_first)
        else {
            return Ok(());
        };
        if later.first().is_some_and(|next| next.base == self.end) {
            return Ok(());
        }
        let path = FileKind::Log.path(&self.dir, segment.base);
        let batch_follows = || -> io::Result<bool> {
            let file = LogFile::open(&path)?;
            let mut reader = BatchReader::new(
                &file,
                listing.segments.get(&segment.base).map_or(0, |lens| lens.log),
            );
            let mut after = position;
            while let Some(at) = reader.next_possible_batch(after)? {
                if valid_batch_after(reader.batch_at(at)?, self.end).is_some() {
                    return Ok(true);
                }
                after = at;
            }
            Ok(false)
        };
        let has_later_segment = later.iter().any(|next| next.bytes_len > 0);
        if has_later_segment || batch_follows().map_err(io_at(&path))? {
            return Err(LogError::Damaged { path, position });
        }
        Ok(())
    }

    /// Rebuilds the transaction indexes of these segments. Consumers would receive aborted records
    /// if an entry were missing.
    fn rebuild_txn_indexes(&mut self, segments: RangeInclusive<usize>) -> io::Result<()> {
        let dir = Arc::clone(&self.dir);
        // Compaction may have removed the marker of a transaction that is open in an old snapshot.
        let known = match self.segments.get(*segments.start()) {
            Some(first) if !self.config.topic.compact => read_snapshot(&dir, first.base)?,
            Some(_) | None => None,
        };
        let (mut producers, from) =
            known.map_or((Producers::default(), 0), |known| (known, *segments.start()));
        for (i, segment) in self.segments.iter_mut().enumerate().take(segments.end() + 1).skip(from)
        {
            let Replayed { aborted: found, is_partial, .. } =
                replay_segment(segment, &dir, Offset::ZERO, &mut producers)?;
            if is_partial {
                segment.health.suspect();
            } else if segments.contains(&i) {
                // Prefer an existing entry. The replay gets the first offset wrong if the previous
                // transaction's marker was damaged.
                let mut entries = Vec::new();
                for replayed in found {
                    let listed = segment.aborted_at(replayed.last, &dir)?;
                    entries.push(listed.unwrap_or(replayed));
                }
                let path = FileKind::TxnIndex.path(&dir, segment.base);
                // Entries that are carried over stay subject to the old checksum.
                if segment.aborted.count() == 0 {
                    segment.aborted.clear(&path)?;
                } else {
                    segment.aborted.truncate(0, &path)?;
                }
                segment.add_aborted(entries, &dir)?;
                sync_segment(&dir, segment.base)?;
            }
        }
        Ok(())
    }

    /// Scans segment `i` and rebuilds its offset and time indexes.
    ///
    /// The CRC does not cover a batch's base offset. A batch that skips ahead to `gaps_end`, or
    /// beyond the range of an index entry, counts as damaged. Accepting it would delete the
    /// segments that it appears to cover.
    fn scan_segment(
        &mut self,
        i: usize,
        from: ScanFrom,
        gaps_end: Option<Offset>,
    ) -> io::Result<ScanResult> {
        let dir = Arc::clone(&self.dir);
        let interval = self.config.topic.index_interval_bytes;
        let segment = self.segments.get_mut(i).expect("the index is in range");
        let path = FileKind::Log.path(&dir, segment.base);
        let file_len = segment.bytes_len;
        self.end = segment.base;
        if file_len == 0 {
            segment.reset(0, &dir, |_| Ok(false))?;
            return Ok(ScanResult::default());
        }

        let file = LogFile::open(&path)?;
        let mut reader = BatchReader::new(&file, file_len);
        let mut position = 0;
        if from == ScanFrom::LastEntry {
            position = segment.last_indexed(&mut reader, &dir)?;
        }
        segment.reset(position, &dir, |expected| {
            Ok(from == ScanFrom::LastEntry
                && confirms_max_timestamp(&mut reader, position, self.end, expected)?)
        })?;
        segment.first_timestamp =
            first_header(&file)?.map(|first| first.max_timestamp).filter(|first| *first >= 0);
        segment.held_since =
            segment.first_timestamp.map(|first| WallMs(first).min(segment.created_at));

        // A marker may belong to an empty transaction. After a partial scan, an unlisted one does
        // not justify reading the whole segment.
        let is_read_whole = position == 0;
        let mut has_unlisted_abort = false;
        while let Some(batch) = valid_batch_after(reader.batch_at(position)?, self.end) {
            let header = batch.header();
            let skips_too_far = || {
                gaps_end.is_some_and(|end| header.last_offset() >= end.get())
                    || is_too_far(header, position, segment.base.get())
            };
            let is_dense = (is_read_whole || self.end > segment.base)
                && self.integrity.dense_from.is_some_and(|from| self.end >= from);
            if header.base_offset > self.end.get() && (is_dense || skips_too_far()) {
                break;
            }
            if is_read_whole
                && marker_of(header, batch.bytes())
                    .is_some_and(|marker| marker.control == ControlType::Abort)
            {
                let listed = segment.aborted_at(header.base_offset, &dir)?;
                has_unlisted_abort |= listed.is_none();
            }

            segment.record_append(header, &dir, interval);
            position += header.total_len() as u64;
            if let (Some(epoch), Some(base)) =
                (LeaderEpoch::new(header.leader_epoch), Offset::new(header.base_offset))
            {
                self.epochs.assign(epoch, base);
            }
            self.end = Offset::new(header.last_offset()).unwrap_or(self.end).next();
        }
        Ok(ScanResult {
            torn_at: Some(position).filter(|position| *position < file_len),
            has_unlisted_abort,
        })
    }

    /// Truncates a scanned segment at `torn_at`, and writes its indexes if needed.
    fn finish_scan(&mut self, i: usize, from: ScanFrom, torn_at: Option<u64>) -> io::Result<()> {
        let dir = Arc::clone(&self.dir);
        let last = i + 1 == self.segments.len();
        let segment = self.segments.get_mut(i).expect("the index is in range");
        if let Some(position) = torn_at {
            segment.truncate(position, &dir)?;
        }
        if segment.bytes_len == 0 && torn_at.is_none() {
            return Ok(());
        }
        if !last || torn_at.is_some() || from == ScanFrom::Start {
            match segment.write_indexes(&dir, true) {
                // The indexes of the active segment may lag behind it.
                Err(error) if last && is_disk_full(&error) => (),
                written => written?,
            }
        }
        if !last {
            segment.seal(&dir)?;
            segment.release_resources();
        }
        Ok(())
    }

    /// Removes the segments after segment `i`.
    fn drop_segments_after(&mut self, i: usize) -> Result<(), LogError> {
        // No records are missing if the next segment starts at the log end. The invalid bytes were
        // preallocated space, left by an interrupted roll or caught by a file copy.
        if self.segments.get(i + 1).is_some_and(|next| next.base == self.end) {
            return Ok(());
        }
        self.remove_from(i + 1)
    }

    /// Removes the segments whose offsets segment `i` covers. An interrupted compaction leaves them
    /// behind.
    fn drop_covered_segments(&mut self, i: usize) -> Result<(), LogError> {
        let covered =
            self.segments.iter().skip(i + 1).take_while(|next| next.base < self.end).count();
        for segment in self.segments.drain(i + 1..i + 1 + covered) {
            remove_segment(&self.dir, segment.base)?;
        }
        Ok(())
    }

    /// Restores the producer state from the newest valid snapshot and the batches after it,
    /// including those below the log start offset.
    fn recover_producers(
        &mut self,
        mut snapshots: Vec<Offset>,
        now: WallMs,
    ) -> Result<(), LogError> {
        snapshots.sort_unstable();
        while let Some(at) = snapshots.pop() {
            if (self.first_base()..=self.end).contains(&at)
                && let Some(producers) = read_snapshot(&self.dir, at)
                    .map_err(io_at(FileKind::Snapshot.path(&self.dir, at)))?
            {
                self.producers = producers;
                self.snapshot_at = Some(at);
                break;
            }
            // The snapshot is outside the log's offset range, or corrupt.
            let path = FileKind::Snapshot.path(&self.dir, at);
            std::fs::remove_file(&path).map_err(io_at(path))?;
        }

        self.drop_snapshots(snapshots);
        self.replay_producers(self.snapshot_at.unwrap_or(self.first_base()))
            .map_err(io_at(&*self.dir))?;
        self.producers.expire(now, self.config.producer_expiry_ms);
        Ok(())
    }

    /// Rebuilds the producer state after a truncation.
    pub(in crate::broker::log) fn rebuild_producers(
        &mut self,
        now: WallMs,
    ) -> Result<(), LogError> {
        self.verifications.clear();
        self.producers = Producers::default();
        self.snapshot_at = None;
        self.bytes_since_snapshot = 0;
        self.recover_producers(files_of(FileKind::Snapshot, &self.dir)?, now)
    }

    /// Clears the producer state and deletes all snapshots, after the log was emptied.
    pub(in crate::broker::log) fn forget_producers(&mut self) -> Result<(), LogError> {
        self.verifications.clear();
        self.producers = Producers::default();
        self.snapshot_at = None;
        self.bytes_since_snapshot = 0;
        for at in files_of(FileKind::Snapshot, &self.dir)? {
            let path = FileKind::Snapshot.path(&self.dir, at);
            std::fs::remove_file(&path).map_err(io_at(path))?;
        }
        Ok(())
    }
}

/// Returns the part of the stored manifest that still applies, if it is valid and of this topic.
fn binding_manifest(
    stored: StoredManifest,
    topic_id: TopicId,
    params: RecoveryParams,
) -> Option<Manifest> {
    let manifest = stored.valid().filter(|manifest| manifest.topic_id == topic_id)?;
    // A checkpointed start beyond the committed offset is wrong, and recovery corrects it.
    let is_start_wrong = params.committed.is_some_and(|committed| params.log_start > committed);
    let deleted_to = if is_start_wrong { Offset::default() } else { params.log_start };
    Some(manifest.binding_after(params.shutdown, params.recovery_point, deleted_to))
}

/// Fails if a base offset or `log_start` exceeds [`OFFSET_MAX`].
fn check_offset_range(dir: &Path, listing: &Listing, log_start: Offset) -> Result<(), LogError> {
    if listing.segments.keys().chain([&log_start]).any(|offset| offset.get() > OFFSET_MAX) {
        return Err(LogError::Malformed {
            path: dir.to_owned(),
            what: "a segment's base offset or the checkpointed log start offset is out of range",
        });
    }
    Ok(())
}

fn read_removal_state(
    dir: &Path,
    listing: &Listing,
    config: &LogConfig,
) -> Result<RemovalState, LogError> {
    let mut removal = if listing.has_compaction_file {
        RemovalState::read(dir)?
    } else {
        RemovalState::default()
    };
    removal.has_stale_copy = listing.has_stale_copy;
    if config.topic.compact {
        // The checkpoint of the cleaner may be older than this file name.
        removal.assume_compacted_to(listing.gapless_from.unwrap_or_default());
    }
    Ok(removal)
}

/// Returns the segments in the directory, or an empty one at `log_start` if there are none.
fn listed_segments(listing: &Listing, log_start: Offset, now: WallMs) -> Vec<Segment> {
    let mut segments: Vec<Segment> =
        listing.segments.iter().map(|(base, lens)| Segment::new(*base, *lens, now)).collect();
    if segments.is_empty() {
        segments.push(Segment::empty(log_start, now));
    }
    // Most logs have one segment, and spare capacity would be a third of their memory.
    segments.shrink_to_fit();
    segments
}

/// The epoch checkpoint, unless it is missing or malformed.
pub(in crate::broker::log) fn read_epochs(dir: &Path) -> Result<Option<Epochs>, LogError> {
    let path = dir.join(LEADER_EPOCHS);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    check_version(text.lines().next(), 0).map_err(io_at(path))?;
    Ok(Epochs::parse(&text))
}

/// Reads the producer snapshot at an offset. Returns `None` if it is missing or corrupt.
pub(in crate::broker::log) fn read_snapshot(
    dir: &Path,
    at: Offset,
) -> std::io::Result<Option<Producers>> {
    let bytes = read_optional(&FileKind::Snapshot.path(dir, at))?.unwrap_or_default();
    snapshot::check_version(&bytes).map(|()| snapshot::from_bytes(&bytes))
}

/// Returns whether the batch at `position` is further from the segment's base offset than the 31
/// bits of an index entry allow.
///
/// The first batch may be, if a follower has replicated such a long gap, unless a single flipped
/// bit explains its offset.
pub fn is_too_far(batch: &BatchHeader, position: u64, segment_base: i64) -> bool {
    let may_be_far = position == 0 && (batch.base_offset ^ segment_base).count_ones() > 1;
    batch.last_offset().saturating_sub(segment_base) > i64::from(i32::MAX)
        && (!may_be_far || batch.last_offset() > OFFSET_MAX)
}

/// Returns the batch if it is valid and can follow offset `end`.
fn valid_batch_after(
    found: Result<BatchView<'_>, RecordError>,
    end: Offset,
) -> Option<BatchView<'_>> {
    let batch = found.ok()?;
    let header = batch.header();
    let follows = header.base_offset >= end.get() && header.base_offset <= header.last_offset();
    (follows && batch.check_crc().is_ok()).then_some(batch)
}

/// Verifies a time index entry: the valid batches from `position` on must reach one that matches
/// `expected`, with no larger timestamp before it. `end` is the offset after the preceding batch.
fn confirms_max_timestamp(
    reader: &mut BatchReader<'_>,
    mut position: u64,
    mut end: Offset,
    expected: MaxTimestamp,
) -> io::Result<bool> {
    while let Some(header) =
        valid_batch_after(reader.batch_at(position)?, end).map(|batch| *batch.header())
    {
        if header.last_offset() >= expected.offset.get()
            || header.max_timestamp >= expected.timestamp
        {
            return Ok((header.last_offset(), header.max_timestamp)
                == (expected.offset.get(), expected.timestamp));
        }
        position += header.total_len() as u64;
        end = Offset::new(header.last_offset()).unwrap_or(end).next();
    }
    Ok(false)
}

/// Writes the topic id to Kafka's `partition.metadata`, unless it is already there.
pub(in crate::broker::log) fn write_partition_metadata(
    dir: &Path,
    topic_id: TopicId,
) -> Result<(), LogError> {
    let path = dir.join(PARTITION_METADATA);
    let text = format!("version: 0\ntopic_id: {topic_id}");
    let known = std::fs::read_to_string(&path).unwrap_or_default();
    check_version(known.lines().next().and_then(|line| line.strip_prefix("version:")), 0)
        .map_err(io_at(&path))?;
    if known == text {
        return Ok(());
    }
    write_file(&path, text.as_bytes()).map_err(io_at(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::log::tests::{CLEAN, NOW, batch, config, epoch, open};

    /// A short file simulates a read error. Either would kill a process that read the segment
    /// through a mapping.
    #[test]
    fn segment_that_cannot_be_read_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[&[7; 50_000]], NOW.0), epoch(0), NOW).expect("appends");
        let path = FileKind::Log.path(&log.dir, Offset::ZERO);
        LogFile::open(&path).and_then(|file| file.set_bytes_len(4096)).expect("truncates");
        assert!(log.replay_producers(Offset::ZERO).is_err());
        assert!(log.scan_segment(0, ScanFrom::Start, None).is_err());
    }
}
