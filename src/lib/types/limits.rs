//! Fixed limits on queues, loops and buffers.

use std::time::Duration;

/// Maximum length of a topic name, in bytes (Kafka's `Topic.MAX_NAME_LENGTH`).
pub const TOPIC_NAME_LEN_MAX: usize = 249;
/// Maximum length of a string that every message version can encode, in bytes.
pub const TEXT_BYTES_MAX: usize = 32_767;
/// Base memory budget for decoding a frame, in bytes. [`DECODE_BYTES_PER_FRAME_BYTE`] adds to it.
pub const DECODE_BYTES_MIN: usize = 1 << 20;
/// Memory budget for decoding, per byte of the frame.
pub const DECODE_BYTES_PER_FRAME_BYTE: usize = 16;
/// Default of `socket.request.max.bytes`: 100 MiB, as in Kafka.
pub const FRAME_BYTES_MAX: usize = 104_857_600;
/// Maximum partitions that one CreateTopics or CreatePartitions request creates (Kafka's
/// `MAX_PARTITIONS_PER_BATCH`).
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;
/// Maximum topics, config resources, credentials, quotas or ACLs that one request creates or
/// changes. Kafka's controller has the same limit on the metadata records of one operation.
pub const CHANGES_PER_REQUEST_MAX: usize = 10_000;
/// Maximum total size of the names and values in those changes. The controller holds several copies
/// of each.
pub const CHANGES_TEXT_BYTES_MAX: usize = 16 << 20;
/// Maximum partitions in an election or reassignment request. The controller's command and its
/// reply each copy the topic name per partition.
pub const NAMED_PARTITIONS_MAX: usize = 100_000;
/// Maximum salt length of a SCRAM credential. The salt is sent to any client that knows the user
/// name.
pub const SALT_BYTES_MAX: usize = 1 << 10;
/// Maximum preferred leader elections in one rebalance (Kafka's `MAX_ELECTIONS_PER_IMBALANCE`).
pub const ELECTIONS_PER_BALANCE_MAX: usize = 1_000;
/// A broker with less free disk space hands its leaderships to other brokers. This covers a produce
/// request of the default `max.request.size` (1 MiB), and the indexes and other files that grow
/// with the log.
pub const DISK_FREE_BYTES_MIN: u64 = 2 << 20;
/// Like [`DISK_FREE_BYTES_MIN`], for free inodes. This covers a new partition and a few new
/// segments.
pub const DISK_FREE_FILES_MIN: u64 = 32;
/// Producer ids allocated at a time (Kafka's `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const PRODUCER_IDS_PER_BLOCK: i64 = 1_000;
/// Batches kept per producer to detect duplicates (Kafka's
/// `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const PRODUCER_BATCHES_KEPT: usize = 5;
/// Maximum partitions for which a connection remembers a batch that failed with a retriable error.
/// It does so to keep the producer's pipelined batches from overtaking that one.
pub const GAPS_MAX: usize = 4_096;
/// Maximum producers tracked per partition, at about 300 bytes each. Beyond it the oldest are
/// evicted, which bounds the cost of a client that uses a new id for each batch.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 100_000;
/// Maximum partitions in all fetch sessions of a broker, at about 300 bytes each. A fetch also
/// works without a session.
pub const FETCH_SESSION_PARTITIONS_MAX: usize = 500_000;
/// How long a newly issued member id stays reserved. The Java consumer rejoins with it at its next
/// poll, for which Kafka allows the session timeout (45 s by default).
pub const MEMBER_ID_PROMISED_MS_MAX: u64 = 60_000;
/// How long a rebalance waits for such a pending member. Most clients rejoin immediately or never.
pub const MEMBER_ID_AWAITED_MS_MAX: u64 = 10_000;
/// Maximum size of a batch after decompression.
pub const UNCOMPRESSED_BYTES_MAX: usize = 1 << 30;
/// Maximum requests that a client queues on one connection.
pub const REQUESTS_QUEUED_MAX: usize = 64;
/// Maximum size of a response that the client accepts.
pub const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// Maximum record bytes in one fetch, regardless of `fetch.max.bytes`. The rest of
/// [`RESPONSE_BYTES_MAX`] is for response metadata and for the first batch, which is never split.
pub const FETCH_BYTES_MAX: usize = RESPONSE_BYTES_MAX / 2;
/// Prefetch limit of a consumer that merges its partitions and so pauses them in turn. Prefetching
/// more would fetch partitions that are about to be paused.
pub const MERGE_PREFETCH_BYTES_MAX: usize = 4 << 20;
/// Maximum size of an ApiVersions response, which is the first response on a connection.
pub const API_VERSIONS_RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum memory that the client allocates for a response before its bytes arrive.
pub const RESPONSE_PREALLOCATION_BYTES_MAX: usize = 64 << 20;
/// Maximum segments that retention removes while it holds the partition lock once. Each needs five
/// renames.
pub const SEGMENTS_REMOVED_AT_ONCE_MAX: usize = 64;
/// Maximum closed segments that one flush or compaction step has open. A log can have more segments
/// than the process has descriptors.
pub const SEGMENTS_OPEN_AT_ONCE_MAX: usize = 32;
/// Replaces [`SEGMENTS_OPEN_AT_ONCE_MAX`] while file descriptors are running low.
pub const SEGMENTS_OPEN_WHILE_SHORT_MAX: usize = 4;
/// Minimum memory for the key map of a compaction, regardless of the config. Kafka has the same
/// minimum.
pub const COMPACTION_KEYS_BYTES_MIN: usize = 1 << 20;

