//! Appends batches to the active segment, rolls it when it is full, and updates the indexes, leader
//! epochs and producer state.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::epochs::Epochs;
use super::maintenance::truncate::TruncationState;
use super::producers::snapshot;
use super::producers::{Marker, Origin, TxnEvidence, Verdict};
use super::segment::index::AbortedTxn;
use super::segment::{FileKind, Segment};
use super::{AppendError, Log, TxnProof, ValidBatch};
use crate::os::{Appender, DESCRIPTORS, PrefaultJob, write_file};
use crate::protocol::records::{
    BatchHeader, BatchView, ControlType, HEADER_LEN, RecordError, split_batches,
};
use crate::types::files::LEADER_EPOCHS;
use crate::types::{LeaderEpoch, Offset, RecordCount, WallMs};

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub first: Offset,
    /// The offset of its last record.
    pub last: Offset,
    /// The timestamp of all its records, if the topic uses `LogAppendTime`.
    pub append_time: Option<WallMs>,
    /// Whether the batch was a producer's retry and was already in the log. The offsets are those
    /// of the original.
    pub duplicate: bool,
}

/// Length of the header prefix that the leader rewrites: base offset, batch length and leader
/// epoch.
const STAMP_LEN: usize = 16;
/// Smaller batches are written immediately, because copying them into the mapped window is cheaper
/// than buffering them.
const BUFFERED_BATCH_BYTES_MIN: usize = 4 << 10;
/// Maximum size of the append buffer. The source and destination of the copy should still be in the
/// CPU cache.
const BUFFERED_BYTES_MAX: u64 = 256 << 10;

/// Batches that were assigned offsets but are not yet written, so that pipelined requests share one
/// write.
#[derive(Debug, Default)]
pub(super) struct AppendBuffer {
    batches: Vec<BufferedBatch>,
    bytes_len: u64,
}

#[derive(Debug)]
struct BufferedBatch {
    /// The header with its final base offset and leader epoch.
    header: BatchHeader,
    stamp: [u8; STAMP_LEN],
    /// The batch as it was received.
    bytes: Bytes,
}

impl Log {
    /// Appends a validated batch at the log end offset, and stamps it with the leader's `epoch`.
    pub fn append_as_leader(
        &mut self,
        batch: &ValidBatch,
        epoch: LeaderEpoch,
        now: WallMs,
    ) -> Result<Appended, AppendError> {
        self.append_next(batch, epoch, now, false)
    }

    /// Like [`Log::append_as_leader`], but may buffer the batch so that it is written together with
    /// the following ones.
    ///
    /// Call [`Log::write_buffered`] before using the log for anything else. Disk space is allocated
    /// now, so a full disk fails this call.
    pub fn append_buffered(
        &mut self,
        batch: &ValidBatch,
        epoch: LeaderEpoch,
        now: WallMs,
    ) -> Result<Appended, AppendError> {
        self.append_next(batch, epoch, now, true)
    }

    /// Returns whether batches are waiting for [`Log::write_buffered`].
    pub fn has_buffered(&self) -> bool {
        !self.buffer.batches.is_empty()
    }

    /// Returns whether a disk failure has closed the log for writing until the broker restarts.
    pub fn is_poisoned(&self) -> bool {
        self.poison.is_some()
    }

    /// Returns the first failure that poisoned the log.
    pub fn poison(&self) -> Option<&str> {
        self.poison.as_deref()
    }

    pub(super) fn set_poisoned(&mut self, why: &impl ToString) {
        self.poison.get_or_insert_with(|| why.to_string());
    }

    /// Writes the buffered batches.
    ///
    /// Their space is already allocated, so only a failing disk causes an error. That poisons the
    /// log, because their offsets are assigned.
    pub fn write_buffered(&mut self) -> io::Result<()> {
        if !self.has_buffered() {
            return Ok(());
        }

        let AppendBuffer { mut batches, .. } = std::mem::take(&mut self.buffer);
        let parts: Vec<&[u8]> = batches
            .iter()
            .flat_map(|batch| [&batch.stamp[..], after_stamp(&batch.header, &batch.bytes)])
            .collect();
        let written = match self.open_appender() {
            Ok(appender) => appender.append_reserved(&parts),
            Err(error) => Err(error),
        };
        if let Err(error) = written {
            self.set_poisoned(&error);
            return Err(error);
        }

        let dir = Arc::clone(&self.dir);
        let interval = self.config.topic.index_interval_bytes;
        for batch in batches.drain(..) {
            self.active_mut().record_append(&batch.header, &dir, interval);
        }
        self.buffer.batches = batches;
        self.check_lengths();
        self.release_files_if_scarce(self.end);
        Ok(())
    }

