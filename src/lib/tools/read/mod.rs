//! Reads ranges of records, by offset, by time or backward from the end.

pub mod backward_search;
pub(crate) mod blocking;
pub mod range_reader;
pub mod time_range;
