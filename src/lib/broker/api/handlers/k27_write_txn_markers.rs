//! Key 27, WriteTxnMarkers: a coordinator, or an operator (KIP-664), ends transactions in
//! partitions that this node leads.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k27_write_txn_markers::{
    RequestMarker, RequestTopic, ResponseMarker, ResponsePartition, ResponseTopic,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

/// Responds when the markers are committed.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let authorized = if cx.is_authorized(AclOperation::ClusterAction, AclResource::Cluster) {
        Ok(())
    } else {
        cx.may(AclOperation::Alter, AclResource::Cluster)
    };
    if let Err(code) = authorized {
        return WriteTxnMarkersResponse {
            markers: request.markers.into_iter().map(|marker| rejected(marker, code)).collect(),
        };
    }
    cx.node.txn_service.write_txn_markers(request).await
}

fn rejected(marker: RequestMarker, code: ErrorCode) -> ResponseMarker {
    let partition =
        |partition_index| ResponsePartition { partition_index, error_code: code.code() };
    let topic = |topic: RequestTopic| ResponseTopic {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    };
    ResponseMarker {
        producer_id: marker.producer_id,
        topics: marker.topics.into_iter().map(topic).collect(),
    }
}
