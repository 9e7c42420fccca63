//! Creates target topics and keeps their partition counts and configs in sync with the source.

use std::collections::{BTreeMap, BTreeSet};

use super::{Configs, Mirror, Skipped, is_unknown_topic};
use crate::client::{
    AlterConfig, AlterOp, Client, ClientError, Cluster, ConfigEntry, ConfigResource, ConfigSource,
    ErrorCode, Isolation, NewTopic, TopicInfo, try_concurrently,
};
use crate::toolkit::copy::check_schema_conflicts;
use crate::toolkit::copy::offset_map::OffsetMap;
use crate::toolkit::format::text::shell_quote;
use crate::toolkit::offsets::{self, Watermarks};
use crate::toolkit::topic_config::{
    CLEANUP_POLICY, affects_retention, fetch_overrides, lower_limits, new_topic_like, overrides,
    retains_less,
};
use crate::toolkit::{ToolError, ToolErrorKind};
use crate::types::{CollectMap as _, Offset, OrderBy as _, TopicName};

/// The number of topics checked for config changes per checkpoint. Each takes one request.
const CONFIG_SYNC_TOPICS_MAX: usize = 20;
/// The text before the config name in a broker's error message.
const UNKNOWN_CONFIG: &str = "Unknown topic config name: ";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Source,
    Target,
}

