//! The record types that formats read and write.

use std::borrow::Cow;

use crate::client::{ConsumerRecord, Fetched, TimestampType};
use crate::types::Offset;

/// A record and its metadata, borrowed from a fetch response or a segment.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// The topic name.
    pub topic: &'a str,
    /// The partition index.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// In milliseconds since 1970.
    pub timestamp: i64,
    /// The metadata of the enclosing batch.
    pub batch: BatchMetadata,
    /// `None` is null.
    pub key: Option<&'a [u8]>,
    /// `None` is null.
    pub value: Option<&'a [u8]>,
    /// The headers in their original order.
    pub headers: &'a [HeaderView<'a>],
    /// The partition's offsets at the time of the fetch.
    pub offsets: LogOffsets,
    /// The zero-based position in the output.
    pub index: u64,
}

impl<'a> RecordView<'a> {
    /// Returns the view of a fetched record. `headers` comes from [`HeaderView::all`].
    pub fn of(
        fetched: &'a Fetched,
        record: &ConsumerRecord<'a>,
        headers: &'a [HeaderView<'a>],
    ) -> RecordView<'a> {
        RecordView {
            topic: fetched.tp().topic.as_str(),
            partition: fetched.tp().partition.get(),
            offset: record.offset.get(),
            timestamp: record.timestamp.map_or(-1, |time| time.0),
            batch: BatchMetadata::of(record),
            key: record.key,
            value: record.value,
            headers,
            offsets: LogOffsets::of(fetched),
            index: 0,
        }
    }
}

/// A header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeaderView<'a> {
    /// The header key, which may not be valid UTF-8.
    pub name: &'a [u8],
    /// `None` is null.
    pub value: Option<&'a [u8]>,
}

impl<'a> HeaderView<'a> {
    /// Returns the headers of a fetched record.
    pub fn all(record: &ConsumerRecord<'a>) -> Vec<HeaderView<'a>> {
        record.headers.map(|header| HeaderView { name: header.key, value: header.value }).collect()
    }
}

/// The batch header fields that apply to each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchMetadata {
    /// Whether the broker assigned the timestamp.
    pub log_append_time: bool,
    /// The partition leader epoch, or -1.
    pub leader_epoch: i32,
    /// The producer id, or -1.
    pub producer_id: i64,
    /// The producer epoch, or -1.
    pub producer_epoch: i16,
    /// Kafka's name of the codec.
    pub compression: &'static str,
    /// Whether the batch is part of a transaction.
    pub transactional: bool,
    /// Whether this is a control batch.
    pub control: bool,
}

impl BatchMetadata {
    /// Returns the metadata of a fetched record's batch.
    pub fn of(record: &ConsumerRecord<'_>) -> BatchMetadata {
        let batch = record.batch;
        BatchMetadata {
            log_append_time: batch.timestamp_type == TimestampType::LogAppendTime,
            leader_epoch: batch.leader_epoch.map_or(-1, |epoch| epoch.get()),
            producer_id: batch.producer.map_or(-1, |(id, _)| id.get()),
            producer_epoch: batch.producer.map_or(-1, |(_, epoch)| epoch.get()),
            compression: batch.compression.name(),
            transactional: batch.transactional,
            control: batch.control,
        }
    }

    /// Returns Kafka's name for the timestamp type.
    pub fn timestamp_type(&self) -> &'static str {
        if self.log_append_time { "LogAppendTime" } else { "CreateTime" }
    }
}

/// The partition offsets in a fetch response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogOffsets {
    /// The log start offset.
    pub log_start: i64,
    /// The last stable offset.
    pub last_stable: i64,
    /// The high watermark.
    pub high_watermark: i64,
}

impl LogOffsets {
    /// Returns the partition's offsets at the time of the fetch.
    pub fn of(fetched: &Fetched) -> LogOffsets {
        let offsets = fetched.partition_offsets();
        let at = |offset: Option<Offset>| offset.map_or(-1, |offset| offset.get());
        LogOffsets {
            log_start: at(offsets.log_start),
            last_stable: at(offsets.last_stable),
            high_watermark: at(offsets.high_watermark),
        }
    }
}

/// A record parsed from input.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InputRecord<'a> {
    /// The topic, if the input specifies one.
    pub topic: Option<Cow<'a, str>>,
    /// The partition, if the input specifies one.
    pub partition: Option<i32>,
    /// In milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// `None` is null.
    pub key: Option<Cow<'a, [u8]>>,
    /// `None` is null.
    pub value: Option<Cow<'a, [u8]>>,
    /// The headers in input order, including duplicates.
    pub headers: Vec<InputHeader<'a>>,
}

/// Returns new bytes for a schema id header if it is given, and else for the key or value.
type IdEdit<'a, E> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<Option<Vec<u8>>, E> + 'a;

impl InputRecord<'_> {
    /// Replaces the schema id of the key or the value, in the `header` that has it or else in the
    /// bytes themselves. Returns whether it has changed.
    pub fn replace_schema_id<E>(
        &mut self,
        is_key: bool,
        header: &str,
        edit: &mut IdEdit<'_, E>,
    ) -> Result<bool, E> {
        let Some(bytes) = (if is_key { &mut self.key } else { &mut self.value }) else {
            return Ok(false);
        };
        let header = self.headers.iter_mut().rfind(|(name, _)| **name == *header.as_bytes());
        let header = header.and_then(|(_, value)| value.as_mut());
        let Some(new) = edit(bytes, header.as_ref().map(|header| &header[..]))? else {
            return Ok(false);
        };
        // Producers in the target hash the key with its new id.
        if is_key && header.is_none() {
            self.partition = None;
        }
        *header.unwrap_or(bytes) = new.into();
        Ok(true)
    }

    /// Copies the parts that are borrowed.
    pub fn into_owned(self) -> InputRecord<'static> {
        let owned = |bytes: Cow<'_, [u8]>| Cow::Owned(bytes.into_owned());
        let headers = self.headers.into_iter().map(|(name, value)| (owned(name), value.map(owned)));
        InputRecord {
            topic: self.topic.map(|topic| Cow::Owned(topic.into_owned())),
            partition: self.partition,
            timestamp: self.timestamp,
            key: self.key.map(owned),
            value: self.value.map(owned),
            headers: headers.collect(),
        }
    }
}

/// A header's key and nullable value.
pub type InputHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);
