//! Signing in to the console with a Kafka password or with its token.

use std::io::{BufRead as _, BufReader, Read as _};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::support::console::Console;
use crate::support::mock_http::MockServer;
use crate::support::sandbox::{CommandOutput, Sandbox, up_from};
use crate::support::system::output_within;
use crate::support::{TEST_TIMEOUT, until};

const CLUSTER: &str = "
sasl: SCRAM-SHA-256
topics: { orders: {}, salaries: {} }
users:
  - { name: alice, password: alice-secret }
  - { name: bob, password: bob-secret }
acls:
  - { user: alice, allow: [read, write], topic: salaries, group: payroll }
  - { user: alice, allow: alter, cluster: true }
  - { user: bob, allow: read, topic: orders }
";
const INHERIT: &str = "basic.auth.credentials.source=SASL_INHERIT";
const TOKEN: &str = "0123456789abcdef";

/// The requests of one session.
struct Session<'a> {
    console: &'a Console,
    header: String,
}

impl Session<'_> {
    fn get(&self, path: &str) -> (u16, String) {
        self.console.exchange("GET", path, &self.header, "")
    }

    fn post(&self, path: &str, form: &str) -> (u16, String) {
        self.console.exchange("POST", path, &self.header, form)
    }

    /// Posts a form that must be confirmed, and returns it with the user's consent.
    fn agree(&self, path: &str, form: &str) -> String {
        let (_, response) = self.post(path, form);
        let reply: Value =
            serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
        format!("{form}&confirmed={}", reply["state"].as_str().unwrap())
    }

    fn is_valid(&self) -> bool {
        let (status, response) = self.get("/session");
        assert!(matches!(status, 200 | 401), "{response}");
        status == 200
    }

    fn wait_for_end(&self) {
        until("the session ends", TEST_TIMEOUT, || (!self.is_valid()).then_some(()));
        assert_eq!(self.get("/topics").0, 401);
    }
}

fn cluster(yaml: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    up_from(&sandbox, yaml).assert_success();
    sandbox
}

/// Starts a console that has the super user's credentials, and must not use them.
fn console(sandbox: &Sandbox, flags: &[&str]) -> Console {
    let mut command = sandbox.command(&["console", "--login", "--listen", "127.0.0.1:0"]);
    command.args(flags);
    Console::spawn(command)
}

fn attempt(console: &Console, user: &str, password: &str) -> (u16, String) {
    console.send("POST", "/login", &format!("user={user}&password={password}"))
}

fn session_from(console: &Console, (status, body): (u16, String)) -> Session<'_> {
    assert_eq!(status, 200, "{body}");
    let reply: Value = serde_json::from_str(&body).unwrap();
    let user_info = STANDARD.encode(format!("browser:{}", reply["secret"].as_str().unwrap()));
    Session { console, header: format!("Authorization: Basic {user_info}") }
}

fn sign_in<'a>(console: &'a Console, user: &str) -> Session<'a> {
    session_from(console, attempt(console, user, &format!("{user}-secret")))
}

#[test]
fn each_user_sees_and_does_what_their_acls_allow() {
    let sandbox = cluster(CLUSTER);
    sandbox.produce("salaries", "confidential\n");
    sandbox.produce("orders", "lamp\n");
    sandbox.run("group reset payroll -t salaries --to 0 -y").assert_success();
    let fault = "fault add --api Produce --topic salaries --error NOT_ENOUGH_REPLICAS";
    sandbox.cluster(fault).assert_success();
    let console = console(&sandbox, &[]);
    let (status, page) = console.send("GET", "/topics", "");
    assert!(status == 401 && !page.contains(&sandbox.brokers()), "{page}");

    let alice = sign_in(&console, "alice");
    let bob = sign_in(&console, "bob");
    for (path, text) in [
        ("/", "salaries"),
        ("/topics", "salaries"),
        ("/topics", "sasl.username=alice"),
        ("/groups", "payroll"),
        ("/topics/salaries/scan", "confidential"),
        ("/topics/salaries/records/0/0", "confidential"),
        ("/topics/salaries/export?format=jsonl", "confidential"),
    ] {
        let (_, page) = alice.get(path);
        assert!(page.contains(text), "{path}: {page}");
        let (_, page) = bob.get(path);
        assert!(!page.contains(text) && !page.contains("-secret"), "{path}: {page}");
    }
    assert!(bob.get("/topics/orders/scan").1.contains("lamp"));
    assert!(!alice.get("/topics/orders/scan").1.contains("lamp"));
    assert_eq!(bob.post("/produce", "topic=orders&key_encoding=null&value_encoding=null").0, 403);
    assert_eq!(sandbox.run("consume orders -e").assert_success().stdout, "lamp\n");
}

