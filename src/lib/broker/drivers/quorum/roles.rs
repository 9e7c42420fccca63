//! Publishes the leader and the members of the metadata quorum, as this node knows them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use crate::broker::controller::SilentBroker;
use crate::types::BrokerId;

/// This node's view of the quorum's leadership.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// The leader, if one is known.
    pub leader: Option<BrokerId>,
    /// The current Raft term.
    pub term: u64,
    /// Whether this node is the leader and has applied all entries committed before its election.
    pub is_active_leader: bool,
    /// If this node is the leader, the other node that led before it and how long that node had
    /// been silent.
    pub before: Option<SilentBroker>,
}

/// A role with a sequence number, which orders the updates from the driver and the applier.
#[derive(Clone, Copy, Debug, Default)]
pub struct SequencedRole {
    number: u64,
    role: Role,
}

/// The members of the metadata quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The voting members.
    pub voters: BTreeSet<BrokerId>,
    /// The observers, which replicate the log but do not vote.
    pub learners: BTreeSet<BrokerId>,
}

/// The published role and members.
pub struct Roles {
    counter: AtomicU64,
    published: watch::Sender<SequencedRole>,
    members: watch::Sender<Members>,
}

impl Default for Roles {
    fn default() -> Self {
        Roles {
            counter: AtomicU64::new(0),
            published: watch::channel(SequencedRole::default()).0,
            members: watch::channel(Members::default()).0,
        }
    }
}

impl Roles {
    /// Assigns the next sequence number, so that a role that is published late cannot overwrite a
    /// newer one.
    pub fn next(&self, role: Role) -> SequencedRole {
        SequencedRole { number: self.counter.fetch_add(1, Ordering::Relaxed) + 1, role }
    }

    /// Publishes a role, unless a newer one is already published.
    pub fn publish(&self, role: SequencedRole) {
        self.published.send_if_modified(|published| {
            let newer = published.number < role.number;
            if newer {
                *published = role;
            }
            newer
        });
    }

    pub fn publish_members(&self, voters: BTreeSet<BrokerId>, learners: BTreeSet<BrokerId>) {
        self.members.send_replace(Members { voters, learners });
    }

    pub fn role(&self) -> Role {
        self.published.borrow().role
    }

    pub fn members(&self) -> Members {
        self.members.borrow().clone()
    }

    /// Waits until the members differ from `known`.
    pub async fn members_changed_from(&self, known: &Members) {
        // This cannot fail, because `self` owns the sender.
        let _ = self.members.subscribe().wait_for(|members| members != known).await;
    }

    /// Waits until the role differs from `known`.
    pub async fn changed_from(&self, known: Role) -> Role {
        let mut published = self.published.subscribe();
        let role = published
            .wait_for(|published| published.role != known)
            .await
            .map(|published| published.role);
        role.unwrap_or(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_role_does_not_overwrite_a_newer_one() {
        let roles = Roles::default();
        let won = roles.next(Role {
            leader: BrokerId::new(1),
            term: 2,
            is_active_leader: true,
            before: None,
        });
        let lost =
            roles.next(Role { leader: None, term: 3, is_active_leader: false, before: None });
        roles.publish(lost);
        roles.publish(won);
        assert_eq!(
            roles.role(),
            Role { leader: None, term: 3, is_active_leader: false, before: None }
        );
    }
}
