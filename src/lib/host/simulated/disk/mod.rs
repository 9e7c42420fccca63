//! What a machine's disk has stored, and what is left of the rest after a power loss.
//!
//! The real files of a simulation stand for the page cache. Each sync copies from them into this
//! model, which follows a file system with an ordered metadata journal, such as ext4:
//!
//! - Creations, renames, removals and truncations reach the disk in their order. The sync of any
//!   directory, or of a truncated file, stores all of them.
//! - The sync of a file stores its contents, but not its name.
//! - Unsynced contents reach the disk in any order, a sector at a time.
//! - A failed sync drops the dirty pages, as Linux does. They stay readable, but no later sync
//!   stores them unless they change again.

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _};
use std::ops::Range;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::probes::Branch;
use super::{Machine, with_random};

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// The unit that the kernel marks as dirty.
const PAGE_BYTES: usize = 4096;

thread_local! {
    static DISKS: RefCell<BTreeMap<Machine, Disk>> = const { RefCell::new(BTreeMap::new()) };
}

struct Disk {
    root: PathBuf,
    files: BTreeMap<FileId, StoredFile>,
    by_inode: BTreeMap<u64, FileId>,
    /// The states that the journal may have reached. The first one is stored.
    trees: Vec<Tree>,
    /// Numbers the files and the trees in the order in which they were seen.
    last_number: u64,
    has_failed: bool,
    planned_cut: Option<PlannedCut>,
    /// What the disk held when the power went.
    remains: Option<Remains>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FileId(u64);

struct StoredFile {
    /// Keeps a deleted file readable, and its inode number from being reused.
    cached: File,
    stored: Vec<u8>,
    /// The disk's `last_number` at the last sync.
    synced_at: u64,
    /// The contents of the pages that a failed sync has dropped, by position.
    dropped: BTreeMap<usize, Vec<u8>>,
}

/// The metadata of the file system at one moment. Parents come before their entries.
struct Tree {
    number: u64,
    entries: Vec<(PathBuf, Entry)>,
}

#[derive(Clone, Copy)]
enum Entry {
    Directory,
    File { id: FileId, bytes_len: usize },
}

struct PlannedCut {
    syncs_left: u64,
    machines: Vec<Machine>,
}

/// The entries of a disk without power, and the contents of its files.
struct Remains {
    entries: Vec<(PathBuf, Entry)>,
    contents: BTreeMap<FileId, Vec<u8>>,
}

/// What a sync covers.
#[derive(Clone, Copy)]
pub(in crate::host) enum Scope<'a> {
    /// A file or a directory.
    One(&'a File),
    FileSystem,
}

impl Machine {
    /// Gives the machine a disk with the directory `root`. All that is in it now counts as stored.
    pub fn mount(self, root: &Path) {
        let mut disk = Disk::new(root);
        disk.sync_file_system();
        DISKS.with_borrow_mut(|disks| disks.insert(self, disk));
    }

    /// Returns whether a sync has failed since the disk was mounted.
    pub fn has_failed_sync(self) -> bool {
        self.with_disk(|disk| disk.has_failed).unwrap_or(false)
    }

    /// Stops the machine at once, and decides what its disk keeps. A task that is running finishes
    /// its poll, but nothing that it writes or sends has an effect.
    pub fn cut_power(self) {
        self.with_disk(|disk| {
            if disk.remains.is_none() {
                disk.remains = Some(disk.draw_remains());
            }
        });
        self.change(|state| {
            state.is_off = true;
            state.has_lost_power = true;
        });
    }

    /// Cuts the power of `machines` in the middle of one of this machine's syncs, after `syncs_left`
    /// others.
    pub fn cut_power_in_sync(self, syncs_left: u64, machines: Vec<Machine>) {
        self.with_disk(|disk| disk.planned_cut = Some(PlannedCut { syncs_left, machines }));
    }

    /// Undoes [`Machine::cut_power_in_sync`].
    pub fn cancel_power_cut(self) {
        self.with_disk(|disk| disk.planned_cut = None);
    }

    /// Ends the machine's process, and replaces its directory with what the next process finds:
    /// the remains if the power is cut, and otherwise a copy whose unsynced parts stay unsynced.
    ///
    /// The copy is needed because dropping the tasks runs destructors, which a crash does not.
    pub async fn crash(self) {
        let mut disk = DISKS.with_borrow_mut(|disks| disks.remove(&self)).expect("is mounted");
        let root = disk.root.clone();
        let copy = root.with_extension("crashed");
        let remains = disk.remains.take();
        match &remains {
            Some(remains) => write_tree(&copy, &remains.entries, &remains.contents),
            None => disk.move_cache_to(&copy),
        }

        self.kill().await;
        if root.exists() {
            fs::remove_dir_all(&root).expect("removes a directory");
        }
        fs::rename(&copy, &root).expect("renames a directory");
        if remains.is_some() {
            self.mount(&root);
        } else {
            DISKS.with_borrow_mut(|disks| disks.insert(self, disk));
        }
    }

