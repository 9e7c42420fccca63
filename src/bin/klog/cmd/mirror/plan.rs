//! `klog mirror --dry-run`: what a run would do. Must never change anything.

use std::collections::BTreeMap;

use anyhow::Context as _;
use klog::client::{AlterOp, Cluster, GroupKind, NewTopic, TopicInfo, together, try_together};
use klog::types::TopicPartition;
use serde_json::json;

use super::{Mirror, Settings};
use crate::cmd::group::share_group;
use crate::cmd::place::{self, Ends};
use crate::cmd::topic::copy::like;
use crate::report::Report;

impl Mirror {
    /// Shows of each topic how many offsets are left to be mirrored, and what would become of it in the target.
    pub(super) fn show(&self, topics: &[TopicInfo], target: &Cluster) -> anyhow::Result<()> {
        let mut report = Report::new(self.talk, "topics", &["topic", "partitions", "records", "target", "settings"]);
        let each = self.from.wait(try_together(topics.iter().map(|topic| place::ask_partitions(&self.from, topic.name.as_str(), None))))?;
        let ends = Ends::read(&self.from, &each.concat())?.whole()?;
        let is_there = |tp: &TopicPartition| target.topics.get(&tp.topic).is_some_and(|there| there.partition(tp.partition).is_some());
        let there: Vec<TopicPartition> = each.concat().into_iter().filter(is_there).collect();
        let noted = || {
            let mut targets = Ends::read(&self.to, &there)?;
            let noted = self.noted(&there, &self.from.client.cluster(), &mut targets)?;
            self.tell_seams(&there, &noted, &ends, &targets);
            anyhow::Ok(noted)
        };
        // What would end a run is told, and the rest is shown all the same.
        let noted = if there.is_empty() { Ok(BTreeMap::new()) } else { noted().context("cannot read the progress of earlier runs") };
        let noted = noted.map_err(|error| report.fail(json!({ "topic": null }), error)).unwrap_or_default();
        let left = |tp: &TopicPartition| {
            ends.of(tp).map(|(start, end)| (end - noted.get(tp).map_or(start, |(at, _)| start.max(*at).min(end))).get())
        };
        let settings = self.to.wait(together(topics.iter().map(|topic| self.would_set(topic, target))));
        for ((topic, tps), settings) in topics.iter().zip(&each).zip(settings) {
            let (name, count, records) = (topic.name.as_str(), topic.partitions.len(), tps.iter().filter_map(left).sum::<i64>());
            let becomes = match target.topics.get(&topic.name).map(|there| there.partitions.len()) {
                None => "would be made".to_owned(),
                Some(has) if has < count => format!("would grow from {has}"),
                Some(_) => "is there".to_owned(),
            };
            match settings {
                Ok(set) => {
                    let shown: Vec<String> = set.iter().map(|(name, value)| format!("{name}={value}")).collect();
                    let shown = if shown.is_empty() { "-".to_owned() } else { shown.join(" ") };
                    let object = json!({ "topic": name, "partitions": count, "records": records, "target": becomes, "settings": set });
                    report.add(vec![name.to_owned(), count.to_string(), records.to_string(), becomes, shown], object);
                }
                Err(error) => report.fail(json!({ "topic": name }), error),
            }
        }
        if let Err(error) = self.tell_groups(&each.concat(), &mut report) {
            report.fail(json!({ "topic": null }), error);
        }
        report.finish()
    }

    fn tell_groups(&self, tps: &[TopicPartition], report: &mut Report) -> anyhow::Result<()> {
        if self.groups.is_empty() {
            return Ok(());
        }
        let (wanted, whole) = self.wanted_groups()?;
        let admin = self.from.client.admin();
        let committed = self.from.wait(together(wanted.keys().map(|group| admin.group_offsets(group, Some(tps)))));
        let mut names = Vec::new();
        for ((group, kind), committed) in wanted.iter().zip(committed) {
            match committed {
                _ if *kind == GroupKind::Share => report.fail(json!({ "topic": null, "group": group }), share_group(group)),
                Err(error) => report.fail(json!({ "topic": null, "group": group }), error),
                Ok(committed) => names.extend((!committed.is_empty()).then_some(group.as_str())),
            }
        }
        if !names.is_empty() {
            self.talk.note(format!("groups whose offsets would be synced, unless already ahead in the target: {}", names.join(", ")));
        }
        whole
    }

    /// The settings that the topic would get in the target. Fails where a run would.
    async fn would_set(&self, topic: &TopicInfo, target: &Cluster) -> anyhow::Result<Settings> {
        let in_the = |side: &str| format!("topic '{}' in the {side}", topic.name);
        let new = NewTopic { replicas: self.replicas, ..like(&self.from.client, topic).await.with_context(|| in_the("source"))? };
        let mut set = self.try_out(topic, new, target.topics.get(&topic.name)).await.with_context(|| in_the("target"))?;
        set.retain(|name, _| !self.unknown_settings.borrow().contains(name));
        Ok(set)
    }

    /// Has the target check what a run would ask of it.
    async fn try_out(&self, topic: &TopicInfo, new: NewTopic, there: Option<&TopicInfo>) -> anyhow::Result<Settings> {
        let Some(there) = there else { return self.can_make(&new).await.map(|()| new.configs) };
        if there.partitions.len() < topic.partitions.len() {
            self.to.client.admin().create_partitions(&topic.name, i32::try_from(topic.partitions.len())?, &[], true).await?;
        }
        let changes = self.changes(&topic.name, &self.settings_to_change(topic, &new).await, &new.configs).await?;
        self.alter(&topic.name, &changes, true).await?;
        Ok(changes.into_iter().filter_map(|(name, op)| if let AlterOp::Set(value) = op { Some((name, value)) } else { None }).collect())
    }
}
