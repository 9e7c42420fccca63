//! What share groups need from the broker.

use super::ShareError;
use crate::config::share::ShareConfig;
use crate::protocol::share_records::ShareRecord;
use crate::types::{Tick, TopicId};

/// The coordinator's view of the broker during one step.
pub trait Environment {
    fn now(&self) -> Tick;
    fn config(&self, group: &str) -> ShareConfig;
    /// Returns a topic's id and partition count.
    fn topic(&self, name: &str) -> Option<(TopicId, usize)>;
    fn is_consumer_group(&self, group: &str) -> bool;
    /// Appends the records as one batch, without waiting for replication.
    fn append(&mut self, records: &[ShareRecord]) -> Result<(), ShareError>;
}
