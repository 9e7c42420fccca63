//! What can be set about a client, and the defaults. Must never know who reads a setting.

use std::time::Duration;

use super::security::SecurityConfig;
use crate::config::items;

/// Settings of a client. Times are Kafka's milliseconds as [`Duration`]s; every default is Kafka's unless it says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientConfig {
    /// `bootstrap.servers`: `host:port` each, 9092 where no port is given.
    pub bootstrap_servers: Vec<String>,
    /// `client.id`: the name that brokers log.
    pub client_id: String,
    /// `client.rack`: leaders may name a replica in the same rack to read from (KIP-392), and the coordinator of a group is told.
    pub rack: String,
    /// `request.timeout.ms`: how long a request may wait without a sign of life from its broker.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: how long a call may take, all its tries together.
    pub api_timeout: Duration,
    /// How long a question to a partition's leader is tried while there is none, or one that is silent. Shorter than Kafka's 60 s: a
    /// person waits. `default.api.timeout.ms` sets it too. Where all brokers are far, the time for the way is added.
    pub leader_timeout: Duration,
    /// `socket.connection.setup.timeout.ms`, for the connection and the first answer over it. Shorter than Kafka's 10 s: a person waits.
    pub connect_timeout: Duration,
    /// `socket.keepalive.enable`: an idle connection is probed each minute. On, as in Java.
    pub keeps_alive: bool,
    /// `reconnect.backoff.ms`: the first wait after a failed connect.
    pub reconnect_backoff: Duration,
    /// `reconnect.backoff.max.ms`: the longest. Where the two contradict each other, the one that was set last counts.
    pub reconnect_backoff_max: Duration,
    /// `retry.backoff.ms`: the first wait before a call is tried again.
    pub retry_backoff: Duration,
    /// `retry.backoff.max.ms`: the longest.
    pub retry_backoff_max: Duration,
    /// `metadata.max.age.ms`: when metadata are asked for again though nothing failed.
    pub metadata_age_max: Duration,
    /// `allow.auto.create.topics`: whether a producer that is to write to a missing topic may make it. Nothing else makes topics. Here false.
    pub allow_auto_create: bool,
    /// How brokers are trusted, and the client by them.
    pub security: SecurityConfig,
    /// What producers read.
    pub producer: ProducerConfig,
    /// What consumers read.
    pub consumer: ConsumerConfig,
}

/// How many replicas must have a batch before it counts as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// No answer is awaited: every record counts as stored once it was sent.
    None,
    /// The leader.
    Leader,
    /// Every replica in sync.
    All,
}

impl Acks {
    /// The wire's number.
    pub fn wire(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// A codec of record batches, with its level where it has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Codec {
    /// As they are.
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

/// A way to choose partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// By the murmur2 hash of the key, as Java's producer does; records without a key stick to one partition for a batch.
    Murmur2,
    /// By the CRC-32 of the key, as librdkafka's `consistent` does; no key counts as an empty one.
    Consistent,
    /// The same, but records with an empty key or none are spread: `consistent_random`, the default of librdkafka and so of kcat.
    ConsistentRandom,
    /// By the FNV-1a hash of the key, as sarama and librdkafka's `fnv1a_random` do; records without a key are spread.
    Fnv1a,
    /// At random, whatever the key.
    Random,
    /// One partition for a batch, then another, whatever the key.
    Sticky,
}

/// Settings of producers.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerConfig {
    /// `acks`.
    pub acks: Acks,
    /// `enable.idempotence`: no batch is stored twice, and order holds through retries. See [`ProducerConfig::is_idempotent`].
    pub idempotence: bool,
    /// `compression.type`, with `:level`.
    pub compression: Codec,
    /// `compression.gzip.level`, for where that names none.
    pub gzip_level: Option<i32>,
    /// `compression.zstd.level`, likewise.
    pub zstd_level: Option<i32>,
    /// `batch.size`: bytes of records that close a batch. Here 512 KiB; less for a topic that does not take so much.
    pub batch_bytes: usize,
    /// `linger.ms`: how long an open batch waits for more records. `None`, the default here: 5 ms, and up to 100 while hundreds of partitions
    /// are written at once, but a record that comes after a pause is sent at once. At most half of `delivery_timeout` counts.
    pub linger: Option<Duration>,
    /// `buffer.memory`: bytes of records that wait to be stored. Here 64 MiB.
    pub buffer_bytes: usize,
    /// `max.request.size`: the largest record. Here 100 MiB: the broker's own limit decides.
    pub request_bytes_max: usize,
    /// `max.in.flight.requests.per.connection`: 1 to 5.
    pub in_flight_max: usize,
    /// `delivery.timeout.ms`: from handing in a record to its outcome, counted anew whenever records before it are stored.
    pub delivery_timeout: Duration,
    /// `retries`: how often a batch is tried again.
    pub retries: u32,
    /// `partitioner`: for records without a partition.
    pub partitioner: Partitioner,
    /// `partitioner.adaptive.partitioning.enable`: records that stick to a partition for a batch go less to those whose batches wait (KIP-794).
    pub adaptive: bool,
    /// `transaction.timeout.ms`: how long a transaction may be open before the coordinator aborts it.
    pub transaction_timeout: Duration,
}

