//! What the consumers of a local cluster's node last fetched, and when group members got their
//! assignments. Any other node has no [`FetchHistory`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use crate::broker::controller::ClusterImage;
use crate::broker::fault::NODE_OF;
use crate::broker::runtime::lock::MutexExt as _;
use crate::protocol::api::k30030_describe_fetches::{
    DescribeFetchesResponse, ResponseConnection, ResponseMember, ResponsePartition,
};
use crate::types::WallMs;

use super::fetch_sessions::TopicRef;

/// The most members whose assignment times are kept. The least recently assigned is evicted.
const MEMBERS_MAX: usize = 10_000;
/// A series of fetches of a partition ends if the next one comes this long after the maximum wait.
const SERIES_GAP_MS: i64 = 1000;
/// A partition that a connection no longer fetches is kept for this long.
const RETENTION_MS: i64 = 600_000;

/// Returns whether the client has closed a connection. Its task does not notice that at once while
/// a fetch is delayed.
pub type CloseProbe = Arc<dyn Fn() -> bool + Send + Sync>;

/// The fetches and assignments of one node.
pub struct FetchHistory {
    /// Each connection owns its entry, which therefore ends with it.
    connections: Mutex<Vec<Weak<Mutex<ConnectionFetches>>>>,
    assignments: Mutex<Assignments>,
}

struct Assignments {
    complete_since: WallMs,
    /// By group id and member id.
    members: BTreeMap<(String, String), ResponseMember>,
}

impl FetchHistory {
    /// Returns an empty history if this process is a node of a local cluster.
    pub fn from_environment(now: WallMs) -> Option<FetchHistory> {
        std::env::var_os(NODE_OF)?;
        let assignments = Assignments { complete_since: now, members: BTreeMap::new() };
        Some(FetchHistory { connections: Mutex::default(), assignments: Mutex::new(assignments) })
    }

    /// Adds a connection, until the returned value is dropped.
    pub fn add_connection(&self, close_probe: Option<CloseProbe>) -> Arc<Mutex<ConnectionFetches>> {
        let connection =
            Arc::new(Mutex::new(ConnectionFetches { close_probe, ..Default::default() }));
        let mut connections = self.connections.locked();
        connections.retain(|connection| connection.strong_count() > 0);
        connections.push(Arc::downgrade(&connection));
        connection
    }

    /// Like [`FetchHistory::add_connection`], for a client that may never fetch.
    pub fn add_client(
        &self,
        client: ClientName,
        close_probe: Option<CloseProbe>,
    ) -> Arc<Mutex<ConnectionFetches>> {
        let connection = self.add_connection(close_probe);
        connection.locked().last.client = client;
        connection
    }

    /// Records that a member's assignment is being replaced. Its earlier fetches say nothing about
    /// the new one.
    pub fn record_assignment(&self, group: &str, member: &str, client: ClientName, now: WallMs) {
        let mut assignments = self.assignments.locked();
        let key = (group.to_owned(), member.to_owned());
        let entry = assignments.members.entry(key).or_insert_with(|| ResponseMember {
            member_id: member.to_owned(),
            client_id: client.id.to_string(),
            client_host: client.host.to_string(),
            first_ms: now.0,
            ..ResponseMember::default()
        });
        entry.last_ms = now.0;
        entry.client_port = client.port;
        entry.node_port = client.node_port;

        if assignments.members.len() > MEMBERS_MAX
            && let Some(oldest_ms) = assignments.members.values().map(|it| it.last_ms).min()
        {
            assignments.members.retain(|_, member| member.last_ms > oldest_ms);
            assignments.complete_since = WallMs(oldest_ms);
        }
    }

    /// Records the connection that a member uses. If the member is unknown, it has been one since
    /// before this history began.
    pub fn record_member(&self, group: &str, member: &str, client: ClientName) {
        let mut assignments = self.assignments.locked();
        if let Some(known) = assignments.members.get_mut(&(group.to_owned(), member.to_owned())) {
            known.client_port = client.port;
            known.node_port = client.node_port;
            return;
        }
        let since = assignments.complete_since;
        drop(assignments);
        self.record_assignment(group, member, client, since);
    }

    /// Returns the fetches of all open connections, and the assignment times of `group`.
    pub fn describe(&self, group: &str, image: &ClusterImage) -> DescribeFetchesResponse {
        let open: Vec<_> = self.connections.locked().iter().filter_map(Weak::upgrade).collect();
        let mut connections = Vec::new();
        for connection in open {
            let connection = connection.locked();
            if !connection.close_probe.as_ref().is_some_and(|has_closed| has_closed()) {
                connections.push(connection.describe(image));
            }
        }

        let assignments = self.assignments.locked();
        let members = assignments.members.iter().filter(|((id, _), _)| id == group);
        DescribeFetchesResponse {
            complete_since_ms: assignments.complete_since.0,
            connections,
            members: members.map(|(_, member)| member.clone()).collect(),
        }
    }
}

