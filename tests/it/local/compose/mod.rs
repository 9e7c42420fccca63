//! `klog cluster up -f` with Docker Compose files. The files in `compose/` take free ports from the
//! variables `P0` to `P5`.

mod env_files;
mod rest;
mod settings;

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::port::Port;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{LONG_SESSION, TEST_TIMEOUT, skip};

const TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests");
const BROKER: &str = "services:\n  kafka:\n    image: apache/kafka\n    ports: ['${P0}:9092']\n";

/// A directory named `My.Shop` with a `compose.yml`.
struct Project {
    sandbox: Sandbox,
    ports: [Port; 6],
}

impl Project {
    fn new(text: &str) -> Project {
        Project { sandbox: Sandbox::new(), ports: std::array::from_fn(|_| Port::free()) }
            .file("compose.yml", text)
    }

    fn fixture(name: &str) -> Project {
        Project::new(&fs::read_to_string(format!("{TESTS}/it/local/compose/{name}.yml")).unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.sandbox.path("My.Shop").join(name)
    }

    fn file(self, name: &str, contents: impl AsRef<[u8]>) -> Project {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), contents).unwrap();
        self
    }

    fn address(&self, port: usize) -> String {
        self.ports[port].address().to_string()
    }

    fn is_listening(&self, port: usize) -> bool {
        TcpStream::connect(self.ports[port].address()).is_ok()
    }

    /// Leading words of the form `NAME=VALUE` are variables.
    fn command(&self, line: &str) -> Command {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (variables, arguments) =
            words.split_at(words.iter().take_while(|word| word.contains('=')).count());
        let mut command = self.sandbox.command(arguments);
        command
            .current_dir(self.path(""))
            .env_remove("COMPOSE_DISABLE_ENV_FILE")
            .env_remove("COMPOSE_ENV_FILES")
            .env_remove("COMPOSE_PROFILES")
            .env_remove("COMPOSE_PROJECT_NAME");
        command.envs(
            self.ports
                .iter()
                .enumerate()
                .map(|(index, port)| (format!("P{index}"), port.address().port().to_string())),
        );
        command.envs(variables.iter().filter_map(|word| word.split_once('=')));
        command
    }

    fn klog(&self, line: &str) -> CommandOutput {
        let output = CommandOutput::from_output(&self.command(line).output().unwrap());
        assert!(!format!("{output:?}").contains("s3cret"), "a password is shown: {output:?}");
        output
    }

    fn up(&self) -> CommandOutput {
        self.klog(&format!("cluster up -d -f compose.yml --set {LONG_SESSION}")).assert_success()
    }

    fn plan(&self, variables: &str, flags: &str) -> Value {
        self.klog(&format!("{variables} cluster up -f compose.yml --dry-run --json {flags}"))
            .assert_success()
            .json()
    }

    #[track_caller]
    fn shows(&self, line: &str, expected: &str) {
        assert_contains(&self.klog(line).assert_success().stdout, &[expected]);
    }

    fn kcat(&self, port: usize, arguments: &str) -> CommandOutput {
        let mut kcat = assert_cmd::Command::new("kcat");
        // Cargo's library path may lead to a librdkafka without TLS.
        kcat.env_remove("LD_LIBRARY_PATH")
            .args(["-F", "/dev/null", "-b", &self.address(port)])
            .args(arguments.split_whitespace());
        CommandOutput::from_output(
            &kcat.write_stdin("hello\n").timeout(TEST_TIMEOUT).output().unwrap(),
        )
    }

    /// Produces and consumes with kcat, and returns the metadata that it sees.
    #[track_caller]
    fn round_trip(&self, port: usize, properties: &str) -> Option<Value> {
        if Command::new("kcat").arg("-V").output().is_err() {
            skip("kcat");
            return None;
        }
        self.kcat(port, &format!("-P -t orders {properties}")).assert_success();
        assert_eq!(
            self.kcat(port, &format!("-C -t orders -o beginning -c 1 {properties}"))
                .assert_success()
                .stdout,
            "hello\n"
        );
        Some(self.kcat(port, &format!("-L -J {properties}")).assert_success().json())
    }
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "{part}: {text}"));
}

/// Formats the planned topics as `NAME/PARTITIONS KEY=VALUE…`.
fn topics(plan: &Value) -> String {
    let topic = |topic: &Value| {
        let configs = topic["configs"]
            .as_object()
            .unwrap()
            .iter()
            .map(|(key, value)| format!(" {key}={}", value.as_str().unwrap()));
        format!(
            "{}/{}{}",
            topic["name"].as_str().unwrap(),
            topic["partitions"].as_i64().unwrap_or(0),
            configs.collect::<String>()
        )
    };
    plan["topics"].as_array().unwrap().iter().map(topic).collect::<Vec<_>>().join(" ")
}

