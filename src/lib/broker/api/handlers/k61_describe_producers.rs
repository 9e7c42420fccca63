//! Key 61, DescribeProducers: the producer state of partitions (KIP-664).

use std::sync::Arc;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::log::ProducerView;
use crate::broker::storage::partitions::Topic;
use crate::protocol::api::k61_describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ResponseActiveProducer, ResponsePartition,
    ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::Offset;

use super::{merged, once};

/// Returns the producers that each partition's log knows.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let table = cx.node.partitions.table();
    let mut response = DescribeProducersResponse::default();
    for topic in merged(
        request.topics,
        |topic| topic.name.clone(),
        |first, repeat| first.partition_indexes.extend(repeat.partition_indexes),
    ) {
        let authorized = cx.may(AclOperation::Read, AclResource::Topic(&topic.name));
        let known = authorized
            .and_then(|()| table.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition));
        let partitions = once(topic.partition_indexes, |index| *index).map(|index| {
            let none = ResponsePartition { partition_index: index, ..ResponsePartition::default() };
            match known.and_then(|topic| producers(cx, topic, index)) {
                Ok(active_producers) => ResponsePartition { active_producers, ..none },
                Err(code) => ResponsePartition {
                    error_code: code.code(),
                    error_message: Some(code.to_string()),
                    ..none
                },
            }
        });
        let partitions = partitions.collect();
        response.topics.push(ResponseTopic { name: topic.name, partitions });
    }
    response
}

fn producers(
    cx: &Context,
    topic: &Arc<Topic>,
    index: i32,
) -> Result<Vec<ResponseActiveProducer>, ErrorCode> {
    // Any replica can respond, not only the leader.
    let views = topic
        .partition(index)
        .and_then(|partition| partition.with_log(|log| log.producers().map(active).collect()));
    views.ok_or_else(|| cx.node.metadata.missing_replica_error(Some(topic), index))
}

fn active(view: ProducerView) -> ResponseActiveProducer {
    ResponseActiveProducer {
        producer_id: view.id,
        producer_epoch: i32::from(view.epoch),
        last_sequence: view.last_sequence,
        last_timestamp: view.last_timestamp,
        coordinator_epoch: view.coordinator_epoch,
        current_txn_start_offset: view.txn_first.map_or(-1, Offset::get),
    }
}
