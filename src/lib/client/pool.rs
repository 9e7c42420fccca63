//! A client's connections: one for each broker and [`ConnectionClass`], opened on demand and
//! reopened with backoff.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Boxed, Client, ClientError, ConnectFailure, Connection, Shared, lock, with_port};
use crate::host::{Instant, JoinSet};
use crate::net::dial::ATTEMPT_DELAY;
use crate::types::BrokerId;

/// Brokers can advertise any number of addresses over time.
const REACHED_MAX: usize = 256;

/// The server at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Endpoint {
    /// A broker whose address is in the metadata.
    Broker(BrokerId),
    /// An entry of `bootstrap.servers`.
    Bootstrap(String),
}

/// The purpose of a connection. A broker responds in request order, so requests that it may delay
/// get their own connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionClass {
    /// Requests that complete quickly: metadata, admin calls, commits and heartbeats.
    General,
    /// Produce, and the InitProducerId request that precedes it.
    Produce,
    Fetch,
    /// Requests that create or delete partitions. Their quota can mute a connection for minutes.
    Mutation,
    /// Liveness probes, which must not wait behind a request that needs a missing controller.
    Probe,
}

/// Holds one connection, and reopens it after it was closed.
#[derive(Debug, Default)]
pub(super) struct ConnectionSlot(tokio::sync::Mutex<SlotState>);

#[derive(Debug, Default)]
struct SlotState {
    connection: Option<Arc<Connection>>,
    address: String,
    failures_count: u32,
    backoff_until: Option<Instant>,
    /// When and why the last attempt failed.
    last_failure: Option<(Instant, ClientError)>,
}

