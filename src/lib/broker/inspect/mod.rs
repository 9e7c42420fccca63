//! Offline inspection of logs that klog or Apache Kafka wrote, including damaged ones.
//!
//! [`scan`] reads the batches of a segment and continues past damage. [`verify`] checks a
//! partition's files against each other. [`repair`] removes damage and keeps the valid batches. No
//! broker may be using the directory.

mod aborted;
mod corrupt;
mod journaled;
mod repair;
mod scan;
mod verify;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::broker::log::{
    DamageReport, JournalContents, MANIFEST, SWAP_ENDING, SWAP_LEFT, Tail, audit,
    has_recorded_damage, partition_of,
};
pub use crate::broker::log::{DataDir, DataDirError};
pub use crate::protocol::records::BatchHeader;
use crate::types::files;
pub use corrupt::{Corrupted, corrupt};
pub use repair::{Repaired, repair, repair_data_dir};
pub use scan::{FoundBatch, Piece, scan};
pub use verify::{Verified, verify, verify_data_dir, verify_journal};

/// A partition directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The directory's name, `TOPIC-N`.
    pub name: String,
    /// The topic name.
    pub topic: String,
    /// The partition index.
    pub number: i32,
    /// The directory's path.
    pub dir: PathBuf,
    /// The segments, in offset order.
    pub segments: Vec<Segment>,
    /// Its batches in the journal. After a power loss, the segments may lack them.
    journaled: Arc<Tail>,
}

/// A segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The base offset from the file name.
    pub base: i64,
    /// The `.log` file.
    pub path: PathBuf,
}

impl Segment {
    /// Returns whether the name has the 20 digits that brokers use. `20261231.log` is more likely
    /// an unrelated file.
    fn has_broker_name(&self) -> bool {
        self.path.file_name().and_then(|name| files::of_segment(name.to_str()?)).is_some()
    }
}

/// Finds the partitions at `path`, which is a data directory, a partition directory or a single
/// `.log` file. A directory that was renamed as stray, deleted or future is included only if `path`
/// names it directly.
pub fn partitions(path: &Path) -> io::Result<Vec<Partition>> {
    let mut found = list_partitions(path)?;
    let data = data_dir(path, &found);
    if DataDir::is_complete(&data) {
        return Ok(found);
    }
    let mut journal = JournalContents::read(&data)?;
    for found in &mut found {
        // The journal continues only the last segment.
        let last_base = |it: &Partition| it.segments.last().map(|segment| segment.base);
        let has_last = partition(&found.dir)?.is_some_and(|it| last_base(&it) == last_base(found));
        let tp = absolute_paths(&found.dir).iter().find_map(|dir| partition_of(dir));
        if has_last && let Some(tp) = tp {
            found.journaled = Arc::new(journal.take_tail(&tp)?);
        }
    }
    Ok(found)
}

fn list_partitions(path: &Path) -> io::Result<Vec<Partition>> {
    if path.is_file() {
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let mut partition_dir = partition(dir)?.unwrap_or_else(|| unnamed_partition(dir));
        let base = base_of(path).ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, "not the .log file of a segment")
        })?;
        partition_dir.segments = vec![Segment { base, path: path.to_owned() }];
        return Ok(vec![partition_dir]);
    }
    if let Some(partition_dir) = partition(path)?
        && (!partition_dir.segments.is_empty() || path.join(MANIFEST).exists())
    {
        return Ok(vec![partition_dir]);
    }

    let may_have_lost_files = path.join(files::QUORUM).exists() && !DataDir::is_complete(path);
    let mut found = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.path().is_dir()
            && entry.file_name().to_str().is_some_and(|name| original_name(name) == name)
        {
            let Some(partition_dir) = partition(&entry.path())? else { continue };
            // A directory such as `backup-2024` only looks like a partition.
            let is_of_log = !partition_dir.segments.is_empty()
                || partition_dir.dir.join(files::PARTITION_METADATA).exists()
                || may_have_lost_files
                || partition_dir.check_complete().is_err();
            if is_of_log {
                found.push(partition_dir);
            }
        }
    }
    found.sort_by(|a, b| (&a.topic, a.number).cmp(&(&b.topic, b.number)));
    Ok(found)
}

impl Partition {
    /// Returns the damage that a broker would find. Returns nothing if only some of the partition's
    /// segments were selected.
    fn audit(&self) -> io::Result<Vec<DamageReport>> {
        if partition(&self.dir)?.is_none_or(|whole| whole.segments != self.segments) {
            return Ok(Vec::new());
        }
        audit(&data_dir(&self.dir, std::slice::from_ref(self)), &self.dir)
    }

