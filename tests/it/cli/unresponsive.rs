//! Commands against unresponsive, missing or non-Kafka servers. Each must finish within seconds,
//! name the server and do what it can with the rest.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::time::{Duration, Instant};

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k02_list_offsets::ListOffsetsRequest;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::{ApiKey, Request};
use klog::internal::protocol::error::ErrorCode;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::produce::write;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{LONG_SESSION, Node, TEST_TIMEOUT, in_mount_namespace, inject_latency, until};

/// Long enough for a busy machine, but well below the minute or more that retries could take.
const PROMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection timeout longer than the tests' own timeouts.
const LONG_CONNECT_TIMEOUT: [&str; 2] = ["-X", "socket.connection.setup.timeout.ms=120000"];

#[track_caller]
fn run_promptly(sandbox: &Sandbox, words: &[&str]) -> CommandOutput {
    let started = Instant::now();
    let output = sandbox.klog(words);
    assert!(
        started.elapsed() < PROMPT_TIMEOUT,
        "{words:?} took {:?}: {output:?}",
        started.elapsed()
    );
    output
}

/// Listens but never responds.
fn silent() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Returns an address that drops connection attempts because its accept queue is full.
fn black_hole() -> (Vec<TcpStream>, socket::Full) {
    let full = socket::Full::bind();
    let mut held = Vec::new();
    while let Ok(stream) = TcpStream::connect_timeout(&full.address, Duration::from_millis(200)) {
        held.push(stream);
    }
    (held, full)
}

mod socket {
    use std::net::SocketAddr;
    use std::os::fd::OwnedFd;

    use nix::sys::socket::{
        AddressFamily, Backlog, SockFlag, SockType, SockaddrIn, bind, getsockname, listen, socket,
    };

    /// A listening socket with a backlog of 0.
    pub struct Full {
        _socket: OwnedFd,
        pub address: SocketAddr,
    }

    impl Full {
        pub fn bind() -> Full {
            use std::os::fd::AsRawFd as _;
            let socket =
                socket(AddressFamily::Inet, SockType::Stream, SockFlag::empty(), None).unwrap();
            rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC).unwrap();
            bind(socket.as_raw_fd(), &SockaddrIn::new(127, 0, 0, 1, 0)).unwrap();
            listen(&socket, Backlog::new(0).unwrap()).unwrap();
            let bound: SockaddrIn = getsockname(socket.as_raw_fd()).unwrap();
            Full { address: SocketAddr::from((bound.ip(), bound.port())), _socket: socket }
        }
    }
}

