//! The data folder: its lock, who it belongs to, how the last run ended, and the offsets noted for all partitions. Files are Kafka's but for
//! `klog-boot`, which names the run of the machine that last wrote here and the folder itself, and `klog-opening`, which is there while a process
//! opens the logs and has its number. Must never know what is inside a partition's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use super::error::check_version;
use super::manifest::{MANIFEST, StoredManifest};
use super::{Removal, checkpoint};
use crate::os::{
    LockFile, ReadMap, boot_id, even_if_full, make_private, mounting_of, read_if_sound, replace_file, sync_all, sync_folder, write_file,
};
use crate::types::files::{self, BOOT, CLEAN, LOCK, META, OPENING};
use crate::types::{BrokerId, Offset, TopicId, TopicPartition, Uuid};

/// Offsets of many partitions.
pub type Offsets = BTreeMap<TopicPartition, Offset>;

/// How the last run ended, which decides what of the logs must be read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    /// It closed its logs.
    Clean,
    /// The process ended as it stood, and the machine has run on since: nothing that was written is lost.
    ProcessDied,
    /// Anything may be missing that was not synced. So it is with a copy of a folder that was not closed.
    PowerLost,
}

/// Whose data a folder holds (`meta.properties`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FolderMeta {
    /// The node.
    pub node: BrokerId,
    /// Its cluster.
    pub cluster_id: String,
    /// The folder itself.
    pub directory_id: Uuid,
}

/// Why a data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// Another process works in it.
    #[error("{} is in use by another process", path.display())]
    Locked {
        /// The folder.
        path: PathBuf,
    },
    /// Logs and indexes are written and read through maps.
    #[error(
        "the file system of {} does not support mmap: use another file system (--data), or mount it with caching enabled",
        path.display()
    )]
    NoMaps {
        /// The folder.
        path: PathBuf,
    },
    /// The file system said no.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What it said.
        source: io::Error,
    },
    /// A file is there but does not say what it must.
    #[error("{}: not a valid {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What it should be.
        what: &'static str,
    },
}

pub(super) fn io_at(path: &Path) -> impl FnOnce(io::Error) -> FolderError {
    let path = path.to_owned();
    move |source| FolderError::Io { path, source }
}

fn identity_of(path: &Path) -> io::Result<(u64, u64)> {
    fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino()))
}

/// What `klog-boot` says while neither the machine's run nor the folder is another one; and behind that, while no copy was put into the folder, which
/// has another lock, and no disk of it was mounted anew.
fn boot_note(path: &Path) -> Result<[String; 2], FolderError> {
    // The number of a file that was removed is given out again, so its birth counts too, where the file system knows it.
    let which = |file: &fs::Metadata| {
        let born = file.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        format!(" {} {}", file.ino(), born.as_nanos())
    };
    let boot = boot_id().map_err(io_at(Path::new("/proc/sys/kernel/random/boot_id")))?;
    let folder = fs::metadata(path).map_err(io_at(path))?;
    let lock = fs::metadata(path.join(LOCK)).map(|lock| which(&lock)).unwrap_or_default();
    // A partition's folder may be a link to another disk.
    let links = fs::read_dir(path).into_iter().flatten().flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
    let devices: BTreeSet<u64> = links.filter_map(|link| Some(identity_of(&link.path()).ok()?.0)).chain([folder.dev()]).collect();
    let mountings = devices.into_iter().map(|device| format!(" {}", mounting_of(device).unwrap_or(0)));
    Ok([boot + &which(&folder), [lock].into_iter().chain(mountings).collect()])
}

/// How the last run on the data directory ended.
pub(super) fn last_shutdown(path: &Path) -> Shutdown {
    // Earlier versions noted the first part alone.
    let is_true = |noted: &str| boot_note(path).is_ok_and(|now| noted == now.concat() || noted == now[0]);
    let same_boot = || fs::read_to_string(path.join(BOOT)).is_ok_and(|noted| is_true(noted.trim()));
    match path.join(CLEAN).exists() {
        true => Shutdown::Clean,
        false if same_boot() => Shutdown::ProcessDied,
        false => Shutdown::PowerLost,
    }
}

