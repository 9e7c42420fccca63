//! Injects panics into a running node.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::*;
use crate::host::net::TcpStream;

impl Server {
    /// Starts a single node with its data under `dir`.
    pub(in crate::broker) async fn alone(dir: &Path) -> Server {
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: dir.join("data"),
            ..ServerConfig::default()
        };
        Server::start(config).await.expect("starts")
    }
}

const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends ApiVersions v0 and reads the response.
async fn round_trip(client: &mut TcpStream) {
    client.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0]).await.expect("writes");
    let mut response = vec![0; client.read_u32().await.expect("a response") as usize];
    client.read_exact(&mut response).await.expect("a complete response");
}

/// Runs `work` as a connection would, and waits until it has ended.
async fn on_connection(server: &Server, work: fn(&Node)) {
    let node = server.node.clone();
    server.node.tasks.supervisor().clone().connection(Box::pin(async move { work(&node) })).await;
}

/// Checks that the node stops serving by itself after `inject`, and reports `reason`. Returns the
/// result of stopping it.
async fn check_fatal(
    reason: &str,
    inject: impl AsyncFnOnce(&mut Server),
) -> Result<(), PartitionsError> {
    let dir = tempfile::tempdir().expect("a directory");
    let mut server = Server::alone(dir.path()).await;
    let mut client = TcpStream::connect(server.address()).await.expect("connects");
    round_trip(&mut client).await;
    inject(&mut server).await;
    assert!(timeout(TIMEOUT, client.read_u8()).await.expect("the connection is closed").is_err());
    timeout(TIMEOUT, std::mem::take(&mut server.services).join_all())
        .await
        .expect("all listeners and drivers end");
    assert_eq!(server.failed().await, reason);
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_driver_or_background_task_stops_the_node() {
    let driver = async |server: &mut Server| {
        server.spawn("a driver", Box::pin(async { panic!("injected") }))
    };
    check_fatal("a driver panicked: injected", driver).await.expect("stops");
    let task = async |server: &mut Server| server.node.tasks.spawn(async { panic!("injected") });
    check_fatal("a background task panicked: injected", task).await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_storage_job_that_nobody_awaits_stops_the_node() {
    let job = async |server: &mut Server| {
        drop(server.node.partitions.spawn_blocking::<()>("a job", |_| panic!("injected")))
    };
    check_fatal("a job panicked: injected", job).await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn state_that_a_panic_left_half_updated_is_not_used_again() {
    let poison = async |server: &mut Server| {
        on_connection(server, |node| node.with_fetch_sessions(|_| panic!("injected"))).await;
        on_connection(server, |node| node.with_fetch_sessions(|_| ())).await;
    };
    check_fatal("a connection found a lock poisoned by an earlier panic", poison)
        .await
        .expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_one_request_does_not_affect_other_clients() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::alone(dir.path()).await;
    on_connection(&server, |_| panic!("injected")).await;
    assert_eq!(server.node.pools.cpu.run::<()>(|| panic!("injected")).await, None);
    assert_eq!(server.node.tasks.supervisor().failure(), None);
    round_trip(&mut TcpStream::connect(server.address()).await.expect("connects")).await;
    server.stop().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_under_a_partition_lock_stops_the_node_and_keeps_the_checkpoints() {
    let inject = async |server: &mut Server| {
        server.node.controller_client.create_on_demand(&["t"]).await.expect("creates");
        server.node.partitions.checkpoint().expect("writes");
        on_connection(server, |node| {
            node.partitions
                .table()
                .partitions()
                .for_each(|one| _ = one.with_log::<()>(|_| panic!("injected")))
        })
        .await;
        assert!(
            server.node.partitions.checkpoint().is_err()
                && server.node.partitions.checkpoint_watermarks().is_err()
        );
        assert_eq!(
            server
                .node
                .data_dir
                .read_checkpoint(crate::broker::log::Checkpoint::HighWatermark)
                .expect("reads")
                .len(),
            1
        );
    };
    check_fatal("partition t-0 is offline after a panic", inject)
        .await
        .expect_err("the shutdown is not clean");
}
