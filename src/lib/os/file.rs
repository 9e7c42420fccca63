//! Segment files that readers share, and slices of them that can be sent to a socket without
//! copying.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use rustix::io::Errno;

use super::budget::{BudgetGuard, DESCRIPTORS};
use super::durable::is_unsupported;
use super::{PAGE_BYTES, sys};
use crate::host;

/// An open file. It stays readable after it is renamed or deleted.
#[derive(Debug)]
pub struct LogFile {
    pub(super) file: File,
    /// Whether a sync has failed. Each sync holds the read lock until it has recorded its result.
    sync_failed: RwLock<AtomicBool>,
    /// The 1-based page at which the last non-blocking read started, or 0.
    /// [`FileSlice::is_in_memory`] takes it to save a system call.
    page_read: AtomicU64,
    _counted: BudgetGuard,
}

impl LogFile {
    /// Opens a file for reading and writing, creating it if needed.
    pub fn open(path: &Path) -> io::Result<LogFile> {
        OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map(LogFile::of)
    }

    /// Like [`LogFile::open`], but bypasses the page cache where the file system can. Every read and
    /// write must use an [`AlignedBuffer`](super::AlignedBuffer) and whole blocks.
    pub(crate) fn open_direct(path: &Path) -> io::Result<LogFile> {
        let opened = LogFile::open(path)?;
        sys::bypass_cache(&opened.file);
        Ok(opened)
    }

    /// Opens an existing file for reading and writing.
    pub fn open_existing(path: &Path) -> io::Result<LogFile> {
        OpenOptions::new().read(true).write(true).open(path).map(LogFile::of)
    }

    /// Opens an existing file for reading only.
    pub(crate) fn open_to_read(path: &Path) -> io::Result<LogFile> {
        File::open(path).map(LogFile::of)
    }

    /// Whether the file has fewer than `bytes_len` bytes. Cheaper than `stat`; nothing else uses
    /// the file position.
    pub(crate) fn is_shorter_than(&self, bytes_len: u64) -> bool {
        io::Seek::seek(&mut &self.file, io::SeekFrom::End(0)).is_ok_and(|found| found < bytes_len)
    }

    /// Advises the kernel to drop these bytes from the page cache.
    pub(crate) fn evict(&self, bytes: std::ops::Range<u64>) {
        sys::evict(&self.file, bytes);
    }

    fn of(file: File) -> LogFile {
        LogFile {
            file,
            sync_failed: RwLock::default(),
            page_read: AtomicU64::new(0),
            _counted: DESCRIPTORS.hold(),
        }
    }

    /// Returns the file's length, including preallocated bytes.
    pub fn bytes_len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Fills `into` from `position`. Fails if the file ends before that.
    pub fn read_at(&self, position: u64, into: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(into, position)
    }

    /// Like [`LogFile::read_at`], but returns `false` instead of blocking on the disk. It blocks if
    /// the file system cannot tell.
    pub fn read_cached_at(&self, position: u64, into: &mut [u8]) -> io::Result<bool> {
        if host::is_simulated() {
            return self.read_at(position, into).map(|()| true);
        }
        match sys::read_cached(&self.file, position, into) {
            Ok(bytes_len) if bytes_len == into.len() => {
                self.page_read.store(page_of(position), Ordering::Relaxed);
                Ok(true)
            }
            // A read past the end of the file must fail below, or the caller would retry it.
            Ok(_) | Err(Errno::AGAIN) if position + into.len() as u64 <= self.bytes_len()? => {
                Ok(false)
            }
            Ok(_) | Err(_) => self.read_at(position, into).map(|()| true),
        }
    }

    /// Returns whether the byte at `position` is known to be missing from the page cache. It starts
    /// no read. Kernels before 6.5 always give `false`.
    pub fn is_uncached_at(&self, position: u64) -> bool {
        !host::is_simulated() && sys::is_cached(&self.file, position, position) == Some(false)
    }

    /// Reads up to `into.len()` bytes from `position`, and returns how many it read.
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

