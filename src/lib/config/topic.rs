//! The effective config of a topic as typed values.

use std::collections::BTreeSet;

use super::layers::Layers;
use super::reader::ConfigReader;
use super::{ConfigError, Settings};
use crate::types::{BrokerId, PartitionIndex};

/// How a topic's batches are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// As the producer sent them.
    Producer,
    /// Not compressed.
    None,
    /// gzip.
    Gzip {
        /// From 1 to 9, or `None` for the default.
        level: Option<u32>,
    },
    /// snappy.
    Snappy,
    /// lz4.
    Lz4 {
        /// 1 to 17.
        level: u32,
    },
    /// zstd.
    Zstd {
        /// Up to 22. Negative levels are faster.
        level: i32,
    },
}

impl Compression {
    fn read(reader: &ConfigReader<'_>) -> Compression {
        match reader.text("compression.type").as_str() {
            "uncompressed" => Compression::None,
            "gzip" => Compression::Gzip {
                level: u32::try_from(reader.number("compression.gzip.level")).ok(),
            },
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4 { level: reader.size("compression.lz4.level") },
            "zstd" => Compression::Zstd { level: reader.int("compression.zstd.level") },
            _ => Compression::Producer,
        }
    }
}

/// The source of a record's timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer sets it.
    CreateTime,
    /// The leader sets it at the append.
    LogAppendTime,
}

/// The replicas of a topic that a replication throttle applies to.
#[derive(Clone, Debug, PartialEq)]
pub enum ThrottledReplicas {
    /// All of them.
    All,
    /// The listed pairs of partition and broker.
    These(BTreeSet<(PartitionIndex, BrokerId)>),
}

impl ThrottledReplicas {
    fn read(items: &[String]) -> ThrottledReplicas {
        if items == ["*"] {
            return ThrottledReplicas::All;
        }
        let replica = |item: &String| {
            let (partition, broker) = item.split_once(':')?;
            Some((
                PartitionIndex::new(partition.parse().ok()?)?,
                BrokerId::new(broker.parse().ok()?)?,
            ))
        };
        ThrottledReplicas::These(items.iter().filter_map(replica).collect())
    }

    /// Returns whether the replica of `partition` on `broker` is throttled.
    pub fn contains(&self, partition: PartitionIndex, broker: BrokerId) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::These(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

/// The effective config of a topic. Times are in milliseconds and sizes in bytes. `None` means no
/// limit.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    /// Whether segments past retention are deleted.
    pub delete: bool,
    /// Whether the log is compacted.
    pub compact: bool,
    /// `unclean.leader.election.enable`: whether an out-of-sync replica may be elected
    /// automatically.
    pub elects_uncleanly: bool,
    /// `write.caching`: whether records may be committed before they are on disk.
    pub write_caching: bool,
    /// How batches are stored.
    pub compression: Compression,
    /// How long tombstones are kept.
    pub delete_retention_ms: i64,
    /// The replicas that are throttled as followers while they are out of sync.
    pub follower_throttled: ThrottledReplicas,
    /// The maximum number of records between flushes.
    pub flush_messages: Option<i64>,
    /// The maximum time between flushes.
    pub flush_ms: Option<i64>,
    /// The number of log bytes between two index entries.
    pub index_interval_bytes: u32,
    /// The replicas that are throttled as leaders when they serve out-of-sync followers.
    pub leader_throttled: ThrottledReplicas,
    /// The maximum time that a record stays ineligible for compaction.
    pub max_compaction_lag_ms: Option<i64>,
    /// The maximum size of a batch.
    pub max_message_bytes: u32,
    /// How far a timestamp may be ahead of the broker's clock.
    pub timestamp_after_max_ms: Option<i64>,
    /// How far a timestamp may be behind the broker's clock.
    pub timestamp_before_max_ms: Option<i64>,
    /// The source of record timestamps.
    pub timestamp_type: TimestampType,
    /// The uncompacted fraction of the log at which compaction starts.
    pub min_cleanable_dirty_ratio: f64,
    /// The minimum time that a record stays uncompacted.
    pub min_compaction_lag_ms: i64,
    /// The minimum ISR size for a write with `acks=all`. If it is not set, it depends on the
    /// replication factor.
    pub min_insync_replicas: Option<u32>,
    /// The size beyond which a partition's oldest segments are deleted.
    pub retention_bytes: Option<i64>,
    /// How long records are kept.
    pub retention_ms: Option<i64>,
    /// The size at which a segment is rolled.
    pub segment_bytes: u32,
    /// The maximum size of a segment's index.
    pub segment_index_bytes: u32,
    /// The maximum jitter that is subtracted from `segment_ms`.
    pub segment_jitter_ms: i64,
    /// The age at which a segment is rolled.
    pub segment_ms: i64,
}

impl TopicConfig {
    /// Computes the effective config of a topic with the overrides `own`.
    pub fn read(layers: &Layers<'_>, own: &Settings) -> TopicConfig {
        let reader = ConfigReader::for_topic(*layers, own);
        let policies = reader.list("cleanup.policy");
        TopicConfig {
            delete: policies.iter().any(|policy| policy == "delete"),
            compact: policies.iter().any(|policy| policy == "compact"),
            elects_uncleanly: reader.is_on("unclean.leader.election.enable"),
            write_caching: reader.is_on("write.caching"),
            compression: Compression::read(&reader),
            delete_retention_ms: reader.number("delete.retention.ms"),
            follower_throttled: ThrottledReplicas::read(
                &reader.list("follower.replication.throttled.replicas"),
            ),
            flush_messages: reader.limit("flush.messages"),
            flush_ms: reader.limit("flush.ms"),
            index_interval_bytes: reader.size("index.interval.bytes"),
            leader_throttled: ThrottledReplicas::read(
                &reader.list("leader.replication.throttled.replicas"),
            ),
            max_compaction_lag_ms: reader.limit("max.compaction.lag.ms"),
            max_message_bytes: reader.size("max.message.bytes"),
            timestamp_after_max_ms: reader.limit("message.timestamp.after.max.ms"),
            timestamp_before_max_ms: reader.limit("message.timestamp.before.max.ms"),
            timestamp_type: match reader.text("message.timestamp.type").as_str() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            min_cleanable_dirty_ratio: reader.fraction("min.cleanable.dirty.ratio"),
            min_compaction_lag_ms: reader.number("min.compaction.lag.ms"),
            min_insync_replicas: layers
                .is_set("min.insync.replicas", own)
                .then(|| reader.size("min.insync.replicas")),
            retention_bytes: reader.limit("retention.bytes"),
            retention_ms: reader.limit("retention.ms"),
            segment_bytes: reader.size("segment.bytes"),
            segment_index_bytes: reader.size("segment.index.bytes"),
            segment_jitter_ms: reader.number("segment.jitter.ms"),
            segment_ms: reader.number("segment.ms"),
        }
    }

