//! Elects leaders from outside the ISR and the eligible leader replicas (ELR), by the replicas'
//! reports about their logs.
//!
//! The metadata does not say how long a log is, so no other command does that. A partition goes
//! offline first, which also stops its logs from changing. The controller's node then surveys the
//! active replicas, and submits an [`UncleanElection`] with their reports.
//!
//! | The last known leader | Election | Candidates |
//! |---|---|---|
//! | Is active, and has lost at most its unsynced records | Automatic: a *recovery* | That replica, and those whose logs continue its log |
//! | Otherwise | By request, or by `unclean.leader.election.enable` | All active replicas |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::change::Elector;
use super::command::{BrokerRef, Election};
use super::contacts::{Contacts, Liveness};
use super::decide::{Decision, DecisionContext};
use super::elect;
use super::image::{ClusterImage, Partition};
use super::record::Record;
use super::reply::Reply;

/// A command that elects leaders from outside the ISR and the eligible leader replicas (ELR).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    pub trigger: Trigger,
    pub surveys: Vec<Survey>,
}

/// What causes an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// An ElectLeaders request for these topic names and partition indexes, or for all partitions.
    Request(Option<Vec<(String, i32)>>),
    /// A recovery, or `unclean.leader.election.enable`.
    Automatic,
}

/// A partition that has no leader although it has active replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfflinePartition {
    pub topic: TopicId,
    pub index: PartitionIndex,
    leader_epoch: LeaderEpoch,
    /// The active replicas.
    pub candidates: Vec<BrokerRef>,
}

/// The reports of a partition's candidates. They are valid only while the partition stays as it
/// was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    pub partition: OfflinePartition,
    pub reports: LogReports,
}

/// A candidate has no entry if it runs but has not reported.
pub type LogReports = BTreeMap<BrokerId, LogReport>;

/// The state of a candidate's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogReport {
    /// The broker is unreachable, or could not open the log.
    Unavailable,
    Open {
        /// The leader epoch of the last record, if there is one.
        last_epoch: Option<LeaderEpoch>,
        /// The newest leader epochs with their start offsets, oldest first. klog 0.1.3 reports none.
        epochs: Vec<(LeaderEpoch, Offset)>,
        end: Offset,
        /// Whether some records are known to be corrupt or missing.
        is_damaged: bool,
    },
}

impl UncleanElection {
    /// Only a request that was carried out gets [`Reply::Elected`]. Nothing happens if a partition
    /// that it selects has no valid survey, and the caller must survey again.
    pub(super) fn decide(&self, image: &ClusterImage, cx: &DecisionContext<'_>) -> Decision {
        let surveys: BTreeMap<_, _> =
            self.surveys.iter().map(|survey| (survey.partition.key(), survey)).collect();
        let reports_of = |offline: &OfflinePartition| {
            surveys
                .get(&offline.key())
                .filter(|survey| survey.partition == *offline)
                .map(|survey| &survey.reports)
        };
        let selected = self.trigger.select(image);
        let reports: BTreeMap<_, _> = selected
            .iter()
            .filter_map(|offline| Some((offline.key(), reports_of(offline)?)))
            .collect();

        let mut records = Vec::new();
        let reply = match &self.trigger {
            Trigger::Request(named) if reports.len() == selected.len() => {
                let named = named.as_deref();
                let results =
                    elect::leaders(image, Election::Unclean, named, &reports, cx, &mut records);
                Reply::Elected(results)
            }
            Trigger::Request(_) => Reply::Broker(Ok(())),
            Trigger::Automatic => {
                elect_automatically(image, &reports, cx, &mut records);
                Reply::Broker(Ok(()))
            }
        };
        Decision { records, reply }
    }

    /// Returns the records of the automatic elections, judging the replicas by the
    /// metadata alone.
    pub(super) fn without_reports(image: &ClusterImage, cx: &DecisionContext<'_>) -> Vec<Record> {
        let offline = Trigger::Automatic.select(image);
        let surveys = offline
            .into_iter()
            .map(|partition| Survey { partition, reports: LogReports::new() })
            .collect();
        UncleanElection { trigger: Trigger::Automatic, surveys }.decide(image, cx).records
    }
}

