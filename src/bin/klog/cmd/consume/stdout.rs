//! Tracks how many bytes the process on the other end of stdout has read, so that a group commits
//! only those records.
//!
//! ```text
//! record → buffer → write(2) → pipe → reader
//!                            └ written └ read
//! ```
//!
//! The kernel reports how many bytes are still in the pipe. The first records go through the pipe
//! one at a time, each after the previous one was read, so `| head -2` consumes two records instead
//! of a full pipe. After that, the amount per flush (the step) grows while the reader keeps up. It
//! stays small for a slow reader, because a rebalance has to wait for the data in flight. A fast
//! reader that slows down has at most one large step and one full pipe ahead of it.
//!
//! Some parents, such as Node.js, connect stdout to a socket. The kernel discards a socket's data
//! when its reader closes it, so an empty socket proves a read only while the reader is still
//! connected.
//!
//! macOS cannot measure sockets and named pipes. A record then counts as read only once more than a
//! full pipe was written after it.
//!
//! A file is synced before its records are committed.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::{Duration, Instant};

use klog::internal::os::{is_unsupported, sync_dir, sys};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::pipeline::Pipeline;
use crate::output::{is_peer_closed, stdout_error};

/// The largest step. The buffer is always flushed at this size.
const FLUSH_BYTES: usize = 256 << 10;
/// How many records go through a pipe one at a time.
const SINGLE_STEP_RECORDS: u64 = 1000;
/// How long to spin before sleeping. A waiting reader reads within this time, which is shorter than
/// the shortest sleep.
const SPIN_TIME: Duration = Duration::from_micros(50);
/// A step that is read within this time doubles the next one.
const FAST_STEP: Duration = Duration::from_millis(20);
/// After a step that takes longer than this, the next one shrinks to what the reader can read in
/// this time.
const SLOW_STEP: Duration = Duration::from_millis(200);
/// The largest pipe capacity (Linux's `fs.pipe-max-size`), which also exceeds a socket's. Anything
/// written earlier has been read.
const PIPE_BYTES_MAX: usize = 1 << 20;
/// How long [`TrackedStdout::close`] waits for the reader.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why records count as read late, and how to avoid it.
pub const UNMEASURABLE: &str = "this system cannot tell how much of a socket or named pipe was \
     read; pipe the output through 'cat'";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileKind {
    Pipe,
    Socket,
    /// Written data counts as read, here and in `Other`.
    Regular,
    /// A terminal or another device.
    Other,
}

impl FileKind {
    fn has_reader(self) -> bool {
        matches!(self, FileKind::Pipe | FileKind::Socket)
    }

    /// Returns the number of unread bytes, or `None` if the system cannot tell. For a socket, only
    /// zero or non-zero is meaningful.
    fn unread(self, file: &File) -> Option<u64> {
        match self {
            FileKind::Pipe => sys::unread_pipe_bytes(file),
            FileKind::Socket => sys::unsent_bytes(file).ok(),
            FileKind::Regular | FileKind::Other => Some(0),
        }
    }
}

/// When a flush is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushUntil {
    /// When the buffer is written. While steps are small, the flush also waits for the reader.
    Written,
    /// When the reader has read the buffer. Unless reads are tracked, this is the same as `Written`.
    Read,
}

/// How far a flush got before its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushProgress {
    Complete,
    Partial,
    Stalled,
}

/// How many bytes are known to be read.
#[derive(Clone, Copy, Debug)]
pub struct ReadLen {
    pub all: u64,
    /// The reader has come back for more after these.
    pub before_last_read: u64,
}

/// What a regular file needs before the next commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SyncState {
    /// The file's directory entry may be new.
    Never,
    Clean,
    Dirty,
    /// The contents of the disk are unknown, so a sync is not retried.
    Failed,
}

