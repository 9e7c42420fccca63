//! Lists and watches the files that the patterns match, and those that rotation has made of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};

use glob::Pattern;

use super::content::{FileId, Stamp};
use super::names::{Naming, file_name, infix_origins, originals, suffix_origins};
use super::pattern::{FilePattern, MATCHING};
use super::position::Position;
use crate::os::sys::{DirEvent, DirWatcher};
use crate::tools::Reporter;

/// A regular file.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    /// Has no symbolic links.
    pub path: PathBuf,
    pub text: String,
    pub id: FileId,
    pub stamp: Stamp,
    /// Whether a pattern matches the file itself.
    pub is_matched: bool,
    /// The log that the file is, or is a generation of.
    pub log: Option<LogName>,
    /// The paths that it may be a copy of, judging by its name.
    pub originals: Vec<String>,
    /// False for a file that is listed only because it is in the same directory as others.
    pub is_relevant: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct LogName {
    /// As the pattern spells it.
    pub name: String,
    /// Without symbolic links.
    pub origin: String,
}

impl Listed {
    /// Returns whether the file has the name that a program writes to.
    pub fn is_live(&self) -> bool {
        self.log.as_ref().is_some_and(|log| log.origin == self.text)
    }
}

pub(super) type Listing = BTreeMap<FileId, Listed>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Breadth {
    Relevant,
    WholeDirectories,
}

/// What the positions add to the patterns.
#[derive(Default)]
pub(super) struct Known {
    pub paths: BTreeSet<PathBuf>,
    pub origins: BTreeSet<String>,
}

impl Known {
    fn origins_by_name(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut by_name: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for origin in &self.origins {
            by_name.entry(file_name(origin)).or_default().push(origin);
        }
        by_name
    }
}

/// The patterns, and what they expanded to in the latest listing.
pub(super) struct Scope {
    patterns: Vec<FilePattern>,
    exclusions: Vec<FilePattern>,
    /// For each real directory, the namings that rotations have shown there.
    namings: BTreeMap<PathBuf, BTreeMap<Naming, LogName>>,
    /// The files that this process writes.
    excluded: Vec<FileId>,
    /// For each real directory, its spellings and the patterns of names in it.
    directories: BTreeMap<PathBuf, Vec<(PathBuf, Pattern)>>,
    /// The matched name of each target of a symbolic link.
    links: BTreeMap<PathBuf, String>,
    watcher: Option<DirWatcher>,
    watched: BTreeMap<i32, PathBuf>,
    /// Whether every directory is watched.
    pub is_watched: bool,
    unreadable: BTreeSet<PathBuf>,
}

impl Scope {
    pub fn new(
        patterns: Vec<FilePattern>,
        exclusions: Vec<FilePattern>,
        excluded: Vec<FileId>,
    ) -> Scope {
        Scope {
            patterns,
            exclusions,
            namings: BTreeMap::new(),
            excluded,
            directories: BTreeMap::new(),
            links: BTreeMap::new(),
            watcher: DirWatcher::new().ok(),
            watched: BTreeMap::new(),
            is_watched: false,
            unreadable: BTreeSet::new(),
        }
    }

    /// Returns whether the patterns include the log of a position. Those of an earlier run may have
    /// been wider, or spelled differently.
    pub fn selects(&self, position: &Position) -> bool {
        let Position { name, origin, .. } = position;
        (self.patterns.iter().any(|pattern| pattern.matches(name)) && !self.excludes(name))
            || self.matched_name(Path::new(origin)).is_some()
    }

    fn excludes(&self, path: &str) -> bool {
        self.exclusions.iter().any(|pattern| pattern.matches(path))
    }

