//! Stops records that a broker would acknowledge but not keep as intended: those past the topic's
//! retention, and those that a later tombstone would miss.

use std::collections::BTreeSet;

use klog::client::{AlterConfig, AlterOp, ConfigResource, NewRecord, TopicWriter};
use klog::internal::tools::admin::expiry::ExpiryCheck;
use klog::internal::tools::admin::retention::RETENTION_MS;
use klog::internal::tools::admin::topic_config::policy_of;
use klog::internal::tools::{ToolError, ToolErrorKind};
use klog::types::{PartitionIndex, TopicName, WallMs};

use super::options::{OnExpired, Options};
use crate::error::{Code, Failure};
use crate::session::Session;

/// Checks each record before it is sent.
pub struct LossGuard<'a> {
    session: &'a Session,
    options: &'a Options,
    expiry: ExpiryCheck,
    /// Only older timestamps need a check.
    checked_before: WallMs,
    /// The topics that this run has created.
    created: BTreeSet<TopicName>,
    /// Whether to compare the partitions in the input with those of the keys.
    checks_keys: bool,
    /// The topics in which a key may stay in another partition than its own.
    uncompacted: BTreeSet<TopicName>,
}

impl<'a> LossGuard<'a> {
    pub fn new(session: &'a Session, options: &'a Options) -> LossGuard<'a> {
        LossGuard {
            session,
            options,
            expiry: ExpiryCheck::default(),
            checked_before: match options.expired {
                OnExpired::Allow => WallMs(0),
                OnExpired::Stop | OnExpired::Keep => ExpiryCheck::checked_before(),
            },
            created: BTreeSet::new(),
            checks_keys: options.partition.is_none() && !options.keeps_partitions,
            uncompacted: BTreeSet::new(),
        }
    }

    /// Records that this run has created a topic.
    pub fn on_created(&mut self, topic: &TopicName) {
        self.created.insert(topic.clone());
    }

    /// Fails if the run must stop before this record. `number` counts from 1.
    #[inline]
    pub fn check(
        &mut self,
        writer: &TopicWriter,
        record: &NewRecord<'_>,
        number: u64,
    ) -> anyhow::Result<()> {
        if let Some(time) = record.timestamp
            && (WallMs(0)..self.checked_before).contains(&time)
        {
            self.check_age(writer.topic(), time)?;
        }
        if self.checks_keys
            && let (Some(partition), Some(key)) = (record.partition, record.key)
        {
            self.check_key(writer, key, partition, number)?;
        }
        Ok(())
    }

    fn check_age(&mut self, topic: &TopicName, time: WallMs) -> anyhow::Result<()> {
        match self.expiry.check(None, (self.session.endpoint(), topic), time) {
            Err(error) if matches!(error.kind, ToolErrorKind::RecordExpired) => {
                if self.options.expired != OnExpired::Keep && !self.created.contains(topic) {
                    let hint = "set retention.ms=-1 on it with --keep-expired, or write such \
                         records anyway with --allow-expired";
                    return Err(error.hint(hint).into());
                }
                self.disable_retention(topic, &error)?;
            }
            checked => checked?,
        }
        if self.options.topic.is_some() {
            self.checked_before = time;
        }
        Ok(())
    }

    fn disable_retention(
        &mut self,
        topic: &TopicName,
        expired: &ToolError,
    ) -> Result<(), ToolError> {
        let session = self.session;
        let admin = session.client.admin();
        let resource = ConfigResource::topic(topic.as_str());
        let changes =
            [AlterConfig { name: RETENTION_MS.to_owned(), op: AlterOp::Set("-1".to_owned()) }];
        if let Err(error) = session.block_on(admin.alter_configs(&resource, &changes, false)) {
            return Err(ToolError::from(error)
                .context(format!("{expired}; cannot set retention.ms=-1"))
                .hint(
                    "have its retention raised, or write such records anyway with --allow-expired",
                ));
        }
        self.expiry.allow(topic);
        session.out.info(format!("set retention.ms=-1 on topic '{topic}' to keep old records"));
        Ok(())
    }

    fn check_key(
        &mut self,
        writer: &TopicWriter,
        key: &[u8],
        kept: PartitionIndex,
        number: u64,
    ) -> anyhow::Result<()> {
        let topic = writer.topic();
        let count = writer.partitions_count();
        let partitioner = self.session.client.config().producer.partitioner;
        let exists = usize::try_from(kept.get()).is_ok_and(|index| index < count);
        let Some(of_key) = partitioner.partition_of_key(key, count) else { return Ok(()) };
        if of_key == kept || !exists || self.uncompacted.contains(topic) {
            return Ok(());
        }

        let mismatch = format!(
            "record {number} keeps partition {kept} from the input, but its key maps to \
             {topic}-{of_key}"
        );
        let compaction = match self.session.topic_configs(topic.as_str()) {
            Ok(entries) if policy_of(&entries).contains("compact") => Some("is compacted"),
            Ok(_) => None,
            Err(error) if error.is_retriable() => return Err(error.into()),
            Err(_) => Some("has configs that cannot be read, so it may be compacted"),
        };
        if let Some(compaction) = compaction {
            let message =
                format!("{mismatch}; the topic {compaction}, and a tombstone would not delete it");
            let hint = "partition all records by key with --partitioner murmur2, or pass \
                 --keep-partitions if the topic's producers partition like the input";
            return Err(Failure::failed(Code::WrongPartition, message).hint(hint).into());
        }

        if self.uncompacted.is_empty() {
            self.session.out.warn(format!(
                "{mismatch}; to partition all records by key, use --partitioner murmur2"
            ));
        }
        self.uncompacted.insert(topic.clone());
        self.checks_keys = self.options.topic.is_none();
        Ok(())
    }
}
