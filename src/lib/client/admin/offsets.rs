//! Admin calls for partition offsets: ListOffsets, DeleteRecords and OffsetForLeaderEpoch.

use std::collections::{BTreeMap, BTreeSet};

use super::{Admin, ClientError, ItemResults, by_topic, indexes_by_topic, parse_partition};
use crate::client::{ConnectionClass, Effect, Isolation, Recipient};
use crate::protocol::api::ApiKey;
use crate::protocol::api::k02_list_offsets::{
    ListOffsetsRequest, ListOffsetsResponse, RequestPartition as ListPartition,
    RequestTopic as ListTopic,
};
use crate::protocol::api::k21_delete_records::{
    DeleteRecordsRequest, DeleteRecordsResponse, RequestPartition as DeletePartition,
    RequestTopic as DeleteTopic,
};
use crate::protocol::api::k23_offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, RequestPartition as EpochPartition,
    RequestTopic as EpochTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, LeaderEpoch, Offset, TopicPartition, WallMs};

/// The offset to look up in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The high watermark, or the last stable offset with `read_committed`.
    Latest,
    /// The record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The first record with at least this timestamp.
    AtTime(WallMs),
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset, or `None` if no record matches.
    pub offset: Option<Offset>,
    /// The record's timestamp, for [`OffsetSpec::MaxTimestamp`] and [`OffsetSpec::AtTime`].
    pub timestamp: Option<WallMs>,
    /// The leader epoch at that offset, if the broker reported it.
    pub epoch: Option<LeaderEpoch>,
}

/// The first version of ListOffsets that supports [`OffsetSpec::MaxTimestamp`].
const MAX_TIMESTAMP_VERSION: i16 = 7;

impl OffsetSpec {
    fn wire(self) -> i64 {
        match self {
            OffsetSpec::Earliest => -2,
            OffsetSpec::Latest => -1,
            OffsetSpec::MaxTimestamp => -3,
            OffsetSpec::AtTime(time) => time.0.max(0),
        }
    }
}

impl Admin {
    /// Looks up an offset in each partition: the earliest, the latest, or one chosen by timestamp.
    pub async fn list_offsets(
        &self,
        requested: &[(TopicPartition, OffsetSpec)],
        isolation: Isolation,
    ) -> Result<ItemResults<TopicPartition, ListedOffset>, ClientError> {
        let build = |items: &[(TopicPartition, OffsetSpec)]| ListOffsetsRequest {
            replica_id: -1,
            isolation_level: isolation.wire(),
            topics: list_topics(items),
            timeout_ms: self.timeout_ms(),
        };
        let bounds: BTreeSet<&TopicPartition> = requested
            .iter()
            .filter(|(_, spec)| matches!(spec, OffsetSpec::Earliest | OffsetSpec::Latest))
            .map(|(tp, _)| tp)
            .collect();
        let parse = |response: ListOffsetsResponse| listed_offsets(response, &bounds);

        let mut results = self
            .client
            .send_to_leaders(requested, Effect::Read, self.timeout, build, parse)
            .await?;
        let max_timestamp = requested
            .iter()
            .filter(|(_, spec)| *spec == OffsetSpec::MaxTimestamp)
            .map(|(tp, _)| tp)
            .collect();
        self.reject_unsupported_max_timestamp(&max_timestamp, &mut results).await;
        Ok(results)
    }

