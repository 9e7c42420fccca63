//! Key 81, RemoveRaftVoter: versions 0-0, flexible from 0.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The RemoveRaftVoter request, versions 0-0.
    RemoveRaftVoterRequest {
        cluster_id: Option<String> => 0..; null 0..,
        voter_id: i32 => 0..,
        voter_directory_id: Uuid => 0..,
    }
    /// The RemoveRaftVoter response, versions 0-0.
    RemoveRaftVoterResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