/// One of the four checkpoint files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// What is on the disk of each log.
    RecoveryPoint,
    /// Where each log begins.
    LogStart,
    /// The high watermarks.
    HighWatermark,
    /// How far each log is compacted.
    Cleaned,
}

impl Checkpoint {
    pub(super) fn name(self) -> &'static str {
        match self {
            Checkpoint::RecoveryPoint => files::RECOVERY_POINTS,
            Checkpoint::LogStart => files::LOG_STARTS,
            Checkpoint::HighWatermark => files::HIGH_WATERMARKS,
            Checkpoint::Cleaned => files::CLEANED,
        }
    }
}

/// A partition's folder that was found.
#[derive(Clone, Debug)]
pub struct FoundPartition {
    /// By its name.
    pub tp: TopicPartition,
    /// Where.
    pub folder: PathBuf,
    /// The topic's id, as `partition.metadata` has it.
    pub topic_id: Option<TopicId>,
}

/// A folder of logs, locked while this lives.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    /// Its device and inode.
    identity: (u64, u64),
    shutdown: Shutdown,
    folds_case: bool,
    /// The disk failed to keep what it was given.
    is_failing: AtomicBool,
    /// The folder itself, and the file that Apache Kafka looks at.
    _locks: [LockFile; 2],
}

impl DataFolder {
    /// Takes the folder, which is made for its owner alone where it is missing. Nothing in it is changed before [`DataFolder::begin`].
    pub fn open(path: &Path) -> Result<DataFolder, FolderError> {
        make_private(path).map_err(io_at(path))?;
        let locked = || FolderError::Locked { path: path.to_owned() };
        let own = LockFile::take_folder(path).map_err(io_at(path))?.ok_or_else(locked)?;
        let lock = LockFile::take(&path.join(LOCK)).map_err(io_at(&path.join(LOCK)))?.ok_or_else(locked)?;
        let shutdown = last_shutdown(path);
        let identity = identity_of(path).map_err(io_at(path))?;
        let folds_case = path.join(LOCK.to_uppercase()).exists();
        Ok(DataFolder { path: path.to_owned(), identity, shutdown, folds_case, is_failing: AtomicBool::new(false), _locks: [own, lock] })
    }

    /// Fails where its path does not lead to it any more: it was moved or deleted, or its volume is not mounted. Whatever is written there
    /// then is hidden from the next start.
    pub fn check_in_place(&self) -> Result<(), FolderError> {
        match identity_of(&self.path).map_err(io_at(&self.path))? == self.identity {
            true => Ok(()),
            false => Err(io_at(&self.path)(io::Error::other("the directory was replaced after the broker started"))),
        }
    }

    /// Whether a node has ever taken this folder.
    pub fn is_one(path: &Path) -> bool {
        path.join(META).exists()
    }

