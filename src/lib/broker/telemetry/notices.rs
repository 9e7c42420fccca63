//! Warnings for the operator: their text, deduplication and rate limits.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use tokio::sync::Notify;
use tracing::Level;

use crate::broker::log::{DamageReport, DataDirError};
use crate::broker::peer::HandshakeError;
use crate::broker::runtime::lock::MutexExt as _;
use crate::host::Instant;
use crate::protocol::api::ApiKey;
use crate::security::tls::UnsupportedAlgorithm;
use crate::security::{AclOperation, Requester, ResourceKind};
use crate::types::limits::{
    DENIALS_LOG_PERIOD, DENIALS_LOGGED_MAX, DENIALS_LOGGED_PER_USER_MAX, LOG_LINES_QUEUED_MAX,
};
use crate::types::{BrokerId, Offset, TopicPartition, visible};

use super::incidents::{Incident, RateLimiter};

/// Advice after a cluster id mismatch. If a majority of the voters starts with empty directories,
/// they create a new cluster.
const TWO_CLUSTERS: &str =
    "; to join a node that has data, start the other nodes after it, with empty data directories";

/// A condition that the operator needs to know about.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Notice {
    #[error("{} ends at offset {end} but was committed up to {committed}: the missing records are \
         lost, and their offsets will be reused", dir.display())]
    RecordsLost { dir: PathBuf, end: Offset, committed: Offset },
    #[error("{} ends at offset {end} but was committed up to {committed}: fetching the missing \
         records from other replicas, if they have them", dir.display())]
    LogIncomplete { dir: PathBuf, end: Offset, committed: Offset },
    #[error(
        "{} has a checkpointed log start offset {noted} beyond its end: using {start}, so records \
         deleted by 'klog topic trim' may reappear", dir.display()
    )]
    InvalidLogStart { dir: PathBuf, noted: Offset, start: Offset },
    #[error(
        "{} is not a partition of this node and is not served: remove it if you do not need it",
        dir.display()
    )]
    StrayDirectory { dir: PathBuf },
    #[error(
        "{tp} is replicated from scratch, because compaction has removed tombstones or markers \
         that this replica never fetched; its old files stay in {} until it is in sync",
        copy.display()
    )]
    StaleReplica { tp: TopicPartition, copy: PathBuf },
    #[error(
        "this node's clock is {} s {} the other nodes' clocks: the node uses their time until its \
         own is corrected",
        ahead_s.unsigned_abs(), if *ahead_s > 0 { "ahead of" } else { "behind" }
    )]
    ClockSkew { ahead_s: i64 },
    #[error("this node's clock agrees with the other nodes' again")]
    ClockAgrees,
    #[error(
        "no majority of the nodes' clocks agrees to within a minute: nothing expires on this node \
         until they are corrected, or more nodes run"
    )]
    ClocksDisagree,
    #[error(
        "node {replica} holds back the removal of expired tombstones and transaction markers in \
         {count} partition(s), such as {example}, so they keep growing: start that node and check \
         that it compacts its logs, or reassign its replicas with 'klog topic replicas'"
    )]
    RemovalBlocked { replica: BrokerId, count: usize, example: TopicPartition },
    #[error(
        "stopped waiting for node {replica} to compare the logs of partitions after a power \
         failure: if it has more records, it will move them to a stray directory"
    )]
    RecoveryTimeout { replica: BrokerId },
    #[error(
        "this node no longer serves clients: it was unregistered, or another process registered \
         with its node id"
    )]
    Unregistered,
    #[error(
        "this node has stopped applying metadata, possibly because its disk hangs: other nodes \
         take over until it recovers"
    )]
    MetadataStalled,
    #[error("this node is applying metadata again")]
    MetadataResumed,
    #[error(
        "handshake with node {id} at {address} failed: {why}{}",
        if *why == HandshakeError::Cluster { TWO_CLUSTERS } else { "" }
    )]
    HandshakeRejected { id: BrokerId, address: String, why: HandshakeError },
    #[error("rejected an inter-broker connection: {0}")]
    CallerRejected(HandshakeError),
    #[error(
        "cannot establish TLS with node {id} at {address}: {why}; check inter.broker.tls.mode and \
         the certificates on both nodes"
    )]
    PeerTls { id: BrokerId, address: String, why: String },
    #[error(
        "{key} selects TLS, but plaintext between nodes is allowed until inter.broker.tls.mode is \
         'require'"
    )]
    PeerTlsOptional { key: &'static str },
    #[error(
        "the authorizer of node {id} ({theirs}) differs from this node's ({ours}): clients can \
         use the more permissive node; set the same authorizer.class.name, super.users and \
         allow.everyone.if.no.acl.found on all nodes"
    )]
    AuthorizerMismatch { id: BrokerId, ours: String, theirs: String },
    #[error(
        "{tp}: skipped {count} undecodable record(s), the first at offset {at} ({why}): groups or \
         transactions may have older state"
    )]
    SkippedRecords { tp: TopicPartition, count: u64, at: i64, why: String },
    #[error(
        "{tp}: the record at offset {at} was written by a newer version of klog (record version \
         {version}): the partition's groups or transactions are unavailable until a node with \
         that version leads it"
    )]
    NewerRecord { tp: TopicPartition, at: i64, version: i16 },
    #[error(
        "the node is not ready: waiting for a majority of the voters and for registration with \
         the controller{0}"
    )]
    WaitingForQuorum(String),
    #[error("{} is damaged: {}", .0.file.display(), .0)]
    Damaged(DamageReport),
    #[error("repaired {}", file.display())]
    Repaired { file: PathBuf },
    #[error(
        "{} was damaged; its contents were recovered from the partition's other files",
        file.display()
    )]
    Restored { file: PathBuf },
    #[error("cannot repair {} yet: {why}; retrying", dir.display())]
    RepairDelayed { dir: PathBuf, why: String },
    #[error("no replica has a good copy of {}: {damage}. Reads of the damaged offsets fail. \
         Restore the file from a backup, or stop the node and accept the loss with: klog log \
         repair {}", damage.file.display(), dir.display())]
    NoGoodCopy { damage: DamageReport, dir: PathBuf },
    #[error("{tp} cannot be {what}: {why}; the same error is not logged for other partitions")]
    Failed { tp: TopicPartition, what: LogOperation, why: String },
    #[error("{what}: {why}; the same error is not logged for other files")]
    FileFailed { what: FileOperation, why: String },
    #[error(
        "{tp} rejects writes until the node restarts: {why}; other failed partitions are not \
         logged"
    )]
    Poisoned { tp: TopicPartition, why: String },
    #[error(
        "{tp}: received a corrupt batch from the leader at offset {at}, retrying: if this replica \
         stays out of sync, run 'klog log verify' on the leader's data directory"
    )]
    CorruptBatch { tp: TopicPartition, at: Offset },
    #[error("{0}; ignoring this checkpoint")]
    InvalidCheckpoint(DataDirError),
    #[error("{}: {why}; its groups or transactions are unavailable until you stop the node and run \
         'klog log repair'", dir.display())]
    CoordinatorLoadFailed { dir: PathBuf, why: String },
    #[error("cannot reload TLS certificates: {0}; keeping the previous ones")]
    TlsReloadFailed(io::Error),
    #[error(
        "user '{0}' was not created because the cluster already has users: use 'klog user create'"
    )]
    FirstUserSkipped(String),
    #[error(
        "node {id} has no listener {name}: clients of that listener cannot reach it or the \
         partitions it leads"
    )]
    NoListener { id: BrokerId, name: String },
    #[error("closed a client connection: {0}; repeats are not logged")]
    ConnectionClosed(CloseReason),
    #[error("rejected a client's certificate: {0}; repeats are not logged")]
    ClientAlgorithm(UnsupportedAlgorithm),
    #[error(
        "reached the limit of {0} connections: new clients wait (max.connections, capped at three \
         quarters of ulimit -n)"
    )]
    ConnectionLimit(usize),
    #[error(
        "running low on {what}: log files are reopened for each use, which is slower; raise \
         {limit}"
    )]
    ResourceLimit { what: &'static str, limit: &'static str },
    #[error(
        "cannot listen on {address} again ({why}): retrying; until then, clients reach whichever \
         process has that port"
    )]
    ListenFailed { address: std::net::SocketAddr, why: String },
}

