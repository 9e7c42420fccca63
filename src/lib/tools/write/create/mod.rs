//! Creates a topic like a source topic, and keeps its configs like the source's.

mod configs;
mod rejected;

use std::collections::BTreeMap;

pub use self::configs::{check_key_partitions, check_lossless, source_configs, target_configs};
use self::configs::{is_needed, keep_capacity, keeping_everything, new_target_configs};
use self::rejected::{Rejections, is_rejection};
use crate::client::{
    AlterConfig, AlterOp, Client, ClientError, ConfigEntry, ConfigResource, ErrorCode, NewTopic,
    TopicInfo,
};
use crate::tools::admin::topic_config::{Configs, effective, effective_after, overrides, value_in};
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// Changes of topic configs, by name.
pub type ConfigChanges = BTreeMap<String, AlterOp>;

/// What a target topic is made from.
#[derive(Clone, Default)]
pub struct TopicSpec {
    /// All configs of the source topic. Empty if they cannot be read.
    pub sources: Vec<ConfigEntry>,
    /// The target topic, with the overrides that it inherits.
    pub new: NewTopic,
    /// The overrides that the user has chosen. They take precedence, and are never dropped.
    pub chosen: Configs,
}

impl TopicSpec {
    /// Describes a topic with the partition count of `source`, and without overrides.
    pub fn new(source: &TopicInfo, sources: Vec<ConfigEntry>, name: &TopicName) -> TopicSpec {
        // The protocol encodes array lengths as `i32`, so the count always fits.
        let partitions = i32::try_from(source.partitions.len()).ok();
        let new = NewTopic { name: name.to_string(), partitions, ..NewTopic::default() };
        TopicSpec { sources, new, chosen: Configs::new() }
    }

    /// Sets the overrides with which a new topic keeps what `source` keeps. Kafka's defaults stand in
    /// for those of another cluster.
    pub fn inherit(&mut self, source: &TopicInfo, inherited: Inherited, reporter: &dyn Reporter) {
        let sources = &self.sources;
        let like = |defaults| new_target_configs(&source.name, sources, defaults, reporter);
        self.new.configs = match inherited {
            Inherited::Overrides if !sources.is_empty() => overrides(sources),
            Inherited::InSameCluster => like(sources),
            Inherited::InOtherCluster | Inherited::Overrides => like(&[]),
        };
        let count = self.new.partitions.and_then(|count| usize::try_from(count).ok());
        keep_capacity(sources, &mut self.new.configs, source.partitions.len(), count.unwrap_or(0));
    }

    /// Like [`Self::inherit`], for a source of which only the configs are left.
    pub(in crate::tools) fn inherit_saved(&mut self, source: &TopicName, reporter: &dyn Reporter) {
        self.new.configs = new_target_configs(source, &self.sources, &[], reporter);
    }
}

/// Which configs a new topic inherits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inherited {
    /// Only the source's overrides, for a topic that does not get its records.
    Overrides,
    /// Those that keep the records, in a cluster with the source's defaults.
    InSameCluster,
    /// The same, in a cluster whose defaults may differ.
    InOtherCluster,
}

/// What a validation asks the cluster. Apache Kafka charges each validated partition to the quota
/// `controller_mutation_rate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The topic as it would be created.
    Exact,
    /// The topic with one partition, unless the cluster rejects that.
    OnePartition,
}

/// Creates and alters the topics of one target cluster. It drops the inherited configs that the
/// cluster rejects, unless the topic would then lose records.
pub struct TopicCreator<'a> {
    client: &'a Client,
    /// Whether a config is dropped even if it keeps records.
    pub allows_loss: bool,
    rejections: Rejections,
    reporter: &'a dyn Reporter,
}

