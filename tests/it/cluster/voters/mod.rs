//! Clusters of `klog serve` processes whose voters are restored, added, removed and replaced, and
//! whose brokers run out of memory.

mod defaults;
mod elections;
mod founder;
mod replaced;
mod stale_entry;

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;

use crate::support::files::copy;
use crate::support::sandbox::Sandbox;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{TEST_TIMEOUT, until};

/// The configs that [`outgrow_the_log`] needs.
const SNAPSHOTS: [&str; 3] = [
    "metadata.log.max.record.bytes.between.snapshots=1000",
    "authorizer.class.name=StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// Commits more metadata than a leader keeps after a snapshot, so that nodes which are behind
/// get that snapshot.
fn outgrow_the_log(cluster: &ServeCluster) {
    let users: Vec<String> =
        (0..300).map(|number| format!("--user {}{number}", "u".repeat(1000))).collect();
    // A large entry triggers a snapshot before it is applied, so only the second snapshot
    // contains the first entry.
    for operation in ["read", "write"] {
        cluster
            .klog(&format!("acl add {operation} --topic filler {}", users.join(" ")))
            .assert_success();
    }
    cluster.klog("topic create filler -r 1").assert_success();
}

/// Waits until the node exits because of a divergence, and returns the command of step 2 and
/// the directory of step 3.
fn recovery_steps(cluster: &mut ServeCluster, node: i32) -> (String, PathBuf) {
    assert_eq!(cluster.exit_code(node), Some(1));
    let log = cluster.log(node);
    let step = |prefix: &str| {
        log.lines().rev().find_map(|line| line.split_once(prefix)).expect(prefix).1.to_owned()
    };
    step("1. Stop all nodes.");
    step("4. Start all nodes.");
    (
        step("2. In the data directory of every other node, run: "),
        step("3. Copy this directory into each of those data directories: ").into(),
    )
}

/// Follows the printed steps that keep this node's metadata.
fn recover_from(cluster: &mut ServeCluster, node: i32) {
    let (command, directory) = recovery_steps(cluster, node);
    let elect = cluster
        .log(node)
        .lines()
        .rev()
        .find_map(|line| Some(line.split_once("have no leader, run: klog ")?.1.to_owned()))
        .unwrap();
    let others: Vec<i32> = cluster.running.keys().copied().collect();
    cluster.stop(&others);
    for other in &others {
        cluster.run_in(*other, &command);
        copy(&directory, &cluster.data(*other));
    }
    cluster.start(&[others, vec![node]].concat());
    cluster.klog(&elect).assert_success();
}

fn numbers(count: usize) -> String {
    (0..count).map(|number| format!("{number}\n")).collect()
}

/// Node 2 is down while `t` gets 1,000 records. Node 3 is restored from an earlier backup and forms
/// a majority with node 2. The `intact` nodes are down.
fn forget_a_topic(cluster: &mut ServeCluster, intact: &[i32]) {
    cluster.klog("topic create shared --assign 3:2:1").assert_success();
    cluster.back_up(3);
    cluster.await_in_sync("shared", 3);
    cluster.stop(&[2]);
    cluster.produce("shared", "kept\n");
    cluster.klog(&format!("topic create t --assign {}:3", intact[0])).assert_success();
    cluster.produce("t", &numbers(1000));
    cluster.end(&[intact, &[3]].concat(), Signal::SIGKILL);
    cluster.restore(3);
    cluster.start(&[2, 3]);
}

#[tokio::test]
async fn the_printed_steps_recover_a_topic_that_the_majority_has_forgotten() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.klog("topic create alone --assign 2").assert_success();
    forget_a_topic(&mut cluster, &[1]);
    // The majority reuses the leader epochs of `shared` for other records, and takes those of
    // `alone` beyond what node 1 knows.
    cluster.klog("cluster elect --unclean -y").assert_success();
    cluster.produce("shared", "discarded\n");
    for _ in 0..2 {
        cluster.stop(&[2, 3]);
        cluster.start(&[2, 3]);
    }
    cluster.produce("alone", "before\n");
    cluster.spawn(1);
    recover_from(&mut cluster, 1);
    assert_eq!(cluster.consume("t"), numbers(1000));
    cluster.produce("alone", "after\n");
    assert_eq!(cluster.consume("alone"), "before\nafter\n");
    cluster.await_in_sync("shared", 3);
    cluster.stop(&[1, 2, 3]);
    for node in 1..=3 {
        let dump = cluster
            .sandbox
            .run(&format!("log dump -f %s\\n {}", cluster.data(node).join("shared-0").display()));
        assert_eq!(dump.assert_success().stdout, "kept\n", "node {node}");
        assert!(cluster.directories(node, "klog-quorum.").is_empty());
    }
    cluster
        .sandbox
        .run(&format!("log verify {}", cluster.data(2).join("alone-0").display()))
        .assert_success();
    assert_eq!(cluster.directories(2, "shared-0.").len(), 1, "the discarded records are set aside");
}

