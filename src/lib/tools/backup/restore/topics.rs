//! Creates the topics of a restore, with configs under which their records stay.

use super::Restore;
use super::claims::{Claim, Existing};
use crate::client::{AlterOp, NewTopic, TopicInfo, try_concurrently};
use crate::records::time::now_ms;
use crate::tools::ToolError;
use crate::tools::admin::retention::{RETENTION_BYTES, RETENTION_MS, compacts, limit};
use crate::tools::admin::topic_config::{
    CLEANUP_POLICY, Configs, affects_retention, effective, effective_after, is_lower_limit,
    overrides, value_in, values_equal,
};
use crate::tools::backup::selected::MomentTopic;
use crate::tools::copy::partitions_of;
use crate::tools::write::create::{
    ConfigChanges, Probe, TopicCreator, TopicSpec, check_key_partitions, to_list,
};
use crate::types::TopicName;

const TIMESTAMP_AFTER: &str = "message.timestamp.after.max.ms";
const MESSAGE_BYTES: &str = "max.message.bytes";

impl Restore<'_> {
    /// Returns a claim for each topic.
    pub(super) fn prepare_topics(&self, states: Vec<Existing>) -> Result<Vec<Claim>, ToolError> {
        let mut creator = TopicCreator::new(self.to.client, self.reporter);
        creator.allows_loss = self.params.allows_loss;
        let each = states.into_iter().enumerate().map(async |(index, state)| {
            let name = &self.names[index];
            let prepared =
                self.prepare_topic(&creator, (&self.moment.topics[index], name), state).await;
            prepared.map_err(|error| error.context(format!("cannot prepare topic '{name}'")))
        });
        let topics = self.to.wait(try_concurrently(each))?;

        let tps = Vec::from_iter(topics.iter().flat_map(|(topic, _)| partitions_of(topic)));
        let logs = self.to.watermarks(&tps)?.require_all()?;
        let mut claims = Vec::new();
        for (index, (topic, earlier)) in topics.into_iter().enumerate() {
            // A record that has arrived since then follows the start, and counts as another's.
            let start = |tp| logs.of(&tp).map_or(0, |(start, _)| start.get());
            let ends = partitions_of(&topic).into_iter().map(start).collect();
            claims.push(self.claim(index, &topic, earlier, ends));
        }
        Ok(claims)
    }

    async fn prepare_topic(
        &self,
        creator: &TopicCreator<'_>,
        (saved, name): (&MomentTopic, &TopicName),
        state: Existing,
    ) -> Result<(TopicInfo, Option<Claim>), ToolError> {
        let client = self.to.client;
        let count = saved.partitions.len();
        let (existing, claim) = match state {
            Existing::Claimed(topic, claim) => {
                if claim.configs != self.wanted_configs(saved) {
                    self.adopt(creator, &self.spec(saved, name), (&topic, &claim.configs), count)
                        .await?;
                }
                (topic, Some(*claim))
            }
            Existing::Empty(topic) => {
                self.adopt(creator, &self.spec(saved, name), (&topic, &Configs::new()), count)
                    .await?;
                (topic, None)
            }
            Existing::Missing => {
                let mut spec = self.spec(saved, name);
                creator.validate(&mut spec, saved.replicas, Probe::OnePartition).await?;
                creator.create(&spec).await?;
                let topic = client.wait_for_topic(name, count).await?;
                creator.override_defaults(&spec).await?;
                (topic, None)
            }
        };
        if existing.partitions.len() >= count {
            return Ok((existing, claim));
        }
        let wanted = i32::try_from(count).unwrap_or(i32::MAX);
        client.admin().create_partitions(name, wanted, &[], false).await?;
        Ok((client.wait_for_topic(name, count).await?, claim))
    }

    /// Returns what makes a later run set the configs again if it changes.
    pub(super) fn wanted_configs(&self, saved: &MomentTopic) -> Configs {
        let mut configs = saved.configs.overrides.clone();
        configs.extend(self.params.configs.clone());
        configs
    }

    /// Gives an existing topic the saved configs, instead of those that an `earlier` run has given it.
    /// A consumer may have had it created with the defaults. Its own higher limits stay.
    async fn adopt(
        &self,
        creator: &TopicCreator<'_>,
        spec: &TopicSpec,
        (topic, earlier): (&TopicInfo, &Configs),
        count: usize,
    ) -> Result<(), ToolError> {
        let entries = creator.describe(topic.name.as_str()).await?;
        let own = overrides(&entries);
        let mut wanted = spec.new.configs.clone();
        wanted.extend(spec.chosen.clone());
        for name in [RETENTION_MS, RETENTION_BYTES, MESSAGE_BYTES] {
            // Somebody has chosen to keep more, and the saved records do not need less.
            let saved = wanted.get(name).map(String::as_str).or(value_in(&spec.sources, name));
            if let Some(own) = own.get(name).filter(|own| earlier.get(name) != Some(*own))
                && saved.is_some_and(|saved| !is_lower_limit(own, saved))
                && !spec.chosen.contains_key(name)
            {
                wanted.insert(name.to_owned(), own.clone());
            }
        }
        let mut changes = ConfigChanges::new();
        for name in own.keys().filter(|name| !wanted.contains_key(*name)) {
            if earlier.contains_key(name)
                || affects_retention(name)
                || name.starts_with("message.timestamp.")
                || name == MESSAGE_BYTES
            {
                changes.insert(name.clone(), AlterOp::Delete);
            }
        }
        wanted
            .retain(|name, value| !own.get(name).is_some_and(|own| values_equal(name, own, value)));
        changes.extend(wanted.into_iter().map(|(name, value)| (name, AlterOp::Set(value))));
        if !self.params.allows_loss {
            check_key_partitions(count, topic, &effective_after(&entries, &to_list(&changes)))?;
        }
        creator.alter(topic.name.as_str(), changes, false).await?;
        creator.override_defaults(spec).await
    }

    fn spec(&self, saved: &MomentTopic, name: &TopicName) -> TopicSpec {
        let mut configs = saved.configs.clone();
        for (config, value) in raised_limits(saved) {
            if !self.params.configs.contains_key(&config) {
                self.reporter.info(&format!(
                    "topic '{name}' gets {config}={value} to keep its saved records"
                ));
                configs.overrides.insert(config, value);
            }
        }
        configs.inherited.retain(|name, _| !configs.overrides.contains_key(name));
        let new = NewTopic {
            name: name.to_string(),
            partitions: i32::try_from(saved.partitions.len()).ok(),
            replicas: self.params.replicas,
            ..NewTopic::default()
        };
        let mut spec =
            TopicSpec { sources: configs.entries(), new, chosen: self.params.configs.clone() };
        spec.inherit_saved(saved.name(), self.reporter);
        spec
    }
}

