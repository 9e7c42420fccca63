//! Failover in a three-node cluster of real processes: crashes, pauses, network partitions, full
//! disks and power failures.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use klog::internal::protocol::api::k03_metadata::{MetadataRequest, RequestTopic as AskedTopic};
use klog::internal::protocol::api::k43_elect_leaders::{
    ElectLeadersRequest, RequestTopicPartition,
};
use klog::internal::protocol::error::ErrorCode;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::local_cluster::{LocalCluster, isr_is, produce};
use crate::support::sandbox::Sandbox;
use crate::support::{LONG_SESSION, STABLE_CONTROLLER, TEST_TIMEOUT, until};

/// Node 1 is the only replica with the last record, and is killed. Another replica may lead only
/// through `unclean.leader.election.enable` or an explicit unclean election.
#[test]
fn unclean_election_happens_only_if_configured_or_requested() {
    let cluster = LocalCluster::start(&[]);
    cluster.create("allowed", &[1, 2], &[("unclean.leader.election.enable", "true")]);
    cluster.create("asked", &[1, 2], &[]);
    for topic in ["allowed", "asked"] {
        assert_eq!(cluster.produce(1, topic, -1, b"kept"), ErrorCode::None);
    }
    cluster.sandbox.cluster("kill 2").assert_success();
    for topic in ["allowed", "asked"] {
        cluster.wait_for_partition(1, topic, "the dead node is out of the ISR", isr_is(&[1]));
        assert_eq!(cluster.produce(1, topic, -1, b"lost"), ErrorCode::None);
    }
    cluster.sandbox.cluster("kill 1").assert_success();
    cluster.sandbox.cluster("start 2");
    cluster.wait_for_partition(2, "allowed", "node 2 leads by itself", |partition| {
        partition.leader_id == 2
    });
    cluster.wait_for_partition(2, "asked", "nobody leads", |partition| {
        partition.leader_id == -1 && partition.isr_nodes == [1]
    });
    assert_eq!(cluster.produce(2, "asked", -1, b"no"), ErrorCode::NotLeaderOrFollower);

    let elect = |election_type: i8| {
        let topic = RequestTopicPartition { topic: "asked".into(), partitions: vec![0] };
        let request = ElectLeadersRequest {
            election_type,
            topic_partitions: Some(vec![topic]),
            ..ElectLeadersRequest::default()
        };
        let response = cluster.raw(2).call(2, &request);
        ErrorCode::from(response.replica_election_results[0].partition_result[0].error_code)
    };
    assert_eq!(
        elect(9),
        ErrorCode::InvalidRequest,
        "a top-level error is repeated for each partition, as version 0 requires"
    );
    assert_eq!(elect(0), ErrorCode::PreferredLeaderNotAvailable);
    cluster.wait_for_partition(2, "asked", "nobody leads", |partition| partition.leader_id == -1);
    assert_eq!(elect(1), ErrorCode::None);
    cluster.wait_for_partition(2, "asked", "node 2 leads", |partition| partition.leader_id == 2);
    assert_eq!(elect(1), ErrorCode::ElectionNotNeeded);

    // Node 1 truncates its extra record when it returns, so both replicas agree.
    cluster.sandbox.cluster("start 1").assert_success();
    for topic in ["allowed", "asked"] {
        assert_eq!(cluster.produce(2, topic, -1, b"new"), ErrorCode::None);
        cluster.wait_for_partition(2, topic, "both are in sync", isr_is(&[1, 2]));
        assert_eq!(cluster.values(2, topic), ["kept", "new"]);
        until("node 1 shows the same", TEST_TIMEOUT, || {
            (cluster.values(1, topic) == ["kept", "new"]).then_some(())
        });
    }
}

#[test]
fn preferred_leader_regains_leadership_automatically() {
    let cluster = LocalCluster::start(&["leader.imbalance.check.interval.seconds=1"]);
    cluster.create("t", &[1, 2, 3], &[]);
    cluster.sandbox.cluster("kill 1").assert_success();
    cluster.wait_for_partition(2, "t", "another one leads", |partition| partition.leader_id == 2);
    cluster.sandbox.cluster("start 1").assert_success();
    let partition = cluster
        .wait_for_partition(2, "t", "node 1 leads again", |partition| partition.leader_id == 1);
    assert!(isr_is(&[1, 2, 3])(&partition), "it was in sync first: {partition:?}");
}

