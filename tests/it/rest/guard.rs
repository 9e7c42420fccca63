//! Who may use the proxy, and as whom.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::Rest;
use crate::support::cli::ok_words;
use crate::support::sandbox::{CommandOutput, Sandbox, up_from};
use crate::support::system::output_within;
use crate::support::{Node, TEST_TIMEOUT, oauth, tls, until};

const SECURED: &str = "
sasl: SCRAM-SHA-256
topics: { orders: {}, salaries: {} }
users:
  - { name: alice, password: alice-secret }
  - { name: bob, password: bob-secret }
acls:
  - { user: alice, allow: [read, write], topic: salaries }
  - { user: bob, allow: read, topic: orders }
";

fn basic(user_info: &str) -> String {
    format!("Authorization: Basic {}", STANDARD.encode(user_info))
}

#[test]
fn a_web_page_gets_nothing_unless_its_origin_is_allowed() {
    let node = Node::start();
    let flags = "--allow-origin HTTP://App.example:80/ --allow-host proxy";
    let rest = Rest::start(&Sandbox::new(), &format!("-b {} {flags}", node.address()));
    for headers in [
        &["Origin: http://other.example"][..],
        &["Origin: http://app.example:8080"],
        &["Origin: null"],
        &["Sec-Fetch-Site: cross-site"],
        &["Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: document"],
        &["Host: rebound.example", "Origin: http://rebound.example", "Sec-Fetch-Site: same-origin"],
    ] {
        for request in ["POST /topics/t", "GET /topics", "OPTIONS /topics/t"] {
            let reply = rest.send(request, headers, "");
            reply.assert_error(403, "--allow-");
            assert!(!reply.head.contains("access-control"), "{reply:?}");
        }
    }
    assert_eq!(rest.get("/topics"), json!([]));

    rest.send("POST /topics/t", &["Host: Proxy:8082"], "named").ok();
    rest.send("GET /topics", &["Sec-Fetch-Site: none"], "").ok();
    let page = ["Origin: http://app.example", "Access-Control-Request-Headers: content-type"];
    let preflight = rest.send("OPTIONS /topics/t", &page, "");
    assert!(preflight.head.contains("access-control-allow-headers: content-type"), "{preflight:?}");
    let reply = rest.send("POST /topics/t", &page, "allowed");
    for header in ["access-control-allow-origin: http://app.example", "nosniff"] {
        assert!(reply.head.contains(header), "{reply:?}");
    }
    assert_eq!(ok_words(&node, "consume t -e", ""), "named\nallowed\n");
}

