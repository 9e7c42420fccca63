//! Routes the requests that only the controller can handle.
//!
//! If this node is the controller, it handles them itself. Otherwise it authorizes the request,
//! forwards it, and responds once its own metadata includes the result.
//!
//! A request is retried if the controller changes, although the old controller may have applied it.
//! Each request therefore has a random id, by which the new controller recognizes the topics that
//! it created. Other retries succeed if the requested state already exists, such as a topic that is
//! already deleted; see [`Context::is_retry`].

mod authorize;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::context::Context;
use crate::broker::api::reply::{Close, Reply, Responder};
use crate::broker::peer::PeerConnectionClass;
use crate::broker::state::metadata::random_id;
use crate::host;
use crate::protocol::api::k19_create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use crate::protocol::api::k30002_forward::{
    CLOSE, ForwardRequest, ForwardResponse, NOT_CONTROLLER, RESPONDED,
};
use crate::protocol::api::{self, ApiKey, Request as _};
use crate::protocol::codec::Wire as _;
use crate::protocol::header::{RequestHeader, decode_response, encode_request};
use crate::types::{BrokerId, Uuid, backoff};

/// How long a request looks for a controller before it fails.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout of one attempt.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The version in which a handler creates topics. Its response reports an exceeded quota.
const CREATE_TOPICS_VERSION: i16 = 7;

macro_rules! forwarded {
    ($($module:ident::$request:ident,)*) => {
        /// Whether only the controller can handle this API.
        pub fn is_forwarded(key: ApiKey) -> bool {
            [$(api::$module::$request::KEY),*].contains(&key)
        }

        /// Decodes a response to find its first error, for the request log.
        fn first_error_code(responder: Responder, encoded: &ResponseBuffer) -> Option<i16> {
            let frame = Bytes::copy_from_slice(encoded.writer.bytes.get(4..)?);
            $(if responder.api == api::$module::$request::KEY {
                let decoded = decode_response::<api::$module::$request>(responder.version, frame);
                return decoded.ok()?.1.first_error_code();
            })*
            None
        }
    };
}

forwarded! {
    k19_create_topics::CreateTopicsRequest,
    k20_delete_topics::DeleteTopicsRequest,
    k30_create_acls::CreateAclsRequest,
    k31_delete_acls::DeleteAclsRequest,
    k33_alter_configs::AlterConfigsRequest,
    k37_create_partitions::CreatePartitionsRequest,
    k43_elect_leaders::ElectLeadersRequest,
    k44_incremental_alter_configs::IncrementalAlterConfigsRequest,
    k45_alter_partition_reassignments::AlterPartitionReassignmentsRequest,
    k46_list_partition_reassignments::ListPartitionReassignmentsRequest,
    k49_alter_client_quotas::AlterClientQuotasRequest,
    k51_alter_user_scram_credentials::AlterUserScramCredentialsRequest,
    k55_describe_quorum::DescribeQuorumRequest,
    k64_unregister_broker::UnregisterBrokerRequest,
    k80_add_raft_voter::AddRaftVoterRequest,
    k81_remove_raft_voter::RemoveRaftVoterRequest,
}

/// Sends a client's request to the current controller, which may be this node, and returns the
/// response.
pub async fn serve(
    cx: Arc<Context>,
    responder: Responder,
    frame: Bytes,
) -> Result<ResponseBuffer, Close> {
    let encoded = send_to_controller(&cx, responder, frame).await?;
    responder.record(&cx, || first_error_code(responder, &encoded));
    Ok(encoded)
}

/// Creates topics as if the client had sent `request`, so that its ACLs and quotas apply.
pub async fn create_topics(
    cx: Context,
    request: CreateTopicsRequest,
) -> Option<CreateTopicsResponse> {
    let header = RequestHeader {
        key: ApiKey::CreateTopics.number(),
        version: CREATE_TOPICS_VERSION,
        correlation_id: 0,
        client_id: Some(cx.client_id.to_string()),
    };
    let frame = Bytes::from(encode_request(&header, &request).bytes);
    let responder = Responder::unrecorded(ApiKey::CreateTopics, &header, frame.len());
    let encoded = send_to_controller(&cx, responder, frame).await.ok()?;
    let decoded = decode_response::<CreateTopicsRequest>(header.version, encoded.into_frame());
    decoded.ok().map(|(_, response)| response)
}

