//! Judges an observation. A check is healthy only if nothing that it covers is unknown.

use klog::client::ErrorCode;
use klog::internal::tools::admin::health::{Controller, Registrations, is_full};
use klog::types::TopicPartition;
use serde::Serialize;

use super::observe::{Observation, Visibility};
use super::transactions::Transactions;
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
        ("disks", disks(observed)),
        ("transactions", transactions(observed)),
    ];
    checks.into_iter().map(|(check, (status, detail))| Check { check, status, detail }).collect()
}

fn controller(observed: &Observation) -> (Status, String) {
    match &observed.controller {
        Controller::Active(_) => (Status::Healthy, "active".to_owned()),
        Controller::Absent => {
            (Status::Unhealthy, "none responds, so the metadata may be outdated".to_owned())
        }
        Controller::Unknown(error) => (Status::Unknown, error.clone()),
    }
}

fn brokers(observed: &Observation) -> (Status, String) {
    let mut problems = Vec::new();
    for (id, broker) in &observed.brokers.all {
        if let Some(problem) = broker.problem() {
            problems.push(format!("broker {id} is {problem}"));
        }
    }

    let all_count = observed.brokers.all.len();
    let up = format!("{} of {all_count} up", all_count - problems.len());
    match &observed.brokers.registrations {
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
    let is_current =
        matches!(observed.controller, Controller::Active(_)) && !observed.brokers.has_unreachable();
    if !affected.is_empty() {
        (Status::Unhealthy, format!("{counted}: {}", name_partitions(affected)))
    } else if !matches!(observed.visibility, Visibility::All) {
        (Status::Unknown, format!("{counted} in the checked topics"))
    } else if !is_current {
        (Status::Unknown, format!("{counted} in metadata that may be outdated"))
    } else {
        (Status::Healthy, counted)
    }
}

fn disks(observed: &Observation) -> (Status, String) {
    let (dirs, errors) = match &observed.log_dirs {
        Ok(described) => described,
        Err(error) => return (Status::Unknown, error.to_string()),
    };
    let full = dirs.iter().filter(|dir| is_full(dir));
    let mut problems: Vec<String> =
        full.map(|dir| format!("{} on broker {} is full", dir.path, dir.broker)).collect();
    let mut unknown = Vec::new();
    for (id, error) in errors {
        if error.code() == Some(ErrorCode::KafkaStorageError) {
            problems.push(format!("a log directory of broker {id} has failed or is not writable"));
        } else if !error.is_unsupported() {
            unknown.push(format!("broker {id}: {error}"));
        }
    }

    let measured_count = dirs.iter().filter(|dir| dir.usable_bytes.is_some()).count();
    if !problems.is_empty() {
        (Status::Unhealthy, problems.join("; "))
    } else if !unknown.is_empty() {
        (Status::Unknown, unknown.join("; "))
    } else if dirs.is_empty() && errors.is_empty() {
        // Every broker has a log directory, and lists none if the user lacks this right.
        (Status::Unknown, "this user may not describe the cluster".to_owned())
    } else if measured_count == 0 {
        (Status::Healthy, "the brokers do not report their free space".to_owned())
    } else {
        (Status::Healthy, format!("0 of {measured_count} full"))
    }
}

fn transactions(observed: &Observation) -> (Status, String) {
    let hanging = match &observed.transactions {
        Transactions::Hanging(hanging) => hanging,
        Transactions::Unsupported => {
            return (Status::Healthy, "the brokers cannot list hanging ones".to_owned());
        }
        Transactions::Unknown(reason) => return (Status::Unknown, reason.clone()),
    };
    let has_seen_all = matches!(observed.visibility, Visibility::All)
        && observed.offline.is_empty()
        && !observed.brokers.has_unreachable();
    if !hanging.is_empty() {
        let named: Vec<String> =
            hanging.iter().map(|(tp, offset)| format!("{tp} at offset {offset}")).collect();
        let fix = "klog txn abort -t TOPIC -p PARTITION -o OFFSET";
        (Status::Unhealthy, format!("{} hanging: {}; run '{fix}'", named.len(), name_some(&named)))
    } else if has_seen_all {
        (Status::Healthy, "0 hanging".to_owned())
    } else {
        (Status::Unknown, "0 hanging in the checked partitions".to_owned())
    }
}

pub fn name_partitions(tps: &[TopicPartition]) -> String {
    // Otherwise the many partitions of __consumer_offsets would hide the user's own.
    let (internal, own): (Vec<_>, Vec<_>) = tps.iter().partition(|tp| tp.topic.is_internal());
    name_some(&[own, internal].concat())
}

pub fn name_some(items: &[impl ToString]) -> String {
    let named: Vec<String> = items.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match items.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
