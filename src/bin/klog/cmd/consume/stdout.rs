//! Tracks which records the process on the other end of stdout has read, so that a group commits
//! only those.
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
//! A reader can fail on what it has read, so each advance of an offset can be undone. A file is
//! synced before its records are committed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::{Duration, Instant};

use klog::internal::os::{is_unsupported, sync_dir, sys};
use klog::internal::types::CollectMap as _;
use klog::types::{Offset, TopicPartition};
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

/// The position in the byte stream where a record ends, and the offset after that record.
#[derive(Debug)]
struct Boundary {
    end: u64,
    tp: usize,
    next: Offset,
}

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
    /// When the reader has read the buffer. Without offset tracking, this is the same as `Written`.
    Read,
}

/// How far a flush got before its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushProgress {
    Complete,
    Partial,
    Stalled,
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

/// Buffered stdout that knows the offset of the last record read from the pipe.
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
    /// True only in a group.
    tracks_offsets: bool,
    boundaries: VecDeque<Boundary>,
    /// The index of each partition, as used in `boundaries` and `read_offsets`.
    partitions: BTreeMap<TopicPartition, usize>,
    /// The offset after the last record that is known to be read, by partition index.
    read_offsets: BTreeMap<usize, Offset>,
    /// What the last read may have changed in `read_offsets`: the `read_len` at each change, and the
    /// offset before it.
    undo_log: VecDeque<Boundary>,
    /// The lowest offset of each partition that has left `undo_log`.
    first_offsets: BTreeMap<usize, Offset>,
    pipeline: Pipeline,
    sync_state: SyncState,
}

impl TrackedStdout {
    pub fn open(tracks_offsets: bool) -> io::Result<TrackedStdout> {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let kind = match file.metadata()?.file_type() {
            file_type if file_type.is_fifo() => FileKind::Pipe,
            file_type if file_type.is_socket() => FileKind::Socket,
            file_type if file_type.is_file() => FileKind::Regular,
            _ => FileKind::Other,
        };
        Ok(TrackedStdout::new(file, kind, tracks_offsets, FileKind::unread))
    }

    fn new(
        file: File,
        kind: FileKind,
        tracks_offsets: bool,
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
            step_bytes: if tracks_offsets && is_measurable && kind.has_reader() {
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
            tracks_offsets,
            boundaries: VecDeque::new(),
            partitions: BTreeMap::new(),
            read_offsets: BTreeMap::new(),
            undo_log: VecDeque::new(),
            first_offsets: BTreeMap::new(),
            pipeline: Pipeline::default(),
            sync_state: SyncState::Never,
        }
    }

    /// Returns whether the system reports what the reader has read. If not, see [`UNMEASURABLE`].
    pub fn is_measurable(&self) -> bool {
        self.is_measurable
    }

    /// Returns the index that identifies `tp` in [`TrackedStdout::end_record`] and
    /// [`TrackedStdout::skip_to`].
    pub fn index(&mut self, tp: &TopicPartition) -> usize {
        if let Some(index) = self.partitions.get(tp) {
            return *index;
        }
        let index = self.partitions.len();
        self.partitions.insert(tp.clone(), index);
        index
    }

    /// Sets the offset where consumption of `tp` started, unless `tp` already has a position. That
    /// offset can be committed at once.
    pub fn set_start(&mut self, tp: &TopicPartition, at: Offset) {
        if self.tracks_offsets {
            let index = self.index(tp);
            self.read_offsets.entry(index).or_insert(at);
        }
    }

    /// Returns the buffer to append the next record to.
    #[inline]
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Marks the end of a record in the buffer. `next` is the offset after it. Returns whether a
    /// flush is due.
    #[inline]
    pub fn end_record(&mut self, tp: usize, next: Offset) -> bool {
        self.records += 1;
        if self.tracks_offsets {
            self.add_boundary(tp, next);
            if self.is_measurable && self.records <= SINGLE_STEP_RECORDS {
                self.single_steps_len = self.total_len();
            }
        }
        self.buffer.len() >= self.step_bytes
    }

    /// Advances a partition to `next` without output. The skipped offsets count as read once the
    /// previous record is.
    pub fn skip_to(&mut self, tp: usize, next: Offset) {
        if self.tracks_offsets {
            self.add_boundary(tp, next);
        }
    }

    /// Boundaries of one partition at the same byte position are merged, so skipped records use no
    /// memory.
    fn add_boundary(&mut self, tp: usize, next: Offset) {
        let end = self.total_len();
        match self
            .boundaries
            .iter_mut()
            .rev()
            .take_while(|boundary| boundary.end == end)
            .find(|boundary| boundary.tp == tp)
        {
            Some(boundary) => boundary.next = next,
            None => self.boundaries.push_back(Boundary { end, tp, next }),
        }
    }

