//! Disconnects the clients of a paused node, so that they fail over quickly.
//!
//! The kernel keeps accepting data for a paused process. Its clients would wait for their request
//! timeout, long after another node has become the leader. The launcher therefore borrows the
//! node's sockets and shuts them down, which only Linux allows.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::cluster::monitor::probe;
use crate::cluster::system::process::{Process, ProcessState};
use crate::cluster::system::{ports, spawn};
use crate::cluster::{Cluster, ClusterError, ClusterState, NodeState, State};
use crate::os::{stop_listening, sys};
use crate::protocol::api::k60_describe_cluster::DescribeClusterRequest;
use crate::types::BrokerId;

/// How long the cluster may take to fence a paused node. Kafka's default session timeout is 9 s,
/// and a controller election may come first.
const FENCE_TIMEOUT: Duration = Duration::from_secs(15);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// Waits until a paused node is fenced, then closes its client connections so that clients move
    /// to the new leaders. Also stops its client listeners, until the node resumes.
    ///
    /// Returns `false`, and closes nothing, if too few other voters are running or the node is not
    /// fenced within 15 seconds.
    pub async fn disconnect_clients(&self, id: BrokerId) -> Result<bool, ClusterError> {
        let node = self.state.node(id)?;
        let process = node
            .alive()
            .cloned()
            .ok_or_else(|| ClusterError::WrongState { id, is: node.state() })?;
        if !others_can_elect(&self.state) {
            return Ok(false);
        }
        let is_fenced = self.wait_until_fenced(id).await;
        if !is_fenced {
            return Ok(false);
        }

        let failed = |source| ClusterError::Io {
            path: format!("the sockets of process {}", process.pid).into(),
            source,
        };
        // The node's configs may add more listeners.
        let other_ports = ports::listening_ports_of(process.pid)
            .into_iter()
            .filter(|port| *port != node.internal_port);
        let client_ports: Vec<u16> = other_ports.chain([node.port]).collect();
        shut_down_client_sockets(&process, &client_ports).map_err(failed)?;
        Ok(true)
    }

    /// Waits until another node stops listing node `id` as a broker. Returns `false` on timeout.
    async fn wait_until_fenced(&self, id: BrokerId) -> bool {
        let others = self
            .state
            .nodes
            .iter()
            .filter(|node| node.id() != id && node.state() == State::Running);
        let others: Vec<&NodeState> = others.collect();
        let deadline = Instant::now() + FENCE_TIMEOUT;
        while Instant::now() < deadline {
            for other in &others {
                let reported =
                    timeout(REQUEST_TIMEOUT, reports_fenced(&self.state, other, id)).await;
                if matches!(reported, Ok(Some(true))) {
                    return true;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        false
    }
}

/// The paused node is not in the running state, so it does not count towards a majority.
fn others_can_elect(state: &ClusterState) -> bool {
    state.nodes.iter().any(|node| {
        node.voter && node.state() == State::Running && state.reaches_majority(node.id())
    })
}

async fn reports_fenced(state: &ClusterState, other: &NodeState, id: BrokerId) -> Option<bool> {
    let connection = probe::QueryConnection::open(state, other, REQUEST_TIMEOUT).await?;
    // Metadata is no use here: it lists a lost node for a while, so that clients do not forget it.
    let response = connection.call(0, &DescribeClusterRequest::default()).await?;
    Some(response.brokers.iter().all(|broker| broker.broker_id != id.get()))
}

/// Shuts down the listeners and accepted connections of a paused process on `client_ports`. The
/// node listens again when it resumes.
fn shut_down_client_sockets(process: &Process, client_ports: &[u16]) -> io::Result<()> {
    let Some(handle) = process.handle()? else { return Ok(()) };
    let mut sockets = sys::sockets_of(process.pid);
    sockets.sort_unstable();
    for descriptor in sockets {
        // If the node has been resumed, it serves its clients again.
        if process.state() != ProcessState::Paused {
            return Ok(());
        }
        let socket = TcpStream::from(sys::borrow_descriptor(&handle, descriptor)?);
        // Closing a listener also resets the clients that have just reconnected to it. Non-IP
        // sockets fail `local_addr`.
        if socket.local_addr().is_ok_and(|local| client_ports.contains(&local.port())) {
            let is_listener = sys::is_listening(&socket) == Ok(true);
            // The client may have closed the connection already.
            if is_listener {
                let _ = stop_listening(&socket);
            } else {
                let _ = socket.shutdown(Shutdown::Both);
            }
        }
    }
    Ok(())
}

/// Allows `klog cluster` commands to access this node's sockets, for
/// [`Cluster::disconnect_clients`]. Does nothing outside a local cluster's node.
///
/// Under the Yama security module only an ancestor has that access by default, and each
/// `klog cluster` command is a separate process.
pub fn admit_launcher() {
    if std::env::var_os(spawn::NODE_OF).is_some() {
        sys::lend_descriptors();
    }
}
