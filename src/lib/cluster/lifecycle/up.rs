//! Implements `klog cluster up`: merges a [`Plan`] with the existing cluster, if any, and starts
//! the nodes that are down.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::provision::Provisioner;
use super::start::{self, PreviousState, StartGuard};
use crate::cluster::definition::description::{DescribedNode, PortChoice, numbered};
use crate::cluster::store::data_dir;
use crate::cluster::store::home::{ClusterLock, Home};
use crate::cluster::store::recovery::{self, log_path};
use crate::cluster::system::process::{Process, command_line};
use crate::cluster::{
    Cluster, ClusterError, ClusterState, Environment, NodeState, Readiness, State, Topic, error,
    settle,
};
use crate::types::{BrokerId, Voting};

/// The maximum number of voters in a new cluster. The first nodes are the voters, and their number
/// is odd.
const VOTERS_MAX: usize = 5;
/// The default number of nodes in a new cluster.
pub const NODES_DEFAULT: usize = 3;

/// The cluster that [`Plan::up`] should create or start.
///
/// [`TemporaryCluster::plan`](crate::cluster::TemporaryCluster::plan) returns one with defaults.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The cluster's directory, which is created if necessary.
    pub home: Home,
    /// The path of the `klog` binary that the nodes run.
    pub program: PathBuf,
    /// The nodes. `None` keeps the existing nodes, or creates [`NODES_DEFAULT`] of them.
    pub nodes: Option<Vec<DescribedNode>>,
    /// The client ports. `None` keeps the existing ports, or uses `port_default`.
    pub port: Option<PortChoice>,
    /// The client ports of a new cluster if `port` is `None`.
    pub port_default: PortChoice,
    /// The parent of the data directories. `None` keeps the existing one, or uses `home`.
    pub data: Option<PathBuf>,
    /// Broker configs for all nodes, added to the saved ones.
    pub settings: BTreeMap<String, String>,
    /// Whether to discard all saved broker configs first, as for a definition file that lists them
    /// all.
    pub replaces_configs: bool,
    /// Saved broker configs to remove from all nodes.
    pub unset: Vec<String>,
    /// Topics to create if they do not exist. They are not saved, so a later start does not
    /// recreate a deleted topic.
    pub topics: Vec<Topic>,
    /// The process whose exit removes the cluster. See
    /// [`TemporaryCluster`](crate::cluster::TemporaryCluster).
    pub owner: Option<Process>,
}

/// The result of [`Plan::up`].
#[derive(Debug)]
pub struct Up {
    /// The locked cluster. All of its nodes are running or paused.
    pub cluster: Cluster,
    /// Whether nodes had to be started.
    pub outcome: StartOutcome,
    /// Nodes that were already running and need a restart to apply changed configs.
    pub outdated: Vec<BrokerId>,
}

/// Whether [`Plan::up`] started nodes or found them all running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartOutcome {
    /// Nodes were started.
    Started {
        /// The started nodes.
        ids: Vec<BrokerId>,
        /// How far they were verified. Other nodes may be paused or isolated.
        readiness: Readiness,
    },
    /// All nodes were already running or paused.
    Already {
        /// Whether the state file was missing and has been reconstructed.
        found: bool,
        /// The paused nodes.
        paused: Vec<BrokerId>,
    },
}

impl Plan {
    /// Creates the cluster if necessary, starts the nodes that are down, and waits until they
    /// acknowledge records.
    ///
    /// Paused nodes and network faults can limit what is verified; see [`Readiness`].
    ///
    /// # Errors
    ///
    /// Fails if the plan conflicts with the existing cluster, a port or data directory is in use,
    /// or a node does not become ready.
    ///
    /// # Cancel safety
    ///
    /// If the start fails or is dropped, the new processes are killed and the previous state is
    /// restored.
    pub async fn up(&self) -> Result<Up, ClusterError> {
        self.up_with(&Environment::default()).await
    }

