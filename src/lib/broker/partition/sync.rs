//! Keeps the high watermark at or below the records that are on this replica's disk.

use crate::broker::log::{JournalFrame, LogError, SyncPlan, SyncPoint};
use crate::broker::replica::Event;
use crate::types::{Offset, Tick, WallMs};

use super::{Driver, Observer};

impl<O: Observer> Driver<O> {
    /// Returns whether the log has records that must be synced before they can be committed.
    #[inline]
    pub fn has_unsynced(&self) -> bool {
        self.log.as_ref().is_some_and(|log| !self.is_synced_to(log.end()))
    }

    /// Returns the first offset that waits for a sync. The log knows of a flush before the replica.
    pub(crate) fn unsynced_from(&self) -> Option<Offset> {
        let log = self.log.as_ref()?;
        log.synced_limit().filter(|synced| *synced < log.end())
    }

    /// Returns whether no record below `end` waits for a sync.
    #[inline]
    pub fn is_synced_to(&self, end: Offset) -> bool {
        self.replica.synced_end().is_none_or(|synced| synced >= end)
    }

    /// See [`Log::plan_sync`](crate::broker::log::Log::plan_sync). Call [`Driver::finish_sync`] afterwards,
    /// whatever the plan.
    pub fn plan_sync(&mut self, frame: &mut JournalFrame, now: WallMs) -> Option<SyncPlan> {
        self.log.as_mut().filter(|log| !log.is_poisoned())?.plan_sync(frame, now)
    }

    /// Commits what is durable now. `journaled` is the point of a plan whose frame was committed.
    pub fn finish_sync(&mut self, tick: Tick, journaled: Option<SyncPoint>) {
        let Some(log) = &mut self.log else { return };
        if let Some(point) = journaled {
            log.set_synced(point);
        }
        let limit = log.synced_limit();
        self.step(tick, Event::Synced(limit));
    }

    /// Returns whether only the sync under way hides acknowledged records from consumers. With
    /// followers, `acks=1` never promises that a consumer sees a record.
    pub fn hides_acknowledged(&self) -> bool {
        self.has_unsynced()
            && !self.is_synced_to(self.acknowledged_end)
            && self.replica.is_leader()
            && self.replica.assignment().isr.len() == 1
    }

    /// See [`Log::remove_journaled_file`](crate::broker::log::Log::remove_journaled_file).
    pub fn remove_journaled_file(&mut self) -> Result<(), LogError> {
        self.log.as_mut().map_or(Ok(()), |log| log.remove_journaled_file())
    }
}
