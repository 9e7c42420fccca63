//! One node of the quorum. Drives the `raft` crate's `RawNode`, persists its state and emits its
//! outputs.

mod changes;
mod divergence;
mod newcomer;
mod proposals;
mod reports;
mod startup;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, MessageType, Snapshot};
use raft::{ProgressState, RawNode, SnapshotStatus, StateRole};

use super::message::{change_of, node_of, raft_id_of};
use super::store::Store;
use super::wal::{INITIAL_BASE, StoredState, Wal};
use super::{Divergence, Message, NotLeader, Output, Progress, QuorumConfig, RaftError, Status};
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::os::Disk;
use crate::types::{BrokerId, limits};
use changes::{kind_from_wire, to_conf_change};
use reports::Reports;
use startup::StartupWait;

pub(crate) use proposals::{ChangeBasis, EntryBasis, ProposeError};
pub(crate) use reports::ReportOrigin;

/// The delay between the campaigns of nodes that learn of the leader's exit at the same time. It
/// avoids split votes.
const CAMPAIGN_STAGGER_TICKS: u32 = 2;
/// The largest factor by which repeated failed elections lengthen the election timeout.
const BACKOFF_MAX: u64 = 4;
/// How far a message's term or index may be ahead of ours. It keeps a faulty peer from pushing them
/// close to overflow.
const AHEAD_MAX: u64 = 1 << 32;

/// The local node of the metadata quorum.
///
/// Most methods change only memory. [`Quorum::drain`] writes the changes to disk and returns the
/// resulting actions.
pub struct Quorum<D> {
    config: QuorumConfig,
    node: RawNode<Store>,
    wal: Wal<D>,
    random: fastrand::Rng,
    /// The current election timeout. It overrides the one that the crate draws from an unseeded
    /// generator.
    timeout_ticks: usize,
    /// The term, role and leader for which the timeout was drawn. A change in any of them draws a
    /// new one.
    timeout_for: (u64, StateRole, u64),
    /// The last term that committed a proposal or had a stable leader. Initially the term at
    /// startup.
    last_stable_term: u64,
    /// The number of ticks since startup.
    ticks: u64,
    /// The current term, and the tick since which it has had a leader without interruption.
    led_since: (u64, u64),
    fast_election: Option<FastElection>,
    dead_leader: Option<DeadLeader>,
    /// The ticks since a snapshot was sent, for each member that has not responded to it.
    snapshot_ticks: BTreeMap<u64, u32>,
    /// The members that responded to this leader within the last election timeout, and the tick of
    /// each one's last response. The crate's `recent_active` flags cannot tell: every quorum check
    /// clears all of them until the next heartbeat.
    responded_at: BTreeMap<u64, u64>,
    /// The membership from each index on, back to the last snapshot.
    members: BTreeMap<u64, ConfState>,
    /// The index of the last emitted entry.
    emitted_index: u64,
    /// The fields of the last emitted [`Output::Role`].
    role: (Option<BrokerId>, u64, bool),
    /// Whether this node has known a leader since it started.
    was_led: bool,
    snapshot_wanted: bool,
    /// Whether this node, if it started without files (see `newcomer.rs`), has caught up. The log
    /// file may not record that yet.
    caught_up: bool,
    /// Whether this node has evidence of an existing cluster. A newcomer then does not bootstrap
    /// one.
    has_seen_cluster: bool,
    /// The votes that newcomers granted to this candidate. They count only together with enough
    /// other votes.
    newcomer_votes: Vec<raft::eraftpb::Message>,
    startup: Option<StartupWait>,
    term_ids: fastrand::Rng,
    /// See [`Quorum::assume_committed`].
    assumed_commit: u64,
    divergence: Option<Divergence>,
    /// The diverged candidates and leaders that were already logged, so that each causes only one
    /// warning.
    diverged_peers: BTreeSet<BrokerId>,
    reports: Reports,
    /// When the voters last changed, according to the leader that sent the last snapshot.
    leader_voters_since: Option<u64>,
    out: Vec<Output>,
    /// The error of a write that failed outside `drain`, which reports it.
    failed: Option<RaftError>,
}

/// A leader that is reported to have exited. Its messages that are still in flight must not delay
/// the election. The entry expires, because the report may be wrong.
#[derive(Clone, Copy, Debug)]
struct DeadLeader {
    id: u64,
    term: u64,
    ticks_left: u32,
}

