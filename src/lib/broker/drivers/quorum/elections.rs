//! Looks after the partitions that have live replicas but no leader: surveys their logs for
//! recoveries and unclean elections, and logs why the others stay offline. `broker/controller/unclean.rs` chooses the leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::broker::controller::{
    BrokerRef, ClusterImage, Command, Contact, Contacts, Liveness, LogReport, LogReports,
    OfflinePartition, Reply, Survey, Trigger, UncleanElection,
};
use crate::broker::error::ControlError;
use crate::broker::log::Log;
use crate::broker::state::metadata::MetadataSnapshot;
use crate::broker::state::peers::Peers;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::incidents::Incident;
use crate::broker::telemetry::notices::Notice;
use crate::config::TopicConfig;
use crate::host;
#[cfg(test)]
use crate::host::simulated::probes::Branch;
use crate::protocol::api::k30012_describe_logs::{
    DescribeLogsRequest, DescribeLogsResponse, EpochStart, RequestPartition, ResponseLog,
};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition, Uuid,
};

use super::ControllerClient;

/// How long an unclean election waits for replicas that are starting or have not reported.
const REPLICAS_WAIT_MAX: Duration = Duration::from_secs(5);
/// For how many broker session timeouts a recovery waits for a replica that may have a longer log.
const RECOVERY_SESSIONS_MAX: u32 = 5;
/// The most leader epochs in the report of one log.
const REPORTED_EPOCHS_MAX: usize = 8;
/// The timeout of one DescribeLogs request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long after the wait a requested election is retried, while its partitions keep changing.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest time between two surveys, or two scans of the metadata.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

type PartitionKey = (TopicId, PartitionIndex);

/// Runs unclean elections while this node is the controller, and describes this node's logs for
/// those of other controllers.
pub struct Elections {
    pub controller: ControllerClient,
    pub partitions: Partitions,
}

/// The time that a partition has spent offline with live replicas.
#[derive(Clone, Copy)]
struct Outage {
    since: Instant,
    /// Since when the last known leader has been active.
    recoverable_since: Option<Instant>,
    is_logged: bool,
}

impl Outage {
    fn is_overdue(self) -> bool {
        self.since.elapsed() >= REPLICAS_WAIT_MAX
    }
}

impl Elections {
    /// Runs recoveries and the elections that `unclean.leader.election.enable` allows, until dropped.
    pub async fn run(self) {
        let roles = &self.controller.quorum.roles;
        loop {
            let role = roles.role();
            host::select! {
                _ = roles.changed_from(role) => (),
                () = self.watch_offline_partitions(), if role.is_active_leader => return,
            }
        }
    }

    /// Returns when the metadata is no longer published.
    async fn watch_offline_partitions(&self) {
        let mut updates = self.controller.metadata.watch();
        let mut outages: BTreeMap<PartitionKey, Outage> = BTreeMap::new();
        loop {
            let snapshot = updates.borrow_and_update().clone();
            let offline = Trigger::Automatic.select(&snapshot.image);
            let now = Instant::now();
            let begun = Outage { since: now, recoverable_since: None, is_logged: false };
            let updated = |partition: &OfflinePartition| {
                let outage = *outages.get(&partition.key()).unwrap_or(&begun);
                let recoverable_since = partition
                    .is_recoverable(&snapshot.image)
                    .then(|| outage.recoverable_since.unwrap_or(now));
                (partition.key(), Outage { recoverable_since, ..outage })
            };
            outages = offline.iter().map(updated).collect();
            let enabled = self.topics_with_unclean_elections(&snapshot.image, &offline);
            let (electable, stuck): (Vec<_>, Vec<_>) = offline.into_iter().partition(|partition| {
                enabled.contains(&partition.topic) || partition.is_recoverable(&snapshot.image)
            });
            self.log_outages(&snapshot.image, &stuck, &mut outages);
            let is_settled =
                electable.is_empty() && outages.values().all(|outage| outage.is_logged);
            self.elect_when_ready(snapshot, electable, &enabled, &outages).await;
            tokio::time::sleep(POLL_INTERVAL).await;
            if is_settled && updates.changed().await.is_err() {
                return;
            }
        }
    }

    fn topics_with_unclean_elections(
        &self,
        image: &ClusterImage,
        offline: &[OfflinePartition],
    ) -> BTreeSet<TopicId> {
        let layers = self.controller.metadata.layers(image);
        let mut topics: BTreeSet<TopicId> =
            offline.iter().map(|partition| partition.topic).collect();
        topics.retain(|id| {
            image
                .topic_by_id(*id)
                .is_some_and(|topic| TopicConfig::read(&layers, &topic.settings).elects_uncleanly)
        });
        topics
    }

