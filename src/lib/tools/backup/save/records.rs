//! Saves the new batches of each partition.
//!
//! Compaction keeps a tombstone for `delete.retention.ms`. A partition with removed offsets that was
//! last read longer ago than that may have lost one, and with it the deletion of a saved key. Then it
//! is saved afresh, as a new series. So is one that has lost a saved key within that time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::Saver;
use crate::client::{Cluster, Consumer, Fetched, Position};
use crate::protocol::records::BatchView;
use crate::records::time::now_ms;
use crate::tools::admin::topic_config::CLEANUP_POLICY;
use crate::tools::backup::format::{State, offset};
use crate::tools::backup::segment::SeriesKey;
use crate::tools::read::source::{POLL_TIMEOUT, Source, SourceEvent};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

const DELETE_RETENTION: &str = "delete.retention.ms";
/// How often one run saves a partition afresh.
const RESTARTS_MAX: u32 = 4;
/// A long run commits at this interval, so that the next one need not repeat it after a kill.
const COMMIT_INTERVAL: Duration = Duration::from_secs(30);

impl Saver<'_, '_> {
    /// Fails with [`ToolErrorKind::Cancelled`] at a point where the run can be committed.
    pub(super) fn save_records(
        &mut self,
        cluster: &Cluster,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(), ToolError> {
        let mut tps = Vec::from_iter(self.ends.keys().cloned());
        for tp in &tps {
            if self.partition(tp).end == 0 {
                self.fresh.insert(tp.clone(), 0);
            }
        }
        let mut counts = BTreeMap::new();
        let mut caught_up = Vec::new();
        for restarts_count in 0.. {
            let read = self.read(&tps, cluster, on_progress)?;
            self.check_gaps(&read)?;
            tps.clear();
            for tp in read {
                // Compaction only removes records, so two reads with as many have found the same.
                if let Some(count) = self.fresh.get(&tp).copied()
                    && counts.insert(tp.clone(), count) == Some(count)
                {
                    self.partition(&tp).may_lack_tombstones = false;
                }
                if self.needs_restart(&tp, restarts_count) {
                    self.restart(&tp);
                    tps.push(tp);
                } else {
                    caught_up.push(tp);
                }
            }
            if tps.is_empty() {
                break;
            }
        }

        for tp in caught_up {
            let is_held_back = self.held_back.contains(&tp);
            let saved = self.partition(&tp);
            saved.unread_since_ms = None;
            saved.is_partial = false;
            if !is_held_back {
                saved.behind_since_ms = None;
            }
        }
        Ok(())
    }

    /// Returns the partitions that it has read up to their ends.
    fn read(
        &mut self,
        tps: &[TopicPartition],
        cluster: &Cluster,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<Vec<TopicPartition>, ToolError> {
        let from = self.backup.from;
        let mut partitions = Vec::new();
        for tp in tps.iter().cloned() {
            let Some(end) = self.ends.get(&tp).copied() else { continue };
            let saved = self.partition(&tp).clone();
            self.skip(&tp, offset(saved.end)..offset(saved.log_start));
            let start = offset(self.partition(&tp).end);
            if start < end {
                partitions.push((tp, Position::At(start), Some(end)));
            }
        }
        let mut source =
            Source::new(from.enter(|| Consumer::new(from.client)), self.backup.reporter);
        from.wait(source.add(&partitions, cluster))?;

        let mut committed_at = Instant::now();
        while !source.is_done() {
            self.check_cancellation()?;
            match from.wait(source.next(POLL_TIMEOUT))? {
                Some(SourceEvent::Records { fetched, end }) => {
                    self.on_records(&mut source, &fetched, end)?
                }
                Some(SourceEvent::Failed { tp, error, was_finished: false }) => {
                    self.give_up(&tp, error)
                }
                // The records that follow a gap show it too, and an end that is not reached shows a
                // truncation.
                Some(_) | None => {}
            }
            on_progress(self.summary.records);
            if committed_at.elapsed() >= COMMIT_INTERVAL {
                self.commit(false)?;
                committed_at = Instant::now();
            }
        }

        let mut read = Vec::new();
        for tp in tps {
            let Some(end) = self.ends.get(tp).copied() else { continue };
            if self.partition(tp).end < end.get() {
                let message = format!("cannot save {tp} up to offset {end}: its log has changed");
                let error = ToolError::new(ToolErrorKind::SourceTruncated, message);
                self.summary.errors.push(error.hint("run the same command again"));
            } else {
                read.push(tp.clone());
            }
        }
        Ok(read)
    }

    /// Returns whether a partition is to be saved afresh, and says why.
    fn needs_restart(&mut self, tp: &TopicPartition, restarts_count: u32) -> bool {
        let key = self.series_key(tp);
        let log_start = self.partition(tp).log_start;
        if let Some((_, problem)) = self.backup.missing.get(&key).filter(|it| it.0 > log_start) {
            let message = format!("{problem}; {tp} is saved afresh");
            let error = ToolError::new(ToolErrorKind::DamagedBackup, message);
            self.summary.errors.push(error.hint("only the moments before this run need that file"));
            return true;
        }
        if !self.partition(tp).may_lack_tombstones {
            return false;
        }
        if restarts_count == RESTARTS_MAX {
            let message =
                format!("{tp} may keep deleted keys: compaction removes tombstones during a read");
            let error = ToolError::new(ToolErrorKind::SourceGap, message);
            self.summary.errors.push(error.hint(format!("raise its {DELETE_RETENTION}")));
            return false;
        }
        if restarts_count == 0 && !self.fresh.contains_key(tp) {
            self.backup.reporter.info(&format!(
                "saving {tp} afresh: compaction may have removed a tombstone before it was saved"
            ));
        }
        true
    }

    /// Starts a new series. The earlier moments keep the old one.
    fn restart(&mut self, tp: &TopicPartition) {
        let (records_count, bytes_len) = self.added.remove(tp).unwrap_or_default();
        self.summary.records -= records_count;
        self.summary.bytes -= bytes_len;
        self.fresh.insert(tp.clone(), 0);
        let saved = self.partition(tp);
        saved.series = now_ms().max(saved.series + 1);
        saved.end = saved.log_start;
        saved.epoch = None;
        saved.open.clear();
        saved.may_lack_tombstones = false;
        saved.has_unchecked_gap = false;
        saved.is_partial = true;
    }

    fn on_records(
        &mut self,
        source: &mut Source<'_>,
        fetched: &Fetched,
        mut end: Offset,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        // The next run finds the truncation, and starts a new generation.
        if fetched.rewound().is_some() {
            source.remove(&[tp.clone()].into());
            return Ok(());
        }
        if let Some(skipped) = fetched.skipped() {
            let saved = self.partition(tp);
            saved.log_start = skipped.end.get();
            let start = offset(saved.end);
            self.skip(tp, start..skipped.end);
            return Ok(());
        }

        self.sample_schema_ids(fetched, end)?;
        let fetched = fetched.with_markers();
        let mut batches = Vec::new();
        let open = &mut self.partition(tp).open;
        for batch in fetched.stored_batches() {
            let batch = batch?;
            if batch.offsets().start >= end {
                break;
            }
            // A batch is never split between two pieces.
            end = end.max(batch.offsets().end);
            let header = *batch.view().header();
            if header.attributes.is_control() {
                // Only a transaction with saved records needs its marker.
                if open.remove(&header.producer_id).is_some() {
                    batches.push(batch.view());
                }
            } else if header.records_count > 0 {
                if header.attributes.is_transactional() {
                    open.entry(header.producer_id).or_insert(header.base_offset);
                }
                batches.push(batch.view());
            }
        }
        if let Some(intact_end) = fetched.intact_end(end) {
            let intact_count = batches.partition_point(|it| it.header().base_offset < intact_end);
            self.note_time(tp, &batches[..intact_count]);
            self.on_removed(tp);
            if !self.fresh.contains_key(tp) {
                self.partition(tp).has_unchecked_gap = true;
            }
        }
        self.note_time(tp, &batches);
        self.append(tp, &batches)?;
        let saved = self.partition(tp);
        saved.end = end.get();
        saved.epoch = source.epoch_before(tp, end).map(|epoch| epoch.get());
        Ok(())
    }

    fn append(&mut self, tp: &TopicPartition, batches: &[BatchView<'_>]) -> Result<(), ToolError> {
        let key = self.series_key(tp);
        let saved = self.partition(tp);
        let since_ms = saved.behind_since_ms;
        let start = saved.end;
        let records_count = self.segments.append((&key, since_ms), start, batches)?;
        let bytes_len: u64 = batches.iter().map(|batch| batch.bytes().len() as u64).sum();
        if let Some(count) = self.fresh.get_mut(tp) {
            *count += records_count;
        }
        let added = self.added.entry(tp.clone()).or_default();
        added.0 += records_count;
        added.1 += bytes_len;
        self.summary.records += records_count;
        self.summary.bytes += bytes_len;
        if let Some(status) = self.backup.reporter.status() {
            for metric in [&status.records_in, &status.records_out] {
                metric.add(records_count);
            }
            for metric in [&status.bytes_in, &status.bytes_out] {
                metric.add(bytes_len);
            }
        }
        Ok(())
    }

    fn note_time(&mut self, tp: &TopicPartition, batches: &[BatchView<'_>]) {
        if let Some(last) = batches.last() {
            self.last_times_ms.insert(tp.clone(), last.header().max_timestamp);
        }
    }

    /// Notes what follows from offsets that the cluster has removed before they were saved.
    fn on_removed(&mut self, tp: &TopicPartition) {
        let is_fresh = self.fresh.contains_key(tp);
        let run_ms = self.time_ms;
        let saved = self.partition(tp);
        let unread_since_ms = saved.unread_since_ms.unwrap_or(0);
        let read_ms = saved.series.max(if is_fresh { run_ms } else { unread_since_ms });
        let is_repeated = is_fresh && saved.is_partial;

        // The removed records were written after the batch before them.
        let previous_ms = self.last_times_ms.get(tp).filter(|ms| **ms <= run_ms);
        let exact_ms = previous_ms.map_or(0, |ms| ms.saturating_sub(1)).max(unread_since_ms);
        if !is_repeated && !is_repartition(tp) {
            let known_ms = self.gaps.entry(self.keys[&tp.topic].clone()).or_insert(exact_ms);
            *known_ms = exact_ms.min(*known_ms);
        }

        // The configs may have changed at any time since the last run.
        let key = &self.keys[&tp.topic];
        let may_have_lost = |state: &State| {
            let Some(configs) = state.configs.get(key) else { return false };
            let kept_ms: Option<i64> = configs.get(DELETE_RETENTION).and_then(|it| it.parse().ok());
            configs.get(CLEANUP_POLICY).is_none_or(|policy| policy.contains("compact"))
                && kept_ms.is_none_or(|kept_ms| now_ms() - read_ms >= kept_ms)
        };
        let is_unknown = !self.state.configs.contains_key(key);
        if is_unknown || may_have_lost(&self.state) || may_have_lost(&self.committed) {
            self.partition(tp).may_lack_tombstones = true;
        }
    }

    /// Moves past offsets that the cluster has deleted.
    fn skip(&mut self, tp: &TopicPartition, Range { start, end }: Range<Offset>) {
        if start >= end {
            return;
        }
        let is_first = self.loose_starts.contains(tp) && !self.last_times_ms.contains_key(tp);
        // Compaction alone loses no value.
        let is_harmless = self.config(tp, CLEANUP_POLICY) == Some("compact") || is_repartition(tp);
        self.on_removed(tp);
        let is_unsaved = self.fresh.get(tp) == Some(&0);
        let saved = self.partition(tp);
        saved.end = end.get();
        saved.epoch = None;
        saved.open.clear();
        // No saved key can outlive its deletion.
        saved.may_lack_tombstones &= !is_unsaved;
        if !is_first && !is_harmless {
            saved.lost_end = end.get();
            let last = end.get() - 1;
            let loss =
                format!("{tp}: offsets {start} to {last} were deleted before they were saved");
            self.losses.push(loss);
        }
    }

    pub(super) fn series_key(&mut self, tp: &TopicPartition) -> SeriesKey {
        SeriesKey {
            topic: self.keys[&tp.topic].clone(),
            partition: tp.partition.get().unsigned_abs(),
            series: self.partition(tp).series,
        }
    }

    fn config(&self, tp: &TopicPartition, name: &str) -> Option<&str> {
        self.state.configs.get(&self.keys[&tp.topic])?.get(name)
    }
}

/// Kafka Streams trims what it has processed of such a topic.
fn is_repartition(tp: &TopicPartition) -> bool {
    tp.topic.as_str().ends_with("-repartition")
}
