//! Key 10, FindCoordinator: versions 0-6, flexible from 3.

use crate::protocol::codec::message;

message! {
    /// The FindCoordinator request, versions 0-6.
    FindCoordinatorRequest {
        key: String => 0..=3,
        key_type: i8 => 1..,
        coordinator_keys: Vec<String> => 4..,
    }
    /// The FindCoordinator response, versions 0-6.
    FindCoordinatorResponse {
        throttle_time_ms: i32 => 1..,
        error_code: i16 => 0..=3,
        error_message: Option<String> => 1..=3; null 1..=3,
        node_id: i32 => 0..=3,
        host: String => 0..=3,
        port: i32 => 0..=3,
        coordinators: Vec<ResponseCoordinator> => 4..,
    }
    /// Part of the FindCoordinator response.
    ResponseCoordinator {
        key: String => 4..,
        node_id: i32 => 4..,
        host: String => 4..,
        port: i32 => 4..,
        error_code: i16 => 4..,
        error_message: Option<String> => 4..; null 4..,
    }
}
