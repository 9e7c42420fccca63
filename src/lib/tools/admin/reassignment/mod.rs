//! Plans partition reassignments that move as few replicas as possible.

mod disks;
mod layout;

use std::collections::BTreeSet;

pub use self::disks::Disks;
pub(super) use self::disks::room_of;
use self::layout::Participant;
use crate::client::{Cluster, PartitionInfo, TopicInfo};
use crate::records::text::list_of;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{BrokerId, Host, Placement, TopicPartition};

/// The planned reassignment of one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplicaChange {
    /// The partition.
    pub tp: TopicPartition,
    /// The current replicas.
    pub from: Vec<BrokerId>,
    /// The target replicas. The first is the preferred leader.
    pub to: Vec<BrokerId>,
}

impl ReplicaChange {
    /// Returns the brokers that get a new replica.
    pub fn added(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Returns whether a broker gets a new replica. Any other change takes effect at once.
    pub fn copies_records(&self) -> bool {
        self.added().next().is_some()
    }
}

/// Plans the reassignments of several topics. Each plan counts as load for the later ones.
pub struct Planner<'a> {
    cluster: &'a Cluster,
    /// These brokers may keep their replicas but get no new ones.
    cordoned: &'a BTreeSet<BrokerId>,
    placement: Placement<'a>,
    disks: Disks,
}

impl<'a> Planner<'a> {
    /// Counts the replicas of all topics in `cluster`.
    pub fn new(cluster: &'a Cluster, cordoned: &'a BTreeSet<BrokerId>) -> Planner<'a> {
        let hosts = cluster.brokers.iter().map(|(id, broker)| Host {
            id: *id,
            rack: broker.rack.as_deref(),
            is_active: true,
        });
        let all = cluster.topics.values().flat_map(|topic| &topic.partitions);
        let placement = Placement::new(hosts, all.map(|partition| &partition.replicas[..]));
        Planner { cluster, cordoned, placement, disks: Disks::default() }
    }

    /// Makes the plans respect the brokers' free space.
    pub fn with_disks(self, disks: Disks) -> Planner<'a> {
        Planner { disks, ..self }
    }

    /// Changes the targets that [`Planner::plan`] returned, until these partitions are balanced
    /// over `brokers`. Call it once, after all plans.
    pub fn even_out(&self, changes: &mut [ReplicaChange], brokers: &[BrokerId]) {
        let listed = self.cluster.brokers.values().filter(|broker| brokers.contains(&broker.id));
        let participants = listed.map(|broker| Participant {
            id: broker.id,
            rack: broker.rack.as_deref(),
            room_bytes: (!self.cordoned.contains(&broker.id))
                .then(|| self.disks.room_bytes(broker.id)),
        });
        layout::even_out(changes, &Vec::from_iter(participants), &|tp| self.disks.size_of(tp));
    }

    /// Plans `count` replicas for every partition of a topic, on any live brokers.
    pub fn plan_replication_factor(
        &mut self,
        topic: &TopicInfo,
        count: usize,
    ) -> Result<Vec<ReplicaChange>, ToolError> {
        let partitions: Vec<&PartitionInfo> = topic.partitions.iter().collect();
        self.plan(topic, &partitions, Some(count), &[])
    }

    /// Plans `count` replicas on `brokers` for each partition. `None` keeps the replication factor,
    /// and an empty list allows all live brokers. The result includes partitions that do not change.
    pub fn plan(
        &mut self,
        topic: &TopicInfo,
        partitions: &[&PartitionInfo],
        count: Option<usize>,
        brokers: &[BrokerId],
    ) -> Result<Vec<ReplicaChange>, ToolError> {
        let allowed = allowed_brokers(self.cluster, brokers)?;
        let mut changes = Vec::new();
        for partition in partitions {
            let count = count.unwrap_or(partition.replicas.len());
            let is_usable =
                |id: &BrokerId| !self.cordoned.contains(id) || partition.replicas.contains(id);
            let usable: BTreeSet<BrokerId> = allowed.iter().copied().filter(is_usable).collect();
            let current = CurrentReplicas {
                replicas: &partition.replicas,
                in_sync: &partition.in_sync,
                leader: partition.leader,
                cordoned: self.cordoned,
            };
            if usable.len() < count {
                return Err(too_few_brokers(topic, count, &allowed, &usable));
            }
            let tp = topic.tp(partition);
            let has_room = |id: &BrokerId| {
                partition.replicas.contains(id)
                    || self.disks.room_bytes(*id) >= self.disks.size_of(&tp)
            };
            let roomy = usable.iter().copied().filter(has_room).collect();
            let Some(to) = choose(&mut self.placement, current, count, &roomy) else {
                let full = list_of(&usable - &roomy);
                let text = format!("broker {full} has too little free space for a replica of {tp}");
                return Err(ToolError::new(ToolErrorKind::TooFewBrokers, text)
                    .hint("a tenth of each disk stays free; add a broker, or free some space"));
            };
            let change = ReplicaChange { tp, from: partition.replicas.clone(), to };
            for id in change.added() {
                self.disks.reserve(id, &change.tp);
            }
            changes.push(change);
        }
        Ok(changes)
    }
}

