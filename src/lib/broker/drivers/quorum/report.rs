//! Sends and handles BrokerReport: a broker's replica limit and static cordon, the leader epochs
//! that its logs have from discarded metadata, and the trims that a replica has missed.

use std::sync::LazyLock;
use std::time::Duration;

use crate::broker::controller::{Annotation, Command, Reply, Trim};
use crate::broker::error::ControlError;
use crate::broker::storage::capacity::replica_capacity;
use crate::broker::to_wire;
use crate::host;
use crate::protocol::api::k30006_broker_report::{
    BrokerReportRequest, BrokerReportResponse, LogEpoch, TrimmedLog,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, backoff};

use super::ControllerClient;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The number of partition replicas that fit in this node's memory.
pub(super) fn replica_limit() -> usize {
    static LIMIT: LazyLock<usize> = LazyLock::new(replica_capacity);
    if host::is_simulated() { 100_000 } else { *LIMIT }
}

impl ControllerClient {
    /// Retries until the controller has the report. Returns at once if there is nothing new.
    pub(super) async fn report(&self, logs: Vec<LogEpoch>) {
        let me = self.metadata.node_id();
        let request = BrokerReportRequest { logs, ..self.report_request() };
        while !request.logs.is_empty()
            || self.replica_limit_of(me) != Some(replica_limit())
            || self.has_static_cordon(me) != request.is_cordoned
        {
            let response = self.send_report(&request).await;
            if response.is_some_and(|response| response.error_code == 0) {
                return;
            }
            tokio::time::sleep(backoff::TRANSIENT_FAILURE).await;
        }
    }

    /// Stores trims in the metadata, and retries until the controller responds. Returns `false` if
    /// one of the partitions has a new leader epoch.
    pub(crate) async fn report_trims(&self, trims: Vec<TrimmedLog>) -> bool {
        let request = BrokerReportRequest { trims, ..self.report_request() };
        loop {
            let response = self.send_report(&request).await;
            match response.map(|response| ErrorCode::from(response.error_code)) {
                Some(ErrorCode::None) => return true,
                Some(ErrorCode::FencedLeaderEpoch) => return false,
                Some(_) | None => tokio::time::sleep(backoff::TRANSIENT_FAILURE).await,
            }
        }
    }

    fn report_request(&self) -> BrokerReportRequest {
        BrokerReportRequest {
            replica_limit: i64::try_from(replica_limit()).unwrap_or(i64::MAX),
            is_cordoned: self.metadata.has_static_cordon(),
            ..BrokerReportRequest::default()
        }
    }

    /// Returns `None` if no controller responds.
    async fn send_report(&self, request: &BrokerReportRequest) -> Option<BrokerReportResponse> {
        let controller = self.controller_id()?;
        if controller == self.metadata.node_id() {
            return Some(self.handle_report(controller, request).await);
        }
        let call = self.peers.call_dedicated(controller, 0, request);
        tokio::time::timeout(TIMEOUT, call).await.ok()?.ok()
    }

    /// Reports the replica limit and the cordon whenever the metadata lacks them.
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
            Ok(code) => code.code(),
            Err(error) => to_wire::control(&error).code(),
        };
        BrokerReportResponse { error_code }
    }

    async fn commit_report(
        &self,
        broker: BrokerId,
        request: &BrokerReportRequest,
    ) -> Result<ErrorCode, ControlError> {
        if self.has_static_cordon(broker) != request.is_cordoned {
            let cordon = Annotation::StaticCordon(broker, request.is_cordoned);
            self.decide_locally(Command::Annotate(cordon)).await?;
        }

        if let Ok(limit) = usize::try_from(request.replica_limit)
            && self.replica_limit_of(broker) != Some(limit)
        {
            let limit = Annotation::ReplicaLimit(broker, limit);
            self.decide_locally(Command::Annotate(limit)).await?;
        }

        if !request.logs.is_empty() {
            let parse = |log: &LogEpoch| {
                let index = PartitionIndex::new(log.partition)?;
                Some((log.topic_id, index, LeaderEpoch::new(log.leader_epoch)?))
            };
            let logs = request.logs.iter().filter_map(parse).collect();
            self.decide_locally(Command::RecoverLogs(broker, logs)).await?;
        }

        if !request.trims.is_empty() {
            let parse = |log: &TrimmedLog| {
                let leader_epoch = LeaderEpoch::new(log.leader_epoch)?;
                let trim = Trim { leader_epoch, start: Offset::new(log.start_offset)? };
                Some((log.topic_id, PartitionIndex::new(log.partition)?, trim))
            };
            let trims = Command::RecordTrims(request.trims.iter().filter_map(parse).collect());
            let done = self.decide_locally(trims).await?;
            if let Reply::Broker(Err(rejection)) = done.reply {
                return Ok(to_wire::controller_rejection(&rejection));
            }
        }
        Ok(ErrorCode::None)
    }

    fn has_static_cordon(&self, broker: BrokerId) -> bool {
        self.metadata.image().annotations().static_cordons.get(&broker) == Some(&true)
    }

    fn replica_limit_of(&self, broker: BrokerId) -> Option<usize> {
        self.metadata.image().annotations().replica_limits.get(&broker).copied()
    }
}
