//! Runs the StatefulSet of `examples/` as local processes, and checks the alert rules against them.

use std::collections::BTreeMap;
use std::process::Stdio;

use nix::sys::signal::Signal;
use regex::Regex;
use serde::Deserialize as _;
use serde_yaml::Value;

use crate::support::port::Port;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{LONG_SESSION, TEST_TIMEOUT, http, until};

/// Stands in for the kubelet and for the DNS of the Service.
struct Pods {
    cluster: ServeCluster,
    container: Value,
    http: BTreeMap<i32, Port>,
}

impl Pods {
    fn start() -> Pods {
        let text = include_str!("../../../examples/statefulset.yaml");
        let set = Value::deserialize(serde_yaml::Deserializer::from_str(text).next().unwrap());
        let mut pods = Pods {
            cluster: ServeCluster::new(&[1, 2, 3], &[]),
            container: set.unwrap()["spec"]["template"]["spec"]["containers"][0].clone(),
            http: (1..=3).map(|node| (node, Port::free())).collect(),
        };
        (1..=3).for_each(|node| pods.spawn(node));
        (1..=3).for_each(|node| pods.await_probes(node));
        pods
    }

    fn spawn(&mut self, node: i32) {
        let address =
            |node: i32, kind: usize| self.cluster.ports[&node][kind].address().to_string();
        let args = self.container["args"].as_sequence().unwrap();
        let mut line = Vec::from_iter(args.iter().map(|word| word.as_str().unwrap())).join(" ");
        let mut variables = Vec::new();
        for variable in self.container["env"].as_sequence().unwrap() {
            let name = variable["name"].as_str().unwrap();
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.labels['apps.kubernetes.io/pod-index']") => node.to_string(),
                Some("metadata.namespace") => "shop".to_owned(),
                Some(other) => panic!("unknown field {other}"),
                None => "the value of a Kubernetes secret".to_owned(),
            };
            line = line.replace(&format!("$({name})"), &value);
            variables.push((name, value));
        }
        for peer in 1..=3 {
            line = line.replace(&format!("klog-{peer}.klog:9093"), &address(peer, 1));
        }
        let line = line
            .replace(&format!("klog-{node}.klog.shop.svc:9092"), &address(node, 0))
            .replace("0.0.0.0:9092", &address(node, 0))
            .replace("0.0.0.0:9093", &address(node, 1))
            .replace("0.0.0.0:9308", &self.http[&node].address().to_string())
            .replace("/var/lib/kafka/data", self.cluster.data(node).to_str().unwrap());
        let mut command = self.cluster.sandbox.command(&Vec::from_iter(line.split(' ')));
        command.args(["--set", LONG_SESSION]).envs(variables);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        self.cluster.running.insert(node, child);
    }

    fn get(&self, node: i32, path: &str) -> (u16, String) {
        http::get(&self.http[&node].address().to_string(), path)
    }

    fn await_probes(&self, node: i32) {
        until("the node listens", TEST_TIMEOUT, || {
            std::net::TcpStream::connect(self.http[&node].address()).ok()
        });
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
            let path = self.container[probe]["httpGet"]["path"].as_str().unwrap();
            until(probe, TEST_TIMEOUT, || (self.get(node, path).0 == 200).then_some(()));
        }
    }

    /// Returns the sum of a metric's samples on all nodes.
    fn sum(&self, metric: &str) -> f64 {
        let pages = String::from_iter((1..=3).map(|node| self.get(node, "/metrics").1));
        let samples = pages.lines().filter(|line| line.starts_with(metric));
        samples.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }
}

#[tokio::test]
async fn stateful_set_stays_writable_through_a_rolling_update() {
    let mut pods = Pods::start();
    pods.cluster.klog("topic create t -p 1").assert_success();
    for node in [3, 2, 1] {
        pods.cluster.end(&[node], Signal::SIGTERM);
        pods.cluster.produce("t", &format!("{node}\n"));
        pods.spawn(node);
        pods.await_probes(node);
    }
    assert_eq!(pods.cluster.consume("t"), "3\n2\n1\n");
}

#[tokio::test]
async fn alert_rules_use_metrics_that_the_nodes_count() {
    let pods = Pods::start();
    pods.cluster.klog("topic create t -p 1 -c max.message.bytes=100000").assert_success();
    pods.cluster.produce("t -X batch.size=2000", &format!("{}\n", "x".repeat(1000)).repeat(200));
    pods.cluster.klog("consume t -g g -e").assert_success();
    let written = pods.sum("klog_partition_bytes_in_total{topic=\"t\"");
    assert!((200_000.0..230_000.0).contains(&written), "{written}");
    assert_eq!(pods.sum("klog_partition_bytes_out_total{topic=\"t\""), written);
    assert_eq!(pods.sum("klog_consumergroup_rebalances_total"), 2.0);
    assert!(pods.sum("klog_disk_free_bytes") < pods.sum("klog_disk_size_bytes"));
    if cfg!(all(target_os = "linux", not(feature = "portable"))) {
        assert!(pods.sum("klog_sendfile_bytes_total") >= written);
    }

    let failed = "kafka_server_brokertopicmetrics_failedproducerequests_total";
    let failed_before = pods.sum(failed);
    let large = pods.cluster.sandbox.path("large");
    std::fs::write(&large, "x".repeat(200_000)).unwrap();
    pods.cluster.klog(&format!("produce t -l {}", large.display())).assert_failure(1, &[]);
    assert_eq!(pods.sum(failed), failed_before + 1.0);

    let page = pods.get(1, "/metrics").1;
    let rules = include_str!("../../../examples/alerts.yaml");
    let names = Regex::new(r"\b(kafka|klog)_\w+").unwrap();
    assert!(names.find_iter(rules).count() > 10);
    let pages = String::from_iter((2..=3).map(|node| pods.get(node, "/metrics").1)) + &page;
    for name in names.find_iter(rules) {
        assert!(pages.contains(&format!("# TYPE {} ", name.as_str())), "{}", name.as_str());
    }
}
