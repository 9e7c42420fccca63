//! Replica placement: spreads leaders and replicas over brokers and racks. The controller, the
//! local cluster launcher and the CLI all use it.

use std::collections::BTreeMap;

use super::BrokerId;

/// A broker that can host replicas.
#[derive(Clone, Copy, Debug)]
pub struct Host<'a> {
    /// The broker id.
    pub id: BrokerId,
    /// The `broker.rack`, if set.
    pub rack: Option<&'a str>,
    /// Whether it can join the ISR immediately. As in Kafka's `StripedReplicaPlacer`, an inactive
    /// broker is chosen last and catches up later.
    pub is_active: bool,
}

/// Assigns replicas to brokers, and tracks each broker's load as it does so.
#[derive(Debug)]
pub struct Placement<'a> {
    nodes: BTreeMap<BrokerId, Load<'a>>,
}

#[derive(Debug, Default)]
struct Load<'a> {
    rack: Option<&'a str>,
    is_active: bool,
    leaders_count: isize,
    /// Preferred leaderships in the topic that is being placed.
    topic_leaders_count: isize,
    replicas_count: isize,
    /// How often each other broker follows in partitions whose preferred leader is this broker.
    followers: BTreeMap<BrokerId, FollowerCounts>,
}

#[derive(Clone, Copy, Debug, Default)]
struct FollowerCounts {
    /// Partitions in which it is the second replica, which takes over if the leader fails.
    second_count: isize,
    /// Like `second_count`, but only in the topic that is being placed.
    topic_second_count: isize,
    all_count: isize,
}

