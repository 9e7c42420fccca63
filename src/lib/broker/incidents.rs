//! What has happened on a node that its clients may have felt, so that the operator can tell afterwards why they saw errors.
//! Owns the words, and how many of them there are in a minute; must never know where they are written.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::{Discriminant, discriminant};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use crate::controller::{Broker, ClusterImage, Record};
use crate::group::Expulsion;
use crate::types::limits::{INCIDENTS_TOLD_MAX, INCIDENTS_TOLD_PERIOD};
use crate::types::{BrokerId, GroupId, Offset, TopicPartition, TransactionalId, visible};

/// One thing that has happened.
#[derive(Debug, thiserror::Error)]
pub(super) enum Incident {
    #[error(
        "this node has heard of no controller for broker.session.timeout.ms, and sends clients away where another replica may lead by now"
    )]
    CutOff,
    #[error("this node serves all its partitions again")]
    Serves,
    #[error(
        "there has been no controller for broker.session.timeout.ms: until a majority of the voters runs, no leader is elected and no topic made"
    )]
    NoController,
    #[error("this node is the controller in place of node {before}, in term {term}")]
    Controls { before: BrokerId, term: u64 },
    #[error("node {id} is taken out of the cluster: {}", if *is_dead { "its process has ended" } else { "it was silent for broker.session.timeout.ms" })]
    Fenced { id: BrokerId, is_dead: bool },
    #[error("node {id} is out of sync in {first}{}: it was behind for replica.lag.time.max.ms, or its leader has lost it", and_others(*others_count))]
    Lags { id: BrokerId, first: TopicPartition, others_count: usize },
    #[error("{first}{} got a leader that was out of sync (an unclean election): committed records may be lost", and_others(*others_count))]
    Unclean { first: TopicPartition, others_count: usize },
    #[error("{tp}: this replica gives up the offsets from {} to before {}, which its leader does not have", cut.start, cut.end)]
    Cut { tp: TopicPartition, cut: Range<Offset> },
    #[error("{tp}: this replica gives up the offsets from {} to before {}, which its leader does not have; at least those before {committed} were committed", cut.start, cut.end)]
    CutCommitted { tp: TopicPartition, cut: Range<Offset>, committed: Offset },
    #[error("member {member:.255} is out of group '{group:.255}': {}", why_out(*why))]
    Expelled { group: GroupId, member: String, why: Expulsion },
    #[error("the transaction of '{id:.255}' is aborted: it was open for longer than its producer's transaction.timeout.ms, {timeout_ms}")]
    TimedOut { id: TransactionalId, timeout_ms: i32 },
    /// Without the user's name, which may be a password in the wrong place.
    #[error("a login from {} has failed: the user or the password is wrong", host.trim_start_matches('/'))]
    WrongPassword { host: Arc<str> },
    #[error("a login from {} has failed: {why}", host.trim_start_matches('/'))]
    NoLogin { host: Arc<str>, why: String },
}

fn and_others(count: usize) -> String {
    match count {
        0 => String::new(),
        1 => " and 1 other partition".to_owned(),
        _ => format!(" and {count} other partitions"),
    }
}

fn why_out(why: Expulsion) -> &'static str {
    match why {
        Expulsion::Silent => "it was silent for its session's length (as is a static member that was closed)",
        Expulsion::Late => "it did not do its part of a rebalance in time (max.poll.interval.ms)",
    }
}

/// What the controller has done to others with these records, which have made `now` of `before`.
pub(super) fn decided(before: &ClusterImage, now: &ClusterImage, records: &[Record], is_dead: impl Fn(BrokerId) -> bool) -> Vec<Incident> {
    let is_active = |image: &ClusterImage, id| image.broker(id).is_some_and(Broker::is_active);
    let (mut fenced, mut unclean, mut lagging) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for record in records {
        match record {
            Record::Broker(broker) if broker.fenced && is_active(before, broker.id) => {
                fenced.insert(broker.id);
            }
            Record::Partition { topic, index, partition } => {
                let Some(topic) = before.topic_by_id(*topic) else { continue };
                let Some(old) = topic.partition(*index) else { continue };
                let tp = || TopicPartition { topic: topic.name.clone(), partition: *index };
                if partition.recovering && partition.leader.is_some_and(|id| old.leader != Some(id) && !old.last_known_elr.contains(&id)) {
                    unclean.insert(tp());
                }
                let left = old.isr.iter().filter(|id| !partition.isr.contains(id) && partition.replicas.contains(id));
                for id in left.filter(|id| is_active(now, **id)) {
                    lagging.entry(*id).or_default().insert(tp());
                }
            }
            _ => (),
        }
    }
    // One that has registered anew is fenced for that: all nodes may have been stopped, and started again.
    fenced.retain(|id| before.broker(*id).map(|broker| broker.epoch) == now.broker(*id).map(|broker| broker.epoch));
    let mut incidents = Vec::from_iter(fenced.into_iter().map(|id| Incident::Fenced { id, is_dead: is_dead(id) }));
    incidents.extend(unclean.pop_first().map(|first| Incident::Unclean { first, others_count: unclean.len() }));
    let lags = |(id, mut all): (_, BTreeSet<_>)| Some(Incident::Lags { id, first: all.pop_first()?, others_count: all.len() });
    incidents.extend(lagging.into_iter().filter_map(lags));
    incidents
}

/// How many of each kind were told lately, and since when.
#[derive(Debug, Default)]
pub(super) struct Lately(HashMap<Discriminant<Incident>, (Instant, usize)>);

impl Lately {
    /// The words for it, unless there were enough of its kind.
    pub(super) fn words(&mut self, now: Instant, incident: &Incident) -> Option<String> {
        let (since, count) = self.0.entry(discriminant(incident)).or_insert((now, 0));
        if INCIDENTS_TOLD_PERIOD <= now.saturating_duration_since(*since) {
            (*since, *count) = (now, 0);
        }
        *count = count.saturating_add(1);
        let last = if INCIDENTS_TOLD_MAX.checked_sub(*count)? == 0 { "; more of this kind are not told for now" } else { "" };
        Some(visible(&format!("{incident}{last}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_one_kind_hides_no_other_and_fills_no_log() {
        let (mut lately, began) = (Lately::default(), Instant::now());
        let told: Vec<String> = (0..1_000).filter_map(|_| lately.words(began, &Incident::Serves)).collect();
        assert_eq!((told.len(), told.iter().position(|line| line.ends_with("for now"))), (INCIDENTS_TOLD_MAX, Some(told.len() - 1)));
        assert!(lately.words(began, &Incident::CutOff).is_some());
        assert!(lately.words(began + INCIDENTS_TOLD_PERIOD, &Incident::Serves).is_some());
    }
}
