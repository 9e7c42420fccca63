//! `klog group`: what its verbs share.

pub mod describe;
pub mod export;
pub mod list;
pub mod remove;
pub mod reset;

use std::collections::{BTreeMap, BTreeSet};

use clap::ArgMatches;
use klog::client::{ClientError, CommittedOffset, ErrorCode, GroupInfo, GroupKind, GroupListing, together};
use klog::toolkit::lag::{LagSnapshot, share_group_error};
use klog::types::{TopicName, TopicPartition};

use crate::cmd::topic::Missing;
use crate::exit::Failure;
use crate::flags::{names, patterns};
use crate::output::Talk;
use crate::output::report::count_of;
use crate::session::Session;

/// The state of a group that does not exist.
pub const DEAD: &str = "Dead";
/// The code of a failure for such a one.
const UNKNOWN: &str = "unknown_group";

/// A group that was named and is not there.
pub fn unknown(group: &str) -> Failure {
    Failure::failed(UNKNOWN, format!("group '{group}' does not exist")).hint("list groups with 'klog group list'")
}

/// What a group has committed; an error for a share group.
fn positions(session: &Session, group: &str) -> anyhow::Result<BTreeMap<TopicPartition, CommittedOffset>> {
    let admin = session.client.admin();
    let committed = session.wait(admin.group_offsets(group, None))?;
    let is_share = || {
        let described = session.wait(admin.describe_groups(&[group.to_owned()]));
        described.into_iter().flatten().any(|(_, info)| info.is_ok_and(|info| info.kind == GroupKind::Share))
    };
    if committed.is_empty() && is_share() { Err(share_group_error(group).into()) } else { Ok(committed) }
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

/// A group that is there, and what it has committed.
struct Described {
    info: GroupInfo,
    committed: BTreeMap<TopicPartition, CommittedOffset>,
}

impl Described {
    /// All that were committed or are assigned.
    fn partitions(&self) -> BTreeSet<TopicPartition> {
        let assigned = self.info.members.iter().flat_map(|member| &member.assigned);
        self.committed.keys().chain(assigned).cloned().collect()
    }
}

/// Each of these groups, or why not. One that was only listed may be gone by now, and is left out then.
fn described(session: &Session, matches: &ArgMatches, groups: &[String]) -> Result<Vec<(String, anyhow::Result<Described>)>, ClientError> {
    let admin = session.client.admin();
    let with_positions = async |(name, info): (String, Result<GroupInfo, ClientError>)| {
        let described = async {
            let (info, committed) = (info?, admin.group_offsets(&name, None).await?);
            if info.state == DEAD && committed.is_empty() { Err(unknown(&name).into()) } else { Ok(Described { info, committed }) }
        };
        (name.clone(), described.await)
    };
    let infos = session.wait(admin.describe_groups(groups))?;
    let mut each = session.wait(together(infos.into_iter().map(with_positions)));
    let is_gone = |error: &anyhow::Error| [UNKNOWN, ErrorCode::GroupIdNotFound.name()].contains(&crate::exit::explain(error).code);
    each.retain(|(_, described)| are_typed(matches) || !described.as_ref().is_err_and(is_gone));
    Ok(each)
}

/// Fetches the watermarks of these partitions, and warns if some are unavailable.
fn fetch_lags(session: &Session, tps: &BTreeSet<TopicPartition>, talk: Talk) -> Result<LagSnapshot, ClientError> {
    let topics: BTreeSet<&TopicName> = tps.iter().map(|tp| &tp.topic).collect();
    let names: Vec<TopicName> = topics.into_iter().cloned().collect();
    if names.is_empty() {
        return Ok(LagSnapshot::default());
    }
    let cluster = session.wait(session.client.metadata(klog::client::Topics::Named(&names)))?;
    let lags = session.wait(LagSnapshot::fetch(&session.client.admin(), &cluster, tps))?;
    if let Some((count, why)) = lags.unavailable(&cluster) {
        talk.warn(format!("cannot compute lag for {}: {why}", count_of(count as u64, "partition")));
    }
    Ok(lags)
}

fn tell_uncounted(lags: &LagSnapshot, group: &Described, talk: Talk) {
    let count = lags.uncounted(&group.info, &group.committed);
    if 0 < count && lags.total(&group.committed).is_some() {
        let (name, records) = (&group.info.group, count_of(count, "record"));
        talk.warn(format!("the lag of group '{name}' excludes {records} in partitions without a committed offset"));
    }
}