    fn append_next(
        &mut self,
        batch: &ValidBatch,
        epoch: LeaderEpoch,
        now: WallMs,
        may_buffer: bool,
    ) -> Result<Appended, AppendError> {
        self.finish_truncation(now)?;
        let marker = marker_of(&batch.header, &batch.bytes);
        match self.check_producer(batch, marker, now)? {
            Verdict::Duplicate(known) => {
                // Report the timestamp of the original append.
                let append_time = batch.append_time.map(|_| WallMs(known.timestamp));
                return Ok(Appended {
                    first: known.first(),
                    last: known.last,
                    append_time,
                    duplicate: true,
                });
            }
            Verdict::Append => (),
        }

        let first = self.end;
        let header =
            BatchHeader { base_offset: first.get(), leader_epoch: epoch.get(), ..batch.header };
        // A buffered batch keeps its file open until all partitions of the connection are written.
        if may_buffer && !DESCRIPTORS.are_short() {
            self.buffer_batch(header, &batch.bytes, marker, now)?;
        } else {
            self.append(&header, &batch.bytes, marker, now)?;
        }
        self.release_files_if_scarce(self.end);
        let last = first + RecordCount::new(i64::from(header.last_offset_delta));
        Ok(Appended { first, last, append_time: batch.append_time, duplicate: false })
    }

    /// Checks a batch against the epoch, sequence and transaction of its producer.
    fn check_producer(
        &self,
        batch: &ValidBatch,
        marker: Option<Marker>,
        now: WallMs,
    ) -> Result<Verdict, AppendError> {
        let header = &batch.header;
        if let Some(at) = self.producers.ended_with_sequence(header)
            && self.may_be_aborted(header, at)
        {
            return Err(AppendError::SequenceAborted {
                producer_id: header.producer_id,
                sequence: header.base_sequence,
            });
        }

        let origin = if header.base_sequence < 0 { Origin::Coordinator } else { Origin::Client };
        let checked = self.producers.check(header, marker, origin, self.txn_evidence(batch));
        // Compaction may have removed the batches that would fill the gap in the sequence.
        if matches!(checked, Err(AppendError::OutOfOrderSequence { .. }))
            && self.config.topic.compact
            && self.producers.may_have_compacted_gap(header, now, self.config.producer_expiry_ms)
        {
            return Ok(Verdict::Append);
        }
        checked
    }

    /// Returns whether the batch's producer is known, and the batch is either its next one or a
    /// duplicate. A preceding batch that was aborted does not count.
    pub fn is_in_sequence(&self, batch: &BatchHeader) -> bool {
        self.producers.is_in_sequence(batch)
            && !self.producers.ended_last(batch).is_some_and(|at| self.may_be_aborted(batch, at))
    }

    /// Returns whether the producer's record at offset `at` was aborted, or is too old to tell.
    ///
    /// librdkafka reuses the sequence numbers of batches that it aborted without a response. Kafka
    /// treats the new records as duplicates, and so commits them without storing them.
    fn may_be_aborted(&self, batch: &BatchHeader, at: Offset) -> bool {
        let is_unaffected = |aborted: Vec<AbortedTxn>| {
            aborted.iter().all(|txn| txn.producer_id != batch.producer_id)
        };
        at < self.first_base() || !self.aborted(at, at.next()).is_ok_and(is_unaffected)
    }

