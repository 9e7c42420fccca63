//! Edits a record with an expression, and encodes the edited parts again.
//!
//! A map often masks personal data. So a record that it cannot edit is never passed on, and no
//! message quotes a record.

use std::borrow::Cow;

use super::decode::{Decoder, Nesting, PartDecoder, json_string, schema_header, stored};
use super::error::{OnError, PipelineError, PipelineErrorKind, Problem, at};
use super::expression::Expression;
use super::needs::{Need, Needs};
use crate::records::jq::{Edit, EditedRecord, JqFilter, JqInput};
use crate::records::jsonl::Embed;
use crate::records::record::{HeaderView, InputHeader, InputRecord, RecordView};
use crate::registry::serdes::{Decoded, RecordPart, Serializer};
use crate::schema::{Scalars, unmark};
use crate::tools::ToolError;

/// An edit of each record, and the schemas of the results.
#[derive(Clone, Debug)]
pub struct Map {
    pub(super) expression: Expression,
    /// Encodes every key. Without it, an edited key is encoded as it was.
    pub key_schema: Option<Serializer>,
    /// The same for values.
    pub value_schema: Option<Serializer>,
}

/// The key or the value of the record that is edited.
struct OriginalPart<'a, 'r> {
    record: &'a RecordView<'r>,
    decoder: &'a PartDecoder,
    /// What the expression saw.
    text: Option<&'a [u8]>,
    decoded: Option<Decoded>,
    /// The schema that replaces its own.
    target: Option<&'a Serializer>,
    /// Says whether any part of the record has marks for bytes that are not UTF-8.
    scalars: Scalars,
}

impl Map {
    /// Compiles the expression.
    pub fn parse(code: &str) -> Result<Map, ToolError> {
        let expression = Expression::new("--map", JqFilter::parse_edit(code)?, OnError::Fail);
        Ok(Map { expression, key_schema: None, value_schema: None })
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

    /// Returns whether a record can fail with [`PipelineErrorKind::Unmasked`].
    pub fn is_mask(&self) -> bool {
        self.expression.filter.is_mask()
    }

    /// Removes the tests of the value and the headers by which the map drops records, and returns
    /// whether there were any.
    pub(super) fn relax(&mut self) -> bool {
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

    /// Runs the expression on `view`, which is what it sees of `record`.
    pub(super) fn edit(
        &self,
        record: &RecordView<'_>,
        (view, embed): (&RecordView<'_>, Embed),
        decoder: &Decoder,
        problems: &mut Vec<Problem>,
    ) -> Result<Vec<EditedRecord>, PipelineError> {
        let declares = |path: &[&str]| decoder.declares(record, path);
        let input = JqInput::new(view, embed).with_schema(&declares);
        let edits = self.expression.evaluate(record, problems, |filter| filter.edit(&input));
        edits.map_err(|error| match error.kind {
            PipelineErrorKind::Unmasked { .. } | PipelineErrorKind::Interrupted => error,
            _ => PipelineError { kind: PipelineErrorKind::Unmappable, ..error },
        })
    }

    pub(super) fn apply<'r>(
        &self,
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
        let edits = self.edit(record, (&view, embed), decoder, problems)?;

        let scalars = if decoder.has_marks() { Scalars::Marked } else { Scalars::Edited };
        let [decoded_key, decoded_value] = decoder.decoded(needs);
        let key = OriginalPart {
            record,
            decoder: &decoder.key,
            text: view.key,
            decoded: decoded_key,
            target: self.key_schema.as_ref(),
            scalars,
        };
        let value = OriginalPart {
            record,
            decoder: &decoder.value,
            text: view.value,
            decoded: decoded_value,
            target: self.value_schema.as_ref(),
            scalars,
        };
        edits.into_iter().map(|edit| build(record, edit, &key, &value)).collect()
    }
}

/// Returns what a reader sees of an edit of `view`. `headers` must be empty, and may receive the
/// edited headers. `nests_json` says for the key and the value whether edited JSON is nested.
pub(super) fn show<'v, 'e: 'v>(
    edit: &'e EditedRecord,
    (view, embed): (&RecordView<'v>, Embed),
    nests_json: [bool; 2],
    headers: &'v mut Vec<HeaderView<'e>>,
) -> (RecordView<'v>, Embed) {
    let part = |edit: &'e Edit, old: Option<&'v [u8]>, was_nested, nests_json| match edit {
        Edit::Unchanged => (old, was_nested),
        Edit::Null => (None, false),
        Edit::Text(text) => (Some(text.as_bytes()), false),
        Edit::Bytes(bytes) => (Some(&bytes[..]), false),
        Edit::Json(json) => (Some(&json[..]), nests_json),
    };
    let (key, nests_key) = part(&edit.key, view.key, embed.includes_key(), nests_json[0]);
    let (value, nests_value) = part(&edit.value, view.value, embed.includes_value(), nests_json[1]);
    let timestamp = edit.timestamp.unwrap_or(view.timestamp);
    let mut shown = RecordView { key, value, timestamp, ..*view };
    if let Some(edited) = &edit.headers {
        headers.extend(
            edited.iter().map(|(name, value)| HeaderView { name, value: value.as_deref() }),
        );
        shown.headers = headers;
    }
    (shown, Embed::of([nests_key, nests_value]))
}

fn build<'r>(
    record: &RecordView<'r>,
    edit: EditedRecord,
    key: &OriginalPart<'_, 'r>,
    value: &OriginalPart<'_, 'r>,
) -> Result<InputRecord<'r>, PipelineError> {
    let mut built = Map::unchanged(record);
    if let Some(headers) = edit.headers {
        let restore = |bytes| value.restore(bytes);
        let owned = headers.into_iter().map(|(name, text)| (restore(name), text.map(restore)));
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

impl<'r> OriginalPart<'_, 'r> {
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
        let encoded = match (self.target, self.decoded) {
            (Some(target), _) => {
                // Deserializers would prefer the header to the new id.
                headers.retain(|(name, _)| !is_schema_header(part, name));
                target.encode_redacted(&input, self.scalars, &mut bytes)
            }
            (None, Some(decoded)) => {
                self.keep_schema_header(headers);
                self.decoder.encode_like(decoded, self.record, &input, self.scalars, &mut bytes)
            }
            (None, None) => return Ok(Some(self.restore(input))),
        };
        encoded.map_err(|reason| PipelineError {
            kind: PipelineErrorKind::Unmappable,
            message: format!("cannot encode the edited {part}{}: {reason}", at(self.record)),
        })?;
        Ok(Some(bytes.into()))
    }

    /// Returns the bytes of text that no schema encodes.
    fn restore(&self, text: Vec<u8>) -> Cow<'r, [u8]> {
        if self.scalars == Scalars::Marked {
            unmark(&text).into_owned().into()
        } else {
            text.into()
        }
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
