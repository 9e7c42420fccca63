//! The record types that formats read and write.

use std::borrow::Cow;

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
    pub marks: LogOffsets,
    /// The zero-based position in the output.
    pub index: u64,
}

/// A header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeaderView<'a> {
    /// The header key, which may not be valid UTF-8.
    pub name: &'a [u8],
    /// `None` is null.
    pub value: Option<&'a [u8]>,
}

/// The batch header fields that apply to each record.
#[derive(Clone, Copy, Debug, Default)]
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
    /// Returns Kafka's name for the timestamp type.
    pub fn timestamp_type(&self) -> &'static str {
        if self.log_append_time { "LogAppendTime" } else { "CreateTime" }
    }
}

/// The partition offsets in a fetch response.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogOffsets {
    /// The log start offset.
    pub log_start: i64,
    /// The last stable offset.
    pub last_stable: i64,
    /// The high watermark.
    pub high_watermark: i64,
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

/// A header's key and nullable value.
pub type InputHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);
