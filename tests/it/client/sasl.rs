//! Client-side SASL against a mock broker: OAUTHBEARER with a mock token endpoint, and delegation
//! tokens.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use klog::internal::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
use klog::internal::protocol::api::k36_sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::TEST_TIMEOUT;
use crate::support::proxy::ProxiedNode;

const MODULE: &str =
    "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const OAUTH: &str = "sasl.mechanism=OAUTHBEARER";
const APP: &str = "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.id=app\n\
     sasl.oauthbearer.client.secret=s3cret";
const GOOD: (&str, &str) = ("200 OK", r#"{"access_token":"good","expires_in":3600}"#);

/// A mock broker that always accepts the token `good`, and accepts `once` a single time.
struct MockBroker {
    proxy: ProxiedNode,
    /// The first SASL message of each authentication.
    messages: Arc<Mutex<Vec<String>>>,
    /// The config directory for profiles.
    home: tempfile::TempDir,
}

impl MockBroker {
    fn start() -> MockBroker {
        let proxy = ProxiedNode::start();
        let shown = Arc::<Mutex<Vec<String>>>::default();
        proxy.mock::<SaslHandshakeRequest>(<_>::default());
        let all = Arc::clone(&shown);
        proxy.mock_with(move |request: SaslAuthenticateRequest| {
            let message = String::from_utf8_lossy(&request.auth_bytes).replace('\x01', "|");
            let mut all = all.lock().unwrap();
            if message == "|" {
                return Some(SaslAuthenticateResponse {
                    error_code: ErrorCode::SaslAuthenticationFailed.code(),
                    ..<_>::default()
                });
            }
            let is_accepted = message.contains("Bearer good|")
                || (message.contains("Bearer once|") && !all.contains(&message));
            all.push(message);
            Some(SaslAuthenticateResponse {
                auth_bytes: if is_accepted { "" } else { r#"{"status":"invalid_token"}"# }.into(),
                ..<_>::default()
            })
        });
        MockBroker { proxy, messages: shown, home: tempfile::tempdir().unwrap() }
    }

    /// The HTTP proxy points to a closed port, because plaintext requests must bypass it.
    fn klog(&self) -> assert_cmd::Command {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .env("ALL_PROXY", "http://127.0.0.1:1")
            .env_remove("NO_PROXY")
            .env_remove("no_proxy")
            .env("XDG_CONFIG_HOME", self.home.path());
        command.args(["-b", &self.proxy.address]).timeout(TEST_TIMEOUT);
        command
    }

    /// Produces a record, which opens several connections, and asserts that it fails with
    /// `expected`, or succeeds if that is empty. Returns the SASL messages that the broker
    /// received.
    #[track_caller]
    fn check(&self, properties: &str, expected: &str) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("security.protocol=SASL_PLAINTEXT\n{properties}")).unwrap();
        let output = self
            .klog()
            .args(["produce", "t", "-F"])
            .arg(file.path())
            .write_stdin("a\n")
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() == expected.is_empty()
                && stderr.contains(expected)
                && !stderr.contains("s3cret"),
            "{properties}: {stderr}"
        );
        std::mem::take(&mut self.messages.lock().unwrap())
    }
}

