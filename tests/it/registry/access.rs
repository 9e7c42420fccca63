//! ACLs, `--read-only`, and HTTPS for the registry and the console. [`Registry::run`]
//! describes the request scripts.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::cli::{TLS, registry_url};
use super::{ONE_COORDINATOR, Registry, broker, record_with};
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::system::output_within;
use crate::support::{Node, TEST_TIMEOUT};

const PASSWORD: &str = "secret";

fn broker_with_acls(sandbox: &Sandbox, flags: &[&str]) -> Node {
    let acls = [
        "--set",
        "sasl.enabled.mechanisms=PLAIN",
        "--set",
        "authorizer.class.name=StandardAuthorizer",
        "--first-user",
        "admin",
    ];
    Node::open_with_env(
        &sandbox.path("data"),
        &[&acls[..], &["--set", ONE_COORDINATOR], flags].concat(),
        ("KLOG_NEW_PASSWORD", PASSWORD),
    )
}

fn as_admin(sandbox: &Sandbox, node: &Node) -> Command {
    let brokers = format!("SASL_PLAINTEXT://{}", node.address());
    let mut command = sandbox.command(&[
        "-b",
        &brokers,
        "-X",
        "sasl.mechanism=PLAIN",
        "-X",
        "sasl.username=admin",
    ]);
    command.env("KLOG_SASL_PASSWORD", PASSWORD).env("KLOG_NEW_PASSWORD", PASSWORD);
    command
}

