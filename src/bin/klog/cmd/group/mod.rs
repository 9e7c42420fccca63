//! `klog group`: inspects and manages consumer groups and share groups.

mod config;
mod delete;
mod describe;
mod export;
mod forget;
mod kick;
mod list;
mod reset;
mod wait;

use std::io::{self, IsTerminal as _};

use klog::internal::tools::admin::groups::{self, GroupState};
use klog::internal::tools::admin::lag::LagSnapshot;
use klog::internal::tools::admin::marker_lag;
use klog::types::TopicPartition;
use regex::Regex;
use serde::Serialize;

use crate::args;
use crate::cmd::topic::Missing;
use crate::command::{Scope, Subcommand};
use crate::error::{Code, Failure};
use crate::output::keys::PartitionKey;
use crate::session::Session;

pub fn command() -> Subcommand {
    Subcommand::group("group", "Inspect consumer and share groups and manage their offsets")
        .examples(&[
            ("klog group describe billing", "Show the members and the lag of each partition"),
            ("klog group reset billing --to @-1h --dry-run", "Preview a reset to one hour ago"),
        ])
        .scope(Scope::Brokers)
        .subcommands([
            list::command(),
            describe::command(),
            reset::command(),
            export::command(),
            delete::command(),
            forget::command(),
            kick::command(),
            config::command(),
            wait::command(),
        ])
}

/// Returns the failure for a group that lacks committed offsets, perhaps because it does not exist.
fn no_offsets(session: &Session, group: &str, message: String) -> Failure {
    let state = session.block_on(GroupState::fetch(&session.client.admin(), group));
    let is_missing = state.is_ok_and(|state| !state.exists());
    Failure::failed(if is_missing { Code::UnknownGroup } else { Code::NothingCommitted }, message)
}

pub fn unknown(group: &str) -> Failure {
    Failure::failed(Code::UnknownGroup, format!("group '{group}' does not exist"))
        .hint("list groups with 'klog group list'")
}

/// On a terminal, points out lag that contains no record. That needs fetches, which a script should
/// not pay for.
fn explain_marker_lag(session: &Session, groups: &[&GroupState], lags: &LagSnapshot) {
    let out = session.out;
    if io::stdout().is_terminal() && !out.json && !out.quiet {
        session.block_on(marker_lag::explain(&session.client, groups, lags, &out));
    }
}

/// Identifies a committed offset in JSON.
#[derive(Serialize)]
struct GroupPartitionKey<'a> {
    group: &'a str,
    #[serde(flatten)]
    tp: PartitionKey,
}

impl<'a> GroupPartitionKey<'a> {
    fn new(group: &'a str, tp: &TopicPartition) -> Self {
        GroupPartitionKey { group, tp: PartitionKey::of(tp) }
    }
}

/// The groups that a command line selects.
enum GroupSelector {
    Names(Vec<String>),
    /// An empty list selects all groups.
    Patterns(Vec<(String, Regex)>),
}

impl GroupSelector {
    /// Treats `names` as regular expressions if `regex` is set.
    fn new(names: &[String], regex: bool) -> Result<GroupSelector, Failure> {
        let names = args::unique(names);
        if names.is_empty() || regex {
            return args::patterns(&names).map(GroupSelector::Patterns);
        }
        Ok(GroupSelector::Names(names.into_iter().map(str::to_owned).collect()))
    }

    fn is_by_name(&self) -> bool {
        matches!(self, GroupSelector::Names(_))
    }

    /// Returns the ids of the selected groups. Explicit names are returned without checking that
    /// they exist.
    fn find(&self, session: &Session) -> anyhow::Result<(Vec<String>, Vec<Missing>)> {
        let patterns = match self {
            GroupSelector::Names(names) => return Ok((names.clone(), Vec::new())),
            GroupSelector::Patterns(patterns) => patterns,
        };
        let (all, errors) = session.block_on(session.client.admin().list_groups())?;
        let mut missing = Missing::from_broker_errors(errors, "groups", all.is_empty())?;
        let is_match = |group: &String| {
            patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(group))
        };
        let found: Vec<String> =
            all.into_iter().map(|listing| listing.group).filter(is_match).collect();
        let unmatched = patterns
            .iter()
            .filter(|(_, pattern)| !found.iter().any(|group| pattern.is_match(group)));
        missing.extend(unmatched.map(|(text, _)| {
            Missing {
                name: text.clone(),
                failure: Failure::failed(Code::UnknownGroup, format!("no group matches '{text}'"))
                    .hint("list groups with 'klog group list'"),
            }
        }));
        Ok((found, missing))
    }

    /// Describes groups. Omits those that were deleted after they were listed.
    fn describe(
        &self,
        session: &Session,
        names: &[String],
    ) -> Vec<(String, anyhow::Result<GroupState>)> {
        let existing = |group: GroupState| {
            if group.exists() { Ok(group) } else { Err(unknown(&group.info.group).into()) }
        };
        let is_gone =
            |error: &anyhow::Error| crate::error::classify(error).code == Code::UnknownGroup;
        let results =
            session.block_on(groups::describe(&session.client.admin(), names)).into_iter();
        results
            .map(|(name, group)| (name, group.map_err(anyhow::Error::from).and_then(existing)))
            .filter(|(_, group)| self.is_by_name() || !group.as_ref().is_err_and(is_gone))
            .collect()
    }
}
