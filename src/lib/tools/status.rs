//! What a running tool has done so far, and what keeps it from doing more.
//!
//! The errors of one outage differ from retry to retry, and several tasks may notice it. So only a
//! more serious error gets another notice.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::client::{Client, ClientError, ConnectFailure};
use crate::types::{Offset, TopicPartition};

/// The counters and outages of a tool. Update the counters once per batch, not once per record.
#[derive(Debug, Default)]
pub struct Status {
    /// The records that were read from a topic or from the input.
    pub records_in: Metric,
    /// Their size.
    pub bytes_in: Metric,
    /// The records that a broker has acknowledged, that were printed, or that a command has processed.
    pub records_out: Metric,
    /// Their size.
    pub bytes_out: Metric,
    /// The records that were skipped, or were sent to a dead-letter topic or a file.
    pub bad_records: Metric,
    /// How often records, or the end of a followed file, were gone before they were read.
    pub losses: Metric,
    /// The bytes that are known to have been in those files.
    pub lost_bytes: Metric,
    /// The records that were read, and that the target has not acknowledged.
    pub pending_records: Metric,
    /// For how long the target has acknowledged none of them.
    pub pending_ms: Metric,
    /// The records that a member of a share group has acquired, and not acknowledged.
    pub held_records: Metric,
    /// The time of the last commit in milliseconds since 1970, or 0 before the first.
    pub committed_at_ms: Metric,
    /// The clusters in which a broker has answered since the start.
    pub connected_clusters: Metric,
    lag: Mutex<Option<Lag>>,
    reading: Mutex<Reading>,
    /// Why the last run of a tool that runs at intervals has failed.
    failure: Mutex<Option<String>>,
    /// The most serious error of the current outage of each [`Side`], with its notice.
    outages: Mutex<[Option<(Severity, String)>; 2]>,
}

/// What a tool has not read yet.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    /// The number of records.
    pub records: u64,
    /// The age of the oldest of them if it is known, or 0 if there is none.
    pub age_ms: Option<u64>,
}

/// How far a tool has come in the topics that it reads.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    pub client: Option<Client>,
    /// The share group whose start offsets are the positions.
    pub share_group: Option<String>,
    /// The first offset of each partition that is not processed yet.
    pub positions: BTreeMap<TopicPartition, Offset>,
    /// Whether the tool knows its partitions, and each of them has a position.
    pub is_complete: bool,
    /// Whether the tool runs at intervals. Records then wait although it has not stalled, and its
    /// lag includes those behind an open transaction.
    pub is_periodic: bool,
}

/// A counter or a gauge.
#[derive(Debug, Default)]
pub struct Metric(AtomicU64);

/// The end of a tool at which an outage occurs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The cluster that it reads.
    Source,
    /// The cluster that it writes to.
    Target,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// A broker responds with an error, or a partition has no leader.
    Failing,
    Disconnected,
    /// A broker is back, but TLS or authentication fails. Waiting will probably not help.
    Rejected,
}

impl Status {
    /// Records that progress was committed just now.
    pub fn on_commit(&self) {
        self.committed_at_ms.set(jiff::Timestamp::now().as_millisecond().unsigned_abs());
    }

    /// Records that the tool reads as a member of this share group.
    pub fn on_share_group(&self, client: &Client, group: &str) {
        let mut reading = self.reading();
        reading.client = Some(client.clone());
        reading.share_group = Some(group.to_owned());
        reading.is_complete = true;
    }

    /// Records the latest measurement of the lag, or that it is unknown.
    pub fn set_lag(&self, lag: Option<Lag>) {
        *self.lag.lock().unwrap_or_else(PoisonError::into_inner) = lag;
    }

    pub(super) fn lag(&self) -> Option<Lag> {
        *self.lag.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records why the last run has failed, or that it has succeeded.
    pub fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the notice of the outage that lasts on this side, if there is one.
    pub fn outage(&self, side: Side) -> Option<String> {
        self.outages()[side as usize].as_ref().map(|(_, notice)| notice.clone())
    }

    /// Returns the notice for `error`, unless the outage has had one that is as serious.
    pub(super) fn start_outage(&self, side: Side, error: &ClientError) -> Option<String> {
        let severity = Severity::of(error);
        let outage = &mut self.outages()[side as usize];
        if outage.as_ref().is_some_and(|(reported, _)| severity <= *reported) {
            return None;
        }
        let notice = match side {
            Side::Source => format!("cannot read: {error}"),
            Side::Target => format!("cannot write: {error}"),
        };
        *outage = Some((severity, notice.clone()));
        Some(notice)
    }

    /// Returns the notice of the recovery, if there was an outage.
    pub(super) fn end_outage(&self, side: Side) -> Option<String> {
        let (severity, _) = self.outages()[side as usize].take()?;
        let event = if severity == Severity::Failing { "recovered" } else { "reconnected" };
        Some(match side {
            Side::Source => format!("{event}: reading again"),
            Side::Target => format!("{event}: writing again"),
        })
    }

    pub(super) fn reading(&self) -> MutexGuard<'_, Reading> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn outages(&self) -> MutexGuard<'_, [Option<(Severity, String)>; 2]> {
        self.outages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Metric {
    /// Increases a counter.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Replaces the value.
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Returns the value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Severity {
    fn of(error: &ClientError) -> Severity {
        let fails_tls = |cause: Option<ConnectFailure>| {
            matches!(
                cause,
                Some(
                    ConnectFailure::Certificate(_)
                        | ConnectFailure::ClientCertificateRejected
                        | ConnectFailure::TlsAlert
                        | ConnectFailure::UnexpectedTls
                )
            )
        };
        match error {
            ClientError::NoBroker { tried } if tried.iter().any(|one| fails_tls(one.cause)) => {
                Severity::Rejected
            }
            ClientError::Connect { cause, .. } if fails_tls(*cause) => Severity::Rejected,
            ClientError::Login { .. } | ClientError::NoToken { .. } => Severity::Rejected,
            ClientError::NoBroker { .. }
            | ClientError::Connect { .. }
            | ClientError::Disconnected { .. }
            | ClientError::Timeout { .. } => Severity::Disconnected,
            _ => Severity::Failing,
        }
    }
}
