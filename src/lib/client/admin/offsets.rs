//! Offsets of partitions: where logs start and end, what was when, and cutting the start off.

use std::collections::{BTreeMap, BTreeSet};

use tokio::task::JoinSet;

use super::{Admin, ClientError, Does, Each, by_topic};
use crate::client::{Cluster, Isolation, Lane, Target, Topics};
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition, WallMs};
use crate::wire::api::k02_list_offsets::{
    ListOffsetsRequest, ListOffsetsResponse, RequestPartition as ListPartition, RequestTopic as ListTopic,
};
use crate::wire::api::k21_delete_records::{
    DeleteRecordsRequest, DeleteRecordsResponse, RequestPartition as DeletePartition, RequestTopic as DeleteTopic,
};
use crate::wire::api::k23_offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, RequestPartition as EpochPartition, RequestTopic as EpochTopic,
};
use crate::wire::api::{ApiKey, Request};
use crate::wire::error::ErrorCode;

/// Which offset of a partition is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// Where the log starts.
    Earliest,
    /// Where the next record will go; with read_committed, where the first open transaction begins.
    Latest,
    /// The record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The first record that is not older.
    AtTime(WallMs),
}

/// An offset that was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset; `None` where no record fits.
    pub offset: Option<Offset>,
    /// The record's timestamp, for [`OffsetSpec::MaxTimestamp`] and [`OffsetSpec::AtTime`].
    pub timestamp: Option<WallMs>,
    /// The leader epoch there, if the broker reported it.
    pub epoch: Option<LeaderEpoch>,
}

/// First version of ListOffsets that knows [`OffsetSpec::MaxTimestamp`].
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

/// What one partition answered; retriable errors are asked again by the caller.
type Answers<T> = Vec<(TopicPartition, Result<T, ClientError>)>;

