//! Local clusters with TLS, SASL or an exposed listener, and the users, ACLs and seeds of
//! `cluster.yaml`.

use std::fs;
use std::os::unix::fs::MetadataExt;

use crate::support::sandbox::{CommandOutput, Sandbox, up_from};
use crate::support::{TEST_TIMEOUT, skip, until};

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn every_subcommand_works_with_tls_sasl_and_acls() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(
            "up -d --port auto --tls --sasl plain --expose 127.0.0.2 --set \
             authorizer.class.name=StandardAuthorizer",
        )
        .assert_success();
    sandbox.run("topic create t -r 3").assert_success();
    sandbox.produce("t", "kept");
    let replicated = || {
        until("all replicas are in sync", TEST_TIMEOUT, || {
            (sandbox.status()["under_replicated"] == 0).then_some(())
        })
    };
    let paused = sandbox.cluster("pause 3").assert_success();
    assert!(!paused.stderr.contains("no other node took over"), "{paused:?}");
    sandbox.cluster("resume 3").assert_success();
    replicated();
    sandbox.cluster("isolate 3 --clients").assert_success();
    assert_eq!(sandbox.status()["nodes"][2]["answers"], false);
    for step in [
        "heal",
        "kill 2;start 2",
        "stop 1;up -d",
        "partition 1 2,3;delay 2 5;heal",
        "restart --rolling;info;quorum;list;logs",
        "add;decommission 1 -y",
        "elect",
        "corrupt 2 t",
    ] {
        step.split(';').for_each(|command| drop(sandbox.cluster(command).assert_success()));
        replicated();
    }
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "kept\n");
    let properties = fs::read_to_string(sandbox.clusters().join("dev/java.properties")).unwrap();
    assert!(properties.starts_with(&format!(
        "bootstrap.servers={}\n",
        sandbox.status()["brokers"].as_str().unwrap()
    )));
    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert!(!sandbox.clusters().join("dev").exists());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn credentials_are_private_and_security_outlasts_the_state_file() {
    let sandbox = Sandbox::new();
    let outsider = Sandbox::new();
    let up = sandbox
        .cluster("up -d -n 1 --port auto --tls --sasl SCRAM-SHA-256 --expose 127.0.0.2")
        .assert_success();
    let file = |name: &str| sandbox.clusters().join("dev").join(name);
    for name in
        ["password", "ca-key.pem", "broker.pem", "java.properties", "librdkafka-exposed.properties"]
    {
        assert_eq!(file(name).metadata().unwrap().mode() & 0o777, 0o600, "{name}");
    }
    let [password, ca] = ["password", "ca.pem"].map(|name| fs::read_to_string(file(name)).unwrap());
    let command_line = fs::read_to_string(format!("/proc/{}/cmdline", sandbox.nodes()[0])).unwrap();
    assert!(!format!("{up:?}{command_line}{}", sandbox.cluster("logs").stdout).contains(&password));
    sandbox.cluster("up -d --without tls").assert_failure(2, &["klog cluster down"]);
    fs::remove_file(file("cluster.json")).unwrap();
    assert!(!sandbox.cluster("up -d").assert_success().stderr.contains("restarted"));
    sandbox.cluster("down").assert_success();
    ["cluster.json", "password"].into_iter().for_each(|name| fs::remove_file(file(name)).unwrap());
    up_from(&sandbox, "").assert_success();
    assert_eq!(fs::read_to_string(file("ca.pem")).unwrap(), ca);
    let list = |name| format!("topic list -F {}", file(name).display());
    outsider.run(&list("java.properties")).assert_success();
    outsider.run(&list("librdkafka-exposed.properties")).assert_success();
    outsider
        .run(&format!("{} -X sasl.password={password}", list("librdkafka.properties")))
        .assert_failure(1, &["invalid credentials"]);
    sandbox.cluster("down").assert_success();
    let brokers = sandbox.cluster("up -d --without tls,sasl,expose").assert_success().stdout;
    outsider.run(&format!("topic list -b {}", brokers.trim())).assert_success();
    assert!(!file("java.properties").exists());
}

