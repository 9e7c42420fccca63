//! One partition on its way from one state to the next: who leads it then, who may lead it later, and whether its reassignment is done.
//! Rules of Kafka's `PartitionChangeBuilder` and KIP-966; must never know why something changes.
//!
//! | the leader is | when |
//! |---|---|
//! | who leads now | in sync and active |
//! | the first of the replicas that is in sync and active | |
//! | who leads now, though it is shutting down | in sync and alive: nobody else can |
//! | the first of the replicas that is in the ELR and active | it is the ISR alone then |
//! | the last known leader, or the one to whom it gave way | ISR and ELR are empty; it recovers |
//! | who was in sync last and is active, of those that have lost least | `unclean.leader.election.enable`; it recovers, and what others have more is lost |
//! | nobody | |

use std::collections::{BTreeMap, BTreeSet};

use crate::config::{self, Key, Layers, Scope, Settings, Value};
use crate::types::{BrokerId, PartitionIndex};

use super::command::Resource;
use super::decide::Rules;
use super::image::{Broker, ClusterImage, Partition, Topic};
use super::record::Record;

static NONE: Settings = Settings::new();

/// Who can be elected, and by which settings, once a decision is carried out.
pub(super) struct Electorate<'a> {
    layers: Layers<'a>,
    min_in_sync: &'static Key,
    /// What nodes were started with.
    min_in_sync_of: BTreeMap<BrokerId, usize>,
    unclean: &'static Key,
    /// Not fenced.
    alive: BTreeSet<BrokerId>,
    /// Not fenced, and not about to go.
    active: BTreeSet<BrokerId>,
}

/// What a topic's settings say about its elections.
#[derive(Clone, Copy)]
pub(super) struct ElectionRules {
    min_in_sync: usize,
    /// Neither the topic nor the cluster has it set, so each leader goes by what it was started with.
    is_min_in_files: bool,
    unclean: bool,
}

impl<'a> Electorate<'a> {
    /// The nodes as they are.
    pub(super) fn new<'r: 'a>(image: &'a ClusterImage, rules: &Rules<'r>) -> Electorate<'a> {
        let key = |name| config::key(Scope::Topic, name).expect("the names below stand in the table");
        let those = |fits: fn(&Broker) -> bool| image.brokers().filter(|broker| fits(broker)).map(|broker| broker.id).collect();
        Electorate {
            layers: Layers { node: &NONE, cluster: image.settings(&Resource::Cluster), fixed: rules.fixed },
            min_in_sync: key("min.insync.replicas"),
            min_in_sync_of: image.brokers().filter_map(|broker| Some((broker.id, usize::try_from(broker.min_in_sync?).ok()?))).collect(),
            unclean: key("unclean.leader.election.enable"),
            alive: those(|broker| !broker.fenced),
            active: those(Broker::is_active),
        }
    }

    /// The same, with a node that is active from now on.
    pub(super) fn with(mut self, id: BrokerId) -> Electorate<'a> {
        self.alive.insert(id);
        self.active.insert(id);
        self
    }

    /// The same, with a node that is about to go.
    pub(super) fn leaving(mut self, id: BrokerId) -> Electorate<'a> {
        self.active.remove(&id);
        self
    }

    /// The same, without a node.
    pub(super) fn without(mut self, id: BrokerId) -> Electorate<'a> {
        self.alive.remove(&id);
        self.active.remove(&id);
        self
    }

    /// Whether the node may lead and join an ISR.
    pub(super) fn is_active(&self, id: BrokerId) -> bool {
        self.active.contains(&id)
    }

    /// The topic's rules.
    pub(super) fn rules_of(&self, topic: &Topic) -> ElectionRules {
        let min = match self.layers.own(self.min_in_sync, &topic.settings) {
            Some(Value::Number(n)) => usize::try_from(n).unwrap_or(1),
            other => unreachable!("min.insync.replicas is a number, not {other:?}"),
        };
        let is_min_in_files = [&topic.settings, self.layers.cluster].iter().all(|set| !set.contains_key(self.min_in_sync.name));
        let unclean = self.layers.own(self.unclean, &topic.settings) == Some(Value::Boolean(true));
        ElectionRules { min_in_sync: min, is_min_in_files, unclean }
    }

    /// With how few in sync a leader among these replicas may commit: those of the ELR would not get that.
    fn least_in_sync(&self, rules: ElectionRules, replicas: &[BrokerId]) -> usize {
        let of_files = replicas.iter().filter_map(|id| self.min_in_sync_of.get(id).copied()).filter(|_| rules.is_min_in_files);
        of_files.fold(rules.min_in_sync.min(replicas.len()), usize::min)
    }

    /// Lets `step` begin a change of each partition that it wants to change, and records what comes of it. Returns how many have changed.
    pub(super) fn sweep(
        &self,
        image: &ClusterImage,
        records: &mut Vec<Record>,
        mut step: impl FnMut(&Partition) -> Option<Next<'_>>,
    ) -> usize {
        let before = records.len();
        for topic in image.topics() {
            let mut rules = None;
            for (index, partition) in (0..).zip(&topic.partitions) {
                let Some(next) = step(partition) else { continue };
                let rules = *rules.get_or_insert_with(|| self.rules_of(topic));
                let index = PartitionIndex::new(index).expect("counted from 0");
                records.extend(next.settle(self, rules).map(|partition| Record::Partition { topic: topic.id, index, partition }));
            }
        }
        records.len() - before
    }
}

