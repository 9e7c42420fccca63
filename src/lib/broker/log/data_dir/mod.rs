//! A broker's data directory: its lock, its owner, its checkpoints, and how the last run ended.
//!
//! The files are Kafka's, with two additions. `klog-boot` identifies the machine boot and the
//! directory of the last run, which tells a process crash from a power loss. `klog-opening` holds
//! the process id while the logs are being opened.

pub(super) mod checkpoint;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use crate::broker::log::error::check_version;
use crate::broker::log::integrity::manifest::MANIFEST;
use crate::broker::log::{JournalContents, Removal, Shutdown, partition_of, topic_id};
use crate::os::{
    LockFile, ReadMap, Reserve, boot_id, even_if_full, make_private, mount_id, replace_file,
    sync_all, sync_dir, write_file,
};
use crate::types::files::{self, BOOT, CLEAN, LOCK, META, OPENING};
use crate::types::{BrokerId, Offset, TopicId, TopicPartition, Uuid};

/// One offset per partition, as stored in a checkpoint file.
pub type Offsets = BTreeMap<TopicPartition, Offset>;

/// The contents of `meta.properties`, which identify the owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    /// The node id.
    pub node: BrokerId,
    /// The cluster id.
    pub cluster_id: String,
    /// The id of this directory.
    pub directory_id: Uuid,
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has locked it.
    #[error("{} is in use by another process", path.display())]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The file system does not support `mmap`, which segments and indexes need.
    #[error(
        "the file system of {} does not support mmap: use another file system (--data), or mount \
         it with caching enabled",
        path.display()
    )]
    NoMaps {
        /// The data directory.
        path: PathBuf,
    },
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file has invalid contents.
    #[error("{}: not a valid {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The kind of file that was expected.
        what: &'static str,
    },
}

pub(in crate::broker::log) fn io_at(path: &Path) -> impl FnOnce(io::Error) -> DataDirError {
    let path = path.to_owned();
    move |source| DataDirError::Io { path, source }
}

fn identity_of(path: &Path) -> io::Result<(u64, u64)> {
    fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino()))
}

/// Returns the two parts of `klog-boot`. The first changes with a reboot or a different directory.
/// The second changes if a copy is restored into the directory, which replaces the lock file, or if
/// one of its file systems is remounted.
fn boot_fingerprint(path: &Path) -> Result<[String; 2], DataDirError> {
    // Inode numbers are reused, so include the creation time if the file system has one.
    let which = |file: &fs::Metadata| {
        let created_at = file
            .created()
            .ok()
            .and_then(|created_at| created_at.duration_since(UNIX_EPOCH).ok())
            .unwrap_or_default();
        format!(" {} {}", file.ino(), created_at.as_nanos())
    };

    let boot = boot_id().map_err(io_at(Path::new(crate::os::sys::BOOT_ID_SOURCE)))?;
    let dir = fs::metadata(path).map_err(io_at(path))?;
    let lock = fs::metadata(path.join(LOCK)).map(|lock| which(&lock)).unwrap_or_default();

    // A partition directory may be a symlink to another disk.
    let mut devices = BTreeSet::from([dir.dev()]);
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        let is_symlink = entry.file_type().is_ok_and(|kind| kind.is_symlink());
        if is_symlink && let Ok((device, _)) = identity_of(&entry.path()) {
            devices.insert(device);
        }
    }
    let mut mounts = lock;
    for device in devices {
        let mount = mount_id(device).unwrap_or(0);
        mounts += &format!(" {mount}");
    }
    Ok([boot + &which(&dir), mounts])
}

/// How the last run on the data directory ended.
pub(in crate::broker::log) fn last_shutdown(path: &Path) -> Shutdown {
    // Earlier versions wrote only the first part.
    let is_current = |stored: &str| {
        boot_fingerprint(path).is_ok_and(|now| stored == now.concat() || stored == now[0])
    };
    let same_boot =
        || fs::read_to_string(path.join(BOOT)).is_ok_and(|stored| is_current(stored.trim()));
    // Not every loss of the page cache changes the fingerprint. Recovery reports a read error.
    let has_kept_cache = || JournalContents::read(path).map_or(true, |it| it.is_in_segments());
    if path.join(CLEAN).exists() {
        Shutdown::Clean
    } else if same_boot() && has_kept_cache() {
        Shutdown::ProcessDied
    } else {
        Shutdown::PowerLost
    }
}

