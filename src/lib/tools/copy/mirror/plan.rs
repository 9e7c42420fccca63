//! The dry run of a mirror.

use super::topics::partition_count;
use super::validate::Validation;
use super::{Checkpoints, Configs, Mirror, Skipped};
use crate::client::{AlterOp, Cluster, GroupKind, TopicInfo, concurrently, try_concurrently};
use crate::records::error::Context as _;
use crate::tools::ToolError;
use crate::tools::admin::lag::share_group_error;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::write::create::{Probe, TopicSpec};
use crate::types::TopicPartition;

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
        let selected = topics;
        let topics = &self.admit_topics(selected.to_vec(), target);
        for topic in selected {
            let skipped = self.skipped.borrow_mut().remove(&Skipped::Topic(topic.name.clone()));
            if let Some(error) = skipped {
                on_event(PlanEvent::TopicFailed(topic, error));
            }
        }
        let tps_by_topic =
            self.from.wait(try_concurrently(topics.iter().map(|topic| {
                offsets::list_partitions(self.from.client, topic.name.as_str(), None)
            })))?;
        let mut all_tps: Vec<TopicPartition> = tps_by_topic.concat();
        all_tps.sort_by(Ord::cmp);
        let ends = self.from.watermarks(&all_tps)?.require_all()?;
        let saved = self.plan_checkpoints(&all_tps, target, &ends);
        let saved = match saved.context("cannot read the progress of earlier runs") {
            Ok(saved) => saved,
            // Report the error and continue with the rest of the plan.
            Err(error) => {
                on_event(PlanEvent::Failed(error));
                Checkpoints::new()
            }
        };

        let validation = self.to.wait(self.start_validation(topics.iter(), target))?;
        let plans = topics.iter().map(|topic| self.plan_configs(topic, target, &validation));
        let topic_configs = self.to.wait(concurrently(plans));
        for ((topic, tps), topic_configs) in topics.iter().zip(&tps_by_topic).zip(topic_configs) {
            let checked = self.check_schemas(topic, target);
            on_event(match checked.and(topic_configs) {
                Ok(configs) => {
                    PlanEvent::Topic { topic, records: offsets_left(tps, &ends, &saved), configs }
                }
                Err(error) => PlanEvent::TopicFailed(topic, error),
            });
        }

        if let Err(error) = self.plan_groups(&all_tps, on_event) {
            on_event(PlanEvent::Failed(error));
        }
        Ok(())
    }

    /// Loads the checkpoints of the partitions that exist in the target, and reports the duplicates
    /// and gaps that a run may cause in them.
    fn plan_checkpoints(
        &self,
        tps: &[TopicPartition],
        target: &Cluster,
        source_ends: &Watermarks,
    ) -> Result<Checkpoints, ToolError> {
        let existing: Vec<TopicPartition> =
            tps.iter().filter(|tp| has_partition(target, &self.prefix.tp(tp))).cloned().collect();
        if existing.is_empty() {
            return Ok(Checkpoints::new());
        }
        let mut target_ends = self.to.watermarks(&self.prefix.tps(&existing))?;
        let saved =
            self.load_checkpoints(&existing, &self.from.client.cluster(), &mut target_ends)?;
        self.report_discontinuities(&existing, &saved, source_ends, &target_ends);
        Ok(saved)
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
        let committed = self
            .from
            .wait(concurrently(wanted.keys().map(|group| self.source_offsets(group, tps))));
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
        validation: &Validation,
    ) -> Result<Configs, ToolError> {
        let in_the = |side: &str| format!("topic '{}' in the {side}", topic.name);
        let spec = self.describe_source(topic, target).await.with_context(|| in_the("source"))?;
        let validated = self.validate(topic, spec, self.existing(topic, target), validation);
        validated.await.with_context(|| in_the("target"))
    }

    /// Sends the requests of a run with `validate_only`.
    async fn validate(
        &self,
        topic: &TopicInfo,
        mut spec: TopicSpec,
        existing: Option<&TopicInfo>,
        validation: &Validation,
    ) -> Result<Configs, ToolError> {
        let Some(existing) = existing else {
            return self.validate_create(topic, &mut spec, validation, Probe::Exact).await;
        };
        if existing.partitions.len() < topic.partitions.len() {
            self.to
                .client
                .admin()
                .create_partitions(&existing.name, partition_count(topic), &[], true)
                .await?;
        }
        let changes = self.plan_changes(topic, &mut spec, existing).await?;
        let changes = self.creator.alter(existing.name.as_str(), changes, true).await?;
        Ok(changes
            .into_iter()
            .filter_map(
                |(name, op)| if let AlterOp::Set(value) = op { Some((name, value)) } else { None },
            )
            .collect())
    }
}

fn has_partition(cluster: &Cluster, tp: &TopicPartition) -> bool {
    cluster.topics.get(&tp.topic).is_some_and(|topic| topic.partition(tp.partition).is_some())
}

/// Counts the source offsets of these partitions that follow their checkpoints.
fn offsets_left(tps: &[TopicPartition], ends: &Watermarks, saved: &Checkpoints) -> i64 {
    let mut count = 0;
    for tp in tps {
        let Some((start, end)) = ends.of(tp) else { continue };
        let resumed_at = saved.get(tp).map_or(start, |(at, _)| start.max(*at).min(end));
        count += (end - resumed_at).get();
    }
    count
}
