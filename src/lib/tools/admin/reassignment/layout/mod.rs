//! Evens out the replicas, bytes and preferred leaders of brokers. It does no I/O.
//!
//! The goals, in order: each partition is in as many racks as possible, each topic is even, the
//! brokers have equal counts, and they have similar sizes. No step harms an earlier goal or exceeds
//! a broker's free space. Each ends only when it finds nothing to improve, so a second plan is empty.
//!
//! Kafka rejects a reassignment whose target names a cordoned broker, even one that has the replica
//! already. So a partition changes only when that replica has left.

mod shares;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::ReplicaChange;
use crate::types::{BrokerId, TopicPartition};

/// Brokers may differ by this fraction of their mean size, because partitions grow and shrink.
const BYTES_TOLERANCE_DIVISOR: i64 = 5;
/// A smaller difference between two brokers is never worth a reassignment.
const BYTES_TOLERANCE_MIN: i64 = 16 << 20;

/// A broker that takes part in the plan.
pub struct Participant<'a> {
    pub id: BrokerId,
    pub rack: Option<&'a str>,
    /// The bytes that it may still receive. `None` for a cordoned broker.
    pub room_bytes: Option<i64>,
}

/// Changes the targets of `changes` until `participants` are balanced. The changes of a topic must
/// be adjacent. A partition with a replica on another broker stays as it is.
pub fn even_out(
    changes: &mut [ReplicaChange],
    participants: &[Participant<'_>],
    size_of: &dyn Fn(&TopicPartition) -> i64,
) {
    if participants.is_empty() {
        return;
    }
    let mut layout = Layout::new(changes, participants, size_of);
    layout.spread_over_racks();
    shares::even_out_topics(&mut layout);
    layout.move_to_targets();
    loop {
        while layout.even_out_counts() || layout.even_out_bytes() {}
        // A move can free space, or take a partition off a cordoned broker.
        let has_spread = layout.spread_over_racks();
        let has_evened = shares::even_out_topics(&mut layout);
        if !has_spread && !has_evened {
            break;
        }
    }
    shares::even_out_leaders(&mut layout);
    for mut partition in layout.partitions {
        partition.replicas.sort_by_key(|node| *node != partition.leader);
        let ids = partition.replicas.iter().map(|node| participants[*node].id);
        changes[partition.change].to = ids.collect();
    }
}

/// Brokers, racks, topics and partitions are indexes here.
struct Layout {
    nodes: Vec<Node>,
    partitions: Vec<Partition>,
    /// The partitions of each topic.
    topics: Vec<Range<usize>>,
    racks_count: usize,
}

struct Node {
    /// A broker without a rack has one of its own.
    rack: usize,
    has_rack: bool,
    room_bytes: Option<i64>,
    bytes: i64,
    partitions: BTreeSet<usize>,
    leaders_count: usize,
}

struct Partition {
    change: usize,
    topic: usize,
    bytes: i64,
    /// The brokers that have its records before the plan.
    origin: Vec<usize>,
    replicas: Vec<usize>,
    /// The preferred leader. It is chosen last, when the replicas are final.
    leader: usize,
}

impl Layout {
    fn new(
        changes: &[ReplicaChange],
        participants: &[Participant<'_>],
        size_of: &dyn Fn(&TopicPartition) -> i64,
    ) -> Layout {
        let mut racks = BTreeMap::new();
        let mut indexes = BTreeMap::new();
        let mut nodes = Vec::new();
        for Participant { id, rack, room_bytes } in participants {
            let next = racks.len();
            let has_rack = rack.is_some();
            let rack = *racks.entry(rack.ok_or(*id)).or_insert(next);
            indexes.insert(*id, nodes.len());
            nodes.push(Node {
                rack,
                has_rack,
                room_bytes: *room_bytes,
                bytes: 0,
                partitions: BTreeSet::new(),
                leaders_count: 0,
            });
        }

        let index_of = |id: &BrokerId| indexes.get(id).copied();
        let mut partitions = Vec::new();
        let mut topics: Vec<Range<usize>> = Vec::new();
        for (change, ReplicaChange { tp, from, to }) in changes.iter().enumerate() {
            if change == 0 || tp.topic != changes[change - 1].tp.topic {
                topics.push(partitions.len()..partitions.len());
            }
            let topic = topics.len() - 1;
            let Some(replicas) = to.iter().map(index_of).collect::<Option<Vec<_>>>() else {
                continue;
            };
            let Some(leader) = replicas.first().copied() else { continue };
            let bytes = size_of(tp);
            for node in &replicas {
                nodes[*node].bytes += bytes;
                nodes[*node].partitions.insert(partitions.len());
            }
            let origin = from.iter().filter_map(index_of).collect();
            partitions.push(Partition { change, topic, bytes, origin, replicas, leader });
            topics[topic].end = partitions.len();
        }
        Layout { nodes, partitions, topics, racks_count: racks.len() }
    }

    fn count(&self, node: usize) -> usize {
        self.nodes[node].partitions.len()
    }

    fn is_cordoned(&self, node: usize) -> bool {
        self.nodes[node].room_bytes.is_none()
    }

    /// Returns all brokers but those that are cordoned and empty, which would distort a mean.
    fn nodes_in_use(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|node| !self.is_cordoned(*node) || self.count(*node) > 0)
    }

    /// Moves replicas that share a rack to racks that their partition lacks. Returns whether any
    /// moved.
    fn spread_over_racks(&mut self) -> bool {
        let mut has_moved = false;
        for topic in self.topics.clone() {
            let mut counts = vec![0; self.nodes.len()];
            for node in self.partitions[topic.clone()].iter().flat_map(|it| &it.replicas) {
                counts[*node] += 1;
            }
            for index in topic {
                while let Some((from, to)) = self.move_to_new_rack(index, &counts) {
                    self.relocate(index, from, to);
                    counts[from] -= 1;
                    counts[to] += 1;
                    has_moved = true;
                }
            }
        }
        has_moved
    }

    /// Returns the move that adds a rack to a partition, and suits its topic's `counts` best. A
    /// broker without a rack is no target, because it may be in the same one. For that reason, a
    /// replica that is about to be copied to one goes elsewhere too.
    fn move_to_new_rack(&self, index: usize, counts: &[usize]) -> Option<(usize, usize)> {
        let Partition { replicas, origin, .. } = &self.partitions[index];
        let in_rack_of = |node: usize| {
            let rack = self.nodes[node].rack;
            replicas.iter().filter(|other| self.nodes[**other].rack == rack).count()
        };
        let load = |node: usize| (counts[node], self.count(node));
        let is_unsure = |node: usize| {
            !self.nodes[node].has_rack
                && !origin.contains(&node)
                && self.has_other_rack(index, node)
        };
        let sources =
            replicas.iter().copied().filter(|from| in_rack_of(*from) > 1 || is_unsure(*from));
        let moves = sources.flat_map(|from| (0..self.nodes.len()).map(move |to| (from, to)));
        moves
            .filter(|(_, to)| self.nodes[*to].has_rack && in_rack_of(*to) == 0)
            .filter(|(from, to)| self.can_move(index, *from, *to))
            .min_by_key(|(from, to)| (load(*to), Reverse(load(*from))))
    }

    /// Returns whether a replica of the partition, other than the one on `node`, has a rack.
    fn has_other_rack(&self, index: usize, node: usize) -> bool {
        let replicas = &self.partitions[index].replicas;
        replicas.iter().any(|other| *other != node && self.nodes[*other].has_rack)
    }

    /// Moves replicas straight from brokers above their target to brokers below it. Evening out one
    /// pair after another would pass replicas through brokers that must give some away later.
    fn move_to_targets(&mut self) {
        let targets = self.target_counts();
        // A replica that has to move anyway costs nothing to send elsewhere.
        for is_moving_only in [true, false] {
            for (from, to) in self.pairs() {
                let excess = self.count(from).saturating_sub(targets[from]);
                let deficit = targets[to].saturating_sub(self.count(to));
                self.transfer(from, to, excess.min(deficit), is_moving_only);
            }
        }
    }

    /// Returns the most even replica counts that the racks allow, with the fewest moves.
    fn target_counts(&self) -> Vec<usize> {
        let factors = || self.partitions.iter().map(|partition| partition.replicas.len());
        let rack_min = factors().filter(|factor| *factor >= self.racks_count).count();
        let rack_max: usize =
            factors().map(|factor| factor.saturating_sub(self.racks_count) + 1).sum();

        let mut counts: Vec<usize> = (0..self.nodes.len()).map(|node| self.count(node)).collect();
        let mut in_rack = vec![0; self.racks_count];
        for (node, count) in self.nodes.iter().zip(&counts) {
            in_rack[node.rack] += count;
        }
        loop {
            // The fullest and the emptiest broker within each rack, and last between racks.
            let mut fullest = vec![None; self.racks_count + 1];
            let mut emptiest = vec![None; self.racks_count + 1];
            for (index, node) in self.nodes.iter().enumerate() {
                let can_give = in_rack[node.rack] > rack_min;
                let can_take = in_rack[node.rack] < rack_max;
                for (scope, gives, takes) in
                    [(node.rack, true, true), (self.racks_count, can_give, can_take)]
                {
                    if gives {
                        fullest[scope] = fullest[scope].max(Some((counts[index], index)));
                    }
                    if takes && node.room_bytes.is_some() {
                        emptiest[scope] =
                            emptiest[scope].max(Some((Reverse(counts[index]), index)));
                    }
                }
            }
            let pairs = fullest.into_iter().zip(emptiest).filter_map(|(from, to)| from.zip(to));
            let gaps =
                pairs.map(|((most, from), (least, to))| (most.saturating_sub(least.0), from, to));
            let Some((2.., from, to)) = gaps.max() else { return counts };
            counts[from] -= 1;
            counts[to] += 1;
            in_rack[self.nodes[from].rack] -= 1;
            in_rack[self.nodes[to].rack] += 1;
        }
    }

    /// Moves what the targets left over. Returns whether a replica moved.
    fn even_out_counts(&mut self) -> bool {
        let mut moved_count = 0;
        for (from, to) in self.pairs() {
            moved_count += self.transfer(from, to, usize::MAX, false);
        }
        moved_count > 0
    }

    /// Returns all pairs of brokers, from the fullest and the emptiest on.
    fn pairs(&self) -> Vec<(usize, usize)> {
        let mut order: Vec<usize> = (0..self.nodes.len()).collect();
        order.sort_by_key(|node| (self.count(*node), self.nodes[*node].bytes));
        let pairs = order.iter().rev().flat_map(|from| order.iter().map(move |to| (*from, *to)));
        pairs.filter(|(from, to)| from != to).collect()
    }

    /// Moves up to `count_max` replicas while that brings the two counts closer. Returns how many.
    fn transfer(
        &mut self,
        from: usize,
        to: usize,
        count_max: usize,
        is_moving_only: bool,
    ) -> usize {
        let count_max = count_max.min(self.count(from).saturating_sub(self.count(to)) / 2);
        if count_max == 0 {
            return 0;
        }
        let mut candidates = self.movable(from, to);
        if is_moving_only {
            candidates.retain(|partition| !self.partitions[*partition].origin.contains(&from));
        }
        if candidates.is_empty() {
            return 0;
        }

        let surplus = self.topic_surplus(from, to);
        let mut queue = TopicQueue::new(&self.partitions, &candidates, &surplus);
        let mut moved_count = 0;
        while moved_count < count_max {
            // Replicas of this size would even out the bytes together with the counts.
            let count_gap = (self.count(from) - self.count(to)) as i64;
            let ideal_bytes = (self.nodes[from].bytes - self.nodes[to].bytes) / count_gap;
            let Some((partition, 1..)) = queue.pop(ideal_bytes) else { break };
            if self.can_move(partition, from, to) {
                self.relocate(partition, from, to);
                moved_count += 1;
            }
        }
        moved_count
    }

    fn movable(&self, from: usize, to: usize) -> Vec<usize> {
        let held = self.nodes[from].partitions.iter().copied();
        held.filter(|partition| self.can_move(*partition, from, to)).collect()
    }

    fn can_move(&self, partition: usize, from: usize, to: usize) -> bool {
        let Partition { replicas, bytes, origin, .. } = &self.partitions[partition];
        let rack_of = |node: usize| self.nodes[node].rack;
        let is_covered = |rack| replicas.iter().any(|node| *node != from && rack_of(*node) == rack);
        let has_room = |room: i64| room >= *bytes || origin.contains(&to);
        // A broker without a rack may be in that of another replica.
        let may_share_rack = || {
            self.nodes[from].has_rack
                && !self.nodes[to].has_rack
                && self.has_other_rack(partition, from)
        };
        !replicas.contains(&to)
            && (is_covered(rack_of(from)) || !(is_covered(rack_of(to)) || may_share_rack()))
            && self.nodes[to].room_bytes.is_some_and(has_room)
            && replicas.iter().all(|node| *node == from || !self.is_cordoned(*node))
    }

    fn relocate(&mut self, index: usize, from: usize, to: usize) {
        let partition = &mut self.partitions[index];
        for node in partition.replicas.iter_mut().filter(|node| **node == from) {
            *node = to;
        }
        self.nodes[from].partitions.remove(&index);
        self.nodes[to].partitions.insert(index);
        for (node, change) in [(from, -partition.bytes), (to, partition.bytes)] {
            self.nodes[node].bytes += change;
            // The space of an old replica is free only after its move, so it is not counted.
            if !partition.origin.contains(&node) {
                self.nodes[node].room_bytes = self.nodes[node].room_bytes.map(|room| room - change);
            }
        }
    }

    /// Returns the brokers that may become the preferred leader of a partition.
    fn successors(&self, index: usize) -> &[usize] {
        let replicas = &self.partitions[index].replicas;
        if replicas.iter().any(|node| self.is_cordoned(*node)) {
            return &[];
        }
        replicas
    }

    fn hand_over(&mut self, index: usize, to: usize) {
        let from = std::mem::replace(&mut self.partitions[index].leader, to);
        self.nodes[from].leaders_count -= 1;
        self.nodes[to].leaders_count += 1;
    }

    /// Returns for each topic how many more of its replicas `from` has than `to`.
    fn topic_surplus(&self, from: usize, to: usize) -> BTreeMap<usize, i64> {
        let mut surplus = BTreeMap::new();
        for (node, change) in [(from, 1), (to, -1)] {
            for index in &self.nodes[node].partitions {
                *surplus.entry(self.partitions[*index].topic).or_default() += change;
            }
        }
        surplus
    }

    /// Swaps large replicas for small ones, which keeps the counts. Returns whether any moved.
    fn even_out_bytes(&mut self) -> bool {
        let sum: i64 = self.nodes.iter().map(|node| node.bytes).sum();
        let mean = sum / self.nodes_in_use().count().max(1) as i64;
        let tolerance = (mean / BYTES_TOLERANCE_DIVISOR).max(BYTES_TOLERANCE_MIN);
        let mut pairs = self.pairs();
        pairs.sort_by_key(|(from, to)| self.nodes[*to].bytes - self.nodes[*from].bytes);
        let mut has_swapped = false;
        for (from, to) in pairs {
            if self.nodes[from].bytes - self.nodes[to].bytes > tolerance {
                has_swapped |= self.swap(from, to, tolerance);
            }
        }
        has_swapped
    }

    fn swap(&mut self, from: usize, to: usize, tolerance: i64) -> bool {
        let mut outgoing = self.movable(from, to);
        if outgoing.is_empty() {
            return false;
        }
        outgoing.sort_by_key(|index| Reverse(self.partitions[*index].bytes));
        let mut surplus = self.topic_surplus(from, to);
        // The key `None` has the replicas whose topic can spare one for another topic's.
        let mut incoming: BTreeSet<(Option<usize>, i64, usize)> = BTreeSet::new();
        for index in self.movable(to, from) {
            let Partition { topic, bytes, .. } = self.partitions[index];
            incoming.insert((Some(topic), bytes, index));
            if surplus[&topic] < 0 {
                incoming.insert((None, bytes, index));
            }
        }

        // Without a least gain, one huge partition would send all its neighbours away.
        let gain_min = tolerance / 50;
        let mut has_swapped = false;
        for large in outgoing {
            let gap = self.nodes[from].bytes - self.nodes[to].bytes;
            if gap <= tolerance {
                break;
            }
            let Partition { topic, bytes, .. } = self.partitions[large];
            let ideal_bytes = bytes - gap / 2;
            let of_same_topic = nearest(&incoming, Some(topic), ideal_bytes);
            let of_other_topic = nearest(&incoming, None, ideal_bytes).filter(|(_, small)| {
                surplus[&topic] > 0 && surplus[&self.partitions[*small].topic] < 0
            });
            let partners = of_same_topic.into_iter().chain(of_other_topic);
            let Some((small_bytes, small)) =
                partners.min_by_key(|(bytes, _)| bytes.abs_diff(ideal_bytes))
            else {
                continue;
            };
            let is_gain = (gain_min..gap - gain_min).contains(&(bytes - small_bytes));
            if !is_gain || !self.can_move(large, from, to) || !self.can_move(small, to, from) {
                continue;
            }
            let small_topic = self.partitions[small].topic;
            incoming.remove(&(Some(small_topic), small_bytes, small));
            incoming.remove(&(None, small_bytes, small));
            *surplus.entry(topic).or_default() -= 2;
            *surplus.entry(small_topic).or_default() += 2;
            self.relocate(large, from, to);
            self.relocate(small, to, from);
            has_swapped = true;
        }
        has_swapped
    }
}

/// Yields partitions of the topic that is least even between two brokers.
struct TopicQueue {
    /// The surplus, median partition size and index of each topic.
    topics: BTreeSet<(i64, i64, usize)>,
    /// The topic, size and index of each partition.
    partitions: BTreeSet<(usize, i64, usize)>,
}

impl TopicQueue {
    fn new(all: &[Partition], candidates: &[usize], surplus: &BTreeMap<usize, i64>) -> TopicQueue {
        let entry = |index: &usize| (all[*index].topic, all[*index].bytes, *index);
        let mut partitions: Vec<_> = candidates.iter().map(entry).collect();
        partitions.sort_unstable();
        let medians = partitions.chunk_by(|a, b| a.0 == b.0).map(|topic| topic[topic.len() / 2]);
        let topics = medians.map(|(topic, bytes, _)| (surplus[&topic], bytes, topic)).collect();
        TopicQueue { topics, partitions: partitions.into_iter().collect() }
    }

    /// Returns a partition of about `bytes`, and its topic's surplus before the move.
    fn pop(&mut self, bytes: i64) -> Option<(usize, i64)> {
        loop {
            let (surplus, ..) = *self.topics.last()?;
            let (median, topic) = nearest(&self.topics, surplus, bytes)?;
            self.topics.remove(&(surplus, median, topic));
            if let Some((size, partition)) = nearest(&self.partitions, topic, bytes) {
                self.partitions.remove(&(topic, size, partition));
                self.topics.insert((surplus - 2, median, topic));
                return Some((partition, surplus));
            }
        }
    }
}

/// Returns the size and index of the entry with this key whose size is nearest to `bytes`.
fn nearest<K: Ord + Copy>(
    set: &BTreeSet<(K, i64, usize)>,
    key: K,
    bytes: i64,
) -> Option<(i64, usize)> {
    let below = set.range((key, i64::MIN, 0)..(key, bytes, 0)).next_back();
    let above = set.range((key, bytes, 0)..=(key, i64::MAX, usize::MAX)).next();
    let entries = below.into_iter().chain(above).map(|(_, size, index)| (*size, *index));
    entries.min_by_key(|(size, _)| size.abs_diff(bytes))
}
