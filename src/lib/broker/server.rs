//! Starting and stopping a node: the sockets of its listeners, the accept loop, and every connection's life.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, RawFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use nix::sys::socket::{Backlog, listen};
use tokio::net::{TcpListener, lookup_host};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::client::peer::Secret;
use crate::config::{BrokerConfig, ConfigError, Settings};
use crate::log::FolderError;
use crate::os::{accept_unpaced, inherited_listener, memory_limit};
use crate::raft::RaftError;
use crate::types::BrokerId;

use super::background;
use super::connection::accept::{Connections, accept};
use super::connection::login::{self, FirstUser};
use super::groups;
use super::listener::{ListenerConfig, ListenerError};
use super::metadata::MetadataError;
use super::monitor::{self, Meter};
use super::node::Node;
use super::partitions::PartitionsError;
use super::peers;
use super::quorum::{self, Reachable};
use super::replication;
use super::rights::check_somebody_may;
use super::txn;
use super::waker::Waker;

/// How long open connections may take to finish what they are answering when the node stops.
const STOP_GRACE: Duration = Duration::from_millis(300);

/// A host and port that clients are told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advertised {
    /// A name or an address.
    pub host: String,
    /// A port.
    pub port: u16,
}

/// How a node is started.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The node's number in its cluster.
    pub node_id: BrokerId,
    /// `host:port` to listen on; port 0 takes a free one. `fd:N` is a listening socket that this process was started with at descriptor N:
    /// the node closes it, so nobody else may own it.
    pub listen: String,
    /// What clients are told. `None` tells each client the address that it reached, and those of a cluster of several nodes where this one listens.
    pub advertise: Option<Advertised>,
    /// The name of that listener: see [`ListenerConfig::name`]. Without one it speaks TLS where `ssl.keystore.location` is set, asks for a
    /// login where `sasl.enabled.mechanisms` is, and is called as that protocol.
    pub listener_name: Option<String>,
    /// Further listeners for clients.
    pub more_listeners: Vec<ListenerConfig>,
    /// The data folder; it is made when absent.
    pub data: PathBuf,
    /// `host:port` (or `fd:N`) of `/metrics`, `/healthz` and `/readyz`; without it nothing of that is there, nor measured.
    pub http: Option<String>,
    /// What was set at the start, broker keys by Kafka's names. The start fails for one that is unknown or not allowed.
    pub settings: Settings,
    /// The cluster that it is one of; a node without it is alone.
    pub cluster: Option<ClusterConfig>,
    /// A user to make, unless it is there.
    pub first_user: Option<FirstUser>,
}

/// How a node finds the others of its cluster, and is found by them.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// `host:port` for other nodes, or `fd:N`.
    pub internal_listen: String,
    /// The voters of the metadata quorum, and where each listens for other nodes.
    pub voters: BTreeMap<BrokerId, String>,
    /// What all nodes of the cluster know, and nobody else.
    pub secret: Secret,
}

impl Default for ServerConfig {
    fn default() -> Self {
        ServerConfig {
            node_id: BrokerId::new(1).expect("1 is not negative"),
            listen: "127.0.0.1:9092".to_owned(),
            advertise: None,
            listener_name: None,
            more_listeners: Vec::new(),
            data: PathBuf::from("klog-data"),
            http: None,
            settings: Settings::new(),
            cluster: None,
            first_user: None,
        }
    }
}

impl ServerConfig {
    /// Adds the settings that keep a node within the memory that this process may have: see [`BrokerConfig::fit_to_memory`].
    pub fn fit_to_memory(&mut self) {
        if let Some(memory_bytes) = memory_limit() {
            BrokerConfig::fit_to_memory(&mut self.settings, memory_bytes);
        }
    }

    /// Whether there are nodes from which this one can learn the metadata.
    pub(super) fn has_other_voters(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.voters.keys().any(|id| *id != self.node_id))
    }
}

