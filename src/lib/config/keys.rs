//! The table of config keys, with each key's type, default, valid values and description.
//!
//! Names, types, defaults and limits follow Kafka 4.4.

use super::value::Kind::{self, Boolean, Class, Double, Int, List, Long, Password, Short, Text};
use super::value::Rule;
use crate::types::limits;

/// The kind of resource that a config applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// A topic.
    Topic,
    /// A broker. A dynamic config can also be set as a cluster-wide default.
    Broker,
    /// A group.
    Group,
}

/// One configuration key.
#[derive(Debug)]
pub struct Key {
    /// The resource type. Two scopes may have keys with the same name.
    pub scope: Scope,
    /// Kafka's name.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// The default value. `None` is null.
    pub default: Option<&'static str>,
    /// Which values are allowed.
    pub rule: Rule,
    /// Whether it can be changed while a node runs.
    pub dynamic: bool,
    /// The broker keys that supply the default of a topic or group key, in order of precedence.
    pub synonyms: &'static [Synonym],
    /// The description that users see.
    pub doc: &'static str,
}

/// A broker key from which another key takes its default.
#[derive(Debug)]
pub struct Synonym {
    /// The broker key.
    pub name: &'static str,
    /// The multiplier that converts its unit to that of the other key, such as 60,000 from minutes
    /// to milliseconds.
    pub factor: i64,
}

impl Key {
    /// Returns whether the value is a secret that responses must not include.
    pub fn is_sensitive(&self) -> bool {
        self.kind == Password
    }
}

/// Looks up a key by scope and name.
pub fn key(scope: Scope, name: &str) -> Option<&'static Key> {
    keys(scope).find(|key| key.name == name)
}

/// All keys of a scope, in the order of the table.
pub fn keys(scope: Scope) -> impl Iterator<Item = &'static Key> {
    KEYS.iter().filter(move |key| key.scope == scope)
}

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const NEVER: &str = "9223372036854775807";

macro_rules! table {
    ($($scope:ident $name:literal $kind:ident = $default:tt, $rule:expr, $access:ident $(< $synonym:literal $(* $factor:ident)?)*; $doc:tt)*) => {
        &[$(Key {
            scope: Scope::$scope,
            name: $name,
            kind: $kind,
            default: table!(@default $default),
            rule: $rule,
            dynamic: table!(@dynamic $access),
            synonyms: &[$(Synonym { name: $synonym, factor: table!(@factor $($factor)?) }),*],
            doc: $doc,
        }),*]
    };
    (@default null) => { None };
    (@default $default:tt) => { Some($default) };
    (@dynamic live) => { true };
    (@dynamic fixed) => { false };
    (@factor) => { 1 };
    (@factor $factor:ident) => { $factor };
}

/// Kafka's name for "consumers read from a replica in their own rack" (KIP-392).
pub(super) const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The only supported principal builder. Ignoring another one would leave ACLs that name principals
/// which never occur.
const PRINCIPAL_BUILDER: &str =
    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";

const ASSIGNORS: Rule = Rule::Each(&[
    "uniform",
    "range",
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
]);
const CODECS: Rule = Rule::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]);
const POLICIES: Rule = Rule::Each(&["compact", "delete"]);
const STAMPS: Rule = Rule::OneOf(&["CreateTime", "LogAppendTime"]);
const ANY: Rule = Rule::Any;
const FROM_0: Rule = Rule::AtLeast(0);
const FROM_1: Rule = Rule::AtLeast(1);
/// The partition counts that a new topic can have.
const PARTITIONS: Rule = Rule::Between(1, limits::PARTITIONS_PER_REQUEST_MAX as i64);
const FROM_NONE: Rule = Rule::AtLeast(-1);
const FROM_OTHER: Rule = Rule::AtLeast(-2);

