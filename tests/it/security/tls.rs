//! TLS in the client, tested against a terminating proxy, and in the broker. The certificates in
//! `tests/tls/` are valid for 100 years.

use std::path::Path;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};

use crate::support::node::startup_error;
use crate::support::tls::{file, key_store, pem};
use crate::support::{Node, TEST_TIMEOUT, until};

#[allow(deprecated)] // as the client's own
fn server_config(
    name: &str,
    key: &str,
    version: &'static SupportedProtocolVersion,
    requires_client_cert: bool,
) -> ServerConfig {
    let builder = ServerConfig::builder_with_protocol_versions(&[version]);
    let builder = if requires_client_cert {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(Path::new(&pem("ca"))).unwrap()).unwrap();
        let verifier = WebPkiClientVerifier::builder(Arc::new(roots)).build().unwrap();
        builder.with_client_cert_verifier(verifier)
    } else {
        builder.with_no_client_auth()
    };
    let certificate = CertificateDer::from_pem_file(Path::new(&pem(name))).unwrap();
    let key = PrivateKeyDer::from_pem_file(Path::new(&pem(&format!("{key}-key")))).unwrap();
    let key = builder.crypto_provider().key_provider.load_private_key(key).unwrap();
    builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(
        vec![certificate],
        key,
    ))))
}

/// Runs `klog topic create` through a TLS proxy with certificate `name`. It must fail with
/// `expected`, or succeed if that is empty.
fn check(name: &str, requires_client_cert: bool, properties: &[&str], expected: &str) {
    check_through(server_config(name, name, &TLS13, requires_client_cert), properties, expected);
}

fn check_through(proxy: ServerConfig, properties: &[&str], expected: &str) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = format!("localhost:{}", listener.local_addr().unwrap().port());
    let node = Node::start_with(&["--advertise", &address]);
    let inner = node.address().to_owned();
    let acceptor = TlsAcceptor::from(Arc::new(proxy));
    runtime.spawn(async move {
        while let Ok((outside, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            let inner = inner.clone();
            tokio::spawn(async move {
                // A failed handshake has already sent the client a TLS alert.
                let Ok(mut outside) = acceptor.accept(outside).await else { return };
                let mut inside = TcpStream::connect(inner).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut outside, &mut inside).await;
            });
        }
    });
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", &address, "-X", "security.protocol=SSL"]);
    for property in properties {
        command.args(["-X", property]);
    }
    let output = command.args(["topic", "create", "t"]).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success() == expected.is_empty() && stderr.contains(expected),
        "{properties:?}: {stderr}"
    );
    assert!(!stderr.contains("start a broker") && !stderr.contains('{'), "{stderr}");
}

#[test]
fn unsupported_algorithm_of_a_broker_certificate_is_named() {
    for (name, trusted, expected) in [
        ("sha512", "self-signed", "signed with ecdsa-with-SHA512, which klog does not support"),
        ("old-sha512", "self-signed", "signed with ecdsa-with-SHA512"),
        ("by-p521", "p521", "a key of type P-521, which klog does not support"),
        ("old-by-p521", "p521", "a key of type P-521"),
        // The hint says so.
        ("sha512", "sha512", ""),
    ] {
        let trusted = format!("ssl.ca.location={}", pem(trusted));
        check_through(server_config(name, "localhost", &TLS13, false), &[&trusted], expected);
    }
}

#[test]
fn broker_names_the_unsupported_algorithm_of_its_key_and_of_a_client() {
    let dir = tempfile::tempdir().unwrap();
    let own = format!("ssl.keystore.location={}", key_store(dir.path(), "p521"));
    let data = dir.path().join("data");
    let arguments = ["--listen", "127.0.0.1:0", "--data", data.to_str().unwrap(), "--set", &own];
    let stderr = startup_error(&arguments);
    assert!(stderr.contains("unsupported private key (P-521); create a"), "{stderr}");

    let own = format!("ssl.keystore.location={}", key_store(dir.path(), "localhost"));
    let trusted = format!("ssl.truststore.location={}", pem("self-signed"));
    let node =
        Node::start_with(&["--set", &own, "--set", &trusted, "--set", "ssl.client.auth=required"]);
    let certificate = format!("ssl.certificate.location={}", pem("sha512"));
    let key = format!("ssl.key.location={}", pem("localhost-key"));
    let output =
        klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], "");
    check_output(&output, "requires a trusted client certificate");
    node.wait_for_log("rejected a client's certificate: it is signed with ecdsa-with-SHA512");
}

