//! A file of which a published part is shared by readers, and regions of it that go to a socket uncopied.
//! Must never know who appends or what the bytes mean.
#![allow(unsafe_code)]

use std::fs::{File, OpenOptions};
use std::io::{self, IoSliceMut};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use nix::libc::{_SC_PAGESIZE, SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE, c_long, c_uint, sync_file_range, syscall, sysconf};
use nix::sys::sendfile::sendfile64;
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use super::durable::is_unsupported;
use super::scarce::{DESCRIPTORS, Held};

/// An open file. It stays readable for whoever holds it, after it was renamed or deleted too.
#[derive(Debug)]
pub struct LogFile {
    pub(super) file: File,
    /// Whether a sync has failed. Each sync shares the lock until it has noted that.
    sync_failed: RwLock<AtomicBool>,
    /// The page in which the last read without waiting began, until somebody has asked for that; counted from 1, 0 for none.
    page_read: AtomicU64,
    _counted: Held,
}

impl LogFile {
    /// Opens the file at `path`, for reading and writing, and makes it where it is missing.
    pub fn open(path: &Path) -> io::Result<LogFile> {
        OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path).map(LogFile::of)
    }

    /// The same for one that has to be there.
    pub fn open_again(path: &Path) -> io::Result<LogFile> {
        OpenOptions::new().read(true).write(true).open(path).map(LogFile::of)
    }

    /// Opens an existing file for reading only.
    pub(crate) fn open_to_read(path: &Path) -> io::Result<LogFile> {
        File::open(path).map(LogFile::of)
    }

    /// Whether the file has fewer than `bytes_len` bytes. Cheaper than `stat`; nothing else uses the file position.
    pub(crate) fn is_shorter_than(&self, bytes_len: u64) -> bool {
        io::Seek::seek(&mut &self.file, io::SeekFrom::End(0)).is_ok_and(|found| found < bytes_len)
    }

    /// Advises the kernel to drop these bytes from the page cache.
    pub(crate) fn evict(&self, bytes: std::ops::Range<u64>) {
        if let (Ok(from), Ok(len @ 1..)) = (i64::try_from(bytes.start), i64::try_from(bytes.end.saturating_sub(bytes.start))) {
            let _ = nix::fcntl::posix_fadvise(&self.file, from, len, nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED);
        }
    }

    fn of(file: File) -> LogFile {
        LogFile { file, sync_failed: RwLock::default(), page_read: AtomicU64::new(0), _counted: DESCRIPTORS.hold() }
    }

    /// Its length on disk, in bytes, preallocated ones included.
    pub fn bytes_len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Fills `into` from `position`; an error where the file ends before.
    pub fn read_at(&self, position: u64, into: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(into, position)
    }

    /// As [`LogFile::read_at`], unless that would wait for the disk: returns whether `into` is filled. Where the file system cannot say, it waits.
    pub fn read_cached_at(&self, position: u64, into: &mut [u8]) -> io::Result<bool> {
        match preadv2(&self.file, &mut [IoSliceMut::new(into)], position, ReadWriteFlags::NOWAIT) {
            Ok(bytes_len) if bytes_len == into.len() => {
                self.page_read.store(page_of(position), Ordering::Relaxed);
                Ok(true)
            }
            // A file that ends too soon is an error, and no reason to come again.
            Ok(_) | Err(Errno::AGAIN) if position + into.len() as u64 <= self.bytes_len()? => Ok(false),
            Ok(_) | Err(_) => self.read_at(position, into).map(|()| true),
        }
    }

    /// Whether the byte at `position` is known not to be in the page cache. The disk is not asked for it; kernels before 6.5 never know.
    pub fn lacks(&self, position: u64) -> bool {
        self.is_cached(position, position) == Some(false)
    }

    /// Whether all pages from that of the byte at `first` to that of `last` are in the page cache; `None` where the kernel does not say.
    fn is_cached(&self, first: u64, last: u64) -> Option<bool> {
        let range = [first, last + 1 - first];
        let mut counts = CacheStat::default();
        // SAFETY: both pointers lead to what the call expects there, two and five numbers of 64 bits, and the descriptor is open.
        let (done, page_bytes) =
            unsafe { (syscall(CACHESTAT, self.file.as_raw_fd(), range.as_ptr(), &raw mut counts, 0), sysconf(_SC_PAGESIZE)) };
        let page_bytes = u64::try_from(page_bytes).ok().filter(|page_bytes| done == 0 && 0 < *page_bytes)?;
        Some(last / page_bytes - first / page_bytes < counts.cached)
    }

    /// Reads at most `into.len()` bytes from `position` and returns how many there were.
    pub fn read_some_at(&self, position: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < into.len() {
            match self.file.read_at(&mut into[filled..], position + filled as u64) {
                Ok(0) => break,
                Ok(n) => filled += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => (),
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    /// Writes at `position`, for a file that nobody else knows yet.
    pub fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, position)
    }

    /// Shortens the file, of which nobody else reads or has mapped what goes.
    pub fn set_bytes_len(&self, bytes_len: u64) -> io::Result<()> {
        self.file.set_len(bytes_len)
    }

    /// Has the disk begin to write a range, and does not wait for it. Proves nothing: [`LogFile::sync`] does.
    pub(super) fn start_write_back(&self, from: u64, bytes_len: u64) -> io::Result<()> {
        sync_range(&self.file, from, bytes_len, SYNC_FILE_RANGE_WRITE)
    }

    /// The name that it has now, for a message; `None` where the system does not say.
    pub fn path(&self) -> Option<PathBuf> {
        std::fs::read_link(format!("/proc/self/fd/{}", self.file.as_raw_fd())).ok()
    }

    /// Whether no name leads to it any more.
    pub fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }

    /// Brings the bytes and the length to the disk. After one failure it always fails: the kernel may have dropped the pages.
    pub fn sync(&self) -> io::Result<()> {
        let failed = self.sync_failed.read().unwrap_or_else(PoisonError::into_inner);
        self.file.sync_data().inspect_err(|_| failed.store(true, Ordering::Relaxed))?;
        drop(failed);
        // Two threads sync, the disk fails, and the kernel tells only one of them: the other waits here until that one has noted it.
        let has_failed = *self.sync_failed.write().unwrap_or_else(PoisonError::into_inner).get_mut();
        if has_failed { Err(Errno::IO.into()) } else { Ok(()) }
    }
}

