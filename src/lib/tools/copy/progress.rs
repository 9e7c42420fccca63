//! Stores how far a transactional writer has come, in the transactions that hold its records.
//!
//! Each transactional id has a compacted topic, which unlike a group's offsets never expires. In a
//! shared topic, a killed run's open transaction would hide the commits of all others.

use std::collections::BTreeMap;

use siphasher::sip::SipHasher;

use super::stall::StallMonitor;
use crate::client::{
    ClientError, ErrorCode, Isolation, NewRecord, Producer, PushError, TopicWriter,
};
use crate::records::error::Context as _;
use crate::tools::admin::state_topics::PROGRESS_PREFIX;
use crate::tools::admin::topic_config::policy_of;
use crate::tools::read::blocking::read_records;
use crate::tools::read::range_reader::Ranges;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// The key of the record that each run writes first. Its value identifies the run.
const START_KEY: &str = "start";
/// The part of an id that fits into the topic's name, together with a hash.
const NAME_CHARS_MAX: usize = 200;
/// A run reads the whole topic at its start, and compaction skips the active segment.
const SEGMENT_BYTES: &str = "4194304";

/// The latest committed value of each key.
pub type Entries = BTreeMap<String, String>;

/// The progress of one transactional id.
#[derive(Debug)]
pub struct ProgressStore {
    tp: TopicPartition,
    run_id: String,
    /// The offset of this run's latest committed start record.
    started_at: Option<Offset>,
    writer: Option<TopicWriter>,
    /// Lets [`Self::open`] give up on a cluster that does not acknowledge.
    pub cancellation: Option<CancellationToken>,
}

impl ProgressStore {
    /// Names the store of a transactional id, without sending a request.
    pub fn new(transactional_id: &str) -> ProgressStore {
        let partition = PartitionIndex::new(0).expect("not negative");
        ProgressStore {
            tp: TopicPartition { topic: topic_of(transactional_id), partition },
            run_id: format!("{:016x}", fastrand::u64(..)),
            started_at: None,
            writer: None,
            cancellation: None,
        }
    }

    /// Returns the topic, whose delivery reports the producer's callback gets too.
    pub fn topic(&self) -> &TopicName {
        &self.tp.topic
    }

