//! Assigns the listed files to the generations of the logs.
//!
//! A scan first finds each generation by its inode, and checks the content. It then looks for the
//! content of the others in files that may be their copies. What remains is a copy of a file that
//! is still there, or a new generation.
//!
//! Rotation races with the scan. Before it concludes that a generation is missing or new, the scan
//! therefore lists the files again, and gives up if they have changed. A copy that preceded a
//! truncation is then in the listing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use super::content::{Content, FileId, Stamp, age, is_moved, now_ns};
use super::generation::{Candidate, Coverage, Generation};
use super::listing::{Breadth, Known, Listed, Listing, LogName, Scope};
use super::names::without_compression;
use super::order;
use super::position::State;
use crate::tools::Reporter;

/// A file that repeats the start of a log under an unrelated name may be a copy that a truncation
/// follows. It waits until it was not written for this long…
const COPY_WAIT: Duration = Duration::from_secs(2);
/// …or has existed this long, because a program may write the same lines to two logs.
const COPY_WAIT_MAX: Duration = Duration::from_secs(30);
/// A rotated file stays open this long after it last grew.
const LINGER: Duration = Duration::from_secs(30);
/// Limits for the positions of missing files.
const GONE_AGE_MAX: Duration = Duration::from_hours(7 * 24);
const GONE_COUNT_MAX: usize = 10_000;

/// The generations of all logs, numbered from old to new.
pub(super) struct Catalog {
    pub scope: Scope,
    pub generations: BTreeMap<u64, Generation>,
    /// See [`FirstRun`](super::position::FirstRun).
    pub started_ns: i64,
    pub next_number: u64,
    /// The generations whose positions must be stored or deleted.
    pub changed: BTreeSet<u64>,
    /// The generations that may have something to read.
    pub pending: BTreeSet<u64>,
    /// The files that were reported as unreadable. With a stamp, only a write can help.
    unreadable: BTreeMap<FileId, Option<Stamp>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScanOutcome {
    Complete,
    /// A file that may be a copy must be examined again soon.
    Undecided,
}

/// What a new file turns out to be.
enum Verdict {
    New,
    CopyOf(LogName),
    Wait,
}

impl Catalog {
    pub fn new(scope: Scope) -> Catalog {
        Catalog {
            scope,
            generations: BTreeMap::new(),
            started_ns: now_ns(),
            next_number: 0,
            changed: BTreeSet::new(),
            pending: BTreeSet::new(),
            unreadable: BTreeMap::new(),
        }
    }

    /// Returns `None` if files changed during the scan, which must then be repeated.
    pub fn scan(&mut self, reporter: &dyn Reporter) -> Option<ScanOutcome> {
        let mut known = Known::default();
        for generation in self.generations.values().filter(|generation| !generation.is_gone()) {
            known.paths.insert(generation.path.clone());
            known.origins.insert(generation.position.origin.clone());
        }
        let listing = self.scope.list(&known, Breadth::Relevant, reporter)?;
        self.unreadable.retain(|id, _| listing.contains_key(id));

        let (mut missing, mut taken) = self.find_by_id(&listing, reporter)?;
        let mut wider = None;
        if !missing.is_empty() {
            let all = self.scope.list(&known, Breadth::WholeDirectories, reporter)?;
            (missing, taken) = self.find_by_id(&all, reporter)?;
            wider = Some(all);
        }
        let files = wider.as_ref().unwrap_or(&listing);
        let copies = self.find_copies(files);
        let is_new = |catalog: &Catalog, file: &Listed| {
            !copies.contains_key(&file.id) && catalog.is_wanted(file)
        };
        let mut candidates = Vec::new();
        for file in files.values().filter(|file| !taken.contains(&file.id)) {
            let is_sought = missing.iter().any(|number| self.generations[number].may_move_to(file));
            if is_sought || is_new(self, file) {
                candidates.extend(self.open(file.clone(), reporter)?);
            }
        }
        if !candidates.is_empty() || !missing.is_empty() {
            let again = self.scope.list(&known, Breadth::Relevant, reporter)?;
            if !outline(&again).eq(outline(files)) {
                return None;
            }
        }

        let missing =
            self.claim(missing, &mut candidates, Coverage::Whole, &mut taken, reporter)?;
        let missing =
            self.claim(missing, &mut candidates, Coverage::Start, &mut taken, reporter)?;
        for number in missing {
            self.give_up(number, reporter);
        }
        candidates.retain(|candidate| is_new(self, &candidate.file));
        let gone = self.numbers(Generation::is_gone);
        self.claim(gone, &mut candidates, Coverage::Whole, &mut taken, reporter)?;

        let mut moved = self.numbers(|generation| generation.position.state == State::Copy);
        let kept: BTreeSet<&u64> =
            copies.iter().filter(|(id, _)| !taken.contains(id)).map(|(_, number)| number).collect();
        moved.retain(|number| !kept.contains(number));
        for number in self.claim(moved, &mut candidates, Coverage::Whole, &mut taken, reporter)? {
            self.remove(number);
        }
        // A naming can reveal generations that are older than the candidates.
        let positions = self.generations.values().map(|generation| &generation.position);
        if self.scope.learn(positions.filter(|position| position.state != State::Copy)) {
            return None;
        }
        let outcome = self.add(candidates, &listing, reporter);
        self.expire();
        outcome
    }

