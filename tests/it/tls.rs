//! TLS: the client library through a proxy with a certificate, and nodes that speak it themselves. The certificates lie in `tests/tls/`, for a hundred years.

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

use crate::support::{LONG, Node, until};

fn file(name: &str) -> String {
    format!("{}/tests/tls/{name}", env!("CARGO_MANIFEST_DIR"))
}

pub fn pem(name: &str) -> String {
    file(&format!("{name}.pem"))
}

#[allow(deprecated)] // as the client's own
fn server_config(name: &str, key: &str, version: &'static SupportedProtocolVersion, asks_clients: bool) -> ServerConfig {
    let builder = ServerConfig::builder_with_protocol_versions(&[version]);
    let builder = if asks_clients {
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
    builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key))))
}

/// What `klog topic create` says through a proxy with that certificate: nothing where all is well.
fn check(name: &str, asks_clients: bool, properties: &[&str], told: &str) {
    check_through(server_config(name, name, &TLS13, asks_clients), properties, told);
}

fn check_through(proxy: ServerConfig, properties: &[&str], told: &str) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = format!("localhost:{}", listener.local_addr().unwrap().port());
    let node = Node::start_with(&["--advertise", &address]);
    let inner = node.address().to_owned();
    let acceptor = TlsAcceptor::from(Arc::new(proxy));
    runtime.spawn(async move {
        while let Ok((outside, _)) = listener.accept().await {
            let (acceptor, inner) = (acceptor.clone(), inner.clone());
            tokio::spawn(async move {
                // Whoever is refused here is told by TLS itself.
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
    assert!(output.status.success() == told.is_empty() && stderr.contains(told), "{properties:?}: {stderr}");
}

#[test]
fn brokers_behind_tls_are_believed_when_somebody_vouches_for_them() {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    check("localhost", false, &[&authorities], "");
    check("localhost", false, &[&format!("ssl.ca.location={}", pem("client"))], "UnknownIssuer");
    // One that nobody vouches for is believed when it was given to us itself.
    check("self-signed", false, &[&format!("ssl.ca.location={}", pem("self-signed"))], "");
    check("self-signed", false, &[&authorities], "is self-signed: to trust it, pass a copy with -X ssl.ca.location");
    check("broker", false, &[&authorities], "not valid for name");
    check("broker", false, &[&authorities, "ssl.endpoint.identification.algorithm=none"], "");
    check("broker", false, &["enable.ssl.certificate.verification=false"], "");
}

#[test]
fn a_certificate_of_version_1_is_believed_of_who_has_its_key() {
    let authorities = format!("ssl.ca.location={}", pem("self-signed"));
    for version in [&TLS12, &TLS13] {
        check_through(server_config("old", "localhost", version, false), &[&authorities], "");
        check_through(server_config("old", "client", version, false), &[&authorities], "BadSignature");
    }
}

#[test]
fn a_client_that_is_trusted_itself_vouches_for_nobody() {
    let folder = tempfile::tempdir().unwrap();
    let trusted = folder.path().join("trusted.pem");
    std::fs::write(&trusted, ["client", "self-signed"].map(|name| std::fs::read(pem(name)).unwrap()).concat()).unwrap();
    let own = format!("ssl.keystore.location={}", key_store(folder.path(), "localhost"));
    let trusted = format!("ssl.truststore.location={}", trusted.display());
    let node = Node::start_with(&["--set", &own, "--set", &trusted, "--set", "ssl.client.auth=required"]);
    for (name, key, told) in
        [("client", "client", ""), ("old", "localhost", ""), ("forged", "localhost", "requires a trusted client certificate")]
    {
        let (certificate, key) =
            (format!("ssl.certificate.location={}", pem(name)), format!("ssl.key.location={}", pem(&format!("{key}-key"))));
        said(&klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""), told);
    }
}

#[test]
fn certificates_may_have_been_saved_on_windows() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ca.pem");
    let text = format!("\u{feff}{}", std::fs::read_to_string(pem("ca")).unwrap().replace('\n', "\r\n"));
    for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
        std::fs::write(&file, bytes).unwrap();
        check("localhost", false, &[&format!("ssl.ca.location={}", file.display())], "");
    }
}

#[test]
fn clients_may_have_certificates_too() {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    let (certificate, key) = (format!("ssl.certificate.location={}", pem("client")), format!("ssl.key.location={}", pem("client-key")));
    check("localhost", true, &[&authorities, &certificate, &key], "");
    check("localhost", true, &[&authorities], "ertificate");
    check("localhost", true, &[&authorities, &certificate], "client.pem");
}

/// A key store as Kafka has it in PEM: the key and the certificate in one file.
pub fn key_store(folder: &Path, name: &str) -> String {
    let file = folder.join("keystore.pem");
    let parts = [format!("{name}-key"), name.to_owned()].map(|part| std::fs::read_to_string(pem(&part)).unwrap());
    std::fs::write(&file, parts.concat()).unwrap();
    file.to_str().unwrap().to_owned()
}

/// What klog says to a node with these properties; the certificate has to be vouched for.
fn klog(node: &Node, properties: &[&str], arguments: &[&str], input: &str) -> std::process::Output {
    let authorities = format!("ssl.ca.location={}", pem("ca"));
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.env("KLOG_SASL_PASSWORD", "s3cret").args(["-b", node.address(), "-X", &authorities]);
    properties.iter().for_each(|property| _ = command.args(["-X", property]));
    command.args(arguments).write_stdin(input).timeout(LONG).output().unwrap()
}

#[track_caller]
fn said(output: &std::process::Output, told: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() == told.is_empty() && stderr.contains(told), "{stderr}");
}

