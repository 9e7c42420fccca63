//! OAuth for the schema registry client, against a mock registry and a mock token endpoint.

use super::User;
use crate::support::mock_http::MockServer;

const SCHEMA: &str = r#"{"schema":"\"int\""}"#;
const CLIENT: &str = "bearer.auth.client.id=app\nbearer.auth.client.secret=s3cret";
/// `app:s3cret`.
const BASIC: &str = "Basic YXBwOnMzY3JldA==";

/// Issues the tokens `t0`, `t1` and so on.
fn issuer() -> MockServer {
    MockServer::start(None, |count, _| {
        ("200 OK", format!(r#"{{"access_token":"t{count}","expires_in":3600}}"#))
    })
}

fn authorizations(server: &MockServer) -> Vec<String> {
    server.requests().into_iter().map(|request| request.authorization).collect()
}

#[test]
fn a_token_is_reused_until_the_registry_rejects_it() {
    let user = User::new();
    let issuer = issuer();
    let registry = MockServer::start(None, |count, _| {
        if count == 1 { ("401 Unauthorized", String::new()) } else { ("200 OK", "[]".to_owned()) }
    });
    let oauth = format!(
        "bearer.auth.credentials.source=OAUTHBEARER\n\
         bearer.auth.issuer.endpoint.url={}\n\
         bearer.auth.scope=read",
        issuer.url
    );
    user.write("file", &format!("schema.registry.url={}\n{oauth}\n{CLIENT}", registry.url));
    user.ok("schema list -F file");
    assert_eq!(authorizations(&registry), ["Bearer t0", "Bearer t0", "Bearer t1"]);
    assert_eq!(authorizations(&issuer), [BASIC; 2]);
    assert_eq!(issuer.requests()[0].body, "grant_type=client_credentials&scope=read");
}

#[test]
fn the_registry_inherits_the_token_source_of_the_brokers() {
    let user = User::new();
    let issuer = issuer();
    let registry = MockServer::start(None, |_, _| ("200 OK", SCHEMA.to_owned()));
    user.install("vault", "echo s3cret");
    let get = format!(
        "schema get id:1 -b 127.0.0.1:1 --registry {} --password-command vault",
        registry.url
    );
    let get = format!("{get} -X bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT");
    user.ok(&get);
    // With a token endpoint, the command prints the client secret.
    user.ok(&format!(
        "{get} -X sasl.oauthbearer.token.endpoint.url={} -X sasl.oauthbearer.client.id=app",
        issuer.url
    ));
    assert_eq!(authorizations(&registry), ["Bearer s3cret", "Bearer t0"]);
    assert_eq!(authorizations(&issuer), [BASIC]);
}

#[test]
fn client_credentials_go_only_to_their_own_token_endpoint() {
    let user = User::new();
    let issuer = issuer();
    let registry = MockServer::start(None, |_, _| ("200 OK", SCHEMA.to_owned()));
    let other = MockServer::start(None, |_, _| {
        ("401 Unauthorized", r#"{"error":"invalid_client"}"#.to_owned())
    });
    user.write(
        "file",
        &format!(
            "schema.registry.url={}\nbearer.auth.issuer.endpoint.url={}\n{CLIENT}",
            registry.url, issuer.url
        ),
    );
    user.write("other", &format!("schema.registry.bearer.auth.issuer.endpoint.url={}", other.url));
    user.ok("profile set p -b 127.0.0.1:1 -F file");
    user.ok("profile list");
    let get = "schema get id:1 --profile p";
    user.ok(get);
    user.ok(&format!("{get} -X bearer.auth.token=fixed"));
    assert_eq!(authorizations(&registry), ["Bearer t0", "Bearer fixed"]);
    user.run(&format!("{get} -F other"))
        .assert_failure(1, &["OAuth needs", "bearer.auth.client.secret"]);
    user.ok("profile set p -F other");
    user.run(get).assert_failure(1, &["OAuth needs"]);
    assert!(other.requests().is_empty());
    let rejected =
        user.run(&format!("{get} -X bearer.auth.client.id=b -X bearer.auth.client.secret=s3cret"));
    rejected.assert_failure(
        1,
        &["as 'b': HTTP 401 Unauthorized: invalid_client", "check bearer.auth.issuer.endpoint.url"],
    );
}
