//! The server-side assignors, which compute target assignments from subscriptions and previous
//! targets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;

use super::super::cluster::TopicIdPartition;
use crate::types::{PartitionIndex, TopicId};

/// A strategy for distributing partitions among the members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Balances the partition counts, and moves as few partitions as possible.
    Uniform,
    /// Assigns a contiguous range of each topic. Topics of equal size are split identically, so a
    /// member gets the same keys from each.
    Range,
}

impl Assignor {
    /// Returns the assignor with this Kafka name.
    pub fn of(name: &str) -> Option<Assignor> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Returns its Kafka name.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Assigns the partitions of `topics`. Returns one set per member, in the order of `members`.
    pub(super) fn assign(
        self,
        topics: &BTreeMap<TopicId, i32>,
        members: &[MemberSpec<'_>],
    ) -> Vec<BTreeSet<TopicIdPartition>> {
        match self {
            Assignor::Range => range(topics, members),
            Assignor::Uniform
                if members.windows(2).all(|pair| pair[0].topics == pair[1].topics) =>
            {
                uniform_homogeneous(topics, members)
            }
            Assignor::Uniform => uniform(topics, members),
        }
    }
}

/// The assignor's input for one member.
pub(super) struct MemberSpec<'a> {
    /// The sort key: the instance id of a static member, otherwise the member id.
    pub(super) name: &'a str,
    /// The subscribed topics that exist. Members with equal subscriptions share the set.
    pub(super) topics: Rc<BTreeSet<TopicId>>,
    /// The member's previous target assignment.
    pub(super) previous: &'a BTreeSet<TopicIdPartition>,
}

fn partitions(topic: TopicId, count: i32) -> impl Iterator<Item = TopicIdPartition> {
    (0..count).filter_map(PartitionIndex::new).map(move |partition| (topic, partition))
}

/// Returns the partitions per member, and the number of members that get one more.
fn quota(partitions_count: usize, count: usize) -> (usize, usize) {
    (partitions_count / count, partitions_count % count)
}

fn range(
    topics: &BTreeMap<TopicId, i32>,
    members: &[MemberSpec<'_>],
) -> Vec<BTreeSet<TopicIdPartition>> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|at| members[*at].name);
    let mut assignments = vec![BTreeSet::new(); members.len()];
    for (topic, count) in topics {
        let subscribers: Vec<usize> =
            order.iter().copied().filter(|at| members[*at].topics.contains(topic)).collect();
        if subscribers.is_empty() {
            continue;
        }
        let (per_member, extra) = quota(usize::try_from(*count).unwrap_or(0), subscribers.len());
        let mut slots = partitions(*topic, *count);
        for (nth, reader) in subscribers.into_iter().enumerate() {
            assignments[reader].extend(slots.by_ref().take(per_member + usize::from(nth < extra)));
        }
    }
    assignments
}

