//! The target's topics: made, grown and set as the source's are. Must never know a record.

use std::collections::BTreeMap;

use anyhow::Context;
use klog::client::{AlterConfig, AlterOp, ClientError, Cluster, ConfigResource, ErrorCode, NewTopic, PartitionInfo, TopicInfo};
use klog::types::{Offset, TopicName, TopicPartition};

use super::{Mirror, Settings, is_gone};
use crate::cmd::relay::trail::Trail;
use crate::cmd::topic::copy::{like, own_settings};

/// How many topics are looked at each time for settings that were changed: each is asked for alone.
const SETTINGS_AT_ONCE: usize = 20;
/// What brokers say before the name of a setting that they do not have.
const UNKNOWN_SETTING: &str = "Unknown topic config name: ";

impl Mirror {
    /// Gives the topics that the target has then. One that it does not take is told, and the others are mirrored.
    pub(super) fn make_all(&self, topics: Vec<TopicInfo>, target: &Cluster) -> anyhow::Result<Vec<TopicInfo>> {
        let mut made = Vec::new();
        for topic in topics {
            let like = match like(&self.from, &topic) {
                Err(error) if error.downcast_ref().is_some_and(is_gone) => {
                    self.lose(&topic.name)?;
                    continue;
                }
                like => like,
            };
            let outcome = like.and_then(|like| {
                let settings = like.configs.clone();
                self.make(&topic, like, target.topics.get(&topic.name)).map(|()| settings)
            });
            match outcome.with_context(|| format!("topic '{}' in the target", topic.name)) {
                Ok(settings) => {
                    self.forget_settings(|name| *name == topic.name);
                    self.settings.borrow_mut().push_back((topic.name.clone(), settings));
                    made.push(topic);
                }
                Err(error) => self.refuse(&topic.name, error)?,
            }
        }
        Ok(made)
    }

    /// The topic in the target has the partitions and the settings of the source's.
    fn make(&self, topic: &TopicInfo, like: NewTopic, there: Option<&TopicInfo>) -> anyhow::Result<()> {
        let admin = self.to.client.admin();
        let Some(there) = there else {
            // How many replicas there can be is the target's affair.
            let create = |validate_only| {
                self.with_known(&like.configs, |configs| {
                    let new = [NewTopic { replicas: self.replicas, configs, ..like.clone() }];
                    self.to.wait(admin.create_topics(&new, validate_only))?.into_iter().try_for_each(|(_, outcome)| outcome.map(drop))
                })
            };
            // A topic that we may not see looks like one that is gone, but cannot be made: what is noted of it stays true.
            create(true)?;
            // What earlier runs noted was true of a topic that the target does not have any more. It goes first: a run that ends between
            // both would leave the next one with a topic that lacks those records for good.
            let tp = |partition: &PartitionInfo| TopicPartition { topic: topic.name.clone(), partition: partition.index };
            self.commit(&topic.partitions.iter().map(|partition| (tp(partition), (Offset::ZERO, Trail::default()))).collect())?;
            match create(false) {
                // By a try whose answer got lost, most likely. Whoever made it, nothing is noted of it.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                made => made?,
            }
            self.to.wait(self.to.client.topic_made(&topic.name, topic.partitions.len()))?;
            return Ok(());
        };
        if there.partitions.len() < topic.partitions.len() {
            self.to.wait(admin.create_partitions(&topic.name, i32::try_from(topic.partitions.len())?, &[], false))?;
            self.to.wait(self.to.client.topic_made(&topic.name, topic.partitions.len()))?;
        }
        if like.configs.is_empty() {
            return Ok(());
        }
        // Nothing is set again that is so already: brokers before 2.3 cannot change single settings. Where the target does not say, all are set.
        let mut before = own_settings(&self.to, &topic.name).unwrap_or_default();
        before.retain(|name, _| like.configs.contains_key(name));
        self.change(&topic.name, &before, &like.configs)
    }

    /// Does in the target what was done in the source. What the target alone has stays: somebody may have meant it.
    fn change(&self, topic: &TopicName, before: &Settings, now: &Settings) -> anyhow::Result<()> {
        let set = now.iter().filter(|(name, value)| before.get(*name) != Some(*value));
        let set = set.map(|(name, value)| (name.clone(), AlterOp::Set(value.clone())));
        let unset = before.keys().filter(|name| !now.contains_key(*name)).map(|name| (name.clone(), AlterOp::Delete));
        let done = self.with_known(&set.chain(unset).collect(), |changes| {
            let changes: Vec<AlterConfig> = changes.into_iter().map(|(name, op)| AlterConfig { name, op }).collect();
            if changes.is_empty() {
                return Ok(());
            }
            self.to.wait(self.to.client.admin().alter_configs(&ConfigResource::topic(topic.as_str()), &changes, false))
        });
        Ok(done?)
    }

    /// Does `work` with those of the settings that the target knows. It names one that it does not at a time, and only in words.
    fn with_known<T: Clone>(
        &self,
        settings: &BTreeMap<String, T>,
        work: impl Fn(BTreeMap<String, T>) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        loop {
            let mut known = settings.clone();
            known.retain(|name, _| !self.unknown_settings.borrow().contains(name));
            let Err(error) = work(known.clone()) else { return Ok(()) };
            let words = error.to_string();
            let named = words.split_once(UNKNOWN_SETTING).and_then(|(_, rest)| rest.split_whitespace().next());
            let Some(name) = named.filter(|name| known.contains_key(*name)) else { return Err(error) };
            self.talk.warn(format!("the target has no setting {name}: topics are mirrored without it"));
            self.unknown_settings.borrow_mut().insert(name.to_owned());
        }
    }

    /// Takes over what was set, and taken back, since topics were looked at last.
    pub(super) fn change_settings(&self) -> anyhow::Result<()> {
        let mut looked_at = self.settings.borrow_mut();
        for _ in 0..looked_at.len().min(SETTINGS_AT_ONCE) {
            let Some((topic, before)) = looked_at.pop_front() else { break };
            let changed = own_settings(&self.from, &topic).and_then(|now| self.change(&topic, &before, &now).map(|()| now));
            match changed {
                Ok(now) => looked_at.push_back((topic, now)),
                // Whoever reads it hears that it is gone, where it is.
                Err(error) if error.downcast_ref().is_some_and(is_gone) => looked_at.push_back((topic, before)),
                Err(error) => {
                    // It is tried again: somebody may give us the right to it.
                    looked_at.push_back((topic.clone(), before));
                    self.refuse(&topic, error.context(format!("settings of topic '{topic}'")))?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn forget_settings(&self, of: impl Fn(&TopicName) -> bool) {
        self.settings.borrow_mut().retain(|(topic, _)| !of(topic));
    }
}