#[test]
fn users_and_acls_apply_to_passwords_and_tokens() {
    let sandbox = Sandbox::new();
    let yaml = "sasl: OAUTHBEARER\ntopics: {shop-orders: , shop-secret: , other: }\n\
         users: [{name: alice, password: 007}]\n\
         acls:\n- {user: alice, allow: [read, write], topic: 'shop-*'}\n\
         - {user: '*', deny: all, topic: shop-secret}";
    up_from(&sandbox, yaml).assert_success();
    let properties = sandbox.clusters().join("dev/librdkafka.properties");
    let oauth = format!(
        "-F {} -X sasl.oauthbearer.client.id=alice -X sasl.oauthbearer.client.secret",
        properties.display()
    );
    for (flags, rejection) in [
        ("-X sasl.username=alice -X sasl.password", "invalid credentials"),
        (&oauth, "invalid_client"),
    ] {
        let topics =
            sandbox.run(&format!("topic list --no-headers {flags}=007")).assert_success().stdout;
        assert!(topics.starts_with("shop-orders") && topics.lines().count() == 1, "{topics}");
        sandbox.run(&format!("topic list {flags}=7")).assert_failure(1, &[rejection]);
    }
    sandbox.run("topic list -X sasl.password=wrong").assert_failure(1, &["invalid credentials"]);
    sandbox.cluster("down").assert_success();
    up_from(&sandbox, "users: [{name: alice, password: 007}]").assert_success();
    let as_alice = "topic list --no-headers -X sasl.username=alice -X sasl.password=007";
    assert_eq!(sandbox.run(as_alice).assert_success().stdout, "", "the authorizer stays enabled");
}

#[test]
fn users_and_acls_that_leave_the_file_are_removed() {
    let sandbox = Sandbox::new();
    let yaml = "sasl: PLAIN\nusers: [{name: alice, password: pw}, {name: bob, password: pw}]\n\
         acls:\n- {user: alice, allow: [read, write], topic: 'shop-*', group: 'a b'}\n\
         - {user: bob, deny: all, topic: t, from: 10.0.0.1}\n\
         - {user: bob, allow: [alter, write], cluster: true, topic: t}";
    up_from(&sandbox, yaml).assert_success();
    for words in [
        "acl add write --deny --user alice --topic shop-*",
        "acl add write --from 10.0.0.2 --user alice --topic shop-*",
        "acl remove --user bob --deny -y",
    ] {
        sandbox.run(words).assert_success();
    }

    let failing = "users: [{name: alice, password: pw}]\n\
         group-configs: {g: {no.such.config: 1}}";
    up_from(&sandbox, failing).assert_failure(1, &["cannot apply the file"]);
    sandbox.run("topic list -X sasl.username=bob -X sasl.password=pw").assert_success();

    let yaml = "users: [{name: alice, password: pw}]\n\
         acls: [{user: alice, allow: read, topic: 'shop-*'}]";
    up_from(&sandbox, yaml).assert_success();
    let listed = sandbox.run("acl list --json").assert_success().json();
    let describe = |acl: &serde_json::Value| {
        ["permission", "operation", "host"].map(|key| acl[key].as_str().unwrap()).join(" ")
    };
    let mut acls = Vec::from_iter(listed["acls"].as_array().unwrap().iter().map(describe));
    acls.sort();
    assert_eq!(acls, ["allow read *", "allow write 10.0.0.2", "deny write *"]);
    let list = |user: &str| {
        sandbox.run(&format!("topic list -X sasl.username={user} -X sasl.password=pw"))
    };
    list("alice").assert_success();
    list("bob").assert_failure(1, &["invalid credentials"]);
}

