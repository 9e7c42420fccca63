//! Bringing a log to the disk, away from its lock. A failed flush poisons the log: the kernel may have dropped the pages, so a second try
//! that succeeds would prove nothing.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::segment::{Kind, may_open_another};
use super::{Log, LogError};
use crate::os::{Appender, LogFile, is_out_of_files, sync_folder, write_back_gently};
use crate::types::files::{LEADER_EPOCHS, PARTITION_METADATA};
use crate::types::{LeaderEpoch, Offset, WallMs};

/// The files that must reach the disk so that everything below an offset is safe.
#[derive(Debug)]
pub struct FlushJob {
    folder: Arc<Path>,
    reach: Reach,
    /// By where they begin.
    logs: Vec<(Offset, Arc<LogFile>)>,
    others: Vec<PathBuf>,
    /// Those in which names may be new.
    folders: Vec<PathBuf>,
    upto: Offset,
    shape: Shape,
}

/// While this stays the same, a flush need only sync the records. The active segment's indexes of offsets and times are no part of it: a start
/// after a power cut makes them anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    active_base: Offset,
    epoch: Option<LeaderEpoch>,
    /// Those in the file: on a full disk an entry gets there later than its marker.
    aborted_count: usize,
    cuts_count: u64,
}

/// What a flush is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// All that was appended: somebody wants it safe now.
    All,
    /// The closed segments: nobody waits, and nobody is to wait because of it.
    Closed,
}

/// What became of a [`FlushJob`]: for [`Log::flushed`].
#[derive(Debug)]
pub struct FlushedTo {
    result: Result<Offset, LogError>,
    /// After a failure its files stay open until the log has taken note: the kernel has told it once, and to who opens them anew all is well.
    _failed: Vec<(Offset, Arc<LogFile>)>,
    reach: Reach,
    shape: Shape,
}

impl FlushedTo {
    /// Whether it went well, where no log is left to take note of it.
    pub fn outcome(self) -> Result<(), LogError> {
        self.result.map(drop)
    }
}

impl FlushJob {
    /// The offset below which it makes all records safe.
    pub fn upto(&self) -> Offset {
        self.upto
    }

    /// Syncs. Takes as long as the disk takes.
    pub fn run(self) -> FlushedTo {
        let result = self.sync().map_err(|source| LogError::Io { path: self.folder.to_path_buf(), source }).map(|()| self.upto);
        let _failed = if result.is_err() { self.logs } else { Vec::new() };
        FlushedTo { result, _failed, reach: self.reach, shape: self.shape }
    }

    fn sync(&self) -> io::Result<()> {
        for (base, log) in &self.logs {
            if self.reach == Reach::Closed {
                // What fails here shows in the sync.
                let _ = write_back_gently(&Kind::Log.path(&self.folder, *base));
                if log.is_deleted() {
                    continue;
                }
            }
            log.sync()?;
        }
        self.others.iter().try_for_each(|path| sync_file(path))?;
        self.folders.iter().try_for_each(|path| sync_folder(path))
    }
}

/// Brings all files of the segment that begins at `base` to the disk.
pub(super) fn sync_segment(folder: &Path, base: Offset) -> io::Result<()> {
    Kind::OF_SEGMENT.iter().try_for_each(|kind| sync_file(&kind.path(folder, base)))
}

/// Brings a file to the disk, if there is one: an index without entries has none, and a segment that retention took has none any more.
fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_all(),
    }
}

