//! Opens the destination topics, creates or grows them if necessary, and caches failures so that
//! each record does not wait again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use klog::client::{ClientError, ErrorCode, NewTopic, Producer, TopicInfo, TopicWriter};
use klog::internal::tools::{Reporter as _, Side};
use klog::types::{TopicName, TopicPartition};

use super::auto_create;
use super::command::CreateSpec;
use super::loss::LossGuard;
use super::options::Options;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::output::report::count_of;
use crate::session::Session;

/// How long a failure to open a topic is cached. Someone may create the topic in the meantime.
pub const MISSING_TOPIC_BACKOFF: Duration = Duration::from_secs(30);
/// The minimum time between metadata requests for a missing partition, because every record may
/// name one.
const MISSING_PARTITION_BACKOFF: Duration = Duration::from_secs(1);
/// A request that fails within this time of the previous failure belongs to the same outage.
const SAME_OUTAGE_WITHIN: Duration = Duration::from_secs(1);
/// The limit for adding partitions automatically. A larger number probably comes from the wrong
/// column, and partitions cannot be removed.
const AUTO_PARTITIONS_MAX: i32 = 1000;

/// Opens topics, and keeps a writer for each topic that the input names.
pub struct TopicWriters<'a> {
    session: &'a Session,
    create: Option<&'a CreateSpec>,
    out: Output,
    writers: BTreeMap<String, TopicWriter>,
    pub guard: LossGuard<'a>,
    /// The topics that could not be opened, each with the time of the next attempt and the error.
    missing: BTreeMap<String, (Instant, String)>,
    /// The topics that this run created with the default partition count, each with its new count
    /// if it has grown.
    growable: BTreeMap<TopicName, Option<i32>>,
    /// When each topic was last found to lack a requested partition.
    partition_missing_at: BTreeMap<TopicName, Instant>,
    /// From the first to the latest of the consecutive metadata requests that failed.
    outage: Option<Range<Instant>>,
    /// Whether a record was partitioned by key. Adding partitions would then move that key.
    has_keyed_records: bool,
}

