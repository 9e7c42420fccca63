//! `klog topic diff`.

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::Node;
use crate::support::cli::{lines, ok_words, run_words};
use crate::support::produce_process::{open_transaction, wait_for_exit};

fn record(key: &str, value: Option<&str>, timestamp: i64) -> Value {
    json!({ "key": key, "value": value, "timestamp": timestamp })
}

fn create(node: &Node, topic: &str, partitions_count: u8, records: &[Value]) {
    ok_words(node, &format!("topic create {topic} -p {partitions_count} -c retention.ms=-1"), "");
    let input = String::from_iter(records.iter().map(|record| format!("{record}\n")));
    ok_words(node, &format!("produce {topic} -J"), &input);
}

/// Checks the numbers of equal, changed and unpaired records, and the exit code.
#[track_caller]
fn check(node: &Node, words: &str, totals: [u64; 4]) -> Value {
    let is_equal = totals[1..] == [0; 3];
    let output = run_words(node, &format!("topic diff {words} --json"), "");
    let output = if is_equal { output.assert_success() } else { output.assert_failure(1, &[]) };
    let json = output.json();
    let found = ["same", "changed", "only_in_a", "only_in_b"].map(|name| &json[name]);
    assert_eq!(json!([json["equal"], found]), json!([is_equal, totals]), "{json}");
    json
}

#[test]
fn each_lost_repeated_or_changed_record_is_one_difference() {
    let node = Node::start();
    let a = Vec::from_iter((0..20).map(|n| record(&format!("k{n}"), Some("v"), n)));
    let mut b = a.clone();
    b[12]["timestamp"] = json!(99);
    b[10]["headers"] = json!([{ "name": "h", "value": "1" }]);
    b[8]["value"] = json!("w\u{1b}");
    b.insert(6, a[5].clone());
    b.remove(2);
    b.pop();
    create(&node, "a", 1, &a);
    create(&node, "b", 1, &b);

    let json = check(&node, "a b", [15, 3, 2, 1]);
    assert_eq!(json["differences"][3]["fields"], json!(["headers"]));
    check(&node, "b a --ignore timestamps", [16, 2, 1, 2]);
    check(&node, "a b --ignore headers,timestamps", [17, 1, 2, 1]);
    check(&node, "a b -o @13:@19", [6, 0, 0, 0]);
    let shown = run_words(&node, "topic diff a b --show 3", "").assert_failure(1, &[]).stdout;
    let expected = [
        "only in A: a-0, offset 2\n  key: k2\n  value: v",
        "only in B: b-0, offset 5\n  key: k5\n  value: v",
        "changed: A a-0, offset 8; B b-0, offset 8\n  key: k8",
        "  value in A: v\n  value in B: w\\x1b\nand 3 more",
        "different: 15 records the same, 3 changed, 2 only in A, 1 only in B\n",
    ];
    assert_eq!(shown, expected.join("\n"));
}

#[test]
fn offsets_do_not_count_but_order_and_null_do() {
    let node = Node::start();
    let records = [record("x", Some(""), 1), record("y", None, 1)];
    create(&node, "a", 1, &records);
    create(&node, "shifted", 1, &[&records[..], &records].concat());
    ok_words(&node, "topic trim shifted -o 2 -y", "");
    assert_eq!(ok_words(&node, "topic diff a shifted", ""), "equal: 2 records\n");
    create(&node, "reversed", 1, &[records[1].clone(), records[0].clone()]);
    check(&node, "a reversed", [1, 0, 1, 1]);
    create(&node, "swapped", 1, &[record("x", None, 1), record("y", Some(""), 1)]);
    check(&node, "a swapped", [0, 2, 0, 0]);
    create(&node, "empty", 1, &[]);
    check(&node, "empty a", [0, 0, 0, 2]);
    run_words(&node, "topic diff a a", "").assert_failure(2, &["itself"]);
    run_words(&node, &format!("topic diff a --to {}", node.address()), "")
        .assert_failure(2, &["itself"]);
    run_words(&node, "topic diff a empty -o 1", "").assert_failure(2, &["only times"]);
}