/// To empty the whole data folder would take partitions of one replica along, and leave those without a leader that were last in sync here.
const LEARN_METADATA: &str =
    "if the other nodes are sound, move that folder away, and nothing else: the node learns the metadata from them, and keeps its records";
const RESTORE_METADATA: &str = "put a copy of that folder back; klog log dump reads the records without it";

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address cannot be listened on.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// What was asked for.
        address: String,
        /// The system's reason.
        error: io::Error,
    },
    /// The data folder cannot be used.
    #[error("cannot use the data folder: {0}")]
    Folder(#[from] FolderError),
    /// A partition cannot be opened.
    #[error("cannot use the data folder: {0}")]
    Partitions(#[from] PartitionsError),
    /// The metadata in it cannot be used.
    #[error("cannot use the data folder: {0}")]
    Metadata(#[from] MetadataError),
    /// The metadata log in it cannot be used.
    #[error("cannot use the data folder: {0}")]
    Quorum(#[from] RaftError),
    /// The files of the metadata log are damaged, or do not belong together.
    #[error("cannot use the data folder: in {}, {error}: {}", folder.display(), if *has_others { LEARN_METADATA } else { RESTORE_METADATA })]
    DamagedQuorum {
        /// Their folder.
        folder: PathBuf,
        /// What is wrong there.
        error: RaftError,
        /// Whether other nodes have the metadata, too.
        has_others: bool,
    },
    /// A note for the next start cannot be written.
    #[error("cannot use the data folder: {}: {error}", path.display())]
    Note {
        /// The file.
        path: PathBuf,
        /// The system's reason.
        error: io::Error,
    },
    /// `sasl.enabled.mechanisms` names something that klog does not have.
    #[error("sasl.enabled.mechanisms: klog has no {name}; there are PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512")]
    NoSuchLogin {
        /// As it was given.
        name: String,
    },
    /// Everybody has to log in, and there is no user.
    #[error(
        "sasl.enabled.mechanisms is set and there is no user, so nobody could log in: name the first one, who may do everything \
         (klog serve --first-user NAME), or declare some for PLAIN in listener.name.NAME.plain.sasl.jaas.config"
    )]
    NobodyCanLogIn,
    /// Settings contradict each other.
    #[error(transparent)]
    Settings(#[from] ConfigError),
    /// Listeners and settings do not go together.
    #[error(transparent)]
    Listeners(#[from] ListenerError),
    /// What is set about TLS cannot be used.
    #[error("cannot speak TLS: {0}")]
    Tls(io::Error),
    /// `authorizer.class.name` names something that klog does not have.
    #[error("authorizer.class.name: klog has no {name}; there is org.apache.kafka.metadata.authorizer.StandardAuthorizer")]
    NoSuchAuthorizer {
        /// As it was given.
        name: String,
    },
    /// `super.users` holds something that is no user.
    #[error("super.users: '{name}' is no user; it takes User:NAME, and several with ; between them")]
    NoUser {
        /// As it was given.
        name: String,
    },
    /// There is an authorizer, and nobody who may do anything.
    #[error(
        "authorizer.class.name is set and nobody may do anything, nor allow it: name who may do everything (--set super.users=User:NAME; where nobody \
         logs in, everybody is ANONYMOUS; with sasl.enabled.mechanisms, --first-user NAME will do)"
    )]
    NobodyMay,
    /// The node cannot take part in the cluster any more.
    #[error("{0}")]
    Failed(String),
}

/// A node that serves until it is stopped. Dropped without [`Server::stop`], it ends at once, as a crash would.
pub struct Server {
    node: Arc<Node>,
    /// Of each listener for clients; there is one at least.
    addresses: Vec<SocketAddr>,
    http_address: Option<SocketAddr>,
    connections: Arc<Connections>,
    tasks: JoinSet<()>,
    _waker: Waker,
}

impl Server {
    /// Opens the data folder, joins the cluster and begins to serve. In a cluster this takes until a majority of the voters runs.
    /// Needs a tokio runtime around it; dropping the future ends the node. A node has the allocator give free memory back now and then, that
    /// of the whole process; limits and signals are left to the program.
    pub async fn start(config: ServerConfig) -> Result<Server, StartError> {
        Server::start_watched(config, oneshot::channel().0).await
    }

    /// The same; `opened` gets the node before that waits for the others, to hear its notices meanwhile.
    pub fn start_watched(config: ServerConfig, opened: oneshot::Sender<Arc<Node>>) -> BoxFuture<'static, Result<Server, StartError>> {
        // An `async fn` is compiled where it is awaited, and with this one all tasks of a node would be, once more.
        Server::open(config, opened).boxed()
    }

    async fn open(mut config: ServerConfig, opened: oneshot::Sender<Arc<Node>>) -> Result<Server, StartError> {
        let mut own = Vec::new();
        config.check_listeners()?;
        let (mut sockets, mut addresses) = (Vec::new(), Vec::new());
        let more = config.more_listeners.iter_mut().map(|more| (&mut more.listen, &mut more.advertise));
        let all: Vec<_> = [(&mut config.listen, &mut config.advertise)].into_iter().chain(more).collect();
        for (at, advertise) in all {
            let (socket, address) = bind(at, &mut own).await?;
            if let Some(advertised) = advertise.as_mut().filter(|advertised| advertised.port == 0) {
                advertised.port = address.port();
            }
            // Whoever asks for `listeners` wants an address.
            if at.starts_with("fd:") {
                *at = address.to_string();
            }
            sockets.push(socket);
            addresses.push(address);
        }
        let internal = match &config.cluster {
            Some(cluster) => Some(bind(&cluster.internal_listen, &mut own).await?),
            None => None,
        };
        let http = match &config.http {
            Some(at) => Some(bind(at, &mut own).await?),
            None => None,
        };
        let no_thread = |error| StartError::Failed(format!("cannot start a thread: {error}"));
        let _waker = Waker::start(tokio::runtime::Handle::current()).map_err(no_thread)?;
        let reachable = reachable(&config, &addresses, internal.as_ref().map(|(_, address)| *address));
        let for_nodes = reachable.internal.as_ref().map(|(host, port)| peers::address_text(host, *port));
        let opening = tokio::task::spawn_blocking(move || Node::open(config, for_nodes));
        let (node, parts) = opening.await.expect("opening returns its errors and is not cancelled")?;
        let node = Arc::new(node);
        // Nobody has to listen.
        let _ = opened.send(Arc::clone(&node));
        let queue = quorum::start(&node, parts).map_err(no_thread)?;
        let http_address = http.as_ref().map(|(_, address)| *address);
        let mut server = Server { node, addresses, http_address, connections: Arc::default(), tasks: JoinSet::new(), _waker };
        let (node, tasks) = (server.node.clone(), &mut server.tasks);
        if let Some((listener, _)) = http {
            tasks.spawn(monitor::serve(listener, node.clone()).boxed());
        }
        tasks.spawn(quorum::run_controller(node.clone(), queue).boxed());
        tasks.spawn(quorum::follow_reach(node.clone()).boxed());
        tasks.spawn(quorum::follow_members(node.clone()).boxed());
        if let Some((listener, _)) = internal {
            tasks.spawn(peers::listen(listener, node.clone()).boxed());
        }
        tokio::select! {
            joined = quorum::join(&node, reachable) => joined?,
            why = node.quorum.failed() => return Err(StartError::Failed(why)),
        }
        check_somebody_may(&node)?;
        login::first_user(&node).await?;
        tasks.spawn(quorum::beats(node.clone()).boxed());
        tasks.spawn(background::housekeeping(node.clone()).boxed());
        tasks.spawn(background::flush_closed(node.clone()).boxed());
        tasks.spawn(background::memory().boxed());
        tasks.spawn(background::compaction(node.clone()).boxed());
        tasks.spawn(background::removal(node.clone()).boxed());
        tasks.spawn(background::checkpoints(node.clone()).boxed());
        tasks.spawn(background::mark_checkpoints(node.clone()).boxed());
        tasks.spawn(groups::run(node.clone()).boxed());
        tasks.spawn(txn::run(node.clone()).boxed());
        tasks.spawn(replication::run(node.clone()).boxed());
        tasks.spawn(accept(sockets, node.clone(), server.connections.clone()).boxed());
        node.meter.iter().for_each(Meter::set_joined);
        Ok(server)
    }

    /// Where the node listens, with the port that it got.
    pub fn address(&self) -> SocketAddr {
        *self.addresses.first().expect("the listener of `listen` is always there")
    }

    /// The names of all listeners for clients and where they listen, that of [`Server::address`] first.
    pub fn listeners(&self) -> impl Iterator<Item = (&str, SocketAddr)> {
        self.node.listeners.iter().map(|listener| listener.name.as_str()).zip(self.addresses.iter().copied())
    }

    /// Where `/metrics` and the like are, if anywhere.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http_address
    }

    /// What the node's tasks share.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Waits until the node can take part in its cluster no more, and says why: its disk failed, what it reads there makes no sense, or a part of
    /// it panicked. Without that part it would go on in a way that nobody expects.
    pub async fn failed(&mut self) -> String {
        let Server { node, tasks, .. } = self;
        let panicked = async {
            while let Some(ended) = tasks.join_next().await {
                if ended.is_err_and(|error| error.is_panic()) {
                    return;
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            why = node.quorum.failed() => why,
            () = panicked => quorum::PANICKED.to_owned(),
            () = node.tasks.panicked() => quorum::PANICKED.to_owned(),
        }
    }

    /// Stops cleanly: others lead what this node led, no new connections, answers in work are finished for a moment, everything is written
    /// down. An error says that not all of it was: the next start reads again what it cannot trust.
    pub fn stop(self) -> BoxFuture<'static, Result<(), PartitionsError>> {
        self.close().boxed()
    }

    async fn close(mut self) -> Result<(), PartitionsError> {
        quorum::leave(&self.node).await;
        self.tasks.shutdown().await;
        self.connections.stop_reading();
        let ended = async {
            while 0 < self.connections.count() {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let _ = tokio::time::timeout(STOP_GRACE, ended).await;
        let node = self.node.clone();
        let closing = tokio::task::spawn_blocking(move || {
            let closed = node.partitions.close(&node.clock);
            node.quorum.stop_blocking();
            closed
        });
        closing.await.expect("closing returns its errors and is not cancelled")
    }
}

/// Its threads and all that its connections began end too, a moment later: until then its data folder is in use.
impl Drop for Server {
    fn drop(&mut self) {
        self.node.quorum.stop();
        self.node.tasks.end();
    }
}

/// What other nodes, and through all of them clients, are told of this one. Alone there is nobody to tell: then each client is told the address
/// that it reached.
fn reachable(config: &ServerConfig, addresses: &[SocketAddr], internal: Option<SocketAddr>) -> Reachable {
    let fixed = |advertise: Option<Advertised>| advertise.map(|fixed| (fixed.host, fixed.port));
    let (Some(cluster), Some(internal)) = (&config.cluster, internal) else {
        return Reachable { advertised: fixed(config.advertise.clone()), ..Reachable::default() };
    };
    // Where the listener takes calls to any address, the name by which the others know this node is one that leads here.
    let named = cluster.voters.get(&config.node_id).and_then(|own| host_and_port(own)).filter(|(host, _)| !is_any(host));
    let host_of = |address: SocketAddr| match (address.ip().is_unspecified(), &named) {
        (false, _) => address.ip().to_canonical().to_string(),
        (true, Some((host, _))) => host.clone(),
        (true, None) if !internal.ip().is_unspecified() => internal.ip().to_canonical().to_string(),
        (true, None) => host_name(),
    };
    let told = |(ListenerConfig { name, advertise, .. }, address): (_, &SocketAddr)| {
        (name, fixed(advertise).unwrap_or_else(|| (host_of(*address), address.port())))
    };
    let listeners: Vec<_> = config.listeners().into_iter().zip(addresses).map(told).collect();
    Reachable {
        advertised: listeners.first().map(|(_, address)| address.clone()),
        listeners: listeners.into_iter().collect(),
        internal: Some(named.clone().unwrap_or_else(|| (host_of(internal), internal.port()))),
    }
}

/// The two parts of `host:port`, without the brackets of an IPv6 address.
fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']').to_owned(), port.parse().ok()?))
}