#[test]
fn the_registry_receives_only_the_users_credentials() {
    let sandbox = cluster(CLUSTER);
    let registry = MockServer::with_statuses(&["200 OK"], "[]");
    let url = registry.url.replace("//", "//operator:password@");
    let console = console(&sandbox, &["--registry", &url, "-X", INHERIT]);
    for user in ["alice", "bob"] {
        let earlier = registry.requests().len();
        assert_eq!(sign_in(&console, user).get("/schemas").0, 200);
        let expected = format!("Basic {}", STANDARD.encode(format!("{user}:{user}-secret")));
        let requests = registry.requests().split_off(earlier);
        assert!(!requests.is_empty());
        assert!(requests.iter().all(|request| request.authorization == expected), "{requests:?}");
    }
}

#[test]
fn no_other_registry_receives_a_password() {
    let sandbox = cluster(CLUSTER);
    let own = format!("Basic {}", STANDARD.encode("operator:password"));
    for (start, expected) in [("//", ""), ("//operator:password@", &own)] {
        let registry = MockServer::with_statuses(&["200 OK"], "[]");
        let console = console(&sandbox, &["--registry", &registry.url.replace("//", start)]);
        assert_eq!(sign_in(&console, "alice").get("/schemas").0, 200);
        let requests = registry.requests();
        assert!(!requests.is_empty());
        assert!(requests.iter().all(|request| request.authorization == expected), "{requests:?}");
    }
}

#[test]
fn pages_do_not_wait_long_for_a_hanging_registry() {
    let sandbox = cluster(CLUSTER);
    let registry = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", registry.local_addr().unwrap());
    let console = console(&sandbox, &["--registry", &url, "-X", "default.api.timeout.ms=4000"]);
    let (status, page) = sign_in(&console, "alice").get("/schemas");
    assert!(status == 503 && page.contains("no response within 6 s"), "{page}");
}

#[test]
fn subjects_follow_the_users_acls() {
    let sandbox = cluster(&format!("{CLUSTER}with: [registry]"));
    let schema = sandbox.path("salary.avsc");
    std::fs::write(&schema, r#"{"type": "fixed", "name": "Salary", "size": 8}"#).unwrap();
    sandbox.run(&format!("schema register salaries-value {}", schema.display())).assert_success();
    let console = console(&sandbox, &[]);
    let path = "/schemas/show?name=salaries-value";
    assert!(sign_in(&console, "alice").get(path).1.contains("Salary"));
    let (status, page) = sign_in(&console, "bob").get(path);
    assert!(status == 403 && !page.contains("Salary"), "{page}");
}

#[test]
fn the_consoles_password_command_signs_nobody_in() {
    let sandbox = cluster(CLUSTER);
    let flags = ["-X", "sasl.username=alice", "--password-command", "echo alice-secret"];
    assert_eq!(attempt(&console(&sandbox, &flags), "alice", "wrong").0, 401);
}

#[test]
fn node_controls_need_the_permission_to_alter_the_cluster() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &[]);
    let alice = sign_in(&console, "alice");
    let bob = sign_in(&console, "bob");
    assert!(alice.get("/").1.contains("Kill node 1"));
    for path in ["/", "/topics/orders/partitions"] {
        let (status, page) = bob.get(path);
        assert!(status == 200 && !page.contains("Kill"), "{page}");
    }
    for path in ["/nodes/1/kill", "/nodes/1/pause", "/faults/remove?id=1"] {
        assert_eq!(bob.post(path, "").0, 403, "{path}");
    }
    assert_eq!(sandbox.state_of(1), "running");

    // Sessions and permissions outlast an outage, but nobody can sign in.
    assert_eq!(alice.post("/nodes/1/kill", "").0, 200);
    assert_eq!(attempt(&console, "alice", "alice-secret").0, 503);
    assert_eq!(bob.post("/nodes/1/start", "").0, 403);
    assert_eq!(alice.post("/nodes/1/start", "").0, 200);

    sandbox.run("acl add alter --deny --user alice --cluster").assert_success();
    assert_eq!(alice.post("/nodes/1/kill", "").0, 403);
}

#[test]
fn signing_out_ends_one_session_and_its_scans() {
    let sandbox = cluster(CLUSTER);
    sandbox.produce("orders", "lamp\n");
    let console = console(&sandbox, &["--read-only"]);
    let [session, other] = ["bob"; 2].map(|user| sign_in(&console, user));
    let tail = console.open("GET", "/topics/orders/scan?tail=on", &session.header, "");
    let mut tail = BufReader::new(tail);
    assert!((&mut tail).lines().any(|line| line.unwrap().contains("lamp")));

    assert_eq!(session.post("/logout", "").0, 204);
    assert_eq!(session.get("/topics").0, 401);
    let signed_out = Instant::now();
    while tail.read(&mut [0; 4096]).unwrap() > 0 {
        assert!(signed_out.elapsed() < TEST_TIMEOUT, "the live tail continues");
    }
    assert!(other.is_valid());
}

