//! The handlers that consumer groups and streams groups share: members that leave, timers,
//! and the conversion of an empty group.

use std::collections::BTreeMap;

use super::super::appends::Completion;
use super::super::context::StepContext;
use super::super::event::{Expulsion, GroupError};
use super::super::heartbeat::HeartbeatKind;
use super::super::ids::{InstanceId, MemberId};
use super::super::members::Members;
use super::super::state::{CONSUMER, Group, Phase};
use super::super::subscription::Subscribed;
use super::super::timers::Timer;
use super::{AnyMembership, RecordKey};

impl Group {
    /// Returns the membership of a consumer group or a streams group.
    pub(in super::super) fn membership(&self) -> Option<&dyn AnyMembership> {
        match (&self.consumers, &self.streams) {
            (Some(consumers), _) => Some(&**consumers),
            (None, Some(streams)) => Some(&**streams),
            (None, None) => None,
        }
    }

    pub(super) fn membership_mut(&mut self) -> Option<&mut dyn AnyMembership> {
        match (&mut self.consumers, &mut self.streams) {
            (Some(consumers), _) => Some(&mut **consumers),
            (None, Some(streams)) => Some(&mut **streams),
            (None, None) => None,
        }
    }

    /// Updates the fields that all group types share from the membership.
    pub(in super::super) fn update_shared_state(&mut self, cx: &StepContext<'_>) {
        let Some(membership) = self.membership() else { return };
        let phase = if membership.count() == 0 { Phase::Empty } else { Phase::Stable };
        let group_type = membership.group_type();
        self.protocol_type = Some(group_type.name().into());
        if self.phase != phase {
            self.phase = phase;
            self.state_since = Some(cx.now.wall);
        }
    }

    /// Rebuilds the indexes and starts the timers after the log has been replayed.
    pub(in super::super) fn finish_membership_replay(&mut self, cx: &mut StepContext<'_>) {
        let group = self.id.clone();
        let Some(membership) = self.membership_mut() else { return };
        membership.finish_replay(&group, cx);
        self.update_shared_state(cx);
        // Without an epoch record, offset retention counts from now.
        self.state_since.get_or_insert(cx.now.wall);
    }

    /// Handles a heartbeat with which a member leaves, either permanently or temporarily.
    pub(in super::super) fn leave_by_heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        instance: Option<&InstanceId>,
        kind: HeartbeatKind,
    ) -> Result<(), GroupError> {
        let group = self.id.clone();
        let membership = self.membership_mut().ok_or(GroupError::GroupNotFound)?;
        membership.check_sender(id, instance)?;
        if kind == HeartbeatKind::Pause {
            let mut records = Vec::new();
            membership.pause(&group, cx, id, &mut records);
            self.write(cx, records, None);
        } else {
            cx.note_leave(&group, id, None);
            self.remove_and_reassign(cx, std::slice::from_ref(id));
        }
        Ok(())
    }

    /// Computes the targets once the assignment interval or the initial delay has passed.
    pub(in super::super) fn on_assign_timeout(&mut self, cx: &mut StepContext<'_>) {
        let group = self.id.clone();
        let is_dead = self.phase == Phase::Dead;
        let Some(membership) = self.membership_mut() else { return };
        *membership.assign_timer() = None;
        // A record after the group's tombstones would resurrect it.
        if is_dead {
            return;
        }
        let mut records = Vec::new();
        membership.assign_if_due(&group, cx, &mut records);
        self.write(cx, records, None);
    }

    /// Removes a member whose session has expired, or re-arms its timer if it has sent a heartbeat
    /// since.
    pub(in super::super) fn on_session_timeout(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        let group = self.id.clone();
        let Some(membership) = self.membership_mut() else { return };
        let Some((timers, is_away)) = membership.timers_of(id) else { return };
        timers.session = None;
        if cx.now.tick < timers.deadline {
            cx.timers.arm(&group, Timer::Member(id.clone()), &mut timers.session, timers.deadline);
            return;
        }
        if !is_away {
            cx.report_expulsion(&group, id, Expulsion::Silent);
        }
        self.remove_and_reassign(cx, std::slice::from_ref(id));
    }

    /// Removes a member that did not revoke, rejoin or sync within its rebalance timeout.
    pub(in super::super) fn on_rebalance_timeout(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
    ) {
        let Some(membership) = self.membership_mut() else { return };
        let Some((timers, _)) = membership.timers_of(id) else { return };
        timers.rebalance = None;
        cx.report_expulsion(&self.id, id, Expulsion::Late);
        self.remove_and_reassign(cx, std::slice::from_ref(id));
    }

    /// Removes members and reassigns what they had. Downgrades the group if only classic members
    /// remain.
    pub(in super::super) fn remove_and_reassign(
        &mut self,
        cx: &mut StepContext<'_>,
        ids: &[MemberId],
    ) {
        let group = self.id.clone();
        let Some(membership) = self.membership_mut() else { return };
        let mut records = Vec::new();
        for id in ids {
            membership.remove(&group, cx, id, &mut records);
        }
        if records.is_empty() {
            return;
        }
        if self.can_downgrade(cx) {
            self.downgrade(cx, records);
            return;
        }
        let Some(membership) = self.membership_mut() else { return };
        membership.bump_epoch(&group, cx, &mut records);
        membership.assign_if_due(&group, cx, &mut records);
        self.update_shared_state(cx);
        self.write(cx, records, None);
    }

    /// Converts a consumer group or a streams group to a classic group, if it is empty. Without a
    /// group record, its offsets would expire by their commit times.
    pub(in super::super) fn downgrade_if_empty(&mut self, cx: &mut StepContext<'_>) {
        let group = self.id.clone();
        let Some(membership) = self.membership_mut() else { return };
        if membership.count() != 0 {
            return;
        }
        cx.timers.disarm(&group, Timer::Assign, membership.assign_timer());
        let keys = RecordKey::of_empty(membership.group_type());
        self.reset_protocol_state();
        self.protocol_type = Some(CONSUMER.into());
        self.unwritten.extend(keys);
        let records = self.take_records_to_write(&BTreeMap::new());
        cx.append(records, Completion::Nothing);
    }

    /// Cancels all timers of the group. The caller must drop the members, which still refer to
    /// theirs.
    pub(in super::super) fn cancel_timers(&mut self, cx: &mut StepContext<'_>) {
        cx.timers.cancel_all(&self.id);
        self.join_timer = None;
        self.sync_timer = None;
        self.rewrite_timer = None;
    }

    /// Resets the protocol-specific state. The offsets and the generation are kept.
    pub(in super::super) fn reset_protocol_state(&mut self) {
        self.phase = Phase::Empty;
        self.protocol_type = None;
        self.protocol = None;
        self.leader = None;
        self.members = Members::default();
        self.pending_members.clear();
        self.expected_members.clear();
        self.unsynced.clear();
        self.subscribed = Subscribed::default();
        self.consumers = None;
        self.streams = None;
    }
}
