//! Connection limits, idle timeouts, request memory, and cleanup after a client disconnects.

use std::time::{Duration, Instant};
use std::{fs, thread};

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::{self, FetchRequest};
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, RequestResource,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, Compression};

use crate::support::cli::ok;
use crate::support::produce::{Produce, batch};
use crate::support::raw::{RawConnection, metadata_request, padded_request};
use crate::support::{Node, TEST_TIMEOUT, until};

/// A fetch that waits up to `max_wait_ms` on an empty partition.
fn waiting_fetch(max_wait_ms: i32) -> FetchRequest {
    let partition = k01_fetch::RequestPartition {
        partition_max_bytes: 1 << 16,
        ..k01_fetch::RequestPartition::default()
    };
    let topic = k01_fetch::RequestTopic {
        topic: "quiet".to_owned(),
        partitions: vec![partition],
        ..k01_fetch::RequestTopic::default()
    };
    let session_epoch = -1;
    FetchRequest {
        topics: vec![topic],
        min_bytes: 1,
        max_bytes: 1 << 16,
        max_wait_ms,
        session_epoch,
        ..FetchRequest::default()
    }
}

/// Retries, because a short idle timeout can close the connection on a busy machine.
fn create_quiet_topic(node: &Node) {
    let topic = RequestTopic {
        name: "quiet".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..RequestTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    until("the topic is there", TEST_TIMEOUT, || {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        raw.send(5, &request).ok()?;
        let (_, response) = raw.read::<CreateTopicsRequest>(5).ok()??;
        let code = ErrorCode::from(response.topics[0].error_code);
        matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists).then_some(())
    });
}

/// Counts the node's open sockets.
fn sockets_count(node: &Node) -> usize {
    klog::internal::os::sys::sockets_of(node.pid().cast_signed()).len()
}

#[test]
fn disconnect_cancels_the_delayed_request() {
    let node = Node::start();
    let before = sockets_count(&node);
    create_quiet_topic(&node);
    let clients: Vec<RawConnection> = (0..20)
        .map(|_| {
            let mut client = RawConnection::connect(node.address()).unwrap();
            client.send(4, &waiting_fetch(i32::MAX)).unwrap();
            // This unread request behind the fetch hides the end of the stream.
            client.send(0, &ApiVersionsRequest::default()).unwrap();
            client
        })
        .collect();
    until("all are connected", TEST_TIMEOUT, || {
        (before + clients.len() <= sockets_count(&node)).then_some(())
    });
    drop(clients);
    until("the sockets of disconnected clients are closed", TEST_TIMEOUT, || {
        (sockets_count(&node) <= before).then_some(())
    });
}

#[test]
fn small_request_cannot_pin_much_memory() {
    let node = Node::start();
    create_quiet_topic(&node);
    let mut client = RawConnection::connect(node.address()).unwrap();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(&[7; 30_000]), &[]).unwrap();
    let request = Produce::to("quiet").acks(1).timeout_ms(5000).batch(0, builder.finish()).build();
    let written = client.call(9, &request);
    assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    let before = node.private_kib();
    // Request one record 1,500 times, giving a 45 MB response that is never read.
    let mut fetch = waiting_fetch(0);
    fetch.max_bytes = i32::MAX;
    fetch.topics[0].partitions = vec![fetch.topics[0].partitions[0].clone(); 1500];
    client.send(4, &fetch).unwrap();
    // Describe the same configs 20,000 times.
    let resource = RequestResource {
        resource_type: 2,
        resource_name: "quiet".to_owned(),
        configuration_keys: None,
    };
    let describe = DescribeConfigsRequest {
        resources: vec![resource; 20_000],
        include_synonyms: true,
        include_documentation: true,
    };
    let mut other = RawConnection::connect(node.address()).unwrap();
    assert_eq!(other.call(3, &describe).results.len(), 1);
    assert!(client.read_length() > 45_000_000);
    assert!(
        node.private_kib() < before + (12 << 10),
        "{} KiB, then {}",
        before,
        node.private_kib()
    );
}

