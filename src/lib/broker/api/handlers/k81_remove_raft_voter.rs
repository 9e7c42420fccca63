//! Key 81, RemoveRaftVoter (KIP-853). A node is identified by its id, so the directory id is
//! ignored.

use crate::broker::api::context::Context;
use crate::broker::controller::QuorumRole;
use crate::protocol::api::k81_remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};

use super::k80_add_raft_voter::change_voter;

/// Makes a voter an observer, and responds when that is committed.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    match change_voter(cx, request.cluster_id, request.voter_id, QuorumRole::Observer).await {
        Ok(()) => RemoveRaftVoterResponse::default(),
        Err((code, message)) => RemoveRaftVoterResponse {
            throttle_time_ms: 0,
            error_code: code.code(),
            error_message: Some(message),
        },
    }
}
