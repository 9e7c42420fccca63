//! Compatibility with the requests of Confluent's clients, and with the records that Confluent's
//! registry wrote to `_schemas`.

use serde_json::{Value, json};

use super::{Registry, broker};
use crate::support::Node;
use crate::support::sandbox::Sandbox;

/// Starts a registry on a topic that has these values as first versions, with ids from 1.
fn inherit(node: &Node, sandbox: &Sandbox, versions: &[Value]) -> Registry {
    sandbox
        .run(&format!("topic create _schemas -p 1 -c cleanup.policy=compact -b {}", node.address()))
        .assert_success();
    let lines = versions.iter().zip(1..).map(|(value, id)| {
        let mut value = value.clone();
        (value["id"], value["version"]) = (json!(id), json!(1));
        format!(
            "{}\t{value}\n",
            json!({ "keytype": "SCHEMA", "subject": value["subject"], "version": 1, "magic": 1 })
        )
    });
    sandbox.produce(
        &format!("_schemas -K \t -b {}", node.address()),
        &lines.collect::<Vec<_>>().concat(),
    );
    Registry::start(node.address())
}

#[test]
fn java_serializers_find_schemas_that_they_inline_and_respell() {
    let node = broker();
    Registry::start(node.address()).run(include_str!("java_lookup.txt"));
}

#[test]
fn every_config_key_is_applied_or_rejected() {
    let node = broker();
    Registry::start(node.address()).run(include_str!("config.txt"));
}

#[test]
fn versions_metadata_and_list_parameters() {
    let node = broker();
    Registry::start(node.address()).run(include_str!("versions.txt"));
}

