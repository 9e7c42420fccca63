//! The filters of a pipeline. A record must pass all of them, and the cheapest run first.

use siphasher::sip::SipHasher;

use super::decode::{Decoder, Nesting};
use super::error::{PipelineError, PipelineErrorKind, Problem, at};
use super::expression::Expression;
use super::needs::{Need, Needs};
use crate::client::Partitioner;
use crate::records::filter::RecordFilter;
use crate::records::jq::JqFilter;
use crate::records::record::RecordView;
use crate::registry::serdes::{Decoding, Serializer};
use crate::schema::Scalars;
use crate::tools::ToolError;

const SAMPLE_NEEDS: Needs = Needs::of_key(Need::Passed);
const KEY_NEEDS: Needs = Needs::of_key(Need::Parsed);
const SCHEMA_ID_LEN: usize = 5;

/// The conditions that a record must meet.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Its key.
    pub key: Option<KeyFilter>,
    /// The share of keys to keep.
    pub sample: Option<Sample>,
    /// Regular expressions.
    pub grep: Vec<RecordFilter>,
    /// Expressions that must [hold](Expression::holds).
    pub conditions: Vec<Expression>,
}

impl Selection {
    /// Returns whether every record is selected.
    pub fn is_empty(&self) -> bool {
        self.key.is_none()
            && self.sample.is_none()
            && self.grep.is_empty()
            && self.conditions.is_empty()
    }

    /// Removes the tests of the value and the headers, and returns whether there were any.
    pub(super) fn relax(&mut self) -> bool {
        let mut is_relaxed = !self.grep.iter().all(RecordFilter::reads_key);
        self.grep.retain(RecordFilter::reads_key);
        for condition in &mut self.conditions {
            is_relaxed |= condition.relax(JqFilter::relaxed_condition);
        }
        is_relaxed
    }

    pub(super) fn needs(&self) -> Needs {
        let key = self.key.iter().filter(|key| key.partitioner.is_none()).map(|_| KEY_NEEDS);
        key.chain(self.sample.map(|_| SAMPLE_NEEDS))
            .chain(self.grep.iter().map(needs_of_grep))
            .chain(self.conditions.iter().map(Expression::condition_needs))
            .fold(Needs::default(), Needs::max)
    }

