//! Snapshots and resets of local clusters, and compaction and retention on request.

use std::fs;
use std::process::Command;

use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::internal::protocol::api::k12_heartbeat::HeartbeatRequest;
use klog::internal::protocol::api::k14_sync_group::SyncGroupRequest;
use klog::internal::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use klog::internal::protocol::api::k23_offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, RequestPartition, RequestTopic,
};
use klog::internal::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, ProducerStamp};

use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox, up_from};
use crate::support::txn::{TOPIC, add_partition, end, init, produce};
use crate::support::{Node, TEST_TIMEOUT, until};

/// Small internal topics keep the many restarts quick.
const SETTINGS: &str = "settings: {offsets.topic.num.partitions: 2, \
     transaction.state.log.num.partitions: 2, group.initial.rebalance.delay.ms: 0}";

fn start(nodes: usize, yaml: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("cluster.yaml"), format!("{SETTINGS}\n{yaml}")).unwrap();
    sandbox
        .cluster(&format!(
            "up -d -n {nodes} --port auto -f {}",
            sandbox.path("cluster.yaml").display()
        ))
        .assert_success();
    sandbox
}

fn stdout(sandbox: &Sandbox, words: &str) -> String {
    sandbox.run(words).assert_success().stdout
}

fn connect(sandbox: &Sandbox) -> RawConnection {
    RawConnection::connect(
        sandbox.cluster("list --json").json()["clusters"][0]["brokers"].as_str().unwrap(),
    )
    .unwrap()
}

#[test]
fn restore_brings_back_records_offsets_and_configs_and_clears_faults() {
    let sandbox = start(3, "topics: {orders: {partitions: 1, replicas: 3}}");
    sandbox.produce("orders", "a\nb\n");
    stdout(&sandbox, "group reset billing -t orders --to 1 -y");
    let brokers = sandbox.cluster("list --json").json();
    sandbox.cluster("snapshot save first").assert_success();
    sandbox.cluster("snapshot save first").assert_failure(1, &["replace snapshot 'first'"]);
    sandbox.produce("orders", "c\n");
    stdout(&sandbox, "group reset billing -t orders --to 3 -y");
    stdout(&sandbox, "topic config set orders retention.ms=9876543210123");
    stdout(&sandbox, "topic create later");
    sandbox.cluster("kill 3").assert_success();
    sandbox.cluster("snapshot save second").assert_success();
    sandbox.cluster("pause 2").assert_success();
    sandbox.cluster("isolate 1").assert_success();
    let notes = sandbox.clusters().join("dev/node-1/notes.txt");
    fs::write(&notes, "kept").unwrap();

    let describe = || {
        let committed = sandbox.run("group describe billing --json").json()["groups"][0]["partitions"][0]["committed"].clone();
        let has_config = stdout(&sandbox, "topic config get orders").contains("9876543210123");
        (
            stdout(&sandbox, "consume orders -e"),
            committed.as_i64(),
            has_config,
            stdout(&sandbox, "topic list").contains("later"),
        )
    };
    sandbox.cluster("snapshot restore first").assert_failure(1, &["replace all data"]);
    sandbox.cluster("snapshot restore first -y").assert_success();
    assert_eq!(describe(), ("a\nb\n".to_owned(), Some(1), false, false));
    assert_eq!(sandbox.cluster("list --json").json(), brokers);
    assert_eq!(sandbox.status()["nodes"][0]["cut_from"], serde_json::json!([]));
    assert_eq!(fs::read_to_string(&notes).unwrap(), "kept");
    sandbox.cluster("snapshot restore second -y").assert_success();
    assert_eq!(describe(), ("a\nb\nc\n".to_owned(), Some(3), true, true));

    sandbox.cluster("snapshot restore third -y").assert_failure(1, &["has no snapshot 'third'"]);
    sandbox.cluster("snapshot save ../x").assert_failure(2, &["letters, digits"]);
    sandbox.cluster("snapshot delete second -y").assert_success();
    let listed = sandbox.cluster("snapshot list --json").json();
    assert_eq!(
        (listed["snapshots"].as_array().unwrap().len(), &listed["snapshots"][0]["snapshot"]),
        (1, &"first".into())
    );
    fs::remove_file(notes).unwrap();
    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert!(!sandbox.clusters().join("dev").exists());
}

