//! Offline repair: moves damaged bytes out of segments into separate files, and deletes invalid
//! indexes, which the broker rebuilds.
//!
//! All valid batches are kept, except those of an aborted transaction whose marker is lost.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use super::aborted::Aborted;
use super::scan::{Piece, scan_before};
use super::verify::{Problem, verify, verify_data_dir};
use super::{Partition, Segment, base_of};
use crate::broker::log::{DamageReport, MANIFEST, accept_loss, allow_gaps, empty_batch};
use crate::os::{replace_file, sync_dir};
use crate::types::Offset;
use crate::types::files::{LEADER_EPOCHS, META};

/// One change that a repair made, or would make in a dry run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The affected file.
    pub file: PathBuf,
    /// A description of the change.
    pub what: String,
}

/// The result of repairing a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The changes that were made, or would be made in a dry run.
    pub done: Vec<Repair>,
    /// The problems that remain in the segments, which a dry run does not change. A batch with a
    /// valid CRC is kept even if klog cannot parse its records, because other clients may be able
    /// to.
    pub left: Vec<Problem>,
}

/// A byte range of a segment.
struct ByteRange {
    position: u64,
    bytes_len: u64,
}

/// Repairs a partition, or with `dry` only reports the changes. The caller must ensure that no
/// broker is using the directory.
pub fn repair(partition: &Partition, dry: bool) -> io::Result<Repaired> {
    // A repair would turn the missing records into a gap, which recovery does not fill.
    if partition.needs_replay() {
        return Err(io::Error::other(
            "after a power loss, some records exist only in the journal: the next start of the \
             node recovers them, and 'klog log dump' prints them",
        ));
    }
    check_names(partition)?;

    let mut done = Vec::new();
    let mut indexes: Vec<PathBuf> = Vec::new();
    let mut damaged = partition.audit()?;
    damaged.retain(|damage| base_of(&damage.file).is_some());
    let partition = &with_missing(partition, &damaged, dry, &mut done)?;
    let unmarked = without_marker(partition, &damaged)?;
    check_covers(partition, &unmarked)?;

    let mut changed = Vec::new();
    for (at, segment) in partition.segments.iter().enumerate() {
        let next = partition.segments.get(at + 1).map(|next| next.base);
        let (good, bad) = good_and_bad_ranges(segment, next, &unmarked)?;
        let damage = damaged.iter().find(|damage| damage.file == segment.path);
        if bad.is_empty() {
            let Some(damage) = damage else { continue };
            done.push(accepted(damage));
        }

        changed.extend(Offset::new(segment.base));
        done.extend(bad.iter().map(|range| moved(segment, range)));
        let segment_indexes = existing_indexes(segment);
        if !dry {
            // Delete the indexes first. After an interruption, they must not describe a segment
            // whose batches have moved.
            for index in &segment_indexes {
                fs::remove_file(index)?;
            }
            allow_gaps(&partition.dir).map_err(io::Error::other)?;
            sync_dir(&partition.dir)?;
            rewrite(&segment.path, &good, &bad)?;
        }
        indexes.extend(segment_indexes);
        remove_from_txn_index(segment, &unmarked, dry, &mut done)?;
    }

    if !dry && !changed.is_empty() {
        fill_tail(partition, &changed)?;
        // Last, so that a broker still sees the damage after an interrupted repair.
        accept_loss(&partition.dir, &changed)?;
    }
    let left = remove_invalid_files(partition, indexes, dry, &mut done)?;
    if !dry && !done.is_empty() {
        sync_dir(&partition.dir)?;
    }
    Ok(Repaired { done, left })
}