#[test]
fn describe_configs_limits_the_number_of_groups() {
    let node = Node::start();
    create_quiet_topic(&node);
    let resource = |resource_type, resource_name| RequestResource {
        resource_type,
        resource_name,
        configuration_keys: None,
    };
    let resources = (0..10_001)
        .map(|n| resource(32, format!("group-{n}")))
        .chain([resource(2, "quiet".to_owned())])
        .collect();
    let response = RawConnection::connect(node.address())
        .unwrap()
        .call(3, &DescribeConfigsRequest { resources, ..DescribeConfigsRequest::default() });
    let last: Vec<_> = response.results[9_999..]
        .iter()
        .map(|result| (result.error_code, result.configs.is_empty()))
        .collect();
    assert_eq!(last, [(0, false), (42, true), (0, false)]);
}

#[test]
fn idle_connection_is_closed_even_with_a_delayed_request() {
    let node = Node::start_with(&["--set", "connections.max.idle.ms=300"]);
    create_quiet_topic(&node);
    let mut client = RawConnection::connect(node.address()).unwrap();
    client.send(4, &waiting_fetch(i32::MAX)).unwrap();
    assert_eq!(client.read_frame().unwrap(), None);
    let mut silent = RawConnection::connect(node.address()).unwrap();
    assert_eq!(silent.read_frame().unwrap(), None);
}

#[test]
fn max_connections_delays_new_clients() {
    let node = Node::start_with(&["--set", "max.connections=2"]);
    let versions = ApiVersionsRequest::default();
    let [mut first, mut second, mut third] =
        [(); 3].map(|()| RawConnection::connect(node.address()).unwrap());
    first.call(0, &versions);
    second.call(0, &versions);
    node.wait_for_log("new clients wait");
    // The response shows whether the request was handled before or after the topic's creation.
    third.send(12, &metadata_request(["later"])).unwrap();
    first.create_topic("later");
    drop(first);
    assert!(third.read_topic_exists(), "the client waits for a free connection slot");
}

/// The config is persisted, so a restart would not help.
#[test]
fn max_connections_of_one_can_be_undone() {
    let node = Node::start();
    for brokers in [node.address().to_owned(), format!("localhost:{}", node.port())] {
        for words in [["set", "max.connections=1"], ["unset", "max.connections"]] {
            assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
                .args(["-b", &brokers, "config"])
                .args(words)
                .assert()
                .success();
        }
    }
    ok(&node, &["produce", "needs-two"], b"a line\n");
}

/// More than both socket buffers can hold, so sending this much proves that the node is reading.
const LARGE_BYTES: usize = 64 << 20;

/// Stays idle for longer than a connection keeps its buffers.
fn stay_idle(client: &mut RawConnection) {
    client.set_read_timeout(Duration::from_millis(1500));
    assert!(client.read_frame().is_err(), "nothing was asked");
    client.set_read_timeout(TEST_TIMEOUT);
}

#[test]
fn idle_connection_releases_its_buffers_every_time() {
    let node = Node::start();
    let mut client = RawConnection::connect(node.address()).unwrap();
    let before = node.private_kib();
    stay_idle(&mut client);
    client.send_bytes(&padded_request(LARGE_BYTES)).unwrap();
    assert!(client.read_frame().unwrap().is_some());
    until("the request's memory is given back", TEST_TIMEOUT / 4, || {
        (node.private_kib() < before + (16 << 10)).then_some(())
    });
}

#[test]
fn large_requests_wait_for_memory_and_small_ones_do_not() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1000000"]);
    let [mut holder, mut large, mut small] =
        [(); 3].map(|()| RawConnection::connect(node.address()).unwrap());
    holder.send_bytes(&padded_request(LARGE_BYTES)[..LARGE_BYTES]).unwrap();
    // About 300 kB. The response shows whether the request was handled before or after the
    // creation of its first topic.
    let padding = "x".repeat(30_000);
    let names = ["later"].into_iter().chain([padding.as_str(); 10]);
    let (request, _) = large.frames(12, &[metadata_request(names)]);
    large.send_bytes(&[&padded_request(100), &request[..]].concat()).unwrap();
    assert!(large.read_frame().unwrap().is_some(), "the earlier request gets its response");
    small.send_bytes(&padded_request(200_000)).unwrap();
    assert!(small.read_frame().unwrap().is_some());
    small.create_topic("later");
    drop(holder);
    assert!(large.read_topic_exists(), "it waits until there is memory");
}

