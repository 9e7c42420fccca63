//! Listeners serve both addresses of `localhost`, and no other IPv6 address unless asked to.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;

use klog::cluster::Home;
use klog::internal::protocol::api::k03_metadata::MetadataRequest;

use crate::support::port::Port;
use crate::support::raw::{RawConnection, padded_request};
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::system::{KillOnDrop, output_within, unshare};
use crate::support::{LONG_SESSION, Node, TEST_TIMEOUT, skip, until};

const IN_USE: &str = "is in use on [::1]";

fn has_ipv6() -> bool {
    TcpListener::bind("[::1]:0").inspect_err(|_| skip("IPv6")).is_ok()
}

/// Returns `[::1]` with the port of the first address on 127.0.0.1 in `text`.
fn over_ipv6(text: &str) -> String {
    let port: String =
        text.split_once("127.0.0.1:").unwrap().1.chars().take_while(char::is_ascii_digit).collect();
    format!("[::1]:{port}")
}

/// Returns a port that is free on 127.0.0.1, and a listener that has it on `[::1]`.
fn port_in_use_on_ipv6() -> (Port, TcpListener) {
    until("a port is free in both families", TEST_TIMEOUT, || {
        let port = Port::free();
        let holder =
            TcpListener::bind(SocketAddr::from((Ipv6Addr::LOCALHOST, port.address().port())))
                .ok()?;
        Some((port, holder))
    })
}

/// Returns the host that the first broker is advertised under.
fn advertised_host(address: &str) -> String {
    RawConnection::connect(address).unwrap().call(12, &MetadataRequest::default()).brokers[0]
        .host
        .to_string()
}

#[track_caller]
fn assert_serves_http(address: &str) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut version = [0; 8];
    stream.read_exact(&mut version).unwrap();
    assert_eq!(&version, b"HTTP/1.1");
}

#[test]
fn every_listener_of_a_broker_serves_the_ipv6_loopback() {
    if !has_ipv6() {
        return;
    }
    let arguments = "--http 127.0.0.1:0 --registry-listen 127.0.0.1:0 --set \
         listeners=PLAINTEXT://127.0.0.1:0,MORE://127.0.0.1:0 --set \
         listener.security.protocol.map=MORE:PLAINTEXT";
    let node = Node::start_with(&arguments.split(' ').collect::<Vec<_>>());
    let listener = |name: &str| over_ipv6(node.ready_line().split_once(name).unwrap().1);
    assert_eq!(advertised_host(node.address()), "127.0.0.1");
    assert_eq!(advertised_host(&listener("ready on")), "::1");
    assert_eq!(advertised_host(&listener("MORE on")), "::1");
    assert_serves_http(&listener(", metrics"));
    assert_serves_http(&listener(", registry"));
}

#[test]
fn a_local_cluster_and_its_services_serve_the_ipv6_loopback() {
    if !has_ipv6() {
        return;
    }
    let sandbox = Sandbox::new();
    let up = format!(
        "up -d -n 1 --port auto --tls --sasl OAUTHBEARER --with registry --with console --set \
         {LONG_SESSION}"
    );
    let brokers = sandbox.cluster(&up).assert_success().stdout;
    let home = Home::at(&sandbox.clusters().join("dev"));
    let properties = home.dir().join("java.properties");
    sandbox
        .run(&format!("topic list -F {} -b {}", properties.display(), over_ipv6(&brokers)))
        .assert_success();
    assert_eq!(home.services().len(), 3);
    for service in home.services() {
        assert_serves_http(&over_ipv6(&service.url.unwrap()));
    }
}

#[test]
fn an_isolated_node_refuses_ipv6_clients_until_it_is_healed() {
    if !has_ipv6() {
        return;
    }
    let sandbox = Sandbox::new();
    let brokers = sandbox.cluster("up -d -n 3 --port auto").assert_success().stdout;
    let address = over_ipv6(&brokers);
    sandbox.cluster("isolate 1").assert_success();
    until("node 1 refuses connections", TEST_TIMEOUT, || TcpStream::connect(&address).err());
    sandbox.cluster("heal").assert_success();
    until("node 1 listens again", TEST_TIMEOUT, || TcpStream::connect(&address).ok());
    assert_eq!(advertised_host(&address), "127.0.0.1");
}

#[test]
fn both_addresses_share_a_connection_limit() {
    if !has_ipv6() {
        return;
    }
    let node = Node::start_with(&["--set", "max.connections.per.ip.overrides=127.0.0.1:1"]);
    let mut first = RawConnection::connect(node.address()).unwrap();
    first.call(12, &MetadataRequest::default());
    let mut second = RawConnection::connect(&over_ipv6(node.address())).unwrap();
    // The broker may already have closed the connection.
    let _ = second.send_frame(&padded_request(100));
    assert_eq!(second.read_frame().unwrap_or_default(), None);
}

