//! Key 16, ListGroups: the groups that this node coordinates.

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::GroupListing;
use crate::broker::to_wire;
use crate::protocol::api::k16_list_groups::{ListGroupsRequest, ListGroupsResponse, ResponseGroup};
use crate::security::AclOperation;

/// The group type and protocol type of share groups.
const SHARE: &str = "share";

/// Lists the groups that match the state and type filters. Filters are case-insensitive, and an
/// empty one matches all.
pub async fn handle(cx: &Context, _version: i16, request: ListGroupsRequest) -> ListGroupsResponse {
    let lower = |words: &[String]| {
        words.iter().map(|word| word.to_ascii_lowercase()).collect::<BTreeSet<_>>()
    };
    let types = lower(&request.types_filter);
    let states = lower(&request.states_filter);
    let matches = |filter: &BTreeSet<String>, word: &str| {
        filter.is_empty() || filter.contains(&word.to_ascii_lowercase())
    };
    let may_list_all = cx.is_authorized(AclOperation::Describe, AclResource::Cluster);
    let is_listed = |id: &str, kind: &str, state: &str| {
        matches(&types, kind)
            && matches(&states, state)
            && (may_list_all || cx.is_authorized(AclOperation::Describe, AclResource::Group(id)))
    };
    let mut groups = Vec::new();
    let read = cx.node.group_service.read_all_groups(|consumer_groups, share_groups| {
        groups.extend(
            consumer_groups
                .list()
                .filter(|one| is_listed(&one.group, one.group_type.name(), one.state.name()))
                .map(group),
        );
        for (id, group) in
            share_groups.iter().filter(|(id, group)| is_listed(id, SHARE, group.state()))
        {
            let [group_id, protocol_type, group_state, group_type] =
                [id.as_str(), SHARE, group.state(), SHARE].map(str::to_owned);
            groups.push(ResponseGroup { group_id, protocol_type, group_state, group_type });
        }
    });
    match read.await {
        Ok(()) => ListGroupsResponse { groups, ..ListGroupsResponse::default() },
        Err(unavailable) => ListGroupsResponse {
            error_code: to_wire::unavailable(unavailable).code(),
            ..ListGroupsResponse::default()
        },
    }
}

fn group(listed: GroupListing) -> ResponseGroup {
    ResponseGroup {
        group_id: listed.group.to_string(),
        protocol_type: listed.protocol_type.to_string(),
        group_state: listed.state.name().to_owned(),
        group_type: listed.group_type.name().to_owned(),
    }
}
