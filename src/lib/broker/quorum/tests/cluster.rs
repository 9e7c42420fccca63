//! A single-threaded test cluster. Its network drops, delays and partitions messages, and its disks
//! lose unsynced data in a crash. Raft's safety properties are checked at every step.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use crc_fast::crc32_iscsi as crc32c;

use crate::broker::quorum::{Message, Output, Quorum, QuorumConfig, RaftError};
use crate::os::Disk;
use crate::types::BrokerId;

pub fn id(node: i32) -> BrokerId {
    BrokerId::new(node).expect("positive")
}

/// The faults to inject into a disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub sync_fails: bool,
    pub append_fails: bool,
    /// Replacing this file fails because the disk is full.
    pub no_space_for: Option<&'static str>,
    /// Syncs report success but persist nothing.
    pub ignores_sync: bool,
}

#[derive(Debug, Default)]
pub struct Files {
    /// The contents that survive a crash.
    pub durable: BTreeMap<String, Vec<u8>>,
    /// The contents that reads return.
    pub visible: BTreeMap<String, Vec<u8>>,
    pub faults: Faults,
    pub syncs: usize,
}

/// A disk that outlives its node.
#[derive(Clone, Debug, Default)]
pub struct TestDisk(pub Rc<RefCell<Files>>);

impl TestDisk {
    /// Drops unsynced data, except for a random prefix of what was appended.
    pub fn crash(&self, random: &mut fastrand::Rng) {
        let mut files = self.0.borrow_mut();
        let files = &mut *files;
        for (name, visible) in &mut files.visible {
            let durable = files.durable.entry(name.clone()).or_default();
            if visible.starts_with(durable) {
                let torn = random.usize(durable.len()..visible.len() + 1);
                visible.truncate(torn);
            } else {
                visible.clone_from(durable);
            }
            durable.clone_from(visible);
        }
    }
}

impl TestDisk {
    pub fn begins_with(&self, name: &str, bytes: &[u8]) -> bool {
        self.0.borrow().visible.get(name).is_some_and(|visible| visible.starts_with(bytes))
    }
}

impl Disk for TestDisk {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.borrow().visible.get(name).cloned())
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut files = self.0.borrow_mut();
        if files.faults.append_fails {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        files.visible.entry(name.to_owned()).or_default().extend_from_slice(bytes);
        Ok(())
    }

    fn truncate(&mut self, name: &str, bytes_len: u64) -> io::Result<()> {
        self.0
            .borrow_mut()
            .visible
            .entry(name.to_owned())
            .or_default()
            .truncate(usize::try_from(bytes_len).expect("small"));
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let mut files = self.0.borrow_mut();
        files.syncs += 1;
        if files.faults.sync_fails {
            return Err(io::Error::other("sync failed"));
        }
        if !files.faults.ignores_sync {
            let visible = files.visible.get(name).cloned().unwrap_or_default();
            files.durable.insert(name.to_owned(), visible);
        }
        Ok(())
    }

    fn replace(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut files = self.0.borrow_mut();
        if files.faults.append_fails || files.faults.no_space_for == Some(name) {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        files.visible.insert(name.to_owned(), bytes.to_vec());
        files.durable.insert(name.to_owned(), bytes.to_vec());
        Ok(())
    }
}

/// One node: its quorum while it runs, and what it has applied.
pub struct Node {
    pub quorum: Option<Quorum<TestDisk>>,
    pub disk: TestDisk,
    /// The index of the last applied entry.
    pub applied: u64,
    /// A hash of all entries up to `applied`.
    pub digest: u64,
    /// Whether the node is the leader and is ready to serve.
    pub is_active_leader: bool,
    pub leader: Option<BrokerId>,
    /// The voters and the learners.
    pub members: (BTreeSet<BrokerId>, BTreeSet<BrokerId>),
    /// The number of snapshots that it has restored.
    pub restores: usize,
    pub snapshot_wanted: bool,
    pub fatal_error: Option<RaftError>,
}

