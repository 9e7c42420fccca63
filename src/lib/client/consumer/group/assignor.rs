//! The assignors that the leader of a classic group runs: range, roundrobin, sticky and
//! cooperative-sticky.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::client::Assignor;
use crate::protocol::codec::{DecodeError, Reader, Version, Wire, Writer};
use crate::protocol::consumer_protocol::{Subscription, get_partitions, put_partitions};
use crate::types::{PartitionIndex, TopicName, TopicPartition};

const V0: Version = Version { number: 0, flexible: false };

/// A member as described in a JoinGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberSubscription {
    pub(super) id: String,
    pub(super) instance_id: Option<String>,
    pub(super) subscription: Subscription,
}

/// The partitions of each member, by member id.
pub(super) type Assignment = BTreeMap<String, BTreeSet<TopicPartition>>;

/// Encodes the assignor's user data for a subscription.
pub(super) fn user_data(
    assignor: Assignor,
    owned: &BTreeSet<TopicPartition>,
    generation: Option<i32>,
) -> Option<Bytes> {
    let mut out = Writer::default();
    match assignor {
        Assignor::Range | Assignor::RoundRobin => return None,
        // The format of Kafka's StickyAssignor: the previous assignment, then its generation.
        Assignor::Sticky => put_partitions(owned, &mut out),
        Assignor::CooperativeSticky => (),
    }
    generation.unwrap_or(-1).put(V0, &mut out);
    Some(Bytes::from(out.bytes))
}

/// Computes the assignment. `partitions_count` has the partition count of each topic.
pub(super) fn assign(
    assignor: Assignor,
    members: &[MemberSubscription],
    partitions_count: &BTreeMap<TopicName, usize>,
) -> Assignment {
    let mut members: Vec<&MemberSubscription> = members.iter().collect();
    // Static members come first, ordered by instance id, so that they get the same partitions after
    // a restart.
    members.sort_by_key(|member| {
        (member.instance_id.is_none(), member.instance_id.clone(), member.id.clone())
    });
    let mut assignment: Assignment =
        members.iter().map(|member| (member.id.clone(), BTreeSet::new())).collect();
    match assignor {
        Assignor::Range => range(&members, partitions_count, &mut assignment),
        Assignor::RoundRobin => round_robin(&members, partitions_count, &mut assignment),
        Assignor::Sticky => sticky(
            &members,
            partitions_count,
            &claims(&members, previous_from_user_data),
            &mut assignment,
        ),
        Assignor::CooperativeSticky => {
            let claims = claims(&members, previous_from_subscription);
            sticky(&members, partitions_count, &claims, &mut assignment);
            withhold_owned(&members, &claims, &mut assignment);
        }
    }
    assignment
}

fn subscribes(member: &MemberSubscription, topic: &TopicName) -> bool {
    member.subscription.topics.iter().any(|wanted| wanted == topic.as_str())
}

fn partitions(topic: &TopicName, count: usize) -> impl Iterator<Item = TopicPartition> {
    let numbers = (0..count).filter_map(|number| PartitionIndex::new(i32::try_from(number).ok()?));
    numbers.map(|partition| TopicPartition { topic: topic.clone(), partition })
}

/// Assigns consecutive partitions of each topic. The first members get one more if the division has
/// a remainder.
fn range(
    members: &[&MemberSubscription],
    topics: &BTreeMap<TopicName, usize>,
    assignment: &mut Assignment,
) {
    for (topic, count) in topics {
        let subscribers: Vec<&&MemberSubscription> =
            members.iter().filter(|member| subscribes(member, topic)).collect();
        if subscribers.is_empty() {
            continue;
        }
        let each = count / subscribers.len();
        let more = count % subscribers.len();
        let mut all = partitions(topic, *count);
        for (nth, subscriber) in subscribers.iter().enumerate() {
            let share = all.by_ref().take(each + usize::from(nth < more));
            assignment.entry(subscriber.id.clone()).or_default().extend(share);
        }
    }
}

/// Assigns all partitions in rotation, skipping members that do not subscribe to the topic.
fn round_robin(
    members: &[&MemberSubscription],
    topics: &BTreeMap<TopicName, usize>,
    assignment: &mut Assignment,
) {
    let mut next_index = 0;
    for (topic, count) in topics {
        if !members.iter().any(|member| subscribes(member, topic)) {
            continue;
        }
        for tp in partitions(topic, *count) {
            let subscriber = (0..members.len()).find_map(|step| {
                let at = (next_index + step) % members.len();
                members
                    .get(at)
                    .filter(|member| subscribes(member, topic))
                    .map(|member| (at, member))
            });
            let Some((at, subscriber)) = subscriber else { continue };
            next_index = at + 1;
            assignment.entry(subscriber.id.clone()).or_default().insert(tp);
        }
    }
}

