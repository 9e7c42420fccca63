//! Reconciles one member's assignment with its target, so that a partition is never assigned while
//! another member owns it (invariant I8 in `ARCHITECTURE.md`).
//!
//! | State | The member waits for | Next state |
//! |---|---|---|
//! | `Stable` | A new target | `Unrevoked` if it must revoke partitions, else `Unreleased` or `Stable` |
//! | `Unrevoked` | Its own heartbeat that confirms the revocation | `Unreleased` or `Stable` |
//! | `Unreleased` | Other members to revoke partitions of its target | `Stable` |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::cluster::{ClusterView, TopicIdPartition};
use super::super::event::{Generation, MemberId};
use super::record::{ConsumerRecord, CurrentRecord};
use crate::security::Requester;
use crate::types::Tick;

/// The progress of a member's reconciliation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It owns its whole target assignment.
    #[default]
    Stable,
    /// It must revoke partitions first.
    Unrevoked,
    /// It waits for other members to revoke partitions.
    Unreleased,
}

impl State {
    /// Returns the state's code in Kafka's records.
    pub(super) fn number(self) -> i8 {
        match self {
            State::Stable => 1,
            State::Unrevoked => 2,
            State::Unreleased => 3,
        }
    }

    /// Decodes a state. An unknown code becomes `Unreleased`, which makes the member reconcile
    /// again.
    pub(super) fn of(number: i8) -> State {
        match number {
            1 => State::Stable,
            2 => State::Unrevoked,
            _ => State::Unreleased,
        }
    }
}

/// The owner of each partition, from its assignment until its revocation is confirmed.
#[derive(Debug, Default)]
pub(super) struct Owners(BTreeMap<TopicIdPartition, MemberId>);

impl Owners {
    pub(super) fn is_free(&self, tp: &TopicIdPartition) -> bool {
        !self.0.contains_key(tp)
    }

    /// Returns the owner of a partition.
    pub(super) fn get(&self, tp: &TopicIdPartition) -> Option<&MemberId> {
        self.0.get(tp)
    }

    /// Records the owner of a free partition.
    pub(super) fn insert(&mut self, tp: TopicIdPartition, member: &MemberId) {
        let before = self.0.insert(tp, member.clone());
        assert!(before.is_none(), "a partition has one owner (I8)");
    }

    /// Frees a partition if `member` owns it.
    pub(super) fn release(&mut self, tp: &TopicIdPartition, member: &MemberId) {
        if self.0.get(tp) == Some(member) {
            self.0.remove(tp);
        }
    }
}

/// The partitions that a member reported as owned, or `None` if its request omitted them.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnedPartitions<'a>(pub(super) Option<&'a BTreeSet<TopicIdPartition>>);

impl OwnedPartitions<'_> {
    /// Whether the member may own any of these partitions. True if it reported nothing.
    fn any<'s>(&self, partitions: impl IntoIterator<Item = &'s TopicIdPartition>) -> bool {
        self.0.is_none_or(|held| partitions.into_iter().any(|tp| held.contains(tp)))
    }
}

/// A member of a consumer group.
#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) id: MemberId,
    pub(super) metadata: ConsumerRecord,
    /// The authenticated user. `None` after a failover, until the member's first heartbeat.
    pub(super) user: Option<Arc<str>>,
    pub(super) current: CurrentRecord,
    pub(super) target: BTreeSet<TopicIdPartition>,
    /// When the session expires. The timer may fire earlier, because a heartbeat updates only this
    /// field.
    pub(super) deadline: Tick,
    pub(super) timer: Option<Tick>,
    /// The deadline for revoking partitions, or for a classic member to rejoin or sync.
    pub(super) rebalance_timer: Option<Tick>,
}

impl Consumer {
    pub(super) fn new(id: MemberId, metadata: ConsumerRecord) -> Consumer {
        Consumer {
            id,
            metadata,
            user: None,
            current: CurrentRecord::default(),
            target: BTreeSet::new(),
            deadline: Tick::default(),
            timer: None,
            rebalance_timer: None,
        }
    }

