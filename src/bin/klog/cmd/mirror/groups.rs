//! Where groups stand in the target: at the records at which they stand in the source. Must never know how those came there.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use klog::client::{ClientError, CommittedOffset, ErrorCode, GroupKind, together};
use klog::types::{Offset, TopicPartition};

use super::{GROUP, Mirror, Missing, Settled, is_gone};
use crate::cmd::group::share_group;
use crate::cmd::place::Ends;
use crate::exit::Failure;

type Positions = BTreeMap<TopicPartition, CommittedOffset>;

impl Mirror {
    /// Groups of the source stand in the target where they stand in the source. Those that were moved are added to `moved`. A broker that
    /// does not answer is a failure, after all was done that can be without it.
    pub(super) fn move_groups(&self, settled: &Settled, moved: &mut BTreeSet<String>) -> anyhow::Result<()> {
        if self.groups.is_empty() || settled.is_empty() {
            return Ok(());
        }
        let (theirs, ours) = (self.from.client.admin(), self.to.client.admin());
        let (listed, mut failed) = self.from.wait(theirs.list_groups())?;
        let mut whole = failed.pop_first().map_or(Ok(()), |(_, error)| Err(error).context("the groups of the source"));
        let all: BTreeMap<String, GroupKind> = listed.into_iter().map(|listing| (listing.group, listing.kind)).collect();
        let is_mirror = |group: &str| group == self.name || group.starts_with(GROUP);
        let fits = |group: &str| !is_mirror(group) && self.groups.iter().any(|(_, pattern)| pattern.is_match(group));
        let tps: Vec<TopicPartition> = settled.keys().cloned().collect();
        let mut ends = Ends::read(&self.to, &tps)?;
        let mut unknown: BTreeMap<TopicPartition, ClientError> = ends.failed.drain(..).collect();
        let wanted = || all.iter().filter(|(group, _)| fits(group));
        let positions = self.from.wait(together(wanted().map(|(group, _)| theirs.group_offsets(group, Some(&tps)))));
        for ((group, kind), committed) in wanted().zip(positions) {
            if *kind == GroupKind::Share {
                self.miss(Missing::Group(group.clone()), share_group(group));
                continue;
            }
            let mut committed = committed?;
            if committed.is_empty() {
                continue;
            }
            if let Some(error) = self.back_to_cuts(&mut committed, settled)? {
                whole = Err(error).with_context(|| format!("group {group} is not moved everywhere"));
            }
            let there = self.to.wait(ours.group_offsets(group, Some(&tps))).with_context(|| format!("group {group} in the target"))?;
            let mut offsets = Vec::new();
            for (tp, committed) in committed {
                if let Some(error) = unknown.remove(&tp) {
                    whole = Err(error).with_context(|| format!("groups such as {group} are not moved in {tp}"));
                }
                let (Some((at, trail)), Some((_, end))) = (settled.get(&tp), ends.of(&tp)) else { continue };
                // What it has read there already would come to it again. A position that no record can have is not one of its own.
                let there = there.get(&tp).filter(|there| there.offset <= end);
                let is_behind = |offset| there.is_some_and(|there| offset < there.offset);
                let is_there = |offset| there.is_some_and(|there| there.offset == offset && there.metadata == committed.metadata);
                // What the group has read and we have not mirrored yet is for the next time.
                match trail.translate(committed.offset.min(*at), end) {
                    Some(offset) if is_behind(offset) => self.talk.explain(format!("group {group}: {tp} is further in the target")),
                    Some(offset) if is_there(offset) => {}
                    Some(offset) => offsets.push((tp, CommittedOffset { metadata: committed.metadata, ..CommittedOffset::at(offset) })),
                    None if there.is_some() => self.talk.explain(too_old(group, &tp, committed.offset).message),
                    None => self.miss(Missing::Group(group.clone()), too_old(group, &tp, committed.offset)),
                }
            }
            if offsets.is_empty() {
                continue;
            }
            let outcomes = self.to.wait(ours.commit_group_offsets(group, &offsets, None))?;
            let is_refused = |code| outcomes.iter().any(|(_, outcome)| outcome.as_ref().is_err_and(|error| error.code() == Some(code)));
            if is_refused(ErrorCode::GroupIdNotFound) {
                let message =
                    format!("group {group} is not moved: the target has a group of that name which takes no commits (a share group?)");
                self.miss(Missing::Group(group.clone()), Failure::failed("group_type", message));
                continue;
            }
            if is_refused(ErrorCode::UnknownMemberId) {
                // It runs in the target already, and knows better.
                if self.active.borrow_mut().insert(group.clone()) {
                    self.talk.warn(format!("group {group} has members in the target and is left alone"));
                }
                continue;
            }
            outcomes.into_iter().try_for_each(|(_, outcome)| outcome).context("in the target")?;
            moved.insert(group.clone());
        }
        whole
    }

    /// Where the source was cut below a position since that was committed, the group has not read what has those offsets now. Positions
    /// whose leader does not say are taken out, and it gives why.
    fn back_to_cuts(&self, positions: &mut Positions, settled: &Settled) -> anyhow::Result<Option<ClientError>> {
        let mut why = None;
        let is_ours = |tp, epoch| settled.get(tp).is_some_and(|(_, trail)| trail.epoch == Some(epoch));
        let other = positions.iter().filter_map(|(tp, at)| Some((tp.clone(), at.epoch.filter(|epoch| !is_ours(tp, *epoch))?)));
        for (tp, found) in self.from.wait(self.from.client.admin().ends_of_epochs(&other.collect::<Vec<_>>()))? {
            match found {
                Ok(None) => {}
                Ok(Some((_, end))) => _ = positions.entry(tp).and_modify(|at| at.offset = at.offset.min(end)),
                Err(error) => {
                    positions.remove(&tp);
                    why = if is_gone(&error) { why } else { Some(error) };
                }
            }
        }
        Ok(why)
    }
}

fn too_old(group: &str, tp: &TopicPartition, at: Offset) -> Failure {
    let message = format!("group {group} is not moved in {tp}: offset {at} was mirrored too long ago to be found in the target");
    Failure::failed("position_unknown", message).hint(format!("let it catch up in the source, or klog group reset {group} in the target"))
}