    /// Returns the age at which a segment is rolled (Kafka's `maxSegmentMs`). The maximum
    /// compaction lag caps it, because the active segment is never compacted.
    pub fn age_ms_max(&self) -> i64 {
        match self.max_compaction_lag_ms {
            Some(lag) if self.compact => lag.min(self.segment_ms),
            Some(_) | None => self.segment_ms,
        }
    }

    /// Checks that the values are consistent with each other. Each has already been validated on
    /// its own.
    pub fn check(&self) -> Result<(), ConfigError> {
        match self.max_compaction_lag_ms {
            Some(high) if high < self.min_compaction_lag_ms => Err(ConfigError::Conflict {
                low_name: "min.compaction.lag.ms",
                low: self.min_compaction_lag_ms,
                high_name: "max.compaction.lag.ms",
                high,
            }),
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_and_overrides() {
        let none = Settings::new();
        let fixed = Settings::from([("log.retention.minutes".to_owned(), "1".to_owned())]);
        let layers = Layers { node: &none, cluster: &none, fixed: &fixed };
        let plain = TopicConfig::read(&layers, &none);
        assert_eq!(
            (plain.retention_ms, plain.retention_bytes, plain.flush_ms),
            (Some(60_000), None, None)
        );
        assert_eq!(
            (plain.delete, plain.compact, plain.compression),
            (true, false, Compression::Producer)
        );
        let own = [
            ("cleanup.policy", "compact,delete"),
            ("retention.ms", "-1"),
            ("compression.type", "zstd"),
            ("flush.messages", "1"),
        ];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let set = TopicConfig::read(&layers, &own);
        assert_eq!(
            (set.retention_ms, set.flush_messages, set.delete, set.compact),
            (None, Some(1), true, true)
        );
        assert_eq!(set.compression, Compression::Zstd { level: 3 });
        assert!(set.check().is_ok());
        let replicas = [
            ("leader.replication.throttled.replicas", "0:1, 2:3"),
            ("follower.replication.throttled.replicas", "*"),
        ];
        let throttled = TopicConfig::read(
            &layers,
            &replicas.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        );
        let [at, other] = [2, 3].map(|n| {
            (PartitionIndex::new(n).expect("a number"), BrokerId::new(3).expect("a number"))
        });
        assert_eq!(
            (
                throttled.leader_throttled.contains(at.0, at.1),
                throttled.leader_throttled.contains(other.0, other.1)
            ),
            (true, false)
        );
        assert!(
            throttled.follower_throttled.contains(other.0, other.1)
                && !plain.follower_throttled.contains(at.0, at.1)
        );
        let own = [("min.compaction.lag.ms", "10"), ("max.compaction.lag.ms", "5")];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert!(matches!(
            TopicConfig::read(&layers, &own).check(),
            Err(ConfigError::Conflict { .. })
        ));
    }
}
