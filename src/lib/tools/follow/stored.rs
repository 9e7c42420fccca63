//! Finds the positions of one topic among the stored entries, and in those of other shippers.
//!
//! The keys for the first topic of a transactional id have no prefix. Those for a later one start
//! with its id and a space.

use std::collections::{BTreeMap, BTreeSet};

use super::Follower;
use super::container::SentLines;
use super::generation::Generation;
use super::position::{
    Destination, FILE_PREFIX, FIRST_RUN_KEY, FirstRun, Position, State, decode, encode,
};
use crate::client::TopicInfo;
use crate::tools::{Reporter, ToolError, ToolErrorKind};

/// The stored positions of one topic.
pub struct Stored {
    topic: Destination,
    prefix: String,
    started_ns: Option<i64>,
    /// Whether the entries name the topic's id. Older ones may be for a deleted topic of its name.
    has_topic_id: bool,
    positions: BTreeMap<u64, Position>,
    /// The keys of a deleted topic that had this name.
    obsolete: Vec<String>,
    /// Whether the topic has restored records, which may be those of the deleted one.
    is_restored: bool,
}

/// Where a follower stores its positions, and what it must store besides them.
#[derive(Default)]
pub(super) struct Keys {
    prefix: String,
    changes: Vec<(String, Option<String>)>,
}

/// What the positions of another shipper are to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inheritance {
    /// That shipper is further in none of the follower's logs.
    Nothing,
    /// It also has logs that the follower lacks.
    Part,
    /// The follower replaces it.
    Whole,
}

impl Stored {
    /// Picks the entries of `topic`.
    pub fn read(
        entries: &BTreeMap<String, String>,
        topic: &TopicInfo,
    ) -> Result<Stored, ToolError> {
        let mut first_runs = BTreeMap::new();
        let mut positions = Vec::new();
        for (key, text) in entries {
            let (prefix, name) = key.split_at(key.find(' ').map_or(0, |at| at + 1));
            if name == FIRST_RUN_KEY {
                first_runs.insert(prefix, decode::<FirstRun>(key, text)?);
            } else if let Some(Ok(number)) = name.strip_prefix(FILE_PREFIX).map(str::parse::<u64>) {
                positions.push((prefix, number, decode::<Position>(key, text)?));
            } else {
                let message = format!("the transactional id belongs to another command ('{key}')");
                return Err(
                    ToolError::new(ToolErrorKind::StateTopic, message).hint("choose another id")
                );
            }
        }

        let topic =
            Destination { name: topic.name.to_string(), id: topic.id.map(|id| id.to_string()) };
        let mut own = None;
        let mut has_topic_id = false;
        let mut obsolete = Vec::new();
        for (prefix, first_run) in &first_runs {
            let stored = first_run.topic.as_ref().unwrap_or(&topic);
            if stored.name != topic.name {
                continue;
            }
            if stored.id.is_some() && topic.id.is_some() && stored.id != topic.id {
                let has_prefix = |key: &&String| {
                    key.strip_prefix(prefix).is_some_and(|name| !name.contains(' '))
                };
                obsolete.extend(entries.keys().filter(has_prefix).cloned());
            } else {
                has_topic_id = first_run.topic.as_ref().is_some_and(|topic| topic.id.is_some());
                own = Some((*prefix, first_run.started_ns));
            }
        }
        let prefix = match own {
            Some((prefix, _)) => prefix.to_owned(),
            None if first_runs.is_empty() => String::new(),
            None => format!("{} ", topic.id.as_ref().unwrap_or(&topic.name)),
        };
        positions.retain(|(own, ..)| *own == prefix);
        let positions =
            positions.into_iter().map(|(_, number, position)| (number, position)).collect();
        Ok(Stored {
            topic,
            prefix,
            started_ns: own.map(|(_, at_ns)| at_ns),
            has_topic_id,
            positions,
            obsolete,
            is_restored: false,
        })
    }

    /// Returns whether no run has shipped to this topic.
    pub fn is_new(&self) -> bool {
        self.started_ns.is_none()
    }

    /// Returns whether earlier runs have passed a line.
    pub fn has_lines(&self) -> bool {
        self.positions.values().any(|position| position.lines > 0 || !position.sent.is_empty())
    }

    /// Returns whether the entries are certainly for this topic, and not for a deleted one.
    pub fn has_topic_id(&self) -> bool {
        self.has_topic_id
    }

    /// Returns whether the entries were for a deleted topic of the same name.
    pub fn is_recreated(&self) -> bool {
        !self.obsolete.is_empty()
    }

    /// Lets a first run start at the end of the files, even if the topic was recreated.
    pub fn mark_restored(&mut self) {
        self.is_restored = true;
    }

    /// Returns for each log how far it was read: the last write that was seen, the offset, and the
    /// lines that were sent after it.
    fn progress(&self) -> BTreeMap<&str, (i64, u64, SentLines)> {
        let mut progress = BTreeMap::new();
        for Position { name, stamp, fingerprint, state, sent, .. } in self.positions.values() {
            let furthest = progress.entry(name.as_str()).or_default();
            if (fingerprint.offset > 0 || !sent.is_empty()) && *state != State::Copy {
                *furthest = (stamp.modified_ns, fingerprint.offset, *sent).max(*furthest);
            }
        }
        progress
    }
}

