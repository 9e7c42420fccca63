//! Remembers the leader epochs of recently consumed records. An offset that is committed with its
//! epoch lets a later consumer detect a truncation below it (KIP-320).

use std::collections::VecDeque;
use std::ops::Range;

use super::{Fetched, Position};
use crate::protocol::records::split_batches;
use crate::types::{LeaderEpoch, Offset};

/// The number of epochs kept. An offset from before that many leader changes is committed without
/// an epoch.
const RUNS_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct EpochHistory {
    /// The offsets seen in each epoch, oldest first.
    runs: VecDeque<(Range<i64>, LeaderEpoch)>,
}

impl EpochHistory {
    pub(super) fn starting_at(position: Position) -> EpochHistory {
        let Position::AfterEpoch(offset, epoch) = position else { return EpochHistory::default() };
        EpochHistory { runs: [(offset.get() - 1..offset.get(), epoch)].into() }
    }

    /// Records the epochs of batches that the caller receives.
    pub(super) fn record(&mut self, fetched: &Fetched) {
        if let Some(rewound) = fetched.rewound() {
            let log_end = rewound.start.get();
            self.runs.retain(|(run, _)| run.start < log_end);
            for (run, _) in &mut self.runs {
                run.end = run.end.min(log_end);
            }
        }
        for batch in split_batches(&fetched.records).flatten() {
            let header = batch.header();
            if let Some(epoch) = LeaderEpoch::new(header.leader_epoch) {
                self.push(header.base_offset..header.last_offset().saturating_add(1), epoch);
            }
        }
    }

    fn push(&mut self, offsets: Range<i64>, epoch: LeaderEpoch) {
        match self.runs.back_mut() {
            Some((run, last)) if *last == epoch => run.end = offsets.end,
            Some(_) | None => self.runs.push_back((offsets, epoch)),
        }
        if self.runs.len() > RUNS_MAX {
            self.runs.pop_front();
        }
    }

    /// Returns the epoch of the last batch.
    pub(super) fn last(&self) -> Option<LeaderEpoch> {
        self.runs.back().map(|(_, epoch)| *epoch)
    }

    /// Returns the epoch of the record before `position`. In a compacted gap between two epochs, it
    /// is unknown.
    pub(super) fn before(&self, position: Offset) -> Option<LeaderEpoch> {
        self.runs
            .iter()
            .rfind(|(run, _)| run.contains(&(position.get() - 1)))
            .map(|(_, epoch)| *epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicName, TopicPartition};

    #[test]
    fn position_has_the_epoch_of_the_preceding_record() {
        let offset = |n| Offset::new(n).expect("valid");
        let epoch = |n| LeaderEpoch::new(n).expect("valid");
        let mut epochs = EpochHistory::starting_at(Position::AfterEpoch(offset(5), epoch(1)));
        epochs.push(7..9, epoch(1));
        epochs.push(12..14, epoch(3));
        let before = [4, 5, 7, 9, 10, 12, 13, 14, 15]
            .map(|at| epochs.before(offset(at)).map_or(-1, LeaderEpoch::get));
        assert_eq!(before, [-1, 1, 1, 1, -1, -1, 3, 3, -1]);
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        epochs.record(&Fetched::jump(tp, offset(14), offset(8)));
        assert_eq!([8, 9, 14].map(|at| epochs.before(offset(at))), [Some(epoch(1)), None, None]);
    }
}
