//! Follows log files through rotations, with positions that can be stored next to their records.
//!
//! The caller alternates between [`Follower::read`] and [`Follower::consume`], and stores
//! [`Follower::take_changes`] in the transaction that holds the consumed records.

mod catalog;
mod content;
mod generation;
mod listing;
mod names;
mod position;
mod split;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::Metadata;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use memchr::memchr_iter;

use super::{Reporter, ToolError, ToolErrorKind};
use catalog::{Catalog, ScanOutcome};
use content::{FileId, Stamp, age, window_len};
use generation::Generation;
pub use listing::FilePattern;
use listing::Scope;
use position::{FILE_PREFIX, FIRST_RUN_KEY, Fingerprint, Position, decode, encode};
pub use split::{Flush, LineSplitter, MULTILINE_IDLE};

/// The size of one read, small enough to still be in the cache when it is split.
const CHUNK_BYTES: usize = 256 << 10;
/// The limit for one line.
pub const LINE_BYTES_MAX: usize = 64 << 20;
/// A rotated file's last line is taken without its newline once the file has not grown this long.
const LAST_LINE_IDLE: Duration = Duration::from_secs(5);
/// How often to check the files that cause no events.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two scans.
const SCAN_GAP_MIN: Duration = Duration::from_millis(10);
/// Bounds for the time between scans of watched directories. These scans find the writes of other
/// machines to a network file system.
const SCAN_INTERVAL_MIN: Duration = Duration::from_secs(1);
const SCAN_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Reads the records of all files that match some patterns, older generations first.
pub struct Follower {
    catalog: Catalog,
    splitter: LineSplitter,
    is_first_run_stored: bool,
    /// The generation at each path, as of the latest scan.
    numbers: BTreeMap<PathBuf, u64>,
    /// The rotated generations that are open, which a program may still write to.
    lingering: Vec<u64>,
    /// The generations of the current pass, each with its file's stamp at the start of the pass.
    pass: VecDeque<(u64, Stamp)>,
    /// When to read a generation again although it has not grown.
    timers: BTreeMap<u64, Instant>,
    scan_at: Instant,
    /// The earliest time for the next scan, which limits the share of time spent on scans.
    scan_allowed_at: Instant,
    /// Whether nothing may be read before the next scan.
    awaits_scan: bool,
    /// The window before the offset of the pass's first generation, and the bytes after it.
    buffer: Vec<u8>,
    /// The generations that were reported for having only CR between their lines.
    with_cr_lines: BTreeSet<u64>,
}

/// Unread bytes of one file, which start with a complete record.
pub struct Chunk<'a> {
    /// The name that a pattern matched while the bytes were written.
    pub name: &'a str,
    /// The number of the first line, from 1.
    pub line: u64,
    /// The bytes, which may end within a record.
    pub bytes: &'a [u8],
    /// What to do with that record.
    pub flush: Flush,
}

enum Step {
    Records(Flush),
    Drained,
    /// The file was renamed or truncated.
    Changed,
}

impl Follower {
    /// Creates a follower that never reads the `excluded` files. Call [`Follower::restore`] next.
    pub fn new(
        patterns: Vec<FilePattern>,
        splitter: LineSplitter,
        excluded: &[Metadata],
    ) -> Follower {
        let scope = Scope::new(patterns, excluded.iter().map(FileId::of).collect());
        Follower {
            catalog: Catalog::new(scope),
            splitter,
            is_first_run_stored: false,
            numbers: BTreeMap::new(),
            lingering: Vec::new(),
            pass: VecDeque::new(),
            timers: BTreeMap::new(),
            scan_at: Instant::now(),
            scan_allowed_at: Instant::now(),
            awaits_scan: true,
            buffer: Vec::new(),
            with_cr_lines: BTreeSet::new(),
        }
    }

    /// Returns to the stored positions. Open files stay open, because they may have been deleted.
    pub fn restore(&mut self, entries: &BTreeMap<String, String>) -> Result<(), ToolError> {
        let catalog = &mut self.catalog;
        let mut previous = std::mem::take(&mut catalog.generations);
        catalog.changed.clear();
        self.is_first_run_stored = false;
        for (key, text) in entries {
            if key == FIRST_RUN_KEY {
                catalog.first_run = decode(key, text)?;
                self.is_first_run_stored = true;
                continue;
            }
            let number = key.strip_prefix(FILE_PREFIX).and_then(|number| number.parse().ok());
            let Some(number): Option<u64> = number else {
                let message = format!("the transactional id belongs to another command ('{key}')");
                let error = ToolError::new(ToolErrorKind::StateTopic, message);
                return Err(error.hint("choose another id"));
            };
            let mut generation = Generation::stored(decode::<Position>(key, text)?);
            if let Some(old) = previous.remove(&number)
                && old.position.id == generation.position.id
            {
                generation.content = old.content;
            }
            catalog.next_number = catalog.next_number.max(number.saturating_add(1));
            catalog.generations.insert(number, generation);
        }

        let ids: BTreeSet<FileId> =
            catalog.generations.values().map(|generation| generation.position.id).collect();
        for (number, mut unstored) in previous {
            let is_deleted = unstored.content.as_ref().is_some_and(|open| open.is_deleted());
            if unstored.is_followed()
                && (is_deleted || unstored.detached_at.is_some())
                && !ids.contains(&unstored.position.id)
            {
                unstored.position.lines = 0;
                unstored.position.fingerprint.rewind();
                unstored.detached_at = None;
                catalog.generations.insert(number, unstored);
                catalog.changed.insert(number);
            }
        }
        self.require_scan();
        Ok(())
    }