    pub(super) fn matches(
        &self,
        record: &RecordView<'_>,
        decoder: &mut Decoder,
        problems: &mut Vec<Problem>,
    ) -> Result<bool, PipelineError> {
        if let Some(key) = &self.key {
            let is_match = key.matches(record, decoder, problems)?;
            if !is_match {
                return Ok(false);
            }
        }
        if let Some(sample) = self.sample {
            decoder.require(record, SAMPLE_NEEDS, problems)?;
            let mut headers = Vec::new();
            let (view, _) = decoder.view(record, SAMPLE_NEEDS, Nesting::Never, &mut headers);
            if !sample.includes(&view) {
                return Ok(false);
            }
        }
        for grep in &self.grep {
            let needs = needs_of_grep(grep);
            decoder.require(record, needs, problems)?;
            let mut headers = Vec::new();
            let (view, _) = decoder.view(record, needs, Nesting::Never, &mut headers);
            if !grep.matches(&view) {
                return Ok(false);
            }
        }
        for condition in &self.conditions {
            let needs = condition.condition_needs();
            decoder.require_fields(record, needs, problems)?;
            let mut headers = Vec::new();
            let (view, embed) = decoder.view(record, needs, Nesting::Always, &mut headers);
            match condition.holds(&view, embed, problems) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(PipelineError { kind: PipelineErrorKind::Expression { name, .. }, .. })
                    if decoder.policy.edits =>
                {
                    let message = format!("{name} failed{}", at(record));
                    return Err(PipelineError { kind: PipelineErrorKind::Unmappable, message });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

/// Selects the records with one key.
#[derive(Clone, Debug)]
pub struct KeyFilter {
    /// The key as it is decoded, or with a partitioner as it is stored.
    key: Vec<u8>,
    /// The key if it is an integer, which a producer may have stored in binary.
    number: Option<i64>,
    partitioner: Option<Partitioner>,
    /// The result of the partitioner.
    partition: Option<i32>,
}

impl KeyFilter {
    /// Selects the records whose decoded key is `key`, in any partition.
    pub fn new(key: &str) -> KeyFilter {
        KeyFilter { key: key.into(), number: integer_of(key), partitioner: None, partition: None }
    }

    /// Selects them only in the partition that `partitioner` assigns. It hashes the stored bytes,
    /// so `decoding`, the deserializer of keys, must determine those.
    pub fn partitioned(
        key: &str,
        partitioner: Partitioner,
        decoding: Option<&Decoding>,
    ) -> Result<KeyFilter, ToolError> {
        let mut stored = Vec::new();
        match decoding {
            None | Some(Decoding::Auto | Decoding::Raw) => stored.extend(key.bytes()),
            Some(Decoding::Primitive(primitive)) => Serializer::primitive(primitive.clone())
                .encode(key.as_bytes(), Scalars::Typed, &mut stored)
                .map_err(|error| ToolError::invalid(format!("invalid --key: {error}")))?,
            Some(Decoding::Registered(_) | Decoding::Local(_)) => {
                return Err(ToolError::invalid(
                    "cannot use --partitioner for keys with a schema: their bytes depend on the \
                     writer",
                )
                .hint("omit --partitioner to search all partitions"));
            }
        }
        Ok(KeyFilter {
            key: stored,
            number: integer_of(key),
            partitioner: Some(partitioner),
            partition: None,
        })
    }

    /// Returns whether only one partition is searched.
    pub fn has_partitioner(&self) -> bool {
        self.partitioner.is_some()
    }

    pub(super) fn narrow(&mut self, partitions_count: usize) -> Option<i32> {
        let partition = self.partitioner?.partition_of_key(&self.key, partitions_count)?;
        self.partition = Some(partition.get());
        self.partition
    }

    fn matches(
        &self,
        record: &RecordView<'_>,
        decoder: &mut Decoder,
        problems: &mut Vec<Problem>,
    ) -> Result<bool, PipelineError> {
        let wanted = Some(self.key.as_slice());
        let stored_key = decoder.key.inner_bytes(record);
        let stored_number = match (self.number, stored_key) {
            (Some(_), Some(key)) if decoder.key.is_automatic() => binary_integer(key),
            _ => None,
        };
        if self.partitioner.is_none() {
            if let (Some(number), Some(stored), Some(key)) =
                (self.number, stored_number, stored_key)
                && (stored == number || !self.may_follow_schema_id(number, key))
            {
                return Ok(stored == number);
            }
            decoder.require(record, KEY_NEEDS, problems)?;
            let mut headers = Vec::new();
            let (view, _) = decoder.view(record, KEY_NEEDS, Nesting::Never, &mut headers);
            return Ok(view.key == wanted || decoder.key.inner_text() == wanted);
        }
        if self.partition.is_some_and(|partition| partition != record.partition) {
            return Ok(false);
        }
        if decoder.key.may_have_schema(record) {
            let message = format!(
                "the key{} has a schema id, so --partitioner cannot compute the partition of --key",
                at(record)
            );
            return Err(PipelineError { kind: PipelineErrorKind::KeyHasSchema, message });
        }
        if stored_number.is_some() {
            let message = format!(
                "the key{} is a binary number, so --partitioner needs its type",
                at(record)
            );
            return Err(PipelineError { kind: PipelineErrorKind::KeyHasSchema, message });
        }
        Ok(record.key == wanted)
    }

    /// Returns whether a short key can be this number in some schema. A large `int64` looks like a
    /// schema id, and must not make a bad record.
    fn may_follow_schema_id(&self, number: i64, key: &[u8]) -> bool {
        let zigzag =
            key.iter().skip(SCHEMA_ID_LEN).rfold(0, |sum, byte| sum << 7 | i64::from(byte & 0x7f));
        let is_avro = key.len() > SCHEMA_ID_LEN && (zigzag >> 1) ^ -(zigzag & 1) == number;
        is_avro || key.windows(self.key.len()).any(|part| part == self.key) || key.len() != 8
    }
}

/// Returns the integer that the text is the usual spelling of.
fn integer_of(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}

/// Reads a key as Kafka's `LongSerializer`, `IntegerSerializer` or `ShortSerializer` writes it,
/// unless its bytes are digits: the text `12` must not count as 12594.
fn binary_integer(key: &[u8]) -> Option<i64> {
    if !matches!(key.len(), 2 | 4 | 8) || key.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let sign = -i64::from(key[0] >= 0x80);
    Some(key.iter().fold(sign, |number, byte| number << 8 | i64::from(*byte)))
}

/// Selects a share of all keys, with all of their records. A smaller sample is part of a larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    hash_max: u64,
}

impl Sample {
    /// Parses a percentage such as `0.5%`.
    pub fn parse(text: &str) -> Result<Sample, ToolError> {
        let percent = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
        let Some(percent) = percent.filter(|percent| *percent > 0.0 && *percent <= 100.0) else {
            return Err(ToolError::invalid(format!("invalid --sample '{text}'"))
                .hint("use a percentage above 0 and up to 100, such as 1% or 0.5%"));
        };
        // The cast saturates at 100%.
        Ok(Sample { hash_max: (percent / 100.0 * u64::MAX as f64) as u64 })
    }

    /// Copies resume, and samples are joined, across releases. So the hash must never change.
    fn includes(self, record: &RecordView<'_>) -> bool {
        let hash = match record.key {
            Some(key) => SipHasher::new().hash(key),
            // Records without a key share no history, so each counts as a key of its own.
            None => SipHasher::new_with_keys(record.partition.unsigned_abs().into(), 1)
                .hash(&record.offset.to_be_bytes()),
        };
        hash <= self.hash_max
    }
}

fn needs_of_grep(grep: &RecordFilter) -> Needs {
    let need = |reads| if reads { Need::Read } else { Need::Unused };
    Needs { key: need(grep.reads_key()), value: need(grep.reads_value()) }
}