pub struct TestCluster {
    pub nodes: BTreeMap<i32, Node>,
    pub voters: BTreeSet<BrokerId>,
    pub random: fastrand::Rng,
    /// The messages in flight: arrival tick, sender, recipient and bytes.
    net: Vec<(u64, i32, i32, Bytes)>,
    pub now: u64,
    /// The (sender, recipient) pairs whose messages are dropped.
    pub blocked_links: BTreeSet<(i32, i32)>,
    pub loss_percent: u32,
    pub delay_min: u64,
    pub delay_max: u64,
    pub lose_snapshots: bool,
    /// Removes the term history (see `broker/quorum/history.rs`) from all messages. That gives
    /// terms without ids, as in the stored logs of early releases.
    pub strips_ids: bool,
    /// For how many ticks a starting node waits for reports, as in the broker.
    pub report_wait_ticks: Option<u32>,
    /// A node whose entries need not agree with `committed`.
    pub unchecked: Option<i32>,
    /// The leader of each term, to check that there is only one.
    pub leaders: BTreeMap<u64, i32>,
    /// The term, data and running digest of each committed index.
    pub committed: BTreeMap<u64, (u64, Bytes, u64)>,
    next_entry: u64,
}

pub const ELECTION_TICKS: u32 = 10;

impl TestCluster {
    pub fn new(count: i32, seed: u64) -> TestCluster {
        let mut cluster = TestCluster {
            nodes: BTreeMap::new(),
            voters: (1..=count).map(id).collect(),
            random: fastrand::Rng::with_seed(seed),
            net: Vec::new(),
            now: 0,
            blocked_links: BTreeSet::new(),
            loss_percent: 0,
            delay_min: 0,
            delay_max: 0,
            lose_snapshots: false,
            strips_ids: false,
            report_wait_ticks: None,
            unchecked: None,
            leaders: BTreeMap::new(),
            committed: BTreeMap::new(),
            next_entry: 0,
        };
        for node in 1..=count {
            cluster.add(node);
        }
        cluster
    }

    /// Adds a node with an empty disk.
    pub fn add(&mut self, node: i32) {
        let fresh = Node {
            quorum: None,
            disk: TestDisk::default(),
            applied: 0,
            digest: 0,
            is_active_leader: false,
            leader: None,
            members: Default::default(),
            restores: 0,
            snapshot_wanted: false,
            fatal_error: None,
        };
        self.nodes.insert(node, fresh);
        self.start(node);
    }

    pub fn start(&mut self, node: i32) {
        let seed = self.random.u64(..);
        let config = QuorumConfig {
            me: id(node),
            voters: self.voters.clone(),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: 2,
            seed,
        };
        let state = self.nodes.get_mut(&node).expect("a node");
        assert!(state.quorum.is_none());
        let mut quorum = Quorum::open(state.disk.clone(), config).expect("opens");
        if let Some(ticks) = self.report_wait_ticks {
            quorum.await_reports(ticks);
        }
        state.quorum = Some(quorum);
        // A new cluster's log starts after entry 1, which is never stored. An initial voter counts
        // it as applied.
        state.applied = u64::from(self.voters.contains(&id(node)));
        state.digest = 0;
        self.drain(node);
    }

    pub fn crash(&mut self, node: i32) {
        let state = self.nodes.get_mut(&node).expect("a node");
        state.quorum = None;
        state.is_active_leader = false;
        state.disk.crash(&mut self.random);
    }

    /// Stops the node and gives it an empty disk.
    pub fn replace_disk(&mut self, node: i32) {
        let state = self.nodes.get_mut(&node).expect("a node");
        state.quorum = None;
        state.is_active_leader = false;
        state.leader = None;
        state.disk = TestDisk::default();
    }

    pub fn quorum(&mut self, node: i32) -> &mut Quorum<TestDisk> {
        self.nodes.get_mut(&node).and_then(|state| state.quorum.as_mut()).expect("the node runs")
    }

    pub fn running(&self) -> Vec<i32> {
        self.nodes
            .iter()
            .filter(|(_, state)| state.quorum.is_some())
            .map(|(node, _)| *node)
            .collect()
    }

