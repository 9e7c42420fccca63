//! Verifies a partition offline: every batch is valid, offsets increase, and the indexes match the
//! batches.

use std::fmt;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::aborted::{Aborted, Transactions};
use super::scan::{Piece, entries, scan_before};
use super::{Partition, Segment};
use crate::broker::log::{
    DamageReport, DataDir, DataDirError, JournalContents, audit_data_dir, is_exchanging,
};
use crate::broker::quorum::{Quorum, QuorumConfig, RaftError};
use crate::os::DirDisk;
use crate::types::files::{LEADER_EPOCHS, QUORUM};
use crate::types::{BrokerId, Offset};

/// A problem found in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The file.
    pub file: PathBuf,
    /// The byte position, if the problem has one.
    pub position: Option<u64>,
    /// A description of the problem.
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.position.map_or(String::new(), |position| format!("byte {position}: "));
        write!(f, "{}: {at}{}", self.file.display(), self.what)
    }
}

/// The result of verifying a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of valid batches.
    pub batches_count: u64,
    /// The number of records in them, according to their headers.
    pub records_count: u64,
    /// Their total size in bytes.
    pub bytes_len: u64,
    /// The first and last offset, unless the partition is empty.
    pub offsets: Option<(i64, i64)>,
    /// The problems found.
    pub problems: Vec<Problem>,
}

impl Verified {
    /// Checks and counts a part of a segment.
    fn add(&mut self, file: &Path, piece: &Piece<'_>) {
        match piece {
            Piece::Preallocated { .. } => {}
            Piece::Damage { position, bytes_len, why, at_end } => {
                let after =
                    if *at_end { "up to the end of the file" } else { "before the next batch" };
                let what = format!("{bytes_len} bytes {after} are not a valid batch: {why}");
                self.report(file, *position, what);
            }
            Piece::Batch(batch) => {
                if let Err(error) = batch.records(|_, _, _| ControlFlow::Continue(())) {
                    self.report(file, batch.position, error.to_string());
                }
                let header = batch.header();
                self.batches_count += 1;
                self.records_count += u64::try_from(header.records_count).unwrap_or(0);
                self.bytes_len += header.total_len() as u64;
                let first = self.offsets.map_or(header.base_offset, |(first, _)| first);
                self.offsets = Some((first, header.last_offset()));
            }
        }
    }

    fn report(&mut self, file: &Path, position: u64, what: String) {
        self.problems.push(Problem { file: file.to_owned(), position: Some(position), what });
    }
}

/// The properties of a batch that the index checks need.
struct BatchSummary {
    position: u64,
    base: i64,
    last: i64,
    /// The largest timestamp in the batch.
    time: i64,
}

/// Reads and verifies all files of a partition.
pub fn verify(partition: &Partition) -> io::Result<Verified> {
    partition.check_complete()?;
    if partition.needs_replay() {
        return verify_with_journal(partition);
    }
    let audited = partition.audit()?;
    let partition = &without_replaced(partition)?;

    let mut verified = Verified::default();
    let mut transactions = Transactions::default();
    for (at, segment) in partition.segments.iter().enumerate() {
        let next = partition.segments.get(at + 1);
        let batches =
            verify_segment(segment, next.map(|next| next.base), &mut transactions, &mut verified)?;
        verify_index(segment, &batches, &mut verified)?;
        verify_time_index(segment, next, &batches, &mut verified)?;
        // If the offset index is missing, as after an interrupted repair, recovery adds the missing
        // entries to the transaction index. It keeps surplus entries, so only those are a problem
        // then.
        let is_kept = segment.path.with_extension("index").exists();
        if let Some(what) = transactions.check(&own_aborted(partition, segment)?, is_kept) {
            verified.problems.push(Problem {
                file: segment.path.with_extension("txnindex"),
                position: None,
                what,
            });
        }
    }

    verify_epochs(&partition.dir.join(LEADER_EPOCHS), &mut verified)?;
    for damage in audited {
        if verified.problems.iter().all(|known| known.file != damage.file) {
            verified.problems.push(Problem {
                what: damage.to_string(),
                file: damage.file,
                position: None,
            });
        }
    }
    Ok(verified)
}