/// The schedule of campaigns that start without waiting for the election timeout.
#[derive(Clone, Copy, Debug)]
struct FastElection {
    ticks_left: u32,
    next_in: u32,
    /// The ticks to wait after the next campaign. It doubles each time, so that a node with a slow
    /// disk can finish an election.
    pause: u32,
}

impl<D: Disk> Quorum<D> {
    /// Opens the stored log and snapshot.
    ///
    /// The first [`Quorum::drain`] emits the snapshot and the entries committed since. A sole voter
    /// is the leader after that call.
    pub fn open(disk: D, config: QuorumConfig) -> Result<Quorum<D>, RaftError> {
        if config.heartbeat_ticks == 0 || config.election_ticks <= config.heartbeat_ticks {
            return Err(RaftError::BadConfig {
                what: "the election timeout must be longer than the heartbeat interval",
            });
        }

        let (wal, stored) = Wal::open(disk, initial_state(&config))?;
        // A snapshot without a log is normal only for a joining node that crashed between writing
        // the two.
        if wal.is_empty()
            && stored.snapshot.is_some()
            && (!stored.newcomer || stored.members.get_voters() == [raft_id_of(config.me)])
        {
            return Err(RaftError::NoLog);
        }

        let applied = match &stored.snapshot {
            Some(snapshot) => snapshot.get_metadata().index,
            None => stored.base.index,
        };
        let members = BTreeMap::from([(applied, stored.members.clone())]);
        let mut out = Vec::new();
        if let Some(snapshot) = &stored.snapshot {
            out.push(Output::Restore { index: applied, state: snapshot.data.clone() });
        }
        let node_config = raw_node_config(&config, applied);
        let logger = super::logging::logger(config.me);
        let node = RawNode::new(&node_config, Store::new(stored), &logger).map_err(|_| {
            RaftError::BadConfig { what: "the stored members do not form a valid quorum" }
        })?;

        let mut quorum = Quorum {
            random: fastrand::Rng::with_seed(config.seed),
            term_ids: fastrand::Rng::with_seed(!config.seed),
            last_stable_term: node.raft.term,
            ticks: 0,
            led_since: (0, 0),
            config,
            node,
            wal,
            timeout_ticks: node_config.election_tick,
            timeout_for: (0, StateRole::Leader, 0),
            fast_election: None,
            dead_leader: None,
            snapshot_ticks: BTreeMap::new(),
            responded_at: BTreeMap::new(),
            members,
            emitted_index: applied,
            role: (None, 0, false),
            was_led: false,
            snapshot_wanted: false,
            caught_up: false,
            has_seen_cluster: false,
            newcomer_votes: Vec::new(),
            startup: None,
            assumed_commit: 0,
            divergence: None,
            diverged_peers: BTreeSet::new(),
            reports: Reports::default(),
            leader_voters_since: None,
            out,
            failed: None,
        };
        quorum.emit_members();
        quorum.override_election_timeout(false);
        Ok(quorum)
    }

    /// Advances the clock by one tick.
    pub fn tick(&mut self) {
        if !self.ensure_persisted() {
            return;
        }
        if self.node.raft.state == StateRole::Leader || self.may_campaign() {
            let due = self.node.tick();
            self.override_election_timeout(due);
        } else {
            // The time still counts, so that this node stops waiting for a silent leader and grants
            // its vote.
            let raft = &mut self.node.raft;
            raft.election_elapsed = raft.election_timeout().min(raft.election_elapsed + 1);
        }
        self.back_off();

        let count_down = |dead: DeadLeader| DeadLeader { ticks_left: dead.ticks_left - 1, ..dead };
        self.dead_leader = self.dead_leader.filter(|dead| dead.ticks_left > 0).map(count_down);
        self.responded_at.retain(|_, at| self.ticks - *at <= u64::from(self.config.election_ticks));
        self.tick_snapshots();
        self.tick_fast_election();
        self.tick_startup();
        self.tick_reports();
    }

    /// Returns how many of the next ticks only count time, so that they may come late.
    ///
    /// A follower's count ends just after the next heartbeat is due, because a pause of the
    /// process must not use up its election timeout.
    pub(crate) fn quiet_ticks(&self) -> u32 {
        let raft = &self.node.raft;
        let is_settled = raft.leader_id != raft::INVALID_ID
            && self.fast_election.is_none()
            && self.startup.is_none()
            && self.snapshot_ticks.is_empty();
        if !is_settled {
            return 0;
        }
        let heartbeat = raft.heartbeat_timeout();
        let (next_step, timeout) = match raft.state {
            StateRole::Leader => {
                (heartbeat.saturating_sub(raft.heartbeat_elapsed()), raft.election_timeout())
            }
            StateRole::Follower | StateRole::Candidate | StateRole::PreCandidate => {
                (heartbeat + 2, self.timeout_ticks)
            }
        };
        let due_in = next_step.min(timeout.saturating_sub(raft.election_elapsed));
        u32::try_from(due_in.saturating_sub(1)).unwrap_or(0)
    }

