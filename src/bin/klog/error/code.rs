//! The `code` of a JSON error. Scripts match on it, so one condition has one code, whether klog or
//! a broker has detected it.

use klog::client::ErrorCode;
use serde::{Serialize, Serializer};

/// A row is the variant, its name, its meaning, and the Kafka error codes for the same condition.
macro_rules! codes {
    ($($variant:ident $name:literal $meaning:literal $(for $($kafka:ident)|+)?;)*) => {
        /// A stable identifier of a failure.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $(#[doc = $meaning] $variant,)*
            /// A Kafka error code for which there is no other variant. [`Code::from`] decides that.
            Kafka(ErrorCode),
        }

        /// Each code other than Kafka's, with its meaning.
        const TABLE: &[(Code, &str)] = &[$((Code::$variant, $meaning)),*];

        impl Code {
            /// Returns the text in JSON.
            pub fn name(self) -> &'static str {
                match self {
                    $(Code::$variant => $name,)*
                    Code::Kafka(code) => code.name(),
                }
            }
        }

        impl From<ErrorCode> for Code {
            fn from(code: ErrorCode) -> Code {
                match code {
                    $($($(ErrorCode::$kafka)|+ => Code::$variant,)?)*
                    code => Code::Kafka(code),
                }
            }
        }
    };
}

