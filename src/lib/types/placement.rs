//! Where replicas go, whoever decides it: the controller, the launcher or a verb. Owns the spreading of leaders and replicas over nodes and racks;
//! must never know topics by name.

use std::collections::BTreeMap;

use super::BrokerId;

/// A node that may have replicas.
#[derive(Clone, Copy, Debug)]
pub struct Host<'a> {
    /// Its id.
    pub id: BrokerId,
    /// Its `broker.rack`.
    pub rack: Option<&'a str>,
    /// Whether it can be in sync at once. One that cannot is taken last, and catches up when it is back (Kafka's `StripedReplicaPlacer`).
    pub is_active: bool,
}

/// What each node carries, kept up to date while partitions are placed.
#[derive(Debug)]
pub struct Placement<'a> {
    nodes: BTreeMap<BrokerId, Load<'a>>,
}

#[derive(Debug, Default)]
struct Load<'a> {
    rack: Option<&'a str>,
    is_active: bool,
    leaders_count: isize,
    /// Of the topic that is being placed.
    topic_leaders_count: isize,
    replicas_count: isize,
    /// How often each other node follows where this one is preferred.
    followers: BTreeMap<BrokerId, Follows>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Follows {
    /// As the second replica, which leads when the first is gone.
    next_count: isize,
    /// The same, in the topic that is being placed.
    topic_next_count: isize,
    all_count: isize,
}