/// Fails if a segment has a file name that a broker would not write.
fn check_names(partition: &Partition) -> io::Result<()> {
    if let Some(misnamed) = partition.segments.iter().find(|segment| !segment.has_broker_name()) {
        let why = format!(
            "invalid segment file name {}: expected a 20-digit base offset",
            misnamed.path.display()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    Ok(())
}

/// Fails if an `unmarked` transaction has records in segments that were not selected.
fn check_covers(partition: &Partition, unmarked: &[Aborted]) -> io::Result<()> {
    let start_of = |partition: &Partition| partition.segments.first().map(|segment| segment.base);
    let start = start_of(partition);
    if unmarked.iter().any(|aborted| Some(aborted.first) < start)
        && super::partition(&partition.dir)?.is_some_and(|whole| start_of(&whole) < start)
    {
        let why = format!(
            "an aborted transaction has lost its marker and has records in earlier segments: \
             repair the whole partition directory {}",
            partition.dir.display()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    Ok(())
}

/// Scans a segment into the ranges to keep, and those with damage or `unmarked` transactions.
fn good_and_bad_ranges(
    segment: &Segment,
    next: Option<i64>,
    unmarked: &[Aborted],
) -> io::Result<(Vec<ByteRange>, Vec<ByteRange>)> {
    let mut good = Vec::new();
    let mut bad = Vec::new();
    scan_before(&segment.path, next, |piece| match piece {
        Piece::Batch(batch) => {
            let header = batch.header();
            let range =
                ByteRange { position: batch.position, bytes_len: header.total_len() as u64 };
            if unmarked.iter().any(|aborted| aborted.contains(header)) {
                bad.push(range);
            } else {
                good.push(range);
            }
        }
        Piece::Damage { position, bytes_len, .. } => {
            bad.push(ByteRange { position: *position, bytes_len: *bytes_len });
        }
        Piece::Preallocated { .. } => {}
    })?;
    Ok((good, bad))
}

/// Returns the paths of a segment's offset and time indexes, as far as they exist.
fn existing_indexes(segment: &Segment) -> Vec<PathBuf> {
    let paths = ["index", "timeindex"].map(|kind| segment.path.with_extension(kind));
    paths.into_iter().filter(|path| path.exists()).collect()
}

/// Removes the `unmarked` transactions from a segment's transaction index. The index is edited
/// instead of rebuilt, because it may have entries that the log no longer shows.
fn remove_from_txn_index(
    segment: &Segment,
    unmarked: &[Aborted],
    dry: bool,
    done: &mut Vec<Repair>,
) -> io::Result<()> {
    if !Aborted::listed(segment)?.iter().any(|listed| unmarked.contains(listed)) {
        return Ok(());
    }
    let file = segment.path.with_extension("txnindex");
    if !dry {
        replace_file(&file, &Aborted::index_without(segment, unmarked)?)?;
    }
    done.push(Repair { file, what: "remove the transactions whose markers are lost".to_owned() });
    Ok(())
}

/// Verifies the partition, and deletes `indexes` and each invalid file that the broker rebuilds.
/// Returns the problems that remain in the segments.
fn remove_invalid_files(
    partition: &Partition,
    mut indexes: Vec<PathBuf>,
    dry: bool,
    done: &mut Vec<Repair>,
) -> io::Result<Vec<Problem>> {
    let mut left = Vec::new();
    for problem in verify(partition)?.problems {
        let file = problem.file.clone();
        match file.extension().and_then(|kind| kind.to_str()) {
            Some("log") => left.push(problem),
            Some("index" | "timeindex" | "snapshot") if file.exists() => indexes.push(file),
            Some("txnindex") if done.iter().all(|done| done.file != file) => {
                if !dry
                    && let Some(base) = base_of(&file.with_extension("log")).and_then(Offset::new)
                {
                    accept_loss(&partition.dir, &[base])?;
                }
                for path in [file.with_extension("index"), file] {
                    if path.exists() {
                        indexes.push(path);
                    }
                }
            }
            None if file.ends_with(LEADER_EPOCHS) || file.ends_with(MANIFEST) => indexes.push(file),
            Some(_) | None => (),
        }
    }

    indexes.sort();
    indexes.dedup();
    for path in indexes {
        if !dry && path.exists() {
            fs::remove_file(&path)?;
        }
        done.push(Repair {
            file: path,
            what: "delete (the broker rebuilds it from the log)".to_owned(),
        });
    }
    Ok(left)
}

/// Deletes the damaged checkpoints of a data directory, or with `dry` only reports them. A broker
/// starts without them.
pub fn repair_data_dir(data: &Path, dry: bool) -> io::Result<Repaired> {
    let (left, checkpoints): (Vec<_>, Vec<_>) = verify_data_dir(data)
        .map_err(io::Error::other)?
        .into_iter()
        .partition(|it| it.file.ends_with(META) || it.file.is_dir());
    if !dry {
        for problem in &checkpoints {
            fs::remove_file(&problem.file)?;
        }
    }
    let done = checkpoints.into_iter().map(|problem| Repair {
        file: problem.file,
        what: "delete (the broker writes it again)".to_owned(),
    });
    Ok(Repaired { done: done.collect(), left })
}

fn moved(segment: &Segment, range: &ByteRange) -> Repair {
    let kept = damage_path(&segment.path, range.position);
    let name = kept.file_name().unwrap_or_default().to_string_lossy();
    let what = format!("move {} bytes at position {} to {name}", range.bytes_len, range.position);
    Repair { file: segment.path.clone(), what }
}

fn accepted(damage: &DamageReport) -> Repair {
    Repair { file: damage.file.clone(), what: format!("accept the loss: {damage}") }
}

/// The partition with an empty file in place of each missing segment. A dry run only reports them.
fn with_missing(
    partition: &Partition,
    damaged: &[DamageReport],
    dry: bool,
    done: &mut Vec<Repair>,
) -> io::Result<Partition> {
    let mut partition = partition.clone();
    for damage in damaged.iter().filter(|damage| !damage.file.exists()) {
        if dry {
            done.push(accepted(damage));
        } else {
            File::create(&damage.file)?;
            if let Some(base) = base_of(&damage.file) {
                partition.segments.push(Segment { base, path: damage.file.clone() });
            }
        }
    }
    partition.segments.sort_by_key(|segment| segment.base);
    Ok(partition)
}

/// If the last records before an empty active segment are lost, appends an empty batch for their
/// last offset. Consumers and followers could not reach the log end without it.
fn fill_tail(partition: &Partition, changed: &[Offset]) -> io::Result<()> {
    let [.., before, active] = &partition.segments[..] else { return Ok(()) };
    if fs::metadata(&active.path)?.len() > 0 || changed.iter().all(|base| base.get() != before.base)
    {
        return Ok(());
    }
    let mut last = None;
    scan_before(&before.path, None, |piece| {
        if let Piece::Batch(batch) = piece {
            last = Offset::new(batch.header().last_offset());
        }
    })?;
    let Some(lost) = Offset::new(active.base - 1).filter(|lost| Some(*lost) > last) else {
        return Ok(());
    };
    let mut file = File::options().append(true).open(&before.path)?;
    file.write_all(&empty_batch(&partition.dir, lost)?)?;
    file.sync_all()
}

/// Returns the aborted transactions whose markers are in damaged ranges. Their records would become
/// part of the producer's next transaction.
fn without_marker(partition: &Partition, damaged: &[DamageReport]) -> io::Result<Vec<Aborted>> {
    let mut without_marker = Vec::new();
    for (at, segment) in partition.segments.iter().enumerate() {
        let listed = Aborted::listed(segment)?;
        let next = partition.segments.get(at + 1).map(|next| next.base);
        if listed.is_empty() {
            continue;
        }

        let mut lost = Vec::new();
        let mut end = segment.base;
        let mut is_in_damage = false;
        scan_before(&segment.path, next, |piece| match piece {
            Piece::Batch(batch) => {
                if is_in_damage {
                    lost.push(end..batch.header().base_offset);
                    is_in_damage = false;
                }
                end = batch.header().last_offset().saturating_add(1);
            }
            Piece::Damage { .. } => is_in_damage = true,
            Piece::Preallocated { .. } => {}
        })?;
        is_in_damage |=
            damaged.iter().any(|damage| damage.file == segment.path && damage.offsets.is_some());
        if is_in_damage {
            lost.push(end..next.unwrap_or(i64::MAX));
        }

        without_marker.extend(
            listed
                .into_iter()
                .filter(|aborted| lost.iter().any(|offsets| offsets.contains(&aborted.marker))),
        );
    }
    Ok(without_marker)
}

fn damage_path(segment: &Path, position: u64) -> PathBuf {
    segment.with_extension(format!("log.damaged-{position}"))
}

/// Saves each `bad` range to its own file, and then replaces the segment with its `good` ranges.
fn rewrite(path: &Path, good: &[ByteRange], bad: &[ByteRange]) -> io::Result<()> {
    let mut from = File::open(path)?;
    for range in bad {
        let mut saved = File::create(damage_path(path, range.position))?;
        copy(&mut from, range, &mut saved)?;
        saved.sync_all()?;
    }
    let fresh = path.with_extension("log.repaired");
    let mut to = File::create(&fresh)?;
    for range in good {
        copy(&mut from, range, &mut to)?;
    }
    to.sync_all()?;
    fs::rename(&fresh, path)
}

fn copy(from: &mut File, range: &ByteRange, to: &mut impl Write) -> io::Result<()> {
    from.seek(SeekFrom::Start(range.position))?;
    let copied = io::copy(&mut from.take(range.bytes_len), to)?;
    if copied < range.bytes_len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}
