//! The records of the metadata log and their encoding.
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 | The record type |
//! | 1 | The version of the body, currently 0 |
//! | … | The body, a `message!` struct in the flexible encoding. Later versions add tagged fields, which older nodes skip |

use bytes::Bytes;

use crate::protocol::codec::{DecodeError, Reader, Version, Wire, Writer, message};
use crate::security::{
    Acl, AclEntry, AclOperation, Credential, EntityName, Mechanism, PatternType, Permission, Quota,
    QuotaEntity, QuotaKey, ResourceKind,
};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, ProducerId, TopicId, TopicName, Uuid,
};

use super::command::Resource;
use super::image::{Broker, Partition};

/// A change to the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Sets the cluster id. This is the first record of every log.
    Cluster {
        /// The id.
        id: Uuid,
    },
    /// Registers or updates a broker.
    Broker(Broker),
    /// Unregisters a broker.
    RemoveBroker {
        /// The broker id.
        id: BrokerId,
    },
    /// Creates a topic without partitions.
    Topic {
        /// The topic's name.
        name: TopicName,
        /// The topic's id.
        id: TopicId,
    },
    /// Creates or updates a partition.
    Partition {
        /// The partition's topic.
        topic: TopicId,
        /// The partition index.
        index: PartitionIndex,
        /// The complete new state.
        partition: Partition,
    },
    /// Deletes a topic with its partitions and configs.
    RemoveTopic {
        /// The topic's id.
        id: TopicId,
    },
    /// Sets or deletes a topic config.
    TopicSetting {
        /// The topic.
        topic: TopicId,
        /// The key.
        name: String,
        /// The value. `None` restores the default.
        value: Option<String>,
    },
    /// Sets or deletes a broker, cluster-wide or group config.
    Setting {
        /// The owner of the config.
        resource: Resource,
        /// The key.
        name: String,
        /// The value. `None` restores the default.
        value: Option<String>,
    },
    /// Allocates producer ids.
    ProducerIds {
        /// The first id that is still unallocated.
        next: ProducerId,
    },
    /// Sets or deletes a SCRAM credential.
    Credential {
        /// The user name.
        user: String,
        /// The mechanism.
        mechanism: Mechanism,
        /// The new credential. `None` deletes it.
        credential: Option<Credential>,
    },
    /// Sets or deletes a client quota.
    Quota {
        /// The user, client id or IP address.
        entity: QuotaEntity,
        /// The type of quota.
        key: QuotaKey,
        /// The new limit. `None` deletes the quota.
        quota: Option<Quota>,
    },
    /// Creates or deletes an ACL.
    Acl {
        /// The ACL.
        acl: Acl,
        /// `true` creates it and `false` deletes it.
        is_there: bool,
    },
}

/// Why a record could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record type or version is unknown to this version of klog.
    #[error(
        "unknown metadata record type {kind}, version {version}: it was written by a newer \
         version of klog"
    )]
    Unknown {
        /// The record type.
        kind: u8,
        /// The version of its body.
        version: u8,
    },
    /// The body does not match the record type.
    #[error("cannot decode a metadata record of type {kind}: {error}")]
    Malformed {
        /// The record type.
        kind: u8,
        /// The decoder's error.
        error: DecodeError,
    },
    /// A field has an invalid value.
    #[error("invalid {what} in a metadata record")]
    OutOfRange {
        /// The field.
        what: &'static str,
    },
}

