//! Key 30, CreateAcls.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::Command;
use crate::broker::to_wire;
use crate::protocol::api::k30_create_acls::{
    CreateAclsRequest, CreateAclsResponse, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::NOT_AUTHORIZED;
use super::acls::{NO_AUTHORIZER, acl};

/// Creates the valid ACLs. An existing one is not an error. Every creation gets a result, because
/// librdkafka checks their number.
pub async fn handle(cx: &Context, _version: i16, request: CreateAclsRequest) -> CreateAclsResponse {
    let denied = match cx.may(AclOperation::Alter, AclResource::Cluster) {
        Err(code) => Some((code, NOT_AUTHORIZED.to_owned())),
        Ok(()) if cx.node.authorizer.is_none() => {
            Some((ErrorCode::SecurityDisabled, NO_AUTHORIZER.to_owned()))
        }
        Ok(()) => None,
    };
    let requested = request.creations.into_iter().map(|requested| match &denied {
        Some(denied) => Err(denied.clone()),
        None => acl(requested).map_err(|text| (ErrorCode::InvalidRequest, text)),
    });
    let requested: Vec<Result<_, _>> = requested.collect();
    let acls: Vec<_> = requested.iter().filter_map(|acl| acl.as_ref().ok()).cloned().collect();
    let failed = if acls.is_empty() {
        None
    } else {
        cx.node.controller_client.control(Command::CreateAcls(acls)).await.err()
    };

    let result = |acl: Result<_, (ErrorCode, String)>| {
        let done = acl.and_then(|_| {
            failed
                .as_ref()
                .map_or(Ok(()), |error| Err((to_wire::control(error), error.to_string())))
        });
        let (code, text) = done.err().unwrap_or((ErrorCode::None, String::new()));
        ResponseResult { error_code: code.code(), error_message: Some(text) }
    };
    CreateAclsResponse {
        results: requested.into_iter().map(result).collect(),
        ..CreateAclsResponse::default()
    }
}
