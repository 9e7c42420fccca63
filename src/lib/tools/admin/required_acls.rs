//! Suggests an ACL after an authorization error, because the broker does not say which operation it
//! denied.

use crate::client::ErrorCode;

/// Introduces a command that another user must run.
pub const ASK_ADMIN: &str = "ask an administrator to run";

/// A type of ACL resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A topic.
    Topic,
    /// A group.
    Group,
    /// A transactional id.
    Txn,
    /// The cluster.
    Cluster,
}

impl Resource {
    /// Returns the resource type of an authorization error, or `None` for any other code.
    pub fn denied_by(code: ErrorCode) -> Option<Resource> {
        match code {
            ErrorCode::TopicAuthorizationFailed => Some(Resource::Topic),
            ErrorCode::GroupAuthorizationFailed => Some(Resource::Group),
            ErrorCode::TransactionalIdAuthorizationFailed => Some(Resource::Txn),
            ErrorCode::ClusterAuthorizationFailed => Some(Resource::Cluster),
            _ => None,
        }
    }
}

/// The ACLs that a subcommand needs, according to "Operations and Resources on Protocols" in
/// Kafka's documentation.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequiredAcls {
    /// The operations for `klog acl add`, separated by spaces. `read`, `write`, `delete` and
    /// `alter` imply `describe`, and `alter-configs` implies `describe-configs`.
    pub operations: &'static [(Resource, &'static str)],
    /// Appended to the hint about a topic.
    pub topic_note: &'static str,
}

impl RequiredAcls {
    /// The ACLs of a redrive.
    pub const REDRIVE: RequiredAcls = RequiredAcls {
        operations: &[
            (Resource::Topic, "read write create describe-configs"),
            (Resource::Txn, "write"),
        ],
        topic_note: " ('read' on the dead letters, their originals and compacted targets, 'write \
             describe-configs' on the targets, and 'read write create' on __klog-redrive-TOPIC)",
    };

    /// Returns the command that grants what was denied on this type of resource.
    pub fn hint(&self, denied: Resource) -> String {
        let find =
            |wanted| self.operations.iter().find(|(resource, _)| *resource == wanted).copied();
        // InitProducerId fails with CLUSTER_AUTHORIZATION_FAILED if the user cannot write to any
        // topic.
        let fallback = if denied == Resource::Cluster { find(Resource::Topic) } else { None };
        let (resource, operations) = find(denied).or(fallback).unwrap_or((denied, "OPERATION"));
        let (flag, note) = match resource {
            Resource::Topic => ("--topic TOPIC", self.topic_note),
            Resource::Group => ("--group GROUP", ""),
            Resource::Txn => ("--txn-id ID", ""),
            Resource::Cluster => ("--cluster", ""),
        };
        format!("{ASK_ADMIN} 'klog acl add {operations} --user NAME {flag}'{note}")
    }
}
