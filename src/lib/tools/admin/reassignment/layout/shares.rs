//! Evens out what the brokers hold of each topic, and their preferred leaderships.
//!
//! A replica cannot go to every broker, and a leadership can go only to a follower. So this looks
//! for augmenting paths as in a flow network. When none is left, no assignment is more even.

use std::collections::{BTreeMap, VecDeque};

use super::Layout;

/// Evens out the replicas of each topic. Returns whether one has become more even.
pub fn even_out_topics(layout: &mut Layout) -> bool {
    let mut has_improved = false;
    for topic in topics_with_several_partitions(layout) {
        let partitions = &layout.partitions[layout.topics[topic].clone()];
        // A replica that has to move anyway costs nothing to send elsewhere.
        if partitions.iter().any(|partition| partition.replicas != partition.origin) {
            let mut shares = TopicShares::new(layout, topic, Unit::MovingReplica);
            has_improved |= even_out(&mut shares, layout);
        }
        let mut shares = TopicShares::new(layout, topic, Unit::Replica);
        has_improved |= even_out(&mut shares, layout);
    }
    has_improved
}

/// Evens out the leaders of each topic, and then those of all topics. It copies no records.
pub fn even_out_leaders(layout: &mut Layout) {
    for partition in &mut layout.partitions {
        partition.leader = partition.replicas[0];
        layout.nodes[partition.leader].leaders_count += 1;
    }
    for topic in topics_with_several_partitions(layout) {
        let mut shares = TopicShares::new(layout, topic, Unit::Leadership);
        even_out(&mut shares, layout);
    }
    even_out(&mut AllLeaderships, layout);
}

/// Units that brokers hold, and can pass to some of the others.
trait Shares {
    /// Returns the number of a broker's units, and a number that breaks ties.
    fn load(&self, layout: &Layout, node: usize) -> (usize, usize);

    /// Returns for each broker whether `from` can pass it a unit.
    fn receivers(&self, layout: &Layout, from: usize) -> Vec<bool>;

    /// Passes up to `count_max` units, and returns how many.
    fn pass(&mut self, layout: &mut Layout, from: usize, to: usize, count_max: usize) -> usize;
}

/// Passes units from the fullest brokers to those with at least two fewer. Returns whether it did.
fn even_out(shares: &mut dyn Shares, layout: &mut Layout) -> bool {
    let mut open = Vec::from_iter(layout.nodes_in_use());
    let mut has_improved = false;
    loop {
        let count = |node: usize| shares.load(layout, node).0;
        open.sort_by_key(|node| shares.load(layout, *node));
        let [emptiest, .., source] = open[..] else { return has_improved };
        let is_sink = |node: usize| count(node) + 2 <= count(source);
        if !is_sink(emptiest) {
            return has_improved;
        }

        let search = Search::run(shares, layout, source, &open, &is_sink);
        let Some(path) = search.path() else {
            // These brokers are even, and no unit can leave them.
            open.retain(|node| !search.previous.contains_key(node));
            continue;
        };
        let count_max = match path[..] {
            [_, sink] => {
                let sum = open.iter().map(|node| count(*node)).sum();
                batch_size(count(source), count(sink), sum, open.len())
            }
            _ => 1,
        };
        if pass_along(shares, layout, &path, count_max) {
            has_improved = true;
        } else {
            open.pop();
        }
    }
}

/// Returns how many units a broker with `most` passes to one with `least`. If possible neither
/// crosses the mean, because it would have to take part in another move.
fn batch_size(most: usize, least: usize, sum: usize, nodes_count: usize) -> usize {
    let mean_floor = sum / nodes_count;
    let mean_ceiling = sum.div_ceil(nodes_count);
    if least >= mean_ceiling {
        return (most - least) / 2;
    }
    (most - mean_ceiling).min(mean_floor - least).max(1)
}

/// Returns whether every step has worked. The last step comes first, so that a path that fails
/// halfway leaves the brokers no less even.
fn pass_along(
    shares: &mut dyn Shares,
    layout: &mut Layout,
    path: &[usize],
    count_max: usize,
) -> bool {
    for step in path.windows(2).rev() {
        if shares.pass(layout, step[0], step[1], count_max) == 0 {
            return false;
        }
    }
    true
}

/// A breadth-first search for a broker that units can reach.
struct Search {
    /// The predecessor of each broker that was reached.
    previous: BTreeMap<usize, Option<usize>>,
    sink: Option<usize>,
}

impl Search {
    /// Visits only `nodes`, and prefers the earlier ones.
    fn run(
        shares: &dyn Shares,
        layout: &Layout,
        source: usize,
        nodes: &[usize],
        is_sink: &dyn Fn(usize) -> bool,
    ) -> Search {
        let mut previous = BTreeMap::from([(source, None)]);
        let mut queue = VecDeque::from([source]);
        while previous.len() < nodes.len()
            && let Some(from) = queue.pop_front()
        {
            let receivers = shares.receivers(layout, from);
            for to in nodes.iter().copied() {
                if !receivers[to] || previous.contains_key(&to) {
                    continue;
                }
                previous.insert(to, Some(from));
                if is_sink(to) {
                    return Search { previous, sink: Some(to) };
                }
                queue.push_back(to);
            }
        }
        Search { previous, sink: None }
    }