    /// Whether the member may describe a topic that its regex matches. While its user is unknown,
    /// it keeps the topics in its target.
    pub(super) fn may_describe(&self, topic: &str, cluster: &ClusterView) -> bool {
        match &self.user {
            Some(user) => cluster.may_describe(
                topic,
                Requester { user, host: self.metadata.client_host.trim_start_matches('/') },
            ),
            None => {
                cluster.authorization.is_none()
                    || cluster
                        .topic(topic)
                        .is_some_and(|(id, _)| self.target.iter().any(|tp| tp.0 == id))
            }
        }
    }

    /// Whether the member has reached its target of this epoch.
    pub(super) fn is_reconciled(&self, epoch: Generation) -> bool {
        self.current.state == State::Stable && self.current.epoch == epoch
    }

    /// Whether the reported partitions are a subset of the member's assignment.
    pub(super) fn owns_only_assigned(&self, reported: OwnedPartitions<'_>) -> bool {
        reported.0.is_some_and(|held| held.iter().all(|tp| self.current.assigned.contains_key(tp)))
    }

    /// Moves the member as far as currently possible towards its target of epoch `to`. Returns
    /// whether anything changed.
    pub(super) fn reconcile(
        &mut self,
        to: Generation,
        reported: OwnedPartitions<'_>,
        owners: &mut Owners,
        is_subscribed: impl Fn(&ConsumerRecord, &TopicIdPartition) -> bool,
    ) -> bool {
        let Consumer { id, metadata, current, target, .. } = self;
        let is_subscribed = |tp: &TopicIdPartition| is_subscribed(metadata, tp);
        let mut has_changed = false;
        let excess: Vec<TopicIdPartition> = current
            .assigned
            .keys()
            .filter(|tp| !(target.contains(tp) && is_subscribed(tp)))
            .copied()
            .collect();

        if current.state == State::Unrevoked {
            if reported.any(current.revoking.keys()) {
                // Also revoke partitions that are no longer subscribed. A newer target waits until
                // the pending revocation is confirmed.
                for tp in excess.into_iter().filter(|tp| !is_subscribed(tp)) {
                    has_changed = true;
                    current.start_revoking(tp);
                }
                return has_changed;
            }
            current.finish_revoking(id, owners);
            has_changed = true;
        }

        if !excess.is_empty() && reported.any(&excess) {
            for tp in excess {
                current.start_revoking(tp);
            }
            // Keep the epoch. If the response is lost, the member reports these partitions again,
            // and would be fenced in a previous epoch.
            current.state = State::Unrevoked;
            return true;
        }
        // The member does not own these, so they need no revocation.
        for tp in &excess {
            has_changed = true;
            current.assigned.remove(tp);
            owners.release(tp, id);
        }

        let assigned_count = current.assigned.len();
        let wanted = target.iter().filter(|tp| is_subscribed(tp)).copied();
        let state = current.assign_free(wanted, to, id, owners);
        has_changed |= current.assigned.len() != assigned_count;
        has_changed |= current.epoch != to || current.state != state;
        current.enter(to, state);
        has_changed
    }
}

impl CurrentRecord {
    /// Takes a partition out of the assignment. The member owns it until it confirms that.
    fn start_revoking(&mut self, tp: TopicIdPartition) {
        let since = self.assigned.remove(&tp).unwrap_or_default();
        self.revoking.insert(tp, since);
    }

    /// Frees the partitions that the member was revoking.
    pub(super) fn finish_revoking(&mut self, member: &MemberId, owners: &mut Owners) {
        let revoked = std::mem::take(&mut self.revoking);
        for tp in revoked.keys() {
            owners.release(tp, member);
        }
    }

    /// Assigns the `wanted` partitions that have no owner. Returns `Unreleased` if other members
    /// still own some, and otherwise `Stable`.
    fn assign_free(
        &mut self,
        wanted: impl Iterator<Item = TopicIdPartition>,
        epoch: Generation,
        member: &MemberId,
        owners: &mut Owners,
    ) -> State {
        let mut state = State::Stable;
        for tp in wanted {
            if self.assigned.contains_key(&tp) {
                continue;
            }
            if owners.is_free(&tp) {
                owners.insert(tp, member);
                self.assigned.insert(tp, epoch);
            } else {
                state = State::Unreleased;
            }
        }
        state
    }

    fn enter(&mut self, epoch: Generation, state: State) {
        if self.epoch != epoch {
            self.previous_epoch = self.epoch;
            self.epoch = epoch;
        }
        self.state = state;
    }
}