impl Mirror<'_> {
    /// Creates or updates the target topics and returns those that are ready. Topics that the
    /// target rejects are skipped.
    pub fn prepare_topics(
        &self,
        topics: Vec<TopicInfo>,
        target: &Cluster,
    ) -> Result<Vec<TopicInfo>, ToolError> {
        let is_new = |topic: &TopicInfo| !target.topics.contains_key(&topic.name);
        let mut checked = Vec::new();
        for topic in topics {
            match self.check_schemas(&topic, target) {
                Ok(()) => checked.push((topic, NewTopic::default())),
                Err(error) => {
                    self.skip_unless_retriable(Skipped::Topic(topic.name.clone()), error)?
                }
            }
        }

        let topics = self.for_all(Side::Source, checked, async |topic, new| {
            *new = new_topic_like(self.from.client, topic, self.reporter).await?;
            // The source's replication factor may not fit the target.
            new.replicas = self.options.replicas;
            Ok(())
        })?;
        // Validate first. A topic hidden by ACLs looks deleted, but its checkpoints must be kept.
        let topics = self.for_all(Side::Target, topics, async |topic, new| {
            if is_new(topic) { self.validate_create(new).await } else { Ok(()) }
        })?;

        // Reset the checkpoints before creating the topic. In the opposite order, a crash in
        // between would make the next run skip records.
        let topics = self.for_all(Side::Source, topics, async |topic, _| {
            if !is_new(topic) {
                return Ok(());
            }
            let restart = topic
                .partitions
                .iter()
                .map(|partition| (topic.tp(partition), (Offset::ZERO, OffsetMap::default())));
            self.commit_async(&restart.collect_map()).await.map(drop)
        })?;

        let topics = self.for_all(Side::Target, topics, async |topic, new| {
            self.prepare_topic(topic, new, target.topics.get(&topic.name)).await
        })?;
        let created: BTreeSet<&TopicName> = topics.iter().map(|(topic, _)| &topic.name).collect();
        self.topic_configs.borrow_mut().retain(|(name, _)| !created.contains(name));
        self.removed_configs.borrow_mut().retain(|name, _| !created.contains(name));
        // An earlier attempt in follow mode may have skipped these topics.
        self.skipped
            .borrow_mut()
            .retain(|what, _| !matches!(what, Skipped::Topic(name) if created.contains(name)));
        self.topic_configs
            .borrow_mut()
            .extend(topics.iter().map(|(topic, new)| (topic.name.clone(), new.configs.clone())));
        Ok(topics.into_iter().map(|(topic, _)| topic).collect())
    }

    /// Fails if mirroring `topic` would overwrite a schema in the target's registry.
    pub(super) fn check_schemas(
        &self,
        topic: &TopicInfo,
        target: &Cluster,
    ) -> Result<(), ToolError> {
        let Some(existing) = target.topics.get(&topic.name) else { return Ok(()) };
        let hint = "exclude the topic, e.g. with -r -t '[^_].*', and decode the mirrored records \
             with the source's registry";
        check_schema_conflicts(self.from, topic, self.to, existing, hint)
    }

    /// Runs `step` for all topics concurrently and returns those for which it succeeded.
    fn for_all(
        &self,
        side: Side,
        topics: Vec<(TopicInfo, NewTopic)>,
        step: impl AsyncFn(&TopicInfo, &mut NewTopic) -> Result<(), ToolError>,
    ) -> Result<Vec<(TopicInfo, NewTopic)>, ToolError> {
        let (endpoint, name) = match side {
            Side::Source => (self.from, "source"),
            Side::Target => (self.to, "target"),
        };
        let each =
            topics.into_iter().map(async |(topic, mut new)| match step(&topic, &mut new).await {
                Ok(()) => Ok(Some((topic, new))),
                Err(error)
                    if side == Side::Source
                        && error.client_error().is_some_and(is_unknown_topic) =>
                {
                    self.on_source_deleted(&topic.name).map(|()| None)
                }
                Err(error) => self
                    .skip_unless_retriable(
                        Skipped::Topic(topic.name.clone()),
                        error.context(format!("topic '{}' in the {name}", topic.name)),
                    )
                    .map(|()| None),
            });
        Ok(endpoint.wait(try_concurrently(each))?.into_iter().flatten().collect())
    }

    pub(super) async fn validate_create(&self, new: &NewTopic) -> Result<(), ToolError> {
        match self.create(new, true).await {
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                let failure = ToolError::new(
                    ToolErrorKind::TopicHidden,
                    "the topic exists but was not listed",
                );
                Err(failure.hint(format!(
                    "it was just created, or you are not authorized to describe it; check with: \
                     klog acl list{}",
                    self.options.target_args
                )))
            }
            checked => Ok(checked?),
        }
    }

    async fn create(&self, new: &NewTopic, validate_only: bool) -> Result<(), ClientError> {
        self.with_supported(&new.configs, async |configs| {
            let outcomes = self
                .to
                .client
                .admin()
                .create_topics(&[NewTopic { configs, ..new.clone() }], validate_only)
                .await?;
            for (_, outcome) in outcomes {
                outcome?;
            }
            Ok(())
        })
        .await
    }

    /// Gives the target topic the partition count and configs of the source topic.
    async fn prepare_topic(
        &self,
        topic: &TopicInfo,
        new: &NewTopic,
        existing: Option<&TopicInfo>,
    ) -> Result<(), ToolError> {
        let client = self.to.client;
        let has = match existing {
            Some(existing) => existing.partitions.len(),
            None => match self.create(new, false).await {
                // A retried request or another client created it. Either way it has no checkpoints.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                    self.had_records.borrow_mut().remove(&topic.name);
                    client.wait_for_topic(&topic.name, 1).await?.partitions.len()
                }
                created => {
                    created?;
                    self.had_records.borrow_mut().insert(topic.name.clone(), false);
                    client.wait_for_topic(&topic.name, topic.partitions.len()).await?;
                    let entries = describe_or_empty(client, &topic.name).await;
                    self.warn_lower_retention(&topic.name, &entries, |name| {
                        new.configs.contains_key(name)
                    })
                    .await;
                    return Ok(());
                }
            },
        };
        if has < topic.partitions.len() {
            client
                .admin()
                .create_partitions(&topic.name, partition_count(topic), &[], false)
                .await?;
            client.wait_for_topic(&topic.name, topic.partitions.len()).await?;
        }
        let before = self.current_overrides(topic, new).await;
        Ok(self.change(&topic.name, &before, &new.configs).await?)
    }

    /// Returns the target's overrides for configs that the source sets or used to set, or none if
    /// the request fails. Unchanged configs must not be set again, because brokers before 2.3 lack
    /// IncrementalAlterConfigs.
    pub(super) async fn current_overrides(&self, topic: &TopicInfo, new: &NewTopic) -> Configs {
        let entries = describe_or_empty(self.to.client, &topic.name).await;
        let given = self.applied_configs(&topic.name);
        let mut before = overrides(&entries);
        before
            .retain(|name, value| new.configs.contains_key(name) || given.get(name) == Some(value));
        self.warn_lower_retention(&topic.name, &entries, |name| {
            new.configs.contains_key(name) || before.contains_key(name)
        })
        .await;
        let may_matter =
            self.options.follows || new.configs.keys().any(|name| affects_retention(name));
        if may_matter && !self.had_records.borrow().contains_key(&topic.name) {
            let is_empty =
                tokio::time::timeout(offsets::BEST_EFFORT_TIMEOUT, self.is_empty(&topic.name))
                    .await
                    == Ok(Some(true));
            self.had_records.borrow_mut().insert(topic.name.clone(), !is_empty);
        }
        before
    }

    /// Returns whether the target topic is empty, or `None` if a request fails.
    async fn is_empty(&self, topic: &TopicName) -> Option<bool> {
        let tps = offsets::list_partitions(self.to.client, topic.as_str(), None).await.ok()?;
        let ends = Watermarks::fetch(&self.to.client.admin(), &tps, Isolation::ReadUncommitted)
            .await
            .ok()?;
        Some(tps.iter().all(|tp| ends.of(tp).is_some_and(|(start, end)| start == end)))
    }

    /// Removes changes that could delete records the target already had, and warns about each. The
    /// target may be an archive, or the user may have swapped the clusters.
    async fn protect_existing_records(
        &self,
        topic: &TopicName,
        changes: &mut BTreeMap<String, AlterOp>,
    ) -> Result<(), ClientError> {
        if self.had_records.borrow().get(topic) != Some(&true)
            || !changes.keys().any(|name| affects_retention(name))
        {
            return Ok(());
        }

        let sources = limits_of(self.from.client, topic).await?;
        let targets = limits_of(self.to.client, topic).await?;
        for (name, target) in &targets {
            let source = match changes.remove(name) {
                Some(AlterOp::Set(value)) => value,
                // Use the source's effective value, because the target's default may retain less.
                Some(_) => sources.get(name).unwrap_or(target).clone(),
                None => continue,
            };
            if !retains_less(
                targets.get(CLEANUP_POLICY).map_or("", String::as_str),
                name,
                &source,
                target,
            ) {
                changes.insert(name.clone(), AlterOp::Set(source));
                continue;
            }

            // Either policy loses some records, so the user has to choose.
            let is_lossy =
                name == CLEANUP_POLICY && expires(&targets) && !source.contains("delete");
            let but = if is_lossy {
                " (the current policy deletes records by age or size that the source retains)"
            } else {
                ""
            };
            self.reporter.warn(&format!(
                "keeping {name}={target} for topic '{topic}' in the target: the source's value \
                 {source} might delete records{but}; to apply it, run: klog topic config set{} \
                 {topic} {}",
                self.options.target_args,
                shell_quote(&format!("{name}={source}"))
            ));
        }
        Ok(())
    }

    /// Warns about target configs that are not mirrored and retain less than the source. Each
    /// broker default is reported once.
    async fn warn_lower_retention(
        &self,
        topic: &TopicName,
        targets: &[ConfigEntry],
        is_mirrored: impl Fn(&str) -> bool,
    ) {
        let sources = describe_or_empty(self.from.client, topic).await;
        for (entry, target, source) in
            lower_limits(targets, &sources).filter(|(entry, ..)| !is_mirrored(&entry.name))
        {
            let name = &entry.name;
            if entry.source == ConfigSource::Topic {
                self.reporter.warn(&format!(
                    "topic '{topic}' has {name}={target} in the target and retains less than with \
                     the source's value {source}"
                ));
            } else if !self.lower_defaults.borrow().contains(name) {
                self.lower_defaults.borrow_mut().insert(name.clone());
                self.reporter.warn(&format!(
                    "topics such as '{topic}' inherit the target's default {name}={target} and \
                     retain less than with the source's value {source}; to change one topic, run: \
                     klog topic config set{} {topic} {}",
                    self.options.target_args,
                    shell_quote(&format!("{name}={source}"))
                ));
            }
        }
    }

    /// Returns the operations that turn `before` into `now`. Overrides that only the target has are
    /// left alone.
    pub(super) async fn changes(
        &self,
        topic: &TopicName,
        before: &Configs,
        now: &Configs,
    ) -> Result<BTreeMap<String, AlterOp>, ClientError> {
        let set = now.iter().filter(|(name, value)| before.get(*name) != Some(*value));
        let set = set.map(|(name, value)| (name.clone(), AlterOp::Set(value.clone())));
        let unset = before
            .keys()
            .filter(|name| !now.contains_key(*name))
            .map(|name| (name.clone(), AlterOp::Delete));
        let mut changes = set.chain(unset).collect_map();
        self.protect_existing_records(topic, &mut changes).await?;
        Ok(changes)
    }

    async fn change(
        &self,
        topic: &TopicName,
        before: &Configs,
        now: &Configs,
    ) -> Result<(), ClientError> {
        let changes = self.changes(topic, before, now).await?;
        self.alter(topic, &changes, false).await
    }

    pub(super) async fn alter(
        &self,
        topic: &TopicName,
        changes: &BTreeMap<String, AlterOp>,
        validate_only: bool,
    ) -> Result<(), ClientError> {
        self.with_supported(changes, async |changes| {
            let changes: Vec<AlterConfig> =
                changes.into_iter().map(|(name, op)| AlterConfig { name, op }).collect();
            if changes.is_empty() {
                return Ok(());
            }
            self.to
                .client
                .admin()
                .alter_configs(&ConfigResource::topic(topic.as_str()), &changes, validate_only)
                .await
        })
        .await
    }

    /// Runs `work`, retrying without each config that the target does not support. Brokers name one
    /// at a time, in the error message.
    async fn with_supported<T: Clone>(
        &self,
        topic_configs: &BTreeMap<String, T>,
        work: impl AsyncFn(BTreeMap<String, T>) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        loop {
            let mut known = topic_configs.clone();
            known.retain(|name, _| !self.unsupported_configs.borrow().contains(name));
            let Err(error) = work(known.clone()).await else { return Ok(()) };
            let ClientError::Broker { message: Some(message), .. } = &error else {
                return Err(error);
            };
            let named = message
                .split_once(UNKNOWN_CONFIG)
                .and_then(|(_, rest)| rest.split_whitespace().next());
            let Some(name) = named.filter(|name| known.contains_key(*name)) else {
                return Err(error);
            };
            let is_new = self.unsupported_configs.borrow_mut().insert(name.to_owned());
            if is_new {
                self.reporter.warn(&format!(
                    "the target does not support config {name}; mirroring topics without it"
                ));
            }
        }
    }

    /// Applies source config changes for the next topics in round-robin order, starting with the
    /// `urgent` ones.
    pub(super) fn sync_configs(&self, urgent: &BTreeSet<TopicName>) -> Result<(), ToolError> {
        let mut queue = self.topic_configs.borrow_mut();
        queue.make_contiguous().order_by_key(|(topic, _)| !urgent.contains(topic));
        for _ in 0..queue.len().min(CONFIG_SYNC_TOPICS_MAX.max(urgent.len())) {
            let Some((topic, before)) = queue.pop_front() else { break };
            let now = match self.from.wait(fetch_overrides(self.from.client, &topic)) {
                // `new_topic_like` has warned about this.
                Err(error) if error.is_unsupported() => Ok(before.clone()),
                now => now,
            };
            let changed = match now {
                Ok(now) => self.to.wait(self.change(&topic, &before, &now)).map(|()| now),
                Err(error) => Err(error),
            };
            match changed {
                Ok(now) => queue.push_back((topic, now)),
                // The copier detects deleted topics.
                Err(error) if is_unknown_topic(&error) => queue.push_back((topic, before)),
                Err(error) => {
                    // Retry later, in case the permission is granted.
                    queue.push_back((topic.clone(), before));
                    self.skip_unless_retriable(
                        Skipped::Topic(topic.clone()),
                        ToolError::from(error)
                            .context(format!("cannot sync configs of topic '{topic}'")),
                    )?;
                }
            }
        }
        Ok(())
    }

    /// Returns the overrides that this run applied to a target topic.
    fn applied_configs(&self, topic: &TopicName) -> Configs {
        let queue = || {
            self.topic_configs
                .borrow()
                .iter()
                .find(|(name, _)| name == topic)
                .map(|(_, topic_configs)| topic_configs.clone())
        };
        self.removed_configs.borrow().get(topic).cloned().or_else(queue).unwrap_or_default()
    }

    /// Removes these topics from the config sync queue.
    pub(super) fn stop_syncing_configs(&self, topics: &BTreeSet<TopicName>) {
        let (left, kept): (Vec<_>, Vec<_>) =
            self.topic_configs.take().into_iter().partition(|(topic, _)| topics.contains(topic));
        self.topic_configs.replace(kept.into());
        self.removed_configs
            .borrow_mut()
            .extend(left.into_iter().filter(|(_, topic_configs)| !topic_configs.is_empty()));
    }
}

/// Returns all configs of a topic, or none if the request fails.
async fn describe_or_empty(client: &Client, topic: &TopicName) -> Vec<ConfigEntry> {
    client.admin().topic_configs(topic.as_str()).await.unwrap_or_default()
}

/// Returns the effective values of the configs that affect retention.
async fn limits_of(client: &Client, topic: &TopicName) -> Result<Configs, ClientError> {
    let entries = client.admin().topic_configs(topic.as_str()).await?;
    let limits = entries.into_iter().filter(|entry| affects_retention(&entry.name));
    Ok(limits.map(|entry| (entry.name, entry.value.unwrap_or_default())).collect_map())
}

/// Returns whether these configs delete records by age or log size.
fn expires(limits: &Configs) -> bool {
    let has_limit = limits
        .iter()
        .any(|(name, value)| name != CLEANUP_POLICY && retains_less("delete", name, value, "-1"));
    has_limit && limits.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete"))
}

/// The protocol encodes array lengths as `i32`, so the count always fits.
pub(super) fn partition_count(topic: &TopicInfo) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}
