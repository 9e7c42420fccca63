//! Sends a transaction's markers to the leaders of its partitions, and retries until all have been
//! written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use crate::broker::controller::ClusterImage;
use crate::broker::coordinator::txn::{Event, Protocol, TxnMarkers, TxnResult};
use crate::broker::drivers::coordinators::{Coordinator, CoordinatorLog};
use crate::broker::peer::PeerConnectionClass;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::protocol::api::k27_write_txn_markers::{
    RequestMarker, RequestTopic, ResponseMarker, WriteTxnMarkersRequest,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, PartitionIndex, TopicName, TopicPartition, backoff};

use super::TxnService;

/// The WriteTxnMarkers version that carries the transaction protocol version.
const VERSION: i16 = 2;

/// Writes the markers of one transaction, and then reports completion to its coordinator.
///
/// Returns early if the coordinator's leader epoch ends, because its successor sends the markers
/// again. Pauses while this node is isolated. The weak reference does not keep a stopped node
/// alive.
pub(super) async fn write(
    coordinator: Arc<Coordinator<TxnService>>,
    service: Weak<TxnService>,
    marking: TxnMarkers,
) {
    let mut remaining = marking.partitions.clone();
    let mut retries: u32 = 0;
    loop {
        {
            let Some(service) = service.upgrade() else { return };
            if !coordinator.log.is_current() {
                return;
            }
            if coordinator.log.is_active() {
                send_once(&service, &coordinator, &marking, &mut remaining).await;
            }
            #[cfg(test)]
            if PlantedBug::OneMarkerEnough.is_planted() && remaining != marking.partitions {
                remaining.clear();
            }
            if remaining.is_empty() {
                coordinator.drive(&service, Event::MarkersWritten(marking.id, marking.producer));
                return;
            }
        }
        tokio::time::sleep(backoff::INTER_BROKER.delay(retries)).await;
        retries = retries.saturating_add(1);
    }
}

/// Sends one request to each leader, concurrently, and removes the completed partitions from
/// `remaining`.
async fn send_once(
    service: &Arc<TxnService>,
    coordinator: &Coordinator<TxnService>,
    marking: &TxnMarkers,
    remaining: &mut BTreeSet<TopicPartition>,
) {
    let by_leader =
        prune_and_group_by_leader(&service.runtime.metadata.image(), &coordinator.log, remaining);
    let marker = |topics| marker(coordinator, marking, topics);
    let mut local = None;
    let mut remote = Vec::new();
    for (leader, topics) in by_leader {
        if leader == service.runtime.metadata.node_id() {
            local = Some(marker(topics));
        } else {
            let result = send(service, leader, marker(topics));
            remote.push(result);
        }
    }

    if let Some(marker) = local {
        let response =
            service.write_txn_markers(WriteTxnMarkersRequest { markers: vec![marker] }).await;
        for result in &response.markers {
            remove_completed(result, remaining);
        }
    }

    for result in remote {
        if let Ok(Some(result)) = result.await {
            remove_completed(&result, remaining);
        }
    }
}

/// Groups the remaining partitions by leader. A deleted partition is removed from `remaining`, and
/// one without a leader waits.
///
/// A new coordinator can run before the image that elected it is published. An older image may lack
/// a new topic, or have its predecessor of the same name, so nothing is sent until then.
///
/// Each partition is identified by topic id and leader epoch. A marker can be delayed while a retry
/// is written elsewhere. If the producer keeps its epoch, nothing else prevents the late marker
/// from ending its next transaction.
fn prune_and_group_by_leader(
    image: &ClusterImage,
    log: &CoordinatorLog,
    remaining: &mut BTreeSet<TopicPartition>,
) -> BTreeMap<BrokerId, Vec<RequestTopic>> {
    let mut by_leader: BTreeMap<BrokerId, Vec<RequestTopic>> = BTreeMap::new();
    if !log.is_published_in(image) {
        return by_leader;
    }

    let find = |tp: &TopicPartition| {
        let topic = image.topic(tp.topic.as_str())?;
        Some((topic, topic.partition(tp.partition)?))
    };
    remaining.retain(|tp| find(tp).is_some());

    for tp in remaining.iter() {
        let Some((topic, partition)) = find(tp) else { continue };
        let Some(leader) = partition.leader else { continue };
        let topics = by_leader.entry(leader).or_default();
        let mut named =
            topics.pop_if(|last| last.topic_id == topic.id).unwrap_or_else(|| RequestTopic {
                name: tp.topic.to_string(),
                topic_id: topic.id,
                ..RequestTopic::default()
            });
        named.partition_indexes.push(tp.partition.get());
        named.leader_epochs.push(partition.leader_epoch.get());
        topics.push(named);
    }
    by_leader
}

fn marker(
    coordinator: &Coordinator<TxnService>,
    marking: &TxnMarkers,
    topics: Vec<RequestTopic>,
) -> RequestMarker {
    RequestMarker {
        producer_id: marking.producer.id.get(),
        producer_epoch: marking.producer.epoch.get(),
        transaction_result: marking.ending == TxnResult::Commit,
        topics,
        coordinator_epoch: coordinator.log.leader_epoch().get(),
        transaction_version: match marking.protocol {
            Protocol::V1 => 1,
            Protocol::V2 => 2,
        },
    }
}

