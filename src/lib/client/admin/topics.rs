//! Admin calls that create topics, delete them and add partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::batch::{Change, Results};
use super::{Admin, ClientError, ItemResults, accept_repeat, not_controller_in};
use crate::client::{ConnectionClass, Outcome, Topics, lock};
use crate::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, RequestAssignment, RequestConfig,
    RequestTopic as CreateTopic, ResponseTopic as CreatedOnWire,
};
use crate::protocol::api::k20_delete_topics::{
    DeleteTopicsRequest, DeleteTopicsResponse, RequestTopic as DeleteTopic,
    ResponseTopic as DeletedOnWire,
};
use crate::protocol::api::k37_create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, RequestAssignment as GrowAssignment,
    RequestTopic as GrowTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, TopicId, TopicName, Uuid};

/// A topic to create.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// The topic name, validated by the broker.
    pub name: String,
    /// The partition count; `None` uses the broker's default.
    pub partitions: Option<i32>,
    /// The replication factor; `None` uses the broker's default.
    pub replicas: Option<i16>,
    /// The replicas of partition 0, 1, and so on; empty to let the cluster choose. If set, leave
    /// `partitions` and `replicas` as `None`.
    pub assignment: Vec<Vec<BrokerId>>,
    /// Topic-level config overrides.
    pub configs: BTreeMap<String, String>,
}

/// A topic that was created, or validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// The topic id, if the broker reported it.
    pub id: Option<TopicId>,
    /// The partition count, if the broker reported it.
    pub partitions: Option<i32>,
    /// The replication factor, if the broker reported it.
    pub replicas: Option<i16>,
}

/// Partitions to add to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The topic.
    pub topic: TopicName,
    /// The partition count afterwards.
    pub count: i32,
    /// The replicas of each new partition; empty to let the cluster choose.
    pub assignment: Vec<Vec<BrokerId>>,
}

/// A topic to delete, with its cached id.
struct Deletion {
    name: TopicName,
    id: Option<TopicId>,
    partitions_count: usize,
}

impl Admin {
    /// Creates topics. With `validate_only`, only checks that they could be created.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<ItemResults<String, CreatedTopic>, ClientError> {
        let outcomes = self.send_changes(topics, validate_only).await?;
        let mut results = Vec::with_capacity(topics.len());
        for (topic, Outcome { mut result, in_doubt }) in topics.iter().zip(outcomes) {
            // This stays an error, because the existing topic may be an older one with other
            // settings.
            if let Err(ClientError::Broker { code: ErrorCode::TopicAlreadyExists, message, .. }) =
                &mut result
                && in_doubt
                && !validate_only
            {
                *message = Some(
                    "the topic already exists; an earlier attempt that got no final response may \
                     have created it"
                        .to_owned(),
                );
            }
            results.push((topic.name.clone(), result));
        }
        Ok(results)
    }

    /// Deletes topics.
    ///
    /// If a topic's id is cached and the broker supports DeleteTopics v6 (KIP-516), deletes by id,
    /// so a newer topic with the same name is not deleted.
    pub async fn delete_topics(
        &self,
        topics: &[TopicName],
    ) -> Result<ItemResults<TopicName, ()>, ClientError> {
        let known = self.client.cluster();
        let mut deletions = Vec::with_capacity(topics.len());
        for name in topics {
            deletions.push(Deletion {
                name: name.clone(),
                id: known.topic_id(name),
                partitions_count: known.topics.get(name).map_or(1, |topic| topic.partitions.len()),
            });
        }
        drop(known);
        let outcomes = self.send_changes(&deletions, false).await?;

        let names = BTreeSet::from_iter(topics);
        self.client
            .update_cluster(|cluster| cluster.topics.retain(|name, _| !names.contains(name)));
        let results = outcomes.into_iter().map(|Outcome { result, in_doubt }| {
            accept_repeat(result, in_doubt, ErrorCode::UnknownTopicOrPartition)
        });
        Ok(topics.iter().cloned().zip(results).collect())
    }

    /// Increases a topic's partition count to `count`. `assignment` lists the replicas of each new
    /// partition; leave it empty to let the cluster choose. With `validate_only`, nothing is
    /// changed.
    pub async fn create_partitions(
        &self,
        topic: &TopicName,
        count: i32,
        assignment: &[Vec<BrokerId>],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let new = [NewPartitions { topic: topic.clone(), count, assignment: assignment.to_vec() }];
        let results = self.grow_topics(&new, validate_only).await?;
        results.into_iter().try_for_each(|(_, result)| result)
    }

    /// Like [`Admin::create_partitions`], for several topics.
    pub async fn grow_topics(
        &self,
        topics: &[NewPartitions],
        validate_only: bool,
    ) -> Result<ItemResults<TopicName, ()>, ClientError> {
        let outcomes = self.send_changes(topics, validate_only).await?;
        let mut results = Vec::with_capacity(topics.len());
        for (new, Outcome { mut result, in_doubt }) in topics.iter().zip(outcomes) {
            let code = result.as_ref().err().and_then(ClientError::code);
            if in_doubt && !validate_only && code == Some(ErrorCode::InvalidPartitions) {
                // The topic has at least `count` partitions. If it has exactly that many, the
                // earlier attempt added them.
                let count = new.weight();
                match self.client.wait_for_topic(&new.topic, count).await {
                    Ok(info) if info.partitions.len() == count => result = Ok(()),
                    Ok(_) => {}
                    Err(error) => result = Err(error),
                }
            }
            results.push((new.topic.clone(), result));
        }
        Ok(results)
    }

    /// Like [`Client::wait_for_topic`](crate::client::Client::wait_for_topic), for several topics,
    /// each with its least partition count. Returns the errors of those that are not ready.
    pub async fn wait_for_topics(
        &self,
        topics: &BTreeMap<TopicName, usize>,
    ) -> BTreeMap<TopicName, ClientError> {
        let unready = Mutex::new(BTreeMap::new());
        let pending = Mutex::new(Vec::from_iter(topics.keys().cloned()));
        let attempt = async || {
            let mut names = lock(&pending).clone();
            if names.is_empty() {
                return Ok(());
            }
            let response = self.client.fetch_metadata(Topics::Named(&names), false).await?;
            let mut errors = lock(&unready);
            let mut result = Ok(());
            for name in std::mem::take(&mut names) {
                let Err(error) = response.ready_topic(&name, topics[&name]) else {
                    errors.remove(&name);
                    continue;
                };
                if error.is_retriable() {
                    result = Err(error.duplicate());
                    names.push(name.clone());
                }
                errors.insert(name, error);
            }
            *lock(&pending) = names;
            result
        };
        let waited = self.client.retry("Metadata", attempt).await;

        let mut errors = std::mem::take(&mut *lock(&unready));
        if let Err(error) = waited {
            for name in lock(&pending).drain(..) {
                errors.entry(name).or_insert_with(|| error.duplicate());
            }
        }
        errors
    }
}

