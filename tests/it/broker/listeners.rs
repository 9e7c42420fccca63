//! Multiple client listeners (KIP-103). Each has its own security protocol, and metadata lists the
//! other nodes' listeners of the same name.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::TcpStream;

use klog::internal::protocol::api::k03_metadata::{MetadataRequest, MetadataResponse};
use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k60_describe_cluster::DescribeClusterRequest;
use klog::internal::protocol::error::ErrorCode;

use crate::support::in_process::{InProcessCluster, block, id};
use crate::support::port::Port;
use crate::support::raw::{RawConnection, metadata_request};
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::tls::{key_store, pem};
use crate::support::{Node, TEST_TIMEOUT, until};

const MAP: &str = "listener.security.protocol.map=OUT:PLAINTEXT";

/// Extracts a listener's address from the ready line.
fn address_in(ready_line: &str, name: &str) -> String {
    ready_line
        .split(&format!("{name} on "))
        .nth(1)
        .unwrap()
        .split([',', ')'])
        .next()
        .unwrap()
        .to_owned()
}

fn address_of(nodes: &InProcessCluster, number: i32, listener: &str) -> String {
    nodes.server(number).listeners().find(|(name, _)| *name == listener).unwrap().1.to_string()
}

fn metadata(address: &str, version: i16) -> MetadataResponse {
    RawConnection::connect(address)
        .unwrap()
        .call(version, &MetadataRequest { topics: None, ..MetadataRequest::default() })
}

fn brokers(address: &str) -> BTreeMap<i32, String> {
    metadata(address, 12)
        .brokers
        .iter()
        .map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)))
        .collect()
}

/// Runs `klog` against `address`. All users have the same password.
fn klog(sandbox: &Sandbox, address: &str, words: &str) -> CommandOutput {
    let mut command = sandbox.command(&words.split(' ').collect::<Vec<_>>());
    command
        .args(["-b", address])
        .envs(["KLOG_NEW_PASSWORD", "KLOG_SASL_PASSWORD"].map(|name| (name, "s3cret")));
    CommandOutput::from_output(&command.output().unwrap())
}

#[test]
fn each_listener_uses_its_own_security_protocol() {
    let sandbox = Sandbox::new();
    let settings = [
        "listeners=IN://127.0.0.1:0,LOGIN://127.0.0.1:0,SAFE://127.0.0.1:0,TOLD://127.0.0.1:0"
            .to_owned(),
        "advertised.listeners=TOLD://kafka.example:19092".to_owned(),
        "listener.security.protocol.map=IN:PLAINTEXT,LOGIN:SASL_PLAINTEXT,SAFE:SSL,TOLD:PLAINTEXT"
            .to_owned(),
        "sasl.enabled.mechanisms=SCRAM-SHA-256".to_owned(),
        "listener.name.login.sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!(
            "listener.name.safe.ssl.keystore.location={}",
            key_store(&sandbox.path(""), "localhost")
        ),
    ];
    let node = Node::start_with(
        &settings.iter().flat_map(|setting| ["--set", setting]).collect::<Vec<_>>(),
    );
    let [login, safe, message] =
        ["LOGIN", "SAFE", "TOLD"].map(|name| address_in(node.ready_line(), name));
    let klog = |address: &str, words: &str| klog(&sandbox, address, words);
    // There is no first user, so create one through the unauthenticated listener.
    klog(node.address(), "user create ann").assert_success();
    sandbox.produce(&format!("t -b {}", node.address()), "a\n");
    let ann = "-X security.protocol=SASL_PLAINTEXT -X sasl.username=ann -X sasl.mechanism";
    assert_eq!(klog(&login, &format!("consume t -e {ann}=PLAIN")).assert_success().stdout, "a\n");
    klog(&login, &format!("consume t -e {ann}=SCRAM-SHA-256")).assert_failure(1, &["PLAIN"]);
    klog(&login, "consume t -e").assert_failure(1, &["may require SASL"]);
    let tls = format!("-X security.protocol=SSL -X ssl.ca.location={}", pem("ca"));
    assert_eq!(klog(&safe, &format!("consume t -e -g g {tls}")).assert_success().stdout, "a\n");
    klog(&safe, "consume t -e").assert_failure(1, &["SSL"]);
    assert_eq!(brokers(&message), [(1, "kafka.example:19092".to_owned())].into());
    let shown =
        klog(node.address(), "config get --broker 1 advertised.listeners").assert_success().stdout;
    assert!(shown.contains("TOLD://kafka.example:19092"), "{shown}");
}