    /// Reads the entries without changing anything. An earlier run may still commit later ones.
    pub fn peek(
        &self,
        endpoint: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Entries, ToolError> {
        if !topic_exists(endpoint, self.topic()).context("cannot look up the progress")? {
            return Ok(Entries::new());
        }
        self.read(endpoint, None, reporter)
    }

    /// Creates the topic if it is missing, and returns exactly what earlier runs have committed.
    /// `producer` must have the store's transactional id and no open transaction. After a failure,
    /// call this again with a new producer.
    pub fn open(
        &mut self,
        endpoint: Endpoint<'_>,
        producer: &Producer,
        replicas: Option<i16>,
        reporter: &dyn Reporter,
    ) -> Result<Entries, ToolError> {
        if topic_exists(endpoint, self.topic()).context("cannot look up the progress")? {
            self.require_compaction(endpoint)?;
        } else {
            create_compacted(endpoint, self.topic(), replicas)
                .context("cannot create the topic that stores the progress")?;
        }
        let mut writer = endpoint.wait(producer.topic(self.topic()))?;
        writer.pin(endpoint.client.cluster().topic_id(self.topic()));

        // Only the current leader can acknowledge this record, so its offset is past everything
        // that earlier runs wrote. A listed end offset could come from a deposed leader.
        endpoint.wait(producer.begin())?;
        let start = self.record(START_KEY, Some(&self.run_id));
        let mut stall = StallMonitor::new(endpoint, producer.retry_status(), reporter);
        stall.cancellation = self.cancellation.clone();
        let (_, stored) = stall.wait_for_all(writer.send(&start))??;
        stall.wait_for_all(producer.commit())??;
        self.started_at = stored.base_offset;
        self.writer = Some(writer);
        self.read(endpoint, stored.base_offset, reporter)
    }

    /// Sets or deletes an entry in the producer's open transaction. Blocks while its buffer is
    /// full. The key `start` is reserved.
    ///
    /// # Panics
    ///
    /// Panics unless the store is open.
    pub fn put(&mut self, key: &str, value: Option<&str>) -> Result<(), ToolError> {
        let record = self.record(key, value);
        let writer = self.writer.as_mut().expect("the store is open");
        match writer.push_blocking(&record, 0) {
            Ok(_) => Ok(()),
            Err(PushError::Closed) => Err(writer.close_reason().into()),
            Err(error) => Err(ToolError::new(
                ToolErrorKind::RecordRejected,
                format!("cannot store the progress: {error}"),
            )),
        }
    }

    /// Returns whether another process has opened the store since this one did. The brokers give
    /// the same error for that as for a transaction that has timed out.
    pub fn is_superseded(
        &self,
        endpoint: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<bool, ToolError> {
        let Some(started_at) = self.started_at else { return Ok(false) };
        let watermarks = endpoint.watermarks(std::slice::from_ref(&self.tp))?.require_all()?;
        let (_, end) = watermarks.of(&self.tp).unwrap_or_default();
        let ranges = Ranges::from([(self.tp.clone(), started_at..end)]);
        let mut is_superseded = false;
        read_records(endpoint, ranges, Isolation::ReadUncommitted, reporter, &mut |_, record| {
            if record.key == Some(START_KEY.as_bytes()) {
                is_superseded = record.value != Some(self.run_id.as_bytes());
            }
            Ok(())
        })?;
        Ok(is_superseded)
    }

    fn record<'r>(&self, key: &'r str, value: Option<&'r str>) -> NewRecord<'r> {
        NewRecord {
            key: Some(key.as_bytes()),
            value: value.map(str::as_bytes),
            partition: Some(self.tp.partition),
            ..NewRecord::default()
        }
    }

    /// Reads the committed records before `end`, or else before the last stable offset.
    fn read(
        &self,
        endpoint: Endpoint<'_>,
        end: Option<Offset>,
        reporter: &dyn Reporter,
    ) -> Result<Entries, ToolError> {
        let isolation = Isolation::ReadCommitted;
        let tps = std::slice::from_ref(&self.tp);
        let watermarks = endpoint.watermarks_at(tps, isolation)?.require_all()?;
        let (start, stable) = watermarks.of(&self.tp).unwrap_or_default();
        let ranges = Ranges::from([(self.tp.clone(), start..end.unwrap_or(stable))]);

        let mut entries = Entries::new();
        read_records(endpoint, ranges, isolation, reporter, &mut |_, record| {
            let key = text_of(record.key.unwrap_or_default());
            match record.value {
                Some(value) => entries.insert(key, text_of(value)),
                None => entries.remove(&key),
            };
            Ok(())
        })?;
        entries.remove(START_KEY);
        Ok(entries)
    }

    /// Fails if someone else has created the topic with a policy that deletes old records.
    fn require_compaction(&self, endpoint: Endpoint<'_>) -> Result<(), ToolError> {
        let topic = self.topic();
        let configs = endpoint.wait(endpoint.client.admin().topic_configs(topic.as_str()));
        if !configs.is_ok_and(|configs| policy_of(&configs).contains("delete")) {
            return Ok(());
        }
        let message = format!("the progress in '{topic}' would expire under its cleanup.policy");
        let hint = format!("run: klog topic config set {topic} cleanup.policy=compact");
        Err(ToolError::new(ToolErrorKind::StateTopic, message).hint(hint))
    }
}

/// Returns whether a producer was fenced. A partition leader reports that with its own error code.
pub fn is_fenced(error: &ClientError) -> bool {
    matches!(error, ClientError::Fenced { .. })
        || matches!(error.code(), Some(ErrorCode::InvalidProducerEpoch | ErrorCode::ProducerFenced))
}

/// Returns whether a new producer may succeed after a transaction has failed with `error`, provided
/// that the store is not superseded.
pub fn is_recoverable(error: &ClientError) -> bool {
    use ErrorCode::{
        InvalidProducerIdMapping, InvalidTxnState, OutOfOrderSequenceNumber, TransactionAbortable,
        UnknownProducerId,
    };
    let has_lost_its_state = matches!(
        error.code(),
        Some(
            InvalidProducerIdMapping
                | InvalidTxnState
                | OutOfOrderSequenceNumber
                | TransactionAbortable
                | UnknownProducerId
        )
    );
    has_lost_its_state
        || error.is_retriable()
        || is_fenced(error)
        || matches!(error, ClientError::Undecided { .. })
}

pub(super) fn topic_exists(endpoint: Endpoint<'_>, name: &TopicName) -> Result<bool, ClientError> {
    match endpoint.wait(endpoint.client.refresh_topic(name, false)) {
        Err(ClientError::UnknownTopic { .. }) => Ok(false),
        found => found.map(|_| true),
    }
}

/// Creates a compacted topic with one partition, unless it exists.
pub(super) fn create_compacted(
    endpoint: Endpoint<'_>,
    name: &TopicName,
    replicas: Option<i16>,
) -> Result<(), ClientError> {
    let preferred = [("segment.bytes", SEGMENT_BYTES)];
    endpoint.wait(endpoint.client.admin().create_state_topic(name, replicas, &preferred))?;
    endpoint.wait(endpoint.client.wait_for_topic(name, 1)).map(drop)
}

/// Returns the topic of a transactional id. Stored progress depends on the result.
fn topic_of(id: &str) -> TopicName {
    // Kafka takes '.' and '_' in a topic's name for the same character.
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    let mut name: String = id.chars().take(NAME_CHARS_MAX).map(plain).collect();
    if name != id {
        name = format!("{name}.{:016x}", SipHasher::new().hash(id.as_bytes()));
    }
    TopicName::new(&format!("{PROGRESS_PREFIX}{name}")).expect("valid and short enough")
}

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
