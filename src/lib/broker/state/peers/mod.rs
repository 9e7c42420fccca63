//! Connections to the other nodes, their addresses, and the detection of crashed nodes.
//!
//! [`Peers::watch`] keeps one persistent connection to each node, which also carries Raft messages.
//! If the peer's process exits, that connection is reset and the reconnect is refused. Together
//! these prove that the peer is dead. A paused process, a network partition or a lost machine never
//! gives this proof: the kernel still accepts connections for the first, and nothing arrives from
//! the others.

mod deadlines;
mod faults;
mod order;
mod other_clusters;
mod security;

pub use deadlines::Deadlines;
pub use faults::Faults;
pub use order::{ConnectionNumber, RequestOrder};
pub use security::PeerSecurity;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Notify, watch};

use crate::broker::peer::{
    FaultGate, HandshakeConfig, HandshakeError, PeerConnection, PeerConnectionClass, PeerError,
    Secret, connect_to,
};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::peer_clocks::PeerClocks;
use crate::broker::runtime::supervisor::spawn_isolated;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::host::{self, Instant};
use crate::protocol::api::k01_fetch::{FetchRequest, FetchResponse};
use crate::protocol::api::k18_api_versions::ApiVersionsRequest;
use crate::protocol::api::{ApiKey, Request};
use crate::types::{BrokerId, Uuid, backoff};

/// The connect timeout for a request to a node that may be down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The connect timeout for the persistent connection.
const PERSISTENT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A ping that takes longer is inconclusive.
const PING_TIMEOUT: Duration = Duration::from_millis(50);
/// A Fetch version that carries the follower's broker epoch.
const FETCH_VERSION: i16 = 17;
/// The versions of Fetch and of the inter-broker protocol that carry the follower's synced end.
const SYNCED_END_FETCH_VERSION: i16 = 18;
const SYNCED_END_PROTOCOL: i16 = 4;
/// The first version of the inter-broker protocol whose nodes read the records of streams groups.
const STREAMS_GROUPS_PROTOCOL: i16 = 5;
/// The ApiVersions version with an empty request body.
const PING_VERSION: i16 = 0;

/// Which peers are reachable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reachability {
    /// The peers whose persistent connection is up.
    pub connected: BTreeSet<BrokerId>,
    /// The peers whose process is known to have exited, and that have not been seen since.
    pub dead: BTreeSet<BrokerId>,
    /// Whether any peer that was reached already belongs to a cluster.
    pub is_founded: bool,
}

/// A peer that has opened its persistent connection to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncomingPeer {
    /// The peer's node id.
    pub id: BrokerId,
    /// The `host:port` that the peer gave as its inter-broker address.
    pub address: String,
}

/// The other nodes of the cluster.
pub struct Peers {
    me: BrokerId,
    /// `None` on a standalone node, which neither opens nor accepts inter-broker connections.
    secret: Option<Secret>,
    incarnation: Uuid,
    /// This node's inter-broker address.
    address: Option<String>,
    cluster: watch::Sender<Uuid>,
    callers: watch::Sender<Vec<IncomingPeer>>,
    referred: watch::Sender<Option<(BrokerId, String)>>,
    known: Mutex<BTreeMap<BrokerId, PeerState>>,
    links: Mutex<BTreeMap<LinkKey, Arc<Link>>>,
    reach: watch::Sender<Reachability>,
    faults: Faults,
    pub(crate) security: PeerSecurity,
    pub(crate) clocks: Arc<PeerClocks>,
    pub(crate) deadlines: Deadlines,
    pub(crate) request_order: RequestOrder,
}

/// The address and connection history of one peer.
#[derive(Default)]
struct PeerState {
    address: String,
    /// The address to use while nothing responds at `address`.
    moved_to: Option<String>,
    /// The resolved address of the last persistent connection.
    resolved_address: Option<SocketAddr>,
    /// Why the last attempt to open the persistent connection failed.
    last_error: Option<String>,
    /// When the peer last refused a connection.
    refused_at: Option<Instant>,
    /// The incarnation id from the last handshake.
    incarnation: Uuid,
    /// The protocol version from the last handshake.
    protocol_version: i16,
    /// The incarnation id of the process that is registered under the peer's id.
    registered: Option<Uuid>,
    /// Notified when the peer connects to this node, which ends the reconnect backoff.
    called: Arc<Notify>,
}

