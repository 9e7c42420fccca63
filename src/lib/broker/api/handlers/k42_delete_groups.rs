//! Key 42, DeleteGroups: deletes empty groups and their committed offsets.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::GroupError;
use crate::broker::to_wire;
use crate::protocol::api::k42_delete_groups::{
    DeleteGroupsRequest, DeleteGroupsResponse, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::groups::{code_of, delete};
use super::once;

/// Deletes each group.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in once(request.groups_names, String::clone) {
        let error_code = match cx.may(AclOperation::Delete, AclResource::Group(&group_id)) {
            Err(code) => code.code(),
            Ok(()) => match delete(cx, &group_id).await {
                Ok(Err(GroupError::GroupNotFound)) if !group_id.is_empty() => {
                    let deleted = cx
                        .node
                        .group_service
                        .with_share_groups(&group_id, |groups, env| groups.delete(env, &group_id))
                        .await;
                    deleted.map_or_else(to_wire::share, |()| ErrorCode::None).code()
                }
                Ok(result) => code_of(&result),
                Err(unavailable) => to_wire::unavailable(unavailable).code(),
            },
        };
        results.push(ResponseResult { group_id, error_code, error_message: None });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}
