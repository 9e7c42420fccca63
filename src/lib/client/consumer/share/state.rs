//! Decides which request a share consumer sends to each broker, and divides its record limit
//! between them. Does no I/O.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::session::{InFlight, Request, Response, Session};
use super::{AcknowledgeType, PartitionKey, ShareDelivery, ShareEvent};
use crate::client::{ClientConfig, ClientError, Cluster, ErrorCode};
use crate::host::Instant;
use crate::protocol::api::k78_share_fetch::ShareFetchRequest;
use crate::protocol::api::k79_share_acknowledge::ShareAcknowledgeRequest;
use crate::types::{BrokerId, TopicName};

/// A waiting fetch delays its session's acknowledgements and reserves part of the record limit, so
/// it must be short.
const FETCH_WAIT_MAX: Duration = Duration::from_millis(100);
/// The acquire mode in which the broker never exceeds `max_records` (KIP-1206).
const RECORD_LIMIT_MODE: i8 = 1;

#[derive(Debug)]
pub(super) struct State {
    config: ClientConfig,
    fetch_template: ShareFetchRequest,
    assignment: BTreeSet<PartitionKey>,
    sessions: BTreeMap<BrokerId, Session>,
    events: VecDeque<ShareEvent>,
    /// How many more records may be acquired, including by the fetches in flight.
    credit: usize,
    last_fetch_id: u64,
    /// `last_fetch_id` at the time when records last arrived.
    busy_fetch_id: Option<u64>,
    /// `last_fetch_id` at the time when the caller asked for only the records that are available.
    /// `None` if it waits for records.
    available_after: Option<u64>,
    has_stale_metadata: bool,
    is_closing: bool,
    heartbeat_error: Option<ClientError>,
    routing_error: Option<ClientError>,
    fatal_error: Option<ClientError>,
}

impl State {
    pub fn new(group: &str, member_id: &str, config: &ClientConfig) -> State {
        State {
            config: config.clone(),
            fetch_template: ShareFetchRequest {
                group_id: Some(group.to_owned()),
                member_id: Some(member_id.to_owned()),
                max_wait_ms: config.consumer.fetch_wait_max.min(FETCH_WAIT_MAX).as_millis() as i32,
                min_bytes: 1,
                max_bytes: config.consumer.fetch_bytes_max,
                share_acquire_mode: RECORD_LIMIT_MODE,
                ..ShareFetchRequest::default()
            },
            assignment: BTreeSet::new(),
            sessions: BTreeMap::new(),
            events: VecDeque::new(),
            credit: 0,
            last_fetch_id: 0,
            busy_fetch_id: None,
            available_after: None,
            has_stale_metadata: false,
            is_closing: false,
            heartbeat_error: None,
            routing_error: None,
            fatal_error: None,
        }
    }

    pub fn request(&mut self, records_max: usize) {
        if self.available_after.take().is_some() {
            // Apache Kafka has no records for a fetch that does not wait for the group's state.
            for session in self.sessions.values_mut() {
                session.is_drained = false;
            }
        }
        self.set_credit(records_max);
    }

    /// Like [`Self::request`], but no fetch waits, and an empty broker gets only one.
    pub fn request_available(&mut self, records_max: usize) {
        self.available_after = Some(self.last_fetch_id);
        self.set_credit(records_max);
    }

    fn set_credit(&mut self, records_max: usize) {
        let queued = self.events.iter().map(|event| {
            if let ShareEvent::Records(records) = event { records.deliveries().len() } else { 0 }
        });
        self.credit = records_max.saturating_sub(queued.sum());
    }

    pub fn next_event(&mut self) -> Result<Option<ShareEvent>, ClientError> {
        match (self.events.pop_front(), &self.fatal_error) {
            (None, Some(error)) => Err(error.duplicate()),
            (event, _) => Ok(event),
        }
    }

    pub fn acknowledge(&mut self, delivery: &ShareDelivery, outcome: AcknowledgeType) {
        if let Some(session) = self.sessions.get_mut(&delivery.origin.broker) {
            session.acknowledge(delivery, outcome);
        }
    }