/// All keys that klog knows, starting with the topic keys.
#[rustfmt::skip]
pub static KEYS: &[Key] = table! {
    Topic "cleanup.policy" List = "delete", POLICIES, live < "log.cleanup.policy"; "Cleanup \
         policy for old segments: 'delete' removes them by age and size, and 'compact' keeps the \
         latest record for each key. Both or neither may be set."
    Topic "compression.gzip.level" Int = "-1", Rule::Level { from: 1, to: 9, or: Some(-1) }, live < "compression.gzip.level"; "Compression level if compression.type is gzip; -1 uses the library's default."
    Topic "compression.lz4.level" Int = "9", Rule::Between(1, 17), live < "compression.lz4.level"; "Compression \
         level if compression.type is lz4. Ignored. klog always uses the fastest level."
    Topic "compression.type" Text = "producer", CODECS, live < "compression.type"; "Compression codec for stored batches; 'producer' keeps the codec that the producer used."
    Topic "compression.zstd.level" Int = "3", Rule::Between(-131_072, 22), live < "compression.zstd.level"; "Compression level if compression.type is zstd."
    Topic "delete.retention.ms" Long = "86400000", FROM_0, live < "log.cleaner.delete.retention.ms"; "How long a compacted topic retains tombstones, in milliseconds."
    Topic "errors.deadletterqueue.group.enable" Boolean = "false", ANY, live; "Whether share groups may use the topic as their dead-letter topic."
    Topic "file.delete.delay.ms" Long = "60000", FROM_0, live < "log.segment.delete.delay.ms"; "Delay \
         before a deleted segment's files are removed, in milliseconds. Ignored. klog removes \
         files immediately."
    Topic "flush.messages" Long = NEVER, FROM_1, live < "log.flush.interval.messages"; "Number of \
         records after which the log's own files are fsynced before the response, whatever acks \
         and write.caching are."
    Topic "flush.ms" Long = NEVER, FROM_0, live < "log.flush.interval.ms" < "log.flush.scheduler.interval.ms"; "Maximum time before an appended record is fsynced, in milliseconds."
    Topic "follower.replication.throttled.replicas" List = "", Rule::Throttled, live; "Followers \
         that follower.replication.throttled.rate limits until they join the ISR: \
         partition:broker pairs, or '*' for all."
    Topic "index.interval.bytes" Int = "4096", FROM_0, live < "log.index.interval.bytes"; "Bytes of log between two offset index entries."
    Topic "leader.replication.throttled.replicas" List = "", Rule::Throttled, live; "Leaders that \
         leader.replication.throttled.rate limits when they serve followers outside the ISR: \
         partition:broker pairs, or '*' for all."
    Topic "local.retention.bytes" Long = "-2", FROM_OTHER, live < "log.local.retention.bytes"; "Bytes \
         of a tiered topic to retain locally; -2 uses retention.bytes. Ignored. klog does not \
         support tiered storage."
    Topic "local.retention.ms" Long = "-2", FROM_OTHER, live < "log.local.retention.ms"; "How \
         long a tiered topic retains data locally, in milliseconds; -2 uses retention.ms. \
         Ignored. klog does not support tiered storage."
    Topic "max.compaction.lag.ms" Long = NEVER, FROM_1, live < "log.cleaner.max.compaction.lag.ms"; "Maximum time before a record becomes eligible for compaction, in milliseconds."
    Topic "max.decompressed.message.bytes" Int = "2147483639", Rule::Between(1, 2_147_483_639), live; "Maximum \
         size of a record after decompression, in bytes. Ignored. klog limits a decompressed \
         batch to 100 MiB."
    Topic "max.message.bytes" Int = "1048588", FROM_0, live < "message.max.bytes"; "Maximum size of a record batch after compression, in bytes."
    Topic "message.timestamp.after.max.ms" Long = "3600000", FROM_0, live < "log.message.timestamp.after.max.ms"; "How far a record's timestamp may be ahead of the broker's clock, in milliseconds."
    Topic "message.timestamp.before.max.ms" Long = NEVER, FROM_0, live < "log.message.timestamp.before.max.ms"; "How far a record's timestamp may be behind the broker's clock, in milliseconds."
    Topic "message.timestamp.type" Text = "CreateTime", STAMPS, live < "log.message.timestamp.type"; "Whether \
         record timestamps come from the producer (CreateTime) or the broker (LogAppendTime)."
    Topic "min.cleanable.dirty.ratio" Double = "0.5", Rule::Fraction, live < "log.cleaner.min.cleanable.ratio"; "Fraction of a log that must be uncompacted before compaction runs again."
    Topic "min.compaction.lag.ms" Long = "0", FROM_0, live < "log.cleaner.min.compaction.lag.ms"; "Minimum time before a record becomes eligible for compaction, in milliseconds."
    Topic "min.insync.replicas" Int = "1", FROM_1, live < "min.insync.replicas"; "Minimum ISR size for a write with acks=all to succeed, capped at the replication factor. If it is not set at any level, it is 2 from three replicas on."
    Topic "preallocate" Boolean = "false", ANY, live < "log.preallocate"; "Whether to allocate a \
         segment's full size when it is created. Ignored. klog allocates space incrementally."
    Topic "remote.copy.lag.bytes" Long = "-1", FROM_NONE, live; "Bytes by which the upload of a \
         tiered topic may trail its log. Ignored. klog does not support tiered storage."
    Topic "remote.copy.lag.ms" Long = "0", FROM_NONE, live; "Time by which the upload of a tiered \
         topic may trail its log, in milliseconds. Ignored. klog does not support tiered storage."
    Topic "remote.log.copy.disable" Boolean = "false", ANY, live; "Whether a tiered topic stops \
         uploading segments. Ignored. klog does not support tiered storage."
    Topic "remote.log.delete.on.disable" Boolean = "false", ANY, live; "Whether remote data is \
         deleted when tiering is disabled. Ignored. klog does not support tiered storage."
    Topic "remote.storage.enable" Boolean = "false", Rule::OnlyFalse, live; "Whether the topic uses tiered storage, which klog does not support."
    Topic "retention.bytes" Long = "-1", ANY, live < "log.retention.bytes"; "Size that a \
         partition may reach before its oldest segments are deleted, in bytes; -1 means no limit."
    Topic "retention.ms" Long = "604800000", FROM_NONE, live < "log.retention.ms" < "log.retention.minutes" * MINUTE < "log.retention.hours" * HOUR; "How \
         long records are retained before their segment is deleted, in milliseconds; -1 means no \
         limit."
    Topic "segment.bytes" Int = "1073741824", Rule::AtLeast(1 << 20), live < "log.segment.bytes"; "Maximum size of a log segment, in bytes."
    Topic "segment.index.bytes" Int = "10485760", Rule::AtLeast(4), live < "log.index.size.max.bytes"; "Maximum size of a segment's offset index, in bytes."
    Topic "segment.jitter.ms" Long = "0", FROM_0, live < "log.roll.jitter.ms" < "log.roll.jitter.hours" * HOUR; "Maximum \
         jitter applied to segment.ms so that partitions do not all roll at once, in \
         milliseconds."
    Topic "segment.ms" Long = "604800000", FROM_1, live < "log.roll.ms" < "log.roll.hours" * HOUR; "Time after which a segment is rolled even if it is not full, in milliseconds."
    Topic "unclean.leader.election.enable" Boolean = "false", ANY, live < "unclean.leader.election.enable"; "Whether \
         a replica outside the ISR may become leader as a last resort. Acknowledged records can \
         be lost."
    Topic "write.caching" Boolean = "false", ANY, live < "log.write.caching"; "Whether records are \
         committed before they are on disk, as in Apache Kafka. A power loss of all replicas can \
         then lose acknowledged records. Apache Kafka has no such config."
    Broker "advertised.host.name" Text = null, ANY, fixed; "Host advertised for the first listener if advertised.listeners is not set. From Kafka 2."
    Broker "advertised.listeners" List = null, ANY, fixed; "Address advertised to clients for \
         each listener. If unset, a standalone broker advertises the address that each client \
         connected to, and a cluster node its listen address."
    Broker "advertised.port" Int = null, Rule::Between(0, 65_535), fixed; "Port advertised for the first listener if advertised.listeners is not set. From Kafka 2."
    Broker "allow.everyone.if.no.acl.found" Boolean = "false", ANY, fixed; "Whether the authorizer allows all users to access resources that have no ACL."
    Broker "authorizer.class.name" Text = "", ANY, fixed; "Authorizer that enforces ACLs. If \
         unset, all operations are allowed. klog supports \
         org.apache.kafka.metadata.authorizer.StandardAuthorizer, and treats AclAuthorizer and \
         SimpleAclAuthorizer as the same."
    Broker "auto.create.topics.enable" Boolean = "true", ANY, fixed; "Whether a missing topic is created when a client requests it."
    Broker "auto.leader.rebalance.enable" Boolean = "true", ANY, fixed; "Whether leadership returns to preferred replicas automatically."
    Broker "background.threads" Int = "10", FROM_1, live; "Number of background threads. Ignored. klog starts threads on demand."
    Broker "broker.heartbeat.interval.ms" Int = "2000", ANY, fixed; "Interval between broker \
         heartbeats to the controller, in milliseconds. klog sends at least three per \
         broker.session.timeout.ms."
    Broker "broker.id" Int = "-1", ANY, fixed; "Older name for node.id."
    Broker "broker.rack" Text = null, ANY, fixed; "Rack of the broker, used for replica placement and follower fetching."
    Broker "broker.session.timeout.ms" Int = "9000", Rule::AtLeast(100), fixed; "Time without a heartbeat after which the controller fences a broker, in milliseconds."
    Broker "cluster.id" Text = null, ANY, fixed; "Cluster ID reported to clients instead of the \
         generated one. Set the same value on every node."
    Broker "compression.gzip.level" Int = "-1", Rule::Level { from: 1, to: 9, or: Some(-1) }, live; "Default for the topic config compression.gzip.level."
    Broker "compression.lz4.level" Int = "9", Rule::Between(1, 17), live; "Default for the topic \
         config compression.lz4.level. Ignored. klog always uses the fastest level."
    Broker "compression.type" Text = "producer", CODECS, live; "Default for the topic config compression.type."
    Broker "compression.zstd.level" Int = "3", Rule::Between(-131_072, 22), live; "Default for the topic config compression.zstd.level."
    Broker "connection.failed.authentication.delay.ms" Int = "100", FROM_0, fixed; "Delay before \
         a failed SASL authentication is reported, in milliseconds. An unauthenticated connection \
         is closed after 60 seconds regardless."
    Broker "connections.max.idle.ms" Long = "600000", ANY, fixed; "Time after which an idle \
         connection is closed, in milliseconds; a negative value means never."
    Broker "connections.max.reauth.ms" Long = "0", ANY, fixed; "Lifetime of a SASL session, in \
         milliseconds; 0 means no limit. A client that does not re-authenticate in time is \
         disconnected at its next request (KIP-368)."
    Broker "controlled.shutdown.enable" Boolean = "true", ANY, fixed; "Whether a broker transfers leadership before it stops. Ignored. klog always transfers leadership."
    Broker "controller.listener.names" List = null, ANY, fixed; "Listeners that are not for \
         clients. The first carries traffic between nodes. A standalone broker opens none of \
         them."
    Broker "controller.quorum.bootstrap.servers" List = "", ANY, fixed; "Controller addresses. \
         klog also needs their IDs in controller.quorum.voters, unless this lists only the node \
         itself."
    Broker "controller.quorum.election.timeout.ms" Int = "1000", FROM_1, fixed; "Time without \
         contact with the controller before a voter starts an election, in milliseconds. The \
         actual wait is up to twice as long, and grows after repeated elections."
    Broker "controller.quorum.fetch.timeout.ms" Int = "2000", FROM_0, fixed; "Maximum time that a \
         voter goes without a response from the controller, in milliseconds. Ignored. klog uses \
         controller.quorum.election.timeout.ms."
    Broker "controller.quorum.voters" List = "", ANY, fixed; "Voters of the controller quorum, each as ID@HOST:PORT."
    Broker "controller.socket.timeout.ms" Int = "30000", ANY, fixed; "Timeout for requests from \
         the controller to brokers, in milliseconds. Ignored. klog has its own timeout for each \
         request type."
    Broker "cordoned.log.dirs" List = "", ANY, live; "Set to * or to the data directory to place \
         no new replicas on this broker. It cannot be a cluster-wide default."
    Broker "default.replication.factor" Int = "1", FROM_1, fixed; "Replication factor for topics created without one. If it is not set, they get three replicas, or one per broker in a smaller cluster."
    Broker "delegation.token.secret.key" Password = null, ANY, fixed; "Secret key for delegation tokens. Ignored. klog does not support delegation tokens."
    Broker "delete.topic.enable" Boolean = "true", ANY, fixed; "Whether topics can be deleted."
    Broker "errors.deadletterqueue.auto.create.topics.enable" Boolean = "false", ANY, live; "Whether a share group's dead-letter topic is created if it is missing."
    Broker "errors.deadletterqueue.topic.name.prefix" Text = "dlq.", ANY, live; "Required prefix of the names of dead-letter topics; empty allows any name."
    Broker "fetch.max.bytes" Int = "57671680", Rule::AtLeast(1024), fixed; "Maximum size of a fetch response, in bytes. klog caps it at 512 MiB."
    Broker "follower.replication.throttled.rate" Long = NEVER, FROM_0, live; "Maximum total fetch \
         rate of this broker's out-of-sync followers, in bytes per second. Applies to those in \
         follower.replication.throttled.replicas."
    Broker "group.consumer.assignment.interval.ms" Int = "1000", Rule::Between(0, 15_000), live; "Minimum interval between assignment updates in a KIP-848 group, in milliseconds."
    Broker "group.consumer.assignors" List = "uniform,range", ASSIGNORS, fixed; "Server-side assignors for KIP-848 groups. The first is the default."
    Broker "group.consumer.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Heartbeat interval for members of KIP-848 groups, in milliseconds."
    Broker "group.consumer.max.heartbeat.interval.ms" Int = "15000", FROM_1, fixed; "Upper limit for the group config consumer.heartbeat.interval.ms."
    Broker "group.consumer.max.session.timeout.ms" Int = "60000", FROM_1, fixed; "Upper limit for the group config consumer.session.timeout.ms."
    Broker "group.consumer.max.size" Int = "2147483647", FROM_1, fixed; "Maximum number of members in a KIP-848 group."
    Broker "group.consumer.migration.policy" Text = "bidirectional", Rule::OneOf(&["bidirectional", "downgrade", "upgrade", "disabled"]), fixed; "Directions \
         in which a group may migrate between the classic and consumer (KIP-848) protocols."
    Broker "group.consumer.min.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Lower limit for the group config consumer.heartbeat.interval.ms."
    Broker "group.consumer.min.session.timeout.ms" Int = "45000", FROM_1, fixed; "Lower limit for the group config consumer.session.timeout.ms."
    Broker "group.consumer.session.timeout.ms" Int = "45000", FROM_1, fixed; "Time without a \
         heartbeat after which a member of a KIP-848 group is removed, in milliseconds."
    Broker "group.coordinator.append.linger.ms" Int = "-1", FROM_NONE, fixed; "How long the group \
         coordinator waits to batch writes, in milliseconds. Ignored. klog writes immediately."
    Broker "group.coordinator.rebalance.protocols" List = "classic,consumer,streams", Rule::Each(&["classic", "consumer", "streams", "share"]), fixed; "Enabled \
         group protocols. klog supports 'classic' and 'share', which are always enabled, \
         'consumer' and 'streams'."
    Broker "group.initial.rebalance.delay.ms" Int = "3000", ANY, fixed; "How long a new group \
         waits for more members before its first rebalance, in milliseconds. klog sets it to 0 by \
         default."
    Broker "group.max.session.timeout.ms" Int = "1800000", ANY, fixed; "Maximum session timeout that a group member may request, in milliseconds."
    Broker "group.max.size" Int = "2147483647", FROM_1, fixed; "Maximum number of members in a classic group."
    Broker "group.min.session.timeout.ms" Int = "6000", ANY, fixed; "Minimum session timeout that a group member may request, in milliseconds."
    Broker "group.share.delivery.count.limit" Int = "5", Rule::Between(2, 25), fixed; "Default for the group config share.delivery.count.limit."
    Broker "group.share.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Default for the group config share.heartbeat.interval.ms."
    Broker "group.share.max.delivery.count.limit" Int = "10", Rule::Between(2, 25), fixed; "Upper limit for the group config share.delivery.count.limit."
    Broker "group.share.max.heartbeat.interval.ms" Int = "15000", FROM_1, fixed; "Upper limit for the group config share.heartbeat.interval.ms."
    Broker "group.share.max.partition.max.record.locks" Int = "4000", Rule::Between(100, 10_000), fixed; "Upper limit for the group config share.partition.max.record.locks."
    Broker "group.share.max.record.lock.duration.ms" Int = "60000", Rule::Between(1_000, 3_600_000), fixed; "Upper limit for the group config share.record.lock.duration.ms."
    Broker "group.share.max.session.timeout.ms" Int = "60000", FROM_1, fixed; "Upper limit for the group config share.session.timeout.ms."
    Broker "group.share.max.share.sessions" Int = "2000", FROM_1, fixed; "Maximum number of share sessions per broker."
    Broker "group.share.max.size" Int = "200", Rule::Between(1, 1_000), fixed; "Maximum number of members in a share group."
    Broker "group.share.min.delivery.count.limit" Int = "2", Rule::Between(2, 25), fixed; "Lower limit for the group config share.delivery.count.limit."
    Broker "group.share.min.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Lower limit for the group config share.heartbeat.interval.ms."
    Broker "group.share.min.partition.max.record.locks" Int = "100", Rule::Between(100, 10_000), fixed; "Lower limit for the group config share.partition.max.record.locks."
    Broker "group.share.min.record.lock.duration.ms" Int = "15000", Rule::Between(1_000, 3_600_000), fixed; "Lower limit for the group config share.record.lock.duration.ms."
    Broker "group.share.min.session.timeout.ms" Int = "45000", FROM_1, fixed; "Lower limit for the group config share.session.timeout.ms."
    Broker "group.share.partition.max.record.locks" Int = "2000", Rule::Between(100, 10_000), fixed; "Default for the group config share.partition.max.record.locks."
    Broker "group.share.record.lock.duration.ms" Int = "30000", Rule::Between(1_000, 3_600_000), fixed; "Default for the group config share.record.lock.duration.ms."
    Broker "group.share.session.timeout.ms" Int = "45000", FROM_1, fixed; "Default for the group config share.session.timeout.ms."
    Broker "group.streams.acceptable.recovery.lag" Long = "10000", FROM_0, fixed; "Default for the group config streams.acceptable.recovery.lag."
    Broker "group.streams.assignment.interval.ms" Int = "1000", Rule::Between(0, 15_000), live; "Default for the group config streams.assignment.interval.ms."
    Broker "group.streams.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Default for the group config streams.heartbeat.interval.ms."
    Broker "group.streams.initial.rebalance.delay.ms" Int = "3000", FROM_0, fixed; "Default for the group config streams.initial.rebalance.delay.ms."
    Broker "group.streams.max.heartbeat.interval.ms" Int = "15000", FROM_1, fixed; "Upper limit for the group config streams.heartbeat.interval.ms."
    Broker "group.streams.max.session.timeout.ms" Int = "60000", FROM_1, fixed; "Upper limit for the group config streams.session.timeout.ms."
    Broker "group.streams.max.size" Int = "2147483647", FROM_1, fixed; "Maximum number of members in a streams group."
    Broker "group.streams.max.standby.replicas" Int = "2", FROM_0, fixed; "Upper limit for the group config streams.num.standby.replicas."
    Broker "group.streams.max.warmup.replicas" Int = "20", FROM_0, fixed; "Upper limit for the group config streams.num.warmup.replicas."
    Broker "group.streams.min.heartbeat.interval.ms" Int = "5000", FROM_1, fixed; "Lower limit for the group config streams.heartbeat.interval.ms."
    Broker "group.streams.min.session.timeout.ms" Int = "45000", FROM_1, fixed; "Lower limit for the group config streams.session.timeout.ms."
    Broker "group.streams.min.task.offset.interval.ms" Int = "15000", FROM_1, fixed; "Lower limit for the group config streams.task.offset.interval.ms."
    Broker "group.streams.num.standby.replicas" Int = "0", FROM_0, fixed; "Default for the group config streams.num.standby.replicas."
    Broker "group.streams.num.warmup.replicas" Int = "2", FROM_0, fixed; "Default for the group config streams.num.warmup.replicas."
    Broker "group.streams.rack.aware.assignment.tags" List = "", ANY, fixed; "Default for the group config streams.rack.aware.assignment.tags."
    Broker "group.streams.session.timeout.ms" Int = "45000", FROM_1, fixed; "Default for the group config streams.session.timeout.ms."
    Broker "group.streams.task.offset.interval.ms" Int = "60000", FROM_1, fixed; "Default for the group config streams.task.offset.interval.ms."
    Broker "host.name" Text = null, ANY, fixed; "Host to listen on if listeners is not set. From Kafka 2."
    Broker "inter.broker.listener.name" Text = null, ANY, fixed; "Listener for traffic between \
         brokers. klog uses its own internal listener instead, with the TLS configs of this one."
    Broker "inter.broker.tls.mode" Text = "disabled", Rule::OneOf(&["disabled", "accept", "connect", "require"]), fixed; "TLS \
         between nodes: accept also allows incoming TLS, connect also uses it for outgoing \
         connections, and require also rejects plaintext. Adjacent modes interoperate. Not a \
         Kafka config."
    Broker "leader.imbalance.check.interval.seconds" Long = "300", FROM_1, fixed; "Interval between checks for partitions not led by their preferred replica, in seconds."
    Broker "leader.replication.throttled.rate" Long = NEVER, FROM_0, live; "Maximum total rate at \
         which this broker serves out-of-sync followers, in bytes per second. Applies to the \
         leaders in leader.replication.throttled.replicas."
    Broker "listener.security.protocol.map" Text = "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", ANY, fixed; "Security \
         protocol of each listener, as NAME:PROTOCOL pairs. A listener named after a protocol \
         uses that protocol by default."
    Broker "listeners" List = "PLAINTEXT://:9092", ANY, fixed; "Addresses to listen on, each as \
         NAME://HOST:PORT. To set an ssl config or sasl.enabled.mechanisms for one listener, \
         prefix it with 'listener.name.NAME.'."
    Broker "log.cleaner.backoff.ms" Long = "15000", FROM_0, live; "How long the log cleaner waits when there is nothing to compact, in milliseconds."
    Broker "log.cleaner.dedupe.buffer.size" Long = "134217728", ANY, live; "Memory for the key \
         map of one compaction, in bytes; each key takes 40 to 90 bytes. In a container with less \
         than 1 GiB of memory, defaults to one eighth of that memory."
    Broker "log.cleaner.delete.retention.ms" Long = "86400000", FROM_0, live; "Default for the topic config delete.retention.ms."
    Broker "log.cleaner.enable" Boolean = "true", ANY, fixed; "Whether log compaction runs."
    Broker "log.cleaner.io.buffer.size" Int = "524288", FROM_0, live; "Read buffer size of the log cleaner, in bytes. Ignored. klog chooses its own buffer size."
    Broker "log.cleaner.io.max.bytes.per.second" Double = "1.7976931348623157E308", ANY, live; "I/O \
         limit of the log cleaner, in bytes per second. Ignored. klog does not throttle \
         compaction."
    Broker "log.cleaner.max.compaction.lag.ms" Long = NEVER, FROM_1, live; "Default for the topic config max.compaction.lag.ms."
    Broker "log.cleaner.min.cleanable.ratio" Double = "0.5", Rule::Fraction, live; "Default for the topic config min.cleanable.dirty.ratio."
    Broker "log.cleaner.min.compaction.lag.ms" Long = "0", FROM_0, live; "Default for the topic config min.compaction.lag.ms."
    Broker "log.cleaner.threads" Int = "1", FROM_0, live; "Number of log cleaner threads. Ignored. klog uses one thread."
    Broker "log.cleanup.policy" List = "delete", POLICIES, live; "Default for the topic config cleanup.policy."
    Broker "log.dir" List = "/tmp/kafka-logs", ANY, fixed; "Data directory, if log.dirs is not set. If neither is set, 'klog serve' uses ./klog-data."
    Broker "log.dirs" List = null, ANY, fixed; "Data directory. klog supports only one."
    Broker "log.flush.interval.messages" Long = NEVER, FROM_1, live; "Default for the topic config flush.messages."
    Broker "log.flush.interval.ms" Long = null, ANY, live; "Default for the topic config flush.ms."
    Broker "log.flush.offset.checkpoint.interval.ms" Int = "60000", FROM_0, fixed; "Interval between recovery point checkpoints, in milliseconds."
    Broker "log.flush.scheduler.interval.ms" Long = NEVER, ANY, fixed; "Default for the topic \
         config flush.ms if log.flush.interval.ms is not set. klog checks once per second for \
         logs to fsync."
    Broker "log.flush.start.offset.checkpoint.interval.ms" Int = "60000", FROM_0, fixed; "Interval \
         between log start offset checkpoints, in milliseconds. Ignored. klog writes start offsets \
         with the high watermarks, and before it responds to DeleteRecords."
    Broker "log.index.interval.bytes" Int = "4096", FROM_0, live; "Default for the topic config index.interval.bytes."
    Broker "log.index.size.max.bytes" Int = "10485760", Rule::AtLeast(4), live; "Default for the topic config segment.index.bytes."
    Broker "log.initial.task.delay.ms" Long = "300000", FROM_0, fixed; "Maximum delay from \
         startup to the first retention check, in milliseconds. Apache Kafka's default is 30000."
    Broker "log.local.retention.bytes" Long = "-2", FROM_OTHER, live; "Default for the topic \
         config local.retention.bytes. Ignored. klog does not support tiered storage."
    Broker "log.local.retention.ms" Long = "-2", FROM_OTHER, live; "Default for the topic config \
         local.retention.ms. Ignored. klog does not support tiered storage."
    Broker "log.message.timestamp.after.max.ms" Long = "3600000", FROM_0, live; "Default for the topic config message.timestamp.after.max.ms."
    Broker "log.message.timestamp.before.max.ms" Long = NEVER, FROM_0, live; "Default for the topic config message.timestamp.before.max.ms."
    Broker "log.message.timestamp.type" Text = "CreateTime", STAMPS, live; "Default for the topic config message.timestamp.type."
    Broker "log.preallocate" Boolean = "false", ANY, live; "Default for the topic config preallocate. Ignored. klog allocates space incrementally."
    Broker "log.retention.bytes" Long = "-1", ANY, live; "Default for the topic config retention.bytes."
    Broker "log.retention.check.interval.ms" Long = "300000", FROM_1, fixed; "Interval between retention checks, in milliseconds."
    Broker "log.retention.hours" Int = "168", Rule::NotZero, fixed; "Default for the topic config \
         retention.ms, in hours. Used if neither log.retention.ms nor log.retention.minutes is \
         set."
    Broker "log.retention.minutes" Int = null, Rule::NotZero, fixed; "Default for the topic \
         config retention.ms, in minutes. Used if log.retention.ms is not set."
    Broker "log.retention.ms" Long = null, Rule::NotZero, live; "Default for the topic config retention.ms; -1 means no limit."
    Broker "log.roll.hours" Int = "168", FROM_1, fixed; "Default for the topic config segment.ms, in hours. Used if log.roll.ms is not set."
    Broker "log.roll.jitter.hours" Int = "0", FROM_0, fixed; "Default for the topic config \
         segment.jitter.ms, in hours. Used if log.roll.jitter.ms is not set."
    Broker "log.roll.jitter.ms" Long = null, ANY, live; "Default for the topic config segment.jitter.ms."
    Broker "log.roll.ms" Long = null, FROM_1, live; "Default for the topic config segment.ms."
    Broker "log.scrub.bytes.per.second" Long = "8388608", FROM_0, live; "Rate at which the broker \
         reads its logs in the background to find damage, in bytes per second; 0 disables this. \
         Apache Kafka has no such config."
    Broker "log.segment.bytes" Int = "1073741824", Rule::AtLeast(1 << 20), live; "Default for the topic config segment.bytes."
    Broker "log.segment.delete.delay.ms" Long = "60000", FROM_0, live; "Default for the topic \
         config file.delete.delay.ms. Ignored. klog removes files immediately."
    Broker "log.write.caching" Boolean = "false", ANY, live; "Default for the topic config \
         write.caching. Apache Kafka has no such config."
    Broker "max.connection.creation.rate" Int = "2147483647", FROM_1, live; "Maximum number of new connections per second. Further connections are delayed."
    Broker "max.connections" Int = "2147483647", FROM_1, live; "Maximum number of client connections."
    Broker "max.connections.per.ip" Int = "2147483647", FROM_0, live; "Maximum number of connections from one IP address."
    Broker "max.connections.per.ip.overrides" Text = "", Rule::AddressCounts, live; "Overrides of max.connections.per.ip, as address:count pairs."
    Broker "max.incremental.fetch.session.cache.slots" Int = "1000", FROM_0, fixed; "Maximum number of incremental fetch sessions."
    Broker "max.request.partition.size.limit" Int = "2000", FROM_1, fixed; "Maximum number of partitions in a DescribeTopicPartitions response."
    Broker "message.max.bytes" Int = "1048588", FROM_0, live; "Default for the topic config max.message.bytes."
    Broker "metadata.log.max.record.bytes.between.snapshots" Long = "20971520", FROM_1, fixed; "Bytes of metadata log after which a snapshot replaces it."
    Broker "metric.reporters" List = "org.apache.kafka.common.metrics.JmxReporter", ANY, live; "Metrics reporter classes. Ignored. klog serves Prometheus metrics itself."
    Broker "min.insync.replicas" Int = "1", FROM_1, live; "Default for the topic config \
         min.insync.replicas. If it is not set, that is 2 from three replicas on. If brokers start with different values, leader elections use the \
         lowest among a partition's replicas."
    Broker "node.id" Int = null, FROM_0, fixed; "ID of this node in the cluster."
    Broker "num.io.threads" Int = "8", FROM_1, live; "Number of request handler threads. Ignored. klog uses one thread per core, up to 16."
    Broker "num.network.threads" Int = "3", FROM_1, live; "Number of network threads. Ignored. klog uses one thread per core, up to 16."
    Broker "num.partitions" Int = "1", FROM_1, fixed; "Partition count for topics created without one."
    Broker "num.recovery.threads.per.data.dir" Int = "2", FROM_1, live; "Number of threads that \
         load logs at startup. Ignored. klog uses one thread per core, up to 16."
    Broker "num.replica.fetchers" Int = "1", ANY, live; "Number of replica fetchers per leader. \
         Ignored. klog fetches all partitions from a leader over one connection."
    Broker "offset.metadata.max.bytes" Int = "4096", ANY, fixed; "Maximum length of the metadata stored with a committed offset."
    Broker "offsets.commit.timeout.ms" Int = "5000", FROM_1, fixed; "Timeout for replicating an offset commit, in milliseconds."
    Broker "offsets.load.buffer.size" Int = "5242880", FROM_1, fixed; "Buffer size for loading \
         committed offsets, in bytes. Ignored. klog chooses its own buffer size."
    Broker "offsets.retention.check.interval.ms" Long = "600000", FROM_1, fixed; "Interval between checks for expired committed offsets, in milliseconds."
    Broker "offsets.retention.minutes" Int = "10080", FROM_1, fixed; "How long the committed offsets of an empty group are retained, in minutes."
    Broker "offsets.topic.compression.codec" Int = "0", ANY, fixed; "Compression codec of __consumer_offsets. Ignored. klog does not compress committed offsets."
    Broker "offsets.topic.num.partitions" Int = "50", PARTITIONS, fixed; "Partition count of __consumer_offsets."
    Broker "offsets.topic.replication.factor" Short = "3", FROM_1, fixed; "Replication factor of __consumer_offsets, capped at the number of brokers."
    Broker "offsets.topic.segment.bytes" Int = "104857600", FROM_1, fixed; "Segment size of __consumer_offsets, in bytes."
    Broker "port" Int = null, Rule::Between(0, 65_535), fixed; "Port to listen on if listeners is not set. From Kafka 2."
    Broker "principal.builder.class" Class = PRINCIPAL_BUILDER, Rule::OneOf(&[PRINCIPAL_BUILDER]), fixed; "Class that derives the principal of a connection. klog supports only the default."
    Broker "process.roles" List = "", ANY, fixed; "KRaft roles of the node. Every klog node has both the broker and controller roles."
    Broker "producer.id.expiration.check.interval.ms" Int = "600000", FROM_1, fixed; "Interval \
         between checks for expired producer IDs, in milliseconds. Ignored. klog checks at least \
         144 times per producer.id.expiration.ms."
    Broker "producer.id.expiration.ms" Int = "86400000", FROM_1, live; "Time after which the state of an idle producer expires, in milliseconds."
    Broker "queued.max.request.bytes" Long = "-1", ANY, fixed; "Maximum total size of client \
         requests being received before further ones wait, in bytes; -1 means no limit. klog \
         never delays requests up to 16 KiB. If unset, the limit is one eighth of the memory of \
         the machine or container."
    Broker "queued.max.requests" Int = "500", FROM_1, fixed; "Maximum number of queued requests. \
         Ignored. klog reads a request only when it can handle it."
    Broker "quota.window.num" Int = "11", FROM_1, fixed; "Number of sample windows over which quotas are measured."
    Broker "quota.window.size.seconds" Int = "1", FROM_1, fixed; "Length of a quota sample window, in seconds."
    Broker "remote.log.storage.system.enable" Boolean = "false", Rule::OnlyFalse, fixed; "Whether to enable tiered storage, which klog does not support."
    Broker "replica.alter.log.dirs.io.max.bytes.per.second" Long = NEVER, FROM_0, live; "Rate \
         limit for moving replicas between data directories, in bytes per second. Ignored. klog \
         has one data directory."
    Broker "replica.fetch.backoff.ms" Int = "1000", FROM_0, fixed; "Maximum backoff after a failed replica fetch, in milliseconds."
    Broker "replica.fetch.max.bytes" Int = "1048576", FROM_0, fixed; "Maximum bytes per partition in a replica fetch."
    Broker "replica.fetch.min.bytes" Int = "1", ANY, fixed; "Minimum bytes that a replica fetch waits for."
    Broker "replica.fetch.response.max.bytes" Int = "10485760", FROM_0, fixed; "Maximum total bytes in a replica fetch response."
    Broker "replica.fetch.wait.max.ms" Int = "500", ANY, fixed; "Maximum time that a replica fetch waits for records, in milliseconds."
    Broker "replica.high.watermark.checkpoint.interval.ms" Long = "5000", FROM_1, fixed; "Interval between high watermark checkpoints, in milliseconds."
    Broker "replica.lag.time.max.ms" Long = "30000", ANY, fixed; "Time after which a follower \
         that has not caught up is removed from the ISR, in milliseconds."
    Broker "replica.selector.class" Text = null, Rule::OneOf(&["org.apache.kafka.common.replica.LeaderSelector", RACK_AWARE]), fixed; "Selects \
         the replica that consumers fetch from; the default is the leader. \
         org.apache.kafka.common.replica.RackAwareReplicaSelector picks an in-sync replica in the \
         consumer's rack (client.rack), which can delay new records by up to \
         replica.fetch.wait.max.ms."
    Broker "replica.socket.receive.buffer.bytes" Int = "65536", ANY, fixed; "Socket receive \
         buffer size for replication, in bytes. Ignored. klog uses the system default."
    Broker "replica.socket.timeout.ms" Int = "30000", ANY, fixed; "How long a connection to \
         another node may owe a response without receiving a byte before it is replaced, in \
         milliseconds. At least 1000 applies. Connections other than those for replica fetches \
         and forwarded requests wait at most 10 seconds."
    Broker "request.timeout.ms" Int = "30000", ANY, fixed; "Timeout for requests between nodes, \
         in milliseconds. Ignored. klog has its own timeout for each request type."
    Broker "sasl.enabled.mechanisms" List = "GSSAPI", ANY, fixed; "Enabled SASL mechanisms. klog \
         supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. If set, clients must \
         authenticate, except on named listeners whose protocol has no SASL."
    Broker "sasl.jaas.config" Password = null, ANY, fixed; "Set as \
         listener.name.NAME.plain.sasl.jaas.config to a PlainLoginModule entry. Its user_NAME \
         options define the only users that can authenticate with PLAIN on that listener."
    Broker "sasl.mechanism.controller.protocol" Text = "GSSAPI", ANY, fixed; "SASL mechanism for \
         connections to the controller. Ignored. klog authenticates nodes with the cluster secret \
         instead."
    Broker "sasl.mechanism.inter.broker.protocol" Text = "GSSAPI", ANY, fixed; "SASL mechanism \
         between brokers. Ignored. klog authenticates nodes with the cluster secret instead."
    Broker "sasl.oauthbearer.clock.skew.seconds" Int = "30", FROM_0, fixed; "Tolerance for a token's exp and nbf claims, in seconds."
    Broker "sasl.oauthbearer.expected.audience" List = null, ANY, fixed; "A token's aud claim \
         must contain one of these. If unset, tokens with an audience are rejected."
    Broker "sasl.oauthbearer.expected.issuer" Text = null, ANY, fixed; "Required value of a token's iss claim."
    Broker "sasl.oauthbearer.jwks.endpoint.refresh.ms" Long = "3600000", FROM_0, fixed; "How long keys from a JWKS URL are cached, in milliseconds."
    Broker "sasl.oauthbearer.jwks.endpoint.url" Text = null, ANY, fixed; "The file:, http: or https: URL of the keys that sign OAUTHBEARER tokens."
    Broker "sasl.oauthbearer.sub.claim.name" Text = "sub", ANY, fixed; "The token claim that holds the user name."
    Broker "sasl.scram.initial.users" Password = null, ANY, fixed; "SCRAM users to create if the \
         cluster has no users, as NAME=PASSWORD pairs separated by spaces. Not a Kafka config."
    Broker "sasl.server.max.receive.size" Int = "524288", FROM_1, fixed; "Maximum size of a request before and during SASL authentication, in bytes."
    Broker "security.inter.broker.protocol" Text = "PLAINTEXT", ANY, fixed; "Security protocol \
         between brokers. klog authenticates nodes with the cluster secret, not with SASL. SSL or \
         SASL_SSL makes require the default of inter.broker.tls.mode."
    Broker "share.coordinator.state.topic.min.isr" Short = "2", FROM_1, fixed; "min.insync.replicas \
         of the share group state topic. Ignored. klog stores share state in __consumer_offsets."
    Broker "share.coordinator.state.topic.num.partitions" Int = "50", FROM_1, fixed; "Partition \
         count of the share group state topic. Ignored. klog stores share state in \
         __consumer_offsets."
    Broker "share.coordinator.state.topic.replication.factor" Short = "3", FROM_1, fixed; "Replication \
         factor of the share group state topic. Ignored. klog stores share state in \
         __consumer_offsets."
    Broker "socket.listen.backlog.size" Int = "50", FROM_1, fixed; "Listen backlog size. Ignored. klog uses the system maximum (somaxconn)."
    Broker "socket.receive.buffer.bytes" Int = "102400", ANY, fixed; "Socket receive buffer size, in bytes. Ignored. klog uses the system default."
    Broker "socket.request.max.bytes" Int = "104857600", FROM_1, fixed; "Maximum size of a request, in bytes."
    Broker "socket.send.buffer.bytes" Int = "102400", ANY, fixed; "Socket send buffer size, in bytes. Ignored. klog uses the system default."
    Broker "ssl.cipher.suites" List = "", ANY, fixed; "Allowed cipher suites, by IANA name; empty \
         allows all. klog has the AES-GCM and ChaCha20 suites of TLS 1.3 and of TLS 1.2 with \
         ECDHE."
    Broker "ssl.client.auth" Text = "none", Rule::OneOf(&["none", "requested", "required"]), fixed; "Whether \
         clients must present a certificate trusted by ssl.truststore.location (mutual TLS)."
    Broker "ssl.enabled.protocols" List = "TLSv1.2,TLSv1.3", Rule::Each(&["TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"]), fixed; "Allowed TLS versions. klog never uses a version before TLSv1.2."
    Broker "ssl.endpoint.identification.algorithm" Text = "https", ANY, fixed; "Hostname verification for other brokers' certificates. An empty value disables it."
    Broker "ssl.key.password" Password = null, ANY, fixed; "Password of the private key, if it differs from the keystore password."
    Broker "ssl.keystore.certificate.chain" Password = null, ANY, fixed; "The broker's certificate chain as PEM text, instead of ssl.keystore.location."
    Broker "ssl.keystore.key" Password = null, ANY, fixed; "The private key for ssl.keystore.certificate.chain, as PEM text."
    Broker "ssl.keystore.location" Text = null, ANY, fixed; "File with the broker's certificate \
         and private key. If set, clients must use TLS, except on named listeners whose protocol \
         has no TLS."
    Broker "ssl.keystore.password" Password = null, ANY, fixed; "Password of the keystore. Not used for PEM files."
    Broker "ssl.keystore.type" Text = "JKS", ANY, fixed; "Keystore format: PEM, PKCS12 or JKS. klog detects the format automatically."
    Broker "ssl.principal.mapping.rules" Text = "DEFAULT", ANY, fixed; "Rules that map a client \
         certificate's subject to a user name: DEFAULT, or RULE:pattern/replacement/ with an \
         optional L (lower case) or U (upper case) suffix."
    Broker "ssl.protocol" Text = "TLSv1.3", Rule::OneOf(&["TLSv1.3", "TLSv1.2", "TLS", "SSL"]), fixed; "Highest TLS version; TLS and SSL mean TLSv1.3."
    Broker "ssl.truststore.certificates" Password = null, ANY, fixed; "CA certificates as PEM text, instead of ssl.truststore.location."
    Broker "ssl.truststore.location" Text = null, ANY, fixed; "File with the CA certificates used to verify clients and other nodes."
    Broker "ssl.truststore.password" Password = null, ANY, fixed; "Password of the truststore. Not used for PEM files."
    Broker "ssl.truststore.type" Text = "JKS", ANY, fixed; "Truststore format: PEM, PKCS12 or JKS. klog detects the format automatically."
    Broker "super.users" Text = "", ANY, fixed; "Principals that bypass ACL checks, e.g. User:alice;User:bob."
    Broker "transaction.abort.timed.out.transaction.cleanup.interval.ms" Int = "10000", FROM_1, fixed; "Interval between checks for timed-out transactions, in milliseconds."
    Broker "transaction.max.timeout.ms" Int = "900000", FROM_1, fixed; "Maximum transaction timeout that a producer may request, in milliseconds."
    Broker "transaction.partition.verification.enable" Boolean = "true", ANY, live; "Whether the \
         broker verifies that a partition was added to a transaction before it appends the \
         transaction's records."
    Broker "transaction.remove.expired.transaction.cleanup.interval.ms" Int = "3600000", FROM_1, fixed; "Interval between checks for expired transactional IDs, in milliseconds."
    Broker "transaction.state.log.min.isr" Int = "2", FROM_1, fixed; "min.insync.replicas of __transaction_state, lowered if there are too few brokers."
    Broker "transaction.state.log.num.partitions" Int = "50", PARTITIONS, fixed; "Partition count of __transaction_state."
    Broker "transaction.state.log.replication.factor" Short = "3", FROM_1, fixed; "Replication factor of __transaction_state, capped at the number of brokers."
    Broker "transaction.state.log.segment.bytes" Int = "104857600", FROM_1, fixed; "Segment size of __transaction_state, in bytes."
    Broker "transactional.id.expiration.ms" Int = "604800000", FROM_1, fixed; "Time after which an unused transactional ID expires, in milliseconds."
    Broker "unclean.leader.election.enable" Boolean = "false", ANY, live; "Default for the topic config unclean.leader.election.enable."
    Group "consumer.assignment.interval.ms" Int = "1000", Rule::Between(0, 15_000), live < "group.consumer.assignment.interval.ms"; "Minimum interval between assignment updates in the group, in milliseconds."
    Group "consumer.assignor.offload.enable" Boolean = "true", ANY, live; "Whether assignments of \
         a KIP-848 group are computed on a background thread. Ignored. klog computes assignments \
         during a heartbeat."
    Group "consumer.heartbeat.interval.ms" Int = "5000", FROM_1, live < "group.consumer.heartbeat.interval.ms"; "Heartbeat interval for the group's members, in milliseconds."
    Group "consumer.session.timeout.ms" Int = "45000", FROM_1, live < "group.consumer.session.timeout.ms"; "Time without a heartbeat after which a member is removed from the group, in milliseconds."
    Group "errors.deadletterqueue.copy.record.enable" Boolean = "false", ANY, live; "Whether a \
         share group's dead letters have the key and value of the original record, in addition to \
         the error headers."
    Group "errors.deadletterqueue.topic.name" Text = "", ANY, live; "Topic to which a share group \
         writes the records that are rejected or reach the delivery limit; empty means none."
    Group "share.assignment.interval.ms" Int = "1000", FROM_0, live; "Minimum interval between \
         assignment updates in a share group, in milliseconds. Ignored. klog updates an \
         assignment at the member's next heartbeat."
    Group "share.assignor.offload.enable" Boolean = "true", ANY, live; "Whether assignments of a \
         share group are computed on a background thread. Ignored. klog computes assignments \
         during a heartbeat."
    Group "share.auto.offset.reset" Text = "latest", ANY, live; "Where a share group starts in a \
         new partition: earliest, latest, or an ISO 8601 duration as in by_duration:PT1H."
    Group "share.delivery.count.limit" Int = "5", Rule::Between(2, 25), live < "group.share.delivery.count.limit"; "Number of delivery attempts after which a share group archives a record."
    Group "share.heartbeat.interval.ms" Int = "5000", FROM_1, live < "group.share.heartbeat.interval.ms"; "Heartbeat interval for share group members, in milliseconds."
    Group "share.isolation.level" Text = "read_uncommitted", Rule::OneOf(&["read_committed", "read_uncommitted"]), live; "Whether a share group receives the records of open and aborted transactions."
    Group "share.partition.max.record.locks" Int = "2000", Rule::Between(100, 10_000), live < "group.share.partition.max.record.locks"; "Maximum \
         number of in-flight offsets per partition, counted from the share group's start offset."
    Group "share.record.lock.duration.ms" Int = "30000", Rule::Between(1_000, 3_600_000), live < "group.share.record.lock.duration.ms"; "Time \
         after which a record that a share group member has not acknowledged is released, in \
         milliseconds."
    Group "share.renew.acknowledge.enable" Boolean = "true", ANY, live; "Whether share group members may renew acquisition locks."
    Group "share.session.timeout.ms" Int = "45000", FROM_1, live < "group.share.session.timeout.ms"; "Time without a heartbeat after which a share group member is removed, in milliseconds."
    Group "streams.acceptable.recovery.lag" Long = "10000", FROM_0, live < "group.streams.acceptable.recovery.lag"; "Changelog \
         lag, in offsets, at which a member of a streams group reports a task as caught up."
    Group "streams.assignment.interval.ms" Int = "1000", Rule::Between(0, 15_000), live < "group.streams.assignment.interval.ms"; "Minimum \
         interval between assignment updates in a streams group, in milliseconds."
    Group "streams.assignor.name" Text = "sticky", Rule::OneOf(&["sticky"]), live; "Task \
         assignor of a streams group."
    Group "streams.assignor.offload.enable" Boolean = "true", ANY, live; "Whether \
         assignments of a streams group are computed on a background thread. Ignored. klog \
         computes assignments during a heartbeat."
    Group "streams.heartbeat.interval.ms" Int = "5000", FROM_1, live < "group.streams.heartbeat.interval.ms"; "Heartbeat \
         interval for streams group members, in milliseconds."
    Group "streams.initial.rebalance.delay.ms" Int = "3000", FROM_0, live < "group.streams.initial.rebalance.delay.ms"; "How \
         long a new streams group waits for more members before its first assignment, in \
         milliseconds."
    Group "streams.num.standby.replicas" Int = "0", FROM_0, live < "group.streams.num.standby.replicas"; "Number \
         of standby copies of each stateful task in a streams group."
    Group "streams.num.warmup.replicas" Int = "2", FROM_0, live < "group.streams.num.warmup.replicas"; "Maximum \
         number of warm-up tasks in a streams group. Ignored. klog assigns none, like Kafka \
         4.4."
    Group "streams.rack.aware.assignment.tags" List = "", ANY, live < "group.streams.rack.aware.assignment.tags"; "Client \
         tags that each member of a streams group should set. A member that lacks one is \
         warned."
    Group "streams.session.timeout.ms" Int = "45000", FROM_1, live < "group.streams.session.timeout.ms"; "Time \
         without a heartbeat after which a streams group member is removed, in milliseconds."
    Group "streams.task.offset.interval.ms" Int = "60000", FROM_1, live < "group.streams.task.offset.interval.ms"; "Interval \
         at which streams group members report their changelog offsets, in milliseconds."
};
