//! Errors that cross the layers of the broker.

use std::io;
use std::path::PathBuf;

use crate::broker::config::listeners::ListenerError;
use crate::broker::controller::TooLarge;
use crate::broker::log::{DataDirError, LogError};
use crate::broker::quorum::RaftError;
use crate::config::ConfigError;
use crate::types::files::OLD_METADATA;
use crate::types::{BrokerId, Uuid};

/// Emptying the whole data directory would lose unreplicated partitions, and those whose last
/// in-sync replica is here.
const LEARN_METADATA: &str = "if the other nodes are healthy, move only that directory away; the \
     node then fetches the metadata from them and keeps its records";

/// The advice if no other node has the metadata.
const RESTORE_METADATA: &str =
    "restore that directory from a backup; 'klog log dump' can read the records without it";

/// An error from [`Server::start`](crate::broker::Server::start).
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address cannot be listened on.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The configured address.
        address: String,
        /// The underlying error.
        error: io::Error,
    },
    /// The data directory cannot be used.
    #[error("cannot use the data directory: {0}")]
    DataDir(#[from] DataDirError),
    /// A partition cannot be opened.
    #[error("cannot use the data directory: {0}")]
    Partitions(#[from] PartitionsError),
    /// The cluster metadata does not match the data directory.
    #[error("cannot use the data directory: {0}")]
    Metadata(#[from] MetadataError),
    /// The metadata log cannot be opened.
    #[error("cannot use the data directory: {0}")]
    Quorum(#[from] RaftError),
    /// The files of the metadata log are damaged or inconsistent with each other.
    #[error(
        "cannot use the data directory: in {}, {error}: {}",
        dir.display(), if *has_others { LEARN_METADATA } else { RESTORE_METADATA }
    )]
    DamagedQuorum {
        /// The quorum directory.
        dir: PathBuf,
        /// The underlying error.
        error: RaftError,
        /// Whether other voters have a copy of the metadata.
        has_others: bool,
    },
    /// The broker epoch file cannot be written.
    #[error("cannot use the data directory: {}: {error}", path.display())]
    EpochFile {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// `sasl.enabled.mechanisms` names an unsupported mechanism.
    #[error(
        "sasl.enabled.mechanisms: unsupported mechanism {name}; expected PLAIN, SCRAM-SHA-256, \
         SCRAM-SHA-512 or OAUTHBEARER"
    )]
    NoSuchLogin {
        /// The configured value.
        name: String,
    },
    /// All listeners require SASL, but no user exists.
    #[error(
        "sasl.enabled.mechanisms is set but no user exists, so no client could authenticate: \
         create a super user with 'klog serve --first-user NAME', or declare PLAIN users in \
         listener.name.NAME.plain.sasl.jaas.config"
    )]
    NoCredentials,
    /// The broker configs are invalid.
    #[error(transparent)]
    Settings(#[from] ConfigError),
    /// The listener configuration is invalid.
    #[error(transparent)]
    Listeners(#[from] ListenerError),
    /// The TLS configuration is invalid.
    #[error("invalid TLS configuration: {0}")]
    Tls(io::Error),
    /// `authorizer.class.name` names an unsupported authorizer.
    #[error(
        "authorizer.class.name: unsupported authorizer {name}; expected \
         org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    )]
    NoSuchAuthorizer {
        /// The configured value.
        name: String,
    },
    /// `super.users` contains an invalid principal.
    #[error(
        "super.users: invalid principal '{name}'; expected User:NAME, with entries separated by \
         ';'"
    )]
    NoUser {
        /// The configured value.
        name: String,
    },
    /// The authorizer would deny every request.
    #[error(
        "authorizer.class.name is set but there are no super users or ACLs, so every request \
         would be denied: add --set super.users=User:NAME (unauthenticated clients are \
         User:ANONYMOUS) or, with sasl.enabled.mechanisms, --first-user NAME"
    )]
    NoSuperUser,
    /// The node failed while starting.
    #[error("{0}")]
    Failed(String),
}

/// The directory of Apache Kafka's metadata log.
pub const KAFKAS_LOG: &str = "__cluster_metadata-0";