impl Admin {
    /// Looks up an offset in each partition: the earliest, the latest, or one chosen by timestamp.
    pub async fn list_offsets(
        &self,
        asked: &[(TopicPartition, OffsetSpec)],
        isolation: Isolation,
    ) -> Result<Each<TopicPartition, ListedOffset>, ClientError> {
        let build = |items: &[(TopicPartition, OffsetSpec)]| {
            let topic = |(name, partitions): (String, Vec<(i32, OffsetSpec)>)| ListTopic {
                name,
                partitions: partitions
                    .into_iter()
                    .map(|(partition_index, spec)| ListPartition { partition_index, current_leader_epoch: -1, timestamp: spec.wire() })
                    .collect(),
            };
            ListOffsetsRequest {
                replica_id: -1,
                isolation_level: isolation.wire(),
                topics: by_topic(items).into_iter().map(topic).collect(),
                timeout_ms: self.timeout_ms(),
            }
        };
        let edges: BTreeSet<&TopicPartition> =
            asked.iter().filter(|(_, spec)| matches!(spec, OffsetSpec::Earliest | OffsetSpec::Latest)).map(|(tp, _)| tp).collect();
        let read = |response: ListOffsetsResponse| {
            let mut answers = Answers::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = known_partition(&topic.name, partition.partition_index) else { continue };
                    let listed = ListedOffset {
                        offset: Offset::new(partition.offset),
                        timestamp: Some(partition.timestamp).filter(|ms| 0 <= *ms).map(WallMs),
                        epoch: LeaderEpoch::new(partition.leader_epoch),
                    };
                    // Every log has a start and an end: taken for 0, none would make it look empty.
                    let is_missing = partition.error_code == 0 && listed.offset.is_none() && edges.contains(&tp);
                    let code = if is_missing { ErrorCode::OffsetNotAvailable.code() } else { partition.error_code };
                    let done = ClientError::check(|| tp.to_string(), code, None).map(|()| listed);
                    answers.push((tp, done));
                }
            }
            answers
        };
        let mut each = self.at_leaders(asked, Does::Look, build, read).await?;
        let newest = asked.iter().filter(|(_, spec)| *spec == OffsetSpec::MaxTimestamp).map(|(tp, _)| tp).collect();
        self.refuse_newest(&newest, &mut each).await;
        Ok(each)
    }

    /// Returns the log end offsets of one broker's replicas, whether they lead or follow. They include uncommitted records.
    ///
    /// Partitions that the broker does not host or reports an error for are omitted. The request is not retried.
    pub async fn replica_log_ends(
        &self,
        broker: BrokerId,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
        const DEBUGGING_REPLICA_ID: i32 = -2;
        let latest = |tp: &TopicPartition| {
            (
                tp.clone(),
                ListPartition { partition_index: tp.partition.get(), current_leader_epoch: -1, timestamp: OffsetSpec::Latest.wire() },
            )
        };
        let mut request = ListOffsetsRequest { replica_id: DEBUGGING_REPLICA_ID, timeout_ms: self.timeout_ms(), ..Default::default() };
        for (name, partitions) in by_topic(&Vec::from_iter(partitions.iter().map(latest))) {
            request.topics.push(ListTopic { name, partitions: partitions.into_iter().map(|(_, partition)| partition).collect() });
        }
        let mut ends = BTreeMap::new();
        for topic in Admin::ask(self.client.clone(), broker, request, self.patience).await?.topics {
            for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                ends.extend(known_partition(&topic.name, partition.partition_index).zip(Offset::new(partition.offset)));
            }
        }
        Ok(ends)
    }

    /// Before version 7 the number that asks for the largest timestamp is a time like any other, and the oldest record is the answer;
    /// or the broker knows the number, and says that the version does not.
    async fn refuse_newest(&self, asked: &BTreeSet<&TopicPartition>, each: &mut Each<TopicPartition, ListedOffset>) {
        let cluster = self.client.cluster();
        let leader_of = |tp: &TopicPartition| cluster.partition(tp).and_then(|partition| partition.leader);
        let leaders: BTreeSet<BrokerId> = asked.iter().filter_map(|tp| leader_of(tp)).collect();
        let mut too_old = BTreeMap::new();
        for leader in leaders {
            // It answered a moment ago.
            let Ok(connection) = self.client.connection(Target::Broker(leader), Lane::General).await else { continue };
            if connection.ranges().get(&ApiKey::ListOffsets).is_some_and(|(_, max)| *max < MAX_TIMESTAMP_VERSION) {
                too_old.insert(leader, connection.address().to_owned());
            }
        }
        let is_answer =
            |listed: &Result<_, ClientError>| listed.as_ref().err().is_none_or(|error| error.code() == Some(ErrorCode::UnsupportedVersion));
        for (tp, listed) in each.iter_mut().filter(|(tp, listed)| is_answer(listed) && asked.contains(tp)) {
            let Some(address) = leader_of(tp).and_then(|leader| too_old.get(&leader)).cloned() else { continue };
            *listed = Err(ClientError::Unsupported { address, feature: "listing the offset of the largest timestamp".to_owned() });
        }
    }

    /// Deletes the records before each offset; `None` means the high watermark. Returns the new log start offsets.
    pub async fn delete_records(&self, asked: &[(TopicPartition, Option<Offset>)]) -> Result<Each<TopicPartition, Offset>, ClientError> {
        let build = |items: &[(TopicPartition, Option<Offset>)]| {
            let topic = |(name, partitions): (String, Vec<(i32, Option<Offset>)>)| DeleteTopic {
                name,
                partitions: partitions
                    .into_iter()
                    .map(|(partition_index, offset)| DeletePartition { partition_index, offset: offset.map_or(-1, Offset::get) })
                    .collect(),
            };
            DeleteRecordsRequest { topics: by_topic(items).into_iter().map(topic).collect(), timeout_ms: self.timeout_ms() }
        };
        let read = |response: DeleteRecordsResponse| {
            let mut answers = Answers::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = known_partition(&topic.name, partition.partition_index) else { continue };
                    let start = Offset::new(partition.low_watermark).unwrap_or_default();
                    let done = ClientError::check(|| tp.to_string(), partition.error_code, None).map(|()| start);
                    answers.push((tp, done));
                }
            }
            answers
        };
        // A leader that took the request has moved its own start, and may lead again.
        self.at_leaders(asked, Does::Change, build, read).await
    }

    /// Returns, for each partition, the latest leader epoch at or before the given one and its end offset; `None` if there is none.
    pub async fn ends_of_epochs(
        &self,
        asked: &[(TopicPartition, LeaderEpoch)],
    ) -> Result<Each<TopicPartition, Option<(LeaderEpoch, Offset)>>, ClientError> {
        let build = |items: &[(TopicPartition, LeaderEpoch)]| {
            let topic = |(topic, partitions): (String, Vec<(i32, LeaderEpoch)>)| EpochTopic {
                topic,
                partitions: partitions
                    .into_iter()
                    .map(|(partition, epoch)| EpochPartition { partition, current_leader_epoch: -1, leader_epoch: epoch.get() })
                    .collect(),
            };
            OffsetForLeaderEpochRequest { replica_id: -1, topics: by_topic(items).into_iter().map(topic).collect() }
        };
        let read = |response: OffsetForLeaderEpochResponse| {
            let mut answers = Answers::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = known_partition(&topic.topic, partition.partition) else { continue };
                    let end = LeaderEpoch::new(partition.leader_epoch).zip(Offset::new(partition.end_offset));
                    let done = ClientError::check(|| tp.to_string(), partition.error_code, None).map(|()| end);
                    answers.push((tp, done));
                }
            }
            answers
        };
        self.at_leaders(asked, Does::Look, build, read).await
    }

    /// Asks each partition's leader, all of them at once, again after retriable errors until patience is over. A missing topic or
    /// partition is final once the cluster was asked for it now, and a leader that is silent costs the others' partitions nothing but that
    /// time. A partition that is named twice is asked for, and answered, once.
    pub(super) async fn at_leaders<R: Request<Response: Send> + Send + Sync + 'static, T, A: Clone + Send + 'static>(
        &self,
        asked: &[(TopicPartition, A)],
        does: Does,
        build: impl Fn(&[(TopicPartition, A)]) -> R,
        read: impl Fn(R::Response) -> Answers<T>,
    ) -> Result<Each<TopicPartition, T>, ClientError> {
        let mut done: BTreeMap<TopicPartition, Result<T, ClientError>> = BTreeMap::new();
        let mut left: BTreeMap<TopicPartition, A> = asked.iter().cloned().collect();
        let mut names: Vec<TopicName> = left.keys().map(|tp| tp.topic.clone()).collect();
        names.dedup();
        let config = self.client.config();
        let started = std::time::Instant::now();
        // Why there is no answer yet. What went wrong before says more than that there was no time for another try.
        let mut failed: BTreeMap<TopicPartition, ClientError> = BTreeMap::new();
        // Those whose leader may have had a request for a change.
        let mut unsure = BTreeSet::new();
        for attempt in 0.. {
            let known = names.iter().all(|name| self.client.cluster().topics.contains_key(name));
            // Such a one would take all the patience, and there would be no second try.
            let is_led_in_silence = |tp| {
                self.client.cluster().partition(tp).and_then(|it| it.leader).is_some_and(|leader| self.client.has_fallen_silent(leader))
            };
            let fresh = 0 < attempt || !known || left.keys().any(is_led_in_silence);
            if fresh {
                self.client.metadata(Topics::Named(&names)).await.map_err(|error| error.of_change(!unsure.is_empty()))?;
            }
            let patience = self.patience.saturating_sub(started.elapsed());
            let mut asked = JoinSet::new();
            for (leader, items) in self.leaders(fresh, &mut left, &mut done, &mut failed) {
                let question = Admin::ask(self.client.clone(), leader, build(&items), patience);
                asked.spawn(async move { (items, question.await) });
            }
            while let Some(answered) = asked.join_next().await {
                // Whoever was asked by a task that broke stays without an answer, and is told so in the end.
                let Ok((items, answer)) = answered else { continue };
                if does == Does::Change && !answer.as_ref().is_err_and(ClientError::is_connecting) {
                    unsure.extend(items.iter().map(|(tp, _)| tp.clone()));
                }
                match answer {
                    Err(error) if !error.is_retriable() => return Err(error),
                    Err(error @ ClientError::Timeout { .. }) => items.into_iter().for_each(|(tp, _)| {
                        failed.entry(tp).or_insert_with(|| error.again());
                    }),
                    Err(error) => failed.extend(items.into_iter().map(|(tp, _)| (tp, error.again()))),
                    Ok(response) => {
                        for (tp, answer) in read(response) {
                            match answer {
                                Err(error) if is_worth_asking_again(&error) => drop(failed.insert(tp, error)),
                                answer => {
                                    left.remove(&tp);
                                    done.insert(tp, answer);
                                }
                            }
                        }
                    }
                }
            }
            let wait = crate::client::backoff(config.retry_backoff, config.retry_backoff_max, attempt);
            if left.is_empty() || self.patience <= started.elapsed() + wait {
                let failed = failed.into_iter().filter(|(tp, _)| left.contains_key(tp));
                done.extend(failed.map(|(tp, error)| (tp.clone(), Err(error.of_change(unsure.contains(&tp))))));
                break;
            }
            tokio::time::sleep(wait).await;
        }
        let missing = |tp: &TopicPartition| Err(ClientError::broker(tp.to_string(), ErrorCode::UnknownServerError, None));
        let mut named = BTreeSet::new();
        let once = asked.iter().map(|(tp, _)| tp).filter(|tp| named.insert(*tp));
        Ok(once.map(|tp| (tp.clone(), done.remove(tp).unwrap_or_else(|| missing(tp)))).collect())
    }

    /// Sorts what is left by leader; what does not exist is done, what has no leader fails for now. Metadata that are not `fresh` may be of
    /// before a partition was added, so what is missing in them fails for now too.
    fn leaders<T, A: Clone>(
        &self,
        fresh: bool,
        left: &mut BTreeMap<TopicPartition, A>,
        done: &mut BTreeMap<TopicPartition, Result<T, ClientError>>,
        failed: &mut BTreeMap<TopicPartition, ClientError>,
    ) -> BTreeMap<BrokerId, Vec<(TopicPartition, A)>> {
        let cluster = self.client.cluster();
        let mut leaders: BTreeMap<BrokerId, Vec<(TopicPartition, A)>> = BTreeMap::new();
        left.retain(|tp, item| {
            let missing = match cluster.partition(tp) {
                Some(partition) => {
                    match partition.leader {
                        None => drop(failed.insert(tp.clone(), ClientError::NoLeader { tp: tp.clone() })),
                        Some(leader) => leaders.entry(leader).or_default().push((tp.clone(), item.clone())),
                    }
                    return true;
                }
                None => missing(&cluster, tp),
            };
            if fresh {
                done.insert(tp.clone(), Err(missing));
            } else {
                failed.insert(tp.clone(), missing);
            }
            !fresh
        });
        leaders
    }
}