#[test]
fn client_verifies_the_broker_certificate() {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    check("localhost", false, &[&authorities], "");
    check("localhost", false, &[&format!("ssl.ca.location={}", pem("client"))], "unknown issuer");
    // A self-signed certificate is accepted only if it is itself in the trust store.
    check("self-signed", false, &[&format!("ssl.ca.location={}", pem("self-signed"))], "");
    check(
        "self-signed",
        false,
        &[&authorities],
        "is a CA certificate or is self-signed: to trust it, pass a copy with -X ssl.ca.location",
    );
    check("broker", false, &[&authorities], "not valid for name");
    check("broker", false, &[&authorities, "ssl.endpoint.identification.algorithm=none"], "");
    check("broker", false, &["enable.ssl.certificate.verification=false"], "");
}

#[test]
fn x509_v1_certificate_is_accepted_only_with_its_key() {
    let authorities = format!("ssl.ca.location={}", pem("self-signed"));
    for version in [&TLS12, &TLS13] {
        check_through(server_config("old", "localhost", version, false), &[&authorities], "");
        check_through(
            server_config("old", "client", version, false),
            &[&authorities],
            "bad signature",
        );
    }
}

#[test]
fn trusted_client_certificate_cannot_act_as_a_ca() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = dir.path().join("trusted.pem");
    std::fs::write(
        &trusted,
        ["client", "self-signed"].map(|name| std::fs::read(pem(name)).unwrap()).concat(),
    )
    .unwrap();
    let own = format!("ssl.keystore.location={}", key_store(dir.path(), "localhost"));
    let trusted = format!("ssl.truststore.location={}", trusted.display());
    let node =
        Node::start_with(&["--set", &own, "--set", &trusted, "--set", "ssl.client.auth=required"]);
    for (name, key, expected) in [
        ("client", "client", ""),
        ("old", "localhost", ""),
        ("forged", "localhost", "requires a trusted client certificate"),
    ] {
        let certificate = format!("ssl.certificate.location={}", pem(name));
        let key = format!("ssl.key.location={}", pem(&format!("{key}-key")));
        check_output(
            &klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""),
            expected,
        );
    }
}

#[test]
fn pem_files_may_use_windows_encodings() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.pem");
    let text =
        format!("\u{feff}{}", std::fs::read_to_string(pem("ca")).unwrap().replace('\n', "\r\n"));
    for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
        std::fs::write(&file, bytes).unwrap();
        check("localhost", false, &[&format!("ssl.ca.location={}", file.display())], "");
    }
}

#[test]
fn client_presents_its_certificate() {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    let certificate = format!("ssl.certificate.location={}", pem("client"));
    let key = format!("ssl.key.location={}", pem("client-key"));
    check("localhost", true, &[&authorities, &certificate, &key], "");
    check("localhost", true, &[&authorities], "ertificate");
    check("localhost", true, &[&authorities, &certificate], "client.pem");
}

/// Runs `klog` against a node with these properties, trusting the test CA.
fn klog(node: &Node, properties: &[&str], arguments: &[&str], input: &str) -> std::process::Output {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.env("KLOG_SASL_PASSWORD", "s3cret").args(["-b", node.address(), "-X", &authorities]);
    properties.iter().for_each(|property| _ = command.args(["-X", property]));
    command.args(arguments).write_stdin(input).timeout(TEST_TIMEOUT).output().unwrap()
}

#[track_caller]
fn check_output(output: &std::process::Output, expected: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success() == expected.is_empty() && stderr.contains(expected),
        "{stderr}"
    );
}

