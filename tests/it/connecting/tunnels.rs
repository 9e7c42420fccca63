//! `--proxy` and `--address-map`, with brokers whose advertised addresses are unreachable.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use klog::client::{Client, ClientConfig};

use super::{User, http_get};
use crate::support::mock_http::{MockServer, server_tls};
use crate::support::port::Port;
use crate::support::tls::pem;
use crate::support::{LONG_SESSION, Node, TEST_TIMEOUT, until};

/// A SOCKS5 proxy that leads only to the addresses in its table.
pub struct SocksProxy {
    pub url: String,
    targets: Arc<Mutex<BTreeSet<String>>>,
}

impl SocksProxy {
    /// An unknown host that starts with `ssh` is disconnected without a reply, as by OpenSSH. Any
    /// other is rejected.
    pub fn start(routes: &[(&str, &str)]) -> SocksProxy {
        let routes: BTreeMap<String, String> =
            routes.iter().map(|(name, address)| (name.to_string(), address.to_string())).collect();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = SocksProxy {
            url: format!("socks5://{}", listener.local_addr().unwrap()),
            targets: Arc::default(),
        };
        let targets = Arc::clone(&proxy.targets);
        let serve = move |mut client: TcpStream| -> io::Result<()> {
            let target = read_target(&mut client)?;
            targets.lock().unwrap().insert(target.clone());
            let server = routes.get(&target).map(TcpStream::connect).transpose()?;
            if !target.starts_with("ssh") {
                client.write_all(&[
                    5,
                    if server.is_some() { 0 } else { 4 },
                    0,
                    1,
                    0,
                    0,
                    0,
                    0,
                    0,
                    0,
                ])?;
            }
            let Some(server) = server else { return Ok(()) };
            for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)]
            {
                thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            }
            Ok(())
        };
        thread::spawn(move || listener.incoming().flatten().for_each(|client| drop(serve(client))));
        proxy
    }

    pub fn targets(&self) -> Vec<String> {
        self.targets.lock().unwrap().iter().cloned().collect()
    }
}

fn read_target(client: &mut TcpStream) -> io::Result<String> {
    let read = |mut client: &TcpStream, len: usize| {
        let mut bytes = vec![0; len];
        client.read_exact(&mut bytes).map(|()| bytes)
    };
    assert_eq!(read(client, 3)?, [5, 1, 0]);
    client.write_all(&[5, 0])?;
    let host = match read(client, 4)?[..] {
        [5, 1, 0, 1] => Ipv4Addr::from(<[u8; 4]>::try_from(read(client, 4)?).unwrap()).to_string(),
        [5, 1, 0, 3] => String::from_utf8(read(client, read(client, 1)?[0].into())?).unwrap(),
        ref other => panic!("unexpected request {other:?}"),
    };
    Ok(format!("{host}:{}", u16::from_be_bytes(read(client, 2)?.try_into().unwrap())))
}

/// Starts a cluster whose brokers advertise these addresses. Node 1 is the only voter.
fn cluster(user: &User, advertised: &[&str]) -> (Vec<Node>, Vec<Port>) {
    let ports: Vec<Port> = advertised.iter().map(|_| Port::free()).collect();
    let start = |(index, advertised): (usize, &&str)| {
        let id = index + 1;
        let own = ports[index].address();
        let voter = ports[0].address();
        let flags = format!(
            "--node-id {id} --internal-listen {own} --peers 1@{voter} --advertise {advertised} \
             --set {LONG_SESSION}"
        );
        let secret = ("KLOG_CLUSTER_SECRET", "a secret for these tests");
        Node::open_with_env(
            &user.0.path(&format!("node-{id}")),
            &Vec::from_iter(flags.split(' ')),
            secret,
        )
    };
    (advertised.iter().enumerate().map(start).collect(), ports)
}

/// Writes a record to each of three brokers, and reads them in a group.
fn use_every_broker(user: &User, flags: &str) {
    until("all brokers have joined", TEST_TIMEOUT, || {
        (user.run(&format!("topic create t -p 3 -r 3 {flags}")).code == 0).then_some(())
    });
    for partition in ["0", "1", "2"] {
        user.write("line", partition);
        user.ok(&format!("produce t -p {partition} -l line {flags}"));
    }
    assert_eq!(
        Vec::from_iter(BTreeSet::from_iter(user.ok(&format!("consume t -e -g g {flags}")).lines())),
        ["0", "1", "2"]
    );
}