impl<'a> TopicWriters<'a> {
    pub fn new(session: &'a Session, options: &'a Options, out: Output) -> TopicWriters<'a> {
        TopicWriters {
            session,
            create: options.create.as_ref(),
            out,
            writers: BTreeMap::new(),
            guard: LossGuard::new(session, options),
            missing: BTreeMap::new(),
            growable: BTreeMap::new(),
            partition_missing_at: BTreeMap::new(),
            outage: None,
            has_keyed_records: false,
        }
    }

    /// Returns the writer for a topic that a record names, and [`Self::guard`]. A cached failure
    /// has no hint, so the hint is printed only once.
    pub fn get_or_open(
        &mut self,
        producer: &Producer,
        topic: &str,
    ) -> Result<(&mut TopicWriter, &mut LossGuard<'a>), Failure> {
        if !self.writers.contains_key(topic) {
            if let Some((_, reason)) =
                self.missing.get(topic).filter(|(until, _)| Instant::now() < *until)
            {
                return Err(Failure::failed(Code::UnknownTopic, reason));
            }

            let name = TopicName::new(topic)
                .map_err(|error| error::classify(&ClientError::from(error).into()))?;
            let found = self.fetch_topic(&name);
            // An outage can end at any time, so retry soon. The retry then counts as the same
            // outage and does not get a new timeout.
            let backoff = if found.as_ref().is_err_and(ClientError::is_retriable) {
                SAME_OUTAGE_WITHIN / 2
            } else {
                MISSING_TOPIC_BACKOFF
            };
            match self.open_with_metadata(producer, &name, found) {
                Ok(writer) => {
                    self.writers.insert(topic.to_owned(), writer);
                }
                Err(error) => {
                    let failure = error::classify(&error);
                    let retry_at = Instant::now() + backoff;
                    self.missing.insert(topic.to_owned(), (retry_at, failure.message.clone()));
                    return Err(failure);
                }
            }
        }
        let writer = self.writers.get_mut(topic).expect("the writer was just inserted");
        Ok((writer, &mut self.guard))
    }

    /// Fetches a topic's metadata, and retries for `delivery.timeout.ms`. All records share that
    /// timeout during one outage.
    fn fetch_topic(&mut self, topic: &TopicName) -> Result<TopicInfo, ClientError> {
        let client = &self.session.client;
        let limit = client.config().producer.delivery_timeout;
        // Without recent requests, there is no evidence that the outage continued.
        if self.outage.as_ref().is_some_and(|outage| outage.end.elapsed() > SAME_OUTAGE_WITHIN) {
            self.outage = None;
        }
        loop {
            let started = Instant::now();
            let found = self.session.block_on(client.refresh_topic(topic, false));
            let Some(error) = found.as_ref().err().filter(|error| error.is_retriable()) else {
                if self.outage.is_some() && found.is_ok() {
                    self.out.recovered(Side::Target);
                }
                self.outage = None;
                return found;
            };
            let action = format!(
                "retrying topic '{topic}' for up to {} s (delivery.timeout.ms)",
                limit.as_secs()
            );
            self.out.outage(Side::Target, error, &action);
            let outage = self.outage.get_or_insert(started..started);
            outage.end = Instant::now();
            if outage.start.elapsed() >= limit {
                return found;
            }
            self.session
                .block_on(async { tokio::time::sleep(client.config().retry_delay()).await });
        }
    }

    /// Opens a topic. A missing one is created by `--create` or automatically by the cluster.
    pub fn open(&mut self, producer: &Producer, topic: &TopicName) -> anyhow::Result<TopicWriter> {
        let found = self.session.block_on(self.session.client.refresh_topic(topic, false));
        self.open_with_metadata(producer, topic, found)
    }

    fn open_with_metadata(
        &mut self,
        producer: &Producer,
        topic: &TopicName,
        found: Result<TopicInfo, ClientError>,
    ) -> anyhow::Result<TopicWriter> {
        let session = self.session;
        let missing = match found {
            Ok(found) => {
                self.report_create_mismatch(&found);
                return Ok(session.block_on(producer.topic(topic))?);
            }
            Err(error @ ClientError::UnknownTopic { .. }) => error,
            Err(error) => return Err(error.into()),
        };
        if let Some(create) = self.create {
            self.create_topic(topic, create)?;
            return Ok(session.block_on(producer.topic(topic))?);
        }

        match session.block_on(auto_create::wait_for_topic(&session.client, topic)) {
            Some(Err(error)) if !error.is_retriable() => Err(error.into()),
            Some(Ok(_)) => {
                self.on_created(topic);
                Ok(session.block_on(producer.topic(topic))?)
            }
            Some(Err(_)) | None => {
                let failure = Failure::failed(
                    Code::UnknownTopic,
                    format!("{missing}, and the cluster did not create it automatically"),
                );
                let hint = "use --create or 'klog topic create'; both report the reason if \
                     creation fails";
                Err(failure.hint(hint).into())
            }
        }
    }

    /// Prints a notice if an existing topic differs from the numbers in `--create`.
    fn report_create_mismatch(&self, found: &TopicInfo) {
        let Some(CreateSpec { partitions, replicas }) = self.create else { return };
        let partitions_count = found.partitions.len() as u64;
        let replicas_count =
            found.partitions.first().map_or(0, |first| first.replicas.len() as u64);
        let differs = |requested: Option<i32>, count: u64| {
            requested.is_some_and(|requested| u64::try_from(requested) != Ok(count))
        };
        if differs(*partitions, partitions_count)
            || differs(replicas.map(i32::from), replicas_count)
        {
            let partitions = count_of(partitions_count, "partition");
            self.out.info(format!(
                "topic '{}' already exists with {partitions} and replication factor \
                 {replicas_count}; --create does not change it",
                found.name
            ));
        }
    }

    fn create_topic(&mut self, topic: &TopicName, create: &CreateSpec) -> anyhow::Result<()> {
        let session = self.session;
        let new = NewTopic {
            name: topic.to_string(),
            partitions: create.partitions,
            replicas: create.replicas,
            ..NewTopic::default()
        };
        for (_, result) in session.block_on(session.client.admin().create_topics(&[new], false))? {
            match result {
                // Another client created it first.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                result => {
                    result?;
                }
            }
        }
        session.block_on(session.client.wait_for_topic(topic, 1))?;
        self.on_created(topic);
        Ok(())
    }

    /// Reports the new topic, because its name may be a typo.
    fn on_created(&mut self, topic: &TopicName) {
        self.out.info(format!("created topic '{topic}'"));
        self.guard.on_created(topic);
        if self.create.is_none_or(|create| create.partitions.is_none()) {
            self.growable.insert(topic.clone(), None);
        }
    }

    /// Handles a record for a partition that the writer does not know. Returns whether the
    /// partition exists now.
    pub fn ensure_partition(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        if self.add_partitions(producer, tp) {
            return true;
        }
        if self
            .partition_missing_at
            .get(&tp.topic)
            .is_some_and(|at| at.elapsed() < MISSING_PARTITION_BACKOFF)
        {
            return false;
        }
        let has_partition = self.refresh_partitions(producer, tp);
        if !has_partition {
            self.partition_missing_at.insert(tp.topic.clone(), Instant::now());
        }
        has_partition
    }

    /// Returns whether `tp` exists now, because another client may have added it.
    fn refresh_partitions(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        let Ok(topic) = self.fetch_topic(&tp.topic) else { return false };
        // Opening the topic again updates the partitions of its writers, even if `tp` is not among
        // them.
        let reopened = self.session.block_on(producer.topic(&tp.topic));
        reopened.is_ok() && topic.partition(tp.partition).is_some()
    }

    /// Grows a topic that this run created so that it includes `tp`. Returns whether that
    /// succeeded.
    fn add_partitions(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        let client = &self.session.client;
        let count = tp.partition.get().saturating_add(1);
        if self.has_keyed_records
            || count > AUTO_PARTITIONS_MAX
            || !self.growable.contains_key(&tp.topic)
        {
            return false;
        }

        let request = async {
            client.admin().create_partitions(&tp.topic, count, &[], false).await?;
            client.wait_for_topic(&tp.topic, count.unsigned_abs() as usize).await?;
            producer.topic(&tp.topic).await
        };
        let Err(error) = self.session.block_on(request) else {
            self.growable.insert(tp.topic.clone(), Some(count));
            return true;
        };

        // Another client may have added the partitions first.
        if error.code() == Some(ErrorCode::InvalidPartitions) {
            let has_partition = self.refresh_partitions(producer, tp);
            if has_partition {
                return true;
            }
        }
        self.out.warn(format!("cannot add partitions to topic '{}': {error}", tp.topic));
        self.growable.remove(&tp.topic);
        false
    }

    /// Records that a key has selected a partition, which stops topics from growing.
    pub fn record_key_partitioning(&mut self) {
        self.has_keyed_records = true;
    }

    /// Reports the topics that were grown. The count may be too low, because the input does not
    /// reveal trailing empty partitions.
    pub fn report_added_partitions(&self) {
        for (topic, count) in
            self.growable.iter().filter_map(|(topic, count)| Some((topic, (*count)?)))
        {
            self.out.info(format!(
                "increased topic '{topic}' to {count} partitions to match the input; set the \
                 count with --create=N"
            ));
        }
    }
}
