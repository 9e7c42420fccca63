//! A single ACL, and filters that select ACLs. Codes and semantics follow Kafka's `AclBinding` and
//! `AclBindingFilter`.

use std::fmt;

/// Declares an enum whose variants have a protocol code and a display name.
macro_rules! numbered {
    (
        $(#[$about:meta])*
        $name:ident { $($(#[$doc:meta])* $value:ident = $number:literal $text:literal,)* }
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name { $($(#[$doc])* $value = $number,)* }

        impl $name {
            /// All variants.
            pub const ALL: &[$name] = &[$($name::$value),*];

            /// Returns the protocol code.
            pub fn number(self) -> i8 {
                self as i8
            }

            /// Returns the display name.
            pub fn name(self) -> &'static str {
                match self { $($name::$value => $text),* }
            }

            /// Returns the variant with this protocol code.
            pub fn of_number(number: i8) -> Option<$name> {
                $name::ALL.iter().copied().find(|one| one.number() == number)
            }

            /// Returns the variant with this display name.
            pub fn of_name(name: &str) -> Option<$name> {
                $name::ALL.iter().copied().find(|one| one.name() == name)
            }
        }
    };
}

numbered! {
    /// The type of resource that an ACL applies to (Kafka's `ResourceType`).
    ResourceKind {
        /// A topic.
        Topic = 2 "topic",
        /// A consumer group.
        Group = 3 "group",
        /// The cluster.
        Cluster = 4 "cluster",
        /// A transactional id.
        TransactionalId = 5 "transactional-id",
        /// A delegation token. klog does not implement them, but stores their ACLs.
        DelegationToken = 6 "delegation-token",
        /// A user, as the owner of delegation tokens.
        User = 7 "user",
    }
}

impl ResourceKind {
    /// Returns the operations that apply to this resource type.
    pub fn operations(self) -> &'static [AclOperation] {
        use AclOperation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            ResourceKind::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            ResourceKind::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceKind::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            ResourceKind::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceKind::DelegationToken => &[Describe],
            ResourceKind::User => &[CreateTokens, DescribeTokens],
        }
    }
}

numbered! {
    /// An operation that an ACL allows or denies.
    AclOperation {
        /// All operations.
        All = 2 "all",
        /// Consume records, or join a group.
        Read = 3 "read",
        /// Produce records, or use a transactional id.
        Write = 4 "write",
        /// Create a resource.
        Create = 5 "create",
        /// Delete a resource.
        Delete = 6 "delete",
        /// Alter a resource.
        Alter = 7 "alter",
        /// Describe or list a resource.
        Describe = 8 "describe",
        /// Send inter-broker requests.
        ClusterAction = 9 "cluster-action",
        /// Read a resource's configs.
        DescribeConfigs = 10 "describe-configs",
        /// Change a resource's configs.
        AlterConfigs = 11 "alter-configs",
        /// Produce idempotently, outside transactions.
        IdempotentWrite = 12 "idempotent-write",
        /// Create delegation tokens.
        CreateTokens = 13 "create-tokens",
        /// Describe delegation tokens.
        DescribeTokens = 14 "describe-tokens",
        /// Take part in an external two-phase commit (KIP-939).
        TwoPhaseCommit = 15 "two-phase-commit",
    }
}

numbered! {
    /// Whether an ACL allows or denies.
    Permission {
        /// Denies the operation. This overrides any ACL that allows it.
        Deny = 2 "deny",
        /// Allows the operation.
        Allow = 3 "allow",
    }
}

numbered! {
    /// How an ACL's name is matched against resource names.
    PatternType {
        /// The exact name. `*` matches every resource of the type.
        Literal = 3 "literal",
        /// A prefix of the name.
        Prefixed = 4 "prefixed",
    }
}

/// The wildcard for resource names, users and hosts.
pub const ANY: &str = "*";
/// The name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The prefix of a user principal.
pub const USER_PREFIX: &str = "User:";

/// An ACL binding: a resource pattern and an access control entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The resource type.
    pub kind: ResourceKind,
    /// The resource name or prefix.
    pub name: String,
    /// Whether `name` is a full name or a prefix.
    pub pattern: PatternType,
    /// The principal, host, operation and permission.
    pub rule: AclEntry,
}

/// An access control entry: the part of an ACL that does not name the resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclEntry {
    /// The principal, such as `User:alice`, or `User:*` for all users.
    pub principal: String,
    /// The client's IP address, a subnet such as `10.0.0.0/8`, or `*`.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

/// An invalid ACL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    /// The resource name is empty.
    #[error("Invalid empty resource name")]
    NoName,
    /// A cluster ACL has a name other than [`CLUSTER_NAME`].
    #[error("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")]
    ClusterName,
    /// The principal has no type prefix.
    #[error(
        "Could not parse principal from `{given}` (no colon is present separating the principal \
         type from the principal name)"
    )]
    Principal {
        /// The invalid principal.
        given: String,
    },
}

