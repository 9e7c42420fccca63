//! The keys of `cluster.yaml` that any Kafka cluster has. `klog apply` reads them, and `klog export`
//! writes them.

#![allow(missing_docs)] // docs/reference/cluster-yaml.md describes the fields

pub(crate) mod acl_names;
pub(crate) mod configs;
pub(crate) mod entries;
pub(crate) mod topics;

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use self::configs::{GroupConfigs, unquoted};
use self::entries::{AclEntry, QuotaEntry, SchemaEntry, User, validate};
use self::topics::{NameSeed, Topic};
use crate::config::yaml;

/// The keys that only a local cluster has.
pub(crate) const LOCAL_KEYS: [&str; 13] = [
    "name",
    "nodes",
    "port",
    "data",
    "settings",
    "tls",
    "sasl",
    "expose",
    "with",
    "registry-authorize",
    "seeds",
    "traffic",
    "faults",
];

/// What a file declares. A kind is `None` if the file lacks its key.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Resources {
    /// The keys of a local cluster that a file has.
    #[serde(skip)]
    pub local_keys: Vec<&'static str>,
    /// Only written, because a local cluster needs it for users and ACLs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sasl: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<TopicMap>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<User>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acls: Option<Vec<AclEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Vec<QuotaEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_configs: Option<BTreeMap<String, GroupConfigs>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schemas: Option<Vec<SchemaEntry>>,
}

/// Topics as a mapping. Their configs are not validated, because other brokers know other keys.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct TopicMap(#[serde(deserialize_with = "topics::topics::<_, false>")] pub Vec<Topic>);

impl Resources {
    /// Parses a `cluster.yaml`, and skips the keys of a local cluster.
    pub fn parse(text: &str) -> Result<Resources, String> {
        yaml::read(text).and_then(Resources::validated)
    }

    /// Like [`Self::parse`], for each document of a file.
    pub fn parse_all(text: &str) -> Result<Vec<Resources>, String> {
        yaml::read_all(text)?.into_iter().map(Resources::validated).collect()
    }

    fn validated(self) -> Result<Resources, String> {
        let Resources { users, acls, schemas, .. } = &self;
        validate(
            users.as_deref().unwrap_or_default(),
            acls.as_deref().unwrap_or_default(),
            schemas.as_deref().unwrap_or_default(),
        )?;
        Ok(self)
    }

    pub fn is_empty(&self) -> bool {
        let Resources { local_keys, topics, users, acls, quotas, group_configs, schemas, .. } =
            self;
        local_keys.is_empty()
            && topics.is_none()
            && users.is_none()
            && acls.is_none()
            && quotas.is_none()
            && group_configs.is_none()
            && schemas.is_none()
    }

    /// Returns the text of the file. It has no passwords.
    pub fn to_yaml(&self) -> String {
        let text = serde_yaml::to_string(self).expect("all keys are strings");
        // serde_yaml does not quote a group that is named like the merge key.
        text.replace("\n  <<:", "\n  '<<':")
    }
}

impl<'de> Deserialize<'de> for Resources {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Resources, D::Error> {
        deserializer.deserialize_map(ResourcesVisitor)
    }
}

struct ResourcesVisitor;

impl<'de> Visitor<'de> for ResourcesVisitor {
    type Value = Resources;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping, such as {topics: {orders: {partitions: 6}}}")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Resources, A::Error> {
        const KINDS: [&str; 6] = ["topics", "users", "acls", "quotas", "group-configs", "schemas"];
        let known = |name: &str| {
            let key = KINDS.into_iter().chain(LOCAL_KEYS).find(|key| *key == name);
            key.ok_or_else(|| format!("unknown key '{name}': expected one of {}", KINDS.join(", ")))
        };
        let mut resources = Resources::default();
        while let Some(key) = map.next_key_seed(NameSeed(known))? {
            match key {
                "topics" => resources.topics = Some(map.next_value()?),
                "users" => resources.users = Some(map.next_value()?),
                "acls" => resources.acls = Some(map.next_value()?),
                "quotas" => resources.quotas = Some(map.next_value()?),
                "group-configs" => resources.group_configs = Some(map.next_value()?),
                "schemas" => resources.schemas = Some(map.next_value()?),
                local => {
                    map.next_value::<IgnoredAny>()?;
                    resources.local_keys.push(local);
                }
            }
        }
        Ok(resources)
    }
}

impl Serialize for TopicMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Entry {
            #[serde(skip_serializing_if = "Option::is_none")]
            partitions: Option<i32>,
            #[serde(skip_serializing_if = "Option::is_none")]
            replicas: Option<i16>,
            #[serde(skip_serializing_if = "BTreeMap::is_empty", serialize_with = "unquoted")]
            configs: BTreeMap<String, String>,
        }
        serializer.collect_map(self.0.iter().cloned().map(
            |Topic { name, partitions, replicas, configs }| {
                (name, Entry { partitions, replicas, configs })
            },
        ))
    }
}