    /// Writes at `position`. The file must not have readers yet.
    pub fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, position)
    }

    /// Truncates the file. The removed bytes must not be mapped or in use by a reader.
    pub fn set_bytes_len(&self, bytes_len: u64) -> io::Result<()> {
        self.file.set_len(bytes_len)
    }

    /// Starts writeback of a range without waiting. Only [`LogFile::sync`] guarantees durability.
    pub(super) fn start_write_back(&self, from: u64, bytes_len: u64) -> io::Result<()> {
        sys::start_write_back(&self.file, from, bytes_len)
    }

    /// Returns the file's current path for messages, if the system can tell.
    pub fn path(&self) -> Option<PathBuf> {
        sys::path_of(&self.file)
    }

    /// Returns whether the file was unlinked.
    pub fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }

    /// Syncs the data and the length. After one failure it always fails, because the kernel may
    /// have dropped the dirty pages.
    pub fn sync(&self) -> io::Result<()> {
        let failed = self.sync_failed.read().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = host::disk::sync_data(&self.file) {
            failed.store(true, Ordering::Relaxed);
            return Err(error);
        }
        drop(failed);
        // If two threads sync and the disk fails, the kernel reports the error to only one. The
        // other waits here until it is recorded.
        let has_failed =
            *self.sync_failed.write().unwrap_or_else(PoisonError::into_inner).get_mut();
        if has_failed { Err(Errno::IO.into()) } else { Ok(()) }
    }
}

/// The chunk size of throttled writeback. Two chunks are in flight, which keeps the disk busy.
const WRITE_BACK_CHUNK_BYTES: u64 = 8 << 20;

/// Writes a file back in chunks and waits for them, stopping if the file is deleted. A plain sync
/// would queue the whole file at once and delay all other I/O.
///
/// It does not guarantee durability. The kernel reports an error once per open file, so this opens
/// its own, and an existing [`LogFile`] still gets the error in its next sync.
pub fn write_back_gently(path: &Path) -> io::Result<()> {
    let own = LogFile::of(File::open(path)?);
    for part in 0..own.bytes_len()?.div_ceil(WRITE_BACK_CHUNK_BYTES) {
        if own.is_deleted() {
            break;
        }
        own.start_write_back(part * WRITE_BACK_CHUNK_BYTES, WRITE_BACK_CHUNK_BYTES)?;
        if let Some(before) = part.checked_sub(1) {
            sys::wait_for_write_back(
                &own.file,
                before * WRITE_BACK_CHUNK_BYTES,
                WRITE_BACK_CHUNK_BYTES,
            )?;
        }
    }
    Ok(())
}

/// A byte range of a file that is never rewritten, so it can be sent directly from the page cache.
#[derive(Clone, Debug)]
pub struct FileSlice {
    /// The file.
    pub file: Arc<LogFile>,
    /// The position of its first byte.
    pub position: u64,
    /// The length in bytes.
    pub bytes_len: usize,
    /// A token whose reference count tells the creator whether the slice, or a part of it, is still
    /// in use.
    pub lease: Option<Arc<()>>,
}

impl FileSlice {
    /// Fills `into` from position `from` within the slice. Fails if the slice is too short.
    pub fn read_at(&self, from: usize, into: &mut [u8]) -> io::Result<()> {
        if self.bytes_len.saturating_sub(from) < into.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.file.read_at(self.position + from as u64, into)
    }

    /// Copies the slice into memory.
    pub fn to_vec(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.bytes_len];
        self.read_at(0, &mut bytes)?;
        Ok(bytes)
    }

    /// Like [`FileSlice::to_vec`], but returns `None` instead of blocking on the disk.
    pub fn to_vec_cached(&self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = vec![0; self.bytes_len];
        Ok(self.file.read_cached_at(self.position, &mut bytes)?.then_some(bytes))
    }
}

/// Returns the 1-based page of a position.
fn page_of(position: u64) -> u64 {
    position / PAGE_BYTES as u64 + 1
}

/// Smaller slices are cheaper to copy than to send with `sendfile`.
pub const SENDFILE_BYTES_MIN: usize = 32 << 10;
/// Slices of at least this size are sent from a page boundary. That cost 7 % more CPU for responses
/// of 41 to 100 KB, made no difference at 200 KB, and was 7 % faster at 1 MB.
const ALIGNED_BYTES_MIN: usize = 128 << 10;
/// Reads of this size outrun the kernel's default readahead (`read_ahead_kb`).
pub const LONG_READ_BYTES_MIN: usize = 128 << 10;
/// The buffer size for loading data into the page cache by copying.
const LOAD_BYTES: usize = 128 << 10;

