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
    assert!(!sandbox.cluster("up -d").assert_success().stderr.contains("old config"));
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
    assert!(
        up_from(&sandbox, "")
            .assert_success()
            .stderr
            .contains("'user create alice' is no longer in the file")
    );
    assert!(
        !sandbox
            .run("topic list -X sasl.username=alice -X sasl.password=007")
            .assert_success()
            .stdout
            .contains("other"),
        "ACLs still apply"
    );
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

/// Runs in a private network, which a veth pair connects to a second namespace, as a container
/// engine's bridge would.
const CONTAINER: &str = r#"
mount -t tmpfs none /run
ip link set lo up
ip netns add app
ip link add outer type veth peer name inner netns app
ip address add 192.0.2.1/24 dev outer
ip link set outer up
ip -n app address add 192.0.2.2/24 dev inner
ip -n app link set inner up
echo '192.0.2.1 host.test' > /run/hosts
mount --bind /run/hosts /etc/hosts
for host in 192.0.2.1 host.test; do
    "$0" cluster run -n 2 --tls --sasl OAUTHBEARER --expose $host --with registry --set num.partitions=2 -- sh -ec '
        app="ip netns exec app env -u KLOG_CLUSTER -u KLOG_BROKERS klog -F $KLOG_CLUSTER/java-exposed.properties"
        for partition in 0 1; do echo record | $app produce t -p $partition; done
        $app schema list --no-headers
        $app consume t -g g -e'
done
"$0" cluster run -n 1 -- sh -c 'ip netns exec app klog topic list -b 192.0.2.1:${KLOG_BROKERS#*:} || echo unreachable by default'
for host in 192.0.2.9 0.0.0.0 192.0.2 yes; do "$0" cluster run -n 1 --expose $host -- true || echo $?; done
"#;

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_container_reaches_only_an_exposed_cluster() {
    let sandbox = Sandbox::new();
    let run = |script: &str| {
        let mut command = crate::support::system::unshare(&["--mount", "--net"]);
        command.args(["sh", "-ec", script, env!("CARGO_BIN_EXE_klog")]);
        command
            .envs(
                ["XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"]
                    .map(|name| (name, sandbox.dir.path())),
            )
            .output()
    };
    if !run("ip link add outer type veth peer name inner")
        .is_ok_and(|output| output.status.success())
    {
        return skip("network namespaces and ip");
    }
    let output = CommandOutput::from_output(&run(CONTAINER).unwrap()).assert_success();
    assert!(output.stderr.contains("registry is exposed over plain HTTP"), "{output:?}");
    assert_eq!(output.stdout, "record\n".repeat(4) + "unreachable by default\n2\n2\n2\n2\n");
}
