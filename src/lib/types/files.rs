//! Names of the files in a data directory, shared by the broker and the offline tools.
//!
//! Names that start with `klog-` are klog's own. The others are the same as in Apache Kafka.

use super::Offset;

/// Locked while a broker uses the directory.
pub const LOCK: &str = ".lock";
/// Marker file that exists after a clean shutdown.
pub const CLEAN: &str = ".kafka_cleanshutdown";
/// The node id and cluster id that own the directory. A broker writes this file first.
pub const META: &str = "meta.properties";
/// Checkpoint of the offset up to which each log is flushed.
pub const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
/// Checkpoint of the log start offsets.
pub const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// Checkpoint of the high watermarks.
pub const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
/// Checkpoint of the offset up to which each log is compacted.
pub const CLEANED: &str = "cleaner-offset-checkpoint";
/// Identifies the machine boot during which the directory was last written.
pub const BOOT: &str = "klog-boot";
/// Holds the broker's process id while it opens the logs.
pub const OPENING: &str = "klog-opening";
/// Checkpoint of the last applied index of the metadata log.
pub const APPLIED: &str = "klog-applied";
/// The broker epoch under which the logs are written.
pub const BROKER_EPOCH: &str = "klog-broker-epoch";
/// The metadata file of early klog builds.
pub const OLD_METADATA: &str = "klog-metadata.log";
/// The directory of the metadata quorum's files.
pub const QUORUM: &str = "klog-quorum";
/// The name that an operator gives to that directory to discard metadata that has diverged from the
/// cluster's.
pub(crate) const DIVERGED_QUORUM: &str = "klog-quorum.diverged";
/// Marker file inside [`QUORUM`] or [`DIVERGED_QUORUM`]: the node wrote that log as the only voter
/// of a cluster that has other voters.
pub(crate) const OUTDATED: &str = "outdated";
/// The Raft log, inside [`QUORUM`].
pub const QUORUM_LOG: &str = "raft.log";
/// The files of the journal. A name with `-0` would be that of a partition.
pub(crate) const JOURNALS: [&str; 2] = ["klog-journal.0", "klog-journal.1"];
/// Exists while both files of the journal must, and holds the first file number of the run.
pub(crate) const JOURNAL_MARKER: &str = "klog-unflushed";
/// The directory for damaged files, in a data directory or a partition directory.
pub(crate) const QUARANTINE: &str = "quarantine";
/// Holds the disk space that a node needs to start and stop on a full disk.
pub(crate) const RESERVE: &str = "klog-reserve";
/// All entries of a data directory that are not partitions.
pub const OF_NODE: [&str; 18] = [
    LOCK,
    CLEAN,
    META,
    RECOVERY_POINTS,
    LOG_STARTS,
    HIGH_WATERMARKS,
    CLEANED,
    BOOT,
    OPENING,
    APPLIED,
    BROKER_EPOCH,
    OLD_METADATA,
    QUORUM,
    JOURNALS[0],
    JOURNALS[1],
    JOURNAL_MARKER,
    QUARANTINE,
    RESERVE,
];

/// In a partition directory: the topic id.
pub const PARTITION_METADATA: &str = "partition.metadata";
/// In a partition directory: the start offset of each leader epoch.
pub const LEADER_EPOCHS: &str = "leader-epoch-checkpoint";
/// In a partition directory: the preallocated next segment. Kafka ignores this file.
pub const SPARE: &str = "klog-spare";
/// In a partition directory, after a power loss: its batches from the journal, until the log has
/// been recovered.
pub(crate) const JOURNALED: &str = "klog-journaled";

/// Parses a segment file name, `20_DIGITS.EXTENSION`, into its base offset and extension.
pub fn of_segment(name: &str) -> Option<(Offset, &str)> {
    let (digits, extension) = name.split_once('.').filter(|(digits, _)| {
        digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit())
    })?;
    Some((Offset::new(digits.parse().ok()?)?, extension))
}

/// Returns `NAME` for a directory named `NAME.UNIQUE-delete`. A very long name was shortened when
/// the directory was renamed.
pub fn before_deletion(name: &str) -> Option<&str> {
    let (before, unique) = name.strip_suffix("-delete")?.rsplit_once('.')?;
    (unique.len() == 32 && unique.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(before)
}
