//! Syncs that a topic asks for (`flush.messages`, `flush.ms`): those of different partitions run beside each other, and all who wait for one
//! partition share a sync. Must never know when one is due.

use std::sync::Arc;

use tokio::task::JoinHandle;

use super::partition::Partition;
use super::threads::Threads;
use crate::types::limits::FLUSHES_AT_ONCE_MAX;
use crate::types::{Offset, WallMs};

/// Those that stand in one line.
#[derive(Debug)]
pub struct Flushes {
    threads: Threads,
}

/// One that is under way, whether or not anybody looks.
pub struct Flushing(JoinHandle<bool>);

impl Default for Flushes {
    fn default() -> Flushes {
        Flushes { threads: Threads::new(FLUSHES_AT_ONCE_MAX) }
    }
}

impl Flushes {
    /// Begins to bring a partition's records below `end` to the disk.
    pub fn begin(&self, partition: &Arc<Partition>, end: Offset, now: WallMs) -> Flushing {
        let (partition, threads) = (Arc::clone(partition), self.threads.clone());
        Flushing(tokio::spawn(async move {
            let _turn = partition.flush_turn().await;
            // The sync before took all that was appended when it began.
            if partition.with_log(|log| end <= log.recovery_point()) == Some(true) {
                return true;
            }
            let partition = Arc::clone(&partition);
            threads.run(move || partition.flush_all(now)).await.unwrap_or(false)
        }))
    }
}

impl Flushing {
    /// Waits for the disk, and returns whether it has the records.
    pub async fn succeeds(self) -> bool {
        self.0.await.unwrap_or(false)
    }
}
