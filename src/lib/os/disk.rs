//! The storage interface of the metadata log, and its implementation on a real directory. The
//! simulator has another.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::durable::{is_out_of_files, replace, sync_dir};
use super::sys::{self, FileLength};
use super::{Reserve, make_private};
use crate::host;
use crate::types::backoff;
use crate::types::files::RESERVE;

/// A directory of named files. Writes are durable after `sync` or `replace`. A crash may lose or
/// tear all others.
pub trait Disk {
    /// Reads a whole file. Returns `None` if it does not exist.
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Appends to a file, creating it if needed.
    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Shortens a file to `bytes_len` bytes.
    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()>;
    /// Makes a file's appends and truncations durable, and its name if the file is new.
    fn sync(&mut self, name: &str) -> io::Result<()>;
    /// Replaces a file atomically and durably. If this fails because the disk is full, nothing has
    /// changed.
    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
}

/// A `Disk` on a real directory.
#[derive(Debug)]
pub struct DirDisk {
    dir: PathBuf,
    open: BTreeMap<String, OpenFile>,
    /// That of the data directory, which is the parent of `dir`.
    reserve: Reserve,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    /// Whether the file's directory entry still has to be synced.
    name_is_new: bool,
}

impl DirDisk {
    /// Opens the directory. A new one is accessible only to its owner, because the metadata
    /// includes credentials.
    pub fn open(dir: &Path) -> io::Result<DirDisk> {
        let is_new = make_private(dir)?;
        if is_new && let Some(parent) = dir.parent() {
            sync_dir(parent)?;
        }
        let reserve = Reserve::at(dir.with_file_name(RESERVE));
        Ok(DirDisk { dir: dir.to_owned(), open: BTreeMap::new(), reserve })
    }

    fn file(&mut self, name: &str) -> io::Result<&mut OpenFile> {
        if !self.open.contains_key(name) {
            let path = self.dir.join(name);
            let name_is_new = !path.exists();
            let file =
                retry_if_out_of_files(|| OpenOptions::new().append(true).create(true).open(&path))?;
            self.open.insert(name.to_owned(), OpenFile { file, name_is_new });
        }
        Ok(self.open.get_mut(name).expect("inserted above"))
    }
}

/// How long to wait for a free file descriptor. Logs release theirs once a second.
const DESCRIPTOR_TIMEOUT: Duration = Duration::from_secs(5);

/// Retries `work` while the process is out of file descriptors. That is no disk failure, and an
/// error here would stop the broker.
fn retry_if_out_of_files<T>(mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let started = Instant::now();
    loop {
        match work() {
            Err(error) if is_out_of_files(&error) && started.elapsed() < DESCRIPTOR_TIMEOUT => {
                std::thread::park_timeout(backoff::RESOURCE_BUSY)
            }
            done => return done,
        }
    }
}

/// A file has between one and two times this much space allocated after its end. Deleting a topic
/// needs an append, even on a full disk.
const AHEAD_BYTES: u64 = 64 << 10;

/// Allocates in aligned steps, so that most calls find the space already allocated.
fn allocate_ahead(file: &File) -> io::Result<()> {
    let from = file.metadata()?.len() / AHEAD_BYTES * AHEAD_BYTES;
    sys::allocate(file, from..from + 2 * AHEAD_BYTES, FileLength::Keep)
}

/// Like `write_all`, but leaves in `rest` what a failure has kept from being written.
fn write_rest(mut file: &File, rest: &mut &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        match file.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => *rest = &rest[written..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => (),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

impl Disk for DirDisk {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.dir.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let reserve = self.reserve.clone();
        let file = &self.file(name)?.file;
        let mut rest = bytes;
        reserve.cover(bytes.len(), || write_rest(file, &mut rest))?;
        // On a full disk, later appends use up the space that was allocated earlier.
        let _ = allocate_ahead(file);
        Ok(())
    }

    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()> {
        self.file(name)?.file.set_len(bytes_len)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let open = self.file(name)?;
        host::disk::sync_data(&open.file)?;
        if std::mem::take(&mut open.name_is_new) {
            retry_if_out_of_files(|| sync_dir(&self.dir))?;
        }
        Ok(())
    }

    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let write = || retry_if_out_of_files(|| replace(&self.dir.join(name), bytes, true));
        self.reserve.cover(bytes.len(), write)?;
        let is_appended_to = self.open.remove(name).is_some();
        // Hide the error's kind: a "disk full" error would tell the caller that nothing has
        // changed.
        retry_if_out_of_files(|| sync_dir(&self.dir)).map_err(io::Error::other)?;
        if is_appended_to {
            // Reclaim the space of the old file now, before something else takes it.
            if let Ok(open) = self.file(name) {
                let _ = allocate_ahead(&open.file);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_descriptor_exhaustion_is_retried() {
        let mut failures =
            [nix::libc::EMFILE, nix::libc::ENFILE, nix::libc::EIO, nix::libc::ENOSPC].into_iter();
        let done = retry_if_out_of_files(|| {
            failures.next().map_or(Ok(()), |errno| Err(io::Error::from_raw_os_error(errno)))
        });
        assert_eq!(done.expect_err("the disk failed").raw_os_error(), Some(nix::libc::EIO));
    }

    #[test]
    fn files_survive_reopening() {
        let dir = tempfile::tempdir().expect("a directory");
        let inner = dir.path().join("raft");
        let mut disk = DirDisk::open(&inner).expect("opens");
        assert_eq!(disk.read("a").expect("reads"), None);
        disk.append("a", b"one").expect("writes");
        disk.append("a", b"two").expect("writes");
        disk.sync("a").expect("syncs");
        disk.truncate("a", 4).expect("truncates");
        disk.append("a", b"x").expect("writes");
        assert_eq!(disk.read("a").expect("reads").as_deref(), Some(&b"onetx"[..]));
        disk.replace("a", b"new").expect("writes");
        let made =
            std::os::unix::fs::MetadataExt::blocks(&fs::metadata(inner.join("a")).expect("exists"));
        disk.append("a", b"er").expect("writes");
        assert_eq!(
            made,
            std::os::unix::fs::MetadataExt::blocks(&fs::metadata(inner.join("a")).expect("exists")),
            "the space was preallocated"
        );
        disk.sync("a").expect("syncs");
        drop(disk);
        let mut disk = DirDisk::open(&inner).expect("opens");
        assert_eq!(disk.read("a").expect("reads").as_deref(), Some(&b"newer"[..]));
    }
}
