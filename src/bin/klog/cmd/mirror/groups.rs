//! Where groups stand in the target: at the records at which they stand in the source. Must never know how those came there.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use klog::client::{ClientError, CommittedOffset, ErrorCode, GroupKind, together, try_together};
use klog::types::{Offset, TopicPartition};

use super::{GROUP, Mirror, Missing, Settled, is_gone};
use crate::advice::word;
use crate::cmd::group::share_group;
use crate::cmd::place::Ends;
use crate::exit::Failure;
use crate::report::list_of;

type Positions = BTreeMap<TopicPartition, CommittedOffset>;

impl Mirror {
    /// Groups of the source stand in the target where they stand in the source. Those that were moved are added to `moved`. A broker that
    /// does not answer is a failure, after all was done that can be without it.
    pub(super) fn move_groups(&self, settled: &Settled, moved: &mut BTreeSet<String>) -> anyhow::Result<()> {
        if self.groups.is_empty() || settled.is_empty() {
            return Ok(());
        }
        let theirs = self.from.client.admin();
        let (wanted, mut whole) = self.wanted_groups()?;
        let tps: Vec<TopicPartition> = settled.keys().cloned().collect();
        let mut ends = Ends::read(&self.to, &tps)?;
        let mut unknown: BTreeMap<TopicPartition, ClientError> = ends.failed.drain(..).collect();
        // Who follows mirrors it anew, and moves groups then.
        unknown.retain(|_, error| !(self.follows && is_gone(error)));
        let read = self.from.wait(together(wanted.keys().map(async |group| {
            let mut committed = theirs.group_offsets(group, Some(&tps)).await?;
            self.back_to_cuts(&mut committed, settled).await.map(|unsure| (committed, unsure))
        })));
        let mut groups = Vec::new();
        for ((group, kind), read) in wanted.iter().zip(read) {
            match read {
                _ if *kind == GroupKind::Share => self.miss(Missing::Group(group.clone()), share_group(group)),
                Err(error) => whole = self.refuse(Missing::Group(group.clone()), error.into()).and(whole),
                Ok((committed, unsure)) => {
                    if let Some(error) = unsure {
                        whole = Err(error).with_context(|| format!("cannot sync all offsets of group '{group}'"));
                    }
                    if let Some((tp, error)) = committed.keys().find_map(|tp| unknown.remove_entry(tp)) {
                        whole = Err(error).with_context(|| format!("cannot sync offsets in {tp} for group '{group}' or any other group"));
                    }
                    groups.extend((!committed.is_empty()).then_some((group, committed)));
                }
            }
        }
        let moved = RefCell::new(moved);
        self.to.wait(try_together(groups.into_iter().map(async |(group, committed)| {
            match self.move_group(group, committed, settled, &ends).await {
                Ok(is_moved) => moved.borrow_mut().extend(is_moved.then(|| group.clone())),
                Err(error) => self.refuse(Missing::Group(group.clone()), error)?,
            }
            anyhow::Ok(())
        })))?;
        whole
    }

    /// The groups of the source that are to be moved, and whether all brokers have said which they have.
    pub(super) fn wanted_groups(&self) -> anyhow::Result<(BTreeMap<String, GroupKind>, anyhow::Result<()>)> {
        let (listed, mut failed) = self.from.wait(self.from.client.admin().list_groups())?;
        let whole = failed.pop_first().map_or(Ok(()), |(_, error)| Err(error).context("cannot list groups in the source"));
        let mut wanted: BTreeMap<String, GroupKind> = listed.into_iter().map(|listing| (listing.group, listing.kind)).collect();
        let is_mirror =
            |group: &str| group == self.name || group.strip_prefix(GROUP).is_some_and(|id| id.is_empty() || id.starts_with('-'));
        wanted.retain(|group, _| !is_mirror(group) && self.groups.iter().any(|(_, pattern)| pattern.is_match(group)));
        if whole.is_ok() {
            self.tell_unfitting(&wanted);
        }
        Ok((wanted, whole))
    }

    /// A name that is mistyped, or of a group that is hidden from us, would otherwise leave its readers to begin anew in the target.
    fn tell_unfitting(&self, found: &BTreeMap<String, GroupKind>) {
        for (text, pattern) in &self.groups {
            if !found.keys().any(|group| pattern.is_match(group)) && self.unfitting.borrow_mut().insert(text.clone()) {
                self.talk.warn(format!("no group in the source matches '{text}', or you are not authorized to describe it"));
            }
        }
    }

