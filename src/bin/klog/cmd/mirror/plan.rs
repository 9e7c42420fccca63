//! `klog mirror --dry-run`: what a run would do. Must never change anything.

use std::collections::BTreeMap;

use klog::client::{AlterOp, Cluster, NewTopic, TopicInfo, together, try_together};
use klog::types::TopicPartition;
use serde_json::json;

use super::Mirror;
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
        let noted = match there.is_empty() {
            true => BTreeMap::new(),
            false => self.noted(&there, &self.from.client.cluster(), &mut Ends::read(&self.to, &there)?)?,
        };
        let left = |tp: &TopicPartition| {
            ends.of(tp).map(|(start, end)| (end - noted.get(tp).map_or(start, |(at, _)| start.max(*at).min(end))).get())
        };
        let settings = self.to.wait(together(topics.iter().map(|topic| self.would_set(topic, target))));
        for ((topic, tps), settings) in topics.iter().zip(each).zip(settings) {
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
                Err(error) => report.fail(json!({ "topic": name }), error.context(format!("topic '{name}'"))),
            }
        }
        if !self.groups.is_empty() {
            let (wanted, whole) = self.wanted_groups()?;
            whole?;
            let names: Vec<String> = wanted.into_keys().collect();
            if !names.is_empty() {
                self.talk.note(format!("groups that would be moved in the target, where they are not further there: {}", names.join(", ")));
            }
        }
        report.finish()
    }

    /// The settings that the topic would get in the target. Fails where that would not make it.
    async fn would_set(&self, topic: &TopicInfo, target: &Cluster) -> anyhow::Result<BTreeMap<String, String>> {
        let new = NewTopic { replicas: self.replicas, ..like(&self.from.client, topic).await? };
        if !target.topics.contains_key(&topic.name) {
            return self.can_make(&new).await.map(|()| new.configs);
        }
        let changes = self.changes(&topic.name, &self.settings_to_change(topic, &new).await, &new.configs).await?;
        Ok(changes.into_iter().filter_map(|(name, op)| if let AlterOp::Set(value) = op { Some((name, value)) } else { None }).collect())
    }
}