/// Buffered stdout that knows how much of it was written and read.
pub struct TrackedStdout {
    file: File,
    kind: FileKind,
    /// [`FileKind::unread`], except in tests.
    measure: fn(FileKind, &File) -> Option<u64>,
    /// Whether `measure` works while the reader is connected.
    is_measurable: bool,
    buffer: Vec<u8>,
    /// The length of the buffer's prefix that is already written.
    buffer_written: usize,
    /// The buffer size that triggers a flush.
    step_bytes: usize,
    /// Whether the file supports writes that do not block.
    has_nowait: bool,
    /// The total bytes written.
    written: u64,
    /// How many of those are known to be read. Other processes may write to the same pipe, so it
    /// can hold more than the difference.
    read_len: u64,
    /// The total bytes written when the pipe was last seen empty.
    drained_len: u64,
    /// The reader has come back for more after these bytes, so they precede its last read.
    before_last_read_len: u64,
    /// Where the records end that go through the pipe one at a time.
    single_steps_len: u64,
    records: u64,
    /// Whether reads matter, as they do in a group.
    tracks_reads: bool,
    pipeline: Pipeline,
    sync_state: SyncState,
}

impl TrackedStdout {
    pub fn open(tracks_reads: bool) -> io::Result<TrackedStdout> {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let kind = match file.metadata()?.file_type() {
            file_type if file_type.is_fifo() => FileKind::Pipe,
            file_type if file_type.is_socket() => FileKind::Socket,
            file_type if file_type.is_file() => FileKind::Regular,
            _ => FileKind::Other,
        };
        Ok(TrackedStdout::new(file, kind, tracks_reads, FileKind::unread))
    }

    fn new(
        file: File,
        kind: FileKind,
        tracks_reads: bool,
        measure: fn(FileKind, &File) -> Option<u64>,
    ) -> TrackedStdout {
        let is_measurable = measure(kind, &file).is_some() || is_peer_closed(&file);
        TrackedStdout {
            file,
            kind,
            measure,
            is_measurable,
            buffer: Vec::with_capacity(FLUSH_BYTES * 2),
            buffer_written: 0,
            step_bytes: if tracks_reads && is_measurable && kind.has_reader() {
                1
            } else {
                FLUSH_BYTES
            },
            has_nowait: kind.has_reader(),
            written: 0,
            read_len: 0,
            drained_len: 0,
            before_last_read_len: 0,
            single_steps_len: 0,
            records: 0,
            tracks_reads,
            pipeline: Pipeline::default(),
            sync_state: SyncState::Never,
        }
    }

    /// Returns whether the system reports what the reader has read. If not, see [`UNMEASURABLE`].
    pub fn is_measurable(&self) -> bool {
        self.is_measurable
    }

    /// Returns the buffer to append the next record to.
    #[inline]
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Marks the end of a record in the buffer. Returns whether a flush is due.
    #[inline]
    pub fn end_record(&mut self) -> bool {
        self.records += 1;
        if self.records <= SINGLE_STEP_RECORDS && self.is_measurable {
            self.single_steps_len = self.total_len();
        }
        self.buffer.len() >= self.step_bytes
    }

    /// Returns the number of bytes that are not yet written.
    pub fn buffered_len(&self) -> usize {
        self.buffer.len() - self.buffer_written
    }

    /// Returns the number of bytes of all records so far.
    pub fn total_len(&self) -> u64 {
        self.written + self.buffered_len() as u64
    }

    /// Measures how much the reader has read.
    pub fn read(&mut self) -> ReadLen {
        self.update_read();
        ReadLen { all: self.read_len, before_last_read: self.before_last_read_len }
    }

    /// Returns whether the reader has never got more than one record at a time.
    pub fn was_read_one_by_one(&self) -> bool {
        self.read_len <= self.single_steps_len
    }

    /// Returns whether there is a reader that could exit with records left in its buffer.
    pub fn may_buffer_records(&self) -> bool {
        self.kind.has_reader() && !self.was_read_one_by_one()
    }

    /// Returns whether the reader's exit can be awaited.
    pub fn knows_reader(&self) -> bool {
        !self.pipeline.is_empty()
    }

    /// Writes the buffer and waits up to `wait` for the reader. Fails with `BrokenPipe` if the
    /// reader has exited.
    pub fn flush(&mut self, until: FlushUntil, wait: Duration) -> io::Result<FlushProgress> {
        let deadline = Instant::now() + wait;
        self.update_read();
        let before = (self.written, self.unread());
        let waits_for_read = self.tracks_reads
            && self.is_measurable
            && (until == FlushUntil::Read || self.step_bytes < FLUSH_BYTES);
        // A reader can exit as soon as it has its first record.
        if self.written == 0 && self.buffered_len() > 0 {
            self.discover_pipeline();
        }
        let mut is_complete = self.write_until(deadline)?;
        if is_complete && waits_for_read {
            is_complete = self.wait_until_read(deadline)?;
        }
        if is_complete {
            return Ok(FlushProgress::Complete);
        }
        Ok(if before == (self.written, self.unread()) {
            FlushProgress::Stalled
        } else {
            FlushProgress::Partial
        })
    }

