//! The HTTP client of registries and OAuth providers: credentials, retries, proxies and schema
//! look-ups, against mocks on loopback.

use std::io::{self, BufRead as _, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::Node;
use crate::support::cli::ok;
use crate::support::mock_http::{MockServer, TLS, server_tls};
use crate::support::sandbox::{CommandOutput, Sandbox};

const OK: &str = "200 OK";
const UNAVAILABLE: &str = "503 Service Unavailable";
const SCHEMA: &str = r#"{"schema":"\"int\""}"#;

/// Starts a CONNECT proxy that leads only to `server`. Returns its address, and the head of each
/// request.
fn proxy_to(server: &MockServer) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let target = server.url.split_once("//").unwrap().1.to_owned();
    let (address, (sender, heads)) = (listener.local_addr().unwrap().to_string(), mpsc::channel());
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let head: Vec<String> = BufReader::new(&client)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            sender.send(head.join("\n")).unwrap();
            let server = TcpStream::connect(&target).unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            for (mut from, mut to) in
                [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)]
            {
                thread::spawn(move || {
                    io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Write))
                });
            }
        }
    });
    (address, heads)
}

/// Runs klog in the directory of the test certificates. Its environment has `variables`, given as
/// `NAME=VALUE …`, and no inherited ones.
fn klog(words: &str, variables: &str) -> CommandOutput {
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&words.split_whitespace().collect::<Vec<_>>());
    command
        .env_clear()
        .env("HOME", sandbox.path(""))
        .envs(variables.split_whitespace().filter_map(|pair| pair.split_once('=')));
    CommandOutput::from_output(&command.current_dir(TLS).output().unwrap())
}

#[test]
fn each_registry_url_gets_only_its_own_credentials() {
    for (user_infos, flags, variables, expected) in [
        (["a:one@", "b:two@"], "", "", ["Basic YTpvbmU=", "Basic Yjp0d28="]),
        (["", "b:two@"], "", "", ["", "Basic Yjp0d28="]),
        (["a:one@", ""], "", "", ["Basic YTpvbmU=", ""]),
        (
            ["a:one@", ""],
            "",
            "KLOG_SCHEMA_REGISTRY_USER_INFO=b:two",
            ["Basic YTpvbmU=", "Basic Yjp0d28="],
        ),
        (["", "b:two@"], "-X bearer.auth.token=t", "", ["Bearer t", "Basic Yjp0d28="]),
    ] {
        let servers = [
            MockServer::with_statuses(&[UNAVAILABLE], ""),
            MockServer::with_statuses(&[OK], SCHEMA),
        ];
        let urls = [0, 1]
            .map(|index| servers[index].url.replace("//", &format!("//{}", user_infos[index])));
        klog(&format!("schema get id:1 --registry {} {flags}", urls.join(",")), variables)
            .assert_success();
        assert_eq!(
            servers.map(|server| server.requests()[0].authorization.clone()),
            expected,
            "{user_infos:?} {flags} {variables}"
        );
    }
}

