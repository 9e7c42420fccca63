//! Turns a command and the current image into metadata records and a reply, without changing the
//! image.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::{BrokerConfig, Settings};
use crate::types::{ProducerId, TopicId, Uuid, limits};

use super::command::{Command, TopicKey};
use super::contacts::Contacts;
use super::error::ControllerError;
use super::image::ClusterImage;
use super::record::Record;
use super::reply::{Removed, Reply};
use super::unclean::UncleanElection;
use super::{access, brokers, configs, create, elect, internal_topics, isr, logs, reassign};

/// A cluster's first block of producer ids is chosen from this many, which keeps ids at a readable
/// nine digits.
const FIRST_BLOCKS_COUNT: i64 = 1_000_000;

/// The inputs to a decision other than the image and the command.
pub struct DecisionContext<'a> {
    /// The controller node's config, which supplies the defaults for new topics.
    pub config: &'a BrokerConfig,
    /// The controller node's static config, which supplies the defaults for topic configs.
    pub fixed: &'a Settings,
    /// The index that the records will have in the metadata log. It becomes the epoch of a
    /// registering broker.
    pub next_index: u64,
    /// Generates the id of a new topic.
    pub new_id: &'a mut dyn FnMut() -> TopicId,
    /// The number of brokers that are expected but have not registered yet.
    pub coming_count: usize,
    /// Whether the controller's log dir is on a case-insensitive file system. The other brokers are
    /// assumed to be alike.
    pub folds_case: bool,
}

/// The result of deciding a command.
#[derive(Debug)]
pub struct Decision {
    /// The records to commit. Empty if nothing changes.
    pub records: Vec<Record>,
    /// The reply to send once the records are committed.
    pub reply: Reply,
}

/// Returns the first records of a new cluster.
///
/// Producer ids start at a block chosen by `random`, because a producer can outlive a deleted
/// cluster. If the next cluster gave its id to another producer, their batches would be taken for
/// duplicates and acknowledged without being written.
pub fn first_records(id: Uuid, random: Uuid) -> [Record; 2] {
    let [a, b, c, d, ..] = random.to_bytes();
    let block = i64::from(u32::from_be_bytes([a, b, c, d])) % FIRST_BLOCKS_COUNT;
    [
        Record::Cluster { id },
        Record::ProducerIds {
            next: ProducerId::new(block * limits::PRODUCER_IDS_PER_BLOCK).expect("not negative"),
        },
    ]
}

/// Validates a command against `image`, and returns the records that carry it out together with the
/// reply.
pub fn decide(image: &ClusterImage, command: &Command, cx: &mut DecisionContext<'_>) -> Decision {
    let mut decision = decide_with_contacts(image, command, cx, &Contacts::assumed(image));
    if !decision.records.is_empty() {
        let elected = UncleanElection::without_reports(&image.after(&decision.records), cx);
        decision.records.extend(elected);
    }
    decision
}