    fn txn_evidence(&self, batch: &ValidBatch) -> TxnEvidence<'_> {
        match batch.proof {
            TxnProof::Trusted => TxnEvidence::Trusted,
            TxnProof::RaisedEpoch => TxnEvidence::RaisedEpoch,
            TxnProof::OpenHere => TxnEvidence::OpenOrVerified(None),
            TxnProof::Verified(guard) => {
                TxnEvidence::OpenOrVerified(self.verifications.get(batch.header.producer_id, guard))
            }
        }
    }

    /// Appends batches fetched from the leader, keeping their offsets and epochs. Compaction may
    /// have left offset gaps.
    ///
    /// The batches before an invalid one stay in the log, and an incomplete last batch is ignored.
    /// The CRC covers neither the base offset nor the epoch, so a batch is also invalid if its
    /// epoch is newer than `leader` or if it skips ahead and overlaps the next batch.
    pub fn append_as_follower(
        &mut self,
        batches: &[u8],
        leader: LeaderEpoch,
        now: WallMs,
    ) -> Result<(), AppendError> {
        let appended = self.append_as_follower_each(batches, leader, now);
        self.release_files_if_scarce(self.end);
        appended
    }

    fn append_as_follower_each(
        &mut self,
        batches: &[u8],
        leader: LeaderEpoch,
        now: WallMs,
    ) -> Result<(), AppendError> {
        self.finish_truncation(now)?;
        let mut batches = split_batches(batches).peekable();
        while let Some(batch) = batches.next() {
            let batch = match batch {
                Err(RecordError::Truncated) => return Ok(()),
                whole => whole?,
            };
            batch.check_crc()?;
            let header = batch.header();
            let first = header.base_offset;
            let last = header.last_offset();
            let skips_ahead = first > self.end.get()
                && matches!(batches.peek(), Some(Ok(next)) if next.header().base_offset <= last);
            if first < 0 || last < first || skips_ahead || header.leader_epoch > leader.get() {
                return Err(AppendError::NotNext { first, end: self.end });
            }

            let marker = marker_of(header, batch.bytes());
            if first < self.end.get() {
                self.append_straddling_start(header, batch.bytes(), marker, now)?;
            } else {
                self.append(header, batch.bytes(), marker, now)?;
            }
        }
        Ok(())
    }

    /// Appends a batch that contains the start offset of this empty log, because DeleteRecords
    /// ended inside it. The segment is recreated at the batch's base offset (Kafka's
    /// `doAppendRecordsToFollowerOrFutureReplica`).
    fn append_straddling_start(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        marker: Option<Marker>,
        now: WallMs,
    ) -> Result<(), AppendError> {
        let first = header.base_offset;
        let start = self.start;
        let is_first = self.start == self.end && header.last_offset() >= self.end.get();
        let not_next = || AppendError::NotNext { first, end: self.end };
        if !is_first {
            return Err(not_next());
        }
        let base = Offset::new(first).ok_or_else(not_next)?;
        self.reset_to(base, now).map_err(io::Error::other)?;
        self.append(header, bytes, marker, now)?;
        self.start = start;
        Ok(())
    }

    /// Returns a job that prepares the active segment's next mapped window, if one is due. Run it
    /// without the partition lock.
    pub fn prefault_job(&mut self) -> Option<PrefaultJob> {
        self.appender.as_mut().and_then(Appender::prefault_job)
    }

    /// Writes one batch with the given `header`. The first [`STAMP_LEN`] bytes of `bytes` are
    /// replaced.
    fn append(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        marker: Option<Marker>,
        now: WallMs,
    ) -> Result<(), AppendError> {
        assert!(header.base_offset >= self.end.get(), "offsets only grow");
        self.write_buffered()?;
        if self.is_poisoned() {
            return Err(AppendError::Poisoned);
        }

        let last = last_of(header);
        // Everything else that can fail happens before the batch is written.
        if self.should_roll(header, last, now) {
            self.roll(now)?;
        }
        if header.base_offset > self.end.get() && self.integrity.dense_from.is_some() {
            self.withdraw(|manifest| manifest.dense_from = None).map_err(io::Error::other)?;
            self.integrity.dense_from = None;
        }
        let epochs = self.checkpoint_new_epoch(header)?;

        let appender = if Appender::allocates_for(header.total_len()) {
            self.open_appender_and_preallocate(now)?
        } else {
            self.open_appender()?
        };
        appender.append(&[&stamp(header), after_stamp(header, bytes)])?;
        let dir = Arc::clone(&self.dir);
        let interval = self.config.topic.index_interval_bytes;
        self.active_mut().record_append(header, &dir, interval);
        self.record_append(header, epochs, marker);
        self.check_lengths();
        Ok(())
    }

    /// Adds a batch to the append buffer and advances the log end, or appends the batch directly if
    /// it cannot be buffered.
    ///
    /// Buffering can block on the disk too. It writes out a full buffer, allocates space (up to the
    /// whole segment), and may write the epoch checkpoint and the transaction index.
    fn buffer_batch(
        &mut self,
        header: BatchHeader,
        bytes: &Bytes,
        marker: Option<Marker>,
        now: WallMs,
    ) -> Result<(), AppendError> {
        let bytes_len = header.total_len() as u64;
        if self.buffer.bytes_len + bytes_len > BUFFERED_BYTES_MAX {
            self.write_buffered()?;
        }
        let small = header.total_len() < BUFFERED_BATCH_BYTES_MIN && !self.has_buffered();
        if self.is_poisoned()
            || small
            || bytes_len > BUFFERED_BYTES_MAX
            || self.should_roll(&header, last_of(&header), now)
        {
            return self.append(&header, bytes, marker, now);
        }

        let ahead = self.buffer.bytes_len + bytes_len;
        self.open_appender_and_preallocate(now)?.reserve(ahead)?;
        let epochs = self.checkpoint_new_epoch(&header)?;
        self.buffer.bytes_len = ahead;
        self.buffer.batches.push(BufferedBatch {
            header,
            stamp: stamp(&header),
            bytes: bytes.clone(),
        });
        self.record_append(&header, epochs, marker);
        Ok(())
    }

    /// Updates the in-memory state for a batch that was written or buffered. If the batch aborts a
    /// transaction, also writes the transaction index.
    fn record_append(
        &mut self,
        header: &BatchHeader,
        epochs: Option<Epochs>,
        marker: Option<Marker>,
    ) {
        if let Some(epochs) = epochs {
            self.epochs = epochs;
            self.integrity.is_manifest_stale = true;
        }
        self.end = last_of(header).next();
        if self.epochs.latest().is_some_and(|latest| latest.get() != header.leader_epoch) {
            self.integrity.epochs_from = self.end;
            self.integrity.is_manifest_stale = true;
        }

        self.has_new_appends = true;
        self.bytes_since_snapshot += header.total_len() as u64;
        self.verifications.settle(header);
        if let Some(aborted) = self.producers.apply(header, marker) {
            self.append_aborted(aborted);
        }
    }

    /// Requests a scrub of the active segment if the appender has found its file truncated.
    pub(super) fn suspect_if_truncated(&mut self) {
        let Some(appender) = &mut self.appender else { return };
        if appender.take_truncated() {
            self.active().health.suspect();
        }
    }

    /// Requests a scrub if the active segment's file was truncated, and asserts that the appender
    /// and the segment have the same length.
    fn check_lengths(&mut self) {
        self.suspect_if_truncated();
        let appended = self.appender.as_ref().map(Appender::end);
        assert_eq!(
            appended,
            Some(self.active().bytes_len),
            "the appender and the segment have the same length"
        );
    }

    /// Kafka's `LogSegment.shouldRoll`.
    fn should_roll(&self, header: &BatchHeader, last: Offset, now: WallMs) -> bool {
        let active = self.active();
        let topic = &self.config.topic;
        let bytes_len = active.bytes_len + self.buffer.bytes_len;
        let full = bytes_len + header.total_len() as u64 > u64::from(topic.segment_bytes);
        let age = match active.first_timestamp {
            Some(first) => header.max_timestamp.saturating_sub(first),
            None => now.0.saturating_sub(active.created_at.0),
        };
        let has_records = bytes_len > 0;
        has_records
            && (full
                || active.health.damage.is_some()
                || age > topic.age_ms_max() - self.roll_jitter_ms()
                || active.is_full_for(last, self.buffer.batches.len(), topic.segment_index_bytes))
    }

    /// Returns how much earlier than `segment.ms` the active segment rolls, so that partitions do
    /// not all roll at once. Unlike Kafka's `LogConfig.randomSegmentJitter`, the value survives a
    /// restart.
    fn roll_jitter_ms(&self) -> i64 {
        let topic = &self.config.topic;
        let jitter_max = topic.segment_jitter_ms.min(topic.age_ms_max());
        if jitter_max == 0 {
            return 0;
        }
        let mut hasher = DefaultHasher::new();
        (&self.tp, self.active().base).hash(&mut hasher);
        (hasher.finish() >> 1).cast_signed() % jitter_max
    }

    /// If the batch starts a new leader epoch, writes the epoch checkpoint and returns the updated
    /// epochs.
    fn checkpoint_new_epoch(&mut self, header: &BatchHeader) -> io::Result<Option<Epochs>> {
        let Some(epoch) = LeaderEpoch::new(header.leader_epoch)
            .filter(|epoch| self.epochs.latest() < Some(*epoch))
        else {
            return Ok(None);
        };
        let mut epochs = self.epochs.clone();
        epochs.assign(
            epoch,
            Offset::new(header.base_offset).expect("stored batches have valid offsets"),
        );
        write_file(&self.dir.join(LEADER_EPOCHS), epochs.to_text().as_bytes())?;
        Ok(Some(epochs))
    }

    fn open_appender(&mut self) -> io::Result<&mut Appender> {
        if self.appender.is_none() {
            let active = self.active();
            let file = Arc::clone(active.file(&self.dir)?);
            if file.bytes_len()? < active.bytes_len {
                active.health.suspect();
                return Err(io::Error::other(
                    "the segment file is shorter than expected: it was truncated or replaced \
                     externally",
                ));
            }
            let appender =
                Appender::new(file, active.bytes_len, self.config.topic.segment_bytes.into());
            self.appender = Some(appender);
        }
        Ok(self.appender.as_mut().expect("opened above"))
    }

    /// Returns the appender. If the active segment will be full soon, first allocates space for it
    /// in large steps.
    fn open_appender_and_preallocate(&mut self, now: WallMs) -> io::Result<&mut Appender> {
        if let Some(bytes_len) = self.preallocation_bytes(now) {
            let full = self.full_len();
            self.open_appender()?.preallocate(bytes_len, full);
        }
        self.open_appender()
    }

    pub(super) fn append_aborted(&mut self, aborted: AbortedTxn) {
        let dir = Arc::clone(&self.dir);
        let active = self.active_mut();
        let path = FileKind::TxnIndex.path(&dir, active.base);
        active.aborted.push(aborted.to_bytes(), || path.clone());
        // The index may lag behind the log, so a failure is harmless. Aborts are rare enough to
        // write each one immediately.
        let _ = active.aborted.write(&path);
    }

    /// Closes the active segment and starts a new one at the log end offset.
    pub(super) fn roll(&mut self, now: WallMs) -> io::Result<()> {
        let dir = Arc::clone(&self.dir);
        assert!(self.active().base < self.end, "an empty segment is never rolled");
        // Try to persist this segment's length before the next segment's file appears.
        if self.active().health.damage.is_none() {
            self.open_appender()?.seal()?;
            self.suspect_if_truncated();
        } else if let Some(mut appender) = self.appender.take() {
            // If this fails, the repair drops the tail.
            let _ = appender.truncate_tail();
        }

        // If the marker file cannot be created, the next roll tries again.
        let base = self.active().base;
        if self.gapless_from.is_none() {
            let created = std::fs::File::create(FileKind::Gapless.path(&dir, base));
            if created.is_ok() {
                self.gapless_from = Some(base);
            }
        }

        let next = Segment::empty(self.end, now);
        // Rename the spare last. It is not empty, so if the roll then failed, recovery would take
        // it for a real segment.
        let mut is_spare = false;
        if self.spare_is_ready() {
            is_spare = self.roll_to_spare(&dir).is_ok();
        }
        // Otherwise create the new file first, so that the old segment stays active if the disk is
        // full.
        if !is_spare && let Err(error) = self.roll_to_new_file(&next, &dir) {
            // Later appends go to the old segment and would overlap this file's base offset.
            let _ = std::fs::remove_file(FileKind::Log.path(&dir, next.base));
            return Err(error);
        }

        self.appender = None;
        self.segments.push(next);
        self.integrity.is_manifest_stale = true;
        if self.segments.len() == 2 {
            // Only the manifest shows that the first segment is missing. A later one leaves a gap.
            self.save_manifest();
        }
        self.release_files_if_scarce(base);
        if is_spare {
            // The appender later frees the unused space. If it cannot be opened, the next append or
            // recovery does that.
            let _ = self.open_appender();
        }
        Ok(())
    }

    fn roll_to_spare(&mut self, dir: &Path) -> io::Result<()> {
        self.close_active(dir)?;
        self.use_spare()
    }

    fn roll_to_new_file(&mut self, next: &Segment, dir: &Path) -> io::Result<()> {
        next.file(dir)?;
        self.close_active(dir)
    }

    /// Deletes superseded producer snapshots. A snapshot at a segment's base offset stays until
    /// that segment is deleted or compacted. The others only shorten recovery.
    pub(super) fn drop_snapshots(&self, old: impl IntoIterator<Item = Offset>) {
        let begins_segment =
            |at: &Offset| self.segments.binary_search_by_key(at, |segment| segment.base).is_ok();
        for at in old.into_iter().filter(|at| !begins_segment(at)) {
            // Recovery removes a leftover.
            let _ = std::fs::remove_file(FileKind::Snapshot.path(&self.dir, at));
        }
    }

    fn close_active(&mut self, dir: &Path) -> io::Result<()> {
        self.take_snapshot()?;
        if self.active().health.damage.is_some() { Ok(()) } else { self.active_mut().seal(dir) }
    }

    /// Writes a producer snapshot at the log end offset, unless the producer state is incomplete.
    /// It replaces any stale file of that name.
    pub(super) fn take_snapshot(&mut self) -> io::Result<()> {
        if self.snapshot_at != Some(self.end)
            && self.truncation == TruncationState::Idle
            && !self.integrity.has_partial_producers
        {
            // Recovery does not look for aborted transactions before a snapshot, so their index
            // must be written first.
            let aborted = FileKind::TxnIndex.path(&self.dir, self.active().base);
            self.active_mut().aborted.write(&aborted)?;
            write_file(
                &FileKind::Snapshot.path(&self.dir, self.end),
                &snapshot::to_bytes(&self.producers),
            )?;
            let before = self.snapshot_at.replace(self.end);
            self.drop_snapshots(before);
            // Recovery does not replay the aborts before a snapshot, so the manifest has to cover
            // them.
            self.integrity.is_manifest_stale |= self.active().aborted.count() > 0;
        }
        self.bytes_since_snapshot = 0;
        Ok(())
    }
}