fn is_any(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// What the machine calls itself.
fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "localhost".to_owned() } else { name.to_owned() }
}

/// Listens at an address, or takes over a socket that listens already and is none of the node's `own`, to which it is added.
async fn bind(at: &str, own: &mut Vec<RawFd>) -> Result<(TcpListener, SocketAddr), StartError> {
    let refused = |error| StartError::Listen { address: at.to_owned(), error };
    let listener = match at.strip_prefix("fd:") {
        None => bind_named(at).await,
        Some(number) => {
            let number = number.parse().ok().filter(|number| !own.contains(number));
            let number =
                number.ok_or_else(|| io::Error::other("fd: takes the number of a socket that the process was started with, and each once"));
            number.and_then(inherited_listener).and_then(TcpListener::from_std)
        }
    };
    let listener = listener.map_err(refused)?;
    // Rust's listeners have room for 128 who wait; whoever comes beyond that tries again after a second. The system cuts this to `somaxconn`.
    listen(&listener, Backlog::MAXALLOWABLE).map_err(|error| refused(error.into()))?;
    own.push(listener.as_raw_fd());
    let address = listener.local_addr().map_err(refused)?;
    // Within a machine nothing is congested; on a network the operator's choice holds. A refusal costs speed alone.
    if address.ip().to_canonical().is_loopback() {
        let _ = accept_unpaced(&listener);
    }
    Ok((listener, address))
}

