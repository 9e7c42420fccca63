//! The target's topics: made, grown and set as the source's are. Must never know a record.

use std::collections::{BTreeMap, BTreeSet};

use klog::client::{
    AlterConfig, AlterOp, Client, ClientError, Cluster, ConfigEntry, ConfigResource, ConfigSource, ErrorCode, Isolation, NewTopic,
    TopicInfo, try_together,
};
use klog::types::{Offset, TopicName};

use super::{Mirror, Missing, Settings, is_gone};
use crate::advice::word;
use crate::cmd::place::{self, Ends};
use crate::cmd::relay::trail::Trail;
use crate::cmd::settings::{POLICY, is_limit, keeps_less, lower_limits};
use crate::cmd::topic::copy::{like, own_of, own_settings};
use crate::exit::Failure;

/// How many topics are looked at each time for settings that were changed: each is asked for alone.
const SETTINGS_AT_ONCE: usize = 20;
/// What brokers say before the name of a setting that they do not have.
const UNKNOWN_SETTING: &str = "Unknown topic config name: ";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Source,
    Target,
}

impl Mirror {
    /// Gives the topics that the target has then. One that it does not take is told, and the others are mirrored.
    pub(super) fn make_all(&self, topics: Vec<TopicInfo>, target: &Cluster) -> anyhow::Result<Vec<TopicInfo>> {
        let is_new = |topic: &TopicInfo| !target.topics.contains_key(&topic.name);
        let topics = topics.into_iter().map(|topic| (topic, NewTopic::default())).collect();
        let topics = self.for_all(Side::Source, topics, async |topic, new| {
            // How many replicas there can be is the target's affair.
            *new = NewTopic { replicas: self.replicas, ..like(&self.from.client, topic).await? };
            Ok(())
        })?;
        // A topic that we may not see looks like one that is gone, but cannot be made: what is noted of it stays true.
        let topics =
            self.for_all(Side::Target, topics, async |topic, new| if is_new(topic) { self.can_make(new).await } else { Ok(()) })?;
        // What earlier runs noted was true of a topic that the target does not have any more. It goes first: a run that ends between
        // both would leave the next one with a topic that lacks those records for good.
        let topics = self.for_all(Side::Source, topics, async |topic, _| {
            let anew =
                topic.partitions.iter().filter(|_| is_new(topic)).map(|partition| (topic.tp(partition), (Offset::ZERO, Trail::default())));
            self.commit_together(&anew.collect()).await.map(drop)
        })?;
        let topics = self.for_all(Side::Target, topics, async |topic, new| self.make(topic, new, target.topics.get(&topic.name)).await)?;
        let made: BTreeSet<&TopicName> = topics.iter().map(|(topic, _)| &topic.name).collect();
        self.settings.borrow_mut().retain(|(name, _)| !made.contains(name));
        self.left_settings.borrow_mut().retain(|name, _| !made.contains(name));
        // Who follows may have been refused them before.
        self.refused.borrow_mut().retain(|what, _| !matches!(what, Missing::Topic(name) if made.contains(name)));
        self.settings.borrow_mut().extend(topics.iter().map(|(topic, new)| (topic.name.clone(), new.configs.clone())));
        Ok(topics.into_iter().map(|(topic, _)| topic).collect())
    }

    /// Takes one step on one side for all topics together, and gives those for which it went well.
    fn for_all(
        &self,
        side: Side,
        topics: Vec<(TopicInfo, NewTopic)>,
        step: impl AsyncFn(&TopicInfo, &mut NewTopic) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<(TopicInfo, NewTopic)>> {
        let (session, name) = match side {
            Side::Source => (&self.from, "source"),
            Side::Target => (&self.to, "target"),
        };
        let each = topics.into_iter().map(async |(topic, mut new)| match step(&topic, &mut new).await {
            Ok(()) => Ok(Some((topic, new))),
            Err(error) if side == Side::Source && error.downcast_ref().is_some_and(is_gone) => self.lose(&topic.name).map(|()| None),
            Err(error) => self
                .refuse(Missing::Topic(topic.name.clone()), error.context(format!("topic '{}' in the {name}", topic.name)))
                .map(|()| None),
        });
        Ok(session.wait(try_together(each))?.into_iter().flatten().collect())
    }

    pub(super) async fn can_make(&self, new: &NewTopic) -> anyhow::Result<()> {
        match self.create(new, true).await {
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                let failure = Failure::failed("topic_hidden", "the topic exists but was not listed");
                Err(failure
                    .hint(format!(
                        "it was just created, or you are not authorized to describe it; check with: klog acl list{}",
                        self.to.flag()
                    ))
                    .into())
            }
            checked => Ok(checked?),
        }
    }

