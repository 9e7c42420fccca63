//! Key 27, WriteTxnMarkers: versions 1-2, flexible from 1.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The WriteTxnMarkers request, versions 1-2.
    WriteTxnMarkersRequest {
        markers: Vec<RequestMarker> => 0..,
    }
    /// Part of the WriteTxnMarkers request.
    RequestMarker {
        producer_id: i64 => 0..,
        producer_epoch: i16 => 0..,
        transaction_result: bool => 0..,
        topics: Vec<RequestTopic> => 0..,
        coordinator_epoch: i32 => 0..,
        transaction_version: i8 => 2..,
    }
    /// Part of the WriteTxnMarkers request. The tagged fields are klog extensions: the topic id,
    /// and the leader epoch that the coordinator expects for each entry of `partition_indexes`.
    RequestTopic {
        name: String => 0..,
        partition_indexes: Vec<i32> => 0..,
        topic_id: Uuid => 2..; tag 10000,
        leader_epochs: Vec<i32> => 2..; tag 10001,
    }
    /// The WriteTxnMarkers response, versions 1-2.
    WriteTxnMarkersResponse {
        markers: Vec<ResponseMarker> => 0..,
    }
    /// Part of the WriteTxnMarkers response.
    ResponseMarker {
        producer_id: i64 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the WriteTxnMarkers response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the WriteTxnMarkers response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
    }
}