/// Maximum size of a batch that a coordinator writes. A batch too large for a fetch response would
/// block replication permanently.
pub const COORDINATOR_BATCH_BYTES_MAX: usize = FETCH_BYTES_MAX / 4;
/// Maximum tombstones that the group coordinator writes in one batch.
pub const TOMBSTONES_PER_APPEND_MAX: usize = 1_000;
/// Approximate maximum of batches in a producer's buffer. To account for its overhead, each batch
/// is charged at least `buffer.memory` divided by this, or [`PRODUCER_CHARGE_STEP_MAX`] if that is
/// less.
pub const PRODUCER_BATCHES_MAX: usize = 1 << 16;
/// Largest increment in which a batch is charged against `buffer.memory`, in bytes. Increments grow
/// with the batch.
pub const PRODUCER_CHARGE_STEP_MAX: usize = 16 << 10;
/// Buffers of completed batches that a producer keeps for reuse.
pub const PRODUCER_BUFFERS_KEPT: usize = 16;
/// How long a request waits for a loading group coordinator before it fails with a retriable error.
pub const COORDINATOR_LOAD_WAIT: Duration = Duration::from_secs(1);
/// Maximum entry bytes in one Raft message, unless a single entry is larger. The first message to a
/// lagging node is resent with each heartbeat until the node responds.
pub const RAFT_MESSAGE_BYTES_MAX: u64 = 64 << 10;
/// Maximum Raft append messages in flight to one node.
pub const RAFT_MESSAGES_IN_FLIGHT_MAX: usize = 256;
/// Bytes of entries kept when the metadata log is compacted, so that a slightly lagging node needs
/// no snapshot.
pub const RAFT_ENTRIES_KEPT_BYTES_MAX: usize = 256 << 10;

/// Minimum voters in the metadata quorum, if the cluster has that many nodes. Fewer cannot tolerate
/// a failure.
pub const VOTERS_MIN: usize = 3;

/// Maximum concurrent requests to `/metrics`.
pub const MONITOR_CALLS_MAX: usize = 16;
/// Maximum size of the HTTP head of such a request.
pub const MONITOR_REQUEST_BYTES_MAX: usize = 8 << 10;

