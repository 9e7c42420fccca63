//! Collects the batches of a replacement segment from the other replicas, and from the valid parts
//! of the old segment.
//!
//! A peer's batch is accepted only if it has the leader epoch that this log records for its offset.
//! One leader writes an offset once per epoch, so such a batch is the one that was stored here,
//! whether or not the peer is in sync.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::path::Path;

use bytes::Bytes;

use super::check::offsets_of;
use super::health::Run;
use super::repair::{OldSegment, RepairError, RepairJob};
use crate::broker::log::segment::FileKind;
use crate::os::LogFile;
use crate::protocol::records::{MAGIC_AT, PREFIX_LEN, split_batches};
use crate::types::Offset;

/// Another replica's response to a read for repair.
#[derive(Clone, Debug)]
pub(crate) enum PeerRead {
    /// The replica's batches from that offset on; none if it lacks the offset.
    Verified(Bytes),
    /// It did not respond, or cannot tell yet.
    Unavailable,
}

/// Another replica.
pub(crate) struct RepairSource<'a> {
    read: Box<dyn FnMut(Offset) -> PeerRead + 'a>,
    is_unavailable: bool,
    is_in_sync: bool,
}

impl<'a> RepairSource<'a> {
    pub(crate) fn new(read: impl FnMut(Offset) -> PeerRead + 'a) -> RepairSource<'a> {
        RepairSource { read: Box::new(read), is_unavailable: false, is_in_sync: true }
    }

    /// Sets whether the peer is in the ISR. A compacted log comes from an out-of-sync replica only
    /// if all in-sync ones lack it.
    pub(crate) fn in_sync(self, is_in_sync: bool) -> RepairSource<'a> {
        RepairSource { is_in_sync, ..self }
    }

    /// Whether it failed to respond, and so may have a good copy after all.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.is_unavailable
    }
}

/// Batches from one peer, and the offsets that they account for.
struct Supply {
    batches: Bytes,
    /// The offsets from the first batch on. If the peer has only later batches, this is an empty
    /// range at the segment's end.
    offsets: Range<Offset>,
}

/// A replacement segment that was written.
pub(in crate::broker::log) struct Refetched {
    pub(in crate::broker::log) has_gaps: bool,
}

pub(in crate::broker::log) struct Refetcher<'a, 'b> {
    job: &'a RepairJob,
    peers: &'a mut [RepairSource<'b>],
    /// The peer that supplied batches last. It is tried first, so that a compacted log comes from
    /// one replica.
    current: Option<usize>,
}

