//! Runs a multi-node cluster inside the test process. Ports are reserved first, so that every node
//! knows the others' addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use klog::broker::{ClusterConfig, ListenerConfig, Server, ServerConfig};
use klog::internal::broker::peer::{FaultGate, PeerConnection, Secret};
use klog::internal::config::{self, Settings};
use klog::internal::protocol::api::Request;
use klog::internal::protocol::api::k30003_faults::FaultsRequest;
use klog::types::BrokerId;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::port::Port;
use super::raw::RawConnection;
use super::wait::{TEST_TIMEOUT, until};

pub fn id(number: i32) -> BrokerId {
    BrokerId::new(number).unwrap()
}

/// Nodes 1 to n of one cluster, all voters, on temporary directories.
pub struct InProcessCluster {
    servers: BTreeMap<i32, Server>,
    voters: BTreeMap<BrokerId, String>,
    addresses: BTreeMap<i32, SocketAddr>,
    ports: BTreeMap<i32, [Port; 2]>,
    dir: TempDir,
    settings: Settings,
    /// The address on which each node serves `/metrics`.
    pub http: Option<String>,
    /// Names of the extra listeners that each node starts with.
    pub more_listeners: Vec<&'static str>,
    /// The address of each node's extra listener. Nodes without an entry use a free port.
    pub more_addresses: BTreeMap<i32, SocketAddr>,
}

impl InProcessCluster {
    /// Starts `count` nodes and waits until all are ready.
    pub async fn start(count: i32, settings: &[&str]) -> InProcessCluster {
        let mut nodes = InProcessCluster::prepare(count, settings, "127.0.0.1");
        nodes.start_prepared(1..=count).await;
        nodes
    }

    /// Reserves ports without starting the nodes. They reach each other at `host`. Unless that is
    /// 127.0.0.1, client listeners bind to 0.0.0.0.
    pub fn prepare(count: i32, settings: &[&str], host: &str) -> InProcessCluster {
        let mut nodes = InProcessCluster {
            servers: BTreeMap::new(),
            voters: BTreeMap::new(),
            addresses: BTreeMap::new(),
            ports: BTreeMap::new(),
            dir: tempfile::tempdir().unwrap(),
            settings: Settings::new(),
            http: None,
            more_listeners: Vec::new(),
            more_addresses: BTreeMap::new(),
        };
        for setting in settings {
            config::set(&mut nodes.settings, setting).unwrap();
        }
        for number in 1..=count {
            let client =
                Port::free_at(if host == "127.0.0.1" { "127.0.0.1:0" } else { "0.0.0.0:0" });
            let internal = Port::free();
            nodes.voters.insert(id(number), format!("{host}:{}", internal.address().port()));
            nodes.addresses.insert(number, client.address());
            nodes.ports.insert(number, [client, internal]);
        }
        nodes
    }

    /// Makes the prepared nodes reach each other at the address that `route` returns for a node and
    /// its inter-broker listener.
    pub fn route_peers(&mut self, route: impl Fn(i32, SocketAddr) -> SocketAddr) {
        for (number, [_, internal]) in &self.ports {
            self.voters.insert(id(*number), route(*number, internal.address()).to_string());
        }
    }

    /// Shrinks the send buffers of client connections so that they fill quickly.
    pub fn shrink_send_buffers(&mut self) {
        self.ports.values_mut().for_each(|[client, _]| client.send_buffer_bytes = Some(4096));
    }

    /// Starts the given prepared nodes concurrently and waits until all are ready.
    pub async fn start_prepared(&mut self, numbers: RangeInclusive<i32>) {
        let sockets: Vec<_> = numbers
            .map(|number| (number, self.ports[&number].each_ref().map(Port::listen)))
            .collect();
        let configs = sockets
            .into_iter()
            .map(|(number, [client, internal])| (number, self.config(number, client, internal)));
        let starting: Vec<_> =
            configs.map(|(number, config)| (number, tokio::spawn(Server::start(config)))).collect();
        for (number, starting) in starting {
            let server =
                timeout(TEST_TIMEOUT, starting).await.expect("it starts in time").unwrap().unwrap();
            self.servers.insert(number, server);
        }
    }

