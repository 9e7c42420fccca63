//! Recovers the journal at startup, in two steps.
//!
//! After a power loss, each partition's records first move to a file in its own directory. That
//! needs no metadata, and the records stay with a directory that is set aside or not opened.
//! Opening the log then appends those that its segments lack.

use std::fs;
use std::io;

use super::contents::{JournalContents, Tail, len_before};
use super::{Journal, remove};
use crate::broker::log::data_dir::io_at as dir_io_at;
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::recovery::open::write_partition_metadata;
use crate::broker::log::{
    AppendError, DamageReport, DataDir, DataDirError, Log, LogError, Shutdown,
};
use crate::os::{LogFile, is_disk_full, sync_dir};
use crate::types::files::{BOOT, JOURNAL_MARKER, JOURNALED, JOURNALS, QUARANTINE};
use crate::types::{LeaderEpoch, WallMs};

impl Journal {
    /// Makes the records in the last run's journal durable elsewhere, and removes its files. Blocks.
    ///
    /// A damaged file moves to the quarantine, after `report` has got it.
    pub(crate) fn recover(
        data: &DataDir,
        now: WallMs,
        mut report: impl FnMut(&DamageReport),
    ) -> Result<(), DataDirError> {
        let dir = data.path();
        if !JOURNALS.iter().chain([&JOURNAL_MARKER]).any(|name| dir.join(name).exists()) {
            return Ok(());
        }
        let contents = JournalContents::read(dir).map_err(dir_io_at(dir))?;
        // Otherwise the segments are known to have the records.
        let is_needed = data.shutdown() == Shutdown::PowerLost;
        if is_needed {
            // The journal may be the only evidence of that, and the next start must know it too.
            remove(dir, BOOT).map_err(dir_io_at(dir))?;
            hand_out(data, &contents)?;
        }
        data.sync()?;
        for damage in contents.damage.iter().filter(|it| is_needed || it.file.exists()) {
            report(damage);
        }

        remove(dir, JOURNAL_MARKER).map_err(dir_io_at(dir))?;
        // The older file goes first, because the newer one may withdraw its records.
        for (name, _) in &contents.files {
            let path = dir.join(name);
            if contents.damage.iter().any(|damage| damage.file == path) {
                let quarantine = dir.join(QUARANTINE);
                fs::create_dir_all(&quarantine).map_err(dir_io_at(&quarantine))?;
                let kept = quarantine.join(format!("{}-{name}.damaged", now.0));
                fs::rename(&path, kept).map_err(dir_io_at(&path))?;
            }
            remove(dir, name).and_then(|()| sync_dir(dir)).map_err(dir_io_at(&path))?;
        }
        Ok(())
    }
}

/// Writes each partition's tail to its directory.
fn hand_out(data: &DataDir, contents: &JournalContents) -> Result<(), DataDirError> {
    // This frees the space past the end of each file. If it fails, the disk may have enough anyway.
    for (name, bytes_len) in &contents.files {
        if let Ok(file) = LogFile::open_existing(&data.path().join(name)) {
            let _ = file.set_bytes_len(*bytes_len);
        }
    }

    let mut written = Vec::new();
    for (tp, (topic_id, tail)) in &contents.tails {
        let dir = data.partition(tp);
        let path = dir.join(JOURNALED);
        // It is from an interrupted recovery, which may have removed a part of the journal.
        if path.exists() {
            continue;
        }
        match data.topic_id(tp)? {
            Some(id) if id != *topic_id => continue,
            Some(_) => (),
            None => write_partition_metadata(&dir, *topic_id)
                .map_err(|error| dir_io_at(&dir)(io::Error::other(error)))?,
        }
        // Opening the log handles a segment that is short or cannot be read.
        let _ = tail.restore_first_offset(&dir);
        let temporary = path.with_extension("tmp");
        let result = fs::write(&temporary, &tail.0);
        written.push((temporary, path));
        if let Err(error) = result {
            // The next start writes them again, and until then they would only fill the disk.
            for (temporary, _) in written {
                let _ = fs::remove_file(temporary);
            }
            return Err(dir_io_at(&dir)(with_needed_space(error, contents)));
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
fn with_needed_space(error: io::Error, contents: &JournalContents) -> io::Error {
    if !is_disk_full(&error) {
        return error;
    }
    let bytes_len: u64 = contents.files.iter().map(|(_, bytes_len)| bytes_len).sum();
    let needed_mib = (2 * bytes_len).div_ceil(1 << 20);
    let message = format!(
        "no space to recover from a power loss: free about {needed_mib} MiB, but keep the \
         klog-journal files, which hold acknowledged records"
    );
    io::Error::new(error.kind(), message)
}

impl Log {
    /// Appends the journaled batches that the log lacks.
    pub(in crate::broker::log) fn replay_journaled(&mut self, now: WallMs) -> Result<(), LogError> {
        let path = self.dir.join(JOURNALED);
        let tail = Tail(fs::read(&path).map_err(io_at(&path))?);
        let any_epoch = LeaderEpoch::new(i32::MAX).expect("not negative");
        for (from, batches) in tail.runs() {
            // A log that ends earlier has lost records. Appending would hide that in a gap.
            if from > self.end.get() {
                break;
            }
            self.integrity.is_manifest_stale = true;
            let lacking = &batches[len_before(batches, self.end)..];
            let appended = self.append_as_follower(lacking, any_epoch, now);
            // Other logs may need the space for their own batches.
            self.free_preallocated();
            // Like a segment, a run is used up to its first invalid batch.
            if let Err(AppendError::Io(source)) = appended {
                return Err(LogError::Io { path, source });
            }
        }
        Ok(())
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
