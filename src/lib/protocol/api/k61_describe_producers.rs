//! Key 61, DescribeProducers: versions 0-0, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The DescribeProducers request, versions 0-0.
    DescribeProducersRequest {
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the DescribeProducers request.
    RequestTopic {
        name: String => 0..,
        partition_indexes: Vec<i32> => 0..,
    }
    /// The DescribeProducers response, versions 0-0.
    DescribeProducersResponse {
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the DescribeProducers response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the DescribeProducers response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        active_producers: Vec<ResponseActiveProducer> => 0..,
    }
    /// Part of the DescribeProducers response.
    ResponseActiveProducer {
        producer_id: i64 => 0..,
        producer_epoch: i32 => 0..,
        last_sequence: i32 => 0..; default -1,
        last_timestamp: i64 => 0..; default -1,
        coordinator_epoch: i32 => 0..,
        current_txn_start_offset: i64 => 0..; default -1,
    }
}
