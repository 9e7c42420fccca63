//! The one place where a record meets a topic.
//!
//! A broker acknowledges many records that it does not keep as their writer intends. Every route
//! therefore passes each record to [`Target::admit`], which holds the guards:
//!
//! | Hazard | Module |
//! |---|---|
//! | The record is older than the retention | `expiry` |
//! | A compacted topic has the key in another partition | `placement` |
//! | Two source partitions have the key, so its order is unknown | `split_keys` |
//! | The schema id means another schema in the target's registry | `schema_ids`, `fingerprint` |
//! | The record would redefine a schema in `_schemas` | `schemas_topic` |
//! | Consumers expect a schema that the record lacks | `subjects`, `recent` |
//!
//! A guard sends its requests when the first record needs them, and none for later records.
//! A new guard must also tell `Target::admits_unread` when it needs records.

mod create;
mod expiry;
mod fingerprint;
mod key_sample;
mod placement;
mod recent;
mod schema_ids;
mod schemas_topic;
mod split_keys;
mod subjects;
mod targets;
mod topic;

use std::sync::Arc;

use crate::client::{ClientError, ConfigEntry, NewRecord, Producer, TopicWriter};
use crate::registry::serdes::RecordPart;
use crate::schema::Schema;
use crate::tools::{Endpoint, Reporter, ToolError};
use crate::types::{Offset, PartitionIndex, TopicName, WallMs};
pub use create::{CreateSpec, create_deleted_topics};
use expiry::ExpiryCheck;
pub use expiry::OnExpired;
pub use fingerprint::SchemaFingerprints;
use placement::KeyPlacement;
pub use schema_ids::SchemaIdCheck;
pub(in crate::tools) use schema_ids::{id_header, schema_id};
use schemas_topic::SchemasTopicCheck;
pub use schemas_topic::check_schema_conflicts;
pub(in crate::tools) use schemas_topic::find_registry_topic;
use split_keys::SplitKeyCheck;
pub use split_keys::SplitKeys;
use subjects::SubjectEncoder;
pub use subjects::{EncodeBuffers, KnownSubjects, Subjects};
pub use targets::Targets;
use topic::Topic;

/// A topic that records are written to. It outlives the producers that write them.
pub struct Target<'a> {
    topic: Topic<'a>,
    rules: TargetRules<'a>,
    writer: Option<TopicWriter>,
    expiry: ExpiryCheck,
    placement: KeyPlacement,
    split_keys: SplitKeyCheck,
    /// Set for a registry's topic, unless the records come from a topic that was checked as a whole.
    schemas_topic: Option<SchemasTopicCheck>,
    encoder: Option<SubjectEncoder>,
    /// Whether the next value is the first, which shows whether the records are plain JSON.
    checks_plain: bool,
}

/// What a route knows about its records, and what the user has allowed.
#[derive(Clone, Default)]
pub struct TargetRules<'a> {
    /// The topic that the records are copied from, and its cluster.
    pub source: Option<(Endpoint<'a>, TopicName)>,
    /// Whether to write records that would expire, or that compaction would treat wrongly.
    pub allows_loss: bool,
    /// Applies unless `allows_loss` is set.
    pub on_expired: OnExpired,
    /// Whether the user has named the client's partitioner. Otherwise it is only a default.
    pub names_partitioner: bool,
    /// Whether the partition of a record was chosen for another topic, and must fit its key here.
    pub checks_partitions: bool,
    /// Which keys must come from a single source partition, if the topic is compacted.
    pub split_keys: SplitKeys,
    /// Set for a copy between clusters that keeps schema ids.
    pub schema_ids: Option<SchemaIdCheck<'a>>,
    /// Set for a dump, whose lines may have the fingerprints of their schemas.
    pub fingerprints: Option<Arc<SchemaFingerprints>>,
    /// Whether the user has left open how to write keys, and values. They must then have schema ids
    /// if the topic's records do.
    pub unspecified_schemas: [bool; 2],
    /// Set if [`Target::encode`] is to apply the topic's subjects to those parts.
    pub subjects: Option<Subjects>,
    /// Why there are no `subjects`, if the registry's config is invalid.
    pub registry_error: Option<String>,
}

/// Where a record comes from.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin<'r> {
    /// Its partition in the source topic or in the dump.
    pub partition: Option<PartitionIndex>,
    /// Its offset in the source topic, or else its number in the input.
    pub number: u64,
    /// The text that it was parsed from, if any.
    pub input: &'r [u8],
}

