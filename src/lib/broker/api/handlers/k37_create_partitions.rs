//! Key 37, CreatePartitions.

use std::collections::BTreeMap;

use crate::access::AclOperation;
use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::quotas::Mutations;
use crate::broker::to_wire;
use crate::controller::{Command, ControllerError, NewPartitions, Reply};
use crate::types::CollectMap as _;
use crate::wire::api::k37_create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, RequestTopic, ResponseResult,
};
use crate::wire::error::ErrorCode;

use super::{NOT_AUTHORIZED, OVER_QUOTA};

/// First version whose clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 3;

/// Adds partitions to topics, or only validates the request if `validate_only` is set.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let image = cx.node.image();
    let authorize =
        |topic: &RequestTopic| cx.may(AclOperation::Alter, AclResource::Topic(&topic.name));
    let (requested, denied): (Vec<RequestTopic>, Vec<RequestTopic>) =
        request.topics.into_iter().partition(|topic| authorize(topic).is_ok());
    let count = |topic: &RequestTopic| {
        let now = image.topic(&topic.name).map_or(topic.count, |topic| topic.partitions_count());
        if request.validate_only {
            0
        } else {
            usize::try_from(topic.count.saturating_sub(now)).unwrap_or(0)
        }
    };
    let Mutations { allowed: topics, refused, mut charge } =
        cx.node.quotas.mutate(cx, requested, version >= QUOTA_ERROR_FROM, count);
    let added: BTreeMap<String, usize> =
        topics.iter().map(|topic| (topic.name.clone(), count(topic))).collect_map();
    let topics = topics.into_iter().map(|topic| NewPartitions {
        topic: topic.name,
        count: topic.count,
        assignments: topic
            .assignments
            .map(|rows| rows.into_iter().map(|row| row.broker_ids).collect()),
    });
    let command = Command::CreatePartitions {
        topics: topics.collect(),
        validate_only: request.validate_only,
    };
    let mut results: Vec<ResponseResult> = match cx.node.controller_client.control(command).await {
        Ok(Reply::Grown(grown)) => {
            charge.keep(
                cx,
                grown
                    .iter()
                    .filter(|(_, grown)| grown.is_ok())
                    .filter_map(|(name, _)| added.get(name))
                    .sum(),
            );
            grown
                .into_iter()
                .map(|(name, grown)| match grown {
                    Ok(_) => ResponseResult { name, ..ResponseResult::default() },
                    Err(ControllerError::NoIncrease { now, asked: requested, .. })
                        if now == requested && cx.is_sent_again() =>
                    {
                        ResponseResult { name, ..ResponseResult::default() }
                    }
                    Err(rejection) => {
                        failed(name, to_wire::refusal(&rejection), rejection.to_string())
                    }
                })
                .collect()
        }
        Ok(other) => unreachable!("unexpected reply to CreatePartitions: {other:?}"),
        Err(error) => added
            .into_keys()
            .map(|name| failed(name, to_wire::control(&error), error.to_string()))
            .collect(),
    };

    let rejection = |topic: RequestTopic| {
        failed(topic.name, ErrorCode::TopicAuthorizationFailed, NOT_AUTHORIZED.to_owned())
    };
    results.extend(denied.into_iter().map(rejection));
    results.extend(refused.into_iter().map(|topic| {
        failed(topic.name, ErrorCode::ThrottlingQuotaExceeded, OVER_QUOTA.to_owned())
    }));
    CreatePartitionsResponse { results, throttle_time_ms: charge.throttle_ms() }
}

fn failed(name: String, code: ErrorCode, message: String) -> ResponseResult {
    ResponseResult { name, error_code: code.code(), error_message: Some(message) }
}
