//! klog's own inter-broker APIs. Only a caller that has proved the cluster secret reaches them.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::handlers::k30009_maintain_logs;
use crate::broker::api::reply::{Close, Reply, Responder};
use crate::broker::drivers::quorum::{DriverCommand, handle_control};
use crate::broker::fault::FaultSpec;
use crate::broker::quorum::Message;
use crate::broker::state::peers::{ConnectionNumber, RequestOrder};
use crate::broker::telemetry::incidents::Incident;
use crate::protocol::api::ApiKey;
use crate::protocol::api::k30000_raft::RaftRequest;
use crate::protocol::api::k30003_faults::FaultsResponse;
use crate::protocol::api::k30007_load_faults::LoadFaultsResponse;
use crate::protocol::api::k30008_trace::TraceRequest;
use crate::protocol::api::k30020_quorum_report::{QuorumReportRequest, QuorumReportResponse};
use crate::protocol::api::k30030_describe_fetches::DescribeFetchesRequest;
use crate::protocol::codec::{Reader, Wire};

use super::forward;

/// Returns whether `api` is one of klog's inter-broker APIs.
pub fn serves(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Raft
            | ApiKey::Control
            | ApiKey::Forward
            | ApiKey::Faults
            | ApiKey::ShareState
            | ApiKey::BrokerReport
            | ApiKey::LoadFaults
            | ApiKey::Trace
            | ApiKey::MaintainLogs
            | ApiKey::DescribeLogs
            | ApiKey::DescribeFetches
            | ApiKey::QuorumReport
    )
}

/// Starts an inter-broker request.
pub fn begin(
    cx: &Arc<Context>,
    responder: Responder,
    body: Reader,
    out: &mut ResponseBuffer,
    connection: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    match responder.api {
        ApiKey::Faults => {
            cx.node.peers.faults().set(&responder.decode(cx, body)?);
            // The launcher sends this request when it resumes or heals the node.
            cx.node.interceptor.load();
            Ok(responder.send_unthrottled(cx, &FaultsResponse {}, &[], out))
        }
        ApiKey::LoadFaults => {
            let loaded = cx.node.interceptor.load();
            let ids = loaded.into_iter().map(u64::cast_signed).collect();
            Ok(responder.send_unthrottled(cx, &LoadFaultsResponse { ids }, &[], out))
        }
        ApiKey::Trace => poll_trace(cx, responder, responder.decode(cx, body)?, connection),
        ApiKey::DescribeFetches => {
            let DescribeFetchesRequest { group } = responder.decode(cx, body)?;
            let history = cx.node.fetch_history.as_ref().ok_or(Close)?;
            let response = history.describe(&group, &cx.node.image());
            Ok(responder.send_unthrottled(cx, &response, &[], out))
        }
        ApiKey::Raft => {
            receive(cx, responder.decode(cx, body)?)?;
            Ok(Reply::Done)
        }
        ApiKey::Control => {
            let peer = cx.peer.ok_or(Close)?;
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response =
                    handle_control(&cx.node.controller_client, peer, request).await.ok_or(Close)?;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::Forward => {
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response = forward::handle_forwarded(&cx, request).await;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::ShareState => {
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response = cx.node.share_service.handle(request).await;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::BrokerReport => {
            let peer = cx.peer.ok_or(Close)?;
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response = cx.node.controller_client.handle_report(peer, &request).await;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::DescribeLogs => {
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response = cx.node.elections().describe_logs(&request).await;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::MaintainLogs => {
            let request = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let response = k30009_maintain_logs::handle(&cx.node, request).await;
                Ok(encode(&cx, responder, &response))
            })))
        }
        ApiKey::QuorumReport => {
            let QuorumReportRequest {} = responder.decode(cx, body)?;
            let cx = cx.clone();
            Ok(Reply::Pending(Box::pin(async move {
                let report =
                    cx.node.quorum.driver.call(DriverCommand::Report).await.map_err(|_| Close)?;
                Ok(encode(&cx, responder, &QuorumReportResponse { report: report.encode() }))
            })))
        }
        _ => Err(Close),
    }
}

/// Waits for the next entries of the connection's trace. The first request attaches the trace, so
/// only its filter counts.
fn poll_trace(
    cx: &Arc<Context>,
    responder: Responder,
    request: TraceRequest,
    connection: &mut WriteCoalescer,
) -> Result<Reply, Close> {
    let TraceRequest { filter, shows_all, max_wait_ms } = request;
    if connection.trace.is_none() {
        let spec = serde_json::from_str::<FaultSpec>(&filter).map_err(|_| Close)?;
        let filter = spec.filter().map_err(|_| Close)?;
        connection.trace = cx.node.interceptor.attach(filter, shows_all);
    }

    let trace = Arc::clone(&connection.trace.as_ref().ok_or(Close)?.trace);
    let cx = cx.clone();
    let wait = Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0));
    Ok(Reply::Pending(Box::pin(async move {
        let response = trace.take(wait).await;
        Ok(encode(&cx, responder, &response))
    })))
}

/// Makes a node's request that has not started yet close its connection instead, if the node has
/// replaced that connection.
pub fn in_order(
    cx: &Arc<Context>,
    api: ApiKey,
    connection: ConnectionNumber,
    reply: Reply,
) -> Reply {
    if !RequestOrder::applies_to(api) {
        return reply;
    }
    let Some(peer) = cx.peer else { return reply };
    let Reply::Pending(request) = reply else { return reply };
    let node = Arc::clone(&cx.node);
    Reply::Pending(Box::pin(async move {
        let Some(result) = node.peers.request_order.run(peer, api, connection, request).await
        else {
            node.partitions
                .notices()
                .log_incident(&Incident::LateRequest { peer, api: api.name() });
            return Err(Close);
        };
        result
    }))
}

/// The throttle time in a Forward response is meant for the client, and must not mute the
/// connection between the nodes.
fn encode(cx: &Context, responder: Responder, response: &impl Wire) -> ResponseBuffer {
    let mut out = ResponseBuffer::default();
    responder.send_unthrottled(cx, response, &[], &mut out);
    out
}

/// Passes Raft messages to the driver. Closes the connection if one claims to come from another
/// node than the authenticated peer.
fn receive(cx: &Context, request: RaftRequest) -> Result<(), Close> {
    let peer = cx.peer.ok_or(Close)?;
    for bytes in request.messages {
        let message = Message::decode(bytes).map_err(|_| Close)?;
        if message.from() != peer {
            return Err(Close);
        }
        // A message is dropped if the queue is full. Raft retransmits.
        let _ = cx.node.quorum.driver.try_send(DriverCommand::Receive(message));
    }
    Ok(())
}