/// The sender of a request.
#[derive(Clone, Default)]
pub struct ClientName {
    /// The client id.
    pub id: Arc<str>,
    /// The address in Kafka's format: `/127.0.0.1`.
    pub host: Arc<str>,
    /// The port at the client's end of the connection.
    pub port: u16,
    /// The port at this end.
    pub node_port: u16,
}

/// The parameters of one Fetch request.
#[derive(Clone, Default)]
pub struct FetchSummary {
    pub client: ClientName,
    pub is_read_committed: bool,
    pub max_wait_ms: i32,
    pub received_at: WallMs,
}

/// What a Fetch request means for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchOutcome {
    /// The offset is in the log.
    Read,
    /// The partition exists, but the response has an error.
    Failed,
    /// The partition may not exist, so it gets no new entry.
    Unknown,
}

/// The fetches of one connection.
///
/// An incremental request (KIP-227) also fetches the partitions of its session that it does not
/// name. They share the time of the last request, so that it costs nothing to update them.
#[derive(Default)]
pub struct ConnectionFetches {
    close_probe: Option<CloseProbe>,
    last: FetchSummary,
    /// The end of the last pause that ended every series of fetches.
    resumed_at: WallMs,
    partitions: BTreeMap<(TopicRef, i32), PartitionFetches>,
}

struct PartitionFetches {
    fetch_offset: i64,
    has_failed: bool,
    first_at: WallMs,
    /// The time of the last request that included the partition, unless that is the last request.
    dropped_at: Option<WallMs>,
}

impl ConnectionFetches {
    /// Starts to record a request. `forgotten` has the partitions that an incremental request
    /// removes from its session, and is `None` for a request that names all its partitions.
    pub fn begin(&mut self, request: FetchSummary, forgotten: Option<&[(TopicRef, i32)]>) {
        let previous_at = self.last.received_at;
        let now = request.received_at;
        if self.ends_series(previous_at, now) {
            self.resumed_at = now;
        }
        self.last = request;

        let Some(forgotten) = forgotten else {
            for partition in self.partitions.values_mut() {
                partition.dropped_at.get_or_insert(previous_at);
            }
            self.partitions
                .retain(|_, it| it.dropped_at.is_none_or(|at| now.0 - at.0 < RETENTION_MS));
            return;
        };
        for key in forgotten {
            if let Some(partition) = self.partitions.get_mut(key) {
                partition.dropped_at.get_or_insert(previous_at);
            }
        }
    }

    /// Records a partition that the request has read.
    pub fn record(&mut self, key: (TopicRef, i32), fetch_offset: i64, outcome: FetchOutcome) {
        let now = self.last.received_at;
        let first_at = match self.partitions.get(&key) {
            None if outcome == FetchOutcome::Unknown => return,
            Some(old) if !old.dropped_at.is_some_and(|at| self.ends_series(at, now)) => {
                old.first_at
            }
            Some(_) | None => now,
        };
        let has_failed = outcome != FetchOutcome::Read;
        self.partitions
            .insert(key, PartitionFetches { fetch_offset, has_failed, first_at, dropped_at: None });
    }

    fn ends_series(&self, previous_at: WallMs, now: WallMs) -> bool {
        now.0 - previous_at.0 > i64::from(self.last.max_wait_ms.max(0)) + SERIES_GAP_MS
    }

    fn describe(&self, image: &ClusterImage) -> ResponseConnection {
        let partitions = self.partitions.iter().filter_map(|((topic, index), fetches)| {
            let topic = match topic {
                TopicRef::Name(name) => name.to_string(),
                TopicRef::Id(id) => image.topic_by_id(*id)?.name.to_string(),
            };
            let last_at = fetches.dropped_at.unwrap_or(self.last.received_at);
            Some(ResponsePartition {
                topic,
                index: *index,
                fetch_offset: fetches.fetch_offset,
                has_failed: fetches.has_failed,
                first_ms: fetches.first_at.max(self.resumed_at).min(last_at).0,
                last_ms: last_at.0,
            })
        });
        ResponseConnection {
            client_id: self.last.client.id.to_string(),
            client_host: self.last.client.host.to_string(),
            is_read_committed: self.last.is_read_committed,
            max_wait_ms: self.last.max_wait_ms,
            partitions: partitions.collect(),
            client_port: self.last.client.port,
            node_port: self.last.client.node_port,
        }
    }
}
