//! Deletes segments and partition directories.
//!
//! A file is first renamed under the partition lock, which is quick. A [`Removal`] then deletes it
//! without the lock.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::broker::log::error::io_at;
use crate::broker::log::segment::FileKind;
use crate::broker::log::{Log, LogError};
use crate::os::remove_tree;
use crate::types::Offset;

/// Files and directories that are no longer part of a log and have to be deleted. Readers that have
/// them open can finish.
#[derive(Debug, Default)]
pub struct Removal {
    pub(in crate::broker::log) paths: Vec<PathBuf>,
    pub(super) is_partial: bool,
}

impl Removal {
    /// Creates the deletion of a path that was already renamed.
    pub(in crate::broker::log) fn of_renamed(path: PathBuf) -> Removal {
        Removal { paths: vec![path], is_partial: false }
    }

    /// Renames a partition directory so that it is never opened again, and returns its deletion.
    pub fn of_partition(dir: &Path) -> Result<Removal, LogError> {
        rename_uniquely(dir, "delete").map(Removal::of_renamed)
    }

    /// Returns whether more segments may be due for deletion. Call [`Log::retain`] again for them.
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Deletes the paths. It can be retried after a failure.
    pub fn run(&self) -> Result<(), LogError> {
        for path in &self.paths {
            let removed =
                if path.is_dir() { remove_tree(path) } else { std::fs::remove_file(path) };
            match removed {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(io_at(path)(source));
                }
                _ => (),
            }
        }
        Ok(())
    }
}

impl Log {
    /// Closes the log and renames its directory. The returned job deletes the files.
    pub fn delete(self) -> Result<Removal, LogError> {
        let dir = Arc::clone(&self.dir);
        drop(self);
        Removal::of_partition(&dir)
    }
}

/// Renames a stray partition directory so that it is neither opened nor deleted. Returns its new
/// path.
pub fn set_stray_aside(dir: &Path) -> Result<PathBuf, LogError> {
    rename_uniquely(dir, "stray")
}

fn rename_uniquely(dir: &Path, suffix: &str) -> Result<PathBuf, LogError> {
    let renamed = unique_sibling(dir, suffix).map_err(io_at(dir))?;
    std::fs::rename(dir, &renamed).map_err(io_at(dir))?;
    Ok(renamed)
}

/// Returns the path `NAME.UNIQUE-SUFFIX` beside a directory, as in Kafka. `NAME` is shortened to
/// stay within 255 bytes.
pub(super) fn unique_sibling(dir: &Path, suffix: &str) -> io::Result<PathBuf> {
    let mut random = [0; 16];
    crate::host::random::try_fill(&mut random).map_err(io::Error::other)?;
    let unique = hex::encode(random);
    let mut name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
    name.truncate(255 - ".-".len() - unique.len() - suffix.len());
    Ok(dir.with_file_name(format!("{name}.{unique}-{suffix}")))
}

/// Deletes the files of a segment.
///
/// The `.log` is deleted last, so the segment survives a failure. The offset index is deleted
/// first, because its absence makes recovery scan the segment and rebuild the transaction index.
pub(in crate::broker::log) fn remove_segment(dir: &Path, base: Offset) -> Result<(), LogError> {
    for kind in [FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex, FileKind::Log] {
        if let Some(renamed) = rename_deleted(kind.path(dir, base))? {
            std::fs::remove_file(renamed).map_err(io_at(dir))?;
        }
    }
    Ok(())
}

/// Adds `.deleted` to a file's name, as Kafka does before it deletes the file. Returns `None` if
/// the file does not exist.
pub(in crate::broker::log) fn rename_deleted(path: PathBuf) -> Result<Option<PathBuf>, LogError> {
    let mut renamed = path.clone().into_os_string();
    renamed.push(".deleted");
    match std::fs::rename(&path, &renamed) {
        Ok(()) => Ok(Some(renamed.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(LogError::Io { path, source }),
    }
}
