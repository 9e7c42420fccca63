//! Reads the runs of a backup, and commits new ones.
//!
//! A run writes its files into `.partial`. A commit syncs them, stores the run's file, moves them
//! into place and replaces the manifest, in that order. So after a crash, each file that the
//! manifest does not cover is in `.partial` or is listed in the next run's file.
//!
//! A base replaces a run and all before it. It counts once its own file exists, which is written
//! after its new files and before anything is deleted.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use crc_fast::{CrcAlgorithm, Digest};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::format::{DataFile, Manifest, Run, VERSION};
use crate::os::make_private;
use crate::os::map_in_threads;
use crate::os::{LockFile, remove_tree, sync_dir};
use crate::tools::{ToolError, ToolErrorKind};

const MANIFEST: &str = "manifest.json";
const RUNS: &str = "runs";
const DATA: &str = "data";
/// It follows the number in the names of a base's files.
const BASE: &str = ".base";
const PARTIAL: &str = ".partial";
const LOCK: &str = ".lock";
/// A file system commits the syncs that overlap together.
const SYNC_THREADS: usize = 16;
const DAMAGE_HINT: &str = "copy that file again from an intact copy of the backup";

/// A backup as its manifest describes it.
pub(super) struct Directory {
    pub path: PathBuf,
    pub manifest: Manifest,
}

/// The right to add runs to a backup.
pub(super) struct DirectoryWriter {
    pub directory: Directory,
    _lock: LockFile,
}

/// A run whose file cannot be used.
pub(super) struct BrokenRun {
    pub error: ToolError,
    /// Whether the file is missing or ends early, as after an interrupted upload.
    pub is_cut: bool,
}

/// The outer object of each JSON file. The checksum covers the text of the content.
#[derive(Deserialize, Serialize)]
struct Envelope<'a> {
    version: u32,
    checksum: String,
    #[serde(borrow)]
    content: &'a RawValue,
}

impl Directory {
    /// Reads the manifest. It needs no lock, because committed files never change.
    pub fn open(path: &Path) -> Result<Directory, ToolError> {
        let manifest = path.join(MANIFEST);
        if !manifest.try_exists().map_err(file_error("read", &manifest))? {
            let message = format!("{} is not a backup: it has no {MANIFEST}", path.display());
            let error = ToolError::new(ToolErrorKind::DamagedBackup, message);
            return Err(error.hint("name a directory that 'klog backup' has written"));
        }
        Ok(Directory { path: path.to_owned(), manifest: read_json(&manifest)?.0 })
    }

    /// If the manifest cannot be read, derives one from the runs, and returns that error too.
    pub fn open_or_recover(path: &Path) -> Result<(Directory, Option<ToolError>), ToolError> {
        let error = match Directory::open(path) {
            Ok(directory) => return Ok((directory, None)),
            Err(error) => error,
        };
        let mut directory = Directory { path: path.to_owned(), manifest: Manifest::default() };
        for name in directory.list(RUNS).unwrap_or_default().iter().rev() {
            let Some(number) = number_of(name) else { continue };
            let Ok(run) = read_run(&path.join(RUNS).join(name)) else { continue };
            if !run.is_complete {
                continue;
            }
            let checksum = if name.contains(BASE) { run.previous_checksum } else { run.checksum };
            directory.manifest = Manifest {
                // It stays the same, so that such a restore can be resumed.
                id: checksum.clone(),
                runs_count: number,
                last_checksum: checksum,
                time_ms: run.time_ms,
                ..Manifest::default()
            };
            let manifest = path.join(MANIFEST);
            let error = if manifest.exists() { error } else { damaged(&manifest, "is missing") };
            return Ok((directory, Some(error)));
        }
        Err(error)
    }

    /// Returns whether there are runs that the manifest does not cover.
    pub fn has_later_runs(&self) -> Result<bool, ToolError> {
        let names = self.list(RUNS)?;
        Ok(names.iter().any(|name| number_of(name) > Some(self.manifest.runs_count)))
    }

    /// Visits the latest base and the committed runs after it, in order.
    pub fn for_each_run(&self, visit: &mut dyn FnMut(Run)) -> Result<(), ToolError> {
        for run in self.runs(self.bases()?[0]) {
            visit(run.map_err(|broken| broken.error)?);
        }
        Ok(())
    }

    /// Returns the numbers of the bases, the latest first. 0 stands for the time before run 1.
    pub fn bases(&self) -> Result<Vec<u64>, ToolError> {
        let suffix = format!("{BASE}.json");
        let names = self.list(RUNS)?;
        let numbers =
            names.iter().filter_map(|name| name.strip_suffix(&suffix)?.parse::<u64>().ok());
        let mut bases = Vec::from_iter(numbers.filter(|it| *it <= self.manifest.runs_count));
        if bases.is_empty() || self.run_path(1).exists() {
            bases.push(0);
        }
        bases.sort_unstable_by(|one, other| other.cmp(one));
        Ok(bases)
    }

