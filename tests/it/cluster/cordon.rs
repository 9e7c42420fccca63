//! `cordoned.log.dirs` (KIP-1066) keeps new replicas off a broker.

use std::collections::BTreeSet;

use klog::internal::protocol::api::k34_alter_replica_log_dirs::{
    AlterReplicaLogDirsRequest, RequestDir, RequestTopic,
};
use klog::internal::protocol::api::k35_describe_log_dirs::{
    DescribeLogDirsRequest, ResponseResult,
};
use klog::internal::protocol::api::k37_create_partitions::{self, CreatePartitionsRequest};
use klog::internal::protocol::error::ErrorCode;

use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{LONG_SESSION, Node, STABLE_CONTROLLER, TEST_TIMEOUT, until};

/// Starts three nodes, with node 1 as controller. Node 3 has these static configs.
fn start(configs_of_3: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let file = sandbox.path("file");
    std::fs::write(
        &file,
        format!("nodes: [{{id: 1}}, {{id: 2}}, {{id: 3, settings: {{{configs_of_3}}}}}]"),
    )
    .unwrap();
    sandbox
        .cluster(&format!(
            "up -d --port auto -f {} --set {STABLE_CONTROLLER} --set {LONG_SESSION}",
            file.display()
        ))
        .assert_success();
    sandbox
}

fn connect(sandbox: &Sandbox, node: usize) -> RawConnection {
    RawConnection::connect(sandbox.brokers().split(',').nth(node - 1).unwrap()).unwrap()
}

fn log_dir(sandbox: &Sandbox, node: usize) -> ResponseResult {
    connect(sandbox, node).call(5, &DescribeLogDirsRequest::default()).results.remove(0)
}

/// Returns the brokers that have a replica of a topic.
fn brokers_of(sandbox: &Sandbox, topic: &str) -> Vec<u8> {
    let rows = sandbox.run(&format!("topic describe {topic} --no-headers")).assert_success().stdout;
    let partitions = rows.lines().take_while(|row| !row.is_empty());
    let lists = partitions.map(|row| row.split_whitespace().nth(4).unwrap());
    let ids: BTreeSet<u8> =
        lists.flat_map(|list| list.split(',')).map(|id| id.parse().expect(&rows)).collect();
    ids.into_iter().collect()
}

#[test]
fn new_replicas_avoid_a_broker_with_a_dynamic_cordon() {
    let sandbox = start("");
    sandbox.run("topic create old --assign 3:1").assert_success();
    sandbox.run("config set cordoned.log.dirs=* --broker 3").assert_success();
    assert_eq!([1, 2, 3].map(|node| log_dir(&sandbox, node).is_cordoned), [false, false, true]);

    sandbox.run("topic create t -p 6 -r 2").assert_success();
    let add_partitions = |count, broker_ids: Option<Vec<i32>>| {
        let assignments = broker_ids
            .map(|broker_ids| vec![k37_create_partitions::RequestAssignment { broker_ids }]);
        let topics =
            vec![k37_create_partitions::RequestTopic { name: "t".into(), count, assignments }];
        connect(&sandbox, 1).call(3, &CreatePartitionsRequest { topics, ..<_>::default() }).results
            [0]
        .error_code
    };
    assert_eq!(add_partitions(7, Some(vec![1, 3])), ErrorCode::InvalidReplicaAssignment.code());
    assert_eq!(add_partitions(12, None), 0);
    assert_eq!(brokers_of(&sandbox, "t"), [1, 2]);
    sandbox
        .run("topic create wide -r 3")
        .assert_failure(1, &["only 2 broker(s) are registered and not cordoned"]);
    sandbox.run("topic create chosen --assign 1:3").assert_failure(1, &["Broker 3 is cordoned"]);
    sandbox
        .run("topic replicas t -p 0 --assign 1:3 -y")
        .assert_failure(1, &["Broker 3 is cordoned"]);

    // The CLI plans around the broker, although it has the fewest replicas.
    sandbox.run("topic create narrow --assign 1").assert_success();
    sandbox.run("topic replicas narrow -r 2 -y").assert_success();
    assert_eq!(brokers_of(&sandbox, "narrow"), [1, 2]);
    sandbox.run("topic replicas narrow -r 3 -y").assert_failure(1, &["cordoned: 3"]);

    // It keeps and serves the replicas that it has.
    sandbox.cluster("restart 3").assert_success();
    sandbox.produce("old", "x");
    sandbox.run("topic replicas old --assign 3:2 -y").assert_success();
    let dirs = vec![RequestDir {
        path: log_dir(&sandbox, 3).log_dir,
        topics: vec![RequestTopic { name: "old".into(), partitions: vec![0] }],
    }];
    let moved = connect(&sandbox, 3).call(2, &AlterReplicaLogDirsRequest { dirs });
    assert_eq!(
        moved.results[0].partitions[0].error_code,
        ErrorCode::InvalidReplicaAssignment.code()
    );

    sandbox.run("config unset cordoned.log.dirs --broker 3").assert_success();
    sandbox.run("topic create wide -r 3").assert_success();
}

