//! Decides which reassignments of a plan start next. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use crate::tools::admin::reassignment::ReplicaChange;
use crate::types::TopicPartition;

/// Keeps a limited number of reassignments running, and replaces each one when it ends.
pub(super) struct Schedule {
    waiting: Vec<ReplicaChange>,
    running: BTreeMap<TopicPartition, ReplicaChange>,
    running_max: usize,
    done_count: usize,
}

impl Schedule {
    /// The `ongoing` reassignments count towards `running_max`, and may exceed it.
    pub fn new(
        ongoing: &[ReplicaChange],
        waiting: Vec<ReplicaChange>,
        running_max: usize,
    ) -> Schedule {
        let running = ongoing.iter().map(|change| (change.tp.clone(), change.clone())).collect();
        Schedule { waiting, running, running_max, done_count: 0 }
    }

    /// Returns the reassignments to start now, which count as running from here on.
    pub fn take_next(&mut self) -> Vec<ReplicaChange> {
        let free = self.running_max.saturating_sub(self.running.len());
        // A partition's second reassignment must follow the first, which it would replace.
        let ready = self.waiting.extract_if(.., |change| !self.running.contains_key(&change.tp));
        let next = Vec::from_iter(ready.take(free));
        for change in &next {
            self.running.insert(change.tp.clone(), change.clone());
        }
        next
    }

    /// Counts every running reassignment as done, except those of the `pending` partitions.
    pub fn finish_except(&mut self, pending: &BTreeSet<&TopicPartition>) {
        let running_count = self.running.len();
        self.running.retain(|tp, _| pending.contains(tp));
        self.done_count += running_count - self.running.len();
    }

    pub fn running(&self) -> impl Iterator<Item = &ReplicaChange> {
        self.running.values()
    }

    pub fn done_count(&self) -> usize {
        self.done_count
    }

    pub fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::types::{PartitionIndex, TopicName};

    fn changes(partitions: &[i32]) -> Vec<ReplicaChange> {
        let change = |index: &i32| {
            let topic = TopicName::new("t").unwrap();
            let partition = PartitionIndex::new(*index).unwrap();
            ReplicaChange { tp: TopicPartition { topic, partition }, from: vec![], to: vec![] }
        };
        partitions.iter().map(change).collect()
    }

    /// Ends all reassignments but the `pending` ones, and returns the partitions that start.
    fn step(schedule: &mut Schedule, pending: &[i32]) -> Vec<i32> {
        let pending = changes(pending);
        schedule.finish_except(&pending.iter().map(|change| &change.tp).collect());
        schedule.take_next().iter().map(|change| change.tp.partition.get()).collect()
    }

    #[test]
    fn each_end_starts_one_reassignment() {
        let mut schedule = Schedule::new(&[], changes(&[0, 1, 2, 3, 4, 5]), 3);
        assert_eq!(step(&mut schedule, &[]), [0, 1, 2]);
        assert!(step(&mut schedule, &[0, 1, 2]).is_empty());
        assert_eq!(step(&mut schedule, &[0, 2]), [3]);
        assert_eq!(step(&mut schedule, &[0]), [4, 5]);
        let running = Vec::from_iter(schedule.running().map(|change| change.tp.partition.get()));
        assert_eq!(running, [0, 4, 5]);
        assert!(!schedule.is_done());
        assert!(step(&mut schedule, &[]).is_empty());
        assert!(schedule.is_done());
        assert_eq!(schedule.done_count(), 6);
    }

    #[test]
    fn ongoing_reassignments_count_and_are_not_replaced() {
        let mut schedule = Schedule::new(&changes(&[0, 8, 9]), changes(&[0, 1, 2]), 2);
        assert!(step(&mut schedule, &[0, 8, 9]).is_empty());
        assert!(step(&mut schedule, &[0, 8]).is_empty());
        assert_eq!(step(&mut schedule, &[0]), [1]);
        assert_eq!(step(&mut schedule, &[1]), [0]);
        assert_eq!(step(&mut schedule, &[]), [2]);
    }
}
