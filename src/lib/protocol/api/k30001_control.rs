//! Key 30001, Control: the requests that a broker sends to the controller on its own behalf.
//! Inter-broker only.

use bytes::Bytes;

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// A request to the controller. Exactly one field is set, which selects the operation.
    ///
    /// `producer_ids` allocates a block of producer ids, and `who_leads` asks for the current
    /// controller. `confirm`, which overrides `who_leads`, asks for an index that covers every
    /// committed change.
    ControlRequest {
        register: Option<Register> => 0..; null 0..,
        heartbeat: Option<Heartbeat> => 0..; null 0..,
        alter: Option<AlterPartitions> => 0..; null 0..,
        create: Option<CreateOnDemand> => 0..; null 0..,
        producer_ids: bool => 0..,
        who_leads: bool => 0..; tag 0,
        first_user: Vec<FirstCredential> => 0..; tag 1,
        confirm: bool => 0..; tag 2,
    }
    /// Registers a new incarnation of a broker. `clean_epoch` describes the state of its logs:
    ///
    /// | Value | Meaning |
    /// |---|---|
    /// | 0 or more | The broker shut down cleanly in this epoch |
    /// | -1 | The logs may have lost their tails. Those in `short` are known to lack committed records |
    /// | -2 | The broker has no logs |
    /// | -3 | The logs in `short` are empty. Only klog 0.1.3 sends this, and it changes nothing |
    Register {
        broker: i32 => 0..,
        incarnation: Uuid => 0..,
        clean_epoch: i64 => 0..; default -1,
        advertised: Option<Address> => 0..; null 0..,
        internal: Option<Address> => 0..; null 0..,
        rack: Option<String> => 0..; null 0..,
        short: Vec<ShortLog> => 0..; tag 0,
        min_in_sync: i32 => 0..; tag 1,
        listeners: Vec<Listener> => 0..; tag 2,
        has_default_min_isr: bool => 0..; tag 3,
    }
    /// The advertised address of one client listener.
    Listener { name: String => 0.., address: Address => 0.. }
    /// A partition whose log on a registered broker lacks committed records.
    ShortLog { topic: Uuid => 0.., index: i32 => 0.. }
    /// A host and a port.
    Address { host: String => 0.., port: u16 => 0.. }
    /// A broker's heartbeat. `applied` is the last metadata log index that it has applied, and
    /// `ready` means that it can lead partitions. `leaving` requests a controlled shutdown, and
    /// `returning` cancels one.
    Heartbeat {
        broker: i32 => 0..,
        epoch: i64 => 0..,
        applied: i64 => 0..,
        ready: bool => 0..,
        leaving: bool => 0..,
        returning: bool => 0..; tag 0,
    }
    /// The ISR changes that a leader proposes. `from` and `epoch` identify the broker and its
    /// registration.
    AlterPartitions { from: i32 => 0.., epoch: i64 => 0.., changes: Vec<PartitionChange> => 0.. }
    /// The proposed ISR of one partition.
    PartitionChange {
        topic: Uuid => 0..,
        index: i32 => 0..,
        leader_epoch: i32 => 0..,
        partition_epoch: i32 => 0..,
        isr: Vec<IsrMember> => 0..,
    }
    /// A replica, with the broker epoch that the leader knows for it.
    IsrMember { broker: i32 => 0.., epoch: i64 => 0.. }
    /// Topics to create automatically because a client has asked for them.
    CreateOnDemand { names: Vec<String> => 0.. }
    /// A SCRAM credential of the user to create if the cluster has no users. The fields are those
    /// of AlterUserScramCredentials.
    FirstCredential { user: String => 0.., mechanism: i8 => 0.., iterations: i32 => 0.., salt: Bytes => 0.., salted: Bytes => 0.. }
    /// The controller's response. `outcome` is one of the constants in this module. For a
    /// heartbeat, `session_ms` is the controller's session timeout.
    ControlResponse {
        outcome: i8 => 0..,
        leader: i32 => 0..; default -1,
        index: i64 => 0..,
        epoch: i64 => 0..; default -1,
        fenced: bool => 0..,
        error_code: i16 => 0..,
        altered: Vec<PartitionAnswer> => 0..,
        producer_id: i64 => 0..; default -1,
        leader_address: Option<String> => 0..; tag 0; null 0..,
        session_ms: i64 => 0..; tag 1,
    }
    /// The result of one proposed ISR change, as a Kafka error code.
    PartitionAnswer {
        topic: Uuid => 0..,
        index: i32 => 0..,
        error_code: i16 => 0..,
    }
}

/// The request succeeded. The sender must apply the metadata log up to `index` before it acts on
/// the result.
pub const DONE: i8 = 0;
/// The receiver is not the controller. `leader` and `leader_address` name the likely controller.
pub const NOT_CONTROLLER: i8 = 1;
/// The sender's broker epoch is stale, so it must register again.
pub const STALE: i8 = 2;
/// The controller cannot handle the request now. The sender should retry.
pub const LATER: i8 = 3;
