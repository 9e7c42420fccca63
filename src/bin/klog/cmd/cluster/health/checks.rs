//! Judges an observation. A check is healthy only if nothing that it covers is unknown.

use klog::types::TopicPartition;
use serde::Serialize;

use super::observe::{BrokerState, Controller, Observation, Registrations, Visibility};
use crate::output::report::{Row, count_of};

/// The most partitions or topics that a check names.
const NAMED_MAX: usize = 5;

/// The cluster has the greatest status of its checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Healthy,
    Unknown,
    Unhealthy,
}

#[derive(Serialize)]
pub struct Check {
    check: &'static str,
    pub status: Status,
    detail: String,
}

impl Row for &Check {
    const HEADERS: &'static [&'static str] = &["check", "status", "detail"];

    fn cells(&self) -> Vec<String> {
        let status = match self.status {
            Status::Healthy => "healthy",
            Status::Unknown => "unknown",
            Status::Unhealthy => "unhealthy",
        };
        vec![self.check.to_owned(), status.to_owned(), self.detail.clone()]
    }
}

pub fn all(observed: &Observation) -> Vec<Check> {
    let checks = [
        ("controller", controller(observed)),
        ("brokers", brokers(observed)),
        ("topics", topics(observed)),
        ("leaders", partitions(observed, &observed.offline, "offline")),
        ("replicas", partitions(observed, &observed.under_replicated, "under-replicated")),
    ];
    checks.into_iter().map(|(check, (status, detail))| Check { check, status, detail }).collect()
}

fn controller(observed: &Observation) -> (Status, String) {
    match &observed.controller {
        Controller::Active => (Status::Healthy, "active".to_owned()),
        Controller::Absent => {
            (Status::Unhealthy, "none responds, so the metadata may be outdated".to_owned())
        }
        Controller::Unknown(error) => (Status::Unknown, error.clone()),
    }
}

fn brokers(observed: &Observation) -> (Status, String) {
    let mut problems = Vec::new();
    for broker in &observed.brokers {
        let state = match broker.state {
            BrokerState::Up => continue,
            BrokerState::Unreachable => "unreachable",
            BrokerState::Missing => "missing",
        };
        let reason = broker.reason.as_deref().unwrap_or_default();
        problems.push(format!("broker {} is {state}: {reason}", broker.id));
    }

    let all_count = observed.brokers.len();
    let up = format!("{} of {all_count} up", all_count - problems.len());
    match &observed.registrations {
        _ if !problems.is_empty() => (Status::Unhealthy, format!("{up}; {}", problems.join("; "))),
        Registrations::Failed(error) => {
            (Status::Unknown, format!("{up}, but fenced brokers cannot be listed: {error}"))
        }
        Registrations::Listed => (Status::Healthy, up),
        // Only its replicas reveal a stopped broker.
        Registrations::Unsupported if matches!(observed.visibility, Visibility::All) => (
            Status::Healthy,
            format!("{up}; a stopped broker without replicas would not be listed"),
        ),
        Registrations::Unsupported => {
            (Status::Unknown, format!("{up}, but other topics may have replicas on other brokers"))
        }
    }
}

fn topics(observed: &Observation) -> (Status, String) {
    let checked = format!("{} checked", count_of(observed.topics_count as u64, "topic"));
    let unknown = match &observed.visibility {
        Visibility::All => return (Status::Healthy, checked),
        Visibility::Hidden(count) => format!("this user may not describe {count} more"),
        Visibility::Unverified => {
            "to rule out others, this user must be allowed to describe the cluster and all topics"
                .to_owned()
        }
        Visibility::Undescribed(topics) => format!("cannot describe {}", name_some(topics)),
        Visibility::Failed(error) => format!("cannot rule out others: {error}"),
    };
    (Status::Unknown, format!("{checked}; {unknown}"))
}

fn partitions(observed: &Observation, affected: &[TopicPartition], what: &str) -> (Status, String) {
    let all = count_of(observed.partitions_count as u64, "partition");
    let counted = format!("{} of {all} {what}", affected.len());
    let is_current = matches!(observed.controller, Controller::Active)
        && observed.brokers.iter().all(|broker| broker.state != BrokerState::Unreachable);
    if !affected.is_empty() {
        // Otherwise the many partitions of __consumer_offsets would hide the user's own.
        let (internal, own): (Vec<_>, Vec<_>) =
            affected.iter().partition(|tp| tp.topic.is_internal());
        (Status::Unhealthy, format!("{counted}: {}", name_some(&[own, internal].concat())))
    } else if !matches!(observed.visibility, Visibility::All) {
        (Status::Unknown, format!("{counted} in the checked topics"))
    } else if !is_current {
        (Status::Unknown, format!("{counted} in metadata that may be outdated"))
    } else {
        (Status::Healthy, counted)
    }
}

fn name_some(items: &[impl ToString]) -> String {
    let named: Vec<String> = items.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match items.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