impl Client {
    /// Returns the pooled connection to a broker, and opens it if necessary.
    pub(crate) fn connection_to(
        &self,
        broker: BrokerId,
        class: ConnectionClass,
    ) -> Boxed<'_, Arc<Connection>> {
        Box::pin(async move {
            self.pooled_connection(Endpoint::Broker(broker), class)
                .await
                .inspect_err(|_| self.count_failure())
                .map_err(|error| self.suggest_address_map(error))
        })
    }

    /// Like [`Client::connection_to`], for a connection that the caller keeps in `slot` instead of
    /// the pool.
    pub(super) async fn dedicated_connection(
        &self,
        slot: &ConnectionSlot,
        broker: BrokerId,
    ) -> Result<Arc<Connection>, ClientError> {
        slot.connection(self.advertised_address(broker)?, &self.shared)
            .await
            .inspect_err(|_| self.count_failure())
            .map_err(|error| self.suggest_address_map(error))
    }

    /// Opens a new connection to a broker, outside the pool and without backoff.
    pub(super) async fn open_connection(
        &self,
        broker: BrokerId,
    ) -> Result<Connection, ClientError> {
        self.check_cluster()?;
        self.shared.connector.connect(&self.advertised_address(broker)?, self.config()).await
    }

    pub(super) fn pooled_connection(
        &self,
        endpoint: Endpoint,
        class: ConnectionClass,
    ) -> Boxed<'_, Arc<Connection>> {
        Box::pin(async move {
            let address = match &endpoint {
                Endpoint::Bootstrap(address) => address.clone(),
                Endpoint::Broker(broker) => self.advertised_address(*broker)?,
            };
            self.slot(endpoint, class, &address).connection(address, &self.shared).await
        })
    }

    fn slot(
        &self,
        endpoint: Endpoint,
        class: ConnectionClass,
        address: &str,
    ) -> Arc<ConnectionSlot> {
        let mut slots = lock(&self.shared.slots);
        let key = (endpoint, class);
        if let Some(slot) = slots.get(&key) {
            return Arc::clone(slot);
        }
        // Reusing the bootstrap connection to the same address saves a handshake and an
        // authentication.
        let slot =
            slots.remove(&(Endpoint::Bootstrap(address.to_owned()), class)).unwrap_or_default();
        // Another bootstrap connection may lead to this broker under a different name. Closing it
        // lets the client raise the limit of a broker that allows only one connection.
        if matches!(key.0, Endpoint::Broker(_)) {
            slots.retain(|(endpoint, _), _| matches!(endpoint, Endpoint::Broker(_)));
        }
        Arc::clone(slots.entry(key).or_insert(slot))
    }

    fn advertised_address(&self, broker: BrokerId) -> Result<String, ClientError> {
        let route = &self.config().route;
        self.cluster()
            .brokers
            .get(&broker)
            .map(|info| route.address_of(info).to_owned())
            .ok_or_else(|| {
                let source = io::Error::new(
                    io::ErrorKind::NotFound,
                    "the broker is not in the current cluster metadata",
                );
                ClientError::Connect { address: format!("broker {broker}"), source, cause: None }
            })
    }

    /// Returns the servers to try for a request to any broker: the known brokers, then
    /// `bootstrap.servers`, and unresponsive ones last.
    pub(super) fn candidates(&self) -> Vec<Endpoint> {
        let mut endpoints =
            self.rotated(self.cluster().brokers.keys().copied().map(Endpoint::Broker).collect());
        endpoints.extend(self.bootstrap_endpoints());
        let unresponsive = lock(&self.shared.unresponsive);
        endpoints.sort_by_key(|endpoint| unresponsive.contains(endpoint));
        endpoints
    }

    /// Returns `bootstrap.servers`. Each retry starts with another one, because the first may be
    /// the server that asks clients to bootstrap again.
    pub(super) fn bootstrap_candidates(&self) -> Vec<Endpoint> {
        self.rotated(self.bootstrap_endpoints().collect())
    }

    fn bootstrap_endpoints(&self) -> impl Iterator<Item = Endpoint> {
        let servers = self.config().bootstrap_servers.iter();
        servers.map(|server| Endpoint::Bootstrap(with_port(server)))
    }

    fn rotated(&self, mut endpoints: Vec<Endpoint>) -> Vec<Endpoint> {
        let first = self.shared.rotation.load(Ordering::Relaxed).checked_rem(endpoints.len());
        endpoints.rotate_left(first.unwrap_or_default());
        endpoints
    }

    /// Makes requests to any broker start with the next one, after a useless response.
    ///
    /// The client otherwise stays with one broker, so that it never sees older metadata than
    /// before.
    pub(crate) fn rotate_brokers(&self) {
        self.shared.rotation.fetch_add(1, Ordering::Relaxed);
        self.count_failure();
    }

    fn count_failure(&self) {
        self.shared.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a number that grows while requests or connections fail.
    #[doc(hidden)]
    pub fn failures_count(&self) -> usize {
        self.shared.failures.load(Ordering::Relaxed)
    }

    /// Connects to any broker at its advertised address, without retries.
    pub(super) async fn connect_to_any_broker(&self) -> Result<(), ClientError> {
        let brokers = self.cluster().brokers.keys().copied().map(Endpoint::Broker).collect();
        let mut race = ConnectRace::new(self, ConnectionClass::General, brokers);
        let mut result = Ok(());
        while let Some((_, connected)) = race.next().await {
            result = connected.map(drop);
            if result.is_ok() {
                break;
            }
        }
        result.map_err(|error| self.suggest_address_map(error))
    }

    /// Adds an address map to the error of an advertised address, if one may help. It cannot if TLS
    /// failed or the proxy is down.
    fn suggest_address_map(&self, error: ClientError) -> ClientError {
        let ClientError::Connect { address, source, cause } = &error else { return error };
        let route = &self.config().route;
        let cluster = self.cluster();
        let is_unreachable =
            matches!(cause, None | Some(ConnectFailure::DnsTimeout | ConnectFailure::ProxyTarget));
        let suggestion = route.address_map.suggest(address, &cluster, &lock(&self.shared.reached));
        match suggestion {
            Some(text) if is_unreachable => ClientError::Connect {
                address: address.clone(),
                source: io::Error::new(source.kind(), format!("{source}; {text}")),
                cause: *cause,
            },
            Some(_) | None => error,
        }
    }

    /// Returns the total quota throttle time (KIP-219) of the most throttled connection, including
    /// time that has not elapsed yet.
    pub fn throttled(&self) -> Duration {
        let throttled = |slot: &Arc<ConnectionSlot>| {
            Some(slot.0.try_lock().ok()?.connection.as_ref()?.throttled())
        };
        lock(&self.shared.slots).values().filter_map(throttled).max().unwrap_or_default()
    }

    /// Returns for how long a broker still throttles a connection of this class.
    pub(super) fn throttle_left(&self, class: ConnectionClass) -> Duration {
        let left = |slot: &Arc<ConnectionSlot>| {
            Some(slot.0.try_lock().ok()?.connection.as_ref()?.throttle_left())
        };
        let slots = lock(&self.shared.slots);
        let of_class = slots.iter().filter(|(key, _)| key.1 == class);
        of_class.filter_map(|(_, slot)| left(slot)).max().unwrap_or_default()
    }
}

impl Shared {
    fn record_reached(&self, address: &str) {
        let mut reached = lock(&self.reached);
        if reached.len() < REACHED_MAX && !reached.iter().any(|known| known == address) {
            reached.push(address.to_owned());
        }
    }
}

impl ConnectionSlot {
    /// Closes the connection, unless it is just being opened.
    pub(super) fn close(&self, reason: &str) {
        if let Ok(state) = self.0.try_lock()
            && let Some(connection) = &state.connection
        {
            connection.close(reason);
        }
    }

