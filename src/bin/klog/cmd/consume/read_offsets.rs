//! Maps the bytes that were read from stdout to the offsets that a group can commit.
//!
//! A reader can fail on what it has read, so each advance of an offset can be undone.

use std::collections::{BTreeMap, VecDeque};

use klog::types::{Offset, TopicPartition};

use super::stdout::ReadLen;

/// The offset after the last record of each partition that is known to be read.
#[derive(Default)]
pub struct ReadOffsets {
    /// The index by which the other fields refer to each partition.
    partitions: BTreeMap<TopicPartition, usize>,
    /// The records that are not read yet.
    boundaries: VecDeque<Boundary>,
    offsets: BTreeMap<usize, Offset>,
    /// What the last read may have changed in `offsets`: the bytes read at each change, and the
    /// offset before it.
    undo_log: VecDeque<Boundary>,
    /// The lowest offset of each partition that has left `undo_log`.
    first_offsets: BTreeMap<usize, Offset>,
}

/// The position in the byte stream where a record ends, and the offset after that record.
struct Boundary {
    end: u64,
    tp: usize,
    next: Offset,
}

impl ReadOffsets {
    /// Returns the index that identifies `tp` in [`ReadOffsets::add`].
    pub fn index(&mut self, tp: &TopicPartition) -> usize {
        let next = self.partitions.len();
        *self.partitions.entry(tp.clone()).or_insert(next)
    }

    /// Sets the offset where consumption of `tp` started, unless `tp` already has a position. That
    /// offset can be committed at once.
    pub fn set_start(&mut self, tp: &TopicPartition, at: Offset) {
        let index = self.index(tp);
        self.offsets.entry(index).or_insert(at);
    }

    /// Lets a partition advance to `next` once `end` bytes are read. Its boundaries at the same byte
    /// are merged, so skipped records use no memory.
    pub fn add(&mut self, tp: usize, next: Offset, end: u64) {
        let mut at_end = self.boundaries.iter_mut().rev().take_while(|it| it.end == end);
        match at_end.find(|it| it.tp == tp) {
            Some(boundary) => boundary.next = next,
            None => self.boundaries.push_back(Boundary { end, tp, next }),
        }
    }

    /// Advances past the records that were read.
    ///
    /// It takes two passes, because only the last read may be undone alone, and the reader can read
    /// several times between two calls:
    ///
    /// 1. The reader takes offset 0, which ends at byte 10, and the pipe is seen empty.
    /// 2. It takes offset 1, which ends at byte 20, and exits.
    /// 3. This call gets `before_last_read: 10` and `all: 20`.
    ///
    /// One pass would log a single change from 0 to 2, and [`ReadOffsets::undo_last_read`] would
    /// repeat offset 0. Two passes log 0 to 1 at byte 10, and 1 to 2 at byte 20.
    pub fn advance(&mut self, read: ReadLen) {
        for end in [read.before_last_read, read.all] {
            while let Some(Boundary { tp, next, .. }) =
                self.boundaries.pop_front_if(|it| it.end <= end)
            {
                let previous = self.offsets.insert(tp, next).filter(|previous| *previous != next);
                // A pass is undone as a whole, so only a partition's first change in it is logged.
                // The log then does not grow with the number of records.
                let mut logged = self.undo_log.iter().rev().take_while(|entry| entry.end == end);
                if let Some(previous) = previous
                    && !logged.any(|entry| entry.tp == tp)
                {
                    self.undo_log.push_back(Boundary { end, tp, next: previous });
                }
            }
            // The reader has come back for more after these changes. Only `undo_all` can still undo
            // them, and it needs just the lowest offset.
            while let Some(entry) = self.undo_log.pop_front_if(|it| it.end <= read.before_last_read)
            {
                keep_lowest(&mut self.first_offsets, entry.tp, entry.next);
            }
        }
    }

    /// Returns the offsets that can be committed.
    pub fn positions(&self) -> BTreeMap<TopicPartition, Offset> {
        self.by_partition(&self.offsets)
    }

    /// Moves the offsets back to before the reader's last read, and returns those that it affects.
    pub fn undo_last_read(&mut self) -> BTreeMap<TopicPartition, Offset> {
        self.undo(BTreeMap::new())
    }

    /// Moves the offsets back to before all that was read, and returns those that it affects. They
    /// include partitions that are no longer assigned.
    pub fn undo_all(&mut self) -> BTreeMap<TopicPartition, Offset> {
        let first_offsets = std::mem::take(&mut self.first_offsets);
        self.undo(first_offsets)
    }

