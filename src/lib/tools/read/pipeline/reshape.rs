//! Edits a record with an expression, and encodes the edited parts again.
//!
//! A map often masks personal data. So a record that it cannot edit is never passed on, and no
//! message quotes a record.

use std::borrow::Cow;

use super::decode::{Decoder, Nesting, PartDecoder, json_string, schema_header, stored};
use super::error::{OnError, PipelineError, PipelineErrorKind, Problem, at};
use super::expression::Expression;
use super::needs::{Need, Needs};
use crate::records::jq::{Edit, EditedRecord, FieldCheck, JqFilter, JqInput, UnknownField};
use crate::records::record::{InputHeader, InputRecord, RecordView};
use crate::registry::serdes::{Decoded, RecordPart, Serializer};
use crate::schema::Schema;
use crate::tools::ToolError;

/// An edit of each record, and the schemas of the results.
#[derive(Clone, Debug)]
pub struct Map {
    expression: Expression,
    fields: FieldCheck,
    /// Encodes every key. Without it, an edited key is encoded as it was.
    pub key_schema: Option<Serializer>,
    /// The same for values.
    pub value_schema: Option<Serializer>,
}

/// The key or the value of the record that is edited.
struct Source<'a, 'r> {
    record: &'a RecordView<'r>,
    decoder: &'a PartDecoder,
    /// What the expression saw.
    text: Option<&'a [u8]>,
    decoded: Option<Decoded>,
    /// The schema that replaces its own.
    target: Option<&'a Serializer>,
}

impl Map {
    /// Compiles the expression.
    pub fn parse(code: &str) -> Result<Map, ToolError> {
        let expression = Expression::parse("--map", code, OnError::Fail)?;
        let fields = FieldCheck::parse(code)?;
        Ok(Map { expression, fields, key_schema: None, value_schema: None })
    }

    /// Returns a record as it is stored.
    pub fn unchanged<'r>(record: &RecordView<'r>) -> InputRecord<'r> {
        InputRecord {
            topic: None,
            partition: Some(record.partition),
            timestamp: Some(record.timestamp).filter(|ms| *ms >= 0),
            key: record.key.map(Cow::Borrowed),
            value: record.value.map(Cow::Borrowed),
            headers: Vec::from_iter(
                record
                    .headers
                    .iter()
                    .map(|header| (Cow::Borrowed(header.name), header.value.map(Cow::Borrowed))),
            ),
        }
    }

    /// Returns whether the expression names the key, as one does that edits only some keys.
    pub fn names_key(&self) -> bool {
        self.expression.names("key") || self.expression.names("key_b64")
    }

    /// Accepts the fields that this schema declares, for values that are not encoded yet.
    pub fn expect_values(&mut self, schema: &Schema) {
        let declares = |path: &[&str]| path[0] == "value" && schema.declares(&[], &path[1..]);
        self.fields.observe_schema(&declares);
    }

    /// Returns whether no more records need to be searched for the fields that the map edits.
    pub fn has_found_fields(&self) -> bool {
        self.fields.is_settled()
    }

    /// Fails if the records so far lack a field that the map edits. `records` returns what to call
    /// them.
    pub fn verify_fields(&self, records: impl FnOnce() -> String) -> Result<(), PipelineError> {
        self.fields.verify(records).map_err(|UnknownField { message, hint }| PipelineError {
            kind: PipelineErrorKind::UnknownField { hint },
            message: format!("--map: {message}"),
        })
    }

    /// Removes the tests of the value and the headers by which the map drops records, and returns
    /// whether there were any. The result is for tombstones, which have no fields to check.
    pub(super) fn relax(&mut self) -> bool {
        self.fields = FieldCheck::parse(".").expect("the expression is valid");
        self.expression.relax(JqFilter::relaxed_edit)
    }

    pub(super) fn needs(&self) -> Needs {
        let need = |is_converted| if is_converted { Need::Parsed } else { Need::Unused };
        let converted = Needs {
            key: need(self.key_schema.is_some()),
            value: need(self.value_schema.is_some()),
        };
        self.expression.needs().max(converted)
    }

    /// Notes which of the fields that the map edits this record has.
    pub(super) fn find_fields(
        &mut self,
        record: &RecordView<'_>,
        decoder: &mut Decoder,
        problems: &mut Vec<Problem>,
    ) -> Result<(), PipelineError> {
        let needs = self.needs();
        decoder.require(record, needs, problems)?;
        let mut decoded_headers = Vec::new();
        let (view, embed) = decoder.view(record, needs, Nesting::Always, &mut decoded_headers);
        let input = JqInput::new(&view, embed);
        self.fields.observe(&input, &|path| decoder.declares(record, path));
        Ok(())
    }

    pub(super) fn apply<'r>(
        &mut self,
        record: &RecordView<'r>,
        decoder: &mut Decoder,
        problems: &mut Vec<Problem>,
    ) -> Result<Vec<InputRecord<'r>>, PipelineError> {
        let needs = self.needs();
        decoder.require(record, needs, problems)?;
        let decoder = &*decoder;
        let mut decoded_headers = Vec::new();
        let (view, embed) = decoder.view(record, needs, Nesting::Always, &mut decoded_headers);
        // Headers are not encoded again, so the expression gets their stored bytes.
        let view = RecordView { headers: record.headers, ..view };
        let input = JqInput::new(&view, embed);
        self.fields.observe(&input, &|path| decoder.declares(record, path));
        self.verify_fields(|| format!("the record{}", at(record)))?;
        let edits = self
            .expression
            .evaluate(record, problems, |filter| filter.edit(&input))
            .map_err(|error| PipelineError { kind: PipelineErrorKind::Unmappable, ..error })?;

        let [decoded_key, decoded_value] = decoder.decoded(needs);
        let key = Source {
            record,
            decoder: &decoder.key,
            text: view.key,
            decoded: decoded_key,
            target: self.key_schema.as_ref(),
        };
        let value = Source {
            record,
            decoder: &decoder.value,
            text: view.value,
            decoded: decoded_value,
            target: self.value_schema.as_ref(),
        };
        edits.into_iter().map(|edit| build(record, edit, &key, &value)).collect()
    }
}

