//! Errors that cross the layers of the broker.

use std::io;
use std::path::PathBuf;

use crate::broker::config::listeners::ListenerError;
use crate::config::ConfigError;
use crate::controller::TooLarge;
use crate::log::{FolderError, LogError};
use crate::raft::RaftError;
use crate::types::files::OLD_METADATA;
use crate::types::{BrokerId, Uuid};

/// Emptying the whole data directory would lose unreplicated partitions, and those whose last in-sync replica is here.
const LEARN_METADATA: &str = "if the other nodes are healthy, move only that directory away; the node then fetches the metadata from them and \
         keeps its records";

const RESTORE_METADATA: &str = "restore that directory from a backup; 'klog log dump' can read the records without it";

/// Why a node does not start.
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
    Folder(#[from] FolderError),
    /// A partition cannot be opened.
    #[error("cannot use the data directory: {0}")]
    Partitions(#[from] PartitionsError),
    /// The cluster metadata does not match the data directory.
    #[error("cannot use the data directory: {0}")]
    Metadata(#[from] MetadataError),
    /// The metadata log cannot be opened.
    #[error("cannot use the data directory: {0}")]
    Quorum(#[from] RaftError),
    /// The files of the metadata log are damaged, or do not belong together.
    #[error("cannot use the data directory: in {}, {error}: {}", folder.display(), if *has_others { LEARN_METADATA } else { RESTORE_METADATA })]
    DamagedQuorum {
        /// Their directory.
        folder: PathBuf,
        /// What is wrong there.
        error: RaftError,
        /// Whether other nodes have the metadata, too.
        has_others: bool,
    },
    /// The broker epoch file cannot be written.
    #[error("cannot use the data directory: {}: {error}", path.display())]
    Note {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// `sasl.enabled.mechanisms` names an unsupported mechanism.
    #[error("sasl.enabled.mechanisms: unsupported mechanism {name}; expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")]
    NoSuchLogin {
        /// The configured value.
        name: String,
    },
    /// All listeners require SASL, but no user exists.
    #[error(
        "sasl.enabled.mechanisms is set but no user exists, so no client could authenticate: create a super user with 'klog \
         serve --first-user NAME', or declare PLAIN users in listener.name.NAME.plain.sasl.jaas.config"
    )]
    NobodyCanLogIn,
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
    #[error("super.users: invalid principal '{name}'; expected User:NAME, with entries separated by ';'")]
    NoUser {
        /// The configured value.
        name: String,
    },
    /// The authorizer would deny every request.
    #[error(
        "authorizer.class.name is set but there are no super users or ACLs, so every request would be denied: add --set \
         super.users=User:NAME (unauthenticated clients are User:ANONYMOUS) or, with sasl.enabled.mechanisms, --first-user \
         NAME"
    )]
    NobodyMay,
    /// The node failed while starting.
    #[error("{0}")]
    Failed(String),
}

/// Where Apache Kafka keeps its metadata.
pub const KAFKAS_LOG: &str = "__cluster_metadata-0";

/// Why the node's metadata cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The data directory is not usable.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The directory belongs to another node.
    #[error("{} belongs to node {found}, not to node {own}: start with --node-id {found}, or use another directory (--data)", path.display())]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The id stored in the directory.
        found: BrokerId,
        /// This node's id.
        own: BrokerId,
    },
    /// The directory belongs to another cluster.
    #[error("{} belongs to cluster {found}, not to cluster {own}: use another directory (--data)", path.display())]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The id stored in the directory.
        found: String,
        /// Which cluster this node is in.
        own: Uuid,
    },
    /// The directory belongs to Apache Kafka, which would not start if klog added its files.
    #[error("{} belongs to Apache Kafka (it contains {KAFKAS_LOG}): use another directory (--data); 'klog mirror' copies topics \
         from a running Kafka cluster", path.display())]
    OfKafka {
        /// The directory.
        path: PathBuf,
    },
    /// The directory has partitions but no metadata log.
    #[error(
        "{} contains partitions but no metadata log (klog-quorum/raft.log): it belongs to another broker, or the log was \
         lost; restore the log, or use another directory (--data)",
        path.display()
    )]
    NoMetadata {
        /// The directory.
        path: PathBuf,
    },
    /// The directory has partitions but no `meta.properties`.
    #[error(
        "{} contains partitions but no meta.properties: restore the file, or recreate it with the lines cluster.id=ID and \
         node.id=N. Starting with a wrong cluster id reports the correct one. The node id is not checked: using another \
         node's id deletes partitions",
        path.display()
    )]
    NoOwner {
        /// The directory.
        path: PathBuf,
    },
    /// The metadata was restored from an older backup, or comes from another cluster.
    #[error("{} was written with newer metadata than the cluster has now: restore the newer klog-quorum, or use another directory \
         (--data)", path.display())]
    OldMetadata {
        /// The directory.
        path: PathBuf,
    },
    /// The metadata log has lost its end, and what is left names no other voter.
    #[error(
        "{} was written with newer metadata than it contains now: the last {lost_count} change(s) are corrupt or missing. \
         Restore klog-quorum from a backup. To start without those changes, which deletes the topics they created, back up \
         what you need and remove the files klog-applied and klog-broker-epoch. If other nodes have joined this one, move \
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
    #[error("{} was written by an older klog, which stored the metadata in {OLD_METADATA}: use another directory (--data)", path.display())]
    TooOld {
        /// The directory.
        path: PathBuf,
    },
}

/// Why the partitions cannot be opened or kept.
#[derive(Debug, thiserror::Error)]
pub enum PartitionsError {
    /// The data directory.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// A partition's directory.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Why a command was not carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// This node is not the controller, and the controller cannot be reached.
    #[error(
        "this node is not the controller, or there is no controller; a request that reached an earlier controller may still \
         be applied"
    )]
    NotController,
    /// This node was the controller and ceased to be it meanwhile: the command may still be carried out, or not.
    #[error("the controller changed while the request was in flight; it may have been applied")]
    Lost,
    /// There was no answer in time.
    #[error("the controller did not respond in time")]
    TimedOut,
    /// The controller's queue is full.
    #[error("the controller is overloaded")]
    Busy,
    /// The command is more than the controller takes at once.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

/// Why no coordinator answers here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The group, or transactional id, belongs to a partition that this node does not lead, or that is not there.
    #[error("another node is the coordinator")]
    NotCoordinator,
    /// The partition is still being read.
    #[error("the coordinator is loading")]
    Loading,
    /// The partition cannot be read.
    #[error("the coordinator's records cannot be read")]
    Unreadable,
}