#[tokio::test]
async fn an_observer_stops_instead_of_installing_a_snapshot_that_lacks_its_topic() {
    let mut cluster = ServeCluster::of_three(&SNAPSHOTS);
    cluster.start(&[4]);
    forget_a_topic(&mut cluster, &[4, 1]);
    outgrow_the_log(&cluster);
    cluster.spawn(4);
    recover_from(&mut cluster, 4);
    assert_eq!(cluster.consume("t"), numbers(1000));
}

#[tokio::test]
async fn a_node_that_gives_up_its_metadata_sets_the_forgotten_topic_aside() {
    let mut cluster = ServeCluster::of_three(&[]);
    forget_a_topic(&mut cluster, &[1]);
    cluster.spawn(1);
    let (command, _) = recovery_steps(&mut cluster, 1);
    // Another start changes nothing.
    cluster.spawn(1);
    recovery_steps(&mut cluster, 1);
    assert_eq!(cluster.directories(1, "t-0"), ["t-0"]);
    cluster.run_in(1, &command);
    cluster.start(&[1]);
    let [stray] = &cluster.directories(1, "t-0")[..] else { panic!("one directory") };
    assert!(stray.ends_with("-stray"), "{stray}");
    let dump = cluster
        .sandbox
        .run(&format!("log dump -f %s\\n {}", cluster.data(1).join(stray).display()));
    assert_eq!(dump.assert_success().stdout, numbers(1000));
}

#[tokio::test]
async fn backups_from_different_times_start_together_and_one_restored_node_catches_up() {
    let mut cluster = ServeCluster::of_three(&[]);
    for node in 1..=3 {
        cluster.klog(&format!("topic create t{node} --assign {node}")).assert_success();
        cluster.produce(&format!("t{node}"), "a\n");
        cluster.back_up(node);
    }
    cluster.klog("topic create later").assert_success();
    cluster.stop(&[1]);
    cluster.restore(1);
    cluster.start(&[1]);
    assert!(cluster.klog("topic list").assert_success().stdout.contains("later"));
    cluster.stop(&[1, 2, 3]);
    (1..=3).for_each(|node| cluster.restore(node));
    cluster.start(&[1, 2, 3]);
    (1..=3).for_each(|node| assert_eq!(cluster.consume(&format!("t{node}")), "a\n"));
}

#[tokio::test]
async fn a_deletion_that_a_node_learns_from_a_snapshot_removes_the_directory() {
    let mut cluster = ServeCluster::of_three(&SNAPSHOTS);
    cluster.klog("topic create gone again -r 3").assert_success();
    cluster.stop(&[3]);
    cluster.klog("topic delete gone again -y").assert_success();
    cluster.klog("topic create again --assign 1").assert_success();
    outgrow_the_log(&cluster);
    cluster.start(&[3]);
    until("both are deleted", TEST_TIMEOUT, || {
        ["gone-", "again-"].iter().all(|name| cluster.directories(3, name).is_empty()).then_some(())
    });
}

