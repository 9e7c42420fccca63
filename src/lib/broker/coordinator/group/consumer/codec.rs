//! Converts the records of a consumer group to and from Kafka's formats in
//! `protocol/consumer_group_records.rs`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::super::cluster::TopicIdPartition;
use super::super::ids::{Generation, InstanceId, MemberId, Protocol};
use super::super::membership::TargetsRecord;
use super::super::record::Record;
use super::assign::Assignor;
use super::record::{ClassicRecord, ConsumerGroupRecord, ConsumerRecord, CurrentRecord};
use crate::protocol::codec::DecodeError;
use crate::protocol::consumer_group_records::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue, ConsumerGroupRecordKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMetadataValue,
    CurrentPartitions, GroupKey, MemberKey, TargetPartitions, decode_value, encode_value,
};
use crate::types::{GroupId, PartitionIndex, TopicId};

/// Encodes the key and value of a consumer group record. Returns `None` for other records.
pub(in super::super) fn encode(record: &Record) -> Option<(Bytes, Option<Bytes>)> {
    let of_group = |group: &GroupId| GroupKey { group: group.to_string() };
    let of_member = |group: &GroupId, member: &MemberId| MemberKey {
        group: group.to_string(),
        member: member.to_string(),
    };
    let (key, value) = match record {
        Record::Group(..) | Record::Offset(..) | Record::Streams(..) => return None,
        Record::Consumers(group, stored) => (
            ConsumerGroupRecordKey::Group(of_group(group)),
            stored.map(|stored| {
                encode_value(&ConsumerGroupMetadataValue {
                    epoch: stored.epoch.get(),
                    metadata_hash: stored.topics_hash,
                })
            }),
        ),
        Record::Consumer(group, member, stored) => (
            ConsumerGroupRecordKey::Member(of_member(group, member)),
            stored.as_ref().map(|stored| encode_value(&member_value(stored))),
        ),
        Record::Targets(group, stored) => (
            ConsumerGroupRecordKey::Targets(of_group(group)),
            stored.map(|stored| encode_value(&stored.to_value())),
        ),
        Record::Target(group, member, stored) => {
            let value = |slots: &BTreeSet<TopicIdPartition>| {
                let topics = by_topic(slots.iter().copied());
                let topics = topics
                    .into_iter()
                    .map(|(topic_id, partitions)| TargetPartitions { topic_id, partitions });
                encode_value(&ConsumerGroupTargetAssignmentMemberValue {
                    topic_partitions: topics.collect(),
                })
            };
            (ConsumerGroupRecordKey::Target(of_member(group, member)), stored.as_ref().map(value))
        }
        Record::Current(group, member, stored) => (
            ConsumerGroupRecordKey::Current(of_member(group, member)),
            stored.as_ref().map(|stored| encode_value(&current_value(stored))),
        ),
    };
    Some((key.encode(), value))
}