impl Follower {
    /// Replaces the positions of each log in which `other` is further, if the patterns include it.
    pub fn inherit(&self, own: &mut Stored, other: &Stored) -> Inheritance {
        let ours = own.progress();
        let theirs = other.progress();
        let is_further = |name: &str| ours.get(name) < theirs.get(name);
        let selects = |position: &&Position| self.catalog.scope.selects(position);
        let selected = other.positions.values().filter(selects);
        let inherited = Vec::from_iter(selected.filter(|it| is_further(&it.name)).cloned());
        if inherited.is_empty() {
            return Inheritance::Nothing;
        }
        let next = own.positions.last_key_value().map_or(0, |(last, _)| last + 1);
        let is_replaced =
            |_: &u64, old: &mut Position| inherited.iter().any(|it| it.name == old.name);
        let replaced = own.positions.extract_if(.., is_replaced);
        own.obsolete
            .extend(replaced.map(|(number, _)| format!("{}{FILE_PREFIX}{number}", own.prefix)));
        own.positions.extend((next..).zip(inherited));
        own.started_ns = own.started_ns.into_iter().chain(other.started_ns).min();
        let mut followed = other.positions.values().filter(|it| it.state == State::Followed);
        if followed.all(|it| selects(&it)) { Inheritance::Whole } else { Inheritance::Part }
    }

    /// Returns to the stored positions. Open files stay open, because they may have been deleted.
    pub fn restore(&mut self, stored: Stored) {
        let Stored { topic, prefix, started_ns, positions, obsolete, is_restored, .. } = stored;
        self.is_skipping =
            self.starts_at_end && started_ns.is_none() && (obsolete.is_empty() || is_restored);
        let catalog = &mut self.catalog;
        catalog.started_ns = started_ns.unwrap_or(catalog.started_ns);
        let first_run = FirstRun { started_ns: catalog.started_ns, topic: Some(topic) };
        let mut changes = Vec::from_iter(obsolete.into_iter().map(|key| (key, None)));
        changes.push((format!("{prefix}{FIRST_RUN_KEY}"), Some(encode(&first_run))));
        // The job stores only those that it lacks, which are the inherited ones.
        let entry =
            |(number, position)| (format!("{prefix}{FILE_PREFIX}{number}"), Some(encode(position)));
        changes.extend(positions.iter().map(entry));
        self.keys = Keys { prefix, changes };

        let mut previous = std::mem::take(&mut catalog.generations);
        catalog.changed.clear();
        for (number, position) in positions {
            let mut generation = Generation::stored(position);
            if let Some(old) = previous.remove(&number)
                && old.position.id == generation.position.id
            {
                generation.content = old.content;
            }
            catalog.next_number = catalog.next_number.max(number.saturating_add(1));
            catalog.generations.insert(number, generation);
        }

        let ids = BTreeSet::from_iter(catalog.generations.values().map(|it| it.position.id));
        for (number, mut unstored) in previous {
            let is_deleted = unstored.content.as_ref().is_some_and(|open| open.is_deleted());
            if unstored.is_followed()
                && (is_deleted || unstored.detached_at.is_some())
                && !ids.contains(&unstored.position.id)
            {
                unstored.position.lines = 0;
                unstored.position.sent = SentLines::default();
                unstored.position.fingerprint.rewind();
                unstored.detached_at = None;
                catalog.generations.insert(number, unstored);
                catalog.changed.insert(number);
            }
        }
        self.require_scan();
    }

    /// Takes the entries to store, or with `None` to delete. If that fails, call
    /// [`Follower::restore`].
    ///
    /// Syncs their files first. After a power loss, a position past the end of its file would look
    /// like a truncation, and all lines would be sent again.
    pub fn take_changes(&mut self, reporter: &dyn Reporter) -> Vec<(String, Option<String>)> {
        use std::io::ErrorKind::{InvalidInput, NotFound, ReadOnlyFilesystem, Unsupported};
        let mut changes = std::mem::take(&mut self.keys.changes);
        for number in std::mem::take(&mut self.catalog.changed) {
            let generation = self.catalog.generations.get_mut(&number);
            let value = generation.map(|Generation { position, content, .. }| {
                if let Some(Err(error)) = content.as_mut().map(|open| open.sync(position.stamp))
                    && ![InvalidInput, NotFound, ReadOnlyFilesystem, Unsupported]
                        .contains(&error.kind())
                    && !std::mem::replace(&mut self.has_failed_sync, true)
                {
                    let path = &position.path;
                    reporter.warn(&format!(
                        "cannot sync {path}, so a power loss may repeat its lines: {error}"
                    ));
                }
                encode(position)
            });
            changes.push((format!("{}{FILE_PREFIX}{number}", self.keys.prefix), value));
        }
        changes
    }
}
