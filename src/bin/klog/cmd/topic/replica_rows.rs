//! The table of replicas that `topic describe --replicas` and `top` show.

use klog::internal::tools::admin::replicas::ReplicaState;
use klog::types::TopicPartition;

use crate::output::report::{format_size, or_dash};

/// The last column is the bar, which only a terminal gets.
pub const HEADERS: &[&str] =
    &["topic", "partition", "replica", "state", "log end", "high watermark", "lag", "size", "log"];

pub fn cells(tp: &TopicPartition, replica: &ReplicaState) -> Vec<String> {
    vec![
        tp.topic.to_string(),
        tp.partition.to_string(),
        replica.broker.to_string(),
        replica.state.to_owned(),
        or_dash(replica.log_end),
        or_dash(replica.high_watermark),
        or_dash(replica.lag),
        or_dash(replica.bytes.map(|bytes| format_size(bytes.unsigned_abs()))),
        replica.bar(),
    ]
}
