//! Three brokers that a crash test kills and restarts: klog's, or Apache Kafka's.

use std::process::Command;

use nix::sys::signal::Signal;

use super::serve_cluster::ServeCluster;

const KAFKA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/compare/kafka");

pub enum Brokers {
    Klog(ServeCluster),
    Kafka,
}

impl Brokers {
    pub fn kill(&mut self, id: i32) {
        match self {
            Brokers::Klog(cluster) => cluster.end(&[id], Signal::SIGKILL),
            Brokers::Kafka => control_kafka("kill", id),
        }
    }

    pub fn start(&mut self, id: i32) {
        match self {
            Brokers::Klog(cluster) => cluster.start(&[id]),
            Brokers::Kafka => control_kafka("start", id),
        }
    }
}

fn control_kafka(action: &str, id: i32) {
    assert!(Command::new(KAFKA).args([action, &id.to_string()]).status().unwrap().success());
}
