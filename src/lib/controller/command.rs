//! What can be asked of the controller. Must never know wire codes.

use std::collections::BTreeMap;
use std::fmt;

use crate::access::{Acl, AclFilter};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId, Uuid};

use super::access::{CredentialChange, QuotaChange};

/// Something asked of the controller.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// A process has started as a node. It is fenced until [`Command::UnfenceBroker`]; the same process asking again changes only addresses.
    RegisterBroker(Registration),
    /// A node has shown that it is alive and has the image: it may lead.
    UnfenceBroker(BrokerLife),
    /// A node is dead, or silent for too long, or goes: others lead from now on.
    FenceBroker(BrokerLife),
    /// A node is about to go: it leads no more where another can.
    BeginShutdown(BrokerLife),
    /// A node that was about to go stays after all.
    EndShutdown(BrokerLife),
    /// A node belongs to the cluster no more. It may be alive: then it finds its epoch refused.
    UnregisterBroker {
        /// Its number.
        broker: BrokerId,
    },
    /// A leader found others in sync than before (KIP-497, KIP-903).
    AlterPartitions {
        /// Who asks.
        from: BrokerLife,
        /// What it found.
        changes: Vec<IsrChange>,
    },
    /// Replicas move to other nodes, or stay after all (KIP-455).
    Reassign {
        /// The partitions, as they were named.
        partitions: Vec<Reassignment>,
        /// Whether a partition may get more or fewer replicas than it has.
        replication_may_change: bool,
    },
    /// Nodes that lead too few of the partitions whose first replica they are lead them again, where they are in sync.
    BalanceLeaders,
    /// Changes nothing. That it is answered shows that its controller still is the one.
    Confirm,
    /// New topics.
    CreateTopics {
        /// The topics.
        topics: Vec<NewTopic>,
        /// Whether to answer only, and make nothing.
        validate_only: bool,
    },
    /// Topics go.
    DeleteTopics {
        /// The topics.
        topics: Vec<TopicKey>,
        /// Whether somebody with the cluster's secret asks: `delete.topic.enable` is for clients.
        by_operator: bool,
    },
    /// Topics grow.
    CreatePartitions {
        /// The topics.
        topics: Vec<MorePartitions>,
        /// Whether to answer only, and make nothing.
        validate_only: bool,
    },
    /// Settings change.
    AlterConfigs {
        /// What changes.
        changes: Vec<ConfigChange>,
        /// Whether to answer only, and change nothing.
        validate_only: bool,
    },
    /// Other replicas are to lead.
    ElectLeaders {
        /// Which replicas may.
        election: Election,
        /// The partitions, as they were named; `None` is all of them, of which only those that change are answered.
        partitions: Option<Vec<(String, i32)>>,
    },
    /// A block of producer ids for one node.
    AllocateProducerIds,
    /// Users get other credentials, or lose them (KIP-554).
    AlterCredentials {
        /// What changes.
        changes: Vec<CredentialChange>,
        /// Whether another controller may have done it already: a credential that is to go need not be there then.
        is_sent_again: bool,
    },
    /// These credentials are set if the cluster has none at all. Every node that is started with a first user may ask it.
    MakeFirstUser(Vec<CredentialChange>),
    /// Clients get other quotas (KIP-546).
    AlterQuotas {
        /// What changes.
        changes: Vec<QuotaChange>,
        /// Whether to answer only, and change nothing.
        validate_only: bool,
    },
    /// New access rules.
    CreateAcls(Vec<Acl>),
    /// Access rules go: all that any of these means.
    DeleteAcls(Vec<AclFilter>),
}

impl Command {
    /// Whether its asker takes "nothing to change" to mean that things are as it wants them.
    pub fn vouches_for_state(&self) -> bool {
        match self {
            Command::AlterConfigs { validate_only, .. }
            | Command::AlterQuotas { validate_only, .. }
            | Command::CreatePartitions { validate_only, .. } => !validate_only,
            // Not those that are made on demand: they are asked for until they are there.
            Command::CreateTopics { topics, validate_only } => !validate_only && topics.iter().any(|topic| topic.sending.is_some()),
            Command::Confirm
            | Command::Reassign { .. }
            | Command::ElectLeaders { .. }
            | Command::DeleteTopics { .. }
            | Command::AlterCredentials { .. }
            | Command::CreateAcls(_)
            | Command::DeleteAcls(_) => true,
            Command::RegisterBroker(_)
            | Command::UnfenceBroker(_)
            | Command::FenceBroker(_)
            | Command::BeginShutdown(_)
            | Command::EndShutdown(_)
            | Command::UnregisterBroker { .. }
            | Command::AlterPartitions { .. }
            | Command::BalanceLeaders
            | Command::AllocateProducerIds
            | Command::MakeFirstUser(_) => false,
        }
    }
}

/// What a node that comes back has of the logs that it wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Logs {
    /// All of them, as it wrote them under that epoch. Where that is not the epoch of its last registration they are of before.
    Whole(BrokerEpoch),
    /// Some may have lost their ends: it is no member of any ISR or ELR any more.
    Unsure,
    /// None: its disk is a new one. It is not to lead as the last that is known to have led either.
    Gone,
    /// Said by a process that is registered and has opened them: these lack committed records, and it counts for them as if they were gone.
    Short(Vec<(TopicId, PartitionIndex)>),
    /// Said by such a process too: these hold nothing, and a power cut may have taken what they had. Any other replica has no less.
    /// Said again once it is active: it has waited long enough for those that are away.
    Bare(Vec<(TopicId, PartitionIndex)>),
}

