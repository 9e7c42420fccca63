//! Selects the subjects of a restore, and checks that the backup has those of its records.

use std::collections::BTreeSet;

use super::Restore;
use crate::records::text::list_of;
use crate::registry::serdes::RecordPart;
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::tools::backup::moment::Moment;
use crate::tools::backup::schema_ids::IdSample;
use crate::tools::backup::selected::MomentTopic;
use crate::tools::{ToolError, ToolErrorKind};

/// Leaves only the topics' own subjects, and those that they or their records need.
pub(super) fn select_own_subjects(moment: &mut Moment) {
    let mut others = BTreeSet::from_iter(moment.schemas.subjects().map(str::to_owned));
    for topic in &moment.topics {
        for part in [RecordPart::Key, RecordPart::Value] {
            others.remove(&part.subject(topic.name().as_str()));
        }
    }
    moment.other_subjects.extend(others);
}

impl Restore<'_> {
    /// Returns false if the user has asked for no schemas, or for the registry's own topic.
    pub(super) fn restores_schemas(&self) -> bool {
        let has_topic = self.names.iter().any(|name| name.as_str() == SCHEMAS_TOPIC);
        !self.params.keeps_schema_ids && !has_topic
    }
}

impl Moment {
    /// Fails if verified records have ids whose schemas the backup lacks. The target's registry may
    /// use them for others, now or later.
    pub fn check_schema_ids(&self) -> Result<(), ToolError> {
        if self.topics.iter().any(|topic| topic.name().as_str() == SCHEMAS_TOPIC) {
            return Ok(());
        }
        // Release 0.3.0 did not note what it lacked.
        let has_no_schemas = self.schemas.subjects().next().is_none();
        let mut names = Vec::new();
        for topic in &self.topics {
            if topic.lacks_schemas || (has_no_schemas && self.starts_with_ids(topic)?) {
                names.push(topic.name());
            }
        }
        if names.is_empty() {
            return Ok(());
        }
        let message = format!(
            "the records of {} have schema ids, but the backup lacks their schemas, so consumers \
             could decode them wrongly",
            list_of(names)
        );
        Err(ToolError::new(ToolErrorKind::SchemaConflict, message).hint(
            "if the consumers use the source's registry, or the bytes are no ids, pass \
             --keep-schema-ids",
        ))
    }

    fn starts_with_ids(&self, topic: &MomentTopic) -> Result<bool, ToolError> {
        let mut sample = IdSample::default();
        // An earlier run has checked the records that it has written.
        let mut unwritten = topic.partitions.iter().filter(|it| it.written_end == 0);
        if let Some(partition) = unwritten.find(|it| it.records_count() > 0) {
            partition.for_each_from(&self.files, 0, &mut |_, record| sample.add(record))?;
        }
        Ok(sample.has_ids())
    }
}
