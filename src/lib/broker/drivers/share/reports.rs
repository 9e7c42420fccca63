//! A coordinator's reports of stored state to partition leaders. They compute lag and resume dead
//! letters while no member is fetching.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::broker::coordinator::share::{PartitionId, deliverable, is_archiving, lag};
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::protocol::api::k30004_share_state::{ShareStateRequest, StateReport};
use crate::protocol::share_records::StateValue;
use crate::types::{BrokerId, PartitionIndex};

use super::ShareService;
use super::remote::OPERATIONS_PER_REQUEST_MAX;
use super::scan::LedPartition;

/// How often a coordinator looks for dead letters that a new leader has not loaded.
const RESUME_INTERVAL: Duration = Duration::from_secs(2);

impl ShareService {
    /// Returns the lag of those share-partitions that have a start offset and whose leaders
    /// respond. It excludes the offsets without a record before the first record to deliver, so it
    /// is 0 if only transaction markers remain.
    pub async fn lags(
        self: &Arc<Self>,
        group: &str,
        states: &BTreeMap<PartitionId, StateValue>,
    ) -> BTreeMap<PartitionId, i64> {
        let mut lags = BTreeMap::new();
        let mut reports = Vec::new();
        let partitions = states.keys().copied().collect();
        for (id, end_offset) in self.end_offsets(partitions).await {
            let Some(stored) = states.get(&id) else { continue };
            let Some(lag) = lag(&stored.state, end_offset) else { continue };
            lags.insert(id, lag);
            if lag > 0 {
                reports.push(report(group, id, stored, end_offset));
            }
        }
        for (id, empty_count) in self.send_reports(reports).await {
            lags.entry(id).and_modify(|lag| *lag = lag.saturating_sub(empty_count).max(0));
        }
        lags
    }

    /// Reports the states that have waiting dead letters, for as long as the node runs.
    pub async fn resume_dead_letters(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RESUME_INTERVAL).await;
            let mut reports = Vec::new();
            self.groups.read_loaded_share_groups(&mut |groups| {
                for (name, group) in groups.iter() {
                    let waiting =
                        group.partitions.iter().filter(|(_, stored)| is_archiving(&stored.state));
                    reports.extend(waiting.map(|(id, stored)| report(name, *id, stored, 0)));
                }
            });
            self.send_reports(reports).await;
        }
    }

    /// Serves reports at the leader, and returns the number of empty offsets for each.
    pub(super) async fn handle_reports(self: &Arc<Self>, reports: Vec<StateReport>) -> Vec<i64> {
        if reports.is_empty() {
            return Vec::new();
        }

        let mut scans = Vec::with_capacity(reports.len());
        for report in &reports {
            let Some(source) = self.source_of(report) else {
                scans.push(None);
                continue;
            };
            if is_archiving(&report.state) {
                // Loading the share-partition resumes its dead letters.
                self.leader(&report.group_id.as_str().into(), &source.partition, source.epoch);
            }
            let is_read_committed = self.groups.share_config(&report.group_id).is_read_committed;
            let ranges = deliverable(&report.state, report.end_offset);
            scans.push(Some((source, ranges, is_read_committed)));
        }

        let count = move || {
            let mut counts = vec![0; scans.len()];
            for (count, scan) in counts.iter_mut().zip(&scans) {
                if let Some((source, ranges, is_read_committed)) = scan {
                    *count = source.count_empty(ranges, *is_read_committed);
                }
            }
            counts
        };
        spawn_blocking_isolated("a lag lookup", count).await.unwrap_or_default()
    }

    /// Returns the partition of a report, if this node leads it.
    fn source_of(&self, report: &StateReport) -> Option<LedPartition> {
        let table = self.groups.runtime.partitions.table();
        let partition = table.topic_by_id(report.topic_id)?.partition(report.partition)?.clone();
        let epoch = partition.offsets(None).ok()?.leader_epoch;
        Some(LedPartition { partition, epoch })
    }

    /// Returns the counts of the leaders that respond.
    async fn send_reports(self: &Arc<Self>, reports: Vec<StateReport>) -> Vec<(PartitionId, i64)> {
        let image = self.groups.runtime.metadata.image();
        let mut requests = Vec::<(BrokerId, Vec<StateReport>)>::new();
        for report in reports {
            let leader = || {
                image
                    .topic_by_id(report.topic_id)?
                    .partition(PartitionIndex::new(report.partition)?)?
                    .leader
            };
            let Some(leader) = leader() else { continue };
            match requests
                .iter_mut()
                .find(|(to, reports)| *to == leader && reports.len() < OPERATIONS_PER_REQUEST_MAX)
            {
                Some((_, reports)) => reports.push(report),
                None => requests.push((leader, vec![report])),
            }
        }
        let calls: Vec<_> = requests
            .into_iter()
            .map(|(leader, reports)| self.send_reports_to(leader, reports))
            .collect();
        join_all(calls).await.concat()
    }

    async fn send_reports_to(
        self: &Arc<Self>,
        leader: BrokerId,
        reports: Vec<StateReport>,
    ) -> Vec<(PartitionId, i64)> {
        let ids: Vec<PartitionId> =
            reports.iter().map(|report| (report.topic_id, report.partition)).collect();
        let counts = if leader == self.groups.runtime.metadata.node_id() {
            self.handle_reports(reports).await
        } else {
            let request = ShareStateRequest { operations: Vec::new(), reports };
            let response = self.call(leader, 0, &request).await;
            response.unwrap_or_default().empty_counts
        };
        ids.into_iter().zip(counts).collect()
    }
}

fn report(
    group: &str,
    (topic_id, partition): PartitionId,
    stored: &StateValue,
    end_offset: i64,
) -> StateReport {
    StateReport {
        group_id: group.to_owned(),
        topic_id,
        partition,
        state: stored.state.clone(),
        end_offset,
    }
}