#[tokio::test]
async fn three_voters_grow_to_five() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.peers = vec![1, 2, 3, 4, 5];
    // Node 4 must not treat node 5 as a voter only because its own --peers lists it.
    cluster.start(&[4]);
    assert!(
        cluster.log(4).contains("the voters are 1,2,3:")
            && cluster.log(4).contains("'klog cluster quorum add 5'")
    );
    cluster.start(&[5]);
    assert!(!cluster.log(1).contains("--peers"));
    assert!(
        cluster
            .klog("cluster quorum add 4")
            .assert_success()
            .stderr
            .contains("4 voters survive no more failures than 3")
    );
    assert_eq!(
        cluster.klog("cluster quorum add 5 --json").assert_success().json()["voters"],
        serde_json::json!([1, 2, 3, 4, 5])
    );
    cluster.end(&[1, 2], Signal::SIGKILL);
    cluster.klog("topic create t -r 3").assert_success();
}

#[tokio::test]
async fn a_change_that_would_lose_the_majority_is_rejected() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.start(&[4]);
    cluster.klog("cluster quorum add 2").assert_failure(1, &["Node 2 is already a voter"]);
    cluster.klog("cluster quorum add 9").assert_failure(1, &["Node 9 has not joined the cluster"]);
    cluster
        .klog("cluster quorum remove 4")
        .assert_failure(1, &["Node 4 is not a voter. The voters are 1,2,3"]);
    cluster.end(&[3, 4], Signal::SIGKILL);
    cluster.klog("cluster quorum add 4").assert_failure(1, &["Node 4 is offline"]);
    cluster
        .klog("cluster quorum remove 2")
        .assert_failure(1, &["would lose its majority", "1,3, with 3 offline"]);
    assert_eq!(cluster.members("voters"), [1, 2, 3]);
    cluster.klog("cluster quorum remove 3").assert_success();
    cluster.klog("cluster quorum remove 2").assert_success();
    cluster.klog("cluster quorum remove 1").assert_failure(1, &["Node 1 is the only voter"]);
}

#[tokio::test]
async fn a_removed_controller_stays_an_observer_after_a_restart() {
    let mut cluster = ServeCluster::of_three(&SNAPSHOTS);
    cluster.start(&[4]);
    let removed = cluster.controller();
    cluster.klog(&format!("cluster quorum remove {removed}")).assert_success();
    outgrow_the_log(&cluster);
    cluster.stop(&[1, 2, 3, 4]);
    cluster.start(&[1, 2, 3, 4]);
    // The controller reviews the members after each change of the metadata.
    (0..3).for_each(|number| _ = cluster.klog(&format!("topic create t{number}")).assert_success());
    assert_eq!(cluster.members("observers"), [i64::from(removed), 4]);
}

/// The steps of "Replace a machine" in docs/quorum.md.
#[tokio::test]
async fn a_failed_machine_is_replaced_under_a_new_id() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.klog("topic create t -r 3").assert_success();
    cluster.produce("t", &numbers(1000));
    cluster.klog("consume t -g g -e").assert_success();
    cluster.end(&[3], Signal::SIGKILL);
    cluster.peers = vec![1, 2, 4];
    cluster.start(&[4]);
    cluster.klog("cluster quorum remove 3").assert_success();
    cluster.klog("cluster quorum add 4").assert_success();
    cluster.klog("cluster unregister 3 -y").assert_failure(1, &["still has replicas of 2 topics"]);
    cluster.klog("topic replicas --regex .* --on 1,2,4 -y").assert_success();
    cluster.klog("cluster unregister 3 -y").assert_success();
    until("node 3 is no member", TEST_TIMEOUT, || {
        cluster.members("observers").is_empty().then_some(())
    });
    for node in [1, 2] {
        cluster.stop(&[node]);
        cluster.start(&[node]);
        assert!(!cluster.log(node).contains("--peers"));
    }
    ["t", "__consumer_offsets"].iter().for_each(|topic| cluster.await_in_sync(topic, 3));
    cluster.end(&[1], Signal::SIGKILL);
    cluster.produce("t", "more\n");
    assert_eq!(cluster.consume("t"), numbers(1000) + "more\n");
    assert_eq!(cluster.klog("consume t -g g -e").assert_success().stdout, "more\n");
}