// docs/reference/error-codes.md has the same rows.
codes! {
    // General
    Usage "usage" "The command line is invalid";
    Failed "failed" "Any failure without a more specific code";
    Io "io" "A file or socket failed";
    Interrupted "interrupted" "A signal stopped the command";
    Timeout "timeout" "A request or a wait took too long" for RequestTimedOut;
    Unconfirmed "unconfirmed" "The confirmation was refused, or needs `-y`";
    Outdated "outdated" "The state changed meanwhile: run the command again";
    LimitExceeded "limit_exceeded" "The result exceeds a limit";
    NoThreads "no_threads" "Threads cannot be started";
    NoHome "no_home" "`HOME` is not set";
    UnknownProfile "unknown_profile" "No such profile";
    ReadOnly "read_only" "The profile is read-only";
    UnknownProperty "unknown_property" "The profile lacks the property";

    // Connections
    Unreachable "unreachable" "No connection to a broker";
    Disconnected "disconnected" "A broker closed the connection";
    Closed "closed" "The producer or consumer was closed";
    Login "login" "Authentication failed" for SaslAuthenticationFailed;
    NoToken "no_token" "No token, password or AWS credentials";
    Unsupported "unsupported" "The broker lacks an API or feature" for UnsupportedVersion;
    MalformedAnswer "malformed_answer" "A response cannot be decoded";
    OtherCluster "other_cluster" "The cluster id has changed";

    // Administration
    UnknownTopic "unknown_topic" "No such topic" for UnknownTopicOrPartition | UnknownTopicId;
    UnknownPartition "unknown_partition" "No such partition";
    UnknownBroker "unknown_broker" "No such broker or node" for BrokerIdNotRegistered;
    UnknownSetting "unknown_setting" "No such config";
    UnknownUser "unknown_user" "No such user" for ResourceNotFound;
    UnknownAcl "unknown_acl" "No ACL matches";
    NoQuota "no_quota" "No such quota";
    UserExists "user_exists" "The user exists";
    Password "password" "The new password is invalid or unreadable";
    NoLeader "no_leader" "A partition has no leader" for LeaderNotAvailable;
    NoController "no_controller" "There is no controller" for NotController;
    TooFewBrokers "too_few_brokers" "More replicas than brokers" for InvalidReplicationFactor;
    InUse "in_use" "The broker still has replicas";
    NotMoved "not_moved" "A reassignment failed";
    NotDone "not_done" "A reassignment is still running";
    NotDeleted "not_deleted" "`--prune` was skipped after a failure";
    Impossible "impossible" "The cluster cannot be changed as the file says";
    LockedOut "locked_out" "The change would lock out its user, or a local cluster's commands";
    StateTopic "state_topic" "A service keeps its state in the topic";
    CleanupPolicy "cleanup_policy" "The topic's `cleanup.policy` lacks that cleanup";
    NoTimestamps "no_timestamps" "The records have no timestamps";

    // Groups and transactions
    UnknownGroup "unknown_group" "No such group" for GroupIdNotFound;
    UnknownMember "unknown_member" "No such member";
    GroupActive "group_active" "The group has members" for NonEmptyGroup;
    GroupType "group_type" "The group has another type";
    GroupConfigs "group_configs" "The share group's configs cannot be set";
    NothingCommitted "nothing_committed" "The group has no such offsets";
    NothingToReset "nothing_to_reset" "A reset selects no partition";
    NotCommitted "not_committed" "The last commit failed";
    NotMovedBack "not_moved_back" "The group stays past unprocessed records";
    RecordsLost "records_lost" "Records were deleted before their commit";
    UnknownTransactionalId "unknown_transactional_id" "No such transactional id"
        for TransactionalIdNotFound;
    UnknownTransaction "unknown_transaction" "No such open transaction";
    NotHanging "not_hanging" "The transaction is not hanging";
    NotKnownToHang "not_known_to_hang" "The transaction may not be hanging";
    Fenced "fenced" "Another producer has the transactional id" for ProducerFenced;
    Undecided "undecided" "The outcome of a commit is unknown";

    // Records
    BadInput "bad_input" "The input cannot be parsed";
    NoTopic "no_topic" "A record names no topic";
    NotStored "not_stored" "A record was not stored";
    WrongPartition "wrong_partition" "A key would be in the wrong partition";
    OffsetOutOfRange "offset_out_of_range" "The log lacks the offset" for OffsetOutOfRange;
    CorruptRecords "corrupt_records" "A batch is corrupt" for CorruptMessage;
    NoRecords "no_records" "There are no records to work on";
    AmbiguousKeys "ambiguous_keys" "A key is in several partitions";
    FormatTooNarrow "format_too_narrow" "A size does not fit the `-f` format";
    JqFailed "jq_failed" "A jq expression failed";
    JqEditsRecord "jq_edits_record" "A filter tries to edit records";
    MapFailed "map_failed" "`--map` gave no valid record";
    UnknownField "unknown_field" "An expression seems to misspell a field, or to compare it with the wrong type";
    NotMasked "not_masked" "A result still has data that its expression is meant to hide";
    ExecFailed "exec_failed" "A program failed or cannot be run";
    ReaderFailed "reader_failed" "The reader of stdout failed";
    TooManyDeadLetters "too_many_dead_letters" "Too many records failed in a row";

    // Copies, mirrors and redrives
    TopicRemade "topic_remade" "The topic was deleted or recreated";
    TopicHidden "topic_hidden" "The metadata omits a topic, as for lack of an ACL";
    SourceCut "source_cut" "The source was truncated";
    SourceGap "source_gap" "Records were deleted before they were read";
    TargetCut "target_cut" "The target lost acknowledged records";
    LossyTarget "lossy_target" "The target's configs would lose data";
    RecordExpired "record_expired" "A record is older than the target's retention";
    FilterChanged "filter_changed" "The filter differs from the earlier run's";
    GroupInUse "group_in_use" "The progress group belongs to an application";
    PositionUnknown "position_unknown" "An offset is too old to translate to the target";
    MirrorLoop "mirror_loop" "Mirrors would form a loop";
    PartitionCountsDiffer "partition_counts_differ" "The compared topics differ in partitions";
    CannotRedrive "cannot_redrive" "A dead letter has no usable origin";
    NewerState "newer_state" "A redrive would replace newer records";
    DamagedBackup "damaged_backup" "A backup is missing, damaged or incomplete";
    BackupInUse "backup_in_use" "Another backup is writing to the directory";
    TargetNotEmpty "target_not_empty" "A topic has records that the restore has not written";

    // Schemas
    NoRegistry "no_registry" "No registry is configured";
    RegistryUnreachable "registry_unreachable" "No connection to the registry";
    RegistryUnauthorized "registry_unauthorized" "Authentication to the registry failed";
    RegistryForbidden "registry_forbidden" "The registry denies access";
    RegistryError "registry_error" "Any other error of the registry";
    UnknownSubject "unknown_subject" "No such subject";
    UnknownVersion "unknown_version" "No such version";
    UnknownSchema "unknown_schema" "No such schema id";
    InvalidSchema "invalid_schema" "A schema cannot be parsed";
    IncompatibleSchema "incompatible_schema" "The compatibility level forbids the schema";
    SchemaMismatch "schema_mismatch" "A record does not match its schema";
    SchemaConflict "schema_conflict" "A write conflicts with stored schemas or their ids";
    KeyHasSchema "key_has_schema" "`--partitioner` cannot hash a key with a schema";
    CannotDecode "cannot_decode" "`topic diff` cannot use a record's schema";

    // Local clusters and data directories
    NotLocal "not_local" "The command needs a local cluster";
    UnknownCluster "unknown_cluster" "No such cluster";
    UnknownService "unknown_service" "No such service";
    UnknownSnapshot "unknown_snapshot" "No such snapshot";
    Different "different" "The cluster exists with other settings";
    Running "running" "The cluster must be stopped first";
    Busy "busy" "Another command holds the cluster's lock";
    StateFile "state_file" "The cluster's state file is damaged";
    PortTaken "port_taken" "A port is in use";
    PortKept "port_kept" "A running cluster cannot change its port";
    NodeNotStarted "node_not_started" "A node did not start";
    WrongState "wrong_state" "The node is not in the state that the command needs";
    CutOff "cut_off" "The node is isolated";
    ReplicaDown "replica_down" "A needed replica is down";
    UnderReplicated "under_replicated" "Replicas did not catch up";
    LastNode "last_node" "The last node cannot be removed";
    NoMajority "no_majority" "Too few voters are running";
    NotLetGo "not_let_go" "The voter was not removed";
    TopicsNotMade "topics_not_made" "The topics were not created";
    FaultNotSet "fault_not_set" "The fault was not set";
    DataTaken "data_taken" "A broker is using the directory";
    DataForeign "data_foreign" "The data directory has unrelated files";
    DataOfOther "data_of_other" "Another cluster owns the directory";
    DataLost "data_lost" "The only voter has lost its data";
    OtherUser "other_user" "Another user owns the directory";
    NoLogs "no_logs" "The directory has no partitions";
    Damaged "damaged" "A log is damaged";
}

impl Code {
    /// The inverse of [`Code::name`], for a code that has passed through the library as text.
    pub fn named(name: &str) -> Code {
        let mut codes = TABLE.iter().map(|(code, _)| *code);
        codes.find(|code| code.name() == name).unwrap_or(Code::Failed)
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_lists_every_code() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/error-codes.md");
        let page = std::fs::read_to_string(path).expect("reads");
        let listed: Vec<&str> = page.lines().filter(|line| line.starts_with("| `")).collect();
        let row = |(code, meaning): &(Code, &str)| format!("| `{}` | {meaning} |", code.name());
        assert_eq!(listed, Vec::from_iter(TABLE.iter().map(row)));
    }

    #[test]
    fn names_are_distinct() {
        for (code, _) in TABLE {
            assert_eq!(Code::named(code.name()), *code);
        }
    }
}
