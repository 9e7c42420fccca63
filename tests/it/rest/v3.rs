//! The v3 routes.

use std::io::{BufRead as _, BufReader, Write as _};

use serde_json::{Value, json};

use super::Rest;
use crate::support::Node;
use crate::support::cli::{ok_words, topic_config};
use crate::support::registry::node_with_registry;
use crate::support::sandbox::Sandbox;

const JSON: &str = "application/json";

fn topics_path(rest: &Rest) -> String {
    let clusters = rest.get("/v3/clusters");
    format!("/v3/clusters/{}/topics", clusters["data"][0]["cluster_id"].as_str().unwrap())
}

#[test]
fn topics_are_created_listed_and_deleted() {
    let node = Node::start();
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let topics = topics_path(&rest);
    let configs = json!([{ "name": "cleanup.policy", "value": "compact" }]);
    let mut new = json!({ "topic_name": "t", "partitions_count": 3, "configs": configs, "validate_only": true });
    assert_eq!(rest.post(&topics, JSON, new.to_string()).ok()["topic_name"], "t");
    assert_eq!(rest.get(&topics)["data"], json!([]));

    new["validate_only"] = json!(false);
    let created = rest.post(&topics, JSON, new.to_string());
    assert_eq!(created.status, 201, "{created:?}");
    let topic = created.json();
    assert_eq!([&topic["partitions_count"], &topic["replication_factor"]], [3, 1]);
    assert_eq!(topic["metadata"]["self"], format!("http://{}{topics}/t", rest.process.address));
    assert_eq!(rest.get(&format!("{topics}/t")), topic);
    assert_eq!(rest.get(&topics)["data"], json!([topic]));
    assert!(topic_config(&node, "t", "cleanup.policy").contains("compact"));
    rest.post(&topics, JSON, new.to_string()).assert_error(40002, "already exists");

    rest.send(&format!("GET {topics}/t/configs"), &[], "").assert_error(404, "of the v3 API");
    rest.send("DELETE /v3/clusters/other/topics/t", &[], "").assert_error(404, "cluster 'other'");
    rest.send(&format!("DELETE {topics}/_schemas"), &[], "").assert_error(400, "schema registry");
    assert_eq!(rest.send(&format!("DELETE {topics}/t"), &[], "").status, 204);
    rest.send(&format!("DELETE {topics}/t"), &[], "").assert_error(40403, "does not exist");
}

#[test]
fn each_record_of_a_body_gets_a_report_in_order() {
    let (node, registry) = node_with_registry();
    let flags = format!("-b {} --registry {registry} --allow-expired", node.address());
    let rest = Rest::start(&Sandbox::new(), &flags);
    let schema =
        r#"{"type":"record","name":"R","namespace":"n","fields":[{"name":"id","type":"int"}]}"#;
    let records = [
        json!({
            "partition_id": 0,
            "headers": [{ "name": "h", "value": "dg==" }],
            "key": { "type": "BINARY", "data": "a2V5" },
            "value": { "type": "STRING", "data": "} \"{" },
            "timestamp": "2021-02-05T19:14:42Z",
        }),
        json!({ "value": { "type": "AVRO", "schema": schema, "data": { "id": 1 } } }),
        json!({ "value": { "data": { "id": "x" } } }),
        json!({ "value": { "data": { "id": 2 } } }),
        json!({ "partition_id": 5, "value": { "type": "JSON", "data": 1 } }),
        json!({ "value": { "schema_id": 1, "subject_name_strategy": "RECORD_NAME", "data": { "id": 3 } } }),
    ];
    let body = String::from_iter(records.iter().map(|record| format!("{record:#}")));
    let path = format!("{}/t/records", topics_path(&rest));
    rest.post(&path, JSON, &body[..body.len() - 1]).assert_error(400, "middle of a record");
    let reply = rest.post(&path, JSON, body);
    let reports = Vec::from_iter(reply.body.lines().map(|line| line.parse::<Value>().unwrap()));
    let column = |name| {
        Value::from_iter(reports.iter().map(|report: &Value| report.get::<&str>(name).cloned()))
    };
    assert_eq!(column("error_code"), json!([200, 200, 400, 200, 40403, 200]), "{reply:?}");
    assert_eq!(column("offset"), json!([0, 1, null, 2, null, 3]));
    assert_eq!(reports[0]["timestamp"], "2021-02-05T19:14:42Z");
    assert_eq!(reports[0]["key"], json!({ "type": "BINARY", "size": 3 }));
    let latest = json!({ "type": "AVRO", "subject": "t-value", "schema_id": 1, "schema_version": 1, "size": 6 });
    assert_eq!(reports[3]["value"], latest);
    assert_eq!(reports[5]["value"]["subject"], "n.R");

    let first = ok_words(&node, "consume t -o 0:1 -f %k|%s|%h|%T", "");
    assert_eq!(first, "key|} \"{|h=v|1612552482000");
    let others = ok_words(&node, &format!("consume t -o 1 -e -s auto --registry {registry}"), "");
    assert_eq!(others, "{\"id\":1}\n{\"id\":2}\n{\"id\":3}\n");
}

#[test]
fn a_record_that_retention_would_delete_is_refused() {
    let node = Node::start();
    ok_words(&node, "topic create week", "");
    ok_words(&node, "topic create always -c retention.ms=-1", "");
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let post = |topic: &str, timestamp: Value| {
        let record = json!({ "value": { "type": "STRING", "data": "v" }, "timestamp": timestamp });
        let path = format!("{}/{topic}/records", topics_path(&rest));
        rest.post(&path, JSON, record.to_string()).json()
    };
    let old = json!("2021-02-05T19:14:42Z");

    let refused = post("week", old.clone());
    assert_eq!(refused["error_code"], 400, "{refused}");
    assert!(refused["message"].as_str().unwrap().contains("--allow-expired"), "{refused}");
    assert_eq!(post("week", Value::Null)["offset"], 0);
    assert_eq!(post("always", old)["offset"], 0);
}

#[test]
fn a_stream_reports_each_record_before_the_next_is_sent() {
    let node = Node::start();
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let mut stream = rest.connect();
    let path = format!("{}/t/records", topics_path(&rest));
    write!(stream, "POST {path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n")
        .unwrap();
    let lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
    let mut reports = lines.filter(|line| line.starts_with('{'));
    let mut exchange = |text: &str| {
        for byte in text.chars() {
            write!(stream, "1\r\n{byte}\r\n").unwrap();
        }
        reports.next().unwrap().parse::<Value>().unwrap()
    };
    assert_eq!(exchange(r#"{"value":{"type":"JSON","data":"\"}"}}"#)["offset"], 0);
    assert_eq!(exchange("\n{\"valeu\":1}")["error_code"], 400);
    assert_eq!(exchange(r#"{"value":{"type":"JSON","data":2}}"#)["offset"], 1);
    assert_eq!(exchange(",")["error_code"], 400);
    assert_eq!(ok_words(&node, "consume t -e", ""), "\"\\\"}\"\n2\n");
}
