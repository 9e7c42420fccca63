//! The replication behaviour of a replica with damaged records.
//!
//! Safety does not depend on any of it: the log fails every read of a damaged offset, whatever the
//! replica's role. Leaving the ISR only moves clients to a replica that can serve them.

use std::collections::BTreeSet;

use crate::broker::controller::IsrChange;
use crate::broker::log::{Log, RepairError, RepairStage};
use crate::os::is_disk_full;
use crate::types::BrokerId;

use super::{Driver, Observer};

impl<O: Observer> Driver<O> {
    /// Returns the log for scrubbing and repair, which change neither its start nor its end.
    pub fn log_for_repair(&mut self) -> Option<&mut Log> {
        self.log.as_mut()
    }

    /// Returns the request to leave the ISR, if this replica is damaged and is not its last member.
    pub fn resignation(&self) -> Option<IsrChange> {
        let log = self.log.as_ref()?;
        let assignment = self.replica.assignment();
        let must_resign = match log.repair_stage()? {
            RepairStage::Fetching => self.replica.is_in_sync(),
            RepairStage::Postponed => self.replica.is_leader(),
            RepairStage::Waiting | RepairStage::NoCopy => false,
        };
        (must_resign && assignment.isr.len() > 1).then(|| IsrChange {
            topic: log.topic_id(),
            index: log.tp().partition,
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            isr: Vec::new(),
        })
    }

    /// Returns whether replication is paused, because a fetch would bring this damaged replica back
    /// into the ISR. A replica that is still in the ISR keeps fetching: there may be no
    /// controller to accept its request to leave, and producers would wait for it.
    pub(super) fn is_paused_for_repair(&self) -> bool {
        !self.replica.is_in_sync()
            && self
                .log
                .as_ref()
                .is_some_and(|log| log.repair_stage() == Some(RepairStage::Fetching))
    }

    /// Returns the replicas other than `me`: the leader first, then the rest of the ISR.
    pub fn repair_peers(&self, me: BrokerId) -> Vec<BrokerId> {
        let assignment = self.replica.assignment();
        let mut peers: Vec<BrokerId> =
            assignment.replicas.iter().copied().filter(|id| *id != me).collect();
        peers.sort_by_key(|id| (assignment.leader != Some(*id), !assignment.isr.contains(id)));
        peers
    }

    /// Records how an attempt to repair all damaged segments ended, and which peers did not
    /// respond.
    pub fn end_repair_attempt(
        &mut self,
        error: Option<&RepairError>,
        unavailable: &BTreeSet<BrokerId>,
    ) {
        let Some(log) = &mut self.log else { return };
        let assignment = self.replica.assignment();
        let stage = match (error, log.repair_stage()) {
            (Some(RepairError::Io(error)), Some(_)) if is_disk_full(error) => {
                RepairStage::Postponed
            }
            (None | Some(RepairError::Io(_)), _) | (_, None) => RepairStage::Fetching,
            (_, Some(RepairStage::Fetching)) if !unavailable.is_disjoint(&assignment.isr) => {
                RepairStage::Fetching
            }
            // Replication may yet truncate or delete the damaged offsets, so the first failure is
            // not final.
            (_, Some(RepairStage::Fetching)) if assignment.replicas.len() > 1 => {
                RepairStage::Waiting
            }
            _ if unavailable.is_empty() => RepairStage::NoCopy,
            _ => RepairStage::Waiting,
        };
        log.set_repair_stage(stage);
        self.wake_all();
    }
}