#[test]
fn three_brokers_are_reachable_only_through_the_proxy() {
    let user = User::new();
    let names = ["kafka-1.invalid:9092", "kafka-2.invalid:9092", "kafka-3.invalid:9092"];
    let (nodes, _ports) = cluster(&user, &names);
    let proxy =
        SocksProxy::start(&Vec::from_iter(names.into_iter().zip(nodes.iter().map(Node::address))));
    let flags = format!("-b {} --proxy {}", names[0], proxy.url);
    use_every_broker(&user, &flags);
    assert_eq!(proxy.targets(), names);

    // Only the source of the mirror is behind the proxy.
    let target = Node::start();
    user.ok(&format!("profile set private {flags}"));
    user.ok(&format!("mirror private {} -t t", target.address()));
    assert_eq!(user.ok(&format!("consume t -e -b {}", target.address())).lines().count(), 3);
    assert_eq!(proxy.targets(), names);

    let (_console, url) = user.spawn(&format!("console --listen 127.0.0.1:0 {flags}"));
    let page = until("the console shows the record", TEST_TIMEOUT, || {
        Some(http_get(&format!("{}topics/t/records/2/0", url.trim()), ""))
            .filter(|(status, _)| *status == 200)
    });
    assert!(page.1.contains(" --proxy socks5:"), "the command bar repeats the flag: {}", page.1);

    let mut config = ClientConfig::new(names[1]);
    config.set("proxy.url", &proxy.url).unwrap();
    let client = tokio::runtime::Runtime::new().unwrap().block_on(Client::connect(config));
    assert_eq!(client.unwrap().cluster().brokers.len(), 3);
}

#[test]
fn proxy_errors_name_the_side_that_failed() {
    let user = User::new();
    let proxy = SocksProxy::start(&[]);
    let closed = Port::free();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let down = format!("socks5://{}", closed.address());
    let not_socks = format!("socks5://{}", other.local_addr().unwrap());
    thread::spawn(move || {
        for mut client in other.incoming().flatten() {
            let _ = client
                .write_all(b"HTTP/1.1 400")
                .and_then(|()| client.read_to_end(&mut Vec::new()));
        }
    });
    let cases = [
        (
            "topic list -b kafka.invalid",
            down.as_str(),
            1,
            ["cannot use the SOCKS5 proxy 127.0.0.1:", "ssh -N -D"],
        ),
        (
            "schema list --registry http://registry.invalid",
            &down,
            1,
            ["cannot use the SOCKS5 proxy 127.0.0.1:", "ssh -N -D"],
        ),
        (
            "topic list -b kafka.invalid",
            &not_socks,
            1,
            ["the response is not SOCKS5", "correct --proxy"],
        ),
        (
            "topic list -b kafka.invalid",
            &proxy.url,
            1,
            ["cannot reach it: host unreachable", "the proxy's host can resolve"],
        ),
        (
            "topic list -b ssh.invalid",
            &proxy.url,
            1,
            ["cannot reach it: the connection was closed", "ssh prints the reason"],
        ),
        (
            "topic list -b kafka.invalid",
            "http://127.0.0.1:1",
            2,
            ["proxy.url", "socks5://HOST:PORT"],
        ),
        (
            "topic list -b kafka.invalid",
            "socks5://me:s3cret@127.0.0.1:1",
            2,
            ["proxy.url", "without credentials"],
        ),
    ];
    thread::scope(|scope| {
        for (command, url, code, words) in cases {
            let user = &user;
            scope.spawn(move || {
                user.run(&format!("{command} --proxy {url}")).assert_failure(code, &words)
            });
        }
    });
}