    /// Reads one of [`Self::bases`], and the committed runs after it.
    pub fn runs(&self, base: u64) -> impl Iterator<Item = Result<Run, BrokenRun>> {
        let mut previous = (base == 0).then(String::new);
        (base.max(1)..=self.manifest.runs_count).map(move |number| {
            let path = if number == base { self.base_path(number) } else { self.run_path(number) };
            let expected = previous.take();
            let mut run =
                read_run(&path).map_err(|error| BrokenRun { error, is_cut: is_cut(&path) })?;
            run.number = number;
            if number == base {
                run.checksum.clone_from(&run.previous_checksum);
            }
            let is_last = number == self.manifest.runs_count;
            if expected.is_some_and(|expected| expected != run.previous_checksum)
                || (is_last && run.checksum != self.manifest.last_checksum)
            {
                let error = damaged(&path, "and the files beside it belong to different backups");
                return Err(BrokenRun { error, is_cut: false });
            }
            previous = Some(run.checksum.clone());
            Ok(run)
        })
    }

    /// Fails if a committed file is missing or has another size.
    pub fn check_size(&self, file: &DataFile) -> Result<(), ToolError> {
        let path = self.path.join(&file.path);
        let actual = fs::metadata(&path).map_err(file_error("read", &path))?.len();
        if actual != file.bytes_len {
            let problem = format!("has {actual} bytes instead of {}", file.bytes_len);
            return Err(damaged(&path, &problem));
        }
        Ok(())
    }

    /// Fails if a file is known to be unusable, without reading it.
    pub fn check_file(&self, file: &DataFile) -> Result<(), ToolError> {
        if file.is_damaged {
            return Err(damaged(&self.path.join(&file.path), "has changed"));
        }
        self.check_size(file)
    }

    /// Returns the sorted names in a subdirectory, which may be missing.
    fn list(&self, name: &str) -> Result<Vec<String>, ToolError> {
        let path = self.path.join(name);
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
        };
        let entries = entries.map_err(file_error("list", &path))?;
        let mut names =
            Vec::from_iter(entries.iter().filter_map(|it| it.file_name().into_string().ok()));
        names.sort();
        Ok(names)
    }

    fn base_path(&self, number: u64) -> PathBuf {
        self.path.join(RUNS).join(format!("{number:010}{BASE}.json"))
    }

    fn run_path(&self, number: u64) -> PathBuf {
        self.path.join(RUNS).join(format!("{number:010}.json"))
    }
}

impl DirectoryWriter {
    /// Locks a backup, or starts one in a missing or empty directory.
    pub fn open(path: &Path) -> Result<DirectoryWriter, ToolError> {
        make_private(path).map_err(file_error("create", path))?;
        if !path.join(MANIFEST).exists() {
            require_empty(path)?;
        }
        let lock_path = path.join(LOCK);
        let lock = append_to(&lock_path).map(drop).and_then(|()| LockFile::take(&lock_path));
        let Some(lock) = lock.map_err(file_error("lock", &lock_path))? else {
            let message = format!("another backup is writing to {}", path.display());
            return Err(ToolError::new(ToolErrorKind::BackupInUse, message)
                .hint("wait until it has ended, or name another directory"));
        };

        let is_new = !path.join(MANIFEST).exists();
        let directory = if is_new {
            let id = format!("{:016x}", fastrand::u64(..));
            Directory { path: path.to_owned(), manifest: Manifest { id, ..Manifest::default() } }
        } else {
            Directory::open(path)?
        };
        let writer = DirectoryWriter { directory, _lock: lock };
        if is_new {
            writer.write_json(&path.join(MANIFEST), &writer.directory.manifest)?;
            let parent = path.join("..");
            // The user may not be allowed to read the parent.
            let _ = sync_dir(&parent);
        }
        Ok(writer)
    }

    /// Removes what a run that has failed or was killed has left.
    pub fn discard_uncommitted(&mut self) -> Result<(), ToolError> {
        // A commit can fail after it has replaced the manifest.
        self.directory = Directory::open(&self.directory.path)?;
        let Directory { path, manifest } = &self.directory;
        if self.directory.run_path(manifest.runs_count + 2).exists() {
            return Err(damaged(&path.join(MANIFEST), "is older than the runs beside it"));
        }
        let next = self.directory.run_path(manifest.runs_count + 1);
        if next.exists() {
            let run = read_run(&next)?;
            remove_each(&Vec::from_iter(run.data.iter().map(|file| path.join(&file.path))))?;
            remove_each(&[next])?;
        }
        let partial = path.join(PARTIAL);
        remove_tree(&partial).map_err(file_error("remove", &partial))
    }