#[test]
fn reset_and_restore_work_with_tls_sasl_and_services() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("seed.txt"), "seed\n").unwrap();
    fs::write(sandbox.path("a.avsc"), r#""string""#).unwrap();
    let yaml = "tls: true\nsasl: PLAIN\nwith: [registry, console]\n\
         users: [{name: app, password: secret}]\n\
         acls: [{user: app, allow: read, topic: orders}]\n\
         schemas: [{subject: seeded, file: a.avsc}]\n\
         seeds: [{topic: orders, file: seed.txt}]";
    up_from(&sandbox, yaml).assert_success();
    let describe = || {
        ["consume orders -e", "schema list", "user list", "acl list"]
            .map(|words| stdout(&sandbox, words))
    };
    let urls = || {
        Vec::from_iter(
            sandbox.status()["services"]
                .as_array()
                .unwrap()
                .iter()
                .map(|service| service["url"].clone()),
        )
    };
    let seeded = describe();
    let first_urls = urls();
    sandbox.produce("orders", "more\n");
    stdout(&sandbox, &format!("schema register added {}", sandbox.path("a.avsc").display()));
    stdout(&sandbox, "user delete app -y");
    stdout(&sandbox, "acl add --user other --topic orders write");
    let changed = describe();
    assert!(seeded.iter().zip(&changed).all(|(before, after)| before != after));
    sandbox.cluster("snapshot save changed").assert_success();

    sandbox.cluster("reset -y").assert_success();
    assert_eq!((describe(), urls()), (seeded, first_urls));
    stdout(&sandbox, "consume orders -e -X sasl.username=app -X sasl.password=secret");
    sandbox.cluster("snapshot restore changed -y").assert_success();
    assert_eq!(describe(), changed);

    fs::write(sandbox.path("a.avsc"), "not a schema").unwrap();
    sandbox.cluster("reset -y").assert_failure(1, &["cannot register subject 'seeded'"]);
    fs::remove_file(sandbox.path("cluster.yaml")).unwrap();
    sandbox.cluster("reset -y").assert_failure(1, &["cluster.yaml", "is gone"]);
    assert_eq!(describe(), changed, "a failed reset changes nothing");
}

#[test]
fn a_temporary_cluster_survives_a_reset_and_a_restore() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("cluster.yaml"), "topics: {orders: {partitions: 1}}").unwrap();
    let script = "set -e; cd /; echo a | klog produce orders; klog cluster snapshot save s; klog \
         cluster reset -y; echo b | klog produce orders; klog consume orders -e; klog cluster \
         snapshot restore s -y; klog consume orders -e; klog topic expire orders > /dev/null; \
         echo $KLOG_CLUSTER";
    let mut run = sandbox.command(&[
        "cluster",
        "run",
        "-n",
        "1",
        "-f",
        "cluster.yaml",
        "--",
        "sh",
        "-c",
        script,
    ]);
    let output = CommandOutput::from_output(&run.current_dir(sandbox.dir.path()).output().unwrap())
        .assert_success();
    let [b, a, home] = output.stdout.lines().collect::<Vec<_>>()[..] else { panic!("{output:?}") };
    assert_eq!((b, a, fs::exists(home).unwrap()), ("b", "a", false));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_interrupted_restore_leaves_the_old_state_or_the_new_one() {
    let sandbox = start(2, "topics: {orders: {partitions: 1, replicas: 2}}");
    let library = sandbox.path("kill.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/local/kill_at_rename.c");
    assert!(
        Command::new("cc")
            .args(["-shared", "-fPIC", source, "-ldl", "-o"])
            .arg(&library)
            .status()
            .unwrap()
            .success()
    );
    sandbox.produce("orders", "saved\n");
    sandbox.cluster("snapshot save s").assert_success();
    // The first rename commits the restore. Each node then takes two.
    for rename in 1..=6 {
        sandbox.produce("orders", "later\n");
        let before = stdout(&sandbox, "consume orders -e");
        let mut restore = sandbox.command(&["cluster", "snapshot", "restore", "s", "-y"]);
        let status = restore
            .env("LD_PRELOAD", &library)
            .env("KILL_AT_RENAME", rename.to_string())
            .output()
            .unwrap()
            .status;
        assert_eq!(status.code(), (rename == 6).then_some(0), "rename {rename}");
        sandbox.cluster("up -d").assert_success();
        let expected = if rename == 1 { before.as_str() } else { "saved\n" };
        assert_eq!(stdout(&sandbox, "consume orders -e"), expected, "rename {rename}");
        for node in ["node-1", "node-2"] {
            let log = fs::read(
                sandbox.clusters().join("dev").join(node).join("orders-0/00000000000000000000.log"),
            )
            .unwrap();
            assert_eq!(
                log.windows(5).any(|bytes| bytes == b"later"),
                rename == 1,
                "rename {rename}, {node}"
            );
        }
        let mut entries = fs::read_dir(sandbox.clusters().join("dev")).unwrap();
        assert!(
            !entries.any(|entry| entry
                .unwrap()
                .file_name()
                .to_string_lossy()
                .starts_with(".klog-"))
        );
    }
}

