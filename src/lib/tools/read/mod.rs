//! Reads ranges of records, by offset, by time or backward from the end, and decodes, selects and
//! reshapes them.

pub mod backward_search;
pub mod blocking;
pub mod browse;
pub mod pipeline;
pub mod range_reader;
pub mod scan;
pub mod time_range;