    /// Returns the directory in which a new file has its index as its name until the commit.
    pub fn partial_dir(&self) -> PathBuf {
        self.directory.path.join(PARTIAL)
    }

    /// Commits a run, or only the new `manifest`.
    pub fn commit(&mut self, mut manifest: Manifest, run: Option<Run>) -> Result<(), ToolError> {
        if let Some(mut run) = run {
            run.previous_checksum = manifest.last_checksum;
            manifest.runs_count += 1;
            let moves = self.name_files(&mut run, &format!("{:010}", manifest.runs_count))?;
            let run_path = self.directory.run_path(manifest.runs_count);
            create_dirs(parent_of(&run_path))?;
            manifest.last_checksum = self.write_json(&run_path, &run)?;
            self.move_files(&moves)?;
        }
        self.write_json(&self.directory.path.join(MANIFEST), &manifest)?;
        self.directory.manifest = manifest;
        Ok(())
    }

    /// Commits a base, which replaces the run with its number and all before.
    pub fn commit_base(&self, base: &mut Run) -> Result<(), ToolError> {
        let stem = format!("{:010}{BASE}", base.number);
        let moves = self.name_files(base, &stem)?;
        self.move_files(&moves)?;
        self.write_json(&self.directory.base_path(base.number), base).map(drop)
    }

    /// Deletes what the latest base has replaced. It can be repeated after a kill.
    pub fn remove_replaced(&self, base: &Run) -> Result<(), ToolError> {
        let root = &self.directory.path;
        let own = self.directory.base_path(base.number);
        let mut runs = Vec::new();
        for name in self.directory.list(RUNS)? {
            let path = root.join(RUNS).join(&name);
            if number_of(&name).is_some_and(|number| number <= base.number) && path != own {
                runs.push(path);
            }
        }
        // In this order, no moment is on offer after its files are gone.
        remove_each(&runs)?;

        let mut obsolete = base.obsolete.clone();
        // A base that was killed before its commit may have left files.
        let names = self.directory.list(DATA)?.into_iter().filter(|name| name.contains(BASE));
        let kept = BTreeSet::from_iter(base.data.iter().map(|file| &file.path));
        let paths = names.map(|name| Path::new(DATA).join(name));
        obsolete.extend(paths.filter(|path| !kept.contains(path)));
        remove_each(&Vec::from_iter(obsolete.iter().map(|path| root.join(path))))
    }

    /// Syncs and names the new files. Returns the present and the final path of each.
    fn name_files(&self, run: &mut Run, stem: &str) -> Result<Vec<(PathBuf, PathBuf)>, ToolError> {
        let mut moves = Vec::new();
        for (index, file) in run.data.iter_mut().enumerate() {
            if file.path.as_os_str().is_empty() {
                file.path = Path::new(DATA).join(format!("{stem}.{index}.log"));
                let from = self.partial_dir().join(index.to_string());
                moves.push((from, self.directory.path.join(&file.path)));
            }
        }
        let partial = Vec::from_iter(moves.iter().map(|(from, _)| from.clone()));
        sync_each(&partial, &|path| File::open(path)?.sync_all())?;
        Ok(moves)
    }

    fn move_files(&self, moves: &[(PathBuf, PathBuf)]) -> Result<(), ToolError> {
        let root = &self.directory.path;
        create_dirs(&root.join(DATA))?;
        for (from, to) in moves {
            fs::rename(from, to).map_err(file_error("write", to))?;
        }
        sync_each(&[root.join(DATA), root.clone()], &sync_dir)
    }

    /// Replaces a file atomically and durably, and returns the checksum of its content.
    fn write_json(&self, path: &Path, content: &impl Serialize) -> Result<String, ToolError> {
        let content = serde_json::value::to_raw_value(content).expect("all keys are text");
        let checksum = checksum_of(content.get());
        let envelope = Envelope { version: VERSION, checksum, content: &content };
        let text = serde_json::to_string(&envelope).expect("the fields are plain values") + "\n";

        create_dirs(&self.partial_dir())?;
        let partial = self.partial_dir().join("next.json");
        let write = || {
            let mut file = append_to(&partial)?;
            file.set_len(0)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&partial, path)?;
            sync_dir(parent_of(path))
        };
        write().map_err(file_error("write", path))?;
        Ok(envelope.checksum)
    }
}

