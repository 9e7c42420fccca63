//! Serves the Control requests that other brokers send to this node as their controller.

use crate::broker::error::ControlError;
use crate::protocol::api::k30001_control::{
    ControlRequest, ControlResponse, LATER, NOT_CONTROLLER, STALE,
};
use crate::types::BrokerId;

use super::ControllerClient;
use super::control_codec::{PeerRequest, done, parse_request, to_response};
use super::controller_request::{BrokerHeartbeat, HeartbeatReply};

/// Handles a peer's Control request. Returns `None` if the request is invalid.
pub async fn handle_control(
    client: &ControllerClient,
    peer: BrokerId,
    request: ControlRequest,
) -> Option<ControlResponse> {
    // klog 0.2.0 and 0.3.0 set both fields for a confirmation.
    if request.who_leads && !request.confirm {
        return Some(ControlResponse {
            leader: client.controller_id().map_or(-1, BrokerId::get),
            ..done(0)
        });
    }

    let handled = match parse_request(&client.metadata, peer, request)? {
        PeerRequest::Heartbeat(heartbeat) => handle_heartbeat(client, heartbeat).await,
        PeerRequest::Command(command) => client.decide_locally(command).await.map(to_response),
    };
    Some(handled.unwrap_or_else(|error| error_response(client, &error)))
}

async fn handle_heartbeat(
    client: &ControllerClient,
    heartbeat: BrokerHeartbeat,
) -> Result<ControlResponse, ControlError> {
    let reply = client.heartbeat_locally(heartbeat).await?;
    Ok(match reply {
        HeartbeatReply::Known { fenced, index } => ControlResponse {
            fenced,
            session_ms: client.metadata.config().broker_session_ms.cast_signed(),
            ..done(index)
        },
        HeartbeatReply::Stale => ControlResponse { outcome: STALE, ..ControlResponse::default() },
    })
}

/// Returns the response for a failure. It names the controller, so that the peer can retry there.
fn error_response(client: &ControllerClient, error: &ControlError) -> ControlResponse {
    let outcome = match error {
        ControlError::NotController | ControlError::Lost | ControlError::Stopping => NOT_CONTROLLER,
        ControlError::Busy | ControlError::TimedOut | ControlError::TooLarge(_) => LATER,
    };
    let leader = client.controller_id();
    let leader_address = leader.and_then(|leader| client.peers.called_at(leader));
    ControlResponse {
        outcome,
        leader: leader.map_or(-1, BrokerId::get),
        leader_address,
        ..ControlResponse::default()
    }
}
