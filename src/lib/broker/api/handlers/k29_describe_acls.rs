//! Key 29, DescribeAcls: lists the ACLs that match a filter.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k29_describe_acls::{
    DescribeAclsRequest, DescribeAclsResponse, ResponseAcl, ResponseResource,
};
use crate::protocol::api::k31_delete_acls::RequestFilter;
use crate::protocol::error::ErrorCode;
use crate::security::{Acl, AclOperation};

use super::NOT_AUTHORIZED;
use super::acls::{NO_AUTHORIZER, filter};

/// Returns the matching ACLs from this node's image, grouped by resource.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Cluster) {
        return failed(code, NOT_AUTHORIZED.to_owned());
    }
    if cx.node.authorizer.is_none() {
        return failed(ErrorCode::SecurityDisabled, NO_AUTHORIZER.to_owned());
    }

    let requested = RequestFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    let filter = match filter(requested) {
        Ok(filter) => filter,
        Err(text) => return failed(ErrorCode::InvalidRequest, text),
    };
    let resources = group_by_resource(cx.node.image().access().acls.find(&filter));
    DescribeAclsResponse {
        error_message: Some(String::new()),
        resources,
        ..DescribeAclsResponse::default()
    }
}

/// Puts consecutive ACLs with the same resource pattern into one entry.
fn group_by_resource(acls: impl Iterator<Item = Acl>) -> Vec<ResponseResource> {
    let mut resources: Vec<ResponseResource> = Vec::new();
    for acl in acls {
        let resource_type = acl.kind.number();
        let pattern_type = acl.pattern.number();
        let entry = ResponseAcl {
            principal: acl.rule.principal,
            host: acl.rule.host,
            operation: acl.rule.operation.number(),
            permission_type: acl.rule.permission.number(),
        };
        if let Some(last) = resources.last_mut()
            && last.resource_type == resource_type
            && last.pattern_type == pattern_type
            && last.resource_name == acl.name
        {
            last.acls.push(entry);
            continue;
        }
        resources.push(ResponseResource {
            resource_type,
            resource_name: acl.name,
            pattern_type,
            acls: vec![entry],
        });
    }
    resources
}

fn failed(code: ErrorCode, message: String) -> DescribeAclsResponse {
    DescribeAclsResponse {
        error_code: code.code(),
        error_message: Some(message),
        ..DescribeAclsResponse::default()
    }
}