    pub(in crate::host) fn sync(self, scope: Scope<'_>) -> io::Result<()> {
        for machine in self.with_disk(Disk::count_sync).unwrap_or_default() {
            Branch::PowerCutInSync.reach();
            machine.cut_power();
        }
        let fails = self.state().fails_syncs;
        let synced = self.with_disk(|disk| match scope {
            _ if disk.remains.is_some() => Ok(()),
            _ if fails => Err(disk.fail(scope)),
            Scope::One(file) => disk.sync_one(file),
            Scope::FileSystem => {
                disk.sync_file_system();
                Ok(())
            }
        });
        synced.unwrap_or(Ok(()))
    }

    fn with_disk<T>(self, work: impl FnOnce(&mut Disk) -> T) -> Option<T> {
        DISKS.with_borrow_mut(|disks| disks.get_mut(&self).map(work))
    }
}

impl Disk {
    fn new(root: &Path) -> Disk {
        Disk {
            root: root.to_owned(),
            files: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            trees: Vec::new(),
            last_number: 0,
            has_failed: false,
            planned_cut: None,
            remains: None,
        }
    }

    /// Returns the machines that lose their power in this sync.
    fn count_sync(&mut self) -> Vec<Machine> {
        if let Some(cut) = self.planned_cut.take_if(|cut| cut.syncs_left == 0) {
            return cut.machines;
        }
        if let Some(cut) = &mut self.planned_cut {
            cut.syncs_left -= 1;
        }
        Vec::new()
    }

    fn sync_one(&mut self, file: &File) -> io::Result<()> {
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            self.commit_journal();
            return Ok(());
        }
        let Some(id) = self.find(metadata.ino()) else { return Ok(()) };
        if metadata.len() < self.files[&id].stored.len() as u64 {
            self.commit_journal();
        }
        if let Some(file) = self.files.get_mut(&id) {
            file.store(self.last_number);
        }
        Ok(())
    }

    fn sync_file_system(&mut self) {
        self.commit_journal();
        for file in self.files.values_mut() {
            file.store(self.last_number);
        }
    }

    fn fail(&mut self, scope: Scope<'_>) -> io::Error {
        Branch::SyncFailed.reach();
        self.has_failed = true;
        if let Scope::One(file) = scope
            && let Some(id) = self.find(file.metadata().expect("is open").ino())
        {
            self.files.get_mut(&id).expect("was found").drop_dirty_pages();
        }
        Errno::IO.into()
    }

    /// Returns `None` for a directory, and for a file that is deleted or on another disk.
    fn find(&mut self, inode: u64) -> Option<FileId> {
        if !self.by_inode.contains_key(&inode) {
            self.observe();
        }
        self.by_inode.get(&inode).copied()
    }

    /// Stores the current metadata, and forgets the files that are deleted.
    fn commit_journal(&mut self) {
        self.observe();
        self.trees.drain(..self.trees.len() - 1);
        let tree = &self.trees[0];
        let mut live = BTreeSet::new();
        for (_, id, bytes_len) in files_of(&tree.entries) {
            live.insert(id);
            self.files.get_mut(&id).expect("was observed").stored.truncate(bytes_len);
        }
        if live.len() < self.files.len() {
            self.files.retain(|id, _| live.contains(id));
            self.by_inode.retain(|_, id| live.contains(id));
        }
    }

    /// Adds the current metadata to the states that a power loss can leave.
    fn observe(&mut self) {
        let mut entries = Vec::new();
        self.list(&self.root.clone(), Path::new(""), &mut entries);
        self.last_number += 1;
        self.trees.push(Tree { number: self.last_number, entries });
    }

    fn list(&mut self, dir: &Path, relative: &Path, entries: &mut Vec<(PathBuf, Entry)>) {
        // Sorted, because the order of a listing must not influence the run.
        let mut found = BTreeMap::new();
        for entry in fs::read_dir(dir).into_iter().flatten() {
            let entry = entry.expect("lists a directory");
            found.insert(entry.file_name(), entry);
        }

        for (name, entry) in found {
            let path = relative.join(name);
            if entry.file_type().expect("the entry exists").is_dir() {
                entries.push((path.clone(), Entry::Directory));
                self.list(&entry.path(), &path, entries);
                continue;
            }
            let id = match self.by_inode.get(&entry.ino()) {
                Some(id) => *id,
                None => self.add_file(&entry.path()),
            };
            let bytes_len = self.files[&id].cached.metadata().expect("is open").len() as usize;
            entries.push((path, Entry::File { id, bytes_len }));
        }
    }

    fn add_file(&mut self, path: &Path) -> FileId {
        let cached = File::open(path).expect("opens a file");
        let inode = cached.metadata().expect("is open").ino();
        // Some file systems list another inode number than that of the open file.
        if let Some(id) = self.by_inode.get(&inode) {
            return *id;
        }
        self.last_number += 1;
        let id = FileId(self.last_number);
        self.by_inode.insert(inode, id);
        let file =
            StoredFile { cached, stored: Vec::new(), synced_at: 0, dropped: BTreeMap::new() };
        self.files.insert(id, file);
        id
    }