fn elect_automatically(
    image: &ClusterImage,
    reports: &elect::ReportsByPartition<'_>,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) {
    let elector = Elector::new(image, cx);
    let named = reports.iter().filter_map(|((id, index), reports)| {
        let topic = image.topic_by_id(*id)?;
        let is_recovery = recovery_base(topic.partition(*index)?, reports)
            .is_some_and(|base| elector.is_active(base));
        let is_allowed = is_recovery || elector.config_of(topic).is_unclean();
        is_allowed.then(|| (topic.name.to_string(), index.get()))
    });
    elect::leaders(
        image,
        Election::Unclean,
        Some(&named.collect::<Vec<_>>()),
        reports,
        cx,
        records,
    );
}

impl Trigger {
    /// Returns the offline partitions to which the trigger may apply. The topics' configs are not
    /// checked.
    pub(crate) fn select(&self, image: &ClusterImage) -> Vec<OfflinePartition> {
        let named: Option<BTreeSet<(&str, i32)>> = match self {
            Trigger::Request(Some(named)) => {
                Some(named.iter().map(|(topic, index)| (topic.as_str(), *index)).collect())
            }
            Trigger::Request(None) | Trigger::Automatic => None,
        };

        let mut selected = Vec::new();
        for (topic, index, partition) in image.unsettled_partitions() {
            let key = (topic.name.as_str(), index.get());
            let is_selected = || named.as_ref().is_none_or(|named| named.contains(&key));
            if partition.leader.is_some() || !is_selected() {
                continue;
            }

            let active = partition
                .replicas
                .iter()
                .filter_map(|id| image.broker(*id))
                .filter(|broker| broker.is_active());
            let candidates: Vec<BrokerRef> =
                active.map(|broker| BrokerRef { broker: broker.id, epoch: broker.epoch }).collect();
            if !candidates.is_empty() {
                selected.push(OfflinePartition {
                    topic: topic.id,
                    index,
                    leader_epoch: partition.leader_epoch,
                    candidates,
                });
            }
        }
        selected
    }
}

impl OfflinePartition {
    pub(crate) fn key(&self) -> (TopicId, PartitionIndex) {
        (self.topic, self.index)
    }

    /// Returns the replicas that would be elected without an unclean election if they were active.
    pub(crate) fn awaited_leaders(&self, image: &ClusterImage) -> Vec<BrokerId> {
        let Some(partition) = self.state(image) else { return Vec::new() };
        let eligible = [&partition.isr[..], &partition.elr[..]].concat();
        if eligible.is_empty() { Vec::from_iter(partition.last_known_leader()) } else { eligible }
    }

    /// Whether the last known leader is a candidate, so that the election needs nobody's consent.
    pub(crate) fn is_recoverable(&self, image: &ClusterImage) -> bool {
        let last = self.state(image).and_then(Partition::last_known_leader);
        self.candidates.iter().any(|candidate| Some(candidate.broker) == last)
    }

    /// Whether every registered replica is a candidate.
    pub(crate) fn has_all_replicas(&self, image: &ClusterImage) -> bool {
        let replicas = self.state(image).into_iter().flat_map(|state| &state.replicas);
        replicas.filter(|id| image.broker(**id).is_some()).count() == self.candidates.len()
    }

    fn state<'a>(&self, image: &'a ClusterImage) -> Option<&'a Partition> {
        image.topic_by_id(self.topic)?.partition(self.index)
    }
}

impl Survey {
    /// Whether waiting is unlikely to change the result: no replica may be starting, and the
    /// candidates can be compared.
    pub(crate) fn is_complete(&self, image: &ClusterImage, contacts: &Contacts) -> bool {
        let Some(state) = self.partition.state(image) else { return false };
        let brokers = || state.replicas.iter().filter_map(|id| image.broker(*id));
        let needs_reports = self.partition.candidates.len() > 1;
        let is_starting = brokers().any(|broker| contacts.may_be_starting(broker));
        let is_silent = brokers()
            .any(|broker| broker.is_active() && contacts.liveness(broker) != Liveness::Serving);
        let lacks_report = self
            .partition
            .candidates
            .iter()
            .any(|candidate| !self.reports.contains_key(&candidate.broker));
        !(is_starting || is_silent || (needs_reports && lacks_report))
    }

