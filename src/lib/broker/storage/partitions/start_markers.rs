//! Stores log start offsets when the disk is too full for their checkpoint file, so that a restart
//! does not undo DeleteRecords.
//!
//! A marker is an empty file in the partition's directory, with the offset in its name. It needs an
//! inode but no data block. Markers are removed as soon as the checkpoint has been written.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use crate::broker::log::{DataDir, Offsets};
use crate::os::sync_dir;
use crate::types::{Offset, TopicPartition};

const PREFIX: &str = "klog-log-start-";

/// The markers that exist in a data directory.
#[derive(Default)]
pub(super) struct StartMarkers(Offsets);

impl StartMarkers {
    /// Returns the offset of the partition's marker, if an earlier run left one.
    pub(super) fn find(
        &mut self,
        data: &DataDir,
        tp: &TopicPartition,
    ) -> io::Result<Option<Offset>> {
        for entry in fs::read_dir(data.partition(tp))? {
            let name = entry?.file_name();
            if let Some(start) =
                name.to_str().and_then(|name| Offset::new(name.strip_prefix(PREFIX)?.parse().ok()?))
            {
                self.0.insert(tp.clone(), start);
                return Ok(Some(start));
            }
        }
        Ok(None)
    }

    /// Durably stores every offset of `starts` that `checkpointed` does not cover. Tries all of
    /// them and returns the first error.
    pub(super) fn write(
        &mut self,
        data: &DataDir,
        starts: &Offsets,
        checkpointed: &Offsets,
    ) -> io::Result<()> {
        let mut result = Ok(());
        for (tp, start) in starts {
            let previous = self.0.get(tp).copied();
            let is_stored = match previous {
                Some(previous) => previous == *start,
                None => checkpointed.get(tp) >= Some(start),
            };
            if is_stored {
                continue;
            }
            let created = match previous {
                Some(previous) => fs::rename(path(data, tp, previous), path(data, tp, *start)),
                None => File::create(path(data, tp, *start)).map(drop),
            };
            if created.is_err() {
                result = result.and(created);
                continue;
            }
            self.0.insert(tp.clone(), *start);
            let synced = sync_dir(&data.partition(tp));
            result = result.and(synced);
        }
        result
    }

    /// Removes the markers. One that cannot be removed is kept for the next call.
    pub(super) fn clear(&mut self, data: &DataDir) {
        for (tp, start) in std::mem::take(&mut self.0) {
            let removed = fs::remove_file(path(data, &tp, start));
            if removed.is_err_and(|error| error.kind() != io::ErrorKind::NotFound) {
                self.0.insert(tp, start);
            }
        }
    }
}

fn path(data: &DataDir, tp: &TopicPartition, start: Offset) -> PathBuf {
    data.partition(tp).join(format!("{PREFIX}{start}"))
}