impl Change for NewTopic {
    type Request = CreateTopicsRequest;
    type Output = CreatedTopic;

    const CLASS: ConnectionClass = ConnectionClass::Mutation;

    fn weight(&self) -> usize {
        let count = self.partitions.and_then(|count| usize::try_from(count).ok()).unwrap_or(1);
        1 + count.max(self.assignment.len()) + self.configs.len()
    }

    fn subject(&self) -> String {
        subject(&self.name)
    }

    fn request(batch: &[&Self], timeout_ms: i32, validate_only: bool) -> CreateTopicsRequest {
        let topics = batch.iter().copied().map(topic_to_wire).collect();
        CreateTopicsRequest { topics, timeout_ms, validate_only }
    }

    fn error_code(response: &CreateTopicsResponse) -> i16 {
        not_controller_in(response.topics.iter().map(|topic| topic.error_code))
    }

    fn results(batch: &[&Self], response: CreateTopicsResponse) -> Results<CreatedTopic> {
        let mut by_name: BTreeMap<_, _> =
            response.topics.into_iter().map(|it| (it.name.clone(), it)).collect();
        let mut results = Vec::with_capacity(batch.len());
        for topic in batch {
            results.push(created(&topic.name, by_name.remove(&topic.name)));
        }
        results
    }
}

impl Change for Deletion {
    type Request = DeleteTopicsRequest;
    type Output = ();

    const CLASS: ConnectionClass = ConnectionClass::Mutation;

    fn weight(&self) -> usize {
        1 + self.partitions_count
    }

    fn subject(&self) -> String {
        subject(self.name.as_str())
    }

    fn request(batch: &[&Self], timeout_ms: i32, _: bool) -> DeleteTopicsRequest {
        let to_wire = |topic: &&Deletion| match topic.id {
            Some(topic_id) => DeleteTopic { name: None, topic_id },
            None => DeleteTopic { name: Some(topic.name.to_string()), topic_id: Uuid::ZERO },
        };
        DeleteTopicsRequest {
            topics: batch.iter().map(to_wire).collect(),
            topic_names: batch.iter().map(|topic| topic.name.to_string()).collect(),
            timeout_ms,
        }
    }

