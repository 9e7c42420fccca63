//! The defaults of a topic's replication, which let it survive the loss of one broker.

/// The replication factor of a topic that sets none, if the cluster has that many brokers.
pub(crate) const DEFAULT_REPLICATION_FACTOR: i16 = 3;

/// Returns `min.insync.replicas` for a partition whose configs do not set it. Two replicas need
/// only one, because every write would otherwise depend on both brokers.
pub(crate) fn default_min_isr(replication_factor: usize) -> u32 {
    if replication_factor >= 3 { 2 } else { 1 }
}
