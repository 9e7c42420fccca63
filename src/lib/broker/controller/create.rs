//! Decides CreateTopics and CreatePartitions. The rules follow Kafka's `ReplicationControlManager`.

use std::collections::BTreeMap;

use crate::config::{self, BrokerConfig, Layers, Scope, Settings, TopicConfig};
use crate::types::{
    BrokerId, DEFAULT_REPLICATION_FACTOR, PartitionIndex, Placement, TopicId, TopicName, limits,
};

use super::capacity::Capacity;
use super::command::{Assignment, NewPartitions, NewTopic, Replication, Resource};
use super::decide::{DecisionContext, reject_duplicates};
use super::error::ControllerError;
use super::image::{ClusterImage, Partition, Topic};
use super::record::Record;
use super::reply::{Created, PartitionsAdded};

impl NewTopic {
    /// Returns the parameters for a topic that is created automatically.
    ///
    /// Ordinary topics get the broker's defaults. Internal topics are compacted, have their own
    /// segment size, and have their replication factor capped at the cluster size.
    pub fn on_demand(name: &str, config: &BrokerConfig) -> NewTopic {
        let (partitions, replicas, segment_bytes) = match name {
            "__consumer_offsets" => (
                config.offsets_topic_partitions,
                config.offsets_topic_replication,
                config.offsets_topic_segment_bytes,
            ),
            "__transaction_state" => (
                config.transactions_topic_partitions,
                config.transactions_topic_replication,
                config.transactions_topic_segment_bytes,
            ),
            _ => {
                return NewTopic {
                    name: name.to_owned(),
                    partitions: None,
                    replication: Replication::Default,
                    assignments: Vec::new(),
                    settings: Vec::new(),
                    sending: None,
                };
            }
        };

        let setting = |name: &str, value: &str| (name.to_owned(), Some(value.to_owned()));
        let segment_bytes = segment_bytes.max(1 << 20).to_string();
        let mut settings = vec![
            setting("cleanup.policy", "compact"),
            setting("compression.type", "producer"),
            setting("segment.bytes", &segment_bytes),
        ];
        if name == "__transaction_state" {
            // The outcome of a transaction must never depend on a single disk, whatever the
            // defaults for other topics are.
            settings.push(setting(
                "min.insync.replicas",
                &config.transactions_topic_min_isr.to_string(),
            ));
            settings.push(setting("unclean.leader.election.enable", "false"));
        }
        NewTopic {
            name: name.to_owned(),
            partitions: Some(partitions),
            replication: Replication::AtMost(replicas),
            assignments: Vec::new(),
            settings,
            sending: None,
        }
    }
}

