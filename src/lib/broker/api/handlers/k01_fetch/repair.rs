//! A Fetch from a broker that repairs its replica. Any replica serves it, up to its log end. It
//! does not count as a follower's progress.

use std::sync::Arc;

use crate::broker::api::context::Context;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::protocol::api::k01_fetch::{
    FetchRequest, FetchResponse, ResponsePartition, ResponseTopic, VERIFIED_READ,
};
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::types::Offset;

/// Serves the request's first partition.
pub(super) async fn handle(cx: &Context, request: FetchRequest) -> FetchResponse {
    let Some((topic, wanted)) =
        request.topics.first().and_then(|topic| Some((topic, topic.partitions.first()?)))
    else {
        return FetchResponse {
            error_code: ErrorCode::InvalidRequest.code(),
            ..FetchResponse::default()
        };
    };

    let table = cx.node.partitions.table();
    let known = table.topic_by_id(topic.topic_id).or_else(|| table.topic(&topic.topic));
    let partition = known.and_then(|known| known.partition(wanted.partition)).map(Arc::clone);
    let from = Offset::new(wanted.fetch_offset);
    let bytes_max = usize::try_from(wanted.partition_max_bytes).unwrap_or(0);
    let read = move || partition?.read_for_repair(from?, bytes_max).ok();
    let response = match spawn_blocking_isolated("a read for repair", read).await.flatten() {
        Some(batches) => ResponsePartition {
            last_stable_offset: VERIFIED_READ,
            records: Records::Here(batches),
            ..super::error_partition(wanted.partition, ErrorCode::None)
        },
        None => {
            cx.node.partitions.faults().suspected.notify_one();
            super::error_partition(wanted.partition, ErrorCode::KafkaStorageError)
        }
    };
    let topic = ResponseTopic {
        topic: topic.topic.clone(),
        topic_id: topic.topic_id,
        partitions: vec![response],
    };
    FetchResponse { responses: vec![topic], ..FetchResponse::default() }
}
