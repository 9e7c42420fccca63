//! Where stored secrets and local files may be sent, and what a console reveals without its token.

use super::{User, http_get};
use crate::support::Node;
use crate::support::mock_http::MockServer;

const INHERIT: &str = "basic.auth.credentials.source=SASL_INHERIT";
/// `app:s3cret`.
const BASIC: &str = "Basic YXBwOnMzY3JldA==";

fn registry() -> MockServer {
    MockServer::start(None, |_, _| ("200 OK", r#"{"schema":"\"int\""}"#.to_owned()))
}

fn authorizations(server: &MockServer) -> Vec<String> {
    server.requests().into_iter().map(|request| request.authorization).collect()
}

#[test]
fn a_saved_sasl_secret_is_inherited_only_by_a_registry_of_the_profile_or_the_command_line() {
    let node = Node::start();
    let jaas = "-X 'sasl.jaas.config=PlainLoginModule required username=app password=s3cret;'";
    for secret in ["-X sasl.password=s3cret", "--password-command vault", jaas] {
        let user = User::new();
        let registry = registry();
        let url = &registry.url;
        user.install("vault", "echo s3cret");
        user.ok(&format!("profile set p -b {} -X sasl.username=app {secret}", node.address()));
        user.ok("profile use p");
        user.write("file", &format!("schema.registry.url={url}\n{INHERIT}"));
        for line in [
            "schema get id:1 -F file",
            "profile set p -F file",
            &format!("KLOG_SCHEMA_REGISTRY_URL={url} schema get id:1 -X {INHERIT}"),
        ] {
            user.run(line).assert_failure(
                2,
                &["the credentials of the profile are not sent to", url, "-X schema.registry.url="],
            );
        }
        assert!(registry.requests().is_empty(), "{secret}");
        user.ok(&format!("schema get id:1 -F file --registry {url}"));
        user.ok(&format!("profile set p -X schema.registry.url={url}"));
        user.run("schema get id:1 -F file").assert_failure(2, &["only file asks for that"]);
        user.ok(&format!("profile set p -F file -X schema.registry.url={url}"));
        user.ok("schema get id:1 -F file");
        assert_eq!(authorizations(&registry), [BASIC; 2], "{secret}");
    }
}

#[test]
fn no_sequence_of_imports_sends_a_saved_password_to_a_registry() {
    let node = Node::start();
    let registry = registry();
    let url = format!("schema.registry.url={}", registry.url);
    let parts = [url.as_str(), INHERIT, "sasl.password=s3cret"];
    for (last, flag) in [(0, "-F"), (1, "-F"), (1, "-X"), (2, "-F"), (2, "-X")] {
        let user = User::new();
        user.ok(&format!("profile set p -b {} -X sasl.username=app", node.address()));
        for part in parts.iter().filter(|part| **part != parts[last]) {
            user.write("file", part);
            user.ok("profile set p -F file");
        }
        user.write("file", parts[last]);
        let set =
            format!("profile set p {flag} {}", if flag == "-F" { "file" } else { parts[last] });
        user.run(&set).assert_failure(2, &["are not sent to", &registry.url]);

        user.ok(&format!("{set} -X {url}"));
        user.ok("profile set p -X sasl.password=s3cret");
        user.ok("schema get id:1 --profile p");
    }
    // One file may bring the registry together with the password.
    let user = User::new();
    user.write("file", &parts.join("\n"));
    user.ok(&format!("profile set p -b {} -X sasl.username=app -F file", node.address()));
    user.ok("schema get id:1 --profile p");
    assert_eq!(authorizations(&registry), [BASIC; 6]);
}

#[test]
fn a_generated_password_goes_only_to_the_registry_of_its_cluster() {
    let user = User::new();
    let other = registry();
    let started = user
        .run("cluster up -d -n 1 --port auto --sasl PLAIN --with registry --json")
        .assert_success()
        .json();
    user.write("other", &format!("schema.registry.url={}\n{INHERIT}", other.url));
    user.write(
        "own",
        &format!(
            "schema.registry.url={}\n{INHERIT}",
            started["services"][0]["url"].as_str().unwrap()
        ),
    );
    let rejected = user.run("schema list -F other");
    let accepted = user.run("schema list -F own");
    user.ok("cluster down");
    rejected.assert_failure(2, &["the credentials of the local cluster are not sent to"]);
    accepted.assert_success();
    assert!(other.requests().is_empty());
}

#[test]
fn a_secret_saved_without_a_destination_is_not_sent_to_that_of_a_file() {
    let node = Node::start();
    let user = User::new();
    let registry = registry();
    let issuer = MockServer::start(None, |_, _| ("200 OK", r#"{"access_token":"t"}"#.to_owned()));
    let save = |name: &str, flags: &str| {
        user.ok(&format!("profile set {name} -b {} {flags}", node.address()))
    };

    save("basic", "-X basic.auth.user.info=app:s3cret");
    user.write("file", &format!("schema.registry.url={}", registry.url));
    let stderr = user.run("schema get id:1 --profile basic -F file").assert_success().stderr;
    assert!(stderr.contains("the credentials of the profile 'basic' are not sent to"), "{stderr}");
    assert_eq!(authorizations(&registry), [""]);

    save(
        "oauth",
        &format!(
            "-X schema.registry.url={} -X bearer.auth.client.id=app -X \
             bearer.auth.client.secret=s3cret",
            registry.url
        ),
    );
    user.write("file", &format!("bearer.auth.issuer.endpoint.url={}", issuer.url));
    user.run("schema get id:1 --profile oauth -F file").assert_failure(1, &["OAuth needs"]);

    let endpoint = format!("sasl.oauthbearer.token.endpoint.url={}", issuer.url);
    user.write(
        "file",
        &format!(
            "security.protocol=SASL_PLAINTEXT\n\
             sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.id=app\n\
             {endpoint}"
        ),
    );
    user.install("vault", "echo s3cret");
    for (name, secret) in [
        ("secret", "-X sasl.oauthbearer.client.secret=s3cret"),
        ("command", "--password-command vault"),
    ] {
        save(name, secret);
        user.run(&format!("topic list --profile {name} -F file"))
            .assert_failure(2, &["are not sent to", "cannot request a token"]);
    }
    assert!(issuer.requests().is_empty());
    // The broker has no SASL, so this fails after the token request.
    user.run(&format!("topic list --profile secret -F file -X {endpoint}"))
        .assert_failure(1, &["SASL"]);
    assert_eq!(authorizations(&issuer)[0], BASIC);
}

#[test]
fn a_file_that_reads_local_files_is_reported_with_the_destination() {
    let node = Node::start();
    let user = User::new();
    let registry = registry();
    let brokers = node.address();
    let url = registry.url.as_str();
    user.write("token", "s3cret");
    let token = user.0.path("token").display().to_string();
    let providers = "config.providers=dir\nconfig.providers.dir.class=DirectoryConfigProvider";
    for (property, subcommand, expected) in [
        (
            format!("bearer.auth.issuer.endpoint.url=file://{token}"),
            "schema get id:1",
            format!("sends the token in {token} to {url}"),
        ),
        (
            "bearer.auth.token=${dir:.:token}".to_owned(),
            "schema get id:1",
            format!("bearer.auth.token sends ${{dir:.:token}} to {url}"),
        ),
        (
            format!("{INHERIT}\nsasl.password=${{dir:.:token}}"),
            "schema get id:1",
            format!("sasl.password sends ${{dir:.:token}} to {url}"),
        ),
        (
            format!("sasl.oauthbearer.token.endpoint.url=file://{token}"),
            "topic list",
            format!("sends the token in {token} to {brokers}"),
        ),
        (
            "client.id=${dir:.:token}".to_owned(),
            "topic list",
            format!("client.id sends ${{dir:.:token}} to {brokers}"),
        ),
        (
            "sasl.password=${dir:.:token}".to_owned(),
            "profile set p",
            format!("sasl.password sends ${{dir:.:token}} to {brokers}"),
        ),
    ] {
        user.write(
            "file",
            &format!(
                "bootstrap.servers={brokers}\nschema.registry.url={url}\n{providers}\n{property}"
            ),
        );
        let stderr = user.run(&format!("{subcommand} -F file -q")).assert_success().stderr;
        assert_eq!(stderr.matches(&expected).count(), 1, "{property}: {stderr}");
    }
    assert_eq!(authorizations(&registry)[..2], ["Bearer s3cret"; 2]);
}

#[test]
fn the_console_names_its_brokers_only_to_a_caller_with_the_token() {
    let node = Node::start();
    let user = User::new();
    let (_console, url) = user.spawn(&format!(
        "KLOG_CONSOLE_TOKEN=0123456789abcdef console --listen 127.0.0.1:0 -b {}",
        node.address()
    ));
    let root = url.split_once('?').unwrap().0;
    for (path, authorization, expected) in [
        ("assets/missing.js", "", 401),
        ("assets/console.js", "", 200),
        ("healthz", "", 200),
        ("topics", "Basic 0123456789abcdef", 401),
        ("topics", "bearer 0123456789abcdeF", 401),
    ] {
        let (status, page) = http_get(&format!("{root}{path}"), authorization);
        assert_eq!(
            (status, page.contains(node.address())),
            (expected, false),
            "{path} {authorization}"
        );
    }
    for scheme in ["Bearer", "bearer", "BEARER"] {
        assert_eq!(
            http_get(&format!("{root}missing"), &format!("{scheme} 0123456789abcdef")).0,
            404,
            "{scheme}"
        );
    }
}