    /// Lengthens the election timeout with each term that commits no proposal, until a leader
    /// outlasts the longest timeout.
    ///
    /// Otherwise elections would fail forever if a round trip takes longer than the timeout, or if
    /// heartbeats queue behind a large entry that every new leader sends again. The crate's
    /// timeouts are fixed, so this slows down its election clock. Heartbeats are unaffected.
    fn back_off(&mut self) {
        let raft = &mut self.node.raft;
        self.ticks += 1;
        if raft.leader_id == raft::INVALID_ID || self.led_since.0 != raft.term {
            self.led_since = (raft.term, self.ticks);
        }

        let has_lasted = self.ticks - self.led_since.1
            >= 2 * BACKOFF_MAX * u64::from(self.config.election_ticks);
        // The first entry of a term is the leader's empty one, so a proposal is committed if the
        // entry before the commit index has this term.
        if has_lasted
            || raft.raft_log.match_term(raft.raft_log.committed.saturating_sub(1), raft.term)
        {
            self.last_stable_term = raft.term;
        }
        if !self
            .ticks
            .is_multiple_of(raft.term.saturating_sub(self.last_stable_term).clamp(1, BACKOFF_MAX))
        {
            raft.election_elapsed = raft.election_elapsed.saturating_sub(1);
        }
    }

    /// Reports unacknowledged snapshots as failed. The crate would wait forever for the response to
    /// a lost one.
    fn tick_snapshots(&mut self) {
        let waiting = |(id, progress): (&u64, &raft::Progress)| {
            (progress.state == ProgressState::Snapshot).then_some(*id)
        };
        let waiting: BTreeSet<u64> = match self.node.raft.state {
            StateRole::Leader => self.node.raft.prs().iter().filter_map(waiting).collect(),
            StateRole::Follower | StateRole::Candidate | StateRole::PreCandidate => BTreeSet::new(),
        };
        self.snapshot_ticks.retain(|id, _| waiting.contains(id));
        for id in waiting {
            let ticks = self.snapshot_ticks.entry(id).or_insert(0);
            *ticks += 1;
            if *ticks >= self.config.election_ticks {
                self.snapshot_ticks.remove(&id);
                self.node.report_snapshot(id, SnapshotStatus::Failure);
            }
        }
    }

    fn tick_fast_election(&mut self) {
        let Some(mut fast_election) = self.fast_election.take() else { return };
        if self.node.raft.leader_id != raft::INVALID_ID || fast_election.ticks_left == 0 {
            return;
        }
        fast_election.ticks_left -= 1;
        fast_election.next_in = fast_election.next_in.saturating_sub(1);
        if fast_election.next_in == 0 {
            fast_election.next_in =
                fast_election.pause + self.random.u32(0..CAMPAIGN_STAGGER_TICKS + 1);
            fast_election.pause = fast_election.pause.saturating_mul(2);
            self.campaign_now();
        }
        self.fast_election = Some(fast_election);
    }

    /// Handles a message from another node.
    ///
    /// An error means that the message was dropped. The quorum remains usable unless it is
    /// poisoned.
    pub fn receive(&mut self, message: Message) -> Result<(), RaftError> {
        self.wal.check()?;
        let kind = message.inner().get_msg_type();
        if let Some(what) = self.validate(&message) {
            return Err(RaftError::BadMessage { what });
        }

        // Check the history before stepping, because a majority that was restored from backups can
        // elect a second leader for a term.
        if !self.accepts_history(&message) {
            return Ok(());
        }
        let raft = &self.node.raft;
        if is_from_leader(kind)
            && message.term() == raft.term
            && ![raft::INVALID_ID, message.inner().from].contains(&raft.leader_id)
        {
            return Err(RaftError::BadMessage { what: "a second leader in one term" });
        }
        let is_dead =
            |dead: DeadLeader| (dead.id, dead.term) == (message.inner().from, message.term());
        if is_from_leader(kind) && self.dead_leader.is_some_and(is_dead) {
            return Ok(());
        }

        // These messages can make this node the leader immediately, and a leader's log must be on
        // disk.
        if matches!(
            kind,
            MessageType::MsgRequestVoteResponse
                | MessageType::MsgRequestPreVoteResponse
                | MessageType::MsgTimeoutNow
        ) {
            let is_persisted = self.ensure_persisted();
            if !is_persisted {
                return Ok(());
            }
        }

        if self.is_newcomer() {
            let is_ignored = self.ignores_as_newcomer(message.inner());
            if is_ignored {
                return Ok(());
            }
        }
        if self.report_lost_log(message.inner()) {
            return Ok(());
        }
        if self.request_snapshot_if_needed(&message) {
            return Ok(());
        }

        if kind == MessageType::MsgSnapshot {
            self.leader_voters_since = message.voter_set.as_ref().map(|set| set.since);
        }
        self.detect_lost_log(message.inner());
        self.step_or_hold(message);
        Ok(())
    }