#[test]
fn client_stalled_mid_request_does_not_hold_request_memory() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1000000"]);
    let [mut silent, mut next] = [(); 2].map(|()| RawConnection::connect(node.address()).unwrap());
    stay_idle(&mut silent);
    silent.send_bytes(&padded_request(LARGE_BYTES)[..LARGE_BYTES]).unwrap();
    next.send_bytes(&padded_request(300_000)).unwrap();
    next.set_read_timeout(TEST_TIMEOUT / 2);
    assert!(next.read_frame().unwrap().is_some());
    assert_eq!(silent.read_frame().unwrap(), None);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn request_memory_limit_covers_previously_read_requests() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1000000"]);
    let mut clients = [(); 5].map(|()| RawConnection::connect(node.address()).unwrap());
    // The first byte of another request keeps each connection from becoming idle.
    let request = [padded_request(LARGE_BYTES), vec![0]].concat();
    let rise_kib = node.peak_rise_kib(|| {
        for client in &mut clients {
            client.send_bytes(&request).unwrap();
            assert!(client.read_frame().unwrap().is_some());
        }
    });
    assert!(rise_kib << 10 < 3 * LARGE_BYTES as u64, "{rise_kib} KiB");
}

#[test]
fn connection_creation_rate_is_enforced() {
    let settings = ["--set", "max.connection.creation.rate=1", "--set", "quota.window.num=2"];
    let node = Node::start_with(&settings);
    let started = Instant::now();
    for _ in 0..3 {
        RawConnection::connect(node.address()).unwrap().call(0, &ApiVersionsRequest::default());
    }
    assert!(started.elapsed() >= Duration::from_secs(1), "{:?}", started.elapsed());
}

#[test]
fn max_connections_per_ip_is_enforced() {
    let node = Node::start_with(&["--set", "max.connections.per.ip=1"]);
    let mut first = RawConnection::connect(node.address()).unwrap();
    first.call(0, &ApiVersionsRequest::default());
    assert_eq!(RawConnection::connect(node.address()).unwrap().read_frame().unwrap(), None);
    first.call(0, &ApiVersionsRequest::default());
    drop(first);
    until("the connection slot is free again", TEST_TIMEOUT, || {
        let mut next = RawConnection::connect(node.address()).unwrap();
        next.send(0, &ApiVersionsRequest::default()).ok()?;
        next.read_frame().unwrap()
    });
}

#[test]
fn flooding_client_does_not_starve_others() {
    let data = tempfile::tempdir().unwrap();
    let node = Node::open_with_env(data.path(), &[], ("TOKIO_WORKER_THREADS", "1"));
    create_quiet_topic(&node);
    let mut builder = BatchBuilder::new(BatchOptions {
        compression: Compression::Zstd,
        ..BatchOptions::default()
    });
    // This batch is cheap to send and slow to decompress, but small enough to be validated inline.
    builder.append(1_700_000_000_000, None, Some(&vec![7; 3 << 20]), &[]).unwrap();
    let request = Produce::to("quiet").acks(0).timeout_ms(5000).batch(0, builder.finish()).build();
    let mut quick = RawConnection::connect(node.address()).unwrap();
    quick.send(9, &request).unwrap();
    let log = data.path().join("quiet-0/00000000000000000000.log");
    until("the node is processing the request", TEST_TIMEOUT, || {
        fs::metadata(&log).is_ok_and(|log| log.len() > 0).then_some(())
    });
    // The thread exits when the node does.
    let flood = thread::spawn(move || while quick.send(9, &request).is_ok() {});
    for _ in 0..20 {
        let response =
            RawConnection::connect(node.address()).unwrap().call(0, &ApiVersionsRequest::default());
        assert_eq!(response.error_code, 0);
    }
    assert!(!flood.is_finished(), "the node was busy all the time");
    drop(node);
    flood.join().unwrap();
}

