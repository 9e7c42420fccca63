//! `--last-per-key`: prints the current value of each key in two passes, so that no value has to
//! stay in memory.
//!
//! The first pass finds each key's last offset, and the second prints the records at those offsets.
//!
//! Race: a producer overwrites a key past the end offset, and compaction removes the old record
//! before a pass reaches it. A fixed end would then omit a live key. The new record precedes the
//! end offset in any later fetch response, so a fetch with a gap in its offsets moves the end
//! there. The second pass prints such a new record for each selected record that has vanished.
//!
//! An earlier state is unknown once records were removed from before its end: a later record may
//! have superseded them, and nothing tells which keys they had.

use std::ops::ControlFlow;

use klog::client::{ClientError, ConsumerRecord, Fetched, Position};
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::ToolErrorKind;
use klog::internal::tools::read::source::{Plan, Ranges};
use klog::types::{Offset, TopicPartition};

use super::commits::Commits;
use super::key_offsets::KeyOffsets;
use super::options::Options;
use super::reading::Reading;
use super::sink::Sink;
use super::stdout::FlushUntil;
use crate::error::{Code, Failure};
use crate::output::report::count_of;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Select,
    Print,
}

/// The state of one partition.
struct Partition {
    tp: TopicPartition,
    /// The current pass has read up to here.
    position: Offset,
    end: Offset,
    /// Whether `end` may move. An explicit end asks for the state at that point, so later records
    /// do not count.
    follows_compaction: bool,
    keys: KeyOffsets,
    null_keys: u64,
    /// Whether compaction or retention had removed records before the first pass read them.
    has_gaps: bool,
    /// Whether the last record of the first pass is also the last of the log.
    reaches_log_end: bool,
    /// Whether the first pass has left out a record for its timestamp.
    has_newer: bool,
    /// Where the first pass ended.
    selected_end: Offset,
    /// The selected offsets, in ascending order, and how many of them the second pass has passed.
    selected: Vec<Offset>,
    passed: usize,
    /// The passed offsets whose record had vanished, in ascending order, each with whether a newer
    /// record has replaced it.
    vanished: Vec<(Offset, bool)>,
    replaced: usize,
}

impl Partition {
    /// Runs the first pass over one fetch.
    fn select(&mut self, fetched: &Fetched, options: &Options) -> anyhow::Result<()> {
        let mut count = 0;
        let limit = self.limit(fetched);
        let _ = fetched.for_each(|record| {
            if record.offset >= limit {
                return ControlFlow::Break(());
            }
            count += 1;
            self.reaches_log_end = Some(record.offset.next()) == fetched.end();
            match record.key {
                _ if !self.follows_compaction
                    && options.times.has_ended(record.timestamp.map_or(-1, |time| time.0)) =>
                {
                    self.has_newer = true
                }
                Some(key) => self.keys.set(key, record.value.and(Some(record.offset))),
                None => self.null_keys += 1,
            }
            ControlFlow::Continue(())
        })?;
        self.has_gaps |= fetched.has_removed_before(limit);
        self.advance(fetched, count < (limit - self.position).get());
        Ok(())
    }

    /// Returns the offset before which the records of a fetch count.
    fn limit(&self, fetched: &Fetched) -> Offset {
        if self.follows_compaction {
            fetched.next_offset()
        } else {
            fetched.next_offset().min(self.end)
        }
    }

    fn advance(&mut self, fetched: &Fetched, misses_records: bool) {
        self.position = self.limit(fetched);
        if self.follows_compaction && misses_records {
            self.end = self.end.max(fetched.end().unwrap_or_default());
        }
    }

    /// Returns whether the first pass may have missed keys. Compaction preserves the current state.
    fn may_lack_keys(&self) -> bool {
        let is_current = self.follows_compaction || self.reaches_log_end && !self.has_newer;
        self.has_gaps && !is_current
    }

    fn start_printing(&mut self) {
        self.selected = self.keys.offsets();
        self.selected_end = self.position;
        self.end = self.selected.last().map_or(Offset::ZERO, |last| last.next());
        self.position = self.selected.first().copied().unwrap_or_default();
    }