/// After a connection reset, a client refreshes its metadata once. The response must name the new
/// leader and still list the dead node, because librdkafka otherwise backs off for a second.
#[test]
fn first_metadata_after_a_leader_crash_names_the_new_leader() {
    let cluster = LocalCluster::start(&[]);
    cluster.create("t", &[1, 2, 3], &[]);
    let topic = AskedTopic { name: Some("t".into()), ..AskedTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    for id in [1, 2, 3] {
        cluster.wait_for_partition(id, "t", "node 1 leads", |partition| partition.leader_id == 1);
    }
    let mut leader = cluster.raw(1);
    let others = [cluster.raw(2), cluster.raw(3)];
    kill(
        Pid::from_raw(cluster.node_status(1, "pid").as_i64().unwrap().try_into().unwrap()),
        Signal::SIGKILL,
    )
    .unwrap();
    let killed_at = Instant::now();
    assert_eq!(leader.read_frame().unwrap(), None);
    for mut node in others {
        let response = node.call(9, &request);
        assert_eq!(
            response.brokers.iter().map(|broker| broker.node_id).collect::<BTreeSet<_>>(),
            BTreeSet::from([1, 2, 3])
        );
        // A broker holds the response for the election, but for no more than 400 ms.
        let leader_id = response.topics[0].partitions[0].leader_id;
        assert!(
            [2, 3].contains(&leader_id) || killed_at.elapsed() >= Duration::from_millis(400),
            "leader {leader_id}"
        );
    }
}

/// A node with another node's data directory exits with an error. It can rejoin once the directory
/// is fixed.
#[test]
fn two_nodes_keep_serving_while_the_third_cannot_start() {
    let cluster = LocalCluster::start(&["default.replication.factor=3", "min.insync.replicas=2"]);
    cluster.create("t", &[3, 1, 2], &[]);
    assert_eq!(cluster.produce(3, "t", -1, b"a"), ErrorCode::None);
    cluster.sandbox.cluster("stop 3").assert_success();
    let meta = cluster.data(3).join("meta.properties");
    let own = fs::read_to_string(&meta).unwrap();
    fs::write(&meta, own.replace("node.id=3", "node.id=73")).unwrap();
    cluster
        .sandbox
        .cluster("start 3")
        .assert_failure(1, &["node 3 died during startup", "last log lines", "73"]);
    let leader = cluster
        .wait_for_partition(1, "t", "another one leads", |partition| partition.leader_id != 3)
        .leader_id;
    assert_eq!(cluster.produce(leader, "t", -1, b"b"), ErrorCode::None);
    cluster.wait_for_partition(leader, "t", "the two are in sync", isr_is(&[1, 2]));
    fs::write(&meta, own).unwrap();
    cluster.sandbox.cluster("start 3").assert_success();
    cluster.wait_for_partition(leader, "t", "all are in sync", isr_is(&[1, 2, 3]));
    until("node 3 has both", TEST_TIMEOUT, || (cluster.values(3, "t") == ["a", "b"]).then_some(()));
}

/// Starts three nodes, with small file systems for the logs and the quorum directory of node 2.
/// Returns `None` without mount namespaces.
fn with_small_disks(settings: &[&str]) -> Option<LocalCluster> {
    let mut command = crate::support::in_mount_namespace()?;
    let sandbox = Sandbox::new();
    let data = sandbox.path("data");
    for id in 1..=3 {
        fs::create_dir_all(data.join(format!("node-{id}"))).unwrap();
    }
    let mounts = "mount -t tmpfs -o size=24m none \"$0/node-2\" && mkdir \
         \"$0/node-2/klog-quorum\" && mount -t tmpfs -o size=4m none \"$0/node-2/klog-quorum\" && \
         exec \"$@\"";
    command.args(["sh", "-c", mounts]).arg(&data);
    let up = sandbox.command(&[
        "cluster",
        "up",
        "-d",
        "-n",
        "3",
        "--port",
        "auto",
        "--data",
        data.to_str().unwrap(),
    ]);
    command.arg(up.get_program()).args(up.get_args());
    for setting in [LONG_SESSION].iter().chain(settings) {
        command.args(["--set", setting]);
    }
    command.envs(up.get_envs().filter_map(|(name, value)| Some((name, value?))));
    for (name, _) in up.get_envs().filter(|(_, value)| value.is_none()) {
        command.env_remove(name);
    }
    let output = command.stdin(std::process::Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(LocalCluster::from_sandbox(sandbox))
}

/// Returns a path in node 2's data directory through `/proc`, because its mounts are private.
fn path_in_node_2(cluster: &LocalCluster, pid: i64, name: &str) -> PathBuf {
    let data = cluster.sandbox.path("data").join("node-2").join(name);
    PathBuf::from(format!("/proc/{pid}/root")).join(data.strip_prefix("/").unwrap())
}

fn fill(file: &PathBuf) {
    let mut file = fs::File::create(file).unwrap();
    let block = [b'x'; 4096];
    while std::io::Write::write_all(&mut file, &block).is_ok() {}
}

/// A node must not acknowledge a vote or an entry that it could not persist, so it exits with an
/// error.
#[test]
fn node_exits_if_it_cannot_write_the_metadata_log() {
    let Some(cluster) = with_small_disks(&["min.insync.replicas=2"]) else { return };
    cluster.create("t", &[2, 1, 3], &[]);
    assert_eq!(cluster.produce(2, "t", -1, b"a"), ErrorCode::None);
    let pid = cluster.node_status(2, "pid").as_i64().unwrap();
    fill(&path_in_node_2(&cluster, pid, "klog-quorum/filler"));
    // Every metadata record is replicated to node 2. Large ones soon fill its last page.
    let mut quota_count = 0;
    until("node 2 ends", TEST_TIMEOUT, || {
        quota_count += 1;
        cluster.sandbox.klog(&[
            "quota",
            "set",
            "--client-id",
            &format!("{quota_count:030000}"),
            "producer_byte_rate=1",
        ]);
        (cluster.node_status(2, "state") == "died").then_some(())
    });
    let logs = cluster.sandbox.cluster("logs 2");
    assert!(logs.stdout.contains("No space left"), "the log names the cause: {logs:?}");
    let leader = cluster
        .wait_for_partition(1, "t", "another one leads", |partition| {
            partition.leader_id != 2 && partition.leader_id != -1
        })
        .leader_id;
    assert_eq!(cluster.produce(leader, "t", -1, b"b"), ErrorCode::None);
    assert_eq!(cluster.values(leader, "t"), ["a", "b"]);
    assert!(!cluster.sandbox.nodes().contains(&Pid::from_raw(i32::try_from(pid).unwrap())));
}

/// A node with a full disk gives up leadership and leaves every ISR at once, without waiting for
/// the lag timeout. It keeps running, serves the partitions that only it has, and rejoins when
/// space is freed.
#[test]
fn node_with_a_full_disk_yields_leadership_until_space_is_freed() {
    let Some(cluster) = with_small_disks(&["log.segment.bytes=1048576"]) else { return };
    cluster.create("shared", &[2, 1, 3], &[("min.insync.replicas", "2")]);
    cluster.create("own", &[2], &[]);
    let pid = cluster.node_status(2, "pid").as_i64().unwrap();
    for topic in ["shared", "own"] {
        assert_eq!(cluster.produce(2, topic, -1, b"a"), ErrorCode::None);
    }
    let filler = path_in_node_2(&cluster, pid, "filler");
    fill(&filler);
    let leader = cluster
        .wait_for_partition(1, "shared", "another one leads", |partition| partition.leader_id != 2)
        .leader_id;
    cluster.wait_for_partition(1, "shared", "node 2 is out", isr_is(&[1, 3]));
    let large = vec![b'x'; 300_000];
    assert_eq!(cluster.produce(leader, "shared", -1, &large), ErrorCode::None);
    until("node 2 rejects writes to its own partition", TEST_TIMEOUT, || {
        match cluster.produce(2, "own", -1, &large) {
            ErrorCode::None => None,
            error => {
                assert_eq!(error, ErrorCode::KafkaStorageError);
                Some(())
            }
        }
    });
    assert_eq!(cluster.values(2, "own")[0], "a", "existing records are served");
    fs::remove_file(&filler).unwrap();
    cluster.wait_for_partition(1, "shared", "node 2 is back", isr_is(&[1, 2, 3]));
    until("node 2 writes again", TEST_TIMEOUT, || {
        (cluster.produce(2, "own", -1, b"c") == ErrorCode::None).then_some(())
    });
    assert_eq!(
        (cluster.node_status(2, "state"), cluster.node_status(2, "pid")),
        (Value::from("running"), Value::from(pid))
    );
}

/// Most clients first reconnect to the same broker. A stopped process that still listened would
/// make them hang.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn paused_node_refuses_connections_until_resumed() {
    let cluster = LocalCluster::start(&["broker.session.timeout.ms=1000"]);
    let mut client = cluster.raw(2);
    cluster.sandbox.cluster("pause 2").assert_success();
    assert_eq!(client.read_frame().unwrap(), None, "its connection is closed");
    assert_eq!(
        TcpStream::connect(cluster.address(2)).unwrap_err().kind(),
        ErrorKind::ConnectionRefused
    );
    cluster.sandbox.cluster("resume 2").assert_success();
    until("it listens again", TEST_TIMEOUT, || TcpStream::connect(cluster.address(2)).ok());
    cluster.wait_for_partition(2, "klog-probe", "it answers again", |_| true);
}

/// Two nodes cannot reach each other, but both reach the controller. Each leader removes only its
/// unreachable follower from the ISR.
#[test]
fn network_partition_separates_only_its_two_sides() {
    let cluster = LocalCluster::start(&["replica.lag.time.max.ms=1000", STABLE_CONTROLLER]);
    let controller = cluster.controller();
    let [one, other] = if controller == 1 { [2, 3] } else { [1, 5 - controller] };
    cluster.create("heard", &[controller, one, other], &[]);
    cluster.create("cut", &[one, other, controller], &[]);
    cluster.sandbox.cluster(&format!("partition {one} {other}")).assert_success();
    // The write is acknowledged once the unreachable follower has left the ISR.
    assert_eq!(cluster.produce(one, "cut", -1, b"to the middle"), ErrorCode::None);
    cluster.wait_for_partition(
        one,
        "cut",
        "the unreachable follower leaves the ISR",
        isr_is(&[controller.min(one), controller.max(one)]),
    );
    assert_eq!(cluster.produce(controller, "heard", -1, b"to all"), ErrorCode::None);
    cluster.wait_for_partition(controller, "heard", "all replicas are in sync", isr_is(&[1, 2, 3]));
    cluster.sandbox.cluster("heal").assert_success();
    cluster.wait_for_partition(one, "cut", "all are in sync again", isr_is(&[1, 2, 3]));
}

/// The round trip to the controller is longer than the heartbeat interval.
#[test]
fn isolated_node_rejoins_despite_a_slow_controller() {
    let cluster = LocalCluster::start(&[
        "broker.heartbeat.interval.ms=200",
        "broker.session.timeout.ms=4000",
    ]);
    let controller = cluster.controller();
    let other = if controller == 2 { 3 } else { 2 };
    cluster.sandbox.cluster(&format!("isolate {other}")).assert_success();
    until("clients are refused", TEST_TIMEOUT, || TcpStream::connect(cluster.address(other)).err());
    cluster.sandbox.cluster(&format!("delay {controller} 300")).assert_success();
    cluster.sandbox.cluster(&format!("heal {other}")).assert_success();
    until("clients are accepted again", TEST_TIMEOUT, || {
        TcpStream::connect(cluster.address(other)).ok()
    });
}

/// Node 2's replica fetches, which also report its progress, are delayed.
#[test]
fn acks_all_waits_for_a_slow_follower() {
    const DELAY: Duration = Duration::from_millis(400);
    let cluster = LocalCluster::start(&[]);
    cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    // Connect first, so that only the write is timed.
    let mut leader = cluster.raw(1);
    let mut took = || {
        let started = Instant::now();
        assert_eq!(produce(&mut leader, "t", -1, b"x"), ErrorCode::None);
        started.elapsed()
    };
    until("a write is faster than that", TEST_TIMEOUT, || (took() < DELAY).then_some(()));
    cluster.sandbox.cluster("delay 2 400").assert_success();
    // A fetch that is already in flight is not delayed.
    took();
    assert!(took() >= DELAY);
    cluster.sandbox.cluster("heal 2").assert_success();
    until("a write is as fast as before", TEST_TIMEOUT, || (took() < DELAY).then_some(()));
}

/// This includes internal topics.
#[test]
fn under_replicated_partitions_are_listed() {
    let cluster = LocalCluster::start(&[]);
    cluster.sandbox.klog(&["topic", "create", "t", "-r", "3"]).assert_success();
    cluster.sandbox.klog(&["consume", "t", "-g", "g", "-e"]).assert_success();
    cluster.sandbox.cluster("kill 3").assert_success();
    until("internal topics are shown, too", TEST_TIMEOUT, || {
        let shown = cluster
            .sandbox
            .klog(&["topic", "describe", "--health", "under-replicated", "--no-headers"])
            .assert_success()
            .stdout;
        (shown.contains("__consumer_offsets\t") && shown.contains("\nt\t")).then_some(())
    });
}

/// Its partition gets a leader again as soon as the node resumes.
#[test]
fn paused_node_does_not_prompt_an_unclean_election_hint() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "4"]).assert_success();
    sandbox.cluster("pause 4").assert_success();
    sandbox.cluster("stop 3").assert_success();
    let up = sandbox.cluster_with_timeout("up -d").assert_success();
    assert!(!up.stderr.contains("--unclean"), "{up:?}");
}