/// What happens at a position that is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// Read from the start of the log.
    Earliest,
    /// Read what comes from now on.
    Latest,
    /// Read what is at most that old (`by_duration:PT…`).
    ByDuration(Duration),
    /// Tell the caller.
    None,
}

/// Which records are seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// All, also those of open and aborted transactions.
    ReadUncommitted,
    /// Those outside transactions and of committed ones, up to the first open one.
    ReadCommitted,
}

impl Isolation {
    /// The wire's number.
    pub fn wire(self) -> i8 {
        match self {
            Isolation::ReadUncommitted => 0,
            Isolation::ReadCommitted => 1,
        }
    }
}

/// How the members of a group share partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// `range`: per topic, consecutive partitions.
    Range,
    /// `roundrobin`: all partitions in turn.
    RoundRobin,
    /// `sticky`: balanced, and as before where it can be.
    Sticky,
    /// `cooperative-sticky`: the same, and members keep reading while partitions move (KIP-429).
    CooperativeSticky,
}

/// How a member and its group's coordinator talk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Members join and sync, and one of them shares partitions out.
    Classic,
    /// The coordinator shares partitions out, and members follow one by one (KIP-848).
    Consumer,
}

/// Settings of consumers.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerConfig {
    /// `group.id`.
    pub group_id: Option<String>,
    /// `group.instance.id`: a static member (KIP-345).
    pub instance_id: Option<String>,
    /// `group.protocol`.
    pub group_protocol: GroupProtocol,
    /// `group.remote.assignor`: who of the coordinator's assignors shares partitions out, with [`GroupProtocol::Consumer`]; `None`
    /// leaves that to the coordinator.
    pub remote_assignor: Option<String>,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`: also how long a rebalance waits for this member.
    pub poll_interval_max: Duration,
    /// `partition.assignment.strategy`, the preferred one first.
    pub assignors: Vec<Assignor>,
    /// `auto.offset.reset`. Here earliest.
    pub offset_reset: OffsetReset,
    /// `enable.auto.commit`: for whoever reads, who alone knows what is done; a [`Consumer`](super::Consumer) commits nothing by itself. Here
    /// false.
    pub auto_commit: bool,
    /// `auto.commit.interval.ms`: how often, with `enable.auto.commit`.
    pub auto_commit_interval: Duration,
    /// `fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `fetch.max.bytes`. Here 16 MiB.
    pub fetch_bytes_max: i32,
    /// `max.partition.fetch.bytes`. Here 4 MiB.
    pub partition_bytes_max: i32,
    /// `queued.max.messages.kbytes` (librdkafka): fetched bytes that wait for the caller. Here 32 MiB.
    pub queued_bytes_max: usize,
    /// `isolation.level`. Here read_committed.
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
            security: SecurityConfig::default(),
            producer: ProducerConfig::default(),
            consumer: ConsumerConfig::default(),
        }
    }
}

