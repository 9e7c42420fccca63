//! Finds what a trace shows beyond a request's names: its `acks`, and the offsets and record counts
//! of its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::fault::NodeView as _;
use crate::broker::state::fetch_sessions::TopicRef;
use crate::protocol::api::k00_produce::{ProduceRequest, ProduceResponse};
use crate::protocol::api::k01_fetch::FetchRequest;
use crate::protocol::api::k08_offset_commit::OffsetCommitRequest;
use crate::protocol::api::k21_delete_records::DeleteRecordsRequest;
use crate::protocol::api::k28_txn_offset_commit::TxnOffsetCommitRequest;
use crate::protocol::api::k30008_trace::{TracedPartition, TracedRequest};
use crate::protocol::api::{ApiKey, Request};
use crate::protocol::codec::{Reader, Wire as _};
use crate::protocol::records::split_batches;
use crate::types::Uuid;

use super::{Interception, NAMES_MAX};

/// A number for each topic name and partition index.
type ByPartition = BTreeMap<(Arc<str>, i32), i64>;

impl Interception {
    /// Adds the partitions of the request, in its order, and the `acks` of a Produce.
    pub(super) fn add_details(&self, traced: &mut TracedRequest) {
        let mut records_counts = ByPartition::new();
        if let Some(request) = self.decode::<ProduceRequest>() {
            traced.acks = if request.acks == -1 { "all".into() } else { request.acks.to_string() };
            records_counts = self.records_counts(&request);
        }
        let offsets = self.offsets().unwrap_or_default();

        // A fetch names a partition twice if it is also in the session.
        let mut seen = BTreeSet::new();
        for target in &self.targets {
            let Some(key) = target.topic.clone().zip(target.partition) else { continue };
            if seen.len() < NAMES_MAX && seen.insert(key.clone()) {
                traced.partitions.push(TracedPartition {
                    topic: format!("{:.255}", key.0),
                    partition: key.1,
                    offset: offsets.get(&key).copied().unwrap_or(-1),
                    records_count: records_counts.get(&key).copied().unwrap_or(-1),
                });
            }
        }
    }

    /// Keeps the response to a traced Produce, because only that has the offsets.
    pub(super) fn keep_produce_response(&mut self, response: &ResponseBuffer) {
        let api = self.responder.api;
        let version = self.responder.version;
        if api != ApiKey::Produce || self.traces.is_empty() {
            return;
        }
        // With `acks=0`, there is not even a length prefix.
        let Some(frame) = response.writer.bytes.get(4..) else { return };
        let mut frame = Reader::new(Bytes::copy_from_slice(frame));
        if api.read_response_header(version, &mut frame).is_ok() {
            self.produce_response = ProduceResponse::get(api.version(version), &mut frame).ok();
        }
    }

    fn records_counts(&self, request: &ProduceRequest) -> ByPartition {
        let mut counts = ByPartition::new();
        for topic in &request.topic_data {
            let name = self.cx.topic_label(&topic.name, topic.topic_id);
            for partition in &topic.partition_data {
                let Some(bytes) = partition.records.bytes() else { continue };
                let batches = split_batches(bytes).flatten();
                let count = batches.map(|batch| i64::from(batch.header().records_count)).sum();
                counts.insert((Arc::clone(&name), partition.index), count);
            }
        }
        counts
    }

    /// Returns where the request writes, reads, commits or trims.
    fn offsets(&self) -> Option<ByPartition> {
        let mut offsets = ByPartition::new();
        let mut add = |name: &str, id: Uuid, index: i32, offset: i64| {
            offsets.insert((self.cx.topic_label(name, id), index), offset);
        };
        match self.responder.api {
            ApiKey::Produce => {
                for topic in &self.produce_response.as_ref()?.responses {
                    for it in topic.partition_responses.iter().filter(|it| it.error_code == 0) {
                        add(&topic.name, topic.topic_id, it.index, it.base_offset);
                    }
                }
            }
            ApiKey::Fetch => {
                let request = self.decode::<FetchRequest>()?;
                // An incremental fetch omits the offsets that have not changed.
                let id = request.session_id;
                let session = self.cx.node.with_fetch_sessions(|sessions| sessions.offsets(id));
                for (topic, index, offset) in session {
                    match topic {
                        TopicRef::Name(name) => add(&name, Uuid::ZERO, index, offset),
                        TopicRef::Id(id) => add("", id, index, offset),
                    }
                }
                for topic in &request.topics {
                    for it in &topic.partitions {
                        add(&topic.topic, topic.topic_id, it.partition, it.fetch_offset);
                    }
                }
            }
            ApiKey::OffsetCommit => {
                for topic in self.decode::<OffsetCommitRequest>()?.topics {
                    for it in &topic.partitions {
                        add(&topic.name, topic.topic_id, it.partition_index, it.committed_offset);
                    }
                }
            }
            ApiKey::TxnOffsetCommit => {
                for topic in self.decode::<TxnOffsetCommitRequest>()?.topics {
                    for it in &topic.partitions {
                        add(&topic.name, topic.topic_id, it.partition_index, it.committed_offset);
                    }
                }
            }
            ApiKey::DeleteRecords => {
                for topic in self.decode::<DeleteRecordsRequest>()?.topics {
                    for it in &topic.partitions {
                        add(&topic.name, Uuid::ZERO, it.partition_index, it.offset);
                    }
                }
            }
            _ => (),
        }
        Some(offsets)
    }

    /// Returns `None` if the request is of another API, or is malformed.
    fn decode<R: Request>(&self) -> Option<R> {
        let version = self.responder.version;
        if self.responder.api != R::KEY || !super::is_supported(R::KEY, version) {
            return None;
        }
        R::get(R::KEY.version(version), &mut Reader::of_client(self.body.clone())).ok()
    }
}
