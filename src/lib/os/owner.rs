//! Folders among other users of the machine: made so that those cannot look in, and not taken from their hands.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::unistd::geteuid;

/// Everybody may make names in such a folder, and take away only their own.
const SHARED: u32 = 0o1002;

/// Makes a folder for its owner alone, and those above it as usual; gives whether it was not there. One that is there stays as it is.
pub fn make_private(folder: &Path) -> io::Result<bool> {
    if let Some(parent) = folder.parent() {
        fs::create_dir_all(parent)?;
    }
    match DirBuilder::new().mode(0o700).create(folder) {
        Ok(()) => Ok(true),
        Err(_) if folder.is_dir() => Ok(false),
        Err(error) => Err(error),
    }
}

/// The folder or link on the way to `path` that another user has made in a place like `/tmp`, if there is one. That user could read what is
/// written below it, and have any file of ours written over by a link. The rule is that of Linux's `fs.protected_regular`; what is mounted
/// there was put by somebody who may.
pub fn planted(path: &Path) -> Option<PathBuf> {
    let is_planted = |place: &&Path| {
        let (Ok(own), Some(Ok(above))) = (place.symlink_metadata(), place.parent().map(fs::metadata)) else { return false };
        above.mode() & SHARED == SHARED && ![0, above.uid(), geteuid().as_raw()].contains(&own.uid()) && own.dev() == above.dev()
    };
    let ways = [std::path::absolute(path), path.canonicalize()];
    ways.iter().flatten().flat_map(|way| way.ancestors()).find(is_planted).map(Path::to_owned)
}
