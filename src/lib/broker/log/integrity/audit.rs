//! The broker's integrity checks on a log that is not open, for `klog log verify` and
//! `klog log repair`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::check::{BatchChecker, Flaw};
use super::manifest::{MANIFEST, Manifest, SegmentState, StoredManifest};
use super::scrub::{ExpectedSegment, ScrubJob};
use super::scrub_indexes::ExpectedIndexes;
use crate::broker::log::data_dir::checkpoint;
use crate::broker::log::data_dir::{last_shutdown, read_meta};
use crate::broker::log::epochs::Epochs;
use crate::broker::log::recovery::listing::files_of;
use crate::broker::log::recovery::open::{read_epochs, read_snapshot};
use crate::broker::log::segment::FileKind;
use crate::broker::log::{
    Checkpoint, DamageReport, DataDirError, Shutdown, allow_gaps, is_exchanging, partition_of,
};
use crate::os::replace_file;
use crate::protocol::records::{BatchBuilder, BatchHeader, BatchOptions};
use crate::types::Offset;
use crate::types::files::LEADER_EPOCHS;

/// Checks the files of a data directory that belong to no partition.
pub(crate) fn audit_data_dir(data: &Path) -> Vec<DataDirError> {
    if !data.is_dir() {
        return Vec::new();
    }
    let checkpoints = [
        Checkpoint::RecoveryPoint,
        Checkpoint::LogStart,
        Checkpoint::HighWatermark,
        Checkpoint::Cleaned,
    ];
    // A ZooKeeper-mode broker writes `broker.id`, and its directory can be inspected all the same.
    let meta_error = read_meta(data).err().filter(|error| {
        matches!(error, DataDirError::Io { .. }) || data.join(crate::types::files::QUORUM).exists()
    });

    let mut errors = Vec::new();
    for which in checkpoints {
        if let Err(error) = checkpoint::read(data, which) {
            errors.push(error);
        }
    }
    errors.extend(meta_error);
    errors
}

/// Returns the damage that a broker would find in the partition directory `dir` of the data
/// directory `data`.
/// Fails on a file from a newer version.
pub(crate) fn audit(data: &Path, dir: &Path) -> io::Result<Vec<DamageReport>> {
    let list = |kind| files_of(kind, dir).map_err(io::Error::other);

    let stored =
        StoredManifest::read(dir).map_err(|error| with_path(Path::new(MANIFEST), &error))?;
    let mut found = Vec::new();
    if matches!(stored, StoredManifest::Corrupt) {
        found.push(invalid_file(dir.join(MANIFEST), "checksum mismatch"));
    }
    for at in list(FileKind::Snapshot)? {
        let path = FileKind::Snapshot.path(dir, at);
        let snapshot = read_snapshot(dir, at).map_err(|error| with_path(&path, &error))?;
        if snapshot.is_none() && path.exists() {
            found.push(invalid_file(path, "checksum mismatch"));
        }
    }

    let manifest = stored.valid();
    let epochs = read_epochs(dir).map_err(io::Error::other)?.unwrap_or_default();
    let mut bases = BTreeSet::from_iter(list(FileKind::Log)?);
    bases.extend(manifest.iter().flat_map(|manifest| manifest.segments.keys()));
    let gapless_from = list(FileKind::Gapless)?.into_iter().max();

    if let Some(manifest) = &manifest
        && epochs_contradict(epochs, manifest)
        && !checkpoint::lack_checksums(data)
    {
        found.push(invalid_file(dir.join(LEADER_EPOCHS), "the epochs do not match the manifest"));
    }
    if found.is_empty() && audit_segments(dir, &bases, manifest.as_ref(), gapless_from)?.is_empty()
    {
        return Ok(found);
    }

    // Only now is the state of the data directory read, which would be slow for each of thousands
    // of partitions.
    let shutdown = last_shutdown(data);
    if shutdown == Shutdown::PowerLost {
        found.clear();
    }
    let mut binding = None;
    if let Some(manifest) = manifest
        && !checkpoint::lack_checksums(data)
    {
        let recovery_point = checkpointed(data, dir, Checkpoint::RecoveryPoint);
        let log_start = checkpointed(data, dir, Checkpoint::LogStart);
        binding = Some(manifest.binding_after(shutdown, recovery_point, log_start));
    }
    let damage = audit_segments(dir, &bases, binding.as_ref(), gapless_from)?;
    found.extend(damage);
    Ok(found)
}

/// Returns whether the epoch checkpoint has entries, and differs from the manifest in the offsets
/// that both cover.
fn epochs_contradict(mut epochs: Epochs, manifest: &Manifest) -> bool {
    let mut known = manifest.epochs.clone();
    epochs.truncate(manifest.end);
    known.truncate(manifest.end);
    // The checkpoint may have followed a newer log start than the manifest.
    let start = epochs.iter().next().map_or(manifest.start, |(_, first)| first.max(manifest.start));
    known.advance(start);
    epochs.advance(start);
    epochs != known && epochs.latest().is_some()
}

/// Scrubs those segments at `bases` that have a file or an entry in `manifest`.
fn audit_segments(
    dir: &Path,
    bases: &BTreeSet<Offset>,
    manifest: Option<&Manifest>,
    gapless_from: Option<Offset>,
) -> io::Result<Vec<DamageReport>> {
    let exists = |base: &Offset| {
        FileKind::Log.path(dir, *base).exists()
            || manifest.is_some_and(|it| it.segments.contains_key(base))
    };
    let bases: Vec<Offset> = bases.iter().copied().filter(exists).collect();
    let mut reports = Vec::new();
    for (i, base) in bases.iter().enumerate() {
        let next = bases.get(i + 1).copied();
        if let Some(report) = audit_segment(dir, *base, next, manifest, gapless_from)? {
            reports.push(report);
        }
    }
    Ok(reports)
}

