//! Reads the topic id in a partition directory.

use std::io;
use std::path::{Path, PathBuf};

use super::integrity::manifest::{MANIFEST, StoredManifest};
use crate::os::read_optional;
use crate::types::TopicId;
use crate::types::files::PARTITION_METADATA;

/// Returns the topic id, if a file has one. An error names the file.
pub(super) fn read(dir: &Path) -> Result<Option<TopicId>, (PathBuf, io::Error)> {
    // The manifest comes first because it has a checksum.
    let stored = StoredManifest::read(dir).map_err(|error| (dir.join(MANIFEST), error))?;
    if let Some(manifest) = stored.valid() {
        return Ok(Some(manifest.topic_id));
    }
    let path = dir.join(PARTITION_METADATA);
    let metadata = read_optional(&path).map_err(|error| (path, error))?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&metadata)
        .lines()
        .find_map(|line| TopicId::parse(line.strip_prefix("topic_id: ")?.trim())))
}
