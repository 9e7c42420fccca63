//! Simulated members of the classic group. They join, assign partitions, commit offsets, crash and
//! restart.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::checks::Checks;
use super::groups::{CLASSIC_GROUP, GroupRequest, GroupResponse, SHARED_PARTITIONS};
use super::node::Message;
use crate::broker::coordinator::group::{Generation, GroupError, JoinReply, MemberId, Reply};

/// A member's request timeout. A request that is delayed for longer is dropped, because its
/// connection is closed.
pub const REQUEST_TIMEOUT_MS: u64 = 300;
/// The timeout of a join, which waits for the other members.
const JOIN_TIMEOUT_MS: u64 = 1_200;

enum State {
    Out,
    Joined(Box<JoinReply>),
    /// It has its assignment, but has not fetched the committed offsets yet.
    Assigned(Generation, Vec<i32>),
    Reading(Generation, BTreeMap<i32, i64>),
}

/// A member of the classic group, with at most one request in flight.
pub struct ClassicMember {
    pub id: i32,
    member: Option<MemberId>,
    state: State,
    /// The node that it believes to be the coordinator.
    node: Option<i32>,
    call: u64,
    in_flight: Option<(GroupRequest, u64)>,
    next_at: u64,
}

impl ClassicMember {
    pub fn new(id: i32) -> ClassicMember {
        ClassicMember {
            id,
            member: None,
            state: State::Out,
            node: None,
            call: 0,
            in_flight: None,
            next_at: 0,
        }
    }

    /// Returns its generation and partitions while it is consuming.
    pub fn assignment(&self) -> Option<(Generation, Vec<i32>)> {
        match &self.state {
            State::Reading(generation, positions) => {
                Some((*generation, positions.keys().copied().collect()))
            }
            State::Out | State::Joined(_) | State::Assigned(..) => None,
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
            self.member = None;
            self.state = State::Out;
            self.node = None;
            self.next_at = now + random.u64(0..1_500);
            return None;
        }
        let request = match (&mut self.state, self.member.clone()) {
            (State::Out, member) => GroupRequest::Join { member, id_suffix: random.u64(..) },
            (State::Joined(joined), _) => GroupRequest::Sync {
                member: joined.member.clone(),
                generation: joined.generation,
                assignments: if joined.leader.as_ref() == Some(&joined.member) {
                    assign_round_robin(joined)
                } else {
                    Vec::new()
                },
            },
            (State::Assigned(_, partitions), _) => {
                GroupRequest::FetchOffsets { group: CLASSIC_GROUP, partitions: partitions.clone() }
            }
            (State::Reading(generation, positions), Some(member)) => match random.u32(0..20) {
                0 if !is_recovering => {
                    self.next_at = now + random.u64(0..400);
                    GroupRequest::Leave { member }
                }
                1..12 if !is_recovering && !positions.is_empty() => {
                    for at in positions.values_mut() {
                        *at += random.i64(0..5);
                    }
                    GroupRequest::Commit {
                        member,
                        generation: *generation,
                        offsets: positions.iter().map(|(p, at)| (*p, *at)).collect(),
                    }
                }
                _ => GroupRequest::Heartbeat { member, generation: *generation },
            },
            (State::Reading(..), None) => unreachable!("a consuming member has an id"),
        };
        self.call += 1;
        self.in_flight = Some((
            request.clone(),
            now + if matches!(request, GroupRequest::Join { .. }) {
                JOIN_TIMEOUT_MS
            } else {
                REQUEST_TIMEOUT_MS
            },
        ));
        Some((self.node, Message::Group { call: self.call, request }))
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
        let Some(response) = response else { return };
        match (request, response) {
            (GroupRequest::Join { .. }, GroupResponse::Reply(Reply::Join(result))) => {
                match result {
                    Ok(joined) => {
                        self.member = Some(joined.member.clone());
                        self.state = State::Joined(Box::new(joined));
                    }
                    Err(rejected) if rejected.error == GroupError::MemberIdRequired => {
                        self.member = rejected.member
                    }
                    Err(rejected) => self.handle_error(rejected.error),
                }
            }
            (
                GroupRequest::Sync { member, generation, .. },
                GroupResponse::Reply(Reply::Sync(result)),
            ) => match result {
                Ok(synced) => {
                    let partitions: Vec<i32> =
                        synced.assignment.iter().map(|partition| i32::from(*partition)).collect();
                    for partition in &partitions {
                        checks.check_owner(*partition, generation.get(), member.as_str());
                    }
                    self.state = State::Assigned(generation, partitions);
                }
                Err(error) => self.handle_error(error),
            },
            (GroupRequest::FetchOffsets { .. }, GroupResponse::Offsets(positions)) => {
                let State::Assigned(generation, _) = self.state else { return };
                self.state = State::Reading(
                    generation,
                    positions.into_iter().map(|(at, offset)| (at, offset.max(0))).collect(),
                );
            }
            (
                GroupRequest::Heartbeat { .. },
                GroupResponse::Reply(Reply::Heartbeat(Err(error))),
            ) => self.handle_error(error),
            (GroupRequest::Commit { .. }, GroupResponse::Reply(Reply::Commit(Err(error)))) => {
                self.handle_error(error)
            }
            (GroupRequest::Leave { .. }, _) => {
                self.member = None;
                self.state = State::Out;
            }
            _ => (),
        }
    }

    fn handle_error(&mut self, error: GroupError) {
        match error {
            // The request can be retried in the same state.
            GroupError::NotCommitted(_) => (),
            GroupError::UnknownMember => {
                self.member = None;
                self.state = State::Out;
            }
            _ => self.state = State::Out,
        }
    }
}

/// Assigns the partitions round-robin.
fn assign_round_robin(joined: &JoinReply) -> Vec<(MemberId, Bytes)> {
    let mut assignments: BTreeMap<&MemberId, Vec<u8>> = BTreeMap::new();
    for (partition, member) in (0..SHARED_PARTITIONS).zip(joined.members.iter().cycle()) {
        assignments.entry(&member.id).or_default().push(u8::try_from(partition).expect("few"));
    }
    assignments
        .into_iter()
        .map(|(member, partitions)| (member.clone(), partitions.into()))
        .collect()
}