    /// Adapts the step to the time that the last flush of `bytes_len` bytes took.
    pub fn adjust_step(&mut self, bytes_len: usize, elapsed: Duration) {
        if !self.tracks_reads || !self.kind.has_reader() || self.records < SINGLE_STEP_RECORDS {
            return;
        }
        if elapsed > SLOW_STEP {
            self.step_bytes = ((bytes_len as f64 * SLOW_STEP.div_duration_f64(elapsed)) as usize)
                .clamp(1, self.step_bytes);
        } else if elapsed < FAST_STEP && self.step_bytes <= bytes_len {
            self.step_bytes = (bytes_len * 2).min(FLUSH_BYTES);
        }
    }

    /// Flushes the rest with a short timeout. Fails if some of it could not be written, which may
    /// truncate a record.
    pub fn close(&mut self) -> io::Result<()> {
        if self.buffered_len() > 0 && self.kind == FileKind::Pipe {
            // If the pipe cannot grow, the reader may still drain it in time.
            sys::grow_pipe(&self.file, PIPE_BYTES_MAX);
        }
        self.flush(FlushUntil::Read, CLOSE_TIMEOUT)?;
        match self.buffered_len() {
            0 => Ok(()),
            _ => Err(stdout_error(io::Error::new(
                io::ErrorKind::TimedOut,
                "stopped waiting for the reader; the last record may be truncated",
            ))),
        }
    }

    /// Ends the input of the processes that read stdout, if there are any, and returns them. No
    /// further record counts as read.
    pub fn hang_up(&mut self) -> Pipeline {
        self.update_read();
        self.discover_pipeline();
        if self.knows_reader()
            && let Ok(null) = File::options().write(true).open("/dev/null")
        {
            // If this fails, the pipe keeps a writer, and the caller does not wait for long.
            let _ = self.pipeline.close_input();
            self.file = null;
            self.measure = |_, _| None;
        }
        std::mem::take(&mut self.pipeline)
    }

    fn discover_pipeline(&mut self) {
        if self.tracks_reads && self.kind == FileKind::Pipe {
            self.pipeline.discover();
        }
    }

    /// Notes that stdout has changed since the last sync, possibly in another process.
    pub fn note_write(&mut self) {
        if self.sync_state == SyncState::Clean {
            self.sync_state = SyncState::Dirty;
        }
    }

    /// Makes the records that count as read durable, if stdout is a regular file.
    pub fn sync(&mut self) -> io::Result<()> {
        let synced = match self.sync_state {
            _ if self.kind != FileKind::Regular => return Ok(()),
            SyncState::Clean => return Ok(()),
            SyncState::Failed => Err(io::Error::other("an earlier sync failed")),
            SyncState::Dirty => self.file.sync_data(),
            SyncState::Never => {
                if let Some(directory) = sys::path_of(&self.file).as_deref().and_then(Path::parent)
                {
                    // The directory may be unreadable.
                    let _ = sync_dir(directory);
                }
                self.file.sync_data()
            }
        };
        match synced {
            Err(error) if !is_unsupported(&error) => {
                self.sync_state = SyncState::Failed;
                Err(stdout_error(error))
            }
            Ok(()) | Err(_) => {
                self.sync_state = SyncState::Clean;
                Ok(())
            }
        }
    }

    /// Returns whether a live reader may still read more than [`TrackedStdout::read`] reports.
    pub fn has_unread(&mut self) -> bool {
        let is_all_read = self.update_read();
        !is_all_read && !self.is_reader_closed()
    }