    /// Returns the log end offsets of one broker's replicas, whether they lead or follow. They
    /// include uncommitted records.
    ///
    /// Partitions that the broker does not host or reports an error for are omitted. The request is
    /// not retried.
    pub async fn replica_log_ends(
        &self,
        broker: BrokerId,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
        const DEBUGGING_REPLICA_ID: i32 = -2;
        let latest = |partition_index| ListPartition {
            partition_index,
            current_leader_epoch: -1,
            timestamp: OffsetSpec::Latest.wire(),
        };
        let mut request = ListOffsetsRequest {
            replica_id: DEBUGGING_REPLICA_ID,
            timeout_ms: self.timeout_ms(),
            ..Default::default()
        };
        for (name, indexes) in indexes_by_topic(partitions) {
            request
                .topics
                .push(ListTopic { name, partitions: indexes.into_iter().map(latest).collect() });
        }
        let call = self.client.request(Recipient::Broker(broker), &request);
        let response = call.total_timeout(self.timeout).send().await?;

        let mut ends = BTreeMap::new();
        for topic in response.topics {
            for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                if let Some(tp) = parse_partition(&topic.name, partition.partition_index)
                    && let Some(end) = Offset::new(partition.offset)
                {
                    ends.insert(tp, end);
                }
            }
        }
        Ok(ends)
    }

    /// Replaces the [`OffsetSpec::MaxTimestamp`] results of leaders that lack ListOffsets 7 with
    /// [`ClientError::Unsupported`].
    ///
    /// Such a broker either treats the sentinel as a timestamp and returns the oldest record, or
    /// fails with UNSUPPORTED_VERSION.
    async fn reject_unsupported_max_timestamp(
        &self,
        items: &BTreeSet<&TopicPartition>,
        results: &mut ItemResults<TopicPartition, ListedOffset>,
    ) {
        let cluster = self.client.cluster();
        let leader_of =
            |tp: &TopicPartition| cluster.partition(tp).and_then(|partition| partition.leader);
        let leaders: BTreeSet<BrokerId> = items.iter().filter_map(|tp| leader_of(tp)).collect();
        let mut too_old = BTreeMap::new();
        for leader in leaders {
            // The connection is normally still open.
            let Ok(connection) = self.client.connection_to(leader, ConnectionClass::General).await
            else {
                continue;
            };
            if connection
                .api_versions()
                .get(&ApiKey::ListOffsets)
                .is_some_and(|(_, max)| *max < MAX_TIMESTAMP_VERSION)
            {
                too_old.insert(leader, connection.address().to_owned());
            }
        }

        let has_response = |listed: &Result<_, ClientError>| {
            listed
                .as_ref()
                .err()
                .is_none_or(|error| error.code() == Some(ErrorCode::UnsupportedVersion))
        };
        for (tp, listed) in
            results.iter_mut().filter(|(tp, listed)| has_response(listed) && items.contains(tp))
        {
            let Some(address) = leader_of(tp).and_then(|leader| too_old.get(&leader)).cloned()
            else {
                continue;
            };
            *listed = Err(ClientError::Unsupported {
                address,
                feature: "listing the offset of the largest timestamp".to_owned(),
            });
        }
    }

    /// Deletes the records before each offset; `None` means the high watermark. Returns the new log
    /// start offsets.
    pub async fn delete_records(
        &self,
        requested: &[(TopicPartition, Option<Offset>)],
    ) -> Result<ItemResults<TopicPartition, Offset>, ClientError> {
        let build = |items: &[(TopicPartition, Option<Offset>)]| {
            let topic = |(name, partitions): (String, Vec<(i32, Option<Offset>)>)| DeleteTopic {
                name,
                partitions: partitions
                    .into_iter()
                    .map(|(partition_index, offset)| DeletePartition {
                        partition_index,
                        offset: offset.map_or(-1, Offset::get),
                    })
                    .collect(),
            };
            DeleteRecordsRequest {
                topics: by_topic(items).into_iter().map(topic).collect(),
                timeout_ms: self.timeout_ms(),
            }
        };

        let parse = |response: DeleteRecordsResponse| {
            let mut results = Vec::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = parse_partition(&topic.name, partition.partition_index) else {
                        continue;
                    };
                    let start = Offset::new(partition.low_watermark).unwrap_or_default();
                    let checked = ClientError::check(|| tp.to_string(), partition.error_code, None)
                        .map(|()| start);
                    results.push((tp, checked));
                }
            }
            results
        };

        // Even after an error, a leader may have advanced its own log start offset, and it may
        // become the leader again.
        self.client.send_to_leaders(requested, Effect::Write, self.timeout, build, parse).await
    }

    /// Returns, for each partition, the latest leader epoch at or before the given one and its end
    /// offset; `None` if there is none.
    pub async fn ends_of_epochs(
        &self,
        requested: &[(TopicPartition, LeaderEpoch)],
    ) -> Result<ItemResults<TopicPartition, Option<(LeaderEpoch, Offset)>>, ClientError> {
        let build = |items: &[(TopicPartition, LeaderEpoch)]| {
            let topic = |(topic, partitions): (String, Vec<(i32, LeaderEpoch)>)| EpochTopic {
                topic,
                partitions: partitions
                    .into_iter()
                    .map(|(partition, epoch)| EpochPartition {
                        partition,
                        current_leader_epoch: -1,
                        leader_epoch: epoch.get(),
                    })
                    .collect(),
            };
            OffsetForLeaderEpochRequest {
                replica_id: -1,
                topics: by_topic(items).into_iter().map(topic).collect(),
            }
        };

        let parse = |response: OffsetForLeaderEpochResponse| {
            let mut results = Vec::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = parse_partition(&topic.topic, partition.partition) else {
                        continue;
                    };
                    let end = LeaderEpoch::new(partition.leader_epoch)
                        .zip(Offset::new(partition.end_offset));
                    let checked = ClientError::check(|| tp.to_string(), partition.error_code, None)
                        .map(|()| end);
                    results.push((tp, checked));
                }
            }
            results
        };

        self.client.send_to_leaders(requested, Effect::Read, self.timeout, build, parse).await
    }
}

