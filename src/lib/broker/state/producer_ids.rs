//! The blocks of producer ids that the controller gave to this node, handed out one by one (KIP-730).

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, OnceLock};

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::partitions::Table;
use crate::types::{ProducerId, limits};

/// No more blocks are passed over. Each costs an entry of the metadata log, and a client may write under any id.
const PASSED_BLOCKS_MAX: i64 = 100;

/// The ids that are left. After a restart a new block begins: ids are never given out twice, some never at all.
#[derive(Debug, Default)]
pub struct ProducerIds {
    blocks: Mutex<VecDeque<Range<i64>>>,
    /// Ids that the logs knew at the start, and the metadata had not given out.
    ahead: OnceLock<BTreeSet<i64>>,
}

impl ProducerIds {
    /// Passes over the blocks from `next` on of which the logs have seen an id. Metadata that have lost their end would give those out again, and
    /// a new producer's first batches would be acknowledged as repeats, and not stored.
    pub(crate) fn avoid_known(&self, table: &Table, next: ProducerId) {
        let near = next.get()..next.get().saturating_add(PASSED_BLOCKS_MAX * limits::PRODUCER_IDS_PER_BLOCK);
        let mut ahead = BTreeSet::new();
        for partition in table.partitions() {
            partition.with_log(|log| ahead.extend(log.producers().map(|known| known.id).filter(|id| near.contains(id))));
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
