//! The one writer of a file: small writes go into a mapped, preallocated window, large ones through `pwrite`.
//! Must never know what the bytes mean. Keeps: bytes below `end` are never written again, a mapped file is never shortened.
//!
//! What a new page of a file costs is most of what an append costs, and it depends on how the page comes to be: touched through a map it is
//! one fault and one bookkeeping of the file system per 4 KiB, written in long runs the kernel takes large folios. So a busy file's window
//! is first written full of zeros and mapped then; that is done by a job, ahead of the appends. For the same reason a busy file's `pwrite` is
//! padded with zeros: batches end anywhere, and each would else begin and end in a row of small folios.
//!
//! A file system that copies on write has no windows: it finds a new place for a page whenever that was written to, allocated or not, and on a
//! full disk a store into a map would end the process.
#![allow(unsafe_code)]

#[cfg(test)]
mod tests;

use std::io::{self, IoSlice};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use memmap2::{Advice, MmapMut, MmapOptions};
use nix::fcntl::{FallocateFlags, posix_fallocate};
use nix::sys::uio::pwritev;

use super::durable::is_unsupported;
use super::scarce::{DESCRIPTORS, Held, MAPPINGS, Scarce};
use super::{FullLen, LogFile};

/// The largest window, in bytes.
pub const WINDOW_BYTES_MAX: u64 = 8 << 20;
const WINDOW_BYTES_MIN: u64 = 256 << 10;
/// Shorter windows are not filled beforehand: a slow file would have pages written to the disk that it never uses.
const FILLED_WINDOW_BYTES_MIN: u64 = 1 << 20;
const PAGE: u64 = 4096;
/// How much is written by one call. More would need folios for which a full page cache must be compacted first: calls of 1 MiB and more spent up
/// to six times as much on that as on all else together.
const RUN_BYTES: u64 = 256 << 10;
/// Writes are padded to a multiple of this. Those of 16 KiB take half as long then, those of 128 KiB three quarters.
const FOLIO_BYTES: u64 = 128 << 10;
/// Not before so much was appended since the last cut, so that the padding of many slow files takes no memory to speak of. Nor so near to where
/// the file is full: it would be closed with a tail.
const UNPADDED_BYTES: u64 = 2 << 20;
/// As many parts may a call have (`IOV_MAX`).
const SLICES_MAX: usize = 1024;
/// A window that the append itself has to open is no longer than this, so that it is not kept waiting.
const INLINE_WINDOW_BYTES_MAX: u64 = 1 << 20;
/// From here on a write through the file is faster than through the map (`benches/` shows both).
const PWRITE_BYTES_MIN: usize = 64 << 10;
/// How much is allocated ahead of what is written together, as long as the file itself is as long.
const RESERVED_BYTES_MAX: u64 = 16 << 20;
/// So much of a preallocated tail is given back at a time while others may wait: a disk that discards it takes half a second for 1 GiB.
const TAIL_STEP_BYTES: u64 = 64 << 20;
/// Less than this is not worth a call.
const WRITTEN_BACK_BYTES_MIN: u64 = 2 << 20;
/// A file that is full after so many more calls of `write_back` is left to the sync that follows its closing: while a part of a file is
/// written back, whoever appends to it waits for the disk.
const CALLS_UNTIL_FULL: u64 = 2;
/// A file that was appended to less often than this since it was last cut is cold: a window would cost more than it saves. So it does where
/// single appends stand between those that are written together: what the window is filled with would only be written over.
const COLD_APPENDS: u32 = 8;

