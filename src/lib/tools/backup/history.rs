//! Divides the runs of a backup at a moment.
//!
//! The backup ends with the last complete run whose files are all there, because an interrupted
//! upload leaves the runs after it without some. What is missing before such a run is damage.

use std::collections::BTreeMap;

use super::directory::{BrokenRun, Directory};
use super::format::{PartitionOffsets, Piece, Run, SavedGroups, SavedTopic, State, TopicKey};
use super::segment::{DataFiles, SeriesKey};
use super::selected::{MomentPartition, MomentTopic};
use crate::records::time::format_time;
use crate::tools::{Reporter, ToolError, ToolErrorKind};

/// What to select from a backup.
pub struct MomentParams<'a> {
    /// The moment. The default is that of the last run.
    pub until_ms: Option<i64>,
    /// Selects topics by name.
    pub is_selected: &'a dyn Fn(&str) -> bool,
    /// The topics that must be there, even if the cluster had deleted them.
    pub exact_names: &'a [String],
    /// Whether to select the topics and records that the cluster had deleted by then.
    pub includes_deleted: bool,
    /// Whether to take what the backup has, even if that is not the state of the moment.
    pub allows_loss: bool,
}

/// The runs of a backup, divided at a moment.
#[derive(Default)]
pub(super) struct History {
    /// The time of the last run that counts.
    pub last_ms: i64,
    pub before: State,
    /// The first value of each entry after the moment.
    pub after: State,
    pub files: DataFiles,
    /// Whether a selected piece was saved after the moment.
    pub is_cut: bool,
    until_ms: Option<i64>,
    expired_ends: PartitionOffsets,
    /// The topics of the last run.
    latest: BTreeMap<TopicKey, SavedTopic>,
    /// The groups of the run that spans the moment.
    spanning_groups: BTreeMap<TopicKey, SavedGroups>,
    /// The latest exact moment of each topic that lost records which the moment may have had.
    gaps: BTreeMap<TopicKey, i64>,
    series: BTreeMap<SeriesKey, Series>,
}

#[derive(Default)]
struct Series {
    pieces: Vec<Piece>,
    /// The number of pieces that were saved before the moment.
    before_count: usize,
}

