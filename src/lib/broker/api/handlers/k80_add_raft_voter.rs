//! Key 80, AddRaftVoter (KIP-853). A node is identified by its id, so the directory id and the
//! listeners are ignored.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::QuorumRole;
use crate::broker::drivers::quorum::VoterError;
use crate::protocol::api::k80_add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::BrokerId;

use super::NOT_AUTHORIZED;

/// Promotes an observer, and responds when that is committed.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    match change_voter(cx, request.cluster_id, request.voter_id, QuorumRole::Voter).await {
        Ok(()) => AddRaftVoterResponse::default(),
        Err((code, message)) => AddRaftVoterResponse {
            throttle_time_ms: 0,
            error_code: code.code(),
            error_message: Some(message),
        },
    }
}

pub(super) async fn change_voter(
    cx: &Context,
    cluster_id: Option<String>,
    id: i32,
    role: QuorumRole,
) -> Result<(), (ErrorCode, String)> {
    cx.may(AclOperation::Alter, AclResource::Cluster)
        .map_err(|code| (code, NOT_AUTHORIZED.to_owned()))?;
    let own_id = cx.node.metadata.reported_cluster_id(&cx.node.image());
    if cluster_id.is_some_and(|given| given != own_id) {
        return Err((
            ErrorCode::InconsistentClusterId,
            format!("The request is for another cluster. This one is {own_id}."),
        ));
    }
    let id = BrokerId::new(id)
        .ok_or_else(|| (ErrorCode::InvalidRequest, format!("{id} is not a valid node id.")))?;
    match cx.node.controller_client.change_voter(id, role).await {
        // The previous controller may have made the change.
        Err(VoterError::AlreadyVoter(_) | VoterError::NotVoter { .. })
            if cx.is_retry() && has_role(cx, id, role) =>
        {
            Ok(())
        }
        changed => changed.map_err(|error| (error.code(), error.to_string())),
    }
}

fn has_role(cx: &Context, id: BrokerId, role: QuorumRole) -> bool {
    cx.node.image().annotations().quorum_roles.get(&id) == Some(&role)
}