    /// Passes a checked message to the `raft` crate.
    fn step(&mut self, message: Message) {
        let kind = message.inner().get_msg_type();
        let Some(message) = self.hold_newcomer_vote(message) else { return };
        let from = message.inner().from;
        let term = message.term();
        let commit = message.inner().commit;
        let queued_count = self.node.raft.msgs.len();

        // The crate returns an error for a response from a member that was just removed.
        let stepped = self.node.step(message.into_inner());
        if stepped.is_ok() {
            self.override_election_timeout(false);
            if matches!(kind, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse)
                && term == self.node.raft.term
            {
                self.responded_at.insert(from, self.ticks);
            }
        }

        self.mark_votes(queued_count);
        self.count_newcomer_votes();

        let raft = &self.node.raft;
        let led_by = (raft.leader_id, raft.term);
        let log = &raft.raft_log;
        // An entry of the leader's own term comes after all entries that were committed in earlier
        // terms.
        self.caught_up |= kind == MessageType::MsgAppend
            && led_by == (from, term)
            && log.last_term() == term
            && commit <= log.committed;
    }

    /// Returns why a message is invalid, if it is. The crate trusts its peers, and would panic or
    /// count entries that were never written.
    fn validate(&self, message: &Message) -> Option<&'static str> {
        let m = message.inner();
        let raft = &self.node.raft;
        let last_index = raft.raft_log.last_index();
        if m.to != raft.id || m.from == raft.id {
            return Some("it is for another node");
        }
        if m.term == 0 {
            return Some("it has no term");
        }
        if m.term > raft.term.saturating_add(AHEAD_MAX) {
            return Some("its term is too far ahead");
        }