/// Verifies the batches alone, because recovery rebuilds the other files after a power loss.
fn verify_with_journal(partition: &Partition) -> io::Result<Verified> {
    let mut verified = Verified::default();
    let mut outcome = Ok(());
    let _ = partition.scan_with_sources(|path, piece, is_journaled| match piece {
        Ok(piece) => {
            let start = partition.segments.first().map_or(0, |first| first.base);
            let end = verified.offsets.map_or(start, |(_, last)| last.saturating_add(1));
            if is_journaled
                && let Piece::Batch(batch) = piece
                && batch.header().base_offset > end
                && partition.journaled.continues_from(batch.header().base_offset) > Some(end)
            {
                let what = format!("the records from offset {end} are missing, so a node will not recover the journal's later ones; save them with 'klog log dump'");
                verified.report(path, batch.position, what);
            }
            verified.add(path, piece);
            ControlFlow::Continue(())
        }
        Err(error) => {
            outcome = Err(error);
            ControlFlow::Break(())
        }
    });
    outcome.map(|()| verified)
}

/// Returns the damage in the journal, if the next start needs that to complete the segments.
pub fn verify_journal(data: &Path) -> io::Result<Vec<Problem>> {
    if DataDir::is_complete(data) {
        return Ok(Vec::new());
    }
    let problem = |damage: DamageReport| Problem {
        what: damage.to_string(),
        file: damage.file,
        position: None,
    };
    Ok(JournalContents::read(data)?.damage.into_iter().map(problem).collect())
}

/// Verifies the checkpoints, the journal, the metadata log and `meta.properties` of a data directory. A file
/// from a newer klog version is an error instead of a `Problem`.
pub fn verify_data_dir(data: &Path) -> Result<Vec<Problem>, DataDirError> {
    let problem = |error| match error {
        DataDirError::Malformed { path, what } => {
            Ok(Problem { file: path, position: None, what: format!("not a valid {what}") })
        }
        DataDirError::Io { .. } | DataDirError::Locked { .. } | DataDirError::NoMaps { .. } => {
            Err(error)
        }
    };
    let unreadable = |source| DataDirError::Io { path: data.to_owned(), source };
    let journal =
        if data.is_dir() { verify_journal(data).map_err(unreadable)? } else { Vec::new() };
    audit_data_dir(data)
        .into_iter()
        .map(problem)
        .chain(journal.into_iter().map(Ok))
        .chain(verify_metadata_log(data.join(QUORUM)))
        .collect()
}

fn verify_metadata_log(path: PathBuf) -> Option<Result<Problem, DataDirError>> {
    if !path.is_dir() {
        return None;
    }
    let disk = DirDisk::open(&path).ok()?;
    let me = BrokerId::new(0)?;
    let config =
        QuorumConfig { me, voters: [me].into(), election_ticks: 20, heartbeat_ticks: 4, seed: 0 };
    // Opening writes nothing.
    match Quorum::open(disk, config).err()? {
        error @ (RaftError::Foreign { .. }
        | RaftError::Damaged { .. }
        | RaftError::NoSnapshot
        | RaftError::NoLog) => {
            Some(Ok(Problem { file: path, position: None, what: error.to_string() }))
        }
        RaftError::Io { error } if error.kind() == io::ErrorKind::Unsupported => {
            Some(Err(DataDirError::Io { path, source: error }))
        }
        _ => None,
    }
}