impl Notice {
    /// The level and the `event` field of its log line.
    pub(super) fn kind(&self) -> (Level, &'static str) {
        match self {
            Notice::RecordsLost { .. } => (Level::ERROR, "records_lost"),
            Notice::LogIncomplete { .. } => (Level::WARN, "log_incomplete"),
            Notice::InvalidLogStart { .. } => (Level::WARN, "invalid_log_start"),
            Notice::StrayDirectory { .. } => (Level::WARN, "stray_directory"),
            Notice::StaleReplica { .. } => (Level::WARN, "stale_replica"),
            Notice::ClockSkew { .. } => (Level::WARN, "clock_skew"),
            Notice::ClockAgrees => (Level::INFO, "clock_corrected"),
            Notice::ClocksDisagree => (Level::WARN, "clock_skew"),
            Notice::RemovalBlocked { .. } => (Level::WARN, "tombstone_removal_blocked"),
            Notice::RecoveryTimeout { .. } => (Level::WARN, "recovery_timeout"),
            Notice::Unregistered => (Level::ERROR, "unregistered"),
            Notice::MetadataStalled => (Level::ERROR, "metadata_stalled"),
            Notice::MetadataResumed => (Level::INFO, "metadata_resumed"),
            Notice::HandshakeRejected { .. } | Notice::CallerRejected(_) => {
                (Level::WARN, "peer_handshake_failed")
            }
            Notice::PeerTls { .. } => (Level::WARN, "peer_tls_failed"),
            Notice::PeerTlsOptional { .. } => (Level::WARN, "peer_tls_optional"),
            Notice::AuthorizerMismatch { .. } => (Level::WARN, "authorizer_mismatch"),
            Notice::SkippedRecords { .. } => (Level::ERROR, "coordinator_records_skipped"),
            Notice::NewerRecord { .. } => (Level::ERROR, "coordinator_load_failed"),
            Notice::WaitingForQuorum(_) => (Level::WARN, "waiting_for_quorum"),
            Notice::Damaged(_) => (Level::ERROR, "file_damaged"),
            Notice::Repaired { .. } => (Level::INFO, "file_repaired"),
            Notice::Restored { .. } => (Level::WARN, "file_restored"),
            Notice::RepairDelayed { .. } => (Level::WARN, "repair_delayed"),
            Notice::NoGoodCopy { .. } => (Level::ERROR, "no_good_copy"),
            Notice::Failed { .. } => (Level::ERROR, "io_error"),
            Notice::FileFailed { .. } => (Level::ERROR, "io_error"),
            Notice::Poisoned { .. } => (Level::ERROR, "log_failed"),
            Notice::CorruptBatch { .. } => (Level::ERROR, "corrupt_batch"),
            Notice::InvalidCheckpoint(_) => (Level::WARN, "invalid_checkpoint"),
            Notice::CoordinatorLoadFailed { .. } => (Level::ERROR, "coordinator_load_failed"),
            Notice::TlsReloadFailed(_) => (Level::WARN, "tls_reload_failed"),
            Notice::FirstUserSkipped(_) => (Level::WARN, "first_user_skipped"),
            Notice::NoListener { .. } => (Level::WARN, "listener_missing"),
            Notice::ConnectionClosed(_) | Notice::ClientAlgorithm(_) => {
                (Level::WARN, "connection_closed")
            }
            Notice::ConnectionLimit(_) => (Level::WARN, "connection_limit"),
            Notice::ResourceLimit { .. } => (Level::WARN, "resource_limit"),
            Notice::ListenFailed { .. } => (Level::ERROR, "listen_failed"),
        }
    }
}

