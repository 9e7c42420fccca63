//! Checks, builds and displays ACLs with names as users write them.

use std::collections::BTreeSet;

use super::topic_config::DESCRIBE_TIMEOUT;
use crate::client::{
    Acl, AclOperation, Admin, Client, ClientError, ConfigEntry, ConfigResource, ConfigSource,
    ErrorCode, PatternType, Permission, ResourceKind,
};
pub use crate::resources::acl_names::{ANY, USER_PREFIX, operation_named, principal_of};
use crate::resources::acl_names::{applies_to, combinations, pattern};
use crate::tools::ToolError;
use crate::types::{Subnet, TopicName};

/// A literal `*`. Other clients can create a literal pattern that ends with one.
pub const ESCAPED_STAR: &str = "\\*";
/// The `metadata.version` from which brokers enforce subnets (KIP-1276): Kafka 4.4-IV1.
const SUBNET_METADATA_VERSION: i16 = 32;

/// Fetches all ACLs. Brokers without an authorizer have none.
pub async fn fetch_if_enabled(admin: &Admin) -> Result<Vec<Acl>, ClientError> {
    match admin.describe_acls().await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(Vec::new()),
        acls => acls,
    }
}

/// Returns whether `acl` is deleted with this user. A deny ACL stays, because the principal may
/// still authenticate with a token or a certificate, and `User:*` may allow what it denies.
pub fn is_deleted_with_user(acl: &Acl, user: &str) -> bool {
    acl.rule.permission == Permission::Allow
        && user != ANY
        && acl.rule.principal.strip_prefix(USER_PREFIX) == Some(user)
}

/// Fetches the configs of any one broker, if the user may describe them.
pub async fn broker_configs(client: &Client) -> Option<Vec<ConfigEntry>> {
    let id = *client.cluster().brokers.keys().next()?;
    let admin = client.admin().within(DESCRIBE_TIMEOUT);
    admin.try_configs_of(ConfigResource::broker(id), false).await
}

/// Returns whether a broker with these configs lets everyone use a resource that has no ACL. Apache
/// Kafka lists the config if it is set, but hides its value.
pub fn allows_everyone(configs: &[ConfigEntry]) -> bool {
    configs.iter().any(|entry| {
        entry.name == "allow.everyone.if.no.acl.found"
            && entry.source != ConfigSource::Default
            && entry.value.as_deref().is_none_or(|value| value.eq_ignore_ascii_case("true"))
    })
}

/// Returns those of the `deleted` ACLs without which the brokers would let everyone use a resource.
/// `all` has the other ACLs, and may include the deleted ones.
pub async fn last_of_resources(client: &Client, deleted: &[Acl], all: &[Acl]) -> BTreeSet<Acl> {
    if deleted.is_empty() || !broker_configs(client).await.is_some_and(|it| allows_everyone(&it)) {
        return BTreeSet::new();
    }
    let deleted = BTreeSet::from_iter(deleted);
    let remaining = all.iter().filter(|acl| !deleted.contains(acl));
    let patterns: BTreeSet<_> =
        remaining.map(|acl| (acl.kind, acl.pattern, acl.name.as_str())).collect();
    let is_covered = |acl: &Acl| {
        let name = acl.name.as_str();
        let mut prefixes = (1..=name.len()).filter_map(|len| name.get(..len));
        patterns.contains(&(acl.kind, acl.pattern, name))
            || patterns.contains(&(acl.kind, PatternType::Literal, ANY))
            || prefixes.any(|prefix| patterns.contains(&(acl.kind, PatternType::Prefixed, prefix)))
    };
    deleted.iter().copied().filter(|acl| !is_covered(acl)).cloned().collect()
}

/// Says why one of the [`last_of_resources`] is not deleted with its user.
pub fn kept_note(acl: &Acl) -> String {
    format!("keeping an ACL, because without it everyone could use the resource: {acl}")
}

/// Returns whether the host of `acl` is a subnet.
pub fn has_subnet(acl: &Acl) -> bool {
    acl.rule.host.contains('/')
}

/// Fails if one of `acls` has a subnet that the brokers would store, but never match.
pub async fn check_subnets(admin: &Admin, acls: &[Acl]) -> Result<(), ToolError> {
    let Some(acl) = acls.iter().find(|acl| has_subnet(acl)) else { return Ok(()) };
    if admin.feature_level("metadata.version").await? >= SUBNET_METADATA_VERSION {
        return Ok(());
    }
    let message = format!("the brokers would not enforce the subnet {}", acl.rule.host);
    Err(ToolError::invalid(message)
        .hint("subnets need Kafka 4.4 or klog 0.4; add an ACL for each IP address instead"))
}

/// Returns an ACL for each valid combination of principal, resource and operation. Rejects input
/// that would have no effect.
pub fn combine(
    principals: &[String],
    resources: &[(ResourceKind, &str)],
    operations: &[AclOperation],
    host: &str,
    permission: Permission,
) -> Result<Vec<Acl>, ToolError> {
    check_operations(resources, operations)?;
    reject_unmatchable(principals, resources, host)?;
    Ok(combinations(principals, resources, operations, host, permission))
}