message! {
    ClusterBody { id: Uuid => 0.. }
    BrokerBody {
        id: i32 => 0..,
        host: Option<String> => 0..; null 0..,
        port: i32 => 0..,
        rack: Option<String> => 0..; null 0..,
        epoch: i64 => 0..; tag 0,
        incarnation: Uuid => 0..; tag 1,
        fenced: bool => 0..; tag 2,
        in_controlled_shutdown: bool => 0..; tag 3,
        internal_host: Option<String> => 0..; tag 4; null 0..,
        internal_port: i32 => 0..; tag 5,
        served_epoch: i64 => 0..; tag 6; default -1,
        min_in_sync: i32 => 0..; tag 7,
        listeners: Vec<ListenerBody> => 0..; tag 8,
        has_default_min_isr: bool => 0..; tag 9,
    }
    ListenerBody { name: String => 0.., host: String => 0.., port: u16 => 0.. }
    RemoveBrokerBody { id: i32 => 0.. }
    TopicBody { name: String => 0.., id: Uuid => 0.. }
    PartitionBody {
        topic: Uuid => 0..,
        index: i32 => 0..,
        replicas: Vec<i32> => 0..,
        isr: Vec<i32> => 0..,
        leader: i32 => 0..; default -1,
        leader_epoch: i32 => 0..,
        partition_epoch: i32 => 0..,
        elr: Vec<i32> => 0..; tag 0,
        last_known_elr: Vec<i32> => 0..; tag 1,
        adding: Vec<i32> => 0..; tag 2,
        removing: Vec<i32> => 0..; tag 3,
        recovering: bool => 0..; tag 4,
        emptied: Vec<i32> => 0..; tag 5,
        left: Vec<i32> => 0..; tag 6,
        bare: Vec<i32> => 0..; tag 7,
    }
    RemoveTopicBody { id: Uuid => 0.. }
    TopicSettingBody {
        topic: Uuid => 0..,
        name: String => 0..,
        value: Option<String> => 0..; null 0..,
    }
    SettingBody {
        scope: i8 => 0..,
        of: String => 0..,
        name: String => 0..,
        value: Option<String> => 0..; null 0..,
    }
    ProducerIdsBody { next: i64 => 0.. }
    CredentialBody {
        user: String => 0..,
        mechanism: i8 => 0..,
        credential: Option<CredentialKeys> => 0..; null 0..,
    }
    CredentialKeys {
        salt: Bytes => 0..,
        stored_key: Bytes => 0..,
        server_key: Bytes => 0..,
        iterations: i32 => 0..,
    }
    QuotaBody { entity: Vec<QuotaPart> => 0.., key: String => 0.., quota: f64 => 0.. }
    QuotaPart { kind: String => 0.., name: Option<String> => 0..; null 0.. }
    AclBody {
        kind: i8 => 0..,
        name: String => 0..,
        pattern: i8 => 0..,
        principal: String => 0..,
        host: String => 0..,
        operation: i8 => 0..,
        permission: i8 => 0..,
        is_there: bool => 0..,
    }
}

const VERSION: u8 = 0;
const BODY: Version = Version { number: 0, flexible: true };

mod kind {
    pub const CLUSTER: u8 = 1;
    pub const BROKER: u8 = 2;
    pub const TOPIC: u8 = 3;
    pub const PARTITION: u8 = 4;
    pub const REMOVE_TOPIC: u8 = 5;
    pub const TOPIC_SETTING: u8 = 6;
    pub const SETTING: u8 = 7;
    pub const PRODUCER_IDS: u8 = 8;
    pub const REMOVE_BROKER: u8 = 9;
    pub const CREDENTIAL: u8 = 10;
    pub const QUOTA: u8 = 11;
    pub const ACL: u8 = 12;
}

mod scope {
    pub const BROKER: i8 = 1;
    pub const CLUSTER: i8 = 2;
    pub const GROUP: i8 = 3;
}