impl Acl {
    /// Validates the ACL and returns it.
    pub fn checked(self) -> Result<Acl, AclError> {
        match self {
            Acl { name, .. } if name.is_empty() => Err(AclError::NoName),
            Acl { kind: ResourceKind::Cluster, name, .. } if name != CLUSTER_NAME => {
                Err(AclError::ClusterName)
            }
            Acl { rule: AclEntry { principal, .. }, .. } if !principal.contains(':') => {
                Err(AclError::Principal { given: principal })
            }
            valid => Ok(valid),
        }
    }
}

/// Formats the ACL as a sentence: `User:alice may read topic 'orders'`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AclEntry { principal, host, operation, permission } = &self.rule;
        let may = if *permission == Permission::Allow { "may" } else { "may not" };
        let does = if *operation == AclOperation::All {
            "perform any operation on"
        } else {
            operation.name()
        };
        write!(f, "{principal} {may} {does} ")?;
        match (self.kind, self.pattern) {
            (ResourceKind::Cluster, _) => f.write_str("the cluster")?,
            (kind, PatternType::Literal) if self.name == ANY => write!(f, "every {}", kind.name())?,
            (kind, PatternType::Literal) => write!(f, "{} '{}'", kind.name(), self.name)?,
            (kind, PatternType::Prefixed) => {
                write!(f, "every {} with prefix '{}'", kind.name(), self.name)?
            }
        }
        if host == ANY { Ok(()) } else { write!(f, " from {host}") }
    }
}

#[cfg(test)]
impl Acl {
    /// Parses `allow|deny USER HOST OPERATION KIND NAME`. A name that ends in `…` is a prefix.
    pub fn parse_for_test(text: &str) -> Acl {
        let words: [&str; 6] = text.split(' ').collect::<Vec<_>>().try_into().expect("six words");
        let [permission, user, host, operation, kind, name] = words;
        let pattern =
            if name.ends_with('…') { PatternType::Prefixed } else { PatternType::Literal };
        let rule = AclEntry {
            principal: format!("{USER_PREFIX}{user}"),
            host: host.to_owned(),
            operation: AclOperation::of_name(operation).expect("an operation"),
            permission: Permission::of_name(permission).expect("a permission"),
        };
        let kind = ResourceKind::of_name(kind).expect("a kind");
        Acl { kind, name: name.trim_end_matches('…').to_owned(), pattern, rule }
            .checked()
            .expect("a rule")
    }
}

/// Selects the ACLs that match all of its fields. A field that is `None` matches anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The resource type.
    pub kind: Option<ResourceKind>,
    /// The resource name.
    pub name: Option<String>,
    /// How `name` is compared.
    pub pattern: PatternFilter,
    /// The exact principal.
    pub principal: Option<String>,
    /// The exact host.
    pub host: Option<String>,
    /// The exact operation.
    pub operation: Option<AclOperation>,
    /// The permission type.
    pub permission: Option<Permission>,
}

/// How a filter's name is compared with an ACL's resource pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// The ACL has exactly this name, with any pattern type.
    #[default]
    Any,
    /// The ACL applies to a resource with this name, including by prefix or wildcard.
    Match,
    /// The ACL has exactly this name and this pattern type.
    Exactly(PatternType),
}

impl PatternFilter {
    /// Returns the protocol code.
    pub fn number(self) -> i8 {
        match self {
            PatternFilter::Any => 1,
            PatternFilter::Match => 2,
            PatternFilter::Exactly(pattern) => pattern.number(),
        }
    }

    /// Returns the filter with this protocol code.
    pub fn of_number(number: i8) -> Option<PatternFilter> {
        match number {
            1 => Some(PatternFilter::Any),
            2 => Some(PatternFilter::Match),
            other => PatternType::of_number(other).map(PatternFilter::Exactly),
        }
    }
}

impl AclFilter {
    /// Returns whether the filter matches `acl`.
    pub fn fits(&self, acl: &Acl) -> bool {
        self.kind.is_none_or(|kind| kind == acl.kind)
            && self.matches_name(acl.pattern, &acl.name)
            && self.matches_entry(&acl.rule)
    }

    pub(super) fn matches_entry(
        &self,
        AclEntry { principal, host, operation, permission }: &AclEntry,
    ) -> bool {
        self.principal.as_ref().is_none_or(|expected| expected == principal)
            && self.host.as_ref().is_none_or(|expected| expected == host)
            && self.operation.is_none_or(|expected| expected == *operation)
            && self.permission.is_none_or(|expected| expected == *permission)
    }

    pub(super) fn matches_name(&self, pattern: PatternType, name: &str) -> bool {
        let expected = self.name.as_deref();
        match self.pattern {
            PatternFilter::Any => expected.is_none_or(|expected| expected == name),
            PatternFilter::Exactly(exactly) => {
                exactly == pattern && expected.is_none_or(|expected| expected == name)
            }
            PatternFilter::Match => expected.is_none_or(|expected| match pattern {
                PatternType::Literal => expected == name || name == ANY,
                PatternType::Prefixed => expected.starts_with(name),
            }),
        }
    }
}
