//! Appends to a file: small writes are copied into a preallocated, mapped range called a window,
//! and large ones use `pwrite`.
//!
//! Preallocation and padding make the file longer than its data. The excess after `end` is called
//! the tail. A file is busy if it is appended to fast enough to use large windows, and cold until
//! it has had a few appends. A folio is a unit of the page cache.
//!
//! Two invariants hold: bytes below `end` are never rewritten, and a mapped file is never
//! truncated.
//!
//! Most of an append's cost is creating page cache pages. Touching a mapping costs a fault and file
//! system bookkeeping for every 4 KiB, whereas a long write lets the kernel use large folios. A
//! background job therefore fills a busy file's next window with zeros before it maps it. For the
//! same reason, a busy file's `pwrite` is padded with zeros, so that it does not start and end in
//! small folios. A sync writes those zeros to the disk, so they stay a small part of the data that
//! has come since the last one.
//!
//! A copy-on-write file system gets no windows. It allocates on every write despite preallocation,
//! so a full disk would raise SIGBUS.
#![allow(unsafe_code)]

#[cfg(test)]
mod tests;

use std::io::{self, IoSlice};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use memmap2::{Advice, MmapMut, MmapOptions};
use nix::sys::uio::pwritev;

use super::budget::{BudgetGuard, DESCRIPTORS, MAPPINGS, ResourceBudget};
use super::durable::{is_disk_full, is_unsupported};
use super::sys::{self, FileLength};
use super::{FullLen, LogFile};
use crate::host;

/// The bytes that this process has appended through memory maps.
pub static MAPPED_BYTES: AtomicU64 = AtomicU64::new(0);

/// The maximum size of a window, in bytes.
pub const WINDOW_BYTES_MAX: u64 = 8 << 20;
const WINDOW_BYTES_MIN: u64 = 256 << 10;
/// Smaller windows are not filled with zeros, because a slow file would write pages to disk that it
/// never uses.
const FILLED_WINDOW_BYTES_MIN: u64 = 1 << 20;
const PAGE: u64 = 4096;
/// The maximum size of one write call. Larger folios force the kernel to compact a full page cache:
/// with calls of 1 MiB or more, that took up to six times as long as everything else.
const RUN_BYTES: u64 = 256 << 10;
/// Writes are padded to a multiple of this. That halves the time of 16 KiB writes, and saves a
/// quarter for 128 KiB.
const FOLIO_BYTES: u64 = 128 << 10;
/// Padding starts only after this many bytes, so that many slow files waste no memory. It stops
/// this far from the file's maximum size, so that the closed file has no tail.
const UNPADDED_BYTES: u64 = 2 << 20;
/// The data since the last sync must be this many times as long as the zeros after it.
const DATA_PER_ZEROS: u64 = 8;
/// The maximum number of slices in one call (`IOV_MAX`).
const SLICES_MAX: usize = 1024;
/// The maximum size of a window that an append opens inline, which bounds its latency.
const INLINE_WINDOW_BYTES_MAX: u64 = 1 << 20;
/// From this size on, one `pwrite` costs less than the page faults of a mapping.
const PWRITE_BYTES_MIN: usize = 4 << 10;
/// From this size on, an append relies on delayed allocation.
const UNALLOCATED_BYTES_MIN: usize = 64 << 10;
/// The maximum space allocated ahead of buffered appends. It is also limited to the file's current
/// size.
const RESERVED_BYTES_MAX: u64 = 16 << 20;
/// How much of a preallocated tail is freed at a time under a lock. A disk with discard enabled
/// takes half a second per GiB.
const TAIL_STEP_BYTES: u64 = 64 << 20;
/// The minimum amount of data worth starting writeback for.
const WRITTEN_BACK_BYTES_MIN: u64 = 2 << 20;
/// A file that will be full within this many calls of `write_back` is left to the sync after it is
/// closed, because writeback blocks appends.
const CALLS_UNTIL_FULL_MIN: u64 = 2;
/// A window is used only after this many consecutive unbuffered appends. For fewer it costs more
/// than it saves, and buffered appends would only overwrite its zeros.
const COLD_APPENDS: u32 = 8;

