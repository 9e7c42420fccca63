//! Opens the topics that an input names, creates or grows them if necessary, and caches failures so
//! that each record does not wait again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::create::{CreateSpec, MISSING_TOPIC_BACKOFF, create};
use super::{Target, TargetRules};
use crate::client::{ClientError, ErrorCode, Producer, TopicInfo};
use crate::records::text::count_of;
use crate::tools::{Endpoint, Reporter, Side, ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

/// The minimum time between metadata requests for a missing partition, because every record may
/// name one.
const MISSING_PARTITION_BACKOFF: Duration = Duration::from_secs(1);
/// A request that fails within this time of the previous failure belongs to the same outage.
const SAME_OUTAGE_WITHIN: Duration = Duration::from_secs(1);
/// The limit for adding partitions automatically. A larger number probably comes from the wrong
/// column, and partitions cannot be removed.
const AUTO_PARTITIONS_MAX: i32 = 1000;

/// A [`Target`] for each topic that records have named.
pub struct Targets<'a> {
    endpoint: Endpoint<'a>,
    rules: TargetRules<'a>,
    create: Option<CreateSpec>,
    reporter: &'a dyn Reporter,
    targets: Vec<Target<'a>>,
    /// The index of each topic in `targets`.
    indexes: BTreeMap<String, usize>,
    /// The topics that could not be opened, each with the time of the next attempt and the error.
    missing: BTreeMap<String, (Instant, ToolError)>,
    /// The topics that this run created with the default partition count, each with its new count
    /// if it has grown.
    growable: BTreeMap<TopicName, Option<i32>>,
    /// When each topic was last found to lack a requested partition.
    partition_missing_at: BTreeMap<TopicName, Instant>,
    /// From the first to the latest of the consecutive metadata requests that failed.
    outage: Option<Range<Instant>>,
    /// Set it once a record was partitioned by key. Adding partitions would then move that key.
    pub has_keyed_records: bool,
}