#[test]
fn what_an_open_client_remembers_never_goes_back() {
    let sandbox = start(1, "");
    stdout(&sandbox, "topic create t");
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let new_id = || {
        until("a producer id", TEST_TIMEOUT, || {
            Some(connect(&sandbox).call(4, &request).producer_id).filter(|id| *id >= 0)
        })
    };
    let send = |id, base_sequence| {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.set_producer(ProducerStamp { id, epoch: 0, base_sequence });
        batch.append(0, None, Some(b"v"), &[]).unwrap();
        let request = Produce::to("t").batch(0, batch.finish()).build();
        let response = connect(&sandbox).call(9, &request);
        let partition = &response.responses[0].partition_responses[0];
        (ErrorCode::from(partition.error_code), partition.base_offset)
    };
    let identity = || {
        let metadata =
            connect(&sandbox).call(12, &MetadataRequest { topics: None, ..Default::default() });
        (
            (metadata.cluster_id.clone(), metadata.topics[0].topic_id),
            metadata.topics[0].partitions[0].leader_epoch,
        )
    };
    let end_of = |leader_epoch| {
        let topics = vec![RequestTopic {
            topic: "t".into(),
            partitions: vec![RequestPartition { leader_epoch, ..Default::default() }],
        }];
        connect(&sandbox)
            .call(4, &OffsetForLeaderEpochRequest { topics, ..Default::default() })
            .topics[0]
            .partitions[0]
            .end_offset
    };
    let producer = new_id();
    assert_eq!(send(producer, 0), (ErrorCode::None, 0));
    sandbox.cluster("snapshot save s").assert_success();
    assert_eq!([1, 2].map(|sequence| send(producer, sequence).1), [1, 2]);
    sandbox.cluster("restart").assert_success();
    let (mut last_id, (ids, mut last_epoch), mut sequence) = (new_id(), identity(), 3);
    for (command, kept) in [
        ("snapshot restore s -y", 1),
        ("snapshot restore s -y", 1),
        ("reset -y", 0),
        ("snapshot restore s -y", 1),
    ] {
        sandbox.cluster(command).assert_success();
        if kept == 0 {
            stdout(&sandbox, "topic create t");
        }
        let (id, (new_ids, epoch)) = (new_id(), identity());
        assert!(
            id > last_id && epoch > last_epoch && new_ids == ids,
            "{command}: {id} {epoch} {new_ids:?}"
        );
        assert_eq!(
            send(producer, sequence),
            (ErrorCode::None, kept),
            "{command}: the producer continues"
        );
        assert_eq!(
            end_of(last_epoch),
            kept,
            "{command}: a consumer finds where the new records start"
        );
        last_id = id;
        last_epoch = epoch;
        sequence += 1;
    }
    sandbox.cluster("restart").assert_success();
    assert_eq!(send(producer, sequence - 1), (ErrorCode::None, 1), "a retry is still recognized");
    stdout(&sandbox, "topic delete t -y");
    stdout(&sandbox, "topic create t");
    assert_ne!(identity().0, ids, "a deleted topic's id is not reused");
}

