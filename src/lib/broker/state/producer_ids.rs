//! Hands out producer ids from the blocks that the controller allocated to this node (KIP-730).

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, OnceLock};

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::partitions::Table;
use crate::types::{ProducerId, limits};

/// Limits how many blocks are skipped. Each costs a metadata log entry, and a client can produce
/// with any id.
const SKIPPED_BLOCKS_MAX: i64 = 100;

/// The unassigned producer ids of this node. A restart discards them, so an id is never assigned
/// twice.
#[derive(Debug, Default)]
pub struct ProducerIds {
    blocks: Mutex<VecDeque<Range<i64>>>,
    /// Ids that appeared in the logs at startup although the metadata had not allocated them.
    ahead: OnceLock<BTreeSet<i64>>,
}

impl ProducerIds {
    /// Records the ids from `next` on that already appear in the logs, so that their blocks are
    /// skipped. If the metadata has lost its tail, those ids would be assigned again, and a new
    /// producer's first batches would be dropped as duplicates.
    pub(crate) fn skip_used_ids(&self, table: &Table, next: ProducerId) {
        let near = next.get()
            ..next.get().saturating_add(SKIPPED_BLOCKS_MAX * limits::PRODUCER_IDS_PER_BLOCK);
        let mut ahead = BTreeSet::new();
        for partition in table.partitions() {
            partition.with_log(|log| {
                ahead.extend(log.producers().map(|known| known.id).filter(|id| near.contains(id)))
            });
        }
        let _ = self.ahead.set(ahead);
    }

    /// Adds the block that starts at `first`, unless a log already contains one of its ids.
    pub(crate) fn add_block(&self, first: ProducerId) {
        let block = first.get()..first.get().saturating_add(limits::PRODUCER_IDS_PER_BLOCK);
        if self.ahead.get().is_none_or(|ahead| ahead.range(block.clone()).next().is_none()) {
            self.blocks.locked().push_back(block);
        }
    }

    /// Returns an unused id, or `None` if a new block is needed.
    pub(crate) fn take(&self) -> Option<ProducerId> {
        let mut blocks = self.blocks.locked();
        loop {
            match blocks.front_mut()?.next() {
                Some(id) => return ProducerId::new(id),
                None => blocks.pop_front(),
            };
        }
    }
}