#[test]
fn each_request_has_the_rights_of_its_kafka_user() {
    let sandbox = Sandbox::new();
    up_from(&sandbox, SECURED).assert_success();
    // The proxy has the super user's credentials, and must not use them.
    let rest = Rest::start(&sandbox, "");
    let alice = basic("alice:alice-secret");
    let bob = basic("bob:bob-secret");
    rest.get("/health");
    let anonymous = rest.send("POST /topics/salaries", &[], "x");
    anonymous.assert_error(40101, "Basic");
    assert!(anonymous.head.contains("www-authenticate: Basic"), "{anonymous:?}");

    rest.send("POST /topics/salaries", &[&alice], "by alice").ok();
    rest.send("POST /topics/salaries", &[&basic("alice:wrong")], "x")
        .assert_error(40101, "rejected");
    rest.send("POST /topics/salaries", &[&bob], "x").assert_error(40301, "AUTHORIZATION");
    let v2 = [&bob, "Content-Type: application/vnd.kafka.json.v2+json"];
    rest.send("POST /topics/orders", &v2, r#"{"records":[{"value":1}]}"#).assert_error(40301, "");
    assert_eq!(rest.send("GET /topics", &[&bob], "").ok(), json!(["orders"]));
    assert_eq!(sandbox.run("consume salaries -e").assert_success().stdout, "by alice\n");

    rest.send("POST /consumers/g", &[&bob], r#"{"name":"i"}"#).ok();
    let topics = r#"{"topics":["orders","salaries"]}"#;
    rest.send("POST /consumers/g/instances/i/subscription", &[&bob], topics)
        .assert_error(40301, "salaries");

    sandbox.run("acl add write --user bob --topic orders").assert_success();
    rest.send("POST /topics/orders", &[&bob], "now allowed").ok();

    sandbox.run("user delete alice -y").assert_success();
    until("the deleted user is rejected", TEST_TIMEOUT, || {
        (rest.send("GET /topics", &[&alice], "").status == 401).then_some(())
    });
}

#[test]
fn a_new_token_for_each_request_locks_nobody_out() {
    let (node, _keys) = oauth::broker_with_file(&[]);
    let sasl = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=OAUTHBEARER";
    let rest = Rest::start(&Sandbox::new(), &format!("-b {} {sasl}", node.address()));
    let bearer = |id: usize| {
        let claims = json!({ "sub": "alice", "exp": oauth::now() + 3600, "jti": id });
        format!("Authorization: Bearer {}", oauth::token_with(&claims))
    };
    let anonymous = rest.send("GET /topics", &[], "");
    assert!(anonymous.head.contains("www-authenticate: Bearer"), "{anonymous:?}");

    let first = bearer(0);
    rest.send("POST /consumers/g", &[&first], r#"{"name":"i"}"#).ok();
    for id in 1..=105 {
        rest.send("GET /topics", &[&bearer(id)], "").ok();
    }

    let subscription = "GET /consumers/g/instances/i/subscription";
    rest.send(subscription, &[&first], "").ok();
    rest.send(subscription, &[&bearer(106)], "").assert_error(40403, "token that created it");
}

#[test]
fn a_read_only_profile_changes_nothing() {
    let node = Node::start();
    ok_words(&node, "produce t", "kept\n");
    let sandbox = Sandbox::new();
    sandbox.run(&format!("profile set prod -b {} --read-only", node.address())).assert_success();
    let rest = Rest::start(&sandbox, "--profile prod");
    let id = rest.get("/v3/clusters")["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let topics = format!("/v3/clusters/{id}/topics");
    for request in [
        "POST /topics/new".to_owned(),
        format!("POST {topics}"),
        format!("POST {topics}/t/records"),
        format!("DELETE {topics}/t"),
    ] {
        rest.send(&request, &[], "").assert_error(40301, "read-only");
    }
    rest.send("POST /consumers/g", &[], r#"{"name":"i"}"#).ok();
    rest.send("POST /consumers/g/instances/i/subscription", &[], r#"{"topics":["t"]}"#)
        .assert_error(40301, "assignments");
    assert_eq!(rest.get("/topics"), json!(["t"]));
}

#[test]
fn an_unsafe_proxy_does_not_start() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let sasl = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN";
    let certificate = format!(
        "-X security.protocol=SSL -X ssl.certificate.location={} -X ssl.key.location={}",
        tls::pem("client"),
        tls::pem("client-key")
    );
    for (flags, words) in [
        ("0.0.0.0:0".to_owned(), "--allow-anonymous"),
        (format!("0.0.0.0:0 {sasl}"), "--tls-cert"),
        (format!("127.0.0.1:0 {sasl} --allow-origin *"), "name each origin"),
        (format!("127.0.0.1:0 {certificate}"), "own credentials"),
        ("127.0.0.1:0 -X acks=1 -X enable.idempotence=false".to_owned(), "acks=all"),
    ] {
        let mut command = sandbox.command(&["rest", "-b", node.address(), "--listen"]);
        let output = output_within(command.args(flags.split(' ')), TEST_TIMEOUT);
        CommandOutput::from_output(&output).assert_failure(2, &[words]);
    }
}

#[test]
#[allow(deprecated)] // The provider is ring, the only one that is built.
fn the_proxy_serves_https() {
    let node = Node::start();
    let files =
        format!("--tls-cert {} --tls-key {}", tls::pem("localhost"), tls::pem("localhost-key"));
    let rest = Rest::start(&Sandbox::new(), &format!("-b {} {files}", node.address()));
    let authority =
        ureq::tls::Certificate::from_pem(&std::fs::read(tls::pem("ca")).unwrap()).unwrap();
    let provider = tokio_rustls::rustls::crypto::ring::default_provider();
    let trust = ureq::tls::TlsConfig::builder()
        .root_certs([authority].into())
        .unversioned_rustls_crypto_provider(provider.into());
    let agent =
        ureq::Agent::config_builder().proxy(None).tls_config(trust.build()).build().new_agent();
    let (_, port) = rest.process.address.rsplit_once(':').unwrap();
    agent.post(format!("https://localhost:{port}/topics/t")).send("secured").unwrap();
    assert_eq!(ok_words(&node, "consume t -e", ""), "secured\n");
}
