//! Access rules, one by one: what they can be about, what they can say, and which of them a filter means. Numbers and names are those of
//! Kafka's `AclBinding`; must never know what rules together come to.

use std::fmt;

/// An enum whose values have a number on the wire and a name for people.
macro_rules! numbered {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $value:ident = $number:literal $text:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name { $($(#[$doc])* $value = $number,)* }

        impl $name {
            /// All of them.
            pub const ALL: &[$name] = &[$($name::$value),*];

            /// Kafka's number.
            pub fn number(self) -> i8 {
                self as i8
            }

            /// Its name.
            pub fn name(self) -> &'static str {
                match self { $($name::$value => $text),* }
            }

            /// The one of that number.
            pub fn of_number(number: i8) -> Option<$name> {
                $name::ALL.iter().copied().find(|one| one.number() == number)
            }

            /// The one of that name.
            pub fn of_name(name: &str) -> Option<$name> {
                $name::ALL.iter().copied().find(|one| one.name() == name)
            }
        }
    };
}

numbered! {
    /// What a rule can be about (Kafka's `ResourceType`).
    ResourceKind {
        /// A topic.
        Topic = 2 "topic",
        /// A consumer group.
        Group = 3 "group",
        /// The cluster.
        Cluster = 4 "cluster",
        /// A transactional id.
        TransactionalId = 5 "transactional-id",
        /// A delegation token. klog has none, and keeps rules about them.
        DelegationToken = 6 "delegation-token",
        /// A user whose delegation tokens are meant.
        User = 7 "user",
    }
}

impl ResourceKind {
    /// All that can be done with it.
    pub fn operations(self) -> &'static [AclOperation] {
        use AclOperation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs, DescribeTokens, IdempotentWrite,
            Read, TwoPhaseCommit, Write,
        };
        match self {
            ResourceKind::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            ResourceKind::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceKind::Cluster => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
            ResourceKind::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceKind::DelegationToken => &[Describe],
            ResourceKind::User => &[CreateTokens, DescribeTokens],
        }
    }
}

numbered! {
    /// What somebody may or may not do.
    AclOperation {
        /// Everything.
        All = 2 "all",
        /// Read records; be a member of a group.
        Read = 3 "read",
        /// Write records; write in transactions.
        Write = 4 "write",
        /// Make it.
        Create = 5 "create",
        /// Delete it.
        Delete = 6 "delete",
        /// Change it.
        Alter = 7 "alter",
        /// Know of it.
        Describe = 8 "describe",
        /// What the nodes of a cluster ask of each other.
        ClusterAction = 9 "cluster-action",
        /// Read its settings.
        DescribeConfigs = 10 "describe-configs",
        /// Change its settings.
        AlterConfigs = 11 "alter-configs",
        /// Write without doubles, outside of transactions.
        IdempotentWrite = 12 "idempotent-write",
        /// Make delegation tokens.
        CreateTokens = 13 "create-tokens",
        /// Know of delegation tokens.
        DescribeTokens = 14 "describe-tokens",
        /// Have a transaction decided elsewhere (KIP-939).
        TwoPhaseCommit = 15 "two-phase-commit",
    }
}

numbered! {
    /// What a rule says.
    Permission {
        /// No, whatever others say.
        Deny = 2 "deny",
        /// Yes.
        Allow = 3 "allow",
    }
}

numbered! {
    /// How a rule names what it is about.
    PatternType {
        /// By its whole name; `*` is everything of the kind.
        Literal = 3 "literal",
        /// By how its name begins.
        Prefixed = 4 "prefixed",
    }
}

/// The name that means all of a kind, and the host that means all of them.
pub const ANY: &str = "*";
/// The one name that the cluster has.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// What the names of users begin with in rules.
pub const USER_PREFIX: &str = "User:";

/// One access rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// What it is about.
    pub kind: ResourceKind,
    /// Its name, or how that begins.
    pub name: String,
    /// Which of both.
    pub pattern: PatternType,
    /// What it says, and to whom.
    pub rule: Rule,
}

/// What a rule says, without what it is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// Whom it is for: `User:alice`, or `User:*` for everybody.
    pub principal: String,
    /// The address that they call from, or `*`.
    pub host: String,
    /// What they may do or not.
    pub operation: AclOperation,
    /// Which of both.
    pub permission: Permission,
}

/// Why there is no such rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    /// It is about nothing.
    #[error("Invalid empty resource name")]
    NoName,
    /// There is one cluster.
    #[error("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")]
    ClusterName,
    /// It is for nobody.
    #[error("Could not parse principal from `{given}` (no colon is present separating the principal type from the principal name)")]
    Principal {
        /// As it was given.
        given: String,
    },
}

