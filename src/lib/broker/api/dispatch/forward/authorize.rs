//! Authorizes a request on the node that received it, before it is forwarded. The controller may
//! have no authorizer, or a laxer one.
//!
//! The denied part of a request goes to the local handler, which checks it again, logs the denial
//! and builds the usual error. So does a config value that only this node can find invalid.

use bytes::Bytes;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::context::Context;
use crate::broker::api::handlers::k44_incremental_alter_configs::{APPEND, SET};
use crate::broker::api::handlers::{check_cordon, config_resource, k19_create_topics};
use crate::broker::api::reply::{Close, Responder};
use crate::protocol::api::k19_create_topics::CreateTopicsRequest;
use crate::protocol::api::k20_delete_topics::{DeleteTopicsRequest, RequestTopic};
use crate::protocol::api::k33_alter_configs::{self, AlterConfigsRequest};
use crate::protocol::api::k37_create_partitions::CreatePartitionsRequest;
use crate::protocol::api::k44_incremental_alter_configs::{self, IncrementalAlterConfigsRequest};
use crate::protocol::api::{ApiKey, Request};
use crate::protocol::codec::Reader;
use crate::protocol::header::{RequestHeader, decode_response, encode_request};
use crate::security::AclOperation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs,
};

/// A request as up to two request frames.
pub struct AuthorizedParts {
    /// `None` if everything is denied.
    pub allowed: Option<Bytes>,
    pub denied: Option<Bytes>,
}

/// Splits a request by what this node's authorizer allows.
pub fn split_by_permission(
    cx: &Context,
    responder: Responder,
    frame: &Bytes,
) -> Result<AuthorizedParts, Close> {
    let all = |is_allowed| Ok(unsplit(frame, is_allowed));
    let on_cluster = |operation| cx.is_authorized(operation, AclResource::Cluster);
    match responder.api {
        // Config values are checked even if the client has every permission.
        ApiKey::AlterConfigs => split(
            frame,
            |r: &mut AlterConfigsRequest| &mut r.resources,
            |resource| may_replace_configs(cx, resource),
        ),
        ApiKey::IncrementalAlterConfigs => split(
            frame,
            |r: &mut IncrementalAlterConfigsRequest| &mut r.resources,
            |resource| may_alter_configs(cx, resource),
        ),
        _ if cx.is_internal || cx.node.authorizer.is_none() => all(true),
        ApiKey::CreateTopics if on_cluster(Create) => all(true),
        ApiKey::CreateTopics => split(
            frame,
            |r: &mut CreateTopicsRequest| &mut r.topics,
            |topic| cx.is_authorized(Create, AclResource::Topic(&topic.name)),
        ),
        ApiKey::DeleteTopics if on_cluster(Delete) => all(true),
        ApiKey::DeleteTopics if responder.version < 6 => split(
            frame,
            |r: &mut DeleteTopicsRequest| &mut r.topic_names,
            |name: &String| may_delete_by_name(cx, name),
        ),
        ApiKey::DeleteTopics => {
            split(frame, |r: &mut DeleteTopicsRequest| &mut r.topics, |topic| may_delete(cx, topic))
        }
        ApiKey::CreatePartitions => split(
            frame,
            |r: &mut CreatePartitionsRequest| &mut r.topics,
            |topic| cx.is_authorized(Alter, AclResource::Topic(&topic.name)),
        ),
        ApiKey::AlterClientQuotas => all(on_cluster(AlterConfigs)),
        ApiKey::ListPartitionReassignments | ApiKey::DescribeQuorum => all(on_cluster(Describe)),
        _ => all(on_cluster(Alter)),
    }
}

/// Returns whether a resource of an AlterConfigs request may be forwarded.
fn may_replace_configs(cx: &Context, resource: &k33_alter_configs::RequestResource) -> bool {
    let values = resource.configs.iter().map(|config| (&config.name, &config.value));
    cx.is_authorized(AlterConfigs, config_resource(resource.resource_type, &resource.resource_name))
        && check_cordon(cx, resource.resource_type, &resource.resource_name, values).is_ok()
}

/// Returns whether a resource of an IncrementalAlterConfigs request may be forwarded.
fn may_alter_configs(
    cx: &Context,
    resource: &k44_incremental_alter_configs::RequestResource,
) -> bool {
    let added =
        resource.configs.iter().filter(|config| matches!(config.config_operation, SET | APPEND));
    let values = added.map(|config| (&config.name, &config.value));
    cx.is_authorized(AlterConfigs, config_resource(resource.resource_type, &resource.resource_name))
        && check_cordon(cx, resource.resource_type, &resource.resource_name, values).is_ok()
}

