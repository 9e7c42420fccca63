//! How many partition replicas fit in this process's memory.

use crate::os::usable_memory;

/// The memory of a node without partitions. Most of it is thread stacks, which count toward
/// `ulimit -d`.
const BASE_BYTES: usize = 24 << 20;
/// The peak memory for the metadata of one partition, which every node holds. A failover copies the
/// image and rewrites each partition.
const METADATA_BYTES: usize = 2560;
/// The memory of an open, idle replica, including its entries in the replica fetch sessions.
const REPLICA_BYTES: usize = 3584;
const CAPACITY_MIN: usize = 1000;

/// Returns how many replicas may be assigned to this node. They take up to half of its memory. The
/// other half is for requests, producer state and compaction.
pub fn replica_capacity() -> usize {
    (usable_memory().saturating_sub(BASE_BYTES) / 2 / (METADATA_BYTES + REPLICA_BYTES))
        .max(CAPACITY_MIN)
}

/// Returns how many replicas a node opens in a cluster of `partitions_count` partitions. A node can
/// exceed its capacity if its memory limit was lowered, or if an older controller assigned the
/// replicas. It then serves as many as it can without running out of memory.
pub(super) fn open_replicas_max(memory_bytes: usize, partitions_count: usize) -> usize {
    (memory_bytes.saturating_sub(BASE_BYTES + partitions_count * METADATA_BYTES) / REPLICA_BYTES)
        .max(CAPACITY_MIN)
}