    /// Learns how logs name their generations from where the known ones are. Returns whether the
    /// next listing may differ.
    pub fn learn<'a>(&mut self, positions: impl Iterator<Item = &'a Position>) -> bool {
        let before = std::mem::take(&mut self.namings);
        let targets: BTreeMap<&String, &PathBuf> =
            self.links.iter().map(|(target, name)| (name, target)).collect();
        let mut namings: BTreeMap<PathBuf, BTreeMap<Naming, LogName>> = BTreeMap::new();
        for position in positions {
            let Position { name, origin, path, .. } = position;
            let directory = Path::new(path).parent().unwrap_or(Path::new("/"));
            let target = targets.get(name).map(|target| lossy(target));
            let (naming, origin) = match target.filter(|target| target != origin) {
                Some(target) => (Naming::of_series(file_name(path), file_name(&target)), target),
                None if path == origin => continue,
                None => (Naming::of_rename(file_name(origin), file_name(path)), origin.clone()),
            };
            if let Some(naming) = naming
                && self.log_of(Path::new(path), &|_| true).is_none()
                && self.selects(position)
            {
                let log = LogName { name: name.clone(), origin };
                namings.entry(directory.to_owned()).or_default().insert(naming, log);
            }
        }
        self.namings = namings;
        self.namings != before
    }

    /// Returns a descriptor that is readable while there are events.
    pub fn events_fd(&self) -> Option<BorrowedFd<'_>> {
        self.watcher.as_ref().map(DirWatcher::fd)
    }

    /// Takes the pending events. Returns the files that were written, and whether anything else
    /// has changed that concerns the patterns or the files in `is_known`.
    pub fn take_events(&self, is_known: &dyn Fn(&Path) -> bool) -> (BTreeSet<PathBuf>, bool) {
        let mut written = BTreeSet::new();
        let mut has_changed = false;
        for event in self.watcher.iter().flat_map(DirWatcher::take_events) {
            let (watch, name, is_write) = match event {
                DirEvent::Written(watch, name) => (watch, name, true),
                DirEvent::Changed(watch, name) => (watch, name, false),
                DirEvent::Other => {
                    has_changed = true;
                    continue;
                }
            };
            let Some(directory) = self.watched.get(&watch) else { continue };
            let path = directory.join(name);
            if !is_known(&path) {
                has_changed = has_changed || self.log_of(&path, &|_| true).is_some();
            } else if is_write {
                written.insert(path);
            } else {
                has_changed = true;
            }
        }
        (written, has_changed)
    }

    /// Returns `None` if a file was renamed during the listing.
    pub fn list(
        &mut self,
        known: &Known,
        breadth: Breadth,
        reporter: &dyn Reporter,
    ) -> Option<Listing> {
        self.expand();
        let mut names = BTreeMap::new();
        self.links.clear();
        for directory in self.directories.keys().cloned().collect::<Vec<_>>() {
            let found = self.read_directory(&directory, reporter);
            self.resolve_links(&directory, &found);
            names.insert(directory, found);
        }
        let others = self.links.keys().chain(&known.paths).filter_map(|path| path.parent());
        for directory in others.map(Path::to_owned).collect::<BTreeSet<_>>() {
            names.entry(directory).or_insert_with_key(|path| self.read_directory(path, reporter));
        }

        let exists = |origin: &Path| known.origins.contains(&lossy(origin)) || origin.exists();
        let origins_by_name = known.origins_by_name();
        let mut listing = Listing::new();
        for (directory, found) in &names {
            for (name, _) in found.iter().filter(|(_, kind)| kind.is_file()) {
                let path = directory.join(name);
                let log = self.log_of(&path, &exists);
                let is_relevant = log.is_some() || known.paths.contains(&path);
                if !is_relevant && breadth == Breadth::Relevant {
                    continue;
                }
                let metadata = match path.symlink_metadata() {
                    Ok(metadata) => metadata,
                    Err(error) if is_relevant && error.kind() == ErrorKind::NotFound => {
                        return None;
                    }
                    Err(_) => continue,
                };
                let file = Listed {
                    text: lossy(&path),
                    id: FileId::of(&metadata),
                    stamp: Stamp::of(&metadata),
                    is_matched: self.matched_name(&path).is_some(),
                    log,
                    originals: original_paths(directory, &name.to_string_lossy(), &origins_by_name),
                    is_relevant,
                    path,
                };
                // Hard links are one file.
                let rank = |file: &Listed| (file.is_live(), file.is_relevant);
                if listing.get(&file.id).is_none_or(|other| rank(&file) > rank(other)) {
                    listing.insert(file.id, file);
                }
            }
        }
        listing.retain(|id, _| !self.excluded.contains(id));
        Some(listing)
    }

    /// Finds the directories of the patterns, and watches those in which more can appear.
    fn expand(&mut self) {
        self.is_watched = true;
        self.watched.clear();
        self.directories.clear();
        for pattern in self.patterns.clone() {
            for (depth, ancestor) in pattern.directory.ancestors().enumerate() {
                let found = directories_of(ancestor);
                for spelling in &found {
                    let Ok(real) = spelling.canonicalize() else { continue };
                    if depth > 0 {
                        self.watch(&real);
                        continue;
                    }
                    let names = self.directories.entry(real).or_default();
                    names.push((spelling.clone(), pattern.name.clone()));
                }
                if !found.is_empty() && !lossy(ancestor).contains(['*', '?', '[']) {
                    break;
                }
            }
        }
    }

    fn watch(&mut self, directory: &Path) {
        match self.watcher.as_ref().map(|watcher| watcher.watch(directory)) {
            Some(Ok(watch)) => {
                self.watched.insert(watch, directory.to_owned());
            }
            Some(Err(error)) if error.kind() == ErrorKind::NotFound => {}
            Some(Err(_)) | None => self.is_watched = false,
        }
    }

    fn read_directory(
        &mut self,
        directory: &Path,
        reporter: &dyn Reporter,
    ) -> Vec<(OsString, fs::FileType)> {
        // Watch first, so that each change is either listed or reported.
        self.watch(directory);
        let read = || -> io::Result<Vec<_>> {
            let entries: Vec<_> = fs::read_dir(directory)?.collect::<io::Result<_>>()?;
            let typed = |entry: &fs::DirEntry| Some((entry.file_name(), entry.file_type().ok()?));
            Ok(entries.iter().filter_map(typed).collect())
        };
        read().unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound && self.unreadable.insert(directory.to_owned()) {
                reporter.warn(&format!("cannot list {}: {error}", directory.display()));
            }
            Vec::new()
        })
    }

    fn resolve_links(&mut self, directory: &Path, found: &[(OsString, fs::FileType)]) {
        for (name, _) in found.iter().filter(|(_, kind)| kind.is_symlink()) {
            let path = directory.join(name);
            let Some(matched) = self.matched_name(&path) else { continue };
            // During a rotation, the target is missing for a moment.
            let dangling = || {
                let target = directory.join(fs::read_link(&path).ok()?);
                Some(target.parent()?.canonicalize().ok()?.join(target.file_name()?))
            };
            if let Some(target) = path.canonicalize().ok().or_else(dangling) {
                self.links.insert(target, matched);
            }
        }
    }

    fn matched_name(&self, path: &Path) -> Option<String> {
        let by_pattern = || {
            let name = path.file_name()?.to_string_lossy();
            let mut patterns = self.directories.get(path.parent()?)?.iter();
            let (spelling, _) = patterns.find(|(_, names)| names.matches_with(&name, MATCHING))?;
            Some(lossy(&spelling.join(&*name)))
        };
        by_pattern().or_else(|| self.links.get(path).cloned()).filter(|name| !self.excludes(name))
    }

    /// Returns the log that a file belongs to. A file that matches a pattern is a log of its own,
    /// unless its name extends that of a log that `exists`.
    fn log_of(&self, path: &Path, exists: &dyn Fn(&Path) -> bool) -> Option<LogName> {
        let log_at = |origin: &Path| {
            Some(LogName { name: self.matched_name(origin)?, origin: lossy(origin) })
        };
        let name = path.file_name()?.to_string_lossy();
        let own = log_at(path);
        if own.is_none() && self.excludes(&lossy(path)) {
            return None;
        }
        let mut origins = suffix_origins(&name);
        if own.is_none() {
            origins.extend(infix_origins(&name));
        }
        let rotated_from = origins.iter().find_map(|origin| {
            let origin = path.with_file_name(origin);
            let log = log_at(&origin)?;
            (own.is_none() || exists(&origin)).then_some(log)
        });
        rotated_from.or(own).or_else(|| {
            // The longest start comes last.
            let mut namings = self.namings.get(path.parent()?)?.iter();
            namings.rfind(|(naming, _)| naming.matches(&name)).map(|(_, log)| log.clone())
        })
    }
}

/// Returns the paths that a file may be a copy of. If its directory has no such file, it may have
/// been rotated from another directory.
fn original_paths(
    directory: &Path,
    name: &str,
    origins_by_name: &BTreeMap<&str, Vec<&str>>,
) -> Vec<String> {
    let mut paths = Vec::new();
    for original in originals(name) {
        let sibling = directory.join(&original);
        paths.push(lossy(&sibling));
        if let Some(origins) = origins_by_name.get(original.as_str())
            && !sibling.exists()
        {
            paths.extend(origins.iter().map(|origin| (*origin).to_owned()));
        }
    }
    paths
}

fn directories_of(pattern: &Path) -> Vec<PathBuf> {
    let paths = glob::glob_with(&lossy(pattern), MATCHING).into_iter().flatten().flatten();
    let mut directories: Vec<PathBuf> = paths.filter(|path| path.is_dir()).collect();
    // `**` also matches no directory at all.
    if pattern.ends_with("**") {
        directories.extend(pattern.parent().into_iter().flat_map(directories_of));
    }
    directories
}

fn lossy(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