#[test]
fn seeds_are_loaded_once_in_every_format() {
    let sandbox = Sandbox::new();
    let mut yaml = "seeds:\n".to_owned();
    for (name, text, options) in [
        ("a.csv", "id\n1\n", "key-field: id"),
        ("b.json", "[{\"id\": 2}]", ""),
        ("c.txt", "3:x\n4:\n", "key-delimiter: ':', tombstones: true"),
        ("d.jsonl", r#"{"topic":"elsewhere","key":"5","value":"y"}"#, "input: json-lines"),
        ("e.txt", "z 6\n", r"format: '%s %k\n'"),
        ("-f.json", "a\nb", "input: whole, key: 7"),
    ] {
        fs::write(sandbox.path(name), text).unwrap();
        yaml += &format!("- {{topic: t, file: '{name}', {options}}}\n");
    }
    for before in ["cluster list", "cluster list", "cluster down", "topic delete t -y"] {
        sandbox.run(before).assert_success();
        up_from(&sandbox, &yaml).assert_success();
        assert_eq!(
            sandbox.run("consume t -e -f %k=%s;").assert_success().stdout,
            "1={\"id\":\"1\"};={\"id\":2};3=x;4=;5=y;6=z;7=a\nb;"
        );
    }
}

#[test]
fn seed_that_is_a_dump_keeps_its_partitions() {
    let sandbox = Sandbox::new();
    let dump = [0, 2, 1].map(|n| format!("{{\"partition\":{n},\"value\":\"v{n}\"}}\n"));
    fs::write(sandbox.path("dump.jsonl"), dump.concat()).unwrap();
    let yaml = "seeds:\n- {topic: t, file: dump.jsonl, input: json-lines, keep-partitions: true}\n";
    up_from(&sandbox, yaml).assert_success();
    for partition in 0..3 {
        let read = sandbox.run(&format!("consume t -e -p {partition}"));
        assert_eq!(read.assert_success().stdout, format!("v{partition}\n"));
    }
}

#[test]
fn partial_seed_is_not_treated_as_complete() {
    let sandbox = Sandbox::new();
    let yaml = "tls: true\nseeds: [{topic: t, file: a.json}, {topic: t, file: b.json}]";
    fs::write(sandbox.path("a.json"), "1").unwrap();
    fs::write(sandbox.path("b.json"), "{oops").unwrap();
    up_from(&sandbox, yaml).assert_failure(1, &["cannot seed topic 't' from b.json"]);
    assert!(
        sandbox.nodes().is_empty() && !sandbox.clusters().join("dev").exists(),
        "a new cluster is rolled back"
    );
    up_from(&sandbox, "tls: true").assert_success();
    up_from(&sandbox, yaml).assert_failure(1, &["cannot seed"]);
    fs::write(sandbox.path("b.json"), "2").unwrap();
    up_from(&sandbox, yaml).assert_failure(1, &["klog topic delete t"]);
    sandbox.run("topic delete t -y").assert_success();
    up_from(&sandbox, yaml).assert_success();
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "1\n2\n");
}

#[test]
fn invalid_definitions_start_nothing() {
    let sandbox = Sandbox::new();
    for (yaml, error) in [
        ("sasl: GSSAPI", "invalid SASL mechanism"),
        ("expose: 'host:9092'", "invalid host"),
        ("with: [registry, ui]", "invalid service 'ui'"),
        ("users: [{name: a, password: s3cret}]", "need SASL"),
        ("users: ['a:s3cret']", "line 1"),
        ("users: [{name: a, password:s3cret}]", "line 1"),
        ("users: [{name: a, password: }]", "password is empty"),
        ("users: [{name: klog, password: s3cret}]", "reserved"),
        ("acls: [{user: a, allow: read, deny: write, topic: t}]", "either"),
        ("seeds: [{topic: t, file: missing.csv}]", "missing.csv"),
        ("seeds: [{topic: t, file: f, keyfield: id}]", "key-field"),
        ("tls: true\nsettings: {listeners: 'PLAINTEXT://127.0.0.1:0'}", "listeners conflicts"),
    ] {
        assert!(
            !up_from(&sandbox, yaml).assert_failure(2, &[error]).stderr.contains("s3cret"),
            "{yaml}"
        );
        assert!(!sandbox.clusters().join("dev").exists(), "{yaml}");
    }
}

/// Connects a private network to the namespace `app` as a container engine would, and to the
/// namespace `lan` as a network card would.
const NETWORK: &str = r#"
mount -t tmpfs none /run
ip link set lo up
connect() {
    ip netns add $1
    ip link add $2 type veth peer name inner netns $1
    ip address add $3.1/24 dev $2
    ip link set $2 up
    ip -n $1 address add $3.2/24 dev inner
    ip -n $1 link set inner up
}
connect app docker0 192.0.2
connect lan eth0 198.51.100
echo '192.0.2.1 host.test' > /run/hosts
mount --bind /run/hosts /etc/hosts
"#;