#[test]
fn a_lower_replication_factor_drops_the_cordoned_broker_first() {
    let sandbox = start("");
    for (topic, replicas) in [("follows", "1:3:2"), ("leads", "3:1:2")] {
        sandbox.run(&format!("topic create {topic} --assign {replicas}")).assert_success();
    }
    sandbox.run("config set cordoned.log.dirs=* --broker 3").assert_success();
    for topic in ["follows", "leads"] {
        sandbox.run(&format!("topic replicas {topic} -r 2 -y")).assert_success();
        until("broker 3 has no replica", TEST_TIMEOUT, || {
            (brokers_of(&sandbox, topic) == [1, 2]).then_some(())
        });
    }
}

#[test]
fn a_static_cordon_applies_until_a_dynamic_config_overrides_it() {
    let sandbox = start("cordoned.log.dirs: '*'");
    assert!(log_dir(&sandbox, 3).is_cordoned);
    sandbox.run("topic create t -p 6 -r 2").assert_success();
    sandbox.run("group reset g -t t --to 0 -y").assert_success();
    assert_eq!(brokers_of(&sandbox, "t"), [1, 2]);
    assert_eq!(brokers_of(&sandbox, "__consumer_offsets"), [1, 2]);
    sandbox.run("config set cordoned.log.dirs= --broker 3").assert_success();
    assert!(!log_dir(&sandbox, 3).is_cordoned);
    sandbox.run("topic create wide -r 3").assert_success();
}

#[test]
fn only_the_brokers_own_directory_can_be_cordoned() {
    let sandbox = start("");
    let own = log_dir(&sandbox, 3).log_dir;
    let other = log_dir(&sandbox, 1).log_dir;
    sandbox
        .run(&format!("config set cordoned.log.dirs={other} --broker 3"))
        .assert_failure(1, &["this broker's log directory", "node-3"]);
    sandbox
        .run(&format!("config set cordoned.log.dirs={own} --broker 1"))
        .assert_failure(1, &["this broker's log directory", "node-1"]);
    sandbox.run("config set cordoned.log.dirs=*").assert_failure(1, &["for a single broker"]);
    sandbox.run("topic create wide -r 3").assert_success();
    sandbox.run(&format!("config set cordoned.log.dirs={own} --broker 3")).assert_success();
    sandbox.run("topic create chosen --assign 3").assert_failure(1, &["Broker 3 is cordoned"]);
}

#[test]
fn a_restart_applies_a_changed_static_cordon() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("data");
    for (topic, value, code) in
        [("a", data.to_str().unwrap(), 1), ("b", "/elsewhere", 0), ("c", "*", 1), ("d", "", 0)]
    {
        let mut node = Node::open(&data, &["--set", &format!("cordoned.log.dirs={value}")]);
        assert_eq!(
            sandbox.run(&format!("topic create {topic} -b {}", node.address())).code,
            code,
            "{value}"
        );
        node.stop();
    }
}

#[test]
fn the_internal_topics_grow_when_a_cordon_is_lifted() {
    let sandbox = start("");
    sandbox.run("config set cordoned.log.dirs=* --broker 3").assert_success();
    sandbox.run("topic create t -r 1").assert_success();
    sandbox.produce("t", "a\n");
    sandbox.run("consume t -g g -e").assert_success();
    assert_eq!(brokers_of(&sandbox, "__consumer_offsets"), [1, 2]);
    sandbox.run("config unset cordoned.log.dirs --broker 3").assert_success();
    until("broker 3 has replicas", TEST_TIMEOUT, || {
        (brokers_of(&sandbox, "__consumer_offsets") == [1, 2, 3]).then_some(())
    });
}
