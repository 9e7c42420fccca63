//! Key 20, DeleteTopics.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::quotas::Mutations;
use crate::broker::controller::{ClusterImage, Command, ControllerError, Removed, Reply, TopicKey};
use crate::broker::to_wire;
use crate::protocol::api::k20_delete_topics::{
    DeleteTopicsRequest, DeleteTopicsResponse, RequestTopic, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::Uuid;

use super::{NOT_AUTHORIZED, OVER_QUOTA};

/// First version that knows TOPIC_DELETION_DISABLED.
const DISABLED_FROM: i16 = 3;

/// First version whose clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 5;

/// Deletes topics by name or by id.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let mut keys = Vec::new();
    let mut responses = Vec::new();
    keys.extend(request.topic_names.into_iter().map(TopicKey::Name));
    for topic in request.topics {
        match topic {
            RequestTopic { name: Some(name), topic_id: Uuid::ZERO } => {
                keys.push(TopicKey::Name(name))
            }
            RequestTopic { name: None, topic_id } => keys.push(TopicKey::Id(topic_id)),
            RequestTopic { name: Some(_), topic_id } => responses.push(ResponseTopic {
                topic_id,
                error_code: ErrorCode::InvalidRequest.code(),
                error_message: Some("You may not specify both topic name and topic id.".to_owned()),
                ..ResponseTopic::default()
            }),
        }
    }

    let image = cx.node.image();
    let mut authorized = Vec::with_capacity(keys.len());
    for key in keys {
        match may_delete(cx, &image, &key) {
            Ok(()) => authorized.push(key),
            Err(rejected) => responses.push(rejected),
        }
    }

    let count = |key: &TopicKey| partitions_count(&image, key);
    let Mutations { allowed: keys, throttled, mut charge } =
        cx.node.quotas.mutate(cx, authorized, version >= QUOTA_ERROR_FROM, count);
    for key in throttled {
        responses.push(failed(key, ErrorCode::ThrottlingQuotaExceeded, OVER_QUOTA.to_owned()));
    }

    let command = Command::DeleteTopics { topics: keys.clone(), by_operator: cx.is_internal };
    match cx.node.controller_client.control(command).await {
        Ok(Reply::Deleted(results)) => {
            let deleted = results.iter().filter(|(_, result)| result.is_ok());
            charge.keep(cx, deleted.map(|(key, _)| count(key)).sum());
            for (key, result) in results {
                responses.push(to_response(cx, version, key, result));
            }
        }
        Ok(other) => unreachable!("unexpected reply to DeleteTopics: {other:?}"),
        Err(error) => {
            for key in keys {
                responses.push(failed(key, to_wire::control(&error), error.to_string()));
            }
        }
    }
    DeleteTopicsResponse { responses, throttle_time_ms: charge.throttle_ms() }
}

/// Returns a topic's partition count, or 0 if it does not exist.
fn partitions_count(image: &ClusterImage, key: &TopicKey) -> usize {
    let topic = match key {
        TopicKey::Name(name) => image.topic(name),
        TopicKey::Id(id) => image.topic_by_id(*id),
    };
    topic.map_or(0, |topic| topic.partitions.len())
}

/// Converts the controller's result for one topic.
fn to_response(
    cx: &Context,
    version: i16,
    key: TopicKey,
    result: Result<Removed, ControllerError>,
) -> ResponseTopic {
    match result {
        Ok(removed) => ResponseTopic {
            name: Some(removed.name.to_string()),
            topic_id: removed.id,
            ..ResponseTopic::default()
        },
        // An earlier attempt of this request may have deleted the topic.
        Err(ControllerError::UnknownTopic { .. } | ControllerError::UnknownTopicId { .. })
            if cx.is_retry() =>
        {
            named(key)
        }
        Err(rejection) => failed(key, code(version, &rejection), rejection.to_string()),
    }
}

/// Authorizes a deletion, and returns the topic's result if it must not reach the controller. The
/// name of a topic that the client may not describe is not revealed.
fn may_delete(cx: &Context, image: &ClusterImage, key: &TopicKey) -> Result<(), ResponseTopic> {
    if cx.is_authorized(AclOperation::Delete, AclResource::Cluster) {
        return Ok(());
    }

    let name = match key {
        TopicKey::Name(name) => name.as_str(),
        TopicKey::Id(id) => match image.topic_by_id(*id) {
            Some(topic) => topic.name.as_str(),
            None if cx.is_retry() => return Err(named(key.clone())),
            // Do not pass it on: the topic may exist by the time the controller decides, and no ACL
            // has been checked for it.
            None => return Err(unknown(key, &ControllerError::UnknownTopicId { id: *id })),
        },
    };

    let denied = |code| failed(key.clone(), code, NOT_AUTHORIZED.to_owned());
    match (
        key,
        cx.may(AclOperation::Describe, AclResource::Topic(name)),
        cx.may(AclOperation::Delete, AclResource::Topic(name)),
    ) {
        // For a name, the result must not reveal whether the topic exists. A client that has its id
        // already knows.
        (TopicKey::Name(_), Err(code), _) | (TopicKey::Id(_), Err(_), Err(code)) => {
            Err(denied(code))
        }
        (_, _, Ok(())) => Ok(()),
        (_, Ok(()), Err(_)) if image.topic(name).is_none() => {
            Err(unknown(key, &ControllerError::UnknownTopic { name: name.to_owned() }))
        }
        (_, Ok(()), Err(code)) => {
            Err(ResponseTopic { name: Some(name.to_owned()), ..denied(code) })
        }
    }
}

fn unknown(key: &TopicKey, rejection: &ControllerError) -> ResponseTopic {
    failed(key.clone(), to_wire::controller_rejection(rejection), rejection.to_string())
}

fn code(version: i16, rejection: &ControllerError) -> ErrorCode {
    match to_wire::controller_rejection(rejection) {
        ErrorCode::TopicDeletionDisabled if version < DISABLED_FROM => ErrorCode::InvalidRequest,
        code => code,
    }
}

fn failed(key: TopicKey, code: ErrorCode, message: String) -> ResponseTopic {
    ResponseTopic { error_code: code.code(), error_message: Some(message), ..named(key) }
}

fn named(key: TopicKey) -> ResponseTopic {
    let (name, topic_id) = match key {
        TopicKey::Name(name) => (Some(name), Uuid::ZERO),
        TopicKey::Id(id) => (None, id),
    };
    ResponseTopic { name, topic_id, ..ResponseTopic::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::{Server, ServerConfig};

    #[tokio::test]
    async fn unknown_topic_id_does_not_bypass_authorization() {
        let dir = tempfile::tempdir().expect("a directory");
        let settings =
            [("authorizer.class.name", "StandardAuthorizer"), ("super.users", "User:admin")];
        let settings = settings.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: dir.path().to_owned(),
            settings,
            ..ServerConfig::default()
        };
        let server = Server::start(config).await.expect("starts");
        let cx = Context::of_client(
            server.node().clone(),
            server.node().listeners[0].clone(),
            server.address().ip(),
            server.address(),
        );
        let before = cx.node.image();
        cx.node.controller_client.create_on_demand(&["t"]).await.expect("creates");
        let key = TopicKey::Id(cx.node.image().topic("t").expect("the topic exists").id);
        let refused = may_delete(&cx, &before, &key).expect_err("does not get to the controller");
        assert_eq!(ErrorCode::from(refused.error_code), ErrorCode::UnknownTopicId);
        server.stop().await.expect("stops");
    }
}