/// Most test setups configure SASL this way.
#[test]
fn jaas_config_defines_plain_users_per_listener() {
    let sandbox = Sandbox::new();
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"own\" password=\"s3cret\"";
    let settings = format!(
        "listeners=A://:0,B://127.0.0.1:0\n\
         listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN\n\
         listener.name.a.plain.sasl.jaas.config={module} \\\n user_ann=\"s3cret\" \
         user_eve=\"other\";\n"
    );
    let file = sandbox.path("server.properties");
    std::fs::write(&file, settings).unwrap();
    let node = Node::start_with(&["-c", file.to_str().unwrap()]);
    let a = node.address();
    let b = address_in(node.ready_line(), "B");
    let as_user = |user: &str, address: &str, words: &str| {
        klog(
            &sandbox,
            address,
            &format!(
                "{words} -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X \
                 sasl.username={user}"
            ),
        )
    };
    as_user("ann", a, "user create bob").assert_success();
    as_user("bob", &b, "topic list").assert_success();
    for (user, address) in [("bob", a), ("own", a), ("eve", a), ("ann", &b)] {
        as_user(user, address, "topic list").assert_failure(1, &["invalid credentials"]);
    }
    let shown = as_user("ann", a, "config get --broker 1 --json").assert_success().stdout;
    assert!(
        shown.contains("listeners")
            && !shown.contains("s3cret")
            && !node.stderr().contains("s3cret"),
        "{shown}"
    );
}

#[test]
fn broker_and_client_files_resolve_config_providers() {
    let sandbox = Sandbox::new();
    let write = |name: &str, text: &str| {
        let providers = "config.providers=env,dir\n\
             config.providers.env.class=EnvVarConfigProvider\n\
             config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n";
        std::fs::write(sandbox.path(name), format!("{text}\n{providers}")).unwrap();
        sandbox.path(name).display().to_string()
    };
    std::fs::write(sandbox.path("ann"), "s3cret").unwrap();
    let server = |file: &str| {
        let module = format!(
            "PlainLoginModule required user_ann=\"${{dir:{}:{file}}}\";",
            sandbox.path("").display()
        );
        let listener = "listeners=SASL_PLAINTEXT://:0\n\
             sasl.enabled.mechanisms=PLAIN\n\
             listener.name.sasl_plaintext.plain.sasl.jaas.config";
        write(
            "server.properties",
            &format!("{listener}=org.apache.kafka.common.security.plain.{module}"),
        )
    };
    // The node must not start, however the file is parsed.
    let refused = |file: &str, words: &[&str]| {
        sandbox
            .klog(&["serve", "--listen", "127.0.0.1:0", "--data", file, "-c", file])
            .assert_failure(2, words)
    };
    refused(&server("none"), &["line 3: ${dir:", ":none}: No such file"]);
    refused(&write("server.properties", "secret=${ENV:S}"), &["line 1: the value uses a variable"]);
    let node = Node::start_with(&["-c", &server("ann")]);
    let login = "security.protocol=SASL_PLAINTEXT\n\
         sasl.mechanism=PLAIN\nsasl.username=ann\n\
         sasl.password=${env:PASSWORD}";
    let client = write("client.properties", &format!("{login}\nclient.id=${{env:OF_ANOTHER}}"));
    let with = |password: Option<&str>, words: &[&str]| {
        let mut command = sandbox.command(words);
        command
            .args(["-b", node.address(), "-F", &client])
            .env_remove("PASSWORD")
            .envs(password.map(|password| ("PASSWORD", password)));
        CommandOutput::from_output(&command.output().unwrap())
    };
    assert!(
        with(Some("s3cret"), &["topic", "list"])
            .assert_success()
            .stderr
            .contains("ignored: client.id")
    );
    with(Some("other"), &["topic", "list"]).assert_failure(1, &["invalid credentials"]);
    with(None, &["topic", "list"])
        .assert_failure(2, &["line 4: ${env:PASSWORD}: the environment variable is not set"]);
    with(None, &["topic", "list", "-X", "sasl.password=s3cret"]).assert_success();
    assert!(
        with(Some("s3cret"), &["profile", "set", "p"])
            .assert_success()
            .stderr
            .contains("including passwords")
    );
}

