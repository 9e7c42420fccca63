//! Flushes a log to disk without holding its lock, and closes it.
//!
//! A failed flush poisons the log. The kernel may have dropped the dirty pages, so a successful
//! retry would prove nothing.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::broker::log::segment::{FileKind, may_open_another};
use crate::broker::log::{Log, LogError, SyncPoint};
use crate::host;
use crate::os::{LogFile, is_out_of_files, sync_dir, write_back_gently};
use crate::types::files::{LEADER_EPOCHS, PARTITION_METADATA};
use crate::types::{LeaderEpoch, Offset, WallMs};

/// Syncs the files that make all records below an offset durable.
#[derive(Debug)]
pub struct FlushJob {
    dir: Arc<Path>,
    scope: FlushScope,
    /// The segment files, with their base offsets.
    logs: Vec<(Offset, Arc<LogFile>)>,
    other_files: Vec<PathBuf>,
    /// Directories that may have new entries.
    dirs: Vec<PathBuf>,
    upto: Offset,
    flush_state: FlushState,
    point: SyncPoint,
}

/// Something that a flush syncs.
enum SyncItem<'a> {
    Log(Offset, &'a LogFile),
    File(&'a Path),
    Dir(&'a Path),
}

/// While these values are unchanged, a flush has to sync only the `.log` files. The active
/// segment's offset and time indexes are not covered, because recovery rebuilds them after a power
/// loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct FlushState {
    active_base: Offset,
    epoch: Option<LeaderEpoch>,
    /// The written entries of the transaction index. On a full disk, an entry is written later than
    /// its marker.
    aborted_count: usize,
    truncations_count: u64,
}

/// The segments that a flush covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlushScope {
    /// All appended records, for a caller that is waiting.
    All,
    /// Only closed segments. This runs in the background and is throttled so that it does not delay
    /// other I/O.
    Closed,
}

/// The result of a [`FlushJob`]. Pass it to [`Log::flushed`].
#[derive(Debug)]
pub struct FlushResult {
    result: Result<Offset, LogError>,
    /// Keeps the files of a failed flush open until the log is poisoned. The kernel reports the
    /// error once, and not to a reopened file.
    _failed: Vec<(Offset, Arc<LogFile>)>,
    scope: FlushScope,
    flush_state: FlushState,
    point: SyncPoint,
}

impl FlushResult {
    /// Returns the result directly, for a log that no longer exists.
    pub fn outcome(self) -> Result<(), LogError> {
        self.result.map(drop)
    }
}

impl FlushJob {
    /// Returns the offset below which the job makes all records durable.
    pub fn upto(&self) -> Offset {
        self.upto
    }

    /// Syncs the files. Blocks on the disk.
    pub fn run(self) -> FlushResult {
        let result = self
            .sync()
            .map_err(|source| LogError::Io { path: self.dir.to_path_buf(), source })
            .map(|()| self.upto);
        let _failed = if result.is_err() { self.logs } else { Vec::new() };
        let FlushJob { scope, flush_state, point, .. } = self;
        FlushResult { result, _failed, scope, flush_state, point }
    }

    fn sync(&self) -> io::Result<()> {
        let logs = self.logs.iter().map(|(base, log)| SyncItem::Log(*base, log));
        let files = self
            .other_files
            .iter()
            .filter(|path| !matches!(path.try_exists(), Ok(false)))
            .map(|it| SyncItem::File(it));
        let targets =
            Vec::from_iter(logs.chain(files).chain(self.dirs.iter().map(|it| SyncItem::Dir(it))));
        match self.scope {
            FlushScope::All => host::disk::together(&targets, |target| self.sync_one(target)),
            FlushScope::Closed => targets.iter().try_for_each(|target| self.sync_one(target)),
        }
    }

    fn sync_one(&self, target: &SyncItem<'_>) -> io::Result<()> {
        match *target {
            SyncItem::Log(base, log) if self.scope == FlushScope::Closed => {
                // The sync below reports any error.
                let _ = write_back_gently(&FileKind::Log.path(&self.dir, base));
                if log.is_deleted() { Ok(()) } else { log.sync() }
            }
            SyncItem::Log(_, log) => log.sync(),
            SyncItem::File(path) => sync_file(path),
            SyncItem::Dir(path) => sync_dir(path),
        }
    }
}

/// Syncs all files of the segment at `base`.
pub(in crate::broker::log) fn sync_segment(dir: &Path, base: Offset) -> io::Result<()> {
    for kind in FileKind::OF_SEGMENT {
        sync_file(&kind.path(dir, base))?;
    }
    Ok(())
}