/// Decodes a consumer group record. Returns `None` for other records.
pub(in super::super) fn decode(
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<Option<Record>, DecodeError> {
    let Some(key) = ConsumerGroupRecordKey::decode(key)? else { return Ok(None) };
    Ok(Some(match key {
        ConsumerGroupRecordKey::Group(key) => {
            let stored = value.map(decode_value::<ConsumerGroupMetadataValue>).transpose()?;
            let stored = stored.map(|value| ConsumerGroupRecord {
                epoch: generation(value.epoch),
                topics_hash: value.metadata_hash,
            });
            Record::Consumers(key.group.into(), stored)
        }
        ConsumerGroupRecordKey::Member(key) => {
            let stored =
                value.map(decode_value).transpose()?.map(|value| Box::new(member_record(value)));
            Record::Consumer(key.group.into(), MemberId::new(&key.member), stored)
        }
        ConsumerGroupRecordKey::Targets(key) => {
            let stored = value
                .map(decode_value::<ConsumerGroupTargetAssignmentMetadataValue>)
                .transpose()?;
            let stored = stored.map(TargetsRecord::from_value);
            Record::Targets(key.group.into(), stored)
        }
        ConsumerGroupRecordKey::Target(key) => {
            let stored =
                value.map(decode_value::<ConsumerGroupTargetAssignmentMemberValue>).transpose()?;
            let slots = |value: ConsumerGroupTargetAssignmentMemberValue| {
                value
                    .topic_partitions
                    .into_iter()
                    .flat_map(|topic| slots(topic.topic_id, topic.partitions))
                    .collect()
            };
            Record::Target(key.group.into(), MemberId::new(&key.member), stored.map(slots))
        }
        ConsumerGroupRecordKey::Current(key) => {
            let stored = value.map(decode_value).transpose()?.map(current_record);
            Record::Current(key.group.into(), MemberId::new(&key.member), stored)
        }
    }))
}

/// Groups partitions by topic. The input must be sorted.
pub(in super::super) fn by_topic(
    slots: impl Iterator<Item = TopicIdPartition>,
) -> Vec<(TopicId, Vec<i32>)> {
    let mut topics: Vec<(TopicId, Vec<i32>)> = Vec::new();
    for (topic, partition) in slots {
        match topics.last_mut().filter(|(last, _)| *last == topic) {
            Some((_, partitions)) => partitions.push(partition.get()),
            None => topics.push((topic, vec![partition.get()])),
        }
    }
    topics
}

fn slots(topic: TopicId, partitions: Vec<i32>) -> impl Iterator<Item = TopicIdPartition> {
    partitions.into_iter().filter_map(PartitionIndex::new).map(move |partition| (topic, partition))
}

fn generation(number: i32) -> Generation {
    Generation::new(number).unwrap_or_default()
}

fn member_value(stored: &ConsumerRecord) -> ConsumerGroupMemberMetadataValue {
    let protocol =
        |p: &Protocol| ClassicProtocol { name: p.name.to_string(), metadata: p.metadata.clone() };
    ConsumerGroupMemberMetadataValue {
        instance_id: stored.instance.as_ref().map(InstanceId::to_string),
        rack_id: stored.rack.as_deref().map(str::to_owned),
        client_id: stored.client_id.to_string(),
        client_host: stored.client_host.to_string(),
        subscribed_topic_names: stored.topics.clone(),
        // Kafka stores the empty string if there is no regex.
        subscribed_topic_regex: Some(stored.pattern.clone().unwrap_or_default()),
        rebalance_timeout_ms: stored.rebalance_timeout_ms,
        server_assignor: stored.assignor.map(|assignor| assignor.name().to_owned()),
        classic_member_metadata: stored.classic.as_ref().map(|classic| ClassicMemberMetadata {
            session_timeout_ms: i32::try_from(classic.session_timeout_ms).unwrap_or(i32::MAX),
            supported_protocols: classic.protocols.iter().map(protocol).collect(),
        }),
    }
}

fn member_record(value: ConsumerGroupMemberMetadataValue) -> ConsumerRecord {
    let protocol = |p: ClassicProtocol| Protocol {
        name: p.name.into(),
        metadata: Bytes::copy_from_slice(&p.metadata),
    };
    let mut topics = value.subscribed_topic_names;
    topics.sort();
    ConsumerRecord {
        instance: value.instance_id.as_deref().map(InstanceId::new),
        rack: value.rack_id.map(Into::into),
        client_id: value.client_id.into(),
        client_host: value.client_host.into(),
        topics,
        pattern: value.subscribed_topic_regex.filter(|pattern| !pattern.is_empty()),
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        assignor: value.server_assignor.as_deref().and_then(Assignor::of),
        classic: value.classic_member_metadata.map(|classic| ClassicRecord {
            session_timeout_ms: u64::try_from(classic.session_timeout_ms).unwrap_or_default(),
            protocols: classic.supported_protocols.into_iter().map(protocol).collect(),
        }),
    }
}

fn current_value(stored: &CurrentRecord) -> ConsumerGroupCurrentMemberAssignmentValue {
    let partitions = |slots: &BTreeMap<TopicIdPartition, Generation>| {
        let mut epochs = slots.values();
        let topics = by_topic(slots.keys().copied()).into_iter().map(|(topic_id, partitions)| {
            let assignment_epochs =
                epochs.by_ref().take(partitions.len()).map(|epoch| epoch.get()).collect();
            CurrentPartitions { topic_id, partitions, assignment_epochs }
        });
        topics.collect()
    };
    let (member_epoch, previous_member_epoch) = stored.stored_epochs();
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch,
        previous_member_epoch,
        state: stored.state.number(),
        assigned_partitions: partitions(&stored.assigned),
        partitions_pending_revocation: partitions(&stored.revoking),
    }
}

fn current_record(value: ConsumerGroupCurrentMemberAssignmentValue) -> CurrentRecord {
    let current =
        CurrentRecord::from_stored(value.member_epoch, value.previous_member_epoch, value.state);
    let epoch = current.epoch;
    let partitions = |topics: Vec<CurrentPartitions>| {
        let mut assigned = BTreeMap::new();
        for topic in topics {
            // Kafka wrote no epochs before 4.3.
            let epochs =
                topic.assignment_epochs.into_iter().map(generation).chain(std::iter::repeat(epoch));
            assigned.extend(slots(topic.topic_id, topic.partitions).zip(epochs));
        }
        assigned
    };
    CurrentRecord {
        assigned: partitions(value.assigned_partitions),
        revoking: partitions(value.partitions_pending_revocation),
        ..current
    }
}
