//! Syncs a directory where no single call syncs its file system.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::os::durable::{is_unsupported, sync_dir};

/// Makes the files in the directory `path` durable, including those behind its own symlinks.
///
/// `sync` may return before the data is written, so this syncs each file. The drive's cache is
/// flushed only once per file system.
pub fn sync_each(path: &Path) -> io::Result<()> {
    sync_entries(path, |path| fs::metadata(path))?;
    sync_dir(path)
}

fn sync_entries(dir: &Path, metadata_of: fn(&Path) -> io::Result<fs::Metadata>) -> io::Result<()> {
    let device = fs::metadata(dir)?.dev();
    let sync = |path: &Path| {
        let metadata = metadata_of(path)?;
        if metadata.is_dir() {
            sync_entries(path, |path| fs::symlink_metadata(path))?;
        } else if !metadata.is_file() || path.ends_with(".lock") {
            // Closing a lock file would release this process's POSIX lock on it.
            return Ok(());
        }
        let file = File::open(path)?;
        let synced = if metadata.dev() == device {
            nix::unistd::fsync(&file).map_err(io::Error::from)
        } else {
            file.sync_all()
        };
        synced.or_else(|error| {
            if metadata.is_dir() && is_unsupported(&error) { Ok(()) } else { Err(error) }
        })
    };

    for entry in fs::read_dir(dir)? {
        match sync(&entry?.path()) {
            // The entry was deleted concurrently, or belongs to another user, as `lost+found` does.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
                ) => {}
            synced => synced?,
        }
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn sync_skips_named_pipes_and_survives_link_cycles() {
        let dir = tempfile::tempdir().unwrap();
        let partition = dir.path().join("t-0");
        fs::create_dir(&partition).unwrap();
        fs::write(partition.join("0.log"), "records").unwrap();
        nix::unistd::mkfifo(&partition.join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        symlink(dir.path(), partition.join("up")).unwrap();
        symlink("absent", dir.path().join("dangling")).unwrap();
        sync_each(dir.path()).unwrap();
        // Links at the top are followed, so an error behind one is reported.
        symlink("cycle", dir.path().join("cycle")).unwrap();
        assert_eq!(sync_each(dir.path()).unwrap_err().raw_os_error(), Some(nix::libc::ELOOP));
    }
}
