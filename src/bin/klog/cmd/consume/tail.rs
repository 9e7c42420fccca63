//! `--tail N`: the last records of all partitions together. Each partition is read in windows from its end backwards, as far as it
//! may still have one of the last N: markers, gaps that compaction left and conditions make windows thinner than they are long.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Instant;

use klog::client::{ClientError, Cluster, Event, Isolation};
use klog::toolkit::offsets::{self, NO_LEADER_TIMEOUT};
use klog::types::{Offset, RecordCount, TopicName, TopicPartition};

use super::ends::Plan;
use super::handed::Until;
use super::held::Held;
use super::options::Options;
use super::{POLL, Reading, Stopped, partitions};
use crate::exit::Failure;
use crate::session::Session;

/// So many records are read at first, of all partitions together, if not twice what is asked for. Where there are few partitions each gives N
/// then, whatever the clocks of its producers said; of thousands that would be gigabytes.
const FIRST_RECORDS_COUNT: usize = 10_000;

/// What is known of the ends of partitions.
pub struct Windows {
    count: usize,
    partitions: BTreeMap<TopicPartition, Window>,
    /// The topics that they are of.
    as_of: Arc<Cluster>,
}

struct Window {
    log_start: Offset,
    /// Where the partition ended when it began.
    end: Offset,
    /// Everything from here to the end was read.
    start: Offset,
    /// The next window: up to `start`.
    from: Offset,
    /// The last records, oldest first; never more than asked for.
    last: VecDeque<Held>,
    /// What the window that is being read brought.
    fresh: VecDeque<Held>,
    /// Time and offset of the youngest record of the earliest window that brought any.
    youngest_of_earliest: Option<(i64, Offset)>,
}

impl Window {
    fn new(log_start: Offset, end: Offset) -> Window {
        Window { log_start, end, start: end, from: end, last: VecDeque::new(), fresh: VecDeque::new(), youngest_of_earliest: None }
    }
}

impl Windows {
    /// Pins the ends.
    pub fn new(session: &Session, options: &Options, topics: &[TopicName], count: usize) -> anyhow::Result<Windows> {
        let isolation: Isolation = session.client.config().consumer.isolation;
        let tps = partitions(session, options, topics)?;
        let ends = session.watermarks_at(&tps, isolation)?.require_all()?;
        let window = |tp: &TopicPartition| {
            let (log_start, end) = ends.of(tp)?;
            Some((tp.clone(), Window::new(log_start, end)))
        };
        Ok(Windows { count, partitions: tps.iter().filter_map(window).collect(), as_of: session.client.cluster() })
    }

    /// Chooses the next windows. Gives what to read in each partition that has to be read further back.
    fn next(&mut self) -> BTreeMap<TopicPartition, Range<Offset>> {
        let oldest = self.oldest_kept().map(|(time, tp, offset)| (time, tp.clone(), offset));
        let first = FIRST_RECORDS_COUNT.max(self.count.saturating_mul(2)).div_ceil(self.partitions.len().max(1)).min(self.count);
        let mut asked = BTreeMap::new();
        for (tp, window) in &mut self.partitions {
            if self.count <= window.last.len() || window.start <= window.log_start {
                continue;
            }
            // With enough younger ones elsewhere, those before a whole window of older ones are of no use: a few may be of a clock that is behind.
            let own = window.youngest_of_earliest.map(|(time, offset)| (time, tp, offset));
            if own.zip(oldest.as_ref()).is_some_and(|(own, (time, tp, offset))| own < (*time, tp, *offset)) {
                continue;
            }
            let wanted = first.max(usize::try_from((window.end - window.start).get()).unwrap_or(usize::MAX));
            let before = (window.start - window.log_start).get().min(i64::try_from(wanted).unwrap_or(i64::MAX));
            window.from = window.start + RecordCount::new(-before);
            asked.insert(tp.clone(), window.from..window.start);
        }
        asked
    }

    /// The oldest of the last N, where there are so many. Of one millisecond those of the last partition count as the youngest.
    fn oldest_kept(&self) -> Option<(i64, &TopicPartition, Offset)> {
        let all = self.partitions.iter().flat_map(|(tp, window)| window.last.iter().map(move |held| (held.timestamp, tp, held.offset)));
        let mut all: Vec<_> = all.collect();
        let at = all.len().checked_sub(self.count.max(1))?;
        Some(*all.select_nth_unstable(at).1)
    }