impl<'a> TopicCreator<'a> {
    /// Sends no request.
    pub fn new(client: &'a Client, reporter: &'a dyn Reporter) -> TopicCreator<'a> {
        TopicCreator { client, allows_loss: false, rejections: Rejections::default(), reporter }
    }

    /// Checks that the cluster accepts the topic. Unless it has a replication factor, gives it the
    /// source's as far as the cluster allows, and at least the cluster's default. Returns the
    /// overrides that the topic would get.
    pub async fn validate(
        &self,
        spec: &mut TopicSpec,
        source_replicas: i16,
        probe: Probe,
    ) -> Result<Configs, ToolError> {
        let mut candidate = spec.new.clone();
        candidate.configs.extend(spec.chosen.clone());
        if probe == Probe::OnePartition {
            candidate.partitions = Some(1);
        }
        let default = match self.send(&candidate, true).await {
            // A policy may require more partitions.
            Err(error)
                if is_rejection(&error) || error.code() == Some(ErrorCode::InvalidPartitions) =>
            {
                let default;
                (candidate, default) = self.send_accepted(spec, true).await?;
                default
            }
            validated => validated?,
        };

        if spec.new.replicas.is_some() {
            return Ok(candidate.configs);
        }
        for replicas in (default.unwrap_or(1).saturating_add(1)..=source_replicas).rev() {
            candidate.replicas = Some(replicas);
            match self.send(&candidate, true).await {
                Ok(_) => {
                    spec.new.replicas = Some(replicas);
                    break;
                }
                Err(error) if error.code() == Some(ErrorCode::InvalidReplicationFactor) => {}
                Err(error) if is_rejection(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(candidate.configs)
    }

    /// Creates the topic.
    pub async fn create(&self, spec: &TopicSpec) -> Result<(), ToolError> {
        self.send_accepted(spec, false).await.map(drop)
    }

    /// Overrides the defaults of its cluster with which a new topic would keep or accept less than
    /// its source. Only an existing topic shows them.
    pub async fn override_defaults(&self, spec: &TopicSpec) -> Result<(), ToolError> {
        let topic = &spec.new.name;
        let targets = self.describe(topic).await?;
        let sources = if spec.sources.is_empty() { &keeping_everything() } else { &spec.sources };
        let own = overrides(&targets);
        let mut wanted = target_configs(sources, &targets, &Configs::new());
        wanted.retain(|name, _| !own.contains_key(name) && value_in(&targets, name).is_some());
        let changes = wanted.into_iter().map(|(name, value)| (name, AlterOp::Set(value)));
        self.alter(topic, changes.collect(), false).await.map(drop)
    }

    /// Changes the configs of a topic, and returns the changes that the cluster has accepted.
    pub async fn alter(
        &self,
        topic: &str,
        changes: ConfigChanges,
        validate_only: bool,
    ) -> Result<ConfigChanges, ToolError> {
        let send = async |changes: &ConfigChanges, validate_only| {
            if changes.is_empty() {
                return Ok(());
            }
            let resource = ConfigResource::topic(topic);
            self.client.admin().alter_configs(&resource, &to_list(changes), validate_only).await
        };
        // The user may not be authorized to ask again for what the creation has dropped.
        let mut accepted = self.rejections.without_dropped(topic, &changes);
        let rejection = send(&accepted, validate_only).await.err();
        let must_resend = rejection.is_some();
        if let Some(error) = rejection {
            let validate = async |changes: &ConfigChanges| send(changes, true).await;
            accepted = self.rejections.find_accepted(error, &accepted, validate).await?;
        }
        if accepted.len() < changes.len() {
            let targets = self.describe(topic).await?;
            let wanted = effective_after(&targets, &to_list(&changes));
            self.check_dropped(topic, (&changes, &accepted), (&effective(&targets), &wanted))?;
        }
        if must_resend {
            send(&accepted, validate_only).await?;
        }
        Ok(accepted)
    }

    /// Returns all configs of a topic, or none if the broker refuses to describe them.
    pub async fn describe(&self, topic: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        let admin = self.client.admin();
        // A broker may not know a new topic yet.
        match self.client.retry("DescribeConfigs", || admin.topic_configs(topic)).await {
            Err(error) if !error.is_retriable() => Ok(Vec::new()),
            entries => entries,
        }
    }

    /// Sends a topic without the configs that the cluster rejects. Returns what it has sent, and the
    /// result of [`Self::send`].
    async fn send_accepted(
        &self,
        spec: &TopicSpec,
        validate_only: bool,
    ) -> Result<(NewTopic, Option<i16>), ToolError> {
        let topic_with = |inherited: &ConfigChanges| {
            let mut new = spec.new.clone();
            new.configs.retain(|name, _| inherited.contains_key(name));
            new.configs.extend(spec.chosen.clone());
            new
        };
        let inherited =
            spec.new.configs.iter().filter(|(name, _)| !spec.chosen.contains_key(*name));
        let inherited: BTreeMap<_, _> =
            inherited.map(|(name, value)| (name.clone(), AlterOp::Set(value.clone()))).collect();
        let complete = topic_with(&inherited);
        let error = match self.send(&complete, validate_only).await {
            Ok(replicas) => return Ok((complete, replicas)),
            Err(error) => error,
        };

        let validate =
            async |configs: &ConfigChanges| self.send(&topic_with(configs), true).await.map(drop);
        let accepted = self.rejections.find_accepted(error, &inherited, validate).await?;
        let name = &complete.name;
        self.check_dropped(name, (&inherited, &accepted), (&Configs::new(), &complete.configs))?;
        let new = topic_with(&accepted);
        let replicas = self.send(&new, validate_only).await?;
        if !validate_only {
            self.rejections.note_dropped(name, &inherited, &accepted);
        }
        Ok((new, replicas))
    }

    /// Sends one CreateTopics request. Returns the replication factor, if the broker reports it.
    async fn send(&self, new: &NewTopic, validate_only: bool) -> Result<Option<i16>, ClientError> {
        let topics = std::slice::from_ref(new);
        let mut outcomes = self.client.admin().create_topics(topics, validate_only).await?;
        let created = outcomes.pop().map(|(_, outcome)| outcome).transpose()?;
        Ok(created.and_then(|created| created.replicas))
    }

    /// Fails if the topic would lose records without the changes that were not accepted, and else
    /// warns about them. Without any change it has the `current` configs, and with all the `wanted`.
    fn check_dropped(
        &self,
        topic: &str,
        (changes, accepted): (&ConfigChanges, &ConfigChanges),
        (current, wanted): (&Configs, &Configs),
    ) -> Result<(), ToolError> {
        for (name, op) in changes.iter().filter(|(name, _)| !accepted.contains_key(*name)) {
            let config = format!("{name}={}", wanted.get(name).map_or("", String::as_str));
            if !self.allows_loss && is_needed(name, current, wanted) {
                let message = format!(
                    "the target rejects {config}, without which topic '{topic}' would lose what the \
                     source keeps: {}",
                    self.rejections.reason(name, op)
                );
                return Err(ToolError::new(ToolErrorKind::LossyTarget, message)
                    .hint("to copy without that config, pass --allow-loss"));
            }
            if let Some(reason) = self.rejections.take_unreported(name, op) {
                self.reporter
                    .warn(&format!("copying without {config}, which the target rejects: {reason}"));
            }
        }
        Ok(())
    }
}

/// Converts changes to the form of a request.
pub fn to_list(changes: &ConfigChanges) -> Vec<AlterConfig> {
    changes.iter().map(|(name, op)| AlterConfig { name: name.clone(), op: op.clone() }).collect()
}