/// Kills node 3 and makes its data directory look like a power failure with nothing flushed.
/// Returns that directory.
fn cut_power_of_third(cluster: &LocalCluster) -> PathBuf {
    cluster.sandbox.cluster("kill 3").assert_success();
    let data = cluster.sandbox.clusters().join("dev/node-3");
    fs::remove_file(data.join("klog-boot")).unwrap();
    fs::write(data.join("recovery-point-offset-checkpoint"), "0\n0\n").unwrap();
    data
}

/// Restarts node 3, makes it the leader of `t`, and returns the values that it serves.
fn values_of_third(cluster: &LocalCluster) -> Vec<String> {
    cluster.sandbox.cluster("start 3").assert_success();
    cluster.wait_for_partition(1, "t", "it is in sync", isr_is(&[1, 2, 3]));
    cluster.sandbox.cluster("elect").assert_success();
    cluster.wait_for_partition(3, "t", "it leads", |partition| partition.leader_id == 3);
    until("it knows what is committed", TEST_TIMEOUT, || {
        Some(cluster.values(3, "t")).filter(|values| !values.is_empty())
    })
}

#[test]
fn replica_with_a_hole_after_power_failure_refetches_it() {
    let cluster = LocalCluster::start(&["auto.leader.rebalance.enable=false"]);
    // Each record gets its own segment.
    cluster.create("t", &[3, 1, 2], &[("segment.bytes", "1048576"), ("retention.ms", "-1")]);
    let values = ["a", "b", "c"].map(|letter| letter.repeat(600_000));
    values.iter().for_each(|value| {
        assert_eq!(cluster.produce(3, "t", -1, value.as_bytes()), ErrorCode::None)
    });
    let first = cut_power_of_third(&cluster).join("t-0/00000000000000000000.log");
    fs::write(&first, "").unwrap();
    assert!(values_of_third(&cluster).first() == values.first(), "it lacks the first record");
}

#[test]
fn replica_that_lost_its_topic_id_leaks_no_records_into_a_recreated_topic() {
    let cluster = LocalCluster::start(&["auto.leader.rebalance.enable=false"]);
    cluster.create("t", &[3, 1, 2], &[]);
    assert_eq!(cluster.produce(3, "t", -1, b"old"), ErrorCode::None);
    fs::write(cut_power_of_third(&cluster).join("t-0/partition.metadata"), "").unwrap();
    cluster.wait_for_partition(1, "t", "the failure is detected", isr_is(&[1, 2]));
    cluster.sandbox.klog(&["topic", "delete", "t", "-y"]).assert_success();
    cluster.sandbox.klog(&["topic", "create", "t", "--assign", "3:1:2"]).assert_success();
    cluster.wait_for_partition(1, "t", "another leads", |partition| partition.leader_id == 1);
    assert_eq!(cluster.produce(1, "t", -1, b"new"), ErrorCode::None);
    assert_eq!(values_of_third(&cluster), ["new"]);
}