/// A member's previous assignment and its generation.
type PreviousAssignment = (BTreeSet<TopicPartition>, i32);

fn previous_from_subscription(member: &MemberSubscription) -> PreviousAssignment {
    let generation = member.subscription.generation.unwrap_or(-1);
    (member.subscription.owned.clone(), generation)
}

fn previous_from_user_data(member: &MemberSubscription) -> PreviousAssignment {
    let read = |data: &Bytes| -> Result<PreviousAssignment, DecodeError> {
        let mut input = Reader::new(data.clone());
        let owned = get_partitions(&mut input)?;
        // The first version of the data has no generation.
        let generation = if input.left() < 4 { -1 } else { i32::get(V0, &mut input)? };
        Ok((owned, generation))
    };
    member
        .subscription
        .user_data
        .as_ref()
        .and_then(|data| read(data).ok())
        .unwrap_or_else(|| previous_from_subscription(member))
}

/// Returns the previous owner of each partition. The newest generation wins, and two claims from
/// the same generation cancel out.
fn claims(
    members: &[&MemberSubscription],
    previous: impl Fn(&MemberSubscription) -> PreviousAssignment,
) -> BTreeMap<TopicPartition, String> {
    let mut best: BTreeMap<TopicPartition, (i32, Option<String>)> = BTreeMap::new();
    for member in members {
        let (owned, generation) = previous(member);
        for tp in owned {
            match best.get_mut(&tp) {
                None => {
                    best.insert(tp, (generation, Some(member.id.clone())));
                }
                Some((newest, owner)) if *newest < generation => {
                    *newest = generation;
                    *owner = Some(member.id.clone());
                }
                Some((newest, owner)) if *newest == generation => *owner = None,
                Some(_) => (),
            }
        }
    }
    best.into_iter().filter_map(|(tp, (_, owner))| Some((tp, owner?))).collect()
}

/// Balances the partitions as far as the subscriptions allow, while moving few of them.
fn sticky(
    members: &[&MemberSubscription],
    topics: &BTreeMap<TopicName, usize>,
    claims: &BTreeMap<TopicPartition, String>,
    assignment: &mut Assignment,
) {
    let subscribers: BTreeMap<&TopicName, Vec<&str>> = topics
        .keys()
        .map(|topic| {
            (
                topic,
                members
                    .iter()
                    .filter(|member| subscribes(member, topic))
                    .map(|member| member.id.as_str())
                    .collect(),
            )
        })
        .collect();

    let mut unassigned: Vec<TopicPartition> = Vec::new();
    for (topic, count) in topics {
        let Some(subscribers) =
            subscribers.get(topic).filter(|subscribers| !subscribers.is_empty())
        else {
            continue;
        };
        for tp in partitions(topic, *count) {
            match claims.get(&tp).filter(|owner| subscribers.contains(&owner.as_str())) {
                Some(owner) => {
                    assignment.entry(owner.clone()).or_default().insert(tp);
                }
                None => unassigned.push(tp),
            }
        }
    }

    // Partitions with the fewest subscribers are assigned first.
    unassigned.sort_by_key(|tp| subscribers.get(&tp.topic).map_or(0, Vec::len));
    for tp in unassigned {
        let Some(subscriber) = least_loaded(subscribers.get(&tp.topic), assignment) else {
            continue;
        };
        assignment.entry(subscriber).or_default().insert(tp);
    }
    balance(&subscribers, assignment);
}

fn least_loaded(subscribers: Option<&Vec<&str>>, assignment: &Assignment) -> Option<String> {
    let load = |subscriber: &&&str| assignment.get(**subscriber).map_or(0, BTreeSet::len);
    subscribers?.iter().min_by_key(load).map(|subscriber| (*subscriber).to_owned())
}

/// Moves partitions to members that have at least two fewer. Each move lowers the sum of the
/// squared loads, so the loop terminates.
fn balance(subscribers: &BTreeMap<&TopicName, Vec<&str>>, assignment: &mut Assignment) {
    loop {
        let mut by_load: Vec<String> = assignment.keys().cloned().collect();
        by_load.sort_by_key(|member| {
            std::cmp::Reverse(assignment.get(member).map_or(0, BTreeSet::len))
        });
        let step =
            by_load.iter().find_map(|from| Some((from, next_move(from, subscribers, assignment)?)));
        let Some((from, (to, tp))) = step else { return };
        assignment.entry(from.clone()).or_default().remove(&tp);
        assignment.entry(to).or_default().insert(tp);
    }
}

