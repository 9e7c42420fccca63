//! Tests of appends through a mapped window and with `pwrite`, and of padding, prefault jobs and
//! tail removal. `mod.rs` defines these terms.

use super::*;

fn content(file: &LogFile, bytes_len: u64) -> Vec<u8> {
    let mut bytes = vec![0; usize::try_from(bytes_len).expect("small")];
    file.read_at(0, &mut bytes).expect("reads");
    bytes
}

fn appender(dir: &tempfile::TempDir) -> Appender {
    appender_upto(dir, 1 << 30)
}

fn appender_upto(dir: &tempfile::TempDir, bytes_max: u64) -> Appender {
    Appender::new(Arc::new(LogFile::open(&dir.path().join("a")).expect("opens")), 0, bytes_max)
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn mapped_and_direct_writes_interleave_correctly() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let mut want = Vec::new();
    for round in 0u32..3000 {
        let len = [1, 100, 5000, 70_000, 200_000][(round % 5) as usize] / (1 + round as usize % 7);
        let part: Vec<u8> = (0..len).map(|i| (i as u32 ^ round) as u8).collect();
        appender.append(&[&part[..len / 3], &part[len / 3..]]).expect("appends");
        want.extend_from_slice(&part);
        if let Some(job) = appender.prefault_job() {
            job.run();
        }
        if round % 501 == 500 {
            appender.truncate_tail().expect("truncates");
            assert_eq!(appender.file().bytes_len().expect("a length"), want.len() as u64);
        }
    }
    assert!(appender.has_window());
    assert_eq!(appender.end(), want.len() as u64);
    assert_eq!(content(appender.file(), appender.end()), want);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn scarce_mappings_prevent_only_a_first_window() {
    static NONE_LEFT: ResourceBudget = ResourceBudget::new(|| 0);
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let [mut early, mut late] = dirs.each_ref().map(appender);
    let append = |appender: &mut Appender| {
        (0..250).for_each(|_| appender.append(&[&[7; 4000]]).expect("appends"))
    };
    append(&mut early);
    for appender in [&mut early, &mut late] {
        appender.budgets[0] = &NONE_LEFT;
        append(appender);
    }
    assert_eq!([early.used_window, late.has_window()], [true, false]);
    assert_eq!(content(late.file(), late.end()), vec![7; 1_000_000]);
}

/// Appends until a prefault job is due.
fn busy(appender: &mut Appender) -> PrefaultJob {
    loop {
        assert!(appender.end() < 8 * WINDOW_BYTES_MAX, "no prefault job was issued");
        appender.append(&[&[7; 4000]]).expect("appends");
        if let Some(job) = appender.prefault_job() {
            return job;
        }
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn prefault_job_does_nothing_after_the_tail_is_cut() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let job = busy(&mut appender);
    appender.truncate_tail().expect("truncates");
    job.run();
    assert_eq!(appender.file().bytes_len().expect("a length"), appender.end());
    let made = busy(&mut appender);
    made.run();
    appender.truncate_tail().expect("truncates");
    assert_eq!(appender.file().bytes_len().expect("a length"), appender.end());
    assert!(!appender.has_window());
    assert_eq!(
        content(appender.file(), appender.end()),
        vec![7; usize::try_from(appender.end()).expect("small")]
    );
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn late_prefault_job_overwrites_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    for large in [false, true] {
        let mut appender = appender(&dir);
        let job = busy(&mut appender);
        for _ in 0..2500 {
            appender
                .append(if large { &[&[7; PWRITE_BYTES_MIN]] } else { &[&[7; 4000]] })
                .expect("appends");
        }
        job.run();
        assert_eq!(
            content(appender.file(), appender.end()),
            vec![7; usize::try_from(appender.end()).expect("small")]
        );
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn concurrent_prefault_jobs_overwrite_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let mut want = Vec::new();
    std::thread::scope(|scope| {
        for round in 0u32..30_000 {
            let len = [2000, 900, 4000, 3456, if round % 200 == 4 { 200_000 } else { 1 }]
                [(round % 5) as usize];
            let part = vec![round as u8 | 1; len];
            appender.append(&[&part[..7.min(len)], &part[7.min(len)..]]).expect("appends");
            want.extend_from_slice(&part);
            if let Some(job) = appender.prefault_job() {
                scope.spawn(move || job.run());
            }
            if round % 11_001 == 11_000 {
                appender.truncate_tail().expect("truncates");
                assert_eq!(appender.file().bytes_len().expect("a length"), want.len() as u64);
            }
        }
    });
    assert!(content(appender.file(), appender.end()) == want, "no byte differs");
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn dropping_the_appender_cancels_its_job() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let job = busy(&mut appender);
    let file = Arc::clone(appender.file());
    let before = file.bytes_len().expect("a length");
    drop(appender);
    job.run();
    assert_eq!(file.bytes_len().expect("a length"), before);
}

#[test]
fn each_byte_is_written_back_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let mut written_back = 0;
    let mut calls = 0;
    for _ in 0..2000 {
        appender.append(&[&[7; 10_000]]).expect("appends");
        if let Some(job) = appender.write_back() {
            assert_eq!(job.from, written_back);
            written_back += job.bytes_len;
            calls += 1;
            assert!(written_back <= appender.end() && written_back % RUN_BYTES == 0);
            job.run();
        }
    }
    assert!(appender.end() - written_back < WRITTEN_BACK_BYTES_MIN + RUN_BYTES);
    assert!(0 < calls && calls <= appender.end() / WRITTEN_BACK_BYTES_MIN);
}

#[test]
fn fast_file_is_written_back_once_it_is_idle() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender_upto(&dir, 40_000_000);
    let mut grow = |bytes_len| {
        appender.append(&[&vec![7; bytes_len]]).expect("appends");
        appender.write_back().map(|job| job.bytes_len)
    };
    assert_eq!(grow(4_000_000), None, "the fill rate is not known yet");
    assert!(grow(4_000_000).is_some_and(|bytes_len| bytes_len > 7_000_000));
    assert_eq!(grow(16_000_000), None, "full after one more call");
    assert!(grow(0).is_some_and(|bytes_len| bytes_len > 15_000_000));
}

#[test]
fn full_file_has_no_tail() {
    let dir = tempfile::tempdir().expect("a directory");
    let bytes_max = 20_000_000;
    let mut appender = appender_upto(&dir, bytes_max);
    while appender.end() + 4000 <= bytes_max {
        appender.append(&[&[7; 4000]]).expect("appends");
        if let Some(job) = appender.prefault_job() {
            job.run();
        }
    }
    assert_eq!(appender.file().bytes_len().expect("a length"), appender.end());
    assert_eq!(
        content(appender.file(), appender.end()),
        vec![7; usize::try_from(appender.end()).expect("small")]
    );
}

#[test]
fn copy_on_write_file_has_no_window() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    appender.has_windows = false;
    appender.pads_from = None;
    for _ in 0..2500 {
        appender.append(&[&[7; 4000]]).expect("appends");
        assert!(!appender.has_window() && appender.prefault_job().is_none());
    }
    assert_eq!(appender.file().bytes_len().expect("a length"), appender.end());
    assert_eq!(content(appender.file(), appender.end()), vec![7; 10_000_000]);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn fully_allocated_file_frees_its_unused_space() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender_upto(&dir, 40_000_000);
    appender.append(&[&[7; 1000]]).expect("appends");
    let full = FullLen { bytes_min: 39_000_000, bytes_max: 40_000_000 };
    assert_eq!(appender.file().preallocate(1000, 5000, full), 6000);
    appender.preallocate(u64::MAX / 2, full);
    assert_eq!(appender.file().bytes_len().expect("a length"), 39_000_000);
    for _ in 0..100 {
        appender.append(&[&[7; 100_000]]).expect("appends");
    }
    appender.truncate_tail().expect("truncates");
    assert_eq!(appender.file().bytes_len().expect("a length"), 10_001_000);
    assert_eq!(content(appender.file(), appender.end()), vec![7; 10_001_000]);
}

