//! Selects what a cluster had at one moment from the runs of its backup.
//!
//! The time of a run is better evidence than a timestamp, which a producer chooses. So timestamps
//! decide only in a file whose records were written around that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::directory::Directory;
use super::format::{Run, SavedGroups, State, TopicKey};
use super::selected::{MomentFile, MomentPartition, MomentTopic};
use super::verify::Depth;
use crate::records::text::{count_of, list_of};
use crate::records::time::format_time;
use crate::registry::archive::Archive;
use crate::registry::serdes::RecordPart;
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
}

/// The topics, groups and schemas of one moment.
pub struct Moment {
    /// The selected topics, sorted by name.
    pub topics: Vec<MomentTopic>,
    /// The moment, or the time of the last run if that is earlier.
    pub time_ms: i64,
    /// The texts that [`Backup::run`](super::Backup::run) was given.
    pub definitions: BTreeMap<String, String>,
    pub(super) directory: Directory,
    pub(super) until_ms: Option<i64>,
    pub(super) includes_deleted: bool,
    pub(super) schemas: Archive,
    /// The subjects of the topics that are not selected.
    pub(super) other_subjects: BTreeSet<String>,
}

/// The runs of a backup, divided at a moment.
#[derive(Default)]
struct History {
    before: State,
    /// The first value of each entry after the moment.
    after: State,
    /// The groups of the run that spans the moment.
    spanning_groups: BTreeMap<TopicKey, SavedGroups>,
    files: BTreeMap<TopicKey, Vec<MomentFile>>,
}

