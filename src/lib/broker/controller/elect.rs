//! Decides requested leader elections, automatic leader balancing, and the changes that follow a
//! new `min.insync.replicas`.
//!
//! The rules follow `electLeaders` and `maybeBalancePartitionLeaders` in Kafka's
//! `ReplicationControlManager`.

use std::collections::BTreeMap;

use crate::types::{BrokerId, PartitionIndex, TopicId, limits};

use super::annotations::Annotation;
use super::change::{Elector, PartitionChange};
use super::command::{Election, Resource};
use super::decide::DecisionContext;
use super::error::ControllerError;
use super::image::{ClusterImage, Partition, Topic};
use super::record::Record;
use super::reply::Elected;
use super::unclean::{LogReports, may_discard_records};

pub(super) type ReportsByPartition<'a> = BTreeMap<(TopicId, PartitionIndex), &'a LogReports>;

/// Decides ElectLeaders. Only unclean elections use `reports`.
pub(super) fn leaders(
    image: &ClusterImage,
    election: Election,
    partitions: Option<&[(String, i32)]>,
    reports: &ReportsByPartition<'_>,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Vec<((String, i32), Result<Elected, ControllerError>)> {
    let elector = Elector::new(image, cx);
    let no_reports = LogReports::new();
    let mut elect_one = |topic: &str, partition: i32| {
        let found = image.topic(topic).and_then(|topic| {
            let index = PartitionIndex::new(partition)?;
            Some((topic, index, topic.partition(index)?))
        });
        let (topic, index, current) = found.ok_or_else(|| ControllerError::UnknownPartition {
            topic: topic.to_owned(),
            partition,
        })?;
        let reports = reports.get(&(topic.id, index)).copied().unwrap_or(&no_reports);
        let partition = elect(&elector, topic, current, election, reports)?;
        if election == Election::Unclean && may_discard_records(current, reports) {
            records.push(
                Annotation::UncleanEpoch(topic.id, index, partition.leader_epoch).to_record(),
            );
        }
        records.push(Record::Partition { topic: topic.id, index, partition });
        Ok(Elected)
    };

    let mut results = Vec::new();
    if let Some(named) = partitions {
        for (topic, partition) in named {
            let result = elect_one(topic, *partition);
            results.push(((topic.clone(), *partition), result));
        }
        return results;
    }
    for topic in image.topics() {
        for partition in 0..topic.partitions_count() {
            let result = elect_one(topic.name.as_str(), partition);
            if result != Err(ControllerError::ElectionNotNeeded) {
                results.push(((topic.name.to_string(), partition), result));
            }
        }
    }
    results
}

fn elect(
    elector: &Elector<'_>,
    topic: &Topic,
    current: &Partition,
    election: Election,
    reports: &LogReports,
) -> Result<Partition, ControllerError> {
    let (next, error) = match election {
        Election::Preferred
            if current.leader.is_some() && current.leader == current.replicas.first().copied() =>
        {
            return Err(ControllerError::ElectionNotNeeded);
        }
        Election::Unclean if current.leader.is_some() => {
            return Err(ControllerError::ElectionNotNeeded);
        }
        Election::Preferred => (
            PartitionChange::new(current).elect_preferred(),
            ControllerError::PreferredNotAvailable,
        ),
        Election::Unclean => (
            PartitionChange::new(current).allow_unclean(reports),
            ControllerError::NoEligibleLeader,
        ),
    };
    next.build(elector, elector.config_of(topic)).ok_or(error)
}

/// Decides BalanceLeaders and returns the number of changed partitions, which is at most
/// `ELECTIONS_PER_BALANCE_MAX`.
///
/// A broker gets leadership back if others lead more than 10 % of the partitions for which it is
/// the preferred leader. That is the default of `leader.imbalance.per.broker.percentage`.
pub(super) fn balance(
    image: &ClusterImage,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> usize {
    const MISSED_PERCENT_MAX: usize = 10;
    let mut counts: BTreeMap<BrokerId, (usize, usize)> = BTreeMap::new();
    for partition in image.topics().flat_map(|topic| &topic.partitions) {
        if let Some(preferred) = partition.replicas.first() {
            let (preferring, missed) = counts.entry(*preferred).or_default();
            *preferring += 1;
            *missed += usize::from(partition.leader != Some(*preferred));
        }
    }
    counts.retain(|_, (preferring, missed)| *missed * 100 > *preferring * MISSED_PERCENT_MAX);

    let elector = Elector::new(image, cx);
    let mut moved_count = 0;
    elector.change_partitions(image.partitions(), records, |partition| {
        let preferred = partition.replicas.first().filter(|id| {
            partition.leader != Some(**id)
                && counts.contains_key(id)
                && partition.isr.contains(id)
                && elector.is_active(**id)
        });
        if preferred.is_none() || moved_count >= limits::ELECTIONS_PER_BALANCE_MAX {
            return None;
        }
        moved_count += 1;
        Some(PartitionChange::new(partition).elect_preferred())
    })
}

/// Re-evaluates partitions if `records` change `min.insync.replicas`, including the static value
/// that a broker registers with.
///
/// A lower minimum can clear the eligible leader replicas (ELR): once the ISR is large enough to
/// commit records, they no longer have all committed records.
pub(super) fn after_config_change(
    image: &ClusterImage,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let affects_elections = |record: &Record| match record {
        Record::TopicSetting { name, .. }
        | Record::Setting { resource: Resource::Cluster, name, .. } => {
            name == "min.insync.replicas"
        }
        Record::Broker(broker) => {
            let before = image.broker(broker.id);
            before.and_then(|before| before.min_in_sync) != broker.min_in_sync
                || before.is_some_and(|it| it.has_default_min_isr != broker.has_default_min_isr)
        }
        _ => false,
    };
    if !records.iter().any(affects_elections) {
        return;
    }

    let after = image.after(records);
    let elector = Elector::new(&after, cx);
    elector.change_partitions(after.unsettled_partitions(), records, |partition| {
        partition.depends_on_min_isr().then(|| PartitionChange::new(partition))
    });
}
