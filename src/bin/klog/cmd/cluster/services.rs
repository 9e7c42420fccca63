//! Selects and displays the services of a local cluster, such as its schema registry.

use std::path::PathBuf;

use klog::cluster::{ClusterState, Home, Service, State};
use klog::internal::cluster::{ServiceStatus, TrafficStatus};
use klog::types::BrokerId;
use serde::Serialize;

use super::{parse_node_id, unique_ids};
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::output::report::{Report, Row, list_of};

/// A node or service on the command line.
#[derive(Clone, Copy)]
pub enum NodeOrService {
    Node(BrokerId),
    Service(Service),
}

/// The state of a node or service after a command.
#[derive(Serialize)]
#[serde(untagged)]
pub enum ProcessRow {
    Node { id: i32, state: String },
    Service(ServiceRow),
}

impl ProcessRow {
    pub fn node(id: BrokerId, state: &str) -> ProcessRow {
        ProcessRow::Node { id: id.get(), state: state.to_owned() }
    }
}

impl Row for ProcessRow {
    const HEADERS: &'static [&'static str] = &["node", "state"];

    fn cells(&self) -> Vec<String> {
        match self {
            ProcessRow::Node { id, state } => vec![id.to_string(), state.clone()],
            ProcessRow::Service(row) => vec![row.service.to_string(), row.state.clone()],
        }
    }
}

/// The process of a service.
#[derive(Serialize)]
pub struct ServiceRow {
    service: Service,
    state: String,
    pid: Option<i32>,
    url: Option<String>,
    #[serde(serialize_with = "crate::output::lossy_path")]
    log: PathBuf,
}

impl ServiceRow {
    fn new(ServiceStatus { service, state, pid, url, log, .. }: ServiceStatus) -> ServiceRow {
        ServiceRow { service, state: state.to_string(), pid, url, log }
    }
}

/// The producer of an entry of `traffic`.
#[derive(Serialize)]
pub struct TrafficRow {
    topic: String,
    state: String,
    pid: Option<i32>,
    #[serde(serialize_with = "crate::output::lossy_path")]
    log: PathBuf,
}

impl TrafficRow {
    pub fn new(status: TrafficStatus) -> TrafficRow {
        let state = traffic_state(&status);
        TrafficRow { topic: status.topic, state, pid: status.pid, log: status.log }
    }
}

/// The JSON fields that only a cluster with options has.
#[derive(Serialize)]
pub struct ConnectionDetails {
    security_protocol: &'static str,
    sasl_mechanism: Option<String>,
    exposed_brokers: Option<String>,
    client_properties: ClientFiles,
    services: Vec<ServiceRow>,
}

#[derive(Serialize)]
struct ClientFiles {
    #[serde(serialize_with = "crate::output::lossy_path")]
    java: PathBuf,
    #[serde(serialize_with = "crate::output::lossy_path")]
    librdkafka: PathBuf,
}

impl ConnectionDetails {
    pub fn of(home: &Home, state: &ClusterState) -> Option<ConnectionDetails> {
        let [java, librdkafka] = state.client_files()?;
        Some(ConnectionDetails {
            security_protocol: state.options().protocol(),
            sasl_mechanism: state.options().sasl.clone(),
            exposed_brokers: state.exposed_brokers(),
            client_properties: ClientFiles { java, librdkafka },
            services: home.services().into_iter().map(ServiceRow::new).collect(),
        })
    }
}

pub fn parse_target(text: &str) -> Result<NodeOrService, Failure> {
    Service::named(text).map_or_else(
        || parse_node_id(text).map(NodeOrService::Node),
        |service| Ok(NodeOrService::Service(service)),
    )
}

