//! Cordons the drained brokers (KIP-1066), so that neither a new topic nor a later balance fills
//! them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::client::{
    Admin, AlterConfig, AlterOp, ClientError, Cluster, ConfigResource, LogDirInfo, NewTopic,
};
use crate::config::cordon::KEY;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::BrokerId;

/// This topic is validated, but never created.
const PROBE_TOPIC: &str = "4f1c9e-klog-cordon-probe";
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);

/// The cordons that a cluster has, and those that a drain needs.
#[derive(Debug, Default)]
pub struct Cordons {
    /// The running brokers that are cordoned.
    pub existing: BTreeSet<BrokerId>,
    /// The drained brokers that get a cordon.
    pub planned: BTreeSet<BrokerId>,
    /// The drained brokers that cannot get one, with the reason.
    pub impossible: BTreeMap<BrokerId, String>,
}

impl Cordons {
    /// Asks the cluster which of the `drained` brokers it would cordon.
    pub(super) async fn plan(
        admin: &Admin,
        cluster: &Cluster,
        dirs: &[LogDirInfo],
        drained: &[BrokerId],
    ) -> Result<Cordons, ClientError> {
        let mut cordons = Cordons { existing: cordoned_brokers(dirs), ..Cordons::default() };
        for id in drained.iter().copied() {
            if cordons.existing.contains(&id) {
                continue;
            }
            if let Some(reason) = find_obstacle(admin, cluster, id).await? {
                cordons.impossible.insert(id, reason);
            } else {
                cordons.planned.insert(id);
            }
        }
        Ok(cordons)
    }

    /// Sets the planned cordons, and waits until the controller enforces them.
    pub(super) async fn set(&self, admin: &Admin, cluster: &Cluster) -> Result<(), ToolError> {
        for id in &self.planned {
            alter(admin, cluster, *id, false).await?;
        }
        for id in &self.planned {
            wait_until_enforced(admin, *id).await?;
        }
        Ok(())
    }
}

/// Returns the brokers whose log directories are all cordoned.
pub fn cordoned_brokers(dirs: &[LogDirInfo]) -> BTreeSet<BrokerId> {
    let brokers = dirs.chunk_by(|a, b| a.broker == b.broker);
    let cordoned = brokers.filter(|dirs| dirs.iter().all(|dir| dir.is_cordoned));
    cordoned.map(|dirs| dirs[0].broker).collect()
}

/// Returns why a broker cannot be cordoned, or `None` if it can.
async fn find_obstacle(
    admin: &Admin,
    cluster: &Cluster,
    id: BrokerId,
) -> Result<Option<String>, ClientError> {
    let is_live = cluster.brokers.contains_key(&id);
    if is_live && !admin.supports_cordons(id).await? {
        return Ok(Some(format!("it does not support {KEY}")));
    }
    match alter(admin, cluster, id, true).await {
        Ok(()) => Ok(None),
        Err(error) if error.code().is_none() && !error.is_unsupported() => Err(error),
        Err(error) if is_live => Ok(Some(error.to_string())),
        Err(_) => Ok(Some("it is down".to_owned())),
    }
}

async fn alter(
    admin: &Admin,
    cluster: &Cluster,
    id: BrokerId,
    validate_only: bool,
) -> Result<(), ClientError> {
    let changes = [AlterConfig { name: KEY.to_owned(), op: AlterOp::Set("*".to_owned()) }];
    if cluster.brokers.contains_key(&id) {
        admin.alter_configs(&ConfigResource::broker(id), &changes, validate_only).await
    } else {
        admin.alter_fenced_broker_configs(id, &changes, validate_only).await
    }
}

/// Kafka's controller learns of a cordon only from the broker's next heartbeat. A user who may not
/// create topics cannot observe that, and does not wait.
async fn wait_until_enforced(admin: &Admin, id: BrokerId) -> Result<(), ToolError> {
    let probe = [NewTopic {
        name: PROBE_TOPIC.to_owned(),
        partitions: None,
        replicas: None,
        assignment: vec![vec![id]],
        configs: BTreeMap::new(),
    }];
    let started_at = Instant::now();
    while started_at.elapsed() < PROBE_TIMEOUT {
        let results = admin.create_topics(&probe, true).await;
        let is_accepted = results.is_ok_and(|all| all.iter().all(|(_, result)| result.is_ok()));
        if !is_accepted {
            return Ok(());
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    let text = format!("broker {id} has {KEY}=*, but the controller still accepts replicas for it");
    Err(ToolError::new(ToolErrorKind::NotDone, text).hint("run the command again to drain it"))
}
