//! Log compaction. `job.rs` handles the segment files, `cleaner.rs` decides which records are kept,
//! and `removal_offset.rs` records how far tombstones may have been removed.

pub(super) mod cleaner;
pub(super) mod job;
pub(super) mod removal_offset;