/// The log operation that failed.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum LogOperation {
    #[error("written")]
    Write,
    #[error("replicated from its leader")]
    Replicate,
    #[error("read")]
    Read,
}

/// The background file operation that failed.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum FileOperation {
    #[error(
        "cannot open or remove a partition (an unopened partition rejects writes and is retried \
         every second)"
    )]
    Reconcile,
    #[error("cannot scrub a segment")]
    Scrub,
    #[error("cannot delete log files")]
    Delete,
    #[error("cannot read records for a fetch")]
    Send,
    #[error(
        "cannot write a checkpoint (recovery after a crash will be slower, and trimmed records \
         may reappear)"
    )]
    Checkpoint,
    #[error("cannot use the journal (each partition is synced separately, which is slower)")]
    Journal,
}

/// Why the broker closed a connection. The messages contain no client-supplied text, so their
/// number is bounded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseReason {
    #[error("{} version {version} is too old (the minimum is {min}, as in Apache Kafka 4); upgrade \
         the client library", api.name())]
    TooOld { api: ApiKey, version: i16, min: i16 },
    #[error("the {} version is above the maximum of {max}; the client must use a version \
         advertised by ApiVersions", api.name())]
    TooNew { api: ApiKey, max: i16 },
    #[error("it used an API that klog does not support or advertise, such as delegation tokens")]
    UnsupportedApi,
    #[error("malformed {} request", .0.name())]
    Malformed(ApiKey),
    #[error("it uses TLS on a listener without TLS (see ssl.keystore.location)")]
    Tls,
    #[error("it does not use TLS; set security.protocol=SSL or SASL_SSL on the client")]
    NoTls,
    #[error(
        "the TLS handshake failed: the client does not trust this node's certificate, its own was \
         rejected or has an unsupported key such as P-521, or its TLS version is too old"
    )]
    Handshake,
    #[error("no rule in ssl.principal.mapping.rules matches its certificate")]
    NoPrincipal,
    #[error(
        "it did not authenticate; set security.protocol=SASL_PLAINTEXT or SASL_SSL on the client"
    )]
    Unauthenticated,
    #[error("its SASL session expired (connections.max.reauth.ms) and it did not re-authenticate")]
    SessionExpired,
    #[error("it does not use the Kafka protocol, or its request exceeds socket.request.max.bytes")]
    FrameTooLarge,
    #[error("too many connections from its IP address (max.connections.per.ip)")]
    TooManyConnections,
    #[error(
        "it sent a request too slowly while others waited for memory (queued.max.request.bytes)"
    )]
    TooSlow,
    #[error(
        "there is not enough memory to receive its request; add memory or lower \
         socket.request.max.bytes"
    )]
    OutOfMemory,
}