fn audit_segment(
    dir: &Path,
    base: Offset,
    next: Option<Offset>,
    manifest: Option<&Manifest>,
    gapless_from: Option<Offset>,
) -> io::Result<Option<DamageReport>> {
    let len_of =
        |base| std::fs::metadata(FileKind::Log.path(dir, base)).map_or(0, |file| file.len());
    let file_len = len_of(base);
    let entry = manifest.and_then(|manifest| manifest.segments.get(&base));
    // An entry of a segment that has grown since describes only its beginning.
    let exact =
        entry.filter(|entry| entry.state != SegmentState::Active || file_len <= entry.bytes_len);
    let is_closed = entry.is_some_and(|entry| entry.state != SegmentState::Active)
        || next.is_some_and(|next| len_of(next) > 0);
    let end = next.or(exact.map(|entry| entry.end)).or(Offset::new(i64::MAX)).unwrap_or(base);

    let known = if exact.is_some() { manifest } else { None };
    let batches = BatchChecker {
        offsets: base..end,
        dense_from: known.and_then(|manifest| manifest.dense_from),
        reaches_end: next.is_some() && gapless_from.is_some_and(|from| base >= from),
        epochs: known.map(|manifest| manifest.epochs.clone()).unwrap_or_default(),
        epochs_from: known.map_or(end, |manifest| manifest.epochs_from.max(manifest.start)),
    };

    // Recovery rebuilds missing indexes, and finishes an interrupted compaction.
    let has_indexes =
        [FileKind::Index, FileKind::TimeIndex].iter().all(|kind| kind.path(dir, base).exists())
            && !is_exchanging(dir, base);
    let aborted = exact.map(|entry| (entry.aborted_count, entry.aborted_checksum));
    // The indexes of an active segment may end in preallocated zeros, or lead the log after a
    // crash.
    let counts = (!is_closed && exact.is_none()).then_some((0, 0));
    let indexes = ExpectedIndexes {
        counts,
        aborted,
        lists_all_aborts: has_indexes && is_closed,
        max_timestamp: None,
        is_closed,
    };

    let (bytes_len, digest) =
        exact.map_or((file_len, None), |entry| (entry.bytes_len, entry.digest));
    let mut job = ScrubJob::new(
        dir.into(),
        ExpectedSegment { batches, bytes_len, is_closed, is_compacted: false, digest, indexes },
    );
    job.step(u64::MAX);
    let damage = job.take_verdict(false)?.filter(|damage| match damage.flaw {
        Flaw::Index(FileKind::TxnIndex) => {
            has_indexes
                || !is_closed
                || (exact.is_some() && FileKind::TxnIndex.path(dir, base).exists())
        }
        Flaw::Index(_) => has_indexes,
        // Without a manifest entry, the caller's own scan distinguishes damage from a torn write.
        _ => exact.is_some() || damage.flaw == Flaw::EndsEarly,
    });
    Ok(damage.map(|damage| damage.report(dir, base, base..end)))
}

/// Withdraws the segments at `bases` from the manifest, and allows gaps, so that whatever is left
/// of them counts as intact.
pub(crate) fn accept_loss(dir: &Path, bases: &[Offset]) -> io::Result<()> {
    allow_gaps(dir).map_err(io::Error::other)?;
    let Some(mut manifest) = StoredManifest::read(dir)?.valid() else { return Ok(()) };
    manifest.segments.retain(|base, _| !bases.contains(base));
    manifest.dense_from = None;
    replace_file(&dir.join(MANIFEST), manifest.to_text().as_bytes())
}

/// A batch without records that replaces the lost offset `at` of the log in `dir`.
pub(crate) fn empty_batch(dir: &Path, at: Offset) -> io::Result<Vec<u8>> {
    let epoch = read_epochs(dir).map_err(io::Error::other)?.and_then(|epochs| epochs.at(at));
    let builder = || BatchBuilder::new(BatchOptions::default());
    let blank = BatchHeader::read(&builder().finish()).map_err(io::Error::other)?;
    let leader_epoch = epoch.map_or(-1, |epoch| epoch.get());
    Ok(builder().finish_like(&BatchHeader {
        base_offset: at.get(),
        last_offset_delta: 0,
        leader_epoch,
        ..blank
    }))
}

/// Whether the manifest in `dir` lists a segment that waits for repair.
pub(crate) fn has_recorded_damage(dir: &Path) -> bool {
    let manifest = StoredManifest::read(dir).ok().and_then(StoredManifest::valid);
    manifest.is_some_and(|manifest| {
        manifest.segments.values().any(|entry| entry.state == SegmentState::Damaged)
    })
}

/// The checkpointed start offset of the log in `dir`.
pub(crate) fn recorded_start(dir: &Path) -> Offset {
    let Some(data) = dir.parent() else { return Offset::default() };
    checkpointed(data, dir, Checkpoint::LogStart)
}

/// Reads the entry of the log in `dir` from a checkpoint. Returns 0 if there is no valid one.
fn checkpointed(data: &Path, dir: &Path, which: Checkpoint) -> Offset {
    let Some(tp) = partition_of(dir) else { return Offset::default() };
    let offsets = checkpoint::read(data, which).unwrap_or_default();
    offsets.get(&tp).copied().unwrap_or_default()
}

/// Reports a damaged file that can be rebuilt locally.
fn invalid_file(file: PathBuf, cause: &str) -> DamageReport {
    DamageReport { file, cause: cause.to_owned(), offsets: None }
}

fn with_path(file: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", file.display()))
}
