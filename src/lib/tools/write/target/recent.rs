//! Reads a topic's last records, which show whether its consumers expect schema ids.

use super::key_sample::{stored_ranges, tails};
use super::schema_ids::id_header;
use super::topic::unless_refused;
use crate::client::{Client, ClientError, Consumer, Header, Isolation};
use crate::registry::serdes::{RecordPart, has_glue_header, has_schema_id};
use crate::tools::ToolError;
use crate::tools::read::blocking::for_each_before;
use crate::tools::read::source::{Ranges, Source};
use crate::tools::reporter::Silent;
use crate::types::TopicName;

/// How many offsets are read from the end of how many partitions.
const RECENT_OFFSETS: i64 = 16;
const RECENT_PARTITIONS: usize = 4;

/// The keys or the values of a topic's last records, except for tombstones and blank values.
#[derive(Default)]
pub(super) struct RecentParts {
    pub count: usize,
    ids_count: usize,
    /// The last one that has a schema id, and its schema id header.
    pub with_id: Option<(Vec<u8>, Option<Vec<u8>>)>,
}

impl RecentParts {
    /// Returns `None` if the client may not read the topic.
    pub async fn read(
        client: &Client,
        name: &TopicName,
        part: RecordPart,
    ) -> Result<Option<RecentParts>, ClientError> {
        let mut recent = RecentParts::default();
        let added = recent.add(client, name, part).await;
        let Err(error) = added else { return Ok(Some(recent)) };
        match error.client_error() {
            Some(error) => unless_refused(Err(error.duplicate())),
            None => Ok(None),
        }
    }

    /// Goes by the majority, because one stray record must not change how a topic is written.
    pub fn have_ids(&self) -> bool {
        self.ids_count * 2 > self.count
    }

    /// Returns whether the last schema id is one of AWS Glue.
    pub fn are_from_glue(&self) -> bool {
        matches!(&self.with_id, Some((bytes, None)) if has_glue_header(bytes))
    }

    async fn add(
        &mut self,
        client: &Client,
        name: &TopicName,
        part: RecordPart,
    ) -> Result<(), ToolError> {
        // An open transaction must not make the topic look empty.
        let isolation = Isolation::ReadUncommitted;
        let stored = stored_ranges(client, name, isolation).await?;
        let stored: Ranges = stored.into_iter().take(RECENT_PARTITIONS).collect();
        if stored.is_empty() {
            return Ok(());
        }

        let mut source = Source::new(Consumer::with_isolation(client, isolation), &Silent);
        source.read(tails(&stored, RECENT_OFFSETS)).await?;
        while let Some((fetched, end)) = source.next_existing().await? {
            for_each_before::<ClientError>(&fetched, end, |record| {
                let bytes = match part {
                    RecordPart::Key => record.value.and(record.key),
                    RecordPart::Value if has_content(record.value) => record.value,
                    RecordPart::Value => None,
                };
                let Some(bytes) = bytes else { return Ok(()) };
                let headers: Vec<Header<'_>> = record.headers.collect();
                let header = id_header(&headers, part);
                self.count += 1;
                if has_schema_id(bytes, header) {
                    self.ids_count += 1;
                    self.with_id = Some((bytes.to_vec(), header.map(<[u8]>::to_vec)));
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Returns whether a record with this value can show how a topic is written.
pub(super) fn has_content(value: Option<&[u8]>) -> bool {
    value.is_some_and(|value| !value.trim_ascii_start().is_empty())
}