        match m.get_msg_type() {
            MessageType::MsgAppend if m.index == 0 || m.log_term == 0 || m.log_term > m.term => {
                Some("entries without a valid previous index and term")
            }
            MessageType::MsgSnapshot if m.get_snapshot().get_metadata().term > m.term => {
                Some("a snapshot of a later term")
            }
            MessageType::MsgSnapshot
                if m.get_snapshot().get_metadata().index > last_index.saturating_add(AHEAD_MAX) =>
            {
                Some("its index is too far ahead")
            }
            MessageType::MsgAppendResponse
                if m.term == raft.term && m.index.max(m.commit) > last_index =>
            {
                Some("a response for entries that do not exist")
            }
            MessageType::MsgHeartbeatResponse if m.term == raft.term && m.commit > last_index => {
                Some("a response for entries that do not exist")
            }
            MessageType::MsgTimeoutNow if m.term != raft.term || m.from != raft.leader_id => {
                Some("a leadership transfer from a node that is not the leader")
            }
            _ => None,
        }
    }

    /// Returns the index that the next proposal would get.
    pub fn next_index(&self) -> u64 {
        self.node.raft.raft_log.last_index() + 1
    }

    /// Campaigns now, and repeatedly for two election timeouts. For use when it is known that there
    /// is no leader.
    pub(super) fn campaign(&mut self) {
        let pause = CAMPAIGN_STAGGER_TICKS;
        self.fast_election = Some(FastElection {
            ticks_left: self.config.election_ticks.saturating_mul(2),
            next_in: pause,
            pause,
        });
        self.campaign_now();
    }

    /// Reports which nodes are reachable, so that nodes that start together need not wait for an
    /// election timeout.
    ///
    /// The reachable voter with the lowest id campaigns as soon as there is a majority.
    /// Bootstrapping a cluster this early needs all voters, because a late one may belong to an
    /// existing cluster.
    pub fn peers_reached(&mut self, reached: &BTreeSet<BrokerId>) {
        let me = self.config.me;
        let voters = self.voters();
        let reachable: Vec<BrokerId> = voters
            .iter()
            .copied()
            .filter(|voter| *voter == me || reached.contains(voter))
            .collect();
        let needed = if self.would_bootstrap() { voters.len() } else { voters.len() / 2 + 1 };
        if let Some(wait) = &mut self.startup {
            wait.has_majority = reachable.len() > voters.len() / 2;
        }
        if !self.was_led
            && self.node.raft.leader_id == raft::INVALID_ID
            && reachable.len() >= needed
            && reachable.first() == Some(&me)
        {
            self.campaign();
        }
    }

    /// Reports that the leader's process has exited.
    ///
    /// This node forgets the leader, so that it grants votes again. It campaigns immediately if it
    /// is the first of the remaining voters, and otherwise after a short delay.
    pub fn leader_gone(&mut self) {
        let raft = &self.node.raft;
        let leader = raft.leader_id;
        let term = raft.term;
        if leader == raft::INVALID_ID || leader == raft.id {
            return;
        }
        if !self.ensure_persisted() {
            return;
        }

        self.dead_leader = Some(DeadLeader {
            id: leader,
            term,
            ticks_left: self.config.election_ticks.saturating_mul(2),
        });
        self.node.raft.become_follower(term, raft::INVALID_ID);
        self.override_election_timeout(false);

        let before_me = self
            .voters()
            .iter()
            .filter(|voter| **voter < self.config.me && raft_id_of(**voter) != leader)
            .count();
        let rank = u32::try_from(before_me).unwrap_or(u32::MAX);
        match rank {
            0 => self.campaign(),
            _ => {
                let next_in = rank.saturating_mul(CAMPAIGN_STAGGER_TICKS);
                self.fast_election = Some(FastElection {
                    ticks_left: self.config.election_ticks.saturating_mul(2),
                    next_in,
                    pause: CAMPAIGN_STAGGER_TICKS,
                });
            }
        }
    }

    /// Reports that a node's process has exited.
    pub fn peer_gone(&mut self, node: BrokerId) {
        self.forget_exited_peer(node);
        if self.wal.check().is_err() {
            return;
        }
        if self.node.raft.leader_id == raft_id_of(node) {
            self.leader_gone();
        } else {
            self.responded_at.remove(&raft_id_of(node));
            self.node.report_unreachable(raft_id_of(node));
        }
    }

    /// Starts a leadership transfer, which takes at most the current election timeout. Proposals
    /// are rejected in the meantime. A target that is not a voter is ignored.
    pub fn transfer_to(&mut self, to: BrokerId) -> Result<(), NotLeader> {
        self.check_is_leader()?;
        self.node.transfer_leader(raft_id_of(to));
        Ok(())
    }

    /// Returns the best target for a leadership transfer: the active voter with the longest log.
    ///
    /// Ties go to the next id in cyclic order, so that two nodes that cannot lead do not pass
    /// leadership back and forth.
    pub fn best_successor(&self) -> Option<BrokerId> {
        let status = self.status();
        let candidates = status.progress.iter().filter(|(node, progress)| {
            **node != status.me && progress.active && status.voters.contains(node)
        });
        candidates
            .max_by_key(|(node, progress)| (progress.matched, **node > status.me, Reverse(**node)))
            .map(|(node, _)| *node)
    }

    /// Persists pending changes, usually with a single sync, and then appends the resulting actions
    /// to `out`.
    ///
    /// After an error, the quorum never emits anything again.
    pub fn drain(&mut self, out: &mut Vec<Output>) -> Result<(), RaftError> {
        let mut early = Vec::new();
        self.drain_with(out, &mut |sends| early.extend(sends))?;
        out.splice(..0, early);
        Ok(())
    }

    /// Like [`Quorum::drain`]. A leader first gives its new entries to `send_early`, so that its
    /// followers sync them while it does.
    pub(crate) fn drain_with(
        &mut self,
        out: &mut Vec<Output>,
        send_early: &mut dyn FnMut(Vec<Output>),
    ) -> Result<(), RaftError> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        self.process_ready(send_early)?;
        out.append(&mut self.out);
        Ok(())
    }

    /// Stores `state` as the snapshot at `index`, and drops the older entries except for a short
    /// tail.
    ///
    /// # Panics
    ///
    /// Panics if the entry at `index` has not been emitted yet.
    pub fn compact(&mut self, index: u64, state: Bytes) -> Result<(), RaftError> {
        self.wal.check()?;
        assert!(index <= self.emitted_index, "a snapshot covers only emitted entries");
        // Reset this even if the snapshot is not newer than the last one, so that a later need for
        // one is reported again.
        self.snapshot_wanted = false;
        let stored = self.node.store().stored();
        let newest = stored
            .snapshot
            .as_ref()
            .map_or(INITIAL_BASE.index, |snapshot| snapshot.get_metadata().index);
        if index <= newest {
            return Ok(());
        }
        let Some(term) = stored.term(index) else { return Ok(()) };

        let mut snapshot = Snapshot { data: state, ..Default::default() };
        let (_, members) = self
            .members
            .range(..=index)
            .next_back()
            .expect("the members at the last snapshot are kept");
        let metadata = snapshot.mut_metadata();
        metadata.index = index;
        metadata.term = term;
        metadata.set_conf_state(members.clone());

        let voters_since = self.voters_since(index);
        let first_kept = self.members.range(..=index).next_back().map_or(index, |(at, _)| *at);
        self.members = self.members.split_off(&first_kept);
        let compacted = self.node.store().compacted(
            snapshot,
            voters_since,
            limits::RAFT_ENTRIES_KEPT_BYTES_MAX,
        );
        self.wal.compact(&compacted)?;
        self.node.mut_store().replace(compacted);
        Ok(())
    }

    /// Returns how many bytes the log has grown by since it was last compacted. After a restart,
    /// this counts the whole file.
    pub fn log_grown_bytes(&self) -> u64 {
        self.wal.grown_len()
    }

    /// Returns this node's view of the quorum.
    pub fn status(&self) -> Status {
        let raft = &self.node.raft;
        let progress = |(id, progress): (&u64, &raft::Progress)| {
            let has_responded = self.responded_at.contains_key(id);
            #[cfg(test)]
            let has_responded = if PlantedBug::HandoverMissed.is_planted() {
                progress.recent_active
            } else {
                has_responded
            };
            let active = has_responded || *id == raft.id;
            Some((node_of(*id)?, Progress { matched: progress.matched, active }))
        };
        let leads = raft.state == StateRole::Leader;
        Status {
            me: self.config.me,
            leader: node_of(raft.leader_id),
            is_active_leader: self.is_ready_leader(),
            term: raft.term,
            commit_index: raft.raft_log.committed,
            first_index: raft.raft_log.first_index(),
            last_index: raft.raft_log.last_index(),
            voters: self.voters(),
            learners: self.learners(),
            progress: if leads {
                raft.prs().iter().filter_map(progress).collect()
            } else {
                BTreeMap::new()
            },
        }
    }

    /// Whether this node is the leader, and the quorum has one voter and no learners.
    pub(crate) fn leads_alone(&self) -> bool {
        let members = self.node.raft.prs().conf();
        members.voters().ids().len() == 1 && members.learners().is_empty() && self.is_ready_leader()
    }

    fn voters(&self) -> BTreeSet<BrokerId> {
        self.node.raft.prs().conf().voters().ids().iter().filter_map(node_of).collect()
    }

    fn is_only_voter(&self) -> bool {
        self.voters() == BTreeSet::from([self.config.me])
    }

    fn learners(&self) -> BTreeSet<BrokerId> {
        self.node.raft.prs().conf().learners().iter().copied().filter_map(node_of).collect()
    }

    fn not_leader(&self) -> NotLeader {
        NotLeader { leader: node_of(self.node.raft.leader_id) }
    }

    fn check_is_leader(&self) -> Result<(), NotLeader> {
        let leads = self.node.raft.state == StateRole::Leader && self.wal.check().is_ok();
        if leads { Ok(()) } else { Err(self.not_leader()) }
    }

    /// Whether this node is the leader and has emitted the first entry of its term, and with it all
    /// entries of earlier terms.
    fn is_ready_leader(&self) -> bool {
        let raft = &self.node.raft;
        raft.state == StateRole::Leader
            && raft.raft_log.term(self.emitted_index).is_ok_and(|term| term == raft.term)
    }

    fn campaign_now(&mut self) {
        if !self.ensure_persisted() {
            return;
        }
        if self.voters().contains(&self.config.me) && self.may_campaign() {
            // This fails only if the node is already the leader.
            let _ = self.node.campaign();
            self.override_election_timeout(true);
        }
    }

    /// Replaces the election timeout that the crate may just have drawn with one from the seeded
    /// generator. Draws a new value only if `redraw` is set, or the term, role or leader changed.
    /// Does not restart the timer.
    fn override_election_timeout(&mut self, redraw: bool) {
        let raft = &mut self.node.raft;
        let present = (raft.term, raft.state, raft.leader_id);
        if redraw || present != self.timeout_for {
            let ticks = self.config.election_ticks;
            self.timeout_ticks = usize::try_from(ticks + self.random.u32(0..ticks))
                .expect("a usize has at least 32 bits");
            self.timeout_for = present;
        }
        raft.set_randomized_election_timeout(self.timeout_ticks);
    }

    /// Persists entries and snapshots received from a leader, which must happen before this node
    /// can be elected. Returns false on failure.
    fn ensure_persisted(&mut self) -> bool {
        let log = &self.node.raft.raft_log;
        let is_unpersisted = self.node.raft.state != StateRole::Leader
            && (!log.unstable_entries().is_empty() || log.unstable_snapshot().is_some());
        if is_unpersisted && let Err(error) = self.process_ready(&mut drop) {
            self.failed = Some(error);
        }
        self.wal.check().is_ok()
    }

    /// Processes all of the crate's pending work. A sole voter elects itself here.
    fn process_ready(&mut self, send_early: &mut dyn FnMut(Vec<Output>)) -> Result<(), RaftError> {
        self.wal.check()?;
        let mut campaigned = false;
        loop {
            while self.node.has_ready() {
                self.process_one_ready(send_early)?;
            }
            let raft = &self.node.raft;
            let alone = raft.state == StateRole::Follower
                && raft.leader_id == raft::INVALID_ID
                && self.is_only_voter()
                && self.may_campaign();
            if !alone || campaigned {
                break;
            }
            campaigned = true;
            let _ = self.node.campaign();
        }

        self.override_election_timeout(false);
        self.emit_role();
        self.check_reports();
        let is_wanted = self.node.store().take_snapshot_wanted();
        if is_wanted && !self.snapshot_wanted {
            self.snapshot_wanted = true;
            self.out.push(Output::SnapshotWanted);
        }
        Ok(())
    }

    /// Processes one `Ready` of the crate: persists it, then emits its messages, then its committed
    /// entries.
    fn process_one_ready(
        &mut self,
        send_early: &mut dyn FnMut(Vec<Output>),
    ) -> Result<(), RaftError> {
        let mut ready = self.node.ready();
        let must_sync = ready.must_sync();
        let entries = ready.take_entries();
        let hard_state = ready.hs().cloned();
        let snapshot = Some(ready.snapshot()).filter(|snapshot| !snapshot.is_empty()).cloned();
        // A newcomer that wins an election has caught up by definition, even if only newcomers
        // voted for it.
        let caught_up =
            self.is_newcomer() && (self.caught_up || self.node.raft.state == StateRole::Leader);

        // A leader that forgot its term could lead it again, with other entries.
        let is_term_stored = self.node.store().stored().hard_state.term == self.node.raft.term;
        let store = self.node.mut_store();
        if caught_up {
            store.set_caught_up();
        }
        if let Some(snapshot) = &snapshot {
            let index = snapshot.get_metadata().index;
            store.install(snapshot.clone(), self.leader_voters_since.unwrap_or(index).min(index));
        }
        store.append(entries.clone());
        if let Some(hard_state) = &hard_state {
            store.set_hard_state(hard_state.clone());
        }
        self.start_term();

        if snapshot.is_some() || caught_up {
            self.wal.replace(self.node.store().stored())?;
        } else if must_sync {
            // Only a leader has these messages. It reads no response before its own sync ends.
            if is_term_stored && self.is_ready_leader() && self.out.is_empty() {
                self.emit_messages(ready.take_messages());
                send_early(std::mem::take(&mut self.out));
            }
            // The commit index may have advanced in an earlier step that needed no write. It shows
            // which entries a leader must have.
            let stored = self.node.store().stored();
            self.wal.append(Some(&stored.hard_state), &entries, stored)?;
        }

        if let Some(snapshot) = snapshot {
            self.emit_snapshot(&snapshot);
        }
        self.emit_messages(ready.take_messages());
        self.emit_messages(ready.take_persisted_messages());
        let mut committed = ready.take_committed_entries();
        let mut light = self.node.advance_append(ready);
        if let Some(commit) = light.commit_index() {
            self.node.mut_store().set_commit(commit);
        }
        self.emit_messages(light.take_messages());
        committed.extend(light.take_committed_entries());

        let changes_members = committed.iter().any(|entry| change_of(entry).is_some());
        for entry in committed {
            self.emit_entry(entry);
        }
        self.node.advance_apply_to(self.emitted_index);
        if changes_members {
            // Persist the commit index. Otherwise a restart would revert to the old membership, and
            // could wait for a removed voter.
            let stored = self.node.store().stored();
            self.wal.append(Some(&stored.hard_state), &[], stored)?;
        }
        Ok(())
    }

    fn emit_messages(&mut self, mut messages: Vec<raft::eraftpb::Message>) {
        messages.retain(|message| self.may_send(message));
        for mut message in messages.into_iter().filter_map(Message::new) {
            self.attach_history(&mut message);
            message.was_led = self.was_led;
            if message.inner().get_msg_type() == MessageType::MsgAppend
                && message.inner().index == INITIAL_BASE.index
            {
                message.founders = self.founders();
            }
            self.out.push(Output::Send { to: message.to(), message });
        }
    }

    fn emit_snapshot(&mut self, snapshot: &Snapshot) {
        let metadata = snapshot.get_metadata();
        self.emitted_index = metadata.index;
        self.members = BTreeMap::from([(metadata.index, metadata.get_conf_state().clone())]);
        self.out.push(Output::Restore { index: metadata.index, state: snapshot.data.clone() });
        self.emit_members();
    }

    fn emit_entry(&mut self, entry: Entry) {
        assert!(entry.index == self.emitted_index + 1, "committed entries come one by one");
        self.emitted_index = entry.index;
        let change = change_of(&entry);
        let data = if change.is_some() { Bytes::new() } else { entry.data };
        self.out.push(Output::Commit { index: entry.index, term: entry.term, entry: data });

        let Some(change) = change else { return };
        let change = to_conf_change(
            kind_from_wire(change.kind),
            BrokerId::new(change.node).expect("the decoder checked it"),
        );
        // The crate rejects the removal of the last voter, consistently on all nodes.
        if let Ok(members) = self.node.apply_conf_change(&change) {
            self.members.insert(entry.index, members);
            self.emit_members();
        }
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !raft.promotable() {
            // An earlier leader proposed to remove this one.
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }

    fn emit_members(&mut self) {
        self.out.push(Output::Members { voters: self.voters(), learners: self.learners() });
    }

    fn emit_role(&mut self) {
        let role = (node_of(self.node.raft.leader_id), self.node.raft.term, self.is_ready_leader());
        if role != self.role {
            self.role = role;
            let (leader, term, is_active_leader) = role;
            if leader.is_some() {
                self.was_led = true;
                self.startup = None;
            }
            self.out.push(Output::Role { leader, term, is_active_leader });
        }
    }
}