    async fn create(&self, new: &NewTopic, validate_only: bool) -> Result<(), ClientError> {
        self.with_known(&new.configs, async |configs| {
            let outcomes = self.to.client.admin().create_topics(&[NewTopic { configs, ..new.clone() }], validate_only).await?;
            outcomes.into_iter().try_for_each(|(_, outcome)| outcome.map(drop))
        })
        .await
    }

    /// The topic in the target has the partitions and the settings of the source's.
    async fn make(&self, topic: &TopicInfo, new: &NewTopic, there: Option<&TopicInfo>) -> anyhow::Result<()> {
        let client = &self.to.client;
        let has = match there {
            Some(there) => there.partitions.len(),
            None => match self.create(new, false).await {
                // By a try whose answer got lost, or by a writer who came just now. Whoever made it, nothing is noted of it.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                    self.had_records.borrow_mut().remove(&topic.name);
                    client.topic_made(&topic.name, 1).await?.partitions.len()
                }
                made => {
                    made?;
                    self.had_records.borrow_mut().insert(topic.name.clone(), false);
                    client.topic_made(&topic.name, topic.partitions.len()).await?;
                    self.tell_what_it_drops(&topic.name, &settings_of(client, &topic.name).await, |name| new.configs.contains_key(name))
                        .await;
                    return Ok(());
                }
            },
        };
        if has < topic.partitions.len() {
            client.admin().create_partitions(&topic.name, i32::try_from(topic.partitions.len())?, &[], false).await?;
            client.topic_made(&topic.name, topic.partitions.len()).await?;
        }
        let before = self.settings_to_change(topic, new).await;
        Ok(self.change(&topic.name, &before, &new.configs).await?)
    }

    /// What the target has of the settings that the source has, or had. Nothing is set again that is so already: brokers before 2.3 cannot
    /// change single settings. Where the target does not say, all are set.
    pub(super) async fn settings_to_change(&self, topic: &TopicInfo, new: &NewTopic) -> Settings {
        let (entries, given) = (settings_of(&self.to.client, &topic.name).await, self.settings_given(&topic.name));
        let mut before = own_of(&entries);
        before.retain(|name, value| new.configs.contains_key(name) || given.get(name) == Some(value));
        self.tell_what_it_drops(&topic.name, &entries, |name| new.configs.contains_key(name) || before.contains_key(name)).await;
        let may_matter = self.follows || new.configs.keys().any(|name| is_limit(name));
        if may_matter && !self.had_records.borrow().contains_key(&topic.name) {
            let is_empty = tokio::time::timeout(place::ASIDE_MAX, self.is_empty(&topic.name)).await == Ok(Some(true));
            self.had_records.borrow_mut().insert(topic.name.clone(), !is_empty);
        }
        before
    }

    /// Whether the target holds no record of it; nothing where it does not say.
    async fn is_empty(&self, topic: &TopicName) -> Option<bool> {
        let tps = place::ask_partitions(&self.to, topic.as_str(), None).await.ok()?;
        let ends = Ends::ask(&self.to.client.admin(), &tps, Isolation::ReadUncommitted).await.ok()?;
        Some(tps.iter().all(|tp| ends.of(tp).is_some_and(|(start, end)| start == end)))
    }

    /// Takes out of `changes` what would have the target delete records which it had: it may be an archive, or the two clusters were named the
    /// wrong way round. Each is told.
    async fn spare(&self, topic: &TopicName, changes: &mut BTreeMap<String, AlterOp>) -> Result<(), ClientError> {
        if self.had_records.borrow().get(topic) != Some(&true) || !changes.keys().any(|name| is_limit(name)) {
            return Ok(());
        }
        let (sources, targets) = (limits_of(&self.from.client, topic).await?, limits_of(&self.to.client, topic).await?);
        for (name, target) in &targets {
            let source = match changes.remove(name) {
                Some(AlterOp::Set(value)) => value,
                // What holds in the source now: the target's default may keep less than that, or than the target does.
                Some(_) => sources.get(name).unwrap_or(target).clone(),
                None => continue,
            };
            if !keeps_less(targets.get(POLICY).map_or("", String::as_str), name, &source, target) {
                changes.insert(name.clone(), AlterOp::Set(source));
                continue;
            }
            // No value is right for both: whoever knows which records count has to choose.
            let is_lossy = name == POLICY && expires(&targets) && !source.contains("delete");
            let but = if is_lossy { " (the current policy deletes records by age or size that the source retains)" } else { "" };
            self.talk.warn(format!(
                "keeping {name}={target} for topic '{topic}' in the target: the source's value {source} might delete \
                 records{but}; to apply it, run: klog topic config set{} {topic} {}",
                self.to.flag(),
                word(&format!("{name}={source}"))
            ));
        }
        Ok(())
    }

    /// Of the settings of the target that the source has no say in. Somebody may have meant them, an earlier run made them for an earlier
    /// topic of that name, or they are what its brokers give all topics: that is told once.
    async fn tell_what_it_drops(&self, topic: &TopicName, targets: &[ConfigEntry], is_mirrored: impl Fn(&str) -> bool) {
        let sources = settings_of(&self.from.client, topic).await;
        for (entry, target, source) in lower_limits(targets, &sources).filter(|(entry, ..)| !is_mirrored(&entry.name)) {
            let name = &entry.name;
            if entry.source == ConfigSource::Topic {
                self.talk.warn(format!(
                    "topic '{topic}' has {name}={target} in the target and retains less than with the source's value {source}"
                ));
            } else if self.lower_defaults.borrow_mut().insert(name.clone()) {
                self.talk.warn(format!(
                    "topics such as '{topic}' inherit the target's default {name}={target} and retain less than with the source's \
                     value {source}; to change one topic, run: klog topic config set{} {topic} {}",
                    self.to.flag(),
                    word(&format!("{name}={source}"))
                ));
            }
        }
    }

    /// What was done in the source, as far as it is to be done in the target. What the target alone has stays: somebody may have meant it.
    pub(super) async fn changes(
        &self,
        topic: &TopicName,
        before: &Settings,
        now: &Settings,
    ) -> Result<BTreeMap<String, AlterOp>, ClientError> {
        let set = now.iter().filter(|(name, value)| before.get(*name) != Some(*value));
        let set = set.map(|(name, value)| (name.clone(), AlterOp::Set(value.clone())));
        let unset = before.keys().filter(|name| !now.contains_key(*name)).map(|name| (name.clone(), AlterOp::Delete));
        let mut changes = set.chain(unset).collect();
        self.spare(topic, &mut changes).await?;
        Ok(changes)
    }

    async fn change(&self, topic: &TopicName, before: &Settings, now: &Settings) -> Result<(), ClientError> {
        self.alter(topic, &self.changes(topic, before, now).await?, false).await
    }

    pub(super) async fn alter(
        &self,
        topic: &TopicName,
        changes: &BTreeMap<String, AlterOp>,
        validate_only: bool,
    ) -> Result<(), ClientError> {
        self.with_known(changes, async |changes| {
            let changes: Vec<AlterConfig> = changes.into_iter().map(|(name, op)| AlterConfig { name, op }).collect();
            if changes.is_empty() {
                return Ok(());
            }
            self.to.client.admin().alter_configs(&ConfigResource::topic(topic.as_str()), &changes, validate_only).await
        })
        .await
    }

    /// Does `work` with those of the settings that the target knows. It names one that it does not at a time, and only in words.
    async fn with_known<T: Clone>(
        &self,
        settings: &BTreeMap<String, T>,
        work: impl AsyncFn(BTreeMap<String, T>) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        loop {
            let mut known = settings.clone();
            known.retain(|name, _| !self.unknown_settings.borrow().contains(name));
            let Err(error) = work(known.clone()).await else { return Ok(()) };
            let words = error.to_string();
            let named = words.split_once(UNKNOWN_SETTING).and_then(|(_, rest)| rest.split_whitespace().next());
            let Some(name) = named.filter(|name| known.contains_key(*name)) else { return Err(error) };
            if self.unknown_settings.borrow_mut().insert(name.to_owned()) {
                self.talk.warn(format!("the target does not support config {name}; mirroring topics without it"));
            }
        }
    }

    /// Takes over what was set, and taken back, since topics were looked at last; those that are `urgent` do not wait for their turn.
    pub(super) fn change_settings(&self, urgent: &BTreeSet<TopicName>) -> anyhow::Result<()> {
        let mut looked_at = self.settings.borrow_mut();
        looked_at.make_contiguous().sort_by_key(|(topic, _)| !urgent.contains(topic));
        for _ in 0..looked_at.len().min(SETTINGS_AT_ONCE.max(urgent.len())) {
            let Some((topic, before)) = looked_at.pop_front() else { break };
            let now = self.from.wait(own_settings(&self.from.client, &topic));
            let changed = now.and_then(|now| self.to.wait(self.change(&topic, &before, &now)).map(|()| now));
            match changed {
                Ok(now) => looked_at.push_back((topic, now)),
                // Whoever reads it hears that it is gone, where it is.
                Err(error) if is_gone(&error) => looked_at.push_back((topic, before)),
                Err(error) => {
                    // It is tried again: somebody may give us the right to it.
                    looked_at.push_back((topic.clone(), before));
                    self.refuse(
                        Missing::Topic(topic.clone()),
                        anyhow::Error::from(error).context(format!("cannot sync configs of topic '{topic}'")),
                    )?;
                }
            }
        }
        Ok(())
    }

    /// What this run has given a topic in the target.
    fn settings_given(&self, topic: &TopicName) -> Settings {
        let looked_at = || self.settings.borrow().iter().find(|(name, _)| name == topic).map(|(_, settings)| settings.clone());
        self.left_settings.borrow().get(topic).cloned().or_else(looked_at).unwrap_or_default()
    }

    /// These topics are looked at no more.
    pub(super) fn leave_settings(&self, topics: &BTreeSet<TopicName>) {
        let (left, kept): (Vec<_>, Vec<_>) = self.settings.take().into_iter().partition(|(topic, _)| topics.contains(topic));
        self.settings.replace(kept.into());
        self.left_settings.borrow_mut().extend(left.into_iter().filter(|(_, settings)| !settings.is_empty()));
    }
}

/// All settings of a topic; none where they are not said.
async fn settings_of(client: &Client, topic: &TopicName) -> Vec<ConfigEntry> {
    client.admin().topic_configs(topic.as_str()).await.unwrap_or_default()
}

/// What holds for a topic of the settings that delete records, whoever has set it.
async fn limits_of(client: &Client, topic: &TopicName) -> Result<Settings, ClientError> {
    let entries = client.admin().topic_configs(topic.as_str()).await?;
    let limits = entries.into_iter().filter(|entry| is_limit(&entry.name));
    Ok(limits.map(|entry| (entry.name, entry.value.unwrap_or_default())).collect())
}

/// Whether records go by their age, or by the size of the log, under these settings.
fn expires(limits: &Settings) -> bool {
    let has_limit = limits.iter().any(|(name, value)| name != POLICY && keeps_less("delete", name, value, "-1"));
    has_limit && limits.get(POLICY).is_some_and(|policy| policy.contains("delete"))
}