    fn numbers(&self, selects: impl Fn(&Generation) -> bool) -> Vec<u64> {
        let selected = self.generations.iter().filter(|(_, generation)| selects(generation));
        selected.map(|(number, _)| *number).collect()
    }

    /// Returns whether to read a file that no generation has.
    fn is_wanted(&self, file: &Listed) -> bool {
        let is_recent = file.stamp.modified_ns >= self.started_ns;
        file.stamp.bytes > 0
            && file.log.is_some()
            && (file.is_matched || is_recent)
            && self.unreadable.get(&file.id) != Some(&Some(file.stamp))
    }

    /// Finds generations by their inodes. Returns those that have just lost their files, and the
    /// files of the others.
    fn find_by_id(
        &mut self,
        listing: &Listing,
        reporter: &dyn Reporter,
    ) -> Option<(Vec<u64>, BTreeSet<FileId>)> {
        let mut missing = Vec::new();
        let mut taken = BTreeSet::new();
        for number in self.numbers(|generation| generation.position.state != State::Copy) {
            let generation = self.generations.get_mut(&number)?;
            let id = generation.position.id;
            let Some(file) = listing.get(&id).filter(|file| !taken.contains(&file.id)) else {
                let is_known = generation.is_gone() || generation.detached_at.is_some();
                generation.content.take_if(|content| !content.is_held());
                if generation.is_truncated || !is_known {
                    missing.push(number);
                }
                continue;
            };
            let was_gone = generation.is_gone();
            let is_written = file.stamp != generation.position.stamp;
            let is_unread = generation.unread_bytes() > 0;
            let is_due = is_written || is_unread || was_gone || file.is_live();
            let checked = if is_due { check(generation, file, is_written) } else { Ok(Some(())) };
            let is_readable = checked.is_ok();
            if generation.is_truncated {
                if was_gone {
                    self.remove(number);
                } else {
                    missing.push(number);
                }
                continue;
            }
            if generation.relocate(file) {
                self.changed.insert(number);
            }
            match checked {
                Ok(opened) => opened?,
                Err(error) if is_moved(&error) => return None,
                Err(error) => self.report_unreadable(file, &error, reporter),
            }
            taken.insert(id);
            if is_readable && is_due {
                self.unreadable.remove(&id);
            }
            if is_readable && (is_written || is_unread) {
                self.pending.insert(number);
            }
        }
        Some((missing, taken))
    }

    /// Returns the known copies that are unchanged.
    fn find_copies(&mut self, listing: &Listing) -> BTreeMap<FileId, u64> {
        let mut copies = BTreeMap::new();
        for (number, copy) in &mut self.generations {
            if copy.position.state != State::Copy {
                continue;
            }
            copy.content = None;
            if let Some(file) = listing.get(&copy.position.id)
                && file.stamp == copy.position.stamp
            {
                copies.insert(file.id, *number);
                if copy.relocate(file) {
                    self.changed.insert(*number);
                }
            }
        }
        copies
    }