    /// Whether another process has taken the folder. Nothing is made in it.
    pub fn is_in_use(path: &Path) -> bool {
        let lock = path.join(LOCK);
        lock.exists() && matches!(LockFile::take(&lock), Ok(None))
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// How the last run ended.
    pub fn shutdown(&self) -> Shutdown {
        self.shutdown
    }

    /// Whether its file system takes `a` and `A` for one name, as those of macOS and Windows do, also where they are shared with Linux.
    pub fn folds_case(&self) -> bool {
        self.folds_case
    }

    /// Fails where its file system maps no files, which would show only once records are there. `meta.properties` has to be written.
    pub fn check_maps(&self) -> Result<(), FolderError> {
        match ReadMap::open(&self.path.join(META), 1) {
            Err(error) if error.raw_os_error() == Some(nix::libc::ENODEV) => Err(FolderError::NoMaps { path: self.path.clone() }),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Where the log of a partition is, or will be.
    pub fn partition(&self, tp: &TopicPartition) -> PathBuf {
        self.path.join(tp.to_string())
    }

    /// The topic's id in the folder of a partition, if there is such a folder and it says one.
    /// Fails for want of a descriptor: the folder of an earlier topic would pass for one of no topic, and be taken over.
    pub fn topic_id(&self, tp: &TopicPartition) -> Result<Option<TopicId>, FolderError> {
        // The manifest comes first because it has a checksum.
        let folder = self.partition(tp);
        if let Some(manifest) = StoredManifest::read(&folder).map_err(io_at(&folder.join(MANIFEST)))?.valid() {
            return Ok(Some(manifest.topic_id));
        }
        let path = folder.join(files::PARTITION_METADATA);
        let metadata = read_if_sound(&path).map_err(io_at(&path))?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&metadata).lines().find_map(|line| TopicId::parse(line.strip_prefix("topic_id: ")?.trim())))
    }

    /// The folders of partitions. What only has a name like one, such as `photos-3`, is somebody else's.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, FolderError> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(io_at(&self.path))? {
            let entry = entry.map_err(io_at(&self.path))?;
            let folder = entry.path();
            let Some(tp) = partition_of(&folder).filter(|_| folder.is_dir()) else { continue };
            let topic_id = self.topic_id(&tp)?;
            if topic_id.is_some() || holds_segment(&folder) {
                found.push(FoundPartition { topic_id, tp, folder });
            }
        }
        found.sort_by(|a, b| a.tp.cmp(&b.tp));
        Ok(found)
    }

    /// Folders of partitions that the last run was deleting when it ended, each with the name that it had, or the beginning of a very long one.
    pub fn leftovers(&self) -> Result<Vec<(String, Removal)>, FolderError> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(io_at(&self.path))?;
        let leftover = |entry: &fs::DirEntry| {
            Some((files::before_deletion(entry.file_name().to_str()?)?.to_owned(), Removal::of_renamed(entry.path())))
        };
        Ok(entries.iter().filter_map(leftover).collect())
    }

    /// Notes that this process begins to open the logs: whoever started it sees why it takes long. [`DataFolder::begin`] ends that.
    pub fn note_opening(&self) {
        // Without the note it is given less time, which is enough but after a power cut.
        let _ = write_file(&self.path.join(OPENING), std::process::id().to_string().as_bytes());
    }

    /// The last run's mark goes, this run's comes: to be called when all logs are open, before the first append. Until then a process that
    /// dies leaves the folder as it found it, so that the next start recovers as much as this one.
    pub fn begin(&self) -> Result<(), FolderError> {
        let boot = boot_note(&self.path)?.concat();
        let path = self.path.join(BOOT);
        even_if_full(write_file, &path, boot.as_bytes()).map_err(io_at(&path))?;
        let _ = fs::remove_file(self.path.join(OPENING));
        match fs::remove_file(self.path.join(CLEAN)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            // A mark that came back after a power cut would vouch for logs that nobody closed.
            gone => gone.and_then(|()| sync_folder(&self.path)).map_err(io_at(&self.path.join(CLEAN))),
        }
    }

    /// The disk failed to keep something of a log: what was read from memory until now may be gone. The next start reads everything that was not
    /// known to be on the disk before.
    pub fn distrust(&self) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            // A disk that does not even do this leaves nothing to be done but what an operator does about it.
            let _ = fs::remove_file(self.path.join(BOOT));
        }
    }

    /// Whether [`DataFolder::distrust`] was called.
    pub fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    /// Brings all that was written to the disk, in one call for all logs of a file system. Recovery points above the last flushes may be noted afterwards.
    /// After a failure the next start trusts nothing that this would have vouched for.
    pub fn sync(&self) -> Result<(), FolderError> {
        // A partition's folder may be a link to another disk, or have one mounted on it.
        let inner =
            fs::read_dir(&self.path).into_iter().flatten().flatten().map(|entry| entry.path()).filter(|path| partition_of(path).is_some());
        let mut devices: BTreeMap<u64, PathBuf> = inner.filter_map(|path| Some((identity_of(&path).ok()?.0, path))).collect();
        devices.insert(self.identity.0, self.path.clone());
        devices.values().try_for_each(|path| sync_all(path).inspect_err(|_| self.distrust()).map_err(io_at(path)))
    }

    /// Notes that all logs were closed, and sees that they are on the disk. The last thing that a run does.
    pub fn mark_clean(&self) -> Result<(), FolderError> {
        self.sync()?;
        let path = self.path.join(CLEAN);
        replace_file(&path, br#"{"version":0,"brokerEpoch":-1}"#).map_err(io_at(&path))
    }

    /// Reads a checkpoint; one that is missing is empty. A line that names no partition of ours is passed over.
    pub fn read_checkpoint(&self, which: Checkpoint) -> Result<Offsets, FolderError> {
        checkpoint::read(&self.path, which)
    }

    /// Removes the manifests if the last broker on this directory did not maintain them. Call it before writing a checkpoint.
    pub(crate) fn drop_outdated_manifests(&self) -> Result<(), FolderError> {
        if !checkpoint::lack_checksums(&self.path) {
            return Ok(());
        }
        let mut has_removed = false;
        for path in self.partitions()?.into_iter().map(|found| found.folder.join(MANIFEST)).filter(|path| path.exists()) {
            fs::remove_file(&path).map_err(io_at(&path))?;
            has_removed = true;
        }
        if has_removed { self.sync() } else { Ok(()) }
    }

    /// Writes a checkpoint. It is an optimisation, but one that must not be read half: it is replaced whole, and synced.
    pub fn write_checkpoint(&self, which: Checkpoint, offsets: &Offsets) -> Result<(), FolderError> {
        self.check_in_place()?;
        let text = checkpoint::to_text(which, offsets);
        let path = self.path.join(which.name());
        even_if_full(replace_file, &path, text.as_bytes()).map_err(io_at(&path))
    }

    /// Whose data it holds; `None` for a new folder.
    pub fn read_meta(&self) -> Result<Option<FolderMeta>, FolderError> {
        read_meta(&self.path)
    }

    /// Notes whose data it holds.
    pub fn write_meta(&self, meta: &FolderMeta) -> Result<(), FolderError> {
        let path = self.path.join(META);
        let text = format!("node.id={}\ndirectory.id={}\nversion=1\ncluster.id={}\n", meta.node, meta.directory_id, meta.cluster_id);
        replace_file(&path, text.as_bytes()).map_err(io_at(&path))
    }
}

