//! Simulated members of the consumer group (KIP-848) or the streams group (KIP-1071). They send
//! heartbeats, revoke partitions, commit offsets, crash and restart.

use std::collections::{BTreeMap, BTreeSet};

use super::checks::Checks;
use super::classic_members::REQUEST_TIMEOUT_MS;
use super::groups::{
    CONSUMER_GROUP, GroupRequest, GroupResponse, SESSION_MS, SHARED_PARTITIONS, SHARED_TOPIC,
    shared_id,
};
use super::node::Message;
use super::streams_threads::StreamsThread;
use crate::broker::coordinator::group::{
    ConsumerHeartbeat, GroupError, HeartbeatKind, MemberId, Reply, TopicIdPartition,
};
use crate::types::PartitionIndex;

/// A member of the consumer group, with at most one request in flight.
pub struct ConsumerMember {
    pub id: i32,
    member: MemberId,
    /// The member epoch. Zero means that it must join.
    epoch: i32,
    /// The member's assigned partitions, each with its position once the committed offset is
    /// fetched.
    positions: BTreeMap<i32, Option<i64>>,
    /// When it sent the last heartbeat that the current coordinator responded to.
    last_heartbeat_at: u64,
    node: Option<i32>,
    call: u64,
    in_flight: Option<(GroupRequest, u64)>,
    next_at: u64,
    /// Set in a streams group, where `positions` are those of the active tasks.
    streams: Option<StreamsThread>,
}

impl ConsumerMember {
    pub fn new(id: i32) -> ConsumerMember {
        let member = MemberId::new(&id.to_string());
        ConsumerMember {
            id,
            member,
            epoch: 0,
            positions: BTreeMap::new(),
            last_heartbeat_at: 0,
            node: None,
            call: 0,
            in_flight: None,
            next_at: 0,
            streams: None,
        }
    }

    /// Returns a member of the streams group, which is one thread of `process`.
    pub fn of_streams(id: i32, process: i32) -> ConsumerMember {
        ConsumerMember { streams: Some(StreamsThread::new(process)), ..ConsumerMember::new(id) }
    }

    /// Returns the process and partition of each of its active and standby tasks, as long as its
    /// session cannot have expired.
    pub fn live_tasks(&self, now: u64) -> Vec<(i32, i32)> {
        let Some(thread) = self.streams.as_ref().filter(|_| self.is_alive(now)) else {
            return Vec::new();
        };
        let partitions = self.positions.keys().chain(&thread.standbys);
        partitions.map(|partition| (thread.process, *partition)).collect()
    }

    /// Whether its session cannot have expired. The margin allows for node clocks that run up to
    /// 5 % fast.
    fn is_alive(&self, now: u64) -> bool {
        now < self.last_heartbeat_at + SESSION_MS * 9 / 10
    }

