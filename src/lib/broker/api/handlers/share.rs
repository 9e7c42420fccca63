//! Helpers for the share group handlers: errors, partition lookup and acknowledgements.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::share::{
    CLOSE_EPOCH, PartitionId, SessionKey, SessionUpdate, ShareError, validate_acknowledgements,
    validate_member_id,
};
use crate::broker::drivers::share::ShareLeader;
use crate::broker::fault::InjectedErrors;
use crate::broker::to_wire;
use crate::config::share::ShareConfig;
use crate::protocol::api::k78_share_fetch::{
    AcknowledgementBatch, CurrentLeader, NodeEndpoint, RequestTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{BrokerId, PartitionIndex, TopicId};

/// How long an acknowledgement waits to become durable: longer than a coordinator failover, shorter
/// than a client's request timeout.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(15);

/// An error code, and the cause if there is more to say.
#[derive(Clone, Copy)]
pub struct Failure(pub ErrorCode, Option<ShareError>);

impl Failure {
    pub const NONE: Failure = Failure(ErrorCode::None, None);

    pub fn code(self) -> i16 {
        self.0.code()
    }

    pub fn message(self) -> Option<String> {
        self.1.map(|cause| cause.to_string())
    }
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Failure {
        Failure(code, None)
    }
}

impl From<ShareError> for Failure {
    fn from(error: ShareError) -> Failure {
        Failure(to_wire::share(error), Some(error))
    }
}

/// An authorized request in a share session.
pub struct SessionRequest<'a> {
    pub cx: &'a Context,
    pub key: SessionKey,
    pub config: ShareConfig,
    /// The partitions that this request added to the session.
    pub added: BTreeSet<PartitionId>,
    /// The partitions that request faults fail.
    pub injected: InjectedErrors,
    is_final: bool,
}

impl<'a> SessionRequest<'a> {
    /// Authorizes a request and applies it to its session.
    pub fn begin(
        cx: &'a Context,
        group: Option<&str>,
        member: Option<&str>,
        update: SessionUpdate,
    ) -> Result<SessionRequest<'a>, Failure> {
        let group = group
            .filter(|group| !group.is_empty())
            .ok_or(ShareError::Invalid("the group id must not be empty"))?;
        cx.may(AclOperation::Read, AclResource::Group(group))?;
        let key = SessionKey { group: group.into(), member: member.unwrap_or_default().into() };
        validate_member_id(&key.member)?;
        let config = cx.node.group_service.share_config(group);
        let is_final = update.epoch == CLOSE_EPOCH;
        let cluster_partitions = || cx.node.image().partitions_count();
        let added = cx.node.share_service.sessions().update(
            &key,
            update,
            config.sessions_max as usize,
            &cluster_partitions,
        )?;
        Ok(SessionRequest { cx, key, config, added, injected: InjectedErrors::default(), is_final })
    }

    /// Returns the share-partition, if the client may read the topic and this node leads the
    /// partition.
    pub fn leader(&self, (topic_id, index): PartitionId) -> Result<Arc<ShareLeader>, Failure> {
        if let Some(code) = self.injected.of_partition("", topic_id, index) {
            return Err(code.into());
        }
        let node = &self.cx.node;
        let table = self.cx.node.partitions.table();
        let topic = table.topic_by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        self.cx.may(AclOperation::Read, AclResource::Topic(topic.name.as_str()))?;
        let partition = topic
            .partition(index)
            .ok_or_else(|| node.metadata.missing_replica_error(Some(topic), index))?;
        let epoch = partition.offsets(None).map_err(|error| to_wire::read(&error))?.leader_epoch;
        Ok(node.share_service.leader(&self.key.group, partition, epoch))
    }

    /// Applies the request's acknowledgements and waits until they are durable. A session's final
    /// request releases all other records.
    pub async fn acknowledge(
        &self,
        topics: Vec<RequestTopic>,
        is_renewal: bool,
    ) -> Vec<(PartitionId, Failure)> {
        let mut batches = BTreeMap::<PartitionId, Vec<AcknowledgementBatch>>::new();
        for topic in topics {
            for partition in topic
                .partitions
                .into_iter()
                .filter(|partition| !partition.acknowledgement_batches.is_empty())
            {
                batches
                    .entry((topic.topic_id, partition.partition_index))
                    .or_default()
                    .extend(partition.acknowledgement_batches);
            }
        }

        let apply = |id, batches: &[AcknowledgementBatch]| -> Result<_, Failure> {
            validate_acknowledgements(batches, is_renewal)?;
            Ok(self.leader(id)?.acknowledge(
                self.cx.node.clock().tick(),
                &self.config,
                &self.key.member,
                batches,
            )?)
        };

        let mut applied = Vec::with_capacity(batches.len());
        for (id, batches) in batches {
            let confirmation = apply(id, &batches);
            applied.push((id, confirmation));
        }
        if self.is_final {
            self.cx.node.share_service.release_all(&self.key);
        }

        let deadline = tokio::time::Instant::now() + CONFIRM_TIMEOUT;
        let mut results = Vec::new();
        for (id, confirmation) in applied {
            let failure = match confirmation {
                Ok(confirmation) => match tokio::time::timeout_at(deadline, confirmation).await {
                    Ok(Ok(())) => Failure::NONE,
                    Ok(Err(_)) => ShareError::FencedState.into(),
                    Err(_) => ShareError::Unconfirmed.into(),
                },
                Err(failure) => failure,
            };
            results.push((id, failure));
        }
        results
    }
}

/// The leaders that a response redirects to (KIP-951).
#[derive(Default)]
pub struct Redirects(BTreeSet<BrokerId>);

impl Redirects {
    /// Returns the `current_leader` field for a partition with these error codes.
    pub fn add(
        &mut self,
        cx: &Context,
        (topic_id, index): PartitionId,
        codes: &[i16],
    ) -> CurrentLeader {
        let none = CurrentLeader { leader_id: -1, leader_epoch: -1 };
        if !codes.iter().any(|code| is_leadership_error(ErrorCode::from(*code))) {
            return none;
        }
        let image = cx.node.image();
        let partition = image
            .topic_by_id(topic_id)
            .and_then(|topic| topic.partition(PartitionIndex::new(index)?));
        let Some(partition) = partition else { return none };
        let Some(leader) = partition.leader.filter(|leader| *leader != cx.node.id()) else {
            return none;
        };
        self.0.insert(leader);
        CurrentLeader { leader_id: leader.get(), leader_epoch: partition.leader_epoch.get() }
    }

    pub fn endpoints(&self, cx: &Context) -> Vec<NodeEndpoint> {
        super::leader_endpoints(cx, &self.0, |node_id, host, port, rack| NodeEndpoint {
            node_id,
            host,
            port,
            rack,
        })
    }
}

pub fn is_leadership_error(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
}

/// Groups per-partition values by topic.
pub fn by_topic<T>(
    values: impl Iterator<Item = (TopicId, T)>,
) -> impl Iterator<Item = (TopicId, Vec<T>)> {
    let mut topics = BTreeMap::<TopicId, Vec<T>>::new();
    for (topic, value) in values {
        topics.entry(topic).or_default().push(value);
    }
    topics.into_iter()
}

/// Returns the id and partition count of a topic that the client may read.
pub fn readable_topic(cx: &Context, name: &str) -> Result<(TopicId, i32), ErrorCode> {
    cx.may(AclOperation::Read, AclResource::Topic(name))?;
    cx.node
        .image()
        .topic(name)
        .map(|topic| (topic.id, topic.partitions_count()))
        .ok_or(ErrorCode::UnknownTopicOrPartition)
}
