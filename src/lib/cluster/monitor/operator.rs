//! Sends admin requests to one node through its inter-broker listener.
//!
//! There, no ACL hides a topic or group, and no quota or fault applies. The node also lets such a
//! caller trim a compacted topic, and move the offsets of a group that has members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broker::peer::{PeerConnection, PeerError};
use crate::client::{CommittedOffset, streams_members};
use crate::cluster::NodeState;
use crate::cluster::monitor::probe;
use crate::protocol::api::k03_metadata::MetadataRequest;
use crate::protocol::api::k15_describe_groups::DescribeGroupsRequest;
use crate::protocol::api::k16_list_groups::ListGroupsRequest;
use crate::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use crate::protocol::api::k66_list_transactions::ListTransactionsRequest;
use crate::protocol::api::k69_consumer_group_describe::ConsumerGroupDescribeRequest;
use crate::protocol::api::k77_share_group_describe::ShareGroupDescribeRequest;
use crate::protocol::api::k89_streams_group_describe::StreamsGroupDescribeRequest;
use crate::protocol::api::{
    Request, k02_list_offsets as list, k08_offset_commit as commit, k09_offset_fetch as fetch,
    k21_delete_records as delete, k90_describe_share_group_offsets as share_fetch,
    k91_alter_share_group_offsets as share_commit,
};
use crate::protocol::consumer_protocol::decode_assignment;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, Offset, PartitionIndex, TopicName, TopicPartition};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter than [`REQUEST_TIMEOUT`], so that the node's own error is reported.
const REPLICATION_TIMEOUT_MS: i32 = 5000;

/// An offset for each partition.
pub type Offsets = BTreeMap<TopicPartition, Offset>;

/// A connection to one node. No request is routed or retried.
pub struct Operator {
    pub id: BrokerId,
    connection: PeerConnection,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[error("node {id}: {reason}")]
pub struct OperatorError {
    pub id: BrokerId,
    pub reason: String,
}

type Result<T> = std::result::Result<T, OperatorError>;

/// The offsets that [`Operator::list_offsets`] returns.
#[derive(Clone, Copy)]
pub enum Bound {
    LogStart,
    LastStable,
    HighWatermark,
    LogEnd,
}

/// A group that a node coordinates.
#[derive(Clone, Debug, Default)]
pub struct Group {
    pub id: String,
    pub is_share: bool,
    pub is_stable: bool,
    pub members: Vec<Member>,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: String,
    pub client_id: String,
    /// The partitions that it reads with Fetch, so none in a share group.
    pub assigned: Vec<TopicPartition>,
}

impl Operator {
    pub async fn connect(node: &NodeState, secret: &str) -> Result<Operator> {
        let id = node.id();
        match probe::connect_internal(&node.internal_address(), id, secret, REQUEST_TIMEOUT).await {
            Ok(connection) => Ok(Operator { id, connection }),
            Err(error) => Err(OperatorError { id, reason: error.to_string() }),
        }
    }

    /// Returns the leader of every partition. Fails if one has none.
    pub async fn leaders(&self) -> Result<BTreeMap<TopicPartition, BrokerId>> {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let mut leaders = BTreeMap::new();
        for topic in self.call(12, &request).await?.topics {
            let name = topic.name.unwrap_or_default();
            for partition in topic.partitions {
                let Some(tp) = partition_of(&name, partition.partition_index) else { continue };
                let leader = BrokerId::new(partition.leader_id);
                let leader = leader.ok_or_else(|| self.error(format!("{tp} has no leader")))?;
                leaders.insert(tp, leader);
            }
        }
        Ok(leaders)
    }

    /// Looks up an offset in partitions that this node leads.
    pub async fn list_offsets(
        &self,
        partitions: &[&TopicPartition],
        bound: Bound,
    ) -> Result<Offsets> {
        // Only Kafka's debugging replica id, -2, sees past the high watermark.
        let (timestamp, isolation_level, replica_id) = match bound {
            Bound::LogStart => (-2, 0, -1),
            Bound::LastStable => (-1, 1, -1),
            Bound::HighWatermark => (-1, 0, -1),
            Bound::LogEnd => (-1, 0, -2),
        };
        let topics = partitions.iter().map(|tp| list::RequestTopic {
            name: tp.topic.to_string(),
            partitions: vec![list::RequestPartition {
                partition_index: tp.partition.get(),
                current_leader_epoch: -1,
                timestamp,
            }],
        });
        let request = list::ListOffsetsRequest {
            replica_id,
            isolation_level,
            topics: topics.collect(),
            ..Default::default()
        };

        let mut offsets = Offsets::new();
        for topic in self.call(7, &request).await?.topics {
            for partition in topic.partitions {
                self.check(partition.error_code, "list the offsets of topic", &topic.name)?;
                let tp = partition_of(&topic.name, partition.partition_index);
                offsets.extend(tp.zip(Offset::new(partition.offset)));
            }
        }
        Ok(offsets)
    }

