//! Every queue, loop and buffer has its maximum here.

use std::time::Duration;

/// The longest topic name, in bytes (Kafka's `Topic.MAX_NAME_LENGTH`).
pub const TOPIC_NAME_LEN_MAX: usize = 249;
/// The longest text that every version of a message can hold, in bytes.
pub const TEXT_BYTES_MAX: usize = 32_767;
/// Memory that decoding one frame may take whatever its size, in bytes.
pub const DECODE_BYTES_MIN: usize = 1 << 20;
/// Memory that decoding may take for each byte of the frame, in bytes.
pub const DECODE_BYTES_PER_FRAME_BYTE: usize = 16;
/// The largest request, in bytes, where `socket.request.max.bytes` says nothing else (Kafka's default, 100 MiB).
pub const FRAME_BYTES_MAX: usize = 104_857_600;
/// How many partitions one CreateTopics or CreatePartitions request may make (Kafka's `MAX_PARTITIONS_PER_BATCH`).
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;
/// How many topics, resources with settings, credentials, quotas or access rules one request may make or change; Kafka's controller takes as many records.
pub const CHANGES_PER_REQUEST_MAX: usize = 10_000;
/// How many bytes the names and values of those changes may have together; the controller holds several copies of each.
pub const CHANGES_TEXT_BYTES_MAX: usize = 16 << 20;
/// How many partitions one request for elections or reassignments may name: each has a copy of its topic's name in the command and in the reply.
pub const NAMED_PARTITIONS_MAX: usize = 100_000;
/// The longest salt of a SCRAM credential, in bytes: it is sent to whoever names the user.
pub const SALT_BYTES_MAX: usize = 1 << 10;
/// Leaders that go back to their preferred replicas at once (Kafka's `MAX_ELECTIONS_PER_IMBALANCE`).
pub const ELECTIONS_PER_BALANCE_MAX: usize = 1_000;
/// A node of several whose disk has less room has others lead: the largest request of the default settings, and the files that grow beside it.
pub const DISK_ROOM_BYTES_MIN: u64 = 2 << 20;
/// The same of files that can still be made there: those of a new partition, and of a few new segments.
pub const DISK_ROOM_FILES_MIN: u64 = 32;
/// Producer ids given out at once (Kafka's `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const PRODUCER_IDS_PER_BLOCK: i64 = 1_000;
/// Batches remembered for each producer id (Kafka's `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const PRODUCER_BATCHES_KEPT: usize = 5;
/// Partitions of which one connection remembers a batch that was refused for the moment.
pub const GAPS_MAX: usize = 4_096;
/// Producers that one partition remembers. With more, those that wrote longest ago are forgotten before their time: whoever makes a new id for
/// each batch costs the node no more than this, some 300 bytes each.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 100_000;
/// Partitions that all fetch sessions of a node remember together, some 300 bytes each. A fetch can do without a session.
pub const FETCH_SESSION_PARTITIONS_MAX: usize = 500_000;
/// How long a member id is held for whoever it was promised to. Java's consumer comes back with it at its next poll, and with Kafka has its
/// session for that: 45 s unless it says otherwise.
pub const MEMBER_ID_PROMISED_MS_MAX: u64 = 60_000;
/// How long of that a rebalance waits for it: most clients come back at once, or never.
pub const MEMBER_ID_AWAITED_MS_MAX: u64 = 10_000;
/// The most that a compressed batch may unpack to, in bytes.
pub const UNCOMPRESSED_BYTES_MAX: usize = 1 << 30;
/// Requests of a client that wait for their turn on one connection.
pub const REQUESTS_QUEUED_MAX: usize = 64;
/// The largest answer that a client takes, in bytes.
pub const ANSWER_BYTES_MAX: usize = 1 << 30;
/// The most records that a fetch asks for or gets, in bytes, whatever `fetch.max.bytes` says. The rest of [`ANSWER_BYTES_MAX`] is for what
/// stands around them, and for a first batch, which comes whole.
pub const FETCH_BYTES_MAX: usize = ANSWER_BYTES_MAX / 2;
/// With so many bytes read ahead, a consumer that reads partitions in turns asks for no more: it would ask those that are about to be paused.
pub const READ_AHEAD_IN_TURNS_BYTES_MAX: usize = 4 << 20;
/// The longest answer that tells a broker's versions, in bytes: the first one over any connection.
pub const VERSIONS_ANSWER_BYTES_MAX: usize = 1 << 20;
/// What a client sets aside for an answer before its bytes arrive.
pub const ANSWER_BYTES_AT_ONCE: usize = 64 << 20;
/// Segments that retention takes out of a log under one hold of its lock: each has five files to be renamed.
pub const SEGMENTS_REMOVED_AT_ONCE_MAX: usize = 64;
/// Closed segments that one sync, or one step of a compaction, has open: a log may have more of them than the process has descriptors.
pub const SEGMENTS_OPEN_AT_ONCE_MAX: usize = 32;
/// The same where descriptors are short.
pub const SEGMENTS_OPEN_WHILE_SHORT_MAX: usize = 4;
/// Memory that one compaction run has for keys whatever is set, in bytes (the least that Kafka takes while it runs).
pub const COMPACTION_KEYS_BYTES_MIN: usize = 1 << 20;

