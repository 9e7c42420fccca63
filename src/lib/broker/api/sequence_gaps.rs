//! Keeps an idempotent producer's pipelined batches from overtaking one that was rejected with a
//! retriable error, or by a request fault.
//!
//! The cause of the error can disappear between two batches: this node becomes the leader, learns
//! of the topic, finds a coordinator, or has enough in-sync replicas again. If the producer is new
//! to the log, the later batch would then be stored first. Otherwise it would be out of sequence,
//! and librdkafka would bump its epoch and resend batches that other partitions may already have
//! stored. The later batch is therefore rejected with a retriable error too.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use crate::protocol::records::{BatchHeader, BatchView};
use crate::types::Sequence;
use crate::types::limits::{GAPS_MAX, PRODUCER_BATCHES_KEPT};

/// The rejected batches of one connection. The key is a hash of the producer id and the partition,
/// whose name may be long.
#[derive(Default)]
pub struct SequenceGaps(BTreeMap<u64, Gap>);

/// The earliest rejected batch of one producer in one partition.
struct Gap {
    epoch: i16,
    sequence: Sequence,
    /// How many more batches may be in flight behind it. Those after that reach the log, so a
    /// producer that never retries gets a real error.
    behind_count: usize,
}

impl Gap {
    fn is_before(&self, batch: &BatchHeader) -> bool {
        self.epoch == batch.producer_epoch
            && self.sequence.is_before(Sequence::wrapped(batch.base_sequence))
    }
}

impl SequenceGaps {
    /// Records that the first batch in `records` was rejected, and may be retried.
    pub fn record_rejected(&mut self, partition: impl Hash, records: &[u8]) {
        if let Ok(view) = BatchView::first(records) {
            self.record_rejected_batch(partition, view.header());
        }
    }

    /// Like [`SequenceGaps::record_rejected`], for a parsed header.
    pub fn record_rejected_batch(&mut self, partition: impl Hash, batch: &BatchHeader) {
        let key = key_of(partition, batch);
        if batch.producer_id < 0 || self.0.get(&key).is_some_and(|gap| gap.is_before(batch)) {
            return;
        }
        if self.0.len() >= GAPS_MAX {
            self.0.clear();
        }
        self.0.insert(
            key,
            Gap {
                epoch: batch.producer_epoch,
                sequence: Sequence::wrapped(batch.base_sequence),
                behind_count: PRODUCER_BATCHES_KEPT - 1,
            },
        );
    }

    /// Returns whether a batch must be rejected because an earlier one is outstanding. `is_missed`
    /// asks the log, which may have received the earlier batch from another leader.
    pub fn holds_back(
        &mut self,
        partition: impl Hash,
        batch: &BatchHeader,
        is_missed: impl FnOnce() -> bool,
    ) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let key = key_of(partition, batch);
        let Some(gap) = self.0.remove(&key) else { return false };
        if gap.behind_count == 0 || !gap.is_before(batch) || !is_missed() {
            return false;
        }
        self.0.insert(key, Gap { behind_count: gap.behind_count - 1, ..gap });
        true
    }
}

fn key_of(partition: impl Hash, batch: &BatchHeader) -> u64 {
    let mut hasher = DefaultHasher::new();
    (partition, batch.producer_id).hash(&mut hasher);
    hasher.finish()
}