/// Appends to one file. There is one for a file at any time.
#[derive(Debug)]
pub struct Appender {
    file: Arc<LogFile>,
    end: u64,
    window: Option<Window>,
    next: Option<Window>,
    window_bytes: u64,
    /// No window reaches further.
    windows_end: u64,
    /// Whether there may be windows at all.
    has_windows: bool,
    /// While one of these is short, a file that has no window gets none: it would keep the file open, too.
    needs: [&'static Scarce; 2],
    /// From where on writes are padded; `None` where the file system has nothing of it.
    pads_from: Option<u64>,
    /// How far the last padding reached.
    padded: u64,
    /// Where the window begins that a job readies or has readied. From there on nothing is written before `settle`.
    asked: Option<u64>,
    ahead: Arc<Ahead>,
    /// How far disk space was allocated by `reserve`.
    reserved: u64,
    /// Whether it was tried to allocate all that the file will need.
    is_whole: bool,
    /// What lies before was handed to the disk.
    written_back: u64,
    /// Where the end was when `write_back` was called last.
    looked_at: Option<u64>,
    appends: u32,
    /// How many appends there were since the last one into reserved space.
    singles: u32,
    /// Whether the last append went through a window.
    by_window: bool,
    /// See [`Appender::take_truncated`].
    was_truncated: bool,
}

/// What an appender and its job share. The job holds the lock while it works: who waits for the lock waits for the window.
#[derive(Debug, Default)]
struct Ahead {
    stage: Mutex<Stage>,
}

#[derive(Debug, Default)]
enum Stage {
    /// Nothing is to be done; a job that comes late does nothing.
    #[default]
    Idle,
    /// The window from `start` to `end` is wanted.
    Asked { start: u64, end: u64 },
    /// Here it is.
    Made(Window),
}

impl Ahead {
    fn lock(&self) -> MutexGuard<'_, Stage> {
        self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `map.len()` bytes of the file from `start`, all of them allocated.
#[derive(Debug)]
struct Window {
    map: MmapMut,
    start: u64,
    _counted: Held,
}

impl Window {
    /// Allocates and maps the pages of `[from, end)`, in which nothing is written from `from` on.
    fn open(file: &LogFile, from: u64, end: u64) -> io::Result<Window> {
        let (start, whole) = (from / PAGE * PAGE, from.next_multiple_of(PAGE));
        let signed = |n: u64| i64::try_from(n).map_err(io::Error::other);
        // A hole would be a SIGBUS on a full disk, so running out of space must show here.
        posix_fallocate(file.file.as_fd(), signed(start)?, signed(end - start)?)?;
        let filled = FILLED_WINDOW_BYTES_MIN <= end - start;
        if filled {
            fill(file, whole, end)?;
        }
        let len = usize::try_from(end - start).map_err(io::Error::other)?;
        // SAFETY: the range was allocated above, so every byte of the map is in the file, however large pages are. It stays
        // there: the file is only shortened by `Appender::cut_tail_by`, which drops its windows before, the one that a job has made
        // included, and waits for a job that is at work. Nobody has a Rust reference into these bytes but this map; readers go through
        // `pread` and `sendfile` and stay below `end`, where nothing is written any more.
        let map = unsafe { MmapOptions::new().offset(start).len(len).map_mut(&file.file)? };
        if filled {
            let skipped = usize::try_from(whole - start).map_err(io::Error::other)?;
            // Only a hint: a page that was not mapped now is mapped by the append.
            let _ = map.advise_range(Advice::PopulateWrite, skipped, len - skipped);
        } else {
            // Otherwise the first fault reads ahead and zeroes the whole window, which a slow partition may never use.
            let _ = map.advise(Advice::Random);
        }
        Ok(Window { map, start, _counted: MAPPINGS.hold() })
    }

    fn end(&self) -> u64 {
        self.start + self.map.len() as u64
    }