#[test]
fn stalled_leader_does_not_block_other_partitions() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    let lines = sandbox.path("lines");
    std::fs::write(&lines, "a\nb\nc\n").unwrap();
    sandbox.klog(&["topic", "create", "t", "--assign", "1,2,3"]).assert_success();
    for partition in ["0", "1", "2"] {
        sandbox
            .klog(&["produce", "t", "-p", partition, "-l", lines.to_str().unwrap()])
            .assert_success();
    }
    sandbox.klog(&["group", "reset", "g", "--to", "1", "-t", "t", "-y"]).assert_success();
    sandbox.cluster("pause 2 --hang").assert_success();

    let listed = run_promptly(&sandbox, &["topic", "list", "t", "--no-headers"]).assert_success();
    assert_eq!(listed.stdout, "t\t3\t1\t-\t-\n");
    let described =
        run_promptly(&sandbox, &["topic", "describe", "t", "--no-headers"]).assert_success();
    let rows: Vec<&str> = described.stdout.lines().collect();
    assert!(
        rows[0].ends_with("\t0\t3\t3")
            && rows[1].ends_with("\t-\t-\t-")
            && rows[2].ends_with("\t0\t3\t3"),
        "{described:?}"
    );
    let groups = run_promptly(&sandbox, &["group", "list", "--no-headers", "g"]).assert_success();
    assert!(
        groups.stdout.contains("\t-\t"),
        "an unknown lag must not be shown as a number: {groups:?}"
    );

    // Each command handles the available partitions, then fails and names the other one.
    let read = run_promptly(&sandbox, &["consume", "t", "-e"]).assert_failure(1, &["t-1"]);
    assert_eq!(read.stdout.lines().count(), 6, "{read:?}");
    let trimmed = run_promptly(&sandbox, &["topic", "trim", "t", "-o", "1", "-y", "--no-headers"])
        .assert_failure(1, &["t-1"]);
    assert_eq!(trimmed.stdout, "t\t0\t1\t1\nt\t2\t1\t1\n");
    run_promptly(&sandbox, &["topic", "offsets", "t"]).assert_failure(1, &["t-1"]);
    run_promptly(&sandbox, &["group", "reset", "g", "--to", "earliest", "-y"])
        .assert_failure(1, &["t-1"]);
    // A following consumer gets the available partitions at once, and the stalled one when its
    // leader resumes.
    let mut follower =
        sandbox.command(&["consume", "t", "-c", "7"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdout = follower.stdout.take().unwrap();
    let mut read = [0; 8];
    stdout.read_exact(&mut read).unwrap();
    sandbox.cluster("resume 2").assert_success();
    let mut rest = String::new();
    stdout.read_to_string(&mut rest).unwrap();
    assert_eq!(rest.lines().count(), 3);
    assert!(follower.wait().unwrap().success());
}

#[test]
fn following_consumer_reports_a_stalled_leader_and_keeps_its_start_offset() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    let lines = sandbox.path("lines");
    std::fs::write(&lines, "a\nb\nc\n").unwrap();
    sandbox.klog(&["topic", "create", "t", "--assign", "1,2"]).assert_success();
    for partition in ["0", "1"] {
        sandbox
            .klog(&["produce", "t", "-p", partition, "-l", lines.to_str().unwrap()])
            .assert_success();
    }
    sandbox.cluster("pause 2 --hang").assert_success();
    let words = ["consume", "t", "-o", "-1", "-c", "2", "--timeout", "30s"];
    let mut follower =
        sandbox.command(&words).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdout = follower.stdout.take().unwrap();
    let mut read = [0; 2];
    stdout.read_exact(&mut read).unwrap();
    // The leader is either unresponsive or fenced by now.
    let mut stderr = BufReader::new(follower.stderr.take().unwrap()).lines().map_while(Result::ok);
    let message = stderr.any(|line| {
        line.contains("t-1") && (line.contains("; waiting for one") || line.contains("; retrying"))
    });
    sandbox.cluster("resume 2").assert_success();
    let mut rest = String::new();
    stdout.read_to_string(&mut rest).unwrap();
    assert_eq!((&read, rest.as_str(), message), (b"c\n", "c\n", true));
    assert!(follower.wait().unwrap().success());
}