    /// Takes the entries to store, or with `None` to delete. If that fails, call
    /// [`Follower::restore`].
    pub fn take_changes(&mut self) -> Vec<(String, Option<String>)> {
        let mut changes = Vec::new();
        if !self.is_first_run_stored {
            changes.push((FIRST_RUN_KEY.to_owned(), Some(encode(&self.catalog.first_run))));
            self.is_first_run_stored = true;
        }
        for number in std::mem::take(&mut self.catalog.changed) {
            let generation = self.catalog.generations.get(&number);
            let value = generation.map(|generation| encode(&generation.position));
            changes.push((format!("{FILE_PREFIX}{number}"), value));
        }
        changes
    }

    /// Returns whether the latest scan has found no file with content.
    pub fn has_no_files(&self) -> bool {
        !self.awaits_scan && self.numbers.is_empty()
    }

    /// Returns what to wait for after [`Follower::read`] has returned `None`: a descriptor that
    /// becomes readable, or else a time.
    pub fn wakeup(&self) -> (Option<BorrowedFd<'_>>, Instant) {
        let mut at = self.scan_at;
        if !self.awaits_scan {
            at = self.timers.values().fold(at, |at, timer| at.min(*timer));
            if !self.catalog.pending.is_empty() {
                at = Instant::now();
            }
        }
        (self.catalog.scope.events_fd(), at)
    }

    /// Returns the next records, or `None` at the end of a pass over the files.
    pub fn read(&mut self, reporter: &dyn Reporter) -> Result<Option<Chunk<'_>>, ToolError> {
        self.take_events();
        if Instant::now() >= self.scan_at {
            self.scan(reporter);
        }
        if self.awaits_scan {
            return Ok(None);
        }
        if self.pass.is_empty() {
            self.start_pass();
        }

