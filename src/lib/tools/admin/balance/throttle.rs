//! Sets, finds and removes replication throttles (KIP-73).
//!
//! A throttle is a rate on the brokers and a list of replicas on the topics. Lists are set before
//! rates and removed after them. So a run that is killed never leaves a rate without a list, and a
//! rate without any list is the operator's own.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{
    Admin, AlterConfig, AlterOp, ClientError, Cluster, ConfigResource, ConfigSource, ErrorCode,
};
use crate::tools::Reporter;
use crate::tools::admin::reassignment::ReplicaChange;
use crate::types::BrokerId;

const LEADERS: &str = "leader.replication.throttled.replicas";
const FOLLOWERS: &str = "follower.replication.throttled.replicas";
const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

/// The throttles that a balance must remove at its end.
#[derive(Debug, Default)]
pub struct Throttles {
    /// The keys that list single replicas, by topic.
    lists: BTreeMap<String, Vec<String>>,
    /// The topics and keys with the value `*`, which is a standing policy.
    standing: BTreeSet<(String, String)>,
    /// The changes that undo the rates of each broker.
    undo: BTreeMap<BrokerId, Vec<AlterConfig>>,
    /// The brokers that may have the rates of an earlier run, but are down.
    down: BTreeSet<BrokerId>,
}

impl Throttles {
    /// Finds the throttles of earlier reassignments, among the topics whose configs the user may
    /// describe.
    pub async fn fetch(admin: &Admin, cluster: &Cluster) -> Result<Throttles, ClientError> {
        let topics = cluster.topics.keys().map(|name| ConfigResource::topic(name.as_str()));
        let described = admin.describe_configs(&Vec::from_iter(topics), false).await?;
        let mut throttles = Throttles::default();
        for (topic, entries) in described {
            for entry in entries.into_iter().flatten() {
                if ![LEADERS, FOLLOWERS].contains(&entry.name.as_str()) {
                    continue;
                }
                match entry.value.as_deref() {
                    None | Some("") => {}
                    Some("*") => _ = throttles.standing.insert((topic.name.clone(), entry.name)),
                    Some(_) => {
                        throttles.lists.entry(topic.name.clone()).or_default().push(entry.name);
                    }
                }
            }
        }
        if !throttles.lists.is_empty() {
            throttles.undo = cluster.brokers.keys().map(|id| (*id, rate_deletions())).collect();
            let partitions = cluster.topics.values().flat_map(|topic| &topic.partitions);
            let holders = partitions.flat_map(|partition| &partition.replicas).copied();
            throttles.down = holders.filter(|id| !cluster.brokers.contains_key(id)).collect();
        }
        Ok(throttles)
    }

    /// Returns the topics that list throttled replicas.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.lists.keys().map(String::as_str)
    }

    /// Throttles the new replicas of the `running` reassignments, and releases all others.
    pub(super) async fn list(
        &mut self,
        admin: &Admin,
        running: &[&ReplicaChange],
    ) -> Result<(), ClientError> {
        let mut pairs: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        for change in running {
            let added = Vec::from_iter(change.added());
            for (key, brokers) in [(LEADERS, &change.from), (FOLLOWERS, &added)] {
                let listed =
                    pairs.entry((change.tp.topic.to_string(), key.to_owned())).or_default();
                listed.extend(brokers.iter().map(|id| format!("{}:{id}", change.tp.partition)));
            }
        }
        pairs.retain(|key, _| !self.standing.contains(key));

        let mut outdated = std::mem::take(&mut self.lists);
        let mut changes: BTreeMap<String, Vec<AlterConfig>> = BTreeMap::new();
        for ((topic, key), listed) in pairs {
            outdated.remove(&topic);
            let set = change(&key, AlterOp::Set(listed.join(",")));
            changes.entry(topic.clone()).or_default().push(set);
            self.lists.entry(topic).or_default().push(key);
        }
        alter_topics(admin, changes.into_iter().collect()).await?;
        remove_lists(admin, outdated).await
    }

    /// Limits each of `brokers` to `rate` bytes per second in each direction.
    pub(super) async fn limit(
        &mut self,
        admin: &Admin,
        brokers: &[BrokerId],
        rate: u64,
        reporter: &dyn Reporter,
    ) -> Result<(), ClientError> {
        for id in brokers {
            let broker = ConfigResource::broker(*id);
            if !self.undo.contains_key(id) {
                let entries = admin.configs_of(broker.clone(), false).await?;
                let mut undo = Vec::new();
                for key in RATES {
                    let own = entries.iter().find(|entry| entry.name == key);
                    let own = own.filter(|entry| entry.source == ConfigSource::Broker);
                    let own = own.and_then(|entry| entry.value.clone());
                    if let Some(own) = &own {
                        reporter.info(&format!("broker {id} gets {key}={own} back at the end"));
                    }
                    undo.push(change(key, own.map_or(AlterOp::Delete, AlterOp::Set)));
                }
                self.undo.insert(*id, undo);
            }
            let rates = RATES.map(|key| change(key, AlterOp::Set(rate.to_string())));
            admin.alter_configs(&broker, &rates, false).await?;
        }
        Ok(())
    }

    /// Removes the throttles of this run and of earlier ones.
    pub(super) async fn remove(
        self,
        admin: &Admin,
        reporter: &dyn Reporter,
    ) -> Result<(), ClientError> {
        let mut down = BTreeMap::from_iter(self.down.into_iter().map(|id| (id, rate_deletions())));
        for (id, undo) in self.undo {
            match admin.alter_configs(&ConfigResource::broker(id), &undo, false).await {
                Err(ClientError::Connect { .. }) => _ = down.insert(id, undo),
                result => result?,
            }
        }
        for (id, undo) in down {
            if let Err(error) = admin.alter_fenced_broker_configs(id, &undo, false).await {
                reporter.debug(&error.to_string());
                reporter.warn(&format!(
                    "broker {id} is down and keeps any throttled rates, which apply to no replica; \
                     if it returns, run: klog config unset {} --broker {id}",
                    RATES.join(" ")
                ));
            }
        }
        remove_lists(admin, self.lists).await
    }
}

async fn remove_lists(
    admin: &Admin,
    lists: BTreeMap<String, Vec<String>>,
) -> Result<(), ClientError> {
    let deletions =
        |keys: Vec<String>| keys.iter().map(|key| change(key, AlterOp::Delete)).collect();
    alter_topics(admin, lists.into_iter().map(|(topic, keys)| (topic, deletions(keys))).collect())
        .await
}

async fn alter_topics(
    admin: &Admin,
    changes: Vec<(String, Vec<AlterConfig>)>,
) -> Result<(), ClientError> {
    for (_, result) in admin.alter_topic_configs(changes, false).await? {
        match result {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
            result => result?,
        }
    }
    Ok(())
}

fn rate_deletions() -> Vec<AlterConfig> {
    Vec::from(RATES.map(|key| change(key, AlterOp::Delete)))
}

fn change(key: &str, op: AlterOp) -> AlterConfig {
    AlterConfig { name: key.to_owned(), op }
}
