//! `klog group`: what its verbs share.

pub mod describe;
pub mod export;
pub mod list;
pub mod remove;
pub mod reset;

use std::collections::{BTreeMap, BTreeSet};

use clap::ArgMatches;
use klog::client::{Admin, ClientError, Cluster, CommittedOffset, ErrorCode, GroupInfo, GroupKind, GroupListing, Isolation, together};
use klog::types::{Offset, TopicName, TopicPartition};

use crate::cmd::place::{ASIDE_MAX, Ends};
use crate::cmd::topic::Missing;
use crate::exit::Failure;
use crate::flags::{names, patterns};
use crate::output::Talk;
use crate::report::count_of;
use crate::session::Session;

/// The state of a group that does not exist.
pub const DEAD: &str = "Dead";
/// The code of a failure for such a one.
const UNKNOWN: &str = "unknown_group";

/// A group that was named and is not there.
pub fn unknown(group: &str) -> Failure {
    Failure::failed(UNKNOWN, format!("group '{group}' does not exist")).hint("list groups with 'klog group list'")
}

/// A share group was named.
pub fn share_group(group: &str) -> Failure {
    let message = format!("group '{group}' is a share group: klog cannot read or change its offsets");
    Failure::failed("group_type", message).hint("use Kafka's kafka-share-groups.sh")
}