impl Record {
    /// Encodes the record.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Record::Cluster { id } => body(kind::CLUSTER, &ClusterBody { id: *id }),
            Record::Broker(broker) => body(kind::BROKER, &broker_body(broker)),
            Record::RemoveBroker { id } => {
                body(kind::REMOVE_BROKER, &RemoveBrokerBody { id: id.get() })
            }
            Record::Topic { name, id } => {
                body(kind::TOPIC, &TopicBody { name: name.to_string(), id: *id })
            }
            Record::Partition { topic, index, partition } => {
                body(kind::PARTITION, &partition_body(*topic, *index, partition))
            }
            Record::RemoveTopic { id } => body(kind::REMOVE_TOPIC, &RemoveTopicBody { id: *id }),
            Record::TopicSetting { topic, name, value } => body(
                kind::TOPIC_SETTING,
                &TopicSettingBody { topic: *topic, name: name.clone(), value: value.clone() },
            ),
            Record::Setting { resource, name, value } => {
                let (scope, of) = match resource {
                    Resource::Broker(id) => (scope::BROKER, id.to_string()),
                    Resource::Cluster => (scope::CLUSTER, String::new()),
                    Resource::Group(name) => (scope::GROUP, name.clone()),
                    Resource::Topic(_) => {
                        unreachable!("a topic's settings have a record of their own")
                    }
                };
                body(
                    kind::SETTING,
                    &SettingBody { scope, of, name: name.clone(), value: value.clone() },
                )
            }
            Record::ProducerIds { next } => {
                body(kind::PRODUCER_IDS, &ProducerIdsBody { next: next.get() })
            }
            Record::Credential { user, mechanism, credential } => {
                let credential = credential.as_ref().map(credential_keys);
                body(
                    kind::CREDENTIAL,
                    &CredentialBody {
                        user: user.clone(),
                        mechanism: mechanism.number(),
                        credential,
                    },
                )
            }
            Record::Quota { entity, key, quota } => {
                let part = |(kind, named): (&str, &EntityName)| QuotaPart {
                    kind: kind.to_owned(),
                    name: named.name().map(str::to_owned),
                };
                // A quota is always positive, so 0 encodes its deletion.
                let quota = quota.map_or(0.0, Quota::get);
                body(
                    kind::QUOTA,
                    &QuotaBody {
                        entity: entity.parts().map(part).collect(),
                        key: key.name().to_owned(),
                        quota,
                    },
                )
            }
            Record::Acl { acl, is_there: exists } => body(kind::ACL, &acl_body(acl, *exists)),
        }
    }

    /// Decodes a record.
    pub fn decode(bytes: Bytes) -> Result<Record, RecordError> {
        let &[kind, version, ..] = &bytes[..] else {
            return Err(RecordError::Malformed { kind: 0, error: DecodeError::Truncated });
        };
        if version != VERSION {
            return Err(RecordError::Unknown { kind, version });
        }
        let mut input = Reader::new(bytes.slice(2..));
        let malformed = |error| RecordError::Malformed { kind, error };
        let record = match kind {
            kind::CLUSTER => {
                Record::Cluster { id: ClusterBody::get(BODY, &mut input).map_err(malformed)?.id }
            }
            kind::BROKER => broker(BrokerBody::get(BODY, &mut input).map_err(malformed)?)?,
            kind::TOPIC => {
                let TopicBody { name, id } = TopicBody::get(BODY, &mut input).map_err(malformed)?;
                Record::Topic {
                    name: TopicName::new(&name)
                        .map_err(|_| RecordError::OutOfRange { what: "topic name" })?,
                    id,
                }
            }
            kind::REMOVE_BROKER => Record::RemoveBroker {
                id: broker_id(RemoveBrokerBody::get(BODY, &mut input).map_err(malformed)?.id)?,
            },
            kind::PARTITION => partition(PartitionBody::get(BODY, &mut input).map_err(malformed)?)?,
            kind::REMOVE_TOPIC => Record::RemoveTopic {
                id: RemoveTopicBody::get(BODY, &mut input).map_err(malformed)?.id,
            },
            kind::TOPIC_SETTING => {
                let TopicSettingBody { topic, name, value } =
                    TopicSettingBody::get(BODY, &mut input).map_err(malformed)?;
                Record::TopicSetting { topic, name, value }
            }
            kind::SETTING => setting(SettingBody::get(BODY, &mut input).map_err(malformed)?)?,
            kind::PRODUCER_IDS => {
                let next = ProducerIdsBody::get(BODY, &mut input).map_err(malformed)?.next;
                Record::ProducerIds {
                    next: ProducerId::new(next)
                        .ok_or(RecordError::OutOfRange { what: "producer id" })?,
                }
            }
            kind::CREDENTIAL => {
                credential(CredentialBody::get(BODY, &mut input).map_err(malformed)?)?
            }
            kind::QUOTA => quota(&QuotaBody::get(BODY, &mut input).map_err(malformed)?)?,
            kind::ACL => acl(AclBody::get(BODY, &mut input).map_err(malformed)?)?,
            kind => return Err(RecordError::Unknown { kind, version }),
        };
        Ok(record)
    }
}

fn body(kind: u8, body: &impl Wire) -> Vec<u8> {
    let mut out = Writer { bytes: vec![kind, VERSION], ..Writer::default() };
    body.put(BODY, &mut out);
    out.bytes
}

fn broker_id(id: i32) -> Result<BrokerId, RecordError> {
    BrokerId::new(id).ok_or(RecordError::OutOfRange { what: "broker id" })
}

