//! Appending: stamps, copies into the active segment, keeps indexes, epochs and producers in step. Must never know who asked.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::epochs::Epochs;
use super::index::AbortedTxn;
use super::keep::Cut;
use super::producers::{Known, Marker, Origin, Verdict};
use super::segment::{Kind, Segment};
use super::{AppendError, Log, TxnProof, ValidBatch, snapshot};
use crate::os::{Appender, DESCRIPTORS, PrefaultJob, write_file};
use crate::types::files::LEADER_EPOCHS;
use crate::types::{LeaderEpoch, Offset, RecordCount, WallMs};
use crate::wire::records::{BatchHeader, BatchView, ControlType, HEADER_LEN, RecordError, split_batches};

/// Where a batch stands now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub first: Offset,
    /// Offset of its last record.
    pub last: Offset,
    /// The time that all its records have, on a topic with LogAppendTime.
    pub append_time: Option<WallMs>,
    /// It stood there before: its producer sent it again.
    pub duplicate: bool,
}

/// The part of the header that the leader writes: base offset, length, leader epoch.
const STAMP_LEN: usize = 16;
/// Smaller batches are written at once: copying them into the mapped window costs less than remembering them.
const GATHERED_BATCH_BYTES_MIN: usize = 4 << 10;
/// So much is gathered at most: what it is copied from and to should still be in the processor's cache.
const GATHERED_BYTES_MAX: u64 = 256 << 10;

/// Batches that have their offsets and are not written yet.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    batches: Vec<GatheredBatch>,
    bytes_len: u64,
}

#[derive(Debug)]
struct GatheredBatch {
    /// As it is to be stored.
    header: BatchHeader,
    stamp: [u8; STAMP_LEN],
    /// As it came.
    bytes: Bytes,
}

impl Log {
    /// Appends a batch that was checked, as the leader of `epoch`: it gets the next offsets.
    pub fn append_as_leader(&mut self, batch: &ValidBatch, epoch: LeaderEpoch, now: WallMs) -> Result<Appended, AppendError> {
        self.append_next(batch, epoch, now, false)
    }

    /// The same for a batch behind which others are known to come: it is written together with them by [`Log::publish`], which whoever
    /// looks at the log calls before. Disk space for it is allocated here, so a full disk shows here.
    pub fn gather_as_leader(&mut self, batch: &ValidBatch, epoch: LeaderEpoch, now: WallMs) -> Result<Appended, AppendError> {
        self.append_next(batch, epoch, now, true)
    }

    /// Whether batches wait for [`Log::publish`].
    pub fn has_gathered(&self) -> bool {
        !self.gathered.batches.is_empty()
    }

    /// Whether the log refuses appends for good.
    pub fn is_poisoned(&self) -> bool {
        self.poison.is_some()
    }

    /// Why it does: what failed first.
    pub fn poison(&self) -> Option<&str> {
        self.poison.as_deref()
    }

    pub(super) fn poison_by(&mut self, why: &impl ToString) {
        self.poison.get_or_insert_with(|| why.to_string());
    }

    /// Writes what was gathered. The space is there, so only a broken disk fails here; offsets were given out by then, and the log
    /// refuses all further appends.
    pub fn publish(&mut self) -> io::Result<()> {
        if !self.has_gathered() {
            return Ok(());
        }
        let Gathered { mut batches, .. } = std::mem::take(&mut self.gathered);
        let parts: Vec<&[u8]> = batches.iter().flat_map(|batch| [&batch.stamp[..], rest(&batch.header, &batch.bytes)]).collect();
        if let Err(error) = self.append_open().and_then(|appender| appender.append_reserved(&parts)) {
            self.poison_by(&error);
            return Err(error);
        }
        let (folder, interval) = (Arc::clone(&self.folder), self.config.topic.index_interval_bytes);
        for batch in batches.drain(..) {
            self.active_mut().appended(&batch.header, &folder, interval);
        }
        self.gathered.batches = batches;
        self.check_lengths();
        self.give_back_if_short(self.end);
        Ok(())
    }

