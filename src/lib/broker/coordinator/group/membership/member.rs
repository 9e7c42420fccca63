//! A member of a consumer group or a streams group, and its timers.

use std::collections::BTreeSet;

use super::super::context::StepContext;
use super::super::ids::{Generation, MemberId};
use super::super::record::Record;
use super::super::timers::Timer;
use super::{Current, GroupProtocol, State};
use crate::types::{GroupId, Tick};

/// A member of a consumer group or a streams group.
#[derive(Debug)]
pub(in super::super) struct Member<P: GroupProtocol> {
    pub(in super::super) id: MemberId,
    pub(in super::super) metadata: P::Metadata,
    pub(in super::super) transient: P::Transient,
    pub(in super::super) current: Current<P::Unit>,
    pub(in super::super) target: BTreeSet<P::Unit>,
    pub(in super::super) timers: MemberTimers,
}

/// The deadlines of a member.
#[derive(Debug, Default)]
pub(in super::super) struct MemberTimers {
    /// When the session expires. Its timer may fire earlier, because a heartbeat updates only this
    /// field.
    pub(super) deadline: Tick,
    pub(super) session: Option<Tick>,
    /// The deadline for revoking units, or for a classic member to rejoin or sync.
    pub(in super::super) rebalance: Option<Tick>,
}

impl<P: GroupProtocol> Member<P> {
    pub(in super::super) fn new(id: MemberId, metadata: P::Metadata) -> Member<P> {
        Member {
            id,
            metadata,
            transient: P::Transient::default(),
            current: Current::default(),
            target: BTreeSet::new(),
            timers: MemberTimers::default(),
        }
    }

    /// Whether the member has reached its target of this epoch.
    pub(in super::super) fn is_reconciled(&self, epoch: Generation) -> bool {
        self.current.state == State::Stable && self.current.epoch == epoch
    }

    /// Restarts the session timeout. A timer that is armed for an earlier time stays, and checks
    /// the deadline when it fires.
    pub(in super::super) fn expect_heartbeat(&mut self, group: &GroupId, cx: &mut StepContext<'_>) {
        let within_ms = P::session_timeout_ms(group, &self.metadata, cx.cluster);
        let deadline = cx.now.tick.plus_ms(within_ms);
        self.timers.deadline = deadline;
        if self.timers.session.is_none_or(|timer| deadline < timer) {
            let timer = Timer::Member(self.id.clone());
            cx.timers.arm(group, timer, &mut self.timers.session, deadline);
        }
    }

    /// Starts the rebalance timeout, within which the member must revoke, rejoin or sync.
    pub(in super::super) fn start_rebalance_timer(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
    ) {
        let within_ms = u64::try_from(P::rebalance_timeout_ms(&self.metadata)).unwrap_or(0);
        let timer = Timer::Rebalance(self.id.clone());
        cx.timers.arm(group, timer, &mut self.timers.rebalance, cx.now.tick.plus_ms(within_ms));
    }

    /// Adds the record of a changed assignment, and runs the rebalance timeout while the member
    /// must revoke units.
    pub(in super::super) fn store_current(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        records: &mut Vec<Record>,
    ) {
        records.push(self.current_record(group));
        match self.current.state {
            State::Unrevoked => self.start_rebalance_timer(group, cx),
            State::Stable | State::Unreleased => {
                let timer = Timer::Rebalance(self.id.clone());
                cx.timers.disarm(group, timer, &mut self.timers.rebalance);
            }
        }
    }
}