    /// Brings the cluster up with changed options, then creates the users, ACLs, schemas and
    /// records of `environment`.
    pub async fn up_with(&self, environment: &Environment) -> Result<Up, ClusterError> {
        let lock = self.lock_home().await?;
        // Arm the guard before anything can fail, so that a new directory is removed again. Check
        // the contents, not who created it: another command may have locked it first and started
        // the cluster.
        let undo = if self.home.is_unused()? {
            Some(StartGuard::new(&self.home, PreviousState::Nothing))
        } else {
            None
        };

        let mut before = self.home.read()?;
        if let Some(state) = &mut before {
            recovery::adopt(&self.home, state);
            settle(&self.home, state).await?;
        }
        let recovered = if before.is_none() { recovery::from_running(&self.home) } else { None };
        let mut state = match before.clone().or_else(|| recovered.clone()) {
            Some(state) => self.update_state(state)?,
            None => self.new_state()?,
        };
        self.check_replicas(&state)?;
        state.change_options(&environment.changes)?;
        environment.check(&state)?;

        let voters_are_known = are_voters_known(before.as_ref(), &state);
        let outdated = ids_where(&state, |node| is_outdated(&state, node));
        let mut cluster = Cluster { home: self.home.clone(), state, lock };
        if recovered.is_some() {
            // The lost file was the only record of the network faults, so clear them on the nodes.
            cluster.tell_faults().await?;
        }

        let was_recovered = recovered.is_some();
        let before = before.or(recovered);
        let mut undo = undo.unwrap_or_else(|| {
            let previous = match &before {
                Some(state) => PreviousState::Saved(Box::new(state.clone())),
                None => PreviousState::NoState,
            };
            StartGuard::new(&self.home, previous)
        });
        let outcome = Box::pin(self.start_missing(&mut cluster, was_recovered, &mut undo)).await?;

        let services =
            Box::pin(cluster.reconcile_services(before.as_ref(), &self.program, &mut undo));
        let services = services.await;
        // On a full disk, only the nodes matter. A failure here would stop them again.
        if !matches!(outcome, StartOutcome::Started { readiness: Readiness::DiskFull, .. }) {
            services?;
            Box::pin(self.provision(&cluster, environment, before.as_ref(), &mut undo)).await?;
        }
        undo.disarm();

        if let Some(dir) = cluster.state.data_root() {
            self.home.save_data_root(dir)?;
        }
        if !voters_are_known {
            cluster.sync_voters().await?;
        }
        Ok(Up { cluster, outcome, outdated })
    }

    /// Gives a running cluster the users, schemas, records, faults and traffic of `environment`.
    async fn provision(
        &self,
        cluster: &Cluster,
        environment: &Environment,
        before: Option<&ClusterState>,
        undo: &mut StartGuard,
    ) -> Result<(), ClusterError> {
        let provisioner = Provisioner { cluster, environment, program: &self.program };
        if self.replaces_configs {
            Box::pin(provisioner.replace_previous()).await?;
        } else {
            Box::pin(provisioner.run()).await?;
        }
        Box::pin(cluster.declare_request_faults(environment)).await?;
        if self.replaces_configs || !environment.traffic.is_empty() {
            Box::pin(cluster.replace_traffic(environment, &self.program, undo)).await?;
        } else {
            // A producer reads the credentials and the registry's URL only at its start.
            if before.is_some_and(|before| before.options != cluster.state.options) {
                self.home.stop_traffic();
            }
            Box::pin(cluster.resume_traffic(&self.program)).await?;
        }
        self.home.save_definition(self, environment)
    }

    /// Creates the cluster's directory if necessary, and locks it.
    async fn lock_home(&self) -> Result<ClusterLock, ClusterError> {
        loop {
            self.home.create()?;
            match self.home.lock().await {
                // The previous lock holder failed and removed the directory.
                Err(ClusterError::Unknown { .. }) => (),
                lock => return lock,
            }
        }
    }

    /// Starts the nodes that are down, creates the plan's topics and saves the state.
    async fn start_missing(
        &self,
        cluster: &mut Cluster,
        was_recovered: bool,
        undo: &mut StartGuard,
    ) -> Result<StartOutcome, ClusterError> {
        let missing = ids_where(&cluster.state, |node| !node.state().is_alive());
        if missing.is_empty() {
            let paused = ids_where(&cluster.state, |node| node.state() == State::Paused);
            start::create_topics(&cluster.home, &cluster.state, &self.topics).await?;
            self.home.write(&cluster.state)?;
            return Ok(StartOutcome::Already { found: was_recovered, paused });
        }

        if cluster.state.live_ids().is_empty() {
            // The faults ended with the processes. If they stayed in the state, a later restart
            // would reapply them.
            cluster.heal_network(&[])?;
        }
        let readiness =
            cluster.start_and_verify(&missing, &self.program, &self.topics, undo).await?;
        if self.owner.is_some() {
            start::reject_full_disk(readiness)?;
        }
        Ok(StartOutcome::Started { ids: missing, readiness })
    }