impl FileSlice {
    /// Returns the subslice of at most `bytes_len` bytes that starts at `from`.
    pub fn part(&self, from: usize, bytes_len: usize) -> FileSlice {
        let from = from.min(self.bytes_len);
        FileSlice {
            position: self.position + from as u64,
            bytes_len: bytes_len.min(self.bytes_len - from),
            ..self.clone()
        }
    }

    /// Copies the bytes before the slice's first page boundary into `into`, so that the rest can be
    /// sent page-aligned. Returns no bytes if the slice is too short to benefit, or if the read
    /// fails.
    pub fn unaligned<'a>(&self, into: &'a mut [u8; PAGE_BYTES]) -> &'a [u8] {
        let in_page = usize::try_from(self.position % PAGE_BYTES as u64).unwrap_or(0);
        let is_sent_whole = in_page == 0 || self.bytes_len < ALIGNED_BYTES_MIN;
        let bytes_len = if is_sent_whole { 0 } else { PAGE_BYTES - in_page };
        let bytes = &mut into[..bytes_len];
        if self.read_at(0, bytes).is_ok() { bytes } else { &[] }
    }

    /// Returns whether the slice is in the page cache, so that sending it will not block on the
    /// disk.
    ///
    /// Kernels before 6.5 can check only the first and last byte. If the file system cannot tell,
    /// the result is `true`.
    pub fn is_in_memory(&self) -> bool {
        if host::is_simulated() {
            return true;
        }
        let Some(last) =
            self.bytes_len.checked_sub(1).map(|bytes_len| self.position + bytes_len as u64)
        else {
            return true;
        };
        let is_there = |position: u64| {
            sys::read_cached(&self.file.file, position, &mut [0]) != Err(Errno::AGAIN)
        };
        // The kernel evicts single pages, so any of them may be missing.
        match sys::is_cached(&self.file.file, self.position, last) {
            // A page counts as cached as soon as its read has started, for example by readahead, so
            // check the last one. Usually the lookup of the slice's end has just read it.
            Some(true) => {
                let page_read = self.file.page_read.swap(0, Ordering::Relaxed);
                page_read == page_of(last) || is_there(last)
            }
            Some(false) => false,
            None => is_there(self.position) && is_there(last),
        }
    }

    /// Loads the slice into the page cache. Blocks on the disk.
    pub fn load(&self) -> io::Result<()> {
        match self.load_uncopied() {
            Ok(()) => Ok(()),
            Err(_) => self.load_copied(),
        }
    }

    /// For a long slice, loads as many bytes again after it, up to the end of the file. Blocks on
    /// the disk.
    pub fn read_ahead(&self) -> io::Result<()> {
        if self.bytes_len < LONG_READ_BYTES_MIN {
            return Ok(());
        }
        let position = self.position + self.bytes_len as u64;
        let left =
            usize::try_from(self.file.bytes_len()?.saturating_sub(position)).unwrap_or(usize::MAX);
        // These bytes may be preallocated space, but they are only loaded and never returned.
        FileSlice {
            file: Arc::clone(&self.file),
            position,
            bytes_len: self.bytes_len.min(left),
            lease: None,
        }
        .load()
    }

    /// Loads by `sendfile` to `/dev/null`, which copies nothing and takes half the CPU. Some
    /// sandboxes lack that device.
    fn load_uncopied(&self) -> io::Result<()> {
        let null = OpenOptions::new().write(true).open("/dev/null")?;
        if !null.metadata()?.file_type().is_char_device() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let mut sent = 0;
        while sent < self.bytes_len {
            sent += send_counted(null.as_fd(), self, sent, &AtomicU64::new(0))?;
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

/// Data that a read needs and that is not in the page cache.
#[derive(Clone, Debug)]
pub enum Uncached {
    /// A range of a segment.
    Slice(FileSlice),
    /// A whole mapped file. It is opened only when it is loaded, because there may be thousands.
    File(PathBuf),
}

impl Uncached {
    /// Loads the data into the page cache. Blocks on the disk.
    pub fn load(&self) -> io::Result<()> {
        match self {
            Uncached::Slice(slice) => slice.load(),
            Uncached::File(path) => super::ReadMap::load(path),
        }
    }
}

/// The bytes that this process has sent to sockets with `sendfile`.
pub static SENDFILE_BYTES: AtomicU64 = AtomicU64::new(0);

/// Sends the slice from byte `sent` on in one call, and returns how many bytes were sent.
///
/// Fails with `WouldBlock` if the socket is full, and with `UnexpectedEof` if the file is too
/// short. If the system or the file system lacks Linux's `sendfile`, one chunk is copied instead.
pub fn sendfile(socket: BorrowedFd<'_>, slice: &FileSlice, sent: usize) -> io::Result<usize> {
    send_counted(socket, slice, sent, &SENDFILE_BYTES)
}

fn send_counted(
    socket: BorrowedFd<'_>,
    slice: &FileSlice,
    sent: usize,
    uncopied: &AtomicU64,
) -> io::Result<usize> {
    let Some(left) = slice.bytes_len.checked_sub(sent).filter(|left| *left > 0) else {
        return Ok(0);
    };
    match sys::send_uncopied(socket, &slice.file.file, slice.position + sent as u64, left) {
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        Err(error) if is_unsupported(&error) => {
            let chunk = slice.part(sent, LOAD_BYTES).to_vec()?;
            Ok(nix::unistd::write(socket, &chunk)?)
        }
        sent => sent.inspect(|sent| _ = uncopied.fetch_add(*sent as u64, Ordering::Relaxed)),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::net::UnixStream;

    use super::*;
    use crate::os::Appender;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn sync_keeps_failing_after_one_failure() {
        let mut file = LogFile::open(Path::new("/dev/null")).expect("opens");
        file.sync().expect_err("/dev/null cannot be synced");
        // From here on, the kernel reports success.
        file.file = tempfile::tempfile().expect("a file");
        file.sync().expect_err("the earlier failure is remembered");
    }

    #[test]
    fn only_a_long_slice_has_its_beginning_copied() {
        let file = Arc::new(LogFile::of(tempfile::tempfile().expect("a file")));
        file.write_at(4000, &[7; 96]).expect("writes");
        let copied = |position, bytes_len| {
            FileSlice { file: Arc::clone(&file), position, bytes_len, lease: None }
                .unaligned(&mut [0; PAGE_BYTES])
                .to_vec()
        };
        assert_eq!(copied(4000, 1 << 20), [7; 96]);
        assert_eq!(copied(4096, 1 << 20), [0; 0]);
        assert_eq!(copied(4000, 66_000), [0; 0]);
    }

    #[test]
    fn uncached_slice_is_detected_and_loaded() {
        const PART: usize = 64 << 10;
        let dir = tempfile::tempdir().expect("a directory");
        let file = LogFile::open(&dir.path().join("a")).expect("opens");
        // Write in parts, because the kernel evicts data that was written together as one folio.
        for part in 0..16 {
            file.write_at(part * PART as u64, &[7; PART]).expect("writes");
        }
        file.sync().expect("syncs");
        let slice =
            FileSlice { file: Arc::new(file), position: 0, bytes_len: 16 * PART, lease: None }
                .part(4097, 15 * PART);
        assert_eq!((slice.bytes_len, slice.is_in_memory()), (15 * PART, true));
        let ways = [FileSlice::load, FileSlice::load_copied];
        for (load, from, bytes_len) in
            ways.into_iter().flat_map(|load| [(load, 0, 16 * PART), (load, 8 * PART, PART)])
        {
            slice.file.evict(from as u64..(from + bytes_len) as u64);
            if from == 0 && slice.is_in_memory() {
                return println!("skipped: this file system keeps everything in memory");
            }
            assert!(
                !slice.is_in_memory() || sys::is_cached(&slice.file.file, 0, 0).is_none(),
                "{from}"
            );
            load(&slice).expect("loads");
            assert!(slice.is_in_memory());
        }
    }

    #[test]
    fn slice_can_be_sent_after_the_file_is_deleted() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        let mut appender =
            Appender::new(Arc::new(LogFile::open(&path).expect("opens")), 0, 1 << 30);
        for _ in 0..1000 {
            appender.append(&[b"head", b"body"]).expect("appends");
        }
        let slice = FileSlice {
            file: Arc::clone(appender.file()),
            position: 4,
            bytes_len: 7996,
            lease: None,
        };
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
