//! Sends and handles BrokerReport: a broker's replica limit and static cordon, and the leader
//! epochs that its logs have from discarded metadata.

use std::sync::LazyLock;
use std::time::Duration;

use crate::broker::error::ControlError;
use crate::broker::storage::capacity::replica_capacity;
use crate::broker::to_wire;
use crate::controller::{Annotation, InternalCommand};
use crate::host;
use crate::types::{BrokerId, LeaderEpoch, PartitionIndex};
use crate::wire::api::k30006_broker_report::{BrokerReportRequest, BrokerReportResponse, LogEpoch};

use super::ControllerClient;

const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The number of partition replicas that fit in this node's memory.
pub(super) fn replica_limit() -> usize {
    static LIMIT: LazyLock<usize> = LazyLock::new(replica_capacity);
    if host::is_simulated() { 100_000 } else { *LIMIT }
}

impl ControllerClient {
    /// Retries until the controller has the report. Returns at once if there is nothing new, or if
    /// the controller is too old for it.
    pub(super) async fn report(&self, logs: Vec<LogEpoch>) {
        let me = self.metadata.node_id();
        let is_cordoned = self.metadata.has_static_cordon();
        let request = BrokerReportRequest {
            replica_limit: i64::try_from(replica_limit()).unwrap_or(i64::MAX),
            logs,
            is_cordoned,
        };
        while !request.logs.is_empty()
            || self.replica_limit_of(me) != Some(replica_limit())
            || self.has_static_cordon(me) != is_cordoned
        {
            let response = match self.controller_id() {
                Some(controller) if controller == me => {
                    Some(self.handle_report(me, &request).await)
                }
                // A controller that supports this API records its own limit with its first change.
                Some(controller) if self.replica_limit_of(controller).is_none() => return,
                Some(controller) => {
                    let call = self.peers.call_dedicated(controller, 0, &request);
                    tokio::time::timeout(TIMEOUT, call).await.ok().and_then(Result::ok)
                }
                None => None,
            };
            if response.is_some_and(|response| response.error_code == 0) {
                return;
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Reports the replica limit and the cordon whenever the metadata lacks them, as it does when
    /// the first upgraded node becomes the controller.
    pub(super) async fn keep_limit_reported(&self) {
        let mut updates = self.metadata.watch();
        while updates.changed().await.is_ok() {
            self.report(Vec::new()).await;
        }
    }

    /// Commits a broker's report, if this node is the controller.
    pub(crate) async fn handle_report(
        &self,
        broker: BrokerId,
        request: &BrokerReportRequest,
    ) -> BrokerReportResponse {
        let error_code = match self.commit_report(broker, request).await {
            Ok(()) => 0,
            Err(error) => to_wire::control(&error).code(),
        };
        BrokerReportResponse { error_code }
    }

    async fn commit_report(
        &self,
        broker: BrokerId,
        request: &BrokerReportRequest,
    ) -> Result<(), ControlError> {
        if self.has_static_cordon(broker) != request.is_cordoned {
            let cordon = Annotation::StaticCordon(broker, request.is_cordoned);
            self.commit_locally(InternalCommand::Annotate(cordon)).await?;
        }

        if let Ok(limit) = usize::try_from(request.replica_limit)
            && self.replica_limit_of(broker) != Some(limit)
        {
            let limit = Annotation::ReplicaLimit(broker, limit);
            self.commit_locally(InternalCommand::Annotate(limit)).await?;
        }

        if !request.logs.is_empty() {
            let parse = |log: &LogEpoch| {
                let index = PartitionIndex::new(log.partition)?;
                Some((log.topic_id, index, LeaderEpoch::new(log.leader_epoch)?))
            };
            let logs = request.logs.iter().filter_map(parse).collect();
            self.commit_locally(InternalCommand::RecoverLogs(broker, logs)).await?;
        }
        Ok(())
    }

    fn has_static_cordon(&self, broker: BrokerId) -> bool {
        self.metadata.image().annotations().static_cordons.get(&broker) == Some(&true)
    }

    fn replica_limit_of(&self, broker: BrokerId) -> Option<usize> {
        self.metadata.image().annotations().replica_limits.get(&broker).copied()
    }
}
