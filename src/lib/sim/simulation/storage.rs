//! Storage faults, and the scrub and repair steps that the broker's background tasks would run.
//!
//! A fault hits one file of a committed segment, on up to two of a partition's three replicas at a
//! time. Detection, the resignation and the repair are separate events, so crashes, elections and
//! truncations come in between.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{PARTITIONS, SimEvent, Simulation, id};
use crate::broker::controller::{BrokerRef, Command};
use crate::broker::log::tests::harm::{files_in, harm};
use crate::broker::log::tests::repair::scrub;
use crate::broker::log::{Log, PeerRead, ReadError, ReadFrom, RepairSource};
use crate::sim::node::Message;
use crate::sim::partition::SimPartition;
use crate::sim::report::Invariant;
use crate::types::files::of_segment;
use crate::types::{BrokerId, Offset, WallMs};

impl Simulation {
    /// Adds storage faults to the run. They replace power losses and reassignments, which could
    /// remove the last good copy.
    pub fn with_storage_faults(mut self) -> Simulation {
        self.has_storage_faults = true;
        self.schedule(super::FAULTS_FROM_MS, SimEvent::Storage);
        self
    }

    pub(super) fn storage_step(&mut self) {
        let pause = self.random.u64(20..150);
        self.schedule(self.now + pause, SimEvent::Storage);
        for (node, at) in self.checks.damaged.keys().copied().collect::<Vec<_>>() {
            match self.random.u32(0..3) {
                0 => self.detect(node, at),
                1 => self.repair(node, at),
                _ => None,
            };
        }
        if !self.is_recovering {
            self.damage();
        }
    }

    fn part(&mut self, node: BrokerId, at: i32) -> Option<&mut SimPartition> {
        self.nodes.get_mut(&node.get())?.process.as_mut()?.parts.get_mut(&at)
    }

    fn log(&mut self, node: BrokerId, at: i32) -> Option<&mut Log> {
        self.part(node, at)?.driver().log_for_repair()
    }

    fn damage(&mut self) -> Option<()> {
        let at = self.random.i32(0..PARTITIONS);
        let mut random = self.random.fork();
        let replicas = self.partition(at)?.replicas.clone();
        let node = *random.choice(&replicas)?;
        let intact: Vec<BrokerId> = replicas
            .iter()
            .copied()
            .filter(|id| !self.checks.damaged.contains_key(&(*id, at)))
            .collect();
        let committed = replicas
            .iter()
            .map(|id| Some(self.part(*id, at)?.replica().high_watermark()))
            .min()??;
        if !intact.contains(&node) || intact.len() <= 1 {
            return None;
        }
        let part = self.part(node, at)?;
        // Deleting old segments also brings the log's manifest up to date.
        part.delete_old_segments();
        let files = files_in(part.log().dir());
        let base_of = |file: &std::path::PathBuf| {
            Some(of_segment(file.file_name()?.to_str()?).filter(|(_, kind)| *kind != "snapshot")?.0)
        };
        let file = random
            .choice(files.iter().filter(|file| base_of(file).is_some()).collect::<Vec<_>>())?;
        let base = base_of(file)?;
        let active = part.log().active_base();
        let end = files
            .iter()
            .filter_map(base_of)
            .chain([active])
            .find(|next| *next > base)
            .unwrap_or(part.log().end());
        if end > committed {
            return None;
        }
        harm(file, &mut random);
        // The segment counts as unverified, as after a start.
        part.log().suspect(base..end);
        self.checks.damaged.insert((node, at), end);
        // A crash would make undetected damage at the log end look like a torn write.
        if base == active { self.detect(node, at) } else { None }
    }

    fn detect(&mut self, node: BrokerId, at: i32) -> Option<()> {
        let log = self.log(node, at)?;
        scrub(log);
        if !log.needs_repair() {
            self.checks.damaged.remove(&(node, at));
        }
        let changes = vec![self.part(node, at)?.driver().resignation()?];
        let from =
            BrokerRef { broker: node, epoch: self.nodes[&node.get()].process.as_ref()?.epoch? };
        self.send(
            node.get(),
            self.controller()?,
            Message::ControllerRequest {
                call: 0,
                command: Command::AlterPartitions { from, changes },
            },
        );
        Some(())
    }

    fn repair(&mut self, node: BrokerId, at: i32) -> Option<()> {
        let now = WallMs(self.now.cast_signed());
        let job =
            self.log(node, at)?.repair_job(Offset::ZERO, now).expect("the disk is writable")?;
        let ids = self.part(node, at)?.driver().repair_peers(node);
        // Accessing the peers' logs writes their buffered appends.
        for peer in &ids {
            self.log(*peer, at);
        }
        let (result, unavailable) = {
            let simulation = &*self;
            let source = |peer: BrokerId| {
                RepairSource::new(move |from| {
                    simulation.read(node, peer, at, from).unwrap_or(PeerRead::Unavailable)
                })
            };
            let mut peers: Vec<_> = ids.iter().copied().map(source).collect();
            let result = job.run(&mut peers);
            let unavailable = ids.iter().zip(&peers).filter(|(_, source)| source.is_unavailable());
            (result, BTreeSet::from_iter(unavailable.map(|(id, _)| *id)))
        };
        let log = self.log(node, at)?;
        let error = match result {
            Ok(mut rebuilt) => {
                let is_repaired = log.repaired(&mut rebuilt, now).expect("the disk is writable");
                assert!(is_repaired);
                self.checks.repairs_count += 1;
                None
            }
            Err(error) => Some(error),
        };
        self.part(node, at)?.driver().end_repair_attempt(error.as_ref(), &unavailable);
        Some(())
    }

    fn read(&self, node: BrokerId, peer: BrokerId, at: i32, from: Offset) -> Option<PeerRead> {
        if self.blocked_links.contains(&(node.get(), peer.get())) {
            return None;
        }
        let process = self.nodes[&peer.get()].process.as_ref()?;
        match process.parts.get(&at)?.log().read_for_repair(from, 4096, ReadFrom::Disk) {
            Ok(Some(slice)) => Some(PeerRead::Verified(slice.to_vec().ok()?.into())),
            Ok(None) | Err(ReadError::Damaged { .. } | ReadError::OutOfRange { .. }) => {
                Some(PeerRead::Verified(Bytes::new()))
            }
            Err(ReadError::Io(_) | ReadError::OnDisk(_)) => None,
        }
    }

    /// At the end of every run: no crash, power loss, truncation or compaction has left anything
    /// that looks like damage.
    pub(super) fn check_undamaged(&mut self) {
        for (node, at) in self
            .nodes
            .keys()
            .flat_map(|node| (0..PARTITIONS).map(|at| (id(*node), at)))
            .collect::<Vec<_>>()
        {
            let Some(log) = self.log(node, at) else { continue };
            scrub(log);
            if let Some(damage) = log.damage().first() {
                self.checks.fail(Invariant::Durability, || {
                    format!("node {node} reports damage that no fault explains: {damage:?}")
                });
            }
        }
    }
}