/// A failed authorization check. The response does not tell the client which permission it lacks.
#[derive(Clone, Copy)]
pub(crate) struct Denial<'a> {
    pub principal: Requester<'a>,
    pub operation: AclOperation,
    pub kind: ResourceKind,
    pub name: &'a str,
}

/// The deduplicated, rate-limited warnings of one node. Each is emitted as a `tracing` event, and
/// also queued for [`Notices::take`].
#[derive(Debug, Default)]
pub struct Notices {
    node: Option<BrokerId>,
    state: Mutex<State>,
    queue: Mutex<Vec<String>>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Deduplication keys. Bounded by the number of directories, files, nodes, OS errors and close
    /// reasons.
    known: BTreeSet<String>,
    /// The start of the current window, and the user and message of each denial logged in it.
    denials: Option<(Instant, BTreeSet<(String, String)>)>,
    incidents: RateLimiter,
}

impl Notices {
    pub(crate) fn for_node(node: BrokerId) -> Notices {
        Notices { node: Some(node), ..Notices::default() }
    }

    /// Logs a notice unless the same text was logged before.
    pub(crate) fn log_once(&self, notice: &Notice) {
        self.log_once_per(notice.to_string(), notice);
    }

    /// Logs a notice unless one with the same key was logged before.
    pub(crate) fn log_once_per(&self, key: String, notice: &Notice) {
        let is_new = self.state.locked().known.insert(key);
        if is_new {
            self.emit(notice.kind(), &notice.to_string());
            self.enqueue(notice.to_string(), usize::MAX);
        }
    }

    /// Logs a change of state that cannot happen often.
    pub(crate) fn log(&self, notice: &Notice) {
        self.emit(notice.kind(), &notice.to_string());
        self.enqueue(notice.to_string(), DENIALS_LOGGED_MAX);
    }

