//! Finds, adds, replaces and updates the member that sent a heartbeat.

use super::super::context::StepContext;
use super::super::event::GroupError;
use super::super::ids::{Generation, InstanceId, MemberId};
use super::super::record::Record;
use super::{GroupProtocol, Member, Membership, Reported, State};
use crate::types::GroupId;

/// The heartbeat interval during a reconciliation. At the normal interval, handing over a partition
/// would take two whole intervals.
pub(in super::super) const BUSY_INTERVAL_MS: u64 = 500;

/// How the sender of a request maps to the group's members.
pub(in super::super) enum MemberLookup {
    Known(MemberId),
    New(MemberId),
    /// A static member has rejoined with a new member id.
    ReplacesStatic {
        before: MemberId,
        id: MemberId,
    },
}

/// The changes that a request has made to its member.
pub(in super::super) struct MemberUpdate<M> {
    pub(in super::super) id: MemberId,
    /// The former metadata, if the request has changed it.
    pub(in super::super) previous: Option<M>,
    /// Whether the member gave up its own entry and target to replace a static member.
    pub(in super::super) replaced_own_entry: bool,
}

impl<P: GroupProtocol> Membership<P> {
    /// Returns the member that a request names. A static one must still hold its instance id.
    pub(super) fn sender(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<&Member<P>, GroupError> {
        if let Some(instance) = instance
            && self.by_instance.get(instance).ok_or(GroupError::UnknownMember)? != id
        {
            return Err(GroupError::FencedInstance);
        }
        self.members.get(id).ok_or(GroupError::UnknownMember)
    }

    /// Finds the member for a regular heartbeat and validates its epoch.
    ///
    /// The previous epoch is accepted, because the response with the new one may have been lost,
    /// but only if the member owns nothing beyond its assignment.
    pub(in super::super) fn find_member(
        &self,
        id: &MemberId,
        epoch: Generation,
        instance: Option<&InstanceId>,
        reported: Reported<'_, P::Unit>,
    ) -> Result<MemberLookup, GroupError> {
        let current = &self.sender(id, instance)?.current;
        let owns_only_assigned = || {
            reported.is_some_and(|held| held.iter().all(|unit| current.assigned.contains_key(unit)))
        };
        let is_known =
            epoch == current.epoch || (epoch == current.previous_epoch && owns_only_assigned());
        if is_known && !current.is_away {
            Ok(MemberLookup::Known(id.clone()))
        } else {
            Err(GroupError::FencedEpoch)
        }
    }

    /// Finds the member for a join. An instance id can be taken over if its holder has left
    /// temporarily, or if either side uses the classic protocol.
    pub(in super::super) fn find_joining_member(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
        is_classic: bool,
    ) -> Result<MemberLookup, GroupError> {
        let holder = instance.and_then(|instance| self.by_instance.get(instance));
        match holder {
            Some(holder) if holder != id => {
                let before = self.members.get(holder).expect("every instance id is a member's");
                if !is_classic && !P::is_classic(&before.metadata) && !before.current.is_away {
                    return Err(GroupError::UnreleasedInstance);
                }
                Ok(MemberLookup::ReplacesStatic { before: holder.clone(), id: id.clone() })
            }
            Some(_) => Ok(MemberLookup::Known(id.clone())),
            None if self.members.contains_key(id) => Ok(MemberLookup::Known(id.clone())),
            None => Ok(MemberLookup::New(id.clone())),
        }
    }

    /// Finds the member for a joining heartbeat. A full group rejects only new members.
    pub(in super::super) fn admit_member(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
        members_max: usize,
    ) -> Result<MemberLookup, GroupError> {
        let lookup = self.find_joining_member(id, instance, false)?;
        if matches!(lookup, MemberLookup::New(_)) && self.members.len() >= members_max {
            return Err(GroupError::GroupFull);
        }
        Ok(lookup)
    }

    /// Adds or updates a member. `update` returns its new metadata, or `None` if that is unchanged.
    pub(in super::super) fn update_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        lookup: MemberLookup,
        records: &mut Vec<Record>,
        update: impl FnOnce(&P::Metadata) -> Option<P::Metadata>,
    ) -> MemberUpdate<P::Metadata> {
        let mut replaced_own_entry = false;
        let id = match lookup {
            MemberLookup::Known(id) => id,
            MemberLookup::New(id) => {
                self.members.insert(id.clone(), Member::new(id.clone(), P::Metadata::default()));
                id
            }
            MemberLookup::ReplacesStatic { before, id } => {
                // If `id` is already a member, drop that entry. It continues with the state of the
                // static member that it replaces.
                replaced_own_entry = self.take_member(group, cx, &id, records).is_some();
                self.replace_static_member(group, cx, &before, &id, records);
                id
            }
        };

        let member = self.members.get_mut(&id).expect("it is there by now");
        if member.current.is_away {
            member.current.is_away = false;
            records.push(member.current_record(group));
        }

        let Some(metadata) = update(&member.metadata) else {
            return MemberUpdate { id, previous: None, replaced_own_entry };
        };
        let previous = std::mem::replace(&mut member.metadata, metadata);
        self.protocol.on_member_added(&member.metadata, cx.cluster);
        self.protocol.on_member_removed(&previous);
        if let Some(instance) = P::instance(&previous) {
            self.by_instance.remove(instance);
        }
        if let Some(instance) = P::instance(&member.metadata) {
            self.by_instance.insert(instance.clone(), id.clone());
        }
        records.push(member.metadata_record(group));
        MemberUpdate { id, previous: Some(previous), replaced_own_entry }
    }

    /// Moves the state of the static member `old_id` to its new member id.
    fn replace_static_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        old_id: &MemberId,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) {
        let old = self.take_member(group, cx, old_id, records).expect("the instance id led to it");
        let mut member = Member::<P>::new(id.clone(), old.metadata);
        member.current = old.current;
        member.target = old.target;
        member.current.is_away = false;
        member.current.revoking.clear();
        if member.current.state == State::Unrevoked {
            member.current.state = State::Unreleased;
        }
        records.extend(member.records(group));
        self.insert_member(member, cx.cluster);
    }
}
