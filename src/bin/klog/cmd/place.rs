//! From a position as it was typed to an offset in each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use klog::client::{Admin, ClientError, Consumer, Fetched, Isolation, OffsetSpec};
use klog::types::{Offset, PartitionIndex, RecordCount, TopicName, TopicPartition, WallMs};

use crate::output::Talk;
use crate::session::Session;
use crate::text::offsets::Edge;

/// How long a question about ends may hold up the reading.
pub const ASIDE_MAX: Duration = Duration::from_secs(1);

/// The partitions of a topic, or those of them that were asked for.
pub fn partitions_of(session: &Session, topic: &str, wanted: Option<&BTreeSet<i32>>) -> Result<Vec<TopicPartition>, ClientError> {
    session.wait(ask_partitions(session, topic, wanted))
}

/// The same for who asks about many topics [`together`](klog::client::together).
pub async fn ask_partitions(session: &Session, topic: &str, wanted: Option<&BTreeSet<i32>>) -> Result<Vec<TopicPartition>, ClientError> {
    let name = TopicName::new(topic)?;
    let info = session.client.topic_now(&name, false).await?;
    let tp = |partition: PartitionIndex| TopicPartition { topic: name.clone(), partition };
    let Some(wanted) = wanted else { return Ok(info.partitions.iter().map(|partition| tp(partition.index)).collect()) };
    let mut tps = Vec::new();
    for number in wanted {
        // Whoever read the numbers refused negative ones.
        let Some(index) = PartitionIndex::new(*number) else { continue };
        if info.partition(index).is_none() {
            return Err(ClientError::UnknownPartition { tp: tp(index), partitions_count: info.partitions.len() });
        }
        tps.push(tp(index));
    }
    Ok(tps)
}

/// Where partitions start and end.
#[derive(Debug, Default)]
pub struct Ends {
    known: BTreeMap<TopicPartition, (Offset, Offset)>,
    /// Those that did not say it.
    pub failed: Vec<(TopicPartition, ClientError)>,
}

impl Ends {
    /// Asks for start and high watermark.
    pub fn read(session: &Session, tps: &[TopicPartition]) -> Result<Ends, ClientError> {
        Ends::read_as(session, tps, Isolation::ReadUncommitted)
    }

    /// Asks for start and end, as far as this reader sees.
    pub fn read_as(session: &Session, tps: &[TopicPartition], isolation: Isolation) -> Result<Ends, ClientError> {
        session.wait(Ends::ask(&session.client.admin(), tps, isolation))
    }

    /// The same for who asks other things meanwhile.
    pub async fn ask(admin: &Admin, tps: &[TopicPartition], isolation: Isolation) -> Result<Ends, ClientError> {
        let asked = |spec| tps.iter().map(|tp| (tp.clone(), spec)).collect::<Vec<_>>();
        let (starts, ends) = (asked(OffsetSpec::Earliest), asked(OffsetSpec::Latest));
        let (starts, ends) = tokio::try_join!(admin.list_offsets(&starts, isolation), admin.list_offsets(&ends, isolation))?;
        let mut read = Ends::default();
        for ((tp, start), (_, end)) in starts.into_iter().zip(ends) {
            match (start, end) {
                (Ok(start), Ok(end)) => {
                    let (start, end) = (start.offset.unwrap_or_default(), end.offset.unwrap_or_default());
                    read.known.insert(tp, (start, end.max(start)));
                }
                (Err(error), _) | (Ok(_), Err(error)) => read.failed.push((tp, error)),
            }
        }
        Ok(read)
    }

    /// An error unless every partition has said them.
    pub fn whole(mut self) -> Result<Ends, ClientError> {
        self.failed.pop().map_or(Ok(self), |(_, error)| Err(error))
    }

    /// Whether one of these ends lies before records that were `written` before they were asked for.
    pub fn holds_back(&self, written: &Ends) -> bool {
        written.lasts().any(|(tp, last)| self.of(&tp).is_some_and(|(_, end)| end < last))
    }

    /// Says where these ends leave out records that are `wanted`, and were written before they were asked for; `done` is what becomes of the others.
    pub fn tell_held_back(&self, wanted: impl IntoIterator<Item = (TopicPartition, Offset)>, done: &str, talk: Talk) {
        for (tp, last) in wanted {
            if let Some((_, end)) = self.of(&tp).filter(|(_, end)| *end < last) {
                let who = format!("klog txn producers {}", tp.topic);
                talk.warn(format!("{tp} is {done} only up to offset {end} of {last} because of an open transaction; see '{who}'"));
            }
        }
    }

    /// The end of each partition.
    pub fn lasts(&self) -> impl Iterator<Item = (TopicPartition, Offset)> {
        self.known.iter().map(|(tp, (_, end))| (tp.clone(), *end))
    }

    /// Start and end of a partition.
    pub fn of(&self, tp: &TopicPartition) -> Option<(Offset, Offset)> {
        self.known.get(tp).copied()
    }

    /// Whether a consumer has read all that lies before them. Counting records would not tell: markers of transactions take offsets, too, and
    /// compaction leaves gaps.
    pub fn are_reached(&self, consumer: &Consumer) -> bool {
        self.known.iter().all(|(tp, (_, end))| consumer.position(tp).is_some_and(|position| *end <= position))
    }

    /// Every partition that answered.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.known.keys()
    }
}

