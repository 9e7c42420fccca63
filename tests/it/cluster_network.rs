//! Three real nodes, each on a network of its own, with a switch between them: packets get lost and nobody is told, so what a node concludes it
//! concludes from silence. `klog cluster isolate` and `partition` promise the same without root; `cluster_local.rs` and `cluster_faults.rs` test
//! them.
//!
//! A network belongs to a process that waits for input: when the test ends, however it does, so does the input, the process and the network.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::place::Did;
use crate::support::{LONG, until};

/// As in `klog cluster up`: a silent node is given up after a second.
const LEASES: [&str; 3] = ["broker.heartbeat.interval.ms=200", "broker.session.timeout.ms=1000", "replica.lag.time.max.ms=2000"];
/// Where clients are that are on no node's machine.
const OUTSIDE: i32 = 100;
/// No machine has this address, so what is sent there is lost.
const NOBODY: &str = "02:00:00:00:00:ff";

fn address(of: i32) -> String {
    format!("10.99.0.{of}")
}

/// A network, and everything in it.
struct Network {
    keeper: Child,
}

impl Network {
    /// A new one: `command` makes it for the keeper.
    fn open(mut command: Command) -> Option<Network> {
        let keeper = command.args(["sh", "-c", "ip link set lo up && echo open && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut network = Network { keeper: keeper.stderr(Stdio::null()).spawn().ok()? };
        let mut line = String::new();
        BufReader::new(network.keeper.stdout.take()?).read_line(&mut line).ok()?;
        (line == "open\n").then_some(network)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.keeper.id().to_string(), "--user", "--net", "--preserve-credentials", program])
            .stdin(Stdio::null());
        command
    }

    /// `ip WORDS`; returns whether it did it.
    fn ip(&self, words: &str) -> bool {
        self.command("ip").args(words.split(' ')).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = self.keeper.kill();
        let _ = self.keeper.wait();
    }
}

