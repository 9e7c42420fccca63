//! Keeps the names of earlier releases compiling.

use std::io;
use std::path::Path;

use super::LogFile;

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    BudgetGuard as Held, ResourceBudget as Scarce, is_disk_failure as is_of_disk,
    is_disk_full as is_out_of_room, mount_id as mounting_of, read_optional as read_if_sound,
};

impl LogFile {
    #[doc(hidden)]
    #[deprecated = "use `open_existing`"]
    pub fn open_again(path: &Path) -> io::Result<LogFile> {
        Self::open_existing(path)
    }

    #[doc(hidden)]
    #[deprecated = "use `is_uncached_at`"]
    pub fn lacks(&self, position: u64) -> bool {
        self.is_uncached_at(position)
    }
}