fn last_of(header: &BatchHeader) -> Offset {
    Offset::new(header.last_offset()).expect("the last offset is not negative")
}

/// Encodes the header prefix that the leader rewrites.
fn stamp(header: &BatchHeader) -> [u8; STAMP_LEN] {
    let mut stamp = [0; STAMP_LEN];
    stamp[..8].copy_from_slice(&header.base_offset.to_be_bytes());
    stamp[8..12].copy_from_slice(&header.batch_len.to_be_bytes());
    stamp[12..].copy_from_slice(&header.leader_epoch.to_be_bytes());
    stamp
}

fn after_stamp<'a>(header: &BatchHeader, bytes: &'a [u8]) -> &'a [u8] {
    bytes.get(STAMP_LEN..header.total_len()).expect("the header was read from these bytes")
}

/// Decodes the batch if it is a transaction's commit or abort marker.
pub(super) fn marker_of(header: &BatchHeader, bytes: &[u8]) -> Option<Marker> {
    if !header.attributes.is_control() || bytes.len() <= HEADER_LEN {
        return None;
    }
    let decompressed = BatchView::first(bytes).ok()?.decompress(1 << 10).ok()?;
    let record = decompressed.records().next()?.ok()?;
    let control = ControlType::from_key(record.key?)?;
    match control {
        ControlType::Abort | ControlType::Commit => Some(Marker {
            control,
            coordinator_epoch: ControlType::coordinator_epoch(record.value?)?,
        }),
        ControlType::Other(_) => None,
    }
}
