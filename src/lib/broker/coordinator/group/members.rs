//! The members of a classic group, with the indexes and counts that are derived from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::event::{DescribedMember, Join, JoinedMember, Ticket};
use super::ids::{InstanceId, MemberId, Protocol};
use super::record::MemberRecord;
use crate::types::Tick;

/// A member of a classic group.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    pub(super) instance: Option<InstanceId>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) session_timeout_ms: u64,
    pub(super) rebalance_timeout_ms: u64,
    pub(super) assignment: Bytes,
    protocols: Vec<Protocol>,
    /// The member's JoinGroup request, parked until the rebalance completes.
    joining: Option<Ticket>,
    /// The member's SyncGroup request, parked until the assignment is committed.
    pub(super) syncing: Option<Ticket>,
    /// Whether it has never been part of a generation. Such a member can time out even while its
    /// join is parked, because it may be dead.
    pub(super) is_new: bool,
    /// When the session expires. The timer may fire earlier, because a heartbeat updates only this
    /// field.
    pub(super) deadline: Tick,
    pub(super) timer: Option<Tick>,
}

impl Member {
    /// Creates a new member from its JoinGroup request.
    pub(super) fn from_join(id: MemberId, join: Join) -> Member {
        let session_timeout_ms =
            u64::try_from(join.session_timeout_ms).expect("the session timeout was checked");
        Member {
            id,
            instance: join.instance,
            client_id: join.client_id,
            client_host: join.client_host,
            session_timeout_ms,
            rebalance_timeout_ms: join.rebalance_timeout_ms.unwrap_or(session_timeout_ms),
            assignment: Bytes::new(),
            protocols: join.protocols,
            joining: None,
            syncing: None,
            is_new: true,
            deadline: Tick::default(),
            timer: None,
        }
    }

    /// Restores a member from a group record whose selected protocol is `protocol`.
    pub(super) fn from_record(record: MemberRecord, protocol: Option<&Arc<str>>) -> Member {
        let protocols =
            protocol.map(|name| Protocol { name: name.clone(), metadata: record.subscription });
        Member {
            id: record.id,
            instance: record.instance,
            client_id: record.client_id,
            client_host: record.client_host,
            session_timeout_ms: record.session_timeout_ms,
            rebalance_timeout_ms: record.rebalance_timeout_ms,
            assignment: record.assignment,
            protocols: protocols.into_iter().collect(),
            joining: None,
            syncing: None,
            is_new: false,
            deadline: Tick::default(),
            timer: None,
        }
    }

    /// Returns a copy with another member id.
    pub(super) fn renamed(&self, id: MemberId) -> Member {
        Member { id, ..self.clone() }
    }

    /// Returns the supported protocols, in order of preference.
    pub(super) fn protocols(&self) -> &[Protocol] {
        &self.protocols
    }

    /// Whether its join is parked.
    pub(super) fn is_joining(&self) -> bool {
        self.joining.is_some()
    }

    /// Whether it is a new member whose parked join is one of `tickets`.
    pub(super) fn is_first_join_in(&self, tickets: &BTreeSet<Ticket>) -> bool {
        self.is_new && self.joining.is_some_and(|ticket| tickets.contains(&ticket))
    }

    /// Whether its protocols and their metadata equal `protocols`.
    pub(super) fn has_protocols(&self, protocols: &[Protocol]) -> bool {
        self.protocols == protocols
    }

    /// Returns its metadata for a protocol.
    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols
            .iter()
            .find(|p| &*p.name == protocol)
            .map(|p| p.metadata.clone())
            .unwrap_or_default()
    }

    /// Returns its entry in the leader's JoinGroup response.
    pub(super) fn to_joined_member(&self, protocol: &str) -> JoinedMember {
        JoinedMember {
            id: self.id.clone(),
            instance: self.instance.clone(),
            metadata: self.metadata(protocol),
        }
    }

    /// Describes the member. The metadata is included only if the group is stable.
    pub(super) fn describe(&self, stable_protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            id: self.id.clone(),
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            metadata: stable_protocol.map(|protocol| self.metadata(protocol)).unwrap_or_default(),
            assignment: self.assignment.clone(),
        }
    }

    /// Returns its entry in the group record.
    pub(super) fn record(&self, protocol: &str, assignment: Bytes) -> MemberRecord {
        MemberRecord {
            id: self.id.clone(),
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            session_timeout_ms: self.session_timeout_ms,
            subscription: self.metadata(protocol),
            assignment,
        }
    }
}

