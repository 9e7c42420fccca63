//! The effective config of a broker as typed values, and the checks that span several keys.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::keys::{RACK_AWARE, Scope, key, keys};
use super::layers::Layers;
use super::reader::ConfigReader;
use super::streams::StreamsConfig;
use super::value::{Value, address_counts};
use super::{ConfigError, Settings, TopicConfig};
use crate::types::{host_addresses, limits};

/// The defaults that differ from Kafka's. They are applied as static configs.
///
/// - The election timeout is shorter. The quorum leader sends heartbeats ten times as often as
///   Kafka's voters fetch, so a failed leader can be detected sooner.
/// - There is no initial rebalance delay, so that a new consumer group does not make a developer
///   wait. The same holds for a streams group.
/// - Members of streams groups send heartbeats more often. They learn of a new assignment only in
///   a response, so tasks that change their owner pause for up to one interval.
const KLOG_DEFAULTS: [(&str, &str); 5] = [
    ("controller.quorum.election.timeout.ms", "500"),
    ("group.initial.rebalance.delay.ms", "0"),
    (STREAMS_HEARTBEAT, "1000"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    (STREAMS_HEARTBEAT_MIN, "500"),
];
const STREAMS_HEARTBEAT: &str = "group.streams.heartbeat.interval.ms";
const STREAMS_HEARTBEAT_MIN: &str = "group.streams.min.heartbeat.interval.ms";

/// The memory limits that default to an eighth of the memory each on a small machine. Several nodes
/// may share one container.
const MEMORY_SHARES: [&str; 2] = ["log.cleaner.dedupe.buffer.size", "queued.max.request.bytes"];
/// A machine with less memory than this is small. An eighth of it is the default size of the
/// compaction buffer.
const MEMORY_AMPLE_BYTES: u64 = 1 << 30;

/// The minimum interval of periodic work, whatever the config says, so that an idle broker does not
/// spin.
const INTERVAL_MS_MIN: u8 = 10;

/// The effective config of a broker. Times are in milliseconds and sizes in bytes. `None` means no
/// limit.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerConfig {
    /// Whether a topic is created when a client requests its metadata.
    pub auto_create_topics: bool,
    /// Whether topics can be deleted.
    pub delete_topics: bool,
    /// The default partition count of a new topic.
    pub num_partitions: i32,
    /// The default replication factor of a new topic. If it is not set, it depends on the cluster's
    /// size.
    pub default_replication_factor: Option<i16>,
    /// The maximum size of a request.
    pub socket_request_bytes_max: usize,
    /// The total memory for large client requests that are being received.
    pub queued_request_bytes_max: Option<usize>,
    /// How long a connection may be idle before it is closed.
    pub connections_idle_ms_max: Option<u64>,
    /// `connections.max.reauth.ms`. `None` if a session lasts as long as its connection.
    pub connections_reauth_ms_max: Option<u64>,
    /// The maximum number of client connections.
    pub connections_max: usize,
    /// The maximum number of connections from one address, unless `connections_per_address`
    /// overrides it.
    pub connections_per_address_max: usize,
    /// Connection limits for specific addresses.
    pub connections_per_address: BTreeMap<IpAddr, usize>,
    /// The maximum number of new client connections per second.
    pub connections_per_s_max: Option<u32>,
    /// The number of sample windows for quota rates.
    pub quota_windows_count: u64,
    /// The length of one sample window.
    pub quota_window_ms: u64,
    /// The maximum size of the records in a fetch response.
    pub fetch_bytes_max: usize,
    /// The maximum number of fetch sessions.
    pub fetch_sessions_max: usize,
    /// The maximum number of partitions in a DescribeTopicPartitions response.
    pub request_partitions_max: usize,
    /// The interval between retention checks.
    pub retention_check_ms: u64,
    /// The maximum delay before the first retention check, because a broker may never run for a
    /// full interval.
    pub first_retention_ms: u64,
    /// The interval between checkpoints of the recovery points.
    pub flush_checkpoint_ms: u64,
    /// The interval between checkpoints of the high watermarks.
    pub high_watermark_checkpoint_ms: u64,
    /// Whether log compaction is enabled.
    pub cleaner: bool,
    /// The backoff between compaction runs.
    pub cleaner_backoff_ms: u64,
    /// The memory for the key map of one compaction run.
    pub cleaner_keys_bytes_max: usize,
    /// How long the state of an inactive producer is kept.
    pub producer_expiry_ms: i64,
    /// How long a follower may lag before it is removed from the ISR.
    pub replica_lag_ms_max: u64,
    /// The maximum bytes per partition in a replica fetch.
    pub replica_fetch_bytes_max: i32,
    /// The maximum bytes in a replica fetch response.
    pub replica_fetch_response_bytes_max: i32,
    /// The minimum bytes that a replica fetch waits for.
    pub replica_fetch_bytes_min: i32,
    /// How long a replica fetch waits for those bytes.
    pub replica_fetch_wait_ms: i32,
    /// The maximum backoff after a failed replica fetch.
    pub replica_fetch_backoff_ms: u64,
    /// The rate at which this broker fetches throttled replicas that are out of sync, in bytes per
    /// second.
    pub follower_throttle_rate: Option<u64>,
    /// The rate at which this broker serves such replicas as a leader, in bytes per second.
    pub leader_throttle_rate: Option<u64>,
    /// How long a new group waits for more members.
    pub group_initial_rebalance_delay_ms: u64,
    /// The minimum session timeout of a classic group member.
    pub group_session_ms_min: i32,
    /// The maximum session timeout of a classic group member.
    pub group_session_ms_max: i32,
    /// The maximum number of members in a classic group.
    pub group_members_max: usize,
    /// The config of consumer groups (KIP-848).
    pub group_consumer: GroupConsumerConfig,
    /// Whether the streams group protocol (KIP-1071) is enabled.
    pub group_streams_served: bool,
    /// The maximum number of members in a streams group.
    pub group_streams_members_max: usize,
    /// The maximum length of the metadata of a committed offset, in characters.
    pub offset_metadata_max: usize,
    /// How long the committed offsets of an empty group are kept.
    pub offsets_retention_ms: i64,
    /// The interval between checks for expired offsets.
    pub offsets_retention_check_ms: u64,
    /// The timeout of an offset commit.
    pub offsets_commit_timeout_ms: u64,
    /// Partitions of `__consumer_offsets`.
    pub offsets_topic_partitions: i32,
    /// The replication factor of `__consumer_offsets`, if there are enough brokers.
    pub offsets_topic_replication: i16,
    /// Segment size of `__consumer_offsets`.
    pub offsets_topic_segment_bytes: i64,
    /// Partitions of `__transaction_state`.
    pub transactions_topic_partitions: i32,
    /// The replication factor of `__transaction_state`, if there are enough brokers.
    pub transactions_topic_replication: i16,
    /// Segment size of `__transaction_state`.
    pub transactions_topic_segment_bytes: i64,
    /// `min.insync.replicas` of `__transaction_state`, if there are enough brokers.
    pub transactions_topic_min_isr: i32,
    /// Whether the leader verifies with the coordinator that a producer has added the partition to
    /// its transaction (KIP-890).
    pub transaction_verification: bool,
    /// The maximum transaction timeout.
    pub transaction_timeout_ms_max: i32,
    /// The interval between checks for timed-out transactions.
    pub transaction_abort_check_ms: u64,
    /// How long an unused transactional id is kept.
    pub transactional_id_expiration_ms: i64,
    /// The interval between checks for expired transactional ids.
    pub transactional_id_check_ms: u64,
    /// The interval between heartbeats to the controller.
    pub broker_heartbeat_ms: u64,
    /// How long the controller waits for a heartbeat before it fences a broker.
    pub broker_session_ms: u64,
    /// The minimum time without contact with the leader before a voter starts an election.
    pub quorum_election_ms: u64,
    /// Whether leadership returns to the preferred replicas automatically.
    pub auto_leader_rebalance: bool,
    /// The interval between checks of the leader balance, in seconds.
    pub leader_imbalance_check_s: u64,
    /// How many bytes are appended to the metadata log between snapshots.
    pub metadata_snapshot_bytes: u64,
    /// Whether consumers are sent to a replica in their own rack.
    pub rack_aware: bool,
    /// The node's rack.
    pub rack: Option<String>,
}

