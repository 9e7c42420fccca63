//! Balances the replicas, bytes and leaders of a cluster's brokers, and drains brokers.

mod cordon;
mod execute;
mod schedule;
#[cfg(test)]
mod tests;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub use self::cordon::{Cordons, cordoned_brokers};
pub use self::execute::Pace;
pub use self::throttle::Throttles;
use super::reassignment::{Disks, Planner, ReplicaChange, too_few_brokers};
use crate::client::{Admin, Client, Cluster, ErrorCode, LogDirInfo, PartitionInfo, Reassignment};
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
    /// The cordons before and after the plan.
    pub cordons: Cordons,
    /// The partitions that have no leader to copy from. The plan leaves them out.
    pub offline: Vec<TopicPartition>,
    /// Whether the brokers support ElectLeaders.
    pub can_elect: bool,
    /// The partitions that had a reassignment when the plan was made, with all their replicas.
    moving: BTreeMap<TopicPartition, Vec<BrokerId>>,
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
            // A failed disk only takes its own replicas offline.
            let has_other_disk = error.code() == Some(ErrorCode::KafkaStorageError)
                && dirs.iter().any(|dir| dir.broker == id);
            if !error.is_unsupported() && !has_other_disk {
                let context = format!("cannot get the free space of broker {id}");
                return Err(ToolError::from(error).context(context));
            }
        }
        if dirs.is_empty() {
            reporter.warn("the brokers report no sizes, so the plan counts only replicas");
        }
        check_exist(&admin, &cluster, &ongoing, drained).await?;
        warn_of_missing_racks(&cluster, drained, reporter);
        let cordons = Cordons::plan(&admin, &cluster, &dirs, drained).await?;
        let disks = Disks::new(&dirs);
        let mut changes = plan_changes(&cluster, &cordons.existing, drained, disks.clone())?;
        let leaderless = partitions(&cluster).filter(|(_, partition)| partition.is_leaderless());
        let offline = BTreeSet::from_iter(leaderless.map(|(tp, _)| tp));
        let mut can_elect = false;
        if let Some(id) = cluster.brokers.keys().next() {
            can_elect = admin.supports_elections(*id).await?;
        }

        let mut started = Vec::new();
        for moving in ongoing.iter().filter(|moving| !offline.contains(&moving.tp)) {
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
        Ok(Balance {
            cluster,
            ongoing: started,
            changes,
            disks,
            cordons,
            offline: Vec::from_iter(offline),
            can_elect,
            moving: ongoing.into_iter().map(|moving| (moving.tp, moving.replicas)).collect(),
            dirs,
        })
    }

    /// Returns the offline partitions that keep a replica on one of `brokers`.
    pub fn offline_on(&self, brokers: &[BrokerId]) -> Vec<TopicPartition> {
        let is_held = |tp: &&TopicPartition| {
            let planned = self.cluster.partition(tp).map(|partition| &partition.replicas);
            let replicas = self.moving.get(*tp).or(planned);
            replicas.is_some_and(|replicas| replicas.iter().any(|id| brokers.contains(id)))
        };
        self.offline.iter().filter(is_held).cloned().collect()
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
            let next_leader = after.first().copied().filter(|_| !partition.is_leaderless());
            let states = [(before, partition.leader), (after, next_leader)];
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

    /// Returns the partitions that only need their preferred leader elected.
    pub fn unelected(&self) -> Vec<TopicPartition> {
        let changed = BTreeSet::from_iter(self.changes.iter().map(|change| &change.tp));
        unelected(&self.cluster).into_iter().filter(|tp| !changed.contains(tp)).collect()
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

    // Kafka rejects a target that names a cordoned broker, so a drained partition leaves those too.
    let open = Vec::from_iter(staying.iter().copied().filter(|id| !cordoned.contains(id)));
    let mut planner = Planner::new(cluster, cordoned).with_disks(disks);
    let mut changes = Vec::new();
    for topic in cluster.topics.values() {
        for partition in topic.partitions.iter().filter(|it| !it.is_leaderless()) {
            if partition.replicas.iter().any(|id| drained.contains(id)) {
                let count = partition.replicas.len();
                if open.len() < count {
                    let allowed = BTreeSet::from_iter(staying);
                    let usable = BTreeSet::from_iter(open);
                    return Err(too_few_brokers(topic, count, &allowed, &usable));
                }
                changes.extend(planner.plan(topic, &[partition], None, &open)?);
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

/// Fails if a broker is down and not drained, although it has a replica of an online partition.
fn check_brokers(cluster: &Cluster, drained: &[BrokerId]) -> Result<(), ToolError> {
    let online = partitions(cluster).filter(|(_, partition)| !partition.is_leaderless());
    let holders = online.flat_map(|(_, partition)| &partition.replicas);
    let down = BTreeSet::from_iter(holders.copied().filter(|id| !cluster.brokers.contains_key(id)));
    if let Some(id) = down.iter().find(|id| !drained.contains(id)) {
        let text = format!("broker {id} has replicas, but is down");
        return Err(ToolError::new(ToolErrorKind::UnknownBroker, text)
            .hint(format!("start it, or move its replicas to the others with --drain {id}")));
    }
    Ok(())
}

/// Explains why a broker may get less than its share.
fn warn_of_missing_racks(cluster: &Cluster, drained: &[BrokerId], reporter: &dyn Reporter) {
    let staying = cluster.brokers.values().filter(|broker| !drained.contains(&broker.id));
    let (with_rack, without): (Vec<_>, Vec<_>) = staying.partition(|broker| broker.rack.is_some());
    if !with_rack.is_empty() && !without.is_empty() {
        reporter.warn(&format!(
            "broker {} has no broker.rack, so it gets no replica that would cost a partition one \
             of its racks; set it to give the broker its share",
            list_of(without.iter().map(|broker| broker.id))
        ));
    }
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
        let is_ready = |id: &BrokerId| partition.synced().any(|synced| synced == *id);
        !partition.is_leaderless()
            && preferred.is_some_and(|id| partition.leader != Some(*id) && is_ready(id))
    };
    partitions(cluster).filter(|(_, partition)| is_unelected(partition)).map(|(tp, _)| tp).collect()
}

fn partitions(cluster: &Cluster) -> impl Iterator<Item = (TopicPartition, &PartitionInfo)> {
    let topics = cluster.topics.values();
    topics.flat_map(|topic| topic.partitions.iter().map(|it| (topic.tp(it), it)))
}