/// The largest batch that a coordinator writes, in bytes: one that no answer to a follower holds would stop its partition's replication for good.
pub const COORDINATOR_BATCH_BYTES_MAX: usize = FETCH_BYTES_MAX / 4;
/// How many tombstones a group coordinator writes in one batch.
pub const TOMBSTONES_PER_APPEND_MAX: usize = 1_000;
/// Batches in a producer's buffer, about: each takes memory beside its records, so none is charged less than such a part of `buffer.memory`,
/// or than [`PRODUCER_CHARGE_STEP_MAX`] where that is less.
pub const PRODUCER_BATCHES_MAX: usize = 1 << 16;
/// The largest of the steps in which a batch is charged, in bytes. They grow with the batch.
pub const PRODUCER_CHARGE_STEP_MAX: usize = 16 << 10;
/// Buffers of finished batches that a producer keeps for others.
pub const PRODUCER_BUFFERS_KEPT: usize = 16;
/// How long a request waits for a group coordinator that is still reading its partition, before it is told to come again.
pub const COORDINATOR_LOAD_WAIT: Duration = Duration::from_secs(1);
/// The most that one message of the metadata quorum carries in entries, in bytes, but for one entry that is larger itself. The first one to a node that is
/// behind is sent again with each heartbeat until it is answered.
pub const RAFT_MESSAGE_BYTES_MAX: u64 = 64 << 10;
/// Messages with entries that are under way to one node of the quorum.
pub const RAFT_MESSAGES_IN_FLIGHT_MAX: usize = 256;
/// Entries of the metadata log that stay when it is compacted, in bytes: a node that is a little behind needs no snapshot.
pub const RAFT_ENTRIES_KEPT_BYTES_MAX: usize = 256 << 10;

/// Voters of the metadata quorum that a cluster has at least, where it has so many nodes: fewer outlive no death.
pub const VOTERS_MIN: usize = 3;

/// Callers of `/metrics` that are answered at a time.
pub const MONITOR_CALLS_MAX: usize = 16;
/// The longest head of such a call, in bytes.
pub const MONITOR_REQUEST_BYTES_MAX: usize = 8 << 10;