    pub fn is_locked(&self, delivery: &ShareDelivery, now: Instant) -> bool {
        let session = self.sessions.get(&delivery.origin.broker);
        session.is_some_and(|session| session.is_locked(delivery, now))
    }

    pub fn close(&mut self) {
        self.is_closing = true;
    }

    pub fn is_closed(&self) -> bool {
        self.is_closing && self.sessions.is_empty()
    }

    pub fn is_idle(&self) -> bool {
        let has_locks = self.sessions.values().any(Session::has_locks);
        !has_locks && self.is_drained(|session| session.is_drained)
    }

    /// Returns whether every leader has had nothing since [`Self::request_available`].
    pub fn is_caught_up(&self) -> bool {
        self.available_after
            .is_some_and(|fetch_id| self.is_drained(|session| session.is_drained_after(fetch_id)))
    }

    /// Returns whether no event is left, and the `drained` sessions have the whole assignment.
    fn is_drained(&self, drained: impl Fn(&Session) -> bool) -> bool {
        let sessions = self.sessions.values().filter(|session| drained(session));
        let keys = sessions.flat_map(|session| session.assigned.keys().copied());
        self.events.is_empty()
            && !self.assignment.is_empty()
            && BTreeSet::from_iter(keys) == self.assignment
    }

    pub fn has_session(&self, broker: BrokerId) -> bool {
        self.sessions.contains_key(&broker)
    }

    pub fn retriable_error(&self) -> Option<&ClientError> {
        let fetch_error = self.sessions.values().find_map(|session| session.error.as_ref());
        self.routing_error.as_ref().or(fetch_error).or(self.heartbeat_error.as_ref())
    }

    pub fn take_unconfirmed(&mut self) -> Option<ClientError> {
        self.events.drain(..).find_map(|event| {
            if let ShareEvent::Unconfirmed { error, .. } = event { Some(error) } else { None }
        })
    }

    pub fn take_stale_metadata(&mut self) -> bool {
        std::mem::take(&mut self.has_stale_metadata)
    }

    pub fn on_heartbeat(&mut self, result: Result<(), ClientError>) {
        match result {
            Err(error) if !error.is_retriable() => self.fatal_error = Some(error),
            result => self.heartbeat_error = result.err(),
        }
    }

    pub fn assign(&mut self, assignment: BTreeSet<PartitionKey>) {
        self.has_stale_metadata |= assignment != self.assignment;
        self.assignment = assignment;
    }

    /// Gives each assigned partition to the session with its leader. Returns whether all leaders
    /// are known.
    pub fn route(&mut self, cluster: &Cluster, topics: &[TopicName]) -> bool {
        let mut leaders: BTreeMap<BrokerId, BTreeMap<_, _>> =
            self.sessions.keys().map(|broker| (*broker, BTreeMap::new())).collect();
        self.routing_error = None;
        for name in topics {
            let Some(topic) = cluster.topics.get(name) else {
                self.routing_error = Some(ClientError::UnknownTopic { topic: name.clone() });
                continue;
            };
            for partition in &topic.partitions {
                let Some(key) = topic
                    .id
                    .map(|id| (id, partition.index.get()))
                    .filter(|key| self.assignment.contains(key))
                else {
                    continue;
                };
                match partition.leader {
                    Some(leader) => {
                        leaders.entry(leader).or_default().insert(key, topic.tp(partition));
                    }
                    None => {
                        self.routing_error = Some(ClientError::NoLeader { tp: topic.tp(partition) })
                    }
                }
            }
        }

        let routed_count: usize = leaders.values().map(BTreeMap::len).sum();
        for (broker, assigned) in leaders {
            let session = self.sessions.entry(broker).or_default();
            session.is_drained &= session.assigned == assigned;
            session.assigned = assigned;
        }
        routed_count == self.assignment.len()
    }

