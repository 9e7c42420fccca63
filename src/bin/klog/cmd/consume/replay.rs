//! Reports where a group reads records again, or how to make it do so.

use std::collections::BTreeMap;

use klog::types::{Offset, TopicPartition};

use crate::error::{Code, Failure};

/// Lists the offsets for a message.
pub fn list_offsets(offsets: &BTreeMap<TopicPartition, Offset>) -> String {
    let each: Vec<String> = offsets.iter().map(|(tp, at)| format!("{tp} offset {at}")).collect();
    each.join(", ")
}

/// Returns the failure for a group that has stayed past unprocessed records. They begin at
/// `offsets`.
pub fn not_moved_back(offsets: &BTreeMap<TopicPartition, Offset>, reason: &str) -> Failure {
    let message = format!(
        "cannot move the group back to its unprocessed records at {}: {reason}",
        list_offsets(offsets)
    );
    Failure::failed(Code::NotMovedBack, message).hint(
        "stop the group's members, then run for each partition: klog group reset GROUP -t \
         TOPIC:PARTITION --to OFFSET",
    )
}
