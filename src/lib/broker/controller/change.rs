//! Computes a partition's next state: its leader, its eligible leader replicas (ELR) and whether
//! its reassignment is complete.
//!
//! The rules follow Kafka's `PartitionChangeBuilder` and KIP-966. The first row that applies
//! chooses the leader. A broker is *active* if it is neither fenced nor shutting down.
//!
//! | Leader | Condition | Consequence |
//! |---|---|---|
//! | The current leader | In the ISR and active | |
//! | The first replica that qualifies | In the ISR and active | |
//! | The current leader, while it shuts down | In the ISR and not fenced | |
//! | The first replica that qualifies | In the ELR and active | It becomes the only ISR member |
//! | The only replica | The last known leader, and active | It is marked as recovering |
//! | The active replica with the best log | The logs were compared (`unclean.rs`) | It is marked as recovering; records may be lost |
//! | None | | The partition is offline |

use std::collections::{BTreeMap, BTreeSet};

use crate::config::{self, Key, Layers, Scope, Settings, Value};
use crate::types::{BrokerId, PartitionIndex, TopicId, default_min_isr};

use super::command::Resource;
use super::contacts::Liveness;
use super::decide::DecisionContext;
use super::image::{Broker, ClusterImage, Partition, Topic};
use super::record::Record;
use super::unclean::{LogReports, choose_leader};

static NONE: Settings = Settings::new();

/// The broker states and configs that elections use. The broker states include the effect of the
/// command being decided.
pub(super) struct Elector<'a> {
    layers: Layers<'a>,
    min_in_sync: &'static Key,
    /// The static `min.insync.replicas` of each broker, or `None` if it follows the replication
    /// factor.
    static_min_isr: BTreeMap<BrokerId, Option<usize>>,
    unclean: &'static Key,
    /// The brokers that are not fenced.
    alive: BTreeSet<BrokerId>,
    /// The brokers that are neither fenced nor shutting down.
    active: BTreeSet<BrokerId>,
}

/// The election-related config of one topic.
#[derive(Clone, Copy)]
pub(super) struct ElectionConfig {
    min_in_sync: usize,
    /// Neither the topic nor the cluster sets `min.insync.replicas`, so each leader uses its static
    /// config.
    uses_static_min_isr: bool,
    unclean: bool,
}

