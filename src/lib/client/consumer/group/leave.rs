//! Leaves a group, with the request of its protocol.

use crate::client::admin::Membership;
use crate::client::consumer::state::Shared;
use crate::client::{Client, ClientError, GroupProtocol};
use crate::protocol::api::k13_leave_group::{LeaveGroupRequest, RequestMember};
use crate::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

const LEAVE_EPOCH: i32 = -1;
const STATIC_LEAVE_EPOCH: i32 = -2;

/// Leaves the group under the last published identity, if there is one. Only the classic protocol
/// sends `reason`.
pub(in crate::client::consumer) async fn leave(
    client: &Client,
    shared: &Shared,
    group: &str,
    reason: &str,
) -> Result<(), ClientError> {
    let membership = shared.membership();
    if membership.member_id.is_empty() {
        return Ok(());
    }
    match shared.config.group_protocol {
        GroupProtocol::Classic => send_leave_group(client, group, membership, reason).await,
        GroupProtocol::Consumer => send_final_heartbeat(client, group, membership).await,
    }
}

/// Sends LeaveGroup. A static member does not, so that it keeps its partitions across a restart.
async fn send_leave_group(
    client: &Client,
    group: &str,
    membership: Membership,
    reason: &str,
) -> Result<(), ClientError> {
    let Membership { member_id, instance_id: None, .. } = membership else { return Ok(()) };
    let member = RequestMember {
        member_id: member_id.clone(),
        group_instance_id: None,
        reason: Some(reason.to_owned()),
    };
    let request =
        LeaveGroupRequest { group_id: group.to_owned(), member_id, members: vec![member] };
    client.leave_group(group, &request, |response| response.error_code).await
}

/// Sends the final heartbeat. A static member stays in the group, which reserves its partitions
/// until the session expires.
async fn send_final_heartbeat(
    client: &Client,
    group: &str,
    membership: Membership,
) -> Result<(), ClientError> {
    let Membership { member_id, instance_id, .. } = membership;
    let member_epoch = if instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
    let request = ConsumerGroupHeartbeatRequest {
        group_id: group.to_owned(),
        member_id,
        member_epoch,
        instance_id,
        ..Default::default()
    };
    client.leave_group(group, &request, |response| response.error_code).await
}