/// The broker's config for consumer groups (`group.consumer.*`, KIP-848).
#[derive(Clone, Debug, PartialEq)]
pub struct GroupConsumerConfig {
    /// Whether the consumer group protocol is enabled.
    pub served: bool,
    /// The maximum number of members in a group.
    pub members_max: usize,
    /// Kafka's names of the assignors, the default first.
    pub assignors: Vec<String>,
    /// `bidirectional`, `upgrade`, `downgrade` or `disabled`.
    pub migration_policy: String,
    /// The minimum session timeout that a group may set.
    pub session_ms_min: u64,
    /// The maximum session timeout that a group may set.
    pub session_ms_max: u64,
    /// The minimum heartbeat interval that a group may set.
    pub heartbeat_ms_min: u64,
    /// The maximum heartbeat interval that a group may set.
    pub heartbeat_ms_max: u64,
}

impl GroupConsumerConfig {
    fn read(reader: &ConfigReader<'_>) -> GroupConsumerConfig {
        let protocols = reader.list("group.coordinator.rebalance.protocols");
        let assignors = reader.list("group.consumer.assignors");
        GroupConsumerConfig {
            served: protocols.iter().any(|protocol| protocol == "consumer"),
            members_max: reader.count("group.consumer.max.size"),
            assignors: assignors.iter().map(|name| assignor(name)).collect(),
            migration_policy: reader
                .nullable_text("group.consumer.migration.policy")
                .unwrap_or_default(),
            session_ms_min: reader.unsigned("group.consumer.min.session.timeout.ms"),
            session_ms_max: reader.unsigned("group.consumer.max.session.timeout.ms"),
            heartbeat_ms_min: reader.unsigned("group.consumer.min.heartbeat.interval.ms"),
            heartbeat_ms_max: reader.unsigned("group.consumer.max.heartbeat.interval.ms"),
        }
    }