#[test]
fn broker_serves_tls() {
    let dir = tempfile::tempdir().unwrap();
    let location = format!("ssl.keystore.location={}", key_store(dir.path(), "localhost"));
    let arguments = [
        "--set",
        &location,
        "--set",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "--first-user",
        "admin",
    ];
    let node =
        Node::open_with_env(&dir.path().join("data"), &arguments, ("KLOG_NEW_PASSWORD", "s3cret"));
    let admin =
        ["security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=admin"];
    // Cover small responses, and file regions that are encrypted in chunks.
    let lines: String = (0..200_000).map(|number| format!("line {number}\n")).collect();
    check_output(&klog(&node, &admin, &["produce", "t", "-q"], &lines), "");
    let read = klog(&node, &admin, &["consume", "t", "-e"], "");
    check_output(&read, "");
    assert!(read.stdout == lines.as_bytes(), "{} of {} bytes", read.stdout.len(), lines.len());
    check_output(
        &klog(
            &node,
            &["security.protocol=SASL_PLAINTEXT", "sasl.username=admin"],
            &["topic", "list"],
            "",
        ),
        "SASL_SSL",
    );
    check_output(
        &klog(&node, &["security.protocol=SSL"], &["topic", "list"], ""),
        "may require SASL",
    );
    // A renewed certificate applies to new connections.
    key_store(dir.path(), "broker");
    check_output(&klog(&node, &admin, &["topic", "list"], ""), "not valid for name");
    let plain = Node::start();
    check_output(
        &klog(&plain, &["security.protocol=SSL"], &["topic", "list"], ""),
        "security.protocol=PLAINTEXT",
    );
}

#[test]
fn each_failed_certificate_reload_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let file = key_store(dir.path(), "localhost");
    let node = Node::start_with(&["--set", &format!("ssl.keystore.location={file}")]);
    for (count, written) in [(1, "nothing"), (2, "nothing again")] {
        std::fs::write(&file, written).unwrap();
        check_output(&klog(&node, &["security.protocol=SSL"], &["topic", "list"], ""), "");
        until("the message appears", TEST_TIMEOUT, || {
            (node.stderr().matches("keeping the previous ones").count() == count).then_some(())
        });
    }
}

#[test]
fn ssl_scheme_in_a_broker_address_never_falls_back_to_plaintext() {
    let plain = Node::start();
    let home = tempfile::tempdir().unwrap();
    let at = plain.address();
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    let check = |words: &str, expected: &str| {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .env("XDG_CONFIG_HOME", home.path())
            .args(words.split(' '))
            .args(["-X", &authorities]);
        check_output(&command.timeout(TEST_TIMEOUT).output().unwrap(), expected);
    };
    check(&format!("topic list -b kafka+ssl://{at}"), "may not use TLS");
    check(
        &format!("topic list -b SASL_PLAINTEXT://127.0.0.1:1,SASL_SSL://{at}"),
        "may not use TLS",
    );
    check(&format!("topic list -b INTERNAL://{at}"), "");
    check(&format!("profile set p -b SSL://{at} -X security.protocol=PLAINTEXT"), "");
    check(&format!("topic list --profile p -b {at}"), "may not use TLS");
    check("topic list --profile p -X security.protocol=PLAINTEXT", "");
    // The same holds for SASL, and a scheme applies only to its own brokers.
    check("profile set other -b SSL://h:1 -X security.protocol=PLAINTEXT", "");
    check(&format!("topic list --profile other -b {at}"), "");
    check(
        &format!("topic list --profile other -b SASL_PLAINTEXT://{at}"),
        "requires SASL credentials",
    );
}

/// Clients must not be redirected to an address that the certificate does not cover.
#[test]
fn broker_advertises_the_host_name_that_the_client_used() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_with(&[
        "--set",
        &format!("ssl.keystore.location={}", key_store(dir.path(), "self-signed")),
    ]);
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", &format!("localhost:{}", node.port()), "-X", "security.protocol=SSL"]);
    command.args([
        "-X",
        &format!("ssl.ca.location={}", pem("self-signed")),
        "topic",
        "create",
        "t",
    ]);
    check_output(&command.timeout(TEST_TIMEOUT).output().unwrap(), "");
}