/// Three nodes on machines of their own.
struct Machines {
    nodes: Vec<Child>,
    networks: Vec<Network>,
    switch: Network,
    folder: TempDir,
    settings: Vec<&'static str>,
    /// Who leads the topic's partition, and is the controller.
    leader: i32,
    /// The other two.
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
    /// `None` where this machine allows none, or has no `ip`.
    fn start(settings: &[&'static str]) -> Option<Machines> {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net"]);
        let switch = Network::open(command).filter(|switch| switch.ip("link add switch type bridge"));
        let Some(switch) = switch else {
            crate::support::skip("network namespaces and iproute2");
            return None;
        };
        assert!(switch.ip(&format!("address add {}/24 dev switch", address(OUTSIDE))) && switch.ip("link set switch up"));
        let (folder, settings) = (tempfile::tempdir().unwrap(), settings.to_vec());
        let mut machines = Machines { nodes: Vec::new(), networks: Vec::new(), switch, folder, settings, leader: 1, others: [2, 3] };
        for id in 1..=3 {
            let mut command = machines.switch.command("unshare");
            command.arg("--net");
            let network = Network::open(command).unwrap();
            assert!(machines.switch.ip(&format!("link add port{id} type veth peer name line netns {}", network.keeper.id())));
            assert!(machines.switch.ip(&format!("link set port{id} master switch up")));
            assert!(network.ip(&format!("address add {}/24 dev line", address(id))) && network.ip("link set line up"));
            machines.networks.push(network);
        }
        for id in 1..=3 {
            let node = machines.serve(id);
            machines.nodes.push(node);
        }
        let brokers = |info: &Value| info["brokers"].as_array().map_or(0, Vec::len);
        until("all nodes serve", LONG, || {
            let info = serde_json::from_str(&machines.klog(OUTSIDE, &["cluster", "info", "--json"]).stdout).ok()?;
            (brokers(&info) == 3).then_some(())
        });
        let controller = until("the nodes have a controller", LONG, || {
            let quorum: Value = serde_json::from_str(&machines.klog(OUTSIDE, &["cluster", "quorum", "--json"]).stdout).ok()?;
            i32::try_from(quorum["leader"].as_i64()?).ok().filter(|id| (1..=3).contains(id))
        });
        let [one, other] = machines.others;
        (machines.leader, machines.others) = (controller, [one, other].map(|id| if id == controller { 1 } else { id }));
        let [one, other] = machines.others;
        let replicas = format!("{controller}:{one}:{other}");
        machines.klog(OUTSIDE, &["topic", "create", "t", "--assign", &replicas, "-c", "min.insync.replicas=2"]).good();
        Some(machines)
    }

    fn network(&self, id: i32) -> &Network {
        usize::try_from(id - 1).ok().and_then(|at| self.networks.get(at)).unwrap_or(&self.switch)
    }

    fn serve(&self, id: i32) -> Child {
        let data = self.folder.path().join(format!("node-{id}"));
        let peers: Vec<String> = (1..=3).map(|id| format!("{id}@{}:9093", address(id))).collect();
        let mut command = self.network(id).command(env!("CARGO_BIN_EXE_klog"));
        command.args(["serve", "--node-id", &id.to_string(), "--peers", &peers.join(","), "--data", data.to_str().unwrap()]);
        command.args(["--listen", &format!("{}:9092", address(id)), "--internal-listen", &format!("{}:9093", address(id))]);
        for setting in &self.settings {
            command.args(["--set", setting]);
        }
        let notes = File::create(data.with_extension("log")).unwrap();
        command.env("KLOG_CLUSTER_SECRET", "s").stdout(notes.try_clone().unwrap()).stderr(notes).spawn().unwrap()
    }

    /// `klog WORDS` on a node's machine, where that node is asked, or outside, where all are.
    fn klog(&self, at: i32, words: &[&str]) -> Did {
        Did::of(&self.client(at, words).output().unwrap())
    }

    fn client(&self, at: i32, words: &[&str]) -> Command {
        let nodes = if at == OUTSIDE { 1..=3 } else { at..=at };
        let brokers: Vec<String> = nodes.map(|id| format!("{}:9092", address(id))).collect();
        let mut command = self.network(at).command(env!("CARGO_BIN_EXE_klog"));
        command.args(words).env("KLOG_BROKERS", brokers.join(",")).env("XDG_CONFIG_HOME", self.folder.path());
        command
    }

    /// One record, stored by all who are in sync.
    fn write(&self, at: i32, value: &str) {
        self.write_within(at, value, LONG).good();
    }

    /// One record, stored by all who are in sync, or refused if nobody takes it so long.
    fn write_within(&self, at: i32, value: &str, deadline: Duration) -> Did {
        let deadline = format!("delivery.timeout.ms={}", deadline.as_millis());
        let words = ["produce", "t", "-X", &deadline, "-X", "request.timeout.ms=2000"];
        let mut command = self.client(at, &words);
        let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        client.stdin.take().unwrap().write_all(value.as_bytes()).unwrap();
        Did::of(&client.wait_with_output().unwrap())
    }

    /// Whatever goes to a machine waits for its turn on a slow line; returns whether there can be such.
    fn slow_down(&self, id: i32) -> bool {
        let words = format!("qdisc add dev port{id} root tbf rate 1mbit burst 5kb latency 10s");
        let status = self.switch.command("tc").args(words.split(' ')).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    }

    fn values(&self) -> Vec<String> {
        self.klog(OUTSIDE, &["consume", "t", "-e"]).good().stdout.lines().map(str::to_owned).collect()
    }

    /// Waits until the topic's partition is led by one of these, and these are in sync, as node `at` sees it.
    fn comes_to(&self, at: i32, leaders: &[i32], mut in_sync: Vec<i32>) {
        in_sync.sort_unstable();
        until(&format!("one of {leaders:?} leads, {in_sync:?} are in sync"), LONG, || {
            let topic: Value = serde_json::from_str(&self.klog(at, &["topic", "describe", "t", "--json"]).stdout).ok()?;
            let partition = &topic["topics"][0]["partitions"][0];
            let number = |id: &Value| i32::try_from(id.as_i64()?).ok();
            let mut isr: Vec<i32> = partition["isr"].as_array()?.iter().filter_map(number).collect();
            isr.sort_unstable();
            (leaders.contains(&number(&partition["leader"])?) && isr == in_sync).then_some(())
        });
    }

    /// Waits until a node has given up its connections with another one, those that it has made and those that it has taken.
    fn gives_up(&self, id: i32, other: i32) {
        let filter = format!("state established dst {} ( dport = :9093 or sport = :9093 )", address(other));
        until("connections on which nothing arrives are given up", LONG, || {
            let open = self.network(id).command("ss").arg("-Htn").args(filter.split(' ')).output().unwrap();
            assert!(open.status.success(), "{open:?}");
            open.stdout.is_empty().then_some(())
        });
    }

    /// Pulls a machine's line out of the switch: it has a link, and nothing comes or goes.
    fn unplug(&self, id: i32) {
        assert!(self.switch.ip(&format!("link set port{id} nomaster")));
    }

    fn plug(&self, id: i32) {
        assert!(self.switch.ip(&format!("link set port{id} master switch")));
    }

    /// Whatever one machine sends to the other gets lost; what comes from there arrives.
    fn lose(&self, from: i32, to: i32) {
        assert!(self.network(from).ip(&format!("neigh replace {} lladdr {NOBODY} dev line nud permanent", address(to))));
    }

    fn lose_no_more(&self, from: i32, to: i32) {
        assert!(self.network(from).ip(&format!("neigh delete {} dev line", address(to))));
    }
}

#[test]
fn a_leader_whose_line_is_cut_is_replaced_and_keeps_nothing_that_nobody_else_has() {
    let Some(machines) = Machines::start(&LEASES) else { return };
    let (cut, [one, other]) = (machines.leader, machines.others);
    machines.write(OUTSIDE, "before");
    machines.unplug(cut);
    machines.comes_to(one, &[one, other], vec![one, other]);
    machines.write(one, "meanwhile");
    // Who sits beside the cut one gets nothing stored there.
    machines.write_within(cut, "lost", Duration::from_secs(5)).bad(1, &[]);
    let refused = || machines.klog(cut, &["topic", "list"]).stderr.contains("Connection refused");
    until("clients are refused there, and look for the others", LONG, || refused().then_some(()));
    machines.write(OUTSIDE, "from outside");
    // They would be silent for long after the line is mended.
    machines.gives_up(one, cut);
    machines.gives_up(cut, one);
    machines.plug(cut);
    machines.comes_to(cut, &[1, 2, 3], vec![1, 2, 3]);
    machines.write(cut, "after");
    assert_eq!(machines.values(), ["before", "meanwhile", "from outside", "after"]);
}

/// A node hears everybody, and is not heard by the leader, who is the controller: it can neither copy nor say that it lives. The controller
/// stays the same, also when it stands still for a while: another one might hear that node.
#[test]
fn what_gets_lost_on_one_way_costs_one_follower_and_no_record() {
    let settings = [&LEASES[..], &["controller.quorum.election.timeout.ms=6000"]].concat();
    let Some(machines) = Machines::start(&settings) else { return };
    let (leader, [other, mute]) = (machines.leader, machines.others);
    machines.write(OUTSIDE, "before");
    machines.lose(mute, leader);
    machines.comes_to(other, &[leader], vec![leader, other]);
    machines.write(OUTSIDE, "meanwhile");
    machines.lose_no_more(mute, leader);
    machines.comes_to(mute, &[leader], vec![1, 2, 3]);
    machines.write(mute, "after");
    assert_eq!(machines.values(), ["before", "meanwhile", "after"]);
}

/// The node takes the controller for dead, and the one that is left for no majority; it would go on acknowledging what is thrown away later.
#[test]
fn a_node_that_is_refused_on_its_way_to_the_controller_learns_that_it_is_cut_off() {
    let settings = [&LEASES[..], &["controller.quorum.election.timeout.ms=6000"]].concat();
    let Some(machines) = Machines::start(&settings) else { return };
    let (controller, [_, cut]) = (machines.leader, machines.others);
    // Nobody listens at that address on its own machine.
    let own = format!("{}/32 dev lo", address(controller));
    assert!(machines.network(cut).ip(&format!("address add {own}")));
    machines.gives_up(cut, controller);
    let refused = || machines.klog(cut, &["topic", "list"]).stderr.contains("Connection refused");
    until("clients are refused there", LONG, || refused().then_some(()));
    assert!(machines.network(cut).ip(&format!("address delete {own}")));
    machines.comes_to(cut, &[1, 2, 3], vec![1, 2, 3]);
}

/// A follower that gets what is new slowly, and everything else too, is waited for and is not lost.
#[test]
fn a_write_waits_for_the_follower_on_a_slow_line() {
    let settings = ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];
    let Some(machines) = Machines::start(&settings) else { return };
    if !machines.slow_down(machines.others[1]) {
        return crate::support::skip("traffic shaping with tc");
    }
    let large = "x".repeat(50_000);
    let began = Instant::now();
    machines.write(OUTSIDE, &large);
    assert!(Duration::from_millis(300) <= began.elapsed(), "{:?}", began.elapsed());
    machines.comes_to(machines.leader, &[machines.leader], vec![1, 2, 3]);
    assert_eq!(machines.values(), [large]);
}
