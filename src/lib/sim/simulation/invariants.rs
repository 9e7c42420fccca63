//! The checks that compare several nodes, and the condition under which the cluster has recovered.
//!
//! I1, I2 and so on are the invariants in `report.rs`.

use std::collections::{BTreeMap, BTreeSet};

use super::{PARTITIONS, Simulation, id};
use crate::sim::classic_members::ClassicMember;
use crate::sim::clients::Producer;
use crate::sim::consumer_members::ConsumerMember;
use crate::sim::groups::{GROUP_PARTITION, SHARED_PARTITIONS};
use crate::sim::node::Node;
use crate::sim::partition::{KEYED_PARTITION, is_compacted};
use crate::sim::transactions::TXN_PARTITION;
use crate::sim::txn_producers::TxnProducer;
use crate::types::{BrokerId, LeaderEpoch, Offset};

impl Simulation {
    /// Returns a replica's log end offset, and the leader epoch of its record before `upto`.
    fn log_position(
        &self,
        node: BrokerId,
        partition: i32,
        upto: Offset,
    ) -> (Offset, Option<LeaderEpoch>) {
        let Some(sim_node) = self.nodes.get(&node.get()) else { return (Offset::ZERO, None) };
        match sim_node.process.as_ref().and_then(|process| process.parts.get(&partition)) {
            Some(part) => {
                let last = Offset::new(upto.get() - 1).filter(|last| *last < part.log().end());
                (part.log().end(), last.and_then(|last| part.log().epoch_at(last)))
            }
            None => (sim_node.log_ends.get(&partition).copied().unwrap_or(Offset::ZERO), None),
        }
    }

    /// Checks I3: every ISR member has the leader's records below the high watermark.
    pub(super) fn check_high_watermark(
        &mut self,
        at: i32,
        epoch: LeaderEpoch,
        leader: i32,
        high_watermark: Offset,
    ) {
        self.clear_recovered_nodes();
        let Some(partition) =
            self.partition(at).filter(|partition| partition.leader_epoch == epoch)
        else {
            return;
        };
        let (_, reference) = self.log_position(id(leader), at, high_watermark);
        for member in
            partition.isr.iter().filter(|member| !self.nodes_with_data_loss.contains(&member.get()))
        {
            let (end, last_epoch) = self.log_position(*member, at, high_watermark);
            if end < high_watermark || (last_epoch.is_some() && last_epoch != reference) {
                self.checks.report_isr_member_behind(at, *member, high_watermark, end);
            }
        }
    }

    /// Checks I7: enough replicas have an acknowledged record. A node that has lost data since then
    /// still counts.
    pub(super) fn check_min_isr(&mut self, at: i32, end: Offset) {
        let Some(partition) = self.partition(at) else { return };
        let holders = partition
            .replicas
            .iter()
            .filter(|id| {
                self.nodes_with_data_loss.contains(&id.get())
                    || self.log_position(**id, at, end).0 >= end
            })
            .count();
        self.checks.check_min_isr(
            at,
            end,
            holders,
            usize::try_from(self.min_in_sync).expect("small"),
        );
    }

    /// Ends the exemption of nodes that lost data, once they have registered again and rejoined all
    /// their ISRs.
    pub(super) fn clear_recovered_nodes(&mut self) {
        let recovered = |node: &i32| {
            let sim_node = &self.nodes[node];
            let registered =
                sim_node.process.as_ref().is_some_and(|process| process.epoch.is_some());
            let parts = (0..PARTITIONS).filter_map(|at| self.partition(at));
            registered
                && !sim_node.unclean
                && parts
                    .filter(|p| p.replicas.contains(&id(*node)))
                    .all(|p| p.isr.contains(&id(*node)))
        };
        let recovered: Vec<i32> =
            self.nodes_with_data_loss.iter().copied().filter(recovered).collect();
        for node in &recovered {
            self.nodes_with_data_loss.remove(node);
        }
    }