    /// Returns the registered replicas whose logs could not be compared.
    pub(crate) fn missing_replicas(&self, image: &ClusterImage) -> Vec<BrokerId> {
        let Some(state) = self.partition.state(image) else { return Vec::new() };
        let is_missing =
            |id: &BrokerId| image.broker(*id).is_some() && !is_open(&self.reports, *id);
        state.replicas.iter().copied().filter(is_missing).collect()
    }

    /// Whether a recovery can elect a leader with these reports.
    pub(crate) fn allows_recovery(&self, image: &ClusterImage) -> bool {
        self.partition
            .state(image)
            .is_some_and(|state| recovery_base(state, &self.reports).is_some())
    }
}

/// Returns the last known leader, unless its log is unavailable.
fn recovery_base(partition: &Partition, reports: &LogReports) -> Option<BrokerId> {
    partition.last_known_leader().filter(|id| reports.get(id) != Some(&LogReport::Unavailable))
}

fn is_open(reports: &LogReports, id: BrokerId) -> bool {
    matches!(reports.get(&id), Some(LogReport::Open { .. }))
}

/// Whether a replica may have committed records that the elected leader lacks. Only a recovery that
/// has compared all logs rules that out.
pub(super) fn may_discard_records(partition: &Partition, reports: &LogReports) -> bool {
    partition.last_known_leader().is_none()
        || !partition.replicas.iter().all(|id| is_open(reports, *id))
}

/// Returns the candidate with the most complete intact log. `candidates` is ordered by what the
/// metadata suggests, best first.
///
/// That order breaks ties. It also decides between a candidate that has not reported and those that
/// have reported records.
pub(super) fn choose_leader(
    partition: &Partition,
    candidates: &[BrokerId],
    reports: &LogReports,
) -> Option<BrokerId> {
    let rank_of =
        |id: &BrokerId| reports.get(id).map(|report| Rank::of(report, partition.bare.contains(id)));
    if let Some(base) = recovery_base(partition, reports).filter(|id| candidates.contains(id)) {
        let continues_base = |id: &BrokerId| {
            let logs = reports.get(id).zip(reports.get(&base));
            !partition.bare.contains(id) && logs.is_some_and(|(log, base)| log.continues(base))
        };
        let others = candidates.iter().copied().filter(continues_base);
        return std::iter::once(base).chain(others).min_by_key(|id| Reverse(rank_of(id)));
    }

    let likeliest = candidates.iter().find(|id| rank_of(id).is_none_or(|rank| rank.has_records));
    if let Some(unreported) = likeliest.filter(|id| !reports.contains_key(id)) {
        return Some(*unreported);
    }
    candidates.iter().min_by_key(|id| Reverse(rank_of(id))).copied()
}

impl LogReport {
    /// Whether this log has every record of `base` that it has not deleted.
    ///
    /// A newer last epoch does not prove that. A leader that wrote records and failed at once has
    /// one, and its successor may then have committed older records at the same offsets.
    fn continues(&self, base: &LogReport) -> bool {
        let LogReport::Open { epochs, end, .. } = self else { return false };
        let LogReport::Open { last_epoch: base_epoch, end: base_end, .. } = base else {
            return false;
        };
        let at_base_end = epochs.iter().rfind(|(_, start)| start < base_end);
        let differs = at_base_end.zip(*base_epoch).is_some_and(|((own, _), base)| *own != base);
        end >= base_end && !differs
    }
}

/// The order of reported logs. The fields are compared from the top, and the greatest log leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_open: bool,
    has_records: bool,
    /// The epochs of a log that was written under discarded metadata say nothing about this
    /// history.
    is_from_this_history: bool,
    is_intact: bool,
    last_epoch: Option<LeaderEpoch>,
    end: Offset,
}

impl Rank {
    fn of(report: &LogReport, is_bare: bool) -> Rank {
        match *report {
            LogReport::Unavailable => Rank::default(),
            LogReport::Open { last_epoch, end, is_damaged, .. } => Rank {
                is_open: true,
                has_records: last_epoch.is_some(),
                is_from_this_history: !is_bare,
                is_intact: !is_damaged,
                last_epoch,
                end,
            },
        }
    }
}
