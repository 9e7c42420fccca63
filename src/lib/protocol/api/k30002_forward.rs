//! Key 30002, Forward: wraps a client's request that only the controller can handle. Inter-broker
//! only.

use bytes::Bytes;

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// A forwarded request.
    ///
    /// - `frame` is the client's request without its length prefix.
    /// - `client_host` and `user` identify the client. `trusted` is set if it authenticated with
    ///   the cluster secret.
    /// - `request` is an id that stays the same across retries, and `earlier_count` is the number
    ///   of earlier attempts.
    ForwardRequest {
        frame: Bytes => 0..,
        client_host: String => 0..,
        request: Uuid => 0..; tag 0,
        earlier_count: u16 => 0..; tag 1,
        user: String => 0..; tag 2,
        trusted: bool => 0..; tag 3,
    }
    /// The controller's response.
    ///
    /// - `outcome` is one of the constants in this module.
    /// - `frame` is the response for the client, without its length prefix.
    /// - The forwarding broker must apply the metadata log up to `index` before it sends `frame`.
    /// - `throttle_time_ms` is how long to throttle the client afterwards.
    ForwardResponse {
        outcome: i8 => 0..,
        leader: i32 => 0..; default -1,
        index: i64 => 0..,
        frame: Bytes => 0..,
        throttle_time_ms: i32 => 0..; tag 0,
    }
}

/// `frame` contains the response.
pub const RESPONDED: i8 = 0;
/// The receiver is not the controller, or lost that role during the request. `leader` is the likely
/// controller.
pub const NOT_CONTROLLER: i8 = 1;
/// The request cannot be handled, and the client's connection must be closed.
pub const CLOSE: i8 = 2;