/// Omits the segments that an interrupted compaction has already replaced. Recovery deletes them.
fn without_replaced(partition: &Partition) -> io::Result<Partition> {
    let mut segments = Vec::new();
    let mut last = None;
    for (at, segment) in partition.segments.iter().enumerate() {
        if Some(segment.base) <= last {
            continue;
        }
        segments.push(segment.clone());
        let covers =
            Offset::new(segment.base).is_some_and(|base| is_exchanging(&partition.dir, base));
        if covers && let Some(next) = partition.segments.get(at + 1) {
            scan_before(&segment.path, Some(next.base), |piece| {
                if let Piece::Batch(batch) = piece {
                    last = Some(batch.header().last_offset());
                }
            })?;
        }
    }
    Ok(Partition { segments, ..partition.clone() })
}

/// Returns the entries of a segment's transaction index. An entry is omitted if its marker is in a
/// later segment that lists it too, which an interrupted compaction can cause.
fn own_aborted(partition: &Partition, segment: &Segment) -> io::Result<Vec<Aborted>> {
    let mut own = Vec::new();
    for aborted in Aborted::listed(segment)? {
        let later = partition
            .segments
            .iter()
            .rfind(|other| other.base <= aborted.marker)
            .filter(|other| other.base > segment.base);
        let is_listed_later = match later {
            Some(later) => Aborted::listed(later)?.contains(&aborted),
            None => false,
        };
        if !is_listed_later {
            own.push(aborted);
        }
    }
    Ok(own)
}

fn verify_segment(
    segment: &Segment,
    next: Option<i64>,
    transactions: &mut Transactions,
    verified: &mut Verified,
) -> io::Result<Vec<BatchSummary>> {
    let mut batches: Vec<BatchSummary> = Vec::new();
    scan_before(&segment.path, next, |piece| {
        verified.add(&segment.path, piece);
        let Piece::Batch(batch) = piece else { return };
        let header = batch.header();
        transactions.observe(batch);
        if next.is_some_and(|next| header.last_offset() >= next) {
            let what = format!("offset {} belongs in the next segment", header.last_offset());
            verified.report(&segment.path, batch.position, what);
        }
        batches.push(BatchSummary {
            position: batch.position,
            base: header.base_offset,
            last: header.last_offset(),
            time: header.max_timestamp,
        });
    })?;
    Ok(batches)
}

/// Verifies the offset index. An entry has a batch's last offset relative to the base offset, and
/// its position. Up to Kafka 3.8, the position may be that of an earlier batch from the same write.
fn verify_index(
    segment: &Segment,
    batches: &[BatchSummary],
    verified: &mut Verified,
) -> io::Result<()> {
    let path = segment.path.with_extension("index");
    let mut last = None;
    for (at, [a, b, c, d, e, f, g, h]) in entries::<8>(&path)?.into_iter().enumerate() {
        let offset = segment.base.saturating_add(u32::from_be_bytes([a, b, c, d]).into());
        let position = u64::from(u32::from_be_bytes([e, f, g, h]));
        let found = batches
            .binary_search_by_key(&position, |batch| batch.position)
            .ok()
            .and_then(|at| batches.get(at));
        let what = match found {
            _ if last.is_some_and(|last| offset <= last) => {
                format!("offset {offset} follows a larger one")
            }
            None => format!(
                "the entry for offset {offset} points to byte {position}, where no batch begins"
            ),
            Some(batch)
                if !(batch.base..=batches.last().unwrap_or(batch).last).contains(&offset) =>
            {
                format!(
                    "the batch at byte {position} has offsets {} to {}, not {offset}",
                    batch.base, batch.last
                )
            }
            Some(_) => {
                last = Some(offset);
                continue;
            }
        };
        verified.problems.push(Problem { file: path.clone(), position: Some(at as u64 * 8), what });
        break;
    }
    Ok(())
}