/// The longest message of the handshake between nodes, in bytes.
pub const HANDSHAKE_BYTES_MAX: usize = 1 << 10;
/// The longest message of a client that has not logged in yet, in bytes (Kafka's default of `sasl.server.max.receive.size`).
pub const LOGIN_BYTES_MAX: usize = 512 << 10;
/// Messages within which a client has to log in. It takes five at most, and no quota holds until then.
pub const LOGIN_MESSAGES_MAX: usize = 16;
/// Messages that wait to be written to one connection between nodes.
pub const PEER_MESSAGES_QUEUED_MAX: usize = 1_024;
/// What waits for the thread of the metadata quorum.
pub const QUORUM_ASKS_MAX: usize = 1_024;
/// What waits for the controller's task.
pub const CONTROLLER_ASKS_MAX: usize = 1_024;
/// Commands that become one entry of the metadata log.
pub const CONTROLLER_BATCH_MAX: usize = 256;
/// Connections on the internal listener that have not proven yet who they are, and as many to `/metrics` and the like that are not answered yet.
pub const STRANGERS_MAX: usize = 64;
/// Transactions of one request that are worked on at the same time.
pub const TRANSACTIONS_AT_ONCE_MAX: usize = 256;
/// The most that a pattern of a request may take once it is compiled, in bytes.
pub const PATTERN_BYTES_MAX: usize = 1 << 20;
/// Partitions for which one fetch has something loaded from the disk at a time.
pub const LOADED_PARTITIONS_MAX: usize = 256;
/// How often one read has something loaded from the disk and asks again, before it waits for the disk under the lock.
pub const LOADS_MAX: u32 = 8;
/// Batches without a record that one read passes over, under the partition's lock; a consumer gets those that follow.
pub const EMPTY_BATCHES_SKIPPED_MAX: usize = 1_000;
/// Groups and brokers whose settings one request is told: any name has some, a few kilobytes of them.
pub const DESCRIBED_RESOURCES_MAX: usize = 10_000;
/// Partitions that are synced at a time for requests that wait, and as many for `flush.ms`: each takes a thread.
pub const FLUSHES_AT_ONCE_MAX: usize = 32;
/// Offsets that are looked up by time at once: each may wait for the disk, and unpack a batch.
pub const LOOK_UPS_AT_ONCE_MAX: usize = 8;
/// Access rules that one answer to DeleteAcls tells once more because several filters mean them.
pub const ACLS_REPEATED_MAX: usize = 10_000;
/// What one commit writes beside its metadata, in bytes: each offset repeats the names of its group and topic. Kafka's default is an eighth of it.
pub const COMMIT_BYTES_MAX: usize = 8 << 20;
/// A node reports so often within its session at least, or it would be fenced between two reports.
pub const HEARTBEATS_PER_SESSION_MIN: u64 = 3;
/// Incidents of one kind that a node tells its operator of in one [`INCIDENTS_TOLD_PERIOD`].
pub const INCIDENTS_TOLD_MAX: usize = 10;
/// After this long they are counted anew.
pub const INCIDENTS_TOLD_PERIOD: Duration = Duration::from_secs(60);
/// Lines for the operator that wait to be taken; further incidents are dropped. Where klog is a library there may be nobody who takes them.
pub const INCIDENTS_UNSAID_MAX: usize = DENIALS_TOLD_MAX / 2;
/// Different denials that a node tells its operator of in one [`DENIALS_TOLD_PERIOD`].
pub const DENIALS_TOLD_MAX: usize = 100;
/// Those of one user among them.
pub const DENIALS_TOLD_OF_USER_MAX: usize = 10;
/// After this long a denial is told again.
pub const DENIALS_TOLD_PERIOD: Duration = Duration::from_secs(60);

/// No standstill of the disk that is shorter makes a node give anything up, whatever its settings: a busy one takes seconds for a sync.
pub const STANDSTILL_MIN: Duration = Duration::from_secs(3);
/// A disk's errors have to go on for so long before others lead in the node's place; one that passes is made up for by asking again.
pub const DISK_ERRORS_FOR: Duration = Duration::from_secs(3);
/// Until then they count as single ones where they lie so far apart.
pub const DISK_ERRORS_APART_MAX: Duration = Duration::from_millis(2_500);
/// From then on they are over after so long without another one.
pub const DISK_ERRORS_OVER_AFTER: Duration = Duration::from_secs(15);
