//! Holds the outcomes that another thread has prepared, until the sending thread reaches them.

use std::ops::Range;

use klog::client::{Header, NewRecord};
use klog::internal::records::record::InputRecord;
use klog::internal::tools::read::pipeline::PipelineError;
use klog::internal::tools::write::target::{EncodeBuffers, KnownSubjects};
use klog::types::{PartitionIndex, WallMs};

use super::preparer::{Outcome, Preparer};

/// The limit on the memory for one piece of the input, because `--map` can make much of little. The
/// sending thread prepares the rest of the piece.
const STORED_BYTES_MAX: usize = 1 << 20;

/// Prepares records ahead of the sending thread.
pub struct AheadPreparer<'a> {
    preparer: Preparer<'a>,
    subjects: KnownSubjects,
    buffers: EncodeBuffers,
}

/// The outcomes of the records in one piece of the input.
#[derive(Default)]
pub struct PreparedRecords {
    /// All pieces of one buffer share this time, so that timestamps do not go back between them.
    read_at_ms: Option<i64>,
    /// `None` for an input that is no record.
    inputs: Vec<Option<StoredInput>>,
    outcomes: Vec<StoredOutcome>,
    headers: Vec<(Range<usize>, Option<Range<usize>>)>,
    bytes: Vec<u8>,
    is_full: bool,
}

struct StoredInput {
    timestamp: Option<i64>,
    outcomes: Range<usize>,
}

enum StoredOutcome {
    Record(StoredRecord),
    Mismatch(String),
    Unmapped(Box<PipelineError>),
}

/// A prepared record, whose fields are ranges of the lists in [`PreparedRecords`].
struct StoredRecord {
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    /// Stored only for `-T`.
    plain_value: Option<Range<usize>>,
    headers: Range<usize>,
    timestamp: Option<WallMs>,
    partition: Option<PartitionIndex>,
}

/// The results of the parallel stage for one input. Empty by default.
#[derive(Clone, Copy, Default)]
pub struct Ahead<'p> {
    pub read_at_ms: Option<i64>,
    stored: Option<(&'p PreparedRecords, &'p StoredInput)>,
}

/// The stored outcomes of one record.
pub struct StoredOutcomes<'p> {
    prepared: &'p PreparedRecords,
    outcomes: &'p [StoredOutcome],
}

/// An outcome does not fit [`STORED_BYTES_MAX`].
struct Full;

impl<'a> AheadPreparer<'a> {
    pub fn new(preparer: Preparer<'a>, subjects: KnownSubjects) -> AheadPreparer<'a> {
        AheadPreparer { preparer, subjects, buffers: EncodeBuffers::default() }
    }

    /// Adds the outcomes of the next input of a piece, which is `None` if it is no record.
    pub fn add(
        &mut self,
        parsed: Option<&InputRecord<'_>>,
        extra: &[Header<'_>],
        prepared: &mut PreparedRecords,
    ) {
        let Some(parsed) = parsed.filter(|_| !prepared.is_full) else {
            prepared.inputs.push(None);
            return;
        };
        let AheadPreparer { preparer, subjects, buffers } = self;
        let keeps_plain = preparer.options.tee.is_some();
        let read_at_ms = prepared.read_at_ms;
        let start = prepared.outcomes.len();
        let stored = preparer.prepare(parsed, extra, read_at_ms, &mut |outcome: Outcome<'_>| {
            let stored = match outcome {
                Outcome::Record(record, plain_value) => {
                    let mut record = *record;
                    subjects.encode(&mut record, buffers);
                    let plain_value = plain_value.filter(|_| keeps_plain);
                    StoredOutcome::Record(prepared.store(&record, plain_value)?)
                }
                Outcome::Mismatch(reason) => StoredOutcome::Mismatch(reason.to_owned()),
                Outcome::Unmapped(error) => StoredOutcome::Unmapped(Box::new(error.clone())),
            };
            prepared.outcomes.push(stored);
            Ok::<(), Full>(())
        });
        prepared.is_full = stored.is_err();
        let outcomes = start..prepared.outcomes.len();
        let input = StoredInput { timestamp: parsed.timestamp, outcomes };
        prepared.inputs.push(stored.is_ok().then_some(input));
    }
}

impl PreparedRecords {
    /// Reserves room for about this many records, with this much input.
    pub fn new(read_at_ms: i64, count: usize, bytes_len: usize) -> PreparedRecords {
        PreparedRecords {
            read_at_ms: Some(read_at_ms),
            inputs: Vec::with_capacity(count),
            outcomes: Vec::with_capacity(count),
            headers: Vec::new(),
            bytes: Vec::with_capacity(2 * bytes_len),
            is_full: false,
        }
    }