    /// Returns the leader that is ready to serve. If there are two, returns the one with the later
    /// term.
    pub fn leader(&mut self) -> Option<i32> {
        let leads = self
            .nodes
            .iter()
            .filter(|(_, state)| state.is_active_leader)
            .map(|(node, _)| *node)
            .collect::<Vec<_>>();
        leads.into_iter().max_by_key(|node| self.quorum(*node).status().term)
    }

    /// Persists a node's changes and carries out its outputs. A storage error stops the node.
    pub fn drain(&mut self, node: i32) {
        let state = self.nodes.get_mut(&node).expect("a node");
        let Some(quorum) = state.quorum.as_mut() else { return };
        let mut out = Vec::new();
        let mut early = Vec::new();
        if let Err(error) = quorum.drain_with(&mut out, &mut |sends| early.extend(sends)) {
            state.fatal_error = Some(error);
            state.quorum = None;
            state.is_active_leader = false;
            // The followers get entries that the leader has lost.
            early.into_iter().for_each(|output| self.handle_output(node, output));
            return;
        }
        out.splice(..0, early);
        let status = quorum.status();
        if !status.progress.is_empty() {
            let first = *self.leaders.entry(status.term).or_insert(node);
            assert_eq!(first, node, "two leaders in term {}", status.term);
        }
        for output in out {
            self.handle_output(node, output);
        }
    }

    fn handle_output(&mut self, node: i32, output: Output) {
        let it = self.nodes.get_mut(&node).expect("a node");
        match output {
            Output::Send { to, mut message } => {
                if self.strips_ids {
                    message.history = Default::default();
                    message.voter_set = None;
                }
                assert_eq!(message.from(), id(node));
                let due = self.now + self.random.u64(self.delay_min..=self.delay_max);
                let bytes = message.encode();
                // The first byte of a message is its type, and 4 is `MsgSnapshot` (see `KINDS` in
                // `broker/quorum/message.rs`).
                let lost = self.random.u32(0..100) < self.loss_percent
                    || self.lose_snapshots && bytes[0] == 4;
                if !lost && !self.blocked_links.contains(&(node, to.get())) {
                    self.net.push((due, node, to.get(), bytes));
                }
            }
            Output::Restore { index, state } => {
                let digest = u64::from_be_bytes(state[..].try_into().expect("eight bytes"));
                assert_eq!(
                    digest, self.committed[&index].2,
                    "the snapshot at {index} is what was committed"
                );
                it.applied = index;
                it.digest = digest;
                it.restores += 1;
            }
            Output::Commit { index, term, entry } => {
                assert_eq!(index, it.applied + 1);
                it.applied = index;
                it.digest =
                    it.digest.wrapping_mul(31).wrapping_add(term ^ u64::from(crc32c(&entry)));
                if self.unchecked == Some(node) {
                    return;
                }
                let found = (term, entry, it.digest);
                assert_eq!(
                    self.committed.entry(index).or_insert_with(|| found.clone()),
                    &found,
                    "entry {index} at node {node}"
                );
            }
            Output::Role { leader, term, is_active_leader } => {
                it.leader = leader;
                it.is_active_leader = is_active_leader;
                let earlier = self
                    .committed
                    .iter()
                    .filter(|(_, (of, ..))| *of < term)
                    .map(|(index, _)| *index)
                    .max();
                assert!(
                    !is_active_leader || it.applied > earlier.unwrap_or(0),
                    "a leader has applied the entries of earlier terms"
                );
            }
            Output::Members { voters, learners } => it.members = (voters, learners),
            Output::SnapshotWanted => it.snapshot_wanted = true,
        }
    }

    pub fn compact(&mut self, node: i32) {
        let it = self.nodes.get_mut(&node).expect("a node");
        let index = it.applied;
        let state = Bytes::copy_from_slice(&it.digest.to_be_bytes());
        it.snapshot_wanted = false;
        if let Some(quorum) = it.quorum.as_mut() {
            quorum.compact(index, state).expect("writes");
        }
    }