fn sasl(protocol: &str, mechanism: &str, user: &str, password: &str) -> String {
    format!(
        "-X security.protocol={protocol} -X sasl.mechanism={mechanism} -X sasl.username={user} -X \
         sasl.password={password}"
    )
}

#[test]
fn confluent_stack_with_zookeeper_registry_ui_and_applications() {
    let project = Project::fixture("confluent");
    let table = project.klog("cluster up -f compose.yml --dry-run").assert_success().stdout;
    let rows: Vec<String> = table
        .lines()
        .skip(1)
        .map(|row| row.split('\t').take(3).collect::<Vec<_>>().join(" "))
        .collect();
    let [broker, registry, console] = [0, 3, 4].map(|port| project.address(port));
    let expected = format!(
        "zookeeper skipped -|kafka started {broker}|init replaced -|schemas replaced \
         http://{registry}|ui replaced http://{console}|schema-registry skipped -|connect skipped \
         -"
    );
    assert_eq!(rows.join("|"), expected);
    assert!(!project.sandbox.clusters().exists(), "a dry run creates nothing");

    let up = project.up();
    assert_eq!(up.stdout.trim(), broker);
    assert_contains(
        &up.stderr,
        &[
            "klog creates topics orders, payments",
            "service name: schema-registry, connect. Add --expose",
        ],
    );
    assert_eq!(
        [0, 1, 2, 3, 4, 5].map(|port| project.is_listening(port)),
        [true, false, false, true, true, false]
    );
    if let Some(metadata) = project.round_trip(0, "") {
        assert_eq!(metadata["brokers"], json!([{ "id": 7, "name": broker }]));
    }
    project.shows("config get num.partitions", "4");
    project.shows("topic describe payments", "86400000");
    project.klog(&format!("schema list --registry http://{registry}")).assert_success();
    assert!(!project.path("ran").exists() && !project.path("data").exists());

    assert_contains(&project.up().stderr, &["cluster 'myshop' is already running"]);
    project.shows("cluster status -f compose.yml", &registry);
    project.klog("cluster down -f compose.yml").assert_success();
    assert!(!(0..6).any(|port| project.is_listening(port)));
    project.klog("cluster up -d myshop").assert_success();
    project.shows(&format!("topic list -b {broker}"), "payments");
}

#[test]
fn three_brokers_with_a_dedicated_controller_form_one_cluster() {
    let project = Project::fixture("apache");
    let plan = project.plan("", "");
    let racks: Vec<&Value> = plan["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| &node["configs"]["broker.rack"])
        .collect();
    assert_eq!(json!(racks), json!(["east", "west", "east"]));
    assert_contains(
        &project.up().stderr,
        &["a dedicated controller", "cluster 'trio': nodes 4,5,6 started"],
    );
    let Some(metadata) = project.round_trip(1, "") else { return };
    let mut brokers = metadata["brokers"].as_array().unwrap().clone();
    brokers.sort_by_key(|broker| broker["id"].as_i64());
    assert_eq!(
        brokers,
        [(4, 2), (5, 1), (6, 0)]
            .map(|(id, port)| json!({ "id": id, "name": project.address(port) }))
    );
    assert_eq!(metadata["topics"][0]["partitions"][0]["replicas"].as_array().unwrap().len(), 3);
}

#[test]
fn wurstmeister_advertises_loopback_and_creates_its_topics() {
    let project = Project::fixture("wurstmeister");
    assert_eq!(topics(&project.plan("", "")), "orders/2 state/1 cleanup.policy=compact");
    assert_contains(
        &project.up().stderr,
        &[
            "advertises loopback instead of broker.example:9092",
            "'orders' gets replication factor 1",
        ],
    );
    project.round_trip(0, "");
    project.klog("topic delete state -y").assert_success();
    project.klog("cluster reset -y").assert_success();
    project.shows("topic describe state", "compact");
    assert!(!project.path("ran").exists());
}

#[test]
fn redpanda_flags_registry_and_profiles() {
    let project = Project::fixture("redpanda");
    assert_eq!(project.plan("COMPOSE_PROFILES=a,tools", "")["compose"][3]["action"], "replaced");
    assert_eq!(topics(&project.plan("", "")), "orders/2 audit/2");
    assert_contains(
        &project.up().stderr,
        &["node 0 started", "COMPOSE_PROFILES does not include tools"],
    );
    project.round_trip(0, "");
    project.shows("config get num.partitions", "5");
    assert_eq!([1, 2, 3].map(|port| project.is_listening(port)), [true, false, false]);
}

#[test]
fn bitnami_users_and_an_open_registry() {
    let project = Project::fixture("bitnami");
    assert_eq!(project.up().stdout.trim(), project.address(0));
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        project.round_trip(0, &sasl("SASL_PLAINTEXT", mechanism, "alice", "s3cret"));
        let wrong = sasl("SASL_PLAINTEXT", mechanism, "alice", "wrong");
        project
            .klog(&format!("topic list -b {} {wrong}", project.address(0)))
            .assert_failure(1, &["uthenticat"]);
    }
    project.klog(&format!("schema list --registry http://{}", project.address(1))).assert_success();
    let command_line =
        klog::internal::os::sys::command_line(project.sandbox.nodes()[0].as_raw()).join("\0");
    assert!(!command_line.contains("s3cret"), "{command_line}");

    // A restart needs neither the file nor its variables.
    project.klog("cluster restart 0").assert_success();
    project.round_trip(0, &sasl("SASL_PLAINTEXT", "PLAIN", "alice", "s3cret"));
}