/// Verifies the time index. An entry has a timestamp and its offset relative to the base offset.
fn verify_time_index(
    segment: &Segment,
    next: Option<&Segment>,
    batches: &[BatchSummary],
    verified: &mut Verified,
) -> io::Result<()> {
    let path = segment.path.with_extension("timeindex");
    let mut last: Option<(i64, i64)> = None;
    for (at, entry) in entries::<12>(&path)?.into_iter().enumerate() {
        let (time, offset) = entry.split_at(8);
        let time = time.try_into().map(i64::from_be_bytes).unwrap_or_default();
        let offset = segment
            .base
            .saturating_add(offset.try_into().map(u32::from_be_bytes).map_or(0, i64::from));
        let what = match last {
            Some((last_time, last_offset)) if time < last_time || offset < last_offset => {
                format!("timestamp {time} at offset {offset} follows {last_time} at {last_offset}")
            }
            _ if next.is_some_and(|next| offset >= next.base) => {
                format!("offset {offset} belongs in the next segment")
            }
            Some(_) | None => {
                last = Some((time, offset));
                continue;
            }
        };
        verified.problems.push(Problem {
            file: path.clone(),
            position: Some(at as u64 * 12),
            what,
        });
        return Ok(());
    }

    // A closed segment's index must end with the largest timestamp, which retention uses. There are
    // two exceptions: an empty next segment may be from an unfinished roll, and an entry cannot
    // refer to a batch 2³² offsets past the base.
    let is_closed = match next {
        Some(next) => fs::metadata(&next.path)?.len() > 0,
        None => false,
    };
    let is_near = batches
        .last()
        .is_some_and(|batch| u32::try_from(batch.last.saturating_sub(segment.base)).is_ok());
    let largest = batches.iter().map(|batch| batch.time).max().filter(|time| *time > 0);
    let indexed = last.map(|(time, _)| time);
    if let Some(largest) = largest
        && is_closed
        && is_near
        && path.exists()
        && indexed != Some(largest)
    {
        verified.problems.push(Problem {
            file: path,
            position: None,
            what: format!("the index does not end with the largest timestamp, {largest}"),
        });
    }
    Ok(())
}

/// Verifies the leader epoch checkpoint: after the version and count lines, `EPOCH START` lines
/// must ascend.
fn verify_epochs(path: &Path, verified: &mut Verified) -> io::Result<()> {
    let text = match fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let mut last: Option<(i32, i64)> = None;
    for line in text.lines().skip(2) {
        let read = line
            .split_once(' ')
            .and_then(|(epoch, start)| Some((epoch.parse().ok()?, start.parse().ok()?)));
        let what = match (read, last) {
            (None, _) => format!("invalid entry '{line}': expected an epoch and an offset"),
            (Some((epoch, start)), Some(before)) if epoch <= before.0 || start < before.1 => {
                format!("epoch {epoch} follows epoch {}", before.0)
            }
            (Some(read), _) => {
                last = Some(read);
                continue;
            }
        };
        verified.problems.push(Problem { file: path.to_owned(), position: None, what });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A false report would advise the operator to delete records.
    #[test]
    fn states_that_recovery_handles_are_not_damage() {
        let mut found = Vec::new();
        crate::broker::log::tests::valid_states::each(|what, dir| {
            let partitions = super::super::partitions(dir).expect("reads");
            found.extend(
                verify(&partitions[0])
                    .expect("reads")
                    .problems
                    .iter()
                    .map(|problem| format!("{what}: {problem}")),
            );
        });
        assert_eq!(found, [""; 0]);
    }

    /// A damaged offset also makes segments overlap, and recovery would delete the covered ones.
    #[test]
    fn overlapping_segments_are_damage_without_a_compaction_in_progress() {
        let mut found = Vec::new();
        crate::broker::log::tests::valid_states::each(|_, dir| {
            let partitions = super::super::partitions(dir).expect("reads");
            let _ = fs::remove_dir_all(partitions[0].dir.join(crate::broker::log::COMPACTING));
            found.extend(verify(&partitions[0]).expect("reads").problems);
        });
        assert!(
            found.iter().any(|problem| problem.what.contains("belongs in the next segment")),
            "{found:?}"
        );
    }
}
