//! Key 37, CreatePartitions.

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::quotas::Mutations;
use crate::broker::controller::{
    ClusterImage, Command, ControllerError, NewPartitions, PartitionsAdded, Reply,
};
use crate::broker::to_wire;
use crate::protocol::api::k37_create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, RequestTopic, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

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
    let mut authorized = Vec::new();
    let mut denied = Vec::new();
    for topic in request.topics {
        match cx.may(AclOperation::Alter, AclResource::Topic(&topic.name)) {
            Ok(()) => authorized.push(topic),
            Err(_) => denied.push(topic.name),
        }
    }

    let validate_only = request.validate_only;
    let count = |topic: &RequestTopic| if validate_only { 0 } else { added_count(&image, topic) };
    let Mutations { allowed, throttled, mut charge } =
        cx.node.quotas.mutate(cx, authorized, version >= QUOTA_ERROR_FROM, count);
    let added_counts: BTreeMap<String, usize> =
        allowed.iter().map(|topic| (topic.name.clone(), count(topic))).collect();

    let topics = allowed.into_iter().map(new_partitions).collect();
    let command = Command::CreatePartitions { topics, validate_only };
    let mut results: Vec<ResponseResult> = match cx.node.controller_client.control(command).await {
        Ok(Reply::Grown(results)) => {
            let grown = results.iter().filter(|(_, result)| result.is_ok());
            charge.keep(cx, grown.filter_map(|(name, _)| added_counts.get(name)).sum());
            results.into_iter().map(|(name, result)| to_response(cx, name, result)).collect()
        }
        Ok(other) => unreachable!("unexpected reply to CreatePartitions: {other:?}"),
        Err(error) => added_counts
            .into_keys()
            .map(|name| failed(name, to_wire::control(&error), error.to_string()))
            .collect(),
    };

    for name in denied {
        results.push(failed(name, ErrorCode::TopicAuthorizationFailed, NOT_AUTHORIZED.to_owned()));
    }
    for topic in throttled {
        results.push(failed(topic.name, ErrorCode::ThrottlingQuotaExceeded, OVER_QUOTA.to_owned()));
    }
    CreatePartitionsResponse { results, throttle_time_ms: charge.throttle_ms() }
}

/// Returns how many partitions the request would add to a topic.
fn added_count(image: &ClusterImage, requested: &RequestTopic) -> usize {
    let Some(topic) = image.topic(&requested.name) else { return 0 };
    usize::try_from(requested.count.saturating_sub(topic.partitions_count())).unwrap_or(0)
}

fn new_partitions(topic: RequestTopic) -> NewPartitions {
    NewPartitions {
        topic: topic.name,
        count: topic.count,
        assignments: topic
            .assignments
            .map(|rows| rows.into_iter().map(|row| row.broker_ids).collect()),
    }
}

/// Converts the controller's result for one topic.
fn to_response(
    cx: &Context,
    name: String,
    result: Result<PartitionsAdded, ControllerError>,
) -> ResponseResult {
    match result {
        Ok(_) => ResponseResult { name, ..ResponseResult::default() },
        // An earlier attempt of this request may have added the partitions.
        Err(ControllerError::NoIncrease { now, requested, .. })
            if now == requested && cx.is_retry() =>
        {
            ResponseResult { name, ..ResponseResult::default() }
        }
        Err(rejection) => {
            failed(name, to_wire::controller_rejection(&rejection), rejection.to_string())
        }
    }
}

fn failed(name: String, code: ErrorCode, message: String) -> ResponseResult {
    ResponseResult { name, error_code: code.code(), error_message: Some(message) }
}