    /// Returns whether the nodes would start on existing records with default configs, because the
    /// cluster has lost its state file and neither a running node nor the plan has configs.
    pub fn reverts_to_default_configs(&self) -> bool {
        let has_lost_state =
            self.home.exists() && self.home.read().is_ok_and(|state| state.is_none());
        if !has_lost_state || self.replaces_configs || !self.settings.is_empty() {
            return false;
        }
        let dir = self.data.clone().unwrap_or_else(|| recovery::data_root(&self.home));
        let has_records = |id: &BrokerId| data_dir::has_records(&dir.join(format!("node-{id}")));
        recovery::node_ids_in(&dir).iter().any(has_records)
            && recovery::from_running(&self.home).is_none()
    }

    /// Rejects a replication factor above the node count. The nodes return the same error while
    /// some are still registering, so the probe would retry it until the timeout.
    fn check_replicas(&self, state: &ClusterState) -> Result<(), ClusterError> {
        let node_count = state.nodes.len();
        let mut requested = self
            .topics
            .iter()
            .filter_map(|topic| Some((&topic.name, usize::try_from(topic.replicas?).ok()?)));
        match requested.find(|(_, replicas)| *replicas > node_count) {
            Some((name, replicas)) => Err(ClusterError::NoTopics {
                reason: format!(
                    "replication factor {replicas} of topic '{name}' exceeds the number of nodes: \
                     use at most {node_count}, or add nodes"
                ),
            }),
            None => Ok(()),
        }
    }

    /// Builds the state of a new cluster, or of one that has only its data left.
    fn new_state(&self) -> Result<ClusterState, ClusterError> {
        let recorded = recovery::data_root(&self.home);
        let dir = self.data.clone().unwrap_or_else(|| recorded.clone());
        // The path must not depend on the working directory of a later command.
        let dir =
            std::path::absolute(&dir).map_err(|source| ClusterError::Io { path: dir, source })?;
        let existing_ids = recovery::node_ids_in(&dir);
        if dir != recorded && !recovery::node_ids_in(&recorded).is_empty() {
            return Err(self.data_elsewhere(&recorded, &dir));
        }
        if let Some(name) = recovery::owner_of(&dir, &self.home) {
            return Err(ClusterError::DataOfOther { dir, name });
        }

        let described = match self.nodes.as_ref().filter(|nodes| !nodes.is_empty()) {
            Some(nodes) => nodes.clone(),
            None if existing_ids.is_empty() => numbered(NODES_DEFAULT),
            None => existing_ids
                .iter()
                .map(|id| DescribedNode { id: *id, port: None, settings: BTreeMap::new() })
                .collect(),
        };
        let ids: Vec<BrokerId> = described.iter().map(|node| node.id).collect();
        if !existing_ids.is_empty() && existing_ids != ids {
            let has =
                format!("the data of {} in {}", error::format_nodes(&existing_ids), dir.display());
            return Err(ClusterError::Different {
                name: self.home.name(),
                has,
                requested: error::format_nodes(&ids),
            });
        }

        // An even number of voters tolerates no more failures than one fewer, so the last node
        // becomes an observer.
        let voters = described.len().min(VOTERS_MAX);
        let voters = if voters % 2 == 0 { voters - 1 } else { voters };
        // An existing metadata log determines the voters. Any node could be one, so list them all
        // as peers.
        let has_quorum =
            existing_ids.iter().any(|id| data_dir::has_quorum(&dir.join(format!("node-{id}"))));
        let node = |(index, described): (usize, &DescribedNode)| {
            let id = described.id;
            let mut node =
                NodeState::new(id, dir.join(format!("node-{id}")), log_path(&self.home, id));
            node.voter = has_quorum || index < voters;
            node.settings = described.settings.clone();
            node
        };

        let mut state =
            ClusterState::new(self.home.name(), described.iter().enumerate().map(node).collect());
        state.owner = self.owner.clone();
        state.options = self.home.options()?;
        self.set_ports(&mut state)?;
        self.apply_configs(&mut state);
        Ok(state)
    }

