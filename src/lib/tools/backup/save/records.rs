//! Saves the new batches of each partition, and replaces the tombstones that it has missed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::{Backup, Saver};
use crate::client::{Cluster, Consumer, Fetched, Position};
use crate::protocol::records::BatchView;
use crate::records::text::count_of;
use crate::tools::admin::topic_config::CLEANUP_POLICY;
use crate::tools::backup::deletions::KeyComparison;
use crate::tools::backup::format::{FileKind, SavedFile, offset};
use crate::tools::backup::segment::SegmentWriter;
use crate::tools::read::source::{POLL_TIMEOUT, Source, SourceEvent};
use crate::tools::{CancellationToken, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// A long run commits at this interval, so that the next one need not repeat it after a kill.
const COMMIT_INTERVAL: Duration = Duration::from_secs(30);

impl Saver<'_, '_> {
    /// Fails with [`ToolErrorKind::Cancelled`] at a point where the run can be committed.
    pub(super) fn save_records(
        &mut self,
        cluster: &Cluster,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(), ToolError> {
        let from = self.backup.from;
        let mut partitions = Vec::new();
        for (tp, end) in self.ends.clone() {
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
            if self.cancellation.is_some_and(CancellationToken::is_cancelled) {
                return Err(ToolError::new(ToolErrorKind::Cancelled, "interrupted"));
            }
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

        for (tp, end) in self.ends.clone() {
            if self.partition(&tp).end < end.get() {
                let message = format!("cannot save {tp} up to offset {end}: its log has changed");
                let error = ToolError::new(ToolErrorKind::SourceTruncated, message);
                self.summary.errors.push(error.hint("run the same command again"));
                self.held_back.remove(&tp);
            } else if !self.held_back.contains(&tp) {
                self.caught_up.push(tp);
            }
        }
        Ok(())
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
        let mut batches = Vec::new();
        for batch in fetched.stored_batches() {
            let batch = batch?;
            if batch.offsets().start >= end {
                break;
            }
            // A batch is never split between two files.
            end = end.max(batch.offsets().end);
            batches.extend(Some(batch.view()).filter(|batch| batch.header().records_count > 0));
        }
        self.append(tp, &batches, end)?;
        let has_holes = self.may_be_compacted(tp) && fetched.has_removed_before(end);
        let saved = self.partition(tp);
        saved.end = end.get();
        saved.epoch = source.epoch_before(tp, end).map(|epoch| epoch.get());
        saved.may_lack_tombstones |= has_holes;
        Ok(())
    }

    fn append(
        &mut self,
        tp: &TopicPartition,
        batches: &[BatchView<'_>],
        end: Offset,
    ) -> Result<(), ToolError> {
        let Some(first) = batches.first() else { return Ok(()) };
        if !self.files.contains_key(tp) {
            let writer = self.new_file(tp, FileKind::Records, first.header().base_offset)?;
            self.files.insert(tp.clone(), writer);
        }
        let writer = self.files.get_mut(tp).expect("it was inserted");
        let SavedFile { records_count, bytes_len, .. } = writer.saved;
        writer.append(batches)?;
        writer.saved.end = end.get();
        let records_count = writer.saved.records_count - records_count;
        let bytes_len = writer.saved.bytes_len - bytes_len;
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

    fn new_file(
        &mut self,
        tp: &TopicPartition,
        kind: FileKind,
        base: i64,
    ) -> Result<SegmentWriter, ToolError> {
        let partition = self.partition(tp).clone();
        let saved = SavedFile {
            topic: self.keys[&tp.topic].clone(),
            partition: tp.partition.get().unsigned_abs(),
            kind,
            base,
            start: if kind == FileKind::Records { partition.end } else { 0 },
            end: partition.end,
            since_ms: partition.behind_since_ms.unwrap_or_default(),
            records_count: 0,
            bytes_len: 0,
            checksum: String::new(),
        };
        let number = self.files.len() + self.tombstones.len();
        Ok(SegmentWriter::new(saved, self.backup.writer.partial_path(number.to_string())?))
    }

    /// Moves past offsets that the cluster has deleted.
    fn skip(&mut self, tp: &TopicPartition, Range { start, end }: Range<Offset>) {
        if start >= end {
            return;
        }
        let is_first = self.loose_starts.contains(tp) && !self.files.contains_key(tp);
        // Compaction alone loses no value, and Kafka Streams trims what it has processed.
        let is_harmless = self.config(tp, CLEANUP_POLICY) == Some("compact")
            || tp.topic.as_str().ends_with("-repartition");
        let has_holes = !is_first && self.may_be_compacted(tp);
        let saved = self.partition(tp);
        saved.end = end.get();
        saved.epoch = None;
        saved.may_lack_tombstones |= has_holes;
        if !is_first && !is_harmless {
            let last = end.get() - 1;
            let loss =
                format!("{tp}: offsets {start} to {last} were deleted before they were saved");
            self.losses.push(loss);
        }
    }

    /// Compares the keys of the partitions that may lack tombstones, and ends the run's work.
    pub(super) fn save_tombstones(&mut self) -> Result<(), ToolError> {
        let mut suspects = BTreeMap::new();
        for tp in self.caught_up.iter().chain(&self.held_back).cloned().collect::<Vec<_>>() {
            // A tombstone stays for this long after compaction has removed the value before it.
            let kept_ms = self.config(&tp, "delete.retention.ms").and_then(|ms| ms.parse().ok());
            let is_quick = self.started.elapsed().as_millis() < kept_ms.unwrap_or(0);
            if is_quick && self.loose_starts.contains(&tp) {
                self.partition(&tp).may_lack_tombstones = false;
            }
            if self.partition(&tp).may_lack_tombstones {
                suspects.insert(tp, Vec::new());
            }
        }
        if !suspects.is_empty() {
            self.commit(false)?;
            self.backup.writer.directory.for_each_run(&mut |run| {
                for file in run
                    .files
                    .into_iter()
                    .filter(|it| self.keys.get(&it.topic.name) == Some(&it.topic))
                {
                    if let Some(files) = suspects.get_mut(&file.topic.tp(file.partition)) {
                        files.push(file);
                    }
                }
            })?;
        }
        for (tp, files) in suspects {
            self.compare_keys(&tp, &files)?;
        }
        for tp in std::mem::take(&mut self.caught_up) {
            self.partition(&tp).behind_since_ms = None;
        }
        Ok(())
    }

    fn compare_keys(&mut self, tp: &TopicPartition, files: &[SavedFile]) -> Result<(), ToolError> {
        let root = self.backup.writer.directory.path.clone();
        let Backup { from, reporter, .. } = *self.backup;
        let cancellation = self.cancellation;
        let comparison = KeyComparison { from, tp, root: &root, files, cancellation, reporter };
        for pass in 0..comparison.passes_count() {
            let (keys, log_start) = comparison.find(pass)?;
            if keys.is_empty() {
                continue;
            }
            // The number makes the name unique, also after an interrupted comparison.
            let number = i64::try_from(files.len() + self.tombstones.len()).unwrap_or(i64::MAX);
            let mut writer = self.new_file(tp, FileKind::Tombstones, number)?;
            let written = comparison.for_each_tombstone(&keys, &mut |batch| {
                writer.append(&[BatchView::first(batch).expect("the batch is complete")])
            });
            if writer.saved.records_count > 0 {
                self.tombstones.push(writer);
            }
            written?;
            let count = keys.count_from(log_start);
            if count > 0 {
                self.losses.push(format!(
                    "{tp}: compaction removed the tombstones of {} before they were saved; the \
                     backup has new tombstones for them",
                    count_of(count, "key")
                ));
            }
        }
        self.partition(tp).may_lack_tombstones = false;
        Ok(())
    }

    fn may_be_compacted(&self, tp: &TopicPartition) -> bool {
        self.config(tp, CLEANUP_POLICY).is_none_or(|policy| policy.contains("compact"))
    }

    fn config(&self, tp: &TopicPartition, name: &str) -> Option<&str> {
        self.state.configs.get(&self.keys[&tp.topic])?.get(name)
    }
}
