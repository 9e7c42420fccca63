//! The records that `--order time`, `--tail` and `--exec` buffer. There can be millions, so each
//! takes one allocation and few bytes of its own.

use std::sync::Arc;

use klog::client::{ConsumerRecord, Fetched};
use klog::internal::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use klog::internal::tools::read::backward_search::Match;
use klog::types::{Offset, TopicPartition};

/// The length of a null field. Kafka's lengths are 31-bit numbers.
const NULL_LEN: u32 = u32::MAX;

/// A record that owns its bytes.
#[derive(Clone, Debug)]
pub struct OwnedRecord {
    pub offset: Offset,
    pub timestamp: i64,
    origin: Arc<Origin>,
    /// The key, the value, and each header's name and value, each after its length as a `u32`.
    fields: Box<[u8]>,
}

/// What neighbouring records usually have in common.
#[derive(Debug, Default, PartialEq, Eq)]
struct Origin {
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
        let fields = || {
            [record.key, record.value]
                .into_iter()
                .chain(record.headers.flat_map(|header| [Some(header.key), header.value]))
        };
        let mut packed = Vec::with_capacity(
            fields().map(|field| size_of::<u32>() + field.map_or(0, <[u8]>::len)).sum(),
        );
        for field in fields() {
            packed.extend_from_slice(
                &field.map_or(NULL_LEN, |bytes| bytes.len() as u32).to_ne_bytes(),
            );
            packed.extend_from_slice(field.unwrap_or_default());
        }

        OwnedRecord { fields: packed.into(), ..OwnedRecord::placeholder(fetched, record, previous) }
    }

    /// Like [`OwnedRecord::copy`], but leaves out the key, the value and the headers.
    pub fn placeholder(
        fetched: &Fetched,
        record: &ConsumerRecord<'_>,
        previous: Option<&OwnedRecord>,
    ) -> OwnedRecord {
        let origin =
            Origin { batch: BatchMetadata::of(record), log_offsets: LogOffsets::of(fetched) };
        let origin = match previous {
            Some(previous) if *previous.origin == origin => Arc::clone(&previous.origin),
            Some(_) | None => Arc::new(origin),
        };
        let timestamp = record.timestamp.map_or(-1, |time| time.0);
        OwnedRecord { offset: record.offset, timestamp, origin, fields: Box::default() }
    }

    pub fn is_placeholder(&self) -> bool {
        self.fields.is_empty()
    }

    /// Returns a record whose contents take `bytes_len` bytes.
    #[cfg(test)]
    pub fn sample(offset: i64, timestamp: i64, bytes_len: usize) -> OwnedRecord {
        OwnedRecord {
            offset: super::sample::offset(offset),
            timestamp,
            origin: Arc::default(),
            fields: vec![0; bytes_len].into(),
        }
    }

    /// Calls `f` with a borrowed view of the record.
    pub fn with_view<T>(&self, tp: &TopicPartition, f: impl FnOnce(&RecordView<'_>) -> T) -> T {
        f(&self.view(tp, &mut Vec::new()))
    }

    /// Returns a borrowed view of the record. `headers` must be empty, and receives its headers.
    pub fn view<'v, 'r: 'v>(
        &'r self,
        tp: &'r TopicPartition,
        headers: &'v mut Vec<HeaderView<'r>>,
    ) -> RecordView<'v> {
        let mut rest = &self.fields[..];
        let key = take_field(&mut rest);
        let value = take_field(&mut rest);
        while let Some(name) = take_field(&mut rest) {
            headers.push(HeaderView { name, value: take_field(&mut rest) });
        }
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

/// Removes the first field of `rest`. Returns `None` if it is null, or if there is none.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, after_len) = rest.split_first_chunk()?;
    *rest = after_len;
    match u32::from_ne_bytes(*len) {
        NULL_LEN => None,
        len => rest.split_off(..len as usize),
    }
}
