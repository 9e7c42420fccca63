//! Reads what the last run left in the journal, without changing a file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Buf as _;
use memchr::memmem::FinderRev;

use super::frame::{self, Change, Entry};
use crate::broker::log::DamageReport;
use crate::broker::log::recovery::listing::files_of;
use crate::broker::log::segment::FileKind;
use crate::broker::log::topic_id;
use crate::protocol::records::{BatchView, PREFIX_LEN, split_batches};
use crate::types::files::{JOURNAL_MARKER, JOURNALED, JOURNALS};
use crate::types::{Offset, TopicId, TopicPartition};

/// Separates the runs of a [`Tail`]. It is no valid start of a batch.
const RUN_END: [u8; PREFIX_LEN] = [0; PREFIX_LEN];
/// A search reads at least this much of a segment at a time.
const SEARCH_BYTES_MIN: u64 = 64 << 10;

/// The contents of the journal of a data directory.
#[derive(Debug, Default)]
pub(crate) struct JournalContents {
    dir: PathBuf,
    /// The name and length of each file, oldest first.
    pub(super) files: Vec<(&'static str, u64)>,
    pub(super) tails: BTreeMap<TopicPartition, (TopicId, Tail)>,
    /// The files that are damaged or missing.
    pub(crate) damage: Vec<DamageReport>,
}

/// A partition's last batches in the journal. A flush has made all earlier ones durable in their
/// segments.
///
/// They are one run of consecutive batches, or several if the journal is damaged. Each run is the
/// log end offset before it, and its batches. The file [`JOURNALED`] holds the same bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail(pub(super) Vec<u8>);

/// A tail while the entries are applied.
struct GrowingTail {
    topic_id: TopicId,
    tail: Tail,
    end: Offset,
    /// How many damaged places precede its last entry.
    damage_count: usize,
}

impl JournalContents {
    /// Reads the journal in `dir`. Blocks.
    pub(crate) fn read(dir: &Path) -> io::Result<JournalContents> {
        let marker = read_if_exists(&dir.join(JOURNAL_MARKER))?;
        let first_number = marker.as_deref().and_then(|it| str::from_utf8(it).ok()?.parse().ok());
        let mut contents = JournalContents { dir: dir.to_owned(), ..JournalContents::default() };
        let mut stored = Vec::new();
        for name in JOURNALS {
            match read_if_exists(&dir.join(name))? {
                Some(bytes) => stored.push((name, bytes)),
                None if marker.is_some() => contents.report(name, "the file is missing"),
                None => {}
            }
        }
        let mut files = Vec::new();
        for (name, bytes) in &stored {
            files.push((*name, bytes.len(), frame::read_frames(bytes, first_number)?));
        }
        files.sort_by_key(|(_, _, frames)| frames.file_number);

        let mut tails = BTreeMap::new();
        let mut damage_count = 0;
        for (name, bytes_len, frames) in files {
            contents.files.push((name, bytes_len as u64));
            if let Some(position) = frames.damaged_at {
                contents.report(name, &format!("the frame at byte {position} is not valid"));
            }
            for (i, entries) in frames.groups.into_iter().enumerate() {
                damage_count += usize::from(i > 0);
                for entry in entries {
                    apply(&mut tails, entry, damage_count);
                }
            }
        }
        for (tp, GrowingTail { topic_id, tail, .. }) in tails {
            // A directory is durable before its first entry, so a missing one was deleted.
            let dir = dir.join(tp.to_string());
            // Opening the log reports a file that cannot be read.
            let stored_id = topic_id::read(&dir).unwrap_or(None);
            if dir.is_dir() && stored_id.is_none_or(|id| id == topic_id) {
                contents.tails.insert(tp, (topic_id, tail));
            }
        }
        Ok(contents)
    }

    fn report(&mut self, name: &str, flaw: &str) {
        let cause = format!("{flaw}, so acknowledged records may be lost");
        self.damage.push(DamageReport { file: self.dir.join(name), cause, offsets: None });
    }

    /// Removes and returns the batches that the next start would replay into a partition.
    pub(crate) fn take_tail(&mut self, tp: &TopicPartition) -> io::Result<Tail> {
        // An interrupted recovery may have removed a part of the journal.
        let handed_out = read_if_exists(&self.dir.join(tp.to_string()).join(JOURNALED))?;
        let own = self.tails.remove(tp).map(|(_, tail)| tail);
        Ok(handed_out.map(Tail).or(own).unwrap_or_default())
    }

