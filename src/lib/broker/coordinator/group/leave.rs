//! Handles LeaveGroup, which members send for themselves and admin clients send for static members.

use super::context::StepContext;
use super::event::{GroupError, LeavingMember};
use super::join::reject_join;
use super::state::{Group, Phase};

impl Group {
    /// Removes members and returns one result for each. Triggers at most one rebalance.
    pub(super) fn leave(
        &mut self,
        cx: &mut StepContext<'_>,
        leaving: Vec<LeavingMember>,
    ) -> Result<Vec<Result<(), GroupError>>, GroupError> {
        if self.phase == Phase::Dead {
            return Err(GroupError::Dead);
        }
        if self.consumers.is_some() {
            return Ok(self.leave_consumers(cx, leaving));
        }

        let count_before = self.members.count();
        let mut results = Vec::with_capacity(leaving.len());
        for one in leaving {
            let result = self.leave_one(cx, one);
            results.push(result);
        }

        match self.phase {
            Phase::Stable | Phase::Completing if self.members.count() < count_before => {
                self.prepare_rebalance(cx)
            }
            Phase::Preparing { .. } => self.complete_join_if_ready(cx),
            Phase::Stable | Phase::Completing | Phase::Empty | Phase::Dead => (),
        }
        Ok(results)
    }

    fn leave_one(
        &mut self,
        cx: &mut StepContext<'_>,
        leaving: LeavingMember,
    ) -> Result<(), GroupError> {
        let id = match (leaving.member, leaving.instance) {
            (None, None) => return Err(GroupError::UnknownMember),
            (None, Some(instance)) => {
                self.members.of_instance(&instance).cloned().ok_or(GroupError::UnknownMember)?
            }
            (Some(pending), _) if self.pending_members.contains_key(&pending) => pending,
            (Some(member), instance) => self.check_member(Some(&member), instance.as_ref())?,
        };
        if self.members.get(&id).is_some() {
            cx.note_leave(&self.id, &id, leaving.reason.as_deref());
        }
        if let Some(ticket) = self.members.take_join(&id) {
            reject_join(cx, ticket, None, GroupError::UnknownMember);
        }
        self.remove_member(cx, &id);
        Ok(())
    }
}