#[test]
fn a_subject_follows_the_acls_of_its_topic() {
    let sandbox = Sandbox::new();
    let node = broker_with_acls(&sandbox, &[]);
    let admin = |words: &str| {
        CommandOutput::from_output(
            &as_admin(&sandbox, &node).args(words.split(' ')).output().unwrap(),
        )
        .assert_success()
    };
    for (user, operations) in
        [("nobody", ""), ("reader", "read"), ("writer", "write"), ("owner", "delete alter-configs")]
    {
        admin(&format!("user create {user}"));
        if !operations.is_empty() {
            admin(&format!("acl add {operations} --user {user} --topic pay"));
        }
    }
    let registry = Registry::spawn_with(&mut as_admin(&sandbox, &node), &[]);
    let run = |user: &str, script: &str| {
        registry.run_with(
            &[(
                "authorization",
                &format!("Basic {}", STANDARD.encode(format!("{user}:{PASSWORD}"))),
            )],
            script,
        );
    };
    run(
        "admin",
        r#"POST /subjects/pay-value/versions {"schema":["int"]} => {"id":1}
        POST /subjects/hr-value/versions {"schema":"\"string\""} => {"id":2}
        POST /subjects/shared%2Fmoney/versions {"schema":["long"]} => {"id":3}
        PUT /config/pay-key {"alias":"hr-value"} => {}"#,
    );
    run(
        "nobody",
        r#"DELETE /subjects/pay-value => {"error_code":40301,"message":"~topic 'pay'"}
        DELETE /subjects/shared%2Fmoney => {"error_code":40301,"message":"~'alter' on the cluster"}
        GET /subjects => ["shared/money"]
        GET /schemas => [{"id":3}]
        GET /schemas/ids/1 => error 40301
        GET /schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5d => error 40301
        GET /subjects/pay-value/versions/1 => error 40301
        POST /subjects/new/versions {"schema":["int"]} => error 40301
        PUT /config {"compatibility":"NONE"} => error 40301
        DELETE /config => error 40301
        PUT /mode/:.eu: {"mode":"READONLY"} => error 40301
        GET /config => {"compatibilityLevel":"BACKWARD"}"#,
    );
    run(
        "reader",
        r#"GET /subjects => ["pay-value","shared/money"]
        GET /schemas/ids/1?subject=pay-value => {"id":1}
        GET /schemas/ids/2?subject=pay-value => error 40301
        GET /subjects/pay-key/versions/1 => {"error_code":40301,"message":"not authorized: 'pay-key' is an alias of a subject whose topic you may not describe"}
        GET /config/pay-key => {"error_code":40301,"message":"~'pay-key' is an alias of a subject whose"}
        POST /subjects/pay-value/versions {"schema":["int"]} => {"id":1}
        POST /subjects/pay-value/versions {"schema":["long"]} => {"error_code":40301,"message":"~'write' on topic 'pay'"}"#,
    );
    run(
        "writer",
        r#"POST /subjects/pay-value/versions {"schema":["long"]} => {"id":3,"version":2}
        POST /subjects/:.eu:pay-value/versions {"schema":["long"]} => {"version":1}
        POST /subjects/pay-key/versions {"schema":"\"bytes\""} => error 40301
        POST /subjects/pay-value/versions {"schema":["long"],"references":[{"name":"x","subject":"hr-value","version":1}]} => error 40301
        PUT /config/pay-value {"compatibility":"NONE"} => error 40301
        DELETE /subjects/pay-value/versions/2 => error 40301"#,
    );
    run("nobody", r#"GET /schemas/ids/3/subjects => ["shared/money"]"#);
    run(
        "owner",
        r#"PUT /config/pay-value {"compatibility":"NONE"} => {}
        PUT /mode/pay-value?force=true {"mode":"IMPORT"} => {"error_code":40301,"message":"~the cluster"}
        DELETE /subjects/pay-key => {"error_code":40301,"message":"~'pay-key' is an alias of a subject whose"}
        DELETE /config/pay-key => {"alias":null}
        DELETE /subjects/pay-value => [1,2]"#,
    );
    // A change does not rely on a cached permission.
    admin("acl remove delete --user owner -y");
    run("owner", "DELETE /subjects/pay-value?permanent=true => error 40301");
    // A denial is not cached.
    admin("acl add describe --user nobody --topic hr");
    run("nobody", r#"GET /schemas/ids/2 => {"subject":"hr-value"}"#);
    assert!(!admin("topic list").stdout.contains("pay"), "checking a topic must not create it");
}

#[test]
fn no_spelling_reference_or_message_reveals_a_hidden_subject() {
    let sandbox = Sandbox::new();
    let node = broker_with_acls(&sandbox, &[]);
    for words in ["user create guest", "acl add all --user guest --topic open --topic money"] {
        CommandOutput::from_output(
            &as_admin(&sandbox, &node).args(words.split(' ')).output().unwrap(),
        )
        .assert_success();
    }
    let registry = Registry::spawn_with(&mut as_admin(&sandbox, &node), &["--authorize"]);
    let run = |user: &str, script: &str| {
        registry.run_with(
            &[(
                "authorization",
                &format!("Basic {}", STANDARD.encode(format!("{user}:{PASSWORD}"))),
            )],
            script,
        );
    };
    run(
        "admin",
        r#"POST /subjects/:.hr:payroll-value/versions {"schema":["int"]} => {"id":1}
        POST /subjects/money/versions {"schema":["long"]} => {"id":1}
        POST /subjects/hr-value/versions {"schema":["int"],"references":[{"name":"m","subject":"money","version":1}]} => {"id":2}
        POST /subjects/shared/versions {"schema":["string"],"references":[{"name":"h","subject":"hr-value","version":1}]} => {"id":3}
        GET /subjects/:.::.::.hr:payroll-value/versions/latest => {"subject":":.hr:payroll-value"}"#,
    );
    run(
        "guest",
        r#"GET /subjects/:.hr:payroll-value/versions/latest => error 40301
        GET /subjects/:.::.hr:payroll-value/versions/latest => error 40301
        GET /subjects/:.::.::.hr:payroll-value/versions/latest => error 40301
        GET /subjects/:.::.::.::.hr:payroll-value/versions/latest/schema => error 40301
        GET /contexts/.::.::.hr/subjects/payroll-value/versions/latest => error 40301
        POST /subjects/:.::.::.hr:payroll-value {"schema":["int"]} => error 40301
        POST /subjects/open-value/versions {"schema":["int"],"references":[{"name":"x","subject":":.::.hr:payroll-value","version":1}]} => error 40301
        POST /subjects/open-value/versions {"schema":["int"],"references":[{"name":"x","subject":"shared","version":1}]} => error 40301
        GET /schemas/ids/2 => {"error_code":40301,"message":"not authorized: schema 2 belongs to a subject whose topic you may not describe"}
        GET /subjects/money/versions/1/referencedby => []
        DELETE /subjects/money => {"error_code":42206,"message":"~is referenced by a subject whose topic you may not describe;"}
        POST /compatibility/subjects/shared/versions?verbose=true {"schema":["int"]} => {"messages":["~which depends on a subject"]}"#,
    );
}

#[test]
fn an_embedded_registry_follows_the_acls_unless_told_otherwise() {
    for flags in [&[][..], &["--registry-authorize"], &["--registry-no-authorize"]] {
        let sandbox = Sandbox::new();
        let node =
            broker_with_acls(&sandbox, &[&["--registry-listen", "127.0.0.1:0"], flags].concat());
        let created = as_admin(&sandbox, &node).args(["user", "create", "guest"]).output();
        CommandOutput::from_output(&created.unwrap()).assert_success();
        let changed = sandbox.run(&format!(
            "schema compatibility t-value NONE --registry {} -X \
             basic.auth.user.info=guest:{PASSWORD}",
            registry_url(&node)
        ));
        if flags == ["--registry-no-authorize"] {
            changed.assert_success();
        } else {
            changed.assert_failure(1, &["not authorized"]);
        }
    }
}

#[test]
fn users_that_acls_cannot_limit_need_a_flag() {
    const USERS: (&str, &str) = ("KLOG_SCHEMA_REGISTRY_USERS", "own:pw");
    let sandbox = Sandbox::new();
    let node = broker_with_acls(&sandbox, &[]);
    let mut alone = as_admin(&sandbox, &node);
    alone.args(["schema", "serve", "--listen", "127.0.0.1:0"]);
    let mut embedded = sandbox.command(&["serve", "--listen=127.0.0.1:0", "--data"]);
    embedded
        .arg(sandbox.path("other"))
        .args(["--registry-listen=127.0.0.1:0", "--set=authorizer.class.name=StandardAuthorizer"]);
    for (mut command, flag) in [(alone, "--no-authorize"), (embedded, "--registry-no-authorize")] {
        CommandOutput::from_output(&output_within(command.envs([USERS]), TEST_TIMEOUT))
            .assert_failure(2, &["the brokers enforce ACLs", flag]);
    }

    let registry =
        Registry::spawn_with(as_admin(&sandbox, &node).envs([USERS]), &["--no-authorize"]);
    registry.run_with(
        &[("authorization", &format!("Basic {}", STANDARD.encode(USERS.1)))],
        r#"POST /subjects/t-value/versions {"schema":["int"]} => {"id":1}"#,
    );
}

#[test]
fn a_running_registry_notices_a_new_authorizer() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let registry = Registry::start(&sandbox.brokers());
    registry.run(r#"POST /subjects/hr-value/versions {"schema":["int"]} => {"id":1}"#);
    sandbox
        .cluster(
            "up -d --set authorizer.class.name=StandardAuthorizer --set \
             allow.everyone.if.no.acl.found=true",
        )
        .assert_success();
    sandbox.cluster("restart 1").assert_success();
    sandbox.run("acl add read --user ANONYMOUS --topic hr").assert_success();

    // The first change finds the authorizer, and its client must try again.
    let delete = || sandbox.run(&format!("schema delete hr-value -y --registry {}", registry.url));
    delete().assert_failure(1, &[]);
    delete().assert_failure(1, &["not authorized"]);
    registry.run("GET /subjects/hr-value/versions => [1]");
}

#[test]
fn a_deleted_user_changes_nothing_with_cached_credentials() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --sasl PLAIN --with registry").assert_success();
    let mut create = sandbox.command(&["user", "create", "guest"]);
    CommandOutput::from_output(&create.env("KLOG_NEW_PASSWORD", "pw").output().unwrap())
        .assert_success();
    let set = |level: &str| {
        sandbox.run(&format!(
            "schema compatibility t-value {level} -X sasl.username=guest -X sasl.password=pw"
        ))
    };
    set("FULL").assert_success();
    sandbox.run("user delete guest -y").assert_success();
    set("NONE").assert_failure(1, &["rejected the credentials"]);
}

#[test]
fn flags_that_cannot_work_are_rejected() {
    let node = broker();
    let sandbox = Sandbox::new();
    let serve = format!("schema serve --listen 127.0.0.1:0 -b {}", node.address());
    let sasl = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=a -X \
         sasl.password=b";
    for (words, code, message) in [
        (format!("{serve} --authorize"), 2, "needs a SASL connection"),
        (format!("{serve} --authorize --no-auth {sasl}"), 2, "--no-auth"),
        (format!("{serve} --read-only"), 1, "does not exist"),
        (format!("{serve} --tls-key key.pem"), 2, "needs --tls-cert"),
        (
            format!("{serve} --tls-cert {TLS}/localhost.pem --tls-key {TLS}/client-key.pem"),
            1,
            "does not match",
        ),
        (
            format!(
                "serve --listen 127.0.0.1:0 --data {} --registry-authorize",
                sandbox.path("data").display()
            ),
            2,
            "needs --registry-listen",
        ),
    ] {
        sandbox.run(&words).assert_failure(code, &[message]);
    }
}

#[test]
fn a_read_only_instance_follows_the_topic_and_changes_nothing() {
    let node = broker();
    let writable = Registry::start(node.address());
    let read_only = Registry::spawn_with(
        &mut Sandbox::new().command(&["-b", node.address()]),
        &["--read-only"],
    );
    writable.register("a", &record_with("first"));
    assert_eq!(read_only.register("a", &record_with("first"))["id"], 1);
    assert_eq!(read_only.register("a", &record_with("second"))["error_code"], 42205);
    read_only.run(
        r#"DELETE /subjects/a => {"error_code":42205,"message":"~read-only"}
        PUT /config {"compatibility":"NONE"} => error 42205
        PUT /mode {"mode":"READWRITE"} => error 42205
        GET /subjects/a/versions => [1]"#,
    );
}

#[test]
fn the_registry_serves_https() {
    let certificate = format!("{TLS}/localhost.pem");
    let key = format!("{TLS}/localhost-key.pem");
    let sandbox = Sandbox::new();
    let embedded = [
        "--registry-listen",
        "127.0.0.1:0",
        "--registry-tls-cert",
        &certificate,
        "--registry-tls-key",
        &key,
    ];
    let node = Node::start_with(&[&embedded[..], &["--set", ONE_COORDINATOR]].concat());
    let alone = Registry::spawn_with(
        &mut sandbox.command(&["-b", node.address()]),
        &["--tls-cert", &certificate, "--tls-key", &key],
    );
    fs::write(sandbox.path("a.avsc"), "\"int\"").unwrap();
    for (url, result) in [(registry_url(&node), "registered"), (alone.url.clone(), "unchanged")] {
        assert!(url.starts_with("https://"), "{url}");
        let register =
            format!("schema register a {} --registry {url}", sandbox.path("a.avsc").display());
        let mut command = sandbox.command(&register.split(' ').collect::<Vec<_>>());
        command
            .args(["-X", &format!("schema.registry.ssl.ca.location={TLS}/ca.pem")])
            .env("no_proxy", "*")
            .env("NO_PROXY", "*");
        assert!(
            CommandOutput::from_output(&command.output().unwrap())
                .assert_success()
                .stdout
                .contains(result)
        );
    }
}

#[test]
#[allow(deprecated)] // The default provider is ring, the only one that is built.
fn the_console_serves_https() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let mut command =
        sandbox.command(&["console", "--listen", "127.0.0.1:0", "-b", node.address()]);
    command.args([
        "--tls-cert",
        &format!("{TLS}/localhost.pem"),
        "--tls-key",
        &format!("{TLS}/localhost-key.pem"),
    ]);
    // The console is wrapped in a `Registry` only so that dropping it kills the process.
    let mut console = Registry {
        child: command
            .env("KLOG_CONSOLE_TOKEN", "t".repeat(16))
            .stdout(Stdio::piped())
            .spawn()
            .unwrap(),
        url: String::new(),
    };
    BufReader::new(console.child.stdout.as_mut().unwrap()).read_line(&mut console.url).unwrap();
    let (address, query) =
        console.url.trim_end().strip_prefix("https://").unwrap().split_once('/').unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(format!("{TLS}/ca.pem")).unwrap()).unwrap();
    let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let mut stream = StreamOwned::new(
        ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap(),
        socket,
    );
    let token = query.strip_prefix("?token=").unwrap();
    let headers = format!("Host: {address}\r\nAuthorization: Bearer {token}\r\nConnection: close");
    write!(stream, "GET /topics HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(
        response.starts_with("HTTP/1.1 200") && response.contains(node.address()),
        "{response}"
    );
}
