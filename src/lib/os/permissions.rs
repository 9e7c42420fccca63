//! Protects data directories from other users of the machine.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::Path;

use nix::unistd::geteuid;

/// The sticky and world-writable mode bits of a directory like `/tmp`.
const STICKY_WORLD_WRITABLE: u32 = 0o1002;

/// Creates a directory with mode 0700, and its parents with the default mode. Returns whether it
/// was created. An existing directory is unchanged. Fails if [`check_not_planted`] does.
pub fn make_private(dir: &Path) -> io::Result<bool> {
    check_not_planted(dir)?;
    if let Some(parent) = dir.parent() {
        fs::create_dir_all(parent)?;
    }
    let is_new = match DirBuilder::new().mode(0o700).create(dir) {
        Ok(()) => true,
        Err(_) if dir.is_dir() => false,
        Err(error) => return Err(error),
    };
    // Check again, because another user may have created it in between.
    check_not_planted(dir)?;
    Ok(is_new)
}

/// Fails if another user owns a directory or symlink on the way to `path` inside a shared directory
/// like `/tmp`.
///
/// That user could read the data, or use a symlink to have other files overwritten. The rule is
/// that of Linux's `fs.protected_regular`. Mount points are exempt, because mounting needs
/// privileges.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    let is_planted = |component: &&Path| {
        let (Ok(metadata), Some(Ok(parent_metadata))) =
            (component.symlink_metadata(), component.parent().map(fs::metadata))
        else {
            return false;
        };
        parent_metadata.mode() & STICKY_WORLD_WRITABLE == STICKY_WORLD_WRITABLE
            && ![0, parent_metadata.uid(), geteuid().as_raw()].contains(&metadata.uid())
            && metadata.dev() == parent_metadata.dev()
    };
    let paths = [std::path::absolute(path), path.canonicalize()];
    let Some(planted) =
        paths.iter().flatten().flat_map(|path_form| path_form.ancestors()).find(is_planted)
    else {
        return Ok(());
    };
    let why = "belongs to another user and is in a world-writable directory: run as that user \
         (sudo -u), or use another directory";
    Err(io::Error::other(format!("{} {why}", planted.display())))
}