    /// Returns what there is for the input with this index, or for one that is not among them.
    #[inline]
    pub fn ahead(&self, index: Option<usize>) -> Ahead<'_> {
        let input = index.and_then(|index| self.inputs.get(index)?.as_ref());
        Ahead { read_at_ms: self.read_at_ms, stored: input.map(|input| (self, input)) }
    }

    fn store(
        &mut self,
        record: &NewRecord<'_>,
        plain_value: Option<&[u8]>,
    ) -> Result<StoredRecord, Full> {
        let headers_start = self.headers.len();
        for header in record.headers {
            let name = self.store_bytes(header.key)?;
            let value = self.store_part(header.value)?;
            self.headers.push((name, value));
        }
        let lists_len = size_of_val(&self.outcomes[..]) + size_of_val(&self.headers[..]);
        if lists_len > STORED_BYTES_MAX {
            return Err(Full);
        }
        Ok(StoredRecord {
            key: self.store_part(record.key)?,
            value: self.store_part(record.value)?,
            plain_value: self.store_part(plain_value)?,
            headers: headers_start..self.headers.len(),
            timestamp: record.timestamp,
            partition: record.partition,
        })
    }

    #[inline]
    fn store_part(&mut self, part: Option<&[u8]>) -> Result<Option<Range<usize>>, Full> {
        let Some(part) = part else { return Ok(None) };
        self.store_bytes(part).map(Some)
    }

    #[inline]
    fn store_bytes(&mut self, part: &[u8]) -> Result<Range<usize>, Full> {
        let start = self.bytes.len();
        if start + part.len() > STORED_BYTES_MAX {
            return Err(Full);
        }
        self.bytes.extend_from_slice(part);
        Ok(start..self.bytes.len())
    }

    #[inline]
    fn part(&self, range: &Option<Range<usize>>) -> Option<&[u8]> {
        range.clone().map(|range| &self.bytes[range])
    }
}

impl<'p> Ahead<'p> {
    /// Returns the outcomes of the record that the sending thread has parsed from the input. Two
    /// parsers can differ only in its timestamp, whose date order may follow from earlier records.
    #[inline]
    pub fn outcomes_of(self, parsed: &InputRecord<'_>) -> Option<StoredOutcomes<'p>> {
        let (prepared, input) = self.stored.filter(|(_, it)| it.timestamp == parsed.timestamp)?;
        Some(StoredOutcomes { prepared, outcomes: &prepared.outcomes[input.outcomes.clone()] })
    }
}

impl StoredOutcomes<'_> {
    /// Calls `each` as [`Preparer::prepare`] would.
    pub fn replay<E>(self, each: &mut impl FnMut(Outcome<'_>) -> Result<(), E>) -> Result<(), E> {
        let StoredOutcomes { prepared, outcomes } = self;
        for outcome in outcomes {
            match outcome {
                StoredOutcome::Record(stored) => {
                    let headers = prepared.headers[stored.headers.clone()].iter();
                    let headers = Vec::from_iter(headers.map(|(name, value)| Header {
                        key: &prepared.bytes[name.clone()],
                        value: prepared.part(value),
                    }));
                    let record = NewRecord {
                        key: prepared.part(&stored.key),
                        value: prepared.part(&stored.value),
                        headers: &headers,
                        timestamp: stored.timestamp,
                        partition: stored.partition,
                    };
                    each(Outcome::Record(&record, prepared.part(&stored.plain_value)))?;
                }
                StoredOutcome::Mismatch(reason) => each(Outcome::Mismatch(reason))?,
                StoredOutcome::Unmapped(error) => each(Outcome::Unmapped(error))?,
            }
        }
        Ok(())
    }
}
