//! Fetches the record that a dead letter refers to, if the dead letter is not a complete copy.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{ControlFlow, Range};

use super::headers::{ErrorHeaders, Framework, is_error_header};
use super::{is_reserved, missing_original, stale_offset_reason};
use crate::client::{Consumer, ConsumerRecord, Header, Isolation, NewRecord, TimestampType};
use crate::records::binary_headers::number;
use crate::tools::admin::topic_config::{try_describe, value_in};
use crate::tools::read::source::Ranges;
use crate::tools::read::source::Source;
use crate::tools::write::restored::RestoredTopics;
use crate::tools::{Endpoint, Reporter, ToolError};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition, WallMs};

/// The oldest windows are dropped while the cache is larger than this.
const CACHE_BYTES_MAX: usize = 64 << 20;
/// A record that was appended this long after a dead letter cannot be its original. A smaller
/// difference may be clock skew.
const CLOCK_SKEW_MS_MAX: i64 = 60_000;
/// Kafka's default for `message.timestamp.after.max.ms`, which is assumed if the broker does not
/// report that config.
const DEFAULT_AHEAD_MS_MAX: i64 = 3_600_000;

/// A cache of fetched records. Dead letters mostly refer to ascending offsets, so one fetch serves
/// many.
pub struct Originals<'a> {
    endpoint: Endpoint<'a>,
    source: Source<'a>,
    /// The offsets that each partition had at its first lookup, or why it cannot be read.
    logs: Vec<(TopicPartition, Result<Range<Offset>, String>)>,
    windows: VecDeque<Window>,
    /// How far ahead of the broker's clock a producer may stamp a record, by topic.
    ahead_ms_max: BTreeMap<TopicName, i64>,
    restored: RestoredTopics,
}

/// The records of one fetch.
struct Window {
    tp: TopicPartition,
    offsets: Range<Offset>,
    records: Vec<Original>,
    bytes_len: usize,
}

pub struct Original {
    offset: Offset,
    pub timestamp: Option<WallMs>,
    timestamp_type: TimestampType,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// The source of the key, value and headers to send.
pub enum Contents<'a> {
    /// The dead letter is a complete copy.
    Own,
    Original(&'a Original),
    /// The dead letter has the key and the value, but the user headers were only in the original,
    /// which is unavailable.
    OwnWithoutHeaders,
    /// The dead letter has only headers, and the original is unavailable for this reason.
    Missing(String),
}

/// What is sent for a dead letter.
pub struct Payload<'a> {
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    headers: Vec<Header<'a>>,
}

impl<'a> Contents<'a> {
    /// Returns the key, the value and the user headers. Fails if the original is needed and
    /// unavailable.
    pub fn payload(&self, letter: &ConsumerRecord<'a>) -> Result<Payload<'a>, ToolError> {
        let mut payload = match *self {
            Contents::Own | Contents::OwnWithoutHeaders => {
                Payload { key: letter.key, value: letter.value, headers: letter.headers.collect() }
            }
            Contents::Original(original) => Payload {
                key: original.key.as_deref(),
                value: original.value.as_deref(),
                headers: original.headers().collect(),
            },
            Contents::Missing(ref reason) => return Err(missing_original(reason)),
        };
        payload.headers.retain(|header| !is_error_header(header.key));
        Ok(payload)
    }
}

impl Payload<'_> {
    /// The record gets the current time. With its old timestamp, the target could reject it or
    /// delete it before it is consumed.
    pub fn to_record(&self, partition: Option<PartitionIndex>) -> NewRecord<'_> {
        NewRecord {
            key: self.key,
            value: self.value,
            headers: &self.headers,
            timestamp: None,
            partition,
        }
    }
}

