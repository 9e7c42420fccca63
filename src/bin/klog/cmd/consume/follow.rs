//! Handles changes in follow mode: new partitions, new topics that match a pattern, recreated
//! topics and unresponsive leaders.

use std::collections::BTreeMap;
use std::time::Instant;

use klog::client::{ClientError, Cluster, OffsetSpec, Position};
use klog::internal::tools::offsets::BEST_EFFORT_TIMEOUT;
use klog::internal::types::CollectMap as _;
use klog::types::{BrokerId, Offset, TopicPartition};

use super::poll::Poller;
use super::timeouts::NOTICE_AFTER;
use super::watch::Follower;

impl Poller<'_, '_> {
    /// Starts to consume partitions that have become available, and warns about stalled ones.
    pub async fn follow_changes(&mut self) -> Result<(), ClientError> {
        self.add_new_partitions().await;
        self.warn_stalled();
        self.resolve_starts().await
    }

    /// Assigns new partitions from their start.
    async fn add_new_partitions(&mut self) {
        let Some(Follower { watcher: Some(watcher), .. }) = &mut self.follower else { return };
        let Some(found) = watcher.poll(|| self.consumer.assignment()).await else { return };
        let expired = watcher.take_expired();
        self.consumer.unassign(&expired);
        self.waits.first_ends.retain(|tp, _| !expired.contains(tp));
        for tp in found {
            // A partition that was missing resumes at its position. The consumer restarts it if the
            // topic was recreated.
            let before = self.consumer.position(&tp).map_or(Position::Earliest, Position::At);
            let is_assigned = self.consumer.seek(&tp, before).is_ok();
            if is_assigned {
                self.consumer.resume(&tp);
            } else {
                let start = [(tp.clone(), Position::Earliest)];
                let assigned = self.consumer.assign_more(&start, &Cluster::default()).await;
                if assigned.is_err() {
                    // The partition was deleted again, which is not an error.
                    continue;
                }
            }
            self.sink.out.debug(format!("found new partition {tp}"));
            self.plan.add(tp);
        }
    }

    /// Resolves the start offsets of partitions whose leaders were unavailable at first and have
    /// now responded.
    async fn resolve_starts(&mut self) -> Result<(), ClientError> {
        let starts: BTreeMap<TopicPartition, Offset> = self
            .plan
            .unresolved()
            .filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?)))
            .collect_map();
        if starts.is_empty() {
            return Ok(());
        }

        let client = self.consumer.client();
        let request: Vec<(TopicPartition, OffsetSpec)> =
            starts.keys().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let response = client
            .admin()
            .within(BEST_EFFORT_TIMEOUT)
            .list_offsets(&request, client.config().consumer.isolation)
            .await;
        let mut ends = response.into_iter().flatten().collect_map();
        for (tp, start) in starts {
            let from = match ends.remove(&tp) {
                Some(Ok(end)) => {
                    self.plan.resolve_start(&tp, start, end.offset.unwrap_or_default())
                }
                Some(Err(error)) if !error.is_retriable() => {
                    self.fail(&tp, error)?;
                    continue;
                }
                Some(Err(_)) | None => None,
            };
            // If the leader is unavailable again, the partition stays paused and the consumer looks
            // up its log start in the background.
            self.consumer.seek(&tp, from.map_or(Position::Earliest, Position::At))?;
            if from.is_some() {
                self.consumer.resume(&tp);
            }
        }
        Ok(())
    }

    /// Warns about unresponsive leaders, because follow mode waits for them indefinitely.
    fn warn_stalled(&mut self) {
        let Some(Follower { stalls, .. }) = &mut self.follower else { return };
        if Instant::now() < stalls.next_check {
            return;
        }
        // There is a separate warning if no broker is reachable.
        if self.consumer.unreachable().is_some() {
            stalls.forget_suspects();
            return;
        }
        stalls.next_check = Instant::now() + NOTICE_AFTER;
        let waiting = self
            .plan
            .open()
            .iter()
            .filter(|tp| self.consumer.waits_for_leader(tp))
            .cloned()
            .collect();
        let stalled = stalls.update(waiting);
        let resumed = stalls.take_resumed(self.plan.open());
        if !resumed.is_empty() {
            let names: Vec<String> = resumed.iter().map(ToString::to_string).collect();
            self.sink.out.warn(format!("fetching {} again", names.join(", ")));
        }
        let cluster = self.consumer.client().cluster();
        let errors = stalled.iter().map(|tp| (tp, self.consumer.fetch_error(tp)));
        for line in stall_warnings(&cluster, errors) {
            self.sink.out.warn(line);
        }
    }
}

