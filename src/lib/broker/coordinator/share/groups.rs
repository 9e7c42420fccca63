//! The share groups of one coordinator, and their members.
//!
//! State changes only by applying records that are in the log, so a failed append needs no
//! rollback. The caller must delay a successful response until all appended records are committed.

use std::collections::BTreeMap;

use super::environment::Environment;
use super::member::Member;
use super::{PartitionId, ShareError, assignor, validate_member_id};
use crate::protocol::api::k76_share_group_heartbeat::{
    ResponseAssignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use crate::protocol::share_records::{
    AssignmentValue, GroupValue, MemberKey, MemberValue, ShareRecord, StateValue,
};
use crate::types::Tick;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// The minimum interval between two scans for expired members.
const EXPIRY_INTERVAL_MS: u64 = 250;

/// The share groups in one partition of `__consumer_offsets`.
pub struct ShareGroups {
    pub(super) groups: BTreeMap<String, ShareGroup>,
    pub(super) last_state_epoch: i64,
    /// No member expires before this time.
    next_expiry: Option<Tick>,
}

#[derive(Default)]
pub struct ShareGroup {
    pub epoch: i32,
    pub members: BTreeMap<String, Member>,
    pub partitions: BTreeMap<PartitionId, StateValue>,
}

/// A heartbeat and its sender.
pub struct Heartbeat<'a> {
    pub request: ShareGroupHeartbeatRequest,
    pub client_id: &'a str,
    pub client_host: &'a str,
}

impl ShareGroup {
    /// Kafka's name of the group's state.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    fn next_epoch(&self) -> i32 {
        self.epoch.checked_add(1).unwrap_or(1)
    }
}

impl ShareGroups {
    /// Returns a coordinator without groups. State epochs continue from `log_end`, the end offset
    /// of the coordinator's log. Issuing one appends a record, so no earlier state epoch is higher.
    pub fn new(log_end: i64) -> ShareGroups {
        ShareGroups { groups: BTreeMap::new(), last_state_epoch: log_end, next_expiry: None }
    }

    pub fn get(&self, group: &str) -> Option<&ShareGroup> {
        self.groups.get(group)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &ShareGroup)> {
        self.groups.iter()
    }

    /// Like [`ShareGroups::get`], with the reason if there is no such group.
    pub fn find(&self, env: &dyn Environment, group: &str) -> Result<&ShareGroup, ShareError> {
        self.get(group).ok_or_else(|| match group {
            "" => ShareError::InvalidGroupId,
            _ if env.is_consumer_group(group) => ShareError::NotShareGroup,
            _ => ShareError::GroupNotFound,
        })
    }

    /// Applies a record of the log. After compaction, a group's own record may follow those of its
    /// members and partitions.
    pub fn apply(&mut self, record: ShareRecord) {
        match record {
            ShareRecord::Group(group, Some(value)) => {
                self.groups.entry(group).or_default().epoch = value.epoch
            }
            ShareRecord::Group(group, None) => _ = self.groups.remove(&group),
            ShareRecord::Member(key, Some(value)) => {
                self.get_or_create_member(key).metadata = value
            }
            ShareRecord::Assignment(key, Some(value)) => {
                self.get_or_create_member(key).assignment = value
            }
            ShareRecord::Member(key, None) | ShareRecord::Assignment(key, None) => {
                if let Some(group) = self.groups.get_mut(&key.group_id) {
                    group.members.remove(&key.member_id);
                }
            }
            ShareRecord::State(key, Some(value)) => {
                self.groups
                    .entry(key.group_id)
                    .or_default()
                    .partitions
                    .insert((key.topic_id, key.partition), value);
            }
            ShareRecord::State(key, None) => {
                if let Some(group) = self.groups.get_mut(&key.group_id) {
                    group.partitions.remove(&(key.topic_id, key.partition));
                }
            }
        }
    }

    /// Gives every member a full session timeout once the log is replayed.
    pub fn replayed(&mut self, now: Tick) {
        for member in self.groups.values_mut().flat_map(|group| group.members.values_mut()) {
            member.seen_at = now;
            self.next_expiry = Some(now);
        }
    }

    /// Adds, updates or removes a member.
    pub fn heartbeat(
        &mut self,
        env: &mut dyn Environment,
        heartbeat: Heartbeat<'_>,
    ) -> Result<ShareGroupHeartbeatResponse, ShareError> {
        let request = &heartbeat.request;
        validate_heartbeat(request)?;
        let key =
            MemberKey { group_id: request.group_id.clone(), member_id: request.member_id.clone() };
        let config = env.config(&key.group_id);
        let sent_epoch = request.member_epoch;

        let new_group = ShareGroup::default();
        let group = match self.find(env, &key.group_id) {
            Err(ShareError::GroupNotFound) if sent_epoch == JOIN_EPOCH => &new_group,
            found => found?,
        };
        let mut response = ShareGroupHeartbeatResponse {
            member_id: Some(key.member_id.clone()),
            ..Default::default()
        };
        match (group.members.get(&key.member_id).map(|member| &member.assignment), sent_epoch) {
            (None, JOIN_EPOCH) if group.members.len() >= config.members_max as usize => {
                return Err(ShareError::GroupFull);
            }
            (_, JOIN_EPOCH) => (),
            (None, _) => return Err(ShareError::UnknownMember),
            (Some(_), LEAVE_EPOCH) => {
                self.remove_member(env, key)?;
                return Ok(ShareGroupHeartbeatResponse { member_epoch: LEAVE_EPOCH, ..response });
            }
            // The previous epoch means that the last response was lost.
            (Some(known), _)
                if sent_epoch == known.member_epoch
                    || sent_epoch == known.previous_member_epoch => {}
            (Some(_), _) => return Err(ShareError::FencedMember),
        }

        let is_full = request.subscribed_topic_names.is_some();
        let records = heartbeat_records(env, group, &key, heartbeat);
        self.write(env, records)?;
        self.expect_expiry(env.now().plus_ms(config.session_timeout_ms.into()));

        let member = self.get_or_create_member(key);
        member.seen_at = env.now();
        response.member_epoch = member.assignment.member_epoch;
        response.heartbeat_interval_ms = config.heartbeat_interval_ms.cast_signed();
        if is_full || response.member_epoch != sent_epoch {
            response.assignment = Some(ResponseAssignment {
                topic_partitions: member.assignment.assigned_partitions.clone(),
            });
        }
        Ok(response)
    }