#[test]
fn registry_requests_are_retried_after_429_and_5xx() {
    const THROTTLED: &str = "429 Too Many Requests";
    let cases: [(&str, &'static [&str], usize, &str); 7] = [
        ("get id:1", &[THROTTLED, "500 Internal Server Error", UNAVAILABLE, OK], 4, ""),
        ("get id:1", &[UNAVAILABLE], 4, "HTTP 503"),
        ("get id:1", &["429 Too Many Requests\r\nRetry-After: 120", OK], 1, "retry after 120 s"),
        ("get id:1", &["400 Bad Request", OK], 1, "HTTP 400"),
        ("get id:1", &["501 Not Implemented", OK], 1, "HTTP 501"),
        ("compatibility s --reset", &[THROTTLED, "403 Forbidden"], 2, "HTTP 403"),
        ("compatibility s --reset", &[UNAVAILABLE, OK], 1, "HTTP 503"),
    ];
    for (words, statuses, requests_count, error) in cases {
        let server = MockServer::with_statuses(statuses, SCHEMA);
        klog(&format!("schema {words} --registry {}", server.url), "")
            .assert_failure(i32::from(!error.is_empty()), &[error]);
        assert_eq!(server.requests().len(), requests_count, "{words} {statuses:?}");
    }
}

#[test]
fn a_retry_waits_for_retry_after() {
    let server =
        MockServer::with_statuses(&["503 Service Unavailable\r\nRetry-After: 2", OK], SCHEMA);
    klog(&format!("schema get id:1 --registry {}", server.url), "").assert_success();
    let requests = server.requests();
    assert!(requests[1].received - requests[0].received >= Duration::from_secs(2));
}

#[test]
fn https_follows_the_proxy_variables_of_curl() {
    let secure = MockServer::start(server_tls(), |_, _| (OK, SCHEMA.to_owned()));
    let plain = MockServer::with_statuses(&[OK], SCHEMA);
    let ((proxy, proxied), (other, misdirected)) = (proxy_to(&secure), proxy_to(&secure));
    let get = |urls: &str, variables: &str| {
        let variables = variables.replace("GOOD", &proxy).replace("OTHER", &other);
        klog(
            &format!("schema get id:1 --registry {urls} -X schema.registry.ssl.ca.location=ca.pem"),
            &variables,
        )
    };
    let mixed = format!("{},{}", secure.url, plain.url);
    for (urls, variables, is_proxied) in [
        (&secure.url, "https_proxy=GOOD HTTPS_PROXY=OTHER all_proxy=OTHER", true),
        (&secure.url, "https_proxy= ALL_PROXY=http://GOOD http_proxy=OTHER", true),
        (&secure.url, "http_proxy=OTHER HTTP_PROXY=OTHER", false),
        (&secure.url, "https_proxy=OTHER no_proxy=example.com,127.0.0.0/8", false),
        (&secure.url, "https_proxy=GOOD no_proxy=example.com NO_PROXY=*", true),
        (&plain.url, "http_proxy=OTHER https_proxy=OTHER all_proxy=OTHER", false),
        (&mixed, "https_proxy=GOOD", true),
    ] {
        get(urls, variables).assert_success();
        assert_eq!(
            (proxied.try_iter().count(), misdirected.try_iter().count()),
            (usize::from(is_proxied), 0),
            "{urls} {variables}"
        );
    }
    get(&secure.url, "https_proxy=http://a:one@GOOD").assert_success();
    assert!(proxied.try_recv().unwrap().contains("Proxy-Authorization: Basic YTpvbmU="));
    get(&secure.url, "all_proxy=socks5://OTHER")
        .assert_failure(1, &["all_proxy is not an http:// or https:// proxy", "no_proxy"]);
}

#[test]
fn token_requests_are_retried_and_proxied() {
    let node = Node::start();
    let provider = MockServer::start(server_tls(), |count, _| {
        (if count == 0 { UNAVAILABLE } else { "401 Unauthorized" }, String::new())
    });
    let ((proxy, proxied), (other, misdirected)) = (proxy_to(&provider), proxy_to(&provider));
    let oauth =
        ["client.id=a", "client.secret=one", &format!("token.endpoint.url={}", provider.url)]
            .join(" -X sasl.oauthbearer.");
    let flags = format!(
        "-X sasl.mechanism=OAUTHBEARER -X https.ca.location=ca.pem -X sasl.oauthbearer.{oauth}"
    );
    klog(
        &format!("topic list -b SASL_PLAINTEXT://{} {flags}", node.address()),
        &format!("https_proxy={proxy} ALL_PROXY={other}"),
    )
    .assert_failure(1, &["HTTP 401"]);
    assert_eq!(
        (provider.requests().len(), proxied.try_iter().count(), misdirected.try_iter().count()),
        (2, 2, 0)
    );
}

/// A registry like Confluent's before version 8: responses name no subject, and references are
/// unqualified. Id 1 and the GUID exist in the default context and in `.eu`, which has the subject
/// `pay-value`.
fn registry_with_two_contexts() -> MockServer {
    MockServer::start(None, |_, target| {
        let money = |field: &str| json!({ "type": "record", "name": "Money", "fields": [{ "name": field, "type": "int" }] });
        let text = |schema: Value| json!({ "schema": schema.to_string() });
        let pay = json!({ "schema": "\"Money\"", "references": [{ "name": "Money", "subject": "money", "version": 1 }] });
        let body = match target.replace("%3A", ":").as_str() {
            "/schemas/ids/1?subject=pay-value" | "/schemas/ids/1?subject=:.eu:pay-value" => pay,
            "/schemas/ids/1/versions?subject=pay-value" => {
                json!([{ "subject": ":.eu:pay-value", "version": 1 }])
            }
            "/schemas/ids/1" => text(json!("int")),
            "/schemas/guids/07070707-0707-0707-0707-070707070707" => pay,
            "/schemas/guids/07070707-0707-0707-0707-070707070707/ids" => {
                json!([{ "context": ".", "id": 9 }, { "context": ".eu", "id": 1 }])
            }
            "/subjects/:.eu:pay-value/versions?deleted=true" => json!([1]),
            "/subjects/:.eu:money/versions/1?deleted=true" => text(money("euros")),
            "/subjects/money/versions/1?deleted=true" => text(money("dollars")),
            _ => {
                return (
                    "404 Not Found",
                    json!({ "error_code": 40403, "message": "not found" }).to_string(),
                );
            }
        };
        (OK, body.to_string())
    })
}

#[test]
fn a_schema_id_is_looked_up_and_cached_under_the_subject_of_its_topic() {
    let node = Node::start();
    let registry = registry_with_two_contexts();
    for topic in ["pay", "count", "pay", "count"] {
        ok(&node, &["produce", topic], b"\0\0\0\0\x01\x02\n");
    }
    // The GUID is in a header.
    ok(
        &node,
        &["produce", "pay", "-J"],
        br#"{"value_b64":"BA==","headers":[{"name":"__value_schema_id","value_b64":"AQcHBwcHBwcHBwcHBwcHBwc="}]}"#,
    );
    let printed = klog(
        &format!(
            "consume pay count -e -s value=avro -b {} --registry {}",
            node.address(),
            registry.url
        ),
        "",
    )
    .assert_success()
    .stdout;
    let mut lines: Vec<&str> = printed.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["1", "1", r#"{"euros":1}"#, r#"{"euros":1}"#, r#"{"euros":2}"#]);
    let count = |target: &str| {
        registry.requests().iter().filter(|request| request.target == target).count()
    };
    assert_eq!(
        ["/schemas/ids/1?subject=pay-value", "/schemas/ids/1?subject=count-value"].map(count),
        [1, 1]
    );
}
