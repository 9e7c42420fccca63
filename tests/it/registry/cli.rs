//! `klog schema`, how it selects a registry and its credentials, and
//! `klog serve --registry-listen`.

use std::fs;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use klog::internal::registry::{RegistryClient, RegistryConfig};
use serde_json::json;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

use super::{ONE_COORDINATOR, record_with};
use crate::support::Node;
use crate::support::sandbox::{CommandOutput, Sandbox};

pub const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls");

fn klog(sandbox: &Sandbox, words: &str, variables: &[(&str, &str)]) -> CommandOutput {
    let mut command = sandbox.command(&words.split_whitespace().collect::<Vec<_>>());
    command
        .env_remove("KLOG_SCHEMA_REGISTRY_URL")
        .env_remove("KLOG_SCHEMA_REGISTRY_USER_INFO")
        .env("NO_PROXY", "*");
    CommandOutput::from_output(
        &command.current_dir(sandbox.path("")).envs(variables.iter().copied()).output().unwrap(),
    )
}

pub fn registry_url(node: &Node) -> String {
    node.ready_line().split_once("registry ").unwrap().1.trim_end().trim_end_matches(')').to_owned()
}

/// Starts a server whose schemas are `NAME AUTHORIZATION`, with the request's header, and returns
/// its port. It ends after `count` requests.
fn mock(name: &'static str, count: usize, tls: Option<Arc<ServerConfig>>) -> u16 {
    fn respond(name: &str, mut stream: impl Read + Write) {
        let head: Vec<String> = BufReader::new(&mut stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();
        let credentials =
            head.iter().find_map(|line| line.strip_prefix("authorization: ")).unwrap_or("-");
        let body = json!({ "schema": format!("{name} {credentials}") }).to_string();
        let _ = write!(
            stream,
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming().take(count).flatten() {
            match &tls {
                Some(tls) => respond(
                    name,
                    StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream),
                ),
                None => respond(name, stream),
            }
        }
    });
    port
}