/// Returns whether `acl` is for `principal`. Other clients can create ACLs for principals that are
/// not users, such as `Group:ops`.
pub fn is_for(acl: &Acl, principal: &str) -> bool {
    principal == acl.rule.principal
        || principal.strip_prefix(USER_PREFIX) == Some(&acl.rule.principal)
}

/// Returns whether an ACL names `principal` or all users.
pub fn applies_to_user(acl: &Acl, principal: &str) -> bool {
    is_for(acl, principal) || acl.rule.principal.strip_prefix(USER_PREFIX) == Some(ANY)
}

/// Returns the ACL's principal without the `User:` prefix.
pub fn user_of(acl: &Acl) -> &str {
    acl.rule.principal.strip_prefix(USER_PREFIX).unwrap_or(&acl.rule.principal)
}

/// Returns the ACL's resource pattern as users write it.
pub fn display_name(acl: &Acl) -> String {
    match (acl.pattern, pattern(&acl.name)) {
        (PatternType::Prefixed, _) => format!("{}{ANY}", acl.name),
        (PatternType::Literal, (prefix, PatternType::Prefixed)) => {
            format!("{prefix}{ESCAPED_STAR}")
        }
        (PatternType::Literal, (name, PatternType::Literal)) => name.to_owned(),
    }
}

fn check_operations(
    resources: &[(ResourceKind, &str)],
    operations: &[AclOperation],
) -> Result<(), ToolError> {
    let unused = operations
        .iter()
        .find(|operation| !resources.iter().any(|(kind, _)| applies_to(**operation, *kind)));
    if let Some((operation, (kind, _))) = unused.zip(resources.first()) {
        let known: Vec<&str> = kind.operations().iter().map(|operation| operation.name()).collect();
        let error = ToolError::invalid(format!(
            "operation '{}' does not apply to a {}",
            operation.name(),
            kind.name()
        ));
        return Err(error.hint(format!(
            "valid operations for a {}: {}, all",
            kind.name(),
            known.join(", ")
        )));
    }

    if let Some((kind, _)) = resources
        .iter()
        .find(|(kind, _)| !operations.iter().any(|operation| applies_to(*operation, *kind)))
    {
        let named: Vec<&str> = operations.iter().map(|operation| operation.name()).collect();
        let error = ToolError::invalid(format!(
            "none of the given operations ({}) applies to a {}",
            named.join(", "),
            kind.name()
        ));
        return Err(error.hint("add an operation for that resource, or omit the resource"));
    }
    Ok(())
}

/// Rejects names that cannot match anything. A deny ACL for them would look effective without being
/// so.
fn reject_unmatchable(
    principals: &[String],
    resources: &[(ResourceKind, &str)],
    host: &str,
) -> Result<(), ToolError> {
    // Brokers treat a `*` in any other position literally.
    if let Some((kind, name)) = resources.iter().find(|(_, name)| {
        name.ends_with(ESCAPED_STAR) || pattern(name).0 != ANY && pattern(name).0.contains(ANY)
    }) {
        let error = ToolError::invalid(format!(
            "invalid {} pattern '{name}': * is allowed only as a trailing wildcard",
            kind.name()
        ));
        return Err(error.hint(format!(
            "use '{}*' to match all names with that prefix",
            name.split(['\\', '*']).next().unwrap_or_default()
        )));
    }

    let mut users = principals.iter().filter_map(|principal| principal.strip_prefix(USER_PREFIX));
    if let Some(user) =
        users.find(|user| user.is_empty() || pattern(user).1 == PatternType::Prefixed)
    {
        return Err(ToolError::invalid(format!(
            "invalid user '{user}': expected a full user name"
        ))
        .hint("repeat --user for each user, or use --user '*' for all users"));
    }

    // A certificate's name has commas too, between its attributes.
    if let Some(list) = principals.iter().find(|name| name.contains(',') && !name.contains('=')) {
        let list = list.strip_prefix(USER_PREFIX).unwrap_or(list);
        return Err(ToolError::invalid(format!(
            "invalid user '{list}': an ACL names only one user"
        ))
        .hint("repeat --user for each user"));
    }

    for (_, name) in
        resources.iter().filter(|(kind, name)| *kind == ResourceKind::Topic && *name != ANY)
    {
        // `.` and `..` are invalid topic names but valid prefixes.
        let (prefix, pattern_type) = pattern(name);
        let name = if pattern_type == PatternType::Prefixed && matches!(prefix, "." | "..") {
            "x"
        } else {
            prefix
        };
        TopicName::new(name).map_err(|error| {
            ToolError::invalid(error.to_string()).hint("repeat --topic for each topic")
        })?;
    }

    if host != ANY && Subnet::parse(host).is_none() {
        let message = format!("invalid host '{host}': expected an IP address or a subnet");
        return Err(ToolError::invalid(message)
            .hint("use 10.0.0.7, ::1 or 10.0.0.0/8, for example, or omit --from for all hosts"));
    }
    Ok(())
}