impl Moment {
    /// Reads the runs. Call [`Self::verify`] next.
    pub fn load(
        path: &Path,
        params: &MomentParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Moment, ToolError> {
        let directory = Directory::open(path)?;
        let last_ms = directory.manifest.time_ms;
        if last_ms == 0 {
            let message = format!("{} has no complete backup yet", path.display());
            let error = ToolError::new(ToolErrorKind::DamagedBackup, message);
            return Err(error.hint("run 'klog backup' again to complete it"));
        }
        let time_ms = params.until_ms.map_or(last_ms, |until_ms| until_ms.min(last_ms));
        if params.until_ms > Some(last_ms) {
            reporter.warn(&format!("the backup ends at {}, before --until", format_time(last_ms)));
        }

        let mut history = History::read(&directory, time_ms, params.is_selected)?;
        let mut schemas = history.before.schemas.take().unwrap_or_default();
        let mut definitions = std::mem::take(&mut history.after.definitions);
        definitions.append(&mut history.before.definitions);
        // A record may use a schema that was registered after the last run before it.
        if history.files.values().flatten().any(|file| file.until_ms.is_some()) {
            schemas.add_missing(history.after.schemas.take().unwrap_or_default());
        }
        let mut moment = Moment {
            topics: Vec::new(),
            time_ms,
            definitions,
            directory,
            until_ms: params.until_ms,
            includes_deleted: params.includes_deleted,
            schemas,
            other_subjects: BTreeSet::new(),
        };
        moment.select_topics(&mut history, params, reporter)?;
        Ok(moment)
    }

    fn select_topics(
        &mut self,
        history: &mut History,
        params: &MomentParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        let keys = history.before.topics.keys().chain(history.after.topics.keys());
        let keys = Vec::from_iter(BTreeSet::from_iter(keys.cloned()));
        let mut deleted = Vec::new();
        for generations in keys.chunk_by(|one, next| one.name == next.name) {
            let name = generations[0].name.as_str();
            let mut topic = None;
            if (params.is_selected)(name) {
                topic = self.existing_generation(history, generations)?;
            }
            let is_deleted = |topic: &mut MomentTopic| {
                history.before.topics.get(&topic.key).is_some_and(|saved| saved.is_deleted)
            };
            if !params.includes_deleted && !params.exact_names.iter().any(|it| it == name) {
                deleted.extend(topic.take_if(is_deleted).map(|_| name));
            }
            let Some(topic) = topic else {
                self.other_subjects
                    .extend([RecordPart::Key, RecordPart::Value].map(|it| it.subject(name)));
                continue;
            };
            self.report_earlier(history, &topic, generations, reporter);
            self.topics.push(topic);
        }

        for name in history.before.unsaved_topics.iter().flatten() {
            if self.topics.iter().all(|topic| topic.name().as_str() != name) {
                self.other_subjects
                    .extend([RecordPart::Key, RecordPart::Value].map(|it| it.subject(name)));
            }
        }

        let time = format_time(self.time_ms);
        if !deleted.is_empty() {
            reporter.warn(&format!(
                "leaving out the topics that had been deleted by {time}: {}; to restore one, name it \
                 with -t",
                list_of(deleted)
            ));
        }
        let is_missing = |name: &&String| self.topics.iter().all(|it| it.name().as_str() != **name);
        let message = match params.exact_names.iter().find(is_missing) {
            Some(name) => format!("the backup has no topic '{name}' at {time}"),
            None if self.topics.is_empty() => format!("the backup has no matching topic at {time}"),
            None => return Ok(()),
        };
        let hint = "to list its topics, pass only --dry-run and --include-deleted";
        Err(ToolError::new(ToolErrorKind::SourceDeleted, message).hint(hint))
    }

    /// Returns the latest generation that a run before the moment has seen, or that has a record
    /// from before the moment.
    fn existing_generation(
        &self,
        history: &mut History,
        generations: &[TopicKey],
    ) -> Result<Option<MomentTopic>, ToolError> {
        for key in generations.iter().rev() {
            let mut topic = history.take_topic(key, self.includes_deleted);
            if history.before.topics.contains_key(key) {
                return Ok(Some(topic));
            }
            // After a truncation, the new generation repeats old records. The moment is before it.
            let id = &history.after.topics[key].id;
            if generations
                .iter()
                .filter_map(|key| history.before.topics.get(key))
                .any(|it| it.id == *id)
            {
                continue;
            }
            topic.verify(&self.directory.path, Depth::Records, &self.schemas)?;
            if topic.records_count() > 0 {
                return Ok(Some(topic));
            }
        }
        Ok(None)
    }

    /// Says what the backup has of a topic that the restore will lack, or the reverse.
    fn report_earlier(
        &self,
        history: &History,
        topic: &MomentTopic,
        generations: &[TopicKey],
        reporter: &dyn Reporter,
    ) {
        let name = topic.name();
        match topic.behind_since_ms.filter(|ms| *ms < self.time_ms) {
            Some(0) => reporter.warn(&format!("no run has saved topic '{name}' completely")),
            Some(ms) => reporter.warn(&format!(
                "topic '{name}' is saved completely only up to {}",
                format_time(ms)
            )),
            None => {}
        }
        let earlier = generations.iter().rfind(|key| **key < topic.key);
        let earlier = earlier.and_then(|key| history.before.topics.get(key));
        let partitions = earlier.into_iter().flat_map(|saved| &saved.partitions);
        if let Some(ms) = partitions.filter_map(|partition| partition.behind_since_ms).max() {
            reporter.warn(&format!(
                "topic '{name}' was recreated or truncated; to get its earlier records, pass --until {}",
                format_time(ms)
            ));
        }
    }

    /// Reads all files that the moment needs, and fails unless they are intact.
    pub fn verify(&mut self, depth: Depth) -> Result<(), ToolError> {
        // The records show which schemas of other topics they need.
        let needs_ids = self.schemas.subjects().any(|it| self.other_subjects.contains(it));
        let depth = if needs_ids { Depth::Records } else { depth };
        for topic in &mut self.topics {
            topic.verify(&self.directory.path, depth, &self.schemas)?;
        }
        Ok(())
    }

    /// Reports the saved records that are not selected because the cluster had deleted them.
    pub fn report_deleted_records(&self, reporter: &dyn Reporter) {
        let count = |topic: &MomentTopic| topic.contents().map(|it| it.deleted_count).sum::<u64>();
        let topics = Vec::from_iter(self.topics.iter().filter(|topic| count(topic) > 0));
        if !topics.is_empty() {
            reporter.warn(&format!(
                "leaving out {} that retention or a trim had deleted by {} in {}; to get them, \
                 restore with --include-deleted or an earlier --until, and a new --prefix",
                count_of(topics.iter().copied().map(count).sum(), "record"),
                format_time(self.time_ms),
                list_of(topics.iter().map(|topic| topic.name()))
            ));
        }
    }
}

impl History {
    fn read(
        directory: &Directory,
        time_ms: i64,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<History, ToolError> {
        let mut history = History::default();
        let mut changes = State::default();
        let mut files = Vec::new();
        directory.for_each_run(&mut |mut run: Run| {
            changes.apply(std::mem::take(&mut run.changes));
            files.extend(run.files.drain(..).filter(|file| is_selected(file.topic.name.as_str())));
            if run.is_complete {
                run.changes = std::mem::take(&mut changes);
                run.files = std::mem::take(&mut files);
                history.add(run, time_ms);
            }
        })?;
        Ok(history)
    }

    fn add(&mut self, run: Run, time_ms: i64) {
        let is_before = run.time_ms <= time_ms;
        for saved in run.files.into_iter().filter(|file| is_before || file.since_ms < time_ms) {
            let files = self.files.entry(saved.topic.clone()).or_default();
            files.push(MomentFile { saved, until_ms: (!is_before).then_some(time_ms) });
        }
        if is_before {
            return self.before.apply(run.changes);
        }
        if run.since_ms < time_ms {
            self.spanning_groups.clone_from(&run.changes.groups);
        }
        let earlier = std::mem::replace(&mut self.after, run.changes);
        self.after.apply(earlier);
    }

    fn take_topic(&mut self, key: &TopicKey, includes_deleted: bool) -> MomentTopic {
        let before = self.before.topics.get(key);
        let after = self.after.topics.get(key);
        let saved = before.or(after).expect("the key is from one of them");
        let mut partitions = Vec::new();
        partitions.resize_with(saved.partitions.len(), MomentPartition::default);
        if let Some(before) = before
            && !includes_deleted
        {
            for (partition, saved) in partitions.iter_mut().zip(&before.partitions) {
                partition.start = saved.log_start;
            }
        }

        let files = self.files.remove(key).unwrap_or_default();
        let is_cut = files.iter().any(|file| file.until_ms.is_some());
        for file in files {
            let index = file.saved.partition as usize;
            if index >= partitions.len() {
                let count = after.map_or(0, |after| after.partitions.len()).max(index + 1);
                partitions.resize_with(count, MomentPartition::default);
            }
            partitions[index].files.push(file);
        }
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
