//! Raises the replication factor of the internal topics when the cluster grows.
//!
//! They are created with fewer replicas than configured if there are too few brokers. Only a
//! broker's first start or the end of its cordon triggers this, so an operator can still move
//! replicas off a broker that is about to be removed.
//!
//! `min.insync.replicas` is capped at the replication factor, so more replicas could make every
//! write depend on the new brokers. The controller therefore holds the topic's minimum where it
//! was, and raises it as far as the ISRs have a member to spare.

use crate::types::BrokerId;

use super::annotations::Annotation;
use super::change::Elector;
use super::command::{NewTopic, Reassignment, Replication};
use super::create::min_isr_with_spare;
use super::decide::DecisionContext;
use super::image::{ClusterImage, Partition, Topic};
use super::reassign;
use super::record::Record;

const MIN_ISR: &str = "min.insync.replicas";

/// A `min.insync.replicas` that the controller has set on a growing internal topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldMinIsr {
    pub value: usize,
    /// The topic config to end with. `None` stands for the brokers' default.
    pub wanted: Option<usize>,
}

impl HeldMinIsr {
    /// Returns `VALUE`, or `VALUE/WANTED`.
    pub(super) fn to_text(self) -> String {
        self.wanted.map_or(self.value.to_string(), |wanted| format!("{}/{wanted}", self.value))
    }

    pub(super) fn parse(text: &str) -> Option<HeldMinIsr> {
        match text.split_once('/') {
            Some((value, wanted)) => {
                Some(HeldMinIsr { value: value.parse().ok()?, wanted: Some(wanted.parse().ok()?) })
            }
            None => Some(HeldMinIsr { value: text.parse().ok()?, wanted: None }),
        }
    }
}

/// Adds the reassignments of the internal topics to `records`, which must be the records that
/// unfence a new broker.
pub(super) fn raise_replication(
    image: &ClusterImage,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let image = image.after(records);
    for topic in image.topics().filter(|topic| topic.name.is_internal()) {
        let configured = NewTopic::on_demand(topic.name.as_str(), cx.config);
        let Replication::AtMost(factor) = configured.replication else { continue };
        let rows = plan_growth(&image, topic, usize::try_from(factor).unwrap_or(0));
        if rows.is_empty() {
            continue;
        }
        let mut growth = hold_min_isr(&image, topic, &configured, cx);
        let results = reassign::partitions(&image.after(&growth), &rows, true, cx, &mut growth);
        if results.iter().any(|(_, started)| started.is_ok()) {
            records.append(&mut growth);
        }
    }
}

/// Grows the internal topics if `records` lift a broker's cordon, which may have kept them from
/// growing when it joined.
pub(super) fn raise_replication_if_uncordoned(
    image: &ClusterImage,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let cordoned: Vec<BrokerId> =
        image.brokers().map(|broker| broker.id).filter(|id| image.is_cordoned(*id)).collect();
    if cordoned.is_empty() {
        return;
    }
    let after = image.after(records);
    if cordoned.into_iter().any(|id| !after.is_cordoned(id)) {
        raise_replication(image, cx, records);
    }
}

/// Returns the reassignments that add active brokers to the partitions with fewer than `factor`
/// replicas.
fn plan_growth(image: &ClusterImage, topic: &Topic, factor: usize) -> Vec<Reassignment> {
    let mut placement = image.placement();
    let mut rows = Vec::new();
    for (index, partition) in (0..).zip(&topic.partitions) {
        let stays = |id: &BrokerId| image.broker(*id).is_some() && !partition.removing.contains(id);
        let kept: Vec<BrokerId> = partition.replicas.iter().copied().filter(stays).collect();
        let is_free = |id| {
            image.broker(id).is_some_and(|broker| broker.is_active())
                && !image.is_cordoned(id)
                && !partition.replicas.contains(&id)
        };
        let free_count = image.brokers().filter(|broker| is_free(broker.id)).count();
        let count = factor.min(kept.len() + free_count);
        if count <= kept.len() {
            continue;
        }
        // The new replicas go last, so the preferred leader stays.
        if let Some(target) = placement.extend(&kept, &kept, count, is_free) {
            let replicas = Some(target.into_iter().map(BrokerId::get).collect());
            rows.push(Reassignment { topic: topic.name.to_string(), partition: index, replicas });
        }
    }
    rows
}

/// Returns the records that keep the number of replicas that a write needs, if it would rise with
/// the replication factor or has yet to.
fn hold_min_isr(
    image: &ClusterImage,
    topic: &Topic,
    configured: &NewTopic,
    cx: &DecisionContext<'_>,
) -> Vec<Record> {
    if image.annotations().held_min_isr.contains_key(&topic.id) {
        return Vec::new();
    }

    let default = Elector::new(image, cx).default_min_isr();
    let own = own_min_isr(topic);
    let at_creation = configured
        .settings
        .iter()
        .find(|(name, _)| name == MIN_ISR)
        .and_then(|(_, value)| value.as_ref()?.parse().ok());
    let wanted = own.max(at_creation);
    let value = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len())
        .fold(own.unwrap_or(default), usize::min);
    if value >= wanted.unwrap_or(default) {
        return Vec::new();
    }
    hold(topic, HeldMinIsr { value, wanted }).into()
}

/// Adds the records that raise or release a held `min.insync.replicas`, after `records` have
/// changed ISRs or configs.
pub(super) fn raise_min_isr(
    image: &ClusterImage,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    if records.is_empty() || image.annotations().held_min_isr.is_empty() {
        return;
    }
    let image = image.after(records);
    let default = Elector::new(&image, cx).default_min_isr();
    for (id, held) in &image.annotations().held_min_isr {
        let Some(topic) = image.topic_by_id(*id) else { continue };
        let release = Annotation::HeldMinIsr(topic.id, None).to_record();
        if own_min_isr(topic) != Some(held.value) {
            // An operator has changed the config.
            records.push(release);
            continue;
        }

        let goal = held.wanted.unwrap_or(default);
        let in_sync_count = topic
            .partitions
            .iter()
            .map(|partition| staying_isr_count(partition))
            .min()
            .unwrap_or(0);
        let value = min_isr_with_spare(goal, in_sync_count).max(held.value);
        if value >= goal {
            records.extend([set_min_isr(topic, held.wanted), release]);
        } else if value > held.value {
            records.extend(hold(topic, HeldMinIsr { value, ..*held }));
        }
    }
}

fn staying_isr_count(partition: &Partition) -> usize {
    partition.isr.iter().filter(|id| !partition.removing.contains(id)).count()
}

fn own_min_isr(topic: &Topic) -> Option<usize> {
    topic.settings.get(MIN_ISR)?.parse().ok()
}

fn hold(topic: &Topic, held: HeldMinIsr) -> [Record; 2] {
    [set_min_isr(topic, Some(held.value)), Annotation::HeldMinIsr(topic.id, Some(held)).to_record()]
}

fn set_min_isr(topic: &Topic, value: Option<usize>) -> Record {
    Record::TopicSetting {
        topic: topic.id,
        name: MIN_ISR.to_owned(),
        value: value.map(|value| value.to_string()),
    }
}
