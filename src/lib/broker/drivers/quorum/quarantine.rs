//! Replaces a damaged metadata log with an empty one, which the node then fills from the other
//! voters.
//!
//! As after a disk replacement, the quorum treats the node as a voter that may have forgotten its
//! votes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::os::{make_private, sync_dir};
use crate::types::files::QUORUM;

/// Replaces the quorum directory with an empty one, moves the old directory into that as
/// `quarantine`, and returns its new path. One rename moves all of its files, so a crash cannot
/// leave a log without its snapshot.
pub(super) fn quarantine(data: &Path) -> io::Result<PathBuf> {
    let quorum = data.join(QUORUM);
    let aside = data.join(format!("{QUORUM}.{}.damaged", jiff::Timestamp::now().as_millisecond()));
    fs::rename(&quorum, &aside)?;
    make_private(&quorum)?;
    let kept = quorum.join("quarantine");
    fs::rename(&aside, &kept)?;
    sync_dir(data)?;
    Ok(kept)
}
