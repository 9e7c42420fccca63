//! Recovers the journal at startup, in two steps.
//!
//! After a power loss, each partition's records first move to a file in its own directory. That
//! needs no metadata, and the records stay with a directory that is set aside or not opened.
//! Opening the log then appends those that its segments lack.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use bytes::Buf as _;

use super::frame::{self, Change, Entry};
use super::{Journal, remove};
use crate::broker::log::data_dir::io_at as dir_io_at;
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::recovery::open::write_partition_metadata;
use crate::broker::log::{AppendError, DataDir, DataDirError, Log, LogError, Shutdown};
use crate::os::{LogFile, is_disk_full};
use crate::protocol::records::split_batches;
use crate::types::files::{JOURNALED, JOURNALS};
use crate::types::{LeaderEpoch, Offset, OrderBy as _, TopicId, TopicPartition, WallMs};

/// A partition's last consecutive batches in the journal. A flush has made all earlier ones
/// durable in their segments.
struct Tail<'a> {
    topic_id: TopicId,
    /// The log end offsets before and after these batches.
    from: Offset,
    end: Offset,
    batches: Vec<&'a [u8]>,
}

impl Journal {
    /// Makes the records in the last run's journal durable elsewhere, and removes its files. Blocks.
    pub(crate) fn recover(data: &DataDir) -> Result<(), DataDirError> {
        let names = oldest_first(data.path()).map_err(dir_io_at(data.path()))?;
        if names.is_empty() {
            return Ok(());
        }
        // Otherwise the page cache has kept the segments.
        if data.shutdown() == Shutdown::PowerLost {
            hand_out(data, &names)?;
        }
        data.sync()?;
        for name in names {
            remove(data.path(), name).map_err(dir_io_at(&data.path().join(name)))?;
        }
        Ok(())
    }

    /// Returns the partitions whose segments may lack records until [`Journal::recover`] has run.
    pub(crate) fn unrecovered(dir: &Path) -> io::Result<BTreeSet<TopicPartition>> {
        let names = oldest_first(dir)?;
        if names.is_empty() || DataDir::is_complete(dir) {
            return Ok(BTreeSet::new());
        }
        let files = read_files(dir, &names)?;
        Ok(tails_of(&files)?.into_keys().collect())
    }
}

/// Returns the names of the journal's files.
fn oldest_first(dir: &Path) -> io::Result<Vec<&'static str>> {
    let mut found = Vec::new();
    for name in JOURNALS {
        let file = match File::open(dir.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        let mut header = Vec::new();
        file.take(frame::HEADER_LEN as u64).read_to_end(&mut header)?;
        found.push((frame::file_number(&header), name));
    }
    found.order_by_key(|(number, _)| *number);
    Ok(found.into_iter().map(|(_, name)| name).collect())
}

/// Writes each partition's tail to its directory, as its first offset followed by the batches.
fn hand_out(data: &DataDir, names: &[&str]) -> Result<(), DataDirError> {
    let files = read_files(data.path(), names).map_err(dir_io_at(data.path()))?;
    let tails = tails_of(&files).map_err(dir_io_at(data.path()))?;
    // This frees the space past the end of each file. If it fails, the disk may have enough anyway.
    for (name, content) in names.iter().zip(&files) {
        if let Ok(file) = LogFile::open_existing(&data.path().join(name)) {
            let _ = file.set_bytes_len(content.len() as u64);
        }
    }

    let mut written = Vec::new();
    for (tp, tail) in tails {
        let dir = data.partition(&tp);
        let path = dir.join(JOURNALED);
        // A directory is durable before its first entry, so a missing one was deleted. An existing
        // file is from an interrupted recovery, which may have removed a part of the journal.
        if !dir.is_dir() || path.exists() {
            continue;
        }
        match data.topic_id(&tp)? {
            Some(id) if id != tail.topic_id => continue,
            Some(_) => (),
            None => write_partition_metadata(&dir, tail.topic_id)
                .map_err(|error| dir_io_at(&dir)(io::Error::other(error)))?,
        }
        let temporary = path.with_extension("tmp");
        let content = [&tail.from.get().to_be_bytes()[..], &tail.batches.concat()].concat();
        let result = fs::write(&temporary, content);
        written.push((temporary, path));
        if let Err(error) = result {
            // The next start writes them again, and until then they would only fill the disk.
            for (temporary, _) in written {
                let _ = fs::remove_file(temporary);
            }
            return Err(dir_io_at(&dir)(with_needed_space(error, &files)));
        }
    }

    // One sync for all files, before any of them can be taken for complete.
    data.sync()?;
    for (temporary, path) in written {
        fs::rename(temporary, &path).map_err(dir_io_at(&path))?;
    }
    Ok(())
}