impl History {
    pub fn read(
        directory: &Directory,
        params: &MomentParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<History, ToolError> {
        let until_ms = params.until_ms.unwrap_or(i64::MAX);
        let mut history = History { until_ms: params.until_ms, ..History::default() };
        history.files.root.clone_from(&directory.path);
        let base = find_base(directory, until_ms)?;
        // The runs after the last one that counts, and the first among them that cannot be read.
        let mut pending = Vec::new();
        let mut broken: Option<BrokenRun> = None;
        let mut has_files = true;
        for run in directory.runs(base) {
            let run = match run {
                Ok(run) => run,
                Err(_) if history.last_ms >= until_ms => return Ok(history),
                Err(run) => {
                    broken.get_or_insert(run);
                    continue;
                }
            };
            if run.number == base {
                require_kept(&run, until_ms)?;
                history.expired_ends.clone_from(&run.expired_ends);
            }
            has_files &= run.data.iter().all(|file| directory.check_size(file).is_ok());
            let is_complete = run.is_complete;
            pending.push(run);
            if is_complete && std::mem::replace(&mut has_files, true) {
                if let Some(broken) = broken.take() {
                    history.skip(broken.error, params, reporter)?;
                }
                history.add_all(&mut pending, params.is_selected);
            }
        }

        let is_whole = broken.is_none() && !pending.iter().any(|run| run.is_complete);
        if let Some(broken) = broken.filter(|broken| !broken.is_cut || history.last_ms == 0) {
            history.skip(broken.error, params, reporter)?;
        }
        // With no run to fall back on, the verification names what is missing.
        if history.last_ms == 0 {
            history.add_all(&mut pending, params.is_selected);
        }
        if until_ms > directory.manifest.time_ms && directory.has_later_runs()? {
            reporter.warn(&format!(
                "leaving out the runs after {}: the manifest is older than they are, as during a \
                 run or an upload",
                format_time(directory.manifest.time_ms)
            ));
        }
        if is_whole {
            history.last_ms = directory.manifest.time_ms;
        } else if history.last_ms < directory.manifest.time_ms.min(until_ms) {
            reporter.warn(&format!(
                "files of the last runs are missing, as after an interrupted upload; the backup \
                 ends with the run of {}",
                format_time(history.last_ms)
            ));
        }
        Ok(history)
    }

    /// Fails unless the user accepts the loss of a run.
    fn skip(
        &self,
        error: ToolError,
        params: &MomentParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        if params.allows_loss {
            reporter.warn(&format!("{}; leaving out that run", error.message));
            return Ok(());
        }
        if self.last_ms == 0 {
            return Err(error);
        }
        Err(error.hint(format!(
            "copy that file again; or restore the runs before it with --until {}, or all others \
             with --allow-loss",
            format_time(self.last_ms)
        )))
    }

    /// An incomplete run counts as part of the next complete one.
    fn add_all(&mut self, runs: &mut Vec<Run>, is_selected: &dyn Fn(&str) -> bool) {
        let until_ms = self.until_ms.unwrap_or(i64::MAX);
        for runs in runs.split_inclusive_mut(|run| run.is_complete) {
            let Some(last) = runs.last().filter(|run| run.is_complete) else { break };
            let is_before = last.time_ms <= until_ms;
            let is_spanning = !is_before && last.since_ms < until_ms;
            self.last_ms = last.time_ms;
            let mut changes = State::default();
            for run in runs {
                changes.apply(std::mem::take(&mut run.changes));
                self.add_pieces(run, is_before, is_selected);
            }
            if is_spanning {
                self.spanning_groups.clone_from(&changes.groups);
            }
            self.add_changes(changes, is_before);
        }
        runs.clear();
    }

    fn add_pieces(&mut self, run: &mut Run, is_before: bool, is_selected: &dyn Fn(&str) -> bool) {
        let until_ms = self.until_ms.unwrap_or(i64::MAX);
        for (key, exact_ms) in &run.gaps {
            if !is_before && *exact_ms < until_ms {
                let known_ms = self.gaps.entry(key.clone()).or_insert(*exact_ms);
                *known_ms = (*exact_ms).min(*known_ms);
            }
        }
        for (key, mut saved) in self.files.add(run) {
            let is_later = !is_before && saved.since_ms.unwrap_or(run.since_ms) >= until_ms;
            if is_later || !is_selected(key.topic.name.as_str()) {
                continue;
            }
            let series = self.series.entry(key).or_default();
            if is_before {
                series.before_count += saved.pieces.len();
            } else {
                // They have the timestamps of the values that they delete.
                saved.pieces.retain(|piece| !self.files.of(piece).has_tombstones());
                self.is_cut = true;
            }
            // Doubling would waste much of the memory of a restore.
            if series.pieces.capacity() - series.pieces.len() < saved.pieces.len() {
                series.pieces.reserve_exact(saved.pieces.len().max(series.pieces.len() / 16));
            }
            series.pieces.extend(saved.pieces);
        }
    }

    fn add_changes(&mut self, mut changes: State, is_before: bool) {
        if self.until_ms.is_some() {
            self.latest.extend(changes.topics.clone());
        }
        if is_before {
            return self.before.apply(changes);
        }
        if self.after.schemas.is_some() {
            changes.schema_changes.clear();
        } else if changes.schemas.is_none() && !changes.schema_changes.is_empty() {
            changes.schemas.clone_from(&self.before.schemas);
        }
        let earlier = std::mem::take(&mut self.after);
        self.after.apply(changes);
        self.after.apply(earlier);
    }

    /// Returns the latest exact moment of a topic, if the selected one may lack records. It is 0 if
    /// there is none.
    pub fn exact_before(&self, key: &TopicKey) -> Option<i64> {
        let before = self.before.topics.get(key);
        let partial = before.iter().flat_map(|it| &it.partitions).filter(|it| it.is_partial);
        let mut times = Vec::from_iter(partial.filter_map(|it| it.unread_since_ms));
        // The user has asked for the last records of a topic that was deleted by then.
        if let Some(until_ms) = self.until_ms
            && !before.is_some_and(|topic| topic.is_deleted)
        {
            let latest = self.latest.get(key).into_iter().flat_map(|topic| &topic.partitions);
            times.extend(latest.filter_map(|it| it.unread_since_ms).filter(|ms| *ms < until_ms));
            times.extend(self.gaps.get(key));
        }
        times.into_iter().min()
    }

    pub fn take_topic(&mut self, key: &TopicKey, includes_deleted: bool) -> MomentTopic {
        let series_key = |partition, series| SeriesKey { topic: key.clone(), partition, series };
        let keys = self.series.range(series_key(0, 0)..=series_key(u32::MAX, i64::MAX));
        let keys = Vec::from_iter(keys.map(|(key, _)| key.clone()));
        let before = self.before.topics.get(key);
        let after = self.after.topics.get(key);
        let saved = before.or(after).expect("the key is from one of them");
        let mut count = saved.partitions.len();
        if let Some(last) = keys.last().filter(|last| last.partition as usize >= count) {
            count = after.map_or(0, |it| it.partitions.len()).max(last.partition as usize + 1);
        }

        let mut partitions = Vec::new();
        for index in (0..).take(count) {
            let known = self.before.partition(key, index);
            let first = keys.get(keys.partition_point(|key| key.partition < index));
            let first = first.filter(|key| key.partition == index).map(|key| key.series);
            let series = known.map(|known| known.series).or(first).unwrap_or(0);
            let Series { pieces, before_count } =
                self.series.remove(&series_key(index, series)).unwrap_or_default();
            let known = known.cloned().unwrap_or_default();
            let expired_end = self.expired_ends.get(key).and_then(|ends| ends.get(&index));
            let cut_ms = self.until_ms.filter(|_| before_count < pieces.len());
            partitions.push(MomentPartition {
                tp: key.tp(index),
                series,
                start: if includes_deleted { 0 } else { known.log_start },
                end: pieces.last().map_or(0, |piece| piece.end).max(known.end),
                log_start: known.log_start,
                expired_end: expired_end.copied().unwrap_or(0),
                lost_end: known.lost_end,
                written_end: 0,
                skips_written: false,
                pieces,
                cut: cut_ms.map(|ms| (before_count, ms)),
                // Without a moment, the records must stay the first ones of those of later runs.
                open: if self.until_ms.is_some() { known.open } else { BTreeMap::new() },
                uncommitted: BTreeMap::new(),
                contents: None,
            });
        }
        let is_cut = partitions.iter().any(|partition| partition.cut.is_some());
        let behind = saved.partitions.iter().filter_map(|partition| partition.behind_since_ms);
        let configs = self.before.configs.get(key).or(self.after.configs.get(key));
        MomentTopic {
            key: key.clone(),
            replicas: saved.replicas,
            configs: configs.cloned().unwrap_or_default(),
            behind_since_ms: if saved.is_deleted || is_cut { None } else { behind.min() },
            groups: self.groups_of(key),
            lacks_schemas: saved.lacks_schemas
                || (is_cut && after.is_some_and(|it| it.lacks_schemas)),
            partitions,
        }
    }

    /// Returns offsets that no group had passed at the moment. A group may have been reset since the
    /// run before, and a new group may have been anywhere.
    fn groups_of(&self, key: &TopicKey) -> SavedGroups {
        let before = self.before.groups.get(key);
        let after = if before.is_some() { &self.spanning_groups } else { &self.after.groups };
        let mut groups = before.cloned().unwrap_or_default();
        for (name, later) in after.get(key).into_iter().flatten() {
            let group = groups.entry(name.clone()).or_default();
            group.is_share = later.is_share;
            if group.configs.is_none() {
                group.configs.clone_from(&later.configs);
            }
            for (partition, later) in &later.offsets {
                let earlier = group.offsets.entry(*partition).or_default();
                if later.0 < earlier.0 {
                    earlier.clone_from(later);
                }
            }
        }
        groups
    }
}

/// Returns the latest base that serves the moment. A copy may still have earlier ones.
fn find_base(directory: &Directory, until_ms: i64) -> Result<u64, ToolError> {
    let mut bases = directory.bases()?;
    let oldest = bases.pop().unwrap_or(0);
    for base in bases {
        if let Some(Ok(run)) = directory.runs(base).next()
            && run.time_ms <= until_ms
            && run.data.iter().all(|file| directory.check_size(file).is_ok())
        {
            return Ok(base);
        }
    }
    Ok(oldest)
}

fn require_kept(base: &Run, until_ms: i64) -> Result<(), ToolError> {
    if base.time_ms <= until_ms {
        return Ok(());
    }
    let oldest = format_time(base.time_ms);
    let message = format!("that moment has expired: the backup starts at {oldest}");
    Err(ToolError::new(ToolErrorKind::SourceGap, message).hint(format!("pass --until {oldest}")))
}
