//! Turns names as users write them into ACLs. A trailing `*` makes a name a prefix, and `*` alone
//! is the wildcard.

use crate::client::{Acl, AclEntry, AclOperation, PatternType, Permission, ResourceKind};

/// The wildcard for users, hosts and resource names.
pub const ANY: &str = "*";
/// The prefix of a user principal.
pub const USER_PREFIX: &str = "User:";

/// Returns an ACL for each principal, each resource and each operation that applies to it.
pub fn combinations(
    principals: &[String],
    resources: &[(ResourceKind, &str)],
    operations: &[AclOperation],
    host: &str,
    permission: Permission,
) -> Vec<Acl> {
    let mut acls = Vec::new();
    for principal in principals {
        for (kind, name) in resources {
            let (name, pattern) = pattern(name);
            let applicable = operations.iter().filter(|operation| applies_to(**operation, *kind));
            acls.extend(applicable.map(|operation| {
                let rule = AclEntry {
                    principal: principal.clone(),
                    host: host.to_owned(),
                    operation: *operation,
                    permission,
                };
                Acl { kind: *kind, name: name.to_owned(), pattern, rule }
            }));
        }
    }
    acls
}

/// Returns the principal of a user. The `User:` prefix is optional.
pub fn principal_of(user: &str) -> String {
    if user.starts_with(USER_PREFIX) { user.to_owned() } else { format!("{USER_PREFIX}{user}") }
}

/// Parses an operation in the spelling of any tool: `describe-configs`, `DescribeConfigs` or
/// `DESCRIBE_CONFIGS`.
pub fn operation_named(name: &str) -> Option<AclOperation> {
    let letters = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
    let wanted = letters(name);
    AclOperation::ALL.iter().copied().find(|operation| letters(operation.name()) == wanted)
}

pub fn applies_to(operation: AclOperation, kind: ResourceKind) -> bool {
    operation == AclOperation::All || kind.operations().contains(&operation)
}

/// Splits a name into an ACL's resource name and pattern type.
pub fn pattern(name: &str) -> (&str, PatternType) {
    match name.strip_suffix(ANY) {
        Some("") | None => (name, PatternType::Literal),
        Some(prefix) => (prefix, PatternType::Prefixed),
    }
}