    /// Returns whether the whole buffer was written before the deadline.
    fn write_until(&mut self, deadline: Instant) -> io::Result<bool> {
        while self.buffered_len() > 0 {
            let rest = &self.buffer[self.buffer_written..];
            let written = if self.has_nowait {
                sys::write_without_blocking(&self.file, rest)
            } else {
                rustix::io::write(&self.file, rest)
            };
            match written {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => {
                    self.buffer_written += count;
                    self.written += count as u64;
                    self.note_write();
                }
                Err(Errno::OPNOTSUPP | Errno::NOSYS) if self.has_nowait => self.has_nowait = false,
                Err(Errno::AGAIN | Errno::INTR) => (),
                Err(error) => return Err(stdout_error(error.into())),
            }

            if self.buffered_len() > 0 {
                let Some(remaining) = deadline.checked_duration_since(Instant::now()) else {
                    return Ok(false);
                };
                // The next write reports any error.
                let _ = poll(
                    &mut [PollFd::new(&self.file, PollFlags::OUT)],
                    Timespec::try_from(remaining).ok().as_ref(),
                );
            }
        }

        self.buffer.clear();
        self.buffer_written = 0;
        Ok(true)
    }

    fn unread(&self) -> Option<u64> {
        (self.measure)(self.kind, &self.file)
    }

    pub fn is_reader_closed(&self) -> bool {
        self.kind.has_reader() && is_peer_closed(&self.file)
    }

    /// Advances the read position. Returns whether everything written has been read.
    fn update_read(&mut self) -> bool {
        let unread = self.unread();
        // Race: closing a socket also empties it, so check that the reader is still connected after
        // the socket was seen empty.
        let exact = unread.filter(|unread| {
            self.kind != FileKind::Socket || *unread == 0 && !self.is_reader_closed()
        });
        let is_first_read = self.read_len == 0;
        self.read_len =
            self.read_len.max(self.written.saturating_sub(exact.unwrap_or(PIPE_BYTES_MAX as u64)));
        // The shell may have been slower to start the reader than klog was to write.
        if is_first_read && self.read_len > 0 {
            self.discover_pipeline();
        }

        // One read takes no more than the pipe holds, and nothing from before it was last empty.
        if self.read_len > self.drained_len {
            self.before_last_read_len =
                self.drained_len.max(self.read_len.saturating_sub(PIPE_BYTES_MAX as u64));
        }
        if self.read_len == self.written {
            self.drained_len = self.written;
        }
        unread == Some(0) || self.read_len == self.written
    }

