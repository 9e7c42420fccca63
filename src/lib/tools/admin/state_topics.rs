//! The topics in which brokers, the schema registry and klog's tools keep their state.

use crate::tools::{ToolError, ToolErrorKind};
use crate::types::TopicName;

/// The start of the name of the ledger topic of every redrive.
pub const LEDGER_PREFIX: &str = "__klog-redrive-";

/// The start of the name of the topic with the progress of a transactional id.
pub const PROGRESS_PREFIX: &str = "__klog-progress-";

/// The default topic of a schema registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// Says what depends on the records of `topic`. Returns `None` for an ordinary topic.
pub fn dependents(topic: &TopicName) -> Option<String> {
    let state = match topic.as_str().strip_prefix(LEDGER_PREFIX) {
        Some(letters) => format!(
            "the progress of 'klog topic redrive {letters}', which sends all dead letters again \
             without it"
        ),
        None if topic.as_str().starts_with(PROGRESS_PREFIX) => {
            "the progress of a transactional copy or of followed files, which cannot resume \
             without it"
                .to_owned()
        }
        None if topic.as_str() == SCHEMAS_TOPIC => {
            "the schemas of the schema registry, without which records cannot be decoded".to_owned()
        }
        None if topic.is_internal() => {
            "the committed offsets of groups or the state of transactions".to_owned()
        }
        None => return None,
    };
    Some(format!("'{topic}' holds {state}"))
}

/// Fails if the topic's reader needs it to have one partition. Brokers protect their own topics.
pub fn check_growable(topic: &TopicName) -> Result<(), ToolError> {
    match dependents(topic) {
        Some(dependents) if !topic.is_internal() => Err(ToolError::new(
            ToolErrorKind::StateTopic,
            format!("cannot add partitions to a topic that must have exactly one: {dependents}"),
        )),
        Some(_) | None => Ok(()),
    }
}
