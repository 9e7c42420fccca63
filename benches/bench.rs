//! Benchmarks of the log: appends compared with `pwrite`, recovery, offset lookups and the cost of
//! 20,000 partitions.
//!
//! Run them with `cargo bench`, or some with `cargo bench --bench bench -- WORD`.
//! `KLOG_BENCH_FOLDER` overrides the system's temporary directory.

use std::fs::OpenOptions;
use std::hint::black_box;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use klog::internal::broker::log::{Log, LogConfig, RecoveryParams, Shutdown, ValidBatch};
use klog::internal::config::{Layers, Settings, TopicConfig};
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, HEADER_LEN};
use klog::types::{LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition, Uuid, WallMs};

const NOW: WallMs = WallMs(1_700_000_000_000);
const PARTITIONS: usize = 20_000;
/// Each log is replaced after this many bytes, so that the benchmark fits in the page cache.
const LOG_BYTES: u64 = 512 << 20;
const SAMPLES_COUNT: usize = 21;
/// The least duration of one sample.
const SAMPLE_TIME: Duration = Duration::from_millis(50);

/// Whether the command line names no benchmark, or a part of `name`.
fn is_selected(name: &str) -> bool {
    let words: Vec<String> =
        std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    words.is_empty() || words.iter().any(|word| name.contains(word))
}

/// Prints the median and quartiles of the time per iteration. `run` times a number of iterations,
/// each of which handles `bytes_len` bytes.
fn measure(name: &str, bytes_len: Option<u64>, run: &mut dyn FnMut(u64) -> Duration) {
    if !is_selected(name) {
        return;
    }
    // Finding the number of iterations also warms the caches.
    let mut iters = 1u32;
    while run(iters.into()) < SAMPLE_TIME {
        iters *= 2;
    }
    let mut samples: Vec<Duration> =
        (0..SAMPLES_COUNT).map(|_| run(iters.into()) / iters).collect();
    samples.sort_unstable();
    let [low, median, high] = [1, 2, 3].map(|quartile| samples[quartile * SAMPLES_COUNT / 4]);
    let rate = bytes_len
        .map(|len| format!(", {:.0} MB/s", len as f64 / median.as_secs_f64() / 1e6))
        .unwrap_or_default();
    println!("{name}: {median:.2?} (quartiles {low:.2?} and {high:.2?}){rate}");
}

/// Times `iters` calls.
fn repeat<T>(iters: u64, mut call: impl FnMut() -> T) -> Duration {
    let started = Instant::now();
    (0..iters).for_each(|_| drop(black_box(call())));
    started.elapsed()
}

fn folder() -> tempfile::TempDir {
    match std::env::var_os("KLOG_BENCH_FOLDER") {
        Some(folder) => tempfile::tempdir_in(folder),
        None => tempfile::tempdir(),
    }
    .expect("a folder")
}

fn config() -> Arc<LogConfig> {
    let none = Settings::new();
    let topic = TopicConfig::read(&Layers { node: &none, cluster: &none, fixed: &none }, &none);
    Arc::new(LogConfig { topic, producer_expiry_ms: 86_400_000 })
}

fn open_at(folder: PathBuf, config: &Arc<LogConfig>, shutdown: Shutdown) -> Log {
    let tp = TopicPartition {
        topic: TopicName::new("bench").expect("a name"),
        partition: PartitionIndex::new(0).expect("a number"),
    };
    let opened = RecoveryParams::after(shutdown);
    Log::open(folder, tp, Uuid::from_random([1; 16]), Arc::clone(config), opened, NOW)
        .expect("opens")
}

/// Builds a batch of exactly `bytes_len` bytes.
fn batch(bytes_len: usize) -> ValidBatch {
    for value_len in bytes_len.saturating_sub(HEADER_LEN + 20)..bytes_len {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(NOW.0, None, Some(&vec![b'x'; value_len]), &[]).expect("room");
        let bytes = builder.finish();
        if bytes_len <= bytes.len() {
            return ValidBatch::trusted(Bytes::from(bytes)).expect("a batch");
        }
    }
    unreachable!("some value is long enough")
}

fn appends() {
    let config = config();
    for bytes_len in [200, 1 << 10, 16 << 10, 256 << 10] {
        let batch = batch(bytes_len);
        let name = format!("append {bytes_len} bytes");
        let bytes_len = Some(batch.bytes.len() as u64);
        // The latency that a client sees. It excludes the page faults for the segment's next
        // memory-mapped window, which a broker takes on another thread.
        measure(&format!("{name}, klog"), bytes_len, &mut |iters| {
            time_appends(&config, &batch, iters, false)
        });
        measure(&format!("{name}, klog with the page faults"), bytes_len, &mut |iters| {
            time_appends(&config, &batch, iters, true)
        });
        measure(&format!("{name}, pwrite"), bytes_len, &mut |iters| time_pwrites(&batch, iters));
    }
}

/// Times `iters` appends. With `all`, the time includes prefaulting the memory-mapped windows.
fn time_appends(config: &Arc<LogConfig>, batch: &ValidBatch, iters: u64, all: bool) -> Duration {
    let mut spent = Duration::ZERO;
    let per_log = LOG_BYTES / batch.bytes.len() as u64;
    let mut left = iters;
    while left > 0 {
        let folder = folder();
        let mut log = open_at(folder.path().join("bench-0"), config, Shutdown::Clean);
        for _ in 0..left.min(per_log).div_ceil(64) {
            let started = Instant::now();
            for _ in 0..left.min(64) {
                black_box(log.append_as_leader(batch, LeaderEpoch::ZERO, NOW).expect("appends"));
            }
            spent += started.elapsed();
            left -= left.min(64);
            if let Some(job) = log.prefault_job() {
                let started = Instant::now();
                job.run();
                spent += if all { started.elapsed() } else { Duration::ZERO };
            }
        }
    }
    spent
}

