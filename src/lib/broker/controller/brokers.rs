//! Decides broker registration, fencing and controlled shutdown, and the leader elections that they
//! cause.
//!
//! The rules follow Kafka's `ClusterControlManager` and `ReplicationControlManager`.
//!
//! | From | To | Function |
//! |---|---|---|
//! | unknown, fenced | fenced, with a new epoch | `register` |
//! | fenced | active | `unfence` |
//! | active | shutting down | `begin_shutdown` |
//! | shutting down | active | `end_shutdown` |
//! | active, shutting down | fenced | `fence` |
//! | any | unknown | `unregister` |

use crate::types::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};

use super::change::{Elector, PartitionChange};
use super::command::{BrokerRef, LogCondition, Registration};
use super::contacts::Contacts;
use super::decide::DecisionContext;
use super::error::ControllerError;
use super::image::{Broker, ClusterImage, Partition};
use super::internal_topics;
use super::record::Record;

/// Decides RegisterBroker and returns the broker epoch. A broker that may have lost records is
/// removed from ISRs and ELRs.
pub(super) fn register(
    image: &ClusterImage,
    registration: &Registration,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<BrokerEpoch, ControllerError> {
    let id = registration.broker;
    let current = image.broker(id);
    let same_process = current.filter(|current| current.incarnation == registration.incarnation);
    // A broker without an internal listener is standalone. It holds the lock on its log dir, so its
    // previous process has exited.
    let is_standalone = registration.internal.is_none()
        && image.brokers().all(|broker| broker.id == id && broker.internal.is_none());
    if same_process.is_none() && !is_standalone && current.is_some_and(|current| !current.fenced) {
        return Err(ControllerError::DuplicateRegistration { id });
    }

    let is_clean = same_process.is_some()
        || current.is_some_and(|current| has_intact_logs(current, &registration.logs));
    // A standalone broker with intact logs stays unfenced, because no other broker can have led in
    // the meantime.
    let keeps_state = if is_standalone && is_clean { current } else { same_process };

    let index = i64::try_from(cx.next_index).unwrap_or(i64::MAX);
    // The epoch must increase even if two registrations share a log entry, or if the metadata log
    // was recreated.
    let min_epoch = current.map_or(0, |current| current.epoch.get().saturating_add(1));
    let broker = Broker {
        id,
        epoch: same_process.map_or(
            BrokerEpoch::new(index.max(min_epoch)).expect("not negative"),
            |same_process| same_process.epoch,
        ),
        served_epoch: current.and_then(|current| current.served_epoch),
        incarnation: registration.incarnation,
        fenced: keeps_state.is_none_or(|before| before.fenced),
        in_controlled_shutdown: same_process
            .is_some_and(|same_process| same_process.in_controlled_shutdown),
        advertised: registration.advertised.clone(),
        listeners: registration.listeners.clone(),
        internal: registration.internal.clone(),
        rack: registration.rack.clone(),
        min_in_sync: registration.min_in_sync,
        has_default_min_isr: registration.has_default_min_isr,
    };
    let epoch = broker.epoch;
    if current != Some(&broker) {
        records.push(Record::Broker(broker));
    }

    if !is_clean {
        demote_replicas(image, registration, cx, records);
    } else if let LogCondition::Short(affected) = &registration.logs {
        demote_reported_replicas(image, id, affected, cx, records);
    }
    Ok(epoch)
}

/// Removes a broker that may have lost records from all ISRs and ELRs.
fn demote_replicas(
    image: &ClusterImage,
    registration: &Registration,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let id = registration.broker;
    let served_epoch = image.broker(id).and_then(|current| current.served_epoch);
    let is_stale_backup =
        matches!(registration.logs, LogCondition::Intact(of) if Some(of) < served_epoch);

    Elector::new(image, cx).with_fenced(id).change_partitions(
        image.partitions(),
        records,
        |partition| {
            if registration.logs == LogCondition::Gone {
                return mark_lost_records(partition, id).map(|next| next.mark_empty(id));
            }
            if is_stale_backup && partition.replicas.len() > 1 {
                return mark_lost_records(partition, id);
            }
            let is_eligible = partition.isr.contains(&id) || partition.elr.contains(&id);
            is_eligible.then(|| PartitionChange::new(partition).mark_unverified(id))
        },
    );
}

/// Changes the partitions whose logs a running broker has reported as truncated.
fn demote_reported_replicas(
    image: &ClusterImage,
    id: BrokerId,
    affected: &[(TopicId, PartitionIndex)],
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let elector = Elector::new(image, cx);
    for &(topic, index) in affected {
        let Some(topic) = image.topic_by_id(topic) else { continue };
        let Some(current) = topic.partition(index) else { continue };
        // A sole replica continues with the records that it has.
        if current.replicas.len() <= 1 {
            continue;
        }

        let Some(next) = mark_lost_records(current, id) else { continue };
        if let Some(partition) = next.build(&elector, elector.config_of(topic)) {
            records.push(Record::Partition { topic: topic.id, index, partition });
        }
    }
}

/// Whether a restarted broker still has every record that it acknowledged.
///
/// A broker that crashes between registering and storing its new epoch presents the previous one.
/// That is as good as the new epoch, under which it was never unfenced. Removing it from the ELR
/// could let a replica that has lost records be elected instead.
fn has_intact_logs(broker: &Broker, logs: &LogCondition) -> bool {
    let oldest = match broker.served_epoch {
        Some(served) if broker.fenced => served,
        Some(_) | None => broker.epoch,
    };
    matches!(logs, LogCondition::Intact(epoch) if (oldest..=broker.epoch).contains(epoch))
}

/// Records that a broker has lost committed records of a partition. This applies even if the
/// partition has a leader: the same failure may have hit the leader, which is not fenced yet.
fn mark_lost_records(partition: &Partition, id: BrokerId) -> Option<PartitionChange<'_>> {
    partition.replicas.contains(&id).then(|| PartitionChange::new(partition).mark_lost_records(id))
}