#[test]
fn a_deleted_user_or_a_new_password_ends_the_session() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &[]);
    let [alice, bob] = ["alice", "bob"].map(|user| sign_in(&console, user));
    let form = "name=alice&password=new&repeated=new";
    let (status, response) = alice.post("/users/edit", &alice.agree("/users/edit", form));
    assert!(status == 200 && response.contains("Changed the password"), "{response}");
    alice.wait_for_end();
    assert!(bob.is_valid());
    assert!(session_from(&console, attempt(&console, "alice", "new")).is_valid());

    sandbox.run("user delete bob -y").assert_success();
    bob.wait_for_end();
}

#[test]
fn a_session_expires_while_it_is_used() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &["--session-timeout", "2s"]);
    let started = Instant::now();
    sign_in(&console, "bob").wait_for_end();
    assert!(started.elapsed() >= Duration::from_secs(2));
}

#[test]
fn failed_attempts_are_slowed_down() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &[]);
    let long = "b".repeat(513);
    for (user, password) in [("", "x"), ("bob", ""), ("bob%00bob", "x"), (long.as_str(), "x")] {
        assert_eq!(attempt(&console, user, password).0, 400, "{user}");
    }

    let started = Instant::now();
    let failures = thread::scope(|scope| {
        let console = &console;
        let users = ["bob", "bob", "bob", "bob", "bob", "nobody"];
        let threads = users.map(|user| scope.spawn(move || attempt(console, user, "wrong")));
        threads.map(|thread| thread.join().unwrap())
    });
    // Four attempts run at a time, and none shows whether the user exists.
    assert!(started.elapsed() >= Duration::from_secs(2));
    assert!(failures.iter().all(|failure| failure.0 == 401 && *failure == failures[0]));
    let (status, body) = attempt(&console, "bob", "bob-secret");
    assert!(status == 429 && body.contains("Try again in"), "{body}");
    assert!(sign_in(&console, "alice").is_valid());
}

#[test]
fn sessions_are_limited_for_each_user_and_in_total() {
    let users = Vec::from_iter((0..23).map(|index| format!("u{index}")));
    let entries = users.iter().map(|user| format!("- {{ name: {user}, password: {user}-secret }}"));
    let sandbox = cluster(&format!("sasl: PLAIN\nusers:\n{}", Vec::from_iter(entries).join("\n")));
    let console = console(&sandbox, &[]);
    let names = users[..20].iter().flat_map(|user| [user; 5]);
    let sessions = Vec::from_iter(names.map(|user| sign_in(&console, user)));
    assert_eq!(attempt(&console, "u20", "u20-secret").0, 503);

    assert!(sign_in(&console, "u0").is_valid());
    assert!(!sessions[0].is_valid() && sessions[1].is_valid());
    assert_eq!(sessions[1].post("/logout", "").0, 204);
    assert!(sign_in(&console, "u20").is_valid());

    // A session whose tab was closed still samples the cluster, so it must end with its user. The
    // end of another session shows that the check after the last request has passed.
    assert_eq!(sessions[5].get("/topics").0, 200);
    sandbox.run("user delete u2 -y").assert_success();
    sessions[10].wait_for_end();
    let has_room = |user: &str| attempt(&console, user, &format!("{user}-secret")).0 == 200;
    assert!(has_room("u21") && !has_room("u22"));
    sandbox.run("user delete u1 -y").assert_success();
    until("the unused session ends", TEST_TIMEOUT, || has_room("u22").then_some(()));
}

#[test]
fn unsafe_or_useless_configs_are_rejected() {
    let sandbox = Sandbox::new();
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let brokers = port.local_addr().unwrap().to_string();
    let sasl = "-X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN";
    let local = "--listen 127.0.0.1:0";
    for (flags, token, error) in [
        (local.to_owned(), None, "PLAIN or SCRAM"),
        (format!("{local} {sasl} -X sasl.mechanism=OAUTHBEARER"), None, "PLAIN or SCRAM"),
        (format!("--listen 0.0.0.0:0 {sasl}"), None, "reach the console unencrypted"),
        (format!("{local} {sasl} --public-url http://ops.invalid"), None, "console unencrypted"),
        (
            format!("{local} {sasl} --registry http://registry.invalid -X {INHERIT}"),
            None,
            "registry.invalid",
        ),
        (format!("{local} {sasl} --session-timeout 0s"), None, "at least 1s"),
        (format!("{local} {sasl}"), Some(TOKEN), "conflicts with KLOG_CONSOLE_TOKEN"),
    ] {
        let mut command = sandbox.command(&["console", "--login", "-b", &brokers]);
        command.args(flags.split(' ')).envs(token.map(|token| ("KLOG_CONSOLE_TOKEN", token)));
        CommandOutput::from_output(&output_within(&mut command, TEST_TIMEOUT))
            .assert_failure(2, &[error]);
    }
}