#[tokio::test]
async fn the_internal_topics_grow_with_the_cluster() {
    let mut cluster = ServeCluster::new(&[1], &[]);
    cluster.start(&[1]);
    cluster.produce("t --txn x", "a\n");
    cluster.klog("consume t -g g -e").assert_success();
    cluster.start(&[2, 3, 4]);
    ["__consumer_offsets", "__transaction_state"]
        .iter()
        .for_each(|topic| cluster.await_in_sync(topic, 3));
    let config = cluster
        .klog("topic config get __transaction_state min.insync.replicas --no-headers")
        .assert_success()
        .stdout;
    assert!(config.split_whitespace().any(|word| word == "2"), "{config}");
    cluster.await_in_sync("t", 1);
}

#[tokio::test]
async fn a_node_that_starts_alone_expires_nothing_until_another_confirms_its_clock() {
    let mut cluster = ServeCluster::new(
        &[1],
        &["log.retention.check.interval.ms=20", "log.initial.task.delay.ms=0"],
    );
    cluster.start(&[1]);
    cluster.start(&[2]);
    cluster.stop(&[2]);
    cluster.stop(&[1]);
    cluster.start(&[1]);
    cluster.klog("topic create brief --assign 1 -c retention.ms=1").assert_success();
    cluster.produce("brief", "a\n");
    cluster.await_log(1, "no majority of the nodes' clocks");
    assert_eq!(cluster.consume("brief"), "a\n");
    cluster.start(&[2]);
    until("retention resumes", TEST_TIMEOUT, || cluster.consume("brief").is_empty().then_some(()));
}

#[test]
fn a_local_cluster_remembers_its_voters() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.cluster("add").assert_success();
    sandbox.cluster("quorum add 4").assert_success();
    sandbox.cluster("quorum remove 1").assert_success();
    sandbox.cluster("restart").assert_success();
    assert!(!sandbox.cluster("logs").assert_success().stdout.contains("--peers lists"));
    assert_eq!(sandbox.cluster("quorum --json").assert_success().json()["observers"][0]["id"], 1);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn replicas_that_do_not_fit_in_memory_are_rejected() {
    let mut cluster =
        ServeCluster::new(&[1], &["num.partitions=9000", "default.replication.factor=2"]);
    cluster.memory_mib.insert(2, 64);
    cluster.start(&[1]);
    cluster.start(&[2]);
    let rejected = ["Not enough memory on broker 2: its limit is", "partition replicas"];
    let message =
        cluster.klog("topic create many -p 9000 -r 2").assert_failure(1, &rejected).stderr;
    let limit: usize =
        message.split("its limit is ").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    cluster.klog("topic create t -p 1 -r 2").assert_success();
    cluster
        .klog(&format!("topic grow t {}", limit + 1))
        .assert_failure(1, &[&format!("its limit is {limit} partition replicas, it has 1,")]);
    cluster
        .klog(&format!("topic create many -p {limit} -r 2 --dry-run"))
        .assert_failure(1, &rejected);
    cluster.klog(&format!("topic create many -p {} -r 2 --dry-run", limit - 1)).assert_success();
    fs::write(cluster.sandbox.path("line"), "a\n").unwrap();
    let produced = cluster.klog(&format!(
        "produce auto -X delivery.timeout.ms=2000 -X default.api.timeout.ms=2000 -l {}",
        cluster.sandbox.path("line").display()
    ));
    assert_eq!(produced.code, 1, "{produced:?}");
    let warning = "cannot create topic auto automatically: Not enough memory";
    until("the controller logs it", TEST_TIMEOUT, || {
        cluster.log(1).contains(warning).then_some(())
    });
}
