//! Decides what `--prune` may remove.

use std::collections::BTreeSet;

use anyhow::Context as _;
use klog::client::{Cluster, TopicInfo};
use klog::internal::tools::admin::owned_topics::SparedTopics;
use klog::internal::tools::admin::state_topics::dependents;
use klog::types::TopicName;
use regex::Regex;

use super::Declared;
use crate::args;
use crate::cmd::topic::selector::describe_spared;
use crate::error::Failure;
use crate::session::Session;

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
        let mut pruned = cluster.topics.values().filter(is_match).cloned().collect();

        let mut spared = SparedTopics::default();
        spared.unread = declared.keys().cloned().collect();
        let kept = spared.remove_from(&mut pruned, (&session.client, cluster), &session.out);
        let kept = session.block_on(kept);
        let mut kept = kept.context("cannot check whether other tools use the topics to prune")?;
        // Nobody expects these to be deleted.
        kept.retain(|name| !declared.contains_key(name) && dependents(name).is_none());
        if !kept.is_empty() {
            session.out.info(format!("--prune keeps {}", describe_spared(&kept)));
        }
        Ok(pruned.into_iter().map(|topic| topic.name).collect())
    }
}
