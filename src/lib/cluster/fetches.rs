//! Asks the nodes what their consumers are fetching, through the inter-broker listener.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::broker::fault::LAUNCHER_CLIENT_ID;
use crate::broker::peer::PeerError;
use crate::client::try_concurrently;
use crate::cluster::faults::requests::failed;
use crate::cluster::monitor::probe;
use crate::cluster::{ClusterError, ClusterState, Home, NodeState, State};
use crate::os::sys::Ports;
use crate::protocol::api::k30030_describe_fetches::{
    DescribeFetchesRequest, DescribeFetchesResponse, ResponseConnection, ResponseMember,
};
use crate::types::{BrokerId, PartitionIndex, TopicName, TopicPartition, WallMs};

/// How long a running node may take to respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// What the running nodes have recorded. All times are those of this machine's clock.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FetchReport {
    /// One entry for each open connection and each partition that it has fetched. The launcher's
    /// own connections are left out.
    pub fetches: Vec<ConsumerFetch>,
    /// The client ids of the open connections, whether or not they fetch.
    pub client_ids: BTreeSet<String>,
    /// The present and former members of the requested group.
    pub members: Vec<MemberAssignments>,
    /// `members` has every assignment after this time. It is `None` if a node is not running.
    pub complete_since: Option<WallMs>,
}

/// The last fetch of one partition on one open connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConsumerFetch {
    /// The node that received it.
    pub node: BrokerId,
    /// The client id.
    pub client_id: String,
    /// The client's address as in a group's description: `/127.0.0.1`.
    pub client_host: String,
    /// The ports of the connection, from the client's side.
    pub ports: Ports,
    /// The partition.
    pub tp: TopicPartition,
    /// The offset that the consumer asked for. It has received everything before it.
    pub fetch_offset: i64,
    /// Whether the partition got an error, for example because the offset was out of range.
    pub has_failed: bool,
    /// How long the node may delay the fetch. An idle consumer fetches again after this time.
    pub max_wait: Duration,
    /// When the request arrived. An incremental request counts for all partitions of its session.
    pub received_at: WallMs,
    /// Since when the connection has fetched the partition without a pause.
    pub fetching_since: WallMs,
}

impl ConsumerFetch {
    /// Returns whether the fetch arrived after `time`, or may still have been delayed then.
    pub(super) fn lasts_until(&self, time: WallMs) -> bool {
        i128::from(time.0 - self.received_at.0) <= self.max_wait.as_millis().cast_signed()
    }
}

/// When a group member got its assignments.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberAssignments {
    /// The member id.
    pub member_id: String,
    /// The client id.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The ports of the connection of its last assignment or heartbeat, if that is still open.
    pub ports: Option<Ports>,
    /// The time of the first assignment.
    pub first_at: WallMs,
    /// The time of the last assignment.
    pub last_at: WallMs,
}

/// Returns what consumers have fetched from the running nodes, and when the members of `group` got
/// their assignments. Takes no lock.
///
/// # Errors
///
/// Fails if a running node does not respond.
pub async fn consumer_fetches(
    home: &Home,
    state: &ClusterState,
    group: Option<&str>,
) -> Result<FetchReport, ClusterError> {
    let secret = home.secret()?;
    let request = DescribeFetchesRequest { group: group.unwrap_or_default().to_owned() };
    let running = state.nodes.iter().filter(|node| node.state() == State::Running);
    let calls: Vec<_> = running.map(|node| call(node, &secret, &request)).collect();
    let responses = try_concurrently(calls).await?;

    let mut report = FetchReport::default();
    if responses.len() == state.nodes.len() {
        report.complete_since = responses.iter().map(|(_, it)| WallMs(it.complete_since_ms)).max();
    }
    for (node, response) in responses {
        let of_users = response.connections.iter().filter(|it| it.client_id != LAUNCHER_CLIENT_ID);
        report.client_ids.extend(of_users.clone().map(|it| it.client_id.clone()));
        report.fetches.extend(of_users.flat_map(|connection| fetches_of(node, connection)));
        let open: BTreeSet<Ports> = response.connections.iter().map(ports_of).collect();
        report.members.extend(response.members.into_iter().map(|it| assignments_of(it, &open)));
    }
    Ok(report)
}

async fn call(
    node: &NodeState,
    secret: &str,
    request: &DescribeFetchesRequest,
) -> Result<(BrokerId, DescribeFetchesResponse), ClusterError> {
    let id = node.id();
    let call = async {
        let address = node.internal_address();
        let connection = probe::connect_internal(&address, id, secret, REQUEST_TIMEOUT).await?;
        connection.call(0, request).await
    };
    let response = tokio::time::timeout(REQUEST_TIMEOUT, call).await;
    match response.unwrap_or(Err(PeerError::TimedOut)) {
        Ok(response) => Ok((id, response)),
        Err(error) => {
            Err(failed(format!("cannot list the fetches of node {id}"), error.to_string()))
        }
    }
}

fn fetches_of(
    node: BrokerId,
    connection: &ResponseConnection,
) -> impl Iterator<Item = ConsumerFetch> {
    connection.partitions.iter().filter_map(move |partition| {
        let topic = TopicName::new(&partition.topic).ok()?;
        Some(ConsumerFetch {
            node,
            client_id: connection.client_id.clone(),
            client_host: connection.client_host.clone(),
            ports: ports_of(connection),
            tp: TopicPartition { topic, partition: PartitionIndex::new(partition.index)? },
            fetch_offset: partition.fetch_offset,
            has_failed: partition.has_failed,
            max_wait: Duration::from_millis(u64::try_from(connection.max_wait_ms).unwrap_or(0)),
            received_at: WallMs(partition.last_ms),
            fetching_since: WallMs(partition.first_ms),
        })
    })
}

fn ports_of(connection: &ResponseConnection) -> Ports {
    Ports { local: connection.client_port, remote: connection.node_port }
}

fn assignments_of(member: ResponseMember, open: &BTreeSet<Ports>) -> MemberAssignments {
    let ports = Ports { local: member.client_port, remote: member.node_port };
    MemberAssignments {
        ports: open.contains(&ports).then_some(ports),
        member_id: member.member_id,
        client_id: member.client_id,
        client_host: member.client_host,
        first_at: WallMs(member.first_ms),
        last_at: WallMs(member.last_ms),
    }
}