    /// Returns `None` if the file was renamed, and `Some(None)` if it is unreadable.
    fn open(&mut self, file: Listed, reporter: &dyn Reporter) -> Option<Option<Candidate>> {
        let open = || -> io::Result<Option<(Content, Vec<u8>)>> {
            let Some(mut content) = Content::open(&file.path, file.id)? else { return Ok(None) };
            content.require_lines()?;
            let head = content.head()?;
            content.stop_decoding();
            Ok(Some((content, head)))
        };
        match open() {
            Ok(Some((_, head))) if head.is_empty() => Some(None),
            Ok(Some((content, head))) => Some(Some(Candidate { file, content, head })),
            Ok(None) if file.is_relevant => None,
            Ok(None) => Some(None),
            Err(error) if is_moved(&error) => None,
            Err(error) => {
                self.report_unreadable(&file, &error, reporter);
                Some(None)
            }
        }
    }

    /// Moves generations to the candidates that hold them. Returns those that none holds, or `None`
    /// if a candidate was renamed.
    fn claim(
        &mut self,
        mut numbers: Vec<u64>,
        candidates: &mut Vec<Candidate>,
        coverage: Coverage,
        taken: &mut BTreeSet<FileId>,
        reporter: &dyn Reporter,
    ) -> Option<Vec<u64>> {
        // A short generation can be the start of a longer one, so the longer one chooses first.
        numbers.sort_by_key(|number| Reverse(self.generations[number].position.fingerprint.offset));
        let mut unplaced = Vec::new();
        for number in numbers {
            let Some(generation) = self.generations.get_mut(&number) else { continue };
            if generation.is_truncated {
                generation.content = None;
            }
            // A file that was moved to another directory is still read through its descriptor.
            let is_elsewhere = generation.content.as_ref().is_some_and(|open| !open.is_deleted());
            let is_copy = generation.position.state == State::Copy;
            let mut indexes: Vec<usize> = (0..candidates.len()).collect();
            indexes.retain(|index| {
                let file = &candidates[*index].file;
                let is_touched = is_copy && file.id == generation.position.id;
                !is_elsewhere && (is_touched || generation.may_move_to(file))
            });
            // Among files with the same first lines, the right one was written next.
            indexes.sort_by_key(|index| {
                let lag_ns = generation.lag_ns(&candidates[*index].file);
                (coverage == Coverage::Whole && lag_ns > 0, lag_ns.unsigned_abs())
            });
            let mut found = None;
            for index in indexes {
                // If the candidate is unreadable, that is reported when it is taken for a new file.
                let holds = match generation.is_in(&mut candidates[index], coverage) {
                    Err(error) if is_moved(&error) => return None,
                    holds => holds.unwrap_or(false),
                };
                candidates[index].content.stop_decoding();
                if holds {
                    found = Some(index);
                    break;
                }
            }
            let moved = found.map(|index| generation.move_to(candidates.swap_remove(index)));
            let lost_bytes = match moved {
                Some(Ok(lost_bytes)) => lost_bytes,
                Some(Err(error)) if is_moved(&error) => return None,
                Some(Err(_)) | None => {
                    unplaced.push(number);
                    continue;
                }
            };
            if lost_bytes > 0 && self.scope.selects(&generation.position) {
                count_loss(lost_bytes, reporter);
                let position = &generation.position;
                reporter.warn(&format!(
                    "{} lost at least {lost_bytes} bytes, which were written after it was copied \
                     to {}",
                    position.name, position.path
                ));
            }
            taken.insert(generation.position.id);
            self.changed.insert(number);
            if !is_copy {
                self.pending.insert(number);
            }
        }
        Some(unplaced)
    }