fn time_pwrites(batch: &ValidBatch, iters: u64) -> Duration {
    let mut spent = Duration::ZERO;
    let per_file = LOG_BYTES / batch.bytes.len() as u64;
    let mut left = iters;
    while left > 0 {
        let folder = folder();
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(folder.path().join("plain"))
            .expect("opens");
        let started = Instant::now();
        let count = left.min(per_file);
        for i in 0..count {
            file.write_all_at(&batch.bytes, i * batch.bytes.len() as u64).expect("writes");
        }
        spent += started.elapsed();
        left -= count;
    }
    spent
}

/// Writes a log of `bytes_len` bytes and drops it without closing it, as a crash would.
fn write_crashed_log(folder: &Path, config: &Arc<LogConfig>, bytes_len: u64) -> PathBuf {
    let path = folder.join("bench-0");
    let mut log = open_at(path.clone(), config, Shutdown::Clean);
    let batch = batch(1 << 10);
    while log.size_bytes() < bytes_len {
        log.append_as_leader(&batch, LeaderEpoch::ZERO, NOW).expect("appends");
        if log.end().get() % 100_000 == 0 {
            // A broker does this about once a second.
            log.housekeeping(NOW, log.end(), true).expect("keeps");
        }
    }
    path
}

fn recovery_and_lookups() {
    let config = config();
    let folder = folder();
    let bytes_len = 1_000_000_000;
    let path = write_crashed_log(folder.path(), &config, bytes_len);
    let open = |shutdown| open_at(path.clone(), &config, shutdown);
    measure("open a log of 1 GB after a crash", None, &mut |iters| {
        repeat(iters, || open(Shutdown::ProcessDied).end())
    });
    measure("open a log of 1 GB after a power loss", Some(bytes_len), &mut |iters| {
        repeat(iters, || open(Shutdown::PowerLost).end())
    });

    let mut log = open(Shutdown::ProcessDied);
    let end = log.end().get();
    let mut at = 1i64;
    measure("look up an offset anywhere in 1 GB", None, &mut |iters| {
        repeat(iters, || {
            at = (at * 6_364_136_223 + 1_442_695_040) % end;
            log.read(Offset::new(at).expect("not negative"), 1 << 20, log.end(), true)
                .expect("reads")
        })
    });
    let batch = batch(1 << 10);
    measure("append and look up the end", None, &mut |iters| {
        repeat(iters, || {
            let appended = log.append_as_leader(&batch, LeaderEpoch::ZERO, NOW).expect("appends");
            log.read(appended.first, 1 << 20, log.end(), true).expect("reads")
        })
    });
}

/// Returns the resident memory of this process, without file-backed and shared pages.
fn resident_bytes() -> usize {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let field = |i: usize| {
        text.split(' ').nth(i).and_then(|pages| pages.trim().parse::<usize>().ok()).unwrap_or(0)
    };
    (field(1) - field(2)) * 4096
}

/// Measures creating many logs, appending to each once, closing them and reopening them.
fn many_partitions() {
    let config = config();
    let folder = folder();
    let batch = batch(200);
    let path = |i: usize| folder.path().join(format!("bench-{i}"));
    let before = resident_bytes();
    let started = Instant::now();
    let mut logs: Vec<Log> =
        (0..PARTITIONS).map(|i| open_at(path(i), &config, Shutdown::Clean)).collect();
    let created = started.elapsed();
    let empty = resident_bytes() - before;
    let started = Instant::now();
    for log in &mut logs {
        log.append_as_leader(&batch, LeaderEpoch::ZERO, NOW).expect("appends");
        // After two calls without an append in between, the log counts as idle and releases its
        // append resources.
        log.housekeeping(NOW, log.end(), true).expect("keeps");
        log.housekeeping(NOW, log.end(), true).expect("keeps");
    }
    let written = started.elapsed();
    let held = resident_bytes() - before;
    let started = Instant::now();
    logs.into_iter().for_each(|log| log.close(NOW).expect("closes"));
    let closed = started.elapsed();
    let mut again = Vec::new();
    for shutdown in [Shutdown::Clean, Shutdown::ProcessDied] {
        let started = Instant::now();
        let logs: Vec<Log> = (0..PARTITIONS).map(|i| open_at(path(i), &config, shutdown)).collect();
        again.push(started.elapsed());
        drop(logs);
    }
    println!(
        "{PARTITIONS} partitions, one thread: created in {created:.2?} ({} bytes each)",
        empty / PARTITIONS
    );
    println!("  appended to once and released in {written:.2?} ({} bytes each)", held / PARTITIONS);
    println!(
        "  closed in {closed:.2?}, reopened in {:.2?}, recovered after a crash in {:.2?}",
        again[0], again[1]
    );
}

fn main() {
    // `cargo test --benches` does not pass this flag.
    if std::env::args().any(|arg| arg == "--bench") {
        if is_selected("many partitions") {
            many_partitions();
        }
        appends();
        recovery_and_lookups();
    }
}
