//! [`Server`]: starts, supervises and stops a node.

mod first_user;
mod sockets;
#[cfg(test)]
mod tests;
pub mod wiring;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use tokio::sync::oneshot;

use crate::broker::api::authorization::check_not_locked_out;
use crate::broker::api::node::Node;
use crate::broker::config::ServerConfig;
use crate::broker::drivers::quorum::{self, BrokerEndpoints, QuorumHandle};
use crate::broker::error::{PartitionsError, StartError};
use crate::broker::log::LogError;
use crate::broker::net::accept::{Connections, accept};
use crate::broker::net::{http, internal};
use crate::broker::runtime::supervisor::Supervisor;
use crate::broker::runtime::tasks::Tasks;
use crate::broker::runtime::waker::WorkerWaker;
use crate::host::{self, JoinSet};
use crate::os::Acceptor;
use crate::types::join_host_port;

use sockets::{Sockets, reachable};

/// How long in-flight requests may take to finish at shutdown.
const STOP_GRACE: Duration = Duration::from_millis(300);

/// A running Kafka-compatible broker.
///
/// [`Server::start`] creates one from a [`ServerConfig`]. It then serves clients on background
/// tasks of the current Tokio runtime, and needs no polling. A process can run several servers,
/// each with its own data directory and ports.
///
/// # Shutdown
///
/// [`Server::stop`] hands over leadership and flushes the logs. Dropping the server instead ends it
/// immediately, like a crash, and the next start recovers the logs. Use [`Server::failed`] to learn
/// that the broker has stopped because of an internal error.
///
/// # Logging
///
/// The broker logs through [`tracing`] and installs no subscriber. Its targets are `klog::broker`,
/// `klog::metadata`, `klog::group`, `klog::raft` and, at debug level, `klog::request`.
///
/// # Examples
///
/// ```
/// use klog::broker::{Server, ServerConfig};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let data = tempfile::tempdir()?;
/// let config = ServerConfig {
///     listen: "127.0.0.1:0".into(),
///     data: data.path().into(),
///     ..ServerConfig::default()
/// };
/// let server = Server::start(config).await?;
///
/// // Any Kafka client can use this address as `bootstrap.servers`.
/// assert_ne!(server.address().port(), 0);
///
/// server.stop().await?;
/// # Ok(())
/// # }
/// ```
pub struct Server {
    node: Arc<Node>,
    /// One per client listener; never empty.
    addresses: Vec<SocketAddr>,
    http_address: Option<SocketAddr>,
    connections: Arc<Connections>,
    /// The long-running tasks: listeners and drivers.
    services: JoinSet<()>,
    _waker: WorkerWaker,
}

impl Server {
    /// Starts a broker, and returns once it accepts clients.
    ///
    /// This binds the listeners, opens or creates the data directory, registers with the controller
    /// and recovers the logs. In a cluster, it waits without a timeout until a majority of the
    /// voters is running.
    ///
    /// # Effects on the process
    ///
    /// - The first access to a memory-mapped log file installs a process-wide SIGBUS handler, which
    ///   is never removed. It turns a fault in such a file into an error, and passes any other
    ///   SIGBUS to the previous handler. A handler that is installed later should likewise call
    ///   this one.
    /// - The broker periodically returns the free heap memory of the whole process to the operating
    ///   system.
    /// - Resource limits, other signals, the allocator's configuration and transparent huge pages
    ///   are left unchanged.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid, an address cannot be bound, or the data directory is
    /// locked, damaged or belongs to another node. See [`StartError`].
    ///
    /// # Panics
    ///
    /// Panics if it is not polled within a Tokio runtime that has I/O and timers enabled.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops the partly started node.
    pub async fn start(config: ServerConfig) -> Result<Server, StartError> {
        Server::start_watched(config, oneshot::channel().0).await
    }

