//! Key 3, Metadata: the brokers, and the topics with their partition leaders.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::quotas::Mutations;
use crate::broker::controller::{ClusterImage, Topic};
use crate::broker::storage::TRANSACTIONS_TOPIC;
use crate::host::JoinSet;
use crate::protocol::api::k03_metadata::{
    MetadataRequest, MetadataResponse, RequestTopic, ResponseBroker, ResponsePartition,
    ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{BrokerId, TopicId, TopicName, Uuid};

use super::{cluster_operations, controller_id, offline};

/// First version that can request a topic by id.
const BY_ID_FROM: i16 = 12;
/// First version that knows LISTENER_NOT_FOUND.
const NOT_FOUND_FROM: i16 = 6;
/// First version in which a client can disable automatic topic creation.
const CREATION_FLAG_FROM: i16 = 4;
/// How long a response waits for a dead broker's partitions to get new leaders.
const ELECTION_WAIT: Duration = Duration::from_millis(400);
/// The interval between pings during that wait.
const PING_INTERVAL: Duration = Duration::from_millis(20);

/// The topics that a request names.
enum RequestedTopics {
    All,
    Names(Vec<String>),
    Ids(Vec<TopicId>),
    /// The request is invalid for its version, so each entry gets an error.
    Invalid(Vec<RequestTopic>),
}

/// Responds from the current image. A missing topic may be created automatically; the client sees
/// it when it retries.
pub async fn handle(cx: &Context, version: i16, request: MetadataRequest) -> MetadataResponse {
    let image = image_after_failover(cx).await;
    let describer = TopicDescriber::new(cx, &image, version, &request);
    let auto_creates = (version < CREATION_FLAG_FROM || request.allow_auto_topic_creation)
        && cx.node.settings().auto_create_topics;
    let topics = match requested_topics(version, request.topics) {
        RequestedTopics::All => describer.all(),
        RequestedTopics::Names(names) => describer.by_names(&names, auto_creates).await,
        RequestedTopics::Ids(ids) => ids.iter().map(|id| describer.by_id(*id)).collect(),
        RequestedTopics::Invalid(topics) => topics.into_iter().map(invalid_topic).collect(),
    };

    // A request does not reveal whether it comes from a transactional producer or an admin client.
    // librdkafka is therefore given stopped brokers in any cluster that uses transactions.
    let may_await_stopped =
        cx.is_librdkafka.load(Ordering::Relaxed) && image.topic(TRANSACTIONS_TOPIC).is_some();
    MetadataResponse {
        // A fenced broker is listed only for a few seconds.
        brokers: image
            .brokers()
            .filter(|broker| cx.node.metadata.is_named(broker, may_await_stopped))
            .filter_map(|broker| broker_entry(cx, broker.id, &image))
            .collect(),
        cluster_id: Some(cx.node.metadata.reported_cluster_id(&image)),
        controller_id: controller_id(cx, &image),
        topics,
        cluster_authorized_operations: cluster_operations(
            cx,
            request.include_cluster_authorized_operations,
        ),
        ..MetadataResponse::default()
    }
}

/// Builds the topic entries of one response.
struct TopicDescriber<'a> {
    cx: &'a Context,
    image: &'a ClusterImage,
    /// The brokers that lack the client's listener.
    unreachable: Vec<BrokerId>,
    /// The error of a partition whose leader is one of them.
    unreachable_error: ErrorCode,
    includes_operations: bool,
}