/// What a group has committed; an error for a share group.
fn positions(session: &Session, group: &str) -> anyhow::Result<BTreeMap<TopicPartition, CommittedOffset>> {
    let admin = session.client.admin();
    let committed = session.wait(admin.group_offsets(group, None))?;
    let is_share = || {
        let described = session.wait(admin.describe_groups(&[group.to_owned()]));
        described.into_iter().flatten().any(|(_, info)| info.is_ok_and(|info| info.kind == GroupKind::Share))
    };
    if committed.is_empty() && is_share() { Err(share_group(group).into()) } else { Ok(committed) }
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

/// How far partitions are behind. One whose topic is gone, or whose leader does not answer, is not known; the others are.
#[derive(Debug, Default)]
pub struct Lags {
    ends: Ends,
    /// Those of the other partitions of their topics, as far as they were told soon.
    beside: Ends,
    /// Partitions that there are and whose ends nobody told.
    untold: BTreeSet<TopicPartition>,
}

impl Lags {
    /// Asks for the ends of all partitions at once, and says why where some are not told.
    pub fn read(session: &Session, tps: &BTreeSet<TopicPartition>, talk: Talk) -> Result<Lags, ClientError> {
        let topics: BTreeSet<&TopicName> = tps.iter().map(|tp| &tp.topic).collect();
        let names: Vec<TopicName> = topics.into_iter().cloned().collect();
        if names.is_empty() {
            return Ok(Lags::default());
        }
        let cluster = session.wait(session.client.metadata(klog::client::Topics::Named(&names)))?;
        let lags = session.wait(Lags::ask(&session.client.admin(), &cluster, tps))?;
        if let Some(tp) = lags.untold.first() {
            let why = match (lags.ends.failed.iter().find(|(failed, _)| failed == tp), refusal(&cluster, tp)) {
                (Some((_, error)), _) => error.to_string(),
                (None, Some(code)) => ClientError::broker(tp.to_string(), code, None).to_string(),
                (None, None) => ClientError::NoLeader { tp: tp.clone() }.to_string(),
            };
            talk.warn(format!("cannot compute lag for {}: {why}", count_of(lags.untold.len() as u64, "partition")));
        }
        Ok(lags)
    }

    /// The same in silence, for who has looked at the `cluster` already.
    pub async fn ask(admin: &Admin, cluster: &Cluster, tps: &BTreeSet<TopicPartition>) -> Result<Lags, ClientError> {
        // Asking for what does not exist would be tried again and again.
        let topics = BTreeSet::from_iter(tps.iter().map(|tp| &tp.topic)).into_iter().filter_map(|name| cluster.topics.get(name));
        let led = topics.flat_map(|topic| topic.partitions.iter().filter(|partition| partition.leader.is_some()).map(|led| topic.tp(led)));
        let (led, others): (Vec<_>, Vec<_>) = led.partition(|tp| tps.contains(tp));
        let soon = admin.clone().within(ASIDE_MAX);
        let (ends, beside) =
            tokio::join!(Ends::ask(admin, &led, Isolation::ReadCommitted), Ends::ask(&soon, &others, Isolation::ReadCommitted));
        let (ends, beside) = (ends?, beside.unwrap_or_default());
        let is_there = |tp: &TopicPartition| cluster.partition(tp).is_some() || refusal(cluster, tp).is_some();
        let untold = tps.iter().filter(|tp| is_there(tp) && ends.of(tp).is_none()).cloned().collect();
        Ok(Lags { ends, beside, untold })
    }

    /// Where the partition ends for a reader of committed transactions.
    pub fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.ends.of(tp).map(|(_, end)| end)
    }

    /// How many records are still to come after `committed`: those that were deleted since are not, and it is never negative.
    pub fn lag(&self, tp: &TopicPartition, committed: Offset) -> Option<i64> {
        self.ends.of(tp).map(|(start, end)| lag_of(start, end, committed))
    }

    /// How many records a sum leaves out. A member that has no commit in a partition may be stuck at its start, or began at its end and is
    /// well.
    pub fn uncounted(&self, info: &GroupInfo, committed: &BTreeMap<TopicPartition, CommittedOffset>) -> u64 {
        let assigned = BTreeSet::from_iter(info.members.iter().flat_map(|member| &member.assigned));
        // Members that come back have all partitions of their topics.
        let topics = BTreeSet::from_iter(committed.keys().map(|tp| &tp.topic).filter(|_| info.members.is_empty()));
        let is_without = |tp: &&TopicPartition| (assigned.contains(tp) || topics.contains(&tp.topic)) && !committed.contains_key(tp);
        let without =
            [&self.ends, &self.beside].into_iter().flat_map(|ends| ends.partitions().filter(is_without).filter_map(|tp| ends.of(tp)));
        without.map(|(start, end)| (end - start).get().unsigned_abs()).sum()
    }

    fn tell_uncounted(&self, group: &Described, talk: Talk) {
        let count = self.uncounted(&group.info, &group.committed);
        if 0 < count && self.total(&group.committed).is_some() {
            let (name, records) = (&group.info.group, count_of(count, "record"));
            talk.warn(format!("the lag of group '{name}' excludes {records} in partitions without a committed offset"));
        }
    }

    /// The sum over all partitions that there are; `None` where one of them is not known, or none is there.
    pub fn total(&self, committed: &BTreeMap<TopicPartition, CommittedOffset>) -> Option<i64> {
        if committed.keys().any(|tp| self.untold.contains(tp)) {
            return None;
        }
        let lags = committed.iter().filter_map(|(tp, committed)| self.lag(tp, committed.offset));
        lags.fold(None, |sum, lag| Some(sum.unwrap_or(0) + lag))
    }
}

/// Why brokers say nothing of a partition's topic, unless it is that there is none.
fn refusal(cluster: &Cluster, tp: &TopicPartition) -> Option<ErrorCode> {
    cluster.failed.get(tp.topic.as_str()).copied().filter(|code| *code != ErrorCode::UnknownTopicOrPartition)
}

/// How many records between `start` and `end` are still to come after `committed`.
fn lag_of(start: Offset, end: Offset, committed: Offset) -> i64 {
    (end - committed.max(start)).get().max(0)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_what_can_still_be_read() {
        for (start, end, committed, lag) in [(0, 10, 4, 6), (0, 10, 10, 0), (7, 10, 2, 3), (0, 10, 12, 0), (5, 5, 0, 0)] {
            let offset = |number| Offset::new(number).unwrap();
            assert_eq!(lag_of(offset(start), offset(end), offset(committed)), lag);
        }
    }
}