fn build<'r>(
    record: &RecordView<'r>,
    edit: EditedRecord,
    key: &Source<'_, 'r>,
    value: &Source<'_, 'r>,
) -> Result<InputRecord<'r>, PipelineError> {
    let mut built = Map::unchanged(record);
    if let Some(headers) = edit.headers {
        let owned = headers.into_iter().map(|(name, value)| (name.into(), value.map(Cow::Owned)));
        built.headers = owned.collect();
    }
    built.timestamp = edit.timestamp.or(built.timestamp);
    built.key = key.encode(edit.key, &mut built.headers)?;
    built.value = value.encode(edit.value, &mut built.headers)?;
    if built.key.as_deref() != record.key {
        built.partition = None;
    }
    Ok(built)
}

impl<'r> Source<'_, 'r> {
    /// Returns the bytes to write, and makes the schema id in `headers` agree with them.
    fn encode(
        &self,
        edit: Edit,
        headers: &mut Vec<InputHeader<'r>>,
    ) -> Result<Option<Cow<'r, [u8]>>, PipelineError> {
        let part = self.decoder.part;
        let input = match edit {
            Edit::Null => return Ok(None),
            Edit::Bytes(bytes) => return Ok(Some(bytes.into())),
            Edit::Unchanged => match self.target.and(self.text) {
                Some(text) => text.to_vec(),
                None => {
                    self.keep_schema_header(headers);
                    return Ok(stored(part, self.record).map(Cow::Borrowed));
                }
            },
            Edit::Text(text) if self.needs_quotes(&text) => json_string(&text),
            Edit::Text(text) => text.into_bytes(),
            Edit::Json(json) => json,
        };

        let mut bytes = Vec::new();
        let encoded = match (self.target, self.decoded.zip(stored(part, self.record))) {
            (Some(target), _) => {
                // Deserializers would prefer the header to the new id.
                headers.retain(|(name, _)| !is_schema_header(part, name));
                target.encode_redacted(&input, &mut bytes)
            }
            (None, Some((decoded, original))) => {
                self.keep_schema_header(headers);
                let header = schema_header(part, self.record);
                self.decoder.deserializer.encode_like(decoded, original, header, &input, &mut bytes)
            }
            (None, None) => return Ok(Some(input.into())),
        };
        encoded.map_err(|reason| PipelineError {
            kind: PipelineErrorKind::Unmappable,
            message: format!("cannot encode the edited {part}{}: {reason}", at(self.record)),
        })?;
        Ok(Some(bytes.into()))
    }

    /// Returns whether a string must become JSON for its encoder. If a deserializer returned a JSON
    /// string, the expression saw it with its quotes.
    fn needs_quotes(&self, text: &str) -> bool {
        let has_schema = match self.target {
            Some(target) => target.schema().is_some(),
            None => self.decoded.is_some_and(|decoded| decoded.has_schema()),
        };
        let was_quoted = self.decoded.is_some_and(|decoded| decoded.is_json)
            && self.text.is_some_and(|text| text.starts_with(b"\""));
        has_schema && !(was_quoted && serde_json::from_str::<String>(text).is_ok())
    }

    /// Restores the header without which the part cannot be decoded, if the expression dropped it.
    fn keep_schema_header(&self, headers: &mut Vec<InputHeader<'r>>) {
        let part = self.decoder.part;
        if let Some(id) = schema_header(part, self.record)
            && !headers.iter().any(|(name, _)| is_schema_header(part, name))
        {
            headers.push((part.header().as_bytes().into(), Some(id.into())));
        }
    }
}

fn is_schema_header(part: RecordPart, name: &[u8]) -> bool {
    name == part.header().as_bytes()
}
