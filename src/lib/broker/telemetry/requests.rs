//! Request counters and latency histograms. A node without an HTTP listener has none, and measures
//! nothing.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::protocol::api::ApiKey;
use crate::protocol::error::ErrorCode;

/// Upper bounds of the latency buckets, in microseconds.
pub const BUCKETS_US: [u64; 12] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 100_000, 500_000, 5_000_000];
/// All API keys that clients use are below this.
pub const API_KEYS_END: usize = 128;

/// Metrics of client requests.
pub struct RequestMetrics {
    /// Indexed by API key.
    pub(crate) latencies: Vec<Histogram>,
    pub(crate) produce_bytes: AtomicU64,
    pub(crate) response_bytes: AtomicU64,
    pub(crate) failed_writes: AtomicU64,
    /// Whether the node has started to serve clients.
    pub(crate) has_joined: AtomicBool,
}

/// The latencies of one API.
#[derive(Default)]
pub struct Histogram {
    pub total_us: AtomicU64,
    /// One count per entry of [`BUCKETS_US`], then the overflow bucket. Not cumulative.
    pub buckets: [AtomicU64; BUCKETS_US.len() + 1],
}

impl RequestMetrics {
    pub(crate) fn new() -> RequestMetrics {
        let latencies = (0..API_KEYS_END).map(|_| Histogram::default()).collect();
        RequestMetrics {
            latencies,
            produce_bytes: AtomicU64::new(0),
            response_bytes: AtomicU64::new(0),
            failed_writes: AtomicU64::new(0),
            has_joined: AtomicBool::new(false),
        }
    }

    /// Records that the node has started to serve clients.
    pub fn set_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// Counts response bytes.
    pub fn sent(&self, bytes_len: usize) {
        self.response_bytes.fetch_add(bytes_len as u64, Ordering::Relaxed);
    }

    /// Counts a request on arrival, because its client may disconnect before the response.
    pub(crate) fn received(&self, api: ApiKey, bytes_len: usize) {
        if api == ApiKey::Produce {
            self.produce_bytes.fetch_add(bytes_len as u64, Ordering::Relaxed);
        }
    }

    /// Counts the result of a batch, unless it only tells the producer to look for the leader or to
    /// wait for its last transaction.
    pub(crate) fn produced(&self, code: ErrorCode) {
        let is_routine = matches!(
            code,
            ErrorCode::None
                | ErrorCode::NotLeaderOrFollower
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::ConcurrentTransactions
        );
        if !is_routine {
            self.failed_writes.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn completed(&self, api: ApiKey, latency_us: u64) {
        let Some(histogram) = self.latencies.get(api as usize) else { return };
        histogram.total_us.fetch_add(latency_us, Ordering::Relaxed);
        let bucket =
            BUCKETS_US.iter().position(|end| latency_us <= *end).unwrap_or(BUCKETS_US.len());
        histogram.buckets[bucket].fetch_add(1, Ordering::Relaxed);
    }
}