    /// Handles a generation that no listed file holds.
    fn give_up(&mut self, number: u64, reporter: &dyn Reporter) {
        let Some(generation) = self.generations.get_mut(&number) else { return };
        self.pending.insert(number);
        if generation.content.is_some() {
            generation.detached_at = Some(Instant::now());
            return;
        }
        let position = &generation.position;
        let cause = if generation.is_truncated { "truncated" } else { "deleted or moved away" };
        let what = format!("{} was {cause}, and no copy was found", position.path);
        let line = position.lines;
        match generation.unread_bytes() {
            _ if !self.scope.selects(position) => {}
            0 if generation.is_rotated() => {}
            0 => {
                reporter.warn(&format!("{what}: any lines after line {line} are lost"));
                // Without a successor, the log has probably ended and was cleaned up.
                if generation.path.exists() {
                    count_loss(0, reporter);
                }
            }
            unread => {
                reporter
                    .warn(&format!("{what}: at least {unread} bytes after line {line} are lost"));
                count_loss(unread, reporter);
            }
        }
        if generation.is_truncated {
            self.remove(number);
            return;
        }
        generation.position.state = State::Gone { since_ns: now_ns() };
        self.changed.insert(number);
    }

    /// Adds the remaining candidates as copies or as new generations.
    fn add(
        &mut self,
        mut candidates: Vec<Candidate>,
        listing: &Listing,
        reporter: &dyn Reporter,
    ) -> Option<ScanOutcome> {
        let mut outcome = ScanOutcome::Complete;
        if candidates.is_empty() {
            return Some(outcome);
        }
        let paths: BTreeSet<&str> = listing.values().map(|file| file.text.as_str()).collect();
        // An original has a shorter name than its copy.
        candidates.sort_by_key(|candidate| candidate.file.text.len());
        let mut added: Vec<Generation> = Vec::new();
        for mut candidate in candidates {
            let file = candidate.file.clone();
            let is_being_compressed = candidate.content.is_compressed()
                && paths.contains(without_compression(&file.text))
                && (Duration::from_nanos(1)..COPY_WAIT).contains(&age(file.stamp.modified_ns));
            let verdict = if is_being_compressed {
                Ok(Some(Verdict::Wait))
            } else {
                self.judge(&mut candidate, &mut added)
            };
            let generation = match verdict {
                Ok(None) => return None,
                Ok(Some(Verdict::Wait)) => {
                    outcome = ScanOutcome::Undecided;
                    continue;
                }
                Ok(Some(Verdict::CopyOf(log))) => copy_in(candidate, log),
                Ok(Some(Verdict::New)) => match (candidate.content.size(), file.log.clone()) {
                    (Ok(size), Some(log)) => Ok(Generation::new(candidate, log, size)),
                    (Ok(_), None) => continue,
                    (Err(error), _) => Err(error),
                },
                Err(error) => Err(error),
            };
            match generation {
                Ok(generation) => added.push(generation),
                Err(error) if is_moved(&error) => return None,
                Err(error) => self.report_unreadable(&file, &error, reporter),
            }
        }

        for generation in self.generations.values_mut() {
            if added.iter_mut().any(|rotated| generation.is_continued_in(rotated)) {
                generation.is_truncated = true;
                return None;
            }
        }

        order::sort(&mut added, self.generations.values());
        for generation in added {
            let number = self.next_number;
            self.next_number += 1;
            self.changed.insert(number);
            self.unreadable.remove(&generation.position.id);
            if generation.is_followed() {
                self.pending.insert(number);
            }
            self.generations.insert(number, generation);
        }
        Some(outcome)
    }

    /// Compares a candidate with the files that it may be a copy of. Returns `None` if one of them
    /// has changed.
    fn judge(
        &mut self,
        candidate: &mut Candidate,
        added: &mut [Generation],
    ) -> io::Result<Option<Verdict>> {
        let file = candidate.file.clone();
        let is_compressed = candidate.content.is_compressed();
        let born_ns = file.id.born_ns.unwrap_or(file.stamp.modified_ns);
        let is_fresh = (Duration::from_nanos(1)..COPY_WAIT).contains(&age(file.stamp.modified_ns))
            && age(born_ns) < COPY_WAIT_MAX;
        let known_count = self.generations.len();
        let mut verdict = Verdict::New;
        for (index, other) in self.generations.values_mut().chain(added).enumerate() {
            let position = &other.position;
            let is_namesake = file.originals.contains(&position.path)
                || (is_compressed
                    && other.detached_at.is_some()
                    && file.originals.contains(&position.origin));
            let may_be_copy = is_fresh
                && matches!(verdict, Verdict::New)
                && index < known_count
                && !other.is_rotated()
                && other.path.parent() == file.path.parent();
            if !is_namesake && !may_be_copy {
                continue;
            }
            match other.is_copied_in(candidate)? {
                None => return Ok(None),
                Some(false) => {}
                Some(true) if !is_namesake => verdict = Verdict::Wait,
                Some(true) => {
                    let name = other.position.name.clone();
                    let origin = other.position.origin.clone();
                    return Ok(Some(Verdict::CopyOf(LogName { name, origin })));
                }
            }
        }
        Ok(Some(verdict))
    }