/// Adds the fix to the error of a full disk. The file system may have been unable to hold space for
/// the recovery.
fn with_needed_space(error: io::Error, files: &[Vec<u8>]) -> io::Error {
    if !is_disk_full(&error) {
        return error;
    }
    let needed_mib = (2 * files.iter().map(Vec::len).sum::<usize>()).div_ceil(1 << 20);
    let message = format!(
        "no space to recover from a power loss: free about {needed_mib} MiB, but keep the \
         klog-journal files, which hold acknowledged records"
    );
    io::Error::new(error.kind(), message)
}

fn read_files(dir: &Path, names: &[&str]) -> io::Result<Vec<Vec<u8>>> {
    names.iter().map(|name| fs::read(dir.join(name))).collect()
}

fn tails_of(files: &[Vec<u8>]) -> io::Result<BTreeMap<TopicPartition, Tail<'_>>> {
    let mut tails = BTreeMap::new();
    for file in files {
        for entry in frame::read_entries(file)? {
            apply(&mut tails, entry);
        }
    }
    Ok(tails)
}

fn apply<'a>(tails: &mut BTreeMap<TopicPartition, Tail<'a>>, Entry { tp, change }: Entry<'a>) {
    let tail = tails.remove(&tp);
    let tail = match change {
        Change::Truncation(to) => tail.and_then(|tail| tail.before(to)),
        Change::Batches { topic_id, offsets, batches } => {
            let from = offsets.start;
            let continued = tail.filter(|tail| (tail.topic_id, tail.end) == (topic_id, from));
            let mut tail =
                continued.unwrap_or(Tail { topic_id, from, end: from, batches: Vec::new() });
            tail.batches.push(batches);
            tail.end = offsets.end;
            Some(tail)
        }
    };
    if let Some(tail) = tail {
        tails.insert(tp, tail);
    }
}

impl<'a> Tail<'a> {
    /// Returns the batches that end before `to`, if there are any.
    fn before(self, to: Offset) -> Option<Tail<'a>> {
        let all = self.batches.iter().flat_map(|batches| split_batches(batches).flatten());
        let kept: Vec<_> =
            all.take_while(|batch| batch.header().last_offset() < to.get()).collect();
        let end = Offset::new(kept.last()?.header().last_offset())?.next();
        Some(Tail { end, batches: kept.iter().map(|batch| batch.bytes()).collect(), ..self })
    }
}

impl Log {
    /// Appends the journaled batches that the log lacks.
    pub(in crate::broker::log) fn replay_journaled(&mut self, now: WallMs) -> Result<(), LogError> {
        let path = self.dir.join(JOURNALED);
        let content = fs::read(&path).map_err(io_at(&path))?;
        let mut batches = &content[..];
        // A log that ends earlier has lost flushed records. Appending would hide that in a gap.
        if !batches.try_get_i64().is_ok_and(|from| from <= self.end.get()) {
            return Ok(());
        }
        let present = split_batches(batches)
            .map_while(Result::ok)
            .take_while(|batch| batch.header().last_offset() < self.end.get());
        let present_len: usize = present.map(|batch| batch.bytes().len()).sum();

        let any_epoch = LeaderEpoch::new(i32::MAX).expect("not negative");
        self.integrity.is_manifest_stale = true;
        let appended = self.append_as_follower(&batches[present_len..], any_epoch, now);
        // Other logs may need the space for their own batches.
        self.free_preallocated();
        match appended {
            Err(AppendError::Io(source)) => Err(LogError::Io { path, source }),
            // Like a segment, the file is used up to its first invalid batch.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Returns whether the log was opened with journaled batches, whose file still exists.
    pub(crate) fn has_journaled_file(&self) -> bool {
        self.has_journaled_file
    }

    /// Removes that file. The log must be synced before, and its directory afterwards.
    pub(crate) fn remove_journaled_file(&mut self) -> Result<(), LogError> {
        FileOp::Remove(self.dir.join(JOURNALED)).apply()?;
        self.has_journaled_file = false;
        Ok(())
    }
}
