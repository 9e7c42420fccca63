//! The v2 routes that describe and produce.

use serde_json::json;

use super::Rest;
use crate::support::Node;
use crate::support::cli::ok_words;
use crate::support::registry::node_with_registry;
use crate::support::sandbox::Sandbox;

fn media_type(format: &str) -> String {
    format!("application/vnd.kafka.{format}.v2+json")
}

#[test]
fn topics_partitions_and_brokers_are_described() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2 -c retention.ms=7200000", "");
    ok_words(&node, "produce t -p 1", "a\nb\n");
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let id = &rest.get("/brokers")["brokers"][0];
    let replicas = json!([{ "broker": id, "leader": true, "in_sync": true }]);
    let second = json!({ "partition": 1, "leader": id, "replicas": replicas });
    assert_eq!(rest.get("/topics/"), json!(["t"]));
    let topic = rest.get("/topics/t");
    assert_eq!(topic["configs"]["retention.ms"], "7200000");
    assert_eq!(topic["partitions"][1], second);
    assert_eq!(rest.get("/topics/t/partitions"), topic["partitions"]);
    assert_eq!(rest.get("/topics/t/partitions/1"), second);
    let offsets = rest.get("/topics/t/partitions/1/offsets");
    assert_eq!(offsets, json!({ "beginning_offset": 0, "end_offset": 2 }));

    rest.send("GET /topics/other", &[], "").assert_error(40401, "does not exist");
    rest.send("GET /topics/t/partitions/2", &[], "").assert_error(40402, "no partition 2");
    rest.send("PUT /topics/t", &[], "").assert_error(405, "PUT");
    ok_words(&node, "topic delete t -y", "");
    assert_eq!(rest.get("/topics"), json!([]));
}