    /// Copies the files into a new directory, and lets the copies stand for the page cache.
    fn move_cache_to(&mut self, copy: &Path) {
        self.observe();
        let entries = &self.trees.last().expect("was observed").entries;
        let contents = files_of(entries).map(|(_, id, _)| (id, self.files[&id].read())).collect();
        write_tree(copy, entries, &contents);

        self.by_inode.clear();
        for (path, id, _) in files_of(entries) {
            let cached = File::open(copy.join(path)).expect("opens a file");
            self.by_inode.insert(cached.metadata().expect("is open").ino(), id);
            self.files.get_mut(&id).expect("was observed").cached = cached;
        }
    }

    fn draw_remains(&mut self) -> Remains {
        self.observe();
        // Independent draws for each file would almost never lose everything.
        let loses_all = draw(0..3) == 0;
        let tree = &self.trees[if loses_all { 0 } else { draw(0..self.trees.len()) }];
        let mut contents = BTreeMap::new();
        for (_, id, bytes_len) in files_of(&tree.entries) {
            let file = &self.files[&id];
            let mut kept = file.stored.clone();
            if tree.number > file.synced_at {
                kept.truncate(bytes_len);
            }
            if !loses_all {
                write_back_partly(&mut kept, &file.read_writable());
            }
            contents.insert(id, kept);
        }
        Remains { entries: tree.entries.clone(), contents }
    }
}

impl StoredFile {
    fn store(&mut self, number: u64) {
        self.stored = self.read_writable();
        self.synced_at = number;
    }

    fn read(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        (&self.cached).rewind().expect("seeks in a file");
        (&self.cached).read_to_end(&mut bytes).expect("reads a file");
        bytes
    }

    /// Returns what the disk would hold after the writeback of all dirty pages.
    fn read_writable(&self) -> Vec<u8> {
        let mut bytes = self.read();
        for (start, dropped) in &self.dropped {
            let page = *start..bytes.len().min(start + PAGE_BYTES);
            if bytes.get(page.clone()) == Some(dropped) {
                bytes[page.clone()].fill(0);
                copy_existing(&mut bytes, &self.stored, page);
            }
        }
        bytes
    }

    fn drop_dirty_pages(&mut self) {
        for (index, page) in self.read().chunks(PAGE_BYTES).enumerate() {
            let start = index * PAGE_BYTES;
            if self.stored.get(start..start + page.len()) != Some(page) {
                self.dropped.insert(start, page.to_vec());
            }
        }
    }
}

/// Applies none, all, the beginning or some sectors of the unsynced writes to `stored`.
fn write_back_partly(stored: &mut Vec<u8>, cached: &[u8]) {
    if stored == cached {
        return;
    }
    let (kept_percent, is_in_order) = match draw(0..4) {
        0 => return,
        1 => (100, true),
        2 => (70, true),
        _ => (50, false),
    };
    // The length can be stored before the contents, which are then read as zeros.
    if cached.len() > stored.len() {
        let is_whole = kept_percent == 100 || draw(0..2) == 0;
        let bytes_len = if is_whole { cached.len() } else { draw(stored.len()..cached.len()) };
        stored.extend_from_slice(&vec![0; bytes_len - stored.len()]);
    }

    let common_len = stored.len().min(cached.len());
    for start in (0..common_len).step_by(SECTOR_BYTES) {
        let sector = start..common_len.min(start + SECTOR_BYTES);
        if stored[sector.clone()] == cached[sector.clone()] {
            continue;
        }
        if draw(0..100) < kept_percent {
            copy_existing(stored, cached, sector);
            continue;
        }
        Branch::WriteTorn.reach();
        if is_in_order {
            return;
        }
    }
}

/// Copies the part of `range` that `source` has.
fn copy_existing(target: &mut [u8], source: &[u8], range: Range<usize>) {
    let range = range.start..range.end.min(source.len());
    if !range.is_empty() {
        target[range.clone()].copy_from_slice(&source[range]);
    }
}

/// Returns the path, the id and the length of each file.
fn files_of(entries: &[(PathBuf, Entry)]) -> impl Iterator<Item = (&Path, FileId, usize)> {
    entries.iter().filter_map(|(path, entry)| match *entry {
        Entry::Directory => None,
        Entry::File { id, bytes_len } => Some((path.as_path(), id, bytes_len)),
    })
}

fn write_tree(root: &Path, entries: &[(PathBuf, Entry)], contents: &BTreeMap<FileId, Vec<u8>>) {
    fs::create_dir(root).expect("creates a directory");
    let mut written: BTreeMap<FileId, PathBuf> = BTreeMap::new();
    for (path, entry) in entries {
        let path = root.join(path);
        let Entry::File { id, .. } = entry else {
            fs::create_dir(path).expect("creates a directory");
            continue;
        };
        match written.get(id) {
            Some(first) => fs::hard_link(first, &path).expect("links a file"),
            None => fs::write(&path, &contents[id]).expect("writes a file"),
        }
        written.insert(*id, path);
    }
}

fn draw(range: Range<usize>) -> usize {
    with_random(|random| random.usize(range))
}