/// Starts a token endpoint that sends `responses` in order and then repeats the last. Returns its
/// client property, and a receiver of each request's authorization header and body.
fn provider(responses: &'static [(&str, &str)]) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let property = format!(
        "sasl.oauthbearer.token.endpoint.url=http://{}/token",
        listener.local_addr().unwrap()
    );
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for (stream, (status, body)) in
            listener.incoming().zip(responses.iter().chain(responses.last().into_iter().cycle()))
        {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<String> = (&mut stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let header = |name| {
                head.iter().find_map(|line| {
                    line.split_once(": ").filter(|(key, _)| key.eq_ignore_ascii_case(name))
                })
            };
            let mut form =
                vec![0; header("content-length").map_or(0, |(_, len)| len.parse().unwrap())];
            stream.read_exact(&mut form).unwrap();
            let _ = sender.send(format!(
                "{} {}",
                header("authorization").unwrap_or_default().1,
                String::from_utf8_lossy(&form)
            ));
            let _ = write!(
                stream.get_mut(),
                "HTTP/1.1 {status}\r\nLocation: /elsewhere\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    (property, receiver)
}

#[test]
fn one_token_serves_all_connections_in_every_config_dialect() {
    let (broker, (url, requests)) = (MockBroker::start(), provider(&[GOOD]));
    let strimzi = url.replace("sasl.oauthbearer.token.endpoint.url", "oauth.token.endpoint.uri");
    let credentials = "sasl.oauthbearer.client.credentials.client";
    for properties in [
        format!(
            "{url}\n{APP}\nsasl.oauthbearer.method=oidc\n\
             sasl.oauthbearer.scope=all\nsasl.oauthbearer.extensions=pool=p"
        ),
        format!(
            "{url}\n{MODULE} clientId='app' clientSecret='s3cret' scope='all' extension_pool='p';"
        ),
        format!(
            "{url}\n{credentials}.id=app\n{credentials}.secret=s3cret\n\
             {MODULE} clientId='other' scope='all' extension_pool='p';"
        ),
        format!(
            "{MODULE} oauth.client.id=app oauth.client.secret=s3cret oauth.scope=all \
             extension_pool=p {strimzi};"
        ),
    ] {
        let shown = broker.check(&properties, "");
        assert!(
            shown.len() >= 2 && shown.iter().all(|one| one == "n,,|auth=Bearer good|pool=p||"),
            "{shown:?}"
        );
        assert_eq!(
            Vec::from_iter(requests.try_iter()),
            ["Basic YXBwOnMzY3JldA== grant_type=client_credentials&scope=all"]
        );
    }
    broker.check(
        &format!(
            "{url}\n{APP}+\nsasl.oauthbearer.scope=a:b c\nsasl.oauthbearer.header.urlencode=true"
        ),
        "",
    );
    assert_eq!(
        requests.try_recv().unwrap(),
        "Basic YXBwOnMzY3JldCUyQg== grant_type=client_credentials&scope=a%3Ab+c"
    );
}

#[test]
fn every_jaas_option_is_applied_refused_or_reported() {
    let broker = MockBroker::start();
    let (url, requests) = provider(&[GOOD]);
    let endpoint = url.replace("sasl.oauthbearer.token.endpoint.url", "oauth.token.endpoint.uri");
    let strimzi = format!("{MODULE} oauth.client.id=app oauth.client.secret=s3cret {endpoint}");
    for option in [
        "oauth.password.grant.username",
        "oauth.refresh.token",
        "oauth.refresh.token.location",
        "oauth.client.assertion",
    ] {
        assert!(
            broker
                .check(&format!("{strimzi} {option}=s3cret;"), &format!("no {option}, because"))
                .is_empty()
        );
    }
    broker.check(
        &format!("{strimzi};\nsasl.oauthbearer.assertion.file=jwt"),
        "selects an OAuth grant",
    );
    let token = broker.home.path().join("token");
    std::fs::write(&token, "good").unwrap();
    let shown = broker.check(
        &format!(
            "{strimzi} oauth.access.token.location='{}' oauth.sasl.extension.pool=p;",
            token.display()
        ),
        "",
    );
    assert_eq!(shown[0], "n,,|auth=Bearer good|pool=p||");
    assert_eq!(requests.try_iter().count(), 0);

    let jaas =
        format!("{strimzi} oauth.audience=kafka oauth.read.timeout.seconds=5;").replace('\n', " ");
    let jaas = &jaas[jaas.find("sasl.jaas.config").unwrap()..];
    let file = broker.home.path().join("file");
    std::fs::write(&file, jaas).unwrap();
    for flags in [["-X", jaas], ["-F", file.to_str().unwrap()]] {
        let listed = broker
            .klog()
            .args(["topic", "list", "-X", "security.protocol=SASL_PLAINTEXT"])
            .args(flags)
            .assert()
            .success();
        let stderr = String::from_utf8_lossy(&listed.get_output().stderr);
        assert!(
            stderr.contains(
                "ignored in sasl.jaas.config: oauth.audience, oauth.read.timeout.seconds\n"
            ),
            "{stderr}"
        );
    }
}

#[test]
fn token_can_come_from_a_file_or_the_password() {
    let broker = MockBroker::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    let of_file =
        format!("{OAUTH}\nsasl.oauthbearer.token.endpoint.url=file://{}", file.path().display());
    std::fs::write(&file, "good\n").unwrap();
    broker.check(&of_file, "");
    broker.check(&format!("{OAUTH}\nsasl.password=good"), "");
    broker.check(
        &format!("{OAUTH}\nsasl.password=bad"),
        r#"the broker rejected the token: {"status":"invalid_token"}"#,
    );
    // A file that does not contain a token is never sent to a broker.
    std::fs::write(&file, "root:s3cret\n").unwrap();
    assert!(broker.check(&of_file, "invalid token: expected").is_empty());
    assert!(
        broker
            .check(&format!("{MODULE} clientId=app clientSecret=s3cret;"), "token.endpoint.url")
            .is_empty()
    );
    broker.check(
        &format!("{APP}\nsasl.oauthbearer.token.endpoint.url=http://app:s3cret@h/"),
        "URL without credentials",
    );
    broker.check("ssl.key.location=s3cret -----BEGIN PRIVATE KEY-----", "invalid value");
}

#[test]
fn rejected_cached_token_is_replaced_and_provider_errors_are_reported() {
    let broker = MockBroker::start();
    let check = |responses, message| {
        let (url, requests) = provider(responses);
        broker.check(&format!("{url}\n{APP}"), message);
        requests.try_iter().count()
    };
    assert_eq!(
        check(
            &[("401 Unauthorized", r#"{"error":"invalid_client"}"#)],
            "as 'app': HTTP 401 Unauthorized: invalid_client"
        ),
        1
    );
    // The broker rejects the token on the second connection.
    assert_eq!(check(&[("200 OK", r#"{"access_token":"once","expires_in":3600}"#), GOOD], ""), 2);
    check(&[("307 Temporary Redirect", "")], "/token: HTTP 307");
    check(&[("200 OK", "<html>")], "the response has no access_token");
}

#[test]
fn profile_credentials_are_not_sent_to_another_provider() {
    let (broker, (its, asked_its), (other, asked_other)) =
        (MockBroker::start(), provider(&[GOOD]), provider(&[GOOD]));
    let module = format!("{MODULE} clientId=app clientSecret=s3cret scope=all;");
    broker
        .klog()
        .args([
            "profile",
            "set",
            "p",
            "-X",
            &its,
            "-X",
            &module,
            "-X",
            "security.protocol=SASL_PLAINTEXT",
        ])
        .assert()
        .success();
    broker.klog().args(["profile", "use", "p"]).assert().success();
    broker
        .check(&format!("{other}\nsasl.oauthbearer.client.id=b"), "sasl.oauthbearer.client.secret");
    broker.check(&format!("{other}\n{MODULE} clientId=b clientSecret=c;"), "");
    assert_eq!(
        Vec::from_iter(asked_other.try_iter()),
        ["Basic Yjpj grant_type=client_credentials"]
    );
    // A later JAAS config replaces all earlier credentials.
    broker.check(&format!("{MODULE} oauth.access.token=bad;"), "the broker rejected the token");
    broker.check(&format!("{MODULE} clientId=b;"), "sasl.oauthbearer.client.secret");
    assert!(
        broker.check("sasl.jaas.config=PlainLoginModule required username=u password=p;", "")[0]
            .starts_with("\0u")
    );
    // `KLOG_SASL_PASSWORD` supplies the client secret if none is set.
    for (typed, login) in
        [("client.id=me", "YXBwOnMzY3JldA=="), (&format!("{MODULE} clientId=app;"), "YXBwOm5ldw==")]
    {
        broker
            .klog()
            .env("KLOG_SASL_PASSWORD", "new")
            .args(["topic", "list", "-X", typed])
            .assert()
            .success();
        assert_eq!(
            Vec::from_iter(asked_its.try_iter()),
            [format!("Basic {login} grant_type=client_credentials&scope=all")]
        );
    }
    let file = broker.home.path().join("other");
    std::fs::write(&file, other).unwrap();
    broker.klog().args(["profile", "set", "p", "-F"]).arg(file).assert().success();
    broker.check("", "sasl.oauthbearer.client.secret");
}

#[test]
fn profile_uses_the_most_recently_set_jaas_config() {
    let broker = MockBroker::start();
    let plain = "sasl.jaas.config=PlainLoginModule required username=u password=p;";
    let token = format!("{MODULE} oauth.access.token=good;");
    for (property, shown) in [
        (&*token, "n,,|auth"),
        (plain, "\0u"),
        ("sasl.oauthbearer.client.id=app", "\0u"),
        (&token, "n,,|auth"),
    ] {
        broker.klog().args(["profile", "set", "p", "-X", property]).assert().success();
        broker.klog().args(["profile", "use", "p"]).assert().success();
        assert!(broker.check("", "")[0].starts_with(shown), "{property}");
    }
}

#[test]
fn delegation_token_sets_the_tokenauth_extension() {
    let module =
        "sasl.jaas.config=ScramLoginModule required username=id password=s3cret tokenauth=true;";
    let shown = MockBroker::start()
        .check(&format!("sasl.mechanism=SCRAM-SHA-256\n{module}"), "cannot authenticate");
    assert!(
        shown[0].starts_with("n,,n=id,r=") && shown[0].ends_with(",tokenauth=true"),
        "{shown:?}"
    );
}
