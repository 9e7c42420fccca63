//! Follows log files through rotations, with positions that can be stored next to their records.
//!
//! The caller alternates between [`Follower::read`] and [`Follower::consume`], and stores
//! [`Follower::take_changes`] in the transaction that holds the consumed records.

mod catalog;
mod container;
mod content;
mod generation;
mod line;
mod listing;
mod names;
mod order;
mod pattern;
mod position;
mod split;
mod stored;
mod tail;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::Metadata;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use memchr::{memchr_iter, memrchr};

use super::{Reporter, ToolError, ToolErrorKind};
use catalog::{Catalog, ScanOutcome};
pub use container::{ContainerFormat, Joined, Malformed, Message, SentLines, pod_of};
use content::{FileId, Stamp, age, is_moved, window_len};
pub use line::Flush;
use line::LAST_LINE_IDLE;
use listing::Scope;
pub use pattern::FilePattern;
use position::{Fingerprint, Position};
pub use split::LineSplitter;
use stored::Keys;
pub use stored::{Inheritance, Stored};
use tail::Timer;

/// The size of one read, small enough to still be in the cache when it is split.
const CHUNK_BYTES: usize = 256 << 10;
/// The limit for one line.
pub const LINE_BYTES_MAX: usize = 64 << 20;
/// How much of the start of a file [`Follower::head`] returns.
const HEAD_BYTES: usize = 1 << 20;
/// How often to check the files that cause no events.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two scans.
const SCAN_GAP_MIN: Duration = Duration::from_millis(10);
/// Bounds for the time between scans of watched directories. These scans find the writes of other
/// machines to a network file system.
const SCAN_INTERVAL_MIN: Duration = Duration::from_secs(1);
const SCAN_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Which files a [`Follower`] reads, and how much of them.
#[derive(Clone, Debug, Default)]
pub struct FollowParams {
    /// The files to read.
    pub patterns: Vec<FilePattern>,
    /// The files to leave out.
    pub exclusions: Vec<FilePattern>,
    /// Whether a first run skips the lines that exist.
    pub starts_at_end: bool,
    /// Whether to read only the lines that exist. See [`Follower::has_ended`].
    pub ends: bool,
}

/// Reads the records of all files that match some patterns, older generations first.
pub struct Follower {
    catalog: Catalog,
    splitter: LineSplitter,
    starts_at_end: bool,
    ends: bool,
    is_skipping: bool,
    keys: Keys,
    has_failed_sync: bool,
    /// The generation at each path, as of the latest scan.
    numbers: BTreeMap<PathBuf, u64>,
    /// The rotated generations that are open, which a program may still write to.
    lingering: Vec<u64>,
    /// The generations of the current pass, each with its file's stamp at the start of the pass.
    pass: VecDeque<(u64, Stamp)>,
    timers: BTreeMap<u64, Timer>,
    /// The length of each generation's end that is no record yet.
    unfinished: BTreeMap<u64, usize>,
    /// What to do with the end of the latest chunk.
    flush: Flush,
    /// The latest chunk in which the caller has found no record: its generation, end and flush.
    starved: Option<(u64, u64, Flush)>,
    scan_at: Instant,
    /// The earliest time for the next scan, which limits the share of time spent on scans.
    scan_allowed_at: Instant,
    /// Whether nothing may be read before the next scan.
    awaits_scan: bool,
    is_scan_complete: bool,
    /// The window before the offset of the pass's first generation, and the bytes after it.
    buffer: Vec<u8>,
    /// The generations that were reported for having only CR between their lines.
    with_cr_lines: BTreeSet<u64>,
}

/// Unread bytes of one file, which start with a complete record.
pub struct Chunk<'a> {
    /// The name that a pattern matched while the bytes were written.
    pub name: &'a str,
    /// The position of the bytes in the file.
    pub offset: u64,
    /// The number of the first line, from 1.
    pub line: u64,
    /// The bytes, which may end within a record.
    pub bytes: &'a [u8],
    /// What to do with that record.
    pub flush: Flush,
    /// The lines in the bytes that were already sent.
    pub sent: SentLines,
}

