//! Handles storage errors: logs each cause once, and detects disk errors that persist.

use std::io;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

use crate::broker::log::{LogError, partition_of};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::peer_clocks::PeerClocks;
use crate::broker::runtime::supervisor::Supervisor;
use crate::broker::telemetry::incidents::Incident;
use crate::broker::telemetry::notices::{FileOperation, LogOperation, Notice, Notices};
use crate::host::{HashMap, Instant};
use crate::os::{FileSlice, is_disk_failure};
use crate::types::{Offset, TopicPartition, limits};

/// The storage error state of one node.
#[derive(Debug)]
pub struct StorageFaults {
    notices: Arc<Notices>,
    errors: Mutex<DiskErrors>,
    supervisor: Supervisor,
    /// Notified when a read may have made a segment suspect.
    pub(crate) suspected: Notify,
    /// Pauses expiry while the nodes do not agree on the time.
    pub(crate) clocks: Arc<PeerClocks>,
    /// Counters since the start.
    pub(crate) damaged_files: AtomicU64,
    pub(crate) repaired_files: AtomicU64,
    pub(crate) scrubbed_bytes: AtomicU64,
}

impl StorageFaults {
    /// Creates a tracker that logs to `notices`.
    pub fn new(notices: Arc<Notices>) -> StorageFaults {
        StorageFaults {
            notices,
            errors: Mutex::default(),
            supervisor: Supervisor::default(),
            suspected: Notify::new(),
            clocks: Arc::default(),
            damaged_files: AtomicU64::new(0),
            repaired_files: AtomicU64::new(0),
            scrubbed_bytes: AtomicU64::new(0),
        }
    }

    /// Handles panics of storage jobs.
    pub fn supervisor(&self) -> &Supervisor {
        &self.supervisor
    }

    fn errors(&self) -> MutexGuard<'_, DiskErrors> {
        self.errors.locked()
    }

    /// A replica is being rebuilt, and its old files are in `copy`.
    pub(crate) fn stale(&self, tp: &TopicPartition, copy: std::path::PathBuf) {
        self.notices.log_once(&Notice::StaleReplica { tp: tp.clone(), copy });
    }

    /// Logs where a follower has kept the records that it truncates, or why it could not.
    pub(crate) fn tail_copied(
        &self,
        tp: &TopicPartition,
        from: Offset,
        copy: io::Result<std::path::PathBuf>,
    ) {
        let tp = tp.clone();
        self.notices.log_incident(&match copy {
            Ok(copy) => Incident::TruncatedRecordsKept { tp, from, copy },
            Err(error) => Incident::TruncatedRecordsNotKept { tp, from, why: error.to_string() },
        });
    }

    /// Logs and counts an I/O error on a log. Each cause is logged once, because it usually affects
    /// all partitions.
    pub(crate) fn failed(&self, tp: &TopicPartition, what: LogOperation, why: &io::Error) {
        self.count(tp, why);
        self.notices.log_once_per(
            format!("{what:?} {}", cause_of(why)),
            &Notice::Failed { tp: tp.clone(), what, why: why.to_string() },
        );
    }

    /// Like [`StorageFaults::failed`], for background file operations. The error is not counted.
    pub(crate) fn file_failed(&self, what: FileOperation, why: &dyn std::error::Error) {
        let cause =
            why.source().and_then(|source| source.downcast_ref()).map(cause_of).unwrap_or_default();
        self.notices.log_once_per(
            format!("{what:?} {cause}"),
            &Notice::FileFailed { what, why: why.to_string() },
        );
    }

    /// Handles a failure to send records from a segment. Only disk errors are logged, because the
    /// cause may also be a broken connection or a concurrent truncation.
    pub fn send_failed(&self, records: &FileSlice, source: io::Error) {
        if is_disk_failure(&source) {
            let path = records.file.path().unwrap_or_default();
            if let Some(tp) = path.parent().and_then(partition_of) {
                self.count(&tp, &source);
            }
            self.file_failed(FileOperation::Send, &LogError::Io { path, source });
        }
    }

    /// Counts an error that affects a partition's clients, without logging it.
    pub fn count(&self, tp: &TopicPartition, why: &io::Error) {
        self.errors().record(tp, why, Instant::now());
    }

    /// Returns the partitions with persistent, recent disk errors.
    pub fn failing_partitions(&self) -> Vec<TopicPartition> {
        self.errors().persistent(Instant::now())
    }

    /// Logs that a partition rejects writes. Only the first is logged, because the node must
    /// restart in any case.
    pub fn poisoned(&self, tp: &TopicPartition, why: String) {
        self.notices.log_once_per("poisoned".to_owned(), &Notice::Poisoned { tp: tp.clone(), why });
    }

    /// Logs that a follower received a corrupt batch at offset `at`, once per partition.
    pub fn corrupt_batch_fetched(&self, tp: &TopicPartition, at: Offset) {
        self.notices
            .log_once_per(format!("damaged {tp}"), &Notice::CorruptBatch { tp: tp.clone(), at });
    }

    /// Logs that a follower has truncated the offsets in `removed`. `committed` was its high
    /// watermark.
    pub fn truncated(&self, tp: &TopicPartition, removed: Range<Offset>, committed: Offset) {
        let tp = tp.clone();
        self.notices.log_incident(&if removed.start < committed {
            Incident::CommittedTruncated { tp, cut: removed, committed }
        } else {
            Incident::Truncated { tp, cut: removed }
        });
    }
}

