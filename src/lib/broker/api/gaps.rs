//! Batches of idempotent producers that one connection has had refused for the moment, while later ones may be on their way.
//!
//! The reason may pass between two of them: this node begins to lead, hears of the topic, finds a coordinator, or has enough replicas again. The
//! later batch would then be stored before the refused one, where its producer is new to the log. Otherwise it would be out of order, which has
//! librdkafka begin a new epoch, and send under that what other partitions may have stored. So it is refused for the moment, too.
//! Must never know a partition.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use crate::types::Sequence;
use crate::types::limits::{GAPS_MAX, PRODUCER_BATCHES_KEPT};
use crate::wire::records::{BatchHeader, BatchView};

/// See the file's head. By a hash of producer and partition, whose name may be long.
#[derive(Default)]
pub struct Gaps(BTreeMap<u64, Gap>);

struct Gap {
    epoch: i16,
    sequence: Sequence,
    /// How many more batches can have been on their way. Whoever never sends the refused one again learns of that afterwards.
    behind_count: usize,
}

impl Gap {
    fn is_before(&self, batch: &BatchHeader) -> bool {
        self.epoch == batch.producer_epoch && self.sequence.is_before(Sequence::wrapped(batch.base_sequence))
    }
}

impl Gaps {
    /// These records for that partition were refused, and will come again.
    pub fn refused(&mut self, partition: impl Hash, records: &[u8]) {
        if let Ok(view) = BatchView::first(records) {
            self.refused_batch(partition, view.header());
        }
    }

    /// The same of a batch that is read already.
    pub fn refused_batch(&mut self, partition: impl Hash, batch: &BatchHeader) {
        let key = key_of(partition, batch);
        if batch.producer_id < 0 || self.0.get(&key).is_some_and(|gap| gap.is_before(batch)) {
            return;
        }
        if GAPS_MAX <= self.0.len() {
            self.0.clear();
        }
        self.0.insert(
            key,
            Gap { epoch: batch.producer_epoch, sequence: Sequence::wrapped(batch.base_sequence), behind_count: PRODUCER_BATCHES_KEPT - 1 },
        );
    }

    /// Whether a batch has to wait for earlier ones. The log has a say (`is_missed`): those may have come to it by another leader.
    pub fn holds_back(&mut self, partition: impl Hash, batch: &BatchHeader, is_missed: impl FnOnce() -> bool) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let key = key_of(partition, batch);
        let Some(gap) = self.0.remove(&key).filter(|gap| 0 < gap.behind_count && gap.is_before(batch) && is_missed()) else {
            return false;
        };
        self.0.insert(key, Gap { behind_count: gap.behind_count - 1, ..gap });
        true
    }
}

fn key_of(partition: impl Hash, batch: &BatchHeader) -> u64 {
    let mut hasher = DefaultHasher::new();
    (partition, batch.producer_id).hash(&mut hasher);
    hasher.finish()
}
