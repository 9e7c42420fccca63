//! Recurring events that explain errors seen by clients, and the rate limit on logging them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{Discriminant, discriminant};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use tracing::Level;

use crate::broker::controller::{Broker, ClusterImage, Record};
use crate::broker::coordinator::group::Expulsion;
use crate::host::{HashMap, Instant};
use crate::types::limits::{INCIDENTS_LOG_PERIOD, INCIDENTS_LOGGED_MAX};
use crate::types::{BrokerId, GroupId, Offset, TopicPartition, TransactionalId, visible};

/// An event that clients may have noticed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Incident {
    #[error(
        "this node is isolated: no contact with a controller for broker.session.timeout.ms; \
         rejecting clients because other replicas may have become leaders"
    )]
    Isolated,
    #[error("this node is no longer isolated and is serving all its partitions")]
    IsolationEnded,
    #[error(
        "no controller for broker.session.timeout.ms: leader elections and topic creation need a \
         majority of the voters"
    )]
    NoController,
    #[error("this node replaced node {before} as the controller in term {term}")]
    ControllerFailover { before: BrokerId, term: u64 },
    #[error(
        "fenced broker {id}: {}",
        if *is_dead { "process exited" } else { "no heartbeat for broker.session.timeout.ms" }
    )]
    Fenced { id: BrokerId, is_dead: bool },
    #[error(
        "removed broker {id} from the ISR of {first}{}: it lagged for replica.lag.time.max.ms, is \
         damaged, lost power or lost its connection to the leader",
        and_others(*others_count)
    )]
    ReplicaLagging { id: BrokerId, first: TopicPartition, others_count: usize },
    #[error(
        "unclean leader election for {first}{}: committed records may be lost",
        and_others(*others_count)
    )]
    UncleanElection { first: TopicPartition, others_count: usize },
    #[error(
        "no leader for {first}{}: {} run 'klog cluster elect --unclean', which can lose records",
        and_others(*others_count), no_leader_reason(awaited)
    )]
    NoLeader { first: TopicPartition, others_count: usize, awaited: Vec<BrokerId> },
    #[error("{tp}: kept a copy of the records from offset {from}, which the leader lacks, in {}: \
         remove it if you do not need it",
        copy.display())]
    TruncatedRecordsKept { tp: TopicPartition, from: Offset, copy: PathBuf },
    #[error(
        "{tp}: cannot keep a copy of the records from offset {from}, which the leader lacks: {why}"
    )]
    TruncatedRecordsNotKept { tp: TopicPartition, from: Offset, why: String },
    #[error(
        "{tp}: truncated the log to offset {} (was {}) to match the leader",
        cut.start, cut.end
    )]
    Truncated { tp: TopicPartition, cut: Range<Offset> },
    #[error("{tp}: truncated the log to offset {} (was {}) to match the leader; offsets below \
         {committed} were committed", cut.start, cut.end)]
    CommittedTruncated { tp: TopicPartition, cut: Range<Offset>, committed: Offset },
    #[error("removed member {member:.255} from group '{group:.255}': {}", removal_reason(*why))]
    MemberRemoved { group: GroupId, member: String, why: Expulsion },
    #[error(
        "{tp}: share group '{group:.255}' holds its failed records until it can write them to \
         '{topic}': {why}"
    )]
    DeadLettersBlocked { group: GroupId, tp: TopicPartition, topic: String, why: String },
    #[error(
        "aborted the transaction of '{id:.255}': it was open for longer than \
         transaction.timeout.ms ({timeout_ms})"
    )]
    TransactionTimedOut { id: TransactionalId, timeout_ms: i32 },
    #[error(
        "replacing the connection to node {peer} for {purpose}: no response in time; check that \
         node and any proxy on the way"
    )]
    ConnectionStalled { peer: BrokerId, purpose: &'static str },
    #[error(
        "rejected a late {api} request from node {peer}, which has replaced the connection that \
         carried it"
    )]
    LateRequest { peer: BrokerId, api: &'static str },
    /// Omits the user name, because it may be a password that was typed into the wrong field.
    #[error(
        "authentication from {} failed: wrong user name or password",
        host.trim_start_matches('/')
    )]
    WrongPassword { host: Arc<str> },
    #[error("authentication from {} failed: {why}", host.trim_start_matches('/'))]
    AuthenticationFailed { host: Arc<str>, why: String },
}

impl Incident {
    /// The level and the `event` field of its log line.
    pub(super) fn kind(&self) -> (Level, &'static str) {
        match self {
            Incident::Isolated => (Level::WARN, "isolated"),
            Incident::IsolationEnded => (Level::INFO, "isolation_ended"),
            Incident::NoController => (Level::WARN, "no_controller"),
            Incident::ControllerFailover { .. } => (Level::INFO, "controller_failover"),
            Incident::Fenced { .. } => (Level::WARN, "broker_fenced"),
            Incident::ReplicaLagging { .. } => (Level::WARN, "replica_lagging"),
            Incident::UncleanElection { .. } => (Level::WARN, "unclean_election"),
            Incident::NoLeader { .. } => (Level::WARN, "partition_offline"),
            Incident::TruncatedRecordsKept { .. } => (Level::WARN, "truncated_records_kept"),
            Incident::TruncatedRecordsNotKept { .. } => (Level::WARN, "truncated_records_not_kept"),
            Incident::Truncated { .. } => (Level::INFO, "log_truncated"),
            Incident::CommittedTruncated { .. } => (Level::WARN, "committed_records_truncated"),
            Incident::MemberRemoved { .. } => (Level::WARN, "member_removed"),
            Incident::DeadLettersBlocked { .. } => (Level::WARN, "dead_letters_blocked"),
            Incident::TransactionTimedOut { .. } => (Level::WARN, "transaction_timeout"),
            Incident::ConnectionStalled { .. } => (Level::WARN, "connection_stalled"),
            Incident::LateRequest { .. } => (Level::INFO, "late_request"),
            Incident::WrongPassword { .. } => (Level::WARN, "authentication_failed"),
            Incident::AuthenticationFailed { .. } => (Level::WARN, "authentication_failed"),
        }
    }
}

