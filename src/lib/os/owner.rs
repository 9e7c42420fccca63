//! Folders among other users of the machine: made so that those cannot look in, and not taken from their hands.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::Path;

use nix::unistd::geteuid;

/// Everybody may make names in such a folder, and take away only their own.
const SHARED: u32 = 0o1002;

/// Makes a folder for its owner alone, and those above it as usual; gives whether it was not there. One that is there stays as it is. Fails as
/// [`check_not_planted`] does.
pub fn make_private(folder: &Path) -> io::Result<bool> {
    check_not_planted(folder)?;
    if let Some(parent) = folder.parent() {
        fs::create_dir_all(parent)?;
    }
    let is_new = match DirBuilder::new().mode(0o700).create(folder) {
        Ok(()) => true,
        Err(_) if folder.is_dir() => false,
        Err(error) => return Err(error),
    };
    // Somebody may have been quicker.
    check_not_planted(folder).map(|()| is_new)
}

/// Fails where another user has made a folder or link on the way to `path` in a place like `/tmp`. That user could read what is written below
/// it, and have any file of ours written over by a link. The rule is that of Linux's `fs.protected_regular`; another file system that is
/// mounted there was put by somebody who may.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    let is_planted = |place: &&Path| {
        let (Ok(own), Some(Ok(above))) = (place.symlink_metadata(), place.parent().map(fs::metadata)) else { return false };
        above.mode() & SHARED == SHARED && ![0, above.uid(), geteuid().as_raw()].contains(&own.uid()) && own.dev() == above.dev()
    };
    let ways = [std::path::absolute(path), path.canonicalize()];
    let Some(planted) = ways.iter().flatten().flat_map(|way| way.ancestors()).find(is_planted) else { return Ok(()) };
    let why = "belongs to another user and is in a world-writable directory: run as that user (sudo -u), or use another directory";
    Err(io::Error::other(format!("{} {why}", planted.display())))
}
