//! The first election after all nodes were down waits briefly for every voter, so that the newest
//! log wins.
//!
//! Any majority would do if no node had lost entries. But after a restore from backups of different
//! ages, only one node may have the last committed entries, and it would have to stop if the others
//! elected a leader without it.

use std::collections::BTreeMap;

use raft::StateRole;
use raft::eraftpb::MessageType;

use super::super::Message;
use super::Quorum;
use crate::os::Disk;
use crate::types::BrokerId;

/// While this lasts, a candidate needs the pre-votes of all voters.
#[derive(Debug)]
pub(super) struct StartupWait {
    ticks_left: u32,
    /// Whether a majority is reachable. The wait counts down only then.
    pub(super) has_majority: bool,
    /// Granted pre-votes that the `raft` crate has not seen yet.
    grants: BTreeMap<BrokerId, Message>,
}

impl<D: Disk> Quorum<D> {
    /// Makes the first election wait up to `ticks` for all voters. The time starts when
    /// [`Quorum::peers_reached`] reports a majority.
    pub(crate) fn await_all_voters(&mut self, ticks: u32) {
        if !self.is_newcomer() {
            self.startup = Some(StartupWait {
                ticks_left: ticks,
                has_majority: false,
                grants: BTreeMap::new(),
            });
        }
    }

    pub(super) fn tick_startup(&mut self) {
        let Some(wait) = &mut self.startup else { return };
        wait.ticks_left = wait.ticks_left.saturating_sub(u32::from(wait.has_majority));
        if wait.ticks_left == 0 {
            self.end_startup();
        }
    }

    /// Passes a message to the `raft` crate, unless it is a pre-vote that has to wait for the
    /// others.
    pub(super) fn step_or_hold(&mut self, message: Message) {
        let me = self.config.me;
        let raft = &self.node.raft;
        let received = message.inner();
        let is_grant =
            received.get_msg_type() == MessageType::MsgRequestPreVoteResponse && !received.reject;
        let has_newer_log = received.get_msg_type() == MessageType::MsgRequestPreVote
            && raft.state == StateRole::Follower
            && !raft.raft_log.is_up_to_date(received.index, received.log_term);

        match &mut self.startup {
            Some(wait) if is_grant => {
                // A voter that has followed a leader since its own start shows that not all nodes
                // were down.
                let was_running = message.was_led;
                wait.grants.insert(message.from(), message);
                let granted: Vec<BrokerId> = wait.grants.keys().copied().collect();
                if was_running
                    || self.voters().iter().all(|voter| *voter == me || granted.contains(voter))
                {
                    self.end_startup();
                }
            }
            Some(_) | None => {
                self.step(message);
                // The candidate cannot win without this node, which need not wait for its own
                // timeout.
                if has_newer_log
                    && self.startup.is_some()
                    && self.fast_election.is_none()
                    && self.node.raft.leader_id == raft::INVALID_ID
                {
                    self.campaign();
                }
            }
        }
    }

    fn end_startup(&mut self) {
        let Some(wait) = self.startup.take() else { return };
        for grant in wait.grants.into_values() {
            self.step(grant);
        }
    }
}