    async fn connection(
        &self,
        address: String,
        client: &Shared,
    ) -> Result<Arc<Connection>, ClientError> {
        client.check_cluster()?;
        let requested_at = Instant::now();
        let mut state = self.0.lock().await;
        if state.address != address {
            *state = SlotState { address: address.clone(), ..SlotState::default() };
        }
        if let Some(connection) = &state.connection {
            connection.close_if_stalled();
            if connection.close_reason().is_none() {
                return Ok(Arc::clone(connection));
            }
        }

        // A failed attempt counts for all callers that waited for it. With an attempt and a backoff
        // each, the last would wait for minutes.
        if let Some((_, error)) =
            state.last_failure.as_ref().filter(|(failed_at, _)| *failed_at > requested_at)
        {
            return Err(error.duplicate());
        }

        if let Some(wait) =
            state.backoff_until.and_then(|until| until.checked_duration_since(Instant::now()))
        {
            tokio::time::sleep(wait).await;
        }
        let config = &client.config;
        let started = Instant::now();
        match client.connector.connect(&address, config).await {
            Ok(connection) => {
                client.record_reached(&address);
                let mut fastest = lock(&client.fastest_connect);
                *fastest = fastest.iter().copied().chain([started.elapsed()]).min();
                let connection = Arc::new(connection);
                *state = SlotState {
                    connection: Some(Arc::clone(&connection)),
                    address,
                    ..SlotState::default()
                };
                Ok(connection)
            }
            Err(error) => {
                let wait = config.reconnect_policy().jittered(state.failures_count);
                state.failures_count = state.failures_count.saturating_add(1);
                state.backoff_until = Some(Instant::now() + wait);
                state.connection = None;
                state.last_failure = Some((Instant::now(), error.duplicate()));
                Err(error)
            }
        }
    }
}

/// Connects to servers in order, and starts on the next one whenever [`ATTEMPT_DELAY`] passes
/// without a result.
pub(super) struct ConnectRace<'a> {
    client: &'a Client,
    class: ConnectionClass,
    remaining: VecDeque<Endpoint>,
    attempts: JoinSet<(Endpoint, Result<Arc<Connection>, ClientError>)>,
}

impl ConnectRace<'_> {
    pub fn new(
        client: &Client,
        class: ConnectionClass,
        endpoints: Vec<Endpoint>,
    ) -> ConnectRace<'_> {
        ConnectRace { client, class, remaining: endpoints.into(), attempts: JoinSet::new() }
    }

    /// Returns the next attempt that completes, or `None` after the last.
    pub async fn next(&mut self) -> Option<(Endpoint, Result<Arc<Connection>, ClientError>)> {
        loop {
            if self.attempts.is_empty() {
                self.start_next()?;
            }
            match tokio::time::timeout(ATTEMPT_DELAY, self.attempts.join_next()).await {
                Ok(Some(Ok(completed))) => return Some(completed),
                // An attempt that panicked has no result.
                Ok(Some(Err(_)) | None) => {}
                Err(_) => {
                    self.start_next();
                }
            }
        }
    }

    fn start_next(&mut self) -> Option<()> {
        let client = self.client.clone();
        let class = self.class;
        let endpoint = self.remaining.pop_front()?;
        self.attempts.spawn(async move {
            let connected = client.pooled_connection(endpoint.clone(), class).await;
            (endpoint, connected)
        });
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::{BrokerInfo, ClientConfig, concurrently};

    #[test]
    fn an_unresponsive_broker_is_tried_last() {
        let client = Client::new(ClientConfig::new("h:1"));
        let [one, two] = [1, 2].map(|id| BrokerId::new(id).expect("positive"));
        client.update_cluster(|cluster| {
            let broker = |id| (id, BrokerInfo { id, address: format!("h:{id}"), rack: None });
            cluster.brokers = [one, two].map(broker).into();
        });
        client.mark_unresponsive(one);
        assert_eq!(
            client.candidates(),
            [Endpoint::Broker(two), Endpoint::Bootstrap("h:1".to_owned()), Endpoint::Broker(one)]
        );
    }

    #[tokio::test]
    async fn concurrent_callers_share_a_failed_attempt() {
        let slot = ConnectionSlot::default();
        let client = Client::new(ClientConfig {
            reconnect_backoff_max: Duration::from_millis(50),
            ..ClientConfig::default()
        });
        // Nothing can listen on port 0.
        let results = concurrently(
            (0..20).map(|_| slot.connection("127.0.0.1:0".to_owned(), &client.shared)),
        )
        .await;
        assert!(
            results.iter().all(|result| matches!(result, Err(ClientError::Connect { .. }))),
            "{results:?}"
        );
        // The first attempt may fail before the other callers have started.
        assert!(slot.0.lock().await.failures_count <= 2);
    }
}
