//! A cluster of `klog serve` processes that a test configures, starts and stops one by one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::configs::LONG_SESSION;
use super::files::copy;
use super::port::Port;
use super::sandbox::{CommandOutput, Sandbox};
use super::wait::{TEST_TIMEOUT, until};

/// Nodes that are started as docs/production.md describes. Needs a Tokio runtime, for the ports.
pub struct ServeCluster {
    pub sandbox: Sandbox,
    /// The client port and the inter-broker port of nodes 1 to 5.
    pub ports: BTreeMap<i32, [Port; 2]>,
    pub running: BTreeMap<i32, Child>,
    pub peers: Vec<i32>,
    /// The inter-broker addresses of peers that another `ServeCluster` runs.
    pub remote_peers: BTreeMap<i32, String>,
    pub configs: Vec<&'static str>,
    pub memory_mib: BTreeMap<i32, usize>,
}

impl ServeCluster {
    pub fn new(peers: &[i32], configs: &[&'static str]) -> ServeCluster {
        ServeCluster {
            sandbox: Sandbox::new(),
            ports: (1..=5).map(|node| (node, [Port::free(), Port::free()])).collect(),
            running: BTreeMap::new(),
            peers: peers.to_vec(),
            remote_peers: BTreeMap::new(),
            configs: [
                &[
                    LONG_SESSION,
                    "offsets.topic.num.partitions=2",
                    "transaction.state.log.num.partitions=2",
                ],
                configs,
            ]
            .concat(),
            memory_mib: BTreeMap::new(),
        }
    }

    pub fn of_three(configs: &[&'static str]) -> ServeCluster {
        let mut cluster = ServeCluster::new(&[1, 2, 3], configs);
        cluster.start(&[1, 2, 3]);
        cluster
    }

    pub fn data(&self, node: i32) -> PathBuf {
        self.sandbox.path(&format!("node-{node}"))
    }

    /// The output of the node's last start.
    pub fn log(&self, node: i32) -> String {
        fs::read_to_string(self.data(node).with_extension("log")).unwrap()
    }

    pub fn spawn(&mut self, node: i32) {
        let address = |node: i32, kind: usize| self.ports[&node][kind].address().to_string();
        let peer_address =
            |peer: i32| self.remote_peers.get(&peer).cloned().unwrap_or_else(|| address(peer, 1));
        let peers: Vec<String> =
            self.peers.iter().map(|peer| format!("{peer}@{}", peer_address(*peer))).collect();
        let limit = self
            .memory_mib
            .get(&node)
            .map_or(String::new(), |mib| format!("ulimit -d {}; ", mib << 10));
        let log = File::create(self.data(node).with_extension("log")).unwrap();
        let mut command = Command::new("sh");
        command.args([
            "-c",
            &format!("{limit}exec \"$0\" \"$@\""),
            env!("CARGO_BIN_EXE_klog"),
            "serve",
            "--node-id",
            &node.to_string(),
        ]);
        command.args([
            "--listen",
            &address(node, 0),
            "--internal-listen",
            &address(node, 1),
            "--peers",
            &peers.join(","),
        ]);
        command
            .arg("--data")
            .arg(self.data(node))
            .args(self.configs.iter().flat_map(|config| ["--set", config]));
        command
            .env("KLOG_CLUSTER_SECRET", "the secret of a test cluster")
            .env("TOKIO_WORKER_THREADS", "2");
        let child = command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        assert!(self.running.insert(node, child).is_none());
    }

    pub fn start(&mut self, nodes: &[i32]) {
        nodes.iter().for_each(|node| self.spawn(*node));
        for node in nodes {
            until("the node is ready", TEST_TIMEOUT, || {
                assert!(
                    self.running.get_mut(node).unwrap().try_wait().unwrap().is_none(),
                    "node {node} exited"
                );
                self.log(*node).contains(" ready on ").then_some(())
            });
        }
    }

    pub fn signal(&self, node: i32, signal: Signal) {
        kill(Pid::from_raw(self.running[&node].id().cast_signed()), signal).unwrap();
    }

    pub fn end(&mut self, nodes: &[i32], signal: Signal) {
        nodes.iter().for_each(|node| self.signal(*node, signal));
        nodes.iter().for_each(|node| _ = self.exit_code(*node));
    }

    pub fn stop(&mut self, nodes: &[i32]) {
        self.end(nodes, Signal::SIGTERM);
    }

    pub fn exit_code(&mut self, node: i32) -> Option<i32> {
        let status = until("the node exits", TEST_TIMEOUT, || {
            self.running.get_mut(&node).unwrap().try_wait().unwrap()
        });
        self.running.remove(&node);
        status.code()
    }

    pub fn back_up(&mut self, node: i32) {
        self.stop(&[node]);
        copy(&self.data(node), &self.data(node).with_extension("backup"));
        self.start(&[node]);
    }

    pub fn restore(&self, node: i32) {
        fs::remove_dir_all(self.data(node)).unwrap();
        copy(&self.data(node).with_extension("backup"), &self.data(node));
    }

    pub fn brokers(&self) -> String {
        self.running
            .keys()
            .map(|node| self.ports[node][0].address().to_string())
            .collect::<Vec<_>>()
            .join(",")
    }

    pub fn klog(&self, words: &str) -> CommandOutput {
        self.sandbox.run(&format!("{words} -b {}", self.brokers()))
    }

    pub fn produce(&self, words: &str, lines: &str) {
        self.sandbox.produce(&format!("{words} -b {}", self.brokers()), lines);
    }

    pub fn consume(&self, topic: &str) -> String {
        self.klog(&format!("consume {topic} -e")).assert_success().stdout
    }

    pub fn members(&self, role: &str) -> Vec<i64> {
        let quorum = self.klog("cluster quorum --json").assert_success().json();
        quorum[role]
            .as_array()
            .unwrap()
            .iter()
            .map(|member| member["id"].as_i64().unwrap())
            .collect()
    }

    pub fn controller(&self) -> i32 {
        self.klog("cluster quorum --json").assert_success().json()["leader"].as_i64().unwrap()
            as i32
    }

    pub fn partitions(&self, topic: &str) -> Vec<Value> {
        let described =
            self.klog(&format!("topic describe {topic} --json")).assert_success().json();
        described["topics"][0]["partitions"].as_array().unwrap().clone()
    }

    pub fn await_in_sync(&self, topic: &str, count: usize) {
        let is_in_sync = |partition: &Value| {
            ["replicas", "isr"].iter().all(|key| partition[key].as_array().unwrap().len() == count)
        };
        until("the replicas are in sync", TEST_TIMEOUT, || {
            self.partitions(topic).iter().all(is_in_sync).then_some(())
        });
    }

    /// Waits until a running node has logged `text`.
    pub fn await_log(&mut self, node: i32, text: &str) {
        until(text, TEST_TIMEOUT, || {
            assert!(
                self.running.get_mut(&node).unwrap().try_wait().unwrap().is_none(),
                "node {node} exited"
            );
            self.log(node).contains(text).then_some(())
        });
    }

    /// The names in a data directory that start with `prefix`.
    pub fn directories(&self, node: i32, prefix: &str) -> Vec<String> {
        let names = fs::read_dir(self.data(node))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with(prefix)).collect()
    }

    pub fn run_in(&self, node: i32, command: &str) {
        assert!(
            Command::new("sh")
                .args(["-c", command])
                .current_dir(self.data(node))
                .status()
                .unwrap()
                .success()
        );
    }
}

impl Drop for ServeCluster {
    fn drop(&mut self) {
        for child in self.running.values_mut() {
            let _ = child.kill().and_then(|()| child.wait());
        }
        for node in self.ports.keys().filter(|node| {
            std::thread::panicking() && self.data(**node).with_extension("log").exists()
        }) {
            eprintln!("--- node {node}:\n{}", self.log(*node));
        }
    }
}