    /// Moves the log start offsets of partitions that this node leads, on all their live replicas.
    pub async fn delete_records(&self, before: &Offsets) -> Result<()> {
        let topics = before.iter().map(|(tp, offset)| delete::RequestTopic {
            name: tp.topic.to_string(),
            partitions: vec![delete::RequestPartition {
                partition_index: tp.partition.get(),
                offset: offset.get(),
            }],
        });
        let request = delete::DeleteRecordsRequest {
            topics: topics.collect(),
            timeout_ms: REPLICATION_TIMEOUT_MS,
        };
        for topic in self.call(2, &request).await?.topics {
            for partition in topic.partitions {
                self.check(partition.error_code, "delete the records of topic", &topic.name)?;
            }
        }
        Ok(())
    }

    /// Returns the transactional ids that this node coordinates and that are in one of `states`.
    pub async fn transactions(&self, states: &[&str]) -> Result<Vec<String>> {
        let request = ListTransactionsRequest {
            state_filters: states.iter().map(|state| (*state).to_owned()).collect(),
            duration_filter: -1,
            ..Default::default()
        };
        let response = self.call(1, &request).await?;
        self.check(response.error_code, "list the transactions in state", &states.join(", "))?;
        Ok(response.transaction_states.into_iter().map(|it| it.transactional_id).collect())
    }

    /// Fences a producer, which starts to abort its transaction.
    pub async fn fence_producer(&self, id: &str) -> Result<()> {
        // The timeout is never used, because the next producer sets its own.
        let request = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: 1,
            ..Default::default()
        };
        let code = self.call(4, &request).await?.error_code;
        // A retry could fence the producer that has replaced this one.
        if code == ErrorCode::ConcurrentTransactions.code() {
            return Ok(());
        }
        self.check(code, "abort transaction", id)
    }

    /// Returns the groups that this node coordinates.
    pub async fn groups(&self) -> Result<Vec<Group>> {
        let response = self.call(5, &ListGroupsRequest::default()).await?;
        if response.error_code != ErrorCode::None.code() {
            let code = ErrorCode::from(response.error_code);
            return Err(self.error(format!("cannot list the groups: {}", code.name())));
        }

        let mut groups = Vec::new();
        for listed in response.groups {
            let id = listed.group_id;
            let is_share = listed.group_type.eq_ignore_ascii_case("share");
            let members = if listed.group_state == "Empty" {
                Vec::new()
            } else if is_share {
                self.share_members(&id).await?
            } else if listed.group_type.eq_ignore_ascii_case("consumer") {
                self.consumer_members(&id).await?
            } else if listed.group_type.eq_ignore_ascii_case("streams") {
                self.streams_members(&id).await?
            } else {
                self.classic_members(&id).await?
            };
            groups.push(Group { id, is_share, is_stable: listed.group_state == "Stable", members });
        }
        Ok(groups)
    }

    async fn classic_members(&self, id: &str) -> Result<Vec<Member>> {
        let request = DescribeGroupsRequest { groups: vec![id.to_owned()], ..Default::default() };
        let mut members = Vec::new();
        for group in self.call(5, &request).await?.groups {
            self.check(group.error_code, "describe group", id)?;
            for member in group.members {
                // Other protocol types have their own formats for these bytes.
                let assigned = match group.protocol_type.as_str() {
                    "consumer" => decode_assignment(member.member_assignment).unwrap_or_default(),
                    _ => Default::default(),
                };
                let assigned = assigned.into_iter().collect();
                members.push(Member {
                    id: member.member_id,
                    client_id: member.client_id,
                    assigned,
                });
            }
        }
        Ok(members)
    }

