//! The console's changes to topics.

use crate::support::Node;
use crate::support::cli::ok_words;
use crate::support::console::Console;

#[test]
fn growing_is_refused_for_schemas_and_confirmed_for_compacted_topics() {
    let node = Node::start();
    ok_words(&node, "topic create _schemas prices -c cleanup.policy=compact", "");
    ok_words(&node, "produce prices -k a", "1\n");
    let console = Console::start(&node);
    let post = |topic: &str, action: &str, form: &str| {
        let page = console.get(&format!("/topics/{topic}/manage"));
        let id = page.split_once("delete?id=").unwrap().1.split('"').next().unwrap();
        console.send("POST", &format!("/topics/{topic}/{action}?id={id}"), form)
    };
    let partitions = |topic: &str| {
        let row = ok_words(&node, &format!("topic list {topic} --no-headers"), "");
        row.split('\t').nth(1).unwrap().to_owned()
    };

    let page = console.get("/topics/_schemas/manage");
    assert!(page.contains("schema registry") && !page.contains("Add partitions"), "{page}");
    for (action, form) in [("grow", "partitions=2&confirmed=on"), ("purge", "")] {
        let (status, body) = post("_schemas", action, form);
        assert!(status == 400 && body.contains("schema registry"), "{status} {body}");
    }
    assert_eq!(partitions("_schemas"), "1");

    let (_, body) = post("prices", "grow", "partitions=2");
    assert!(body.contains("is compacted") && partitions("prices") == "1", "{body}");
    let question: serde_json::Value = serde_json::from_str(&body).unwrap();
    let consent = format!("partitions=2&confirmed={}", question["state"].as_str().unwrap());
    assert_eq!(post("prices", "grow", &consent).0, 200);
    assert_eq!(partitions("prices"), "2");
}

#[test]
fn a_previewed_reset_does_not_apply_to_a_recreated_topic() {
    let node = Node::start();
    let create = || {
        ok_words(&node, "topic create orders -p 1", "");
        ok_words(&node, "produce orders", "a\nb\nc\n");
        ok_words(&node, "group reset billing -t orders --to 1 -y", "");
    };
    create();
    let console = Console::start(&node);
    let preview = || {
        let page = console.get("/groups/reset?name=billing&to=latest");
        let id = page.split_once(r#""topic_id" value=""#).unwrap().1.split('"').next().unwrap();
        format!(r#"plan=[["orders-0",1,3]]&topic_id={id}"#)
    };
    let outdated = preview();
    ok_words(&node, "topic delete orders -y", "");
    create();

    let (status, body) = console.send("POST", "/groups/reset?name=billing", &outdated);
    assert!(status == 409 && body.contains("recreated"), "{status} {body}");
    // This plan also starts at offset 1, so it applies only if the first one changed nothing.
    let (status, body) = console.send("POST", "/groups/reset?name=billing", &preview());
    assert_eq!(status, 200, "{body}");
}
