//! Selects what a cluster had at one moment from the runs of its backup.
//!
//! The time of a run is better evidence than a timestamp, which a producer chooses. So timestamps
//! decide only in a piece whose records were written around that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::directory::Directory;
use super::format::TopicKey;
use super::history::{History, MomentParams};
use super::segment::DataFiles;
use super::selected::MomentTopic;
use super::verify::Depth;
use crate::records::text::{count_of, list_of};
use crate::records::time::format_time;
use crate::registry::archive::Archive;
use crate::registry::serdes::RecordPart;
use crate::tools::{Reporter, ToolError, ToolErrorKind};

/// The topics, groups and schemas of one moment.
pub struct Moment {
    /// The selected topics, sorted by name.
    pub topics: Vec<MomentTopic>,
    /// The moment, or the time of the last run if that is earlier.
    pub time_ms: i64,
    /// The texts that [`Backup::run`](super::Backup::run) was given.
    pub definitions: BTreeMap<String, String>,
    /// Whether the topics may lack records of that moment.
    pub allows_loss: bool,
    pub(super) directory: Directory,
    pub(super) files: DataFiles,
    pub(super) until_ms: Option<i64>,
    pub(super) includes_deleted: bool,
    pub(super) schemas: Archive,
    /// The subjects of the topics that are not selected.
    pub(super) other_subjects: BTreeSet<String>,
    /// Whether every run has named its topics.
    pub(super) names_topics: bool,
}

impl Moment {
    /// Reads the runs. Call [`Self::verify`] next.
    pub fn load(
        path: &Path,
        params: &MomentParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Moment, ToolError> {
        let (directory, damage) = Directory::open_or_recover(path)?;
        if let Some(error) = damage {
            if !params.allows_loss {
                return Err(error.hint(
                    "copy that file again, or restore the runs that are there with --allow-loss",
                ));
            }
            reporter.warn(&format!("{}; using the runs that are there", error.message));
        }
        let mut history = History::read(&directory, params, reporter)?;
        let last_ms = history.last_ms;
        if last_ms == 0 {
            let message = format!("{} has no complete backup yet", path.display());
            let error = ToolError::new(ToolErrorKind::DamagedBackup, message);
            return Err(error.hint("run 'klog backup' again to complete it"));
        }
        let time_ms = params.until_ms.map_or(last_ms, |until_ms| until_ms.min(last_ms));
        if params.until_ms > Some(last_ms) {
            let message = format!("the backup ends at {}, before --until", format_time(last_ms));
            accept_loss(message, last_ms, params, reporter)?;
        }

        let mut schemas = history.before.schemas.take().unwrap_or_default();
        let mut definitions = std::mem::take(&mut history.after.definitions);
        definitions.append(&mut history.before.definitions);
        // A record may use a schema that was registered after the last run before it.
        if history.is_cut {
            schemas.add_missing(history.after.schemas.take().unwrap_or_default());
        }
        let mut moment = Moment {
            topics: Vec::new(),
            time_ms,
            definitions,
            directory,
            files: std::mem::take(&mut history.files),
            allows_loss: params.allows_loss,
            until_ms: params.until_ms,
            includes_deleted: params.includes_deleted,
            schemas,
            other_subjects: BTreeSet::new(),
            names_topics: history.before.names_topics.or(history.after.names_topics) == Some(true),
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
        let topics = history.before.topics.iter().chain(&history.after.topics);
        let keys = topics.filter(|(_, topic)| !topic.partitions.is_empty()).map(|(key, _)| key);
        let keys = Vec::from_iter(BTreeSet::from_iter(keys.cloned()));
        let mut deleted = Vec::new();
        let mut inexact = BTreeMap::new();
        for generations in keys.chunk_by(|one, next| one.name == next.name) {
            let name = generations[0].name.as_str();
            let mut topic = None;
            if (params.is_selected)(name) {
                topic = self.existing_generation(history, generations)?;
                // A topic without a record from before the moment may have lost them all.
                let key = topic.as_ref().map_or(&generations[0], |topic| &topic.key);
                inexact.extend(history.exact_before(key).map(|ms| (name, ms)));
            }
            let is_deleted = |topic: &mut MomentTopic| {
                history.before.topics.get(&topic.key).is_some_and(|saved| saved.is_deleted)
            };
            if !params.includes_deleted && !params.exact_names.iter().any(|it| it == name) {
                deleted.extend(topic.take_if(is_deleted).map(|_| name));
            }
            if deleted.last() == Some(&name) {
                inexact.remove(name);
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
        if let Some(exact_ms) = inexact.values().min() {
            let message = format!(
                "the backup may lack records that {} had at {time}: they were deleted or compacted \
                 before a run saved them, or no run has read them",
                list_of(inexact.keys())
            );
            accept_loss(message, *exact_ms, params, reporter)?;
        }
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
            topic.verify((&self.files, &self.schemas), Depth::Records, self.allows_loss)?;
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
        if let Some(ms) = partitions.filter_map(|partition| partition.unread_since_ms).min()
            && ms > 0
        {
            reporter.warn(&format!(
                "topic '{name}' was recreated or truncated; to get its earlier records, pass --until {}",
                format_time(ms)
            ));
        }
    }

    /// Reads the pieces that the moment needs, and fails unless they are intact.
    pub fn verify(&mut self, depth: Depth) -> Result<(), ToolError> {
        // The records show which schemas of other topics they need.
        let needs_ids = self.schemas.subjects().any(|it| self.other_subjects.contains(it));
        let depth = if needs_ids { Depth::Records } else { depth };
        for topic in &mut self.topics {
            match topic.verify((&self.files, &self.schemas), depth, self.allows_loss) {
                Err(error) if matches!(error.kind, ToolErrorKind::DamagedBackup) => {
                    return Err(error.hint(
                        "copy that file again from an intact copy of the backup, or restore the \
                         rest with --allow-loss",
                    ));
                }
                verified => verified?,
            }
        }
        Ok(())
    }

    /// Reports the saved records that are damaged, or that the cluster had deleted.
    pub fn report_left_out(&self, reporter: &dyn Reporter) {
        for partition in self.topics.iter().flat_map(|topic| &topic.partitions) {
            let mut damaged = partition.contents.iter().flat_map(|it| it.damaged.values());
            if let Some(first) = damaged.next() {
                reporter.warn(&format!("{first}; leaving out what is damaged of {}", partition.tp));
            }
        }
        // A target that an earlier run has fed may have them.
        let count = |topic: &MomentTopic| {
            let new = topic.partitions.iter().filter(|partition| partition.written_end == 0);
            new.flat_map(|partition| &partition.contents).map(|it| it.deleted_count).sum::<u64>()
        };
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

/// Fails unless the user accepts a state that may not be that of the moment.
fn accept_loss(
    message: String,
    exact_ms: i64,
    params: &MomentParams<'_>,
    reporter: &dyn Reporter,
) -> Result<(), ToolError> {
    if params.allows_loss {
        reporter.warn(&message);
        return Ok(());
    }
    let hint = if exact_ms == 0 {
        "no earlier moment is exact; to restore what the backup has, pass --allow-loss".to_owned()
    } else {
        format!(
            "restore the latest exact moment with --until {}, or what the backup has with \
             --allow-loss",
            format_time(exact_ms)
        )
    };
    Err(ToolError::new(ToolErrorKind::SourceGap, message).hint(hint))
}
