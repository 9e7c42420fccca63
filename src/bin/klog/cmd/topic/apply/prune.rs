//! Decides what `--prune` may remove.

use std::collections::BTreeSet;

use anyhow::Context as _;
use klog::client::{Cluster, TopicInfo};
use klog::internal::tools::admin::{owned_topics, state_topics};
use klog::types::TopicName;
use regex::Regex;

use super::Declared;
use crate::args;
use crate::error::Failure;
use crate::output::report::count_of;
use crate::session::Session;

/// The number of kept topics that a message names.
const NAMES_MAX: usize = 10;

/// The values of `--prune`. Without any, it applies to all topics.
pub struct PruneScope(Vec<(String, Regex)>);

impl PruneScope {
    pub fn parse(patterns: &[String]) -> Result<PruneScope, Failure> {
        if patterns.iter().any(String::is_empty) {
            let failure = Failure::usage("the pattern of --prune is empty");
            return Err(failure.hint("to prune among all topics, give --prune without a value"));
        }
        let is_file = |text: &&String| text.ends_with(".yaml") || text.ends_with(".yml");
        if let Some(file) = patterns.iter().find(is_file) {
            let failure = Failure::usage(format!("--prune takes a topic pattern, not '{file}'"));
            return Err(failure.hint("give the file with -f"));
        }
        args::patterns(patterns).map(PruneScope)
    }

    /// Returns the topics to prune. One that is `declared` loses its other configs, and any other is
    /// deleted.
    pub fn select(
        &self,
        session: &Session,
        cluster: &Cluster,
        declared: &Declared,
    ) -> anyhow::Result<BTreeSet<TopicName>> {
        for (text, pattern) in &self.0 {
            let mut names = cluster.topics.keys().chain(declared.keys());
            if !names.any(|name| pattern.is_match(name.as_str())) {
                session.out.warn(format!("no topic matches --prune '{text}'"));
            }
        }
        let is_match = |topic: &&TopicInfo| {
            let name = topic.name.as_str();
            self.0.is_empty() || self.0.iter().any(|(_, pattern)| pattern.is_match(name))
        };
        let matching: Vec<&TopicInfo> = cluster.topics.values().filter(is_match).collect();

        let mut owned = owned_topics::by_name(cluster);
        let mut unknown = matching.clone();
        unknown.retain(|topic| !owned.contains(&topic.name) && !declared.contains_key(&topic.name));
        let found =
            session.block_on(owned_topics::by_records(&session.client, &unknown, &session.out));
        owned.extend(found.context("cannot check whether other tools use the topics to prune")?);

        let (kept, pruned): (Vec<&TopicName>, Vec<&TopicName>) =
            matching.iter().map(|topic| &topic.name).partition(|name| owned.contains(*name));
        report_kept(session, kept, declared);
        Ok(pruned.into_iter().cloned().collect())
    }
}

/// Names the kept topics, except those that nobody expects to be deleted.
fn report_kept(session: &Session, mut kept: Vec<&TopicName>, declared: &Declared) {
    kept.retain(|name| !declared.contains_key(*name) && state_topics::dependents(name).is_none());
    if kept.is_empty() {
        return;
    }
    let mut names: Vec<&str> = kept.iter().take(NAMES_MAX).map(|name| name.as_str()).collect();
    if kept.len() > NAMES_MAX {
        names.push("…");
    }
    let count = count_of(kept.len() as u64, "topic");
    session.out.info(format!("--prune keeps {count} of other tools: {}", names.join(", ")));
}