impl<'a> TopicDescriber<'a> {
    fn new(
        cx: &'a Context,
        image: &'a ClusterImage,
        version: i16,
        request: &MetadataRequest,
    ) -> TopicDescriber<'a> {
        let unreachable = image
            .brokers()
            .map(|broker| broker.id)
            .filter(|id| cx.address_of(*id, image).is_none())
            .collect();
        // Older clients do not know the code, and would not retry.
        let unreachable_error = if version < NOT_FOUND_FROM {
            ErrorCode::LeaderNotAvailable
        } else {
            ErrorCode::ListenerNotFound
        };
        let includes_operations = request.include_topic_authorized_operations;
        TopicDescriber { cx, image, unreachable, unreachable_error, includes_operations }
    }

    /// Describes all topics, and omits those that the client may not describe.
    fn all(&self) -> Vec<ResponseTopic> {
        let mut results = Vec::new();
        for topic in self.image.topics() {
            if self
                .cx
                .is_authorized(AclOperation::Describe, AclResource::Topic(topic.name.as_str()))
            {
                results.push(self.describe(topic));
            }
        }
        results
    }

    /// Describes the named topics. Creates the missing ones if `auto_creates` is set.
    async fn by_names(&self, names: &[String], auto_creates: bool) -> Vec<ResponseTopic> {
        let mut to_create = Vec::new();
        let mut results = Vec::with_capacity(names.len());
        for name in names {
            let authorized = self.cx.may(AclOperation::Describe, AclResource::Topic(name));
            let result = match (authorized, self.image.topic(name)) {
                (Err(code), _) => failed(code, Some(name), Uuid::ZERO),
                (Ok(()), Some(topic)) => self.describe(topic),
                (Ok(()), None) if !auto_creates => self.with_operations(name, unknown(name)),
                (Ok(()), None) => match may_create(self.cx, name) {
                    Err(code) => failed(code, Some(name), Uuid::ZERO),
                    Ok(()) => {
                        to_create.push(name.as_str());
                        self.with_operations(name, unknown(name))
                    }
                },
            };
            results.push(result);
        }
        create(self.cx, to_create).await;
        results
    }

    /// Describes the topic with this id. A denial does not reveal its name.
    fn by_id(&self, id: TopicId) -> ResponseTopic {
        let Some(topic) = self.image.topic_by_id(id) else {
            return failed(ErrorCode::UnknownTopicId, None, id);
        };
        match self.cx.may(AclOperation::Describe, AclResource::Topic(topic.name.as_str())) {
            Ok(()) => self.describe(topic),
            Err(code) => failed(code, None, id),
        }
    }

    fn describe(&self, topic: &Topic) -> ResponseTopic {
        let result = describe_topic(self.image, topic, &self.unreachable, self.unreachable_error);
        self.with_operations(topic.name.as_str(), result)
    }

    /// Adds the client's authorized operations, if it requested them.
    fn with_operations(&self, name: &str, mut result: ResponseTopic) -> ResponseTopic {
        if self.includes_operations {
            result.topic_authorized_operations = self.cx.operations(AclResource::Topic(name));
        }
        result
    }
}

/// Returns the image, after waiting briefly for dead brokers to be fenced.
///
/// A client that loses its connection to a leader refreshes its metadata at once. If that still
/// named the dead leader, the client would try it again and then back off. The client may notice
/// the failure before this node does, so the other brokers are pinged.
async fn image_after_failover(cx: &Context) -> Arc<ClusterImage> {
    let deadline = Instant::now() + ELECTION_WAIT;
    let mut updates = cx.node.metadata.watch();
    loop {
        let image = updates.borrow_and_update().image.clone();
        let dead = dead(cx, &image).await;
        let all_fenced = |image: &ClusterImage| {
            dead.iter().all(|id| image.broker(*id).is_none_or(|broker| broker.fenced))
        };
        // Without a controller, fencing takes longer. Respond with what is known.
        if all_fenced(&cx.node.image()) || Instant::now() >= deadline {
            return cx.node.image();
        }
        // Ping again, because the broker may only have lost a connection or may have restarted.
        let retry_at = deadline.min(Instant::now() + PING_INTERVAL);
        let _ = tokio::time::timeout_at(
            retry_at,
            updates.wait_for(|updates| all_fenced(&updates.image)),
        )
        .await;
    }
}

/// Returns the unfenced brokers whose ping fails.
async fn dead(cx: &Context, image: &ClusterImage) -> Vec<BrokerId> {
    let others = image.brokers().map(|broker| broker.id).filter(|id| *id != cx.node.id());
    let serving = others.filter(|id| image.broker(*id).is_some_and(|broker| !broker.fenced));
    let mut pings: JoinSet<Option<BrokerId>> = JoinSet::new();
    for id in serving {
        let node = cx.node.clone();
        pings.spawn(async move {
            let may_be_alive = node.peers.may_be_alive(id).await;
            if may_be_alive { None } else { Some(id) }
        });
    }
    pings.join_all().await.into_iter().flatten().collect()
}