/// Syncs a file if it exists. An empty index has no file, and retention may have deleted the
/// segment.
fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => host::disk::sync_all(&file?),
    }
}

impl Log {
    /// Returns a job that flushes all appended records, or `None` if they are flushed. Fails if the
    /// log is poisoned.
    ///
    /// If very many closed segments are unflushed, the job covers only the oldest, like
    /// [`Log::closed_flush_job`], and more jobs must follow.
    pub fn flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        debug_assert!(!self.has_buffered(), "buffered batches are written before a flush");
        if self.end <= self.recovery_point {
            return Ok(None);
        }
        if self.is_poisoned() {
            return Err(LogError::Poisoned);
        }
        self.flush_job_for(FlushScope::All).map(Some)
    }

    /// Returns whether [`Log::closed_flush_job`] has work to do.
    pub fn has_closed_unsynced(&self) -> bool {
        !self.is_poisoned() && self.sealed_end < self.active().base
    }

    /// Returns a job that flushes closed segments so that recovery can skip them, or `None` if they
    /// are flushed. If there are very many, it takes the oldest.
    ///
    /// As in Kafka, the active segment is left out, because appending to a file blocks while the
    /// file is synced.
    pub fn closed_flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        if !self.has_closed_unsynced() {
            return Ok(None);
        }
        self.flush_job_for(FlushScope::Closed).map(Some)
    }

    fn flush_job_for(&self, scope: FlushScope) -> Result<FlushJob, LogError> {
        let first = self.segment_of(self.sealed_end);
        let count = self.segments.len() - usize::from(scope == FlushScope::Closed);
        let mut logs = Vec::new();
        let mut taken = 0;
        for segment in self.segments.iter().take(count).skip(first) {
            if !may_open_another(taken) {
                break;
            }
            taken += 1;
            let file = match segment.file(&self.dir) {
                Err(error)
                    if error.kind() == io::ErrorKind::NotFound
                        && segment.health.damage.is_some() =>
                {
                    continue;
                }
                file => {
                    file.map_err(|source| LogError::Io { path: self.dir.to_path_buf(), source })?
                }
            };
            logs.push((segment.base, Arc::clone(file)));
        }

        let (upto, scope) = match self.segments.get(first + taken) {
            Some(left_out) => (left_out.base, FlushScope::Closed),
            None => (self.end, FlushScope::All),
        };
        let flush_state = self.flush_state();
        let mut job = FlushJob {
            dir: Arc::clone(&self.dir),
            scope,
            logs,
            other_files: Vec::new(),
            dirs: Vec::new(),
            upto,
            flush_state,
            point: self.sync_point(),
        };

        // Skip unchanged files, because even their sync waits for the disk.
        if self.synced_state != Some(flush_state) {
            self.add_other_files(&mut job);
        }
        Ok(job)
    }

    /// Adds the indexes, snapshots, checkpoints and directories that the job's records depend on.
    fn add_other_files(&self, job: &mut FlushJob) {
        let indexes = |base| {
            [FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex]
                .map(|kind| kind.path(&self.dir, base))
        };
        job.other_files.extend(job.logs.iter().flat_map(|(base, _)| indexes(*base)));
        let upto = job.upto;
        // The snapshot from a roll is the only record of the producers once the earlier
        // segments are deleted.
        let begun = self
            .segments
            .iter()
            .filter(|segment| segment.base > self.sealed_end && segment.base <= upto);
        job.other_files
            .extend(begun.map(|segment| FileKind::Snapshot.path(&self.dir, segment.base)));
        job.other_files.push(self.dir.join(LEADER_EPOCHS));
        job.dirs.push(self.dir.to_path_buf());
        if self.synced_state.is_none() {
            // The partition directory may be new. Without the topic id, its records could be
            // adopted by a later topic of the same name.
            job.other_files.push(self.dir.join(PARTITION_METADATA));
            job.dirs.extend(self.dir.parent().map(Path::to_path_buf));
        }
    }

    fn flush_state(&self) -> FlushState {
        let active = self.active();
        FlushState {
            active_base: active.base,
            epoch: self.epochs.latest(),
            aborted_count: active.aborted.written_count(),
            truncations_count: self.truncations_count,
        }
    }

    /// Records the result of a flush.
    ///
    /// A failure poisons the log, unless the cause was a lack of file descriptors. In that case the
    /// next flush repeats the work.
    pub fn flushed(&mut self, to: FlushResult, now: WallMs) -> Result<(), LogError> {
        match to.result {
            // The log was truncated during the flush, so the flushed offsets may hold unflushed
            // records now.
            Ok(_) if to.flush_state.truncations_count != self.truncations_count => Ok(()),
            Ok(upto) => {
                let from = self.sealed_end;
                self.recovery_point = self.recovery_point.max(upto).min(self.end);
                self.sealed_end = self.sealed_end.max(to.flush_state.active_base.min(upto));
                self.release_files_if_scarce(from);
                if to.scope == FlushScope::All {
                    self.last_flush = now;
                    if let Some(appender) = &mut self.appender {
                        appender.note_sync();
                    }
                    self.synced_state = Some(to.flush_state);
                    self.set_synced(to.point);
                }
                Ok(())
            }
            Err(error) => {
                if !matches!(&error, LogError::Io { source, .. } if is_out_of_files(source)) {
                    self.set_poisoned(&error);
                }
                Err(error)
            }
        }
    }

    /// Returns whether `flush.messages` or `flush.ms` requires a flush now.
    pub fn flush_due(&self, now: WallMs) -> bool {
        let topic = &self.config.topic;
        let unflushed = (self.end - self.recovery_point).get();
        let is_due_by_count = topic.flush_messages.is_some_and(|limit| unflushed >= limit);
        let is_due_by_time =
            topic.flush_ms.is_some_and(|limit| now.0.saturating_sub(self.last_flush.0) >= limit);
        unflushed > 0 && (is_due_by_count || is_due_by_time)
    }

    /// Frees preallocated space and writes the indexes and a producer snapshot, so that the log
    /// reopens without a scan.
    ///
    /// It does not sync. [`DataDir::sync`](crate::broker::log::DataDir::sync) syncs all
    /// closed logs at once.
    pub fn close(mut self, now: WallMs) -> Result<(), LogError> {
        if self.is_poisoned() {
            return Err(LogError::Poisoned);
        }
        let dir = Arc::clone(&self.dir);
        let failed = |source| LogError::Io { path: dir.to_path_buf(), source };
        self.write_buffered().map_err(failed)?;
        // If this fails, the spare is removed after the next start.
        if let Some(spare) = self.discard_spare() {
            let _ = std::fs::remove_file(spare);
        }

        let is_written = self.appender.is_some();
        if let Some(appender) = &mut self.appender {
            appender.truncate_tail().map_err(failed)?;
        }
        if self.active().health.damage.is_none() {
            self.active_mut().index_max_timestamp(&dir).map_err(failed)?;
            self.active_mut().write_indexes(&dir, is_written).map_err(failed)?;
        }

        if self.is_clock_trusted {
            self.producers.expire(now, self.config.producer_expiry_ms);
        }
        if self.first_base() < self.end {
            self.take_snapshot().map_err(failed)?;
        }

        // After a clean shutdown the manifest is taken for the log's true end, so an outdated one
        // must not stay.
        self.withdraw(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use nix::libc;

    use super::*;
    use crate::broker::log::tests::{
        CLEAN, DIED, NOW, POWER, batch, config, epoch, offset, open, stamped,
    };
    use crate::broker::log::{EndTxn, ReadFrom, RecoveryParams, ValidBatch};
    use crate::protocol::records::{Attributes, ProducerStamp};

    /// Appends and flushes. Returns the number of segments that the flush synced, and its other
    /// paths.
    fn synced(log: &mut Log, batch: &ValidBatch, leader_epoch: i32) -> (usize, Vec<PathBuf>) {
        log.append_as_leader(batch, epoch(leader_epoch), NOW).expect("appends");
        let job = log.flush_job().expect("succeeds").expect("there is work to do");
        let taken = (job.logs.len(), [&job.other_files[..], &job.dirs].concat());
        log.flushed(job.run(), NOW).expect("succeeds");
        taken
    }

    /// Aborts a transaction of one record. Returns the other paths that were synced with its
    /// marker.
    fn aborted(log: &mut Log) -> Vec<PathBuf> {
        let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
        synced(log, &stamped(&[b"a"], NOW.0, producer, Attributes::default().transactional()), 1);
        let abort = EndTxn {
            producer_id: 5,
            producer_epoch: 0,
            commits: false,
            coordinator_epoch: 0,
            epoch_is_raised: false,
        };
        synced(log, &ValidBatch::marker(&abort, NOW), 1).1
    }

    #[test]
    fn concurrent_flush_shares_the_file_of_a_failed_flush() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
        let broken = FileKind::TxnIndex.path(&log.dir, offset(0));
        std::os::unix::fs::symlink(&broken, &broken).expect("links");
        let first = log.closed_flush_job().expect("succeeds").expect("one is closed");
        let file = Arc::downgrade(&first.logs[0].1);
        log.segments[0].release_resources();
        let failed = first.run();
        let second = log.flush_job().expect("succeeds").expect("there is work to do");
        assert!(file.ptr_eq(&Arc::downgrade(&second.logs[0].1)));
        log.flushed(failed, NOW).expect_err("the symlink loop fails the flush");
    }

    #[test]
    fn late_transaction_index_entry_is_synced() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        let own = Arc::clone(&log.dir);
        let index = FileKind::TxnIndex.path(&log.dir, offset(0));
        // A directory in the index's place simulates a full disk.
        std::fs::create_dir(&index).expect("creates");
        aborted(&mut log);
        std::fs::remove_dir(&index).expect("removes");
        log.active_mut().write_indexes(&own, false).expect("writes");
        assert!(synced(&mut log, &batch(&[b"a"], NOW.0), 1).1.contains(&index));
    }

    #[test]
    fn auxiliary_files_are_synced_only_after_a_change() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        let plain = batch(&[b"a"], NOW.0);
        let own = log.dir.to_path_buf();
        assert!(synced(&mut log, &plain, 0).1.ends_with(&[
            own.join(PARTITION_METADATA),
            own.clone(),
            dir.path().to_owned()
        ]));
        assert_eq!(synced(&mut log, &plain, 0), (1, Vec::new()));
        assert!(synced(&mut log, &plain, 1).1.contains(&own.join(LEADER_EPOCHS)));
        assert!(aborted(&mut log).contains(&FileKind::TxnIndex.path(&own, offset(0))));
        synced(&mut log, &plain, 1);
        log.roll(NOW).expect("rolls");
        // In the second round, the segment was already closed and synced, and the truncation has
        // closed it again.
        for end in [offset(6), offset(5)] {
            assert!(log.has_closed_unsynced(), "though all of its records are on the disk");
            let (segments_count, other_files) = synced(&mut log, &plain, 1);
            assert_eq!((segments_count, log.sealed_end()), (2, end));
            assert!(other_files.contains(&FileKind::TimeIndex.path(&own, offset(0))));
            assert!(
                other_files.contains(&FileKind::Snapshot.path(&own, end)),
                "the snapshot of the roll is synced"
            );
            log.truncate_to(offset(5), NOW).expect("truncates");
        }
    }

    #[test]
    fn clean_shutdown_leaves_nothing_to_flush() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = config(&[("flush.messages", "1")]);
        let mut log = open(dir.path(), &config, CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        log.close(NOW).expect("closes");
        assert_eq!(
            [CLEAN, DIED].map(|opened| open(dir.path(), &config, opened).flush_due(NOW)),
            [false, true]
        );
    }

    /// A time index without its last entries would hide records from timestamp lookups, and make
    /// retention delete them early.
    #[test]
    fn time_index_is_rebuilt_after_power_loss_right_after_a_roll() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = config(&[("index.interval.bytes", "0")]);
        let mut log = open(dir.path(), &config, CLEAN);
        for i in 0..600 {
            log.append_as_leader(&batch(&[b"a"], NOW.0 + i), epoch(0), NOW).expect("appends");
        }
        synced(&mut log, &batch(&[b"a"], NOW.0 + 600), 0);
        let times = FileKind::TimeIndex.path(&log.dir, offset(0));
        let on_disk = std::fs::read(&times).expect("has its first entries");
        log.roll(NOW).expect("rolls");
        log.append_as_leader(&batch(&[b"a"], NOW.0 + 601), epoch(0), NOW).expect("appends");
        let opened = RecoveryParams { recovery_point: log.sealed_end(), ..POWER };
        drop(log);
        std::fs::write(&times, on_disk).expect("writes");
        let log = open(dir.path(), &config, opened);
        let found =
            log.offset_for_time(WallMs(NOW.0 + 590), log.end(), ReadFrom::Disk).expect("reads");
        assert_eq!(found.map(|found| found.offset), Some(offset(590)));
    }

    #[test]
    fn running_out_of_descriptors_does_not_poison_the_log() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        for errno in [libc::EMFILE, libc::ENFILE] {
            let source = io::Error::from_raw_os_error(errno);
            let result = Err(LogError::Io { path: dir.path().to_owned(), source });
            assert!(
                log.flushed(
                    FlushResult {
                        result,
                        _failed: Vec::new(),
                        scope: FlushScope::All,
                        flush_state: log.flush_state(),
                        point: log.sync_point(),
                    },
                    NOW
                )
                .is_err()
            );
        }
        assert_eq!((log.is_poisoned(), log.recovery_point()), (false, offset(0)));
        let flushed = log.flush_job().expect("succeeds").expect("there is work to do").run();
        log.flushed(flushed, NOW).expect("succeeds");
        assert_eq!(log.recovery_point(), offset(1));
    }
}
