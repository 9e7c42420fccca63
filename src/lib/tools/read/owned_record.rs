//! A record that outlives its fetch response. A reader can buffer millions, so each takes one
//! allocation and few bytes of its own.

use std::sync::Arc;

use super::backward_search::Match;
use crate::client::{ConsumerRecord, Fetched};
use crate::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// The length of a null field. Kafka's lengths are 31-bit numbers.
const NULL_LEN: u32 = u32::MAX;

/// A record that owns its bytes.
#[derive(Clone, Debug)]
pub struct OwnedRecord {
    /// The offset in its partition.
    pub offset: Offset,
    /// In milliseconds since 1970, or -1.
    pub timestamp: i64,
    origin: Arc<Origin>,
    /// The key, the value, and each header's name and value, each after its length as a `u32`.
    fields: Box<[u8]>,
}

/// What neighbouring records usually have in common.
#[derive(Debug, PartialEq, Eq)]
struct Origin {
    tp: TopicPartition,
    batch: BatchMetadata,
    log_offsets: LogOffsets,
}

impl OwnedRecord {
    /// Copies a record. It shares its metadata with `previous` if that is equal.
    pub fn copy(
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
        previous: Option<&OwnedRecord>,
    ) -> OwnedRecord {
        let headers = record.headers.flat_map(|header| [Some(header.key), header.value]);
        let fields = pack([record.key, record.value].into_iter().chain(headers));
        OwnedRecord { fields, ..OwnedRecord::placeholder(fetched, record, previous) }
    }

    /// Copies the view of a stored record.
    pub fn of(view: &RecordView<'_>) -> OwnedRecord {
        const IS_STORED: &str = "a stored record has a topic, a partition and an offset";
        let topic = TopicName::new(view.topic).expect(IS_STORED);
        let tp = TopicPartition::new(topic, PartitionIndex::new(view.partition).expect(IS_STORED));
        let headers = view.headers.iter().flat_map(|header| [Some(header.name), header.value]);
        OwnedRecord {
            offset: Offset::new(view.offset).expect(IS_STORED),
            timestamp: view.timestamp,
            origin: Arc::new(Origin { tp, batch: view.batch, log_offsets: view.offsets }),
            fields: pack([view.key, view.value].into_iter().chain(headers)),
        }
    }

    /// Like [`OwnedRecord::copy`], but leaves out the key, the value and the headers.
    pub fn placeholder(
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
        previous: Option<&OwnedRecord>,
    ) -> OwnedRecord {
        let origin = Origin {
            tp: fetched.tp().clone(),
            batch: BatchMetadata::of(record),
            log_offsets: LogOffsets::of(fetched),
        };
        let origin = match previous {
            Some(previous) if *previous.origin == origin => Arc::clone(&previous.origin),
            Some(_) | None => Arc::new(origin),
        };
        let timestamp = record.timestamp.map_or(-1, |time| time.0);
        OwnedRecord { offset: record.offset, timestamp, origin, fields: Box::default() }
    }

    /// Returns whether this is an [`OwnedRecord::placeholder`].
    pub fn is_placeholder(&self) -> bool {
        self.fields.is_empty()
    }

    /// Calls `f` with a borrowed view of the record.
    pub fn with_view<T>(&self, f: impl FnOnce(&RecordView<'_>) -> T) -> T {
        f(&self.view(&self.headers()))
    }

    /// Returns the headers, for [`OwnedRecord::view`].
    pub fn headers(&self) -> Vec<HeaderView<'_>> {
        let mut rest = &self.fields[..];
        let _key = take_field(&mut rest);
        let _value = take_field(&mut rest);
        let mut headers = Vec::new();
        while let Some(name) = take_field(&mut rest) {
            headers.push(HeaderView { name, value: take_field(&mut rest) });
        }
        headers
    }

    /// Returns a borrowed view of the record, with these headers.
    pub fn view<'a>(&'a self, headers: &'a [HeaderView<'a>]) -> RecordView<'a> {
        let mut rest = &self.fields[..];
        let key = take_field(&mut rest);
        let value = take_field(&mut rest);
        let tp = &self.origin.tp;
        RecordView {
            topic: tp.topic.as_str(),
            partition: tp.partition.get(),
            offset: self.offset.get(),
            timestamp: self.timestamp,
            batch: self.origin.batch,
            key,
            value,
            headers,
            offsets: self.origin.log_offsets,
            index: 0,
        }
    }

    /// Returns the memory that the record takes if it shares nothing.
    pub fn bytes_len(&self) -> usize {
        size_of::<OwnedRecord>() + size_of::<Origin>() + self.fields.len()
    }
}

impl Match for OwnedRecord {
    fn offset(&self) -> i64 {
        self.offset.get()
    }

    fn timestamp(&self) -> i64 {
        self.timestamp
    }
}

fn pack<'a>(fields: impl Iterator<Item = Option<&'a [u8]>> + Clone) -> Box<[u8]> {
    let lens = fields.clone().map(|field| size_of::<u32>() + field.map_or(0, <[u8]>::len));
    let mut packed = Vec::with_capacity(lens.sum());
    for field in fields {
        packed.extend_from_slice(&field.map_or(NULL_LEN, |bytes| bytes.len() as u32).to_ne_bytes());
        packed.extend_from_slice(field.unwrap_or_default());
    }
    packed.into()
}

/// Removes the first field of `rest`. Returns `None` if it is null, or if there is none.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, after_len) = rest.split_first_chunk()?;
    *rest = after_len;
    match u32::from_ne_bytes(*len) {
        NULL_LEN => None,
        len => rest.split_off(..len as usize),
    }
}
