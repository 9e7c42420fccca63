//! Judges whether a cluster has a controller, and which of its brokers are up. The metadata cannot
//! tell: it lists a dead broker until a controller fences it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::Serialize;

use crate::client::{
    Admin, BrokerInfo, Client, ClientError, Cluster, LogDirInfo, QuorumInfo, concurrently,
};
use crate::records::text::list_of;
use crate::types::BrokerId;
use crate::types::limits::DISK_FREE_BYTES_MIN;

const NO_BROKER: &str = "no broker responds";
/// How long each step of [`diagnose`] waits.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_millis(1500);

/// A state of the cluster in which requests keep failing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// No controller responds.
    NoController {
        /// The brokers that the metadata lists or that have replicas, and that do not respond.
        down: Vec<BrokerId>,
        /// The number of all brokers.
        all_count: usize,
    },
    /// These directories of these brokers are full.
    FullDisks(Vec<(String, BrokerId)>),
}

/// Whether a controller is active.
#[derive(Debug)]
pub enum Controller {
    /// This node is the controller.
    Active(BrokerId),
    /// The brokers' metadata may then be outdated.
    Absent,
    /// The request for the quorum failed with this error.
    Unknown(String),
}

/// The brokers that the metadata lists, that have replicas or that are registered.
#[derive(Debug)]
pub struct Brokers {
    /// The state of each.
    pub all: BTreeMap<BrokerId, BrokerHealth>,
    /// Whether the fenced brokers could be listed.
    pub registrations: Registrations,
}

/// Whether the fenced brokers could be listed.
#[derive(Debug)]
pub enum Registrations {
    /// A broker has listed them.
    Listed,
    /// The brokers are too old.
    Unsupported,
    /// The request failed with this error.
    Failed(String),
}

/// The state of one broker.
#[derive(Clone, Debug, Serialize)]
pub struct BrokerHealth {
    /// The broker id.
    pub id: i32,
    /// The advertised address, if it is known.
    pub address: Option<String>,
    /// Whether it is up.
    pub state: BrokerState,
    /// Why it is not up.
    pub reason: Option<String>,
}

/// Whether a broker is up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum BrokerState {
    /// It responds.
    Up,
    /// The metadata lists it, but it does not respond.
    Unreachable,
    /// The metadata does not list it, but it has replicas or is registered.
    Missing,
}

impl Trouble {
    /// Returns whether the evidence rules out a passing state, such as a slow election.
    pub fn is_explained(&self) -> bool {
        match self {
            Trouble::NoController { down, all_count } => down.len() * 2 >= *all_count,
            Trouble::FullDisks(_) => true,
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trouble::NoController { down, all_count } if self.is_explained() => write!(
                f,
                "there is no controller, because {} of {all_count} nodes are down ({})",
                down.len(),
                list_of(down)
            ),
            Trouble::NoController { .. } => write!(f, "no controller responds"),
            Trouble::FullDisks(dirs) => {
                let named = dirs.iter().map(|(path, id)| format!("{path} on broker {id}"));
                write!(f, "the disk is full: {}", Vec::from_iter(named).join(", "))
            }
        }
    }
}

impl Controller {
    /// Judges the result of [`fetch_quorum`] and the metadata that was fetched after it.
    pub fn of(quorum: Result<Option<QuorumInfo>, ClientError>, cluster: &Cluster) -> Controller {
        match (quorum, cluster.controller) {
            // Under KRaft, the metadata names an arbitrary broker as the controller.
            (Ok(quorum), _) => {
                let leader = quorum.and_then(|quorum| quorum.leader);
                leader.map_or(Controller::Absent, Controller::Active)
            }
            (Err(_), None) => Controller::Absent,
            // With ZooKeeper, there is no quorum to describe and the metadata names the controller.
            (Err(error), Some(named)) if error.is_unsupported() => Controller::Active(named),
            (Err(error), Some(_)) => Controller::Unknown(error.to_string()),
        }
    }
}

impl Brokers {
    /// Probes the brokers of `cluster` and looks for missing ones. Each step waits up to `timeout`.
    pub fn fetch<'a>(
        client: &'a Client,
        cluster: &'a Cluster,
        timeout: Duration,
    ) -> BoxFuture<'a, Brokers> {
        Box::pin(async move {
            let all = probe_brokers(client, cluster, timeout).await;
            let registrations = Registrations::Failed(NO_BROKER.to_owned());
            let mut brokers = Brokers { all, registrations };
            let partitions = cluster.topics.values().flat_map(|topic| &topic.partitions);
            for id in partitions.flat_map(|partition| &partition.replicas) {
                let holder = || missing(*id, None, "it still has replicas");
                brokers.all.entry(*id).or_insert_with(holder);
            }
            brokers.add_fenced(&client.admin().within(timeout)).await;
            brokers
        })
    }

    /// Returns the brokers of earlier metadata, for a cluster that no longer responds.
    pub fn unreachable(known: &Cluster) -> Brokers {
        let mut all = BTreeMap::new();
        for (id, broker) in &known.brokers {
            let health = missing(*id, Some(broker.address.clone()), NO_BROKER);
            all.insert(*id, BrokerHealth { state: BrokerState::Unreachable, ..health });
        }
        Brokers { all, registrations: Registrations::Failed(NO_BROKER.to_owned()) }
    }

    /// Returns the brokers that are in this state.
    pub fn ids(&self, state: BrokerState) -> Vec<BrokerId> {
        self.all.iter().filter(|(_, broker)| broker.state == state).map(|(id, _)| *id).collect()
    }

    /// Returns whether the metadata lists a broker that does not respond. Its leaders and ISRs may
    /// then be outdated.
    pub fn has_unreachable(&self) -> bool {
        self.all.values().any(|broker| broker.state == BrokerState::Unreachable)
    }

    async fn add_fenced(&mut self, admin: &Admin) {
        // An isolated broker does not know who was fenced, and an upgrade mixes versions.
        let mut requests = Vec::new();
        for id in self.ids(BrokerState::Up) {
            requests.push(admin.fenced_brokers(id));
        }
        for listed in concurrently(requests).await {
            let fenced = match (listed, &self.registrations) {
                (Ok(Some(fenced)), _) => fenced,
                (Ok(None) | Err(_), Registrations::Listed) => continue,
                (Ok(None), _) => {
                    self.registrations = Registrations::Unsupported;
                    continue;
                }
                (Err(error), _) => {
                    self.registrations = Registrations::Failed(error.to_string());
                    continue;
                }
            };
            self.registrations = Registrations::Listed;
            for BrokerInfo { id, address, .. } in fenced {
                self.all.insert(id, missing(id, Some(address), "it is registered, but fenced"));
            }
        }
    }
}

