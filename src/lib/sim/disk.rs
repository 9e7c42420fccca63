//! Simulates power loss and full disks, for the quorum's files and for partition logs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::rc::Rc;

use crate::os::Disk;

#[derive(Debug, Default)]
struct Files {
    /// The contents that survive a power loss.
    synced: BTreeMap<String, Vec<u8>>,
    /// The contents that reads return, which survive a process crash.
    written: BTreeMap<String, Vec<u8>>,
    full: bool,
    /// Appends of up to this many bytes are not synced ([`super::bug::Bug::VoteNotSynced`]).
    unsynced_bytes_max: usize,
    last_append_len: usize,
}

/// A disk that outlives its node's processes.
#[derive(Clone, Debug, Default)]
pub struct SimDisk(Rc<RefCell<Files>>);

impl SimDisk {
    pub fn with_unsynced(bytes_max: usize) -> SimDisk {
        let disk = SimDisk::default();
        disk.0.borrow_mut().unsynced_bytes_max = bytes_max;
        disk
    }

    /// Makes writes fail, or succeed again.
    pub fn set_full(&self, full: bool) {
        self.0.borrow_mut().full = full;
    }

    /// Drops unsynced data, sometimes except for a random prefix of what was appended.
    pub fn lose_power(&self, random: &mut fastrand::Rng) {
        let files = &mut *self.0.borrow_mut();
        for (name, written) in &mut files.written {
            let synced = files.synced.entry(name.clone()).or_default();
            if written.starts_with(synced) && random.bool() {
                written.truncate(random.usize(synced.len()..written.len() + 1));
            } else {
                written.clone_from(synced);
            }
            synced.clone_from(written);
        }
    }

    fn check(&self) -> io::Result<()> {
        if self.0.borrow().full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

impl Disk for SimDisk {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.borrow().written.get(name).cloned())
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let full = self.check();
        let files = &mut *self.0.borrow_mut();
        // A full disk writes half of the bytes, which leaves a torn tail.
        let len = if full.is_ok() { bytes.len() } else { bytes.len() / 2 };
        files.last_append_len = len;
        files.written.entry(name.to_owned()).or_default().extend_from_slice(&bytes[..len]);
        full
    }

    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()> {
        let files = &mut *self.0.borrow_mut();
        files
            .written
            .entry(name.to_owned())
            .or_default()
            .truncate(usize::try_from(bytes_len).expect("small"));
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let files = &mut *self.0.borrow_mut();
        if files.last_append_len > files.unsynced_bytes_max {
            let written = files.written.get(name).cloned().unwrap_or_default();
            files.synced.insert(name.to_owned(), written);
        }
        Ok(())
    }

    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.check()?;
        let files = &mut *self.0.borrow_mut();
        files.written.insert(name.to_owned(), bytes.to_vec());
        files.synced.insert(name.to_owned(), bytes.to_vec());
        Ok(())
    }
}

/// Simulates a power loss for a log whose last segment was never synced. That segment is truncated
/// or zeroed from a random position. Its indexes are kept, so they may point past the end.
pub fn tear_log(dir: &Path, random: &mut fastrand::Rng) {
    let entries = fs::read_dir(dir).expect("the directory exists");
    let mut segments: Vec<_> = entries
        .map(|entry| entry.expect("lists").path())
        .filter(|path| path.extension().is_some_and(|e| e == "log"))
        .collect();
    segments.sort();
    let Some(last) = segments.last() else { return };
    let mut bytes = fs::read(last).expect("reads");
    let at = random.usize(0..bytes.len() + 1);
    if random.bool() {
        bytes.truncate(at);
    } else {
        bytes[at..].fill(0);
    }
    fs::write(last, bytes).expect("writes");
}