    fn append_next(&mut self, batch: &ValidBatch, epoch: LeaderEpoch, now: WallMs, gather: bool) -> Result<Appended, AppendError> {
        self.end_cut(now)?;
        let marker = marker_of(&batch.header, &batch.bytes);
        let origin = if batch.header.base_sequence < 0 { Origin::Coordinator } else { Origin::Client };
        if self.producers.ended_with_sequence(&batch.header).is_some_and(|at| self.may_be_aborted(&batch.header, at)) {
            return Err(AppendError::SequenceAborted { producer_id: batch.header.producer_id, sequence: batch.header.base_sequence });
        }
        let verdict = match self.producers.check(&batch.header, marker, origin, self.known_of(batch)) {
            Err(AppendError::OutOfOrderSequence { .. })
                if self.config.topic.compact && self.producers.may_have_gone_on(&batch.header, now, self.config.producer_expiry_ms) =>
            {
                Verdict::Append
            }
            checked => checked?,
        };
        match verdict {
            Verdict::Duplicate(known) => {
                // Its records have the time of the first append.
                let append_time = batch.append_time.map(|_| WallMs(known.timestamp));
                return Ok(Appended { first: known.first(), last: known.last, append_time, duplicate: true });
            }
            Verdict::Append => (),
        }
        let first = self.end;
        let header = BatchHeader { base_offset: first.get(), leader_epoch: epoch.get(), ..batch.header };
        // What is gathered keeps its file open until the last of all partitions has had its turn.
        if gather && !DESCRIPTORS.are_short() {
            self.gather(header, &batch.bytes, marker, now)?;
        } else {
            self.append(&header, &batch.bytes, marker, now)?;
        }
        self.give_back_if_short(self.end);
        let last = first + RecordCount::new(i64::from(header.last_offset_delta));
        Ok(Appended { first, last, append_time: batch.append_time, duplicate: false })
    }

    /// Whether it knows a batch's producer, and the batch is that one's next, or one of its last. What was aborted does not count.
    pub fn has_all_before(&self, batch: &BatchHeader) -> bool {
        self.producers.has_all_before(batch) && !self.producers.ended_last(batch).is_some_and(|at| self.may_be_aborted(batch, at))
    }

    /// Whether the record of that batch's producer at `at` is not known to count. librdkafka gives the sequences of what it has aborted without
    /// an answer to other records: taken for a repetition, as Kafka takes them, those would be committed without being there.
    fn may_be_aborted(&self, batch: &BatchHeader, at: Offset) -> bool {
        let spares = |aborted: Vec<AbortedTxn>| aborted.iter().all(|txn| txn.producer_id != batch.producer_id);
        at < self.first_base() || !self.aborted(at, at.next()).is_ok_and(spares)
    }