/// Of the addresses that a name has one of IPv4 is taken, as by Kafka: where `localhost` is `::1` first, clients of 127.0.0.1 would find nobody.
async fn bind_named(at: &str) -> io::Result<TcpListener> {
    let mut addresses: Vec<SocketAddr> = lookup_host(at).await?.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    TcpListener::bind(&addresses[..]).await
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use nix::sys::socket::{getsockopt, sockopt::TcpCongestion};

    use super::*;

    impl Server {
        /// For tests: a node without others, with its data in `folder`.
        pub(in crate::broker) async fn alone(folder: &Path) -> Server {
            let config = ServerConfig { listen: "127.0.0.1:0".to_owned(), data: folder.join("data"), ..ServerConfig::default() };
            Server::start(config).await.expect("starts")
        }
    }

    /// How long anything may take on a machine that does other things too.
    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn connections_within_the_machine_are_not_paced() {
        let (listener, address) = bind("127.0.0.1:0", &mut Vec::new()).await.expect("listens");
        let _client = std::net::TcpStream::connect(address).expect("connects");
        let (accepted, _) = listener.accept().await.expect("accepts");
        let algorithm = getsockopt(&accepted, TcpCongestion).expect("says which");
        assert!(algorithm.as_encoded_bytes().starts_with(b"reno"), "{algorithm:?}");
    }

    /// A node whose sessions end no more, say, looks well from outside.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_does_not_outlive_a_part_of_it() {
        let spawn: [fn(&mut Server); 2] = [
            |server| drop(server.tasks.spawn(async { panic!("on purpose") })),
            |server| server.node.tasks.spawn(async { panic!("on purpose") }),
        ];
        for spawn in spawn {
            let folder = tempfile::tempdir().expect("a folder");
            let mut server = Server::alone(folder.path()).await;
            spawn(&mut server);
            assert_eq!(tokio::time::timeout(LONG, server.failed()).await.as_deref(), Ok(quorum::PANICKED));
            server.stop().await.expect("stops");
        }
    }
}
