//! Admin calls that create topics, delete them and add partitions.

use std::collections::BTreeMap;

use super::{Admin, ClientError, ItemResults, accept_repeat, not_controller_in, write_unless};
use crate::client::{Effect, Outcome, Target};
use crate::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestAssignment, RequestConfig, RequestTopic as CreateTopic,
    ResponseTopic as CreatedOnWire,
};
use crate::protocol::api::k20_delete_topics::{DeleteTopicsRequest, RequestTopic as DeleteTopic};
use crate::protocol::api::k37_create_partitions::{
    CreatePartitionsRequest, RequestAssignment as GrowAssignment, RequestTopic as GrowTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, CollectMap as _, TopicId, TopicName, Uuid};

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

impl Admin {
    /// Creates topics. With `validate_only`, only checks that they could be created.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<ItemResults<String, CreatedTopic>, ClientError> {
        let request = CreateTopicsRequest {
            topics: topics.iter().map(topic_to_wire).collect(),
            timeout_ms: self.timeout_ms(),
            validate_only,
        };
        let request =
            self.client.request(Target::Controller, &request).effect(write_unless(validate_only));
        let Outcome { result, in_doubt } = request
            .retry(|r| not_controller_in(r.topics.iter().map(|topic| topic.error_code)))
            .send_tracked()
            .await;
        let mut response = result?;

        // This stays an error, because the existing topic may be an older one with other settings.
        let may_be_ours = in_doubt && !validate_only;
        for topic in response
            .topics
            .iter_mut()
            .filter(|topic| may_be_ours && topic.error_code == ErrorCode::TopicAlreadyExists.code())
        {
            topic.error_message = Some(
                "the topic already exists; an earlier attempt that got no final response may have \
                 created it"
                    .to_owned(),
            );
        }

        let mut results: BTreeMap<String, CreatedOnWire> =
            response.topics.into_iter().map(|t| (t.name.clone(), t)).collect_map();
        let mut checked = Vec::with_capacity(topics.len());
        for topic in topics {
            let result = results.remove(&topic.name);
            checked.push((topic.name.clone(), created(&topic.name, result)));
        }
        Ok(checked)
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
        let to_wire = |name: &TopicName| match known.topic_id(name) {
            Some(topic_id) => DeleteTopic { name: None, topic_id },
            None => DeleteTopic { name: Some(name.to_string()), topic_id: Uuid::ZERO },
        };
        let request = DeleteTopicsRequest {
            topics: topics.iter().map(to_wire).collect(),
            topic_names: topics.iter().map(TopicName::to_string).collect(),
            timeout_ms: self.timeout_ms(),
        };
        let request = self.client.request(Target::Controller, &request).effect(Effect::Write);
        let Outcome { result, in_doubt } = request
            .retry(|r| not_controller_in(r.responses.iter().map(|topic| topic.error_code)))
            .send_tracked()
            .await;
        let response = result?;

        let mut results = Vec::new();
        for name in topics {
            let id = known.topic_id(name);
            let response_topic = response.responses.iter().find(|topic| {
                topic.name.as_deref() == Some(name.as_str()) || Some(topic.topic_id) == id
            });
            let checked = match response_topic {
                Some(topic) if topic.error_code == ErrorCode::UnknownTopicId.code() => {
                    let message =
                        "the topic was already deleted; any topic that now has this name is a \
                         different one"
                            .to_owned();
                    Err(ClientError::broker(
                        subject(name.as_str()),
                        ErrorCode::UnknownTopicOrPartition,
                        Some(message),
                    ))
                }
                Some(topic) => ClientError::check(
                    || subject(name.as_str()),
                    topic.error_code,
                    topic.error_message.clone(),
                ),
                None => Err(omitted(name.as_str())),
            };
            results.push((
                name.clone(),
                accept_repeat(checked, in_doubt, ErrorCode::UnknownTopicOrPartition),
            ));
        }

        self.client
            .update_cluster(|cluster| cluster.topics.retain(|name, _| !topics.contains(name)));
        Ok(results)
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
        let ids = |brokers: &Vec<BrokerId>| brokers.iter().map(|id| id.get()).collect();
        let assignments: Vec<GrowAssignment> =
            assignment.iter().map(|brokers| GrowAssignment { broker_ids: ids(brokers) }).collect();
        let grown = GrowTopic {
            name: topic.as_str().to_owned(),
            count,
            assignments: (!assignments.is_empty()).then_some(assignments),
        };
        let request = CreatePartitionsRequest {
            topics: vec![grown],
            timeout_ms: self.timeout_ms(),
            validate_only,
        };
        let request =
            self.client.request(Target::Controller, &request).effect(write_unless(validate_only));
        let Outcome { result, in_doubt } = request
            .retry(|r| not_controller_in(r.results.iter().map(|topic| topic.error_code)))
            .send_tracked()
            .await;
        let response = result?;

        let response_topic =
            response.results.into_iter().next().ok_or_else(|| omitted(topic.as_str()))?;
        if in_doubt
            && !validate_only
            && response_topic.error_code == ErrorCode::InvalidPartitions.code()
        {
            // The topic has at least `count` partitions. If it has exactly that many, the earlier
            // attempt added them.
            let count = usize::try_from(count).unwrap_or_default();
            let info = self.client.wait_for_topic(topic, count).await?;
            if info.partitions.len() == count {
                return Ok(());
            }
        }
        ClientError::check(
            || subject(topic.as_str()),
            response_topic.error_code,
            response_topic.error_message,
        )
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