    /// Copies as much of `bytes` to `at` as there is room for, and returns how much that was; `None` if the file no longer backs the window.
    fn put(&mut self, at: u64, bytes: &[u8]) -> Option<usize> {
        let at = usize::try_from(at - self.start).expect("a window is smaller than memory");
        let room = self.map.get_mut(at..).unwrap_or_default();
        let len = room.len().min(bytes.len());
        super::sigbus::guarded(room.as_ptr_range(), || room[..len].copy_from_slice(&bytes[..len])).then_some(len)
    }
}

/// How far windows reach in a file that is closed when it has about `bytes_max` bytes: the rest, less than one large write, goes past them.
fn windows_end_of(bytes_max: u64) -> u64 {
    bytes_max.saturating_sub(PWRITE_BYTES_MIN as u64) / PAGE * PAGE
}

/// Writes zeros into `[from, end)`.
fn fill(file: &LogFile, from: u64, end: u64) -> io::Result<()> {
    write_all_at(file, &mut zeros(end.saturating_sub(from)).collect::<Vec<_>>(), from).map(drop)
}

/// So many zeros.
fn zeros<'a>(bytes_len: u64) -> impl Iterator<Item = IoSlice<'a>> {
    static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
    let left = (1..=bytes_len).rev().step_by(ZEROS.len());
    left.map(|left| IoSlice::new(usize::try_from(left).ok().and_then(|left| ZEROS.get(..left)).unwrap_or(&ZEROS)))
}

/// Writes everything at `at` and returns where it ends.
fn write_all_at(file: &LogFile, slices: &mut [IoSlice<'_>], mut at: u64) -> io::Result<u64> {
    let mut left = slices;
    while left.iter().any(|slice| !slice.is_empty()) {
        let offset = i64::try_from(at).map_err(io::Error::other)?;
        // A folio lies where its length divides the position, so runs do.
        let mut room = usize::try_from((at + 1).next_multiple_of(RUN_BYTES) - at).map_err(io::Error::other)?;
        let run = left.iter().map_while(|slice| {
            let part = (0 < room).then(|| &slice[..slice.len().min(room)])?;
            room -= part.len();
            Some(IoSlice::new(part))
        });
        match pwritev(file.file.as_fd(), &run.take(SLICES_MAX).collect::<Vec<_>>(), offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => {
                at += n as u64;
                IoSlice::advance_slices(&mut left, n);
            }
            Err(nix::errno::Errno::EINTR) => (),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(at)
}

impl Appender {
    /// Appends to `file` behind its first `end` bytes; whatever stands there is written over. A file that is closed when it has about
    /// `bytes_max` bytes has no preallocated tail then: giving one back waits for a busy disk.
    pub fn new(file: Arc<LogFile>, end: u64, bytes_max: u64) -> Appender {
        let has_windows = !file.is_copied_on_write();
        let pads_from = (has_windows && file.has_large_folios()).then_some(end + UNPADDED_BYTES);
        Appender {
            file,
            has_windows,
            needs: [&MAPPINGS, &DESCRIPTORS],
            pads_from,
            padded: end,
            end,
            window: None,
            next: None,
            window_bytes: WINDOW_BYTES_MIN,
            windows_end: windows_end_of(bytes_max),
            asked: None,
            ahead: Arc::default(),
            reserved: end,
            is_whole: false,
            written_back: end,
            looked_at: None,
            appends: 0,
            singles: 0,
            by_window: false,
            was_truncated: false,
        }
    }

    /// The file is closed at another length than was said at first.
    pub fn set_bytes_max(&mut self, bytes_max: u64) {
        self.windows_end = windows_end_of(bytes_max);
    }

    /// The file.
    pub fn file(&self) -> &Arc<LogFile> {
        &self.file
    }

    /// Where the next append goes: all bytes before are published.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Whether the file was found truncated since the last call. Appends go on at their positions, behind a hole.
    pub(crate) fn take_truncated(&mut self) -> bool {
        std::mem::take(&mut self.was_truncated)
    }

    /// Looks for an external truncation. Must precede whatever extends the file, which would hide it.
    pub(crate) fn check_length(&mut self) {
        self.was_truncated |= self.file.is_shorter_than(self.end);
    }

    /// Whether the file may reach beyond its end: then [`Appender::cut_tail`] has something to do.
    pub fn has_tail(&self) -> bool {
        self.file.bytes_len().ok() != Some(self.end)
    }

    /// Whether it holds a window, and so memory and preallocated space.
    #[cfg(test)]
    pub fn has_window(&self) -> bool {
        self.window.is_some() || self.next.is_some() || self.asked.is_some()
    }

    /// Writes the parts behind each other and publishes them. After an error (a full disk, most likely) nothing was appended.
    pub fn append(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.append_somehow(parts, false)
    }

    /// The same where [`Appender::reserve`] has made room: nothing more is allocated.
    pub fn append_reserved(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.append_somehow(parts, true)
    }

    fn append_somehow(&mut self, parts: &[&[u8]], reserved: bool) -> io::Result<()> {
        let bytes_len: usize = parts.iter().map(|part| part.len()).sum();
        self.appends = self.appends.saturating_add(1);
        self.singles = if reserved { 0 } else { self.singles.saturating_add(1) };
        let end = self.end + bytes_len as u64;
        if self.asked.is_some_and(|asked| asked < end) {
            self.settle();
        }
        self.by_window = false;
        let is_cold = self.singles < COLD_APPENDS;
        let may_map = self.has_windows && (self.window.is_some() || !self.needs.iter().any(|scarce| scarce.are_short()));
        let written = if reserved || is_cold || !may_map || PWRITE_BYTES_MIN <= bytes_len || self.windows_end < end {
            self.append_pwrite(parts, end)
        } else {
            self.by_window = true;
            self.append_copy(parts)
        };
        if let Err(error) = written {
            // A whole batch could stand behind `end` now, which nobody was told of. Failing to cut is no further harm: the next append
            // writes over it, and the caller hears of the first error anyway.
            let _ = self.cut_tail();
            return Err(error);
        }
        self.end = end;
        Ok(())
    }

    /// Takes the window that a job has made, and waits for one that is being made; a job that has not begun finds nothing to do. From
    /// here on no job writes into the file.
    fn settle(&mut self) {
        if let Stage::Made(window) = std::mem::take(&mut *self.ahead.lock()) {
            self.next = Some(window);
        }
        self.asked = None;
    }

    /// Allocates disk space for the next `bytes_len` bytes: writing them does not fail for the lack of it. In steps, for each waits where the
    /// disk is busy; all other large writes leave it to the file system to find space when it writes the pages back.
    pub fn reserve(&mut self, bytes_len: u64) -> io::Result<()> {
        let end = self.end + bytes_len;
        if end <= self.reserved {
            return Ok(());
        }
        self.check_length();
        let signed = |n: u64| i64::try_from(n).map_err(io::Error::other);
        let (file, from) = (self.file.file.as_fd(), self.reserved.max(self.end));
        let ahead = if self.appends < COLD_APPENDS { 0 } else { self.end.min(RESERVED_BYTES_MAX) };
        let to = (end + ahead).min(self.windows_end).max(end);
        self.reserved = if self.file.allocate(FallocateFlags::empty(), from..to).is_ok() {
            to
        } else {
            posix_fallocate(file, signed(from)?, signed(end - from)?)?;
            end
        };
        Ok(())
    }

    /// Whether an append of so many bytes needs disk space to be allocated before; for others the file system finds it later.
    pub fn allocates_for(bytes_len: usize) -> bool {
        bytes_len < PWRITE_BYTES_MIN
    }

    /// Allocates all that the file will hold, as [`LogFile::allocate_whole`] does: one wait for the disk in place of many. It is tried once
    /// until the file is cut.
    pub fn reserve_whole(&mut self, full: FullLen) {
        if !self.is_whole {
            self.check_length();
        }
        if !std::mem::replace(&mut self.is_whole, true) && self.file.allocate_whole(self.reserved.max(self.end), full) {
            self.reserved = self.reserved.max(full.bytes_max);
        }
    }

    /// Writes parts that reach to `end`.
    fn append_pwrite(&mut self, parts: &[&[u8]], end: u64) -> io::Result<()> {
        self.check_length();
        let write = |padding_len| {
            let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|part| IoSlice::new(part)).chain(zeros(padding_len)).collect();
            write_all_at(&self.file, &mut slices, self.end)
        };
        // A disk may have room for the parts, and none for more.
        match self.padding_behind(end).map(write) {
            Some(Ok(padded)) => self.padded = padded,
            Some(Err(_)) | None => drop(write(0)?),
        }
        Ok(())
    }

    /// How many zeros follow a write that reaches to `end`, if any do.
    fn padding_behind(&self, end: u64) -> Option<u64> {
        let to = end.next_multiple_of(FOLIO_BYTES);
        let filled = [&self.window, &self.next].into_iter().flatten().map(Window::end).fold(self.padded, u64::max);
        let is_busy = self.pads_from? <= self.end;
        (is_busy && filled < end && to + (end - self.end) + UNPADDED_BYTES <= self.windows_end).then_some(to - end)
    }

    fn append_copy(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        let mut at = self.end;
        for part in parts {
            let mut rest = *part;
            while !rest.is_empty() {
                let Some(copied) = self.append_window(at)?.put(at, rest) else {
                    self.was_truncated = true;
                    self.cut_tail()?;
                    return self.append_pwrite(parts, self.end + parts.iter().map(|part| part.len() as u64).sum::<u64>());
                };
                rest = rest.get(copied..).unwrap_or_default();
                at += copied as u64;
            }
        }
        Ok(())
    }

    /// The window that holds the byte at `at`, from which on nothing is written yet. Each that no job had ready is twice as long as the
    /// one before: a busy file soon has few, and a job time enough.
    fn append_window(&mut self, at: u64) -> io::Result<&mut Window> {
        if self.window.as_ref().is_none_or(|window| window.end() <= at) {
            self.window = self.next.take_if(|next| next.start <= at && at < next.end());
            self.next = None;
        }
        if self.window.is_none() {
            self.check_length();
            let end = self.window_end(at, self.window_bytes.min(INLINE_WINDOW_BYTES_MAX));
            self.window = Some(Window::open(&self.file, at, end)?);
            self.window_bytes = (self.window_bytes * 2).min(WINDOW_BYTES_MAX);
        }
        Ok(self.window.as_mut().expect("opened above"))
    }

    /// Where a window of about `bytes_len` bytes from `start` on ends.
    fn window_end(&self, start: u64, bytes_len: u64) -> u64 {
        (start + bytes_len).next_multiple_of(RUN_BYTES).min(self.windows_end)
    }

    /// The next window, to be readied away from the append's thread; `None` while the present one has room enough, for a slow file, and
    /// while writes go past the window: what it is filled with would only be written over.
    pub fn prefault_job(&mut self) -> Option<PrefaultJob> {
        let window = self.window.as_ref()?;
        // A large write may have gone past the window.
        let room = window.end().checked_sub(self.end)?;
        if !self.by_window
            || self.asked.is_some()
            || self.next.is_some()
            || self.window_bytes < FILLED_WINDOW_BYTES_MIN
            || self.window_bytes / 2 < room
        {
            return None;
        }
        let start = window.end();
        let end = self.window_end(start, self.window_bytes);
        if end <= start {
            return None;
        }
        self.asked = Some(start);
        *self.ahead.lock() = Stage::Asked { start, end };
        Some(PrefaultJob { file: Arc::clone(&self.file), ahead: Arc::clone(&self.ahead) })
    }

    /// What was appended and not handed to the disk yet, to be called at regular intervals; `None` while that is little, or the file fills so
    /// fast that it is closed soon. The page that is being filled stays: the kernel would have to be asked again for each page that it is
    /// writing.
    pub fn write_back(&mut self) -> Option<WriteBack> {
        // How fast it fills is known from the second call on.
        let grown = self.end.saturating_sub(self.looked_at.replace(self.end)?);
        if 0 < grown && self.windows_end < self.end + CALLS_UNTIL_FULL * grown {
            return None;
        }
        let (from, end) = (self.written_back, self.end / RUN_BYTES * RUN_BYTES);
        let bytes_len = end.checked_sub(from).filter(|bytes_len| WRITTEN_BACK_BYTES_MIN <= *bytes_len)?;
        self.written_back = end;
        Some(WriteBack { file: Arc::clone(&self.file), from, bytes_len })
    }

    /// Gives back the windows and the preallocated tail. Appending goes on afterwards as with a cold file.
    pub fn cut_tail(&mut self) -> io::Result<()> {
        self.cut_tail_by(u64::MAX).map(drop)
    }

    /// The same for as much of the tail as goes quickly. Returns whether that was all of it.
    pub fn shorten_tail(&mut self) -> io::Result<bool> {
        self.cut_tail_by(TAIL_STEP_BYTES)
    }

    fn cut_tail_by(&mut self, bytes_max: u64) -> io::Result<bool> {
        self.settle();
        (self.window, self.next) = (None, None);
        (self.window_bytes, self.appends, self.singles) = (WINDOW_BYTES_MIN, 0, 0);
        (self.reserved, self.is_whole) = (self.end, false);
        (self.pads_from, self.padded) = (self.pads_from.map(|_| self.end + UNPADDED_BYTES), self.end);
        let bytes_len = self.file.bytes_len()?;
        self.was_truncated |= bytes_len < self.end;
        let left = bytes_len.saturating_sub(bytes_max).max(self.end);
        if left < bytes_len {
            self.file.set_bytes_len(left)?;
        }
        Ok(left == self.end)
    }

    /// Ends the file, which another one follows. The disk learns of its length first: after a power cut a file that is shorter than it was would
    /// look whole, and what it lacks like a gap in the log. A length that the disk knows shows what is missing as zeros. That holds
    /// on ext4 alone: XFS and btrfs would need a sync for it.
    pub fn seal(&mut self) -> io::Result<()> {
        self.cut_tail()?;
        let Some(last) = self.end.checked_sub(1) else { return Ok(()) };
        // This is what has ext4 note the length at once; with the bytes it comes only when these are written back.
        match posix_fallocate(self.file.file.as_fd(), i64::try_from(last).map_err(io::Error::other)?, 1).map_err(io::Error::from) {
            Err(error) if is_unsupported(&error) => Ok(()),
            noted => noted,
        }
    }
}

/// Published bytes that the disk may begin to write. Nobody waits for them: a stop, or the kernel's own limit on unwritten pages, has less
/// to wait for later.
#[derive(Debug)]
pub struct WriteBack {
    file: Arc<LogFile>,
    from: u64,
    bytes_len: u64,
}

impl WriteBack {
    /// Begins it, and returns while the disk is still at work. That something went wrong shows in the next sync.
    pub fn run(self) {
        let _ = self.file.start_write_back(self.from, self.bytes_len);
    }
}

impl Drop for Appender {
    /// A job that comes later must not lengthen a file that nobody appends to.
    fn drop(&mut self) {
        *self.ahead.lock() = Stage::Idle;
    }
}

/// Allocates, fills and maps the next window of a file. Run it away from any lock: it takes some milliseconds.
#[derive(Debug)]
pub struct PrefaultJob {
    file: Arc<LogFile>,
    ahead: Arc<Ahead>,
}

impl PrefaultJob {
    /// Does it, unless it is not wanted any more. A failure shows as no window: the append that needs one will see the error itself.
    pub fn run(self) {
        let mut stage = self.ahead.lock();
        if let Stage::Asked { start, end } = *stage {
            *stage = Window::open(&self.file, start, end).map_or(Stage::Idle, Stage::Made);
        }
    }
}
