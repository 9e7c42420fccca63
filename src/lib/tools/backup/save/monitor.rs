//! Shows a backup that follows to its monitoring.

use std::time::Instant;

use super::Saver;
use crate::tools::backup::format::offset;
use crate::tools::log_end::Hidden;
use crate::tools::offsets::Watermarks;
use crate::tools::status::Reading;

impl Saver<'_, '_> {
    /// Publishes up to where each partition is saved, from which the lag is measured. That includes
    /// the topics that this run cannot see.
    pub(super) fn publish_positions(&self) {
        let Some(status) = self.backup.reporter.status() else { return };
        let mut reading = Reading {
            client: Some(self.backup.from.client.clone()),
            is_complete: true,
            is_periodic: true,
            ..Reading::default()
        };
        for (key, topic) in &self.state.topics {
            if topic.is_deleted || !(self.backup.params.is_selected)(key.name.as_str()) {
                continue;
            }
            for (index, saved) in (0..).zip(&topic.partitions) {
                reading.positions.insert(key.tp(index), offset(saved.end.max(saved.log_start)));
            }
        }
        *status.reading() = reading;
    }

    /// Adds an error for each transaction that has held back a partition since the timeout began. A
    /// backup that follows does not wait for one, so only a later run can tell.
    pub(super) fn find_hanging(&mut self, stable: &Watermarks, written: &Watermarks) {
        let timeout = self.backup.params.timeout;
        let earlier = std::mem::take(&mut self.backup.held_since);
        for tp in &self.held_back {
            let (Some((_, end)), Some((_, wanted))) = (stable.of(tp), written.of(tp)) else {
                continue;
            };
            let held = earlier.get(tp).filter(|(earlier_end, _)| *earlier_end == end);
            if held.is_some_and(|(_, since)| since.elapsed() >= timeout) {
                let hidden = Hidden { tp: tp.clone(), end, wanted, is_behind_transaction: true };
                self.summary.errors.push(hidden.error(timeout));
            }
            let held = held.copied().unwrap_or_else(|| (end, Instant::now()));
            self.backup.held_since.insert(tp.clone(), held);
        }
    }
}