/// One of the four checkpoint files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// The offset below which each log is flushed.
    RecoveryPoint,
    /// The log start offsets.
    LogStart,
    /// The high watermarks.
    HighWatermark,
    /// The offset below which each log is compacted.
    Cleaned,
}

impl Checkpoint {
    pub(in crate::broker::log) fn name(self) -> &'static str {
        match self {
            Checkpoint::RecoveryPoint => files::RECOVERY_POINTS,
            Checkpoint::LogStart => files::LOG_STARTS,
            Checkpoint::HighWatermark => files::HIGH_WATERMARKS,
            Checkpoint::Cleaned => files::CLEANED,
        }
    }
}

/// A partition directory that exists on disk.
#[derive(Clone, Debug)]
pub struct FoundPartition {
    /// The partition, according to the directory's name.
    pub tp: TopicPartition,
    /// The directory's path.
    pub dir: PathBuf,
    /// The topic id from the manifest or `partition.metadata`, if either has one.
    pub topic_id: Option<TopicId>,
}

/// A data directory, which stays locked until this value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// The directory's device and inode.
    identity: (u64, u64),
    shutdown: Shutdown,
    folds_case: bool,
    reserve: Reserve,
    /// Whether a write to the disk has failed.
    is_failing: AtomicBool,
    /// The locks on the directory itself and on `.lock`, which Apache Kafka checks.
    _locks: [LockFile; 2],
}

impl DataDir {
    /// Locks the directory, and creates it with owner-only permissions if needed. Its data is not
    /// changed before [`DataDir::begin`].
    pub fn open(path: &Path) -> Result<DataDir, DataDirError> {
        make_private(path).map_err(io_at(path))?;
        let locked = || DataDirError::Locked { path: path.to_owned() };
        let own = LockFile::lock_dir(path).map_err(io_at(path))?.ok_or_else(locked)?;
        let lock = LockFile::take(&path.join(LOCK))
            .map_err(io_at(&path.join(LOCK)))?
            .ok_or_else(locked)?;
        let shutdown = last_shutdown(path);
        let identity = identity_of(path).map_err(io_at(path))?;
        let folds_case = path.join(LOCK.to_uppercase()).exists();
        Ok(DataDir {
            path: path.to_owned(),
            identity,
            shutdown,
            folds_case,
            reserve: Reserve::at(path.join(files::RESERVE)),
            is_failing: AtomicBool::new(false),
            _locks: [own, lock],
        })
    }

    /// Fails if the path no longer leads to this directory because it was moved, deleted or
    /// unmounted. The next start would not find data written after that.
    pub fn check_in_place(&self) -> Result<(), DataDirError> {
        let identity = identity_of(&self.path).map_err(io_at(&self.path))?;
        if identity != self.identity {
            let error = io::Error::other("the directory was replaced after the broker started");
            return Err(io_at(&self.path)(error));
        }
        Ok(())
    }

    /// Returns whether `path` is a data directory, that is, whether it has a `meta.properties`.
    pub fn is_data_dir(path: &Path) -> bool {
        path.join(META).exists()
    }

    /// Returns whether another process has locked the directory. Creates no files.
    pub fn is_in_use(path: &Path) -> bool {
        let lock = path.join(LOCK);
        if !lock.exists() {
            return false;
        }
        let taken = LockFile::take(&lock);
        matches!(taken, Ok(None))
    }

    /// Returns whether the files of a directory have everything that its broker wrote, which is not
    /// certain after a power loss.
    pub(crate) fn is_complete(path: &Path) -> bool {
        last_shutdown(path) != Shutdown::PowerLost
    }

