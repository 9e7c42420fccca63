//! Admin calls for the metadata quorum, leader elections, features and broker registration.

use std::collections::BTreeMap;

use super::{Admin, ClientError, ItemResults, accept_repeat, indexes_by_topic, parse_partition};
use crate::client::connection::api_versions_request;
use crate::client::{ConnectionClass, Effect, Outcome, Recipient, Topics};
use crate::protocol::api::k43_elect_leaders::{ElectLeadersRequest, RequestTopicPartition};
use crate::protocol::api::k55_describe_quorum::{
    DescribeQuorumRequest, RequestPartition, RequestTopic, ResponseCurrentVoter, ResponseObserver,
};
use crate::protocol::api::k64_unregister_broker::UnregisterBrokerRequest;
use crate::protocol::api::k80_add_raft_voter::AddRaftVoterRequest;
use crate::protocol::api::k81_remove_raft_voter::RemoveRaftVoterRequest;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, TopicPartition, Uuid};

/// The topic name that DescribeQuorum uses for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The state of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumInfo {
    /// The leader, which is the active controller.
    pub leader: Option<BrokerId>,
    /// The leader's term.
    pub term: i32,
    /// The high watermark of the metadata log.
    pub committed: i64,
    /// The voters, sorted by id.
    pub voters: Vec<QuorumMember>,
    /// The observers, which replicate the log but do not vote, sorted by id.
    pub observers: Vec<QuorumMember>,
}

/// A member of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumMember {
    /// The node id.
    pub id: BrokerId,
    /// The id of the node's metadata directory, if the leader reported it.
    pub directory_id: Option<Uuid>,
    /// The log end offset, if the leader knows it.
    pub log_end: Option<i64>,
    /// The time of the last fetch, in milliseconds since the Unix epoch, if the leader reported it.
    pub last_fetch_ms: Option<i64>,
    /// When the node was last caught up, in milliseconds since the Unix epoch, if the leader
    /// reported it.
    pub last_caught_up_ms: Option<i64>,
}

/// A versioned broker feature (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    /// The feature name.
    pub name: String,
    /// The lowest and highest level that the broker supports.
    pub supported: Option<(i16, i16)>,
    /// The level that the cluster uses.
    pub finalized: Option<i16>,
}

fn member(
    id: i32,
    directory: Uuid,
    log_end: i64,
    last_fetch_ms: i64,
    last_caught_up_ms: i64,
) -> Option<QuorumMember> {
    let non_negative = |number: i64| Some(number).filter(|number| *number >= 0);
    Some(QuorumMember {
        id: BrokerId::new(id)?,
        directory_id: Some(directory).filter(|id| *id != Uuid::ZERO),
        log_end: non_negative(log_end),
        last_fetch_ms: non_negative(last_fetch_ms),
        last_caught_up_ms: non_negative(last_caught_up_ms),
    })
}

impl Admin {
    /// Describes the metadata quorum, as reported by its leader.
    pub async fn describe_quorum(&self) -> Result<QuorumInfo, ClientError> {
        self.client.retry("DescribeQuorum", || self.describe_quorum_once()).await
    }

    /// Switches to a broker that can reach the controller, and refreshes the metadata. An isolated
    /// broker returns stale metadata without any error.
    ///
    /// The probe is DescribeQuorum, which brokers forward to the controller. It has no effect if it
    /// is unsupported or unauthorized. Fails if no broker reaches a controller within
    /// `default.api.timeout.ms`.
    pub async fn catch_up(&self) -> Result<(), ClientError> {
        let lacks_controller = |error: &ClientError| {
            matches!(error, ClientError::Timeout { .. })
                || matches!(
                    error.code(),
                    Some(
                        ErrorCode::NotLeaderOrFollower
                            | ErrorCode::NotController
                            | ErrorCode::RequestTimedOut
                    )
                )
        };
        let probe = async || match self.describe_quorum_once().await {
            Err(error) if lacks_controller(&error) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        };
        self.client.retry("DescribeQuorum", probe).await?;
        self.client.metadata(Topics::None).await.map(drop)
    }

    async fn describe_quorum_once(&self) -> Result<QuorumInfo, ClientError> {
        let topic = RequestTopic {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![RequestPartition { partition_index: 0 }],
        };
        let what = || "DescribeQuorum".to_owned();
        let response = self
            .client
            .request(Recipient::Any, &DescribeQuorumRequest { topics: vec![topic] })
            .hedged()
            .send()
            .await?;
        ClientError::check(what, response.error_code, response.error_message)?;

        let partition = response
            .topics
            .into_iter()
            .next()
            .and_then(|topic| topic.partitions.into_iter().next());
        let Some(p) = partition else {
            return Err(ClientError::broker(what(), ErrorCode::UnknownServerError, None));
        };
        ClientError::check(what, p.error_code, p.error_message)?;

        let voter = |v: ResponseCurrentVoter| {
            member(
                v.replica_id,
                v.replica_directory_id,
                v.log_end_offset,
                v.last_fetch_timestamp,
                v.last_caught_up_timestamp,
            )
        };
        let observer = |o: ResponseObserver| {
            member(
                o.replica_id,
                o.replica_directory_id,
                o.log_end_offset,
                o.last_fetch_timestamp,
                o.last_caught_up_timestamp,
            )
        };
        let mut quorum = QuorumInfo {
            leader: BrokerId::new(p.leader_id),
            term: p.leader_epoch,
            committed: p.high_watermark,
            voters: p.current_voters.into_iter().filter_map(voter).collect(),
            observers: p.observers.into_iter().filter_map(observer).collect(),
        };
        quorum.voters.sort_by_key(|voter| voter.id);
        quorum.observers.sort_by_key(|observer| observer.id);
        Ok(quorum)
    }