/// Runs a script in [`NETWORK`], with the binary as `$0`. Returns `None` if that is not possible.
fn run_in_network(script: &str) -> Option<CommandOutput> {
    let sandbox = Sandbox::new();
    let run = |script: &str| {
        let mut command = crate::support::system::unshare(&["--mount", "--net"]);
        command.args(["sh", "-ec", script, env!("CARGO_BIN_EXE_klog")]);
        command
            .envs(
                ["XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"]
                    .map(|name| (name, sandbox.dir.path())),
            )
            .envs([("no_proxy", "*"), ("NO_PROXY", "*")])
            .output()
    };
    if !run("ip link add outer type veth peer name inner")
        .is_ok_and(|output| output.status.success())
    {
        skip("network namespaces and ip");
        return None;
    }
    Some(CommandOutput::from_output(&run(&format!("{NETWORK}{script}")).unwrap()).assert_success())
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_container_reaches_only_an_exposed_cluster() {
    let script = r#"
for flags in '192.0.2.1 --tls --sasl OAUTHBEARER' 'host.test --tls --sasl OAUTHBEARER' host.test; do
    "$0" cluster run -n 2 --expose $flags --with registry --set num.partitions=2 -- sh -ec '
        app="ip netns exec app env -u KLOG_CLUSTER -u KLOG_BROKERS klog -F $KLOG_CLUSTER/java-exposed.properties"
        for partition in 0 1; do echo record | $app produce t -p $partition; done
        $app schema list --no-headers
        no_proxy= NO_PROXY= https_proxy=127.0.0.1:1 klog schema list --no-headers
        $app consume t -g g -e
        echo ${SCHEMA_REGISTRY_URL%%:*} ${KLOG_TOKEN_URL%%:*}'
done
"$0" cluster run -n 1 -- sh -c 'ip netns exec app klog topic list -b 192.0.2.1:${KLOG_BROKERS#*:} || echo unreachable by default'
for host in 192.0.2.9 192.0.2 yes host.test@eth0; do "$0" cluster run -n 1 --expose $host -- true || echo $?; done
"#;
    let Some(output) = run_in_network(script) else { return };
    let served = |schemes: &str| format!("record\nrecord\n{schemes}\n");
    assert_eq!(
        output.stdout,
        served("https https").repeat(2) + &served("http") + "unreachable by default\n2\n2\n2\n2\n"
    );
}

/// A user who followed the hint would kill a node of an unrelated cluster.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_cluster_in_another_network_is_not_recognized_by_its_port() {
    let script = r#"
export check='for network in "" "ip netns exec app"; do
    $network env -u KLOG_CLUSTER "$0" cluster status 2>&1 | grep -c "KLOG_BROKERS points to" || true
done'
"$0" cluster up -d -n 1 --port 9192 --name first >&2
"$0" cluster up -d -n 1 --port 9292 --name dev >&2
"$0" cluster run -n 1 -- sh -c "$check" "$0"
KLOG_BROKERS=127.0.0.1:9192 sh -c "$check" "$0"
"#;
    let Some(output) = run_in_network(script) else { return };
    assert_eq!(output.stdout, "1\n0\n1\n0\n", "{output:?}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn other_machines_reach_an_exposed_cluster_only_with_sasl_or_a_chosen_address() {
    let script = r#"
for flags in host.test 192.0.2.1 198.51.100.1 'host.test --sasl PLAIN' host.test@0.0.0.0 0.0.0.0 198.51.100.1@198.51.100.1; do
    "$0" cluster run -n 1 --expose $flags --with registry -- bash -c '
        for port in ${KLOG_EXPOSED_BROKERS##*:} ${SCHEMA_REGISTRY_URL##*:}; do
            ip netns exec lan bash -c ": </dev/tcp/198.51.100.1/$port" && printf open, || printf closed,
        done' || printf $?
    echo " $flags"
done
"#;
    let Some(output) = run_in_network(script) else { return };
    assert_eq!(
        output.stdout,
        "closed,closed, host.test\nclosed,closed, 192.0.2.1\n2 198.51.100.1\n\
         open,open, host.test --sasl PLAIN\nopen,open, host.test@0.0.0.0\nopen,open, 0.0.0.0\n\
         open,open, 198.51.100.1@198.51.100.1\n"
    );
    assert!(output.stderr.contains("--expose 198.51.100.1@198.51.100.1"), "{output:?}");
}