impl<'a, 'b> Refetcher<'a, 'b> {
    pub(in crate::broker::log) fn new(
        job: &'a RepairJob,
        peers: &'a mut [RepairSource<'b>],
    ) -> Refetcher<'a, 'b> {
        Refetcher { job, peers, current: None }
    }

    /// The segment's offsets from the log start on.
    fn wanted(&self, old: &OldSegment) -> Range<Offset> {
        old.offsets.start.max(self.job.checker.offsets.start)..old.offsets.end
    }

    fn holes(&self, old: &OldSegment) -> Vec<Range<Offset>> {
        old.damage.as_ref().map(|damage| damage.holes(self.wanted(old))).unwrap_or_default()
    }

    /// Fails if no peer has the beginning of a hole. This keeps the retries of a hopeless repair
    /// cheap.
    pub(in crate::broker::log) fn probe(&mut self, old: &OldSegment) -> Result<(), RepairError> {
        for hole in self.holes(old) {
            if self.fetch(old, hole.start)?.is_none() {
                return Err(RepairError::NoCopy(hole.start));
            }
        }
        Ok(())
    }

    /// Writes the replacement of `old` to `path`.
    pub(in crate::broker::log) fn write(
        &mut self,
        old: &OldSegment,
        path: &Path,
    ) -> Result<Refetched, RepairError> {
        let job = self.job;
        let mut out = BufWriter::new(File::create(path)?);
        let needs_peers = job.is_whole_log || !self.holes(old).is_empty();
        let intact = Run { offsets: old.offsets.clone(), bytes: 0..old.bytes_len };

        let mut next = self.wanted(old).start;
        let mut offsets_count = 0i64;
        while next < old.offsets.end {
            let own = old.damage.as_ref().map_or(Some(&intact), |damage| damage.run_at(next));
            let supply = if needs_peers { self.fetch(old, next)? } else { None };
            if let Some(supply) = supply
                && (supply.offsets.start <= next || job.is_whole_log || own.is_none())
            {
                // A peer's gap must not skip batches that are valid here.
                let skipped = self
                    .holes(old)
                    .into_iter()
                    .find(|hole| hole.contains(&next) && hole.end < supply.offsets.start);
                if !job.is_whole_log
                    && let Some(hole) = skipped
                {
                    next = hole.end;
                    continue;
                }
                out.write_all(&supply.batches)?;
                offsets_count += (supply.offsets.end - supply.offsets.start).get();
                next = supply.offsets.end;
                continue;
            }

            let run = own.ok_or(RepairError::NoCopy(next))?;
            offsets_count += self.copy_run(old, run, next, &mut out)?;
            next = run.offsets.end;
        }

        out.flush()?;
        Ok(Refetched { has_gaps: offsets_count < (old.offsets.end - old.offsets.start).get() })
    }

    /// Copies the local batches of `run` from offset `from` on, and corrects their leader epochs.
    /// Returns the number of offsets that they cover.
    fn copy_run(
        &self,
        old: &OldSegment,
        run: &Run,
        from: Offset,
        out: &mut BufWriter<File>,
    ) -> io::Result<i64> {
        if run.bytes.is_empty() {
            return Ok(0);
        }
        let job = self.job;
        let file = LogFile::open_to_read(&FileKind::Log.path(&job.dir, old.offsets.start))?;
        let mut offsets_count = 0;
        job.for_batches_in(&file, run.bytes.clone(), old, |batch| {
            let header = batch.header();
            let bytes = batch.bytes();
            if header.last_offset() < from.get() {
                return Ok(());
            }
            offsets_count += i64::from(header.last_offset_delta) + 1;
            let epoch = job.checker.corrected_epoch(header).unwrap_or(header.leader_epoch);
            out.write_all(&bytes[..PREFIX_LEN])?;
            out.write_all(&epoch.to_be_bytes())?;
            out.write_all(&bytes[MAGIC_AT..])
        })?;
        Ok(offsets_count)
    }

    /// Asks the peers for the batches of `old` from `from` on. Without compaction, a gap there is
    /// accepted only if every peer has responded and none has the offset.
    fn fetch(&mut self, old: &OldSegment, from: Offset) -> io::Result<Option<Supply>> {
        let current_in_sync = self.current.filter(|i| self.peers[*i].is_in_sync);
        let first = current_in_sync.unwrap_or(0);
        let count = self.peers.len();
        let mut order: Vec<usize> = (0..count).map(|i| (first + i) % count).collect();
        order.sort_by_key(|i| !self.peers[*i].is_in_sync);

        let mut after_gap = Vec::new();
        for i in order {
            if self.job.is_whole_log
                && !self.peers[i].is_in_sync
                && self.peers.iter().any(|peer| peer.is_in_sync && peer.is_unavailable)
            {
                break;
            }

            let peer = &mut self.peers[i];
            let read = if peer.is_unavailable { PeerRead::Unavailable } else { (peer.read)(from) };
            let PeerRead::Verified(bytes) = read else {
                peer.is_unavailable = true;
                if self.job.is_whole_log && self.current == Some(i) {
                    return Err(io::Error::other(
                        "the replica that supplied the records stopped responding",
                    ));
                }
                continue;
            };

            let Some(supply) = self.accept(old, from, &bytes) else { continue };
            if supply.offsets.start <= from || self.job.is_whole_log {
                self.current = Some(i);
                return Ok(Some(supply));
            }
            after_gap.push(supply);
        }

        if self.peers.iter().any(RepairSource::is_unavailable) {
            return Ok(None);
        }
        Ok(after_gap.into_iter().min_by_key(|supply| supply.offsets.start))
    }

    /// The leading batches of a response that belong into the replacement of `old`.
    fn accept(&self, old: &OldSegment, from: Offset, bytes: &Bytes) -> Option<Supply> {
        let log = &self.job.checker;
        let end = old.offsets.end;
        // The log start offset may lie inside a batch.
        let lowest = if from == log.offsets.start { old.offsets.start } else { from };

        let mut taken: Option<Range<Offset>> = None;
        let mut bytes_len = 0;
        for batch in split_batches(bytes).map_while(Result::ok) {
            let Some(offsets) = offsets_of(batch.header()) else { break };
            if batch.check_crc().is_err() {
                break;
            }

            let is_in_log = offsets.start < log.offsets.end;
            let epoch = if is_in_log { log.epochs.at(offsets.start.max(from)) } else { None };
            let follows = match &taken {
                Some(taken) => {
                    offsets.start == taken.end
                        || (offsets.start > taken.end && self.job.is_whole_log)
                }
                None => offsets.start >= lowest && offsets.end > from,
            };
            if !follows || epoch.is_some_and(|epoch| epoch.get() != batch.header().leader_epoch) {
                break;
            }

            if offsets.end > end {
                taken = taken.or((offsets.start >= end).then_some(end..end));
                break;
            }
            taken = Some(taken.map_or(offsets.start, |taken| taken.start)..offsets.end);
            bytes_len += batch.bytes().len();
        }
        taken.map(|offsets| Supply { batches: bytes.slice(..bytes_len), offsets })
    }
}