/// A process that wants to be a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The node's number.
    pub broker: BrokerId,
    /// Names the process: random, made once at its start.
    pub incarnation: Uuid,
    /// What it still has of its logs.
    pub logs: Logs,
    /// See [`super::Broker::advertised`].
    pub advertised: Option<(String, u16)>,
    /// See [`super::Broker::listeners`].
    pub listeners: BTreeMap<String, (String, u16)>,
    /// See [`super::Broker::internal`]; nothing where the node is alone.
    pub internal: Option<(String, u16)>,
    /// Its rack.
    pub rack: Option<String>,
    /// The `min.insync.replicas` that it was started with, from 1; an earlier version does not say.
    pub min_in_sync: Option<u32>,
}

/// A node, and which of its registrations is meant: what is said of an older one is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerLife {
    /// Its number.
    pub broker: BrokerId,
    /// The epoch that its registration was answered with.
    pub epoch: BrokerEpoch,
}

/// A leader's proposal of an ISR for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The partition's topic.
    pub topic: TopicId,
    /// The partition's number.
    pub index: PartitionIndex,
    /// The epoch under which it leads.
    pub leader_epoch: LeaderEpoch,
    /// The state of the partition that it goes from.
    pub partition_epoch: i32,
    /// The new ISR, with the epochs under which the leader knows its members.
    pub isr: Vec<BrokerLife>,
}

/// Where the replicas of one partition are to be. Nothing in it is checked yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// Broker ids, the preferred leader first; `None` takes back what is under way.
    pub replicas: Option<Vec<i32>>,
}

/// Which replica is to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first of the partition's replicas, if it is in sync.
    Preferred,
    /// Any, where nobody leads; acked records can be lost.
    Unclean,
}

/// How many replicas a new topic gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// `default.replication.factor`.
    Default,
    /// So many, or none is made.
    Exactly(i16),
    /// So many where there are as many nodes, else one on each. Nodes that are still to come count, and none is made before they are there.
    AtMost(i16),
}

/// The replicas of one partition as a client chose them, the preferred leader first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The partition's number.
    pub partition: i32,
    /// Broker ids.
    pub replicas: Vec<i32>,
}

/// A topic to be made. Nothing in it is checked yet.
#[derive(Clone, Debug, PartialEq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// How many partitions; `None` is `num.partitions`.
    pub partitions: Option<i32>,
    /// How many replicas.
    pub replication: Replication,
    /// Where they go, if the client says so: then the two above must be at their defaults.
    pub assignments: Vec<Assignment>,
    /// Its settings; a null value is refused.
    pub settings: Vec<(String, Option<String>)>,
    /// Which request asks for it, where that may be sent again.
    pub sending: Option<Sending>,
}

/// One sending of a client's request. When a controller is lost, nobody knows whether it carried the request out, and the next one is asked
/// the same: by the id of a topic that is there it knows that this very request has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sending {
    /// Names the request, the same in each sending.
    pub request: Uuid,
    /// How often it was sent before. A topic that is deleted between two sendings is not made again under the id that it had.
    pub earlier_count: u16,
    /// Which of the topics in the request this is.
    pub item: u16,
}

impl Sending {
    /// The id of what is made: the request's name, and four bytes that tell the sending and the item.
    pub fn topic_id(&self) -> TopicId {
        let mut bytes = self.request.to_bytes();
        let [a, b] = self.earlier_count.to_be_bytes();
        let [c, d] = self.item.to_be_bytes();
        bytes[12..].copy_from_slice(&[a, b, c, d]);
        Uuid::from_bytes(bytes)
    }

    /// Whether this request has made a topic of that id, in whichever sending.
    pub fn has_made(&self, id: TopicId) -> bool {
        self.request.to_bytes()[..12] == id.to_bytes()[..12]
    }
}

/// A topic as clients name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

impl fmt::Display for TopicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TopicKey::Name(name) => write!(f, "Topic '{name}'"),
            TopicKey::Id(id) => write!(f, "Topic id {id}"),
        }
    }
}

/// A topic that is to have more partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MorePartitions {
    /// Its name.
    pub topic: String,
    /// How many it is to have.
    pub count: i32,
    /// Where each new one goes, if the client says so.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// Whose settings change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// A topic's.
    Topic(String),
    /// One node's.
    Broker(BrokerId),
    /// All nodes'.
    Cluster,
    /// A consumer group's.
    Group(String),
}

/// A change of one resource's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// Whose settings.
    pub resource: Resource,
    /// What changes.
    pub change: Change,
}

/// How settings change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Each key by itself; what is not named stays (KIP-339).
    Each(Vec<(String, Operation)>),
    /// These take the place of all that were there.
    All(Vec<(String, Option<String>)>),
}

/// What happens to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// It gets a value; null is refused.
    Set(Option<String>),
    /// It goes back to its default.
    Delete,
    /// Items are added to a list.
    Append(Option<String>),
    /// Items are taken out of a list.
    Subtract(Option<String>),
}