enum Step {
    Records(Flush),
    Drained,
    /// The file was renamed or truncated.
    Changed,
}

impl Follower {
    /// Creates a follower that never reads the `excluded` files. Call [`Follower::restore`] next.
    pub fn new(params: FollowParams, splitter: LineSplitter, excluded: &[Metadata]) -> Follower {
        let FollowParams { patterns, exclusions, starts_at_end, ends } = params;
        let scope = Scope::new(patterns, exclusions, excluded.iter().map(FileId::of).collect());
        Follower {
            catalog: Catalog::new(scope),
            splitter,
            starts_at_end,
            ends,
            is_skipping: false,
            keys: Keys::default(),
            has_failed_sync: false,
            numbers: BTreeMap::new(),
            lingering: Vec::new(),
            pass: VecDeque::new(),
            timers: BTreeMap::new(),
            unfinished: BTreeMap::new(),
            flush: Flush::Nothing,
            starved: None,
            scan_at: Instant::now(),
            scan_allowed_at: Instant::now(),
            awaits_scan: true,
            is_scan_complete: false,
            buffer: Vec::new(),
            with_cr_lines: BTreeSet::new(),
        }
    }

    /// Returns whether the lines that exist are still being skipped. Until that ends, the positions
    /// must not be stored, and each chunk goes to [`Follower::skip`].
    pub fn is_skipping(&self) -> bool {
        self.is_skipping
    }

    /// Returns whether a follower that ends has nothing left to read.
    pub fn has_ended(&self) -> bool {
        self.ends && self.is_drained() && !self.timers.values().any(|timer| timer.is_awaited)
    }

    fn is_drained(&self) -> bool {
        let has_listed_all = self.is_scan_complete && !self.awaits_scan;
        has_listed_all && self.pass.is_empty() && self.catalog.pending.is_empty()
    }

