//! Finds out which topic configs a cluster rejects. An error need not name one, so the search
//! validates subsets.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::Mutex;

use super::ConfigChanges;
use crate::client::{AlterOp, ClientError, ErrorCode};

/// The changes that one cluster has rejected.
#[derive(Default)]
pub(super) struct Rejections {
    known: RefCell<Vec<Rejection>>,
    /// The configs without which each topic was created.
    dropped: RefCell<BTreeMap<String, ConfigChanges>>,
    /// Lets the topics of a mirror use the result of one search.
    search: Mutex<()>,
}

struct Rejection {
    name: String,
    op: AlterOp,
    reason: String,
    is_reported: bool,
}

impl Rejections {
    /// Returns those of `changes` that `validate` accepts together, after all have failed with
    /// `error`. Fails if the error has another cause.
    pub async fn find_accepted(
        &self,
        error: ClientError,
        changes: &ConfigChanges,
        validate: impl AsyncFn(&ConfigChanges) -> Result<(), ClientError>,
    ) -> Result<ConfigChanges, ClientError> {
        if !is_rejection(&error) || changes.is_empty() {
            return Err(error);
        }
        let rejection_of = async |subset: &ConfigChanges| match validate(subset).await {
            Ok(()) => Ok(None),
            Err(error) if is_rejection(&error) => Ok(Some(error)),
            Err(error) => Err(error),
        };
        let _searching = self.search.lock().await;
        let mut subset = changes.clone();
        subset.retain(|name, op| self.position(name, op).is_none());
        if subset.len() < changes.len() && rejection_of(&subset).await?.is_none() {
            return Ok(subset);
        }

        let mut accepted = ConfigChanges::new();
        if let Some(other_cause) = rejection_of(&accepted).await? {
            // A policy may require one config and forbid another.
            for (name, op) in changes {
                let mut subset = changes.clone();
                subset.remove(name);
                if !subset.is_empty() && rejection_of(&subset).await?.is_none() {
                    self.add(name, op, &error);
                    return Ok(subset);
                }
            }
            return Err(other_cause);
        }
        // A config such as `local.retention.ms` is valid only with one that comes later, so those
        // that were rejected get a second round.
        for is_last_round in [false, true] {
            let tried: BTreeSet<String> = accepted.keys().cloned().collect();
            for (name, op) in changes.iter().filter(|(name, _)| !tried.contains(*name)) {
                accepted.insert(name.clone(), op.clone());
                let Some(error) = rejection_of(&accepted).await? else { continue };
                accepted.remove(name);
                if is_last_round {
                    self.add(name, op, &error);
                }
            }
        }
        Ok(accepted)
    }

    /// Notes that a topic was created with only the `accepted` ones of its `configs`.
    pub fn note_dropped(&self, topic: &str, configs: &ConfigChanges, accepted: &ConfigChanges) {
        let mut dropped = configs.clone();
        dropped.retain(|name, _| !accepted.contains_key(name));
        self.dropped.borrow_mut().insert(topic.to_owned(), dropped);
    }

    /// Returns the changes, except those without which the topic was created.
    pub fn without_dropped(&self, topic: &str, changes: &ConfigChanges) -> ConfigChanges {
        let mut changes = changes.clone();
        if let Some(dropped) = self.dropped.borrow().get(topic) {
            changes.retain(|name, op| dropped.get(name) != Some(op));
        }
        changes
    }

    /// Returns the error with which the cluster has rejected a change.
    pub fn reason(&self, name: &str, op: &AlterOp) -> String {
        let reason = |index: usize| self.known.borrow()[index].reason.clone();
        self.position(name, op).map(reason).unwrap_or_default()
    }

    /// Returns the reason of a rejection, but only once.
    pub fn take_unreported(&self, name: &str, op: &AlterOp) -> Option<String> {
        let index = self.position(name, op)?;
        let rejection = &mut self.known.borrow_mut()[index];
        let was_reported = std::mem::replace(&mut rejection.is_reported, true);
        (!was_reported).then(|| rejection.reason.clone())
    }

    fn add(&self, name: &str, op: &AlterOp, error: &ClientError) {
        if self.position(name, op).is_none() {
            let reason = error.to_string();
            let rejection =
                Rejection { name: name.to_owned(), op: op.clone(), reason, is_reported: false };
            self.known.borrow_mut().push(rejection);
        }
    }

    fn position(&self, name: &str, op: &AlterOp) -> Option<usize> {
        self.known.borrow().iter().position(|it| it.name == name && it.op == *op)
    }
}

/// Returns whether a config may have caused the error.
pub(super) fn is_rejection(error: &ClientError) -> bool {
    matches!(error.code(), Some(ErrorCode::InvalidConfig | ErrorCode::PolicyViolation))
}
