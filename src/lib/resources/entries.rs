//! The users, ACLs, quotas and schemas of `cluster.yaml`.

#![allow(missing_docs)] // docs/reference/cluster-yaml.md describes the fields

use std::collections::{BTreeMap, BTreeSet};

use serde::de::{DeserializeSeed as _, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::acl_names::{ANY, combinations, operation_named, principal_of};
use crate::client::{
    self, Acl, AclOperation, CLUSTER_NAME, Password, PatternType, Permission, QuotaOwner,
    ResourceKind,
};
use crate::config::yaml::Scalar;

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum Names {
    One(String),
    Many(Vec<String>),
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    pub name: String,
    #[serde(default, deserialize_with = "password", skip_serializing)]
    pub password: Option<Password>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mechanism: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iterations: Option<i32>,
}

/// The arguments of one `klog acl add`, or one binding that they cannot express.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct AclEntry {
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub user: Vec<String>,
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub topic: Vec<String>,
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub group: Vec<String>,
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub txn_id: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cluster: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    #[serde(with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub deny: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
}

/// One ACL, with the fields of `klog acl list --json`.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Binding {
    principal: String,
    permission: String,
    operation: String,
    resource: String,
    name: String,
    pattern: String,
    host: String,
}

/// The quotas of one entity, which has the flags of `klog quota set` as keys.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct QuotaEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    user_defaults: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    client_defaults: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ip_defaults: bool,
    limits: BTreeMap<String, Limit>,
}

#[derive(Clone, Copy, Debug)]
struct Limit(f64);

/// A version of a subject, its compatibility level, or both.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaEntry {
    pub subject: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    #[serde(default, with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub reference: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
}

/// Checks what concerns several keys or entries.
pub(crate) fn validate(
    users: &[User],
    acls: &[AclEntry],
    schemas: &[SchemaEntry],
) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for (index, User { name, .. }) in users.iter().enumerate() {
        if name.is_empty() {
            return Err(format!("users[{index}]: the name is empty"));
        }
        if !names.insert(name) {
            return Err(format!("users[{index}]: duplicate user '{name}'"));
        }
    }
    for (index, acl) in acls.iter().enumerate() {
        if acl.binding.is_none() && acl.allow.is_empty() == acl.deny.is_empty() {
            return Err(format!("acls[{index}]: list the operations in either 'allow' or 'deny'"));
        }
        if acl.binding.is_some()
            && *acl != (AclEntry { binding: acl.binding.clone(), ..AclEntry::default() })
        {
            return Err(format!("acls[{index}]: 'binding' takes no other key beside it"));
        }
    }
    let mut versions = BTreeSet::new();
    for (index, SchemaEntry { subject, version, compatibility, file, schema, reference, .. }) in
        schemas.iter().enumerate()
    {
        let is_level_only = compatibility.is_some() && version.is_none() && reference.is_empty();
        if subject.is_empty() {
            return Err(format!("schemas[{index}]: the subject is empty"));
        }
        if file.is_some() == schema.is_some() && (file.is_some() || !is_level_only) {
            return Err(format!("schemas[{index}]: give either a 'file' or the text in 'schema'"));
        }
        if let Some(version) = version.filter(|version| !versions.insert((subject, *version))) {
            return Err(format!("schemas[{index}]: duplicate version {version} of '{subject}'"));
        }
    }
    Ok(())
}

impl User {
    pub(crate) fn new(name: &str, password: &str) -> User {
        User { name: name.to_owned(), password: Some(Password::new(password)), ..User::default() }
    }

    /// Replaces the password with the result of `resolve`, which receives it as written.
    pub fn resolve_password(
        &mut self,
        resolve: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<(), String> {
        let Some(password) = &mut self.password else { return Ok(()) };
        let resolved = resolve(password.reveal())?;
        if resolved.is_empty() {
            return Err("the referenced secret is empty".to_owned());
        }
        *password = Password::new(resolved);
        Ok(())
    }
}

impl AclEntry {
    /// Returns the ACLs that the entry stands for, without checking them. An entry with an unknown
    /// operation has none.
    pub(crate) fn acls(&self) -> Vec<Acl> {
        if let Some(binding) = &self.binding {
            return Vec::from_iter(binding.to_acl().ok());
        }
        let operations = self.operations().unwrap_or_default();
        let resources = self.resources();
        combinations(&self.principals(), &resources, &operations, self.host(), self.permission())
    }

    pub(crate) fn principals(&self) -> Vec<String> {
        self.user.iter().map(|user| principal_of(user)).collect()
    }

    pub(crate) fn resources(&self) -> Vec<(ResourceKind, &str)> {
        let kinds = [
            (ResourceKind::Topic, &self.topic),
            (ResourceKind::Group, &self.group),
            (ResourceKind::TransactionalId, &self.txn_id),
        ];
        let named = kinds
            .into_iter()
            .flat_map(|(kind, names)| names.iter().map(move |name| (kind, name.as_str())));
        named.chain(self.cluster.then_some((ResourceKind::Cluster, CLUSTER_NAME))).collect()
    }