impl<'a> Placement<'a> {
    /// Counts what `hosts` carry of the partitions that there are, each given as its replicas, the preferred leader first.
    pub fn new<'p>(hosts: impl Iterator<Item = Host<'a>>, partitions: impl Iterator<Item = &'p [BrokerId]>) -> Placement<'a> {
        let nodes = hosts.map(|host| (host.id, Load { rack: host.rack, is_active: host.is_active, ..Load::default() }));
        let mut placement = Placement { nodes: nodes.collect() };
        partitions.for_each(|replicas| placement.count(replicas, 1));
        placement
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
                follows.next_count += change;
                follows.topic_next_count += change;
            }
            follows.all_count += change;
        }
    }

    /// Begins a topic whose partitions so far have these preferred leaders: its own are spread first, those of all topics second.
    pub fn begin_topic(&mut self, leaders: impl Iterator<Item = BrokerId>) {
        for load in self.nodes.values_mut() {
            load.topic_leaders_count = 0;
            load.followers.values_mut().for_each(|follows| follows.topic_next_count = 0);
        }
        for leader in leaders {
            self.nodes.entry(leader).and_modify(|load| load.topic_leaders_count += 1);
        }
    }

    /// How many nodes there are.
    pub fn nodes_count(&self) -> usize {
        self.nodes.len()
    }

    /// Whether another of `others` is in that node's rack.
    pub fn shares_rack<'o>(&self, id: BrokerId, mut others: impl Iterator<Item = &'o BrokerId>) -> bool {
        let rack_of = |id: &BrokerId| self.nodes.get(id)?.rack;
        rack_of(&id).is_some_and(|rack| others.any(|other| *other != id && rack_of(other) == Some(rack)))
    }

    /// Whether a node of that id is there.
    pub fn has(&self, id: BrokerId) -> bool {
        self.nodes.contains_key(&id)
    }

    /// Whether it is there and can be in sync from the first moment.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.nodes.get(&id).is_some_and(|load| load.is_active)
    }

    /// The replicas of a new partition; `None` where there are not so many nodes.
    pub fn place(&mut self, replicas_count: usize) -> Option<Vec<BrokerId>> {
        self.extend(&[], &[], replicas_count, |_| true)
    }

    /// `replicas_count` replicas for a partition that had those `before`: those of them that are `kept`, and nodes that are `allowed`, first in
    /// the places of the others: who comes for a leader leads. `None` where there are not so many.
    pub fn extend(
        &mut self,
        before: &[BrokerId],
        kept: &[BrokerId],
        replicas_count: usize,
        allowed: impl Fn(BrokerId) -> bool,
    ) -> Option<Vec<BrokerId>> {
        // Beyond that nothing is to be had, however large the number.
        let seats_count = Some(replicas_count).filter(|count| *count <= kept.len() + self.nodes.len())?;
        let mut free = kept.len()..seats_count;
        let seats = before.iter().map(|id| kept.contains(id).then_some(*id));
        let mut seats: Vec<Option<BrokerId>> = seats.filter(|seat| seat.is_some() || free.next().is_some()).collect();
        seats.resize(seats_count, None);
        self.fill(before, seats, allowed)
    }

    /// The same replicas with another node in the place of one; `None` where none is free.
    pub fn replace(&mut self, replicas: &[BrokerId], leaving: BrokerId) -> Option<Vec<BrokerId>> {
        let seats = replicas.iter().map(|id| Some(*id).filter(|id| *id != leaving)).collect();
        self.fill(replicas, seats, |id| id != leaving)
    }

    fn fill(&mut self, before: &[BrokerId], mut seats: Vec<Option<BrokerId>>, allowed: impl Fn(BrokerId) -> bool) -> Option<Vec<BrokerId>> {
        while let Some(seat) = seats.iter().position(Option::is_none) {
            seats[seat] = Some(self.best_for(&seats, seat, before.is_empty(), &allowed)?);
        }
        let replicas: Vec<BrokerId> = seats.into_iter().flatten().collect();
        self.count(before, -1);
        self.count(&replicas, 1);
        Some(replicas)
    }

    /// The leader goes where fewest lead, followers where fewest replicas are, other racks first. Of those that are alike who follows that
    /// leader least, or all that a node leads would go to one other when it dies. In a new topic that counts more than who has fewest,
    /// where a third replica can make up for it: a node that was just added would be second everywhere.
    fn best_for(&self, seats: &[Option<BrokerId>], seat: usize, is_new: bool, allowed: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        let leader = seats.first().and_then(|leader| self.nodes.get(&(*leader)?));
        let free = self.nodes.iter().filter(|(id, _)| !seats.contains(&Some(**id)) && allowed(**id));
        let best = free.min_by_key(|(id, load)| {
            let rack_is_used = self.shares_rack(**id, seats.iter().flatten());
            let leaders_count = if seat == 0 { (load.topic_leaders_count, load.leaders_count) } else { (0, 0) };
            let follows = leader.and_then(|leader| leader.followers.get(id)).copied().unwrap_or_default();
            let follows_count = if seat == 1 { follows.next_count } else { follows.all_count };
            let heir_count = if is_new && seat == 1 && 2 < seats.len() { follows.topic_next_count } else { 0 };
            (!load.is_active, rack_is_used, leaders_count, heir_count, load.replicas_count, follows_count, **id)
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

    fn placed(racks: &[&'static str], replicas_count: usize, partitions_count: usize) -> Vec<Vec<i32>> {
        let host = |(id, rack): (i32, &&'static str)| Host {
            id: BrokerId::new(id).expect("positive"),
            rack: Some(*rack).filter(|rack| !rack.is_empty()),
            is_active: true,
        };
        let mut placement = Placement::new((1..).zip(racks).map(host), std::iter::empty());
        let mut place = || placement.place(replicas_count).expect("nodes enough");
        (0..partitions_count).map(|_| place().into_iter().map(BrokerId::get).collect()).collect()
    }

    #[test]
    fn what_a_node_leads_goes_to_all_others_when_it_dies() {
        for (nodes_count, replicas_count) in (3..=9).flat_map(|nodes_count| [(nodes_count, 2), (nodes_count, 3)]) {
            let mut heirs: BTreeMap<(i32, i32), usize> = BTreeMap::new();
            for replicas in placed(&vec![""; nodes_count], replicas_count, 20 * nodes_count * (nodes_count - 1)) {
                *heirs.entry((replicas[0], replicas[1])).or_default() += 1;
            }
            assert!(heirs.values().all(|count| *count <= 30), "{nodes_count} nodes, {replicas_count} replicas: {heirs:?}");
        }
    }

    #[test]
    fn a_node_that_is_new_is_not_the_heir_of_all() {
        let ids = [1, 2, 3, 4].map(|id| BrokerId::new(id).expect("positive"));
        let mut placement = Placement::new(ids.iter().map(|id| Host { id: *id, rack: None, is_active: true }), [&ids[..3]; 60].into_iter());
        placement.begin_topic(std::iter::empty());
        let placed: Vec<Vec<BrokerId>> = (0..24).filter_map(|_| placement.place(3)).collect();
        assert_eq!(ids.map(|id| placed.iter().filter(|replicas| replicas[1] == id).count()), [6; 4]);
        assert!(placed.iter().all(|replicas| replicas.contains(&ids[3])), "it has room for all");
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
        assert!((1..=4).all(|id| all.iter().filter(|other| **other == id).count().abs_diff(60) <= 1));
    }

    #[test]
    fn racks_are_used_before_one_is_used_twice() {
        check(&["a", "a", "b", "b"], 2, &[&[1, 3], &[2, 4], &[3, 1], &[4, 2]]);
        check(&["a", "a", "b"], 3, &[&[1, 3, 2], &[2, 3, 1]]);
    }
}