/// All members of a group.
#[derive(Debug, Default)]
pub(super) struct Members {
    by_id: BTreeMap<MemberId, Member>,
    by_instance: BTreeMap<InstanceId, MemberId>,
    /// The number of members that support each protocol.
    supported: BTreeMap<Arc<str>, usize>,
    joining_count: usize,
}

impl Members {
    pub(super) fn count(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the number of members with a parked join.
    pub(super) fn joining_count(&self) -> usize {
        self.joining_count
    }

    pub(super) fn get(&self, id: &MemberId) -> Option<&Member> {
        self.by_id.get(id)
    }

    /// Returns a member mutably. The caller must not change its id or instance id.
    pub(super) fn get_mut(&mut self, id: &MemberId) -> Option<&mut Member> {
        self.by_id.get_mut(id)
    }

    /// Returns the member id that holds an instance id.
    pub(super) fn of_instance(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.by_instance.get(instance)
    }

    /// Returns the members in id order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.by_id.values()
    }

    /// Returns the members mutably, in id order. The caller must not change their ids or instance
    /// ids.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.by_id.values_mut()
    }

    /// Returns the ids of the members that match `filter`.
    pub(super) fn ids(&self, filter: impl Fn(&Member) -> bool) -> Vec<MemberId> {
        self.iter().filter(|member| filter(member)).map(|member| member.id.clone()).collect()
    }

    pub(super) fn insert(&mut self, member: Member) {
        if let Some(instance) = &member.instance {
            self.by_instance.insert(instance.clone(), member.id.clone());
        }
        self.count_protocols(&member.protocols, true);
        self.joining_count += usize::from(member.is_joining());
        let before = self.by_id.insert(member.id.clone(), member);
        assert!(before.is_none(), "a member is added once");
    }

    pub(super) fn remove(&mut self, id: &MemberId) -> Option<Member> {
        let member = self.by_id.remove(id)?;
        if let Some(instance) = &member.instance {
            self.by_instance.remove(instance);
        }
        self.count_protocols(&member.protocols, false);
        self.joining_count -= usize::from(member.is_joining());
        Some(member)
    }

    /// Parks a member's join and updates its metadata from the request. Returns the previously
    /// parked join.
    pub(super) fn park_join(
        &mut self,
        id: &MemberId,
        ticket: Ticket,
        join: &Join,
    ) -> Option<Ticket> {
        let member = self.by_id.get_mut(id).expect("the caller has found the member");
        member.session_timeout_ms =
            u64::try_from(join.session_timeout_ms).expect("the session timeout was checked");
        member.rebalance_timeout_ms =
            join.rebalance_timeout_ms.unwrap_or(member.session_timeout_ms);
        member.client_id = join.client_id.clone();
        member.client_host = join.client_host.clone();
        let before = member.joining.replace(ticket);
        let protocols = std::mem::replace(&mut member.protocols, join.protocols.clone());
        self.joining_count += usize::from(before.is_none());
        self.count_protocols(&protocols, false);
        self.count_protocols(&join.protocols, true);
        before
    }

    /// Takes a member's parked join, so that the caller can respond to it.
    pub(super) fn take_join(&mut self, id: &MemberId) -> Option<Ticket> {
        let ticket = self.by_id.get_mut(id)?.joining.take()?;
        self.joining_count -= 1;
        Some(ticket)
    }

    /// Returns the longest rebalance timeout of any member.
    pub(super) fn rebalance_timeout_ms(&self) -> u64 {
        self.iter().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0)
    }

    /// Whether at least one of `protocols` is supported by all members.
    pub(super) fn all_support_one_of(&self, protocols: &[Protocol]) -> bool {
        protocols.iter().any(|p| self.supported_by_all(&p.name))
    }

    /// Selects, among the protocols that all members support, the one that most prefer. Ties go to
    /// the first by name.
    pub(super) fn select_protocol(&self) -> Option<Arc<str>> {
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for member in self.iter() {
            let vote = member.protocols.iter().find(|p| self.supported_by_all(&p.name))?;
            *votes.entry(&vote.name).or_default() += 1;
        }
        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.clone())
    }

    fn supported_by_all(&self, protocol: &str) -> bool {
        self.supported.get(protocol).copied().unwrap_or(0) == self.count()
    }

    /// A protocol that a member names twice counts once.
    fn count_protocols(&mut self, protocols: &[Protocol], increment: bool) {
        let names: BTreeSet<&Arc<str>> = protocols.iter().map(|p| &p.name).collect();
        for name in names {
            let count = self.supported.entry(name.clone()).or_default();
            *count = if increment { *count + 1 } else { *count - 1 };
            if *count == 0 {
                self.supported.remove(name);
            }
        }
    }
}