#[test]
fn a_broker_and_a_service_warn_if_their_port_is_in_use_on_ipv6() {
    if !has_ipv6() {
        return;
    }
    let (port, _holder) = port_in_use_on_ipv6();
    let node = Node::start_with(&["--listen", &port.address().to_string()]);
    node.wait_for_log(IN_USE);
    assert_eq!(advertised_host(node.address()), "127.0.0.1");

    let (port, _holder) = port_in_use_on_ipv6();
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&[
        "schema",
        "serve",
        "-b",
        node.address(),
        "--listen",
        &port.address().to_string(),
    ]);
    let log = sandbox.path("log");
    let mut registry = KillOnDrop(
        command
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log).unwrap())
            .spawn()
            .unwrap(),
    );
    BufReader::new(registry.0.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    assert!(std::fs::read_to_string(&log).unwrap().contains(IN_USE));
    assert_serves_http(&port.address().to_string());
}

#[test]
fn a_port_in_use_on_ipv6_is_busy_unless_the_cluster_has_had_it() {
    if !has_ipv6() {
        return;
    }
    let sandbox = Sandbox::new();
    let (port, holder) = port_in_use_on_ipv6();
    let number = port.address().port();
    let address = holder.local_addr().unwrap();
    let up = format!("up -d -n 1 --port {number}");
    sandbox
        .cluster(&up)
        .assert_failure(1, &[&number.to_string(), &format!("process {}", std::process::id())]);
    sandbox
        .cluster(&format!("up -d -n 1 --port auto --with registry:{number}"))
        .assert_failure(2, &["is in use"]);
    drop(holder);
    // A concurrent test that has forked keeps the socket open until its exec.
    until("the port is free", TEST_TIMEOUT, || TcpStream::connect(address).err());
    sandbox.cluster(&up).assert_success();
    sandbox.cluster("down").assert_success();
    let _holder = TcpListener::bind(address).unwrap();
    sandbox.cluster(&up).assert_success();
    assert_eq!(advertised_host(&port.address().to_string()), "127.0.0.1");
}

/// In scripts, `serve ARGUMENTS…` replaces the running broker, and `reach ADDRESS…` prints the
/// addresses at which a broker responds.
const PRELUDE: &str = r#"
ip link set lo up
mkfifo ready
serve() {
    [ -z "${pid-}" ] || { kill $pid; wait $pid; }
    "$0" serve "$@" >ready 2>>log & pid=$!
    exec 3<ready; read -r line <&3
}
reach() {
    echo $(for address; do ! "$0" topic list -b $address >/dev/null 2>&1 || echo $address; done)
}
"#;

/// Runs a script in network and process namespaces of its own. Returns its output and the warnings
/// of its brokers.
fn in_private_network(script: &str) -> Option<String> {
    let sandbox = Sandbox::new();
    let run = |script: &str| {
        let mut command = unshare(&["--net", "--pid", "--mount-proc", "--kill-child"]);
        command
            .args(["sh", "-fec", script, env!("CARGO_BIN_EXE_klog")])
            .current_dir(sandbox.dir.path());
        command.envs(
            ["XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"].map(|name| (name, sandbox.dir.path())),
        );
        command
    };
    if !run("ip link set lo up; ip address add fd00::7/128 dev lo")
        .output()
        .is_ok_and(|output| output.status.success())
    {
        skip("network namespaces with IPv6, and the ip program");
        return None;
    }
    let output =
        output_within(&mut run(&format!("{PRELUDE}{script}\n! grep WARN log")), TEST_TIMEOUT * 2);
    Some(CommandOutput::from_output(&output).assert_success().stdout)
}

#[test]
fn the_ipv4_wildcard_serves_other_ipv6_addresses_only_in_a_container() {
    let script = "ip address add fd00::7/128 dev lo nodad
        all='127.0.0.1:9092 [::1]:9092 [fd00::7]:9092'
        serve --listen 0.0.0.0:9092; reach $all
        serve --env --data klog-data --listen 0.0.0.0:9092 --registry-listen 0.0.0.0:8081; reach $all
        \"$0\" schema list --no-headers --registry http://[fd00::7]:8081";
    let Some(reached) = in_private_network(script) else { return };
    assert_eq!(reached, "127.0.0.1:9092 [::1]:9092\n127.0.0.1:9092 [::1]:9092 [fd00::7]:9092\n");
}

#[test]
fn a_listener_that_names_the_ipv6_loopback_gets_it() {
    // Only the second listener advertises an address that works.
    let script = "listeners='--data data --set listeners=A://0.0.0.0:9092,B://[::1]:9092 --set advertised.listeners=A://127.0.0.1:1'
        for mode in '' --env; do
            serve $mode $listeners --set listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT
            \"$0\" topic create t$mode -b [::1]:9092 --no-headers | cut -f 4
        done";
    let Some(results) = in_private_network(script) else { return };
    assert_eq!(results, "created\ncreated\n");
}

#[test]
fn brokers_and_local_clusters_work_without_ipv6() {
    let script = "echo 1 >/proc/sys/net/ipv6/conf/lo/disable_ipv6
        serve --http 127.0.0.1:9308 --registry-listen 127.0.0.1:8081; reach 127.0.0.1:9092 [::1]:9092
        serve --env --data klog-data --listen 0.0.0.0:9092; reach 127.0.0.1:9092
        \"$0\" cluster run -n 1 --with registry -- echo ran";
    let Some(reached) = in_private_network(script) else { return };
    assert_eq!(reached, "127.0.0.1:9092\n127.0.0.1:9092\nran\n");
}