impl Log {
    /// What brings all that was appended so far to the disk; `None` where it is there already. After a failed flush there is none that could.
    /// Where very many closed segments wait, it is a [`Log::closed_flush_job`], and others have to follow.
    pub fn flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        debug_assert!(!self.has_gathered(), "only what is written can be brought to the disk");
        if self.end <= self.recovery_point {
            return Ok(None);
        }
        if self.is_poisoned() {
            return Err(LogError::Poisoned);
        }
        self.flush_job_for(Reach::All).map(Some)
    }

    /// Whether [`Log::closed_flush_job`] has something to do.
    pub fn has_closed_unsynced(&self) -> bool {
        !self.is_poisoned() && self.sealed_end < self.active().base
    }

    /// What brings the closed segments to the disk, so that no start has to read them again; `None` where they are there. It leaves the active
    /// one alone, as Kafka does after a roll: who appends to a file that is being synced waits for the disk. Of very many it takes the oldest.
    pub fn closed_flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        self.has_closed_unsynced().then(|| self.flush_job_for(Reach::Closed)).transpose()
    }

    fn flush_job_for(&self, reach: Reach) -> Result<FlushJob, LogError> {
        let (first, count) = (self.segment_of(self.sealed_end), self.segments.len() - usize::from(reach == Reach::Closed));
        let (mut logs, mut taken) = (Vec::new(), 0);
        for (_, segment) in self.segments.iter().take(count).skip(first).enumerate().take_while(|(i, _)| may_open_another(*i)) {
            taken += 1;
            let file = match segment.file(&self.folder) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && segment.health.damage.is_some() => continue,
                file => file.map_err(|source| LogError::Io { path: self.folder.to_path_buf(), source })?,
            };
            logs.push((segment.base, Arc::clone(file)));
        }
        let (upto, reach) = self.segments.get(first + taken).map_or((self.end, Reach::All), |left| (left.base, Reach::Closed));
        let shape = self.shape();
        let mut job = FlushJob { folder: Arc::clone(&self.folder), reach, logs, others: Vec::new(), folders: Vec::new(), upto, shape };
        // Each sync waits for the disk, also that of a file which is as it was.
        if self.synced_shape != Some(shape) {
            let indexes = |base| [Kind::Index, Kind::TimeIndex, Kind::TxnIndex].map(|kind| kind.path(&self.folder, base));
            job.others.extend(job.logs.iter().flat_map(|(base, _)| indexes(*base)));
            // What a roll noted of producers is all that is known of them once the segments before are deleted.
            let begun = self.segments.iter().filter(|segment| self.sealed_end < segment.base && segment.base <= upto);
            job.others.extend(begun.map(|segment| Kind::Snapshot.path(&self.folder, segment.base)));
            job.others.push(self.folder.join(LEADER_EPOCHS));
            job.folders.push(self.folder.to_path_buf());
            if self.synced_shape.is_none() {
                // The log's own folder may be new. Records without the id of their topic would pass for those of the next one with its name.
                job.others.push(self.folder.join(PARTITION_METADATA));
                job.folders.extend(self.folder.parent().map(Path::to_path_buf));
            }
        }
        Ok(job)
    }

    fn shape(&self) -> Shape {
        let active = self.active();
        Shape {
            active_base: active.base,
            epoch: self.epochs.latest(),
            aborted_count: active.aborted.written_count(),
            cuts_count: self.cuts_count,
        }
    }

    /// Takes note of a flush. After a failed one the log refuses appends for good; reads go on. One that could not open all of its files has
    /// proved nothing, and the next one begins where it did.
    pub fn flushed(&mut self, to: FlushedTo, now: WallMs) -> Result<(), LogError> {
        match to.result {
            // What was synced was cut since, and what stands in its place was not synced.
            Ok(_) if to.shape.cuts_count != self.cuts_count => Ok(()),
            Ok(upto) => {
                let from = self.sealed_end;
                self.recovery_point = self.recovery_point.max(upto).min(self.end);
                self.sealed_end = self.sealed_end.max(to.shape.active_base.min(upto));
                self.give_back_if_short(from);
                if to.reach == Reach::All {
                    (self.last_flush, self.synced_shape) = (now, Some(to.shape));
                }
                Ok(())
            }
            Err(error) => {
                if !matches!(&error, LogError::Io { source, .. } if is_out_of_files(source)) {
                    self.poison_by(&error);
                }
                Err(error)
            }
        }
    }

    /// Whether `flush.messages` or `flush.ms` ask for a flush now. With neither set, replication is what keeps records safe.
    pub fn flush_due(&self, now: WallMs) -> bool {
        let topic = &self.config.topic;
        let unflushed = (self.end - self.recovery_point).get();
        let many = topic.flush_messages.is_some_and(|most| most <= unflushed);
        let long = topic.flush_ms.is_some_and(|most| most <= now.0.saturating_sub(self.last_flush.0));
        0 < unflushed && (many || long)
    }

    /// Gives back what was allocated ahead, and leaves indexes and a producer snapshot: the log opens without a scan afterwards.
    /// [`DataFolder::mark_clean`](super::DataFolder::mark_clean) brings all closed logs to the disk in one go.
    pub fn close(mut self, now: WallMs) -> Result<(), LogError> {
        if self.is_poisoned() {
            return Err(LogError::Poisoned);
        }
        let folder = Arc::clone(&self.folder);
        let failed = |source| LogError::Io { path: folder.to_path_buf(), source };
        self.publish().map_err(failed)?;
        // One that stays is found by the next start.
        let _ = self.spare_set_aside().map(std::fs::remove_file);
        let is_written = self.appender.as_mut().map(Appender::cut_tail).transpose().map_err(failed)?.is_some();
        if self.active().health.damage.is_none() {
            self.active_mut().note_youngest(&folder).map_err(failed)?;
            self.active_mut().write_indexes(&folder, is_written).map_err(failed)?;
        }
        self.producers.expire(now, self.config.producer_expiry_ms);
        if self.first_base() < self.end {
            self.take_snapshot().map_err(failed)?;
        }
        // After a clean shutdown the manifest is taken for the log's true end, so an outdated one must not stay.
        self.withdraw(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use nix::libc;

    use super::super::tests::{CLEAN, DIED, NOW, POWER, batch, config, epoch, offset, open, stamped};
    use super::super::{EndTxn, OpenAs, ReadFrom, ValidBatch};
    use super::*;
    use crate::wire::records::{Attributes, ProducerStamp};

    /// Appends and syncs; gives how many segments that took, and what else.
    fn synced(log: &mut Log, batch: &ValidBatch, leader_epoch: i32) -> (usize, Vec<PathBuf>) {
        log.append_as_leader(batch, epoch(leader_epoch), NOW).expect("appends");
        let job = log.flush_job().expect("is fine").expect("there is something");
        let taken = (job.logs.len(), [&job.others[..], &job.folders].concat());
        log.flushed(job.run(), NOW).expect("is fine");
        taken
    }

    /// Aborts a transaction of one record; gives what was synced beside its marker.
    fn aborted(log: &mut Log) -> Vec<PathBuf> {
        let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
        synced(log, &stamped(&[b"a"], NOW.0, producer, Attributes::default().transactional()), 1);
        let abort = EndTxn { producer_id: 5, producer_epoch: 0, commits: false, coordinator_epoch: 0, epoch_is_raised: false };
        synced(log, &ValidBatch::marker(&abort, NOW), 1).1
    }

    #[test]
    fn a_flush_that_begins_before_a_failure_is_noted_has_the_file_that_failed() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
        let broken = Kind::TxnIndex.path(&log.folder, offset(0));
        std::os::unix::fs::symlink(&broken, &broken).expect("links");
        let first = log.closed_flush_job().expect("is fine").expect("one is closed");
        let file = Arc::downgrade(&first.logs[0].1);
        log.segments[0].cool();
        let failed = first.run();
        let second = log.flush_job().expect("is fine").expect("there is something");
        assert!(file.ptr_eq(&Arc::downgrade(&second.logs[0].1)));
        log.flushed(failed, NOW).expect_err("leads nowhere");
    }

    #[test]
    fn an_abort_that_reaches_its_index_late_is_synced_then() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        let (own, index) = (Arc::clone(&log.folder), Kind::TxnIndex.path(&log.folder, offset(0)));
        // A folder in its place stands for a full disk.
        std::fs::create_dir(&index).expect("makes");
        aborted(&mut log);
        std::fs::remove_dir(&index).expect("removes");
        log.active_mut().write_indexes(&own, false).expect("writes");
        assert!(synced(&mut log, &batch(&[b"a"], NOW.0), 1).1.contains(&index));
    }

    #[test]
    fn files_beside_the_records_are_synced_when_they_have_changed() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        let (plain, own) = (batch(&[b"a"], NOW.0), log.folder.to_path_buf());
        assert!(synced(&mut log, &plain, 0).1.ends_with(&[own.join(PARTITION_METADATA), own.clone(), folder.path().to_owned()]));
        assert_eq!(synced(&mut log, &plain, 0), (1, Vec::new()));
        assert!(synced(&mut log, &plain, 1).1.contains(&own.join(LEADER_EPOCHS)));
        assert!(aborted(&mut log).contains(&Kind::TxnIndex.path(&own, offset(0))));
        synced(&mut log, &plain, 1);
        log.roll(NOW).expect("rolls");
        // The second time it is a segment that was closed and synced before, and that the cut closes anew.
        for end in [offset(6), offset(5)] {
            assert!(log.has_closed_unsynced(), "though all of its records are on the disk");
            let (segments_count, others) = synced(&mut log, &plain, 1);
            assert_eq!((segments_count, log.sealed_end()), (2, end));
            assert!(others.contains(&Kind::TimeIndex.path(&own, offset(0))));
            assert!(others.contains(&Kind::Snapshot.path(&own, end)), "it alone knows producers whose segments are deleted");
            log.truncate_to(offset(5), NOW).expect("cuts");
        }
    }

    #[test]
    fn what_a_stop_has_synced_is_not_synced_again() {
        let (folder, config) = (tempfile::tempdir().expect("a folder"), config(&[("flush.messages", "1")]));
        let mut log = open(folder.path(), &config, CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        log.close(NOW).expect("closes");
        assert_eq!([CLEAN, DIED].map(|opened| open(folder.path(), &config, opened).flush_due(NOW)), [false, true]);
    }

    /// Without its last entries the time index would hide records from who seeks a time, and have retention take them early.
    #[test]
    fn a_power_cut_just_after_a_roll_leaves_a_synced_segment_its_times() {
        let (folder, config) = (tempfile::tempdir().expect("a folder"), config(&[("index.interval.bytes", "0")]));
        let mut log = open(folder.path(), &config, CLEAN);
        for i in 0..600 {
            log.append_as_leader(&batch(&[b"a"], NOW.0 + i), epoch(0), NOW).expect("appends");
        }
        synced(&mut log, &batch(&[b"a"], NOW.0 + 600), 0);
        let times = Kind::TimeIndex.path(&log.folder, offset(0));
        let on_disk = std::fs::read(&times).expect("has its first entries");
        log.roll(NOW).expect("rolls");
        log.append_as_leader(&batch(&[b"a"], NOW.0 + 601), epoch(0), NOW).expect("appends");
        let opened = OpenAs { recovery_point: log.sealed_end(), ..POWER };
        drop(log);
        std::fs::write(&times, on_disk).expect("writes");
        let log = open(folder.path(), &config, opened);
        let found = log.offset_for_time(WallMs(NOW.0 + 590), log.end(), ReadFrom::Disk).expect("reads");
        assert_eq!(found.map(|found| found.offset), Some(offset(590)));
    }

    /// It has many partitions, or clients, and a limit that is low.
    #[test]
    fn a_process_that_may_open_no_more_files_has_no_failed_disk() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        for errno in [libc::EMFILE, libc::ENFILE] {
            let source = io::Error::from_raw_os_error(errno);
            let result = Err(LogError::Io { path: folder.path().to_owned(), source });
            assert!(log.flushed(FlushedTo { result, _failed: Vec::new(), reach: Reach::All, shape: log.shape() }, NOW).is_err());
        }
        assert_eq!((log.is_poisoned(), log.recovery_point()), (false, offset(0)));
        let flushed = log.flush_job().expect("is fine").expect("there is something").run();
        log.flushed(flushed, NOW).expect("is fine");
        assert_eq!(log.recovery_point(), offset(1));
    }
}
