//! Handles SyncGroup for classic groups: stores the leader's assignment, then gives each member its
//! part.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::appends::Completion;
use super::context::StepContext;
use super::event::{GroupError, Reply, Sync, SyncReply, Ticket};
use super::ids::{Generation, MemberId};
use super::state::{Group, Phase};
use super::timers::Timer;

impl Group {
    /// Handles a SyncGroup request. The response may be parked until the assignment is committed.
    pub(super) fn sync(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, sync: Sync) {
        if self.consumers.is_some() {
            self.sync_consumers(cx, ticket, &sync);
            return;
        }
        match self.try_sync(cx, ticket, sync) {
            Ok(Some(synced)) => cx.reply(ticket, Reply::Sync(Ok(synced))),
            Ok(None) => (),
            Err(error) => cx.reply(ticket, Reply::Sync(Err(error))),
        }
    }

    fn try_sync(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        sync: Sync,
    ) -> Result<Option<SyncReply>, GroupError> {
        let member = self.check_current(&sync.sender)?;
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol, &self.protocol)
        {
            return Err(GroupError::InconsistentProtocol);
        }
        match self.phase {
            Phase::Empty => Err(GroupError::UnknownMember),
            Phase::Dead => Err(GroupError::Dead),
            Phase::Preparing { .. } => Err(GroupError::RebalanceInProgress),
            Phase::Stable => {
                self.mark_synced(cx, &member);
                self.expect_heartbeat(cx, &member);
                Ok(Some(self.sync_reply(&member)))
            }
            Phase::Completing => {
                self.park_sync(cx, ticket, &member);
                if self.is_leader(&member) {
                    self.write_assignments(cx, sync.assignments);
                }
                Ok(None)
            }
        }
    }

    fn park_sync(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, member: &MemberId) {
        self.mark_synced(cx, member);
        let known = self.members.get_mut(member).expect("the member was checked");
        if let Some(before) = known.syncing.replace(ticket) {
            cx.reply(before, Reply::Sync(Err(GroupError::RebalanceInProgress)));
        }
    }

    fn mark_synced(&mut self, cx: &mut StepContext<'_>, member: &MemberId) {
        self.unsynced.remove(member);
        if self.unsynced.is_empty() {
            cx.timers.disarm(&self.id, Timer::Sync, &mut self.sync_timer);
        }
    }

    fn write_assignments(&mut self, cx: &mut StepContext<'_>, assignments: Vec<(MemberId, Bytes)>) {
        let assignments: BTreeMap<MemberId, Bytes> = assignments.into_iter().collect();
        self.is_written = true;
        let records = self.take_records_to_write(&assignments);
        cx.append(
            records,
            Completion::Assign { group: self.id.clone(), generation: self.generation, assignments },
        );
    }

    /// Makes the group stable once its assignment is committed, and responds to the parked
    /// requests. A member that the leader omitted gets an empty assignment.
    pub(super) fn on_assignment_committed(
        &mut self,
        cx: &mut StepContext<'_>,
        generation: Generation,
        assignments: &BTreeMap<MemberId, Bytes>,
    ) {
        // A rebalance may have started in the meantime. It has already failed the parked requests.
        if self.phase != Phase::Completing || self.generation != generation {
            return;
        }

        self.phase = Phase::Stable;
        self.state_since = Some(cx.now.wall);
        for member in self.members.iter_mut() {
            member.assignment = assignments.get(&member.id).cloned().unwrap_or_default();
        }
        self.unwatch_assigned_topics();

        for id in self.members.ids(|member| member.syncing.is_some()) {
            let member = self.members.get_mut(&id).expect("it was just listed");
            let ticket = member.syncing.take().expect("filtered by it");
            let synced = self.sync_reply(&id);
            cx.reply(ticket, Reply::Sync(Ok(synced)));
            // The session timer may have fired without effect while the request was parked.
            self.expect_heartbeat(cx, &id);
        }
    }

    /// Starts a new rebalance after the assignment failed to be written.
    pub(super) fn on_assignment_failed(
        &mut self,
        cx: &mut StepContext<'_>,
        generation: Generation,
        why: GroupError,
    ) {
        if self.phase == Phase::Completing && self.generation == generation {
            self.drop_assignments(cx, why);
            self.prepare_rebalance(cx);
        }
    }

    fn sync_reply(&self, member: &MemberId) -> SyncReply {
        SyncReply {
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: self
                .members
                .get(member)
                .map(|member| member.assignment.clone())
                .unwrap_or_default(),
        }
    }
}

/// Whether both values are present and differ.
fn differs(sent: &Option<Arc<str>>, known: &Option<Arc<str>>) -> bool {
    match (sent, known) {
        (Some(sent), Some(known)) => sent != known,
        (None, _) | (_, None) => false,
    }
}