impl<'a> Elector<'a> {
    /// Takes the broker states from `image`.
    pub(super) fn new<'r: 'a>(image: &'a ClusterImage, cx: &DecisionContext<'r>) -> Elector<'a> {
        let key = |name| config::key(Scope::Topic, name).expect("a known topic config");
        let ids_where = |predicate: fn(&Broker) -> bool| {
            image.brokers().filter(|broker| predicate(broker)).map(|broker| broker.id).collect()
        };
        let layers =
            Layers { node: &NONE, cluster: image.settings(&Resource::Cluster), fixed: cx.fixed };
        // A broker that does not report its value is assumed to have the controller's.
        let assumed = configured_min_isr(&layers, key("min.insync.replicas"), &NONE);
        let static_min_isr = |broker: &Broker| {
            let value = broker.min_in_sync.and_then(|min| usize::try_from(min).ok());
            (broker.id, (!broker.has_default_min_isr).then_some(value.unwrap_or(assumed)))
        };
        Elector {
            layers,
            min_in_sync: key("min.insync.replicas"),
            static_min_isr: image.brokers().map(static_min_isr).collect(),
            unclean: key("unclean.leader.election.enable"),
            alive: ids_where(|broker| !broker.fenced),
            active: ids_where(Broker::is_active),
        }
    }

    /// Treats a broker as active.
    pub(super) fn with_active(mut self, id: BrokerId) -> Elector<'a> {
        self.alive.insert(id);
        self.active.insert(id);
        self
    }

    /// Treats a broker as shutting down.
    pub(super) fn with_shutting_down(mut self, id: BrokerId) -> Elector<'a> {
        self.active.remove(&id);
        self
    }

    /// Treats a broker as fenced.
    pub(super) fn with_fenced(mut self, id: BrokerId) -> Elector<'a> {
        self.alive.remove(&id);
        self.active.remove(&id);
        self
    }

    /// Whether the broker may become leader or join an ISR.
    pub(super) fn is_active(&self, id: BrokerId) -> bool {
        self.active.contains(&id)
    }

    /// Whether a partition is offline, or is led by a broker that is shutting down.
    pub(super) fn needs_leader(&self, partition: &Partition) -> bool {
        partition.leader.is_none_or(|id| self.alive.contains(&id) && !self.active.contains(&id))
    }

    pub(super) fn config_of(&self, topic: &Topic) -> ElectionConfig {
        let min = configured_min_isr(&self.layers, self.min_in_sync, &topic.settings);
        let uses_static_min_isr = [&topic.settings, self.layers.cluster]
            .iter()
            .all(|set| !set.contains_key(self.min_in_sync.name));
        let unclean = self.layers.own(self.unclean, &topic.settings) == Some(Value::Boolean(true));
        ElectionConfig { min_in_sync: min, uses_static_min_isr, unclean }
    }

    /// Returns the highest `min.insync.replicas` that any broker is configured to apply to a topic
    /// that sets none.
    pub(super) fn default_min_isr(&self) -> usize {
        let configured = configured_min_isr(&self.layers, self.min_in_sync, &NONE);
        if self.layers.cluster.contains_key(self.min_in_sync.name) {
            return configured;
        }
        self.static_min_isr.values().flatten().copied().fold(configured, usize::max)
    }

    /// Returns the smallest ISR with which any replica, as leader, would commit records. From that
    /// size on, ELR members fall behind.
    fn effective_min_isr(&self, config: ElectionConfig, partition: &Partition) -> usize {
        let replicas = &partition.replicas;
        if !config.uses_static_min_isr {
            return config.min_in_sync.min(replicas.len());
        }
        let default = default_min_isr(partition.replication_factor()) as usize;
        let value_of = |id| {
            self.static_min_isr.get(id).map_or(config.min_in_sync, |set| set.unwrap_or(default))
        };
        replicas.iter().map(value_of).fold(replicas.len(), usize::min)
    }

    /// Calls `step` for each of `partitions`, completes each change that it returns, and appends
    /// the records. Returns the number of changed partitions.
    pub(super) fn change_partitions<'p>(
        &self,
        partitions: impl Iterator<Item = (&'p Topic, PartitionIndex, &'p Partition)>,
        records: &mut Vec<Record>,
        mut step: impl FnMut(&Partition) -> Option<PartitionChange<'_>>,
    ) -> usize {
        let before = records.len();
        let mut configs: BTreeMap<TopicId, ElectionConfig> = BTreeMap::new();
        for (topic, index, partition) in partitions {
            let Some(next) = step(partition) else { continue };
            let config = *configs.entry(topic.id).or_insert_with(|| self.config_of(topic));
            if let Some(partition) = next.build(self, config) {
                records.push(Record::Partition { topic: topic.id, index, partition });
            }
        }
        records.len() - before
    }
}

fn configured_min_isr(layers: &Layers<'_>, key: &'static Key, topic_settings: &Settings) -> usize {
    match layers.own(key, topic_settings) {
        Some(Value::Number(n)) => usize::try_from(n).unwrap_or(1),
        other => unreachable!("min.insync.replicas is a number, not {other:?}"),
    }
}

impl ElectionConfig {
    /// Whether a replica outside the ISR and ELR may be elected.
    pub(super) fn is_unclean(self) -> bool {
        self.unclean
    }
}

/// Builder for a change of one partition. [`PartitionChange::build`] completes it.
#[derive(Clone)]
pub(super) struct PartitionChange<'a> {
    current: &'a Partition,
    target: Partition,
    /// Elect the first replica if it is in the ISR.
    preferred: bool,
    /// The candidates' reports, if this is an unclean election.
    unclean: Option<&'a LogReports>,
    /// A broker that must not be in the ELR, because it may have lost records or was unregistered.
    lost: Option<BrokerId>,
}