/// The single writer of a file.
#[derive(Debug)]
pub struct Appender {
    file: Arc<LogFile>,
    end: u64,
    window: Option<Window>,
    next: Option<Window>,
    window_bytes: u64,
    /// No window extends past this position.
    windows_end: u64,
    /// Whether the file system allows windows.
    has_windows: bool,
    /// The budgets of mappings and of descriptors. While either is running low, a file without a
    /// window gets none, because a window needs a mapping and keeps the file open.
    budgets: [&'static ResourceBudget; 2],
    /// The position from which writes are padded, or `None` if the file system has no large folios.
    pads_from: Option<u64>,
    /// The value of `end` at the last sync, if there was one.
    synced_at: Option<u64>,
    /// The end position of the last padding.
    padded: u64,
    /// The start of the window requested from a [`PrefaultJob`]. Call `finish_prefault` before
    /// writing at or after it.
    requested_from: Option<u64>,
    prefault: Arc<PrefaultSlot>,
    /// The end position of the space that `reserve` has allocated.
    reserved: u64,
    /// [`Appender::preallocate`] does nothing before `end` reaches this position.
    preallocates_from: u64,
    /// Writeback was started for all bytes before this position.
    written_back: u64,
    /// The value of `end` at the last call of `write_back`.
    last_checked_end: Option<u64>,
    appends: u32,
    /// The number of appends since the last one into reserved space.
    unbuffered_appends: u32,
    /// Whether the last append used a window.
    used_window: bool,
    /// See [`Appender::take_truncated`].
    was_truncated: bool,
}

/// The state that an appender shares with its [`PrefaultJob`]. The job holds the lock while it
/// works, so locking waits for the window.
#[derive(Debug, Default)]
struct PrefaultSlot {
    state: Mutex<PrefaultState>,
}

#[derive(Debug, Default)]
enum PrefaultState {
    /// No window is requested. A late job does nothing.
    #[default]
    Idle,
    /// The window from `start` to `end` is requested.
    Requested { start: u64, end: u64 },
    /// The window is ready.
    Ready(Window),
}

impl PrefaultSlot {
    fn lock(&self) -> MutexGuard<'_, PrefaultState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A mapping of `map.len()` allocated bytes of the file, from position `start`.
#[derive(Debug)]
struct Window {
    map: MmapMut,
    start: u64,
    _counted: BudgetGuard,
}

impl Window {
    /// Allocates and maps the pages of `from..end`. The file must have no data at or after `from`.
    fn open(file: &LogFile, from: u64, end: u64) -> io::Result<Window> {
        let start = from / PAGE * PAGE;
        let whole = from.next_multiple_of(PAGE);
        // Writing to a hole on a full disk would raise SIGBUS, so allocate now and fail here.
        sys::allocate_or_write(&file.file, start..end)?;
        let filled = end - start >= FILLED_WINDOW_BYTES_MIN;
        if filled {
            fill(file, whole, end)?;
        }

        let len = usize::try_from(end - start).map_err(io::Error::other)?;
        // SAFETY: the range was allocated above, so every mapped byte is within the file, whatever
        // the page size. The file is shortened only by `Appender::cut_tail_by`, which first waits
        // for a running job and drops all windows. No other Rust reference to these bytes exists:
        // readers use `pread` and `sendfile`, and stay below `end`, which is never rewritten.
        let map = unsafe { MmapOptions::new().offset(start).len(len).map_mut(&file.file)? };
        if filled {
            let skipped = usize::try_from(whole - start).map_err(io::Error::other)?;
            // This is only a hint. The append faults in any page that it misses.
            sys::prefault(&map, skipped);
        } else {
            // Otherwise the first fault reads ahead and zeroes the whole window, which a slow
            // partition may never use.
            let _ = map.advise(Advice::Random);
        }
        Ok(Window { map, start, _counted: MAPPINGS.hold() })
    }

