//! Runs a partition's scrub and repair jobs. The lock is held to plan a job and to apply its
//! result, never while it runs.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use crate::broker::controller::IsrChange;
use crate::broker::log::{Log, LogError, PeerRead, ReadError, ReadFrom, RepairError, RepairSource};
use crate::types::{BrokerId, Offset, WallMs};

use super::{Partition, PartitionReadError};

impl Partition {
    /// Runs a step of scrubbing or repair under the lock. Returns `None` if the partition is
    /// offline.
    pub(crate) fn with_log_for_repair<R>(&self, step: impl FnOnce(&mut Log) -> R) -> Option<R> {
        self.lock().log_for_repair().map(step)
    }

    /// Returns the request to leave the ISR, if this replica should.
    pub(crate) fn resignation(&self) -> Option<IsrChange> {
        self.lock().resignation()
    }

    /// Copies verified batches for another replica's repair; none if this replica lacks the offset.
    /// Blocks.
    pub(crate) fn read_for_repair(
        &self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Bytes, PartitionReadError> {
        let read = |log: &Log, source: ReadFrom| match log.read_for_repair(from, bytes_max, source)
        {
            Err(ReadError::Damaged { .. } | ReadError::OutOfRange { .. }) => Ok(None),
            read => read,
        };
        let Some(slice) = self.with_uncached_log(read)? else { return Ok(Bytes::new()) };
        let bytes = slice.to_vec().map_err(ReadError::from)?;
        Ok(bytes.into())
    }

    /// Scrubs the suspect segments at full speed. Blocks.
    pub(crate) fn scrub_suspects(&self, now: WallMs) -> Result<(), LogError> {
        // A segment may need two scrubs. The bound holds against reads that keep raising the
        // suspicion.
        for _ in 0..2 * self.with_log(Log::segments_count).unwrap_or(0) {
            let Some(mut job) = self.with_log(Log::urgent_scrub_job).flatten() else { break };
            job.step(u64::MAX);
            self.with_log_for_repair(|log| log.scrubbed(job, now)).transpose()?;
        }
        Ok(())
    }

    /// Tries once to repair each damaged segment, and returns the first failure. `checkpoint`
    /// writes the broker's checkpoints. Blocks.
    pub(crate) fn repair(
        &self,
        me: BrokerId,
        now: WallMs,
        read: &dyn Fn(BrokerId, Offset) -> PeerRead,
        checkpoint: &dyn Fn() -> io::Result<()>,
    ) -> Result<(), RepairError> {
        let ids = self.lock().repair_peers(me);
        let isr = self.lock().replica().assignment().isr.clone();
        let mut peers: Vec<RepairSource<'_>> = ids
            .iter()
            .map(|id| RepairSource::new(move |from| read(*id, from)).in_sync(isr.contains(id)))
            .collect();
        let mut from = Offset::ZERO;
        let mut outcome = Ok(());
        loop {
            let planned = self.with_log_for_repair(|log| log.repair_job(from, now));
            let Some(job) = planned.transpose().map_err(io::Error::other)?.flatten() else { break };
            from = job.end();
            let repaired = match job.run(&mut peers) {
                Ok(mut replacement) => {
                    self.finish_repair(checkpoint, |log| log.repaired(&mut replacement, now))
                }
                Err(error) => Err(error),
            };
            if let Err(RepairError::Io(error)) = &repaired {
                self.suspect_after(error, from);
            }
            outcome = outcome.and(repaired);
        }

        let unavailable: BTreeSet<BrokerId> = ids
            .iter()
            .zip(&peers)
            .filter(|(_, peer)| peer.is_unavailable())
            .map(|(id, _)| *id)
            .collect();
        self.lock().end_repair_attempt(outcome.as_ref().err(), &unavailable);
        outcome
    }

    /// Writes the checkpoints, and then runs `replace` under the lock. Blocks.
    fn finish_repair<T>(
        &self,
        checkpoint: &dyn Fn() -> io::Result<()>,
        replace: impl FnOnce(&mut Log) -> Result<T, LogError>,
    ) -> Result<(), RepairError> {
        checkpoint()?;
        let replaced = self.with_log_for_repair(replace);
        replaced.transpose().map_err(io::Error::other)?;
        Ok(())
    }

    /// Requests a scrub of the segments below `end` if a job that read them failed in a way that
    /// points at their files.
    pub(super) fn suspect_after(&self, error: &io::Error, end: Offset) {
        if matches!(
            error.kind(),
            io::ErrorKind::InvalidData | io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
        ) {
            self.with_log(|log| log.suspect(Offset::ZERO..end));
        }
    }
}