    /// Makes the next start treat a copy of a complete directory like the original after a process
    /// crash. Renaming it does not undo this.
    pub(crate) fn trust_copy(path: &Path) -> io::Result<()> {
        fs::write(path.join(LOCK), "")?;
        let boot = boot_fingerprint(path).map_err(io::Error::other)?.concat();
        fs::write(path.join(BOOT), boot)
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the space that is held back for a full disk.
    pub(crate) fn reserve(&self) -> &Reserve {
        &self.reserve
    }

    /// Returns how the last run ended.
    pub fn shutdown(&self) -> Shutdown {
        self.shutdown
    }

    /// Returns whether the file system is case-insensitive, as on macOS and Windows and in
    /// directories that they share with Linux.
    pub fn folds_case(&self) -> bool {
        self.folds_case
    }

    /// Fails if the file system does not support `mmap`, which would otherwise show only once it
    /// holds records. `meta.properties` must exist.
    pub fn check_maps(&self) -> Result<(), DataDirError> {
        match ReadMap::open(&self.path.join(META), 1) {
            Err(error) if error.raw_os_error() == Some(nix::libc::ENODEV) => {
                Err(DataDirError::NoMaps { path: self.path.clone() })
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Returns the path of a partition's directory, which need not exist.
    pub fn partition(&self, tp: &TopicPartition) -> PathBuf {
        self.path.join(tp.to_string())
    }

    /// Returns the topic id stored in a partition's directory, if any.
    ///
    /// Running out of file descriptors is an error. With `None`, a new topic would adopt the
    /// directory of a deleted one with the same name.
    pub fn topic_id(&self, tp: &TopicPartition) -> Result<Option<TopicId>, DataDirError> {
        topic_id::read(&self.partition(tp))
            .map_err(|(path, source)| DataDirError::Io { path, source })
    }

    /// Lists the partition directories. A directory such as `photos-3` that has neither a topic id
    /// nor a segment is ignored.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, DataDirError> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(io_at(&self.path))? {
            let entry = entry.map_err(io_at(&self.path))?;
            let dir = entry.path();
            let Some(tp) = partition_of(&dir) else { continue };
            if !dir.is_dir() {
                continue;
            }
            let topic_id = self.topic_id(&tp)?;
            if topic_id.is_some() || holds_segment(&dir) {
                found.push(FoundPartition { topic_id, tp, dir });
            }
        }
        found.sort_by(|a, b| a.tp.cmp(&b.tp));
        Ok(found)
    }

    /// Lists the directories that the last run did not finish deleting, each with its original
    /// name. A very long name is shortened.
    pub fn leftovers(&self) -> Result<Vec<(String, Removal)>, DataDirError> {
        let entries = fs::read_dir(&self.path)
            .and_then(Iterator::collect::<io::Result<Vec<_>>>)
            .map_err(io_at(&self.path))?;
        let leftover = |entry: &fs::DirEntry| {
            Some((
                files::before_deletion(entry.file_name().to_str()?)?.to_owned(),
                Removal::of_renamed(entry.path()),
            ))
        };
        Ok(entries.iter().filter_map(leftover).collect())
    }

    /// Writes `klog-opening`, which tells the launcher that recovery is in progress.
    /// [`DataDir::begin`] removes it.
    pub fn mark_opening(&self) {
        // Without the file the launcher waits less long, which matters only after a power loss.
        let _ = write_file(&self.path.join(OPENING), std::process::id().to_string().as_bytes());
    }

    /// Records this run in `klog-boot` and removes the clean shutdown marker. Call it after all
    /// logs are open and before the first append.
    ///
    /// A crash before this call leaves the markers unchanged, so the next start repeats the same
    /// recovery.
    pub fn begin(&self) -> Result<(), DataDirError> {
        let boot = boot_fingerprint(&self.path)?.concat();
        let path = self.path.join(BOOT);
        even_if_full(write_file, &path, boot.as_bytes()).map_err(io_at(&path))?;
        let _ = fs::remove_file(self.path.join(OPENING));
        match fs::remove_file(self.path.join(CLEAN)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            // Sync the removal. If the marker reappeared after a power loss, recovery would trust
            // logs that were never closed.
            Ok(()) => sync_dir(&self.path).map_err(io_at(&self.path.join(CLEAN))),
            Err(error) => Err(io_at(&self.path.join(CLEAN))(error)),
        }
    }

    /// Records that the disk has lost a write, so cached data may be gone. The next start recovers
    /// as after a power loss.
    pub fn distrust(&self) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            // If even this fails, only the operator can help.
            let _ = fs::remove_file(self.path.join(BOOT));
        }
    }

