//! Key 64, UnregisterBroker.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{Command, ControllerError, Reply};
use crate::broker::to_wire;
use crate::protocol::api::k64_unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::BrokerId;

use super::NOT_AUTHORIZED;

/// Removes a broker's registration from the cluster metadata.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let failed = |code: ErrorCode, message: String| UnregisterBrokerResponse {
        error_code: code.code(),
        error_message: Some(message),
        ..UnregisterBrokerResponse::default()
    };
    if let Err(code) = cx.may(AclOperation::Alter, AclResource::Cluster) {
        return failed(code, NOT_AUTHORIZED.to_owned());
    }

    let Some(broker) = BrokerId::new(request.broker_id) else {
        return failed(
            ErrorCode::BrokerIdNotRegistered,
            format!("Broker ID {} is not currently registered.", request.broker_id),
        );
    };

    match cx.node.controller_client.control(Command::UnregisterBroker { broker }).await {
        Ok(Reply::Broker(Ok(()))) => UnregisterBrokerResponse::default(),
        Ok(Reply::Broker(Err(ControllerError::NotRegistered { .. }))) if cx.is_retry() => {
            UnregisterBrokerResponse::default()
        }
        Ok(Reply::Broker(Err(rejection))) => {
            failed(to_wire::controller_rejection(&rejection), rejection.to_string())
        }
        Ok(other) => unreachable!("unexpected reply to UnregisterBroker: {other:?}"),
        Err(error) => failed(to_wire::control(&error), error.to_string()),
    }
}
