//! Keeps the names of earlier releases compiling.

use std::io;
use std::path::Path;

use super::{AppendError, Appended, CompactJob, DataFolder, Log, ValidBatch};
use crate::types::{LeaderEpoch, Offset, WallMs};
use crate::wire::records::BatchHeader;

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{FlushResult as FlushedTo, RecoveryParams as OpenAs};

impl Log {
    #[doc(hidden)]
    #[deprecated = "use `append_buffered`"]
    pub fn gather_as_leader(
        &mut self,
        batch: &ValidBatch,
        epoch: LeaderEpoch,
        now: WallMs,
    ) -> Result<Appended, AppendError> {
        self.append_buffered(batch, epoch, now)
    }

    #[doc(hidden)]
    #[deprecated = "use `has_buffered`"]
    pub fn has_gathered(&self) -> bool {
        self.has_buffered()
    }

    #[doc(hidden)]
    #[deprecated = "use `write_buffered`"]
    pub fn publish(&mut self) -> io::Result<()> {
        self.write_buffered()
    }

    #[doc(hidden)]
    #[deprecated = "use `is_in_sequence`"]
    pub fn has_all_before(&self, batch: &BatchHeader) -> bool {
        self.is_in_sequence(batch)
    }

    #[doc(hidden)]
    #[deprecated = "use `release_files_if_scarce`"]
    pub fn give_back_if_short(&mut self, from: Offset) {
        self.release_files_if_scarce(from)
    }
}

impl CompactJob {
    #[doc(hidden)]
    #[deprecated = "use `keeping_tombstones`"]
    pub fn keeping_ends(self) -> CompactJob {
        self.keeping_tombstones()
    }
}

impl DataFolder {
    #[doc(hidden)]
    #[deprecated = "use `is_data_dir`"]
    pub fn is_one(path: &Path) -> bool {
        Self::is_data_dir(path)
    }
}