impl<'a> Targets<'a> {
    /// Without `create`, a missing topic is left to the cluster's automatic creation.
    pub fn new(
        endpoint: Endpoint<'a>,
        rules: TargetRules<'a>,
        create: Option<CreateSpec>,
        reporter: &'a dyn Reporter,
    ) -> Targets<'a> {
        Targets {
            endpoint,
            rules,
            create,
            reporter,
            targets: Vec::new(),
            indexes: BTreeMap::new(),
            missing: BTreeMap::new(),
            growable: BTreeMap::new(),
            partition_missing_at: BTreeMap::new(),
            outage: None,
            has_keyed_records: false,
        }
    }

    /// Returns the target with an index from [`Targets::open`] or [`Targets::find`].
    #[inline]
    pub fn get(&mut self, index: usize) -> &mut Target<'a> {
        &mut self.targets[index]
    }

    /// Opens a topic for `producer`, and returns its index. Call it again for a new producer.
    pub fn open(&mut self, producer: &Producer, topic: &TopicName) -> Result<usize, ToolError> {
        let index = self.indexes.get(topic.as_str()).copied();
        let new = index.is_none().then(|| self.new_target(topic));
        let found = self.endpoint.wait(self.endpoint.client.refresh_topic(topic, false));
        match (index, found) {
            (Some(index), Ok(_)) => {
                self.targets[index].attach(producer)?;
                Ok(index)
            }
            (_, found) => self.add(producer, new.unwrap_or_else(|| self.new_target(topic)), found),
        }
    }

    /// Lets a topic that has never had a record grow like one that this run has created.
    pub fn grow_if_empty(&mut self, index: usize) -> Result<(), ToolError> {
        let topic = &mut self.targets[index].topic;
        let info = self.endpoint.wait(self.endpoint.client.topic(&topic.name, false))?;
        if self.endpoint.is_unwritten(&info)? {
            topic.may_grow = true;
            self.growable.insert(info.name, None);
        }
        Ok(())
    }

    /// Returns the index of a topic that a record names, and opens it if necessary.
    pub fn find(&mut self, producer: &Producer, topic: &str) -> Result<usize, ToolError> {
        if let Some(index) = self.indexes.get(topic) {
            return Ok(*index);
        }
        if let Some((_, error)) =
            self.missing.get(topic).filter(|(until, _)| Instant::now() < *until)
        {
            return Err(repeat(error));
        }

        let name = TopicName::new(topic).map_err(ClientError::from)?;
        let found = self.fetch_topic(&name);
        // An outage can end at any time, so retry soon. The retry then counts as the same outage
        // and does not get a new timeout.
        let backoff = if found.as_ref().is_err_and(ClientError::is_retriable) {
            SAME_OUTAGE_WITHIN / 2
        } else {
            MISSING_TOPIC_BACKOFF
        };
        let added = self.add(producer, self.new_target(&name), found);
        if let Err(error) = &added {
            self.missing.insert(topic.to_owned(), (Instant::now() + backoff, repeat(error)));
        }
        added
    }

    fn new_target(&self, topic: &TopicName) -> Target<'a> {
        Target::new(self.endpoint, topic.clone(), self.rules.clone(), self.reporter)
    }

    /// Attaches a target, after creating its topic unless that was `found`.
    fn add(
        &mut self,
        producer: &Producer,
        mut target: Target<'a>,
        found: Result<TopicInfo, ClientError>,
    ) -> Result<usize, ToolError> {
        match found {
            Ok(found) => self.report_create_mismatch(&found),
            Err(ClientError::UnknownTopic { .. }) => {
                self.create_topic(target.name())?;
                target.topic.is_new = true;
                target.topic.may_grow = self.growable.contains_key(target.name());
            }
            Err(error) => return Err(error.into()),
        }
        target.attach(producer)?;
        let index = *self.indexes.entry(target.name().to_string()).or_insert(self.targets.len());
        match self.targets.get_mut(index) {
            Some(deleted) => *deleted = target,
            None => self.targets.push(target),
        }
        Ok(index)
    }

    /// Fetches a topic's metadata, and retries for `delivery.timeout.ms`. All records share that
    /// timeout during one outage.
    fn fetch_topic(&mut self, topic: &TopicName) -> Result<TopicInfo, ClientError> {
        let client = self.endpoint.client;
        let limit = client.config().producer.delivery_timeout;
        // Without recent requests, there is no evidence that the outage continued.
        if self.outage.as_ref().is_some_and(|outage| outage.end.elapsed() > SAME_OUTAGE_WITHIN) {
            self.outage = None;
        }
        loop {
            let started = Instant::now();
            let found = self.endpoint.wait(client.refresh_topic(topic, false));
            let Some(error) = found.as_ref().err().filter(|error| error.is_retriable()) else {
                if self.outage.is_some() && found.is_ok() {
                    self.reporter.recovered(Side::Target);
                }
                self.outage = None;
                return found;
            };
            let seconds = limit.as_secs();
            let action =
                format!("retrying topic '{topic}' for up to {seconds} s (delivery.timeout.ms)");
            self.reporter.outage(Side::Target, error, &action);
            let outage = self.outage.get_or_insert(started..started);
            outage.end = Instant::now();
            if outage.start.elapsed() >= limit {
                return found;
            }
            self.endpoint.wait(async { tokio::time::sleep(client.config().retry_delay()).await });
        }
    }

    /// Reports that an existing topic differs from the numbers for a new one.
    fn report_create_mismatch(&self, found: &TopicInfo) {
        let Some(CreateSpec { partitions, replicas }) = self.create else { return };
        let partitions_count = found.partitions.len() as u64;
        let replicas_count =
            found.partitions.first().map_or(0, |first| first.replicas.len() as u64);
        let differs = |requested: Option<i32>, count: u64| {
            requested.is_some_and(|requested| u64::try_from(requested) != Ok(count))
        };
        if differs(partitions, partitions_count) || differs(replicas.map(i32::from), replicas_count)
        {
            let partitions = count_of(partitions_count, "partition");
            self.reporter.info(&format!(
                "topic '{}' already exists with {partitions} and replication factor \
                 {replicas_count}; --create does not change it",
                found.name
            ));
        }
    }

    fn create_topic(&mut self, topic: &TopicName) -> Result<(), ToolError> {
        let client = self.endpoint.client;
        match self.endpoint.wait(create(client, topic, self.create)) {
            // Another client created it first.
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                self.endpoint.wait(client.wait_for_topic(topic, 1))?;
            }
            Err(missing @ ClientError::UnknownTopic { .. })
                if self.create.is_none() && client.config().allow_auto_create =>
            {
                let message = format!("{missing}, and the cluster did not create it automatically");
                return Err(ToolError { message, ..missing.into() }.hint(
                    "use --create or 'klog topic create'; both report the reason if creation fails",
                ));
            }
            created => created?,
        }
        // The name may be a typo.
        self.reporter.info(&format!("created topic '{topic}'"));
        if self.create.is_none_or(|create| create.partitions.is_none()) {
            self.growable.insert(topic.clone(), None);
        }
        Ok(())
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
        let reopened = self.endpoint.wait(producer.topic(&tp.topic));
        reopened.is_ok() && topic.partition(tp.partition).is_some()
    }

    /// Grows a topic that this run created so that it includes `tp`. Returns whether that
    /// succeeded.
    fn add_partitions(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        let client = self.endpoint.client;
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
        let Err(error) = self.endpoint.wait(request) else {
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
        self.reporter.warn(&format!("cannot add partitions to topic '{}': {error}", tp.topic));
        self.growable.remove(&tp.topic);
        false
    }

    /// Reports the topics that were grown. The count may be too low, because the input does not
    /// reveal trailing empty partitions.
    pub fn report_added_partitions(&self) {
        for (topic, count) in
            self.growable.iter().filter_map(|(topic, count)| Some((topic, (*count)?)))
        {
            self.reporter.info(&format!(
                "increased topic '{topic}' to {count} partitions to match the input; set the \
                 count with --create=N"
            ));
        }
    }
}

/// Copies the failure to open a topic.
fn repeat(error: &ToolError) -> ToolError {
    let kind = match error.client_error() {
        Some(cause) => ToolErrorKind::Client(Box::new(cause.duplicate())),
        None => ToolErrorKind::RecordRejected,
    };
    ToolError { kind, message: error.message.clone(), hint: error.hint.clone() }
}
