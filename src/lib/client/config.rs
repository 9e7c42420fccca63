//! The configuration of clients, producers and consumers, with its defaults.

use std::time::Duration;

use super::route::RouteConfig;
use super::security::SecurityConfig;
use crate::config::items;

/// Client configuration. Set the fields directly, or by Kafka property name with
/// [`ClientConfig::set`].
///
/// Defaults match Kafka's unless a field says otherwise.
///
/// # Examples
///
/// ```
/// use klog::client::ClientConfig;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut config = ClientConfig::new("SASL_SSL://b-1.demo.kafka.eu-west-1.amazonaws.com:9098");
/// config.set("sasl.mechanism", "AWS_MSK_IAM")?;
/// config.set("proxy.url", "socks5://127.0.0.1:1080")?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct ClientConfig {
    /// `bootstrap.servers`: addresses as `host:port`. The port defaults to 9092.
    pub bootstrap_servers: Vec<String>,
    /// `client.id`: identifies the client in broker logs and quotas. Default: `klog`.
    pub client_id: String,
    /// `client.rack`: enables fetching from a replica in the same rack (KIP-392). Also sent to the
    /// group coordinator.
    pub rack: String,
    /// `request.timeout.ms`: how long a request may wait while no data arrives from the broker.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: the total time allowed for a call, including retries.
    pub api_timeout: Duration,
    /// How long admin calls retry a partition whose leader is missing or unresponsive. Default: 4 s
    /// (Kafka: 60 s), extended on high-latency networks. Setting the `default.api.timeout.ms`
    /// property also sets this field.
    pub leader_timeout: Duration,
    /// `socket.connection.setup.timeout.ms`: the timeout for connecting and for the first response.
    /// Default: 4 s (Kafka: 10 s).
    pub connect_timeout: Duration,
    /// `socket.keepalive.enable`: sends TCP keepalive probes after one idle minute. Default: true.
    pub keeps_alive: bool,
    /// `reconnect.backoff.ms`: the delay after a failed connection attempt. It doubles with each
    /// failure, with up to 20 % jitter.
    pub reconnect_backoff: Duration,
    /// `reconnect.backoff.max.ms`: the maximum reconnect delay. If the two properties conflict, the
    /// one set last wins.
    pub reconnect_backoff_max: Duration,
    /// `retry.backoff.ms`: the delay before the first retry. It doubles with each failure, with up
    /// to 20 % jitter. The wait for a new topic or coordinator starts at a fraction of it.
    pub retry_backoff: Duration,
    /// `retry.backoff.max.ms`: the maximum retry delay. Set it equal to `retry_backoff` for a
    /// constant delay without jitter.
    pub retry_backoff_max: Duration,
    /// `metadata.max.age.ms`: how often metadata is refreshed when no error forces a refresh.
    pub metadata_age_max: Duration,
    /// `allow.auto.create.topics`: whether a producer may auto-create a missing topic. Consumers
    /// never do. Default: false.
    pub allow_auto_create: bool,
    /// Makes each request that could change the cluster fail with [`ClientError::ReadOnly`](super::ClientError::ReadOnly) before
    /// it is sent. That includes joining a group. No property sets it.
    pub read_only: bool,
    /// The proxy and the address map.
    pub route: RouteConfig,
    /// TLS and SASL configuration.
    pub security: SecurityConfig,
    /// Configuration of producers created from this client.
    pub producer: ProducerConfig,
    /// Configuration of consumers created from this client.
    pub consumer: ConsumerConfig,
}

/// The acknowledgements that a producer requires (`acks`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `0`: a record counts as delivered once it is sent. The broker does not respond. A record
    /// that may be too large for its topic is sent with `acks=1`.
    None,
    /// `1`: the leader has appended the record.
    Leader,
    /// `all`: every in-sync replica has the record.
    All,
}