    /// Checks that a broker responds.
    #[doc(hidden)]
    pub async fn probe(&self, broker: BrokerId) -> Result<(), ClientError> {
        let request = api_versions_request();
        let call = self.client.request(Recipient::Broker(broker), &request);
        call.class(ConnectionClass::Probe).send().await.map(drop)
    }

    /// Returns the finalized level of a feature, or 0 if it is disabled or unknown.
    #[cfg(feature = "console")]
    pub(crate) async fn feature_level(&self, name: &str) -> Result<i16, ClientError> {
        let request = api_versions_request();
        let attempt = async || self.client.request(Recipient::Any, &request).send().await;
        let response = self.client.retry("ApiVersions", attempt).await?;
        ClientError::check(|| "ApiVersions".to_owned(), response.error_code, None)?;
        let feature = response.finalized_features.iter().find(|feature| feature.name == name);
        Ok(feature.map_or(0, |feature| feature.max_version_level))
    }

    /// Returns the features that a broker supports, and their finalized levels in the cluster.
    pub async fn features(&self, broker: BrokerId) -> Result<Vec<Feature>, ClientError> {
        let response =
            self.client.request(Recipient::Broker(broker), &api_versions_request()).send().await?;
        ClientError::check(|| "ApiVersions".to_owned(), response.error_code, None)?;
        let mut features: BTreeMap<String, Feature> = BTreeMap::new();
        let empty =
            |name: &String| Feature { name: name.clone(), supported: None, finalized: None };
        for supported in &response.supported_features {
            let feature =
                features.entry(supported.name.clone()).or_insert_with(|| empty(&supported.name));
            feature.supported = Some((supported.min_version, supported.max_version));
        }
        for finalized in &response.finalized_features {
            let feature =
                features.entry(finalized.name.clone()).or_insert_with(|| empty(&finalized.name));
            feature.finalized = Some(finalized.max_version_level);
        }
        Ok(features.into_values().collect())
    }

    /// Runs a preferred leader election for `partitions`, or for all partitions if it is `None`.
    ///
    /// With `unclean`, elects any live replica if no in-sync replica is available, which can lose
    /// records. A partition that needs no election reports `ElectionNotNeeded`.
    pub async fn elect_leaders(
        &self,
        partitions: Option<&[TopicPartition]>,
        unclean: bool,
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let topic = |(topic, partitions)| RequestTopicPartition { topic, partitions };
        let topics = partitions.map(|partitions| indexes_by_topic(partitions).map(topic).collect());
        let request = ElectLeadersRequest {
            election_type: i8::from(unclean),
            topic_partitions: topics,
            timeout_ms: self.timeout_ms(),
        };
        let response = self
            .client
            .request(Recipient::Controller, &request)
            .retry(|r| r.error_code)
            .effect(Effect::Write)
            .send()
            .await?;
        ClientError::check(|| "ElectLeaders".to_owned(), response.error_code, None)?;

        let mut results = Vec::new();
        for topic in response.replica_election_results {
            for partition in topic.partition_result {
                let Some(tp) = parse_partition(&topic.topic, partition.partition_id) else {
                    continue;
                };
                let checked = ClientError::check(
                    || tp.to_string(),
                    partition.error_code,
                    partition.error_message,
                );
                results.push((tp, checked));
            }
        }
        results.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(results)
    }

    /// Promotes an observer of a klog cluster's metadata quorum to a voter, and returns when that
    /// is committed.
    ///
    /// Fails if the node has not caught up, or if a majority of the new voters is not online.
    /// Apache Kafka rejects this request, because it has no directory id and no listeners.
    pub async fn add_voter(&self, node: BrokerId) -> Result<(), ClientError> {
        let request = AddRaftVoterRequest {
            voter_id: node.get(),
            timeout_ms: self.timeout_ms(),
            ..AddRaftVoterRequest::default()
        };
        let Outcome { result, in_doubt } = self
            .client
            .request(Recipient::Controller, &request)
            .retry(|r| r.error_code)
            .effect(Effect::Write)
            .send_tracked()
            .await;
        let response = result?;
        let added = ClientError::check(
            || format!("node {node}"),
            response.error_code,
            response.error_message,
        );
        accept_repeat(added, in_doubt, ErrorCode::DuplicateVoter)
    }

    /// Makes a voter of a klog cluster's metadata quorum an observer, and returns when that is
    /// committed.
    ///
    /// Fails if a majority of the remaining voters is not online.
    pub async fn remove_voter(&self, node: BrokerId) -> Result<(), ClientError> {
        let request =
            RemoveRaftVoterRequest { voter_id: node.get(), ..RemoveRaftVoterRequest::default() };
        let Outcome { result, in_doubt } = self
            .client
            .request(Recipient::Controller, &request)
            .retry(|r| r.error_code)
            .effect(Effect::Write)
            .send_tracked()
            .await;
        let response = result?;
        let removed = ClientError::check(
            || format!("node {node}"),
            response.error_code,
            response.error_message,
        );
        accept_repeat(removed, in_doubt, ErrorCode::VoterNotFound)
    }

    /// Unregisters a broker that has been permanently removed.
    pub async fn unregister_broker(&self, broker: BrokerId) -> Result<(), ClientError> {
        let request = UnregisterBrokerRequest { broker_id: broker.get() };
        let response = self
            .client
            .request(Recipient::Controller, &request)
            .retry(|r| r.error_code)
            .effect(Effect::Write)
            .send()
            .await?;
        ClientError::check(
            || format!("broker {broker}"),
            response.error_code,
            response.error_message,
        )
    }
}