    /// Returns its partitions, as long as its session cannot have expired.
    pub fn live_partitions(&self, now: u64) -> impl Iterator<Item = i32> + use<'_> {
        let live = if self.is_alive(now) { self.positions.keys() } else { Default::default() };
        live.copied()
    }

    /// Returns its partitions, if it is a member and has a position in each of them.
    pub fn assignment(&self) -> Option<BTreeSet<i32>> {
        let is_ready = self.epoch != 0 && self.positions.values().all(Option::is_some);
        is_ready.then(|| self.positions.keys().copied().collect())
    }

    fn reset(&mut self) {
        self.epoch = 0;
        self.positions.clear();
        if let Some(thread) = &mut self.streams {
            *thread = StreamsThread::new(thread.process);
        }
    }

    /// Returns its next request, and the coordinator if it knows one.
    pub fn poll(
        &mut self,
        now: u64,
        is_recovering: bool,
        random: &mut fastrand::Rng,
    ) -> Option<(Option<i32>, Message)> {
        if let Some((_, until)) = &self.in_flight {
            if now < *until {
                return None;
            }
            self.in_flight = None;
            self.node = None;
        }
        if now < self.next_at {
            return None;
        }
        self.next_at = now + random.u64(20..80);
        if !is_recovering && random.u32(0..150) == 0 {
            // Simulate a crash and a later restart.
            self.reset();
            self.member = MemberId::new(&format!("{}-{}", self.id, random.u64(..)));
            self.next_at = now + random.u64(0..1_500);
            return None;
        }
        let without_position: Vec<i32> = self
            .positions
            .iter()
            .filter(|(_, at)| at.is_none())
            .map(|(partition, _)| *partition)
            .collect();
        let request = match random.u32(0..20) {
            0 if !is_recovering && self.epoch != 0 => {
                self.next_at = now + random.u64(0..400);
                let request = self.heartbeat_request(-1, now);
                self.reset();
                request
            }
            1..8 if !without_position.is_empty() => {
                GroupRequest::FetchOffsets { group: CONSUMER_GROUP, partitions: without_position }
            }
            8..14 if !is_recovering && self.positions.values().any(Option::is_some) => {
                let mut offsets = Vec::new();
                for (partition, position) in &mut self.positions {
                    if let Some(at) = position {
                        *at += random.i64(0..5);
                        offsets.push((*partition, *at));
                    }
                }
                GroupRequest::ConsumerCommit {
                    member: self.member.clone(),
                    epoch: self.epoch,
                    offsets,
                }
            }
            _ => self.heartbeat_request(self.epoch, now),
        };
        self.call += 1;
        self.in_flight = Some((request.clone(), now + REQUEST_TIMEOUT_MS));
        Some((self.node, Message::Group { call: self.call, request }))
    }

    fn heartbeat_request(&mut self, epoch: i32, now: u64) -> GroupRequest {
        if let Some(thread) = &mut self.streams {
            let active = self.positions.keys().copied().collect();
            let heartbeat = Box::new(thread.heartbeat(&self.member, epoch, active));
            return GroupRequest::StreamsHeartbeat { heartbeat, sent_at: now };
        }
        let tp = |partition: &i32| -> TopicIdPartition {
            (shared_id(), PartitionIndex::new(*partition).expect("positive"))
        };
        let joins = epoch == 0;
        let heartbeat = ConsumerHeartbeat {
            group: CONSUMER_GROUP.into(),
            member: Some(self.member.clone()),
            purpose: HeartbeatKind::of(epoch),
            instance: None,
            rack: None,
            client_id: "r".into(),
            client_host: "/there".into(),
            user: "r".into(),
            rebalance_timeout_ms: joins.then_some(2_000),
            topics: joins.then(|| vec![SHARED_TOPIC.to_owned()]),
            pattern: None,
            assignor: None,
            holds: Some(self.positions.keys().map(tp).collect()),
        };
        GroupRequest::ConsumerHeartbeat { heartbeat: Box::new(heartbeat), sent_at: now }
    }

    /// Takes the epoch of a response, and its assignment if it has one.
    fn accept(&mut self, epoch: i32, assigned: Option<BTreeSet<i32>>, checks: &mut Checks) {
        self.epoch = epoch;
        if let Some(assigned) = assigned {
            self.positions.retain(|partition, _| assigned.contains(partition));
            for partition in assigned {
                self.positions.entry(partition).or_default();
            }
        }
        for partition in self.positions.keys() {
            checks.check_owner(*partition + SHARED_PARTITIONS, epoch, self.member.as_str());
        }
    }

    pub fn receive(
        &mut self,
        from: i32,
        call: u64,
        response: Option<GroupResponse>,
        checks: &mut Checks,
    ) {
        if call != self.call {
            return;
        }
        let Some((request, _)) = self.in_flight.take() else { return };
        self.node = response.is_some().then_some(from);
        match (request, response) {
            (
                GroupRequest::ConsumerHeartbeat { heartbeat, sent_at },
                Some(GroupResponse::ConsumerHeartbeat(result, is_current)),
            ) => {
                if is_current {
                    self.last_heartbeat_at = sent_at;
                }
                match result {
                    Ok(_) if heartbeat.purpose == Some(HeartbeatKind::Leave) => (),
                    Ok(reply) => {
                        let assigned = reply.assignment.map(|topics| {
                            topics.into_iter().flat_map(|(_, partitions)| partitions).collect()
                        });
                        self.accept(reply.epoch.map_or(0, |epoch| epoch.get()), assigned, checks);
                    }
                    // The request can be retried in the same state.
                    Err(GroupError::NotCommitted(_)) => (),
                    Err(_) => self.reset(),
                }
            }
            (
                GroupRequest::StreamsHeartbeat { heartbeat, sent_at },
                Some(GroupResponse::StreamsHeartbeat(result, is_current)),
            ) => {
                if is_current {
                    self.last_heartbeat_at = sent_at;
                }
                match result {
                    Ok(_) if heartbeat.request.member_epoch < 0 => (),
                    Ok(reply) => {
                        let thread = self.streams.as_mut().expect("it sent a streams heartbeat");
                        let active = thread.receive(&reply.response);
                        self.accept(reply.response.member_epoch, active, checks);
                    }
                    Err(GroupError::NotCommitted(_)) => (),
                    Err(_) => self.reset(),
                }
            }
            (GroupRequest::FetchOffsets { .. }, Some(GroupResponse::Offsets(positions))) => {
                for (partition, offset) in positions {
                    if let Some(at) = self.positions.get_mut(&partition) {
                        *at = Some(offset.max(0));
                    }
                }
            }
            (
                GroupRequest::ConsumerCommit { .. },
                Some(GroupResponse::Reply(Reply::Commit(Err(GroupError::UnknownMember)))),
            ) => self.reset(),
            _ => (),
        }
    }
}