impl Acks {
    /// Returns the value used in the Kafka protocol.
    pub fn wire(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// A compression codec for record batches, with an optional level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    #[default]
    None,
    /// gzip, level 1 to 9.
    Gzip(Option<i32>),
    /// snappy.
    Snappy,
    /// lz4 frames.
    Lz4,
    /// zstd, level −131072 to 22.
    Zstd(Option<i32>),
}

/// The strategy that chooses a partition for records that do not specify one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// By the murmur2 hash of the key, as Java's producer does; records without a key stick to one
    /// partition for a batch.
    Murmur2,
    /// By the CRC-32 of the key, as librdkafka's `consistent` does; no key counts as an empty one.
    Consistent,
    /// Like `Consistent`, but spreads records with a null or empty key. This is
    /// `consistent_random`, the default of librdkafka and kcat.
    ConsistentRandom,
    /// By the FNV-1a hash of the key, as sarama and librdkafka's `fnv1a_random` do; records without
    /// a key are spread.
    Fnv1a,
    /// Chooses a random partition for each record, ignoring the key.
    Random,
    /// Fills a batch for one partition, then switches to another, ignoring the key.
    Sticky,
    /// Like `Murmur2`, but records without a key go to each partition in turn.
    RoundRobin,
}

/// Producer configuration. Defaults match Kafka's unless a field says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerConfig {
    /// `acks`.
    pub acks: Acks,
    /// `enable.idempotence`: retries neither duplicate nor reorder records. See
    /// [`ProducerConfig::is_idempotent`].
    pub idempotence: bool,
    /// `compression.type`, with `:level`.
    pub compression: Codec,
    /// `compression.gzip.level`: used if `compression` has no level.
    pub gzip_level: Option<i32>,
    /// `compression.zstd.level`: used if `compression` has no level.
    pub zstd_level: Option<i32>,
    /// `batch.size`: the size at which a batch is full. Default: 512 KiB, reduced automatically for
    /// topics with a lower limit.
    pub batch_bytes: usize,
    /// `linger.ms`: how long a batch waits for more records, capped at half of `delivery_timeout`.
    ///
    /// The default, `None`, is adaptive: 5 ms, rising to 100 ms when hundreds of partitions are
    /// active. The first record after an idle period is sent immediately.
    pub linger: Option<Duration>,
    /// `buffer.memory`: the memory limit for unacknowledged records. Default: 64 MiB.
    pub buffer_bytes: usize,
    /// `max.request.size`: the maximum record size. Default: 100 MiB, so the broker's limit
    /// normally applies first.
    pub request_bytes_max: usize,
    /// `max.in.flight.requests.per.connection`: 1 to 5.
    pub in_flight_max: usize,
    /// `delivery.timeout.ms`: the time allowed to deliver a record. The timer restarts whenever
    /// earlier records are acknowledged.
    pub delivery_timeout: Duration,
    /// `retries`: the maximum number of retries for a batch.
    pub retries: u32,
    /// `partitioner`: for records without a partition.
    pub partitioner: Partitioner,
    /// `partitioner.adaptive.partitioning.enable`: sticky partitioning avoids partitions that have
    /// a backlog (KIP-794).
    pub adaptive: bool,
    /// `transaction.timeout.ms`: how long a transaction may be open before the coordinator aborts
    /// it.
    pub transaction_timeout: Duration,
}

/// What a consumer does if it has no committed offset, or its position is out of range
/// (`auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// Read from the start of the log.
    Earliest,
    /// Read from the end of the log.
    Latest,
    /// Read from the first record that is at most this old (`by_duration:PT…`).
    ByDuration(Duration),
    /// Report an error.
    None,
}

/// Which transactional records a consumer receives (`isolation.level`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Non-transactional and committed records, up to the last stable offset.
    ReadCommitted,
}

impl Isolation {
    /// Returns the value used in the Kafka protocol.
    pub fn wire(self) -> i8 {
        match self {
            Isolation::ReadUncommitted => 0,
            Isolation::ReadCommitted => 1,
        }
    }
}

/// A partition assignment strategy for classic consumer groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// `range`: per topic, consecutive partitions.
    Range,
    /// `roundrobin`: all partitions in turn.
    RoundRobin,
    /// `sticky`: balanced, keeping existing assignments when possible.
    Sticky,
    /// `cooperative-sticky`: like `sticky`, but members keep consuming during a rebalance
    /// (KIP-429).
    CooperativeSticky,
}

/// The rebalance protocol (`group.protocol`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Members use JoinGroup and SyncGroup, and the group leader assigns partitions.
    Classic,
    /// The coordinator assigns partitions, and members reconcile incrementally (KIP-848).
    Consumer,
}