    /// Advances the second pass to the record, and returns whether to print it.
    fn takes(&mut self, record: &ConsumerRecord<'_>) -> bool {
        self.pass_before(record.offset);
        if self.selected.get(self.passed) == Some(&record.offset) {
            self.passed += 1;
            return true;
        }
        if self.replaced == self.vanished.len() || record.offset < self.selected_end {
            return false;
        }
        let old = record.key.and_then(|key| self.keys.get(key));
        let Some(index) = old.and_then(|old| self.vanished.binary_search(&(old, false)).ok())
        else {
            return false;
        };
        self.vanished[index].1 = true;
        self.replaced += 1;
        record.value.is_some()
    }

    /// Marks the remaining selected offsets before `offset` as vanished.
    fn pass_before(&mut self, offset: Offset) {
        while let Some(&next) = self.selected.get(self.passed)
            && next < offset
        {
            self.vanished.push((next, false));
            self.passed += 1;
        }
    }
}

/// Fails if a key is in several partitions. Offsets order the records only within a partition, so
/// its last record is unknown.
fn check_shared_keys(partitions: &[Partition]) -> Result<(), Failure> {
    for partitions in partitions.chunk_by(|a, b| a.tp.topic == b.tp.topic) {
        let maps: Vec<&KeyOffsets> = partitions.iter().map(|partition| &partition.keys).collect();
        let count = KeyOffsets::count_shared(&maps);
        if count > 0 {
            let message = format!(
                "topic '{}' has {} in several partitions, so its current values are unknown; the \
                 topic has gained partitions, or its producers partition differently",
                partitions[0].tp.topic,
                count_of(count as u64, "key")
            );
            let hint = "-p N prints the last records of one partition, which may be stale";
            return Err(Failure::failed(Code::AmbiguousKeys, message).hint(hint));
        }
    }
    Ok(())
}

/// Prints the last record of each key in the ranges of `plan`.
pub async fn run(
    reading: &mut Reading<'_>,
    sink: &mut Sink<'_>,
    plan: &Plan,
) -> anyhow::Result<()> {
    let range = sink.options.range;
    let wants_all = wants_all(sink.options);
    let partition = |(tp, start): (TopicPartition, Position)| Partition {
        position: start.offset().unwrap_or_default(),
        end: plan.end(&tp).unwrap_or_default(),
        follows_compaction: range.to == Some(OffsetExpr::End),
        tp,
        keys: KeyOffsets::new(),
        null_keys: 0,
        has_gaps: wants_all && start.offset() > Some(Offset::ZERO),
        reaches_log_end: false,
        has_newer: false,
        selected_end: Offset::ZERO,
        selected: Vec::new(),
        passed: 0,
        vanished: Vec::new(),
        replaced: 0,
    };

    let mut partitions: Vec<Partition> = plan.positions().into_iter().map(partition).collect();
    let _ = run_pass(reading, sink, Pass::Select, &mut partitions, plan).await?;
    check_shared_keys(&partitions)?;

    for partition in &mut partitions {
        partition.start_printing();
    }
    let printed = run_pass(reading, sink, Pass::Print, &mut partitions, plan).await?;
    let is_complete = printed.is_continue();
    sink.flush(&mut reading.commits(), FlushUntil::Written)?;
    for partition in
        partitions.iter_mut().filter(|partition| is_complete && !partition.follows_compaction)
    {
        partition.pass_before(partition.end);
        if !partition.vanished.is_empty() {
            let count = count_of(partition.vanished.len() as u64, "record");
            let message = format!(
                "{}: compaction or retention removed {count} of the result during the run",
                partition.tp
            );
            reading.report_incomplete(&Failure::failed(Code::SourceCut, message), sink);
        }
    }

    let lacking = partitions.iter().filter(|partition| partition.may_lack_keys());
    let mut names: Vec<String> = lacking.map(|partition| partition.tp.to_string()).collect();
    // A range that ends before the log starts is empty, and was not read.
    for (tp, log_end) in plan.watermarks.end_offsets() {
        let (log_start, _) = plan.watermarks.of(&tp).unwrap_or_default();
        let is_gone = log_start > Offset::ZERO && plan.end(&tp) <= Some(log_start);
        if wants_all && is_gone && log_start < log_end {
            names.push(tp.to_string());
        }
    }
    if !names.is_empty() {
        let message = format!(
            "keys may be missing or outdated: compaction or retention has removed records of {}, \
             so the state at the end of the range is unknown",
            names.join(", ")
        );
        let hint = "omit the end in -o to get the current values";
        reading.report_incomplete(&Failure::failed(Code::SourceCut, message).hint(hint), sink);
    }

    let null_keys: u64 = partitions.iter().map(|partition| partition.null_keys).sum();
    if null_keys > 0 {
        reading.out.info(format!("skipped {} without a key", count_of(null_keys, "record")));
    }
    Ok(())
}

