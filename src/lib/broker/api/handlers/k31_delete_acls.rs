//! Key 31, DeleteAcls.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{Command, Reply};
use crate::broker::to_wire;
use crate::protocol::api::k31_delete_acls::{
    DeleteAclsRequest, DeleteAclsResponse, ResponseFilterResult, ResponseMatchingAcl,
};
use crate::protocol::error::ErrorCode;
use crate::security::{Acl, AclOperation};

use super::NOT_AUTHORIZED;
use super::acls::{NO_AUTHORIZER, filter};

/// Deletes the ACLs that match the filters, and returns them. Every filter gets a result, because
/// librdkafka checks their number.
pub async fn handle(cx: &Context, _version: i16, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let denied = match cx.may(AclOperation::Alter, AclResource::Cluster) {
        Err(code) => Some((code, NOT_AUTHORIZED.to_owned())),
        Ok(()) if cx.node.authorizer.is_none() => {
            Some((ErrorCode::SecurityDisabled, NO_AUTHORIZER.to_owned()))
        }
        Ok(()) => None,
    };
    let requested = request.filters.into_iter().map(|requested| match &denied {
        Some(denied) => Err(denied.clone()),
        None => filter(requested).map_err(|text| (ErrorCode::InvalidRequest, text)),
    });
    let requested: Vec<Result<_, _>> = requested.collect();
    let filters: Vec<_> =
        requested.iter().filter_map(|filter| filter.as_ref().ok()).cloned().collect();
    let mut deleted = match cx.node.controller_client.control(Command::DeleteAcls(filters)).await {
        Ok(Reply::AclsDeleted(deleted)) => Ok(deleted.into_iter()),
        Ok(other) => unreachable!("unexpected reply to DeleteAcls: {other:?}"),
        Err(error) => Err((to_wire::control(&error), error.to_string())),
    };

    // The controller returns one result for each valid filter, in order.
    let mut filter_results = Vec::with_capacity(requested.len());
    for filter in requested {
        let outcome = match (filter, &mut deleted) {
            (Err(invalid), _) => Err(invalid),
            (Ok(_), Err(failure)) => Err(failure.clone()),
            (Ok(_), Ok(deleted)) => {
                let removed = deleted.next().unwrap_or(Ok(Vec::new()));
                removed.map_err(|rejection| {
                    (to_wire::controller_rejection(&rejection), rejection.to_string())
                })
            }
        };
        filter_results.push(filter_result(outcome));
    }
    DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
}

fn filter_result(outcome: Result<Vec<Acl>, (ErrorCode, String)>) -> ResponseFilterResult {
    match outcome {
        Ok(removed) => ResponseFilterResult {
            matching_acls: removed.into_iter().map(matching).collect(),
            ..ResponseFilterResult::default()
        },
        Err((code, text)) => ResponseFilterResult {
            error_code: code.code(),
            error_message: Some(text),
            ..ResponseFilterResult::default()
        },
    }
}

fn matching(acl: Acl) -> ResponseMatchingAcl {
    ResponseMatchingAcl {
        resource_type: acl.kind.number(),
        resource_name: acl.name,
        pattern_type: acl.pattern.number(),
        principal: acl.rule.principal,
        host: acl.rule.host,
        operation: acl.rule.operation.number(),
        permission_type: acl.rule.permission.number(),
        ..ResponseMatchingAcl::default()
    }
}
