//! Reads and lookups of data that is not in the page cache.

use std::fs::File;

use super::*;
use crate::broker::log::segment::FileKind;
use crate::os::{FileSlice, LogFile, Uncached, sys};

/// Evicts a file from the page cache. Returns whether the file system allowed that.
fn evict(path: &Path) -> bool {
    let file = File::open(path).expect("opens");
    file.sync_all().expect("syncs");
    sys::evict(&file, 0..1 << 40);
    let file = Arc::new(LogFile::open(path).expect("opens"));
    let mut byte = [0];
    let can_tell = |last| !file.read_cached_at(last, &mut byte).expect("reads");
    let is_gone = !FileSlice { file: Arc::clone(&file), position: 0, bytes_len: 1, lease: None }
        .is_in_memory();
    // Some file systems never report that a read would block.
    is_gone
        && (path.extension() != Some("log".as_ref())
            || file.bytes_len().ok().map(|len| len - 1).is_some_and(can_tell))
}

/// Returns a reopened log with `batches_count` batches of `value`, so that no batch positions are
/// cached.
fn reopened(dir: &Path, batches_count: i64, value: &[u8]) -> Log {
    let mut log = open(dir, &config(&[]), CLEAN);
    for i in 0..batches_count {
        log.append_as_leader(&batch(&[value], NOW.0 + i), epoch(0), NOW).expect("appends");
    }
    log.close(NOW).expect("closes");
    open(dir, &config(&[]), CLEAN)
}

/// Like [`reopened`], once reads no longer verify what they return.
fn scrubbed(dir: &Path, batches_count: i64, value: &[u8]) -> Log {
    let mut log = reopened(dir, batches_count, value);
    repair::scrub(&mut log);
    log
}

/// Evicts each kind of file in turn, and checks that the lookup reports the missing data and finds
/// `want` after loading it.
fn check(kinds: &[FileKind], want: i64, look_up: impl Fn(&Log) -> Result<i64, ReadError>) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = reopened(dir.path(), 1000, &[1; 5000]);
    for kind in kinds {
        let mut evicted_count = 0;
        let mut loads_count = 0;
        // A fast disk may complete even a non-blocking read.
        while loads_count == 0 && evicted_count < 100 {
            log.active_mut().release_resources();
            if !evict(&kind.path(&log.dir, Offset::ZERO)) {
                return println!("skipped: this file system cannot evict pages");
            }
            evicted_count += 1;
            let found = loop {
                match look_up(&log) {
                    Err(ReadError::OnDisk(missing)) => missing.load().expect("loads"),
                    found => break found.expect("reads"),
                }
                loads_count += 1;
                assert_eq!(ReadFrom::after_loads(loads_count), ReadFrom::Memory);
            };
            assert_eq!(found, want);
        }
        assert!(loads_count > 0, "it waited for the {kind:?}");
    }
}

fn from_memory(offsets: std::ops::Range<Offset>, bytes_max: usize) -> ReadBounds {
    ReadBounds { bytes_max, source: ReadFrom::Memory, ..ReadBounds::of(offsets) }
}

#[test]
fn offset_lookup_does_not_block_on_the_disk() {
    check(&[FileKind::Index, FileKind::Log], 300, |log| {
        let Batches { slice, .. } =
            log.read_within(from_memory(offset(300)..log.end(), 1 << 20))?;
        Ok(BatchView::first(&slice.expect("exists").to_vec()?)
            .expect("a batch")
            .header()
            .base_offset)
    });
}

/// A read that stopped short of the high watermark would cost another fetch for the last few
/// records.
#[test]
fn long_read_reaches_its_upper_offset_in_uncached_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = scrubbed(dir.path(), 8000, &[1; 1000]);
    for upper in (5000..5005).map(offset) {
        let whole =
            log.read(Offset::ZERO, usize::MAX, upper, true).expect("reads").expect("exists");
        evict(&FileKind::Log.path(&log.dir, Offset::ZERO));
        let Batches { slice, has_more, .. } = loop {
            match log.read_within(from_memory(Offset::ZERO..upper, usize::MAX)) {
                Err(ReadError::OnDisk(missing)) => missing.load().expect("loads"),
                read => break read.expect("reads"),
            }
        };
        assert_eq!((slice.expect("exists").bytes_len, has_more), (whole.bytes_len, false));
    }
}

#[test]
fn timestamp_lookup_does_not_block_on_the_disk() {
    check(&[FileKind::TimeIndex, FileKind::Index, FileKind::Log], 300, |log| {
        Ok(log
            .offset_for_time(WallMs(NOW.0 + 300), log.end(), ReadFrom::Memory)?
            .expect("exists")
            .offset
            .get())
    });
}

#[test]
fn long_read_does_not_load_its_end_first() {
    const ON_DISK: u64 = 4 << 20;
    const BYTES_MAX: usize = 6 << 20;
    let dir = tempfile::tempdir().expect("a directory");
    let log = scrubbed(dir.path(), 8000, &[1; 1000]);
    let file = File::open(FileKind::Log.path(&log.dir, Offset::ZERO)).expect("opens");
    file.sync_all().expect("syncs");
    let Batches { slice, has_more, .. } = loop {
        sys::evict(&file, ON_DISK..1 << 40);
        if !log.active().file(&log.dir).expect("opens").is_uncached_at(BYTES_MAX as u64) {
            return println!("skipped: this system cannot evict pages or report them as missing");
        }
        match log.read_within(from_memory(Offset::ZERO..log.end(), BYTES_MAX)) {
            Err(ReadError::OnDisk(Uncached::Slice(slice))) if slice.position >= ON_DISK => {
                panic!("it asks for {slice:?}")
            }
            Err(ReadError::OnDisk(missing)) => missing.load().expect("loads"),
            read => break read.expect("reads"),
        }
    };
    let slice = slice.expect("exists");
    assert!(slice.file.is_uncached_at(slice.bytes_len as u64));
    assert!(has_more);
    assert!((BYTES_MAX - 8192..=BYTES_MAX).contains(&slice.bytes_len), "{slice:?}");
    let next = split_batches(&slice.to_vec().expect("reads"))
        .map(|batch| batch.expect("is valid").header().last_offset() + 1)
        .last();
    let following = log
        .read(offset(next.expect("a batch")), 1, log.end(), true)
        .expect("reads")
        .expect("exists");
    assert_eq!(following.position, slice.bytes_len as u64);
}
