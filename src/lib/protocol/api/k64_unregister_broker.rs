//! Key 64, UnregisterBroker: versions 0-0, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The UnregisterBroker request, versions 0-0.
    UnregisterBrokerRequest {
        broker_id: i32 => 0..,
    }
    /// The UnregisterBroker response, versions 0-0.
    UnregisterBrokerResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
