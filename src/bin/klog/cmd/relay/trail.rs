//! Where the records of one partition went: offsets on both sides, kept as the few points at which their distance changes (markers and
//! what compaction took leave gaps on one side only). Pure.

use std::collections::VecDeque;

use klog::types::{LeaderEpoch, Offset, RecordCount, TopicId};

/// The most points that are remembered; older ones are forgotten, and positions before them cannot be translated any more.
const POINTS_MAX: usize = 10_000;

/// A way through two logs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trail {
    /// Source and target of a record, ascending. From one to the next both sides advance alike.
    points: VecDeque<(Offset, Offset)>,
    /// The newest record: the last point, or beyond it.
    last: Option<(Offset, Offset)>,
    /// Points were forgotten, or the way did not begin where the source did.
    cut: bool,
    /// The source, of all topics that had its name, where that is known.
    pub topic: Option<TopicId>,
    /// The same of the target.
    pub target: Option<TopicId>,
    /// The leader epoch of the source's last record that is settled. It is part of the text: OffsetCommit has it from version 6 on,
    /// and the time for which a commit is kept only up to version 4.
    pub epoch: Option<LeaderEpoch>,
}

impl Trail {
    /// A way whose beginning is not known.
    pub fn cut() -> Trail {
        Trail { cut: true, ..Trail::default() }
    }

    /// One of which the end alone is known: all before `source` lies before `target`.
    pub fn ending(source: Offset, target: Offset) -> Trail {
        let before = |offset: Offset| Offset::new(offset.get() - 1);
        Trail { last: before(source).zip(before(target)), ..Trail::cut() }
    }

    /// The record at `source` was stored at `target`.
    pub fn note(&mut self, source: Offset, target: Offset) {
        self.last = Some((source, target));
        let goes_on = self.points.back().is_some_and(|(last_source, last_target)| source - *last_source == target - *last_target);
        if goes_on {
            return;
        }
        self.points.push_back((source, target));
        while POINTS_MAX < self.points.len() {
            self.points.pop_front();
            self.cut = true;
        }
    }

    /// The source was cut there, and other records take those offsets.
    pub fn rewind(&mut self, cut: Offset) {
        while self.points.pop_back_if(|(source, _)| cut <= *source).is_some() {}
        let Some((_, newest)) = self.last.filter(|(source, _)| cut <= *source) else { return };
        // The offset before the cut may be in a gap of the source: the target is not said to have more than it has.
        let at_cut = |(source, target): &(Offset, Offset)| {
            let ahead = RecordCount::new((cut - *source).get() - 1);
            (*source + ahead, newest.min(*target + ahead))
        };
        self.last = self.points.back().map(at_cut);
    }

    /// Where a reader that goes on at `source` goes on in the target, which ends at `end`: at the first record that it has not had.
    pub fn translate(&self, source: Offset, end: Offset) -> Option<Offset> {
        let after = self.points.partition_point(|(from, _)| *from <= source);
        let next = self.points.get(after).map_or(end, |(_, target)| *target);
        match after.checked_sub(1).and_then(|at| self.points.get(at)) {
            Some((from, target)) => Some((*target + RecordCount::new((source - *from).get())).min(next).min(end)),
            None if self.cut => None,
            None => Some(next),
        }
    }

    /// Where the target ends at least, as long as it has what came to it.
    pub fn end_min(&self) -> Offset {
        self.last.map_or(Offset::ZERO, |(_, target)| target.next())
    }

    /// Whether an offset of the target lies on what is remembered of the way, or behind it.
    pub fn reaches_back_to(&self, target: Offset) -> bool {
        self.points.front().is_some_and(|(_, first)| *first <= target)
    }

    /// The offset in the source behind the newest record.
    pub fn source_end(&self) -> Option<Offset> {
        self.last.map(|(source, _)| source.next())
    }

    /// As text of at most `bytes_max`: `SOURCE>TARGET@EPOCH` and a space, the newest points, and the newest record as one more.
    pub fn encode(&self, bytes_max: usize) -> String {
        let mut kept: VecDeque<String> = VecDeque::new();
        let id = |id: Option<TopicId>| id.map(|id| id.to_string()).unwrap_or_default();
        let ids = self.topic.or(self.target).map(|_| format!("{}>{}", id(self.topic), id(self.target))).unwrap_or_default();
        let head = ids + &self.epoch.map(|epoch| format!("@{epoch}")).unwrap_or_default();
        let topic = if head.is_empty() { head } else { head + " " };
        let mut len = topic.len() + 1;
        let last = self.last.as_ref().filter(|last| self.points.back() != Some(*last));
        for (source, target) in last.into_iter().chain(self.points.iter().rev()) {
            let point = format!("{source}:{target}");
            if bytes_max < len + point.len() + 1 {
                break;
            }
            len += point.len() + 1;
            kept.push_front(point);
        }
        // A way from the very beginning says so.
        let whole = !self.cut && kept.len() == self.points.len() + usize::from(last.is_some());
        format!("{topic}{}{}", if whole { "^" } else { "" }, kept.into_iter().collect::<Vec<_>>().join(","))
    }

