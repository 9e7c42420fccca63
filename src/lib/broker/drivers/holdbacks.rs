//! Decides when to warn about replicas that hold back the removal of tombstones and transaction
//! markers.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::partition::Holdback;
use crate::broker::telemetry::notices::Notice;
use crate::types::{BrokerId, Offset, Tick, TopicPartition};

/// How long an in-sync replica may go without compacting any further. It normally catches up in its
/// next round of compaction.
const STALL_MS_MAX: u64 = 10 * 60_000;

/// The holdbacks in the partitions that this node leads, as of the last round of compaction.
#[derive(Debug, Default)]
pub(super) struct HoldbackWarnings {
    /// The offset up to which each replica has compacted, and since when.
    progress: BTreeMap<(BrokerId, TopicPartition), (Offset, Tick)>,
    warned: BTreeSet<BrokerId>,
}

impl HoldbackWarnings {
    /// Returns one warning for each node that has started to hold back removal for good.
    pub(super) fn update(
        &mut self,
        now: Tick,
        holdbacks: Vec<(TopicPartition, Holdback)>,
    ) -> Vec<Notice> {
        let before = std::mem::take(&mut self.progress);
        let mut stuck: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for (tp, holdback) in holdbacks {
            let key = (holdback.replica, tp.clone());
            let unchanged =
                before.get(&key).filter(|(cleaned_to, _)| *cleaned_to == holdback.cleaned_to);
            let since = unchanged.map_or(now, |(_, since)| *since);
            self.progress.insert(key, (holdback.cleaned_to, since));
            if !holdback.is_in_sync || now.ms_since(since) >= STALL_MS_MAX {
                stuck.entry(holdback.replica).or_default().push(tp);
            }
        }

        self.warned.retain(|replica| stuck.contains_key(replica));
        let mut warnings = Vec::new();
        for (replica, partitions) in stuck {
            if self.warned.insert(replica) {
                warnings.push(Notice::RemovalBlocked {
                    replica,
                    count: partitions.len(),
                    example: partitions[0].clone(),
                });
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicName};

    /// Returns the number of warnings if node 3 holds back two partitions.
    fn warnings_at(
        warnings: &mut HoldbackWarnings,
        now_ms: u64,
        cleaned_to: i64,
        is_in_sync: bool,
    ) -> usize {
        let replica = BrokerId::new(3).expect("positive");
        let holdback = Holdback {
            replica,
            cleaned_to: Offset::new(cleaned_to).expect("positive"),
            is_in_sync,
        };
        let topic = TopicName::new("t").expect("a name");
        let tp = |index| TopicPartition {
            topic: topic.clone(),
            partition: PartitionIndex::new(index).expect("an index"),
        };
        warnings.update(Tick::from_ms(now_ms), vec![(tp(0), holdback), (tp(1), holdback)]).len()
    }

    #[test]
    fn an_out_of_sync_replica_is_named_once_per_outage() {
        let mut warnings = HoldbackWarnings::default();
        assert_eq!(warnings_at(&mut warnings, 0, 5, false), 1);
        assert_eq!(warnings_at(&mut warnings, 1, 5, false), 0);
        assert!(warnings.update(Tick::from_ms(2), Vec::new()).is_empty());
        assert_eq!(warnings_at(&mut warnings, 3, 9, false), 1);
    }

    #[test]
    fn an_in_sync_replica_is_named_only_if_its_compaction_stalls() {
        let mut warnings = HoldbackWarnings::default();
        assert_eq!(warnings_at(&mut warnings, 0, 5, true), 0);
        assert_eq!(warnings_at(&mut warnings, STALL_MS_MAX, 6, true), 0);
        assert_eq!(warnings_at(&mut warnings, 2 * STALL_MS_MAX - 1, 6, true), 0);
        assert_eq!(warnings_at(&mut warnings, 2 * STALL_MS_MAX, 6, true), 1);
    }
}