#[test]
fn a_restore_ends_transactions_and_group_memberships() {
    let sandbox = start(1, &format!("topics: {{{TOPIC}: {{partitions: 1}}}}"));
    // These create the internal topics.
    sandbox.produce(&format!("{TOPIC} --txn first"), "first\n");
    stdout(&sandbox, &format!("group reset g -t {TOPIC} --to 0 -y"));
    let mut conn = connect(&sandbox);
    let protocols = vec![RequestProtocol { name: "range".into(), ..Default::default() }];
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 60_000,
        protocol_type: "test".into(),
        protocols,
        ..Default::default()
    };
    let joined = conn.call(0, &join);
    let member_id = joined.member_id;
    let generation_id = joined.generation_id;
    let sync = SyncGroupRequest {
        group_id: "g".into(),
        member_id: member_id.clone(),
        generation_id,
        ..Default::default()
    };
    assert_eq!(conn.call(0, &sync).error_code, 0);
    let heartbeat =
        HeartbeatRequest { group_id: "g".into(), member_id, generation_id, ..Default::default() };

    let producer = init(&mut conn);
    add_partition(&mut conn, &producer);
    assert_eq!(produce(&mut conn, 9, &producer, 0), ErrorCode::None);
    sandbox.cluster("snapshot save open").assert_success();
    assert_eq!(end(&mut conn, &producer, true), ErrorCode::None);
    stdout(&sandbox, &format!("topic wait {TOPIC} --records 2"));
    sandbox.cluster("snapshot save committed").assert_success();
    assert_eq!(conn.call(0, &heartbeat).error_code, 0, "saving disturbs no client");

    for (snapshot, records) in [("committed", "first\ndone\n"), ("open", "first\n")] {
        sandbox.cluster(&format!("snapshot restore {snapshot} -y")).assert_success();
        let mut conn = connect(&sandbox);
        // The producer may be in a later transaction, whose records are gone.
        let rejected = end(&mut conn, &producer, true);
        assert!(
            [ErrorCode::InvalidProducerIdMapping, ErrorCode::ProducerFenced].contains(&rejected),
            "{snapshot}: {rejected:?}"
        );
        assert!(init(&mut conn).id > producer.id, "{snapshot}");
        sandbox.produce(TOPIC, "last\n");
        assert_eq!(stdout(&sandbox, &format!("consume {TOPIC} -e")), format!("{records}last\n"));
        stdout(&sandbox, "group wait g --members 0 --timeout 10s");
        assert_eq!(
            ErrorCode::from(conn.call(0, &heartbeat).error_code),
            ErrorCode::UnknownMemberId
        );
        let of_removed_group = ConsumerGroupHeartbeatRequest {
            group_id: "later".into(),
            member_id: "m".into(),
            member_epoch: 3,
            ..Default::default()
        };
        let code = until("the coordinator has loaded", TEST_TIMEOUT, || {
            Some(ErrorCode::from(conn.call(1, &of_removed_group).error_code))
                .filter(|code| *code != ErrorCode::CoordinatorLoadInProgress)
        });
        assert_eq!(code, ErrorCode::UnknownMemberId);
    }
}

/// Returns whether each node's replica of partition 0 has this text in a segment.
fn stored(sandbox: &Sandbox, topic: &str, text: &str) -> [bool; 3] {
    [1, 2, 3].map(|id| {
        let files = fs::read_dir(sandbox.clusters().join(format!("dev/node-{id}/{topic}-0")))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let mut segments =
            files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
        segments.any(|path| String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text))
    })
}

