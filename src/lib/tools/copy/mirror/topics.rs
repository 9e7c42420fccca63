//! Creates target topics and keeps their partition counts and configs in sync with the source.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checkpoints, Configs, Mirror, Skipped, is_unknown_topic};
use crate::client::{
    AlterOp, Client, ClientError, Cluster, ErrorCode, Isolation, NewTopic, TopicInfo,
    try_concurrently,
};
use crate::records::text::shell_quote;
use crate::tools::admin::retention::compacts;
use crate::tools::admin::topic_config::{
    CLEANUP_POLICY, affects_retention, effective_after, lower_limits, overrides, retains_less,
};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::write::create::{self, ConfigChanges, Inherited, Probe, TopicSpec, to_list};
use crate::tools::write::target::check_schema_conflicts;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName};

/// The number of topics checked for config changes per checkpoint. Each takes one request.
const CONFIG_SYNC_TOPICS_MAX: usize = 20;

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
        let is_new = |topic: &TopicInfo| self.existing(topic, target).is_none();
        let mut checked = Vec::new();
        for topic in self.admit_topics(topics, target) {
            match self.check_schemas(&topic, target) {
                Ok(()) => checked.push((topic, TopicSpec::default())),
                Err(error) => {
                    self.skip_unless_retriable(Skipped::Topic(topic.name.clone()), error)?
                }
            }
        }

        let topics = self.for_all(Side::Source, checked, async |topic, spec| {
            *spec = self.describe_source(topic, target).await?;
            Ok(())
        })?;
        // Validate first. A topic hidden by ACLs looks deleted, but its checkpoints must be kept.
        let infos = topics.iter().map(|(topic, _)| topic);
        let validation = self.to.wait(self.start_validation(infos, target))?;
        let topics = self.for_all(Side::Target, topics, async |topic, spec| {
            if !is_new(topic) {
                return Ok(());
            }
            self.validate_create(topic, spec, &validation, Probe::OnePartition).await.map(drop)
        })?;

        // Reset the checkpoints before creating the topic. In the opposite order, a crash in
        // between would make the next run skip records.
        let topics = self.reset_checkpoints(topics, is_new)?;

        let new = topics.iter().filter(|(topic, _)| is_new(topic));
        let created = self.to.wait(self.create_all(new.map(|(_, spec)| &spec.new)))?;
        let topics = self.for_all(Side::Target, topics, async |topic, spec| {
            let existing = match self.existing(topic, target) {
                Some(existing) => existing.clone(),
                None => self.new_target(topic, spec, &created).await?,
            };
            self.prepare_topic(topic, spec, &existing).await
        })?;
        let created: BTreeSet<&TopicName> = topics.iter().map(|(topic, _)| &topic.name).collect();
        self.topic_configs.borrow_mut().retain(|(name, _)| !created.contains(name));
        self.removed_configs.borrow_mut().retain(|name, _| !created.contains(name));
        // An earlier attempt in follow mode may have skipped these topics.
        self.skipped
            .borrow_mut()
            .retain(|what, _| !matches!(what, Skipped::Topic(name) if created.contains(name)));
        self.topic_configs.borrow_mut().extend(
            topics.iter().map(|(topic, spec)| (topic.name.clone(), spec.new.configs.clone())),
        );
        Ok(topics.into_iter().map(|(topic, _)| topic).collect())
    }

    /// Returns the target of a topic, if it exists.
    pub fn existing<'c>(&self, topic: &TopicInfo, target: &'c Cluster) -> Option<&'c TopicInfo> {
        target.topics.get(&self.prefix.topic(&topic.name))
    }

    /// Resets the checkpoints of the new topics, and returns the topics that can go on.
    fn reset_checkpoints(
        &self,
        topics: Vec<(TopicInfo, TopicSpec)>,
        is_new: impl Fn(&TopicInfo) -> bool,
    ) -> Result<Vec<(TopicInfo, TopicSpec)>, ToolError> {
        let restart = |topics: &[&TopicInfo]| {
            let mut checkpoints = Checkpoints::new();
            for topic in topics {
                for partition in &topic.partitions {
                    checkpoints.insert(topic.tp(partition), (Offset::ZERO, OffsetMap::default()));
                }
            }
            checkpoints
        };
        let new: Vec<&TopicInfo> =
            topics.iter().map(|(topic, _)| topic).filter(|topic| is_new(topic)).collect();
        match self.commit(&restart(&new)) {
            Ok(_) => Ok(topics),
            Err(error) if error.is_retriable() => Err(error),
            // Separate commits show which topics the error concerns.
            Err(_) => self.for_all(Side::Source, topics, async |topic, _| {
                if !is_new(topic) {
                    return Ok(());
                }
                self.commit_async(&restart(&[topic])).await.map(drop)
            }),
        }
    }

    /// Reads the source's configs, and describes the topic to create if `target` lacks it.
    pub(super) async fn describe_source(
        &self,
        topic: &TopicInfo,
        target: &Cluster,
    ) -> Result<TopicSpec, ClientError> {
        let sources = create::source_configs(self.from.client, &topic.name).await?;
        let mut spec = TopicSpec::new(topic, sources, &self.prefix.topic(&topic.name));
        spec.new.replicas = self.options.replicas;
        if self.existing(topic, target).is_none() {
            spec.inherit(topic, Inherited::InOtherCluster, self.reporter);
        }
        Ok(spec)
    }

    /// Fails if mirroring `topic` would overwrite a schema in the target's registry.
    pub(super) fn check_schemas(
        &self,
        topic: &TopicInfo,
        target: &Cluster,
    ) -> Result<(), ToolError> {
        let Some(existing) = self.existing(topic, target) else { return Ok(()) };
        let hint = "exclude the topic, e.g. with --exclude _schemas, and decode the mirrored records \
             with the source's registry";
        check_schema_conflicts(self.from, topic, self.to, existing, hint)
    }

    /// Runs `step` for all topics concurrently and returns those for which it succeeded.
    fn for_all(
        &self,
        side: Side,
        topics: Vec<(TopicInfo, TopicSpec)>,
        step: impl AsyncFn(&TopicInfo, &mut TopicSpec) -> Result<(), ToolError>,
    ) -> Result<Vec<(TopicInfo, TopicSpec)>, ToolError> {
        let (endpoint, name) = match side {
            Side::Source => (self.from, "source"),
            Side::Target => (self.to, "target"),
        };
        let each =
            topics.into_iter().map(async |(topic, mut spec)| match step(&topic, &mut spec).await {
                Ok(()) => Ok(Some((topic, spec))),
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

    /// Creates topics in batches, and returns the names of those that were created.
    async fn create_all(
        &self,
        topics: impl Iterator<Item = &NewTopic>,
    ) -> Result<BTreeSet<String>, ClientError> {
        let topics: Vec<NewTopic> = topics.cloned().collect();
        let results = match self.to.client.admin().create_topics(&topics, false).await {
            Err(error) if !error.is_retriable() => Vec::new(),
            results => results?,
        };
        Ok(results.into_iter().filter(|(_, result)| result.is_ok()).map(|(name, _)| name).collect())
    }

    /// Waits for a new target topic. One that is not among those `created` gets another attempt,
    /// without the configs that the target rejects.
    async fn new_target(
        &self,
        topic: &TopicInfo,
        spec: &TopicSpec,
        created: &BTreeSet<String>,
    ) -> Result<TopicInfo, ToolError> {
        let client = self.to.client;
        let name = self.prefix.topic(&topic.name);
        if !created.contains(&spec.new.name)
            && let Err(error) = self.creator.create(spec).await
        {
            if error.client_error().and_then(ClientError::code)
                != Some(ErrorCode::TopicAlreadyExists)
            {
                return Err(error);
            }
            // A retried request or another client created it. Either way it has no checkpoints.
            self.had_records.borrow_mut().remove(&topic.name);
            return Ok(client.wait_for_topic(&name, 1).await?);
        }
        self.had_records.borrow_mut().insert(topic.name.clone(), false);
        let created = client.wait_for_topic(&name, topic.partitions.len()).await?;
        if spec.sources.is_empty() {
            self.creator.override_defaults(spec).await?;
        }
        Ok(created)
    }

    /// Gives the target topic the partition count and configs of the source topic.
    async fn prepare_topic(
        &self,
        topic: &TopicInfo,
        spec: &mut TopicSpec,
        existing: &TopicInfo,
    ) -> Result<(), ToolError> {
        let client = self.to.client;
        let changes = self.plan_changes(topic, spec, existing).await?;
        if existing.partitions.len() < topic.partitions.len() {
            client
                .admin()
                .create_partitions(&existing.name, partition_count(topic), &[], false)
                .await?;
            client.wait_for_topic(&existing.name, topic.partitions.len()).await?;
        }
        self.creator.alter(existing.name.as_str(), changes, false).await.map(drop)
    }

    /// Sets the overrides of `spec` to those that an existing target needs, and returns the changes
    /// that lead there. Fails if the target would still lose records.
    ///
    /// Unchanged configs must not be set again, because brokers before 2.3 lack
    /// IncrementalAlterConfigs.
    pub(super) async fn plan_changes(
        &self,
        topic: &TopicInfo,
        spec: &mut TopicSpec,
        existing: &TopicInfo,
    ) -> Result<ConfigChanges, ToolError> {
        let name = &topic.name;
        let targets = self.creator.describe(existing.name.as_str()).await?;
        if spec.sources.is_empty() || (targets.is_empty() && !spec.new.configs.is_empty()) {
            // The topic keeps the configs with which it was created.
            return Ok(ConfigChanges::new());
        }
        let applied = self.applied_configs(name);
        let wanted = create::target_configs(&spec.sources, &targets, &applied);
        let mut before = overrides(&targets);
        before.retain(|name, value| wanted.contains_key(name) || applied.get(name) == Some(value));

        let may_matter = self.options.follows || wanted.keys().any(|name| affects_retention(name));
        if may_matter && !self.had_records.borrow().contains_key(name) {
            let is_empty = tokio::time::timeout(offsets::BEST_EFFORT_TIMEOUT, self.is_empty(name))
                .await
                == Ok(Some(true));
            self.had_records.borrow_mut().insert(name.clone(), !is_empty);
        }
        let changes = self.changes(name, &before, &wanted).await?;

        if !self.options.allows_loss {
            let after = effective_after(&targets, &to_list(&changes));
            create::check_key_partitions(topic.partitions.len(), existing, &after)?;
            if compacts(&after) && existing.partitions.len() < topic.partitions.len() {
                self.check_growth(topic).await?;
            }
            let source = (topic, spec.sources.as_slice());
            create::check_lossless(&self.loss, source, after, topic.partitions.len()).await?;
        }
        for (entry, target, source) in lower_limits(&targets, &spec.sources) {
            let config = &entry.name;
            if !wanted.contains_key(config) && !before.contains_key(config) {
                self.reporter.warn(&format!(
                    "topic '{}' has {config}={target} in the target and retains less than with \
                     the source's value {source}",
                    existing.name
                ));
            }
        }
        spec.new.configs = wanted;
        Ok(changes)
    }

    /// Fails if a compacted target that needs more partitions has records of its own. A target that
    /// an earlier run has filled only follows its source.
    async fn check_growth(&self, topic: &TopicInfo) -> Result<(), ToolError> {
        if self.is_empty(&topic.name).await == Some(true) {
            return Ok(());
        }
        let tps: Vec<_> = topic.partitions.iter().map(|partition| topic.tp(partition)).collect();
        let checkpoints = self.from.client.admin().group_offsets(&self.name, Some(&tps)).await?;
        if !checkpoints.is_empty() {
            return Ok(());
        }
        let message = "the target is compacted and has fewer partitions than the source; with more, \
             later values and tombstones of its own keys would not replace the old ones";
        Err(ToolError::new(ToolErrorKind::LossyTarget, message)
            .hint("delete the target topic first, or copy anyway with --allow-loss"))
    }

    /// Returns whether the target topic is empty, or `None` if a request fails.
    async fn is_empty(&self, topic: &TopicName) -> Option<bool> {
        let name = self.prefix.topic(topic);
        let tps = offsets::list_partitions(self.to.client, name.as_str(), None).await.ok()?;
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
        changes: &mut ConfigChanges,
    ) -> Result<(), ClientError> {
        if self.had_records.borrow().get(topic) != Some(&true)
            || !changes.keys().any(|name| affects_retention(name))
        {
            return Ok(());
        }

        let sources = limits_of(self.from.client, topic).await?;
        let topic = &self.prefix.topic(topic);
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

    /// Returns the operations that turn `before` into `now`. Overrides that only the target has are
    /// left alone.
    async fn changes(
        &self,
        topic: &TopicName,
        before: &Configs,
        now: &Configs,
    ) -> Result<ConfigChanges, ClientError> {
        let set = now.iter().filter(|(name, value)| before.get(*name) != Some(*value));
        let set = set.map(|(name, value)| (name.clone(), AlterOp::Set(value.clone())));
        let unset = before
            .keys()
            .filter(|name| !now.contains_key(*name))
            .map(|name| (name.clone(), AlterOp::Delete));
        let mut changes: BTreeMap<_, _> = set.chain(unset).collect();
        self.protect_existing_records(topic, &mut changes).await?;
        Ok(changes)
    }

    /// Applies the source's current configs to a target that was given `before`. Returns its new
    /// overrides.
    fn sync_topic_configs(
        &self,
        topic: &TopicName,
        before: &Configs,
    ) -> Result<Configs, ToolError> {
        let sources = self.from.wait(create::source_configs(self.from.client, topic))?;
        if sources.is_empty() {
            return Ok(before.clone());
        }
        let name = self.prefix.topic(topic);
        self.to.wait(async {
            let targets = match self.to.client.admin().topic_configs(name.as_str()).await {
                Err(error) if !error.is_retriable() => Vec::new(),
                entries => entries?,
            };
            let now = create::target_configs(&sources, &targets, before);
            let changes = self.changes(topic, before, &now).await?;
            self.creator.alter(name.as_str(), changes, false).await?;
            Ok(now)
        })
    }

    /// Applies source config changes for the next topics in round-robin order, starting with the
    /// `urgent` ones.
    pub(super) fn sync_configs(&self, urgent: &BTreeSet<TopicName>) -> Result<(), ToolError> {
        let mut queue = self.topic_configs.borrow_mut();
        queue.make_contiguous().sort_by_key(|(topic, _)| !urgent.contains(topic));
        for _ in 0..queue.len().min(CONFIG_SYNC_TOPICS_MAX.max(urgent.len())) {
            let Some((topic, before)) = queue.pop_front() else { break };
            match self.sync_topic_configs(&topic, &before) {
                Ok(now) => queue.push_back((topic, now)),
                // The copier detects deleted topics.
                Err(error) if error.client_error().is_some_and(is_unknown_topic) => {
                    queue.push_back((topic, before))
                }
                Err(error) => {
                    // Retry later, in case the permission is granted.
                    queue.push_back((topic.clone(), before));
                    self.skip_unless_retriable(
                        Skipped::Topic(topic.clone()),
                        error.context(format!("cannot sync configs of topic '{topic}'")),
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

/// Returns the effective values of the configs that affect retention.
async fn limits_of(client: &Client, topic: &TopicName) -> Result<Configs, ClientError> {
    let entries = client.admin().topic_configs(topic.as_str()).await?;
    let limits = entries.into_iter().filter(|entry| affects_retention(&entry.name));
    Ok(limits.map(|entry| (entry.name, entry.value.unwrap_or_default())).collect())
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