impl Drop for DirectoryWriter {
    fn drop(&mut self) {
        // The files may have filled the disk.
        let _ = remove_tree(&self.directory.path.join(PARTIAL));
    }
}

/// Opens a file that only its owner can read, and creates it if it is missing.
pub(super) fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

pub(super) fn new_digest() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Nvme)
}

pub(super) fn checksum_text(digest: &Digest) -> String {
    format!("{:016x}", digest.finalize())
}

pub(super) fn file_error(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> ToolError {
    move |error| match (verb, error.kind()) {
        ("read", ErrorKind::NotFound) => damaged(path, "is missing"),
        _ => {
            let message = format!("cannot {verb} {}: {error}", path.display());
            ToolError::new(ToolErrorKind::UnreadableFile, message)
        }
    }
}

pub(super) fn damaged(path: &Path, problem: &str) -> ToolError {
    let message = format!("the backup is damaged: {} {problem}", path.display());
    ToolError::new(ToolErrorKind::DamagedBackup, message).hint(DAMAGE_HINT)
}

/// Returns the number in the name of a run's or a base's file.
fn number_of(name: &str) -> Option<u64> {
    name.split_once('.')?.0.parse().ok()
}

fn read_run(path: &Path) -> Result<Run, ToolError> {
    let (mut run, checksum, version): (Run, _, _) = read_json(path)?;
    run.checksum = checksum;
    if version == 1 {
        run.upgrade();
    }
    if !run.is_valid() {
        return Err(damaged(path, "names a file that is not its own"));
    }
    Ok(run)
}

fn is_cut(path: &Path) -> bool {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice::<IgnoredAny>(&bytes).is_err_and(|it| it.is_eof()),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// Returns the content, its checksum and its format version.
fn read_json<T: DeserializeOwned>(path: &Path) -> Result<(T, String, u32), ToolError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let bytes = fs::read(path).map_err(file_error("read", path))?;
    let invalid = |error: serde_json::Error| damaged(path, &format!("is not valid: {error}"));
    let Versioned { version } = serde_json::from_slice(&bytes).map_err(invalid)?;
    if !(1..=VERSION).contains(&version) {
        let message = format!(
            "{} has format version {version}, and this klog reads only up to version {VERSION}",
            path.display()
        );
        return Err(ToolError::new(ToolErrorKind::DamagedBackup, message).hint("upgrade klog"));
    }
    let Envelope { checksum, content, .. } = serde_json::from_slice(&bytes).map_err(invalid)?;
    if checksum != checksum_of(content.get()) {
        return Err(damaged(path, "has a wrong checksum"));
    }
    Ok((serde_json::from_str(content.get()).map_err(invalid)?, checksum, version))
}

fn checksum_of(text: &str) -> String {
    let mut digest = new_digest();
    digest.update(text.as_bytes());
    checksum_text(&digest)
}

/// Fails if the directory has files of something else.
fn require_empty(path: &Path) -> Result<(), ToolError> {
    let names = fs::read_dir(path).map_err(file_error("list", path))?.flatten();
    let names = Vec::from_iter(names.map(|entry| entry.file_name()));
    // A volume has such entries of its own, and so does a directory that is synced.
    let is_own = |name: &str| name.starts_with('.') || name == "lost+found";
    if names.iter().any(|name| name == RUNS) {
        return Err(damaged(&path.join(MANIFEST), "is missing"));
    }
    let Some(other) = names.iter().find(|name| !is_own(&name.to_string_lossy())) else {
        return Ok(());
    };
    let message = format!("{} is not a backup, and contains {}", path.display(), other.display());
    Err(ToolError::invalid(message).hint("name a new or empty directory"))
}

/// Removes those of the files that exist, in order and durably.
fn remove_each(paths: &[PathBuf]) -> Result<(), ToolError> {
    let mut dirs = BTreeSet::new();
    for path in paths {
        match fs::remove_file(path) {
            Ok(()) => {
                dirs.insert(parent_of(path).to_owned());
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(file_error("remove", path)(error)),
        }
    }
    sync_each(&Vec::from_iter(dirs), &sync_dir)
}

pub(super) fn create_dirs(path: &Path) -> Result<(), ToolError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(file_error("create", path))
}

fn sync_each(
    paths: &[PathBuf],
    sync: &(dyn Fn(&Path) -> io::Result<()> + Sync),
) -> Result<(), ToolError> {
    map_in_threads(paths, SYNC_THREADS, &|path| sync(path).map_err(file_error("sync", path)))
        .map(drop)
}

fn parent_of(path: &Path) -> &Path {
    path.parent().expect("the path is within the backup")
}