#[test]
fn a_node_speaks_tls_itself() {
    let folder = tempfile::tempdir().unwrap();
    let location = format!("ssl.keystore.location={}", key_store(folder.path(), "localhost"));
    let arguments = ["--set", &location, "--set", "sasl.enabled.mechanisms=SCRAM-SHA-512", "--first-user", "admin"];
    let node = Node::open_with(&folder.path().join("data"), &arguments, ("KLOG_NEW_PASSWORD", "s3cret"));
    let admin = ["security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=admin"];
    // Answers of every size: small ones, and regions of files that are encrypted piece by piece.
    let lines: String = (0..200_000).map(|number| format!("line {number}\n")).collect();
    said(&klog(&node, &admin, &["produce", "t", "-q"], &lines), "");
    let read = klog(&node, &admin, &["consume", "t", "-e"], "");
    said(&read, "");
    assert!(read.stdout == lines.as_bytes(), "{} of {} bytes", read.stdout.len(), lines.len());
    said(&klog(&node, &["security.protocol=SASL_PLAINTEXT", "sasl.username=admin"], &["topic", "list"], ""), "SASL_SSL");
    said(&klog(&node, &["security.protocol=SSL"], &["topic", "list"], ""), "may require SASL");
    // A certificate that is renewed counts from the next connection on.
    key_store(folder.path(), "broker");
    said(&klog(&node, &admin, &["topic", "list"], ""), "not valid for name");
    let plain = Node::start();
    said(&klog(&plain, &["security.protocol=SSL"], &["topic", "list"], ""), "security.protocol=PLAINTEXT");
}

#[test]
fn each_renewal_that_fails_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let file = key_store(folder.path(), "localhost");
    let node = Node::start_with(&["--set", &format!("ssl.keystore.location={file}")]);
    for (count, written) in [(1, "nothing"), (2, "nothing again")] {
        std::fs::write(&file, written).unwrap();
        said(&klog(&node, &["security.protocol=SSL"], &["topic", "list"], ""), "");
        until("it is told", LONG, || (node.stderr().matches("keeping the previous ones").count() == count).then_some(()));
    }
}

#[test]
fn nothing_is_sent_in_clear_to_a_broker_that_was_written_as_a_secure_one() {
    let (plain, home) = (Node::start(), tempfile::tempdir().unwrap());
    let (at, authorities) = (plain.address(), format!("ssl.ca.location={}", pem("ca")));
    let check = |words: &str, told: &str| {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.env("XDG_CONFIG_HOME", home.path()).args(words.split(' ')).args(["-X", &authorities]);
        said(&command.timeout(LONG).output().unwrap(), told);
    };
    check(&format!("topic list -b kafka+ssl://{at}"), "may not use TLS");
    check(&format!("topic list -b SASL_PLAINTEXT://127.0.0.1:1,SASL_SSL://{at}"), "may not use TLS");
    check(&format!("topic list -b INTERNAL://{at}"), "");
    check(&format!("profile set p -b SSL://{at} -X security.protocol=PLAINTEXT"), "");
    check(&format!("topic list --profile p -b {at}"), "may not use TLS");
    check("topic list --profile p -X security.protocol=PLAINTEXT", "");
    // That holds for a login too, and for no other brokers.
    check("profile set other -b SSL://h:1 -X security.protocol=PLAINTEXT", "");
    check(&format!("topic list --profile other -b {at}"), "");
    check(&format!("topic list --profile other -b SASL_PLAINTEXT://{at}"), "requires SASL credentials");
}

