//! Authorization checks for handlers. The rules are in [`crate::security`]. Without an authorizer, a
//! check only reads an `Option`.

use crate::broker::error::StartError;
use crate::broker::telemetry::notices::Denial;
use crate::broker::to_wire;
use crate::config::{Scope, Settings, Value, key};
use crate::host::Instant;
use crate::protocol::error::ErrorCode;
use crate::security::{
    AclOperation, Authorizer, CLUSTER_NAME, Requester, ResourceKind, USER_PREFIX,
};

use super::context::Context;
use super::node::Node;

/// The class name of the only supported authorizer, with or without [`PACKAGE`].
const STANDARD: &str = "StandardAuthorizer";
const PACKAGE: &str = "org.apache.kafka.metadata.authorizer.";
/// Its ZooKeeper-era predecessors, which apply the same rules.
const LEGACY: [&str; 3] = [
    "AclAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The resource that an operation applies to.
#[derive(Clone, Copy, Debug)]
pub enum AclResource<'a> {
    /// A topic, by name.
    Topic(&'a str),
    /// A group, by id.
    Group(&'a str),
    /// A transactional id.
    Transaction(&'a str),
    /// The cluster.
    Cluster,
}

impl<'a> AclResource<'a> {
    fn kind_and_name(self) -> (ResourceKind, &'a str) {
        match self {
            AclResource::Topic(name) => (ResourceKind::Topic, name),
            AclResource::Group(name) => (ResourceKind::Group, name),
            AclResource::Transaction(name) => (ResourceKind::TransactionalId, name),
            AclResource::Cluster => (ResourceKind::Cluster, CLUSTER_NAME),
        }
    }
}

impl Context {
    /// Authorizes an operation. A denial is logged, and returns the error code for the response.
    #[inline]
    pub fn may(&self, operation: AclOperation, resource: AclResource<'_>) -> Result<(), ErrorCode> {
        if self.is_authorized(operation, resource) {
            Ok(())
        } else {
            Err(self.deny(operation, resource))
        }
    }

    /// Like [`Context::may`], but does not log a denial. Use it to filter a listing, or if another
    /// permission would also suffice. A caller that knows the cluster secret has all permissions.
    #[inline]
    pub fn is_authorized(&self, operation: AclOperation, resource: AclResource<'_>) -> bool {
        let (kind, name) = resource.kind_and_name();
        let allows = |authorizer: &Authorizer| {
            authorizer.allows(
                &self.node.image().access().acls,
                self.principal(),
                operation,
                kind,
                name,
            )
        };
        self.is_internal || self.node.authorizer.as_ref().is_none_or(allows)
    }

    #[cold]
    fn deny(&self, operation: AclOperation, resource: AclResource<'_>) -> ErrorCode {
        let (kind, name) = resource.kind_and_name();
        self.node.partitions.notices().log_denial(
            Instant::now(),
            Denial { principal: self.principal(), operation, kind, name },
        );
        to_wire::denied(kind)
    }

    fn principal(&self) -> Requester<'_> {
        Requester { user: &self.user, host: self.client_host.trim_start_matches('/') }
    }

    /// Authorizes an idempotent producer. It needs Write on some topic or, as before KIP-679,
    /// IdempotentWrite on the cluster.
    pub fn may_write_somewhere(&self) -> Result<(), ErrorCode> {
        let allows_any = |authorizer: &Authorizer| {
            let image = self.node.image();
            authorizer.allows_somewhere(
                &image.access().acls,
                self.principal(),
                AclOperation::Write,
                ResourceKind::Topic,
            )
        };
        if self.is_authorized(AclOperation::IdempotentWrite, AclResource::Cluster)
            || self.node.authorizer.as_ref().is_none_or(allows_any)
        {
            return Ok(());
        }
        // Do not log `*`, which an operator might take for the ACL to add.
        self.deny(AclOperation::Write, AclResource::Topic("(any topic)"));
        Err(to_wire::denied(ResourceKind::Cluster))
    }

    /// Returns the client's authorized operations on a resource, as a bit set indexed by Kafka's
    /// operation codes.
    pub fn operations(&self, resource: AclResource<'_>) -> i32 {
        let allowed = resource
            .kind_and_name()
            .0
            .operations()
            .iter()
            .filter(|operation| self.is_authorized(**operation, resource));
        allowed.map(|operation| 1 << operation.number()).sum()
    }
}

/// Builds the authorizer from the static configs. Dynamic configs do not apply, so it cannot be
/// disabled at run time.
pub fn authorizer_of(
    settings: &Settings,
    first_user: Option<&str>,
) -> Result<Option<Authorizer>, StartError> {
    let set = |name: &str| settings.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let Some(class) = set("authorizer.class.name") else { return Ok(None) };
    if class.strip_prefix(PACKAGE).unwrap_or(class) != STANDARD && !LEGACY.contains(&class) {
        return Err(StartError::NoSuchAuthorizer { name: class.to_owned() });
    }
    let named = set("super.users")
        .into_iter()
        .flat_map(|users| users.split(';'))
        .map(str::trim)
        .filter(|user| !user.is_empty());
    let user = |named: &str| {
        named
            .strip_prefix(USER_PREFIX)
            .map(str::to_owned)
            .ok_or_else(|| StartError::NoUser { name: named.to_owned() })
    };
    let mut super_users = named.map(user).collect::<Result<std::collections::BTreeSet<_>, _>>()?;
    super_users.extend(first_user.map(str::to_owned));
    let open =
        key(Scope::Broker, ALLOW_EVERYONE).zip(set(ALLOW_EVERYONE)).is_some_and(|(key, text)| {
            key.check(text).is_ok_and(|value| value == Value::Boolean(true))
        });
    Ok(Some(Authorizer { super_users, open }))
}

/// Fails if the authorizer would deny everything, so that no client could ever create an ACL.
pub fn check_not_locked_out(node: &Node) -> Result<(), StartError> {
    let is_locked = |authorizer: &Authorizer| {
        authorizer.super_users.is_empty()
            && !authorizer.open
            && node.image().access().acls.is_empty()
    };
    if node.authorizer.as_ref().is_some_and(is_locked) {
        Err(StartError::NoSuperUser)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allow_everyone_is_case_insensitive() {
        for (text, open) in [("true", true), ("TRUE", true), ("False", false), ("", false)] {
            let settings = [("authorizer.class.name", STANDARD), (ALLOW_EVERYONE, text)]
                .map(|(name, text)| (name.to_owned(), text.to_owned()))
                .into();
            let authorizer =
                authorizer_of(&settings, None).expect("it is one").expect("it is named");
            assert_eq!(authorizer.open, open, "{text}");
        }
    }
}
