//! Registries that check compatibility only against a given version, such as Karapace and Redpanda.

use serde_json::json;

use crate::support::Node;
use crate::support::mock_http::MockServer;
use crate::support::sandbox::Sandbox;

/// Subject `s` has the versions 1 and 3, and only version 1 conflicts with a new schema. `known`
/// has the schema already.
fn registry(level: &'static str, no_route: &'static str) -> MockServer {
    MockServer::start(None, move |_, target| {
        let version = |number: i32| json!({ "subject": "s", "version": number, "id": number, "schema": "\"int\"" });
        let body = match target.split('?').next().unwrap() {
            "/subjects" => json!(["known", "s"]),
            "/subjects/s/versions" | "/subjects/known/versions" => json!([1, 3]),
            "/subjects/s/versions/1" | "/subjects/known" => version(1),
            "/subjects/s/versions/3" | "/subjects/s/versions/latest" => version(3),
            "/config" | "/config/s" | "/config/known" => json!({ "compatibilityLevel": level }),
            "/compatibility/subjects/s/versions/3" => json!({ "is_compatible": true }),
            path if path.starts_with("/compatibility/") && path.ends_with("/1") => {
                json!({ "is_compatible": false, "messages": ["conflicts with 1"] })
            }
            path if path.starts_with("/subjects/") || path.starts_with("/config/") => {
                return ("404 Not Found", json!({ "error_code": 40401 }).to_string());
            }
            _ => return ("404 Not Found", no_route.to_owned()),
        };
        ("200 OK", body.to_string())
    })
}

#[test]
fn level_decides_which_versions_are_checked() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let write = |name: &str, text: &str| {
        std::fs::write(sandbox.path(name), text).unwrap();
        sandbox.path(name).display().to_string()
    };
    let schema = write("s.avsc", "\"long\"");
    let invalid = write("invalid.avsc", r#"{"type": "record"}"#);
    let file =
        write("s.yaml", "schemas: [{subject: s, file: s.avsc}, {subject: new, file: s.avsc}]");
    let karapace = r#""Not Found""#;
    let redpanda = r#"{"message": "Not found", "code": 404}"#;

    for (level, no_route, is_compatible) in [
        ("BACKWARD", karapace, true),
        ("NONE", redpanda, true),
        ("FULL_TRANSITIVE", karapace, false),
        ("BACKWARD_TRANSITIVE", redpanda, false),
    ] {
        let server = registry(level, no_route);
        let flags = format!("-b {} -X schema.registry.url={}", node.address(), server.url);
        let run = |words: String| sandbox.run(&format!("{words} {flags}"));
        for words in [format!("schema check s {schema}"), format!("apply -f {file} --dry-run")] {
            let output = run(words);
            let text = format!("{}{}", output.stdout, output.stderr);
            assert_eq!(text.contains("conflicts with 1"), !is_compatible, "{level}: {text}");
            if is_compatible {
                output.assert_success();
            } else {
                output.assert_failure(1, &[]);
            }
        }
        run(format!("schema check known {schema}")).assert_success();
        run(format!("schema check new {schema}")).assert_success();
        assert_eq!(run(format!("schema check new {invalid}")).stdout, "");
    }
}
