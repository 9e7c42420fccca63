//! Adds, lists and removes request faults. Their files are the only state; see `broker/fault/README.md`.

use std::io;
use std::time::Duration;

use crate::broker::fault::store::{self, StoredFault};
use crate::broker::fault::{FaultSpec, LAUNCHER_CLIENT_ID};
use crate::broker::peer::PeerError;
use crate::client::ClientConfig;
use crate::cluster::monitor::probe;
use crate::cluster::store::home::{LockScope, io_error_at};
use crate::cluster::{Cluster, ClusterError, ClusterState, Environment, Home, NodeState, State};
use crate::protocol::api::k30007_load_faults::LoadFaultsRequest;
use crate::types::BrokerId;

/// How long a running node may take to respond.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the request faults with their hit counts, oldest first. Takes no lock.
pub fn request_faults(home: &Home) -> Result<Vec<StoredFault>, ClusterError> {
    let mut faults = Vec::new();
    for id in store::ids(home.dir()).map_err(io_error_at(home.dir()))? {
        match StoredFault::read(home.dir(), id) {
            Ok(fault) => faults.push(fault),
            // Another command has just removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => (),
            Err(error) => {
                return Err(failed(
                    format!("cannot read fault {id}"),
                    format!("{error}; run 'klog cluster fault remove {id}'"),
                ));
            }
        }
    }
    Ok(faults)
}

/// Adds a request fault, and returns when it is active on every running node. If a node fails to
/// load it, it is removed again.
pub async fn add_request_fault(home: &Home, spec: &FaultSpec) -> Result<StoredFault, ClusterError> {
    let _lock = home.lock_scope(LockScope::Faults).await?;
    let state = Cluster::peek(home)?;
    add(home, &state, spec, false).await
}

/// Removes the request faults with these ids, or all of them if `ids` is empty. Returns the removed
/// ids. An unknown id removes nothing.
pub async fn remove_request_faults(home: &Home, ids: &[u64]) -> Result<Vec<u64>, ClusterError> {
    let _lock = home.lock_scope(LockScope::Faults).await?;
    let state = Cluster::peek(home)?;
    let existing = store::ids(home.dir()).map_err(io_error_at(home.dir()))?;
    if let Some(id) = ids.iter().find(|id| !existing.contains(id)) {
        return Err(failed(
            format!("cannot remove fault {id}"),
            "it does not exist; see 'klog cluster fault list'".to_owned(),
        ));
    }

    let removed = remove(home, &|id| ids.is_empty() || ids.contains(&id))?;
    // The faults have ended with their files. This only releases delayed requests, so a failure
    // does not matter.
    load_on_nodes(home, &state, None).await.unwrap_or_default();
    Ok(removed)
}

impl Cluster {
    /// Removes all request faults.
    pub(in crate::cluster) fn clear_request_faults(&self) -> Result<(), ClusterError> {
        remove(&self.home, &|_| true).map(drop)
    }

    /// Replaces the faults of an earlier `cluster.yaml` with those of this one. Without a file,
    /// nothing changes.
    pub(in crate::cluster) async fn declare_request_faults(
        &self,
        environment: &Environment,
    ) -> Result<(), ClusterError> {
        if environment.path.as_os_str().is_empty() {
            return Ok(());
        }
        remove(&self.home, &|id| {
            StoredFault::read(self.home.dir(), id).is_ok_and(|fault| fault.is_declared)
        })?;
        for spec in &environment.faults {
            add(&self.home, &self.state, spec, true).await?;
        }
        Ok(())
    }
}

impl ClusterState {
    /// Like [`ClusterState::client_config`], for the launcher's own requests, which match no
    /// request fault.
    #[doc(hidden)]
    pub fn launcher_config(&self, brokers: &str) -> ClientConfig {
        let mut config = self.client_config(brokers);
        config.client_id = LAUNCHER_CLIENT_ID.to_owned();
        config
    }

    /// The same as flags, for the klog processes that the launcher starts.
    pub(in crate::cluster) fn launcher_flags(&self) -> [String; 4] {
        [
            "-b".to_owned(),
            self.brokers(),
            "-X".to_owned(),
            format!("client.id={LAUNCHER_CLIENT_ID}"),
        ]
    }

    /// Fails if `spec` selects a node that does not exist.
    pub(super) fn check_selected_node(&self, spec: &FaultSpec) -> Result<(), ClusterError> {
        let id = spec.node.and_then(|id| BrokerId::new(i32::try_from(id).unwrap_or(i32::MAX)));
        if let Some(id) = id {
            self.node(id)?;
        }
        Ok(())
    }
}

async fn add(
    home: &Home,
    state: &ClusterState,
    spec: &FaultSpec,
    is_declared: bool,
) -> Result<StoredFault, ClusterError> {
    let dir = home.dir();
    spec.parse().map_err(|reason| state.invalid(&reason))?;
    state.check_selected_node(spec)?;

    let id = store::add(dir, spec, is_declared).map_err(io_error_at(dir))?;
    let stored = StoredFault::read(dir, id).map_err(io_error_at(dir));
    let loaded = load_on_nodes(home, state, Some(id)).await;
    let added = loaded.and(stored);
    if added.is_err() {
        let _ = store::remove(dir, id);
    }
    added
}

fn remove(home: &Home, is_selected: &dyn Fn(u64) -> bool) -> Result<Vec<u64>, ClusterError> {
    let dir = home.dir();
    let mut ids = store::ids(dir).map_err(io_error_at(dir))?;
    ids.retain(|id| is_selected(*id));
    for id in &ids {
        store::remove(dir, *id).map_err(io_error_at(dir))?;
    }
    Ok(ids)
}

/// Makes every running node read the faults. Returns the first failure, which includes a node that
/// has not found the fault `expected`.
async fn load_on_nodes(
    home: &Home,
    state: &ClusterState,
    expected: Option<u64>,
) -> Result<(), ClusterError> {
    let secret = home.secret()?;
    let mut outcome = Ok(());
    let is_running = |node: &&NodeState| node.state() == State::Running;
    for node in state.nodes.iter().filter(is_running) {
        let load = async {
            let connection = probe::connect_internal(
                &node.internal_address(),
                node.id(),
                &secret,
                REQUEST_TIMEOUT,
            )
            .await?;
            connection.call(0, &LoadFaultsRequest {}).await
        };

        let context = format!("cannot add the fault to node {}", node.id());
        let loaded = tokio::time::timeout(REQUEST_TIMEOUT, load).await;
        let error = match loaded.unwrap_or(Err(PeerError::TimedOut)) {
            Ok(response) if expected.is_none_or(|id| response.ids.contains(&id.cast_signed())) => {
                continue;
            }
            Ok(_) => failed(
                context,
                format!("it cannot read the fault; run 'klog cluster restart {}'", node.id()),
            ),
            // It has just died, and reads the faults at its next start.
            Err(_) if !is_running(&node) => continue,
            Err(error) => failed(context, error.to_string()),
        };
        outcome = outcome.and(Err(error));
    }
    outcome
}

pub(in crate::cluster) fn failed(context: String, reason: String) -> ClusterError {
    ClusterError::Io { path: context.into(), source: io::Error::other(reason) }
}
