//! Reads the runs of a backup, and commits new ones.
//!
//! A run writes its files into `.partial`. A commit syncs them, stores the run's file, moves them
//! into place and replaces the manifest, in that order. So after a crash, each file that the
//! manifest does not cover is in `.partial` or is listed in the next run's file.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use crc_fast::{CrcAlgorithm, Digest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::format::{Manifest, Run, VERSION};
use crate::os::make_private;
use crate::os::map_in_threads;
use crate::os::{LockFile, remove_tree, sync_dir};
use crate::tools::{ToolError, ToolErrorKind};

const MANIFEST: &str = "manifest.json";
const RUNS: &str = "runs";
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

    /// Visits the committed runs in order. The last checksum is compared after the last visit.
    pub fn for_each_run(&self, visit: &mut dyn FnMut(Run)) -> Result<(), ToolError> {
        let mismatch = |number| damaged(&self.run_path(number), "belongs to another backup");
        let mut previous = String::new();
        for number in 1..=self.manifest.runs_count {
            let (run, checksum): (Run, _) = read_json(&self.run_path(number))?;
            if run.previous_checksum != previous {
                return Err(mismatch(number.saturating_sub(1).max(1)));
            }
            previous = checksum;
            visit(run);
        }
        if previous != self.manifest.last_checksum {
            return Err(mismatch(self.manifest.runs_count));
        }
        Ok(())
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
            let (run, _): (Run, _) = read_json(&next)?;
            for file in run.files.iter().map(|file| path.join(file.path())).chain([next]) {
                match fs::remove_file(&file) {
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    removed => removed
                        .and_then(|()| sync_dir(parent_of(&file)))
                        .map_err(file_error("remove", &file))?,
                }
            }
        }
        let partial = path.join(PARTIAL);
        remove_tree(&partial).map_err(file_error("remove", &partial))
    }

    /// Returns the path at which a run writes a file before the commit.
    pub fn partial_path(&self, name: impl AsRef<Path>) -> Result<PathBuf, ToolError> {
        let partial = self.directory.path.join(PARTIAL);
        create_dirs(&partial)?;
        Ok(partial.join(name))
    }

    /// Commits a run, or only the new `manifest`. `partial` has the present path of each file.
    pub fn commit(
        &mut self,
        mut manifest: Manifest,
        run: Option<(Run, Vec<PathBuf>)>,
    ) -> Result<(), ToolError> {
        let root = &self.directory.path;
        if let Some((mut run, partial)) = run {
            sync_each(&partial, &|path| File::open(path)?.sync_all())?;
            run.previous_checksum = manifest.last_checksum;
            manifest.runs_count += 1;
            let run_path = self.directory.run_path(manifest.runs_count);
            create_dirs(parent_of(&run_path))?;
            manifest.last_checksum = self.write_json(&run_path, &run)?;

            let mut dirs = BTreeSet::from([root.clone()]);
            for (file, from) in run.files.iter().zip(&partial) {
                let to = root.join(file.path());
                create_dirs(parent_of(&to))?;
                fs::rename(from, &to).map_err(file_error("write", &to))?;
                dirs.extend(to.ancestors().skip(1).take(2).map(Path::to_owned));
            }
            sync_each(&Vec::from_iter(dirs), &sync_dir)?;
        }
        self.write_json(&root.join(MANIFEST), &manifest)?;
        self.directory.manifest = manifest;
        Ok(())
    }

    /// Replaces a file atomically and durably, and returns the checksum of its content.
    fn write_json(&self, path: &Path, content: &impl Serialize) -> Result<String, ToolError> {
        let content = serde_json::value::to_raw_value(content).expect("all keys are text");
        let checksum = checksum_of(content.get());
        let envelope = Envelope { version: VERSION, checksum, content: &content };
        let text = serde_json::to_string(&envelope).expect("the fields are plain values") + "\n";

        let partial = self.partial_path("next.json")?;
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

/// Fails if a committed file is missing or has another size.
pub(super) fn check_size(path: &Path, expected: u64) -> Result<(), ToolError> {
    let actual = fs::metadata(path).map_err(file_error("read", path))?.len();
    if actual != expected {
        return Err(damaged(path, &format!("has {actual} bytes instead of {expected}")));
    }
    Ok(())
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

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<(T, String), ToolError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let bytes = fs::read(path).map_err(file_error("read", path))?;
    let invalid = |error: serde_json::Error| damaged(path, &format!("is not valid: {error}"));
    let Versioned { version } = serde_json::from_slice(&bytes).map_err(invalid)?;
    if version != VERSION {
        let message = format!(
            "{} has format version {version}, and this klog reads only version {VERSION}",
            path.display()
        );
        return Err(ToolError::new(ToolErrorKind::DamagedBackup, message).hint("upgrade klog"));
    }
    let Envelope { checksum, content, .. } = serde_json::from_slice(&bytes).map_err(invalid)?;
    if checksum != checksum_of(content.get()) {
        return Err(damaged(path, "has a wrong checksum"));
    }
    Ok((serde_json::from_str(content.get()).map_err(invalid)?, checksum))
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

fn create_dirs(path: &Path) -> Result<(), ToolError> {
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
