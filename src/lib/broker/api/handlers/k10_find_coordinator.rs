//! Key 10, FindCoordinator: finds the coordinator of a group or transactional id. The first request
//! creates the internal topic.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::storage::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::protocol::api::k10_find_coordinator::{
    FindCoordinatorRequest, FindCoordinatorResponse, ResponseCoordinator,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::BrokerId;

/// First version that can name several keys.
const KEYS_FROM: i16 = 4;
/// The key type of a group id.
const GROUP: i8 = 0;
/// The key type of a transactional id.
const TRANSACTION: i8 = 1;

/// Returns the coordinator of each key.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = if version < KEYS_FROM { vec![request.key] } else { request.coordinator_keys };
    let mut coordinators = Vec::with_capacity(keys.len());
    for key in keys {
        coordinators.push(match find(cx, request.key_type, &key).await {
            Ok(node) => found(cx, node, key),
            Err(code) => not_found(key, code),
        });
    }

    if version >= KEYS_FROM {
        return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
    }

    let ResponseCoordinator { node_id, host, port, error_code, error_message, key: _ } =
        coordinators.swap_remove(0);
    // On success, older versions have the message "NONE" and newer ones an empty message.
    let error_message =
        if error_code == 0 { Some(ErrorCode::None.name().to_owned()) } else { error_message };
    FindCoordinatorResponse {
        node_id,
        host,
        port,
        error_code,
        error_message,
        ..FindCoordinatorResponse::default()
    }
}

async fn find(cx: &Context, key_type: i8, key: &str) -> Result<BrokerId, ErrorCode> {
    let (topic, resource) = match key_type {
        GROUP => (OFFSETS_TOPIC, AclResource::Group(key)),
        TRANSACTION => (TRANSACTIONS_TOPIC, AclResource::Transaction(key)),
        _ => return Err(ErrorCode::InvalidRequest),
    };
    cx.may(AclOperation::Describe, resource)?;
    if cx.node.image().topic(topic).is_none() {
        // Another request may create it first. Only its existence afterwards matters.
        let _ = cx.node.controller_client.create_on_demand(&[topic]).await;
    }
    cx.node.metadata.leader_of_key(topic, key).ok_or(ErrorCode::CoordinatorNotAvailable)
}

fn found(cx: &Context, node: BrokerId, key: String) -> ResponseCoordinator {
    let Some((host, port)) = cx.address_of(node, &cx.node.image()) else {
        return not_found(key, ErrorCode::CoordinatorNotAvailable);
    };
    let error_code = ErrorCode::None.code();
    let error_message = Some(String::new());
    ResponseCoordinator {
        key,
        node_id: node.get(),
        host,
        port: port.into(),
        error_code,
        error_message,
    }
}

fn not_found(key: String, code: ErrorCode) -> ResponseCoordinator {
    let message = match code {
        ErrorCode::CoordinatorNotAvailable => "The coordinator is not available.".to_owned(),
        other => other.name().to_owned(),
    };
    ResponseCoordinator {
        key,
        node_id: -1,
        host: String::new(),
        port: -1,
        error_code: code.code(),
        error_message: Some(message),
    }
}