fn broker_body(broker: &Broker) -> BrokerBody {
    let host = |address: &Option<(String, u16)>| address.as_ref().map(|(host, _)| host.clone());
    let port =
        |address: &Option<(String, u16)>| address.as_ref().map_or(0, |(_, port)| i32::from(*port));
    let listener = |(name, (host, port)): (&String, &(String, u16))| ListenerBody {
        name: name.clone(),
        host: host.clone(),
        port: *port,
    };
    BrokerBody {
        id: broker.id.get(),
        host: host(&broker.advertised),
        port: port(&broker.advertised),
        listeners: broker.listeners.iter().map(listener).collect(),
        rack: broker.rack.clone(),
        min_in_sync: broker.min_in_sync.unwrap_or(0).cast_signed(),
        has_default_min_isr: broker.has_default_min_isr,
        epoch: broker.epoch.get(),
        served_epoch: broker.served_epoch.map_or(-1, BrokerEpoch::get),
        incarnation: broker.incarnation,
        fenced: broker.fenced,
        in_controlled_shutdown: broker.in_controlled_shutdown,
        internal_host: host(&broker.internal),
        internal_port: port(&broker.internal),
    }
}

fn broker(body: BrokerBody) -> Result<Record, RecordError> {
    let address = |host: Option<String>, port: i32| {
        let port = u16::try_from(port).map_err(|_| RecordError::OutOfRange { what: "port" })?;
        Ok(host.map(|host| (host, port)))
    };
    Ok(Record::Broker(Broker {
        id: broker_id(body.id)?,
        epoch: BrokerEpoch::new(body.epoch)
            .ok_or(RecordError::OutOfRange { what: "broker epoch" })?,
        served_epoch: BrokerEpoch::new(body.served_epoch),
        incarnation: body.incarnation,
        fenced: body.fenced,
        in_controlled_shutdown: body.in_controlled_shutdown,
        advertised: address(body.host, body.port)?,
        listeners: body
            .listeners
            .into_iter()
            .map(|ListenerBody { name, host, port }| (name, (host, port)))
            .collect(),
        internal: address(body.internal_host, body.internal_port)?,
        rack: body.rack,
        min_in_sync: u32::try_from(body.min_in_sync).ok().filter(|min| *min > 0),
        has_default_min_isr: body.has_default_min_isr,
    }))
}

fn partition_body(topic: TopicId, index: PartitionIndex, partition: &Partition) -> PartitionBody {
    let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.get()).collect();
    PartitionBody {
        topic,
        index: index.get(),
        replicas: numbers(&partition.replicas),
        isr: numbers(&partition.isr),
        leader: partition.leader.map_or(-1, BrokerId::get),
        leader_epoch: partition.leader_epoch.get(),
        partition_epoch: partition.partition_epoch,
        elr: numbers(&partition.elr),
        last_known_elr: numbers(&partition.last_known_elr),
        emptied: numbers(&partition.emptied),
        bare: numbers(&partition.bare),
        left: numbers(&partition.left),
        adding: numbers(&partition.adding),
        removing: numbers(&partition.removing),
        recovering: partition.recovering,
    }
}

fn partition(body: PartitionBody) -> Result<Record, RecordError> {
    let ids = |ids: Vec<i32>| ids.into_iter().map(broker_id).collect::<Result<Vec<_>, _>>();
    let partition = Partition {
        replicas: ids(body.replicas)?,
        isr: ids(body.isr)?,
        elr: ids(body.elr)?,
        last_known_elr: ids(body.last_known_elr)?,
        emptied: ids(body.emptied)?,
        bare: ids(body.bare)?,
        left: ids(body.left)?,
        adding: ids(body.adding)?,
        removing: ids(body.removing)?,
        leader: BrokerId::new(body.leader),
        leader_epoch: LeaderEpoch::new(body.leader_epoch)
            .ok_or(RecordError::OutOfRange { what: "leader epoch" })?,
        recovering: body.recovering,
        partition_epoch: body.partition_epoch,
    };
    let index =
        PartitionIndex::new(body.index).ok_or(RecordError::OutOfRange { what: "partition" })?;
    Ok(Record::Partition { topic: body.topic, index, partition })
}

fn credential_keys(credential: &Credential) -> CredentialKeys {
    CredentialKeys {
        salt: Bytes::copy_from_slice(&credential.salt),
        stored_key: Bytes::copy_from_slice(&credential.stored_key),
        server_key: Bytes::copy_from_slice(&credential.server_key),
        iterations: i32::try_from(credential.iterations)
            .expect("the iteration count was validated"),
    }
}