    /// Logs each overdue outage once, with one line for all partitions that wait for the same
    /// brokers.
    fn log_outages(
        &self,
        image: &ClusterImage,
        stuck: &[OfflinePartition],
        outages: &mut BTreeMap<PartitionKey, Outage>,
    ) {
        let mut by_awaited: BTreeMap<Vec<BrokerId>, Vec<TopicPartition>> = BTreeMap::new();
        for partition in stuck {
            let Some(outage) = outages
                .get_mut(&partition.key())
                .filter(|outage| outage.is_overdue() && !outage.is_logged)
            else {
                continue;
            };
            let Some(topic) = image.topic_by_id(partition.topic) else { continue };
            outage.is_logged = true;
            let tp = TopicPartition { topic: topic.name.clone(), partition: partition.index };
            by_awaited.entry(partition.awaited_leaders(image)).or_default().push(tp);
        }
        for (awaited, tps) in by_awaited {
            let Some((first, others)) = tps.split_first() else { continue };
            self.partitions.notices().log_incident(&Incident::NoLeader {
                first: first.clone(),
                others_count: others.len(),
                awaited,
            });
        }
    }

    /// Elects leaders for the partitions that need not wait any longer. `enabled` has the topics
    /// with `unclean.leader.election.enable`, which do not wait for a replica that is down.
    async fn elect_when_ready(
        &self,
        snapshot: MetadataSnapshot,
        mut electable: Vec<OfflinePartition>,
        enabled: &BTreeSet<TopicId>,
        outages: &BTreeMap<PartitionKey, Outage>,
    ) {
        let image = &snapshot.image;
        let session = Duration::from_millis(self.controller.metadata.config().broker_session_ms);
        let has_waited = |partition: &OfflinePartition| {
            let Some(outage) = outages.get(&partition.key()) else { return false };
            if enabled.contains(&partition.topic) {
                return outage.is_overdue();
            }
            let wait = session.saturating_mul(RECOVERY_SESSIONS_MAX);
            outage.recoverable_since.is_some_and(|since| since.elapsed() >= wait)
        };
        electable.retain(|partition| {
            enabled.contains(&partition.topic)
                || partition.has_all_replicas(image)
                || has_waited(partition)
        });
        if electable.is_empty() {
            return;
        }

        let contacts = self.contacts();
        let mut surveys = Vec::new();
        let mut skipped = BTreeSet::new();
        for survey in self.survey(&snapshot, &contacts, electable).await {
            if enabled.contains(&survey.partition.topic) {
                if survey.is_complete(image, &contacts) || has_waited(&survey.partition) {
                    surveys.push(survey);
                }
                continue;
            }
            let missing = survey.missing_replicas(image);
            if survey.allows_recovery(image)
                && (missing.is_empty() || has_waited(&survey.partition))
            {
                skipped.extend(missing);
                surveys.push(survey);
            }
        }
        if surveys.is_empty() {
            return;
        }

        // If this fails, the next scan finds the partitions again.
        let submitted = self.submit(UncleanElection { trigger: Trigger::Automatic, surveys }).await;
        if submitted.is_ok() {
            for replica in skipped {
                self.partitions.notices().log_once(&Notice::RecoveryTimeout { replica });
            }
        }
    }