fn secured() -> Project {
    let jaas = "KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_alice=\"s3cret\" user_eve=\"e\"; };";
    let keystore = fs::read(format!("{TESTS}/tls/localhost.jks")).unwrap();
    let project =
        Project::fixture("secured").file("jaas.conf", jaas).file("secrets/localhost.jks", keystore);
    project.file("secrets/store", "store-pw\n").file("secrets/key", "key-pw")
}

#[test]
fn keystores_and_jaas_files_resolve_through_bind_mounts() {
    let project = secured();
    project.up();
    project.round_trip(
        0,
        &format!(
            "{} -X ssl.ca.location={TESTS}/tls/ca.pem",
            sasl("SASL_SSL", "PLAIN", "alice", "s3cret")
        ),
    );
    project.round_trip(1, &sasl("SASL_PLAINTEXT", "SCRAM-SHA-512", "bob", "s3cret2"));
    let delete = format!(
        "topic delete orders -y -b {} {}",
        project.address(1),
        sasl("SASL_PLAINTEXT", "PLAIN", "eve", "e")
    );
    project.klog(&delete).assert_failure(1, &["AUTHORIZATION_FAILED"]);
    project.shows("topic list", "orders");
    project
        .klog("MECHANISMS=PLAIN cluster up -d -f compose.yml")
        .assert_failure(2, &["cannot change the listeners"]);
}

#[test]
fn security_that_cannot_be_applied_is_an_error() {
    let project = secured();
    let outside = format!("KEYSTORE={TESTS}/tls/localhost.jks");
    for (variable, expected) in [
        ("MECHANISMS=GSSAPI", ["line 10", "cannot apply GSSAPI"]),
        ("KEYSTORE=absent.jks", ["service 'kafka'", "cannot read /etc/kafka/secrets/absent.jks"]),
        (outside.as_str(), ["service 'kafka'", "not in a bind mount"]),
        ("AUTHORIZER=com.example.Own", ["line 15", "cannot load com.example.Own"]),
        ("COMPOSE_PROFILES=acls", ["line 23", "cannot apply the ACLs"]),
    ] {
        project
            .klog(&format!("{variable} cluster up -d -f compose.yml"))
            .assert_failure(2, &expected);
    }
    assert!(!project.sandbox.clusters().exists());
}

#[test]
fn run_uses_free_ports_and_the_files_security() {
    let project = Project::fixture("bitnami");
    let _busy = [0, 1].map(|port| TcpListener::bind(project.address(port)).unwrap());
    let script = format!(
        "klog topic create t -b $BOOTSTRAP_SERVERS {}",
        sasl("SASL_PLAINTEXT", "PLAIN", "alice", "s3cret")
    );
    CommandOutput::from_output(
        &project.command("cluster run -f compose.yml -- sh -c").arg(script).output().unwrap(),
    )
    .assert_success();
}

#[test]
fn busy_ports_are_errors_with_their_line() {
    let project = Project::fixture("confluent");
    for (port, line) in [(0, "compose.yml, line 10: port"), (4, "compose.yml, line 42: port")] {
        let _busy = TcpListener::bind(project.address(port)).unwrap();
        project
            .klog("cluster up -d -f compose.yml")
            .assert_failure(1, &[line, "is in use by process"]);
    }
    assert!(project.sandbox.nodes().is_empty() && !project.sandbox.clusters().exists());
}

