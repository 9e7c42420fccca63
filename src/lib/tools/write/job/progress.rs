//! Stores how far a job has come, in the transactions that hold its records.
//!
//! Each transactional id has a compacted topic, which unlike a group's offsets never expires. In a
//! shared topic, a killed run's open transaction hides the commits of all others until it ends. A
//! topic that the user names may be shared all the same, so its keys start with their owner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use siphasher::sip::SipHasher;

use super::{Guarantee, Job};
use crate::client::{
    ClientError, Cluster, ErrorCode, Isolation, NewRecord, TopicInfo, TopicWriter, Topics,
};
use crate::records::error::Context as _;
use crate::tools::admin::owned_topics::by_first_record;
use crate::tools::admin::state_topics::{LEDGER_PREFIX, PROGRESS_PREFIX};
use crate::tools::admin::topic_config::policy_of;
use crate::tools::read::blocking::read_records;
use crate::tools::read::source::Ranges;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

const MARKER_TIMEOUT: Duration = Duration::from_secs(30);
const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The part of an id that fits into the topic's name, together with a hash.
const NAME_CHARS_MAX: usize = 200;
/// The same for the name of a dead-letter topic.
const LEDGER_NAME_BYTES_MAX: usize = 220;
/// A run reads the whole topic at its start, and compaction skips the active segment.
const SEGMENT_BYTES: &str = "4194304";
/// The start of each key in a topic that the user has named. The quoted owner follows.
const NAMED_KEY_PREFIX: &str = "klog \"";

/// The latest committed value of each key.
pub type Entries = BTreeMap<String, String>;

/// The progress of one transactional id.
#[derive(Debug)]
pub struct ProgressStore {
    transactional_id: String,
    tp: TopicPartition,
    /// Empty unless the user has named the topic.
    key_prefix: String,
    /// The key of the record that each run writes first.
    start_key: &'static str,
    /// The value of that record.
    run_id: String,
    /// The offset of this run's latest committed start record.
    started_at: Option<Offset>,
    writer: Option<TopicWriter>,
    /// The contents, including the open transaction.
    entries: Entries,
}

impl ProgressStore {
    /// Names the store of a transactional id, without sending a request. `topic` replaces the
    /// default topic.
    pub fn new(transactional_id: &str, topic: Option<&TopicName>) -> ProgressStore {
        ProgressStore::named(transactional_id, topic_of(transactional_id), topic)
    }

    /// Names the ledger of a dead-letter topic. The name of the ledger's topic is also the
    /// transactional id.
    pub fn ledger(letters: &TopicName, topic: Option<&TopicName>) -> ProgressStore {
        let store = ProgressStore::named(letters.as_str(), ledger_of(letters), topic);
        ProgressStore {
            transactional_id: store.topic().to_string(),
            start_key: "-:0:start",
            run_id: String::new(),
            ..store
        }
    }

    /// Names all stores in a topic, whose transactional ids are unknown. They can only be read. In
    /// a topic that a user has named, the keys include their owners.
    pub(in crate::tools::write) fn in_topic(topic: &TopicName) -> ProgressStore {
        ProgressStore::named("", topic.clone(), None)
    }

    /// Returns the topics that users have named for progress, as far as the client may read them.
    pub(in crate::tools::write) fn named_topics(
        to: Endpoint<'_>,
        cluster: &Cluster,
        reporter: &dyn Reporter,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let mut topics = Vec::new();
        for topic in cluster.topics.values().filter(|topic| !topic.internal) {
            // Progress is in the first partition. An unrelated topic's outage must stop no job.
            if topic.partitions.first().is_some_and(|first| first.leader.is_some()) {
                let mut topic = topic.clone();
                topic.partitions.truncate(1);
                topics.push(topic);
            }
        }
        let topics = Vec::from_iter(&topics);
        let has_owner = |key: &[u8], _: Option<&[u8]>| key.starts_with(NAMED_KEY_PREFIX.as_bytes());
        Ok(to.wait(by_first_record(to.client, &topics, has_owner, reporter))?)
    }

    fn named(owner: &str, default: TopicName, topic: Option<&TopicName>) -> ProgressStore {
        let topic = topic.filter(|topic| **topic != default);
        let quoted = escaped(owner);
        let partition = PartitionIndex::new(0).expect("not negative");
        ProgressStore {
            transactional_id: owner.to_owned(),
            tp: TopicPartition { topic: topic.cloned().unwrap_or(default), partition },
            key_prefix: topic.map(|_| format!("{NAMED_KEY_PREFIX}{quoted}\" ")).unwrap_or_default(),
            start_key: "start",
            run_id: format!("{:016x}", fastrand::u64(..)),
            started_at: None,
            writer: None,
            entries: Entries::new(),
        }
    }