    /// Logs an incident, subject to the rate limit of its kind.
    pub(crate) fn log_incident(&self, incident: &Incident) {
        let Some(message) = self.state.locked().incidents.message(Instant::now(), incident) else {
            return;
        };
        self.emit(incident.kind(), &message);
        self.enqueue(format!("{:.3} {message}", jiff::Timestamp::now()), LOG_LINES_QUEUED_MAX);
    }

    /// Logs why a connection was closed, once per reason.
    pub(crate) fn log_closed(&self, reason: CloseReason) {
        self.log_once(&Notice::ConnectionClosed(reason));
    }

    /// Logs a denial once per window, up to a limit per user and a limit in total.
    pub(crate) fn log_denial(
        &self,
        now: Instant,
        Denial { principal, operation, kind, name }: Denial<'_>,
    ) {
        let mut state = self.state.locked();
        if let Some((since, _)) = &state.denials
            && now.saturating_duration_since(*since) >= DENIALS_LOG_PERIOD
        {
            state.denials = None;
        }

        let (_, logged) = state.denials.get_or_insert_with(|| (now, BTreeSet::new()));
        if logged.len() >= DENIALS_LOGGED_MAX {
            return;
        }

        let user = principal.user;
        let host = principal.host;
        let operation = operation.name();
        let kind = kind.name();
        let suffix = match DENIALS_LOGGED_PER_USER_MAX
            - logged.iter().filter(|(whose, _)| whose == user).count()
        {
            0 => return,
            1 => "; suppressing denials for this user for up to a minute",
            _ => "",
        };

        let message = visible(&format!(
            "denied: user '{user:.255}' from {host} lacks `{operation}` on {kind} '{name:.255}'"
        ));
        if logged.insert((user.to_owned(), message.clone())) {
            drop(state);
            let message = message + suffix;
            self.emit((Level::WARN, "authorization_failed"), &message);
            self.enqueue(message, DENIALS_LOGGED_MAX);
        }
    }

    fn emit(&self, (level, event): (Level, &str), message: &str) {
        let node = self.node.map(BrokerId::get);
        let message = visible(message);
        match level {
            Level::ERROR => tracing::error!(target: "klog::broker", node, %event, "{message}"),
            Level::WARN => tracing::warn!(target: "klog::broker", node, %event, "{message}"),
            _ => tracing::info!(target: "klog::broker", node, %event, "{message}"),
        }
    }

    /// Recurring messages are dropped once `queued_max` are waiting, because most programs never
    /// call [`Notices::take`].
    fn enqueue(&self, message: String, queued_max: usize) {
        let mut queue = self.queue.locked();
        if queue.len() < queued_max {
            queue.push(message);
            self.added.notify_one();
        }
    }

    /// Removes and returns the queued messages, oldest first.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.queue.locked())
    }

    /// Waits until [`Notices::take`] may return a message.
    pub async fn added(&self) {
        self.added.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denials_are_deduplicated_and_rate_limited() {
        let notices = Notices::default();
        let began = Instant::now();
        let deny_to = |user: &str, now, name: &str| {
            let principal = Requester { user, host: "10.0.0.7" };
            notices.log_denial(
                now,
                Denial {
                    principal,
                    operation: AclOperation::Read,
                    kind: ResourceKind::Group,
                    name,
                },
            );
        };
        let deny = |now, name: &str| deny_to("bob", now, name);
        ["a\nb", "a\nb"].into_iter().for_each(|name| deny(began, name));
        assert_eq!(
            notices.take(),
            ["denied: user 'bob' from 10.0.0.7 lacks `read` on group 'a\\nb'"]
        );
        (0..1000).for_each(|number| deny(began, &number.to_string()));
        assert_eq!(notices.take().len(), DENIALS_LOGGED_PER_USER_MAX - 1);
        (0..1000).for_each(|number| deny_to(&number.to_string(), began, "a"));
        assert_eq!(notices.take().len(), DENIALS_LOGGED_MAX - DENIALS_LOGGED_PER_USER_MAX);
        deny(began + DENIALS_LOG_PERIOD, "0");
        assert_eq!(notices.take().len(), 1);
        (2..1000).for_each(|period| deny(began + DENIALS_LOG_PERIOD * period, "0"));
        assert_eq!(notices.take().len(), DENIALS_LOGGED_MAX, "the queue is bounded");
    }
}
