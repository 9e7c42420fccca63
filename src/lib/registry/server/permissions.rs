//! Authorizes a request as its caller. A subject follows the ACLs of its topic, which the brokers
//! evaluate.
//!
//! Handlers cannot wait for the brokers. A check that lacks its resource's operations fails and
//! notes the resource. The router then fetches what is missing, and runs the handler again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::auth::{Authenticator, Caller};
use super::error::{ApiResult, Code};
use super::grants::{Grants, Resource};
use super::lock;
use crate::client::{AclOperation, ClientError};
use crate::registry::model::Subject;
use crate::types::TopicName;

const CACHED_RESOURCES_MAX: usize = 10_000;

/// The permissions of one request.
pub struct Permissions {
    caller: Caller,
    /// Only these can deny an operation, so a new ACL allows it at once.
    fetched: Mutex<Grants>,
    missing: Mutex<BTreeSet<Resource>>,
}

impl Permissions {
    pub fn new(caller: Caller) -> Permissions {
        Permissions { caller, fetched: Mutex::default(), missing: Mutex::default() }
    }

    /// Checks an operation on a subject, a context or the global scope.
    pub fn require(&self, operation: AclOperation, scope: Subject<'_>) -> ApiResult<()> {
        let Some((operation, resource)) = requirement(operation, scope.name()) else {
            return Ok(());
        };
        let allows = |grants: &Mutex<Grants>| {
            lock(grants).get(&resource).map(|operations| operations.contains(&operation))
        };
        // A change never relies on the cache, so a revoked permission stops it at once.
        let is_read = operation == AclOperation::Describe;
        match allows(&self.fetched)
            .or_else(|| allows(self.caller.grants()).filter(|is_allowed| *is_allowed && is_read))
        {
            Some(true) => return Ok(()),
            Some(false) => (),
            None => {
                lock(&self.missing).insert(resource.clone());
            }
        }
        Err(Code::Denied.with(format!(
            "not authorized: the request needs the ACL operation '{}' on {resource}",
            operation.name()
        )))
    }

    /// Fetches the operations that checks have lacked. Returns false if they lacked none.
    pub async fn fetch_missing(&self, authenticator: &Authenticator) -> ApiResult<bool> {
        let missing = std::mem::take(&mut *lock(&self.missing));
        if missing.is_empty() {
            return Ok(false);
        }

        let unavailable =
            |error: ClientError| Code::Store.with(format!("cannot check the ACLs: {error}"));
        let (client, _permit) = authenticator.connect_as(&self.caller).await?;
        let admin = client.admin();

        let mut topics = Vec::new();
        let mut grants = Grants::new();
        for resource in missing {
            match resource {
                Resource::Cluster => {
                    let operations = admin.cluster_operations().await.map_err(unavailable)?;
                    grants.insert(resource, operations);
                }
                Resource::Topic(name) => topics.push(name),
            }
        }
        if !topics.is_empty() {
            let listed = admin.topic_operations(&topics).await.map_err(unavailable)?;
            let mut by_name = BTreeMap::from_iter(listed);
            for name in topics {
                let operations = by_name.remove(name.as_str()).unwrap_or_default();
                grants.insert(Resource::Topic(name), operations);
            }
        }

        lock(&self.fetched).extend(grants.clone());
        let mut cached = lock(self.caller.grants());
        if cached.len() > CACHED_RESOURCES_MAX {
            cached.clear();
        }
        cached.extend(grants);
        Ok(true)
    }
}

/// Returns `None` if every authenticated user may do it.
fn requirement(operation: AclOperation, subject: &str) -> Option<(AclOperation, Resource)> {
    let topic = subject
        .strip_suffix("-value")
        .or_else(|| subject.strip_suffix("-key"))
        .and_then(|name| TopicName::new(name).ok());
    // The other subjects hold types that several topics share, which all of their clients must
    // read.
    if topic.is_none() && operation == AclOperation::Describe {
        return None;
    }
    let topic = topic.or_else(|| TopicName::new(subject).ok());
    Some(topic.map_or((AclOperation::Alter, Resource::Cluster), |topic| {
        (operation, Resource::Topic(topic))
    }))
}
