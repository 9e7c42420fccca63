//! Offset translation from a source partition to its copy.
//!
//! An offset sync is a pair of source and target offsets. One is stored only when the difference
//! between the two changes, which happens at transaction markers and compaction gaps.

use std::collections::VecDeque;

use crate::types::{LeaderEpoch, Offset, RecordCount, TopicId};

/// The number of syncs retained. Offsets before the oldest one cannot be translated.
const SYNCS_MAX: usize = 10_000;

/// Maps the offsets of a source partition to those of a target partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OffsetMap {
    /// Source and target offsets in ascending order. Their difference is constant until the next
    /// sync.
    syncs: VecDeque<(Offset, Offset)>,
    /// The offsets of the newest record, at or after the last sync.
    last: Option<(Offset, Offset)>,
    /// Whether the map lacks the beginning of the partition.
    is_partial: bool,
    /// The source's topic id, if known.
    pub topic: Option<TopicId>,
    /// The target's topic id, if known.
    pub target: Option<TopicId>,
    /// The leader epoch of the last checkpointed source record. It is stored in the metadata
    /// because no version of OffsetCommit has both the epoch (v6 and later) and the retention time
    /// (up to v4).
    pub epoch: Option<LeaderEpoch>,
}

impl OffsetMap {
    /// Returns an empty map whose earlier history is unknown.
    pub(crate) fn partial() -> OffsetMap {
        OffsetMap { is_partial: true, ..OffsetMap::default() }
    }

    /// Returns a map that knows only that all records before `source` were written before `target`.
    pub fn ending_at(source: Offset, target: Offset) -> OffsetMap {
        let before = |offset: Offset| Offset::new(offset.get() - 1);
        OffsetMap { last: before(source).zip(before(target)), ..OffsetMap::partial() }
    }

    /// Records that the record at `source` was written at `target`.
    pub(crate) fn record(&mut self, source: Offset, target: Offset) {
        self.last = Some((source, target));
        let is_contiguous = self.syncs.back().is_some_and(|(last_source, last_target)| {
            source - *last_source == target - *last_target
        });
        if is_contiguous {
            return;
        }
        self.syncs.push_back((source, target));
        while self.syncs.len() > SYNCS_MAX {
            self.syncs.pop_front();
            self.is_partial = true;
        }
    }

    /// Drops all mappings from source offset `end` on, after a truncation or an offset reset.
    pub(crate) fn rewind(&mut self, end: Offset) {
        while self.syncs.pop_back_if(|(source, _)| end <= *source).is_some() {}
        let Some((_, newest)) = self.last.filter(|(source, _)| end <= *source) else { return };
        // The offset before `end` may be in a gap, so cap the result at the newest target offset.
        let at_cut = |(source, target): &(Offset, Offset)| {
            let ahead = RecordCount::new((end - *source).get() - 1);
            (*source + ahead, newest.min(*target + ahead))
        };
        self.last = self.syncs.back().map(at_cut);
    }

    /// Returns the target offset of the first record at or after `source`, or `None` if `source` is
    /// too old. `end` is the target's end offset.
    pub fn translate(&self, source: Offset, end: Offset) -> Option<Offset> {
        let after = self.syncs.partition_point(|(from, _)| *from <= source);
        let next = self.syncs.get(after).map_or(end, |(_, target)| *target);
        match after.checked_sub(1).and_then(|at| self.syncs.get(at)) {
            Some((from, target)) => {
                Some((*target + RecordCount::new((source - *from).get())).min(next).min(end))
            }
            None if self.is_partial => None,
            None => Some(next),
        }
    }

    /// Returns the lowest end offset that the target can have without having lost records.
    pub fn end_min(&self) -> Offset {
        self.last.map_or(Offset::ZERO, |(_, target)| target.next())
    }

    /// Returns whether `target` is at or after the oldest sync.
    pub(crate) fn covers_target(&self, target: Offset) -> bool {
        self.syncs.front().is_some_and(|(_, first)| *first <= target)
    }

    /// Returns the target offset of the first copied record, if the map reaches back to it.
    pub(crate) fn target_start(&self) -> Option<Offset> {
        if self.is_partial {
            return None;
        }
        self.syncs.front().map(|(_, target)| *target)
    }

    /// Returns the source offset after the newest record.
    pub(crate) fn source_end(&self) -> Option<Offset> {
        self.last.map(|(source, _)| source.next())
    }

    /// Encodes the map in at most `bytes_max` bytes: `SOURCE>TARGET@EPOCH`, a space, the newest
    /// syncs, and the newest record.
    pub(crate) fn encode(&self, bytes_max: usize) -> String {
        let mut kept: VecDeque<String> = VecDeque::new();
        let id = |id: Option<TopicId>| id.map(|id| id.to_string()).unwrap_or_default();
        let ids = self
            .topic
            .or(self.target)
            .map(|_| format!("{}>{}", id(self.topic), id(self.target)))
            .unwrap_or_default();
        let head = ids + &self.epoch.map(|epoch| format!("@{epoch}")).unwrap_or_default();
        let topic = if head.is_empty() { head } else { head + " " };
        let mut len = topic.len() + 1;
        let last = self.last.as_ref().filter(|last| self.syncs.back() != Some(*last));
        for (source, target) in last.into_iter().chain(self.syncs.iter().rev()) {
            let point = format!("{source}:{target}");
            if bytes_max < len + point.len() + 1 {
                break;
            }
            len += point.len() + 1;
            kept.push_front(point);
        }

        // `^` marks a map that covers the partition from its beginning.
        let complete =
            !self.is_partial && kept.len() == self.syncs.len() + usize::from(last.is_some());
        format!(
            "{topic}{}{}",
            if complete { "^" } else { "" },
            kept.into_iter().collect::<Vec<_>>().join(",")
        )
    }