impl ProducerConfig {
    /// Whether idempotence is in force: acks other than all turn it off, as with Kafka's producer where it was not asked for.
    pub fn is_idempotent(&self) -> bool {
        self.idempotence && self.acks == Acks::All
    }

    /// The codec with its level, whichever property has said that.
    pub fn codec(&self) -> Codec {
        match self.compression {
            Codec::Gzip(None) => Codec::Gzip(self.gzip_level),
            Codec::Zstd(None) => Codec::Zstd(self.zstd_level),
            codec => codec,
        }
    }
}

/// The longest time that a property takes, some 49 days. A clock can count that far.
pub(super) const DURATION_MAX: Duration = Duration::from_millis(u32::MAX as u64);

impl ClientConfig {
    /// With what was put into its fields brought within the ranges of their properties, and made to agree.
    pub(super) fn bounded(mut self) -> ClientConfig {
        let (producer, consumer) = (&mut self.producer, &mut self.consumer);
        // With more under way than brokers remember, a batch that is sent again could be stored twice.
        producer.in_flight_max = producer.in_flight_max.clamp(1, crate::types::limits::PRODUCER_BATCHES_KEPT);
        consumer.queued_bytes_max = consumer.queued_bytes_max.max(1);
        // A record that lingers must have time left to be stored.
        producer.linger = producer.linger.map(|linger| linger.min(producer.delivery_timeout / 2));
        self.reconnect_backoff_max = self.reconnect_backoff_max.max(self.reconnect_backoff);
        let waits = [
            &mut self.request_timeout,
            &mut self.api_timeout,
            &mut self.leader_timeout,
            &mut self.connect_timeout,
            &mut self.metadata_age_max,
        ];
        let rests = [&mut self.reconnect_backoff, &mut self.reconnect_backoff_max, &mut self.retry_backoff, &mut self.retry_backoff_max];
        let writing = [&mut producer.delivery_timeout, &mut producer.transaction_timeout].into_iter().chain(&mut producer.linger);
        let member = [&mut consumer.session_timeout, &mut consumer.heartbeat_interval, &mut consumer.poll_interval_max];
        let reading = [&mut consumer.auto_commit_interval, &mut consumer.fetch_wait_max];
        waits.into_iter().chain(rests).chain(writing).chain(member).chain(reading).for_each(|time| *time = DURATION_MAX.min(*time));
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
    /// A client of these servers (`host:port,host:port`). One that is written as services show it, `SASL_SSL://host:port`, says
    /// `security.protocol` too: nothing is sent in clear to whom somebody has named as secure.
    pub fn new(bootstrap_servers: &str) -> ClientConfig {
        let mut config =
            ClientConfig { bootstrap_servers: items(bootstrap_servers).map(str::to_owned).collect(), ..ClientConfig::default() };
        for (word, _) in items(bootstrap_servers).filter_map(|server| server.split_once("://")) {
            // Other words before a server are names of listeners.
            let mut said = SecurityConfig::default();
            said.set_protocol(word.trim_start_matches("kafka+"));
            config.security.tls |= said.tls;
            config.security.login |= said.login;
        }
        config
    }
}

impl Codec {
    /// `none`, `gzip[:level]`, `snappy`, `lz4`, `zstd[:level]`.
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
    /// By name.
    pub fn parse(text: &str) -> Option<Partitioner> {
        Some(match text {
            "murmur2" | "murmur2_random" => Partitioner::Murmur2,
            "consistent" => Partitioner::Consistent,
            "consistent_random" => Partitioner::ConsistentRandom,
            "fnv1a" | "fnv1a_random" => Partitioner::Fnv1a,
            "random" => Partitioner::Random,
            "sticky" => Partitioner::Sticky,
            _ => return None,
        })
    }
}

impl Assignor {
    /// The name that members of a group compare.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::Sticky => "sticky",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// By that name, or by the class name that Java clients use.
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