fn wants_all(options: &Options) -> bool {
    matches!(options.range.from, None | Some(OffsetExpr::Start)) && options.backlog.is_none()
}

/// Reads all partitions, which are sorted, to their ends. Breaks if `-c` is reached.
async fn run_pass(
    reading: &mut Reading<'_>,
    sink: &mut Sink<'_>,
    pass: Pass,
    partitions: &mut [Partition],
    plan: &Plan,
) -> anyhow::Result<ControlFlow<()>> {
    // Each round reads up to the ends that the previous round left.
    loop {
        let open = partitions.iter().filter(|partition| partition.position < partition.end);
        let ranges: Ranges = open
            .map(|partition| (partition.tp.clone(), partition.position..partition.end))
            .collect();
        if ranges.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let cluster = reading.source.client().cluster();
        let is_recreated = |tp: &&TopicPartition| {
            cluster.is_recreated(&tp.topic, plan.metadata.topic_id(&tp.topic))
        };
        if let Some(tp) = ranges.keys().find(is_recreated) {
            return Err(ClientError::TopicRecreated { tp: tp.clone() }.into());
        }

        reading.source.read(ranges.clone()).await?;
        loop {
            let next = reading.source.next_records();
            let fetched = match sink.wait(next, "timed out before the end").await? {
                Ok(Some((fetched, _))) => fetched,
                Ok(None) => break,
                Err(gap) if matches!(gap.kind, ToolErrorKind::SourceGap) => {
                    // The current values of a whole log do not include those that it has lost.
                    if wants_all(sink.options) {
                        reading.out.warn(gap.message);
                    } else {
                        reading.report_incomplete(&gap.into(), sink);
                    }
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let Ok(index) = partitions.binary_search_by(|partition| partition.tp.cmp(fetched.tp()))
            else {
                continue;
            };
            let partition = &mut partitions[index];
            match pass {
                Pass::Select => partition.select(&fetched, sink.options)?,
                Pass::Print => {
                    let flow = print_selected(sink, &mut reading.commits(), partition, &fetched)?;
                    if flow.is_break() {
                        return Ok(flow);
                    }
                }
            }
        }

        // A range can also end without a fetch, after retention has moved the position.
        for partition in partitions.iter_mut() {
            let end = ranges.get(&partition.tp).map_or(Offset::ZERO, |range| range.end);
            partition.has_gaps |= pass == Pass::Select && partition.position < end;
            partition.position = partition.position.max(end);
        }
    }
}

/// Runs the second pass over one fetch. Breaks if `-c` is reached.
fn print_selected(
    sink: &mut Sink<'_>,
    commits: &mut Commits<'_>,
    partition: &mut Partition,
    fetched: &Fetched,
) -> anyhow::Result<ControlFlow<()>> {
    let index = commits.index(fetched.tp());
    let limit = partition.limit(fetched);
    let is_wanted = partition.replaced < partition.vanished.len()
        || partition.selected.get(partition.passed).is_some_and(|next| *next < limit);
    if is_wanted {
        let flow = fetched.for_each(|record| {
            if record.offset >= limit {
                return ControlFlow::Continue(());
            }
            let is_selected = partition.takes(record);
            if !is_selected {
                return ControlFlow::Continue(());
            }
            let is_printed = sink.printer.print(sink.stdout.buffer(), fetched, record);
            if !is_printed {
                return ControlFlow::Continue(());
            }
            let stop = sink.finish_record(commits, fetched.tp(), index, record.offset.next());
            stop.transpose().map_or(ControlFlow::Continue(()), ControlFlow::Break)
        })?;
        if flow.break_value().transpose()?.is_some() {
            return Ok(ControlFlow::Break(()));
        }
    }

    partition.pass_before(limit);
    let is_waiting = partition.replaced < partition.vanished.len();
    partition.advance(fetched, is_waiting);
    if !is_waiting && partition.passed == partition.selected.len() {
        partition.end = partition.position;
    }
    Ok(ControlFlow::Continue(()))
}