    /// Returns the id that fences earlier runs.
    pub fn transactional_id(&self) -> &str {
        &self.transactional_id
    }

    /// Returns the topic that holds the progress.
    pub fn topic(&self) -> &TopicName {
        &self.tp.topic
    }

    /// Reads the entries without changing anything. An earlier run may still commit later ones.
    pub fn peek(&self, to: Endpoint<'_>, reporter: &dyn Reporter) -> Result<Entries, ToolError> {
        if !self.exists(to)? {
            return Ok(Entries::new());
        }
        self.read(to, None, reporter)
    }

    /// Returns the stores of the other transactional ids that consist of `start` and as many hex
    /// digits as this one. They are in their default topics, or in the topic that the user has named.
    pub fn siblings(
        &self,
        start: &str,
        to: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Vec<ProgressStore>, ToolError> {
        let digits_len = self.transactional_id.len().saturating_sub(start.len());
        let id_in = |name: &str, prefix: &str| {
            let digits = name.strip_prefix(prefix)?.get(..digits_len)?;
            let id = format!("{start}{digits}");
            digits.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some(id)
        };
        let mut stores = Vec::new();
        let topic_prefix = format!("{PROGRESS_PREFIX}{}", plain(start));
        for topic in to.wait(to.client.metadata(Topics::All))?.topics.keys() {
            let store =
                id_in(topic.as_str(), &topic_prefix).map(|id| ProgressStore::new(&id, None));
            stores.extend(store.filter(|store| store.topic() == topic));
        }
        if !self.key_prefix.is_empty() {
            let key_prefix = format!("{NAMED_KEY_PREFIX}{}", escaped(start));
            let all = ProgressStore {
                key_prefix: String::new(),
                ..ProgressStore::new("", Some(self.topic()))
            };
            let keys = all.peek(to, reporter)?.into_keys();
            let ids = BTreeSet::from_iter(keys.filter_map(|key| id_in(&key, &key_prefix)));
            stores.extend(ids.iter().map(|id| ProgressStore::new(id, Some(self.topic()))));
        }
        stores.retain(|store| store.transactional_id != self.transactional_id);
        Ok(stores)
    }

    fn exists(&self, to: Endpoint<'_>) -> Result<bool, ToolError> {
        match to.wait(to.client.refresh_topic(self.topic(), false)) {
            Err(ClientError::UnknownTopic { .. }) => Ok(false),
            found => found.map(|_| true).map_err(|error| self.explain("look up", error.into())),
        }
    }

    /// Creates the topic, or checks that an existing one can hold the progress.
    fn prepare(
        &self,
        to: Endpoint<'_>,
        replicas: Option<i16>,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        let topic = self.topic();
        let admin = to.client.admin();
        if !self.exists(to)? {
            let created = to.wait(async {
                admin
                    .create_state_topic(topic, replicas, &[("segment.bytes", SEGMENT_BYTES)])
                    .await?;
                to.client.wait_for_topic(topic, 1).await
            });
            return created.map(drop).map_err(|error| self.explain("create", error.into()));
        }

        // Never write to a topic with the user's records.
        if !self.key_prefix.is_empty() {
            self.read(to, None, reporter)?;
        }
        let configs = to.wait(admin.topic_configs(topic.as_str()));
        // Compaction would have kept the start record of an earlier run.
        if configs.is_err()
            && let Some((start, end)) = to.watermarks(std::slice::from_ref(&self.tp))?.of(&self.tp)
            && start == end
            && end > Offset::ZERO
        {
            let message = format!("the progress in '{topic}' has expired or was trimmed");
            let hint = "to start over, delete that topic; a new one needs cleanup.policy=compact";
            return Err(ToolError::new(ToolErrorKind::StateTopic, message).hint(hint));
        }
        if !configs.is_ok_and(|configs| policy_of(&configs).contains("delete")) {
            return Ok(());
        }
        let message = format!("the progress in '{topic}' would expire under its cleanup.policy");
        let hint = format!("run: klog topic config set {topic} cleanup.policy=compact");
        Err(ToolError::new(ToolErrorKind::StateTopic, message).hint(hint))
    }

    /// Returns the log start offset and the last stable offset, once that has reached `end` or
    /// [`MARKER_TIMEOUT`] has passed. A commit is confirmed before its marker is synced, and until
    /// then a reader would take the shorter log for a truncated one.
    pub(super) fn stable_range(
        &self,
        to: Endpoint<'_>,
        end: Option<Offset>,
    ) -> Result<(Offset, Offset), ToolError> {
        let tps = std::slice::from_ref(&self.tp);
        let deadline = Instant::now() + MARKER_TIMEOUT;
        loop {
            let watermarks = to.watermarks_at(tps, Isolation::ReadCommitted)?.require_all()?;
            let (start, stable) = watermarks.of(&self.tp).unwrap_or_default();
            if Some(stable) >= end || Instant::now() >= deadline {
                return Ok((start, stable));
            }
            to.wait(async { tokio::time::sleep(MARKER_POLL_INTERVAL).await });
        }
    }

    /// Reads the committed records before `end`, or else before the last stable offset.
    fn read(
        &self,
        to: Endpoint<'_>,
        end: Option<Offset>,
        reporter: &dyn Reporter,
    ) -> Result<Entries, ToolError> {
        let isolation = Isolation::ReadCommitted;
        let (start, stable) = self.stable_range(to, end)?;
        let ranges = Ranges::from([(self.tp.clone(), start..end.unwrap_or(stable))]);

        let mut entries = Entries::new();
        let read = read_records(to, ranges, isolation, reporter, &mut |_, record| {
            let key = String::from_utf8_lossy(record.key.unwrap_or_default());
            match (key.strip_prefix(&self.key_prefix), record.value) {
                (Some(key), Some(value)) => {
                    entries.insert(key.to_owned(), String::from_utf8_lossy(value).into_owned())
                }
                (Some(key), None) => entries.remove(key),
                (None, _) if key.starts_with(NAMED_KEY_PREFIX) => None,
                (None, _) => {
                    let error = ToolError::new(ToolErrorKind::StateTopic, "it has other records");
                    return Err(error.hint("give --progress-topic a topic of its own"));
                }
            };
            Ok(())
        });
        read.map_err(|error| self.explain("use", error))?;
        entries.remove(self.start_key);
        Ok(entries)
    }

    /// Returns whether another process has loaded the progress since this one did. The brokers give
    /// the same error for that as for a transaction that has timed out.
    pub(super) fn is_superseded(
        &self,
        to: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<bool, ToolError> {
        let Some(started_at) = self.started_at else { return Ok(false) };
        let watermarks = to.watermarks(std::slice::from_ref(&self.tp))?.require_all()?;
        let (_, end) = watermarks.of(&self.tp).unwrap_or_default();
        let ranges = Ranges::from([(self.tp.clone(), started_at..end)]);
        let start_key = self.key_prefix.clone() + self.start_key;
        let mut is_superseded = false;
        read_records(to, ranges, Isolation::ReadUncommitted, reporter, &mut |_, record| {
            if record.key == Some(start_key.as_bytes()) {
                is_superseded = record.value != Some(self.run_id.as_bytes());
            }
            Ok(())
        })?;
        Ok(is_superseded)
    }

    /// Returns the error for a run that another one has replaced.
    pub(crate) fn superseded(&self) -> ToolError {
        let id = &self.transactional_id;
        let message = format!("another run with transactional id '{id}' has taken over");
        ToolError::new(ToolErrorKind::Superseded, message)
            .hint("run only one, or give each its own id with --txn")
    }

    /// Names the topic in an error, and the way around a missing permission.
    fn explain(&self, verb: &str, error: ToolError) -> ToolError {
        let error = error.context(format!("cannot {verb} the progress topic '{}'", self.topic()));
        let code = error.client_cause().and_then(ClientError::code);
        if code != Some(ErrorCode::TopicAuthorizationFailed) {
            return error;
        }
        error.hint("get 'create read write' on it, or name another topic with --progress-topic")
    }

    fn record<'r>(&self, key: &'r str, value: Option<&'r str>) -> NewRecord<'r> {
        NewRecord {
            key: Some(key.as_bytes()),
            value: value.map(str::as_bytes),
            partition: Some(self.tp.partition),
            ..NewRecord::default()
        }
    }
}

/// These methods panic unless the job is [`Guarantee::Resumable`].
impl Job<'_> {
    /// Returns exactly what earlier runs have committed. Creates the topic if it is missing, with
    /// this replication factor. Call it first, and again after each restart.
    pub fn load_progress(&mut self, replicas: Option<i16>) -> Result<Entries, ToolError> {
        let to = self.to;
        let store = self.progress();
        store.prepare(to, replicas, self.reporter)?;
        let mut writer = to.wait(self.producer.topic(store.topic()))?;
        writer.pin(to.client.cluster().topic_id(store.topic()));

        // Only the current leader can acknowledge this record, so its offset is past everything
        // that earlier runs wrote. A listed end offset could come from a deposed leader.
        self.begin()?;
        let store = self.progress();
        let key = store.key_prefix.clone() + store.start_key;
        let sent = self.wait(writer.send(&store.record(&key, Some(&store.run_id))))?;
        let (_, start) = sent.map_err(|error| store.explain("write to", error.into()))?;
        self.wait(self.producer.commit())??;
        self.is_open = false;
        self.progress_mut().started_at = start.base_offset;

        // The range includes the start record, so that the first run needs the permission to read
        // like every later one.
        let end = start.base_offset.map(Offset::next);
        let entries = self.progress().read(to, end, self.reporter)?;
        let store = self.progress_mut();
        store.writer = Some(writer);
        store.entries.clone_from(&entries);
        Ok(entries)
    }

    /// Sets or deletes an entry in the transaction, unless that changes nothing. The key `start` is
    /// reserved.
    pub fn put(&mut self, key: &str, value: Option<&str>) -> Result<(), ToolError> {
        let store = self.progress_mut();
        let before = match value {
            Some(value) => store.entries.insert(key.to_owned(), value.to_owned()),
            None => store.entries.remove(key),
        };
        if before.as_deref() == value {
            return Ok(());
        }

        let key = store.key_prefix.clone() + key;
        let record = store.record(&key, value);
        let mut writer = store.writer.take().expect("the progress is loaded");
        let pushed = self.push(&mut writer, |writer| writer.push(&record, 0));
        self.progress_mut().writer = Some(writer);
        let rejected = |error| ToolError::new(ToolErrorKind::RecordRejected, format!("{error}"));
        pushed?.map(drop).map_err(rejected).context("cannot store the progress")
    }

    /// Returns the store of the progress.
    pub fn progress(&self) -> &ProgressStore {
        self.params.progress().expect("the job is resumable")
    }

    fn progress_mut(&mut self) -> &mut ProgressStore {
        let Guarantee::Resumable(store) = &mut self.params.guarantee else {
            unreachable!("the job is resumable");
        };
        store
    }
}

/// Returns the replication factor with which progress survives what the records of `topic` survive.
pub fn replicas_of(topic: &TopicInfo) -> Option<i16> {
    // A partition lists more replicas while it is reassigned.
    let counts = topic.partitions.iter().map(|partition| partition.replicas.len());
    counts.min().and_then(|count| i16::try_from(count).ok()).filter(|count| *count > 0)
}

fn escaped(owner: &str) -> String {
    owner.replace('\\', "\\\\").replace('"', "\\\"")
}

/// Returns a name with only the characters that the default topics have.
fn plain(id: &str) -> String {
    // Kafka takes '.' and '_' in a topic's name for the same character.
    id.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect()
}

/// Returns the default topic of a transactional id. Stored progress depends on the result.
fn topic_of(id: &str) -> TopicName {
    let mut name = plain(id);
    name.truncate(NAME_CHARS_MAX);
    if name != id {
        name = format!("{name}.{:016x}", SipHasher::new().hash(id.as_bytes()));
    }
    TopicName::new(&format!("{PROGRESS_PREFIX}{name}")).expect("valid and short enough")
}

/// Returns the default ledger of a dead-letter topic. Stored progress depends on the result.
fn ledger_of(letters: &TopicName) -> TopicName {
    let name = match letters.as_str().split_at_checked(LEDGER_NAME_BYTES_MAX) {
        Some((start, rest)) => {
            let mut checksum = flate2::Crc::new();
            checksum.update(rest.as_bytes());
            format!("{LEDGER_PREFIX}{start}-{:08x}", checksum.sum())
        }
        None => format!("{LEDGER_PREFIX}{letters}"),
    };
    TopicName::new(&name).expect("the parts are valid and short enough")
}
