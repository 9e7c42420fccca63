//! One condition has one JSON error code, whichever command meets it.

use serde_json::Value;

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};

/// Returns the first `code` at any depth.
fn code(json: &Value) -> Option<&str> {
    match json {
        Value::Object(members) => {
            members.get("code").and_then(Value::as_str).or_else(|| members.values().find_map(code))
        }
        Value::Array(items) => items.iter().find_map(code),
        _ => None,
    }
}

#[test]
fn one_condition_has_one_code() {
    let node = Node::start();
    ok_words(&node, "topic create t u", "");
    ok_words(&node, "produce u", "1\n");
    let taken = format!("console --listen {}", node.address());
    let missing_group = [
        "group describe x",
        "group delete x -y",
        "group export x",
        "group forget x t -y",
        "group reset x --to 0 -y",
    ];
    let unknown_config = [
        "topic config get t no.such",
        "topic config set t no.such=1",
        "topic config unset t no.such",
        "topic create x -c no.such=1",
        "config get no.such",
        "config set no.such=1",
    ];
    for (expected, commands) in [
        ("unknown_group", &missing_group[..]),
        ("unknown_topic", &["topic describe x", "topic config set x retention.ms=1"]),
        ("unknown_setting", &unknown_config[..]),
        ("INVALID_CONFIG", &["topic config set t segment.bytes=soon"]),
        ("unknown_profile", &["topic list --profile x", "profile use x"]),
        ("TOPIC_ALREADY_EXISTS", &["topic create t", "topic copy t u"]),
        ("too_few_brokers", &["topic create x -r 3", "topic replicas t -r 3"]),
        ("unknown_broker", &["topic replicas t -r 1 --on 9", "cluster unregister 9 -y"]),
        ("unknown_transactional_id", &["txn describe x", "txn list x"]),
        ("unknown_user", &["user list x", "user delete x -y"]),
        ("port_taken", &[taken.as_str()]),
    ] {
        for command in commands {
            let output = run_words(&node, &format!("{command} --json"), "");
            assert_eq!(code(&output.json()), Some(expected), "{command}: {output:?}");
        }
    }
}
