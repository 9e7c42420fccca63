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
    assert_eq!(post("prices", "grow", "partitions=2&confirmed=on").0, 200);
    assert_eq!(partitions("prices"), "2");
}
