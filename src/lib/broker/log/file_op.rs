//! Renames and removals as values, so that tests can interrupt a segment swap after any step.

use std::io;
use std::path::PathBuf;

use super::LogError;
use super::error::io_at;

/// One file operation of a segment swap.
#[derive(Debug)]
pub(super) enum FileOp {
    /// Gives a new file its final name.
    Rename { from: PathBuf, to: PathBuf },
    /// Unlinks a file if it exists. Its space is freed when its last handle is closed.
    Remove(PathBuf),
}

impl FileOp {
    /// Applies the steps in order, and stops at the first failure.
    pub(super) fn apply_all(steps: Vec<FileOp>) -> Result<(), LogError> {
        for step in steps {
            step.apply()?;
        }
        Ok(())
    }

    pub(super) fn apply(self) -> Result<(), LogError> {
        match self {
            FileOp::Rename { from, to } => std::fs::rename(&from, to).map_err(io_at(from)),
            FileOp::Remove(path) => match std::fs::remove_file(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                gone => gone.map_err(io_at(path)),
            },
        }
    }
}
