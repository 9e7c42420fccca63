//! Notices the keys that other producers write to the target while a copy runs.
//!
//! A filtered copy deletes a key that stops matching, but only if its last record is the copy's.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::BuildHasher as _;

use crate::client::{ClientError, ErrorCode, Isolation, TopicInfo};
use crate::tools::offsets::is_unknown_topic;
use crate::tools::read::blocking::read_records;
use crate::tools::write::job::Job;
use crate::tools::{Endpoint, Reporter, Side, Silent, ToolError};
use crate::types::backoff::OUTAGE;
use crate::types::{Offset, TopicName, TopicPartition};

/// Reads the target's new records, but only when a tombstone is about to be written.
pub(super) struct Overwrites<'a> {
    to: Endpoint<'a>,
    /// Whether to outlast an outage of the target.
    follows: bool,
    reporter: &'a dyn Reporter,
    target: TopicName,
    read_to: BTreeMap<TopicPartition, Offset>,
    own_producer_ids: BTreeSet<i64>,
    /// The hashes of the keys whose last record is another producer's.
    keys: HashSet<u64>,
    /// Whether the target was read after the source's last fetch.
    is_current: bool,
}

impl<'a> Overwrites<'a> {
    /// Starts at the end of the `existing` target.
    pub fn new(
        to: Endpoint<'a>,
        (target, existing): (&TopicName, Option<&TopicInfo>),
        follows: bool,
        reporter: &'a dyn Reporter,
    ) -> Result<Overwrites<'a>, ClientError> {
        let stored = existing.map(|topic| to.stored_ranges(topic, Isolation::ReadUncommitted));
        let stored = stored.transpose()?.unwrap_or_default();
        Ok(Overwrites {
            to,
            follows,
            reporter,
            target: target.clone(),
            read_to: stored.into_iter().map(|(tp, range)| (tp, range.end)).collect(),
            own_producer_ids: BTreeSet::new(),
            keys: HashSet::new(),
            is_current: false,
        })
    }

    pub fn on_fetch(&mut self, job: &Job<'_>) {
        self.is_current = false;
        self.own_producer_ids.extend(job.producer().id());
    }

    /// Returns whether another producer has written the last record of `key` during this run.
    pub fn contains(&mut self, key: &[u8], job: &Job<'_>) -> Result<bool, ToolError> {
        let hash = self.keys.hasher().hash_one(key);
        // The copy may have written a listed key again since the last read.
        if self.is_current && !self.keys.contains(&hash) {
            return Ok(false);
        }
        job.flush()?;
        self.own_producer_ids.extend(job.producer().id());
        while let Err(error) = self.read() {
            let Some(cause) = error.client_error() else { return Err(error) };
            if cause.code() == Some(ErrorCode::TopicAuthorizationFailed) {
                break;
            }
            if !self.follows || !cause.is_retriable() || is_unknown_topic(cause) {
                return Err(error);
            }
            self.reporter.outage(Side::Target, cause, "retrying");
            if !job.sleep(OUTAGE) {
                return Err(error);
            }
        }
        self.reporter.recovered(Side::Target);
        self.is_current = true;
        Ok(self.keys.contains(&hash))
    }

    fn read(&mut self) -> Result<(), ToolError> {
        let to = self.to;
        // The copy's own open transaction would hide the records that follow it.
        let isolation = Isolation::ReadUncommitted;
        let topic = to.wait(to.client.topic(&self.target, false))?;
        let mut unread = to.stored_ranges(&topic, isolation)?;
        for (tp, range) in &mut unread {
            range.start = range.start.max(self.read_to.get(tp).copied().unwrap_or(Offset::ZERO));
        }
        let is_idempotent = to.client.config().producer.is_idempotent();
        read_records(to, unread.clone(), isolation, &Silent, &mut |_, record| {
            let hash = self.keys.hasher().hash_one(record.key.unwrap_or_default());
            let is_own = match record.batch.producer {
                Some((id, _)) => self.own_producer_ids.contains(&id.get()),
                None => !is_idempotent,
            };
            if is_own {
                self.keys.remove(&hash);
            } else {
                self.keys.insert(hash);
            }
            Ok(())
        })?;
        self.read_to.extend(unread.into_iter().map(|(tp, range)| (tp, range.end)));
        Ok(())
    }
}
