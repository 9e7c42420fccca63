//! Atomic file replacement, directory syncs, lock files, disk space, and the classification of I/O
//! errors.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, FcntlArg, fcntl};
use nix::libc;
use nix::sys::statvfs::{Statvfs, statvfs};
use nix::unistd::{AccessFlags, faccessat};

use super::{PAGE_BYTES, sys};
use crate::host;

/// Replaces the file at `path` atomically and durably. After a crash it has either the old or the
/// new contents.
pub fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    replace(path, content, true)?;
    match path.parent() {
        Some(dir) => sync_dir(dir),
        None => Ok(()),
    }
}

/// Replaces the file at `path` atomically without syncing it. Use it for files that can be rebuilt.
pub fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    replace(path, content, false)
}

/// Writes a file with `put`, which is [`replace_file`] or [`write_file`]. On a full disk, contents
/// of at most one page are written in place instead, which needs no new space.
///
/// A crash during that write can leave the end of the old contents after the new ones. Use it only
/// for files whose readers detect and tolerate that.
pub fn even_if_full(
    put: fn(&Path, &[u8]) -> io::Result<()>,
    path: &Path,
    content: &[u8],
) -> io::Result<()> {
    let Err(error) = put(path, content) else { return Ok(()) };
    let has_page =
        fs::metadata(path).is_ok_and(|file| file.len() > 0) && content.len() <= PAGE_BYTES;
    if !is_disk_full(&error) || !has_page {
        return Err(error);
    }
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)?;
    host::disk::sync_data(&file)
}

/// Writes a temporary file and renames it, without syncing the directory. After a failure, nothing
/// has changed.
pub(super) fn replace(path: &Path, content: &[u8], sync: bool) -> io::Result<()> {
    host::disk::check_space()?;
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    let mut file = File::create(&name)?;
    let mut written = file.write_all(content);
    if written.is_ok() && sync {
        written = host::disk::sync_all(&file);
    }
    // A directory shared from Windows may not allow renaming an open file.
    drop(file);

    if written.is_ok() {
        written = fs::rename(&name, path);
    }
    if written.is_err() {
        // A partial file would use up the last space of a full disk.
        let _ = fs::remove_file(&name);
    }
    written
}

/// Returns whether a write failed because the disk is full or a quota is exceeded.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Returns whether files cannot be created in a directory because it is read-only, inaccessible or
/// missing. Other errors count as writable.
pub fn is_unwritable(dir: &Path) -> bool {
    let access =
        faccessat(AT_FDCWD, dir, AccessFlags::W_OK | AccessFlags::X_OK, AtFlags::AT_EACCESS);
    matches!(access, Err(Errno::EROFS | Errno::EACCES | Errno::ENOENT))
}

/// Returns whether the process or the system is out of file descriptors. That is no fault of the
/// file or the disk.
pub fn is_out_of_files(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// Reads an optional file. Returns `None` if it is missing or unreadable, and fails only if file
/// descriptors have run out.
pub fn read_optional(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if is_out_of_files(&error) => Err(error),
        read => Ok(read.ok()),
    }
}

/// Returns whether an error means a failed device, a corrupt file system or a stale network file.
/// Sockets never return these errors.
pub fn is_disk_failure(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::EIO | sys::DAMAGE_ERRNO | libc::EBADMSG | libc::ESTALE)
    )
}

/// Returns whether the file system or sandbox does not support a system call. This is no disk
/// failure.
pub fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|errno| {
        [libc::EINVAL, libc::ENOSYS, libc::EOPNOTSUPP, libc::ENOTSUP].contains(&errno)
    })
}

/// Syncs a directory, which makes created, renamed and removed entries durable. It does nothing on
/// shared or network file systems that do not support this.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    match host::disk::sync_all(&File::open(path)?) {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

/// Makes all files in the directory `path` durable. It may sync their whole file system.
pub fn sync_all(path: &Path) -> io::Result<()> {
    host::disk::sync_file_system(|| sys::sync_all(path))
}

/// Removes a directory recursively. A missing directory is not an error.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// An exclusive lock on a file or directory. The kernel releases it when the process exits for any
/// reason.
#[derive(Debug)]
pub struct LockFile {
    file: File,
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // Closing is not enough: a child that another thread has forked shares the lock until it
        // calls `exec`.
        let _ = self.file.unlock();
    }
}