    /// Handles a log truncation at `end`. Records in flight past it must not count for the new
    /// records that reuse their offsets.
    pub fn rewind(&mut self, tp: &TopicPartition, end: Offset) {
        let index = self.index(tp);
        let boundaries = self.boundaries.iter_mut().chain(&mut self.undo_log);
        let nexts = boundaries.filter(|it| it.tp == index).map(|it| &mut it.next);
        let offsets = [self.offsets.get_mut(&index), self.first_offsets.get_mut(&index)];
        for next in nexts.chain(offsets.into_iter().flatten()) {
            *next = end.min(*next);
        }
    }

    /// Forgets the position in a partition that is no longer assigned. What was read from it can
    /// still be undone.
    pub fn forget(&mut self, tp: &TopicPartition) {
        let index = self.index(tp);
        self.offsets.remove(&index);
        self.boundaries.retain(|boundary| boundary.tp != index);
    }

    fn undo(&mut self, mut offsets: BTreeMap<usize, Offset>) -> BTreeMap<TopicPartition, Offset> {
        self.boundaries.clear();
        for entry in self.undo_log.drain(..) {
            keep_lowest(&mut offsets, entry.tp, entry.next);
        }
        for (index, offset) in &offsets {
            keep_lowest(&mut self.offsets, *index, *offset);
        }
        self.by_partition(&offsets)
    }

    fn by_partition(&self, offsets: &BTreeMap<usize, Offset>) -> BTreeMap<TopicPartition, Offset> {
        let partitions = self.partitions.iter();
        partitions.filter_map(|(tp, index)| Some((tp.clone(), *offsets.get(index)?))).collect()
    }
}

/// Lowers the offset of `key` to `offset`, or adds it.
pub fn keep_lowest<K: Ord>(offsets: &mut BTreeMap<K, Offset>, key: K, offset: Offset) {
    let lowest = offsets.entry(key).or_insert(offset);
    *lowest = offset.min(*lowest);
}

#[cfg(test)]
mod tests {
    use super::super::sample::{offset, tp};
    use super::*;

    /// Returns the offsets of partitions 0, 1 and so on.
    fn at(offsets: &[i64]) -> BTreeMap<TopicPartition, Offset> {
        (0..).zip(offsets).map(|(partition, next)| (tp(partition), offset(*next))).collect()
    }

    #[test]
    fn partition_stays_at_its_start_until_a_whole_record_is_read() {
        let mut offsets = ReadOffsets::default();
        offsets.set_start(&tp(0), offset(3));
        offsets.set_start(&tp(1), offset(7));
        for next in 4..=1000 {
            offsets.add(0, offset(next), 2);
            offsets.add(1, offset(next + 4), 2);
        }
        assert_eq!(offsets.boundaries.len(), 2, "skipped records use no memory");
        for (all, expected) in [(1, [3, 7]), (2, [1000, 1004])] {
            offsets.advance(ReadLen { all, before_last_read: 0 });
            offsets.set_start(&tp(1), offset(9));
            assert_eq!(offsets.positions(), at(&expected));
        }
        offsets.rewind(&tp(0), offset(2));
        offsets.forget(&tp(1));
        assert_eq!(offsets.positions(), at(&[2]));
    }

    #[test]
    fn reads_are_undone_across_a_rebalance() {
        let mut offsets = ReadOffsets::default();
        offsets.set_start(&tp(0), offset(10));
        offsets.set_start(&tp(1), offset(5));
        offsets.add(0, offset(12), 2);
        offsets.add(1, offset(6), 3);
        offsets.advance(ReadLen { all: 3, before_last_read: 2 });
        (0..2).for_each(|partition| offsets.forget(&tp(partition)));
        offsets.set_start(&tp(0), offset(12));
        offsets.add(0, offset(13), 4);
        offsets.add(0, offset(15), 6);
        offsets.advance(ReadLen { all: 6, before_last_read: 4 });
        assert_eq!(offsets.positions(), at(&[15]));
        assert_eq!([offsets.undo_last_read(), offsets.positions()], [at(&[13]), at(&[13])]);
        offsets.rewind(&tp(1), offset(2));
        assert_eq!(offsets.undo_all(), at(&[10, 2]));
        assert_eq!(offsets.positions()[&tp(0)], offset(10));
    }
}
