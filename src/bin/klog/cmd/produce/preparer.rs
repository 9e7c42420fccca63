//! The work on a record that needs no broker: `--where`, `--map`, the flags and the schemas.

use std::borrow::Cow;

use klog::client::{Header, NewRecord};
use klog::internal::records::record::InputRecord;
use klog::internal::tools::read::pipeline::PipelineError;
use klog::types::{PartitionIndex, WallMs};

use super::encoding::RecordEncoder;
use super::map::RecordMapper;
use super::options::Options;

/// Turns parsed records into those that are sent. Each thread has its own.
pub struct Preparer<'a> {
    pub options: &'a Options,
    pub mapper: Option<RecordMapper<'a>>,
    pub encoder: RecordEncoder,
}

/// One result of a parsed record. With `--where` or `--map`, it can have any number of them.
#[derive(Clone, Copy)]
pub enum Outcome<'r> {
    /// A record, and its value before it was encoded.
    Record(&'r NewRecord<'r>, Option<&'r [u8]>),
    /// Why a record does not match its schema.
    Mismatch(&'r str),
    /// The failure of `--where` or `--map`.
    Unmapped(&'r PipelineError),
}

impl<'a> Preparer<'a> {
    /// Returns whether records are mapped or encoded.
    pub fn has_work(&self) -> bool {
        self.mapper.is_some() || self.encoder.encodes()
    }

    /// Returns a copy for another thread, unless the next records must be mapped in order.
    pub fn fork(&self) -> Option<Preparer<'a>> {
        let mapper = match &self.mapper {
            Some(mapper) => Some(mapper.fork()?),
            None => None,
        };
        Some(Preparer { options: self.options, mapper, encoder: self.encoder.fork() })
    }

    /// Calls `each` with the outcomes of a record, whose `extra` headers follow all others. To an
    /// expression, a record without a timestamp has `read_at_ms`, or else the current time.
    #[inline(always)]
    pub fn prepare<E>(
        &mut self,
        parsed: &InputRecord<'_>,
        extra: &[Header<'_>],
        read_at_ms: Option<i64>,
        each: &mut impl FnMut(Outcome<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Preparer { options, mapper, encoder } = self;
        let Some(mapper) = mapper else { return encode(options, encoder, parsed, extra, each) };
        mapper.apply(parsed, extra, read_at_ms, |mapped| {
            let records = match mapped {
                Ok(records) => records,
                Err(error) => return each(Outcome::Unmapped(&error)),
            };
            for record in &records {
                encode(options, encoder, record, &[], each)?;
            }
            Ok(())
        })
    }
}

/// Applies the flags and the schemas to a record.
#[inline(always)]
fn encode<E>(
    options: &Options,
    encoder: &mut RecordEncoder,
    parsed: &InputRecord<'_>,
    extra: &[Header<'_>],
    each: &mut impl FnMut(Outcome<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let headers = headers_of(options, encoder, parsed, extra);
    let mut record = record_of(options, parsed, &headers);
    let plain_value = record.value;
    match encoder.encode(&mut record) {
        Ok(()) => each(Outcome::Record(&record, plain_value)),
        Err(reason) => each(Outcome::Mismatch(&reason)),
    }
}

/// Applies the flags to a parsed record.
#[inline]
fn record_of<'r>(
    options: &'r Options,
    parsed: &'r InputRecord<'_>,
    headers: &'r [Header<'r>],
) -> NewRecord<'r> {
    let input_partition =
        if options.has_partitioner { None } else { parsed.partition.and_then(PartitionIndex::new) };
    let input_timestamp = if options.traffic.retimes { None } else { parsed.timestamp };
    NewRecord {
        key: parsed.key.as_deref().or(options.key.as_deref()),
        value: parsed.value.as_deref().filter(|value| !(options.empty_is_null && value.is_empty())),
        headers,
        timestamp: options.timestamp.or(input_timestamp.map(WallMs)),
        partition: options.partition.or(input_partition),
    }
}

/// Returns the record's own headers, followed by those of `-H` and the `extra` ones.
#[inline]
fn headers_of<'r>(
    options: &'r Options,
    encoder: &RecordEncoder,
    parsed: &'r InputRecord<'_>,
    extra: &'r [Header<'r>],
) -> Cow<'r, [Header<'r>]> {
    // The mapper has added them.
    let common = if options.pipeline.is_some() { &[][..] } else { &options.headers };
    if parsed.headers.is_empty() && common.is_empty() {
        return Cow::Borrowed(extra);
    }
    let own =
        parsed.headers.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    let common = common.iter().map(|(name, value)| Header { key: name, value: value.as_deref() });
    let all = own.chain(common).chain(extra.iter().copied());
    Cow::Owned(all.filter(|header| !encoder.replaces(header)).collect())
}