    /// Returns the number of bytes that are not yet written.
    pub fn buffered_len(&self) -> usize {
        self.buffer.len() - self.buffer_written
    }

    /// Returns the number of bytes of all records so far.
    pub fn total_len(&self) -> u64 {
        self.written + self.buffered_len() as u64
    }

    /// Returns the number of bytes that are known to be read.
    pub fn read_len(&mut self) -> u64 {
        self.update_read();
        self.read_len
    }

    /// Returns the number of bytes that precede the reader's last read.
    pub fn before_last_read_len(&mut self) -> u64 {
        self.update_read();
        self.before_last_read_len
    }

    /// Returns whether the reader has never got more than one record at a time.
    pub fn was_read_one_by_one(&self) -> bool {
        self.read_len <= self.single_steps_len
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
        let waits_for_read = self.tracks_offsets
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
        if !self.tracks_offsets || !self.kind.has_reader() || self.records < SINGLE_STEP_RECORDS {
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
            // `--json` prints errors to stdout, and they must still be seen. If this fails, the
            // pipe keeps a writer, and the caller does not wait for long.
            let _ = rustix::stdio::dup2_stdout(io::stderr());
            self.file = null;
            self.measure = |_, _| None;
        }
        std::mem::take(&mut self.pipeline)
    }

    fn discover_pipeline(&mut self) {
        if self.tracks_offsets && self.kind == FileKind::Pipe {
            self.pipeline.discover();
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

    /// Returns whether a live reader may still read records that [`TrackedStdout::positions`] does
    /// not include.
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

    /// Marks the records that end within the first `bytes` bytes as read.
    fn advance(&mut self, bytes: u64) {
        while let Some(boundary) = self.boundaries.front().filter(|boundary| boundary.end <= bytes)
        {
            let Boundary { tp, next, .. } = *boundary;
            self.boundaries.pop_front();
            if self.sync_state == SyncState::Clean {
                self.sync_state = SyncState::Dirty;
            }
            let previous = self.read_offsets.insert(tp, next).filter(|previous| *previous != next);
            let mut logged = self.undo_log.iter().rev().take_while(|entry| entry.end == bytes);
            if let Some(previous) = previous
                && !logged.any(|entry| entry.tp == tp)
            {
                self.undo_log.push_back(Boundary { end: bytes, tp, next: previous });
            }
        }
        while let Some(entry) =
            self.undo_log.pop_front_if(|entry| entry.end <= self.before_last_read_len)
        {
            keep_lowest(&mut self.first_offsets, entry.tp, entry.next);
        }
    }

    /// Moves the offsets back to before the reader's last read, and returns those that it affects.
    pub fn undo_last_read(&mut self) -> BTreeMap<TopicPartition, Offset> {
        self.undo(BTreeMap::new())
    }

    /// Moves the offsets back to before all that was read, and returns those that it affects. They
    /// include partitions that are no longer assigned.
    pub fn undo_all(&mut self) -> BTreeMap<TopicPartition, Offset> {
        let first_offsets = std::mem::take(&mut self.first_offsets);
        self.undo(first_offsets)
    }

    fn undo(&mut self, mut offsets: BTreeMap<usize, Offset>) -> BTreeMap<TopicPartition, Offset> {
        self.boundaries.clear();
        for entry in self.undo_log.drain(..) {
            keep_lowest(&mut offsets, entry.tp, entry.next);
        }
        for (index, offset) in &offsets {
            keep_lowest(&mut self.read_offsets, *index, *offset);
        }
        self.by_partition(&offsets)
    }

    fn by_partition(&self, offsets: &BTreeMap<usize, Offset>) -> BTreeMap<TopicPartition, Offset> {
        self.partitions
            .iter()
            .filter_map(|(tp, index)| Some((tp.clone(), *offsets.get(index)?)))
            .collect_map()
    }

    /// Returns the offsets that can be committed now.
    pub fn positions(&mut self) -> BTreeMap<TopicPartition, Offset> {
        self.update_read();
        self.by_partition(&self.read_offsets)
    }

    /// Handles a log truncation at `end`. Records in flight past it must not count for the new
    /// records that reuse their offsets.
    pub fn rewind(&mut self, tp: &TopicPartition, end: Offset) {
        let index = self.index(tp);
        let boundaries = self
            .boundaries
            .iter_mut()
            .chain(&mut self.undo_log)
            .filter(|boundary| boundary.tp == index)
            .map(|boundary| &mut boundary.next);
        let offsets = [self.read_offsets.get_mut(&index), self.first_offsets.get_mut(&index)];
        for next in boundaries.chain(offsets.into_iter().flatten()) {
            *next = end.min(*next);
        }
    }

    /// Forgets the position in a partition that is no longer assigned. What was read from it can
    /// still be undone.
    pub fn forget(&mut self, tp: &TopicPartition) {
        if let Some(index) = self.partitions.get(tp).copied() {
            self.read_offsets.remove(&index);
            self.boundaries.retain(|boundary| boundary.tp != index);
        }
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
        self.advance(self.read_len);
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

/// Lowers the offset of `key` to `offset`, or adds it.
pub fn keep_lowest<K: Ord>(offsets: &mut BTreeMap<K, Offset>, key: K, offset: Offset) {
    let lowest = offsets.entry(key).or_insert(offset);
    *lowest = offset.min(*lowest);
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Read;
    use std::os::fd::OwnedFd;

    use super::super::sample::{offset, tp};
    use super::*;

    const LONG: Duration = Duration::from_secs(50);

    fn pipe() -> (File, TrackedStdout) {
        let (reader, writer) = rustix::pipe::pipe().unwrap();
        (
            File::from(reader),
            TrackedStdout::new(File::from(writer), FileKind::Pipe, true, FileKind::unread),
        )
    }

    impl TrackedStdout {
        fn try_flush(&mut self) -> io::Result<FlushProgress> {
            self.flush(FlushUntil::Written, Duration::ZERO)
        }
    }

    #[test]
    fn buffered_and_unread_records_are_not_committable() {
        let (mut reader, mut stdout) = pipe();
        let one = stdout.index(&tp(1));
        stdout.buffer().extend_from_slice(b"a\n");
        stdout.end_record(one, offset(5));
        assert!(stdout.positions().is_empty());
        assert_eq!(
            [stdout.try_flush().unwrap(), stdout.try_flush().unwrap()],
            [FlushProgress::Partial, FlushProgress::Stalled]
        );
        assert!(stdout.positions().is_empty());
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(1), offset(5))]));
        stdout.forget(&tp(1));
        assert!(stdout.positions().is_empty());
    }