/// The expected values are the output of `Schema.updateHash` in Confluent's Java client 7.5.3.
#[test]
fn guids_hash_metadata_and_rules() {
    let node = broker();
    let registry = Registry::start(node.address());
    let rule = json!({
        "name": "r", "doc": "d", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "tags": ["b", "a"], "params": { "k": "v", "j": "w" },
        "expr": "true", "onSuccess": "NONE", "onFailure": "DLQ", "disabled": true,
    });
    let rules = json!({ "domainRules": [rule], "migrationRules": [{ "name": "m", "mode": "UPGRADE", "type": "JSONATA" }] });
    let owner = json!({ "properties": { "owner": "x" } });
    let sets = json!({
        "tags": { "b": ["Z", "PII", "Z"], "a": ["X"] }, "properties": { "n": 1, "\u{ff5e}": "x", "\u{1f600}": true }, "sensitive": ["z", "n"],
    });
    for (metadata, rule_set, guid) in [
        (json!({}), Value::Null, "cecc02e2-232b-87f1-1b0c-aa0e70dbb74d"),
        (owner.clone(), Value::Null, "78aed40f-c3de-ffc7-4e70-adae86c555e4"),
        (sets, Value::Null, "07862299-bb89-1a3f-fc1f-a8694cebbd53"),
        (
            Value::Null,
            json!({ "domainRules": [{ "name": "r", "type": "CEL" }] }),
            "dc96e2f4-9342-e730-e039-77dacc470482",
        ),
        (owner, rules, "b27c5062-1c0b-dc82-fb9e-7ea53d05f879"),
    ] {
        let body = json!({ "schema": "\"string\"", "metadata": metadata, "ruleSet": rule_set });
        registry.run(&format!(r#"POST /subjects/{guid}/versions {body} => {{"guid":"{guid}"}}"#));
    }
    // The hash has no separators, so this would get the second GUID above.
    let colliding = r#"{"schema":"\"string\"","metadata":{"properties":{"own":"erx"}}}"#;
    let guid = registry.call("POST", "/subjects/colliding/versions", &[], colliding)["guid"].take();
    assert_eq!(
        registry.get(&format!("/schemas/guids/{}", guid.as_str().unwrap()))["subject"],
        "colliding"
    );
}

#[test]
fn guids_of_confluent_and_of_earlier_releases_both_resolve() {
    const CONFLUENT: &str = "78aed40f-c3de-ffc7-4e70-adae86c555e4";
    const RELEASED: &str = "b3292578-0ee8-9228-4c01-707641d794eb";
    // Confluent stores no GUID here, and klog 0.1.1 stored its own.
    for (stored, shown) in [(None, CONFLUENT), (Some(RELEASED), RELEASED)] {
        let node = broker();
        let sandbox = Sandbox::new();
        let version = json!({ "subject": "a", "guid": stored, "schema": "\"string\"", "metadata": { "properties": { "owner": "x" } } });
        let registry = inherit(&node, &sandbox, &[version]);
        let lookups = [CONFLUENT, RELEASED]
            .map(|guid| format!(r#"GET /schemas/guids/{guid} => {{"id":1,"guid":"{shown}"}}"#))
            .join("\n");
        registry.run(&format!(
            "{lookups}\nDELETE /subjects/a => [1]\n\
             {lookups}\nDELETE /subjects/a?permanent=true => [1]"
        ));
        registry.run(&format!(
            "GET /schemas/guids/{CONFLUENT} => error 40403\nGET /schemas/guids/{RELEASED} => \
             error 40403"
        ));
    }
}

#[test]
fn inherited_schemas_stay_readable_and_can_evolve() {
    let avro = |more: &str| {
        format!(
            r#"{{"type":"record","name":"a-b","fields":[{{"name":"1 x","type":"int"}}{more}]}}"#
        )
    };
    let json_schema = |odd: &str, more: &str| {
        format!(r#"{{"additionalProperties":false,"properties":{{"a":{odd}{more}}}}}"#)
    };
    let proto = |more: &str| {
        format!(
            r#"syntax = "proto3"; message M {{ reserved 1; int32 a = 1; {more} }} enum E {{ B = 1; A = 0; C = 1; }}"#
        )
    };
    // The type, the inherited schema, a compatible one, an incompatible one, a payload, and what it
    // decodes to.
    let mut rows = vec![
        (
            "AVRO",
            avro(""),
            avro(r#",{"name":"b","type":"int","default":0}"#),
            avro(r#",{"name":"b","type":"int"}"#),
            "\x04",
            r#"{"1 x":2}"#,
        ),
        (
            "PROTOBUF",
            proto(""),
            proto("int32 b = 2;"),
            proto("").replace("int32", "string"),
            "\0\x08\x02",
            r#"{"a":2}"#,
        ),
    ];
    for odd in [
        r#"{"type":"any"}"#,
        r#"{"pattern":"("}"#,
        r##"{"$ref":"urn:absent#/a"}"##,
        r#"{"$ref":"urn:absent"}"#,
    ] {
        let old = json_schema(odd, "");
        let new = json_schema(odd, r#","b":{"type":"string"}"#);
        rows.push(("JSON", old, new, json_schema("false", ""), r#"{"a": 2}"#, r#"{"a":2}"#));
    }
    let node = broker();
    let sandbox = Sandbox::new();
    let versions = rows.iter().zip(1..).map(|(row, id)| json!({ "subject": format!("t{id}-value"), "schemaType": row.0, "schema": row.1 }));
    let registry = inherit(
        &node,
        &sandbox,
        &versions.chain([json!({ "subject": "unknown", "schema": "[1]" })]).collect::<Vec<_>>(),
    );
    let flags = format!("-b {} --registry {}", node.address(), registry.url);
    for ((schema_type, old, new, incompatible, payload, decoded), id) in rows.iter().zip(1_u8..) {
        let body = |schema: &str| json!({ "schemaType": schema_type, "schema": schema });
        sandbox.run(&format!("topic create t{id} -b {}", node.address())).assert_success();
        std::fs::write(sandbox.path("value"), format!("\0\0\0\0{}{payload}", char::from(id)))
            .unwrap();
        sandbox
            .run(&format!("produce t{id} {flags} --whole {}", sandbox.path("value").display()))
            .assert_success();
        assert_eq!(
            sandbox
                .run(&format!("consume t{id} -e -s value=auto {flags}"))
                .assert_success()
                .stdout
                .trim_end(),
            *decoded,
            "{old}"
        );
        registry.run(&format!("POST /subjects/t{id}-value {} => {{\"id\":{id}}}", body(old)));
        registry.run(&format!("POST /subjects/fresh/versions {} => error 42201", body(new)));
        registry.run(&format!("POST /subjects/copy{id}/versions {} => {{\"id\":{id}}}", body(old)));
        registry.run(&format!(
            "POST /subjects/t{id}-value/versions {} => error 409",
            body(incompatible)
        ));
        registry.run(&format!(
            "POST /subjects/t{id}-value/versions {} => {{\"version\":2}}",
            body(new)
        ));
    }
    // Records are not written without the checks that their schema asks for.
    std::fs::write(sandbox.path("value"), "{}").unwrap();
    sandbox
        .run(&format!(
            "produce t3 --value-schema t3-value -l {} {flags}",
            sandbox.path("value").display()
        ))
        .assert_failure(1, &["cannot apply"]);
    registry.run(
        r#"POST /subjects/unknown {"schema":"[1]"} => {"version":1}
        POST /subjects/unknown/versions {"schema":["int"]} => {"error_code":42201,"message":"~set the level to NONE"}
        PUT /config/unknown {"compatibility":"NONE"} => {}
        POST /subjects/unknown/versions {"schema":["int"]} => {"version":2}"#,
    );
}