/// Consumer configuration. Defaults match Kafka's unless a field says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerConfig {
    /// `group.id`.
    pub group_id: Option<String>,
    /// `group.instance.id`: a static member (KIP-345).
    pub instance_id: Option<String>,
    /// `group.protocol`.
    pub group_protocol: GroupProtocol,
    /// `group.remote.assignor`: the server-side assignor for [`GroupProtocol::Consumer`]. `None`
    /// lets the coordinator choose.
    pub remote_assignor: Option<String>,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`: also how long a rebalance waits for this member.
    pub poll_interval_max: Duration,
    /// `partition.assignment.strategy`, the preferred one first.
    pub assignors: Vec<Assignor>,
    /// `auto.offset.reset`. Default: earliest.
    pub offset_reset: OffsetReset,
    /// `enable.auto.commit`: a value for the application to act on. A [`Consumer`](super::Consumer)
    /// never commits automatically, because only the application knows which records it has
    /// processed. Default: false.
    pub auto_commit: bool,
    /// `auto.commit.interval.ms`: how often the application should commit if `auto_commit` is set.
    pub auto_commit_interval: Duration,
    /// `fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `fetch.max.bytes`. Default: 16 MiB.
    pub fetch_bytes_max: i32,
    /// `max.partition.fetch.bytes`. Default: 4 MiB.
    pub partition_bytes_max: i32,
    /// `queued.max.messages.kbytes` (librdkafka): the limit on prefetched data. This field is in
    /// bytes. Default: 32 MiB.
    pub queued_bytes_max: usize,
    /// `isolation.level`. Default: read_committed.
    pub isolation: Isolation,
    /// `check.crcs`.
    pub check_crcs: bool,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            bootstrap_servers: vec!["localhost:9092".to_owned()],
            client_id: "klog".to_owned(),
            rack: String::new(),
            request_timeout: Duration::from_secs(30),
            api_timeout: Duration::from_secs(60),
            leader_timeout: Duration::from_secs(4),
            connect_timeout: Duration::from_secs(4),
            keeps_alive: true,
            reconnect_backoff: Duration::from_millis(50),
            reconnect_backoff_max: Duration::from_secs(1),
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            metadata_age_max: Duration::from_secs(300),
            allow_auto_create: false,
            read_only: false,
            route: RouteConfig::default(),
            security: SecurityConfig::default(),
            producer: ProducerConfig::default(),
            consumer: ConsumerConfig::default(),
        }
    }
}

impl ProducerConfig {
    /// Returns whether idempotence is in effect. It requires both `enable.idempotence=true` and
    /// `acks=all`.
    pub fn is_idempotent(&self) -> bool {
        self.idempotence && self.acks == Acks::All
    }

    /// Returns the effective codec, with the level from `compression.type` or else from the codec's
    /// level property.
    pub fn codec(&self) -> Codec {
        match self.compression {
            Codec::Gzip(None) => Codec::Gzip(self.gzip_level),
            Codec::Zstd(None) => Codec::Zstd(self.zstd_level),
            codec => codec,
        }
    }
}

/// The largest value of a duration property, about 49 days. Adding it to an `Instant` cannot
/// overflow.
pub(super) const DURATION_MAX: Duration = Duration::from_millis(u32::MAX as u64);

impl ClientConfig {
    /// Clamps the fields to the ranges of their properties, and resolves conflicts between them.
    pub(super) fn clamped(mut self) -> ClientConfig {
        let producer = &mut self.producer;
        let consumer = &mut self.consumer;
        // With more batches in flight than a broker remembers, a retried batch could be written
        // twice.
        producer.in_flight_max =
            producer.in_flight_max.clamp(1, crate::types::limits::PRODUCER_BATCHES_KEPT);
        consumer.queued_bytes_max = consumer.queued_bytes_max.max(1);
        // A record needs time for its delivery after it has lingered.
        producer.linger = producer.linger.map(|linger| linger.min(producer.delivery_timeout / 2));
        self.reconnect_backoff_max = self.reconnect_backoff_max.max(self.reconnect_backoff);

        let timeouts = [
            &mut self.request_timeout,
            &mut self.api_timeout,
            &mut self.leader_timeout,
            &mut self.connect_timeout,
            &mut self.metadata_age_max,
        ];
        let backoffs = [
            &mut self.reconnect_backoff,
            &mut self.reconnect_backoff_max,
            &mut self.retry_backoff,
            &mut self.retry_backoff_max,
        ];
        let producer_times = [&mut producer.delivery_timeout, &mut producer.transaction_timeout]
            .into_iter()
            .chain(&mut producer.linger);
        let group_times = [
            &mut consumer.session_timeout,
            &mut consumer.heartbeat_interval,
            &mut consumer.poll_interval_max,
        ];
        let consumer_times = [&mut consumer.auto_commit_interval, &mut consumer.fetch_wait_max];
        let times = timeouts
            .into_iter()
            .chain(backoffs)
            .chain(producer_times)
            .chain(group_times)
            .chain(consumer_times);
        for time in times {
            *time = DURATION_MAX.min(*time);
        }
        self
    }
}