/// Assigns identical subscriptions. Each member keeps its previous partitions up to its quota, and
/// the rest fill the gaps.
fn uniform_homogeneous(
    topics: &BTreeMap<TopicId, i32>,
    members: &[MemberSpec<'_>],
) -> Vec<BTreeSet<TopicIdPartition>> {
    let Some(first) = members.first() else { return Vec::new() };
    let subscribed = topics.iter().filter(|(topic, _)| first.topics.contains(topic));
    let mut free: BTreeSet<TopicIdPartition> =
        subscribed.flat_map(|(topic, count)| partitions(*topic, *count)).collect();
    let (per_member, mut extra) = quota(free.len(), members.len());

    let mut assignments = Vec::with_capacity(members.len());
    for member in members {
        let mut assigned = BTreeSet::new();
        for tp in member.previous {
            if assigned.len() == per_member + usize::from(extra > 0) {
                break;
            }
            if free.remove(tp) {
                assigned.insert(*tp);
            }
        }
        extra -= usize::from(assigned.len() > per_member);
        assignments.push(assigned);
    }

    let mut free = free.into_iter();
    for assigned in &mut assignments {
        let missing = per_member.saturating_sub(assigned.len());
        assigned.extend(free.by_ref().take(missing));
    }
    for assigned in assignments.iter_mut().filter(|assigned| assigned.len() == per_member) {
        assigned.extend(free.next());
    }
    assert!(free.next().is_none(), "the shares add up to all partitions");
    assignments
}

/// Assigns differing subscriptions. Each unowned partition goes to the subscriber with the fewest,
/// then partitions move until the counts are balanced.
fn uniform(
    topics: &BTreeMap<TopicId, i32>,
    members: &[MemberSpec<'_>],
) -> Vec<BTreeSet<TopicIdPartition>> {
    let mut assignments: Vec<BTreeSet<TopicIdPartition>> = vec![BTreeSet::new(); members.len()];
    let mut held: BTreeSet<TopicIdPartition> = BTreeSet::new();
    for (at, member) in members.iter().enumerate() {
        for tp in member.previous {
            let exists = topics.get(&tp.0).is_some_and(|count| tp.1.get() < *count);
            if !exists || !member.topics.contains(&tp.0) {
                continue;
            }
            let was_free = held.insert(*tp);
            if was_free {
                assignments[at].insert(*tp);
            }
        }
    }

    let subscribers: BTreeMap<TopicId, Vec<usize>> = topics
        .keys()
        .map(|topic| {
            (
                *topic,
                (0..members.len())
                    .filter(|at| members[*at].topics.contains(topic))
                    .collect::<Vec<_>>(),
            )
        })
        .filter(|(_, subscribers)| !subscribers.is_empty())
        .collect();
    // Start with the topics that have the fewest subscribers, because the others leave more freedom
    // to balance.
    let mut order: Vec<(&TopicId, &Vec<usize>)> = subscribers.iter().collect();
    order.sort_by_key(|(topic, subscribers)| (subscribers.len(), **topic));
    let least = |assignments: &[BTreeSet<TopicIdPartition>], subscribers: &[usize]| {
        subscribers.iter().copied().min_by_key(|at| assignments[*at].len())
    };

    for (topic, subscribers) in &order {
        for tp in partitions(**topic, topics[*topic]) {
            if !held.contains(&tp)
                && let Some(at) = least(&assignments, subscribers)
            {
                assignments[at].insert(tp);
            }
        }
    }

    // Every move reduces the imbalance, so this terminates.
    loop {
        let has_moved = rebalance(&mut assignments, |assignments, topic| {
            least(assignments, subscribers.get(topic)?)
        });
        if !has_moved {
            break;
        }
    }
    assignments
}

/// Moves partitions to the least loaded subscriber of their topic, which `least` returns, if that
/// has at least two fewer. Returns whether any moved.
///
/// The most loaded member gives first. Otherwise others would give up partitions only to receive
/// different ones.
fn rebalance(
    assignments: &mut [BTreeSet<TopicIdPartition>],
    least: impl Fn(&[BTreeSet<TopicIdPartition>], &TopicId) -> Option<usize>,
) -> bool {
    let mut givers: BTreeSet<(usize, usize)> =
        assignments.iter().map(BTreeSet::len).zip(0..).collect();
    // Each member's scan resumes after its last moved partition, so no partition is examined twice.
    let mut resume_from = vec![Bound::Unbounded; assignments.len()];
    let mut has_moved = false;
    while let Some((count, from)) = givers.pop_last() {
        let taker = |tp: &TopicIdPartition| {
            Some((*tp, least(assignments, &tp.0).filter(|to| assignments[*to].len() + 1 < count)?))
        };
        let Some((tp, to)) =
            assignments[from].range((resume_from[from], Bound::Unbounded)).find_map(taker)
        else {
            continue;
        };

        if givers.remove(&(assignments[to].len(), to)) {
            givers.insert((assignments[to].len() + 1, to));
        }
        givers.insert((count - 1, from));
        assignments[from].remove(&tp);
        assignments[to].insert(tp);
        resume_from[from] = Bound::Excluded(tp);
        has_moved = true;
    }
    has_moved
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::types::Uuid;

    fn topic(n: u8) -> TopicId {
        Uuid::from_bytes([n; 16])
    }

    /// Partitions as (topic, index) pairs.
    type Partitions = [(u8, i32)];

    /// `topics` has (topic, partition count) pairs. Each member is its subscription and its
    /// previous assignment.
    fn check(
        assignor: Assignor,
        topics: &[(u8, i32)],
        members: &[(&[u8], &Partitions)],
        expected: &[&Partitions],
    ) {
        let tp = |(t, p): &(u8, i32)| (topic(*t), PartitionIndex::new(*p).expect("positive"));
        let previous: Vec<BTreeSet<TopicIdPartition>> =
            members.iter().map(|(_, previous)| previous.iter().map(tp).collect()).collect();
        let names: Vec<String> = (0..members.len()).map(|n| format!("m{n}")).collect();
        let specs: Vec<MemberSpec<'_>> = members
            .iter()
            .enumerate()
            .map(|(n, (subscription, _))| MemberSpec {
                name: &names[n],
                topics: Rc::new(subscription.iter().map(|t| topic(*t)).collect()),
                previous: &previous[n],
            })
            .collect();
        let topics = topics.iter().map(|(t, count)| (topic(*t), *count)).collect();
        let expected: Vec<BTreeSet<TopicIdPartition>> =
            expected.iter().map(|slots| slots.iter().map(tp).collect()).collect();
        assert_eq!(assignor.assign(&topics, &specs), expected);
    }

    #[test]
    fn range_splits_topics_of_equal_size_identically() {
        let both: &[u8] = &[1, 2];
        check(
            Assignor::Range,
            &[(1, 3), (2, 3)],
            &[(both, &[]), (both, &[(1, 0)])],
            &[&[(1, 0), (1, 1), (2, 0), (2, 1)], &[(1, 2), (2, 2)]],
        );
        check(
            Assignor::Range,
            &[(1, 2), (2, 1)],
            &[(&[1], &[]), (both, &[]), (&[], &[])],
            &[&[(1, 0)], &[(1, 1), (2, 0)], &[]],
        );
    }

    #[test]
    fn uniform_preserves_previous_assignments() {
        let all: &[(u8, i32)] = &[(1, 0), (1, 1), (1, 2), (1, 3)];
        check(Assignor::Uniform, &[(1, 4)], &[(&[1], all)], &[all]);
        check(
            Assignor::Uniform,
            &[(1, 4)],
            &[(&[1], all), (&[1], &[])],
            &[&[(1, 0), (1, 1)], &[(1, 2), (1, 3)]],
        );
        check(
            Assignor::Uniform,
            &[(1, 3)],
            &[(&[1], &[(1, 2)]), (&[1], &[(1, 0), (1, 1)])],
            &[&[(1, 2)], &[(1, 0), (1, 1)]],
        );
        // There are more members than partitions, and the topic was recreated with fewer
        // partitions.
        check(
            Assignor::Uniform,
            &[(1, 1)],
            &[(&[1], &[]), (&[1], &[(1, 0)]), (&[1], &[(1, 7)])],
            &[&[], &[(1, 0)], &[]],
        );
        // The only subscriber of topic 2 gets all of it, so the other member gets all of topic 1.
        check(
            Assignor::Uniform,
            &[(1, 3), (2, 3)],
            &[(&[1], &[]), (&[1, 2], &[(1, 0), (1, 1), (1, 2)])],
            &[&[(1, 0), (1, 1), (1, 2)], &[(2, 0), (2, 1), (2, 2)]],
        );
    }

    #[test]
    fn uniform_moves_partitions_only_to_a_new_member() {
        let topics: BTreeMap<TopicId, i32> = (0..10).map(|n| (topic(n), 200)).collect();
        let assign = |previous: &[BTreeSet<TopicIdPartition>]| {
            let subscription =
                |n: u8| Rc::new((0..10).filter(|t| *t != n % 10).map(topic).collect());
            Assignor::Uniform.assign(
                &topics,
                &(0..)
                    .zip(previous)
                    .map(|(n, previous)| MemberSpec { name: "", topics: subscription(n), previous })
                    .collect::<Vec<_>>(),
            )
        };
        let mut before = assign(&vec![BTreeSet::new(); 30]);
        before.push(BTreeSet::new());
        let after = assign(&before);
        assert_eq!(
            (
                after[30].len(),
                before
                    .iter()
                    .zip(&after)
                    .map(|(had, previous)| had.difference(previous).count())
                    .sum()
            ),
            (64, 64)
        );
    }

    proptest! {
        /// Each subscribed partition has exactly one owner, which subscribes to it. Uniform
        /// assignments of identical subscriptions are balanced, and assigning again changes
        /// nothing.
        #[test]
        fn everything_has_one_owner(
            topics in proptest::collection::btree_map(0u8..5, 1i32..9, 1..5),
            reads in proptest::collection::vec(proptest::collection::btree_set(0u8..5, 0..5), 1..7),
            range in any::<bool>(),
            alike in any::<bool>(),
        ) {
            let assignor = if range { Assignor::Range } else { Assignor::Uniform };
            let reads: Vec<_> =
                reads.iter().map(|own| if alike { &reads[0] } else { own }).collect();
            let sizes: BTreeMap<TopicId, i32> =
                topics.iter().map(|(t, count)| (topic(*t), *count)).collect();
            let mut has = vec![BTreeSet::new(); reads.len()];
            for round in 0..2 {
                let names: Vec<String> = (0..reads.len()).map(|n| n.to_string()).collect();
                let wants: Vec<MemberSpec<'_>> = reads.iter().enumerate().map(|(n, reads)| {
                    let ids = reads.iter().map(|t| topic(*t)).filter(|t| sizes.contains_key(t));
                    let topics = Rc::new(ids.collect());
                    MemberSpec { name: &names[n], topics, previous: &has[n] }
                }).collect();
                let shares = assignor.assign(&sizes, &wants);
                let mut owned = BTreeSet::new();
                for (share, wants) in shares.iter().zip(&wants) {
                    for slot in share {
                        prop_assert!(wants.topics.contains(&slot.0));
                        prop_assert!(owned.insert(*slot));
                    }
                }
                let read: usize = sizes
                    .iter()
                    .filter(|(t, _)| wants.iter().any(|w| w.topics.contains(t)))
                    .map(|(_, n)| *n as usize)
                    .sum();
                prop_assert_eq!(owned.len(), read);
                if alike && !range {
                    let most = shares.iter().map(BTreeSet::len).max().unwrap_or(0);
                    prop_assert!(shares.iter().all(|share| most <= share.len() + 1));
                }
                if round == 1 {
                    prop_assert_eq!(&shares, &has);
                }
                has = shares;
            }
        }
    }
}
