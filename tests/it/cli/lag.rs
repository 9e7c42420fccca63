//! A lag that is unknown or partial never looks like a group that has caught up.

use klog::internal::protocol::api::k08_offset_commit::{
    OffsetCommitRequest, RequestPartition, RequestTopic,
};
use serde_json::{Value, json};

use crate::support::cli::{klog, lines, ok};
use crate::support::console::Console;
use crate::support::http::{get, http_address};
use crate::support::produce_process::{open_transaction, wait_for_exit};
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Creates topic `t` with ten records in partition 0, and commits an offset for that partition as
/// group `g`.
fn node_with_commit(partitions: &str, committed_offset: i64) -> Node {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    ok(&node, &["topic", "create", "t", "-p", partitions], b"");
    ok(&node, &["produce", "t", "-p", "0"], lines(1..=10).as_bytes());
    ok(&node, &["group", "reset", "g", "-t", "t:0", "--to", "0", "-y"], b"");
    commit(&node, committed_offset);
    node
}

/// Commits any offset. `klog group reset` would clamp it.
fn commit(node: &Node, committed_offset: i64) {
    let partitions = vec![RequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![RequestTopic { name: "t".to_owned(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest {
        group_id: "g".to_owned(),
        generation_id_or_member_epoch: -1,
        topics,
        ..Default::default()
    };
    assert_eq!(
        RawConnection::connect(node.address()).unwrap().call(7, &request).topics[0].partitions[0]
            .error_code,
        0
    );
}

/// Checks the total in every output, and the warning in those that have one.
#[track_caller]
fn check_total(node: &Node, lag: Option<i64>, uncounted: u64, warning: &str) {
    for command in [
        &["group", "list"][..],
        &["group", "describe", "g"],
        &["top", "--interval=50ms", "-Xrequest.timeout.ms=30000", "-Xdefault.api.timeout.ms=30000"],
    ] {
        let output = klog(node, &[command, &["--json"]].concat(), b"");
        let group = &serde_json::from_slice::<Value>(&output.stdout).unwrap()["groups"][0];
        assert_eq!(
            json!([group["group"], group["lag"], group["uncounted"]]),
            json!(["g", lag, uncounted]),
            "{command:?}"
        );
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            command[0] == "top"
                || (stderr.contains(warning) && stderr.is_empty() == warning.is_empty()),
            "{command:?}: {stderr}"
        );
    }
    let shown = |unknown: &str| lag.map_or(unknown.to_owned(), |lag| lag.to_string());
    let row = String::from_utf8(ok(node, &["group", "list", "--no-headers"], b"")).unwrap();
    assert_eq!(row.split('\t').nth(5), Some(&*shown("-")));
    let page = Console::start(node).get("/groups");
    let last_cell = page.rsplit_once("<td class=\"num\">").unwrap().1;
    let content = last_cell.split_once("</td>").unwrap().0;
    let (mark, total) = content.split_once("</a>").unwrap_or(("", content));
    assert_eq!(total.trim(), shown("–"), "{page}");
    assert!(mark.contains(warning) && mark.is_empty() == warning.is_empty(), "{page}");
}

fn metrics(node: &Node) -> String {
    get(&http_address(node), "/metrics").1
}

#[test]
fn an_offset_past_the_end_has_no_lag() {
    let node = node_with_commit("1", 500);
    check_total(&node, None, 0, "offset 500 in t-0 is past the end of the log at 10");
    let table =
        String::from_utf8(ok(&node, &["group", "describe", "g", "--no-headers"], b"")).unwrap();
    assert!(table.starts_with("g\tt\t0\t500\t10\t-\t"), "{table}");
    commit(&node, 10);
    check_total(&node, Some(0), 0, "");
}

#[test]
fn records_without_a_committed_offset_prevent_a_total_of_zero() {
    let node = node_with_commit("2", 10);
    check_total(&node, Some(0), 0, "");
    ok(&node, &["produce", "t", "-p", "1"], b"a\nb\n");
    check_total(&node, None, 2, "excludes 2 records in partitions without a committed offset");
    commit(&node, 7);
    check_total(&node, Some(3), 2, "excludes 2 records in partitions without a committed offset");
}

#[test]
fn an_open_transaction_does_not_hide_lag() {
    let node = node_with_commit("1", 10);
    let (child, stdin) = open_transaction(&node, "t", "open");
    check_total(&node, Some(0), 0, "excludes 2 records that an open transaction holds back");
    // Only a read_uncommitted consumer gets here.
    commit(&node, 11);
    check_total(&node, Some(1), 0, "");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn metrics_count_the_partitions_whose_lag_is_unknown() {
    let node = node_with_commit("3", 500);
    let page = metrics(&node);
    assert!(!page.contains("kafka_consumergroup_lag{"), "{page}");
    for sample in
        ["without_lag{consumergroup=\"g\"} 1\n", "without_offset{consumergroup=\"g\"} 2\n"]
    {
        assert!(page.contains(sample), "{sample}: {page}");
    }
    commit(&node, 10);
    assert!(
        metrics(&node).contains(
            "kafka_consumergroup_lag{consumergroup=\"g\",topic=\"t\",partition=\"0\"} 0\n"
        )
    );
}

#[test]
fn empty_group_counts_the_uncommitted_partitions_of_only_its_own_topics() {
    let node = node_with_commit("2", 10);
    ok(&node, &["produce", "t", "-p", "1"], lines(1..=3).as_bytes());
    for topic in ["s", "u"] {
        ok(&node, &["topic", "create", topic, "-p", "2"], b"");
        ok(&node, &["produce", topic, "-p", "1"], lines(1..=5).as_bytes());
        ok(&node, &["group", "reset", "h", "-t", &format!("{topic}:0"), "--to", "0", "-y"], b"");
    }
    let listed: Value =
        serde_json::from_slice(&ok(&node, &["group", "list", "--json"], b"")).unwrap();
    assert_eq!(
        [0, 1].map(|index| listed["groups"][index]["uncounted"].clone()),
        [json!(3), json!(10)]
    );
}

#[test]
fn age_is_that_of_the_first_unread_record() {
    const DAY_MS: i64 = 86_400_000;
    let node = Node::start();
    let now_ms = klog::internal::records::time::now_ms();
    for days in [5, 3, 2] {
        let record = json!({ "value": "v", "timestamp": now_ms - days * DAY_MS });
        ok(&node, &["produce", "t", "-J", "--txn", "x"], record.to_string().as_bytes());
    }
    ok(&node, &["topic", "count", "t"], b"");
    // The odd offsets are transaction markers.
    let days_by_offset = [("0", 5), ("1", 3), ("4", 2), ("5", 0), ("6", 0)];
    for (offset, _) in days_by_offset {
        ok(&node, &["group", "reset", offset, "-t", "t", "--to", offset, "-y"], b"");
    }
    let ages = |command: &[&str]| {
        let shown: Value = serde_json::from_slice(&ok(&node, command, b"")).unwrap();
        let days_of = |(name, _)| {
            let mut groups = shown["groups"].as_array().unwrap().iter();
            let group = groups.find(|group| group["group"] == name).unwrap();
            (name, group["lag_age_ms"].as_i64().map_or(-1, |ms| (ms + DAY_MS / 2) / DAY_MS))
        };
        days_by_offset.map(days_of)
    };
    // An age that takes too long to read is unknown.
    let top = [
        "top",
        "--json",
        "--interval=50ms",
        "-Xrequest.timeout.ms=30000",
        "-Xdefault.api.timeout.ms=30000",
    ];
    for command in [&["group", "describe", "-r", ".*", "--json"][..], &top] {
        let found = until("the ages are known", TEST_TIMEOUT, || {
            Some(ages(command)).filter(|ages| ages.iter().all(|(_, days)| *days >= 0))
        });
        assert_eq!(found, days_by_offset);
    }

    ok(&node, &["topic", "trim", "t", "-o", "3", "-y"], b"");
    let console = Console::start(&node);
    until("the table and the page show the age", TEST_TIMEOUT, || {
        let table = String::from_utf8(ok(&node, &["group", "describe", "0"], b"")).unwrap();
        let page = console.get("/groups/show?name=0");
        (table.contains("\t2d0h\n") && page.matches("2d0h").count() == 2).then_some(())
    });
}