/// Returns a member with at least two partitions fewer than `from`, and a partition to give it.
fn next_move(
    from: &str,
    subscribers: &BTreeMap<&TopicName, Vec<&str>>,
    assignment: &Assignment,
) -> Option<(String, TopicPartition)> {
    let owned = assignment.get(from)?;
    let mut last_topic = None;
    // The last partitions move first, so that a member keeps its lowest ones, as with the other
    // assignors.
    for tp in owned.iter().rev() {
        if last_topic == Some(&tp.topic) {
            continue;
        }
        last_topic = Some(&tp.topic);
        let Some(to) = least_loaded(subscribers.get(&tp.topic), assignment) else { continue };
        if assignment.get(&to).map_or(0, BTreeSet::len) + 1 < owned.len() {
            return Some((to, tp.clone()));
        }
    }
    None
}

/// Withholds the partitions that another member must revoke first. They are assigned in the next
/// rebalance (KIP-429). A member with the winning claim keeps its partition.
fn withhold_owned(
    members: &[&MemberSubscription],
    claims: &BTreeMap<TopicPartition, String>,
    assignment: &mut Assignment,
) {
    for member in members {
        for (other, partitions) in assignment.iter_mut() {
            if *other != member.id {
                partitions.retain(|tp| {
                    !member.subscription.owned.contains(tp) || claims.get(tp) == Some(other)
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn topic(nth: usize) -> TopicName {
        TopicName::new(&format!("t{nth}")).expect("valid")
    }

    fn member(
        id: &str,
        topics: &[usize],
        owned: BTreeSet<TopicPartition>,
        assignor: Assignor,
    ) -> MemberSubscription {
        let subscription = Subscription {
            topics: topics.iter().map(|nth| topic(*nth).to_string()).collect(),
            user_data: user_data(assignor, &owned, Some(1)),
            owned: if assignor == Assignor::CooperativeSticky { owned } else { BTreeSet::new() },
            generation: Some(1),
            rack: None,
        };
        MemberSubscription { id: id.to_owned(), instance_id: None, subscription }
    }

    fn counts(counts: &[usize]) -> BTreeMap<TopicName, usize> {
        counts.iter().enumerate().map(|(nth, count)| (topic(nth), *count)).collect()
    }

    fn check(
        assignor: Assignor,
        members: &[(&str, &[usize])],
        topics: &[usize],
        expected: &[(&str, &[&str])],
    ) {
        let members: Vec<MemberSubscription> = members
            .iter()
            .map(|(id, topics)| member(id, topics, BTreeSet::new(), assignor))
            .collect();
        let assigned = assign(assignor, &members, &counts(topics));
        let seen: Vec<(String, Vec<String>)> = assigned
            .into_iter()
            .map(|(id, tps)| (id, tps.iter().map(ToString::to_string).collect()))
            .collect();
        let expected: Vec<(String, Vec<String>)> = expected
            .iter()
            .map(|(id, tps)| ((*id).to_owned(), tps.iter().map(|tp| (*tp).to_owned()).collect()))
            .collect();
        assert_eq!(seen, expected, "{assignor:?}");
    }

    /// The examples are from the documentation of Kafka's assignors.
    #[test]
    fn assignments_match_kafkas_examples() {
        let both: &[usize] = &[0, 1];
        check(
            Assignor::Range,
            &[("c0", both), ("c1", both)],
            &[3, 3],
            &[("c0", &["t0-0", "t0-1", "t1-0", "t1-1"]), ("c1", &["t0-2", "t1-2"])],
        );
        check(
            Assignor::RoundRobin,
            &[("c0", both), ("c1", both)],
            &[3, 3],
            &[("c0", &["t0-0", "t0-2", "t1-1"]), ("c1", &["t0-1", "t1-0", "t1-2"])],
        );
        check(
            Assignor::RoundRobin,
            &[("c0", &[0]), ("c1", &[0, 1]), ("c2", &[0, 1, 2])],
            &[1, 2, 3],
            &[("c0", &["t0-0"]), ("c1", &["t1-0"]), ("c2", &["t1-1", "t2-0", "t2-1", "t2-2"])],
        );
        check(
            Assignor::Sticky,
            &[("c0", &[0]), ("c1", &[0, 1]), ("c2", &[0, 1, 2])],
            &[1, 2, 3],
            &[("c0", &["t0-0"]), ("c1", &["t1-0", "t1-1"]), ("c2", &["t2-0", "t2-1", "t2-2"])],
        );
    }

    fn all() -> impl Strategy<Value = Assignor> {
        prop_oneof![
            Just(Assignor::Range),
            Just(Assignor::RoundRobin),
            Just(Assignor::Sticky),
            Just(Assignor::CooperativeSticky)
        ]
    }

    proptest! {
        #![proptest_config(proptest::test_runner::Config { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]
        #[test]
        fn every_partition_has_exactly_one_subscribed_owner(
            assignor in all(),
            subscriptions in prop::collection::vec(prop::collection::btree_set(0usize..4, 0..4), 1..6),
            topics in prop::collection::vec(1usize..8, 4),
        ) {
            let members: Vec<MemberSubscription> = subscriptions.iter().enumerate().map(|(nth, topics)| {
                let topics: Vec<usize> = topics.iter().copied().collect();
                member(&format!("m{nth}"), &topics, BTreeSet::new(), assignor)
            }).collect();
            let assigned = assign(assignor, &members, &counts(&topics));
            let mut seen = BTreeSet::new();
            for (id, tps) in &assigned {
                let subscriber = members.iter().find(|member| member.id == *id).expect("a member");
                for tp in tps {
                    prop_assert!(subscribes(subscriber, &tp.topic));
                    prop_assert!(seen.insert(tp.clone()), "{tp} twice");
                }
            }
            let read: usize = topics.iter().enumerate()
                .filter(|(nth, _)| subscriptions.iter().any(|topics| topics.contains(nth)))
                .map(|(_, count)| *count).sum();
            prop_assert_eq!(seen.len(), read);
        }

        #[test]
        fn sticky_assignors_balance_with_few_moves(
            cooperative in any::<bool>(), before in 1usize..6, after in 1usize..6, partitions_count in 1usize..40,
        ) {
            let assignor = if cooperative { Assignor::CooperativeSticky } else { Assignor::Sticky };
            let topics = counts(&[partitions_count]);
            let fresh: Vec<MemberSubscription> = (0..before).map(|nth| member(&format!("m{nth}"), &[0], BTreeSet::new(), assignor)).collect();
            let first = assign(assignor, &fresh, &topics);
            let owned = |id: &str| first.get(id).cloned().unwrap_or_default();
            let stay: Vec<MemberSubscription> = (0..after).map(|nth| {
                let id = format!("m{nth}");
                member(&id, &[0], owned(&id), assignor)
            }).collect();
            let mut second = assign(assignor, &stay, &topics);
            // The second rebalance assigns what the first one revoked.
            if cooperative {
                let next: Vec<MemberSubscription> = second.iter().map(|(id, tps)| {
                    let kept = tps.intersection(&owned(id)).cloned().chain(tps.difference(&owned(id)).cloned()).collect();
                    member(id, &[0], kept, assignor)
                }).collect();
                second = assign(assignor, &next, &topics);
            }
            let loads: Vec<usize> = second.values().map(BTreeSet::len).collect();
            let least = loads.iter().min().copied().unwrap_or(0);
            let most = loads.iter().max().copied().unwrap_or(0);
            prop_assert!(most <= least + 1, "{loads:?}");
            prop_assert_eq!(loads.iter().sum::<usize>(), partitions_count);
            let kept: usize = second.iter().map(|(id, tps)| tps.intersection(&owned(id)).count()).sum();
            let previous: usize = (0..after).map(|nth| owned(&format!("m{nth}")).len()).sum();
            let share = partitions_count.div_ceil(after);
            let due: usize = (0..after).map(|nth| owned(&format!("m{nth}")).len().saturating_sub(share)).sum();
            // If the division has a remainder, each member may lose one more partition.
            prop_assert!(previous <= kept + due + after, "kept {kept} of {previous}");
        }
    }

    #[test]
    fn partition_is_withheld_until_its_owner_revokes_it() {
        let owned: BTreeSet<TopicPartition> = partitions(&topic(0), 4).collect();
        let members = [
            member("a", &[0], owned, Assignor::CooperativeSticky),
            member("b", &[0], BTreeSet::new(), Assignor::CooperativeSticky),
        ];
        let assigned = assign(Assignor::CooperativeSticky, &members, &counts(&[4]));
        assert_eq!(assigned.get("a").map(BTreeSet::len), Some(2));
        assert_eq!(assigned.get("b").map(BTreeSet::len), Some(0));
    }

    #[test]
    fn older_claim_does_not_displace_the_current_owner() {
        let owned = |count| partitions(&topic(0), count).collect::<BTreeSet<_>>();
        let mut members = [("a", 3), ("b", 6)]
            .map(|(id, count)| member(id, &[0], owned(count), Assignor::CooperativeSticky));
        members[0].subscription.generation = Some(9);
        assert_eq!(assign(Assignor::CooperativeSticky, &members, &counts(&[6]))["a"], owned(3));
    }

    #[test]
    fn newest_claim_wins() {
        let owned: BTreeSet<TopicPartition> = partitions(&topic(0), 2).collect();
        let mut stale = member("a", &[0], owned.clone(), Assignor::CooperativeSticky);
        stale.subscription.generation = Some(0);
        let current = member("b", &[0], owned, Assignor::CooperativeSticky);
        let members = [&stale, &current];
        let kept = claims(&members, previous_from_subscription);
        assert!(kept.values().all(|owner| owner == "b"));
        assert_eq!(kept.len(), 2);
    }
}