/// Why a partition is not among the metadata.
fn missing(cluster: &Cluster, tp: &TopicPartition) -> ClientError {
    match (cluster.topics.get(&tp.topic), cluster.failed.get(tp.topic.as_str())) {
        (Some(topic), _) => ClientError::UnknownPartition { tp: tp.clone(), partitions_count: topic.partitions.len() },
        (None, Some(code)) if *code != ErrorCode::UnknownTopicOrPartition => {
            ClientError::broker(format!("topic '{}'", tp.topic), *code, None)
        }
        (None, Some(_) | None) => ClientError::UnknownTopic { topic: tp.topic.clone() },
    }
}

fn is_worth_asking_again(error: &ClientError) -> bool {
    // A topic just deleted is unknown to its leader before the metadata say so: the next look at the metadata decides.
    error.is_retriable()
}

pub(super) fn known_partition(topic: &str, partition: i32) -> Option<TopicPartition> {
    Some(TopicPartition { topic: TopicName::new(topic).ok()?, partition: PartitionIndex::new(partition)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::{Broker, Takes};

    #[tokio::test]
    async fn an_old_broker_has_no_newest_record() {
        let tp = known_partition("t", 0).expect("a partition");
        let old: Takes = |api| Some(if api == ApiKey::ListOffsets { (1, 6) } else { api.versions() });
        let newer: Takes = |api| Some(if api == ApiKey::ListOffsets { (1, 7) } else { api.versions() });
        for (takes, is_known) in [(old, false), (newer, true)] {
            let broker = Broker::start_of(takes, |_, _| Some(ErrorCode::None)).await;
            let admin = broker.client(|_| ()).admin();
            for (spec, is_known) in [(OffsetSpec::MaxTimestamp, is_known), (OffsetSpec::Latest, true)] {
                let mut each = admin.list_offsets(&[(tp.clone(), spec)], Isolation::ReadUncommitted).await.expect("an answer");
                let (_, listed) = each.remove(0);
                assert_eq!(listed.is_ok(), is_known, "{spec:?}: {listed:?}");
            }
        }
    }
}