#[test]
fn only_an_https_public_url_uses_a_cookie() {
    let sandbox = cluster("nodes: 1");
    let start = |flags: &[&str]| {
        let mut command = sandbox.command(&["console", "--listen", "127.0.0.1:0"]);
        command.args(flags).env("KLOG_CONSOLE_TOKEN", TOKEN);
        Console::spawn(command)
    };
    let form = format!("token={TOKEN}");
    let mut earlier_header = String::new();
    for flags in [&[][..], &["--public-url", "https://localhost/kafka"]] {
        let console = start(flags);
        for (method, path) in [("GET", &format!("/?{form}")[..]), ("POST", "/login")] {
            let (_, response) = console.exchange(method, path, "", &form);
            assert!(!response.contains("set-cookie") && !response.contains(TOKEN), "{response}");
        }
        assert_eq!(console.send("POST", "/login", "token=wrong").0, 401);
        // A browser's secret dies with the process, although the token stays.
        assert_eq!(console.exchange("GET", "/topics", &earlier_header, "").0, 401);
        let session = session_from(&console, console.send("POST", "/login", &form));
        assert_eq!(session.get("/topics").0, 200);
        earlier_header = session.header;
    }

    let console = start(&["--public-url", "https://ops.invalid/kafka"]);
    // A proxy sends this for /kafka, where a relative link would leave the prefix.
    let (_, page) = console.exchange("GET", "/", "", "");
    assert!(page.replace("&#x2f;", "/").contains(r#"action="/kafka/login""#), "{page}");
    let (_, response) = console.exchange("POST", "/kafka/login", "", &form);
    let cookie = response.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    let (cookie, attributes) = cookie.split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/kafka/; HttpOnly; SameSite=Lax; Secure");
    assert_eq!(console.exchange("GET", "/kafka/topics", &format!("Cookie: {cookie}"), "").0, 200);
}

#[test]
fn acl_that_is_added_during_a_confirmation_is_not_deleted_unseen() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &[]);
    let alice = sign_in(&console, "alice");
    let agreed = alice.agree("/users/delete", "name=bob");
    sandbox.run("acl add write --user bob --topic late").assert_success();
    let (_, response) = alice.post("/users/delete", &agreed);
    assert!(
        response.contains("changed since you agreed") && response.contains("late"),
        "{response}"
    );
    assert!(sandbox.run("acl list --user bob").assert_success().stdout.contains("late"));

    let (_, response) = alice.post("/users/delete", &alice.agree("/users/delete", "name=bob"));
    assert!(response.contains("Deleted user bob"), "{response}");
}

#[test]
fn refusals_name_their_reason() {
    let sandbox = cluster(CLUSTER);
    let console = console(&sandbox, &[]);
    let bob = sign_in(&console, "bob");
    assert!(bob.get("/groups").1.contains("only the topics and groups that you may see"));
    let form = "topic=orders&key=&key_encoding=null&value=a&value_encoding=text";
    let (status, body) = bob.post("/produce", form);
    assert!(status == 403 && body.contains("klog acl add write --user NAME --topic"), "{body}");

    sandbox.produce("orders", "lamp\n");
    sandbox.produce("salaries", "1\n");
    sandbox.run("acl add describe --user bob --topic salaries").assert_success();
    for (path, operation) in [
        ("/topics/salaries/scan", "read"),
        ("/topics/salaries/export?format=jsonl&trailer=on", "read"),
        ("/topics/salaries/redrive?target=orders&preview=on", "read write"),
    ] {
        let body = bob.get(path).1;
        assert!(body.contains(&format!("klog acl add {operation} ")), "{path}: {body}");
    }
    let page = bob.get("/topics/orders/manage").1;
    let action = page.split('"').find(|text| text.starts_with("purge?id=")).unwrap();
    let body = bob.post(&format!("/topics/orders/{action}"), "confirmed=0-1").1;
    assert!(body.contains("klog acl add delete "), "{body}");

    let alice = sign_in(&console, "alice");
    let form = "user=bob,+carol&resource=topic&name=orders&topic=read&permission=allow";
    let (status, body) = alice.post("/acls/add", form);
    assert!(status == 400 && body.contains("names only one user"), "{body}");
    let (status, body) = alice.post("/users/delete?name=klog", "confirmed=on");
    assert!(status == 409 && body.contains("would be locked out"), "{body}");
    sandbox.run("user delete klog -y").assert_failure(1, &["would be locked out"]);
    sandbox.run("user password klog --password-stdin").assert_failure(1, &["would be locked out"]);
    let (status, body) = alice.post("/users/edit", "name=klog&password=a&repeated=a&confirmed=on");
    assert!(status == 409 && body.contains("would be locked out"), "{body}");
}