    /// Closes the rotated files that have stopped growing, and forgets those that are long gone.
    fn expire(&mut self) {
        let mut expired = Vec::new();
        let mut gone_count = 0;
        for (number, generation) in self.generations.iter_mut().rev() {
            if let State::Gone { since_ns } = generation.position.state {
                gone_count += 1;
                if gone_count > GONE_COUNT_MAX || age(since_ns) > GONE_AGE_MAX {
                    expired.push(*number);
                }
                continue;
            }
            if generation.unread_bytes() > 0 || self.pending.contains(number) {
                continue;
            }
            let position = &mut generation.position;
            match generation.detached_at {
                // A failed transaction needs the file again, so its position must be stored.
                Some(at) if at.elapsed() > LINGER && !self.changed.contains(number) => {
                    position.state = State::Gone { since_ns: now_ns() };
                    generation.detached_at = None;
                    generation.content = None;
                    self.changed.insert(*number);
                }
                Some(_) => {}
                None if position.path == position.origin => {}
                None if age(position.stamp.modified_ns) > LINGER => generation.content = None,
                None => {}
            }
        }
        for number in expired {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) {
        self.generations.remove(&number);
        self.changed.insert(number);
    }

    /// Returns how many files could not be read in the latest scan.
    pub fn unreadable_count(&self) -> usize {
        self.unreadable.len()
    }

    /// Warns once about a file. It is read when that becomes possible.
    fn report_unreadable(&mut self, file: &Listed, error: &io::Error, reporter: &dyn Reporter) {
        let is_incomplete = error.kind() == ErrorKind::UnexpectedEof;
        if file.log.is_none() || (is_incomplete && age(file.stamp.modified_ns) < LINGER) {
            return;
        }
        let stamp = error.raw_os_error().is_none().then_some(file.stamp);
        if self.unreadable.insert(file.id, stamp).is_none() {
            reporter.warn(&format!("cannot read {}: {error}", file.text));
        }
    }
}

fn count_loss(bytes_len: u64, reporter: &dyn Reporter) {
    if let Some(status) = reporter.status() {
        status.losses.add(1);
        status.lost_bytes.add(bytes_len);
    }
}

/// Opens a generation's file, and verifies it if it was written. Returns `None` if it was renamed.
fn check(generation: &mut Generation, file: &Listed, is_written: bool) -> io::Result<Option<()>> {
    if is_written && generation.content.as_ref().is_some_and(Content::is_compressed) {
        generation.content = None;
    }
    if let Some(content) = &mut generation.content {
        content.path.clone_from(&file.path);
    } else {
        let Some(mut content) = Content::open(&file.path, file.id)? else { return Ok(None) };
        if is_written {
            // Compressed data that is being written says nothing yet.
            content.size()?;
        }
        generation.content = Some(content);
    }
    if is_written {
        generation.verify()?;
    }
    Ok(Some(()))
}

/// Returns the generation that marks a file as a copy.
fn copy_in(mut candidate: Candidate, log: LogName) -> io::Result<Generation> {
    let size = candidate.content.size()?;
    let window = candidate.content.window(size)?.unwrap_or_default();
    let mut copy = Generation::new(candidate, log, size);
    copy.position.fingerprint.seek(size, &window);
    copy.position.state = State::Copy;
    copy.content = None;
    Ok(copy)
}

/// Returns what must not change during a scan: the files, their names, and which are empty.
fn outline(listing: &Listing) -> impl Iterator<Item = (FileId, &str, bool)> {
    let relevant = listing.values().filter(|file| file.is_relevant);
    relevant.map(|file| (file.id, file.text.as_str(), file.stamp.bytes == 0))
}