    /// Returns whether the active segments have their batches of the journal. They do after the
    /// crash of a process, unless the page cache was lost too.
    pub(in crate::broker::log) fn is_in_segments(&self) -> bool {
        self.tails.iter().all(|(tp, (_, tail))| {
            // Recovery reports a segment that cannot be read.
            tail.is_in_active_segment(&self.dir.join(tp.to_string())).unwrap_or(true)
        })
    }
}

impl Tail {
    /// Returns each run's batches, after the log end offset that they continue.
    pub(super) fn runs(&self) -> impl Iterator<Item = (i64, &[u8])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let from = rest.try_get_i64().ok()?;
            let batches = rest.split_off(..len_while(rest, |_| true))?;
            rest = rest.strip_prefix(&RUN_END).unwrap_or_default();
            Some((from, batches))
        })
    }

    /// Returns the batches, in order.
    pub(crate) fn batches(&self) -> impl Iterator<Item = BatchView<'_>> {
        self.runs().flat_map(|(_, batches)| split_batches(batches).flatten())
    }

    /// Returns the log end offset that a run continues, if its first batch has this base offset.
    pub(crate) fn continues_from(&self, base_offset: i64) -> Option<i64> {
        let first_offset =
            |batches| Some(split_batches(batches).next()?.ok()?.header().base_offset);
        self.runs()
            .find(|(_, batches)| first_offset(batches) == Some(base_offset))
            .map(|(from, _)| from)
    }

    /// Corrects the offset of the active segment's first batch. No checksum covers it, and a higher
    /// one looks like a gap, after which the log would seem to have the journal's records.
    pub(super) fn restore_first_offset(&self, dir: &Path) -> io::Result<()> {
        const OFFSET_BYTES: usize = size_of::<i64>();
        let bases = files_of(FileKind::Log, dir).map_err(io::Error::other)?;
        let Some(base) = bases.into_iter().max() else { return Ok(()) };
        let first = self.batches().find(|batch| batch.header().base_offset == base.get());
        let Some(first) = first else { return Ok(()) };

        let segment = File::options().read(true).write(true).open(FileKind::Log.path(dir, base))?;
        let mut stored = vec![0; first.bytes().len()];
        segment.read_exact_at(&mut stored, 0)?;
        let (offset, rest) = first.bytes().split_at(OFFSET_BYTES);
        if stored.ends_with(rest) && !stored.starts_with(offset) {
            segment.write_all_at(offset, 0)?;
        }
        Ok(())
    }

    /// Starts a run that continues a log at `from`.
    fn begin_run(&mut self, from: Offset) {
        if !self.0.is_empty() {
            self.0.extend(RUN_END);
        }
        self.0.extend(from.get().to_be_bytes());
    }

    /// Returns the batches that end before `to`.
    fn before(&self, to: Offset) -> Option<Tail> {
        let mut kept = Tail::default();
        for (from, batches) in self.runs() {
            let kept_len = len_before(batches, to);
            if kept_len > 0 {
                kept.begin_run(Offset::new(from)?);
                kept.0.extend(&batches[..kept_len]);
            }
        }
        Some(kept)
    }

    /// Compaction and retention may have changed the other segments.
    fn is_in_active_segment(&self, dir: &Path) -> io::Result<bool> {
        let bases = files_of(FileKind::Log, dir).map_err(io::Error::other)?;
        let Some(base) = bases.into_iter().max() else { return Ok(false) };
        let segment = File::open(FileKind::Log.path(dir, base))?;
        for (_, batches) in self.runs() {
            let batches = &batches[len_before(batches, base)..];
            if !batches.is_empty() && !contains(&segment, batches)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns the length of the batches that end before `to`.
pub(super) fn len_before(batches: &[u8], to: Offset) -> usize {
    len_while(batches, |batch| batch.header().last_offset() < to.get())
}

fn len_while(batches: &[u8], is_wanted: impl FnMut(&BatchView<'_>) -> bool) -> usize {
    let wanted = split_batches(batches).map_while(Result::ok).take_while(is_wanted);
    wanted.map(|batch| batch.bytes().len()).sum()
}

/// Searches a file from its end.
fn contains(file: &File, wanted: &[u8]) -> io::Result<bool> {
    let finder = FinderRev::new(wanted);
    let step = SEARCH_BYTES_MIN.max(wanted.len() as u64);
    let mut window = Vec::new();
    let mut end = file.metadata()?.len();
    while end > 0 {
        let start = end.saturating_sub(step + wanted.len() as u64);
        window.resize((end - start) as usize, 0);
        file.read_exact_at(&mut window, start)?;
        if finder.rfind(&window).is_some() {
            return Ok(true);
        }
        end = end.saturating_sub(step);
    }
    Ok(false)
}

fn apply(
    tails: &mut BTreeMap<TopicPartition, GrowingTail>,
    Entry { tp, change }: Entry<'_>,
    damage_count: usize,
) {
    let known = tails.remove(&tp);
    let changed = match change {
        Change::Truncation(to) => known.and_then(|known| {
            let tail = known.tail.before(to)?;
            let end = Offset::new(tail.batches().last()?.header().last_offset())?.next();
            Some(GrowingTail { tail, end, ..known })
        }),
        Change::Batches { topic_id, offsets, batches } => {
            let from = offsets.start;
            let mut tail = Tail::default();
            match known.filter(|known| known.topic_id == topic_id) {
                Some(known) if known.end == from => tail = known.tail,
                // The batches between may have been in a damaged frame, and not flushed.
                Some(known) if known.end < from && known.damage_count < damage_count => {
                    tail = known.tail;
                    tail.begin_run(from);
                }
                Some(_) | None => tail.begin_run(from),
            }
            tail.0.extend(batches);
            Some(GrowingTail { topic_id, tail, end: offsets.end, damage_count })
        }
    };
    tails.extend(changed.map(|changed| (tp, changed)));
}

fn read_if_exists(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}