    fn error_code(response: &DeleteTopicsResponse) -> i16 {
        not_controller_in(response.responses.iter().map(|topic| topic.error_code))
    }

    fn results(batch: &[&Self], response: DeleteTopicsResponse) -> Results<()> {
        let topics = &response.responses;
        let by_name: BTreeMap<_, _> =
            topics.iter().filter_map(|it| Some((it.name.as_deref()?, it))).collect();
        let by_id: BTreeMap<_, _> = topics.iter().map(|it| (it.topic_id, it)).collect();
        let result = |topic: &&Deletion| {
            let name = topic.name.as_str();
            deleted(name, by_name.get(name).or_else(|| by_id.get(&topic.id?)).copied())
        };
        batch.iter().map(result).collect()
    }
}

impl Change for NewPartitions {
    type Request = CreatePartitionsRequest;
    type Output = ();

    const CLASS: ConnectionClass = ConnectionClass::Mutation;

    fn weight(&self) -> usize {
        usize::try_from(self.count).unwrap_or_default()
    }

    fn subject(&self) -> String {
        subject(self.topic.as_str())
    }

    fn request(batch: &[&Self], timeout_ms: i32, validate_only: bool) -> CreatePartitionsRequest {
        let assignment = |brokers: &Vec<BrokerId>| GrowAssignment {
            broker_ids: brokers.iter().map(|id| id.get()).collect(),
        };
        let to_wire = |new: &&NewPartitions| GrowTopic {
            name: new.topic.to_string(),
            count: new.count,
            assignments: (!new.assignment.is_empty())
                .then(|| new.assignment.iter().map(assignment).collect()),
        };
        let topics = batch.iter().map(to_wire).collect();
        CreatePartitionsRequest { topics, timeout_ms, validate_only }
    }

    fn error_code(response: &CreatePartitionsResponse) -> i16 {
        not_controller_in(response.results.iter().map(|topic| topic.error_code))
    }

    fn results(batch: &[&Self], response: CreatePartitionsResponse) -> Results<()> {
        let by_name: BTreeMap<_, _> =
            response.results.iter().map(|it| (it.name.as_str(), it)).collect();
        let result = |new: &&NewPartitions| {
            let name = new.topic.as_str();
            let result = by_name.get(name).ok_or_else(|| omitted(name))?;
            ClientError::check(|| subject(name), result.error_code, result.error_message.clone())
        };
        batch.iter().map(result).collect()
    }
}

fn subject(topic: &str) -> String {
    format!("topic '{topic}'")
}

fn omitted(topic: &str) -> ClientError {
    ClientError::broker(
        subject(topic),
        ErrorCode::UnknownServerError,
        Some("missing from the broker's response".to_owned()),
    )
}

fn topic_to_wire(topic: &NewTopic) -> CreateTopic {
    let assignment = |(partition, brokers): (i32, &Vec<BrokerId>)| RequestAssignment {
        partition_index: partition,
        broker_ids: brokers.iter().map(|id| id.get()).collect(),
    };
    CreateTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replicas.unwrap_or(-1),
        assignments: (0..).zip(&topic.assignment).map(assignment).collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| RequestConfig { name: name.clone(), value: Some(value.clone()) })
            .collect(),
    }
}

fn created(name: &str, response_topic: Option<CreatedOnWire>) -> Result<CreatedTopic, ClientError> {
    let response_topic = response_topic.ok_or_else(|| omitted(name))?;
    ClientError::check(|| subject(name), response_topic.error_code, response_topic.error_message)?;
    Ok(CreatedTopic {
        id: Some(response_topic.topic_id).filter(|id| *id != Uuid::ZERO),
        partitions: Some(response_topic.num_partitions).filter(|count| *count >= 0),
        replicas: Some(response_topic.replication_factor).filter(|count| *count >= 0),
    })
}

fn deleted(name: &str, response_topic: Option<&DeletedOnWire>) -> Result<(), ClientError> {
    let topic = response_topic.ok_or_else(|| omitted(name))?;
    if topic.error_code != ErrorCode::UnknownTopicId.code() {
        return ClientError::check(|| subject(name), topic.error_code, topic.error_message.clone());
    }
    let message =
        "the topic was already deleted; any topic that now has this name is a different one";
    let code = ErrorCode::UnknownTopicOrPartition;
    Err(ClientError::broker(subject(name), code, Some(message.to_owned())))
}