    /// Fails with the first name that is not an operation.
    pub(crate) fn operations(&self) -> Result<Vec<AclOperation>, &str> {
        let names = self.allow.iter().chain(&self.deny);
        names.map(|name| operation_named(name).ok_or(name.as_str())).collect()
    }

    pub(crate) fn host(&self) -> &str {
        self.from.as_deref().unwrap_or(ANY)
    }

    pub(crate) fn permission(&self) -> Permission {
        if self.deny.is_empty() { Permission::Allow } else { Permission::Deny }
    }
}

impl Binding {
    pub fn of(acl: &Acl) -> Binding {
        Binding {
            principal: acl.rule.principal.clone(),
            permission: acl.rule.permission.name().to_owned(),
            operation: acl.rule.operation.name().to_owned(),
            resource: acl.kind.name().to_owned(),
            name: acl.name.clone(),
            pattern: acl.pattern.name().to_owned(),
            host: acl.rule.host.clone(),
        }
    }

    pub fn to_acl(&self) -> Result<Acl, String> {
        fn known<T>(key: &str, name: &str, of_name: fn(&str) -> Option<T>) -> Result<T, String> {
            of_name(name).ok_or_else(|| {
                format!("unknown {key} '{name}': write it as 'klog acl list --json' does")
            })
        }
        Ok(Acl {
            kind: known("resource", &self.resource, ResourceKind::of_name)?,
            name: self.name.clone(),
            pattern: known("pattern", &self.pattern, PatternType::of_name)?,
            rule: client::AclEntry {
                principal: self.principal.clone(),
                host: self.host.clone(),
                operation: known("operation", &self.operation, operation_named)?,
                permission: known("permission", &self.permission, Permission::of_name)?,
            },
        })
    }
}

impl QuotaEntry {
    pub fn new(owner: &QuotaOwner, limits: &BTreeMap<String, f64>) -> QuotaEntry {
        let name = |kind: &str| owner.get(kind).cloned().flatten();
        let is_default = |kind: &str| owner.get(kind).is_some_and(Option::is_none);
        QuotaEntry {
            user: name("user"),
            user_defaults: is_default("user"),
            client_id: name("client-id"),
            client_defaults: is_default("client-id"),
            ip: name("ip"),
            ip_defaults: is_default("ip"),
            limits: limits.iter().map(|(key, value)| (key.clone(), Limit(*value))).collect(),
        }
    }

    pub fn owner(&self) -> Result<QuotaOwner, String> {
        let mut owner = QuotaOwner::new();
        for (kind, name, is_default) in [
            ("user", &self.user, self.user_defaults),
            ("client-id", &self.client_id, self.client_defaults),
            ("ip", &self.ip, self.ip_defaults),
        ] {
            if name.is_some() && is_default {
                return Err(format!("give either a '{kind}' or its defaults"));
            }
            if name.is_some() || is_default {
                owner.insert(kind.to_owned(), name.clone());
            }
        }
        if owner.is_empty() {
            return Err(
                "add 'user', 'client-id', 'ip', or a default such as 'user-defaults: true'"
                    .to_owned(),
            );
        }
        Ok(owner)
    }

    pub fn limits(&self) -> impl Iterator<Item = (String, f64)> {
        self.limits.iter().map(|(key, limit)| (key.clone(), limit.0))
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Limit, D::Error> {
        let parse = |text: &str| {
            let size = crate::config::parse_size(text).map(|bytes| bytes as f64);
            let number = size.or(crate::config::without_separators(text).parse().ok());
            let number = number.filter(|number| number.is_finite()).map(Limit);
            number.ok_or_else(|| {
                format!("invalid quota '{text}': expected a number, or a size such as 1MiB")
            })
        };
        Scalar { name: "the quota", is_text: false, parse }.deserialize(deserializer)
    }
}

impl Serialize for Limit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let whole = self.0 as i64;
        if whole as f64 == self.0 {
            serializer.serialize_i64(whole)
        } else {
            serializer.serialize_f64(self.0)
        }
    }
}

pub(crate) fn names(names: &Option<Names>) -> &[String] {
    match names {
        None => &[],
        Some(Names::One(name)) => std::slice::from_ref(name),
        Some(Names::Many(names)) => names,
    }
}

mod one_or_many {
    use super::{Deserialize as _, Deserializer, Serialize as _, Serializer, names};

    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<String>, D::Error> {
        Ok(names(&Option::deserialize(deserializer)?).to_vec())
    }

    pub fn serialize<S: Serializer>(names: &[String], serializer: S) -> Result<S::Ok, S::Error> {
        if let [name] = names { name.serialize(serializer) } else { names.serialize(serializer) }
    }
}

fn password<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Password>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.filter(|text| !text.is_empty());
    text.map(|text| Some(Password::new(text)))
        .ok_or_else(|| D::Error::custom("the password is empty"))
}
