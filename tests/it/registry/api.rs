//! The REST API: routes, error codes, compatibility levels, limits and who may call it.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use super::{Registry, broker};
use crate::support::sandbox::Sandbox;

#[test]
fn routes_and_error_codes() {
    let node = broker();
    let mut registry = Registry::start(node.address());
    registry.run(include_str!("api.txt"));
    assert_eq!(
        Registry::start(node.address()).get("/schemas?deleted=true"),
        registry.get("/schemas?deleted=true")
    );
    kill(Pid::from_raw(registry.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert!(registry.child.wait().unwrap().success());
}

#[test]
fn seven_levels_in_three_formats() {
    // A schema is a set of letters, and can read the schemas of its subsets.
    let body = |schema_type: &str, letters: &str| {
        let names: Vec<char> = letters.chars().collect();
        let schema = match schema_type {
            "AVRO" => json!({ "type": "enum", "name": "E", "symbols": names }).to_string(),
            "JSON" => json!({ "enum": names }).to_string(),
            _ => names.iter().fold("syntax = \"proto3\";".to_owned(), |text, name| {
                format!("{text} message {name} {{}}")
            }),
        };
        json!({ "schemaType": schema_type, "schema": schema })
    };
    let node = broker();
    let registry = Registry::start(node.address());
    for kind in ["AVRO", "JSON", "PROTOBUF"] {
        registry.run(&format!(r#"PUT /config/{kind} {{"compatibility":"NONE"}} => {{}}"#));
        for letters in ["ABX", "ABCD"] {
            registry
                .run(&format!("POST /subjects/{kind}/versions {} => {{}}", body(kind, letters)));
        }
        let candidates = ["AZ", "ABCDE", "ABCDX", "ABC", "AB", "ABDC"];
        for (level, accepted) in [
            ("NONE", &candidates[..]),
            ("BACKWARD", &["ABCDE", "ABCDX", "ABDC"]),
            ("BACKWARD_TRANSITIVE", &["ABCDX"]),
            ("FORWARD", &["ABC", "AB", "ABDC"]),
            ("FORWARD_TRANSITIVE", &["AB"]),
            ("FULL", &["ABDC"]),
            ("FULL_TRANSITIVE", &[]),
        ] {
            registry.run(&format!(r#"PUT /config/{kind} {{"compatibility":"{level}"}} => {{}}"#));
            for letters in candidates {
                let path = format!("/compatibility/subjects/{kind}/versions?verbose=true");
                let verdict = registry.call("POST", &path, &[], &body(kind, letters).to_string());
                assert_eq!(
                    verdict["is_compatible"],
                    accepted.contains(&letters),
                    "{kind} {level} {letters}: {verdict}"
                );
                assert_eq!(verdict["messages"] == json!([]), accepted.contains(&letters));
            }
        }
    }
}

#[test]
fn protobuf_descriptors_and_built_in_imports() {
    let node = broker();
    let registry = Registry::start(node.address());
    let source = r#"syntax = "proto3";
        import "google/protobuf/timestamp.proto"; import "google/type/date.proto"; import "confluent/type/decimal.proto";
        message M { google.protobuf.Timestamp at = 1; google.type.Date day = 2; confluent.type.Decimal price = 3; }"#;
    registry.run(&format!(
        r#"POST /subjects/a/versions {} => {{"id":1}}"#,
        json!({ "schemaType": "PROTOBUF", "schema": source })
    ));
    let descriptor = registry.get("/schemas/ids/1?format=serialized")["schema"].take();
    assert!(!descriptor.as_str().unwrap().contains(' '), "{descriptor}");
    let body = json!({ "schemaType": "PROTOBUF", "schema": descriptor });
    registry.run(&format!(r#"POST /subjects/b/versions {body} => {{"id":1,"schema":"~message M","schemaType":"PROTOBUF"}}"#));
}

#[test]
fn one_text_with_different_meanings_has_different_guids() {
    let node = broker();
    let registry = Registry::start(node.address());
    let body = json!({ "schema": r#"["F"]"#, "references": [{ "name": "F", "subject": "f", "version": 1 }] }).to_string();
    for size in 1..=3 {
        registry.register(
            &format!(":.c{size}:f"),
            &json!({ "type": "fixed", "name": "F", "size": size }),
        );
        let guid =
            registry.call("POST", &format!("/subjects/:.c{size}:a/versions"), &[], &body)["guid"]
                .take();
        let found = registry.get(&format!("/schemas/guids/{}", guid.as_str().unwrap()));
        assert_eq!(found["references"][0]["subject"], format!(":.c{size}:f"));
    }
}

#[test]
fn size_nesting_and_reference_depth_are_limited() {
    let node = broker();
    let registry = Registry::start(node.address());
    let post =
        |body: &str| registry.call("POST", "/subjects/a/versions", &[], body)["error_code"].take();
    assert_eq!(post(&" ".repeat((4 << 20) + 1)), 413);
    assert_eq!(post(&r#"{"metadata":"#.repeat(10_000)), 400);
    assert_eq!(post(&json!({ "schema": "[".repeat(10_000) }).to_string()), 42201);
    assert_eq!(post(&json!({ "schema": "\"int\"", "metadata": { "properties": { "a": "x".repeat(1_100_000) } } }).to_string()), 42209);
    for depth in 0..=33 {
        let references =
            (depth > 0).then(|| json!([{ "name": format!("F{}", depth - 1), "subject": format!("s{}", depth - 1), "version": 1 }]));
        let body = json!({ "schema": { "type": "fixed", "name": format!("F{depth}"), "size": 1 }, "references": references });
        let expected = if depth <= 32 {
            json!({ "id": depth + 1 })
        } else {
            json!({ "error_code": 42201, "message": "~32 levels" })
        };
        registry.run(&format!("POST /subjects/s{depth}/versions {body} => {expected}"));
    }
}

#[test]
fn a_web_page_cannot_write() {
    let node = broker();
    let registry = Registry::start(node.address());
    let post = |headers: &[(&str, &str)]| {
        registry.call("POST", "/subjects/a/versions", headers, r#"{"schema":"\"int\""}"#)
    };
    assert_eq!(post(&[("origin", "https://page.example")])["error_code"], 403);
    assert_eq!(post(&[("origin", "null")])["error_code"], 403);
    assert_eq!(
        post(&[("origin", "http://rebound.example"), ("host", "rebound.example")])["error_code"],
        403
    );
    for form in [
        "text/plain",
        "text/plain; x=application/json",
        "application/x-www-form-urlencoded",
        "multipart/form-data",
    ] {
        assert_eq!(post(&[("content-type", form)])["error_code"], 415);
    }
    let browse = |host| {
        registry.call("GET", "/subjects", &[("user-agent", "Mozilla/5.0"), ("host", host)], "")
    };
    assert_eq!(browse("rebound.example")["error_code"], 403);
    assert_eq!(browse("localhost"), json!([]));
    assert_eq!(
        post(&[("host", "registry.example"), ("content-type", "application/json; charset=utf-8")])
            ["id"],
        1
    );
}

#[test]
fn fixed_users_must_authenticate() {
    let node = broker();
    let registry = Registry::spawn(
        Sandbox::new()
            .command(&["-b", node.address()])
            .env("KLOG_SCHEMA_REGISTRY_USERS", "x:y a:b"),
    );
    registry.run("GET / => {}\nGET /subjects => error 401\nGET /schemas/ids/1 => error 401");
    let list =
        |credentials| registry.call("GET", "/subjects", &[("authorization", credentials)], "");
    assert_eq!(list("Basic YTpi"), json!([]));
    // A broker without SASL would accept any of these.
    for wrong in ["Basic YTpj", "Basic !", "Bearer token", "YTpi"] {
        assert_eq!(list(wrong)["error_code"], 401, "{wrong}");
    }
}
