//! Balances the replicas, bytes and leaders of a cluster's brokers, and drains brokers.

mod execute;
mod schedule;
#[cfg(test)]
mod tests;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub use self::execute::Pace;
pub use self::throttle::Throttles;
use super::reassignment::{Disks, Planner, ReplicaChange};
use crate::client::{Admin, Client, Cluster, LogDirInfo, PartitionInfo, Reassignment};
use crate::records::text::list_of;
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::{BrokerId, TopicPartition};

/// A plan that balances a cluster.
#[derive(Debug)]
pub struct Balance {
    /// The metadata as it is after the ongoing reassignments.
    pub cluster: Cluster,
    /// The reassignments that have already started.
    pub ongoing: Vec<ReplicaChange>,
    /// The reassignments that follow them.
    pub changes: Vec<ReplicaChange>,
    /// The sizes of the partitions.
    pub disks: Disks,
    /// The partitions that had a reassignment when the plan was made.
    moving: BTreeSet<TopicPartition>,
    dirs: Vec<LogDirInfo>,
}

/// What a broker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Load {
    /// The number of its replicas.
    pub replicas: usize,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The total size of its replicas.
    pub bytes: i64,
}

impl Balance {
    /// Plans a balanced cluster in which the brokers in `drained` have no replicas.
    ///
    /// # Errors
    ///
    /// Fails if a broker with replicas is down and not drained, or if the others cannot take the
    /// replicas of a drained one.
    pub async fn plan(
        client: &Client,
        drained: &[BrokerId],
        reporter: &dyn Reporter,
    ) -> Result<Balance, ToolError> {
        let admin = client.admin();
        let (cluster, ongoing) = admin.after_reassignments().await?;
        let (dirs, errors) = admin.describe_log_dirs().await?;
        for (id, error) in errors.into_iter().filter(|(id, _)| !drained.contains(id)) {
            if !error.is_unsupported() {
                let context = format!("cannot get the free space of broker {id}");
                return Err(ToolError::from(error).context(context));
            }
        }
        if dirs.is_empty() {
            reporter.warn("the brokers report no sizes, so the plan counts only replicas");
        }
        check_exist(&admin, &cluster, &ongoing, drained).await?;
        let cordoned = admin.cordoned_brokers(cluster.brokers.keys().copied()).await;
        let disks = Disks::new(&dirs);
        let mut changes = plan_changes(&cluster, &cordoned, drained, disks.clone())?;

        let mut started = Vec::new();
        for moving in &ongoing {
            // A copy to a drained broker is replaced at once, because that broker may be down.
            let is_futile = moving.adding.iter().any(|id| drained.contains(id));
            match changes.iter_mut().find(|change| is_futile && change.tp == moving.tp) {
                Some(replacement) => replacement.from = moving.origin(),
                None => started.push(ReplicaChange {
                    tp: moving.tp.clone(),
                    from: moving.origin(),
                    to: moving.target(),
                }),
            }
        }
        let moving = ongoing.into_iter().map(|moving| moving.tp).collect();
        Ok(Balance { cluster, ongoing: started, changes, disks, moving, dirs })
    }

    /// Returns whether `now` has other partitions than those that were planned.
    pub fn has_other_partitions(&self, now: &Cluster) -> bool {
        let of = |cluster| partitions(cluster).map(|(tp, _)| tp);
        !of(&self.cluster).eq(of(now))
    }

    /// Returns the load of each broker now and after the plan.
    pub fn loads(&self) -> BTreeMap<BrokerId, [Load; 2]> {
        let origins = BTreeMap::from_iter(
            self.changes.iter().chain(&self.ongoing).map(|it| (&it.tp, &it.from)),
        );
        let targets = BTreeMap::from_iter(self.changes.iter().map(|it| (&it.tp, &it.to)));
        let mut loads: BTreeMap<BrokerId, [Load; 2]> =
            self.cluster.brokers.keys().map(|id| (*id, Default::default())).collect();
        for (tp, partition) in partitions(&self.cluster) {
            let bytes = self.disks.size_of(&tp);
            let before = origins.get(&tp).copied().unwrap_or(&partition.replicas);
            let after = targets.get(&tp).copied().unwrap_or(&partition.replicas);
            let states = [(before, partition.leader), (after, after.first().copied())];
            for (time, (replicas, leader)) in states.into_iter().enumerate() {
                for id in replicas {
                    let load = &mut loads.entry(*id).or_default()[time];
                    load.replicas += 1;
                    load.leaders += usize::from(leader == Some(*id));
                    load.bytes += bytes;
                }
            }
        }
        loads
    }

