//! The dry run of a mirror.

use std::collections::BTreeMap;

use super::topics::{TopicSpec, partition_count};
use super::{Configs, Mirror, Skipped};
use crate::client::{AlterOp, Cluster, GroupKind, TopicInfo, concurrently, try_concurrently};
use crate::toolkit::error::Context as _;
use crate::toolkit::lag::share_group_error;
use crate::toolkit::{ToolError, offsets};
use crate::types::{CollectMap as _, TopicPartition};

/// One finding of [`Mirror::plan`].
#[derive(Debug)]
pub enum PlanEvent<'a> {
    /// A topic would be mirrored.
    Topic {
        /// The source topic.
        topic: &'a TopicInfo,
        /// The number of offsets left to copy.
        records: i64,
        /// The configs that would be set in the target.
        configs: Configs,
    },
    /// A topic would be skipped.
    TopicFailed(&'a TopicInfo, ToolError),
    /// A group would be skipped.
    GroupFailed(&'a str, ToolError),
    /// The run would fail.
    Failed(ToolError),
}

impl Mirror<'_> {
    /// Reports what a run would do, without changing either cluster.
    pub fn plan(
        &self,
        topics: &[TopicInfo],
        target: &Cluster,
        on_event: &mut dyn FnMut(PlanEvent<'_>),
    ) -> Result<(), ToolError> {
        let each =
            self.from.wait(try_concurrently(topics.iter().map(|topic| {
                offsets::list_partitions(self.from.client, topic.name.as_str(), None)
            })))?;
        let ends = self.from.watermarks(&each.concat())?.require_all()?;
        let is_there = |tp: &TopicPartition| {
            target
                .topics
                .get(&tp.topic)
                .is_some_and(|existing| existing.partition(tp.partition).is_some())
        };
        let existing: Vec<TopicPartition> = each.concat().into_iter().filter(is_there).collect();
        let saved = || {
            let mut targets = self.to.watermarks(&existing)?;
            let saved =
                self.load_checkpoints(&existing, &self.from.client.cluster(), &mut targets)?;
            self.report_discontinuities(&existing, &saved, &ends, &targets);
            Ok::<_, ToolError>(saved)
        };

        // Report the error and continue with the rest of the plan.
        let saved = if existing.is_empty() {
            Ok(BTreeMap::new())
        } else {
            saved().context("cannot read the progress of earlier runs")
        };
        let saved = match saved {
            Ok(saved) => saved,
            Err(error) => {
                on_event(PlanEvent::Failed(error));
                BTreeMap::new()
            }
        };

        let left = |tp: &TopicPartition| {
            ends.of(tp).map(|(start, end)| {
                (end - saved.get(tp).map_or(start, |(at, _)| start.max(*at).min(end))).get()
            })
        };
        let topic_configs =
            self.to.wait(concurrently(topics.iter().map(|topic| self.plan_configs(topic, target))));
        for ((topic, tps), topic_configs) in topics.iter().zip(&each).zip(topic_configs) {
            let checked = self.check_schemas(topic, target);
            on_event(match checked.and(topic_configs) {
                Ok(configs) => {
                    PlanEvent::Topic { topic, records: tps.iter().filter_map(left).sum(), configs }
                }
                Err(error) => PlanEvent::TopicFailed(topic, error),
            });
        }

        if let Err(error) = self.plan_groups(&each.concat(), on_event) {
            on_event(PlanEvent::Failed(error));
        }
        Ok(())
    }

    fn plan_groups(
        &self,
        tps: &[TopicPartition],
        on_event: &mut dyn FnMut(PlanEvent<'_>),
    ) -> Result<(), ToolError> {
        if self.options.groups.is_empty() {
            return Ok(());
        }
        let (wanted, complete) = self.selected_groups()?;
        for (what, error) in self.skipped.take() {
            if let Skipped::Group(group) = what {
                on_event(PlanEvent::GroupFailed(&group, error));
            }
        }
        let admin = self.from.client.admin();
        let committed = self
            .from
            .wait(concurrently(wanted.keys().map(|group| admin.group_offsets(group, Some(tps)))));
        let mut names = Vec::new();
        for ((group, kind), committed) in wanted.iter().zip(committed) {
            match committed {
                _ if *kind == GroupKind::Share => {
                    on_event(PlanEvent::GroupFailed(group, share_group_error(group)))
                }
                Err(error) => on_event(PlanEvent::GroupFailed(group, error.into())),
                Ok(committed) if committed.is_empty() => {}
                Ok(_) => names.push(group.as_str()),
            }
        }

        if !names.is_empty() {
            self.reporter.info(&format!(
                "groups whose offsets would be synced, unless already ahead in the target: {}",
                names.join(", ")
            ));
        }
        complete
    }

    /// Returns the configs that a run would set in the target, or the error that it would hit.
    async fn plan_configs(
        &self,
        topic: &TopicInfo,
        target: &Cluster,
    ) -> Result<Configs, ToolError> {
        let in_the = |side: &str| format!("topic '{}' in the {side}", topic.name);
        let spec = self.describe_source(topic, target).await.with_context(|| in_the("source"))?;
        let mut set = self
            .validate(topic, spec, target.topics.get(&topic.name))
            .await
            .with_context(|| in_the("target"))?;
        set.retain(|name, _| !self.unsupported_configs.borrow().contains(name));
        Ok(set)
    }

    /// Sends the requests of a run with `validate_only`.
    async fn validate(
        &self,
        topic: &TopicInfo,
        mut spec: TopicSpec,
        existing: Option<&TopicInfo>,
    ) -> Result<Configs, ToolError> {
        let Some(existing) = existing else {
            self.validate_create(topic, &mut spec.new).await?;
            return Ok(spec.new.configs);
        };
        if existing.partitions.len() < topic.partitions.len() {
            self.to
                .client
                .admin()
                .create_partitions(&topic.name, partition_count(topic), &[], true)
                .await?;
        }
        let changes = self.plan_changes(topic, &mut spec, existing).await?;
        self.alter(&topic.name, &changes, true).await?;
        Ok(changes
            .into_iter()
            .filter_map(
                |(name, op)| if let AlterOp::Set(value) = op { Some((name, value)) } else { None },
            )
            .collect_map())
    }
}
