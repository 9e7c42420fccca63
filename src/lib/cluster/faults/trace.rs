//! Collects the client requests of all nodes. Each node queues them for as long as a connection
//! from here exists.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::requests::{REQUEST_TIMEOUT, failed};
use crate::broker::fault::FaultSpec;
use crate::broker::peer::{PeerConnection, PeerError};
use crate::cluster::monitor::probe;
use crate::cluster::{Cluster, ClusterError, ClusterState, Home, NodeState, State};
use crate::protocol::api::k30008_trace::{TraceRequest, TraceResponse, TracedRequest};
use crate::types::BrokerId;

/// How long a node holds a poll while it has no requests. This also bounds the time that stopping
/// takes.
const POLL_WAIT_MS: i32 = 100;
/// How often the cluster's state is read, to attach to nodes that have started.
const STATE_INTERVAL: Duration = Duration::from_millis(25);

/// What a [`RequestTrace`] reports.
#[derive(Debug)]
pub enum TraceEvent {
    /// The requests that a node has completed, and the number of later ones that it dropped because
    /// the reader was too slow.
    Requests(BrokerId, Vec<TracedRequest>, u64),
    /// A node has started or resumed, and is traced from now on.
    Attached(BrokerId),
    /// A node has stopped.
    Detached(BrokerId),
}

/// A trace of the client requests of a local cluster. It takes no lock, and follows nodes across
/// restarts.
pub struct RequestTrace {
    home: Home,
    secret: String,
    request: TraceRequest,
    polls: JoinSet<Poll>,
    /// The nodes that have an entry in `polls`.
    polled: Vec<BrokerId>,
    next_state_read: Instant,
    is_stopping: bool,
}

/// A completed poll of one node.
struct Poll {
    id: BrokerId,
    is_first: bool,
    is_last: bool,
    result: Result<(PeerConnection, TraceResponse), PeerError>,
}

impl RequestTrace {
    /// Attaches to all running nodes. Only the fields of `filter` that select requests are used.
    pub async fn attach(
        home: &Home,
        filter: &FaultSpec,
        shows_all: bool,
    ) -> Result<RequestTrace, ClusterError> {
        let state = Cluster::peek(home)?;
        filter.filter().map_err(|reason| state.invalid(&reason))?;
        state.check_selected_node(filter)?;
        let mut trace = RequestTrace {
            home: home.clone(),
            secret: home.secret()?,
            request: TraceRequest {
                filter: serde_json::json!(filter).to_string(),
                shows_all,
                max_wait_ms: POLL_WAIT_MS,
            },
            polls: JoinSet::new(),
            polled: Vec::new(),
            next_state_read: Instant::now(),
            is_stopping: false,
        };

        for node in state.nodes.iter().filter(|node| node.state() == State::Running) {
            let id = node.id();
            let context = format!("cannot trace node {}", node.id());
            let connected = trace.connect(node).await;
            let result = Ok(connected.map_err(|error| failed(context, error.to_string()))?);
            trace.polled.push(id);
            trace.polls.spawn(Box::pin(async move {
                Poll { id, is_first: false, is_last: false, result }
            }) as PollFuture);
        }

        if trace.polled.is_empty()
            && let Some(node) = state.nodes.first()
        {
            return Err(ClusterError::WrongState { id: node.id(), is: node.state() });
        }
        Ok(trace)
    }

    /// Returns the traced nodes.
    pub fn nodes(&self) -> &[BrokerId] {
        &self.polled
    }

    /// Returns the next events, which may be none. Returns `None` when the cluster has been
    /// removed, or when `is_stopped` was given and the requests until then have been returned.
    pub async fn next(&mut self, is_stopped: bool) -> Option<Vec<TraceEvent>> {
        self.is_stopping |= is_stopped;
        if Instant::now() >= self.next_state_read {
            self.next_state_read = Instant::now() + STATE_INTERVAL;
            // An unreadable state does not end the trace of the attached nodes.
            if let Ok(state) = self.home.read() {
                self.follow(&state?)?;
            }
        }

        if self.polls.is_empty() && !self.is_stopping {
            tokio::time::sleep_until(self.next_state_read).await;
            return Some(Vec::new());
        }
        let Ok(joined) = timeout_at(self.next_state_read, self.polls.join_next()).await else {
            return Some(Vec::new());
        };
        let Poll { id, is_first, is_last, result } = joined?.ok()?;
        let Ok((connection, response)) = result else {
            self.polled.retain(|other| *other != id);
            return Some(if is_first { Vec::new() } else { vec![TraceEvent::Detached(id)] });
        };

        if is_last {
            self.polled.retain(|other| *other != id);
        } else {
            let is_last = self.is_stopping;
            let request = TraceRequest {
                max_wait_ms: if is_last { 0 } else { POLL_WAIT_MS },
                ..self.request.clone()
            };
            self.polls.spawn(Box::pin(async move {
                let result = connection.call(0, &request).await;
                Poll {
                    id,
                    is_first: false,
                    is_last,
                    result: result.map(|response| (connection, response)),
                }
            }) as PollFuture);
        }

        let requests =
            TraceEvent::Requests(id, response.requests, response.lost_count.unsigned_abs());
        Some(if is_first { vec![TraceEvent::Attached(id), requests] } else { vec![requests] })
    }

    /// Attaches to the nodes that have started. While stopping, returns `None` if only paused nodes
    /// remain, which would never respond.
    fn follow(&mut self, state: &ClusterState) -> Option<()> {
        let is_running = |node: &NodeState| node.state() == State::Running;
        if self.is_stopping {
            return state
                .nodes
                .iter()
                .any(|node| self.polled.contains(&node.id()) && is_running(node))
                .then_some(());
        }
        for node in &state.nodes {
            if !self.polled.contains(&node.id()) && is_running(node) {
                let id = node.id();
                let connect = self.connect(node);
                self.polled.push(id);
                self.polls.spawn(Box::pin(async move {
                    let result = connect.await;
                    Poll { id, is_first: true, is_last: false, result }
                }) as PollFuture);
            }
        }
        Some(())
    }

    /// Connects to a node and makes the first poll, which does not wait.
    fn connect(
        &self,
        node: &NodeState,
    ) -> impl Future<Output = Result<(PeerConnection, TraceResponse), PeerError>> + Send + use<>
    {
        let id = node.id();
        let address = node.internal_address();
        let secret = self.secret.clone();
        let request = TraceRequest { max_wait_ms: 0, ..self.request.clone() };
        async move {
            let connection =
                probe::connect_internal(&address, id, &secret, REQUEST_TIMEOUT).await?;
            let response = tokio::time::timeout(REQUEST_TIMEOUT, connection.call(0, &request))
                .await
                .map_err(|_| PeerError::TimedOut)??;
            Ok((connection, response))
        }
    }
}

/// One type for all polls, so that Tokio's task code is compiled once.
type PollFuture = futures_util::future::BoxFuture<'static, Poll>;