/// Of partitions that are read up to these ends, those whose logs have lost records since and will not come to them, each told and with
/// where it ends now. Leaders are asked only where a fetch has said so.
pub async fn cut_ends<'a>(
    talk: Talk,
    consumer: &Consumer,
    ends: impl Iterator<Item = (&'a TopicPartition, Offset)>,
) -> Vec<(TopicPartition, Offset)> {
    // Who stands behind the log's end is about to go back, and must not look as if it were done.
    let is_short = |tp, end| consumer.position(tp).zip(consumer.end_heard(tp)).is_some_and(|(at, heard)| (at..end).contains(&heard));
    let doubted: BTreeMap<_, _> = ends.filter(|(tp, end)| is_short(*tp, *end)).collect();
    if doubted.is_empty() {
        return Vec::new();
    }
    let asked: Vec<_> = doubted.keys().map(|tp| ((*tp).clone(), OffsetSpec::Latest)).collect();
    let client = consumer.client();
    let listed = client.admin().within(ASIDE_MAX).list_offsets(&asked, client.config().consumer.isolation).await;
    let mut cut = Vec::new();
    for (tp, listed) in listed.into_iter().flatten() {
        let ends = listed.ok().and_then(|listed| listed.offset).zip(doubted.get(&tp));
        if let Some((now, was)) = ends.filter(|(now, was)| now < *was) {
            talk.warn(format!("{tp} was truncated and no longer ends at offset {was}; reading up to {now}"));
            cut.push((tp, now));
        }
    }
    cut
}

/// Tells where reading does not go on from where it was.
pub fn tell_jump(talk: Talk, fetched: &Fetched, end: Option<Offset>) {
    let tp = fetched.tp();
    if let Some(skipped) = fetched.skipped() {
        tell_skipped(talk, tp, skipped, end);
    }
    if let Some(Range { start, end: was }) = fetched.rewound() {
        talk.warn(format!("{tp}: the log ends or was truncated before offset {was}; resuming from {start}, so records may be repeated"));
    }
}

/// Tells of offsets that were to be read, before `end` where there is one, and are passed over because the first of them is gone.
pub fn tell_skipped(talk: Talk, tp: &TopicPartition, skipped: Range<Offset>, end: Option<Offset>) {
    let (first, behind) = (skipped.start, end.map_or(skipped.end, |end| end.min(skipped.end)));
    if first < behind {
        talk.warn(format!("{tp}: offset {first} was deleted before it was read; skipping to offset {behind}"));
    }
}

/// The offset of a place within a partition that reaches from `start` to `end`; `None` for what only a broker or a group knows.
pub fn within(edge: Edge, start: Offset, end: Offset) -> Option<Offset> {
    let length = (end - start).get();
    let up_to_length = |count: u64| i64::try_from(count).unwrap_or(i64::MAX).min(length);
    Some(match edge {
        Edge::Start => start,
        Edge::End => end,
        Edge::At(offset) => Offset::new(i64::try_from(offset).unwrap_or(i64::MAX))?,
        Edge::AfterStart(after) => start + RecordCount::new(up_to_length(after)),
        Edge::BeforeEnd(before) => start + RecordCount::new(length - up_to_length(before)),
        Edge::Stored | Edge::Time(_) => return None,
    })
}

/// The offset of a place in every partition. A time that no record reaches is the end. Offsets beyond the ends are moved to them.
pub fn resolve(session: &Session, edge: Edge, ends: &Ends) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
    let timed: BTreeMap<TopicPartition, Option<Offset>> = match edge {
        Edge::Time(ms) => {
            let asked: Vec<_> = ends.partitions().map(|tp| (tp.clone(), OffsetSpec::AtTime(WallMs(ms)))).collect();
            let each = session.wait(session.client.admin().list_offsets(&asked, Isolation::ReadUncommitted))?;
            each.into_iter().map(|(tp, listed)| Ok((tp, listed?.offset))).collect::<Result<_, ClientError>>()?
        }
        Edge::Start | Edge::End | Edge::Stored | Edge::At(_) | Edge::AfterStart(_) | Edge::BeforeEnd(_) => BTreeMap::new(),
    };
    let place = |(tp, (start, end)): (&TopicPartition, &(Offset, Offset))| {
        let offset = within(edge, *start, *end).or_else(|| timed.get(tp).copied().flatten()).unwrap_or(*end);
        (tp.clone(), offset.clamp(*start, *end))
    };
    Ok(ends.known.iter().map(place).collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn places_within_a_partition() {
        for (edge, expected) in [
            (Edge::Start, Some(10)),
            (Edge::End, Some(20)),
            (Edge::At(3), Some(3)),
            (Edge::AfterStart(4), Some(14)),
            (Edge::AfterStart(40), Some(20)),
            (Edge::BeforeEnd(4), Some(16)),
            (Edge::BeforeEnd(0), Some(20)),
            (Edge::BeforeEnd(40), Some(10)),
            (Edge::BeforeEnd(u64::MAX), Some(10)),
            (Edge::Time(5), None),
            (Edge::Stored, None),
        ] {
            let (start, end) = (Offset::new(10).unwrap(), Offset::new(20).unwrap());
            assert_eq!(within(edge, start, end).map(|offset| offset.get()), expected, "{edge:?}");
        }
    }
}
