//! Turns fetched records into the body of a v2 response.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::client::{ConsumerRecord, Fetched};
use crate::registry::serdes::{Decoding, Deserializer, RecordPart, SerdeError, has_schema_id};
use crate::rest::caller::Caller;
use crate::rest::error::{Code, RestError, Result};
use crate::rest::media::Format;
use crate::schema::DecodeOptions;
use crate::types::{Offset, TopicPartition};

/// A response ends with the record that takes it past this size.
const PAGE_BYTES_MAX: usize = 8 << 20;

/// Writes keys and values in one format.
pub struct Encoder {
    format: Format,
    /// For keys and for values, if the format has schemas.
    deserializers: Option<[Deserializer; 2]>,
}

/// The records of one response.
#[derive(Default)]
pub struct Page {
    /// A JSON array.
    pub body: Vec<u8>,
    /// The offset after the last record of each partition that is in `body`.
    pub returned: BTreeMap<TopicPartition, Offset>,
    /// The records that are not in `body`.
    pub rest: VecDeque<Fetched>,
    /// Why the first record of a partition in `rest` cannot be returned.
    pub error: Option<RestError>,
    /// The size of the stored keys and values.
    stored_bytes: usize,
}

/// Why a page has only a part of a fetch.
enum Stop {
    Full,
    Failed(RestError),
}

impl Encoder {
    pub fn new(caller: &Caller, format: Format) -> Result<Encoder> {
        let Some(schema_type) = format.schema_type() else {
            return Ok(Encoder { format, deserializers: None });
        };
        let registry = caller.require_registry()?;
        let deserializer = |part| {
            Deserializer::new(part, Decoding::Registered(schema_type), Some(registry.clone()))
        };
        Ok(Encoder {
            format,
            deserializers: Some([RecordPart::Key, RecordPart::Value].map(deserializer)),
        })
    }

    /// Takes records up to `bytes_max` of keys and values, and at least one. A bad record stops
    /// only its own partition. Blocks on the registry.
    pub fn page(&mut self, fetches: VecDeque<Fetched>, bytes_max: usize) -> Page {
        let mut page = Page { body: b"[".to_vec(), ..Page::default() };
        let mut failed = BTreeSet::new();
        let mut is_full = false;
        for mut fetched in fetches {
            if is_full || failed.contains(fetched.tp()) {
                page.rest.push_back(fetched);
                continue;
            }
            let Some(stop) = self.add_fetch(&mut page, &mut fetched, bytes_max) else { continue };
            match stop {
                Stop::Full => is_full = true,
                Stop::Failed(error) => {
                    failed.insert(fetched.tp().clone());
                    page.error.get_or_insert(error);
                }
            }
            page.rest.push_back(fetched);
        }
        page.body.push(b']');
        page
    }

    /// Moves records from `fetched` to the page. Returns `None` if it has moved all.
    fn add_fetch(
        &mut self,
        page: &mut Page,
        fetched: &mut Fetched,
        bytes_max: usize,
    ) -> Option<Stop> {
        let tp = fetched.tp().clone();
        let mut next = None;
        let flow = fetched.for_each(|record| {
            let start = page.body.len();
            let size =
                [record.key, record.value].into_iter().flatten().map(<[u8]>::len).sum::<usize>();
            let is_first = page.body == b"[";
            if !is_first && (page.stored_bytes + size > bytes_max || start > PAGE_BYTES_MAX) {
                return ControlFlow::Break(Stop::Full);
            }
            if !is_first {
                page.body.push(b',');
            }
            if let Err(error) = self.write_record(&tp, record, &mut page.body) {
                page.body.truncate(start);
                return ControlFlow::Break(Stop::Failed(error));
            }
            page.stored_bytes += size;
            next = Some(record.offset.next());
            ControlFlow::Continue(())
        });
        if let Some(next) = next {
            fetched.skip_to(next);
            page.returned.insert(tp, next);
        }
        flow.map_or_else(|error| Some(Stop::Failed(error.into())), ControlFlow::break_value)
    }

    fn write_record(
        &mut self,
        tp: &TopicPartition,
        record: &ConsumerRecord<'_>,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        // A topic's name has no character that JSON escapes.
        out.extend_from_slice(format!("{{\"topic\":\"{}\"", tp.topic).as_bytes());
        for part in [RecordPart::Key, RecordPart::Value] {
            out.extend_from_slice(format!(",\"{part}\":").as_bytes());
            self.write_part(tp.topic.as_str(), record, part, out).map_err(|error| match error {
                SerdeError::Registry(error) => RestError::from(error),
                SerdeError::Schema(reason) | SerdeError::Data(reason) => Code::KAFKA.with(format!(
                    "cannot read the {part} at {tp}, offset {} as {}: {reason}; read it as binary, or continue at offset {}",
                    record.offset,
                    self.format.name(),
                    record.offset.next()
                )),
            })?;
        }
        let position =
            format!(",\"partition\":{},\"offset\":{}}}", tp.partition.get(), record.offset);
        out.extend_from_slice(position.as_bytes());
        Ok(())
    }

    fn write_part(
        &mut self,
        topic: &str,
        record: &ConsumerRecord<'_>,
        part: RecordPart,
        out: &mut Vec<u8>,
    ) -> std::result::Result<(), SerdeError> {
        let is_key = part == RecordPart::Key;
        let stored = if is_key { record.key } else { record.value };
        // Confluent's JSON deserializer also reads an empty part as null.
        let Some(bytes) = stored.filter(|bytes| self.format != Format::Json || !bytes.is_empty())
        else {
            out.extend_from_slice(b"null");
            return Ok(());
        };
        if self.format == Format::Binary {
            out.push(b'"');
            out.extend_from_slice(STANDARD.encode(bytes).as_bytes());
            out.push(b'"');
            return Ok(());
        }

        let headers = record.headers.filter(|header| header.key == part.header().as_bytes());
        let header = headers.last().and_then(|header| header.value);
        // Most topics have keys of plain text, whatever their values are.
        let text_key =
            str::from_utf8(bytes).ok().filter(|_| is_key && !has_schema_id(bytes, header));
        let Some([keys, values]) = &mut self.deserializers else {
            match (serde_json::from_slice::<&RawValue>(bytes), text_key) {
                (Ok(json), _) => out.extend_from_slice(json.get().as_bytes()),
                (Err(_), Some(text)) => write_string(text, out),
                (Err(error), None) => return Err(SerdeError::Data(error.to_string())),
            }
            return Ok(());
        };
        if let Some(text) = text_key {
            write_string(text, out);
            return Ok(());
        }

        let deserializer = if is_key { keys } else { values };
        let options = DecodeOptions { is_standard_json: true, ..DecodeOptions::default() };
        let start = out.len();
        match deserializer.decode_lenient(options, topic, bytes, header, out)? {
            Some((decoded, Some(anomaly))) => Err(SerdeError::Data(decoded.describe(&anomaly))),
            Some((decoded, None)) if decoded.is_json => Ok(()),
            Some(_) => {
                let text = out.split_off(start);
                write_string(&String::from_utf8_lossy(&text), out);
                Ok(())
            }
            None => Err(SerdeError::Data("it names no schema".to_owned())),
        }
    }
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(Value::from(text).to_string().as_bytes());
}