    /// Whether all nodes run, all ISRs are complete, all logs end at the high watermark, and all
    /// clients are idle.
    pub(super) fn has_recovered(&self) -> bool {
        let is_partition_recovered = |at: i32| {
            let Some(partition) = self.partition(at) else { return false };
            let Some(leader) = partition.leader else { return false };
            let is_moving = !partition.adding.is_empty() || !partition.removing.is_empty();
            let parts: Vec<_> = partition
                .replicas
                .iter()
                .filter_map(|id| self.nodes.get(&id.get())?.process.as_ref()?.parts.get(&at))
                .collect();
            let high_watermark = self
                .nodes
                .get(&leader.get())
                .and_then(|sim_node| sim_node.process.as_ref()?.parts.get(&at))
                .map(|part| part.replica().high_watermark());
            let read = self
                .consumers
                .iter()
                .filter(|consumer| consumer.partition == at)
                .all(|consumer| Some(consumer.at) == high_watermark);
            let share_start = self.nodes[&leader.get()]
                .process
                .as_ref()
                .and_then(|process| process.share.start_offset());
            read && !is_moving
                && (!self.is_shared(at) || share_start == high_watermark.map(Offset::get))
                && partition.isr.len() == partition.replicas.len()
                && parts.len() == partition.replicas.len()
                && parts.iter().all(|part| {
                    Some(part.log().end()) == high_watermark
                        && Some(part.replica().high_watermark()) == high_watermark
                })
        };
        self.producers.iter().all(Producer::is_idle)
            && self.txn_producers.iter().all(TxnProducer::is_idle)
            && self.transactions_are_over()
            && self.groups_have_recovered()
            && self.checks.damaged.is_empty()
            && self.nodes.values().all(|node| node.process.is_some())
            && (0..PARTITIONS).all(is_partition_recovered)
    }

    fn is_shared(&self, at: i32) -> bool {
        self.share_consumers.iter().any(|consumer| consumer.partition == at)
    }

    /// Whether all members of both groups are consuming and cover all partitions, the classic ones
    /// in the same generation.
    fn groups_have_recovered(&self) -> bool {
        let reads: Vec<_> =
            self.classic_members.iter().filter_map(ClassicMember::assignment).collect();
        let read: BTreeSet<i32> =
            reads.iter().flat_map(|(_, partitions)| partitions.iter().copied()).collect();
        let all: BTreeSet<i32> = (0..SHARED_PARTITIONS).collect();
        let given: Vec<BTreeSet<i32>> =
            self.consumer_members.iter().filter_map(ConsumerMember::assignment).collect();
        reads.len() == self.classic_members.len()
            && reads.windows(2).all(|pair| pair[0].0 == pair[1].0)
            && read == all
            && given.len() == self.consumer_members.len()
            && given.into_iter().flatten().collect::<BTreeSet<i32>>() == all
    }

    /// Checks I8: a member revokes a partition or an active task before another gets it, unless its
    /// session may have expired. Within a process, that also holds for standby tasks.
    pub(super) fn check_consumer_ownership(&mut self) {
        let mut readers: BTreeMap<i32, i32> = BTreeMap::new();
        for member in &self.consumer_members {
            for partition in member.live_partitions(self.now) {
                if let Some(other) = readers.insert(partition, member.id) {
                    self.checks.report_double_owner(partition, other, member.id);
                }
            }
        }
        let mut threads: BTreeMap<(i32, i32), i32> = BTreeMap::new();
        for member in &self.consumer_members {
            for (process, partition) in member.live_tasks(self.now) {
                if let Some(other) = threads.insert((process, partition), member.id) {
                    self.checks.report_task_twice_in_process(partition, other, member.id);
                }
            }
        }
    }

    /// Whether the coordinator has no open transaction, and no partition waits for a marker.
    fn transactions_are_over(&self) -> bool {
        let leads = |at: i32| {
            let leader = self.partition(at)?.leader?;
            self.nodes.get(&leader.get())?.process.as_ref()
        };
        let is_stable = |at: i32| {
            leads(at)
                .and_then(|process| process.parts.get(&at))
                .is_some_and(|part| part.log().first_unstable(part.log().end()).is_none())
        };
        let coordinator = leads(TXN_PARTITION).and_then(|process| process.transactions.as_ref());
        coordinator.is_some_and(|coordinator| coordinator.is_idle())
            && (0..GROUP_PARTITION).chain([KEYED_PARTITION]).all(is_stable)
    }