impl LockFile {
    /// Takes the lock, creating the file if needed. Returns `None` if another process holds it.
    pub fn take(path: &Path) -> io::Result<Option<LockFile>> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        match file.try_lock() {
            Ok(()) if !sys::HAS_INDEPENDENT_LOCKS => Ok(Some(LockFile { file })),
            Ok(()) => {
                if take_posix(&file)? {
                    return Ok(Some(LockFile { file }));
                }
                // NFS and SMB merge both kinds of lock, so the POSIX lock may conflict with the
                // `flock` just taken.
                file.unlock()?;
                let is_taken = take_posix(&file)?;
                Ok(is_taken.then_some(LockFile { file }))
            }
            Err(fs::TryLockError::WouldBlock) => Ok(None),
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }

    /// Locks a directory, which unlike a lock file is not at risk of being deleted as stale. On
    /// file systems without directory locks, such as NFS, it succeeds without locking.
    pub fn lock_dir(path: &Path) -> io::Result<Option<LockFile>> {
        let dir = File::open(path)?;
        let is_held = matches!(dir.try_lock(), Err(fs::TryLockError::WouldBlock));
        Ok((!is_held).then_some(LockFile { file: dir }))
    }
}

/// Takes a POSIX record lock, and returns whether that succeeded. Java uses this kind, which is
/// independent of `flock`, so it makes klog and Apache Kafka exclude each other.
fn take_posix(file: &File) -> io::Result<bool> {
    let whole = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as i16,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    match fcntl(file, FcntlArg::F_SETLK(&whole)) {
        Ok(_) => Ok(true),
        Err(Errno::EACCES | Errno::EAGAIN) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The capacity and free space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The total size in bytes.
    pub bytes_total: u64,
    /// The bytes available to this process.
    pub bytes_usable: u64,
    /// The number of free inodes, if the file system limits them.
    pub files_usable: Option<u64>,
}

/// Returns the space of the file system that contains `path`.
pub fn disk_space(path: &Path) -> io::Result<DiskSpace> {
    let mut space = DiskSpace::of(&statvfs(path)?);
    if let Some(free_bytes) = host::disk::simulated_free_bytes() {
        space.bytes_usable = free_bytes;
    }
    Ok(space)
}

impl DiskSpace {
    #[allow(clippy::useless_conversion, reason = "the counts have 32 bits on macOS")]
    pub(super) fn of(stat: &Statvfs) -> DiskSpace {
        let unit = stat.fragment_size();
        DiskSpace {
            bytes_total: u64::from(stat.blocks()).saturating_mul(unit),
            bytes_usable: u64::from(stat.blocks_available()).saturating_mul(unit),
            files_usable: (stat.files() > 0).then(|| stat.files_available().into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_held_once() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(".lock");
        let held = LockFile::take(&path).expect("opens");
        assert!(held.is_some());
        assert!(LockFile::take(&path).expect("opens").is_none());
        drop(held);
        assert!(LockFile::take(&path).expect("opens").is_some());
    }

    #[test]
    fn dropping_releases_a_lock_that_a_forked_child_shares() {
        let directory = tempfile::tempdir().expect("a directory");
        let held = LockFile::lock_dir(directory.path()).expect("opens").expect("is free");
        let _inherited = held.file.try_clone().expect("duplicates");
        drop(held);
        assert!(LockFile::lock_dir(directory.path()).expect("opens").is_some());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn replace_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        replace_file(&path, b"one").expect("writes");
        replace_file(&path, b"two").expect("writes");
        assert_eq!(fs::read(&path).expect("reads"), b"two");
        assert_eq!(fs::read_dir(dir.path()).expect("lists").count(), 1);
        std::os::unix::fs::symlink("/dev/full", dir.path().join("a.tmp")).expect("links");
        assert!(replace_file(&path, b"three").is_err_and(|error| is_disk_full(&error)));
        assert_eq!(fs::read(&path).expect("reads"), b"two");
        assert_eq!(fs::read_dir(dir.path()).expect("lists").count(), 1);
    }
}
