//! Tracks the preferred read replica of each partition, usually a follower in the consumer's rack
//! (KIP-392).
//!
//! Only valid records and empty responses are accepted from a follower. After any error or a
//! timeout, the partition returns to its leader, because only the leader can tell whether a
//! position is out of range or truncated. The consumer then omits its rack for a while, or leaders
//! would choose the same follower again. A client may be unable to reach a broker that the other
//! brokers can reach.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::PartitionInfo;
use crate::host::Instant;
use crate::types::{BrokerId, TopicPartition};

/// How long the consumer omits its rack after a follower has failed.
const FOLLOWER_BACKOFF: Duration = Duration::from_secs(10);
/// How far a follower may exceed `fetch.max.wait.ms` before the consumer also fetches from the
/// leader.
pub(super) const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time the leader chooses a replica again. It is Kafka's default for
/// `metadata.max.age.ms`.
const LEASE: Duration = Duration::from_secs(300);
/// The maximum metadata age while followers are in use. A follower that has left the ISR reports no
/// error, only no new records.
const METADATA_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct PreferredReplicas {
    /// The follower of each partition, and when the leader chose it.
    followers: BTreeMap<TopicPartition, (BrokerId, Instant)>,
    failed_at: Option<Instant>,
}

impl PreferredReplicas {
    /// Returns the rack to send in a fetch.
    pub(super) fn rack<'a>(&self, rack: &'a str, now: Instant) -> &'a str {
        if self.failed_at.is_some_and(|at| now < at + FOLLOWER_BACKOFF) { "" } else { rack }
    }

    /// Lowers the configured `age_max` while followers are in use.
    pub(super) fn metadata_age_max(&self, age_max: Duration) -> Duration {
        if self.followers.is_empty() { age_max } else { age_max.min(METADATA_AGE_MAX) }
    }

    /// Records the leader's choice.
    pub(super) fn set(&mut self, tp: TopicPartition, follower: BrokerId, now: Instant) {
        self.followers.insert(tp, (follower, now));
    }

    /// Returns a partition to its leader after its follower has failed.
    pub(super) fn fall_back(&mut self, tp: &TopicPartition, now: Instant) {
        self.followers.remove(tp);
        self.failed_at = Some(now);
    }

    /// Returns the follower to fetch from, if there is one that is in sync and available.
    pub(super) fn follower(
        &mut self,
        tp: &TopicPartition,
        partition: &PartitionInfo,
        is_available: impl FnOnce(BrokerId) -> bool,
        now: Instant,
    ) -> Option<BrokerId> {
        let (follower, _) = *self.followers.get(tp)?;
        if partition.leader == Some(follower) {
            self.followers.remove(tp);
        } else if partition.in_sync.contains(&follower) && is_available(follower) {
            return Some(follower);
        } else {
            self.fall_back(tp, now);
        }
        None
    }

    /// Removes expired leases, which also cleans up partitions that are no longer assigned.
    pub(super) fn expire(&mut self, now: Instant) {
        self.followers.retain(|_, (_, at)| now < *at + LEASE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicName};

    /// Makes broker 2 the preferred replica. Returns the follower and the rack that a fetch uses
    /// after `later`.
    fn check(
        leader: i32,
        in_sync: &[i32],
        is_available: bool,
        later: Duration,
    ) -> (Option<i32>, &'static str) {
        let id = |number: i32| BrokerId::new(number).expect("valid");
        let index = PartitionIndex::new(0).expect("valid");
        let tp = TopicPartition { topic: TopicName::new("t").expect("valid"), partition: index };
        let in_sync = in_sync.iter().copied().map(id).collect();
        let partition = PartitionInfo {
            index,
            leader: Some(id(leader)),
            has_hidden_leader: false,
            epoch: None,
            replicas: Vec::new(),
            in_sync,
            offline: Vec::new(),
        };
        let mut replicas = PreferredReplicas::default();
        let now = Instant::now();
        replicas.set(tp.clone(), id(2), now);
        replicas.follower(&tp, &partition, |_| is_available, now);
        replicas.expire(now + later);
        (
            replicas.follower(&tp, &partition, |_| is_available, now + later).map(BrokerId::get),
            replicas.rack("r", now + later),
        )
    }

    #[test]
    fn follower_is_used_while_in_sync_and_within_its_lease() {
        assert_eq!(check(1, &[1, 2], true, FOLLOWER_BACKOFF), (Some(2), "r"));
        assert_eq!(check(1, &[1, 2], true, LEASE), (None, "r"));
        assert_eq!(
            check(2, &[1, 2], true, Duration::ZERO),
            (None, "r"),
            "the follower became the leader"
        );
        assert_eq!(check(1, &[1], true, Duration::ZERO), (None, ""));
        assert_eq!(check(1, &[1, 2], false, Duration::ZERO), (None, ""));
        assert_eq!(check(1, &[1], true, FOLLOWER_BACKOFF), (None, "r"));
    }
}