    pub fn propose(&mut self, node: i32) -> bool {
        self.next_entry += 1;
        let entry = format!("entry {}", self.next_entry).into_bytes();
        let next = self.quorum(node).next_index();
        let proposed = self.quorum(node).propose(entry);
        proposed.inspect(|proposed| assert_eq!(proposed.index, next)).is_ok()
    }

    /// Delivers the messages that are due, in random order if delays are enabled.
    pub fn deliver(&mut self) {
        let now = self.now;
        let (mut due, later): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.net).into_iter().partition(|(at, ..)| *at <= now);
        self.net = later;
        if self.delay_max > 0 {
            self.random.shuffle(&mut due);
        }
        for (_, from, to, bytes) in due {
            if self.blocked_links.contains(&(from, to)) {
                continue;
            }
            let message = Message::decode(bytes).expect("what was encoded");
            let Some(quorum) = self.nodes.get_mut(&to).and_then(|state| state.quorum.as_mut())
            else {
                continue;
            };
            // Only reordering or loss can make a message look invalid.
            let result = quorum.receive(message);
            assert!(result.is_ok() || self.delay_max > 0 || self.loss_percent > 0, "{result:?}");
        }
    }

    /// Ticks every node, then runs the message exchanges that need no further tick.
    pub fn step(&mut self) {
        self.now += 1;
        for node in self.running() {
            self.quorum(node).tick();
        }
        for _ in 0..8 {
            for node in self.running() {
                self.drain(node);
            }
            for node in self.running() {
                if self.nodes[&node].snapshot_wanted {
                    self.compact(node);
                }
            }
            if self.net.iter().all(|(due, ..)| *due > self.now) {
                break;
            }
            self.deliver();
        }
    }

    pub fn steps_until(
        &mut self,
        steps_max: u64,
        what: &str,
        done: impl Fn(&mut TestCluster) -> bool,
    ) -> u64 {
        for step in 0..steps_max {
            if done(self) {
                return step;
            }
            self.step();
        }
        let state = |it: &Node| it.quorum.as_ref().map(|quorum| (it.applied, quorum.status()));
        let states: Vec<_> = self.nodes.values().map(state).collect();
        assert!(done(self), "{what} after {steps_max} steps: {states:?}");
        steps_max
    }

    /// Partitions the network between `side` and all other nodes.
    pub fn partition(&mut self, side: &[i32]) {
        let nodes: Vec<i32> = self.nodes.keys().copied().collect();
        for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to))) {
            if side.contains(&from) != side.contains(&to) {
                self.blocked_links.insert((from, to));
            }
        }
    }

    /// Clears all faults, and runs until every node has applied all committed entries.
    pub fn heal(&mut self) {
        self.blocked_links.clear();
        self.loss_percent = 0;
        self.delay_min = 0;
        self.delay_max = 0;
        let down: Vec<i32> = self
            .nodes
            .iter()
            .filter(|(_, state)| state.quorum.is_none())
            .map(|(node, _)| *node)
            .collect();
        for node in down {
            self.start(node);
        }
        self.steps_until(400, "all agree", |cluster| {
            let leads = cluster.leader().is_some();
            let last = cluster.committed.last_key_value().map_or(0, |(index, _)| *index);
            leads && cluster.nodes.values().all(|state| state.applied == last)
        });
    }
}

impl TestCluster {
    /// Like [`TestCluster::heal`], but waits only for the current members.
    pub fn heal_members(&mut self) {
        self.blocked_links.clear();
        self.loss_percent = 0;
        self.delay_min = 0;
        self.delay_max = 0;
        let down: Vec<i32> = self
            .nodes
            .iter()
            .filter(|(_, state)| state.quorum.is_none())
            .map(|(node, _)| *node)
            .collect();
        for node in down {
            self.start(node);
        }
        self.steps_until(400, "the members agree", |cluster| {
            let Some(leader) = cluster.leader() else { return false };
            let last = cluster.committed.last_key_value().map_or(0, |(index, _)| *index);
            let (voters, learners) = cluster.nodes[&leader].members.clone();
            voters
                .iter()
                .chain(&learners)
                .all(|member| cluster.nodes[&member.get()].applied == last)
        });
    }
}