#[test]
fn by_key_compares_current_values_in_any_partition() {
    let node = Node::start();
    let history =
        [("same", Some("old")), ("gone", Some("1")), ("same", Some("new")), ("gone", None)];
    create(&node, "a", 2, &history.map(|(key, value)| record(key, value, 5)));
    create(&node, "b", 5, &[record("same", Some("new"), 7)]);
    run_words(&node, "topic diff a b", "").assert_failure(1, &["2 partitions", "--by-key"]);
    check(&node, "a b --by-key", [1, 0, 0, 0]);

    // The newest record wins, in whichever partition it is.
    for (partition, value, timestamp) in [(0, "newest", 9), (4, "older", 8)] {
        let mut moved = record("gone", Some(value), timestamp);
        moved["partition"] = json!(partition);
        ok_words(&node, "produce b -J", &moved.to_string());
    }
    ok_words(&node, "produce a -K:", "same:newer\n");
    let json = check(&node, "a b --by-key", [0, 1, 0, 1]);
    assert_eq!(json["differences"][1]["b"]["value"], "newest");

    ok_words(&node, "produce a", "keyless\n");
    run_words(&node, "topic diff a b --by-key", "").assert_failure(2, &["has no key"]);
}

#[test]
fn records_with_schemas_compare_by_content() {
    let dir = TempDir::new().unwrap();
    let start = |names: [&str; 2], values: &str| {
        let node = Node::start_with(&["--registry-listen", "127.0.0.1:0"]);
        let url = node.ready_line().rsplit_once("registry ").unwrap().1;
        let url = url.trim().trim_end_matches(')').to_owned();
        let fields = names.map(|name| json!({ "name": name, "type": "long" }));
        let schema = json!({ "type": "record", "name": "Entry", "fields": fields });
        let path = dir.path().join(Path::new(names[0]).with_extension("avsc"));
        std::fs::write(&path, schema.to_string()).unwrap();
        let words = format!("produce t --value-schema {} --registry {url}", path.display());
        ok_words(&node, &words, values);
        (node, url)
    };
    // The first records mean the same. The second have the same bytes, but swap the fields.
    let (a, a_url) = start(["x", "y"], "{\"x\":1,\"y\":2}\n{\"x\":3,\"y\":4}\n");
    let (b, b_url) = start(["y", "x"], "{\"x\":1,\"y\":2}\n{\"x\":4,\"y\":3}\n");
    let words = format!("t --to {} --ignore timestamps", b.address());
    let decoded = format!("{words} --registry {a_url} --to-registry {b_url}");
    let json = check(&a, &decoded, [1, 1, 0, 0]);
    assert_eq!(json["differences"][0]["b"]["value"], r#"{"x":4,"y":3}"#);
    let json = check(&a, &format!("{words} --raw"), [1, 1, 0, 0]);
    assert_eq!(json["differences"][0]["b"]["offset"], 0);

    let by_key = |node, url, name: &str, values| {
        let path = dir.path().join(name);
        let words =
            format!("produce keyed -K = --value-schema {} --registry {url}", path.display());
        ok_words(node, &words, values);
    };
    by_key(&a, &a_url, "x.avsc", "a={\"x\":1,\"y\":2}\nb={\"x\":3,\"y\":4}\n");
    by_key(&b, &b_url, "y.avsc", "b={\"x\":4,\"y\":3}\na={\"x\":1,\"y\":2}\n");
    let keyed =
        format!("keyed --by-key --to {} --registry {a_url} --to-registry {b_url}", b.address());
    check(&a, &keyed, [1, 1, 0, 0]);

    let wrong = format!("topic diff {words} --registry {a_url} --to-registry {b_url}/missing");
    assert!(!run_words(&a, &wrong, "").assert_failure(1, &[]).stdout.starts_with("equal"));
}

#[test]
fn topic_that_cannot_be_read_completely_is_not_equal() {
    let node = &Node::start();
    ok_words(node, "produce a", &lines(1..=3));
    ok_words(node, "topic copy a b", "");
    check(node, "a b", [3, 0, 0, 0]);
    run_words(node, "topic diff a missing", "").assert_failure(1, &["missing"]);

    let (producer, stdin) = open_transaction(node, "b", "x");
    let hidden = run_words(node, "topic diff a b --timeout 0s", "");
    assert_eq!(hidden.assert_failure(1, &["open transaction"]).stdout, "");
    drop(stdin);
    wait_for_exit(producer);
    check(node, "a b", [3, 0, 0, 2]);
}