/// Maximum size of an inter-broker handshake message.
pub const HANDSHAKE_BYTES_MAX: usize = 1 << 10;
/// Maximum message size before authentication (Kafka's default of `sasl.server.max.receive.size`).
pub const LOGIN_BYTES_MAX: usize = 512 << 10;
/// Maximum messages before a client must be authenticated. Authentication needs at most five, and
/// quotas do not apply until then.
pub const LOGIN_MESSAGES_MAX: usize = 16;
/// Maximum outgoing messages queued on one inter-broker connection.
pub const PEER_MESSAGES_QUEUED_MAX: usize = 1_024;
/// Capacity of the metadata quorum thread's request queue.
pub const QUORUM_REQUESTS_MAX: usize = 1_024;
/// Capacity of the controller task's request queue.
pub const CONTROLLER_REQUESTS_MAX: usize = 1_024;
/// Maximum commands in one entry of the metadata log.
pub const CONTROLLER_BATCH_MAX: usize = 256;
/// Maximum unauthenticated connections on the inter-broker listener. The same limit applies to HTTP
/// monitoring connections that have not had a response yet. At the limit, a new connection evicts
/// an old one.
pub const PENDING_CONNECTIONS_MAX: usize = 64;
/// Maximum transactions of one request that are processed concurrently.
pub const TRANSACTIONS_AT_ONCE_MAX: usize = 256;
/// Maximum compiled size of a regular expression from a request.
pub const PATTERN_BYTES_MAX: usize = 1 << 20;
/// Maximum partitions for which one fetch loads data from disk at a time.
pub const LOADED_PARTITIONS_MAX: usize = 256;
/// How many times a read loads missing data into the page cache and retries, before it blocks on
/// the disk under the partition lock.
pub const LOADS_MAX: u32 = 8;
/// Maximum empty batches that one read skips under the partition lock. The consumer receives any
/// further ones.
pub const EMPTY_BATCHES_SKIPPED_MAX: usize = 1_000;
/// Maximum groups and brokers in one DescribeConfigs request. Even a name that does not exist
/// yields a few kilobytes of configs.
pub const DESCRIBED_RESOURCES_MAX: usize = 10_000;
/// Maximum concurrent partition flushes for waiting requests, and separately for `flush.ms`. Each
/// takes a thread.
pub const FLUSHES_AT_ONCE_MAX: usize = 32;
/// Maximum concurrent offset lookups by timestamp. Each may block on the disk and decompress a
/// batch.
pub const LOOKUPS_AT_ONCE_MAX: usize = 8;
/// Maximum ACLs that a DeleteAcls response repeats because several filters match them.
pub const ACLS_REPEATED_MAX: usize = 10_000;
/// Maximum bytes that one offset commit writes, excluding its metadata strings. Each offset repeats
/// the group id and topic name. Kafka's limit is the batch size, which by default is an eighth of
/// this.
pub const COMMIT_BYTES_MAX: usize = 8 << 20;
/// Minimum broker heartbeats per session timeout. With fewer, a broker could be fenced between two
/// heartbeats.
pub const HEARTBEATS_PER_SESSION_MIN: u64 = 3;
/// Maximum events of one kind that a broker logs per [`INCIDENTS_LOG_PERIOD`].
pub const INCIDENTS_LOGGED_MAX: usize = 10;
/// The rate-limit window for logged events.
pub const INCIDENTS_LOG_PERIOD: Duration = Duration::from_secs(60);
/// Maximum queued log lines. Further events are dropped, because an application that embeds klog
/// may never read the queue.
pub const LOG_LINES_QUEUED_MAX: usize = DENIALS_LOGGED_MAX / 2;
/// Maximum distinct authorization denials that a broker logs per [`DENIALS_LOG_PERIOD`].
pub const DENIALS_LOGGED_MAX: usize = 100;
/// The share of [`DENIALS_LOGGED_MAX`] that one user can take.
pub const DENIALS_LOGGED_PER_USER_MAX: usize = 10;
/// The interval after which the same denial is logged again.
pub const DENIALS_LOG_PERIOD: Duration = Duration::from_secs(60);

/// Minimum duration of a disk stall before a broker reacts to it, regardless of its config. A busy
/// disk can take seconds to sync.
pub const DISK_STALL_MIN: Duration = Duration::from_secs(3);
/// How long disk errors must persist before a broker hands over its leaderships. Retries cover a
/// transient error.
pub const DISK_ERRORS_FOR: Duration = Duration::from_secs(3);
/// Before [`DISK_ERRORS_FOR`] has passed, errors that are this far apart count as unrelated.
pub const DISK_ERRORS_APART_MAX: Duration = Duration::from_millis(2_500);
/// Persistent disk errors count as resolved after this long without another error.
pub const DISK_ERRORS_OVER_AFTER: Duration = Duration::from_secs(15);