impl<'a> Originals<'a> {
    pub fn new(
        endpoint: Endpoint<'a>,
        restored: RestoredTopics,
        reporter: &'a dyn Reporter,
    ) -> Originals<'a> {
        let consumer = endpoint.enter(|| Consumer::new(endpoint.client));
        Originals {
            endpoint,
            source: Source::new(consumer, reporter),
            logs: Vec::new(),
            windows: VecDeque::new(),
            ahead_ms_max: BTreeMap::new(),
            restored,
        }
    }

    /// Returns the topics in which originals were looked up.
    pub fn topics(&self) -> BTreeSet<&TopicName> {
        self.logs.iter().filter(|(_, log)| log.is_ok()).map(|(tp, _)| &tp.topic).collect()
    }

    /// Looks up the original if the dead letter has only headers, or is from a share group, which
    /// never copies the user headers.
    pub fn contents(
        &mut self,
        letter: &ConsumerRecord<'_>,
        errors: &ErrorHeaders<'_>,
    ) -> Result<Contents<'_>, ToolError> {
        // klog always copies the record, so its key and value were null too.
        let may_omit_record =
            errors.framework.is_some_and(|framework| framework != Framework::Klog);
        let has_only_headers = letter.key.is_none() && letter.value.is_none() && may_omit_record;
        if !has_only_headers && errors.framework != Some(Framework::ShareGroup) {
            return Ok(Contents::Own);
        }

        // A dead letter with a key or a value is compared with the record at its offset.
        if has_only_headers
            && let Some(reason) = stale_offset_reason(letter, errors, &self.restored)
        {
            return Ok(Contents::Missing(reason.to_owned()));
        }

        let location = location(errors);
        let ahead_ms_max = match &location {
            Some((tp, _)) if has_only_headers => self.fetch_ahead_ms_max(&tp.topic),
            Some(_) | None => DEFAULT_AHEAD_MS_MAX,
        };
        let found = match location {
            Some((tp, _)) if is_reserved(&tp.topic) => {
                Err(format!("'{}' is an internal topic", tp.topic))
            }
            Some((tp, offset)) => {
                self.find(&tp, offset)?.map_err(|reason| format!("{tp}, offset {offset}: {reason}"))
            }
            None => Err("the headers do not name a topic, a partition and an offset".to_owned()),
        };

        let is_too_new = |original: &Original| {
            let allowed_ms = match original.timestamp_type {
                TimestampType::CreateTime => ahead_ms_max.saturating_add(CLOCK_SKEW_MS_MAX),
                TimestampType::LogAppendTime => CLOCK_SKEW_MS_MAX,
            };
            original
                .timestamp
                .zip(letter.timestamp)
                .is_some_and(|(own, letter)| own.0.saturating_sub(letter.0) > allowed_ms)
        };
        Ok(match found {
            Ok(original) if has_only_headers && is_too_new(original) => Contents::Missing(
                "the record at its offset is newer than the dead letter, so the topic was \
                 probably recreated"
                    .to_owned(),
            ),
            Ok(original)
                if has_only_headers
                    || (original.key.as_deref(), original.value.as_deref())
                        == (letter.key, letter.value) =>
            {
                Contents::Original(original)
            }
            Err(reason) if has_only_headers => Contents::Missing(reason),
            Ok(_) | Err(_) => Contents::OwnWithoutHeaders,
        })
    }

    fn fetch_ahead_ms_max(&mut self, topic: &TopicName) -> i64 {
        if let Some(known) = self.ahead_ms_max.get(topic) {
            return *known;
        }
        let configs = try_describe(self.endpoint, [topic]).pop().flatten().unwrap_or_default();
        let limit = value_in(&configs, "message.timestamp.after.max.ms")
            .and_then(|text| text.parse().ok())
            .unwrap_or(DEFAULT_AHEAD_MS_MAX);
        self.ahead_ms_max.insert(topic.clone(), limit);
        limit
    }

    /// The inner error is the reason why the record is unavailable. The outer error may be
    /// transient.
    fn find(
        &mut self,
        tp: &TopicPartition,
        offset: Offset,
    ) -> Result<Result<&Original, String>, ToolError> {
        let covers = |window: &Window| window.offsets.contains(&offset) && window.tp == *tp;
        if !self.windows.iter().rev().any(covers) {
            let log = match self.logs.iter().find(|(known, _)| known == tp) {
                Some((_, log)) => log.clone(),
                None => self.fetch_log(tp)?,
            };
            match log {
                Err(reason) => return Ok(Err(reason)),
                Ok(log) if offset < log.start => {
                    return Ok(Err(format!(
                        "it was deleted, and the log now starts at {}",
                        log.start
                    )));
                }
                Ok(log) if offset >= log.end => {
                    return Ok(Err(format!("the committed records end at offset {}", log.end)));
                }
                Ok(_) => self.fetch_window(tp, offset)?,
            }
        }

        let records = self
            .windows
            .iter()
            .rfind(|window| covers(window))
            .map_or(&[][..], |window| &window.records[..]);
        let found = records.binary_search_by_key(&offset, |record| record.offset);
        Ok(found
            .map(|index| &records[index])
            .map_err(|_| "it was removed by compaction, or its transaction was aborted".to_owned()))
    }

    fn fetch_log(
        &mut self,
        tp: &TopicPartition,
    ) -> Result<Result<Range<Offset>, String>, ToolError> {
        let log = match self.endpoint.wait(self.endpoint.client.topic(&tp.topic, false)) {
            Err(error) if error.is_retriable() => return Err(error.into()),
            Err(error) => Err(error.to_string()),
            Ok(topic) if topic.partition(tp.partition).is_none() => {
                Err("the partition does not exist".to_owned())
            }
            Ok(_) => {
                let watermarks = self
                    .endpoint
                    .watermarks_at(std::slice::from_ref(tp), Isolation::ReadCommitted)?
                    .require_all()?;
                let (start, end) = watermarks.of(tp).unwrap_or_default();
                Ok(start..end)
            }
        };
        self.logs.push((tp.clone(), log.clone()));
        Ok(log)
    }

    /// Requests one offset, and keeps all records of the response.
    fn fetch_window(&mut self, tp: &TopicPartition, offset: Offset) -> Result<(), ToolError> {
        let mut window = Window {
            tp: tp.clone(),
            offsets: offset..offset.next(),
            records: Vec::new(),
            bytes_len: size_of::<Window>(),
        };
        let ranges = Ranges::from([(tp.clone(), window.offsets.clone())]);
        self.endpoint.wait(self.source.read(ranges))?;
        while let Some((fetched, _)) = self.endpoint.wait(self.source.next_existing())? {
            window.offsets.end = window.offsets.end.max(fetched.next_offset());
            let _: ControlFlow<()> = fetched.for_each(|record| {
                let original = Original::copy(record);
                window.bytes_len += original.bytes_len();
                window.records.push(original);
                ControlFlow::Continue(())
            })?;
        }

        let mut bytes_len =
            window.bytes_len + self.windows.iter().map(|window| window.bytes_len).sum::<usize>();
        while bytes_len > CACHE_BYTES_MAX
            && let Some(oldest) = self.windows.pop_front()
        {
            bytes_len -= oldest.bytes_len;
        }
        self.windows.push_back(window);
        Ok(())
    }
}

impl Original {
    fn copy(record: &ConsumerRecord<'_>) -> Original {
        Original {
            offset: record.offset,
            timestamp: record.timestamp,
            timestamp_type: record.batch.timestamp_type,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: record
                .headers
                .map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)))
                .collect(),
        }
    }

    pub fn headers(&self) -> impl Iterator<Item = Header<'_>> {
        self.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() })
    }

    fn bytes_len(&self) -> usize {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers =
            self.headers.iter().map(|header| size_of_val(header) + header.0.len() + len(&header.1));
        size_of::<Original>() + len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}

fn location(errors: &ErrorHeaders<'_>) -> Option<(TopicPartition, Offset)> {
    let topic = TopicName::new(str::from_utf8(errors.topic?).ok()?).ok()?;
    let partition = PartitionIndex::new(i32::try_from(number(errors.partition?)?).ok()?)?;
    Some((TopicPartition { topic, partition }, Offset::new(number(errors.offset?)?)?))
}