    /// Checks I1: every ISR member has all committed records. Runs whenever the metadata changes or
    /// a follower truncates.
    pub(super) fn check_isr(&mut self) {
        self.clear_recovered_nodes();
        for at in 0..PARTITIONS {
            let Some(partition) = self.partition(at) else { return };
            let checked = self.isr_checked.insert(at, partition.partition_epoch);
            if checked == Some(partition.partition_epoch) {
                continue;
            }
            let Some((committed, epoch)) = self.checks.committed_end(at) else { continue };
            for member in partition
                .isr
                .iter()
                .filter(|member| !self.nodes_with_data_loss.contains(&member.get()))
            {
                let (end, last_epoch) = self.log_position(*member, at, committed);
                if end < committed || last_epoch.is_some_and(|last_epoch| last_epoch.get() != epoch)
                {
                    self.checks.report_isr_member_incomplete(at, *member, end, committed);
                }
            }
        }
    }

    pub(super) fn check_final(&mut self) {
        let idempotent: BTreeSet<i32> = self
            .producers
            .iter()
            .filter(|producer| producer.idempotent)
            .map(|producer| producer.id)
            .collect();
        for at in 0..PARTITIONS {
            let Some(partition) = self.partition(at) else { continue };
            let holders = self.nodes.values().filter(|node| partition.replicas.contains(&node.id));
            let logs: Vec<_> = holders
                .filter_map(|node| Some((node.id, node.process.as_ref()?.parts.get(&at)?.log())))
                .collect();
            if self.is_shared(at) {
                self.checks.check_final_share(at, logs[0].1);
            }
            if is_compacted(at) {
                for (node, log) in &logs {
                    self.checks.check_final_compacted(at, *node, log);
                }
            } else {
                self.checks.check_final(at, &logs, &idempotent);
            }
        }
        if self.has_stale_replicas {
            for node in self.nodes.keys().copied().collect::<Vec<_>>() {
                self.check_read_committed(node);
            }
        }
        let leaders: Vec<_> = (0..GROUP_PARTITION)
            .filter_map(|at| Some((at, self.partition(at)?.leader?.get())))
            .collect();
        let log_of = |(at, leader): &(i32, i32)| {
            Some(self.nodes.get(leader)?.process.as_ref()?.parts.get(at)?.log())
        };
        let logs: Vec<_> = leaders.iter().filter_map(log_of).collect();
        self.checks.check_final_transactions(&logs);
    }

    pub(super) fn state(&self) -> String {
        let part = |node: &Node, at: i32| {
            let part = node.process.as_ref()?.parts.get(&at)?;
            Some((
                part.log().end().get(),
                part.replica().high_watermark().get(),
                part.replica().assignment().clone(),
            ))
        };
        let nodes = self.nodes.values().map(|node| {
            let process = node.process.as_ref();
            let quorum = process.map(|process| {
                format!(
                    "{:?} epoch {:?} applied {}",
                    process.quorum, process.epoch, process.applied
                )
            });
            format!(
                "node {}: {quorum:?} {:?}",
                node.id,
                (0..PARTITIONS).map(|at| part(node, at)).collect::<Vec<_>>()
            )
        });
        let idle: Vec<bool> = self.producers.iter().map(Producer::is_idle).collect();
        let partitions: Vec<_> = (0..PARTITIONS).map(|at| self.partition(at)).collect();
        let brokers: Vec<_> = self.metadata.image.brokers().collect();
        let classic_members: Vec<_> =
            self.classic_members.iter().map(ClassicMember::assignment).collect();
        let given: Vec<_> = self.consumer_members.iter().map(ConsumerMember::assignment).collect();
        format!(
            "seed {}\n{}\nidle {idle:?} {classic_members:?} {given:?}\n{partitions:?}\n{brokers:?}",
            self.seed,
            nodes.collect::<Vec<_>>().join("\n")
        )
    }
}
