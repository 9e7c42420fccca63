//! Keeps the records that a truncation is about to remove, in a stray directory beside the log's.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::removal::unique_sibling;
use crate::broker::log::segment::FileKind;
use crate::broker::log::{Log, ReadFrom};
use crate::host;
use crate::os::{disk_space, remove_tree, sync_dir};
use crate::types::Offset;

impl Log {
    /// Saves the batches from the one that contains `from` to the log end, and returns the new
    /// directory. Blocks while up to one segment is copied. Later segments are linked, so the
    /// caller must go on to remove them from the log.
    ///
    /// Fails, and leaves nothing behind, if the records would take more than half of the free
    /// space. Replication needs the rest.
    pub(crate) fn copy_tail(&self, from: Offset) -> io::Result<PathBuf> {
        self.copy_tail_within(from, disk_space(&self.dir)?.bytes_usable / 2)
    }

    pub(in crate::broker::log) fn copy_tail_within(
        &self,
        from: Offset,
        bytes_max: u64,
    ) -> io::Result<PathBuf> {
        let Some((first, later)) = self.segments[self.segment_of(from)..].split_first() else {
            return Err(io::ErrorKind::NotFound.into());
        };
        let (base, position) = match first.find(from, &self.dir, ReadFrom::Disk) {
            Ok(Some(batch)) => (batch.base, batch.position),
            Ok(None) => (from, first.bytes_len),
            // The batch cannot be located in a damaged segment, so all of it is kept.
            Err(_) => (first.base, 0),
        };
        let bytes_len =
            first.bytes_len - position + later.iter().map(|segment| segment.bytes_len).sum::<u64>();
        if bytes_len > bytes_max {
            return Err(io::Error::new(
                io::ErrorKind::StorageFull,
                format!("{bytes_len} bytes are more than half of the free space"),
            ));
        }

        let copy = unique_sibling(&self.dir, "stray")?;
        let fill = || {
            fs::create_dir(&copy)?;
            copy_range(
                &FileKind::Log.path(&self.dir, first.base),
                position..first.bytes_len,
                &FileKind::Log.path(&copy, base),
            )?;
            for segment in later.iter().filter(|segment| segment.bytes_len > 0) {
                let source = FileKind::Log.path(&self.dir, segment.base);
                let target = FileKind::Log.path(&copy, segment.base);
                let linked = fs::hard_link(&source, &target);
                if linked.is_err() {
                    copy_range(&source, 0..segment.bytes_len, &target)?;
                }
            }
            sync_dir(&copy)?;
            match copy.parent() {
                Some(parent) => sync_dir(parent),
                None => Ok(()),
            }
        };
        if let Err(error) = fill() {
            // The disk may be full, and the first error is the one to report.
            let _ = remove_tree(&copy);
            return Err(error);
        }
        Ok(copy)
    }
}

/// Creates no file if `bytes` is empty.
fn copy_range(source: &Path, bytes: Range<u64>, target: &Path) -> io::Result<()> {
    if bytes.is_empty() {
        return Ok(());
    }
    let mut source = File::open(source)?;
    source.seek(SeekFrom::Start(bytes.start))?;
    let mut target = File::create(target)?;
    io::copy(&mut source.take(bytes.end - bytes.start), &mut target)?;
    host::disk::sync_data(&target)
}