/// Splits `targets` into nodes and services. Fails if the cluster lacks one of the services.
pub fn split(
    targets: &[NodeOrService],
    home: &Home,
) -> Result<(Vec<BrokerId>, Vec<Service>), Failure> {
    let mut ids = Vec::new();
    let mut services = Vec::new();
    for target in targets {
        match *target {
            NodeOrService::Node(id) => ids.push(id),
            NodeOrService::Service(service) => services.push(service),
        }
    }

    if let Some(missing) = services.iter().find(|service| !all(home).contains(service)) {
        let flag = if *missing == Service::Issuer {
            "--sasl OAUTHBEARER".to_owned()
        } else {
            format!("--with {missing}")
        };
        let failure = Failure::failed(
            Code::UnknownService,
            format!("cluster '{}' has no {}", home.name(), missing.noun()),
        );
        return Err(failure.hint(format!("add it with 'klog cluster up -d {flag}'")));
    }
    Ok((unique_ids(ids), services))
}

/// Returns all services of the cluster.
pub fn all(home: &Home) -> Vec<Service> {
    home.services().into_iter().map(|status| status.service).collect()
}

/// Adds the current state of `services` to a report about nodes.
pub fn report(report: &mut Report<ProcessRow>, home: &Home, services: &[Service]) {
    for status in home.services().into_iter().filter(|status| services.contains(&status.service)) {
        report.add(ProcessRow::Service(ServiceRow::new(status)));
    }
}

pub fn traffic_state(status: &TrafficStatus) -> String {
    if status.is_finished { "finished".to_owned() } else { status.state.to_string() }
}

/// Warns about each producer of `traffic` that died, and returns whether any did.
pub fn warn_dead_traffic(home: &Home, out: Output) -> bool {
    let mut has_died = false;
    for status in home.traffic().iter().filter(|status| status.state == State::Died) {
        has_died = true;
        let message = format!("the traffic to '{}' died\n{}", status.topic, status.log_tail());
        out.warn(message.trim_end());
    }
    has_died
}

/// Prints every address that the cluster listens on.
pub fn note_addresses(home: &Home, state: &ClusterState, out: Output) {
    let mut lines = vec![
        "listening on these addresses, and on ::1 like on 127.0.0.1 if it is available:".to_owned(),
    ];
    for node in &state.nodes {
        lines.push(format!("  node {}: {}", node.id(), state.bound_addresses(node).join(", ")));
    }
    for service in all(home) {
        lines.extend(
            home.bound_service_address(service).map(|address| format!("  {service}: {address}")),
        );
    }
    let bridges = state.bridge_addresses();
    if !bridges.is_empty() {
        lines.push(format!(
            "  the exposed ports also on the container bridges: {}",
            list_of(&bridges)
        ));
    }
    out.info(lines.join("\n"));
}

/// Prints how clients connect to a cluster that is secured or exposed.
pub fn note_access(state: &ClusterState, out: Output) {
    let options = state.options();
    let is_secured = options.tls || options.sasl.is_some();
    if is_secured && let Some([java, librdkafka]) = state.client_files() {
        out.info(format!("{} properties for Java: {}", options.protocol(), java.display()));
        out.info(format!(
            "{} properties for librdkafka: {}",
            options.protocol(),
            librdkafka.display()
        ));
    }
    if let Some(brokers) = state.exposed_brokers() {
        out.info(format!("brokers for containers: {brokers}"));
    }
}

/// Says what the exposed listeners of a cluster allow other machines to do.
pub fn warn_if_open(state: &ClusterState, out: Output) {
    let options = state.options();
    if options.is_bridged() && state.bridge_addresses().is_empty() {
        out.info(
            "this machine has no container bridge, so --expose binds only loopback; if containers \
             cannot connect, add --sasl to bind all interfaces",
        );
    }

    let Some(ip) = options.exposed_ip().filter(|ip| !ip.is_loopback()) else { return };
    if options.sasl.is_none() && options.expose_on.is_some() {
        let address = if ip.is_unspecified() { "this machine".to_owned() } else { ip.to_string() };
        out.warn(format!(
            "anyone who can reach {address} can use the cluster; require authentication with \
             --sasl"
        ));
    } else if options.sasl.is_some() && !options.tls {
        for service in options.services.keys().filter(|service| service.is_exposed()) {
            out.warn(format!(
                "the {} is exposed over plain HTTP, so clients send it their passwords \
                 unencrypted; add --tls",
                service.noun()
            ));
        }
    }
}