/// Returns `brokers`, or all live brokers if it is empty. Fails if one of them is not live.
fn allowed_brokers(
    cluster: &Cluster,
    brokers: &[BrokerId],
) -> Result<BTreeSet<BrokerId>, ToolError> {
    let allowed: BTreeSet<BrokerId> = if brokers.is_empty() {
        cluster.brokers.keys().copied().collect()
    } else {
        brokers.iter().copied().collect()
    };
    if let Some(unknown) = allowed.iter().find(|id| !cluster.brokers.contains_key(id)) {
        let text = format!(
            "broker {unknown} is not available (live brokers: {})",
            list_of(cluster.brokers.keys())
        );
        return Err(ToolError::new(ToolErrorKind::UnknownBroker, text));
    }
    Ok(allowed)
}

/// Returns the error for a replication factor of `count`. The `allowed` brokers that are not
/// `usable` are cordoned.
pub(super) fn too_few_brokers(
    topic: &TopicInfo,
    count: usize,
    allowed: &BTreeSet<BrokerId>,
    usable: &BTreeSet<BrokerId>,
) -> ToolError {
    if usable != allowed {
        let text = format!(
            "topic '{}': replication factor {count} exceeds the count of {} brokers that can take \
             the replicas (cordoned: {})",
            topic.name,
            usable.len(),
            list_of(allowed - usable)
        );
        return ToolError::new(ToolErrorKind::TooFewBrokers, text)
            .hint("add a broker, or clear cordoned.log.dirs on one");
    }
    let text = format!(
        "topic '{}': replication factor {count} exceeds the broker count of {} (ids: {})",
        topic.name,
        allowed.len(),
        list_of(allowed)
    );
    ToolError::new(ToolErrorKind::TooFewBrokers, text)
        .hint("lower the replication factor, or use more of the brokers in 'klog cluster info'")
}

/// The state of a partition before the reassignment.
#[derive(Clone, Copy, Debug)]
struct CurrentReplicas<'a> {
    /// The first replica is the preferred leader.
    replicas: &'a [BrokerId],
    in_sync: &'a [BrokerId],
    leader: Option<BrokerId>,
    cordoned: &'a BTreeSet<BrokerId>,
}

/// Chooses `count` replicas from `allowed`, or returns `None` if there are too few brokers.
/// Existing replicas keep their order; new ones fill vacated positions and then go last.
fn choose(
    placement: &mut Placement<'_>,
    current: CurrentReplicas<'_>,
    count: usize,
    allowed: &BTreeSet<BrokerId>,
) -> Option<Vec<BrokerId>> {
    let mut kept: Vec<BrokerId> =
        current.replicas.iter().copied().filter(|id| allowed.contains(id)).collect();
    while count < kept.len() {
        kept.remove(replica_to_remove(placement, &kept, current));
    }
    placement.extend(current.replicas, &kept, count, |id| allowed.contains(&id))
}

