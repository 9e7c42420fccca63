//! The `_schemas` topic: concurrent instances, broker failures, compaction, and records in
//! Confluent's format.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;

use klog::client::{Client, ClientConfig, NewRecord, Producer};
use klog::types::TopicName;
use serde_json::{Value, json};

use super::{ONE_COORDINATOR, Registry, broker, record_with};
use crate::support::sandbox::Sandbox;
use crate::support::{LONG_SESSION, Node, TEST_TIMEOUT, until};

const EVERYTHING: &str = "/schemas?deleted=true";

/// Compacts the topic until `text` is in no record, whether committed, aborted or a tombstone.
fn compact_away(brokers: &str, text: &str) {
    let sandbox = Sandbox::new();
    let has_text = || {
        sandbox
            .run(&format!(
                "consume _schemas -b {brokers} -e -f %k%s -X isolation.level=read_uncommitted"
            ))
            .assert_success()
            .stdout
            .contains(text)
    };
    assert!(has_text());
    sandbox
        .run(&format!(
            "topic config set _schemas -b {brokers} segment.ms=1 min.cleanable.dirty.ratio=0 \
             delete.retention.ms=0 -y"
        ))
        .assert_success();
    until("compaction", TEST_TIMEOUT, || {
        sandbox.produce(&format!("_schemas -b {brokers} -K |"), r#"{"keytype":"NOOP","magic":0}|"#);
        (!has_text()).then_some(())
    });
}

#[test]
fn concurrent_instances_give_out_nothing_twice_while_brokers_are_killed() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(&format!(
            "up -d -n 3 --port auto --set {LONG_SESSION} --set {ONE_COORDINATOR} --set \
             log.cleaner.backoff.ms=50"
        ))
        .assert_success();
    let brokers = sandbox.status()["brokers"].as_str().unwrap().to_owned();
    let registries = [(); 3].map(|()| Registry::start(&brokers));
    let configs = sandbox.run("topic config get _schemas").assert_success().stdout;
    assert!(
        configs.contains("min.insync.replicas\t2") && configs.contains("flush.messages\t1\t"),
        "{configs}"
    );
    let count = AtomicUsize::new(0);
    let done = AtomicBool::new(false);
    let write = |writer: usize| {
        let mut acknowledged = Vec::new();
        while !done.load(SeqCst) {
            let response = registries[writer]
                .register("shared", &record_with(&format!("f{writer}_{}", acknowledged.len())));
            assert!(response["id"].is_number(), "{response}");
            assert_eq!(
                registries[(writer + 1) % 3].get(&format!("/schemas/ids/{}", response["id"])),
                response
            );
            acknowledged.push(response);
            count.fetch_add(1, SeqCst);
        }
        acknowledged
    };
    let progress = || {
        let target = count.load(SeqCst) + 6;
        until("more registrations", TEST_TIMEOUT, || (count.load(SeqCst) >= target).then_some(()));
    };
    let mut acknowledged = thread::scope(|scope| {
        let writers = [0, 1, 2].map(|writer| scope.spawn(move || write(writer)));
        // Killing each node in turn hits the partition leader, the transaction coordinator and the
        // controller.
        let faults = scope.spawn(|| {
            for node in 1..=3 {
                progress();
                sandbox.cluster(&format!("kill {node}")).assert_success();
                progress();
                sandbox.cluster(&format!("start {node}")).assert_success();
            }
        });
        let faults = faults.join();
        done.store(true, SeqCst);
        faults.map(|()| writers.map(|writer| writer.join().unwrap()).concat()).unwrap()
    });
    for field in ["id", "version"] {
        let numbers: BTreeSet<u64> =
            acknowledged.iter().map(|response| response[field].as_u64().unwrap()).collect();
        assert_eq!(numbers, (1..=acknowledged.len() as u64).collect(), "{field}");
    }
    registries[0].run(r#"PUT /config/gone {"compatibility":"NONE"} => {}"#);
    registries[1].run("DELETE /config/gone => {}");
    compact_away(&brokers, "NONE");
    acknowledged.sort_by_key(|response| response["version"].as_u64());
    for registry in registries.iter().chain([&Registry::start(&brokers)]) {
        assert_eq!(registry.get(EVERYTHING), json!(acknowledged));
    }
}

#[test]
fn a_stalled_writer_is_fenced_and_its_records_never_count() {
    let node = broker();
    let registry = Registry::start(node.address());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let first = registry.register("a", &record_with("first"));
    let stalled = runtime.block_on(async {
        let client = Client::connect(ClientConfig::new(node.address())).await.unwrap();
        let producer =
            Producer::transactional(&client, "klog-registry-_schemas", |_| ()).await.unwrap();
        producer.begin().await.unwrap();
        let key = br#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
        let record = NewRecord {
            key: Some(key),
            value: Some(br#"{"subject":"a","version":1,"id":2,"schema":"stalled"}"#),
            ..<_>::default()
        };
        producer
            .topic(&TopicName::new("_schemas").unwrap())
            .await
            .unwrap()
            .send(&record)
            .await
            .unwrap();
        producer
    });
    let second = registry.register("a", &record_with("second"));
    assert_eq!(second["id"], 2);
    assert!(runtime.block_on(stalled.commit()).is_err());
    compact_away(node.address(), "stalled");
    assert_eq!(Registry::start(node.address()).get(EVERYTHING), json!([first, second]));
}

/// Relays one connection to a broker. If `fail_commit` is set, the next EndTxn takes effect but
/// fails with PRODUCER_FENCED.
fn relay(mut client: TcpStream, broker: &str, fail_commit: &AtomicBool) -> io::Result<()> {
    let read_frame = |stream: &mut TcpStream| {
        let mut size = [0; 4];
        stream.read_exact(&mut size)?;
        let mut body = vec![0; u32::from_be_bytes(size) as usize];
        stream.read_exact(&mut body).map(|()| [&size, &body[..]].concat())
    };
    let mut broker = TcpStream::connect(broker)?;
    loop {
        let request = read_frame(&mut client)?;
        broker.write_all(&request)?;
        let mut response = read_frame(&mut broker)?;
        if request[4..6] == [0, 26] && fail_commit.swap(false, SeqCst) {
            // The error code follows the size, the header and the throttle time.
            response[13..15].copy_from_slice(&[0, 90]);
        }
        client.write_all(&response)?;
    }
}

#[test]
fn a_commit_that_only_seemed_to_fail_is_not_repeated() {
    static FAIL_COMMIT: AtomicBool = AtomicBool::new(false);
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap().to_string();
    let node = Node::start_with(&["--advertise", &address, "--set", ONE_COORDINATOR]);
    let connections = std::iter::repeat(node.address().to_owned());
    thread::spawn(move || {
        for (client, broker) in proxy.incoming().flatten().zip(connections) {
            thread::spawn(move || relay(client, &broker, &FAIL_COMMIT));
        }
    });
    let registry = Registry::start(&address);
    registry.register("a", &record_with("first"));
    registry.register("a", &record_with("second"));
    FAIL_COMMIT.store(true, SeqCst);
    registry.run("DELETE /subjects/a/versions/latest => 2\nGET /subjects/a/versions => [1]");
    assert!(!FAIL_COMMIT.load(SeqCst));
}

#[test]
fn a_confluent_topic_loads_and_survives_hard_deletes_and_compaction() {
    let node = broker();
    let sandbox = Sandbox::new();
    sandbox
        .run(&format!("topic create _schemas -p 1 -c cleanup.policy=compact -b {}", node.address()))
        .assert_success();
    sandbox.produce(
        &format!("_schemas -K \t -Z -b {}", node.address()),
        include_str!("confluent.tsv"),
    );
    let registry = Registry::start(node.address());
    let unchanged = r#"
        GET /subjects/soft/versions => [2]
        GET /schemas/ids/7/schema => "bytes"
        GET /schemas/ids/4 => error 40403
        GET /subjects/revived/versions/1 => {"id":6}
        POST /subjects/spelled {"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"a\":1,\"b\":2}"} => {"id":2}
        POST /subjects/spelled {"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"b\":2,\"a\":1}"} => {"id":3}
        GET /subjects/target/versions/1/referencedby => [10]
        GET /schemas/guids/00010203-0405-0607-0809-0a0b0c0d0e0f => {"id":9}
        GET /schemas/guids/11111111-2222-3333-4444-555555555555 => {"id":11,"schemaType":"PROTOBUF"}
        GET /schemas/ids/12 => {"metadata":{"properties":{"owner":"x"}},"ruleSet":{"domainRules":[{"type":"CEL"}]}}
        GET /schemas/ids/13/schema => {"type":"unknown"}
        GET /contexts/.eu/schemas/ids/1/schema => "double"
        GET /config => {"compatibilityLevel":"FULL"}
        GET /config/soft => {"compatibilityLevel":"NONE"}
        GET /mode/json => {"mode":"READONLY"}"#;
    registry.run(unchanged);
    registry.run(
        r#"GET /subjects => [":.eu:a","forward","json","old","proto","revived","soft","spelled","target","unparsable"]
        POST /subjects/copy/versions {"schema":{"name":"G","namespace":"","size":1,"type":"fixed"}} => {"id":9}
        DELETE /subjects/old => [1]
        DELETE /subjects/old?permanent=true => [1]
        POST /subjects/highest/versions {"schema":["int"]} => {"id":15}
        DELETE /subjects/highest => [1]
        DELETE /subjects/highest?permanent=true => [1]"#,
    );
    let before = registry.get(EVERYTHING);
    drop(registry);
    compact_away(node.address(), "highest");
    let registry = Registry::start(node.address());
    assert_eq!(registry.get(EVERYTHING), before);
    registry.run(unchanged);
    let guid = registry.register("new", &json!("boolean"))["guid"].take();
    let records = sandbox
        .run(&format!("consume _schemas -e -f %k|%s\\n -b {}", node.address()))
        .assert_success()
        .stdout;
    let (key, value) = records.lines().last().unwrap().split_once('|').unwrap();
    assert_eq!(key, r#"{"keytype":"SCHEMA","subject":"new","version":1,"magic":1}"#);
    let expected = json!({ "subject": "new", "version": 1, "id": 16, "guid": guid, "schema": "\"boolean\"", "deleted": false });
    assert_eq!(value.parse::<Value>().unwrap(), expected);
}

#[test]
fn schemas_stay_readable_without_the_topic_or_the_brokers() {
    let mut node = broker();
    let sandbox = Sandbox::new();
    let registry = Registry::start(node.address());
    let first = registry.register("a", &record_with("first"));
    sandbox.run(&format!("topic delete _schemas -y -b {}", node.address())).assert_success();
    sandbox.run(&format!("topic create _schemas -b {}", node.address())).assert_success();
    assert_eq!(registry.register("a", &record_with("second"))["error_code"], 50001);
    until("the diagnosis", TEST_TIMEOUT, || {
        registry.get("/schemas/ids/2")["message"].as_str()?.contains("recreated").then_some(())
    });
    assert_eq!(registry.register("a", &record_with("first"))["error_code"], 50001);
    node.kill();
    assert_eq!(registry.get(EVERYTHING), json!([first]));
}

#[test]
fn unsuitable_topics_are_rejected() {
    let node = broker();
    let sandbox = Sandbox::new();
    for (topic, flags, reason) in [
        ("wide", "-p 2 -c cleanup.policy=compact", "one partition"),
        ("expiring", "-p 1", "cleanup.policy=compact"),
    ] {
        sandbox
            .run(&format!("topic create {topic} {flags} -b {}", node.address()))
            .assert_success();
        sandbox
            .run(&format!(
                "schema serve --listen 127.0.0.1:0 --topic {topic} -b {}",
                node.address()
            ))
            .assert_failure(1, &[reason]);
    }
}