    /// Returns whether the reader read everything before the deadline.
    fn wait_until_read(&mut self, deadline: Instant) -> io::Result<bool> {
        let started = Instant::now();
        let mut wait = SPIN_TIME;
        loop {
            let is_closed = self.is_reader_closed();
            let is_all_read = self.update_read();
            if is_all_read {
                return Ok(true);
            }
            if is_closed {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }

            // There is no event for a pipe becoming empty, so poll.
            if started.elapsed() < SPIN_TIME {
                std::thread::yield_now();
            } else {
                std::thread::sleep(wait);
                wait = (wait * 2).min(Duration::from_millis(5));
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::{PipeReader, Read as _};
    use std::os::fd::OwnedFd;

    use super::*;

    const LONG: Duration = Duration::from_secs(50);

    fn tracked(writer: impl Into<OwnedFd>, kind: FileKind) -> TrackedStdout {
        TrackedStdout::new(File::from(writer.into()), kind, true, FileKind::unread)
    }

    fn pipe() -> (PipeReader, TrackedStdout) {
        let (reader, writer) = io::pipe().unwrap();
        (reader, tracked(writer, FileKind::Pipe))
    }

    impl TrackedStdout {
        fn try_write(&mut self, record: &[u8]) -> Result<FlushProgress, io::ErrorKind> {
            self.buffer().extend_from_slice(record);
            self.end_record();
            self.flush(FlushUntil::Written, Duration::ZERO).map_err(|error| error.kind())
        }
    }

    #[test]
    fn written_bytes_count_only_once_they_are_read() {
        let (mut reader, mut stdout) = pipe();
        assert_eq!(stdout.try_write(b"a\n"), Ok(FlushProgress::Partial));
        assert_eq!(stdout.try_write(b""), Ok(FlushProgress::Stalled));
        assert_eq!(stdout.read().all, 0);
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(stdout.read().all, 2);
        stdout.try_write(b"b\n").unwrap();
        reader.read_exact(&mut [0; 2]).unwrap();
        assert!(matches!(stdout.read(), ReadLen { all: 4, before_last_read: 2 }));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn bytes_left_in_a_closed_pipe_are_not_read() {
        let (mut reader, mut stdout) = pipe();
        stdout.try_write(&[0; 12]).unwrap();
        reader.read_exact(&mut [0; 7]).unwrap();
        drop(reader);
        assert_eq!(stdout.read().all, 7);
        assert_eq!(stdout.try_write(b"more\n"), Err(io::ErrorKind::BrokenPipe));
        assert_eq!(stdout.read().all, 7);
    }

    /// Node.js connects the stdout of its children to a socket.
    #[cfg(target_os = "linux")]
    #[test]
    fn bytes_left_in_a_closed_socket_are_not_read() {
        let (mut reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
        let mut stdout = tracked(writer, FileKind::Socket);
        for (taken_len, read_len) in [(0, 0), (3, 3), (2, 3)] {
            reader.read_exact(&mut vec![0; taken_len]).unwrap();
            stdout.try_write(b"ab\n").unwrap();
            assert_eq!(stdout.read().all, read_len);
        }
        drop(reader);
        assert!(stdout.is_reader_closed());
        assert_eq!(stdout.try_write(b"more\n"), Err(io::ErrorKind::BrokenPipe));
        assert_eq!(stdout.read().all, 3);
    }

    /// macOS discards the contents of a pipe when its reader closes it.
    #[test]
    fn pipe_that_is_emptied_by_closing_counts_only_what_was_seen_read() {
        let (mut reader, mut stdout) = pipe();
        stdout.measure = |kind, file| kind.unread(file).filter(|_| !is_peer_closed(file));
        stdout.try_write(&[0; 6]).unwrap();
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(stdout.read().all, 2);
        drop(reader);
        let error = stdout.flush(FlushUntil::Read, LONG).unwrap_err();
        assert_eq!((error.kind(), stdout.read().all), (io::ErrorKind::BrokenPipe, 2));
    }

    #[test]
    fn unmeasurable_pipe_counts_late_and_does_not_wait() {
        let (mut reader, writer) = io::pipe().unwrap();
        let file = File::from(OwnedFd::from(writer));
        let mut stdout = TrackedStdout::new(file, FileKind::Pipe, true, |_, _| None);
        let reading = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()).unwrap());
        for (bytes_len, read_len) in [(10, 0), (PIPE_BYTES_MAX - 1, 9), (1, 10)] {
            stdout.buffer().resize(bytes_len, b'a');
            assert_eq!(stdout.flush(FlushUntil::Read, LONG).unwrap(), FlushProgress::Complete);
            assert_eq!(stdout.read().all, read_len);
        }
        assert!(!stdout.is_measurable() && stdout.has_unread());
        drop(stdout);
        reading.join().unwrap();
    }

    #[test]
    fn flush_ignores_data_from_other_writers() {
        let (_reader, mut stdout) = pipe();
        rustix::io::write(&stdout.file, b"another's").unwrap();
        assert_eq!(stdout.try_write(b""), Ok(FlushProgress::Complete));
        assert!(!stdout.has_unread());
    }

    #[test]
    fn step_size_follows_reader_speed() {
        let (_reader, mut stdout) = pipe();
        stdout.adjust_step(10, Duration::ZERO);
        assert_eq!(stdout.step_bytes, 1, "not yet");
        stdout.records = SINGLE_STEP_RECORDS;
        for (bytes_len, elapsed_ms, step_bytes) in [
            (10, 100, 1),
            (10, 1, 20),
            (5, 1, 20),
            (200_000, 1, FLUSH_BYTES),
            (400_000, 800, 100_000),
            (10, 60_000, 1),
        ] {
            stdout.adjust_step(bytes_len, Duration::from_millis(elapsed_ms));
            assert_eq!(stdout.step_bytes, step_bytes, "{bytes_len} bytes in {elapsed_ms} ms");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn first_records_are_written_one_at_a_time() {
        let (mut reader, mut stdout) = pipe();
        let head = std::thread::spawn(move || reader.read_exact(&mut [0; 4]).unwrap());
        let broken = (0..9).find_map(|_| {
            stdout.buffer().extend_from_slice(b"x\n");
            assert!(stdout.end_record());
            stdout.flush(FlushUntil::Written, LONG).err()
        });
        head.join().unwrap();
        assert_eq!((broken.unwrap().kind(), stdout.read().all), (io::ErrorKind::BrokenPipe, 4));
    }
}