impl Acl {
    /// The rule, if there can be such.
    pub fn checked(self) -> Result<Acl, AclError> {
        match self {
            Acl { name, .. } if name.is_empty() => Err(AclError::NoName),
            Acl { kind: ResourceKind::Cluster, name, .. } if name != CLUSTER_NAME => Err(AclError::ClusterName),
            Acl { rule: Rule { principal, .. }, .. } if !principal.contains(':') => Err(AclError::Principal { given: principal }),
            sound => Ok(sound),
        }
    }
}

/// As a sentence: `User:alice may read topic 'orders'`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rule { principal, host, operation, permission } = &self.rule;
        let may = if *permission == Permission::Allow { "may" } else { "may not" };
        let does = if *operation == AclOperation::All { "perform any operation on" } else { operation.name() };
        write!(f, "{principal} {may} {does} ")?;
        match (self.kind, self.pattern) {
            (ResourceKind::Cluster, _) => f.write_str("the cluster")?,
            (kind, PatternType::Literal) if self.name == ANY => write!(f, "every {}", kind.name())?,
            (kind, PatternType::Literal) => write!(f, "{} '{}'", kind.name(), self.name)?,
            (kind, PatternType::Prefixed) => write!(f, "every {} with prefix '{}'", kind.name(), self.name)?,
        }
        if host == ANY { Ok(()) } else { write!(f, " from {host}") }
    }
}

#[cfg(test)]
impl Acl {
    /// `allow|deny USER HOST OPERATION KIND NAME`, where a name that ends in `…` is a beginning.
    pub fn of_words(text: &str) -> Acl {
        let words: [&str; 6] = text.split(' ').collect::<Vec<_>>().try_into().expect("six words");
        let [permission, user, host, operation, kind, name] = words;
        let pattern = if name.ends_with('…') { PatternType::Prefixed } else { PatternType::Literal };
        let rule = Rule {
            principal: format!("{USER_PREFIX}{user}"),
            host: host.to_owned(),
            operation: AclOperation::of_name(operation).expect("an operation"),
            permission: Permission::of_name(permission).expect("a permission"),
        };
        let kind = ResourceKind::of_name(kind).expect("a kind");
        Acl { kind, name: name.trim_end_matches('…').to_owned(), pattern, rule }.checked().expect("a rule")
    }
}

/// Which rules are meant: those that are so in everything that it says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// About this kind.
    pub kind: Option<ResourceKind>,
    /// About this name.
    pub name: Option<String>,
    /// How they name it.
    pub pattern: PatternFilter,
    /// For them.
    pub principal: Option<String>,
    /// From there.
    pub host: Option<String>,
    /// About that.
    pub operation: Option<AclOperation>,
    /// Saying so.
    pub permission: Option<Permission>,
}

/// How a filter's name is to be understood.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// It stands in the rule, whatever that means by it.
    #[default]
    Any,
    /// It is the name of something that the rule is about.
    Match,
    /// It stands in a rule of that type.
    Exactly(PatternType),
}

impl PatternFilter {
    /// Kafka's number.
    pub fn number(self) -> i8 {
        match self {
            PatternFilter::Any => 1,
            PatternFilter::Match => 2,
            PatternFilter::Exactly(pattern) => pattern.number(),
        }
    }

    /// The one of that number.
    pub fn of_number(number: i8) -> Option<PatternFilter> {
        match number {
            1 => Some(PatternFilter::Any),
            2 => Some(PatternFilter::Match),
            other => PatternType::of_number(other).map(PatternFilter::Exactly),
        }
    }
}

impl AclFilter {
    /// Whether that rule is meant.
    pub fn fits(&self, acl: &Acl) -> bool {
        self.kind.is_none_or(|kind| kind == acl.kind) && self.fits_name(acl.pattern, &acl.name) && self.fits_rule(&acl.rule)
    }

    pub(super) fn fits_rule(&self, Rule { principal, host, operation, permission }: &Rule) -> bool {
        self.principal.as_ref().is_none_or(|wanted| wanted == principal)
            && self.host.as_ref().is_none_or(|wanted| wanted == host)
            && self.operation.is_none_or(|wanted| wanted == *operation)
            && self.permission.is_none_or(|wanted| wanted == *permission)
    }

    pub(super) fn fits_name(&self, pattern: PatternType, name: &str) -> bool {
        let wanted = self.name.as_deref();
        match self.pattern {
            PatternFilter::Any => wanted.is_none_or(|wanted| wanted == name),
            PatternFilter::Exactly(exactly) => exactly == pattern && wanted.is_none_or(|wanted| wanted == name),
            PatternFilter::Match => wanted.is_none_or(|wanted| match pattern {
                PatternType::Literal => wanted == name || name == ANY,
                PatternType::Prefixed => wanted.starts_with(name),
            }),
        }
    }
}