    fn known_of(&self, batch: &ValidBatch) -> Known<'_> {
        match batch.proof {
            TxnProof::Trusted => Known::Trusted,
            TxnProof::RaisedEpoch => Known::RaisedEpoch,
            TxnProof::OpenHere => Known::Here(None),
            TxnProof::Verified(guard) => Known::Here(self.verifications.under(batch.header.producer_id, guard)),
        }
    }

    /// Appends batches as their leader stored them: offsets and epochs are theirs, and there may be gaps, which compaction leaves. Those
    /// before a bad one stay; a last one that is cut off is left alone. No checksum covers a batch's offset and epoch, so one is bad, too,
    /// that is of a later epoch than the `leader`'s, or leaps over the one behind it.
    pub fn append_as_follower(&mut self, batches: &[u8], leader: LeaderEpoch, now: WallMs) -> Result<(), AppendError> {
        let appended = self.append_as_follower_each(batches, leader, now);
        self.give_back_if_short(self.end);
        appended
    }

    fn append_as_follower_each(&mut self, batches: &[u8], leader: LeaderEpoch, now: WallMs) -> Result<(), AppendError> {
        self.end_cut(now)?;
        let mut batches = split_batches(batches).peekable();
        while let Some(batch) = batches.next() {
            let batch = match batch {
                Err(RecordError::Truncated) => return Ok(()),
                whole => whole?,
            };
            batch.check_crc()?;
            let header = batch.header();
            let (first, last) = (header.base_offset, header.last_offset());
            let leaps = self.end.get() < first && matches!(batches.peek(), Some(Ok(next)) if next.header().base_offset <= last);
            if first < 0 || last < first || leaps || leader.get() < header.leader_epoch {
                return Err(AppendError::NotNext { first, end: self.end });
            }
            let marker = marker_of(header, batch.bytes());
            if first < self.end.get() {
                self.append_from_before(header, batch.bytes(), marker, now)?;
            } else {
                self.append(header, batch.bytes(), marker, now)?;
            }
        }
        Ok(())
    }

    /// The first batch of a log that begins inside of it: records were deleted up to there. The segment begins where the batch does
    /// (Kafka's `doAppendRecordsToFollowerOrFutureReplica`).
    fn append_from_before(&mut self, header: &BatchHeader, bytes: &[u8], marker: Option<Marker>, now: WallMs) -> Result<(), AppendError> {
        let (first, start) = (header.base_offset, self.start);
        let is_first = self.start == self.end && self.end.get() <= header.last_offset();
        let Some(base) = Offset::new(first).filter(|_| is_first) else {
            return Err(AppendError::NotNext { first, end: self.end });
        };
        self.truncate_whole(base, now).map_err(io::Error::other)?;
        self.append(header, bytes, marker, now)?;
        self.start = start;
        Ok(())
    }

    /// The next stretch of the active segment, to be readied away from the lock; `None` mostly.
    pub fn prefault_job(&mut self) -> Option<PrefaultJob> {
        self.appender.as_mut().and_then(Appender::prefault_job)
    }

    /// `header` is what the batch is to be stored with; of `bytes` only what follows the stamp is used.
    fn append(&mut self, header: &BatchHeader, bytes: &[u8], marker: Option<Marker>, now: WallMs) -> Result<(), AppendError> {
        assert!(self.end.get() <= header.base_offset, "offsets only grow");
        self.publish()?;
        if self.is_poisoned() {
            return Err(AppendError::Poisoned);
        }
        let last = last_of(header);
        // Reserve first: whatever can fail comes before the bytes are published.
        if self.append_must_roll(header, last, now) {
            self.roll(now)?;
        }
        if header.base_offset > self.end.get() && self.integrity.dense_from.is_some() {
            self.withdraw(|manifest| manifest.dense_from = None).map_err(io::Error::other)?;
            self.integrity.dense_from = None;
        }
        let epochs = self.append_epoch(header)?;
        let appender = if Appender::allocates_for(header.total_len()) { self.append_room(now)? } else { self.append_open()? };
        appender.append(&[&stamp(header), rest(header, bytes)])?;
        let folder = Arc::clone(&self.folder);
        let interval = self.config.topic.index_interval_bytes;
        self.active_mut().appended(header, &folder, interval);
        self.taken(header, epochs, marker);
        self.check_lengths();
        Ok(())
    }

    fn gather(&mut self, header: BatchHeader, bytes: &Bytes, marker: Option<Marker>, now: WallMs) -> Result<(), AppendError> {
        let bytes_len = header.total_len() as u64;
        if GATHERED_BYTES_MAX < self.gathered.bytes_len + bytes_len {
            self.publish()?;
        }
        let small = header.total_len() < GATHERED_BATCH_BYTES_MIN && !self.has_gathered();
        if self.is_poisoned() || small || GATHERED_BYTES_MAX < bytes_len || self.append_must_roll(&header, last_of(&header), now) {
            return self.append(&header, bytes, marker, now);
        }
        let ahead = self.gathered.bytes_len + bytes_len;
        self.append_room(now)?.reserve(ahead)?;
        let epochs = self.append_epoch(&header)?;
        self.gathered.bytes_len = ahead;
        self.gathered.batches.push(GatheredBatch { header, stamp: stamp(&header), bytes: bytes.clone() });
        self.taken(&header, epochs, marker);
        Ok(())
    }

    /// Takes note of a batch that is written, or as good as written.
    fn taken(&mut self, header: &BatchHeader, epochs: Option<Epochs>, marker: Option<Marker>) {
        if let Some(epochs) = epochs {
            self.epochs = epochs;
            self.integrity.is_manifest_stale = true;
        }
        self.end = last_of(header).next();
        if self.epochs.latest().is_some_and(|latest| latest.get() != header.leader_epoch) {
            (self.integrity.epochs_from, self.integrity.is_manifest_stale) = (self.end, true);
        }
        self.touched = true;
        self.bytes_since_snapshot += header.total_len() as u64;
        self.verifications.settle(header);
        if let Some(aborted) = self.producers.apply(header, marker) {
            self.append_aborted(aborted);
        }
    }

    /// Requests a scrub of the active segment if the appender has found its file truncated.
    pub(super) fn suspect_if_truncated(&mut self) {
        if self.appender.as_mut().is_some_and(Appender::take_truncated) {
            self.active().health.suspect();
        }
    }

    fn check_lengths(&mut self) {
        self.suspect_if_truncated();
        let appended = self.appender.as_ref().map(Appender::end);
        assert_eq!(appended, Some(self.active().bytes_len), "the file and the segment are of one length");
    }

    /// Kafka's `LogSegment.shouldRoll`.
    fn append_must_roll(&self, header: &BatchHeader, last: Offset, now: WallMs) -> bool {
        let (active, topic) = (self.active(), &self.config.topic);
        let bytes_len = active.bytes_len + self.gathered.bytes_len;
        let full = u64::from(topic.segment_bytes) < bytes_len + header.total_len() as u64;
        let age = match active.first_timestamp {
            Some(first) => header.max_timestamp.saturating_sub(first),
            None => now.0.saturating_sub(active.made.0),
        };
        let some = 0 < bytes_len;
        some && (full
            || active.health.damage.is_some()
            || topic.age_ms_max() - self.append_jitter_ms() < age
            || active.is_full_for(last, self.gathered.batches.len(), topic.segment_index_bytes))
    }

    /// By how much the active segment is closed before its time, so that not all partitions begin a new one at once: Kafka's
    /// `LogConfig.randomSegmentJitter`, the same for one segment over restarts.
    fn append_jitter_ms(&self) -> i64 {
        let topic = &self.config.topic;
        let most = topic.segment_jitter_ms.min(topic.age_ms_max());
        if most == 0 {
            return 0;
        }
        let mut hasher = DefaultHasher::new();
        (&self.tp, self.active().base).hash(&mut hasher);
        (hasher.finish() >> 1).cast_signed() % most
    }

    /// The epochs with that of a batch, where it is new; they are in the file then.
    fn append_epoch(&mut self, header: &BatchHeader) -> io::Result<Option<Epochs>> {
        let Some(epoch) = LeaderEpoch::new(header.leader_epoch).filter(|epoch| self.epochs.latest() < Some(*epoch)) else {
            return Ok(None);
        };
        let mut epochs = self.epochs.clone();
        epochs.assign(epoch, Offset::new(header.base_offset).expect("stamped"));
        write_file(&self.folder.join(LEADER_EPOCHS), epochs.to_text().as_bytes())?;
        Ok(Some(epochs))
    }

    fn append_open(&mut self) -> io::Result<&mut Appender> {
        if self.appender.is_none() {
            let active = self.active();
            let file = Arc::clone(active.file(&self.folder)?);
            if file.bytes_len()? < active.bytes_len {
                active.health.suspect();
                return Err(io::Error::other("the segment file is shorter than expected: it was truncated or replaced externally"));
            }
            let appender = Appender::new(file, active.bytes_len, self.config.topic.segment_bytes.into());
            self.appender = Some(appender);
        }
        Ok(self.appender.as_mut().expect("opened above"))
    }

    /// The appender, with all the disk space that the active segment needs where that will be full soon.
    fn append_room(&mut self, now: WallMs) -> io::Result<&mut Appender> {
        if self.fills_fast(now) {
            let full = self.full_len();
            self.append_open()?.reserve_whole(full);
        }
        self.append_open()
    }

    pub(super) fn append_aborted(&mut self, aborted: AbortedTxn) {
        let folder = Arc::clone(&self.folder);
        let active = self.active_mut();
        let path = Kind::TxnIndex.path(&folder, active.base);
        active.aborted.push(aborted.to_bytes(), || path.clone());
        // Like the other indexes it may lag behind the log; markers are few, so it is brought up at once.
        let _ = active.aborted.write(&path);
    }

    /// Closes the active segment and begins the next one at the end of the log.
    pub(super) fn roll(&mut self, now: WallMs) -> io::Result<()> {
        let folder = Arc::clone(&self.folder);
        assert!(self.active().base < self.end, "an empty segment is never rolled");
        // Where it can, the disk learns how long this one is before it learns that another follows.
        if self.active().health.damage.is_none() {
            self.append_open()?.seal()?;
            self.suspect_if_truncated();
        } else if let Some(mut appender) = self.appender.take() {
            // A tail that stays is dropped by the repair.
            let _ = appender.cut_tail();
        }
        // Where it cannot be made, the next roll tries again.
        let base = self.active().base;
        self.gapless_from = self.gapless_from.or_else(|| std::fs::File::create(Kind::Gapless.path(&folder, base)).ok().map(|_| base));
        let next = Segment::empty(self.end, now);
        // The spare gets its name last: it is not empty, so a start could not tell it from a segment if this roll came to nothing.
        let is_spare = self.spare_is_ready() && self.roll_close(&folder).and_then(|()| self.spare_take()).is_ok();
        // A new file comes first: where the disk is full, the old segment stays the active one.
        if !is_spare && let Err(error) = next.file(&folder).map(drop).and_then(|()| self.roll_close(&folder)) {
            // Left there, it would be in the middle of what is appended from now on.
            let _ = std::fs::remove_file(Kind::Log.path(&folder, next.base));
            return Err(error);
        }
        self.appender = None;
        self.segments.push(next);
        self.integrity.is_manifest_stale = true;
        if self.segments.len() == 2 {
            // Only the manifest shows that the first segment is missing. A later one leaves a gap.
            self.save_manifest();
        }
        self.give_back_if_short(base);
        if is_spare {
            // The appender gives back what is never used. Where there is none, the next append or start sees to it.
            let _ = self.append_open();
        }
        Ok(())
    }

    /// Removes snapshots that a later one has taken the place of. Those with which segments begin stay, until these go or are compacted; the others only
    /// spared a start some reading.
    pub(super) fn drop_snapshots(&self, old: impl IntoIterator<Item = Offset>) {
        let begins_segment = |at: &Offset| self.segments.binary_search_by_key(at, |segment| segment.base).is_ok();
        for at in old.into_iter().filter(|at| !begins_segment(at)) {
            // One that stays is found by the next start.
            let _ = std::fs::remove_file(Kind::Snapshot.path(&self.folder, at));
        }
    }

    fn roll_close(&mut self, folder: &Path) -> io::Result<()> {
        self.take_snapshot()?;
        if self.active().health.damage.is_some() { Ok(()) } else { self.active_mut().seal(folder) }
    }

    /// Writes the producers' state as of the end of the log, where it is known. A file of that name is from an earlier life.
    pub(super) fn take_snapshot(&mut self) -> io::Result<()> {
        if self.snapshot_at != Some(self.end) && self.cut == Cut::Done && !self.integrity.has_partial_producers {
            // No start looks for aborted transactions before a snapshot.
            let aborted = Kind::TxnIndex.path(&self.folder, self.active().base);
            self.active_mut().aborted.write(&aborted)?;
            write_file(&Kind::Snapshot.path(&self.folder, self.end), &snapshot::to_bytes(&self.producers))?;
            let before = self.snapshot_at.replace(self.end);
            self.drop_snapshots(before);
            // No start replays the aborts before a snapshot, so the manifest has to cover them.
            self.integrity.is_manifest_stale |= self.active().aborted.count() > 0;
        }
        self.bytes_since_snapshot = 0;
        Ok(())
    }
}