    /// When [`ShareGroups::expire_members`] is due.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.next_expiry
    }

    /// Removes the members whose sessions have timed out, and returns them.
    pub fn expire_members(&mut self, env: &mut dyn Environment) -> Vec<MemberKey> {
        let now = env.now();
        if self.next_expiry.is_none_or(|at| at > now) {
            return Vec::new();
        }

        let mut expired = Vec::new();
        let mut earliest = None;
        for (group_id, group) in self.groups.iter().filter(|(_, group)| !group.members.is_empty()) {
            let timeout_ms = env.config(group_id).session_timeout_ms.into();
            for (member_id, member) in &group.members {
                let deadline = member.seen_at.plus_ms(timeout_ms);
                // Expired members count too, so that a failed append is retried.
                earliest = Some(deadline.min(earliest.unwrap_or(deadline)));
                if deadline <= now {
                    expired.push(MemberKey {
                        group_id: group_id.clone(),
                        member_id: member_id.clone(),
                    });
                }
            }
        }
        self.next_expiry = earliest.map(|at| at.max(now.plus_ms(EXPIRY_INTERVAL_MS)));

        let mut removed = Vec::new();
        for key in expired {
            let result = self.remove_member(env, key.clone());
            if result.is_ok() {
                removed.push(key);
            }
        }
        removed
    }

    pub(super) fn write(
        &mut self,
        env: &mut dyn Environment,
        records: Vec<ShareRecord>,
    ) -> Result<(), ShareError> {
        if !records.is_empty() {
            env.append(&records)?;
        }
        for record in records {
            self.apply(record);
        }
        Ok(())
    }

    fn expect_expiry(&mut self, at: Tick) {
        self.next_expiry = Some(self.next_expiry.map_or(at, |known| known.min(at)));
    }

    fn get_or_create_member(&mut self, key: MemberKey) -> &mut Member {
        self.groups.entry(key.group_id).or_default().members.entry(key.member_id).or_default()
    }

    fn remove_member(
        &mut self,
        env: &mut dyn Environment,
        key: MemberKey,
    ) -> Result<(), ShareError> {
        let group = group_record(&key.group_id, self.find(env, &key.group_id)?.next_epoch());
        self.write(
            env,
            vec![ShareRecord::Assignment(key.clone(), None), ShareRecord::Member(key, None), group],
        )
    }
}

pub(super) fn group_record(group: &str, epoch: i32) -> ShareRecord {
    ShareRecord::Group(group.to_owned(), Some(GroupValue { epoch, metadata_hash: 0 }))
}

fn validate_heartbeat(request: &ShareGroupHeartbeatRequest) -> Result<(), ShareError> {
    let problem = if request.group_id.trim().is_empty() {
        "the group id must not be empty"
    } else if request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()) {
        "the rack id must not be empty"
    } else if request.member_epoch < LEAVE_EPOCH {
        "the member epoch must be at least -1"
    } else if request.member_epoch == JOIN_EPOCH
        && request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty)
    {
        "the first heartbeat must subscribe to a topic"
    } else {
        return validate_member_id(&request.member_id);
    };
    Err(ShareError::Invalid(problem))
}

/// Returns the records that bring a member up to date. A new member or a changed assignment raises
/// the group epoch.
fn heartbeat_records(
    env: &dyn Environment,
    group: &ShareGroup,
    key: &MemberKey,
    heartbeat: Heartbeat<'_>,
) -> Vec<ShareRecord> {
    let request = heartbeat.request;
    let known = group.members.get(&key.member_id);
    let mut topics = request
        .subscribed_topic_names
        .or_else(|| Some(known?.metadata.subscribed_topic_names.clone()))
        .unwrap_or_default();
    topics.sort();
    topics.dedup();
    let assigned_partitions = assignor::assign(&group.members, &key.member_id, &topics, env);
    let metadata = MemberValue {
        rack_id: request.rack_id.or_else(|| known?.metadata.rack_id.clone()),
        client_id: heartbeat.client_id.to_owned(),
        client_host: heartbeat.client_host.to_owned(),
        subscribed_topic_names: topics,
    };

    let mut records = Vec::new();
    let mut member_epoch = group.epoch;
    if known.is_none_or(|member| member.assignment.assigned_partitions != assigned_partitions) {
        member_epoch = group.next_epoch();
        records.push(group_record(&key.group_id, member_epoch));
    }
    if known.is_none_or(|member| member.metadata != metadata) {
        records.push(ShareRecord::Member(key.clone(), Some(metadata)));
    }
    if known.is_none_or(|member| member.assignment.member_epoch != member_epoch) {
        let assignment = AssignmentValue {
            member_epoch,
            previous_member_epoch: request.member_epoch,
            state: 0,
            assigned_partitions,
        };
        records.push(ShareRecord::Assignment(key.clone(), Some(assignment)));
    }
    records
}
