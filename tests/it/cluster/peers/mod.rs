//! Inter-broker connections: the handshake on the internal listener, detection of dead peers, and
//! fault injection.

mod relay;
mod slow_link;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klog::broker::{ClusterConfig, Server, ServerConfig};
use klog::internal::broker::Peers;
use klog::internal::broker::peer::{
    AcceptedPeer, HandshakeConfig, HandshakeError, PeerConnection, PeerConnectionClass, PeerError,
    Secret, admit,
};
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k30003_faults::FaultsRequest;
use klog::types::{BrokerId, Uuid};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::support::TEST_TIMEOUT;
use crate::support::port::Port;

/// How long to wait when checking that something does not happen.
const SHORT: Duration = Duration::from_millis(150);

fn id(number: i32) -> BrokerId {
    BrokerId::new(number).unwrap()
}

fn secret(text: &str) -> Secret {
    Secret::new(text).unwrap()
}

fn handshake_config(me: Option<i32>, text: &str) -> HandshakeConfig {
    HandshakeConfig {
        me: me.map(id),
        cluster: Uuid::ZERO,
        incarnation: Uuid::from_random([4; 16]),
        address: None,
        secret: secret(text),
    }
}

/// A single voter with an internal listener.
struct Node {
    server: Server,
    internal: String,
    _dir: TempDir,
}