/// In version 0, an empty list means all topics. In later versions, null means all and an empty
/// list means none.
fn requested_topics(version: i16, topics: Option<Vec<RequestTopic>>) -> RequestedTopics {
    let Some(topics) = topics else { return RequestedTopics::All };
    if version == 0 && topics.is_empty() {
        return RequestedTopics::All;
    }
    let by_id = topics.iter().any(|topic| topic.topic_id != Uuid::ZERO);
    if by_id && version >= BY_ID_FROM {
        let ids = topics.into_iter().map(|topic| topic.topic_id).filter(|id| *id != Uuid::ZERO);
        return RequestedTopics::Ids(super::once(ids.collect(), |id| *id).collect());
    }
    if by_id || topics.iter().any(|topic| topic.name.is_none()) {
        return RequestedTopics::Invalid(topics);
    }
    let names = topics.into_iter().filter_map(|topic| topic.name).collect();
    RequestedTopics::Names(super::once(names, String::clone).collect())
}

/// Authorizes topic creation, which needs Create on the cluster or on the topic.
fn may_create(cx: &Context, name: &str) -> Result<(), ErrorCode> {
    if cx.is_authorized(AclOperation::Create, AclResource::Cluster) {
        Ok(())
    } else {
        cx.may(AclOperation::Create, AclResource::Topic(name))
    }
}

async fn create(cx: &Context, mut new: Vec<&str>) {
    new.retain(|name| TopicName::new(name).is_ok());
    let each_count = usize::try_from(cx.node.settings().num_partitions).unwrap_or(0);
    let Mutations { allowed: new, mut charge, .. } =
        cx.node.quotas.mutate(cx, new, true, |_| each_count);
    if !new.is_empty() {
        // This response reports the topics as unknown in any case. The client's next request sees
        // the outcome.
        let _ = cx.node.controller_client.create_on_demand(&new).await;
        let image = cx.node.image();
        charge.keep(cx, each_count * new.iter().filter(|name| image.topic(name).is_some()).count());
    }
}

fn broker_entry(cx: &Context, id: BrokerId, image: &ClusterImage) -> Option<ResponseBroker> {
    let (host, port) = cx.address_of(id, image)?;
    let rack = image.broker(id).and_then(|broker| broker.rack.clone());
    Some(ResponseBroker { node_id: id.get(), host, port: port.into(), rack })
}

/// Describes an existing topic. A partition whose leader is `unreachable` for this client has no
/// leader and the error `not_found`.
fn describe_topic(
    image: &ClusterImage,
    topic: &Topic,
    unreachable: &[BrokerId],
    not_found: ErrorCode,
) -> ResponseTopic {
    let error = |leader: Option<BrokerId>| match leader {
        Some(leader) if unreachable.contains(&leader) => not_found,
        Some(_) => ErrorCode::None,
        None => ErrorCode::LeaderNotAvailable,
    };
    let partitions = topic.partitions.iter().zip(0..).map(|(partition, index)| ResponsePartition {
        error_code: error(partition.leader).code(),
        partition_index: index,
        leader_id: partition
            .leader
            .filter(|leader| !unreachable.contains(leader))
            .map_or(-1, BrokerId::get),
        leader_epoch: partition.leader_epoch.get(),
        replica_nodes: partition.replicas.iter().map(|id| id.get()).collect(),
        isr_nodes: partition.isr.iter().map(|id| id.get()).collect(),
        offline_replicas: offline(image, &partition.replicas),
    });
    ResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: topic.name.is_internal(),
        partitions: partitions.collect(),
        ..ResponseTopic::default()
    }
}

fn unknown(name: &str) -> ResponseTopic {
    let error = if TopicName::new(name).is_ok() {
        ErrorCode::UnknownTopicOrPartition
    } else {
        ErrorCode::InvalidTopicException
    };
    failed(error, Some(name), Uuid::ZERO)
}

fn failed(code: ErrorCode, name: Option<&str>, topic_id: TopicId) -> ResponseTopic {
    ResponseTopic {
        error_code: code.code(),
        name: name.map(str::to_owned),
        topic_id,
        ..ResponseTopic::default()
    }
}

fn invalid_topic(topic: RequestTopic) -> ResponseTopic {
    let error_code = ErrorCode::InvalidRequest.code();
    ResponseTopic {
        error_code,
        name: Some(topic.name.unwrap_or_default()),
        topic_id: topic.topic_id,
        ..ResponseTopic::default()
    }
}