/// Clients are not sent to an address that the certificate does not name.
#[test]
fn who_asked_for_a_name_is_told_that_name() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start_with(&["--set", &format!("ssl.keystore.location={}", key_store(folder.path(), "self-signed"))]);
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", &format!("localhost:{}", node.port()), "-X", "security.protocol=SSL"]);
    command.args(["-X", &format!("ssl.ca.location={}", pem("self-signed")), "topic", "create", "t"]);
    said(&command.timeout(LONG).output().unwrap(), "");
}

#[test]
fn a_certificate_says_who_a_client_is() {
    let folder = tempfile::tempdir().unwrap();
    let trusted = folder.path().join("trusted.pem");
    std::fs::copy(pem("ca"), &trusted).unwrap();
    let settings = [
        format!("ssl.keystore.location={}", key_store(folder.path(), "localhost")),
        format!("ssl.truststore.location={}", trusted.display()),
        "ssl.client.auth=required".to_owned(),
        "ssl.principal.mapping.rules=RULE:CN=(.*)/the $1/".to_owned(),
        "authorizer.class.name=StandardAuthorizer".to_owned(),
        "super.users=User:the client".to_owned(),
    ];
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let node = Node::start_with(&arguments);
    let (certificate, key) = (format!("ssl.certificate.location={}", pem("client")), format!("ssl.key.location={}", pem("client-key")));
    said(&klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "create", "t"], ""), "");
    said(&klog(&node, &["security.protocol=SSL"], &["topic", "create", "u"], ""), "ssl.certificate.location");
    // Who is trusted changes with the file; one that makes no sense is told, and changes nothing.
    std::fs::write(&trusted, "no PEM").unwrap();
    said(&klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""), "");
    until("the node says so", LONG, || node.stderr().contains("keeping the previous ones").then_some(()));
    std::fs::copy(pem("self-signed"), &trusted).unwrap();
    said(&klog(&node, &["security.protocol=SSL", &certificate, &key], &["topic", "list"], ""), "requires a trusted client certificate");
    for (setting, told) in [
        ("ssl.keystore.location=/no/such", "/no/such"),
        ("ssl.keystore.type=PKCS11", "expected PEM, PKCS12 or JKS"),
        ("sasl.enabled.mechanisms=,", "unsupported mechanism ','"),
    ] {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["serve", "--listen", "127.0.0.1:0", "--set", &settings[0], "--set", setting, "--data"]).arg(folder.path().join("no"));
        said(&command.timeout(LONG).output().unwrap(), told);
    }
}

#[test]
fn node_and_client_take_the_stores_that_java_has() {
    let folder = tempfile::tempdir().unwrap();
    let stores = |own: &str, trusted: &str| {
        let passwords = "ssl.keystore.password=store-pw\nssl.key.password=key-pw\nssl.truststore.password=store-pw\nssl.keystore.type=JKS";
        format!("ssl.keystore.location={}\nssl.truststore.location={}\n{passwords}\n", file(own), file(trusted))
    };
    let [server, client] = ["server", "client"].map(|name| folder.path().join(format!("{name}.properties")).display().to_string());
    std::fs::write(&server, stores("localhost.jks", "trust.p12") + "ssl.client.auth=required").unwrap();
    let node = Node::start_with(&["-c", &server]);
    let inline = |key: &str, name: &str| format!("{key}={}\n", std::fs::read_to_string(pem(name)).unwrap().replace('\n', " \\\n  "));
    let in_text = [("ssl.truststore.certificates", "ca"), ("ssl.keystore.certificate.chain", "client"), ("ssl.keystore.key", "client-key")];
    for (properties, told) in [
        (stores("client.jks", "trust.jks"), ""),
        (stores("client.p12", "trust.p12"), ""),
        (in_text.map(|(key, name)| inline(key, name)).concat(), ""),
        (stores("client-openssl.p12", "trust.p12"), "client-openssl.p12: wrong ssl.keystore.password"),
    ] {
        std::fs::write(&client, properties + "security.protocol=SSL").unwrap();
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        said(&command.args(["-b", node.address(), "-F", &client, "topic", "list"]).timeout(LONG).output().unwrap(), told);
    }
}

/// Else everybody would be let in, by a node that was told to let nobody in without a certificate.
#[test]
fn certificates_of_clients_cannot_be_asked_for_without_tls() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["serve", "--listen", "127.0.0.1:0", "--set", "ssl.client.auth=required", "--data"]).arg(folder.path());
    said(&command.timeout(LONG).output().unwrap(), "that uses SSL or SASL_SSL, with ssl.keystore.location");
}