    /// Runs the unclean election of an ElectLeaders request, and returns [`Reply::Elected`]. Waits
    /// for replicas for at most half of the client's `timeout`. Fails unless this node is the
    /// controller.
    pub(crate) async fn elect_uncleanly(
        &self,
        named: Option<Vec<(String, i32)>>,
        timeout: Option<Duration>,
    ) -> Result<Reply, ControlError> {
        let trigger = Trigger::Request(named);
        let waits_until = Instant::now()
            + timeout.map_or(REPLICAS_WAIT_MAX, |timeout| REPLICAS_WAIT_MAX.min(timeout / 2));
        while Instant::now() < waits_until + RETRY_TIMEOUT {
            if !self.controller.quorum.roles.role().is_active_leader {
                return Err(ControlError::NotController);
            }
            let snapshot = self.controller.metadata.watch().borrow().clone();
            let contacts = self.contacts();
            let surveys = self.survey(&snapshot, &contacts, trigger.select(&snapshot.image)).await;
            if Instant::now() >= waits_until
                || surveys.iter().all(|survey| survey.is_complete(&snapshot.image, &contacts))
            {
                let reply =
                    self.submit(UncleanElection { trigger: trigger.clone(), surveys }).await?;
                if matches!(reply, Reply::Elected(_)) {
                    return Ok(reply);
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(ControlError::TimedOut)
    }

    async fn submit(&self, election: UncleanElection) -> Result<Reply, ControlError> {
        let done = self.controller.decide_locally(Command::ElectUncleanly(election)).await?;
        Ok(done.reply)
    }

    fn contacts(&self) -> Contacts {
        contacts_of(
            self.controller.metadata.node_id(),
            self.controller.quorum.incarnation(),
            &self.controller.peers,
        )
    }

    /// Collects the candidates' reports, with one request to each broker.
    async fn survey(
        &self,
        snapshot: &MetadataSnapshot,
        contacts: &Contacts,
        offline: Vec<OfflinePartition>,
    ) -> Vec<Survey> {
        let mut by_broker: BTreeMap<(BrokerId, BrokerEpoch), Vec<PartitionKey>> = BTreeMap::new();
        for partition in &offline {
            for candidate in &partition.candidates {
                by_broker
                    .entry((candidate.broker, candidate.epoch))
                    .or_default()
                    .push(partition.key());
            }
        }

        let requests = by_broker.iter().map(|(&(broker, epoch), keys)| {
            self.reports_of(BrokerRef { broker, epoch }, keys, snapshot, contacts)
        });
        #[cfg(test)]
        Branch::LogsSurveyed.reach();
        let responses = join_all(requests).await;
        let mut reports: BTreeMap<PartitionKey, LogReports> = BTreeMap::new();
        for (((broker, _), keys), response) in by_broker.iter().zip(responses) {
            for (key, report) in keys.iter().zip(response.unwrap_or_default()) {
                reports.entry(*key).or_default().insert(*broker, report);
            }
        }

        let mut surveys = Vec::new();
        for partition in offline {
            let reports = reports.remove(&partition.key()).unwrap_or_default();
            surveys.push(Survey { partition, reports });
        }
        surveys
    }

    /// Returns a report for each of `keys`, or `None` if the broker runs but does not report.
    async fn reports_of(
        &self,
        candidate: BrokerRef,
        keys: &[PartitionKey],
        snapshot: &MetadataSnapshot,
        contacts: &Contacts,
    ) -> Option<Vec<LogReport>> {
        if contacts.liveness(snapshot.image.broker(candidate.broker)?) != Liveness::Serving {
            return Some(vec![LogReport::Unavailable; keys.len()]);
        }
        let partitions = keys
            .iter()
            .map(|(topic_id, index)| RequestPartition {
                topic_id: *topic_id,
                partition: index.get(),
            })
            .collect();
        let request =
            DescribeLogsRequest { metadata_index: snapshot.index.cast_signed(), partitions };
        let response = if candidate.broker == self.controller.metadata.node_id() {
            self.describe_logs(&request).await
        } else {
            let call = self.controller.peers.call_dedicated(candidate.broker, 0, &request);
            tokio::time::timeout(REQUEST_TIMEOUT, call).await.ok()?.ok()?
        };
        if response.broker_epoch != candidate.epoch.get() {
            return None;
        }
        Some(response.logs.iter().map(report_of).collect())
    }

    /// Handles DescribeLogs.
    pub(crate) async fn describe_logs(
        &self,
        request: &DescribeLogsRequest,
    ) -> DescribeLogsResponse {
        let index = u64::try_from(request.metadata_index).unwrap_or(0);
        let is_current =
            self.controller.metadata.wait_for(index, Instant::now() + REQUEST_TIMEOUT).await;
        if !is_current {
            return DescribeLogsResponse::default();
        }
        let Some(epoch) = self.controller.broker_epoch() else {
            return DescribeLogsResponse::default();
        };
        let table = self.partitions.table();
        let describe = |requested: &RequestPartition| {
            table.topic_by_id(requested.topic_id)?.partition(requested.partition)?.with_log(end_of)
        };
        let logs = request
            .partitions
            .iter()
            .map(|requested| describe(requested).unwrap_or_default())
            .collect();
        DescribeLogsResponse { broker_epoch: epoch.get(), logs }
    }
}

/// Returns what node `me`, whose process is `incarnation`, knows about the brokers' processes.
pub(super) fn contacts_of(me: BrokerId, incarnation: Uuid, peers: &Peers) -> Contacts {
    let connected = peers.watch_reachability().borrow().connected.clone();
    let mut contacts = BTreeMap::from([(me, Contact { incarnation, is_connected: true })]);
    for id in peers.ids() {
        if let Some(incarnation) = peers.incarnation(id) {
            contacts.insert(id, Contact { incarnation, is_connected: connected.contains(&id) });
        }
    }
    Contacts(contacts)
}

fn end_of(log: &Log) -> ResponseLog {
    let skipped_count = log.epoch_starts().count().saturating_sub(REPORTED_EPOCHS_MAX);
    let epochs = log.epoch_starts().skip(skipped_count);
    ResponseLog {
        epochs: epochs
            .map(|(epoch, start)| EpochStart { epoch: epoch.get(), start_offset: start.get() })
            .collect(),
        last_epoch: log.latest_epoch().map_or(-1, LeaderEpoch::get),
        end_offset: log.end().get(),
        is_damaged: log.repair_stage().is_some(),
    }
}

fn report_of(log: &ResponseLog) -> LogReport {
    let parse = |it: &EpochStart| LeaderEpoch::new(it.epoch).zip(Offset::new(it.start_offset));
    match Offset::new(log.end_offset) {
        Some(end) => LogReport::Open {
            last_epoch: LeaderEpoch::new(log.last_epoch),
            epochs: log.epochs.iter().filter_map(parse).collect(),
            end,
            is_damaged: log.is_damaged,
        },
        None => LogReport::Unavailable,
    }
}