/// The metadata and the data directory do not match.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The data directory is not usable.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The directory belongs to another node.
    #[error("{} belongs to node {found}, not to node {own}: start with --node-id {found}, or use \
         another directory (--data)", path.display())]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The id stored in the directory.
        found: BrokerId,
        /// This node's id.
        own: BrokerId,
    },
    /// The directory belongs to another cluster.
    #[error(
        "{} belongs to cluster {found}, not to cluster {own}: use another directory (--data)",
        path.display()
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The id stored in the directory.
        found: String,
        /// The id of the cluster that this node has joined.
        own: Uuid,
    },
    /// The directory belongs to Apache Kafka, which would not start if klog added its files.
    #[error("{} belongs to Apache Kafka (it contains {KAFKAS_LOG}): use another directory \
         (--data); 'klog mirror' copies topics from a running Kafka cluster", path.display())]
    OfKafka {
        /// The directory.
        path: PathBuf,
    },
    /// The directory has partitions but no metadata log.
    #[error(
        "{} contains partitions but no metadata log (klog-quorum/raft.log): it belongs to another \
         broker, or the log was lost; restore the log, or use another directory (--data)",
        path.display()
    )]
    NoMetadata {
        /// The directory.
        path: PathBuf,
    },
    /// The directory has partitions but no `meta.properties`.
    #[error(
        "{} contains partitions but no meta.properties: restore the file, or recreate it with the \
         lines cluster.id=ID and node.id=N. Starting with a wrong cluster id reports the correct \
         one. The node id is not checked: using another node's id deletes partitions",
        path.display()
    )]
    NoOwner {
        /// The directory.
        path: PathBuf,
    },
    /// The metadata was restored from an older backup, or comes from another cluster.
    #[error("{} was written with newer metadata than the cluster has now: restore the newer \
         klog-quorum, or use another directory (--data)", path.display())]
    OldMetadata {
        /// The directory.
        path: PathBuf,
    },
    /// The metadata log has lost committed entries, and there is no other voter to fetch them from.
    #[error(
        "{} was written with newer metadata than it contains now: the last {lost_count} change(s) \
         are corrupt or missing. Restore klog-quorum from a backup. To start without those \
         changes, which deletes the topics they created, back up what you need and remove the \
         files klog-applied and klog-broker-epoch. If other nodes have joined this one, move \
         klog-quorum away instead and list them in --peers",
        path.display()
    )]
    ShortMetadata {
        /// The directory.
        path: PathBuf,
        /// How many entries of the log are known to be lost.
        lost_count: u64,
    },
    /// The directory was written by a klog version without cluster support.
    #[error("{} was written by an older klog, which stored the metadata in {OLD_METADATA}: use \
         another directory (--data)", path.display())]
    TooOld {
        /// The directory.
        path: PathBuf,
    },
}

/// An error while opening, updating or closing a node's partitions.
#[derive(Debug, thiserror::Error)]
pub enum PartitionsError {
    /// An operation on the data directory failed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// An operation on a partition's log failed.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// The controller did not return a result for a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// This node is not the controller, and the controller cannot be reached.
    #[error(
        "this node is not the controller, or there is no controller; a request that reached an \
         earlier controller may still be applied"
    )]
    NotController,
    /// The controller changed while the command was in flight. The command may or may not have been
    /// applied.
    #[error("the controller changed while the request was in flight; it may have been applied")]
    Lost,
    /// The controller did not respond in time.
    #[error("the controller did not respond in time")]
    TimedOut,
    /// The controller's queue is full.
    #[error("the controller is overloaded")]
    Busy,
    /// The command exceeds the controller's size limits.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

/// The coordinator for a group or transactional id is not available on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The coordinator's partition does not exist, or this node does not lead it.
    #[error("another node is the coordinator")]
    NotCoordinator,
    /// The coordinator is still loading its partition.
    #[error("the coordinator is loading")]
    Loading,
    /// The coordinator's partition cannot be read.
    #[error("the coordinator's records cannot be read")]
    Unreadable,
}