    /// Reads what [`Trail::encode`] wrote; anything else is a way that is not known.
    pub fn decode(text: &str) -> Trail {
        let (ids, text) = text.split_once(' ').unwrap_or(("", text));
        let (ids, epoch) = ids.split_once('@').map_or((ids, None), |(ids, epoch)| (ids, epoch.parse().ok().and_then(LeaderEpoch::new)));
        // Earlier versions noted the source alone.
        let (topic, target) = ids.split_once('>').unwrap_or((ids, ""));
        let (cut, list) = match text.strip_prefix('^') {
            Some(list) => (false, list),
            None => (true, text),
        };
        let offset = |text: &str| text.parse().ok().and_then(Offset::new);
        let point = |text: &str| text.split_once(':').and_then(|(source, target)| Some((offset(source)?, offset(target)?)));
        let points: Option<Vec<(Offset, Offset)>> = list.split(',').filter(|text| !text.is_empty()).map(point).collect();
        let Some(points) = points else { return Trail::cut() };
        let mut trail = Trail { cut, epoch, topic: TopicId::parse(topic), target: TopicId::parse(target), ..Trail::default() };
        // The last may be no change of the distance, and is no point then.
        points.into_iter().for_each(|(source, target)| trail.note(source, target));
        trail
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
    fn trail() -> Trail {
        let mut trail = Trail::default();
        for (source, target) in [(5, 0), (6, 1), (7, 2), (9, 3)] {
            trail.note(offset(source), offset(target));
        }
        trail
    }

    #[test]
    fn a_source_that_was_cut_leads_to_its_new_records() {
        let mut trail = trail();
        trail.rewind(offset(6));
        assert_eq!(trail.source_end(), Some(offset(6)));
        trail.note(offset(6), offset(4));
        assert_eq!([5, 6, 9].map(|at| trail.translate(offset(at), offset(20))), [0, 4, 7].map(Offset::new));
    }

    #[track_caller]
    fn check(trail: &Trail, expected: &[(i64, Option<i64>)]) {
        for (source, target) in expected {
            assert_eq!(trail.translate(offset(*source), offset(4)).map(|offset| offset.get()), *target, "{source}");
        }
    }

    #[test]
    fn a_position_becomes_that_of_the_next_record() {
        check(
            &trail(),
            &[(0, Some(0)), (5, Some(0)), (6, Some(1)), (8, Some(3)), (9, Some(3)), (10, Some(4)), (11, Some(4)), (99, Some(4))],
        );
        assert_eq!(trail().points.len(), 2);
        assert_eq!((trail().end_min(), Trail::cut().end_min()), (offset(4), offset(0)));
        check(&Trail::default(), &[(7, Some(4))]);
        check(&Trail::cut(), &[(7, None)]);
    }

    #[test]
    fn a_position_among_markers_is_that_of_the_record_behind_them() {
        let mut trail = trail();
        trail.note(offset(20), offset(4));
        let at = |source| trail.translate(offset(source), offset(9)).map(|offset| offset.get());
        assert_eq!([at(9), at(10), at(15), at(20), at(21)], [Some(3), Some(4), Some(4), Some(4), Some(5)]);
    }

    /// Otherwise a target that was made again, with a record or two, would pass for the one that has them all.
    #[test]
    fn the_newest_record_survives_as_text() {
        let mut trail = trail();
        for number in 20..30 {
            trail.note(offset(number), offset(number - 16));
        }
        assert_eq!((trail.points.len(), trail.end_min()), (3, offset(14)));
        assert_eq!(trail.encode(100), "^5:0,9:3,20:4,29:13");
        assert_eq!(Trail::decode("^5:0,9:3,20:4,29:13"), trail);
        // As earlier versions wrote it.
        assert_eq!(Trail::decode("^5:0,9:3,20:4").end_min(), offset(5));
    }

    #[test]
    fn the_newest_points_survive_as_text() {
        assert_eq!(trail().encode(100), "^5:0,9:3");
        assert_eq!(Trail::decode("^5:0,9:3"), trail());
        let short = Trail::decode(&trail().encode(5));
        check(&short, &[(5, None), (9, Some(3)), (10, Some(4))]);
        for text in ["", "x", "1:2:3", "1"] {
            check(&Trail::decode(text), &[(5, None)]);
        }
    }
}
