//! Sets groups back to their saved offsets, in the topics from which those were saved.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use regex::Regex;

use super::RestoreSummary;
use super::directory::Directory;
use super::format::{State, TopicKey, offset};
use super::groups::{Offsets, commit_offsets, is_selected};
use crate::client::{CommittedOffset, Topics, concurrently};
use crate::records::time::format_time;
use crate::tools::offsets::Watermarks;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// The offsets that some groups had at one run.
pub struct SavedOffsets {
    /// The time of that run.
    pub time_ms: i64,
    /// The id of each topic.
    topics: BTreeMap<TopicName, Option<String>>,
    groups: BTreeMap<String, GroupOffsets>,
}

#[derive(Default)]
struct GroupOffsets {
    is_share: bool,
    offsets: Offsets,
}

impl SavedOffsets {
    /// Reads the last run up to `until_ms`. A later one may have saved the mistake that is to be
    /// undone. Fails if one of the `patterns` selects no group.
    pub fn load(
        path: &Path,
        until_ms: Option<i64>,
        selects_topic: &dyn Fn(&str) -> bool,
        patterns: &[(String, Regex)],
    ) -> Result<SavedOffsets, ToolError> {
        let (state, time_ms) = state_at(path, until_ms.unwrap_or(i64::MAX))?;
        let mut saved = SavedOffsets { time_ms, topics: BTreeMap::new(), groups: BTreeMap::new() };
        for (key, topic) in &state.topics {
            if !topic.is_deleted && selects_topic(key.name.as_str()) {
                saved.add(&state, key, patterns);
            }
        }
        for (text, pattern) in patterns {
            if !saved.groups.keys().any(|group| pattern.is_match(group)) {
                let message = format!("no group with saved offsets at that time matches '{text}'");
                return Err(ToolError::new(ToolErrorKind::UnknownGroup, message)
                    .hint("to list the groups, pass only --dry-run and --json"));
            }
        }
        Ok(saved)
    }

    fn add(&mut self, state: &State, key: &TopicKey, patterns: &[(String, Regex)]) {
        let groups = state.groups.get(key).into_iter().flatten();
        for (name, saved) in groups.filter(|(name, _)| is_selected(patterns, name)) {
            self.topics.insert(key.name.clone(), state.topics[key].id.clone());
            let group = self.groups.entry(name.clone()).or_default();
            group.is_share = saved.is_share;
            for (partition, (number, metadata)) in &saved.offsets {
                let at = CommittedOffset::at(offset(*number));
                group.offsets.insert(
                    key.tp(*partition),
                    CommittedOffset { metadata: metadata.clone(), ..at },
                );
            }
        }
    }

    /// Returns the number of topics in which the groups have offsets.
    pub fn topics_count(&self) -> usize {
        self.topics.len()
    }

    /// Commits the offsets, unless one of them may name another record than it did.
    pub fn restore(
        &self,
        to: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<RestoreSummary, ToolError> {
        self.check_topics(to)?;
        let logs = self.fetch_logs(to)?;
        let mut requests = Vec::new();
        for (name, group) in &self.groups {
            let offsets = self.within_logs(name, &logs, reporter)?;
            requests.push(commit_offsets(to.client, name, group.is_share, offsets));
        }
        let mut summary = RestoreSummary::default();
        for (group, result) in self.groups.keys().zip(to.wait(concurrently(requests))) {
            match result {
                Ok(()) => summary.groups += 1,
                Err(error) => {
                    summary.errors.push(error.context(format!("cannot restore group '{group}'")))
                }
            }
        }
        Ok(summary)
    }

    fn check_topics(&self, to: Endpoint<'_>) -> Result<(), ToolError> {
        let names = Vec::from_iter(self.topics.keys().cloned());
        let cluster = to.wait(to.client.metadata(Topics::Named(&names)))?;
        for (name, saved_id) in &self.topics {
            let reason = match (cluster.topics.get(name).map(|topic| topic.id), saved_id) {
                (None, _) => "does not exist, or you are not authorized to describe it",
                (Some(Some(id)), Some(saved_id)) if id.to_string() == *saved_id => continue,
                (Some(Some(_)), Some(_)) => "is not the saved one, so its offsets differ",
                (Some(_), _) => "has no id that shows it to be the saved one",
            };
            let message = format!("topic '{name}' {reason}");
            return Err(ToolError::new(ToolErrorKind::TargetDeleted, message)
                .hint("leave it out with --exclude, or restore it without --offsets-only"));
        }
        Ok(())
    }

    fn fetch_logs(&self, to: Endpoint<'_>) -> Result<Watermarks, ToolError> {
        let tps = self.groups.values().flat_map(|group| group.offsets.keys());
        let tps = Vec::from_iter(BTreeSet::from_iter(tps.cloned()));
        Ok(to.watermarks(&tps)?.require_all()?)
    }

    /// Returns the offsets to commit for a group. A client would take one before the log's start for
    /// invalid, and might skip to the end.
    fn within_logs(
        &self,
        group: &str,
        logs: &Watermarks,
        reporter: &dyn Reporter,
    ) -> Result<Offsets, ToolError> {
        let mut offsets = self.groups[group].offsets.clone();
        for (tp, at) in &mut offsets {
            let (start, end) = logs.of(tp).unwrap_or_default();
            let saved = at.offset;
            if end < saved {
                let time = format_time(self.time_ms);
                let message =
                    format!("{tp} ends at offset {end}, before the offset {saved} of {time}");
                return Err(ToolError::new(ToolErrorKind::OffsetPastEnd, message)
                    .hint("leave its topic out with --exclude"));
            }
            if saved < start {
                reporter.warn(&format!(
                    "group '{group}' was at offset {saved} of {tp}, which has been deleted; it gets \
                     the first offset, {start}"
                ));
                at.offset = start;
            }
        }
        Ok(offsets)
    }
}

/// Returns the state after the last complete run up to `until_ms`, and the time of that run.
fn state_at(path: &Path, until_ms: i64) -> Result<(State, i64), ToolError> {
    let directory = Directory::open(path)?;
    let mut state = State::default();
    let mut changes = State::default();
    let mut time_ms = 0;
    directory.for_each_run(&mut |run| {
        // A run that finds no change has no file.
        if run.since_ms <= until_ms {
            time_ms = time_ms.max(run.since_ms);
        }
        changes.apply(run.changes);
        if run.is_complete && run.time_ms <= until_ms {
            state.apply(std::mem::take(&mut changes));
            time_ms = run.time_ms;
        }
    })?;
    let last_ms = directory.manifest.time_ms;
    Ok((state, if last_ms <= until_ms { last_ms } else { time_ms }))
}
