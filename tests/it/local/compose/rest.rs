//! The REST proxies of Confluent and Redpanda in a Compose project.

use super::{BROKER, Project, assert_contains};
use crate::support::http;

const DRY_RUN: &str = "cluster up -f compose.yml --dry-run";

fn confluent(variables: &str) -> String {
    format!(
        "{BROKER}  proxy:\n    image: confluentinc/cp-kafka-rest:8.0.0\n    ports: ['${{P1}}:8086']\n    \
         environment: {{KAFKA_REST_LISTENERS: 'http://0.0.0.0:8086', {variables}}}\n"
    )
}

fn redpanda(flags: &str, port: u16) -> String {
    format!(
        "services:\n  broker:\n    image: redpandadata/redpanda\n    command: redpanda start {flags}\n    \
         ports: ['${{P0}}:9092', '${{P1}}:{port}']\n"
    )
}

#[test]
fn confluent_rest_proxy_is_replaced_on_its_port() {
    let project = Project::new(&confluent(""));
    project.up();
    project.klog("topic create orders").assert_success();
    let address = project.address(1);
    let request = format!("GET /topics HTTP/1.0\r\nHost: {address}\r\n\r\n");
    assert_eq!(http::send_request(&address, &request), (200, r#"["orders"]"#.to_owned()));

    project.klog("cluster up -d -f compose.yml --without rest").assert_success();
    assert!(!project.is_listening(1));
}

#[test]
fn rest_proxy_is_replaced_unless_it_has_its_own_security() {
    const ADDRESS: &str = "--pandaproxy-addr internal://0.0.0.0:8082,external://0.0.0.0:18082";
    const LOGIN: &str = "--set pandaproxy.pandaproxy_api[0].authentication_method=http_basic";
    let local = "services:\n  broker:\n    image: confluentinc/confluent-local\n    ports: ['${P0}:9092', '${P1}:8082']\n";
    for (text, is_replaced, warning) in [
        (redpanda(ADDRESS, 18082), true, ""),
        (redpanda("", 8082), true, ""),
        (redpanda("", 9644), false, ""),
        (redpanda(LOGIN, 8082), false, "authentication_method; add --with rest"),
        (local.to_owned(), true, ""),
        (confluent("KAFKA_REST_CLIENT_SASL_MECHANISM: PLAIN"), true, ""),
        (confluent("KAFKA_REST_ACCESS_CONTROL_ALLOW_ORIGIN: '*'"), true, "--allow-origin"),
        (confluent("KAFKA_REST_AUTHENTICATION_METHOD: BASIC"), false, "AUTHENTICATION_METHOD; add"),
        (confluent("").replace("http://", "https://"), false, "KAFKA_REST_LISTENERS; add"),
    ] {
        let project = Project::new(&text);
        let plan = project.klog(DRY_RUN).assert_success();
        let url = format!("http://{}", project.address(1));
        assert_eq!(plan.stdout.contains(&url), is_replaced, "{text}{plan:?}");
        assert_contains(&plan.stderr, &[warning]);
    }
}