#[test]
fn compact_succeeds_while_a_producer_writes_tombstones() {
    let configs = "{cleanup.policy: compact, delete.retention.ms: 0}";
    let sandbox = start(3, &format!("topics: {{prices: {{replicas: 3, configs: {configs}}}}}"));
    let brokers = sandbox.brokers();
    let mut connections: Vec<_> =
        brokers.split(',').map(|address| RawConnection::connect(address).unwrap()).collect();
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, Some(b"tea"), None, &[]).unwrap();
    let tombstone = Produce::to("prices").acks(1).batch(0, batch.finish()).build();

    std::thread::scope(|scope| {
        let compactions = scope.spawn(|| {
            for _ in 0..8 {
                sandbox.produce("prices -K = -Z", "milk=1\nmilk=\n");
                stdout(&sandbox, "topic compact prices");
                let keys = stdout(&sandbox, "consume prices -e -f %k,");
                assert!(!keys.contains("milk"), "the earlier tombstone is removed");
            }
        });
        while !compactions.is_finished() {
            // Only the leader accepts it.
            for connection in &mut connections {
                connection.call(9, &tombstone);
            }
        }
    });
}

#[test]
fn compact_and_expire_finish_on_every_replica() {
    let compacted =
        "{cleanup.policy: compact, min.cleanable.dirty.ratio: 1, min.compaction.lag.ms: 3600000}";
    let sandbox = start(
        3,
        &format!(
            "topics: {{prices: {{replicas: 3, configs: {compacted}}}, events: {{replicas: 3}}}}"
        ),
    );
    sandbox.produce("prices -K = -Z", "tea=outdated\nmilk=1\ntea=2\nmilk=\n");
    let keys = || stdout(&sandbox, "consume prices -e -f %k,");
    assert!(
        sandbox
            .run("topic compact prices")
            .assert_success()
            .stderr
            .contains("min.compaction.lag.ms")
    );
    assert_eq!(keys(), "tea,milk,tea,milk,");
    stdout(&sandbox, "topic config set prices min.compaction.lag.ms=0 delete.retention.ms=0 -y");
    assert_eq!(
        sandbox.run("topic compact prices --json").assert_success().json()["replicas"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
    assert_eq!(
        [stored(&sandbox, "prices", "outdated"), stored(&sandbox, "prices", "milk")],
        [[false; 3]; 2]
    );
    assert_eq!(keys(), "tea,");
    stdout(&sandbox, "topic config set prices delete.retention.ms=3600000");
    sandbox.produce("prices -K = -Z", "tea=\n");
    stdout(&sandbox, "topic compact prices");
    assert_eq!(
        stdout(&sandbox, "consume prices -e -f %k@%o"),
        "tea@4",
        "the tombstone has not expired"
    );

    stdout(&sandbox, "topic config set events retention.ms=-1");
    sandbox.produce("events --timestamp 2020-01-01T00:00:00Z", "ancient\n");
    stdout(&sandbox, "topic expire events");
    sandbox.produce("events", "recent\n");
    assert_eq!(stored(&sandbox, "events", "ancient"), [true; 3]);
    stdout(&sandbox, "topic config set events retention.ms=3600000 -y");
    stdout(&sandbox, "topic expire events");
    assert_eq!(
        (stored(&sandbox, "events", "ancient"), stdout(&sandbox, "consume events -e")),
        ([false; 3], "recent\n".to_owned())
    );

    sandbox.run("topic compact events").assert_failure(1, &["cleanup.policy is 'delete'"]);
    sandbox.run("topic expire prices").assert_failure(1, &["cleanup.policy is 'compact'"]);
    sandbox.run("topic compact missing").assert_failure(1, &["missing"]);
    let node = Node::start();
    sandbox
        .run(&format!("-b {} topic compact prices", node.address()))
        .assert_failure(1, &["only on a running local cluster"]);
    sandbox.cluster("kill 3").assert_success();
    for command in ["topic compact prices", "topic expire events"] {
        sandbox.run(command).assert_failure(1, &["replica is down", "node 3 is killed"]);
    }
}
