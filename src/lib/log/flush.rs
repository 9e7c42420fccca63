//! Bringing a log to the disk, away from its lock. A failed flush poisons the log: the kernel may have dropped the pages, so a second try
//! that succeeds would prove nothing.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::append::EPOCH_FILE;
use super::segment::Kind;
use super::{Log, LogError};
use crate::os::{LogFile, is_out_of_files, sync_folder, write_back_gently};
use crate::types::{Offset, WallMs};

/// The files that must reach the disk so that everything below an offset is safe.
#[derive(Debug)]
pub struct FlushJob {
    folder: Arc<Path>,
    reach: Reach,
    /// By where they begin.
    logs: Vec<(Offset, Arc<LogFile>)>,
    others: Vec<PathBuf>,
    upto: Offset,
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
    reach: Reach,
    cuts_count: u64,
}

impl FlushJob {
    /// Syncs. Takes as long as the disk takes.
    pub fn run(self) -> FlushedTo {
        let result = self.sync().map_err(|source| LogError::Io { path: self.folder.to_path_buf(), source }).map(|()| self.upto);
        FlushedTo { result, reach: self.reach, cuts_count: self.cuts_count }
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
        sync_folder(&self.folder)
    }
}

/// Brings a file to the disk, if there is one: an index without entries has none, and a segment that retention took has none any more.
pub(super) fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_all(),
    }
}

impl Log {
    /// What brings all that was appended so far to the disk; `None` where it is there already. After a failed flush there is none that could.
    pub fn flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        debug_assert!(!self.has_gathered(), "only what is written can be brought to the disk");
        if self.end <= self.recovery_point {
            return Ok(None);
        }
        if self.poisoned {
            return Err(LogError::Poisoned);
        }
        self.flush_job_for(Reach::All).map(Some)
    }

    /// Whether [`Log::closed_flush_job`] has something to do.
    pub fn has_closed_unsynced(&self) -> bool {
        !self.poisoned && self.recovery_point < self.active().base
    }

    /// What brings the closed segments to the disk, so that no start has to read them again; `None` where they are there. It leaves the active
    /// one alone, as Kafka does after a roll: who appends to a file that is being synced waits for the disk.
    pub fn closed_flush_job(&self) -> Result<Option<FlushJob>, LogError> {
        self.has_closed_unsynced().then(|| self.flush_job_for(Reach::Closed)).transpose()
    }

    fn flush_job_for(&self, reach: Reach) -> Result<FlushJob, LogError> {
        let (upto, count) = match reach {
            Reach::All => (self.end, self.segments.len()),
            Reach::Closed => (self.active().base, self.segments.len() - 1),
        };
        let (folder, others) = (Arc::clone(&self.folder), vec![self.folder.join(EPOCH_FILE)]);
        let mut job = FlushJob { folder, reach, logs: Vec::new(), others, upto, cuts_count: self.cuts_count };
        for segment in self.segments.get(self.segment_of(self.recovery_point)..count).unwrap_or(&[]) {
            let file = segment.file(&self.folder).map_err(|source| LogError::Io { path: self.folder.to_path_buf(), source })?;
            job.logs.push((segment.base, Arc::clone(file)));
            job.others.extend([Kind::Index, Kind::TimeIndex, Kind::TxnIndex].map(|kind| kind.path(&self.folder, segment.base)));
        }
        Ok(job)
    }

    /// Takes note of a flush. After a failed one the log refuses appends for good; reads go on. One that could not open all of its files has
    /// proved nothing, and the next one begins where it did.
    pub fn flushed(&mut self, to: FlushedTo, now: WallMs) -> Result<(), LogError> {
        match to.result {
            // What was synced was cut since, and what stands in its place was not synced.
            Ok(_) if to.cuts_count != self.cuts_count => Ok(()),
            Ok(upto) => {
                self.recovery_point = self.recovery_point.max(upto).min(self.end);
                if to.reach == Reach::All {
                    self.last_flush = now;
                }
                Ok(())
            }
            Err(error) => {
                self.poisoned |= !matches!(&error, LogError::Io { source, .. } if is_out_of_files(source));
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
        if self.poisoned {
            return Err(LogError::Poisoned);
        }
        let folder = Arc::clone(&self.folder);
        let failed = |source| LogError::Io { path: folder.to_path_buf(), source };
        self.publish().map_err(failed)?;
        // One that stays is found by the next start.
        let _ = self.spare_set_aside().map(std::fs::remove_file);
        if let Some(appender) = &mut self.appender {
            appender.cut_tail().map_err(failed)?;
            self.active_mut().write_indexes(&folder, true).map_err(failed)?;
        } else {
            self.active_mut().write_indexes(&folder, false).map_err(failed)?;
        }
        self.producers.expire(now, self.config.producer_expiry_ms);
        if self.start < self.end { self.take_snapshot().map_err(failed) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use nix::libc;

    use super::super::tests::{CLEAN, NOW, batch, config, epoch, offset, open};
    use super::*;

    /// It has many partitions, or clients, and a limit that is low.
    #[test]
    fn a_process_that_may_open_no_more_files_has_no_failed_disk() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
        for errno in [libc::EMFILE, libc::ENFILE] {
            let source = io::Error::from_raw_os_error(errno);
            let result = Err(LogError::Io { path: folder.path().to_owned(), source });
            assert!(log.flushed(FlushedTo { result, reach: Reach::All, cuts_count: 0 }, NOW).is_err());
        }
        assert_eq!((log.is_poisoned(), log.recovery_point()), (false, offset(0)));
        let flushed = log.flush_job().expect("is fine").expect("there is something").run();
        log.flushed(flushed, NOW).expect("is fine");
        assert_eq!(log.recovery_point(), offset(1));
    }
}