#[test]
fn json_and_binary_records_are_stored_with_an_offset_each() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2 -c max.message.bytes=1000", "");
    let rest = Rest::start(&Sandbox::new(), &format!("-b {}", node.address()));
    let json = media_type("json");
    let body = r#"{"records": [
        {"key": "k", "value": {"n": 12345678901234567890.10,
                               "s": "a \" b\\"}, "partition": 1},
        {"key": 7, "value": null, "partition": 1}]}"#;
    let stored =
        |offset| json!({ "partition": 1, "offset": offset, "error_code": null, "error": null });
    let expected = json!({ "offsets": [stored(0), stored(1)], "key_schema_id": null, "value_schema_id": null });
    assert_eq!(rest.post("/topics/t", &format!("{json}; charset=utf-8"), body).ok(), expected);
    let binary = r#"{"records":[{"key":"aw==","value":"S2Fma2E"}]}"#;
    rest.post("/topics/t/partitions/1", &media_type("binary"), binary).ok();

    for (content_type, body, code, words) in [
        (&json, r#"{"records":[{"value":1},{"id":1}]}"#, 422, "unknown field `id`"),
        (&json, r#"{"records":[]}"#, 422, "empty"),
        (&json, r#"{"records":[{"value":1}"#, 400, "EOF"),
        (&json, r#"{"records":[{"value":1},{"partition":2}]}"#, 40402, "no partition 2"),
        (&media_type("binary"), r#"{"records":[{"value":"a b"}]}"#, 422, "records[0].value"),
        (
            &media_type("avro"),
            r#"{"value_schema_id":1,"records":[{"value":1}]}"#,
            422,
            "--registry",
        ),
        (&media_type("jsno"), binary, 415, "unknown type"),
    ] {
        rest.post("/topics/t", content_type, body).assert_error(code, words);
    }
    assert_eq!(
        ok_words(&node, "consume t -e -f %k=%s(%S);", ""),
        r#""k"={"n":12345678901234567890.10,"s":"a \" b\\"}(44);7=(-1);k=Kafka(5);"#
    );

    let mixed = json!({ "records": [{ "value": "x".repeat(2000) }, { "value": 1 }] });
    let offsets = &rest.post("/topics/t/partitions/1", &json, mixed.to_string()).ok()["offsets"];
    assert_eq!([&offsets[0]["error_code"], &offsets[0]["offset"]], [&json!(50002), &json!(null)]);
    assert_eq!(offsets[1], stored(3));
}

#[test]
fn schemas_are_registered_and_then_named_by_id() {
    let (node, registry) = node_with_registry();
    let rest =
        Rest::start(&Sandbox::new(), &format!("-b {} --registry {registry}", node.address()));
    let avro =
        r#"{"type":"record","name":"U","fields":[{"name":"name","type":["null","string"]}]}"#;
    let protobuf = r#"syntax = "proto3"; message U { string name = 1; }"#;
    let json_schema = r#"{"type":"object","properties":{"name":{"type":"string"}}}"#;
    for (format, schema, name) in [
        ("avro", avro, json!({ "string": "ada" })),
        ("protobuf", protobuf, json!("ada")),
        ("jsonschema", json_schema, json!("ada")),
    ] {
        let post = |body: serde_json::Value| {
            rest.post(&format!("/topics/{format}"), &media_type(format), body.to_string())
        };
        let good = json!({ "value": { "name": name } });
        let id = post(json!({ "value_schema": schema, "records": [good] })).ok()["value_schema_id"]
            .clone();
        assert_eq!(
            post(json!({ "value_schema_id": id, "records": [good] })).ok()["value_schema_id"],
            id
        );

        let bad = json!({ "value": { "name": [] } });
        post(json!({ "value_schema_id": id, "records": [good, bad] }))
            .assert_error(42203, "records[1]");
        post(json!({ "records": [good] })).assert_error(42202, "value_schema");
        post(json!({ "value_schema_id": id, "records": [{ "key": 1 }] }))
            .assert_error(42201, "key_schema");
        post(json!({ "value_schema": "{", "records": [good] })).assert_error(42205, "");
        let stored =
            ok_words(&node, &format!("consume {format} -e -s auto --registry {registry}"), "");
        assert_eq!(stored, "{\"name\":\"ada\"}\n".repeat(2));
    }
    let other_type = r#"{"value_schema_id":1,"records":[{"value":{"name":"ada"}}]}"#;
    rest.post("/topics/avro", &media_type("protobuf"), other_type).assert_error(42205, "AVRO");
}

#[test]
fn protobuf_is_read_in_its_standard_json() {
    let (node, registry) = node_with_registry();
    let rest =
        Rest::start(&Sandbox::new(), &format!("-b {} --registry {registry}", node.address()));
    let schema = r#"syntax = "proto3";
        message M { int64 big_n = 1; repeated uint64 ids = 2; map<sint64, int32> by_id = 3; }"#;
    let value = json!({ "bigN": "9007199254740993", "ids": ["1"], "byId": { "-2": 3 } });
    let request = json!({ "value_schema": schema, "records": [{ "value": value }] });
    rest.post("/topics/t", &media_type("protobuf"), request.to_string()).ok();
    let accept = format!("Accept: {}", media_type("protobuf"));
    let records = rest.send("GET /topics/t/partitions/0/records?offset=0", &[&accept], "").ok();
    assert_eq!(records[0]["value"], value);
}

#[test]
fn a_number_may_be_in_quotes() {
    let (node, registry) = node_with_registry();
    let rest =
        Rest::start(&Sandbox::new(), &format!("-b {} --registry {registry}", node.address()));
    let post = |body: &str| rest.post("/topics/t", &media_type("avro"), body);
    post(r#"{"value_schema":"\"int\"","value_schema_id":null,"records":[{"value":1}]}"#).ok();
    post(r#"{"value_schema_id":"1","records":[{"value":2,"partition":"0"}]}"#).ok();
    post(r#"{"value_schema_id":"one","records":[{"value":3}]}"#).assert_error(422, "whole number");
    assert_eq!(
        ok_words(&node, &format!("consume t -e -s auto --registry {registry}"), ""),
        "1\n2\n"
    );
}