impl Node {
    async fn start() -> Node {
        let dir = tempfile::tempdir().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let internal = listener.local_addr().unwrap().to_string();
        let cluster = ClusterConfig {
            internal_listen: format!("fd:{}", std::os::fd::IntoRawFd::into_raw_fd(listener)),
            voters: BTreeMap::from([(id(1), internal.clone())]),
            secret: secret("s"),
        };
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: dir.path().join("data"),
            cluster: Some(cluster),
            ..ServerConfig::default()
        };
        Node { server: Server::start(config).await.unwrap(), internal, _dir: dir }
    }

    async fn open(
        &self,
        to: i32,
        handshake_config: &HandshakeConfig,
    ) -> Result<PeerConnection, PeerError> {
        PeerConnection::open(
            &self.internal,
            id(to),
            PeerConnectionClass::Control,
            handshake_config,
            TEST_TIMEOUT,
        )
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_listener_requires_the_cluster_secret() {
    let node = Node::start().await;
    let rejected = |got: Result<PeerConnection, PeerError>| match got {
        Err(PeerError::Rejected(why)) => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(
        rejected(node.open(1, &handshake_config(Some(2), "t")).await),
        HandshakeError::Secret
    );
    assert_eq!(rejected(node.open(3, &handshake_config(Some(2), "s")).await), HandshakeError::Node);
    let other_cluster =
        HandshakeConfig { cluster: Uuid::from_random([9; 16]), ..handshake_config(Some(2), "s") };
    assert_eq!(rejected(node.open(1, &other_cluster).await), HandshakeError::Cluster);
    // Idle sockets must not crowd out real peers.
    let _crowd: Vec<_> = (0..klog::internal::types::limits::PENDING_CONNECTIONS_MAX)
        .map(|_| std::net::TcpStream::connect(&node.internal).unwrap())
        .collect();
    let internal = node.open(1, &handshake_config(Some(2), "s")).await.unwrap();
    assert!(!internal.call(12, &MetadataRequest::default()).await.unwrap().brokers.is_empty());
    node.server.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn client_listener_rejects_internal_api_keys() {
    let node = Node::start().await;
    let stream = TcpStream::connect(node.server.address()).await.unwrap();
    let client =
        PeerConnection::over(stream, id(1), klog::internal::broker::peer::FaultGate::open());
    assert!(client.call(12, &MetadataRequest::default()).await.is_ok());
    let rejected = timeout(
        TEST_TIMEOUT,
        client.call(0, &FaultsRequest { clients_blocked: true, ..FaultsRequest::default() }),
    )
    .await
    .unwrap();
    assert!(matches!(rejected, Err(PeerError::Ended)), "{rejected:?}");
    node.server.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn injected_faults_delay_messages_without_losing_them() {
    let node = Node::start().await;
    let operator = node.open(1, &handshake_config(None, "s")).await.unwrap();
    let peer = node.open(1, &handshake_config(Some(2), "s")).await.unwrap();
    let other = node.open(1, &handshake_config(Some(3), "s")).await.unwrap();
    let request = MetadataRequest::default();
    let stream = TcpStream::connect(node.server.address()).await.unwrap();
    let client =
        PeerConnection::over(stream, id(1), klog::internal::broker::peer::FaultGate::open());
    peer.call(12, &request).await.unwrap();

    operator
        .call(0, &FaultsRequest { blocked: vec![2], delay_ms: 0, clients_blocked: true })
        .await
        .unwrap();
    let mut held = Box::pin(peer.call(12, &request));
    let mut held_client = Box::pin(client.call(12, &request));
    assert!(timeout(SHORT, &mut held).await.is_err(), "a blocked node was answered");
    assert!(timeout(SHORT, &mut held_client).await.is_err(), "a blocked client was answered");
    other.call(12, &request).await.unwrap();
    operator.call(0, &FaultsRequest::default()).await.unwrap();
    timeout(TEST_TIMEOUT, held).await.unwrap().unwrap();
    timeout(TEST_TIMEOUT, held_client).await.unwrap().unwrap();

    let delay = Duration::from_millis(150);
    operator
        .call(0, &FaultsRequest { blocked: Vec::new(), delay_ms: 150, clients_blocked: false })
        .await
        .unwrap();
    let started = Instant::now();
    timeout(TEST_TIMEOUT, peer.call(12, &request)).await.unwrap().unwrap();
    assert!(delay <= started.elapsed(), "{:?}", started.elapsed());

    operator
        .call(0, &FaultsRequest { delay_ms: 600_000, ..FaultsRequest::default() })
        .await
        .unwrap();
    let mut held = Box::pin(peer.call(12, &request));
    assert!(timeout(SHORT, &mut held).await.is_err(), "the response was not delayed");
    operator.call(0, &FaultsRequest::default()).await.unwrap();
    timeout(TEST_TIMEOUT, held).await.expect("healing releases a delayed response").unwrap();
    node.server.stop().await.unwrap();
}

/// Accepts connections as node 2 until one completes the handshake.
async fn admitted(listener: &TcpListener) -> TcpStream {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        if let Ok(AcceptedPeer { peer: Some(_), .. }) =
            admit(&mut stream, id(2), &handshake_config(Some(2), "s")).await
        {
            return stream;
        }
    }
}

#[tokio::test]
async fn peer_is_dead_only_if_connections_are_refused() {
    let port = Port::free();
    let address = port.address();
    let listener = TcpListener::bind(address).await.unwrap();
    let peers = Arc::new(Peers::new(id(1), Uuid::ZERO, None, Some(secret("s"))));
    assert!(peers.learn(id(2), &address.to_string()));
    let watching = tokio::spawn({
        let peers = peers.clone();
        async move { peers.watch(id(2), |_, _| ()).await }
    });
    let mut reach = peers.watch_reachability();
    let stream = timeout(TEST_TIMEOUT, admitted(&listener)).await.unwrap();
    timeout(TEST_TIMEOUT, reach.wait_for(|reach| reach.connected.contains(&id(2))))
        .await
        .unwrap()
        .unwrap();

    assert_eq!(peers.incarnation(id(2)), Some(Uuid::from_random([4; 16])));

    // A stalled peer: the kernel still accepts connections for it.
    drop(stream);
    timeout(TEST_TIMEOUT, reach.wait_for(|reach| !reach.connected.contains(&id(2))))
        .await
        .unwrap()
        .unwrap();
    assert!(
        timeout(SHORT, reach.wait_for(|reach| reach.dead.contains(&id(2)))).await.is_err(),
        "a paused process was taken for dead"
    );
    let stream = timeout(TEST_TIMEOUT, admitted(&listener)).await.unwrap();
    timeout(TEST_TIMEOUT, reach.wait_for(|reach| reach.connected.contains(&id(2))))
        .await
        .unwrap()
        .unwrap();

    // A dead peer: all its sockets are closed.
    drop(listener);
    drop(stream);
    timeout(TEST_TIMEOUT, reach.wait_for(|reach| reach.dead.contains(&id(2))))
        .await
        .unwrap()
        .unwrap();
    assert!(peers.is_dead(id(2)));

    // A message from the peer proves that it is alive again.
    let listener = TcpListener::bind(address).await.unwrap();
    peers.record_contact(id(2));
    assert!(!peers.is_dead(id(2)));
    let _stream = timeout(TEST_TIMEOUT, admitted(&listener)).await.unwrap();
    timeout(TEST_TIMEOUT, reach.wait_for(|reach| reach.connected.contains(&id(2))))
        .await
        .unwrap()
        .unwrap();
    watching.abort();
}

#[tokio::test]
async fn handshake_slower_than_the_ping_timeout_completes() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peers = Arc::new(Peers::new(id(1), Uuid::ZERO, None, Some(secret("s"))));
    peers.learn(id(2), &listener.local_addr().unwrap().to_string());
    assert!(peers.may_be_alive(id(2)).await);
    timeout(TEST_TIMEOUT / 2, admitted(&listener)).await.expect("the next ping has a connection");
}