impl Origin<'_> {
    /// Returns the origin of a record in the source topic.
    pub fn at(partition: PartitionIndex, offset: Offset) -> Origin<'static> {
        Origin { partition: Some(partition), number: offset.get().unsigned_abs(), input: &[] }
    }
}

impl<'a> Target<'a> {
    /// Names a topic, without sending a request.
    pub fn new(
        endpoint: Endpoint<'a>,
        name: TopicName,
        rules: TargetRules<'a>,
        reporter: &'a dyn Reporter,
    ) -> Target<'a> {
        let holds_schemas = schemas_topic::is_registry_topic(&name);
        let checks_schemas = holds_schemas && rules.source.is_none() && !rules.allows_loss;
        let subjects = if holds_schemas { None } else { rules.subjects.clone() };
        Target {
            writer: None,
            expiry: ExpiryCheck::new(&rules),
            placement: KeyPlacement::new(&rules),
            split_keys: SplitKeyCheck::new(&rules),
            schemas_topic: checks_schemas.then(SchemasTopicCheck::default),
            encoder: subjects
                .map(|subjects| SubjectEncoder::start(subjects, rules.unspecified_schemas, &name)),
            checks_plain: !rules.allows_loss,
            topic: Topic::new(endpoint, name, reporter),
            rules,
        }
    }

    /// Opens a topic for records that have failed. Fails if it does not exist or is compacted,
    /// which must not go unnoticed until a record fails.
    pub fn for_dead_letters(
        endpoint: Endpoint<'a>,
        name: TopicName,
        reporter: &'a dyn Reporter,
    ) -> Result<Target<'a>, ToolError> {
        let allows_creation = endpoint.client.config().allow_auto_create;
        match endpoint.wait(endpoint.client.topic(&name, allows_creation)) {
            Ok(_) => {}
            Err(error @ ClientError::UnknownTopic { .. }) => {
                let message = format!("the dead-letter topic '{name}' does not exist");
                let error = ToolError { message, ..error.into() };
                return Err(error.hint(format!("run: klog topic create {name}")));
            }
            Err(error) => return Err(error.into()),
        }

        let mut target = Target::new(endpoint, name, TargetRules::default(), reporter);
        if target.topic.is_compacted()? == Some(true) {
            let message = format!(
                "the dead-letter topic '{}' is compacted, so it would keep only the last dead \
                 letter of each key",
                target.name()
            );
            let hint = "choose a topic with cleanup.policy=delete";
            return Err(ToolError::invalid(message).hint(hint));
        }
        Ok(target)
    }

    /// Returns the topic's name.
    pub fn name(&self) -> &TopicName {
        &self.topic.name
    }

    /// Starts to fetch the topic's configs in the background, so that no record waits for them.
    pub fn prefetch(&mut self) {
        self.topic.prefetch();
    }

    /// Returns the topic's configs, or `None` if the broker refuses to describe them.
    pub fn configs(&mut self) -> Result<Option<&[ConfigEntry]>, ClientError> {
        self.topic.configs()
    }

    /// Returns whether the topic is compacted, or has configs that cannot be read.
    pub fn may_be_compacted(&mut self) -> Result<bool, ClientError> {
        self.topic.may_be_compacted()
    }

    /// Takes a writer from `producer`. Call it again for each new producer, and after the topic has
    /// gained partitions.
    pub fn attach(&mut self, producer: &Producer) -> Result<(), ClientError> {
        self.writer = Some(self.topic.endpoint.wait(producer.topic(&self.topic.name))?);
        Ok(())
    }

    /// Returns the writer for the records that [`Target::admit`] has passed.
    ///
    /// # Panics
    ///
    /// Panics before [`Target::attach`].
    #[inline]
    pub fn writer(&mut self) -> &mut TopicWriter {
        self.writer.as_mut().expect("the target is attached to a producer")
    }

    /// Returns the schema with which [`Target::encode`] encodes values, if there is one.
    pub fn value_schema(&mut self) -> Result<Option<&Schema>, ToolError> {
        let Some(encoder) = &mut self.encoder else { return Ok(None) };
        let serializer = encoder.serializer(&self.topic, RecordPart::Value)?;
        Ok(serializer.and_then(|serializer| serializer.schema()))
    }

    /// Returns the subjects that [`Target::encode`] has found so far, without a request.
    pub fn known_subjects(&self) -> KnownSubjects {
        self.encoder.as_ref().map(SubjectEncoder::known).unwrap_or_default()
    }

    /// Encodes a key or value that has no schema id with the topic's subject, if the topic is empty
    /// or its last records have ids. Call it before [`Target::admit`].
    ///
    /// Fails with [`RecordRejected`](crate::tools::ToolErrorKind::RecordRejected) if only this
    /// record does not match the schema.
    #[inline]
    pub fn encode<'r>(
        &mut self,
        record: &mut NewRecord<'r>,
        buffers: &'r mut EncodeBuffers,
    ) -> Result<(), ToolError> {
        match &mut self.encoder {
            Some(encoder) => encoder.encode(&self.topic, record, buffers),
            None => Ok(()),
        }
    }

    /// Admits plain JSON from now on, whatever the topic's last records are.
    pub(in crate::tools) fn allow_plain(&mut self) {
        self.checks_plain = false;
    }

    /// Shows the guards a record that [`Target::admit`] will get later. They can then judge a dump
    /// by more than its first line, and fail before any of it is written.
    pub fn expect(&mut self, record: &NewRecord<'_>, origin: Origin<'_>) -> Result<(), ToolError> {
        if let (Some(key), Some(partition)) = (record.key, record.partition) {
            let count = self.partitions_count();
            self.placement.expect(&mut self.topic, (key, partition), origin.number, count)?;
        }
        if let Some(check) = &mut self.schemas_topic {
            check.expect(record);
        }
        self.check_schema_ids(record, origin)
    }

    /// Fails if the topic would not keep the record as intended, or if its consumers would misread
    /// it. May choose the partition of a record that has none, and changes nothing else.
    #[inline]
    pub fn admit(
        &mut self,
        record: &mut NewRecord<'_>,
        origin: Origin<'_>,
    ) -> Result<(), ToolError> {
        if self.checks_plain && recent::has_content(record.value) {
            subjects::check_plain(&self.topic, &self.rules, self.encoder.as_ref(), record)?;
            self.checks_plain = false;
        }
        if let Some(time) = record.timestamp {
            self.expiry.check(&mut self.topic, &self.rules, time)?;
        }
        if let Some(key) = record.key {
            self.admit_key((key, record.value.is_none()), &mut record.partition, origin)?;
        }
        if let Some(check) = &mut self.schemas_topic {
            check.check(&self.topic, record)?;
        }
        self.check_schema_ids(record, origin)
    }

    /// Returns whether a batch that keeps its partition passes every guard, whatever its records
    /// contain. `first_time` is the timestamp of its first record. If not, each record must pass
    /// [`Target::admit`], which is the only one that refuses.
    pub(in crate::tools) fn admits_unread(&mut self, first_time: WallMs) -> bool {
        let needs_records = self.checks_plain
            || self.split_keys.checks_kept_keys()
            || self.placement.checks_partitions()
            || self.schemas_topic.is_some()
            || self.rules.fingerprints.is_some();
        if needs_records || !self.expiry.retains_batch(&mut self.topic, first_time) {
            return false;
        }
        self.rules.schema_ids.as_ref().is_none_or(SchemaIdCheck::passes_any_id)
    }

    #[inline]
    fn admit_key(
        &mut self,
        (key, is_tombstone): (&[u8], bool),
        partition: &mut Option<PartitionIndex>,
        origin: Origin<'_>,
    ) -> Result<(), ToolError> {
        if let Some(from) = origin.partition {
            self.split_keys.check(
                &mut self.topic,
                &self.rules,
                (key, from),
                partition.is_none(),
            )?;
        }
        match *partition {
            None if self.placement.places_keys() => {
                let count = self.partitions_count();
                *partition = self.placement.place(
                    &mut self.topic,
                    &self.rules,
                    (key, is_tombstone),
                    count,
                )?;
            }
            Some(kept) if self.placement.checks_partitions() => {
                let count = self.partitions_count();
                self.placement.check(&mut self.topic, (key, kept), origin.number, count)?;
            }
            None | Some(_) => {}
        }
        Ok(())
    }

    #[inline]
    fn check_schema_ids(
        &self,
        record: &NewRecord<'_>,
        origin: Origin<'_>,
    ) -> Result<(), ToolError> {
        if let Some(schema_ids) = &self.rules.schema_ids {
            schema_ids.check(record)?;
        }
        match &self.rules.fingerprints {
            Some(fingerprints) => fingerprints.check(&self.topic, record, origin.input),
            None => Ok(()),
        }
    }

    #[inline]
    fn partitions_count(&self) -> usize {
        match &self.writer {
            Some(writer) => writer.partitions_count(),
            None => self.topic.partitions_count(),
        }
    }
}