/// Two such parts are on their way to the disk at a time: enough to keep it at work.
const GENTLE_BYTES: u64 = 8 << 20;

/// Has the disk write the file at `path` part by part, and waits for it; ends where the file is deleted. A sync alone would queue all of it at
/// once, and whoever else needs the disk would stand behind that.
///
/// Proves nothing. The kernel tells a failure once to each who has the file open, so it is opened anew here: a [`LogFile`] that was open before
/// still hears of it in its next sync.
pub fn write_back_gently(path: &Path) -> io::Result<()> {
    let own = LogFile::of(File::open(path)?);
    for part in (0..own.bytes_len()?.div_ceil(GENTLE_BYTES)).take_while(|_| !own.is_deleted()) {
        own.start_write_back(part * GENTLE_BYTES, GENTLE_BYTES)?;
        if let Some(before) = part.checked_sub(1) {
            sync_range(&own.file, before * GENTLE_BYTES, GENTLE_BYTES, SYNC_FILE_RANGE_WAIT_BEFORE)?;
        }
    }
    Ok(())
}

fn sync_range(file: &File, from: u64, bytes_len: u64, how: c_uint) -> io::Result<()> {
    let signed = |n: u64| i64::try_from(n).map_err(io::Error::other);
    // SAFETY: the call takes no pointer, and the descriptor is borrowed, hence open.
    let done = unsafe { sync_file_range(file.as_raw_fd(), signed(from)?, signed(bytes_len)?, how) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Published bytes of a file: they are never written again, so that they may be sent from the page cache.
#[derive(Clone, Debug)]
pub struct FileSlice {
    /// The file.
    pub file: Arc<LogFile>,
    /// Where in it the slice begins.
    pub position: u64,
    /// How many bytes it has.
    pub bytes_len: usize,
    /// By how many there are of it, whoever gave the slice sees that it, or a part of it, is still in use.
    pub lease: Option<Arc<()>>,
}

impl FileSlice {
    /// Fills `into` with the bytes from `from` (within the slice) on; an error where the slice has fewer.
    pub fn read_at(&self, from: usize, into: &mut [u8]) -> io::Result<()> {
        if self.bytes_len.saturating_sub(from) < into.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.file.read_at(self.position + from as u64, into)
    }

    /// All of its bytes, copied.
    pub fn to_vec(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.bytes_len];
        self.read_at(0, &mut bytes)?;
        Ok(bytes)
    }

    /// The same; `None` where that would wait for the disk.
    pub fn to_vec_cached(&self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = vec![0; self.bytes_len];
        Ok(self.file.read_cached_at(self.position, &mut bytes)?.then_some(bytes))
    }
}

/// A page of the page cache. Where pages are larger, the bytes are sent all the same.
pub const PAGE_BYTES: usize = 4096;

/// The page of a position, counted from 1.
fn page_of(position: u64) -> u64 {
    position / PAGE_BYTES as u64 + 1
}

/// The number of `cachestat`, the same on all architectures with the common table of system calls; `libc` does not name it on each.
const CACHESTAT: c_long = 451;

/// What `cachestat` counts, in pages.
#[repr(C)]
#[derive(Default)]
struct CacheStat {
    cached: u64,
    /// Dirty, being written, evicted, and evicted lately: not looked at.
    others: [u64; 4],
}

/// Below this a slice is cheaper to copy than to send from its file.
pub const SENDFILE_BYTES_MIN: usize = 32 << 10;
/// From here on a slice is sent from its first whole page. For answers of 41 to 100 KB that took 7 % more CPU, at 200 KB it made no difference,
/// and at 1 MB it was 7 % faster.
const ALIGNED_BYTES_MIN: usize = 128 << 10;
/// Reads of so many bytes outrun what the kernel reads ahead by itself, where nobody has set more (`read_ahead_kb`).
pub const LONG_READ_BYTES_MIN: usize = 128 << 10;
/// How much is read at a time to have it in memory.
const LOAD_BYTES: usize = 128 << 10;

impl FileSlice {
    /// The part that begins behind the first `from` bytes, of at most `bytes_len`.
    pub fn part(&self, from: usize, bytes_len: usize) -> FileSlice {
        let from = from.min(self.bytes_len);
        FileSlice { position: self.position + from as u64, bytes_len: bytes_len.min(self.bytes_len - from), ..self.clone() }
    }

    /// The bytes before the first page that belongs to the slice as a whole, copied into `into`: the rest is sent faster for it. None where they
    /// cannot be read, or the slice is too short to make up for the call.
    pub fn unaligned<'a>(&self, into: &'a mut [u8; PAGE_BYTES]) -> &'a [u8] {
        let in_page = usize::try_from(self.position % PAGE_BYTES as u64).unwrap_or(0);
        let bytes = &mut into[..if in_page == 0 || self.bytes_len < ALIGNED_BYTES_MIN { 0 } else { PAGE_BYTES - in_page }];
        if self.read_at(0, bytes).is_ok() { bytes } else { &[] }
    }

    /// Whether it lies in the page cache: then sending it waits for no disk. Kernels before 6.5 tell of the first and the last byte alone. Where
    /// the file system cannot say, it counts as there.
    pub fn is_in_memory(&self) -> bool {
        let Some(last) = self.bytes_len.checked_sub(1).map(|bytes_len| self.position + bytes_len as u64) else { return true };
        let is_there = |position: u64| {
            let mut byte = [0];
            preadv2(&self.file.file, &mut [IoSliceMut::new(&mut byte)], position, ReadWriteFlags::NOWAIT) != Err(Errno::AGAIN)
        };
        // The kernel gives back memory by the page, so any of them may be missing.
        match self.file.is_cached(self.position, last) {
            // Pages count from when the disk is asked for them, which whoever reads ahead may just have done. Whoever has found where a
            // slice ends has mostly read in its last page for that.
            Some(true) => self.file.page_read.swap(0, Ordering::Relaxed) == page_of(last) || is_there(last),
            Some(false) => false,
            None => is_there(self.position) && is_there(last),
        }
    }

    /// Brings it into the page cache. Blocks while the disk reads.
    pub fn load(&self) -> io::Result<()> {
        self.load_uncopied().or_else(|_| self.load_copied())
    }

    /// Behind a long slice, brings as much again into the page cache, as far as the file goes. Blocks while the disk reads.
    pub fn read_ahead(&self) -> io::Result<()> {
        if self.bytes_len < LONG_READ_BYTES_MIN {
            return Ok(());
        }
        let position = self.position + self.bytes_len as u64;
        let left = usize::try_from(self.file.bytes_len()?.saturating_sub(position)).unwrap_or(usize::MAX);
        // These bytes may not be published, and nobody gets them.
        FileSlice { file: Arc::clone(&self.file), position, bytes_len: self.bytes_len.min(left), lease: None }.load()
    }

    /// What is sent to the null device is read from the disk and copied nowhere, at half the CPU. Not every sandbox has one.
    fn load_uncopied(&self) -> io::Result<()> {
        let null = OpenOptions::new().write(true).open("/dev/null")?;
        if !null.metadata()?.file_type().is_char_device() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let mut sent = 0;
        while sent < self.bytes_len {
            sent += sendfile(null.as_fd(), self, sent)?;
        }
        Ok(())
    }

    fn load_copied(&self) -> io::Result<()> {
        let mut scratch = vec![0; LOAD_BYTES.min(self.bytes_len)];
        for from in (0..self.bytes_len).step_by(LOAD_BYTES) {
            let left = self.bytes_len - from;
            self.file.read_at(self.position + from as u64, &mut scratch[..left.min(LOAD_BYTES)])?;
        }
        Ok(())
    }
}