/// Decides UnfenceBroker.
pub(super) fn unfence(
    image: &ClusterImage,
    broker_ref: BrokerRef,
    contacts: &Contacts,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let broker = registered(image, broker_ref)?;
    if broker.is_active() || broker.in_controlled_shutdown {
        return Ok(());
    }

    let unfenced = Broker { fenced: false, served_epoch: Some(broker.epoch), ..broker.clone() };
    let liveness = contacts.liveness_after(image, &unfenced);
    records.push(Record::Broker(unfenced));
    let elector = Elector::new(image, cx).with_active(broker_ref.broker);
    elector.change_partitions(image.partitions(), records, |partition| {
        elector
            .needs_leader(partition)
            .then(|| PartitionChange::new(partition).shrink_isr(&elector, &liveness))
    });
    if broker.served_epoch.is_none() {
        internal_topics::raise_replication(image, cx, records);
    }
    Ok(())
}

/// Decides FenceBroker.
pub(super) fn fence(
    image: &ClusterImage,
    broker_ref: BrokerRef,
    contacts: &Contacts,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let broker = registered(image, broker_ref)?;
    if broker.fenced {
        return Ok(());
    }

    let fenced = Broker { fenced: true, ..broker.clone() };
    let liveness = contacts.liveness_after(image, &fenced);
    records.push(Record::Broker(fenced));
    let elector = Elector::new(image, cx).with_fenced(broker_ref.broker);
    elector.change_partitions(image.partitions(), records, |partition| {
        partition
            .isr
            .contains(&broker_ref.broker)
            .then(|| PartitionChange::new(partition).shrink_isr(&elector, &liveness))
    });
    Ok(())
}

/// Decides BeginShutdown.
pub(super) fn begin_shutdown(
    image: &ClusterImage,
    broker_ref: BrokerRef,
    contacts: &Contacts,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let broker = registered(image, broker_ref)?;
    if broker.in_controlled_shutdown {
        return Ok(());
    }

    let stopping = Broker { in_controlled_shutdown: true, ..broker.clone() };
    let liveness = contacts.liveness_after(image, &stopping);
    records.push(Record::Broker(stopping));
    let elector = Elector::new(image, cx).with_shutting_down(broker_ref.broker);
    // The broker keeps leading the partitions of which it is the last ISR member.
    elector.change_partitions(image.partitions(), records, |partition| {
        partition
            .isr
            .contains(&broker_ref.broker)
            .then(|| PartitionChange::new(partition).shrink_isr(&elector, &liveness))
    });
    Ok(())
}

/// Decides EndShutdown. A broker that was fenced in the meantime stays fenced.
pub(super) fn end_shutdown(
    image: &ClusterImage,
    broker_ref: BrokerRef,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let broker = registered(image, broker_ref)?;
    if !broker.in_controlled_shutdown {
        return Ok(());
    }
    records.push(Record::Broker(Broker { in_controlled_shutdown: false, ..broker.clone() }));
    if !broker.fenced {
        let elector = Elector::new(image, cx).with_active(broker_ref.broker);
        elector.change_partitions(image.partitions(), records, |partition| {
            elector.needs_leader(partition).then(|| PartitionChange::new(partition))
        });
    }
    Ok(())
}

/// Decides UnregisterBroker.
///
/// Unlike in Apache Kafka, a running broker must have no replicas. The operator cannot check that,
/// because a topic may be created on the broker just after it was drained.
pub(super) fn unregister(
    image: &ClusterImage,
    id: BrokerId,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let broker = image.broker(id).ok_or(ControllerError::NotRegistered { id })?;
    if image.brokers().len() == 1 {
        return Err(ControllerError::LastBroker { id });
    }
    if !broker.fenced && image.replica_lists().any(|(replicas, _)| replicas.contains(&id)) {
        return Err(ControllerError::HasReplicas { id });
    }

    records.push(Record::RemoveBroker { id });
    let elector = Elector::new(image, cx).with_fenced(id);
    elector.change_partitions(image.partitions(), records, |partition| {
        let is_eligible = partition.isr.contains(&id) || partition.elr.contains(&id);
        is_eligible.then(|| PartitionChange::new(partition).remove_unregistered(id))
    });
    Ok(())
}

/// Returns the broker if it is registered with the given epoch.
pub(super) fn registered(
    image: &ClusterImage,
    broker_ref: BrokerRef,
) -> Result<&Broker, ControllerError> {
    let id = broker_ref.broker;
    let broker = image.broker(id).ok_or(ControllerError::NotRegistered { id })?;
    if broker.epoch != broker_ref.epoch {
        return Err(ControllerError::StaleBrokerEpoch {
            id,
            given: broker_ref.epoch,
            now: broker.epoch,
        });
    }
    Ok(broker)
}