    /// Returns how many files have lines that cannot be read.
    pub fn unreadable_count(&self) -> usize {
        let is_stuck = |number: &&u64| self.unfinished.contains_key(number);
        self.catalog.unreadable_count() + self.with_cr_lines.iter().filter(is_stuck).count()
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
            at = self.timers.values().fold(at, |at, timer| at.min(timer.at));
            if !self.catalog.pending.is_empty() {
                at = Instant::now();
            }
        }
        (if self.ends { None } else { self.catalog.scope.events_fd() }, at)
    }

    /// Reads the next [`Follower::chunk`], and returns the number of its generation. Returns `None`
    /// at the end of a pass over the files.
    pub fn read(&mut self, reporter: &dyn Reporter) -> Result<Option<u64>, ToolError> {
        if !self.ends && !self.is_skipping {
            self.take_events();
        }
        let has_its_files =
            (self.ends || self.is_skipping) && self.is_scan_complete && !self.awaits_scan;
        if has_its_files {
            self.scan_at = Instant::now() + SCAN_INTERVAL_MIN;
        } else if Instant::now() >= self.scan_at {
            self.scan(reporter);
        }
        if self.awaits_scan {
            return Ok(None);
        }
        if self.pass.is_empty() {
            self.start_pass();
        }

        while let Some((number, stamp)) = self.pass.front().copied() {
            if !self.is_skipping
                && let Some(timer) = self.held_until(number)
            {
                self.timers.insert(number, timer);
                self.pass.pop_front();
                continue;
            }
            let step = match self.step(number, stamp, reporter) {
                Err(error) if is_moved(&error) => Step::Changed,
                step => step.map_err(|error| self.unreadable(number, &error))?,
            };
            match step {
                Step::Records(flush) => {
                    self.flush = flush;
                    return Ok(Some(number));
                }
                Step::Drained => self.pass.pop_front(),
                Step::Changed => {
                    self.require_scan();
                    break;
                }
            };
        }
        self.is_skipping &= !self.is_drained();
        Ok(None)
    }

    fn unreadable(&self, number: u64, error: &io::Error) -> ToolError {
        let Position { path, lines, .. } = &self.catalog.generations[&number].position;
        let message = format!("cannot read {path} at line {}: {error}", lines + 1);
        ToolError::new(ToolErrorKind::UnreadableFile, message)
    }

    /// Returns the first lines of the generation that was just read, or `None` if its file was
    /// renamed meanwhile. The chunk must then be read again.
    pub fn head(&mut self, number: u64) -> Result<Option<Vec<u8>>, ToolError> {
        let generation = self.catalog.generations.get_mut(&number);
        let Some(content) = generation.and_then(|it| it.content.as_mut()) else { return Ok(None) };
        let mut head = Vec::new();
        match content.read(0, HEAD_BYTES, &mut head) {
            Err(error) if is_moved(&error) => return Ok(None),
            read => read.map_err(|error| self.unreadable(number, &error))?,
        }
        head.truncate(memrchr(b'\n', &head).map_or(head.len(), |at| at + 1));
        Ok(Some(head))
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
        self.unfinished.remove(number);
    }

    /// Advances past the complete lines of the latest chunk.
    pub fn skip(&mut self, number: u64) {
        let bytes = self.chunk(number).bytes;
        self.consume(memrchr(b'\n', bytes).map_or(bytes.len(), |at| at + 1));
    }

    /// Declares that the latest chunk has no complete record, as when a quote spans lines.
    pub fn wait_for_more(&mut self, number: u64) {
        let Chunk { offset, bytes, flush, .. } = self.chunk(number);
        self.starved = Some((number, offset + bytes.len() as u64, flush));
    }

    /// Returns what [`Follower::read`] has just read.
    pub fn chunk(&self, number: u64) -> Chunk<'_> {
        let position = &self.catalog.generations[&number].position;
        let offset = position.fingerprint.offset;
        let bytes = &self.buffer[window_len(offset)..];
        let Position { name, lines, sent, .. } = position;
        Chunk { name, offset, line: lines + 1, bytes, flush: self.flush, sent: *sent }
    }

    /// Stores with the position of a generation which of its later lines were sent.
    pub fn set_sent(&mut self, number: u64, sent: SentLines) {
        if let Some(generation) = self.catalog.generations.get_mut(&number)
            && generation.position.sent != sent
        {
            generation.position.sent = sent;
            self.catalog.changed.insert(number);
        }
    }

    /// Returns the columns that were stored for a generation, or else for the latest one of its log.
    pub fn columns(&self, number: u64) -> &[String] {
        let generations = &self.catalog.generations;
        let own = &generations[&number].position;
        let of_log =
            generations.values().rev().map(|it| &it.position).filter(|it| it.name == own.name);
        let mut known = [own].into_iter().chain(of_log).map(|it| &it.columns[..]);
        known.find(|columns| !columns.is_empty()).unwrap_or_default()
    }

    /// Stores the columns of a generation with its position.
    pub fn set_columns(&mut self, number: u64, columns: Vec<String>) {
        if let Some(generation) = self.catalog.generations.get_mut(&number) {
            generation.position.columns = columns;
            self.catalog.changed.insert(number);
        }
    }

    /// Returns whether the `unread` bytes of a generation are worth giving to the caller.
    fn has_record(&self, number: u64, unread: &[u8], flush: Flush) -> bool {
        let end =
            self.catalog.generations[&number].position.fingerprint.offset + unread.len() as u64;
        let is_starved = self.starved.is_some_and(|(starved, starved_end, tried)| {
            starved == number && end <= starved_end && flush <= tried
        });
        !is_starved && self.splitter.record_len(unread, flush).is_some()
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
        self.starved = None;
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
        self.is_scan_complete = outcome == Some(ScanOutcome::Complete);
        self.unfinished.retain(|number, _| self.catalog.generations.contains_key(number));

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
        due.extend(
            self.timers.extract_if(.., |_, timer| timer.at <= now).map(|(number, _)| number),
        );
        let mut numbers = due.clone();
        if !due.is_empty() {
            numbers.extend(&self.lingering);
        }
        // Newest first: whatever a program wrote to an older generation before it wrote to a newer
        // one is then part of the pass.
        for number in numbers.into_iter().rev() {
            let Some(generation) = self.catalog.generations.get(&number) else { continue };
            let stamp = match generation.content.as_ref().map(|open| open.stamp()) {
                Some(Ok(stamp)) => stamp,
                Some(Err(error)) if is_moved(&error) => {
                    self.catalog.pending.extend(due);
                    return self.require_scan();
                }
                Some(Err(_)) | None => continue,
            };
            let is_due = due.contains(&number) || stamp != generation.position.stamp;
            if is_due
                && generation.is_followed()
                && self.catalog.scope.selects(&generation.position)
            {
                self.pass.push_front((number, stamp));
            }
        }
    }

    /// Fills the buffer from a generation's offset until it holds a record.
    fn step(&mut self, number: u64, stamp: Stamp, reporter: &dyn Reporter) -> io::Result<Step> {
        let mut len = CHUNK_BYTES;
        loop {
            let Some(is_at_end) = self.fill(number, stamp, len)? else { return Ok(Step::Changed) };
            let Position { fingerprint: Fingerprint { offset, .. }, lines, .. } =
                self.catalog.generations[&number].position;
            let (window, unread) = self.buffer.split_at(window_len(offset));
            let padding_len = match (window.last(), unread) {
                // The line before this newline was taken without it.
                (Some(last), [b'\n', ..]) if !b"\n\0".contains(last) => 1,
                (Some(last), [b'\r', b'\n', ..]) if !b"\n\0".contains(last) => 2,
                // A program that does not append leaves a hole when its file is truncated. A
                // container runtime appends, so one NUL stays there, to be reported as damage.
                _ => {
                    let hole = unread.iter().take_while(|byte| lines == 0 && **byte == 0);
                    hole.skip(usize::from(self.splitter.container.is_some())).count()
                }
            };
            if padding_len > 0 {
                self.consume(padding_len);
                continue;
            }
            if is_at_end {
                // A program that allocates its file in advance has not written these yet.
                let zeros_len = unread.iter().rev().take_while(|byte| **byte == 0).count();
                self.buffer.truncate(self.buffer.len() - zeros_len);
            }

            let unread = &self.buffer[window_len(offset)..];
            let (flush, timer) =
                if is_at_end { self.flush_of(number, unread) } else { (Flush::Nothing, None) };
            // Its lines would all be one last line.
            let is_unsplit = lines == 0 && has_cr_lines(unread);
            if !is_unsplit && self.has_record(number, unread, flush) {
                return Ok(Step::Records(flush));
            }
            if is_unsplit && !self.with_cr_lines.contains(&number) {
                self.with_cr_lines.insert(number);
                let path = &self.catalog.generations[&number].position.path;
                reporter.warn(&format!(
                    "cannot ship {path}: its lines end in CR, and only a newline ends a record; \
                     send it with -l instead of --follow"
                ));
            }
            if is_at_end {
                self.on_drained(number, unread.len(), timer);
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
            generation.has_grown = true;
            generation.detached_at = generation.detached_at.and(generation.grown_at);
        }
        if stamp != generation.position.stamp || size != generation.position.size {
            generation.position.stamp = stamp;
            generation.position.size = size;
            self.catalog.changed.insert(number);
        }
        Ok(Some(end == size || self.buffer.len() < wanted_len))
    }

    fn on_drained(&mut self, number: u64, unread_len: usize, mut timer: Option<Timer>) {
        let Some(generation) = self.catalog.generations.get_mut(&number) else { return };
        if let Some(content) = &mut generation.content {
            content.stop_decoding();
        }
        if generation.detached_at.is_some() {
            let is_awaited = timer.is_some_and(|timer| timer.is_awaited);
            timer = Some(Timer { at: Instant::now() + POLL_INTERVAL, is_awaited });
        }
        match timer {
            Some(timer) => self.timers.insert(number, timer),
            None => self.timers.remove(&number),
        };
        match unread_len {
            0 => self.unfinished.remove(&number),
            len => self.unfinished.insert(number, len),
        };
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
