//! Changes that an operator makes through the admin client while the faults last.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;

use crate::client::{
    Admin, AlterConfig, AlterOp, ClientError, ConfigResource, ErrorCode, NewTopic, Topics,
};
use crate::sim::report::Invariant;
use crate::types::{BrokerId, TopicId, TopicName};

use super::containment::Impact;
use super::plan::{chance, choose, id_of, machine_of, millis, number, shuffled};
use super::world::{Phase, World, retry};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    CreateOrDeleteTopic,
    AlterConfig,
    Reassign,
    ChangeVoters,
    PreferredElection,
    UncleanElection,
}

impl Operation {
    pub const ALL: &[Operation] = &[
        Operation::CreateOrDeleteTopic,
        Operation::CreateOrDeleteTopic,
        Operation::CreateOrDeleteTopic,
        Operation::AlterConfig,
        Operation::Reassign,
        Operation::ChangeVoters,
        Operation::PreferredElection,
        Operation::UncleanElection,
    ];
}

struct Operator {
    world: Arc<World>,
    admin: Admin,
    /// The topics whose creation was confirmed, and whose deletion was not requested.
    created: BTreeMap<TopicName, Option<TopicId>>,
    /// The ids of the topics whose deletion was confirmed.
    deleted: Vec<TopicId>,
    /// The names that a late request may still delete.
    deletions_in_doubt: BTreeSet<TopicName>,
}

/// Acts until the recovery begins. At the end, checks that the confirmed changes have lasted.
pub async fn operate(world: Arc<World>) {
    let client = world.connect().await;
    let admin = client.admin();
    let mut operator = Operator {
        world: Arc::clone(&world),
        admin,
        created: BTreeMap::new(),
        deleted: Vec::new(),
        deletions_in_doubt: BTreeSet::new(),
    };
    let pause_ms_max = choose(&[100, 500, 3_000]);
    while !world.has_reached(Phase::Recovery) && !world.plan.operations.is_empty() {
        let operation = choose(&world.plan.operations);
        let result = operator.perform(operation).await;
        tracing::info!("{operation:?}: {:?}", result.map_err(|error| error.to_string()));
        world.sleep_during_faults(millis(0..=pause_ms_max)).await;
    }

    world.reached(Phase::End).await;
    let cluster = retry("get the metadata", || client.metadata(Topics::All)).await;
    for (name, id) in &operator.created {
        let found = cluster.topics.get(name);
        let is_lost = found.is_none_or(|topic| id.is_some() && topic.id != *id);
        if is_lost && !operator.deletions_in_doubt.contains(name) {
            world.violate_data(Invariant::SameMetadata, format!("topic {name} is lost"));
        }
    }
    for topic in cluster.topics.values() {
        if topic.id.is_some_and(|id| operator.deleted.contains(&id)) {
            world.violate_data(Invariant::SameMetadata, format!("topic {} is back", topic.name));
        }
    }
}

impl Operator {
    async fn perform(&mut self, operation: Operation) -> Result<(), ClientError> {
        match operation {
            Operation::CreateOrDeleteTopic => self.create_or_delete_topic().await,
            Operation::AlterConfig => self.alter_config().await,
            Operation::Reassign => self.reassign().await,
            Operation::ChangeVoters => self.change_voters().await,
            Operation::PreferredElection => self.admin.elect_leaders(None, false).await.map(drop),
            Operation::UncleanElection => self.elect_uncleanly().await,
        }
    }

    /// Uses few names, so that each is deleted and created again many times.
    async fn create_or_delete_topic(&mut self) -> Result<(), ClientError> {
        let name = TopicName::new(&format!("scratch-{}", number(0..=2))).expect("a valid name");
        if self.created.contains_key(&name) {
            return self.delete_topic(name).await;
        }
        let created = self.create_topic(name.clone()).await;
        if created.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::TopicAlreadyExists))
        {
            return self.delete_topic(name).await;
        }
        created
    }

    async fn create_topic(&mut self, name: TopicName) -> Result<(), ClientError> {
        let topic = NewTopic {
            name: name.to_string(),
            partitions: Some(choose(&[1, 2])),
            ..NewTopic::default()
        };
        for (_, result) in self.admin.create_topics(&[topic], false).await? {
            self.created.insert(name.clone(), result?.id);
        }
        Ok(())
    }

    async fn delete_topic(&mut self, name: TopicName) -> Result<(), ClientError> {
        let id = self.created.remove(&name).flatten();
        let started = Instant::now();
        let results = self.admin.delete_topics(std::slice::from_ref(&name)).await;
        if self.world.may_have_sent_twice(started) {
            self.deletions_in_doubt.insert(name);
        }
        for (_, result) in results? {
            result?;
            self.deleted.extend(id);
        }
        Ok(())
    }

    /// Sets a list that has no effect. A series of long ones makes a lagging node need a snapshot.
    async fn alter_config(&self) -> Result<(), ClientError> {
        let (changes_count, entries_count) = if chance(10) { (12, 3_500) } else { (1, 3) };
        for _ in 0..changes_count {
            let first = number(1_000..=5_000);
            let replicas: Vec<String> =
                (first..first + entries_count).map(|partition| format!("{partition}:1")).collect();
            let name = "follower.replication.throttled.replicas".to_owned();
            let change = AlterConfig { name, op: AlterOp::Set(replicas.join(",")) };
            self.admin.alter_configs(&ConfigResource::topic("events"), &[change], false).await?;
        }
        Ok(())
    }

    /// Moves or reorders the replicas of one partition, or cancels its reassignment.
    async fn reassign(&self) -> Result<(), ClientError> {
        let cluster = self.admin.live_metadata(Topics::All).await?;
        let mut partitions = Vec::new();
        for topic in cluster.topics.values() {
            partitions.extend(topic.partitions.iter().map(|partition| topic.tp(partition)));
        }
        let Some(tp) = shuffled(partitions).pop() else { return Ok(()) };

        let mut replicas = self.shuffled_brokers();
        replicas.truncate(self.world.plan.replication_factor().into());
        let target = if chance(15) { None } else { Some(replicas) };
        tracing::info!("reassigning {tp} to {target:?}");
        for (_, result) in self.admin.reassign(&[(tp, target)]).await? {
            result?;
        }
        Ok(())
    }

    async fn change_voters(&self) -> Result<(), ClientError> {
        let Ok(_changing) = self.world.changing_voters.try_lock() else { return Ok(()) };
        let node = choose(&self.shuffled_brokers());
        let _disturbance = self.world.disturbances.begin(machine_of(node), Impact::Severe);
        let quorum = self.admin.describe_quorum().await?;
        if quorum.voters.iter().any(|voter| voter.id == node) {
            tracing::info!("removing voter {node}");
            self.admin.remove_voter(node).await
        } else {
            tracing::info!("adding voter {node}");
            self.admin.add_voter(node).await
        }
    }

    /// Acts only on a partition that has no leader, so most runs stay free of data loss.
    async fn elect_uncleanly(&self) -> Result<(), ClientError> {
        let cluster = self.admin.live_metadata(Topics::All).await?;
        let mut partitions = cluster.topics.values().flat_map(|topic| &topic.partitions);
        if partitions.any(|partition| partition.is_leaderless()) {
            self.world.allow_data_loss("an unclean election was requested");
            self.admin.elect_leaders(None, true).await?;
        }
        Ok(())
    }

    fn shuffled_brokers(&self) -> Vec<BrokerId> {
        shuffled(self.world.plan.nodes().into_iter().map(id_of).collect())
    }
}
