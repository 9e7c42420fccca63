//! Key 47, OffsetDelete: deletes some of a group's committed offsets.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{Event, Reply};
use crate::broker::to_wire;
use crate::protocol::api::k47_offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::groups::{code_of, partition_of, submit};

/// Deletes the offsets. Each partition gets its own result.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    if let Err(code) = cx.may(AclOperation::Delete, AclResource::Group(&request.group_id)) {
        return failed(code);
    }

    let table = cx.node.partitions.table();
    let mut topics = Vec::new();
    let mut targets = Vec::new();
    let mut positions = Vec::new();
    for (at, requested) in request.topics.into_iter().enumerate() {
        let denied = cx.may(AclOperation::Read, AclResource::Topic(&requested.name)).err();
        let topic = if denied.is_none() { table.topic(&requested.name) } else { None };
        let unknown = denied.unwrap_or(ErrorCode::UnknownTopicOrPartition).code();
        let mut partitions = Vec::with_capacity(requested.partitions.len());
        for (nth, partition) in requested.partitions.into_iter().enumerate() {
            let index = partition.partition_index;
            partitions.push(ResponsePartition { partition_index: index, error_code: unknown });
            if let Some(known) = partition_of(topic, index) {
                positions.push((at, nth));
                targets.push(known);
            }
        }
        topics.push(ResponseTopic { name: requested.name, partitions });
    }

    let group = request.group_id;
    let event = |ticket| Event::DeleteOffsets(ticket, group.as_str().into(), targets);
    let results = match submit!(cx, &group, DeleteOffsets, event) {
        Ok(Ok(results)) => results,
        Ok(Err(error)) => return failed(to_wire::group(error)),
        Err(unavailable) => return failed(to_wire::unavailable(unavailable)),
    };
    for ((at, nth), result) in positions.into_iter().zip(&results) {
        topics[at].partitions[nth].error_code = code_of(result);
    }
    OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() }
}

fn failed(code: ErrorCode) -> OffsetDeleteResponse {
    OffsetDeleteResponse { error_code: code.code(), ..OffsetDeleteResponse::default() }
}
