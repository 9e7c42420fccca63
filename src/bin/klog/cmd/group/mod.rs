//! `klog group`: what its verbs share.

pub mod config;
pub mod describe;
pub mod export;
pub mod list;
pub mod remove;
pub mod reset;

use clap::ArgMatches;
use klog::client::{ClientError, ErrorCode, GroupListing};
use klog::toolkit::groups::{self, GroupState};

use crate::cmd::topic::Missing;
use crate::exit::Failure;
use crate::flags::{names, patterns};
use crate::session::Session;

/// The error code for a group that does not exist.
const UNKNOWN: &str = "unknown_group";

/// A group that was named and is not there.
pub fn unknown(group: &str) -> Failure {
    Failure::failed(UNKNOWN, format!("group '{group}' does not exist")).hint("list groups with 'klog group list'")
}

/// The groups of all brokers.
fn list_all(session: &Session) -> Result<(Vec<GroupListing>, Vec<Missing>), ClientError> {
    let (groups, failed) = session.wait(session.client.admin().list_groups())?;
    let missing = Missing::of_brokers(failed, "groups", groups.is_empty())?;
    Ok((groups, missing))
}

/// Whether groups are named one by one.
fn are_typed(matches: &ArgMatches) -> bool {
    !names(matches, "group").is_empty() && !matches.get_flag("regex")
}

/// Groups by name, or by patterns with `-r`; all of them where none is named.
pub fn find(session: &Session, matches: &ArgMatches) -> anyhow::Result<(Vec<String>, Vec<Missing>)> {
    let named = names(matches, "group");
    if are_typed(matches) {
        return Ok((named.into_iter().map(str::to_owned).collect(), Vec::new()));
    }
    let patterns = patterns(&named)?;
    let (all, mut missing) = list_all(session)?;
    let fits = |group: &str| patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(group));
    let found: Vec<String> = all.into_iter().map(|listing| listing.group).filter(|group| fits(group)).collect();
    let unused = patterns.iter().filter(|(_, pattern)| !found.iter().any(|group| pattern.is_match(group)));
    missing.extend(unused.map(|(text, _)| Missing {
        name: text.clone(),
        failure: Failure::failed(UNKNOWN, format!("no group matches '{text}'")).hint("list groups with 'klog group list'"),
    }));
    Ok((found, missing))
}

/// Describes groups. Omits those that were deleted after they were listed.
fn described(session: &Session, matches: &ArgMatches, names: &[String]) -> Vec<(String, anyhow::Result<GroupState>)> {
    let existing = |group: GroupState| if group.exists() { Ok(group) } else { Err(unknown(&group.info.group).into()) };
    let is_gone = |error: &anyhow::Error| [UNKNOWN, ErrorCode::GroupIdNotFound.name()].contains(&crate::exit::explain(error).code);
    let results = session.wait(groups::describe(&session.client.admin(), names)).into_iter();
    results
        .map(|(name, group)| (name, group.map_err(anyhow::Error::from).and_then(existing)))
        .filter(|(_, group)| are_typed(matches) || !group.as_ref().is_err_and(is_gone))
        .collect()
}