        while let Some((number, stamp)) = self.pass.front().copied() {
            if let Some(at) = self.held_until(number) {
                self.timers.insert(number, at);
                self.pass.pop_front();
                continue;
            }
            let step = self.step(number, stamp, reporter);
            let generation = &self.catalog.generations[&number];
            let step = step.map_err(|error| {
                let position = &generation.position;
                let line = position.lines + 1;
                let message = format!("cannot read {} at line {line}: {error}", position.path);
                ToolError::new(ToolErrorKind::UnreadableFile, message)
            })?;
            match step {
                Step::Records(flush) => return Ok(Some(self.chunk(number, flush))),
                Step::Drained => self.pass.pop_front(),
                Step::Changed => {
                    self.require_scan();
                    break;
                }
            };
        }
        Ok(None)
    }

    /// Returns how much of the current pass is left, as of its start.
    pub fn unread_bytes(&self) -> u64 {
        let unread = |(number, stamp): &(u64, Stamp)| {
            let position = &self.catalog.generations.get(number)?.position;
            Some(stamp.bytes.saturating_sub(position.fingerprint.offset))
        };
        self.pass.iter().filter_map(unread).sum()
    }

    /// Advances past the first `len` bytes of the latest chunk.
    pub fn consume(&mut self, len: usize) {
        let Some((number, _)) = self.pass.front() else { return };
        let Some(generation) = self.catalog.generations.get_mut(number) else { return };
        let Position { fingerprint, lines, .. } = &mut generation.position;
        let start = window_len(fingerprint.offset);
        *lines += memchr_iter(b'\n', &self.buffer[start..start + len]).count() as u64;
        fingerprint.seek(fingerprint.offset + len as u64, &self.buffer[..start + len]);
        self.catalog.changed.insert(*number);
    }

    fn chunk(&self, number: u64, flush: Flush) -> Chunk<'_> {
        let position = &self.catalog.generations[&number].position;
        let bytes = &self.buffer[window_len(position.fingerprint.offset)..];
        Chunk { name: &position.name, line: position.lines + 1, bytes, flush }
    }

    fn take_events(&mut self) {
        let is_known = |path: &Path| self.numbers.contains_key(path);
        let (written, mut has_changed) = self.catalog.scope.take_events(&is_known);
        for number in written.iter().map(|path| self.numbers[path]) {
            match self.catalog.generations.get(&number) {
                Some(generation)
                    if generation.is_followed()
                        && generation
                            .content
                            .as_ref()
                            .is_some_and(|open| !open.is_compressed()) =>
                {
                    self.catalog.pending.insert(number);
                }
                _ => has_changed = true,
            }
        }
        if has_changed {
            self.scan_at = self.scan_at.min(self.scan_allowed_at);
        }
    }

    fn require_scan(&mut self) {
        self.awaits_scan = true;
        self.scan_at = self.scan_allowed_at;
        self.end_pass();
    }

    fn end_pass(&mut self) {
        self.catalog.pending.extend(self.pass.drain(..).map(|(number, _)| number));
    }

    fn scan(&mut self, reporter: &dyn Reporter) {
        self.end_pass();
        let started = Instant::now();
        let outcome = self.catalog.scan(reporter);
        let now = Instant::now();
        let cost = now - started;
        // Decompression can make one scan slow, which says nothing about the next.
        self.scan_allowed_at = now + (cost * 4).clamp(SCAN_GAP_MIN, SCAN_INTERVAL_MIN);
        let interval = if self.catalog.scope.is_watched {
            (cost * 1000).clamp(SCAN_INTERVAL_MIN, SCAN_INTERVAL_MAX)
        } else {
            (cost * 100).clamp(POLL_INTERVAL, SCAN_INTERVAL_MIN)
        };
        self.scan_at = match outcome {
            Some(ScanOutcome::Complete) => now + interval,
            Some(ScanOutcome::Undecided) => self.scan_allowed_at.max(now + POLL_INTERVAL),
            None => self.scan_allowed_at,
        };
        self.awaits_scan &= outcome.is_none();

        self.numbers.clear();
        self.lingering.clear();
        for (number, generation) in &self.catalog.generations {
            if generation.is_followed() && generation.is_rotated() && generation.content.is_some() {
                self.lingering.push(*number);
            }
            if !generation.is_gone() && generation.detached_at.is_none() {
                self.numbers.insert(generation.path.clone(), *number);
            }
        }
    }

    /// Fixes how far each file is read in this pass, so that a busy file starves no other.
    fn start_pass(&mut self) {
        let now = Instant::now();
        let mut due = std::mem::take(&mut self.catalog.pending);
        due.extend(self.timers.extract_if(.., |_, at| *at <= now).map(|(number, _)| number));
        let mut numbers = due.clone();
        if !due.is_empty() {
            numbers.extend(&self.lingering);
        }
        // Newest first: whatever a program wrote to an older generation before it wrote to a newer
        // one is then part of the pass.
        for number in numbers.into_iter().rev() {
            let Some(generation) = self.catalog.generations.get(&number) else { continue };
            let Some(Ok(stamp)) = generation.content.as_ref().map(|open| open.stamp()) else {
                continue;
            };
            let is_due = due.contains(&number) || stamp != generation.position.stamp;
            if is_due && generation.is_followed() {
                self.pass.push_front((number, stamp));
            }
        }
    }

    /// Returns until when a new generation waits for the unfinished last line of an older one. It
    /// does not wait for a file that is still being written.
    fn held_until(&self, number: u64) -> Option<Instant> {
        let position = &self.catalog.generations.get(&number)?.position;
        if position.fingerprint.offset > 0 {
            return None;
        }
        let precedes = |older: &Generation| {
            older.position.name == position.name
                && older.unread_bytes() > 0
                && older.position.stamp.modified_ns <= position.stamp.modified_ns
        };
        let mut timers = self.timers.range(..number);
        let found =
            timers.find(|(older, _)| self.catalog.generations.get(*older).is_some_and(precedes));
        found.map(|(_, at)| *at)
    }

    /// Fills the buffer from a generation's offset until it holds a record.
    fn step(&mut self, number: u64, stamp: Stamp, reporter: &dyn Reporter) -> io::Result<Step> {
        let mut len = CHUNK_BYTES;
        loop {
            let Some(is_at_end) = self.fill(number, stamp, len)? else { return Ok(Step::Changed) };
            let Position { fingerprint: Fingerprint { offset, .. }, lines, .. } =
                self.catalog.generations[&number].position;
            let unread = &self.buffer[window_len(offset)..];
            // A program that does not append leaves a hole when its file is truncated.
            let hole_len = unread.iter().take_while(|byte| lines == 0 && **byte == 0).count();
            if hole_len > 0 {
                self.consume(hole_len);
                continue;
            }

            let (flush, timer) =
                if is_at_end { self.flush_of(number, unread) } else { (Flush::Nothing, None) };
            if self.splitter.record_len(unread, flush).is_some() {
                return Ok(Step::Records(flush));
            }
            if lines == 0 && has_cr_lines(unread) && !self.with_cr_lines.contains(&number) {
                self.with_cr_lines.insert(number);
                let path = &self.catalog.generations[&number].position.path;
                reporter.warn(&format!(
                    "cannot ship {path}: its lines end in CR, and only a newline ends a record; \
                     send it with -l instead of --follow"
                ));
            }
            if is_at_end {
                self.on_drained(number, timer);
                return Ok(Step::Drained);
            }
            if len >= LINE_BYTES_MAX {
                let limit = LINE_BYTES_MAX >> 20;
                return Err(io::Error::other(format!("the line is longer than {limit} MiB")));
            }
            len *= 4;
        }
    }

    /// Reads the window before the offset and up to `len` bytes after it. Returns whether they
    /// reach the end, or `None` if the file no longer holds the generation.
    fn fill(&mut self, number: u64, stamp: Stamp, len: usize) -> io::Result<Option<bool>> {
        let Some(generation) = self.catalog.generations.get_mut(&number) else { return Ok(None) };
        let Some(content) = &mut generation.content else { return Ok(None) };
        let is_compressed = content.is_compressed();
        let size = match is_compressed {
            false => stamp.bytes,
            true if stamp == generation.position.stamp => generation.position.size,
            true => content.size()?,
        };
        let offset = generation.position.fingerprint.offset;
        let start = offset - window_len(offset) as u64;
        let end = size.min(offset + len as u64);
        let wanted_len = end.saturating_sub(start) as usize;
        content.read(start, wanted_len, &mut self.buffer)?;

        // The check follows the read, so that the bytes cannot be from after a truncation.
        generation.is_truncated |= start + (self.buffer.len() as u64) < offset;
        if generation.is_truncated || !(is_compressed || generation.verify()?) {
            return Ok(None);
        }
        if start == 0 {
            generation.position.fingerprint.see(&self.buffer);
        }
        if generation.grown_at.is_none() {
            let now = Instant::now();
            let quiet = age(stamp.modified_ns).min(LAST_LINE_IDLE);
            generation.grown_at = Some(now.checked_sub(quiet).unwrap_or(now));
        } else if size != generation.position.size {
            generation.grown_at = Some(Instant::now());
            generation.detached_at = generation.detached_at.and(generation.grown_at);
        }
        if stamp != generation.position.stamp || size != generation.position.size {
            generation.position.stamp = stamp;
            generation.position.size = size;
            self.catalog.changed.insert(number);
        }
        Ok(Some(end == size || self.buffer.len() < wanted_len))
    }

    /// Decides what to do with the `unread` end of a generation, and when to decide again.
    fn flush_of(&self, number: u64, unread: &[u8]) -> (Flush, Option<Instant>) {
        let generation = &self.catalog.generations[&number];
        if unread.is_empty() {
            return (Flush::Nothing, None);
        }
        if generation.content.as_ref().is_some_and(|open| open.is_compressed()) {
            return (Flush::All, None);
        }
        let is_superseded = self.catalog.generations.range(number + 1..).any(|(_, newer)| {
            newer.position.name == generation.position.name
                && newer.is_followed()
                && (generation.is_rotated() || !newer.is_rotated())
        });
        let now = Instant::now();
        let grown_at = generation.grown_at.unwrap_or(now);
        let is_over = is_superseded || generation.is_rotated();
        let all_at = is_over.then_some(grown_at + LAST_LINE_IDLE);
        let lines_at = grown_at + MULTILINE_IDLE;
        if all_at.is_some_and(|at| at <= now) {
            (Flush::All, None)
        } else if is_superseded || lines_at <= now {
            (self.splitter.flush_when_idle(unread), all_at)
        } else {
            (Flush::Nothing, Some(lines_at))
        }
    }

    fn on_drained(&mut self, number: u64, mut timer: Option<Instant>) {
        let Some(generation) = self.catalog.generations.get_mut(&number) else { return };
        if let Some(content) = &mut generation.content {
            content.stop_decoding();
        }
        if generation.detached_at.is_some() {
            timer = Some(Instant::now() + POLL_INTERVAL);
        }
        if let Some(timer) = timer {
            self.timers.insert(number, timer);
        }
        if self.buffer.capacity() > 2 * CHUNK_BYTES {
            self.buffer = Vec::new();
        }
    }
}

/// Returns whether text has a CR within it, and no newline.
fn has_cr_lines(text: &[u8]) -> bool {
    // The last CR may be the first half of a CRLF.
    !text.contains(&b'\n') && text.split_last().is_some_and(|(_, rest)| rest.contains(&b'\r'))
}