    fn data_elsewhere(&self, has: &Path, requested: &Path) -> ClusterError {
        let data_in = |dir: &Path| format!("its data in {}", dir.display());
        ClusterError::Different {
            name: self.home.name(),
            has: data_in(has),
            requested: data_in(requested),
        }
    }

    /// Applies the plan to an existing cluster. Its node ids and data location cannot change.
    fn update_state(&self, mut state: ClusterState) -> Result<ClusterState, ClusterError> {
        if let Some(nodes) = &self.nodes {
            let requested: Vec<BrokerId> = nodes.iter().map(|node| node.id).collect();
            if requested != state.ids() {
                let has = error::format_nodes(&state.ids());
                let requested = error::format_nodes(&requested);
                return Err(ClusterError::Different { name: state.name, has, requested });
            }
        }
        if let Some(data) = &self.data {
            let requested = std::path::absolute(data)
                .map_err(|source| ClusterError::Io { path: data.clone(), source })?;
            if let Some(has) = state.data_root().filter(|has| *has != requested) {
                return Err(self.data_elsewhere(has, &requested));
            }
        }
        self.set_ports(&mut state)?;
        self.apply_configs(&mut state);
        Ok(state)
    }

    /// Applies the requested ports, or the default for a new cluster. Ports cannot change while any
    /// node is alive, because clients know them.
    fn set_ports(&self, state: &mut ClusterState) -> Result<(), ClusterError> {
        let is_running = !state.live_ids().is_empty();
        let is_unplaced = state.is_unplaced();
        let name = state.name.clone();
        let described = self.nodes.as_deref().unwrap_or_default();
        let choice = self.port.or(is_unplaced.then_some(self.port_default));
        for (index, node) in state.nodes.iter_mut().enumerate() {
            let own = described
                .iter()
                .find(|described| described.id == node.id())
                .and_then(|described| described.port);
            let invalid =
                |reason| ClusterError::Description { path: PathBuf::from("--port"), reason };
            let requested = match (own, choice) {
                (Some(own), _) => own.of(0).map_err(invalid)?,
                // In a running cluster, check only the first node. Others may have been added later
                // on automatic ports.
                (None, Some(choice)) if !is_running || index == 0 => {
                    choice.of(index).map_err(invalid)?
                }
                (None, _) => continue,
            };

            match requested {
                Some(requested) if is_running && requested != node.port => {
                    return Err(ClusterError::PortKept {
                        name,
                        id: node.id(),
                        has: node.port,
                        requested,
                    });
                }
                _ if is_running => (),
                requested => {
                    node.port = requested.unwrap_or(0);
                    node.port_fixed = requested.is_some();
                }
            }
        }
        Ok(())
    }

    /// Applies the plan's broker configs, which take effect at each node's next start.
    pub fn apply_configs(&self, state: &mut ClusterState) {
        let is_kept = |key: &String| !self.replaces_configs && !self.unset.contains(key);
        state.settings.retain(|key, _| is_kept(key));
        for node in &mut state.nodes {
            node.settings.retain(|key, _| is_kept(key));
        }

        state.settings.extend(self.settings.clone());
        for described in self.nodes.iter().flatten() {
            if let Ok(node) = state.node_mut(described.id) {
                node.settings.extend(described.settings.clone());
            }
        }
    }
}

/// Whether `state` lists the actual voters. The saved ones cannot be trusted if the state was lost
/// or predates a promotion. The metadata log then has the actual ones.
fn are_voters_known(saved: Option<&ClusterState>, state: &ClusterState) -> bool {
    let is_settled = |saved: &ClusterState| {
        let voters_count = saved.nodes.iter().filter(|node| node.voter).count();
        let voting = Voting { voters_count, followers_count: saved.nodes.len() - voters_count };
        !saved.is_unplaced() && !voting.lacks_voter()
    };
    saved.is_some_and(is_settled)
        || !state.nodes.iter().any(|node| data_dir::has_quorum(&node.data))
}

fn ids_where(state: &ClusterState, predicate: impl Fn(&NodeState) -> bool) -> Vec<BrokerId> {
    state.nodes.iter().filter(|node| predicate(node)).map(NodeState::id).collect()
}

/// Whether a live node's configs differ from those that a restart would give it.
fn is_outdated(state: &ClusterState, node: &NodeState) -> bool {
    node.alive().is_some_and(|process| {
        recovery::settings_in(&command_line(process.pid)) != state.settings_of(node)
    })
}