#[test]
fn inherited_socket_is_shown_by_its_address() {
    let shown =
        Sandbox::with_nodes(1).run("config get --broker 1 listeners").assert_success().stdout;
    assert!(shown.contains("PLAINTEXT://127.0.0.1:"), "{shown}");
}

#[test]
fn max_connections_spans_all_listeners() {
    let node = Node::start_with(&[
        "--set",
        MAP,
        "--set",
        "listeners=PLAINTEXT://:0,OUT://127.0.0.1:0",
        "--set",
        "max.connections=1",
    ]);
    let mut first = RawConnection::connect(node.address()).unwrap();
    first.call(12, &MetadataRequest::default());
    node.wait_for_log("new clients wait");
    let mut second = RawConnection::connect(&address_in(node.ready_line(), "OUT")).unwrap();
    // The response shows whether the request was handled before or after the topic's creation.
    second.send(12, &metadata_request(["later"])).unwrap();
    first.create_topic("later");
    drop(first);
    assert!(second.read_topic_exists(), "the client waits for a free connection slot");
}

/// Listeners are added node by node, so some nodes temporarily lack one.
#[tokio::test(flavor = "multi_thread")]
async fn metadata_uses_the_listener_of_the_request() {
    let sandbox = Sandbox::new();
    let mut nodes = InProcessCluster::prepare(3, &[MAP], "127.0.0.1");
    nodes.more_listeners = vec!["out"];
    nodes.start_prepared(1..=2).await;
    nodes.more_listeners.clear();
    nodes.start_prepared(3..=3).await;
    let of = |nodes: &InProcessCluster, name: &str, last: i32| {
        (1..=last).map(|number| (number, address_of(nodes, number, name))).collect()
    };
    let first = address_of(&nodes, 1, "PLAINTEXT");
    let out = address_of(&nodes, 1, "OUT");
    for requested in [&first, &address_of(&nodes, 3, "PLAINTEXT")] {
        until("all are named", TEST_TIMEOUT, || {
            (brokers(requested) == of(&nodes, "PLAINTEXT", 3)).then_some(())
        });
    }
    assert_eq!(
        sandbox.run(&format!("topic create t -p 3 -r 1 -b {out}")).assert_success().stderr,
        "",
        "no timeout while waiting for a leader"
    );
    nodes.until(1, "it knows the topic", |node| node.image().topic("t").is_some()).await;
    assert_eq!(brokers(&out), of(&nodes, "OUT", 2));
    for (version, code) in [(12, ErrorCode::ListenerNotFound), (5, ErrorCode::LeaderNotAvailable)] {
        let message = metadata(&out, version);
        let leaders: BTreeMap<_, _> = message.topics[0]
            .partitions
            .iter()
            .map(|each| (each.leader_id, each.error_code))
            .collect();
        assert_eq!(leaders, [(-1, code.code()), (1, 0), (2, 0)].into());
        assert!([1, 2].contains(&message.controller_id), "{message:?}");
    }
    let mut client = RawConnection::connect(&out).unwrap();
    assert_eq!(client.call(1, &DescribeClusterRequest::default()).brokers.len(), 2);
    let keys = FindCoordinatorRequest {
        coordinator_keys: (0..50).map(|key| key.to_string()).collect(),
        ..Default::default()
    };
    let mut expected: BTreeMap<i32, String> = of(&nodes, "OUT", 2);
    expected.insert(-1, ":-1".to_owned());
    until("the coordinators are there", TEST_TIMEOUT, || {
        let found = client
            .call(4, &keys)
            .coordinators
            .into_iter()
            .map(|each| (each.node_id, format!("{}:{}", each.host, each.port)));
        (found.collect::<BTreeMap<_, _>>() == expected).then_some(())
    });
    let notices = nodes.server(1).node().partitions.notices().take();
    assert_eq!(
        notices.iter().filter(|line| line.contains("node 3 has no listener OUT")).count(),
        1,
        "{notices:?}"
    );

    nodes.stop(3).await;
    nodes.more_listeners = vec!["OUT"];
    nodes.open(3).await;
    until("the third is named", TEST_TIMEOUT, || {
        (brokers(&out) == of(&nodes, "OUT", 3)).then_some(())
    });
    sandbox.produce(&format!("t -b {out} -X partitioner=random"), &"a\n".repeat(100));
    assert_eq!(
        sandbox.run(&format!("consume t -e -g g -b {out}")).assert_success().stdout.lines().count(),
        100
    );
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_node_closes_all_listeners_until_healed() {
    let mut nodes = InProcessCluster::prepare(
        3,
        &[MAP, "broker.heartbeat.interval.ms=100", "broker.session.timeout.ms=2000"],
        "127.0.0.1",
    );
    // Reserve the ports, because another process could take them while the node is not listening.
    let kept = [(); 3].map(|()| Port::free());
    nodes.more_listeners = vec!["OUT"];
    nodes.more_addresses =
        (1..).zip(&kept).map(|(number, port)| (number, port.address())).collect();
    nodes.start_prepared(1..=3).await;
    let addresses = ["PLAINTEXT", "OUT"].map(|name| address_of(&nodes, 2, name));
    block(&nodes, 2, &[1, 3]);
    for address in &addresses {
        until("clients are refused", TEST_TIMEOUT, || {
            TcpStream::connect(address)
                .err()
                .filter(|error| error.kind() == ErrorKind::ConnectionRefused)
        });
    }
    nodes.heal(2);
    nodes
        .until(2, "it serves again", |node| {
            node.image().broker(id(2)).is_some_and(|broker| !broker.fenced)
        })
        .await;
    for address in &addresses {
        until("it is named there", TEST_TIMEOUT, || {
            let mut client = RawConnection::connect(address).ok()?;
            client.send(1, &DescribeClusterRequest::default()).ok()?;
            client.read_frame().ok()?
        });
    }
    nodes.stop_all().await;
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn pause_closes_the_connections_of_all_listeners() {
    let sandbox = Sandbox::new();
    let port = Port::free();
    let at = port.address().to_string();
    let file = sandbox.path("cluster.yaml");
    let second = format!(
        "{{listeners: 'PLAINTEXT://:1,OUT://{at}', listener.security.protocol.map: \
         'OUT:PLAINTEXT'}}"
    );
    std::fs::write(&file, format!("nodes: [{{id: 1}}, {{id: 2, settings: {second}}}, {{id: 3}}]"))
        .unwrap();
    sandbox.cluster(&format!("up -d --port auto -f {}", file.display())).assert_success();
    let mut client = RawConnection::connect(&at).unwrap();
    client.call(1, &DescribeClusterRequest::default());
    sandbox.cluster("pause 2").assert_success();
    assert_eq!(client.read_frame().unwrap(), None, "its connection is closed");
    assert_eq!(TcpStream::connect(&at).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    sandbox.cluster("resume 2").assert_success();
    until("it listens again", TEST_TIMEOUT, || TcpStream::connect(&at).ok());
}

#[test]
fn config_syntax_errors_never_print_a_jaas_password() {
    let sandbox = Sandbox::new();
    let module = r#"listener.name.a.plain.sasl.jaas.config=m required user_a="s3cret";"#;
    for (name, text) in [
        ("a.yaml", format!("{{{module}}}")),
        ("b.yaml", format!("num.partitions: 3\n  {module}")),
        ("a.properties", format!("sasl.enabled.mechanisms=PLAIN\\\n{module}")),
        ("b.properties", format!("listeners=\\\n{module}")),
    ] {
        std::fs::write(sandbox.path(name), text).unwrap();
        let refused = sandbox.run(&format!(
            "serve --listen 127.0.0.1:0 --data {} -c {}",
            sandbox.path("d").display(),
            sandbox.path(name).display()
        ));
        assert!(!refused.assert_failure(2, &[name]).stderr.contains("s3cret"), "{name}");
    }
}

#[test]
fn variable_of_a_start_script_in_a_properties_file_is_a_warning() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("server.properties").display().to_string();
    std::fs::write(&file, "JMX_PORT=9999\n").unwrap();
    let node = Node::start_with(&["-c", &file]);
    let warning = "no effect in klog: JMX_PORT";
    until("the warning", TEST_TIMEOUT, || node.stderr().contains(warning).then_some(()));

    std::fs::write(&file, "SSL_CLIENT_AUTH=required\n").unwrap();
    let refused = sandbox.klog(&["serve", "--listen", "127.0.0.1:0", "--data", &file, "-c", &file]);
    refused.assert_failure(2, &["did you mean ssl.client.auth"]);
}
