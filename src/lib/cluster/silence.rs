//! What becomes of the clients of a node that stands still. Its kernel goes on taking what they send, so they wait for an answer until their own
//! patience ends, though another node leads by then. Owns when and how their connections are closed; must never know what they carry.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use nix::sys::socket::{getsockopt, sockopt};
use rustix::process::{PTracer, PidfdGetfdFlags, pidfd_getfd, set_ptracer};
use tokio::time::{Instant, sleep, timeout};

use super::process::{Life, Process};
use super::{Cluster, ClusterError, ClusterState, NodeState, State, ports, probe, spawn};
use crate::os::stop_listening;
use crate::types::BrokerId;
use crate::wire::api::k60_describe_cluster::DescribeClusterRequest;

/// How long the others may take to do without a node: Kafka's own session lasts 9 s, and a controller may have to be elected first.
const REPLACED_WITHIN: Duration = Duration::from_secs(15);
/// How long one of them may take to say so.
const PATIENCE: Duration = Duration::from_millis(250);
const LOOK_EVERY: Duration = Duration::from_millis(10);

impl Cluster {
    /// Waits until the others have given up a node that stands still, and closes what clients have open to it, so that they go on with whoever
    /// leads now. Gives whether the others did; where they cannot (too few of them run, or there are none), clients are left as they are.
    pub async fn let_clients_go(&self, id: BrokerId) -> Result<bool, ClusterError> {
        let node = self.state.node(id)?;
        let process = node.alive().cloned().ok_or_else(|| ClusterError::WrongState { id, is: node.state() })?;
        if !others_can_elect(&self.state) || !self.replaced(id).await {
            return Ok(false);
        }
        let failed = |source| ClusterError::Io { path: format!("the sockets of process {}", process.pid).into(), source };
        // Its settings may name further listeners.
        let more = ports::listened_on_by(process.pid).into_iter().filter(|port| *port != node.internal_port);
        close_clients(&process, &more.chain([node.port]).collect::<Vec<_>>()).map(|()| true).map_err(failed)
    }

    /// Waits until some node counts this one among the living no more.
    async fn replaced(&self, id: BrokerId) -> bool {
        let others = self.state.nodes.iter().filter(|node| node.id() != id && node.state() == State::Running);
        let others: Vec<&NodeState> = others.collect();
        let until = Instant::now() + REPLACED_WITHIN;
        while Instant::now() < until {
            for other in &others {
                if timeout(PATIENCE, does_without(&self.state, other, id)).await.ok().flatten() == Some(true) {
                    return true;
                }
            }
            sleep(LOOK_EVERY).await;
        }
        false
    }
}

/// The node that stands still does not run, so it is part of no majority.
fn others_can_elect(state: &ClusterState) -> bool {
    state.nodes.iter().any(|node| node.voter && node.state() == State::Running && state.reaches_majority(node.id()))
}

async fn does_without(state: &ClusterState, other: &NodeState, id: BrokerId) -> Option<bool> {
    let informant = probe::Informant::of(state, other, PATIENCE).await?;
    // Metadata would not say it: that names a lost node for some time, so that clients do not forget it.
    let seen = informant.ask(0, &DescribeClusterRequest::default()).await?;
    Some(seen.brokers.iter().all(|broker| broker.broker_id != id.get()))
}

/// Closes what a paused process has open on some ports: its listeners, so that clients are refused and go elsewhere, and what it has accepted. The node
/// listens again when it goes on.
fn close_clients(process: &Process, of_clients: &[u16]) -> io::Result<()> {
    let Some(handle) = process.handle()? else { return Ok(()) };
    let mut sockets = ports::sockets(process.pid);
    sockets.sort_unstable();
    for (descriptor, _) in sockets {
        // Race: somebody may have let it go on, and then it looks after its clients itself.
        if process.life() != Life::Paused {
            return Ok(());
        }
        let socket = TcpStream::from(pidfd_getfd(&handle, descriptor, PidfdGetfdFlags::empty())?);
        // Listeners have the lowest numbers, so nobody comes back in between. A socket of another family has no such address.
        if socket.local_addr().is_ok_and(|local| of_clients.contains(&local.port())) {
            let is_listener = getsockopt(&socket, sockopt::AcceptConn) == Ok(true);
            // One that its client has closed meanwhile is what was wanted.
            if is_listener { stop_listening(&socket) } else { socket.shutdown(Shutdown::Both) }.unwrap_or_default();
        }
    }
    Ok(())
}

/// Called by a node: one that a launcher started lets it reach its sockets, also where the system (Yama) has only parents look into a process.
/// The launcher is no parent: each command is a process of its own.
pub fn admit_launcher() {
    if std::env::var_os(spawn::NODE_OF).is_some() {
        // A kernel without that rule does not know the call, and needs none.
        set_ptracer(PTracer::Any).unwrap_or_default();
    }
}