fn last_of(header: &BatchHeader) -> Offset {
    Offset::new(header.last_offset()).expect("an offset plus a count is one")
}

/// What the leader writes in front of the rest of a batch.
fn stamp(header: &BatchHeader) -> [u8; STAMP_LEN] {
    let mut stamp = [0; STAMP_LEN];
    stamp[..8].copy_from_slice(&header.base_offset.to_be_bytes());
    stamp[8..12].copy_from_slice(&header.batch_len.to_be_bytes());
    stamp[12..].copy_from_slice(&header.leader_epoch.to_be_bytes());
    stamp
}

fn rest<'a>(header: &BatchHeader, bytes: &'a [u8]) -> &'a [u8] {
    bytes.get(STAMP_LEN..header.total_len()).expect("the header was read from these bytes")
}

/// What a control batch says, if the batch is the marker of a transaction.
pub(super) fn marker_of(header: &BatchHeader, bytes: &[u8]) -> Option<Marker> {
    if !header.attributes.is_control() || bytes.len() <= HEADER_LEN {
        return None;
    }
    let unpacked = BatchView::first(bytes).ok()?.unpack(1 << 10).ok()?;
    let record = unpacked.records().next()?.ok()?;
    let control = ControlType::from_key(record.key?)?;
    match control {
        ControlType::Abort | ControlType::Commit => {
            Some(Marker { control, coordinator_epoch: ControlType::coordinator_epoch(record.value?)? })
        }
        ControlType::Other(_) => None,
    }
}