    #[test]
    fn start_offset_is_committable_until_a_record_is_read() {
        let (mut reader, mut stdout) = pipe();
        stdout.set_start(&tp(0), offset(3));
        stdout.set_start(&tp(1), offset(7));
        stdout.buffer().extend_from_slice(b"a\n");
        let one = stdout.index(&tp(1));
        stdout.end_record(one, offset(8));
        stdout.try_flush().unwrap();
        reader.read_exact(&mut [0; 2]).unwrap();
        stdout.set_start(&tp(1), offset(9));
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(3)), (tp(1), offset(8))]));
        (0..2).for_each(|partition| stdout.rewind(&tp(partition), offset(2)));
        assert_eq!(
            stdout.positions(),
            BTreeMap::from([(tp(0), offset(2)), (tp(1), offset(2))]),
            "no position is past the truncation point"
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn records_left_in_a_closed_pipe_are_not_committable() {
        let (mut reader, mut stdout) = pipe();
        let zero = stdout.index(&tp(0));
        let one = stdout.index(&tp(1));
        for (tp, next) in [(zero, 1), (one, 1), (zero, 2), (one, 2)] {
            stdout.buffer().extend_from_slice(b"ab\n");
            stdout.end_record(tp, offset(next));
        }
        stdout.try_flush().unwrap();
        let mut bytes = [0; 7];
        reader.read_exact(&mut bytes).unwrap();
        drop(reader);
        // The reader got two complete records and one byte of the third.
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(1)), (tp(1), offset(1))]));
        stdout.buffer().extend_from_slice(b"more\n");
        stdout.end_record(zero, offset(3));
        assert_eq!(stdout.try_flush().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(1)), (tp(1), offset(1))]));
    }

    /// Node.js connects the stdout of its children to a socket.
    #[cfg(target_os = "linux")]
    #[test]
    fn records_left_in_a_closed_socket_are_not_committable() {
        let (mut reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
        let mut stdout = TrackedStdout::new(
            File::from(OwnedFd::from(writer)),
            FileKind::Socket,
            true,
            FileKind::unread,
        );
        let zero = stdout.index(&tp(0));
        let mut write = |next: i64| {
            stdout.buffer().extend_from_slice(b"ab\n");
            stdout.end_record(zero, offset(next));
            stdout.try_flush().unwrap();
            stdout.positions()
        };
        let at = |next| BTreeMap::from([(tp(0), offset(next))]);
        assert!(write(1).is_empty());
        reader.read_exact(&mut [0; 3]).unwrap();
        assert_eq!(write(2), at(1));
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(write(3), at(1));
        drop(reader);
        assert!(stdout.is_reader_closed());
        assert_eq!(stdout.positions(), at(1));
        stdout.buffer().extend_from_slice(b"more\n");
        assert_eq!(stdout.try_flush().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(stdout.positions(), at(1));
    }

    /// macOS discards the contents of a pipe when its reader closes it.
    #[test]
    fn pipe_that_is_emptied_by_closing_commits_only_what_was_seen_read() {
        let (mut reader, mut stdout) = pipe();
        stdout.measure = |kind, file| kind.unread(file).filter(|_| !is_peer_closed(file));
        let zero = stdout.index(&tp(0));
        for next in 1..=3 {
            stdout.buffer().extend_from_slice(b"a\n");
            stdout.end_record(zero, offset(next));
        }
        stdout.try_flush().unwrap();
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(1))]));
        drop(reader);
        assert_eq!(
            stdout.flush(FlushUntil::Read, LONG).unwrap_err().kind(),
            io::ErrorKind::BrokenPipe
        );
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(1))]));
    }

    #[test]
    fn unmeasurable_pipe_commits_late_and_does_not_wait() {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut stdout =
            TrackedStdout::new(File::from(OwnedFd::from(writer)), FileKind::Pipe, true, |_, _| {
                None
            });
        let reading = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()).unwrap());
        let zero = stdout.index(&tp(0));
        let mut write = |bytes_len, next| {
            stdout.buffer().resize(bytes_len, b'a');
            stdout.end_record(zero, offset(next));
            assert_eq!(stdout.flush(FlushUntil::Read, LONG).unwrap(), FlushProgress::Complete);
            stdout.positions()
        };
        assert!(write(10, 1).is_empty());
        assert!(write(PIPE_BYTES_MAX - 1, 2).is_empty());
        assert_eq!(write(1, 3), BTreeMap::from([(tp(0), offset(1))]));
        assert!(!stdout.is_measurable() && stdout.has_unread());
        drop(stdout);
        reading.join().unwrap();
    }

    #[test]
    fn skipped_records_use_no_memory() {
        let (mut reader, mut stdout) = pipe();
        let zero = stdout.index(&tp(0));
        let one = stdout.index(&tp(1));
        stdout.buffer().extend_from_slice(b"a\n");
        stdout.end_record(zero, offset(1));
        for next in 2..=1_000_000 {
            stdout.skip_to(zero, offset(next));
            stdout.skip_to(one, offset(next));
        }
        assert_eq!(stdout.boundaries.len(), 2);
        stdout.try_flush().unwrap();
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(
            stdout.positions(),
            BTreeMap::from([(tp(0), offset(1_000_000)), (tp(1), offset(1_000_000))])
        );
    }

    #[test]
    fn reads_are_undone_across_a_rebalance() {
        let (mut reader, mut stdout) = pipe();
        let mut pass = |stdout: &mut TrackedStdout, partition, nexts: &[i64]| {
            stdout.set_start(&tp(partition), offset(nexts[0] - 1));
            let index = stdout.index(&tp(partition));
            for next in nexts {
                stdout.buffer().push(b'a');
                stdout.end_record(index, offset(*next));
            }
            stdout.try_flush().unwrap();
            reader.read_exact(&mut vec![0; nexts.len()]).unwrap();
            stdout.positions()
        };
        pass(&mut stdout, 0, &[11, 12]);
        pass(&mut stdout, 1, &[6]);
        (0..2).for_each(|partition| stdout.forget(&tp(partition)));
        pass(&mut stdout, 0, &[13]);
        assert_eq!(pass(&mut stdout, 0, &[14, 15]), BTreeMap::from([(tp(0), offset(15))]));
        assert_eq!(stdout.undo_last_read(), BTreeMap::from([(tp(0), offset(13))]));
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(13))]));
        stdout.rewind(&tp(1), offset(2));
        assert_eq!(stdout.undo_all(), BTreeMap::from([(tp(0), offset(10)), (tp(1), offset(2))]));
        assert_eq!(stdout.positions()[&tp(0)], offset(10));
    }

    #[test]
    fn flush_ignores_data_from_other_writers() {
        let (_reader, mut stdout) = pipe();
        rustix::io::write(&stdout.file, b"another's").unwrap();
        assert_eq!(stdout.try_flush().unwrap(), FlushProgress::Complete);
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
        let head = std::thread::spawn(move || {
            let mut two = [0; 4];
            reader.read_exact(&mut two).unwrap();
        });
        let zero = stdout.index(&tp(0));
        let mut broken = None;
        for next in 1..=9 {
            stdout.buffer().extend_from_slice(b"x\n");
            assert!(stdout.end_record(zero, offset(next)));
            if let Err(error) = stdout.flush(FlushUntil::Written, LONG) {
                broken = Some(error.kind());
                break;
            }
        }
        head.join().unwrap();
        assert_eq!(broken, Some(io::ErrorKind::BrokenPipe));
        assert_eq!(stdout.positions(), BTreeMap::from([(tp(0), offset(2))]));
    }
}