/// Like [`decide`], for a controller that knows which brokers it can reach. It leaves the elections
/// from outside the ISR and ELR to the caller, which first asks the replicas for their logs.
pub(crate) fn decide_with_contacts(
    image: &ClusterImage,
    command: &Command,
    cx: &mut DecisionContext<'_>,
    contacts: &Contacts,
) -> Decision {
    let mut records = Vec::new();
    let reply = match command {
        Command::RegisterBroker(registration) => {
            let registered = brokers::register(image, registration, cx, &mut records);
            elect::after_config_change(image, cx, &mut records);
            Reply::Registered(registered)
        }
        Command::UnfenceBroker(broker_ref) => {
            let unfenced = brokers::unfence(image, *broker_ref, contacts, cx, &mut records);
            elect::after_config_change(image, cx, &mut records);
            Reply::Broker(unfenced)
        }
        Command::FenceBroker(broker_ref) => {
            Reply::Broker(brokers::fence(image, *broker_ref, contacts, cx, &mut records))
        }
        Command::BeginShutdown(broker_ref) => {
            Reply::Broker(brokers::begin_shutdown(image, *broker_ref, contacts, cx, &mut records))
        }
        Command::EndShutdown(broker_ref) => {
            Reply::Broker(brokers::end_shutdown(image, *broker_ref, cx, &mut records))
        }
        Command::UnregisterBroker { broker } => {
            Reply::Broker(brokers::unregister(image, *broker, cx, &mut records))
        }
        Command::AlterPartitions { from, changes } => {
            let altered = isr::alter(image, *from, changes, cx, &mut records);
            internal_topics::raise_min_isr(image, cx, &mut records);
            elect::after_config_change(image, cx, &mut records);
            Reply::PartitionsAltered(altered)
        }
        Command::Reassign { partitions, replication_may_change } => Reply::Reassigned(
            reassign::partitions(image, partitions, *replication_may_change, cx, &mut records),
        ),
        Command::Confirm | Command::Barrier => Reply::Broker(Ok(())),
        Command::BalanceLeaders => {
            Reply::Balanced { moved_count: elect::balance(image, cx, &mut records) }
        }
        Command::CreateTopics { topics, .. } => {
            Reply::Created(create::topics(image, topics, cx, &mut records))
        }
        Command::DeleteTopics { topics, by_operator } => Reply::Deleted(delete(
            image,
            topics,
            *by_operator || cx.config.delete_topics,
            &mut records,
        )),
        Command::CreatePartitions { topics, .. } => {
            Reply::Grown(create::partitions(image, topics, &mut records))
        }
        Command::AlterConfigs { changes, .. } => {
            let altered = configs::alter(image, changes, cx, &mut records);
            internal_topics::raise_replication_if_uncordoned(image, cx, &mut records);
            internal_topics::raise_min_isr(image, cx, &mut records);
            elect::after_config_change(image, cx, &mut records);
            Reply::Altered(altered)
        }
        Command::ElectLeaders { election, partitions } => Reply::Elected(elect::leaders(
            image,
            *election,
            partitions.as_deref(),
            &BTreeMap::new(),
            cx,
            &mut records,
        )),
        Command::AllocateProducerIds => {
            let first = image.producer_id_next();
            let next =
                first.get().checked_add(limits::PRODUCER_IDS_PER_BLOCK).and_then(ProducerId::new);
            records.push(Record::ProducerIds {
                next: next.expect("2^63 producer ids are never given out"),
            });
            Reply::ProducerIds { first }
        }
        Command::AlterCredentials { changes, is_retry } => {
            Reply::CredentialsAltered(access::credentials(image, changes, *is_retry, &mut records))
        }
        Command::CreateFirstUser(changes) => {
            let changes = if image.access().credentials.is_empty() { &changes[..] } else { &[] };
            Reply::CredentialsAltered(access::credentials(image, changes, false, &mut records))
        }
        Command::AlterQuotas { changes, .. } => {
            access::quotas(image, changes, &mut records);
            Reply::QuotasAltered
        }
        Command::CreateAcls(acls) => {
            access::create_acls(image, acls, &mut records);
            Reply::AclsCreated
        }
        Command::DeleteAcls(filters) => {
            Reply::AclsDeleted(access::delete_acls(image, filters, &mut records))
        }
        Command::Annotate(annotation) => {
            records.push(annotation.to_record());
            Reply::Broker(Ok(()))
        }
        Command::RecoverLogs(broker, epochs) => {
            logs::recover(image, *broker, epochs, &mut records);
            Reply::Broker(Ok(()))
        }
        Command::RecordTrims(trims) => {
            Reply::Broker(logs::record_trims(image, trims, &mut records))
        }
        Command::ElectUncleanly(election) => return election.decide(image, cx),
    };

    if is_validation(command) {
        records.clear();
    }
    Decision { records, reply }
}