    /// Returns the number of partitions that only need their preferred leader elected.
    pub fn elections_count(&self) -> usize {
        let changed = BTreeSet::from_iter(self.changes.iter().map(|change| &change.tp));
        unelected(&self.cluster).iter().filter(|tp| !changed.contains(tp)).count()
    }
}

fn plan_changes(
    cluster: &Cluster,
    cordoned: &BTreeSet<BrokerId>,
    drained: &[BrokerId],
    disks: Disks,
) -> Result<Vec<ReplicaChange>, ToolError> {
    check_brokers(cluster, drained)?;
    let staying = cluster.brokers.keys().copied().filter(|id| !drained.contains(id));
    let staying = Vec::from_iter(staying);
    if staying.is_empty() {
        return Err(ToolError::new(ToolErrorKind::TooFewBrokers, "no broker would be left"));
    }

    let mut planner = Planner::new(cluster, cordoned).with_disks(disks);
    let mut changes = Vec::new();
    for topic in cluster.topics.values() {
        for partition in &topic.partitions {
            if partition.replicas.iter().any(|id| drained.contains(id)) {
                changes.extend(planner.plan(topic, &[partition], None, &staying)?);
            } else {
                let replicas = partition.replicas.clone();
                let tp = topic.tp(partition);
                changes.push(ReplicaChange { tp, from: replicas.clone(), to: replicas });
            }
        }
    }
    planner.even_out(&mut changes, &staying);
    changes.retain(|change| change.from != change.to);
    Ok(changes)
}

/// Checks that every reassignment could complete.
fn check_brokers(cluster: &Cluster, drained: &[BrokerId]) -> Result<(), ToolError> {
    let mut down = BTreeSet::new();
    let mut leaderless = None;
    for (tp, partition) in partitions(cluster) {
        down.extend(partition.replicas.iter().filter(|id| !cluster.brokers.contains_key(id)));
        if partition.is_leaderless() {
            leaderless = Some(tp);
        }
    }
    if let Some(id) = down.iter().find(|id| !drained.contains(id)) {
        let text = format!("broker {id} has replicas, but is down");
        return Err(ToolError::new(ToolErrorKind::UnknownBroker, text)
            .hint(format!("start it, or move its replicas to the others with --drain {id}")));
    }
    if let Some(tp) = leaderless {
        let text = format!("{tp} has no leader to copy its records from");
        return Err(ToolError::new(ToolErrorKind::NotDone, text)
            .hint("start a broker that has them; see 'klog topic describe --health offline'"));
    }
    Ok(())
}

/// Fails if a drained broker is neither registered nor has replicas, which is probably a typo.
async fn check_exist(
    admin: &Admin,
    cluster: &Cluster,
    ongoing: &[Reassignment],
    drained: &[BrokerId],
) -> Result<(), ToolError> {
    let mut unknown = BTreeSet::from_iter(drained.iter().copied());
    let holders =
        cluster.topics.values().flat_map(|topic| &topic.partitions).map(|it| &it.replicas);
    let holders = holders.chain(ongoing.iter().map(|moving| &moving.replicas)).flatten();
    for id in cluster.brokers.keys().chain(holders) {
        unknown.remove(id);
    }
    if !unknown.is_empty()
        && let Some(live) = cluster.brokers.keys().next()
    {
        for fenced in admin.fenced_brokers(*live).await?.into_iter().flatten() {
            unknown.remove(&fenced.id);
        }
    }
    let Some(id) = unknown.first() else { return Ok(()) };
    let live = list_of(cluster.brokers.keys());
    let text = format!("broker {id} is not running and has no replicas (live brokers: {live})");
    Err(ToolError::new(ToolErrorKind::UnknownBroker, text))
}

/// Returns the partitions whose preferred leader is in sync but does not lead.
fn unelected(cluster: &Cluster) -> Vec<TopicPartition> {
    let is_unelected = |partition: &PartitionInfo| {
        let preferred = partition.replicas.first();
        preferred.is_some_and(|id| partition.leader != Some(*id) && partition.in_sync.contains(id))
    };
    partitions(cluster).filter(|(_, partition)| is_unelected(partition)).map(|(tp, _)| tp).collect()
}

fn partitions(cluster: &Cluster) -> impl Iterator<Item = (TopicPartition, &PartitionInfo)> {
    let topics = cluster.topics.values();
    topics.flat_map(|topic| topic.partitions.iter().map(|it| (topic.tp(it), it)))
}
