//! What the ACLs allow one user of the registry.

use std::collections::BTreeMap;
use std::fmt;

use crate::client::AclOperation;
use crate::types::TopicName;

/// The operations that the ACLs allow one user.
pub type Grants = BTreeMap<Resource, Vec<AclOperation>>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Cluster,
    Topic(TopicName),
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => f.write_str("the cluster"),
            Resource::Topic(name) => write!(f, "topic '{name}'"),
        }
    }
}