#[test]
fn appends_between_buffered_ones_open_no_window() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    for _ in 0..100 {
        appender.reserve(26_000).expect("fits");
        appender.append_reserved(&[&[7; 26_000]]).expect("appends");
        appender.append(&[&[7; 4000]]).expect("appends");
        assert!(!appender.has_window());
    }
    assert_eq!(content(appender.file(), appender.end()), vec![7; 3_000_000]);
}

#[test]
fn writes_are_padded_while_a_file_is_busy_and_far_from_full() {
    const BYTES_MAX: u64 = 20_000_000;
    for bytes_len in [15_561, 100_000, 3_000_001] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut appender = appender_upto(&dir, BYTES_MAX);
        appender.pads_from = Some(UNPADDED_BYTES);
        let mut want = Vec::new();
        let mut padded_count = 0;
        for round in 0..BYTES_MAX / bytes_len as u64 {
            let part = vec![round as u8 | 1; bytes_len];
            let began = appender.end();
            appender.append_reserved(&[&part[..16], &part[16..]]).expect("appends");
            want.extend_from_slice(&part);
            let file_len = appender.file().bytes_len().expect("a length");
            assert!(
                file_len == appender.end()
                    || (began >= UNPADDED_BYTES
                        && file_len == appender.end().next_multiple_of(FOLIO_BYTES))
            );
            padded_count += u32::from(file_len > appender.end());
        }
        assert!(padded_count > 0, "{bytes_len}");
        assert_eq!(
            appender.file().bytes_len().expect("a length"),
            appender.end(),
            "a full file has no tail"
        );
        assert!(content(appender.file(), appender.end()) == want, "no byte differs");
    }
}

#[test]
fn appends_of_a_page_or_more_open_no_window() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    for _ in 0..100 {
        appender.append(&[&[7; 4096]]).expect("appends");
    }
    assert!(!appender.has_window());
}

#[test]
fn cold_file_has_no_window() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    appender.append(&[b"one"]).expect("appends");
    assert!(!appender.has_window());
    assert_eq!(appender.file().bytes_len().expect("a length"), 3);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn file_that_is_synced_often_gets_no_zeros() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut appender = appender(&dir);
    let mut needs_job = |mib_between_syncs: usize| {
        appender.note_sync();
        (0..mib_between_syncs * 512).any(|_| {
            appender.append(&[&[7; 2 << 10]]).expect("appends");
            appender.prefault_job().is_some()
        })
    };
    assert_eq!([4, 4, 12].map(&mut needs_job), [false, false, true]);
}