impl ElectionRules {
    /// Whether one that was not in sync may lead.
    pub(super) fn is_unclean(self) -> bool {
        self.unclean
    }
}

/// A change of one partition that is not settled yet.
#[derive(Clone)]
pub(super) struct Next<'a> {
    now: &'a Partition,
    to: Partition,
    /// The first replica is to lead, if it is in sync.
    preferred: bool,
    /// Anybody may lead, whatever the topic's settings say.
    unclean: bool,
    /// Who has lost records, or is no node any more: it is in no ELR.
    lost: Option<BrokerId>,
}

impl<'a> Next<'a> {
    /// A change that changes nothing yet.
    pub(super) fn of(now: &'a Partition) -> Next<'a> {
        Next { now, to: now.clone(), preferred: false, unclean: false, lost: None }
    }

    /// Another ISR, as its leader found it; that ends a recovery.
    pub(super) fn with_isr(mut self, isr: &[BrokerId]) -> Next<'a> {
        // In the order in which they joined, so that the same members are the same ISR.
        self.to.isr.retain(|id| isr.contains(id));
        let joining = isr.iter().filter(|id| !self.now.isr.contains(id));
        self.to.isr.extend(joining);
        self.to.recovering = false;
        self
    }

    /// The ISR without one node. Its last member stays: only that one is known to have everything.
    pub(super) fn without(mut self, id: BrokerId) -> Next<'a> {
        if 1 < self.to.isr.len() {
            self.to.isr.retain(|member| *member != id);
        }
        self
    }

    /// Nothing counts on a node that may have lost records.
    pub(super) fn losing(mut self, id: BrokerId) -> Next<'a> {
        self.to.isr.retain(|member| *member != id);
        self.lost = Some(id);
        self
    }

    /// The node is known to have lost committed records, and is not to lead as the last that did. It may have some again, where it
    /// held nothing: a volume was not mounted, or a copy was put back. If not, it says so next.
    pub(super) fn forgetting(mut self, id: BrokerId) -> Next<'a> {
        self.to.bare.retain(|other| *other != id);
        self.to.emptied.retain(|other| *other != id);
        self.to.emptied.insert(0, id);
        self.losing(id)
    }

    /// The node holds nothing. That stays known for as long as there is no leader to copy from.
    pub(super) fn baring(mut self, id: BrokerId) -> Next<'a> {
        if !self.to.bare.contains(&id) {
            self.to.bare.push(id);
        }
        self.to.emptied.retain(|other| *other != id);
        self.to.emptied.push(id);
        self.losing(id)
    }

    /// The node holds nothing. Where it was to lead as the last that did, it would have the others throw away what they have: the best of
    /// them leads in its place, unless all of them are known to hold nothing too.
    pub(super) fn giving_way(mut self, id: BrokerId) -> Next<'a> {
        if self.to.last_known_elr.contains(&id) {
            let Some(heir) = self.heirs().find(|other| *other != id) else { return self };
            self.name_heir(heir);
        }
        self.baring(id)
    }

    /// The node holds nothing, and has waited in vain for the one to whom the last leader gave way: the best of those that are there leads.
    /// A last leader that may have records is waited for on.
    pub(super) fn waiting_no_more(mut self, id: BrokerId, electorate: &Electorate<'_>) -> Next<'a> {
        if self.now.heir().is_some() && self.to.elr.is_empty() {
            let best = self.heirs().find(|other| electorate.active.contains(other)).unwrap_or(id);
            self.name_heir(best);
        }
        self
    }

    fn name_heir(&mut self, id: BrokerId) {
        self.to.emptied.retain(|other| *other != id);
        self.to.last_known_elr = vec![id];
    }

    /// The replicas that may hold records: those that are not known to have lost any, by who was in sync last, and then the others.
    fn heirs(&self) -> impl Iterator<Item = BrokerId> {
        let unharmed = self.by_last_in_sync().filter(|id| !self.to.emptied.contains(id));
        unharmed.chain(self.to.emptied.iter().copied().filter(|id| self.to.replicas.contains(id) && !self.to.bare.contains(id)))
    }

    fn by_last_in_sync(&self) -> impl Iterator<Item = BrokerId> {
        self.to.left.iter().chain(&self.to.replicas).copied().filter(|id| self.to.replicas.contains(id))
    }

    /// The node is none any more, and in the ISR only where it is the last.
    pub(super) fn parting(self, id: BrokerId) -> Next<'a> {
        Next { lost: Some(id), ..self.without(id) }
    }

    /// The first replica is to lead, if it is in sync.
    pub(super) fn preferring(self) -> Next<'a> {
        Next { preferred: true, ..self }
    }

    /// Anybody may lead, whatever the topic's settings say.
    pub(super) fn uncleanly(self) -> Next<'a> {
        Next { unclean: true, ..self }
    }

    /// Other replicas: those of the ISR that are not among them are in it no more.
    pub(super) fn with_replicas(mut self, replicas: Vec<BrokerId>, adding: Vec<BrokerId>, removing: Vec<BrokerId>) -> Next<'a> {
        self.to.isr.retain(|member| replicas.contains(member));
        self.to.replicas = replicas;
        self.to.adding = adding;
        self.to.removing = removing;
        self
    }

    /// Whether all replicas would go from which a leader could be chosen cleanly.
    pub(super) fn drops_all_eligible(&self) -> bool {
        let eligible = [&self.now.isr, &self.now.elr, &self.now.last_known_elr].into_iter().find(|ids| !ids.is_empty());
        eligible.is_some_and(|ids| !ids.iter().any(|id| self.to.replicas.contains(id)))
    }

    /// What comes of it; nothing where the partition stays as it is.
    pub(super) fn settle(mut self, electorate: &Electorate<'_>, rules: ElectionRules) -> Option<Partition> {
        self.settle_reassignment();
        self.settle_elr(electorate.least_in_sync(rules, &self.to.replicas));
        self.settle_leader(electorate, rules);
        let Next { now, mut to, .. } = self;
        to.emptied.retain(|id| !to.isr.contains(id) && to.replicas.contains(id));
        to.bare.retain(|id| to.leader.is_none() && to.emptied.contains(id));
        to.left = now.isr.iter().chain(&now.left).copied().filter(|id| !to.isr.contains(id) && to.replicas.contains(id)).collect();
        // What a replica that leaves says of its log must not count for the one that it may begin anew (Kafka's `PartitionChangeBuilder`).
        if to.leader != now.leader || !now.replicas.iter().all(|id| to.replicas.contains(id)) {
            to.leader_epoch = now.leader_epoch.next();
        }
        if let Some(leader) = to.leader {
            assert!(to.isr.contains(&leader), "a leader is in sync with itself");
        }
        assert!(to.isr.iter().chain(&to.elr).all(|id| to.replicas.contains(id)), "only replicas are in sync");
        assert!(to.elr.iter().all(|id| !to.isr.contains(id)), "who is in sync is not out of the ISR");
        if to == *now {
            return None;
        }
        to.partition_epoch = now.confirmed().partition_epoch;
        Some(to)
    }

    /// A reassignment is done when all replicas that stay are in sync.
    fn settle_reassignment(&mut self) {
        let to = &mut self.to;
        if to.adding.is_empty() && to.removing.is_empty() {
            return;
        }
        let staying = to.replicas.iter().filter(|id| !to.removing.contains(id));
        if staying.clone().all(|id| to.isr.contains(id)) {
            to.replicas = staying.copied().collect();
            to.isr.retain(|id| !to.removing.contains(id));
            to.adding.clear();
            to.removing.clear();
        }
    }

    /// Who leaves an ISR that is too small is remembered, for nothing is committed until it is large enough again.
    fn settle_elr(&mut self, min_in_sync: usize) {
        let to = &mut self.to;
        if min_in_sync <= to.isr.len() {
            to.elr.clear();
            to.last_known_elr.clear();
            return;
        }
        let left = self.now.isr.iter().filter(|id| !self.now.elr.contains(id));
        to.elr.extend(left);
        to.elr.retain(|id| !to.isr.contains(id) && self.lost != Some(*id) && to.replicas.contains(id));
        if to.isr.is_empty()
            && let Some(last) = self.now.isr.first()
        {
            to.last_known_elr = vec![*last];
        }
        to.last_known_elr.retain(|id| to.replicas.contains(id) && !to.emptied.contains(id));
        // An heir that drops out leaves its place to the next, or to who gave way.
        if to.last_known_elr.is_empty() && self.now.heir().is_some() {
            let next = self.heirs().chain(self.by_last_in_sync()).next();
            next.into_iter().for_each(|next| self.name_heir(next));
        }
    }

    /// Of those that are there the one that is likely to have most: not one that a move has just begun to fill.
    fn best_of_all(&self, electorate: &Electorate<'_>) -> Option<BrokerId> {
        let active = self.by_last_in_sync().filter(|id| electorate.active.contains(id));
        let Partition { adding, left, emptied, bare, .. } = &self.to;
        let is_new = |id| adding.contains(&id) && !left.contains(&id) && !self.now.isr.contains(&id);
        // Any other that has lost records may have lost all of them: that is only remembered where there is no leader.
        let last = self.now.isr.iter().chain(left).next();
        let is_last_there = last.is_some_and(|last| electorate.active.contains(last) && !bare.contains(last));
        active.min_by_key(|id| (is_last_there && is_new(*id), emptied.iter().position(|other| other == id)))
    }

    fn settle_leader(&mut self, electorate: &Electorate<'_>, rules: ElectionRules) {
        let anybody = (self.unclean || rules.unclean).then(|| self.best_of_all(electorate)).flatten();
        let to = &mut self.to;
        let is_in_sync = |id: &BrokerId| to.isr.contains(id) && electorate.active.contains(id);
        let first = |fits: &dyn Fn(&BrokerId) -> bool| to.replicas.iter().copied().find(|id| fits(id));
        let preferred = to.replicas.first().copied().filter(|id| self.preferred && is_in_sync(id));
        let present = to.leader.filter(is_in_sync);
        let last = to.leader.filter(|id| to.isr.contains(id) && electorate.alive.contains(id));
        if let Some(leader) = preferred.or(present).or_else(|| first(&is_in_sync)).or(last) {
            to.leader = Some(leader);
            return;
        }
        if let Some(leader) = first(&|id| to.elr.contains(id) && electorate.active.contains(id)) {
            // Nothing was committed since it left, so those that are in sync with the last leader have no more that counts.
            to.elr.append(&mut std::mem::replace(&mut to.isr, vec![leader]));
            to.elr.retain(|id| *id != leader);
            to.leader = Some(leader);
            return;
        }
        let is_known = |id: &BrokerId| to.last_known_elr.contains(id) && electorate.active.contains(id);
        let last_known = first(&is_known).filter(|_| to.isr.is_empty() && to.elr.is_empty());
        to.leader = last_known.or(anybody);
        if let Some(leader) = to.leader {
            to.isr = vec![leader];
            to.elr.clear();
            to.last_known_elr.clear();
            // The last leader goes on with the log that the others have lost records of. Any other begins a history of its own.
            // An heir that is named and leads in one step leaves the notes: who gave way has said just now that it holds nothing.
            if last_known.is_none() || self.now.heir().is_some() {
                to.emptied.clear();
            }
            to.recovering = true;
        }
    }
}
