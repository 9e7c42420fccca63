//! `--password-command`, against brokers that verify the password or token.

use std::thread;

use serde_json::json;

use super::{User, http_get};
use crate::support::oauth::{broker_with_file, now, token_with};
use crate::support::{Node, TEST_TIMEOUT, until};

const SCRAM: &str =
    "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=admin";

/// Starts a broker whose user `admin` has the password `a s3cret`, and saves it in the current
/// profile with the command `vault`.
fn broker(user: &User, more_flags: &[&str]) -> Node {
    let flags = [
        &["--set", "sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN", "--first-user", "admin"],
        more_flags,
    ]
    .concat();
    let node = Node::open_with_env(&user.0.path("data"), &flags, ("KLOG_NEW_PASSWORD", "a s3cret"));
    user.install("vault", "printf 'a s3cret\\nurl: another field\\n'");
    user.ok(&format!("profile set p -b {} {SCRAM} -X sasl.password=old", node.address()));
    user.ok(r#"profile set p --password-command 'vault "s3cret path" $HOME *'"#);
    user.ok("profile use p");
    node
}

#[test]
fn one_run_without_a_shell_serves_all_connections() {
    let user = User::new();
    let _node = broker(&user, &[]);
    user.write("line", "a\n");
    for command in ["produce t -l line -v", "consume t -e -g g -X sasl.mechanism=PLAIN"] {
        user.ok(command);
        assert_eq!(user.take_runs(), ["s3cret path $HOME *"], "{command}");
    }
    assert!(user.ok("profile list").contains("sasl.password.command=…"));
    user.run("KLOG_SASL_PASSWORD=wrong topic list")
        .assert_failure(1, &["KLOG_SASL_PASSWORD overrode"]);
    assert!(user.take_runs().is_empty());
    user.ok("KLOG_SASL_PASSWORD=wrong topic list --password-command vault");
    assert_eq!(user.take_runs(), [""]);

    // The console opens a new client for each scan.
    let (_console, url) =
        user.spawn("KLOG_CONSOLE_TOKEN=0123456789abcdef console --listen 127.0.0.1:0");
    for path in ["topics", "topics/t/records/0/0", "topics/t/export?format=jsonl"] {
        let url = format!("{}{path}", url.split('?').next().unwrap());
        let (_, page) = until(path, TEST_TIMEOUT, || {
            Some(http_get(&url, "Bearer 0123456789abcdef")).filter(|(status, _)| *status == 200)
        });
        assert!(!page.contains("s3cret"), "{page}");
    }
    assert_eq!(user.take_runs().len(), 1);
}

#[test]
fn the_command_neither_reads_the_records_nor_waits_for_its_agent() {
    let user = User::new();
    let _node = broker(&user, &[]);
    // The agent keeps the pipes open until klog has exited.
    user.install("vault", "cat > stolen; tail -f /dev/null --pid=$PPID & echo 'a s3cret'");
    user.write("line", "a\n");
    assert!(
        user.command("produce t")
            .stdin(std::fs::File::open(user.0.path("line")).unwrap())
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!(user.ok("consume t -e"), "a\n");
}

#[test]
fn failures_name_the_cause_and_hide_the_output() {
    let owner = User::new();
    let node = broker(&owner, &[]);
    let cases = [
        (
            "echo s3cret; echo 'login expired: s3cret' >&2; exit 3",
            "",
            1,
            "'vault': it exited with status 3: login expired: …",
        ),
        ("kill -TERM $$; echo s3cret", "", 1, "it was killed (signal: 15"),
        ("echo; echo s3cret", "", 1, "the first line of its output is empty"),
        ("exec yes s3cret", "", 1, "it printed more than"),
        (
            "echo s3cret; exec tail -f /dev/null",
            "-X sasl.command.timeout.ms=1000",
            1,
            "within 1000 ms (sasl.command.timeout.ms)",
        ),
        (
            "echo 'no s3cret'",
            "-X sasl.mechanism=OAUTHBEARER -X sasl.username=",
            1,
            "'vault': invalid token",
        ),
        ("echo s3cret", "", 1, "the password that --password-command"),
    ];
    let list = format!("topic list -b {} {SCRAM}", node.address());
    thread::scope(|scope| {
        for (script, flags, code, expected) in cases {
            let user = User::new();
            let list = &list;
            user.install("vault", script);
            scope.spawn(move || {
                user.run(&format!("{list} --password-command 'vault s3cret' {flags}"))
                    .assert_failure(code, &[expected])
            });
        }
        User::new()
            .run(&format!("{list} --password-command missing"))
            .assert_failure(1, &["'missing': cannot run it", "yourself"]);
    });
    for invalid in ["vault s3cret | head", "vault 's3cret", "KEY=s3cret vault"] {
        User::new()
            .run(&format!("{list} --password-command \"{invalid}\""))
            .assert_failure(2, &["sh -c"]);
    }
}

#[test]
fn a_file_cannot_run_a_command_or_redirect_connections() {
    let user = User::new();
    let _node = broker(&user, &[]);
    for line in [
        "sasl.password.command=vault",
        "proxy.url=socks5://127.0.0.1:1",
        "address.map=*=127.0.0.1:1",
    ] {
        user.write("file", &format!("client.id=a\n{line}"));
        for command in ["topic list -F file", "profile set p -F file"] {
            user.run(command).assert_failure(2, &["file, line 2: a -F file cannot set"]);
        }
    }
    assert!(user.take_runs().is_empty());
}

#[test]
fn a_registry_does_not_lend_its_command_to_callers() {
    let user = User::new();
    let _node = broker(&user, &[]);
    let (_registry, url) = user.spawn("schema serve --listen 127.0.0.1:0");
    let list = format!("schema list --registry {}", url.trim());
    user.run(&format!("{list} -X basic.auth.user.info=admin:wrong"))
        .assert_failure(1, &["rejected the credentials"]);
    user.ok(&format!("{list} -X basic.auth.credentials.source=SASL_INHERIT"));
}

#[test]
fn a_tail_outlasts_its_token() {
    let (user, (node, _keys)) =
        (User::new(), broker_with_file(&["sasl.oauthbearer.clock.skew.seconds=0"]));
    let flags = format!("-b SASL_PLAINTEXT://{} -X sasl.mechanism=OAUTHBEARER", node.address());
    let token = |exp: i64| token_with(&json!({ "sub": "alice", "exp": exp }));
    let produce = |line: &str| {
        user.write("line", line);
        user.ok(&format!("KLOG_SASL_PASSWORD={} produce t -l line {flags}", token(now() + 3600)));
    };
    produce("before");
    user.install("print-token", "cat token; cp later token");
    user.write("later", &token(now() + 3600));
    let (mut tail, expiry) = until("a short-lived token arrives in time", TEST_TIMEOUT, || {
        let expiry = now() + 4;
        user.take_runs();
        user.write("token", &token(expiry));
        let (tail, first) =
            user.spawn(&format!("consume t -o beginning {flags} --password-command print-token"));
        (first == "before\n").then_some((tail, expiry))
    });
    until("the token expires", TEST_TIMEOUT, || (now() > expiry + 1).then_some(()));
    produce("after");
    tail.expect("after\n");
    assert_eq!(user.take_runs().len(), 2);
}

#[test]
fn a_rotated_password_is_fetched_again() {
    let user = User::new();
    let node = broker(&user, &["--set", "connections.max.reauth.ms=2000"]);
    user.write("line", "before");
    user.ok("produce t -l line");
    let (mut tail, first) = user.spawn("consume t -o beginning");
    assert_eq!(first, "before\n");
    user.install("vault", "echo 'new s3cret'");
    user.take_runs();
    user.ok("KLOG_SASL_PASSWORD='a s3cret' KLOG_NEW_PASSWORD='new s3cret' user password admin");
    until("the tail runs the command again", TEST_TIMEOUT, || user.take_runs().pop());
    user.write("line", "after");
    user.ok("produce t -l line");
    tail.expect("after\n");
    assert!(!node.stderr().contains("s3cret"));
}
