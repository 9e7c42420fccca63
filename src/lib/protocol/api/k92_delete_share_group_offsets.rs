//! Key 92, DeleteShareGroupOffsets (KIP-932): version 0, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The DeleteShareGroupOffsets request.
    DeleteShareGroupOffsetsRequest {
        group_id: String => 0..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// A topic whose state to delete.
    RequestTopic {
        topic_name: String => 0..,
    }
    /// The DeleteShareGroupOffsets response.
    DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        responses: Vec<ResponseTopic> => 0..,
    }
    /// The result for one topic.
    ResponseTopic {
        topic_name: String => 0..,
        topic_id: Uuid => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