/// Like Kafka, the broker gives these clients no error before it closes the connection.
#[test]
fn reason_for_closing_connections_is_logged_once() {
    let dir = tempfile::tempdir().unwrap();
    let tls = format!(
        "ssl.keystore.location={}",
        crate::support::tls::key_store(dir.path(), "localhost")
    );
    let plain = Node::start();
    let secure = Node::start_with(&["--set", &tls]);
    let sasl = ["--set", "sasl.enabled.mechanisms=PLAIN", "--first-user", "admin"];
    let secured = Node::open_with_env(&dir.path().join("data"), &sasl, ("KLOG_NEW_PASSWORD", "a"));
    // Length, API key, version, correlation id, empty client id and no tagged fields.
    let request = |key: u8, version: u8| [0, 0, 0, 11, 0, key, 0, version, 0, 0, 0, 1, 255, 255, 0];
    let hello = [22, 3, 1, 0, 4, 9, 0, 0, 0];
    for (node, sent, message) in [
        (&plain, &request(1, 3)[..], "Fetch version 3 is too old (the minimum is 4"),
        (&plain, &request(0, 2), "Produce version 2 is too old (the minimum is 3"),
        (&plain, &request(3, 99), "the Metadata version is above the maximum of 13"),
        (&plain, &request(38, 0), "an API that klog does not support"),
        (&plain, &request(3, 1), "malformed Metadata request"),
        (&plain, &hello, "it uses TLS"),
        (&plain, b"GET / HTTP/1.1", "socket.request.max.bytes"),
        (&secure, &request(18, 0), "it does not use TLS"),
        (&secure, &hello, "the TLS handshake failed"),
        (&secured, b"GET / HTTP/1.1", "socket.request.max.bytes"),
        (&secured, &request(3, 1), "it did not authenticate"),
        (&secured, &hello, "it uses TLS"),
    ] {
        for _ in 0..2 {
            let mut raw = RawConnection::connect(node.address()).unwrap();
            raw.send_bytes(sent).unwrap();
            while let Ok(Some(_)) = raw.read_frame() {}
        }
        let output = until(message, TEST_TIMEOUT, || {
            Some(node.stderr()).filter(|output| output.contains(message))
        });
        assert_eq!(output.matches(message).count(), 1, "{output}");
    }
    for (setting, message) in [
        ("max.connections=1", "(max.connections,"),
        ("max.connections.per.ip=1", "(max.connections.per.ip)"),
    ] {
        let node = Node::start_with(&["--set", setting]);
        let _open = [
            RawConnection::connect(node.address()).unwrap(),
            RawConnection::connect(node.address()).unwrap(),
        ];
        until(message, TEST_TIMEOUT, || node.stderr().contains(message).then_some(()));
    }
}

#[test]
fn requests_before_an_oversized_frame_get_responses() {
    let node = Node::start();
    let mut client = RawConnection::connect(node.address()).unwrap();
    client.send_bytes(&[&padded_request(100)[..], &i32::MAX.to_be_bytes()].concat()).unwrap();
    assert!(client.read_frame().unwrap().is_some());
    assert_eq!(client.read_frame().unwrap(), None);
}

#[test]
fn delayed_fetches_share_one_quota() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with_env(dir.path(), &[], ("TOKIO_WORKER_THREADS", "2"));
    create_quiet_topic(&node);
    ok(&node, &["quota", "set", "--client-id", "by hand", "consumer_byte_rate=500"], b"");
    let mut clients = [(); 20].map(|()| RawConnection::connect(node.address()).unwrap());
    clients.iter_mut().for_each(|client| _ = client.send(4, &waiting_fetch(i32::MAX)).unwrap());
    ok(&node, &["produce", "quiet"], &[b'x'; 50_000]);
    let is_served = |client: &mut RawConnection| {
        let (_, response) = client.read::<FetchRequest>(4).unwrap().unwrap();
        response.responses[0].partitions[0]
            .records
            .bytes()
            .is_some_and(|records| !records.is_empty())
    };
    let served_count = clients.iter_mut().map(is_served).filter(|is_served| *is_served).count();
    // Each worker thread may be serving one fetch.
    assert!(served_count <= 2, "{served_count}");
}

#[test]
fn throttled_client_does_not_hold_request_memory() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=300000"]);
    // Its response waits for a flush, and the broker starts reading the next request meanwhile.
    ok(&node, &["topic", "create", "quiet", "-c", "flush.messages=1"], b"");
    ok(&node, &["quota", "set", "--client-id", "by hand", "producer_byte_rate=100"], b"");
    let mut paused = RawConnection::connect(node.address()).unwrap();
    let request = Produce::to("quiet").acks(1).batch(0, batch(&["x".repeat(50_000)])).build();
    let first = paused.frames(8, &[request]).0;
    let next = padded_request(300_000);
    paused.send_bytes(&[&first, &next[..100]].concat()).unwrap();
    assert!(paused.read::<ProduceRequest>(8).unwrap().unwrap().1.throttle_time_ms > 0);
    let _paused = thread::spawn(move || (paused.send_bytes(&next[100..]), paused));
    let mut other = RawConnection::connect(node.address()).unwrap();
    other.set_read_timeout(TEST_TIMEOUT / 2);
    other.send_bytes(&padded_request(300_000)).unwrap();
    assert!(other.read_frame().unwrap().is_some());
}