/// Returns the index of the replica to drop: the last one outside the ISR, else the last follower
/// that shares a rack, else the last follower. In each step a cordoned broker goes first, even as
/// the leader: it is about to be emptied, and Kafka rejects a reassignment that keeps it.
fn replica_to_remove(
    placement: &Placement<'_>,
    chosen: &[BrokerId],
    current: CurrentReplicas<'_>,
) -> usize {
    let lags = |id: &BrokerId| !current.in_sync.contains(id);
    let follows = |id: &BrokerId| current.leader != Some(*id);
    let doubles = |id: &BrokerId| placement.shares_rack(*id, chosen.iter());
    let is_cordoned = |id: &BrokerId| current.cordoned.contains(id);
    let last = |matches: &dyn Fn(&BrokerId) -> bool| chosen.iter().rposition(matches);
    last(&|id| lags(id) && is_cordoned(id))
        .or_else(|| last(&lags))
        .or_else(|| last(&|id| doubles(id) && is_cordoned(id)))
        .or_else(|| last(&|id| doubles(id) && follows(id)))
        .or_else(|| last(&is_cordoned))
        .or_else(|| last(&follows))
        .unwrap_or(chosen.len() - 1)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {

    use super::*;

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().map(|number| BrokerId::new(*number).unwrap()).collect()
    }

    /// Brokers 1 to 4 in racks a, a, b, b with 5, 1, 3, 2 replicas.
    fn check(
        replicas: &[i32],
        in_sync: &[i32],
        count: usize,
        allowed: &[i32],
        expected: Option<&[i32]>,
    ) {
        let hosts = ids(&[1, 2, 3, 4])
            .into_iter()
            .zip(["a", "a", "b", "b"])
            .map(|(id, rack)| Host { id, rack: Some(rack), is_active: true });
        let held = ids(&[1, 1, 1, 1, 1, 2, 3, 3, 3, 4, 4]);
        let mut placement = Placement::new(hosts, held.chunks(1));
        let replicas = ids(replicas);
        let in_sync = ids(in_sync);
        let current = CurrentReplicas {
            replicas: &replicas,
            in_sync: &in_sync,
            leader: replicas.first().copied(),
            cordoned: &BTreeSet::new(),
        };
        let chosen = choose(&mut placement, current, count, &ids(allowed).into_iter().collect());
        assert_eq!(chosen, expected.map(ids), "{replicas:?} to {count} of {allowed:?}");
    }

    #[test]
    fn as_few_moves_as_possible() {
        let all = &[1, 2, 3, 4];
        check(&[1], &[1], 1, all, Some(&[1]));
        check(&[1], &[1], 2, all, Some(&[1, 4]));
        check(&[1], &[1], 3, all, Some(&[1, 4, 2]));
        check(&[3, 1], &[3, 1], 1, all, Some(&[3]));
        check(&[3, 1, 2], &[3, 2], 2, all, Some(&[3, 2]));
        check(&[1, 3], &[1, 3], 2, &[4], None);
        check(&[1, 9], &[1], 2, all, Some(&[1, 4]));
    }

    #[test]
    fn a_replacement_keeps_the_list_position() {
        check(&[1, 3], &[1, 3], 2, &[2, 3, 4], Some(&[2, 3]));
        check(&[1, 3], &[1, 3], 1, &[2, 3, 4], Some(&[3]));
        check(&[1, 3], &[1, 3], 3, &[2, 3, 4], Some(&[2, 3, 4]));
    }

    #[test]
    fn fewer_replicas_stay_in_as_many_racks_as_they_can() {
        check(&[2, 1, 3], &[1, 2, 3], 2, &[1, 2, 3, 4], Some(&[2, 3]));
    }

    /// Adds a second replica to single-replica partitions on `leaders` and returns the chosen
    /// brokers.
    fn seconds(brokers: &[i32], leaders: &[i32]) -> Vec<i32> {
        let brokers = ids(brokers);
        let leaders = ids(leaders);
        let mut placement = Placement::new(
            brokers.iter().map(|id| Host { id: *id, rack: None, is_active: true }),
            leaders.chunks(1),
        );
        let cordoned = &BTreeSet::new();
        let second = |replicas| {
            let current = CurrentReplicas {
                replicas,
                in_sync: replicas,
                leader: replicas.first().copied(),
                cordoned,
            };
            choose(&mut placement, current, 2, &brokers.iter().copied().collect()).unwrap()[1].get()
        };
        leaders.chunks(1).map(second).collect()
    }

    #[test]
    fn added_replicas_count_as_load() {
        assert_eq!(seconds(&[1, 2, 3], &[1, 1, 1]), [2, 3, 2]);
    }

    #[test]
    fn what_one_broker_leads_is_followed_by_all_others() {
        let of_the_first: BTreeSet<i32> =
            seconds(&[1, 2, 3, 4], &[1, 2, 3, 4].repeat(6)).into_iter().step_by(4).collect();
        assert_eq!(of_the_first, BTreeSet::from([2, 3, 4]));
    }
}
