//! Admin calls that start, list and cancel partition reassignments (KIP-455).

use std::collections::BTreeMap;

use super::batch::{Change, Results};
use super::{Admin, ClientError, ItemResults, by_topic, indexes_by_topic};
use crate::client::{Cluster, Recipient, Topics};
use crate::protocol::api::k45_alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    RequestPartition as MovePartition, RequestTopic as MoveTopic,
};
use crate::protocol::api::k46_list_partition_reassignments::{
    ListPartitionReassignmentsRequest, RequestTopic as ListTopic, ResponsePartition,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, PartitionIndex, TopicName, TopicPartition};

/// An ongoing partition reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The partition.
    pub tp: TopicPartition,
    /// The current replicas, including those being added and removed.
    pub replicas: Vec<BrokerId>,
    /// The replicas being added.
    pub adding: Vec<BrokerId>,
    /// The replicas that are removed once the new ones are in sync.
    pub removing: Vec<BrokerId>,
}

impl Reassignment {
    /// Returns the replicas before the reassignment.
    pub fn origin(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }

    /// Returns the replicas after the reassignment.
    pub fn target(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

impl Admin {
    /// Returns the metadata of all topics as it will be after the ongoing reassignments, and those
    /// reassignments.
    ///
    /// Use it for planning: plain metadata lists old and new replicas together. Only live brokers
    /// are included. A client that is not authorized to list reassignments sees none, and so does a
    /// client of a broker without that API.
    pub async fn after_reassignments(&self) -> Result<(Cluster, Vec<Reassignment>), ClientError> {
        let ongoing = match self.list_reassignments(None).await {
            Err(error)
                if error.is_unsupported()
                    || error.code() == Some(ErrorCode::ClusterAuthorizationFailed) =>
            {
                Vec::new()
            }
            ongoing => ongoing?,
        };

        let mut cluster = self.live_metadata(Topics::All).await?;
        for ongoing in &ongoing {
            let mut partitions = cluster
                .topics
                .get_mut(&ongoing.tp.topic)
                .into_iter()
                .flat_map(|topic| &mut topic.partitions);
            if let Some(partition) =
                partitions.find(|partition| partition.index == ongoing.tp.partition)
            {
                partition.replicas = ongoing.target();
            }
        }
        Ok((cluster, ongoing))
    }

    /// Starts reassigning each partition to these replicas, preferred leader first. `None` cancels
    /// an ongoing reassignment.
    ///
    /// Does not wait for completion; poll [`Admin::list_reassignments`] for that.
    pub async fn reassign(
        &self,
        targets: &[(TopicPartition, Option<Vec<BrokerId>>)],
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let outcomes = self.send_changes(targets, false).await?;
        let tps = targets.iter().map(|(tp, _)| tp.clone());
        Ok(tps.zip(outcomes.into_iter().map(|outcome| outcome.result)).collect())
    }

    /// Lists the ongoing reassignments of `partitions`, or of all partitions if it is `None`.
    pub async fn list_reassignments(
        &self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<Reassignment>, ClientError> {
        let topic = |(name, partition_indexes)| ListTopic { name, partition_indexes };
        let topics = partitions.map(|partitions| indexes_by_topic(partitions).map(topic).collect());
        let request = ListPartitionReassignmentsRequest { timeout_ms: self.timeout_ms(), topics };
        let response = self
            .client
            .request(Recipient::Controller, &request)
            .retry(|r| r.error_code)
            .send()
            .await?;
        ClientError::check(
            || "ListPartitionReassignments".to_owned(),
            response.error_code,
            response.error_message,
        )?;

        let mut ongoing = Vec::new();
        for topic in response.topics {
            let Ok(name) = TopicName::new(&topic.name) else { continue };
            ongoing.extend(
                topic.partitions.into_iter().filter_map(|partition| reassignment(&name, partition)),
            );
        }
        ongoing.sort_by(|a, b| a.tp.cmp(&b.tp));
        Ok(ongoing)
    }
}

impl Change for (TopicPartition, Option<Vec<BrokerId>>) {
    type Request = AlterPartitionReassignmentsRequest;
    type Output = ();

    fn subject(&self) -> String {
        self.0.to_string()
    }

    fn request(batch: &[&Self], timeout_ms: i32, _: bool) -> AlterPartitionReassignmentsRequest {
        let ids = |brokers: Vec<BrokerId>| brokers.iter().map(|id| id.get()).collect();
        let partition = |(partition_index, brokers): (i32, Option<Vec<BrokerId>>)| MovePartition {
            partition_index,
            replicas: brokers.map(ids),
        };
        let topics = by_topic(&Vec::from_iter(batch.iter().copied().cloned())).into_iter();
        AlterPartitionReassignmentsRequest {
            timeout_ms,
            topics: topics
                .map(|(name, partitions)| MoveTopic {
                    name,
                    partitions: partitions.into_iter().map(partition).collect(),
                })
                .collect(),
            ..AlterPartitionReassignmentsRequest::default()
        }
    }

    fn error_code(response: &AlterPartitionReassignmentsResponse) -> i16 {
        response.error_code
    }

    fn results(batch: &[&Self], response: AlterPartitionReassignmentsResponse) -> Results<()> {
        let mut by_partition = BTreeMap::new();
        for topic in &response.responses {
            for partition in &topic.partitions {
                by_partition.insert((topic.name.as_str(), partition.partition_index), partition);
            }
        }
        let mut results = Vec::with_capacity(batch.len());
        for (tp, _) in batch.iter().copied() {
            let result = match response.error_code {
                0 => by_partition
                    .get(&(tp.topic.as_str(), tp.partition.get()))
                    .map(|result| (result.error_code, result.error_message.clone())),
                code => Some((code, response.error_message.clone())),
            };
            results.push(ClientError::check_item(|| tp.to_string(), result));
        }
        results
    }
}

fn reassignment(topic: &TopicName, partition: ResponsePartition) -> Option<Reassignment> {
    let brokers = |ids: Vec<i32>| ids.into_iter().filter_map(BrokerId::new).collect();
    Some(Reassignment {
        tp: TopicPartition {
            topic: topic.clone(),
            partition: PartitionIndex::new(partition.partition_index)?,
        },
        replicas: brokers(partition.replicas),
        adding: brokers(partition.adding_replicas),
        removing: brokers(partition.removing_replicas),
    })
}
