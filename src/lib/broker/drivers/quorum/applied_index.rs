//! The file `klog-applied`, which stores the last metadata log index that was applied to the data
//! directory, in 20 characters.
//!
//! The log's own files cannot distinguish a tail that was damaged or truncated later from one torn
//! by a crash. Without this file, topics created in a lost tail would be treated as deleted.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::broker::error::MetadataError;
use crate::broker::quorum::Status;
use crate::types::files::APPLIED;

/// Replaces the first digit if the node was one of several voters.
const MULTI_VOTER_MARK: char = '+';

/// Records that all entries up to `index` are committed. The file is overwritten in place without a
/// sync, because a lost or stale value only weakens the check.
pub fn write(data: &Path, index: u64, is_only_voter: bool) {
    let opened = File::options().write(true).create(true).truncate(false).open(data.join(APPLIED));
    let Ok(file) = opened else { return };
    let first = if is_only_voter { '0' } else { MULTI_VOTER_MARK };
    let _ = file.write_all_at(format!("{first}{index:019}").as_bytes(), 0);
}

/// Returns the recorded index, or fails if the log ends before it. Call it before the log gets a
/// new entry, which would hide the loss.
///
/// A node that was one of several voters may start, because it fetches the missing entries. That
/// does not apply if its remaining log makes it the only voter.
pub fn check(data: &Path, log: &Status) -> Result<u64, MetadataError> {
    let text = fs::read_to_string(data.join(APPLIED)).unwrap_or_default();
    let can_refetch = text.starts_with(MULTI_VOTER_MARK) && !log.voters.iter().eq([&log.me]);
    let recorded = text.parse::<u64>().unwrap_or(0);
    if recorded > log.last_index && !can_refetch {
        return Err(MetadataError::ShortMetadata {
            path: data.to_owned(),
            lost_count: recorded - log.last_index,
        });
    }
    Ok(recorded)
}
