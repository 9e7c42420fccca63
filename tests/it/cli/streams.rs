//! The tools on a streams group (KIP-1071).

use klog::internal::protocol::api::k88_streams_group_heartbeat::{
    Endpoint, RequestSubtopology, RequestTopology, StreamsGroupHeartbeatRequest, TaskIds, TopicInfo,
};
use serde_json::{Value, json};

use crate::support::cli::{ok_words, run_words};
use crate::support::console::Console;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const STANDBYS: &str = "streams.num.standby.replicas";

/// An instance of the application `app`, which runs whatever it is given.
struct Instance {
    conn: RawConnection,
    heartbeat: StreamsGroupHeartbeatRequest,
}

impl Instance {
    /// Subtopology 0 merges `big` and `small`, and subtopology 1 aggregates its output.
    fn new(node: &Node, name: &str) -> Instance {
        let internal = |name: &str| vec![TopicInfo { name: name.into(), ..TopicInfo::default() }];
        let subtopologies = vec![
            RequestSubtopology {
                subtopology_id: "0".into(),
                source_topics: vec!["big".into(), "small".into()],
                repartition_sink_topics: vec!["app-r-repartition".into()],
                ..RequestSubtopology::default()
            },
            RequestSubtopology {
                subtopology_id: "1".into(),
                repartition_source_topics: internal("app-r-repartition"),
                state_changelog_topics: internal("app-s-changelog"),
                ..RequestSubtopology::default()
            },
        ];
        let heartbeat = StreamsGroupHeartbeatRequest {
            group_id: "app".into(),
            member_id: name.into(),
            rebalance_timeout_ms: 600_000,
            topology: Some(RequestTopology { epoch: 0, subtopologies }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: Some(format!("process-{name}")),
            user_endpoint: Some(Endpoint { host: name.into(), port: 80 }),
            ..StreamsGroupHeartbeatRequest::default()
        };
        Instance { conn: RawConnection::connect(node.address()).unwrap(), heartbeat }
    }

    /// Sends a heartbeat, and returns the numbers of active and of standby tasks.
    fn heartbeat(&mut self) -> (usize, usize) {
        let response = self.conn.call(0, &self.heartbeat);
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        self.heartbeat.member_epoch = response.member_epoch;
        self.heartbeat.topology = None;
        if response.active_tasks.is_some() {
            self.heartbeat.active_tasks = response.active_tasks;
            self.heartbeat.standby_tasks = response.standby_tasks;
        }
        let count = |tasks: &Option<Vec<TaskIds>>| {
            tasks.iter().flatten().map(|tasks| tasks.partitions.len()).sum()
        };
        (count(&self.heartbeat.active_tasks), count(&self.heartbeat.standby_tasks))
    }
}

/// Starts a node on which `app` has committed one of the two records in `small`.
fn start() -> Node {
    let node = Node::start_with(&["--set", "group.streams.initial.rebalance.delay.ms=0"]);
    ok_words(&node, "topic create big -p 2", "");
    ok_words(&node, "produce small", "a\nb\n");
    ok_words(&node, &format!("group config set app {STANDBYS}=1"), "");
    ok_words(&node, "group reset app --to 1 -t small -y", "");
    node
}

fn describe(node: &Node) -> Value {
    run_words(node, "group describe app --json", "").assert_success().json()["groups"][0].take()
}

/// Joins with each name, and waits until the instances have all of these tasks.
fn join(node: &Node, names: &[&str], each: (usize, usize)) {
    let mut instances = Vec::from_iter(names.iter().map(|name| Instance::new(node, name)));
    until("the group is stable", TEST_TIMEOUT, || {
        let counts = Vec::from_iter(instances.iter_mut().map(Instance::heartbeat));
        let is_assigned = counts.iter().all(|counts| *counts == each);
        (is_assigned && describe(node)["state"] == "Stable").then_some(())
    });
}

/// Returns a field of all members, sorted.
fn all(group: &Value, field: &str) -> Vec<String> {
    let members = group["members"].as_array().unwrap().iter();
    let items = members.flat_map(|member| member[field].as_array().unwrap());
    let mut items = Vec::from_iter(items.map(|item| match item.as_str() {
        Some(text) => text.to_owned(),
        None => format!("{}-{}", item["topic"].as_str().unwrap(), item["partition"]),
    }));
    items.sort();
    items
}

#[test]
fn members_and_tasks_are_shown() {
    let node = start();
    join(&node, &["a", "b"], (2, 1));

    let group = describe(&node);
    assert_eq!([&group["type"], &group["lag"]], [&json!("streams"), &json!(1)]);
    assert_eq!(all(&group, "active_tasks"), ["0_0", "0_1", "1_0", "1_1"]);
    assert_eq!(all(&group, "standby_tasks"), ["1_0", "1_1"]);
    // Task 0_1 has no partition of `small`.
    let partitions = ["app-r-repartition-0", "app-r-repartition-1", "big-0", "big-1", "small-0"];
    assert_eq!(all(&group, "assigned"), partitions);
    assert_eq!(group["members"][0]["topics"], json!(["app-r-repartition", "big", "small"]));

    let text = ok_words(&node, "group describe app", "");
    assert!(text.contains("\napp\tb\tprocess-b\tb:80\t"), "{text}");
    let listed = ok_words(&node, "group list --no-headers", "");
    assert!(listed.starts_with("app\tStable\tstreams\t") && listed.ends_with("\t2\t1\t1\n"));
    let top = ok_words(&node, "top --once --interval 50ms", "");
    assert!(top.contains("app\tStable\t2 (4 tasks, 2 standby)\t"), "{top}");
    ok_words(&node, "group wait app --members 2", "");

    let page = Console::start(&node).get("/groups/show?name=app");
    let standby = group["members"][0]["standby_tasks"][0].as_str().unwrap();
    assert!(page.contains(&format!("Standby <small>{standby}</small>")), "{page}");
}

#[test]
fn live_members_protect_the_offsets_until_they_are_kicked() {
    let node = start();
    join(&node, &["a"], (4, 0));
    for (words, message) in [
        ("group reset app --to 0 -t small -y", "has 1 active member"),
        ("group delete app --dry-run", "NON_EMPTY_GROUP"),
        ("group delete app -y", "NON_EMPTY_GROUP"),
        ("group forget app small --dry-run", "GROUP_SUBSCRIBED_TO_TOPIC"),
        ("group forget app small -y", "GROUP_SUBSCRIBED_TO_TOPIC"),
        ("consume small -g app -e", "is the streams group of a Kafka Streams application"),
        ("consume small -g app -e -X group.protocol=consumer", "is the streams group"),
        ("consume small --share app -e", "streams group"),
    ] {
        run_words(&node, words, "").assert_failure(1, &[message]);
    }

    ok_words(&node, "group kick app a -y", "");
    assert_eq!(describe(&node)["members"], json!([]));
    ok_words(&node, "group reset app --to 2 -t small -y", "");
    assert_eq!(ok_words(&node, "group export app", ""), "small,0,2\n");
    ok_words(&node, "group delete app -y", "");
    run_words(&node, "group describe app", "").assert_failure(1, &["does not exist"]);
}

#[test]
fn rewind_keeps_the_offsets_in_repartition_topics() {
    let node = start();
    join(&node, &["a"], (4, 0));
    ok_words(&node, "group kick app a -y", "");
    ok_words(&node, "produce app-r-repartition -p 0", "a\nb\n");
    for (target, repartition, source) in [
        ("1 -t app-r-repartition:0", 1, 1),
        ("-1", 1, 0),
        ("latest", 2, 2),
        ("earliest", 2, 0),
        ("earliest -t app-r-repartition", 0, 0),
    ] {
        ok_words(&node, &format!("group reset app -y --to={target}"), "");
        let offsets = ok_words(&node, "group export app", "");
        assert!(offsets.contains(&format!("repartition,0,{repartition}\n")), "{target}: {offsets}");
        assert!(offsets.contains(&format!("small,0,{source}\n")), "{target}: {offsets}");
    }
}

#[test]
fn rewind_keeps_the_repartition_offsets_of_a_classic_application() {
    let node = Node::start();
    let internal = [
        "app-r-repartition",
        "app-j-subscription-response-topic",
        "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
    ];
    let sources = ["app-input", "other-r-repartition"];
    for topic in internal.iter().chain(&sources) {
        ok_words(&node, &format!("produce {topic} --create=1"), "a\n");
        ok_words(&node, &format!("group reset app -y --to latest -t {topic}"), "");
    }
    ok_words(&node, "group reset app -y --to earliest", "");
    let offsets = ok_words(&node, "group export app", "");
    for (topics, offset) in [(&internal[..], 1), (&sources[..], 0)] {
        for topic in topics {
            assert!(offsets.contains(&format!("{topic},0,{offset}\n")), "{topic}: {offsets}");
        }
    }

    // A group without a source topic is no Kafka Streams application.
    ok_words(&node, "group reset other -y --to latest -t other-r-repartition", "");
    ok_words(&node, "group reset other -y --to earliest", "");
    assert_eq!(ok_words(&node, "group export other", ""), "other-r-repartition,0,0\n");
}

#[test]
fn copies_of_a_cluster_keep_the_offsets_and_the_configs() {
    let source = start();
    join(&source, &["a"], (4, 0));
    let target = Node::start();
    let check_and_clear = || {
        assert_eq!(ok_words(&target, "group export app", ""), "small,0,1\n");
        let config =
            ok_words(&target, &format!("group config get app {STANDBYS} --no-headers"), "");
        assert!(config.starts_with(&format!("{STANDBYS}\t1\t")), "{config}");
        ok_words(&target, &format!("group config unset app {STANDBYS}"), "");
        ok_words(&target, "group delete app -y", "");
        ok_words(&target, "topic delete small -y", "");
    };

    let mirror = format!("mirror {} {} -t small --groups app", source.address(), target.address());
    ok_words(&source, &mirror, "");
    check_and_clear();

    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    ok_words(&source, &format!("backup {} -t small", backup.display()), "");
    ok_words(&target, &format!("restore {}", backup.display()), "");
    check_and_clear();

    let file = dir.path().join("cluster.yaml");
    std::fs::write(&file, ok_words(&source, "export", "")).unwrap();
    ok_words(&target, &format!("apply -f {} -y", file.display()), "");
    let config = ok_words(&target, &format!("group config get app {STANDBYS} --no-headers"), "");
    assert!(config.starts_with(&format!("{STANDBYS}\t1\t")), "{config}");
}