    async fn consumer_members(&self, id: &str) -> Result<Vec<Member>> {
        let request =
            ConsumerGroupDescribeRequest { group_ids: vec![id.to_owned()], ..Default::default() };
        let mut members = Vec::new();
        for group in self.call(0, &request).await?.groups {
            self.check(group.error_code, "describe group", id)?;
            for member in group.members {
                let assigned = member.assignment.topic_partitions.iter().flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .filter_map(|index| partition_of(&topic.topic_name, *index))
                });
                let assigned = assigned.collect();
                members.push(Member {
                    id: member.member_id,
                    client_id: member.client_id,
                    assigned,
                });
            }
        }
        Ok(members)
    }

    async fn share_members(&self, id: &str) -> Result<Vec<Member>> {
        let request =
            ShareGroupDescribeRequest { group_ids: vec![id.to_owned()], ..Default::default() };
        let mut members = Vec::new();
        for group in self.call(1, &request).await?.groups {
            self.check(group.error_code, "describe group", id)?;
            members.extend(group.members.into_iter().map(|member| Member {
                id: member.member_id,
                client_id: member.client_id,
                assigned: Vec::new(),
            }));
        }
        Ok(members)
    }

    async fn streams_members(&self, id: &str) -> Result<Vec<Member>> {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let mut existing = BTreeSet::new();
        for topic in self.call(12, &request).await?.topics {
            let name = topic.name.unwrap_or_default();
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            existing.extend(indexes.filter_map(|index| partition_of(&name, index)));
        }

        let request =
            StreamsGroupDescribeRequest { group_ids: vec![id.to_owned()], ..Default::default() };
        let mut members = Vec::new();
        for group in self.call(0, &request).await?.groups {
            self.check(group.error_code, "describe group", id)?;
            members.extend(streams_members(&group).into_iter().map(|member| Member {
                id: member.id,
                client_id: member.client_id,
                assigned: member.assigned.into_iter().filter(|tp| existing.contains(tp)).collect(),
            }));
        }
        Ok(members)
    }

    /// Returns the committed offsets of a consumer group.
    pub async fn committed_offsets(
        &self,
        id: &str,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
        let request = fetch::OffsetFetchRequest {
            group_id: id.to_owned(),
            topics: None,
            ..Default::default()
        };
        let response = self.call(7, &request).await?;
        self.check(response.error_code, "fetch the offsets of group", id)?;

        let mut offsets = BTreeMap::new();
        for topic in response.topics {
            for partition in topic.partitions {
                self.check(partition.error_code, "fetch the offsets of group", id)?;
                let tp = partition_of(&topic.name, partition.partition_index);
                let committed =
                    Offset::new(partition.committed_offset).map(|offset| CommittedOffset {
                        offset,
                        epoch: None,
                        metadata: partition.metadata.unwrap_or_default(),
                    });
                offsets.extend(tp.zip(committed));
            }
        }
        Ok(offsets)
    }

    /// Commits offsets without leader epochs, even if the group has members.
    pub async fn commit_offsets(
        &self,
        id: &str,
        offsets: Vec<(TopicPartition, CommittedOffset)>,
    ) -> Result<()> {
        let topics = offsets.into_iter().map(|(tp, committed)| commit::RequestTopic {
            name: tp.topic.to_string(),
            partitions: vec![commit::RequestPartition {
                partition_index: tp.partition.get(),
                committed_offset: committed.offset.get(),
                committed_leader_epoch: -1,
                committed_metadata: Some(committed.metadata),
            }],
            ..Default::default()
        });
        let request = commit::OffsetCommitRequest {
            group_id: id.to_owned(),
            topics: topics.collect(),
            ..Default::default()
        };
        for topic in self.call(9, &request).await?.topics {
            for partition in topic.partitions {
                self.check(partition.error_code, "move the offsets of group", id)?;
            }
        }
        Ok(())
    }

    /// Returns the start offsets of a share group.
    pub async fn share_offsets(&self, id: &str) -> Result<Offsets> {
        let groups = vec![share_fetch::RequestGroup { group_id: id.to_owned(), topics: None }];
        let request = share_fetch::DescribeShareGroupOffsetsRequest { groups };
        let mut offsets = Offsets::new();
        for group in self.call(0, &request).await?.groups {
            self.check(group.error_code, "fetch the offsets of group", id)?;
            for topic in group.topics {
                for partition in topic.partitions {
                    let tp = partition_of(&topic.topic_name, partition.partition_index);
                    let start = Offset::new(partition.start_offset).unwrap_or_default();
                    offsets.extend(tp.map(|tp| (tp, start)));
                }
            }
        }
        Ok(offsets)
    }

    /// Sets the start offsets of a share group, even if it has members. The partition leaders
    /// notice that at [`Operator::delete_records`].
    pub async fn set_share_offsets(&self, id: &str, offsets: &Offsets) -> Result<()> {
        let topics = offsets.iter().map(|(tp, offset)| share_commit::RequestTopic {
            topic_name: tp.topic.to_string(),
            partitions: vec![share_commit::RequestPartition {
                partition_index: tp.partition.get(),
                start_offset: offset.get(),
            }],
        });
        let request = share_commit::AlterShareGroupOffsetsRequest {
            group_id: id.to_owned(),
            topics: topics.collect(),
        };
        let response = self.call(0, &request).await?;
        self.check(response.error_code, "move the offsets of group", id)?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            self.check(partition.error_code, "move the offsets of group", id)?;
        }
        Ok(())
    }

    pub fn error(&self, reason: String) -> OperatorError {
        OperatorError { id: self.id, reason }
    }

    async fn call<R: Request>(&self, version: i16, request: &R) -> Result<R::Response> {
        let call = self.connection.call(version, request);
        let response = tokio::time::timeout(REQUEST_TIMEOUT, call).await;
        response.unwrap_or(Err(PeerError::TimedOut)).map_err(|error| self.error(error.to_string()))
    }

    fn check(&self, code: i16, action: &str, name: &str) -> Result<()> {
        match ErrorCode::from(code) {
            ErrorCode::None => Ok(()),
            code => Err(self.error(format!("cannot {action} '{name}': {}", code.name()))),
        }
    }
}

fn partition_of(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex::new(index)?,
    })
}