/// The partition whose folder has this name, if it is the name of one.
pub fn partition_of(folder: &Path) -> Option<TopicPartition> {
    TopicPartition::parse(folder.file_name()?.to_str()?)
}

/// Whether there is a part of a log in a folder. A power cut may have taken the file that says which topic's it is.
fn holds_segment(folder: &Path) -> bool {
    let is_segment = |name: &str| matches!(files::of_segment(name), Some((_, "log")));
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_str().is_some_and(is_segment))
}

/// Reads `meta.properties` in a data directory.
pub(super) fn read_meta(data: &Path) -> Result<Option<FolderMeta>, FolderError> {
    let path = data.join(META);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_at(&path)(error)),
    };
    let value =
        |key: &str| text.lines().find_map(|line| line.split_once('=').filter(|(name, _)| name.trim() == key)).map(|(_, v)| v.trim());
    check_version(value("version"), 1).map_err(io_at(&path))?;
    let meta = (|| {
        Some(FolderMeta {
            node: BrokerId::new(value("node.id")?.parse().ok()?)?,
            cluster_id: value("cluster.id")?.to_owned(),
            directory_id: value("directory.id").and_then(Uuid::parse).unwrap_or_default(),
        })
    })();
    meta.map(Some).ok_or(FolderError::Malformed {
        path,
        what: "meta.properties file (expected the lines cluster.id=ID and node.id=N); restore it from a backup",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_failed_is_read_anew() {
        let path = tempfile::tempdir().expect("a folder");
        let start = || DataFolder::open(path.path()).expect("opens");
        start().begin().expect("begins");
        assert_eq!(start().shutdown(), Shutdown::ProcessDied);
        let folder = start();
        assert!(!folder.is_failing());
        folder.distrust();
        assert!(folder.is_failing());
        drop(folder);
        assert_eq!(start().shutdown(), Shutdown::PowerLost);
    }

    #[test]
    fn a_disk_that_was_mounted_anew_is_read_anew() {
        let path = tempfile::tempdir().expect("a folder");
        drop(DataFolder::open(path.path()).expect("opens"));
        let [folder, disks] = boot_note(path.path()).expect("is there");
        for (noted, shutdown) in [(&*disks, Shutdown::ProcessDied), (" 1", Shutdown::PowerLost), ("", Shutdown::ProcessDied)] {
            fs::write(path.path().join(BOOT), format!("{folder}{noted}")).expect("writes");
            assert_eq!(DataFolder::open(path.path()).expect("opens").shutdown(), shutdown, "{noted}");
        }
    }

    /// As on a volume, whose own folder nobody can remove.
    #[test]
    fn a_copy_that_is_put_back_into_the_emptied_folder_vouches_for_nothing() {
        let path = tempfile::tempdir().expect("a folder");
        DataFolder::open(path.path()).and_then(|folder| folder.begin()).expect("begins");
        fs::rename(path.path().join(LOCK), path.path().join("before")).expect("is moved");
        fs::copy(path.path().join("before"), path.path().join(LOCK)).expect("is copied");
        assert_eq!(DataFolder::open(path.path()).expect("opens").shutdown(), Shutdown::PowerLost);
    }

    /// It may be older than what the node has acknowledged since, and its files are of different moments.
    #[test]
    fn a_copy_of_a_folder_in_use_vouches_for_nothing() {
        let parent = tempfile::tempdir().expect("a folder");
        let [data, copy, moved] = ["data", "copy", "moved"].map(|name| parent.path().join(name));
        DataFolder::open(&data).and_then(|folder| folder.begin()).expect("begins");
        fs::create_dir(&copy).and_then(|()| fs::copy(data.join(BOOT), copy.join(BOOT))).expect("copies");
        fs::rename(&data, &moved).and_then(|()| fs::rename(&copy, &data)).expect("renames");
        let shutdowns = [data, moved].map(|path| DataFolder::open(&path).expect("opens").shutdown());
        assert_eq!(shutdowns, [Shutdown::PowerLost, Shutdown::ProcessDied]);
    }

    #[test]
    fn a_disk_that_fails_at_the_end_is_not_trusted() {
        let parent = tempfile::tempdir().expect("a folder");
        let folder = DataFolder::open(&parent.path().join("data")).expect("opens");
        fs::rename(folder.path(), parent.path().join("away")).expect("renames");
        assert!(folder.mark_clean().is_err());
        assert!(folder.is_failing());
    }

    /// Whoever starts a node amid other folders keeps them.
    #[test]
    fn what_only_has_a_name_like_a_partition_is_none() {
        let path = tempfile::tempdir().expect("a folder");
        let unique = "0123456789abcdef0123456789abcdef";
        for (name, file) in [
            ("photos-3", "1.jpg"),
            ("backup-2024", "mail.log"),
            ("notes.txt-delete", "a"),
            (&format!("t-0.{unique}-delete"), "00000000000000000000.log"),
            ("t-1", "00000000000000000000.log"),
            ("t-2", "partition.metadata"),
        ] {
            fs::create_dir(path.path().join(name)).expect("makes");
            fs::write(path.path().join(name).join(file), format!("version: 0\ntopic_id: {}", Uuid::from_random([7; 16]))).expect("writes");
        }
        let folder = DataFolder::open(path.path()).expect("opens");
        let found: Vec<String> = folder.partitions().expect("lists").iter().map(|found| found.tp.to_string()).collect();
        assert_eq!(found, ["t-1", "t-2"]);
        folder.leftovers().expect("lists").into_iter().for_each(|(_, leftover)| leftover.run().expect("removes"));
        let left = fs::read_dir(path.path()).expect("lists").filter(|entry| entry.as_ref().is_ok_and(|entry| entry.path().is_dir()));
        assert_eq!(left.count(), 5);
    }
}