async fn send_to_controller(
    cx: &Context,
    responder: Responder,
    frame: Bytes,
) -> Result<ResponseBuffer, Close> {
    let node = cx.node.clone();
    let deadline = Instant::now() + FORWARD_TIMEOUT;
    let request = random_id();
    let mut earlier_count = 0;
    loop {
        let cx = Arc::new(Context { sent: Some((request, earlier_count)), ..cx.clone() });
        let role = node.quorum.roles.role();
        if role.is_active_leader {
            let encoded = handle_locally(&cx, frame.clone()).await?;
            if node.quorum.roles.role() == role {
                return Ok(encoded);
            }
            earlier_count += 1;
        } else if let Some(leader) = role.leader.filter(|leader| *leader != node.id()) {
            let parts = authorize::split_by_permission(&cx, responder, &frame)?;
            let Some(allowed) = parts.allowed else { return handle_locally(&cx, frame).await };
            let forwarded = host::select! {
                forwarded = forward_to(&cx, leader, &allowed) => forwarded,
                // The old controller may be paused or isolated. Retry with the next one.
                _ = node.quorum.roles.changed_from(role) => None,
            };
            if let Some(response) = forwarded {
                let denied = match parts.denied {
                    Some(denied) => Some(handle_locally(&cx, denied).await?),
                    None => None,
                };
                let allowed = finish(&cx, &response).await?;
                return authorize::merge(&cx, responder, allowed, denied);
            }
            earlier_count += 1;
        }

        if Instant::now() >= deadline {
            // The local handler finds no controller, and builds the error response for its API.
            return handle_locally(&cx, frame).await;
        }
        host::select! {
            _ = node.quorum.roles.changed_from(role) => (),
            () = tokio::time::sleep(backoff::LEADER_CHANGE) => (),
        }
    }
}

/// Returns the controller's response, once this node has applied the metadata that it reflects.
async fn finish(cx: &Context, response: &ForwardResponse) -> Result<ResponseBuffer, Close> {
    if response.outcome != RESPONDED {
        return Err(Close);
    }
    let index = u64::try_from(response.index).unwrap_or(0);
    // After a timeout the response is still correct, but the client may not see the change on this
    // node yet.
    cx.node.metadata.wait_for(index, Instant::now() + REQUEST_TIMEOUT).await;
    let mut encoded = ResponseBuffer::of_frame(&response.frame);
    encoded.throttle(u32::try_from(response.throttle_time_ms).unwrap_or(0));
    Ok(encoded)
}

/// Forwards a request. Returns `None` if `leader` is not the controller or does not respond.
async fn forward_to(cx: &Context, leader: BrokerId, frame: &Bytes) -> Option<ForwardResponse> {
    let (request, earlier_count) = cx.sent.unwrap_or_default();
    let request = ForwardRequest {
        frame: frame.clone(),
        client_host: cx.client_host.to_string(),
        user: cx.user.to_string(),
        trusted: cx.is_internal,
        request,
        earlier_count,
    };
    let call = cx.node.peers.call(leader, PeerConnectionClass::Forward, 0, &request);
    let result = tokio::time::timeout(REQUEST_TIMEOUT, call).await;
    result.ok()?.ok().filter(|response| response.outcome != NOT_CONTROLLER)
}

async fn handle_locally(cx: &Arc<Context>, frame: Bytes) -> Result<ResponseBuffer, Close> {
    let mut out = ResponseBuffer::default();
    match super::begin_locally(cx, frame, &mut out)? {
        Reply::Done => Ok(out),
        Reply::Pending(work) | Reply::Pipelined(work) => work.await,
        // Only Produce suspends, and it is never forwarded.
        Reply::Suspended(_) => Err(Close),
    }
}

/// Handles a request that another node has forwarded. Responds NOT_CONTROLLER unless this node is
/// the controller throughout.
pub async fn handle_forwarded(cx: &Context, request: ForwardRequest) -> ForwardResponse {
    let node = &cx.node;
    let role = node.quorum.roles.role();
    let not_controller = || ForwardResponse {
        outcome: NOT_CONTROLLER,
        leader: node.controller_client.controller_id().map_or(-1, BrokerId::get),
        ..ForwardResponse::default()
    };
    if !role.is_active_leader {
        return not_controller();
    }

    let sent = Some((request.request, request.earlier_count))
        .filter(|(request, _)| *request != Uuid::ZERO);
    let user = if request.user.is_empty() { cx.user.clone() } else { request.user.into() };
    let client_host = request.client_host.into();
    let is_internal = request.trusted;
    let cx = Arc::new(Context {
        user,
        client_host,
        is_internal,
        peer: None,
        via: cx.peer,
        sent,
        ..cx.clone()
    });
    let encoded = handle_locally(&cx, request.frame).await;
    if node.quorum.roles.role() != role {
        return not_controller();
    }

    match encoded {
        Ok(encoded) => {
            let index = i64::try_from(node.metadata.applied()).unwrap_or(i64::MAX);
            let throttle_time_ms = encoded.throttle_ms().cast_signed();
            ForwardResponse {
                outcome: RESPONDED,
                index,
                throttle_time_ms,
                frame: encoded.into_frame(),
                ..ForwardResponse::default()
            }
        }
        Err(Close) => ForwardResponse { outcome: CLOSE, ..ForwardResponse::default() },
    }
}