fn remove_completed(result: &ResponseMarker, remaining: &mut BTreeSet<TopicPartition>) {
    for topic in &result.topics {
        let Ok(name) = TopicName::new(&topic.name) else { continue };
        for partition in &topic.partitions {
            let is_written = match ErrorCode::from(partition.error_code) {
                ErrorCode::None => true,
                // A newer producer epoch has written to the partition. That is possible only if the
                // transaction has already been ended there.
                ErrorCode::InvalidProducerEpoch => true,
                _ => false,
            };
            if is_written && let Some(partition) = PartitionIndex::new(partition.partition_index) {
                remaining.remove(&TopicPartition { topic: name.clone(), partition });
            }
        }
    }
}

/// Queues a marker for another broker. Markers that arrive during a request are batched into the
/// next.
fn send(
    service: &Arc<TxnService>,
    to: BrokerId,
    marker: RequestMarker,
) -> tokio::sync::oneshot::Receiver<Option<ResponseMarker>> {
    let (result, is_first) = service.transactions.markers.push(to, marker);
    if is_first {
        service.runtime.tasks.spawn(send_queued(service.clone(), to));
    }
    result
}

async fn send_queued(service: Arc<TxnService>, to: BrokerId) {
    while let Some(queued) = service.transactions.markers.take(to) {
        let (markers, senders): (Vec<_>, Vec<_>) = queued.into_iter().unzip();
        let request = WriteTxnMarkersRequest { markers };
        // Without a response, the markers are retried. The leader rejects this request if it
        // arrives after that retry.
        let sent = service.call_broker(to, PeerConnectionClass::Markers, VERSION, &request).await;
        let mut results = sent.map(|response| response.markers).unwrap_or_default().into_iter();
        for (sender, sent) in senders.into_iter().zip(&request.markers) {
            // Results are in request order. The receiver may have stopped waiting.
            let result = results.next().filter(|result| result.producer_id == sent.producer_id);
            let _ = sender.send(result);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::storage::OFFSETS_TOPIC;
    use crate::broker::storage::TRANSACTIONS_TOPIC;
    use crate::types::Uuid;

    #[tokio::test]
    async fn markers_wait_for_the_image_of_the_coordinator_epoch() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node.controller_client.create_on_demand(&[TRANSACTIONS_TOPIC]).await;
        let partition = node
            .txn_service
            .runtime
            .local_partition(TRANSACTIONS_TOPIC, "t")
            .expect("this node is the leader");
        let published = partition.offsets(None).expect("this node is the leader").leader_epoch;
        let unknown = TopicPartition {
            topic: TopicName::new("t").expect("a name"),
            partition: PartitionIndex::new(0).expect("a number"),
        };
        for (epoch, remaining_count, requests_count) in
            [(published.next(), 2, 0), (published, 1, 1)]
        {
            let mut remaining = BTreeSet::from([unknown.clone(), partition.tp().clone()]);
            let requests = prune_and_group_by_leader(
                &node.image(),
                &CoordinatorLog::new(partition.clone(), epoch),
                &mut remaining,
            );
            assert_eq!(
                (remaining.len(), requests.len()),
                (remaining_count, requests_count),
                "led under {epoch}, shown under {published}"
            );
        }
        server.stop().await.expect("stops");
    }

    #[tokio::test]
    async fn marker_is_bound_to_a_topic_id_and_leader_epoch() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node.controller_client.create_on_demand(&[TRANSACTIONS_TOPIC, OFFSETS_TOPIC]).await;
        let own = node
            .txn_service
            .runtime
            .local_partition(TRANSACTIONS_TOPIC, "t")
            .expect("this node is the leader");
        let log = CoordinatorLog::new(
            own.clone(),
            own.offsets(None).expect("this node is the leader").leader_epoch,
        );
        for to in
            [own, node.group_service.partition_of_group("g").expect("this node is the leader")]
        {
            let current = prune_and_group_by_leader(
                &node.image(),
                &log,
                &mut BTreeSet::from([to.tp().clone()]),
            )
            .remove(&node.id())
            .expect("goes here")
            .remove(0);
            let of_another_topic =
                RequestTopic { topic_id: Uuid::from_random([1; 16]), ..current.clone() };
            let of_another_epoch = RequestTopic {
                leader_epochs: vec![current.leader_epochs[0] + 1],
                ..current.clone()
            };
            for (topic, is_accepted) in
                [(of_another_topic, false), (of_another_epoch, false), (current, true)]
            {
                let markers =
                    vec![RequestMarker { topics: vec![topic.clone()], ..RequestMarker::default() }];
                let mut remaining = BTreeSet::from([to.tp().clone()]);
                remove_completed(
                    &node
                        .txn_service
                        .write_txn_markers(WriteTxnMarkersRequest { markers })
                        .await
                        .markers[0],
                    &mut remaining,
                );
                assert_eq!(
                    (remaining.is_empty(), to.high_watermark().get()),
                    (is_accepted, is_accepted.into()),
                    "{topic:?}"
                );
            }
        }
        server.stop().await.expect("stops");
    }
}