/// See [`Peers::call_replica`].
fn replica_link<R: Request>(to: BrokerId) -> LinkKey {
    #[cfg(test)]
    if PlantedBug::ExtraFetchAfterIsrChange.is_planted() {
        return (to, PeerConnectionClass::Control, None);
    }
    (to, PeerConnectionClass::Control, Some(R::KEY))
}

/// One connection to a peer. The lock is held while connecting.
#[derive(Default)]
struct Link {
    open: tokio::sync::Mutex<Option<Arc<PeerConnection>>>,
}

/// The peer, the connection class, and the API if the connection is dedicated to one.
type LinkKey = (BrokerId, PeerConnectionClass, Option<ApiKey>);

impl Peers {
    /// Creates an empty peer set. `secret` is `None` for a standalone node. `incarnation`
    /// identifies this process, and `address` is the inter-broker address that handshakes announce.
    pub fn new(
        me: BrokerId,
        incarnation: Uuid,
        address: Option<String>,
        secret: Option<Secret>,
    ) -> Peers {
        Peers {
            me,
            secret,
            incarnation,
            address,
            cluster: watch::channel(Uuid::ZERO).0,
            callers: watch::channel(Vec::new()).0,
            referred: watch::channel(None).0,
            known: Mutex::default(),
            links: Mutex::default(),
            reach: watch::channel(Reachability::default()).0,
            faults: Faults::default(),
            security: PeerSecurity::default(),
            clocks: Arc::default(),
            deadlines: Deadlines::default(),
            request_order: RequestOrder::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<BrokerId, PeerState>> {
        self.known.locked()
    }

    /// Returns the injected network faults.
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Sets the cluster id. From now on, handshakes with nodes of other clusters fail.
    pub fn joined(&self, cluster: Uuid) {
        self.cluster.send_if_modified(|known| std::mem::replace(known, cluster) != cluster);
    }

    /// Returns this node's handshake parameters, or `None` on a standalone node.
    pub(crate) fn handshake_config(&self) -> Option<HandshakeConfig> {
        let secret = self.secret.clone()?;
        Some(HandshakeConfig {
            me: Some(self.me),
            cluster: *self.cluster.borrow(),
            incarnation: self.incarnation,
            address: self.address.clone(),
            secret,
        })
    }

    /// Subscribes to the peers that have a persistent connection to this node, newest last.
    ///
    /// A node that was down may have no other way to find a new voter, because only that voter can
    /// send it the log entry with its address.
    pub fn callers(&self) -> watch::Receiver<Vec<IncomingPeer>> {
        self.callers.subscribe()
    }

    /// Subscribes to the id and address of the last controller to which a peer redirected this
    /// node.
    ///
    /// A new node may have no other way to find the controller, because its configured voters can
    /// be out of date.
    pub fn referred(&self) -> watch::Receiver<Option<(BrokerId, String)>> {
        self.referred.subscribe()
    }

    /// Records a redirect for [`Peers::referred`].
    pub fn refer(&self, to: BrokerId, address: &str) {
        let referred = Some((to, address.to_owned()));
        self.referred
            .send_if_modified(|known| std::mem::replace(known, referred.clone()) != referred);
    }

    /// Returns the address currently used for a peer.
    pub fn called_at(&self, id: BrokerId) -> Option<String> {
        self.known().get(&id).map(|known| known.moved_to.as_ref().unwrap_or(&known.address).clone())
    }

    /// Lists a peer in [`Peers::callers`] while `serving` runs.
    pub(crate) async fn track_incoming(
        &self,
        peer: IncomingPeer,
        serving: impl Future<Output = ()>,
    ) {
        self.callers.send_modify(|callers| callers.push(peer.clone()));
        serving.await;
        self.callers.send_modify(|callers| {
            if let Some(at) = callers.iter().position(|caller| *caller == peer) {
                callers.remove(at);
            }
        });
    }

    /// Sets a peer's inter-broker address. Returns whether the peer is new.
    pub fn learn(&self, id: BrokerId, address: &str) -> bool {
        if id == self.me || self.secret.is_none() {
            return false;
        }
        let mut known = self.known();
        let is_new = !known.contains_key(&id);
        let entry = known.entry(id).or_default();
        if entry.address != address {
            address.clone_into(&mut entry.address);
        }
        is_new
    }

    /// Records which process is registered under a known peer's id.
    pub(crate) fn set_registered(&self, id: BrokerId, incarnation: Uuid) {
        if let Some(known) = self.known().get_mut(&id) {
            known.registered = Some(incarnation);
        }
    }

    /// Forgets a peer that has left the cluster.
    pub fn forget(&self, id: BrokerId) {
        self.known().remove(&id);
        self.clocks.set(id, None);
        self.links.locked().retain(|(peer, ..), _| *peer != id);
        self.set_reach(|reach| {
            let was_connected = reach.connected.remove(&id);
            let was_dead = reach.dead.remove(&id);
            was_connected || was_dead
        });
    }

    /// Returns the peers whose address is known.
    pub fn ids(&self) -> Vec<BrokerId> {
        self.known().keys().copied().collect()
    }

    fn address(&self, id: BrokerId) -> Result<(String, Arc<Notify>), PeerError> {
        let known = self.known();
        known
            .get(&id)
            .map(|known| (known.address.clone(), known.called.clone()))
            .ok_or(PeerError::NoAddress(id))
    }

    /// Subscribes to the reachability of the peers.
    pub fn watch_reachability(&self) -> watch::Receiver<Reachability> {
        self.reach.subscribe()
    }

    /// Returns whether the peer's process is known to have exited.
    pub fn is_dead(&self, id: BrokerId) -> bool {
        self.reach.borrow().dead.contains(&id)
    }

    /// Like [`Peers::is_dead`], but requires a refused connection at or after `since`. The peer may
    /// have restarted during a network partition, or while this process was paused.
    pub fn is_still_dead(&self, id: BrokerId, since: Instant) -> bool {
        self.is_dead(id)
            && self.known().get(&id).is_some_and(|known| known.refused_at >= Some(since))
    }

    /// Returns the incarnation id from the last handshake with a peer.
    pub fn incarnation(&self, id: BrokerId) -> Option<Uuid> {
        self.known()
            .get(&id)
            .map(|known| known.incarnation)
            .filter(|incarnation| *incarnation != Uuid::ZERO)
    }

    fn set_reach(&self, change: impl FnOnce(&mut Reachability) -> bool) {
        self.reach.send_if_modified(change);
    }

    /// Records that a peer has connected and authenticated, which proves that it is alive.
    pub fn record_contact(&self, id: BrokerId) {
        self.set_reach(|reach| reach.dead.remove(&id));
        if let Some(known) = self.known().get(&id) {
            known.called.notify_one();
        }
    }

    fn link(&self, to: BrokerId, class: PeerConnectionClass) -> Arc<Link> {
        self.links.locked().entry((to, class, None)).or_default().clone()
    }

    /// Sends a request and waits for the response, connecting first if necessary. Records in the
    /// response are slices of its frame.
    ///
    /// Fails with [`PeerError::TimedOut`] if the connection makes no progress, which a slow link
    /// still does. A caller may give up sooner. In both cases the next request gets a new
    /// connection.
    pub async fn call<R: Request>(
        &self,
        to: BrokerId,
        class: PeerConnectionClass,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        self.call_on((to, class, None), version, request).await
    }

    /// Like [`Peers::call`], on a connection that only this API uses. It waits behind no other
    /// API. A node closes the connection if it does not know the API, so a new one belongs here too.
    pub(crate) async fn call_dedicated<R: Request>(
        &self,
        to: BrokerId,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        self.call_on((to, PeerConnectionClass::Forward, Some(R::KEY)), version, request).await
    }

    /// Like [`Peers::call`], for a replica's request that the peer does not delay. It waits neither
    /// behind a delayed fetch, nor behind requests to a slow controller on the same node.
    pub(crate) async fn call_replica<R: Request>(
        &self,
        to: BrokerId,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        self.call_on(replica_link::<R>(to), version, request).await
    }

    /// Sends a follower's fetch. One that the leader may delay has a connection of its own.
    pub(crate) async fn fetch(
        &self,
        leader: BrokerId,
        request: &FetchRequest,
    ) -> Result<FetchResponse, PeerError> {
        let key = if request.max_wait_ms > 0 && request.max_bytes > 0 {
            (leader, PeerConnectionClass::Fetch, None)
        } else {
            replica_link::<FetchRequest>(leader)
        };
        let connection = self.connection(key).await?;
        let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.all(|partition| partition.synced_end().is_none()) {
            return connection.call(FETCH_VERSION, request).await;
        }
        // An older leader would take the fetch offset for synced.
        if connection.protocol_version < SYNCED_END_PROTOCOL {
            return Err(HandshakeError::Version.into());
        }
        connection.call(SYNCED_END_FETCH_VERSION, request).await
    }

    /// Returns whether a leader tells a follower's synced records from its fetched ones.
    pub(crate) fn takes_synced_end(&self, leader: BrokerId) -> bool {
        self.known().get(&leader).is_some_and(|it| it.protocol_version >= SYNCED_END_PROTOCOL)
    }

    /// Returns a peer that was too old for streams groups at its last handshake. A peer that has
    /// been down since this node started does not count, so that it cannot block applications.
    pub(crate) fn without_streams_groups(&self) -> Option<BrokerId> {
        let older = 1..STREAMS_GROUPS_PROTOCOL;
        self.known().iter().find(|(_, it)| older.contains(&it.protocol_version)).map(|(id, _)| *id)
    }

    async fn call_on<R: Request>(
        &self,
        key: LinkKey,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        let connection = self.connection(key).await?;
        connection.call(version, request).await
    }

    /// Returns a usable connection. The timeout includes the wait for the attempts of other
    /// callers.
    async fn connection(&self, key: LinkKey) -> Result<Arc<PeerConnection>, PeerError> {
        tokio::time::timeout(PERSISTENT_CONNECT_TIMEOUT, self.connect(key))
            .await
            .map_err(|_| PeerError::TimedOut)?
    }

    async fn connect(&self, key: LinkKey) -> Result<Arc<PeerConnection>, PeerError> {
        let (to, class, _) = key;
        let link = self.links.locked().entry(key).or_default().clone();
        let mut open = link.open.lock().await;
        if let Some(connection) = &*open
            && !connection.has_ended()
        {
            let is_retired = self.retire_if_blocked(key, connection);
            if !is_retired {
                return Ok(connection.clone());
            }
        }

        // Requests that still wait on a retired connection keep it open.
        *open = None;
        // While the persistent connection is up, reuse its resolved address. DNS may be slow or
        // down.
        let is_connected = self.reach.borrow().connected.contains(&to);
        let resolved_address = if is_connected {
            self.known().get(&to).and_then(|known| known.resolved_address)
        } else {
            None
        };

        let address = self.called_at(to).ok_or(PeerError::NoAddress(to))?;
        // A peer that the persistent connection reaches gets the same long timeout on all
        // connections, however high its latency.
        let timeout = if is_connected { PERSISTENT_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
        let connection = self.dial(&address, resolved_address, to, class, timeout).await?;
        let connection = Arc::new(connection);
        self.enforce_deadline(key, &connection);
        *open = Some(connection.clone());
        Ok(connection)
    }

    /// Connects to `resolved` if it is given. A certificate is always checked against `address`.
    async fn dial(
        &self,
        address: &str,
        resolved: Option<SocketAddr>,
        to: BrokerId,
        class: PeerConnectionClass,
        timeout: Duration,
    ) -> Result<PeerConnection, PeerError> {
        let config = self.handshake_config().ok_or(PeerError::NoAddress(to))?;
        let mut gate = self.faults.gate(to);
        let dialing = async {
            gate.pass().await;
            let target = resolved.map_or_else(|| address.to_owned(), |at| at.to_string());
            let stream = connect_to(&target).await?;
            let resolved_address = stream.peer_addr().ok();
            let destination = security::Destination { id: to, address, class, gate };
            // Boxed because TLS state is large, and would be part of the future of every request.
            Box::pin(self.security.initiate(stream, destination, &config))
                .await
                .map(|(connection, info)| (connection, info, resolved_address))
        };
        let (mut connection, info, resolved_address) =
            tokio::time::timeout(timeout, dialing).await.map_err(|_| PeerError::TimedOut)??;
        connection.protocol_version = info.version;

        if let Some(known) = self.known().get_mut(&to) {
            known.incarnation = info.incarnation;
            known.protocol_version = info.version;
            if class == PeerConnectionClass::Raft {
                known.resolved_address = resolved_address;
            }
        }

        self.clocks.set(to, Some(info.time));
        if info.cluster != Uuid::ZERO {
            self.set_reach(|reach| {
                let is_new = !reach.is_founded;
                reach.is_founded = true;
                is_new
            });
        }
        Ok(connection)
    }

    /// Pings a peer, and returns `false` if the connection fails. A timeout is inconclusive and
    /// returns `true`.
    ///
    /// Clients can notice a dying process before the persistent connection does. Such a process no
    /// longer responds to pings.
    pub async fn may_be_alive(self: &Arc<Self>, id: BrokerId) -> bool {
        let result = tokio::time::timeout(
            PING_TIMEOUT,
            self.call(id, PeerConnectionClass::Ping, PING_VERSION, &ApiVersionsRequest::default()),
        )
        .await;
        let lacks_link = |link: Arc<Link>| {
            link.open.try_lock().is_ok_and(|open| open.as_ref().is_none_or(|open| open.has_ended()))
        };
        if result.is_err() && lacks_link(self.link(id, PeerConnectionClass::Ping)) {
            // A handshake takes three times as long as a ping. Finish it in the background, or
            // pings to a distant peer would never get past it.
            let peers = Arc::clone(self);
            spawn_isolated("a connection attempt", async move {
                let _ = peers.connection((id, PeerConnectionClass::Ping, None)).await;
            });
        }
        matches!(result, Err(_) | Ok(Ok(_) | Err(PeerError::TimedOut)))
    }

    /// Learns the time of each peer from a new handshake. The clock of a peer that has exited no
    /// longer counts.
    pub(crate) async fn sample_clocks(&self) {
        for id in self.ids() {
            match self.called_at(id) {
                Some(address) if !self.is_dead(id) => {
                    let class = PeerConnectionClass::Ping;
                    let _ = self.dial(&address, None, id, class, CONNECT_TIMEOUT).await;
                }
                Some(_) | None => self.clocks.set(id, None),
            }
        }
    }

    /// Sends a request that has no response over the persistent connection. Fails if that
    /// connection is down.
    pub fn post<R: Request>(
        &self,
        to: BrokerId,
        version: i16,
        request: &R,
    ) -> Result<(), PeerError> {
        let link = self.link(to, PeerConnectionClass::Raft);
        // The lock is held only briefly, while the connection is stored.
        let Ok(open) = link.open.try_lock() else { return Err(PeerError::Busy(to)) };
        open.as_ref().ok_or(PeerError::Ended)?.post(version, request)
    }

    /// Describes why the persistent connection to a peer is down, or returns `None` if it is up.
    pub fn connection_error(&self, id: BrokerId) -> Option<String> {
        let why = match self.known().get(&id) {
            Some(known) => {
                known.last_error.clone().unwrap_or_else(|| PeerError::TimedOut.to_string())
            }
            None => "its address is unknown (see --peers)".to_owned(),
        };
        (!self.reach.borrow().connected.contains(&id)).then_some(why)
    }

    /// Maintains the persistent connection to a peer until the peer is forgotten. Calls
    /// `on_rejected` with the address and the reason for each failed handshake.
    pub async fn watch(&self, to: BrokerId, on_rejected: impl Fn(&str, HandshakeError)) {
        let mut retries: u32 = 0;
        let Ok((_, called)) = self.address(to) else { return };
        // A peer that was forgotten and added again has a new watch task.
        while let Some((address, _)) =
            self.address(to).ok().filter(|(_, now)| Arc::ptr_eq(now, &called))
        {
            // If this process is paused during the attempt, its result says nothing about later.
            let dialed_at = Instant::now();
            let mut dialed = self.dial_persistent(&address, to).await;
            if dialed.is_err()
                && let Some((moved_to, moved)) = self.dial_caller(to, &address).await
            {
                self.redirect(to, Some(moved_to));
                host::select! {
                    // The earlier refusal came from another address, so it is no proof that this
                    // process has exited.
                    () = self.hold_connection(to, moved) => dialed = Err(PeerError::Ended),
                    known = self.dial_until_reachable(to) => dialed = known,
                }
                self.redirect(to, None);
                if dialed.is_err() {
                    self.set_reach(|reach| reach.connected.remove(&to));
                }
            }

            if let Some(known) = self.known().get_mut(&to) {
                known.last_error = dialed.as_ref().err().map(PeerError::to_string);
                if dialed.as_ref().is_err_and(PeerError::is_connection_refused) {
                    known.refused_at = Some(dialed_at);
                }
            }

            match dialed {
                Ok(connection) => {
                    let since = Instant::now();
                    self.hold_connection(to, connection).await;
                    if since.elapsed() > backoff::PEER_RECONNECT.max {
                        // Reconnect without a backoff, because a refusal is the proof that the peer
                        // has exited.
                        retries = 0;
                        continue;
                    }
                }
                Err(error) if error.is_connection_refused() => {
                    self.set_reach(|reach| reach.dead.insert(to))
                }
                Err(PeerError::Rejected(why)) => on_rejected(&address, why),
                Err(_) => (),
            }

            let delay = backoff::PEER_RECONNECT.delay(retries);
            host::select! {
                () = tokio::time::sleep(delay) => retries = retries.saturating_add(1),
                () = called.notified() => retries = 0,
            }
        }
    }

    async fn dial_persistent(
        &self,
        address: &str,
        to: BrokerId,
    ) -> Result<PeerConnection, PeerError> {
        self.dial(address, None, to, PeerConnectionClass::Raft, PERSISTENT_CONNECT_TIMEOUT).await
    }

    /// Connects to the address that a peer announced when it called this node, if that differs from
    /// `failed_address`. Only the controller can record a new address, and there may be no
    /// controller without this peer's vote.
    async fn dial_caller(
        &self,
        to: BrokerId,
        failed_address: &str,
    ) -> Option<(String, PeerConnection)> {
        let caller = self
            .callers
            .borrow()
            .iter()
            .rfind(|caller| caller.id == to && caller.address != failed_address)
            .cloned()?;
        let connection = self.dial_persistent(&caller.address, to).await.ok()?;
        Some((caller.address, connection))
    }

    /// Points all connections at the process that has the persistent one, because a voter may also
    /// lead partitions or be the controller.
    fn redirect(&self, id: BrokerId, moved_to: Option<String>) {
        if let Some(known) = self.known().get_mut(&id) {
            known.moved_to = moved_to;
        }
        self.links
            .locked()
            .retain(|(peer, class, _), _| *peer != id || *class == PeerConnectionClass::Raft);
    }

    /// Retries the peer's known address until it responds or the peer is forgotten. The caller at
    /// the other address may have been a second process with the same node id.
    ///
    /// A caller that is registered is the node. Whatever starts at the known address is then the
    /// second process, such as the machine that the caller has replaced.
    async fn dial_until_reachable(&self, to: BrokerId) -> Result<PeerConnection, PeerError> {
        loop {
            tokio::time::sleep(backoff::PEER_RECONNECT.max).await;
            let (address, _) = self.address(to)?;
            let is_registered = |known: &PeerState| known.registered == Some(known.incarnation);
            if self.known().get(&to).is_some_and(is_registered) {
                continue;
            }
            if let Ok(connection) = self.dial_persistent(&address, to).await {
                return Ok(connection);
            }
        }
    }

    /// Publishes a persistent connection and waits until it closes.
    async fn hold_connection(&self, to: BrokerId, connection: PeerConnection) {
        let key = (to, PeerConnectionClass::Raft, None);
        let connection = Arc::new(connection);
        self.enforce_deadline(key, &connection);
        *self.link(to, PeerConnectionClass::Raft).open.lock().await = Some(connection.clone());
        self.set_reach(|reach| {
            let was_dead = reach.dead.remove(&to);
            let is_new = reach.connected.insert(to);
            was_dead || is_new
        });
        self.ping_until_closed(key, &connection).await;
        self.set_reach(|reach| reach.connected.remove(&to));
    }

    /// Returns the fault gate for an incoming connection from `peer`.
    pub(crate) fn gate(&self, peer: BrokerId) -> FaultGate {
        self.faults.gate(peer)
    }
}