/// Returns whether the client may delete a topic that it identifies by name or by id.
fn may_delete(cx: &Context, requested: &RequestTopic) -> bool {
    if let Some(name) = &requested.name {
        return may_delete_by_name(cx, name);
    }
    let image = cx.node.image();
    let Some(topic) = image.topic_by_id(requested.topic_id) else { return false };
    cx.is_authorized(Delete, AclResource::Topic(topic.name.as_str()))
}

/// Deletion by name also needs Describe, because its result reveals whether the topic exists.
fn may_delete_by_name(cx: &Context, name: &str) -> bool {
    let topic = AclResource::Topic(name);
    cx.is_authorized(Delete, topic) && cx.is_authorized(Describe, topic)
}

/// Allows or denies the whole request.
fn unsplit(frame: &Bytes, is_allowed: bool) -> AuthorizedParts {
    if is_allowed {
        AuthorizedParts { allowed: Some(frame.clone()), denied: None }
    } else {
        AuthorizedParts { allowed: None, denied: Some(frame.clone()) }
    }
}

fn split<R: Request, T>(
    frame: &Bytes,
    items: fn(&mut R) -> &mut Vec<T>,
    is_allowed: impl Fn(&T) -> bool,
) -> Result<AuthorizedParts, Close> {
    let mut body = Reader::of_client(frame.clone());
    let header = RequestHeader::read(&mut body).map_err(|_| Close)?;
    let mut request = R::get(R::KEY.version(header.version), &mut body).map_err(|_| Close)?;
    let (allowed, denied): (Vec<T>, Vec<T>) = items(&mut request).drain(..).partition(is_allowed);
    if denied.is_empty() {
        return Ok(unsplit(frame, true));
    }
    let mut encode = |part: Vec<T>| {
        *items(&mut request) = part;
        Bytes::from(encode_request(&header, &request).bytes)
    };
    let allowed = if allowed.is_empty() { None } else { Some(encode(allowed)) };
    let denied = Some(encode(denied));
    Ok(AuthorizedParts { allowed, denied })
}

/// Adds the response for the denied part to the controller's, and removes what the client may not
/// see.
pub fn merge(
    cx: &Context,
    responder: Responder,
    allowed: ResponseBuffer,
    denied: Option<ResponseBuffer>,
) -> Result<ResponseBuffer, Close> {
    let version = responder.version;
    match responder.api {
        ApiKey::CreateTopics if cx.node.authorizer.is_some() => {
            combine::<CreateTopicsRequest>(version, allowed, denied, |all, denied| {
                let hidden = all.topics.iter_mut().filter(|topic| {
                    topic.error_code == 0
                        && !cx.is_authorized(DescribeConfigs, AclResource::Topic(&topic.name))
                });
                for topic in hidden {
                    *topic = k19_create_topics::without_configs(topic.name.clone(), topic.topic_id);
                }
                all.topics.extend(denied.topics);
            })
        }
        _ if denied.is_none() => Ok(allowed),
        ApiKey::DeleteTopics => {
            combine::<DeleteTopicsRequest>(version, allowed, denied, |all, r| {
                all.responses.extend(r.responses)
            })
        }
        ApiKey::CreatePartitions => {
            combine::<CreatePartitionsRequest>(version, allowed, denied, |all, r| {
                all.results.extend(r.results)
            })
        }
        ApiKey::AlterConfigs => {
            combine::<AlterConfigsRequest>(version, allowed, denied, |all, r| {
                all.responses.extend(r.responses)
            })
        }
        ApiKey::IncrementalAlterConfigs => {
            combine::<IncrementalAlterConfigsRequest>(version, allowed, denied, |all, r| {
                all.responses.extend(r.responses)
            })
        }
        // No other request is split.
        _ => Err(Close),
    }
}

fn combine<R: Request>(
    version: i16,
    allowed: ResponseBuffer,
    denied: Option<ResponseBuffer>,
    extend: impl FnOnce(&mut R::Response, R::Response),
) -> Result<ResponseBuffer, Close> {
    let mut out = ResponseBuffer::default();
    out.throttle(allowed.throttle_ms());
    let decode = |encoded: ResponseBuffer| {
        decode_response::<R>(version, encoded.into_frame()).map_err(|_| Close)
    };
    let (correlation_id, mut response) = decode(allowed)?;
    extend(&mut response, denied.map(decode).transpose()?.unwrap_or_default().1);
    out.put(R::KEY, version, correlation_id, &response, &[]);
    Ok(out)
}