    /// A window was read.
    fn read(&mut self, tp: &TopicPartition) {
        let count = self.count;
        let Some(window) = self.partitions.get_mut(tp) else { return };
        window.start = window.from;
        let youngest = window.fresh.iter().map(|held| (held.timestamp, held.offset)).max();
        window.youngest_of_earliest = youngest.or(window.youngest_of_earliest);
        window.fresh.append(&mut window.last);
        window.last = std::mem::take(&mut window.fresh);
        while count < window.last.len() {
            window.last.pop_front();
        }
    }

    /// The log has lost records, and ends there now: what was read of it may be among them.
    fn begin_anew(&mut self, tp: &TopicPartition, end: Offset) {
        if let Some(window) = self.partitions.get_mut(tp) {
            *window = Window::new(window.log_start, end.min(window.end));
        }
    }

    /// The last of them, in order of time, and what comes after them.
    fn finish(self) -> (Vec<(TopicPartition, Held)>, Plan) {
        let ends = self.partitions.iter().map(|(tp, window)| (tp.clone(), window.end)).collect();
        let mut all = Vec::new();
        for (tp, window) in self.partitions {
            // Within a partition the order of offsets is kept, whatever the clocks of producers said.
            let mut newest = i64::MIN;
            for held in window.last {
                newest = newest.max(held.timestamp);
                all.push((newest, tp.clone(), held));
            }
        }
        all.sort_by(|a, b| (a.0, &a.1, a.2.offset).cmp(&(b.0, &b.1, b.2.offset)));
        let last = all.split_off(all.len().saturating_sub(self.count));
        (last.into_iter().map(|(_, tp, held)| (tp, held)).collect(), Plan::after(&ends, self.as_of))
    }
}

