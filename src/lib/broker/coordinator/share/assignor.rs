//! The `simple` assignor. It spreads each topic over its subscribers, who share partitions if they
//! outnumber them.

use std::collections::{BTreeMap, BTreeSet};

use super::environment::Environment;
use super::member::Member;
use crate::protocol::api::k76_share_group_heartbeat::ResponseTopicPartition;
use crate::types::TopicId;

/// Returns the assignment of member `id`, which subscribes to `topics`, ordered by topic id.
///
/// Members learn of changes at different times, so a member also keeps each partition that no other
/// member has taken over yet.
pub fn assign(
    members: &BTreeMap<String, Member>,
    id: &str,
    topics: &[String],
    env: &dyn Environment,
) -> Vec<ResponseTopicPartition> {
    let mut assignment = Vec::new();
    for name in topics {
        let Some((topic_id, partitions_count)) = env.topic(name) else { continue };
        let subscribes =
            |member: &Member| member.metadata.subscribed_topic_names.binary_search(name).is_ok();
        let others: Vec<_> =
            members.iter().filter(|(other, member)| *other != id && subscribes(member)).collect();
        let rank = others.partition_point(|(other, _)| other.as_str() < id);
        let mut partitions = target(topic_id, partitions_count, rank, others.len() + 1);
        for partition in members.get(id).map_or(&[][..], |member| member.partitions(topic_id)) {
            let has_it =
                |other: &Member| other.partitions(topic_id).binary_search(partition).is_ok();
            if !partitions.contains(partition) && !others.iter().any(|(_, other)| has_it(other)) {
                partitions.insert(*partition);
            }
        }
        assignment.push(ResponseTopicPartition {
            topic_id,
            partitions: partitions.into_iter().collect(),
        });
    }
    assignment.sort_by_key(|topic| topic.topic_id);
    assignment
}

/// Every partition gets the same number of members, and the members' partition counts differ by at
/// most one.
fn target(
    topic_id: TopicId,
    partitions_count: usize,
    rank: usize,
    members_count: usize,
) -> BTreeSet<i32> {
    let sharing = members_count.div_ceil(partitions_count.max(1));
    // The rotation gives the surplus partitions of different topics to different members.
    let first_slot = (rank + usize::from(topic_id.to_bytes()[15])) % members_count;
    (first_slot..partitions_count * sharing)
        .step_by(members_count)
        .filter_map(|slot| i32::try_from(slot / sharing).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_complete_and_balanced() {
        for (partitions, members) in
            (1..20).flat_map(|partitions| (1..20).map(move |members| (partitions, members)))
        {
            let targets: Vec<_> = (0..members)
                .map(|rank| target(TopicId::from_bytes([7; 16]), partitions, rank, members))
                .collect();
            let fewest = targets.iter().map(BTreeSet::len).min().expect("there are members");
            assert!(
                fewest > 0 && targets.iter().all(|target| target.len() <= fewest + 1),
                "{targets:?}"
            );
            for partition in (0..).take(partitions) {
                assert_eq!(
                    targets.iter().filter(|target| target.contains(&partition)).count(),
                    members.div_ceil(partitions)
                );
            }
        }
    }
}