/// Name resolution hangs here, because `/etc/hosts` is a FIFO without a writer.
#[test]
fn hung_name_resolution_does_not_block_exit() {
    let Some(mut command) = in_mount_namespace() else { return };
    let node = Node::start();
    let sandbox = Sandbox::new();
    let script = r#"mkfifo "$0" && mount --bind "$0" /etc/hosts && exec timeout -s KILL 30 "$1" topic list -b "localhost:1,$2""#;
    command
        .args(["sh", "-c", script])
        .arg(sandbox.path("hosts"))
        .args([env!("CARGO_BIN_EXE_klog"), node.address()]);
    let output = command.env("XDG_CONFIG_HOME", sandbox.path("config")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn one_responsive_bootstrap_server_is_enough() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let (_held, hole) = black_hole();
    let (_listener, silent) = silent();
    let brokers = format!("{},{silent},127.0.0.1:1,{}", hole.address, node.address());
    // Waiting for either of the first two servers would take two minutes.
    run_promptly(
        &sandbox,
        &[&["-b", &brokers, "topic", "list"], &LONG_CONNECT_TIMEOUT[..]].concat(),
    )
    .assert_success();
}

#[test]
fn server_that_is_not_a_broker_is_reported() {
    let sandbox = Sandbox::new();
    let (_held, hole) = black_hole();
    let (_listener, silent) = silent();
    let subcommands = [
        &["topic", "list"][..],
        &["consume", "t"],
        &["produce", "t"],
        &["group", "list"],
        &["cluster", "info"],
        &["top", "--once"],
    ];
    // Run them in parallel, because each waits four seconds.
    std::thread::scope(|scope| {
        for address in [hole.address.to_string(), silent] {
            for words in subcommands {
                let sandbox = &sandbox;
                let address = address.clone();
                scope.spawn(move || {
                    run_promptly(sandbox, &[&["-b", address.as_str()], words].concat())
                        .assert_failure(1, &[&address, "klog serve"])
                });
            }
        }
    });
    for (response, message) in
        [(&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "HTTP"), (&[21, 3, 3, 0, 2, 2, 70], "TLS")]
    {
        let address = mock_server(response);
        run_promptly(&sandbox, &["-b", &address.to_string(), "topic", "list"])
            .assert_failure(1, &[message]);
    }
    sandbox
        .klog(&["-b", "host:port", "topic", "list"])
        .assert_failure(2, &["'host:port': expected HOST:PORT"]);
}

/// Starts a server that responds to every connection with `response`.
fn mock_server(response: &'static [u8]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { return };
            let mut requested = [0; 16];
            let _ = stream.read(&mut requested);
            let _ = stream.write_all(response);
            // Closing with unread input would reset the connection and lose the response.
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    address
}

/// The command has done no work yet, so there is nothing to shut down gracefully.
#[test]
fn signal_stops_a_command_that_is_still_connecting() {
    let sandbox = Sandbox::new();
    let (listener, silent) = silent();
    for words in [["consume", "t"], ["produce", "t"]] {
        let mut child = sandbox
            .command(&["-b", &silent])
            .args(words)
            .args(LONG_CONNECT_TIMEOUT)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // The command has connected and is waiting for a response.
        let _stream = listener.accept().unwrap();
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
        let status = child.wait().unwrap();
        assert!(!status.success());
        let mut stderr = String::new();
        child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        assert_eq!(stderr, "", "{words:?} went on until nobody answered");
    }
}

#[test]
fn high_latency_broker_is_not_treated_as_unresponsive() {
    let proxy = crate::support::proxy::ProxiedNode::start();
    crate::support::cli::ok(&proxy.node, &["produce", "t"], b"a\n");
    // Each delay is longer than `topic list` normally waits for a leader.
    fn delay<R: Request>(_: R) -> Option<R::Response> {
        inject_latency(Duration::from_millis(2_100));
        None
    }
    proxy.mock_with(delay::<ApiVersionsRequest>);
    proxy.mock_with(delay::<ListOffsetsRequest>);
    let listed = Sandbox::new()
        .klog(
            &[
                &["topic", "list", "t", "--no-headers", "-b", &proxy.address][..],
                &LONG_CONNECT_TIMEOUT,
            ]
            .concat(),
        )
        .assert_success();
    assert!(listed.stdout.starts_with("t\t1\t1\t1\t"), "{listed:?}");
}

/// The cases cover every node, and so the controller too. In the last case the node is also
/// isolated when it resumes.
#[test]
fn resumed_node_does_not_act_as_a_stale_leader() {
    for (id, is_isolated) in [(1, false), (2, false), (3, false), (3, true)] {
        let sandbox = Sandbox::new();
        // The session timeout exceeds the time for which a resumed node holds client requests.
        let session_ms = if is_isolated { 6000 } else { 1000 };
        let brokers = sandbox
            .cluster(&format!("up -d --port auto --set broker.session.timeout.ms={session_ms}"))
            .assert_success()
            .stdout;
        let brokers = brokers.trim().split(',').collect::<Vec<_>>();
        let next = id % 3 + 1;
        sandbox.run(&format!("topic create t --assign {id}:{next}")).assert_success();
        let [mut old, mut new] =
            [id, next].map(|id| RawConnection::connect(brokers[id - 1]).unwrap());
        until("it leads", TEST_TIMEOUT, || (append(&mut old) == ErrorCode::None).then_some(()));
        if is_isolated {
            sandbox.cluster(&format!("isolate {id}")).assert_success();
        }
        sandbox.cluster(&format!("pause {id} --hang")).assert_success();
        until("the next one leads", TEST_TIMEOUT, || {
            (append(&mut new) == ErrorCode::None).then_some(())
        });
        assert_eq!(
            append_during(&mut old, || drop(
                sandbox.cluster(&format!("resume {id}")).assert_success()
            )),
            ErrorCode::NotLeaderOrFollower
        );
    }
}

/// With Kafka's default session timeout, metadata names a stalled node as coordinator and
/// controller for several seconds.
#[test]
fn freshly_stalled_node_does_not_fail_commands_that_others_can_serve() {
    let sandbox = Sandbox::new();
    sandbox.cluster(&format!("up -d --port auto --set {LONG_SESSION}")).assert_success();
    sandbox.run("topic create t").assert_success();
    (1..=10).for_each(|id| sandbox.produce(&format!("t --txn x{id}"), "x"));
    let id = until("there is a controller", TEST_TIMEOUT, || {
        (1..=3).find(|id| sandbox.status()["nodes"][id - 1]["role"] == "controller")
    });
    sandbox.cluster(&format!("pause {id} --hang")).assert_success();
    let created = sandbox
        .command(&["topic", "create", "u", "--assign", &(id % 3 + 1).to_string()])
        .stdout(Stdio::null())
        .spawn();
    assert!(run_promptly(&sandbox, &["txn", "list", "--no-headers"]).stdout.contains('x'));
    assert!(created.unwrap().wait().unwrap().success());
}

#[test]
fn leader_does_not_assume_that_a_dead_voter_stays_dead() {
    for (fault, end) in [("isolate 1", None), ("pause 1 --hang", Some("resume 1"))] {
        let sandbox = Sandbox::new();
        let brokers = sandbox.cluster("up -d --port auto").assert_success().stdout;
        let brokers: Vec<&str> = brokers.trim().split(',').collect();
        sandbox.run("topic create t --assign 1:3").assert_success();
        let [mut old, mut new] =
            [brokers[0], brokers[2]].map(|broker| RawConnection::connect(broker).unwrap());
        until("it leads", TEST_TIMEOUT, || (append(&mut old) == ErrorCode::None).then_some(()));
        ["kill 2", fault, "start 2"]
            .iter()
            .for_each(|words| drop(sandbox.cluster(words).assert_success()));
        until("the next one leads", TEST_TIMEOUT, || {
            (append(&mut new) == ErrorCode::None).then_some(())
        });
        match end {
            Some(end) => {
                assert_eq!(
                    append_during(&mut old, || drop(sandbox.cluster(end).assert_success())),
                    ErrorCode::NotLeaderOrFollower
                )
            }
            None => until("the node detects its isolation", PROMPT_TIMEOUT, || {
                (append(&mut old) == ErrorCode::NotLeaderOrFollower).then_some(())
            }),
        }
    }
}

/// Produces a record to `t` with `acks=1` and returns the error code.
fn append(to: &mut RawConnection) -> ErrorCode {
    append_during(to, || ())
}

fn append_during(to: &mut RawConnection, meanwhile: impl FnOnce()) -> ErrorCode {
    to.send(9, &write("t", 1, 1000, &["x".to_owned()])).unwrap();
    meanwhile();
    let (_, response) = to.read::<ProduceRequest>(9).unwrap().unwrap();
    ErrorCode::from(response.responses[0].partition_responses[0].error_code)
}

#[test]
fn optional_config_lookups_do_not_block_commands() {
    for words in [
        "config set log.retention.ms=1000000",
        "produce t --acks 0",
        "topic create t -c retention.ms=1000",
    ] {
        let proxy = ProxiedNode::start();
        let _held = proxy.hold_next(ApiKey::DescribeConfigs);
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(words.split(' ')).args([
            "-b",
            &proxy.address,
            "-X",
            "request.timeout.ms=60000",
        ]);
        command.write_stdin("x\n").timeout(PROMPT_TIMEOUT).assert().success();
        assert!(proxy.all_hooks_ran(), "{words}");
    }
}

#[test]
fn copy_does_not_wait_for_the_target_retention_lookup() {
    // Only the source's configs are required, unless a record is old.
    let proxy = ProxiedNode::start();
    crate::support::cli::ok(&proxy.node, &["produce", "t"], b"x\n");
    proxy.before(ApiKey::DescribeConfigs, |_, _| ());
    let _held = proxy.hold_next(ApiKey::DescribeConfigs);
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args([
        "topic",
        "copy",
        "t",
        "u",
        "-b",
        &proxy.address,
        "-X",
        "request.timeout.ms=60000",
    ]);
    command.timeout(PROMPT_TIMEOUT).assert().success();
    assert!(proxy.all_hooks_ran());
}

#[test]
fn config_lookup_does_not_use_up_the_auto_create_timeout() {
    // On a stalled machine, the topic can be created too late.
    until("the record is sent", PROMPT_TIMEOUT, || {
        let proxy = ProxiedNode::start();
        let _held = proxy.hold_next(ApiKey::DescribeConfigs);
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        // The first Metadata request creates the topic. At the second, less of the four-second
        // timeout remains than the config lookup may take.
        command
            .args(
                "produce t --acks 0 -X retry.backoff.ms=2100 -X retry.backoff.max.ms=2100 -b"
                    .split(' '),
            )
            .arg(&proxy.address);
        command
            .write_stdin("x\n")
            .timeout(PROMPT_TIMEOUT)
            .ok()
            .inspect_err(|error| println!("{error}"))
            .ok()
    });
}