impl Reading<'_> {
    /// Prints the last records. Gives where to read on, if there is more to do.
    pub async fn tail(&mut self, mut windows: Windows, options: &Options) -> anyhow::Result<Option<Plan>> {
        self.consumer.give_up_after(Some(NO_LEADER_TIMEOUT));
        loop {
            let asked = windows.next();
            if asked.is_empty() {
                break;
            }
            self.consumer.assign_ranges(&asked).await?;
            let mut open: BTreeMap<TopicPartition, Offset> = asked.into_iter().map(|(tp, window)| (tp, window.end)).collect();
            let mut last_news = Instant::now();
            while !open.is_empty() {
                let event = tokio::select! {
                    event = self.consumer.poll(POLL) => event?,
                    () = self.stop.wait() => return Err(Stopped.into()),
                };
                let cut = match &event {
                    None => offsets::truncated_ends(&self.talk, &self.consumer, open.iter().map(|(tp, end)| (tp, *end))).await,
                    Some(Event::Records(fetched)) => {
                        Vec::from_iter(fetched.rewound().and(fetched.end()).map(|end| (fetched.tp().clone(), end)))
                    }
                    Some(_) => Vec::new(),
                };
                for (tp, end) in cut {
                    open.remove(&tp);
                    self.consumer.pause(&tp);
                    windows.begin_anew(&tp, end);
                }
                let passed = match event {
                    Some(event) => {
                        last_news = Instant::now();
                        self.window(event, &mut windows, &open)?
                    }
                    // What was deleted since shows in the position alone.
                    None => open.keys().filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?))).collect(),
                };
                for (tp, next) in passed {
                    if open.get(&tp).is_some_and(|end| *end <= next) {
                        open.remove(&tp);
                        self.consumer.pause(&tp);
                        windows.read(&tp);
                    }
                }
                if !open.is_empty() && options.timeout.is_some_and(|timeout| timeout <= last_news.elapsed()) {
                    // Which records are the last is not known before all of them are there.
                    return Err(Failure::failed("timeout", "timed out fetching the last records (--timeout)").into());
                }
            }
        }
        self.consumer.unassign(&self.consumer.assignment());
        let (last, after) = windows.finish();
        for (tp, held) in last {
            held.see(&tp, |row| self.printer.print_row(self.out.buffer(), row));
            let index = self.out.index(&tp);
            if self.printed(&tp, index, held.offset.next(), options.count)?.is_some() {
                return Ok(None);
            }
        }
        self.hand_over(Until::Written)?;
        Ok(if options.exit { None } else { Some(after) })
    }

    /// Keeps what came. Gives how far partitions were read.
    fn window(
        &mut self,
        event: Event,
        windows: &mut Windows,
        open: &BTreeMap<TopicPartition, Offset>,
    ) -> anyhow::Result<Vec<(TopicPartition, Offset)>> {
        match event {
            Event::Records(fetched) => {
                let tp = fetched.tp().clone();
                let (Some(window), Some(end)) = (windows.partitions.get_mut(&tp), open.get(&tp)) else { return Ok(Vec::new()) };
                let flow = fetched.for_each(|record| {
                    if *end <= record.offset {
                        return ControlFlow::Break(());
                    }
                    if self.printer.keeps(&fetched, record) {
                        window.fresh.push_back(Held::of(&fetched, record));
                        if windows.count < window.fresh.len() {
                            window.fresh.pop_front();
                        }
                    }
                    ControlFlow::Continue(())
                })?;
                let next = if flow.is_break() { *end } else { fetched.next_offset() };
                Ok(vec![(tp, next)])
            }
            Event::Failed { tp, error } => Ok(vec![self.give_up(tp, error, windows)?]),
            Event::Remade(tps) => tps.into_iter().map(|tp| self.give_up(tp.clone(), ClientError::Remade { tp }, windows)).collect(),
            // Only groups have them.
            Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_) => Ok(Vec::new()),
        }
    }

    /// A partition that cannot be read has no earlier window. What came of this one does not reach its last records.
    fn give_up(&mut self, tp: TopicPartition, why: ClientError, windows: &mut Windows) -> anyhow::Result<(TopicPartition, Offset)> {
        windows.partitions.entry(tp.clone()).and_modify(|window| (window.log_start, window.fresh) = (window.from, VecDeque::new()));
        self.fail(&tp, why, &mut Plan::default())?;
        Ok((tp, Offset::new(i64::MAX).unwrap_or_default()))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::sample::tp;
    use super::*;

    /// Finds the last 1,000 of 500 partitions with 2,000 records each, and says how many it read for that.
    fn records_read(time_of: fn(i32, i64) -> i64) -> usize {
        let end = Offset::new(2_000).unwrap();
        let window = || Window::new(Offset::ZERO, end);
        let mut windows =
            Windows { count: 1_000, partitions: (0..500).map(|partition| (tp(partition), window())).collect(), as_of: Arc::default() };
        let mut read_count = 0;
        while let Some(asked) = Some(windows.next()).filter(|asked| !asked.is_empty()) {
            for (tp, range) in asked {
                let records = (range.start.get()..range.end.get()).map(|offset| Held::bare(offset, time_of(tp.partition.get(), offset)));
                windows.partitions.get_mut(&tp).unwrap().fresh.extend(records.inspect(|_| read_count += 1));
                windows.read(&tp);
            }
        }
        // A record is no older than the one before it.
        let place = move |partition, offset| (time_of(partition, offset).max(time_of(partition, offset - 1)), partition, offset);
        let all = (0..500).flat_map(|partition| (0..2_000).map(move |offset| place(partition, offset)));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable();
        let found = windows.finish().0.into_iter().map(|(tp, held)| place(tp.partition.get(), held.offset.get()));
        assert_eq!(found.collect::<Vec<_>>(), all.split_off(all.len() - 1_000));
        read_count
    }

    #[test]
    fn many_partitions_are_read_no_further_back_than_their_records_count() {
        assert_eq!(records_read(|_, offset| offset), 20_000, "all are written to in turn");
        assert_eq!(records_read(|partition, offset| if partition == 7 { 5_000 + offset } else { offset }), 21_240, "one has them all");
        assert!(records_read(|_, _| 1) < 30_000, "all are of one millisecond");
        let skewed = |partition, offset| if partition == 7 && (offset % 10 != 0 || offset == 1_000) { 5_000 + offset } else { offset };
        assert!(records_read(skewed) < 30_000, "one of its producers is behind");
    }
}