#[test]
fn client_certificate_determines_the_principal() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = dir.path().join("trusted.pem");
    std::fs::copy(pem("ca"), &trusted).unwrap();
    let settings = [
        format!("ssl.keystore.location={}", key_store(dir.path(), "localhost")),
        format!("ssl.truststore.location={}", trusted.display()),
        "ssl.client.auth=required".to_owned(),
        "ssl.principal.mapping.rules=RULE:CN=(.*)/the $1/".to_owned(),
        "authorizer.class.name=StandardAuthorizer".to_owned(),
        "super.users=User:the client".to_owned(),
    ];
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let node = Node::start_with(&arguments);
    let certificate = format!("ssl.certificate.location={}", pem("client"));
    let key = format!("ssl.key.location={}", pem("client-key"));
    check_output(
        &klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "create", "t"], ""),
        "",
    );
    check_output(
        &klog(&node, &["security.protocol=SSL"], &["topic", "create", "u"], ""),
        "ssl.certificate.location",
    );
    // The trust store is reloaded when it changes. An invalid file is logged and ignored.
    std::fs::write(&trusted, "no PEM").unwrap();
    check_output(
        &klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""),
        "",
    );
    until("the node logs it", TEST_TIMEOUT, || {
        node.stderr().contains("keeping the previous ones").then_some(())
    });
    std::fs::copy(pem("self-signed"), &trusted).unwrap();
    check_output(
        &klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""),
        "requires a trusted client certificate",
    );
    for (setting, expected) in [
        ("ssl.keystore.location=/no/such", "/no/such"),
        ("ssl.keystore.type=PKCS11", "expected PEM, PKCS12 or JKS"),
        ("sasl.enabled.mechanisms=,", "unsupported mechanism ','"),
    ] {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args([
                "serve",
                "--listen",
                "127.0.0.1:0",
                "--set",
                &settings[0],
                "--set",
                setting,
                "--data",
            ])
            .arg(dir.path().join("no"));
        check_output(&command.timeout(TEST_TIMEOUT).output().unwrap(), expected);
    }
}

#[test]
fn broker_and_client_read_java_key_stores() {
    let dir = tempfile::tempdir().unwrap();
    let stores = |own: &str, trusted: &str| {
        let passwords = "ssl.keystore.password=store-pw\n\
             ssl.key.password=key-pw\nssl.truststore.password=store-pw\n\
             ssl.keystore.type=JKS";
        format!(
            "ssl.keystore.location={}\nssl.truststore.location={}\n{passwords}\n",
            file(own),
            file(trusted)
        )
    };
    let [server, client] = ["server", "client"]
        .map(|name| dir.path().join(format!("{name}.properties")).display().to_string());
    std::fs::write(&server, stores("localhost.jks", "trust.p12") + "ssl.client.auth=required")
        .unwrap();
    let node = Node::start_with(&["-c", &server]);
    let inline = |key: &str, name: &str| {
        format!("{key}={}\n", std::fs::read_to_string(pem(name)).unwrap().replace('\n', " \\\n  "))
    };
    let in_text = [
        ("ssl.truststore.certificates", "ca"),
        ("ssl.keystore.certificate.chain", "client"),
        ("ssl.keystore.key", "client-key"),
    ];
    for (properties, expected) in [
        (stores("client.jks", "trust.jks"), ""),
        (stores("client.p12", "trust.p12"), ""),
        (in_text.map(|(key, name)| inline(key, name)).concat(), ""),
        (
            stores("client-openssl.p12", "trust.p12"),
            "client-openssl.p12: wrong ssl.keystore.password",
        ),
    ] {
        std::fs::write(&client, properties + "security.protocol=SSL").unwrap();
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        check_output(
            &command
                .args(["-b", node.address(), "-F", &client, "topic", "list"])
                .timeout(TEST_TIMEOUT)
                .output()
                .unwrap(),
            expected,
        );
    }
}

/// Otherwise a node that should require client certificates would accept everyone.
#[test]
fn ssl_client_auth_without_tls_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command
        .args(["serve", "--listen", "127.0.0.1:0", "--set", "ssl.client.auth=required", "--data"])
        .arg(dir.path());
    check_output(
        &command.timeout(TEST_TIMEOUT).output().unwrap(),
        "that uses SSL or SASL_SSL, with ssl.keystore.location",
    );
}
