//! Faults that leave one node's logs out of date: a restore from an old backup, and the replacement
//! of its disk.
//!
//! The metadata log stays as it is. Tombstones and markers expire within the run, and transactions
//! write to the compacted partition.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::{FAULTS_FROM_MS, SimEvent, Simulation, id};
use crate::sim::node::StoredState;
use crate::sim::partition::KEYED_PARTITION;
use crate::sim::report::Scenario;

/// A copy of one stopped node's logs and checkpoints.
pub(super) struct Backup {
    files: BTreeMap<PathBuf, Vec<u8>>,
    state: StoredState,
}

impl Simulation {
    /// Adds backups, restores and replaced disks to the run.
    pub fn with_stale_replicas(mut self) -> Simulation {
        // A node may lose its logs only if acknowledged records are on another one.
        self.min_in_sync = 2;
        for node in self.nodes.values_mut() {
            node.rules.min_in_sync = Some(2);
        }
        for writer in &mut self.txn_producers {
            writer.partitions.push(KEYED_PARTITION);
        }
        self.has_stale_replicas = true;
        self.expires_tombstones = true;
        self.faults_end_at += 1_000;
        self.schedule(FAULTS_FROM_MS - 200, SimEvent::Stale);
        self
    }

    pub(super) fn stale_step(&mut self) {
        if self.is_recovering {
            return;
        }
        let pause = self.random.u64(30..200);
        self.schedule(self.now + pause, SimEvent::Stale);
        let Some(partition) = self.partition(KEYED_PARTITION) else { return };
        let node = self.random.choice(&partition.replicas).expect("a partition has replicas").get();
        match self.random.u32(0..8) {
            _ if self.backups.is_empty() => self.back_up(node),
            0 => self.back_up(node),
            1 => self.replace(node),
            2..4 => self.restore(node),
            _ => self.check_read_committed(partition.leader.map_or(node, |leader| leader.get())),
        }
    }

    /// After the cluster has recovered, restores one more backup. Returns whether the run must go
    /// on.
    pub(super) fn restore_last_backup(&mut self) -> bool {
        let Some(node) = self.backups.keys().next().copied() else { return false };
        self.clear_recovered_nodes();
        self.restore(node);
        self.backups.clear();
        true
    }

    fn back_up(&mut self, node: i32) {
        if !self.backups.contains_key(&node) {
            self.kill(node);
            let sim_node = &self.nodes[&node];
            let files = read_files(&sim_node.dir);
            self.backups.insert(node, Backup { files, state: sim_node.stored_state() });
        }
    }

    fn restore(&mut self, node: i32) {
        // A node that has not served since its backup is not out of date.
        let served = self.metadata.image.broker(id(node)).and_then(|broker| broker.served_epoch);
        if self.may_lose_logs(node)
            && self.backups.get(&node).is_some_and(|backup| backup.state.epoch < served)
        {
            let Some(backup) = self.backups.remove(&node) else { return };
            self.checks.cover(Scenario::BackupRestored, true);
            self.overwrite(node, backup);
        }
    }

    fn replace(&mut self, node: i32) {
        if self.may_lose_logs(node) {
            self.checks.cover(Scenario::DiskReplaced, true);
            self.overwrite(node, Backup { files: BTreeMap::new(), state: StoredState::empty() });
        }
    }

    fn overwrite(&mut self, node: i32, backup: Backup) {
        self.kill(node);
        self.nodes_with_data_loss.insert(node);
        let sim_node = self.nodes.get_mut(&node).expect("a node");
        fs::remove_dir_all(&sim_node.dir).expect("the directory is writable");
        fs::create_dir(&sim_node.dir).expect("the directory is writable");
        for (path, bytes) in backup.files {
            fs::create_dir_all(path.parent().expect("a file has one")).expect("writes");
            fs::write(&path, bytes).expect("writes");
        }
        sim_node.set_stored_state(backup.state);
    }

    /// Reads the compacted partition as a `read_committed` consumer. While faults are injected,
    /// only a leader with an up-to-date high watermark is read, because other replicas may lag.
    pub(super) fn check_read_committed(&mut self, node: i32) {
        let is_calm = self.is_recovering;
        self.step_node(node, |sim_node, cx| {
            let Some(part) = sim_node
                .process
                .as_mut()
                .and_then(|process| process.parts.get_mut(&KEYED_PARTITION))
            else {
                return;
            };
            if (is_calm
                || (part.replica().is_leader() && part.replica().check_high_watermark().is_ok()))
                && let Some(read) = part.read_committed()
            {
                cx.checks.table_read(KEYED_PARTITION, sim_node.id, &read);
            }
        });
    }
}

fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("lists") {
        let path = entry.expect("lists").path();
        if path.is_dir() {
            files.append(&mut read_files(&path));
        } else {
            files.insert(path.clone(), fs::read(path).expect("reads"));
        }
    }
    files
}
