//! Saves a cluster to a directory, and restores it to any moment.
//!
//! A backup is a series of runs. Each run adds files of record batches, and one file that describes them.
//! `docs/reference/storage.md` has the format.

mod directory;
mod expiry;
mod format;
mod groups;
mod history;
mod moment;
mod offsets;
mod restore;
mod save;
mod schema_ids;
mod schemas;
mod segment;
mod selected;
mod verify;

pub use history::MomentParams;
pub use moment::Moment;
pub use offsets::SavedOffsets;
pub use restore::{Restore, RestoreParams, RestoreSummary};
pub use save::{Backup, BackupParams, RunSummary};
pub use selected::MomentTopic;
pub use verify::Depth;