impl BrokerHealth {
    /// Says why the broker is not up, as in "missing: it still has replicas".
    pub fn problem(&self) -> Option<String> {
        let state = match self.state {
            BrokerState::Up => return None,
            BrokerState::Unreachable => "unreachable",
            BrokerState::Missing => "missing",
        };
        Some(format!("{state}: {}", self.reason.as_deref().unwrap_or_default()))
    }
}

/// Looks for a reason why the requests of `client` fail. It uses connections of its own, because a
/// request that waits for a controller holds up those behind it.
pub fn diagnose(client: &Client) -> BoxFuture<'_, Option<Trouble>> {
    Box::pin(async move {
        let connecting = Client::connect(client.config().clone());
        let client = tokio::time::timeout(DIAGNOSIS_TIMEOUT, connecting).await.ok()?.ok()?;
        let known = client.cluster();
        let (quorum, brokers) = tokio::join!(
            fetch_quorum(&client, DIAGNOSIS_TIMEOUT),
            probe_brokers(&client, &known, DIAGNOSIS_TIMEOUT)
        );
        let down = brokers.iter().filter(|(_, broker)| broker.state != BrokerState::Up);
        let mut down = Vec::from_iter(down.map(|(id, _)| *id));
        if down.len() == brokers.len() {
            return None;
        }
        if matches!(quorum, Ok(None)) {
            // The controller has fenced those that failed while it still had a majority.
            let up = *brokers.keys().find(|id| !down.contains(id))?;
            let other = Client::connect(client.config().clone()).await.ok()?;
            let fenced = other.admin().within(DIAGNOSIS_TIMEOUT).fenced_brokers(up).await;
            let up_count = brokers.len() - down.len();
            down.extend(fenced.into_iter().flatten().flatten().map(|broker| broker.id));
            down.sort();
            down.dedup();
            return Some(Trouble::NoController { all_count: up_count + down.len(), down });
        }
        let (dirs, _) = client.admin().within(DIAGNOSIS_TIMEOUT).describe_log_dirs().await.ok()?;
        let full = Vec::from_iter(dirs.into_iter().filter(is_full).map(|it| (it.path, it.broker)));
        (!full.is_empty()).then_some(Trouble::FullDisks(full))
    })
}

/// Returns whether a log directory is full. A file system that reports no size is assumed to have
/// space, as the broker does.
pub fn is_full(dir: &LogDirInfo) -> bool {
    dir.total_bytes > Some(0)
        && dir.usable_bytes.is_some_and(|bytes| bytes.unsigned_abs() < DISK_FREE_BYTES_MIN)
}

/// Describes the quorum, or returns `None` if no controller responds in time. This also moves the
/// client away from an isolated broker, whose metadata is stale.
pub async fn fetch_quorum(
    client: &Client,
    timeout: Duration,
) -> Result<Option<QuorumInfo>, ClientError> {
    let timeout = timeout + client.latency_allowance();
    match tokio::time::timeout(timeout, client.admin().describe_quorum()).await {
        Ok(Err(ClientError::Timeout { .. })) | Err(_) => Ok(None),
        Ok(quorum) => quorum.map(Some),
    }
}

/// Sends a request to each broker that the metadata lists.
pub async fn probe_brokers(
    client: &Client,
    cluster: &Cluster,
    timeout: Duration,
) -> BTreeMap<BrokerId, BrokerHealth> {
    let timeout = timeout + client.latency_allowance();
    let admin = client.admin();
    let mut probes = Vec::new();
    for broker in cluster.brokers.values() {
        probes.push(probe(&admin, broker, timeout));
    }
    concurrently(probes).await.into_iter().collect()
}

async fn probe(admin: &Admin, broker: &BrokerInfo, timeout: Duration) -> (BrokerId, BrokerHealth) {
    let reason = match tokio::time::timeout(timeout, admin.probe(broker.id)).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) if error.is_unsupported() => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(format!("no response within {} s", timeout.as_secs())),
    };
    let state = if reason.is_some() { BrokerState::Unreachable } else { BrokerState::Up };
    let address = Some(broker.address.clone());
    (broker.id, BrokerHealth { id: broker.id.get(), address, state, reason })
}

fn missing(id: BrokerId, address: Option<String>, reason: &str) -> BrokerHealth {
    let reason = Some(reason.to_owned());
    BrokerHealth { id: id.get(), address, state: BrokerState::Missing, reason }
}