    /// Returns the brokers from the source to the sink.
    fn path(&self) -> Option<Vec<usize>> {
        let backwards = std::iter::successors(Some(self.sink?), |node| self.previous[node]);
        let mut path = Vec::from_iter(backwards);
        path.reverse();
        Some(path)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Unit {
    Replica,
    /// A replica, which is passed only if that adds no copy to the plan.
    MovingReplica,
    Leadership,
}

/// The replicas or leaderships of one topic.
struct TopicShares {
    unit: Unit,
    /// The partitions of each broker.
    held: Vec<Vec<usize>>,
}

impl TopicShares {
    fn new(layout: &Layout, topic: usize, unit: Unit) -> TopicShares {
        let mut held = vec![Vec::new(); layout.nodes.len()];
        for index in layout.topics[topic].clone() {
            let partition = &layout.partitions[index];
            let holders = match unit {
                Unit::Replica | Unit::MovingReplica => &partition.replicas[..],
                Unit::Leadership => std::slice::from_ref(&partition.leader),
            };
            for node in holders {
                held[*node].push(index);
            }
        }
        TopicShares { unit, held }
    }

    fn can_pass(&self, layout: &Layout, index: usize, from: usize, to: usize) -> bool {
        match self.unit {
            Unit::Replica => layout.can_move(index, from, to),
            Unit::MovingReplica => {
                self.cost(layout, index, from, to) <= 0 && layout.can_move(index, from, to)
            }
            Unit::Leadership => layout.successors(index).contains(&to),
        }
    }

    /// Returns the number of copies or elections that passing a unit adds to the plan.
    fn cost(&self, layout: &Layout, index: usize, from: usize, to: usize) -> i8 {
        let origin = &layout.partitions[index].origin;
        let had_it = |node: usize| match self.unit {
            Unit::Replica | Unit::MovingReplica => origin.contains(&node),
            Unit::Leadership => origin.first() == Some(&node),
        };
        i8::from(had_it(from)) - i8::from(had_it(to))
    }
}

impl Shares for TopicShares {
    fn load(&self, layout: &Layout, node: usize) -> (usize, usize) {
        let of_all_topics = match self.unit {
            Unit::Replica | Unit::MovingReplica => layout.count(node),
            Unit::Leadership => layout.nodes[node].leaders_count,
        };
        (self.held[node].len(), of_all_topics)
    }

    fn receivers(&self, layout: &Layout, from: usize) -> Vec<bool> {
        let held = &self.held[from];
        if self.unit != Unit::Leadership {
            let can_take = |to| held.iter().any(|index| self.can_pass(layout, *index, from, to));
            return (0..layout.nodes.len()).map(can_take).collect();
        }
        let mut receivers = vec![false; layout.nodes.len()];
        for to in held.iter().flat_map(|index| layout.successors(*index)) {
            receivers[*to] = true;
        }
        receivers
    }

    fn pass(&mut self, layout: &mut Layout, from: usize, to: usize, count_max: usize) -> usize {
        let mut candidates = std::mem::take(&mut self.held[from]);
        // Partitions of the usual size even out the topic's bytes together with its counts.
        let bytes = |index: &usize| layout.partitions[*index].bytes;
        let mean_bytes = candidates.iter().map(bytes).sum::<i64>() / candidates.len().max(1) as i64;
        candidates.sort_by_cached_key(|index| {
            (self.cost(layout, *index, from, to), bytes(index).abs_diff(mean_bytes))
        });

        let mut passed_count = 0;
        for index in candidates {
            if passed_count == count_max || !self.can_pass(layout, index, from, to) {
                self.held[from].push(index);
                continue;
            }
            match self.unit {
                Unit::Replica | Unit::MovingReplica => layout.relocate(index, from, to),
                Unit::Leadership => layout.hand_over(index, to),
            }
            self.held[to].push(index);
            passed_count += 1;
        }
        passed_count
    }
}

/// The leaderships of all topics. One is passed only to a broker that leads fewer partitions of its
/// topic, so that the topic stays even.
struct AllLeaderships;

impl Shares for AllLeaderships {
    fn load(&self, layout: &Layout, node: usize) -> (usize, usize) {
        (layout.nodes[node].leaders_count, 0)
    }

    fn receivers(&self, layout: &Layout, from: usize) -> Vec<bool> {
        let nodes = Vec::from_iter(layout.nodes_in_use());
        let mut receivers = vec![false; layout.nodes.len()];
        for topic in topics_led_by(layout, from) {
            let shares = TopicShares::new(layout, topic, Unit::Leadership);
            let search = Search::run(&shares, layout, from, &nodes, &|_| false);
            for to in search.previous.into_keys() {
                receivers[to] |= shares.held[to].len() < shares.held[from].len();
            }
            if nodes.iter().all(|to| *to == from || receivers[*to]) {
                break;
            }
        }
        receivers
    }

    fn pass(&mut self, layout: &mut Layout, from: usize, to: usize, count_max: usize) -> usize {
        let nodes = Vec::from_iter(layout.nodes_in_use());
        let mut passed_count = 0;
        for topic in topics_led_by(layout, from) {
            if passed_count == count_max {
                break;
            }
            let mut shares = TopicShares::new(layout, topic, Unit::Leadership);
            if shares.held[from].len() <= shares.held[to].len() {
                continue;
            }
            let search = Search::run(&shares, layout, from, &nodes, &|node| node == to);
            let Some(path) = search.path() else { continue };
            if pass_along(&mut shares, layout, &path, 1) {
                passed_count += 1;
            }
        }
        passed_count
    }
}

/// Any other topic is always even.
fn topics_with_several_partitions(layout: &Layout) -> Vec<usize> {
    (0..layout.topics.len()).filter(|topic| layout.topics[*topic].len() > 1).collect()
}

fn topics_led_by(layout: &Layout, node: usize) -> Vec<usize> {
    let held = layout.nodes[node].partitions.iter().map(|index| &layout.partitions[*index]);
    let led = held.filter(|partition| partition.leader == node);
    let mut topics = Vec::from_iter(led.map(|partition| partition.topic));
    topics.dedup();
    topics
}