    /// Commits in the target, which has these `ends`, what the group has `committed` in the source. Gives whether that has moved it.
    async fn move_group(&self, group: &str, committed: Positions, settled: &Settled, ends: &Ends) -> anyhow::Result<bool> {
        let admin = self.to.client.admin();
        let tps: Vec<TopicPartition> = committed.keys().cloned().collect();
        let there = admin
            .group_offsets(group, Some(&tps))
            .await
            .with_context(|| format!("cannot fetch offsets of group '{group}' in the target"))?;
        let (mut offsets, mut before_others) = (Vec::new(), Vec::new());
        for (tp, committed) in committed {
            let (Some((at, trail)), Some((start, end))) = (settled.get(&tp), ends.of(&tp)) else { continue };
            // What it has read there already would come to it again. A position that no record can have is not one of its own.
            let there = there.get(&tp).filter(|there| there.offset <= end);
            let is_behind = |offset| there.is_some_and(|there| offset < there.offset);
            let is_there = |offset| there.is_some_and(|there| there.offset == offset && there.metadata == committed.metadata);
            // What the group has read and we have not mirrored yet is for the next time. What others wrote to the target since, it has not read.
            match trail.translate(committed.offset.min(*at), trail.end_min().clamp(start, end)) {
                Some(offset) if is_behind(offset) => self.talk.explain(format!("group '{group}' is already ahead in {tp} in the target")),
                Some(offset) if is_there(offset) => {}
                Some(offset) => {
                    if trail.source_end().is_none() && start < end {
                        before_others.push(tp.clone());
                    }
                    offsets.push((tp, CommittedOffset { metadata: committed.metadata, ..CommittedOffset::at(offset) }));
                }
                // It may have been moved there by an earlier run, and have read on in the source or not.
                None if let Some(there) = there => {
                    let message = self.too_old(group, &tp, committed.offset).message;
                    if trail.reaches_back_to(there.offset) || !self.left_behind.borrow_mut().insert(group.to_owned()) {
                        self.talk.explain(message);
                    } else {
                        self.talk.warn(format!("{message}; the group stays at offset {} there and may receive duplicates", there.offset));
                    }
                }
                None => self.miss(Missing::Group(group.to_owned()), self.too_old(group, &tp, committed.offset)),
            }
        }
        if offsets.is_empty() {
            return Ok(false);
        }
        let outcomes = admin.commit_group_offsets(group, &offsets, None).await?;
        let is_refused = |code| outcomes.iter().any(|(_, outcome)| outcome.as_ref().is_err_and(|error| error.code() == Some(code)));
        if is_refused(ErrorCode::GroupIdNotFound) {
            let message = format!("cannot sync group '{group}': it rejects offset commits in the target (it may be a share group)");
            self.miss(Missing::Group(group.to_owned()), Failure::failed("group_type", message));
            return Ok(false);
        }
        if is_refused(ErrorCode::UnknownMemberId) {
            // It runs in the target already, and knows better.
            if self.active.borrow_mut().insert(group.to_owned()) {
                self.talk.warn(format!("skipping group '{group}': it has active members in the target"));
            }
            return Ok(false);
        }
        outcomes.into_iter().try_for_each(|(_, outcome)| outcome).context("cannot commit offsets in the target")?;
        if !before_others.is_empty() {
            let tps = list_of(before_others);
            self.talk
                .warn(format!("group '{group}' will consume all existing records of {tps} in the target: none is known to be mirrored"));
        }
        Ok(true)
    }

    /// Where the source was cut below a position since that was committed, the group has not read what has those offsets now. Positions
    /// whose leader does not say are taken out, and it gives why.
    async fn back_to_cuts(&self, positions: &mut Positions, settled: &Settled) -> Result<Option<ClientError>, ClientError> {
        let mut why = None;
        let is_ours = |tp, epoch| settled.get(tp).is_some_and(|(_, trail)| trail.epoch == Some(epoch));
        let other = positions.iter().filter_map(|(tp, at)| Some((tp.clone(), at.epoch.filter(|epoch| !is_ours(tp, *epoch))?)));
        for (tp, found) in self.from.client.admin().ends_of_epochs(&other.collect::<Vec<_>>()).await? {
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

    fn too_old(&self, group: &str, tp: &TopicPartition, at: Offset) -> Failure {
        let message = format!("cannot sync group '{group}' in {tp}: offset {at} was mirrored too long ago to translate to the target");
        Failure::failed("position_unknown", message).hint(format!(
            "let the group catch up in the source, or set its offsets in the target with: klog group reset{} {}",
            self.to.flag(),
            word(group)
        ))
    }
}