    /// Returns the requests to send now. Each needs one call of [`Self::on_response`].
    pub fn requests(&mut self, now: Instant) -> Vec<(BrokerId, Request)> {
        let mut requests = Vec::new();
        for (broker, session) in &mut self.sessions {
            if self.is_closing {
                session.release_all();
            }
            if let Some(request) = session.acknowledge_request(now) {
                let ShareFetchRequest { group_id, member_id, .. } = self.fetch_template.clone();
                requests.push((
                    *broker,
                    Request::Acknowledge(ShareAcknowledgeRequest {
                        group_id,
                        member_id,
                        ..request
                    }),
                ));
            }
        }
        self.sessions.retain(|_, session| session.is_open() || !session.assigned.is_empty());
        if self.fatal_error.is_none() {
            self.add_fetches(now, &mut requests);
        }
        requests
    }

    /// Divides the unreserved credit between the sessions. If there is too little for all, they
    /// take turns.
    fn add_fetches(&mut self, now: Instant, requests: &mut Vec<(BrokerId, Request)>) {
        let mut free = self.credit;
        let mut waiting = Vec::new();
        for (broker, session) in &mut self.sessions {
            if self.available_after.is_some_and(|fetch_id| session.is_drained_after(fetch_id)) {
                continue;
            }
            if let Some(InFlight::Fetch { records_max }) = session.in_flight {
                free = free.saturating_sub(records_max);
            } else if !session.assigned.is_empty() && session.backoff_until <= Some(now) {
                waiting.push((*broker, session));
            }
        }

        waiting.sort_by_key(|(_, session)| session.fetch_id);
        for (sessions_left, (broker, session)) in (1..=waiting.len()).rev().zip(waiting) {
            let records_max = free.div_ceil(sessions_left);
            // A session that is still acknowledging keeps its part, because it is the most likely
            // to have more records.
            free -= records_max;
            if records_max == 0 || session.in_flight.is_some() {
                continue;
            }
            let mut template = self.fetch_template.clone();
            // Do not wait at an empty broker while another one has a backlog.
            let may_have_backlog = Some(session.fetch_id) <= self.busy_fetch_id;
            if may_have_backlog || self.available_after.is_some() {
                template.max_wait_ms = 0;
            }
            self.last_fetch_id += 1;
            let request = session.fetch_request(now, self.last_fetch_id, records_max, template);
            requests.push((broker, Request::Fetch(request)));
        }
    }

    pub fn on_response(
        &mut self,
        now: Instant,
        broker: BrokerId,
        response: Result<Response, ClientError>,
    ) {
        let session = self
            .sessions
            .get_mut(&broker)
            .expect("a session with a request in flight is never removed");
        let results = match response {
            Ok(Response::Acknowledge(response)) => {
                let events = session.on_acknowledged(now, &response);
                self.events.extend(events);
                return;
            }
            Ok(Response::Fetch(response)) => {
                session.on_fetched(now, broker, response, self.config.consumer.check_crcs)
            }
            Err(error) => {
                let events = session.on_lost(&error);
                self.events.extend(events);
                vec![Err(error)]
            }
        };

        if !results.is_empty() && results.iter().all(Result::is_err) {
            session.backoff_until = Some(now + self.config.retry_delay());
        }
        for result in results {
            match result {
                Ok(records) if records.deliveries().is_empty() => {}
                Ok(records) => {
                    self.credit = self.credit.saturating_sub(records.deliveries().len());
                    self.busy_fetch_id = Some(self.last_fetch_id);
                    self.events.push_back(ShareEvent::Records(records));
                }
                Err(error) if is_retriable(&error) => {
                    session.error = Some(error);
                    self.has_stale_metadata = true;
                }
                Err(error) => self.fatal_error = Some(error),
            }
        }
    }
}

/// Apache Kafka reports some failures of its share coordinator as UNKNOWN_SERVER_ERROR.
fn is_retriable(error: &ClientError) -> bool {
    use ErrorCode::{
        FencedStateEpoch, InvalidShareSessionEpoch, ShareSessionLimitReached, ShareSessionNotFound,
        UnknownServerError,
    };
    let codes = [
        ShareSessionNotFound,
        InvalidShareSessionEpoch,
        ShareSessionLimitReached,
        FencedStateEpoch,
        UnknownServerError,
    ];
    error.is_retriable() || error.code().is_some_and(|code| codes.contains(&code))
}