fn is_validation(command: &Command) -> bool {
    match command {
        Command::CreateTopics { validate_only, .. }
        | Command::CreatePartitions { validate_only, .. }
        | Command::AlterConfigs { validate_only, .. }
        | Command::AlterQuotas { validate_only, .. } => *validate_only,
        Command::RegisterBroker(_)
        | Command::UnfenceBroker(_)
        | Command::FenceBroker(_)
        | Command::BeginShutdown(_)
        | Command::EndShutdown(_)
        | Command::UnregisterBroker { .. }
        | Command::AlterPartitions { .. }
        | Command::Reassign { .. }
        | Command::BalanceLeaders
        | Command::Confirm
        | Command::DeleteTopics { .. }
        | Command::ElectLeaders { .. }
        | Command::AllocateProducerIds
        | Command::AlterCredentials { .. }
        | Command::CreateFirstUser(_)
        | Command::CreateAcls(_)
        | Command::DeleteAcls(_)
        | Command::Annotate(_)
        | Command::RecoverLogs(..)
        | Command::RecordTrims(_)
        | Command::Barrier
        | Command::ElectUncleanly(_) => false,
    }
}

fn delete(
    image: &ClusterImage,
    keys: &[TopicKey],
    enabled: bool,
    records: &mut Vec<Record>,
) -> Vec<(TopicKey, Result<Removed, ControllerError>)> {
    let named: BTreeSet<&TopicKey> = keys.iter().collect();
    let is_named_both_ways = |topic: &Removed| {
        named.contains(&TopicKey::Id(topic.id))
            && named.contains(&TopicKey::Name(topic.name.to_string()))
    };

    let distinct = reject_duplicates(keys, TopicKey::clone, TopicKey::to_string);
    let mut results = Vec::with_capacity(distinct.len());
    for (key, requested) in distinct {
        let removed = match requested.and_then(|key| find_deletable(image, key, enabled)) {
            Ok(topic) if is_named_both_ways(&topic) => Err(ControllerError::Twice {
                what: TopicKey::Name(topic.name.to_string()).to_string(),
            }),
            found => found,
        };
        if let Ok(removed) = &removed {
            records.push(Record::RemoveTopic { id: removed.id });
        }
        results.push((key, removed));
    }
    results
}

fn find_deletable(
    image: &ClusterImage,
    key: &TopicKey,
    enabled: bool,
) -> Result<Removed, ControllerError> {
    if !enabled {
        return Err(ControllerError::DeletionDisabled);
    }
    let topic = match key {
        TopicKey::Name(name) => {
            image.topic(name).ok_or_else(|| ControllerError::UnknownTopic { name: name.clone() })
        }
        TopicKey::Id(id) => {
            image.topic_by_id(*id).ok_or(ControllerError::UnknownTopicId { id: *id })
        }
    }?;
    Ok(Removed { name: topic.name.clone(), id: topic.id })
}

/// Returns each distinct key once, in request order, with its item. A key that appears more than
/// once gets an error instead.
pub(super) fn reject_duplicates<T, K: Ord + Clone>(
    requested: &[T],
    key: impl Fn(&T) -> K,
    describe: impl Fn(&T) -> String,
) -> Vec<(K, Result<&T, ControllerError>)> {
    let mut seen = BTreeSet::new();
    let mut duplicates = BTreeSet::new();
    for item in requested {
        if !seen.insert(key(item)) {
            duplicates.insert(key(item));
        }
    }

    let mut reported = BTreeSet::new();
    let mut distinct = Vec::new();
    for item in requested {
        let is_first = reported.insert(key(item));
        if !is_first {
            continue;
        }
        let key = key(item);
        if duplicates.contains(&key) {
            distinct.push((key, Err(ControllerError::Twice { what: describe(item) })));
        } else {
            distinct.push((key, Ok(item)));
        }
    }
    distinct
}