    fn end(&self) -> u64 {
        self.start + self.map.len() as u64
    }

    /// Copies as much of `bytes` as fits to file position `at`, and returns that length. Returns
    /// `None` if the file no longer backs the window.
    fn put(&mut self, at: u64, bytes: &[u8]) -> Option<usize> {
        let at = usize::try_from(at - self.start).expect("a window is smaller than memory");
        let space = self.map.get_mut(at..).unwrap_or_default();
        let len = space.len().min(bytes.len());
        let is_backed = super::sigbus::guarded(space.as_ptr_range(), || {
            space[..len].copy_from_slice(&bytes[..len]);
        });
        is_backed.then_some(len)
    }
}

/// Returns the end of the last window in a file of at most `bytes_max` bytes. The short remainder
/// is written with `pwrite`.
fn windows_end_of(bytes_max: u64) -> u64 {
    bytes_max.saturating_sub(UNALLOCATED_BYTES_MIN as u64) / PAGE * PAGE
}

/// Writes zeros into `[from, end)`.
fn fill(file: &LogFile, from: u64, end: u64) -> io::Result<()> {
    let mut slices: Vec<_> = zeros(end.saturating_sub(from)).collect();
    write_all_at(file, &mut slices, from)?;
    Ok(())
}

/// Returns slices with `bytes_len` zeros in total.
fn zeros<'a>(bytes_len: u64) -> impl Iterator<Item = IoSlice<'a>> {
    static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
    let left = (1..=bytes_len).rev().step_by(ZEROS.len());
    left.map(|left| {
        IoSlice::new(
            usize::try_from(left).ok().and_then(|left| ZEROS.get(..left)).unwrap_or(&ZEROS),
        )
    })
}

/// Writes all slices at position `at`, and returns the end position.
fn write_all_at(file: &LogFile, slices: &mut [IoSlice<'_>], mut at: u64) -> io::Result<u64> {
    let mut left = slices;
    while left.iter().any(|slice| !slice.is_empty()) {
        let offset = i64::try_from(at).map_err(io::Error::other)?;
        // Folios are aligned to their size, so align the writes too.
        let mut space =
            usize::try_from((at + 1).next_multiple_of(RUN_BYTES) - at).map_err(io::Error::other)?;
        let mut run = Vec::new();
        for slice in left.iter().take(SLICES_MAX) {
            if space == 0 {
                break;
            }
            let part = &slice[..slice.len().min(space)];
            space -= part.len();
            run.push(IoSlice::new(part));
        }

        match pwritev(file.file.as_fd(), &run, offset) {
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
    /// Creates an appender that writes after the first `end` bytes of `file`, overwriting anything
    /// there.
    ///
    /// `bytes_max` is the approximate size at which the file will be closed. Preallocation stops
    /// before it, because freeing a tail blocks on a busy disk.
    pub fn new(file: Arc<LogFile>, end: u64, bytes_max: u64) -> Appender {
        let has_windows = !sys::is_copied_on_write(&file.file);
        let pads_from =
            (has_windows && sys::has_large_folios(&file.file)).then_some(end + UNPADDED_BYTES);
        Appender {
            file,
            has_windows,
            budgets: [&MAPPINGS, &DESCRIPTORS],
            pads_from,
            synced_at: None,
            padded: end,
            end,
            window: None,
            next: None,
            window_bytes: WINDOW_BYTES_MIN,
            windows_end: windows_end_of(bytes_max),
            requested_from: None,
            prefault: Arc::default(),
            reserved: end,
            preallocates_from: 0,
            written_back: end,
            last_checked_end: None,
            appends: 0,
            unbuffered_appends: 0,
            used_window: false,
            was_truncated: false,
        }
    }

    /// Changes the size at which the file will be closed.
    pub fn set_bytes_max(&mut self, bytes_max: u64) {
        self.windows_end = windows_end_of(bytes_max);
    }

    /// Records that the file was synced, and so will probably be again.
    pub(crate) fn note_sync(&mut self) {
        self.synced_at = Some(self.end);
    }

    /// Returns how many zeros may be written after the data.
    fn zeros_max(&self) -> u64 {
        self.synced_at.map_or(u64::MAX, |at| (self.end - at) / DATA_PER_ZEROS)
    }

    /// Returns the size of the next window. One that is too small to be filled is always allowed.
    fn next_window_bytes(&self) -> u64 {
        self.window_bytes.min(self.zeros_max().max(FILLED_WINDOW_BYTES_MIN / 2))
    }

    /// Returns the file.
    pub fn file(&self) -> &Arc<LogFile> {
        &self.file
    }

    /// Returns the position of the next append. All bytes before it are readable.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Whether the file was found truncated since the last call. Appends continue at their
    /// positions, after a hole.
    pub(crate) fn take_truncated(&mut self) -> bool {
        std::mem::take(&mut self.was_truncated)
    }

    /// Looks for an external truncation. Must precede whatever extends the file, which would hide
    /// it.
    pub(crate) fn check_length(&mut self) {
        if self.file.is_shorter_than(self.end) {
            self.was_truncated = true;
        }
    }

    /// Returns whether the file may be longer than [`Appender::end`], so that
    /// [`Appender::truncate_tail`] has work to do.
    pub fn has_tail(&self) -> bool {
        self.file.bytes_len().ok() != Some(self.end)
    }

    /// Returns the length of the tail, or 0 if it is unknown.
    pub fn tail_bytes(&self) -> u64 {
        self.file.bytes_len().map_or(0, |bytes_len| bytes_len.saturating_sub(self.end))
    }

    /// Returns whether a window is mapped or requested.
    #[cfg(test)]
    pub fn has_window(&self) -> bool {
        self.window.is_some() || self.next.is_some() || self.requested_from.is_some()
    }

    /// Appends the concatenated `parts`. After an error, usually a full disk, nothing was appended.
    pub fn append(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.append_parts(parts, false)
    }

    /// Like [`Appender::append`], for space that [`Appender::reserve`] has already allocated.
    pub fn append_reserved(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.append_parts(parts, true)
    }

    fn append_parts(&mut self, parts: &[&[u8]], reserved: bool) -> io::Result<()> {
        if !reserved {
            host::disk::check_space()?;
        }
        let bytes_len: usize = parts.iter().map(|part| part.len()).sum();
        self.appends = self.appends.saturating_add(1);
        self.unbuffered_appends =
            if reserved { 0 } else { self.unbuffered_appends.saturating_add(1) };
        let end = self.end + bytes_len as u64;
        if self.requested_from.is_some_and(|requested_from| end > requested_from) {
            self.finish_prefault();
        }

        self.used_window = false;
        let is_cold = self.unbuffered_appends < COLD_APPENDS;
        let may_map = self.has_windows
            && (self.window.is_some() || !self.budgets.iter().any(|budget| budget.are_short()));
        let written = if reserved
            || is_cold
            || !may_map
            || bytes_len >= PWRITE_BYTES_MIN
            || end > self.windows_end
        {
            self.append_pwrite(parts, end)
        } else {
            self.used_window = true;
            self.append_copy(parts, end)
        };

        if let Err(error) = written {
            // A complete but unacknowledged batch may now follow `end`, so remove it. If that fails
            // too, the next append overwrites it.
            let _ = self.truncate_tail();
            return Err(error);
        }
        self.end = end;
        Ok(())
    }

    /// Takes the window from a finished job, waits for a running job, or cancels a pending one. No
    /// job writes to the file afterwards.
    fn finish_prefault(&mut self) {
        if let PrefaultState::Ready(window) = std::mem::take(&mut *self.prefault.lock()) {
            self.next = Some(window);
        }
        self.requested_from = None;
    }

    /// Allocates disk space for the next `bytes_len` bytes, so that writing them cannot fail on a
    /// full disk.
    ///
    /// It allocates ahead in large steps, because each call blocks on a busy disk. Other large
    /// writes rely on delayed allocation.
    pub fn reserve(&mut self, bytes_len: u64) -> io::Result<()> {
        let end = self.end + bytes_len;
        if end <= self.reserved {
            return Ok(());
        }
        host::disk::check_space()?;
        self.check_length();
        let from = self.reserved.max(self.end);
        let ahead = if self.appends < COLD_APPENDS { 0 } else { self.end.min(RESERVED_BYTES_MAX) };
        let ahead = if ahead == 0 { 0 } else { ahead.min(self.file.ahead_bytes_max()) };
        let to = (end + ahead).min(self.windows_end).max(end);
        let extended = self.file.allocate(FileLength::Extend, from..to);
        if extended.is_ok() {
            self.reserved = to;
            return Ok(());
        }

        match sys::allocate_or_write(&self.file.file, from..end) {
            // The append follows at once, so it overwrites the zeros in the page cache and needs no
            // further space.
            Err(error) if is_unsupported(&error) => fill(&self.file, from, end)?,
            allocated => allocated?,
        }
        self.reserved = end;
        Ok(())
    }

    /// Returns whether an append of this size allocates its space in advance. Larger ones rely on
    /// delayed allocation.
    pub fn allocates_for(bytes_len: usize) -> bool {
        bytes_len < UNALLOCATED_BYTES_MIN
    }

    /// Once the allocated space runs low, allocates up to `bytes_len` bytes after the data with
    /// [`LogFile::preallocate`]. That blocks a few times for a whole file instead of many times.
    pub fn preallocate(&mut self, bytes_len: u64, full: FullLen) {
        if self.end < self.preallocates_from {
            return;
        }
        self.check_length();
        let end = self.file.preallocate(self.end, bytes_len, full);
        self.reserved = self.reserved.max(end);
        self.preallocates_from = if end >= full.bytes_max {
            u64::MAX
        } else {
            end.saturating_sub(WINDOW_BYTES_MAX).max(self.end + WINDOW_BYTES_MAX)
        };
    }

    /// Writes `parts`, which end at position `end`, and any padding.
    fn append_pwrite(&mut self, parts: &[&[u8]], end: u64) -> io::Result<()> {
        self.check_length();
        let write = |padding_len| {
            let mut slices: Vec<IoSlice<'_>> =
                parts.iter().map(|part| IoSlice::new(part)).chain(zeros(padding_len)).collect();
            write_all_at(&self.file, &mut slices, self.end)
        };
        // The disk may have space for the parts but not for the padding.
        if let Some(padding_len) = self.padding_after(end) {
            let written = write(padding_len);
            if let Ok(padded) = written {
                self.padded = padded;
                return Ok(());
            }
        }
        write(0)?;
        Ok(())
    }

    /// Returns the number of zeros to write after position `end`, or `None` for no padding.
    fn padding_after(&self, end: u64) -> Option<u64> {
        let to = end.next_multiple_of(FOLIO_BYTES);
        let filled = [&self.window, &self.next]
            .into_iter()
            .flatten()
            .map(Window::end)
            .fold(self.padded, u64::max);
        let is_busy = self.end >= self.pads_from? && self.zeros_max() >= FOLIO_BYTES;
        (is_busy && filled < end && to + (end - self.end) + UNPADDED_BYTES <= self.windows_end)
            .then_some(to - end)
    }

    /// Copies `parts`, which end at position `end`, into windows. Uses `pwrite` if the disk has no
    /// space for a window, or if the file was truncated under one.
    fn append_copy(&mut self, parts: &[&[u8]], end: u64) -> io::Result<()> {
        let mut at = self.end;
        for part in parts {
            let mut rest = *part;
            while !rest.is_empty() {
                let copied = match self.window_at(at) {
                    Ok(window) => window.put(at, rest),
                    Err(error) if is_disk_full(&error) => return self.append_unmapped(parts, end),
                    Err(error) => return Err(error),
                };
                let Some(copied) = copied else {
                    self.was_truncated = true;
                    return self.append_unmapped(parts, end);
                };
                rest = rest.get(copied..).unwrap_or_default();
                at += copied as u64;
            }
        }
        MAPPED_BYTES.fetch_add(end - self.end, Ordering::Relaxed);
        Ok(())
    }

    fn append_unmapped(&mut self, parts: &[&[u8]], end: u64) -> io::Result<()> {
        self.truncate_tail()?;
        self.append_pwrite(parts, end)
    }

    /// Returns the window that contains position `at`, at and after which nothing is written yet.
    ///
    /// Each window that must be opened inline doubles the window size. A busy file soon needs few,
    /// which gives the job enough time.
    fn window_at(&mut self, at: u64) -> io::Result<&mut Window> {
        if self.window.as_ref().is_none_or(|window| window.end() <= at) {
            self.window = self.next.take_if(|next| next.start <= at && at < next.end());
            self.next = None;
        }
        if self.window.is_none() {
            self.check_length();
            let allowed = self.file.ahead_bytes_max();
            if allowed < WINDOW_BYTES_MIN {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let bytes_len = self.next_window_bytes().min(INLINE_WINDOW_BYTES_MAX).min(allowed);
            let end = self.window_end(at, bytes_len);
            self.window = Some(Window::open(&self.file, at, end)?);
            self.window_bytes = (self.window_bytes * 2).min(WINDOW_BYTES_MAX);
        }
        Ok(self.window.as_mut().expect("opened above"))
    }

    /// Returns the aligned end of a window of about `bytes_len` bytes from `start`.
    fn window_end(&self, start: u64, bytes_len: u64) -> u64 {
        (start + bytes_len).next_multiple_of(RUN_BYTES).min(self.windows_end)
    }

    /// Returns a job that prepares the next window on another thread.
    ///
    /// Returns `None` if the current window has enough space, if the file is slow, or if appends
    /// bypass the window and would only overwrite its zeros.
    pub fn prefault_job(&mut self) -> Option<PrefaultJob> {
        let window = self.window.as_ref()?;
        // A large write may have gone past the window.
        let space = window.end().checked_sub(self.end)?;
        if !self.used_window
            || self.requested_from.is_some()
            || self.next.is_some()
            || self.next_window_bytes() < FILLED_WINDOW_BYTES_MIN
            || space > self.next_window_bytes() / 2
        {
            return None;
        }
        let start = window.end();
        self.window_bytes = self.window_bytes.min(self.file.ahead_bytes_max());
        self.window_bytes = self.window_bytes.max(WINDOW_BYTES_MIN);
        let end = self.window_end(start, self.next_window_bytes());
        if end <= start || self.window_bytes < FILLED_WINDOW_BYTES_MIN {
            return None;
        }
        self.requested_from = Some(start);
        *self.prefault.lock() = PrefaultState::Requested { start, end };
        Some(PrefaultJob { file: Arc::clone(&self.file), slot: Arc::clone(&self.prefault) })
    }

    /// Returns a job that starts writeback of the new data. Call it at regular intervals.
    ///
    /// Returns `None` if there is little data, or if the file will be closed soon. The pages being
    /// filled are left out, because writing to a page under writeback faults again.
    pub fn write_back(&mut self) -> Option<WriteBack> {
        // The fill rate is known from the second call on.
        let previous_end = self.last_checked_end.replace(self.end)?;
        let grown = self.end.saturating_sub(previous_end);
        if grown > 0 && self.end + CALLS_UNTIL_FULL_MIN * grown > self.windows_end {
            return None;
        }
        let from = self.written_back;
        let end = self.end / RUN_BYTES * RUN_BYTES;
        let bytes_len =
            end.checked_sub(from).filter(|bytes_len| *bytes_len >= WRITTEN_BACK_BYTES_MIN)?;
        self.written_back = end;
        Some(WriteBack { file: Arc::clone(&self.file), from, bytes_len })
    }

    /// Releases the windows and frees the preallocated tail. Later appends start as on a newly
    /// opened file.
    pub fn truncate_tail(&mut self) -> io::Result<()> {
        self.cut_tail_by(u64::MAX).map(drop)
    }

    /// Like [`Appender::truncate_tail`], but frees only as much as is quick to free. Returns
    /// whether the whole tail is gone.
    pub fn shorten_tail(&mut self) -> io::Result<bool> {
        self.cut_tail_by(TAIL_STEP_BYTES)
    }

    fn cut_tail_by(&mut self, bytes_max: u64) -> io::Result<bool> {
        self.finish_prefault();
        self.window = None;
        self.next = None;
        self.window_bytes = WINDOW_BYTES_MIN;
        self.appends = 0;
        self.unbuffered_appends = 0;
        self.reserved = self.end;
        self.preallocates_from = 0;
        self.pads_from = self.pads_from.map(|_| self.end + UNPADDED_BYTES);
        self.padded = self.end;

        let bytes_len = self.file.bytes_len()?;
        self.was_truncated |= bytes_len < self.end;
        let left = bytes_len.saturating_sub(bytes_max).max(self.end);
        if left < bytes_len {
            self.file.set_bytes_len(left)?;
        }
        Ok(left == self.end)
    }

    /// Finishes the file before the next segment is created, and tries to persist its length.
    ///
    /// After a power loss, a shortened file would look complete, and its missing records like a
    /// compaction gap. With the length persisted they show as zeros. This works only on ext4. XFS
    /// and btrfs would need a sync.
    pub fn seal(&mut self) -> io::Result<()> {
        self.truncate_tail()?;
        let Some(last) = self.end.checked_sub(1) else { return Ok(()) };
        // Allocating the last byte makes ext4 journal the length now instead of at writeback.
        match sys::allocate_or_write(&self.file.file, last..self.end) {
            Err(error) if is_unsupported(&error) => Ok(()),
            result => result,
        }
    }
}

/// A range of appended bytes whose writeback can start. Starting early shortens a later shutdown,
/// or a stall at the kernel's dirty page limit.
#[derive(Debug)]
pub struct WriteBack {
    file: Arc<LogFile>,
    from: u64,
    bytes_len: u64,
}

impl WriteBack {
    /// Starts the writeback without waiting for it. The next sync reports any error.
    pub fn run(self) {
        let _ = self.file.start_write_back(self.from, self.bytes_len);
    }
}

impl Drop for Appender {
    /// Cancels a pending job, which must not extend a file that has no appender.
    fn drop(&mut self) {
        *self.prefault.lock() = PrefaultState::Idle;
    }
}

/// Allocates, fills and maps a file's next window. Run it without any lock, because it takes
/// several milliseconds.
#[derive(Debug)]
pub struct PrefaultJob {
    file: Arc<LogFile>,
    slot: Arc<PrefaultSlot>,
}

impl PrefaultJob {
    /// Prepares the window unless the request was cancelled. After a failure, the append that needs
    /// the window retries and reports the error.
    pub fn run(self) {
        let mut state = self.slot.lock();
        if let PrefaultState::Requested { start, end } = *state {
            *state = Window::open(&self.file, start, end)
                .map_or(PrefaultState::Idle, PrefaultState::Ready);
        }
    }
}
