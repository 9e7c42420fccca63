//! Bodies that are stored as they are.

use serde_json::json;

use super::Rest;
use crate::support::Node;
use crate::support::cli::{klog, ok_words};
use crate::support::registry::node_with_registry;
use crate::support::sandbox::Sandbox;

const FORM: &str = "application/x-www-form-urlencoded";
const NDJSON: &str = "application/x-ndjson";

#[test]
fn a_body_is_one_record_and_a_line_of_ndjson_is_one() {
    let node = Node::start();
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let body = b"\xff\x00 a=1\r\n";
    let reply = rest.post("/topics/raw", FORM, body).ok();
    assert_eq!(reply["offsets"][0]["offset"], 0);
    assert_eq!(klog(&node, &["consume", "raw", "-e", "-f", "%s"], b"").stdout, body);

    let headers = ["Authorization: Bearer secret", "Cookie: secret", "X-Event: push"];
    rest.send("POST /topics/h?key=a+b%26&copy_header=X-Event&header=from=test", &headers, "").ok();
    rest.send("POST /topics/h", &headers, "second").ok();
    let stored = ok_words(&node, "consume h -e -f %k|%S|%h;", "");
    assert_eq!(stored, "a b&|0|from=test,X-Event=push;|6|;");

    let lines = "\u{feff}{\"a\": 1}\r\n\r\n{\"a\":2}";
    let utf16 = Vec::from_iter(lines.encode_utf16().flat_map(u16::to_le_bytes));
    for (topic, body) in [("utf8", lines.as_bytes()), ("utf16", &utf16[..])] {
        let reply = rest.post(&format!("/topics/{topic}"), NDJSON, body).ok();
        assert_eq!(reply["offsets"][1]["offset"], 1);
        assert_eq!(ok_words(&node, &format!("consume {topic} -e"), ""), "{\"a\": 1}\n{\"a\":2}\n");
    }
}

#[test]
fn a_request_that_fails_says_so_in_its_status() {
    let node = Node::start();
    ok_words(&node, "topic create t -c max.message.bytes=1000", "");
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    rest.post("/topics/t?keys=a", FORM, "x").assert_error(400, "unknown parameter 'keys'");
    rest.post("/topics/t?key=%ff", FORM, "x").assert_error(400, "UTF-8");
    rest.post("/topics/t?partition=7", FORM, "x").assert_error(40402, "no partition 7");
    rest.post("/topics/t/partitions/0?partition=7", FORM, "x").assert_error(400, "different");
    rest.post("/topics/a%20b", FORM, "x").assert_error(400, "topic");
    rest.send("POST /topics/t", &["Content-Encoding: gzip"], "x").assert_error(415, "uncompressed");
    rest.send("POST /topics/t", &["Content-Length: 16777217"], "").assert_error(413, "16 MiB");
    rest.post("/topics/t", NDJSON, "1\n".repeat(100_001)).assert_error(413, "100000 records");
    let long_key = format!("/topics/t?key={}", "k".repeat(1000));
    rest.post(&long_key, NDJSON, "1\n".repeat(20_000)).assert_error(413, "keys and headers");
    assert_eq!(ok_words(&node, "consume t -e", ""), "");

    let reply =
        rest.post("/topics/t?value_schema=raw", NDJSON, format!("small\n{}\n", "x".repeat(2000)));
    reply.assert_error(413, "MESSAGE_TOO_LARGE");
    let offsets = &reply.json()["offsets"];
    assert_eq!([&offsets[0]["offset"], &offsets[1]["offset"]], [&json!(0), &json!(null)]);
    assert_eq!(ok_words(&node, "consume t -e", ""), "small\n");
}

#[test]
fn a_writer_follows_a_topic_that_grows_or_is_recreated() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1", "");
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    rest.post("/topics/t", FORM, "old").ok();
    ok_words(&node, "topic grow t 3 -y", "");
    assert_eq!(rest.post("/topics/t/partitions/2", FORM, "old").ok()["offsets"][0]["partition"], 2);

    ok_words(&node, "topic delete t -y", "");
    ok_words(&node, "topic create t -p 1", "");
    for key in ["a", "b", "c", "d"] {
        rest.post(&format!("/topics/t?key={key}"), FORM, key).ok();
    }
    assert_eq!(ok_words(&node, "consume t -e", ""), "a\nb\nc\nd\n");
}

#[test]
fn a_key_of_a_compacted_topic_goes_to_the_partition_that_has_it() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 6 -c cleanup.policy=compact", "");
    let lines = String::from_iter((0..40).map(|number| format!("k{number}:old\n")));
    ok_words(&node, "produce t -K: --partitioner consistent_random", &lines);
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    for line in ok_words(&node, "consume t -e -f %k:%p;", "").split_terminator(';') {
        let (key, partition) = line.split_once(':').unwrap();
        let reply = rest.post(&format!("/topics/t?key={key}"), FORM, "new").ok();
        assert_eq!(reply["offsets"][0]["partition"].to_string(), partition, "{key}");
    }
}

#[test]
fn plain_json_stays_out_of_a_topic_whose_records_have_schemas() {
    let (node, registry) = node_with_registry();
    let rest =
        Rest::start(&Sandbox::new(), &format!("-b {} --registry {registry}", node.address()));
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}"#;
    let request = json!({ "value_schema": schema, "records": [{ "value": { "id": 1 } }] });
    rest.post("/topics/t", "application/vnd.kafka.avro.v2+json", request.to_string()).ok();

    rest.post("/topics/t", FORM, r#"{"id":2}"#).assert_error(42203, "value_schema=raw");
    let encoded = "/topics/t?value_schema=t-value";
    rest.post(encoded, NDJSON, "{\"id\":2}\n{\"id\":\"x\"}").assert_error(42203, "record 2");
    rest.post(encoded, FORM, r#"{"id":3}"#).ok();
    rest.post("/topics/t?value_schema=raw", FORM, r#"{"id":4}"#).ok();
    let stored = klog(&node, &["consume", "t", "-e", "--raw"], b"").stdout;
    assert_eq!(stored, b"\0\0\0\0\x01\x02\n\0\0\0\0\x01\x06\n{\"id\":4}\n");
}

#[test]
fn each_line_of_ndjson_must_be_json() {
    let node = Node::start();
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    for (body, line) in [("{}{}", 1), ("{}\r{}\r", 1), ("[\n{}\n]", 1), ("{}\n\n{\"a\":1,}\n", 3)] {
        rest.post("/topics/t", NDJSON, body).assert_error(400, &format!("line {line} is not"));
    }
    rest.post("/topics/t", "application/jsonl", "1\n2\n").ok();
    rest.post("/topics/t?value_schema=raw", NDJSON, "a\nb\n").ok();
    assert_eq!(ok_words(&node, "consume t -e -f %s;", ""), "1;2;a;b;");
}