    pub fn config(&self, number: i32, listen: String, internal_listen: String) -> ServerConfig {
        let mut settings = self.settings.clone();
        // If `broker.rack` is set, give each node its own rack.
        settings
            .entry("broker.rack".to_owned())
            .and_modify(|rack| rack.push_str(&number.to_string()));
        let at = self
            .more_addresses
            .get(&number)
            .map_or("127.0.0.1:0".to_owned(), SocketAddr::to_string);
        let more = |name: &&str| ListenerConfig {
            name: (*name).to_owned(),
            listen: at.clone(),
            advertise: None,
        };
        ServerConfig {
            node_id: id(number),
            listen,
            data: self.data(number),
            settings,
            http: self.http.clone(),
            more_listeners: self.more_listeners.iter().map(more).collect(),
            cluster: Some(ClusterConfig {
                internal_listen,
                voters: self.voters.clone(),
                secret: Secret::new("s").unwrap(),
            }),
            ..ServerConfig::default()
        }
    }

    pub fn data(&self, number: i32) -> PathBuf {
        self.dir.path().join(format!("node-{number}"))
    }

    /// The ids of the running nodes.
    pub fn running(&self) -> Vec<i32> {
        self.servers.keys().copied().collect()
    }

    pub fn server(&self, number: i32) -> &Server {
        &self.servers[&number]
    }