    /// Returns whether [`DataDir::distrust`] was called.
    pub fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    /// Syncs all logs, with one call per file system. Recovery points may then be checkpointed at
    /// the log end offsets. A failure calls [`DataDir::distrust`].
    pub fn sync(&self) -> Result<(), DataDirError> {
        // A partition directory may be a symlink to another disk, or a mount point.
        let mut devices = BTreeMap::new();
        for entry in fs::read_dir(&self.path).into_iter().flatten().flatten() {
            let path = entry.path();
            if partition_of(&path).is_some()
                && let Ok((device, _)) = identity_of(&path)
            {
                devices.insert(device, path);
            }
        }
        devices.insert(self.identity.0, self.path.clone());
        for path in devices.values() {
            if let Err(error) = sync_all(path) {
                self.distrust();
                return Err(io_at(path)(error));
            }
        }
        Ok(())
    }

    /// Writes the clean shutdown marker. Call it last, after all logs are closed and synced.
    pub fn mark_clean(&self) -> Result<(), DataDirError> {
        let path = self.path.join(CLEAN);
        replace_file(&path, br#"{"version":0,"brokerEpoch":-1}"#).map_err(io_at(&path))
    }

    /// Reads a checkpoint. A missing file is empty, and entries that name no valid partition are
    /// skipped.
    pub fn read_checkpoint(&self, which: Checkpoint) -> Result<Offsets, DataDirError> {
        checkpoint::read(&self.path, which)
    }

    /// Removes the manifests if the last broker on this directory did not maintain them. Call it
    /// before writing a checkpoint.
    pub(crate) fn drop_outdated_manifests(&self) -> Result<(), DataDirError> {
        if !checkpoint::lack_checksums(&self.path) {
            return Ok(());
        }
        let mut has_removed = false;
        for found in self.partitions()? {
            let path = found.dir.join(MANIFEST);
            if !path.exists() {
                continue;
            }
            fs::remove_file(&path).map_err(io_at(&path))?;
            has_removed = true;
        }
        if has_removed { self.sync() } else { Ok(()) }
    }

    /// Replaces a checkpoint atomically and syncs it. On a full disk, a small one is overwritten in
    /// place.
    pub fn write_checkpoint(
        &self,
        which: Checkpoint,
        offsets: &Offsets,
    ) -> Result<(), DataDirError> {
        self.check_in_place()?;
        let text = checkpoint::to_text(which, offsets);
        let path = self.path.join(which.name());
        even_if_full(replace_file, &path, text.as_bytes()).map_err(io_at(&path))
    }

    /// Reads `meta.properties`. Returns `None` for a new directory.
    pub fn read_meta(&self) -> Result<Option<MetaProperties>, DataDirError> {
        read_meta(&self.path)
    }

    /// Writes `meta.properties`.
    pub fn write_meta(&self, meta: &MetaProperties) -> Result<(), DataDirError> {
        let path = self.path.join(META);
        let text = format!(
            "node.id={}\ndirectory.id={}\nversion=1\ncluster.id={}\n",
            meta.node, meta.directory_id, meta.cluster_id
        );
        replace_file(&path, text.as_bytes()).map_err(io_at(&path))
    }
}

/// Returns whether the directory has a segment. This identifies a partition whose
/// `partition.metadata` was lost in a power loss.
fn holds_segment(dir: &Path) -> bool {
    let is_segment = |name: &str| matches!(files::of_segment(name), Some((_, "log")));
    let mut entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_str().is_some_and(is_segment))
}

