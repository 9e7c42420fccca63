//! Reads ranges of records, by offset, by time or backward from the end, and decodes, selects,
//! reshapes, counts and compares them.

pub mod backward_search;
pub mod blocking;
pub mod browse;
pub mod count;
pub mod diff;
mod owned_record;
pub mod pipeline;
pub mod scan;
pub mod snapshot;
pub mod source;
pub mod survey;
pub mod time_range;

pub use owned_record::OwnedRecord;