/// Returns new values for the saved limits that the records exceed.
fn raised_limits(saved: &MomentTopic) -> Configs {
    let configs = effective(&saved.configs.entries());
    let exceeds =
        |name, value: u64| limit(&configs, name).is_some_and(|limit| value > limit.unsigned_abs());
    let mut raised = Configs::new();
    if compacts(&configs) && saved.contents().any(|contents| contents.has_null_key) {
        // They are from before the topic was compacted.
        for (name, value) in
            [(CLEANUP_POLICY, "delete"), (RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")]
        {
            raised.insert(name.to_owned(), value.to_owned());
        }
    }
    let ahead_ms = saved.times_ms().map_or(0, |times| times.end().saturating_sub(now_ms()));
    if exceeds(TIMESTAMP_AFTER, ahead_ms.max(0).unsigned_abs()) {
        raised.insert(TIMESTAMP_AFTER.to_owned(), i64::MAX.to_string());
    }
    if configs.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete")) {
        let age_ms = saved.times_ms().map_or(0, |times| now_ms().saturating_sub(*times.start()));
        let bytes_len = saved.contents().map(|contents| contents.bytes_len).max().unwrap_or(0);
        for (name, value) in
            [(RETENTION_MS, age_ms.max(0).unsigned_abs()), (RETENTION_BYTES, bytes_len)]
        {
            if exceeds(name, value) {
                raised.insert(name.to_owned(), "-1".to_owned());
            }
        }
    }
    let batch_bytes = saved.contents().map(|contents| contents.batch_bytes_max).max().unwrap_or(0);
    if exceeds(MESSAGE_BYTES, batch_bytes as u64) {
        // A batch may be compressed less well when it is written again.
        raised.insert(MESSAGE_BYTES.to_owned(), (batch_bytes + batch_bytes / 8).to_string());
    }
    raised
}