impl Default for ProducerConfig {
    fn default() -> Self {
        ProducerConfig {
            acks: Acks::All,
            idempotence: true,
            compression: Codec::None,
            gzip_level: None,
            zstd_level: None,
            batch_bytes: 512 << 10,
            linger: None,
            buffer_bytes: 64 << 20,
            request_bytes_max: 100 << 20,
            in_flight_max: 5,
            delivery_timeout: Duration::from_secs(120),
            retries: u32::MAX,
            partitioner: Partitioner::Murmur2,
            adaptive: true,
            transaction_timeout: Duration::from_secs(60),
        }
    }
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            group_id: None,
            instance_id: None,
            group_protocol: GroupProtocol::Classic,
            remote_assignor: None,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            poll_interval_max: Duration::from_secs(300),
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
            offset_reset: OffsetReset::Earliest,
            auto_commit: false,
            auto_commit_interval: Duration::from_secs(5),
            fetch_bytes_min: 1,
            fetch_wait_max: Duration::from_millis(500),
            fetch_bytes_max: 16 << 20,
            partition_bytes_max: 4 << 20,
            queued_bytes_max: 32 << 20,
            isolation: Isolation::ReadCommitted,
            check_crcs: true,
        }
    }
}

impl ClientConfig {
    /// Returns the default configuration for these bootstrap servers (`host:port,host:port`).
    ///
    /// A protocol prefix on any server, as in `SASL_SSL://host:port`, also sets `security.protocol`
    /// for all of them.
    pub fn new(bootstrap_servers: &str) -> ClientConfig {
        let mut config = ClientConfig {
            bootstrap_servers: items(bootstrap_servers).map(str::to_owned).collect(),
            ..ClientConfig::default()
        };
        for (prefix, _) in items(bootstrap_servers).filter_map(|server| server.split_once("://")) {
            // Any other prefix is a listener name.
            let mut implied = SecurityConfig::default();
            implied.set_protocol(prefix.trim_start_matches("kafka+"));
            config.security.tls |= implied.tls;
            config.security.login |= implied.login;
        }
        config
    }
}

impl Codec {
    /// Parses `none`, `gzip[:level]`, `snappy`, `lz4` or `zstd[:level]`.
    pub fn parse(text: &str) -> Option<Codec> {
        let (name, level) = match text.split_once(':') {
            None => (text, None),
            Some((name, level)) => (name, Some(level.parse::<i32>().ok()?)),
        };
        match (name, level) {
            ("none", None) => Some(Codec::None),
            ("gzip", None | Some(1..=9)) => Some(Codec::Gzip(level)),
            ("snappy", None) => Some(Codec::Snappy),
            ("lz4", None) => Some(Codec::Lz4),
            ("zstd", None | Some(-131_072..=22)) => Some(Codec::Zstd(level)),
            _ => None,
        }
    }
}

impl Partitioner {
    /// Parses a value of the `partitioner` property.
    pub fn parse(text: &str) -> Option<Partitioner> {
        Some(match text {
            "murmur2" | "murmur2_random" => Partitioner::Murmur2,
            "consistent" => Partitioner::Consistent,
            "consistent_random" => Partitioner::ConsistentRandom,
            "fnv1a" | "fnv1a_random" => Partitioner::Fnv1a,
            "random" => Partitioner::Random,
            "sticky" => Partitioner::Sticky,
            "round-robin" => Partitioner::RoundRobin,
            _ => return None,
        })
    }
}

impl Assignor {
    /// Returns the assignor's name in the group protocol.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::Sticky => "sticky",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Parses an assignor's protocol name or Java class name.
    pub fn parse(text: &str) -> Option<Assignor> {
        let class = text.strip_prefix("org.apache.kafka.clients.consumer.").unwrap_or(text);
        Some(match class {
            "range" | "RangeAssignor" => Assignor::Range,
            "roundrobin" | "RoundRobinAssignor" => Assignor::RoundRobin,
            "sticky" | "StickyAssignor" => Assignor::Sticky,
            "cooperative-sticky" | "CooperativeStickyAssignor" => Assignor::CooperativeSticky,
            _ => return None,
        })
    }
}