/// Returns one warning for each combination of leader and error.
fn stall_warnings<'a>(
    cluster: &Cluster,
    waiting: impl Iterator<Item = (&'a TopicPartition, Option<ClientError>)>,
) -> Vec<String> {
    let mut by_leader: BTreeMap<(Option<BrokerId>, String), Vec<String>> = BTreeMap::new();
    for (tp, error) in waiting {
        let leader = cluster.partition(tp).and_then(|partition| partition.leader);
        let reason = match error {
            _ if leader.is_none() => String::new(),
            Some(ClientError::Broker { code, .. }) => format!(" ({})", code.name()),
            Some(error @ ClientError::NoToken { .. }) => format!(" ({error})"),
            _ => String::new(),
        };
        by_leader.entry((leader, reason)).or_default().push(tp.to_string());
    }
    let line = |((leader, reason), tps): ((Option<BrokerId>, String), Vec<String>)| {
        let tps = tps.join(", ");
        let broker = leader.and_then(|leader| cluster.brokers.get(&leader));
        match broker {
            Some(broker) => format!(
                "cannot fetch {tps} from broker {} at {}{reason}; retrying",
                broker.id, broker.address
            ),
            None => format!("no leader for {tps}; waiting for one"),
        }
    };
    by_leader.into_iter().map(line).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use klog::client::{BrokerInfo, PartitionInfo, TopicInfo};
    use klog::types::{PartitionIndex, TopicName};

    use super::super::sample::tp;
    use super::*;

    #[test]
    fn warnings_group_partitions_by_leader() {
        let topic = TopicName::new("t").unwrap();
        let id = BrokerId::new(7).unwrap();
        let index = |number| PartitionIndex::new(number).unwrap();
        let partition = |number| PartitionInfo {
            index: index(number),
            leader: Some(id).filter(|_| number < 2),
            has_hidden_leader: false,
            epoch: None,
            replicas: Vec::new(),
            in_sync: Vec::new(),
            offline: Vec::new(),
        };
        let info = TopicInfo {
            name: topic.clone(),
            id: None,
            internal: false,
            partitions: (0..3).map(partition).collect(),
        };
        let cluster = Cluster {
            brokers: BTreeMap::from([(
                id,
                BrokerInfo { id, address: "h:1".to_owned(), rack: None },
            )]),
            topics: BTreeMap::from([(topic.clone(), info)]),
            ..Cluster::default()
        };
        let tps: Vec<TopicPartition> = (0..3).map(tp).collect();
        let reported = [
            "no leader for t-2; waiting for one",
            "cannot fetch t-0, t-1 from broker 7 at h:1; retrying",
        ];
        assert_eq!(stall_warnings(&cluster, tps.iter().map(|tp| (tp, None))), reported);
        let warnings = stall_warnings(
            &cluster,
            [(
                &tps[0],
                Some(ClientError::broker("t-0", klog::client::ErrorCode::KafkaStorageError, None)),
            )]
            .into_iter(),
        );
        assert_eq!(
            warnings,
            ["cannot fetch t-0 from broker 7 at h:1 (KAFKA_STORAGE_ERROR); retrying"]
        );
    }
}
