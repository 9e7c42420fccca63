//! The note of how far the metadata log went when the data folder was last made to follow it: twenty digits in `klog-applied`. The log's own files
//! cannot tell an end that was damaged or cut off later from one that a crash tore, and the topics made there would be taken for deleted ones.
//! Must never know what an entry says.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::super::metadata::MetadataError;

const FILE: &str = "klog-applied";

/// Notes that everything up to `index` is committed; 0 for one of several voters, which gets from the others what it lacks. In place and not
/// synced: a note that is lost or old protects less.
pub fn note(data: &Path, index: u64) {
    let file = File::options().write(true).create(true).truncate(false).open(data.join(FILE));
    let _ = file.and_then(|file| file.write_all_at(format!("{index:020}").as_bytes(), 0));
}

/// Fails where the log ends before what was noted. To be asked before it gets any entry, which would hide that from the next start.
pub fn check(data: &Path, last_index: u64) -> Result<(), MetadataError> {
    let noted = fs::read_to_string(data.join(FILE)).ok().and_then(|text| text.parse::<u64>().ok());
    match noted.filter(|noted| last_index < *noted) {
        Some(noted) => Err(MetadataError::ShortMetadata { path: data.to_owned(), lost_count: noted - last_index }),
        None => Ok(()),
    }
}
