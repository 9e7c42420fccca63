//! A folder of plain files whose writes are brought to the disk when the caller says so: the real one, and the seam for a simulated one.
//! Owns nothing of what is in the files; must never know what it means.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::fcntl::{FallocateFlags, fallocate};

use super::durable::{is_out_of_files, replace, sync_folder};
use super::make_private;

/// Files by name in one folder. What was written is safe after `sync`, or after `replace`; a crash may lose or tear all the rest.
pub trait Disk {
    /// The whole file; `None` where there is no such file.
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Adds to the end of a file, which is made where there is none.
    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Cuts a file.
    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()>;
    /// Brings what was appended and cut to the disk, and the file's name if it is new.
    fn sync(&mut self, name: &str) -> io::Result<()>;
    /// Replaces a file in one step, durably: after a crash it holds the old bytes or the new ones, after this call the new ones. Where it
    /// fails for lack of room, nothing has changed.
    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
}

/// A real folder.
#[derive(Debug)]
pub struct FolderDisk {
    folder: PathBuf,
    open: BTreeMap<String, OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    /// The folder's entry of this file is not on the disk yet.
    name_is_new: bool,
}

impl FolderDisk {
    /// Opens the folder, which is made where there is none, for its owner alone: credentials are kept in such a one.
    pub fn open(folder: &Path) -> io::Result<FolderDisk> {
        if make_private(folder)? {
            folder.parent().map_or(Ok(()), sync_folder)?;
        }
        Ok(FolderDisk { folder: folder.to_owned(), open: BTreeMap::new() })
    }

    fn file(&mut self, name: &str) -> io::Result<&mut OpenFile> {
        if !self.open.contains_key(name) {
            let path = self.folder.join(name);
            let name_is_new = !path.exists();
            let file = patiently(|| OpenOptions::new().append(true).create(true).open(&path))?;
            self.open.insert(name.to_owned(), OpenFile { file, name_is_new });
        }
        Ok(self.open.get_mut(name).expect("it was put there above"))
    }
}

/// How long a descriptor is waited for: logs give theirs back each second.
const DESCRIPTOR_WITHIN: Duration = Duration::from_secs(5);
/// Between two tries to get one.
const DESCRIPTOR_REST: Duration = Duration::from_millis(10);

/// Does `work` again while it finds no descriptor. Whoever writes here cannot go on after a failure, and this one says nothing of the disk.
fn patiently<T>(mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let began = Instant::now();
    loop {
        match work() {
            Err(error) if is_out_of_files(&error) && began.elapsed() < DESCRIPTOR_WITHIN => std::thread::park_timeout(DESCRIPTOR_REST),
            done => return done,
        }
    }
}

/// So much disk space a file has at least behind its end, and at most twice that: it takes an append to delete a topic, also on a full disk.
const AHEAD_BYTES: u64 = 64 << 10;

/// In whole steps, so that most calls find it all there.
fn allocate_ahead(file: &File) -> io::Result<()> {
    let from = i64::try_from(file.metadata()?.len() / AHEAD_BYTES * AHEAD_BYTES).map_err(io::Error::other)?;
    Ok(fallocate(file, FallocateFlags::FALLOC_FL_KEEP_SIZE, from, 2 * AHEAD_BYTES.cast_signed())?)
}

impl Disk for FolderDisk {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.folder.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = &self.file(name)?.file;
        file.write_all(bytes)?;
        // Where there is no room for that, what was allocated before is used up.
        let _ = allocate_ahead(file);
        Ok(())
    }

    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()> {
        self.file(name)?.file.set_len(bytes_len)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let open = self.file(name)?;
        open.file.sync_data()?;
        if std::mem::take(&mut open.name_is_new) {
            patiently(|| sync_folder(&self.folder))?;
        }
        Ok(())
    }

    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        patiently(|| replace(&self.folder.join(name), bytes, true))?;
        let is_appended_to = self.open.remove(name).is_some();
        // Whatever the reason is, it is too late to say that nothing has changed.
        patiently(|| sync_folder(&self.folder)).map_err(io::Error::other)?;
        if is_appended_to {
            // The old file's room has just been given back, and may not be there for the next append.
            let _ = self.file(name).and_then(|open| allocate_ahead(&open.file));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lack_of_a_descriptor_is_waited_out() {
        let mut failures = [nix::libc::EMFILE, nix::libc::ENFILE, nix::libc::EIO, nix::libc::ENOSPC].into_iter();
        let done = patiently(|| failures.next().map_or(Ok(()), |errno| Err(io::Error::from_raw_os_error(errno))));
        assert_eq!(done.expect_err("the disk failed").raw_os_error(), Some(nix::libc::EIO));
    }

    #[test]
    fn a_folder_keeps_what_it_was_given() {
        let folder = tempfile::tempdir().expect("a folder");
        let inner = folder.path().join("raft");
        let mut disk = FolderDisk::open(&inner).expect("opens");
        assert_eq!(disk.read("a").expect("reads"), None);
        disk.append("a", b"one").expect("writes");
        disk.append("a", b"two").expect("writes");
        disk.sync("a").expect("syncs");
        disk.truncate("a", 4).expect("cuts");
        disk.append("a", b"x").expect("writes");
        assert_eq!(disk.read("a").expect("reads").as_deref(), Some(&b"onetx"[..]));
        disk.replace("a", b"new").expect("writes");
        let made = std::os::unix::fs::MetadataExt::blocks(&fs::metadata(inner.join("a")).expect("is there"));
        disk.append("a", b"er").expect("writes");
        assert_eq!(made, std::os::unix::fs::MetadataExt::blocks(&fs::metadata(inner.join("a")).expect("is there")), "it had its room");
        disk.sync("a").expect("syncs");
        drop(disk);
        let mut disk = FolderDisk::open(&inner).expect("opens");
        assert_eq!(disk.read("a").expect("reads").as_deref(), Some(&b"newer"[..]));
    }
}
