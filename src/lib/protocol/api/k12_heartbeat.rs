//! Key 12, Heartbeat: versions 0-4, flexible from 4.

use crate::protocol::codec::message;

message! {
    /// The Heartbeat request, versions 0-4.
    HeartbeatRequest {
        group_id: String => 0..,
        generation_id: i32 => 0..,
        member_id: String => 0..,
        group_instance_id: Option<String> => 3..; null 3..,
    }
    /// The Heartbeat response, versions 0-4.
    HeartbeatResponse {
        throttle_time_ms: i32 => 1..,
        error_code: i16 => 0..,
    }
}
