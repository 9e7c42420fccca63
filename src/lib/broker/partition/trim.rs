//! Keeps the records of a DeleteRecords request deleted if a replica has missed it.
//!
//! Followers learn the log start offset from their leader. A replica that was down may be elected
//! before it has fetched again, so the leader stores such a trim in the cluster metadata.

use crate::broker::controller::Trim;
use crate::broker::replica::Event;
use crate::types::{Offset, Tick};

use super::{DeleteRecordsError, Driver, Observer};

impl<O: Observer> Driver<O> {
    /// Returns the trim to `start`, unless every replica has confirmed it.
    pub fn unconfirmed_trim(&self, start: Offset) -> Result<Option<Trim>, DeleteRecordsError> {
        let leader_epoch = self.replica.check_leader(None)?;
        let is_confirmed = self.replica.all_followers_start_from(start);
        Ok((!is_confirmed).then_some(Trim { leader_epoch, start }))
    }

    /// Records a trim from the metadata. Call it before assigning the leadership.
    pub fn set_trim(&mut self, trim: Trim) {
        self.trim = Some(trim);
    }

    /// Applies the recorded trim on a leader.
    pub(super) fn repeat_trim(&mut self, tick: Tick) {
        let Some((trim, log)) = self.trim.zip(self.log.as_ref()) else { return };
        // After an unclean election, later leaders may have written other records at these offsets.
        let written_before = log.end_of_epoch(trim.leader_epoch).map_or(log.end(), |(_, end)| end);
        let start = trim.start.min(written_before);
        if !self.replica.is_leader() || start <= log.start() {
            return;
        }
        self.step(tick, Event::Trimmed(start));
        self.wake_all();
    }
}