#[test]
fn subcommands() {
    let mut node =
        Node::start_with(&["--registry-listen", "127.0.0.1:0", "--set", ONE_COORDINATOR]);
    let sandbox = Sandbox::new();
    let url = registry_url(&node);
    let schema =
        |words: &str| klog(&sandbox, &format!("schema {words} --no-headers --registry {url}"), &[]);
    for (name, text) in [
        ("a", record_with("a")),
        ("b", record_with("b")),
        ("int", json!("int")),
        ("union", json!(["null", "R"])),
    ] {
        fs::write(sandbox.path(&format!("{name}.avsc")), text.to_string()).unwrap();
    }
    assert_eq!(
        schema("register s/é a.avsc").assert_success().stdout,
        "s/é\t1\t1\tAVRO\tregistered\n"
    );
    let verdict = schema("check s/é int.avsc --json").assert_failure(1, &[]).json();
    assert!(verdict["compatible"] == false && verdict["reasons"][0].is_string(), "{verdict}");
    for (words, code, message) in [
        ("register s/é int.avsc", 1, "klog schema compatibility"),
        ("register s/é missing.avsc", 1, "missing.avsc"),
        ("register u union.avsc --reference R", 2, "NAME=SUBJECT"),
        ("list nope", 1, "'nope' not found"),
        ("get s/é:9", 1, "Version 9"),
        ("get id:x", 2, "expected a number"),
        ("delete s/é: -y", 2, "invalid version"),
        ("compatibility NONE", 2, "--global"),
        ("compatibility s/é sideways", 2, "FULL_TRANSITIVE"),
    ] {
        schema(words).assert_failure(code, &[message]);
    }
    assert!(schema("delete s/é").stderr.contains("-y"));
    for (words, output) in [
        ("register s/é a.avsc", "s/é 1 1 AVRO unchanged"),
        ("check s/é b.avsc", "compatible"),
        ("register s/é b.avsc", "s/é 2 2 AVRO registered"),
        ("register u union.avsc --reference R=s/é:1", "u 1 3 AVRO registered"),
        ("list", "s/é 2 2 AVRO active\nu 1 3 AVRO active"),
        ("get u", r#"["null","R"]"#),
        ("compatibility --global full-transitive", "FULL_TRANSITIVE"),
        ("compatibility u NONE", "NONE"),
        ("compatibility u", "NONE"),
        ("compatibility u --reset", "FULL_TRANSITIVE"),
        ("delete s/é --permanent --dry-run", "s/é 1,2 would be deleted"),
        ("delete s/é:latest -y", "s/é 2 soft-deleted"),
        ("list s/é --deleted", "s/é 1 1 AVRO active\ns/é 2 2 AVRO deleted"),
        ("delete u -y", "u 1 soft-deleted"),
        ("get id:3", r#"["null","R"]"#),
        ("register t int.avsc", "t 1 4 AVRO registered"),
        ("delete t --permanent -y", "t 1 deleted"),
        ("list --deleted", "s/é 2 2 AVRO deleted\nu 1 3 AVRO deleted"),
    ] {
        assert_eq!(
            schema(words).assert_success().stdout.trim_end().replace('\t', " "),
            output,
            "{words}"
        );
    }
    let guid = schema("get u:1 --deleted --json").assert_success().json()["guid"].take();
    assert_eq!(
        schema(&format!("get guid:{} --json", guid.as_str().unwrap())).assert_success().json()["references"]
            [0]["subject"],
        "s/é"
    );
    assert!(node.stop().0.success());
}

#[test]
fn a_registry_on_a_sasl_cluster_accepts_only_its_users() {
    let sandbox = Sandbox::new();
    let flags = [
        "--registry-listen",
        "127.0.0.1:0",
        "--set",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "--first-user",
        "admin",
    ];
    klog(&sandbox, &format!("serve --listen 127.0.0.1:0 {}", flags[..4].join(" ")), &[])
        .assert_failure(2, &["needs a user"]);
    let node =
        Node::open_with_env(&sandbox.path("data"), &flags, ("KLOG_NEW_PASSWORD", "pass:word"));
    let list = |flags: &str| {
        klog(&sandbox, &format!("schema list --registry {} {flags}", registry_url(&node)), &[])
    };
    list("").assert_failure(1, &["requires authentication", "KLOG_SCHEMA_REGISTRY_USER_INFO"]);
    list("-X basic.auth.user.info=admin:pass:word").assert_success();
    for wrong in ["admin:wrong", "admin:", ":pass:word", "nobody:pass:word"] {
        list(&format!("-X basic.auth.user.info={wrong}"))
            .assert_failure(1, &["rejected the credentials"]);
    }
    list("-X bearer.auth.token=abc").assert_failure(1, &["rejected the credentials"]);
}

#[test]
fn credentials_go_only_to_their_own_registry() {
    let sandbox = Sandbox::new();
    let node = Node::start();
    let [profile, file, other] = ["profile", "file", "other"]
        .map(|name| format!("http://127.0.0.1:{}", mock(name, 20, None)));
    klog(
        &sandbox,
        &format!(
            "profile set p -b {} -X schema.registry.url={profile} -X bearer.auth.token=secret",
            node.address()
        ),
        &[],
    )
    .assert_success();
    klog(&sandbox, "profile use p", &[]).assert_success();
    fs::write(
        sandbox.path("f"),
        format!("schema.registry.url={file}\nschema.registry.basic.auth.user.info=a:b"),
    )
    .unwrap();
    let inherit =
        "-X basic.auth.credentials.source=SASL_INHERIT -X sasl.username=a -X sasl.password=b";
    for (flags, variable, expected) in [
        ("", "", "profile Bearer secret"),
        ("", &other, "other -"),
        ("--profile p", &other, "profile Bearer secret"),
        ("-F f", &other, "file Basic YTpi"),
        (&format!("--registry {profile}/"), "", "profile Bearer secret"),
        (&format!("-F f --registry {other}"), "", "other -"),
        (&format!("-F f -X schema.registry.url={other}"), "", "other -"),
        ("", &other.replace("//", "//a:b@"), "other Basic YTpi"),
        (inherit, &other, "other Basic YTpi"),
        // The first URL does not speak HTTP.
        ("", &format!("http://{},{other}", node.address()), "other -"),
    ] {
        let done = klog(
            &sandbox,
            &format!("schema get id:1 {flags}"),
            &[("KLOG_SCHEMA_REGISTRY_URL", variable)],
        );
        assert_eq!(done.assert_success().stdout.trim_end(), expected, "{flags} {variable}");
    }
    klog(&sandbox, &format!("schema list -b localhost:{}", node.port()), &[])
        .assert_failure(1, &["no schema registry"]);
    klog(&sandbox, "schema list", &[]).assert_failure(1, &["unexpected response"]);
    klog(&sandbox, "schema list -X bearer.auth.tokn=x", &[])
        .assert_failure(2, &["unknown property"]);
    assert!(!klog(&sandbox, "profile list", &[]).assert_success().stdout.contains("secret"));
    // A value that klog cannot use fails only the subcommands that need it.
    fs::write(sandbox.path("f"), "schema.registry.url=mock://test").unwrap();
    klog(&sandbox, "topic list -F f", &[]).assert_success();
    klog(&sandbox, "schema list -F f", &[]).assert_failure(2, &["mock://test"]);
}

#[test]
#[allow(deprecated)] // The default provider is ring, the only one that is built.
fn https_with_a_private_ca_and_a_client_certificate() {
    let certificate =
        |name: &str| CertificateDer::from_pem_file(format!("{TLS}/{name}.pem")).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca")).unwrap();
    let config = ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap());
    let config = config.with_single_cert(
        vec![certificate("localhost")],
        PrivateKeyDer::from_pem_file(format!("{TLS}/localhost-key.pem")).unwrap(),
    );
    let port = mock("tls", 5, Some(Arc::new(config.unwrap())));
    let sandbox = Sandbox::new();
    std::os::unix::fs::symlink(TLS, sandbox.path("tls")).unwrap();
    let get = |properties: &[&str]| {
        let flags = properties.join(" -X schema.registry.ssl.");
        klog(
            &sandbox,
            &format!(
                "schema get id:1 --registry https://127.0.0.1:{port} -X schema.registry.ssl.{flags}"
            ),
            &[],
        )
    };
    get(&["ca.location=tls/self-signed.pem"])
        .assert_failure(1, &["unknown issuer", "schema.registry.ssl.ca.location"]);
    get(&["ca.location=tls/ca.pem"]).assert_failure(1, &["cannot reach"]);
    let all = [
        "truststore.location=tls/trust.jks",
        "certificate.location=tls/client.pem",
        "key.location=tls/client-key.pem",
    ];
    assert_eq!(get(&all).assert_success().stdout, "tls -\n");
}

#[test]
fn schemas_are_cached_by_id() {
    let client = RegistryClient::new(
        RegistryConfig::new(&format!("http://127.0.0.1:{}", mock("once", 1, None))).unwrap(),
    )
    .unwrap();
    assert_eq!(client.schema_by_id(1).unwrap(), client.clone().schema_by_id(1).unwrap());
}

#[test]
fn produce_refuses_a_schema_whose_rules_encrypt() {
    let node = super::broker();
    let registry = super::Registry::start(node.address());
    registry.run(
        r#"POST /subjects/t-value/versions {"schema":"\"int\"","ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}} => {"id":1}
        POST /subjects/off/versions {"schema":"\"int\"","ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT","disabled":true}]}} => {"id":2}"#,
    );
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("a.avsc"), "\"int\"").unwrap();
    fs::write(sandbox.path("input"), "7\n").unwrap();
    let flags = format!("-b {} --registry {}", node.address(), registry.url);
    let produce = |schema: &str| {
        klog(&sandbox, &format!("produce t --lines input --value-schema {schema} {flags}"), &[])
    };
    for schema in ["t-value", "id:1", "a.avsc"] {
        produce(schema).assert_failure(1, &["schema 1 has a rule that encrypts"]);
    }
    produce("off").assert_success();
    let consumed = klog(&sandbox, &format!("consume t -e -s avro {flags}"), &[]);
    assert_eq!(consumed.assert_success().stdout, "7\n");

    // A file cannot declare the rule.
    let exported = klog(&sandbox, &format!("export {flags}"), &[]);
    let exported = exported.assert_failure(1, &["'t-value' has a rule that encrypts"]);
    assert_eq!(exported.stdout, "");
    klog(&sandbox, &format!("export off {flags}"), &[]).assert_success();
}
