//! Key 20, DeleteTopics: versions 1-6, flexible from 4.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The DeleteTopics request, versions 1-6.
    DeleteTopicsRequest {
        topics: Vec<RequestTopic> => 6..,
        topic_names: Vec<String> => 0..=5,
        timeout_ms: i32 => 0..,
    }
    /// Part of the DeleteTopics request.
    RequestTopic {
        name: Option<String> => 6..; null 6..,
        topic_id: Uuid => 6..,
    }
    /// The DeleteTopics response, versions 1-6.
    DeleteTopicsResponse {
        throttle_time_ms: i32 => 0..,
        responses: Vec<ResponseTopic> => 0..,
    }
    /// Part of the DeleteTopics response.
    ResponseTopic {
        name: Option<String> => 0..; null 6..,
        topic_id: Uuid => 6..,
        error_code: i16 => 0..,
        error_message: Option<String> => 5..; null 5..,
    }
}