fn credential(body: CredentialBody) -> Result<Record, RecordError> {
    let mechanism = Mechanism::of_number(body.mechanism)
        .ok_or(RecordError::OutOfRange { what: "SCRAM mechanism" })?;
    let keys = |keys: CredentialKeys| {
        let iterations = u32::try_from(keys.iterations)
            .map_err(|_| RecordError::OutOfRange { what: "SCRAM iteration count" })?;
        let [salt, stored_key, server_key] =
            [keys.salt, keys.stored_key, keys.server_key].map(Vec::from);
        Ok(Credential { salt, stored_key, server_key, iterations })
    };
    Ok(Record::Credential {
        user: body.user,
        mechanism,
        credential: body.credential.map(keys).transpose()?,
    })
}

fn quota(body: &QuotaBody) -> Result<Record, RecordError> {
    let parts = body.entity.iter().map(|part| (part.kind.as_str(), part.name.as_deref()));
    let entity =
        QuotaEntity::read(parts).map_err(|_| RecordError::OutOfRange { what: "quota entity" })?;
    let key = QuotaKey::of_name(&body.key).ok_or(RecordError::OutOfRange { what: "quota key" })?;
    Ok(Record::Quota { entity, key, quota: Quota::new(body.quota) })
}

fn acl_body(Acl { kind, name, pattern, rule }: &Acl, exists: bool) -> AclBody {
    AclBody {
        kind: kind.number(),
        name: name.clone(),
        pattern: pattern.number(),
        principal: rule.principal.clone(),
        host: rule.host.clone(),
        operation: rule.operation.number(),
        permission: rule.permission.number(),
        is_there: exists,
    }
}

fn acl(body: AclBody) -> Result<Record, RecordError> {
    let unknown = RecordError::OutOfRange { what: "ACL field" };
    let rule = || {
        let operation = AclOperation::of_number(body.operation)?;
        let permission = Permission::of_number(body.permission)?;
        let rule = AclEntry { principal: body.principal, host: body.host, operation, permission };
        let kind = ResourceKind::of_number(body.kind)?;
        let pattern = PatternType::of_number(body.pattern)?;
        Some(Acl { kind, name: body.name, pattern, rule })
    };
    Ok(Record::Acl { acl: rule().ok_or(unknown)?, is_there: body.is_there })
}