    /// Parses the output of [`Self::encode`]. Any other text gives [`Self::partial`].
    pub fn decode(text: &str) -> OffsetMap {
        let (ids, text) = text.split_once(' ').unwrap_or(("", text));
        let (ids, epoch) = ids.split_once('@').map_or((ids, None), |(ids, epoch)| {
            (ids, epoch.parse().ok().and_then(LeaderEpoch::new))
        });
        // Earlier versions stored only the source id.
        let (topic, target) = ids.split_once('>').unwrap_or((ids, ""));
        let (is_partial, list) = match text.strip_prefix('^') {
            Some(list) => (false, list),
            None => (true, text),
        };
        let offset = |text: &str| text.parse().ok().and_then(Offset::new);
        let point = |text: &str| {
            text.split_once(':')
                .and_then(|(source, target)| Some((offset(source)?, offset(target)?)))
        };
        let syncs: Option<Vec<(Offset, Offset)>> =
            list.split(',').filter(|text| !text.is_empty()).map(point).collect();
        let Some(syncs) = syncs else { return OffsetMap::partial() };
        let mut offset_map = OffsetMap {
            is_partial,
            epoch,
            topic: TopicId::parse(topic),
            target: TopicId::parse(target),
            ..OffsetMap::default()
        };

        // The last pair is the newest record, which need not be a sync.
        for (source, target) in syncs {
            offset_map.record(source, target);
        }
        offset_map
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn offset(number: i64) -> Offset {
        Offset::new(number).unwrap()
    }

    /// Source 5, 6, 7, (marker 8), 9, (marker 10) became 0, 1, 2, 3.
    fn offset_map() -> OffsetMap {
        let mut offset_map = OffsetMap::default();
        for (source, target) in [(5, 0), (6, 1), (7, 2), (9, 3)] {
            offset_map.record(offset(source), offset(target));
        }
        offset_map
    }

    #[test]
    fn a_source_that_was_cut_leads_to_its_new_records() {
        let mut offset_map = offset_map();
        offset_map.rewind(offset(6));
        assert_eq!(offset_map.source_end(), Some(offset(6)));
        offset_map.record(offset(6), offset(4));
        assert_eq!(
            [5, 6, 9].map(|at| offset_map.translate(offset(at), offset(20))),
            [0, 4, 7].map(Offset::new)
        );
    }

    #[track_caller]
    fn check(offset_map: &OffsetMap, expected: &[(i64, Option<i64>)]) {
        for (source, target) in expected {
            assert_eq!(
                offset_map.translate(offset(*source), offset(4)).map(|offset| offset.get()),
                *target,
                "{source}"
            );
        }
    }

    #[test]
    fn a_position_becomes_that_of_the_next_record() {
        check(
            &offset_map(),
            &[
                (0, Some(0)),
                (5, Some(0)),
                (6, Some(1)),
                (8, Some(3)),
                (9, Some(3)),
                (10, Some(4)),
                (11, Some(4)),
                (99, Some(4)),
            ],
        );
        assert_eq!(offset_map().syncs.len(), 2);
        assert_eq!(
            (offset_map().end_min(), OffsetMap::partial().end_min()),
            (offset(4), offset(0))
        );
        check(&OffsetMap::default(), &[(7, Some(4))]);
        check(&OffsetMap::partial(), &[(7, None)]);
    }

    #[test]
    fn a_position_among_markers_is_that_of_the_record_behind_them() {
        let mut offset_map = offset_map();
        offset_map.record(offset(20), offset(4));
        let at =
            |source| offset_map.translate(offset(source), offset(9)).map(|offset| offset.get());
        assert_eq!(
            [at(9), at(10), at(15), at(20), at(21)],
            [Some(3), Some(4), Some(4), Some(4), Some(5)]
        );
    }

    /// Without it, a recreated target with a few records would look complete.
    #[test]
    fn the_newest_record_survives_as_text() {
        let mut offset_map = offset_map();
        for number in 20..30 {
            offset_map.record(offset(number), offset(number - 16));
        }
        assert_eq!((offset_map.syncs.len(), offset_map.end_min()), (3, offset(14)));
        assert_eq!(offset_map.encode(100), "^5:0,9:3,20:4,29:13");
        assert_eq!(OffsetMap::decode("^5:0,9:3,20:4,29:13"), offset_map);
        // The format of earlier versions.
        assert_eq!(OffsetMap::decode("^5:0,9:3,20:4").end_min(), offset(5));
    }

    #[test]
    fn the_newest_points_survive_as_text() {
        assert_eq!(offset_map().encode(100), "^5:0,9:3");
        assert_eq!(OffsetMap::decode("^5:0,9:3"), offset_map());
        let short = OffsetMap::decode(&offset_map().encode(5));
        check(&short, &[(5, None), (9, Some(3)), (10, Some(4))]);
        for text in ["", "x", "1:2:3", "1"] {
            check(&OffsetMap::decode(text), &[(5, None)]);
        }
    }
}