    /// Fails if some records may exist only in a `.swap` file of an interrupted Kafka compaction.
    pub fn check_complete(&self) -> io::Result<()> {
        let entries = fs::read_dir(&self.dir)?.collect::<io::Result<Vec<_>>>()?;
        match entries
            .iter()
            .map(|entry| entry.file_name().to_string_lossy().into_owned())
            .find(|name| name.ends_with(SWAP_ENDING))
        {
            Some(name) => {
                Err(io::Error::new(io::ErrorKind::Unsupported, format!("{name}: {SWAP_LEFT}")))
            }
            None => Ok(()),
        }
    }
}

/// The sorted names of the partitions in a data directory whose broker has found damaged records
/// and not repaired them yet.
pub fn awaiting_repair(data: &Path) -> Vec<String> {
    let dirs = fs::read_dir(data).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut damaged = Vec::new();
    for dir in dirs {
        if let Some(tp) = partition_of(&dir)
            && has_recorded_damage(&dir)
        {
            damaged.push(tp);
        }
    }
    damaged.sort();
    damaged.iter().map(ToString::to_string).collect()
}

/// Returns the data directory that contains `path`, given the result of [`partitions`] for it.
pub fn data_dir(path: &Path, partitions: &[Partition]) -> PathBuf {
    match partitions.first() {
        Some(partition_dir) if partition_dir.dir != path && !path.is_file() => path.to_owned(),
        Some(partition_dir) => {
            // A symlink may point out of a data directory to another disk, or into a data directory
            // from elsewhere.
            let parents = absolute_paths(&partition_dir.dir)
                .into_iter()
                .filter_map(|dir| Some(dir.parent()?.to_owned()));
            parents.min_by_key(|parent| !DataDir::is_data_dir(parent)).unwrap_or_default()
        }
        None => path.to_owned(),
    }
}

/// Returns the absolute paths of a directory: that of the symlink, if it is one, and the canonical
/// one.
fn absolute_paths(dir: &Path) -> Vec<PathBuf> {
    // Remove a trailing slash, which would resolve the symlink.
    let dir = dir.components().as_path();
    let mut paths = Vec::new();
    if let Ok(link) = std::path::absolute(dir)
        && dir.is_symlink()
    {
        paths.push(link);
    }
    if let Ok(canonical) = dir.canonicalize() {
        paths.push(canonical);
    }
    paths
}

fn unnamed_partition(dir: &Path) -> Partition {
    let name = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    Partition {
        topic: name.clone(),
        name,
        number: 0,
        dir: dir.to_owned(),
        segments: Vec::new(),
        journaled: Arc::default(),
    }
}

/// Strips the suffix of `NAME.UNIQUE-stray`, `-delete` or `-future`.
fn original_name(name: &str) -> &str {
    let renamed = ["-stray", "-delete", "-future"]
        .into_iter()
        .find_map(|suffix| name.strip_suffix(suffix)?.rsplit_once('.'));
    renamed.map_or(name, |(before, _)| before)
}

/// Lists a directory named `TOPIC-N`, with or without such a suffix. Returns `None` for any other
/// name.
fn partition(dir: &Path) -> io::Result<Option<Partition>> {
    let named = |place: &PathBuf| {
        let name = place.file_name()?.to_str()?;
        // `TopicPartition::parse` would reject a copied directory whose name is not a valid topic
        // name.
        let (topic, number) = original_name(name).rsplit_once('-')?;
        Some((
            name.to_owned(),
            topic.to_owned(),
            number.parse().ok().filter(|number| *number >= 0)?,
        ))
    };
    // Prefer the symlink's name. The canonical path provides a name for `.`.
    let Some((name, topic, number)) = absolute_paths(dir).iter().find_map(named) else {
        return Ok(None);
    };

    let mut segments = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let Some(base) = base_of(&path) else { continue };
        let segment = Segment { base, path };
        if segment.has_broker_name() {
            segments.push(segment);
        }
    }
    segments.sort_by_key(|segment| segment.base);
    Ok(Some(Partition {
        name,
        topic,
        number,
        dir: dir.to_owned(),
        segments,
        journaled: Arc::default(),
    }))
}

/// Parses the base offset in the name of a `.log` file.
fn base_of(path: &Path) -> Option<i64> {
    let name = path.file_name()?.to_str()?;
    name.strip_suffix(".log")?.parse().ok()
}