/// Decides CreateTopics.
pub(super) fn topics(
    image: &ClusterImage,
    topics: &[NewTopic],
    cx: &mut DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Vec<(String, Result<Created, ControllerError>)> {
    let requested = topics
        .iter()
        .fold(0usize, |sum, topic| sum.saturating_add(requested_partitions(topic, cx.config)));
    let mut placement = image.placement();
    let mut capacity = Capacity::of(image);
    // The names that this request has created, by their lower case.
    let mut spellings: BTreeMap<String, String> = BTreeMap::new();

    let distinct = reject_duplicates(
        topics,
        |topic| topic.name.clone(),
        |topic| format!("Topic '{}'", topic.name),
    );
    let mut results = Vec::with_capacity(distinct.len());
    for (name, topic) in distinct {
        let other = if cx.folds_case { other_spelling(image, &spellings, &name) } else { None };
        let created = match (topic, other) {
            (Err(error), _) => Err(error),
            _ if requested > limits::PARTITIONS_PER_REQUEST_MAX => {
                Err(ControllerError::TooManyPartitions { requested })
            }
            (Ok(_), Some(other)) => {
                Err(ControllerError::SameDirectories { name: name.clone(), other })
            }
            (Ok(topic), None) => {
                create_topic(image, topic, &mut placement, &mut capacity, cx, records)
            }
        };
        if created.is_ok() && cx.folds_case {
            spellings.insert(name.to_ascii_lowercase(), name.clone());
        }
        results.push((name, created));
    }
    results
}

/// Returns a topic whose name differs from the new `name` only in case.
fn other_spelling(
    image: &ClusterImage,
    created: &BTreeMap<String, String>,
    name: &str,
) -> Option<String> {
    if image.topic(name).is_some() {
        return None;
    }
    let existing = image.names_like(name).find(|other| other.as_str().eq_ignore_ascii_case(name));
    existing.map(TopicName::to_string).or_else(|| created.get(&name.to_ascii_lowercase()).cloned())
}

fn requested_partitions(topic: &NewTopic, config: &BrokerConfig) -> usize {
    let count = topic.partitions.unwrap_or(config.num_partitions);
    if topic.assignments.is_empty() {
        usize::try_from(count).unwrap_or(0)
    } else {
        topic.assignments.len()
    }
}

fn create_topic(
    image: &ClusterImage,
    topic: &NewTopic,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
    cx: &mut DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<Created, ControllerError> {
    if let Some(existing) = image.topic(&topic.name)
        && let Some(sending) = topic.sending
        && sending.has_created(existing.id)
    {
        return Ok(already_created(existing));
    }

    let name = validate_name(image, &topic.name)?;
    let mut settings = validate_configs(image, topic, cx)?;

    let placed =
        capacity.for_topic(&name, |capacity| assign_topic(topic, placement, capacity, cx))?;
    if let (Replication::AtMost(wanted), Some(replicas)) = (topic.replication, placed.first())
        && replicas.len() < usize::try_from(wanted).unwrap_or(0)
    {
        lower_min_isr(&mut settings, replicas.len());
    }
    let partitions = new_partitions(image, 0, &placed, placement)?;

    // Nothing can fail from here on, so a rejected topic leaves no records.
    let id = choose_topic_id(image, topic, &name, cx);
    records.push(Record::Topic { name, id });
    for (index, partition) in partitions {
        records.push(Record::Partition { topic: id, index, partition });
    }
    for (name, value) in &settings {
        records.push(Record::TopicSetting {
            topic: id,
            name: name.clone(),
            value: Some(value.clone()),
        });
    }

    let partitions_count =
        i32::try_from(placed.len()).expect("at most PARTITIONS_PER_REQUEST_MAX are made at once");
    let replicas_count = i16::try_from(placed.first().map_or(0, Vec::len)).unwrap_or(i16::MAX);
    Ok(Created { id, partitions_count, replicas_count, settings })
}

/// Chooses the replicas of a new topic, or checks the client's assignment, and reserves them.
fn assign_topic(
    topic: &NewTopic,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
    cx: &DecisionContext<'_>,
) -> Result<Vec<Vec<BrokerId>>, ControllerError> {
    if topic.assignments.is_empty() {
        return place_new(topic, placement, capacity, cx);
    }
    let placed = check_assignments(topic, placement)?;
    capacity.reserve(placed.iter().flatten().copied())?;
    Ok(placed)
}

/// Returns the id of a new topic.
fn choose_topic_id(
    image: &ClusterImage,
    topic: &NewTopic,
    name: &TopicName,
    cx: &mut DecisionContext<'_>,
) -> TopicId {
    // Open clients still use the id of a topic that a reset or restore removed.
    let reserved_ids = &image.annotations().reserved_topic_ids;
    if let Some((id, _)) = reserved_ids.iter().find(|(_, reserved)| reserved == name) {
        return *id;
    }
    match topic.sending {
        // A retry of the request recognizes its own topic by this id.
        Some(sending) => sending.topic_id(),
        None => (cx.new_id)(),
    }
}

/// Lowers `min.insync.replicas` for a topic with a capped replication factor. With two replicas,
/// every write would otherwise need both.
fn lower_min_isr(settings: &mut Settings, replicas_count: usize) {
    if let Some(min) = settings.get_mut("min.insync.replicas") {
        *min = min_isr_with_spare(min.parse().unwrap_or(usize::MAX), replicas_count).to_string();
    }
}

/// Lowers a `min.insync.replicas` so that one replica may be offline.
pub(super) fn min_isr_with_spare(configured: usize, replicas_count: usize) -> usize {
    configured.min(replicas_count.saturating_sub(1).max(1))
}

/// Returns the result for a topic that an earlier attempt of the same request created.
fn already_created(topic: &Topic) -> Created {
    let replicas_count = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
    Created {
        id: topic.id,
        partitions_count: topic.partitions_count(),
        replicas_count: i16::try_from(replicas_count).unwrap_or(i16::MAX),
        settings: topic.settings.clone(),
    }
}

/// Returns the initial states of consecutive partitions, starting at `first_index`.
fn new_partitions(
    image: &ClusterImage,
    first_index: i32,
    placed: &[Vec<BrokerId>],
    placement: &Placement<'_>,
) -> Result<Vec<(PartitionIndex, Partition)>, ControllerError> {
    (first_index..)
        .zip(placed)
        .map(|(index, replicas)| new_partition(image, index, replicas, placement))
        .collect()
}

/// Returns the initial state of a partition. All active replicas are in the ISR, because the log is
/// empty.
fn new_partition(
    image: &ClusterImage,
    index: i32,
    replicas: &[BrokerId],
    placement: &Placement<'_>,
) -> Result<(PartitionIndex, Partition), ControllerError> {
    let isr: Vec<BrokerId> =
        replicas.iter().copied().filter(|id| placement.is_active(*id)).collect();
    let leader = Some(*isr.first().ok_or(ControllerError::NoActiveReplica { partition: index })?);
    let index = PartitionIndex::new(index).expect("counted from 0");
    Ok((
        index,
        Partition {
            replicas: replicas.to_vec(),
            isr,
            leader,
            leader_epoch: image.annotations().restore_epoch,
            ..Partition::default()
        },
    ))
}

fn validate_name(image: &ClusterImage, name: &str) -> Result<TopicName, ControllerError> {
    let valid = TopicName::new(name)?;
    if name == "__cluster_metadata" {
        return Err(ControllerError::Reserved { name: name.to_owned() });
    }
    if image.topic(name).is_some() {
        return Err(ControllerError::Exists { name: name.to_owned() });
    }

    let metric_name = name.replace('.', "_");
    let collides = |other: &&TopicName| other.as_str().replace('.', "_") == metric_name;
    if let Some(other) = image.names_like(name).find(collides) {
        return Err(ControllerError::Collision { name: name.to_owned(), other: other.clone() });
    }
    Ok(valid)
}

fn validate_configs(
    image: &ClusterImage,
    topic: &NewTopic,
    cx: &DecisionContext<'_>,
) -> Result<Settings, ControllerError> {
    let mut settings = Settings::new();
    for (name, value) in &topic.settings {
        let value =
            value.as_ref().ok_or_else(|| ControllerError::NullSetting { name: name.clone() })?;
        config::check(Scope::Topic, name, value)?;
        settings.insert(name.clone(), value.clone());
    }
    check_consistency(image, &settings, cx)?;
    Ok(settings)
}

/// Checks that a topic's configs are consistent with each other.
pub(super) fn check_consistency(
    image: &ClusterImage,
    settings: &Settings,
    cx: &DecisionContext<'_>,
) -> Result<(), ControllerError> {
    let none = Settings::new();
    let layers =
        Layers { node: &none, cluster: image.settings(&Resource::Cluster), fixed: cx.fixed };
    Ok(TopicConfig::read(&layers, settings).check()?)
}

fn place_new(
    topic: &NewTopic,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
    cx: &DecisionContext<'_>,
) -> Result<Vec<Vec<BrokerId>>, ControllerError> {
    // Count fenced and expected brokers too, so that a temporary outage does not lower the
    // replication factor.
    let nodes = placement.nodes_count() - capacity.cordoned_count();
    let size = i16::try_from(nodes.saturating_add(cx.coming_count).max(1)).unwrap_or(i16::MAX);
    let requested_factor = match topic.replication {
        Replication::Default => {
            cx.config.default_replication_factor.unwrap_or(DEFAULT_REPLICATION_FACTOR.min(size))
        }
        Replication::Exactly(count) => count,
        Replication::AtMost(count) => count.min(size),
    };
    let replicas_count = usize::try_from(requested_factor)
        .ok()
        .filter(|n| *n >= 1)
        .ok_or(ControllerError::ReplicationNotPositive)?;
    let count = topic.partitions.unwrap_or(cx.config.num_partitions);
    if count < 1 {
        return Err(ControllerError::PartitionsNotPositive);
    }

    placement.begin_topic(std::iter::empty());
    place_many(usize::try_from(count).unwrap_or(0), replicas_count, placement, capacity)
}

/// Chooses and reserves the replicas of `partitions_count` new partitions.
fn place_many(
    partitions_count: usize,
    replicas_count: usize,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
) -> Result<Vec<Vec<BrokerId>>, ControllerError> {
    let mut placed = Vec::new();
    for _ in 0..partitions_count {
        let replicas = place(replicas_count, placement, capacity)?;
        placed.push(replicas);
    }
    Ok(placed)
}

/// Chooses a partition's replicas, avoiding brokers that are cordoned or at their replica limit. If
/// too few others are left, the error names a full one.
fn place(
    replicas_count: usize,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
) -> Result<Vec<BrokerId>, ControllerError> {
    let requested = i16::try_from(replicas_count).unwrap_or(i16::MAX);
    let mut placed = placement.extend(&[], &[], replicas_count, |id| capacity.has_space(id));
    if placed.is_none() {
        placed = placement.extend(&[], &[], replicas_count, |id| !capacity.is_cordoned(id));
    }
    let nodes = placement.nodes_count() - capacity.cordoned_count();
    let replicas = placed.ok_or(ControllerError::TooFewNodes { requested, nodes })?;
    capacity.reserve(replicas.iter().copied())?;
    Ok(replicas)
}

fn check_assignments(
    topic: &NewTopic,
    placement: &Placement<'_>,
) -> Result<Vec<Vec<BrokerId>>, ControllerError> {
    if topic.replication != Replication::Default {
        return Err(ControllerError::CountAndAssignment { what: "Replication factor" });
    }
    if topic.partitions.is_some() {
        return Err(ControllerError::CountAndAssignment { what: "Number of partitions" });
    }

    let mut rows: Vec<&Assignment> = topic.assignments.iter().collect();
    rows.sort_by_key(|row| row.partition);
    if !rows.iter().map(|row| row.partition).eq((0..).take(rows.len())) {
        let why = "partitions should be a consecutive 0-based integer sequence, each named once"
            .to_owned();
        return Err(ControllerError::BadAssignment { why });
    }

    let placed = rows
        .iter()
        .map(|row| check_replicas(&row.replicas, None, placement))
        .collect::<Result<Vec<_>, _>>()?;
    let same_len =
        placed.iter().all(|replicas| Some(replicas.len()) == placed.first().map(Vec::len));
    if !same_len {
        return Err(ControllerError::BadAssignment {
            why: "all partitions should have the same number of replicas".to_owned(),
        });
    }
    Ok(placed)
}

/// Checks the replicas that a client chose for one partition.
pub(super) fn check_replicas(
    replicas: &[i32],
    count: Option<usize>,
    placement: &Placement<'_>,
) -> Result<Vec<BrokerId>, ControllerError> {
    let reject = |why: String| Err(ControllerError::BadAssignment { why });
    if replicas.is_empty() {
        return reject(
            "The manual partition assignment includes an empty replica list.".to_owned(),
        );
    }

    let mut placed = Vec::with_capacity(replicas.len());
    for id in replicas {
        let Some(id) = BrokerId::new(*id).filter(|id| placement.has(*id)) else {
            return reject(format!(
                "The manual partition assignment includes broker {id}, but no such broker is \
                 registered."
            ));
        };
        if placed.contains(&id) {
            return reject(format!(
                "The manual partition assignment includes the broker {id} more than once."
            ));
        }
        placed.push(id);
    }

    match count {
        Some(count) if count != placed.len() => reject(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is \
             not consistent with previous partitions, which have {count} replica(s).",
            placed.len()
        )),
        Some(_) | None => Ok(placed),
    }
}

/// Decides CreatePartitions.
pub(super) fn partitions(
    image: &ClusterImage,
    topics: &[NewPartitions],
    records: &mut Vec<Record>,
) -> Vec<(String, Result<PartitionsAdded, ControllerError>)> {
    let mut placement = image.placement();
    let mut capacity = Capacity::of(image);
    let mut added_count = 0;

    let distinct = reject_duplicates(
        topics,
        |topic| topic.topic.clone(),
        |topic| format!("Topic '{}'", topic.topic),
    );
    let mut results = Vec::with_capacity(distinct.len());
    for (name, request) in distinct {
        let added = match request {
            Ok(request) => add_partitions(
                image,
                request,
                &mut placement,
                &mut capacity,
                &mut added_count,
                records,
            ),
            Err(error) => Err(error),
        };
        results.push((name, added));
    }
    results
}

fn add_partitions(
    image: &ClusterImage,
    request: &NewPartitions,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
    added_count: &mut usize,
    records: &mut Vec<Record>,
) -> Result<PartitionsAdded, ControllerError> {
    let topic = image
        .topic(&request.topic)
        .ok_or_else(|| ControllerError::UnknownTopic { name: request.topic.clone() })?;
    let current_count = topic.partitions_count();
    if request.count <= current_count {
        return Err(ControllerError::NoIncrease {
            topic: request.topic.clone(),
            now: current_count,
            requested: request.count,
        });
    }
    if topic.name.is_internal() {
        return Err(ControllerError::FixedPartitions { name: request.topic.clone() });
    }
    let new_count = usize::try_from(request.count - current_count).unwrap_or(usize::MAX);
    let requested = added_count.saturating_add(new_count);
    if requested > limits::PARTITIONS_PER_REQUEST_MAX {
        return Err(ControllerError::TooManyPartitions { requested });
    }

    let assignments = request.assignments.as_deref();
    let placed = capacity.for_topic(&topic.name, |capacity| {
        assign_added_partitions(topic, new_count, assignments, placement, capacity)
    })?;
    let partitions = new_partitions(image, current_count, &placed, placement)?;

    *added_count = requested;
    for (index, partition) in partitions {
        records.push(Record::Partition { topic: topic.id, index, partition });
    }
    Ok(PartitionsAdded { partitions_count: request.count })
}

/// Chooses the replicas of added partitions, or checks the client's assignment, and reserves them.
fn assign_added_partitions(
    topic: &Topic,
    new_count: usize,
    assignments: Option<&[Vec<i32>]>,
    placement: &mut Placement<'_>,
    capacity: &mut Capacity,
) -> Result<Vec<Vec<BrokerId>>, ControllerError> {
    // During a reassignment, use the replication factor that it leads to.
    let replicas_count = match topic.partitions.first() {
        Some(partition) => partition.replicas.len() - partition.removing.len(),
        None => 1,
    };
    let Some(rows) = assignments else {
        let preferred_leaders =
            topic.partitions.iter().filter_map(|partition| partition.replicas.first().copied());
        placement.begin_topic(preferred_leaders);
        return place_many(new_count, replicas_count, placement, capacity);
    };

    if rows.len() != new_count {
        let why = format!(
            "Attempted to add {new_count} additional partition(s), but only {} assignment(s) were \
             specified.",
            rows.len()
        );
        return Err(ControllerError::BadAssignment { why });
    }
    let placed = rows
        .iter()
        .map(|row| check_replicas(row, Some(replicas_count), placement))
        .collect::<Result<Vec<_>, _>>()?;
    capacity.reserve(placed.iter().flatten().copied())?;
    Ok(placed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_state_topic_requires_two_in_sync_replicas() {
        let set = |topic: &str, name: &str| {
            let settings = NewTopic::on_demand(topic, &BrokerConfig::default()).settings;
            settings.into_iter().find(|(key, _)| key == name).and_then(|(_, value)| value)
        };
        assert_eq!(set("__transaction_state", "min.insync.replicas").as_deref(), Some("2"));
        assert_eq!(
            set("__transaction_state", "unclean.leader.election.enable").as_deref(),
            Some("false")
        );
        assert_eq!(set("__consumer_offsets", "min.insync.replicas"), None);
    }

    #[test]
    fn min_isr_of_a_small_cluster_tolerates_one_offline_replica() {
        for (replicas_count, min) in [(1, "1"), (2, "1"), (3, "2"), (4, "2")] {
            let mut settings = Settings::from([("min.insync.replicas".to_owned(), "2".to_owned())]);
            lower_min_isr(&mut settings, replicas_count);
            assert_eq!(settings["min.insync.replicas"], min, "of {replicas_count}");
        }
        let mut none = Settings::new();
        lower_min_isr(&mut none, 1);
        assert!(none.is_empty());
    }
}