#[test]
fn the_proxy_carries_http_and_https_to_the_registry_and_the_token_endpoint() {
    let user = User::new();
    let registry =
        MockServer::start(server_tls(), |_, _| ("200 OK", r#"{"schema":"\"int\""}"#.to_owned()));
    let issuer = MockServer::start(None, |_, _| ("200 OK", r#"{"access_token":"t"}"#.to_owned()));
    let [to_registry, to_issuer] =
        [&registry, &issuer].map(|server| server.url.split_once("//").unwrap().1);
    let proxy =
        SocksProxy::start(&[("127.0.0.1:443", to_registry), ("issuer.invalid:80", to_issuer)]);
    let oauth = "-X bearer.auth.issuer.endpoint.url=http://issuer.invalid/ -X \
         bearer.auth.client.id=a -X bearer.auth.client.secret=b";
    let tls = format!(
        "-X schema.registry.url=https://127.0.0.1 -X schema.registry.ssl.ca.location={}",
        pem("ca")
    );
    user.ok(&format!("profile set p -b kafka.invalid --proxy {} {oauth} {tls}", proxy.url));
    assert_eq!(user.ok("https_proxy=invalid:// schema get id:1 --profile p"), "\"int\"\n");
    assert_eq!(proxy.targets(), ["127.0.0.1:443", "issuer.invalid:80"]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn three_brokers_are_mapped_and_a_shared_address_is_rejected() {
    // As in Kubernetes, the brokers share a port. Nothing listens on it.
    let user = User::new();
    let names = ["127.0.0.2:1", "127.0.0.3:1", "127.0.0.4:1"];
    let (nodes, _ports) = cluster(&user, &names);
    let [one, two, three] = [0, 1, 2].map(|index| nodes[index].address());
    // The most specific entry wins, wherever it stands.
    let map = format!(
        "--address-map {}={two} --address-map *:1={one} --address-map *.0.4={three}",
        names[1]
    );
    use_every_broker(&user, &format!("-b {} {map}", names[0]));

    let suggested = names
        .iter()
        .zip(19092..)
        .map(|(name, port)| format!(" --address-map {name}=localhost:{port}"))
        .collect::<String>();
    let explanation =
        format!("the bootstrap address {one} works, but this advertised address does not");
    user.run(&format!("consume t -e -b {one}"))
        .assert_failure(1, &[&explanation, &format!("to each broker and try{suggested}\n")]);

    let shared = format!(
        "-b {} --address-map *:1={one} --address-map {}=localhost:{}",
        names[0],
        names[1],
        nodes[1].port()
    );
    user.run(&format!("topic list {shared}"))
        .assert_failure(2, &["it sends brokers 1 and 3 to the same one"]);
    user.ok(&format!("topic list --names {shared} -X address.map.sni=true"));

    // Flags add to the profile's entries, before and after the subcommand.
    user.ok(&format!("profile set p -b {} --address-map {}={one}", names[0], names[0]));
    let consume = format!(
        "--address-map {}={two} consume t -e --profile p --address-map {}={three}",
        names[1], names[2]
    );
    assert_eq!(user.ok(&consume).lines().count(), 3);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn the_suggested_map_works() {
    let user = User::new();
    let node = Node::start_with(&["--advertise", "127.0.0.2:1"]);
    let create = format!("topic create t -b {}", node.address());
    let stderr = user.run(&create).assert_failure(1, &["cannot connect to 127.0.0.2:1"]).stderr;
    user.ok(&format!(
        "{create} {}",
        stderr.split_once(": try ").unwrap().1.lines().next().unwrap()
    ));
    user.run(&format!("{create} --address-map 127.0.0.2=127.0.0.3"))
        .assert_failure(1, &["mapped to 127.0.0.3:1", "start the tunnel"]);
    for invalid in ["kafka", "=a:1", "a:1=", "a:x=b:1", "a*b=c", "a=*", "a=b:0"] {
        user.run(&format!("{create} --address-map {invalid}"))
            .assert_failure(2, &["ADVERTISED=REACHABLE"]);
    }
}

#[test]
fn a_local_cluster_is_not_mistaken_for_the_one_behind_a_tunnel() {
    let user = User::new();
    let remote = Node::start();
    let up = user.0.cluster("up -d -n 1 --port auto --sasl plain").assert_success().stdout;
    let local = up.trim();
    let home = format!("XDG_DATA_HOME={}", user.0.dir.path().display());
    let proxy =
        SocksProxy::start(&[(local, remote.address()), (remote.address(), remote.address())]);
    // The remote broker would reject the local cluster's SASL handshake.
    user.ok(&format!("{home} topic create t -b {local} --proxy {}", proxy.url));
    user.run(&format!("{home} topic expire t -b {local} --proxy {}", proxy.url))
        .assert_failure(1, &["only on a running local cluster"]);
}

#[test]
fn tls_verifies_the_advertised_name() {
    let user = User::new();
    user.write(
        "broker.pem",
        &["broker-key", "broker"].map(|name| std::fs::read_to_string(pem(name)).unwrap()).concat(),
    );
    let keystore = format!("ssl.keystore.location={}", user.0.path("broker.pem").display());
    let node = Node::start_with(&[
        "--advertise",
        "broker.example:9093",
        "--set",
        &keystore,
        "--set",
        "ssl.keystore.type=PEM",
    ]);
    let flags =
        format!("--address-map *.example={} -X ssl.ca.location={}", node.address(), pem("ca"));
    user.ok(&format!("topic create t -b SSL://broker.example:9093 {flags}"));
    user.run(&format!("topic list -b SSL://other.example:9093 {flags}"))
        .assert_failure(1, &["must match the broker's certificate"]);
}