#[test]
fn a_failed_start_leaves_nothing_running() {
    let project = secured().file("secrets/store", "wrong");
    project.klog("cluster up -d -f compose.yml").assert_failure(1, &["died during startup"]);
    assert!(
        project.sandbox.nodes().is_empty() && !project.sandbox.clusters().join("myshop").exists()
    );
}

#[test]
fn an_unrelated_cluster_keeps_its_name() {
    let project = Project::new(BROKER).file("other/compose.yml", format!("name: myshop\n{BROKER}"));
    project.klog("cluster up -d myshop -n 1 --port auto").assert_success();
    for subcommand in ["up -d", "down", "status"] {
        project
            .klog(&format!("cluster {subcommand} -f compose.yml"))
            .assert_failure(1, &["not started from a compose file"]);
    }
    project.klog("cluster down myshop").assert_success();
    project.klog("cluster rm myshop -y").assert_success();
    project.up();
    project
        .klog("cluster up -d -f other/compose.yml")
        .assert_failure(1, &["belongs to the compose project in"]);
    assert_eq!(project.plan("COMPOSE_PROJECT_NAME=two", "")["name"], "two");
}

/// The expected values are the output of `docker-compose config` 5.5.1.
#[test]
fn variables_follow_the_compose_specification() {
    let env =
        "A=plain # comment\nexport B=\"$A \\$A \\\"\"\nC='$A'\nD=${A}x#y\nEMPTY=\nP1=overridden\n";
    let project = Project::new("")
        .file(".env", env)
        .file("more.env", "KAFKA_BROKER_RACK=from-file\nKAFKA_NUM_PARTITIONS=2");
    let text = format!("{BROKER}    env_file: [more.env, {{path: absent.env, required: false}}]\n");
    let project = project.file("compose.yml", text);
    let port = project.ports[1].address().port().to_string();
    assert_eq!(
        project.plan("", "")["nodes"][0]["configs"],
        json!({ "broker.rack": "from-file", "num.partitions": "2" })
    );
    for (written, expected) in [
        ("${EMPTY:-d}|${EMPTY-d}|${U-d}", "d||d"),
        ("${A:+r}|${EMPTY:+r}|${EMPTY+r}", "r||r"),
        ("${U:-${V:-n}}|${A:-${U:?x}}|${U:-a}b}", "n|plain|ab}"),
        ("$$A|$A.b|$ x|$1", "$A|plain.b|$ x|$1"),
        ("$B|$C|$D", "plain $A \"|$A|plainx#y"),
        ("$P1", port.as_str()),
    ] {
        fs::write(
            project.path("over.yml"),
            format!("services:\n  kafka:\n    environment:\n      - KAFKA_BROKER_RACK={written}"),
        )
        .unwrap();
        assert_eq!(
            project.plan("", "-f over.yml")["nodes"][0]["configs"]["broker.rack"],
            expected,
            "{written}"
        );
    }
}

#[test]
fn included_files_have_their_own_directory() {
    let project = Project::new("include: [infra/kafka.yml]").file("infra/.env", "RACK=own");
    let project = project
        .file("infra/kafka.yml", format!("{BROKER}    environment: {{KAFKA_BROKER_RACK: $RACK}}"));
    assert_eq!(project.plan("", "")["nodes"][0]["configs"]["broker.rack"], "own");
}