/// What somebody needs, and the page cache does not have.
#[derive(Clone, Debug)]
pub enum Uncached {
    /// These bytes.
    Slice(FileSlice),
    /// All of a file that is mapped. It takes no descriptor until it is loaded: there may be thousands.
    File(PathBuf),
}

impl Uncached {
    /// Brings it into the page cache. Blocks while the disk reads.
    pub fn load(&self) -> io::Result<()> {
        match self {
            Uncached::Slice(slice) => slice.load(),
            Uncached::File(path) => super::ReadMap::load(path),
        }
    }
}

/// Sends what follows the first `sent` bytes of the slice, in one call, and returns how many bytes went.
/// A full socket is `WouldBlock`; a file that ended early is `UnexpectedEof`. From a file system without that call, a piece goes as a copy.
pub fn sendfile(socket: BorrowedFd<'_>, slice: &FileSlice, sent: usize) -> io::Result<usize> {
    let Some(left) = slice.bytes_len.checked_sub(sent).filter(|left| 0 < *left) else { return Ok(0) };
    let mut position = i64::try_from(slice.position + sent as u64).map_err(io::Error::other)?;
    match sendfile64(socket, &slice.file.file, Some(&mut position), left).map_err(io::Error::from) {
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        Err(error) if is_unsupported(&error) => Ok(nix::unistd::write(socket, &slice.part(sent, LOAD_BYTES).to_vec()?)?),
        sent => sent,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::net::UnixStream;

    use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

    use super::*;
    use crate::os::Appender;

    #[test]
    fn a_sync_that_failed_fails_for_everybody() {
        let mut file = LogFile::open(Path::new("/dev/null")).expect("opens");
        file.sync().expect_err("it has no disk");
        // From here on the kernel says that all is well.
        file.file = tempfile::tempfile().expect("a file");
        file.sync().expect_err("nothing is known of what was written before");
    }

    #[test]
    fn only_a_long_slice_has_its_beginning_copied() {
        let file = Arc::new(LogFile::of(tempfile::tempfile().expect("a file")));
        file.write_at(4000, &[7; 96]).expect("writes");
        let copied = |position, bytes_len| {
            FileSlice { file: Arc::clone(&file), position, bytes_len, lease: None }.unaligned(&mut [0; PAGE_BYTES]).to_vec()
        };
        assert_eq!(copied(4000, 1 << 20), [7; 96]);
        assert_eq!(copied(4096, 1 << 20), [0; 0]);
        assert_eq!(copied(4000, 66_000), [0; 0]);
    }

    #[test]
    fn what_is_not_in_memory_is_known_and_loaded() {
        const PART: usize = 64 << 10;
        let folder = tempfile::tempdir().expect("a folder");
        let file = LogFile::open(&folder.path().join("a")).expect("opens");
        // The kernel keeps together what is written together.
        for part in 0..16 {
            file.write_at(part * PART as u64, &[7; PART]).expect("writes");
        }
        file.sync().expect("syncs");
        let slice = FileSlice { file: Arc::new(file), position: 0, bytes_len: 16 * PART, lease: None }.part(4097, 15 * PART);
        assert_eq!((slice.bytes_len, slice.is_in_memory()), (15 * PART, true));
        let ways = [FileSlice::load, FileSlice::load_copied];
        for (load, from, bytes_len) in ways.into_iter().flat_map(|load| [(load, 0, 0), (load, 8 * PART, PART)]) {
            let (from, bytes_len) = (i64::try_from(from).expect("small"), i64::try_from(bytes_len).expect("small"));
            posix_fadvise(&slice.file.file, from, bytes_len, PosixFadviseAdvice::POSIX_FADV_DONTNEED).expect("advises");
            if from == 0 && slice.is_in_memory() {
                return println!("left out: this file system keeps everything in memory");
            }
            assert!(!slice.is_in_memory() || slice.file.is_cached(0, 0).is_none(), "{from}");
            load(&slice).expect("loads");
            assert!(slice.is_in_memory());
        }
    }

    #[test]
    fn sent_from_the_page_cache_after_the_file_was_deleted() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("a");
        let mut appender = Appender::new(Arc::new(LogFile::open(&path).expect("opens")), 0, 1 << 30);
        for _ in 0..1000 {
            appender.append(&[b"head", b"body"]).expect("appends");
        }
        let slice = FileSlice { file: Arc::clone(appender.file()), position: 4, bytes_len: 7996, lease: None };
        std::fs::remove_file(&path).expect("removes");
        let (ours, mut theirs) = UnixStream::pair().expect("a pair");
        let mut sent = 0;
        let mut got = Vec::new();
        while sent < slice.bytes_len {
            let n = sendfile(ours.as_fd(), &slice, sent).expect("sends");
            let mut part = vec![0; n];
            theirs.read_exact(&mut part).expect("reads");
            got.extend(part);
            sent += n;
        }
        assert_eq!(got, slice.to_vec().expect("reads"));
        assert!(got.starts_with(b"bodyheadbody"));
    }
}