/// Groups lookups by topic for a ListOffsets request.
fn list_topics(items: &[(TopicPartition, OffsetSpec)]) -> Vec<ListTopic> {
    let mut topics = Vec::new();
    for (name, specs) in by_topic(items) {
        let partitions = specs.into_iter().map(|(partition_index, spec)| ListPartition {
            partition_index,
            current_leader_epoch: -1,
            timestamp: spec.wire(),
        });
        topics.push(ListTopic { name, partitions: partitions.collect() });
    }
    topics
}

/// Splits a response by partition. `bounds` has the partitions whose start or end was requested.
fn listed_offsets(
    response: ListOffsetsResponse,
    bounds: &BTreeSet<&TopicPartition>,
) -> ItemResults<TopicPartition, ListedOffset> {
    let mut results = Vec::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let Some(tp) = parse_partition(&topic.name, partition.partition_index) else {
                continue;
            };
            let listed = ListedOffset {
                offset: Offset::new(partition.offset),
                timestamp: Some(partition.timestamp).filter(|ms| *ms >= 0).map(WallMs),
                epoch: LeaderEpoch::new(partition.leader_epoch),
            };
            // Every log has a start and an end. Treating a missing one as 0 would make the log look
            // empty.
            let is_missing =
                partition.error_code == 0 && listed.offset.is_none() && bounds.contains(&tp);
            let code = if is_missing {
                ErrorCode::OffsetNotAvailable.code()
            } else {
                partition.error_code
            };
            let result = ClientError::check(|| tp.to_string(), code, None).map(|()| listed);
            results.push((tp, result));
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::{FakeBroker, Versions};

    #[tokio::test]
    async fn max_timestamp_is_unsupported_before_version_7() {
        let tp = parse_partition("t", 0).expect("a partition");
        let old: Versions =
            |api| Some(if api == ApiKey::ListOffsets { (1, 6) } else { api.versions() });
        let newer: Versions =
            |api| Some(if api == ApiKey::ListOffsets { (1, 7) } else { api.versions() });
        for (versions, is_supported) in [(old, false), (newer, true)] {
            let broker =
                FakeBroker::start_with_versions(versions, |_, _| Some(ErrorCode::None)).await;
            let admin = broker.client(|_| ()).admin();
            for (spec, is_supported) in
                [(OffsetSpec::MaxTimestamp, is_supported), (OffsetSpec::Latest, true)]
            {
                let mut results = admin
                    .list_offsets(&[(tp.clone(), spec)], Isolation::ReadUncommitted)
                    .await
                    .expect("responds");
                let (_, listed) = results.remove(0);
                assert_eq!(listed.is_ok(), is_supported, "{spec:?}: {listed:?}");
            }
        }
    }
}