impl<D> std::fmt::Debug for Quorum<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let raft = &self.node.raft;
        write!(
            f,
            "Quorum({}, term {}, {:?}, leader {:?})",
            self.config.me,
            raft.term,
            raft.state,
            node_of(raft.leader_id)
        )
    }
}

/// Returns the initial state of a node that has no files.
fn initial_state(config: &QuorumConfig) -> StoredState {
    let newcomer = config.voters != BTreeSet::from([config.me]);
    if !config.voters.contains(&config.me) {
        return StoredState { newcomer, ..StoredState::default() };
    }
    let mut stored = StoredState { base: INITIAL_BASE, newcomer, ..StoredState::default() };
    stored.hard_state.term = INITIAL_BASE.term;
    stored.hard_state.commit = INITIAL_BASE.index;
    stored.members =
        (config.voters.iter().copied().map(raft_id_of).collect::<Vec<_>>(), Vec::new()).into();
    stored
}

/// Returns the config for the `raft` crate. `applied` is the last index that needs no replay.
fn raw_node_config(config: &QuorumConfig, applied: u64) -> raft::Config {
    let ticks = |count: u32| usize::try_from(count).expect("a usize has at least 32 bits");
    raft::Config {
        id: raft_id_of(config.me),
        election_tick: ticks(config.election_ticks),
        heartbeat_tick: ticks(config.heartbeat_ticks),
        applied,
        max_size_per_msg: limits::RAFT_MESSAGE_BYTES_MAX,
        max_inflight_msgs: limits::RAFT_MESSAGES_IN_FLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        ..raft::Config::default()
    }
}

fn is_from_leader(kind: MessageType) -> bool {
    matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot)
}