/// Reads `meta.properties` in a data directory.
pub(in crate::broker::log) fn read_meta(
    data: &Path,
) -> Result<Option<MetaProperties>, DataDirError> {
    let path = data.join(META);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_at(&path)(error)),
    };

    let value = |key: &str| {
        text.lines()
            .find_map(|line| line.split_once('=').filter(|(name, _)| name.trim() == key))
            .map(|(_, v)| v.trim())
    };
    check_version(value("version"), 1).map_err(io_at(&path))?;
    let meta = (|| {
        Some(MetaProperties {
            node: BrokerId::new(value("node.id")?.parse().ok()?)?,
            cluster_id: value("cluster.id")?.to_owned(),
            directory_id: value("directory.id").and_then(Uuid::parse).unwrap_or_default(),
        })
    })();
    meta.map(Some).ok_or(DataDirError::Malformed {
        path,
        what: "meta.properties file (expected the lines cluster.id=ID and node.id=N); restore it \
             from a backup",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_failure_is_recovered_like_power_loss() {
        let path = tempfile::tempdir().expect("a directory");
        let start = || DataDir::open(path.path()).expect("opens");
        start().begin().expect("begins");
        assert_eq!(start().shutdown(), Shutdown::ProcessDied);
        let dir = start();
        assert!(!dir.is_failing());
        dir.distrust();
        assert!(dir.is_failing());
        drop(dir);
        assert_eq!(start().shutdown(), Shutdown::PowerLost);
    }

    #[test]
    fn remount_is_recovered_like_power_loss() {
        let path = tempfile::tempdir().expect("a directory");
        drop(DataDir::open(path.path()).expect("opens"));
        let [dir, disks] = boot_fingerprint(path.path()).expect("exists");
        for (stored, shutdown) in [
            (&*disks, Shutdown::ProcessDied),
            (" 1", Shutdown::PowerLost),
            ("", Shutdown::ProcessDied),
        ] {
            fs::write(path.path().join(BOOT), format!("{dir}{stored}")).expect("writes");
            assert_eq!(DataDir::open(path.path()).expect("opens").shutdown(), shutdown, "{stored}");
        }
    }

    /// This is how a backup is restored to a volume, whose root directory cannot be replaced.
    #[test]
    fn backup_restored_into_the_same_directory_is_recovered_like_power_loss() {
        let path = tempfile::tempdir().expect("a directory");
        DataDir::open(path.path()).and_then(|dir| dir.begin()).expect("begins");
        fs::rename(path.path().join(LOCK), path.path().join("before")).expect("is moved");
        fs::copy(path.path().join("before"), path.path().join(LOCK)).expect("is copied");
        assert_eq!(DataDir::open(path.path()).expect("opens").shutdown(), Shutdown::PowerLost);
    }

    /// The copy may lack acknowledged records, and its files were copied at different times.
    #[test]
    fn copy_of_a_directory_in_use_is_recovered_like_power_loss() {
        let parent = tempfile::tempdir().expect("a directory");
        let [data, copy, moved] = ["data", "copy", "moved"].map(|name| parent.path().join(name));
        DataDir::open(&data).and_then(|dir| dir.begin()).expect("begins");
        fs::create_dir(&copy)
            .and_then(|()| fs::copy(data.join(BOOT), copy.join(BOOT)))
            .expect("copies");
        fs::rename(&data, &moved).and_then(|()| fs::rename(&copy, &data)).expect("renames");
        let shutdowns = [data, moved].map(|path| DataDir::open(&path).expect("opens").shutdown());
        assert_eq!(shutdowns, [Shutdown::PowerLost, Shutdown::ProcessDied]);
    }

    #[test]
    fn failed_shutdown_sync_marks_the_disk_as_failing() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = DataDir::open(&parent.path().join("data")).expect("opens");
        fs::rename(dir.path(), parent.path().join("away")).expect("renames");
        assert!(dir.sync().is_err());
        assert!(dir.is_failing());
    }

    /// A broker that is started in a directory with other contents must not delete them.
    #[test]
    fn directory_that_only_looks_like_a_partition_is_ignored() {
        let path = tempfile::tempdir().expect("a directory");
        let unique = "0123456789abcdef0123456789abcdef";
        for (name, file) in [
            ("photos-3", "1.jpg"),
            ("backup-2024", "mail.log"),
            ("notes.txt-delete", "a"),
            (&format!("t-0.{unique}-delete"), "00000000000000000000.log"),
            ("t-1", "00000000000000000000.log"),
            ("t-2", "partition.metadata"),
        ] {
            fs::create_dir(path.path().join(name)).expect("creates");
            fs::write(
                path.path().join(name).join(file),
                format!("version: 0\ntopic_id: {}", Uuid::from_random([7; 16])),
            )
            .expect("writes");
        }
        let dir = DataDir::open(path.path()).expect("opens");
        let found: Vec<String> =
            dir.partitions().expect("lists").iter().map(|found| found.tp.to_string()).collect();
        assert_eq!(found, ["t-1", "t-2"]);
        dir.leftovers()
            .expect("lists")
            .into_iter()
            .for_each(|(_, leftover)| leftover.run().expect("removes"));
        let left = fs::read_dir(path.path())
            .expect("lists")
            .filter(|entry| entry.as_ref().is_ok_and(|entry| entry.path().is_dir()));
        assert_eq!(left.count(), 5);
    }
}