fn cause_of(error: &io::Error) -> String {
    format!("{:?} {:?}", error.kind(), error.raw_os_error())
}

/// Recent disk errors, by partition.
#[derive(Debug, Default)]
struct DiskErrors(HashMap<TopicPartition, Streak>);

/// A run of errors with only short gaps between them.
#[derive(Clone, Copy, Debug)]
struct Streak {
    first: Instant,
    last: Instant,
}

impl Streak {
    fn is_long(self) -> bool {
        self.last >= self.first + limits::DISK_ERRORS_FOR
    }

    fn is_over(self, now: Instant) -> bool {
        let gap_max = if self.is_long() {
            limits::DISK_ERRORS_OVER_AFTER
        } else {
            limits::DISK_ERRORS_APART_MAX
        };
        now >= self.last + gap_max
    }
}

impl DiskErrors {
    /// Records an error if it comes from the disk itself. Resource limits and permission errors may
    /// affect all nodes equally.
    fn record(&mut self, tp: &TopicPartition, error: &io::Error, now: Instant) {
        if is_disk_failure(error) {
            let first = self
                .0
                .get(tp)
                .filter(|streak| !streak.is_over(now))
                .map_or(now, |streak| streak.first);
            self.0.insert(tp.clone(), Streak { first, last: now });
        }
    }

    /// Forgets streaks that have ended, and returns the partitions that have a long one.
    fn persistent(&mut self, now: Instant) -> Vec<TopicPartition> {
        self.0.retain(|_, streak| !streak.is_over(now));
        self.0.iter().filter(|(_, streak)| streak.is_long()).map(|(tp, _)| tp.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use nix::errno::Errno;

    use super::*;

    #[test]
    fn only_persistent_disk_errors_count() {
        let began = Instant::now();
        let tp = TopicPartition::parse("t-0").expect("a name");
        for (errno, seconds, checked_at, is_persistent) in [
            (Errno::EIO, &[0, 1, 2][..], 3, false),
            (Errno::EIO, &[0, 2, 4], 18, true),
            (Errno::EIO, &[0, 2, 4], 19, false),
            (Errno::EIO, &[0, 2, 4, 18], 19, true),
            (Errno::EIO, &[0, 3, 6, 9], 9, false),
            (Errno::EMFILE, &[0, 2, 4], 4, false),
        ] {
            let mut errors = DiskErrors::default();
            let at = |second: u64| began + Duration::from_secs(second);
            seconds.iter().for_each(|second| errors.record(&tp, &errno.into(), at(*second)));
            assert_eq!(
                errors.persistent(at(checked_at)).contains(&tp),
                is_persistent,
                "{errno} at {seconds:?}, asked at {checked_at}"
            );
        }
    }
}