fn and_others(count: usize) -> String {
    match count {
        0 => String::new(),
        1 => " and 1 other partition".to_owned(),
        _ => format!(" and {count} other partitions"),
    }
}

fn no_leader_reason(awaited: &[BrokerId]) -> String {
    let ids: Vec<String> = awaited.iter().map(BrokerId::to_string).collect();
    match &ids[..] {
        [] => "every replica may have lost committed records; to elect the most complete one,"
            .to_owned(),
        [id] => format!(
            "broker {id} is offline and may have committed records that the live replicas lack; \
             start it, or"
        ),
        _ => format!(
            "brokers {} are offline and may have committed records that the live replicas lack; \
             start one, or",
            ids.join(", ")
        ),
    }
}

fn removal_reason(why: Expulsion) -> &'static str {
    match why {
        Expulsion::Silent => "session timed out (expected for a static member that was closed)",
        Expulsion::Late => "it did not complete a rebalance within max.poll.interval.ms",
    }
}

/// Finds the fencings, unclean elections and ISR removals in `records`, which turned the image
/// `before` into `now`.
pub(crate) fn find_in_records(
    before: &ClusterImage,
    now: &ClusterImage,
    records: &[Record],
    is_dead: impl Fn(BrokerId) -> bool,
) -> Vec<Incident> {
    let is_active = |image: &ClusterImage, id| image.broker(id).is_some_and(Broker::is_active);
    // Registering again also fences a broker, and removes it from ISRs after a power loss. That is
    // routine, for example after a restart of the whole cluster.
    let has_registered = |id| {
        before.broker(id).map(|broker| broker.epoch) != now.broker(id).map(|broker| broker.epoch)
    };
    // Several records may change one partition.
    let mut states = BTreeMap::new();
    let mut fenced = BTreeSet::new();
    let mut unclean = BTreeSet::new();
    let mut lagging = BTreeMap::<_, BTreeSet<_>>::new();
    for record in records {
        match record {
            Record::Broker(broker) if broker.fenced && is_active(before, broker.id) => {
                fenced.insert(broker.id);
            }
            Record::Partition { topic, index, partition } => {
                let Some(topic) = before.topic_by_id(*topic) else { continue };
                let changed = states.insert((topic.id, *index), partition);
                let Some(old) = changed.or(topic.partition(*index)) else { continue };
                let tp = || TopicPartition { topic: topic.name.clone(), partition: *index };
                let is_recovery = old.last_known_leader().is_some_and(|id| is_active(now, id));
                // A partition is still marked as recovering if its leader changes soon afterwards.
                let was_eligible = |id| old.isr.contains(&id) || old.elr.contains(&id);
                if partition.recovering
                    && !is_recovery
                    && partition.leader.is_some_and(|id| !was_eligible(id))
                {
                    unclean.insert(tp());
                }
                let left = old
                    .isr
                    .iter()
                    .filter(|id| !partition.isr.contains(id) && partition.replicas.contains(id));
                for id in left.filter(|id| is_active(now, **id) && !has_registered(**id)) {
                    lagging.entry(*id).or_default().insert(tp());
                }
            }
            _ => (),
        }
    }

    fenced.retain(|id| !has_registered(*id));
    let mut incidents =
        Vec::from_iter(fenced.into_iter().map(|id| Incident::Fenced { id, is_dead: is_dead(id) }));
    if let Some(first) = unclean.pop_first() {
        incidents.push(Incident::UncleanElection { first, others_count: unclean.len() });
    }

    for (id, mut partitions) in lagging {
        if let Some(first) = partitions.pop_first() {
            incidents.push(Incident::ReplicaLagging { id, first, others_count: partitions.len() });
        }
    }
    incidents
}

/// Counts the incidents of each kind in a fixed window.
#[derive(Debug, Default)]
pub(crate) struct RateLimiter(HashMap<Discriminant<Incident>, (Instant, usize)>);

impl RateLimiter {
    /// Returns the log message, or `None` if this kind has reached its limit.
    pub(crate) fn message(&mut self, now: Instant, incident: &Incident) -> Option<String> {
        let (since, count) = self.0.entry(discriminant(incident)).or_insert((now, 0));
        if now.saturating_duration_since(*since) >= INCIDENTS_LOG_PERIOD {
            *since = now;
            *count = 0;
        }
        *count = count.saturating_add(1);
        let last = if INCIDENTS_LOGGED_MAX.checked_sub(*count)? == 0 {
            "; suppressing similar messages for up to a minute"
        } else {
            ""
        };
        Some(visible(&format!("{incident}{last}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_applies_to_each_kind_separately() {
        let mut limiter = RateLimiter::default();
        let began = Instant::now();
        let logged: Vec<String> =
            (0..1_000).filter_map(|_| limiter.message(began, &Incident::IsolationEnded)).collect();
        assert_eq!(
            (logged.len(), logged.iter().position(|line| line.ends_with("for up to a minute"))),
            (INCIDENTS_LOGGED_MAX, Some(logged.len() - 1))
        );
        assert!(limiter.message(began, &Incident::Isolated).is_some());
        assert!(limiter.message(began + INCIDENTS_LOG_PERIOD, &Incident::IsolationEnded).is_some());
    }
}