#[test]
fn init_scripts_are_read_and_never_guessed() {
    let init = "  init:\n    image: apache/kafka\n    command: bash /init.sh\n    volumes: \
         ['./init.sh:/init.sh']\n";
    let project =
        Project::new(&format!("{BROKER}{init}    environment: {{TOPICS: 'a:2,b:3', MODE: dev}}"));
    for (script, expected, is_complete) in [
        ("until @ a; do sleep 1; done 2>&1 >/dev/null # @ b", "a/0", true),
        (
            "for t in $(echo $TOPICS | tr ',' ' '); do @ ${t%%:*} \\\n --partitions \"${t##*:}\"; \
             done",
            "a/2 b/3",
            true,
        ),
        (
            "IFS=, read -ra all <<< \"$TOPICS\"\nfor t in \"${all[@]}\"; do IFS=: read n p <<< \
             $t; @ $n --partitions=$p; done",
            "a/2 b/3",
            true,
        ),
        (
            "mk() { local t=$1; @ $t --partitions ${2:-1}; }\nfor t in a; do mk $t.x 2; mk $t.y; \
             done",
            "a.x/2 a.y/1",
            true,
        ),
        (
            "all=(\n 'a' # first\n b{1..2}\n)\nfor t in ${all[@]}; do @ $t || true; done",
            "a/0 b1/0 b2/0",
            true,
        ),
        (
            "if [ \"$MODE\" = prod ]; then @ a; elif ! kafka-topics --list | grep -q b; then @ b; \
             fi",
            "b/0",
            true,
        ),
        (
            "@ a && kafka-configs --alter --topic a --add-config 'cleanup.policy=[compact,delete]'",
            "a/0 cleanup.policy=compact,delete",
            true,
        ),
        (
            "rpk topic create a b -p3 -c retention.ms=$((2 * 1000)); rpk topic delete b",
            "a/3 retention.ms=2000",
            true,
        ),
        (
            "echo $TOPICS | tr , '\\n' | while IFS=: read -r n p; do @ $n --partitions $p; done",
            "a/2 b/3",
            true,
        ),
        (
            "mk() { @ \"$1\" \"${@:2}\"; }; bin/kafka-storage.sh info; mk a --partitions 3; mk b",
            "a/3 b/0",
            true,
        ),
        ("@ a; for t in $(cat /topics); do @ $t; done", "a/0", false),
        ("p=1; if grep -q x /y; then p=2; fi; @ a --partitions $p", "", false),
        ("case $MODE in dev) @ a;; esac", "", false),
        ("while read t; do @ $t; done < /topics", "", false),
        ("bash <<EOF\n@ a\nEOF", "", false),
        ("@ 'a", "", false),
        ("@ a @ b", "", false),
        ("f() { f; f; }; f; @ a", "", false),
        ("/elsewhere/topics.sh", "", false),
    ] {
        fs::write(
            project.path("init.sh"),
            script.replace("@ ", "/opt/kafka/bin/kafka-topics.sh --create --topic "),
        )
        .unwrap();
        let output = project.klog("cluster up -f compose.yml --dry-run --json").assert_success();
        let is_warned =
            output.stderr.contains("line 7: service 'init': klog skips part of the script");
        assert_eq!(
            (topics(&output.json()).as_str(), !is_warned),
            (expected, is_complete),
            "{script}: {}",
            output.stderr
        );
    }
}

#[test]
fn mistakes_are_errors_with_their_line() {
    let bomb: String =
        (1..30).map(|n| format!("x-{n}: &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1)).collect();
    let doubling = "A=x\n".to_owned() + &"A=$A$A\n".repeat(40);
    let twin = "  twin:\n    image: apache/kafka\n    ports: ['${P0}:9092']";
    for (text, env, expected) in [
        (
            "# none\nservices:\n  kafka:\n    image: postgres".to_owned(),
            "",
            "compose.yml, line 2: no service runs a Kafka broker",
        ),
        (String::new(), "", "compose.yml, line 1: no service runs"),
        (format!("{BROKER}    profiles: [events]"), "", "COMPOSE_PROFILES does not include events"),
        (
            format!("{BROKER}    hostname: ${{U:?name it}}"),
            "",
            "line 5: service 'kafka': the required variable U has no value: name it",
        ),
        (
            format!("{BROKER}    environment:\n      A: b\n      KAFKA_NUM_PARTITIONS: many"),
            "",
            "line 7: service 'kafka': KAFKA_NUM_PARTITIONS",
        ),
        (
            format!("{BROKER}    env_file: .env"),
            "\nKAFKA_SSL_KEYSTORE_PASWORD=s3cret",
            ".env, line 2: service 'kafka'",
        ),
        (format!("{BROKER}{twin}"), "", "line 7: service 'twin': port"),
        (format!("{BROKER}    image: twice"), "", "duplicate key 'image' at line 5"),
        (format!("{BROKER}    extends: kafka"), "", "line 5: cannot extend"),
        (format!("include: [compose.yml]\n{BROKER}"), "", "line 1: 'include' is circular"),
        (format!("x-0: &a0 text\n{bomb}{BROKER}"), "", "aliases"),
        (format!("{BROKER}x: {}", "[".repeat(100_000)), "", "128 levels deep at line 5"),
        (format!("{BROKER}{}", "# padding\n".repeat(110_000)), "", "exceeds the limit of 1 MiB"),
        (BROKER.to_owned(), doubling.as_str(), "exceeds 16 MiB"),
    ] {
        Project::new(&text)
            .file(".env", env)
            .klog("cluster up -d -f compose.yml")
            .assert_failure(2, &[expected]);
    }
}