impl<'a> Placement<'a> {
    /// Computes the load of `hosts` from the existing partitions. Each partition is a replica list
    /// with the preferred leader first.
    pub fn new<'p>(
        hosts: impl Iterator<Item = Host<'a>>,
        partitions: impl Iterator<Item = &'p [BrokerId]>,
    ) -> Placement<'a> {
        let nodes = hosts.map(|host| {
            (host.id, Load { rack: host.rack, is_active: host.is_active, ..Load::default() })
        });
        let mut placement = Placement { nodes: nodes.collect() };
        for replicas in partitions {
            placement.count(replicas, 1);
        }
        placement
    }

    /// Adds the load of `partitions_count` existing partitions that have the same replica list.
    pub fn add_partitions(&mut self, replicas: &[BrokerId], partitions_count: usize) {
        self.count(replicas, partitions_count.cast_signed());
    }

    fn count(&mut self, replicas: &[BrokerId], change: isize) {
        for id in replicas {
            self.nodes.entry(*id).and_modify(|load| load.replicas_count += change);
        }
        let Some(leader) = replicas.first().and_then(|id| self.nodes.get_mut(id)) else { return };
        leader.leaders_count += change;
        leader.topic_leaders_count += change;
        for (i, id) in replicas.iter().enumerate().skip(1) {
            let follows = leader.followers.entry(*id).or_default();
            if i == 1 {
                follows.second_count += change;
                follows.topic_second_count += change;
            }
            follows.all_count += change;
        }
    }

    /// Starts placing a topic whose existing partitions have these preferred leaders. Balance
    /// within the topic takes priority over balance across topics.
    pub fn begin_topic(&mut self, leaders: impl Iterator<Item = BrokerId>) {
        for load in self.nodes.values_mut() {
            load.topic_leaders_count = 0;
            for follows in load.followers.values_mut() {
                follows.topic_second_count = 0;
            }
        }
        for leader in leaders {
            self.nodes.entry(leader).and_modify(|load| load.topic_leaders_count += 1);
        }
    }

    /// Returns the number of brokers.
    pub fn nodes_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns whether a different broker among `others` is in the same rack as `id`.
    pub fn shares_rack<'o>(
        &self,
        id: BrokerId,
        mut others: impl Iterator<Item = &'o BrokerId>,
    ) -> bool {
        let rack_of = |id: &BrokerId| self.nodes.get(id)?.rack;
        rack_of(&id)
            .is_some_and(|rack| others.any(|other| *other != id && rack_of(other) == Some(rack)))
    }

    /// Returns whether the broker is one of the hosts.
    pub fn has(&self, id: BrokerId) -> bool {
        self.nodes.contains_key(&id)
    }

    /// Returns whether the broker is one of the hosts and can join the ISR immediately.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.nodes.get(&id).is_some_and(|load| load.is_active)
    }

    /// Chooses the replicas of a new partition. Returns `None` if there are too few brokers.
    #[cfg(test)]
    pub fn place(&mut self, replicas_count: usize) -> Option<Vec<BrokerId>> {
        self.extend(&[], &[], replicas_count, |_| true)
    }

    /// Chooses `replicas_count` replicas for a partition that has the replicas `before`.
    ///
    /// The replicas in `kept` stay. Brokers that are `allowed` first take the positions of the
    /// removed ones, so the leader's replacement becomes the preferred leader. Returns `None` if
    /// there are too few brokers.
    pub fn extend(
        &mut self,
        before: &[BrokerId],
        kept: &[BrokerId],
        replicas_count: usize,
        allowed: impl Fn(BrokerId) -> bool,
    ) -> Option<Vec<BrokerId>> {
        // Reject an impossible count before allocating for it.
        if replicas_count > kept.len() + self.nodes.len() {
            return None;
        }

        let mut free_count = replicas_count.saturating_sub(kept.len());
        let mut slots = Vec::new();
        for id in before {
            if kept.contains(id) {
                slots.push(Some(*id));
            } else if free_count > 0 {
                free_count -= 1;
                slots.push(None);
            }
        }
        slots.resize(replicas_count, None);
        self.fill(before, slots, allowed)
    }

    /// Replaces `leaving` with another broker at the same position. Returns `None` if no broker is
    /// available.
    pub fn replace(&mut self, replicas: &[BrokerId], leaving: BrokerId) -> Option<Vec<BrokerId>> {
        let slots = replicas.iter().map(|id| Some(*id).filter(|id| *id != leaving)).collect();
        self.fill(replicas, slots, |id| id != leaving)
    }

    fn fill(
        &mut self,
        before: &[BrokerId],
        mut slots: Vec<Option<BrokerId>>,
        allowed: impl Fn(BrokerId) -> bool,
    ) -> Option<Vec<BrokerId>> {
        while let Some(slot) = slots.iter().position(Option::is_none) {
            slots[slot] = Some(self.choose_broker(&slots, slot, before.is_empty(), &allowed)?);
        }
        let replicas: Vec<BrokerId> = slots.into_iter().flatten().collect();
        self.count(before, -1);
        self.count(&replicas, 1);
        Some(replicas)
    }

    /// Chooses the broker for position `slot` of a replica list. The criteria, in order:
    ///
    /// 1. It is active.
    /// 2. Its rack is not used yet.
    /// 3. For the leader: it has the fewest leaderships.
    /// 4. For the second of three or more replicas of a new partition: it is least often second to
    ///    this leader in this topic. Otherwise a newly added broker would be second everywhere. The
    ///    third replica restores the balance.
    /// 5. It has the fewest replicas.
    /// 6. It follows this leader least often, so that a failed broker's leaderships spread over all
    ///    others.
    fn choose_broker(
        &self,
        slots: &[Option<BrokerId>],
        slot: usize,
        is_new: bool,
        allowed: impl Fn(BrokerId) -> bool,
    ) -> Option<BrokerId> {
        let leader = slots.first().and_then(|leader| self.nodes.get(&(*leader)?));
        let free =
            self.nodes.iter().filter(|(id, _)| !slots.contains(&Some(**id)) && allowed(**id));
        let best = free.min_by_key(|(id, load)| {
            let rack_is_used = self.shares_rack(**id, slots.iter().flatten());
            let leaders_count =
                if slot == 0 { (load.topic_leaders_count, load.leaders_count) } else { (0, 0) };
            let follows =
                leader.and_then(|leader| leader.followers.get(id)).copied().unwrap_or_default();
            let follows_count = if slot == 1 { follows.second_count } else { follows.all_count };
            let topic_second_count =
                if is_new && slot == 1 && slots.len() > 2 { follows.topic_second_count } else { 0 };
            (
                !load.is_active,
                rack_is_used,
                leaders_count,
                topic_second_count,
                load.replicas_count,
                follows_count,
                **id,
            )
        });
        best.map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(racks: &[&'static str], replicas_count: usize, expected: &[&[i32]]) {
        assert_eq!(placed(racks, replicas_count, expected.len()), expected);
    }

    fn placed(
        racks: &[&'static str],
        replicas_count: usize,
        partitions_count: usize,
    ) -> Vec<Vec<i32>> {
        let host = |(id, rack): (i32, &&'static str)| Host {
            id: BrokerId::new(id).expect("positive"),
            rack: Some(*rack).filter(|rack| !rack.is_empty()),
            is_active: true,
        };
        let mut placement = Placement::new((1..).zip(racks).map(host), std::iter::empty());
        let mut place = || placement.place(replicas_count).expect("there are enough brokers");
        (0..partitions_count).map(|_| place().into_iter().map(BrokerId::get).collect()).collect()
    }

    #[test]
    fn failed_brokers_leaderships_spread_over_all_others() {
        for (nodes_count, replicas_count) in
            (3..=9).flat_map(|nodes_count| [(nodes_count, 2), (nodes_count, 3)])
        {
            let mut successors: BTreeMap<(i32, i32), usize> = BTreeMap::new();
            for replicas in
                placed(&vec![""; nodes_count], replicas_count, 20 * nodes_count * (nodes_count - 1))
            {
                *successors.entry((replicas[0], replicas[1])).or_default() += 1;
            }
            assert!(
                successors.values().all(|count| *count <= 30),
                "{nodes_count} nodes, {replicas_count} replicas: {successors:?}"
            );
        }
    }

    #[test]
    fn new_broker_is_not_second_replica_everywhere() {
        let ids = [1, 2, 3, 4].map(|id| BrokerId::new(id).expect("positive"));
        let mut placement = Placement::new(
            ids.iter().map(|id| Host { id: *id, rack: None, is_active: true }),
            [&ids[..3]; 60].into_iter(),
        );
        placement.begin_topic(std::iter::empty());
        let placed: Vec<Vec<BrokerId>> = (0..24).filter_map(|_| placement.place(3)).collect();
        assert_eq!(
            ids.map(|id| placed.iter().filter(|replicas| replicas[1] == id).count()),
            [6; 4]
        );
        assert!(
            placed.iter().all(|replicas| replicas.contains(&ids[3])),
            "the new broker has the lowest load"
        );
    }

    #[test]
    fn leaders_and_replicas_are_spread() {
        check(&[""], 1, &[&[1], &[1]]);
        check(&["", "", ""], 1, &[&[1], &[2], &[3], &[1]]);
        check(&["", "", ""], 2, &[&[1, 2], &[3, 1], &[2, 3], &[1, 3]]);
        check(&["", "", ""], 3, &[&[1, 2, 3], &[2, 1, 3], &[3, 1, 2]]);
    }

    #[test]
    fn unequal_racks_give_no_node_more_replicas() {
        let all = placed(&["a", "b", "c", "a"], 2, 120).concat();
        assert!(
            (1..=4).all(|id| all.iter().filter(|other| **other == id).count().abs_diff(60) <= 1)
        );
    }

    #[test]
    fn racks_are_used_before_one_is_used_twice() {
        check(&["a", "a", "b", "b"], 2, &[&[1, 3], &[2, 4], &[3, 1], &[4, 2]]);
        check(&["a", "a", "b"], 3, &[&[1, 3, 2], &[2, 3, 1]]);
    }
}
