//! Schema ids and references that mean different things in different contexts.

use std::fs;

use serde_json::{Value, json};

use super::{Registry, broker};
use crate::support::sandbox::Sandbox;

fn money(first: &str, second: &str) -> Value {
    json!({ "type": "record", "name": "Money", "fields": [{ "name": first, "type": "int" }, { "name": second, "type": "int" }] })
}

fn pay() -> Value {
    json!({ "type": "record", "name": "Pay", "fields": [{ "name": "total", "type": "Money" }] })
}

/// Gives id 2 to `other-value` in the default context and to `pay-value` in `.eu`. Each references
/// the `money` of its context.
fn register_both(registry: &Registry) {
    let body = json!({ "schema": pay(), "references": [{ "name": "Money", "subject": "money", "version": 1 }] });
    registry.register("money", &money("cents", "units"));
    registry.register(":.eu:money", &money("units", "cents"));
    for subject in ["other-value", ":.eu:pay-value"] {
        registry.run(&format!(r#"POST /subjects/{subject}/versions {body} => {{"id":2}}"#));
    }
}

#[test]
fn the_subject_selects_the_context() {
    let node = broker();
    let registry = Registry::start(node.address());
    register_both(&registry);
    registry.run(
        r#"GET /schemas/ids/2 => {"subject":"other-value"}
        GET /schemas/ids/2?subject=unknown-value => {"subject":"other-value"}
        GET /schemas/ids/2?subject=pay-value => {"subject":":.eu:pay-value","references":[{"subject":":.eu:money"}]}
        GET /schemas/ids/2/versions?subject=pay-value => [{"subject":":.eu:pay-value"}]
        GET /schemas/ids/1?subject=money => {"subject":"money"}
        GET /schemas/ids/1?subject=:.us:money => error 40403
        GET /subjects/pay-value/versions/latest => {"subject":":.eu:pay-value","references":[{"subject":":.eu:money"}]}
        GET /subjects/:.us:pay-value/versions/latest => error 40401
        GET /subjects/:.eu:pay-value/versions/1 => {"references":[{"subject":"money"}]}
        GET /subjects/:.eu:pay-value/versions/1?referenceFormat=qualified => {"references":[{"subject":":.eu:money"}]}
        POST /subjects/:.eu:mixed/versions {"schema":["Money"],"references":[{"name":"Money","subject":":.:money","version":1}]} => {"id":3}
        GET /schemas/ids/3?subject=mixed => {"references":[{"subject":":.:money"}]}"#,
    );
    let body = json!({ "schema": pay(), "references": [{ "name": "Money", "subject": "money", "version": 1 }] });
    registry.run(&format!(r#"POST /subjects/pay-value {body} => {{"subject":":.eu:pay-value"}}"#));
}

#[test]
fn records_use_the_references_of_their_own_context() {
    const VALUE: &str = r#"{"total":{"units":1,"cents":2}}"#;
    let node = broker();
    let sandbox = Sandbox::new();
    let registry = Registry::start(node.address());
    register_both(&registry);
    let flags = format!("-b {} --registry {}", node.address(), registry.url);
    sandbox.run(&format!("topic create pay -p 1 -b {}", node.address())).assert_success();
    for selector in [":.eu:pay-value", ":.eu:pay-value:1", "pay-value", "id:2"] {
        sandbox.produce(&format!("pay --value-schema {selector} {flags}"), VALUE);
    }
    assert_eq!(
        sandbox.run(&format!("consume pay -e -s value=raw {flags}")).assert_success().stdout,
        "\0\0\0\0\x02\x02\x04\n".repeat(4)
    );
    assert_eq!(
        sandbox.run(&format!("consume pay -e -s value=avro {flags}")).assert_success().stdout,
        format!("{VALUE}\n").repeat(4)
    );
}

#[test]
fn imports_and_references_are_registered_in_the_context_of_their_schema() {
    let node = broker();
    let sandbox = Sandbox::new();
    let registry = Registry::start(node.address());
    fs::write(sandbox.path("money.avsc"), money("units", "cents").to_string()).unwrap();
    fs::write(sandbox.path("pay.avsc"), pay().to_string()).unwrap();
    let register = |words: &str| {
        let done = sandbox.run(&format!(
            "schema register {words} {} --json --registry {}",
            sandbox.path("pay.avsc").display(),
            registry.url
        ));
        assert!(done.assert_success().stdout.contains("registered"), "{words}");
    };
    register(":.eu:a");
    registry.run(r#"GET /subjects => [":.eu:Money",":.eu:a"]"#);
    // A look-up of these subjects finds those of .eu.
    register("a");
    registry.run(r#"GET /subjects => [":.eu:Money",":.eu:a","Money","a"]"#);
    registry.register("Money", &money("cents", "units"));
    register(":.eu:b --reference Money=Money");
    registry.run(
        r#"GET /subjects/:.eu:b/versions/1 => {"references":[{"subject":"Money","version":1}]}"#,
    );
}