    /// Like [`Server::start`], but sends the node to `opened` before it waits for the other voters.
    pub fn start_watched(
        config: ServerConfig,
        opened: oneshot::Sender<Arc<Node>>,
    ) -> BoxFuture<'static, Result<Server, StartError>> {
        // Boxing keeps the code in this crate. An `async fn` would be compiled again by each
        // caller, with all of a node's tasks.
        Server::open(config, opened).boxed()
    }

    async fn open(
        mut config: ServerConfig,
        opened: oneshot::Sender<Arc<Node>>,
    ) -> Result<Server, StartError> {
        config.check_listeners()?;
        let has_chosen_authorizer = config.settings.contains_key("authorizer.class.name");
        let Sockets { clients, internal, http } = Sockets::bind(&mut config).await?;
        let addresses: Vec<SocketAddr> = clients.iter().map(Acceptor::address).collect();
        let no_thread = |error| StartError::Failed(format!("cannot start a thread: {error}"));
        let _waker = WorkerWaker::start(tokio::runtime::Handle::current()).map_err(no_thread)?;
        let reachable = reachable(&config, &addresses, internal.as_ref().map(Acceptor::address));
        let internal_address =
            reachable.internal.as_ref().map(|(host, port)| join_host_port(host, *port));
        let starting = Supervisor::default();
        let open = move || wiring::open(config, internal_address);
        let Some(opening) = starting.spawn_blocking("opening the data directory", open).await
        else {
            return Err(StartError::Failed(starting.failed().await));
        };

        let (node, parts) = opening?;
        let node = Arc::new(node);
        // The caller may have dropped the receiver.
        let _ = opened.send(Arc::clone(&node));
        let queue = quorum::start(wiring::publisher(&node), node.tasks.supervisor(), parts)
            .map_err(no_thread)?;
        let http_address = http.as_ref().map(Acceptor::address);
        let mut server = Server {
            node: node.clone(),
            addresses,
            http_address,
            connections: Arc::default(),
            services: JoinSet::new(),
            _waker,
        };
        server.services.spawn(halt_on_panic(node.tasks.clone(), node.quorum.clone()));
        if let Some(listener) = http {
            server.spawn("the HTTP listener", http::serve(listener, node.clone()).boxed());
        }

        server.spawn("the controller", wiring::controller(&node).run(queue).boxed());
        server.spawn("unclean elections", node.elections().run().boxed());
        server.connect_peers(internal);
        let joining = node
            .tasks
            .supervisor()
            .clone()
            .critical("joining the cluster", join(node.clone(), reachable).boxed());
        host::select! {
            Some(joined) = joining => joined?,
            reason = server.failed() => return Err(StartError::Failed(reason)),
        }

        if !has_chosen_authorizer && let Some(peer) = node.peers.security.authorizing_peer() {
            return Err(StartError::Failed(format!(
                "node {peer} enforces ACLs, but this node would allow every request: set \
                 authorizer.class.name as on that node, or to an empty value to run without one"
            )));
        }

        server.spawn_drivers();
        server.spawn(
            "the revocation of sessions",
            server.connections.clone().close_revoked(node.clone()).boxed(),
        );
        server.spawn(
            "the client listener",
            accept(clients, node.clone(), server.connections.clone()).boxed(),
        );
        if let Some(metrics) = &node.request_metrics {
            metrics.set_joined();
        }

        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(
            target: "klog::broker", node = node.id().get(), address = %server.address(), %version,
            "node started"
        );
        Ok(server)
    }

    fn connect_peers(&mut self, listener: Option<Acceptor>) {
        let node = self.node.clone();
        self.spawn(
            "failure detection",
            quorum::forward_reachability(node.quorum.clone(), node.peers.clone()).boxed(),
        );
        let notices = node.partitions.shared_notices();
        let voters = wiring::initial_voters(&node);
        let discovery = quorum::maintain_peer_connections(
            node.quorum.clone(),
            node.metadata.clone(),
            node.peers.clone(),
            notices,
            voters,
        );
        self.spawn("peer discovery", discovery.boxed());
        if let Some(listener) = listener {
            self.spawn(
                "the comparison of voters",
                quorum::collect_reports(node.quorum.clone(), node.peers.clone()).boxed(),
            );
            self.spawn("the inter-broker listener", internal::listen(listener, node).boxed());
        }
    }

    /// Starts the drivers that need open partitions.
    fn spawn_drivers(&mut self) {
        let node = self.node.clone();
        let maintenance = wiring::maintenance(&self.node);
        self.spawn(
            "the heartbeat task",
            wiring::lifecycle(&node).run(wiring::health_check(&node)).boxed(),
        );
        let syncer = wiring::syncer(&node);
        // The rounds outlast the services, because requests still finish during a shutdown. A
        // checkpoint must not, or it would take the closed logs for deleted ones.
        node.tasks.spawn(syncer.clone().rounds());
        self.spawn("a journal checkpoint", syncer.checkpoints().boxed());
        self.spawn("log retention", maintenance.clone().housekeeping().boxed());
        self.spawn("a segment flush", maintenance.clone().flush_closed().boxed());
        self.spawn("memory trimming", maintenance.clone().memory().boxed());
        self.spawn("log compaction", maintenance.clone().compaction().boxed());
        self.spawn("log deletion", maintenance.clone().removal().boxed());
        self.spawn("a checkpoint", maintenance.clone().checkpoints().boxed());
        self.spawn("a checkpoint", maintenance.clone().offset_checkpoints().boxed());
        self.spawn("the group coordinator", node.group_service.clone().run().boxed());
        self.spawn(
            "dead-letter recovery",
            node.share_service.clone().resume_dead_letters().boxed(),
        );
        self.spawn("the transaction coordinator", node.txn_service.clone().run().boxed());
        self.spawn("replication", wiring::replicator(&node).run().boxed());
    }

    /// Starts a service. It is cancelled when any critical part of the node panics.
    fn spawn(&mut self, name: &'static str, service: BoxFuture<'static, ()>) {
        let supervisor = self.node.tasks.supervisor().clone();
        self.services.spawn(async move {
            host::select! {
                _ = supervisor.clone().critical(name, service) => (),
                _ = supervisor.failed() => (),
            }
        });
    }

    /// Returns the bound address of the first client listener. If the configured port was 0, this
    /// has the actual port.
    pub fn address(&self) -> SocketAddr {
        *self.addresses.first().expect("the listener of `listen` is always there")
    }

    /// Returns the name and bound address of each client listener, starting with
    /// [`Server::address`].
    pub fn listeners(&self) -> impl Iterator<Item = (&str, SocketAddr)> {
        self.node
            .listeners
            .iter()
            .map(|listener| listener.name.as_str())
            .zip(self.addresses.iter().copied())
    }

    /// Returns the bound address of the HTTP listener, if [`ServerConfig::http`] is set.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http_address
    }

    /// Returns the internal parts of the running node. To work with topics and records, use a
    /// [`Client`](crate::client::Client) instead.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Waits until the node fails, and returns the reason: the metadata log cannot be written or
    /// applied, or a part of the node panicked.
    ///
    /// After a panic the node closes its listeners and connections, whether or not this is awaited,
    /// so that other nodes take over. The panic does not reach the host program. Call
    /// [`Server::stop`] or drop the server to release the data directory.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, so it can be a branch of `tokio::select!`.
    pub async fn failed(&mut self) -> String {
        host::select! {
            biased;
            reason = self.node.tasks.supervisor().failed() => reason,
            reason = self.node.quorum.failed() => reason,
        }
    }

    /// Returns whether the node with this data directory has failed only to rejoin its cluster, so
    /// that it should be started again.
    ///
    /// This happens after a node that was restored or emptied has acted as the only voter, and has
    /// then learned of the real voters.
    pub fn needs_restart(data: &Path) -> bool {
        quorum::is_outdated(data)
    }

    /// Shuts down gracefully: hands over leadership, gives in-flight requests 300 ms to finish, and
    /// flushes and closes all logs.
    ///
    /// # Errors
    ///
    /// Fails if a log or checkpoint cannot be written. The next start then recovers the logs as it
    /// would after a crash.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future is like dropping the server.
    pub fn stop(self) -> BoxFuture<'static, Result<(), PartitionsError>> {
        let supervisor = self.node.tasks.supervisor().clone();
        let path = self.node.data_dir.path().to_owned();
        Box::pin(async move {
            let closed =
                supervisor.clone().critical("shutdown", self.close().boxed()).await.flatten();
            closed.unwrap_or_else(|| {
                let source = io::Error::other(
                    supervisor.failure().unwrap_or("the runtime is shutting down"),
                );
                Err(LogError::Io { path, source }.into())
            })
        })
    }

    /// Returns `None` if closing the logs panicked.
    async fn close(mut self) -> Option<Result<(), PartitionsError>> {
        let supervisor = self.node.tasks.supervisor().clone();
        if supervisor.failure().is_none() {
            tracing::info!(target: "klog::broker", node = self.node.id().get(), "shutting down");
            wiring::lifecycle(&self.node).leave().await;
        }
        self.services.shutdown().await;
        self.connections.stop_reading();
        let ended = async {
            while self.connections.count() > 0 {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let _ = tokio::time::timeout(STOP_GRACE, ended).await;
        let node = self.node.clone();
        let closing = supervisor.spawn_blocking("closing the logs", move || {
            let closed = node.partitions.close(&node.clock);
            node.quorum.stop_blocking();
            closed
        });
        closing.await
    }
}

/// Threads and tasks end shortly after the drop. The data directory stays locked until they have.
impl Drop for Server {
    fn drop(&mut self) {
        self.node.quorum.stop();
        self.node.tasks.end();
    }
}

/// Joins the cluster, then checks that some client will be able to use it.
async fn join(node: Arc<Node>, reachable: BrokerEndpoints) -> Result<(), StartError> {
    wiring::lifecycle(&node).join(reachable, &node.config.settings).await?;
    check_not_locked_out(&node)?;
    first_user::create(&node).await
}

/// After a fatal panic, ends the connections and the quorum threads. To other nodes this looks like
/// a crash, so they fail over at once.
async fn halt_on_panic(tasks: Tasks, quorum: QuorumHandle) {
    tasks.panicked().await;
    quorum.stop();
    tasks.end();
}
