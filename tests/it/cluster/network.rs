//! Three nodes in separate network namespaces, joined by a bridge. Packets are dropped silently, so
//! nodes must detect failures by timeout.
//!
//! `klog cluster isolate` and `partition` simulate the same faults without namespaces;
//! `local/up.rs` and `faults.rs` test those.
//!
//! Each namespace is held by a process that reads stdin, so it disappears however the test ends.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::sandbox::CommandOutput;
use crate::support::system::{needs_user_namespace, unshare};
use crate::support::{TEST_TIMEOUT, until};

/// As in `klog cluster up`, an unresponsive node is fenced after one second.
const SHORT_TIMEOUTS: [&str; 3] = [
    "broker.heartbeat.interval.ms=200",
    "broker.session.timeout.ms=1000",
    "replica.lag.time.max.ms=2000",
];
/// The host number for clients that run outside all nodes' namespaces.
const OUTSIDE: i32 = 100;
/// A MAC address that no host has, so frames sent to it are dropped.
const UNUSED_MAC: &str = "02:00:00:00:00:ff";

fn address(of: i32) -> String {
    format!("10.99.0.{of}")
}

/// A network namespace.
struct Network {
    holder: Child,
}

impl Network {
    /// Creates a namespace through `command`, which runs the process that holds it.
    fn open(mut command: Command) -> Option<Network> {
        let holder = command
            .args(["sh", "-c", "ip link set lo up && echo open && exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut network = Network { holder: holder.stderr(Stdio::null()).spawn().ok()? };
        let mut line = String::new();
        BufReader::new(network.holder.stdout.take()?).read_line(&mut line).ok()?;
        (line == "open\n").then_some(network)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        if needs_user_namespace() {
            command.args(["--user", "--preserve-credentials"]);
        }
        command
            .args(["--target", &self.holder.id().to_string(), "--net", program])
            .stdin(Stdio::null());
        command
    }

    /// Runs `ip WORDS…` and returns whether it succeeded.
    fn ip(&self, words: &str) -> bool {
        self.command("ip")
            .args(words.split(' '))
            .stderr(Stdio::null())
            .status()
            .is_ok_and(|status| status.success())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

/// Three nodes, each in its own network namespace.
struct Machines {
    nodes: Vec<Child>,
    networks: Vec<Network>,
    switch: Network,
    dir: TempDir,
    settings: Vec<&'static str>,
    /// The controller, which also leads the topic's partition.
    leader: i32,
    /// The other two nodes.
    others: [i32; 2],
}

impl Drop for Machines {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

impl Machines {
    /// Returns `None` without network namespaces or `ip`.
    fn start(settings: &[&'static str]) -> Option<Machines> {
        let switch = Network::open(unshare(&["--net"]))
            .filter(|switch| switch.ip("link add switch type bridge"));
        let Some(switch) = switch else {
            crate::support::skip("network namespaces and iproute2");
            return None;
        };
        assert!(
            switch.ip(&format!("address add {}/24 dev switch", address(OUTSIDE)))
                && switch.ip("link set switch up")
        );
        let dir = tempfile::tempdir().unwrap();
        let settings = settings.to_vec();
        let mut machines = Machines {
            nodes: Vec::new(),
            networks: Vec::new(),
            switch,
            dir,
            settings,
            leader: 1,
            others: [2, 3],
        };
        for id in 1..=3 {
            let mut command = machines.switch.command("unshare");
            command.arg("--net");
            let network = Network::open(command).unwrap();
            assert!(machines.switch.ip(&format!(
                "link add port{id} type veth peer name line netns {}",
                network.holder.id()
            )));
            assert!(machines.switch.ip(&format!("link set port{id} master switch up")));
            assert!(
                network.ip(&format!("address add {}/24 dev line", address(id)))
                    && network.ip("link set line up")
            );
            machines.networks.push(network);
        }
        for id in 1..=3 {
            let node = machines.serve(id);
            machines.nodes.push(node);
        }
        let brokers = |info: &Value| info["brokers"].as_array().map_or(0, Vec::len);
        until("all nodes serve", TEST_TIMEOUT, || {
            let info = serde_json::from_str(
                &machines.klog(OUTSIDE, &["cluster", "info", "--json"]).stdout,
            )
            .ok()?;
            (brokers(&info) == 3).then_some(())
        });
        let controller = until("the nodes have a controller", TEST_TIMEOUT, || {
            let quorum: Value = serde_json::from_str(
                &machines.klog(OUTSIDE, &["cluster", "quorum", "--json"]).stdout,
            )
            .ok()?;
            i32::try_from(quorum["leader"].as_i64()?).ok().filter(|id| (1..=3).contains(id))
        });
        let [one, other] = machines.others;
        (machines.leader, machines.others) =
            (controller, [one, other].map(|id| if id == controller { 1 } else { id }));
        let [one, other] = machines.others;
        let replicas = format!("{controller}:{one}:{other}");
        machines
            .klog(
                OUTSIDE,
                &["topic", "create", "t", "--assign", &replicas, "-c", "min.insync.replicas=2"],
            )
            .assert_success();
        Some(machines)
    }

    fn network(&self, id: i32) -> &Network {
        usize::try_from(id - 1).ok().and_then(|at| self.networks.get(at)).unwrap_or(&self.switch)
    }

    fn serve(&self, id: i32) -> Child {
        let data = self.dir.path().join(format!("node-{id}"));
        let peers: Vec<String> = (1..=3).map(|id| format!("{id}@{}:9093", address(id))).collect();
        let mut command = self.network(id).command(env!("CARGO_BIN_EXE_klog"));
        command.args([
            "serve",
            "--node-id",
            &id.to_string(),
            "--peers",
            &peers.join(","),
            "--data",
            data.to_str().unwrap(),
        ]);
        command.args([
            "--listen",
            &format!("{}:9092", address(id)),
            "--internal-listen",
            &format!("{}:9093", address(id)),
        ]);
        for setting in &self.settings {
            command.args(["--set", setting]);
        }
        let log = File::create(data.with_extension("log")).unwrap();
        command
            .env("KLOG_CLUSTER_SECRET", "s")
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap()
    }

    /// Runs `klog` in a node's namespace against that node, or at [`OUTSIDE`] against all nodes.
    fn klog(&self, at: i32, words: &[&str]) -> CommandOutput {
        CommandOutput::from_output(&self.client(at, words).output().unwrap())
    }

    fn client(&self, at: i32, words: &[&str]) -> Command {
        let nodes = if at == OUTSIDE { 1..=3 } else { at..=at };
        let brokers: Vec<String> = nodes.map(|id| format!("{}:9092", address(id))).collect();
        let mut command = self.network(at).command(env!("CARGO_BIN_EXE_klog"));
        command
            .args(words)
            .env("KLOG_BROKERS", brokers.join(","))
            .env("XDG_CONFIG_HOME", self.dir.path());
        command
    }

    /// Produces one record with `acks=all` and asserts success.
    fn write(&self, at: i32, value: &str) {
        self.write_within(at, value, TEST_TIMEOUT).assert_success();
    }

    /// Produces one record with `acks=all` and a delivery timeout of `deadline`.
    fn write_within(&self, at: i32, value: &str, deadline: Duration) -> CommandOutput {
        let deadline = format!("delivery.timeout.ms={}", deadline.as_millis());
        let words = ["produce", "t", "-X", &deadline, "-X", "request.timeout.ms=2000"];
        let mut command = self.client(at, &words);
        let mut client = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        client.stdin.take().unwrap().write_all(value.as_bytes()).unwrap();
        CommandOutput::from_output(&client.wait_with_output().unwrap())
    }

    /// Limits the bandwidth towards a node. Returns `false` if `tc` cannot do that.
    fn slow_down(&self, id: i32) -> bool {
        let words = format!("qdisc add dev port{id} root tbf rate 1mbit burst 5kb latency 10s");
        let status =
            self.switch.command("tc").args(words.split(' ')).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    }

    fn values(&self) -> Vec<String> {
        self.klog(OUTSIDE, &["consume", "t", "-e"])
            .assert_success()
            .stdout
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Waits until node `at` reports one of `leaders` as leader and `in_sync` as the ISR.
    fn wait_for_partition(&self, at: i32, leaders: &[i32], mut in_sync: Vec<i32>) {
        in_sync.sort_unstable();
        until(&format!("one of {leaders:?} leads, {in_sync:?} are in sync"), TEST_TIMEOUT, || {
            let topic: Value =
                serde_json::from_str(&self.klog(at, &["topic", "describe", "t", "--json"]).stdout)
                    .ok()?;
            let partition = &topic["topics"][0]["partitions"][0];
            let number = |id: &Value| i32::try_from(id.as_i64()?).ok();
            let mut isr: Vec<i32> =
                partition["isr"].as_array()?.iter().filter_map(number).collect();
            isr.sort_unstable();
            (leaders.contains(&number(&partition["leader"])?) && isr == in_sync).then_some(())
        });
    }

    /// Waits until a node has closed its inbound and outbound connections with `other`.
    fn wait_for_disconnect(&self, id: i32, other: i32) {
        let filter =
            format!("state established dst {} ( dport = :9093 or sport = :9093 )", address(other));
        until("silent connections are closed", TEST_TIMEOUT, || {
            let open = self
                .network(id)
                .command("ss")
                .arg("-Htn")
                .args(filter.split(' '))
                .output()
                .unwrap();
            assert!(open.status.success(), "{open:?}");
            open.stdout.is_empty().then_some(())
        });
    }

    /// Detaches a node from the bridge. Its link stays up, but carries no traffic.
    fn unplug(&self, id: i32) {
        assert!(self.switch.ip(&format!("link set port{id} nomaster")));
    }

    fn plug(&self, id: i32) {
        assert!(self.switch.ip(&format!("link set port{id} master switch")));
    }

    /// Drops packets from `from` to `to`, but not in the other direction.
    fn drop_packets(&self, from: i32, to: i32) {
        assert!(self.network(from).ip(&format!(
            "neigh replace {} lladdr {UNUSED_MAC} dev line nud permanent",
            address(to)
        )));
    }

    fn restore_packets(&self, from: i32, to: i32) {
        assert!(self.network(from).ip(&format!("neigh delete {} dev line", address(to))));
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn partitioned_leader_is_replaced_and_discards_unreplicated_records() {
    let Some(machines) = Machines::start(&SHORT_TIMEOUTS) else { return };
    let (isolated, [one, other]) = (machines.leader, machines.others);
    machines.write(OUTSIDE, "before");
    machines.unplug(isolated);
    machines.wait_for_partition(one, &[one, other], vec![one, other]);
    machines.write(one, "meanwhile");
    // A client next to the isolated leader gets no acknowledgement.
    machines.write_within(isolated, "lost", Duration::from_secs(5)).assert_failure(1, &[]);
    let refused =
        || machines.klog(isolated, &["topic", "list"]).stderr.contains("Connection refused");
    until("clients are refused there, and look for the others", TEST_TIMEOUT, || {
        refused().then_some(())
    });
    machines.write(OUTSIDE, "from outside");
    // Because of TCP backoff, the old connections would stay silent long after the network heals.
    machines.wait_for_disconnect(one, isolated);
    machines.wait_for_disconnect(isolated, one);
    machines.plug(isolated);
    machines.wait_for_partition(isolated, &[1, 2, 3], vec![1, 2, 3]);
    machines.write(isolated, "after");
    assert_eq!(machines.values(), ["before", "meanwhile", "from outside", "after"]);
}

/// A follower's packets to the leader, which is also the controller, are dropped, so it can neither
/// fetch nor heartbeat. A long election timeout keeps the controller in place, because another
/// controller could hear that follower.
#[test]
fn one_way_packet_loss_removes_one_follower_and_loses_no_record() {
    let settings = [&SHORT_TIMEOUTS[..], &["controller.quorum.election.timeout.ms=6000"]].concat();
    let Some(machines) = Machines::start(&settings) else { return };
    let (leader, [other, mute]) = (machines.leader, machines.others);
    machines.write(OUTSIDE, "before");
    machines.drop_packets(mute, leader);
    machines.wait_for_partition(other, &[leader], vec![leader, other]);
    machines.write(OUTSIDE, "meanwhile");
    machines.restore_packets(mute, leader);
    machines.wait_for_partition(mute, &[leader], vec![1, 2, 3]);
    machines.write(mute, "after");
    assert_eq!(machines.values(), ["before", "meanwhile", "after"]);
}

/// The node sees connection refusals and takes the controller for dead. It must still fence itself,
/// or it would acknowledge records that are truncated later.
#[test]
fn node_refused_on_the_path_to_the_controller_detects_its_isolation() {
    let settings = [&SHORT_TIMEOUTS[..], &["controller.quorum.election.timeout.ms=6000"]].concat();
    let Some(machines) = Machines::start(&settings) else { return };
    let (controller, [_, isolated]) = (machines.leader, machines.others);
    // Give the node's own loopback that address, so that connections are refused.
    let own = format!("{}/32 dev lo", address(controller));
    assert!(machines.network(isolated).ip(&format!("address add {own}")));
    machines.wait_for_disconnect(isolated, controller);
    let refused =
        || machines.klog(isolated, &["topic", "list"]).stderr.contains("Connection refused");
    until("clients are refused there", TEST_TIMEOUT, || refused().then_some(()));
    assert!(machines.network(isolated).ip(&format!("address delete {own}")));
    machines.wait_for_partition(isolated, &[1, 2, 3], vec![1, 2, 3]);
}

/// The follower's whole link is slow, but it stays in the ISR.
#[test]
fn acks_all_waits_for_a_follower_on_a_slow_link() {
    let settings = ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];
    let Some(machines) = Machines::start(&settings) else { return };
    if !machines.slow_down(machines.others[1]) {
        return crate::support::skip("traffic shaping with tc");
    }
    let large = "x".repeat(50_000);
    let started = Instant::now();
    machines.write(OUTSIDE, &large);
    assert!(started.elapsed() >= Duration::from_millis(300), "{:?}", started.elapsed());
    machines.wait_for_partition(machines.leader, &[machines.leader], vec![1, 2, 3]);
    assert_eq!(machines.values(), [large]);
}
