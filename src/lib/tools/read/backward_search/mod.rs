//! Searches partitions from their ends, for `consume --tail` and the console's record list.
//!
//! Kafka reads only forwards, so each partition is read in windows of offsets that move towards its
//! start. A window can yield fewer records than offsets because of transaction markers, compaction
//! and filters. The search does no I/O: the caller reads the windows with a
//! [`Source`](super::source::Source) and adds the matches.
//!
//! `partition.rs` has the search in one partition. [`Tail`] and [`Page`] choose the window sizes
//! and select from the matches of all partitions.

mod page;
mod partition;
mod tail;

pub use page::{Order, Page, Timestamps};
pub use partition::Match;
pub use tail::{ByTime, Tail};