impl<'a> PartitionChange<'a> {
    /// Starts a change from the partition's current state.
    pub(super) fn new(current: &'a Partition) -> PartitionChange<'a> {
        PartitionChange {
            current,
            target: current.clone(),
            preferred: false,
            unclean: None,
            lost: None,
        }
    }

    /// Applies the ISR that the leader proposed. This ends the leader's recovery.
    pub(super) fn with_isr(mut self, isr: &[BrokerId]) -> PartitionChange<'a> {
        // Keep the members in joining order, so that the same set compares equal.
        self.target.isr.retain(|id| isr.contains(id));
        let joining = isr.iter().filter(|id| !self.current.isr.contains(id));
        self.target.isr.extend(joining);
        self.target.recovering = false;
        self
    }

    /// Removes a broker from the ISR, unless it is the last member. Only that one is known to have
    /// all committed records.
    pub(super) fn remove_from_isr(mut self, id: BrokerId) -> PartitionChange<'a> {
        if self.target.isr.len() > 1 {
            self.target.isr.retain(|member| *member != id);
        }
        self
    }

    /// Removes the brokers that are not active from the ISR, except those that are as likely to
    /// lead soon as any other member.
    ///
    /// The remaining members become the only ones that can be elected. After an outage, a member
    /// that has not been heard from may never return, and one that is starting may have lost its
    /// logs. Keeping a member is safe, because nothing is committed without it.
    pub(super) fn shrink_isr(
        mut self,
        elector: &Elector<'_>,
        liveness: &BTreeMap<BrokerId, Liveness>,
    ) -> PartitionChange<'a> {
        let best = self.target.isr.iter().filter_map(|id| liveness.get(id)).max();
        self.target.isr.retain(|id| elector.is_active(*id) || liveness.get(id) == best);
        self
    }

    /// Removes a broker that may have lost records from the ISR and the ELR, even if it is the last
    /// member. It moves to the last known ELR, unless records can still be committed without it.
    pub(super) fn mark_unverified(mut self, id: BrokerId) -> PartitionChange<'a> {
        let was_eligible = self.target.isr.contains(&id) || self.target.elr.contains(&id);
        if was_eligible && !self.target.last_known_elr.contains(&id) {
            self.target.last_known_elr.push(id);
        }
        self.target.isr.retain(|member| *member != id);
        self.lost = Some(id);
        self
    }

    /// Records that a broker has lost committed records, so it cannot be elected as the last known
    /// leader.
    ///
    /// Its log is no longer assumed to be empty, because a volume may have been mounted or a backup
    /// restored since.
    pub(super) fn mark_lost_records(mut self, id: BrokerId) -> PartitionChange<'a> {
        self.target.bare.retain(|other| *other != id);
        self.target.emptied.retain(|other| *other != id);
        self.target.emptied.insert(0, id);
        self.mark_unverified(id)
    }

    /// Records that a broker's log is empty. This is remembered until the partition has a leader to
    /// replicate from.
    pub(super) fn mark_empty(mut self, id: BrokerId) -> PartitionChange<'a> {
        if !self.target.bare.contains(&id) {
            self.target.bare.push(id);
        }
        self.target.emptied.retain(|other| *other != id);
        self.target.emptied.push(id);
        self.mark_unverified(id)
    }

    /// Returns the replicas, starting with the one that left the ISR last. May repeat a replica.
    fn by_last_in_sync(&self) -> impl Iterator<Item = BrokerId> {
        self.target
            .left
            .iter()
            .chain(&self.target.replicas)
            .copied()
            .filter(|id| self.target.replicas.contains(id))
    }

    /// Removes an unregistered broker from the ELR, and from the ISR unless it is the last member.
    pub(super) fn remove_unregistered(self, id: BrokerId) -> PartitionChange<'a> {
        PartitionChange { lost: Some(id), ..self.remove_from_isr(id) }
    }

    /// Elects the first replica if it is in the ISR.
    pub(super) fn elect_preferred(self) -> PartitionChange<'a> {
        PartitionChange { preferred: true, ..self }
    }

    /// Allows an unclean election, in which the candidates are compared by `reports`.
    pub(super) fn allow_unclean(self, reports: &'a LogReports) -> PartitionChange<'a> {
        PartitionChange { unclean: Some(reports), ..self }
    }

    /// Replaces the replica list, and removes former replicas from the ISR.
    pub(super) fn with_replicas(
        mut self,
        replicas: Vec<BrokerId>,
        adding: Vec<BrokerId>,
        removing: Vec<BrokerId>,
    ) -> PartitionChange<'a> {
        self.target.isr.retain(|member| replicas.contains(member));
        self.target.replicas = replicas;
        self.target.adding = adding;
        self.target.removing = removing;
        self
    }

    /// Whether the change removes every replica that could be elected without an unclean election.
    pub(super) fn drops_all_eligible(&self) -> bool {
        let last = self.current.last_known_leader();
        let eligible = [&self.current.isr, &self.current.elr, last.as_slice()]
            .into_iter()
            .find(|ids| !ids.is_empty());
        eligible.is_some_and(|ids| !ids.iter().any(|id| self.target.replicas.contains(id)))
    }

    /// Completes the reassignment if possible, updates the ELR, elects a leader and bumps the
    /// epochs. Returns `None` if nothing changed.
    pub(super) fn build(
        mut self,
        elector: &Elector<'_>,
        config: ElectionConfig,
    ) -> Option<Partition> {
        self.complete_reassignment();
        let min_in_sync = elector.effective_min_isr(config, &self.target);
        self.update_elr(min_in_sync);
        self.elect_leader(elector);
        // A leader from the ELR may commit records alone.
        self.clear_elr_if_committing(min_in_sync);
        // A leader from outside the ISR may be the only replica that the reassignment waits for. No
        // ISR change would follow.
        self.complete_reassignment();

        let PartitionChange { current, mut target, .. } = self;
        target.emptied.retain(|id| !target.isr.contains(id) && target.replicas.contains(id));
        target.bare.retain(|id| target.leader.is_none() && target.emptied.contains(id));
        target.left = current
            .isr
            .iter()
            .chain(&current.left)
            .copied()
            .filter(|id| !target.isr.contains(id) && target.replicas.contains(id))
            .collect();

        // As in Kafka, removing a replica bumps the leader epoch. Its old fetches must not count
        // for a new log if it is added again.
        if target.leader != current.leader
            || !current.replicas.iter().all(|id| target.replicas.contains(id))
        {
            target.leader_epoch = current.leader_epoch.next();
        }

        if let Some(leader) = target.leader {
            assert!(target.isr.contains(&leader), "the leader is in the ISR");
        }
        assert!(
            target.isr.iter().chain(&target.elr).all(|id| target.replicas.contains(id)),
            "only replicas are in sync"
        );
        assert!(
            target.elr.iter().all(|id| !target.isr.contains(id)),
            "the ISR and the ELR are disjoint"
        );

        if target == *current {
            return None;
        }
        target.partition_epoch = current.with_next_epoch().partition_epoch;
        Some(target)
    }

    /// Completes a reassignment once all target replicas are in the ISR.
    fn complete_reassignment(&mut self) {
        let target = &mut self.target;
        if !target.is_reassigning() {
            return;
        }
        let staying = target.replicas.iter().filter(|id| !target.removing.contains(id));
        if staying.clone().all(|id| target.isr.contains(id)) {
            target.replicas = staying.copied().collect();
            target.isr.retain(|id| !target.removing.contains(id));
            target.elr.clear();
            target.last_known_elr.clear();
            target.adding.clear();
            target.removing.clear();
        }
    }

    /// Adds replicas that leave an undersized ISR to the ELR. They keep all committed records,
    /// because nothing is committed until the ISR recovers.
    ///
    /// Also updates the last known ELR, and clears both lists once the ISR is large enough.
    fn update_elr(&mut self, min_in_sync: usize) {
        let target = &mut self.target;
        let left = self.current.isr.iter().filter(|id| !self.current.elr.contains(id));
        target.elr.extend(left);
        target.elr.retain(|id| {
            !target.isr.contains(id) && self.lost != Some(*id) && target.replicas.contains(id)
        });

        if target.isr.is_empty()
            && let Some(last) = self.current.isr.first()
        {
            target.last_known_elr.retain(|id| id != last);
            target.last_known_elr.insert(0, *last);
        }
        target.last_known_elr.retain(|id| {
            target.replicas.contains(id) && !target.isr.contains(id) && !target.emptied.contains(id)
        });
        self.clear_elr_if_committing(min_in_sync);
    }

    /// Clears the ELR and the last known ELR if the ISR is large enough to commit records, which
    /// their members would lack.
    fn clear_elr_if_committing(&mut self, min_in_sync: usize) {
        if self.target.isr.len() >= min_in_sync {
            self.target.elr.clear();
            self.target.last_known_elr.clear();
        }
    }

    /// Returns the active replicas, starting with the one that the metadata suggests has the most
    /// records. A replica that a reassignment has just added ranks last. May repeat a replica.
    fn unclean_candidates(&self, elector: &Elector<'_>) -> Vec<BrokerId> {
        let mut active: Vec<BrokerId> =
            self.by_last_in_sync().filter(|id| elector.active.contains(id)).collect();
        let Partition { adding, left, emptied, bare, .. } = &self.target;
        let is_new =
            |id| adding.contains(&id) && !left.contains(&id) && !self.current.isr.contains(&id);
        // Old replicas rank above new ones only if the last ISR member is among them. Any other
        // replica that has lost records may have lost all of them, because empty logs are tracked
        // only while there is no leader.
        let last = self.current.isr.iter().chain(left).next();
        let is_last_available =
            last.is_some_and(|last| elector.active.contains(last) && !bare.contains(last));
        active.sort_by_key(|id| {
            (is_last_available && is_new(*id), emptied.iter().position(|other| other == id))
        });
        active
    }

    fn elect_leader(&mut self, elector: &Elector<'_>) {
        let unclean_candidate = self.unclean.and_then(|reports| {
            choose_leader(&self.target, &self.unclean_candidates(elector), reports)
        });
        let target = &mut self.target;
        let is_in_sync = |id: &BrokerId| target.isr.contains(id) && elector.active.contains(id);
        let first = |predicate: &dyn Fn(&BrokerId) -> bool| {
            target.replicas.iter().copied().find(|id| predicate(id))
        };

        let preferred =
            target.replicas.first().copied().filter(|id| self.preferred && is_in_sync(id));
        let present = target.leader.filter(is_in_sync);
        let last = target.leader.filter(|id| target.isr.contains(id) && elector.alive.contains(id));
        if let Some(leader) = preferred.or(present).or_else(|| first(&is_in_sync)).or(last) {
            target.leader = Some(leader);
            return;
        }

        if let Some(leader) = first(&|id| target.elr.contains(id) && elector.active.contains(id)) {
            // Nothing was committed since the new leader left the ISR, so the remaining ISR members
            // have no additional committed records.
            let former_isr = std::mem::replace(&mut target.isr, vec![leader]);
            target.elr.extend(former_isr);
            target.elr.retain(|id| *id != leader);
            target.leader = Some(leader);
            return;
        }

        let last_known = target.last_known_leader();
        let only_replica =
            last_known.filter(|id| target.replicas == [*id] && elector.active.contains(id));
        target.leader = only_replica.or(unclean_candidate);
        if let Some(leader) = target.leader {
            target.isr = vec![leader];
            target.elr.clear();
            target.last_known_elr.clear();
            // `emptied` describes losses relative to the last leader's log.
            if last_known != Some(leader) {
                target.emptied.clear();
            }
            target.recovering = true;
        }
    }
}