    /// Checks a group config against the broker's limits. `text` must already be a valid value for
    /// the key.
    pub fn check(&self, name: &str, text: &str) -> Result<(), ConfigError> {
        let (min, max, of) = match name {
            "consumer.session.timeout.ms" => {
                (self.session_ms_min, self.session_ms_max, "session.timeout.ms")
            }
            "consumer.heartbeat.interval.ms" => {
                (self.heartbeat_ms_min, self.heartbeat_ms_max, "heartbeat.interval.ms")
            }
            _ => return Ok(()),
        };
        let key = key(Scope::Group, name).expect("both keys are in the table");
        let invalid = |allowed| {
            Err(ConfigError::NotAllowed { name: key.name, value: text.to_owned(), allowed })
        };
        match text.trim().parse::<u64>() {
            Ok(ms) if ms < min => {
                invalid(format!("Value must be at least {min} (group.consumer.min.{of})"))
            }
            Ok(ms) if ms > max => {
                invalid(format!("Value must be no more than {max} (group.consumer.max.{of})"))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Checks that a group with the overrides `own` has a heartbeat interval below its session
    /// timeout.
    pub fn check_together(layers: &Layers<'_>, own: &Settings) -> Result<(), ConfigError> {
        let value = |name| key(Scope::Group, name).and_then(|key| layers.own(key, own));
        match (value("consumer.session.timeout.ms"), value("consumer.heartbeat.interval.ms")) {
            (Some(Value::Number(session)), Some(Value::Number(heartbeat)))
                if session <= heartbeat =>
            {
                Err(ConfigError::NotAllowed {
                    name: "consumer.session.timeout.ms",
                    value: session.to_string(),
                    allowed: format!(
                        "Value must be more than consumer.heartbeat.interval.ms ({heartbeat})"
                    ),
                })
            }
            _ => Ok(()),
        }
    }
}

impl BrokerConfig {
    /// Returns the static configs of a broker: klog's defaults, overridden by `set`.
    pub fn fixed(set: &Settings) -> Settings {
        let mut fixed: Settings =
            KLOG_DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        // A minimum from a Kafka config may be above klog's interval. Kafka's then applies.
        let ms = |settings: &Settings, name| settings.get(name)?.trim().parse::<u64>().ok();
        if ms(set, STREAMS_HEARTBEAT_MIN) > ms(&fixed, STREAMS_HEARTBEAT) {
            fixed.remove(STREAMS_HEARTBEAT);
        }
        fixed.extend(set.iter().map(|(name, value)| (name.clone(), value.clone())));
        fixed
    }

    /// Adds lower memory limits to the static configs if `memory_bytes` is under 1 GiB. Keys that
    /// are already set are kept.
    pub fn fit_to_memory(set: &mut Settings, memory_bytes: u64) {
        if memory_bytes >= MEMORY_AMPLE_BYTES {
            return;
        }
        for name in MEMORY_SHARES {
            set.entry(name.to_owned()).or_insert_with(|| (memory_bytes / 8).to_string());
        }
    }

    /// Checks that static configs are known, valid and consistent with each other.
    pub fn check(set: &Settings) -> Result<(), ConfigError> {
        for (name, text) in set {
            super::check_start(name, text)?;
        }
        let none = Settings::new();
        let layers = Layers { node: &none, cluster: &none, fixed: set };
        BrokerConfig::check_together(&layers)?;

        let config = BrokerConfig::read(&layers);
        let low = i64::from(config.group_session_ms_min);
        let high = i64::from(config.group_session_ms_max);
        if low > high {
            return Err(ConfigError::Conflict {
                low_name: "group.min.session.timeout.ms",
                low,
                high_name: "group.max.session.timeout.ms",
                high,
            });
        }

        let groups = config.group_consumer;
        let defaults = keys(Scope::Group)
            .flat_map(|key| key.synonyms.iter().map(move |default| (key.name, default.name)));
        for (of, name) in defaults {
            let Some(text) = set.get(name) else { continue };
            groups.check(of, text).map_err(|error| match error {
                ConfigError::NotAllowed { value, allowed, .. } => {
                    ConfigError::NotAllowed { name, value, allowed }
                }
                other => other,
            })?;
        }
        super::share::ShareConfig::check(&layers, &none)?;
        let with_defaults = Layers { fixed: &BrokerConfig::fixed(set), ..layers };
        StreamsConfig { layers: &with_defaults, own: &none }.check()?;
        GroupConsumerConfig::check_together(&layers, &none)
    }

    /// Checks that the effective config leaves the broker usable. Some client must be able to
    /// connect, if only to revert a change, and the topic defaults must be consistent.
    pub fn check_together(layers: &Layers<'_>) -> Result<(), ConfigError> {
        let config = BrokerConfig::read(layers);
        if config.connections_per_address_max == 0
            && config.connections_per_address.values().all(|count| *count == 0)
        {
            let allowed =
                "Value must be at least 1 unless max.connections.per.ip.overrides allows at least \
                 one address"
                    .to_owned();
            return Err(ConfigError::NotAllowed {
                name: "max.connections.per.ip",
                value: "0".to_owned(),
                allowed,
            });
        }

        let default_of = |name| {
            key(Scope::Topic, name)
                .and_then(|key| key.synonyms.first())
                .map_or(name, |default| default.name)
        };
        TopicConfig::read(layers, &Settings::new()).check().map_err(|error| match error {
            ConfigError::Conflict { low_name, low, high_name, high } => ConfigError::Conflict {
                low_name: default_of(low_name),
                low,
                high_name: default_of(high_name),
                high,
            },
            other => other,
        })
    }

    /// Computes the effective config.
    pub fn read(layers: &Layers<'_>) -> BrokerConfig {
        let reader = ConfigReader::for_broker(*layers);
        let interval_ms = |name| reader.unsigned(name).max(INTERVAL_MS_MIN.into());
        let rate = |name| reader.limit(name).map(i64::unsigned_abs);
        let broker_session_ms = reader.unsigned("broker.session.timeout.ms");
        let connection_overrides = reader.text("max.connections.per.ip.overrides");

        BrokerConfig {
            auto_create_topics: reader.is_on("auto.create.topics.enable"),
            delete_topics: reader.is_on("delete.topic.enable"),
            num_partitions: reader.int("num.partitions"),
            default_replication_factor: layers
                .fixed
                .contains_key("default.replication.factor")
                .then(|| reader.short("default.replication.factor")),
            socket_request_bytes_max: reader.count("socket.request.max.bytes"),
            queued_request_bytes_max: Some(reader.count("queued.max.request.bytes"))
                .filter(|bytes_max| *bytes_max > 0),
            connections_idle_ms_max: u64::try_from(reader.number("connections.max.idle.ms")).ok(),
            connections_reauth_ms_max: u64::try_from(reader.number("connections.max.reauth.ms"))
                .ok()
                .filter(|ms| *ms != 0),
            connections_max: reader.count("max.connections"),
            connections_per_address_max: reader.count("max.connections.per.ip"),
            connections_per_address: address_counts(&connection_overrides)
                .unwrap_or_default()
                .into_iter()
                .collect(),
            connections_per_s_max: u32::try_from(reader.number("max.connection.creation.rate"))
                .ok()
                .filter(|rate| *rate < i32::MAX.unsigned_abs()),
            quota_windows_count: reader.unsigned("quota.window.num"),
            quota_window_ms: reader.unsigned("quota.window.size.seconds").saturating_mul(1000),
            fetch_bytes_max: reader.count("fetch.max.bytes").min(limits::FETCH_BYTES_MAX),
            fetch_sessions_max: reader.count("max.incremental.fetch.session.cache.slots"),
            request_partitions_max: reader.count("max.request.partition.size.limit"),
            retention_check_ms: reader.unsigned("log.retention.check.interval.ms"),
            first_retention_ms: reader.unsigned("log.initial.task.delay.ms"),
            flush_checkpoint_ms: interval_ms("log.flush.offset.checkpoint.interval.ms"),
            high_watermark_checkpoint_ms: interval_ms(
                "replica.high.watermark.checkpoint.interval.ms",
            ),
            cleaner: reader.is_on("log.cleaner.enable"),
            cleaner_keys_bytes_max: reader
                .count("log.cleaner.dedupe.buffer.size")
                .max(limits::COMPACTION_KEYS_BYTES_MIN),
            cleaner_backoff_ms: interval_ms("log.cleaner.backoff.ms"),
            producer_expiry_ms: reader.number("producer.id.expiration.ms"),
            replica_lag_ms_max: reader.unsigned("replica.lag.time.max.ms"),
            replica_fetch_bytes_max: reader.int("replica.fetch.max.bytes"),
            replica_fetch_response_bytes_max: reader.int("replica.fetch.response.max.bytes").max(1),
            replica_fetch_bytes_min: reader.int("replica.fetch.min.bytes").max(1),
            replica_fetch_wait_ms: reader
                .int("replica.fetch.wait.max.ms")
                .max(INTERVAL_MS_MIN.into()),
            replica_fetch_backoff_ms: reader.unsigned("replica.fetch.backoff.ms"),
            follower_throttle_rate: rate("follower.replication.throttled.rate"),
            leader_throttle_rate: rate("leader.replication.throttled.rate"),
            group_initial_rebalance_delay_ms: reader.unsigned("group.initial.rebalance.delay.ms"),
            group_session_ms_min: reader.int("group.min.session.timeout.ms"),
            group_session_ms_max: reader.int("group.max.session.timeout.ms"),
            group_members_max: reader.count("group.max.size"),
            group_consumer: GroupConsumerConfig::read(&reader),
            group_streams_served: reader
                .list("group.coordinator.rebalance.protocols")
                .iter()
                .any(|protocol| protocol == "streams"),
            group_streams_members_max: reader.count("group.streams.max.size"),
            offset_metadata_max: reader.count("offset.metadata.max.bytes"),
            offsets_retention_ms: reader.number("offsets.retention.minutes").saturating_mul(60_000),
            offsets_retention_check_ms: reader.unsigned("offsets.retention.check.interval.ms"),
            offsets_commit_timeout_ms: reader.unsigned("offsets.commit.timeout.ms"),
            offsets_topic_partitions: reader.int("offsets.topic.num.partitions"),
            offsets_topic_replication: reader.short("offsets.topic.replication.factor"),
            offsets_topic_segment_bytes: reader.number("offsets.topic.segment.bytes"),
            transactions_topic_partitions: reader.int("transaction.state.log.num.partitions"),
            transactions_topic_replication: reader
                .short("transaction.state.log.replication.factor"),
            transactions_topic_segment_bytes: reader.number("transaction.state.log.segment.bytes"),
            transactions_topic_min_isr: reader.int("transaction.state.log.min.isr"),
            transaction_verification: reader.is_on("transaction.partition.verification.enable"),
            transaction_timeout_ms_max: reader.int("transaction.max.timeout.ms"),
            transaction_abort_check_ms: reader
                .unsigned("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
            transactional_id_expiration_ms: reader.number("transactional.id.expiration.ms"),
            transactional_id_check_ms: reader
                .unsigned("transaction.remove.expired.transaction.cleanup.interval.ms"),
            broker_heartbeat_ms: reader
                .unsigned("broker.heartbeat.interval.ms")
                .min(broker_session_ms / limits::HEARTBEATS_PER_SESSION_MIN)
                .max(INTERVAL_MS_MIN.into()),
            broker_session_ms,
            quorum_election_ms: reader.unsigned("controller.quorum.election.timeout.ms"),
            auto_leader_rebalance: reader.is_on("auto.leader.rebalance.enable"),
            leader_imbalance_check_s: reader.unsigned("leader.imbalance.check.interval.seconds"),
            metadata_snapshot_bytes: reader
                .unsigned("metadata.log.max.record.bytes.between.snapshots"),
            rack_aware: reader.nullable_text("replica.selector.class").as_deref()
                == Some(RACK_AWARE),
            rack: reader.nullable_text("broker.rack"),
        }
    }

    /// Returns the connection limit of an address. An override for 127.0.0.1 or `::1` also applies
    /// to the other, unless both have one.
    pub fn connections_max_of(&self, address: IpAddr) -> usize {
        let overridden =
            host_addresses(address).find_map(|address| self.connections_per_address.get(&address));
        overridden.copied().unwrap_or(self.connections_per_address_max)
    }
}

/// Returns an assignor's short name, given either that name or its Java class.
fn assignor(name: &str) -> String {
    name.rsplit('.').next().unwrap_or(name).trim_end_matches("Assignor").to_ascii_lowercase()
}

impl Default for BrokerConfig {
    /// Returns the config of a broker with no overrides.
    fn default() -> BrokerConfig {
        let none = Settings::new();
        let fixed = BrokerConfig::fixed(&Settings::new());
        BrokerConfig::read(&Layers { node: &none, cluster: &none, fixed: &fixed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults() {
        let plain = BrokerConfig::default();
        assert_eq!(
            (plain.num_partitions, plain.offsets_topic_partitions, plain.auto_create_topics),
            (1, 50, true)
        );
        assert_eq!(plain.group_initial_rebalance_delay_ms, 0);
        assert_eq!(
            (plain.follower_throttle_rate, plain.connections_idle_ms_max),
            (None, Some(600_000))
        );
    }

    #[test]
    fn per_address_override_takes_precedence() {
        let set = [
            ("max.connections.per.ip", "5"),
            ("max.connections.per.ip.overrides", "::ffff:127.0.0.1:7, ::1:0"),
        ];
        let fixed = BrokerConfig::fixed(
            &set.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        );
        let none = Settings::new();
        let config = BrokerConfig::read(&Layers { node: &none, cluster: &none, fixed: &fixed });
        let max_of =
            |address: &str| config.connections_max_of(address.parse().expect("an address"));
        assert_eq!((max_of("127.0.0.1"), max_of("::1"), max_of("10.0.0.1")), (7, 0, 5));
    }

    #[test]
    fn invalid_value_from_an_older_version_is_ignored() {
        let cluster =
            [("max.connections", "0"), ("group.consumer.assignment.interval.ms", "45000")];
        let cluster = cluster.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let none = Settings::new();
        assert_eq!(
            BrokerConfig::read(&Layers {
                node: &none,
                cluster: &cluster,
                fixed: &BrokerConfig::fixed(&none)
            }),
            BrokerConfig::default()
        );
    }

    #[test]
    fn static_configs_override_defaults() {
        let set = [
            ("num.partitions", "7"),
            ("group.initial.rebalance.delay.ms", "30"),
            ("connections.max.idle.ms", "-1"),
        ];
        let fixed = BrokerConfig::fixed(
            &set.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        );
        let none = Settings::new();
        let config = BrokerConfig::read(&Layers { node: &none, cluster: &none, fixed: &fixed });
        assert_eq!(
            (
                config.num_partitions,
                config.group_initial_rebalance_delay_ms,
                config.connections_idle_ms_max
            ),
            (7, 30, None)
        );
    }

    fn read(set: &[&str]) -> BrokerConfig {
        let none = Settings::new();
        let mut fixed = Settings::new();
        set.iter().for_each(|text| crate::config::set(&mut fixed, text).expect("a setting"));
        BrokerConfig::read(&Layers { node: &none, cluster: &none, fixed: &fixed })
    }

    #[test]
    fn an_assignor_may_be_named_by_its_class() {
        let set = "group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor,uniform";
        assert_eq!(read(&[set]).group_consumer.assignors, ["range", "uniform"]);
    }

    /// A follower would drop the connection and repeat the same fetch.
    #[test]
    fn fetch_response_fits_the_followers_limit() {
        assert!(read(&["fetch.max.bytes=2147483647"]).fetch_bytes_max < limits::RESPONSE_BYTES_MAX);
    }

    #[test]
    fn an_idle_node_neither_spins_nor_is_fenced() {
        assert!(crate::config::set(&mut Settings::new(), "broker.session.timeout.ms=10").is_err());
        let eager = read(&[
            "replica.fetch.min.bytes=0",
            "replica.fetch.wait.max.ms=0",
            "broker.heartbeat.interval.ms=0",
        ]);
        assert_eq!(
            (eager.replica_fetch_bytes_min, eager.replica_fetch_wait_ms, eager.broker_heartbeat_ms),
            (1, 10, 10)
        );
        assert_eq!(read(&["broker.heartbeat.interval.ms=12000"]).broker_heartbeat_ms, 3000);
    }
}
