//! The operations on a log other than appends and reads: flushing, housekeeping, retention,
//! truncation and deletion.

pub(super) mod flush;
pub(super) mod housekeeping;
mod idle;
pub(super) mod removal;
mod retention;
mod tail_copy;
pub(super) mod truncate;