fn setting(body: SettingBody) -> Result<Record, RecordError> {
    let resource = match body.scope {
        scope::BROKER => Resource::Broker(broker_id(body.of.parse().unwrap_or(-1))?),
        scope::CLUSTER => Resource::Cluster,
        scope::GROUP => Resource::Group(body.of),
        _ => return Err(RecordError::OutOfRange { what: "config resource type" }),
    };
    Ok(Record::Setting { resource, name: body.name, value: body.value })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(record: &Record) {
        let bytes = Bytes::from(record.encode());
        assert_eq!(Record::decode(bytes.clone()), Ok(record.clone()));
        for len in 0..bytes.len() {
            assert!(Record::decode(bytes.slice(..len)).is_err(), "{record:?} cut at {len}");
        }
    }

    #[test]
    fn records_round_trip() {
        let id = BrokerId::new(3).expect("positive");
        let topic = Uuid::from_random([7; 16]);
        let value = Some("1".to_owned());
        let setting = |resource| Record::Setting {
            resource,
            name: "log.retention.ms".to_owned(),
            value: None,
        };
        check(&Record::Cluster { id: topic });
        let plain = Broker {
            id,
            epoch: BrokerEpoch::new(0).expect("not negative"),
            incarnation: Uuid::ZERO,
            fenced: false,
            in_controlled_shutdown: false,
            served_epoch: None,
            advertised: None,
            listeners: [].into(),
            internal: None,
            rack: None,
            min_in_sync: None,
            has_default_min_isr: false,
        };
        check(&Record::Broker(plain.clone()));
        check(&Record::Broker(Broker {
            id,
            epoch: BrokerEpoch::new(1 << 40).expect("not negative"),
            incarnation: topic,
            fenced: true,
            in_controlled_shutdown: true,
            served_epoch: BrokerEpoch::new(3),
            advertised: Some(("a.example".to_owned(), 65_535)),
            listeners: [
                ("IN".to_owned(), ("a.example".to_owned(), 65_535)),
                ("OUT".to_owned(), ("c".to_owned(), 2)),
            ]
            .into(),
            internal: Some(("b.example".to_owned(), 1)),
            rack: Some("r".to_owned()),
            min_in_sync: Some(2),
            has_default_min_isr: true,
        }));
        check(&Record::RemoveBroker { id });
        check(&Record::Topic { name: TopicName::new("t").expect("a name"), id: topic });
        let partition = Partition {
            replicas: vec![id],
            isr: vec![id],
            leader_epoch: LeaderEpoch::ZERO.next(),
            partition_epoch: 9,
            ..Partition::default()
        };
        let of = |partition| Record::Partition {
            topic,
            index: PartitionIndex::new(4).expect("positive"),
            partition,
        };
        check(&of(partition.clone()));
        let five = [0, 1, 2, 3, 4].map(|id| BrokerId::new(id).expect("not negative"));
        check(&of(Partition {
            replicas: five.to_vec(),
            elr: vec![five[0]],
            last_known_elr: vec![five[1]],
            emptied: vec![five[2]],
            bare: vec![five[2]],
            left: vec![five[3]],
            adding: vec![five[2], five[3]],
            removing: vec![five[4]],
            leader: Some(five[0]),
            recovering: true,
            ..partition
        }));
        check(&Record::RemoveTopic { id: topic });
        check(&Record::TopicSetting { topic, name: "retention.ms".to_owned(), value });
        check(&setting(Resource::Broker(id)));
        check(&setting(Resource::Cluster));
        check(&setting(Resource::Group("g".to_owned())));
        check(&Record::ProducerIds { next: ProducerId::new(1 << 40).expect("positive") });
        let credential =
            Credential::of_salted(Mechanism::Sha512, b"stretched", b"salt".to_vec(), 4096);
        for credential in [Some(credential), None] {
            check(&Record::Credential {
                user: "alice".to_owned(),
                mechanism: Mechanism::Sha512,
                credential,
            });
        }
        let entity =
            QuotaEntity::read([("user", None), ("client-id", Some("c"))]).expect("an entity");
        for quota in [Quota::new(0.5), None] {
            check(&Record::Quota {
                entity: entity.clone(),
                key: QuotaKey::RequestPercentage,
                quota,
            });
        }
        let rule = AclEntry {
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: AclOperation::TwoPhaseCommit,
            permission: Permission::Deny,
        };
        let acl = Acl {
            kind: ResourceKind::Group,
            name: "g".to_owned(),
            pattern: PatternType::Prefixed,
            rule,
        };
        for exists in [true, false] {
            check(&Record::Acl { acl: acl.clone(), is_there: exists });
        }
    }

    #[test]
    fn records_without_tagged_fields_still_decode() {
        let old = |bytes: &'static [u8]| {
            Record::decode(Bytes::from_static(bytes)).expect("a record of the first version")
        };
        // Node 3 at a:80, no rack.
        let Record::Broker(broker) = old(&[2, 0, 0, 0, 0, 3, 2, b'a', 0, 0, 0, 80, 0, 0]) else {
            panic!("a broker")
        };
        assert_eq!(
            (broker.id.get(), broker.epoch.get(), broker.fenced, broker.is_active()),
            (3, 0, false, true)
        );
        assert_eq!(broker.advertised, Some(("a".to_owned(), 80)));
        // Partition 4, replicas and ISR [3], leader 3, leader epoch 1, partition epoch 9.
        let Record::Partition { partition, .. } = old(&[
            4, 0, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 0, 0, 0, 4, 2, 0, 0, 0, 3, 2, 0,
            0, 0, 3, 0, 0, 0, 3, 0, 0, 0, 1, 0, 0, 0, 9, 0,
        ]) else {
            panic!("a partition")
        };
        let id = BrokerId::new(3).expect("positive");
        let expected = Partition {
            replicas: vec![id],
            isr: vec![id],
            leader: Some(id),
            leader_epoch: LeaderEpoch::ZERO.next(),
            partition_epoch: 9,
            ..Partition::default()
        };
        assert_eq!(partition, expected);
    }

    #[test]
    fn unknown_type_or_version_is_reported() {
        let unknown = |bytes: &'static [u8]| Record::decode(Bytes::from_static(bytes));
        assert_eq!(unknown(&[200, 0]), Err(RecordError::Unknown { kind: 200, version: 0 }));
        assert_eq!(unknown(&[1, 1]), Err(RecordError::Unknown { kind: 1, version: 1 }));
    }
}
