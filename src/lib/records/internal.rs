//! Decodes group metadata, transaction state and control records to JSON.

use serde_json::{Value, json};

use super::jsonl::write_base64;
use super::record::RecordView;
use crate::client::{
    ControlType, GroupState, InternalRecord, OffsetCommitValue, TransactionLogValue,
};

/// An internal record as JSON.
#[derive(Debug, PartialEq)]
pub struct DecodedRecord {
    /// The key as a JSON object.
    pub key: String,
    /// The value as a JSON object, or `None` for a tombstone.
    pub value: Option<String>,
}

impl DecodedRecord {
    /// Decodes a record. Returns `None` if it is malformed or of an unknown type.
    pub fn of(view: &RecordView<'_>) -> Option<DecodedRecord> {
        let decoded =
            InternalRecord::decode(view.topic, view.batch.control, view.key, view.value).ok()??;
        let (key, value) = match decoded {
            InternalRecord::Offset { group, topic, partition, committed } => (
                json!({ "type": "offset", "group": group, "topic": topic, "partition": partition }),
                committed.as_ref().map(offset),
            ),
            InternalRecord::Group { group, state } => {
                (json!({ "type": "group", "group": group }), state.as_ref().map(group_state))
            }
            InternalRecord::Part { kind, group, of, value } => {
                let bytes = |value: &[u8]| {
                    let mut text = Vec::new();
                    write_base64(&mut text, value);
                    json!({ "base64": String::from_utf8_lossy(&text) })
                };
                (json!({ "type": kind, "group": group, "of": of }), value.as_deref().map(bytes))
            }
            InternalRecord::Transaction { id, state } => (
                json!({ "type": "transaction", "transactional_id": id }),
                state.as_ref().map(transaction),
            ),
            InternalRecord::Marker { control, coordinator_epoch } => {
                let marker = match control {
                    ControlType::Abort => json!("abort"),
                    ControlType::Commit => json!("commit"),
                    ControlType::Other(number) => json!(number),
                };
                (
                    json!({ "type": "marker", "marker": marker }),
                    coordinator_epoch.map(|epoch| json!({ "coordinator_epoch": epoch })),
                )
            }
        };
        Some(DecodedRecord { key: key.to_string(), value: value.map(|value| value.to_string()) })
    }

    /// Returns the key and the value as one JSON object.
    pub fn line(&self) -> String {
        format!("{{\"key\":{},\"value\":{}}}", self.key, self.value.as_deref().unwrap_or("null"))
    }
}

fn offset(value: &OffsetCommitValue) -> Value {
    let non_negative = |number: i64| Some(number).filter(|number| *number >= 0);
    json!({
        "offset": value.offset,
        "leader_epoch": non_negative(i64::from(value.leader_epoch)),
        "metadata": value.metadata,
        "commit_timestamp": value.commit_timestamp,
        "expire_timestamp": non_negative(value.expire_timestamp),
    })
}

fn group_state(state: &GroupState) -> Value {
    let members = state.members.iter().map(|member| {
        json!({
            "id": member.id,
            "instance_id": member.instance_id,
            "client_id": member.client_id,
            "host": member.host,
            "rebalance_timeout_ms": member.rebalance_timeout_ms,
            "session_timeout_ms": member.session_timeout_ms,
            "topics": member.topics,
            "assigned": member.assigned.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    });
    json!({
        "protocol_type": state.protocol_type,
        "generation": state.generation,
        "protocol": state.protocol,
        "leader": state.leader,
        "since": state.since_ms,
        "members": members.collect::<Vec<_>>(),
    })
}

fn transaction(state: &TransactionLogValue) -> Value {
    let partitions = state.transaction_partitions.iter().flatten();
    let partitions = partitions.flat_map(|topic| {
        topic.partition_ids.iter().map(move |partition| format!("{}-{partition}", topic.topic))
    });
    json!({
        "state": state.status(),
        "producer_id": state.producer_id,
        "producer_epoch": state.producer_epoch,
        "timeout_ms": state.transaction_timeout_ms,
        "partitions": partitions.collect::<Vec<_>>(),
        "started": Some(state.transaction_start_timestamp_ms).filter(|ms| *ms >= 0),
        "updated": state.transaction_last_update_timestamp_ms,
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::record::{BatchMetadata, LogOffsets};
    use super::*;

    #[test]
    fn markers_and_others() {
        let view = |control, key, value| RecordView {
            topic: "t",
            partition: 0,
            offset: 0,
            timestamp: 0,
            batch: BatchMetadata { control, ..BatchMetadata::default() },
            key,
            value,
            headers: &[],
            offsets: LogOffsets::default(),
            index: 0,
        };
        let marker =
            DecodedRecord::of(&view(true, Some(b"\0\0\0\x01"), Some(b"\0\0\0\0\0\x07"))).unwrap();
        assert_eq!(
            marker.line(),
            r#"{"key":{"marker":"commit","type":"marker"},"value":{"coordinator_epoch":7}}"#
        );
        assert_eq!(DecodedRecord::of(&view(false, Some(b"\0\0\0\x01"), None)), None);
        assert_eq!(DecodedRecord::of(&view(true, None, None)), None);
    }
}
