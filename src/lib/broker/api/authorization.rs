//! Authorization checks for handlers. The rules are in [`crate::access`]. Without an authorizer, a check only reads an `Option`.

use std::time::Instant;

use crate::access::{AclOperation, Asker, Authorizer, CLUSTER_NAME, ResourceKind, USER_PREFIX};
use crate::broker::error::StartError;
use crate::broker::telemetry::notices::Denial;
use crate::broker::to_wire;
use crate::config::{Scope, Settings, Value, key};
use crate::wire::error::ErrorCode;

use super::context::Context;
use super::node::Node;

/// The one authorizer that there is: Kafka's name of it, or that without its package.
const STANDARD: &str = "StandardAuthorizer";
const PACKAGE: &str = "org.apache.kafka.metadata.authorizer.";
/// Its ZooKeeper-era predecessors, which apply the same rules.
const LEGACY: [&str; 3] = ["AclAuthorizer", "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];
const OPEN: &str = "allow.everyone.if.no.acl.found";

/// What somebody wants to do something with.
#[derive(Clone, Copy, Debug)]
pub enum On<'a> {
    /// A topic of that name.
    Topic(&'a str),
    /// A group.
    Group(&'a str),
    /// A transactional id.
    Transaction(&'a str),
    /// The cluster.
    Cluster,
}

impl<'a> On<'a> {
    fn kind_and_name(self) -> (ResourceKind, &'a str) {
        match self {
            On::Topic(name) => (ResourceKind::Topic, name),
            On::Group(name) => (ResourceKind::Group, name),
            On::Transaction(name) => (ResourceKind::TransactionalId, name),
            On::Cluster => (ResourceKind::Cluster, CLUSTER_NAME),
        }
    }
}

impl Context {
    /// Whether the client may do what it asks for; the code to refuse it with, if not. The operator is told what it lacks.
    #[inline]
    pub fn may(&self, operation: AclOperation, on: On<'_>) -> Result<(), ErrorCode> {
        if self.has_right(operation, on) { Ok(()) } else { Err(self.deny(operation, on)) }
    }

    /// The same where nobody is refused for it: a list leaves something out, or another right will do. Who knows the cluster's secret has all.
    #[inline]
    pub fn has_right(&self, operation: AclOperation, on: On<'_>) -> bool {
        let (kind, name) = on.kind_and_name();
        let allows = |authorizer: &Authorizer| authorizer.allows(&self.node.image().access().acls, self.asker(), operation, kind, name);
        self.inside || self.node.authorizer.as_ref().is_none_or(allows)
    }

    #[cold]
    fn deny(&self, operation: AclOperation, on: On<'_>) -> ErrorCode {
        let (kind, name) = on.kind_and_name();
        self.node.partitions.notices().log_denial(Instant::now(), Denial { asker: self.asker(), operation, kind, name });
        to_wire::denied(kind)
    }

    fn asker(&self) -> Asker<'_> {
        Asker { user: &self.user, host: self.client_host.trim_start_matches('/') }
    }

    /// Whether the client may write to any topic at all, or has the right that stood for that before KIP-679.
    pub fn may_write_somewhere(&self) -> Result<(), ErrorCode> {
        let ask = |authorizer: &Authorizer| {
            let image = self.node.image();
            authorizer.allows_somewhere(&image.access().acls, self.asker(), AclOperation::Write, ResourceKind::Topic)
        };
        if self.has_right(AclOperation::IdempotentWrite, On::Cluster) || self.node.authorizer.as_ref().is_none_or(ask) {
            return Ok(());
        }
        // Not `*`, which an operator would take for the rule to add.
        self.deny(AclOperation::Write, On::Topic("(any topic)"));
        Err(to_wire::denied(ResourceKind::Cluster))
    }

    /// All that the client may do with something, as bits by Kafka's numbers.
    pub fn operations(&self, on: On<'_>) -> i32 {
        let allowed = on.kind_and_name().0.operations().iter().filter(|operation| self.has_right(**operation, on));
        allowed.map(|operation| 1 << operation.number()).sum()
    }
}

/// The authorizer that a node is started with. It counts what the node was started with, so that nobody takes it away while it runs.
pub fn authorizer_of(settings: &Settings, first_user: Option<&str>) -> Result<Option<Authorizer>, StartError> {
    let set = |name: &str| settings.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let Some(class) = set("authorizer.class.name") else { return Ok(None) };
    if class.strip_prefix(PACKAGE).unwrap_or(class) != STANDARD && !LEGACY.contains(&class) {
        return Err(StartError::NoSuchAuthorizer { name: class.to_owned() });
    }
    let named = set("super.users").into_iter().flat_map(|users| users.split(';')).map(str::trim).filter(|user| !user.is_empty());
    let user =
        |named: &str| named.strip_prefix(USER_PREFIX).map(str::to_owned).ok_or_else(|| StartError::NoUser { name: named.to_owned() });
    let mut super_users = named.map(user).collect::<Result<std::collections::BTreeSet<_>, _>>()?;
    super_users.extend(first_user.map(str::to_owned));
    let open =
        key(Scope::Broker, OPEN).zip(set(OPEN)).is_some_and(|(key, text)| key.check(text).is_ok_and(|value| value == Value::Boolean(true)));
    Ok(Some(Authorizer { super_users, open }))
}

/// Whether there is anybody who could give others rights. A cluster in which nobody may do anything would be of no use.
pub fn check_somebody_may(node: &Node) -> Result<(), StartError> {
    let is_locked =
        |authorizer: &Authorizer| authorizer.super_users.is_empty() && !authorizer.open && node.image().access().acls.is_empty();
    if node.authorizer.as_ref().is_some_and(is_locked) { Err(StartError::NobodyMay) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everyone_is_allowed_in_any_case_of_letters() {
        for (text, open) in [("true", true), ("TRUE", true), ("False", false), ("", false)] {
            let settings =
                [("authorizer.class.name", STANDARD), (OPEN, text)].map(|(name, text)| (name.to_owned(), text.to_owned())).into();
            let authorizer = authorizer_of(&settings, None).expect("it is one").expect("it is named");
            assert_eq!(authorizer.open, open, "{text}");
        }
    }
}