    /// Restarts a node that waits for other voters, and starts those once it has opened its data.
    pub async fn start_prepared_after(&mut self, first: i32, others: RangeInclusive<i32>) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let starting = loop {
            let internal = self.voters[&id(first)].clone();
            let config = self.config(first, "127.0.0.1:0".to_owned(), internal);
            let (opened, is_open) = tokio::sync::oneshot::channel();
            let starting = tokio::spawn(Server::start_watched(config, opened));
            // Threads of the previous incarnation may still hold the directory lock.
            if is_open.await.is_ok() {
                break starting;
            }
            assert!(Instant::now() < deadline, "{:?}", starting.await.unwrap().err());
        };
        self.start_prepared(others).await;
        let server = timeout(TEST_TIMEOUT, starting).await.expect("it starts in time");
        self.servers.insert(first, server.unwrap().unwrap());
    }

    /// Simulates a crash: the node's connections are reset and its listeners close.
    pub fn kill(&mut self, number: i32) {
        drop(self.servers.remove(&number).unwrap());
    }

    /// Stops a node cleanly.
    pub async fn stop(&mut self, number: i32) {
        self.servers.remove(&number).unwrap().stop().await.unwrap();
    }

    /// Restarts a node on its previous addresses, or starts a new node as an observer.
    pub async fn open(&mut self, number: i32) {
        let or_free_port =
            |address: Option<String>| address.unwrap_or_else(|| "127.0.0.1:0".to_owned());
        let listen = or_free_port(self.addresses.get(&number).map(SocketAddr::to_string));
        let internal_listen = or_free_port(self.voters.get(&id(number)).cloned());
        let config = self.config(number, listen, internal_listen);
        let deadline = Instant::now() + TEST_TIMEOUT;
        let server = loop {
            match timeout(TEST_TIMEOUT, Server::start(config.clone()))
                .await
                .expect("it starts in time")
            {
                Ok(server) => break server,
                // Threads of the previous incarnation may still hold the directory lock.
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            tokio::task::yield_now().await;
        };
        self.addresses.insert(number, server.address());
        self.servers.insert(number, server);
    }

    /// Restarts a voter on a new internal address that only its own config contains.
    pub async fn open_on_new_address(&mut self, number: i32) {
        let elsewhere = Port::free();
        let known = self.voters.clone();
        self.voters.insert(id(number), elsewhere.address().to_string());
        self.open(number).await;
        self.voters = known;
    }

    /// Starts a new node whose config lists all voters except `unnamed`.
    pub async fn open_without(&mut self, number: i32, unnamed: i32) {
        let known = self.voters.clone();
        self.voters.remove(&id(unnamed));
        self.open(number).await;
        self.voters = known;
    }

    /// Starts a node on its data directory without a cluster config.
    pub async fn open_standalone(&mut self, number: i32) {
        let config = ServerConfig {
            cluster: None,
            ..self.config(number, "127.0.0.1:0".to_owned(), String::new())
        };
        self.servers.insert(number, Server::start(config).await.unwrap());
    }

    /// Stops a node, deletes its data directory and restarts it.
    pub async fn replace_disk(&mut self, number: i32) {
        self.stop(number).await;
        let data = self.dir.path().join(format!("node-{number}"));
        // The node's threads may still be writing.
        until("the disk is empty", TEST_TIMEOUT, || {
            std::fs::remove_dir_all(&data).is_ok().then_some(())
        });
        self.open(number).await;
    }

    /// Sends a request to a node's client listener.
    pub async fn call<R: Request>(&self, number: i32, version: i16, request: &R) -> R::Response {
        let stream = TcpStream::connect(self.addresses[&number]).await.unwrap();
        let client = PeerConnection::over(stream, id(number), FaultGate::open());
        timeout(TEST_TIMEOUT, client.call(version, request))
            .await
            .expect("a response in time")
            .unwrap()
    }

    /// Waits until `condition` holds for a node, checking after each metadata change.
    pub async fn until(
        &self,
        number: i32,
        what: &str,
        mut condition: impl FnMut(&klog::internal::broker::Node) -> bool,
    ) {
        let node = self.server(number).node();
        let mut updates = node.metadata.watch();
        let deadline = Instant::now() + TEST_TIMEOUT;
        while !condition(node) {
            assert!(Instant::now() < deadline, "node {number}: not in time: {what}");
            // The quorum role can change without a metadata change, so poll as well.
            let _ = timeout(Duration::from_millis(20), updates.changed()).await;
        }
    }

    /// Waits until all running nodes agree on a running controller, and returns its id.
    pub async fn controller(&self) -> i32 {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let known: Vec<_> = self
                .servers
                .values()
                .map(|server| server.node().controller_client.controller_id())
                .collect();
            if let Some(Some(first)) = known.first().copied()
                && known.iter().all(|other| *other == Some(first))
                && self.servers.contains_key(&first.get())
            {
                return first.get();
            }
            assert!(Instant::now() < deadline, "no controller in time: {known:?}");
            tokio::task::yield_now().await;
        }
    }

    /// Blocks all traffic between a node and its peers and clients. Connections hang instead of
    /// failing.
    pub fn isolate(&self, number: i32) {
        let blocked = self.servers.keys().copied().filter(|other| *other != number).collect();
        self.server(number).node().peers.faults().set(&FaultsRequest {
            blocked,
            delay_ms: 0,
            clients_blocked: true,
        });
    }

    /// Undoes [`Self::isolate`].
    pub fn heal(&self, number: i32) {
        self.server(number).node().peers.faults().set(&FaultsRequest::default());
    }

    pub async fn stop_all(mut self) {
        let stopping: Vec<_> = std::mem::take(&mut self.servers)
            .into_values()
            .map(|server| tokio::spawn(server.stop()))
            .collect();
        for stopping in stopping {
            stopping.await.unwrap().unwrap();
        }
    }
}

pub fn connect(nodes: &InProcessCluster, number: i32) -> RawConnection {
    RawConnection::connect(&nodes.server(number).address().to_string()).unwrap()
}

/// Blocks all traffic between node `number` and the nodes in `from`. An empty list unblocks it.
pub fn block(nodes: &InProcessCluster, number: i32, from: &[i32]) {
    let request = FaultsRequest { blocked: from.to_vec(), ..FaultsRequest::default() };
    nodes.server(number).node().peers.faults().set(&request);
}
