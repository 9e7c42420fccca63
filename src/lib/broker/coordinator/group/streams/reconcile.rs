//! The rules that tasks add to the reconciliation in `membership/reconcile.rs`.
//!
//! - A member waits for a task while another member of its process has that in any role, because
//!   they share one state directory.
//! - A task changes its role on a member in one step. If it were revoked in between, the client
//!   would drop its in-memory stores.

use std::collections::BTreeSet;

use super::super::context::StepContext;
use super::super::ids::MemberId;
use super::super::membership::{Current, Goal, Reported};
use super::super::record::Record;
use super::task::{Role, Task};
use super::{StreamsGroup, StreamsMember};
use crate::types::GroupId;

impl StreamsGroup {
    /// Moves a member towards its target. Returns whether its assignment changed.
    pub(super) fn reconcile(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        reported: Reported<'_, Task>,
        records: &mut Vec<Record>,
    ) -> bool {
        let member = self.members.get(id).expect("the caller has found it");
        if member.is_reconciled(self.assigned_epoch) {
            return false;
        }
        let held_in_process = self.held_by_other_threads(member);

        let member = self.members.get_mut(id).expect("the caller has found it");
        // A standby task stays until the active one is free.
        let is_promoted = |task: &&Task| member.target.contains(&task.in_role(Role::Active));
        let promoted = member.current.assigned.keys().filter(is_promoted);
        let wanted: BTreeSet<Task> = member.target.iter().chain(promoted).cloned().collect();
        let goal = Goal::<Task> {
            epoch: self.assigned_epoch,
            target: &wanted,
            is_subscribed: &|_| true,
            is_blocked: &|task| held_in_process.contains(&task.in_role(Role::Active)),
        };

        let before = member.current.clone();
        // If a member has missed a promotion, the first round can give it back the standby task that
        // it reports. It would never report again, so the second round confirms that revocation.
        for _ in 0..2 {
            let owned = reported.map(|tasks| with_promotions(tasks, &member.current));
            member.current.reconcile(id, &goal, owned.as_ref(), &mut self.owners);
            swap_roles(&mut member.current, &member.target);
        }
        if member.current == before {
            return false;
        }
        member.store_current(group, cx, records);
        let has_changed = !member.current.assigned.keys().eq(before.assigned.keys());
        self.protocol.endpoints_changed |= has_changed && member.metadata.endpoint.is_some();
        has_changed
    }

    /// Returns the tasks that the other members of the process have, all as active tasks.
    fn held_by_other_threads(&self, member: &StreamsMember) -> BTreeSet<Task> {
        self.members
            .values()
            .filter(|it| it.id != member.id && it.metadata.process == member.metadata.process)
            .flat_map(|it| it.current.assigned.keys().chain(it.current.revoking.keys()))
            .map(|task| task.in_role(Role::Active))
            .collect()
    }
}

/// Drops the standby copy of a task that has become active, and adds the one of an active task
/// that is being revoked.
fn swap_roles(current: &mut Current<Task>, target: &BTreeSet<Task>) {
    let is_active = |task: &&Task| task.role == Role::Active;
    let standby = |task: &Task| task.in_role(Role::Standby);
    let promoted: Vec<Task> = current.assigned.keys().filter(is_active).map(standby).collect();
    for task in &promoted {
        current.assigned.remove(task);
    }
    for task in current.revoking.keys().filter(is_active).map(standby) {
        if target.contains(&task) {
            current.assigned.entry(task).or_insert(current.epoch);
        }
    }
}

/// Counts a reported standby task as active if the member has been given it as that. The response
/// with the promotion was lost or is still in flight.
pub(super) fn with_promotions(
    reported: &BTreeSet<Task>,
    current: &Current<Task>,
) -> BTreeSet<Task> {
    let promoted = |task: &Task| {
        let active = task.in_role(Role::Active);
        let is_promoted =
            current.held_since(task).is_none() && current.held_since(&active).is_some();
        if is_promoted { active } else { task.clone() }
    };
    reported.iter().map(promoted).collect()
}
